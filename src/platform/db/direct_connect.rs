//! Opens a single database connection outside any pool, and classifies connection failures.

use std::{str::FromStr, time::Duration};

use sqlx::{AnyConnection, Connection, Row as _, any::AnyConnectOptions};

use super::{
    error::{ServerMisconfiguration, routine, unusable},
    incompatible::Incompatibility,
    primary,
};
use crate::catalogue;
use settings::sqlite;
use urls::multi_host;

/// Why a database cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error("the URL is invalid")]
    Url,
    #[error("its URL is unusable: {0}")]
    Unusable(&'static str),
    #[error("there is no database file")]
    NoFile,
    #[error("it is unreachable")]
    Unreachable,
    #[error("its certificate was rejected: {0}")]
    Certificate(String),
    #[error("authentication failed: wrong user or password")]
    Credentials,
    #[error("the server has no database of that name")]
    NoDatabase,
    #[error("it has reached the connection limit for this user")]
    TooManyConnections,
    #[error("{}", multi_host::UNREADABLE)]
    Unreadable,
    #[error("{0}")]
    Incompatible(Incompatibility),
    #[error("{0}")]
    Misconfigured(ServerMisconfiguration),
    /// Another error, with the database's error code.
    #[error("it rejected the connection (code {0})")]
    Refused(String),
}

impl From<sqlx::Error> for ConnectError {
    fn from(error: sqlx::Error) -> Self {
        if let Some(cause) = Incompatibility::of(&error) {
            return Self::Incompatible(cause);
        }
        if let Some(reason) = unusable(&error) {
            return Self::Unusable(reason);
        }
        if matches!(error, sqlx::Error::Configuration(_)) {
            return Self::Url;
        }
        let sqlx::Error::Database(database) = &error else {
            let text = error.to_string();
            if multi_host::is_unreadable(&text) {
                return Self::Unreadable;
            }
            return multi_host::certificate_rejection(&text)
                .map_or(Self::Unreachable, |reason| Self::Certificate(reason.to_owned()));
        };
        if let Some(misconfiguration) = ServerMisconfiguration::of(&**database) {
            return Self::Misconfigured(misconfiguration);
        }
        let code = database.code().unwrap_or_default();
        match code.get(..2) {
            // A query's arguments were bound to another client's prepared statement of the same name.
            Some("08") if routine(&**database) == Some("exec_bind_message") => {
                Self::Misconfigured(ServerMisconfiguration::Pooler)
            }
            Some("28") => Self::Credentials,
            // MariaDB's unknown database is 42000, with its own number in the message only.
            Some("3D") => Self::NoDatabase,
            Some("53") if code == "53300" => Self::TooManyConnections,
            Some("08" | "57" | "53") => Self::Unreachable,
            _ => Self::Refused(code.into_owned()),
        }
    }
}

/// Opens a single database connection outside any pool. If `url` lists several servers, prefers the primary that a hub would
/// choose, then any writable server, then any that responds. `timeout` applies to each server.
///
/// # Errors
/// No server accepted the connection. The error is the last server's.
pub async fn connect(url: &str, timeout: Duration) -> Result<AnyConnection, ConnectError> {
    if multi_host::has_bare_password(url) {
        return Err(ConnectError::Url);
    }
    let mut servers = multi_host::split_hosts(url);
    // A former primary that has come back also accepts writes.
    if servers.len() > 1
        && url.starts_with("postgres")
        && let Some(index) = Box::pin(primary::find_primary(&servers)).await
    {
        servers.swap(0, index);
    }
    let mut result = Err(ConnectError::Url);
    for server in servers {
        match dial(&server, timeout).await {
            Ok(mut connection) => {
                let writes = !server.starts_with("postgres") || is_primary(&mut connection, timeout).await;
                result = Ok(connection);
                if writes {
                    break;
                }
            }
            Err(error) if result.is_err() => result = Err(error),
            Err(_) => {}
        }
    }
    result
}

async fn is_primary(connection: &mut AnyConnection, timeout: Duration) -> bool {
    let query = sqlx::query(catalogue::IS_PRIMARY).fetch_one(connection);
    let result = tokio::time::timeout(timeout, query).await;
    matches!(result, Ok(Ok(row)) if row.try_get::<i32, _>(0).is_ok_and(|writes| writes == 1))
}

