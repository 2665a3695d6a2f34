//! The bus: durable queues with publisher confirms, in batches. Two backends, one trait, one test suite.
//!
//! Only [`Confirm::Stored`] is success. A nack, a returned message, a time-out and a closed channel are failures
//! and the caller publishes again; ids are derived, so a repeat does no harm. Only what is [`Confirm::TooLarge`] is
//! not published again: the caller sets it aside.
//!
//! Two kinds of queue: the partitions `records.<n>`, chosen by the hash of the partition key and consumed by one
//! active consumer each, and one `deliver.<subscription>` per receiver, addressed by name. A partition of its own,
//! `records.priority`, has what must not wait behind bulk loads ([`Route::is_priority`]).

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use self::error::{is_declared_otherwise, is_limit, is_out_of_files};
use base::envelope::SubscriptionId;

pub mod embedded;
mod error;
pub mod gather;
mod message;
pub mod rabbit;
pub mod send;
pub mod watched;

pub use error::{
    BLOCKED, DAMAGED, Error, FOREIGN, GONE, QUEUE_REFUSES, RAISE_LIMIT, REFUSED, STORAGE, TOO_LARGE, UNREACHABLE, too_large,
};
pub use message::{Confirm, Message, Route};

/// The partition of records that overtake all others.
pub const PRIORITY: u16 = u16::MAX;

/// One queue of the hub.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Queue {
    Records(u16),
    Deliver(SubscriptionId),
    /// Where [`Settle::Dead`] puts messages.
    Dead,
}

impl Queue {
    /// The partitions of a bus that has so many, and the one of what is urgent.
    pub fn records(partitions: u16) -> impl Iterator<Item = Self> {
        (0..partitions).chain([PRIORITY]).map(Self::Records)
    }

    /// `records.<n>`, `records.priority`, `deliver.<subscription>` or `dead`.
    pub fn name(&self) -> String {
        match self {
            Self::Records(PRIORITY) => "records.priority".to_owned(),
            Self::Records(partition) => format!("records.{partition}"),
            Self::Deliver(subscription) => format!("deliver.{subscription}"),
            Self::Dead => "dead".to_owned(),
        }
    }

    /// The queue of that name.
    pub fn parse(name: &str) -> Option<Self> {
        if name == "dead" {
            return Some(Self::Dead);
        }
        match name.split_once('.')? {
            ("records", "priority") => Some(Self::Records(PRIORITY)),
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

/// How full a queue is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Depth {
    /// Waiting.
    pub ready: u64,
    /// Handed out, not yet settled.
    pub unsettled: u64,
}

/// Identifies a received message until it is settled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Tag(pub u64);

/// One received message.
#[derive(Debug, Clone)]
pub struct Received {
    pub tag: Tag,
    pub id: String,
    pub body: Bytes,
    /// It was handed out before and not settled: a consumer died or gave it back.
    pub redelivered: bool,
}

/// How a received message ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settle {
    /// Done; forget it.
    Ack,
    /// Give it back; it comes again, flagged as redelivered, before younger messages of the queue.
    Requeue,
    /// To the dead-letter queue `dead`.
    Dead,
}

/// The bus. Cheap to share behind an `Arc`; reconnects by itself.
#[async_trait]
pub trait Bus: Send + Sync {
    /// Creates what is missing; may be repeated.
    async fn declare(&self, topology: &Topology) -> Result<(), Error>;

    /// Publishes a batch with pipelined confirms. The answer has one entry per message, in order, and never
    /// takes longer than the backend's own time limit.
    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm>;

    /// Whether a queue stores all that a batch has for it or nothing, so that no message overtakes one that is sent again.
    fn is_atomic(&self) -> bool {
        false
    }

    /// Starts consuming. At most `prefetch` messages are out at a time. On `records.<n>` and `deliver.<subscription>` one
    /// consumer is active, the next takes over when it is dropped or dies.
    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error>;

    /// How full the queue is; zero for an unknown queue.
    async fn depth(&self, queue: &Queue) -> Result<Depth, Error>;

    /// Whether a message would be kept now. Cheap enough to be asked every second: it tries only what nobody has done lately.
    async fn takes_messages(&self) -> Result<(), Error> {
        self.depth(&Queue::Records(0)).await.map(drop)
    }

    /// Why a message was last [`Confirm::Nacked`].
    fn refusal(&self) -> Error {
        Error::Blocked("a message was refused a moment ago".to_owned())
    }

    /// Settles what is buffered and disconnects.
    async fn close(&self);
}

/// A running consumer of one queue; dropping it gives back what is not settled.
#[async_trait]
pub trait Consumer: Send {
    /// Up to `max` messages in queue order: waits up to `wait` for the first, then takes what is there.
    /// An empty answer means that nothing came. [`Error::Unreachable`] means that the consumer is gone: make a new one.
    /// A future that is dropped has handed out nothing.
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error>;

    /// Settles messages; a contiguous run of acks is one frame. Acks are flushed when this returns.
    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error>;
}
