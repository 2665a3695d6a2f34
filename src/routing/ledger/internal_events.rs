//! Accounts for events that the hub itself sends to receivers. They have no source and bypass the router, but are reconciled
//! like any record.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{outstanding, source_counts};
use db::{Error, Tx};
use model::event::Event;

/// An event that the hub published directly to its receivers' queues.
pub struct InternalEvent<'a> {
    pub event: &'a Event,
    pub receivers: Vec<&'a str>,
    /// Keys of the persons that it names.
    pub persons: Vec<&'a str>,
}

/// Counts internal events for reconciliation, once per occurrence, and links them to their persons. Call it in the
/// transaction that marks them as published.
pub async fn count(tx: &mut Tx, events: &[InternalEvent<'_>]) -> Result<(), Error> {
    let unique: BTreeMap<&str, &InternalEvent<'_>> =
        events.iter().map(|internal| (internal.event.occurrence.as_str(), internal)).collect();
    if unique.is_empty() {
        return Ok(());
    }
    let row = |internal: &&InternalEvent<'_>| {
        let event = internal.event;
        json!([event.occurrence, event.system().as_str(), event.bookdate, internal.receivers.len()])
    };
    // Sorted in the order that [`super::arrival`] requires.
    let rows: Vec<Value> = unique.values().map(row).collect();
    let sql = "INSERT INTO arrival (occurrence, system, bookdate, state, open, parked) \
               SELECT value ->> 0, value ->> 1, value ->> 2, 'dispatched', CAST(value ->> 3 AS BIGINT), 0 FROM {rows} WHERE true \
               ON CONFLICT (occurrence) DO UPDATE SET state = excluded.state, open = arrival.open + excluded.open";
    tx.execute(sql, &[Value::Array(rows).to_string().into()]).await?;
    let increments = unique.values().flat_map(|internal| internal.receivers.iter().map(|receiver| (*receiver, 1)));
    outstanding::add(tx, &increments.collect::<Vec<_>>()).await?;
    let mut days: BTreeMap<(String, &str), i64> = BTreeMap::new();
    for internal in unique.values() {
        *days.entry((internal.event.system().as_str().to_owned(), internal.event.bookdate.as_str())).or_default() += 1;
    }
    for ((system, day), records) in &days {
        source_counts::add(tx, system, day, (*records, 0)).await?;
    }
    let named = unique
        .values()
        .flat_map(|internal| internal.persons.iter().map(|person| (*person, internal.event.id.as_str())))
        .collect();
    name_persons(tx, named).await
}

/// Stores `(person key, event id)` pairs, using the keys that the receivers get.
async fn name_persons(tx: &mut Tx, mut named: BTreeSet<(&str, &str)>) -> Result<(), Error> {
    named.retain(|(person, _)| !person.is_empty());
    if named.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO person_event (person_key, event_id) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [db::Arg::rows(named)]).await
}
