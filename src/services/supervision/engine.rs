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
    evaluate::{MAX_STEPS, evaluate_unit},
    gather::{FactBatch, due_of_crowds, due_of_same_persons, gather, gather_around},
    pages::FactPages,
    rule::Rule,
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
use versions::repository::facts::{self, EvaluatedFact};

/// Number of changed facts per batch.
const BATCH_SIZE: i64 = 256;
/// Pause when no record awaits evaluation, and before retrying a failed batch.
const PAUSE: Duration = Duration::from_secs(1);
/// A bus backlog above this many records counts as a bulk load. During a load, the engine pauses after each batch for `THROTTLE_FACTOR`
/// times the batch's duration.
const BACKLOG_THRESHOLD: u64 = 10_000;
const THROTTLE_FACTOR: u32 = 9;
const MAX_THROTTLE_PAUSE: Duration = Duration::from_secs(30);
/// A person with more facts than this is treated as a crowd, such as an account that pays a whole county.
const LARGE_UNIT_FACTS: usize = 2_000;
/// Pause after a batch in which no record could be marked as evaluated.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

/// Evaluates supervision rules against stored facts and raises alerts.
pub struct RuleEngine {
    store: Store,
    keys: Keys,
    rules: Arc<[Rule]>,
    /// Held during a batch, so that two tasks do not process the same facts.
    batch: Mutex<()>,
    /// The VRL step budget for one rule on one person.
    pub(super) steps: u64,
    /// True if the engine slows down while many records wait for the routers.
    yields_to_routers: bool,
}

impl RuleEngine {
    pub fn new(store: Store, keys: Keys, rules: impl Into<Arc<[Rule]>>) -> Self {
        Self { store, keys, rules: rules.into(), batch: Mutex::default(), steps: MAX_STEPS, yields_to_routers: false }
    }

