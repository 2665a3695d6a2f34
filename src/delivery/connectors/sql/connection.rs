//! The connection to a partner's database, through sqlx or ODBC. Statements use `?` placeholders.

use std::fmt::Write;

use secrecy::ExposeSecret;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Executor, Row, any::AnyArguments, mysql::MySqlDatabaseError};

use super::dialect::Dialect;
use crate::{NO_DESTINATION, RECORD_REJECTED, login_rejected, server::Address, unavailable};
use errors::Fault;
use model::agreements::connector::{Server, Sql};

/// A value as text, or NULL.
pub(super) type Parameter = Option<String>;

pub(super) struct Database {
    pub dialect: Dialect,
    location: Location,
}

enum Location {
    Server(Address),
    /// The URL of a SQLite file.
    File(String),
    Odbc(secrecy::SecretString, Address),
}

pub(super) enum Connection {
    Native(AnyConnection, Dialect),
    Odbc(super::odbc::OdbcConnection),
}

impl Database {
    pub fn new(server: &Server, settings: &Sql) -> Result<Self, Fault> {
        let (dialect, url) = (Dialect::of(server, settings)?, server.url.expose_secret());
        let location = match url.strip_prefix("odbc:") {
            Some(text) => {
                let password =
                    server.password.as_ref().map(|password| odbc_api::escape_attribute_value(password.expose_secret()));
                Location::Odbc(
                    password
                        .map_or_else(|| text.to_owned(), |password| format!("{};PWD={password}", text.trim_end_matches(';')))
                        .into(),
                    super::odbc::address(server, text)?,
                )
            }
            None if dialect == Dialect::Sqlite => {
                Location::File(if url.contains('?') { url.to_owned() } else { format!("{url}?mode=rwc") })
            }
            None => Location::Server(address(server, dialect)?),
        };
        Ok(Self { dialect, location })
    }

    pub async fn connect(&self) -> Result<Connection, Fault> {
        let url = match &self.location {
            Location::Server(address) => {
                address.check().await?;
                urls::multi_host::for_client(address.url().as_str())
            }
            Location::File(url) => url.clone(),
            Location::Odbc(text, address) => {
                address.check().await?;
                return super::odbc::OdbcConnection::open(text.clone()).await.map(Connection::Odbc);
            }
        };
        sqlx::any::install_default_drivers();
        let connection = AnyConnection::connect(&url).await.map_err(|error| classify(&error))?;
        let mut connection = Connection::Native(connection, self.dialect);
        if self.dialect == Dialect::MySql {
            // Otherwise MySQL may truncate a value instead of rejecting it.
            connection.run("SET SESSION sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'").await?;
        }
        Ok(connection)
    }
}

/// Parses the URL of a database server. Unless it sets a TLS mode itself, the server's certificate is verified.
fn address(server: &Server, dialect: Dialect) -> Result<Address, Fault> {
    let mut address = Address::new(server, &["postgres", "postgresql", "mysql", "mariadb"], "postgres://user@host/database")?;
    let [mode, verify, ca] = if dialect == Dialect::MySql {
        ["ssl-mode", "verify_identity", "ssl-ca"]
    } else {
        ["sslmode", "verify-full", "sslrootcert"]
    };
    let needs_tls = !address.may_be_plaintext || server.ca_file.is_some();
    let url = &mut address.urls[0];
    if needs_tls && !url.query_pairs().any(|(name, _)| matches!(&*name, "sslmode" | "ssl-mode")) {
        url.query_pairs_mut().append_pair(mode, verify);
    }
    if let Some(path) = &server.ca_file {
        url.query_pairs_mut().append_pair(ca, &path.to_string_lossy());
    }
    Ok(address)
}

impl Connection {
    pub fn is_native(&self) -> bool {
        matches!(self, Self::Native(..))
    }

    /// Runs a statement that has no parameters.
    pub async fn run(&mut self, sql: &str) -> Result<(), Fault> {
        match self {
            Self::Native(connection, _) => {
                connection.execute(sqlx::raw_sql(AssertSqlSafe(sql))).await.map(drop).map_err(|error| classify(&error))
            }
            Self::Odbc(connection) => connection.query(sql, Vec::new(), false).await.map(drop),
        }
    }

