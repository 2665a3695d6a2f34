//! What a whole file tells of its own doubts.
//!
//! A record without a number whose name has one other character is a slip or a twin; with another home it is somebody who moved, or a
//! namesake. Which is likelier differs from register to register, and records that have a number show it: with the number hidden each
//! is in doubt in the same ways, beside its own person or beside another. Where twenty were the person's own for one that was
//! somebody else's, those without a number are linked too.

use rustc_hash::FxHashMap;

use super::{
    doubt::Doubt,
    engine::Engine,
    people::{PersonNo, WARM},
    profile::{Hidden, Rest},
    record::Record,
    refine::Known,
    score::strong,
    value::Value,
};
use crate::identity::number::Class;

/// A wrong link weighs so many that are missed.
const WRONG_LINK: f32 = 20.0;
/// Records of others that are supposed to be in each doubt before any is seen: those of a pair of twins. So a few cases, and a small
/// file, decide nothing.
const SUPPOSED: f32 = 5.0;

/// Records whose person is known, with the evidence that is left when their number is hidden.
#[derive(Default)]
struct Trials {
    /// Bits, and whether it was the person's own record.
    by_doubt: FxHashMap<Doubt, Vec<(f32, bool)>>,
    /// How many were tried beside their own person, and how many there are to be tried beside others.
    own: usize,
    others: usize,
}

impl Engine {
    /// Links those of whom no record has a number, where the file vouches for it. `persons` are those of the `records`, `near`
    /// all who resemble one another.
    pub(super) fn link_by_odds(&mut self, records: &[Record], persons: &[PersonNo], near: &Known) {
        let Some(number) = self.judge.number else { return };
        let is_numberless = |(record, _): &(&Record, &PersonNo)| record.values[number].as_ref().is_none_or(is_no_number);
        let numberless: Vec<(&Record, &PersonNo)> = records.iter().zip(persons).filter(is_numberless).collect();
        let alone = numberless.iter().filter(|(_, person)| self.person(**person).records == 1).count();
        if alone == 0 {
            return;
        }
        let least = self.trials(number, records, persons, near).least_bits(numberless.len() - alone, alone);
        if least.is_empty() {
            return;
        }
        // All are decided before any is linked, so that no order of them changes anything.
        let mut fits: FxHashMap<PersonNo, Vec<PersonNo>> = FxHashMap::default();
        for (record, &person) in numberless {
            if self.people.profile(person).of(number).all(is_no_number) {
                self.candidates(record);
                let near = self.near.ranked.iter().map(|near| near.person).filter(|near| *near != person);
                fits.entry(person).or_default().extend(near.take(self.judge.rules.decide.compare));
            }
        }
        let mut links: Vec<_> =
            fits.into_iter().filter_map(|(person, near)| Some((person, self.vouched_for(person, near, &least)?))).collect();
        links.sort_unstable_by_key(|&(person, found)| (found, person));
        for same in links.chunk_by(|one, other| one.1 == other.1) {
            self.merge_unless_marked(same);
        }
    }

    /// Of 王丽(大) and 王丽(小), who were both found to be 王丽, nobody knows which she is.
    fn merge_unless_marked(&mut self, links: &[(PersonNo, PersonNo)]) {
        let all: Vec<PersonNo> = links.iter().flat_map(|&(one, other)| [self.root(one), self.root(other)]).collect();
        let are_two =
            |one: PersonNo, other: PersonNo| self.judge.are_marked_apart(self.people.profile(one), self.people.profile(other));
        if !all.iter().any(|one| all.iter().any(|other| are_two(*one, *other))) {
            for &(one, other) in links {
                self.merge(self.root(one), self.root(other));
            }
        }
    }

    fn trials(&self, number: usize, records: &[Record], persons: &[PersonNo], near: &Known) -> Trials {
        let two = near.iter().filter(|(_, score)| score.two_numbers && self.may_be_in_doubt(score));
        let mut others: FxHashMap<PersonNo, Vec<PersonNo>> = FxHashMap::default();
        for (&(one, other), _) in two {
            others.entry(one).or_default().push(other);
            others.entry(other).or_default().push(one);
        }
        let mut trials = Trials::default();
        for (place, (record, &person)) in records.iter().zip(persons).enumerate() {
            if place % WARM == 0 {
                self.people.warm(persons[place..].iter().copied());
            }
            let (known, hidden) = (self.person(person), Hidden { record, number });
            trials.others += usize::from(strong(number, &*known.profile).next().is_some());
            for &other in others.get(&person).into_iter().flatten() {
                trials.add(self.doubt_of(&hidden, self.people.profile(other), [person, other]), false);
            }
            if known.records > 1 && record.values[number].as_ref().is_some_and(Value::is_good_number) {
                trials.own += 1;
                let rest = Rest { profile: &known.profile, without: record };
                if !self.judge.is_plainly(&hidden, &rest) {
                    trials.add(self.doubt_of(&hidden, &rest, [person; 2]), true);
                }
            }
        }
        trials
    }

    /// Whom of those `near` somebody resembles most, if the evidence is enough for the doubt and nobody else comes close.
    fn vouched_for(&self, person: PersonNo, mut near: Vec<PersonNo>, least: &FxHashMap<Doubt, f32>) -> Option<PersonNo> {
        near.sort_unstable();
        near.dedup();
        let one = self.people.profile(person);
        let score = |other: PersonNo| (other, self.judge.score(one, self.people.profile(other), true));
        let mut fits: Vec<_> = near.into_iter().map(score).collect();
        fits.sort_by(|one, other| other.1.bits.total_cmp(&one.1.bits));
        let (&(best, most), others) = fits.split_first()?;
        let has_rival = others.iter().any(|(rival, next)| {
            most.bits - next.bits < self.judge.rules.decide.rival || self.may_be_either_twin([&most, next], [best, *rival])
        });
        let (doubt, bits) = self.doubt_of(one, self.people.profile(best), [person, best])?;
        (bits >= *least.get(&doubt)? && !has_rival).then_some(best)
    }
}

/// What is left of a damaged one finds nobody, nor does one that is labelled as another's.
fn is_no_number(value: &Value) -> bool {
    matches!(value, Value::Number(number) if number.class == Class::Bad || number.is_disowned())
}

impl Trials {
    fn add(&mut self, doubt: Option<(Doubt, f32)>, is_own: bool) {
        if let Some((doubt, bits)) = doubt {
            self.by_doubt.entry(doubt).or_default().push((bits, is_own));
        }
    }

    /// For each doubt the bits from which on linking gains most, if it gains at all. Of the records without a number so many are
    /// `linked` and so many `alone`: only the first are like those tried beside their own person, only the second can be somebody new.
    #[allow(clippy::cast_precision_loss, reason = "shares need no more than six digits")]
    fn least_bits(self, linked: usize, alone: usize) -> FxHashMap<Doubt, f32> {
        let gain = linked as f32 / self.own.max(1) as f32;
        let loss = WRONG_LINK * alone as f32 / self.others.max(1) as f32;
        let mut least = FxHashMap::default();
        for (doubt, mut trials) in self.by_doubt {
            trials.sort_unstable_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(&other.1)));
            let (mut sum, mut best) = (-SUPPOSED * loss.max(gain), 0.0);
            for (bits, is_own) in trials {
                sum += if is_own { gain } else { -loss };
                if sum > best {
                    best = sum;
                    least.insert(doubt, bits);
                }
            }
        }
        least
    }
}

#[cfg(test)]
mod tests;
