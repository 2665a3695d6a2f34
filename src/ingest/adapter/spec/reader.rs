//! Reads typed values from a TOML document and collects all errors with their line numbers, instead of stopping at the first.

use toml::de::{DeTable, DeValue};

use super::{SPEC_SYNTAX, SPEC_UNKNOWN_KEY, SPEC_VALUE};
use errors::{Code, Fault, nearest};

/// A TOML table that keeps the source positions of its keys.
pub(super) type Table<'t> = DeTable<'t>;

/// Reads one TOML document and accumulates its validation errors.
pub(super) struct TomlReader<'t> {
    file: String,
    text: &'t str,
    faults: Vec<Fault>,
}

impl<'t> TomlReader<'t> {
    pub(super) fn new(file: &str, text: &'t str) -> Self {
        Self { file: file.to_owned(), text, faults: vec![] }
    }

    pub(super) fn into_faults(self) -> Vec<Fault> {
        self.faults
    }

    pub(super) fn add(&mut self, faults: Vec<Fault>) {
        self.faults.extend(faults);
    }

    /// Parses the document. Records every syntax error and returns `None` if there is any.
    pub(super) fn root(&mut self) -> Option<Table<'t>> {
        let (root, errors) = DeTable::parse_recoverable(self.text);
        for error in &errors {
            let at = error.span().map_or(0, |span| span.start);
            self.add_error(at, SPEC_SYNTAX, error.message().replace('\n', "; "), None);
        }
        errors.is_empty().then(|| root.into_inner())
    }

    /// Records an error at the line of `key`, or at the table's first key if `key` is missing.
    pub(super) fn add_error_at(&mut self, table: &Table<'_>, key: &str, code: Code, message: String, expected: &str) {
        self.add_error(key_offset(table, key), code, message, Some(expected));
    }

    fn add_error(&mut self, byte: usize, code: Code, message: String, expected: Option<&str>) {
        let (line, _) = files::text_file::line_column(self.text, byte);
        let fault = files::text_file::at_line(Fault::new(code, message).in_file(self.file.as_str()), self.text, line);
        self.faults.push(match expected {
            Some(expected) => fault.expected(expected),
            None => fault,
        });
    }

    /// Records an error for each unknown key, suggesting the closest known key.
    pub(super) fn reject_unknown_keys(&mut self, table: &Table<'_>, known: &[&str]) {
        for name in table.keys().filter(|name| !known.contains(&name.get_ref().as_ref())) {
            let message = format!("the key `{}` is unknown", name.get_ref());
            self.add_error(name.span().start, SPEC_UNKNOWN_KEY, message, Some(&suggestion(name.get_ref(), known)));
        }
    }

    pub(super) fn table<'d>(&mut self, table: &Table<'d>, key: &str) -> Option<Table<'d>> {
        if !table.contains_key(key) {
            self.add_error_at(table, key, SPEC_VALUE, format!("the table `[{key}]` is missing"), &format!("`[{key}]`"));
        }
        self.optional_table(table, key)
    }

    pub(super) fn optional_table<'d>(&mut self, table: &Table<'d>, key: &str) -> Option<Table<'d>> {
        match table.get(key)?.get_ref() {
            DeValue::Table(inner) => Some(inner.clone()),
            other => {
                self.add_type_error(table, key, other, "a table");
                None
            }
        }
    }

    /// Returns the tables of `[[key]]`, and records an error if there are none.
    pub(super) fn tables<'d>(&mut self, table: &Table<'d>, key: &str) -> Vec<Table<'d>> {
        let items: Vec<_> = match table.get(key).map(|value| value.get_ref()) {
            Some(DeValue::Array(items)) => items.iter().filter_map(|item| item.get_ref().as_table().cloned()).collect(),
            _ => vec![],
        };
        if items.is_empty() {
            self.add_error_at(table, key, SPEC_VALUE, format!("there is no `[[{key}]]`"), "at least one table");
        }
        items
    }

    /// Reads a required, non-empty string.
    pub(super) fn text(&mut self, table: &Table<'_>, key: &str) -> Option<String> {
        if !table.contains_key(key) {
            self.add_error_at(table, key, SPEC_VALUE, format!("the key `{key}` is missing"), &format!("`{key} = \"...\"`"));
        }
        self.optional_text(table, key)
    }

    pub(super) fn optional_text(&mut self, table: &Table<'_>, key: &str) -> Option<String> {
        match table.get(key)?.get_ref() {
            DeValue::String(text) if !text.trim().is_empty() => Some(text.to_string()),
            other => {
                self.add_type_error(table, key, other, "a non-empty string");
                None
            }
        }
    }

    /// Reads a required, non-empty list of strings.
    pub(super) fn list(&mut self, table: &Table<'_>, key: &str) -> Option<Vec<String>> {
        const EXPECTED: &str = "a list of strings, such as [\"a\", \"b\"]";
        let Some(value) = table.get(key) else {
            self.add_error_at(table, key, SPEC_VALUE, format!("the key `{key}` is missing"), EXPECTED);
            return None;
        };
        let texts = match value.get_ref() {
            DeValue::Array(items) => {
                items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect::<Option<Vec<_>>>()
            }
            _ => None,
        };
        if texts.as_ref().is_none_or(Vec::is_empty) {
            self.add_error_at(table, key, SPEC_VALUE, format!("`{key}` has an invalid value"), EXPECTED);
            return None;
        }
        texts
    }

    /// Reads an optional table of strings as key-value pairs. Integers are converted to strings.
    pub(super) fn string_pairs<'d>(&mut self, table: &Table<'d>, key: &str) -> Vec<(String, String)> {
        let Some(inner) = self.optional_table(table, key) else { return vec![] };
        let mut pairs = Vec::with_capacity(inner.len());
        for (name, value) in &inner {
            match value.get_ref() {
                DeValue::String(text) => pairs.push((name.get_ref().to_string(), text.to_string())),
                DeValue::Integer(number) => pairs.push((name.get_ref().to_string(), number.to_string())),
                other => self.add_type_error(&inner, name.get_ref(), other, "a string"),
            }
        }
        pairs
    }

    fn add_type_error(&mut self, table: &Table<'_>, key: &str, value: &DeValue<'_>, expected: &str) {
        let message = format!("`{key}` has an invalid value of type {}", value.type_str());
        self.add_error_at(table, key, SPEC_VALUE, message, expected);
    }
}

