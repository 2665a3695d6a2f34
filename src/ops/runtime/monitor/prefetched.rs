//! Accounts for prefetched messages that no heartbeat reports.
//!
//! AMQP reports only the ready messages of a queue. Each process reports its unacknowledged messages in its heartbeat, which
//! leaves two blind spots: a frozen process writes no heartbeat, and a process that waits for the database stores no sample.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use super::{super::Hub, SAMPLE_INTERVAL};
use bus::Queue;
use db::repository::QueueDepth;
use model::clock;
use telemetry::record;

/// The age at which a stored sample no longer describes its queue, in milliseconds.
const STALE_AFTER_MS: i64 = 3_000;

/// The last sample that this process stored for each queue.
#[derive(Default)]
pub(super) struct LastSamples(Mutex<BTreeMap<String, QueueDepth>>);

impl LastSamples {
    pub(super) fn set(&self, sample: &QueueDepth) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(sample.queue.clone(), sample.clone());
    }

    /// Keeps the queue metrics from showing less than this process holds, for as long as the broker or the database prevents
    /// sampling. It needs neither of them.
    pub(super) async fn export_while_stale(&self, hub: &Hub) -> Infallible {
        loop {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            for queue in hub.queues() {
                let (name, held, now) = (queue.name(), hub.bus.held(&queue), clock::millis());
                match samples.get(&name) {
                    Some(last) if now - last.at > STALE_AFTER_MS => {
                        let messages = held.max(u64::try_from(last.messages).unwrap_or_default());
                        let age_ms = if messages > 0 && last.oldest_at > 0 { now - last.oldest_at } else { 0 };
                        record::queue(&name, messages, Duration::from_millis(u64::try_from(age_ms).unwrap_or_default()));
                    }
                    None if held > 0 => record::queue(&name, held, Duration::ZERO),
                    _ => {}
                }
            }
        }
    }
}

/// Adds to the `observed` queue depths the records that silent routers must be holding: those of the `unrouted` records that are
/// in no record queue, up to `limit`. They are spread evenly, because reconciliation does not count by partition.
pub(super) fn add_unreported(observed: &mut BTreeMap<String, u64>, partitions: u16, unrouted: u64, limit: u64) {
    let visible: u64 = Queue::records(partitions).filter_map(|queue| observed.get(queue.name().as_str())).sum();
    let mut missing = unrouted.saturating_sub(visible).min(limit);
    for partition in 0..partitions {
        let share = missing.div_ceil(u64::from(partitions - partition));
        missing -= share;
        if let Some(messages) = observed.get_mut(Queue::Records(partition).name().as_str()) {
            *messages += share;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unrouted_records_in_no_queue_are_spread_up_to_the_prefetch_limit() {
        for (unrouted, limit, expected) in [(8_037, 9_000, [4_024, 4_013]), (8_037, 100, [60, 50]), (4, 9_000, [10, 0])] {
            let depths = [("deliver.bank", 500), ("records.0", 10), ("records.1", 0)];
            let mut observed = BTreeMap::from(depths.map(|(queue, depth)| (queue.to_owned(), depth)));
            add_unreported(&mut observed, 2, unrouted, limit);
            assert_eq!([observed["records.0"], observed["records.1"]], expected);
            assert_eq!(observed["deliver.bank"], 500);
        }
    }
}
