//! [`HouseholdMatcher`]: loads the candidate households for a batch and assigns each family to one.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use super::Family;
use crate::index::{IdentityKeys, match_context::uuid};
use crate::repository;
use db::{Error, Tx};
use model::event::{PersonKey, System};

/// A person in more households than this, such as the director of a care home or an official guardian, is not used to find
/// candidates. Otherwise each new family would be compared with all the others.
const MAX_HOUSEHOLDS_PER_PERSON: usize = 40;

/// The latest description of a family by its source system.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FamilyDescription {
    system: System,
    /// The division code. For a description loaded from the database, this is its household's division.
    division: String,
    members: BTreeSet<PersonKey>,
    is_deleted: bool,
}

/// The stored households and families that share a source ID or a member with a batch.
#[derive(Default)]
pub(super) struct HouseholdMatcher {
    pub sources: BTreeMap<String, String>,
    /// The households of each person, with the number of family descriptions that list the person.
    homes: FxHashMap<PersonKey, BTreeMap<String, usize>>,
    /// How many persons each household has.
    sizes: FxHashMap<String, usize>,
    /// The family descriptions by source ID.
    described: FxHashMap<String, FamilyDescription>,
    /// The distinct descriptions of each household, with a count. A system may enter one person as thousands of identical
    /// families.
    families: FxHashMap<String, BTreeMap<FamilyDescription, usize>>,
}

impl HouseholdMatcher {
    pub async fn load(tx: &mut Tx, families: &[(String, &Family)]) -> Result<Self, Error> {
        let sources: Vec<&str> = families.iter().map(|(source, _)| source.as_str()).collect();
        let members: Vec<&PersonKey> =
            families.iter().flat_map(|(_, family)| &family.members).map(|(member, _)| member).collect();
        let candidates = repository::household_candidates(tx, &sources, &members).await?;
        let (mut matcher, mut stored) = (Self::default(), FxHashMap::default());
        for candidate in candidates.iter() {
            match candidate {
                repository::HouseholdCandidate::Known { source_id, household } => {
                    matcher.sources.insert(source_id.to_owned(), household.to_owned());
                }
                repository::HouseholdCandidate::Member { source_id, household, system, person, is_deleted, division } => {
                    let empty = || FamilyDescription {
                        system: system.into(),
                        division: division.to_owned(),
                        members: BTreeSet::new(),
                        is_deleted,
                    };
                    let family = stored.entry((household.to_owned(), source_id.to_owned())).or_insert_with(empty);
                    family.members.insert(person.into());
                    matcher.join(household, person.into());
                }
            }
        }
        for ((household, source), family) in stored {
            matcher.describe(&household, source, family);
        }
        Ok(matcher)
    }

    /// Sets, in memory, the current description of the family with the ID `source`, which belongs to `household`. Returns the
    /// description that it replaces, if any.
    fn describe(&mut self, household: &str, source: String, family: FamilyDescription) -> Option<FamilyDescription> {
        let families = self.families.entry(household.to_owned()).or_default();
        *families.entry(family.clone()).or_default() += 1;
        let previous = self.described.insert(source, family)?;
        match families.get_mut(&previous) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(families.remove(&previous)),
        }
        Some(previous)
    }

    fn join(&mut self, household: &str, person: PersonKey) {
        let families = self.homes.entry(person).or_default().entry(household.to_owned()).or_default();
        *self.sizes.entry(household.to_owned()).or_default() += usize::from(*families == 0);
        *families += 1;
    }

    fn leave(&mut self, household: &str, person: PersonKey) {
        let homes = self.homes.entry(person).or_default();
        if let Some(families) = homes.get_mut(household).filter(|families| **families > 1) {
            *families -= 1;
        } else if let Some(size) = homes.remove(household).and_then(|_| self.sizes.get_mut(household)) {
            *size -= 1;
        }
    }

    /// Assigns each family, paired with its source ID, to a household, and returns the household keys in the same order. Known
    /// families are processed first, so that members who left them no longer count there.
    pub fn assign_all(&mut self, keys: &IdentityKeys, families: &[(String, &Family)]) -> Vec<String> {
        let mut order: Vec<usize> = (0..families.len()).collect();
        order.sort_by_key(|at| !self.sources.contains_key(&families[*at].0));
        let mut found = vec![String::new(); families.len()];
        for at in order {
            found[at] = self.assign(keys, &families[at].0, families[at].1);
        }
        found
    }

    /// Assigns the family with the ID `source` to its previous household, else to the matching household with which it shares
    /// the most members, else to a new household. Updates the in-memory membership and returns the household key.
    fn assign(&mut self, keys: &IdentityKeys, source: &str, family: &Family) -> String {
        let members: BTreeSet<PersonKey> = family.members.iter().map(|(member, _)| member.clone()).collect();
        let existing = self.sources.get(source).cloned();
        let key = existing
            .or_else(|| self.best_match(&members, &family.system, &family.division))
            .unwrap_or_else(|| uuid(keys.hash(b"household", &[source])));
        self.sources.insert(source.to_owned(), key.clone());
        members.iter().for_each(|member| self.join(&key, member.clone()));
        let described =
            FamilyDescription { system: family.system.clone(), division: family.division.clone(), members, is_deleted: false };
        let previous = self.describe(&key, source.to_owned(), described);
        previous.into_iter().flat_map(|previous| previous.members).for_each(|member| self.leave(&key, member));
        key
    }

    /// Returns the key of the existing household that shares the most of a new family's `members`. The shared members must be
    /// at least half of both the family and the household. Households that the family has split off from are excluded. Returns
    /// `None` if none qualifies.
    ///
    /// Only the members' own households are checked, because a batch has thousands of others.
    fn best_match(&self, members: &BTreeSet<PersonKey>, system: &System, division: &str) -> Option<String> {
        let homes = members.iter().filter_map(|member| self.homes.get(member));
        let (few, many): (Vec<_>, Vec<_>) = homes.partition(|homes| homes.len() <= MAX_HOUSEHOLDS_PER_PERSON);
        let mut shared: BTreeMap<&String, usize> = BTreeMap::new();
        for household in few.into_iter().flat_map(BTreeMap::keys) {
            *shared.entry(household).or_insert_with(|| many.iter().filter(|homes| homes.contains_key(household)).count()) += 1;
        }
        // A second family in the same system means a separation if it has exactly half of the members, or lives elsewhere
        // while someone stays in the first. A family that is re-entered after a death keeps its division.
        let stays =
            |first: &FamilyDescription| !first.is_deleted && first.division != division && !first.members.is_subset(members);
        let has_left = |key: &String, shared: usize| {
            let mut first = self.families.get(key).into_iter().flat_map(BTreeMap::keys).filter(|one| one.system == *system);
            first.any(|one| shared * 2 == self.sizes[key] || stays(one))
        };
        let near = shared
            .into_iter()
            .filter(|(key, shared)| overlaps(*shared, members.len(), self.sizes[*key]) && !has_left(key, *shared));
        near.max_by_key(|(key, shared)| (*shared, std::cmp::Reverse(*key))).map(|(key, _)| key.clone())
    }
}

