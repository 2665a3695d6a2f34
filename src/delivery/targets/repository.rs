//! Data access of the targets: delivery files (`partner_file`, `partner_file_item`) and the webhook URLs that partners have
//! registered (`partner_endpoint`).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};
use model::{clock, event::Delivery};

/// A delivery file that waits for an upload.
pub(crate) struct PendingFile {
    /// The file name without its extension.
    pub name: String,
    pub encrypted_body: String,
    /// The time of the first upload, or of creation before that, in Unix milliseconds.
    pub at: i64,
    /// The number of confirmed uploads.
    pub uploads: i64,
}

async fn read_pending(store: &Store, sql: &str, args: &[Arg]) -> Result<Vec<PendingFile>, Error> {
    let file = |row: Row| PendingFile { name: row.text(0), encrypted_body: row.text(1), at: row.int(2), uploads: row.int(3) };
    Ok(store.read(sql, args).await?.into_iter().map(file).collect())
}

/// Returns the named files that wait for their first upload, oldest first.
pub(crate) async fn files_to_upload(store: &Store, names: BTreeSet<&String>) -> Result<Vec<PendingFile>, Error> {
    let sql = "SELECT name, body, at, tries FROM partner_file WHERE name IN (SELECT value ->> 0 FROM {rows}) AND (state || '') = 'MADE' AND tries = 0 \
               ORDER BY day, seq";
    read_pending(store, sql, &[Arg::rows(names)]).await
}

/// Returns up to 16 of the oldest delivery files that a partner has requested again, or none if the partner is paused.
pub(crate) async fn files_to_reupload(store: &Store, partner: &str) -> Result<Vec<PendingFile>, Error> {
    let sql = "SELECT name, body, at, tries FROM partner_file WHERE partner = $1 AND state = 'MADE' AND tries > 0 \
               AND NOT EXISTS (SELECT 1 FROM control WHERE kind = 'partner' AND name = $1 AND paused = 1) ORDER BY day, seq LIMIT 16";
    read_pending(store, sql, &[partner.into()]).await
}

/// Returns a partner's delivery files without a confirmed upload that were created before `before` (Unix milliseconds) or on a
/// day other than today.
pub(crate) async fn stale_files(store: &Store, partner: &str, before: i64) -> Result<Vec<PendingFile>, Error> {
    let sql = "SELECT name, body, at, tries FROM partner_file WHERE partner = $1 AND state = 'MADE' AND tries = 0 \
               AND (at < $2 OR day <> $3)";
    read_pending(store, sql, &[partner.into(), before.into(), clock::today_in_digits().into()]).await
}

/// Returns the name of the file that each delivery is assigned to, by delivery id.
pub(crate) async fn assigned_files(store: &Store, batch: &[Delivery]) -> Result<BTreeMap<String, String>, Error> {
    let ids: Value = batch.iter().map(|delivery| json!([delivery.id.as_str()])).collect();
    let sql = "SELECT delivery_id, name FROM partner_file_item WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    Ok(store.read(sql, &[Arg::from(&ids)]).await?.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Returns the next unused file number of a partner on this day.
pub(crate) async fn next_file_number(tx: &mut Tx, partner: &str, day: &str) -> Result<i64, Error> {
    let sql = "SELECT COALESCE(MAX(seq), 0) + 1 FROM partner_file WHERE partner = $1 AND day = $2";
    Ok(tx.read(sql, &[partner.into(), day.into()]).await?.first().map_or(1, |row| row.int(0)))
}

/// A delivery file that was just built.
pub(crate) struct NewFile<'a> {
    pub name: &'a str,
    pub partner: &'a str,
    pub day: &'a str,
    pub seq: i64,
    pub encrypted_body: String,
    pub deliveries: &'a [&'a Delivery],
}

/// Stores a file and assigns its deliveries to it.
pub(crate) async fn insert_file(tx: &mut Tx, file: NewFile<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO partner_file (name, partner, day, seq, state, deliveries, tries, body, at) VALUES ($1, $2, $3, $4, 'MADE', $5, 0, $6, $7)";
    let args: [Arg; 7] = [
        file.name.into(),
        file.partner.into(),
        file.day.into(),
        file.seq.into(),
        i64::try_from(file.deliveries.len()).unwrap_or_default().into(),
        file.encrypted_body.into(),
        clock::millis().into(),
    ];
    tx.execute(sql, &args).await?;
    let ids: Value = file.deliveries.iter().map(|delivery| json!([delivery.id.as_str()])).collect();
    let sql =
        "INSERT INTO partner_file_item (delivery_id, name, at) SELECT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} WHERE true";
    tx.execute(sql, &[Arg::from(&ids), file.name.into(), clock::millis().into()]).await.map(drop)
}

