//! Classifies database errors by their error codes. The database's own messages may quote row values and are not passed on.

use sqlx::{error::DatabaseError, migrate::MigrateError, postgres::PgDatabaseError};

use super::setup::MISCONFIGURED;
use errors::{Code, Fault};
use urls::multi_host;

/// The database is unreachable or timed out.
pub const UNREACHABLE: Code = Code::new(8001);
/// A statement failed: the schema is older than the binary, the disk is full, or the data is damaged.
pub const FAILED: Code = Code::new(8002);
/// A write conflicted with a concurrent transaction and was rolled back. Read again and retry.
pub const WRITE_CONFLICT: Code = Code::new(8003);

/// The database's disk is full or failing. The transaction was rolled back and can be retried once the disk is fixed.
pub const NO_ROOM: Code = Code::new(8004);

/// A connection pooler gives each transaction a different connection, or rejects the hub's login parameters.
pub const POOLED: Code = Code::new(8006);

/// The reason why a SQLite database is [unreachable](Error::Unreachable) until the next start.
pub const FILE_GONE: &str = "its file or its `-wal` file was removed, moved or replaced while the hub was running";

pub(super) const READ_ONLY: &str = "it is read-only, like a standby or a paused recovery (code 25006)";
const SERVER_TIMEOUT: &str = "the server cancelled the statement, as it does on a server-side timeout";
const INVALID_URL: &str = "the URL is invalid";
const UNUSABLE_URL: &str = "its URL is unusable";
const LOGIN_REJECTED: &str = "authentication failed";
const NO_DATABASE: &str = "the server has no database of that name";
/// A pool keeps retrying while the server is down or full, and finally reports only a timeout.
const NO_CONNECTION: &str = "timed out waiting for a connection";
const MISSING_OBJECT: &str = "a table, column or permission is missing";
/// Prepared statement names are per connection, so behind a pooler another client's statement may run.
const STATEMENT_MISMATCH: &str = "the result does not match the statement that was sent";
const DAMAGED: &str = "the database file is damaged";

/// A database error.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{UNREACHABLE}: the database is not reachable: {0}")]
    Unreachable(String),
    #[error("{FAILED}: a statement failed: {0}")]
    Failed(String),
    #[error("{WRITE_CONFLICT}: conflict with a concurrent write: {0}")]
    Conflict(String),
    #[error("{FAILED}: the migration failed: {0}")]
    Migration(String),
    #[error("{NO_ROOM}: the database cannot write to its disk: {0}")]
    NoRoom(String),
    /// The database, its content or the data to be written is incompatible with this hub. The inner error has its own code.
    #[error("{0}")]
    Incompatible(Box<Fault>),
}

impl Error {
    /// Returns whether the error is caused by the database and not by any record, so that a retry succeeds once the database
    /// is fixed.
    pub fn is_infrastructure_error(&self) -> bool {
        match self {
            Self::Unreachable(_) | Self::NoRoom(_) => true,
            Self::Failed(reason) => reason.starts_with(MISSING_OBJECT),
            Self::Incompatible(fault) => [POOLED, MISCONFIGURED].contains(&fault.code),
            Self::Conflict(_) | Self::Migration(_) => false,
        }
    }

    pub fn fault(&self) -> Fault {
        match self {
            Self::Unreachable(reason) => Fault::new(UNREACHABLE, self.to_string()).hint(hint_for(reason)),
            Self::Conflict(_) => Fault::new(WRITE_CONFLICT, self.to_string()).hint("try again"),
            Self::NoRoom(_) => Fault::new(NO_ROOM, self.to_string())
                .hint("free up space on the database's disk, and the hub resumes automatically"),
            Self::Incompatible(fault) => Fault::clone(fault),
            Self::Failed(reason) if reason.starts_with(DAMAGED) => {
                Fault::new(FAILED, self.to_string()).hint("restore the database from a complete backup")
            }
            Self::Failed(reason) if reason.starts_with(STATEMENT_MISMATCH) => Fault::new(FAILED, self.to_string())
                .hint("behind PgBouncer, set `pool_mode = session`, otherwise run `civilhub migrate`"),
            _ => Fault::new(FAILED, self.to_string()).hint("run `civilhub migrate` and check disk space"),
        }
    }
}

