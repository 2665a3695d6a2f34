//! What writers have noted as lost by their tables. It reads the whole book, so only the doctor asks for it.

use crate::book::{NO_VERSION, RANDOM_BITS};
use store::Store;

/// Rows that have a receipt and are not in their table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    pub dataset: String,
    pub rows: i64,
    /// When the first of them was written, in milliseconds since 1970.
    pub first: i64,
    /// And the last.
    pub last: i64,
    /// The book has forgotten all batches before the first, so the table may lack their rows too.
    pub perhaps_older: bool,
}

/// What writers have found missing, by table.
///
/// # Errors
/// The store failed.
pub async fn missing(store: &Store) -> Result<Vec<Missing>, store::Error> {
    let sql = "SELECT dataset, CAST(SUM(records) AS BIGINT), MIN(batch_id), MAX(batch_id), MIN(txn_version) FROM lake_batch \
               WHERE version = $1 GROUP BY dataset ORDER BY dataset";
    let before = "SELECT batch_id FROM lake_batch WHERE dataset = $1 AND batch_id < $2 LIMIT 1";
    let mut missing = Vec::new();
    for row in store.read(sql, &[NO_VERSION.into()]).await? {
        let args = [row.str(0).into(), row.int(2).into()];
        let perhaps_older = row.int(4) > 1 && store.read(before, &args).await?.is_empty();
        missing.push(Missing {
            dataset: row.text(0),
            rows: row.int(1),
            first: row.int(2) >> RANDOM_BITS,
            last: row.int(3) >> RANDOM_BITS,
            perhaps_older,
        });
    }
    Ok(missing)
}
