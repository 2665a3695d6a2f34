//! Parses the `[[object]]` tables of `adapter.toml` and loads their mapping scripts.

use std::{collections::BTreeSet, path::Path};

use super::{
    ObjectSpec, SPEC_PROGRAM_MISSING, SPEC_VALUE,
    program::{CompileMode, MappingScript},
    read_bounded, versions,
};
use mapping::MapContext;
use model::toml_reader::Section;
use sources::NAME_COUNTS;

pub(super) fn objects(root: &Section<'_>, dir: &Path, context: &MapContext, mode: CompileMode) -> Vec<ObjectSpec> {
    let mut objects: Vec<ObjectSpec> = Vec::new();
    let tables = root.open_sections("object");
    if tables.is_empty() {
        root.report_error(SPEC_VALUE, "object", "there is no `[[object]]`", "at least one table");
    }
    for table in tables {
        let Some(object) = object(&table, dir, context, mode) else { continue };
        // Samples and programs are found by the name in lower case.
        if objects.iter().any(|other| other.name.to_lowercase() == object.name.to_lowercase()) {
            table.report_error(
                SPEC_VALUE,
                "name",
                format!("the object `{}` is defined twice", object.name),
                "names that differ in more than case",
            );
        }
        objects.push(object);
    }
    objects
}

fn object(table: &Section<'_>, dir: &Path, context: &MapContext, mode: CompileMode) -> Option<ObjectSpec> {
    let name = table.text("name");
    let key = table.required_texts("key");
    let declared = versions::read(table);
    let sequence = table.optional_text("sequence");
    let program = table.optional_text("program");
    let mut options = table.to_plain_table();
    options.retain(|name, _| !["name", "program", "key", "datasets", "sequence"].contains(&name));
    let name = name?;
    let file = program.unwrap_or_else(|| format!("{}.vrl", name.to_lowercase()));
    if file.contains(['/', '\\']) {
        table.report_error(
            SPEC_VALUE,
            "program",
            format!("the mapping script `{file}` is outside the adapter's folder"),
            "the name of a file in the adapter's folder",
        );
        return None;
    }
    let program = dir.join(&file);
    let (datasets, versions) = declared.clone().unwrap_or_default();
    let mapper = compile(table, &program, MapContext { datasets, versions, ..context.clone() }, mode);
    let (datasets, versions) = declared?;
    let columns_of_others = BTreeSet::new();
    Some(ObjectSpec { name, program, key: key?, datasets, versions, sequence, options, mapper: mapper?, columns_of_others })
}

fn compile(table: &Section<'_>, program: &Path, context: MapContext, mode: CompileMode) -> Option<MappingScript> {
    if !program.exists() {
        let field = if table.get("program").is_some() { "program" } else { "name" };
        let shown = program.display();
        table.report_error(
            SPEC_PROGRAM_MISSING,
            field,
            format!("the mapping script `{shown}` is missing"),
            "a VRL script with that name, or the key `program`",
        );
        return None;
    }
    let compiled = read_bounded(program)
        .and_then(|text| mapping::include::expand(&text, program))
        .and_then(|text| MappingScript::new(text, program.display().to_string(), context, mode));
    compiled.map_err(|faults| faults.into_iter().for_each(|fault| table.report.push(fault))).ok()
}

/// Adds the columns of the adapter's `[ignore]` table to the options of an `xlsx` source object, so that the decoder does not
/// validate cells that are never read.
pub(super) fn pass_ignored_columns(object: &mut ObjectSpec, ignore: &[(String, String)]) {
    if object.options.get("format").and_then(toml::Value::as_str) == Some("xlsx") {
        let columns: Vec<&str> = ignore.iter().filter_map(|(key, _)| ignored_field(key, &object.name)).collect();
        object.options.insert("ignore".to_owned(), columns.into());
    }
}

/// If a source object's mapping script reads the file name, sets the option that makes the name part of a file's identity. A
/// script may take a date or county from the name, so the same content under another name is different data.
pub(super) fn flag_file_name_use(object: &mut ObjectSpec) {
    if object.options.contains_key("files") && object.mapper.reads_file_name() {
        object.options.insert(NAME_COUNTS.to_owned(), true.into());
    }
}

/// Returns the field named by a key of the adapter's `[ignore]` table, or `None` if the key's `<object>:` prefix names a source
/// object other than `object`.
pub fn ignored_field<'a>(key: &'a str, object: &str) -> Option<&'a str> {
    key.split_once(':').map_or(Some(key), |(prefix, rest)| (prefix.trim() == object).then_some(rest.trim()))
}
