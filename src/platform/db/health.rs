//! Read-only diagnosis of a database: reachability, login, migration status and clock skew. Works without any tables.

use std::{collections::BTreeMap, time::Duration};

use sqlx::{AnyConnection, Connection, Row as _};

use super::{migrations, privileges::UserPrivileges, setup::ServerSetup};
use model::clock;

pub use super::{
    direct_connect::{ConnectError, connect},
    incompatible::Incompatibility,
};

/// The estimated migration speed on two shared cores, in rows per second.
const ROWS_PER_SECOND: u64 = 200_000;

/// The largest SQLite file that gets an integrity check, in bytes. The check takes seconds, cannot be cancelled, and blocks
/// WAL truncation in a running hub.
const MAX_CHECKED_BYTES: i64 = 256 << 20;

/// The status of a migration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MigrationState {
    Applied,
    Pending,
    /// Started but not completed.
    Broken,
    /// The applied migration's checksum differs from the binary's.
    Changed,
    /// Applied in the database but unknown to this binary.
    Newer,
}

/// A migration and its status in the database.
#[derive(Debug, Clone, serde::Serialize)]
pub struct MigrationInfo {
    pub version: i64,
    pub description: String,
    pub state: MigrationState,
    /// The SQL of a pending migration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
}

/// The result of inspecting a database.
#[derive(Debug, Clone, Default)]
pub struct HealthReport {
    /// How far the local clock is ahead of the database's, in milliseconds. `None` for SQLite.
    pub clock_skew_ms: Option<i64>,
    pub migrations: Vec<MigrationInfo>,
    /// The server settings. PostgreSQL only.
    pub setup: Option<ServerSetup>,
    /// The user's permissions. PostgreSQL only.
    pub privileges: Option<UserPrivileges>,
}

/// Connects to the database and reports its clock skew, migrations, settings and permissions.
///
/// # Errors
/// The database cannot be used.
pub async fn inspect(url: &str, timeout: Duration) -> Result<HealthReport, ConnectError> {
    let postgres = url.starts_with("postgres");
    let mut connection = connect(url, timeout).await?;
    let report = async {
        let ahead = if postgres { ahead(&mut connection).await? } else { None };
        let applied = applied(&mut connection, postgres).await?;
        let setup =
            if postgres { Some(ServerSetup::of(&mut connection).await?.with_standbys(&mut connection).await) } else { None };
        let privileges =
            if postgres { Some(UserPrivileges::of(&mut connection).await?.with_limits(&mut connection).await) } else { None };
        Ok(HealthReport { clock_skew_ms: ahead, migrations: compare(applied, setup.as_ref()), setup, privileges })
    };
    let report = tokio::time::timeout(timeout, report).await.unwrap_or(Err(ConnectError::Unreachable));
    let _ = tokio::time::timeout(timeout, connection.close()).await;
    report
}

/// Runs a query on a new connection with a timeout. Returns no rows if a table is missing.
pub(super) async fn query_once(url: &str, sql: String, timeout: Duration) -> Result<Vec<sqlx::any::AnyRow>, ConnectError> {
    let mut connection = connect(url, timeout).await?;
    let result = tokio::time::timeout(timeout, sqlx::query(sqlx::AssertSqlSafe(sql)).fetch_all(&mut connection)).await;
    let _ = tokio::time::timeout(timeout, connection.close()).await;
    match result {
        Err(_) => Err(ConnectError::Unreachable),
        Ok(Err(sqlx::Error::Database(error))) if matches!(error.code().as_deref(), Some("42P01" | "1")) => Ok(Vec::new()),
        Ok(rows) => Ok(rows?),
    }
}

/// Estimates the duration of the pending migrations from the row estimates of the tables that they scan.
///
/// # Errors
/// The database cannot be used.
pub async fn estimate_duration(url: &str, pending: &[MigrationInfo], timeout: Duration) -> Result<Duration, ConnectError> {
    let mut rows = 0;
    for table in pending.iter().filter_map(|migration| migration.sql.as_deref()).flat_map(migrations::scanned_tables) {
        let sql = match url.starts_with("postgres") {
            true => format!("SELECT CAST(reltuples AS BIGINT) FROM pg_class WHERE oid = to_regclass('{table}')"),
            false => format!("SELECT MAX(rowid) - (SELECT MIN(rowid) FROM {table}) FROM {table}"),
        };
        let found = query_once(url, sql, timeout).await?;
        rows += found.first().and_then(|row| u64::try_from(row.try_get::<i64, _>(0).ok()?).ok()).unwrap_or_default();
    }
    Ok(Duration::from_secs(rows / ROWS_PER_SECOND))
}

/// Runs SQLite's `quick_check` and returns whether it passed. Returns `None` if the file is larger than 256 MiB, which is too
/// large to check, or the check gives no answer.
///
/// # Errors
/// The database cannot be used.
pub async fn passes_integrity_check(url: &str, timeout: Duration) -> Result<Option<bool>, ConnectError> {
    let size =
        query_once(url, "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size".to_owned(), timeout).await?;
    if size.first().and_then(|row| row.try_get::<i64, _>(0).ok()).is_none_or(|bytes| bytes > MAX_CHECKED_BYTES) {
        return Ok(None);
    }
    // Pass no error limit: in this form SQLite would read the number as a table name.
    match query_once(url, "SELECT COUNT(*) FROM pragma_quick_check WHERE quick_check = 'ok'".to_owned(), timeout).await {
        // Some corruption aborts the check itself with SQLITE_CORRUPT.
        Err(ConnectError::Refused(code)) if code == "11" => Ok(Some(false)),
        rows => Ok(rows?.first().and_then(|row| row.try_get::<i64, _>(0).ok()).map(|good| good == 1)),
    }
}

