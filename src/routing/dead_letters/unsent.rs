//! Dead-letters records that the bus will never accept. The reconciliation, the ledger and `dead replay` treat them like
//! records that the router rejected. They do not block their keys.

use rustc_hash::FxHashSet;
use serde_json::json;

use super::{DeadLetter, State};
use db::{Error, Store};
use errors::Fault;
use ledger::{Entry, Kind, arrival, chain};
use model::event::{
    Event,
    cloud_event::{attributes_of, placeholder_event},
    in_groups,
};
use settings::keys::Keys;

/// Stores messages that the bus will never accept, each given as body and error, as rejected dead letters. Also counts them for
/// reconciliation and writes the audit ledger, in one new transaction. An event that reconciliation has already counted is
/// skipped.
pub async fn reject(store: &Store, keys: &Keys, records: Vec<(&[u8], Fault)>) -> Result<(), Error> {
    let events: Vec<Event> =
        records.iter().map(|(body, _)| attributes_of(body).unwrap_or_else(|| placeholder_event(body))).collect();
    let mut tx = store.begin().await?;
    let mut inserted: FxHashSet<String> = arrival::count_rejected(&mut tx, &events).await?.into_iter().collect();
    let (mut dead_letters, mut entries) = (Vec::new(), Vec::new());
    for (event, (body, fault)) in events.iter().zip(records) {
        if inserted.remove(event.occurrence.as_str()) {
            entries.extend(rejection_entries(event, &fault));
            dead_letters.push(DeadLetter::of_event(event, "route", "", State::Rejected, vec![fault], body));
        }
    }
    super::file(&mut tx, keys, &dead_letters).await?;
    chain::append_shared(&keys.ledger, &mut tx, "unsent", &entries).await?;
    tx.commit().await
}

fn rejection_entries(event: &Event, fault: &Fault) -> [Entry; 2] {
    let (occurrence, subject) = (event.occurrence.as_str(), in_groups(&event.subject));
    let mut received =
        json!({ "division": event.division, "occurrence": occurrence, "persons": [], "subject": subject, "to": [] });
    if let Some(backfill) = &event.backfill {
        received["backfill"] = backfill.as_str().into();
    }
    let rejected = json!({ "codes": [fault.code.to_string()], "occurrence": occurrence });
    [Entry::of(Kind::Received, event, received), Entry::of(Kind::Rejected, event, rejected)]
}
