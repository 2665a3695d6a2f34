//! Reads a partner file or an `adapter.toml` key by key, collecting every error with its line number instead of stopping at the
//! first.

use std::{cell::RefCell, ops::Range, time::Duration};

use time::Date;
use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

use crate::clock;
use errors::{Code, Fault, nearest};

/// The differences between the kinds of files that this module reads.
#[derive(Debug, Clone, Copy)]
pub struct Dialect {
    /// The error code for an unknown key.
    pub unknown_key: Code,
    /// The error code for a missing key.
    pub missing: Code,
    /// The error code for a value of the wrong type, form or range.
    pub invalid: Code,
    /// Whether [`Section::text`] and [`Section::optional_text`] remove surrounding whitespace.
    pub trims_strings: bool,
}

/// Collects the errors of one file.
pub struct ErrorCollector<'a> {
    file: &'a str,
    text: &'a str,
    dialect: Dialect,
    faults: RefCell<Vec<Fault>>,
}

impl<'a> ErrorCollector<'a> {
    pub fn new(file: &'a str, text: &'a str, dialect: Dialect) -> Self {
        Self { file, text, dialect, faults: RefCell::default() }
    }

    /// Creates an error at the line of a byte range. The caller completes it and passes it to [`ErrorCollector::push`].
    pub fn at(&self, code: Code, span: &Range<usize>, message: impl Into<String>) -> Fault {
        let (row, _) = files::text_file::line_column(self.text, span.start);
        Fault::new(code, message).in_file(self.file).at_row(row)
    }

    pub fn push(&self, fault: Fault) {
        self.faults.borrow_mut().push(fault);
    }

    pub fn into_faults(self) -> Vec<Fault> {
        self.faults.into_inner()
    }
}

/// A TOML table of the file, with typed getters that report errors.
pub struct Section<'a> {
    pub report: &'a ErrorCollector<'a>,
    table: &'a DeTable<'a>,
    name: String,
    span: Range<usize>,
}

impl<'a> Section<'a> {
    /// Wraps a table and reports every key that is not in `known`.
    pub fn new(report: &'a ErrorCollector<'a>, table: &'a DeTable<'a>, name: &str, span: Range<usize>, known: &[&str]) -> Self {
        for key in table.keys().filter(|key| !known.contains(&key.get_ref().as_ref())) {
            let fault = report.at(report.dialect.unknown_key, &key.span(), format!("unknown key `{}` in {name}", key.get_ref()));
            report.push(with_suggestion(fault, key.get_ref(), known));
        }
        Self { report, table, name: name.to_owned(), span }
    }

    pub fn get(&self, key: &str) -> Option<&'a Spanned<DeValue<'a>>> {
        self.table.get(key)
    }

    /// Iterates over the table's keys, each with its byte range in the file and its value. For tables whose keys are data.
    pub fn entries(&self) -> impl Iterator<Item = (&'a str, Range<usize>, &'a Spanned<DeValue<'a>>)> {
        self.table.iter().map(|(key, value)| (key.get_ref().as_ref(), key.span(), value))
    }

    /// Reports an error at the value of `key`, or at the table if the key is missing.
    pub fn report_error(&self, code: Code, key: &str, message: impl Into<String>, expected: &str) {
        let span = self.get(key).map_or_else(|| self.span.clone(), Spanned::span);
        self.report.push(self.report.at(code, &span, message).at_column(key).expected(expected));
    }

    /// Reports that the required `key` is missing.
    pub fn missing(&self, key: &str, expected: &str) {
        self.report_error(self.report.dialect.missing, key, format!("`{key}` of {} is missing", self.name), expected);
    }

    /// Reports that the value of `key` has the wrong type, form or range.
    pub fn invalid(&self, key: &str, expected: &str) {
        self.report_error(self.report.dialect.invalid, key, format!("`{key}` of {} is invalid", self.name), expected);
    }

