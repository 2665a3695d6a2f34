//! Native sqlx drivers for source databases: SQLite, MySQL and PostgreSQL.

use std::{
    str::FromStr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::{Stream, TryStreamExt, future::BoxFuture};
use sqlx::{
    Any, AnyPool, AssertSqlSafe, Database, Decode, Executor, MySql, MySqlPool, Row, Sqlite, SqlitePool, ValueRef,
    any::{AnyConnectOptions, AnyRow, AnyTypeInfoKind},
    mysql::{MySqlConnectOptions, MySqlDatabaseError},
    pool::{PoolConnection, PoolOptions},
    sqlite::SqliteConnectOptions,
};
use tokio_util::sync::CancellationToken;

use super::{
    catalogue,
    dialect::Dialect,
    driver::{CONNECT_TIMEOUT, LOGIN_REFUSED, NOT_UTF8_TEXT, STATEMENT_TIMEOUT, login_refused, unreachable},
    query::Query,
    table::QueryResult,
};
use crate::{BATCH_BYTES, Error, REFUSED, UNREACHABLE, login_backoff::Account};
use db::health::Incompatibility;
use errors::{Code, Fault};
use mapping::data::PackedStrings;
use urls::multi_host;

mod mysql;
mod sqlite;

/// The database server offers no TLS version that the hub accepts.
const TLS_TOO_OLD: Code = Code::new(2111);
/// The database server asks for an authentication method that the driver does not implement.
const UNSUPPORTED_AUTHENTICATION: Code = Code::new(2112);

/// Maximum number of pooled connections per source.
const CONNECTIONS: u32 = 2;
/// The idle time after which a connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a released connection may stay unresponsive if the server may have no statement timeout. Its statement may still
/// be running, and the next one would run in parallel.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(600);
/// Maximum number of parameters of a cached prepared statement. Larger statements list the parents of one page and are rarely
/// reused. Each would hold about 0.5 MB here or on the server.
const MAX_CACHED_PARAMS: usize = 32;
/// The SQLite `cache_size` pragma, where a negative value means KiB. It is small because rows are read once and each object
/// has its own connections.
const CACHE: &str = "-512";
/// Number of SQLite VM steps (about a millisecond) between checks for cancellation.
const CANCEL_CHECK_STEPS: i32 = 50_000;
/// PostgreSQL's SQLSTATE for a missing comparison operator. [`INCOMPARABLE`] is the hint for it.
const NO_OPERATOR: &str = "42883";
/// PostgreSQL's `character_not_in_repertoire`.
const INVALID_ENCODING: &str = "22021";
const GBK_VIEW_HINT: &str = "read a view that converts each such column: \
    `convert_from(convert(convert_to(name, 'SQL_ASCII'), 'GB18030', 'UTF8'), 'SQL_ASCII') AS name`";
const INCOMPARABLE: &str =
    "a column in `key`, `watermark` or `on` has a type that cannot be compared: read a view that casts it to text";

/// A connection pool shared by its clones. It is created at the first query, so that options can be validated without an
/// async runtime.
#[derive(Clone)]
pub struct NativeDriver {
    pool: Arc<OnceLock<Pool>>,
    options: Options,
    dialect: Dialect,
    account: Account,
}

/// The connect options per driver. SQLite reports the type of each value, while the others cast to text in SQL.
#[derive(Clone)]
enum Options {
    Sqlite(Box<SqliteConnectOptions>),
    MySql(Box<MySqlConnectOptions>),
    Any(AnyConnectOptions),
}

enum Pool {
    Sqlite(SqlitePool),
    MySql(MySqlPool),
    Any(AnyPool),
}

/// A pooled connection with a timeout for its release. sqlx would wait indefinitely, so a connection dropped without a TCP
/// reset would keep its pool slot, with MySQL forever.
struct ConnectionGuard<DB: Database>(PoolConnection<DB>, Duration);

impl<DB: Database> Drop for ConnectionGuard<DB> {
    fn drop(&mut self) {
        let (release, limit) = (Box::pin(self.0.return_to_pool()), self.1);
        tokio::spawn(async move { tokio::time::timeout(limit, release).await });
    }
}

impl NativeDriver {
    /// Parses the URL without connecting. Returns `None` if it is invalid.
    pub fn new(url: &str, dialect: Dialect) -> Option<Self> {
        let options = match dialect {
            Dialect::Sqlite => {
                let url = if url.contains('?') { url.to_owned() } else { format!("{url}?mode=ro") };
                Options::Sqlite(Box::new(SqliteConnectOptions::from_str(&url).ok()?.pragma("cache_size", CACHE)))
            }
            Dialect::MySql | Dialect::OldMySql => Options::MySql(Box::new(mysql::options(url, dialect)?)),
            _ => {
                sqlx::any::install_default_drivers();
                Options::Any(AnyConnectOptions::from_str(&multi_host::for_client(url)).ok()?)
            }
        };
        let user = match &options {
            Options::Sqlite(_) => "",
            Options::MySql(options) => options.get_username(),
            Options::Any(options) => options.database_url.username(),
        };
        let account = Account::new(user, &[url], |fault| fault.code == LOGIN_REFUSED);
        Some(Self { pool: Arc::default(), options, dialect, account })
    }

    fn pool(&self) -> &Pool {
        let dialect = self.dialect;
        self.pool.get_or_init(|| match &self.options {
            Options::Sqlite(options) => Pool::Sqlite(
                pool_options::<Sqlite>()
                    // Do not reuse connections. They would keep reading a file that an export has replaced.
                    .after_release(|_, _| Box::pin(async { Ok(false) }))
                    .after_connect(move |connection, _| {
                        let session = sqlx::raw_sql(AssertSqlSafe(catalogue::session(dialect, "").join("; ")));
                        Box::pin(async move { connection.execute(session).await.map(drop) })
                    })
                    .connect_lazy_with(SqliteConnectOptions::clone(options)),
            ),
            Options::MySql(options) => Pool::MySql(
                pool_options::<MySql>()
                    .after_connect(move |connection, _| mysql::begin_session(connection, dialect))
                    .connect_lazy_with(MySqlConnectOptions::clone(options)),
            ),
            Options::Any(options) => Pool::Any(
                pool_options::<Any>()
                    .after_connect(move |connection, _| {
                        let session = sqlx::raw_sql(AssertSqlSafe(catalogue::session(dialect, "").join("; ")));
                        Box::pin(async move { connection.execute(session).await.map(drop) })
                    })
                    .connect_lazy_with(options.clone()),
            ),
        })
    }

    /// Runs a query that selects `columns` columns, all as strings. Stops early with `complete` set to false if the result
    /// exceeds 16 MiB. A timeout gives a retryable error.
    pub async fn fetch(&self, query: Query, columns: usize) -> Result<QueryResult, Error> {
        let (sql, is_cached) = (AssertSqlSafe(query.sql), query.args.len() <= MAX_CACHED_PARAMS);
        let work = async {
            match self.pool() {
                Pool::Sqlite(pool) => {
                    let statement = query.args.into_iter().fold(sqlx::query::<Sqlite>(sql), |statement, arg| statement.bind(arg));
                    let cancel = CancellationToken::new();
                    let _waiting = cancel.clone().drop_guard();
                    let mut connection = acquire_cancellable(pool, cancel).await.map_err(|error| classify(&error))?;
                    collect(statement.persistent(is_cached).fetch(&mut *connection), |row| sqlite::texts(row, columns)).await
                }
                Pool::MySql(pool) => {
                    let statement = query.args.into_iter().fold(sqlx::query::<MySql>(sql), |statement, arg| statement.bind(arg));
                    let connection = self.account.log_in(acquire(pool)).await?;
                    let mut guard = ConnectionGuard(connection, RELEASE_TIMEOUT);
                    collect(statement.persistent(is_cached).fetch(&mut *guard.0), |row| mysql::texts(row, columns)).await
                }
                Pool::Any(pool) => {
                    let statement = query.args.into_iter().fold(sqlx::query::<Any>(sql), |statement, arg| statement.bind(arg));
                    let connection = self.account.log_in(acquire(pool)).await?;
                    let mut guard = ConnectionGuard(connection, STATEMENT_TIMEOUT);
                    collect(statement.persistent(is_cached).fetch(&mut *guard.0), |row| row_to_strings(row, columns)).await
                }
            }
        };
        match tokio::time::timeout(STATEMENT_TIMEOUT, work).await {
            Ok(done) => done,
            Err(_) => Err(unreachable(format!("the database did not respond within {} s", STATEMENT_TIMEOUT.as_secs()))),
        }
    }
}

fn pool_options<DB: Database>() -> PoolOptions<DB> {
    PoolOptions::new().max_connections(CONNECTIONS).acquire_timeout(CONNECT_TIMEOUT).idle_timeout(IDLE_TIMEOUT)
}

/// MySQL and MariaDB error numbers for rejected logins outside SQLSTATE class 28: database or host not allowed, or account
/// locked.
const MYSQL_LOGIN_ERRORS: [u16; 6] = [1044, 1130, 3118, 3955, 4150, 4151];

/// Acquires a pooled connection, and reports a rejected login as its own error. SQLSTATE class 28 means a login failure only
/// here, because MySQL also uses it for a view whose owner no longer exists.
fn acquire<DB: Database>(pool: &sqlx::Pool<DB>) -> BoxFuture<'_, Result<PoolConnection<DB>, Error>> {
    Box::pin(async move {
        db::poll_eagerly(pool.acquire()).await.map_err(|error| {
            let Some(database) = error.as_database_error() else { return classify(&error) };
            let code = database.code().unwrap_or_default().into_owned();
            match database.try_downcast_ref::<MySqlDatabaseError>().map(MySqlDatabaseError::number) {
                Some(number) if MYSQL_LOGIN_ERRORS.contains(&number) => login_refused(&format!("number {number}")),
                _ if code.starts_with("28") => login_refused(&format!("code {code}")),
                _ => classify(&error),
            }
        })
    })
}

