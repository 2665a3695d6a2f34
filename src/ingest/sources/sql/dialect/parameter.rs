//! Converts string parameters to the type of the column that they are compared with.

use super::{Dialect, HIDDEN_CITEXT, gbk, is_bytes, is_number};
use crate::watermark::{self, WatermarkFormat};

impl Dialect {
    /// Returns the SQL expression that casts a string parameter to the column type `kind`, so that comparisons use the column's
    /// order and index.
    pub fn cast_parameter(self, parameter: &str, kind: &str) -> String {
        let kind = kind.to_ascii_lowercase();
        let cast = |to: &str| format!("CAST({parameter} AS {to})");
        if let Some((charset, collation)) = gbk::collation(self, &kind) {
            return format!("CONVERT(UNHEX({parameter}) USING {charset}) COLLATE {collation}");
        }
        match self {
            // The affinity of the column converts the parameter.
            Self::Sqlite => parameter.to_owned(),
            Self::Generic => match kind.as_str() {
                _ if kind.contains("int") || kind.contains("serial") => cast("DECIMAL(38, 0)"),
                _ if kind.starts_with("numeric") || kind.starts_with("decimal") => cast("DECIMAL(38, 10)"),
                _ if kind.starts_with("timestamp") => cast("TIMESTAMP"),
                "date" => cast("DATE"),
                _ => parameter.to_owned(),
            },
            Self::Postgres | Self::Kingbase if kind == "character" || kind.starts_with("character(") => cast("bpchar"),
            Self::Postgres | Self::Kingbase if kind == HIDDEN_CITEXT || kind == "enum" => cast("text"),
            // Unquoted, `bit` means one bit and truncates the value.
            Self::Postgres | Self::Kingbase if kind == "bit" => cast("\"bit\""),
            // Bytes are read as hexadecimal text.
            Self::Postgres | Self::Kingbase if kind == "bytea" => format!("decode({parameter}, 'hex')"),
            Self::Postgres | Self::Kingbase => cast(&kind),
            Self::MySql | Self::OldMySql if is_bytes(&kind) => format!("UNHEX({parameter})"),
            Self::MySql | Self::OldMySql if kind.ends_with("int") || kind == "bit" => cast("DECIMAL(65, 0)"),
            Self::MySql | Self::OldMySql if kind == "decimal" => cast("DECIMAL(65, 30)"),
            Self::OldMySql if kind == "datetime" || kind == "timestamp" => cast("DATETIME"),
            Self::MySql if kind == "datetime" || kind == "timestamp" => cast("DATETIME(6)"),
            Self::MySql | Self::OldMySql => parameter.to_owned(),
            Self::Oracle | Self::Dameng => oracle_value(parameter, &kind, self),
            Self::Mssql => mssql_value(parameter, &kind),
        }
    }

    /// Returns whether `kind` is a binary column type of MySQL or SQL Server: read as hexadecimal, but joined with strings byte
    /// by byte.
    pub fn is_binary(self, kind: &str) -> bool {
        matches!(self, Self::MySql | Self::OldMySql | Self::Mssql) && is_bytes(&kind.to_ascii_lowercase())
    }

    /// Returns `value` as a `0x…` literal if `kind` is a binary column type of SQL Server, which cannot convert hexadecimal
    /// strings before 2008. Otherwise returns `None`. Only hex digits enter the SQL.
    pub fn binary_literal(self, kind: &str, value: &str) -> Option<String> {
        (self == Self::Mssql && self.is_binary(kind)).then(|| format!("0x{}", hex_digits(value.trim_start_matches("0x"))))
    }

    /// On Oracle, casts a parameter so that it matches a `CHAR` or `NCHAR` column (type `kind`) of any width. Oracle ignores
    /// trailing blanks only if both sides are `CHAR`. Other parameters are returned unchanged.
    pub fn blank_padded(self, parameter: String, kind: &str) -> String {
        match (self, kind.to_ascii_lowercase().as_str()) {
            (Self::Oracle, "char") => format!("CAST({parameter} AS CHAR(2000))"),
            (Self::Oracle, "nchar") => format!("CAST({parameter} AS NCHAR(1000))"),
            _ => parameter,
        }
    }

