//! The books: per source and day, received = delivered + rejected + parked + superseded + duplicate + in flight + lost.
//!
//! The two sides are counted by different hands. *Received* is what the sources say they handed over, counted in the
//! transaction that stores their position. The other side is what the router and the lanes say became of every occurrence.
//! A record that vanished between them is a gap.

mod close;
mod counts;
mod recent;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::{
    Error, Store,
    process::{self, Process},
};
use close::close_all;

pub(crate) use counts::TALLIES;
pub use counts::{sum_up, systems};
pub use recent::{DAYS, Recent};

/// Looks at a gap before it is one, the pause between them, and the time after which no further one begins.
const LOOKS: usize = 4;
const PAUSE: Duration = Duration::from_millis(1_100);
const LONGEST: Duration = Duration::from_secs(5);

/// One line of the books. All numbers count records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Line {
    pub date: String,
    pub system: String,
    pub received: i64,
    pub delivered: i64,
    pub rejected: i64,
    pub parked: i64,
    pub superseded: i64,
    pub duplicate: i64,
    pub in_flight: i64,
    /// 0 when the books balance.
    pub gap: i64,
    /// Records that no router got, as far as an operator has written them off.
    pub lost: i64,
    /// What stands written off, also if it has come since.
    #[serde(skip)]
    pub written_off: i64,
    /// Occurrences that the router has counted.
    #[serde(skip)]
    arrived: i64,
    /// Records that the source says it published, and rows that it says it could not.
    #[serde(skip)]
    handed_over: i64,
    #[serde(skip)]
    refused: i64,
}

impl Line {
    /// The columns of the books, in the order in which they are shown.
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

    /// As much of the gap as is records that no router got.
    pub(super) fn missing(&self) -> i64 {
        self.gap.min(self.handed_over - self.arrived - self.lost)
    }

    /// Records that the source has counted on this day and no router has.
    pub(super) fn unrouted(&self) -> i64 {
        (self.handed_over - self.arrived).max(0)
    }
}

type Lines = BTreeMap<(String, String), Line>;

/// The books of one day, or of all days. `waiting` is the number of records on the bus that no router has counted yet.
pub async fn books(store: &Store, date: Option<&str>, waiting: u64) -> Result<Vec<Line>, Error> {
    // Closed before a day is picked out: a day's line is the same alone and among all.
    let mut lines = closed(counts::since(store, "").await?, waiting);
    lines.retain(|line| date.is_none_or(|date| date == line.date));
    Ok(lines)
}

fn closed(mut lines: Lines, waiting: u64) -> Vec<Line> {
    close_all(&mut lines, i64::try_from(waiting).unwrap_or(i64::MAX));
    lines.into_values().collect()
}

/// The books as they stand, for a look from outside. The queues are counted once a second while records go on, so beside a
/// running hub a gap is one only when every look sees it.
pub async fn look(store: &Store, date: Option<&str>) -> Result<Vec<Line>, Error> {
    let began = Instant::now();
    let mut lines = books(store, date, waiting(store).await?).await?;
    for _ in 1..LOOKS {
        let doubtful = lines.iter().any(|line| line.gap != 0) && began.elapsed() < LONGEST;
        if !doubtful || !process::list(store).await?.iter().any(Process::lives) {
            break;
        }
        tokio::time::sleep(PAUSE).await;
        let again = books(store, date, waiting(store).await?).await?;
        lines = again.into_iter().map(|line| confirmed(line, &lines)).collect();
    }
    Ok(lines)
}

/// A line with as much of its gap as an earlier look has seen too; the rest is on its way. Lines are in the order of day and system.
fn confirmed(mut line: Line, before: &[Line]) -> Line {
    let earlier = before.binary_search_by_key(&(&line.date, &line.system), |other| (&other.date, &other.system));
    let seen = earlier.map_or(line.gap, |at| before[at].gap);
    let sure = if line.gap > 0 { line.gap.min(seen.max(0)) } else { line.gap.max(seen.min(0)) };
    line.in_flight += line.gap - sure;
    line.gap = sure;
    line
}

/// The records on the bus that no router has counted, as last seen by a running hub. Those that a router may have taken which
/// says nothing more are among them, until the bus gives them to another.
pub async fn waiting(store: &Store) -> Result<u64, Error> {
    let rows = store
        .read("SELECT COALESCE(CAST(SUM(messages) AS BIGINT), 0) FROM queue_depth WHERE queue LIKE 'records.%'", &[])
        .await?;
    let seen = rows.first().map_or(0, |row| u64::try_from(row.int(0)).unwrap_or(0));
    // A store that no newer program has opened yet has no such table.
    let unheard: u64 = process::list(store).await.unwrap_or_default().iter().map(Process::unheard).sum();
    Ok(seen + unheard)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_is_what_every_look_has_seen() {
        let gap = |gap| Line { received: 10, delivered: 10 - gap, gap, ..Line::default() };
        for (before, now, expected) in [(0, 5, 0), (5, 3, 3), (2, 5, 2), (5, 0, 0), (-1, 2, 0), (-2, -1, -1)] {
            let line = confirmed(gap(now), &[gap(before)]);
            assert_eq!((line.gap, line.in_flight), (expected, now - expected), "{before} then {now}");
        }
        assert_eq!(confirmed(gap(4), &[]).gap, 4, "a line that was not there before waits for the next look");
    }
}
