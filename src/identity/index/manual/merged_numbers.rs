//! Returns the ID numbers that a merge took from a person when the retired key is revived, including numbers that no record
//! gives any more.

use std::collections::{BTreeMap, BTreeSet};

use crate::index::{StoreIndex, standard::RawAttributes};
use db::{Arg, Error, Tx};
use model::event::PersonKey;

const SELECT_MERGED_NUMBERS: &str = "SELECT i.number_hash, i.awarded FROM identity_moved m CROSS JOIN person_identifier i \
     WHERE m.change = $1 AND m.kind = 'number' AND i.number_hash = m.id AND i.active = 1 AND i.person_key = $2";
/// Selects the numbers moved by the last merge of each key that redirects to a person, latest first.
const SELECT_NUMBERS_BY_RETIRED_KEY: &str = "SELECT r.old_key, i.number_hash, i.awarded FROM person_redirect r CROSS JOIN identity_moved m \
     CROSS JOIN person_identifier i WHERE r.new_key = $1 AND m.change = (SELECT e.id FROM identity_event e \
     WHERE e.other_key = r.old_key AND COALESCE(e.kind = 'person.merged', FALSE) ORDER BY e.at DESC LIMIT 1) \
     AND m.kind = 'number' AND i.number_hash = m.id AND i.active = 1 AND i.person_key = $1 ORDER BY r.at DESC, r.old_key";
const RESTORE_NUMBER: &str = "UPDATE person_identifier SET person_key = $2, awarded = $3 WHERE number_hash = $1 AND active = 1";

/// ID number hashes, each with its `awarded` flag (assigned by a reviewer).
pub(super) type MergedNumbers = BTreeMap<String, i64>;

/// Returns the ID numbers that a merge moved and that `holder` still holds. The merge need not be the key's last, because
/// undoing a split also merges.
pub(super) async fn moved_by_merge(tx: &mut Tx, merge: &str, holder: &PersonKey) -> Result<MergedNumbers, Error> {
    let rows = tx.read(SELECT_MERGED_NUMBERS, &[merge.into(), holder.as_str().into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns the ID numbers that came to `holder` with the given retired keys. A number that went through several merges is
/// attributed to the first.
pub(super) async fn moved_with_keys(tx: &mut Tx, keys: &BTreeSet<String>, holder: &PersonKey) -> Result<MergedNumbers, Error> {
    let mut numbers = MergedNumbers::new();
    for row in tx.read(SELECT_NUMBERS_BY_RETIRED_KEY, &[holder.as_str().into()]).await? {
        if keys.contains(row.str(0)) {
            numbers.insert(row.text(1), row.int(2));
        } else {
            numbers.remove(row.str(1));
        }
    }
    Ok(numbers)
}

pub(super) async fn restore_numbers(tx: &mut Tx, numbers: &MergedNumbers, to: &PersonKey) -> Result<(), Error> {
    for (hash, awarded) in numbers {
        tx.execute(RESTORE_NUMBER, &[hash.as_str().into(), to.as_str().into(), Arg::Int(*awarded)]).await?;
    }
    Ok(())
}

impl StoreIndex {
    pub(super) fn gives_one_of(&self, attributes: &RawAttributes, numbers: &MergedNumbers) -> bool {
        self.hash_in(attributes).is_some_and(|hash| numbers.contains_key(&hash))
    }

    /// Returns the hash of a record's ID number. `attributes` must be normalised, as `records_with_attributes` returns them.
    pub(super) fn hash_in(&self, attributes: &RawAttributes) -> Option<String> {
        attributes.get("id_number").map(|text| self.context.keys.number_hash(text))
    }
}
