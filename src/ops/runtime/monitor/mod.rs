//! The monitor loop. Every second it writes this process's heartbeat and the depth and age of each queue, for reconciliation,
//! the status page and metrics. It also periodically declares the queues again.

mod depth_filter;
mod gap;
mod gauges;
pub mod hours;
pub mod liveness;
mod prefetched;
pub mod restore_detection;
pub mod statistics;
pub mod throughput;

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use self::gauges::sources_read_before;
use self::{
    depth_filter::DepthFilter,
    gap::Unrouted,
    gauges::{agreements, count_alerts, count_dead_letters, count_held, count_missing, mailboxes, sources},
    prefetched::LastSamples,
};
use super::{Hub, backlog};
use bus::{Depth, embedded::copy};
use db::{
    Error, Store,
    process::{self, Process},
    repository::{self, QueueDepth, QueueSample},
};
use ledger::{books, root, writeoff::LateArrivals};
use model::{china::workday, clock};
use settings::BusKind;
use telemetry::{
    age::{DepthSample, QueueAges},
    record,
};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for bus and database probes, so that an unresponsive dependency does not stop the monitor.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of samples between dead letter counts, which cover all open dead letters.
const DEAD_EVERY: u32 = 15;
/// Pause between queue redeclarations.
const DECLARE_INTERVAL: Duration = Duration::from_secs(10);
/// Number of samples between roll-ups of the reconciliation counters.
const SUM_EVERY: u32 = 60;
/// Number of samples between purges of long-dead process records.
const FORGET_EVERY: u32 = 3600;

/// Checks periodically, forever, whether the database accepts writes, and updates its health metric. This keeps the metric
/// current while the monitor loop is itself waiting for the database.
///
/// Like `/readyz`, the check costs nothing while writes succeed, and a database that accepts other writes counts as busy and
/// not as unavailable.
async fn probe_database(store: &Store) -> Infallible {
    loop {
        tokio::time::sleep(PROBE_TIMEOUT).await;
        record::dependency("store", timeout(PROBE_TIMEOUT, store.check_writable()).await.is_ok_and(|taken| taken.is_ok()));
    }
}

/// Declares the queues again periodically, forever. It runs beside the sampling, which a stalled broker would otherwise stop.
///
/// This restores the intake queue's binding, which can vanish without any returned message because the hub does not publish to
/// it. It also makes the bus leave a broker node that is cut off from its cluster, even if this process publishes nothing.
async fn redeclare_queues(hub: &Hub) -> Infallible {
    loop {
        tokio::time::sleep(DECLARE_INTERVAL).await;
        if let Err(error) = hub.bus.declare(&hub.topology()).await {
            tracing::debug!(%error, "the queues could not be declared again");
        }
    }
}

/// The monitor loop of one process.
pub struct Watch {
    hub: Arc<Hub>,
    me: Process,
    ages: QueueAges,
    depth_filter: DepthFilter,
    last_samples: Arc<LastSamples>,
    /// The most records that silent routers may hold beyond their last heartbeat, as of the previous sample.
    unreported_limit: u64,
    /// The roles for which a heartbeat age metric is currently exported.
    roles: BTreeSet<String>,
    /// Whether observed depths are exact: no other process uses the bus, or this is the final sample.
    exact: bool,
}

impl Watch {
    /// Creates the monitor for a process that runs `role`.
    pub fn new(hub: &Arc<Hub>, role: &str) -> Self {
        let mut me = Process { role: role.to_owned(), ..hub.process.clone() };
        if me.covers("router") {
            me.prefetch = u64::from(hub.config.bus.prefetch) * (u64::from(hub.config.bus.partitions) + 1);
        }
        let exact = hub.config.bus.kind == BusKind::Embedded;
        Self {
            hub: Arc::clone(hub),
            me,
            ages: QueueAges::default(),
            depth_filter: DepthFilter::default(),
            last_samples: Arc::default(),
            unreported_limit: 0,
            roles: BTreeSet::new(),
            exact,
        }
    }

