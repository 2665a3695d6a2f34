//! Hourly counts of records received and delivered over the last day. Each hour is one small row, a snapshot of existing
//! counters.

use crate::repository;
use db::{Error, Store};
use model::clock;

const HOUR: i64 = 3_600_000;
/// Number of hours shown.
pub const SHOWN: i64 = 24;

/// The traffic of one hour: its start in Unix milliseconds, the records received, and the deliveries sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HourlyTraffic {
    pub start: i64,
    pub received: i64,
    pub delivered: i64,
}

/// Stores the running totals of received and delivered records as the current hour's snapshot. Several processes may call this,
/// since they all read the same values.
///
/// # Errors
/// The database failed.
pub async fn record_snapshot(store: &Store) -> Result<(), Error> {
    record_snapshot_at(store, clock::millis().div_euclid(HOUR)).await
}

async fn record_snapshot_at(store: &Store, hour: i64) -> Result<(), Error> {
    repository::record_hourly_totals(store, hour, hour - SHOWN).await
}

/// Returns the traffic of the last 24 hours, ending with the current, incomplete one.
///
/// # Errors
/// The database failed.
pub async fn recent_hours(store: &Store) -> Result<Vec<HourlyTraffic>, Error> {
    recent_hours_at(store, clock::millis().div_euclid(HOUR)).await
}

async fn recent_hours_at(store: &Store, now: i64) -> Result<Vec<HourlyTraffic>, Error> {
    let rows = repository::hourly_totals(store, now).await?;
    // An hour without a snapshot uses the previous one. Hours before the first snapshot show no traffic.
    let until = |hour: i64| {
        rows.iter()
            .rev()
            .find(|row| row.hour <= hour)
            .or_else(|| rows.first())
            .map_or((0, 0), |row| (row.received, row.delivered))
    };
    let hour = |hour: i64| {
        let (before, after) = (until(hour - 1), until(hour));
        HourlyTraffic { start: hour * HOUR, received: (after.0 - before.0).max(0), delivered: (after.1 - before.1).max(0) }
    };
    Ok((now - SHOWN + 1..=now).map(hour).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn counts_traffic_per_hour_and_deletes_old_hours() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let receive = async |records: i64| {
            let sql = "INSERT INTO handed_over (system, bookdate, records, refused) VALUES ('a', '2017-01-01', $1, 0) \
                       ON CONFLICT (system, bookdate) DO UPDATE SET records = handed_over.records + $1";
            store.write(sql, &[records.into()]).await.unwrap();
        };
        let shown =
            async |now: i64| recent_hours_at(&store, now).await.unwrap().iter().map(|hour| hour.received).collect::<Vec<_>>();
        receive(500).await;
        assert_eq!(shown(1_000).await, vec![0; 24], "there is no snapshot yet");
        record_snapshot_at(&store, 1_000).await.unwrap();
        assert_eq!(shown(1_000).await, vec![0; 24], "traffic before the first snapshot belongs to no hour");
        receive(7).await;
        assert_eq!(shown(1_000).await[23], 7, "the current hour shows the live counters");
        record_snapshot_at(&store, 1_000).await.unwrap();
        receive(5).await;
        record_snapshot_at(&store, 1_002).await.unwrap();
        assert_eq!(shown(1_002).await[20..], [0, 7, 0, 5]);
        record_snapshot_at(&store, 1_050).await.unwrap();
        receive(3).await;
        assert_eq!(shown(1_050).await[22..], [0, 3]);
        assert_eq!(store.read("SELECT COUNT(*) FROM hourly", &[]).await.unwrap()[0].int(0), 2, "older hours are gone");
    }
}
