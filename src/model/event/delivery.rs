//! A delivery of an event to one receiver, and the [`Target`] trait that receivers implement.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;

use super::{DeliveryId, Event, RawRecord};
use errors::Fault;

/// An event addressed to one receiver. Fields outside the agreement are already removed.
#[derive(Debug, Clone)]
pub struct Delivery {
    pub id: DeliveryId,
    /// The event, shared by all delivery attempts.
    pub event: Arc<Event<RawRecord>>,
}

impl Delivery {
    pub fn new(id: DeliveryId, event: Event) -> Self {
        Self { id, event: Arc::new(event.into_raw()) }
    }
}

/// The result of one delivery attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The receiver accepted the event. `receipt` is its acknowledgement: an HTTP status, Delta version or mailbox cursor.
    Delivered { receipt: String },
    /// The receiver rejected this event. Its key is parked, and other keys continue.
    Refused(Fault),
    /// The receiver is unavailable. The caller pauses the subscription and then retries the same delivery.
    Unavailable { fault: Fault, retry_after: Option<Duration> },
}

/// A destination for deliveries. It must be idempotent: a repeated delivery id must have no further effect.
#[async_trait]
pub trait Target: Send + Sync {
    /// Delivers the batch in order and returns one outcome per delivery, in the same order. Never exceeds the target's own
    /// timeout.
    async fn deliver(&self, batch: &[Delivery]) -> Vec<Outcome>;

    /// Returns the maximum number of deliveries per call.
    fn batch_size(&self) -> usize {
        512
    }

    /// Returns how many of the first `deliveries` fit into one HTTP request. The default is all, because only a webhook that
    /// takes batches has such a limit.
    fn request_size(&self, deliveries: &[Delivery]) -> usize {
        deliveries.len()
    }
}
