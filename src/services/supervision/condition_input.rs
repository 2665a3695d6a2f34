//! Builds the JSON form of a person's facts that rule conditions see.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{
    gather::FactBatch,
    unit::{FactRelation, LoadedFact, PersonFacts},
};

/// A fact paired with the JSON value that conditions see.
pub(super) type FactView<'a> = (&'a LoadedFact, Value);

/// Returns the current version of each of a person's records, paired with the JSON that rule conditions see.
pub(super) fn current_facts<'a>(batch: &'a FactBatch, unit: &PersonFacts) -> Vec<FactView<'a>> {
    let facts = unit.facts.iter().map(|&(index, relation)| (&*batch.facts[index], relation));
    let mut facts: Vec<FactView<'a>> =
        facts.map(|(fact, relation)| (fact, fact_view(fact, &fact.body, relation, unit))).collect();
    add_reversals(&mut facts);
    add_former_holders(&mut facts);
    facts
}

/// Returns a person's earlier assistance cases: ended cases whose key the source system has since reused for a new case. Each
/// result pairs the current record with the earlier case's JSON, as rule conditions see it.
pub(super) fn earlier_cases<'a>(batch: &'a FactBatch, unit: &PersonFacts) -> Vec<FactView<'a>> {
    let facts = unit.facts.iter().map(|&(index, relation)| (&*batch.facts[index], relation));
    facts
        .flat_map(|(fact, relation)| fact.earlier.iter().map(move |body| (fact, fact_view(fact, body, relation, unit))))
        .collect()
}

/// Builds the JSON that rule conditions see for a record's current or earlier `body`. Adds the record's ID, source system,
/// division, deletion flag and relation to the person.
fn fact_view(fact: &LoadedFact, body: &Value, relation: FactRelation, unit: &PersonFacts) -> Value {
    let mut body = body.clone();
    let covered = relation.member && !body["household"].as_str().is_some_and(|household| unit.uncovered.contains(household));
    if let Value::Object(fields) = &mut body {
        fields.insert("id".to_owned(), json!(fact.object_id));
        fields.insert("system".to_owned(), json!(fact.system));
        fields.entry("division").or_insert_with(|| json!(fact.division));
        fields.insert("own".to_owned(), json!(relation.own));
        fields.insert("member".to_owned(), json!(relation.member));
        fields.insert("covered".to_owned(), json!(covered));
        fields.insert("deleted".to_owned(), json!(fact.deleted));
    }
    body
}

/// Adds a `reversals` field to each medical settlement, listing the records that reverse it. A rule condition that searched for
/// them would need quadratic time.
fn add_reversals(facts: &mut [FactView<'_>]) {
    let mut reversals: BTreeMap<(&str, &str), Vec<&Value>> = BTreeMap::new();
    for fact in facts.iter().map(|pair| pair.0).filter(|fact| !fact.deleted) {
        if let Some(subject) = fact.body["reverses"].as_str() {
            reversals.entry((fact.system.as_str(), subject)).or_default().push(&fact.body);
        }
    }
    for (fact, view) in facts.iter_mut().filter(|(fact, _)| fact.dataset == "medical-settlement") {
        if let Some(found) = reversals.get(&(fact.system.as_str(), fact.subject.as_str())) {
            view["reversals"] = json!(found);
        }
    }
}

/// Adds a `former_holders` field to each assistance payment. It lists the allowances that used to be paid into the payment's
/// bank account, and whose last month on that account is the payment's month or later.
fn add_former_holders(facts: &mut [FactView<'_>]) {
    let mut former: BTreeMap<&str, Vec<(&String, Value)>> = BTreeMap::new();
    for (fact, view) in &*facts {
        for [account, until] in &fact.former_accounts {
            let mut allowance = view.clone();
            allowance["account"] = json!(account);
            former.entry(account).or_default().push((until, allowance));
        }
    }
    for (_, view) in facts.iter_mut().filter(|(fact, _)| !former.is_empty() && fact.dataset == "assistance-payment") {
        let was_holder = |until: &str| view["period"].as_str().is_some_and(|period| period <= until);
        let of_account = view["account"].as_str().and_then(|account| former.get(account));
        let holders = of_account.into_iter().flatten().filter(|(until, _)| was_holder(until));
        view["former_holders"] = holders.map(|(_, allowance)| allowance.clone()).collect();
    }
}
