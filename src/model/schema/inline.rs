//! Reads the schema folder and replaces references by their targets.
//!
//! A `$ref` is a path relative to its file, with an optional JSON pointer: `../common/types.json#/$defs/money` or
//! `#/$defs/member`. The result of [`SchemaFolder::inline`] has no reference left, so the validator has nothing to fetch.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::{Map, Value};

use errors::{Code, Fault};

/// The schema folder or a file in it cannot be read.
pub const UNREADABLE: Code = Code::new(4001);
/// A schema file is not JSON.
pub const NOT_JSON: Code = Code::new(4002);
/// A reference leaves the schema folder, has a scheme, or its target is not there.
pub const BAD_REFERENCE: Code = Code::new(4004);

/// The maximum nesting of references. Anything deeper is treated as a cycle.
const MAX_REFERENCE_DEPTH: usize = 32;
/// The maximum directory depth. `<dataset>/v1.json` needs one level, and the limit stops symlink loops.
const MAX_FOLDER_DEPTH: usize = 4;
/// Keywords whose value is one schema.
const SCHEMA: [&str; 10] = [
    "additionalProperties",
    "contains",
    "else",
    "if",
    "items",
    "not",
    "propertyNames",
    "then",
    "unevaluatedItems",
    "unevaluatedProperties",
];
/// Keywords whose value is a list of schemas.
const LIST: [&str; 4] = ["allOf", "anyOf", "oneOf", "prefixItems"];
/// Keywords whose value is a map from names to schemas.
const MAP: [&str; 3] = ["dependentSchemas", "patternProperties", "properties"];

/// Returns the subschemas in a keyword's value.
pub(super) fn subschemas<'a>(keyword: &str, value: &'a Value) -> Vec<&'a Value> {
    match value {
        Value::Object(schemas) if MAP.contains(&keyword) => schemas.values().collect(),
        Value::Array(schemas) if LIST.contains(&keyword) => schemas.iter().collect(),
        Value::Object(_) if SCHEMA.contains(&keyword) => vec![value],
        _ => Vec::new(),
    }
}

/// Inlines the references of a schema as if it were a dataset file in `dir`. Returns `None` if a reference cannot be
/// resolved.
pub fn inlined(dir: &Path, schema: &Value) -> Option<Value> {
    const NAME: &str = "-/v1.json";
    let (mut folder, mut faults) = (SchemaFolder::read(dir, &mut Vec::new()), Vec::new());
    folder.files.insert(NAME.to_owned(), schema.clone());
    let inlined = folder.inline(NAME, &mut faults);
    faults.is_empty().then_some(inlined)
}

/// Every JSON file under the schema folder except examples, by its path relative to the folder.
pub(super) struct SchemaFolder {
    pub(super) files: BTreeMap<String, Value>,
}

impl SchemaFolder {
    /// Reads all JSON schema files under `dir`, except examples. A file that cannot be read or parsed is reported in `faults`
    /// and left out.
    pub(super) fn read(dir: &Path, faults: &mut Vec<Fault>) -> Self {
        let mut folder = Self { files: BTreeMap::new() };
        folder.read_dir(dir, "", 0, faults);
        folder
    }

    fn read_dir(&mut self, dir: &Path, prefix: &str, depth: usize, faults: &mut Vec<Fault>) {
        let unreadable = |error: std::io::Error| {
            let message = format!("the schema folder cannot be read: {error}");
            Fault::new(UNREADABLE, message).in_file(dir.display().to_string()).hint("check `paths.schemas` and its permissions")
        };
        let entries = match fs::read_dir(dir) {
            Ok(entries) => entries,
            Err(error) => return faults.push(unreadable(error)),
        };
        for entry in entries {
            let path = match entry {
                Ok(entry) => entry.path(),
                Err(error) => return faults.push(unreadable(error)),
            };
            // A mounted ConfigMap keeps its versions in folders that start with a dot.
            let Some(name) = path.file_name().and_then(|name| name.to_str()).filter(|name| !name.starts_with('.')) else {
                continue;
            };
            if files::text_file::may_be_folder(&path) && name != "examples" && depth < MAX_FOLDER_DEPTH {
                self.read_dir(&path, &format!("{prefix}{name}/"), depth + 1, faults);
            } else if name.ends_with(".json") {
                self.read_file(&path, format!("{prefix}{name}"), faults);
            }
        }
    }

    fn read_file(&mut self, path: &Path, name: String, faults: &mut Vec<Fault>) {
        let text = match files::text_file::read(path) {
            Ok(text) => text,
            Err(error) => {
                return faults.push(Fault::new(UNREADABLE, format!("the schema cannot be read: {error}")).in_file(name));
            }
        };
        match serde_json::from_str(&text) {
            Ok(schema) => {
                self.files.insert(name, schema);
            }
            Err(error) => faults.push(Fault::new(NOT_JSON, format!("the schema is not JSON: {error}")).in_file(name)),
        }
    }

