//! [`Item`]: a message of a receiver's queue on its way through a batch.

use super::NOT_A_DELIVERY;
use base::{
    envelope::{
        Delivery, DeliveryId, Disposition, Event, Written,
        event::{attributes_of, stand_in},
    },
    error::Fault,
};
use bus::Received;
use store::dead::hold::Held;

/// One message and where it stands.
pub(super) struct Item {
    pub received: Received,
    pub delivery: Delivery,
    pub state: Step,
    /// Its letter, if it was set aside before.
    pub letter: Option<Held>,
    /// It was offered without a receipt, or may have been: the bus has handed it out before.
    pub was_tried: bool,
    /// It is parked, and the receiver may have it all the same.
    pub is_unconfirmed: bool,
}

pub(super) enum Step {
    /// To be delivered.
    Due,
    /// The receiver has it from an earlier try.
    Known,
    Delivered(String),
    Parked(Fault),
}

impl Item {
    /// It leaves otherwise than it has waited, and that is kept as what the receiver got.
    pub fn replace(&mut self, event: Event) {
        self.received.body = event.to_bytes().into();
        self.delivery.event = event.written().into();
    }

    pub fn receipt(&self) -> Option<&str> {
        if let Step::Delivered(receipt) = &self.state { Some(receipt) } else { None }
    }

    /// Whether it was a letter on its way again, and the receiver has it now.
    pub fn has_ended(&self) -> bool {
        self.letter.as_ref().is_some_and(Held::is_underway) && matches!(self.state, Step::Known | Step::Delivered(_))
    }

    pub fn disposition(&self) -> Disposition {
        match &self.state {
            Step::Due => Disposition::Retry,
            Step::Known | Step::Delivered(_) => Disposition::Accept,
            Step::Parked(fault) => Disposition::Park(fault.clone()),
        }
    }
}

pub(super) fn open(received: Received, culprit: Option<Fault>) -> Item {
    let event: Option<Event<Written>> = match culprit {
        Some(_) => attributes_of(&received.body).map(Event::written),
        // Checked as a whole, no text in it is checked again.
        None => str::from_utf8(&received.body).ok().and_then(|text| serde_json::from_str(text).ok()),
    };
    let state = match (&event, culprit) {
        (_, Some(fault)) => Step::Parked(fault),
        (Some(_), None) => Step::Due,
        (None, None) => Step::Parked(Fault::new(NOT_A_DELIVERY, "the message is not a delivery of the hub")),
    };
    let event = event.unwrap_or_else(|| stand_in(&received.body).written());
    // Junk may come under any message id, even under one and the same: its bytes tell it apart.
    let id = event.deliveryid.clone().unwrap_or_else(|| DeliveryId::new(event.occurrence.as_str()));
    let was_tried = received.redelivered;
    Item { delivery: Delivery { id, event: event.into() }, received, state, letter: None, was_tried, is_unconfirmed: false }
}
