//! Another driver, another export or another clerk writes the same value otherwise: the adapters make the same record of it.

use std::collections::{BTreeMap, BTreeSet};

use adapter::spec::{AdapterSpec, ObjectSpec};
use mapping::{Mapped, Row};
use model::schema::SchemaRegistry;
use serde_json::{Value, json};
use settings::Config;

/// Values of a field that are tried in each way.
const TRIED: usize = 6;
/// Only a flag can be expected to bear this: elsewhere the row may be refused, or remarked.
const TRUTH: &str = "as a truth";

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
    all.extend(number.filter(|number| (0..=1).contains(number)).map(|number| (TRUTH, json!(number == 1))));
    all
}

/// Pointers to what the source wrote; names with an underscore are the decoders' own.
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

/// The outputs of a row; nothing if program or schema refuse it.
pub(super) fn mapped(object: &ObjectSpec, registry: &SchemaRegistry, row: &Row) -> Option<Vec<Mapped>> {
    let outputs = object.mapper.run(&mut adapter::golden::runtime(), row).ok()?;
    outputs.iter().all(|output| adapter_tools::conformance::faults_of(registry, output).is_empty()).then_some(outputs)
}

/// What a row says without its remarks, and how many those are.
pub(super) fn said(object: &ObjectSpec, registry: &SchemaRegistry, row: &Row) -> Option<(Vec<Mapped>, usize)> {
    let mut outputs = mapped(object, registry, row)?;
    let remarks = outputs.iter_mut().map(|output| std::mem::take(&mut output.quality).len()).sum();
    Some((outputs, remarks))
}

pub(super) fn registry() -> SchemaRegistry {
    runtime::registry(&Config::load(None, None).unwrap()).unwrap()
}

/// The ways of writing a value that give another record, or none.
pub(super) fn misread(specs: &[AdapterSpec], registry: &SchemaRegistry) -> Vec<String> {
    let (mut wrong, mut tried) = (BTreeSet::new(), BTreeMap::<String, BTreeSet<String>>::new());
    for (spec, object) in specs.iter().flat_map(|spec| spec.objects.iter().map(move |object| (spec, object))) {
        for row in adapter_tools::fields::samples(spec, object).into_iter().flat_map(|sample| sample.rows) {
            let Some((good, remarks)) = said(object, registry, &row) else { continue };
            for pointer in leaves(&row.data, "") {
                let value = row.data.pointer(&pointer).unwrap();
                for (way, other) in spellings(value).into_iter().filter(|(_, other)| other != value) {
                    let case = format!("{} {}{pointer} {way}", spec.slug, object.name);
                    let seen = tried.entry(case.clone()).or_default();
                    if seen.len() == TRIED || !seen.insert(value.to_string()) {
                        continue;
                    }
                    let mut changed = row.clone();
                    *changed.data.pointer_mut(&pointer).unwrap() = other;
                    wrong.extend(match said(object, registry, &changed) {
                        Some((same, _)) if same == good => None,
                        told if way == TRUTH && told.as_ref().is_none_or(|(_, more)| *more > remarks) => None,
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
