//! The worker thread that owns an ODBC connection and makes all driver calls.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc::{Receiver, RecvTimeoutError, Sender, channel},
    },
    time::{Duration, Instant},
};

use odbc_api::{
    Connection, ConnectionOptions, Cursor, CursorRow, environment,
    handles::Record,
    parameter::{VarWCharArray, VarWCharBox},
};

use super::{Login, ODBC_DRIVER, ODBC_MISSING};
use crate::{
    BATCH_BYTES, Error, REFUSED,
    sql::{
        ROW_BYTES, catalogue,
        dialect::Dialect,
        driver::{CONNECT_TIMEOUT, STATEMENT_TIMEOUT, login_refused, unreachable},
        query::Query,
        table::QueryResult,
    },
};
use errors::Fault;
use mapping::data::PackedStrings;

/// The timeout for one call to the thread. It covers connecting and querying, so that the driver's own timeouts fire first.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(CONNECT_TIMEOUT.as_secs() + STATEMENT_TIMEOUT.as_secs() + 5);
/// The idle time after which the connection is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A call that fails within this time may have used a connection closed by the server, and is retried once. [`CALL_TIMEOUT`]
/// allows for it.
const STALE_CONNECTION_WINDOW: Duration = Duration::from_secs(2);
/// Number of UTF-16 units of a value that are read at once.
const PART: usize = 2048;
/// Native error numbers for a wrong user or password in Oracle, MySQL, SQL Server and Dameng, and for a forbidden database in
/// MySQL. Not every driver maps them to SQLSTATE class 28.
const WRONG_LOGIN: [i32; 5] = [1017, 1044, 1045, 18_456, -2501];
/// Message fragments for a wrong password: from PostgreSQL in English and Chinese, and from openGauss. Their drivers use one
/// state and number for all connection failures.
const WRONG_LOGIN_WORDS: [&str; 3] = ["authentication failed", "认证失败", "Invalid username/password"];

/// A request to the worker thread.
pub enum Work {
    Query(Query, usize),
    Columns {
        schema: String,
        table: String,
    },
    /// Get the product name of the database.
    Name,
}

pub struct Job {
    pub work: Work,
    pub reply: tokio::sync::oneshot::Sender<Result<QueryResult, Error>>,
}

/// The handle of a worker thread. Dropping it ends the thread after its last call.
pub struct Worker(Sender<Job>);

impl Worker {
    pub fn start(login: Arc<Login>, hanging: Arc<AtomicUsize>) -> Result<Self, Error> {
        let (send, receive) = channel();
        hanging.fetch_add(1, Ordering::AcqRel);
        let counted = ThreadCountGuard(hanging);
        let started = std::thread::Builder::new().name("odbc".to_owned()).spawn(move || {
            let _counted = counted;
            run(&login, &receive);
        });
        started
            .map(|_| Self(send))
            .map_err(|error| unreachable(format!("cannot start a thread for the ODBC driver: {}", error.kind())))
    }

    /// Queues a job. Returns false if the thread has ended.
    pub fn send(&self, job: Job) -> bool {
        self.0.send(job).is_ok()
    }
}

/// A guard that decrements the count of live worker threads when dropped.
struct ThreadCountGuard(Arc<AtomicUsize>);

impl Drop for ThreadCountGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

