//! Tracks the causes of alerts whose rule sets `reopens`. Closing such an alert only covers the causes that it lists, and a
//! new cause reopens it.
//!
//! A batch sees only some members of a household, so the evidence is accumulated across batches.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{gather::FactBatch, rule::Rule, unit::LoadedFact};
use crypto::sha::{framed, sha256};
use db::{Error, Rows, Store};
use model::event::unlike_numbers;
use versions::facts::alert::Alert;
use versions::repository::facts;

/// Maximum number of causes in one alert.
pub(super) const MAX_CAUSES: usize = 50;
/// The fields that identify a cause.
const PARTS: [&str; 3] = ["dataset", "system", "subject"];

/// Appends to an alert's `evidence` the causes (references to source records) in `more` that it lacks, up to `MAX_CAUSES` in
/// total.
pub(super) fn join(evidence: &mut Value, more: &Value) {
    for cause in each(more) {
        if !contains_cause(evidence, cause)
            && let Some(causes) = evidence.as_array_mut()
            && causes.len() < MAX_CAUSES
        {
            causes.push(cause.clone());
        }
    }
}

/// Merges the stored evidence into each alert in `found` whose rule sets `reopens` (evidence accumulates across evaluations).
/// Returns the IDs of closed alerts that must reopen because their evidence has a new source record. Other closed alerts keep
/// the evidence that they were closed with.
pub(super) async fn merge_with_stored(
    store: &Store,
    rules: &[Rule],
    batch: &FactBatch,
    found: &mut BTreeMap<String, Alert>,
) -> Result<Vec<String>, Error> {
    let (ids, mut reopened) = (reopening(rules, found), Vec::new());
    if ids.is_empty() {
        return Ok(reopened);
    }
    for current in facts::evidence_of_alerts(store, ids).await? {
        let Some(alert) = found.get_mut(&current.id) else { continue };
        let stored = serde_json::from_str::<Value>(&current.evidence).unwrap_or_default();
        let is_new = |cause: &Value| !contains_cause(&stored, cause) && is_new_since(batch, cause, current.changed_at);
        match current.state.as_str() {
            "gone" => {}
            "closed" if each(&alert.evidence).any(is_new) => {
                reopened.push(current.id);
                join(&mut alert.evidence, &stored);
            }
            // A closed alert keeps the evidence that it was closed with.
            "closed" => alert.evidence = stored,
            _ => join(&mut alert.evidence, &each(&stored).filter(|cause| !is_withdrawn(batch, cause)).cloned().collect()),
        }
    }
    Ok(reopened)
}

fn reopening(rules: &[Rule], found: &BTreeMap<String, Alert>) -> Rows {
    found.values().filter(|alert| accumulates_causes(rules, alert)).map(|alert| &alert.id).collect()
}

/// Returns whether the alert's rule sets `reopens`, which means that evidence accumulates across evaluations and a new record
/// in it reopens a closed alert.
pub(super) fn accumulates_causes(rules: &[Rule], alert: &Alert) -> bool {
    rules.iter().any(|rule| rule.definition.reopens && rule.definition.id == alert.rule)
}

/// Returns a hash of the source records that an alert's JSON `evidence` lists, ignoring their order and versions.
pub(super) fn digest(evidence: &str) -> String {
    let evidence = serde_json::from_str::<Value>(evidence).unwrap_or_default();
    let causes: BTreeSet<String> = each(&evidence).map(|cause| json!(PARTS.map(|part| &cause[part])).to_string()).collect();
    unlike_numbers(&sha256(&framed(&[], causes)))
}

/// Returns whether the source record that the evidence entry `cause` names awaits its first evaluation or changed after
/// `closed_at`. The officer who closed the alert then cannot have seen it. Alerts stored in data format 1 need this check,
/// because their evidence may be incomplete.
fn is_new_since(batch: &FactBatch, cause: &Value, closed_at: i64) -> bool {
    let mut since = batch.facts.iter().filter(|fact| fact.is_new || fact.at > closed_at);
    since.any(|fact| is_of(cause, fact))
}

fn is_withdrawn(batch: &FactBatch, cause: &Value) -> bool {
    batch.facts.iter().any(|fact| fact.deleted && is_of(cause, fact))
}

fn is_of(cause: &Value, fact: &LoadedFact) -> bool {
    cause["subject"] == fact.subject && cause["system"] == fact.system && cause["dataset"] == fact.dataset
}

/// Returns whether an alert's `evidence` lists the source record that `cause` names. Compares dataset, system and subject, and
/// ignores the record's version.
fn contains_cause(evidence: &Value, cause: &Value) -> bool {
    each(evidence).any(|named| PARTS.into_iter().all(|part| named[part] == cause[part]))
}

fn each(evidence: &Value) -> impl Iterator<Item = &Value> {
    evidence.as_array().into_iter().flatten()
}
