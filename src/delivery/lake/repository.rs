//! The lake's tables in the hub's database: the intent log (`lake_batch`, `lake_delivery`) and the list of Delta tables
//! (`lake_table`).

use std::collections::HashMap;

use db::{Arg, Error, Row, Store, Tx};

/// The `version` of a committed batch that its table has since lost.
pub(crate) const NO_VERSION: i64 = -2;

/// A batch in the intent log, identified in its Delta table by `app_id` and `txn_version`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Batch {
    pub id: i64,
    pub dataset: String,
    pub app_id: String,
    pub txn_version: i64,
    pub done: bool,
}

fn batch_at(row: &Row, first: usize) -> Batch {
    Batch {
        id: row.int(first),
        dataset: row.text(first + 1),
        app_id: row.text(first + 2),
        txn_version: row.int(first + 3),
        done: row.str(first + 4) == "done",
    }
}

/// Maps each of these delivery ids that was already assigned to a lake write, pending or committed, to that write's batch. Uses
/// one query.
pub(crate) async fn batches_of(store: &Store, deliveries: impl Iterator<Item = &str>) -> Result<HashMap<String, Batch>, Error> {
    let sql = "SELECT d.delivery_id, b.batch_id, b.dataset, b.app_id, b.txn_version, b.state \
                   FROM lake_delivery d JOIN lake_batch b ON b.batch_id = d.batch_id \
                   WHERE d.delivery_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[Arg::rows(deliveries)]).await?;
    Ok(rows.iter().map(|row| (row.text(0), batch_at(row, 1))).collect())
}

/// Inserts a pending batch of `records` deliveries, with `taken_by` as the upper bound on its rows' `row_taken_at`. Returns
/// `false` if its Delta application id already has a pending batch, or a batch with the same or a higher transaction number.
pub(crate) async fn insert_batch(tx: &mut Tx, batch: &Batch, records: i64, taken_by: i64) -> Result<bool, Error> {
    // Reject unused numbers below the last one. Such a batch would appear committed before its rows are written, and then
    // hide later batches.
    let sql = "INSERT INTO lake_batch (batch_id, dataset, app_id, txn_version, state, version, records, at) \
                   SELECT $1, $2, $3, $4, 'pending', -1, $5, $6 \
                   WHERE $4 > COALESCE((SELECT MAX(txn_version) FROM lake_batch WHERE app_id = $3), 0) ON CONFLICT DO NOTHING";
    let args = [
        batch.id.into(),
        batch.dataset.as_str().into(),
        batch.app_id.as_str().into(),
        batch.txn_version.into(),
        records.into(),
        taken_by.into(),
    ];
    Ok(tx.execute(sql, &args).await? == 1)
}

/// Assigns deliveries to a batch. Fails with [`Error::Conflict`] if one of them already has a batch.
pub(crate) async fn insert_deliveries(tx: &mut Tx, batch_id: i64, deliveries: &[String]) -> Result<(), Error> {
    // `ON CONFLICT` would look up each delivery a second time.
    let sql = "INSERT INTO lake_delivery (delivery_id, batch_id) SELECT value ->> 0, CAST($2 AS BIGINT) FROM {rows}";
    tx.execute(sql, &[Arg::rows(deliveries), batch_id.into()]).await.map(drop)
}

/// Marks a pending batch as committed, and stores the `version` of the Delta table that contains it.
pub(crate) async fn mark_done(store: &Store, batch_id: i64, version: i64) -> Result<(), Error> {
    let sql = "UPDATE lake_batch SET state = 'done', version = $2 WHERE batch_id = $1 AND state = 'pending'";
    store.write(sql, &[batch_id.into(), version.into()]).await.map(drop)
}

/// Deletes a batch and its delivery ids from the intent log, unless it is already marked as committed.
pub(crate) async fn delete_pending(store: &Store, batch_id: i64) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    if tx.execute("DELETE FROM lake_batch WHERE batch_id = $1 AND state = 'pending'", &[batch_id.into()]).await? == 1 {
        tx.execute("DELETE FROM lake_delivery WHERE batch_id = $1", &[batch_id.into()]).await?;
    }
    tx.commit().await
}

/// Returns the batch that the writer with the Delta application id `app_id` has claimed but not marked as committed, if any.
/// There is at most one.
pub(crate) async fn pending_batch(store: &Store, app_id: &str) -> Result<Option<Batch>, Error> {
    let sql = "SELECT batch_id, dataset, app_id, txn_version, state FROM lake_batch WHERE state = 'pending' AND app_id = $1";
    Ok(store.read(sql, &[app_id.into()]).await?.first().map(|row| batch_at(row, 0)))
}

