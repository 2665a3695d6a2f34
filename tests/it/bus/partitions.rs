//! The hub chooses each record's partition, also for records from other publishers and from an older version.

use std::collections::BTreeMap;

use bus::{Bus, Confirm, Message, Queue, Settle, intake, rabbit::RabbitBus};
use lapin::{
    BasicProperties, Channel, Connection, ConnectionProperties, ExchangeKind,
    options::{
        BasicPublishOptions, ConfirmSelectOptions, ExchangeBindOptions, ExchangeDeclareOptions, QueueBindOptions,
        QueueDeclareOptions, QueueDeleteOptions,
    },
    types::{AMQPValue, FieldTable},
};
use model::event::{Event, cloud_event::attributes_of};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::{PARTITIONS, SHORT, WAIT, options, publish_all, records, remove_queues, settle_as, topology};
use crate::support::{
    broker::Broker,
    events::source_event,
    eventually,
    hub::{Backends, HubFolder, HubPlan},
};

const KEYS: u32 = 200;

/// Returns one version of every key.
fn events(version: i64) -> Vec<Event> {
    let event = |key: u32| {
        source_event("toy", "person", (&format!("k{key}"), version), "2017-07-03T09:00:00+08:00", json!({ "version": version }))
    };
    (0..KEYS).map(event).collect()
}

async fn publish_as_hub(bus: &dyn Bus, version: i64) {
    publish_all(bus, events(version).iter().map(Message::record).collect()).await;
}

/// Another program's connection to the broker.
struct Publisher {
    channel: Channel,
    prefix: String,
    _connection: Connection,
}

impl Publisher {
    async fn connect(url: &str, prefix: &str) -> Self {
        let connection = Connection::connect(url, ConnectionProperties::default()).await.unwrap();
        let channel = connection.create_channel().await.unwrap();
        channel.confirm_select(ConfirmSelectOptions::default()).await.unwrap();
        Self { channel, prefix: prefix.to_owned(), _connection: connection }
    }

    /// Publishes one version of every key to the exchange `records`, as the manual of version 0.2 describes.
    async fn publish(&self, version: i64) {
        let mut confirms = Vec::new();
        for event in events(version) {
            let mut headers = FieldTable::default();
            headers.insert("partitionkey".into(), AMQPValue::LongString(event.partitionkey.as_str().into()));
            let properties = BasicProperties::default().with_delivery_mode(2).with_headers(headers);
            let (exchange, body) = (format!("{}records", self.prefix), event.to_bytes());
            let sent = self.channel.basic_publish(exchange.into(), "x".into(), BasicPublishOptions::default(), &body, properties);
            confirms.push(sent.await.unwrap());
        }
        for confirm in confirms {
            assert!(confirm.await.unwrap().is_ack());
        }
    }

    /// Rebinds the declared partitions as version 0.2 had them: behind a consistent-hash exchange, with no intake queue.
    async fn declare_hash_ring(&self) {
        let named = |name: &str| format!("{}{name}", self.prefix);
        let (channel, mut hash) = (&self.channel, FieldTable::default());
        hash.insert("hash-header".into(), AMQPValue::LongString("partitionkey".into()));
        let kind = ExchangeKind::Custom("x-consistent-hash".into());
        let durable = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
        let (ring, records, none) = (named("partitions"), named("records"), FieldTable::default);
        channel.exchange_declare(ring.as_str().into(), kind, durable, hash).await.unwrap();
        channel
            .exchange_bind(ring.as_str().into(), records.into(), "#".into(), ExchangeBindOptions::default(), none())
            .await
            .unwrap();
        channel.queue_delete(named("records.intake").into(), QueueDeleteOptions::default()).await.unwrap();
        for partition in 0..PARTITIONS {
            let queue = named(&format!("records.{partition}"));
            channel
                .queue_bind(queue.into(), ring.as_str().into(), "10".into(), QueueBindOptions::default(), none())
                .await
                .unwrap();
        }
    }

    async fn has_queue(&self, url: &str, name: &str) -> bool {
        let (other, passive) =
            (Self::connect(url, "").await, QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() });
        other.channel.queue_declare(format!("{}{name}", self.prefix).into(), passive, FieldTable::default()).await.is_ok()
    }
}

/// Empties the partitions. Checks that every key is in one of them, with the versions 1 to `versions` in order.
async fn assert_keys_are_in_order(bus: &dyn Bus, versions: i64) {
    let mut found = BTreeMap::<String, Vec<(u16, i64)>>::new();
    for partition in 0..PARTITIONS {
        let mut consumer = bus.consume(&Queue::Records(partition), 2_000).await.unwrap();
        let mut batch = consumer.next(2_000, WAIT).await.unwrap();
        assert!(!batch.is_empty(), "partition {partition} is unused");
        while !batch.is_empty() {
            for event in batch.iter().filter_map(|received| attributes_of(&received.body)) {
                found.entry(event.subject).or_default().push((partition, event.sequence));
            }
            consumer.settle(&settle_as(&batch, Settle::Ack)).await.unwrap();
            let is_empty = bus.depth(&Queue::Records(partition)).await.unwrap().ready == 0;
            batch = consumer.next(2_000, if is_empty { 4 * SHORT } else { WAIT }).await.unwrap();
        }
    }
    assert_eq!(found.len(), KEYS as usize);
    for (key, seen) in found {
        assert_eq!(seen, (1..=versions).map(|version| (seen[0].0, version)).collect::<Vec<_>>(), "{key}");
    }
}

