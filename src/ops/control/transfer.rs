//! Migrates a database from SQLite to PostgreSQL, as when a pilot goes into production. The copy is one PostgreSQL
//! transaction. The SQLite database is locked against writes meanwhile and keeps its data.

use std::{collections::BTreeSet, time::Duration};

use sqlx::Connection;

use settings::sqlite;

use db::{
    Backend, Error, Store, Tx, health,
    moved::{mark, unfit},
    process::{self, Process},
};
use ledger::books::TALLIES;

/// The timeout for opening the SQLite file.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum number of rows per batch.
const ROWS: i64 = 256;
/// The size at which a batch is closed, in bytes. One row may hold a whole file, and PostgreSQL limits JSON to 256 MiB.
const BYTES: i64 = 16 << 20;
/// The tables that already have rows in a newly migrated database.
const SEEDED_TABLES: &[&str] = &["backfill", "identity_turn", "person_find_mark"];
const TABLES: &str =
    "SELECT name FROM sqlite_master WHERE type = 'table' AND name NOT GLOB 'sqlite_*' AND name NOT GLOB '_sqlx_*' ORDER BY name";
const COLUMNS: &str = "SELECT CAST(column_name AS TEXT), CAST(data_type AS TEXT) FROM information_schema.columns \
     WHERE table_schema = current_schema() AND table_name = $1 ORDER BY ordinal_position";

/// Checks that no process has the SQLite file open. Heartbeats are not enough, because the released version has none and a
/// hung process sends none.
///
/// # Errors
/// The file is in use. Other problems are reported when it is opened.
pub async fn ensure_not_in_use(from: &str) -> Result<(), Error> {
    if sqlite::file(from).is_none() {
        return Ok(());
    }
    let Ok(mut connection) = health::connect(from, OPEN_TIMEOUT).await else { return Ok(()) };
    let alone = "PRAGMA busy_timeout = 1000; PRAGMA locking_mode = EXCLUSIVE; BEGIN EXCLUSIVE; COMMIT";
    let tried = sqlx::query(alone).execute(&mut connection).await;
    let _ = connection.close().await;
    match tried.map_err(Error::from) {
        Err(Error::Conflict(_)) => Err(unfit("a hub or another program has the old database open", "stop it first")),
        _ => Ok(()),
    }
}

/// Marks the SQLite database as moved. A hub that kept using it would consume source files that the new database never sees.
///
/// # Errors
/// The marker cannot be written.
pub fn mark_moved(from: &str) -> std::io::Result<()> {
    let text = "This store has moved to PostgreSQL. No hub opens it while this file is here.\n";
    mark(from).map_or(Ok(()), |marker| std::fs::write(marker, text))
}

/// Copies all tables and returns the number of rows. A run that was killed after its commit is recognised as complete.
///
/// # Errors
/// A hub is running on the old database, the new one is not empty, or a database fails.
pub async fn to_postgres(from: &Store, to: &Store) -> Result<u64, Error> {
    if (from.backend(), to.backend()) != (Backend::Sqlite, Backend::Postgres) {
        return Err(unfit(
            "a database can only be moved from SQLite to PostgreSQL",
            "give a `sqlite:` URL and a `postgres:` URL",
        ));
    }
    from.migrate().await?;
    to.migrate().await?;
    let (mut old, mut new) = (from.begin().await?, to.begin().await?);
    if process::list_in(&mut old).await?.iter().any(Process::is_alive) {
        return Err(unfit(
            "a hub is running on the old database",
            "stop all its processes (a killed one counts as stopped after 10 seconds)",
        ));
    }
    let mut tables: Vec<String> = old.read(TABLES, &[]).await?.iter().map(|row| row.text(0)).collect();
    // Skip the tallies, which the new database computes from the inserted rows.
    tables.retain(|table| TALLIES.iter().all(|(name, _)| name != table));
    if let Some(moved) = moved_before(&mut old, &mut new, &tables).await? {
        return Ok(moved);
    }
    let mut moved = 0;
    for table in &tables {
        moved += copy(&mut old, &mut new, table).await?;
    }
    new.commit().await?;
    Ok(moved)
}

/// Returns the row count if the move has already happened and no hub has run since: the ledger heads and all table sizes are
/// equal.
async fn moved_before(old: &mut Tx, new: &mut Tx, tables: &[String]) -> Result<Option<u64>, Error> {
    let heads = async |tx: &mut Tx| {
        let rows = tx.read("SELECT chain, hash FROM ledger_head WHERE seq > 0", &[]).await?;
        Ok::<BTreeSet<_>, Error>(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
    };
    let new_heads = heads(new).await?;
    if new_heads.is_empty() || new_heads != heads(old).await? {
        return Ok(None);
    }
    let mut moved = 0;
    for table in tables {
        let rows = count(old, table).await?;
        if rows != count(new, table).await? {
            return Ok(None);
        }
        moved += rows;
    }
    Ok(Some(moved))
}

async fn count(tx: &mut Tx, table: &str) -> Result<u64, Error> {
    let rows = tx.read(&format!("SELECT COUNT(*) FROM {table}"), &[]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0).unsigned_abs()))
}

