//! Alerts of rules that say `reopens`: who closes one has answered the causes that it names, and no later ones.
//!
//! A batch sees some members of a household only, so the evidence of such an alert is gathered over batches.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{gather::Batch, judge::Found, rule::Rule, unit::Seen};
use base::{
    envelope::unlike_numbers,
    sha::{framed, sha256},
};
use store::{Error, Rows, Store, facts::alert::Alert};

/// Causes that one alert names, at most.
pub(super) const MOST: usize = 50;
/// What names a cause.
const PARTS: [&str; 3] = ["dataset", "system", "subject"];

/// Adds the causes that the evidence does not name yet.
pub(super) fn join(evidence: &mut Value, more: &Value) {
    for cause in each(more) {
        if !names(evidence, cause)
            && let Some(named) = evidence.as_array_mut()
            && named.len() < MOST
        {
            named.push(cause.clone());
        }
    }
}

/// Holds what was found against the stored alerts and completes its evidence; the closed alerts that have a new cause.
pub(super) async fn follow(store: &Store, rules: &[Rule], batch: &Batch, found: &mut Found) -> Result<Vec<String>, Error> {
    let (ids, mut reopened) = (reopening(rules, found), Vec::new());
    if ids.is_empty() {
        return Ok(reopened);
    }
    let sql = "SELECT id, state, evidence, changed_at FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    for row in store.read(sql, &[ids.into()]).await? {
        let Some(alert) = found.alerts.get_mut(row.str(0)) else { continue };
        let before = serde_json::from_str::<Value>(row.str(2)).unwrap_or_default();
        let is_news = |cause: &Value| !names(&before, cause) && came_since(batch, cause, row.int(3));
        match row.str(1) {
            "gone" => {}
            "closed" if each(&alert.evidence).any(is_news) => {
                reopened.push(row.text(0));
                join(&mut alert.evidence, &before);
            }
            // It goes on naming what was answered.
            "closed" => alert.evidence = before,
            _ => join(&mut alert.evidence, &each(&before).filter(|cause| !is_withdrawn(batch, cause)).cloned().collect()),
        }
    }
    Ok(reopened)
}

fn reopening(rules: &[Rule], found: &Found) -> Rows {
    found.alerts.values().filter(|alert| gathers(rules, alert)).map(|alert| &alert.id).collect()
}

/// Whether an alert is of such a rule.
pub(super) fn gathers(rules: &[Rule], alert: &Alert) -> bool {
    rules.iter().any(|rule| rule.form.reopens && rule.form.id == alert.rule)
}

/// The same for all evidence that names the same causes.
pub(super) fn digest(evidence: &str) -> String {
    let evidence = serde_json::from_str::<Value>(evidence).unwrap_or_default();
    let causes: BTreeSet<String> = each(&evidence).map(|cause| json!(PARTS.map(|part| &cause[part])).to_string()).collect();
    unlike_numbers(&sha256(&framed(&[], causes)))
}

/// Whether the rules cannot have shown its record by then. Alerts of earlier versions do not name all causes that they had.
fn came_since(batch: &Batch, cause: &Value, closed_at: i64) -> bool {
    let mut since = batch.facts.iter().filter(|fact| fact.is_new || fact.at > closed_at);
    since.any(|fact| is_of(cause, fact))
}

fn is_withdrawn(batch: &Batch, cause: &Value) -> bool {
    batch.facts.iter().any(|fact| fact.deleted && is_of(cause, fact))
}

fn is_of(cause: &Value, fact: &Seen) -> bool {
    cause["subject"] == fact.subject && cause["system"] == fact.system && cause["dataset"] == fact.dataset
}

/// A cause is an object of a source, whatever its newest record is.
fn names(evidence: &Value, cause: &Value) -> bool {
    each(evidence).any(|named| PARTS.into_iter().all(|part| named[part] == cause[part]))
}

fn each(evidence: &Value) -> impl Iterator<Item = &Value> {
    evidence.as_array().into_iter().flatten()
}
