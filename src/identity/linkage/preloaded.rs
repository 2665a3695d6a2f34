//! Engine operations for working on a subset of a larger index. The caller loads the stored persons first and then links
//! records.

use super::{
    engine::{Engine, Verdict},
    people::{Person, PersonNo},
    record::Record,
    score::NumberTrust,
    trailing_zeros,
};

impl Engine {
    /// Adds a person from the database to the linking engine, and returns their index in the engine. Call it in order of
    /// creation, oldest first.
    pub fn add_stored_person(&mut self, person: Person) -> PersonNo {
        let index = self.people.add(person);
        self.track_zero_number(trailing_zeros::linkable_number(&self.scorer.rules, self.people.profile(index)), index);
        index
    }

    /// Replaces a person's state after one of their records changed, which discards the old values.
    pub fn replace_person(&mut self, index: PersonNo, person: Person) {
        self.people.replace(index, person);
    }

    /// Counts `record` as one more claim by `person` to its ID number, which someone with another name holds. The count helps
    /// to decide whether the two are the same person.
    pub fn claim(&mut self, record: &Record, person: PersonNo) {
        if let Some(number) = record.strong(self.scorer.number) {
            *self.claims.entry((number, person)).or_default() += 1;
        }
    }

    /// Indexes a loaded person under a blocking key.
    pub fn put(&mut self, key: u64, person: PersonNo) {
        self.blocks.put(key, person);
    }

    /// Registers `person` as the holder of the ID number in `record`, so that later records with that number find them. Does
    /// nothing unless the number is strong (fully valid).
    pub fn set_holder(&mut self, record: &Record, person: PersonNo) {
        if let Some(number) = record.strong(self.scorer.number) {
            self.holders.insert(number, person);
        }
    }

    /// Returns how far a shared ID number would prove that `record` is about `person`, judging by the name and the other
    /// fields.
    pub fn number_trust(&self, record: &Record, person: PersonNo) -> NumberTrust {
        self.scorer.number_trust(record, self.people.profile(person))
    }

    /// Returns whether a record that arrives with the source system's key for `person` is about someone else: the name differs,
    /// and no other value in the record ties the two together.
    pub fn is_other_person(&self, record: &Record, person: PersonNo) -> bool {
        self.scorer.is_other_person(record, self.people.profile(person))
    }

    /// Returns whether the record and the person both have strong ID numbers, but none in common.
    pub fn has_another_number(&self, record: &Record, person: PersonNo) -> bool {
        self.people.has_another_number(record, person)
    }

    /// Returns whether two persons could be the same: no name clash, no conflicting ID numbers and no reviewer's mark.
    pub fn may_be_one(&self, one: PersonNo, other: PersonNo) -> bool {
        let trust = self.scorer.number_trust(self.people.profile(one), self.people.profile(other));
        trust != NumberTrust::Clash && !self.people.have_two_numbers(one, other) && !self.are_marked_different(one, other)
    }

    /// Returns whether two persons would still need a review, given all that is now known of them.
    pub fn need_review(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.scorer.score(self.people.profile(one), self.people.profile(other), true);
        if score.two_numbers { self.is_doubtful(&score) } else { self.verdict(&score) != Verdict::Apart }
    }

    /// Returns whether a record without an ID number should move along with a record whose number is corrected. `versions` is
    /// that record before and after the correction.
    ///
    /// It moves if it fits the corrected record better than any in `staying`, and did not fit only through the birth date of the
    /// wrong number.
    pub fn moves_with_correction(&self, record: &Record, versions: [&Record; 2], staying: &[&Record]) -> bool {
        let score = |other: &Record| self.scorer.score(record, other, true);
        let [before, now] = versions.map(score);
        let fits = self.verdict(&now) != Verdict::Apart || staying.is_empty() && self.verdict(&before) == Verdict::Apart;
        fits && staying.iter().all(|other| score(other).bits < now.bits)
    }

    /// Adds the new values of an updated source record to the person it is already linked to. Returns that person, or the older
    /// person they were merged into as a result.
    pub fn add_update(&mut self, record: &Record, person: PersonNo) -> PersonNo {
        self.scorer.terms.count(&self.scorer.rules, record);
        if !self.people.profile(person).covers(record) {
            self.candidates(record);
            self.absorb(record, person);
            self.merge_matching_candidates(person);
        }
        self.root(person)
    }
}
