//! Finds a secondary number ending in 000, which a person's records give besides the number that they hold. It no longer resolves
//! to them, but data filed under it may be theirs.

use std::collections::BTreeSet;

use super::CLAIMANTS;
use crate::index::{
    IdentityKeys, match_context,
    number::{is_borrowed_number, with_genuine_zeros},
    standard::RawAttributes,
};
use db::{Arg, Error, Store};

/// Selects the statements of the holders of the given numbers. Input rows: number hash and the number's index in the request.
const SELECT_STATEMENTS: &str = "SELECT CAST(value ->> 1 AS BIGINT), said.sealed FROM {rows} \
     CROSS JOIN person_identifier a CROSS JOIN source_record s CROSS JOIN statement said \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND s.person_key = a.person_key AND said.said_id = s.said_id";
const HELD: &str =
    "SELECT i.number_hash FROM {rows} CROSS JOIN person_identifier i WHERE i.number_hash = value ->> 0 AND i.active = 1";

/// Returns the secondary numbers of the holders of `held`, each with the index of the held number. One of the holder's records
/// must give it, and it must not resolve to anyone else.
///
/// # Errors
/// The database failed, or a statement cannot be decrypted.
pub async fn secondary_numbers(store: &Store, keys: &IdentityKeys, held: &[&str]) -> Result<BTreeSet<(usize, String)>, Error> {
    let mut found = BTreeSet::new();
    if held.is_empty() {
        return Ok(found);
    }
    let hashed = Arg::rows(held.iter().map(|number| keys.number_hash(number)).zip(0_i64..));
    for row in store.read(SELECT_STATEMENTS, &[hashed]).await? {
        let index = usize::try_from(row.int(0)).unwrap_or_default();
        found.extend(secondary_number(&match_context::unseal(keys, row.str(1))?, held[index]).map(|number| (index, number)));
    }
    for sql in [CLAIMANTS, HELD] {
        if found.is_empty() {
            break;
        }
        let hashes: BTreeSet<String> = found.iter().map(|(_, number)| keys.number_hash(number)).collect();
        let taken: BTreeSet<String> = store.read(sql, &[Arg::rows(hashes)]).await?.iter().map(|row| row.text(0)).collect();
        found.retain(|(_, number)| !taken.contains(&keys.number_hash(number)));
    }
    Ok(found)
}

/// Returns a statement's secondary number. A truncated form of the held number does not count, because it may be a twin's too.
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
