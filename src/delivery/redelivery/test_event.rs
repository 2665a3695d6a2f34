//! Test events, with which a partner checks its endpoint. They carry no data, and are sent like a resend.

use std::sync::Arc;

use serde_json::json;

use crate::repository::request_resend;
use db::Error;
use model::{
    agreements::partner::{Endpoint, Partner},
    clock,
    event::{ContentHash, Delivery, DeliveryId, Event, EventId, SubscriptionId},
};
use runtime::Hub;
use versions::copies::encrypt_bodies;

/// The dataset name in a test event's `type`, which is `hub.test`.
pub const DATASET: &str = "hub";

/// Returns whether a partner's transport can carry a test event. Tables and files have no place for one.
pub fn is_supported(partner: &Partner) -> bool {
    matches!(partner.configured_endpoint, Endpoint::Webhook | Endpoint::Mailbox)
}

/// Queues a test event for a partner, and returns its delivery ID.
///
/// # Errors
/// The database failed.
pub async fn send(hub: &Hub, partner: &str) -> Result<String, Error> {
    let (record, receiver) = (json!({}), SubscriptionId::from(partner));
    let id = EventId::derive(&"civilhub".into(), DATASET, partner, &ContentHash::of(&record), clock::millis());
    let event = Event::new("civilhub", id, DATASET, record);
    let id = DeliveryId::derive(&event.occurrence, &receiver);
    let event = Event {
        kind: format!("{DATASET}.test"),
        subject: "test".to_owned(),
        deliveryid: Some(id.clone()),
        subscription: Some(receiver),
        ..event
    };
    let bytes = event.to_bytes();
    let bodies = encrypt_bodies(&hub.keys, &[(id.as_str(), bytes.as_slice())])?;
    let delivery = Delivery { id, event: Arc::new(event.into_raw()) };
    let mut tx = hub.store.begin().await?;
    dispatcher::repository::deliveries::insert_test_copy(&mut tx, partner, &delivery, bodies).await?;
    tx.commit().await?;
    request_resend(&hub.store, &format!("test-{}", delivery.id), partner, delivery.id.as_str()).await?;
    Ok(delivery.id.to_string())
}
