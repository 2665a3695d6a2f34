//! Applies the agreements and builds one copy per receiver, containing only the fields that its agreement allows.

use rustc_hash::FxHashSet;
use time::Date;

use super::{Item, NO_AGREEMENT, ReceiverCopy, RouteOutcome, Router, dedup::blocked_outcome, supervise, withdraw::Holdings};
use bus::Message;
use errors::Fault;
use model::{agreements::Outgoing, event::PartitionKey};
use telemetry::trace;

/// Applies the data-sharing agreements to every record still to be routed, sets its outcome, and returns the messages for its
/// partners in order. A record that no partner may receive is dead-lettered, and blocks later records with its partition key in
/// this and following batches.
pub(crate) fn dispatch(items: &mut [Item], router: &Router, holdings: &mut Holdings, today: Date) -> Vec<Message> {
    let mut held: FxHashSet<PartitionKey> = FxHashSet::default();
    let mut messages = Vec::with_capacity(items.len());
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
        let mut all = router.agreements.outgoing(&item.event, today);
        let mut is_covered = !all.is_empty();
        match holdings.withdraw(item, &mut all, &router.agreements, today) {
            Ok(mut withdrawals) => {
                is_covered |= !withdrawals.is_empty();
                messages.extend(withdrawals.iter_mut().map(message));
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
            messages.push(message(&mut outgoing));
            let Outgoing { subscription, agreement, purpose, is_opaque, .. } = outgoing;
            copies.push(ReceiverCopy { subscription, agreement, purpose, is_opaque });
        }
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

/// Extracts the values that the supervision rules need while the record is in the CPU cache, and frees the parsed record unless
/// a projection needs it. A parsed record takes several times its serialised size, and thousands would stay in memory while
/// waiting for the database.
fn release_record(item: &mut Item, router: &Router) {
    item.fact = supervise::fact(item, &router.hash);
    if !router.projections.iter().any(|projection| projection.follows(item.event.dataset_name())) {
        item.event.data.record = serde_json::Value::Null;
    }
}

fn message(outgoing: &mut Outgoing) -> Message {
    trace::propagate(&mut outgoing.event, &outgoing.delivery);
    Message::delivery(&outgoing.subscription, &outgoing.delivery, &outgoing.event)
}
