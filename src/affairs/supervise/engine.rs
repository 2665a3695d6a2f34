//! Holding rules against facts: what is due, or everything.

use std::{
    collections::{BTreeMap, BTreeSet, hash_map::Entry},
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use rust_decimal::{Decimal, prelude::ToPrimitive};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::{
    gather::{Batch, Seen, Tie, Unit, around, due_beside, gather},
    rule::Rule,
};
use base::{clock, config::keys::Keys, domain::keyed_hash::KeyedHash, error::Fault};
use map::{Input, MapRuntime};
use store::{
    Arg, Error, Store,
    facts::alert::{self, Alert, id_of},
    ledger::books,
};

/// Changed facts that are taken up at once, and persons whose facts are read at once.
const DUE: i64 = 256;
const PERSONS: i64 = 400;
/// Pause when nothing is due, and before a failed batch is tried again.
const PAUSE: Duration = Duration::from_secs(1);
/// So many records on the bus are a load; beside one, a batch is followed by a rest of so many times its length.
const LOAD: u64 = 10_000;
const REST: u32 = 9;
const LONGEST_REST: Duration = Duration::from_secs(30);
/// Milliseconds back in which splits of persons are looked for: at the start, and then, as a transaction may end after its time.
const SPLIT_BEFORE: i64 = 7 * 86_400_000;
const SPLIT_LATELY: i64 = 600_000;
/// Facts that name one of these persons are looked at again.
const LOOK_AGAIN: &str = "UPDATE fact SET due = $2 WHERE object_id IN (SELECT l.object_id FROM fact_link l WHERE l.kind = 'person' \
     AND l.value IN (SELECT value ->> 0 FROM {rows} UNION SELECT value ->> 1 FROM {rows}))";
/// Facts named as evidence, at most.
const SHOWN: usize = 10;

/// The rules, and what they need to run.
pub struct Engine {
    store: Store,
    keys: Keys,
    rules: Vec<Rule>,
    /// Splits of persons that were followed lately; none before the first look.
    split: Mutex<Option<BTreeSet<String>>>,
}

/// What a rule, or all of them, found.
#[derive(Debug, Default)]
pub struct Found {
    pub alerts: BTreeMap<String, Alert>,
    /// Conditions that failed, the first of each rule.
    pub failed: BTreeMap<String, Fault>,
    /// Records that were looked at.
    pub looked: usize,
    /// How often a condition was run for them.
    pub asked: usize,
}

impl Engine {
    pub fn new(store: Store, keys: Keys, rules: Vec<Rule>) -> Self {
        Self { store, keys, rules, split: Mutex::new(None) }
    }

    /// Works on what is due until cancelled.
    pub async fn run(self, cancel: CancellationToken) {
        while !cancel.is_cancelled() {
            let pause = self.turn().await.unwrap_or_else(|error| {
                tracing::warn!(%error, "supervision is tried again");
                PAUSE
            });
            clock::pause(pause, &cancel).await;
        }
    }

    /// One batch; how long to rest after it. While a load waits for the routers most is left for later: it would take a quarter of
    /// the machine from them, and all facts of a person are read again for each one that is still to come.
    pub(super) async fn turn(&self) -> Result<Duration, Error> {
        let began = Instant::now();
        if !self.step().await? {
            return Ok(PAUSE);
        }
        let took = began.elapsed();
        Ok(if books::waiting(&self.store).await? > LOAD { (took * REST).min(LONGEST_REST) } else { Duration::ZERO })
    }

    /// Works on all that is due now; the number of alerts that hold.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn drain(&self) -> Result<(), Error> {
        while self.step().await? {}
        Ok(())
    }

    /// One batch of changed facts; false when nothing was due.
    async fn step(&self) -> Result<bool, Error> {
        self.follow_merges().await?;
        self.follow_splits().await?;
        let sql = "SELECT object_id, due FROM fact WHERE due > 0 ORDER BY due, object_id LIMIT $1";
        let first: Vec<(String, i64)> =
            self.store.read(sql, &[DUE.into()]).await?.iter().map(|row| (row.text(0), row.int(1))).collect();
        if first.is_empty() {
            return Ok(false);
        }
        let due = due_beside(&self.store, first).await?;
        let objects: Vec<String> = due.keys().cloned().collect();
        let batch = around(&self.store, &self.keys, &objects).await?;
        let found = self.judge(&batch);
        let gone = self.gone(&batch, &objects, &found).await?;
        drop(batch);
        let mut tx = self.store.begin().await?;
        alert::file(&mut tx, &found.alerts.into_values().collect::<Vec<_>>()).await?;
        alert::gone(&mut tx, &gone).await?;
        // What changed meanwhile has another time, and stays due.
        let sql =
            "UPDATE fact SET due = 0 FROM {rows} WHERE fact.object_id = value ->> 0 AND fact.due = CAST(value ->> 1 AS BIGINT)";
        tx.execute(sql, &[Arg::rows(&due)]).await?;
        tx.commit().await?;
        Ok(true)
    }

    /// Persons that turned out to be one: what is known of each is now known of both, and is due again.
    async fn follow_merges(&self) -> Result<(), Error> {
        let sql = "SELECT old_key, new_key FROM person_redirect WHERE looked = 0 ORDER BY old_key LIMIT $1";
        let merged = self.store.read(sql, &[DUE.into()]).await?;
        if merged.is_empty() {
            return Ok(());
        }
        let pairs: Vec<Value> = merged.iter().map(|row| json!([row.text(0), row.text(1)])).collect();
        let mut tx = self.store.begin().await?;
        let pairs = Value::Array(pairs).to_string();
        tx.execute(LOOK_AGAIN, &[pairs.as_str().into(), clock::millis().into()]).await?;
        let sql = "UPDATE person_redirect SET looked = 1 WHERE old_key IN (SELECT value ->> 0 FROM {rows})";
        tx.execute(sql, &[pairs.into()]).await?;
        tx.commit().await
    }

    /// Persons that turned out to be two: what was found of both together may be true of neither.
    async fn follow_splits(&self) -> Result<(), Error> {
        let known = self.split.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let since = clock::millis() - if known.is_some() { SPLIT_LATELY } else { SPLIT_BEFORE };
        let known = known.unwrap_or_default();
        // `published` says nothing here; the index begins with it.
        let sql = "SELECT id, person_key, other_key FROM identity_event \
                   WHERE published IN (0, 1) AND at > $1 AND kind = 'person.split'";
        let split = self.store.read(sql, &[since.into()]).await?;
        let fresh = split.iter().filter(|row| !known.contains(&row.text(0)));
        let pairs: Vec<Value> = fresh.map(|row| json!([row.text(1), row.text(2)])).collect();
        if !pairs.is_empty() {
            self.store.write(LOOK_AGAIN, &[Value::Array(pairs).to_string().into(), clock::millis().into()]).await?;
        }
        let followed = split.iter().map(|row| row.text(0)).collect();
        *self.split.lock().unwrap_or_else(PoisonError::into_inner) = Some(followed);
        Ok(())
    }

    /// Open alerts on the facts of a batch that no rule finds any more, whoever's facts it is held against.
    async fn gone(&self, batch: &Batch, objects: &[String], found: &Found) -> Result<Vec<String>, Error> {
        let sql = "SELECT id, rule, object_id FROM alert WHERE state = 'open' AND object_id IN (SELECT value ->> 0 FROM {rows})";
        let looked = batch.facts.iter().map(|fact| &fact.object_id).chain(objects);
        let open = self.store.read(sql, &[Arg::rows(looked)]).await?;
        let ours = |rule: &str| self.rules.iter().any(|known| known.form.id == rule) && !found.failed.contains_key(rule);
        let over = open.iter().filter(|row| ours(&row.text(1)) && !found.alerts.contains_key(&row.text(0)));
        let mut over: Vec<(String, String)> = over.map(|row| (row.text(0), row.text(2))).collect();
        if !over.is_empty() {
            // It may hold with the facts of somebody who is not in this batch.
            let objects: Vec<String> = over.iter().map(|(_, object)| object.clone()).collect();
            let again = self.judge(&around(&self.store, &self.keys, &objects).await?);
            over.retain(|(id, _)| !again.alerts.contains_key(id));
        }
        Ok(over.into_iter().map(|(id, _)| id).collect())
    }

    /// Holds the rules against everything that is stored; files nothing.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn backtest(&self) -> Result<Found, Error> {
        let mut all = Found::default();
        let persons =
            "SELECT DISTINCT value FROM fact_link WHERE kind = 'person' AND gone = 0 AND value > $1 ORDER BY value LIMIT $2";
        let alone = "SELECT f.object_id FROM fact f WHERE f.object_id > $1 AND NOT EXISTS (SELECT 1 FROM fact_link l \
                     WHERE l.object_id = f.object_id AND l.kind = 'person' AND l.gone = 0) ORDER BY f.object_id LIMIT $2";
        for (sql, named) in [(persons, true), (alone, false)] {
            let mut last = String::new();
            loop {
                let page = self.store.read(sql, &[last.clone().into(), PERSONS.into()]).await?;
                let ids: Vec<String> = page.iter().map(|row| row.text(0)).collect();
                let Some(end) = ids.last() else { break };
                last.clone_from(end);
                let (persons, objects) = if named { (ids, Vec::new()) } else { (Vec::new(), ids) };
                let found = self.judge(&gather(&self.store, &self.keys, &persons, &objects).await?);
                all.looked += found.looked;
                all.asked += found.asked;
                all.failed.extend(found.failed);
                for (id, alert) in found.alerts {
                    all.alerts.entry(id).or_insert(alert);
                }
            }
        }
        Ok(all)
    }

    fn judge(&self, batch: &Batch) -> Found {
        let mut runtime = MapRuntime::new(&KeyedHash::new(&self.keys.hmac), clock::now());
        let mut found = Found::default();
        for unit in &batch.units {
            let present: FxHashSet<&str> = unit
                .facts
                .iter()
                .map(|(place, _)| &batch.facts[*place])
                .filter(|fact| !fact.deleted)
                .map(|fact| fact.dataset.as_str())
                .collect();
            let rules: Vec<&Rule> = self.rules.iter().filter(|rule| present.contains(rule.form.of.as_str())).collect();
            if !rules.is_empty() {
                judge_unit(&rules, batch, unit, &mut runtime, &mut found);
            }
        }
        found
    }
}

