//! Loads the stored state of a batch's records: arrivals, latest versions and dead letters.

mod rejected;
pub(super) mod ties;

use rustc_hash::{FxHashMap, FxHashSet};

use super::classify::{LatestVersion, RereadAction};
use crate::repository::rereads::{self, RecordIds, RecordTrace};
use db::{Error, Store};
use ledger::line;
use model::event::{Event, EventId, Occurrence};
use rejected::Rejected;
use settings::keys::Keys;
use versions::latest;

/// An order key stored with a counted record is at least this large. Smaller stored values are timestamps in milliseconds.
const MIN_ORDER_KEY: i64 = 1_000_000_000_000_000;

/// A record to look up: its occurrence at the original read, and the event that it maps to now.
pub struct RecordLookup<'a> {
    pub first: &'a str,
    pub event: &'a Event,
    pub object: &'a str,
    /// Later versions may not follow this row in the reread, because it comes from a dead letter or from a superseded file.
    pub is_out_of_order: bool,
}

/// The dead letter of a row.
pub struct RowDeadLetter {
    pub bookdate: String,
    /// When the row arrived, in nanoseconds since 1970.
    pub order_key: i64,
}

/// The stored state of the records and rows of a batch.
#[derive(Default)]
pub struct PriorState {
    arrived: FxHashSet<String>,
    /// Occurrences that a lane has counted but no router has, each with its book date.
    early: FxHashMap<String, String>,
    versions: FxHashMap<String, LatestVersion>,
    /// The ids of records with a version that is deferred until the end of this reread, each with the time when that version's
    /// file was first read.
    deferred: FxHashMap<String, i64>,
    pub rejected: Rejected,
    /// The event id and occurrences of the latest version, by record id, for records where two versions have the same sequence.
    latest_occurrences: FxHashMap<String, (EventId, Vec<String>)>,
    /// The order key of the latest version: when it was last published or, if that is unknown, received.
    order_keys: FxHashMap<String, i64>,
    /// Open dead letters of rows, by id.
    pub dead_letters: FxHashMap<String, RowDeadLetter>,
    /// Payments whose only version is their payment line.
    pub awaiting_answer: FxHashSet<String>,
}

/// Returns the occurrence (the id of one arrival of an event) in a ledger entry's body, or `None` if the body has none.
pub fn occurrence_of(line: &line::LedgerRow) -> Option<String> {
    line.body_json()["occurrence"].as_str().map(str::to_owned)
}

/// Maps each record id in `objects` to the event id of that record's latest version. Records without a stored version are left
/// out.
async fn latest_event_ids(store: &Store, objects: Vec<&str>) -> Result<FxHashMap<String, String>, Error> {
    if objects.is_empty() {
        return Ok(FxHashMap::default());
    }
    let events = versions::repository::objects::latest_events(store, &objects).await?;
    Ok(events.into_iter().map(|latest| (latest.object_id, latest.event_id)).collect())
}

