//! Accounts for events that the hub itself sends to receivers. They have no source and bypass the router, but are reconciled
//! like any record.

use std::collections::BTreeMap;

use crate::{repository::arrival, source_counts};
use db::{Error, Tx};
use model::event::Event;

/// An event that the hub published directly to its receivers' queues.
pub struct InternalEvent<'a> {
    pub event: &'a Event,
    pub receivers: Vec<&'a str>,
    /// Keys of the persons that it names.
    pub persons: Vec<&'a str>,
}

/// Adds events that the hub itself sent to partners to the reconciliation totals. Events with the same occurrence ID in
/// `events` count once. It also indexes them under the persons they name. Call it in the transaction that adds them to the
/// outbox.
pub async fn count(tx: &mut Tx, events: &[InternalEvent<'_>]) -> Result<(), Error> {
    let unique: BTreeMap<&str, &InternalEvent<'_>> =
        events.iter().map(|internal| (internal.event.occurrence.as_str(), internal)).collect();
    if unique.is_empty() {
        return Ok(());
    }
    let counts: Vec<_> = unique.values().map(|internal| (internal.event, internal.receivers.len())).collect();
    arrival::count_internal(tx, &counts).await?;
    let mut days: BTreeMap<(String, &str), i64> = BTreeMap::new();
    for internal in unique.values() {
        *days.entry((internal.event.system().as_str().to_owned(), internal.event.bookdate.as_str())).or_default() += 1;
    }
    for ((system, day), records) in &days {
        source_counts::add(tx, system, day, *records, 0).await?;
    }
    let named = unique
        .values()
        .flat_map(|internal| internal.persons.iter().map(|person| (*person, internal.event.id.as_str())))
        .collect();
    arrival::name_persons(tx, named).await
}
