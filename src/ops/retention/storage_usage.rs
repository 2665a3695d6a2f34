//! Storage usage and growth, with one row per day for each of the database, the archive and the lake.

use std::collections::BTreeMap;

use crate::repository::{self, DailySize};
use db::{Error, Store};
use ledger::repository::archive;
use model::clock;
use telemetry::record;

/// Number of days over which growth is averaged.
const DAYS: i64 = 30;

/// The names of the storage areas that are measured.
pub const ALL: [&str; 3] = ["store", "archive", "lake"];

/// The size and growth of one storage area.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StorageUsage {
    pub bytes: i64,
    /// Average growth in bytes per day over the last 30 days, or since the first measurement.
    pub growth: i64,
}

/// Stores today's sizes of the database, the ledger archive and the data lake, and exports them as metrics. `lake` is the
/// lake's size in bytes, which only its writers know. With `None`, the lake is skipped.
///
/// # Errors
/// The database failed.
pub async fn record_sizes(store: &Store, lake: Option<i64>) -> Result<(), Error> {
    let day = clock::iso_date(clock::today());
    let mut found = vec![("store", repository::database_bytes(store).await?), ("archive", archive::archived_bytes(store).await?)];
    found.extend(lake.map(|bytes| ("lake", bytes)));
    for (area, bytes) in found {
        repository::save_size(store, &day, area, bytes).await?;
        record::storage_bytes(area, bytes);
    }
    Ok(())
}

/// Returns how long the hub appears to have been down recently, in milliseconds. It counts the whole days without a recorded
/// database size since the earlier of the last two recorded days before today. This is 0 for a hub that runs daily.
///
/// Retention does not count this time, because the gap may really be a fast clock, and deletions cannot be undone once the
/// clock is corrected.
///
/// # Errors
/// The database failed.
pub(crate) async fn apparent_downtime(store: &Store) -> Result<i64, Error> {
    let today = clock::today();
    let days = repository::last_recorded_days(store, &clock::iso_date(today)).await?;
    let since = days.last().and_then(|day| clock::beginning_of(day));
    Ok(since.map_or(0, |since| (clock::midnight(today) - since - 2 * clock::DAY_MS).max(0)))
}

/// Returns the latest recorded size and the growth of each storage area.
///
/// # Errors
/// The database failed.
pub async fn current_usage(store: &Store) -> Result<BTreeMap<String, StorageUsage>, Error> {
    let since = clock::day_of(clock::millis() - DAYS * clock::DAY_MS);
    let mut first: BTreeMap<String, (String, i64)> = BTreeMap::new();
    let mut all = BTreeMap::new();
    for DailySize { area, day, bytes } in repository::sizes_since(store, &since).await? {
        let (begin, first_bytes) = first.entry(area.clone()).or_insert_with(|| (day.clone(), bytes));
        let at = |day: &str| clock::beginning_of(day).unwrap_or_default() / clock::DAY_MS;
        let growth = (bytes - *first_bytes) / (at(&day) - at(begin)).max(1);
        all.insert(area, StorageUsage { bytes, growth });
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn growth_is_averaged_over_the_recorded_days() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let day = |ago: i64| clock::day_of(clock::millis() - ago * clock::DAY_MS);
        for (ago, bytes) in [(90, 1), (10, 1_000), (4, 1_300)] {
            let sql = "INSERT INTO held (day, what, bytes) VALUES ($1, 'lake', $2)";
            store.write(sql, &[day(ago).into(), bytes.into()]).await.unwrap();
        }
        record_sizes(&store, Some(3_000)).await.unwrap();
        let all = current_usage(&store).await.unwrap();
        assert_eq!(all["lake"], StorageUsage { bytes: 3_000, growth: 200 });
        assert!(all["store"].bytes > 100_000 && all["store"].growth == 0, "{all:?}");
        assert_eq!(all["archive"], StorageUsage::default());
    }

    #[tokio::test]
    async fn a_clock_jump_counts_as_downtime_for_two_more_days_of_running() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        assert_eq!(apparent_downtime(&store).await.unwrap(), 0);
        // The rows accumulate. The last one was left by a fast clock that has since been corrected.
        for (ago, days) in [(366, 364), (365, 364), (0, 364), (1, 363), (2, 0), (-365, 0)] {
            let day = clock::day_of(clock::millis() - ago * clock::DAY_MS);
            store.write("INSERT INTO held (day, what, bytes) VALUES ($1, 'store', 1)", &[day.into()]).await.unwrap();
            assert_eq!(apparent_downtime(&store).await.unwrap(), days * clock::DAY_MS, "{ago}");
        }
    }
}
