//! One number under two names. Who gave it first need not be right: the name may be a slip, or the number that of the row above.

use std::{cmp::Ordering, sync::Arc};

use super::{
    engine::{Choice, Engine},
    guard::{NEAR, SURNAME},
    people::{Person, PersonNo},
    profile::Profile,
    record::Record,
    score::Belief,
    value::Kind,
};

/// Two persons who give one number.
pub struct Dispute<'a> {
    /// A record that gives it.
    pub number: &'a Record,
    pub holder: PersonNo,
    pub claimant: PersonNo,
    /// The holder without the number and what was taken from it.
    pub bare: Person,
    /// The record by which the holder has it, likewise.
    pub word: Option<Record>,
    /// How many sources give it for the claimant, beside those that give it for the holder.
    pub sources: Ordering,
}

impl Engine {
    /// Whether as many records give the number under the claimant's name as the holder has at all, and the holder's name may be a
    /// slip: then it is one person, whichever name came first.
    pub(super) fn is_outvoted(&mut self, number: u64, holder: PersonNo, claimant: PersonNo) -> bool {
        let claims = self.claims.entry((number, claimant)).or_default();
        *claims += 1;
        if *claims < self.person(holder).records || self.are_told_apart(holder, claimant) {
            return false;
        }
        !self.people.have_two_numbers(holder, claimant)
            && self.judge.belief(self.people.profile(holder), self.people.profile(claimant)) != Belief::Clash
    }

    /// Settles a dispute with who holds the number by a single record.
    pub(super) fn give_back(&mut self, number: &Record, holder: PersonNo, claimant: PersonNo) {
        if !self.settles_disputes || self.person(holder).records > 1 {
            return;
        }
        let word = Record::only(&self.judge.rules, &self.person(holder).profile).without_number(self.judge.number);
        let bare = Person { profile: Arc::new(Profile::of_one(&word)), records: 1, loose: Vec::new() };
        self.settle(Dispute { number, holder, claimant, bare, word: Some(word), sources: Ordering::Equal });
    }

    /// Whether the number goes to the claimant: nothing speaks against it, as many sources give it, and the holder is somebody else
    /// without it or does not fit it. More sources are enough where the two cannot be one person under two names.
    pub fn settle(&mut self, dispute: Dispute<'_>) -> bool {
        let Dispute { number, holder, claimant, bare, word, sources } = dispute;
        let number = number.number_alone(&self.judge.rules);
        let claimed = self.people.profile(claimant);
        if sources.is_lt() || self.does_not_fit(&number, claimed) || self.is_born_for(&number, &bare.profile, claimed) {
            return false;
        }
        // The neighbours of the record in hand are still needed.
        let near = std::mem::take(&mut self.near);
        let rather = word.and_then(|word| self.rather(&word, [holder, claimant]));
        let rather = rather.filter(|person| !self.are_told_apart(holder, *person));
        let goes = rather.is_some()
            || self.does_not_fit(&number, &bare.profile)
            || (sources.is_gt() && self.are_strangers(holder, claimant));
        if goes {
            self.people.replace(holder, bare);
            if let Some((place, strong)) = self.judge.number.zip(number.strong(self.judge.number)) {
                self.people.change(claimant, |profile| profile.believe(place, strong));
                self.holders.insert(strong, claimant);
            }
            if let Some(person) = rather {
                self.merge_if_sure(holder, person);
            }
        }
        self.near = near;
        goes
    }

    /// Whether nothing that is known of a person speaks against the number of a record.
    pub fn may_have(&self, number: &Record, person: PersonNo) -> bool {
        !self.does_not_fit(&number.number_alone(&self.judge.rules), self.people.profile(person))
    }

    /// Whether a person has another number, or another birthday or sex than this one tells.
    fn does_not_fit(&self, number: &Record, person: &Profile) -> bool {
        let score = self.judge.score(number, person, true);
        let is_worse = |kind, worst| self.judge.level(&score, kind).is_some_and(|level| level > worst);
        score.two_numbers || score.conflict || is_worse(Kind::Date, NEAR) || is_worse(Kind::Category, 0)
    }

    /// Whether the holder alone is said to have the number's birthday, and has no other number: a child may stand under its mother's number in any
    /// number of systems that ask for none.
    fn is_born_for(&self, number: &Record, holder: &Profile, claimant: &Profile) -> bool {
        let [holder, claimant] = [holder, claimant].map(|person| self.judge.score(number, person, true));
        !holder.two_numbers
            && self.judge.is_within(&holder, Kind::Date, NEAR)
            && !self.judge.is_within(&claimant, Kind::Date, NEAR)
    }

    /// Whose a record is, if these are left aside.
    fn rather(&mut self, record: &Record, than: [PersonNo; 2]) -> Option<PersonNo> {
        self.candidates(record);
        self.near.ranked.retain(|near| !than.contains(&near.person));
        if let (Choice::Same(person, _), _) = self.choose(record) { Some(person) } else { None }
    }

    /// Who changes a name keeps the surname as a rule.
    fn are_strangers(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.judge.score(self.people.profile(one), self.people.profile(other), false);
        self.judge.level(&score, Kind::Name) > Some(SURNAME) || self.are_told_apart(one, other)
    }
}
