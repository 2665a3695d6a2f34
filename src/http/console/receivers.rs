//! The state of a record at each of its receivers, derived from the record's audit log entries.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{i18n::Lang, parts::Health};
use ledger::Kind;
use model::event::{DeliveryId, Occurrence};

/// How far a delivery has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DeliveryState {
    Queued,
    /// It is a dead letter.
    Failed,
    Discarded,
    /// It is in the receiver's mailbox or folder.
    AwaitingPickup,
    Received,
}

impl DeliveryState {
    pub fn label(self, lang: Lang) -> &'static str {
        match self {
            Self::Queued => lang.t("等待推送", "queued"),
            Self::Failed => lang.t("推送失败", "failed"),
            Self::Discarded => lang.t("已放弃", "discarded"),
            Self::AwaitingPickup => lang.t("待领取", "not fetched yet"),
            Self::Received => lang.t("已接收", "received"),
        }
    }

    pub fn health(self) -> Health {
        match self {
            Self::Queued | Self::AwaitingPickup => Health::Warn,
            Self::Failed => Health::Bad,
            Self::Discarded => Health::Idle,
            Self::Received => Health::Healthy,
        }
    }
}

/// A record's latest delivery to one receiver.
#[derive(Debug, Clone)]
pub(super) struct ReceiverState {
    pub slug: String,
    pub purpose: String,
    pub delivery: String,
    pub state: DeliveryState,
    /// The time of the last change, in Unix milliseconds.
    pub at: i64,
    /// How often the delivery became a dead letter.
    pub rejections: i64,
}

/// An audit log entry of a record: its kind, time and body.
pub(super) type Entry<'a> = (&'a str, i64, &'a Value);

/// Returns the state at each receiver, given all entries of one record in order. A delivery in a mailbox or folder counts as
/// received until [`mark_unfetched`] says otherwise.
pub(super) fn states(entries: &[Entry<'_>]) -> Vec<ReceiverState> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let queued = |slug: String, purpose: String, delivery: String, at: i64| {
        (slug.clone(), ReceiverState { slug, purpose, delivery, state: DeliveryState::Queued, at, rejections: 0 })
    };
    // Collect the deliveries first, because the clocks of the router and a delivery worker may differ.
    let mut receivers = BTreeMap::new();
    for (_, at, body) in entries {
        let Some(occurrence) = body["occurrence"].as_str().map(Occurrence::from) else { continue };
        for to in body["to"].as_array().into_iter().flatten() {
            let delivery = DeliveryId::derive(&occurrence, &text(&to[0]).as_str().into());
            receivers.extend([queued(text(&to[0]), text(&to[2]), delivery.to_string(), *at)]);
        }
    }
    for (kind, at, body) in entries {
        let is = |wanted: Kind| wanted.as_str() == *kind;
        let (slug, delivery) = (text(&body["subscription"]), text(&body["delivery"]));
        if is(Kind::Delivered) && !receivers.contains_key(&slug) {
            receivers.extend([queued(slug.clone(), text(&body["purpose"]), delivery.clone(), *at)]);
        }
        let Some(receiver) = receivers.get_mut(&slug).filter(|receiver| receiver.state != DeliveryState::Received) else {
            continue;
        };
        let is_same = delivery.is_empty() || delivery == receiver.delivery;
        receiver.state = match receiver.state {
            _ if is(Kind::Delivered) && is_same => DeliveryState::Received,
            _ if is(Kind::Parked) && is_same => DeliveryState::Failed,
            DeliveryState::Failed | DeliveryState::Discarded if is(Kind::Replayed) => DeliveryState::Queued,
            DeliveryState::Failed if is(Kind::Discarded) => DeliveryState::Discarded,
            _ => continue,
        };
        receiver.rejections += i64::from(is(Kind::Parked));
        receiver.at = *at;
    }
    receivers.into_values().collect()
}

/// Corrects the state of the deliveries that are among the keys of `unfetched`.
pub(super) fn mark_unfetched(receivers: &mut [ReceiverState], unfetched: &BTreeMap<String, i64>) {
    for receiver in receivers.iter_mut().filter(|receiver| unfetched.contains_key(&receiver.delivery)) {
        receiver.state = DeliveryState::AwaitingPickup;
    }
}

/// Returns the worst health among the receivers.
pub(super) fn health(receivers: &[ReceiverState]) -> Health {
    receivers.iter().map(|receiver| receiver.state.health()).min().unwrap_or_default()
}

/// Says how many receivers have the record, and how many are in each other state.
pub(super) fn summary(lang: Lang, receivers: &[ReceiverState]) -> String {
    let count = |state: DeliveryState| receivers.iter().filter(|receiver| receiver.state == state).count();
    let (all, received) = (receivers.len(), count(DeliveryState::Received));
    let mut text = lang.pick(format!("{all} 个单位中 {received} 个已接收"), format!("{received} of {all} receivers have it"));
    for state in [DeliveryState::Failed, DeliveryState::Queued, DeliveryState::AwaitingPickup, DeliveryState::Discarded] {
        if let number @ 1.. = count(state) {
            text += &lang.pick(format!("，{number} 个{}", state.label(lang)), format!(", {number} {}", state.label(lang)));
        }
    }
    text
}
