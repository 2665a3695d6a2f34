//! Builds the history of one record from the ledger, the receipts and the dead letters.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    archive, line, page, receipt,
    repository::{arrival, chains, receipts},
};
use db::{Error, Store};
use model::{
    clock,
    event::{DeliveryId, is_derived, stored_id},
};

/// How long after the start of its reconciliation day a record is searched for in the router chains, in milliseconds.
const ROUTED_WITHIN: i64 = 3 * clock::DAY_MS;

/// One step in a record's history.
#[derive(Debug, Clone, Serialize)]
pub struct TraceStep {
    /// Milliseconds since 1970.
    pub at: i64,
    pub what: String,
    /// The evidence for the step: `<chain>#<seq>` or a dead letter id.
    pub proof: String,
    pub system: String,
    pub dataset: String,
    pub detail: Value,
}

/// Returns the history of a record, oldest first, or nothing if the id is unknown. `id` is a stored or delivered event id, or
/// a delivery, occurrence or dead letter id.
pub async fn trace(store: &Store, id: &str) -> Result<Vec<TraceStep>, Error> {
    let event = event_of(store, stored_id(id)).await?;
    steps(store, &event).await
}

/// Returns the history of the event with this id, oldest first: one step for each of its audit ledger entries and dead letters.
pub async fn steps(store: &Store, event: &str) -> Result<Vec<TraceStep>, Error> {
    let mut steps = Vec::new();
    for line in line::of(store, [event]).await? {
        let (proof, detail) = (line.proof(), line.body_json());
        steps.push(TraceStep { at: line.at, what: line.kind, proof, system: line.system, dataset: line.dataset, detail });
    }
    for dead in receipts::dead_letters_of_event(store, event).await? {
        steps.push(TraceStep {
            at: dead.at,
            what: format!("dead letter, {}", dead.state),
            proof: format!("dead {}", dead.id),
            system: dead.system,
            dataset: dead.dataset,
            detail: json!({ "stage": dead.stage, "subscription": dead.subscription, "faults": dead.faults }),
        });
    }
    Ok(in_order(steps))
}

/// Sorts the steps of a record's history by time. Within one occurrence (one publication of the event), the earliest `received`
/// step always comes first, because a partner may get the record before the router has committed that step. A replay adds a
/// later one.
fn in_order(mut steps: Vec<TraceStep>) -> Vec<TraceStep> {
    let occurrence = |step: &TraceStep| step.detail["occurrence"].as_str().unwrap_or_default().to_owned();
    let (mut first, mut received) = (BTreeMap::<String, i64>::new(), BTreeMap::<String, i64>::new());
    for step in &steps {
        first.entry(occurrence(step)).and_modify(|at| *at = step.at.min(*at)).or_insert(step.at);
        if step.what == "received" {
            received.entry(occurrence(step)).and_modify(|at| *at = step.at.min(*at)).or_insert(step.at);
        }
    }
    steps.sort_by_key(|step| match step.what.as_str() {
        "received" if step.at == received[&occurrence(step)] => (first[&occurrence(step)], 0),
        "received" => (step.at, 0),
        _ => (step.at, 1),
    });
    steps
}

/// Returns the id of the event that `id` belongs to, using only indexed lookups in the ledger, dead letters and archive. `id`
/// is an event, occurrence or dead letter id. Returns `None` if it is not found that way.
pub async fn by_index(store: &Store, id: &str) -> Result<Option<String>, Error> {
    if !line::stored(store, &[id.to_owned()].into(), |_| true).await?.is_empty() {
        return Ok(Some(id.to_owned()));
    }
    match receipts::event_of_dead_letter(store, id).await? {
        Some(event) => Ok(Some(event)),
        None => archive::event_of(store, id).await,
    }
}

/// Returns the id of the event that an event, occurrence, delivery or dead letter `id` belongs to. Returns `id` itself if it is
/// not found.
async fn event_of(store: &Store, id: &str) -> Result<String, Error> {
    if let Some(event) = by_index(store, id).await? {
        return Ok(event);
    }
    let found = if is_derived(id) { by_delivery(store, id).await? } else { None };
    Ok(found.unwrap_or_else(|| id.to_owned()))
}

/// Returns the id of the event that a delivery id, or the occurrence id it is derived from, belongs to, or `None`. It tries
/// receipts and dead letters first, because such ids appear only in ledger row bodies, and the routing and delivery chains are
/// too long to scan.
async fn by_delivery(store: &Store, id: &str) -> Result<Option<String>, Error> {
    let chains = chains::chains_with_head(store).await?;
    let derived = |occurrence: &str, to: &str| DeliveryId::derive(&occurrence.into(), &to.into()).to_string();
    let lanes = chains.iter().filter_map(|chain| chain.strip_prefix("deliver."));
    let deliveries: Vec<String> = lanes.map(|to| derived(id, to)).chain([id.to_owned()]).collect();
    if let Some(event) = receipt::event_of(store, &deliveries).await? {
        return Ok(Some(event));
    }
    let dead_letters = receipts::dead_deliveries(store).await?;
    if let Some(dead) = dead_letters.into_iter().find(|dead| derived(&dead.occurrence, &dead.subscription) == id) {
        return Ok(Some(dead.event_id));
    }
    for chain in chains.iter().filter(|chain| !["router.", "deliver.", "adapter."].iter().any(|prefix| chain.starts_with(prefix)))
    {
        if let Some(event) = chains::event_of_delivery(store, chain, id).await? {
            return Ok(Some(event));
        }
    }
    by_arrival(store, id, chains.iter().filter(|chain| chain.starts_with("router.")).collect()).await
}

/// Finds the event id for the occurrence `id` (one publication of an event) by scanning the routers' ledger `chains`, or
/// returns `None`. The scan covers about three days from the occurrence's reconciliation day. Used for records without a
/// delivery receipt: duplicate, stale or in-flight ones.
async fn by_arrival(store: &Store, id: &str, chains: Vec<&String>) -> Result<Option<String>, Error> {
    let day = arrival::bookdate(store, id).await?;
    let Some(since) = day.and_then(|day| clock::beginning_of(&day)) else { return Ok(None) };
    for chain in chains {
        let mut seq = page::first_since(store, chain, since).await? - 1;
        loop {
            let lines = page::entries_after(store, chain, seq, page::LINES).await?;
            if let Some(line) = lines.iter().find(|line| line.body.contains(id)) {
                return Ok(Some(line.event_id.clone()));
            }
            let Some(last) = lines.last().filter(|last| last.at < since + ROUTED_WITHIN) else { break };
            seq = last.seq;
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trace_starts_with_received_even_if_delivery_was_faster() {
        let step = |at, what: &str, occurrence: &str| TraceStep {
            at,
            what: what.to_owned(),
            proof: String::new(),
            system: String::new(),
            dataset: String::new(),
            detail: json!({ "occurrence": occurrence }),
        };
        let steps = [step(2, "delivered", "a"), step(5, "received", "a"), step(7, "delivered", "a"), step(9, "received", "b")];
        let ordered: Vec<(i64, String)> = in_order(steps.to_vec()).into_iter().map(|step| (step.at, step.what)).collect();
        assert_eq!(ordered.iter().map(|(at, _)| *at).collect::<Vec<_>>(), [5, 2, 7, 9], "{ordered:?}");
    }
}
