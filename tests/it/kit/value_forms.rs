//! Drivers, exports and clerks write the same value in different forms. Adapters must map them all to the same record.

use std::collections::{BTreeMap, BTreeSet};

use adapter::spec::{AdapterSpec, ObjectSpec};
use mapping::{Mapped, Row};
use model::schema::SchemaRegistry;
use serde_json::{Value, json};
use settings::Config;

/// How many values of each field are tried in each form.
const TRIED: usize = 6;
/// Only flag fields must accept a boolean. Other fields may reject the row or add a remark.
const AS_BOOLEAN: &str = "as a truth";

fn spellings(value: &Value) -> Vec<(&'static str, Value)> {
    let text = match value {
        Value::Null => String::new(),
        Value::String(text) => text.trim().to_owned(),
        Value::Bool(truth) => return vec![("as text", json!(truth.to_string())), ("as a number", json!(u8::from(*truth)))],
        other => other.to_string(),
    };
    if text.is_empty() {
        return vec![("null", Value::Null), ("empty", json!("")), ("spaces", json!("  "))];
    }
    let mut all = vec![("padded", json!(format!("{text}  "))), ("indented", json!(format!(" {text}"))), ("as text", json!(text))];
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text && text.len() <= 15);
    all.extend(number.map(|number| ("as a number", json!(number))));
    all.extend(number.filter(|number| (0..=1).contains(number)).map(|number| (AS_BOOLEAN, json!(number == 1))));
    all
}

/// JSON pointers to the source's values. Names that start with an underscore belong to the decoders and are skipped.
fn leaves(value: &Value, pointer: &str) -> Vec<String> {
    match value {
        Value::Object(fields) => fields
            .iter()
            .filter(|(name, _)| !name.starts_with('_'))
            .flat_map(|(name, field)| leaves(field, &format!("{pointer}/{}", name.replace('/', "~1"))))
            .collect(),
        Value::Array(items) => items.first().map(|item| leaves(item, &format!("{pointer}/0"))).unwrap_or_default(),
        _ => vec![pointer.to_owned()],
    }
}

/// The outputs of a row, or `None` if the script or the schema rejects it.
pub(super) fn mapped(object: &ObjectSpec, registry: &SchemaRegistry, row: &Row) -> Option<Vec<Mapped>> {
    let outputs = object.mapper.run(&mut adapter::golden::runtime(), row).ok()?;
    outputs.iter().all(|output| adapter_tools::conformance::faults_of(registry, output).is_empty()).then_some(outputs)
}

/// A row's outputs without their remarks, and the number of remarks.
pub(super) fn outputs_without_remarks(object: &ObjectSpec, registry: &SchemaRegistry, row: &Row) -> Option<(Vec<Mapped>, usize)> {
    let mut outputs = mapped(object, registry, row)?;
    let remarks = outputs.iter_mut().map(|output| std::mem::take(&mut output.quality).len()).sum();
    Some((outputs, remarks))
}

pub(super) fn registry() -> SchemaRegistry {
    runtime::registry(&Config::load(None, None).unwrap()).unwrap()
}

/// The value forms that change the record or get the row rejected.
pub(super) fn misread(specs: &[AdapterSpec], registry: &SchemaRegistry) -> Vec<String> {
    let (mut wrong, mut tried) = (BTreeSet::new(), BTreeMap::<String, BTreeSet<String>>::new());
    for (spec, object) in specs.iter().flat_map(|spec| spec.objects.iter().map(move |object| (spec, object))) {
        for row in adapter_tools::fields::samples(spec, object).into_iter().flat_map(|sample| sample.rows) {
            let Some((good, remarks)) = outputs_without_remarks(object, registry, &row) else { continue };
            for pointer in leaves(&row.data, "") {
                let value = row.data.pointer(&pointer).unwrap();
                for (form, other) in spellings(value).into_iter().filter(|(_, other)| other != value) {
                    let case = format!("{} {}{pointer} {form}", spec.slug, object.name);
                    let seen = tried.entry(case.clone()).or_default();
                    if seen.len() == TRIED || !seen.insert(value.to_string()) {
                        continue;
                    }
                    let mut changed = row.clone();
                    *changed.data.pointer_mut(&pointer).unwrap() = other;
                    wrong.extend(match outputs_without_remarks(object, registry, &changed) {
                        Some((same, _)) if same == good => None,
                        result if form == AS_BOOLEAN && result.as_ref().is_none_or(|(_, more)| *more > remarks) => None,
                        Some(_) => Some(format!("{case}: another record")),
                        None => Some(format!("{case}: refused")),
                    });
                }
            }
        }
    }
    assert!(tried.len() > 1_000, "only {} spellings were tried", tried.len());
    wrong.into_iter().collect()
}
