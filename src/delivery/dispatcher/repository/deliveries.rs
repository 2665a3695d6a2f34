//! The copies of delivered messages (`partner_sent`), the members of unsettled webhook batches (`webhook_batch`), and
//! look-ups of earlier attempts across the tables of all targets.

use rustc_hash::FxHashSet;

use db::{Arg, Error, Row, Store, Tx};
use model::{
    clock,
    event::{Delivery, DeliveryId},
};

/// Stores the encrypted copies of a partner's deliveries. `bodies` has one entry for each delivery, in the same order.
pub(crate) async fn insert_copies<'a>(
    tx: &mut Tx,
    partner: &str,
    deliveries: impl Iterator<Item = &'a Delivery>,
    bodies: Vec<String>,
) -> Result<(), Error> {
    let about = deliveries.map(|delivery| (&delivery.id, delivery.event.dataset_name()));
    let rows = Arg::rows(about.zip(bodies).zip(0_i64..));
    // Overwrite a copy that has outlived its receipt, because the new row may contain a pack that other copies refer to.
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body, turn) SELECT value ->> 0, $2, value ->> 1, CAST($3 AS BIGINT), value ->> 2, CAST(value ->> 3 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT (delivery_id) DO UPDATE SET at = excluded.at, body = excluded.body, turn = excluded.turn";
    tx.put(sql, [rows, partner.into(), clock::millis().into()]).await
}

/// A delivery's membership in a stored webhook batch.
pub(crate) struct BatchMember(Row);

impl BatchMember {
    pub fn batch_id(&self) -> &str {
        self.0.str(0)
    }

    /// Returns how many deliveries this member's webhook batch contained when the batch was stored.
    pub fn batch_size(&self) -> usize {
        usize::try_from(self.0.int(1)).unwrap_or_default()
    }

    pub fn delivery_id(&self) -> &str {
        self.0.str(2)
    }
}

/// Returns a row for each of these deliveries that belongs to a stored webhook batch of `lane`, grouped by batch and in the
/// order of each request body.
pub(crate) async fn batch_members(store: &Store, lane: &str, delivery_ids: &[&str]) -> Result<Vec<BatchMember>, Error> {
    let sql = "SELECT batch_id, members, delivery_id FROM webhook_batch \
               WHERE lane = $2 AND delivery_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY batch_id, ordinal";
    Ok(store.read(sql, &[Arg::rows(delivery_ids), lane.into()]).await?.into_iter().map(BatchMember).collect())
}

/// A webhook batch that is about to be sent.
pub(crate) struct NewBatch<'a> {
    pub id: String,
    pub deliveries: &'a [Delivery],
}

/// Stores the members of these webhook batches in one SQL statement. A delivery is removed from any batch of `lane` that it
/// belonged to before.
pub(crate) async fn save_batches(store: &Store, lane: &str, batches: &[NewBatch<'_>]) -> Result<(), Error> {
    let rows = Arg::rows(batches.iter().flat_map(|NewBatch { id, deliveries }| {
        deliveries.iter().enumerate().map(move |(ordinal, delivery)| (&delivery.id, id, ordinal, deliveries.len()))
    }));
    let sql = "INSERT INTO webhook_batch (lane, delivery_id, batch_id, ordinal, members) \
               SELECT $2, value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (lane, delivery_id) \
               DO UPDATE SET batch_id = excluded.batch_id, ordinal = excluded.ordinal, members = excluded.members";
    store.write(sql, &[rows, lane.into()]).await.map(drop)
}

/// Removes deliveries from their webhook batches.
pub(crate) async fn delete_batch_members(tx: &mut Tx, lane: &str, delivery_ids: &[&str]) -> Result<(), Error> {
    let sql = "DELETE FROM webhook_batch WHERE lane = $2 AND delivery_id IN (SELECT value ->> 0 FROM {rows})";
    tx.put(sql, [Arg::rows(delivery_ids), lane.into()]).await
}

/// The deliveries of a batch that have a receipt, and the batch's partition keys that have dead letters.
pub(crate) struct KnownDeliveries {
    pub receipts: FxHashSet<DeliveryId>,
    pub blocked_keys: FxHashSet<String>,
}

/// Finds, in one query, which of these deliveries already have a receipt, and which of their partition keys have dead letters
/// for `subscription`.
pub(crate) async fn known_deliveries<'a>(
    store: &Store,
    subscription: &str,
    deliveries: impl Iterator<Item = &'a Delivery>,
) -> Result<KnownDeliveries, Error> {
    let keys = Arg::rows(deliveries.map(|delivery| (&delivery.id, &delivery.event.partitionkey)));
    let sql = "SELECT 'r', delivery_id FROM {rows} CROSS JOIN receipt WHERE delivery_id = value ->> 0 \
               UNION ALL SELECT 'p', k.name FROM (SELECT DISTINCT value ->> 1 AS name FROM {rows}) AS k \
               WHERE (SELECT place FROM dead WHERE partition_key = k.name AND stage = 'deliver' AND subscription = $2 \
               ORDER BY state, place LIMIT 1) IS NOT NULL";
    let rows = store.read(sql, &[keys, subscription.into()]).await?;
    Ok(KnownDeliveries {
        receipts: rows.iter().filter(|row| row.str(0) == "r").map(|row| row.str(1).into()).collect(),
        blocked_keys: rows.iter().filter(|row| row.str(0) == "p").map(|row| row.text(1)).collect(),
    })
}