/// The batch with the highest transaction number of an application id.
#[derive(Debug, Default)]
pub(crate) struct LastTransaction {
    pub txn_version: i64,
    /// An upper bound on its rows' `row_taken_at`.
    pub taken_by: i64,
}

/// Returns the Delta transaction number of the newest batch, pending or committed, of the writer `app_id`. The result includes
/// an upper bound on the write timestamps (`row_taken_at`) of that batch's rows. Returns zeros if the writer has no batch.
pub(crate) async fn last_transaction(store: &Store, app_id: &str) -> Result<LastTransaction, Error> {
    let sql = "SELECT txn_version, at FROM lake_batch WHERE app_id = $1 ORDER BY txn_version DESC LIMIT 1";
    let rows = store.read(sql, &[app_id.into()]).await?;
    Ok(rows.first().map(|row| LastTransaction { txn_version: row.int(0), taken_by: row.int(1) }).unwrap_or_default())
}

/// Returns the Delta transaction number of the last batch that the writer `app_id` committed (0 if none), and whether that
/// batch is marked as missing from the table.
pub(crate) async fn last_done(store: &Store, app_id: &str) -> Result<(i64, bool), Error> {
    let sql =
        "SELECT txn_version, version FROM lake_batch WHERE app_id = $1 AND state = 'done' ORDER BY txn_version DESC LIMIT 1";
    let rows = store.read(sql, &[app_id.into()]).await?;
    Ok(rows.first().map_or((0, false), |row| (row.int(0), row.int(1) == NO_VERSION)))
}

/// The bounds of the batches that a table has lost.
pub(crate) struct LostBatches {
    pub first_txn_version: i64,
    pub last_batch_id: i64,
}

/// Finds the committed batches of writer `app_id` that its Delta table no longer has. Returns their lowest transaction number
/// and highest id, or `None` if there are none. Among the batches up to transaction `done`, a batch is lost if it is marked as
/// missing or comes after `found`, the table's last transaction.
pub(crate) async fn lost_batches(store: &Store, app_id: &str, found: i64, done: i64) -> Result<Option<LostBatches>, Error> {
    let sql = "SELECT COUNT(*), COALESCE(MIN(txn_version), 0), COALESCE(MAX(batch_id), 0) FROM lake_batch \
                   WHERE app_id = $1 AND txn_version <= $2 AND (txn_version > $3 OR version = $4)";
    let rows = store.read(sql, &[app_id.into(), done.into(), found.into(), NO_VERSION.into()]).await?;
    Ok(rows
        .first()
        .filter(|row| row.int(0) > 0)
        .map(|row| LostBatches { first_txn_version: row.int(1), last_batch_id: row.int(2) }))
}

/// Returns the id of the last batch of writer `app_id` that precedes transaction `txn_version` and is not marked as missing
/// from the Delta table, or `None` if there is no such batch.
pub(crate) async fn present_batch_before(store: &Store, app_id: &str, txn_version: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT batch_id FROM lake_batch WHERE app_id = $1 AND txn_version < $2 AND version <> $3 \
                   ORDER BY txn_version DESC LIMIT 1";
    first_number(store, sql, app_id, txn_version, NO_VERSION).await
}

/// Returns the highest transaction number up to `until` among the batches of writer `app_id` that are not marked as missing
/// from the Delta table, or 0 if there is none.
pub(crate) async fn last_present_transaction(store: &Store, app_id: &str, until: i64) -> Result<i64, Error> {
    let sql = "SELECT COALESCE(MAX(txn_version), 0) FROM lake_batch WHERE app_id = $1 AND txn_version <= $2 AND version <> $3";
    Ok(first_number(store, sql, app_id, until, NO_VERSION).await?.unwrap_or(0))
}

/// Returns the lowest Delta transaction number in `(after, until]` among the batches of writer `app_id`, or `None` if it has no
/// batch in that range.
pub(crate) async fn first_transaction_in(store: &Store, app_id: &str, after: i64, until: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT txn_version FROM lake_batch WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 \
                   ORDER BY txn_version LIMIT 1";
    first_number(store, sql, app_id, after, until).await
}

/// Returns the highest Delta transaction number in `(after, until]` among the batches of writer `app_id`, or `None` if it has
/// no batch in that range.
pub(crate) async fn last_transaction_in(store: &Store, app_id: &str, after: i64, until: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT txn_version FROM lake_batch WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 \
                   ORDER BY txn_version DESC LIMIT 1";
    first_number(store, sql, app_id, after, until).await
}

/// Runs `sql` with `app_id`, `second` and `third` bound to `$1`, `$2` and `$3`. Returns the integer in the first column of the
/// first row, or `None` if there are no rows.
async fn first_number(store: &Store, sql: &str, app_id: &str, second: i64, third: i64) -> Result<Option<i64>, Error> {
    Ok(store.read(sql, &[app_id.into(), second.into(), third.into()]).await?.first().map(|row| row.int(0)))
}

