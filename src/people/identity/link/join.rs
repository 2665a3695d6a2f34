//! Persons who turn out to be one, and those who never may.

use super::{
    blocks::Near,
    engine::{Engine, NEAR_ENOUGH, Question, Reason, Verdict},
    people::PersonNo,
    score::Score,
};

impl Engine {
    /// After a record brought something new: persons that now are the same one.
    pub(super) fn join_neighbours(&mut self, person: PersonNo) {
        let most = self.judge.rules.decide.compare;
        for place in 0..self.near.ranked.len().min(most) {
            let Near { shared, person: other, .. } = self.near.ranked[place];
            let (person, other) = (self.root(person), self.root(other));
            if person == other {
                continue;
            }
            if !self.people.have_two_numbers(person, other) {
                self.counts.comparisons += 1;
                self.merge_if_sure(person, other);
            } else if shared >= NEAR_ENOUGH {
                self.doubt(person, other);
            }
        }
    }

    /// Asks once whether two persons with two valid numbers are one, when all else says so by now.
    fn doubt(&mut self, person: PersonNo, other: PersonNo) {
        let pair = (person.min(other), person.max(other));
        if self.doubted.contains(&pair) || self.are_told_apart(person, other) {
            return;
        }
        self.counts.comparisons += 1;
        let score = self.judge.score(self.people.profile(person), self.people.profile(other), true);
        if self.is_doubtful(&score) {
            self.doubted.insert(pair);
            self.questions.push(Question { reason: Reason::TwoValidNumbers, is_second_thought: true, person, other, score });
        }
    }

    /// Merges two persons when the evidence and every guard allow it.
    pub(super) fn merge_if_sure(&mut self, one: PersonNo, other: PersonNo) {
        let (left, right) = (self.people.profile(one), self.people.profile(other));
        let score = self.judge.score(left, right, true);
        let sure = self.verdict(&score) == Verdict::Link && !self.are_told_apart(one, other);
        if sure && !self.has_rival(other, one, &score) && !self.has_rival(one, other, &score) {
            self.merge(one, other);
        }
    }

    /// Whether `person` fits a neighbour as well as `chosen`, and cannot be both: more words of one twin do not tell whose a record is.
    pub(super) fn has_rival(&self, person: PersonNo, chosen: PersonNo, score: &Score) -> bool {
        let near = self.near.ranked.iter().take(self.judge.rules.decide.compare).map(|near| self.root(near.person));
        near.filter(|rival| ![person, chosen].contains(rival)).any(|rival| {
            let there = self.judge.score(self.people.profile(person), self.people.profile(rival), true);
            (self.verdict(&there) == Verdict::Link && self.judge.is_rival(score, &there) && self.are_two(rival, chosen))
                || self.may_be_either([score, &there], [chosen, rival])
        })
    }

    /// Makes two persons one: the older place survives. Answers it.
    pub fn merge(&mut self, one: PersonNo, other: PersonNo) -> PersonNo {
        let (survivor, retired) = (one.min(other), one.max(other));
        if survivor == retired {
            return survivor;
        }
        self.counts.merges += 1;
        self.people.merge(survivor, retired);
        survivor
    }

    /// Never again makes these two one by itself.
    pub fn tell_apart(&mut self, one: PersonNo, other: PersonNo) {
        self.cannot.insert((one.min(other), one.max(other)));
    }

    /// Whether a human told them, or any that became them, apart.
    pub fn are_told_apart(&self, one: PersonNo, other: PersonNo) -> bool {
        let pair = |(left, right): &(PersonNo, PersonNo)| (self.root(*left), self.root(*right));
        !self.cannot.is_empty() && self.cannot.iter().map(pair).any(|pair| pair == (one, other) || pair == (other, one))
    }
}
