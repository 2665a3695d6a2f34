//! Lint rules for mapping scripts. Writes are checked against the schema, and reads against the source.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use super::{
    Finding, LintFile, NEVER_WRITTEN, UNKNOWN_DATASET, UNKNOWN_FIELD, UNKNOWN_SOURCE, WARNING, document::locate_load_error,
    spec::did_you_mean,
};
use crate::{
    AnalyzedObject,
    fields::FieldOrigin,
    flow::{FieldPath, Shape},
};
use errors::Fault;
use model::{
    event::Dataset,
    schema::{DatasetSchema, Kind, SchemaRegistry},
};

pub(super) fn file(analyzed: &AnalyzedObject<'_>) -> LintFile {
    LintFile { name: analyzed.object.program.display().to_string(), text: analyzed.text.as_str().into() }
}

/// Returns the VRL compiler's warnings about a source object's mapping script as lint findings.
pub(super) fn warnings(analyzed: &AnalyzedObject<'_>) -> Vec<Finding> {
    let own_code = |fault: &Fault| Fault { code: WARNING, ..fault.clone() };
    analyzed.object.mapper.warnings().iter().map(|fault| locate_load_error(own_code(fault))).collect()
}

/// Checks the records that a mapping script outputs against their dataset schemas. Reports unknown datasets, unknown or
/// hub-filled fields, and required fields that are never written.
pub(super) fn records(analyzed: &AnalyzedObject<'_>, registry: &SchemaRegistry) -> Vec<Finding> {
    let file = file(analyzed);
    let mut found = Vec::new();
    let datasets: BTreeSet<&String> = analyzed.flow.outputs.iter().flat_map(|output| &output.datasets).collect();
    for dataset in datasets {
        let name = Dataset::from(dataset.as_str());
        // A nonexistent version is reported against `adapter.toml` instead.
        let Some(schema) = registry.version(&name, analyzed.object.version(&name)).or_else(|| registry.latest(&name)) else {
            let span = analyzed
                .flow
                .outputs
                .iter()
                .filter(|output| output.datasets.contains(dataset))
                .find_map(|output| span_of(&output.shape, "dataset"));
            let declared: Vec<&str> = analyzed.object.datasets.iter().map(Dataset::as_str).collect();
            let fault = Fault::new(UNKNOWN_DATASET, format!("there is no dataset `{dataset}`"));
            found.push(Finding::at(
                &file,
                span.unwrap_or_default(),
                fault.hint(did_you_mean(dataset, &declared, "see `civilhub schema list`")),
            ));
            continue;
        };
        let mut record = Shape::default();
        let mut dataset_span = 0..0;
        // Skip outputs that could belong to several datasets, since they say nothing certain about this one.
        for output in
            analyzed.flow.outputs.iter().filter(|output| output.datasets.len() == 1 && output.datasets.contains(dataset))
        {
            record.join(&output.shape.field("record"));
            dataset_span = span_of(&output.shape, "dataset").unwrap_or(dataset_span);
        }
        unknown(&file, schema, &record, "", &mut found);
        never_written(&file, schema, &record, &dataset_span, &mut found);
    }
    found
}

pub(super) fn span_of(shape: &Shape, field: &str) -> Option<Range<usize>> {
    shape.fields.get(field).and_then(|member| member.spans.first()).map(|(start, end)| *start..*end)
}

/// Adds to `found` a finding for each field written in `shape`, at any depth, that the schema lacks or that the hub fills in
/// itself. `pointer` is the JSON pointer of `shape` in the record.
fn unknown(file: &LintFile, schema: &DatasetSchema, shape: &Shape, pointer: &str, found: &mut Vec<Finding>) {
    for item in &shape.items {
        unknown(file, schema, item, &format!("{pointer}/*"), found);
    }
    for (name, member) in &shape.fields {
        let field_pointer = format!("{pointer}/{name}");
        let spans = || member.spans.iter().map(|(start, end)| *start..*end);
        match schema.fields.iter().find(|field| field.pointer == field_pointer) {
            Some(field) if field.filled_by.is_some() => found.extend(spans().map(|span| {
                let by = field.filled_by.as_deref().unwrap_or_default();
                let fault = Fault::new(UNKNOWN_FIELD, format!("`{name}` of `{}` is filled by the {by}", schema.id()));
                Finding::at(file, span, fault.hint("remove the line: an adapter must not write this field"))
            })),
            Some(_) => unknown(file, schema, &member.shape, &field_pointer, found),
            None if allows_any_field(schema, pointer) => {}
            None => {
                let siblings = siblings(schema, pointer);
                let known: Vec<&str> = siblings.iter().map(String::as_str).collect();
                found.extend(spans().map(|span| {
                    let fault = Fault::new(UNKNOWN_FIELD, format!("`{}` has no field `{field_pointer}`", schema.id()));
                    let fault = fault.expected(format!("one of {}", known.join(", ")));
                    Finding::at(file, span, fault.hint(did_you_mean(name, &known, "see the schema of the dataset")))
                }));
            }
        }
    }
}

