//! Opens a single database connection outside any pool, and classifies connection failures.

use std::{str::FromStr, time::Duration};

use sqlx::{AnyConnection, Connection, Row as _, any::AnyConnectOptions};

use super::{
    error::{ServerMisconfiguration, routine, unusable},
    incompatible::Incompatibility,
    primary,
};
use settings::sqlite;
use urls::multi_host;

/// Why a database cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConnectError {
    #[error("the URL cannot be read")]
    Url,
    #[error("its address cannot be used: {0}")]
    Unusable(&'static str),
    #[error("there is no database file")]
    NoFile,
    #[error("it cannot be reached")]
    Unreachable,
    #[error("its certificate is not accepted: {0}")]
    Certificate(String),
    #[error("it does not let the user in: wrong user or password")]
    Credentials,
    #[error("the server has no database of that name")]
    NoDatabase,
    #[error("it has no connection left for this user")]
    Full,
    #[error("{}", multi_host::UNREADABLE)]
    Unreadable,
    #[error("{0}")]
    Incompatible(Incompatibility),
    #[error("{0}")]
    Hindered(ServerMisconfiguration),
    /// Another error, with the database's error code.
    #[error("it refuses (code {0})")]
    Refused(String),
}

impl From<sqlx::Error> for ConnectError {
    fn from(error: sqlx::Error) -> Self {
        if let Some(cause) = Incompatibility::of(&error) {
            return Self::Incompatible(cause);
        }
        if let Some(why) = unusable(&error) {
            return Self::Unusable(why);
        }
        if matches!(error, sqlx::Error::Configuration(_)) {
            return Self::Url;
        }
        let sqlx::Error::Database(database) = &error else {
            let text = error.to_string();
            if multi_host::is_unreadable(&text) {
                return Self::Unreadable;
            }
            return multi_host::certificate_rejection(&text).map_or(Self::Unreachable, |why| Self::Certificate(why.to_owned()));
        };
        if let Some(hindrance) = ServerMisconfiguration::of(&**database) {
            return Self::Hindered(hindrance);
        }
        let code = database.code().unwrap_or_default();
        match code.get(..2) {
            // A query's arguments were bound to another client's prepared statement of the same name.
            Some("08") if routine(&**database) == Some("exec_bind_message") => Self::Hindered(ServerMisconfiguration::Pooler),
            Some("28") => Self::Credentials,
            // MariaDB's unknown database is 42000, with its own number in the message only.
            Some("3D") => Self::NoDatabase,
            Some("53") if code == "53300" => Self::Full,
            Some("08" | "57" | "53") => Self::Unreachable,
            _ => Self::Refused(code.into_owned()),
        }
    }
}

/// Opens a connection. With several servers, prefers the primary that a hub would choose, then any writable server, then any
/// that responds.
///
/// # Errors
/// No server accepted the connection. The error is the last server's.
pub async fn connect(url: &str, limit: Duration) -> Result<AnyConnection, ConnectError> {
    if multi_host::has_bare_password(url) {
        return Err(ConnectError::Url);
    }
    let mut all = multi_host::split_hosts(url);
    // A former primary that has come back also accepts writes.
    if all.len() > 1
        && url.starts_with("postgres")
        && let Some(place) = Box::pin(primary::find_primary(&all)).await
    {
        all.swap(0, place);
    }
    let mut found = Err(ConnectError::Url);
    for server in all {
        match dial(&server, limit).await {
            Ok(mut connection) => {
                let writes = !server.starts_with("postgres") || is_primary(&mut connection, limit).await;
                found = Ok(connection);
                if writes {
                    break;
                }
            }
            Err(trouble) if found.is_err() => found = Err(trouble),
            Err(_) => {}
        }
    }
    found
}

async fn is_primary(connection: &mut AnyConnection, limit: Duration) -> bool {
    let asked = sqlx::query("SELECT CASE WHEN pg_is_in_recovery() THEN 0 ELSE 1 END").fetch_one(connection);
    let answer = tokio::time::timeout(limit, asked).await;
    matches!(answer, Ok(Ok(row)) if row.try_get::<i32, _>(0).is_ok_and(|writes| writes == 1))
}

