//! The books: per source and day, received = delivered + rejected + parked + superseded + duplicate + in flight + lost.
//!
//! The two sides are counted by different hands. *Received* is what the sources say they handed over, counted in the
//! transaction that stores their position. The other side is what the router and the lanes say became of every occurrence.
//! A record that vanished between them is a gap.

mod close;

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::{
    Backend, Error, Row, Store,
    process::{self, Process},
};
use close::close_all;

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

/// What the tally of the store sums up.
const COUNT: &str = "SELECT bookdate, system, CASE WHEN state NOT IN ('dispatched', 'early') THEN state WHEN parked > 0 THEN 'parked' \
                     WHEN state = 'early' OR open > 0 THEN 'open' ELSE 'delivered' END AS what, COUNT(*) FROM arrival GROUP BY bookdate, system, what";

/// The tables in which the database counts, each with the columns by which it does.
pub(crate) const TALLIES: [(&str, &str); 3] =
    [("tally", "bookdate, system, what"), ("dead_tally", "code, stage, state"), ("refused_tally", "bookdate, system")];

/// Sums up what PostgreSQL has noted of records and dead letters, statement by statement; SQLite does so itself.
pub async fn sum_up(store: &Store) -> Result<(), Error> {
    if store.backend() == Backend::Postgres {
        for (table, key) in TALLIES {
            let sql = format!(
                "WITH noted AS (DELETE FROM {table} RETURNING {key}, records) INSERT INTO {table} ({key}, records) \
                 SELECT {key}, CAST(SUM(records) AS BIGINT) FROM noted GROUP BY {key} HAVING SUM(records) <> 0"
            );
            store.write(&sql, &[]).await?;
        }
    }
    Ok(())
}

/// The books of one day, or of all days. `waiting` is the number of records on the bus that no router has counted yet.
pub async fn books(store: &Store, date: Option<&str>, waiting: u64) -> Result<Vec<Line>, Error> {
    let mut lines = Lines::new();
    for row in store.read("SELECT bookdate, system, records, refused FROM handed_over", &[]).await? {
        let line = line(&mut lines, &row);
        (line.handed_over, line.refused) = (row.int(2), row.int(3));
    }
    arrivals(store, &mut lines).await?;
    for row in store.read_if_there("written_off", "SELECT bookdate, system, records FROM written_off", &[]).await? {
        let line = line(&mut lines, &row);
        (line.lost, line.written_off) = (row.int(2), row.int(2));
    }
    for row in refused(store).await? {
        line(&mut lines, &row).rejected += row.int(2);
    }
    let waiting = i64::try_from(waiting).unwrap_or(i64::MAX);
    // In the order of days, and before a day is picked out: a day's line is the same alone and among all.
    close_all(&mut lines, waiting);
    Ok(lines.into_values().filter(|line| date.is_none_or(|date| date == line.date)).collect())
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

/// A line with as much of its gap as an earlier look has seen too; the rest is on its way.
fn confirmed(mut line: Line, before: &[Line]) -> Line {
    let earlier = before.iter().find(|other| (&other.date, &other.system) == (&line.date, &line.system));
    let seen = earlier.map_or(line.gap, |earlier| earlier.gap);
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

fn line<'a>(lines: &'a mut Lines, row: &Row) -> &'a mut Line {
    let (date, system) = (row.text(0), row.text(1));
    lines.entry((date.clone(), system.clone())).or_insert_with(|| Line { date, system, ..Line::default() })
}

/// Rows that could not be read, by day and system. One that was good when it was read again is counted as its record.
async fn refused(store: &Store) -> Result<Vec<Row>, Error> {
    let tally = "SELECT bookdate, system, CAST(SUM(records) AS BIGINT) FROM refused_tally GROUP BY bookdate, system HAVING SUM(records) <> 0";
    let count = "SELECT bookdate, system, COUNT(*) FROM dead WHERE stage IN ('decode', 'map') AND state <> 'replayed' GROUP BY bookdate, system";
    match store.read(tally, &[]).await {
        // A store that no newer program has opened yet has no such table.
        Err(Error::Failed(_)) => store.read(count, &[]).await,
        rows => rows,
    }
}

async fn arrivals(store: &Store, lines: &mut Lines) -> Result<(), Error> {
    let tally = "SELECT bookdate, system, what, CAST(SUM(records) AS BIGINT) FROM tally GROUP BY bookdate, system, what \
                 UNION ALL SELECT bookdate, system, what, records FROM tally_past";
    let rows = match store.read(tally, &[]).await {
        // A store that no newer program has opened yet has no such table.
        Err(Error::Failed(_)) => store.read(COUNT, &[]).await?,
        rows => rows?,
    };
    for row in rows {
        let line = line(lines, &row);
        let count = row.int(3);
        line.arrived += count;
        match row.text(2).as_str() {
            "delivered" => line.delivered += count,
            "rejected" => line.rejected += count,
            "parked" => line.parked += count,
            "superseded" => line.superseded += count,
            "duplicate" => line.duplicate += count,
            _ => line.in_flight += count,
        }
    }
    Ok(())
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
