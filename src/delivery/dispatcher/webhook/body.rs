//! Reads the result from the body of a partner's 2xx response.

use std::fmt;

use serde::{
    Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::{Map, Value};

use files::json::status::{self, Status};

/// Returns whether a partner's JSON response body reports a failure through a flag, result code or message, such as
/// `{"success": false}`. An array holds one result for each event of a batch, and counts as a failure if any result does.
pub fn reports_failure(body: &[u8]) -> bool {
    match parse(body) {
        Value::Array(results) => results.iter().any(|result| Status::of(result).is_failure()),
        document => Status::of(&document).is_failure(),
    }
}

/// Returns whether a response body is JSON and has one of the success codes `good` at the JSON pointer `pointer`.
pub(super) fn has_code(body: &[u8], pointer: &str, good: &[String]) -> bool {
    status::has_code(&parse(body), pointer, good)
}

/// Parses a response body as JSON. If it is malformed, returns the object fields before the error, so that a reported failure
/// is not overlooked when its message is in GBK or its stack trace exceeds the size limit.
fn parse(body: &[u8]) -> Value {
    let text = String::from_utf8_lossy(body);
    let text = text.trim_start_matches('\u{feff}');
    serde_json::from_str(text).unwrap_or_else(|_| {
        let mut fields = Map::new();
        // The error is expected: the fields before it have been collected.
        let _ = serde_json::Deserializer::from_str(text).deserialize_map(LeadingFields(&mut fields));
        Value::Object(fields)
    })
}

/// Collects the fields of a JSON object up to the first syntax error.
struct LeadingFields<'a>(&'a mut Map<String, Value>);

impl<'de> Visitor<'de> for LeadingFields<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<(), A::Error> {
        while let Some(name) = fields.next_key::<String>()? {
            // A value that is cut off is not empty, which matters for a field such as `errors`.
            let value = self.0.entry(name).or_insert_with(|| Value::Array(vec![Value::Null]));
            *value = fields.next_value()?;
        }
        Ok(())
    }
}
