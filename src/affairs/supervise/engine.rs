//! Holding rules against facts: what is due, or everything.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use rustc_hash::FxHashSet;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

pub use super::judge::Found;
use super::{
    TOO_MANY_FACTS, causes,
    gather::{Batch, around, due_beside, due_of_crowds, gather},
    judge::{MOST_STEPS, judge_unit},
    pages::Pages,
    rule::Rule,
    verdict::{self, Verdict},
};
use base::{clock, config::keys::Keys, domain::keyed_hash::KeyedHash, error::Fault, telemetry::record};
use map::MapRuntime;
use store::{
    Arg, Backend, Error, Rows, Store,
    facts::{alert, look_again},
    ledger::books,
    sealed,
};

/// Changed facts that are taken up at once.
const DUE: i64 = 256;
/// Pause when nothing is due, and before a failed batch is tried again.
const PAUSE: Duration = Duration::from_secs(1);
/// So many records on the bus are a load; beside one, a batch is followed by a rest of so many times its length.
const LOAD: u64 = 10_000;
const REST: u32 = 9;
const LONGEST_REST: Duration = Duration::from_secs(30);
/// A person with more facts is a crowd, such as an account that pays a whole county.
const CROWD: usize = 2_000;
/// The rules have heard of these splits.
const FOLLOWED: &str = "UPDATE identity_event SET looked = 1 FROM {rows} WHERE identity_event.id = value ->> 0";
/// On PostgreSQL one that is being told now is followed once more: the teller locks the same rows in an order of its own.
const UNLESS_TOLD: &str = " AND EXISTS (SELECT 1 FROM identity_event e WHERE e.id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
/// Pause after a batch of which everything stays due.
const HELD: Duration = Duration::from_millis(100);

/// The rules, and what they need to run.
pub struct Engine {
    store: Store,
    keys: Keys,
    rules: Arc<[Rule]>,
    /// Held for a batch: two tasks would take the same one.
    batch: Mutex<()>,
    /// Of one rule over one person.
    pub(super) steps: u64,
}

impl Engine {
    pub fn new(store: Store, keys: Keys, rules: impl Into<Arc<[Rule]>>) -> Self {
        Self { store, keys, rules: rules.into(), batch: Mutex::default(), steps: MOST_STEPS }
    }

    /// Works on what is due until cancelled.
    pub async fn run(self: Arc<Self>, cancel: CancellationToken) {
        while !cancel.is_cancelled() {
            let pause = self.turn().await.unwrap_or_else(|error| {
                tracing::warn!(%error, "supervision is tried again");
                record::upkeep_failed("supervision");
                PAUSE
            });
            clock::pause(pause, &cancel).await;
        }
    }

    /// One batch; how long to rest after it. While a load waits for the routers most is left for later: it would take a quarter of
    /// the machine from them, and all facts of a person are read again for each one that is still to come. So it is after
    /// a crowd was read for a few new facts, unless others wait: while its records trickle in, it would be read without end.
    pub(super) async fn turn(&self) -> Result<Duration, Error> {
        let (began, since) = (Instant::now(), clock::millis());
        let Some(was_dear) = self.step().await? else { return Ok(PAUSE) };
        let took = began.elapsed();
        let rests = books::waiting(&self.store).await? > LOAD || was_dear && !self.is_due_since(since).await?;
        Ok(if rests { (took * REST).min(LONGEST_REST) } else { Duration::ZERO })
    }

    async fn is_due_since(&self, time: i64) -> Result<bool, Error> {
        let oldest = self.store.read("SELECT due FROM fact WHERE due > 0 ORDER BY due LIMIT 1", &[]).await?;
        Ok(oldest.first().is_some_and(|row| row.int(0) <= time))
    }

