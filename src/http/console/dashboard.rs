//! Dashboard counters, refreshed by a background task so that no page waits for a count over records.

use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, Weak},
    time::Duration,
};

use super::{
    Console,
    pickup_status::{self, PickupStatus},
    repository::{accounts, approvals},
    viewer::{PendingCounts, Viewer},
};
use adapter::repository::polling::{self, LatestPoll};
use db::Store;
use dispatcher::repository::attempts::{self, Attempts};
use model::clock;
use runtime::monitor::throughput::{self, CounterSample, QueueStats, ThroughputReport};
use versions::{
    facts::alert,
    repository::{
        alert_list::{AlertFilter, AlertTotals},
        facts::{DelegatedAlerts, open_delegated_alerts},
    },
};

/// Refresh interval while the console is in use. `IDLE_EVERY` is the additional wait while it is not.
const REFRESH_EVERY: Duration = Duration::from_secs(2);
const IDLE_EVERY: Duration = Duration::from_secs(15);
/// A page waits up to `MAX_REFRESH_WAIT` for a new snapshot if the latest is older than this.
const MAX_SNAPSHOT_AGE_MS: i64 = 5_000;
const MAX_REFRESH_WAIT: Duration = Duration::from_millis(500);

/// The result of a source's latest poll.
#[derive(Debug, Clone, Default)]
pub(super) struct PollStatus {
    pub at: i64,
    pub since: i64,
    /// The error message, or empty if the poll succeeded.
    pub reason: String,
    /// Whether `hub.systems` lists the source explicitly. An empty list enables all adapters, including those that are not
    /// connected yet.
    pub is_named: bool,
}

/// A snapshot of the hub's counters for the dashboard.
#[derive(Debug, Clone)]
pub(super) struct DashboardSnapshot {
    pub at: i64,
    pub throughput: ThroughputReport,
    pub polls: BTreeMap<String, PollStatus>,
    /// The time each system's read position last advanced.
    pub last_read_at: BTreeMap<String, i64>,
    pub open: OpenWorkCounts,
    /// The pickup status of each mailbox and folder receiver.
    pub pickups: BTreeMap<String, PickupStatus>,
    /// Number of requests that are waiting for approval by a second person.
    pub requests: i64,
    /// The last failed attempt of each receiver that has accepted nothing since.
    pub failures: BTreeMap<String, Attempts>,
    pub display_names: Arc<BTreeMap<String, String>>,
}

impl DashboardSnapshot {
    /// Returns the statistics of the delivery queue of the partner `slug`, or `None` if the snapshot has no such queue.
    pub fn queue(&self, slug: &str) -> Option<&QueueStats> {
        self.throughput.queues.iter().find(|line| line.queue.strip_prefix("deliver.") == Some(slug))
    }

    /// Returns the number of dead-lettered deliveries of the receiver `slug`.
    pub fn dead_letter_count(&self, slug: &str) -> i64 {
        self.throughput.letters.receivers.get(slug).copied().unwrap_or_default()
    }
}

/// Cached counts of the open work items that need someone's decision.
#[derive(Debug, Clone, Default)]
pub(super) struct OpenWorkCounts {
    at: i64,
    /// Milliseconds that counting took.
    took: i64,
    /// Province-wide alert totals by state, rule and severity.
    sums: Vec<AlertTotals>,
    /// Open alerts by division. The next fields count identity review tasks, running verifications and disputes in the same
    /// way.
    pub alerts: BTreeMap<String, i64>,
    pub reviews: BTreeMap<String, i64>,
    pub verifications: BTreeMap<String, i64>,
    pub disputes: BTreeMap<String, i64>,
    /// Delegated alerts as (the alert's division, the assigned township, count).
    delegated: Vec<DelegatedAlerts>,
    /// Province-wide dead letters, grouped by kind.
    failures: Vec<dead_letters::Group>,
}

impl OpenWorkCounts {
    /// Returns the numbers of open alerts, identity review tasks, household verifications and disputes in the viewer's
    /// administrative division.
    pub fn waits(&self, viewer: &Viewer) -> PendingCounts {
        let visible = |all: &BTreeMap<String, i64>| sum_in_division(all, &viewer.division);
        PendingCounts {
            alerts: self.alerts_of(&viewer.division),
            reviews: visible(&self.reviews),
            verifications: visible(&self.verifications),
            disputes: visible(&self.disputes),
        }
    }

    /// Counts the open supervision alerts of the administrative division with the code prefix `digits` and its subdivisions, as
    /// the alert list does. A township's count includes alerts delegated to it.
    pub fn alerts_of(&self, digits: &str) -> i64 {
        let is_township = digits.len() > "220101".len();
        let delegated = self
            .delegated
            .iter()
            .filter(|alerts| is_township && alerts.delegated_to.starts_with(digits) && !alerts.division.starts_with(digits));
        sum_in_division(&self.alerts, digits) + delegated.map(|alerts| alerts.count).sum::<i64>()
    }

