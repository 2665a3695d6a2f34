//! Reads the inputs of the reconciliation: the sources' counts, and the database's tallies of records and dead letters.

use super::{BalanceRow, BalanceRows};
use db::{Backend, Error, Row, Store};

/// The tally tables, each with its grouping columns.
pub const TALLIES: [(&str, &str); 3] =
    [("tally", "bookdate, system, what"), ("dead_tally", "code, stage, state"), ("refused_tally", "bookdate, system")];

const HANDED_OVER: &str = "SELECT bookdate, system, records, refused FROM handed_over WHERE bookdate >= $1";
const WRITTEN_OFF: &str = "SELECT bookdate, system, records FROM written_off WHERE bookdate >= $1";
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

/// Merges PostgreSQL's per-statement tally rows into one per key. SQLite keeps them merged itself.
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

/// Every system of which a router has counted a record.
pub async fn systems(store: &Store) -> Result<Vec<String>, Error> {
    Ok(store.read(SYSTEMS, &[]).await?.iter().filter_map(|row| row.optional_text(0)).collect())
}

/// Loads the counts from `day` on, without computing gaps. An empty string means all days.
pub(super) async fn since(store: &Store, day: &str) -> Result<BalanceRows, Error> {
    let mut lines = BalanceRows::new();
    for row in store.read(HANDED_OVER, &[day.into()]).await? {
        let line = line(&mut lines, &row);
        (line.handed_over, line.refused) = (row.int(2), row.int(3));
    }
    for row in tallied(store, ARRIVED, day).await? {
        arrive(line(&mut lines, &row), row.str(2), row.int(3));
    }
    for row in store.read_if_exists("written_off", WRITTEN_OFF, &[day.into()]).await? {
        let line = line(&mut lines, &row);
        (line.lost, line.written_off) = (row.int(2), row.int(2));
    }
    for row in tallied(store, REJECTED, day).await? {
        line(&mut lines, &row).rejected += row.int(2);
    }
    Ok(lines)
}

async fn tallied(store: &Store, [tally, count]: [&str; 2], day: &str) -> Result<Vec<Row>, Error> {
    match store.read(tally, &[day.into()]).await {
        // A database that has not been migrated yet lacks this table.
        Err(Error::Failed(_)) => store.read(count, &[day.into()]).await,
        rows => rows,
    }
}

fn line<'a>(lines: &'a mut BalanceRows, row: &Row) -> &'a mut BalanceRow {
    lines.entry((row.text(0), row.text(1))).or_insert_with(|| BalanceRow {
        date: row.text(0),
        system: row.text(1),
        ..BalanceRow::default()
    })
}

fn arrive(line: &mut BalanceRow, outcome: &str, count: i64) {
    line.arrived += count;
    match outcome {
        "delivered" => line.delivered += count,
        "rejected" => line.rejected += count,
        "parked" => line.parked += count,
        "superseded" => line.superseded += count,
        "duplicate" => line.duplicate += count,
        _ => line.in_flight += count,
    }
}
