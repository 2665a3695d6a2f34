//! Changes that the normal reading of a polled source has passed over: the object is known, but not as its row is now.
//!
//! What is told here fails an audit, so only what is sure is told. A record whose time is not the watermark of its row may differ
//! for other reasons: it has the time of a child, or of the day on which it is read.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::{
    judge::Fate,
    parts::{Differs, Item, Missing},
};
use crate::spec::{AdapterSpec, SourceKind};
use mapping::Row;

/// What a look through one object has found so far.
#[derive(Default)]
pub struct Passed {
    /// Hashes of objects whose last word is none of their rows so far. A later row may be: a table may keep all versions.
    behind: FxHashSet<u64>,
}

impl Passed {
    /// Takes the records of a source in its order. `place` is the watermark of the row, and before `reached` no poll looks any more.
    /// Gives a newer word that no poll will find: committed late, or stamped by a clock that was set back.
    pub fn take(&mut self, spec: &AdapterSpec, item: &Item, row: &Row, place: i64, reached: i64) -> Option<Missing> {
        let object = FxBuildHasher.hash_one(item.object.as_str());
        let is_in_order = place.div_euclid(1000) == item.event.sequence.div_euclid(1000);
        // Where polls still look, the next one may notice that the row went back.
        let went_back = item.fate == Fate::Doubt && place < reached;
        if (matches!(item.differs, Differs::Older | Differs::Back) || went_back) && is_in_order && speaks_alone(spec, item, row) {
            self.behind.insert(object);
        } else {
            self.behind.remove(&object);
        }
        // Its object is known: only its own arrival shows that it was on its way.
        (item.differs == Differs::Newer && place < reached && is_in_order)
            .then(|| Missing { place: item.first.as_str().to_owned(), object: String::new() })
    }

    /// At the end of a table: objects whose row went back in time, or to an earlier state of the same moment.
    pub fn behind(&self) -> u64 {
        self.behind.len() as u64
    }
}

/// Whether the last word of a record's object must be that of its row. Not where it may be that of another row, which may be gone,
/// and not of pages: they may be minutes old when they are judged.
fn speaks_alone(spec: &AdapterSpec, item: &Item, row: &Row) -> bool {
    let datasets = spec.objects.iter().flat_map(|object| &object.datasets);
    let key = spec.object(&row.object).map_or(&[][..], |object| &object.key);
    spec.kind == SourceKind::Sql
        && matches!(key, [column] if row.data.text(column) == Some(item.event.subject.as_str()))
        && datasets.filter(|dataset| dataset.as_str() == item.event.dataset_name()).count() == 1
}
