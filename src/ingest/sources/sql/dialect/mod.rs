//! SQL dialect differences: quoting, row limits, and lossless conversion of values to strings.

use serde::Deserialize;

pub mod gbk;
mod parameter;
mod text;

/// The pseudo-type of a PostgreSQL `citext` column whose schema, and therefore whose operators, are not in the search path.
pub const HIDDEN_CITEXT: &str = "hidden citext";

/// The alias of the source table in every statement.
pub const TABLE_ALIAS: &str = "source";

/// The SQL dialect of a source database.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    Sqlite,
    #[serde(alias = "opengauss", alias = "gaussdb")]
    Postgres,
    #[serde(alias = "mariadb", alias = "oceanbase")]
    MySql,
    /// MySQL before 5.6.4, which has no fractional seconds.
    #[serde(rename = "mysql-5.1", alias = "mysql-5.5")]
    OldMySql,
    Oracle,
    Mssql,
    Dameng,
    Kingbase,
    /// Standard SQL only. The driver converts values to strings.
    Generic,
}

impl Dialect {
    /// Returns the dialect implied by a URL's scheme.
    pub fn from_url(url: &str) -> Option<Self> {
        match url.split_once(':')?.0 {
            "sqlite" => Some(Self::Sqlite),
            "postgres" | "postgresql" => Some(Self::Postgres),
            "mysql" | "mariadb" => Some(Self::MySql),
            _ => None,
        }
    }

    /// Returns the dialect for the product name that an ODBC driver reports, or `None` if standard SQL is to be used.
    ///
    /// Dameng is not detected on purpose. Its dialect formats dates and times differently, which would change the rows of
    /// working adapters.
    pub fn from_product_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        let known = [
            ("microsoft sql server", Self::Mssql),
            ("oracle", Self::Oracle),
            ("mysql", Self::MySql),
            ("mariadb", Self::MySql),
            ("oceanbase", Self::MySql),
        ];
        known.into_iter().find(|(known, _)| name.contains(known)).map(|(_, dialect)| dialect)
    }

    /// Refines the dialect by the server's `VERSION()` string, to detect old MySQL.
    pub fn for_server_version(self, version: &str) -> Self {
        let is_old = self == Self::MySql && !version.contains("MariaDB") && parse_version(version) < [5, 6, 4];
        if is_old { Self::OldMySql } else { self }
    }

    /// Returns whether this dialect can be used over the native driver of `native`. Several vendors reuse another database's
    /// protocol.
    pub fn is_compatible_with(self, native: Self) -> bool {
        match native {
            Self::Postgres => matches!(self, Self::Postgres | Self::Kingbase),
            Self::MySql => matches!(self, Self::MySql | Self::OldMySql),
            _ => self == native,
        }
    }

    /// Quotes a table name. A schema prefix is quoted separately, in the case used for the catalog lookup.
    pub fn quote_table(self, name: &str) -> String {
        let Some((schema, table)) = name.split_once('.') else { return self.quote(name) };
        let schema = if matches!(self, Self::Oracle | Self::Dameng) { schema.to_uppercase() } else { schema.to_owned() };
        format!("{}.{}", self.quote(&schema), self.quote(table))
    }

    /// Quotes one identifier. Column names come from the catalog and may contain any character.
    pub fn quote(self, name: &str) -> String {
        let (open, close) = match self {
            Self::MySql | Self::OldMySql => ('`', '`'),
            Self::Mssql => ('[', ']'),
            _ => ('"', '"'),
        };
        format!("{open}{}{close}", name.replace(close, &format!("{close}{close}")))
    }

    /// Builds a `SELECT` that returns at most `limit` rows.
    pub fn select_with_limit(self, columns: &str, from: &str, limit: usize) -> String {
        match self {
            // ROWNUM is assigned before sorting, so it goes in an outer query. This works from 9i, while FETCH FIRST needs
            // 12c.
            Self::Oracle => format!("SELECT * FROM (SELECT {columns} FROM {from}) WHERE ROWNUM <= {limit}"),
            // SQL Server 2000 does not allow parentheses after TOP, and later versions do not need them.
            Self::Mssql => format!("SELECT TOP {limit} {columns} FROM {from}"),
            Self::Generic => format!("SELECT {columns} FROM {from} FETCH FIRST {limit} ROWS ONLY"),
            _ => format!("SELECT {columns} FROM {from} LIMIT {limit}"),
        }
    }

    /// Returns the query for the highest transaction id or row version up to which no more rows can be committed, as a decimal
    /// string. Returns `None` if the database cannot report it.
    pub fn committed_counter_sql(self) -> Option<&'static str> {
        match self {
            Self::Postgres | Self::Kingbase => Some("SELECT CAST(txid_snapshot_xmin(txid_current_snapshot()) - 1 AS TEXT)"),
            Self::Mssql => Some("SELECT CONVERT(VARCHAR(20), CONVERT(BIGINT, MIN_ACTIVE_ROWVERSION()) - 1)"),
            _ => None,
        }
    }
}