/// Holds the rules against one person's facts.
fn judge_unit(rules: &[&Rule], batch: &Batch, unit: &Unit, runtime: &mut MapRuntime, found: &mut Found) {
    let facts: Vec<(&Seen, Value)> = unit
        .facts
        .iter()
        .map(|(place, tie)| (&batch.facts[*place], *tie))
        .map(|(fact, tie)| (fact, shown(fact, tie, unit)))
        .collect();
    let mut by_dataset: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for (fact, seen) in &facts {
        by_dataset.entry(&fact.dataset).or_default().push(seen);
    }
    let mut input = Input::default();
    for rule in rules {
        // A condition goes over all facts of the person, who may have thousands: it is asked once for records that are alike to it.
        let mut answers: FxHashMap<String, Option<Value>> = FxHashMap::default();
        for (fact, seen) in facts.iter().filter(|(fact, _)| fact.dataset == rule.form.of && !fact.deleted) {
            found.looked += 1;
            let evidence = match answers.entry(rule.seen_of(seen)) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(free) => {
                    found.asked += 1;
                    let asked = ask(&mut input, rule, &by_dataset, unit, seen);
                    let hit = asked.and_then(|()| rule.hits(runtime, &input)).unwrap_or_else(|fault| {
                        found.failed.entry(rule.form.id.clone()).or_insert(fault);
                        None
                    });
                    free.insert(hit.map(|hit| evidence_of(rule, unit, batch, &hit)))
                }
            };
            if let Some(evidence) = evidence {
                let alert = alert_of(rule, fact, unit, evidence.clone());
                found.alerts.entry(alert.id.clone()).or_insert(alert);
            }
        }
    }
}

