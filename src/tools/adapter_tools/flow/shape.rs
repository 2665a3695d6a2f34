//! [`Shape`] describes what is statically known about a value: the source fields it derives from, and its own fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Range,
};

/// The maximum number of distinct item shapes tracked for an array.
const MAX_ITEMS: usize = 48;

/// A wildcard for any field name or array index.
pub const ANY: &str = "*";

/// The path of a row field, such as `MEMBERS[].NAME`, or of a metadata field, such as `%header.PCH`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FieldPath {
    /// Whether the path refers to metadata (`%`) instead of the row.
    pub meta: bool,
    /// The path segments. [`ANY`] stands for every item of an array.
    pub parts: Vec<String>,
}

impl FieldPath {
    /// Creates the path of a field in a source row's data, as opposed to its `%` metadata. `parts` has one name per nesting
    /// level.
    pub fn row(parts: Vec<String>) -> Self {
        Self { meta: false, parts }
    }

    /// Returns this path with one segment appended.
    pub fn join(&self, part: &str) -> Self {
        let mut parts = self.parts.clone();
        parts.push(part.to_owned());
        Self { meta: self.meta, parts }
    }

    /// Returns whether the two field paths are equal or one is a prefix of the other. A wildcard segment matches any segment. A
    /// metadata path never overlaps a path into the row's data.
    pub fn overlaps(&self, other: &Self) -> bool {
        let same = |(a, b): (&String, &String)| a == b || a == ANY || b == ANY;
        self.meta == other.meta && self.parts.iter().zip(&other.parts).all(same)
    }

    /// Returns whether `other` is this path or is nested in it.
    pub fn covers(&self, other: &Self) -> bool {
        self.parts.len() <= other.parts.len() && self.overlaps(other)
    }

    /// Returns the last segment of this field path that is not a wildcard, such as `NAME` for `MEMBERS[].NAME`, or an empty
    /// string if there is none.
    pub fn last(&self) -> &str {
        self.parts.iter().rev().find(|part| *part != ANY).map_or("", String::as_str)
    }

    /// Parses a path such as `MEMBERS[].NAME` or `%header.PCH`.
    pub fn parse(text: &str) -> Self {
        let (meta, text) = text.strip_prefix('%').map_or((false, text), |rest| (true, rest));
        let mut parts = Vec::new();
        for part in text.split('.').filter(|part| !part.is_empty()) {
            let name = part.trim_end_matches("[]");
            parts.push(name.to_owned());
            parts.extend((0..(part.len() - name.len()) / 2).map(|_| ANY.to_owned()));
        }
        Self { meta, parts }
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.meta {
            f.write_str("%")?;
        }
        for (index, part) in self.parts.iter().enumerate() {
            match part.as_str() {
                ANY if index > 0 => f.write_str("[]")?,
                part if index > 0 => write!(f, ".{part}")?,
                part => f.write_str(part)?,
            }
        }
        Ok(())
    }
}

/// A field that a script sets on an object, with the locations of the assignments.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShapeField {
    pub shape: Shape,
    pub spans: BTreeSet<(usize, usize)>,
}

/// What is statically known about a value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shape {
    /// The source fields that the value is derived from.
    pub from: BTreeSet<FieldPath>,
    /// The source fields in the conditions that chose the value, if no field flows into it directly.
    pub chosen_by: BTreeSet<FieldPath>,
    /// The source fields that the value is an unchanged copy of.
    pub copy_of: BTreeSet<FieldPath>,
    /// The string literals that the value may equal.
    pub texts: BTreeSet<String>,
    pub fields: BTreeMap<String, ShapeField>,
    /// The possible shapes of an array's items.
    pub items: Vec<Shape>,
    /// Whether fields with unknown names were added.
    pub open: bool,
}

impl Shape {
    /// Creates the shape (static description) of a script value that is an unchanged copy of the source field `path`.
    pub fn source(path: FieldPath) -> Self {
        Self { from: [path.clone()].into(), copy_of: [path].into(), ..Self::default() }
    }

    /// Creates the shape (static description) of a value that a script computes from the source fields `from`.
    pub fn derived(from: BTreeSet<FieldPath>) -> Self {
        Self { from, ..Self::default() }
    }