/// Returns the operator hint for an unreachable database, chosen by how the error `message` begins.
fn hint_for(message: &str) -> &'static str {
    let hints = [
        (multi_host::UNREADABLE, multi_host::SERVER_LOG_HINT),
        (
            FILE_GONE,
            "free up disk space, put back a moved database file but not its `-wal`, then stop the hub (do not kill it) and \
             start it again",
        ),
        (READ_ONLY, "promote it, or point `store.url` at the primary"),
        (SERVER_TIMEOUT, "check which sessions hold locks, and raise `lock_timeout` and `statement_timeout` for the hub's user"),
        (INVALID_URL, "correct `store.url`, and write a `%` in the password as `%25`"),
        (UNUSABLE_URL, multi_host::FIX_URL_HINT),
        (LOGIN_REJECTED, "check the user and password in `store.url` (write `%` as `%25`), and the server's pg_hba.conf"),
        (NO_DATABASE, "create the database (`createdb`), or correct its name in `store.url`"),
        (NO_CONNECTION, "check `store.url`, that the server is running, and that it has a connection left (`civilhub doctor`)"),
    ];
    let matching = hints.into_iter().find(|(reason, _)| message.starts_with(*reason));
    matching.map_or("check `store.url` and that the server is running", |(_, hint)| hint)
}

/// Returns the reason if PostgreSQL rejected the login or the database name, where retrying would not help.
pub(super) fn login_rejection(error: &sqlx::Error) -> Option<&'static str> {
    match error.as_database_error()?.code().as_deref()? {
        "28000" | "28P01" => Some(LOGIN_REJECTED),
        "3D000" => Some(NO_DATABASE),
        _ => None,
    }
}

/// Returns an explanation if the connection error was caused by the database URL's TLS settings or certificate files, and
/// `None` otherwise.
pub(super) fn unusable(error: &sqlx::Error) -> Option<&'static str> {
    match error {
        sqlx::Error::Configuration(_) | sqlx::Error::Io(_) | sqlx::Error::Tls(_) => {
            multi_host::explain_tls_error(&error.to_string())
        }
        _ => None,
    }
}

impl From<sqlx::Error> for Error {
    fn from(error: sqlx::Error) -> Self {
        if let Some(reason) = unusable(&error) {
            return Self::Unreachable(format!("{UNUSABLE_URL}: {reason}"));
        }
        match &error {
            sqlx::Error::Configuration(cause) => Self::Unreachable(format!("{INVALID_URL}: {cause}")),
            sqlx::Error::PoolTimedOut => Self::Unreachable(NO_CONNECTION.to_owned()),
            sqlx::Error::Io(_) | sqlx::Error::Tls(_) | sqlx::Error::PoolClosed | sqlx::Error::WorkerCrashed => {
                Self::Unreachable(error.to_string())
            }
            sqlx::Error::Protocol(text) if multi_host::is_unreadable(text) => {
                Self::Unreachable(multi_host::UNREADABLE.to_owned())
            }
            // A database error's detail may quote row values, so only its code and constraint leave this module.
            sqlx::Error::Database(database) => {
                if let Some(misconfiguration) = ServerMisconfiguration::of(&**database) {
                    return Self::Incompatible(Box::new(misconfiguration.fault()));
                }
                let code = database.code().unwrap_or_default();
                if let Some(reason) = login_rejection(&error) {
                    return Self::Unreachable(format!("{reason} (code {code})"));
                }
                let text = format!("code {code}, constraint {}", database.constraint().unwrap_or("none"));
                match &*code {
                    "25006" => Self::Unreachable(READ_ONLY.to_owned()),
                    code if is_timeout(code) => Self::Unreachable(format!("{SERVER_TIMEOUT} (code {code})")),
                    code if is_unavailable(code) => Self::Unreachable(text),
                    code if is_conflict(code) || database.is_unique_violation() => Self::Conflict(text),
                    code if is_no_room(code) => Self::NoRoom(text),
                    code if is_missing_object(code, database.message()) => Self::Failed(format!("{MISSING_OBJECT} ({text})")),
                    code if is_damaged(code) => Self::Failed(format!("{DAMAGED} ({text})")),
                    "22P03" => Self::Failed(format!("{STATEMENT_MISMATCH} ({text})")),
                    _ => Self::Failed(text),
                }
            }
            sqlx::Error::Decode(_) | sqlx::Error::ColumnDecode { .. } => Self::Failed(format!("{STATEMENT_MISMATCH} ({error})")),
            _ => Self::Failed(error.to_string()),
        }
    }
}