    /// Works on all that is due now.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn drain(&self) -> Result<(), Error> {
        while self.step().await?.is_some() {}
        Ok(())
    }

    /// One batch of changed facts, if any is due. Says whether it [was dear](Verdict::is_dear).
    async fn step(&self) -> Result<Option<bool>, Error> {
        let _alone = self.batch.lock().await;
        self.follow_merges().await?;
        self.follow_splits().await?;
        let Some(verdict) = self.verdict().await? else { return Ok(None) };
        let Verdict { is_whole, is_dear, .. } = verdict;
        if !verdict.file(&self.store).await? {
            tokio::time::sleep(HELD).await;
        }
        if is_whole { Ok(Some(is_dear)) } else { Err(sealed::shut()) }
    }

    /// What the rules say of the facts that have been due longest, if any is.
    pub(super) async fn verdict(&self) -> Result<Option<Verdict>, Error> {
        let turn = verdict::turn(&self.store).await?;
        let sql = "SELECT object_id, due FROM fact WHERE due > 0 ORDER BY due, object_id LIMIT $1";
        let first: Vec<(String, i64)> =
            self.store.read(sql, &[DUE.into()]).await?.iter().map(|row| (row.text(0), row.int(1))).collect();
        if first.is_empty() {
            return Ok(None);
        }
        let mut due = due_beside(&self.store, first).await?;
        let mut objects: Vec<String> = due.keys().cloned().collect();
        let mut batch = around(&self.store, &self.keys, &objects).await?;
        let mut more = due_of_crowds(&self.store, &batch, CROWD).await?;
        more.retain(|(object, _)| !due.contains_key(object));
        // Else a crowd would be judged again for each part of them.
        if more.len() > usize::try_from(DUE).unwrap_or_default() {
            drop(batch);
            due.extend(more);
            objects = due.keys().cloned().collect();
            batch = around(&self.store, &self.keys, &objects).await?;
        }
        let mut found = self.judge(&batch);
        let reopened = causes::follow(&self.store, &self.rules, &batch, &mut found).await?;
        let (gone, unfound) = self.gone(&batch, &objects, &reopened, &mut found).await?;
        // What cannot be judged goes to the end of the line, and stops only itself.
        let now = clock::millis();
        let done = Arg::rows(due.iter().map(|(object, at)| (object, at, if batch.shut.contains(object) { now } else { 0 })));
        let is_whole = batch.shut.is_empty();
        let is_dear = batch.units.iter().any(|unit| unit.facts.len() > CROWD) && batch.facts.len() > 10 * due.len();
        for (rule, fault) in &found.failed {
            tracing::warn!(code = %fault.code, object = rule.as_str(), "a rule fails: `civilhub supervise backtest` tells where");
            record::upkeep_failed("supervision");
        }
        Ok(Some(Verdict { turn, reopened, alerts: found.alerts.into_values().collect(), gone, unfound, done, is_whole, is_dear }))
    }

    /// Persons that turned out to be one: what is known of each is now known of both, and is due again.
    async fn follow_merges(&self) -> Result<(), Error> {
        let sql = "SELECT old_key, new_key FROM person_redirect WHERE looked = 0 ORDER BY old_key LIMIT $1";
        let merged = self.store.read(sql, &[DUE.into()]).await?;
        if merged.is_empty() {
            return Ok(());
        }
        let mut tx = self.store.begin().await?;
        look_again(&mut tx, merged.iter().map(|row| row.str(1)).collect()).await?;
        let sql = "UPDATE person_redirect SET looked = 1 WHERE old_key IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[Arg::rows(merged.iter().map(|row| row.str(0)))]).await?;
        tx.commit().await
    }

    /// Persons that turned out to be two: what was found of both together may be true of neither.
    async fn follow_splits(&self) -> Result<(), Error> {
        let sql = "SELECT id, person_key, other_key FROM identity_event WHERE looked = 0 AND kind = 'person.split' LIMIT $1";
        let split = self.store.read(sql, &[DUE.into()]).await?;
        if split.is_empty() {
            return Ok(());
        }
        let mut tx = self.store.begin().await?;
        look_again(&mut tx, split.iter().flat_map(|row| [row.str(1), row.str(2)]).collect()).await?;
        let unless = if tx.backend() == Backend::Postgres { UNLESS_TOLD } else { "" };
        tx.execute(&format!("{FOLLOWED}{unless}"), &[Arg::rows(split.iter().map(|row| row.str(0)))]).await?;
        tx.commit().await
    }

    /// Open alerts on the facts of a batch that no rule finds any more, whoever's facts it is held against. And the objects
    /// with an open alert about an unused number, which is no rule's. Those that this batch opens again count as open.
    async fn gone(
        &self,
        batch: &Batch,
        objects: &[String],
        reopened: &[String],
        found: &mut Found,
    ) -> Result<(Vec<String>, Rows), Error> {
        let sql = "SELECT id, rule, object_id, state FROM alert WHERE object_id IN (SELECT value ->> 0 FROM {rows}) \
                   AND COALESCE(state IN ('open', 'closed'), FALSE)";
        let looked = batch.facts.iter().map(|fact| &fact.object_id).chain(objects);
        let mut open = self.store.read(sql, &[Arg::rows(looked)]).await?;
        open.retain(|row| row.str(3) == "open" || reopened.iter().any(|id| id == row.str(0)));
        let ours = |rule: &str| self.rules.iter().any(|known| known.form.id == rule) && !found.failed.contains_key(rule);
        // One that gathers causes may name one that is none any more, such as a namesake's death: a part of the household cannot tell.
        let is_in_doubt = |id: &str| found.alerts.get(id).is_none_or(|alert| causes::gathers(&self.rules, alert));
        let mut over: Vec<_> = open.iter().filter(|row| ours(row.str(1)) && is_in_doubt(row.str(0))).collect();
        if !over.is_empty() {
            // It may hold with the facts of somebody who is not in this batch.
            let objects: Vec<String> = over.iter().map(|row| row.text(2)).collect();
            let all = around(&self.store, &self.keys, &objects).await?;
            let again = self.judge(&all);
            over.retain(|row| !all.shut.contains(row.str(2)));
            // One that holds names the causes of today from now on.
            let holding =
                over.iter().filter_map(|row| again.alerts.get(row.str(0))).filter(|alert| causes::gathers(&self.rules, alert));
            found.alerts.extend(holding.map(|alert| (alert.id.clone(), alert.clone())));
            over.retain(|row| {
                let holds = found.alerts.contains_key(row.str(0)) || again.alerts.contains_key(row.str(0));
                !holds && !again.failed.contains_key(row.str(1)) && !again.unjudged.contains(row.str(0))
            });
        }
        let unfound: Rows = open.iter().filter(|row| row.str(1) == alert::NUMBER_NOT_USED).map(|row| row.str(2)).collect();
        Ok((over.into_iter().map(|row| row.text(0)).collect(), unfound))
    }

    /// Holds the rules against everything that is stored; files nothing.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn backtest(&self) -> Result<Found, Error> {
        let mut all = Found::default();
        let mut pages = Pages::default();
        while let Some(page) = pages.next(&self.store).await? {
            let batch = gather(&self.store, &self.keys, &page.persons, &page.objects).await?;
            if !batch.shut.is_empty() {
                return Err(sealed::shut());
            }
            let found = self.judge(&batch);
            all.looked += found.looked;
            all.asked += found.asked;
            all.failed.extend(found.failed);
            all.unjudged.extend(found.unjudged);
            for (id, alert) in found.alerts {
                all.alerts.entry(id).or_insert(alert);
            }
        }
        // A command has no log.
        if !all.unjudged.is_empty() {
            let message = format!("{} records are left out: the steps for their persons have run out", all.unjudged.len());
            let hint = "let the condition go over fewer facts, as by `sharing` or `pairwise`";
            all.failed.insert(String::new(), Fault::new(TOO_MANY_FACTS, message).hint(hint));
        }
        Ok(all)
    }

    /// Looks at everything once more, as a new or changed rule needs it. Page by page: today's records wait behind one at most.
    ///
    /// # Errors
    /// When the store fails; at the end, when a fact could not be opened.
    pub async fn again(&self) -> Result<(), Error> {
        let mut pages = Pages::default();
        while let Some(page) = pages.next(&self.store).await? {
            page.make_due(&self.store).await?;
            match self.drain().await {
                Ok(()) | Err(Error::Unfit(_) | Error::Taken(_)) => {}
                Err(error) => return Err(error),
            }
        }
        self.drain().await
    }

    fn judge(&self, batch: &Batch) -> Found {
        let mut runtime = MapRuntime::new(&KeyedHash::new(&self.keys.hmac), clock::now());
        let mut found = Found::default();
        for unit in &batch.units {
            if let Some((first, _)) = unit.facts.first().filter(|_| unit.left_over > 0) {
                let (event_id, records) = (batch.facts[*first].event_id.as_str(), unit.left_over);
                tracing::warn!(code = %TOO_MANY_FACTS, event_id, records, "rules leave out records of a person who has too many");
            }
            let present: FxHashSet<&str> = unit
                .facts
                .iter()
                .map(|(place, _)| &batch.facts[*place])
                .filter(|fact| !fact.deleted)
                .map(|fact| fact.dataset.as_str())
                .collect();
            let rules: Vec<&Rule> = self.rules.iter().filter(|rule| present.contains(rule.form.of.as_str())).collect();
            if !rules.is_empty() {
                judge_unit(&rules, batch, unit, self.steps, &mut runtime, &mut found);
            }
        }
        found
    }
}
