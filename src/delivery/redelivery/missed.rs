//! Deliveries that the ledger tells of and nobody answered for.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use db::Error;
use ledger::{Kind, holders, line::LedgerRow};
use model::event::{DeliveryId, Event, Occurrence, PartitionKey, SubscriptionId, without_groups};
use runtime::Hub;

/// A record that went to a receiver and did not get there.
pub(super) struct Missed {
    pub(super) to: String,
    /// For which it went there.
    pub(super) purpose: String,
    pub(super) delivery: DeliveryId,
    pub(super) object: String,
    /// What is known of it without a copy.
    pub(super) stands: Event,
    /// It takes back what its receiver has, whatever the object says now.
    pub(super) withdraws: bool,
    /// Whether it went under a pseudonym.
    pub(super) is_opaque: bool,
    /// Whether it deletes the old subject of a record that moved to a pseudonym. No later version replaces such a delete.
    pub(super) is_rekey: bool,
    /// The dispute whose withdrawal it is.
    pub(super) dispute: Option<String>,
}

/// The deliveries on a page of the ledger of which there is neither a receipt nor a dead letter.
pub(super) async fn missed(
    hub: &Hub,
    page: &[LedgerRow],
    missing: &BTreeMap<String, i64>,
    is_settled: impl Fn(&str, i64) -> bool,
) -> Result<Vec<Missed>, Error> {
    let mut missed = Vec::new();
    for line in page.iter().filter(|line| line.is(Kind::Received)) {
        let body = line.body_json();
        for to in receivers(&body).filter(|to| missing.get(*to).is_some_and(|left| *left > 0) && is_settled(to, line.at)) {
            missed.push(one(line, &body, to));
        }
    }
    if missed.is_empty() {
        return Ok(missed);
    }
    let asked: Value = missed.iter().map(|one| json!([one.delivery, one.stands.id])).collect();
    let sql = "SELECT delivery_id, '' FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) \
               UNION ALL SELECT occurrence, subscription FROM dead WHERE event_id IN (SELECT value ->> 1 FROM {rows}) \
               AND COALESCE(stage = 'deliver', FALSE)";
    let known = hub.store.read(sql, &[(&asked).into()]).await?;
    let known: BTreeSet<(String, String)> = known.iter().map(|row| (row.text(0), row.text(1))).collect();
    missed.retain(|one| {
        let (delivery, occurrence) = (one.delivery.as_str().to_owned(), one.stands.occurrence.as_str().to_owned());
        !known.contains(&(delivery, String::new())) && !known.contains(&(occurrence, one.to.clone()))
    });
    Ok(missed)
}

/// Gives each its object, and the schema that names it.
pub(super) async fn name(hub: &Hub, missed: &mut [Missed]) -> Result<(), Error> {
    let mut said = Vec::new();
    for Missed { stands, .. } in &*missed {
        said.push([stands.id.as_str(), stands.system_name(), stands.dataset_name(), stands.subject.as_str()]);
    }
    let schemas = hub.object_schemas(&said).await?;
    for (one, schema) in missed.iter_mut().zip(schemas) {
        one.stands.dataschema = schema;
        one.object = one.stands.object_id();
        one.stands.partitionkey = PartitionKey::new(one.object.as_str());
    }
    Ok(())
}

pub(super) fn receivers(body: &Value) -> impl Iterator<Item = &str> {
    body["to"].as_array().into_iter().flatten().filter_map(|to| to[0].as_str())
}

fn one(line: &LedgerRow, body: &Value, to: &str) -> Missed {
    let text = |name: &str| body[name].as_str().unwrap_or_default();
    let (system, dataset, subject) = (&line.system, &line.dataset, without_groups(text("subject")));
    let occurrence = Occurrence::from(text("occurrence"));
    let delivery = DeliveryId::derive(&occurrence, &SubscriptionId::from(to));
    let event = Event::new(system, line.event_id.as_str().into(), dataset, json!({}));
    let stands = Event {
        subject,
        division: text("division").to_owned(),
        occurrence,
        bookdate: line.bookdate.clone(),
        backfill: body["backfill"].as_str().map(str::to_owned),
        ..event
    };
    let withdraws = body["withdraws"].is_string() || body["withdrawn"][to].is_string();
    let dispute = body["dispute"].as_str().map(str::to_owned);
    let went = body["to"].as_array().into_iter().flatten().find(|went| went[0] == to);
    let purpose = went.and_then(|went| went[2].as_str()).unwrap_or_default().to_owned();
    let (is_opaque, is_rekey) = (holders::is_opaque(body, to), body["rekey"] == true);
    Missed { to: to.to_owned(), purpose, delivery, object: String::new(), stands, withdraws, is_opaque, is_rekey, dispute }
}