fn run(login: &Login, jobs: &Receiver<Job>) {
    let mut connection = None;
    loop {
        match jobs.recv_timeout(IDLE_TIMEOUT) {
            Ok(job) => {
                let (was_open, began) = (connection.is_some(), Instant::now());
                let mut result = attempt(&mut connection, login, &job.work);
                if was_open && began.elapsed() < STALE_CONNECTION_WINDOW && matches!(result, Err(Error::Unreachable(_))) {
                    result = attempt(&mut connection, login, &job.work);
                }
                let _ = job.reply.send(result);
            }
            Err(RecvTimeoutError::Timeout) => connection = None,
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

fn attempt(slot: &mut Option<Connection<'static>>, login: &Login, request: &Work) -> Result<QueryResult, Error> {
    let result = connected(slot, login).and_then(|connection| work(connection, request));
    // After a failure the connection's state is unknown, so discard it.
    if result.is_err() {
        *slot = None;
    }
    result
}

fn connected<'c>(slot: &'c mut Option<Connection<'static>>, login: &Login) -> Result<&'c Connection<'static>, Error> {
    if slot.is_none() {
        let limit = u32::try_from(CONNECT_TIMEOUT.as_secs()).ok();
        let options = ConnectionOptions { login_timeout_sec: limit, ..ConnectionOptions::default() };
        let environment = environment().map_err(|_| {
            let fault = Fault::new(ODBC_MISSING, "the ODBC driver manager `libodbc.so.2` cannot be loaded");
            Error::Refused(fault.hint("install unixODBC and the database's driver, or use the `-odbc` image"))
        })?;
        let connection =
            environment.connect_with_connection_string(&login.text, options).map_err(|error| classify_connect_error(&error))?;
        let detected = if login.detects_dialect { Dialect::from_product_name(&name(&connection)?) } else { None };
        let dialect = detected.unwrap_or(login.dialect);
        let version = if matches!(dialect, Dialect::MySql | Dialect::OldMySql) {
            fetch(&connection, &Query { sql: catalogue::VERSION.to_owned(), args: Vec::new() }, 1)?
        } else {
            QueryResult::empty()
        };
        for statement in catalogue::session(dialect, version.value().unwrap_or_default()) {
            let failure = connection.execute(statement, (), Some(CONNECT_TIMEOUT.as_secs() as usize)).err();
            if let Some(error) = failure.filter(|error| !is_ignorable_failure(statement, error)) {
                return Err(classify(&error));
            }
        }
        *slot = Some(connection);
    }
    slot.as_ref().ok_or_else(|| unreachable("no connection".to_owned()))
}

/// Returns whether a failed session setup statement can be ignored. Only the `NLS_SORT` statement, which makes Oracle sort by
/// bytes, may fail, and only if the server itself rejected it. Such a server has no language-specific sort order. After a
/// timeout or connection error it may still be Oracle and have one.
fn is_ignorable_failure(statement: &str, error: &odbc_api::Error) -> bool {
    let is_server_reply = |state: &str| !["08", "HYT", "HY008"].iter().any(|class| state.starts_with(class));
    statement == catalogue::SORT_BY_BYTES && state(error).is_some_and(|(state, _)| is_server_reply(&state))
}

fn work(connection: &Connection<'_>, work: &Work) -> Result<QueryResult, Error> {
    match work {
        Work::Query(query, columns) => fetch(connection, query, *columns),
        Work::Columns { schema, table } => columns(connection, schema, table),
        Work::Name => {
            let mut result = QueryResult::empty();
            let mut texts = PackedStrings::default();
            texts.push(Some(&name(connection)?));
            result.rows.push(texts);
            Ok(result)
        }
    }
}

fn name(connection: &Connection<'_>) -> Result<String, Error> {
    connection.database_management_system_name().map_err(|error| classify(&error))
}

fn fetch(connection: &Connection<'_>, query: &Query, columns: usize) -> Result<QueryResult, Error> {
    let parameter = |arg: &Option<String>| arg.as_deref().map_or_else(VarWCharBox::null, VarWCharBox::from_str_slice);
    let parameters: Vec<VarWCharBox> = query.args.iter().map(parameter).collect();
    let limit = Some(STATEMENT_TIMEOUT.as_secs() as usize);
    let done = match parameters.as_slice() {
        [] => connection.execute(&query.sql, (), limit),
        some => connection.execute(&query.sql, some, limit),
    };
    let mut result = QueryResult::empty();
    let Some(mut cursor) = done.map_err(|error| classify(&error))? else { return Ok(result) };
    let mut bytes = 0;
    while let Some(mut row) = cursor.next_row().map_err(|error| classify(&error))? {
        let mut texts = PackedStrings::with_capacity(columns, 0);
        for column in 1..=columns {
            texts.push(cell(&mut row, u16::try_from(column).unwrap_or(u16::MAX))?.as_deref());
        }
        bytes += texts.all().len();
        result.rows.push(texts);
        if bytes > BATCH_BYTES {
            result.complete = false;
            break;
        }
    }
    Ok(result)
}

/// Reads the value in `column` (1-based) as a string, or `None` for NULL. Reading stops beyond the row size limit, and the row
/// is later rejected as too long.
fn cell(row: &mut CursorRow<'_>, column: u16) -> Result<Option<String>, Error> {
    let mut units: Vec<u16> = Vec::new();
    loop {
        let mut part = VarWCharArray::<PART>::NULL;
        row.get_data(column, &mut part).map_err(|error| classify(&error))?;
        let Some(slice) = part.as_slice() else { return Ok(None) };
        units.extend_from_slice(slice);
        if part.is_complete() || units.len() > ROW_BYTES {
            break;
        }
    }
    // An unpaired surrogate becomes the marker for invalid text.
    Ok(Some(String::from_utf16(&units).unwrap_or_else(|_| crate::sql::driver::NOT_UTF8.to_string())))
}

fn columns(connection: &Connection<'_>, schema: &str, table: &str) -> Result<QueryResult, Error> {
    let mut result = QueryResult::empty();
    let mut owner = None;
    let mut statement = connection.preallocate().map_err(|error| classify(&error))?;
    let mut cursor = statement.columns_cursor("", schema, table, "").map_err(|error| classify(&error))?;
    while let Some(mut row) = cursor.next_row().map_err(|error| classify(&error))? {
        // These are ODBC's standard column numbers. Drivers require reading them in ascending order.
        let [schema, found, name, kind] = [cell(&mut row, 2)?, cell(&mut row, 3)?, cell(&mut row, 4)?, cell(&mut row, 6)?];
        // The driver treats the name as a pattern in which `_` matches any character, and every schema may have such a table.
        let same = found.as_deref().is_some_and(|found| found == table);
        if same && *owner.get_or_insert_with(|| schema.clone()) == schema {
            let mut texts = PackedStrings::default();
            [name, kind, found].iter().for_each(|value| texts.push(value.as_deref()));
            result.rows.push(texts);
        }
    }
    Ok(result)
}

/// Classifies a connection error. A missing driver and a rejected login are permanent.
fn classify_connect_error(error: &odbc_api::Error) -> Error {
    let text = error.to_string();
    let mentions_login = WRONG_LOGIN_WORDS.iter().any(|words| text.contains(*words));
    match state(error) {
        Some((state, _)) if state.starts_with("IM") || state == "01000" => {
            let fault = Fault::new(ODBC_DRIVER, format!("the ODBC driver or data source cannot be used, state {state}"));
            Error::Refused(fault.hint("check the names in `url`. `odbcinst -q -d` and `odbcinst -q -s` list what is installed"))
        }
        Some((state, number)) if state.starts_with("28") || WRONG_LOGIN.contains(&number) || mentions_login => {
            login_refused(&format!("state {state}, number {number}"))
        }
        _ => classify(error),
    }
}

/// Classifies a driver error. Name, permission and syntax errors are permanent, and all others are retryable. Only the state
/// and number are passed on, because messages may quote values.
fn classify(error: &odbc_api::Error) -> Error {
    let Some((state, number)) = state(error) else { return unreachable("the ODBC driver failed".to_owned()) };
    if ["28", "42", "3D", "3F", "IM"].iter().any(|class| state.starts_with(class)) {
        let fault = Fault::new(REFUSED, format!("the database rejected the statement, state {state}, number {number}"));
        return Error::Refused(fault.hint("check the account's permissions, `table`, `columns` and `dialect`"));
    }
    unreachable(format!("the database failed, state {state}, number {number}"))
}

fn state(error: &odbc_api::Error) -> Option<(String, i32)> {
    let of = |record: &Record| (record.state.as_str().to_owned(), record.native_error);
    match error {
        odbc_api::Error::Diagnostics { record, .. } => Some(of(record)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use odbc_api::handles::State;

    use super::*;

    /// A wrong password must not be retried within seconds like an unavailable server.
    #[test]
    fn postgres_driver_wrong_password_is_detected_by_its_message() {
        for (words, code) in [
            ("FATAL:  password authentication failed for user \"reader\"", "CH-2078"),
            ("致命错误:  用户 \"reader\" Password 认证失败", "CH-2078"),
            ("FATAL:  too many connections for role \"reader\"", "CH-2001"),
        ] {
            let record = Record { state: State(*b"08001"), native_error: 101, message: words.encode_utf16().collect() };
            let error_text =
                classify_connect_error(&odbc_api::Error::Diagnostics { record, function: "SQLDriverConnect" }).to_string();
            assert!(error_text.starts_with(code) && !error_text.contains("reader"), "{error_text}");
        }
    }

    /// An Oracle-compatible server may lack `NLS_SORT`.
    #[test]
    fn only_a_rejected_nls_sort_statement_is_ignored() {
        let ignorable = |state: &[u8; 5]| {
            let record = Record { state: State(*state), native_error: 1, message: Vec::new() };
            let error = odbc_api::Error::Diagnostics { record, function: "SQLExecDirect" };
            catalogue::session(Dialect::Oracle, "")
                .iter()
                .map(|statement| is_ignorable_failure(statement, &error))
                .collect::<Vec<_>>()
        };
        assert_eq!([b"42000", b"HY000"].map(ignorable), [[false, true]; 2]);
        assert_eq!([b"HYT00", b"HY008", b"08S01"].map(ignorable), [[false, false]; 3]);
    }
}
