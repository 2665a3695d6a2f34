//! The books: per source and day, received = delivered + rejected + parked + superseded + duplicate + in flight + lost.
//!
//! The two sides are counted by different hands. *Received* is what the sources say they handed over, counted in the
//! transaction that stores their position. The other side is what the router and the lanes say became of every occurrence.
//! A record that vanished between them is a gap.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use serde::Serialize;

use crate::{
    Backend, Error, Row, Store,
    process::{self, Process},
};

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
    let mut waiting = i64::try_from(waiting).unwrap_or(i64::MAX);
    // In the order of days, and before a day is picked out: a day's line is the same alone and among all.
    let mut early = BTreeMap::new();
    for line in lines.values_mut() {
        close(line, early.entry(line.system.clone()).or_default(), &mut waiting);
    }
    let mut later: BTreeMap<String, i64> = BTreeMap::new();
    for line in lines.values_mut().rev() {
        if let Some(uncounted) = early.get_mut(&line.system) {
            set_back(line, later.entry(line.system.clone()).or_default(), uncounted);
        }
    }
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

/// Fills in what is on its way to the router, and the gap. `early` counts records of the system that arrived on earlier days
/// and that the source had not counted then.
fn close(line: &mut Line, early: &mut i64, waiting: &mut i64) {
    // A source that died between confirm and commit counts what it handed over when it reads it again, perhaps on another
    // day; if it reads something newer instead, never. What arrived has been received, whoever counted it.
    let counted_late = (line.handed_over - line.arrived).clamp(0, *early);
    *early += (line.arrived - line.handed_over).max(0) - counted_late;
    let handed_over = line.handed_over.max(line.arrived) - counted_late;
    // What comes after all is not lost.
    line.lost = line.lost.min(handed_over - line.arrived);
    let on_the_bus = (handed_over - line.arrived - line.lost).min(*waiting);
    *waiting -= on_the_bus;
    line.in_flight += on_the_bus;
    line.received = handed_over + line.refused;
    let known = line.delivered + line.rejected + line.parked + line.superseded + line.duplicate + line.in_flight + line.lost;
    line.gap = line.received - known;
}

/// A source that died between confirm and commit, and whose clock was set back over midnight before it went on, counts on an
/// earlier day what had arrived on a later one. `later` counts such records of the days after this one, `uncounted` those of all days
/// that no source has counted yet.
fn set_back(line: &mut Line, later: &mut i64, uncounted: &mut i64) {
    let counted = (line.gap.max(0) + line.lost).min(*later).min(*uncounted);
    let of_gap = line.gap.clamp(0, counted);
    line.received -= counted;
    line.gap -= of_gap;
    line.lost -= counted - of_gap;
    *uncounted -= counted;
    *later += (line.arrived - line.handed_over).max(0) - counted;
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(handed_over: i64, delivered: i64) -> Line {
        Line { handed_over, arrived: delivered, delivered, ..Line::default() }
    }

    #[test]
    fn a_day_closes() {
        // (handed over, arrived and delivered, early, waiting) -> (received, in flight, gap, early, waiting)
        for (given, expected) in [
            ((5, 5, 0, 0), (5, 0, 0, 0, 0)),
            // On the bus, as far as the bus says so.
            ((5, 3, 0, 2), (5, 2, 0, 0, 0)),
            ((5, 3, 0, 9), (5, 2, 0, 0, 7)),
            // One is lost.
            ((5, 3, 0, 1), (5, 1, 1, 0, 0)),
            // The source died before it counted, and what waits belongs to somebody else.
            ((0, 4, 0, 1), (4, 0, 0, 4, 1)),
            // It counts on the next day what arrived on the day before; a true loss beside it still shows.
            ((4, 0, 4, 0), (0, 0, 0, 0, 0)),
            ((6, 1, 4, 0), (2, 0, 1, 0, 0)),
            ((2, 2, 3, 0), (2, 0, 0, 3, 0)),
        ] {
            let (handed_over, delivered, mut early, mut waiting) = given;
            let mut line = line(handed_over, delivered);
            close(&mut line, &mut early, &mut waiting);
            assert_eq!((line.received, line.in_flight, line.gap, early, waiting), expected, "{given:?}");
        }
    }

    #[test]
    fn a_clock_that_was_set_back_makes_no_gap() {
        // (handed over, arrived) on two days -> (received, gap) of each
        for (given, expected) in [
            ([(4, 0), (0, 4)], [(0, 0), (4, 0)]),
            // One of five is lost all the same.
            ([(5, 0), (0, 4)], [(1, 1), (4, 0)]),
            ([(5, 3), (7, 7)], [(5, 2), (7, 0)]),
        ] {
            let mut days = given.map(|(handed_over, arrived)| line(handed_over, arrived));
            let (mut early, mut later) = (0, 0);
            days.iter_mut().for_each(|day| close(day, &mut early, &mut 0));
            days.iter_mut().rev().for_each(|day| set_back(day, &mut later, &mut early));
            assert_eq!(days.map(|day| (day.received, day.gap)), expected, "{given:?}");
        }
    }

    #[test]
    fn what_is_written_off_hides_nothing_else() {
        // Two are written off: (handed over, arrived, waiting, arrived on a later day) -> (lost, in flight, gap)
        for (given, expected) in [
            ((5, 3, 9, 0), (2, 0, 0)),
            ((6, 3, 0, 0), (2, 0, 1)),
            ((6, 3, 1, 0), (2, 1, 0)),
            ((5, 4, 0, 0), (1, 0, 0)),
            ((5, 3, 0, 1), (1, 0, 0)),
        ] {
            let (handed_over, arrived, mut waiting, mut later) = given;
            let mut line = Line { lost: 2, ..line(handed_over, arrived) };
            close(&mut line, &mut 0, &mut waiting);
            set_back(&mut line, &mut later, &mut 9);
            assert_eq!((line.lost, line.in_flight, line.gap), expected, "{given:?}");
        }
    }

    #[test]
    fn a_gap_is_what_every_look_has_seen() {
        let gap = |gap| Line { received: 10, delivered: 10 - gap, gap, ..Line::default() };
        for (before, now, expected) in [(0, 5, 0), (5, 3, 3), (2, 5, 2), (5, 0, 0), (-1, 2, 0), (-2, -1, -1)] {
            let line = confirmed(gap(now), &[gap(before)]);
            assert_eq!((line.gap, line.in_flight), (expected, now - expected), "{before} then {now}");
        }
        assert_eq!(confirmed(gap(4), &[]).gap, 4, "a line that was not there before waits for the next look");
    }

    #[test]
    fn refused_rows_are_received_and_rejected() {
        let mut line = Line { refused: 2, rejected: 2, ..line(1, 1) };
        close(&mut line, &mut 0, &mut 0);
        assert_eq!((line.received, line.gap), (3, 0));
    }
}
