//! Field coverage of an adapter: checks that every source field is mapped or deliberately ignored.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{
    AnalyzedObject, analyze_scripts,
    fields::{self, FieldOrigin, tables},
    flow::{ANY, FieldPath},
};
use adapter::spec::AdapterSpec;

/// How an adapter uses a source field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FieldUsage {
    /// The mapping script reads the field.
    Mapped,
    /// The field is listed in `[ignore]` with a reason.
    Ignored,
    /// The source connector joins or polls by this field.
    Source,
    Unmapped,
}

/// The usage of one field of one source object.
#[derive(Debug, Clone, Serialize)]
pub struct FieldCoverage {
    pub object: String,
    pub field: String,
    pub origin: FieldOrigin,
    pub fate: FieldUsage,
}

/// The usage of all source fields of one system.
#[derive(Debug, Clone, Serialize)]
pub struct Coverage {
    pub system: String,
    pub fields: Vec<FieldCoverage>,
}

impl Coverage {
    /// Counts the fields that are mapped, ignored with a reason, or used by the source connector.
    pub fn covered(&self) -> usize {
        self.fields.iter().filter(|field| field.fate != FieldUsage::Unmapped).count()
    }

    /// Returns the percentage of covered fields, rounded down. It is 0 for a source without fields.
    pub fn percent(&self) -> usize {
        if self.fields.is_empty() { 0 } else { self.covered() * 100 / self.fields.len() }
    }

    /// Lists the unmapped fields as `object: field`.
    pub fn unmapped(&self) -> Vec<String> {
        let unmapped = self.fields.iter().filter(|field| field.fate == FieldUsage::Unmapped);
        unmapped.map(|field| format!("{}: {}", field.object, field.field)).collect()
    }
}

/// Classifies every source field of an adapter's tables and files as mapped, ignored, used by the source connector or unmapped.
pub fn measure(spec: &AdapterSpec) -> Coverage {
    let analyzed = analyze_scripts(spec);
    let mut found = Vec::new();
    for one in &analyzed {
        let samples = fields::samples(spec, one.object);
        for (path, origin) in fields::of_object(one, &samples) {
            let usage = field_usage(spec, &analyzed, one, &path);
            found.push(FieldCoverage { object: one.object.name.clone(), field: path.to_string(), origin, fate: usage });
        }
    }
    Coverage { system: spec.slug.to_string(), fields: found }
}

/// Classifies the field `path` of the source object `analyzed` as mapped, ignored, used by the source connector or unmapped.
/// `all` has all source objects of the adapter, since another may map the field.
pub fn field_usage(
    spec: &AdapterSpec,
    all: &[AnalyzedObject<'_>],
    analyzed: &AnalyzedObject<'_>,
    path: &FieldPath,
) -> FieldUsage {
    if analyzed.flow.reads(path) || child_is_mapped(all, analyzed, path) || parent_maps_it(all, analyzed, path) {
        FieldUsage::Mapped
    } else if ignore_key(&spec.ignore, &analyzed.object.name, path).is_some() {
        FieldUsage::Ignored
    } else if used_by_source(analyzed, path) {
        FieldUsage::Source
    } else {
        FieldUsage::Unmapped
    }
}

/// Returns the key of the adapter's `[ignore]` entry that covers a field of the source object `object`, skipping entries
/// without a reason. A key may give the field's path, its last segment or a parent path, optionally prefixed with `object:`.
pub fn ignore_key<'a>(ignore: &'a BTreeMap<String, String>, object: &str, path: &FieldPath) -> Option<&'a str> {
    let covers = |key: &str| {
        adapter::spec::ignored_field(key, object)
            .is_some_and(|field| field == path.last() || FieldPath::parse(field).covers(path))
    };
    ignore.iter().find(|(key, reason)| covers(key) && !reason.trim().is_empty()).map(|(key, _)| key.as_str())
}

/// Returns whether `path` is a column of a child table that `analyzed` joins, and some source object in `all` reads that table
/// directly and uses the column in its mapping script.
fn child_is_mapped(all: &[AnalyzedObject<'_>], analyzed: &AnalyzedObject<'_>, path: &FieldPath) -> bool {
    let [name, any, column] = &path.parts[..] else { return false };
    let children = tables(analyzed.object.options.get("children"));
    let table = children.iter().find(|child| child.get("name").and_then(toml::Value::as_str) == Some(name));
    let Some(table) = table.and_then(|child| child.get("table")).and_then(toml::Value::as_str).filter(|_| any == ANY) else {
        return false;
    };
    let reads_table =
        |other: &&AnalyzedObject<'_>| other.object.options.get("table").and_then(toml::Value::as_str) == Some(table);
    all.iter().filter(reads_table).any(|other| other.flow.reads(&FieldPath::row(vec![column.clone()])))
}

/// Returns whether the column `path` is mapped by another source object that joins the table of `analyzed` as a child table.
pub(crate) fn parent_maps_it(all: &[AnalyzedObject<'_>], analyzed: &AnalyzedObject<'_>, path: &FieldPath) -> bool {
    let (Some(table), [column]) = (analyzed.object.options.get("table").and_then(toml::Value::as_str), &path.parts[..]) else {
        return false;
    };
    all.iter().any(|other| {
        let children = tables(other.object.options.get("children"));
        let mine = children.iter().filter(|child| child.get("table").and_then(toml::Value::as_str) == Some(table));
        let mut names = mine.filter_map(|child| child.get("name").and_then(toml::Value::as_str));
        names.any(|name| other.flow.reads(&FieldPath::row(vec![name.to_owned(), ANY.to_owned(), column.clone()])))
    })
}

/// Returns whether the source connector itself needs the field `path`: as the watermark or update time for polling, as the
/// sequence column, or as a column that joins a child table.
fn used_by_source(analyzed: &AnalyzedObject<'_>, path: &FieldPath) -> bool {
    let option = |name: &str| analyzed.object.options.get(name).and_then(toml::Value::as_str);
    let polled = ["watermark", "updated"].into_iter().filter_map(option).chain(analyzed.object.sequence.as_deref());
    if polled.into_iter().any(|name| path.parts == [name]) {
        return true;
    }
    tables(analyzed.object.options.get("children")).iter().any(|child| {
        let text = |name: &str| child.get(name).and_then(toml::Value::as_str);
        let parent = text("parent").or_else(|| text("on"));
        let on = text("name").zip(text("on")).is_some_and(|(name, on)| path.parts == [name, ANY, on]);
        on || parent.is_some_and(|parent| path.parts == [parent])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignore_entries_cover_names_paths_and_objects() {
        let ignore = |key: &str| BTreeMap::from([(key.to_owned(), "reason".to_owned())]);
        for (key, field, covered) in [
            ("FILL", "FILL", true),
            ("FILL", "%header.FILL", true),
            ("M", "M[].A", true),
            ("M[].A", "M[].A", true),
            ("A", "M[].A", true),
            ("RY: FILL", "FILL", true),
            ("XX: FILL", "FILL", false),
            ("B", "M[].A", false),
        ] {
            assert_eq!(ignore_key(&ignore(key), "RY", &FieldPath::parse(field)).is_some(), covered, "{key} {field}");
        }
        assert!(ignore_key(&BTreeMap::from([("A".to_owned(), " ".to_owned())]), "RY", &FieldPath::parse("A")).is_none());
    }
}
