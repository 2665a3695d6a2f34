//! Reports the batches that writers have marked as lost from their tables. It scans the whole intent log, so only `civilhub
//! doctor` uses it.

use crate::intent_log::{NO_VERSION, RANDOM_BITS};
use db::Store;

/// Rows that have a receipt and are not in their table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRows {
    pub dataset: String,
    pub rows: i64,
    /// When the first of them was written, in milliseconds since 1970.
    pub first: i64,
    /// When the last of them was written, in Unix milliseconds.
    pub last: i64,
    /// Whether all earlier batches were pruned from the intent log, so that their rows may be missing too.
    pub perhaps_older: bool,
}

/// Returns the missing rows that writers have detected, by table.
///
/// # Errors
/// The database failed.
pub async fn missing(store: &Store) -> Result<Vec<MissingRows>, db::Error> {
    let sql = "SELECT dataset, CAST(SUM(records) AS BIGINT), MIN(batch_id), MAX(batch_id), MIN(txn_version) FROM lake_batch \
               WHERE version = $1 GROUP BY dataset ORDER BY dataset";
    let before = "SELECT batch_id FROM lake_batch WHERE dataset = $1 AND batch_id < $2 LIMIT 1";
    let mut missing = Vec::new();
    for row in store.read(sql, &[NO_VERSION.into()]).await? {
        let args = [row.str(0).into(), row.int(2).into()];
        let perhaps_older = row.int(4) > 1 && store.read(before, &args).await?.is_empty();
        missing.push(MissingRows {
            dataset: row.text(0),
            rows: row.int(1),
            first: row.int(2) >> RANDOM_BITS,
            last: row.int(3) >> RANDOM_BITS,
            perhaps_older,
        });
    }
    Ok(missing)
}
