//! A record finds its person: by a strong number, or by the weight of evidence.

use super::{
    engine::Engine,
    outcome::{Choice, Linked, Question, Reason, Verdict, Way},
    people::PersonNo,
    profile::Holds,
    record::Record,
    score::{Belief, Score},
};

impl Engine {
    /// Finds or makes the person of a record.
    pub fn link(&mut self, record: &Record) -> Linked {
        self.counts.records += 1;
        if self.counts_terms {
            self.judge.terms.count(&self.judge.rules, record);
        }
        let mut linked = self.find(record);
        if linked.way != Way::Number {
            let before = self.moves.len();
            self.reconsider(linked.person, record.id);
            let moved = self.moves[before..].iter().find(|moved| moved.record == record.id);
            linked.person = self.root(moved.map_or(linked.person, |moved| moved.to));
        }
        linked
    }

    fn find(&mut self, record: &Record) -> Linked {
        let strong = record.strong(self.judge.number);
        let holder = strong.and_then(|number| self.holders.get(&number).copied()).map(|holder| self.root(holder));
        if let Some(holder) = holder {
            return match self.judge.belief(record, self.people.profile(holder)) {
                Belief::Sure => self.by_number(record, holder),
                Belief::Slip if !self.is_no_slip(record, [holder; 2]) => self.by_number(record, holder),
                // Whoever was born with the holder may be meant as well.
                Belief::Unread if !self.fits_another(record, &[holder], Verdict::Ask) => self.by_number(record, holder),
                Belief::Unread => self.by_evidence(record, None),
                Belief::Slip | Belief::Clash => self.by_clashing_number(record, holder, strong),
            };
        }
        self.by_evidence(record, strong)
    }

    /// The fast path.
    fn by_number(&mut self, record: &Record, holder: PersonNo) -> Linked {
        self.counts.by_number += 1;
        if self.people.profile(holder).covers(record) {
            self.people.change(holder, |profile| profile.absorb(record));
        } else {
            self.candidates(record);
            self.absorb(record, holder);
            self.join_neighbours(holder);
            self.reconsider(holder, record.id);
        }
        let holder = self.root(holder);
        self.people.get_mut(holder).records += 1;
        Linked { person: holder, way: Way::Number, score: None }
    }

    /// Whether a near name under one number is rather that of somebody else than of the holder and the claimant, who may be one.
    fn is_no_slip(&mut self, record: &Record, than: [PersonNo; 2]) -> bool {
        // A birthday that was taken from a relative's number, by the source too, hides who is meant, unless it is a twin's.
        let mut bare = record.without_number(self.judge.number);
        if let Some(number) = self.judge.number {
            bare.forget_birthday_of(number);
        }
        self.fits_another(record, &than, Verdict::Link)
            || (bare.filled() < record.filled() && self.fits_another(&bare, &than, Verdict::Link))
            || self.holder_fits_another(than)
    }

    /// Whether the holder has a single record, and what that says itself fits somebody else: the wrong record may have come first.
    fn holder_fits_another(&mut self, [holder, claimant]: [PersonNo; 2]) -> bool {
        let known = self.person(holder);
        if known.records != 1 {
            return false;
        }
        let values = (0..self.judge.rules.fields.len()).map(|field| known.profile.stated(field).next().cloned()).collect();
        let word = Record { id: 0, derived: 0, values }.without_number(self.judge.number);
        // The neighbours of the record in hand are still needed.
        let near = std::mem::take(&mut self.near);
        let fits = self.fits_another(&word, &[holder, claimant], Verdict::Link);
        self.near = near;
        fits
    }

    /// Whether somebody else fits so well without the number: then the number is a brother's, and the name no slip.
    fn fits_another(&mut self, record: &Record, than: &[PersonNo], least: Verdict) -> bool {
        self.candidates(record);
        let most = self.judge.rules.decide.compare;
        (0..self.near.ranked.len().min(most)).any(|place| {
            let person = self.near.ranked[place].person;
            self.counts.comparisons += 1;
            // A brother has a number of his own as a rule, and may live in the same care home.
            let score = self.judge.score(record, self.people.profile(person), false);
            let score = Score { two_numbers: false, housed_together: false, ..score };
            // Nor is 肖?波, beside 肖士波, the twin 肖士国: what can be read of both names rules him out.
            let is_other =
                |known: &PersonNo| self.judge.have_other_names(self.people.profile(*known), self.people.profile(person));
            let is_ruled_out = || least == Verdict::Ask && score.other_veto && than.iter().all(is_other);
            !than.contains(&person) && self.verdict(&score) >= least && !is_ruled_out()
        })
    }

    /// A number under another name is no evidence, and from now on nobody's by this record.
    fn by_clashing_number(&mut self, whole: &Record, holder: PersonNo, number: Option<u64>) -> Linked {
        let record = whole.without_number(self.judge.number);
        let asked = self.questions.len();
        let mut linked = self.by_evidence(&record, None);
        // The record may have shown that the two names are one person's.
        let holder = self.root(holder);
        if let Some(number) = number.filter(|_| linked.person != holder)
            && self.is_outvoted(number, holder, linked.person)
            && !self.is_no_slip(whole, [holder, linked.person])
        {
            self.questions.truncate(asked);
            linked.person = self.merge(holder, linked.person);
        }
        if linked.person != self.root(holder) {
            // The better question about the same two.
            let at = self.questions.iter().skip(asked).position(|question| question.other == holder);
            if let Some(at) = at {
                self.questions.remove(asked + at);
            }
            let score = self.compare(&record, holder);
            self.ask(Reason::NumberHeldByOtherName, linked.person, holder, score);
            self.give_back(whole, holder, linked.person);
        }
        linked
    }

    pub(super) fn by_evidence(&mut self, record: &Record, strong: Option<u64>) -> Linked {
        self.candidates(record);
        let (best, doubt) = self.choose(record);
        let (person, way, score) = match best {
            Choice::Same(person, score) => (person, Way::Evidence, Some(score)),
            Choice::New => (self.create(), Way::New, None),
            Choice::Ask(reason, other, score) => {
                let person = self.create();
                self.ask(reason, person, other, score);
                (person, Way::New, Some(score))
            }
        };
        if let Some((other, score)) = doubt {
            self.doubted.insert((person.min(other), person.max(other)));
            self.ask(Reason::TwoValidNumbers, person, other, score);
        }
        if let Some(number) = strong {
            self.holders.insert(number, person);
        }
        if self.is_said_again(record, person) {
            return Linked { person, way, score };
        }
        self.absorb(record, person);
        self.people.get_mut(person).records += 1;
        if way == Way::Evidence {
            self.counts.by_evidence += 1;
            self.join_neighbours(person);
        }
        Linked { person: self.root(person), way, score }
    }

    fn ask(&mut self, reason: Reason, person: PersonNo, other: PersonNo, score: Score) {
        self.questions.push(Question { reason, is_second_thought: false, person, other, score });
    }
}

#[cfg(test)]
mod tests {
    use crate::identity::link::tests::{HOME, check, ids_of};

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
