//! Drains the broker's dead-letter queue into the hub's dead letter table, where operators can see and replay the messages.

use std::{sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use crate::{DeadLetter, State, file};
use bus::{Bus, Queue, Received, Settle, batcher::Batcher};
use db::{Error, Store};
use errors::{Code, Fault};
use ledger::arrival;
use model::event::{
    Event,
    cloud_event::{attributes_of, placeholder_event},
};
use settings::keys::Keys;

/// The broker dead-lettered the message because of its delivery limit, its TTL or a full queue.
pub const BROKER_DEAD_LETTERED: Code = Code::new(5305);

const BATCH: Batcher = Batcher { max: 100, enough: 100, wait: Duration::from_secs(2), linger: Duration::ZERO };
const PAUSE: Duration = Duration::from_secs(5);

/// Moves messages from the broker's dead-letter queue into the hub's dead letter table, where operators can replay them, until
/// cancelled. Retries five seconds after a failure.
pub fn run(bus: Arc<dyn Bus>, store: Store, keys: Keys, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !cancel.is_cancelled() {
            if let Err(reason) = session(bus.as_ref(), &store, &keys, &cancel).await {
                tracing::debug!(reason, "cannot consume the dead-letter queue, will retry");
                model::clock::pause(PAUSE, &cancel).await;
            }
        }
    })
}

async fn session(bus: &dyn Bus, store: &Store, keys: &Keys, cancel: &CancellationToken) -> Result<(), String> {
    let mut consumer = bus.consume(&Queue::Dead, 200).await.map_err(|error| error.to_string())?;
    while !cancel.is_cancelled() {
        let batch = BATCH.next(consumer.as_mut(), cancel).await.map_err(|error| error.to_string())?;
        if batch.is_empty() {
            continue;
        }
        // Keep the consumer during a database outage. Closing it counts as a delivery of each message, and RabbitMQ 4 drops
        // messages from this queue after twenty deliveries.
        let stored = store_dead_letters(store, keys, &batch).await;
        let verdict = if stored.is_ok() { Settle::Ack } else { Settle::Requeue };
        let verdicts: Vec<_> = batch.iter().map(|received| (received.tag, verdict)).collect();
        consumer.settle(&verdicts).await.map_err(|error| error.to_string())?;
        if let Err(error) = stored {
            tracing::warn!(records = batch.len(), %error, "cannot store messages dead-lettered by the broker, will retry");
            model::clock::pause(PAUSE, cancel).await;
        }
    }
    Ok(())
}

/// Stores messages from the broker's dead-letter queue as parked dead letters, and updates the reconciliation counts. It is
/// idempotent: a message stored before a crash is not stored or counted again.
async fn store_dead_letters(store: &Store, keys: &Keys, batch: &[Received]) -> Result<(), Error> {
    let mut entries: Vec<(Event, DeadLetter)> = Vec::with_capacity(batch.len());
    for received in batch {
        let event = attributes_of(&received.body).unwrap_or_else(|| placeholder_event(&received.body));
        let subscription = event.subscription.as_ref().map_or("", |subscription| subscription.as_str()).to_owned();
        let stage = if subscription.is_empty() { "route" } else { "deliver" };
        let message = "the broker dead-lettered the message: too many unacknowledged deliveries, or a queue limit";
        let hint = "remove `message-ttl`, `max-length` and `delivery-limit` from the broker's policies, or check the log, then \
             run `civilhub dead replay`";
        let fault = Fault::new(BROKER_DEAD_LETTERED, message).hint(hint);
        let dead_letter = DeadLetter::of_event(&event, stage, &subscription, State::Parked, vec![fault], &received.body);
        entries.push((event, dead_letter));
    }
    let dead_letters: Vec<DeadLetter> = entries.iter().map(|(_, dead_letter)| dead_letter.clone()).collect();
    let mut tx = store.begin().await?;
    let stored = file(&mut tx, keys, &dead_letters).await?;
    // A record that was never routed must be counted as open here. A delivery has been counted as open since its dispatch.
    let open = |dead_letter: &DeadLetter| i64::from(dead_letter.stage == "route");
    let new: Vec<&(Event, DeadLetter)> = entries.iter().filter(|(_, dead_letter)| stored.ids.contains(&dead_letter.id)).collect();
    let changes: Vec<arrival::Change<'_>> = new.iter().map(|(event, dead_letter)| (event, (open(dead_letter), 1))).collect();
    arrival::add(&mut tx, &changes).await?;
    tx.commit().await
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use async_trait::async_trait;
    use bus::{Confirm, Consumer, Depth, Message, Tag, Topology};

    use super::*;

    /// A queue with one message. Settling it cancels the task.
    #[derive(Clone, Default)]
    struct SingleMessageQueue {
        verdicts: Arc<Mutex<Vec<(Tag, Settle)>>>,
        cancel: CancellationToken,
    }

    #[async_trait]
    impl Bus for SingleMessageQueue {
        async fn declare(&self, _: &Topology) -> Result<(), bus::Error> {
            Ok(())
        }

        async fn publish(&self, _: Vec<Message>) -> Vec<Confirm> {
            Vec::new()
        }

        async fn consume(&self, _: &Queue, _: u16) -> Result<Box<dyn Consumer>, bus::Error> {
            Ok(Box::new(self.clone()))
        }

        async fn depth(&self, _: &Queue) -> Result<Depth, bus::Error> {
            Ok(Depth::default())
        }

        async fn close(&self) {}
    }

    #[async_trait]
    impl Consumer for SingleMessageQueue {
        async fn next(&mut self, _: usize, _: Duration) -> Result<Vec<Received>, bus::Error> {
            Ok(vec![Received { tag: Tag(1), id: "a".to_owned(), body: b"{}".as_slice().into(), redelivered: false, user: None }])
        }

        async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), bus::Error> {
            self.verdicts.lock().unwrap().extend_from_slice(verdicts);
            self.cancel.cancel();
            Ok(())
        }
    }

    /// Closing the consumer counts as a delivery, and RabbitMQ 4 drops a message after twenty.
    #[tokio::test]
    async fn database_failure_requeues_without_closing_the_consumer() {
        let dir = tempfile::tempdir().unwrap();
        // The database has no tables.
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        let queue = SingleMessageQueue::default();
        assert_eq!(session(&queue, &store, &Keys::dry_run(), &queue.cancel).await, Ok(()));
        assert_eq!(*queue.verdicts.lock().unwrap(), [(Tag(1), Settle::Requeue)]);
    }
}