    /// Creates the shape of a value computed from `parts`, which depends on every source field that any part depends on.
    pub fn derived_from<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut shape = Self::default();
        for part in parts {
            shape.from.extend(part.all());
            shape.chosen_by.extend(part.chosen_by.iter().cloned());
        }
        shape
    }

    pub fn text(text: &str) -> Self {
        Self { texts: [text.to_owned()].into(), ..Self::default() }
    }

    /// Returns every source field that this value is derived from, including through its nested fields and array items.
    pub fn all(&self) -> BTreeSet<FieldPath> {
        let mut all = self.from.clone();
        for member in self.fields.values() {
            all.extend(member.shape.all());
        }
        for item in &self.items {
            all.extend(item.all());
        }
        all
    }

    /// Returns the shape (static description) of the field `name` of this object value. If `name` is [`ANY`], the result covers
    /// all its fields.
    pub fn field(&self, name: &str) -> Self {
        let mut shape = self.fields.get(name).map(|member| member.shape.clone()).unwrap_or_default();
        let known = self.fields.contains_key(name);
        if !known || !self.copy_of.is_empty() {
            shape.join(&self.below(name));
        }
        if name == ANY {
            self.fields.values().for_each(|member| shape.join(&member.shape));
        }
        shape
    }

    /// Returns a shape that describes any item of this array value.
    pub fn item(&self) -> Self {
        let mut shape = Self::default();
        self.items.iter().for_each(|item| shape.join(item));
        if self.items.is_empty() || !self.copy_of.is_empty() {
            shape.join(&self.below(ANY));
        }
        shape
    }

    /// Returns the shape of the field or item `part` of this value when its structure is unknown. If the value copies a source
    /// field, the result copies the source field nested at `part`.
    fn below(&self, part: &str) -> Self {
        let copies: BTreeSet<FieldPath> = self.copy_of.iter().map(|path| path.join(part)).collect();
        let derived = self.from.difference(&self.copy_of).cloned();
        let by = self.chosen_by.clone();
        Self {
            from: copies.iter().cloned().chain(derived).collect(),
            chosen_by: by,
            copy_of: copies,
            open: self.open,
            ..Self::default()
        }
    }

    /// Merges `other` into this shape, so that it describes a value that may be either of the two, as after an `if`.
    pub fn join(&mut self, other: &Self) {
        self.from.extend(other.from.iter().cloned());
        self.chosen_by.extend(other.chosen_by.iter().cloned());
        self.copy_of.extend(other.copy_of.iter().cloned());
        self.texts.extend(other.texts.iter().cloned());
        self.open |= other.open;
        for (name, member) in &other.fields {
            let mine = self.fields.entry(name.clone()).or_default();
            mine.shape.join(&member.shape);
            mine.spans.extend(member.spans.iter().copied());
        }
        other.items.iter().for_each(|item| self.push(item.clone()));
    }

    /// Adds `item` to the possible item shapes of this array, unless it is already there. At `MAX_ITEMS` shapes, it is merged
    /// into the last shape instead.
    pub fn push(&mut self, item: Self) {
        if self.items.contains(&item) {
            return;
        }
        let full = self.items.len() >= MAX_ITEMS;
        match self.items.last_mut().filter(|_| full) {
            Some(last) => last.join(&item),
            None => self.items.push(item),
        }
    }

    /// Updates this shape (static description of a script value) for an assignment of `value` to the nested `path`. An empty
    /// path replaces the whole shape, and a wildcard segment may write to any array item. `span` is the assignment's byte range
    /// in the script.
    pub fn set(&mut self, path: &[String], value: Self, span: &Range<usize>) {
        let Some((first, rest)) = path.split_first() else {
            *self = value;
            return;
        };
        if first == ANY {
            // The index is unknown, so any item may be the one written.
            for item in &mut self.items {
                let mut written = item.clone();
                written.set(rest, value.clone(), span);
                item.join(&written);
            }
            if self.items.is_empty() {
                let mut item = Self::default();
                item.set(rest, value, span);
                self.items.push(item);
            }
            return;
        }
        let member = self.fields.entry(first.clone()).or_default();
        member.spans.insert((span.start, span.end));
        member.shape.set(rest, value, span);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_round_trip_through_parse_and_display() {
        for text in ["SFZH", "MEMBERS[].NAME", "%header.PCH", "applicant.idCard", "a[][].b"] {
            assert_eq!(FieldPath::parse(text).to_string(), text);
        }
        assert!(
            FieldPath::parse("M[].A").overlaps(&FieldPath::parse("M[]"))
                && !FieldPath::parse("M[].A").overlaps(&FieldPath::parse("M[].B"))
        );
        assert!(
            FieldPath::parse("M").covers(&FieldPath::parse("M[].A")) && !FieldPath::parse("M[].A").covers(&FieldPath::parse("M"))
        );
        assert!(!FieldPath::parse("%a").overlaps(&FieldPath::parse("a")));
    }

    #[test]
    fn parts_of_a_source_value_are_source_values() {
        let row = Shape::source(FieldPath::default());
        assert_eq!(row.field("M").item().field("A").copy_of, [FieldPath::parse("M[].A")].into());
        let mut shape = Shape::derived([FieldPath::parse("x")].into());
        shape.set(&["a".into(), "b".into()], Shape::text("t"), &(1..2));
        assert_eq!((shape.field("a").field("b").texts.len(), shape.field("c").from.len()), (1, 1));
    }
}
