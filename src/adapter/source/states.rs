//! [`States`]: rows that go back to what they were, under the same watermark.
//!
//! The window knows such a row, and so would the router: it has the origin of its first state. So it is left to a reading that asks
//! for the last word of its object. This memory is not in the position, which every batch writes; what a restart hides, the audit tells.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::source::window::CAPACITY;

/// The fingerprints that rows had when they were last seen, by a hash of watermark and key.
#[derive(Default)]
pub struct States {
    last: FxHashMap<u64, u64>,
    /// The row before, in this page.
    before: Option<u64>,
    /// From where such a reading is wanted that the store does not have yet: a change is seen once, and its batch may be lost.
    pub wanted: Option<String>,
}

impl States {
    /// A page, or a run of them, begins. What is forgotten here, the next poll learns again.
    pub fn turn(&mut self) {
        self.before = None;
        if self.last.len() > 4 * CAPACITY {
            self.last.clear();
        }
    }

    /// Whether a row was another when it was last seen. Of rows that share watermark and key the first one counts.
    pub fn has_changed(&mut self, mark: &str, key: &[String], print: u64) -> bool {
        let row = FxBuildHasher.hash_one((mark, key));
        self.before.replace(row) != Some(row) && self.last.insert(row, print).is_some_and(|last| last != print)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_rows_of_one_key_are_no_change() {
        let mut states = States::default();
        let polls = [[1, 9], [1, 9], [2, 9], [1, 9]].map(|prints| {
            states.turn();
            prints.map(|print| states.has_changed("5", &["A".to_owned()], print))
        });
        assert_eq!(polls, [[false, false], [false, false], [true, false], [true, false]]);
    }
}
