//! Links near matches in a whole file, using odds estimated from the same file.
//!
//! A record without an ID number whose name differs in one character is a typo or a twin. With a different home, it is a
//! person who moved or a namesake. The odds differ between data sets, and the records that have a number reveal them. With
//! its number hidden, each of those is a near match of its own person or of someone else. Where a class of near match is
//! right twenty times for each time it is wrong, the records without a number are linked too.

use rustc_hash::FxHashMap;

use super::{
    engine::Engine,
    near_match::NearMatchClass,
    people::{PREFETCH_COUNT, PersonNo},
    profile::{ProfileWithout, WithoutNumber},
    record::Record,
    refine::PairScores,
    score::strong,
    value::Value,
};
use crate::linkage::value::class::Class;

/// The cost of one wrong link, in missed links.
const WRONG_LINK_COST: f32 = 20.0;
/// Prior count of wrong matches in each class, equal to the records of a pair of twins. It keeps a few cases or a small file
/// from deciding anything.
const PRIOR_WRONG_MATCHES: f32 = 5.0;

/// Labelled samples: records whose person is known, scored with their ID number hidden.
#[derive(Default)]
struct LabelledSamples {
    /// For each class of near match: each sample's score in bits, and whether it was compared with its own person.
    by_class: FxHashMap<NearMatchClass, Vec<(f32, bool)>>,
    /// Number of records compared with their own person. `others` counts the records that could be compared with other
    /// persons.
    own: usize,
    others: usize,
}

impl Engine {
    /// Merges persons without an ID number into persons whom they nearly match. Each kind of near match is first tested on the
    /// file's records that have ID numbers, and is used only if it is almost always right there.
    ///
    /// `persons` has the person of each of `records`, and `near` the scores of all similar pairs.
    pub(super) fn link_by_odds(&mut self, records: &[Record], persons: &[PersonNo], near: &PairScores) {
        let Some(number) = self.scorer.number else { return };
        let is_numberless = |(record, _): &(&Record, &PersonNo)| record.values[number].as_ref().is_none_or(is_no_number);
        let numberless: Vec<(&Record, &PersonNo)> = records.iter().zip(persons).filter(is_numberless).collect();
        let alone = numberless.iter().filter(|(_, person)| self.person(**person).records == 1).count();
        if alone == 0 {
            return;
        }
        let thresholds = self.trials(number, records, persons, near).link_thresholds(numberless.len() - alone, alone);
        if thresholds.is_empty() {
            return;
        }
        // Decide all links before applying any, so that their order does not matter.
        let mut fits: FxHashMap<PersonNo, Vec<PersonNo>> = FxHashMap::default();
        for (record, &person) in numberless {
            if self.people.profile(person).of(number).all(is_no_number) {
                self.candidates(record);
                let near = self.ranking.ranked.iter().map(|near| near.person).filter(|near| *near != person);
                fits.entry(person).or_default().extend(near.take(self.scorer.rules.decide.compare));
            }
        }
        let mut links: Vec<_> = fits
            .into_iter()
            .filter_map(|(person, near)| Some((person, self.best_near_match(person, near, &thresholds)?)))
            .collect();
        links.sort_unstable_by_key(|&(person, found)| (found, person));
        for same in links.chunk_by(|one, other| one.1 == other.1) {
            self.merge_unless_marked(same);
        }
    }

    /// Merges the pairs in `links`, which all matched the same person, unless distinguishing marks in their names conflict. If
    /// 王丽(大) and 王丽(小) both match 王丽, it is unknown which one she is.
    fn merge_unless_marked(&mut self, links: &[(PersonNo, PersonNo)]) {
        let all: Vec<PersonNo> = links.iter().flat_map(|&(one, other)| [self.root(one), self.root(other)]).collect();
        let are_two = |one: PersonNo, other: PersonNo| {
            self.scorer.have_conflicting_marks(self.people.profile(one), self.people.profile(other))
        };
        if !all.iter().any(|one| all.iter().any(|other| are_two(*one, *other))) {
            for &(one, other) in links {
                self.merge(self.root(one), self.root(other));
            }
        }
    }

