//! One test suite for both bus backends, plus failures that are specific to a broker.

use std::{sync::Arc, time::Duration};

use bus::{
    Bus, Confirm, Consumer, Message, Queue, Received, Route, Settle, Tag, Topology,
    embedded::EmbeddedBus,
    rabbit::{RabbitBus, RabbitOptions},
};
use bytes::Bytes;
use model::event::{PartitionKey, SubscriptionId};
use tempfile::TempDir;

use crate::support::{broker::Broker, logs, unique};

mod backlog;
mod crash;
mod cut_off;
mod faults;
mod network;
mod packing;
mod partitions;
mod shared;
mod tls;

/// Long enough for any expected message to arrive.
const WAIT: Duration = Duration::from_secs(10);
/// Long enough to see that nothing comes.
const SHORT: Duration = Duration::from_millis(500);
const PARTITIONS: u16 = 4;

/// A bus of one test, with `PARTITIONS` partitions and the subscription `lake`.
struct Fixture {
    bus: Arc<dyn Bus>,
    backend: BusBackend,
}

/// The resources to clean up after the bus is closed.
enum BusBackend {
    Folder(TempDir),
    Broker { url: String, prefix: String },
}

impl Fixture {
    async fn embedded() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let bus = EmbeddedBus::open(dir.path()).unwrap();
        Self::declared(bus, BusBackend::Folder(dir)).await
    }

    async fn rabbit() -> Self {
        let url = Broker::shared().await;
        let options = options(&url);
        let prefix = options.prefix.clone();
        let bus = RabbitBus::connect(options).await.unwrap();
        Self::declared(bus, BusBackend::Broker { url, prefix }).await
    }

    async fn declared(bus: Arc<dyn Bus>, backend: BusBackend) -> Self {
        bus.declare(&topology()).await.unwrap();
        bus.declare(&topology()).await.unwrap();
        Self { bus, backend }
    }

    /// Closes the bus and deletes its queues, because leftover quorum queues slow the broker down.
    async fn finish(self) {
        self.bus.close().await;
        match self.backend {
            BusBackend::Folder(dir) => dir.close().unwrap(),
            BusBackend::Broker { url, prefix } => remove_queues(&url, &prefix).await,
        }
    }
}

async fn remove_queues(url: &str, prefix: &str) {
    let connection = lapin::Connection::connect(url, lapin::ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    let records = Queue::records(PARTITIONS).chain([Queue::Intake]);
    for queue in records.chain([lake_queue(), Queue::Deliver("bank".into()), Queue::Dead]) {
        let name = format!("{prefix}{}", queue.name());
        channel.queue_delete(name.into(), lapin::options::QueueDeleteOptions::default()).await.unwrap();
    }
    for exchange in ["records", "deliver", "dead"] {
        let name = format!("{prefix}{exchange}");
        channel.exchange_delete(name.into(), lapin::options::ExchangeDeleteOptions::default()).await.unwrap();
    }
    connection.close(200, "bye".into()).await.unwrap();
}

/// Uses short timeouts to keep failure tests fast.
fn options(url: &str) -> RabbitOptions {
    logs();
    RabbitOptions {
        prefix: format!("{}.", unique("test")),
        confirm_timeout: Duration::from_secs(5),
        connect_timeout: Duration::from_secs(5),
        call_timeout: Duration::from_secs(5),
        heartbeat: Duration::from_secs(5),
        ..RabbitOptions::new(url)
    }
}

fn topology() -> Topology {
    Topology { partitions: PARTITIONS, subscriptions: vec![lake()] }
}

fn lake() -> SubscriptionId {
    SubscriptionId::from("lake")
}

fn lake_queue() -> Queue {
    Queue::Deliver(lake())
}

/// Numbered messages of 1 KiB for the subscription `lake`.
fn deliveries(numbers: std::ops::Range<u32>) -> Vec<Message> {
    let body = Bytes::from(vec![b'x'; 1_024]);
    numbers.map(|number| Message { route: Route::Deliver(lake()), id: number.to_string(), body: body.clone() }).collect()
}

/// Numbered messages of one partition key.
fn records(key: &str, numbers: std::ops::Range<u32>) -> Vec<Message> {
    let route = |_| Route::Records { topic: "person.220102.upsert".into(), key: PartitionKey::from(key) };
    numbers
        .map(|number| Message { route: route(number), id: format!("{key}:{number}"), body: Bytes::from_static(b"{}") })
        .collect()
}

async fn publish_all(bus: &dyn Bus, batch: Vec<Message>) {
    let stored = vec![Confirm::Stored; batch.len()];
    assert_eq!(bus.publish(batch).await, stored);
}

/// Receives until `count` messages are there or nothing more comes.
async fn receive(consumer: &mut dyn Consumer, count: usize) -> Vec<Received> {
    let mut all = Vec::new();
    while all.len() < count {
        let some = consumer.next(count - all.len(), WAIT).await.unwrap();
        if some.is_empty() {
            break;
        }
        all.extend(some);
    }
    all
}

fn ids(received: &[Received]) -> Vec<&str> {
    received.iter().map(|message| message.id.as_str()).collect()
}

fn settle_as(received: &[Received], verdict: Settle) -> Vec<(Tag, Settle)> {
    received.iter().map(|message| (message.tag, verdict)).collect()
}
