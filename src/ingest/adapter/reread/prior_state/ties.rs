//! Resolves ties between a file's row and a latest version with the same sequence: which row produced that version, and when it
//! arrived. Applies when all later files are reread too.

use std::collections::BTreeSet;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{PriorState, RecordLookup, latest_event_ids};
use db::{Error, Store};
use ledger::{Kind, line};
use model::event::{EventId, Occurrence};

/// The latest version of a record, which a row that never arrived would override because both have the same sequence.
pub struct TiedVersion {
    pub object: String,
    pub event: EventId,
    /// The occurrences under which that row itself would have produced this version.
    pub row_occurrences: Vec<Occurrence>,
}

impl PriorState {
    /// Finds the `lookups` that never arrived and have the same sequence as the router's latest version, but different content.
    /// Returns each one's index in `lookups` and the event id of that latest version.
    pub async fn unreceived_ties(&self, store: &Store, lookups: &[RecordLookup<'_>]) -> Result<Vec<(usize, EventId)>, Error> {
        let mut ties = Vec::new();
        for (index, lookup) in lookups.iter().enumerate() {
            if self.tie(lookup).is_some_and(|last| !last.from_reread) && !self.has_arrived(lookup.first) {
                ties.push((index, lookup.object));
            }
        }
        let objects: Vec<&str> = ties.iter().map(|tie| tie.1).collect();
        let events = latest_event_ids(store, objects).await?;
        Ok(ties.into_iter().filter_map(|(index, object)| Some((index, EventId::from(events.get(object)?.as_str())))).collect())
    }

    /// Loads when the stored versions in `ties` arrived. A tie is a stored version with the same sequence as a reread row but
    /// different content.
    ///
    /// Versions that the reread row itself produced are skipped. After a mapping fix nearly every row has one, with a ledger
    /// entry for each full load that repeated it. The ledger archive is not queried, because it would be unpacked for every
    /// batch and may be unavailable.
    pub async fn load_tie_times(&mut self, store: &Store, ties: Vec<TiedVersion>) -> Result<(), Error> {
        if ties.is_empty() {
            return Ok(());
        }
        let occurrences: Vec<&str> = ties.iter().flat_map(|tie| &tie.row_occurrences).map(Occurrence::as_str).collect();
        let arrived: FxHashSet<String> =
            ledger::repository::arrival::with_arrival(store, &occurrences).await?.into_iter().collect();
        let mut objects = FxHashMap::default();
        for tie in ties {
            if !tie.row_occurrences.iter().any(|one| arrived.contains(one.as_str())) {
                objects.insert(tie.event.as_str().to_owned(), tie.object);
            }
        }
        let events: BTreeSet<String> = objects.keys().cloned().collect();
        let mut entries =
            if events.is_empty() { Vec::new() } else { line::stored(store, &events, line::may_contain_received).await? };
        entries.retain(|line| line.is(Kind::Received));
        self.load_arrival_times(store, &objects, entries).await
    }
}
