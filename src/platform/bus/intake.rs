//! Moves records that other programs publish from the queue `records.intake` to their partitions.
//!
//! The hub chooses each partition itself, so that a key never moves. Publishers outside the hub do not know the partitions, and
//! send to one exchange that feeds this queue.

use std::{hash::BuildHasher, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use rustc_hash::FxBuildHasher;
use tokio_util::sync::CancellationToken;

use crate::{
    Bus, Consumer, Error, Message, Queue, Received, Route, Settle,
    batcher::Batcher,
    publishers::Publishers,
    send::{self, Ordered, PublishOutcome, Rounds},
};
use model::event::{
    Event,
    cloud_event::{attributes_of, placeholder_event},
};

pub(crate) const PREFETCH: u16 = 1_024;
pub(crate) const BATCH: Batcher = Batcher { max: 512, enough: 512, wait: Duration::from_secs(1), linger: Duration::ZERO };
/// An AMQP message id has at most 255 bytes.
const MAX_ID_CHARS: usize = 63;
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// Moves records from `records.intake`, the queue that external publishers feed, to their partitions until cancelled. Retries
/// after an error. Several processes may run this, because the queue has a single active consumer.
pub fn run(bus: Arc<dyn Bus>, publishers: Publishers, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !cancel.is_cancelled() {
            if let Err(error) = session(bus.as_ref(), &publishers, &cancel).await {
                tracing::debug!(%error, "cannot forward the intake queue, will retry");
                model::clock::pause(RETRY_DELAY, &cancel).await;
            }
        }
    })
}

async fn session(bus: &dyn Bus, publishers: &Publishers, cancel: &CancellationToken) -> Result<(), Error> {
    let Some(consumer) = cancel.run_until_cancelled(bus.consume(&Queue::Intake, PREFETCH)).await else { return Ok(()) };
    let mut consumer = consumer?;
    while !cancel.is_cancelled() {
        let batch = BATCH.next(consumer.as_mut(), cancel).await?;
        let batch: Vec<Received> = batch.into_iter().map(|received| publishers.check(received)).collect();
        forward(bus, consumer.as_mut(), &batch, Route::of_record, cancel).await?;
    }
    Ok(())
}

/// Republishes each consumed message unchanged to the destination that `route` chooses, and acknowledges the batch once the bus
/// has stored it. Order is kept per partition key.
///
/// A non-event is forwarded too, so that the router rejects it with an error code. If a message is too large, it is
/// dead-lettered and the rest are requeued.
pub(crate) async fn forward(
    bus: &dyn Bus,
    consumer: &mut dyn Consumer,
    batch: &[Received],
    route: fn(&Event) -> Route,
    cancel: &CancellationToken,
) -> Result<(), Error> {
    if batch.is_empty() {
        return Ok(());
    }
    let mut rounds = Rounds::on(bus, batch.len());
    let ordered = |received: &Received| {
        let event = attributes_of(&received.body).unwrap_or_else(|| placeholder_event(&received.body));
        // A returned message is recognised by its id, and another publisher may have set none.
        let id =
            if received.id.is_empty() { event.id.as_str().chars().take(MAX_ID_CHARS).collect() } else { received.id.clone() };
        let message = Message { route: route(&event), id, body: received.body.clone() };
        Ordered { message, order: FxBuildHasher.hash_one(&event.partitionkey), round: rounds.of(&event) }
    };
    let messages = batch.iter().map(ordered).collect();
    let limit = match send::publish(bus, messages, cancel).await {
        PublishOutcome::All => None,
        PublishOutcome::Stopped => return Ok(()),
        // The broker's limit was lowered after it took the message. The rest of the batch is forwarded again.
        PublishOutcome::TooLarge { limit, .. } => Some(limit),
    };
    let verdict = |received: &Received| match limit {
        None => Settle::Ack,
        Some(limit) if received.body.len() > limit => Settle::Dead,
        Some(_) => Settle::Requeue,
    };
    let verdicts: Vec<_> = batch.iter().map(|received| (received.tag, verdict(received))).collect();
    consumer.settle(&verdicts).await
}
