//! [`NearMatchClass`]: classifies how a record without an ID number falls short of matching a similar person.

use super::{
    compare::{Level, TWO_EDITS},
    engine::{Engine, Verdict},
    people::PersonNo,
    profile::HasFields,
    score::{Score, is_partial_name},
    value::{Kind, Value},
    veto::{DROPPED, ELSEWHERE, NEAR, ONE_CHARACTER, SAME_HOUSE, SAME_STREET, SURNAME},
};

/// A class of near match. Given the same amount of other shared evidence, near matches of one class are wrong about equally
/// often.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum NearMatchClass {
    /// The same name with too little other evidence, or with a different home: a person who moved, or a namesake.
    Namesake { elsewhere: bool },
    /// A part of the name is missing, or the shorter name is a relative's.
    Shortened { elsewhere: bool },
    /// The same birth date and home, with one name in Latin letters and one in Chinese characters that cannot be compared.
    TwoScripts,
    /// A different name with the same birth date: a typo, a name change, or a twin.
    Twin {
        level: Level,
        /// The last character differs, as it does for most twins.
        at_the_end: bool,
        /// The two share a phone number that no third person gives.
        own_phone: bool,
    },
}

impl Engine {
    /// Classifies a near match: a pair, `one` and the person `existing`, that is similar but does not score enough to link.
    /// Returns the class and the score without the name, in whole bits. The name is left out because its apparent rarity
    /// depends on how many records its bearer has.
    ///
    /// Returns `None` if the pair links anyway or fits no class. That includes pairs that agree only in name, conflict in sex
    /// or ID number, or were born a generation apart. `persons` holds their engine indexes, which may be equal.
    pub(super) fn classify_near_match(
        &self,
        one: &impl HasFields,
        existing: &impl HasFields,
        persons: [PersonNo; 2],
    ) -> Option<(NearMatchClass, f32)> {
        let (scorer, score) = (&self.scorer, self.scorer.score(one, existing, true));
        let name = scorer.rules.of_kind(Kind::Name)?;
        let is_worse = |kind: Kind, worst: Level| scorer.level(&score, kind).is_some_and(|level| level > worst);
        let is_barred = is_worse(Kind::Category, 0)
            || is_worse(Kind::Number, TWO_EDITS)
            || scorer.are_relatives(one, existing)
            || scorer.are_a_generation_apart(&score, one, existing);
        if is_barred || one.times(name).min(existing.times(name)) == 0 || self.verdict(&score) == Verdict::Link {
            return None;
        }
        let has_one_birthday = scorer.is_within(&score, Kind::Date, 0);
        let elsewhere = scorer.level(&score, Kind::Address) == Some(ELSEWHERE);
        let is_alike = !score.other_veto
            && !scorer.have_reversed_names(&score, one, existing)
            && !scorer.has_extra_character(&score, one, existing)
            && !scorer.share_only_a_collective_address(&score, one, existing)
            && !self.have_repeated_different_birth_dates(&score, one, existing)
            && self.has_more_than_a_name(&score, existing.times(name));
        let class = match score.levels[name] {
            None if has_one_birthday && self.shares_home_or_phone(&score) && are_in_two_scripts(name, one, existing) => {
                NearMatchClass::TwoScripts
            }
            Some(..DROPPED) if is_alike => NearMatchClass::Namesake { elsewhere },
            Some(DROPPED) if is_alike => NearMatchClass::Shortened { elsewhere },
            // A typo appears in only one record.
            Some(level @ ONE_CHARACTER..=SURNAME) if has_one_birthday && one.times(name) == 1 && existing.times(name) > 1 => {
                NearMatchClass::Twin {
                    level,
                    at_the_end: one.each(name).any(|one| existing.each(name).all(|other| end_differently(one, other))),
                    own_phone: self.share_a_phone_alone(one, existing, persons),
                }
            }
            _ => return None,
        };
        Some((class, (score.bits - score.by_field[name]).round()))
    }

    /// Cheaply checks whether two persons compared in `score` may be a near match, one that falls just short of linking. If a
    /// field such as the name vetoes the match, they need equal birth dates, which excludes most housemates. Otherwise they
    /// need similar birth dates or a shared home or phone, which excludes most namesakes.
    pub(super) fn may_be_near_match(&self, score: &Score) -> bool {
        let is_within = |worst: Level| self.scorer.is_within(score, Kind::Date, worst);
        if score.other_veto { is_within(0) } else { is_within(NEAR) || self.shares_home_or_phone(score) }
    }

    fn shares_home_or_phone(&self, score: &Score) -> bool {
        self.scorer.is_within(score, Kind::Phone, 0) || self.scorer.is_within(score, Kind::Address, SAME_STREET)
    }

    /// Returns whether two persons have different birth dates, each backed by several records, and share no home or phone. A
    /// typo appears in only one record, and the odds of near matches were estimated from single records.
    fn have_repeated_different_birth_dates(&self, score: &Score, one: &impl HasFields, existing: &impl HasFields) -> bool {
        let are_repeated =
            self.scorer.rules.of_kind(Kind::Date).is_some_and(|date| one.times(date).min(existing.times(date)) > 1);
        are_repeated && !self.scorer.agree_in_birthday(score) && !self.shares_home_or_phone(score)
    }

    /// Returns whether something besides the name supports the match in `score`. `records` is the existing person's number of
    /// records.
    ///
    /// An equal birth date is enough. A similar date also needs several `records`, or a shared home or phone. A different date
    /// needs an identical name and the same house or phone. A missing date needs a shared home or phone.
    fn has_more_than_a_name(&self, score: &Score, records: u32) -> bool {
        let is = |kind: Kind, worst: Level| self.scorer.is_within(score, kind, worst);
        match self.scorer.level(score, Kind::Date) {
            Some(0) => true,
            Some(..=NEAR) => records > 1 || self.shares_home_or_phone(score),
            Some(_) => is(Kind::Name, 0) && (is(Kind::Address, SAME_HOUSE) || is(Kind::Phone, 0)),
            None => self.shares_home_or_phone(score),
        }
    }
}

/// Returns whether one side has a name in Latin letters and the other a complete name in Chinese characters. A bare surname
/// or a masked name cannot be compared either, but would also fit a twin.
fn are_in_two_scripts(name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    let in_letters = |value: &Value| matches!(value, Value::Name(it) if it.is_latin());
    let in_characters = |value: &Value| !in_letters(value) && !is_partial_name(value);
    (one.each(name).any(in_letters) && other.each(name).any(in_characters))
        || (one.each(name).any(in_characters) && other.each(name).any(in_letters))
}

fn end_differently(one: &Value, other: &Value) -> bool {
    let (Value::Name(one), Value::Name(other)) = (one, other) else { return false };
    one.sounds.last() != other.sounds.last()
}
