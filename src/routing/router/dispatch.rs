//! Applies the agreements and publishes one copy per receiver, containing only the fields that its agreement allows.

use std::{
    cmp::Reverse,
    hash::{Hash, Hasher},
};

use rustc_hash::{FxHashMap, FxHashSet, FxHasher};
use time::Date;
use tokio_util::sync::CancellationToken;

use super::{Item, NO_AGREEMENT, ReceiverCopy, RouteOutcome, Router, dedup::blocked_outcome, supervise, withdraw::Holdings};
use bus::{
    Bus, Message,
    send::{self, Ordered, PublishOutcome, Rounds},
};
use errors::Fault;
use model::{
    agreements::Outgoing,
    event::{DeliveryId, PartitionKey},
};
use telemetry::trace;

/// Applies the data-sharing agreements to every record still to be routed, sets its outcome, and returns the messages for its
/// partners in order. A record that no partner may receive is dead-lettered, and blocks later records with its partition key in
/// this and following batches.
pub(crate) fn dispatch(items: &mut [Item], router: &Router, holdings: &mut Holdings, today: Date) -> Vec<Ordered> {
    let mut held: FxHashSet<PartitionKey> = FxHashSet::default();
    let mut messages: Vec<Ordered> = Vec::with_capacity(items.len());
    let mut rounds = Rounds::on(router.bus.as_ref(), items.len());
    for item in items
        .iter_mut()
        .filter(|item| matches!(item.outcome, RouteOutcome::Open | RouteOutcome::Duplicate { .. } | RouteOutcome::Superseded))
    {
        // Park duplicates and stale versions too, because the version check may have compared them with the parked version.
        if item.event.backfill.is_none() && held.contains(&item.event.partitionkey) {
            item.outcome = blocked_outcome();
        }
        if !matches!(item.outcome, RouteOutcome::Open) {
            continue;
        }
        let round = rounds.of(&item.event);
        let mut all = router.agreements.outgoing(&item.event, today);
        let (mut is_covered, first) = (!all.is_empty(), messages.len());
        match holdings.withdraw(item, &mut all, &router.agreements, today) {
            Ok(mut withdrawals) => {
                is_covered |= !withdrawals.is_empty();
                messages.extend(withdrawals.iter_mut().map(|withdrawal| message(withdrawal, round)));
            }
            Err(fault) => {
                held.insert(item.event.partitionkey.clone());
                item.outcome = RouteOutcome::Parked(fault);
                continue;
            }
        }
        // Do not use `collect`, which would keep the allocation sized for whole events.
        let mut copies = Vec::new();
        for mut outgoing in all {
            messages.push(message(&mut outgoing, round));
            let Outgoing { subscription, agreement, purpose, delivery, is_opaque, .. } = outgoing;
            copies.push(ReceiverCopy { subscription, agreement, purpose, delivery, is_opaque });
        }
        // Send the largest copy first. If the broker rejects it, no other copy is stored, and the record can be dead-lettered
        // as a whole.
        messages[first..].sort_by_key(|one| Reverse(one.message.body.len()));
        item.outcome = if is_covered {
            release_record(item, router);
            RouteOutcome::Dispatched(copies)
        } else if item.event.backfill.is_some() {
            // The backfill's agreement has just expired.
            RouteOutcome::Superseded
        } else {
            held.insert(item.event.partitionkey.clone());
            let fault = Fault::new(NO_AGREEMENT, format!("no agreement in force covers `{}`", item.event.dataset()));
            RouteOutcome::Parked(fault.hint("add one under config/partners, then run `civilhub dead replay`"))
        };
    }
    messages
}

/// Publishes a batch's messages for partners and awaits the confirms. Records with a message too large for the bus are marked
/// for dead-lettering instead. Returns `false` if cancelled before publishing finished.
pub(crate) async fn publish(
    bus: &dyn Bus,
    items: &mut [Item],
    withdrawals: &mut Vec<Item>,
    mut messages: Vec<Ordered>,
    cancel: &CancellationToken,
) -> bool {
    loop {
        messages = match send::publish(bus, messages, cancel).await {
            PublishOutcome::All => return true,
            PublishOutcome::Stopped => return false,
            PublishOutcome::TooLarge { limit, remaining: left } => park_oversized(items, withdrawals, left, limit),
        };
    }
}

/// Marks for dead-lettering each record that has a message above `limit` bytes among the unpublished messages `left`. Later
/// records with the same partition key are marked too, unless either is part of a backfill. Drops the partner deletions
/// (`withdrawals`) that these records caused, and returns the messages that can still be published.
fn park_oversized(items: &mut [Item], withdrawals: &mut Vec<Item>, mut left: Vec<Ordered>, limit: usize) -> Vec<Ordered> {
    let large: FxHashMap<String, usize> =
        left.iter().filter(|one| !one.fits(limit)).map(|one| (one.message.id.clone(), one.message.body.len())).collect();
    let mut held: FxHashSet<PartitionKey> = FxHashSet::default();
    let mut unsent: FxHashSet<String> = FxHashSet::default();
    for item in items {
        let size = deliveries(item).filter_map(|delivery| large.get(delivery).copied()).max();
        // A backfilled record neither blocks a key nor waits for one.
        let is_live = item.event.backfill.is_none();
        // The version check compared this record with a version that is now not applied after all.
        let was_compared =
            matches!(item.outcome, RouteOutcome::Dispatched(_) | RouteOutcome::Duplicate { .. } | RouteOutcome::Superseded);
        let outcome = match size {
            _ if is_live && was_compared && held.contains(&item.event.partitionkey) => blocked_outcome(),
            Some(size) if is_live => {
                held.insert(item.event.partitionkey.clone());
                RouteOutcome::Parked(bus::too_large(size, limit))
            }
            Some(size) => RouteOutcome::Rejected(vec![bus::too_large(size, limit)]),
            None => continue,
        };
        unsent.extend(deliveries(item).map(str::to_owned));
        item.withdrawn.clear();
        item.outcome = outcome;
    }
    withdrawals.retain(|withdrawal| deliveries(withdrawal).all(|delivery| !unsent.contains(delivery)));
    left.retain(|one| !unsent.contains(&one.message.id));
    left
}

/// Returns the delivery ids of a record's messages to partners: its copies, and the withdrawals (deletions of earlier copies)
/// that it causes.
fn deliveries(item: &Item) -> impl Iterator<Item = &str> {
    item.copies().iter().map(|copy| &copy.delivery).chain(item.withdrawn.values()).map(DeliveryId::as_str)
}

/// Extracts the values that the supervision rules need while the record is in the CPU cache, and frees the parsed record unless
/// a projection needs it. A parsed record takes several times its serialised size, and thousands would stay in memory while
/// waiting for bus and database.
fn release_record(item: &mut Item, router: &Router) {
    item.fact = supervise::fact(item, &router.hash);
    if !router.projections.iter().any(|projection| projection.follows(item.event.dataset_name())) {
        item.event.data.record = serde_json::Value::Null;
    }
}

fn message(outgoing: &mut Outgoing, round: usize) -> Ordered {
    trace::propagate(&mut outgoing.event, &outgoing.delivery);
    let mut hasher = FxHasher::default();
    (outgoing.subscription.as_str(), outgoing.event.partitionkey.as_str()).hash(&mut hasher);
    let message = Message::delivery(&outgoing.subscription, &outgoing.delivery, &outgoing.event);
    Ordered { message, order: hasher.finish(), round }
}
