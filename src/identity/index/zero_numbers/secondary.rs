//! Finds a secondary number ending in 000, which a person's records give besides the number that they hold. It no longer resolves
//! to them, but data filed under it may be theirs.

use std::collections::BTreeSet;

use crate::index::{
    IdentityKeys, match_context,
    number::{is_borrowed_number, with_genuine_zeros},
    standard::RawAttributes,
};
use crate::repository;
use db::{Error, Store};

/// For the holders of the ID numbers `held`, finds additional numbers ending in 000 that appear in their source records and
/// identify nobody else. Returns (index into `held`, additional number).
///
/// # Errors
/// The database failed, or a statement cannot be decrypted.
pub async fn secondary_numbers(store: &Store, keys: &IdentityKeys, held: &[&str]) -> Result<BTreeSet<(usize, String)>, Error> {
    let mut found = BTreeSet::new();
    if held.is_empty() {
        return Ok(found);
    }
    let hashes: Vec<String> = held.iter().map(|number| keys.number_hash(number)).collect();
    for row in repository::holder_statements(store, &hashes).await? {
        let index = usize::try_from(row.index).unwrap_or_default();
        found.extend(secondary_number(&match_context::unseal(keys, &row.sealed)?, held[index]).map(|number| (index, number)));
    }
    if !found.is_empty() {
        let claimants = repository::zero_number_claimants(store, hashes_of(&found, keys)).await?;
        found.retain(|(_, number)| {
            let hash = keys.number_hash(number);
            claimants.iter().all(|claimant| claimant.hash != hash)
        });
    }
    if !found.is_empty() {
        let taken = repository::held_hashes(store, hashes_of(&found, keys)).await?;
        found.retain(|(_, number)| !taken.contains(&keys.number_hash(number)));
    }
    Ok(found)
}

/// Returns the distinct keyed hashes of the ID numbers in `found`, as an SQL parameter.
fn hashes_of(found: &BTreeSet<(usize, String)>, keys: &IdentityKeys) -> db::Rows {
    found.iter().map(|(_, number)| keys.number_hash(number)).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the ID number in a source record's attributes if it is valid, ends in 000 and is not borrowed from someone else. A
/// truncated form of `held`, the person's main number, does not count, because it may be a twin's too.
fn secondary_number(attributes: &RawAttributes, held: &str) -> Option<String> {
    let given = attributes.number.as_deref()?;
    let number = with_genuine_zeros(given)?.text().to_owned();
    let is_borrowed =
        attributes.name.as_deref().is_some_and(|name| is_borrowed_number(given, attributes.birth_date.as_deref(), name));
    (!is_borrowed && number.get(..15) != held.get(..15)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_or_borrowed_number_is_not_secondary() {
        let of = |name: &str, held| {
            let attributes = RawAttributes {
                name: Some(name.to_owned()),
                number: Some("220171195006013000".to_owned()),
                ..RawAttributes::default()
            };
            secondary_number(&attributes, held)
        };
        assert_eq!(of("王金花", "220171193506200081").as_deref(), Some("220171195006013000"));
        assert_eq!(of("王金花", "220171195006013027"), None);
        assert_eq!(of("弃婴", "220171201001010108"), None);
    }
}