/// Formats a suggestion for a misspelled name: the closest known name, or else all of them.
pub(super) fn suggestion(name: &str, known: &[&str]) -> String {
    nearest(name, known).map_or_else(|| format!("one of {}", known.join(", ")), |near| format!("`{near}`"))
}

/// Returns the byte offset of a key, or of the table's first key if it is missing.
fn key_offset(table: &Table<'_>, key: &str) -> usize {
    let at = table.iter().find(|(name, _)| name.get_ref() == key).map(|(name, _)| name.span().start);
    at.or_else(|| table.keys().map(|name| name.span().start).min()).unwrap_or(0)
}

/// Converts to a plain TOML table without source positions.
pub(super) fn to_plain_table(table: &Table<'_>) -> toml::Table {
    table.iter().map(|(name, value)| (name.get_ref().to_string(), raw_value(value.get_ref()))).collect()
}

fn raw_value(value: &DeValue<'_>) -> toml::Value {
    match value {
        DeValue::String(text) => toml::Value::String(text.to_string()),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map_or_else(|_| toml::Value::String(number.to_string()), toml::Value::Integer),
        DeValue::Float(number) => {
            number.as_str().parse().map_or_else(|_| toml::Value::String(number.to_string()), toml::Value::Float)
        }
        DeValue::Boolean(value) => toml::Value::Boolean(*value),
        DeValue::Datetime(moment) => toml::Value::Datetime(*moment),
        DeValue::Array(items) => toml::Value::Array(items.iter().map(|item| raw_value(item.get_ref())).collect()),
        DeValue::Table(inner) => toml::Value::Table(to_plain_table(inner)),
    }
}
