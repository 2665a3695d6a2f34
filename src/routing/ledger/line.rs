//! Reads ledger rows from both the database and the archive.

use std::collections::BTreeSet;

use crate::{Kind, archive, pack_index, repository};
use db::{Error, Store};

pub use crate::row::LedgerRow;

/// Returns all audit ledger rows with these event IDs, from the database and the archive, oldest first.
///
/// # Errors
/// The database failed, or a relevant part of the archive cannot be read.
pub async fn of<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<LedgerRow>, Error> {
    in_chains(store, events.into_iter().map(|event| event.as_ref().to_owned()).collect(), |_| true).await
}

/// Returns the ledger rows with these event IDs from the database, ignoring the archive. Packs (many entries compressed into
/// one row) are searched only in the chains whose name `chains` accepts.
///
/// # Errors
/// The database failed, or a relevant pack was modified.
pub async fn stored(store: &Store, events: &BTreeSet<String>, chains: fn(&str) -> bool) -> Result<Vec<LedgerRow>, Error> {
    let mut lines = repository::chains::rows_of_events(store, events).await?;
    lines.extend(pack_index::lines(store, events, chains).await?);
    Ok(lines)
}

async fn in_chains(store: &Store, events: BTreeSet<String>, chains: fn(&str) -> bool) -> Result<Vec<LedgerRow>, Error> {
    if events.is_empty() {
        return Ok(Vec::new());
    }
    let mut lines = stored(store, &events, chains).await?;
    lines.extend(archive::of_events(store, events).await?);
    lines.sort_by(|one, other| (one.at, &one.chain, one.seq).cmp(&(other.at, &other.chain, other.seq)));
    // While a part is being archived, its rows are in both places.
    lines.dedup_by(|one, other| one.chain == other.chain && one.seq == other.seq);
    Ok(lines)
}

/// Returns whether the ledger chain with this name can contain the router's `received` entries. Only the `deliver.*` chains
/// cannot.
fn may_contain_received(chain: &str) -> bool {
    !chain.starts_with("deliver.")
}

/// Returns the router's `received` ledger entries for these event IDs, oldest first. They name the partners that each event was
/// routed to and the persons it concerns.
///
/// # Errors
/// As for [`of`].
pub async fn received<S: AsRef<str>>(store: &Store, events: impl IntoIterator<Item = S>) -> Result<Vec<LedgerRow>, Error> {
    let events = events.into_iter().map(|event| event.as_ref().to_owned()).collect();
    let mut lines = in_chains(store, events, may_contain_received).await?;
    lines.retain(|line| line.is(Kind::Received));
    Ok(lines)
}

/// Returns the ledger rows of all events about the persons with these `keys` (the hub's person IDs), as (person key, row),
/// oldest first.
///
/// # Errors
/// As for [`of`].
pub async fn of_persons<S: AsRef<str>>(
    store: &Store,
    keys: impl IntoIterator<Item = S>,
) -> Result<Vec<(String, LedgerRow)>, Error> {
    let person_keys: Vec<String> = keys.into_iter().map(|key| key.as_ref().to_owned()).collect();
    let mentions = repository::arrival::mentions_of_persons(store, &person_keys).await?;
    let keys = mentions.into_iter().map(|mention| (mention.event_id, mention.person_key)).collect();
    with_person_keys(store, keys).await
}

/// Given pairs of event id and person key (the hub's ID of a person), returns the events' ledger rows as (person key, row),
/// oldest first. A row is repeated for each person of its event.
///
/// # Errors
/// As for [`of`].
pub async fn with_person_keys(store: &Store, mut keys: Vec<(String, String)>) -> Result<Vec<(String, LedgerRow)>, Error> {
    keys.sort();
    keys.dedup();
    let lines = of(store, keys.iter().map(|(event, _)| event)).await?;
    let named = |line: LedgerRow| {
        let first = keys.partition_point(|(event, _)| *event < line.event_id);
        let matching: Vec<_> = keys[first..].iter().take_while(|(event, _)| *event == line.event_id).collect();
        matching.into_iter().map(|(_, key)| (key.clone(), line.clone())).collect::<Vec<_>>()
    };
    Ok(lines.into_iter().flat_map(named).collect())
}