    /// Reads the required, non-blank string under `key`. Reports an error and returns `None` if it is missing or invalid.
    pub fn text(&self, key: &str) -> Option<String> {
        if self.get(key).is_none() {
            self.missing(key, "a string");
        }
        self.optional_text(key)
    }

    pub fn optional_text(&self, key: &str) -> Option<String> {
        let text = self.get(key)?.get_ref().as_str().filter(|text| !text.trim().is_empty());
        if text.is_none() {
            self.invalid(key, "a non-blank string");
        }
        text.map(|text| if self.report.dialect.trims_strings { text.trim() } else { text }.to_owned())
    }

    /// Reads the integer under `key`. Returns `default` if it is missing, and also reports an error if it is invalid or outside
    /// `range`.
    pub fn number(&self, key: &str, range: std::ops::RangeInclusive<u32>, default: u32) -> u32 {
        let Some(value) = self.get(key) else { return default };
        let number = value.get_ref().as_integer().and_then(|number| u32::from_str_radix(number.as_str(), number.radix()).ok());
        number.filter(|number| range.contains(number)).unwrap_or_else(|| {
            self.invalid(key, &format!("an integer from {} to {}", range.start(), range.end()));
            default
        })
    }

    pub fn flag(&self, key: &str) -> bool {
        let Some(value) = self.get(key) else { return false };
        value.get_ref().as_bool().unwrap_or_else(|| {
            self.invalid(key, "true or false");
            false
        })
    }

    /// Reads a list of strings. A missing key gives an empty list.
    pub fn texts(&self, key: &str) -> Vec<String> {
        let Some(value) = self.get(key) else { return Vec::new() };
        let Some(list) = value.get_ref().as_array() else {
            self.invalid(key, "a list of strings");
            return Vec::new();
        };
        let texts: Vec<String> = list.iter().filter_map(|item| item.get_ref().as_str()).map(str::to_owned).collect();
        if texts.len() != list.iter().count() {
            self.invalid(key, "a list of strings");
        }
        texts
    }

    /// Reads the required, non-empty list of strings under `key`. Reports an error and returns `None` if it is missing or
    /// invalid.
    pub fn required_texts(&self, key: &str) -> Option<Vec<String>> {
        const EXPECTED: &str = "a list of strings, such as [\"a\", \"b\"]";
        let Some(value) = self.get(key) else {
            self.missing(key, EXPECTED);
            return None;
        };
        let list = value.get_ref().as_array().filter(|list| !list.is_empty());
        let texts: Option<Vec<String>> =
            list.and_then(|list| list.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect());
        if texts.is_none() {
            self.invalid(key, EXPECTED);
        }
        texts
    }

    /// Reads an optional table of strings as key-value pairs. Integers are converted to strings.
    pub fn string_pairs(&self, key: &str) -> Vec<(String, String)> {
        let Some(section) = self.open_section(key) else { return Vec::new() };
        let mut pairs = Vec::new();
        for (name, _, value) in section.entries() {
            match value.get_ref() {
                DeValue::String(text) => pairs.push((name.to_owned(), text.to_string())),
                DeValue::Integer(number) => pairs.push((name.to_owned(), number.to_string())),
                _ => section.invalid(name, "a string"),
            }
        }
        pairs
    }

    /// Converts to a plain TOML table without source positions.
    pub fn to_plain_table(&self) -> toml::Table {
        plain_table(self.table)
    }

    /// Reads the required date under `key`, given as a string or a TOML date. Reports an error and returns `None` if it is
    /// missing or invalid.
    pub fn date(&self, key: &str) -> Option<Date> {
        let Some(value) = self.get(key) else {
            self.missing(key, "a date such as 2017-07-01");
            return None;
        };
        let text = match value.get_ref() {
            DeValue::String(text) => text.to_string(),
            DeValue::Datetime(moment) => moment.to_string(),
            _ => String::new(),
        };
        let day = clock::parse_day(&text);
        if day.is_none() {
            self.invalid(key, "a date such as 2017-07-01");
        }
        day
    }

