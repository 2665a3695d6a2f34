//! Connects to MySQL and MariaDB with sqlx's MySQL driver. The generic `Any` driver takes only a URL, and would resolve
//! `[::1]` as a host name.

use std::str::FromStr;

use futures_util::future::BoxFuture;
use sqlx::{
    AssertSqlSafe, Executor, MySql, MySqlConnection,
    any::AnyRow,
    mysql::{MySqlConnectOptions, MySqlRow},
};
use url::Url;

use super::row_to_strings;
use crate::sql::{catalogue, dialect::Dialect};
use mapping::data::PackedStrings;
use urls::multi_host;

/// Builds the connect options from a URL. Returns `None` if it is invalid.
pub(super) fn options(url: &str, dialect: Dialect) -> Option<MySqlConnectOptions> {
    let mut options = MySqlConnectOptions::from_str(&multi_host::for_client(url)).ok()?;
    // Servers before 5.5.3 have no four-byte UTF-8, and reject a session that requests it.
    if dialect == Dialect::OldMySql && !url.contains("charset=") {
        options = options.charset("utf8").collation("utf8_general_ci");
    }
    if let Some(server) = multi_host::ipv6(&Url::parse(url).ok()?) {
        options = options.host(&server);
    }
    Some(options)
}

/// Sets up a new MySQL connection: queries the server's version, then applies the query timeout and the session settings for
/// that version. A rejected timeout setting is ignored, because old servers do not support it.
pub(super) fn begin_session(connection: &mut MySqlConnection, dialect: Dialect) -> BoxFuture<'_, Result<(), sqlx::Error>> {
    Box::pin(async move {
        let row = sqlx::query::<MySql>(catalogue::VERSION).fetch_one(&mut *connection).await?;
        let version = texts(&row, 1)?.get(0).unwrap_or_default().to_owned();
        // Ignore a failure. Old servers reject the timeout, and other vendors may do so whatever version they report.
        let limit = sqlx::raw_sql(AssertSqlSafe(catalogue::set_timeout_sql(&version)));
        let _ = Executor::execute(&mut *connection, limit).await;
        let session = catalogue::session(dialect, &version).join("; ");
        connection.execute(sqlx::raw_sql(AssertSqlSafe(session))).await.map(drop)
    })
}

pub(super) fn texts(row: &MySqlRow, columns: usize) -> Result<PackedStrings, sqlx::Error> {
    row_to_strings(&AnyRow::try_from(row)?, columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_host_is_passed_without_brackets() {
        for (url, host) in [("mysql://reader@[::1]:3307/db", "::1"), ("mariadb://reader@db.example:3307/db", "db.example")] {
            let options = options(url, Dialect::MySql).unwrap();
            assert_eq!((options.get_host(), options.get_port(), options.get_database()), (host, 3307, Some("db")));
        }
    }
}
