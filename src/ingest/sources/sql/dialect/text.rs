//! SQL expressions that read column values as strings.
//!
//! Where possible the database does the cast, because it knows its own types (decimals, zero dates, `infinity`). Only numbers
//! that are binary floats at the source pass through a float here ([`Dialect::normalize_value`]).

use super::{Dialect, TABLE_ALIAS, is_bytes, is_number};

impl Dialect {
    /// Returns the quoted column reference for a `SELECT`. For SQLite it is qualified with the table, because SQLite treats
    /// an unknown quoted name as a string literal and would return it for every row.
    pub fn column_ref(self, column: &str) -> String {
        let name = self.quote(column);
        if self == Self::Sqlite { format!("{TABLE_ALIAS}.{name}") } else { name }
    }

    /// Returns the SQL expression that selects `column`, whose type is `kind`, as a string.
    pub fn as_text(self, column: &str, kind: &str) -> String {
        let name = self.column_ref(column);
        let kind = kind.to_ascii_lowercase();
        match self {
            // SQLite values are fetched as strings one by one, regardless of the declared type.
            Self::Sqlite => name,
            Self::Postgres | Self::Kingbase if kind == "bytea" => format!("encode({name}, 'hex')"),
            // Text of type money depends on the locale.
            Self::Postgres | Self::Kingbase if kind == "money" => format!("CAST(CAST({name} AS NUMERIC) AS TEXT)"),
            Self::Postgres | Self::Kingbase => format!("CAST({name} AS TEXT)"),
            Self::MySql | Self::OldMySql => mysql_text(&name, &kind),
            Self::Oracle | Self::Dameng => oracle_text(&name, &kind, self),
            Self::Mssql => mssql_text(&name, &kind),
            Self::Generic => name,
        }
    }

    /// Returns the expression that selects the raw bytes of a GBK column, in the form that [`super::gbk::read`]
    /// expects.
    ///
    /// SQLite returns them as hex. Other databases return Latin-1, with one character per byte. MySQL columns declared as GBK
    /// are converted to Latin-1 too, because MySQL's own conversion turns rare name characters into `?`.
    pub fn as_gbk(self, column: &str, kind: &str) -> String {
        match self {
            Self::Sqlite => format!("lower(hex(CAST({} AS BLOB)))", self.column_ref(column)),
            Self::MySql | Self::OldMySql => {
                let (name, text) = (self.column_ref(column), self.as_text(column, kind));
                let bytes = format!("CAST(CONVERT(CAST({name} AS BINARY) USING latin1) AS CHAR)");
                format!("IF(CHARSET({name}) IN ('gbk', 'gb2312'), {bytes}, {text})")
            }
            _ => self.as_text(column, kind),
        }
    }

    /// Returns whether values read from a column of type `kind` may need [`Self::normalize_value`] or [`Self::empty_is_null`].
    pub fn needs_normalizing(self, kind: &str) -> bool {
        match self {
            Self::Oracle => true,
            Self::MySql | Self::OldMySql | Self::Mssql => ["float", "real"].iter().any(|float| kind.eq_ignore_ascii_case(float)),
            Self::Postgres | Self::Kingbase => matches!(kind, "real" | "double precision"),
            _ => false,
        }
    }

    /// Normalizes a value read from a column of type `kind` where SQL cannot: writes floats with the fewest digits that
    /// round-trip, and restores the leading zero that Oracle omits.
    pub fn normalize_value(self, kind: &str, text: String) -> String {
        let kind = kind.to_ascii_lowercase();
        match self {
            Self::MySql | Self::OldMySql if kind == "float" => {
                text.parse::<f64>().map_or(text, |number| (number as f32).to_string())
            }
            Self::Mssql if kind == "real" => text.parse::<f32>().map_or(text, |number| number.to_string()),
            Self::Mssql if kind == "float" => text.parse::<f64>().map_or(text, |number| number.to_string()),
            // PostgreSQL does this itself only from version 12.
            Self::Postgres | Self::Kingbase if kind == "real" => {
                shortest_float(text, |text| text.parse::<f32>().ok().map(|n| (n.to_string(), format!("{n:e}"))))
            }
            Self::Postgres | Self::Kingbase if kind == "double precision" => {
                shortest_float(text, |text| text.parse::<f64>().ok().map(|n| (n.to_string(), format!("{n:e}"))))
            }
            // Oracle writes 0.5 as `.5`.
            Self::Oracle if is_number(&kind) && text.starts_with('.') => format!("0{text}"),
            Self::Oracle if is_number(&kind) && text.starts_with("-.") => format!("-0{}", &text[1..]),
            _ => text,
        }
    }

    /// Returns whether the database treats an empty string as NULL.
    pub fn empty_is_null(self) -> bool {
        self == Self::Oracle
    }
}

