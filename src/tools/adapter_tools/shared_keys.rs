//! Detects rows that have the same key but different content. A key that is unique in a sample may not be unique in the whole
//! file, and the hub would treat the second row as a new version of the first.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{BuildHasher, RandomState},
};

use serde::Serialize;

use model::event::{Event, Op};

/// The records of one dataset that overwrite another record.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct KeyCollisions {
    pub records: u64,
    /// The row numbers of the first collision.
    pub rows: [u64; 2],
}

/// Tracks the keys of a file's events. It stores only hashes, so that millions of rows fit in memory.
#[derive(Default)]
pub struct SharedKeys {
    hasher: RandomState,
    /// The latest content hash and row number for each key.
    latest: HashMap<u64, (u64, u64)>,
    by_dataset: BTreeMap<String, KeyCollisions>,
}

impl SharedKeys {
    pub fn see(&mut self, event: &Event, row: u64) {
        if event.op() != Some(Op::Upsert) {
            return;
        }
        let content = self.hasher.hash_one(event.contenthash.as_str());
        let previous = self.latest.insert(self.hasher.hash_one((event.dataset_name(), &event.subject)), (content, row));
        if let Some((_, earlier)) = previous.filter(|(hash, _)| *hash != content) {
            let first = KeyCollisions { records: 0, rows: [earlier, row] };
            self.by_dataset.entry(event.dataset_name().to_owned()).or_insert(first).records += 1;
        }
    }

    /// Returns, by dataset, how many records seen so far would overwrite a different record with the same key, and the row
    /// numbers of the first such pair.
    pub fn found(&self) -> &BTreeMap<String, KeyCollisions> {
        &self.by_dataset
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use model::event::EventId;

    #[test]
    fn counts_only_different_content_under_the_same_key_and_dataset() {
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
        assert_eq!(keys.found(), &BTreeMap::from([("donation".to_owned(), KeyCollisions { records: 2, rows: [2, 6] })]));
    }
}
