//! Loads the source records of a person who is being split, and works out which side each belongs to.

use std::collections::BTreeSet;

use crate::index::{StoreIndex, number::classify, standard::RawAttributes};
use crate::repository;
use db::{Error, Tx};
use model::event::PersonKey;

/// A source record of the person being split.
#[derive(Clone)]
pub(super) struct SplitRecord {
    pub id: String,
    pub name: String,
    /// The person key that the record was first linked to.
    pub first_key: String,
    pub linked_at: i64,
    /// The record was linked after the last merge, so `first_key` does not show which side it belongs to.
    pub is_new: bool,
}

impl SplitRecord {
    fn of(row: repository::RecordToSplit) -> Self {
        let repository::RecordToSplit { id, name, first_key, linked_at, merged_at, .. } = row;
        Self { id, name, first_key, linked_at, is_new: merged_at > 0 && linked_at > merged_at }
    }
}

pub(super) async fn records_of(tx: &mut Tx, key: &PersonKey) -> Result<Vec<SplitRecord>, Error> {
    Ok(repository::records_to_split(tx, key).await?.into_iter().map(SplitRecord::of).collect())
}

impl StoreIndex {
    /// Loads a person's source records, each with its decrypted name, ID number and other attributes. The ID number is
    /// normalised for comparison.
    pub(super) async fn records_with_attributes(
        &self,
        tx: &mut Tx,
        key: &PersonKey,
    ) -> Result<Vec<(SplitRecord, RawAttributes)>, Error> {
        let mut all = Vec::new();
        for row in repository::records_to_split(tx, key).await? {
            let attributes = match &row.sealed {
                Some(sealed) => self.context.unseal(sealed)?,
                None => RawAttributes::default(),
            };
            all.push((SplitRecord::of(row), comparable(attributes)));
        }
        Ok(all)
    }
}

/// Normalises the ID number, so that its 15-digit and 18-digit forms compare as equal.
fn comparable(attributes: RawAttributes) -> RawAttributes {
    RawAttributes { number: attributes.number.as_deref().map(|text| classify(text, None, None).0), ..attributes }
}

/// Returns the person keys to which source records in `part` were first linked, except keys to which a record in `rest` was
/// also first linked.
pub(super) fn keys_of(part: &[SplitRecord], rest: &[SplitRecord]) -> BTreeSet<String> {
    let mut keys: BTreeSet<String> = part.iter().map(|record| record.first_key.clone()).collect();
    for record in rest {
        keys.remove(&record.first_key);
    }
    keys
}

/// Decides which side of a split a source record belongs to: `Some(true)` for `one`, `Some(false)` for `other`. It belongs to
/// the only side that has its ID number, or failing that its name. Returns `None` if neither decides.
pub(super) fn belongs_to_first(
    attributes: &RawAttributes,
    one: &[(SplitRecord, RawAttributes)],
    other: &[(SplitRecord, RawAttributes)],
) -> Option<bool> {
    for field in ["id_number", "name"] {
        let Some(value) = attributes.get(field) else { continue };
        let gives =
            |part: &[(SplitRecord, RawAttributes)]| part.iter().any(|(_, attributes)| attributes.get(field) == Some(value));
        let (one, other) = (gives(one), gives(other));
        if one != other {
            return Some(one);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Between namesakes, a record with the 15-digit form must follow the 18-digit form.
    #[test]
    fn both_forms_of_a_number_select_the_same_side() {
        let attributes = |number: &str| comparable(RawAttributes { number: Some(number.to_owned()), ..RawAttributes::default() });
        let record =
            SplitRecord { id: String::new(), name: String::new(), first_key: String::new(), linked_at: 0, is_new: false };
        let [one, other] = ["220171197001010053", "220171201001010108"].map(|number| [(record.clone(), attributes(number))]);
        assert_eq!(belongs_to_first(&attributes("220171700101005"), &one, &other), Some(true));
    }
}
