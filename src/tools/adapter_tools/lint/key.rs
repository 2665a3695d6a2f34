//! Finds record keys that reveal personal data. Every receiver and the ledger get a record's key, whatever an agreement
//! hides.
//!
//! The check maps the samples, because the script's source does not show whether a value reaches the key intact.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{
    Finding, PERSONAL_KEY,
    program::{file, span_of},
};
use crate::{AnalyzedObject, fields::Sample};
use errors::Fault;
use model::{
    china::{
        resident_id::{ResidentId, has_identity_number},
        text::nfkc,
    },
    schema::{Field, SchemaRegistry},
};

/// Words that mark identifying fields, each with the minimum length at which a value would not appear in a key by chance.
const IDENTIFYING_FIELDS: [(&str, usize); 5] = [("name", 2), ("mobile", 6), ("phone", 6), ("address", 6), ("account_no", 6)];
const HINT: &str = "write that part as `slice!(hmac(…), 0, 16)`. This changes the keys of records that were already delivered";

/// Maps the sample rows and reports personal data that no agreement can mask: names, phone numbers, addresses or account
/// numbers in record keys, and resident ID numbers in `_ref` fields.
pub(super) fn personal(analyzed: &AnalyzedObject<'_>, samples: &[Sample], registry: &SchemaRegistry) -> Vec<Finding> {
    let mut runtime = adapter::golden::runtime();
    let rows = samples.iter().flat_map(|sample| &sample.rows);
    let outputs = rows.flat_map(|row| analyzed.object.mapper.run(&mut runtime, row).unwrap_or_default());
    let mut problems = BTreeSet::new();
    for output in outputs {
        let Some(schema) = registry.version(&output.dataset, output.version) else { continue };
        let dataset = output.dataset.as_str();
        let key = nfkc(&output.key);
        // A key that contains an ID number is fully masked in events.
        for field in schema.leaves().filter(|field| !has_identity_number(&output.key) && key_reveals(&key, field, &output.record))
        {
            let message =
                format!("the key of `{dataset}` contains `{}`, and reaches every receiver and the ledger", field.pointer);
            problems.insert((dataset.to_owned(), "key", message));
        }
        for field in schema.leaves().filter(|field| shows_number(field, &output.record)) {
            let message =
                format!("`{}` of `{dataset}` contains an identity number, which no agreement masks in that field", field.pointer);
            problems.insert((dataset.to_owned(), "record", message));
        }
    }
    let finding = |(dataset, field_name, message): (String, &str, String)| {
        let mut outputs = analyzed.flow.outputs.iter().filter(|output| output.datasets.contains(&dataset));
        let span = outputs.find_map(|output| span_of(&output.shape, field_name)).unwrap_or_default();
        Finding::at(&file(analyzed), span, Fault::new(PERSONAL_KEY, message).hint(HINT))
    };
    problems.into_iter().map(finding).collect()
}

fn key_reveals(key: &str, field: &Field, record: &Value) -> bool {
    let Some((_, min_chars)) = IDENTIFYING_FIELDS.into_iter().find(|(word, _)| field.name().contains(*word)) else {
        return false;
    };
    let path: Vec<&str> = field.pointer.split('/').skip(1).collect();
    let mut values = texts(record, &path).into_iter().map(nfkc);
    field.sensitivity >= 2 && values.any(|value| value.chars().count() >= min_chars && key.contains(&*value))
}

/// Returns whether `field` is a reference (its name ends in `_ref`) whose value in `record` contains a valid 18-character
/// resident ID number. The 15-digit form is ignored, because a hash may contain 15 consecutive digits by chance.
fn shows_number(field: &Field, record: &Value) -> bool {
    let path: Vec<&str> = field.pointer.split('/').skip(1).collect();
    let has_number = |text: &str| (0..text.len()).filter_map(|at| text.get(at..at + 18)).any(is_number);
    field.name().ends_with("_ref") && texts(record, &path).into_iter().any(has_number)
}

fn is_number(part: &str) -> bool {
    ResidentId::parse(part).is_ok_and(|number| !number.upgraded())
}

/// Returns the strings at a path in a record, descending into every array item.
fn texts<'v>(value: &'v Value, path: &[&str]) -> Vec<&'v str> {
    match (value, path) {
        (Value::String(text), []) => vec![text.as_str()],
        (Value::Array(items), [_, rest @ ..]) => items.iter().flat_map(|item| texts(item, rest)).collect(),
        (_, [name, rest @ ..]) => texts(&value[*name], rest),
        _ => Vec::new(),
    }
}
