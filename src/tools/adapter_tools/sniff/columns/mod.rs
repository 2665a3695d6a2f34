//! Detects what a file's columns contain: ID numbers, dates, divisions, money, names, phone numbers, codes or keys.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::flow::{ANY, FieldPath};
use model::china::text;

mod column_type;
mod hints;

use column_type::infer_type;
pub use column_type::{ColumnType, is_name};
pub use hints::{
    ACCOUNT, ADDRESS, BIRTH, CHANGED, CREATED, DELETION, FEN, FIRST, HOUSEHOLD, HUKOU, Hint, KEY, LAST, MONEY, MONTH, MYRIADS,
    NAME, NATION, NET, PAID, PERIOD, PHONE, PLACE, SEX, UPDATED,
};

/// The percentage of values that must match a type.
const MIN_MATCH_PERCENT: usize = 80;
/// The deletion flag that the DBF decoder adds to each row.
pub const DELETED: &str = "_deleted";
/// The prefix of MySQL's placeholder for a missing date.
pub const ZERO_DATE: &str = "0000-00-00";

/// A column of a sample.
#[derive(Debug, Clone)]
pub struct Column {
    pub path: FieldPath,
    pub kind: ColumnType,
    /// The percentage of non-blank values that match the type.
    pub share: usize,
    /// The non-blank values.
    pub values: Vec<String>,
    /// The number of zero dates, which are not included in `values`.
    pub zeros: usize,
    /// Whether every row has a value and all values are different.
    pub unique: bool,
    /// Whether the amounts may be in 万元 or a similar unit, judging by the name or a line in the table.
    pub in_myriads: bool,
    /// The group caption above the name in a two-line header.
    pub caption: String,
    /// The name that the database's comment gives the column, or empty.
    pub label: String,
}

/// Returns every column of the JSON `rows`, including nested fields, with its values and inferred type, in order of first
/// appearance.
pub fn of(rows: &[Value]) -> Vec<Column> {
    let mut paths = Vec::new();
    for row in rows {
        paths_of(row, &FieldPath::default(), &mut paths);
    }
    paths.into_iter().map(|path| column(path, rows)).collect()
}

impl Column {
    /// Names the column after its database comment, such as `性别` for `性别：1男 2女`, and infers its type again.
    pub fn set_comment(&mut self, comment: &str) {
        self.label = comment.trim().chars().take_while(|c| c.is_alphabetic()).collect();
        self.in_myriads |= comment.contains("万元");
        if self.label.is_ascii() {
            self.label.clear();
        }
        (self.kind, self.share) = infer_type(self);
    }
}

fn paths_of(value: &Value, path: &FieldPath, found: &mut Vec<FieldPath>) {
    match value {
        Value::Object(fields) => fields.iter().for_each(|(name, value)| paths_of(value, &path.join(name), found)),
        Value::Array(items) => items.iter().for_each(|item| paths_of(item, &path.join(ANY), found)),
        _ if found.contains(path) || path.parts.first().is_some_and(|part| part == DELETED || part.is_empty()) => {}
        _ => found.push(path.clone()),
    }
}

/// Appends to `found` each value at the path `parts` inside `value`, as a trimmed string. A wildcard segment visits every array
/// item. A missing field, null, array or object adds an empty string.
pub fn values(value: &Value, parts: &[String], found: &mut Vec<String>) {
    match (parts.split_first(), value) {
        (None, Value::String(text)) => found.push(text.trim().to_owned()),
        (None, Value::Number(number)) => found.push(number.to_string()),
        (None, Value::Bool(value)) => found.push(value.to_string()),
        (None, _) => found.push(String::new()),
        (Some((part, rest)), Value::Array(items)) if part == ANY => items.iter().for_each(|item| values(item, rest, found)),
        (Some((part, rest)), Value::Object(fields)) => match fields.get(part) {
            Some(inner) => values(inner, rest, found),
            None => found.push(String::new()),
        },
        _ => {}
    }
}

