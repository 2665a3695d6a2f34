//! Per-dialect SQL for system catalog queries (tables, columns, primary keys) and session settings.

use super::{
    dialect::{Dialect, parse_version},
    driver::STATEMENT_TIMEOUT,
};

/// The query for the version string of a MySQL-compatible server.
pub const VERSION: &str = "SELECT CAST(VERSION() AS CHAR)";

/// A catalog query about one table, and the parameters that it takes.
pub struct CatalogQuery {
    pub sql: &'static str,
    pub params: CatalogParams,
}

/// The parameters of a catalog query, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatalogParams {
    TableSchema,
    TableSchemaTable,
    /// A single qualified name, `schema.table`.
    QualifiedName,
}

/// Returns the query that lists a table's columns as (column, type, real table name), or `None` for a generic ODBC database.
///
/// A `CHAR` type includes its width, as in `char(18)`. A MySQL GBK column includes its collation, as in `varchar gbk_bin`.
pub fn columns(dialect: Dialect) -> Option<CatalogQuery> {
    let sql = match dialect {
        Dialect::Sqlite => {
            "SELECT p.name, p.type, m.name FROM sqlite_master m JOIN pragma_table_info(m.name) p \
             WHERE m.type IN ('table', 'view') AND lower(m.name) = lower($1) AND $2 IS NULL ORDER BY p.cid"
        }
        Dialect::Postgres | Dialect::Kingbase => {
            "SELECT CAST(column_name AS TEXT), \
             CASE WHEN data_type = 'character' THEN 'character(' || CAST(COALESCE(character_maximum_length, 0) AS TEXT) || ')' \
             WHEN data_type = 'USER-DEFINED' AND CAST(udt_name AS TEXT) IN (SELECT CAST(typname AS TEXT) FROM pg_type WHERE typtype = 'e') \
             THEN 'enum' WHEN udt_name <> 'citext' THEN CAST(data_type AS TEXT) \
             WHEN udt_schema = ANY(current_schemas(true)) THEN 'citext' ELSE 'hidden citext' END, \
             CAST(table_name AS TEXT) FROM information_schema.columns \
             WHERE lower(table_name) = lower($1) AND table_schema = COALESCE(CAST($2 AS TEXT), current_schema()) \
             ORDER BY table_name = $3 DESC, table_name, ordinal_position"
        }
        Dialect::MySql | Dialect::OldMySql => {
            "SELECT CAST(column_name AS CHAR), CONCAT(CAST(IF(data_type = 'char', column_type, data_type) AS CHAR), \
             IF(character_set_name IN ('gbk', 'gb2312'), CONCAT(' ', CAST(collation_name AS CHAR)), '')), \
             CAST(table_name AS CHAR) FROM information_schema.columns \
             WHERE lower(table_name) = lower(?) AND table_schema = COALESCE(?, DATABASE()) ORDER BY table_name, ordinal_position"
        }
        // Parameters are national strings, which `COALESCE` cannot mix with plain strings (ORA-12704).
        Dialect::Oracle => {
            "SELECT column_name, data_type, table_name FROM all_tab_columns WHERE UPPER(table_name) = UPPER(TO_CHAR(?)) \
             AND owner = COALESCE(UPPER(TO_CHAR(?)), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY table_name, column_id"
        }
        Dialect::Dameng => {
            "SELECT column_name, data_type, table_name FROM all_tab_columns WHERE UPPER(table_name) = UPPER(?) \
             AND owner = COALESCE(UPPER(?), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY table_name, column_id"
        }
        // OBJECT_ID resolves names in the account's schema, like a statement. SCHEMA_NAME() exists only since SQL
        // Server 2005.
        Dialect::Mssql => {
            "SELECT c.name, t.name, o.name FROM sysobjects o INNER JOIN syscolumns c ON c.id = o.id \
             INNER JOIN systypes t ON t.xusertype = c.xtype WHERE o.id = OBJECT_ID(?) ORDER BY c.colid"
        }
        Dialect::Generic => return None,
    };
    let params = match dialect {
        Dialect::Postgres | Dialect::Kingbase => CatalogParams::TableSchemaTable,
        Dialect::Mssql => CatalogParams::QualifiedName,
        _ => CatalogParams::TableSchema,
    };
    Some(CatalogQuery { sql, params })
}

/// Returns the query that lists the tables the account may read, or `None` for a generic ODBC database.
pub fn tables(dialect: Dialect) -> Option<&'static str> {
    Some(match dialect {
        Dialect::Sqlite => {
            "SELECT name FROM sqlite_master WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY name"
        }
        Dialect::Postgres | Dialect::Kingbase => {
            "SELECT CAST(table_name AS TEXT) FROM information_schema.tables WHERE table_schema = current_schema() ORDER BY table_name"
        }
        Dialect::MySql | Dialect::OldMySql => {
            "SELECT CAST(table_name AS CHAR) FROM information_schema.tables WHERE table_schema = DATABASE() ORDER BY table_name"
        }
        Dialect::Oracle | Dialect::Dameng => {
            "SELECT DISTINCT table_name FROM all_tab_columns WHERE owner = SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA') ORDER BY table_name"
        }
        Dialect::Mssql => "SELECT name FROM sysobjects WHERE xtype IN ('U', 'V') ORDER BY name",
        Dialect::Generic => return None,
    })
}