/// Connection and disk errors during a migration keep their own codes.
impl From<MigrateError> for Error {
    fn from(error: MigrateError) -> Self {
        let text = error.to_string();
        let (MigrateError::Execute(cause) | MigrateError::ExecuteMigration(cause, _)) = error else {
            return Self::Migration(text);
        };
        match Self::from(cause) {
            Self::Failed(reason) if reason.starts_with(DAMAGED) || reason.starts_with(STATEMENT_MISMATCH) => Self::Failed(reason),
            Self::Failed(_) | Self::Conflict(_) => Self::Migration(text),
            other => other,
        }
    }
}

/// Returns whether the code is a write conflict: PostgreSQL's serialization failure or deadlock, or SQLite's busy database or
/// stale snapshot.
fn is_conflict(code: &str) -> bool {
    matches!(code, "40001" | "40P01" | "5" | "517")
}

/// Returns whether a database error means that a table, column or permission is missing, which no record's content can cause.
/// SQLite uses one code for this and much else, so its English-only `message` is matched.
fn is_missing_object(code: &str, message: &str) -> bool {
    match code {
        "1" => message.starts_with("no such ") || message.starts_with("table ") && message.contains(" has no column named "),
        _ => matches!(code, "42P01" | "42703" | "42501"),
    }
}

/// Returns whether the code means a full, failing or read-only disk. For SQLite these are 8, 10 and 13 in the low byte (778
/// is 10 + 3 × 256). For PostgreSQL they are 53100 and the I/O class 58.
fn is_no_room(code: &str) -> bool {
    match code.len() {
        5 => code == "53100" || code.starts_with("58"),
        _ => code.parse::<u32>().is_ok_and(|code| matches!(code & 0xff, 8 | 10 | 13)),
    }
}

/// Returns whether the code is SQLite's 11 or 26: a corrupt page or file. PostgreSQL's codes have five characters.
fn is_damaged(code: &str) -> bool {
    code.len() < 5 && code.parse::<u32>().is_ok_and(|code| matches!(code & 0xff, 11 | 26))
}

/// A setting that prevents the hub from using a running PostgreSQL server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ServerMisconfiguration {
    #[error("a connection pooler between the hub and PostgreSQL gives each transaction a different connection")]
    Pooler,
    #[error("a connection pooler between the hub and PostgreSQL rejects the parameter `extra_float_digits`")]
    Parameter,
    #[error("the user has no permission to connect to the database")]
    NoPermission,
}

impl ServerMisconfiguration {
    pub(super) fn of(error: &dyn DatabaseError) -> Option<Self> {
        match error.code().as_deref()? {
            // A prepared statement already exists or has disappeared. Each connection has its own.
            "42P05" | "26000" => Some(Self::Pooler),
            // The statement is another client's, with different parameters or columns.
            "08P01" if matches!(routine(error), Some("exec_bind_message" | "PortalSetResultFormat")) => Some(Self::Pooler),
            // PgBouncer uses one code for all rejections.
            "08P01" if error.message().contains("extra_float_digits") => Some(Self::Parameter),
            "42501" if routine(error) == Some("CheckMyDatabase") => Some(Self::NoPermission),
            _ => None,
        }
    }

