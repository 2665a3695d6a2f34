//! [`Change`]: a delivery in the forms that connectors write.

use std::sync::{Arc, OnceLock};

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::layout::{Layout, Layouts, PERSON_KEY_CHANGES};
use crypto::sha::sha256;
use identity::stewardship::notify;
use model::{
    agreements::connector::MessageFormat,
    clock,
    event::{Attributes, Delivery, DeliveryId, Event, RawRecord},
};

/// The system whose events are service requests, of which several share one `subject`.
const COMMUNITY_SERVICES: &str = "community-services";

pub(super) struct Change {
    pub delivery: DeliveryId,
    pub event: Arc<Event<RawRecord>>,
    pub layout: Arc<Layout>,
    attributes: Arc<Attributes>,
    record: OnceLock<Value>,
}

impl Change {
    pub fn new(delivery: &Delivery, attributes: &Arc<Attributes>, layouts: &Layouts) -> Self {
        let dataset =
            if delivery.event.dataschema == notify::SCHEMA { PERSON_KEY_CHANGES } else { delivery.event.dataset_name() };
        let (layout, event) = (layouts.get(dataset), Arc::clone(&delivery.event));
        Self { delivery: delivery.id.clone(), event, layout, attributes: Arc::clone(attributes), record: OnceLock::new() }
    }

    /// Returns whether this is a merge or a split of persons.
    pub fn is_key_change(&self) -> bool {
        self.layout.dataset == PERSON_KEY_CHANGES
    }

    /// Returns `upsert`, `delete`, `event`, `merged` or `split`.
    pub fn operation(&self) -> &str {
        self.event.kind.rsplit('.').next().unwrap_or_default()
    }

    pub fn record(&self) -> &Value {
        #[derive(Deserialize)]
        struct Delivered {
            data: model::event::Data<Value>,
        }
        // A split lists event ids, which get their delivered form only in the CloudEvent.
        let of_split = || serde_json::from_slice::<Delivered>(&self.attributes.bytes(&self.event)).map(|event| event.data.record);
        let parse = || if self.is_key_change() { of_split() } else { serde_json::from_str(self.event.data.record.get()) };
        self.record.get_or_init(|| parse().unwrap_or_default())
    }

    /// Returns the key that identifies the record within its dataset. Each merge or split has its own.
    pub fn key(&self) -> String {
        let Event { source, subject, .. } = &*self.event;
        match self.event.system_name() {
            _ if self.is_key_change() => format!("{source}/{}", self.event.id),
            COMMUNITY_SERVICES => format!("{source}/{subject}/{}", self.record()["request_no"].as_str().unwrap_or_default()),
            _ => format!("{source}/{subject}"),
        }
    }

    /// Returns a digest of [`Self::key`], which fits any database's primary key whatever its collation.
    pub fn id(&self) -> String {
        hex::encode(&sha256(self.key().as_bytes())[..16])
    }

    /// Returns the time of the change in China, as `yyyy-mm-dd hh:mm:ss`.
    pub fn time(&self) -> String {
        china_time(&self.event.standard_time()).unwrap_or_default()
    }

    /// Returns the content type and the body of a Kafka or AMQP message.
    pub fn message(&self, format: MessageFormat) -> (&'static str, Vec<u8>) {
        if format == MessageFormat::CloudEvents {
            return ("application/cloudevents+json; charset=utf-8", self.attributes.bytes(&self.event));
        }
        let values =
            self.layout.columns.iter().map(|column| (column.name.clone(), column.of(self.record()).cloned().unwrap_or_default()));
        let mut row: Map<String, Value> = values.collect();
        let event = &self.event;
        let envelope = [
            ("hub_id", json!(self.id())),
            ("hub_dataset", json!(self.layout.dataset)),
            ("hub_source", json!(event.system_name())),
            ("hub_subject", json!(event.subject)),
            ("hub_division", json!(event.division)),
            ("hub_sequence", json!(event.sequence)),
            ("hub_time", json!(self.time())),
            ("hub_event_id", json!(event.delivered_id())),
            ("hub_operation", json!(self.operation())),
            ("hub_deleted", json!(u8::from(event.is_deletion()))),
        ];
        row.extend(envelope.map(|(name, value)| (name.to_owned(), value)));
        ("application/json", Value::Object(row).to_string().into_bytes())
    }
}

/// Converts an RFC 3339 time to `yyyy-mm-dd hh:mm:ss` in China, the form that every database and spreadsheet reads.
pub(super) fn china_time(text: &str) -> Option<String> {
    if text.ends_with("+08:00") {
        return Some(text.get(..19)?.replace('T', " "));
    }
    let millis = sources::parse_time_millis(text)?;
    Some(clock::rfc3339(clock::second_of(millis)).get(..19)?.replace('T', " "))
}
