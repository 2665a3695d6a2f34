//! [`MeteredBus`]: a metering wrapper for either bus backend. It counts the messages that leave each queue and the failed
//! confirms, and tracks whether publishing works.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use async_trait::async_trait;

use super::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Received, Settle, Tag, Topology};
use telemetry::{
    passive_health::{HealthStatus, PassiveHealth},
    record,
};

/// How long a confirm counts as proof that publishing works. Without traffic, a small probe is sent at this interval.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// The number of messages that this process has acknowledged or dead-lettered per queue, since the last [`Self::take`].
#[derive(Debug, Default)]
pub struct SettledCounts(Mutex<BTreeMap<String, u64>>);

impl SettledCounts {
    /// Returns how many messages were acknowledged or dead-lettered, by queue name, and resets the counts to zero.
    pub fn take(&self) -> BTreeMap<String, u64> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Adds `messages` to a queue's count of acknowledged or dead-lettered messages. Callers also use it to put back counts
    /// that they took but could not store.
    pub fn add(&self, queue: &str, messages: u64) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match counts.get_mut(queue) {
            Some(count) => *count += messages,
            None => drop(counts.insert(queue.to_owned(), messages)),
        }
    }
}

/// A bus wrapper that records metrics and publishing health.
pub struct MeteredBus {
    inner: Arc<dyn Bus>,
    settled: Arc<SettledCounts>,
    publishing: PassiveHealth,
}

impl MeteredBus {
    /// Wraps the bus `inner`. Messages that its consumers acknowledge or dead-letter are counted per queue in `settled`.
    pub fn new(inner: Arc<dyn Bus>, settled: Arc<SettledCounts>) -> Self {
        Self { inner, settled, publishing: PassiveHealth::default() }
    }

    fn record_health(&self, confirms: &[Confirm]) {
        if confirms.contains(&Confirm::Nacked) {
            self.publishing.refused();
        } else if confirms.iter().any(|confirm| *confirm != Confirm::Stored) {
            self.publishing.failed();
        } else if !confirms.is_empty() {
            self.publishing.worked();
        }
    }
}

#[async_trait]
impl Bus for MeteredBus {
    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        self.inner.declare(topology).await
    }

    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        let confirms = self.inner.publish(batch).await;
        record::confirms_failed(confirms.iter().filter_map(Confirm::failure));
        self.record_health(&confirms);
        confirms
    }

    fn is_atomic(&self) -> bool {
        self.inner.is_atomic()
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        let inner = self.inner.consume(queue, prefetch).await?;
        Ok(Box::new(MeteredConsumer { inner, queue: queue.name(), settled: Arc::clone(&self.settled) }))
    }

    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        self.inner.depth(queue).await
    }

    fn held(&self, queue: &Queue) -> u64 {
        self.inner.held(queue)
    }

    async fn remove_if_unused(&self, queue: &Queue) -> Result<bool, Error> {
        self.inner.remove_if_unused(queue).await
    }

    async fn read_marker(&self) -> Result<Option<Vec<u8>>, Error> {
        self.inner.read_marker().await
    }

    async fn write_marker(&self, value: &[u8]) -> Result<(), Error> {
        self.inner.write_marker(value).await
    }

    async fn takes_messages(&self) -> Result<(), Error> {
        self.inner.depth(&Queue::Records(0)).await?;
        match self.publishing.status(PROBE_INTERVAL) {
            HealthStatus::Healthy => return Ok(()),
            HealthStatus::Rejecting => return Err(self.inner.refusal()),
            HealthStatus::Unknown => {}
        }
        let result = self.inner.takes_messages().await;
        if result.is_ok() {
            self.publishing.worked();
        }
        result
    }

    async fn close(&self) {
        self.inner.close().await;
    }
}

struct MeteredConsumer {
    inner: Box<dyn Consumer>,
    queue: String,
    settled: Arc<SettledCounts>,
}

#[async_trait]
impl Consumer for MeteredConsumer {
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
        self.inner.next(max, wait).await
    }

    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error> {
        self.inner.settle(verdicts).await?;
        let count = verdicts.iter().filter(|(_, settle)| *settle != Settle::Requeue).count();
        if count > 0 {
            self.settled.add(&self.queue, count as u64);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Route, embedded::EmbeddedBus};

    #[tokio::test]
    async fn counts_settled_messages_but_not_requeued_ones() {
        let folder = tempfile::tempdir().unwrap();
        let settled = Arc::new(SettledCounts::default());
        let bus = MeteredBus::new(EmbeddedBus::open(folder.path()).unwrap(), Arc::clone(&settled));
        let queue = Queue::Deliver("bank".into());
        bus.declare(&Topology { partitions: 1, subscriptions: vec!["bank".into()] }).await.unwrap();
        let message =
            |id: &str| Message { route: Route::Deliver("bank".into()), id: id.to_owned(), body: b"{}".as_slice().into() };
        assert_eq!(
            bus.publish(vec![message("a"), message("b"), message("c")]).await,
            [Confirm::Stored, Confirm::Stored, Confirm::Stored]
        );
        let mut consumer = bus.consume(&queue, 10).await.unwrap();
        let got = consumer.next(3, Duration::from_secs(5)).await.unwrap();
        let verdicts: Vec<_> = got.iter().map(|received| received.tag).zip([Settle::Ack, Settle::Ack, Settle::Requeue]).collect();
        consumer.settle(&verdicts).await.unwrap();
        assert_eq!(settled.take(), BTreeMap::from([("deliver.bank".to_owned(), 2)]));
        assert_eq!(settled.take(), BTreeMap::new());
        settled.add("deliver.bank", 2);
        settled.add("deliver.bank", 1);
        assert_eq!(settled.take()["deliver.bank"], 3);
        assert!(bus.takes_messages().await.is_ok());
        bus.close().await;
        assert!(bus.takes_messages().await.is_err(), "a recent success must not hide that the bus is closed");
    }

    #[tokio::test]
    async fn nack_reports_the_bus_as_blocked() {
        let folder = tempfile::tempdir().unwrap();
        let bus = MeteredBus::new(EmbeddedBus::open(folder.path()).unwrap(), Arc::default());
        bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
        assert!(bus.takes_messages().await.is_ok(), "without a recent publish, the bus is probed");
        bus.record_health(&[Confirm::Stored, Confirm::Nacked]);
        std::assert_matches!(bus.takes_messages().await, Err(Error::Blocked(_)));
        bus.close().await;
    }
}
