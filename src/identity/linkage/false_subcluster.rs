//! Detects a false subcluster: records of a namesake that support each other's links.
//!
//! The first was linked by name and birth date alone and brought a phone number. The phone number linked the next, with a
//! home in another county. Each record fits the rest of the person, but the group does not.

use std::sync::Arc;

use super::{
    engine::{Engine, Verdict},
    people::{Person, PersonNo},
    profile::Profile,
    record::Record,
    relink::MAX_MOVABLE,
    score::Score,
    value::Kind,
    veto::ELSEWHERE,
};

impl Engine {
    /// Finds a group of the person's records that probably belongs to a namesake, or returns `None`. The group shares a home or
    /// phone, and taken together does not match the person's other records.
    ///
    /// Records with an address come first in the result. If the others were matched again first, they would return to this
    /// person.
    pub(super) fn find_false_subcluster(&self, person: PersonNo) -> Option<Vec<Arc<Record>>> {
        // Limit the size: the comparison is quadratic, and a stored person may have thousands of records.
        let state = Some(self.person(person)).filter(|state| (2..=MAX_MOVABLE).contains(&state.movable.len()))?;
        let home = self.scorer.rules.of_kind(Kind::Address)?;
        let mut pairs = state.profile.of(home).flat_map(|one| state.profile.of(home).map(move |other| (one, other)));
        if !pairs.any(|(one, other)| self.scorer.compare(Kind::Address, one, other) == Some(ELSEWHERE)) {
            return None;
        }
        let unmatched = self.households(&state.movable).into_iter().filter(|records| self.are_unmatched_together(records, state));
        let mut subcluster = unmatched.min_by_key(|records| (records.len(), records.iter().map(|record| record.id).min()))?;
        subcluster.sort_by_key(|record| (record.values[home].is_none(), record.id));
        Some(subcluster)
    }

    /// Returns the records to move together from person `from` to person `to`: first `record`, then the others that share its
    /// home or phone. Returns `None` unless the group matches `to` well enough to link and better than `from`, and shares a
    /// home or phone only with `to`.
    pub(super) fn household_to_move(&self, record: &Record, from: &Person, to: &Person) -> Option<Vec<Arc<Record>>> {
        if !(2..=MAX_MOVABLE).contains(&from.movable.len()) {
            return None;
        }
        let is_record = |other: &Arc<Record>| other.id == record.id;
        let mut household = self.households(&from.movable).into_iter().find(|records| records.iter().any(is_record))?;
        let (together, current) = self.score_against_rest(&household, from)?;
        let target = self.scorer.score(&together, &*to.profile, true);
        household.sort_by_key(|other| (!is_record(other), other.id));
        (!current.same_home && target.same_home && target.bits > current.bits && self.verdict(&target) == Verdict::Link)
            .then_some(household)
    }

    /// Groups records into households, connected by shared homes and phones.
    fn households(&self, records: &[Arc<Record>]) -> Vec<Vec<Arc<Record>>> {
        let mut households: Vec<Vec<Arc<Record>>> = Vec::new();
        for record in records {
            let is_near = |other: &Arc<Record>| self.scorer.score(&**record, &**other, true).same_home;
            let near = households.extract_if(.., |household| household.iter().any(is_near));
            let joined = near.flatten().chain([Arc::clone(record)]).collect();
            households.push(joined);
        }
        households
    }

    fn are_unmatched_together(&self, records: &[Arc<Record>], person: &Person) -> bool {
        self.score_against_rest(records, person)
            .is_some_and(|(_, score)| score.weak_evidence && self.verdict(&score) != Verdict::Link)
    }

    /// Combines `records` into one profile, and returns it with its match score against the other records of `person`. Returns
    /// `None` if they cannot move as a group: there are fewer than two, one is pinned, or no record would remain.
    fn score_against_rest(&self, records: &[Arc<Record>], person: &Person) -> Option<(Profile, Score)> {
        if !(2..person.records as usize).contains(&records.len()) || records.iter().any(|record| self.pinned.contains(&record.id))
        {
            return None;
        }
        let (mut together, mut rest) = (Profile::default(), Profile::clone(&person.profile));
        for record in records {
            together.absorb(record);
            rest.forget(record);
        }
        let score = self.scorer.score(&together, &rest, true);
        Some((together, score))
    }
}