/// Returns whether `shared`, the number of members common to two groups of sizes `one` and `other`, is nonzero and at least
/// half of the larger group.
fn overlaps(shared: usize, one: usize, other: usize) -> bool {
    shared > 0 && shared * 2 >= one.max(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlap_must_be_half_of_the_larger_group() {
        assert!(overlaps(1, 1, 2) && overlaps(2, 4, 3) && overlaps(3, 3, 3));
        assert!(!overlaps(1, 3, 2) && !overlaps(0, 0, 0) && !overlaps(2, 5, 2));
    }

    #[test]
    fn a_person_who_leaves_a_family_of_two_gets_a_new_household() {
        let keys = IdentityKeys::new([1; 32], [2; 32]);
        let family = |system: &str, members: &[&str]| Family {
            system: system.into(),
            reference: String::new(),
            division: String::new(),
            head: members[0].into(),
            members: members.iter().map(|member| ((*member).into(), String::new())).collect(),
            event: "e".into(),
        };
        for (system, members, is_same) in [("a", &["she"][..], false), ("a", &["she", "he"], true), ("b", &["she"], true)] {
            let mut matcher = HouseholdMatcher::default();
            let couple = matcher.assign(&keys, "1", &family("a", &["he", "she"]));
            assert_eq!(matcher.assign(&keys, "2", &family(system, members)) == couple, is_same, "{system} {members:?}");
        }
    }

    /// Otherwise each new family would be compared with all earlier ones.
    #[test]
    fn identical_family_descriptions_are_stored_once() {
        let (keys, mut matcher) = (IdentityKeys::new([1; 32], [2; 32]), HouseholdMatcher::default());
        let family = |division: &str| Family {
            system: "a".into(),
            reference: String::new(),
            division: division.to_owned(),
            head: "she".into(),
            members: vec![("she".into(), String::new())],
            event: "e".into(),
        };
        let homes: BTreeSet<String> =
            (0..1_000).map(|source| matcher.assign(&keys, &source.to_string(), &family("here"))).collect();
        let counts =
            |matcher: &HouseholdMatcher| matcher.families.values().flat_map(BTreeMap::values).copied().collect::<Vec<_>>();
        assert_eq!((homes.len(), counts(&matcher)), (1, vec![1_000]));
        matcher.assign(&keys, "7", &family("there"));
        assert_eq!(counts(&matcher), [999, 1]);
        matcher.assign(&keys, "7", &family("here"));
        assert_eq!(counts(&matcher), [1_000]);
    }

    #[test]
    fn a_guardian_of_many_counts_as_a_member_but_finds_no_candidates() {
        let mut matcher = HouseholdMatcher::default();
        for number in 0..=MAX_HOUSEHOLDS_PER_PERSON {
            [format!("ward{number}"), "guardian".to_owned()]
                .into_iter()
                .for_each(|one| matcher.join(&format!("h{number}"), one.as_str().into()));
        }
        for (members, expected) in [("guardian new", None), ("guardian ward7 new", Some("h7"))] {
            let keys: Vec<PersonKey> = members.split(' ').map(PersonKey::from).collect();
            assert_eq!(matcher.best_match(&keys.into_iter().collect(), &"a".into(), "").as_deref(), expected, "{members}");
        }
    }

    #[test]
    fn a_family_joins_the_household_with_which_it_shares_most() {
        let mut matcher = HouseholdMatcher::default();
        for (household, members) in [("h1", "a b c"), ("h2", "b c d d"), ("h3", "e f g h i")] {
            members.split(' ').for_each(|member| matcher.join(household, member.into()));
        }
        for (members, expected) in
            [("b c d", Some("h2")), ("b c", Some("h1")), ("e f", None), ("e f g x", Some("h3")), ("x", None)]
        {
            let keys: Vec<PersonKey> = members.split(' ').map(PersonKey::from).collect();
            assert_eq!(matcher.best_match(&keys.into_iter().collect(), &"a".into(), "").as_deref(), expected, "{members}");
        }
    }
}
