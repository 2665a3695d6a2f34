//! A connection to a partner's database through an ODBC driver. Driver calls block, so they run on blocking threads.

use std::sync::{Arc, Mutex, PoisonError};

use odbc_api::{Connection, ConnectionOptions, Cursor, environment, parameter::VarWCharBox};
use secrecy::{ExposeSecret, SecretString};

use super::connection::{Parameter, of_sql_state};
use crate::server::Address;
use crate::{login_rejected, unavailable};
use errors::Fault;
use model::agreements::connector::Server;

/// The attributes by which drivers name their server.
const SERVER_ATTRIBUTES: [&str; 7] = ["server", "servername", "host", "hostname", "address", "addr", "dbq"];

/// Returns the hosts that a connection string names, for the check against the partner's networks.
pub(super) fn address(server: &Server, text: &str) -> Result<Address, Fault> {
    let attributes = text.split(';').filter_map(|attribute| attribute.split_once('='));
    let values = attributes.filter(|(name, _)| SERVER_ATTRIBUTES.contains(&name.trim().to_lowercase().as_str()));
    // SQL Server writes `tcp:host\instance,port`, Oracle `//host:port/service`, and PostgreSQL `host1,host2`.
    let parts = values
        .flat_map(|(_, value)| value.trim_matches([' ', '{', '}']).split(','))
        .filter(|part| part.trim().parse::<u16>().is_err());
    let hosts: Vec<&str> = parts
        .filter_map(|part| part.trim().trim_start_matches("tcp:").trim_start_matches("//").split(['\\', '/']).next())
        .collect();
    let named = Server { url: format!("odbc://{}", hosts.join(",")).into(), password: None, ..server.clone() };
    Address::new(&named, &["odbc"], "a connection string that names its server, like `odbc:Driver={DM8};Server=10.1.2.3:5236`")
}

const LOGIN_TIMEOUT_SECS: u32 = 10;
const STATEMENT_TIMEOUT_SECS: usize = 240;

pub(super) struct OdbcConnection(Arc<Mutex<Connection<'static>>>);

impl OdbcConnection {
    pub async fn open(text: SecretString) -> Result<Self, Fault> {
        let options = ConnectionOptions { login_timeout_sec: Some(LOGIN_TIMEOUT_SECS), ..ConnectionOptions::default() };
        let connection = blocking(move || environment()?.connect_with_connection_string(text.expose_secret(), options)).await?;
        Ok(Self(Arc::new(Mutex::new(connection))))
    }

    /// Runs a statement. With `has_pairs`, returns the text and the integer in each row of its result.
    pub async fn query(&self, sql: &str, parameters: Vec<Parameter>, has_pairs: bool) -> Result<Vec<(String, i64)>, Fault> {
        let sql = sql.to_owned();
        self.call(move |connection| {
            let wide = |text: String| VarWCharBox::from_vec(text.encode_utf16().collect());
            let parameters: Vec<VarWCharBox> =
                parameters.into_iter().map(|value| value.map_or_else(VarWCharBox::null, wide)).collect();
            let (mut pairs, mut buffer) = (Vec::new(), Vec::new());
            let cursor = connection.execute(&sql, parameters.as_slice(), Some(STATEMENT_TIMEOUT_SECS))?;
            let Some(mut cursor) = cursor.filter(|_| has_pairs) else { return Ok(pairs) };
            while let Some(mut row) = cursor.next_row()? {
                let mut text = |column| row.get_text(column, &mut buffer).map(|_| String::from_utf8_lossy(&buffer).into_owned());
                pairs.push((text(1)?, text(2)?.parse().unwrap_or_default()));
            }
            Ok(pairs)
        })
        .await
    }

    pub async fn begin(&self) -> Result<(), Fault> {
        self.call(|connection| connection.set_autocommit(false)).await
    }

    pub async fn end(&self, commit: bool) -> Result<(), Fault> {
        self.call(move |connection| {
            if commit { connection.commit() } else { connection.rollback() }?;
            connection.set_autocommit(true)
        })
        .await
    }

    async fn call<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection<'static>) -> Result<T, odbc_api::Error> + Send + 'static,
    ) -> Result<T, Fault> {
        let connection = Arc::clone(&self.0);
        blocking(move || work(&connection.lock().unwrap_or_else(PoisonError::into_inner))).await
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, odbc_api::Error> + Send + 'static) -> Result<T, Fault> {
    let classify = |error: odbc_api::Error| match error {
        // PostgreSQL's driver reports a wrong password as a failed connection.
        odbc_api::Error::Diagnostics { record, .. } if record.to_string().contains("authentication failed") => login_rejected(),
        odbc_api::Error::Diagnostics { record, .. } => of_sql_state(record.state.as_str()),
        odbc_api::Error::FailedAllocatingEnvironment => unavailable("unixODBC is not installed"),
        _ => unavailable("the ODBC driver failed"),
    };
    let result = tokio::task::spawn_blocking(move || work().map_err(classify)).await;
    result.unwrap_or_else(|_| Err(unavailable("the ODBC driver failed")))
}
