//! Detects updates that normal polling missed: the hub knows the object, but not the row's current state.
//!
//! A finding fails the audit, so only certain cases are reported. A record whose time is not its row's watermark may differ for
//! other reasons, such as taking its time from a child row or from the day of reading.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::classified::{Differs, Item, Missing};
use crate::spec::{AdapterSpec, SourceKind};
use mapping::Row;

/// The findings so far in the scan of one object.
#[derive(Default)]
pub struct MissedUpdates {
    /// Hashes of objects whose latest version matches none of their rows so far. A later row may match, because a table may keep
    /// all versions.
    unmatched: FxHashSet<u64>,
}

impl MissedUpdates {
    /// Checks a scanned record for an update that polling missed. Call it in source order. Returns the record as missing if it
    /// is newer than the hub's version, although polling has advanced to `reached`, past the row's change time `watermark`. The
    /// row was then committed late, or stamped by a clock that was set back.
    ///
    /// It also tracks rows that reverted to an earlier state.
    pub fn check(&mut self, spec: &AdapterSpec, item: &Item, row: &Row, watermark: i64, reached: i64) -> Option<Missing> {
        let object = FxBuildHasher.hash_one(item.object.as_str());
        let is_in_order = watermark.div_euclid(1000) == item.event.sequence.div_euclid(1000);
        // Within the range that polls still cover, the next poll may notice that the row was reverted.
        let went_back = item.differs == Differs::Undone && watermark < reached;
        if (item.differs == Differs::Older || went_back) && is_in_order && is_sole_source(spec, item, row) {
            self.unmatched.insert(object);
        } else {
            self.unmatched.remove(&object);
        }
        // The object is already known, so only this record's own arrival proves that it was in transit.
        (item.differs == Differs::Newer && watermark < reached && is_in_order)
            .then(|| Missing { id: item.first.as_str().to_owned(), object: String::new() })
    }

    /// Returns how many scanned records have reverted at the source: the row now has an earlier time than the hub's version, or
    /// an earlier state with the same time. Call it at the end of a table scan.
    pub fn reverted_count(&self) -> u64 {
        self.unmatched.len() as u64
    }
}

/// Returns whether this table row is the only possible source of the hub's latest version of the record. False if another row,
/// possibly deleted, could have produced it. Also false for API pages, which may be minutes old when they are classified.
fn is_sole_source(spec: &AdapterSpec, item: &Item, row: &Row) -> bool {
    let datasets = spec.objects.iter().flat_map(|object| &object.datasets);
    let key = spec.object(&row.object).map_or(&[][..], |object| &object.key);
    spec.kind == SourceKind::Sql
        && matches!(key, [column] if row.data.text(column) == Some(item.event.subject.as_str()))
        && datasets.filter(|dataset| dataset.as_str() == item.event.dataset_name()).count() == 1
}
