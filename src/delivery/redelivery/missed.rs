//! Finds deliveries that are in the ledger but have neither a receipt nor a dead letter.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::repository;
use db::Error;
use ledger::{Kind, holders, line::LedgerRow};
use model::event::{DeliveryId, Event, Occurrence, PartitionKey, SubscriptionId, without_groups};
use runtime::Hub;

/// A record that was routed to a receiver and never arrived.
pub(super) struct MissedDelivery {
    pub(super) to: String,
    /// The purpose under which the record was routed.
    pub(super) purpose: String,
    pub(super) delivery: DeliveryId,
    pub(super) object: String,
    /// A stub event with the attributes that the ledger has, without the record's content.
    pub(super) stub: Event,
    /// Whether it withdraws the receiver's copy, regardless of the object's current state.
    pub(super) withdraws: bool,
    /// Whether it was sent under a pseudonym.
    pub(super) is_opaque: bool,
    /// Whether it deletes the old subject of a record that moved to a pseudonym. No later version replaces such a delete.
    pub(super) is_rekey: bool,
    /// The dispute that caused this withdrawal.
    pub(super) dispute: Option<String>,
}

/// Finds lost deliveries in a `page` of the audit log: those that were routed but have neither a receipt nor a dead letter.
/// Checks only receivers with a positive count in `missing`. `is_settled(receiver, routing time)` must return `false` for a
/// delivery that may still be queued, which is then skipped.
pub(super) async fn missed(
    hub: &Hub,
    page: &[LedgerRow],
    missing: &BTreeMap<String, i64>,
    is_settled: impl Fn(&str, i64) -> bool,
) -> Result<Vec<MissedDelivery>, Error> {
    let mut missed = Vec::new();
    for entry in page.iter().filter(|entry| entry.is(Kind::Received)) {
        let body = entry.body_json();
        for to in receivers(&body).filter(|to| missing.get(*to).is_some_and(|left| *left > 0) && is_settled(to, entry.at)) {
            missed.push(from_entry(entry, &body, to));
        }
    }
    if missed.is_empty() {
        return Ok(missed);
    }
    let ids = missed.iter().map(|one| (&one.delivery, &one.stub.id)).collect::<Vec<_>>();
    let settled = repository::settled_deliveries(&hub.store, &ids).await?;
    missed.retain(|one| !settled.contains(&one.delivery, &one.stub.occurrence, &one.to));
    Ok(missed)
}

/// Fills in each missed delivery's schema, the id of its record (`object`) and its partition key, which the audit log entry
/// does not contain.
pub(super) async fn resolve_objects(hub: &Hub, missed: &mut [MissedDelivery]) -> Result<(), Error> {
    let mut keys = Vec::new();
    for MissedDelivery { stub: stands, .. } in &*missed {
        keys.push([stands.id.as_str(), stands.system_name(), stands.dataset_name(), stands.subject.as_str()]);
    }
    let schemas = hub.object_schemas(&keys).await?;
    for (one, schema) in missed.iter_mut().zip(schemas) {
        one.stub.dataschema = schema;
        one.object = one.stub.object_id();
        one.stub.partitionkey = PartitionKey::new(one.object.as_str());
    }
    Ok(())
}

pub(super) fn receivers(body: &Value) -> impl Iterator<Item = &str> {
    body["to"].as_array().into_iter().flatten().filter_map(|to| to[0].as_str())
}

fn from_entry(entry: &LedgerRow, body: &Value, to: &str) -> MissedDelivery {
    let text = |name: &str| body[name].as_str().unwrap_or_default();
    let (system, dataset, subject) = (&entry.system, &entry.dataset, without_groups(text("subject")));
    let occurrence = Occurrence::from(text("occurrence"));
    let delivery = DeliveryId::derive(&occurrence, &SubscriptionId::from(to));
    let event = Event::new(system, entry.event_id.as_str().into(), dataset, json!({}));
    let stub = Event {
        subject,
        division: text("division").to_owned(),
        occurrence,
        bookdate: entry.bookdate.clone(),
        backfill: body["backfill"].as_str().map(str::to_owned),
        ..event
    };
    let withdraws = body["withdraws"].is_string() || body["withdrawn"][to].is_string();
    let dispute = body["dispute"].as_str().map(str::to_owned);
    let route = body["to"].as_array().into_iter().flatten().find(|route| route[0] == to);
    let purpose = route.and_then(|route| route[2].as_str()).unwrap_or_default().to_owned();
    let (is_opaque, is_rekey) = (holders::is_opaque(body, to), body["rekey"] == true);
    MissedDelivery { to: to.to_owned(), purpose, delivery, object: String::new(), stub, withdraws, is_opaque, is_rekey, dispute }
}
