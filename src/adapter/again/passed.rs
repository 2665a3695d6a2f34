//! Changes of a table that its normal reading has passed over: the object is known, but not as its row is now.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::{
    judge::Fate,
    parts::{Differs, Item, Missing},
};
use crate::spec::AdapterSpec;

/// What a look through one table has found so far.
pub struct Passed {
    /// Children bring their parents again, wherever those stand.
    is_touched: bool,
    /// Hashes of objects whose last word is none of their rows so far. A later row may be: a table may keep all versions.
    behind: FxHashSet<u64>,
}

impl Passed {
    pub fn new(spec: &AdapterSpec, object: &str) -> Self {
        let is_touched = spec.object(object).is_some_and(|object| object.options.contains_key("touch"));
        Self { is_touched, behind: FxHashSet::default() }
    }

    /// Takes the records of a table in its order. `place` is the watermark of the row, and before `reached` no poll looks any more.
    /// Gives a newer word that no poll will find: committed late, or stamped by a clock that was set back.
    pub fn take(&mut self, spec: &AdapterSpec, item: &Item, place: i64, reached: i64) -> Option<Missing> {
        let object = FxBuildHasher.hash_one(item.object.as_str());
        // Only where the watermark is its time do the rows of an object come in the order of their words.
        let is_in_order = place.div_euclid(1000) == item.event.sequence.div_euclid(1000);
        let is_alone = || {
            let datasets = spec.objects.iter().flat_map(|object| &object.datasets);
            datasets.filter(|dataset| dataset.as_str() == item.event.dataset_name()).count() == 1
        };
        if (item.differs == Differs::Older || item.fate == Fate::Doubt) && is_in_order && is_alone() {
            self.behind.insert(object);
        } else {
            self.behind.remove(&object);
        }
        // Its object is known: only its own arrival shows that it was on its way.
        (item.differs == Differs::Newer && place < reached && (is_in_order || !self.is_touched))
            .then(|| Missing { place: item.first.as_str().to_owned(), object: String::new() })
    }

    /// At the end of the table: objects whose row went back in time, or to an earlier state of the same moment.
    pub fn behind(&self) -> u64 {
        self.behind.len() as u64
    }
}