/// Returns all migrations as pending, for a database that does not exist yet.
pub fn all_pending() -> Vec<MigrationInfo> {
    compare(BTreeMap::new(), None)
}

/// Returns how many milliseconds the local clock is ahead of the PostgreSQL server's, or `None` if the server's answer is not a
/// number. Times only this query, because the login may take a second.
async fn ahead(connection: &mut AnyConnection) -> Result<Option<i64>, ConnectError> {
    let sql = "SELECT CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)";
    let before = clock::millis();
    let row = sqlx::query(sql).fetch_one(connection).await?;
    Ok(row.try_get::<i64, _>(0).ok().map(|server_time| before.midpoint(clock::millis()) - server_time))
}

/// The migrations recorded in the database: version to description, success and checksum.
type Applied = BTreeMap<i64, (String, bool, String)>;

async fn applied(connection: &mut AnyConnection, postgres: bool) -> Result<Applied, sqlx::Error> {
    let (exists, checksum) = if postgres {
        (
            "SELECT CAST(COUNT(*) AS BIGINT) FROM information_schema.tables WHERE table_name = '_sqlx_migrations' AND table_schema = current_schema()",
            "encode(checksum, 'hex')",
        )
    } else {
        ("SELECT COUNT(*) FROM sqlite_master WHERE name = '_sqlx_migrations'", "lower(hex(checksum))")
    };
    let count: i64 = sqlx::query(exists).fetch_one(&mut *connection).await?.try_get(0).unwrap_or_default();
    if count == 0 {
        return Ok(Applied::new());
    }
    let sql = format!(
        "SELECT version, description, CAST(CASE WHEN success THEN 1 ELSE 0 END AS BIGINT), {checksum} FROM _sqlx_migrations"
    );
    let rows = sqlx::query(sqlx::AssertSqlSafe(sql)).fetch_all(connection).await?;
    let row = |row: &sqlx::any::AnyRow| {
        let text = |column: usize| row.try_get::<String, _>(column).unwrap_or_default();
        (row.try_get(0).unwrap_or_default(), (text(1), row.try_get::<i64, _>(2).is_ok_and(|good| good == 1), text(3)))
    };
    Ok(rows.iter().map(row).collect())
}

/// Returns whether a PostgreSQL database has exactly this binary's migrations.
pub(super) async fn is_up_to_date(connection: &mut AnyConnection, setup: &ServerSetup) -> Result<bool, sqlx::Error> {
    let applied = applied(connection, true).await?;
    Ok(compare(applied, Some(setup)).iter().all(|migration| migration.state == MigrationState::Applied))
}

fn compare(mut applied: Applied, postgres: Option<&ServerSetup>) -> Vec<MigrationInfo> {
    let mut infos = Vec::new();
    for migration in migrations::of(postgres).iter() {
        let state = match applied.remove(&migration.version) {
            None => MigrationState::Pending,
            Some((_, false, _)) => MigrationState::Broken,
            Some((_, _, checksum)) if checksum != hex::encode(&*migration.checksum) => MigrationState::Changed,
            Some(_) => MigrationState::Applied,
        };
        let sql = (state == MigrationState::Pending).then(|| migration.sql.as_str().to_owned());
        infos.push(MigrationInfo { version: migration.version, description: migration.description.to_string(), state, sql });
    }
    let newer = applied.into_iter().map(|(version, (description, ..))| MigrationInfo {
        version,
        description,
        state: MigrationState::Newer,
        sql: None,
    });
    infos.extend(newer);
    infos
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn integrity_check_finds_a_damaged_page_that_inspect_misses() {
        let dir = tempfile::tempdir().unwrap();
        let (file, timeout) = (dir.path().join("hub.db"), Duration::from_secs(30));
        let url = settings::sqlite::url(&file);
        std::fs::write(&file, "").unwrap();
        query_once(&url, "CREATE TABLE one (a TEXT)".to_owned(), timeout).await.unwrap();
        assert_eq!(passes_integrity_check(&url, timeout).await, Ok(Some(true)));
        // The second of the two pages holds the table.
        let mut bytes = std::fs::read(&file).unwrap();
        let half = bytes.len() / 2;
        bytes[half..].fill(0xff);
        std::fs::write(&file, bytes).unwrap();
        assert!(inspect(&url, timeout).await.is_ok());
        assert_eq!(passes_integrity_check(&url, timeout).await, Ok(Some(false)));
    }

    #[tokio::test]
    async fn inspect_reports_migration_states_and_creates_no_file() {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("sqlite://{}", dir.path().join("hub.db").display());
        let timeout = Duration::from_secs(5);
        assert_eq!(inspect(&url, timeout).await.map(|_| ()).unwrap_err(), ConnectError::NoFile);
        let store = super::super::Store::open(&url).await.unwrap();
        let states = async || inspect(&url, timeout).await.unwrap().migrations.iter().map(|step| step.state).collect::<Vec<_>>();
        assert!(states().await.iter().all(|state| *state == MigrationState::Pending));
        store.migrate().await.unwrap();
        assert!(states().await.iter().all(|state| *state == MigrationState::Applied));
        store.write("UPDATE _sqlx_migrations SET checksum = x'00' WHERE version = 1", &[]).await.unwrap();
        store.write("UPDATE _sqlx_migrations SET version = 9999 WHERE version = 2", &[]).await.unwrap();
        let states = states().await;
        assert_eq!(
            (states[0], states[1], states.last()),
            (MigrationState::Changed, MigrationState::Pending, Some(&MigrationState::Newer))
        );
    }
}
