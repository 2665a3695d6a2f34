//! Chooses a record's match among the candidates, by comparing their scores with the thresholds and with each other.

use super::{
    blocks::RankedCandidate,
    engine::{Engine, MIN_SHARED_KEYS},
    outcome::{Choice, Reason, Verdict},
    people::PersonNo,
    record::Record,
    score::Score,
    value::Kind,
};

impl Engine {
    pub(super) fn compare(&mut self, record: &Record, person: PersonNo) -> Score {
        self.counts.comparisons += 1;
        self.scorer.score(record, self.people.profile(person), true)
    }

    /// Scores `record` against the candidate persons in `self.ranking`, and decides whether to link it, request a review or
    /// create a person.
    ///
    /// Unless the decision is a review, also returns the best candidate who would match except for a different valid ID number.
    /// That may be a typo that passed the checksum, or one person with two numbers.
    pub(super) fn choose(&mut self, record: &Record) -> (Choice, Option<(PersonNo, Score)>) {
        let limit = self.scorer.rules.decide.compare;
        let mut best: Option<(PersonNo, Score)> = None;
        let mut second: Option<(PersonNo, Score)> = None;
        let mut barred: Option<(PersonNo, Score)> = None;
        let mut zero_holder: Option<(PersonNo, Score)> = None;
        for index in 0..self.ranking.ranked.len().min(limit) {
            let RankedCandidate { shared, person, .. } = self.ranking.ranked[index];
            if shared < MIN_SHARED_KEYS && self.people.has_another_number(record, person) {
                continue;
            }
            let score = self.compare(record, person);
            if self.links_by_zero_number(&score) && zero_holder.is_none_or(|(_, limit)| score.bits > limit.bits) {
                zero_holder = Some((person, score));
            }
            if score.two_numbers {
                if barred.is_none_or(|(_, limit)| score.bits > limit.bits) {
                    barred = Some((person, score));
                }
            } else if best.is_none_or(|(_, limit)| score.bits > limit.bits) {
                second = best.replace((person, score));
            } else if second.is_none_or(|(_, limit)| score.bits > limit.bits) {
                second = Some((person, score));
            }
        }
        let choice = match (self.decide(best, second), zero_holder) {
            // Prefer the holder of the full number, because anyone with the same first 15 digits scores as high.
            (Choice::New | Choice::Ask(Reason::Uncertain, ..), Some((person, score))) => Choice::Same(person, score),
            (choice, _) => choice,
        };
        let needs_review = matches!(choice, Choice::Ask(..));
        (choice, barred.filter(|(_, score)| !needs_review && self.is_doubtful(score)))
    }

    fn decide(&self, best: Option<(PersonNo, Score)>, second: Option<(PersonNo, Score)>) -> Choice {
        if let Some((person, score)) = best {
            let verdict = self.verdict(&score);
            if let (Verdict::Link, Some((other, second_score))) = (verdict, second)
                && self.is_ambiguous([&score, &second_score], [person, other])
            {
                return Choice::Ask(Reason::Ambiguous, person, score);
            }
            match verdict {
                Verdict::Link => return Choice::Same(person, score),
                Verdict::Ask => return Choice::Ask(Reason::Uncertain, person, score),
                Verdict::Apart => {}
            }
        }
        Choice::New
    }

    /// Returns whether the match is ambiguous: a rival scores about as well as the chosen person, and the two cannot be the
    /// same.
    pub(super) fn is_ambiguous(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        (self.scorer.is_rival(best, other) && self.are_distinct(chosen, rival))
            || self.may_be_either([best, other], [chosen, rival])
    }

    /// Returns whether a record could belong to either of two `persons`, however low its second score is. That holds if they
    /// may be twins, or if the record may mix their two rows of a household list. `scores` has the record's match score against
    /// each person.
    pub(super) fn may_be_either(&self, scores: [&Score; 2], persons: [PersonNo; 2]) -> bool {
        self.may_be_either_twin(scores, persons) || self.may_be_crossed_row(scores, persons)
    }

    /// Returns whether `score` suggests one person despite two different valid ID numbers: without the penalty for the numbers,
    /// it reaches the link threshold. Returns false for a likely namesake, who usually has a different home, and for a likely
    /// relative, who has a different name and birth date.
    pub(super) fn is_doubtful(&self, score: &Score) -> bool {
        let number = self.scorer.number.map_or(0.0, |field| score.by_field[field].min(0.0));
        let is_other_day = self.scorer.rules.of_kind(Kind::Date).is_some_and(|field| score.by_field[field] < 0.0);
        let is_other_name = self.scorer.rules.of_kind(Kind::Name).is_some_and(|field| score.levels[field] != Some(0));
        let is_relative = score.other_veto || (is_other_day && is_other_name);
        !is_relative && !score.weak_evidence && score.bits - number >= self.threshold()
    }

    /// Returns whether two persons are certainly different. They are if a reviewer said so, or their names have conflicting
    /// marks, as in 王丽(大) and 王丽(小). They also are if their ID numbers conflict, unless they share a home or phone and all
    /// other evidence points to one person.
    pub(super) fn are_distinct(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.scorer.score(self.people.profile(one), self.people.profile(other), true);
        self.are_marked_different(one, other)
            || self.scorer.have_conflicting_marks(self.people.profile(one), self.people.profile(other))
            || (score.two_numbers || score.conflict) && !(score.same_home && self.is_doubtful(&score))
    }

    /// Converts a score into a verdict: link, review, or different persons.
    pub(super) fn verdict(&self, score: &Score) -> Verdict {
        if self.links_by_zero_number(score) {
            return Verdict::Link;
        }
        let decide = &self.scorer.rules.decide;
        let link = self.threshold();
        if score.bits < decide.review + (link - decide.link) || score.two_numbers || score.nameless {
            return Verdict::Apart;
        }
        let sure = score.bits >= link && score.person >= decide.person && !(score.weak_evidence && score.bits < decide.alone);
        match sure && score.veto.is_none() && !score.housed_together && !score.lacks_required {
            true => Verdict::Link,
            // Do not ask for a review just because two persons live together, or share a birth date with different names or
            // sexes.
            false if score.person < decide.person / 2.0 || score.skip_review => Verdict::Apart,
            false => Verdict::Ask,
        }
    }
}
