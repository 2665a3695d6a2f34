//! Reads databases through ODBC: Oracle, SQL Server, Dameng, Kingbase and any other with a driver.
//!
//! A driver is blocking foreign code, so it runs on a dedicated thread that owns the connection. A call that hangs is
//! abandoned with its thread, and the number of such threads is limited.
//!
//! The system's unixODBC is loaded when the first connection opens, so the hub starts without it.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicUsize, Ordering},
};

use super::{dialect::Dialect, query::Query, table::QueryResult};
use crate::Error;
use crate::login_backoff::Account;
use errors::{Code, Fault};
use formats::options;
use mapping::data::PackedStrings;

mod worker;

/// The ODBC driver manager, unixODBC, is not installed.
pub const ODBC_MISSING: Code = Code::new(3500);
/// The ODBC driver or data source is not there or cannot be loaded.
pub const ODBC_DRIVER: Code = Code::new(3501);
/// Too many calls to the ODBC driver have hung.
pub const ODBC_HANGS: Code = Code::new(3502);

/// Maximum number of threads that may hang in a driver at once.
const MAX_HUNG_THREADS: usize = 4;

/// One ODBC data source. Clones share its worker thread.
#[derive(Clone)]
pub struct Odbc {
    login: Arc<Login>,
    worker: Arc<Mutex<Option<worker::Worker>>>,
    hanging: Arc<AtomicUsize>,
    account: Account,
}

/// The connection string and SQL dialect of a data source.
struct Login {
    /// The connection string. It may contain a password and must never be shown.
    text: String,
    dialect: Dialect,
    /// Whether the dialect is detected from the driver.
    detects_dialect: bool,
}

impl Odbc {
    /// Creates the data source without connecting. `text` is a connection string or a bare DSN.
    pub fn new(text: &str, dialect: Dialect, detects_dialect: bool) -> Result<Self, Fault> {
        let text = text.trim();
        if text.is_empty() || text.contains('\0') {
            let expected = "`odbc:<name of a data source>` or `odbc:Driver={…};Server=…;UID=…;PWD=…`";
            return Err(options::invalid_option("url", "does not name an ODBC data source").expected(expected));
        }
        let text = if text.contains('=') { text.to_owned() } else { format!("DSN={text}") };
        // Always end with `;`. Some drivers (MariaDB Connector/ODBC 3.1) read past the end of an empty or final value.
        let text = format!("{};", text.trim_end_matches(';'));
        Ok(Self {
            account: Account::new(user(&text), &[text.as_str()], |fault| fault.code == super::driver::LOGIN_REFUSED),
            login: Arc::new(Login { text, dialect, detects_dialect }),
            worker: Arc::default(),
            hanging: Arc::default(),
        })
    }
}

/// Returns the `UID` of a connection string. It is empty if the DSN supplies the user.
fn user(text: &str) -> &str {
    let mut pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case("uid")).map_or("", |(_, user)| user.trim())
}

impl Odbc {
    /// Runs a query, and reads its `columns` columns as text.
    pub async fn fetch(&self, query: Query, columns: usize) -> Result<QueryResult, Error> {
        self.call_with_backoff(worker::Work::Query(query, columns)).await
    }

    /// Returns the product name that the database reports.
    pub async fn name(&self) -> Result<String, Error> {
        Ok(self.call_with_backoff(worker::Work::Name).await?.value().unwrap_or_default().to_owned())
    }

    /// Returns a row of (column name, type, table name) for each column of `table`, from the driver's catalog function. Tries
    /// the name as given, in upper case and in lower case. Empty if no table matches.
    pub async fn columns(&self, table: &str, schema: Option<&str>) -> Result<Vec<PackedStrings>, Error> {
        // The driver compares names exactly.
        for name in [table.to_owned(), table.to_uppercase(), table.to_lowercase()] {
            let work = worker::Work::Columns { schema: schema.unwrap_or_default().to_owned(), table: name };
            let rows = self.call_with_backoff(work).await?.rows;
            if !rows.is_empty() {
                return Ok(rows);
            }
        }
        Ok(Vec::new())
    }

    /// Runs `work` on the ODBC worker thread under the account's login backoff, because any call may have to log in first.
    async fn call_with_backoff(&self, work: worker::Work) -> Result<QueryResult, Error> {
        self.account.log_in(Box::pin(self.call(work))).await
    }

    async fn call(&self, work: worker::Work) -> Result<QueryResult, Error> {
        let (send, receive) = tokio::sync::oneshot::channel();
        self.send(worker::Job { work, reply: send })?;
        match tokio::time::timeout(worker::CALL_TIMEOUT, receive).await {
            Ok(Ok(result)) => result,
            Ok(Err(_)) => {
                self.abandon_worker();
                Err(super::driver::unreachable("the ODBC worker thread ended unexpectedly".to_owned()))
            }
            Err(_) => {
                self.abandon_worker();
                let seconds = worker::CALL_TIMEOUT.as_secs();
                Err(super::driver::unreachable(format!("the ODBC driver did not return within {seconds} s")))
            }
        }
    }

    fn send(&self, job: worker::Job) -> Result<(), Error> {
        let mut worker = self.worker.lock().unwrap_or_else(PoisonError::into_inner);
        if worker.is_none() {
            if self.hanging.load(Ordering::Acquire) > MAX_HUNG_THREADS {
                let fault = Fault::new(ODBC_HANGS, "too many ODBC driver calls are hanging");
                return Err(Error::Unreachable(fault.hint("restart the hub, and check the driver and the network")));
            }
            *worker = Some(worker::Worker::start(Arc::clone(&self.login), Arc::clone(&self.hanging))?);
        }
        match worker.as_ref().map(|worker| worker.send(job)) {
            Some(true) => Ok(()),
            _ => {
                *worker = None;
                Err(super::driver::unreachable("the ODBC worker thread ended unexpectedly".to_owned()))
            }
        }
    }

    /// Abandons the worker thread. It exits by itself if its call ever returns.
    fn abandon_worker(&self) {
        *self.worker.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_name_is_a_data_source() {
        assert_eq!(
            Odbc::new("dibao", Dialect::Oracle, false).map(|odbc| odbc.login.text.clone()).ok().as_deref(),
            Some("DSN=dibao;")
        );
        let full = Odbc::new("Driver={X};Server=h", Dialect::Mssql, false).map(|odbc| odbc.login.text.clone());
        assert_eq!(full.ok().as_deref(), Some("Driver={X};Server=h;"));
        assert!(Odbc::new(" ", Dialect::Generic, true).is_err());
    }
}