    /// Formats a value as the string that the expression from [`Dialect::cast_parameter`] expects for a column of type `kind`.
    pub fn format_argument(self, kind: &str, value: &str) -> String {
        let argument = match (self, kind.to_ascii_lowercase().as_str()) {
            (_, kind) if gbk::collation(self, kind).is_some() => Some(gbk::argument(value)),
            (Self::Mssql, "timestamp" | "rowversion") => {
                u64::from_str_radix(value.trim_start_matches("0x"), 16).ok().map(|number| number.to_string())
            }
            (Self::MySql | Self::OldMySql, kind) if is_bytes(kind) => Some(hex_digits(value)),
            // The column is compared as a double, in which its 0.1 is 0.10000000149011612. A bound that is not the text of a
            // stored float is left unchanged.
            (Self::MySql | Self::OldMySql, "float") => {
                value.parse::<f32>().ok().filter(|number| number.to_string() == value).map(|number| f64::from(number).to_string())
            }
            // `HEXTORAW` fails on other strings, and one such value in a parent or child would block the whole table.
            (Self::Oracle, "raw") => Some(hex_digits(value)),
            // Without an offset the time would be taken as UTC, eight hours too late.
            (Self::Mssql, "datetimeoffset") => watermark::with_china_offset(value),
            (Self::Oracle | Self::Dameng, kind) if kind.contains("with time zone") => watermark::with_china_offset(value),
            // `TO_DATE` fails on fractional seconds. Only the start position of a poll can have them.
            (Self::Oracle | Self::Dameng, "date") if value.contains('.') => WatermarkFormat::Timestamp
                .parse_units(value)
                .and_then(|units| WatermarkFormat::Timestamp.format_units((units + 999).div_euclid(1000) * 1000, "")),
            _ => None,
        };
        argument.unwrap_or_else(|| value.to_owned())
    }
}

/// Returns the value unchanged if it is hexadecimal, like all values read from binary columns. Otherwise hex-encodes its
/// bytes.
fn hex_digits(value: &str) -> String {
    if value.bytes().all(|byte| byte.is_ascii_hexdigit()) { value.to_owned() } else { hex::encode(value) }
}

fn oracle_value(parameter: &str, kind: &str, dialect: Dialect) -> String {
    match kind {
        "date" => format!("TO_DATE({parameter}, 'YYYY-MM-DD HH24:MI:SS')"),
        _ if kind.contains("with time zone") => format!("TO_TIMESTAMP_TZ({parameter}, 'YYYY-MM-DD HH24:MI:SS.FFTZH:TZM')"),
        _ if kind.starts_with("timestamp") || kind == "datetime" => {
            format!("TO_TIMESTAMP({parameter}, 'YYYY-MM-DD HH24:MI:SS.FF')")
        }
        _ if dialect != Dialect::Oracle => parameter.to_owned(),
        _ if is_number(kind) => format!("TO_NUMBER({parameter})"),
        // Compared with a string, the column would be converted to uppercase hex.
        "raw" => format!("HEXTORAW({parameter})"),
        // Parameters are national strings. Without this cast the column would be converted, lose its index, and be compared
        // in Unicode order while sorted in GBK order.
        "char" | "varchar2" => format!("TO_CHAR({parameter})"),
        _ => parameter.to_owned(),
    }
}

fn mssql_value(parameter: &str, kind: &str) -> String {
    match kind {
        "date" | "datetime" => format!("CONVERT({kind}, {parameter}, 121)"),
        "smalldatetime" => format!("CONVERT(DATETIME, {parameter}, 121)"),
        "datetime2" => format!("CONVERT(DATETIME2(7), {parameter}, 121)"),
        "datetimeoffset" => format!("CONVERT(DATETIMEOFFSET(7), {parameter}, 121)"),
        "tinyint" | "smallint" | "int" | "bigint" => format!("CONVERT(BIGINT, {parameter})"),
        "decimal" | "numeric" | "money" | "smallmoney" => format!("CONVERT(DECIMAL(38, 10), {parameter})"),
        "timestamp" | "rowversion" => format!("CONVERT(BINARY(8), CONVERT(BIGINT, {parameter}))"),
        // Parameters are national strings, which would prevent the use of a plain column's index.
        "char" | "varchar" => format!("CONVERT(VARCHAR(4000), {parameter})"),
        _ => parameter.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Comparing them as text would skip rows after a page boundary and miss children.
    #[test]
    fn binary_and_bit_parameters_are_cast_to_their_type() {
        for (dialect, kind, typed) in [
            (Dialect::Oracle, "RAW", "HEXTORAW(?)"),
            (Dialect::MySql, "tinyblob", "UNHEX(?)"),
            (Dialect::OldMySql, "bit", "CAST(? AS DECIMAL(65, 0))"),
        ] {
            assert_eq!(dialect.cast_parameter("?", kind), typed);
        }
    }

    /// The column on the other side of `on` may be text, and contain anything.
    #[test]
    fn oracle_gets_only_hexadecimal_digits_for_bytes() {
        assert_eq!(
            ["07d1", "07D1", "n/a"].map(|value| Dialect::Oracle.format_argument("RAW", value)),
            ["07d1", "07D1", "6e2f61"]
        );
    }
}
