//! A row of a flat format: its texts in one piece of memory, under names that all rows of a file share.

use std::{
    ops::{Deref, Range},
    sync::Arc,
};

use serde_json::Value;

/// Names of columns in their order, shared by the rows of a file.
#[derive(Debug, Clone)]
pub struct Names(Arc<Columns>);

#[derive(Debug)]
struct Columns {
    names: Vec<String>,
    /// Their places in the order of JSON objects. Of two with one name, which is a fault of the source, the last counts there.
    sorted: Vec<usize>,
}

impl FromIterator<String> for Names {
    fn from_iter<T: IntoIterator<Item = String>>(names: T) -> Self {
        let names: Vec<String> = names.into_iter().collect();
        let mut sorted: Vec<usize> = (0..names.len()).collect();
        sorted.sort_by(|a, b| names[*a].cmp(&names[*b]).then(b.cmp(a)));
        sorted.dedup_by(|later, first| names[*later] == names[*first]);
        Self(Arc::new(Columns { names, sorted }))
    }
}

impl Deref for Names {
    type Target = [String];

    fn deref(&self) -> &[String] {
        &self.0.names
    }
}

/// Texts, or nothing in their place, in one piece of memory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Texts {
    all: String,
    places: Vec<Option<Range<usize>>>,
}

impl Texts {
    /// Room for so many texts of so many bytes in all.
    #[inline]
    pub fn with_capacity(count: usize, bytes: usize) -> Self {
        Self { all: String::with_capacity(bytes), places: Vec::with_capacity(count) }
    }

    /// Texts that lie in `all` already; places are those of whole characters.
    pub fn within(all: String, places: Vec<Option<Range<usize>>>) -> Self {
        Self { all, places }
    }

    #[inline]
    pub fn push(&mut self, text: Option<&str>) {
        let start = self.all.len();
        self.places.push(text.map(|text| {
            self.all.push_str(text);
            start..self.all.len()
        }));
    }

    /// Adds to the last text.
    pub fn extend_last(&mut self, more: &str) {
        if let Some(Some(place)) = self.places.last_mut() {
            self.all.push_str(more);
            place.end = self.all.len();
        }
    }

    /// Leaves out what is behind so many texts, or adds empty ones.
    pub fn fit(&mut self, count: usize) {
        let end = self.all.len();
        self.places.resize(count, Some(end..end));
    }

    #[inline]
    pub fn get(&self, place: usize) -> Option<&str> {
        self.of(self.places.get(place)?.as_ref())
    }

    pub fn iter(&self) -> impl Iterator<Item = Option<&str>> {
        self.places.iter().map(|place| self.of(place.as_ref()))
    }

    /// Everything in it, and perhaps what stands between the texts.
    pub fn all(&self) -> &str {
        &self.all
    }

    pub fn len(&self) -> usize {
        self.places.len()
    }

    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    #[inline]
    fn of(&self, place: Option<&Range<usize>>) -> Option<&str> {
        self.all.get(place?.clone())
    }
}

/// Texts under names.
#[derive(Debug, Clone)]
pub struct Cells {
    pub(super) names: Names,
    pub(super) texts: Texts,
}

impl Cells {
    /// As many texts as names.
    pub fn new(names: &Names, texts: Texts) -> Self {
        Self { names: names.clone(), texts }
    }

    /// Names and texts in the order of the names, each name once.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.names.0.sorted.iter().map(|place| (self.names[*place].as_str(), self.texts.get(*place)))
    }

    pub fn texts(&self) -> &Texts {
        &self.texts
    }

    pub(super) fn json(&self) -> Value {
        Value::Object(self.iter().map(|(name, text)| (name.to_owned(), Value::from(text))).collect())
    }
}
