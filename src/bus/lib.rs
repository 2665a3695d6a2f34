//! The bus: durable queues with publisher confirms, in batches. Two backends, one trait, one test suite.
//!
//! Only [`Confirm::Stored`] is success. A nack, a returned message, a time-out and a closed channel are failures
//! and the caller publishes again; ids are derived, so a repeat does no harm. Only what is [`Confirm::TooLarge`] is
//! not published again: the caller sets it aside.
//!
//! Two kinds of queue: the partitions `records.<n>`, chosen by the hash of the partition key and consumed by one
//! active consumer each, and one `deliver.<subscription>` per receiver, addressed by name. A partition of its own,
//! `records.priority`, has what must not wait behind bulk loads ([`HURRIED`]).

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use base::{
    envelope::{DeliveryId, Event, PartitionKey, SubscriptionId},
    error::{Code, Fault},
};

pub mod embedded;
pub mod gather;
pub mod rabbit;
pub mod send;
pub mod watched;

/// The partition of records that overtake all others.
pub const PRIORITY: u16 = u16::MAX;
/// Datasets whose records go there, all of them: the order of a key holds.
const HURRIED: [&str; 1] = ["disaster-report."];

/// The bus could not be reached, or did not answer in time.
pub const UNREACHABLE: Code = Code::new(7001);
/// The broker refused what was asked (permission, precondition, unknown queue).
pub const REFUSED: Code = Code::new(7002);
/// The folder of the embedded bus could not be read or written.
pub const STORAGE: Code = Code::new(7003);

/// The bus answers and takes no messages: too little memory or disk.
pub const BLOCKED: Code = Code::new(7004);

/// What the embedded bus has written is damaged.
pub const DAMAGED: Code = Code::new(7005);

/// A message is larger than the broker allows.
pub const TOO_LARGE: Code = Code::new(7006);

/// A queue of the broker refuses messages.
pub const QUEUE_REFUSES: Code = Code::new(7007);

/// Why a call on the bus failed as a whole.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No connection, no answer in our own time limit, or the channel closed. Try again.
    #[error("{UNREACHABLE}: the bus is not reachable: {0}")]
    Unreachable(String),
    /// The broker refused; trying again does not help.
    #[error("{REFUSED}: the bus refused: {0}")]
    Refused(String),
    /// The embedded bus could not use its folder.
    #[error("{STORAGE}: the embedded bus could not use its folder: {0}")]
    Storage(String),
    /// Something in its folder is not as it was written.
    #[error("{DAMAGED}: the embedded bus is damaged: {0}")]
    Damaged(String),
    /// It answers, and what is published to it waits.
    #[error("{BLOCKED}: the bus takes no messages for now: {0}")]
    Blocked(String),
    /// The queues of these names refuse what is published to them.
    #[error("{QUEUE_REFUSES}: the broker refuses messages for {0}: the queue is full or has no leader")]
    Queue(String),
}

impl Error {
    pub fn fault(&self) -> Fault {
        let (code, hint) = match self {
            // Said by version 4 of the broker as a refusal, by those before it as the end of the connection.
            Self::Refused(text) | Self::Unreachable(text) if text.contains("exchange type") => {
                (REFUSED, "enable the plugin of the broker: `rabbitmq-plugins enable rabbitmq_consistent_hash_exchange`")
            }
            Self::Refused(text) if is_limit(text) => (REFUSED, RAISE_LIMIT),
            Self::Unreachable(_) => (UNREACHABLE, "check `bus.url` and that the broker runs"),
            Self::Refused(_) => (REFUSED, "check the user's permissions on the vhost"),
            Self::Blocked(_) => {
                (BLOCKED, "give the broker memory or disk (`rabbitmqctl status` names the alarm); the hub goes on by itself")
            }
            Self::Queue(_) => (
                QUEUE_REFUSES,
                "take `max-length` and `max-length-bytes` out of the broker's policies, or start its nodes; do not purge the queue",
            ),
            Self::Damaged(_) => (DAMAGED, "look at the disk; `civilhub serve` goes on with what is whole"),
            Self::Storage(text) if is_out_of_files(text) => (STORAGE, "raise `LimitNOFILE` of the service, or `ulimit -n`"),
            Self::Storage(_) => (STORAGE, "check space and permissions of the data folder; one process may use it at a time"),
        };
        Fault::new(code, self.to_string()).hint(hint)
    }
}

