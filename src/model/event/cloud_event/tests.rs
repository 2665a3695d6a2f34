//! Tests of parsing events from the bus, and of placeholders for unreadable messages.

use serde_json::json;

use super::*;

/// Returns an event as JSON, with the attributes in `change` overridden.
fn body(change: Value) -> Vec<u8> {
    let mut event = json!({
        "specversion": "1.0", "id": "e1", "source": "/systems/tekun", "type": "person.upsert", "subject": "k1",
        "time": "2017-07-03T09:00:00+08:00", "dataschema": "person/v1", "datacontenttype": "application/json",
        "division": "220171000000", "sequence": 1, "partitionkey": "p1", "contenthash": "c1", "occurrence": "o1",
        "bookdate": "2017-07-03", "data": { "record": { "name": "张伟" } }
    });
    event.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
    serde_json::to_vec(&event).unwrap()
}

#[test]
fn derives_system_dataset_and_op_from_type_and_source() {
    let event: Event = serde_json::from_slice(&body(json!({}))).unwrap();
    assert_eq!((event.system().as_str(), event.dataset().as_str(), event.op()), ("tekun", "person", Some(Op::Upsert)));
    assert_eq!(event.routing_key(), "person.220171.upsert");
    assert_eq!(serde_json::from_slice::<Event>(&event.to_bytes()).unwrap(), event);
    let odd: Event = serde_json::from_slice(&body(json!({ "type": "person", "source": "x", "division": "22" }))).unwrap();
    assert_eq!((odd.system().as_str(), odd.dataset().as_str(), odd.op()), ("x", "person", None));
    assert_eq!(odd.routing_key(), "person.000000.event");
}

/// Existing databases store objects under the later version that their publisher named.
#[test]
fn only_a_widening_version_shares_the_object_id_of_version_1() {
    let event = |change: Value| serde_json::from_slice::<Event>(&body(change)).unwrap();
    let hashed = |schema: &str| hex::encode(&crate::event::id::digest(["/systems/tekun", schema, "k1"])[..16]);
    let (separate, wider) =
        (event(json!({ "dataschema": "person/v2" })), event(json!({ "dataschema": "person/v10", "widens": true })));
    assert_eq!([separate.object_id(), wider.object_id()], [hashed("person/v2"), hashed("person/v1")]);
    assert!(!String::from_utf8(separate.to_bytes()).unwrap().contains("widens"));
    assert_eq!(serde_json::from_slice::<Event>(&wider.to_bytes()).unwrap(), wider);
}

#[test]
fn rejects_other_cloudevents_versions() {
    assert!(serde_json::from_slice::<Event>(&body(json!({ "specversion": "0.3" }))).is_err());
}

#[test]
fn attributes_of_does_not_parse_the_data() {
    let text = String::from_utf8(body(json!({}))).unwrap();
    let deep = format!("{}1{}", "[".repeat(10_000), "]".repeat(10_000));
    let event = attributes_of(text.replace(r#"{"record":{"name":"张伟"}}"#, r#""not an object""#).as_bytes()).unwrap();
    assert_eq!((event.occurrence.as_str(), &event.data.record), ("o1", &Value::Null));
    for bad in [
        &b"{"[..],
        b"[]",
        b"null",
        deep.as_bytes(),
        &body(json!({ "partitionkey": "a\u{0}b" })),
        &body(json!({ "partitionkey": "p".repeat(3_000) })),
        &body(json!({ "sequence": "x" })),
    ] {
        assert_eq!(attributes_of(bad), None);
    }
}

#[test]
fn placeholder_event_is_deterministic_and_hides_the_body() {
    let (one, other) = (placeholder_event(b"\xff\x00 secret"), placeholder_event(b"other"));
    assert_eq!(one.id, placeholder_event(b"\xff\x00 secret").id);
    assert_ne!((&one.id, &one.occurrence), (&other.id, &other.occurrence));
    assert!(!String::from_utf8(one.to_bytes()).unwrap().contains("secret"));
}
