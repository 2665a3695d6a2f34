//! Migrates a database from SQLite to PostgreSQL, as when a pilot goes into production. The copy is one PostgreSQL
//! transaction. The SQLite database is locked against writes meanwhile and keeps its data.

use std::time::Duration;

use sqlx::Connection;

use settings::sqlite;

use crate::repository::transfer as repository;
use db::{
    Backend, Error, Store, Tx, health,
    moved::{mark, unfit},
    process::{self, Process},
};
use ledger::books::TALLIES;

/// The timeout for opening the SQLite file.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// The tables that already have rows in a newly migrated database.
const SEEDED_TABLES: &[&str] = &["backfill", "identity_turn", "person_find_mark"];

/// Checks that no process has the SQLite file open. Heartbeats are not enough, because a hung process
/// sends none.
///
/// # Errors
/// The file is in use. Other problems are reported when it is opened.
pub async fn ensure_not_in_use(from: &str) -> Result<(), Error> {
    if sqlite::file(from).is_none() {
        return Ok(());
    }
    let Ok(mut connection) = health::connect(from, OPEN_TIMEOUT).await else { return Ok(()) };
    let tried = repository::try_exclusive_lock(&mut connection).await;
    let _ = connection.close().await;
    match tried {
        Err(Error::Conflict(_)) => Err(unfit("a hub or another program has the old database open", "stop it first")),
        _ => Ok(()),
    }
}

/// Writes a marker file that stops hubs from opening the SQLite database at the URL `from` after its move to PostgreSQL. A hub
/// that kept using it would consume source files that the new database never sees.
///
/// # Errors
/// The marker cannot be written.
pub fn mark_moved(from: &str) -> std::io::Result<()> {
    let text = "This store has moved to PostgreSQL. No hub opens it while this file is here.\n";
    mark(from).map_or(Ok(()), |marker| std::fs::write(marker, text))
}

/// Copies all tables from SQLite to an empty PostgreSQL database in one transaction, and returns the number of rows. If an
/// earlier attempt was killed after its commit, returns that count without copying again.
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
    let mut tables = repository::sqlite_tables(&mut old).await?;
    // Skip the tallies, which the new database computes from the inserted rows.
    tables.retain(|table| TALLIES.iter().all(|(name, _)| name != table));
    if let Some(moved) = moved_before(&mut old, &mut new, &tables).await? {
        return Ok(moved);
    }
    let mut moved = 0;
    for table in &tables {
        moved += copy(&mut old, &mut new, table).await?;
    }
    repository::continue_outbox_ids(&mut new).await?;
    new.commit().await?;
    Ok(moved)
}

/// Returns the total row count if `old` was already copied to `new` and no hub has run since, as shown by equal audit ledger
/// heads and table sizes. Otherwise returns `None`.
async fn moved_before(old: &mut Tx, new: &mut Tx, tables: &[String]) -> Result<Option<u64>, Error> {
    let new_heads = repository::ledger_hashes(new).await?;
    if new_heads.is_empty() || new_heads != repository::ledger_hashes(old).await? {
        return Ok(None);
    }
    let mut moved = 0;
    for table in tables {
        let rows = repository::count(old, table).await?;
        if rows != repository::count(new, table).await? {
            return Ok(None);
        }
        moved += rows;
    }
    Ok(Some(moved))
}

async fn copy(old: &mut Tx, new: &mut Tx, table: &str) -> Result<u64, Error> {
    if SEEDED_TABLES.contains(&table) {
        repository::delete_all(new, table).await?;
    } else if repository::has_rows(new, table).await? {
        return Err(unfit("the new database already contains hub data", "use an empty database (`createdb`)"));
    }
    let moved = repository::copy_rows(old, new, table).await?;
    if repository::count(old, table).await? != moved {
        return Err(Error::Failed(format!("not all rows of `{table}` were copied")));
    }
    // Without statistics, the first queries would scan whole tables.
    repository::analyze(new, table).await?;
    Ok(moved)
}
