//! The rules and the facts of one person: what a condition sees, and the alert that comes of a hit.

use std::collections::{BTreeMap, hash_map::Entry};

use rust_decimal::{Decimal, prelude::ToPrimitive};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use super::{
    causes,
    gather::Batch,
    rule::Rule,
    unit::{Seen, Tie, Unit},
};
use base::error::Fault;
use map::{Input, MapRuntime};
use store::facts::alert::{Alert, id_of};

/// Facts named as evidence, at most, unless they are causes: one that is left out could not open a closed alert.
const SHOWN: usize = 10;
/// The widest amount of a record: ten digits before the point.
const MOST_FEN: u64 = 999_999_999_999;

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

/// Holds the rules against one person's facts.
pub(super) fn judge_unit(rules: &[&Rule], batch: &Batch, unit: &Unit, runtime: &mut MapRuntime, found: &mut Found) {
    let mut facts: Vec<(&Seen, Value)> = unit
        .facts
        .iter()
        .map(|(place, tie)| (&batch.facts[*place], *tie))
        .map(|(fact, tie)| (fact, shown(fact, &fact.body, tie, unit)))
        .collect();
    add_reversals(&mut facts);
    add_former_holders(&mut facts);
    let earlier = unit.facts.iter().flat_map(|&(place, tie)| {
        let fact = &batch.facts[place];
        fact.earlier.iter().map(move |body| (fact, shown(fact, body, tie, unit)))
    });
    let earlier: Vec<(&Seen, Value)> = earlier.collect();
    let mut by_dataset: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for (fact, seen) in facts.iter().chain(&earlier) {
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
                let first = found.alerts.entry(alert.id.clone()).or_insert(alert);
                if rule.form.reopens {
                    causes::join(&mut first.evidence, evidence);
                }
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

/// A fact, or what it was before, as conditions see it.
fn shown(fact: &Seen, body: &Value, tie: Tie, unit: &Unit) -> Value {
    let mut body = body.clone();
    let covered = tie.member && !body["household"].as_str().is_some_and(|household| unit.uncovered.contains(household));
    if let Value::Object(fields) = &mut body {
        fields.insert("id".to_owned(), json!(fact.object_id));
        fields.insert("system".to_owned(), json!(fact.system));
        fields.entry("division").or_insert_with(|| json!(fact.division));
        fields.insert("own".to_owned(), json!(tie.own));
        fields.insert("member".to_owned(), json!(tie.member));
        fields.insert("covered".to_owned(), json!(covered));
        fields.insert("deleted".to_owned(), json!(fact.deleted));
    }
    body
}

/// Gives each settlement those that reverse it. A condition that looked for them would hold each settlement against every other.
fn add_reversals(facts: &mut [(&Seen, Value)]) {
    let mut reversals: BTreeMap<(&str, &str), Vec<&Value>> = BTreeMap::new();
    for fact in facts.iter().map(|pair| pair.0).filter(|fact| !fact.deleted) {
        if let Some(subject) = fact.body["reverses"].as_str() {
            reversals.entry((fact.system.as_str(), subject)).or_default().push(&fact.body);
        }
    }
    for (fact, seen) in facts.iter_mut().filter(|(fact, _)| fact.dataset == "medical-settlement") {
        if let Some(found) = reversals.get(&(fact.system.as_str(), fact.subject.as_str())) {
            seen["reversals"] = json!(found);
        }
    }
}

/// Gives each payment the allowances that had its account in its month, and have another now.
fn add_former_holders(facts: &mut [(&Seen, Value)]) {
    let mut former: Vec<(&String, Value)> = Vec::new();
    for (fact, seen) in &*facts {
        for [account, until] in &fact.former_accounts {
            let mut allowance = seen.clone();
            allowance["account"] = json!(account);
            former.push((until, allowance));
        }
    }
    for (_, seen) in facts.iter_mut().filter(|(fact, _)| !former.is_empty() && fact.dataset == "assistance-payment") {
        let is_then = |until: &str| seen["period"].as_str().is_some_and(|period| period <= until);
        let holders = former.iter().filter(|(until, allowance)| allowance["account"] == seen["account"] && is_then(until));
        seen["former_holders"] = holders.map(|(_, allowance)| allowance.clone()).collect();
    }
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
        .take(if rule.form.reopens { causes::MOST } else { SHOWN })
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

/// An amount in fen. What is none counts nothing, nor does what is longer than any amount: some of those would overflow the sums of
/// the store.
fn fen(amount: &Value) -> i64 {
    let amount = amount.as_str().and_then(|text| text.parse::<Decimal>().ok()).unwrap_or_default();
    amount.saturating_mul(Decimal::ONE_HUNDRED).to_i64().filter(|fen| fen.unsigned_abs() <= MOST_FEN).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A rule may name any field as its amount, also one that holds a long number of an account.
    #[test]
    fn what_is_no_amount_counts_nothing() {
        let amounts = [json!("480.00"), json!("无"), json!("9".repeat(28)), json!("6".repeat(16))];
        assert_eq!(amounts.each_ref().map(fen), [48_000, 0, 0, 0]);
    }
}