/// Returns whether any file has been uploaded to this partner.
pub(crate) async fn has_uploaded_file(store: &Store, partner: &str) -> Result<bool, Error> {
    let sql = "SELECT name FROM partner_file WHERE partner = $1 AND state IN ('PUT', 'ACKED', 'REFUSED') LIMIT 1";
    Ok(!store.read(sql, &[partner.into()]).await?.is_empty())
}

/// Returns whether a file with this name was built for the partner.
pub(crate) async fn file_exists(store: &Store, name: &str, partner: &str) -> Result<bool, Error> {
    let sql = "SELECT name FROM partner_file WHERE name = $1 AND partner = $2";
    Ok(!store.read(sql, &[name.into(), partner.into()]).await?.is_empty())
}

/// Marks a delivery file as uploaded and counts the upload. The first upload starts the period in which the partner can request
/// the file again.
pub(crate) async fn mark_uploaded(store: &Store, name: &str) -> Result<(), Error> {
    let sql = "UPDATE partner_file SET state = 'PUT', tries = tries + 1, \
               at = CASE WHEN tries = 0 THEN CAST($2 AS BIGINT) ELSE at END WHERE name = $1 AND state = 'MADE'";
    store.write(sql, &[name.into(), clock::millis().into()]).await.map(drop)
}

/// Marks a delivery file as acknowledged by the partner and erases its stored bytes. A voided (abandoned) file is left
/// unchanged.
pub(crate) async fn mark_acknowledged(store: &Store, name: &str) -> Result<(), Error> {
    let sql = "UPDATE partner_file SET state = 'ACKED', body = '' WHERE name = $1 AND state <> 'VOID'";
    store.write(sql, &[name.into()]).await.map(drop)
}

/// Marks an uploaded delivery file as rejected by the partner.
pub(crate) async fn mark_rejected(store: &Store, name: &str) -> Result<(), Error> {
    let sql = "UPDATE partner_file SET state = 'REFUSED' WHERE name = $1 AND state = 'PUT'";
    store.write(sql, &[name.into()]).await.map(drop)
}

/// Marks a file as refused and erases its bytes, because its partner requested it again but it cannot be resent.
pub(crate) async fn abandon_reupload(store: &Store, name: &str) -> Result<(), Error> {
    let sql = "UPDATE partner_file SET state = 'REFUSED', body = '' WHERE name = $1 AND state = 'MADE'";
    store.write(sql, &[name.into()]).await.map(drop)
}

/// Schedules an uploaded delivery file for another upload. Returns `false` if it was never uploaded, has had `max_uploads`
/// uploads, or its stored bytes were erased.
pub(crate) async fn schedule_reupload(store: &Store, name: &str, max_uploads: i64) -> Result<bool, Error> {
    let sql = "UPDATE partner_file SET state = 'MADE' WHERE name = $1 AND state IN ('PUT', 'MADE', 'REFUSED') \
               AND tries > 0 AND tries < $2 AND body <> ''";
    Ok(store.write(sql, &[name.into(), max_uploads.into()]).await? == 1)
}

/// Voids (abandons) a delivery file without a confirmed upload, so that its deliveries can go into a new file. Replaces its
/// bytes with `proofs`, the audit log entries to write if it arrived after all. Returns `false` if the file is in another
/// state.
pub(crate) async fn void_file(tx: &mut Tx, name: &str, proofs: String) -> Result<bool, Error> {
    let sql =
        "UPDATE partner_file SET state = 'VOID', body = $2, deliveries = 0 WHERE name = $1 AND state = 'MADE' AND tries = 0";
    if tx.execute(sql, &[name.into(), proofs.into()]).await? == 0 {
        return Ok(false);
    }
    let sql = "DELETE FROM partner_file_item WHERE name = $1 AND at >= (SELECT at FROM partner_file WHERE name = $1)";
    tx.execute(sql, &[name.into()]).await?;
    Ok(true)
}

/// Returns the audit log entries, as JSON, that [`void_file`] stored for a voided delivery file. Returns `None` if the file is
/// not voided or the entries have been cleared.
pub(crate) async fn void_proofs(store: &Store, name: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT body FROM partner_file WHERE name = $1 AND state = 'VOID' AND body <> ''";
    Ok(store.read(sql, &[name.into()]).await?.pop().map(|row| row.text(0)))
}

/// Erases the pending audit log entries stored with a voided delivery file, so that they are written only once. Returns `false`
/// if another task has already erased them.
pub(crate) async fn clear_void_proofs(tx: &mut Tx, name: &str) -> Result<bool, Error> {
    Ok(tx.execute("UPDATE partner_file SET body = '' WHERE name = $1 AND body <> ''", &[name.into()]).await? != 0)
}

/// A registered webhook URL with its encrypted signing secrets.
pub(crate) struct ActiveEndpoint {
    pub url: String,
    pub secret: String,
    /// The second secret during a rotation, otherwise empty.
    pub next_secret: String,
}

