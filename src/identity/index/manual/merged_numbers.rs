//! Returns the ID numbers that a merge took from a person when the retired key is revived, including numbers that no record
//! gives any more.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::{StoreIndex, standard::RawAttributes};
use crate::repository;
use db::{Error, Tx};
use model::event::PersonKey;

/// ID number hashes, each with its `awarded` flag (assigned by a reviewer).
pub(super) type MergedNumbers = BTreeMap<String, i64>;

/// Returns the hashes of the ID numbers that the merge with ID `merge` moved and that `holder` still holds, each with its
/// manual assignment mark. `merge` need not be the latest merge of the two persons, because undoing a split merges them again.
pub(super) async fn moved_by_merge(tx: &mut Tx, merge: &str, holder: &PersonKey) -> Result<MergedNumbers, Error> {
    let numbers = repository::merged_numbers(tx, merge, holder).await?;
    Ok(numbers.into_iter().map(|number| (number.hash, number.awarded)).collect())
}

/// Returns the ID numbers that `holder` gained by absorbing the persons with these retired keys. A number that went through
/// several merges is attributed to the first merge.
pub(super) async fn moved_with_keys(tx: &mut Tx, keys: &BTreeSet<String>, holder: &PersonKey) -> Result<MergedNumbers, Error> {
    let mut numbers = MergedNumbers::new();
    for row in repository::numbers_by_retired_key(tx, holder).await? {
        if keys.contains(row.key.as_str()) {
            numbers.insert(row.number.hash, row.number.awarded);
        } else {
            numbers.remove(row.number.hash.as_str());
        }
    }
    Ok(numbers)
}

pub(super) async fn restore_numbers(tx: &mut Tx, numbers: &MergedNumbers, to: &PersonKey) -> Result<(), Error> {
    for (hash, awarded) in numbers {
        repository::restore_number(tx, hash, to, *awarded).await?;
    }
    Ok(())
}

impl StoreIndex {
    pub(super) fn gives_one_of(&self, attributes: &RawAttributes, numbers: &MergedNumbers) -> bool {
        self.hash_in(attributes).is_some_and(|hash| numbers.contains_key(&hash))
    }

    /// Returns the hash of a source record's ID number, or `None` if it has none. `attributes` must be normalised, as
    /// `records_with_attributes` returns them.
    pub(super) fn hash_in(&self, attributes: &RawAttributes) -> Option<String> {
        attributes.get("id_number").map(|text| self.context.keys.number_hash(text))
    }
}