async fn copy(old: &mut Tx, new: &mut Tx, table: &str) -> Result<u64, Error> {
    if SEEDED_TABLES.contains(&table) {
        new.execute(&format!("DELETE FROM {table}"), &[]).await?;
    } else if !new.read(&format!("SELECT CAST(1 AS BIGINT) FROM {table} LIMIT 1"), &[]).await?.is_empty() {
        return Err(unfit("the new database already contains hub data", "use an empty database (`createdb`)"));
    }
    let columns: Vec<(String, bool)> =
        new.read(COLUMNS, &[table.into()]).await?.iter().map(|row| (row.text(0), row.text(1) == "bigint")).collect();
    let names = columns.iter().map(|(name, _)| format!("\"{name}\"")).collect::<Vec<_>>().join(", ");
    let value = |(at, (_, number)): (usize, &(String, bool))| {
        if *number { format!("CAST(value ->> {at} AS BIGINT)") } else { format!("value ->> {at}") }
    };
    let values = columns.iter().enumerate().map(value).collect::<Vec<_>>().join(", ");
    let next = next_rows(table, &names, &columns, BYTES);
    let insert = format!("INSERT INTO {table} ({names}) SELECT {values} FROM {{rows}}");
    let (mut last, mut moved) = (i64::MIN, 0);
    loop {
        let page = old.read(&next, &[last.into()]).await?;
        let Some(page) = page.first().filter(|page| page.int(1) > 0) else { break };
        last = page.int(0);
        moved += new.execute(&insert, &[page.text(2).into()]).await?;
    }
    if count(old, table).await? != moved {
        return Err(Error::Failed(format!("not all rows of `{table}` were copied")));
    }
    // Without statistics, the first queries would scan whole tables.
    new.execute(&format!("ANALYZE {table}"), &[]).await?;
    Ok(moved)
}

/// Builds the query for the next batch after rowid `$1`, with at least one row. It returns the last rowid, the row count and
/// the rows as JSON.
fn next_rows(table: &str, names: &str, columns: &[(String, bool)], bytes: i64) -> String {
    // Measure only text columns, whose lengths are in the row header. For a number, SQLite would read all text before it.
    let texts = columns.iter().filter(|(_, number)| !number);
    let sizes: Vec<String> = texts.map(|(name, _)| format!(" + COALESCE(octet_length(\"{name}\"), 0)")).collect();
    let (size, remaining) = (sizes.concat(), format!("FROM {table} WHERE rowid > $1 ORDER BY rowid"));
    let fitting = format!(
        "SELECT COUNT(*) FROM (SELECT SUM(size_) OVER (ORDER BY rowid_) - size_ AS earlier \
         FROM (SELECT rowid AS rowid_, 0{size} AS size_ {remaining} LIMIT {ROWS})) WHERE earlier < {bytes}"
    );
    format!(
        "SELECT CAST(MAX(rowid_) AS BIGINT), COUNT(*), json_group_array(json_array({names})) \
         FROM (SELECT rowid AS rowid_, {names} {remaining} LIMIT ({fitting}))"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Unacknowledged backfill files can exceed what PostgreSQL accepts in one statement.
    #[tokio::test]
    async fn long_rows_are_copied_in_smaller_batches() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        for (pack, length) in [(1_i64, 60_usize), (2, 60), (3, 500), (4, 99), (5, 1)] {
            let sql = "INSERT INTO latest (pack, records, body) VALUES ($1, 1, $2)";
            store.write(sql, &[pack.into(), "x".repeat(length).into()]).await.unwrap();
        }
        let next = next_rows("latest", "pack, body", &[("pack".to_owned(), true), ("body".to_owned(), false)], 100);
        let (mut last, mut counts) = (i64::MIN, Vec::new());
        for _ in 0..4 {
            let page = store.read(&next, &[last.into()]).await.unwrap().pop().unwrap();
            counts.push(page.int(1));
            last = page.int(0);
        }
        assert_eq!(counts, [2, 1, 2, 0]);
        let numbers = next_rows("latest", "pack", &[("pack".to_owned(), true)], 1);
        assert_eq!(store.read(&numbers, &[i64::MIN.into()]).await.unwrap()[0].int(1), 5, "numbers are not measured");
    }
}