/// A delivery that was assigned to a lake batch.
pub(crate) struct LakeAttempt {
    pub delivery_id: String,
    pub is_committed: bool,
    pub app_id: String,
    pub txn_version: i64,
}

/// Returns an attempt for each of these deliveries that was assigned to a data lake write, with whether that write was
/// committed.
pub(crate) async fn lake_attempts(store: &Store, delivery_ids: &[&str]) -> Result<Vec<LakeAttempt>, Error> {
    let sql = "SELECT d.delivery_id, b.state, b.app_id, b.txn_version FROM lake_delivery d JOIN lake_batch b ON b.batch_id = d.batch_id \
               WHERE d.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let attempt = |row: &Row| LakeAttempt {
        delivery_id: row.text(0),
        is_committed: row.str(1) == "done",
        app_id: row.text(2),
        txn_version: row.int(3),
    };
    Ok(store.read(sql, &[Arg::rows(delivery_ids)]).await?.iter().map(attempt).collect())
}

/// A delivery that was assigned to a partner's file.
pub(crate) struct FileAttempt {
    pub delivery_id: String,
    pub is_acknowledged: bool,
    /// The number of confirmed uploads.
    pub uploads: i64,
    pub file: String,
}

/// Returns an attempt for each of these deliveries that was assigned to a file for a partner, with the file's upload and
/// acknowledgement state.
pub(crate) async fn file_attempts(store: &Store, delivery_ids: &[&str]) -> Result<Vec<FileAttempt>, Error> {
    let sql = "SELECT i.delivery_id, f.state, f.tries, f.name FROM partner_file_item i JOIN partner_file f ON f.name = i.name \
               WHERE i.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let attempt = |row: &Row| FileAttempt {
        delivery_id: row.text(0),
        is_acknowledged: row.str(1) == "ACKED",
        uploads: row.int(2),
        file: row.text(3),
    };
    Ok(store.read(sql, &[Arg::rows(delivery_ids)]).await?.iter().map(attempt).collect())
}

/// Returns the first partner slug that sorts after `after` and has copies of delivered messages stored for resends, or `None`
/// if there is no further partner.
pub async fn next_partner_with_copies(store: &Store, after: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT partner FROM partner_sent WHERE partner > $1 ORDER BY partner LIMIT 1";
    Ok(store.read(sql, &[after.into()]).await?.pop().map(|row| row.text(0)))
}

/// Deletes about `batch` of the oldest message copies kept for a partner's resends, among those stored before `before`. Returns
/// the number deleted. Times are Unix milliseconds.
///
/// An open resend request protects its copy and all copies with the same timestamp, because one of those rows may hold its
/// bytes. Copies stored before `requested_before` are not protected. The SQL gives a time range, for which PostgreSQL uses the
/// index. With one unknown bound it would scan the table.
pub async fn delete_oldest_copies(
    store: &Store,
    partner: &str,
    before: i64,
    requested_before: i64,
    batch: u64,
) -> Result<u64, Error> {
    let sql = format!(
        "DELETE FROM partner_sent WHERE partner = $2 AND (at < $3 OR at NOT IN (SELECT DISTINCT s.at FROM partner_resend r \
         JOIN partner_sent s ON s.delivery_id = r.delivery_id WHERE r.state = 'open' AND r.partner = $2)) AND at BETWEEN 0 \
         AND COALESCE((SELECT at FROM partner_sent WHERE partner = $2 AND (at < $3 OR at NOT IN (SELECT DISTINCT s.at FROM \
         partner_resend r JOIN partner_sent s ON s.delivery_id = r.delivery_id WHERE r.state = 'open' AND r.partner = $2)) \
         AND at < $1 ORDER BY at LIMIT 1 OFFSET {batch}), $1 - 1)"
    );
    store.write(&sql, &[before.into(), partner.into(), requested_before.into()]).await
}

/// Returns the storage time of the message copy at offset `skipped`, oldest first, among those kept for a partner's resends in
/// `from..to`. Times are Unix milliseconds. Returns `None` if there are too few copies.
pub async fn nth_copy_time(store: &Store, partner: &str, from: i64, to: i64, skipped: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM partner_sent WHERE partner = $1 AND at >= $2 AND at < $3 ORDER BY at LIMIT 1 OFFSET $4";
    Ok(store.read(sql, &[partner.into(), from.into(), to.into(), skipped.into()]).await?.first().map(|row| row.int(0)))
}

/// Counts the message copies kept for a partner's resends that were stored in `from..to` (Unix milliseconds).
pub async fn count_copies_between(store: &Store, partner: &str, from: i64, to: i64) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM partner_sent WHERE partner = $1 AND at >= $2 AND at < $3";
    Ok(store.read(sql, &[partner.into(), from.into(), to.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// How long a delivery can be resent, in milliseconds.
pub const COPY_RETENTION_MS: i64 = 7 * model::clock::DAY_MS;

/// Stores the encrypted copy of a test event, from which a resend request delivers it.
///
/// # Errors
/// The database failed.
pub async fn insert_test_copy(tx: &mut Tx, partner: &str, delivery: &Delivery, bodies: Vec<String>) -> Result<(), Error> {
    insert_copies(tx, partner, std::iter::once(delivery), bodies).await
}