/// RabbitMQ 3.10 to 4.1 rebuild a consistent-hash ring in another order when they restart. This broker has no plugin at all.
#[tokio::test(flavor = "multi_thread")]
async fn a_key_keeps_its_partition_across_a_broker_restart() {
    let broker = Broker::bare().await;
    let bus = RabbitBus::connect(options(broker.url())).await.unwrap();
    bus.leave_hash_ring(&topology()).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    broker.sync().await;
    publish_as_hub(&*bus, 1).await;
    broker.kill().await;
    broker.start().await;
    // These messages are not events. Their keys reach every partition.
    let probes = || (0..32).flat_map(|key| records(&format!("probe{key}"), 0..1)).collect();
    let is_ready = async || bus.publish(probes()).await.iter().all(|confirm| *confirm == Confirm::Stored);
    eventually(6 * WAIT, "every partition takes messages again", is_ready).await;
    eventually(6 * WAIT, "the bus has reconnected", async || bus.depth(&Queue::Records(0)).await.is_ok()).await;
    publish_as_hub(&*bus, 2).await;
    assert_keys_are_in_order(&*bus, 2).await;
    bus.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_other_publishers_reach_the_partition_of_their_key_in_order() {
    let url = Broker::shared().await;
    let options = options(&url);
    let publisher = Publisher::connect(&url, &options.prefix).await;
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    publish_as_hub(&*bus, 1).await;
    for version in 2..=4 {
        publisher.publish(version).await;
    }
    let cancel = CancellationToken::new();
    let forwarder = tokio::spawn(intake::run(bus.clone(), bus::publishers::Publishers::default(), cancel.clone()));
    let is_forwarded = async || {
        let mut ready = 0;
        for partition in 0..PARTITIONS {
            ready += bus.depth(&Queue::Records(partition)).await.unwrap().ready;
        }
        ready >= u64::from(4 * KEYS) && bus.depth(&Queue::Intake).await.unwrap() == bus::Depth::default()
    };
    eventually(3 * WAIT, "the intake queue is forwarded", is_forwarded).await;
    cancel.cancel();
    forwarder.await.unwrap();
    assert_keys_are_in_order(&*bus, 4).await;
    bus.close().await;
    remove_queues(&url, &publisher.prefix).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_version_0_2_left_waiting_stay_ahead_of_newer_ones() {
    let url = Broker::shared().await;
    let options = options(&url);
    let publisher = Publisher::connect(&url, &options.prefix).await;
    let old = RabbitBus::connect(options.clone()).await.unwrap();
    old.declare(&topology()).await.unwrap();
    old.close().await;
    publisher.declare_hash_ring().await;
    for version in 1..=3 {
        publisher.publish(version).await;
    }

    // Two processes start together, and each may publish as soon as its own call returns.
    let start = async || {
        let bus = RabbitBus::connect(options.clone()).await.unwrap();
        bus.leave_hash_ring(&topology()).await.unwrap();
        assert!(!publisher.has_queue(&url, "deliver.upgrade.records").await, "the conversion has not finished");
        bus
    };
    let (first, second) = tokio::join!(Box::pin(start()), Box::pin(start()));
    second.declare(&topology()).await.unwrap();
    publish_as_hub(&*second, 4).await;
    assert_keys_are_in_order(&*first, 4).await;

    publisher.publish(5).await;
    let is_waiting = async || first.depth(&Queue::Intake).await.unwrap().ready == u64::from(KEYS);
    eventually(WAIT, "they wait in the intake queue", is_waiting).await;
    assert_eq!(first.depth(&Queue::Records(0)).await.unwrap().ready, 0, "the hash exchange is gone");
    first.close().await;
    second.close().await;
    remove_queues(&url, &publisher.prefix).await;
}

/// The records do not fit their schema, so each one that reaches the router becomes a dead letter.
#[tokio::test(flavor = "multi_thread")]
async fn the_router_role_routes_records_of_other_publishers() {
    let (dir, backends) = (tempfile::tempdir().unwrap(), Backends::servers().await);
    let Backends::Servers { amqp, prefix, .. } = backends.clone() else { unreachable!("these are servers") };
    let (dibao, stub) = (dir.path().join("dibao.db"), "http://127.0.0.1:9/events".to_owned());
    let hub = HubFolder::write(HubPlan { dir: dir.path(), backends, dibao: &dibao, stub, rate: 0 });
    let route = async || {
        let done = hub.run(&["serve", "router", "--once"]).await;
        assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    };
    route().await;
    Publisher::connect(&amqp, &prefix).await.publish(1).await;
    route().await;
    let rejected = hub.json(&["dead", "list", "--state", "rejected", "--limit", "1000", "-o", "json"]).await;
    assert_eq!(rejected.as_array().unwrap().len(), KEYS as usize, "{rejected}");
}
