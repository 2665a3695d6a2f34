//! Govern and dispatch: one copy for each receiver, with only the fields of its agreement.

use std::hash::{Hash, Hasher};

use rustc_hash::{FxHashSet, FxHasher};
use time::Date;

use super::{Fate, Item, NO_AGREEMENT, Router, fence::behind, supervise};
use base::{
    envelope::{PartitionKey, SubscriptionId},
    error::Fault,
    govern::Outgoing,
    telemetry::trace,
};
use bus::{Message, send::Ordered};

/// Who gets a copy of a record, and by what right.
#[derive(Debug, Clone)]
pub(crate) struct Copy {
    pub subscription: SubscriptionId,
    pub agreement: String,
    pub purpose: String,
}

/// Decides the receivers of every open record; gives the messages for them, in order. One without a receiver holds back the rest
/// of its key, in this batch as in the next.
pub(crate) fn dispatch(items: &mut [Item], router: &Router, today: Date) -> Vec<Ordered> {
    let mut held: FxHashSet<PartitionKey> = FxHashSet::default();
    let mut messages = Vec::with_capacity(items.len());
    for item in items.iter_mut().filter(|item| matches!(item.fate, Fate::Open)) {
        if item.event.backfill.is_none() && held.contains(&item.event.partitionkey) {
            item.fate = behind();
            continue;
        }
        // Not collected: that would keep the room of the whole events.
        let mut copies = Vec::new();
        for mut outgoing in router.agreements.outgoing(&item.event, today) {
            messages.push(message(&mut outgoing));
            copies.push(Copy { subscription: outgoing.subscription, agreement: outgoing.agreement, purpose: outgoing.purpose });
        }
        item.fate = if copies.is_empty() && item.event.backfill.is_some() {
            // Its agreement ended a moment ago.
            Fate::Superseded
        } else if copies.is_empty() {
            held.insert(item.event.partitionkey.clone());
            let fault = Fault::new(NO_AGREEMENT, format!("no agreement in force covers `{}`", item.event.dataset()));
            Fate::Parked(fault.hint("add one under config/partners, then `civilhub dead replay`"))
        } else {
            put_away(item, router);
            Fate::Dispatched(copies)
        };
    }
    messages
}

/// Takes what the commit needs of a record while it is in the processor's cache. As a tree it weighs several times its bytes, and would
/// wait for bus and store with thousands of others.
fn put_away(item: &mut Item, router: &Router) {
    item.fact = supervise::fact(item, &router.hash);
    if !router.registers.iter().any(|register| register.follows(item.event.dataset_name())) {
        item.event.data.record = serde_json::Value::Null;
    }
}

fn message(outgoing: &mut Outgoing) -> Ordered {
    trace::hand_on(&mut outgoing.event, &outgoing.delivery);
    let mut hasher = FxHasher::default();
    (outgoing.subscription.as_str(), outgoing.event.partitionkey.as_str()).hash(&mut hasher);
    Ordered { message: Message::delivery(&outgoing.subscription, &outgoing.delivery, &outgoing.event), order: hasher.finish() }
}
