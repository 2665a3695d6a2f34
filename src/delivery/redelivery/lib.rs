//! Finds and resends deliveries that were lost from the bus, because a queue was purged or the bus was lost or restored from a
//! backup. Otherwise nothing would resend them, and reconciliation would show them as in flight forever.
//!
//! The database counts the outstanding deliveries of each receiver. If a queue holds fewer, the missing ones are looked up in the
//! ledger and resent. The same queue samples reveal records created by the hub that were lost before they reached the router.

mod decide;
mod depth_age;
mod missed;
pub mod on_request;
pub mod repository;
mod resend;
mod search;
mod unrouted;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

pub use resend::LOST;
pub use unrouted::has_unrouted;

use self::{
    depth_age::DepthAges,
    repository::{BacklogFigure, FigureKind, LEASE_MS, try_lease},
};
use bus::Queue;
use db::{Error, Store};
use ledger::outstanding;
use model::clock;
use runtime::Hub;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// The number of consecutive samples in which a delivery must be missing to count as lost.
const WINDOW_SAMPLES: u32 = 20;
/// A queue depth that has not been updated for this long is ignored.
const STALE_MS: i64 = 10_000;
/// The interval between searches for deliveries that only reconciliation shows as open.
const FULL_SEARCH_INTERVAL_MS: i64 = clock::DAY_MS;

/// Until cancelled, compares queue depths with the deliveries that the database counts as outstanding, and resends those lost
/// from the bus. `failures` counts the searches for lost deliveries that failed or could not start.
pub fn run(hub: Arc<Hub>, failures: Arc<AtomicU32>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(watch_queues(hub, failures, cancel))
}

async fn watch_queues(hub: Arc<Hub>, failures: Arc<AtomicU32>, cancel: CancellationToken) {
    let (mut window, mut ages, mut steps) = (SampleWindow::default(), DepthAges::default(), StepCounter::default());
    while !cancel.is_cancelled() {
        clock::pause(SAMPLE_INTERVAL, &cancel).await;
        let samples = window.samples;
        let result = step(&hub, &mut window, &mut ages, &cancel).await;
        // The sample count only drops when a window ends.
        let counts = steps.record(window.samples < samples, result.is_err());
        let Err(error) = result else { continue };
        if counts {
            tracing::warn!(%error, "the search for lost deliveries failed, will retry");
            failures.fetch_add(1, Ordering::Relaxed);
        } else {
            tracing::debug!(%error, "cannot sample the queues, the search for lost deliveries is postponed");
        }
        window = SampleWindow::default();
    }
}

/// The number of steps since a window ended or a failure was counted.
#[derive(Default)]
struct StepCounter(u32);

impl StepCounter {
    /// Notes the result of one attempt to sample the queues, and returns whether to report a failed search for lost deliveries.
    /// Sampling fails occasionally, for example at startup. So `failed` is reported only if this attempt completed a series of
    /// `WINDOW_SAMPLES` samples (`window_ended`), or if none has completed in three times that many attempts.
    fn record(&mut self, window_ended: bool, failed: bool) -> bool {
        self.0 += 1;
        let counts = failed && (window_ended || self.0 >= 3 * WINDOW_SAMPLES);
        if window_ended || counts {
            self.0 = 0;
        }
        counts
    }
}

