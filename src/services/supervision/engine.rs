//! The supervision rule engine. It evaluates rules against changed facts as they arrive, or against all stored facts.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use rustc_hash::FxHashSet;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;

pub use super::evaluate::Findings;
use super::{
    TOO_MANY_FACTS,
    batch_result::BatchResult,
    causes,
    daily::DailyCheck,
    evaluate::{MAX_STEPS, evaluate_unit},
    gather::{DueMarks, FactBatch, FactGraph, Scope},
    pages::FactPages,
    refresh,
    repository::{self, DuePage},
    resident::RESIDENT,
    rule::Rule,
    shards,
};
use db::{Error, Rows, Store, sealed};
use errors::Fault;
use identity::repository::{changes, persons};
use ledger::books;
use mapping::MapRuntime;
use model::{china::keyed_hash::KeyedHash, clock};
use settings::keys::Keys;
use telemetry::record;
use versions::facts::{alert, mark_due};
use versions::repository::facts::{self, ObjectAlert};

/// Number of due facts that a batch starts from. It adds the other due facts of the same persons, households and accounts.
const PAGE_SIZE: usize = 512;
/// Number of merges, and of splits, that are followed before a batch.
const IDENTITY_CHANGES: i64 = 1_024;
/// Pause when the engine has caught up, and before retrying a failed batch.
const PAUSE: Duration = Duration::from_secs(1);
/// A bus backlog above this many records counts as a bulk load.
const BACKLOG_THRESHOLD: u64 = 10_000;
/// After reading a crowd for only a few changes, the engine pauses for this many times the batch's duration.
const CROWD_PAUSE_FACTOR: u32 = 9;
const MAX_THROTTLE_PAUSE: Duration = Duration::from_secs(30);
/// A person with more facts than this is treated as a crowd, such as an account that pays a whole county.
const LARGE_UNIT_FACTS: usize = 2_000;
/// Pause after a batch in which no record could be marked as evaluated.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// What one batch tells about the remaining work.
struct Progress {
    /// True if more facts may be due already.
    has_more: bool,
    /// True if the batch read a person with more than `LARGE_UNIT_FACTS` records, and fewer than a tenth of the batch's records
    /// had changed.
    was_expensive: bool,
}

/// Evaluates supervision rules against stored facts and raises alerts.
pub struct RuleEngine {
    store: Store,
    keys: Keys,
    rules: Arc<[Rule]>,
    /// The shard key at which the next batch starts. It is locked during a batch, so that two tasks do not process the same
    /// facts.
    cursor: Mutex<String>,
    daily: Mutex<DailyCheck>,
    pub(super) page_size: usize,
    /// The VRL step budget for one rule on one person.
    pub(super) steps: u64,
    /// True if the engine slows down while many records wait for the routers.
    yields_to_routers: bool,
}

impl RuleEngine {
    pub fn new(store: Store, keys: Keys, rules: impl Into<Arc<[Rule]>>) -> Self {
        Self {
            store,
            keys,
            rules: rules.into(),
            cursor: Mutex::default(),
            daily: Mutex::default(),
            page_size: PAGE_SIZE,
            steps: MAX_STEPS,
            yields_to_routers: false,
        }
    }

    /// Makes the engine work only half of the time during a bulk load. Use it in a process that also routes records.
    #[must_use]
    pub fn yielding_to_routers(self) -> Self {
        Self { yields_to_routers: true, ..self }
    }

