//! Automatic merges of persons, and the cannot-link constraints that forbid them.

use super::{
    blocks::RankedCandidate,
    engine::{Engine, MIN_SHARED_KEYS, Question, Reason, Verdict},
    people::PersonNo,
    score::Score,
};

impl Engine {
    /// Merges `person` with each candidate in `self.ranking` that is now a sure match, after a record has added data to
    /// `person`. A candidate with a different valid ID number is never merged. That pair gets a review instead, if all other
    /// evidence says that they are one person.
    pub(super) fn merge_matching_candidates(&mut self, person: PersonNo) {
        let limit = self.scorer.rules.decide.compare;
        for index in 0..self.ranking.ranked.len().min(limit) {
            let RankedCandidate { shared, person: other, .. } = self.ranking.ranked[index];
            let (person, other) = (self.root(person), self.root(other));
            if person == other {
                continue;
            }
            if !self.people.have_two_numbers(person, other) {
                self.counts.comparisons += 1;
                self.merge_if_sure(person, other);
            } else if shared >= MIN_SHARED_KEYS {
                self.review_two_numbers(person, other);
            }
        }
    }

    /// Requests one review for two persons who have different valid ID numbers, if all other evidence now says they are the
    /// same.
    fn review_two_numbers(&mut self, person: PersonNo, other: PersonNo) {
        let pair = (person.min(other), person.max(other));
        if self.review_requested.contains(&pair) || self.are_marked_different(person, other) {
            return;
        }
        self.counts.comparisons += 1;
        let score = self.scorer.score(self.people.profile(person), self.people.profile(other), true);
        if self.is_doubtful(&score) {
            self.review_requested.insert(pair);
            self.questions.push(Question { reason: Reason::TwoValidNumbers, from_reconsideration: true, person, other, score });
        }
    }

    /// Merges two persons if their match score is high enough, no veto applies, and neither fits a third person about as well.
    pub(super) fn merge_if_sure(&mut self, one: PersonNo, other: PersonNo) {
        let (left, right) = (self.people.profile(one), self.people.profile(other));
        let score = self.scorer.score(left, right, true);
        let sure = self.verdict(&score) == Verdict::Link && !self.are_marked_different(one, other);
        if sure && !self.has_rival(other, one, &score) && !self.has_rival(one, other, &score) {
            self.merge(one, other);
        }
    }

    /// Returns whether matching `person` to `chosen` is ambiguous: another candidate in `self.ranking` fits about as well and
    /// cannot be the same person as `chosen`. `score` compares `person` with `chosen`.
    ///
    /// A possible twin is a rival even with a lower score, because having more records does not make one twin the right one.
    pub(super) fn has_rival(&self, person: PersonNo, chosen: PersonNo, score: &Score) -> bool {
        let near = self.ranking.ranked.iter().take(self.scorer.rules.decide.compare).map(|near| self.root(near.person));
        near.filter(|rival| ![person, chosen].contains(rival)).any(|rival| {
            let rival_score = self.scorer.score(self.people.profile(person), self.people.profile(rival), true);
            (self.verdict(&rival_score) == Verdict::Link
                && self.scorer.is_rival(score, &rival_score)
                && self.are_distinct(rival, chosen))
                || self.may_be_either([score, &rival_score], [chosen, rival])
        })
    }

    /// Merges two persons and returns the survivor, which is the older one.
    pub fn merge(&mut self, one: PersonNo, other: PersonNo) -> PersonNo {
        let (survivor, retired) = (one.min(other), one.max(other));
        if survivor == retired {
            return survivor;
        }
        self.counts.merges += 1;
        self.people.merge(survivor, retired);
        survivor
    }

    /// Marks two persons as different, so that they are never merged automatically.
    pub fn mark_different(&mut self, one: PersonNo, other: PersonNo) {
        self.cannot_link.insert((one.min(other), one.max(other)));
    }

    /// Returns whether a reviewer marked the two persons, or any persons merged into them, as different.
    pub fn are_marked_different(&self, one: PersonNo, other: PersonNo) -> bool {
        let pair = |(left, right): &(PersonNo, PersonNo)| (self.root(*left), self.root(*right));
        !self.cannot_link.is_empty() && self.cannot_link.iter().map(pair).any(|pair| pair == (one, other) || pair == (other, one))
    }
}