/// Acquires an SQLite connection whose queries are interrupted when `cancel` is cancelled.
///
/// SQLite runs on its own thread and would otherwise continue. While it reads, the legacy system cannot write to a file that is
/// not in WAL mode.
fn acquire_cancellable(
    pool: &SqlitePool,
    cancel: CancellationToken,
) -> BoxFuture<'_, Result<PoolConnection<Sqlite>, sqlx::Error>> {
    Box::pin(async move {
        let mut connection = pool.acquire().await?;
        connection.lock_handle().await?.set_progress_handler(CANCEL_CHECK_STEPS, move || !cancel.is_cancelled());
        Ok(connection)
    })
}

async fn collect<R>(
    mut rows: impl Stream<Item = Result<R, sqlx::Error>> + Unpin,
    texts: impl Fn(&R) -> Result<PackedStrings, sqlx::Error>,
) -> Result<QueryResult, Error> {
    let (mut result, mut bytes) = (QueryResult::empty(), 0);
    while let Some(row) = rows.try_next().await.map_err(|error| classify(&error))? {
        let row = texts(&row).map_err(|error| classify(&error))?;
        bytes += row.all().len();
        result.rows.push(row);
        if bytes > BATCH_BYTES {
            result.complete = false;
            break;
        }
    }
    Ok(result)
}

