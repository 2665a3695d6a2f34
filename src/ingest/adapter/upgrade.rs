//! One-time data steps of the adapter.

use db::{Error, Store};
use sources::{parse_time_millis, repository::loads};
use versions::repository::objects;

/// Finds the deletions that full loads made before versions had a cause, by their time, and marks them. Otherwise their rows
/// could never return with their old times.
///
/// # Errors
/// The database failed.
pub async fn mark_load_deletions(store: &Store) -> Result<(), Error> {
    let loads = loads::with_deletions(store).await?;
    let loads: Vec<(i64, i64)> =
        loads.iter().filter_map(|load| Some((parse_time_millis(&load.occurred_at)?, load.position))).collect();
    if loads.is_empty() { Ok(()) } else { objects::mark_load_deletions(store, &loads).await }
}
