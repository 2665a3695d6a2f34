//! Throughput, queue depths and dead letter counts for `civilhub top` and the console. They come from counters that all
//! processes write to the database, never from the records themselves.

use std::collections::BTreeMap;

use serde::Serialize;

use super::liveness::{self, RoleLiveness};
use control::{Pause, PauseTarget};
use db::{
    Error, Store, process,
    repository::{QueueDepth, queue_depths},
};
use leases::Owner;
use ledger::repository::books;
use model::clock;

/// The statistics of one source system.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SystemStats {
    pub system: String,
    /// Total number of records ingested since the database was created.
    pub received: i64,
    /// Records per second since the previous sample.
    pub rate: f64,
    /// Number of the system's unresolved dead letters. Failed deliveries count toward their receiver instead.
    pub dead: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<Pause>,
}

/// The statistics of one queue.
#[derive(Debug, Clone, Serialize)]
pub struct QueueStats {
    pub queue: String,
    pub messages: i64,
    /// Age of the oldest message.
    pub oldest_seconds: i64,
    /// Messages consumed per second since the previous sample.
    pub rate: f64,
    /// Messages published per second since the previous sample.
    pub arriving: f64,
    /// The pause of the queue's receiver, if it is paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<Pause>,
}

/// The statistics for display: systems, queues and roles, with rates.
#[derive(Debug, Clone, Serialize)]
pub struct ThroughputReport {
    pub at: String,
    pub systems: Vec<SystemStats>,
    pub queues: Vec<QueueStats>,
    pub roles: Vec<RoleLiveness>,
    /// The processes that share the work, each with its leases. Empty on the embedded bus.
    pub processes: Vec<Owner>,
    /// Seconds since a running process last sampled the queue depths.
    pub seen_seconds: Option<i64>,
    #[serde(skip)]
    pub letters: DeadLetterCounts,
}

/// Counts of the dead letters that await a decision.
#[derive(Debug, Clone, Default)]
pub struct DeadLetterCounts {
    at: i64,
    /// Milliseconds that counting them took.
    took: i64,
    /// Rejected and parked records by source system, excluding failed deliveries.
    pub systems: BTreeMap<String, i64>,
    /// Failed deliveries by receiver.
    pub receivers: BTreeMap<String, i64>,
    /// All dead letters by the record's division.
    pub divisions: BTreeMap<String, i64>,
}

/// One sample of the raw counters.
#[derive(Default)]
pub struct CounterSample {
    at: i64,
    received: BTreeMap<String, i64>,
    dead_letters: DeadLetterCounts,
    queues: BTreeMap<String, QueueDepth>,
    roles: Vec<RoleLiveness>,
    processes: Vec<Owner>,
    paused: BTreeMap<(PauseTarget, String), Pause>,
}

/// Reads the current throughput counters, queue depths, role liveness and pauses from the database. The dead letter counts of
/// `previous` are reused while they are fresh.
///
/// # Errors
/// The database failed.
pub async fn take_sample(store: &Store, previous: Option<&CounterSample>) -> Result<CounterSample, Error> {
    let mut sample = CounterSample { at: clock::millis(), ..CounterSample::default() };
    sample.received = books::submitted_by_system(store).await?.into_iter().collect();
    sample.dead_letters =
        match previous.map(|previous| &previous.dead_letters).filter(|cached| is_fresh(sample.at, cached.at, cached.took)) {
            Some(cached) => cached.clone(),
            None => count(store).await?,
        };
    sample.queues = queue_depths(store).await?.into_iter().map(|depth| (depth.queue.clone(), depth)).collect();
    // A database that has not been migrated has no process table.
    sample.roles = liveness::roles(&process::list(store).await.unwrap_or_default());
    sample.processes = leases::owners(store).await?;
    // A database that has not been migrated has no pauses.
    sample.paused = control::load_state(store).await.map(|state| state.paused).unwrap_or_default();
    Ok(sample)
}

/// Returns whether a cached count is still fresh, given when it was made (`at`) and how many milliseconds it `took`. It lasts
/// 50 times that long and at least five seconds, so counting takes at most 2% of the time. A count from before the clock was
/// set back is stale.
pub fn is_fresh(now: i64, at: i64, took: i64) -> bool {
    (0..(50 * took).max(5_000)).contains(&(now - at))
}

async fn count(store: &Store) -> Result<DeadLetterCounts, Error> {
    let mut counts = DeadLetterCounts { at: clock::millis(), ..DeadLetterCounts::default() };
    for row in dead_letters::repository::open_counts_by_origin(store).await? {
        let count = row.count;
        match row.subscription {
            none if none.is_empty() => *counts.systems.entry(row.system).or_default() += count,
            receiver => *counts.receivers.entry(receiver).or_default() += count,
        }
        *counts.divisions.entry(row.division).or_default() += count;
    }
    counts.took = clock::millis() - counts.at;
    Ok(counts)
}

/// Builds the live throughput report: counts and rates per source system and queue, role liveness and dead letters. Counts come
/// from the sample `now`, and rates are per second since the sample `before`.
pub fn compare(before: &CounterSample, now: &CounterSample) -> ThroughputReport {
    let seconds = ((now.at - before.at).max(1) as f64) / 1000.0;
    let rate = |now: i64, before: Option<i64>| ((now - before.unwrap_or(now)).max(0) as f64 / seconds * 10.0).round() / 10.0;
    let mut systems: BTreeMap<&str, SystemStats> = BTreeMap::new();
    for (system, received) in &now.received {
        let stats = systems.entry(system).or_default();
        (stats.received, stats.rate) = (*received, rate(*received, before.received.get(system).copied()));
    }
    for (system, count) in &now.dead_letters.systems {
        systems.entry(system).or_default().dead = *count;
    }
    for ((_, system), pause) in now.paused.iter().filter(|((subject, _), _)| *subject == PauseTarget::Adapter) {
        systems.entry(system).or_default().paused = Some(pause.clone());
    }
    let paused = |queue: &str| now.paused.get(&(PauseTarget::Partner, queue.strip_prefix("deliver.")?.to_owned())).cloned();
    let queues = now.queues.iter().map(|(queue, QueueDepth { messages, settled, oldest_at: oldest, .. })| QueueStats {
        queue: queue.clone(),
        messages: *messages,
        oldest_seconds: if *messages == 0 || *oldest == 0 { 0 } else { (now.at - oldest).max(0) / 1000 },
        rate: rate(*settled, before.queues.get(queue).map(|depth| depth.settled)),
        arriving: rate(settled + messages, before.queues.get(queue).map(|depth| depth.settled + depth.messages)),
        paused: paused(queue),
    });
    ThroughputReport {
        at: clock::rfc3339(clock::now()),
        systems: systems.into_iter().map(|(system, stats)| SystemStats { system: system.to_owned(), ..stats }).collect(),
        queues: queues.collect(),
        roles: now.roles.clone(),
        processes: now.processes.clone(),
        letters: now.dead_letters.clone(),
        seen_seconds: now.queues.values().map(|depth| (now.at - depth.at).max(0) / 1000).min(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After the clock is set back, a cached count must not hide new dead letters.
    #[test]
    fn a_count_dated_in_the_future_is_stale() {
        assert_eq!([9_999, 10_000, 14_999, 15_000].map(|now| is_fresh(now, 10_000, 1)), [false, true, true, false]);
    }
}
