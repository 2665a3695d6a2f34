//! Handles valid ID numbers that end in 000, which may have been truncated by a spreadsheet.
//!
//! One citizen in 1,100 has such a number. So does one in eleven of those whose number was truncated, and then twins and
//! others with the same county and birth date share it. Such a number weighs as much as 15 digits. It identifies its holder
//! only while there is no sign of truncation.

use std::collections::BTreeSet;

use super::{
    compare::TWO_EDITS,
    engine::Engine,
    people::PersonNo,
    profile::HasFields,
    rules::Rules,
    score::{Score, Scorer, is_partial_name},
    value::{Kind, Number, Value},
    veto::SAME_STREET,
};

/// A number given by this many persons is an office's placeholder, because fewer are born on one day in one county. Those
/// persons are not compared with each other.
pub const PLACEHOLDER_PERSONS: usize = 64;

/// Finds an ID number of a record or person that [ends in 000 and passes the checksum](Number::with_genuine_zeros), and returns
/// it as a valid number. Returns `None` if there is none, or if every stated birth date is far from the encoded one, which
/// suggests a relative's number.
pub fn stated_number(rules: &Rules, one: &impl HasFields) -> Option<Number> {
    let number = one.each(rules.of_kind(Kind::Number)?).filter_map(of_resident).find_map(Number::with_genuine_zeros)?;
    let is_far = |value: &Value| matches!(value, Value::Date(day) if number.is_far_from(*day));
    let is_anothers = rules.of_kind(Kind::Date).is_some_and(|date| all(one.stated(date), is_far));
    (!is_anothers).then_some(number)
}

/// Returns the ID number of a record or person if it ends in 000, passes the checksum and fits the stated birth date. Otherwise
/// returns `None`. A number ending in 0000 also gives `None` and must not link records, because clerks write it for everyone
/// with one county and birth date.
pub fn linkable_number(rules: &Rules, one: &impl HasFields) -> Option<Number> {
    stated_number(rules, one).filter(|number| !number.may_be_made_up())
}

/// Returns the ID number of a record or person if it ends in 000, passes the checksum and is their only valid resident ID
/// number. Returns `None` otherwise, or if their stated birth date shows that the number is a relative's.
pub fn claimed(rules: &Rules, one: &impl HasFields) -> Option<Number> {
    let number = stated_number(rules, one)?;
    let is_other = |other: &Number| other.with_genuine_zeros().map_or_else(|| other.class.is_evidence(), |other| other != number);
    let has_other = one.each(rules.of_kind(Kind::Number)?).filter_map(of_resident).any(is_other);
    (!has_other).then_some(number)
}

/// Returns the ID number of a record or person if it ends in 000, passes the checksum and looks genuine. Otherwise returns
/// `None`. It looks genuine if it is their only number, is not made up, and their sex does not show that a spreadsheet zeroed
/// its last digits.
fn untruncated_number(rules: &Rules, one: &impl HasFields) -> Option<Number> {
    let number = claimed(rules, one).filter(|number| !number.may_be_made_up())?;
    let is_truncated = rules.of_kind(Kind::Category).is_some_and(|sex| all(one.each(sex), |sex| proves_truncation(&number, sex)));
    (!is_truncated).then_some(number)
}

/// Returns whether the sex proves that a number ending in 000 was truncated. The 17th digit of a man's number is odd.
pub fn proves_truncation(number: &Number, sex: &Value) -> bool {
    number.sex().is_some() && Value::read(Kind::Category, "1").as_ref() == Some(sex)
}

/// Returns whether a value is a complete name, which can distinguish twins.
pub fn is_whole_name(value: &Value) -> bool {
    matches!(value, Value::Name(_)) && !is_partial_name(value)
}

pub(super) fn is_named(rules: &Rules, one: &impl HasFields) -> bool {
    rules.of_kind(Kind::Name).is_some_and(|name| one.each(name).any(is_whole_name))
}

fn of_resident(value: &Value) -> Option<&Number> {
    match value {
        Value::Number(number) if number.form == 0 => Some(number),
        _ => None,
    }
}

/// Returns whether `values` is non-empty and all of them satisfy `predicate`.
fn all<'v>(values: impl Iterator<Item = &'v Value>, predicate: impl Fn(&Value) -> bool) -> bool {
    let mut values = values.peekable();
    values.peek().is_some() && values.all(predicate)
}

impl Scorer {
    /// Returns the hash of an ID number that two records or persons share, if it ends in 000 and may be genuine. In addition,
    /// their names must be equal, or one must have no name and no conflicting address. Returns `None` otherwise, or if `score`
    /// has a veto.
    pub(super) fn shared_zero_number(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> Option<u64> {
        let level = self.number.and_then(|index| score.levels[index]);
        if level != Some(TWO_EDITS) || score.veto.is_some() || score.other_veto {
            return None;
        }
        let number = untruncated_number(&self.rules, one)?;
        let lacks_name = !is_named(&self.rules, one) || !is_named(&self.rules, other);
        let has_other_home = self.level(score, Kind::Address).is_some_and(|level| level > SAME_STREET);
        let may_be_one = self.is_within(score, Kind::Name, 0) || (lacks_name && !has_other_home);
        (may_be_one && untruncated_number(&self.rules, other)? == number).then(|| number.term())
    }
}

impl Engine {
    /// Returns whether the two records or persons compared in `score` should be linked by a shared ID number that ends in 000.
    /// With equal names they are. A nameless record is not linked if several named persons have that number, because it could
    /// belong to any of them.
    pub(super) fn links_by_zero_number(&self, score: &Score) -> bool {
        let is_shared = |number| self.crowded.contains(&number) || self.count_named_with_number(number) > 1;
        score.zero_number.is_some_and(|number| self.scorer.is_within(score, Kind::Name, 0) || !is_shared(number))
    }

