//! Decides which records return to the retired key when a merge is undone.

use std::collections::BTreeSet;

use super::{
    change::Change,
    merged_numbers::MergedNumbers,
    records::{SplitRecord, belongs_to_first},
};
use crate::index::{StoreIndex, standard::RawAttributes};
use db::{Error, Tx};
use model::event::PersonKey;

/// The records that a merge moved.
pub(super) const MERGED_RECORDS: &str = "SELECT id FROM identity_moved WHERE change = $1 AND kind = 'record'";

type Parts = (Vec<SplitRecord>, Vec<SplitRecord>);

impl StoreIndex {
    /// Returns the records that go back to the retired key, and the records that stay. Removes from `numbers` the ID numbers
    /// that stay.
    pub(super) async fn sides(
        &self,
        tx: &mut Tx,
        change: &Change,
        key: &PersonKey,
        numbers: &mut MergedNumbers,
    ) -> Result<Parts, Error> {
        let all = self.records_with_attributes(tx, key).await?;
        let noted: BTreeSet<String> =
            tx.read(MERGED_RECORDS, &[change.id.as_str().into()]).await?.iter().map(|row| row.text(0)).collect();
        let sql = "SELECT old_key FROM person_redirect WHERE new_key = $1 AND at > $2";
        let joined = tx.read(sql, &[key.as_str().into(), change.at.into()]).await?;
        let joined: BTreeSet<String> = joined.iter().map(|row| row.text(0)).collect();
        let (mut moved, mut stay, mut since) = (Vec::new(), Vec::new(), Vec::new());
        for (filed, said) in all {
            let went = noted.contains(&filed.id);
            let came_since = filed.linked_at > change.at || joined.contains(&filed.first_key);
            match (went, came_since) {
                (true, _) => moved.push((filed, said)),
                (false, true) => since.push((filed, said)),
                (false, false) => stay.push((filed, said)),
            }
        }
        // If only the staying records give a number, and they give no other, it was a typo in a moving record that has since
        // been corrected.
        let (going, staying) = (self.numbers_with_names(&moved), self.numbers_with_names(&stay));
        let was_slip = |hash: &String| !going.contains(hash) && staying.len() == 1 && staying.contains(hash);
        numbers.retain(|hash, awarded| *awarded != 0 || !was_slip(hash));
        let goes =
            |said: &RawAttributes| belongs_to_first(said, &moved, &stay).unwrap_or_else(|| self.gives_one_of(said, numbers));
        let (with_moved, with_stay): (Vec<_>, Vec<_>) = since.into_iter().partition(|(_, said)| goes(said));
        let filed = |part: Vec<(SplitRecord, RawAttributes)>| part.into_iter().map(|(filed, _)| filed);
        Ok((filed(moved).chain(filed(with_moved)).collect(), filed(stay).chain(filed(with_stay)).collect()))
    }

    /// Returns the hashes of the ID numbers in the records that have a name.
    fn numbers_with_names(&self, part: &[(SplitRecord, RawAttributes)]) -> BTreeSet<String> {
        part.iter().filter(|(_, said)| said.name.is_some()).filter_map(|(_, said)| self.hash_in(said)).collect()
    }
}