/// Makes the input that of a question about one fact. The facts of a dataset come in when the first condition may look at them: many
/// persons have nothing to ask for most rules.
fn ask(input: &mut Input, rule: &Rule, by_dataset: &BTreeMap<&str, Vec<&Value>>, unit: &Unit, fact: &Value) -> Result<(), Fault> {
    if !input.has(&["person"]) {
        input.put(&["person"], &json!(unit.person))?;
        input.put(&["facts"], &json!({}))?;
    }
    for (dataset, facts) in by_dataset {
        if rule.looks_at(dataset) && !input.has(&["facts", dataset]) {
            input.put_all(&["facts", dataset], facts)?;
        }
    }
    input.put(&["fact"], fact)
}

/// A fact as conditions see it.
fn shown(fact: &Seen, tie: Tie, unit: &Unit) -> Value {
    let mut body = fact.body.clone();
    let covered = tie.member && !body["household"].as_str().is_some_and(|household| unit.uncovered.contains(household));
    if let Value::Object(fields) = &mut body {
        fields.insert("id".to_owned(), json!(fact.object_id));
        fields.insert("system".to_owned(), json!(fact.system));
        fields.insert("division".to_owned(), json!(fact.division));
        fields.insert("own".to_owned(), json!(tie.own));
        fields.insert("member".to_owned(), json!(tie.member));
        fields.insert("covered".to_owned(), json!(covered));
        fields.insert("deleted".to_owned(), json!(fact.deleted));
    }
    body
}

