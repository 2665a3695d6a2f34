//! What differs between databases: quoting, limits, and how a value becomes text without loss.

use serde::Deserialize;

mod parameter;
mod text;

/// The SQL that a database speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    Sqlite,
    #[serde(alias = "opengauss", alias = "gaussdb")]
    Postgres,
    #[serde(alias = "mariadb", alias = "oceanbase")]
    MySql,
    /// Before 5.6.4, which knows no parts of a second.
    #[serde(rename = "mysql-5.1", alias = "mysql-5.5")]
    OldMySql,
    Oracle,
    Mssql,
    Dameng,
    Kingbase,
    /// Standard SQL only; values become text in the driver.
    Generic,
}

impl Dialect {
    /// By the scheme of its URL.
    pub fn of(url: &str) -> Option<Self> {
        match url.split_once(':')?.0 {
            "sqlite" => Some(Self::Sqlite),
            "postgres" | "postgresql" => Some(Self::Postgres),
            "mysql" | "mariadb" => Some(Self::MySql),
            _ => None,
        }
    }

    /// By the name that a database gives itself through its driver; none for those that standard SQL is right for. Dameng is one
    /// of them: its own dialect writes dates and times otherwise, which would change the rows of an adapter that works.
    pub fn named(name: &str) -> Option<Self> {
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

    /// The same for a server of this version, as `VERSION()` tells it.
    pub fn of_version(self, version: &str) -> Self {
        let is_old = self == Self::MySql && !version.contains("MariaDB") && numbers(version) < [5, 6, 4];
        if is_old { Self::OldMySql } else { self }
    }

    /// Whether it is what a native connection of another dialect may speak: several makers took the protocol over.
    pub fn goes_over(self, native: Self) -> bool {
        match native {
            Self::Postgres => matches!(self, Self::Postgres | Self::Kingbase),
            Self::MySql => matches!(self, Self::MySql | Self::OldMySql),
            _ => self == native,
        }
    }

    /// Quotes the name of a table; a schema before a dot is quoted by itself, and as the catalogue was asked for it.
    pub fn quote_table(self, name: &str) -> String {
        let Some((schema, table)) = name.split_once('.') else { return self.quote(name) };
        let schema = if matches!(self, Self::Oracle | Self::Dameng) { schema.to_uppercase() } else { schema.to_owned() };
        format!("{}.{}", self.quote(&schema), self.quote(table))
    }

    /// Quotes one name. Those of columns come from the catalogue, and may have any character.
    pub fn quote(self, name: &str) -> String {
        let (open, close) = match self {
            Self::MySql | Self::OldMySql => ('`', '`'),
            Self::Mssql => ('[', ']'),
            _ => ('"', '"'),
        };
        format!("{open}{}{close}", name.replace(close, &format!("{close}{close}")))
    }

    /// A query that gives at most so many rows.
    pub fn limited(self, columns: &str, from: &str, limit: usize) -> String {
        match self {
            // ROWNUM is given before sorting: it counts outside. FETCH FIRST came with 12c, this is good from 9i on.
            Self::Oracle => format!("SELECT * FROM (SELECT {columns} FROM {from}) WHERE ROWNUM <= {limit}"),
            // SQL Server 2000 knows no brackets here, and all after it do without.
            Self::Mssql => format!("SELECT TOP {limit} {columns} FROM {from}"),
            Self::Generic => format!("SELECT {columns} FROM {from} FETCH FIRST {limit} ROWS ONLY"),
            _ => format!("SELECT {columns} FROM {from} LIMIT {limit}"),
        }
    }

    /// The newest value of a counter below which nothing can appear any more, as decimal text.
    pub fn settled(self) -> Option<&'static str> {
        match self {
            Self::Postgres | Self::Kingbase => Some("SELECT CAST(txid_snapshot_xmin(txid_current_snapshot()) - 1 AS TEXT)"),
            Self::Mssql => Some("SELECT CONVERT(VARCHAR(20), CONVERT(BIGINT, MIN_ACTIVE_ROWVERSION()) - 1)"),
            _ => None,
        }
    }
}

/// The first three numbers of a version.
pub fn numbers(version: &str) -> [u32; 3] {
    let mut numbers = version.split(|c: char| !c.is_ascii_digit()).filter_map(|number| number.parse().ok());
    [(); 3].map(|()| numbers.next().unwrap_or_default())
}

fn is_number(kind: &str) -> bool {
    matches!(kind, "number" | "float" | "binary_float" | "binary_double")
}

/// Types of MySQL that are read as hexadecimal text. MariaDB casts no shape to text, and no function for their words is in all versions.
fn is_bytes(kind: &str) -> bool {
    ["blob", "binary", "point", "linestring", "polygon", "geom"].iter().any(|part| kind.contains(part))
}

/// A type name taken from the catalogue and put into a statement: letters, digits, spaces, brackets of arrays.
pub fn valid_type(kind: &str) -> bool {
    kind.len() <= 64 && kind.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, ' ' | '_' | '(' | ')' | ','))
}

/// Table and column names: letters (Chinese ones too), digits, `_`, `$`, `#`; not a digit in front; at most one schema.
pub fn valid_identifier(name: &str, schema: bool) -> bool {
    let parts: Vec<&str> = name.split('.').collect();
    let part = |part: &&str| {
        let first = part.chars().next();
        let good = part.chars().all(|c| c.is_alphanumeric() || matches!(c, '_' | '$' | '#'));
        good && part.len() <= 128 && first.is_some_and(|c| !c.is_numeric())
    };
    parts.len() <= 1 + usize::from(schema) && parts.iter().all(part)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identifiers_that_could_be_sql_are_refused() {
        for name in ["DB_FAMILY", "dbo.T_FAMILY", "家庭", "A$B#1", "_x"] {
            assert!(valid_identifier(name, true), "{name}");
        }
        for name in ["", "a b", "a\"b", "a;b", "1a", "a.b.c", "a--", "a'", "a`", "x)", ".a", "a.", "a]", "a[b"] {
            assert!(!valid_identifier(name, true), "{name}");
        }
        assert!(!valid_identifier("a.b", false));
    }

    #[test]
    fn each_dialect_limits_and_compares_in_its_own_way() {
        assert_eq!(Dialect::Mssql.limited("a", "t ORDER BY a", 5), "SELECT TOP 5 a FROM t ORDER BY a");
        assert_eq!(
            Dialect::Oracle.limited("a", "t ORDER BY a", 5),
            "SELECT * FROM (SELECT a FROM t ORDER BY a) WHERE ROWNUM <= 5"
        );
        assert!(Dialect::Generic.limited("a", "t", 5).ends_with("FETCH FIRST 5 ROWS ONLY"));
        assert_eq!(Dialect::Mssql.typed("?", "timestamp"), "CONVERT(BINARY(8), CONVERT(BIGINT, ?))");
        assert_eq!(Dialect::Mssql.argument("timestamp", "0x00000000000007D1"), "2001");
        assert_eq!(Dialect::Mssql.argument("datetime", "2017"), "2017");
    }
}
