//! [`Event`]: a CloudEvents 1.0 record with the hub's extension attributes.

use std::{borrow::Cow, sync::Arc};

use serde::{Deserialize, Serialize};
use serde_json::{Value, value::RawValue};

use super::id::{
    ContentHash, Dataset, DeliveryId, EventId, Occurrence, PartitionKey, SubscriptionId, System, bytes_of, first_version,
    object_of,
};
use crate::clock;

/// Media type of one event in structured mode.
pub const MEDIA_TYPE: &str = "application/cloudevents+json";

/// What happened to the object: the second half of CloudEvents `type`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Op {
    Upsert,
    Delete,
    Event,
}

impl Op {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Upsert => "upsert",
            Self::Delete => "delete",
            Self::Event => "event",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        [Self::Upsert, Self::Delete, Self::Event].into_iter().find(|op| op.as_str() == text)
    }
}

/// How bad a data-quality remark is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum QualityLevel {
    Warn,
    Fix,
}

/// A repair or doubt noted while mapping; travels beside the record. Holds no value, only the field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quality {
    pub rule: String,
    pub level: QualityLevel,
    pub field: String,
}

/// The `data` of an event: the canonical record and what was noted about its quality.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Data<R = Value> {
    pub record: R,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quality: Vec<Quality>,
}

/// A record as the text that it was written as: who only hands it on need not take it apart.
pub type Written = Arc<RawValue>;

/// One CloudEvent. Attributes carry no personal data; only `data` does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event<R = Value> {
    /// Always `1.0`.
    pub specversion: SpecVersion,
    pub id: EventId,
    /// `/systems/<slug>`.
    pub source: String,
    /// `<dataset>.<op>`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The source's own key, or its HMAC where the key is an identity number.
    pub subject: String,
    /// When it happened at the source, RFC 3339 with +08:00.
    pub time: String,
    /// `<dataset>/v<major>`.
    pub dataschema: String,
    /// Its version merely widens the first, and its object is that of the first. Without it each version has objects of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub widens: bool,
    pub datacontenttype: String,
    /// Twelve digits.
    pub division: String,
    /// Grows with every change of one source object; older ones are superseded.
    pub sequence: i64,
    pub partitionkey: PartitionKey,
    pub contenthash: ContentHash,
    pub occurrence: Occurrence,
    /// Day of the books, `yyyy-mm-dd`: the day on which the hub read the row.
    pub bookdate: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authorization: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub traceparent: Option<String>,
    /// Set by dispatch on the copy for one receiver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deliveryid: Option<DeliveryId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscription: Option<SubscriptionId>,
    /// Until when an answer to it is awaited, RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dueat: Option<String>,
    /// Of a known record that one receiver gets late: `<number>/<partner>/<agreement>`, and on its copy the number alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backfill: Option<String>,
    pub data: Data<R>,
}

/// What the books call records that a receiver gets late.
pub const BACKFILL: &str = "backfill";

/// Division of what concerns no smaller one.
pub const PROVINCE: &str = "220000000000";

/// The version of CloudEvents; any other is refused while parsing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpecVersion {
    #[serde(rename = "1.0")]
    V1,
}

impl Event {
    /// What a part of the hub says itself, now, as the first word of its kind; whoever says it changes the rest.
    pub fn new(system: &str, id: EventId, dataset: &str, record: Value) -> Self {
        Self {
            specversion: SpecVersion::V1,
            source: format!("/systems/{system}"),
            kind: format!("{dataset}.upsert"),
            subject: String::new(),
            time: clock::rfc3339(clock::now()),
            dataschema: format!("{dataset}/v1"),
            widens: false,
            datacontenttype: "application/json".to_owned(),
            division: PROVINCE.to_owned(),
            sequence: 1,
            partitionkey: PartitionKey::new(id.as_str()),
            contenthash: ContentHash::of(&record),
            occurrence: Occurrence::derive(&id, system),
            bookdate: clock::iso_date(clock::today()),
            purpose: None,
            authorization: None,
            traceparent: None,
            deliveryid: None,
            subscription: None,
            dueat: None,
            backfill: None,
            id,
            data: Data { record, quality: Vec::new() },
        }
    }

    /// The same with its record written out.
    pub fn written(self) -> Event<Written> {
        // A tree has no failing case.
        let record = serde_json::value::to_raw_value(&self.data.record).unwrap_or_default().into();
        self.with_record(record)
    }
}

impl<R> Event<R> {
    /// The same attributes and remarks around another record.
    pub fn with_record<S>(self, record: S) -> Event<S> {
        Event {
            specversion: self.specversion,
            id: self.id,
            source: self.source,
            kind: self.kind,
            subject: self.subject,
            time: self.time,
            dataschema: self.dataschema,
            widens: self.widens,
            datacontenttype: self.datacontenttype,
            division: self.division,
            sequence: self.sequence,
            partitionkey: self.partitionkey,
            contenthash: self.contenthash,
            occurrence: self.occurrence,
            bookdate: self.bookdate,
            purpose: self.purpose,
            authorization: self.authorization,
            traceparent: self.traceparent,
            deliveryid: self.deliveryid,
            subscription: self.subscription,
            dueat: self.dueat,
            backfill: self.backfill,
            data: Data { record, quality: self.data.quality },
        }
    }
}

impl<R> Event<R> {
    /// Identity of the source object that it speaks of.
    pub fn object_id(&self) -> String {
        object_of(self.id.as_str(), &self.source, &self.object_schema(), &self.subject)
    }

