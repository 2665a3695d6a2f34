//! Reconciliation (`civilhub books`). Per source and day, received = delivered + rejected + parked + superseded + duplicate +
//! in flight + lost.
//!
//! The two sides are counted independently. Sources count *received* in the transaction that stores their position. The
//! router and the lanes count the outcome of every occurrence. A record that vanished in between shows up as a gap.

mod close;
mod recent;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::repository::{
    self,
    books::{Column, DayCount},
};
use close::close_all;
use db::{
    Error, Store,
    process::{self, Process},
};

pub use crate::repository::books::{TALLIES, merge_tallies, systems};
pub use recent::{DAYS, RecentBooks};

/// The number of samples that must confirm a gap. They are `PAUSE` apart, and none starts after `MAX_SAMPLING_TIME`.
const GAP_SAMPLES: usize = 4;
const PAUSE: Duration = Duration::from_millis(1_100);
const MAX_SAMPLING_TIME: Duration = Duration::from_secs(5);

/// The reconciliation of one system and day. All numbers count records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct BalanceRow {
    pub date: String,
    pub system: String,
    pub received: i64,
    pub delivered: i64,
    pub rejected: i64,
    pub parked: i64,
    pub superseded: i64,
    pub duplicate: i64,
    pub in_flight: i64,
    /// Received records that are not accounted for. 0 when the two sides balance.
    pub gap: i64,
    /// Records that never reached a router and that an operator has written off.
    pub lost: i64,
    /// The number written off, including records that have arrived since.
    #[serde(skip)]
    pub written_off: i64,
    /// Occurrences that the router has counted.
    #[serde(skip)]
    arrived: i64,
    /// Records that the source reports as published. `refused` counts the rows that it rejected.
    #[serde(skip)]
    handed_over: i64,
    #[serde(skip)]
    refused: i64,
}

impl BalanceRow {
    /// Returns the reconciliation counts in display order: received, delivered, rejected, parked, superseded, duplicate, in
    /// flight, gap and lost.
    pub fn numbers(&self) -> [i64; 9] {
        [
            self.received,
            self.delivered,
            self.rejected,
            self.parked,
            self.superseded,
            self.duplicate,
            self.in_flight,
            self.gap,
            self.lost,
        ]
    }

    /// Returns how many records the source published on this day that reached no router and are not written off as lost. The
    /// result is capped at the day's reconciliation gap (records received but unaccounted for).
    pub(super) fn missing(&self) -> i64 {
        self.gap.min(self.handed_over - self.arrived - self.lost)
    }

    /// Returns how many more records the source system published on this day than the routers have counted, or 0.
    pub(super) fn unrouted(&self) -> i64 {
        (self.handed_over - self.arrived).max(0)
    }
}

type BalanceRows = BTreeMap<(String, String), BalanceRow>;

/// Returns the reconciliation (records received compared with their outcomes) for each source system and day, or only for
/// `date` (`yyyy-mm-dd`). `waiting` is the number of records on the bus that no router has counted yet.
pub async fn books(store: &Store, date: Option<&str>, waiting: u64) -> Result<Vec<BalanceRow>, Error> {
    // Balance all days before filtering, so that a day's result does not depend on the filter.
    let mut lines = closed(load_counts(store, "").await?, waiting);
    lines.retain(|line| date.is_none_or(|date| date == line.date));
    Ok(lines)
}

