//! Compact storage for a row of a flat format: all values in one buffer, with column names shared by all rows of the file.

use std::{
    ops::{Deref, Range},
    sync::Arc,
};

use serde_json::Value;

/// Names of columns in their order, shared by the rows of a file.
#[derive(Debug, Clone)]
pub struct ColumnNames(Arc<Columns>);

#[derive(Debug)]
struct Columns {
    names: Vec<String>,
    /// Column indexes sorted by name, as in a JSON object. If the source has a duplicate name, the last column wins.
    sorted: Vec<usize>,
}

impl FromIterator<String> for ColumnNames {
    fn from_iter<T: IntoIterator<Item = String>>(names: T) -> Self {
        let names: Vec<String> = names.into_iter().collect();
        let mut sorted: Vec<usize> = (0..names.len()).collect();
        sorted.sort_by(|a, b| names[*a].cmp(&names[*b]).then(b.cmp(a)));
        sorted.dedup_by(|later, first| names[*later] == names[*first]);
        Self(Arc::new(Columns { names, sorted }))
    }
}

impl Deref for ColumnNames {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.0.names
    }
}

/// A list of nullable strings stored in one buffer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PackedStrings {
    all: String,
    ranges: Vec<Option<Range<usize>>>,
}

impl PackedStrings {
    /// Creates an empty list with capacity for `count` strings of `bytes` bytes in total.
    #[inline]
    pub fn with_capacity(count: usize, bytes: usize) -> Self {
        Self { all: String::with_capacity(bytes), ranges: Vec::with_capacity(count) }
    }

    /// Wraps an existing buffer. `ranges` are the byte ranges of the values, and must lie on character boundaries.
    pub fn from_ranges(all: String, ranges: Vec<Option<Range<usize>>>) -> Self {
        Self { all, ranges }
    }

    #[inline]
    pub fn push(&mut self, text: Option<&str>) {
        let start = self.all.len();
        self.ranges.push(text.map(|text| {
            self.all.push_str(text);
            start..self.all.len()
        }));
    }

    /// Appends to the last string, unless it is null.
    pub fn extend_last(&mut self, more: &str) {
        if let Some(Some(range)) = self.ranges.last_mut() {
            self.all.push_str(more);
            range.end = self.all.len();
        }
    }

    /// Truncates the list to `count` values, or pads it with empty strings.
    pub fn resize(&mut self, count: usize) {
        let end = self.all.len();
        self.ranges.resize(count, Some(end..end));
    }

    #[inline]
    pub fn get(&self, index: usize) -> Option<&str> {
        self.slice(self.ranges.get(index)?.as_ref())
    }

    pub fn iter(&self) -> impl Iterator<Item = Option<&str>> {
        self.ranges.iter().map(|range| self.slice(range.as_ref()))
    }

    /// Returns the whole buffer, which may include bytes between the values.
    pub fn all(&self) -> &str {
        &self.all
    }

    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    #[inline]
    fn slice(&self, range: Option<&Range<usize>>) -> Option<&str> {
        self.all.get(range?.clone())
    }
}

/// A flat row: column names and their nullable string values.
#[derive(Debug, Clone)]
pub struct Cells {
    pub(super) names: ColumnNames,
    pub(super) texts: PackedStrings,
}

impl Cells {
    /// Creates a row. `texts` must have one value per name.
    pub fn new(names: &ColumnNames, texts: PackedStrings) -> Self {
        Self { names: names.clone(), texts }
    }

    /// Iterates over the names and values, sorted by name and without duplicate names.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.names.0.sorted.iter().map(|index| (self.names[*index].as_str(), self.texts.get(*index)))
    }

    pub fn texts(&self) -> &PackedStrings {
        &self.texts
    }

    pub(super) fn json(&self) -> Value {
        Value::Object(self.iter().map(|(name, text)| (name.to_owned(), Value::from(text))).collect())
    }
}
