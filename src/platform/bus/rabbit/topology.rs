//! Declares the exchanges and queues on the broker.
//!
//! ```text
//! <prefix>deliver (direct) -records.<n>-> <prefix>records.<n>, and likewise records.priority
//! <prefix>deliver (direct) -<subscription>-> <prefix>deliver.<subscription>
//! <prefix>records (topic) -#-> <prefix>records.intake
//! every queue, on reject or too many deliveries -> <prefix>dead (fanout) -> <prefix>dead
//! ```
//!
//! The hub addresses each queue directly. Only other programs publish to the topic exchange. Adding partitions moves keys, so
//! drain the queues first, or a moved key briefly loses its ordering.

use std::time::Duration;

use lapin::{
    ExchangeKind,
    options::{ExchangeDeclareOptions, QueueBindOptions, QueueDeclareOptions},
    types::{AMQPValue, FieldTable},
};

use super::live::{Channel, with_timeout};
use crate::{Error, Queue, Topology};

/// Number of deliveries after which the broker dead-letters a message. It is practically unlimited, because the hub's own
/// attempt counter detects poison messages.
///
/// The broker counts a delivery for every message in a prefetch buffer when a hub stops. A low limit would dead-letter good
/// messages if a hub restarts often while a receiver is unavailable. It must be set, because newer brokers default to a low
/// limit.
const DELIVERY_LIMIT: i32 = 1_000_000;

/// Routing key for health probes. No queue is bound to it.
pub(super) const NOWHERE_KEY: &str = "records.nowhere";

/// The prefixed names of exchanges and queues. The prefix separates tenants and tests on one broker.
#[derive(Clone)]
pub(super) struct Names {
    prefix: String,
}

impl Names {
    pub(super) fn new(prefix: &str) -> Self {
        Self { prefix: prefix.to_owned() }
    }

    pub(super) fn queue(&self, queue: &Queue) -> String {
        format!("{}{}", self.prefix, queue.name())
    }

    pub(super) fn records(&self) -> String {
        format!("{}records", self.prefix)
    }

    pub(super) fn deliver(&self) -> String {
        format!("{}deliver", self.prefix)
    }

    pub(super) fn marker(&self) -> String {
        format!("{}marker", self.prefix)
    }

    pub(super) fn owner(&self) -> String {
        format!("{}owner", self.prefix)
    }

    /// Returns `<prefix>partitions`, the name of the consistent-hash exchange that version 0.2 and earlier used to partition
    /// records.
    pub(super) fn hash_exchange(&self) -> String {
        format!("{}partitions", self.prefix)
    }

    fn dead(&self) -> String {
        format!("{}dead", self.prefix)
    }

    /// Returns the exchange that feeds `queue`, and the routing key of its binding. Record partitions and partner queues share
    /// one exchange. Their routing keys cannot collide, because no partner can be named like a partition.
    pub(super) fn binding(&self, queue: &Queue) -> (String, String) {
        match queue {
            Queue::Records(_) => (self.deliver(), queue.name()),
            Queue::Intake => (self.records(), "#".to_owned()),
            Queue::Deliver(subscription) => (self.deliver(), subscription.to_string()),
            Queue::Dead => (self.dead(), String::new()),
        }
    }

    /// Declares all exchanges, queues and bindings. `limit` is the timeout of each request.
    pub(super) async fn declare(&self, channel: &Channel, topology: &Topology, limit: Duration) -> Result<(), Error> {
        let declare = Declare { channel, limit };
        declare.exchange(&self.dead(), ExchangeKind::Fanout, FieldTable::default()).await?;
        declare.queue(&self.dead(), quorum()).await?;
        declare.bind(&self.dead(), &self.dead(), "").await?;

        declare.exchange(&self.records(), ExchangeKind::Topic, FieldTable::default()).await?;
        declare.exchange(&self.deliver(), ExchangeKind::Direct, FieldTable::default()).await?;
        let records = Queue::records(topology.partitions).chain([Queue::Intake]).filter(|_| topology.partitions > 0);
        let queues: Vec<Queue> = records.chain(topology.subscriptions.iter().cloned().map(Queue::Deliver)).collect();
        for queue in queues {
            let (name, (exchange, key)) = (self.queue(&queue), self.binding(&queue));
            declare.queue(&name, self.work_queue_arguments()).await?;
            declare.bind(&name, &exchange, &key).await?;
        }
        Ok(())
    }

    /// Returns the declare arguments of a queue that the hub processes: a quorum queue with a single active consumer, a
    /// delivery limit and a dead-letter exchange. Dead-lettering is at-least-once, which the broker supports only with the
    /// `reject-publish` overflow mode.
    fn work_queue_arguments(&self) -> FieldTable {
        let mut arguments = quorum();
        for (name, value) in [
            ("x-dead-letter-exchange", self.dead().as_str()),
            ("x-dead-letter-strategy", "at-least-once"),
            ("x-overflow", "reject-publish"),
        ] {
            arguments.insert(name.into(), AMQPValue::LongString(value.into()));
        }
        arguments.insert("x-delivery-limit".into(), AMQPValue::LongInt(DELIVERY_LIMIT));
        // One process at a time serves a partition or a receiver, which preserves the order per citizen or case.
        arguments.insert("x-single-active-consumer".into(), AMQPValue::Boolean(true));
        arguments
    }
}

fn quorum() -> FieldTable {
    let mut arguments = FieldTable::default();
    arguments.insert("x-queue-type".into(), AMQPValue::LongString("quorum".into()));
    arguments
}

/// Sends declarations on a channel one at a time, each with a timeout.
struct Declare<'a> {
    channel: &'a Channel,
    limit: Duration,
}

impl Declare<'_> {
    async fn exchange(&self, name: &str, kind: ExchangeKind, arguments: FieldTable) -> Result<(), Error> {
        let options = ExchangeDeclareOptions { durable: true, ..ExchangeDeclareOptions::default() };
        with_timeout(self.limit, self.channel.exchange_declare(name.into(), kind, options, arguments)).await
    }

    async fn queue(&self, name: &str, arguments: FieldTable) -> Result<(), Error> {
        let options = QueueDeclareOptions { durable: true, ..QueueDeclareOptions::default() };
        with_timeout(self.limit, self.channel.queue_declare(name.into(), options, arguments)).await.map(drop)
    }

    async fn bind(&self, queue: &str, exchange: &str, key: &str) -> Result<(), Error> {
        let options = QueueBindOptions::default();
        with_timeout(
            self.limit,
            self.channel.queue_bind(queue.into(), exchange.into(), key.into(), options, FieldTable::default()),
        )
        .await
    }
}