impl PriorState {
    /// Loads from the database whether each record in `lookups` has arrived before, its latest version and its dead letters.
    /// `rows` are the ids that dead letters of the batch's source rows would have.
    pub async fn look_up(
        store: &Store,
        keys: &Keys,
        reread_id: &str,
        lookups: &[RecordLookup<'_>],
        rows: impl Iterator<Item = &str>,
    ) -> Result<Self, Error> {
        let mut prior = Self::default();
        prior.load_dead_letters(store, rows).await?;
        let ids = lookups.iter().map(|lookup| RecordIds {
            first_occurrence: lookup.first,
            occurrence: lookup.event.occurrence.as_str(),
            object: lookup.object,
            partition: lookup.event.partitionkey.as_str(),
        });
        let ids: Vec<RecordIds<'_>> = ids.collect();
        let mut rejected = FxHashSet::default();
        for trace in rereads::record_traces(store, reread_id, &ids).await? {
            match trace {
                RecordTrace::Arrived { occurrence } => drop(prior.arrived.insert(occurrence)),
                RecordTrace::Early { occurrence, bookdate } => drop(prior.early.insert(occurrence, bookdate)),
                RecordTrace::Rejected { partition } => drop(rejected.insert(partition)),
                RecordTrace::Routed { object, content_key, sequence, area, is_hash_only: hash_only } => {
                    prior.keep_newer(object, LatestVersion { content_key, sequence, at: 0, from_reread: false, hash_only, area });
                }
                RecordTrace::Reread { object, content_key, sequence, read_at: at, has_deferred } => {
                    if has_deferred {
                        prior.deferred.insert(object.clone(), at);
                    }
                    prior.keep_newer(
                        object,
                        LatestVersion { content_key, sequence, at, from_reread: true, hash_only: false, area: 0 },
                    );
                }
            }
        }
        prior.load_failed_replays(store, lookups).await?;
        if !rejected.is_empty() {
            let objects: FxHashSet<&str> = lookups.iter().map(|lookup| lookup.object).collect();
            prior.rejected = Rejected::look_up(store, keys, &rejected, &objects).await?;
        }
        // These versions are ordered only by arrival. Check the archive too, or one whose arrival row has expired would count as
        // the later version.
        let unordered = lookups.iter().filter(|lookup| prior.tie(lookup).is_some() || prior.is_early_answer(lookup));
        let not_arrived = unordered
            .filter(|lookup| !prior.has_arrived(lookup.first))
            .map(|lookup| lookup.event.id.as_str().to_owned())
            .collect();
        prior.arrived.extend(line::archived_occurrences(store, not_arrived).await?);
        let out_of_order = lookups
            .iter()
            .filter(|lookup| lookup.is_out_of_order && prior.tie(lookup).is_some())
            .map(|lookup| lookup.object)
            .collect();
        let events = latest_event_ids(store, out_of_order).await?;
        let objects: FxHashMap<String, String> = events.into_iter().map(|(object, event)| (event, object)).collect();
        let entries = line::received(store, objects.keys()).await?;
        prior.load_arrival_times(store, &objects, entries).await?;
        Ok(prior)
    }

    /// Marks a record in `lookups` as having reached the hub if its dead letter was replayed and failed again, even if it was
    /// then discarded. Otherwise the record would seem to be missing, because a replay removes its first occurrence from the
    /// `arrival` table.
    async fn load_failed_replays(&mut self, store: &Store, lookups: &[RecordLookup<'_>]) -> Result<(), Error> {
        let not_arrived: Vec<&str> =
            lookups.iter().filter(|lookup| !self.has_arrived(lookup.first)).map(|lookup| lookup.event.id.as_str()).collect();
        if not_arrived.is_empty() {
            return Ok(());
        }
        let attempts = dead_letters::repository::routing_attempts(store, &not_arrived).await?;
        let failed = attempts.iter().filter(|attempt| !attempt.is_replayed_or_rejected);
        let failed: FxHashSet<&str> = failed.map(|attempt| attempt.event_id.as_str()).collect();
        let arrived = attempts.iter().filter(|attempt| failed.contains(attempt.event_id.as_str()));
        self.arrived.extend(arrived.map(|attempt| attempt.occurrence.clone()));
        Ok(())
    }

    /// Returns the record's stored latest version if that version has the same sequence as the reread event but different
    /// content. Otherwise returns `None`.
    fn tie(&self, lookup: &RecordLookup<'_>) -> Option<&LatestVersion> {
        self.latest_version(lookup.object)
            .filter(|last| last.sequence == lookup.event.sequence && !last.is_repeated_by(lookup.event))
    }

    /// Returns whether the record is a bank's response to a payment and is dated before that payment's latest stored version.
    /// The router may still order it after that version.
    fn is_early_answer(&self, lookup: &RecordLookup<'_>) -> bool {
        lookup.event.is_bank_answer()
            && self.latest_version(lookup.object).is_some_and(|last| last.sequence > lookup.event.sequence)
    }

    /// Keeps the rows of a file first read at `read_at` (Unix milliseconds) from overriding versions in later files. If this
    /// reread has held back a version from a later file, that version is treated as already published. This is needed because
    /// source objects are reread one at a time, not in file order.
    pub fn apply_later_deferred(&mut self, read_at: i64) {
        for (object, at) in self.deferred.iter().filter(|(_, at)| **at > read_at) {
            if let Some(version) = self.versions.get_mut(object) {
                *version = LatestVersion { sequence: version.sequence, at: *at, from_reread: true, ..LatestVersion::default() };
            }
        }
    }

    /// Loads when each record's latest version arrived at the hub, and its sort key in row order. The times come from
    /// `entries`, the audit log's `received` entries. A version without a stored sort key uses its arrival time instead.
    /// `objects` maps event ids to record ids.
    async fn load_arrival_times(
        &mut self,
        store: &Store,
        objects: &FxHashMap<String, String>,
        entries: Vec<line::LedgerRow>,
    ) -> Result<(), Error> {
        if entries.is_empty() {
            return Ok(());
        }
        let occurrences: Vec<String> = entries.iter().filter_map(occurrence_of).collect();
        let counted = ledger::repository::arrival::counted_order_keys(store, &occurrences, MIN_ORDER_KEY).await?;
        let order_keys: FxHashMap<String, i64> = counted.into_iter().collect();
        for line in entries {
            let Some(object) = objects.get(&line.event_id) else { continue };
            if let Some(version) = self.versions.get_mut(object).filter(|version| !version.from_reread) {
                version.at = version.at.max(line.at);
                let arrivals =
                    self.latest_occurrences.entry(object.clone()).or_insert_with(|| (line.event_id.as_str().into(), Vec::new()));
                let (occurrence, received_at) = (occurrence_of(&line), line.at.saturating_mul(1_000_000));
                let order_key = occurrence.as_ref().and_then(|one| order_keys.get(one)).copied().unwrap_or(received_at);
                arrivals.1.extend(occurrence);
                let last = self.order_keys.entry(object.clone()).or_default();
                *last = order_key.max(*last);
            }
        }
        Ok(())
    }

    /// Returns whether the latest version of the record with id `object` arrived after `order_key` (nanoseconds since 1970). A
    /// version from this reread gives `false`. This breaks the tie between that version and a dead-lettered row with the same
    /// sequence (version number).
    pub fn arrived_after(&self, object: &str, order_key: i64) -> bool {
        self.latest_version(object).is_some_and(|last| !last.from_reread)
            && self.order_keys.get(object).is_some_and(|last| *last > order_key)
    }

    /// Whether a given source row produced the latest version of the record with id `object`. `occurrences_of` returns the
    /// occurrences (arrival ids) that the row would have given an event. A version published by this reread gives `false`.
    pub fn arrived_as(&self, object: &str, occurrences_of: impl Fn(&EventId) -> Vec<Occurrence>) -> bool {
        let Some((event, arrivals)) =
            self.latest_occurrences.get(object).filter(|_| self.latest_version(object).is_some_and(|last| !last.from_reread))
        else {
            return false;
        };
        occurrences_of(event).iter().any(|one| arrivals.iter().any(|arrivals| arrivals == one.as_str()))
    }

    /// Remembers `version` as the latest version of the record with id `object`, unless a newer version is already known. At
    /// equal sequences, a version that this reread published wins, because it may not have reached the router yet.
    fn keep_newer(&mut self, object: String, version: LatestVersion) {
        let version = LatestVersion { content_key: latest::strip_redelivery_marker(&version.content_key).to_owned(), ..version };
        let newer = |previous: &LatestVersion| {
            version.sequence > previous.sequence || (version.sequence == previous.sequence && version.from_reread)
        };
        if !version.content_key.is_empty() && self.versions.get(&object).is_none_or(newer) {
            self.versions.insert(object, version);
        }
    }

    async fn load_dead_letters(&mut self, store: &Store, ids: impl Iterator<Item = &str>) -> Result<(), Error> {
        let ids: Vec<&str> = ids.collect();
        let found = dead_letters::repository::rejected_source_rows(store, &ids).await?;
        self.dead_letters =
            found.into_iter().map(|row| (row.id, RowDeadLetter { bookdate: row.bookdate, order_key: row.ordinal })).collect();
        Ok(())
    }

    /// Remembers in memory that `event` was published or deferred for the record with id `object`, so that later rows of the
    /// batch are compared with it. `at` is when the row's file was first read.
    pub fn apply_action(&mut self, object: &str, event: &Event, action: RereadAction, at: i64) {
        match action {
            RereadAction::Publish => {
                let version = LatestVersion {
                    sequence: event.sequence,
                    content_key: event.content_key(),
                    from_reread: true,
                    at,
                    hash_only: false,
                    area: event.area(),
                };
                self.versions.insert(object.to_owned(), version);
            }
            RereadAction::Defer => drop(self.deferred.insert(object.to_owned(), at)),
            RereadAction::Skip | RereadAction::PublishLate | RereadAction::AlreadyPublished => {}
        }
    }

    /// Whether a version of the record with id `object` is held back until the end of this reread.
    pub fn is_deferred(&self, object: &str) -> bool {
        self.deferred.contains_key(object)
    }

    pub fn has_arrived(&self, occurrence: &str) -> bool {
        self.arrived.contains(occurrence)
    }

    /// Returns the reconciliation day of a half-routed record: one that a receiver already has, but whose routing was never
    /// committed. `occurrence` is the id of the record's arrival. Returns `None` for any other record. After a database
    /// restore, no router will commit it.
    pub fn half_routed(&self, occurrence: &str) -> Option<&String> {
        self.early.get(occurrence)
    }

    /// Returns the latest known version of the record with id `object`, or `None` if the record has no version.
    pub fn latest_version(&self, object: &str) -> Option<&LatestVersion> {
        self.versions.get(object)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use std::sync::Arc;

    use super::*;
    use model::{clock, event::cloud_event::placeholder_event};

    /// The audit must not report such a record as missing, and a reread must not deliver it.
    #[tokio::test]
    async fn record_discarded_after_a_replay_counts_as_arrived() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let event = placeholder_event(b"");
        let object = event.object_id();
        let lookups =
            ["first", "elsewhere"].map(|first| RecordLookup { first, event: &event, object: &object, is_out_of_order: false });
        let sql = "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
                   faults, body, at, note, place) VALUES ($1, $2, 'route', '', '', $3, $1, '', '', '', '', '', '', 1, '', 1)";
        for (occurrence, state, has_arrived) in [("first", "replayed", false), ("replay", "discarded", true)] {
            store.write(sql, &[occurrence.into(), state.into(), event.id.as_str().into()]).await.unwrap();
            let prior = PriorState::look_up(&store, &keys, "reading", &lookups, std::iter::empty()).await.unwrap();
            assert_eq!((prior.has_arrived("first"), prior.has_arrived("elsewhere")), (has_arrived, false), "{state}");
        }
    }

    /// After `retention.receipts`, a return that the bank has corrected must not become the latest version again.
    #[tokio::test]
    async fn archived_early_bank_answer_counts_as_arrived() {
        use ledger::{Entry, Kind, archive, chain::Chain};
        let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::dry_run());
        let store = Store::scratch(dir.path()).await.unwrap().with_archive(Arc::new(archive::Folder(dir.path().join("archive"))));
        let event = Event::new(
            "toy",
            placeholder_event(b"").id,
            "assistance-payment",
            json!({ "status": "RETURNED", "return_code": "1001" }),
        );
        let (mut chain, mut tx) = (Chain::open(&store, "router.0", Arc::clone(&keys.ledger)).await.unwrap(), store.draft());
        chain.append(&mut tx, &[Entry::of(Kind::Received, &event, json!({ "occurrence": "first" }))]).await.unwrap();
        tx.commit().await.unwrap();
        let (later, cancel) = (clock::millis() + 400 * clock::DAY_MS, tokio_util::sync::CancellationToken::new());
        assert_eq!(archive::close::close(&store, &keys, later, &cancel).await.unwrap(), 1);
        let object = event.object_id();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, $2, 'upsert:paid', 'later')";
        store.write(sql, &[object.as_str().into(), (event.sequence + 2).into()]).await.unwrap();
        let lookups = [RecordLookup { first: "first", event: &event, object: &object, is_out_of_order: false }];
        assert!(PriorState::look_up(&store, &keys, "reading", &lookups, std::iter::empty()).await.unwrap().has_arrived("first"));
    }
}
