//! Published messages, their routes and their publisher confirmations.

use bytes::Bytes;

use crate::{PRIORITY, Queue, partition::partition_of, shard_of};
use model::event::{DeliveryId, Event, PartitionKey, SubscriptionId};

/// Topic prefixes of the datasets that use the partition [`PRIORITY`]. All their records go there, which preserves the
/// order per key.
const PRIORITY_TOPICS: [&str; 1] = ["disaster-report."];

/// Where a message goes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Route {
    /// To the partition `records.<n>` of this key; `topic` is the routing key `<dataset>.<county>.<op>`.
    Records { topic: String, key: PartitionKey },
    /// To `deliver.<subscription>`.
    Deliver(SubscriptionId),
    /// To `deliver.<subscription>`, and to this shard of it if the queue has shards.
    Shard(SubscriptionId, u16),
}

impl Route {
    /// Returns the route that sends `event` to the router. The route consists of the event's routing key and partition key,
    /// which select the record queue.
    pub fn of_record(event: &Event) -> Self {
        Self::Records { topic: event.routing_key(), key: event.partitionkey.clone() }
    }

    /// Returns the route that sends a copy of `event` to one receiver.
    pub fn of_delivery(to: &SubscriptionId, event: &Event) -> Self {
        Self::Shard(to.clone(), shard_of(event.dataset_name()))
    }

    /// Returns the destination queue: the partner's queue for a delivery, and for a record the priority partition or the
    /// partition of its key. Returns `None` for a non-priority record if `partitions` is 0.
    pub fn queue(&self, partitions: u16) -> Option<Queue> {
        match self {
            Self::Records { .. } if self.is_priority() => Some(Queue::Records(PRIORITY)),
            Self::Records { key, .. } => partition_of(key.as_str(), partitions).map(Queue::Records),
            Self::Deliver(subscription) | Self::Shard(subscription, _) => Some(Queue::Deliver(subscription.clone())),
        }
    }

    /// Returns whether this is the route of a disaster report, the only kind of record that goes to the priority partition.
    pub fn is_priority(&self) -> bool {
        matches!(self, Self::Records { topic, .. } if PRIORITY_TOPICS.iter().any(|dataset| topic.starts_with(dataset)))
    }
}

/// One persistent message. `body` is a structured-mode CloudEvent.
#[derive(Debug, Clone)]
pub struct Message {
    pub route: Route,
    /// The event or delivery ID, used as the message ID. It contains no personal data.
    pub id: String,
    pub body: Bytes,
}

impl Message {
    /// Builds the message that carries an event to the router.
    pub fn record(event: &Event) -> Self {
        Self { route: Route::of_record(event), id: event.id.as_str().to_owned(), body: event.to_bytes().into() }
    }

    /// Builds the message that carries a copy of an event to one receiver.
    pub fn delivery(to: &SubscriptionId, id: &DeliveryId, copy: &Event) -> Self {
        Self { route: Route::of_delivery(to, copy), id: id.as_str().to_owned(), body: copy.to_bytes().into() }
    }
}

/// The outcome of publishing one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Confirm {
    /// The broker stored it durably in at least one queue.
    Stored,
    /// No queue is bound for it.
    Returned,
    /// The broker rejected it with a nack.
    Nacked,
    /// No confirmation arrived within the timeout.
    TimedOut,
    /// The connection or channel closed before the confirmation arrived.
    Closed,
    /// It exceeds the broker's `limit` in bytes. No later message of its batch is stored.
    TooLarge { limit: usize },
}

impl Confirm {
    /// Returns the failure label for metrics, or `None` for [`Self::Stored`].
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

    /// Returns the broker's size limit in bytes if the message exceeded it.
    pub fn limit(&self) -> Option<usize> {
        if let Self::TooLarge { limit } = self { Some(*limit) } else { None }
    }
}