    /// Makes the engine slow down during a bulk load. Use it in a process that also routes records.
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
                if owned.borrow().is_empty() {
                    clock::pause(PAUSE, &cancel).await;
                    continue;
                }
                let pause = self.run_batch().await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "supervision batch failed, retrying");
                    record::upkeep_failed("supervision");
                    PAUSE
                });
                clock::pause(pause, &cancel).await;
            }
        })
    }

    /// Runs the supervision rules on one batch of changed records, and returns how long to pause afterwards.
    ///
    /// The engine throttles itself in two situations, where a crowd is a person with more than `LARGE_UNIT_FACTS` records:
    /// - During a bulk load. It would take a quarter of the machine from the routers, and would reread a person's facts for
    ///   each record still to come.
    /// - After reading a crowd for only a few new facts, unless other facts are waiting. The crowd would otherwise be reread
    ///   endlessly while its records trickle in.
    pub(super) async fn run_batch(&self) -> Result<Duration, Error> {
        let (started, since) = (Instant::now(), clock::millis());
        let Some(was_expensive) = self.step().await? else { return Ok(PAUSE) };
        let elapsed = started.elapsed();
        let should_throttle = self.yields_to_routers && books::waiting(&self.store).await? > BACKLOG_THRESHOLD
            || was_expensive && !self.is_due_since(since).await?;
        Ok(if should_throttle { (elapsed * THROTTLE_FACTOR).min(MAX_THROTTLE_PAUSE) } else { Duration::ZERO })
    }

    async fn is_due_since(&self, time: i64) -> Result<bool, Error> {
        Ok(facts::oldest_due(&self.store).await?.is_some_and(|due| due <= time))
    }

    /// Runs the supervision rules and saves their alerts until no record awaits evaluation.
    ///
    /// # Errors
    /// The database failed.
    pub async fn drain(&self) -> Result<(), Error> {
        while self.step().await?.is_some() {}
        Ok(())
    }

    /// Runs the supervision rules on one batch of changed records and saves the alerts. Returns `None` if no record awaits
    /// evaluation, and otherwise whether the batch was expensive: it read a very large set of records for few changes.
    async fn step(&self) -> Result<Option<bool>, Error> {
        let _guard = self.batch.lock().await;
        self.follow_merges().await?;
        self.follow_splits().await?;
        let Some(result) = self.evaluate_due().await? else { return Ok(None) };
        let BatchResult { all_decrypted, is_expensive, .. } = result;
        if !result.save(&self.store).await? {
            tokio::time::sleep(CONFLICT_PAUSE).await;
        }
        if all_decrypted { Ok(Some(is_expensive)) } else { Err(sealed::decryption_error()) }
    }

    /// Runs the supervision rules on the records that have waited longest for evaluation, without saving the result. Returns
    /// `None` if no record is waiting.
    pub(super) async fn evaluate_due(&self) -> Result<Option<BatchResult>, Error> {
        let revision = persons::rules_revision(&self.store).await?;
        let first = facts::longest_due(&self.store, BATCH_SIZE).await?;
        if first.is_empty() {
            return Ok(None);
        }
        let mut due = due_of_same_persons(&self.store, first).await?;
        let mut objects: Vec<String> = due.keys().cloned().collect();
        let mut batch = gather_around(&self.store, &self.keys, &objects).await?;
        let mut more = due_of_crowds(&self.store, &batch, LARGE_UNIT_FACTS).await?;
        more.retain(|(object, _)| !due.contains_key(object));
        // Include all of a crowd's changed facts, or the crowd would be evaluated again for each batch of them.
        if more.len() > usize::try_from(BATCH_SIZE).unwrap_or_default() {
            drop(batch);
            due.extend(more);
            objects = due.keys().cloned().collect();
            batch = gather_around(&self.store, &self.keys, &objects).await?;
        }
        let mut found = self.evaluate_batch(&batch);
        let reopened = causes::merge_with_stored(&self.store, &self.rules, &batch, &mut found.alerts).await?;
        let (gone, unmatched) = self.resolved_alerts(&batch, &objects, &reopened, &mut found).await?;
        // Facts that cannot be decrypted go to the back of the queue, so that they block nothing else.
        let now = clock::millis();
        let all_decrypted = batch.undecryptable.is_empty();
        let is_expensive =
            batch.units.iter().any(|unit| unit.facts.len() > LARGE_UNIT_FACTS) && batch.facts.len() > 10 * due.len();
        let evaluated = due.into_iter().map(|(object_id, was_due)| {
            let due = if batch.undecryptable.contains(&object_id) { now } else { 0 };
            EvaluatedFact { object_id, was_due, due }
        });
        for (rule, fault) in &found.failed {
            tracing::warn!(code = %fault.code, object = rule.as_str(), "a rule failed: run `civilhub supervise backtest` for details");
            record::upkeep_failed("supervision");
        }
        Ok(Some(BatchResult {
            revision,
            reopened,
            alerts: found.alerts.into_values().collect(),
            gone,
            unmatched,
            evaluated: evaluated.collect(),
            all_decrypted,
            is_expensive,
        }))
    }

    /// Queues the records of newly merged persons for re-evaluation, because the supervision rules must now see them together.
    async fn follow_merges(&self) -> Result<(), Error> {
        let merged = persons::unsupervised_merges(&self.store, BATCH_SIZE).await?;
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
        let split = changes::unsupervised_splits(&self.store, BATCH_SIZE).await?;
        if split.is_empty() {
            return Ok(());
        }
        let mut tx = self.store.begin().await?;
        mark_due(&mut tx, split.iter().flat_map(|one| [&one.person_key, &one.other_key]).collect()).await?;
        changes::mark_splits_supervised(&mut tx, &split).await?;
        tx.commit().await
    }

    /// Finds the open alerts that no longer apply. They concern records in `batch` or `objects`, and their rule no longer
    /// raises them for any person. Alerts in `reopened` count as open.
    ///
    /// Returns their IDs, and the IDs of the records with an open `NUMBER_NOT_USED` alert, which the router raises and no rule
    /// does.
    async fn resolved_alerts(
        &self,
        batch: &FactBatch,
        objects: &[String],
        reopened: &[String],
        found: &mut Findings,
    ) -> Result<(Vec<String>, Rows), Error> {
        let evaluated = batch.facts.iter().map(|fact| &fact.object_id).chain(objects);
        let mut open = facts::open_or_closed_alerts(&self.store, evaluated.collect()).await?;
        open.retain(|stored| stored.is_open || reopened.contains(&stored.id));
        let is_evaluated =
            |rule: &str| self.rules.iter().any(|known| known.definition.id == rule) && !found.failed.contains_key(rule);
        // Recheck alerts that accumulate causes too. A cause may no longer apply, such as a namesake's death, and part of a
        // household is not enough to tell.
        let needs_recheck = |id: &str| found.alerts.get(id).is_none_or(|alert| causes::accumulates_causes(&self.rules, alert));
        let mut candidates: Vec<_> =
            open.iter().filter(|stored| is_evaluated(&stored.rule) && needs_recheck(&stored.id)).collect();
        if !candidates.is_empty() {
            // The alert may still hold with the facts of a person outside this batch.
            let objects: Vec<String> = candidates.iter().map(|stored| stored.object_id.clone()).collect();
            let all = gather_around(&self.store, &self.keys, &objects).await?;
            let rechecked = self.evaluate_batch(&all);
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
        let unmatched: Rows =
            open.iter().filter(|stored| stored.rule == alert::NUMBER_NOT_USED).map(|stored| &stored.object_id).collect();
        Ok((candidates.into_iter().map(|stored| stored.id.clone()).collect(), unmatched))
    }

    /// Runs the supervision rules on all stored records, and returns the alerts and rule errors without saving anything.
    ///
    /// # Errors
    /// The database failed.
    pub async fn backtest(&self) -> Result<Findings, Error> {
        let mut all = Findings::default();
        let mut pages = FactPages::default();
        while let Some(page) = pages.next(&self.store).await? {
            let batch = gather(&self.store, &self.keys, &page.persons, &page.objects).await?;
            if !batch.undecryptable.is_empty() {
                return Err(sealed::decryption_error());
            }
            let found = self.evaluate_batch(&batch);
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

    fn evaluate_batch(&self, batch: &FactBatch) -> Findings {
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
                .collect();
            let rules: Vec<&Rule> = self.rules.iter().filter(|rule| present.contains(rule.definition.of.as_str())).collect();
            if !rules.is_empty() {
                evaluate_unit(&rules, batch, unit, self.steps, &mut runtime, &mut found);
            }
        }
        found
    }
}
