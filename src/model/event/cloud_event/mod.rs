//! [`Event`]: a CloudEvents 1.0 record with the hub's extension attributes.

mod data;
mod derived;
mod unreadable;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use data::{Data, Quality, QualityLevel, RawRecord};
pub use unreadable::{MAX_ATTRIBUTE_BYTES, attributes_of, placeholder_event};

use super::id::{ContentHash, DeliveryId, EventId, Occurrence, PartitionKey, SubscriptionId};
use crate::clock;

/// Media type of one event in structured mode.
pub const MEDIA_TYPE: &str = "application/cloudevents+json";

/// What happened to the record: the second half of CloudEvents `type`.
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
    /// The time of the change at the source, in RFC 3339. Adapters write +08:00, but other publishers may use any zone. See
    /// [`Self::moment`].
    pub time: String,
    /// `<dataset>/v<major>`.
    pub dataschema: String,
    /// Whether this schema version only widens version 1, so that a record keeps its id across both. Otherwise each version has
    /// separate records.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub widens: bool,
    pub datacontenttype: String,
    /// The twelve-digit administrative division code.
    pub division: String,
    /// The version number of the source record. A publisher gives the source's time or counter. The router raises it if the
    /// version wins despite a lower one, so that it never decreases for receivers.
    pub sequence: i64,
    pub partitionkey: PartitionKey,
    pub contenthash: ContentHash,
    pub occurrence: Occurrence,
    /// The reconciliation day, `yyyy-mm-dd`: the day on which the hub read the row.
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
    /// The deadline for an answer to this event, in RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dueat: Option<String>,
    /// Marks a backfill of an existing record to one receiver: `<number>/<partner>/<agreement>`. The receiver's copy has only
    /// the number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backfill: Option<String>,
    /// Set on every new copy: a partner sees its [`delivered_id`](Self::delivered_id). A copy that version 0.2 queued lacks the flag,
    /// and so keeps the `id` under which the partner may already have seen it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub uniqueid: bool,
    /// On the copy of a `person.split`: the ids under which the partner received the listed events. They replace `events` in the record
    /// on delivery. The lake keeps the stored ids.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub splitids: Vec<EventId>,
    /// Set by an adapter for the router's version check. Copies for receivers do not have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provenance: Option<super::version::Provenance>,
    pub data: Data<R>,
}

/// The reconciliation account for backfilled records.
pub const BACKFILL: &str = "backfill";

/// The division code of the province, for events that concern no smaller division.
pub const PROVINCE: &str = "220000000000";

/// The CloudEvents version. Any other version fails to parse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpecVersion {
    #[serde(rename = "1.0")]
    V1,
}

impl Event {
    /// Creates an upsert event that originates in the hub, with the current time and sequence 1. The caller overrides other
    /// attributes as needed.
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
            uniqueid: false,
            splitids: Vec::new(),
            provenance: None,
            id,
            data: Data { record, quality: Vec::new() },
        }
    }

    /// Converts the event into one whose record is serialized JSON.
    pub fn into_raw(self) -> Event<RawRecord> {
        // Serializing a `Value` cannot fail.
        let record = serde_json::value::to_raw_value(&self.data.record).unwrap_or_default().into();
        self.with_record(record)
    }
}

impl<R> Event<R> {
    /// Replaces the record, keeping the attributes and quality remarks.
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
            uniqueid: self.uniqueid,
            splitids: self.splitids,
            provenance: self.provenance,
            data: Data { record, quality: self.data.quality },
        }
    }
}

#[cfg(test)]
mod tests;
