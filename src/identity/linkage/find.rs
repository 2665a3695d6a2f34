//! Matches a record to a person, by strong ID number or by the weight of the other evidence.

use super::{
    engine::Engine,
    outcome::{Choice, LinkResult, MatchMethod, Question, Reason, Verdict},
    people::PersonNo,
    profile::HasFields,
    record::Record,
    score::{NumberTrust, Score},
};

impl Engine {
    /// Links a record to an existing person, or creates a new one.
    pub fn link(&mut self, record: &Record) -> LinkResult {
        self.counts.records += 1;
        if self.counts_terms {
            self.judge.terms.count(&self.judge.rules, record);
        }
        let mut linked = self.find(record);
        if linked.way != MatchMethod::Number {
            let before = self.moves.len();
            self.reconsider(linked.person, record.id);
            let moved = self.moves[before..].iter().find(|moved| moved.record == record.id);
            linked.person = self.root(moved.map_or(linked.person, |moved| moved.to));
        }
        linked
    }

    fn find(&mut self, record: &Record) -> LinkResult {
        let strong = record.strong(self.judge.number);
        let holder = strong.and_then(|number| self.holders.get(&number).copied()).map(|holder| self.root(holder));
        if let Some(holder) = holder {
            return match self.judge.number_trust(record, self.people.profile(holder)) {
                NumberTrust::Sure => self.by_number(record, holder),
                NumberTrust::Slip if !self.names_third_person(record, [holder; 2]) => self.by_number(record, holder),
                // With an unreadable name, the record could also be about the holder's twin.
                NumberTrust::Unread if !self.fits_another(record, &[holder], Verdict::Ask) => self.by_number(record, holder),
                NumberTrust::Unread => self.by_evidence(record, None),
                NumberTrust::Slip | NumberTrust::Clash => self.by_clashing_number(record, holder, strong),
            };
        }
        self.by_evidence(record, strong)
    }

    /// Links a record to the holder of its ID number without scoring candidates. This is the fast path.
    fn by_number(&mut self, record: &Record, holder: PersonNo) -> LinkResult {
        self.counts.by_number += 1;
        if self.people.profile(holder).covers(record) {
            self.people.change(holder, |profile| profile.absorb(record));
        } else {
            self.candidates(record);
            self.absorb(record, holder);
            self.merge_matching_candidates(holder);
            self.reconsider(holder, record.id);
        }
        let holder = self.root(holder);
        self.people.get_mut(holder).records += 1;
        LinkResult { person: holder, way: MatchMethod::Number, score: None }
    }

    /// Returns whether a similar name under the same ID number belongs to a third person instead of being a typo. `than` is
    /// the holder and the claimant, who may be the same.
    fn names_third_person(&mut self, record: &Record, than: [PersonNo; 2]) -> bool {
        // A birth date derived from a relative's number, even by the source, hides the real person unless the relative is a
        // twin.
        let mut bare = record.without_number(self.judge.number);
        if let Some(number) = self.judge.number {
            bare.forget_birthday_of(number);
        }
        self.fits_another(record, &than, Verdict::Link)
            || (bare.filled() < record.filled() && self.fits_another(&bare, &than, Verdict::Link))
            || self.holder_fits_another(than)
    }

    /// Returns whether the holder has a single record whose stated values fit someone else. The wrong record may have arrived
    /// first.
    fn holder_fits_another(&mut self, [holder, claimant]: [PersonNo; 2]) -> bool {
        let known = self.person(holder);
        if known.records != 1 {
            return false;
        }
        let values = (0..self.judge.rules.fields.len()).map(|field| known.profile.stated(field).next().cloned()).collect();
        let word = Record { id: 0, derived: 0, values }.without_number(self.judge.number);
        // Save the candidates of the current record, which are still needed.
        let near = std::mem::take(&mut self.near);
        let fits = self.fits_another(&word, &[holder, claimant], Verdict::Link);
        self.near = near;
        fits
    }

