//! Reconsiders weak links. A record that was linked by name and birth date alone may belong to a namesake who only appears
//! later.

use std::sync::Arc;

use super::{
    engine::{Engine, Verdict},
    people::{Person, PersonNo},
    profile::ProfileWithout,
    record::Record,
    score::Score,
    trailing_zeros::is_named,
    value::Kind,
    veto::HOMOPHONE,
};

/// Maximum number of movable records tracked per person. A person with more is known well enough.
pub(super) const MAX_MOVABLE: usize = 12;

/// A record that went from one person to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moved {
    pub record: u64,
    pub from: PersonNo,
    pub to: PersonNo,
}

/// Records that leave a person together.
type LeavingRecords = (PersonNo, Vec<Arc<Record>>);

impl Engine {
    /// Adds `record` to the person's movable records, which are rescored later and may be relinked to someone else. Does
    /// nothing if the record has a strong (fully valid) ID number, if its ID is 0, or if the person's list is full.
    pub(super) fn track_movable(&mut self, record: &Record, person: PersonNo) {
        let loose = &mut self.people.get_mut(person).movable;
        if record.id != 0 && loose.len() < MAX_MOVABLE && record.strong(self.scorer.number).is_none() {
            loose.push(Arc::new(record.clone()));
        }
    }

    /// Returns whether a record with the same ID is already among the person's movable records (those that may still be
    /// relinked to someone else). Such records are identical and move together. Always false for ID 0.
    pub(super) fn has_identical_record(&self, record: &Record, person: PersonNo) -> bool {
        record.id != 0 && self.person(person).movable.iter().any(|loose| loose.id == record.id)
    }

    /// Rechecks earlier links after `person` gains new data. A record without a strong ID number is relinked if it no longer
    /// matches its person. Records also move in either direction between `person` and the top candidates of the latest match,
    /// if they fit better there.
    ///
    /// `except` is the ID of the record that was just linked. It moves only together with records that share its home or phone.
    pub(super) fn reconsider(&mut self, person: PersonNo, except: u64) {
        let limit = self.scorer.rules.decide.compare;
        let mut leaving = Vec::new();
        self.collect_misfits(self.root(person), &mut leaving);
        // A record linked by a number that ends in 000 may now belong to either person.
        self.others_with_number(self.root(person)).for_each(|other| self.collect_misfits(other, &mut leaving));
        for index in 0..self.ranking.ranked.len().min(limit) {
            let (person, other) = (self.root(person), self.root(self.ranking.ranked[index].person));
            if person != other {
                self.collect_better_fits(person, other, &mut leaving);
                self.collect_better_fits(other, person, &mut leaving);
            }
        }
        for (from, records) in leaving.into_iter().filter(|(_, records)| records.iter().any(|record| record.id != except)) {
            self.relink_records(from, records);
        }
        if let Some(subcluster) = self.find_false_subcluster(self.root(person)) {
            self.relink_records(person, subcluster);
        }
    }

    /// Adds to `leaving` the person's records that would no longer be linked to them if they arrived now. Only records that
    /// were linked without a strong (fully valid) ID number are checked. A person's only record stays.
    fn collect_misfits(&self, person: PersonNo, leaving: &mut Vec<LeavingRecords>) {
        let state = self.person(person);
        let fits = |record: &Record| {
            let score = self.fit(record, state);
            // When a number that ends in 000 no longer holds the records together, the nameless record is the one to leave.
            self.verdict(&score) == Verdict::Link || (score.zero_number.is_some() && is_named(&self.scorer.rules, record))
        };
        if state.records > 1 {
            leaving.extend(
                state.records_to_rescore().iter().filter(|record| !fits(record)).map(|record| (person, vec![Arc::clone(record)])),
            );
        }
    }

