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
            self.scorer.terms.count(&self.scorer.rules, record);
        }
        let mut linked = self.find(record);
        if linked.method != MatchMethod::Number {
            let first_move = self.moves.len();
            self.reconsider(linked.person, record.id);
            let moved = self.moves[first_move..].iter().find(|moved| moved.record == record.id);
            linked.person = self.root(moved.map_or(linked.person, |moved| moved.to));
        }
        linked
    }

    fn find(&mut self, record: &Record) -> LinkResult {
        let strong = record.strong(self.scorer.number);
        let holder = strong.and_then(|number| self.holders.get(&number).copied()).map(|holder| self.root(holder));
        if let Some(holder) = holder {
            return match self.scorer.number_trust(record, self.people.profile(holder)) {
                NumberTrust::Sure => self.by_number(record, holder),
                NumberTrust::Typo if !self.names_third_person(record, [holder; 2]) => self.by_number(record, holder),
                // With an unreadable name, the record could also be about the holder's twin.
                NumberTrust::Unreadable if !self.fits_another(record, &[holder], Verdict::Ask) => self.by_number(record, holder),
                NumberTrust::Unreadable => self.by_evidence(record, None),
                NumberTrust::Typo | NumberTrust::Clash => self.by_clashing_number(record, holder, strong),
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
        LinkResult { person: holder, method: MatchMethod::Number, score: None }
    }

    /// Returns whether `record`, which has a holder's ID number under a slightly different name, involves a third person, so
    /// that the name is not a typo. That holds if this record, or the holder's only record, matches someone else when the
    /// number is ignored.
    ///
    /// `excluded` is the holder and the record's current person, who may be the same.
    fn names_third_person(&mut self, record: &Record, excluded: [PersonNo; 2]) -> bool {
        // A birth date derived from a relative's number, even by the source, hides the real person unless the relative is a
        // twin.
        let mut bare = record.without_number(self.scorer.number);
        if let Some(number) = self.scorer.number {
            bare.forget_birthday_of(number);
        }
        self.fits_another(record, &excluded, Verdict::Link)
            || (bare.filled() < record.filled() && self.fits_another(&bare, &excluded, Verdict::Link))
            || self.holder_fits_another(excluded)
    }

    /// Returns whether an ID number's `holder` has a single record that, without the number, matches a person other than
    /// `holder` and `claimant`. The wrong record may have arrived first.
    fn holder_fits_another(&mut self, [holder, claimant]: [PersonNo; 2]) -> bool {
        let state = self.person(holder);
        if state.records != 1 {
            return false;
        }
        let values = (0..self.scorer.rules.fields.len()).map(|field| state.profile.stated(field).next().cloned()).collect();
        let holder_record = Record { id: 0, derived: 0, values }.without_number(self.scorer.number);
        // Save the candidates of the current record, which are still needed.
        let saved = std::mem::take(&mut self.ranking);
        let fits = self.fits_another(&holder_record, &[holder, claimant], Verdict::Link);
        self.ranking = saved;
        fits
    }

    /// Returns whether the record, with its ID number ignored, matches a person outside `excluded` with at least `min_verdict`.
    /// If so, the number is a sibling's and the name is not a typo.
    fn fits_another(&mut self, record: &Record, excluded: &[PersonNo], min_verdict: Verdict) -> bool {
        self.candidates(record);
        let limit = self.scorer.rules.decide.compare;
        (0..self.ranking.ranked.len().min(limit)).any(|index| {
            let person = self.ranking.ranked[index].person;
            self.counts.comparisons += 1;
            // A sibling usually has their own number, and may live in the same care home.
            let score = self.scorer.score(record, self.people.profile(person), false);
            let score = Score { two_numbers: false, housed_together: false, ..score };
            // 肖?波, with the holder 肖士波, is not the twin 肖士国. The readable parts of the names rule him out.
            let is_other =
                |candidate: &PersonNo| self.scorer.have_other_names(self.people.profile(*candidate), self.people.profile(person));
            let is_ruled_out = || min_verdict == Verdict::Ask && score.other_veto && excluded.iter().all(is_other);
            !excluded.contains(&person) && self.verdict(&score) >= min_verdict && !is_ruled_out()
        })
    }

    /// Links a record whose ID number is held under another name. The number is ignored as evidence, and the conflict is
    /// raised for review.
    fn by_clashing_number(&mut self, original: &Record, holder: PersonNo, number: Option<u64>) -> LinkResult {
        let record = original.without_number(self.scorer.number);
        let question_count = self.questions.len();
        let mut linked = self.by_evidence(&record, None);
        // The record may have shown that the two names are one person's.
        let holder = self.root(holder);
        if let Some(number) = number.filter(|_| linked.person != holder)
            && self.is_outvoted(number, holder, linked.person)
            && !self.names_third_person(original, [holder, linked.person])
        {
            self.questions.truncate(question_count);
            linked.person = self.merge(holder, linked.person);
        }
        if linked.person != self.root(holder) {
            // Drop a weaker question about the same two persons, which this one replaces.
            let at = self.questions.iter().skip(question_count).position(|question| question.other == holder);
            if let Some(at) = at {
                self.questions.remove(question_count + at);
            }
            let score = self.compare(&record, holder);
            self.ask(Reason::NumberHeldByOtherName, linked.person, holder, score);
            self.settle_single_record(original, holder, linked.person);
        }
        linked
    }

    pub(super) fn by_evidence(&mut self, record: &Record, strong: Option<u64>) -> LinkResult {
        self.candidates(record);
        let (best, doubt) = self.choose(record);
        let (person, method, score) = match best {
            Choice::Same(person, score) => (person, MatchMethod::Evidence, Some(score)),
            Choice::New => (self.create(), MatchMethod::New, None),
            Choice::Ask(reason, other, score) => {
                let person = self.create();
                self.ask(reason, person, other, score);
                (person, MatchMethod::New, Some(score))
            }
        };
        if let Some((other, score)) = doubt {
            self.review_requested.insert((person.min(other), person.max(other)));
            self.ask(Reason::TwoValidNumbers, person, other, score);
        }
        if let Some(number) = strong {
            self.holders.insert(number, person);
        }
        if self.has_identical_record(record, person) {
            return LinkResult { person, method, score };
        }
        self.absorb(record, person);
        self.people.get_mut(person).records += 1;
        if method == MatchMethod::Evidence {
            self.counts.by_evidence += 1;
            self.merge_matching_candidates(person);
        }
        LinkResult { person: self.root(person), method, score }
    }

    fn ask(&mut self, reason: Reason, person: PersonNo, other: PersonNo, score: Score) {
        self.questions.push(Question { reason, from_reconsideration: false, person, other, score });
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check, ids_of};

    #[test]
    fn masked_name_that_excludes_the_twin_links_by_number() {
        let of = |name, number| [name, number, "2009-08-02", "男", HOME, ""];
        let (his, twins) = ("220171200908025012", "220171200908025039");
        check(&[of("邝士波", his), of("邝士国", twins), of("邝?波", his)], &["0", "1", "0"]);
        check(&[of("邝士波", his), of("邝士国", twins), of("邝士?", his)], &["0", "1", "2"]);
    }

    /// Otherwise one number would belong to two persons.
    #[test]
    fn masked_name_is_not_linked_to_the_number_holders_twin() {
        let (his, born, phone) = ("220171200908025012", "2009-08-02", "14005802577");
        let at_home = |name, number| [name, number, born, "男", HOME, phone];
        let ids = ids_of(&[["邝士波", his, born, "男", "", ""], at_home("邝士国", ""), at_home("邝士?", his)]);
        assert_ne!(ids[1], ids[2]);
    }
}
