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

    /// Increments the count of records in which `person` gives the ID number in `record`, a number that someone with another
    /// name holds. The count helps to decide whether the two are the same person. Does nothing unless the number is strong
    /// (fully valid).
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

    /// Rates a shared ID number as proof that `record` is about `person`, by comparing their names and other fields. The result
    /// ranges from `Sure` (nothing contradicts the number) to `Clash` (it belongs to someone else).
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

    /// Rescores two persons with their current data, and returns whether a reviewer should still compare them. That is so
    /// unless the score says that they are different. If they have two different valid ID numbers, all other evidence must
    /// point to one person.
    pub fn need_review(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.scorer.score(self.people.profile(one), self.people.profile(other), true);
        if score.two_numbers { self.is_doubtful(&score) } else { self.verdict(&score) != Verdict::Apart }
    }

    /// Returns whether `record`, which has no ID number, should follow another record whose ID number is corrected to that
    /// record's new person. `versions` is the corrected record before and after. `staying` are the records that remain behind.
    ///
    /// `record` must be a possible match for the corrected version, and score higher with it than with any in `staying`. A
    /// match only through the wrong number's birth date is not enough. If nothing stays, it also follows when it matches
    /// neither version.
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