/// Shortens `text`, a float as printed by PostgreSQL, to the fewest digits that give the same number. Keeps its notation:
/// `1e+20` or a plain number. `shortest` parses the text and returns its shortest plain and scientific forms. If it returns
/// `None`, the text is unchanged.
fn shortest_float(text: String, shortest: impl Fn(&str) -> Option<(String, String)>) -> String {
    let Some((plain, scientific)) = shortest(&text).filter(|(plain, _)| plain.contains(|c: char| c.is_ascii_digit())) else {
        return text;
    };
    let short = match scientific.split_once('e') {
        Some((mantissa, power)) if text.contains('e') => {
            let (sign, digits) = power.strip_prefix('-').map_or(('+', power), |digits| ('-', digits));
            format!("{mantissa}e{sign}{digits:0>2}")
        }
        _ => plain,
    };
    if short.len() < text.len() { short } else { text }
}

fn mysql_text(name: &str, kind: &str) -> String {
    if is_bytes(kind) {
        return format!("LOWER(HEX({name}))");
    }
    match kind {
        "bit" => format!("CAST({name} + 0 AS CHAR)"),
        // Casting a four-byte float directly gives only six digits.
        "float" => format!("CAST({name} + 0e0 AS CHAR)"),
        _ => format!("CAST({name} AS CHAR)"),
    }
}

fn oracle_text(name: &str, kind: &str, dialect: Dialect) -> String {
    match kind {
        "date" => format!("TO_CHAR({name}, 'YYYY-MM-DD HH24:MI:SS')"),
        _ if kind.contains("with time zone") => format!("TO_CHAR({name}, 'YYYY-MM-DD HH24:MI:SS.FF6TZH:TZM')"),
        _ if kind.starts_with("timestamp") || kind == "datetime" => format!("TO_CHAR({name}, 'YYYY-MM-DD HH24:MI:SS.FF6')"),
        _ if is_number(kind) && dialect == Dialect::Oracle => {
            format!("TO_CHAR({name}, 'TM9', 'NLS_NUMERIC_CHARACTERS=''.,''')")
        }
        "raw" => format!("LOWER(RAWTOHEX({name}))"),
        _ => name.to_owned(),
    }
}

fn mssql_text(name: &str, kind: &str) -> String {
    match kind {
        "date" | "datetime" | "smalldatetime" | "datetime2" | "datetimeoffset" => format!("CONVERT(VARCHAR(40), {name}, 121)"),
        "money" | "smallmoney" => format!("CONVERT(VARCHAR(40), {name}, 2)"),
        // Style 2 gives sixteen digits, and style 1 gives eight.
        "float" => format!("CONVERT(VARCHAR(40), {name}, 2)"),
        "real" => format!("CONVERT(VARCHAR(40), {name}, 1)"),
        // The ODBC driver converts row versions and other binary values to hexadecimal.
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_cast_to_text_in_the_database() {
        assert_eq!(Dialect::Postgres.as_text("m", "money"), "CAST(CAST(\"m\" AS NUMERIC) AS TEXT)");
        assert_eq!(Dialect::MySql.as_text("b", "BLOB"), "LOWER(HEX(`b`))");
        assert_eq!(
            Dialect::MySql.as_text("No.`1", "int"),
            "CAST(`No.``1` AS CHAR)",
            "a dot in a column name is quoted, not treated as a separator"
        );
        assert_eq!(Dialect::MySql.cast_parameter("?", "bigint"), "CAST(? AS DECIMAL(65, 0))");
        assert_eq!(Dialect::MySql.cast_parameter("?", "binary"), "UNHEX(?)");
        assert_eq!(Dialect::Postgres.cast_parameter("$1", "bytea"), "decode($1, 'hex')");
        assert_eq!(Dialect::from_url("mariadb://x"), Some(Dialect::MySql));
        assert_eq!(Dialect::from_url("oracle://x"), None);
        assert_eq!(Dialect::Oracle.as_text("D", "DATE"), "TO_CHAR(\"D\", 'YYYY-MM-DD HH24:MI:SS')");
        assert_eq!(Dialect::Mssql.as_text("M", "money"), "CONVERT(VARCHAR(40), [M], 2)");
    }

    #[test]
    fn floats_and_oracle_numbers_keep_their_digits() {
        assert_eq!(Dialect::MySql.normalize_value("float", "123456.78125".into()), "123456.78");
        assert_eq!(Dialect::MySql.normalize_value("float", "0.10000000149011612".into()), "0.1");
        assert_eq!(Dialect::Mssql.normalize_value("float", "4.801000000000000e+002".into()), "480.1");
        for (text, short) in [
            ("123456.781", "123456.78"),
            ("1.00000002e+20", "1e+20"),
            ("9.99999975e-06", "1e-05"),
            ("-0", "-0"),
            ("NaN", "NaN"),
            ("Infinity", "Infinity"),
        ] {
            assert_eq!(Dialect::Postgres.normalize_value("real", text.into()), short);
        }
        assert_eq!(Dialect::Postgres.normalize_value("double precision", "0.10000000000000001".into()), "0.1");
        assert_eq!(Dialect::Oracle.normalize_value("NUMBER", "-.5".into()), "-0.5");
        assert_eq!(Dialect::Oracle.normalize_value("VARCHAR2", ".5".into()), ".5");
    }
}
