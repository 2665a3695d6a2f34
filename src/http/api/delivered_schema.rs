//! The JSON Schemas that `dataschema` points to. They describe the `data` of delivered events.
//!
//! A dataset's own schema does not fit those events: an agreement withholds required fields and masks others, and a delete carries only
//! key fields. Each partner therefore has schemas of its own, below a URL that only its events and its signed requests reveal.

mod record;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use control::dataschema;
use db::Error;
use identity::stewardship::notify;
use model::agreements::{masking::Form, partner::Transport};
use record::Fields;
use runtime::{Hub, agreement_audit};

/// Returns the JSON Schema `name` (`<dataset>/v<major>`) of the events that one partner receives, identified by the `token` in
/// its schema URLs. Returns `None` if the partner or schema is unknown, or if the partner has never had an agreement on the
/// dataset.
///
/// The schema covers earlier agreements too, because events created under them may still be queued or be resent.
///
/// # Errors
/// The database failed.
pub async fn partner_schema(hub: &Hub, token: &str, name: &str) -> Result<Option<Value>, Error> {
    let Some(partner) = hub.agreements.partners().iter().find(|partner| partner.schemas_token == token) else {
        return Ok(None);
    };
    let Some(schema) = hub.registry.get(name) else { return Ok(person_key_schema(name)) };
    let mut agreements = agreement_audit::all_terms_ever(&hub.store, &hub.keys, &hub.agreements).await?;
    agreements.retain(|(slug, terms)| *slug == partner.slug && terms["dataset"] == schema.dataset.as_str());
    if agreements.is_empty() {
        return Ok(None);
    }
    let (mut fields, mut keys) = (Fields::default(), BTreeSet::new());
    for (_, terms) in &agreements {
        for (path, form) in terms["fields"].as_object().into_iter().flatten() {
            if let Some(form) = form.as_str().and_then(Form::parse) {
                fields.insert(path, form);
            }
        }
        keys.extend(terms["key"].as_array().into_iter().flatten().filter_map(Value::as_str));
    }
    let definitions = json!({ "record": fields.schema(&schema.inlined), "deletion": deletion(&keys) });
    let record = json!({ "anyOf": [{ "$ref": "#/$defs/record" }, { "$ref": "#/$defs/deletion" }] });
    Ok(Some(data_schema(&schema.title, &record, &definitions)))
}

/// Returns the public JSON Schema `name` (`<dataset>/v<major>`), which is normally the dataset's own schema, or `None` if the
/// name is unknown.
///
/// On an upgraded hub, events to existing partners still name this schema's URL as their `dataschema`. The result then has no
/// field constraints, so that it fits every agreement and reveals none. The dataset's own schema moves to `$defs/dataset`.
///
/// # Errors
/// The database failed.
pub async fn shared_schema(hub: &Hub, name: &str) -> Result<Option<Value>, Error> {
    let Some(schema) = hub.registry.get(name) else { return Ok(person_key_schema(name)) };
    let is_lake = |slug: &String| hub.agreements.partner(slug).is_some_and(|one| matches!(one.transport, Transport::Lake));
    if dataschema::upgraded(&hub.store).await?.iter().all(is_lake) {
        return Ok(Some(schema.inlined.clone()));
    }
    let definitions = json!({ "record": record::unconstrained(schema), "dataset": schema.inlined });
    Ok(Some(data_schema(&schema.title, &json!({ "$ref": "#/$defs/record" }), &definitions)))
}

/// Builds the JSON Schema of a delivered event's `data` from the schema of its `record`, with `definitions` as `$defs`. The
/// result also accepts a bare record, which is what a dataset's own schema describes.
fn data_schema(title: &str, record: &Value, definitions: &Value) -> Value {
    let quality_note = json!({
        "type": "object",
        "properties": { "rule": { "type": "string" }, "level": { "enum": ["fix", "warn"] }, "field": { "type": "string" } },
        "required": ["rule", "level", "field"],
    });
    json!({
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": title,
        "description": "The `data` of a delivered event, or its `data.record`.",
        "type": "object",
        "if": { "properties": { "record": { "type": "object" } }, "required": ["record"] },
        "then": { "properties": { "record": record, "quality": { "type": "array", "items": quality_note } } },
        "else": record,
        "$defs": definitions,
    })
}

/// Builds the JSON Schema of the record in a delete event, which may contain only the key fields `keys`. The router does not
/// validate deletes, so their values are not constrained here either.
fn deletion(keys: &BTreeSet<&str>) -> Value {
    let properties: Value = keys.iter().map(|key| (*key, true)).collect();
    json!({
        "description": "A delete carries some or none of the key fields.",
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
    })
}

/// Returns the JSON Schema of the `person.merged` and `person.split` events, which belong to no dataset, if `name` is that
/// schema's name. Returns `None` for any other name.
fn person_key_schema(name: &str) -> Option<Value> {
    if name != notify::SCHEMA {
        return None;
    }
    let text = json!({ "type": "string" });
    let record = json!({
        "type": "object",
        "properties": { "person_key": text, "retired_key": text, "split_key": text, "events": { "type": "array", "items": text } },
        "required": ["person_key"],
        "additionalProperties": false,
    });
    Some(data_schema("人员编号变更", &json!({ "$ref": "#/$defs/record" }), &json!({ "record": record })))
}