    /// The schema of one file with every reference replaced by its target.
    pub(super) fn inline(&self, file: &str, faults: &mut Vec<Fault>) -> Value {
        let Some(root) = self.files.get(file) else { return Value::Bool(true) };
        let mut inliner = Inliner { folder: self, trail: Vec::new(), faults };
        inliner.schema(root, file)
    }

    /// Resolves `reference` relative to `file`. Returns the target file and schema.
    fn resolve<'a>(&'a self, file: &str, reference: &str) -> Result<(String, &'a Value), &'static str> {
        let (path, fragment) = reference.split_once('#').unwrap_or((reference, ""));
        if path.contains(':') || path.starts_with('/') || path.contains('\\') {
            return Err("has a scheme or is absolute");
        }
        let target =
            if path.is_empty() { file.to_owned() } else { join(file, path).ok_or("points outside the schema folder")? };
        let root = self.files.get(&target).ok_or("names a file that does not exist")?;
        let schema = root.pointer(fragment).ok_or("names a definition that does not exist")?;
        Ok((target, schema))
    }
}

/// Resolves `path` relative to the directory of `file`. Returns `None` if it leaves the schema folder.
fn join(file: &str, path: &str) -> Option<String> {
    let mut segments: Vec<&str> = file.split('/').collect();
    segments.pop();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop()?;
            }
            name => segments.push(name),
        }
    }
    Some(segments.join("/"))
}

struct Inliner<'a> {
    folder: &'a SchemaFolder,
    /// References being followed, to notice a loop.
    trail: Vec<String>,
    faults: &'a mut Vec<Fault>,
}

impl Inliner<'_> {
    fn schema(&mut self, schema: &Value, file: &str) -> Value {
        let Value::Object(keywords) = schema else { return schema.clone() };
        let mut out = Map::new();
        for (keyword, value) in keywords {
            let name = keyword.as_str();
            let value = match value {
                // Drop these: a schema is identified by its path, and definitions exist only as reference targets.
                _ if matches!(name, "$id" | "$defs" | "$ref" | "$comment") => continue,
                Value::Object(schemas) if MAP.contains(&name) => {
                    schemas.iter().map(|(name, schema)| (name.clone(), self.schema(schema, file))).collect()
                }
                Value::Array(schemas) if LIST.contains(&name) => schemas.iter().map(|schema| self.schema(schema, file)).collect(),
                Value::Object(_) if SCHEMA.contains(&name) => self.schema(value, file),
                _ => value.clone(),
            };
            out.insert(keyword.clone(), value);
        }
        if let Some(reference) = keywords.get("$ref").and_then(Value::as_str) {
            let target = self.target(reference, file);
            return overlay(target, out);
        }
        Value::Object(out)
    }

    fn target(&mut self, reference: &str, file: &str) -> Value {
        let step = format!("{file} {reference}");
        let resolved = match self.folder.resolve(file, reference) {
            Ok(_) if self.trail.contains(&step) || self.trail.len() >= MAX_REFERENCE_DEPTH => Err("is circular"),
            other => other,
        };
        match resolved {
            Ok((target_file, schema)) => {
                self.trail.push(step);
                let target = self.schema(schema, &target_file);
                self.trail.pop();
                target
            }
            Err(problem) => {
                let fault = Fault::new(BAD_REFERENCE, format!("the reference `{reference}` {problem}"))
                    .in_file(file)
                    .expected("a relative path inside the schema folder, e.g. `../common/types.json#/$defs/money`");
                if !self.faults.contains(&fault) {
                    self.faults.push(fault);
                }
                Value::Bool(true)
            }
        }
    }
}

/// Merges a `$ref` target with its sibling keywords. Annotations are copied onto the target. If any sibling validates, the
/// target goes under `allOf`, because `additionalProperties` must see only its own siblings.
fn overlay(target: Value, mut siblings: Map<String, Value>) -> Value {
    let only_annotations = siblings.keys().all(|keyword| is_annotation(keyword));
    match target {
        Value::Object(mut keywords) if only_annotations => {
            keywords.extend(siblings);
            Value::Object(keywords)
        }
        target => {
            let all = siblings.entry("allOf").or_insert_with(|| Value::Array(Vec::new()));
            if let Value::Array(members) = all {
                members.push(target);
            }
            Value::Object(siblings)
        }
    }
}

fn is_annotation(keyword: &str) -> bool {
    matches!(keyword, "title" | "description" | "default" | "examples" | "deprecated" | "readOnly" | "writeOnly" | "$schema")
        || matches!(keyword, "x-sensitivity" | "x-name" | "x-filled-by")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise its dataset would be omitted silently.
    #[test]
    fn reports_an_unreadable_folder() {
        let (dir, mut faults) = (tempfile::tempdir().unwrap(), Vec::new());
        std::os::unix::fs::symlink("donation", dir.path().join("donation")).unwrap();
        SchemaFolder::read(dir.path(), &mut faults);
        assert!(faults.len() == 1 && faults[0].code == UNREADABLE, "{faults:?}");
    }
}
