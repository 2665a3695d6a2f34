//! Events as an adapter would make them, for tests that begin at the bus.

use bus::{Confirm, Message};
use model::event::{ContentHash, Event, EventId, Occurrence, PartitionKey};
use runtime::Hub;
use serde_json::Value;

/// Builds an event of a system for the object `key` at `time`, booked on that day. Tests override other fields as needed.
pub fn source_event(system: &str, dataset: &str, (key, sequence): (&str, i64), time: &str, record: Value) -> Event {
    let id = EventId::derive(&system.into(), dataset, key, &ContentHash::of(&record), sequence);
    Event {
        subject: key.to_owned(),
        time: time.to_owned(),
        sequence,
        partitionkey: PartitionKey::from(key),
        occurrence: Occurrence::derive(&id, "test"),
        bookdate: time[..10].to_owned(),
        ..Event::new(system, id, dataset, record)
    }
}

/// Publishes an event to the router.
pub async fn publish(hub: &Hub, event: &Event) {
    assert_eq!(hub.bus.publish(vec![Message::record(event)]).await, [Confirm::Stored]);
}