async fn step(hub: &Hub, window: &mut SampleWindow, ages: &mut DepthAges, cancel: &CancellationToken) -> Result<(), Error> {
    let receivers = hub.agreements.subscriptions();
    let partitions: Vec<String> = Queue::records(hub.config.bus.partitions).map(|queue| queue.name()).collect();
    window
        .add_sample(&QueueSample::take(&hub.store, ages, &partitions, receivers.iter().map(|receiver| receiver.as_str())).await?);
    if window.samples < WINDOW_SAMPLES {
        return Ok(());
    }
    let front = window.front.unwrap_or_default();
    let (mut missing, idle, open) = window.end();
    Box::pin(unrouted::sweep(&hub.store)).await?;
    Box::pin(unrouted::republish(hub.bus.as_ref(), &hub.store, &hub.keys, front, cancel)).await?;
    outstanding::merge_rows(&hub.store, &idle.iter().flatten().collect::<Vec<_>>()).await?;
    let (heads, now) = (window.previous.as_ref().map(|sample| sample.heads.clone()).unwrap_or_default(), clock::millis());
    // Skip receivers with an old backlog. They lose nothing by waiting, and each search would scan their whole backlog.
    missing.retain(|receiver, _| heads.get(receiver).is_none_or(|head| now - head < LEASE_MS));
    if let Some(idle) = &idle {
        search::replay_lost_dead_letters(&hub.store, idle).await?;
    }
    if !missing.is_empty() {
        // Without the lease, another router is searching, and no other search may run concurrently.
        return if try_lease(&hub.store, "", LEASE_MS).await? {
            search::search(hub, missing, &heads, cancel).await
        } else {
            Ok(())
        };
    }
    // Records that are open although all queues are empty have deliveries that the counts miss.
    if idle.is_some_and(|idle| idle.len() == receivers.len())
        && open > 0
        && try_lease(&hub.store, "*", FULL_SEARCH_INTERVAL_MS).await?
    {
        let all = receivers.iter().map(|receiver| (receiver.as_str().to_owned(), i64::MAX)).collect();
        return search::search(hub, all, &heads, cancel).await;
    }
    Ok(())
}

/// One sample of the outstanding deliveries and queue depths, by receiver.
#[derive(Debug, Clone, Default)]
struct QueueSample {
    outstanding: BTreeMap<String, i64>,
    queued: BTreeMap<String, i64>,
    /// For each non-empty queue, when its oldest message arrived, by this process's clock.
    heads: BTreeMap<String, i64>,
    /// The number of records queued for the router.
    records: i64,
    /// No router queue holds a record older than this time, by this process's clock. It is 0 if a queue was never sampled.
    front: i64,
    /// The number of records with a delivery in flight, according to reconciliation.
    open: i64,
}

impl QueueSample {
    async fn take(
        store: &Store,
        ages: &mut DepthAges,
        partitions: &[String],
        receivers: impl Iterator<Item = &str>,
    ) -> Result<Self, Error> {
        let rows = repository::backlog_figures(store).await?;
        let (mut sample, mut all, now) = (Self::default(), BTreeMap::new(), clock::millis());
        let mut age = |row: &BacklogFigure| ages.age(&row.name, row.at, Instant::now());
        let mut fronts: BTreeMap<String, i64> = BTreeMap::new();
        for row in rows {
            let (name, number) = (row.name.clone(), row.number);
            if partitions.contains(&name) {
                // The age of the oldest message is an estimate that is too low by a few seconds and a small percentage.
                let waited = if row.kind == FigureKind::HeadAge { number + number / 100 + STALE_MS } else { 0 };
                let front = fronts.entry(name.clone()).or_insert(now);
                *front = (*front).min(now - age(&row) - waited);
            }
            match (row.kind, name.strip_prefix("deliver.")) {
                (FigureKind::Outstanding, _) => drop(all.insert(name, number)),
                (FigureKind::HeadAge, receiver) => {
                    sample.heads.extend(receiver.map(|receiver| (receiver.to_owned(), now - age(&row) - number)))
                }
                (FigureKind::OpenRecords, _) => sample.open = number,
                (_, Some(receiver)) if age(&row) <= STALE_MS => drop(sample.queued.insert(receiver.to_owned(), number)),
                (_, Some(_)) => {}
                _ => sample.records += number,
            }
        }
        sample.front = partitions.iter().map(|name| fronts.get(name).copied().unwrap_or_default()).min().unwrap_or_default();
        sample.outstanding =
            receivers.map(|receiver| (receiver.to_owned(), all.get(receiver).copied().unwrap_or_default())).collect();
        if sample.outstanding.keys().any(|receiver| !sample.queued.contains_key(receiver)) {
            return Err(Error::Unreachable("not every queue has a recent depth sample".to_owned()));
        }
        Ok(sample)
    }
}

