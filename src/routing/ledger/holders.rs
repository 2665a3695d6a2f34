//! Determines from the ledger which receivers hold an object: those that were sent a version and no withdrawal since.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::{Kind, archive::ARCHIVE_UNAVAILABLE, codes::BROKEN, line, objects, row::LedgerRow};
use db::{Error, Store};
use errors::Fault;
use model::event::EventId;
use versions::repository::objects::objects_by_event;

/// The last version that a receiver was sent.
#[derive(Debug)]
pub struct Holder {
    pub event: String,
    pub division: String,
    /// The id of the agreement under which it was sent.
    pub agreement: String,
    pub purpose: String,
    /// Whether it went under a pseudonym instead of the source's key.
    pub is_opaque: bool,
}

/// The partners that hold one source record, with the version that each was last sent.
pub type Holders = BTreeMap<String, Holder>;

/// Finds from the audit ledger which partners hold each source record (by object ID): those sent a version and no withdrawal
/// since. The inner error means that the ledger is damaged or its archive unavailable, and a retry will not help.
///
/// # Errors
/// The database failed.
pub async fn of(store: &Store, objects: &[String]) -> Result<Result<BTreeMap<String, Holders>, Fault>, Error> {
    let versions = objects_by_event(store, objects).await?;
    let events: Vec<String> = versions.keys().cloned().collect();
    let lines = match line::received(store, events).await {
        Err(Error::Incompatible(fault)) if [ARCHIVE_UNAVAILABLE, BROKEN].contains(&fault.code) => return Ok(Err(*fault)),
        lines => lines?,
    };
    let mut found: BTreeMap<String, Holders> = BTreeMap::new();
    for line in &in_order(lines) {
        if let Some(object) = versions.get(&line.event_id) {
            apply_received(found.entry(object.clone()).or_default(), &line.event_id, &line.body_json());
        }
    }
    Ok(Ok(found))
}

/// Returns the `delivered` ledger rows which show that partners received a withdrawal (a delete event) for the record versions
/// in `lines`. It searches by the source record's object ID and not by person, because a withdrawal names no person and the
/// event that caused it may name another.
///
/// # Errors
/// The database failed, or a relevant part of the archive cannot be read.
pub async fn withdrawals(store: &Store, lines: &[LedgerRow]) -> Result<Vec<LedgerRow>, Error> {
    let objects: BTreeSet<String> = objects::of(store, lines).await?.into_values().collect();
    let versions = objects_by_event(store, &Vec::from_iter(objects)).await?;
    let wanted: BTreeSet<&str> = lines.iter().map(|line| line.event_id.as_str()).collect();
    let all: Vec<String> = versions.keys().cloned().collect();
    let mut found: BTreeMap<&str, Holders> = BTreeMap::new();
    let (mut events, mut deliveries) = (Vec::new(), BTreeSet::new());
    for line in in_order(line::received(store, all).await?) {
        let Some(object) = versions.get(&line.event_id) else { continue };
        let (holders, body) = (found.entry(object.as_str()).or_default(), line.body_json());
        for (to, delivery) in body["withdrawn"].as_object().into_iter().flatten() {
            if holders.get(to).is_some_and(|holder| wanted.contains(holder.event.as_str())) {
                // The source's own delete may have served as the withdrawal.
                let cause = EventId::new(line.event_id.as_str());
                events.push(cause.withdrawal(body["occurrence"].as_str().unwrap_or_default(), to).to_string());
                events.push(line.event_id.clone());
                deliveries.extend(delivery.as_str().map(str::to_owned));
            }
        }
        apply_received(holders, &line.event_id, &body);
    }
    let mut receipts = line::of(store, events).await?;
    receipts.retain(|line| {
        line.is(Kind::Delivered) && line.body_json()["delivery"].as_str().is_some_and(|id| deliveries.contains(id))
    });
    Ok(receipts)
}

/// Sorts ledger rows in write order. The clock may have been set back, so each row's `at` is raised to at least that of its
/// predecessors in the chain, and timestamps only order rows of different chains.
fn in_order(mut lines: Vec<LedgerRow>) -> Vec<LedgerRow> {
    lines.sort_by(|one, other| (&one.chain, one.seq).cmp(&(&other.chain, other.seq)));
    for chain in lines.chunk_by_mut(|one, other| one.chain == other.chain) {
        let mut latest = 0;
        for line in chain {
            latest = line.at.max(latest);
            line.at = latest;
        }
    }
    lines.sort_by_key(|line| line.at);
    lines
}

/// Returns whether the record was sent to `receiver` under a pseudonym, according to the `opaque` list in `body`, the JSON body
/// of a `received` ledger row.
fn is_opaque(body: &Value, receiver: &str) -> bool {
    body["opaque"].as_array().is_some_and(|receivers| receivers.iter().any(|slug| slug == receiver))
}

fn apply_received(holders: &mut Holders, event: &str, body: &Value) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    for to in body["to"].as_array().into_iter().flatten() {
        let (agreement, purpose) = (text(&to[1]), text(&to[2]));
        let (receiver, division) = (text(&to[0]), text(&body["division"]));
        let is_opaque = is_opaque(body, &receiver);
        holders.insert(receiver, Holder { event: event.to_owned(), division, agreement, purpose, is_opaque });
    }
    holders.retain(|receiver, _| body["withdrawn"].get(receiver).is_none());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_set_back_does_not_change_the_order() {
        let line = |(chain, seq, at): (&str, i64, i64)| {
            let [kind, event_id, system, bookdate, dataset, body, hash]: [String; 7] = Default::default();
            LedgerRow { chain: chain.to_owned(), seq, at, kind, event_id, system, bookdate, dataset, body, hash }
        };
        let by_time = [("b", 1, 5), ("a", 3, 10), ("a", 1, 20), ("a", 2, 30), ("b", 2, 40)];
        let references: Vec<String> = in_order(by_time.map(line).into()).iter().map(LedgerRow::proof).collect();
        assert_eq!(references, ["b#1", "a#1", "a#2", "a#3", "b#2"]);
    }
}
