//! Govern and dispatch: one copy for each receiver, with only the fields of its agreement.

use std::hash::{Hash, Hasher};

use rustc_hash::{FxHashSet, FxHasher};
use time::Date;

use super::{Fate, Item, NO_AGREEMENT, Router, fence::behind, supervise, withdraw::Holdings};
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
pub(crate) fn dispatch(items: &mut [Item], router: &Router, holdings: &mut Holdings, today: Date) -> Vec<Ordered> {
    let mut held: FxHashSet<PartitionKey> = FxHashSet::default();
    let mut messages = Vec::with_capacity(items.len());
    for item in items.iter_mut().filter(|item| matches!(item.fate, Fate::Open)) {
        if item.event.backfill.is_none() && held.contains(&item.event.partitionkey) {
            item.fate = behind();
            continue;
        }
        let mut all = router.agreements.outgoing(&item.event, today);
        let mut is_covered = !all.is_empty();
        match holdings.withdraw(item, &mut all, &router.agreements, today) {
            Ok(mut withdrawals) => {
                is_covered |= !withdrawals.is_empty();
                messages.extend(withdrawals.iter_mut().map(message));
            }
            Err(fault) => {
                held.insert(item.event.partitionkey.clone());
                item.fate = Fate::Parked(fault);
                continue;
            }
        }
        // Not collected: that would keep the room of the whole events.
        let mut copies = Vec::new();
        for mut outgoing in all {
            messages.push(message(&mut outgoing));
            copies.push(Copy { subscription: outgoing.subscription, agreement: outgoing.agreement, purpose: outgoing.purpose });
        }
        item.fate = if is_covered {
            put_away(item, router);
            Fate::Dispatched(copies)
        } else if item.event.backfill.is_some() {
            // Its agreement ended a moment ago.
            Fate::Superseded
        } else {
            held.insert(item.event.partitionkey.clone());
            let fault = Fault::new(NO_AGREEMENT, format!("no agreement in force covers `{}`", item.event.dataset()));
            Fate::Parked(fault.hint("add one under config/partners, then `civilhub dead replay`"))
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