/// Reads a row whose values the database has cast to strings. MariaDB gives some of them a binary type.
fn row_to_strings(row: &AnyRow, columns: usize) -> Result<PackedStrings, sqlx::Error> {
    let mut texts = PackedStrings::with_capacity(columns, 16 * columns);
    for column in 0..columns {
        let value = row.try_get_raw(column)?;
        let text = match value.type_info().kind() {
            _ if value.is_null() => None,
            AnyTypeInfoKind::Blob => {
                let bytes = <&[u8] as Decode<Any>>::decode(value).map_err(sqlx::Error::Decode)?;
                Some(std::str::from_utf8(bytes).unwrap_or(NOT_UTF8_TEXT))
            }
            _ => Some(<&str as Decode<Any>>::decode(value).map_err(sqlx::Error::Decode)?),
        };
        texts.push(text);
    }
    Ok(texts)
}

/// Classifies a database error. Name, permission and syntax errors are permanent, and all others are retryable. Only the
/// error code is passed on, because messages may quote values.
fn classify(error: &sqlx::Error) -> Error {
    if let Some(cause) = Incompatibility::of(error) {
        let code = match cause {
            Incompatibility::Tls => TLS_TOO_OLD,
            Incompatibility::Authentication => UNSUPPORTED_AUTHENTICATION,
        };
        return Error::Refused(Fault::new(code, cause.to_string()).hint(cause.hint()));
    }
    if matches!(error, sqlx::Error::Configuration(_) | sqlx::Error::Io(_) | sqlx::Error::Tls(_))
        && let Some(reason) = multi_host::explain_tls_error(&error.to_string())
    {
        return Error::Unreachable(
            Fault::new(UNREACHABLE, format!("`url` cannot be used: {reason}")).hint(multi_host::FIX_URL_HINT),
        );
    }
    match error {
        sqlx::Error::Database(database) => {
            let code = database.code().unwrap_or_default().into_owned();
            if code == INVALID_ENCODING {
                let fault = Fault::new(REFUSED, "the database holds text that is not UTF-8, as with GBK in a SQL_ASCII database");
                return Error::Refused(fault.hint(GBK_VIEW_HINT));
            }
            let is_permanent = ["28", "42", "3D", "3F"].iter().any(|class| code.len() == 5 && code.starts_with(class))
                || code == "1"
                || code == "26";
            if is_permanent {
                let fault = Fault::new(REFUSED, format!("the database rejected the statement, code {code}"));
                let hint =
                    if code == NO_OPERATOR { INCOMPARABLE } else { "check the account's permissions, `table` and `columns`" };
                return Error::Refused(fault.hint(hint));
            }
            unreachable(format!("the database failed, code {code}"))
        }
        sqlx::Error::PoolTimedOut => unreachable(format!("no connection within {} s", CONNECT_TIMEOUT.as_secs())),
        sqlx::Error::Io(error) => unreachable(match multi_host::certificate_rejection(&error.to_string()) {
            Some(reason) => format!("the server's certificate was rejected: {reason}"),
            None => format!("the connection failed: {}", error.kind()),
        }),
        // The server may be starting, or out of connections.
        sqlx::Error::Protocol(text) if multi_host::is_unreadable(text) => {
            Error::Unreachable(Fault::new(UNREACHABLE, multi_host::UNREADABLE).hint(multi_host::SERVER_LOG_HINT))
        }
        sqlx::Error::Tls(_) => unreachable("the TLS connection failed".to_owned()),
        sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => Error::Refused(
            Fault::new(REFUSED, "a database value cannot be read as text").hint("use `columns` to exclude the column"),
        ),
        _ => unreachable("the database client failed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use sqlx::{Connection, any::AnyPoolOptions};

    use super::*;

    #[test]
    fn non_utf_8_server_error_points_to_the_server_log() {
        let error = sqlx::Error::Protocol("Postgres returned a non-UTF-8 string for its error message.".to_owned());
        std::assert_matches!(classify(&error), Error::Unreachable(fault) if fault.message == multi_host::UNREADABLE);
    }

    #[test]
    fn misspelt_ssl_mode_error_lists_the_valid_modes() {
        let error = "verify_full".parse::<sqlx::postgres::PgSslMode>().unwrap_err();
        std::assert_matches!(classify(&error), Error::Unreachable(fault) if fault.message.contains("`verify-full`"));
    }

    /// A file locked by another connection simulates an unresponsive server.
    #[tokio::test]
    async fn unresponsive_connection_frees_its_pool_slot() {
        sqlx::any::install_default_drivers();
        let dir = tempfile::tempdir().unwrap();
        let url = format!("sqlite://{}?mode=rwc", dir.path().join("old.db").display());
        let pool = AnyPoolOptions::new().max_connections(2).connect(&url).await.unwrap();
        let short = Duration::from_millis(100);
        let (mut holder, mut guard) = (pool.acquire().await.unwrap(), ConnectionGuard(pool.acquire().await.unwrap(), short));
        sqlx::query("PRAGMA busy_timeout = 60000").execute(&mut *guard.0).await.unwrap();
        sqlx::query("BEGIN IMMEDIATE").execute(&mut *holder).await.unwrap();
        assert!(tokio::time::timeout(short, sqlx::query("BEGIN IMMEDIATE").execute(&mut *guard.0)).await.is_err());
        drop(guard);
        pool.acquire().await.unwrap();
    }

    /// Otherwise the legacy system could not write to its own file.
    #[tokio::test]
    async fn cancelled_statement_releases_its_file_lock() {
        let dir = tempfile::tempdir().unwrap();
        let url = format!("sqlite://{}?mode=rwc", dir.path().join("old.db").display());
        let mut system = sqlx::SqliteConnection::connect(&url).await.unwrap();
        sqlx::raw_sql("CREATE TABLE t AS SELECT 1 AS a; PRAGMA busy_timeout = 200").execute(&mut system).await.unwrap();
        let native = NativeDriver::new(&url, Dialect::Sqlite).unwrap();
        let query = |sql: &str| Query { sql: sql.to_owned(), args: Vec::new() };
        let endless = query("WITH RECURSIVE n(a) AS (SELECT a FROM t UNION ALL SELECT a FROM n) SELECT COUNT(*) FROM n");
        let is_held = async {
            while sqlx::raw_sql("BEGIN EXCLUSIVE; COMMIT").execute(&mut system).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::select! {
            biased;
            _ = Box::pin(native.fetch(endless, 1)) => panic!("the query ended before it locked the file"),
            () = is_held => {}
        }
        sqlx::raw_sql("PRAGMA busy_timeout = 20000; UPDATE t SET a = 2").execute(&mut system).await.unwrap();
        assert_eq!(native.fetch(query("SELECT a FROM t"), 1).await.unwrap().value(), Some("2"));
    }

    #[tokio::test]
    async fn statements_with_many_parameters_are_not_cached() {
        let native = NativeDriver::new("sqlite:?mode=memory", Dialect::Sqlite).unwrap();
        for count in 40..80 {
            let sql = format!("SELECT '7' IN ({})", vec!["?"; count].join(", "));
            let query = Query { sql, args: vec![Some("7".to_owned()); count] };
            assert_eq!(native.fetch(query, 1).await.unwrap().value(), Some("1"));
        }
        let Pool::Sqlite(pool) = native.pool() else { unreachable!() };
        let both = [pool.acquire().await.unwrap(), pool.acquire().await.unwrap()];
        assert!(both.iter().map(|connection| connection.cached_statements_size()).sum::<usize>() < 10);
    }
}
