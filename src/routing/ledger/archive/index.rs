//! The archive index, which finds the parts that mention an id without opening them.
//!
//! Neighbouring ids share a prefix, called a *shelf*. A day's changes are scattered over all objects, so nearly every part
//! has nearly every shelf. A short hash of each event id, called a *mark*, narrows the search further.
//!
//! Each reconciliation day is a shelf too. A part's timestamps do not reveal its days, because a record may be delivered
//! years after it arrived.

use std::collections::{BTreeMap, BTreeSet};

use super::Part;
use crate::{
    repository::archive::{self, EventKey},
    row::LedgerRow,
};
use crypto::sha::sha256;
use db::{Error, Store};

/// The length of the id prefix that neighbours share (`model/event/id_prefix.rs`).
const SHELF: usize = 8;
/// The number of ledger rows per index row of marks. This gives about one false positive in twenty thousand parts.
const LINES: i64 = 128;
/// The number of index rows per statement, so that other writers are not blocked.
const PAGE: usize = 2_000;
/// The shelf of all parts whose days are indexed. Any other part may contain any day.
const DATED: &str = "days";

/// The index entries of one part: id prefixes, days and event hashes.
#[derive(Default)]
pub(crate) struct PartIndex {
    shelves: BTreeSet<String>,
    days: BTreeSet<String>,
    marks: BTreeSet<(i64, String)>,
}

/// Hashes an event id for the ledger archive's index. Returns a number that selects the index bucket, and a mark: a fingerprint
/// of six hex digits to store in it.
fn mark(event: &str) -> (i64, String) {
    let hash = sha256(event.as_bytes());
    (i64::from(u32::from_be_bytes([0, hash[0], hash[1], hash[2]])), hex::encode(&hash[3..6]))
}

fn shelf_of(day: &str) -> String {
    format!("day {day}")
}

/// Returns how many index buckets of event id fingerprints an archive file with `lines` ledger rows gets: about one per 128
/// rows.
pub(super) fn mark_rows(lines: i64) -> i64 {
    lines / LINES + 1
}

impl PartIndex {
    pub fn add(&mut self, line: &LedgerRow) {
        let body = line.body_json();
        let ids = ["occurrence", "delivery"].iter().filter_map(|name| body[*name].as_str()).chain([line.event_id.as_str()]);
        self.shelves.extend(ids.filter_map(|id| id.get(..SHELF)).map(str::to_owned));
        self.days.extend([DATED.to_owned(), shelf_of(&line.bookdate)]);
        self.marks.insert(mark(&line.event_id));
    }

    fn rows(&self, part: &Part) -> Vec<(i64, String)> {
        let mut rows: BTreeMap<i64, String> = BTreeMap::new();
        for (number, mark) in &self.marks {
            number.checked_rem(part.mark_rows).into_iter().for_each(|bucket| rows.entry(bucket).or_default().push_str(mark));
        }
        rows.into_iter().collect()
    }

    /// Stores the search index (id prefixes, days and event id fingerprints) of the ledger archive file `part` in the database.
    /// If the process dies before the part is registered, these rows are harmless.
    pub(super) async fn write(&self, store: &Store, part: &Part) -> Result<(), Error> {
        let shelves: Vec<&String> = self.shelves.iter().chain(&self.days).collect();
        for page in shelves.chunks(PAGE) {
            archive::insert_shelves(store, part, page).await?;
        }
        archive::upsert_marks(store, part, &self.rows(part)).await
    }

    /// Returns whether the database has every entry of this search index for the ledger archive file `part`. Days are checked
    /// only if the part was indexed by day.
    pub async fn is_stored(&self, store: &Store, part: &Part) -> Result<bool, Error> {
        let has_shelves = archive::has_shelves(store, part, &self.shelves).await?;
        let lacks_days = is_dated(store, part).await? && !archive::has_shelves(store, part, &self.days).await?;
        let stored = archive::marks(store, part).await?;
        Ok(has_shelves && !lacks_days && self.rows(part).iter().all(|row| stored.contains(row)))
    }
}

async fn is_dated(store: &Store, part: &Part) -> Result<bool, Error> {
    archive::has_shelves(store, part, &[DATED.to_owned()].into()).await
}

/// Returns whether the index proves that the archive file `part` has no ledger row for the reconciliation `day`. False if the
/// part was not indexed by day.
pub(crate) async fn lacks_day(store: &Store, part: &Part, day: &str) -> Result<bool, Error> {
    Ok(is_dated(store, part).await? && !archive::has_shelves(store, part, &[shelf_of(day)].into()).await?)
}

/// Returns the ledger archive files that may mention an event, occurrence or delivery `id`, judged by its first eight
/// characters, oldest first.
pub(super) async fn parts_by_prefix(store: &Store, id: &str) -> Result<Vec<Part>, Error> {
    archive::parts_on_shelf(store, id.get(..SHELF).unwrap_or_default()).await
}

/// Returns the ledger archive files that have rows with these event ids, oldest first. The index may add a few false positives.
pub(super) async fn parts_for_events(store: &Store, events: impl Iterator<Item = &str>) -> Result<Vec<Part>, Error> {
    let keys: Vec<EventKey<'_>> = events
        .filter_map(|event| {
            let (number, mark) = mark(event);
            Some(EventKey { shelf: event.get(..SHELF)?, number, mark })
        })
        .collect();
    archive::parts_with_marks(store, &keys).await
}
