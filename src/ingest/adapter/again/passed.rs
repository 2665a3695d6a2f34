//! Detects updates that normal polling missed: the hub knows the object, but not the row's current state.
//!
//! A finding fails the audit, so only certain cases are reported. A record whose time is not its row's watermark may differ for
//! other reasons, such as taking its time from a child row or from the day of reading.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::{
    judge::Fate,
    parts::{Differs, Item, Missing},
};
use crate::spec::{AdapterSpec, SourceKind};
use mapping::Row;

/// The findings so far in the scan of one object.
#[derive(Default)]
pub struct Passed {
    /// Hashes of objects whose latest version matches none of their rows so far. A later row may match, because a table may keep
    /// all versions.
    behind: FxHashSet<u64>,
}

impl Passed {
    /// Checks the next record, in source order. `watermark` is the row's watermark, and polls no longer look before `reached`.
    /// Returns a newer version that no poll will find, because it was committed late or stamped by a clock that was set back.
    pub fn take(&mut self, spec: &AdapterSpec, item: &Item, row: &Row, watermark: i64, reached: i64) -> Option<Missing> {
        let object = FxBuildHasher.hash_one(item.object.as_str());
        let is_in_order = watermark.div_euclid(1000) == item.event.sequence.div_euclid(1000);
        // Within the range that polls still cover, the next poll may notice that the row was reverted.
        let went_back = item.fate == Fate::Doubt && watermark < reached;
        if (matches!(item.differs, Differs::Older | Differs::Back) || went_back) && is_in_order && speaks_alone(spec, item, row) {
            self.behind.insert(object);
        } else {
            self.behind.remove(&object);
        }
        // The object is already known, so only this record's own arrival proves that it was in transit.
        (item.differs == Differs::Newer && watermark < reached && is_in_order)
            .then(|| Missing { place: item.first.as_str().to_owned(), object: String::new() })
    }

    /// At the end of a table, counts the objects whose row reverted to an earlier time, or to an earlier state with the same
    /// time.
    pub fn behind(&self) -> u64 {
        self.behind.len() as u64
    }
}

/// Whether this row is the only possible source of its object's latest version. False if another row, possibly deleted, could
/// have produced it. Also false for API pages, which may be minutes old when they are classified.
fn speaks_alone(spec: &AdapterSpec, item: &Item, row: &Row) -> bool {
    let datasets = spec.objects.iter().flat_map(|object| &object.datasets);
    let key = spec.object(&row.object).map_or(&[][..], |object| &object.key);
    spec.kind == SourceKind::Sql
        && matches!(key, [column] if row.data.text(column) == Some(item.event.subject.as_str()))
        && datasets.filter(|dataset| dataset.as_str() == item.event.dataset_name()).count() == 1
}
