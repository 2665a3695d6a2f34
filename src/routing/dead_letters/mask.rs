//! Masks the body of a dead letter for display, showing its structure but no content.

use serde_json::{Value, json};

use crate::repository;
use db::{Error, Store};
use settings::keys::Keys;
use telemetry::log::redact_numbers;

/// The event members that are shown. Any others are masked, because a publisher can add anything.
const ATTRIBUTES: [&str; 23] = [
    "specversion",
    "id",
    "source",
    "type",
    "subject",
    "time",
    "dataschema",
    "widens",
    "datacontenttype",
    "division",
    "sequence",
    "partitionkey",
    "occurrence",
    "bookdate",
    "purpose",
    "authorization",
    "traceparent",
    "deliveryid",
    "subscription",
    "dueat",
    "backfill",
    "uniqueid",
    "data",
];

/// Loads a dead letter's body for display, with all record values masked. Member names that may be data are masked too, except
/// those in `declared`, the adapter's declared column names. Returns JSON null if the body is missing or cannot be decrypted.
pub async fn masked_body(store: &Store, keys: &Keys, id: &str, declared: &[String]) -> Result<Value, Error> {
    let Some(stored) = repository::body(store, id).await? else { return Ok(Value::Null) };
    let Some(bytes) = keys.open(&stored.body) else { return Ok(Value::Null) };
    Ok(masked(&bytes, is_event(&stored.code, &stored.stage), declared))
}

/// Returns whether a dead letter with this error code and pipeline stage holds a CloudEvent, whose envelope attributes are safe
/// to show. A source row that an adapter rejected may only look like one.
pub fn is_event(code: &str, stage: &str) -> bool {
    code != model::event::NOT_AN_EVENT.to_string() && matches!(stage, "route" | "deliver")
}

/// Returns a message body as JSON with its values masked for display. If `is_event`, the CloudEvent's envelope attributes stay
/// visible. Otherwise, member names in `declared` are shown even if they look like data. For a non-JSON body, returns only its
/// length.
pub fn masked(bytes: &[u8], is_event: bool, declared: &[String]) -> Value {
    let Ok(mut body) = serde_json::from_slice::<Value>(bytes) else {
        return json!(format!("{} bytes that are not JSON", bytes.len()));
    };
    if is_event && body.pointer("/data/record").is_some() {
        mask_except(&mut body, &ATTRIBUTES);
        mask_except(&mut body["data"], &["quality"]);
    } else {
        mask(&mut body, declared);
    }
    // The hash is unkeyed, so it would confirm a guess of the masked values.
    if let Some(hash) = body.get_mut("contenthash") {
        *hash = json!("***");
    }
    // Some source keys are long enough to hold an ID number, and shifted columns can put a name there.
    for name in ["subject", "partitionkey"] {
        if let Some(Value::String(key)) = body.get_mut(name) {
            *key = redact_numbers(model::china::key::for_display(key));
        }
    }
    body
}

/// Masks all members of an object except `shown`.
fn mask_except(value: &mut Value, shown: &[&str]) {
    let unmasked: Vec<(String, Value)> = shown.iter().filter_map(|name| value.as_object_mut()?.remove_entry(*name)).collect();
    mask(value, &[]);
    if let Value::Object(fields) = value {
        fields.extend(unmasked);
    }
}

/// Returns whether a string looks like an enum value, such as `abandoned` or `true`: only lower-case ASCII letters, `-` and
/// `_`. Masking hides the length of such a string, because the length would reveal the value.
pub fn is_choice(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_lowercase() || matches!(c, '-' | '_'))
}

/// Masks all values in place, keeping only the structure and the lengths of strings that are not enum-like. Member names that
/// may be data are masked too, unless they are in `declared`.
fn mask(value: &mut Value, declared: &[String]) {
    match value {
        Value::String(text) if is_choice(text) => *text = "***".to_owned(),
        Value::String(text) => *text = format!("*** ({} characters)", text.chars().count()),
        Value::Number(_) => *value = json!("*** (number)"),
        Value::Bool(_) => *value = json!("***"),
        Value::Array(items) => items.iter_mut().for_each(|item| mask(item, declared)),
        Value::Object(fields) => {
            for (index, (name, mut field)) in std::mem::take(fields).into_iter().enumerate() {
                mask(&mut field, declared);
                let plain =
                    name.len() <= 64 && name.bytes().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'_' | b'-' | b'.'));
                let digits = name.bytes().filter(u8::is_ascii_digit).count();
                // A name that does not look like an identifier may be data.
                let is_shown = plain && digits < 8 || declared.contains(&name);
                fields.insert(if is_shown { name } else { format!("*** (name {})", index + 1) }, field);
            }
        }
        Value::Null => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members that a publisher added outside `data.record` are masked too.
    #[test]
    fn shows_only_the_hubs_own_event_attributes() {
        let number = "220171197001010053";
        let event = json!({
            "type": "donation.upsert", "partitionkey": number, "operator": "王建国",
            "data": { "record": { "name": "王建国" }, "raw": { "id": number }, "quality": [{ "rule": "trimmed" }] }
        });
        let expected = json!({
            "type": "donation.upsert", "partitionkey": "***", "operator": "*** (3 characters)",
            "data": {
                "record": { "name": "*** (3 characters)" }, "raw": { "id": "*** (18 characters)" }, "quality": [{ "rule": "trimmed" }]
            }
        });
        assert_eq!(masked(event.to_string().as_bytes(), true, &[]), expected);
    }

    /// Declared Chinese column names stay visible, so that a workbook row remains recognisable.
    #[test]
    fn shows_column_names_that_the_adapter_declares() {
        let row = json!({ "姓名": "姓名", "成员": [{ "王建国": 1 }] });
        let expected = json!({ "姓名": "*** (2 characters)", "成员": [{ "*** (name 1)": "*** (number)" }] });
        assert_eq!(masked(row.to_string().as_bytes(), false, &["姓名", "成员"].map(str::to_owned)), expected);
    }

    /// The length of an enum value or a boolean would reveal it.
    #[test]
    fn hides_the_length_of_enum_values() {
        let row = json!({ "source": "abandoned", "cancelled": true, "note": "" });
        let expected = json!({ "source": "***", "cancelled": "***", "note": "*** (0 characters)" });
        assert_eq!(masked(row.to_string().as_bytes(), false, &[]), expected);
    }

    #[test]
    fn rejected_row_is_not_an_event() {
        assert!(is_event("CH-4101", "route") && !is_event("CH-3003", "map") && !is_event("CH-5301", "route"));
    }
}
