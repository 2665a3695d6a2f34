//! The message bus: durable queues with batched publisher confirms. Two backends (RabbitMQ and embedded) share one trait and
//! one test suite.
//!
//! Publishing is at-least-once. Only [`Confirm::Stored`] is success. After a nack, a returned message, a timeout or a closed
//! channel, the caller retries. Message IDs are derived from the content, so a duplicate is harmless. Only a
//! [`Confirm::TooLarge`] message is not retried: the caller dead-letters it.
//!
//! The bus carries records to the routers. The partitions `records.<n>` each have a single active consumer, and the publisher
//! chooses one by the hash of the partition key. The extra partition `records.priority` carries records that must not wait
//! behind bulk loads ([`Route::is_priority`]).
//!
//! The hub keeps its `deliver.<subscription>` queues in the database, in the `outbox` crate, which shares this crate's types.
//! The bus has such queues only during an upgrade and in benchmarks.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use self::error::{has_different_arguments, is_limit, is_out_of_files};
use model::event::SubscriptionId;

pub mod batcher;
pub mod buffer;
pub mod embedded;
mod error;
pub mod gather;
pub mod intake;
mod message;
pub mod metered;
pub mod pack;
pub mod packing;
mod partition;
pub mod publishers;
pub mod rabbit;
pub mod send;

pub use error::{
    BLOCKED, DAMAGED, Error, FOREIGN, GONE, QUEUE_REFUSES, RAISE_LIMIT, REFUSED, STORAGE, TOO_LARGE, UNREACHABLE, too_large,
};
pub use message::{Confirm, Message, Route};
pub use partition::{SHARDS, shard_of};

/// The partition number of `records.priority`, whose records overtake all others.
pub const PRIORITY: u16 = u16::MAX;

/// One queue of the hub.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Queue {
    Records(u16),
    /// Records from publishers outside the hub, which [`intake`] moves to their partitions. Only RabbitMQ has this queue.
    Intake,
    Deliver(SubscriptionId),
    /// The dead-letter queue, where [`Settle::Dead`] puts messages.
    Dead,
}

impl Queue {
    /// Returns all record queues: the given number of partitions and the priority partition.
    pub fn records(partitions: u16) -> impl Iterator<Item = Self> {
        (0..partitions).chain([PRIORITY]).map(Self::Records)
    }

    /// Returns the queue name: `records.<n>`, `records.priority`, `records.intake`, `deliver.<subscription>` or `dead`.
    pub fn name(&self) -> String {
        match self {
            Self::Records(PRIORITY) => "records.priority".to_owned(),
            Self::Records(partition) => format!("records.{partition}"),
            Self::Intake => "records.intake".to_owned(),
            Self::Deliver(subscription) => format!("deliver.{subscription}"),
            Self::Dead => "dead".to_owned(),
        }
    }

    /// Parses a queue name as returned by [`Self::name`]. Returns `None` for any other string.
    pub fn parse(name: &str) -> Option<Self> {
        if name == "dead" {
            return Some(Self::Dead);
        }
        match name.split_once('.')? {
            ("records", "priority") => Some(Self::Records(PRIORITY)),
            ("records", "intake") => Some(Self::Intake),
            ("records", partition) => partition.parse().ok().map(Self::Records),
            ("deliver", subscription) if !subscription.is_empty() => Some(Self::Deliver(subscription.into())),
            _ => None,
        }
    }
}

/// The queues that must exist.
#[derive(Debug, Clone, Default)]
pub struct Topology {
    /// Number of `records.<n>` partitions.
    pub partitions: u16,
    pub subscriptions: Vec<SubscriptionId>,
}

/// The number of messages in a queue.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Depth {
    /// Messages waiting to be delivered. Each may contain [several records](packing).
    pub ready: u64,
    /// Messages delivered to a consumer and not yet acknowledged.
    pub unsettled: u64,
}

/// The delivery tag that identifies a received message until it is settled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Tag(pub u64);