    /// Converts this PgBouncer misconfiguration or missing `CONNECT` permission to a user-facing error, with a hint on how to
    /// fix it.
    pub fn fault(self) -> Fault {
        let (code, hint) = match self {
            Self::Pooler => (
                POOLED,
                "set `pool_mode = session` in PgBouncer for the hub's database, or point `store.url` directly at the server",
            ),
            Self::Parameter => (
                POOLED,
                "set `ignore_startup_parameters = extra_float_digits` in PgBouncer, or point `store.url` directly at the server",
            ),
            Self::NoPermission => (MISCONFIGURED, "as the database's owner, run `GRANT CONNECT ON DATABASE … TO …`"),
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}

/// Returns the PostgreSQL routine that raised an error. Unlike the message, it does not depend on the language.
pub(super) fn routine(error: &dyn DatabaseError) -> Option<&str> {
    error.try_downcast_ref::<PgDatabaseError>()?.routine()
}

/// Returns whether the code means that the database is unavailable: SQLite's 14 (cannot open the file), or these SQLSTATE
/// classes: connection (08), authentication (28), no such database (3D), too many connections or no memory (53), and server
/// stopping or starting (57P).
fn is_unavailable(code: &str) -> bool {
    code == "14" || code.len() == 5 && ["08", "28", "3D", "57P", "53300", "53200"].iter().any(|class| code.starts_with(class))
}

/// Returns whether the code is one of PostgreSQL's timeouts (statement, lock, idle transaction or transaction), which are
/// treated like the hub's own.
fn is_timeout(code: &str) -> bool {
    matches!(code, "57014" | "55P03" | "25P03" | "25P04")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_only_server_hint_suggests_promotion() {
        assert!(Error::Unreachable(READ_ONLY.to_owned()).fault().to_string().contains("promote it"));
    }

    #[test]
    fn server_timeout_hint_names_the_timeout_settings() {
        assert_eq!(["57014", "55P03", "57P01", "23505"].map(is_timeout), [true, true, false, false]);
        assert!(Error::Unreachable(format!("{SERVER_TIMEOUT} (code 57014)")).fault().to_string().contains("`statement_timeout`"));
    }

    #[test]
    fn decode_error_hint_names_the_pooler() {
        assert!(Error::from(sqlx::Error::Decode("16 bytes".into())).fault().to_string().contains("`pool_mode = session`"));
    }

    /// The file still opens, because its header page is intact.
    #[tokio::test]
    async fn damaged_page_hint_suggests_a_restore() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("hub.db");
        let url = settings::sqlite::url(&file);
        let store = crate::Store::open(&url).await.unwrap();
        store.write("CREATE TABLE one (n BIGINT)", &[]).await.unwrap();
        store.read("PRAGMA wal_checkpoint(TRUNCATE)", &[]).await.unwrap();
        store.close().await;
        let mut bytes = std::fs::read(&file).unwrap();
        bytes[4096..8192].fill(0xff);
        std::fs::write(&file, bytes).unwrap();
        let store = crate::Store::open(&url).await.unwrap();
        let message = store.read("SELECT n FROM one", &[]).await.err().unwrap().fault().to_string();
        assert!(message.contains("from a complete backup") && !message.contains("migrate"), "{message}");
        assert_eq!(["779", "26", "13", "22027"].map(is_damaged), [true, true, false, false]);
    }

    #[test]
    fn pool_timeout_hint_mentions_the_connection_limit() {
        assert!(Error::from(sqlx::Error::PoolTimedOut).fault().to_string().contains("a connection left"));
    }

    #[test]
    fn classifies_connection_and_disk_error_codes() {
        for code in ["14", "08006", "28P01", "3D000", "57P01", "53300"] {
            assert!(is_unavailable(code), "{code}");
        }
        // SQLite's codes are short numbers. Class 53 also includes a full disk, which a retry does not fix.
        for code in ["23505", "22P05", "53100", "5", "787", ""] {
            assert!(!is_unavailable(code), "{code}");
        }
        // 778 is a SQLite write error (10), and 787 is a foreign key violation.
        for (code, expected) in [("13", true), ("778", true), ("53100", true), ("58030", true), ("787", false), ("23505", false)]
        {
            assert_eq!(is_no_room(code), expected, "{code}");
        }
    }
}
