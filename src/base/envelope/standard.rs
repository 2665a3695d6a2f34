//! Events as the official libraries of CloudEvents expect them: the schema under an address at which it lies, and a sequence that
//! sorts as a text. Receivers whose files do not ask for it get what they got before.

use std::{collections::BTreeMap, sync::Arc};

use serde::Serialize;
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};

use super::{Event, id::bytes_of};

/// How a receiver gets the attributes of its events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Attributes {
    /// Address below which the schemas lie; none: the names and numbers that the hub itself uses.
    schemas: Option<Arc<str>>,
}

impl Attributes {
    pub fn standard(schemas: &str) -> Self {
        Self { schemas: Some(schemas.trim_end_matches('/').into()) }
    }

    /// The event in structured mode.
    pub fn bytes<R: Serialize>(&self, event: &Event<R>) -> Vec<u8> {
        let bytes = event.to_bytes();
        let Some(own) = self.own(event) else { return bytes };
        // What was just written can be read, and a text can be written.
        let mut parts: BTreeMap<&str, &RawValue> = serde_json::from_slice(&bytes).unwrap_or_default();
        let own = own.map(|(name, text)| (name, to_raw_value(&text).unwrap_or_default()));
        parts.extend(own.iter().map(|(name, text)| (*name, &**text)));
        bytes_of(&parts)
    }

    pub fn value(&self, event: &Event) -> Value {
        let mut value = serde_json::to_value(event).unwrap_or_default();
        for (name, text) in self.own(event).into_iter().flatten() {
            value[name] = text.into();
        }
        value
    }

    /// The attributes that this receiver gets otherwise than the hub has them.
    fn own<R>(&self, event: &Event<R>) -> Option<[(&'static str, String); 2]> {
        let schemas = self.schemas.as_ref()?;
        Some([("dataschema", format!("{schemas}/{}", event.dataschema)), ("sequence", sortable(event.sequence))])
    }
}

/// What a receiver calls a schema, as the hub calls it.
pub fn schema_name(dataschema: &str) -> &str {
    let start = dataschema.rmatch_indices('/').nth(1).map_or(0, |(at, _)| at + 1);
    &dataschema[start..]
}

/// A number as a text of one length that sorts as the numbers do; `-` comes before every digit.
fn sortable(sequence: i64) -> String {
    const ALL: u64 = 10_000_000_000_000_000_000;
    match sequence {
        0.. => format!("{sequence:020}"),
        _ => format!("-{:019}", ALL - sequence.unsigned_abs()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sequence_sorts_as_text_as_it_does_as_a_number() {
        let numbers = [i64::MIN, i64::MIN + 1, -1_000, -999, -2, -1, 0, 1, 9, 10, 1_499_043_600_000, i64::MAX];
        let texts = numbers.map(sortable);
        assert!(texts.is_sorted() && texts.iter().all(|text| text.len() == 20), "{texts:?}");
    }

    #[test]
    fn the_schema_has_an_address_and_is_known_by_it() {
        let event = Event::new("tekun", "e1".into(), "person", json!({}));
        let standard = Attributes::standard("https://hub.example/v1/schemas/");
        let value: Value = serde_json::from_slice(&standard.bytes(&event)).unwrap();
        assert_eq!(
            (&value["dataschema"], &value["sequence"]),
            (&json!("https://hub.example/v1/schemas/person/v1"), &json!("00000000000000000001"))
        );
        assert_eq!(Attributes::default().bytes(&event), event.to_bytes());
        assert_eq!(value, standard.value(&event));
        assert_eq!(standard.bytes(&event.clone().written()), standard.bytes(&event));
        for name in ["person/v1", "https://hub.example/v1/schemas/person/v1"] {
            assert_eq!(schema_name(name), "person/v1");
        }
        assert_eq!(schema_name("person"), "person");
    }
}