    async fn failures(&self, store: &Store, division: &str) -> Result<Vec<dead_letters::Group>, db::Error> {
        if division.is_empty() && self.failures.iter().map(|group| group.letters).sum::<i64>() >= CACHED_COUNT_THRESHOLD {
            return Ok(self.failures.clone());
        }
        dead_letters::groups(store, division, MAX_GROUPS).await
    }
}

/// Sums the counts of all divisions whose code starts with `digits`.
pub(super) fn sum_in_division(counts: &BTreeMap<String, i64>, digits: &str) -> i64 {
    counts.range(digits.to_owned()..).take_while(|(division, _)| division.starts_with(digits)).map(|(_, count)| count).sum()
}

/// The latest throughput sample and the dashboard snapshot built from it.
#[derive(Default)]
pub(super) struct DashboardCache {
    last: Option<CounterSample>,
    snapshot: Option<Arc<DashboardSnapshot>>,
}

impl Console {
    /// Returns the latest dashboard snapshot, and computes one if there is none yet. Also wakes the background refresh.
    pub(super) async fn dashboard_snapshot(&self) -> Result<Arc<DashboardSnapshot>, db::Error> {
        let latest = || self.dashboard.lock().unwrap_or_else(PoisonError::into_inner).snapshot.clone();
        let refreshed = self.dashboard_refreshed.notified();
        self.dashboard_accessed.notify_one();
        if latest().is_some_and(|snapshot| clock::millis() - snapshot.at > MAX_SNAPSHOT_AGE_MS) {
            let _ = tokio::time::timeout(MAX_REFRESH_WAIT, refreshed).await;
        }
        match latest() {
            Some(snapshot) => Ok(snapshot),
            None => self.refresh_dashboard().await,
        }
    }

    async fn refresh_dashboard(&self) -> Result<Arc<DashboardSnapshot>, db::Error> {
        let store = &self.hub.store;
        let (previous, open) = {
            let mut cache = self.dashboard.lock().unwrap_or_else(PoisonError::into_inner);
            (cache.last.take(), cache.snapshot.as_ref().map(|snapshot| snapshot.open.clone()).unwrap_or_default())
        };
        let now = throughput::take_sample(store, previous.as_ref()).await?;
        let report = throughput::compare(previous.as_ref().unwrap_or(&now), &now);
        let waiting = report.queues.iter().filter(|queue| queue.messages > 0);
        let waiting: Vec<&str> = waiting.filter_map(|queue| queue.queue.strip_prefix("deliver.")).collect();
        let failures = if waiting.is_empty() { BTreeMap::new() } else { attempts::current_failures(store, &waiting).await? };
        let snapshot = Arc::new(DashboardSnapshot {
            at: clock::millis(),
            throughput: report,
            polls: load_poll_statuses(store, &self.hub.config.hub.systems).await?,
            last_read_at: polling::last_read_times(store).await?,
            open: if throughput::is_fresh(clock::millis(), open.at, open.took) { open } else { count_open_work(store).await? },
            pickups: pickup_status::all(store).await?,
            requests: approvals::count_open(store).await?,
            failures,
            display_names: Arc::new(accounts::display_names(store).await?),
        });
        let mut cache = self.dashboard.lock().unwrap_or_else(PoisonError::into_inner);
        (cache.last, cache.snapshot) = (Some(now), Some(Arc::clone(&snapshot)));
        self.dashboard_refreshed.notify_waiters();
        Ok(snapshot)
    }
}

/// Number of alerts or dead letters from which pages use the cached counts instead of querying.
const CACHED_COUNT_THRESHOLD: i64 = 10_000;
/// Maximum number of dead letter groups that are loaded for a work list.
const MAX_GROUPS: i64 = 500;

impl Console {
    /// Returns the totals, by state, rule and severity, of the supervision alerts that match `filter`. Province-wide totals
    /// come from the dashboard cache if there are many alerts.
    pub(super) async fn sums(&self, filter: &AlertFilter) -> Result<Vec<AlertTotals>, db::Error> {
        let snapshot = self.dashboard_snapshot().await?;
        let cached = &snapshot.open.sums;
        if filter.leads
            || filter.raised.is_some()
            || !filter.division.is_empty()
            || cached.iter().map(|sum| sum.alerts).sum::<i64>() < CACHED_COUNT_THRESHOLD
        {
            return filter.sums(&self.hub.store).await;
        }
        let is = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
        Ok(cached.iter().filter(|sum| is(&filter.state, &sum.state) && is(&filter.rule, &sum.rule)).cloned().collect())
    }

    /// Returns the cached number of open supervision alerts per division code. Returns `None`, so that the caller queries the
    /// database, unless `filter` selects all open alerts and there are at least `CACHED_COUNT_THRESHOLD`.
    pub(super) async fn alerts_by_division(&self, filter: &AlertFilter) -> Result<Option<Vec<(String, i64)>>, db::Error> {
        let snapshot = self.dashboard_snapshot().await?;
        let is_unfiltered = (filter.state.as_str(), filter.rule.as_str(), filter.division.as_str()) == ("open", "", "");
        let cached = &snapshot.open.alerts;
        let is_large =
            is_unfiltered && !filter.leads && filter.raised.is_none() && cached.values().sum::<i64>() >= CACHED_COUNT_THRESHOLD;
        Ok(is_large.then(|| cached.iter().map(|(division, count)| (division.clone(), *count)).collect()))
    }

