//! [`Item`]: a message from a receiver's queue, with its state while its batch is processed.

use super::NOT_A_DELIVERY;
use bus::Received;
use dead_letters::hold::KeyedDeadLetter;
use errors::Fault;
use model::event::{
    Delivery, DeliveryId, Disposition, Event, RawRecord,
    cloud_event::{attributes_of, placeholder_event},
};

/// A queued message, its parsed delivery and its processing state.
pub(super) struct Item {
    pub received: Received,
    pub delivery: Delivery,
    pub state: ItemState,
    /// The delivery's dead letter, if it was dead-lettered before.
    pub dead_letter: Option<KeyedDeadLetter>,
    /// Whether the delivery was, or may have been, attempted without a receipt. It is set for redelivered messages.
    pub was_tried: bool,
    /// Whether the delivery is parked although the receiver may already have it.
    pub is_unconfirmed: bool,
}

pub(super) enum ItemState {
    /// To be delivered.
    Due,
    /// Needs no delivery, because it already has a receipt or a dead letter.
    Known,
    Delivered(String),
    Parked(Fault),
}

impl Item {
    /// Replaces both the parsed event and the raw message body with `event`, so that the copy stored for resends matches what
    /// the receiver gets.
    pub fn replace(&mut self, event: Event) {
        self.received.body = event.to_bytes().into();
        self.delivery.event = event.into_raw().into();
    }

    pub fn receipt(&self) -> Option<&str> {
        if let ItemState::Delivered(receipt) = &self.state { Some(receipt) } else { None }
    }

    /// Returns whether this is a replayed dead letter that the receiver now has.
    pub fn is_completed_replay(&self) -> bool {
        self.dead_letter.as_ref().is_some_and(KeyedDeadLetter::is_underway)
            && matches!(self.state, ItemState::Known | ItemState::Delivered(_))
    }

    pub fn disposition(&self) -> Disposition {
        match &self.state {
            ItemState::Due => Disposition::Retry,
            ItemState::Known | ItemState::Delivered(_) => Disposition::Accept,
            ItemState::Parked(fault) => Disposition::Park(fault.clone()),
        }
    }
}

pub(super) fn open(received: Received, poison: Option<Fault>) -> Item {
    let event: Option<Event<RawRecord>> = match poison {
        Some(_) => attributes_of(&received.body).map(Event::into_raw),
        // Validate UTF-8 once for the whole body, so that the parser need not check each string.
        None => str::from_utf8(&received.body).ok().and_then(|text| serde_json::from_str(text).ok()),
    };
    let state = match (&event, poison) {
        (_, Some(fault)) => ItemState::Parked(fault),
        (Some(_), None) => ItemState::Due,
        (None, None) => ItemState::Parked(Fault::new(NOT_A_DELIVERY, "the message is not a valid delivery from the hub")),
    };
    let event = event.unwrap_or_else(|| placeholder_event(&received.body).into_raw());
    // Identify a malformed message by its content, because its message id is arbitrary and may repeat.
    let id = event.deliveryid.clone().unwrap_or_else(|| DeliveryId::new(event.occurrence.as_str()));
    let was_tried = received.redelivered;
    Item { delivery: Delivery { id, event: event.into() }, received, state, dead_letter: None, was_tried, is_unconfirmed: false }
}