/// The facts that a condition names, or those of the rule's datasets where it only says yes.
fn evidence_of(rule: &Rule, unit: &Unit, batch: &Batch, hit: &[Value]) -> Value {
    let ids: FxHashSet<&str> = hit.iter().filter_map(|shown| shown["id"].as_str()).collect();
    let named = |fact: &&Seen| {
        if hit.is_empty() { rule.form.evidence.contains(&fact.dataset) } else { ids.contains(fact.object_id.as_str()) }
    };
    unit.facts
        .iter()
        .map(|(place, _)| &batch.facts[*place])
        .filter(named)
        .take(SHOWN)
        .map(|fact| json!({ "dataset": fact.dataset, "system": fact.system, "subject": fact.subject, "event_id": fact.event_id }))
        .collect()
}

fn alert_of(rule: &Rule, fact: &Seen, unit: &Unit, evidence: Value) -> Alert {
    Alert {
        id: id_of(&rule.form.id, &fact.object_id),
        rule: rule.form.id.clone(),
        severity: json!(rule.form.severity).as_str().unwrap_or_default().to_owned(),
        owner: rule.owner_of(&fact.division),
        state: "open".to_owned(),
        person_key: unit.person.clone(),
        dataset: fact.dataset.clone(),
        system: fact.system.clone(),
        subject: fact.subject.clone(),
        division: fact.division.clone(),
        object_id: fact.object_id.clone(),
        event_id: fact.event_id.clone(),
        evidence,
        amount: rule.form.amount.as_deref().map_or(0, |field| fen(&fact.body[field])),
        at: 0,
        reason: String::new(),
    }
}

/// An amount in fen; what is none counts nothing.
fn fen(amount: &Value) -> i64 {
    let amount = amount.as_str().and_then(|text| text.parse::<Decimal>().ok()).unwrap_or_default();
    (amount * Decimal::ONE_HUNDRED).to_i64().unwrap_or(0)
}