/// Returns whether the linter accepts any field name under the JSON pointer `pointer`. That is true for an object or array
/// whose fields the schema does not list, or lists only in part, as in a conditional branch.
fn allows_any_field(schema: &DatasetSchema, pointer: &str) -> bool {
    let parent = pointer.trim_end_matches("/*");
    schema.structures.iter().all(|structure| structure != parent)
        && schema.fields.iter().any(|field| field.pointer == parent && matches!(field.kind, Kind::Object | Kind::Array))
}

fn siblings(schema: &DatasetSchema, pointer: &str) -> Vec<String> {
    let below = format!("{pointer}/");
    let names = schema.fields.iter().filter(|field| field.filled_by.is_none());
    let names = names.filter_map(|field| field.pointer.strip_prefix(&below)).filter(|name| !name.contains('/'));
    names.map(str::to_owned).collect()
}

/// Adds to `found` a lint finding for each required top-level field of `schema` that the mapping script never writes to the
/// output `record`. Fields that the hub fills in are exempt. Reports nothing if the record's fields cannot be determined
/// statically.
fn never_written(file: &LintFile, schema: &DatasetSchema, record: &Shape, span: &Range<usize>, found: &mut Vec<Finding>) {
    if record.open || !record.copy_of.is_empty() || record.fields.is_empty() {
        return;
    }
    let required = schema.fields.iter().filter(|field| field.required && field.filled_by.is_none());
    for field in required.filter(|field| field.pointer.matches('/').count() == 1) {
        if !record.fields.contains_key(field.name()) {
            let title = if field.name_zh.is_empty() { String::new() } else { format!(" ({})", field.name_zh) };
            let message = format!("the mapping script never writes `{}`{title}, which `{}` requires", field.name(), schema.id());
            found.push(Finding::at(file, span.clone(), Fault::new(NEVER_WRITTEN, message).hint("add it to the record")));
        }
    }
}

/// Reports source fields that a mapping script reads but that appear in no sample or column list. `sharing` has the fields of
/// every source object that uses the same script.
pub(super) fn reads(
    analyzed: &AnalyzedObject<'_>,
    object_fields: &BTreeMap<FieldPath, FieldOrigin>,
    sharing: &[&BTreeMap<FieldPath, FieldOrigin>],
) -> Vec<Finding> {
    let known = sharing.iter().flat_map(|fields| fields.iter()).filter(|(_, origin)| **origin != FieldOrigin::Program);
    let known: Vec<&FieldPath> = known.map(|(path, _)| path).collect();
    if known.is_empty() {
        return vec![];
    }
    let names: Vec<String> = known.iter().map(ToString::to_string).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let file = file(analyzed);
    let unknown_fields = object_fields
        .iter()
        .filter(|(path, origin)| **origin == FieldOrigin::Program && !known.iter().any(|known| known.overlaps(path)));
    unknown_fields
        .filter_map(|(path, _)| Some((path, analyzed.flow.reads.get(path)?.clone())))
        .map(|(path, span)| {
            let sign = if path.meta { "" } else { "." };
            let message = format!("the mapping script reads `{sign}{path}`, which is not in any sample or column list");
            let hint = did_you_mean(&path.to_string(), &names, "add a sample that shows the field");
            Finding::at(&file, span, Fault::new(UNKNOWN_SOURCE, message).hint(hint))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use serde_json::json;

    use super::*;

    #[test]
    fn a_conditional_branch_does_not_close_an_object() {
        let named = json!({"b": {"type": "string", "x-sensitivity": 1}});
        let open = json!({"type": "object", "x-sensitivity": 1, "if": {"required": ["c"]}, "then": {"properties": named}});
        let fields = json!({"open": open, "closed": {"type": "object", "properties": named}});
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("a")).unwrap();
        fs::write(dir.path().join("a/v1.json"), json!({"type": "object", "properties": fields}).to_string()).unwrap();
        let registry = SchemaRegistry::load(dir.path(), Arc::new(|_: &str, _: &str| Some(true))).unwrap();
        let schema = registry.get("a/v1").unwrap();
        assert!(allows_any_field(schema, "/open") && !allows_any_field(schema, "/closed"));
    }
}