fn column(path: FieldPath, rows: &[Value]) -> Column {
    let mut all = Vec::new();
    rows.iter().for_each(|row| values(row, &path.parts, &mut all));
    let (zeros, values): (Vec<String>, Vec<String>) =
        all.iter().filter(|value| !text::is_blank(value)).cloned().partition(|value| value.starts_with(ZERO_DATE));
    let unique = !all.is_empty() && values.iter().collect::<BTreeSet<_>>().len() == all.len();
    let (zeros, caption) = (zeros.len(), String::new());
    let mut column = Column {
        path,
        kind: ColumnType::Text,
        share: 100,
        values,
        zeros,
        unique,
        in_myriads: false,
        caption,
        label: String::new(),
    };
    column.in_myriads = column.hints(MYRIADS);
    (column.kind, column.share) = infer_type(&column);
    column
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn column_types_are_detected_from_their_values() {
        let rows = [
            json!({"BH": "RZ1", "XM": "张三", "SFZH": "220171197001010053", "RZSJ": "2017-07-03 09:00:00", "HKDM": "220105", "JE": "12.50", "XB": "1", "DH": "13900000001", "CSRQ": "19700101", "CH": 12}),
            json!({"BH": "RZ2", "XM": "李四", "SFZH": "", "RZSJ": "2017-07-03 10:00:00", "HKDM": "220104", "JE": "3.00", "XB": "2", "DH": "13900000002", "CSRQ": "19700202", "CH": 12}),
        ];
        let found: Vec<_> = of(&rows).into_iter().map(|column| (column.path.to_string(), column.kind)).collect();
        let sort = |name: &str| found.iter().find(|(path, _)| path == name).map(|(_, sort)| sort.clone()).unwrap();
        let expected = [
            ("BH", ColumnType::Key),
            ("XM", ColumnType::Name),
            ("SFZH", ColumnType::Identity),
            ("RZSJ", ColumnType::Time),
            ("HKDM", ColumnType::Division),
            ("JE", ColumnType::Money),
            ("XB", ColumnType::Code("sex")),
            ("DH", ColumnType::Mobile),
            ("CSRQ", ColumnType::Date),
            ("CH", ColumnType::Integer),
        ];
        for (name, expected) in expected {
            assert_eq!(sort(name), expected, "{name}");
        }
        // Values with a leading apostrophe, as in workbooks. The ID number has a typo.
        for (row, expected) in [
            (json!({"SFZH": "'220171197001010054"}), ColumnType::Identity),
            (json!({"DM": "'51220000500187342L"}), ColumnType::Uscc),
        ] {
            assert_eq!(of(&[row])[0].kind, expected);
        }
    }

    #[test]
    fn ambiguous_values_get_the_right_type() {
        let cases = [
            ("救助标准", ["12000.00", "23456.78"], ColumnType::Money),
            ("补助", ["300元", "1,200元"], ColumnType::Money),
            ("入住", ["2017/3/1", "2017.4.5"], ColumnType::Date),
            ("所属期", ["2017年7月", "2017-08"], ColumnType::Month),
            ("发放月份", ["2017.07", "2017.8"], ColumnType::Month),
            ("amount_month", ["2000.05", "1980.10"], ColumnType::Money),
            ("编号", ["201703310001", "201703310002"], ColumnType::Key),
            ("身份证号", ["220105198003150041", "22010519800315004x"], ColumnType::Identity),
            ("F3", ["男", "女"], ColumnType::Code("sex")),
            ("文化程度", ["高中", "高中"], ColumnType::Code("education")),
        ];
        for (name, values, expected) in cases {
            let rows = values.map(|value| json!({ name: value }));
            assert_eq!(of(&rows)[0].kind, expected, "{name}");
        }
    }

    #[test]
    fn unix_timestamps_are_distinguished_from_other_numbers() {
        for (name, values, expected) in [
            ("birthday", ["-28800000", "631123200000"], Some("unix_ms")),
            ("CSRQ", ["-315648000", "631123200"], Some("unix")),
            ("CSRQ", ["19600101", "19900101"], None),
            ("birthNo", ["220123456", "220123457"], None),
            ("GXSJ", ["1499043605", "1499043606"], Some("unix")),
            ("SWSJ", ["1499043605", "1499043606"], Some("unix")),
            ("addtime", ["1499043605", "1499043606"], Some("unix")),
            ("LXSJ", ["1384311234", "1384311235"], None),
            ("runtime", ["1234567890", "1034567891"], None),
        ] {
            let column = of(&values.map(|value| json!({ name: value }))).remove(0);
            assert_eq!((column.epoch(), column.kind == ColumnType::Time), (expected, expected.is_some()), "{name}");
        }
    }
}