    /// The schema that names its object.
    pub fn object_schema(&self) -> Cow<'_, str> {
        if self.widens { first_version(&self.dataschema) } else { Cow::Borrowed(self.dataschema.as_str()) }
    }

    /// Slug of the system that said this.
    pub fn system(&self) -> System {
        System::from(self.system_name())
    }

    /// The same without a copy.
    pub fn system_name(&self) -> &str {
        self.source.strip_prefix("/systems/").unwrap_or(&self.source)
    }

    /// The line of the books that counts it: what one receiver gets late is no news of its system.
    pub fn account(&self) -> &str {
        if self.backfill.is_some() { BACKFILL } else { self.system_name() }
    }

    /// The partner that gets it late, and the agreement by which it does; empty for any.
    pub fn late_for(&self) -> Option<(&str, &str)> {
        self.backfill.as_deref()?.split_once('/')?.1.split_once('/')
    }

    pub fn dataset(&self) -> Dataset {
        Dataset::from(self.dataset_name())
    }

    /// The same without a copy.
    pub fn dataset_name(&self) -> &str {
        self.kind.rsplit_once('.').map_or(self.kind.as_str(), |(dataset, _)| dataset)
    }

    /// What it says of its object: operation and content. A deletion may carry the very record that it deletes.
    pub fn said(&self) -> String {
        [self.op().map_or("event", Op::as_str), ":", self.contenthash.as_str()].concat()
    }

    /// Its division as a number; 0 of a deletion, which often does not know it.
    pub fn area(&self) -> i64 {
        Some(&self.division).filter(|_| self.op() != Some(Op::Delete)).and_then(|digits| digits.parse().ok()).unwrap_or(0)
    }

    /// Whether it puts its object into another [area](Self::area) than a word before it: other partners and offices may have to get
    /// it. A division around the one before is what a source says that knows no better.
    pub fn moves_from(&self, before: i64) -> bool {
        let area = self.area();
        let level = [10_000_000_000, 100_000_000, 1_000_000, 1_000].into_iter().find(|level| area % level == 0).unwrap_or(1);
        before != 0 && area != 0 && area / level != before / level
    }

    /// Whether it is a deletion in another county than an [area](Self::area): who moves is struck off there in the same moment.
    pub fn is_struck_off_beside(&self, area: i64) -> bool {
        let county = self.division.get(..6).and_then(|digits| digits.parse::<i64>().ok()).unwrap_or(0);
        let are_counties = [county, area / 1_000_000].iter().all(|code| code % 100 != 0);
        self.op() == Some(Op::Delete) && are_counties && county != area / 1_000_000
    }

    pub fn op(&self) -> Option<Op> {
        self.kind.rsplit_once('.').and_then(|(_, op)| Op::parse(op))
    }

    /// Routing key on the bus: `<dataset>.<county>.<op>`.
    pub fn routing_key(&self) -> String {
        let county = self.division.get(..6).unwrap_or("000000");
        let (dataset, op) = self.kind.rsplit_once('.').unwrap_or((&self.kind, "event"));
        [dataset, county, op].join(".")
    }

    /// The structured-mode JSON bytes.
    pub fn to_bytes(&self) -> Vec<u8>
    where
        R: Serialize,
    {
        bytes_of(self)
    }
}

/// The attributes alone, for a message whose data must not be looked into. `None` if even they are not there, or cannot be
/// kept (a text with U+0000).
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
    serde_json::from_value(Value::Object(attributes)).ok()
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// An event as text, with some attributes put in place of others.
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
    fn parts_of_type_and_source() {
        let event: Event = serde_json::from_slice(&body(json!({}))).unwrap();
        assert_eq!((event.system().as_str(), event.dataset().as_str(), event.op()), ("tekun", "person", Some(Op::Upsert)));
        assert_eq!(event.routing_key(), "person.220171.upsert");
        assert_eq!(serde_json::from_slice::<Event>(&event.to_bytes()).unwrap(), event);
        let odd: Event = serde_json::from_slice(&body(json!({ "type": "person", "source": "x", "division": "22" }))).unwrap();
        assert_eq!((odd.system().as_str(), odd.dataset().as_str(), odd.op()), ("x", "person", None));
        assert_eq!(odd.routing_key(), "person.000000.event");
    }

    /// Stores hold objects under the later version that their publisher named.
    #[test]
    fn only_a_version_that_widens_speaks_of_the_object_of_the_first() {
        let event = |change: Value| serde_json::from_slice::<Event>(&body(change)).unwrap();
        let hashed = |schema: &str| hex::encode(&crate::envelope::id::digest(["/systems/tekun", schema, "k1"])[..16]);
        let (own, wider) =
            (event(json!({ "dataschema": "person/v2" })), event(json!({ "dataschema": "person/v10", "widens": true })));
        assert_eq!([own.object_id(), wider.object_id()], [hashed("person/v2"), hashed("person/v1")]);
        assert!(!String::from_utf8(own.to_bytes()).unwrap().contains("widens"));
        assert_eq!(serde_json::from_slice::<Event>(&wider.to_bytes()).unwrap(), wider);
    }

    #[test]
    fn another_version_of_cloudevents_is_refused() {
        assert!(serde_json::from_slice::<Event>(&body(json!({ "specversion": "0.3" }))).is_err());
    }

    #[test]
    fn attributes_without_a_look_into_the_data() {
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
            &body(json!({ "sequence": "x" })),
        ] {
            assert_eq!(attributes_of(bad), None);
        }
    }

    #[test]
    fn a_stand_in_is_the_same_for_the_same_bytes_and_shows_none_of_them() {
        let (one, other) = (stand_in(b"\xff\x00 secret"), stand_in(b"other"));
        assert_eq!(one.id, stand_in(b"\xff\x00 secret").id);
        assert_ne!((&one.id, &one.occurrence), (&other.id, &other.occurrence));
        assert!(!String::from_utf8(one.to_bytes()).unwrap().contains("secret"));
    }
}
