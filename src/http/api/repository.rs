//! SQL of the partner API. It owns the tables `api_nonce`, `api_answer`, `partner_batch` and `partner_key`, and reads
//! delivery receipts together with their stored copies.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use db::{Arg, Error, Row, Store, Tx};

/// One page of a list that is sorted newest first, with ties broken by ID.
pub(crate) struct NewestFirst<'a> {
    /// The time and ID of the last entry of the previous page.
    pub after_at: i64,
    pub after_id: &'a str,
    /// The earliest time to include.
    pub from: i64,
    pub limit: i64,
}

/// Stores `(partner, nonce)` pairs until `expires_at`, to detect replayed requests. Returns the pairs that were new. They are
/// inserted in sorted order, so that two processes cannot deadlock.
pub(crate) async fn insert_nonces(
    store: &Store,
    nonces: &BTreeSet<&(String, String)>,
    expires_at: i64,
) -> Result<BTreeSet<(String, String)>, Error> {
    let rows: Value = nonces.iter().map(|(partner, nonce)| json!([partner, nonce])).collect();
    let sql = "INSERT INTO api_nonce (partner, nonce, expires_at) SELECT value ->> 0, value ->> 1, CAST($2 AS BIGINT) FROM {rows} \
               WHERE true ON CONFLICT DO NOTHING RETURNING partner, nonce";
    let mut tx = store.begin().await?;
    let inserted = tx.read(sql, &[rows.to_string().into(), expires_at.into()]).await?;
    tx.commit().await?;
    Ok(inserted.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Counts a partner's nonces that have not been deleted yet.
pub async fn count_nonces(store: &Store, partner: &str) -> Result<i64, Error> {
    let rows = store.read("SELECT COUNT(*) FROM api_nonce WHERE partner = $1", &[partner.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// A request's claim on an idempotency key.
pub(crate) struct KeyClaim<'a> {
    pub partner: &'a str,
    pub key: &'a str,
    /// The keyed hash of the request.
    pub request: &'a str,
    /// The unkeyed hash of the request, which format 1 stores.
    pub unkeyed_request: &'a str,
    pub now: i64,
    /// An unfinished attempt that started before this time is abandoned.
    pub abandoned_before: i64,
}

/// The stored state of an idempotency key.
pub(crate) struct IdempotencyRecord {
    pub request: String,
    /// Whether the request has no response yet.
    pub is_open: bool,
    pub status: i64,
    pub encrypted_body: String,
}

/// The response to store for an idempotency key.
pub(crate) struct NewResponse<'a> {
    pub partner: &'a str,
    pub key: String,
    pub status: u16,
    pub encrypted_body: String,
}

impl NewResponse<'_> {
    fn into_args(self) -> [Arg; 4] {
        [self.partner.into(), self.key.into(), i64::from(self.status).into(), self.encrypted_body.into()]
    }
}

/// Replaces a partner's stored idempotency key `plain` with its hash `hashed`, unless the partner already has a row under that
/// hash.
pub(crate) async fn hash_idempotency_key(tx: &mut Tx, partner: &str, plain: &str, hashed: &str) -> Result<(), Error> {
    let sql = "UPDATE api_answer SET idempotency_key = $2 WHERE partner = $1 AND idempotency_key = $3 \
               AND NOT EXISTS (SELECT 1 FROM api_answer WHERE partner = $1 AND idempotency_key = $2)";
    tx.execute(sql, &[partner.into(), hashed.into(), plain.into()]).await.map(drop)
}

/// Claims an idempotency key for a request, if the key is unused or an earlier attempt of the same request was abandoned.
/// Returns `false` if the key has a stored response, is still being processed, or belongs to a different request.
pub(crate) async fn claim_idempotency_key(tx: &mut Tx, claim: &KeyClaim<'_>) -> Result<bool, Error> {
    let sql = "INSERT INTO api_answer (partner, idempotency_key, request, state, status, body, at) VALUES ($1, $2, $3, 'open', 0, '', $4) \
               ON CONFLICT (partner, idempotency_key) DO UPDATE SET at = excluded.at \
               WHERE api_answer.state = 'open' AND api_answer.at < $5 AND api_answer.request IN (excluded.request, $6)";
    let args = [
        claim.partner.into(),
        claim.key.into(),
        claim.request.into(),
        claim.now.into(),
        claim.abandoned_before.into(),
        claim.unkeyed_request.into(),
    ];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Loads the request hash and any stored response for a partner's idempotency key, or `None` if the key is unused.
pub(crate) async fn find_idempotency_key(tx: &mut Tx, partner: &str, key: &str) -> Result<Option<IdempotencyRecord>, Error> {
    let sql = "SELECT request, state, status, body FROM api_answer WHERE partner = $1 AND idempotency_key = $2";
    Ok(tx.read(sql, &[partner.into(), key.into()]).await?.first().map(|row| IdempotencyRecord {
        request: row.text(0),
        is_open: row.str(1) == "open",
        status: row.int(2),
        encrypted_body: row.text(3),
    }))
}

const STORE_RESPONSE: &str = "UPDATE api_answer SET state = 'done', status = $3, body = $4 \
                    WHERE partner = $1 AND idempotency_key = $2 AND state = 'open'";

/// Stores the HTTP response for a claimed idempotency key, so that retries get the same response. Does nothing if a response is
/// already stored.
pub(crate) async fn store_response(store: &Store, response: NewResponse<'_>) -> Result<(), Error> {
    store.write(STORE_RESPONSE, &response.into_args()).await.map(drop)
}

/// Stores the HTTP response for a claimed idempotency key, inside a transaction. Returns `false` if another response was stored
/// first, or the key is no longer claimed.
pub(crate) async fn store_response_in(tx: &mut Tx, response: NewResponse<'_>) -> Result<bool, Error> {
    Ok(tx.execute(STORE_RESPONSE, &response.into_args()).await? > 0)
}

/// Deletes a partner's claim on an idempotency key that has no stored response, so that a retry executes the request again.
pub(crate) async fn release_idempotency_key(store: &Store, partner: &str, key: &str) -> Result<(), Error> {
    let sql = "DELETE FROM api_answer WHERE partner = $1 AND idempotency_key = $2 AND state = 'open'";
    store.write(sql, &[partner.into(), key.into()]).await.map(drop)
}

/// Counts the responses that are stored for a partner's idempotency keys.
pub async fn count_stored_responses(store: &Store, partner: &str) -> Result<i64, Error> {
    let rows = store.read("SELECT COUNT(*) FROM api_answer WHERE partner = $1 AND state <> 'open'", &[partner.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// A batch (a file of records that a partner uploads), without the file's content.
pub(crate) struct Batch {
    pub id: String,
    pub dataset: String,
    /// The manifest, as JSON.
    pub manifest: String,
    /// The state as it is stored and shown to the partner.
    pub state: String,
    /// The row errors, as a JSON array.
    pub faults: String,
    pub announced_at: i64,
}

impl Batch {
    fn from_row(row: &Row) -> Self {
        Self {
            id: row.text(0),
            dataset: row.text(1),
            manifest: row.text(2),
            state: row.text(3),
            faults: row.text(4),
            announced_at: row.int(5),
        }
    }

    /// Returns whether the partner has announced this batch with a manifest but not yet uploaded its file.
    pub fn awaits_file(&self) -> bool {
        self.state == "announced"
    }
}

/// The result of validating a batch file.
pub(crate) enum Upload {
    Accepted {
        encrypted_body: String,
    },
    /// The row errors, as a JSON array.
    Refused {
        faults: String,
    },
}

/// An accepted batch that has not been published yet.
pub(crate) struct AcceptedBatch {
    pub id: String,
    pub partner: String,
    pub dataset: String,
    pub encrypted_body: String,
    pub announced_at: i64,
}

const BATCHES: &str = "SELECT id, dataset, manifest, state, faults, at FROM partner_batch";

/// Stores a batch (a file of records) that a partner has announced with a `manifest` and will upload. An existing batch with
/// this ID is left unchanged.
pub(crate) async fn insert_batch(
    store: &Store,
    id: &str,
    partner: &str,
    dataset: &str,
    manifest: &str,
    now: i64,
) -> Result<(), Error> {
    let sql = "INSERT INTO partner_batch (id, partner, dataset, manifest, state, faults, body, at) VALUES ($1, $2, $3, $4, 'announced', '[]', '', $5) \
               ON CONFLICT DO NOTHING";
    store.write(sql, &[id.into(), partner.into(), dataset.into(), manifest.into(), now.into()]).await.map(drop)
}

/// Loads the manifest and state of a partner's upload batch `id`, without its file. Returns `None` if the partner has no such
/// batch.
pub(crate) async fn find_batch(store: &Store, partner: &str, id: &str) -> Result<Option<Batch>, Error> {
    let sql = format!("{BATCHES} WHERE partner = $1 AND id = $2");
    Ok(store.read(&sql, &[partner.into(), id.into()]).await?.first().map(Batch::from_row))
}

/// Lists one page of the batches that a partner has announced or uploaded, newest first and without their files.
pub(crate) async fn list_batches(store: &Store, partner: &str, page: &NewestFirst<'_>) -> Result<Vec<Batch>, Error> {
    let sql =
        format!("{BATCHES} WHERE partner = $1 AND at <= $2 AND (at < $2 OR id > $3) AND at >= $4 ORDER BY at DESC, id LIMIT $5");
    let args = [partner.into(), page.after_at.into(), page.after_id.into(), page.from.into(), page.limit.into()];
    Ok(store.read(&sql, &args).await?.iter().map(Batch::from_row).collect())
}

/// Marks the partner's batch `id` as accepted and stores its encrypted file, or as refused with its row errors. Does nothing
/// unless the batch still waits for its file.
pub(crate) async fn store_upload(store: &Store, partner: &str, id: &str, upload: Upload) -> Result<(), Error> {
    let (state, faults, body) = match upload {
        Upload::Accepted { encrypted_body } => ("accepted", "[]".to_owned(), encrypted_body),
        Upload::Refused { faults } => ("refused", faults, String::new()),
    };
    let sql =
        "UPDATE partner_batch SET state = $3, faults = $4, body = $5 WHERE partner = $1 AND id = $2 AND state = 'announced'";
    store.write(sql, &[partner.into(), id.into(), state.into(), faults.into(), body.into()]).await.map(drop)
}

/// Loads the oldest accepted and unpublished partner upload after the announcement time `after_at` and ID `after_id`, or `None`
/// if there is none. `allowed` is a JSON array of the `[partner, dataset]` pairs to consider.
pub(crate) async fn next_accepted_batch(
    store: &Store,
    allowed: &str,
    after_at: i64,
    after_id: &str,
) -> Result<Option<AcceptedBatch>, Error> {
    let sql = "SELECT b.id, b.partner, b.dataset, b.body, b.at FROM partner_batch b JOIN {rows} ON b.partner = value ->> 0 AND b.dataset = value ->> 1 \
               WHERE b.state = 'accepted' AND (b.at, b.id) > ($2, $3) ORDER BY b.at, b.id LIMIT 1";
    Ok(store.read(sql, &[allowed.into(), after_at.into(), after_id.into()]).await?.first().map(|row| AcceptedBatch {
        id: row.text(0),
        partner: row.text(1),
        dataset: row.text(2),
        encrypted_body: row.text(3),
        announced_at: row.int(4),
    }))
}

/// Marks a partner's accepted upload batch as published and erases its stored file. Returns `false` if it was no longer in the
/// accepted state.
pub(crate) async fn mark_batch_published(tx: &mut Tx, id: &str) -> Result<bool, Error> {
    let sql = "UPDATE partner_batch SET state = 'handed over', body = '' WHERE id = $1 AND COALESCE(state = 'accepted', FALSE)";
    Ok(tx.execute(sql, &[id.into()]).await? == 1)
}

/// Marks a partner's accepted upload batch as refused, stores `faults` (a JSON array of row errors), and erases its stored
/// file.
pub(crate) async fn reject_accepted_batch(store: &Store, id: &str, faults: &Value) -> Result<(), Error> {
    let sql = "UPDATE partner_batch SET state = 'refused', faults = $2, body = '' WHERE id = $1 AND COALESCE(state = 'accepted', FALSE)";
    store.write(sql, &[id.into(), faults.into()]).await.map(drop)
}

/// A partner's public signing key.
pub struct Key {
    pub partner: String,
    pub serial: i64,
    pub public: String,
    pub added_at: i64,
    /// Expiry time in Unix milliseconds, or 0 if the key does not expire.
    pub valid_to: i64,
    pub(crate) is_retired: bool,
}

/// The serial number, public key and validity of a key.
pub(crate) struct KeyValidity {
    pub serial: i64,
    pub public: String,
    /// Expiry time in Unix milliseconds, or 0 if the key does not expire.
    pub valid_to: i64,
    pub is_retired: bool,
}

/// A key that has just been retired.
pub(crate) struct RetiredKey {
    /// The partner, or `partner:institution`.
    pub holder: String,
    pub serial: i64,
    pub public: String,
}

/// Loads all public keys that a partner has registered for signing requests, including expired and retired keys, ordered by
/// serial number.
pub async fn load_keys(store: &Store, partner: &str) -> Result<Vec<Key>, Error> {
    let sql = "SELECT serial, public_key, added_at, valid_to FROM partner_key WHERE partner = $1 ORDER BY serial";
    let key = |row: &Row| Key {
        partner: partner.to_owned(),
        serial: row.int(0),
        public: row.text(1),
        added_at: row.int(2),
        valid_to: row.int(3).saturating_abs(),
        is_retired: row.int(3) < 0,
    };
    Ok(store.read(sql, &[partner.into()]).await?.iter().map(key).collect())
}

/// Loads the serial number, public key, expiry and retirement state of every signing key of a partner, ordered by serial
/// number.
pub(crate) async fn load_key_validity(tx: &mut Tx, partner: &str) -> Result<Vec<KeyValidity>, Error> {
    let sql = "SELECT serial, public_key, valid_to FROM partner_key WHERE partner = $1 ORDER BY serial";
    let key = |row: &Row| KeyValidity {
        serial: row.int(0),
        public: row.text(1),
        valid_to: row.int(2).saturating_abs(),
        is_retired: row.int(2) < 0,
    };
    Ok(tx.read(sql, &[partner.into()]).await?.iter().map(key).collect())
}

/// Returns whether the partner's signing key `serial` exists and is neither retired nor expired at `at` (Unix milliseconds).
pub(crate) async fn is_key_valid_at(tx: &mut Tx, partner: &str, serial: i64, at: i64) -> Result<bool, Error> {
    let sql = "SELECT serial FROM partner_key WHERE partner = $1 AND serial = $2 AND (valid_to = 0 OR valid_to > $3)";
    Ok(!tx.read(sql, &[partner.into(), serial.into(), at.into()]).await?.is_empty())
}

/// Counts a partner's signing keys that are neither retired nor expired at `now` (Unix milliseconds).
pub async fn count_valid_keys(store: &Store, partner: &str, now: i64) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM partner_key WHERE partner = $1 AND (valid_to = 0 OR valid_to > $2)";
    Ok(store.read(sql, &[partner.into(), now.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Makes a partner's signing key non-expiring. Returns `false` and changes nothing if the stored expiry no longer equals
/// `key.valid_to`.
pub(crate) async fn remove_key_expiry(tx: &mut Tx, key: &Key) -> Result<bool, Error> {
    let sql = "UPDATE partner_key SET valid_to = 0 WHERE partner = $1 AND serial = $2 AND valid_to = $3";
    Ok(tx.execute(sql, &[key.partner.as_str().into(), key.serial.into(), key.valid_to.into()]).await? == 1)
}

/// Makes all of a partner's non-expiring signing keys expire at `valid_to` (Unix milliseconds).
pub(crate) async fn set_key_expiry(tx: &mut Tx, partner: &str, valid_to: i64) -> Result<(), Error> {
    let sql = "UPDATE partner_key SET valid_to = $2 WHERE partner = $1 AND valid_to = 0";
    tx.execute(sql, &[partner.into(), valid_to.into()]).await.map(drop)
}

/// Stores a partner's public signing key as non-expiring, ignoring `key.valid_to`. `added_by` names who registered it.
pub(crate) async fn insert_key(tx: &mut Tx, key: &Key, added_by: &str) -> Result<(), Error> {
    let sql =
        "INSERT INTO partner_key (partner, serial, public_key, added_at, valid_to, added_by) VALUES ($1, $2, $3, $4, 0, $5)";
    let args = [key.partner.as_str().into(), key.serial.into(), key.public.as_str().into(), key.added_at.into(), added_by.into()];
    tx.execute(sql, &args).await.map(drop)
}

fn retired_key(row: &Row) -> RetiredKey {
    RetiredKey { holder: row.text(0), serial: row.int(1), public: row.text(2) }
}

/// Retires the partner's signing key `serial` at `now` (Unix milliseconds) and returns it, or an empty list if it was not
/// valid. The end time is stored negated, so that setting a clock back cannot make the key valid again.
pub(crate) async fn retire_key(tx: &mut Tx, partner: &str, serial: i64, now: i64) -> Result<Vec<RetiredKey>, Error> {
    let sql = "UPDATE partner_key SET valid_to = 0 - $3 WHERE partner = $1 AND serial = $2 AND (valid_to = 0 OR valid_to > $3) \
               RETURNING partner, serial, public_key";
    Ok(tx.read(sql, &[partner.into(), serial.into(), now.into()]).await?.iter().map(retired_key).collect())
}

/// Retires the valid signing keys that a hospital or pharmacy has under any partner, at `now` (Unix milliseconds), and returns
/// them.
pub(crate) async fn retire_institution_keys(tx: &mut Tx, institution: &str, now: i64) -> Result<Vec<RetiredKey>, Error> {
    let sql = "UPDATE partner_key SET valid_to = 0 - $2 \
               WHERE substr(partner, length(partner) - length($1) + 1) = $1 AND (valid_to = 0 OR valid_to > $2) \
               RETURNING partner, serial, public_key";
    Ok(tx.read(sql, &[format!(":{institution}").into(), now.into()]).await?.iter().map(retired_key).collect())
}

/// A completed delivery.
pub(crate) struct Receipt {
    pub delivery_id: String,
    pub delivered_at: i64,
    pub receipt: String,
    /// The dataset of the stored copy, or `None` once the copy has expired.
    pub dataset: Option<String>,
}

impl Receipt {
    fn from_row(row: &Row) -> Self {
        Self { delivery_id: row.text(0), delivered_at: row.int(1), receipt: row.text(2), dataset: row.optional_text(3) }
    }
}

const RECEIPTS: &str = "SELECT receipt.delivery_id, receipt.at, receipt.receipt, partner_sent.dataset FROM receipt \
                       LEFT JOIN partner_sent ON partner_sent.delivery_id = receipt.delivery_id";
const RECEIPT_PAGE: &str = "WHERE receipt.subscription = $1 AND (receipt.at, receipt.delivery_id) > ($2, $3) AND receipt.at < $4 \
                    ORDER BY receipt.at, receipt.delivery_id LIMIT $5";

/// Lists up to `limit` receipts of deliveries to a partner from before the time `to`, oldest first. The page starts after the
/// receipt with the time `after_at` and the delivery ID `after_id`. Times are Unix milliseconds.
pub(crate) async fn list_receipts(
    store: &Store,
    partner: &str,
    after_at: i64,
    after_id: &str,
    to: i64,
    limit: i64,
) -> Result<Vec<Receipt>, Error> {
    let args = [partner.into(), after_at.into(), after_id.into(), to.into(), limit.into()];
    Ok(store.read(&format!("{RECEIPTS} {RECEIPT_PAGE}"), &args).await?.iter().map(Receipt::from_row).collect())
}

/// Loads the receipt of the delivery `id` to a partner, or `None` if there is no such receipt.
pub(crate) async fn find_receipt(store: &Store, partner: &str, id: &str) -> Result<Option<Receipt>, Error> {
    let sql = format!("{RECEIPTS} WHERE receipt.subscription = $1 AND receipt.delivery_id = $2");
    Ok(store.read(&sql, &[partner.into(), id.into()]).await?.last().map(Receipt::from_row))
}

/// Counts each partner's signing keys that are valid at `now` (Unix milliseconds). Partners without a valid key are absent.
///
/// # Errors
/// The database failed.
pub async fn valid_key_counts(store: &Store, now: i64) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT partner, COUNT(*) FROM partner_key WHERE valid_to = 0 OR valid_to > $1 GROUP BY partner";
    let rows = store.read(sql, &[now.into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Deletes about `batch` of the oldest API nonces that expired before `before`, and returns their number. The SQL gives a time
/// range, for which PostgreSQL uses the index. With one unknown bound it would scan the table.
pub async fn delete_oldest_nonces(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM api_nonce WHERE expires_at BETWEEN 0 AND COALESCE((SELECT expires_at FROM api_nonce WHERE expires_at < \
         $1 ORDER BY expires_at LIMIT 1 OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

/// Deletes about `batch` of the oldest idempotency keys claimed before `before`, with their stored responses, and returns their
/// number.
pub async fn delete_oldest_responses(store: &Store, before: i64, batch: u64) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM api_answer WHERE at BETWEEN 0 AND COALESCE((SELECT at FROM api_answer WHERE at < $1 ORDER BY at LIMIT 1 \
         OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into()]).await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A page must use the index, and not scan the receipts of all partners and years.
    #[tokio::test]
    async fn page_query_seeks_to_the_cursor() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let args = ["bank".into(), 1.into(), "".into(), 2.into(), 100.into()];
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {RECEIPTS} {RECEIPT_PAGE}"), &args).await.unwrap();
        let plan: String = plan.iter().map(|row| row.text(3)).collect();
        assert!(plan.contains("(at,delivery_id)>(?,?)") && !plan.contains("TEMP B-TREE"), "{plan}");
    }
}