    /// Runs the supervision rules on changed records, batch by batch, until `cancel` fires. A failed batch is logged and
    /// retried. `owned` holds the numbers of the shards that this process leases. Its last value stays in force if the sender
    /// is dropped.
    pub fn run(self: Arc<Self>, owned: watch::Receiver<Vec<u16>>, cancel: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            while !cancel.is_cancelled() {
                let shards = owned.borrow().clone();
                let pause = self.run_batch(&shards).await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "supervision batch failed, retrying");
                    record::upkeep_failed("supervision");
                    PAUSE
                });
                clock::pause(pause, &cancel).await;
            }
        })
    }

    /// Runs the supervision rules on one batch of changed records in `shards`, and returns how long to pause afterwards.
    ///
    /// - While more facts are due, there is no pause. An engine that yields to routers pauses during a bulk load for as long
    ///   as the batch took.
    /// - An engine that has caught up pauses for a second, because many small batches cost more than a large one.
    /// - It pauses longer after reading a crowd for only a few new facts. The crowd would otherwise be reread endlessly while
    ///   its records trickle in.
    pub(super) async fn run_batch(&self, shards: &[u16]) -> Result<Duration, Error> {
        let started = Instant::now();
        let Some(progress) = self.step(shards).await? else { return Ok(PAUSE) };
        let elapsed = started.elapsed();
        Ok(if progress.has_more {
            let yields = self.yields_to_routers && books::waiting(&self.store).await? > BACKLOG_THRESHOLD;
            if yields { elapsed.min(MAX_THROTTLE_PAUSE) } else { Duration::ZERO }
        } else if progress.was_expensive {
            (PAUSE + elapsed * CROWD_PAUSE_FACTOR).min(MAX_THROTTLE_PAUSE)
        } else {
            PAUSE
        })
    }

    /// Runs the supervision rules and saves their alerts until no record in any shard awaits evaluation.
    ///
    /// # Errors
    /// The database failed.
    pub async fn drain(&self) -> Result<(), Error> {
        let shards = shards::all();
        while self.step(&shards).await?.is_some() {}
        Ok(())
    }

    /// Runs the supervision rules on one batch of changed records in `shards` and saves the alerts. Returns `None` if there
    /// is no work. The owner of shard 0 first follows merges, splits and birthdays.
    async fn step(&self, shards: &[u16]) -> Result<Option<Progress>, Error> {
        let mut cursor = self.cursor.lock().await;
        let is_checking_birthdays = shards.contains(&0)
            && self.has_resident_rules()
            && self.daily.lock().await.step(&self.store, &self.keys, &self.rules).await?;
        let mut page = self.due_page(shards, &cursor).await?;
        if page.has_identity_changes {
            self.follow_merges().await?;
            self.follow_splits().await?;
            page = self.due_page(shards, &cursor).await?;
        }
        let has_more = page.is_full || page.has_identity_changes || is_checking_birthdays;
        let Some(last_key) = page.last_key else {
            if page.is_full || page.has_identity_changes {
                tokio::time::sleep(CONFLICT_PAUSE).await;
            }
            return Ok(has_more.then_some(Progress { has_more, was_expensive: false }));
        };
        *cursor = shards::after(&last_key);
        let result = self.evaluate_due(page.facts.into_iter().collect()).await?;
        let BatchResult { batch, due, .. } = &result;
        let all_decrypted = batch.undecryptable.is_empty();
        let was_expensive =
            batch.units.iter().any(|unit| unit.facts.len() > LARGE_UNIT_FACTS) && batch.facts.len() > 10 * due.len();
        if !result.save(&self.store).await? {
            tokio::time::sleep(CONFLICT_PAUSE).await;
        }
        if all_decrypted { Ok(Some(Progress { has_more, was_expensive })) } else { Err(sealed::decryption_error()) }
    }

    /// Reads the next due facts of `shards`, starting at the shard key `cursor`.
    pub(super) async fn due_page(&self, shards: &[u16], cursor: &str) -> Result<DuePage, Error> {
        repository::due_page(&self.store, &shards::sweep(shards, cursor), shards.contains(&0), self.page_size).await
    }

    /// Runs the supervision rules on the persons that the facts in `page` affect, without saving the result.
    pub(super) async fn evaluate_due(&self, page: DueMarks) -> Result<BatchResult, Error> {
        let revision = persons::rules_revision(&self.store).await?;
        let mut graph = FactGraph::new(&self.store, &self.keys);
        let (mut scope, mut due) = graph.claim(page).await?;
        // A merge marks all facts of a crowd, and these marks cannot be claimed. Start again from all of them, or the crowd
        // would be evaluated once for each page.
        let unclaimed = graph.unclaimed(&due);
        if unclaimed.len() > self.page_size {
            due.extend(unclaimed);
            graph = FactGraph::new(&self.store, &self.keys);
            (scope, due) = graph.claim(due).await?;
        }
        if self.has_resident_rules() {
            graph.load_bereaved(&due, &mut scope).await?;
        }
        let batch = self.batch(&mut graph, &scope).await?;
        let mut found = self.evaluate_batch(&batch, &|_| true);
        let reopened = causes::merge_with_stored(&self.store, &self.rules, &batch, &mut found.alerts).await?;
        let (gone, unmatched) = self.resolved_alerts(&mut graph, &batch, &due, &reopened, &mut found).await?;
        for (rule, fault) in &found.failed {
            tracing::warn!(code = %fault.code, object = rule.as_str(), "a rule failed: run `civilhub supervise backtest` for details");
            record::upkeep_failed("supervision");
        }
        Ok(BatchResult { revision, graph, batch, due, reopened, alerts: found.alerts.into_values().collect(), gone, unmatched })
    }

    /// Queues the records of newly merged persons for re-evaluation, because the supervision rules must now see them together.
    async fn follow_merges(&self) -> Result<(), Error> {
        let merged = persons::unsupervised_merges(&self.store, IDENTITY_CHANGES).await?;
        if merged.is_empty() {
            return Ok(());
        }
        let mut tx = self.store.begin().await?;
        mark_due(&mut tx, merged.iter().map(|merge| &merge.new_key).collect()).await?;
        persons::mark_merges_supervised(&mut tx, &merged).await?;
        tx.commit().await
    }

    /// Queues the records of both persons of each new split for re-evaluation, because an alert on their combined records may
    /// hold for neither person.
    async fn follow_splits(&self) -> Result<(), Error> {
        let split = changes::unsupervised_splits(&self.store, IDENTITY_CHANGES).await?;
        if split.is_empty() {
            return Ok(());
        }
        let mut tx = self.store.begin().await?;
        mark_due(&mut tx, split.iter().flat_map(|one| [&one.person_key, &one.other_key]).collect()).await?;
        changes::mark_splits_supervised(&mut tx, &split).await?;
        tx.commit().await
    }

    /// Finds the open alerts that no longer apply. They concern records in `batch` or `due`, and their rule no longer
    /// raises them for any person. Alerts in `reopened` count as open.
    ///
    /// Returns them, and the IDs of the records with an open `NUMBER_NOT_USED` alert, which the router raises and no rule
    /// does.
    async fn resolved_alerts(
        &self,
        graph: &mut FactGraph,
        batch: &FactBatch,
        due: &DueMarks,
        reopened: &[String],
        found: &mut Findings,
    ) -> Result<(Vec<ObjectAlert>, Rows), Error> {
        let evaluated: FxHashSet<&String> = batch.facts.iter().map(|fact| &fact.object_id).chain(due.keys()).collect();
        let mut open = facts::open_or_closed_alerts(&self.store, evaluated.into_iter().collect()).await?;
        open.retain(|stored| stored.is_open || reopened.contains(&stored.id));
        let unmatched: Rows =
            open.iter().filter(|stored| stored.rule == alert::NUMBER_NOT_USED).map(|stored| &stored.object_id).collect();
        let is_evaluated =
            |rule: &str| self.rules.iter().any(|known| known.definition.id == rule) && !found.failed.contains_key(rule);
        // Recheck alerts that accumulate causes too. A cause may no longer apply, such as a namesake's death, and part of a
        // household is not enough to tell.
        let needs_recheck = |id: &str| found.alerts.get(id).is_none_or(|alert| causes::accumulates_causes(&self.rules, alert));
        let mut candidates: Vec<_> =
            open.into_iter().filter(|stored| is_evaluated(&stored.rule) && needs_recheck(&stored.id)).collect();
        if !candidates.is_empty() {
            // The alert may still hold with the facts of a person outside this batch.
            let objects: Vec<String> = candidates.iter().map(|stored| stored.object_id.clone()).collect();
            let mut scope = Scope::default();
            graph.load_around(&objects, &mut scope).await?;
            let all = self.batch(graph, &scope).await?;
            let rules: FxHashSet<&String> = candidates.iter().map(|stored| &stored.rule).collect();
            let rechecked = self.evaluate_batch(&all, &|rule| rules.contains(&rule.definition.id));
            candidates.retain(|stored| !all.undecryptable.contains(&stored.object_id));
            // An alert that still holds is updated to its current causes.
            let holding = candidates
                .iter()
                .filter_map(|stored| rechecked.alerts.get(&stored.id))
                .filter(|alert| causes::accumulates_causes(&self.rules, alert));
            found.alerts.extend(holding.map(|alert| (alert.id.clone(), alert.clone())));
            candidates.retain(|stored| {
                let holds = found.alerts.contains_key(&stored.id) || rechecked.alerts.contains_key(&stored.id);
                !holds && !rechecked.failed.contains_key(&stored.rule) && !rechecked.skipped.contains(&stored.id)
            });
        }
        Ok((candidates, unmatched))
    }

    /// Runs the supervision rules on all stored records, and returns the alerts and rule errors without saving anything.
    ///
    /// # Errors
    /// The database failed.
    pub async fn backtest(&self) -> Result<Findings, Error> {
        let mut all = Findings::default();
        let mut pages = FactPages::default();
        while let Some(page) = pages.next(&self.store).await? {
            let scope = Scope { persons: page.persons.into_iter().collect(), nameless: page.objects.into_iter().collect() };
            let mut graph = FactGraph::new(&self.store, &self.keys);
            graph.load(&scope).await?;
            let batch = self.batch(&mut graph, &scope).await?;
            if !batch.undecryptable.is_empty() {
                return Err(sealed::decryption_error());
            }
            let found = self.evaluate_batch(&batch, &|_| true);
            all.evaluated += found.evaluated;
            all.condition_runs += found.condition_runs;
            all.failed.extend(found.failed);
            all.skipped.extend(found.skipped);
            for (id, alert) in found.alerts {
                all.alerts.entry(id).or_insert(alert);
            }
        }
        // Report this as an error, because a CLI command has no log.
        if !all.skipped.is_empty() {
            let message = format!("{} records were skipped because the step budget for their persons ran out", all.skipped.len());
            let hint = "make the condition scan fewer facts, for example with `sharing` or `pairwise`";
            all.failed.insert(String::new(), Fault::new(TOO_MANY_FACTS, message).hint(hint));
        }
        Ok(all)
    }

    /// Re-runs the supervision rules on all stored records and saves the alerts, as a new or changed rule requires. It works
    /// page by page, so new records wait for at most one page.
    ///
    /// # Errors
    /// The database failed. A fact that cannot be decrypted is reported at the end.
    pub async fn reevaluate_all(&self) -> Result<(), Error> {
        Box::pin(refresh::refresh_facts(&self.store, &self.keys)).await?;
        let mut pages = FactPages::default();
        while let Some(page) = pages.next(&self.store).await? {
            page.make_due(&self.store).await?;
            match self.drain().await {
                Ok(()) | Err(Error::Incompatible(_) | Error::Conflict(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.drain().await
    }

    fn has_resident_rules(&self) -> bool {
        self.rules.iter().any(Rule::is_about_residents)
    }

    /// Builds the input for the rules from the units in `scope`, which `graph` must have loaded.
    async fn batch(&self, graph: &mut FactGraph, scope: &Scope) -> Result<FactBatch, Error> {
        let mut batch = graph.batch(scope);
        if self.has_resident_rules() {
            graph.describe_residents(&mut batch, clock::today()).await?;
        }
        Ok(batch)
    }

    /// Runs the rules for which `is_wanted` is true on each unit of `batch`.
    fn evaluate_batch(&self, batch: &FactBatch, is_wanted: &dyn Fn(&Rule) -> bool) -> Findings {
        let wanted: Vec<&Rule> = self.rules.iter().filter(|rule| is_wanted(rule)).collect();
        let mut runtime = MapRuntime::new(&KeyedHash::new(&self.keys.hmac), clock::now());
        let mut found = Findings::default();
        for unit in &batch.units {
            if let Some((first, _)) = unit.facts.first().filter(|_| unit.left_over > 0) {
                let (event_id, records) = (batch.facts[*first].event_id.as_str(), unit.left_over);
                tracing::warn!(code = %TOO_MANY_FACTS, event_id, records, "rules skipped some records of a person who has too many");
            }
            let present: FxHashSet<&str> = unit
                .facts
                .iter()
                .map(|(index, _)| &batch.facts[*index])
                .filter(|fact| !fact.deleted)
                .map(|fact| fact.dataset.as_str())
                .chain(unit.resident.is_some().then_some(RESIDENT))
                .collect();
            let rules: Vec<&Rule> = wanted.iter().copied().filter(|rule| present.contains(rule.definition.of.as_str())).collect();
            if !rules.is_empty() {
                evaluate_unit(&rules, batch, unit, self.steps, &mut runtime, &mut found);
            }
        }
        found
    }
}
