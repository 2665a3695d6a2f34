//! Evaluates rules against one person's facts, and builds an alert for each match.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::{Decimal, prelude::ToPrimitive};
use rustc_hash::FxHashMap;
use serde_json::{Value, json};

use super::{
    TOO_MANY_FACTS, causes,
    condition_input::{self, FactView},
    gather::FactBatch,
    rule::Rule,
    unit::{LoadedFact, PersonFacts},
    view::{ConditionFacts, SharingIndex},
};
use errors::Fault;
use mapping::MapRuntime;
use versions::facts::alert::{Alert, id_of};

/// Maximum number of facts in an alert's evidence. Rules with `reopens` have a higher limit, because an omitted cause could
/// not reopen a closed alert.
const MAX_EVIDENCE: usize = 10;
/// The VRL step budget for one rule on one person, which takes tens of seconds. Thousands of cases against thousands of
/// settlements would otherwise block everyone else for an hour.
pub(super) const MAX_STEPS: u64 = 200_000_000;
/// The largest amount that a record can have, in fen: ten digits before the decimal point.
const MAX_FEN: u64 = 999_999_999_999;

/// The alerts, errors and counts from evaluating rules.
#[derive(Debug, Default)]
pub struct Findings {
    pub alerts: BTreeMap<String, Alert>,
    /// The first error of each rule whose condition failed.
    pub failed: BTreeMap<String, Fault>,
    /// The alert IDs of records that were skipped because the rule's step budget ran out. Their result is unknown.
    pub skipped: BTreeSet<String>,
    /// Number of records evaluated.
    pub evaluated: usize,
    /// Number of times that a condition was run.
    pub condition_runs: usize,
}

/// Runs `rules` on one person's records (`unit`), and adds the alerts and errors to `found`. Each rule has a budget of `steps`
/// VRL steps.
pub(super) fn evaluate_unit(
    rules: &[&Rule],
    batch: &FactBatch,
    unit: &PersonFacts,
    steps: u64,
    runtime: &mut MapRuntime,
    found: &mut Findings,
) {
    let (facts, earlier) = (condition_input::current_facts(batch, unit), condition_input::earlier_cases(batch, unit));
    let mut all = ConditionFacts::default();
    for (fact, view) in facts.iter().chain(&earlier) {
        all.by_dataset.entry(&fact.dataset).or_default().push(view);
    }
    let indexes = facts.iter().enumerate().map(|(index, (fact, _))| (fact.object_id.as_str(), index)).collect();
    let resident = unit.resident.as_ref().map(|resident| {
        let home = &*batch.facts[resident.home];
        (home, resident.view(home))
    });
    let mut evaluator = UnitEvaluator { unit, facts: &facts, indexes, runtime, found, last_step: 0 };
    for rule in rules {
        let records = facts.iter().filter(|(fact, _)| fact.dataset == rule.definition.of && !fact.deleted);
        let mut open: Vec<&FactView<'_>> = records.chain(resident.iter().filter(|_| rule.is_about_residents())).collect();
        // Evaluate new records first. If the budget runs out, the others have been evaluated before.
        open.sort_by_key(|(fact, _)| !fact.is_new);
        evaluator.found.evaluated += open.len();
        evaluator.last_step = evaluator.runtime.steps().saturating_add(steps);
        if rule.definition.pairwise {
            for mut sample in all.samples(&rule.definition.of) {
                evaluator.evaluate_records(rule, &mut sample, &mut open);
            }
        }
        let skipped = evaluator.evaluate_records(rule, &mut all, &mut open);
        evaluator.record_skipped(rule, &skipped);
    }
}

/// The state for evaluating rules on one person.
struct UnitEvaluator<'a> {
    unit: &'a PersonFacts,
    facts: &'a [FactView<'a>],
    /// The index in `facts` of each object ID.
    indexes: FxHashMap<&'a str, usize>,
    runtime: &'a mut MapRuntime,
    found: &'a mut Findings,
    /// The runtime's step count at which the current rule's budget is exhausted.
    last_step: u64,
}

