//! The differences between the SQL of the supported databases.

use secrecy::ExposeSecret;

use crate::INVALID_SETTINGS;
use errors::Fault;
use model::{
    agreements::connector::{Server, Sql},
    schema::Kind,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    Postgres,
    MySql,
    Sqlite,
    Oracle,
    SqlServer,
}

/// The names for `dialect`, and the schemes of `url`.
const NAMES: [(&str, Dialect); 11] = [
    ("postgres", Dialect::Postgres),
    ("postgresql", Dialect::Postgres),
    ("kingbase", Dialect::Postgres),
    ("opengauss", Dialect::Postgres),
    ("mysql", Dialect::MySql),
    ("mariadb", Dialect::MySql),
    ("oceanbase", Dialect::MySql),
    ("sqlite", Dialect::Sqlite),
    ("oracle", Dialect::Oracle),
    ("dameng", Dialect::Oracle),
    ("sqlserver", Dialect::SqlServer),
];

/// A column's type, independent of the database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    /// Up to 100 ASCII characters, which every database can index.
    Key,
    Text,
    Json,
    Integer,
    Number,
    Money,
    Date,
    /// A time in China, without a zone.
    Time,
    Boolean,
}

impl From<&Kind> for Type {
    fn from(kind: &Kind) -> Self {
        match kind {
            Kind::String | Kind::Code(_) => Self::Text,
            Kind::Object | Kind::Array => Self::Json,
            Kind::Integer => Self::Integer,
            Kind::Number => Self::Number,
            Kind::Money => Self::Money,
            Kind::Date => Self::Date,
            Kind::DateTime => Self::Time,
            Kind::Boolean => Self::Boolean,
        }
    }
}

impl Dialect {
    pub fn of(server: &Server, settings: &Sql) -> Result<Self, Fault> {
        let scheme = server.url.expose_secret().split(':').next().unwrap_or_default();
        let name = if scheme == "odbc" { settings.dialect.as_deref().unwrap_or_default() } else { scheme };
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, dialect)| *dialect).ok_or_else(|| {
            let names = NAMES.map(|(name, _)| name).join(", ");
            Fault::new(INVALID_SETTINGS, "the kind of database is unknown").expected(format!(
                "a `url` that begins with `postgres:`, `mysql:` or `sqlite:`, or with `odbc:` and a `dialect` out of {names}"
            ))
        })
    }

    /// Quotes a name. Oracle's names are in upper case, so that queries need not quote them.
    pub fn quote(self, name: &str) -> String {
        match self {
            Self::MySql => format!("`{}`", name.replace('`', "``")),
            Self::SqlServer => format!("[{}]", name.replace(']', "]]")),
            Self::Oracle => format!("\"{}\"", name.to_uppercase().replace('"', "\"\"")),
            Self::Postgres | Self::Sqlite => format!("\"{}\"", name.replace('"', "\"\"")),
        }
    }

    pub fn type_name(self, kind: Type) -> &'static str {
        let [postgres, mysql, sqlite, oracle, sql_server] = match kind {
            Type::Key => ["VARCHAR(100)", "VARCHAR(100)", "TEXT", "VARCHAR2(100)", "VARCHAR(100)"],
            Type::Text => ["TEXT", "TEXT", "TEXT", "VARCHAR2(4000)", "NVARCHAR(4000)"],
            Type::Json => ["JSONB", "LONGTEXT", "TEXT", "CLOB", "NVARCHAR(MAX)"],
            Type::Integer => ["BIGINT", "BIGINT", "INTEGER", "NUMBER(19)", "BIGINT"],
            Type::Number => ["DOUBLE PRECISION", "DOUBLE", "REAL", "NUMBER", "FLOAT"],
            // SQLite has no decimal type, and would round an amount.
            Type::Money => ["NUMERIC(18, 2)", "DECIMAL(18, 2)", "TEXT", "NUMBER(18, 2)", "DECIMAL(18, 2)"],
            Type::Date => ["DATE", "DATE", "TEXT", "DATE", "DATE"],
            Type::Time => ["TIMESTAMP", "DATETIME", "TEXT", "TIMESTAMP", "DATETIME2"],
            Type::Boolean => ["BOOLEAN", "BOOLEAN", "INTEGER", "NUMBER(1)", "BIT"],
        };
        match self {
            Self::Postgres => postgres,
            Self::MySql => mysql,
            Self::Sqlite => sqlite,
            Self::Oracle => oracle,
            Self::SqlServer => sql_server,
        }
    }

    /// Returns the placeholder for a value of this type. All values are bound as text.
    pub fn parameter(self, kind: Type) -> String {
        match (self, kind) {
            (_, Type::Key | Type::Text) => "?".to_owned(),
            (Self::Postgres, _) => format!("CAST(? AS {})", self.type_name(kind)),
            (Self::Oracle, Type::Date | Type::Time) => "TO_DATE(?, 'YYYY-MM-DD HH24:MI:SS')".to_owned(),
            _ => "?".to_owned(),
        }
    }

    /// Returns an expression that replaces one text with another in the JSON column `column`.
    pub fn replace_in_json(self, column: &str) -> String {
        match self {
            Self::Postgres => format!("CAST(REPLACE(CAST({column} AS TEXT), ?, ?) AS JSONB)"),
            _ => format!("REPLACE({column}, ?, ?)"),
        }
    }

    pub fn as_text(self, column: &str) -> String {
        if self == Self::Postgres { format!("CAST({column} AS TEXT)") } else { column.to_owned() }
    }

    /// Returns the clause that turns an `INSERT` into an upsert of `columns`, if the database has one.
    pub fn on_conflict(self, key: &str, columns: &[String]) -> Option<String> {
        let set = |value: &dyn Fn(&str) -> String| {
            columns.iter().map(|name| format!("{name} = {}", value(name))).collect::<Vec<_>>().join(", ")
        };
        match self {
            Self::Postgres | Self::Sqlite => {
                Some(format!("ON CONFLICT ({key}) DO UPDATE SET {}", set(&|name| format!("excluded.{name}"))))
            }
            Self::MySql => Some(format!("ON DUPLICATE KEY UPDATE {}", set(&|name| format!("VALUES({name})")))),
            Self::Oracle | Self::SqlServer => None,
        }
    }

    /// Returns the most parameters in one statement. Oracle allows 1,000 values in a list.
    pub fn max_parameters(self) -> usize {
        if matches!(self, Self::Oracle | Self::SqlServer) { 990 } else { 16_000 }
    }
}
