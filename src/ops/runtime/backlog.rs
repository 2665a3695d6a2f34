//! Counts the records that wait in each queue, on the bus and in the outbox.
//!
//! RabbitMQ counts messages, and one message holds up to 64 records. Reconciliation knows how many records are unrouted in
//! total, so that number is spread over the waiting messages. Records that the messages cannot hold remain a gap.

use std::collections::BTreeMap;

use crate::Hub;
use bus::{Depth, Queue, packing::MAX_RECORDS};
use db::process::{self, Process};
use settings::BusKind;

/// Returns the depth of each queue on the bus as this process sees it: ready messages, and its own unacknowledged records.
pub(crate) async fn bus_depths(hub: &Hub) -> BTreeMap<String, Depth> {
    let mut depths = BTreeMap::new();
    for queue in hub.bus_queues() {
        if let Ok(depth) = hub.bus.depth(&queue).await {
            depths.insert(queue.name(), depth);
        }
    }
    depths
}

/// Returns whether messages wait whose number of records is unknown.
pub(crate) fn has_packs(hub: &Hub, on_bus: &BTreeMap<String, Depth>) -> bool {
    hub.config.bus.kind == BusKind::Rabbitmq && on_bus.values().any(|depth| depth.ready > 0)
}

/// Returns how many records the sources have published and no router has counted, or 0 if the database fails.
pub(crate) async fn unrouted_records(hub: &Hub) -> u64 {
    let rows = hub.recent.last(&hub.store, 0).await.unwrap_or_default();
    rows.iter().filter_map(|row| u64::try_from(row.gap).ok()).sum()
}

/// Returns the number of records by queue. A queue of the bus is omitted if it is missing from `on_bus`, and a delivery queue if
/// `in_outbox` is `None`.
pub(crate) fn count(
    hub: &Hub,
    on_bus: &BTreeMap<String, Depth>,
    in_outbox: Option<&BTreeMap<String, u64>>,
    processes: &[Process],
    unrouted: u64,
) -> BTreeMap<String, u64> {
    let others = || processes.iter().filter(|process| process.id != hub.process.id && process.may_hold_messages());
    let mut records = BTreeMap::new();
    for queue in hub.queues() {
        let name = queue.name();
        let stored = in_outbox.map(|depths| depths.get(&name).copied().unwrap_or_default());
        let held: u64 = others().filter_map(|process| process.held.get(&name)).sum();
        let count = match queue {
            Queue::Deliver(_) => stored,
            _ => on_bus.get(&name).map(|depth| depth.ready + depth.unsettled + held + stored.unwrap_or_default()),
        };
        records.extend(count.map(|count| (name, count)));
    }
    if has_packs(hub, on_bus) {
        add_packed(&mut records, on_bus, unrouted);
    }
    records
}

/// Adds those of the `unrouted` records that no partition accounts for, in proportion to each partition's ready messages.
fn add_packed(records: &mut BTreeMap<String, u64>, on_bus: &BTreeMap<String, Depth>, unrouted: u64) {
    let partitions = || on_bus.iter().filter(|(name, _)| matches!(Queue::parse(name), Some(Queue::Records(_))));
    let counted: u64 = partitions().filter_map(|(name, _)| records.get(name)).sum();
    let mut messages: u64 = partitions().map(|(_, depth)| depth.ready).sum();
    let mut missing = unrouted.saturating_sub(counted).min(messages * u64::from(MAX_RECORDS - 1));
    for (name, depth) in partitions().filter(|(_, depth)| depth.ready > 0) {
        let share = missing * depth.ready / messages;
        (missing, messages) = (missing - share, messages - depth.ready);
        *records.entry(name.clone()).or_default() += share;
    }
}

/// Returns the number of records per queue, including unacknowledged ones held by other processes.
pub async fn depths(hub: &Hub) -> BTreeMap<String, u64> {
    // Read the bus first, because a record enters the outbox before it leaves the bus.
    let on_bus = bus_depths(hub).await;
    let in_outbox = outbox::depths(&hub.store).await.ok();
    let processes = match hub.config.bus.kind {
        BusKind::Embedded => Vec::new(),
        BusKind::Rabbitmq => process::list(&hub.store).await.unwrap_or_default(),
    };
    let unrouted = if has_packs(hub, &on_bus) { Box::pin(unrouted_records(hub)).await } else { 0 };
    count(hub, &on_bus, in_outbox.as_ref(), &processes, unrouted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unrouted_records_are_spread_over_the_waiting_messages_up_to_their_capacity() {
        let ready = [("records.0", 3), ("records.1", 0), ("records.2", 1), ("records.intake", 5)];
        let on_bus = ready.map(|(name, ready)| (name.to_owned(), Depth { ready, unsettled: 0 })).into();
        for (unrouted, expected) in [(0, [3, 0, 1, 5]), (101, [75, 0, 26, 5]), (9_000, [192, 0, 64, 5])] {
            let mut records = ready.map(|(name, ready)| (name.to_owned(), ready)).into();
            add_packed(&mut records, &on_bus, unrouted);
            assert_eq!(records.into_values().collect::<Vec<_>>(), expected, "{unrouted}");
        }
    }
}
