//! Decides which records return to the retired key when a merge is undone.

use std::collections::BTreeSet;

use super::{
    Change,
    merged_numbers::MergedNumbers,
    records::{SplitRecord, belongs_to_first},
};
use crate::index::{StoreIndex, standard::RawAttributes};
use crate::repository;
use db::{Error, Tx};
use model::event::PersonKey;

type Parts = (Vec<SplitRecord>, Vec<SplitRecord>);

impl StoreIndex {
    /// Divides the source records of person `key` to undo the merge `change`. Returns the records that go back to the retired
    /// key, then the records that stay. Removes from `numbers` the ID numbers that stay.
    pub(super) async fn sides(
        &self,
        tx: &mut Tx,
        change: &Change,
        key: &PersonKey,
        numbers: &mut MergedNumbers,
    ) -> Result<Parts, Error> {
        let all = self.records_with_attributes(tx, key).await?;
        let logged: BTreeSet<String> = repository::merged_records(tx, &change.id).await?.into_iter().collect();
        let joined: BTreeSet<String> = repository::keys_retired_since(tx, key, change.at).await?.into_iter().collect();
        let (mut moved, mut stay, mut since) = (Vec::new(), Vec::new(), Vec::new());
        for (record, attributes) in all {
            let was_moved = logged.contains(&record.id);
            let came_since = record.linked_at > change.at || joined.contains(&record.first_key);
            match (was_moved, came_since) {
                (true, _) => moved.push((record, attributes)),
                (false, true) => since.push((record, attributes)),
                (false, false) => stay.push((record, attributes)),
            }
        }
        // If only the staying records give a number, and they give no other, it was a typo in a moving record that has since
        // been corrected.
        let (moving, staying) = (self.numbers_with_names(&moved), self.numbers_with_names(&stay));
        let was_typo = |hash: &String| !moving.contains(hash) && staying.len() == 1 && staying.contains(hash);
        numbers.retain(|hash, awarded| *awarded != 0 || !was_typo(hash));
        let moves = |attributes: &RawAttributes| {
            belongs_to_first(attributes, &moved, &stay).unwrap_or_else(|| self.gives_one_of(attributes, numbers))
        };
        let (with_moved, with_stay): (Vec<_>, Vec<_>) = since.into_iter().partition(|(_, attributes)| moves(attributes));
        let record = |part: Vec<(SplitRecord, RawAttributes)>| part.into_iter().map(|(record, _)| record);
        Ok((record(moved).chain(record(with_moved)).collect(), record(stay).chain(record(with_stay)).collect()))
    }

    /// Returns the hashes of the ID numbers in the records that have a name.
    fn numbers_with_names(&self, part: &[(SplitRecord, RawAttributes)]) -> BTreeSet<String> {
        part.iter()
            .filter(|(_, attributes)| attributes.name.is_some())
            .filter_map(|(_, attributes)| self.hash_in(attributes))
            .collect()
    }
}
