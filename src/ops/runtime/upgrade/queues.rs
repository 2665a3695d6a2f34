//! Moves the messages that version 0.2 left waiting into the outbox.

use std::{collections::BTreeSet, time::Duration};

use crate::repository;
use bus::{Bus, Message, Queue, Received, Route, Settle};
use db::{Error, Store};
use model::event::{
    SubscriptionId,
    cloud_event::{attributes_of, placeholder_event},
};
use outbox::Outbox;
use settings::keys::Keys;

const PAGE: u16 = 512;
const WAIT: Duration = Duration::from_millis(500);

/// Moves the records of the table `unrouted`, which have no source to be read from again. The router skips those that it has
/// already counted, and dead-letters those that cannot be decrypted.
pub(super) async fn move_unrouted(store: &Store, keys: &Keys, partitions: u16) -> Result<(), Error> {
    let outbox = Outbox::new(store.clone(), keys.clone(), partitions);
    let message = |sealed: String| {
        let body = keys.open(&sealed).unwrap_or_else(|| sealed.into_bytes());
        let event = attributes_of(&body).unwrap_or_else(|| placeholder_event(&body));
        Message { route: Route::of_record(&event), id: event.id.as_str().to_owned(), body: body.into() }
    };
    loop {
        let mut tx = store.begin().await?;
        let messages: Vec<Message> = repository::take_unrouted(&mut tx, PAGE.into()).await?.into_iter().map(message).collect();
        if messages.is_empty() {
            return Ok(());
        }
        outbox.push(&mut tx, &messages).await?;
        tx.commit().await?;
    }
}

/// Empties and removes the bus's delivery queues: those of `partners`, and those of partners whose file is gone.
///
/// A crash can repeat a batch. The lanes skip the repeats by their receipts.
pub(super) async fn move_deliveries(
    store: &Store,
    outbox: &Outbox,
    bus: &dyn Bus,
    partners: Vec<SubscriptionId>,
) -> Result<(), Error> {
    let sampled = db::repository::queue_depths(store).await?;
    if sampled.is_empty() {
        // No hub has run on this database.
        return Ok(());
    }
    let mut partners = BTreeSet::from_iter(partners);
    partners.extend(sampled.iter().filter_map(|sample| sample.queue.strip_prefix("deliver.")).map(SubscriptionId::from));
    for partner in partners {
        let queue = Queue::Deliver(partner.clone());
        while !bus.remove_if_unused(&queue).await.map_err(bus_error)? {
            tracing::info!(
                queue = queue.name(),
                "moving waiting deliveries to the database, once no older process consumes them"
            );
            move_waiting(outbox, bus, &partner).await?;
            // The broker needs a moment to close the consumer.
            tokio::time::sleep(WAIT / 5).await;
        }
    }
    Ok(())
}

async fn move_waiting(outbox: &Outbox, bus: &dyn Bus, partner: &SubscriptionId) -> Result<(), Error> {
    let queue = Queue::Deliver(partner.clone());
    let (mut consumer, mut is_marked) = (bus.consume(&queue, 2 * PAGE).await.map_err(bus_error)?, false);
    loop {
        let batch = consumer.next(PAGE.into(), WAIT).await.map_err(bus_error)?;
        if batch.is_empty() {
            return Ok(());
        }
        if !is_marked && batch.iter().any(|received| received.redelivered) {
            outbox.mark_interrupted(&queue).await?;
            is_marked = true;
        }
        let acks: Vec<_> = batch.iter().map(|received| (received.tag, Settle::Ack)).collect();
        let message = |Received { id, body, .. }| {
            let route =
                attributes_of(&body).map_or_else(|| Route::Deliver(partner.clone()), |event| Route::of_delivery(partner, &event));
            Message { route, id, body }
        };
        let messages: Vec<_> = batch.into_iter().map(message).collect();
        outbox.publish(&messages).await?;
        consumer.settle(&acks).await.map_err(bus_error)?;
    }
}

fn bus_error(error: bus::Error) -> Error {
    Error::Incompatible(Box::new(error.fault()))
}
