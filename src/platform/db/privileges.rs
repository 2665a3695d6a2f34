//! Checks the permissions of the hub's PostgreSQL user. Another user may own the tables and run the migrations.

use sqlx::{AnyConnection, Row as _};

use super::{migrations, setup::MISCONFIGURED};
use errors::Fault;

/// Queries whether the session can write, whether it can create tables, and the first inaccessible table among the hub's
/// (`$1`).
///
/// Without a usable schema, there is no current schema. The ledger may be append-only, because only archiving deletes its
/// rows.
const PRIVILEGES_QUERY: &str = "SELECT current_setting('transaction_read_only') = 'off', \
     COALESCE(has_schema_privilege(current_schema(), 'CREATE'), false), \
     (SELECT MIN(CAST(c.relname AS TEXT)) FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
      WHERE n.nspname = current_schema() AND c.relkind = 'r' AND CAST(c.relname AS TEXT) = ANY (string_to_array($1, ',')) \
      AND NOT (has_table_privilege(c.oid, 'SELECT') AND has_table_privilege(c.oid, 'INSERT') \
      AND (c.relname = 'ledger' OR has_table_privilege(c.oid, 'UPDATE') AND has_table_privilege(c.oid, 'DELETE'))))";
/// Queries the user's effective connection limit. Some servers hide these catalogs. `reserved_connections` and its role exist
/// from PostgreSQL 16 on.
const LIMITS: &str = "SELECT CAST(LEAST(CAST(current_setting('max_connections') AS INTEGER), CASE WHEN NOT r.rolsuper THEN \
      LEAST(NULLIF(r.rolconnlimit, -1), NULLIF(d.datconnlimit, -1), CAST(current_setting('max_connections') AS INTEGER) \
      - CAST(current_setting('superuser_reserved_connections') AS INTEGER) \
      - CASE WHEN EXISTS (SELECT 1 FROM pg_roles g WHERE g.rolname = 'pg_use_reserved_connections' AND pg_has_role(r.oid, g.oid, 'USAGE')) \
      THEN 0 ELSE COALESCE(CAST(current_setting('reserved_connections', true) AS INTEGER), 0) END) END) AS BIGINT) \
      FROM pg_roles r, pg_database d WHERE r.rolname = session_user AND d.datname = current_database()";

/// The permissions and connection limit of the database user.
#[derive(Debug, Clone)]
pub struct UserPrivileges {
    can_write: bool,
    pub(super) can_create_tables: bool,
    /// A table that the user cannot read and modify, if any.
    inaccessible_table: Option<String>,
    /// The connection limit from server, database and role, if it is known.
    connections: Option<i64>,
}

impl UserPrivileges {
    pub(super) async fn of(connection: &mut AnyConnection) -> Result<Self, sqlx::Error> {
        let tables = migrations::tables().join(",");
        let row = sqlx::query(PRIVILEGES_QUERY).bind(tables).fetch_one(connection).await?;
        Ok(Self {
            can_write: row.try_get(0)?,
            can_create_tables: row.try_get(1)?,
            inaccessible_table: row.try_get(2)?,
            connections: None,
        })
    }

    /// Returns these privileges with the database user's connection limit filled in. It stays `None` if the user may not read
    /// it, since the hub also runs without it.
    pub(super) async fn with_limits(self, connection: &mut AnyConnection) -> Self {
        let row = sqlx::query(LIMITS).fetch_one(connection).await.ok();
        Self { connections: row.and_then(|row| row.try_get::<i64, _>(0).ok()), ..self }
    }

    /// Returns an error if `processes` hub processes with `each` connections apiece would exceed the database user's known
    /// connection limit. A task whose connection is refused waits until its timeout, even if pooled connections become free.
    pub fn too_few_connections(&self, processes: usize, each: u32) -> Option<Fault> {
        let (allowed, needed) = (self.connections?, i64::try_from(processes).ok()? * i64::from(each));
        let subject = if processes == 1 { "one process opens".to_owned() } else { format!("{processes} processes open") };
        let message =
            format!("the user is limited to {allowed} connections, but {subject} up to {needed}, so the hub stalls under load");
        let hint = "lower `store.connections`, or raise `max_connections` or the `CONNECTION LIMIT` of role and database";
        (allowed < needed).then(|| Fault::new(MISCONFIGURED, message).hint(hint))
    }

    /// Returns the missing permission that prevents a hub from working, if any. Creating tables is required only if migrations
    /// are pending.
    pub fn missing_permission(&self, has_pending_migrations: bool) -> Option<Fault> {
        if !self.can_write {
            let hint = "point `store.url` at the primary, or turn `default_transaction_read_only` off";
            return Some(
                Fault::new(MISCONFIGURED, "the database does not accept writes: it is a standby, or set to read-only").hint(hint),
            );
        }
        if let Some(table) = &self.inaccessible_table {
            let hint = "as the table's owner, run `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA … TO …`";
            return Some(
                Fault::new(MISCONFIGURED, format!("the user has no permission to read and modify the table `{table}`"))
                    .hint(hint),
            );
        }
        let message = "migrations are pending, and the user has no schema in which it may create tables";
        let hint = "`GRANT USAGE, CREATE ON SCHEMA … TO …`, or run `civilhub migrate` as the owner of the schema";
        (has_pending_migrations && !self.can_create_tables).then(|| Fault::new(MISCONFIGURED, message).hint(hint))
    }
}