    /// Returns the dead letter groups, with their counts, of the administrative division with this code prefix. An empty prefix
    /// means the whole province, whose groups come from the dashboard cache if there are many dead letters.
    pub(super) async fn failures(&self, division: &str) -> Result<Vec<dead_letters::Group>, db::Error> {
        self.dashboard_snapshot().await?.open.failures(&self.hub.store, division).await
    }
}

async fn count_open_work(store: &Store) -> Result<OpenWorkCounts, db::Error> {
    let at = clock::millis();
    let (sums, alerts) = (AlertFilter::default().sums(store).await?, alert::by_division(store).await?);
    let reviews = identity::repository::reviews::open_reviews_by_division(store).await?;
    let disputes = disputes::open_disputes_by_division(store).await?;
    let verifications = verification::repository::requests::open_requests_by_division(store).await?;
    let delegated = open_delegated_alerts(store).await?;
    let failures = dead_letters::groups(store, "", MAX_GROUPS).await?;
    Ok(OpenWorkCounts { at, took: clock::millis() - at, sums, alerts, reviews, verifications, disputes, delegated, failures })
}

async fn load_poll_statuses(store: &Store, named: &[String]) -> Result<BTreeMap<String, PollStatus>, db::Error> {
    let status = |LatestPoll { system, at, since, reason }| {
        let is_named = named.contains(&system);
        (system, PollStatus { at, since, reason, is_named })
    };
    Ok(polling::latest_polls(store).await?.into_iter().map(status).collect())
}

/// Refreshes the dashboard snapshot in a loop until the console is dropped.
pub(super) async fn watch(console: Weak<Console>) {
    let Some(accessed) = console.upgrade().map(|console| Arc::clone(&console.dashboard_accessed)) else { return };
    loop {
        let Some(console) = console.upgrade() else { return };
        if let Err(error) = console.refresh_dashboard().await {
            tracing::debug!(%error, "cannot read the dashboard counters");
        }
        drop(console);
        tokio::time::sleep(REFRESH_EVERY).await;
        let _ = tokio::time::timeout(IDLE_EVERY, accessed.notified()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A township's count includes the alerts that the county has delegated to it.
    #[tokio::test]
    async fn alert_counts_match_the_alert_list() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, \
                   event_id, evidence, amount, at, changed_at, reason, handed) \
                   VALUES ($1, 'R1', 'high', '', 'open', '', '', 's', '', $1, '', '', '[]', 0, 0, 0, '', $2)";
        for (division, to) in [("220104000000", "220104001"), ("220104001002", "220104001"), ("220104003003", "")] {
            store.write(sql, &[division.into(), to.into()]).await.unwrap();
        }
        let open = count_open_work(&store).await.unwrap();
        for (digits, count) in [("", 3), ("220104", 3), ("220104001", 2), ("220104003", 1), ("220105", 0)] {
            let listed: i64 = AlertFilter::open(digits).sums(&store).await.unwrap().iter().map(|sum| sum.alerts).sum();
            assert_eq!((open.alerts_of(digits), listed), (count, count), "{digits}");
        }
    }

    /// A wrong mapping can dead-letter millions of rows, too many to count on each page view.
    #[tokio::test]
    async fn large_dead_letter_counts_are_cached_and_small_ones_queried() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "WITH RECURSIVE n(i) AS (SELECT $1 UNION ALL SELECT i + 1 FROM n WHERE i < $2) \
                   INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, \
                   code, faults, body, at, note, place, division) \
                   SELECT i, 'rejected', 'route', '', i, i, i, 's', '', 'd', 'CH-4103', '[]', '', i, '', i, '220104' FROM n";
        let count = async |open: &OpenWorkCounts, division: &str| {
            open.failures(&store, division).await.unwrap().first().map(|one| one.letters)
        };
        let add_dead_letters = async |from: i64, to: i64| store.write(sql, &[from.into(), to.into()]).await.unwrap();

        add_dead_letters(1, 5).await;
        let few = count_open_work(&store).await.unwrap();
        add_dead_letters(6, CACHED_COUNT_THRESHOLD).await;
        assert_eq!(count(&few, "").await, Some(CACHED_COUNT_THRESHOLD));

        let many = count_open_work(&store).await.unwrap();
        add_dead_letters(CACHED_COUNT_THRESHOLD + 1, CACHED_COUNT_THRESHOLD + 1).await;
        assert_eq!(count(&many, "").await, Some(CACHED_COUNT_THRESHOLD));
        assert_eq!((count(&many, "220104").await, count(&many, "220105").await), (Some(CACHED_COUNT_THRESHOLD + 1), None));
    }
}