    pub async fn execute(&mut self, sql: &str, parameters: Vec<Parameter>) -> Result<(), Fault> {
        self.pairs(sql, parameters).await.map(drop)
    }

    /// Runs a statement, and returns the text and the integer in each row of its result.
    pub async fn pairs(&mut self, sql: &str, parameters: Vec<Parameter>) -> Result<Vec<(String, i64)>, Fault> {
        match self {
            Self::Native(connection, dialect) => {
                let sql = if *dialect == Dialect::Postgres { numbered(sql) } else { sql.to_owned() };
                let query = parameters
                    .into_iter()
                    .fold(sqlx::query_with(AssertSqlSafe(sql), AnyArguments::default()), |query, value| query.bind(value));
                // Statements differ in their number of rows, and would fill the server's memory if they were kept.
                let rows = query.persistent(false).fetch_all(connection).await.map_err(|error| classify(&error))?;
                // MySQL returns text with a binary collation as bytes.
                let text = |row: &sqlx::any::AnyRow| {
                    row.try_get(0).or_else(|_| row.try_get(0).map(|bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned()))
                };
                rows.iter()
                    .map(|row| Ok((text(row)?, row.try_get(1)?)))
                    .collect::<Result<_, sqlx::Error>>()
                    .map_err(|error| classify(&error))
            }
            Self::Odbc(connection) => connection.query(sql, parameters, sql.starts_with("SELECT")).await,
        }
    }

    pub async fn begin(&mut self) -> Result<(), Fault> {
        match self {
            Self::Native(_, Dialect::Sqlite) => self.run("BEGIN IMMEDIATE").await,
            Self::Native(..) => self.run("START TRANSACTION").await,
            Self::Odbc(connection) => connection.begin().await,
        }
    }

    /// Commits the transaction, or rolls it back.
    pub async fn end(&mut self, commit: bool) -> Result<(), Fault> {
        match self {
            Self::Native(..) => self.run(if commit { "COMMIT" } else { "ROLLBACK" }).await,
            Self::Odbc(connection) => connection.end(commit).await,
        }
    }
}

/// Replaces the `?` placeholders with PostgreSQL's `$1`, `$2` and so on.
fn numbered(sql: &str) -> String {
    let mut parts = sql.split('?');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.zip(1..).fold(first, |mut sql, (part, number)| {
        let _ = write!(sql, "${number}{part}");
        sql
    })
}

fn classify(error: &sqlx::Error) -> Fault {
    let Some(database) = error.as_database_error() else {
        return unavailable(match error {
            sqlx::Error::Tls(_) => "the TLS connection failed",
            _ if urls::multi_host::certificate_rejection(&error.to_string()).is_some() => "its certificate is not trusted",
            _ => "the connection failed",
        });
    };
    let code = database.code().unwrap_or_default();
    let state = match (database.try_downcast_ref::<MySqlDatabaseError>().map(MySqlDatabaseError::number), code.parse::<u16>()) {
        // MySQL has only a general state for a denied database, an invalid value, a missing default and a failed check.
        (Some(1044), _) => "28000",
        (Some(1265 | 1364 | 1366 | 3819), _) => "22000",
        // SQLite has its own codes, for a constraint and for a missing table or column.
        (None, Ok(number)) if code.len() < 5 && number & 0xff == 19 => "23000",
        (None, Ok(1)) if code.len() == 1 => "42000",
        _ => &code,
    };
    of_sql_state(state)
}

/// Converts a SQLSTATE to an error.
pub(super) fn of_sql_state(state: &str) -> Fault {
    match state.get(..2).unwrap_or_default() {
        "28" => login_rejected(),
        // `45` and `P0` come from a trigger.
        "22" | "23" | "45" | "P0" => {
            Fault::new(RECORD_REJECTED, format!("the partner's database rejected the row with SQLSTATE {state}"))
                .hint("have the partner check its constraints and column types, then replay the dead letter")
        }
        "3D" | "3F" | "42" => Fault::new(
            NO_DESTINATION,
            format!("the database, table or column is missing, or the hub may not use it (SQLSTATE {state})"),
        )
        .hint("check `url`, `table` and the user's permissions"),
        _ => unavailable(&format!("the database failed with SQLSTATE {state}")),
    }
}