    /// Adds to `leaving` the records of person `from` that match person `to` about as well or better. Only records that were
    /// linked without a strong (fully valid) ID number are checked. Records of one household may be added as a group.
    fn collect_better_fits(&self, from: PersonNo, to: PersonNo, leaving: &mut Vec<LeavingRecords>) {
        let (from_person, to_person) = (self.person(from), self.person(to));
        if from_person.records < 2 {
            return;
        }
        for record in from_person
            .records_to_rescore()
            .iter()
            .filter(|record| !self.scorer.have_other_names(&***record, &*to_person.profile))
        {
            let target = self.scorer.score(&**record, &*to_person.profile, true);
            let fits = self.verdict(&target) == Verdict::Link;
            let current = || self.fit(record, from_person);
            let is_either = || {
                (self.may_be_masked_twin(&target) || self.matches_name_and_home(&target))
                    && self.may_be_either([&current(), &target], [from, to])
            };
            if fits
                && target.same_home
                && let Some(household) = self.household_to_move(record, from_person, to_person)
            {
                leaving.push((from, household));
            } else if (fits && target.bits > current().bits - self.scorer.rules.decide.rival) || is_either() {
                leaving.push((from, vec![Arc::clone(record)]));
            }
        }
    }

    /// Scores a record against the other records of its person.
    fn fit(&self, record: &Record, person: &Person) -> Score {
        self.scorer.score(record, &ProfileWithout { profile: &person.profile, without: record }, true)
    }

    /// Detaches `records` from person `from` and matches each again, possibly to another or a new person. All are detached
    /// first, so that none supports another's link.
    fn relink_records(&mut self, from: PersonNo, mut records: Vec<Arc<Record>>) {
        let from = self.root(from);
        records.retain(|record| self.detach_if_movable(from, record));
        let question_count = self.questions.len();
        for record in records {
            let linked = self.by_evidence(&record, None);
            if linked.person != self.root(from) {
                self.moves.push(Moved { record: record.id, from, to: linked.person });
            }
        }
        self.questions[question_count..].iter_mut().for_each(|question| question.from_reconsideration = true);
    }

    /// Removes a record from person `from` so that it can be matched again. Returns `false`, and changes nothing, if the record
    /// is pinned (excluded from automatic moves), is tied to the person by a strong ID number, or is their only record.
    fn detach_if_movable(&mut self, from: PersonNo, record: &Record) -> bool {
        let person = self.people.get_mut(from);
        let index = person.movable.iter().position(|loose| loose.id == record.id).filter(|_| person.records > 1);
        let Some(index) = index.filter(|_| !self.pinned.contains(&record.id)) else { return false };
        person.movable.swap_remove(index);
        person.records -= 1;
        self.people.change(from, |profile| profile.forget(record));
        true
    }

    /// Removes the old version `before` of an updated record from `person`, if the new version `now` does not match the
    /// person's other records. Returns whether it did. A record that is pinned, has a strong ID number or is the person's only
    /// one stays.
    pub fn detach_if_unmatched(&mut self, person: PersonNo, before: &Record, now: &Record) -> bool {
        let rest = ProfileWithout { profile: self.people.profile(person), without: before };
        self.verdict(&self.scorer.score(now, &rest, true)) != Verdict::Link && self.detach_if_movable(person, before)
    }

    /// Returns the IDs of the person's records that have no strong ID number, but match their other records and share a home or
    /// phone with them. The name must be equal or sound the same, because a merely similar name may turn out to be a twin's.
    pub fn records_linked_by_home(&self, person: PersonNo) -> impl Iterator<Item = u64> {
        let state = self.person(person);
        let is_tied = |score: Score| {
            score.same_home && self.scorer.is_within(&score, Kind::Name, HOMOPHONE) && self.verdict(&score) == Verdict::Link
        };
        state.records_to_rescore().iter().filter(move |record| is_tied(self.fit(record, state))).map(|record| record.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{
        profile::Profile,
        tests::{HOME, check},
    };

    /// Rescoring is quadratic in a person's records, so it stops above a limit.
    #[test]
    fn person_with_too_many_records_is_not_rescored() {
        let mut engine = check(&[], &[]).engine;
        let texts = ["汪秀英", "", "1982-03-15", "女", HOME, ""].map(|text| (!text.is_empty()).then(|| text.to_owned()));
        let record = Arc::new(Record::of(&engine.scorer.rules, &texts));
        for (records, rescored) in [(64, 64), (65, 0)] {
            let (mut profile, loose) = (Profile::default(), vec![Arc::clone(&record); records as usize]);
            loose.iter().for_each(|record| profile.absorb(record));
            let person = engine.add_stored_person(Person { profile: Arc::new(profile), records, movable: loose });
            assert_eq!(engine.records_linked_by_home(person).count(), rescored);
        }
    }
}
