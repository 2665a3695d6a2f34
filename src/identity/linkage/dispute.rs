//! Settles disputes over one ID number that appears under two names. The first person to give it may be wrong: the name may
//! have a typo, or the number may come from the row above.

use std::{cmp::Ordering, sync::Arc};

use super::{
    engine::{Choice, Engine},
    people::{Person, PersonNo},
    profile::Profile,
    record::Record,
    score::NumberTrust,
    value::Kind,
    veto::{NEAR, SURNAME},
};

/// Two persons who both give the same ID number: its current holder and a claimant.
pub struct Dispute<'a> {
    /// A record that contains the disputed number.
    pub number: &'a Record,
    pub holder: PersonNo,
    pub claimant: PersonNo,
    /// The holder without the number and the values derived from it.
    pub bare: Person,
    /// The holder's record that gave the number, with the number and its derived values removed.
    pub holder_record: Option<Record>,
    /// The claimant's count of sources for the number, compared with the holder's.
    pub sources: Ordering,
}

impl Engine {
    /// Counts one more record in which `claimant` uses the ID number of `holder`, and returns whether to merge the two.
    /// `number` is its hash.
    ///
    /// Returns true once that count reaches the holder's total number of records, if the difference between their names may be
    /// a typo. Persons who are marked as different, or have different valid ID numbers, are never merged.
    pub(super) fn is_outvoted(&mut self, number: u64, holder: PersonNo, claimant: PersonNo) -> bool {
        let claims = self.claims.entry((number, claimant)).or_default();
        *claims += 1;
        if *claims < self.person(holder).records || self.are_marked_different(holder, claimant) {
            return false;
        }
        !self.people.have_two_numbers(holder, claimant)
            && self.scorer.number_trust(self.people.profile(holder), self.people.profile(claimant)) != NumberTrust::Clash
    }

    /// Transfers the ID number in the record `number` from `holder` to `claimant` if the evidence supports it. Does nothing if
    /// the holder has more than one record, or if the caller settles such disputes itself.
    pub(super) fn settle_single_record(&mut self, number: &Record, holder: PersonNo, claimant: PersonNo) {
        if !self.settles_disputes || self.person(holder).records > 1 {
            return;
        }
        let holder_record =
            Record::from_single_profile(&self.scorer.rules, &self.person(holder).profile).without_number(self.scorer.number);
        let bare = Person { profile: Arc::new(Profile::of_one(&holder_record)), records: 1, movable: Vec::new() };
        self.settle(Dispute { number, holder, claimant, bare, holder_record: Some(holder_record), sources: Ordering::Equal });
    }

    /// Transfers a disputed ID number from its holder to the claimant if the evidence supports it, and returns whether it did.
    ///
    /// The number must fit the claimant, who must have at least as many sources for it. In addition, one of these must hold:
    ///
    /// - Without the number, the holder matches some other person.
    /// - The holder does not fit the number.
    /// - The claimant has more sources, and the two cannot be one person under two names.
    pub fn settle(&mut self, dispute: Dispute<'_>) -> bool {
        let Dispute { number, holder, claimant, bare, holder_record, sources } = dispute;
        let number = number.number_alone(&self.scorer.rules);
        let claimed = self.people.profile(claimant);
        if sources.is_lt()
            || self.does_not_fit(&number, claimed)
            || self.only_holder_fits_birth_date(&number, &bare.profile, claimed)
        {
            return false;
        }
        // Save the candidates of the current record, which are still needed.
        let saved = std::mem::take(&mut self.ranking);
        let better_match = holder_record.and_then(|holder_record| self.match_excluding(&holder_record, [holder, claimant]));
        let better_match = better_match.filter(|person| !self.are_marked_different(holder, *person));
        let transfers = better_match.is_some()
            || self.does_not_fit(&number, &bare.profile)
            || (sources.is_gt() && self.are_strangers(holder, claimant));
        if transfers {
            self.people.replace(holder, bare);
            if let Some((field, strong)) = self.scorer.number.zip(number.strong(self.scorer.number)) {
                self.people.change(claimant, |profile| profile.confirm_number(field, strong));
                self.holders.insert(strong, claimant);
            }
            if let Some(person) = better_match {
                self.merge_if_sure(holder, person);
            }
        }
        self.ranking = saved;
        transfers
    }

    /// Returns whether a record's ID number is consistent with everything known about a person.
    pub fn may_have(&self, number: &Record, person: PersonNo) -> bool {
        !self.does_not_fit(&number.number_alone(&self.scorer.rules), self.people.profile(person))
    }

    /// Returns whether the ID number in the record `number` cannot be this person's: they have another ID number, or a birth
    /// date or sex that contradicts it.
    fn does_not_fit(&self, number: &Record, person: &Profile) -> bool {
        let score = self.scorer.score(number, person, true);
        let is_worse = |kind, worst| self.scorer.level(&score, kind).is_some_and(|level| level > worst);
        score.two_numbers || score.conflict || is_worse(Kind::Date, NEAR) || is_worse(Kind::Category, 0)
    }

    /// Returns whether the birth date encoded in the disputed ID number in the record `number` fits `holder` but not
    /// `claimant`, and the holder has no other number.
    ///
    /// This check is needed because counting sources is not enough: many systems that ask for no birth date may list a child
    /// under its mother's number.
    fn only_holder_fits_birth_date(&self, number: &Record, holder: &Profile, claimant: &Profile) -> bool {
        let [holder, claimant] = [holder, claimant].map(|person| self.scorer.score(number, person, true));
        !holder.two_numbers
            && self.scorer.is_within(&holder, Kind::Date, NEAR)
            && !self.scorer.is_within(&claimant, Kind::Date, NEAR)
    }

    /// Returns the person that a record matches when the two `excluded` persons are ignored.
    fn match_excluding(&mut self, record: &Record, excluded: [PersonNo; 2]) -> Option<PersonNo> {
        self.candidates(record);
        self.ranking.ranked.retain(|near| !excluded.contains(&near.person));
        if let (Choice::Same(person, _), _) = self.choose(record) { Some(person) } else { None }
    }

    /// Returns whether two persons cannot be one person who changed names: their surnames differ, or a reviewer marked them
    /// as different.
    fn are_strangers(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.scorer.score(self.people.profile(one), self.people.profile(other), false);
        self.scorer.level(&score, Kind::Name) > Some(SURNAME) || self.are_marked_different(one, other)
    }
}
