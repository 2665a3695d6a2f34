//! Stores a batch's input for supervision: the facts that rules query, and alerts for flagged records.

use super::{Item, RouteOutcome};
use db::{Error, Rows, Tx};
use model::{cases, china::keyed_hash::KeyedHash};
use settings::keys::Keys;
use versions::facts::{self, Fact, alert};

/// Extracts the supervision fact (the values that the fraud rules read) from a dispatched record. Returns `None` if no rule
/// uses the dataset, or for a backfilled record, whose fact is already stored.
pub(super) fn fact(item: &Item, hash: &KeyedHash) -> Option<Fact> {
    if item.event.backfill.is_some() {
        return None;
    }
    Some(Fact { is_first: !item.is_update, ..Fact::of(&item.event, &item.object, item.subjects(), hash)? })
}

/// Stores the supervision facts (the values that the fraud rules read) of dispatched records, and raises alerts for flagged
/// records, including stale versions. Runs in the batch's transaction.
pub(super) async fn store_findings(tx: &mut Tx, keys: &Keys, decided: &[&Item]) -> Result<(), Error> {
    let dispatched = || decided.iter().filter(|item| matches!(item.outcome, RouteOutcome::Dispatched(_)));
    let new_facts: Vec<&Fact> = dispatched().filter_map(|item| item.fact.as_ref()).collect();
    facts::store(tx, keys, &new_facts).await?;
    let late = decided.iter().filter(|item| matches!(item.outcome, RouteOutcome::Superseded));
    let alerts: Vec<alert::Alert> = dispatched().chain(late).flat_map(|item| alerts_for(item)).collect();
    let reopened: Rows = dispatched().flat_map(|item| new_illegal_transitions(item)).collect();
    alert::prepare_reopening(tx, reopened).await?;
    alert::file(tx, &alerts).await
}

/// Returns the alert ids for the illegal case state transitions that this record version makes. The caller reopens closed
/// alerts with these ids, because those concerned an earlier transition. Transitions listed in the case's history are excluded,
/// because every later version repeats them.
fn new_illegal_transitions(item: &Item) -> Vec<String> {
    let steps = item.flags.iter().filter(|flag| flag.code == cases::ILLEGAL_STEP && flag.field == "status");
    steps.map(|flag| id_of(flag, &item.object)).collect()
}

fn id_of(flag: &cases::Flag, object: &str) -> String {
    alert::id_of(&format!("{}/{}", flag.rule, flag.evidence), object)
}

fn alerts_for(item: &Item) -> Vec<alert::Alert> {
    let (event, object) = (&item.event, &item.object);
    let alert_for = |flag: &cases::Flag| alert::Alert {
        id: id_of(flag, object),
        rule: flag.rule.to_owned(),
        severity: flag.severity.to_owned(),
        owner: event.division.clone(),
        state: "open".to_owned(),
        person_key: item.subjects().next().cloned().unwrap_or_default(),
        dataset: event.dataset_name().to_owned(),
        system: event.system_name().to_owned(),
        subject: event.subject.clone(),
        division: event.division.clone(),
        object_id: object.clone(),
        event_id: event.id.as_str().to_owned(),
        evidence: flag.evidence.clone(),
        amount: 0,
        at: 0,
        reason: String::new(),
    };
    let mut alerts = Vec::new();
    for flag in &item.flags {
        let one = alert_for(flag);
        if flag.rule != alert::NUMBER_NOT_USED || item.unmatched_persons.is_empty() {
            alerts.push(one);
            continue;
        }
        // Create one alert per affected member. The default would be the first person, who in a household is the head.
        for person in &item.unmatched_persons {
            let id = alert::id_of(&format!("{}/{person}", flag.rule), object);
            alerts.push(alert::Alert { id, person_key: person.clone(), ..one.clone() });
        }
    }
    alerts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use db::Store;
    use model::event::Event;

    /// An ended case that pays benefits again, months after the first alert was closed, must raise it again.
    #[tokio::test]
    async fn repeated_illegal_transition_reopens_its_closed_alert() {
        let folder = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
        for (before, field, after) in [
            ("open", "status", "open"),
            ("closed", "history", "closed"),
            ("suppressed", "status", "suppressed"),
            ("closed", "status", "open"),
        ] {
            store.write("UPDATE alert SET state = $1", &[before.into()]).await.unwrap();
            let event = Event::new("toy", "e".into(), "assistance-case", json!({}));
            let mut item = Item::new(event, &bytes::Bytes::new(), RouteOutcome::Dispatched(Vec::new()));
            let evidence = json!({ "from": "TERMINATED", "to": "IN_BENEFIT" });
            item.flags.push(cases::Flag { code: cases::ILLEGAL_STEP, rule: "illegal-step", severity: "high", field, evidence });
            let mut tx = store.draft();
            store_findings(&mut tx, &keys, &[&item]).await.unwrap();
            tx.commit().await.unwrap();
            let rows = store.read("SELECT state FROM alert", &[]).await.unwrap();
            assert_eq!(rows.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [after], "{before} {field}");
        }
    }
}