/// Loads the raw reconciliation counts per day and source system from `day` (`yyyy-mm-dd`) on, without computing gaps. An empty
/// string means all days.
async fn load_counts(store: &Store, day: &str) -> Result<BalanceRows, Error> {
    let mut lines = BalanceRows::new();
    for source in repository::books::handed_over_since(store, day).await? {
        let line = row_of(&mut lines, &source);
        (line.handed_over, line.refused) = (source.count.records, source.count.rejected);
    }
    for arrived in repository::books::arrived_since(store, day).await? {
        let (line, (column, count)) = (row_of(&mut lines, &arrived), arrived.count);
        line.arrived += count;
        match column {
            Column::Delivered => line.delivered += count,
            Column::Rejected => line.rejected += count,
            Column::Parked => line.parked += count,
            Column::Superseded => line.superseded += count,
            Column::Duplicate => line.duplicate += count,
            Column::InFlight => line.in_flight += count,
        }
    }
    for written_off in repository::books::written_off_since(store, day).await? {
        let line = row_of(&mut lines, &written_off);
        (line.lost, line.written_off) = (written_off.count, written_off.count);
    }
    for rejected in repository::books::rejected_rows_since(store, day).await? {
        row_of(&mut lines, &rejected).rejected += rejected.count;
    }
    Ok(lines)
}

fn row_of<'a, T>(lines: &'a mut BalanceRows, DayCount { day, system, .. }: &DayCount<T>) -> &'a mut BalanceRow {
    let new = || BalanceRow { date: day.clone(), system: system.clone(), ..BalanceRow::default() };
    lines.entry((day.clone(), system.clone())).or_insert_with(new)
}

fn closed(mut lines: BalanceRows, waiting: u64) -> Vec<BalanceRow> {
    close_all(&mut lines, i64::try_from(waiting).unwrap_or(i64::MAX));
    lines.into_values().collect()
}

/// Returns the reconciliation per source system for `date`, or for all days, for callers outside the hub. Queue depths are
/// sampled only once a second, so while a hub is running, a gap is reported only if up to four samples all show it.
pub async fn confirmed_books(store: &Store, date: Option<&str>) -> Result<Vec<BalanceRow>, Error> {
    let began = Instant::now();
    let mut lines = books(store, date, waiting(store).await?).await?;
    for _ in 1..GAP_SAMPLES {
        let doubtful = lines.iter().any(|line| line.gap != 0) && began.elapsed() < MAX_SAMPLING_TIME;
        if !doubtful || !process::list(store).await?.iter().any(Process::is_alive) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        let next_sample = books(store, date, waiting(store).await?).await?;
        lines = next_sample.into_iter().map(|line| confirmed(line, &lines)).collect();
    }
    Ok(lines)
}

/// Returns `line` with its reconciliation gap (records unaccounted for) limited to what the `previous` sample also showed. The
/// rest counts as in flight: a gap of 5 after a gap of 2 becomes 2, with 3 more in flight. `previous` must be sorted by day and
/// system.
fn confirmed(mut line: BalanceRow, previous: &[BalanceRow]) -> BalanceRow {
    let earlier = previous.binary_search_by_key(&(&line.date, &line.system), |other| (&other.date, &other.system));
    let previous_gap = earlier.map_or(line.gap, |index| previous[index].gap);
    let confirmed_gap = if line.gap > 0 { line.gap.min(previous_gap.max(0)) } else { line.gap.max(previous_gap.min(0)) };
    line.in_flight += line.gap - confirmed_gap;
    line.gap = confirmed_gap;
    line
}

/// Returns the number of records on the bus that no router has counted, as last sampled by a running hub. Includes those that
/// a silent router may hold until the bus redelivers them.
pub async fn waiting(store: &Store) -> Result<u64, Error> {
    let queued = db::repository::queued_records(store).await?;
    // A database that has not been migrated yet lacks this table.
    let unreported: u64 = process::list(store).await.unwrap_or_default().iter().map(Process::unreported_records).sum();
    Ok(queued + unreported)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_is_the_part_that_every_sample_shows() {
        let gap = |gap| BalanceRow { received: 10, delivered: 10 - gap, gap, ..BalanceRow::default() };
        for (before, now, expected) in [(0, 5, 0), (5, 3, 3), (2, 5, 2), (5, 0, 0), (-1, 2, 0), (-2, -1, -1)] {
            let line = confirmed(gap(now), &[gap(before)]);
            assert_eq!((line.gap, line.in_flight), (expected, now - expected), "{before} then {now}");
        }
        assert_eq!(confirmed(gap(4), &[]).gap, 4, "a new row keeps its gap until the next sample");
    }
}