    fn trials(&self, number: usize, records: &[Record], persons: &[PersonNo], near: &PairScores) -> LabelledSamples {
        let two = near.iter().filter(|(_, score)| score.two_numbers && self.may_be_near_match(score));
        let mut others: FxHashMap<PersonNo, Vec<PersonNo>> = FxHashMap::default();
        for (&(one, other), _) in two {
            others.entry(one).or_default().push(other);
            others.entry(other).or_default().push(one);
        }
        let mut trials = LabelledSamples::default();
        for (index, (record, &person)) in records.iter().zip(persons).enumerate() {
            if index % PREFETCH_COUNT == 0 {
                self.people.prefetch(persons[index..].iter().copied());
            }
            let (state, hidden) = (self.person(person), WithoutNumber { record, number });
            trials.others += usize::from(strong(number, &*state.profile).next().is_some());
            for &other in others.get(&person).into_iter().flatten() {
                trials.add(self.classify_near_match(&hidden, self.people.profile(other), [person, other]), false);
            }
            if state.records > 1 && record.values[number].as_ref().is_some_and(Value::is_good_number) {
                trials.own += 1;
                let rest = ProfileWithout { profile: &state.profile, without: record };
                if !self.scorer.is_exact_match(&hidden, &rest) {
                    trials.add(self.classify_near_match(&hidden, &rest, [person; 2]), true);
                }
            }
        }
        trials
    }

    /// Returns the highest-scoring candidate in `near` for merging with `person`. Returns `None` if another candidate scores
    /// about as well or may be its twin, or if its score is below the entry in `thresholds` for its kind of near match. A kind
    /// without an entry never matches.
    fn best_near_match(
        &self,
        person: PersonNo,
        mut near: Vec<PersonNo>,
        thresholds: &FxHashMap<NearMatchClass, f32>,
    ) -> Option<PersonNo> {
        near.sort_unstable();
        near.dedup();
        let one = self.people.profile(person);
        let score = |other: PersonNo| (other, self.scorer.score(one, self.people.profile(other), true));
        let mut fits: Vec<_> = near.into_iter().map(score).collect();
        fits.sort_by(|one, other| other.1.bits.total_cmp(&one.1.bits));
        let (&(best, best_score), others) = fits.split_first()?;
        let has_rival = others.iter().any(|(rival, next)| {
            best_score.bits - next.bits < self.scorer.rules.decide.rival
                || self.may_be_either_twin([&best_score, next], [best, *rival])
        });
        let (class, bits) = self.classify_near_match(one, self.people.profile(best), [person, best])?;
        (bits >= *thresholds.get(&class)? && !has_rival).then_some(best)
    }
}

/// Returns whether an ID number cannot identify anyone, because it is damaged or labelled as someone else's.
fn is_no_number(value: &Value) -> bool {
    matches!(value, Value::Number(number) if number.class == Class::Bad || number.is_disowned())
}

impl LabelledSamples {
    fn add(&mut self, near_match: Option<(NearMatchClass, f32)>, is_own: bool) {
        if let Some((near_match, bits)) = near_match {
            self.by_class.entry(near_match).or_default().push((bits, is_own));
        }
    }

    /// Returns the minimum score, in bits, at which to link each class of near match. It is chosen from the trial matches to
    /// maximise right links minus the cost of wrong links. Classes with no net gain are omitted.
    ///
    /// `linked` and `alone` count the records without an ID number that are already linked and still unlinked. `linked` weights
    /// the right links, because only those records resemble trials against their own person. `alone` weights the wrong links,
    /// because only those records can be new persons.
    #[allow(clippy::cast_precision_loss, reason = "shares need no more than six digits")]
    fn link_thresholds(self, linked: usize, alone: usize) -> FxHashMap<NearMatchClass, f32> {
        let gain = linked as f32 / self.own.max(1) as f32;
        let loss = WRONG_LINK_COST * alone as f32 / self.others.max(1) as f32;
        let mut thresholds = FxHashMap::default();
        for (class, mut trials) in self.by_class {
            trials.sort_unstable_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(&other.1)));
            let (mut sum, mut best) = (-PRIOR_WRONG_MATCHES * loss.max(gain), 0.0);
            for (bits, is_own) in trials {
                sum += if is_own { gain } else { -loss };
                if sum > best {
                    best = sum;
                    thresholds.insert(class, bits);
                }
            }
        }
        thresholds
    }
}

#[cfg(test)]
mod tests;