    /// Reads a duration such as `500ms`, `10s`, `2m` or `1h`, between 1 ms and `max`. Returns `default` if `key` is missing,
    /// and also reports an error if its value is invalid.
    pub fn duration(&self, key: &str, default: Duration, max: Duration) -> Duration {
        let Some(value) = self.get(key) else { return default };
        let duration = value.get_ref().as_str().and_then(clock::duration);
        duration.filter(|duration| !duration.is_zero() && *duration <= max).unwrap_or_else(|| {
            self.invalid(key, &format!("a duration such as 500ms, 10s or 2m, at most {} s", max.as_secs()));
            default
        })
    }

    /// Returns the table under `key`, and reports each of its keys that is not in `known`. Returns `None` if it is missing or,
    /// with an error, not a table.
    pub fn section(&self, key: &str, known: &[&str]) -> Option<Section<'a>> {
        let value = self.get(key)?;
        let Some(table) = value.get_ref().as_table() else {
            self.invalid(key, "a table");
            return None;
        };
        Some(Section::new(self.report, table, &format!("[{key}]"), value.span(), known))
    }

    /// Returns the table under `key` without checking its keys, for tables whose keys are data.
    pub fn open_section(&self, key: &str) -> Option<Section<'a>> {
        let value = self.get(key)?;
        let Some(table) = value.get_ref().as_table() else {
            self.invalid(key, "a table");
            return None;
        };
        Some(Section { report: self.report, table, name: format!("[{key}]"), span: value.span() })
    }

    /// Returns the tables under `[[key]]`, and reports each of their keys that is not in `known`.
    pub fn sections(&self, key: &str, known: &[&str]) -> Vec<Section<'a>> {
        let Some(value) = self.get(key) else { return Vec::new() };
        if !value.get_ref().as_array().is_some_and(|list| list.iter().all(|item| item.get_ref().as_table().is_some())) {
            self.invalid(key, "a list of tables");
            return Vec::new();
        }
        self.open_sections(key)
            .into_iter()
            .map(|open| Section::new(self.report, open.table, &open.name, open.span, known))
            .collect()
    }

    /// Returns the tables under `[[key]]` without checking their keys. Items that are not tables are skipped.
    pub fn open_sections(&self, key: &str) -> Vec<Section<'a>> {
        let Some(list) = self.get(key).and_then(|value| value.get_ref().as_array()) else { return Vec::new() };
        let tables = list.iter().filter_map(|item| item.get_ref().as_table().map(|table| (table, item.span())));
        tables.map(|(table, span)| Section { report: self.report, table, name: format!("[[{key}]]"), span }).collect()
    }
}

/// Adds a "did you mean" hint to `fault`, with the name in `known` that is closest to `name`. If none is close, lists all known
/// names when there are at most 30.
pub fn with_suggestion(fault: Fault, name: &str, known: &[&str]) -> Fault {
    match nearest(name, known) {
        Some(other) => fault.hint(format!("did you mean `{other}`?")),
        _ if known.len() <= 30 => fault.expected(format!("one of {}", known.join(", "))),
        _ => fault,
    }
}

fn plain_table(table: &DeTable<'_>) -> toml::Table {
    table.iter().map(|(name, value)| (name.get_ref().to_string(), plain_value(value.get_ref()))).collect()
}

fn plain_value(value: &DeValue<'_>) -> toml::Value {
    match value {
        DeValue::String(text) => toml::Value::String(text.to_string()),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| toml::Value::String(number.to_string()), toml::Value::Integer),
        DeValue::Float(number) => {
            number.as_str().parse().map_or_else(|_| toml::Value::String(number.to_string()), toml::Value::Float)
        }
        DeValue::Boolean(value) => toml::Value::Boolean(*value),
        DeValue::Datetime(moment) => toml::Value::Datetime(*moment),
        DeValue::Array(items) => toml::Value::Array(items.iter().map(|item| plain_value(item.get_ref())).collect()),
        DeValue::Table(inner) => toml::Value::Table(plain_table(inner)),
    }
}
