//! Finds the fields of a source: declared in `adapter.toml`, present in its samples, or read by a mapping script.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::PathBuf,
};

use serde_json::Value;
use toml::Value as Toml;

use super::{
    AnalyzedObject,
    flow::{ANY, FieldPath},
};
use adapter::{
    sample,
    spec::{AdapterSpec, ObjectSpec},
};
use mapping::Row;

/// The file name suffix of expected-output files in the samples folder.
const EXPECTED: &str = ".expected.ndjson";
/// The field that the hub itself adds to a row.
const HUB_FIELD: &str = "_deleted";

/// Where a field was discovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FieldOrigin {
    /// A column listed in `adapter.toml`.
    Declared,
    /// A fixed-width layout.
    Layout,
    Sample,
    /// Only the mapping script mentions the field.
    Program,
}

/// A golden sample (test input file) of a source object, with its rows.
pub struct Sample {
    pub file: PathBuf,
    pub case: String,
    pub rows: Vec<Row>,
}

/// Returns every field of a source object (one table or file pattern of an adapter), with where it was first discovered:
/// `adapter.toml`, a sample or the mapping script. Fields added by the hub are excluded.
pub fn of_object(analyzed: &AnalyzedObject<'_>, samples: &[Sample]) -> BTreeMap<FieldPath, FieldOrigin> {
    let mut found: BTreeMap<FieldPath, FieldOrigin> = BTreeMap::new();
    let mut add = |path: FieldPath, origin: FieldOrigin| {
        // In row metadata, only the header record's fields come from the source. The hub supplies the rest.
        let first = path.parts.first().map_or("", String::as_str);
        let of_the_hub = first.is_empty() || if path.meta { first != "header" } else { first == HUB_FIELD };
        if !of_the_hub {
            found.entry(path).or_insert(origin);
        }
    };
    for (path, origin) in declared(analyzed.object) {
        add(path, origin);
    }
    let key_and_clock = analyzed.object.key.iter().chain(&analyzed.object.sequence);
    let mut in_samples = BTreeSet::new();
    for row in samples.iter().flat_map(|sample| &sample.rows) {
        leaves(&row.data, &FieldPath::default(), &mut in_samples);
        if let Some(header) = row.meta.get("header") {
            leaves(header, &FieldPath { meta: true, parts: vec!["header".into()] }, &mut in_samples);
        }
    }
    // A list that is empty in one row and filled in another does not count as a separate field.
    let is_container =
        |path: &FieldPath| in_samples.iter().any(|other| path.parts.len() < other.parts.len() && path.covers(other));
    for path in in_samples.iter().filter(|path| !is_container(path)) {
        add(path.clone(), FieldOrigin::Sample);
    }
    // A key such as `meta.no` that is a nested field in the samples must not also be added as a top-level field.
    let is_within = |name: &str| in_samples.iter().any(|path| !path.meta && path.parts.len() > 1 && path.to_string() == name);
    let key_paths: Vec<FieldPath> =
        key_and_clock.filter(|name| !is_within(name.as_str())).map(|name| FieldPath::row(vec![name.clone()])).collect();
    for path in analyzed.flow.reads.keys().filter(|path| !path.parts.is_empty()).chain(&key_paths) {
        add(path.clone(), FieldOrigin::Program);
    }
    // Drop a field that only the script mentions if it contains, or is contained in, another field. Also drop keys that are
    // header fields.
    let others: Vec<FieldPath> =
        found.iter().filter(|(_, origin)| **origin != FieldOrigin::Program).map(|(path, _)| path.clone()).collect();
    let header = |path: &FieldPath| others.iter().any(|other| other.meta && other.last() == path.last());
    found.retain(|path, origin| {
        *origin != FieldOrigin::Program || !(others.iter().any(|other| other.overlaps(path)) || header(path))
    });
    found
}

/// Returns the columns, child table columns and fixed-width fields that `adapter.toml` declares for one source object.
fn declared(object: &ObjectSpec) -> Vec<(FieldPath, FieldOrigin)> {
    let mut found = Vec::new();
    let row = |name: &str| FieldPath::row(vec![name.to_owned()]);
    for name in texts(object.options.get("columns")) {
        found.push((row(name), FieldOrigin::Declared));
    }
    for child in tables(object.options.get("children")) {
        let name = child.get("name").and_then(Toml::as_str).unwrap_or_default();
        for column in texts(child.get("columns")) {
            found.push((row(name).join(ANY).join(column), FieldOrigin::Declared));
        }
    }
    for record in tables(object.options.get("record")) {
        let header = record.get("role").and_then(Toml::as_str).filter(|role| *role != "detail").map(str::to_owned);
        for field in tables(record.get("fields")) {
            let name = field.get("name").and_then(Toml::as_str).unwrap_or_default();
            // Skip line terminators, which are not fields, and trailer records, which only the decoder uses.
            match header.as_deref() {
                _ if matches!(name, "CRLF" | "LF") => {}
                Some("header") => {
                    found.push((FieldPath { meta: true, parts: vec!["header".into(), name.into()] }, FieldOrigin::Layout))
                }
                Some(_) => {}
                None => found.push((row(name), FieldOrigin::Layout)),
            }
        }
    }
    found
}

/// Loads the golden samples (test input files in the adapter's `samples` folder) of one source table or file pattern. Read
/// errors are ignored here because the golden tests report them.
pub fn samples(spec: &AdapterSpec, object: &ObjectSpec) -> Vec<Sample> {
    let prefix = format!("{}.", object.name.to_lowercase());
    let mut files: Vec<PathBuf> = fs::read_dir(spec.dir.join("samples"))
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok().map(|entry| entry.path()))
        .filter(|path| path.is_file())
        .collect();
    files.sort();
    let mut samples = Vec::new();
    for file in files {
        let name = file.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let Some(rest) = name.strip_prefix(&prefix).filter(|_| !name.ends_with(EXPECTED)) else { continue };
        let case = rest.rsplit_once('.').map_or(rest, |(case, _)| case).to_owned();
        let (rows, _) = sample::rows_of(spec, object, &file).unwrap_or_default();
        samples.push(Sample { file, case, rows });
    }
    samples
}

/// Collects the path of every leaf in a row. An empty array or object counts as a leaf.
pub fn leaves(value: &Value, path: &FieldPath, found: &mut BTreeSet<FieldPath>) {
    match value {
        Value::Object(fields) if !fields.is_empty() => {
            fields.iter().for_each(|(name, value)| leaves(value, &path.join(name), found));
        }
        Value::Array(items) if !items.is_empty() => items.iter().for_each(|item| leaves(item, &path.join(ANY), found)),
        _ if path.parts.is_empty() => {}
        _ => drop(found.insert(path.clone())),
    }
}

/// Returns the strings in a TOML array, or the value itself if it is a single string.
pub fn texts(value: Option<&Toml>) -> Vec<&str> {
    match value {
        Some(Toml::String(one)) => vec![one],
        Some(Toml::Array(many)) => many.iter().filter_map(Toml::as_str).collect(),
        _ => vec![],
    }
}

/// Returns the tables in a TOML array.
pub fn tables(value: Option<&Toml>) -> Vec<&toml::Table> {
    value.and_then(Toml::as_array).into_iter().flatten().filter_map(Toml::as_table).collect()
}
