//! An engine for a part of a larger index: persons are brought in as they are on record, then records are linked.

use super::{
    engine::{Engine, Verdict},
    people::{Person, PersonNo},
    record::Record,
    score::Belief,
    zeros,
};

impl Engine {
    /// A place for a person of the index and all that is known of it. Call it in the order of their age.
    pub fn seat(&mut self, person: Person) -> PersonNo {
        let place = self.people.add(person);
        self.note_giver(zeros::joining(&self.judge.rules, self.people.profile(place)), place);
        place
    }

    /// The same anew, when a record has changed its word: the old one is nobody's any more.
    pub fn reseat(&mut self, place: PersonNo, person: Person) {
        self.people.replace(place, person);
    }

    /// That a record of the person gives a number that somebody with another name holds.
    pub fn claim(&mut self, record: &Record, person: PersonNo) {
        if let Some(number) = record.strong(self.judge.number) {
            *self.claims.entry((number, person)).or_default() += 1;
        }
    }

    /// Puts a seated person under a blocking key.
    pub fn put(&mut self, key: u64, person: PersonNo) {
        self.blocks.put(key, person);
    }

    /// That a person holds the strong number of a record.
    pub fn hold(&mut self, record: &Record, person: PersonNo) {
        if let Some(number) = record.strong(self.judge.number) {
            self.holders.insert(number, person);
        }
    }

    /// What an equal number would be worth beside the rest of the record.
    pub fn belief(&self, record: &Record, person: PersonNo) -> Belief {
        self.judge.belief(record, self.people.profile(person))
    }

    /// Whether a record that comes under the reference of a person is another's: its name is, and nothing that it says itself holds the
    /// two together.
    pub fn is_anothers(&self, record: &Record, person: PersonNo) -> bool {
        self.judge.is_anothers(record, self.people.profile(person))
    }

    /// Whether record and person have strong numbers, and none in common.
    pub fn has_another_number(&self, record: &Record, person: PersonNo) -> bool {
        self.people.has_another_number(record, person)
    }

    /// Whether nothing speaks against two persons being one.
    pub fn may_be_one(&self, one: PersonNo, other: PersonNo) -> bool {
        let belief = self.judge.belief(self.people.profile(one), self.people.profile(other));
        belief != Belief::Clash && !self.people.have_two_numbers(one, other) && !self.are_told_apart(one, other)
    }

    /// Whether a human would be asked about two persons, by all that is known of them now.
    pub fn are_in_doubt(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.judge.score(self.people.profile(one), self.people.profile(other), true);
        if score.two_numbers { self.is_doubtful(&score) } else { self.verdict(&score) != Verdict::Apart }
    }

    /// Whether a record without a number goes with one whose number is corrected: it fits none of those that stay as well, and did
    /// not fit only by the birthday of the wrong number.
    pub fn follows(&self, record: &Record, words: [&Record; 2], staying: &[&Record]) -> bool {
        let score = |other: &Record| self.judge.score(record, other, true);
        let [before, now] = words.map(score);
        let fits = self.verdict(&now) != Verdict::Apart || staying.is_empty() && self.verdict(&before) == Verdict::Apart;
        fits && staying.iter().all(|other| score(other).bits < now.bits)
    }

    /// A record whose person is known says something new. Answers the person, who may have turned out to be an older one.
    pub fn follow(&mut self, record: &Record, person: PersonNo) -> PersonNo {
        self.judge.terms.count(&self.judge.rules, record);
        if !self.people.profile(person).covers(record) {
            self.candidates(record);
            self.absorb(record, person);
            self.join_neighbours(person);
        }
        self.root(person)
    }
}
