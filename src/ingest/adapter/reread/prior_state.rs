//! Loads the stored state of a batch's records: arrivals, latest versions and dead letters.

mod rejected;

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::classified::Item;
use crate::repository::rereads::{self, RecordTrace};
use db::{Error, Store};
use rejected::Rejected;
use settings::keys::Keys;
use versions::{decide::StoredVersion, repository::objects};

/// The stored state of the records and rows of a batch.
#[derive(Default)]
pub struct PriorState {
    /// The occurrences that a router has counted.
    pub arrived: FxHashSet<String>,
    /// Occurrences that a receiver already has but no router committed, each with its book date. A backup can contain them.
    pub half_routed: FxHashMap<String, String>,
    /// The latest version of each record, by record id.
    pub versions: FxHashMap<String, StoredVersion>,
    /// The ids of records whose latest version is stored only as a hash.
    pub hash_only: FxHashSet<String>,
    /// The ids of events that tie with their record's latest version, and were the latest before it.
    pub replaced_events: BTreeSet<String>,
    /// The ids of events that are parked at a router, or were discarded there.
    pub parked_events: FxHashSet<String>,
    /// The ids of payments whose only version is their payment line.
    pub awaiting_answer: FxHashSet<String>,
    pub rejected: Rejected,
    /// The book date of each row's open dead letter, by its id.
    pub dead_letters: FxHashMap<String, String>,
}

impl PriorState {
    /// Loads the state of `items`. `rows` are the ids that dead letters of the batch's source rows would have.
    pub async fn look_up(store: &Store, keys: &Keys, items: &[Item], rows: &[&str]) -> Result<Self, Error> {
        let dead_letters = dead_letters::repository::rejected_source_rows(store, rows).await?;
        let mut prior =
            Self { dead_letters: dead_letters.into_iter().map(|row| (row.id, row.bookdate)).collect(), ..Self::default() };
        let mut rejected = FxHashSet::default();
        let ids = items.iter().map(|item| (&item.first, &item.event.occurrence, &item.object, &item.event.partitionkey));
        for trace in rereads::record_traces(store, ids.collect()).await? {
            match trace {
                RecordTrace::Arrived { occurrence } => drop(prior.arrived.insert(occurrence)),
                RecordTrace::Early { occurrence, bookdate } => drop(prior.half_routed.insert(occurrence, bookdate)),
                RecordTrace::Rejected { partition } => drop(rejected.insert(partition)),
                RecordTrace::Routed { object, stored, is_hash_only } => {
                    prior.hash_only.extend(is_hash_only.then(|| object.clone()));
                    prior.versions.insert(object, stored);
                }
            }
        }
        if !rejected.is_empty() {
            let objects: FxHashSet<&str> = items.iter().map(|item| item.object.as_str()).collect();
            prior.rejected = Rejected::look_up(store, keys, &rejected, &objects).await?;
        }
        prior.look_up_differing(store, items).await?;
        Ok(prior)
    }

    /// Loads the state that matters only for the few records that differ from their latest version.
    async fn look_up_differing(&mut self, store: &Store, items: &[Item]) -> Result<(), Error> {
        let (mut events, mut ties, mut answers) = (Vec::new(), Vec::new(), Vec::new());
        for Item { event, object, .. } in items {
            match self.versions.get(object) {
                Some(stored) if stored.is_repeated_by(event) => continue,
                Some(stored) if stored.version.source_time == event.sequence => ties.push((object, &event.id)),
                Some(_) if event.is_bank_answer() => answers.push(object.as_str()),
                _ => {}
            }
            events.push(event.id.as_str());
        }
        if !events.is_empty() {
            let attempts = dead_letters::repository::routing_attempts(store, &events).await?;
            self.parked_events.extend(attempts.into_iter().filter(|one| !one.is_replayed_or_rejected).map(|one| one.event_id));
        }
        if !ties.is_empty() {
            self.replaced_events = objects::events_in_history(store, &ties).await?;
        }
        if !answers.is_empty() {
            self.awaiting_answer.extend(objects::payments_awaiting_answer(store, &answers).await?);
        }
        Ok(())
    }
}
