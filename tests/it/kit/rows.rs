//! Regression cases for adapters. Each line of `tests/fixtures/rows/<system>.ndjson` says how a row differs from the object's
//! first valid sample row, and what it must map to.

use std::{collections::BTreeMap, fs};

use adapter::spec::AdapterSpec;
use mapping::{Mapped, Row};
use model::schema::SchemaRegistry;
use serde::Deserialize;
use serde_json::{Value, json};

use super::value_forms::mapped;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    about: String,
    object: String,
    /// The fields to override.
    with: BTreeMap<String, Value>,
    /// Overrides the row's file name.
    file: Option<String>,
    /// Expected values by JSON pointer into the outputs, with null for absent. If `None`, the row must be rejected.
    gives: Option<BTreeMap<String, Value>>,
    /// Pointers to values that must equal those of the unmodified sample.
    #[serde(default)]
    keeps: Vec<String>,
}

/// What is wrong with the outputs of a case.
fn mismatches(spec: &AdapterSpec, registry: &SchemaRegistry, case: &Case) -> Vec<String> {
    let object = spec.object(&case.object).unwrap();
    let outputs = |row: &Row| {
        let whole = |output: &Mapped| {
            let mut whole = output.to_json();
            whole["sequence"] = json!(output.sequence);
            whole
        };
        mapped(object, registry, row).map(|outputs| outputs.iter().map(whole).collect::<Value>())
    };
    let mut rows = adapter_tools::fields::samples(spec, object).into_iter().flat_map(|sample| sample.rows);
    let mut row =
        rows.find(|row| outputs(row).is_some_and(|all| all[0]["op"].as_str().is_some_and(|op| op != "delete"))).unwrap();
    let before = outputs(&row).unwrap();
    row.data.as_object_mut().unwrap().extend(case.with.clone());
    if let Some(file) = &case.file {
        row.file.clone_from(file);
    }
    match (outputs(&row), &case.gives) {
        (None, None) => Vec::new(),
        (None, Some(_)) => vec!["refused".to_owned()],
        (Some(_), None) => vec!["taken".to_owned()],
        (Some(now), Some(gives)) => {
            let unchanged = case.keeps.iter().map(|pointer| (pointer, before.pointer(pointer).unwrap()));
            let found =
                gives.iter().chain(unchanged).map(|(pointer, right)| (pointer, right, now.pointer(pointer).unwrap_or_default()));
            found.filter(|(_, right, found)| right != found).map(|(pointer, _, found)| format!("{pointer} is {found}")).collect()
        }
    }
}

/// A case too long for a fixture line. The schema allows 5,000 persons per list, and the mapping must not time out.
fn long_ledger() -> Case {
    let mut persons = vec![json!({ "name": "孙立" }); 5000];
    persons.push(json!({ "name": "周玉兰" }));
    let case = json!({
        "about": "a ledger of 5,001 persons becomes two",
        "object": "REPORT",
        "with": { "ledgers": [{ "kind": "DC", "persons": persons }] },
        "gives": {
            "/0/record/ledgers/0/persons/4999/name": "孙立",
            "/0/record/ledgers/1": { "kind": "winter-spring-aid", "persons": [{ "name": "周玉兰" }] },
            "/0/record/ledgers/2": null,
        },
        "keeps": ["/0/record/indicators"],
    });
    serde_json::from_value(case).unwrap()
}

/// The cases that do not give the right record.
pub(super) fn failing_cases(specs: &[AdapterSpec], registry: &SchemaRegistry) -> Vec<String> {
    let mut wrong = Vec::new();
    for file in fs::read_dir("tests/fixtures/rows").unwrap().map(|entry| entry.unwrap().path()) {
        let spec = specs.iter().find(|spec| spec.dir.file_name() == file.file_stem()).unwrap();
        for line in fs::read_to_string(&file).unwrap().lines() {
            let case: Case = serde_json::from_str(line).unwrap();
            wrong.extend(
                mismatches(spec, registry, &case).into_iter().map(|problem| format!("{}: {}: {problem}", spec.slug, case.about)),
            );
        }
    }
    let (spec, case) = (specs.iter().find(|spec| spec.slug.as_str() == "disaster-report").unwrap(), long_ledger());
    wrong
        .extend(mismatches(spec, registry, &case).into_iter().map(|problem| format!("{}: {}: {problem}", spec.slug, case.about)));
    wrong
}
