//! The settings of the transports that write into a partner's own database, broker or spreadsheet files.

use std::{path::PathBuf, time::Duration};

use secrecy::SecretString;

use super::network::Network;

/// A transport that the `connectors` crate implements.
#[derive(Debug, Clone)]
pub struct Connector {
    pub server: Server,
    pub kind: ConnectorKind,
}

/// Where a partner's server is, and how the hub logs in.
#[derive(Debug, Clone)]
pub struct Server {
    /// The URL, which may contain a password.
    pub url: SecretString,
    pub password: Option<SecretString>,
    /// The networks in which the server may be reached.
    pub allow: Vec<Network>,
    /// Allows a connection without TLS to a server that is not on this machine.
    pub plaintext: bool,
    /// A PEM file with the partner's CAs. If set, no other CA is trusted.
    pub ca_file: Option<PathBuf>,
    /// The timeout for sending one batch, including connecting.
    pub timeout: Duration,
}

#[derive(Debug, Clone)]
pub enum ConnectorKind {
    Sql(Sql),
    Kafka(Kafka),
    Amqp(Amqp),
    Spreadsheet(Spreadsheet),
}

#[derive(Debug, Clone)]
pub struct Sql {
    /// The name of each dataset's table, with the placeholder `{dataset}`.
    pub table: String,
    /// Appends a row for each change, instead of keeping one row for each record.
    pub is_change_log: bool,
    /// The SQL dialect behind an ODBC driver.
    pub dialect: Option<String>,
}

#[derive(Debug, Clone)]
pub struct Kafka {
    /// The name of each dataset's topic, with the placeholder `{dataset}`.
    pub topic: String,
    pub format: MessageFormat,
    /// The SASL mechanism, used if the URL names a user.
    pub sasl_mechanism: String,
}

#[derive(Debug, Clone)]
pub struct Amqp {
    pub exchange: String,
    /// The routing key, with the placeholders `{dataset}` and `{type}`.
    pub routing_key: String,
    pub format: MessageFormat,
}

/// The body of a Kafka or AMQP message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MessageFormat {
    /// A CloudEvent in structured mode.
    CloudEvents,
    /// One JSON object with the columns that a table would have.
    Flat,
}

#[derive(Debug, Clone)]
pub struct Spreadsheet {
    pub format: SpreadsheetFormat,
    /// Collects a day's changes in one file, instead of writing a file for each batch.
    pub is_daily: bool,
    /// For SFTP: the path of the hub's private key and the server's expected host key.
    pub sftp: Option<(PathBuf, String)>,
    /// How long to collect deliveries before a file is written.
    pub linger: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpreadsheetFormat {
    /// CSV in UTF-8 with a byte order mark.
    Csv,
    /// CSV in GB18030, which is a superset of GBK.
    GbkCsv,
    Xlsx,
}

impl ConnectorKind {
    /// Returns the name that operators see.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Sql(_) => "sql",
            Self::Kafka(_) => "kafka",
            Self::Amqp(_) => "amqp",
            Self::Spreadsheet(_) => "spreadsheet",
        }
    }
}