/// The fault of a message of `size` bytes at a broker that takes `limit`.
pub fn too_large(size: usize, limit: usize) -> Fault {
    Fault::new(TOO_LARGE, format!("the broker takes no message of {size} bytes"))
        .expected(format!("at most {limit} bytes"))
        .hint("raise `max_message_size` in `rabbitmq.conf` of each node, then `civilhub dead replay --code CH-7006`")
}

/// What to do about a limit of connections or queues.
pub const RAISE_LIMIT: &str = "raise the limit (`rabbitmqctl list_vhost_limits`, `list_user_limits`): each process needs two connections, the hub a queue for each partner and partition and two more";

/// Whether the broker's words are of such a limit: `connection limit (1) is reached`, `queue limit in vhost 'v' (3) is reached`.
fn is_limit(text: &str) -> bool {
    text.contains(" limit ") && text.contains("is reached")
}

/// Whether the words are of `ENFILE` or `EMFILE`, which have no kind of their own.
fn is_out_of_files(text: &str) -> bool {
    text.contains("(os error 23)") || text.contains("(os error 24)")
}

/// Where a message goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    /// To the partition `records.<n>` of this key; `topic` is the routing key `<dataset>.<county>.<op>`.
    Records { topic: String, key: PartitionKey },
    /// To `deliver.<subscription>`.
    Deliver(SubscriptionId),
}

impl Route {
    /// Whether the record overtakes the others.
    pub fn is_priority(&self) -> bool {
        matches!(self, Self::Records { topic, .. } if HURRIED.iter().any(|dataset| topic.starts_with(dataset)))
    }
}

/// One persistent message. `body` is a structured-mode CloudEvent.
#[derive(Debug, Clone)]
pub struct Message {
    pub route: Route,
    /// Event or delivery id; becomes the message id, carries no personal data.
    pub id: String,
    pub body: Bytes,
}

impl Message {
    /// An event on its way to the router.
    pub fn record(event: &Event) -> Self {
        let route = Route::Records { topic: event.routing_key(), key: event.partitionkey.clone() };
        Self { route, id: event.id.as_str().to_owned(), body: event.to_bytes().into() }
    }

    /// The copy of an event on its way to one receiver.
    pub fn delivery(to: &SubscriptionId, id: &DeliveryId, copy: &Event) -> Self {
        Self { route: Route::Deliver(to.clone()), id: id.as_str().to_owned(), body: copy.to_bytes().into() }
    }
}

/// What became of one published message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirm {
    /// The broker has it durably, in at least one queue.
    Stored,
    /// No queue is bound for it.
    Returned,
    /// The broker said no.
    Nacked,
    /// No answer within our own time limit.
    TimedOut,
    /// The connection or channel went away before the answer came.
    Closed,
    /// It has more bytes than the broker's `limit`. Nothing that follows it in its batch is stored.
    TooLarge { limit: usize },
}

impl Confirm {
    /// The kind of failure, for metrics; `None` for the only success.
    pub fn failure(&self) -> Option<&'static str> {
        match self {
            Self::Stored => None,
            Self::Returned => Some("returned"),
            Self::Nacked => Some("nacked"),
            Self::TimedOut => Some("timed_out"),
            Self::Closed => Some("closed"),
            Self::TooLarge { .. } => Some("too_large"),
        }
    }

    /// The broker's limit in bytes, if the message is above it.
    pub fn limit(&self) -> Option<usize> {
        if let Self::TooLarge { limit } = self { Some(*limit) } else { None }
    }
}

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
    async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error>;

    /// Settles messages; a contiguous run of acks is one frame. Acks are flushed when this returns.
    async fn settle(&mut self, verdicts: &[(Tag, Settle)]) -> Result<(), Error>;
}
