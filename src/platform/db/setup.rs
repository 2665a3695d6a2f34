//! Checks the configuration of an externally managed PostgreSQL server, and sets up sessions.
//!
//! The hub sets what a session can set, and reports what only an administrator can change. Tables use byte-order collation,
//! like SQLite, because a language collation makes each index row three times as expensive.

use sqlx::{AnyConnection, AssertSqlSafe, Row as _};

use crate::fence::session_tag;
use errors::{Code, Fault};

/// The database is configured in a way that risks data loss or hurts performance.
pub const MISCONFIGURED: Code = Code::new(8210);

/// The session settings that the hub relies on:
///
/// - Read committed, so that a transaction sees others' commits after taking a lock.
/// - Synchronous commit, because a message is acked once its commit is on disk and on the synchronous standbys.
/// - No notices, because one in GBK from a `SQL_ASCII` database would fail its statement.
/// - Unquoted identifiers, because types are recognised by their bare names.
const SESSION: &str = "SET default_transaction_isolation = 'read committed'; SET client_min_messages = error; \
     SET quote_all_identifiers = off; \
     SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') IN ('off', 'local')";
/// Enables TCP keepalives unless the administrator has configured them. A disconnected session then releases its locks after
/// a minute instead of two hours.
const KEEPALIVES: &str = "SELECT set_config(name, ours, false) FROM pg_settings \
     JOIN (VALUES ('tcp_keepalives_idle', '30'), ('tcp_keepalives_interval', '10'), ('tcp_keepalives_count', '3'), \
     ('tcp_user_timeout', '60000')) AS wanted (name, ours) USING (name) WHERE source = 'default'";
/// Queries the server's encoding, fsync, collation and version, and looks for hub tables in another schema.
///
/// The table collation is read from the key of `fence`, which the first migration creates. A `fence` in another schema
/// belongs to someone else. A writable ledger later in the search path is an existing installation that new tables would
/// hide. So is one outside a default search path, because a dump omits database and role settings.
const SETUP_QUERY: &str = "SELECT current_setting('server_encoding'), current_setting('fsync') = 'on', CAST('B' AS TEXT) < 'a', \
     (SELECT c.collname = 'default' FROM pg_attribute a JOIN pg_collation c ON c.oid = a.attcollation \
      WHERE a.attrelid = to_regclass(quote_ident(current_schema()) || '.fence') AND a.attname = 'object_id'), \
     CAST(current_setting('server_version_num') AS BIGINT) / 10000, \
     (SELECT CAST(n.nspname AS TEXT) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
      WHERE COALESCE(c.oid = to_regclass('ledger_head'), \
      c.relname = 'ledger_head' AND current_setting('search_path') = '\"$user\", public' AND current_schema() = 'public') \
      AND n.nspname <> current_schema() AND has_table_privilege(c.oid, 'INSERT') LIMIT 1)";
/// Counts the standbys that commits do not wait for. A user without `pg_read_all_stats` cannot see `sync_state`, but knows that
/// all standbys are asynchronous when none is named. Logical replication clients are not standbys.
const ASYNC_STANDBYS: &str = "SELECT COUNT(*) FROM pg_stat_replication r \
     WHERE COALESCE(r.sync_state = 'async', current_setting('synchronous_standby_names') = '') \
     AND COALESCE(r.state, '') <> 'backup' \
     AND NOT EXISTS (SELECT 1 FROM pg_replication_slots s WHERE s.active_pid = r.pid AND s.slot_type = 'logical')";
/// The oldest supported PostgreSQL major version.
const MIN_VERSION: i64 = 12;

/// Applies the hub's session settings to a new connection, overriding server, database and role defaults.
pub(super) async fn session(connection: &mut AnyConnection) -> Result<(), sqlx::Error> {
    // Ignore failures, because some servers hide `pg_settings`. A lost connection also fails below.
    let _ = sqlx::Executor::execute(&mut *connection, sqlx::raw_sql(KEEPALIVES)).await;
    // The name may have 63 bytes. The tag lets other processes find this one's sessions if it freezes.
    let name = format!("left(COALESCE(NULLIF(current_setting('application_name'), ''), 'civilhub'), 40) || ' {}'", session_tag());
    let settings = format!("{SESSION}; SELECT set_config('application_name', {name}, false)");
    sqlx::Executor::execute(connection, sqlx::raw_sql(AssertSqlSafe(settings))).await.map(drop)
}

/// The collation of text columns. All tables use the same one, because a join across collations can use no index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TextCollation {
    Bytes,
    /// The database's default collation, as used by data format 1.
    DatabaseDefault,
}

