//! [`RowFingerprints`] detects rows that revert to an earlier content without a new watermark.
//!
//! The deduplication window and the router both drop such a row, because it has the origin of its first state. It is left to
//! a reread, which compares with the record's latest version. This state is in memory only, because the position is written
//! with every batch. The audit finds changes missed across a restart.

use std::hash::BuildHasher;

use rustc_hash::{FxBuildHasher, FxHashMap};

use crate::window::CAPACITY;

/// The last seen fingerprint of each row, by a hash of its watermark and key.
#[derive(Default)]
pub struct RowFingerprints {
    last: FxHashMap<u64, u64>,
    /// The hash of the previous row in this page.
    previous_row: Option<u64>,
    /// The start of a needed reread that is not stored in the database yet. It is kept because a change is seen only once and
    /// its batch may be lost.
    pub pending_reread: Option<String>,
}

impl RowFingerprints {
    /// Prepares change detection for a new page of rows, or a run of consecutive pages, by forgetting which row was seen last.
    /// Also clears all stored content fingerprints if there are too many. The next poll then collects them again.
    pub fn start_page(&mut self) {
        self.previous_row = None;
        if self.last.len() > 4 * CAPACITY {
            self.last.clear();
        }
    }

    /// Stores a row's content fingerprint, and returns whether it differs from the one stored for the same watermark and key.
    /// Returns `false` for a row not seen before. A row with the same watermark and key as the previous call is ignored, and
    /// also gives `false`.
    pub fn has_changed(&mut self, watermark: &str, key: &[String], fingerprint: u64) -> bool {
        let row = FxBuildHasher.hash_one((watermark, key));
        self.previous_row.replace(row) != Some(row) && self.last.insert(row, fingerprint).is_some_and(|last| last != fingerprint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_rows_with_the_same_key_are_not_a_change() {
        let mut states = RowFingerprints::default();
        let polls = [[1, 9], [1, 9], [2, 9], [1, 9]].map(|fingerprints| {
            states.start_page();
            fingerprints.map(|fingerprint| states.has_changed("5", &["A".to_owned()], fingerprint))
        });
        assert_eq!(polls, [[false, false], [false, false], [true, false], [true, false]]);
    }
}