/// Returns the query that lists a table's primary key columns, or `None` for a generic ODBC database. PostgreSQL's
/// `information_schema` hides constraints from read-only accounts, so its own catalog is used.
pub fn key(dialect: Dialect) -> Option<CatalogQuery> {
    let sql = match dialect {
        Dialect::Sqlite => {
            "SELECT p.name FROM sqlite_master m JOIN pragma_table_info(m.name) p \
             WHERE m.type = 'table' AND lower(m.name) = lower($1) AND $2 IS NULL AND p.pk > 0 ORDER BY p.pk"
        }
        Dialect::Postgres | Dialect::Kingbase => {
            "SELECT CAST(a.attname AS TEXT) FROM pg_constraint k JOIN pg_class t ON t.oid = k.conrelid JOIN pg_namespace n ON n.oid = t.relnamespace \
             JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum = ANY(k.conkey) WHERE k.contype = 'p' AND lower(t.relname) = lower($1) \
             AND n.nspname = COALESCE(CAST($2 AS TEXT), CAST(current_schema() AS TEXT)) ORDER BY a.attnum"
        }
        Dialect::MySql | Dialect::OldMySql => {
            "SELECT CAST(column_name AS CHAR) FROM information_schema.columns WHERE lower(table_name) = lower(?) \
             AND table_schema = COALESCE(?, DATABASE()) AND column_key = 'PRI' ORDER BY ordinal_position"
        }
        Dialect::Oracle => {
            "SELECT k.column_name FROM all_constraints c INNER JOIN all_cons_columns k ON k.owner = c.owner AND k.constraint_name = c.constraint_name \
             WHERE c.constraint_type = 'P' AND UPPER(c.table_name) = UPPER(TO_CHAR(?)) \
             AND c.owner = COALESCE(UPPER(TO_CHAR(?)), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY k.position"
        }
        Dialect::Dameng => {
            "SELECT k.column_name FROM all_constraints c INNER JOIN all_cons_columns k ON k.owner = c.owner AND k.constraint_name = c.constraint_name \
             WHERE c.constraint_type = 'P' AND UPPER(c.table_name) = UPPER(?) \
             AND c.owner = COALESCE(UPPER(?), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) ORDER BY k.position"
        }
        // Status bit 2048 marks the index of the primary key.
        Dialect::Mssql => {
            "SELECT c.name FROM sysindexes i INNER JOIN sysindexkeys k ON k.id = i.id AND k.indid = i.indid \
             INNER JOIN syscolumns c ON c.id = k.id AND c.colid = k.colid WHERE i.id = OBJECT_ID(?) AND (i.status & 2048) = 2048 ORDER BY k.keyno"
        }
        Dialect::Generic => return None,
    };
    let params = if dialect == Dialect::Mssql { CatalogParams::QualifiedName } else { CatalogParams::TableSchema };
    Some(CatalogQuery { sql, params })
}

/// Returns the query that lists a table's column comments as (column, comment), if the database has them.
pub fn comments(dialect: Dialect) -> Option<CatalogQuery> {
    let sql = match dialect {
        Dialect::Postgres | Dialect::Kingbase => {
            "SELECT CAST(a.attname AS TEXT), col_description(t.oid, a.attnum) FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace \
             JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum > 0 WHERE lower(t.relname) = lower($1) \
             AND n.nspname = COALESCE(CAST($2 AS TEXT), CAST(current_schema() AS TEXT))"
        }
        Dialect::MySql | Dialect::OldMySql => {
            "SELECT CAST(column_name AS CHAR), CAST(column_comment AS CHAR) FROM information_schema.columns \
             WHERE lower(table_name) = lower(?) AND table_schema = COALESCE(?, DATABASE())"
        }
        Dialect::Oracle | Dialect::Dameng => {
            "SELECT column_name, comments FROM all_col_comments WHERE UPPER(table_name) = UPPER(TO_CHAR(?)) \
             AND owner = COALESCE(UPPER(TO_CHAR(?)), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA'))"
        }
        Dialect::Sqlite | Dialect::Mssql | Dialect::Generic => return None,
    };
    Some(CatalogQuery { sql, params: CatalogParams::TableSchema })
}

