//! A number that ends in 000 beside one that a person holds. It finds her no more, but what was done under it may be hers.

use std::collections::BTreeSet;

use super::CLAIMANTS;
use crate::index::{
    IdentityKeys, match_context,
    number::{is_borrowed_number, uncut},
    standard::RawAttributes,
};
use db::{Arg, Error, Store};

/// What the records say of whoever holds a number. Rows: its hash, and the number's place among those that are asked.
const SAID: &str = "SELECT CAST(value ->> 1 AS BIGINT), said.sealed FROM {rows} \
     CROSS JOIN person_identifier a CROSS JOIN source_record s CROSS JOIN statement said \
     WHERE a.number_hash = value ->> 0 AND a.active = 1 AND s.person_key = a.person_key AND said.said_id = s.said_id";
const HELD: &str =
    "SELECT i.number_hash FROM {rows} CROSS JOIN person_identifier i WHERE i.number_hash = value ->> 0 AND i.active = 1";

/// The second numbers of the holders of these, each with the place of the held one: a record of hers gives it, and it can lead to
/// nobody else.
///
/// # Errors
/// The store failed, or what a record says cannot be opened.
pub async fn seconds(store: &Store, keys: &IdentityKeys, held: &[&str]) -> Result<BTreeSet<(usize, String)>, Error> {
    let mut found = BTreeSet::new();
    if held.is_empty() {
        return Ok(found);
    }
    let asked = Arg::rows(held.iter().map(|number| keys.number_hash(number)).zip(0_i64..));
    for row in store.read(SAID, &[asked]).await? {
        let place = usize::try_from(row.int(0)).unwrap_or_default();
        found.extend(second(&match_context::unseal(keys, row.str(1))?, held[place]).map(|number| (place, number)));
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

/// What a spreadsheet has left of the held number is a mistake, and may have been a twin's too.
fn second(said: &RawAttributes, held: &str) -> Option<String> {
    let given = said.number.as_deref()?;
    let number = uncut(given)?.text().to_owned();
    let is_lent = said.name.as_deref().is_some_and(|name| is_borrowed_number(given, said.birth_date.as_deref(), name));
    (!is_lent && number.get(..15) != held.get(..15)).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_number_and_a_mothers_are_no_second_ones() {
        let of = |name: &str, held| {
            let said = RawAttributes {
                name: Some(name.to_owned()),
                number: Some("220171195006013000".to_owned()),
                ..RawAttributes::default()
            };
            second(&said, held)
        };
        assert_eq!(of("王金花", "220171193506200081").as_deref(), Some("220171195006013000"));
        assert_eq!(of("王金花", "220171195006013027"), None);
        assert_eq!(of("弃婴", "220171201001010108"), None);
    }
}
