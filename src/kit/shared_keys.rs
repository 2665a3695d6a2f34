//! Rows that give one key and say different things. A key that tells the rows of a sample apart may fail in the whole file, and
//! to the hub the second row is only a new version of the first.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
};

use serde::Serialize;

use base::envelope::{Event, Op};

/// The records of one dataset that take the place of another.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Shared {
    pub records: u64,
    /// The first two rows that meet.
    pub rows: [u64; 2],
}

/// Sees the events of a file. Of each key it keeps hashes, so that a file of millions of rows fits.
#[derive(Default)]
pub struct SharedKeys {
    hasher: RandomState,
    /// What was said last under a key, and in which row.
    said: HashMap<u64, (u64, u64)>,
    by_dataset: BTreeMap<String, Shared>,
}

impl SharedKeys {
    pub fn see(&mut self, event: &Event, row: u64) {
        if event.op() != Some(Op::Upsert) {
            return;
        }
        let content = self.hasher.hash_one(event.contenthash.as_str());
        let before = self.said.insert(self.hasher.hash_one((event.dataset_name(), &event.subject)), (content, row));
        if let Some((_, earlier)) = before.filter(|(said, _)| *said != content) {
            let first = Shared { records: 0, rows: [earlier, row] };
            self.by_dataset.entry(event.dataset_name().to_owned()).or_insert(first).records += 1;
        }
    }

    /// By dataset.
    pub fn found(&self) -> &BTreeMap<String, Shared> {
        &self.by_dataset
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use base::envelope::EventId;

    #[test]
    fn only_another_content_under_a_key_of_the_same_dataset_counts() {
        let mut keys = SharedKeys::default();
        let rows = [
            ("donation.upsert", "1", "10.00"),
            ("donation.upsert", "2", "20.00"),
            ("donation.upsert", "1", "10.00"),
            ("lottery-sale.upsert", "2", "30.00"),
            ("donation.delete", "1", ""),
            ("donation.upsert", "2", "40.00"),
            ("donation.upsert", "2", "50.00"),
        ];
        for (row, (kind, key, amount)) in (1..).zip(rows) {
            let event = Event::new("charity", EventId::new("e"), "", json!({ "amount": amount }));
            keys.see(&Event { kind: kind.to_owned(), subject: key.to_owned(), ..event }, row);
        }
        assert_eq!(keys.found(), &BTreeMap::from([("donation".to_owned(), Shared { records: 2, rows: [2, 6] })]));
    }
}
