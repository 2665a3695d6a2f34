//! Fuzz targets for charsets, strict JSON, events, schema validation, signatures and format detection.

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use encoding_rs::{GB18030, UTF_8};
use serde_json::Value;

use super::{
    check,
    fixtures::{choose, registry, split},
};
use adapter_tools::sniff::{self, columns};
use crypto::signature::{
    digest,
    structured::{dictionary, write_dictionary},
    verify,
};
use files::json::{self, Limits};
use formats::charset::Charset;
use model::{
    event::cloud_event::{attributes_of, placeholder_event},
    schema::DatasetSchema,
};

/// Fuzzes GB18030 and UTF-8 decoding. Text truncated at any byte must lose at most its last character.
pub fn charset(bytes: &[u8]) {
    for (charset, encoding) in [(Charset::Gb18030, GB18030), (Charset::Utf8, UTF_8)] {
        let text = match charset.decode(bytes) {
            Ok(text) => text,
            Err(fault) => {
                check::fault(&fault);
                continue;
            }
        };
        let (encoded, _, lost) = encoding.encode(&text);
        assert!(!lost, "decoded text cannot be encoded again");
        assert_eq!(charset.decode(&encoded).as_deref(), Ok(&*text), "text changed in an encode and decode round trip");
        for cut in 0..bytes.len().min(64) {
            let (complete, trimmed) = charset.trim_partial_char(&bytes[..cut]);
            assert!(
                complete.len() <= cut && (trimmed == (complete.len() < cut)) && cut - complete.len() < 4,
                "wrong trim of input truncated to {cut} bytes"
            );
            assert_eq!(charset.trim_partial_char(complete), (complete, false), "trimming a partial character is not idempotent");
            assert!(
                charset.decode(complete).is_ok_and(|part| text.starts_with(&*part)),
                "truncated text is not a prefix of the full text"
            );
        }
    }
}

/// Fuzzes the strict JSON parser. Accepted input must give the same value in another parser and after a round trip.
pub fn guard(bytes: &[u8]) {
    let limits = Limits::default();
    let read = json::strict(bytes, &limits);
    check::assert_same(&read, &json::strict(bytes, &limits));
    match &read {
        Ok(value) => {
            assert_eq!(
                json::strict(value.to_string().as_bytes(), &limits).as_ref(),
                Ok(value),
                "the value changed in a round trip"
            );
            let other: Result<Value, _> = serde_json::from_slice(bytes);
            let other = other.unwrap_or_else(|error| panic!("serde_json rejects the input: {:?}", error.classify()));
            assert!(alike(value, &other), "serde_json parses a different value");
        }
        Err(errors) => check::faults(errors),
    }
    match json::salvage(bytes, &limits) {
        Ok((value, faults)) if faults.is_empty() => {
            assert_eq!(Ok(value), read, "salvage and strict parsing give different values")
        }
        Ok((_, faults)) => assert_eq!(Err(faults), read, "salvage and strict parsing give different errors"),
        Err(faults) => assert_eq!(Err(faults), read, "salvage and strict parsing give different errors"),
    }
}

/// Returns whether two JSON values are equal, ignoring the last bit of a float, where other parsers are less exact.
fn alike(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| alike(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len() && one.iter().all(|(name, value)| other.get(name).is_some_and(|other| alike(value, other)))
        }
        // `-0` is an integer here and a float in other parsers.
        (Value::Number(one), Value::Number(other)) if one.is_f64() || other.is_f64() => {
            let float = |text: String| text.parse::<f64>().unwrap_or(f64::NAN);
            let (one, other) = (float(one.to_string()), float(other.to_string()));
            one == other || (one - other).abs() <= one.abs() * 1e-15
        }
        (one, other) => one == other,
    }
}

/// Fuzzes the parsing of a bus message as an event.
pub fn envelope(bytes: &[u8]) {
    let read = router::check::parse(bytes);
    check::assert_same(&read, &router::check::parse(bytes));
    match read {
        Ok(event) => {
            assert_eq!(router::check::parse(&event.to_bytes()).as_ref(), Ok(&event), "the event changed in a round trip");
            let _ = (event.system(), event.dataset(), event.op(), event.routing_key());
            if let Some(attributes) = attributes_of(bytes) {
                assert_eq!(
                    (&attributes.id, &attributes.subject, attributes.sequence),
                    (&event.id, &event.subject, event.sequence)
                );
            }
        }
        Err(errors) => {
            check::faults(&errors);
            let (one, other) = (placeholder_event(bytes), placeholder_event(bytes));
            assert_eq!(
                (&one.id, &one.occurrence),
                (&other.id, &other.occurrence),
                "the placeholder IDs of a message are not deterministic"
            );
            let _ = attributes_of(bytes);
        }
    }
}

/// Fuzzes the validation of a record against the schema that the first line names.
pub fn schema(bytes: &[u8]) {
    let (label, rest) = split(bytes);
    let all: Vec<(String, &DatasetSchema)> = registry().iter().map(|schema| (schema.id(), schema)).collect();
    let Some((_, schema)) = choose(&all, bytes, label, |(name, _)| name) else { return };
    let Ok(record) = json::strict(rest, &Limits::default()) else { return };
    let faults = schema.validate(&record);
    check::assert_same(&faults, &schema.validate(&record));
    faults.iter().for_each(check::fault);
    schema.validate_delivered(&record).iter().for_each(check::fault);
}

/// Fuzzes request signature parsing. The input is one header per line, an empty line and the body.
pub fn signature(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    if let Some(members) = dictionary(&text) {
        assert_eq!(dictionary(&write_dictionary(&members)).as_ref(), Some(&members), "the dictionary changed in a round trip");
    }
    let (head, body) = text.split_once("\n\n").unwrap_or((&text, ""));
    let mut headers = HeaderMap::new();
    for (name, value) in head.lines().filter_map(|line| line.split_once(':')) {
        if let (Ok(name), Ok(value)) = (HeaderName::try_from(name.trim()), HeaderValue::try_from(value.trim())) {
            headers.append(name, value);
        }
    }
    if let Ok(found) = verify::candidates(&headers) {
        assert!(
            !found.is_empty() && found.iter().all(|one| !one.keyid.is_empty() && one.nonce.len() >= 8),
            "a weak signature passed"
        );
    }
    let _ = digest::check(head.lines().next().unwrap_or_default(), body.as_bytes());
    if let Some(value) = headers.get(digest::FIELD).and_then(|value| value.to_str().ok()) {
        let _ = digest::check(value, body.as_bytes());
    }
}

/// Fuzzes format detection on a sample of unknown format.
pub fn sniff(bytes: &[u8]) {
    let format = sniff::sniff(bytes, None);
    check::assert_same(&format, &sniff::sniff(bytes, None));
    match format {
        Err(fault) => check::fault(&fault),
        Ok(format) => {
            if let Ok(rows) = format.rows(bytes) {
                assert!(columns::of(&rows).len() <= bytes.len() + 1, "more columns than bytes");
            }
        }
    }
}
