//! Mailbox entries (`mailbox`) and each partner's cursors (`mailbox_head`).

use rustc_hash::FxHashMap;

use db::{Arg, Error, Row, Store, Tx};
use model::{clock, event::Delivery};

/// The last issued and last acknowledged cursor of a partner's mailbox.
pub(crate) struct Head {
    pub cursor: i64,
    pub acknowledged: i64,
}

/// Locks the partner's `mailbox_head` row for this transaction, creating it if necessary, and returns its last issued and last
/// acknowledged cursors.
pub(crate) async fn lock_head(tx: &mut Tx, partner: &str) -> Result<Head, Error> {
    // Start after the last restore's offset, because a restored database may lack a mailbox from which the partner has
    // already fetched.
    let sql = "INSERT INTO mailbox_head (partner, cursor, acknowledged, skipped) SELECT $1, at, at, at \
               FROM (SELECT COALESCE(MAX(at), 0) AS at FROM restored) AS newest WHERE true \
               ON CONFLICT (partner) DO UPDATE SET cursor = mailbox_head.cursor RETURNING cursor, acknowledged";
    let rows = tx.read(sql, &[partner.into()]).await?;
    let row = rows.first().ok_or_else(|| Error::Failed("the mailbox's head row is missing".to_owned()))?;
    Ok(Head { cursor: row.int(0), acknowledged: row.int(1) })
}

/// Appends entries to the partner's mailbox after the cursor `last`. The caller must have locked the `mailbox_head` row.
/// `entries` are delivery ids with their plain bodies, of which only the size is stored. `encrypted` has the bodies to store,
/// in the same order.
pub(crate) async fn append(
    tx: &mut Tx,
    partner: &str,
    last: i64,
    entries: &[(&str, &[u8])],
    encrypted: Vec<String>,
) -> Result<(), Error> {
    let rows = Arg::rows((last + 1..).zip(entries.iter().map(|(id, body)| (id, body.len()))).zip(encrypted));
    let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) \
               SELECT $2, CAST(value ->> 0 AS BIGINT), value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3, CAST($3 AS BIGINT) FROM {rows}";
    tx.execute(sql, &[rows, partner.into(), clock::millis().into()]).await.map(drop)
}

/// Sets the partner's last issued cursor.
pub(crate) async fn set_last_cursor(tx: &mut Tx, partner: &str, cursor: i64) -> Result<(), Error> {
    tx.execute("UPDATE mailbox_head SET cursor = $2 WHERE partner = $1", &[partner.into(), cursor.into()]).await.map(drop)
}

/// Erases the bodies of the partner's mailbox entries after `head.acknowledged` and up to `cursor`, and stores `cursor` as the
/// last acknowledged cursor.
pub(crate) async fn acknowledge(tx: &mut Tx, partner: &str, head: &Head, cursor: i64) -> Result<(), Error> {
    let sql = "UPDATE mailbox SET body = '', size = 0 WHERE partner = $1 AND cursor > $2 AND cursor <= $3";
    tx.execute(sql, &[partner.into(), head.acknowledged.into(), cursor.into()]).await?;
    let sql = "UPDATE mailbox_head SET acknowledged = $2 WHERE partner = $1";
    tx.execute(sql, &[partner.into(), cursor.into()]).await.map(drop)
}