/// One received message.
#[derive(Debug, Clone)]
pub struct Received {
    pub tag: Tag,
    pub id: String,
    pub body: Bytes,
    /// The message was delivered before and not acknowledged, because a consumer died or requeued it.
    pub redelivered: bool,
    /// The AMQP `user-id` property. RabbitMQ accepts it only if it names the user who published the message.
    pub user: Option<String>,
}

/// A consumer's verdict on a received message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settle {
    /// Acknowledge the message, which removes it from the queue.
    Ack,
    /// Requeue the message. It is delivered again with the redelivered flag, before newer messages.
    Requeue,
    /// Move the message to the dead-letter queue `dead`.
    Dead,
}

/// The message bus. It is shared behind an `Arc` and reconnects automatically.
#[async_trait]
pub trait Bus: Send + Sync {
    /// Creates the queues of `topology` that do not exist yet. Idempotent.
    async fn declare(&self, topology: &Topology) -> Result<(), Error>;

    /// Publishes a batch with pipelined confirms. Returns one confirmation per message, in order. It waits for as long as
    /// confirms keep arriving, and gives up when they stop for the backend's own timeout.
    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm>;

    /// Returns whether this backend stores all messages of a published batch that go to one queue, or none of them. If so, no
    /// message can overtake an earlier one that is retried.
    fn is_atomic(&self) -> bool {
        false
    }

    /// Starts a consumer with at most `prefetch` unacknowledged messages.
    ///
    /// `records.<n>` and `deliver.<subscription>` have a single active consumer. The next one takes over when it is dropped
    /// or dies.
    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error>;

    /// Returns the depth of a queue, or zero for an unknown queue.
    async fn depth(&self, queue: &Queue) -> Result<Depth, Error>;

    /// Returns how many records of a queue this process has received from a broker and not yet acknowledged. Unlike
    /// [`Self::depth`], this makes no request, so it works while the broker is slow.
    fn held(&self, _queue: &Queue) -> u64 {
        0
    }

    /// Removes a queue if it is empty and has no consumer, and returns whether that was the case. A backend whose empty queues
    /// cost nothing keeps it.
    async fn remove_if_unused(&self, queue: &Queue) -> Result<bool, Error> {
        Ok(self.depth(queue).await? == Depth::default())
    }

    /// Checks that a message published now would be stored. Cheap enough to call every second, because it probes only if
    /// there was no recent publish.
    async fn takes_messages(&self) -> Result<(), Error> {
        self.depth(&Queue::Records(0)).await.map(drop)
    }

    /// Returns the error that explains why the bus last rejected a published message with [`Confirm::Nacked`].
    fn refusal(&self) -> Error {
        Error::Blocked("a message was rejected recently".to_owned())
    }

    /// Returns the last value of [`Self::write_marker`]. It is `None` if there is none, or while another process reads it.
    async fn read_marker(&self) -> Result<Option<Vec<u8>>, Error> {
        Ok(None)
    }

    /// Keeps a small value on the broker, where it outlives the process and a restore of the database. A backend in the data
    /// folder does not keep it.
    async fn write_marker(&self, _value: &[u8]) -> Result<(), Error> {
        Ok(())
    }

    /// Flushes buffered acknowledgements and disconnects.
    async fn close(&self);
}

/// A running consumer of one queue. Dropping it requeues its unacknowledged messages.
#[async_trait]
pub trait Consumer: Send {
    /// Returns up to `max` messages in queue order. Waits up to `wait` for the first, then takes those already available. The
    /// result is empty on timeout.
    ///
    /// [`Error::Unreachable`] means that the consumer is closed and a new one is needed. Cancellation-safe: a dropped future
    /// has consumed nothing.
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error>;

    /// Acknowledges, requeues or dead-letters messages. A contiguous run of acks is sent as one frame. Acks are flushed when
    /// this returns.
    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error>;

    /// Ends the consumer cleanly. If it is only dropped, the next consumer may flag more messages as redelivered.
    async fn close(&mut self) {}
}
