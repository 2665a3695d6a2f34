//! Generates the mapping script code for a column: its path, the expression that converts it, and a comment.

use super::propose::is_month;
use crate::sniff::columns::{BIRTH, Column, ColumnType, FEN, HUKOU, ZERO_DATE};
use model::schema::{Field, Kind};

/// Returns the column's path in script syntax, such as `.SFZH`, `."金额 元"` or `.applicant.name`.
pub(super) fn path(column: &Column) -> String {
    let plain = |part: &String| {
        part.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') && !part.starts_with(|c: char| c.is_ascii_digit())
    };
    let escaped = |part: &str| part.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r");
    let part = |part: &String| if plain(part) { format!(".{part}") } else { format!(".\"{}\"", escaped(part)) };
    column.path.parts.iter().map(part).collect()
}

/// Describes a column for a script comment. Control characters in the name are replaced, since a line break would end the
/// comment.
pub(super) fn describe_column(column: &Column) -> String {
    let name = column.path.last().replace(char::is_control, " ");
    let content =
        if column.kind == ColumnType::Money && column.hints(FEN) { "amounts in fen".to_owned() } else { column.kind.text() };
    format!("{name} holds {content} ({} % of {})", column.share, column.values.len())
}

/// Returns the VRL expression that parses a column as a time. Birth dates stored as Unix timestamps use `unix` or `unix_ms`,
/// because `cn_time` recognizes timestamps by their length, which does not work for birth dates.
pub(super) fn time_expression(column: &Column) -> String {
    format!("{}!({})", column.epoch().filter(|_| column.hints(BIRTH)).unwrap_or("cn_time"), path(column))
}

pub(super) fn expression(field: &Field, column: &Column) -> Option<String> {
    let at = path(column);
    Some(match (&field.kind, &column.kind) {
        (Kind::Code(list), _) => format!("code!(\"{list}\", {at})"),
        (Kind::Money, _) if column.in_myriads => return None,
        (Kind::Money, _) if column.hints(FEN) => format!("fen!({at})"),
        (Kind::Money, _) => format!("yuan!({at})"),
        (Kind::Date, _) if column.epoch().is_some() => format!("cn_date!({})", time_expression(column)),
        (Kind::Date, _) => format!("cn_date!({at})"),
        (Kind::DateTime, _) => time_expression(column),
        (Kind::Integer, _) => format!("to_int!(figure({at}))"),
        (Kind::String, ColumnType::Identity) => format!("resident_id!({at})"),
        (Kind::String, ColumnType::Division) if column.hints(HUKOU) => format!("division!({at}, foreign: true)"),
        (Kind::String, ColumnType::Division) => format!("division!({at})"),
        (Kind::String, ColumnType::Mobile) => format!("mobile!({at})"),
        (Kind::String, ColumnType::BankCard) => format!("bank_card!({at})"),
        (Kind::String, ColumnType::Uscc) => format!("uscc!({at})"),
        (Kind::String, sort) if *sort == ColumnType::Month || is_month(field) => format!("yyyymm!({at})"),
        (Kind::String, ColumnType::Name) => format!("nfkc({at})"),
        (Kind::String, _) => format!("strip_whitespace(to_string!({at}))"),
        _ => return None,
    })
}

/// Returns a VRL condition that is true if the column is neither blank nor MySQL's placeholder date `0000-00-00`.
pub(super) fn has_date(column: &Column) -> String {
    format!("!blank({at}) && !starts_with(to_string!({at}), \"{ZERO_DATE}\")", at = path(column))
}

/// Returns VRL code that sets the record field `name` to the mobile number at the row path `at`, if present. A landline or a
/// typo causes a warning and does not reject the row.
pub(super) fn optional_mobile(name: &str, at: &str, comment: &str) -> String {
    format!(
        "if !blank({at}) {{  {comment}\n  number, err = mobile({at})\n  if err == null {{\n    record.{name} = number\n  }} else {{\n    \
         warn(\"mobile-invalid\", \"{name}\")\n  }}\n}}\n"
    )
}