/// A series of consecutive samples. Messages come and go between them, so a delivery is lost only if it is missing in every
/// sample.
#[derive(Debug, Default)]
struct SampleWindow {
    samples: u32,
    previous: Option<QueueSample>,
    /// The smallest number of messages that each receiver's queue was missing.
    missing: Option<BTreeMap<String, i64>>,
    /// Whether any sample had records queued for the router.
    routing: bool,
    /// The receivers whose queue was not empty in some sample.
    busy: BTreeSet<String>,
    /// The smallest number of open records.
    open: Option<i64>,
    /// The earliest front of the router's queues.
    front: Option<i64>,
}

impl SampleWindow {
    fn add_sample(&mut self, sample: &QueueSample) {
        // The queue depths were measured between the previous sample and this one. A delivery that was outstanding in both must
        // have been on a queue then.
        if let Some(previous) = &self.previous {
            let shortfall_of = |(receiver, outstanding): (&String, &i64)| {
                let outstanding = previous.outstanding.get(receiver).copied().unwrap_or_default().min(*outstanding);
                let shortfall = outstanding - sample.queued.get(receiver).copied().unwrap_or_default();
                (shortfall > 0).then(|| (receiver.clone(), shortfall))
            };
            let now: BTreeMap<String, i64> = sample.outstanding.iter().filter_map(shortfall_of).collect();
            self.missing = Some(match self.missing.take() {
                None => now,
                Some(least) => {
                    let still = |(receiver, shortfall): (String, i64)| {
                        now.get(&receiver).map(|now| (receiver.clone(), shortfall.min(*now)))
                    };
                    least.into_iter().filter_map(still).collect()
                }
            });
            self.routing |= sample.records > 0;
            self.busy.extend(sample.queued.iter().filter(|(_, messages)| **messages > 0).map(|(receiver, _)| receiver.clone()));
            self.open = Some(self.open.map_or(sample.open, |open| open.min(sample.open)));
            self.front = Some(self.front.map_or(sample.front, |front| front.min(sample.front)));
            self.samples += 1;
        }
        self.previous = Some(sample.clone());
    }