/// Returns the number of a partner's unacknowledged entries.
pub async fn count_waiting(store: &Store, partner: &str) -> Result<i64, Error> {
    let rows = store.read("SELECT cursor - acknowledged FROM mailbox_head WHERE partner = $1", &[partner.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns a partner's last acknowledged cursor, or 0 if it has no mailbox.
pub async fn acknowledged_cursor(store: &Store, partner: &str) -> Result<i64, Error> {
    let rows = store.read("SELECT acknowledged FROM mailbox_head WHERE partner = $1", &[partner.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns the last cursor issued in a partner's mailbox. If the partner has no mailbox yet, returns the value after which its
/// cursors will start: the time of the latest database restore, or 0 if there was no restore.
pub async fn last_cursor(store: &Store, partner: &str) -> Result<i64, Error> {
    let sql = "SELECT COALESCE((SELECT cursor FROM mailbox_head WHERE partner = $1), (SELECT MAX(at) FROM restored), 0)";
    Ok(store.read(sql, &[partner.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns whether a delivery entered a partner's mailbox after `since` (Unix milliseconds).
pub async fn was_appended_since(store: &Store, partner: &str, delivery_id: &str, since: i64) -> Result<bool, Error> {
    let sql = "SELECT at FROM mailbox WHERE delivery_id = $1 AND partner = $2 AND at > $3";
    Ok(!store.read(sql, &[delivery_id.into(), partner.into(), since.into()]).await?.is_empty())
}

/// Returns the partners that have unacknowledged entries.
pub async fn partners_with_waiting(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT partner FROM mailbox_head WHERE cursor > acknowledged ORDER BY partner";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.text(0)).collect())
}

const CURSORS: &str = "SELECT delivery_id, cursor FROM mailbox WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";

/// Returns the cursors of the deliveries that are in a mailbox, by delivery id.
pub(crate) async fn cursors(store: &Store, delivery_ids: &[&str]) -> Result<FxHashMap<String, i64>, Error> {
    Ok(by_delivery_id(&store.read(CURSORS, &[Arg::rows(delivery_ids)]).await?))
}

/// Returns the cursors of the deliveries in `batch` that are already in a mailbox, by delivery id. Unlike [`cursors`], it reads
/// inside a transaction.
pub(crate) async fn cursors_in(tx: &mut Tx, batch: &[Delivery]) -> Result<FxHashMap<String, i64>, Error> {
    Ok(by_delivery_id(&tx.read(CURSORS, &[Arg::rows(batch.iter().map(|delivery| &delivery.id))]).await?))
}

fn by_delivery_id(rows: &[Row]) -> FxHashMap<String, i64> {
    rows.iter().map(|row| (row.text(0), row.int(1))).collect()
}

/// An unacknowledged mailbox entry without its body.
pub(crate) struct EntryHeader(Row);

impl EntryHeader {
    pub fn cursor(&self) -> i64 {
        self.0.int(0)
    }

    /// Returns the size of the plain body in bytes.
    pub fn size(&self) -> i64 {
        self.0.int(1)
    }

    pub fn delivery_id(&self) -> &str {
        self.0.str(2)
    }
}

/// Returns the cursor, size and delivery id of up to `limit` unacknowledged entries in the partner's mailbox after the cursor
/// `after`, oldest first.
pub(crate) async fn headers_after(store: &Store, partner: &str, after: i64, limit: i64) -> Result<Vec<EntryHeader>, Error> {
    // Use a single lower bound: given two, SQLite starts at the first and scans all acknowledged rows.
    let sql = "SELECT cursor, size, delivery_id FROM mailbox WHERE partner = $1 AND size > 0 AND cursor > \
               (SELECT CASE WHEN acknowledged > $2 THEN acknowledged ELSE $2 END FROM mailbox_head WHERE partner = $1) \
               ORDER BY cursor LIMIT $3";
    Ok(store.read(sql, &[partner.into(), after.into(), limit.into()]).await?.into_iter().map(EntryHeader).collect())
}

/// Deletes up to `limit` acknowledged entries older than `before` (Unix milliseconds), and returns their number.
pub(crate) async fn delete_acknowledged(store: &Store, before: i64, limit: i64) -> Result<u64, Error> {
    let sql = "DELETE FROM mailbox WHERE delivery_id IN (SELECT delivery_id FROM mailbox WHERE size = 0 AND at < $1 LIMIT $2)";
    store.write(sql, &[before.into(), limit.into()]).await
}

/// The authorisation and the request behind a verification query.
pub(crate) struct QueryConsent {
    pub query_no: String,
    pub is_revoked: bool,
    /// The last day of the authorisation, as an ISO date.
    pub valid_to: String,
    /// The requesting division.
    pub division: String,
    pub is_closed: bool,
}

/// Returns, for each known asset verification query in `query_numbers`, the validity of the household's authorisation, the
/// requesting division and whether the request is closed.
pub(crate) async fn query_consents(store: &Store, query_numbers: &[&str]) -> Result<Vec<QueryConsent>, Error> {
    let sql = "SELECT q.query_no, a.revoked_at, a.valid_to, v.division, v.state FROM verification_query q \
               JOIN verification v ON v.request_no = q.request_no JOIN authorisation a ON a.no = v.authorisation \
               WHERE q.query_no IN (SELECT value ->> 0 FROM {rows})";
    let consent = |row: &Row| QueryConsent {
        query_no: row.text(0),
        is_revoked: row.int(1) != 0,
        valid_to: row.text(2),
        division: row.text(3),
        is_closed: row.str(4) == "CLOSED",
    };
    Ok(store.read(sql, &[Arg::rows(query_numbers)]).await?.iter().map(consent).collect())
}

/// Returns each partner that has a mailbox, with the time (Unix milliseconds) at which its oldest unacknowledged entry was
/// stored, or 0 if it has no such entry.
pub async fn oldest_waiting_by_partner(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT h.partner, COALESCE((SELECT m.at FROM mailbox m WHERE m.partner = h.partner AND m.cursor > h.acknowledged \
               AND m.size > 0 ORDER BY m.cursor LIMIT 1), 0) FROM mailbox_head h";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns each partner with its number of unacknowledged mailbox entries, for the mailboxes that have any and whose newest
/// entry was added after `time` (Unix milliseconds).
pub async fn waiting_in_recent_mailboxes(store: &Store, time: i64) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT h.partner, h.cursor - h.acknowledged FROM mailbox_head h CROSS JOIN mailbox m \
               WHERE m.partner = h.partner AND m.cursor = h.cursor AND h.cursor > h.acknowledged AND m.at > $1";
    let rows = store.read(sql, &[time.into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// A mailbox entry that the partner has not acknowledged.
pub struct UnacknowledgedEntry {
    pub cursor: i64,
    pub delivery_id: String,
    pub at: i64,
}

/// Lists up to `limit` unacknowledged entries of the partner's mailbox after the cursor `after`, oldest first, that were stored
/// in `from..to` (Unix milliseconds).
pub async fn list_unacknowledged(
    store: &Store,
    partner: &str,
    after: i64,
    from: i64,
    to: i64,
    limit: i64,
) -> Result<Vec<UnacknowledgedEntry>, Error> {
    // Start after the acknowledged cursor, because acknowledged rows are kept for a while.
    let sql = "SELECT cursor, delivery_id, at FROM mailbox WHERE partner = $1 AND size > 0 AND cursor > \
               (SELECT CASE WHEN acknowledged > $2 THEN acknowledged ELSE $2 END FROM mailbox_head WHERE partner = $1) \
               AND at >= $3 AND at < $4 ORDER BY cursor LIMIT $5";
    let rows = store.read(sql, &[partner.into(), after.into(), from.into(), to.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| UnacknowledgedEntry { cursor: row.int(0), delivery_id: row.text(1), at: row.int(2) }).collect())
}

/// The entries that a partner has yet to fetch from its mailbox.
pub struct PickupBacklog {
    pub partner: String,
    pub waiting: i64,
    /// The time at which the oldest waiting entry was stored, or 0.
    pub since: i64,
    /// The number of entries that the partner has acknowledged itself.
    pub fetched: i64,
}

/// Returns, for each partner's mailbox, the numbers of unacknowledged and acknowledged entries, and when the oldest
/// unacknowledged entry was stored (0 if there is none).
///
/// # Errors
/// The database failed.
pub async fn pickup_backlogs(store: &Store) -> Result<Vec<PickupBacklog>, Error> {
    let sql = "SELECT h.partner, h.cursor - h.acknowledged, COALESCE(m.at, 0), h.acknowledged - h.skipped FROM mailbox_head h \
     LEFT JOIN mailbox m ON m.partner = h.partner AND m.cursor = h.acknowledged + 1";
    let rows = store.read(sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| PickupBacklog { partner: row.text(0), waiting: row.int(1), since: row.int(2), fetched: row.int(3) })
        .collect())
}

/// The cursors of a partner's mailbox.
pub(crate) struct MailboxCursors {
    pub partner: String,
    /// The last cursor issued.
    pub last: i64,
    pub acknowledged: i64,
}

/// Locks every partner's `mailbox_head` row and returns its cursors, so that they can be shifted after a database restore.
pub(crate) async fn lock_mailbox_heads(tx: &mut Tx) -> Result<Vec<MailboxCursors>, Error> {
    let rows = tx.read("UPDATE mailbox_head SET cursor = cursor RETURNING partner, cursor, acknowledged", &[]).await?;
    Ok(rows.iter().map(|row| MailboxCursors { partner: row.text(0), last: row.int(1), acknowledged: row.int(2) }).collect())
}

/// Adds `offset` to a partner's mailbox cursors above `after` and up to `until`.
pub(crate) async fn shift_mailbox_entries(tx: &mut Tx, partner: &str, offset: i64, after: i64, until: i64) -> Result<(), Error> {
    let sql = "UPDATE mailbox SET cursor = cursor + $2 WHERE partner = $1 AND cursor > $3 AND cursor <= $4";
    tx.execute(sql, &[partner.into(), offset.into(), after.into(), until.into()]).await.map(drop)
}

/// Adds `offset` to the last issued and last acknowledged cursors of a partner's mailbox, and to its count of skipped cursors.
pub(crate) async fn shift_mailbox_head(tx: &mut Tx, partner: &str, offset: i64) -> Result<(), Error> {
    let sql = "UPDATE mailbox_head SET cursor = cursor + $2, acknowledged = acknowledged + $2, skipped = skipped + $2 WHERE partner = $1";
    tx.execute(sql, &[partner.into(), offset.into()]).await.map(drop)
}
