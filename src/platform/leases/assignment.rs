//! Decides which member should hold each lease. Every member computes the same result from the same state, so there is no
//! leader.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How strongly a process wants a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Priority {
    /// The process takes the lease only while no other wants it with normal priority.
    Standby,
    Normal,
}

/// The leases that a member could hold, by name.
pub(crate) type Candidacies = BTreeMap<String, Priority>;

/// The number of leases of each member, by kind and member id.
#[derive(Default)]
struct Loads<'a>(BTreeMap<(&'a str, &'a str), usize>);

impl<'a> Loads<'a> {
    fn of(&mut self, lease: &'a str, member: &'a str) -> &mut usize {
        let kind = lease.split('.').next().unwrap_or(lease);
        self.0.entry((kind, member)).or_default()
    }

    /// Returns the member with the fewest leases of this lease's kind, and the first of them if there are several.
    fn least_loaded(&mut self, lease: &'a str, members: &[&'a str]) -> Option<&'a str> {
        members.iter().copied().min_by_key(|member| *self.of(lease, member))
    }
}

/// Returns the member id that should hold each lease. `members` has each member's candidacies, and `owners` the present owner
/// of each lease.
///
/// A lease stays with its owner unless another candidate has at least two fewer leases of that kind.
pub(crate) fn assign<'a>(
    members: &BTreeMap<&'a str, &'a Candidacies>,
    owners: &BTreeMap<&str, &str>,
) -> BTreeMap<&'a str, &'a str> {
    let eligible = eligible_members(members);
    let (mut assigned, mut loads) = (BTreeMap::new(), Loads::default());
    for (&lease, candidates) in &eligible {
        if let Some(&owner) = candidates.iter().find(|candidate| owners.get(lease) == Some(candidate)) {
            assigned.insert(lease, owner);
            *loads.of(lease, owner) += 1;
        }
    }
    for (&lease, candidates) in &eligible {
        if !assigned.contains_key(lease)
            && let Some(member) = loads.least_loaded(lease, candidates)
        {
            assigned.insert(lease, member);
            *loads.of(lease, member) += 1;
        }
    }
    // Each move makes the loads more even, so this ends.
    while let Some((lease, from, to)) = next_move(&eligible, &assigned, &mut loads) {
        assigned.insert(lease, to);
        *loads.of(lease, from) -= 1;
        *loads.of(lease, to) += 1;
    }
    assigned
}

/// Returns, for each lease, the members that want it with the highest priority.
fn eligible_members<'a>(members: &BTreeMap<&'a str, &'a Candidacies>) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut by_priority: BTreeMap<(&str, Priority), Vec<&str>> = BTreeMap::new();
    for (&member, &candidacies) in members {
        for (lease, &priority) in candidacies {
            by_priority.entry((lease, priority)).or_default().push(member);
        }
    }
    // A lease's highest priority comes last, and replaces the others.
    by_priority.into_iter().map(|((lease, _), members)| (lease, members)).collect()
}

/// Returns a lease whose move would even out the loads, with its old and new member. It takes from the busiest member first, so
/// that few leases move.
fn next_move<'a>(
    eligible: &BTreeMap<&'a str, Vec<&'a str>>,
    assigned: &BTreeMap<&'a str, &'a str>,
    loads: &mut Loads<'a>,
) -> Option<(&'a str, &'a str, &'a str)> {
    let moves = assigned.iter().filter_map(|(&lease, &from)| {
        let to = loads.least_loaded(lease, eligible.get(lease)?)?;
        let load = *loads.of(lease, from);
        (load >= *loads.of(lease, to) + 2).then_some((load, (lease, from, to)))
    });
    moves.max().map(|(_, best)| best)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wants(kind: &str, count: usize, priority: Priority) -> Candidacies {
        (0..count).map(|number| (format!("{kind}.{number}"), priority)).collect()
    }

    fn shares(assigned: &BTreeMap<&str, &str>, kind: &str, members: &[&str]) -> Vec<usize> {
        let share = |member| assigned.iter().filter(|(lease, owner)| lease.starts_with(kind) && *owner == member).count();
        members.iter().map(share).collect()
    }

    #[test]
    fn each_kind_is_spread_evenly() {
        let all: Candidacies =
            wants("partition", 6, Priority::Normal).into_iter().chain(wants("job", 4, Priority::Normal)).collect();
        let assigned = assign(&BTreeMap::from([("a", &all), ("b", &all), ("c", &all)]), &BTreeMap::new());
        assert_eq!(shares(&assigned, "partition", &["a", "b", "c"]), [2, 2, 2]);
        assert_eq!(shares(&assigned, "job", &["a", "b", "c"]), [2, 1, 1]);
    }

    #[test]
    fn a_new_member_gets_its_share_and_nothing_else_moves() {
        for count in 1..=24 {
            let (all, ids) = (wants("partition", count, Priority::Normal), ["e", "b", "d", "a", "c"]);
            let (mut members, mut owners) = (BTreeMap::new(), BTreeMap::new());
            for (joined, id) in ids.into_iter().enumerate() {
                members.insert(id, &all);
                let assigned = assign(&members, &owners);
                let shares = shares(&assigned, "partition", &ids[..=joined]);
                assert!(shares.iter().max().unwrap() - shares.iter().min().unwrap() <= 1, "{count}: {shares:?}");
                assert!(assigned.iter().all(|(lease, owner)| *owner == id || owners[lease] == *owner), "{count}");
                assert_eq!(assign(&members, &assigned), assigned, "a fair assignment is stable");
                owners = assigned;
            }
        }
    }

    #[test]
    fn a_lease_goes_only_to_a_member_that_wants_it() {
        let (three, one) = (wants("source", 3, Priority::Normal), wants("source", 1, Priority::Normal));
        let owners = BTreeMap::from([("source.0", "a"), ("source.1", "b"), ("source.2", "gone")]);
        let assigned = assign(&BTreeMap::from([("a", &three), ("b", &one)]), &owners);
        assert_eq!(assigned, BTreeMap::from([("source.0", "b"), ("source.1", "a"), ("source.2", "a")]));
    }

    #[test]
    fn a_standby_holds_leases_only_while_nobody_else_wants_them() {
        let (standby, normal) = (wants("supervision", 4, Priority::Standby), wants("supervision", 4, Priority::Normal));
        let alone = assign(&BTreeMap::from([("router", &standby)]), &BTreeMap::new());
        assert_eq!(shares(&alone, "supervision", &["router"]), [4]);
        let both = assign(&BTreeMap::from([("router", &standby), ("dedicated", &normal)]), &alone);
        assert_eq!(shares(&both, "supervision", &["router", "dedicated"]), [0, 4]);
    }
}
