//! Builds events for messages that cannot or must not be parsed.

use serde_json::{Value, value::RawValue};

use super::Event;
use crate::event::id::{ContentHash, Dataset, EventId, Occurrence};

/// The maximum length of an indexed attribute, in bytes. A PostgreSQL index entry holds 2,704 bytes for all its columns, and
/// one larger row fails the whole batch.
pub const MAX_ATTRIBUTE_BYTES: usize = 512;

/// Parses only the attributes of a message whose data must not be parsed. Returns `None` if they are missing or cannot be
/// stored in a dead letter (they contain U+0000 or exceed [`MAX_ATTRIBUTE_BYTES`]).
pub fn attributes_of(body: &[u8]) -> Option<Event> {
    let parts: std::collections::BTreeMap<String, &RawValue> = serde_json::from_slice(body).ok()?;
    let mut attributes = serde_json::Map::new();
    for (name, raw) in parts.iter().filter(|(name, _)| *name != "data") {
        if raw.get().contains("\\u0000") {
            return None;
        }
        attributes.insert(name.clone(), serde_json::from_str(raw.get()).ok()?);
    }
    attributes.insert("data".to_owned(), serde_json::json!({ "record": null }));
    let event: Event = serde_json::from_value(Value::Object(attributes)).ok()?;
    let ids = [event.id.as_str(), event.occurrence.as_str(), event.partitionkey.as_str()];
    let names = [&event.source, &event.kind, &event.bookdate, &event.division].map(String::as_str);
    let fit = ids.iter().chain(&names).all(|text| text.len() <= MAX_ATTRIBUTE_BYTES);
    fit.then_some(event)
}

/// Builds a placeholder event for a broker message that is not a valid event, so that it is counted and stored like any other.
pub fn placeholder_event(body: &[u8]) -> Event {
    let content = ContentHash::of(&Value::String(hex::encode(body)));
    let id = EventId::derive(&"unknown".into(), "message", "", &content, 0);
    Event {
        occurrence: Occurrence::derive(&id, "bus"),
        kind: format!("{}.event", Dataset::new("unknown")),
        dataschema: String::new(),
        division: "000000000000".to_owned(),
        sequence: 0,
        contenthash: content,
        ..Event::new("unknown", id, "unknown", Value::Null)
    }
}
