//! Serializes an event for a partner, in the form that CloudEvents libraries expect.
//!
//! Three attributes differ from the event that the bus, the ledger and the lake store:
//!
//! | attribute | stored | delivered |
//! |---|---|---|
//! | `id` | names a version of a record, which can be delivered more than once | names one delivery, see [`delivered_id`] |
//! | `dataschema` | `<dataset>/v<major>` | the same, below the partner's prefix |
//! | `sequence` | a number | a string that sorts like the number |

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

use super::{ContentHash, DeliveryId, Event, EventId, id::bytes_of};

/// How many characters of the delivery id go into a delivered id. They are the hash part of a delivery id, and keep the whole id
/// within 64 characters.
const SUFFIX_LENGTH: usize = 21;

/// Attributes that only carry instructions for this module. Partners do not receive them.
const INTERNAL: [&str; 3] = ["uniqueid", "splitids", "provenance"];

/// Serializes the events of one partner.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attributes {
    /// The URL before `/<dataset>/v<major>` in `dataschema`. It is empty for a partner that has always received the bare name.
    prefix: String,
}

impl Attributes {
    /// Creates a serializer that writes each event's `dataschema` as a URL below `prefix`.
    pub fn with_prefix(prefix: &str) -> Self {
        Self { prefix: prefix.trim_end_matches('/').to_owned() }
    }

    /// Serializes the event as structured-mode JSON for the partner.
    pub fn bytes<R: Serialize>(&self, event: &Event<R>) -> Vec<u8> {
        let bytes = event.to_bytes();
        // Parsing JSON that was just written cannot fail, and neither can serializing a `Value`.
        let mut parts: BTreeMap<&str, &RawValue> = serde_json::from_slice(&bytes).unwrap_or_default();
        let replaced: Vec<_> =
            self.replaced(event).into_iter().map(|(name, value)| (name, to_raw_value(&value).unwrap_or_default())).collect();
        parts.extend(replaced.iter().map(|(name, value)| (*name, &**value)));
        parts.retain(|name, _| !INTERNAL.contains(name));
        bytes_of(&parts)
    }

    /// Returns the event as the partner receives it, like [`Self::bytes`] but as a JSON value for embedding in an API response.
    pub fn value(&self, event: &Event) -> Value {
        serde_json::from_slice(&self.bytes(event)).unwrap_or_default()
    }

    /// Returns the names and values of the event attributes that a partner receives in another form than the hub stores.
    fn replaced<R: Serialize>(&self, event: &Event<R>) -> Vec<(&'static str, Value)> {
        let separator = if self.prefix.is_empty() { "" } else { "/" };
        let mut replaced = vec![
            ("id", event.delivered_id().as_str().into()),
            ("dataschema", [self.prefix.as_str(), separator, event.dataschema.as_str()].concat().into()),
            ("sequence", sortable(event.sequence).into()),
        ];
        if !event.splitids.is_empty() {
            let mut record = serde_json::to_value(&event.data.record).unwrap_or_default();
            record["events"] = json!(event.splitids);
            replaced.push(("contenthash", ContentHash::of(&record).as_str().into()));
            replaced.push(("data", json!({ "record": record })));
        }
        replaced
    }
}

impl<R> Event<R> {
    /// Returns the CloudEvents `id` that a partner sees: the stored id plus the end of the delivery id. Returns the stored id
    /// alone if the event has no delivery id or lacks the `uniqueid` flag, like copies that version 0.2 queued.
    pub fn delivered_id(&self) -> EventId {
        match &self.deliveryid {
            Some(delivery) if self.uniqueid => delivered_id(self.id.as_str(), delivery),
            _ => self.id.clone(),
        }
    }
}

/// The CloudEvents `id` of one delivery: `<stored id>.<end of the delivery id>`.
///
/// The stored id alone is not unique. A record that changes from A to B and back within one timestamp repeats it, and so does a
/// backfill. A consumer that deduplicates by `source` and `id` would drop those events.
pub fn delivered_id(stored: &str, delivery: &DeliveryId) -> EventId {
    let delivery = delivery.as_str();
    let suffix = delivery.get(delivery.len().saturating_sub(SUFFIX_LENGTH)..).unwrap_or(delivery);
    format!("{stored}.{suffix}").into()
}

/// The stored event id within a [`delivered_id`]. Any other id is returned unchanged.
pub fn stored_id(id: &str) -> &str {
    let is_suffix = |text: &str| text.len() == SUFFIX_LENGTH && text.bytes().all(|c| c.is_ascii_hexdigit() || c == b'-');
    id.split_once('.').filter(|(_, suffix)| is_suffix(suffix)).map_or(id, |(stored, _)| stored)
}

/// The `<dataset>/v<major>` at the end of a delivered `dataschema`.
pub fn schema_name(dataschema: &str) -> &str {
    let start = dataschema.rmatch_indices('/').nth(1).map_or(0, |(index, _)| index + 1);
    &dataschema[start..]
}

/// Formats a number as a fixed-length string that sorts in numeric order. `-` sorts before every digit.
fn sortable(sequence: i64) -> String {
    const ALL: u64 = 10_000_000_000_000_000_000;
    match sequence {
        0.. => format!("{sequence:020}"),
        _ => format!("-{:019}", ALL - sequence.unsigned_abs()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_text_sorts_in_numeric_order() {
        let numbers = [i64::MIN, i64::MIN + 1, -1_000, -999, -2, -1, 0, 1, 9, 10, 1_499_043_600_000, i64::MAX];
        let texts = numbers.map(sortable);
        assert!(texts.is_sorted() && texts.iter().all(|text| text.len() == 20), "{texts:?}");
    }

    #[test]
    fn dataschema_becomes_a_url_and_parses_back() {
        let event = Event::new("tekun", "e1".into(), "person", json!({}));
        let attributes = Attributes::with_prefix("https://hub.example/v1/schemas/");
        let value = attributes.value(&event);
        assert_eq!(
            (&value["dataschema"], &value["sequence"]),
            (&json!("https://hub.example/v1/schemas/person/v1"), &json!("00000000000000000001"))
        );
        assert_eq!(Attributes::default().value(&event)["dataschema"], "person/v1");
        assert_eq!(attributes.bytes(&event.clone().into_raw()), attributes.bytes(&event));
        for name in ["person/v1", "https://hub.example/v1/schemas/person/v1"] {
            assert_eq!(schema_name(name), "person/v1");
        }
        assert_eq!(schema_name("person"), "person");
    }

    #[test]
    fn a_delivered_id_leads_back_to_the_stored_id() {
        for (delivery, expected) in [
            ("e6413af1-a0e1-a028f0df5b-a8596fbcd1", "e1.a028f0df5b-a8596fbcd1"),
            ("968559d541da40220cb1376416aa68c1", "e1.a40220cb1376416aa68c1"),
        ] {
            assert_eq!(delivered_id("e1", &delivery.into()).as_str(), expected);
            assert_eq!(stored_id(expected), "e1");
        }
        for other in ["e1", "account li.ming", "HD-2017.1", ""] {
            assert_eq!(stored_id(other), other);
        }
    }

    #[test]
    fn copy_queued_before_unique_ids_keeps_its_id() {
        let copy = Event { deliveryid: Some("d1".into()), ..Event::new("tekun", "e1".into(), "person", json!({})) };
        assert_eq!(Attributes::default().value(&copy)["id"], "e1");
        let value = Attributes::default().value(&Event { uniqueid: true, ..copy });
        assert_eq!((&value["id"], value.get("uniqueid")), (&json!("e1.d1"), None));
    }
}