impl UnitEvaluator<'_> {
    /// Runs the rule's condition on each record in `open`, the records that have not matched yet. Matching records get an alert
    /// and are removed from `open`. Returns the records skipped because the rule's VRL step budget ran out.
    fn evaluate_records<'f>(
        &mut self,
        rule: &Rule,
        view: &mut ConditionFacts<'_>,
        open: &mut Vec<&FactView<'f>>,
    ) -> Vec<&'f LoadedFact> {
        // Cache results for records that look the same to the condition, because each run scans all of the person's facts,
        // which may be thousands.
        let mut results: FxHashMap<String, Option<Value>> = FxHashMap::default();
        let mut sharers = if open.is_empty() { None } else { SharingIndex::among(view, rule) };
        let shared = |record: &Value| rule.definition.sharing.iter().flat_map(|by| by.of(record)).collect::<String>();
        if sharers.is_some() {
            open.sort_by_cached_key(|(_, record)| shared(record));
        }
        let mut skipped = Vec::new();
        open.retain(|(fact, record)| {
            let cache_key = rule.result_cache_key(record) + &shared(record);
            if self.runtime.steps() >= self.last_step && !results.contains_key(&cache_key) {
                skipped.push(*fact);
                return true;
            }
            let run = || match &mut sharers {
                Some(sharers) => self.run_condition(rule, sharers.view_for(view, rule, record), record),
                None => self.run_condition(rule, view, record),
            };
            let Some(evidence) = results.entry(cache_key).or_insert_with(run) else { return true };
            let alert = alert_of(rule, fact, self.unit, evidence.clone());
            let first = self.found.alerts.entry(alert.id.clone()).or_insert(alert);
            if rule.definition.reopens {
                causes::join(&mut first.evidence, evidence);
            }
            false
        });
        skipped
    }

    fn record_skipped(&mut self, rule: &Rule, skipped: &[&LoadedFact]) {
        let Some(first) = skipped.first() else { return };
        let (object, event_id, records) = (rule.definition.id.as_str(), first.event_id.as_str(), skipped.len());
        tracing::warn!(code = %TOO_MANY_FACTS, object, event_id, records, "a rule skipped some records of a person who has too many");
        self.found.evaluated -= records;
        self.found.skipped.extend(skipped.iter().map(|fact| id_of(object, &fact.object_id)));
    }

    /// Runs the rule's condition on one record, and returns the alert's evidence if it matches. Returns `None` if it does not
    /// match or fails, and keeps the rule's first error in `self.found`.
    fn run_condition(&mut self, rule: &Rule, view: &mut ConditionFacts<'_>, fact: &Value) -> Option<Value> {
        self.found.condition_runs += 1;
        match view.input_for(rule, &self.unit.person, fact).and_then(|input| rule.evaluate(self.runtime, input)) {
            Ok(hit) => hit.map(|hit| self.evidence_of(rule, &hit)),
            Err(fault) => {
                self.found.failed.entry(rule.definition.id.clone()).or_insert(fault);
                None
            }
        }
    }

    /// Builds an alert's evidence as a JSON list of references to source records. `hit` has the records that the rule's
    /// condition returned. If it is empty, the evidence is the person's records in the datasets that the rule's `evidence`
    /// setting lists.
    fn evidence_of(&self, rule: &Rule, hit: &[Value]) -> Value {
        let named: BTreeSet<usize> = if hit.is_empty() {
            (0..self.facts.len())
                .filter(|index| rule.definition.evidence.contains(&self.facts[*index].0.dataset))
                .take(causes::MAX_CAUSES)
                .collect()
        } else {
            hit.iter().filter_map(|shown| self.indexes.get(shown["id"].as_str()?).copied()).collect()
        };
        named
            .into_iter()
            .take(if rule.definition.reopens { causes::MAX_CAUSES } else { MAX_EVIDENCE })
            .map(|index| self.facts[index].0)
            .map(|fact| json!({ "dataset": fact.dataset, "system": fact.system, "subject": fact.subject, "event_id": fact.event_id }))
            .collect()
    }
}

fn alert_of(rule: &Rule, fact: &LoadedFact, unit: &PersonFacts, evidence: Value) -> Alert {
    Alert {
        // A resident keeps their alert when another record comes to show where they live.
        id: id_of(&rule.definition.id, if rule.is_about_residents() { &unit.person } else { &fact.object_id }),
        rule: rule.definition.id.clone(),
        severity: json!(rule.definition.severity).as_str().unwrap_or_default().to_owned(),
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
        amount: rule.definition.amount.as_deref().map_or(0, |field| fen(&fact.body[field])),
        at: 0,
        reason: String::new(),
    }
}

/// Converts a decimal string in yuan to fen (0.01 yuan). Invalid values count as 0, as do oversized values, which could
/// overflow sums in the database.
fn fen(amount: &Value) -> i64 {
    let amount = amount.as_str().and_then(|text| text.parse::<Decimal>().ok()).unwrap_or_default();
    amount.saturating_mul(Decimal::ONE_HUNDRED).to_i64().filter(|fen| fen.unsigned_abs() <= MAX_FEN).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A rule may name any field as its amount, even one that holds a long account number.
    #[test]
    fn invalid_amounts_count_as_zero() {
        let amounts = [json!("480.00"), json!("无"), json!("9".repeat(28)), json!("6".repeat(16))];
        assert_eq!(amounts.each_ref().map(fen), [48_000, 0, 0, 0]);
    }
}
