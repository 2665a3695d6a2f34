//! Hourly counts of records received and delivered over the last day. Each hour is one small row, a snapshot of existing
//! counters.

use crate::repository;
use db::{Error, Store};
use model::clock;

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
/// The period that one point of the backlog chart covers.
pub const BACKLOG_MINUTES: i64 = 15;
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
    let minute = clock::millis().div_euclid(MINUTE);
    repository::record_backlog(store, minute, minute - SHOWN * 60).await?;
    record_snapshot_at(store, clock::millis().div_euclid(HOUR)).await
}

/// The highest backlog during [`BACKLOG_MINUTES`] from `start`, which is in Unix milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backlog {
    pub start: i64,
    pub messages: i64,
}

/// Returns the backlog of all queues over the last 24 hours, oldest first.
///
/// # Errors
/// The database failed.
pub async fn recent_backlog(store: &Store) -> Result<Vec<Backlog>, Error> {
    let last = clock::millis().div_euclid(MINUTE * BACKLOG_MINUTES);
    let first = last - SHOWN * 60 / BACKLOG_MINUTES + 1;
    let samples = repository::backlog_since(store, first * BACKLOG_MINUTES).await?;
    let backlog = |minute: i64| Backlog {
        start: minute * MINUTE,
        messages: samples.range(minute..minute + BACKLOG_MINUTES).map(|(_, messages)| *messages).max().unwrap_or_default(),
    };
    Ok((first..=last).map(|period| backlog(period * BACKLOG_MINUTES)).collect())
}

/// Spreads the traffic so far over the last 24 hours, for the demo, which loads a day's records at once.
///
/// # Errors
/// The database failed.
pub async fn simulate_history(store: &Store) -> Result<(), Error> {
    let percentages = [0, 1, 2, 3, 5, 9, 16, 25, 33, 37, 40, 46, 55, 63, 69, 72, 74, 76, 79, 82, 85, 88, 92, 96];
    repository::replace_hourly_totals(store, clock::millis().div_euclid(HOUR), &percentages).await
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