    /// Ends this series of queue depth samples and starts a new series. In the result, a delivery is missing if the database
    /// counts it as outstanding but its queue lacks it. A record is open if it has a delivery in flight, and the lowest sampled
    /// count is used. Returns:
    ///
    /// - the number of deliveries missing in every sample, by receiver
    /// - the receivers whose queues stayed empty, or `None` if the router's queues did not
    /// - the number of open records
    fn end(&mut self) -> (BTreeMap<String, i64>, Option<BTreeSet<String>>, i64) {
        let ended = std::mem::take(self);
        let receivers = ended.previous.iter().flat_map(|sample| sample.outstanding.keys());
        let idle = (!ended.routing).then(|| receivers.filter(|receiver| !ended.busy.contains(*receiver)).cloned().collect());
        self.previous = ended.previous;
        (ended.missing.unwrap_or_default(), idle, ended.open.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(outstanding: i64, queued: i64) -> QueueSample {
        let of = |number| BTreeMap::from([("bank".to_owned(), number)]);
        QueueSample { outstanding: of(outstanding), queued: of(queued), open: outstanding, ..QueueSample::default() }
    }

    fn missing(samples: &[(i64, i64)]) -> i64 {
        let mut window = SampleWindow::default();
        samples.iter().for_each(|(outstanding, queued)| window.add_sample(&sample(*outstanding, *queued)));
        window.end().0.get("bank").copied().unwrap_or_default()
    }

    #[test]
    fn a_delivery_is_lost_only_if_missing_in_every_sample() {
        for (samples, expected) in [
            (&[(9, 9), (9, 9), (9, 9)][..], 0),
            // A growing queue and a draining queue, with the two counts taken at different moments.
            (&[(0, 0), (50, 10), (100, 60), (150, 110)], 0),
            (&[(150, 150), (100, 110), (50, 60), (0, 10)], 0),
            // The queue is purged while other messages come and go.
            (&[(9, 9), (9, 0), (12, 1), (10, 1)], 8),
            // One sample misses the messages that a process is handling.
            (&[(9, 9), (9, 0), (9, 9)], 0),
            // A single sample is not enough.
            (&[(9, 0)], 0),
            // Deliveries that were queued before counting began.
            (&[(0, 9), (-5, 4), (-9, 0)], 0),
        ] {
            assert_eq!(missing(samples), expected, "{samples:?}");
        }
    }

    #[test]
    fn search_failures_count_at_once_and_sampling_failures_later() {
        let mut steps = StepCounter::default();
        assert_eq!([steps.record(false, true), steps.record(true, true), steps.record(true, false)], [false, true, false]);
        assert_eq!((0..6 * WINDOW_SAMPLES).filter(|_| steps.record(false, true)).count(), 2);
    }

    #[test]
    fn a_new_window_keeps_the_last_sample_of_the_previous_one() {
        let mut window = SampleWindow::default();
        [(3, 0), (3, 0)].iter().for_each(|(owed, queued)| window.add_sample(&sample(*owed, *queued)));
        assert_eq!(window.end(), (BTreeMap::from([("bank".to_owned(), 3)]), Some(["bank".to_owned()].into()), 3));
        assert_eq!((window.samples, window.previous.is_some()), (0, true));
        window.add_sample(&sample(3, 1));
        assert_eq!(window.end(), (BTreeMap::from([("bank".to_owned(), 2)]), Some(BTreeSet::new()), 3));
    }

    /// Records behind a backlog must not count as lost. Partitions that are no longer configured are ignored.
    #[tokio::test]
    async fn front_is_the_oldest_queued_record_in_any_sample() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO queue_depth (queue, messages, at, settled, oldest_at) \
                   VALUES ('records.0', 0, 900000, 0, 900000), ('records.1', 5, 900000, 0, 600000), ('records.9', 5, 900000, 0, 1)";
        store.write(sql, &[]).await.unwrap();
        let mut window = SampleWindow::default();
        for (names, minutes) in [(["records.0"; 2], 0), (["records.0", "records.1"], 5), (["records.0"; 2], 0)] {
            let (partitions, mut ages) = (names.map(str::to_owned), DepthAges::default());
            let sample = QueueSample::take(&store, &mut ages, &partitions, std::iter::empty()).await.unwrap();
            assert_eq!((clock::millis() - sample.front) / 60_000, minutes);
            window.add_sample(&sample);
        }
        let behind = clock::millis() - window.front.unwrap();
        assert!(behind >= 310_000, "without a margin, the oldest queued record would count as lost");
        let (unseen, mut ages) = (["records.2".to_owned()], DepthAges::default());
        assert_eq!(QueueSample::take(&store, &mut ages, &unseen, std::iter::empty()).await.unwrap().front, 0);
    }

    /// An unavailable partner must not block retries of the other partners' dead letters.
    #[test]
    fn a_receiver_is_idle_despite_the_backlog_of_another() {
        let of = |bank, lake| BTreeMap::from([("bank".to_owned(), bank), ("lake".to_owned(), lake)]);
        for (records, idle) in [(0, Some(["lake".to_owned()].into())), (1, None)] {
            let (mut window, look) = (
                SampleWindow::default(),
                QueueSample { outstanding: of(9, 0), queued: of(9, 0), records, ..QueueSample::default() },
            );
            (0..2).for_each(|_| window.add_sample(&look));
            assert_eq!(window.end().1, idle);
        }
    }
}