    /// Returns whether a person outside `than` reaches the verdict `least` when the ID number is ignored. If so, the number
    /// is a sibling's and the name is not a typo.
    fn fits_another(&mut self, record: &Record, than: &[PersonNo], least: Verdict) -> bool {
        self.candidates(record);
        let most = self.judge.rules.decide.compare;
        (0..self.near.ranked.len().min(most)).any(|place| {
            let person = self.near.ranked[place].person;
            self.counts.comparisons += 1;
            // A sibling usually has their own number, and may live in the same care home.
            let score = self.judge.score(record, self.people.profile(person), false);
            let score = Score { two_numbers: false, housed_together: false, ..score };
            // 肖?波, with the holder 肖士波, is not the twin 肖士国. The readable parts of the names rule him out.
            let is_other =
                |known: &PersonNo| self.judge.have_other_names(self.people.profile(*known), self.people.profile(person));
            let is_ruled_out = || least == Verdict::Ask && score.other_veto && than.iter().all(is_other);
            !than.contains(&person) && self.verdict(&score) >= least && !is_ruled_out()
        })
    }

    /// Links a record whose ID number is held under another name. The number is ignored as evidence, and the conflict is
    /// raised for review.
    fn by_clashing_number(&mut self, whole: &Record, holder: PersonNo, number: Option<u64>) -> LinkResult {
        let record = whole.without_number(self.judge.number);
        let asked = self.questions.len();
        let mut linked = self.by_evidence(&record, None);
        // The record may have shown that the two names are one person's.
        let holder = self.root(holder);
        if let Some(number) = number.filter(|_| linked.person != holder)
            && self.is_outvoted(number, holder, linked.person)
            && !self.names_third_person(whole, [holder, linked.person])
        {
            self.questions.truncate(asked);
            linked.person = self.merge(holder, linked.person);
        }
        if linked.person != self.root(holder) {
            // Drop a weaker question about the same two persons, which this one replaces.
            let at = self.questions.iter().skip(asked).position(|question| question.other == holder);
            if let Some(at) = at {
                self.questions.remove(asked + at);
            }
            let score = self.compare(&record, holder);
            self.ask(Reason::NumberHeldByOtherName, linked.person, holder, score);
            self.settle_single_record(whole, holder, linked.person);
        }
        linked
    }

    pub(super) fn by_evidence(&mut self, record: &Record, strong: Option<u64>) -> LinkResult {
        self.candidates(record);
        let (best, doubt) = self.choose(record);
        let (person, way, score) = match best {
            Choice::Same(person, score) => (person, MatchMethod::Evidence, Some(score)),
            Choice::New => (self.create(), MatchMethod::New, None),
            Choice::Ask(reason, other, score) => {
                let person = self.create();
                self.ask(reason, person, other, score);
                (person, MatchMethod::New, Some(score))
            }
        };
        if let Some((other, score)) = doubt {
            self.doubted.insert((person.min(other), person.max(other)));
            self.ask(Reason::TwoValidNumbers, person, other, score);
        }
        if let Some(number) = strong {
            self.holders.insert(number, person);
        }
        if self.has_identical_record(record, person) {
            return LinkResult { person, way, score };
        }
        self.absorb(record, person);
        self.people.get_mut(person).records += 1;
        if way == MatchMethod::Evidence {
            self.counts.by_evidence += 1;
            self.merge_matching_candidates(person);
        }
        LinkResult { person: self.root(person), way, score }
    }

    fn ask(&mut self, reason: Reason, person: PersonNo, other: PersonNo, score: Score) {
        self.questions.push(Question { reason, is_second_thought: false, person, other, score });
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check, ids_of};

    /// Any twin made the number worthless, even one whom the mask did not fit.
    #[test]
    fn a_mask_that_rules_the_twin_out_leaves_the_number_believed() {
        let of = |name, number| [name, number, "2009-08-02", "男", HOME, ""];
        let (own, twins) = ("220171200908025012", "220171200908025039");
        check(&[of("邝士波", own), of("邝士国", twins), of("邝?波", own)], &["0", "1", "0"]);
        check(&[of("邝士波", own), of("邝士国", twins), of("邝士?", own)], &["0", "1", "2"]);
    }

    /// One number stood under two persons.
    #[test]
    fn a_name_with_a_gap_does_not_go_to_the_twin_of_who_holds_its_number() {
        let (own, born, phone) = ("220171200908025012", "2009-08-02", "14005802577");
        let at_home = |name, number| [name, number, born, "男", HOME, phone];
        let ids = ids_of(&[["邝士波", own, born, "男", "", ""], at_home("邝士国", ""), at_home("邝士?", own)]);
        assert_ne!(ids[1], ids[2]);
    }
}