/// The settings of a PostgreSQL server that matter to the hub.
#[derive(Debug, Clone)]
pub struct ServerSetup {
    version: i64,
    encoding: String,
    has_fsync: bool,
    /// Whether the database's default collation is byte order.
    is_plain: bool,
    /// The collation of the hub's tables, or `None` if there are none yet.
    tables: Option<TextCollation>,
    /// A schema with hub tables that the first schema of the search path hides.
    hidden_schema: Option<String>,
    /// Zero until [`ServerSetup::with_standbys`] has counted them.
    async_standbys: i64,
}

impl ServerSetup {
    pub(super) async fn of(connection: &mut AnyConnection) -> Result<Self, sqlx::Error> {
        let row = sqlx::query(SETUP_QUERY).fetch_one(connection).await?;
        let tables = row
            .try_get::<Option<bool>, _>(3)?
            .map(|default| if default { TextCollation::DatabaseDefault } else { TextCollation::Bytes });
        Ok(Self {
            version: row.try_get(4)?,
            encoding: row.try_get(0)?,
            has_fsync: row.try_get(1)?,
            is_plain: row.try_get(2)?,
            tables,
            hidden_schema: row.try_get(5)?,
            async_standbys: 0,
        })
    }

    /// Returns this setup with the number of asynchronous standbys filled in. Some managed servers hide the replication views,
    /// and the number is then 0.
    pub(super) async fn with_standbys(self, connection: &mut AnyConnection) -> Self {
        Self { async_standbys: sqlx::query_scalar(ASYNC_STANDBYS).fetch_one(connection).await.unwrap_or(0), ..self }
    }

    /// Returns the text collation for new tables: that of the hub's existing tables, or byte order if there are none.
    pub(super) fn order(&self) -> TextCollation {
        self.tables.unwrap_or(TextCollation::Bytes)
    }

    pub(super) fn has_tables(&self) -> bool {
        self.tables.is_some()
    }

    /// Returns the reason why a new hub must not use this database, if any. `SQL_ASCII` is accepted, because it stores any
    /// bytes.
    pub fn incompatibility(&self) -> Option<Fault> {
        if self.version < MIN_VERSION {
            let message = format!("the server is PostgreSQL {}, and the hub needs {MIN_VERSION} or later", self.version);
            return Some(Fault::new(MISCONFIGURED, message).hint("upgrade the server, or point `store.url` at another one"));
        }
        if let Some(schema) = &self.hidden_schema {
            let message = format!("the hub's tables are in the schema `{schema}`, and `search_path` now begins with another");
            let hint = format!(
                "run `ALTER ROLE … SET search_path = {schema}` to use them again. For a second hub, put only its own \
                 schema in the path"
            );
            return Some(Fault::new(MISCONFIGURED, message).hint(hint));
        }
        let message =
            format!("the database has the encoding {}: one character that it cannot encode fails a whole batch", self.encoding);
        let hint =
            "create one with `CREATE DATABASE … ENCODING 'UTF8' TEMPLATE template0`, and copy existing data with `pg_dump`";
        (!["UTF8", "SQL_ASCII"].contains(&self.encoding.as_str())).then(|| Fault::new(MISCONFIGURED, message).hint(hint))
    }

    /// Returns warnings for settings that work but risk data or performance.
    pub fn drawbacks(&self) -> Vec<Fault> {
        let is_slow = self.order() == TextCollation::DatabaseDefault && !self.is_plain;
        let all = [
            (!self.has_fsync, "the server runs with `fsync = off`: a power failure can lose committed data", "set `fsync = on`"),
            (
                self.async_standbys > 0,
                "the server has an asynchronous standby: a failover to it can lose acknowledged records and settlements",
                "name every standby that may be promoted in `synchronous_standby_names`",
            ),
            (
                is_slow,
                "the tables use a language collation, which slows down writes",
                "move them with `pg_dump` into a database created with `LC_COLLATE 'C' TEMPLATE template0`",
            ),
        ];
        all.into_iter()
            .filter(|(applies, ..)| *applies)
            .map(|(_, message, hint)| Fault::new(MISCONFIGURED, message).hint(hint))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_server_that_is_too_old() {
        let of = |version| ServerSetup {
            version,
            encoding: "UTF8".to_owned(),
            has_fsync: true,
            is_plain: true,
            tables: None,
            hidden_schema: None,
            async_standbys: 0,
        };
        assert!(of(11).incompatibility().unwrap().message.contains("PostgreSQL 11"));
        assert!(of(12).incompatibility().is_none());
    }
}
