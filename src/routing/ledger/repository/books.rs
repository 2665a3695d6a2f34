//! The inputs of the reconciliation: the tables `handed_over`, `written_off`, `tally`, `tally_past` and `refused_tally`.

use std::collections::BTreeMap;

use db::{Arg, Backend, Error, Row, Store, Tx};

/// The tally tables, each with its grouping columns.
pub const TALLIES: [(&str, &str); 3] =
    [("tally", "bookdate, system, what"), ("dead_tally", "code, stage, state"), ("refused_tally", "bookdate, system")];

/// Two queries for record outcomes: from the tally, and as a fallback from the rows that it summarises.
const ARRIVED: [&str; 2] = [
    "SELECT bookdate, system, what, CAST(SUM(records) AS BIGINT) FROM tally WHERE bookdate >= $1 GROUP BY bookdate, system, what \
     UNION ALL SELECT bookdate, system, what, records FROM tally_past WHERE bookdate >= $1",
    "SELECT bookdate, system, CASE WHEN state NOT IN ('dispatched', 'early') THEN state WHEN parked > 0 THEN 'parked' \
     WHEN state = 'early' OR open > 0 THEN 'open' ELSE 'delivered' END AS what, COUNT(*) FROM arrival WHERE bookdate >= $1 \
     GROUP BY bookdate, system, what",
];

/// The same two queries for rejected rows. A row that was valid when read again counts as a record instead.
const REJECTED: [&str; 2] = [
    "SELECT bookdate, system, CAST(SUM(records) AS BIGINT) FROM refused_tally WHERE bookdate >= $1 GROUP BY bookdate, system \
     HAVING SUM(records) <> 0",
    "SELECT bookdate, system, COUNT(*) FROM dead WHERE stage IN ('decode', 'map') AND state <> 'replayed' AND bookdate >= $1 \
     GROUP BY bookdate, system",
];

/// Lists the distinct systems with an index skip scan.
const SYSTEMS: &str = "WITH RECURSIVE \
     present(name) AS (SELECT MIN(system) FROM tally \
        UNION ALL SELECT (SELECT MIN(system) FROM tally WHERE system > name) FROM present WHERE name IS NOT NULL), \
     past(name) AS (SELECT MIN(system) FROM tally_past \
        UNION ALL SELECT (SELECT MIN(system) FROM tally_past WHERE system > name) FROM past WHERE name IS NOT NULL) \
     SELECT name FROM present UNION SELECT name FROM past";

/// Compacts the counter tables for reconciliation and dead letters on PostgreSQL, where each statement inserts its own row,
/// into one row per key. SQLite keeps them merged itself.
///
/// Keys with a single row are not rewritten, because every process runs this once a minute and years of data have a hundred
/// thousand rows.
pub async fn merge_tallies(store: &Store) -> Result<(), Error> {
    if store.backend() != Backend::Postgres {
        return Ok(());
    }
    for (table, key) in TALLIES {
        let sql = format!(
            "WITH noted AS (DELETE FROM {table} WHERE ({key}) IN (SELECT {key} FROM {table} GROUP BY {key} HAVING COUNT(*) > 1) \
             RETURNING {key}, records) INSERT INTO {table} ({key}, records) \
             SELECT {key}, CAST(SUM(records) AS BIGINT) FROM noted GROUP BY {key} HAVING SUM(records) <> 0"
        );
        let mut tx = store.begin().await?;
        // Serialize, because two processes would lock the rows in different orders.
        tx.lock_named(table).await?;
        tx.execute(&sql, &[]).await?;
        tx.commit().await?;
    }
    Ok(())
}

/// Returns the name of every source system from which a router has ever counted a record.
pub async fn systems(store: &Store) -> Result<Vec<String>, Error> {
    Ok(store.read(SYSTEMS, &[]).await?.iter().filter_map(|row| row.optional_text(0)).collect())
}

/// A count for one system on one reconciliation day.
pub(crate) struct DayCount<T> {
    pub day: String,
    pub system: String,
    pub count: T,
}

fn day_counts<T>(rows: &[Row], count: impl Fn(&Row) -> T) -> Vec<DayCount<T>> {
    rows.iter().map(|row| DayCount { day: row.text(0), system: row.text(1), count: count(row) }).collect()
}

/// The records that a source published and the rows that it rejected.
pub(crate) struct SourceCount {
    pub records: i64,
    pub rejected: i64,
}

/// Returns, per source system and day from `day` (`yyyy-mm-dd`) on, how many records it published and how many rows its adapter
/// rejected.
pub(crate) async fn handed_over_since(store: &Store, day: &str) -> Result<Vec<DayCount<SourceCount>>, Error> {
    let rows =
        store.read("SELECT bookdate, system, records, refused FROM handed_over WHERE bookdate >= $1", &[day.into()]).await?;
    Ok(day_counts(&rows, |row| SourceCount { records: row.int(2), rejected: row.int(3) }))
}

/// The reconciliation column in which a routed record is counted.
#[derive(Clone, Copy)]
pub(crate) enum Column {
    Delivered,
    Rejected,
    Parked,
    Superseded,
    Duplicate,
    InFlight,
}

impl Column {
    fn parse(outcome: &str) -> Self {
        match outcome {
            "delivered" => Self::Delivered,
            "rejected" => Self::Rejected,
            "parked" => Self::Parked,
            "superseded" => Self::Superseded,
            "duplicate" => Self::Duplicate,
            _ => Self::InFlight,
        }
    }
}

/// Returns the numbers of routed records per source system, day and outcome, from `day` (`yyyy-mm-dd`) on.
pub(crate) async fn arrived_since(store: &Store, day: &str) -> Result<Vec<DayCount<(Column, i64)>>, Error> {
    Ok(day_counts(&tallied(store, ARRIVED, day).await?, |row| (Column::parse(row.str(2)), row.int(3))))
}