/// Returns the URL and encrypted signing secrets of the active webhook that the partner registered last, or `None` if it has no
/// active webhook.
pub(crate) async fn active_endpoint(store: &Store, partner: &str) -> Result<Option<ActiveEndpoint>, Error> {
    let sql =
        "SELECT url, secret, next_secret FROM partner_endpoint WHERE partner = $1 AND state = 'active' ORDER BY at DESC LIMIT 1";
    let rows = store.read(sql, &[partner.into()]).await?;
    Ok(rows.first().map(|row| ActiveEndpoint { url: row.text(0), secret: row.text(1), next_secret: row.text(2) }))
}

/// Deletes about `batch` of the oldest rows that tie a delivery to its file, among those created before `before` (Unix
/// milliseconds), and returns their number. A row stays while its file waits to be uploaded. The SQL gives a time range, for
/// which PostgreSQL uses the index. With one unknown bound it would scan the table.
pub async fn delete_oldest_file_items(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM partner_file_item WHERE NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.name = partner_file_item.name \
         AND (f.state = 'MADE' OR f.at >= $1)) AND at BETWEEN 0 AND COALESCE((SELECT at FROM partner_file_item WHERE NOT \
         EXISTS (SELECT 1 FROM partner_file f WHERE f.name = partner_file_item.name AND (f.state = 'MADE' OR f.at >= $1)) \
         AND at < $1 ORDER BY at LIMIT 1 OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

/// Deletes about `batch` of the oldest acknowledged delivery files from before `before` (Unix milliseconds), and returns their
/// number. Each partner's last acknowledged file stays, because it shows that the partner has ever fetched anything.
pub async fn delete_oldest_acknowledged_files(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM partner_file WHERE state = 'ACKED' AND name NOT IN (SELECT MAX(name) FROM partner_file WHERE state = \
         'ACKED' GROUP BY partner) AND at BETWEEN 0 AND COALESCE((SELECT at FROM partner_file WHERE state = 'ACKED' AND name \
         NOT IN (SELECT MAX(name) FROM partner_file WHERE state = 'ACKED' GROUP BY partner) AND at < $1 ORDER BY at LIMIT 1 \
         OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

/// Erases the stored bytes of uploaded delivery files from before `before` (Unix milliseconds).
///
/// An abandoned (`VOID`) file keeps its body, which holds only audit log entries, because its partner may respond to it at any
/// time. A file without a response keeps its bytes unless it is also from before `unanswered_before`, because the partner's
/// `.ERR` response may be in an unavailable folder. That exception does not apply to a partner that has never acknowledged a
/// file, or all its files would stay.
pub async fn clear_file_bodies(store: &Store, before: i64, unanswered_before: i64) -> Result<(), Error> {
    let sql = "UPDATE partner_file SET body = '' WHERE at < $1 AND body <> '' AND state NOT IN ('MADE', 'VOID') \
               AND (state <> 'PUT' OR at < $2 \
               OR NOT EXISTS (SELECT 1 FROM partner_file f WHERE f.partner = partner_file.partner AND f.state = 'ACKED'))";
    store.write(sql, &[before.into(), unanswered_before.into()]).await.map(drop)
}

/// A partner's rejected and unacknowledged files.
pub struct OpenFiles {
    pub partner: String,
    pub files: i64,
    /// The lowest file name.
    pub first: String,
    /// How many of the files the partner has rejected.
    pub rejected: i64,
}

/// Counts, by partner, the delivery files from `since` to `until` (Unix milliseconds) that need attention: rejected files, and
/// files from before `due_before` that await an acknowledgement or a requested repeat upload. A missing acknowledgement counts
/// only if the partner has ever acknowledged a file.
///
/// The rows of a partner that never acknowledges stay forever. The two time bounds exclude them, and `MAX` replaces `EXISTS`,
/// for which PostgreSQL would read them all.
pub async fn open_files_by_partner(store: &Store, since: i64, until: i64, due_before: i64) -> Result<Vec<OpenFiles>, Error> {
    let sql = "SELECT partner, COUNT(*), MIN(name), COUNT(CASE WHEN state = 'REFUSED' THEN 1 END) FROM partner_file f \
               WHERE at BETWEEN $1 AND $2 AND (state = 'REFUSED' OR at < $3 AND (state = 'MADE' AND tries > 0 OR state = 'PUT' \
               AND (SELECT MAX(a.state) FROM partner_file a WHERE a.partner = f.partner AND a.state = 'ACKED') IS NOT NULL)) \
               GROUP BY partner ORDER BY partner";
    let rows = store.read(sql, &[since.into(), until.into(), due_before.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| OpenFiles { partner: row.text(0), files: row.int(1), first: row.text(2), rejected: row.int(3) })
        .collect())
}

/// A webhook URL that a partner has registered and not removed.
pub struct RegisteredEndpoint {
    pub id: String,
    pub url: String,
    pub state: String,
    /// The encrypted signing secret.
    pub secret: String,
    /// The second encrypted secret during a rotation, otherwise empty.
    pub next_secret: String,
}

fn registered_endpoint(row: &Row) -> RegisteredEndpoint {
    RegisteredEndpoint { id: row.text(0), url: row.text(1), state: row.text(2), secret: row.text(3), next_secret: row.text(4) }
}

/// Lists the webhook endpoints that a partner has registered and not removed, oldest first.
pub async fn list_endpoints(store: &Store, partner: &str) -> Result<Vec<RegisteredEndpoint>, Error> {
    let sql = "SELECT id, url, state, secret, next_secret FROM partner_endpoint WHERE partner = $1 AND state <> 'removed' ORDER BY at, id";
    Ok(store.read(sql, &[partner.into()]).await?.iter().map(registered_endpoint).collect())
}

/// Loads the partner's registered webhook endpoint `id`, or `None` if it is unknown or was removed.
pub async fn find_endpoint(store: &Store, partner: &str, id: &str) -> Result<Option<RegisteredEndpoint>, Error> {
    let sql =
        "SELECT id, url, state, secret, next_secret FROM partner_endpoint WHERE partner = $1 AND id = $2 AND state <> 'removed'";
    Ok(store.read(sql, &[partner.into(), id.into()]).await?.first().map(registered_endpoint))
}

/// Registers the webhook endpoint `id` and removes the partner's other endpoints, under a lock that lasts until the commit.
/// Returns `false` if that endpoint was already active, and leaves it unchanged.
pub async fn replace_endpoint(tx: &mut Tx, partner: &str, id: &str, url: &str, encrypted_secret: &str) -> Result<bool, Error> {
    tx.lock_named(&format!("endpoints of {partner}")).await?;
    let sql = "UPDATE partner_endpoint SET state = 'removed' WHERE partner = $1 AND id <> $2";
    tx.execute(sql, &[partner.into(), id.into()]).await?;
    let sql = "INSERT INTO partner_endpoint (id, partner, url, state, secret, next_secret, at) VALUES ($1, $2, $3, 'active', $4, '', $5) \
               ON CONFLICT (id) DO UPDATE SET state = 'active', secret = excluded.secret, next_secret = '', at = excluded.at \
               WHERE partner_endpoint.state = 'removed'";
    let args = [id.into(), partner.into(), url.into(), encrypted_secret.into(), clock::millis().into()];
    Ok(tx.execute(sql, &args).await? > 0)
}

/// Stores a webhook endpoint's encrypted signing secrets, and returns the updated endpoint, or `None` if the partner has no
/// such endpoint. `next_secret` is empty except during a key rotation.
pub async fn set_endpoint_secrets(
    tx: &mut Tx,
    partner: &str,
    id: &str,
    secret: &str,
    next_secret: &str,
) -> Result<Option<RegisteredEndpoint>, Error> {
    let sql = "UPDATE partner_endpoint SET secret = $3, next_secret = $4 WHERE partner = $1 AND id = $2 \
               RETURNING id, url, state, secret, next_secret";
    Ok(tx.read(sql, &[partner.into(), id.into(), secret.into(), next_secret.into()]).await?.first().map(registered_endpoint))
}

/// Marks a partner's registered webhook endpoint as removed. Returns `false` if it is unknown or was already removed.
pub async fn remove_endpoint(tx: &mut Tx, partner: &str, id: &str) -> Result<bool, Error> {
    let sql = "UPDATE partner_endpoint SET state = 'removed' WHERE partner = $1 AND id = $2 AND state <> 'removed'";
    Ok(tx.execute(sql, &[partner.into(), id.into()]).await? > 0)
}

/// The sum of a partner's files in one state.
pub struct FileTotals {
    pub partner: String,
    pub deliveries: i64,
    /// The time of the oldest file.
    pub since: i64,
    pub is_acknowledged: bool,
}

/// Returns the number of deliveries and the time of the oldest delivery file for each partner and file state, excluding voided
/// (abandoned) files.
///
/// # Errors
/// The database failed.
pub async fn file_totals(store: &Store) -> Result<Vec<FileTotals>, Error> {
    let sql = "SELECT partner, CAST(SUM(deliveries) AS BIGINT), CAST(MIN(at) AS BIGINT), state FROM partner_file WHERE state <> 'VOID' GROUP BY partner, state";
    let rows = store.read(sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| FileTotals {
            partner: row.text(0),
            deliveries: row.int(1),
            since: row.int(2),
            is_acknowledged: row.str(3) == "ACKED",
        })
        .collect())
}