/// Parses the first three numbers of a version string.
pub fn parse_version(version: &str) -> [u32; 3] {
    let mut numbers = version.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok());
    [(); 3].map(|()| numbers.next().unwrap_or_default())
}

fn is_number(kind: &str) -> bool {
    matches!(kind, "number" | "float" | "binary_float" | "binary_double")
}

/// Returns whether values of the MySQL column type `kind` are read as hexadecimal. This includes geometry, which MariaDB cannot
/// cast to text and for which no text function exists in all versions.
fn is_bytes(kind: &str) -> bool {
    ["blob", "binary", "point", "linestring", "polygon", "geom"].iter().any(|part| kind.contains(part))
}

/// Returns whether a type name from the catalog is safe to put into a statement: only letters, digits, spaces, `_`, commas
/// and parentheses.
pub fn valid_type(kind: &str) -> bool {
    kind.len() <= 64 && kind.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, ' ' | '_' | '(' | ')' | ','))
}

/// Returns whether a table or column name is valid. Names are always quoted, so only the characters that some driver would take
/// for a quote or a parameter are excluded. `schema` allows one schema prefix.
pub fn valid_identifier(name: &str, schema: bool) -> bool {
    let parts: Vec<&str> = name.split('.').collect();
    let is_excluded = |c: char| c.is_control() || "\"'`;?\\[]{}".contains(c);
    let part = |part: &&str| (1..=128).contains(&part.len()) && part.trim() == *part && !part.contains(is_excluded);
    parts.len() <= 1 + usize::from(schema) && parts.iter().all(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsafe_identifiers_are_rejected() {
        for name in ["DB_FAMILY", "dbo.T_FAMILY", "家庭", "A$B#1", "_x", "a b", "1a", "gl-2026", "金额(元)"] {
            assert!(valid_identifier(name, true), "{name}");
        }
        for name in ["", "a ", "a\"b", "a;b", "a?", "a.b.c", "a'", "a`", ".a", "a.", "a]", "a[b"] {
            assert!(!valid_identifier(name, true), "{name}");
        }
        assert!(!valid_identifier("a.b", false));
    }

    #[test]
    fn each_dialect_has_its_own_limit_and_cast_syntax() {
        assert_eq!(Dialect::Mssql.select_with_limit("a", "t ORDER BY a", 5), "SELECT TOP 5 a FROM t ORDER BY a");
        assert_eq!(
            Dialect::Oracle.select_with_limit("a", "t ORDER BY a", 5),
            "SELECT * FROM (SELECT a FROM t ORDER BY a) WHERE ROWNUM <= 5"
        );
        assert!(Dialect::Generic.select_with_limit("a", "t", 5).ends_with("FETCH FIRST 5 ROWS ONLY"));
        assert_eq!(Dialect::Mssql.cast_parameter("?", "timestamp"), "CONVERT(BINARY(8), CONVERT(BIGINT, ?))");
        assert_eq!(Dialect::Mssql.format_argument("timestamp", "0x00000000000007D1"), "2001");
        assert_eq!(Dialect::Mssql.format_argument("datetime", "2017"), "2017");
    }
}
