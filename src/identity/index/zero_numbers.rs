//! Lookup by valid ID numbers that end in 000.
//!
//! A spreadsheet may have truncated several numbers to the same one, so nobody holds such a number. It is stored beside each
//! person who claims it and is recomputed with the golden record. A lookup finds the only claimant who has a name.

mod secondary;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    IdentityKeys,
    golden::{self, GoldenRecord},
    match_context::MatchContext,
    number::with_genuine_zeros,
    person_state::{PersonState, SourcedStatement},
};
use crate::linkage::{
    profile::Profile,
    trailing_zeros::{claimed, is_whole_name, proves_truncation},
    value::{Kind, Number, Value},
};
use crate::repository;
use db::{Error, Store};

pub use secondary::secondary_numbers;

/// The person that a number ending in 000 resolves to.
pub struct Claimant {
    /// Hash of the number.
    pub hash: String,
    pub key: String,
    /// Empty if no record gives a name.
    pub name: String,
    is_named: bool,
    is_truncated: bool,
}

/// Looks up the persons identified by valid resident ID numbers that end in 000. Other items of `numbers` are ignored, and the
/// database is not queried if none remain. A number that could identify several persons is omitted.
///
/// A holder in the `person_identifier` table takes priority, because their number was converted from 15 digits and cannot have
/// been truncated.
///
/// # Errors
/// The database failed.
pub async fn resolve_claimants(store: &Store, keys: &IdentityKeys, numbers: &[&str]) -> Result<Vec<Claimant>, Error> {
    let hash_of = |number: Number| keys.number_hash(number.text());
    let hashes: BTreeSet<String> = numbers.iter().copied().filter_map(with_genuine_zeros).map(hash_of).collect();
    if hashes.is_empty() {
        return Ok(Vec::new());
    }
    let mut claimants: BTreeMap<String, Vec<Claimant>> = BTreeMap::new();
    for row in repository::zero_number_claimants(store, hashes.into_iter().collect()).await? {
        let golden = golden::open(keys, row.profile.as_str())?;
        // The row may outlive the records that gave the number.
        let Some(number) = of_golden(&golden).filter(|number| keys.number_hash(number.text()) == row.hash.as_str()) else {
            continue;
        };
        let text = |field: &str| golden.0.get(field).map(|field_value| field_value.value.clone()).unwrap_or_default();
        let is_named = Value::read(Kind::Name, &text("name")).is_some_and(|name| is_whole_name(&name));
        let is_truncated = Value::read(Kind::Category, &text("sex")).is_some_and(|sex| proves_truncation(&number, &sex));
        let claimant = Claimant { hash: row.hash.clone(), key: row.key, name: text("name"), is_named, is_truncated };
        claimants.entry(row.hash).or_default().push(claimant);
    }
    Ok(claimants.into_values().filter_map(sole_claimant).collect())
}

fn sole_claimant(mut claimants: Vec<Claimant>) -> Option<Claimant> {
    if claimants.iter().any(|claimant| claimant.is_named) {
        claimants.retain(|claimant| claimant.is_named);
    }
    let last = claimants.pop()?;
    (claimants.is_empty() && !last.is_truncated).then_some(last)
}

/// Returns the resident ID number in a person's encrypted golden record, if it is valid and ends in 000. Other persons may have
/// the same number.
pub fn of_profile(keys: &IdentityKeys, profile: &str) -> Option<String> {
    Some(of_golden(&golden::open(keys, profile).ok()?)?.text().to_owned())
}

pub(super) fn of_golden(golden: &GoldenRecord) -> Option<Number> {
    with_genuine_zeros(&golden.0.get("id_number")?.value)
}

/// Returns a lookup row for each person in `states` whose source records contain a valid ID number ending in 000. Few persons
/// have one.
pub(super) fn claims<'s>(
    states: impl Iterator<Item = &'s PersonState>,
    context: &MatchContext,
) -> Vec<repository::ZeroNumberClaim<'s>> {
    let has_one =
        |sourced: &SourcedStatement| sourced.statement.attributes.number.as_deref().and_then(with_genuine_zeros).is_some();
    let states = states.filter(|state| state.statements.iter().any(has_one));
    let claims: BTreeMap<_, _> = states.map(|state| (&state.key, claim(state, context))).collect();
    claims.into_iter().map(|(key, hash)| repository::ZeroNumberClaim { key, hash }).collect()
}

/// Returns the hash of the person's valid ID number ending in 000, under which they can be looked up. Returns an empty string
/// if their records have no such number, or it cannot be their only ID number. Records whose number is marked as someone else's
/// are ignored.
pub(super) fn claim(state: &PersonState, context: &MatchContext) -> String {
    let mut profile = Profile::default();
    state.statements.iter().filter(|sourced| !sourced.doubted).for_each(|sourced| profile.absorb(&sourced.statement.record));
    claimed(&context.rules, &profile).map(|number| context.keys.number_hash(number.text())).unwrap_or_default()
}