    /// Returns the other persons who have the same ID number ending in 000 as `person`.
    pub(super) fn others_with_number(&self, person: PersonNo) -> impl Iterator<Item = PersonNo> {
        let persons = linkable_number(&self.scorer.rules, self.people.profile(person))
            .map(|number| self.persons_with_number(number.term()));
        persons.into_iter().flatten().filter(move |other| *other != person)
    }

    /// Merges the persons who share an ID number ending in 000 and would be linked by it, unless they are marked as different.
    /// `number` is its hash.
    pub fn merge_by_zero_number(&mut self, number: u64) {
        let mut persons = Vec::from_iter(self.persons_with_number(number));
        // Merge named persons first. One name under two keys would look like twins to the nameless ones.
        persons.sort_by_key(|person| !self.has_a_name(*person));
        for (index, later) in persons.iter().enumerate() {
            for earlier in &persons[..index] {
                let (one, other) = (self.root(*earlier), self.root(*later));
                if one != other
                    && !self.are_marked_different(one, other)
                    && self.links_by_zero_number(&self.scorer.score(self.people.profile(one), self.people.profile(other), true))
                {
                    self.merge(one, other);
                }
            }
        }
    }

    pub(super) fn track_zero_number(&mut self, number: Option<Number>, person: PersonNo) {
        let Some(number) = number.map(|number| number.term()) else { return };
        let persons = self.zero_number_persons.entry(number).or_default();
        // Count only named persons. The nameless may all be one, because format 1 has a separate person for each such
        // record.
        if persons.insert(person)
            && persons.len().is_multiple_of(PLACEHOLDER_PERSONS)
            && self.count_named_with_number(number) >= PLACEHOLDER_PERSONS
        {
            self.crowded.insert(number);
        }
    }

    /// Returns the persons whose records currently contain the ID number ending in 000 whose hash is `number`. Empty if so many
    /// persons use it that it is a placeholder.
    fn persons_with_number(&self, number: u64) -> BTreeSet<PersonNo> {
        let gives = |person: &PersonNo| {
            stated_number(&self.scorer.rules, self.people.profile(*person)).is_some_and(|it| it.term() == number)
        };
        let tracked = self.zero_number_persons.get(&number).filter(|_| !self.crowded.contains(&number));
        tracked.into_iter().flatten().map(|person| self.root(*person)).filter(gives).collect()
    }

    fn count_named_with_number(&self, number: u64) -> usize {
        self.persons_with_number(number).into_iter().filter(|person| self.has_a_name(*person)).count()
    }

    fn has_a_name(&self, person: PersonNo) -> bool {
        is_named(&self.scorer.rules, self.people.profile(person))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::linkage::{Record, people::Person, profile::Profile, tests::check};

    const ZEROS: &str = "220171195006013000";

    /// Builds an engine with one person per name, all with the same number ending in 000.
    fn engine_with_names(names: impl Iterator<Item = String>) -> Engine {
        let mut engine = check(&[], &[]).engine;
        for name in names {
            let texts = [name.as_str(), ZEROS, "", "", "", ""].map(|text| (!text.is_empty()).then(|| text.to_owned()));
            let profile = Arc::new(Profile::of_one(&Record::of(&engine.scorer.rules, &texts)));
            engine.add_stored_person(Person { profile, records: 1, movable: Vec::new() });
        }
        engine
    }

    fn name(n: usize) -> String {
        let nth = |chars: &str, index| chars.chars().nth(index).unwrap();
        format!("{}{}花", nth("王李张刘陈杨赵黄周吴", n / 10), nth("金银玉桂兰梅菊莲翠春", n % 10))
    }

    /// Rescoring all earlier persons for each record would take minutes for sixteen thousand records.
    #[test]
    fn placeholder_number_is_not_scanned_and_links_no_nameless_record() {
        assert_eq!(engine_with_names((1..PLACEHOLDER_PERSONS).map(name)).others_with_number(0).count(), PLACEHOLDER_PERSONS - 2);
        let engine = engine_with_names((0..PLACEHOLDER_PERSONS).map(name).chain([String::new()]));
        assert_eq!(engine.others_with_number(0).count(), 0);
        let is_hers = |other: usize| {
            let other = engine.people.profile(PersonNo::try_from(other).unwrap());
            engine.links_by_zero_number(&engine.scorer.score(engine.people.profile(0), other, true))
        };
        assert_eq!([is_hers(0), is_hers(PLACEHOLDER_PERSONS)], [true, false]);
    }

    #[test]
    fn nameless_records_of_one_person_do_not_make_a_placeholder() {
        let mut engine = engine_with_names([name(0)].into_iter().chain(vec![String::new(); 2 * PLACEHOLDER_PERSONS]));
        engine.merge_by_zero_number(linkable_number(&engine.scorer.rules, engine.people.profile(0)).unwrap().term());
        assert_eq!(engine.person(0).records as usize, 2 * PLACEHOLDER_PERSONS + 1);
    }
}
