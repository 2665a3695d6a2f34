//! Which of the candidates a record is: their scores, held against the thresholds and against one another.

use super::{
    blocks::Near,
    engine::{Engine, NEAR_ENOUGH},
    outcome::{Choice, Reason, Verdict},
    people::PersonNo,
    record::Record,
    score::Score,
    value::Kind,
};

impl Engine {
    pub(super) fn compare(&mut self, record: &Record, person: PersonNo) -> Score {
        self.counts.comparisons += 1;
        self.judge.score(record, self.people.profile(person), true)
    }

    /// The best of the candidates, if any is good enough; and who would be it but for another valid number: a slip that passed the check,
    /// or two numbers of one person.
    pub(super) fn choose(&mut self, record: &Record) -> (Choice, Option<(PersonNo, Score)>) {
        let most = self.judge.rules.decide.compare;
        let mut best: Option<(PersonNo, Score)> = None;
        let mut second: Option<(PersonNo, Score)> = None;
        let mut barred: Option<(PersonNo, Score)> = None;
        let mut bearer: Option<(PersonNo, Score)> = None;
        for place in 0..self.near.ranked.len().min(most) {
            let Near { shared, person, .. } = self.near.ranked[place];
            if shared < NEAR_ENOUGH && self.people.has_another_number(record, person) {
                continue;
            }
            let score = self.compare(record, person);
            if self.is_bearer(&score) && bearer.is_none_or(|(_, most)| score.bits > most.bits) {
                bearer = Some((person, score));
            }
            if score.two_numbers {
                if barred.is_none_or(|(_, most)| score.bits > most.bits) {
                    barred = Some((person, score));
                }
            } else if best.is_none_or(|(_, most)| score.bits > most.bits) {
                second = best.replace((person, score));
            } else if second.is_none_or(|(_, most)| score.bits > most.bits) {
                second = Some((person, score));
            }
        }
        let choice = match (self.decide(best, second), bearer) {
            // Who has the same first fifteen digits weighs as much.
            (Choice::New | Choice::Ask(Reason::Uncertain, ..), Some((person, score))) => Choice::Same(person, score),
            (choice, _) => choice,
        };
        let is_asked = matches!(choice, Choice::Ask(..));
        (choice, barred.filter(|(_, score)| !is_asked && self.is_doubtful(score)))
    }

    fn decide(&self, best: Option<(PersonNo, Score)>, second: Option<(PersonNo, Score)>) -> Choice {
        if let Some((person, score)) = best {
            let verdict = self.verdict(&score);
            if let (Verdict::Link, Some((other, there))) = (verdict, second)
                && self.is_as_likely([&score, &there], [person, other])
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

    /// Whether a rival fits as well as the chosen person, by their scores, and the two cannot both be it.
    pub(super) fn is_as_likely(&self, [best, other]: [&Score; 2], [chosen, rival]: [PersonNo; 2]) -> bool {
        (self.judge.is_rival(best, other) && self.are_two(chosen, rival)) || self.may_be_either([best, other], [chosen, rival])
    }

    /// Whether a record may be that of either of two twins or brothers, however few bits the second has.
    pub(super) fn may_be_either(&self, scores: [&Score; 2], persons: [PersonNo; 2]) -> bool {
        self.may_be_either_twin(scores, persons) || self.may_be_either_brother(scores, persons)
    }

    /// Whether everything but the two valid numbers says that it is one person. With another home it is mostly a namesake, with
    /// another name and birthday a relative.
    pub(super) fn is_doubtful(&self, score: &Score) -> bool {
        let number = self.judge.number.map_or(0.0, |place| score.by_field[place].min(0.0));
        let is_other_day = self.judge.rules.of_kind(Kind::Date).is_some_and(|place| score.by_field[place] < 0.0);
        let is_other_name = self.judge.rules.of_kind(Kind::Name).is_some_and(|place| score.levels[place] != Some(0));
        let is_relative = score.other_veto || (is_other_day && is_other_name);
        !is_relative && !score.alone && score.bits - number >= self.threshold()
    }

    /// Whether a human has told two persons apart, or their marks do, or they have numbers that contradict and nothing else makes them
    /// one who has two.
    pub(super) fn are_two(&self, one: PersonNo, other: PersonNo) -> bool {
        let score = self.judge.score(self.people.profile(one), self.people.profile(other), true);
        self.are_told_apart(one, other)
            || self.judge.are_marked_apart(self.people.profile(one), self.people.profile(other))
            || (score.two_numbers || score.conflict) && !(score.at_home && self.is_doubtful(&score))
    }

    /// What a score comes to.
    pub(super) fn verdict(&self, score: &Score) -> Verdict {
        if self.is_bearer(score) {
            return Verdict::Link;
        }
        let decide = &self.judge.rules.decide;
        let link = self.threshold();
        if score.bits < decide.review + (link - decide.link) || score.two_numbers || score.nameless {
            return Verdict::Apart;
        }
        let sure = score.bits >= link && score.person >= decide.person && !(score.alone && score.bits < decide.alone);
        match sure && !score.vetoed && !score.housed_together && !score.lacks_need {
            true => Verdict::Link,
            // That two live together is no question, and neither is a birthday that two names or sexes have in common.
            false if score.person < decide.person / 2.0 || score.idle => Verdict::Apart,
            false => Verdict::Ask,
        }
    }
}
