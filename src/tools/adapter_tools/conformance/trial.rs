//! Chooses which fields to corrupt and how, and checks whether a mapping notices.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::Value;

use super::{MappingHarness, corruption::Corruption};
use crate::{
    AnalyzedObject,
    flow::{ANY, FieldPath},
};
use mapping::{Mapped, Row};
use model::schema::{DatasetSchema, Field, Kind, SchemaRegistry};

/// Returns the pairs of source field and corruption for the `bad-rows` check to try, chosen by how the mapping script uses each
/// field.
pub(super) fn planned_corruptions(analyzed: &AnalyzedObject<'_>, registry: &SchemaRegistry) -> BTreeSet<(FieldPath, Corruption)> {
    let mut planned = BTreeSet::new();
    for ((dataset, pointer), sources) in analyzed.flow.lineage() {
        let dataset = model::event::Dataset::from(dataset.as_str());
        let schema = registry.version(&dataset, analyzed.object.version(&dataset));
        let corruption = schema.and_then(|schema| Some((schema, field_at(schema, &pointer)?))).and_then(|(s, f)| of_field(s, f));
        planned.extend(corruption.into_iter().flat_map(|corruption| sources.iter().map(move |path| (path.clone(), corruption))));
    }
    for output in &analyzed.flow.outputs {
        for (field, corruption) in [("division", Corruption::Division), ("occurred_at", Corruption::Date)] {
            planned.extend(output.shape.field(field).from.into_iter().map(|path| (path, corruption)));
        }
    }
    for (path, functions) in &analyzed.flow.calls {
        planned.extend(functions.iter().filter_map(|name| of_function(name)).map(|corruption| (path.clone(), corruption)));
    }
    for name in &analyzed.object.key {
        // `meta.no` may be a field with that exact name, or `no` nested in `meta`. Try both, since a missing field is
        // skipped.
        let within: Vec<String> = name.split('.').map(str::to_owned).collect();
        planned.extend([vec![name.clone()], within].map(|parts| (FieldPath::row(parts), Corruption::Key)));
    }
    // Metadata that the hub adds, such as the file name, is not a source field.
    planned.retain(|(path, _)| !path.parts.is_empty() && (!path.meta || path.parts.first().is_some_and(|part| part == "header")));
    planned
}

fn field_at<'a>(schema: &'a DatasetSchema, pointer: &str) -> Option<&'a Field> {
    schema.fields.iter().find(|field| field.pointer == pointer)
}

fn of_field(schema: &DatasetSchema, field: &Field) -> Option<Corruption> {
    let number = |slot: &model::schema::PersonSlot| {
        slot.fields.number.as_ref().is_some_and(|number| field.pointer == format!("{}/{number}", slot.object))
    };
    match &field.kind {
        Kind::Date | Kind::DateTime => Some(Corruption::Date),
        Kind::Money | Kind::Integer | Kind::Number => Some(Corruption::Number),
        Kind::String if schema.persons.iter().any(number) => Some(Corruption::CheckDigit),
        Kind::String if field.name().ends_with("division") || field.name().ends_with("division_code") => {
            Some(Corruption::Division)
        }
        _ => None,
    }
}

fn of_function(name: &str) -> Option<Corruption> {
    match name {
        "id_number" | "resident_id" | "resident_id_birth" | "resident_id_sex" | "resident_id_upgrade" => {
            Some(Corruption::CheckDigit)
        }
        "cn_date" | "cn_time" | "unix" | "unix_ms" => Some(Corruption::Date),
        "division" => Some(Corruption::Division),
        "code" => Some(Corruption::Code),
        "fen" | "yuan" => Some(Corruption::Number),
        _ => None,
    }
}

/// Returns whether corrupting the field at `path` of `row` changes the mapping script's output without causing a rejection or a
/// new quality remark. Returns false if the uncorrupted row has no valid output.
pub(super) fn is_silent(harness: &MappingHarness<'_>, row: &Row, path: &FieldPath, corruption: Corruption) -> bool {
    let Ok(good) = harness.map(row) else { return false };
    if good.is_empty() || good.iter().any(|output| !harness.faults_of(output).is_empty()) {
        return false;
    }
    let Some(bad) = corrupted_row(row, path, corruption) else { return false };
    let Ok(outputs) = harness.map(&bad) else { return false };
    let rejected = outputs.iter().any(|output| !harness.faults_of(output).is_empty());
    // Compare the outputs without their remarks, because losing a remark does not make the data wrong.
    let plain = |output: &Mapped| Mapped { quality: vec![], ..output.clone() }.to_json();
    let payloads = |outputs: &[Mapped]| outputs.iter().map(plain).collect::<Vec<_>>();
    !rejected && payloads(&outputs) != payloads(&good) && !remarked_more(&good, &outputs)
}

/// Returns whether any data quality remark, identified by rule and field, occurs more often in the outputs `after` than in
/// `before`.
fn remarked_more(before: &[Mapped], after: &[Mapped]) -> bool {
    let count = |outputs: &[Mapped], rule: &str, field: &str| {
        outputs.iter().flat_map(|output| &output.quality).filter(|remark| remark.rule == rule && remark.field == field).count()
    };
    let mut remarks = after.iter().flat_map(|output| &output.quality);
    remarks.any(|remark| count(after, &remark.rule, &remark.field) > count(before, &remark.rule, &remark.field))
}

/// Returns the row with one value corrupted, or `None` if it has no valid value at that path.
fn corrupted_row(row: &Row, path: &FieldPath, corruption: Corruption) -> Option<Row> {
    let mut bad = row.clone();
    let in_header = !path.meta && path.parts.len() == 1 && corruption == Corruption::Key && bad.data.get(path.last()).is_none();
    let value = if in_header {
        Arc::make_mut(&mut bad.meta).get_mut("header")?.get_mut(path.last())?
    } else {
        at(if path.meta { Arc::make_mut(&mut bad.meta) } else { &mut bad.data }, &path.parts)?
    };
    *value = corruption.apply(value)?;
    Some(bad)
}

/// Returns the value at the path `parts` inside `value`, or `None` if there is none. A wildcard segment selects the first array
/// item or the first object field.
fn at<'a>(value: &'a mut Value, parts: &[String]) -> Option<&'a mut Value> {
    let Some((part, rest)) = parts.split_first() else { return Some(value) };
    let inner = match value {
        Value::Array(items) if part == ANY => items.first_mut()?,
        Value::Object(fields) => match part.as_str() {
            ANY => fields.values_mut().next()?,
            name => fields.get_mut(name)?,
        },
        _ => return None,
    };
    at(inner, rest)
}