    pub fn run(self, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (hub, last_samples) = (Arc::clone(&self.hub), Arc::clone(&self.last_samples));
            tokio::select! {
                () = Box::pin(self.sample_loop(cancel)) => {}
                never = Box::pin(probe_database(&hub.store)) => match never {},
                never = Box::pin(redeclare_queues(&hub)) => match never {},
                never = Box::pin(last_samples.export_while_stale(&hub)) => match never {},
            }
        })
    }

    async fn sample_loop(mut self, cancel: CancellationToken) {
        let (mut samples, mut warned, mut unrouted) = (0u32, None, None::<Unrouted>);
        let mut late = LateArrivals::default();
        while !cancel.is_cancelled() {
            self.take_sample().await;
            let hub = &self.hub;
            if let Some(before) = unrouted.take()
                && let Ok(waiting) = books::waiting(&hub.store).await
            {
                record::books_gap(before.gap(waiting), before.written_off);
            }
            if samples.is_multiple_of(DEAD_EVERY) {
                count_dead_letters(hub).await;
                count_alerts(hub).await;
                count_missing(hub).await;
                count_held(hub).await;
                mailboxes(hub).await;
                if self.me.covers("router") && hub.policies.rules.is_err() {
                    record::upkeep_failed("supervision");
                }
                agreements(hub, &mut warned);
                record::workdays_days(workday::days_left(clock::today()));
                record::person_index(hub.index.bytes());
                if !self.me.covers("adapters") {
                    sources(hub).await;
                }
            }
            if samples.is_multiple_of(SUM_EVERY)
                && let Err(error) = books::merge_tallies(&hub.store).await
            {
                tracing::debug!(%error, "cannot roll up the reconciliation counters");
            }
            if samples.is_multiple_of(SUM_EVERY)
                && let Err(error) = outbox::maintain(&hub.store).await
            {
                tracing::debug!(%error, "cannot roll up the depths of the outbox");
            }
            if samples.is_multiple_of(SUM_EVERY)
                && let Err(error) = hours::record_snapshot(&hub.store).await
            {
                tracing::debug!(%error, "cannot record the hourly traffic snapshot");
            }
            if samples.is_multiple_of(SUM_EVERY) {
                unrouted = Unrouted::count(&hub.store, &hub.recent, &mut late).await.ok();
                self.save_ledger_root().await;
                let data = hub.config.hub.data.clone();
                // Run in the background, so that a large copy does not delay the heartbeat.
                drop(tokio::task::spawn_blocking(move || copy::sweep(&data)));
            }
            if samples.is_multiple_of(FORGET_EVERY)
                && let Err(error) = process::delete_expired(&hub.store).await
            {
                tracing::debug!(%error, "cannot purge old process records");
            }
            samples = samples.wrapping_add(1);
            clock::pause(SAMPLE_INTERVAL, &cancel).await;
        }
    }

    /// Takes a final sample after all tasks have ended, and marks the process as cleanly stopped so that it is not reported
    /// missing.
    pub async fn record_shutdown(mut self) {
        (self.me.ended, self.exact) = (true, true);
        // Save the root while the process still counts as running, so that a key rotation cannot finish first. The timeout
        // avoids waiting twice for an unavailable database.
        let _ = timeout(PROBE_TIMEOUT, self.save_ledger_root()).await;
        self.take_sample().await;
    }

    async fn save_ledger_root(&self) {
        if !self.me.covers("router") {
            return;
        }
        match root::store_if_due(&self.hub.store, &self.hub.keys).await {
            Ok(faults) => {
                for fault in faults {
                    tracing::error!(code = %fault.code, error = %fault, "a chain is omitted from the ledger root");
                }
            }
            Err(error) => tracing::warn!(%error, "cannot save the ledger root, will retry in a minute"),
        }
    }

    async fn take_sample(&mut self) {
        let hub = Arc::clone(&self.hub);
        // Read the departures before the depths. A message that leaves in between is then missed once, and not counted twice.
        let departures = hub.departures.take();
        let depths = timeout(PROBE_TIMEOUT, backlog::bus_depths(&hub)).await.unwrap_or_default();
        let accepts = timeout(PROBE_TIMEOUT, hub.bus.takes_messages()).await;
        record::dependency("bus", matches!(accepts, Ok(Ok(()))) && depths.len() == hub.bus_queues().count());
        let rejecting = if let Ok(Err(bus::Error::Queue(queues))) = accepts { queues } else { String::new() };
        let written = self.write_sample(&depths, &departures, &rejecting).await;
        record::dependency("store", written.is_ok());
        match written {
            Ok(rows) => rows.iter().for_each(|row| self.export_metrics(row)),
            Err(error) => {
                tracing::debug!(%error, "cannot record the queue depths");
                departures.iter().for_each(|(queue, messages)| hub.departures.add(queue, *messages));
            }
        }
    }

    /// Writes this process's heartbeat and the observed queue depths to the database, and returns each queue's totals across
    /// all processes. `settled` counts the messages consumed per queue since the last sample. `rejecting` names the queues that
    /// reject publishes, or is empty.
    async fn write_sample(
        &mut self,
        depths: &BTreeMap<String, Depth>,
        settled: &BTreeMap<String, u64>,
        rejecting: &str,
    ) -> Result<Vec<QueueDepth>, Error> {
        // A queue is missing from `depths` if the broker was slow to answer. This process still holds its messages.
        let held = self.hub.bus_queues().map(|queue| {
            let name = queue.name();
            let messages = depths.get(&name).map_or_else(|| self.hub.bus.held(&queue), |depth| depth.unsettled);
            (name, messages)
        });
        self.me.held = held.filter(|(_, messages)| *messages > 0).collect();
        let in_outbox = outbox::depths(&self.hub.store).await?;
        let needs_books = self.unreported_limit > 0 || backlog::has_packs(&self.hub, depths);
        let unrouted = if needs_books { Box::pin(backlog::unrouted_records(&self.hub)).await } else { 0 };
        let mut tx = self.hub.store.begin().await?;
        process::write_heartbeat(&mut tx, &self.me).await?;
        process::report_rejecting_queues(&mut tx, &self.me.id, rejecting).await?;
        let processes = process::list_in(&mut tx).await?;
        let previous_depths = repository::messages_by_queue(&mut tx).await?;
        let mut observed = backlog::count(&self.hub, depths, Some(&in_outbox), &processes, unrouted);
        let others = processes.iter().filter(|process| process.id != self.me.id && process.may_hold_messages());
        self.unreported_limit = if self.exact { 0 } else { others.map(Process::unreported_records).sum() };
        prefetched::add_unreported(&mut observed, self.hub.config.bus.partitions, unrouted, self.unreported_limit);
        let rows = self.rows(&observed, settled, &previous_depths);
        let totals = repository::record_queue_samples(&mut tx, &rows, clock::millis()).await?;
        tx.commit().await?;
        let lines = liveness::roles(&processes);
        let exported = std::mem::replace(&mut self.roles, lines.iter().map(|line| line.role.clone()).collect());
        // Reset roles that are no longer expected, or their gauge would keep its last value.
        exported.difference(&self.roles).for_each(|role| record::role_silent(role, 0));
        for line in lines {
            let silent = line.silent_seconds.unwrap_or_else(|| (clock::millis() - self.me.started_at) / 1000);
            record::role_silent(&line.role, silent);
        }
        Ok(totals)
    }

    /// Builds one sample per queue: its `observed` message count, the messages settled by this process, and the time of the
    /// oldest message. For a queue on the bus, it may ignore a brief, unexplained drop from `previous_depths`.
    fn rows<'a>(
        &mut self,
        observed: &'a BTreeMap<String, u64>,
        settled: &BTreeMap<String, u64>,
        previous_depths: &BTreeMap<String, u64>,
    ) -> Vec<QueueSample<'a>> {
        let (now, mut rows) = (clock::millis(), Vec::with_capacity(observed.len()));
        for (queue, &seen) in observed {
            let is_exact = self.exact || queue.starts_with("deliver.");
            let settled = settled.get(queue).copied().unwrap_or_default();
            let before = previous_depths.get(queue).copied().unwrap_or_default();
            let messages =
                if is_exact { seen } else { self.depth_filter.plausible_depth(queue, seen, before, settled, Instant::now()) };
            let oldest = if messages == 0 { Some(now) } else { self.ages.oldest_at(queue) };
            rows.push(QueueSample { queue, messages, settled, oldest_at: oldest });
        }
        rows
    }

    fn export_metrics(&mut self, row: &QueueDepth) {
        let (queue, settled, oldest_at) = (&row.queue, row.settled, row.oldest_at);
        let depth = u64::try_from(row.messages).unwrap_or_default();
        let sample = DepthSample { now: clock::millis(), depth, settled, oldest_at: (oldest_at > 0).then_some(oldest_at) };
        self.last_samples.set(row);
        record::queue(queue, depth, self.ages.record_sample(queue, sample));
    }
}
