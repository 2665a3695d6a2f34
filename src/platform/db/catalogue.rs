//! Statements about the database server itself: its catalogue, clock, locks and replication state.

use crate::Backend;

/// Returns the database path with symlinks resolved, or an empty string in memory. Reading a table opens the WAL and takes
/// the lock.
pub(crate) const SQLITE_FILE: &str =
    "SELECT file, (SELECT COUNT(*) FROM sqlite_master) FROM pragma_database_list WHERE name = 'main'";

/// Counts this user's sessions whose statement started more than `$1` milliseconds ago and that are not waiting for their
/// client. With `track_activities = off`, all other sessions count.
pub(crate) const COUNT_RUNNING: &str = "SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND usename = session_user \
     AND backend_type = 'client backend' AND wait_event_type IS DISTINCT FROM 'Client' \
     AND (state = 'active' AND query_start < now() - CAST($1 AS BIGINT) * INTERVAL '1 millisecond' \
     OR state = 'disabled' AND pid <> pg_backend_pid())";

/// Returns the server's timeline, or an empty string on a standby.
pub(crate) const PRIMARY_TIMELINE: &str =
    "SELECT CASE WHEN pg_is_in_recovery() THEN '' ELSE substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END";

/// Lists SQLite's indexes: the name, and whether the index is valid.
pub(crate) const SQLITE_INDEXES: &str = "SELECT name, 1 FROM sqlite_master WHERE type = 'index'";

/// Lists PostgreSQL's indexes. A primary key is reported as `<table>_pkey`, whatever its real name.
pub(crate) const POSTGRES_INDEXES: &str = "SELECT CASE WHEN x.indisprimary THEN CAST(r.relname AS TEXT) || '_pkey' ELSE CAST(i.relname AS TEXT) END, \
     CAST(CASE WHEN x.indisvalid THEN 1 ELSE 0 END AS BIGINT) \
     FROM pg_index x JOIN pg_class i ON i.oid = x.indexrelid JOIN pg_class r ON r.oid = x.indrelid \
     JOIN pg_namespace n ON n.oid = r.relnamespace WHERE n.nspname = current_schema()";

/// Returns 1 on a primary and 0 on a standby.
pub(crate) const IS_PRIMARY: &str = "SELECT CASE WHEN pg_is_in_recovery() THEN 0 ELSE 1 END";

/// Takes the advisory lock named `$1` until the end of the transaction.
pub(crate) const ADVISORY_LOCK: &str = "SELECT CAST(1 AS BIGINT) FROM pg_advisory_xact_lock(hashtext($1))";

/// Returns the name and epoch of each lease that the owner `$2` holds, among those on the lines of `$1`. They cannot change
/// until the end of the transaction.
pub(crate) const LOCK_LEASES: &str =
    "SELECT name, epoch FROM lease WHERE name = ANY (string_to_array($1, chr(10))) AND owner = $2 ORDER BY name FOR SHARE";

/// Sends each row as a notification on the channel `$2`.
pub(crate) const NOTIFY: &str = "SELECT COUNT(pg_notify($2, value ->> 0)) FROM {rows}";

/// Terminates this user's sessions with the tag `$1` whose transaction is over five seconds old, unless that is the caller's own
/// tag `$2`.
pub(crate) const TERMINATE_STALLED: &str = "SELECT COUNT(pg_terminate_backend(pid)) FROM pg_stat_activity \
     WHERE datname = current_database() AND usename = session_user AND right(application_name, length($1)) = $1 AND $1 <> $2 \
     AND xact_start < now() - INTERVAL '5 seconds'";

/// Writes only to the WAL. A primary allows this even in a read-only session, so the statement returns no row there.
pub(crate) const WRITE_TO_WAL: &str = "SELECT CAST(pg_logical_emit_message(true, 'civilhub', 'ready') AS TEXT) \
     WHERE current_setting('transaction_read_only') = 'off'";

/// Returns the SQL expression for the database's clock, in Unix milliseconds.
pub(crate) fn now(backend: Backend) -> &'static str {
    match backend {
        Backend::Sqlite => "CAST((julianday('now') - 2440587.5) * 86400000 AS BIGINT)",
        Backend::Postgres => "CAST(EXTRACT(EPOCH FROM clock_timestamp()) * 1000 AS BIGINT)",
    }
}

/// Returns the query that yields a row if the table `$1` exists.
pub(crate) fn table_exists(backend: Backend) -> &'static str {
    match backend {
        Backend::Sqlite => "SELECT name FROM sqlite_master WHERE name = $1",
        Backend::Postgres => "SELECT $1 WHERE to_regclass($1) IS NOT NULL",
    }
}