/// Returns, per source system and day from `day` (`yyyy-mm-dd`) on, how many records an operator has written off as lost.
pub(crate) async fn written_off_since(store: &Store, day: &str) -> Result<Vec<DayCount<i64>>, Error> {
    let sql = "SELECT bookdate, system, records FROM written_off WHERE bookdate >= $1";
    Ok(day_counts(&store.read_if_exists("written_off", sql, &[day.into()]).await?, |row| row.int(2)))
}

/// Returns, per source system and day from `day` (`yyyy-mm-dd`) on, how many rows could not be decoded or mapped and have not
/// been fixed since.
pub(crate) async fn rejected_rows_since(store: &Store, day: &str) -> Result<Vec<DayCount<i64>>, Error> {
    Ok(day_counts(&tallied(store, REJECTED, day).await?, |row| row.int(2)))
}

async fn tallied(store: &Store, [tally, count]: [&str; 2], day: &str) -> Result<Vec<Row>, Error> {
    match store.read(tally, &[day.into()]).await {
        // A database that has not been migrated yet lacks this table.
        Err(Error::Failed(_)) => store.read(count, &[day.into()]).await,
        rows => rows,
    }
}

/// Counts the fully delivered records whose reconciliation day is earlier than the day of `before` (Unix milliseconds), and
/// whose receipts retention has not yet purged.
pub async fn delivered_before(store: &Store, before: i64) -> Result<i64, Error> {
    let sql = "SELECT COALESCE(CAST(SUM(records) AS BIGINT), 0) FROM tally WHERE what = 'delivered' AND bookdate < $1";
    Ok(store.read_if_exists("tally", sql, &[model::clock::day_of(before).into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the earliest reconciliation day (`yyyy-mm-dd`) that has a record with a delivery in flight, or `None` if there is
/// none.
pub async fn first_open_day(store: &Store) -> Result<Option<String>, Error> {
    // A record parked for one receiver may still be in flight to another.
    let sql = "SELECT MIN(bookdate) FROM (SELECT bookdate FROM tally WHERE what = 'open' GROUP BY bookdate HAVING SUM(records) > 0 \
               UNION ALL SELECT bookdate FROM arrival WHERE parked > 0 AND open > parked \
               AND occurrence IN (SELECT occurrence FROM dead WHERE state IN ('parked', 'replaying', 'underway'))) AS days";
    Ok(store.read_if_exists("tally", sql, &[]).await?.first().and_then(|row| row.optional_text(0)))
}

/// Adds `records` published and `rejected` rows to the source system's reconciliation totals for `day`.
pub(crate) async fn add_handed_over(tx: &mut Tx, system: &str, day: &str, records: i64, rejected: i64) -> Result<(), Error> {
    let sql = "INSERT INTO handed_over (system, bookdate, records, refused) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (system, bookdate) DO UPDATE SET records = handed_over.records + excluded.records, refused = handed_over.refused + excluded.refused";
    tx.put(sql, [system.into(), day.into(), records.into(), rejected.into()]).await
}

/// Adds records whose per-record rows retention has just deleted to the permanent reconciliation totals. `counts` is keyed by
/// `[day, source system, outcome]`.
pub(crate) async fn add_purged(tx: &mut Tx, counts: &BTreeMap<[String; 3], i64>) -> Result<(), Error> {
    let sql = "INSERT INTO tally_past (bookdate, system, what, records) \
               SELECT value ->> 0, value ->> 1, value ->> 2, CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (bookdate, system, what) DO UPDATE SET records = tally_past.records + excluded.records";
    tx.put(sql, [Arg::rows(counts.iter().map(|([day, system, what], records)| (day, system, what, records)))]).await
}

/// Sets how many of a source system's records of `day` an operator has written off as lost.
pub(crate) async fn set_written_off(tx: &mut Tx, system: &str, day: &str, records: i64) -> Result<(), Error> {
    let sql = "INSERT INTO written_off (system, bookdate, records) VALUES ($1, $2, $3) \
               ON CONFLICT (system, bookdate) DO UPDATE SET records = excluded.records";
    tx.execute(sql, &[system.into(), day.into(), records.into()]).await.map(drop)
}

/// Changes the number of a source system's records of `day` that are written off as lost to `records`. Does nothing unless the
/// stored number is still `expected`.
pub(crate) async fn reduce_written_off(store: &Store, system: &str, day: &str, expected: i64, records: i64) -> Result<(), Error> {
    let sql = "UPDATE written_off SET records = $1 WHERE system = $2 AND bookdate = $3 AND records = $4";
    store.write(sql, &[records.into(), system.into(), day.into(), expected.into()]).await.map(drop)
}

/// Returns whether an unfinished request to read this source system's data again (a reread) exists.
pub(crate) async fn has_open_reread(store: &Store, system: &str) -> Result<bool, Error> {
    Ok(!store.read("SELECT 1 FROM reread WHERE system = $1 AND state = 'open' LIMIT 1", &[system.into()]).await?.is_empty())
}

/// Returns the number of records that each system has ever submitted, including rejected ones.
pub async fn submitted_by_system(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT system, CAST(SUM(records + refused) AS BIGINT) FROM handed_over GROUP BY system";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns the latest reconciliation day (`yyyy-mm-dd`) on which any source system submitted records, or `None` if none has.
///
/// # Errors
/// The database failed.
pub async fn newest_bookdate(store: &Store) -> Result<Option<String>, Error> {
    let sql = "SELECT bookdate FROM handed_over ORDER BY bookdate DESC LIMIT 1";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}
