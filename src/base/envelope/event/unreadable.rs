//! An event for a message that cannot or must not be read as one.

use serde_json::{Value, value::RawValue};

use super::Event;
use crate::envelope::id::{ContentHash, Dataset, EventId, Occurrence};

/// Bytes of an attribute by which rows are found. An index of PostgreSQL takes 2,704 for all its columns, and refuses the whole batch
/// for one row with more.
pub const LONGEST: usize = 512;

/// The attributes alone, for a message whose data must not be looked into. `None` if even they are not there, or cannot be
/// kept in a dead letter (a text with U+0000, or above [`LONGEST`]).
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
    let fit = ids.iter().chain(&names).all(|text| text.len() <= LONGEST);
    fit.then_some(event)
}

/// Stands for a message that is no event, so that it is counted and kept like any other.
pub fn stand_in(body: &[u8]) -> Event {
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
