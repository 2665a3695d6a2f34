//! Reports the batches that writers have marked as lost from their tables. It scans the whole intent log, so only `civilhub
//! doctor` uses it.

use crate::{intent_log::RANDOM_BITS, repository};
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

/// Returns, for each lake table, the number and time range of rows that were confirmed as delivered but that a writer later
/// found missing from the table.
///
/// # Errors
/// The database failed.
pub async fn missing(store: &Store) -> Result<Vec<MissingRows>, db::Error> {
    let mut missing = Vec::new();
    for batches in repository::missing_batches(store).await? {
        let perhaps_older =
            batches.first_txn_version > 1 && !repository::has_batch_before(store, &batches.dataset, batches.first_id).await?;
        missing.push(MissingRows {
            dataset: batches.dataset,
            rows: batches.records,
            first: batches.first_id >> RANDOM_BITS,
            last: batches.last_id >> RANDOM_BITS,
            perhaps_older,
        });
    }
    Ok(missing)
}