async fn dial(url: &str, timeout: Duration) -> Result<AnyConnection, ConnectError> {
    sqlx::any::install_default_drivers();
    let mut url = url.to_owned();
    if let Some(file) = sqlite::file(&url) {
        if !file.is_file() {
            return Err(ConnectError::NoFile);
        }
        if !url.contains('?') {
            url.push_str("?mode=rw");
        }
    }
    let options = AnyConnectOptions::from_str(&multi_host::for_client(&url)).map_err(|_| ConnectError::Url)?;
    match tokio::time::timeout(timeout, AnyConnection::connect_with(&options)).await {
        Ok(connected) => Ok(connected?),
        Err(_) => Err(ConnectError::Unreachable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn reports_an_unreachable_server_and_an_invalid_url() {
        let result = connect("postgres://u@127.0.0.1:9/db", Duration::from_secs(5)).await;
        assert_eq!(result.map(|_| ()).unwrap_err(), ConnectError::Unreachable);
        assert_eq!(connect("postgres://[", Duration::from_secs(5)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
    }

    /// Starts a fake PostgreSQL server that rejects every client with this code and message.
    fn rejecting_server(code: &str, message: &[u8]) -> std::net::SocketAddr {
        use std::io::{Read, Write};
        let mut fields = format!("SFATAL\0VFATAL\0C{code}\0M").into_bytes();
        fields.extend_from_slice(message);
        fields.extend_from_slice(b"\0\0");
        let mut refusal = vec![b'E'];
        refusal.extend(u32::try_from(fields.len() + 4).unwrap().to_be_bytes());
        refusal.extend(fields);
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let _ = client.write_all(&refusal);
                let _ = client.read_to_end(&mut Vec::new());
            }
        });
        address
    }

    /// The error must say how to fix it, with one server or several.
    #[tokio::test]
    async fn wrong_password_or_database_error_has_a_hint() {
        for (code, hint) in [("28P01", "user and password"), ("28000", "pg_hba.conf"), ("3D000", "createdb")] {
            let (one, other) = (rejecting_server(code, b"no"), rejecting_server(code, b"no"));
            for servers in [one.to_string(), format!("{one},{other}")] {
                let url = format!("postgres://hub@{servers}/hub?sslmode=disable");
                let fault = crate::Store::open(&url).await.err().unwrap().fault();
                assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains(hint), "{servers}: {fault}");
            }
        }
    }

    #[tokio::test]
    async fn unencoded_percent_sign_is_a_url_error() {
        let url = format!("postgres://hub:hush%ffa@{}/hub?sslmode=disable", rejecting_server("3D000", b"no"));
        assert_eq!(connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
        let message = crate::Store::open(&url).await.err().unwrap().fault().to_string();
        assert!(message.contains("CH-8001") && message.contains("%25") && !message.contains("hush"), "{message}");
    }

    /// The error must point to `lc_messages`, not to the network or the disk.
    #[tokio::test]
    async fn reports_a_gbk_server_error_as_unreadable() {
        let url = format!("postgres://hub@{}/hub?sslmode=disable", rejecting_server("28P01", b"\xb4\xed\xce\xf3"));
        assert_eq!(connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err(), ConnectError::Unreadable);
        let fault = crate::Store::open(&url).await.err().unwrap().fault();
        assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains("lc_messages"), "{fault}");
    }

    /// A parser could take the user name for the host. The name is a local address, so no other machine is contacted even then.
    #[tokio::test]
    async fn rejects_an_unencoded_password() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("postgres://{}#hush@127.0.0.1/db", listener.local_addr().unwrap());
        assert_eq!(connect(&url, Duration::from_secs(1)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
        let message = crate::Store::open(&url).await.err().unwrap().to_string();
        assert!(message.contains("%23") && !message.contains("hush"), "{message}");
    }

    /// The bracketed address must not be resolved as a host name.
    #[tokio::test]
    async fn connects_to_an_ipv6_address() {
        // The machine may have IPv6 switched off.
        let Ok(server) = tokio::net::TcpListener::bind("[::1]:0").await else { return };
        let url = format!("postgres://hub@{}/hub", server.local_addr().unwrap());
        tokio::select! {
            biased;
            called = server.accept() => assert!(called.is_ok()),
            ended = Box::pin(connect(&url, Duration::from_secs(30))) => panic!("{:?}", ended.err()),
        }
    }

    /// The error must name the TLS setting, with one server or several.
    #[tokio::test]
    async fn reports_an_invalid_sslmode_or_tls_file() {
        use std::io::{Read, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                // Accept TLS, because the client reads the files only after that.
                let _ = client.write_all(b"S");
                let _ = client.read_to_end(&mut Vec::new());
            }
        });
        let key = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(key.path(), "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n").unwrap();
        let key = key.path().display();
        for (mode, expected) in [
            ("verify_full".to_owned(), "`verify-full`"),
            (format!("verify-full&sslrootcert={key}.none"), "is missing"),
            (format!("require&sslcert={key}"), "only one of"),
            (format!("require&sslcert={key}&sslkey={key}"), "encrypted"),
        ] {
            for servers in [server.to_string(), format!("{server},{server}")] {
                let url = format!("postgres://hub@{servers}/hub?sslmode={mode}");
                let error = connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err();
                assert!(error.to_string().contains(expected), "{url}: {error}");
                let fault = crate::Store::open(&url).await.err().unwrap().fault();
                assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains(expected), "{url}: {fault}");
            }
        }
    }
}
