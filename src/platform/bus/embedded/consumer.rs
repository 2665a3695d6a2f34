//! A consumer of one queue of the embedded bus.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;

use super::{
    core::Core,
    queue::{Queue, ReadPlan},
    request::Request,
    storage::{ReadMessage, damaged},
};
use crate::{Consumer, Error, Received, Settle, Tag};

/// Soft limit on the total body size of one fetch, in bytes.
const FETCH_BYTES: usize = 4 << 20;
/// How far ahead the persisted delivery mark is set. It takes one sync per this many messages.
const MARK_AHEAD: u64 = 8_192;

/// A consumer of the embedded bus. Dropping it requeues its unacknowledged messages.
pub(super) struct EmbeddedConsumer {
    core: Arc<Core>,
    queue: Arc<Queue>,
    id: u64,
    prefetch: usize,
}

impl EmbeddedConsumer {
    pub(super) fn new(core: Arc<Core>, queue: Arc<Queue>, prefetch: u16) -> Self {
        let id = core.next_consumer();
        queue.join(id);
        Self { core, queue, id, prefetch: usize::from(prefetch.max(1)) }
    }

    /// Reads up to `max` messages that are available now, and marks them as delivered to this consumer and unacknowledged.
    /// Returns none if the queue is empty, the prefetch limit is reached, or another consumer is the active one.
    async fn take(&self, max: usize) -> Result<Vec<Received>, Error> {
        let _reading = self.queue.reading.lock().await;
        let ReadPlan { wanted, delivery_mark } = self.queue.plan(self.id, max, self.prefetch);
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let messages = self.read(wanted).await.inspect_err(|error| {
            // Fail the bus, because every further read would hit the same corruption.
            if matches!(error, Error::Damaged(_)) {
                self.core.registry.fail_with(error.clone());
            }
        })?;
        let upto = messages.last().map_or(0, |found| found.sequence + 1);
        if upto > delivery_mark {
            self.core
                .send_to_writer(|reply| Request::AdvanceMark { queue: Arc::clone(&self.queue), upto: upto + MARK_AHEAD, reply })
                .await?;
        }
        // No await from here on, which makes this cancellation-safe: a future dropped earlier has leased nothing.
        let mut state = self.queue.state();
        let received = messages.into_iter().map(|ReadMessage { sequence, run, message }| {
            let redelivered = state.lease(sequence, run, self.id);
            Received { tag: Tag(sequence), id: message.id, body: message.body, redelivered, user: None }
        });
        Ok(received.collect())
    }

    /// Reads the messages with the `wanted` queue sequence numbers from disk: at least the first, and more up to about 4 MiB.
    /// Nobody else can acknowledge a message that is about to be delivered, so finding none means corruption.
    async fn read(&self, wanted: Vec<u64>) -> Result<Vec<ReadMessage>, Error> {
        let queue = self.queue.id;
        let found = self.core.read(move |storage| storage.read(queue, &wanted, FETCH_BYTES)).await?;
        if found.is_empty() { Err(damaged("a queue")) } else { Ok(found) }
    }
}

#[async_trait]
impl Consumer for EmbeddedConsumer {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
        let end = Instant::now() + wait;
        let queue = Arc::clone(&self.queue);
        loop {
            // Register for the notification before checking, so that a message arriving in between is not missed.
            let mut notified = std::pin::pin!(queue.changed.notified());
            notified.as_mut().enable();
            self.core.registry.check()?;
            let received = self.take(max).await?;
            let remaining = end.saturating_duration_since(Instant::now());
            if !received.is_empty() || remaining.is_zero() || tokio::time::timeout(remaining, notified).await.is_err() {
                return Ok(received);
            }
        }
    }

    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error> {
        self.core.registry.check()?;
        let tags = |wanted: Settle| verdicts.iter().filter(move |(_, verdict)| *verdict == wanted).map(|(tag, _)| tag.0);
        let (acks, dead): (Vec<u64>, Vec<u64>) = (tags(Settle::Ack).collect(), tags(Settle::Dead).collect());
        tags(Settle::Requeue).for_each(|sequence| self.queue.state().requeue(sequence, self.id));
        // Wake the waiting consumers, because there is prefetch room or a requeued message.
        self.queue.changed.notify_waiters();
        if acks.is_empty() && dead.is_empty() {
            return Ok(());
        }
        let (queue, consumer) = (Arc::clone(&self.queue), self.id);
        self.core.send_to_writer(|reply| Request::Settle { queue, consumer, acks, dead, reply }).await
    }
}

impl Drop for EmbeddedConsumer {
    fn drop(&mut self) {
        self.queue.leave(self.id);
    }
}