async fn dial(url: &str, limit: Duration) -> Result<AnyConnection, ConnectError> {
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
    match tokio::time::timeout(limit, AnyConnection::connect_with(&options)).await {
        Ok(connected) => Ok(connected?),
        Err(_) => Err(ConnectError::Unreachable),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_database_that_is_away_is_said_to_be() {
        let found = connect("postgres://u@127.0.0.1:9/db", Duration::from_secs(5)).await;
        assert_eq!(found.map(|_| ()).unwrap_err(), ConnectError::Unreachable);
        assert_eq!(connect("postgres://[", Duration::from_secs(5)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
    }

    /// A PostgreSQL that turns everybody away with this code and these words.
    fn refusing(code: &str, words: &[u8]) -> std::net::SocketAddr {
        use std::io::{Read, Write};
        let mut fields = format!("SFATAL\0VFATAL\0C{code}\0M").into_bytes();
        fields.extend_from_slice(words);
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

    /// It was a bare code and "check that the server runs"; with standbys, after 20 s, that none takes writes.
    #[tokio::test]
    async fn a_wrong_password_or_database_is_named_with_its_cure() {
        for (code, cure) in [("28P01", "user and password"), ("28000", "pg_hba.conf"), ("3D000", "createdb")] {
            let (one, other) = (refusing(code, b"no"), refusing(code, b"no"));
            for servers in [one.to_string(), format!("{one},{other}")] {
                let url = format!("postgres://hub@{servers}/hub?sslmode=disable");
                let fault = crate::Store::open(&url).await.err().unwrap().fault();
                assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains(cure), "{servers}: {fault}");
            }
        }
    }

    /// A statement was said to have failed, and the cure was `civilhub migrate`.
    #[tokio::test]
    async fn a_percent_sign_that_is_not_encoded_is_a_fault_of_the_address() {
        let url = format!("postgres://hub:hush%ffa@{}/hub?sslmode=disable", refusing("3D000", b"no"));
        assert_eq!(connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
        let said = crate::Store::open(&url).await.err().unwrap().fault().to_string();
        assert!(said.contains("CH-8001") && said.contains("%25") && !said.contains("hush"), "{said}");
    }

    /// The network was blamed, or the tables and the disk.
    #[tokio::test]
    async fn a_refusal_in_gbk_is_a_refusal() {
        let url = format!("postgres://hub@{}/hub?sslmode=disable", refusing("28P01", b"\xb4\xed\xce\xf3"));
        assert_eq!(connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err(), ConnectError::Unreadable);
        let fault = crate::Store::open(&url).await.err().unwrap().fault();
        assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains("lc_messages"), "{fault}");
    }

    /// The user was taken for the host. Here it is named so that even then no other machine is asked.
    #[tokio::test]
    async fn a_password_that_is_not_encoded_is_refused() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("postgres://{}#hush@127.0.0.1/db", listener.local_addr().unwrap());
        assert_eq!(connect(&url, Duration::from_secs(1)).await.map(|_| ()).unwrap_err(), ConnectError::Url);
        let said = crate::Store::open(&url).await.err().unwrap().to_string();
        assert!(said.contains("%23") && !said.contains("hush"), "{said}");
    }

    /// The address was looked up as a name, with its brackets.
    #[tokio::test]
    async fn a_server_at_an_ipv6_address_is_called() {
        // The machine may have IPv6 switched off.
        let Ok(server) = tokio::net::TcpListener::bind("[::1]:0").await else { return };
        let url = format!("postgres://hub@{}/hub", server.local_addr().unwrap());
        tokio::select! {
            biased;
            called = server.accept() => assert!(called.is_ok()),
            ended = Box::pin(connect(&url, Duration::from_secs(30))) => panic!("{:?}", ended.err()),
        }
    }

    /// The network was blamed, or a `%` in the password; with standbys, after 20 s, that none takes writes.
    #[tokio::test]
    async fn a_mode_or_a_file_that_cannot_be_used_is_named() {
        use std::io::{Read, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                // It agrees to TLS; only then the files are read.
                let _ = client.write_all(b"S");
                let _ = client.read_to_end(&mut Vec::new());
            }
        });
        let key = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(key.path(), "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n").unwrap();
        let key = key.path().display();
        for (mode, said) in [
            ("verify_full".to_owned(), "`verify-full`"),
            (format!("verify-full&sslrootcert={key}.none"), "is missing"),
            (format!("require&sslcert={key}"), "only one of"),
            (format!("require&sslcert={key}&sslkey={key}"), "encrypted"),
        ] {
            for servers in [server.to_string(), format!("{server},{server}")] {
                let url = format!("postgres://hub@{servers}/hub?sslmode={mode}");
                let trouble = connect(&url, Duration::from_secs(30)).await.map(|_| ()).unwrap_err();
                assert!(trouble.to_string().contains(said), "{url}: {trouble}");
                let fault = crate::Store::open(&url).await.err().unwrap().fault();
                assert!(fault.code == crate::UNREACHABLE && fault.to_string().contains(said), "{url}: {fault}");
            }
        }
    }
}
