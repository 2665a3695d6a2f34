//! The stateless routing step: parses one record and validates it against its schema.

use bytes::Bytes;

use super::{Item, RouteOutcome};
use errors::Fault;
use files::json::{self, Limits};
use model::{
    agreements::Agreements,
    event::{
        Event, NOT_AN_EVENT, Op,
        cloud_event::{MAX_ATTRIBUTE_BYTES, placeholder_event},
        is_derived,
    },
    schema::SchemaRegistry,
};
use telemetry::log::redact_numbers;

/// Parses one message and validates its record against the schema. The item's outcome is `Open` (still to be routed) if it is
/// valid, and `Rejected` with the errors otherwise.
pub(crate) fn check(body: &Bytes, registry: &SchemaRegistry) -> Item {
    match parse(body) {
        Ok(event) => {
            let faults = validate(&event, registry);
            let outcome = if faults.is_empty() { RouteOutcome::Open } else { RouteOutcome::Rejected(faults) };
            Item::new(event, body, outcome)
        }
        Err(faults) => Item::new(placeholder_event(body), body, RouteOutcome::Rejected(faults)),
    }
}

/// Parses and validates a message and applies the data-sharing agreements, discarding the result. The poison message probe
/// calls this in a child process to see whether the message causes a crash.
pub fn try_one(body: Vec<u8>, registry: &SchemaRegistry, agreements: &Agreements, today: time::Date) {
    let item = check(&Bytes::from(body), registry);
    if matches!(item.outcome, RouteOutcome::Open) {
        let _ = agreements.outgoing(&item.event, today);
    }
}

/// Parses a message strictly as a CloudEvent and checks the format of its attributes.
pub fn parse(body: &[u8]) -> Result<Event, Vec<Fault>> {
    let hint = "publish structured-mode CloudEvents 1.0 as described in docs/publishing.md";
    let not_an_event = |reason: &str| Fault::new(NOT_AN_EVENT, format!("not a CloudEvent of the hub: {reason}")).hint(hint);
    let mut value = json::strict(body, &Limits::default()).map_err(|faults| {
        let mut all = vec![not_an_event("the body is not valid JSON within the hub's limits")];
        all.extend(faults);
        all
    })?;
    // Move the record out, so that serde does not rebuild it value by value.
    let record = value.get_mut("data").and_then(|data| data.get_mut("record")).map(serde_json::Value::take);
    let mut event = serde_json::from_value::<Event>(value).map_err(|error| {
        // Keep only the start of serde_json's message, because the rest may quote a value.
        let reason = error.to_string();
        let known = ["missing field", "invalid type", "invalid length"].iter().any(|start| reason.starts_with(start));
        let reason = if known { reason.split(':').next().unwrap_or_default() } else { "an attribute has an invalid value" };
        vec![not_an_event(reason)]
    })?;
    if let Some(record) = record {
        event.data.record = record;
    }
    let faults: Vec<Fault> = malformed_attributes(&event)
        .into_iter()
        .map(|name| not_an_event("an attribute has an invalid format").at_pointer(format!("/{name}")))
        .collect();
    if faults.is_empty() { Ok(event) } else { Err(faults) }
}

/// Returns the names of the event's CloudEvents attributes that have an invalid format. Attributes appear in lists,
/// reconciliation and the ledger, so their format must leave no room for personal data. They must also be short enough for a
/// database index.
fn malformed_attributes(event: &Event) -> Vec<&'static str> {
    let slug = |text: &str| {
        (1..=64).contains(&text.len()) && text.bytes().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-')
    };
    let named = |text: &str| slug(text) && text.bytes().filter(u8::is_ascii_digit).count() < 15;
    let harmless = |text: &str| {
        text.len() <= 128 && text.bytes().all(|c| c.is_ascii_hexdigit() || c == b'-') && redact_numbers(text) == text
    };
    // A derived id with a locality prefix is safe, because none of its groups is long enough for an ID number.
    let id = |text: &str| text.contains('-') && is_derived(text) || harmless(text);
    let date = |text: &str| {
        text.len() == 10
            && text.bytes().enumerate().all(|(at, c)| if at == 4 || at == 7 { c == b'-' } else { c.is_ascii_digit() })
    };
    let (dataset, op) = event.kind.rsplit_once('.').unwrap_or((event.kind.as_str(), ""));
    let checks = [
        ("id", id(event.id.as_str())),
        ("source", event.source.strip_prefix("/systems/").is_some_and(named)),
        ("type", named(dataset) && (op.is_empty() || named(op))),
        // All events with an empty occurrence would be treated as duplicates of the first.
        ("occurrence", !event.occurrence.as_str().is_empty() && id(event.occurrence.as_str())),
        ("subject", event.subject.len() <= MAX_ATTRIBUTE_BYTES),
        ("partitionkey", event.partitionkey.as_str().len() <= MAX_ATTRIBUTE_BYTES),
        ("bookdate", date(&event.bookdate)),
        ("division", event.division.len() == 12 && event.division.bytes().all(|c| c.is_ascii_digit())),
    ];
    checks.into_iter().filter(|(_, good)| !good).map(|(name, _)| name).collect()
}

/// Aborts the process on matching events, to test poison message detection. `CIVILHUB_FAULT_ABORT` is read once and contains
/// `<subject>` or `<subject>#<sequence>`.
#[cfg(feature = "faults")]
fn abort_if_requested(event: &Event) {
    static FATAL: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    let Some(fatal) = FATAL.get_or_init(|| std::env::var("CIVILHUB_FAULT_ABORT").ok()) else { return };
    let sequence = fatal.strip_prefix(&event.subject).map(|rest| rest.strip_prefix('#').unwrap_or(rest));
    if sequence.is_some_and(|sequence| sequence.is_empty() || sequence == event.sequence.to_string()) {
        std::process::abort();
    }
}

fn validate(event: &Event, registry: &SchemaRegistry) -> Vec<Fault> {
    #[cfg(feature = "faults")]
    abort_if_requested(event);
    let Some(schema) = registry.get(&event.dataschema) else {
        return vec![
            Fault::new(NOT_AN_EVENT, "the event names an unknown schema")
                .at_pointer("/dataschema")
                .hint("`civilhub schema list` shows the known schemas"),
        ];
    };
    // Otherwise one dataset's schema would validate the record, and another dataset's agreements would share it.
    if schema.dataset.as_str() != event.dataset_name() {
        return vec![
            Fault::new(NOT_AN_EVENT, "the type and the schema name different datasets")
                .at_pointer("/type")
                .expected(format!("{}.upsert, .delete or .event", schema.dataset))
                .hint("correct `type` or `dataschema`, and publish it under a new `occurrence`"),
        ];
    }
    match event.op() {
        None => vec![
            Fault::new(NOT_AN_EVENT, "the type does not end in an operation").expected("<dataset>.upsert, .delete or .event"),
        ],
        // A delete carries the key only.
        Some(Op::Delete) => Vec::new(),
        Some(Op::Upsert | Op::Event) => schema.validate(&event.data.record),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the second such record, from any system, would be silently dropped as a duplicate.
    #[test]
    fn rejects_an_empty_occurrence() {
        let mut event = placeholder_event(b"any");
        assert!(parse(&event.to_bytes()).is_ok());
        event.occurrence = "".into();
        let faults = parse(&event.to_bytes()).unwrap_err();
        let pointers: Vec<_> = faults.iter().map(|fault| fault.place.pointer.as_deref()).collect();
        assert_eq!(pointers, [Some("/occurrence")]);
    }
}