/// Returns the query that lists a table's foreign keys of one column as (column, parent table, parent column). SQLite leaves the
/// parent column empty if it is the primary key.
pub fn foreign_keys(dialect: Dialect) -> Option<CatalogQuery> {
    let sql = match dialect {
        Dialect::Sqlite => {
            "SELECT min(k.\"from\"), min(k.\"table\"), min(k.\"to\") FROM sqlite_master m JOIN pragma_foreign_key_list(m.name) k \
             WHERE m.type = 'table' AND lower(m.name) = lower($1) AND $2 IS NULL GROUP BY k.id HAVING count(*) = 1"
        }
        Dialect::Postgres | Dialect::Kingbase => {
            "SELECT CAST(a.attname AS TEXT), CAST(p.relname AS TEXT), CAST(b.attname AS TEXT) FROM pg_constraint k \
             JOIN pg_class t ON t.oid = k.conrelid JOIN pg_namespace n ON n.oid = t.relnamespace JOIN pg_class p ON p.oid = k.confrelid \
             JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum = k.conkey[1] JOIN pg_attribute b ON b.attrelid = p.oid AND b.attnum = k.confkey[1] \
             WHERE k.contype = 'f' AND cardinality(k.conkey) = 1 AND lower(t.relname) = lower($1) \
             AND n.nspname = COALESCE(CAST($2 AS TEXT), CAST(current_schema() AS TEXT))"
        }
        Dialect::MySql | Dialect::OldMySql => {
            "SELECT CAST(MIN(column_name) AS CHAR), CAST(MIN(referenced_table_name) AS CHAR), CAST(MIN(referenced_column_name) AS CHAR) \
             FROM information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL AND lower(table_name) = lower(?) \
             AND table_schema = COALESCE(?, DATABASE()) GROUP BY constraint_name HAVING COUNT(*) = 1"
        }
        Dialect::Oracle | Dialect::Dameng => {
            "SELECT MIN(k.column_name), MIN(p.table_name), MIN(p.column_name) FROM all_constraints c \
             INNER JOIN all_cons_columns k ON k.owner = c.owner AND k.constraint_name = c.constraint_name \
             INNER JOIN all_cons_columns p ON p.owner = c.r_owner AND p.constraint_name = c.r_constraint_name \
             WHERE c.constraint_type = 'R' AND UPPER(c.table_name) = UPPER(TO_CHAR(?)) \
             AND c.owner = COALESCE(UPPER(TO_CHAR(?)), SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) GROUP BY c.constraint_name HAVING COUNT(*) = 1"
        }
        Dialect::Mssql | Dialect::Generic => return None,
    };
    Some(CatalogQuery { sql, params: CatalogParams::TableSchema })
}

/// Returns the statements that set up a session: China time zone, read-only mode, full float precision and a server-side
/// timeout. `version` is the result of [`VERSION`] for MySQL.
pub fn session(dialect: Dialect, version: &str) -> &'static [&'static str] {
    match dialect {
        Dialect::Sqlite => &["PRAGMA query_only = ON", "PRAGMA busy_timeout = 10000"],
        Dialect::Postgres | Dialect::Kingbase => &[
            "SET TIME ZONE INTERVAL '+08:00' HOUR TO MINUTE",
            "SET default_transaction_read_only = on",
            "SET statement_timeout = 60000",
            "SET DateStyle = ISO",
            "SET extra_float_digits = 3",
        ],
        // Clear `sql_mode`, or newer servers treat a compared zero date as NULL. Enable `autocommit`, or the first query
        // starts an endless transaction that holds its tables and snapshot. Read-only transactions need MySQL 5.6.5 or
        // MariaDB 10.0.
        Dialect::MySql | Dialect::OldMySql if parse_version(version) < [5, 6, 5] => {
            &["SET time_zone = '+08:00'", "SET SESSION sql_mode = ''", "SET autocommit = 1"]
        }
        Dialect::MySql | Dialect::OldMySql => {
            &["SET time_zone = '+08:00'", "SET SESSION sql_mode = ''", "SET autocommit = 1", "SET SESSION TRANSACTION READ ONLY"]
        }
        // Oracle compares strings by bytes but sorts them by the client's language. With different orders, paging would skip
        // rows.
        Dialect::Oracle => &["ALTER SESSION SET TIME_ZONE = '+08:00'", SORT_BY_BYTES],
        Dialect::Mssql => &["SET LOCK_TIMEOUT 60000"],
        Dialect::Dameng | Dialect::Generic => &[],
    }
}

/// Makes Oracle sort by bytes. Any account may set it, but Oracle-compatible servers may not support it.
pub const SORT_BY_BYTES: &str = "ALTER SESSION SET NLS_SORT = 'BINARY'";

/// Returns the statement that sets a server-side query timeout on MySQL or MariaDB, so that abandoned queries end. A shorter
/// timeout set by the administrator is kept.
///
/// It needs MariaDB 10.1 or MySQL 5.7.8. In earlier MySQL and in Percona, `max_statement_time` counted milliseconds.
pub fn set_timeout_sql(version: &str) -> String {
    let seconds = STATEMENT_TIMEOUT.as_secs();
    let shorter = |name: &str, ours: u64| format!("IF(@@{name} > 0, LEAST(@@{name}, {ours}), {ours})");
    if version.contains("MariaDB") {
        format!("SET max_statement_time = {}", shorter("max_statement_time", seconds))
    } else {
        format!("SET max_execution_time = CAST({} AS UNSIGNED)", shorter("max_execution_time", 1000 * seconds))
    }
}
