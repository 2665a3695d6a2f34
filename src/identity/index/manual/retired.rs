//! Decides in a split which side each retired key follows, and which retired key is revived.

use std::collections::BTreeSet;

use super::records::SplitRecord;
use crate::repository;
use db::{Error, Tx};
use model::event::PersonKey;

/// A retired key that redirects to the person.
pub(super) struct RetiredKey {
    key: String,
    /// The time of the merge that retired it.
    at: i64,
    /// IDs of the records that the key had at that merge.
    logged_records: BTreeSet<String>,
    /// At least one of the person's records has this key as its first key. False for a key that a split created.
    is_first: bool,
}

impl RetiredKey {
    /// Returns whether `record` came from the person who had this key before a merge retired it.
    ///
    /// If any record was first linked to this key, only such records count. Otherwise the merge log decides. The log is less
    /// reliable, because it also lists other people's records that a split left under the key.
    fn has(&self, record: &SplitRecord) -> bool {
        if self.is_first { record.first_key == self.key } else { self.logged_records.contains(&record.id) }
    }

    /// Returns whether this key, retired by a merge, belongs to the `part` side of a split: at least one source record in
    /// `part` came from it, and none in `rest` did.
    fn is_of(&self, part: &[SplitRecord], rest: &[SplitRecord]) -> bool {
        part.iter().any(|record| self.has(record)) && !rest.iter().any(|record| self.has(record))
    }
}

/// Loads the keys of the persons who were merged into this person and now redirect to `key`, oldest first.
pub(super) async fn redirects(tx: &mut Tx, key: &PersonKey) -> Result<Vec<RetiredKey>, Error> {
    let (mut all, logged) = (Vec::new(), repository::records_by_retired_key(tx, key).await?);
    for repository::RetiredKeyUse { key, at, is_first } in repository::retired_keys_by_age(tx, key).await? {
        let logged_records = logged.iter().filter(|record| record.key == key).map(|record| record.record_id.clone()).collect();
        all.push(RetiredKey { key, at, logged_records, is_first });
    }
    Ok(all)
}

/// Returns the person keys in `redirects` (retired by merges) that have source records in `part` and none in `rest`, the two
/// sides of a split.
pub(super) fn retired_of(part: &[SplitRecord], rest: &[SplitRecord], redirects: &[RetiredKey]) -> BTreeSet<String> {
    redirects.iter().filter(|old| old.is_of(part, rest)).map(|old| old.key.clone()).collect()
}

/// Chooses the retired person key that a split brings back into use. Returns `(Some, None)` if side `one` gets it, `(None,
/// Some)` if `other` does, and two `None`s if there is none.
///
/// If both sides have a retired key, the more recent merge is reversed, because the other side already used the surviving key
/// before it.
pub(super) fn key_to_revive(
    one: &[SplitRecord],
    other: &[SplitRecord],
    redirects: &[RetiredKey],
) -> (Option<String>, Option<String>) {
    let (first, second) = (retired_key_of(one, other, redirects), retired_key_of(other, one, redirects));
    let key = |old: &RetiredKey| old.key.clone();
    if first.map(|old| old.at) >= second.map(|old| old.at) { (first.map(key), None) } else { (None, second.map(key)) }
}

/// Returns the person key that the source records in `part` had before a merge, so that a split can restore it, or `None`. The
/// candidates are the retired keys with records in `part` and none in `rest`. The oldest candidate wins for which every record
/// in `part` either came from a candidate or was linked after that candidate's merge.
///
/// A record linked after the merge starts with the surviving key, whichever person it is about. So does a record linked during
/// an earlier merge of the two, which only the merge log reveals.
fn retired_key_of<'r>(part: &[SplitRecord], rest: &[SplitRecord], redirects: &'r [RetiredKey]) -> Option<&'r RetiredKey> {
    let candidates: Vec<&RetiredKey> = redirects.iter().filter(|old| old.is_of(part, rest)).collect();
    let came_with_keys = |record: &SplitRecord| {
        candidates.iter().any(|old| old.key == record.first_key || old.logged_records.contains(&record.id))
    };
    candidates.iter().find(|old| part.iter().all(|record| came_with_keys(record) || record.linked_at > old.at)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a record whose ID is its first key and link time, such as `A5`.
    fn split_record((key, linked_at): (&str, i64)) -> SplitRecord {
        SplitRecord { id: format!("{key}{linked_at}"), name: String::new(), first_key: key.to_owned(), linked_at, is_new: false }
    }

    fn retired(key: &str, at: i64, logged: &[&str]) -> RetiredKey {
        RetiredKey {
            key: key.to_owned(),
            at,
            logged_records: logged.iter().copied().map(str::to_owned).collect(),
            is_first: true,
        }
    }

    /// B must get its key back even if the split also names a record that was linked after the merge.
    #[test]
    fn records_linked_after_the_merge_do_not_block_reviving_a_key() {
        let redirects = [retired("B", 10, &[]), retired("C", 20, &[])];
        let rest = [("A", 1), ("C", 3)].map(split_record);
        for (other, key) in [(("A", 25), Some("B")), (("A", 15), Some("B")), (("A", 5), None), (("C", 4), None)] {
            assert_eq!(key_to_revive(&[("B", 2), other].map(split_record), &rest, &redirects).0.as_deref(), key, "{other:?}");
        }
        assert_eq!(key_to_revive(&[split_record(("A", 25))], &rest, &redirects), (None, None));
        // A's first record is left out, like a settlement that moves along. C must not get A's key, whichever side is named.
        let (hers, his) = ([("B", 2), ("A", 15)].map(split_record), [split_record(("C", 3))]);
        assert_eq!(key_to_revive(&hers, &his, &redirects), (None, Some("C".to_owned())));
        assert_eq!(key_to_revive(&his, &hers, &redirects), (Some("C".to_owned()), None));
    }

    /// A record of B arrived while the two were merged. After a split and a second merge, it must not keep B retired.
    #[test]
    fn key_is_revived_after_its_second_merge() {
        let redirects = [retired("B", 20, &["B2", "A15"])];
        let all = [("A", 1), ("A", 15), ("B", 2)].map(split_record);
        // The same holds if that record was A's and the first split was a mistake.
        for index in [1, 2] {
            let (rest, part) = all.split_at(index);
            assert_eq!(key_to_revive(part, rest, &redirects).0.as_deref(), Some("B"), "{index}");
        }
    }

    /// No record has this key as its first key, so only the merge log shows its records.
    #[test]
    fn key_created_by_a_split_follows_its_logged_records() {
        let redirects = [RetiredKey { is_first: false, ..retired("N", 20, &["A2", "A3"]) }];
        let all = [("A", 1), ("A", 2), ("A", 3)].map(split_record);
        for (index, key) in [(1, Some("N")), (2, None)] {
            let (rest, part) = all.split_at(index);
            assert_eq!(key_to_revive(part, rest, &redirects).0.as_deref(), key, "{index}");
            assert_eq!(retired_of(part, rest, &redirects).first().map(String::as_str), key, "{index}");
        }
    }
}