/// Sets the stored Delta table version of the committed batches of writer `app_id` with transaction numbers in `(after,
/// until]`, and returns how many changed. `NO_VERSION` marks them as missing from the table, and -1 as present in an unknown
/// version.
pub(crate) async fn set_versions(store: &Store, app_id: &str, after: i64, until: i64, version: i64) -> Result<u64, Error> {
    let sql = "UPDATE lake_batch SET version = $4 \
                   WHERE app_id = $1 AND txn_version > $2 AND txn_version <= $3 AND state = 'done' AND version <> $4";
    store.write(sql, &[app_id.into(), after.into(), until.into(), version.into()]).await
}

/// A committed batch and its number of deliveries.
pub(crate) struct BatchSize {
    pub id: i64,
    pub records: i64,
}

/// Returns the id and delivery count of up to `limit` committed batches with an id below `before`, oldest first.
pub(crate) async fn oldest_done(store: &Store, before: i64, limit: i64) -> Result<Vec<BatchSize>, Error> {
    let sql = "SELECT batch_id, records FROM lake_batch WHERE state = 'done' AND batch_id < $1 ORDER BY batch_id LIMIT $2";
    let rows = store.read(sql, &[before.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| BatchSize { id: row.int(0), records: row.int(1) }).collect())
}

/// Deletes these batches and their delivery ids from the intent log, and returns the number of batches deleted.
pub(crate) async fn delete_batches(store: &Store, ids: &[i64]) -> Result<u64, Error> {
    let (ids, mut tx) = ([Arg::rows(ids)], store.begin().await?);
    tx.execute("DELETE FROM lake_delivery WHERE batch_id IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})", &ids).await?;
    let deleted =
        tx.execute("DELETE FROM lake_batch WHERE batch_id IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})", &ids).await?;
    tx.commit().await?;
    Ok(deleted)
}

/// Returns the dataset with the most batches (lake writes) whose id is `first_id` or higher, and its batch count. Returns
/// `None` if there are no such batches.
pub(crate) async fn busiest_dataset(store: &Store, first_id: i64) -> Result<Option<(String, i64)>, Error> {
    let sql = "SELECT dataset, COUNT(*) FROM lake_batch WHERE batch_id >= $1 GROUP BY dataset ORDER BY 2 DESC LIMIT 1";
    Ok(store.read(sql, &[first_id.into()]).await?.first().map(|row| (row.text(0), row.int(1))))
}

/// The batches of one dataset that are marked as missing.
pub(crate) struct MissingBatches {
    pub dataset: String,
    pub records: i64,
    pub first_id: i64,
    pub last_id: i64,
    pub first_txn_version: i64,
}

/// Summarises, by dataset, the committed lake writes (batches) that are marked as missing from its Delta table: their total
/// record count, first and last batch id, and first transaction number. It scans the whole intent log.
pub(crate) async fn missing_batches(store: &Store) -> Result<Vec<MissingBatches>, Error> {
    let sql = "SELECT dataset, CAST(SUM(records) AS BIGINT), MIN(batch_id), MAX(batch_id), MIN(txn_version) FROM lake_batch \
               WHERE version = $1 GROUP BY dataset ORDER BY dataset";
    let batches = |row: &Row| MissingBatches {
        dataset: row.text(0),
        records: row.int(1),
        first_id: row.int(2),
        last_id: row.int(3),
        first_txn_version: row.int(4),
    };
    Ok(store.read(sql, &[NO_VERSION.into()]).await?.iter().map(batches).collect())
}

/// Returns whether the intent log still has a batch of `dataset` that is older than the batch `id`.
pub(crate) async fn has_batch_before(store: &Store, dataset: &str, id: i64) -> Result<bool, Error> {
    let sql = "SELECT batch_id FROM lake_batch WHERE dataset = $1 AND batch_id < $2 LIMIT 1";
    Ok(!store.read(sql, &[dataset.into(), id.into()]).await?.is_empty())
}

/// Returns the datasets whose Delta tables this hub has created. The database need not be migrated yet.
pub(crate) async fn tables(store: &Store) -> Result<Vec<String>, Error> {
    let rows = store.read_if_exists("lake_table", "SELECT dataset FROM lake_table", &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Stores in the database that the hub has created Delta tables for these datasets, so that a later start can detect an
/// unmounted lake.
pub(crate) async fn record_tables(store: &Store, datasets: impl Iterator<Item = &str>) -> Result<(), Error> {
    let sql = "INSERT INTO lake_table (dataset) SELECT value ->> 0 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    store.write(sql, &[Arg::rows(datasets)]).await.map(drop)
}
