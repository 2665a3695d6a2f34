//! The database migrations, embedded from `migrations`. Both backends share the statements, except those after a `--
//! [sqlite]` or `-- [postgres]` line.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use sqlx::{
    AssertSqlSafe, SqlSafeStr,
    migrate::{Migration, MigrationType, Migrator},
};

use super::setup::{ServerSetup, TextCollation};

/// The version, description and SQL of each migration.
const MIGRATIONS: &[(i64, &str, &str)] = &include!(concat!(env!("OUT_DIR"), "/migrations.rs"));

/// The interval between progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Builds the migrator for a PostgreSQL server with this setup, or for SQLite if it is `None`.
pub(super) fn of(postgres: Option<&ServerSetup>) -> Migrator {
    let (database, order) = postgres.map_or(("sqlite", TextCollation::DatabaseDefault), |setup| ("postgres", setup.order()));
    let migration = |&(version, name, sql): &(i64, &'static str, &'static str)| {
        let sql = for_backend(sql, database);
        let text = |sql: String| AssertSqlSafe(sql).into_sql_str();
        let migration = Migration::new(version, name.into(), MigrationType::Simple, text(sql.clone()), false);
        match order {
            // The checksum is the same for either collation.
            TextCollation::Bytes => Migration { sql: text(with_c_collation(&sql)), ..migration },
            TextCollation::DatabaseDefault => migration,
        }
    };
    Migrator::with_migrations(MIGRATIONS.iter().map(migration).collect())
}

/// Returns the names of the tables that exist after all migrations.
pub fn tables() -> Vec<&'static str> {
    let mut tables = Vec::new();
    for line in MIGRATIONS.iter().flat_map(|migration| migration.2.lines()) {
        match line.split([' ', ';']).take(3).collect::<Vec<_>>()[..] {
            ["CREATE", "TABLE", name] if !tables.contains(&name) => tables.push(name),
            ["DROP", "TABLE", name] => tables.retain(|table| *table != name),
            _ => {}
        }
    }
    tables
}

/// Returns all migration statements for `database` (`sqlite` or `postgres`), each on one line without comments. Trigger bodies
/// are split at their semicolons.
pub(super) fn statements(database: &str) -> Vec<String> {
    let all: String = MIGRATIONS.iter().map(|migration| for_backend(migration.2, database) + "\n").collect();
    let tokens: Vec<&str> = all.lines().flat_map(|line| line.split("--").next().unwrap_or_default().split_whitespace()).collect();
    tokens.join(" ").split(';').map(|statement| statement.trim().to_owned()).collect()
}

/// Awaits the migrations and logs progress periodically, so that a long start does not look hung.
pub(super) async fn with_progress_log<T>(migrating: impl Future<Output = T>) -> T {
    let (began, mut migrating) = (Instant::now(), pin!(migrating));
    loop {
        if let Ok(result) = tokio::time::timeout(PROGRESS_INTERVAL, &mut migrating).await {
            return result;
        }
        let duration_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        tracing::info!(duration_ms, "migrating the database: `civilhub migrate plan` estimates how long it takes");
    }
}

/// Adds `COLLATE "C"` to the text columns in a migration's SQL. Skips function signatures, which cannot have a collation.
fn with_c_collation(sql: &str) -> String {
    let has_columns = |line: &str| !line.starts_with("CREATE FUNCTION") && !line.starts_with("--");
    let line = |line: &str| if has_columns(line) { line.replace(" TEXT", " TEXT COLLATE \"C\"") } else { line.to_owned() };
    sql.split_inclusive('\n').map(line).collect()
}

/// Returns the SQL of a migration for `database` (`sqlite` or `postgres`): the shared part, plus the sections marked for that
/// backend.
fn for_backend(sql: &str, database: &str) -> String {
    let mut parts = sql.split("\n-- [");
    let shared = parts.next().unwrap_or_default();
    let sections = parts.filter_map(|part| part.strip_prefix(database)?.strip_prefix(']'));
    sections.fold(shared.to_owned(), |sql, part| sql + part)
}

/// Returns the tables that a migration scans fully, once per scan: to index, count, search or update their rows.
pub(super) fn scanned_tables(sql: &str) -> impl Iterator<Item = &str> {
    /// Statement prefixes, each with the word before the table name. Statements in triggers are indented and do not match.
    const PATTERNS: [(&str, &str); 5] = [
        ("CREATE INDEX", " ON "),
        ("CREATE UNIQUE INDEX", " ON "),
        ("INSERT", " FROM "),
        ("UPDATE", "UPDATE "),
        ("UPDATE", " FROM "),
    ];
    sql.lines().flat_map(|line| {
        let patterns = PATTERNS.into_iter().filter(move |(start, _)| line.starts_with(*start));
        patterns.filter_map(move |(_, keyword)| line.split_once(keyword)?.1.split([' ', ';']).next())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Migration 390 searches `fact`, which must count towards its estimated duration.
    #[test]
    fn scanned_tables_include_updated_and_searched_tables() {
        let tables = |version: i64| {
            let sql = for_backend(MIGRATIONS.iter().find(|step| step.0 == version).unwrap().2, "postgres");
            scanned_tables(&sql).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(tables(390), "household_source fact");
        assert_eq!(tables(810), "file_seen public_notice aid_sale aid_sale");
    }

    #[test]
    fn each_backend_gets_its_own_section() {
        let sql = "CREATE TABLE a;\n\n-- [sqlite]\nb;\n\n-- [postgres]\nc;\n";
        assert_eq!(for_backend(sql, "sqlite"), "CREATE TABLE a;\n\nb;\n");
        assert_eq!(for_backend(sql, "postgres"), "CREATE TABLE a;\n\nc;\n");
        assert_eq!(for_backend("a;\n-- remark\n", "sqlite"), "a;\n-- remark\n");
    }
}
