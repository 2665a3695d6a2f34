//! [`Doubt`]: in what way somebody without a number falls short of a person whom they resemble.

use super::{
    compare::{Level, TWO_EDITS},
    engine::{Engine, Verdict},
    guard::{DOOR, DROPPED, ELSEWHERE, NEAR, ONE_CHARACTER, PLACE, SURNAME},
    people::PersonNo,
    profile::Holds,
    score::{Score, is_part},
    value::{Kind, Value},
};

/// Records that are in doubt in one way are somebody else's about equally often, but for how much else they share.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Doubt {
    /// The same name and too little beside it, or another home: somebody who moved, or a namesake.
    Namesake { elsewhere: bool },
    /// A part of the name is missing, or it is a relative's shorter one.
    Shortened { elsewhere: bool },
    /// A name in letters and one in characters that say nothing of one another, with one birthday and one home.
    TwoScripts,
    /// Another name with the same birthday: a slip, a new name, or a twin.
    Twin {
        level: Level,
        /// The last character differs, as with most who are born together.
        at_the_end: bool,
        /// They share a telephone that no third person gives.
        own_phone: bool,
    },
}

impl Engine {
    /// How somebody is in doubt beside what is known of a person, and the whole bits of all but the name: how rare a name seems depends on
    /// how many records its bearer has. Nothing, when the two are linked anyway, or must never be: by a name alone, or against a sex, a
    /// number or a birthday a generation away. `persons` are the two; they may be one.
    pub(super) fn doubt_of(&self, one: &impl Holds, known: &impl Holds, persons: [PersonNo; 2]) -> Option<(Doubt, f32)> {
        let (judge, score) = (&self.judge, self.judge.score(one, known, true));
        let name = judge.rules.of_kind(Kind::Name)?;
        let is_worse = |kind: Kind, worst: Level| judge.level(&score, kind).is_some_and(|level| level > worst);
        let is_barred = is_worse(Kind::Category, 0)
            || is_worse(Kind::Number, TWO_EDITS)
            || judge.are_relatives(one, known)
            || judge.are_a_generation_apart(&score, one, known);
        if is_barred || one.times(name).min(known.times(name)) == 0 || self.verdict(&score) == Verdict::Link {
            return None;
        }
        let has_one_birthday = judge.is_within(&score, Kind::Date, 0);
        let elsewhere = judge.level(&score, Kind::Address) == Some(ELSEWHERE);
        let is_alike = !score.other_veto
            && !judge.have_reversed_names(&score, one, known)
            && !judge.has_a_character_more(&score, one, known)
            && !judge.are_only_housed_together(&score, one, known)
            && !self.are_born_on_two_days(&score, one, known)
            && self.has_more_than_a_name(&score, known.times(name));
        let doubt = match score.levels[name] {
            None if has_one_birthday && self.is_at_home(&score) && are_in_two_scripts(name, one, known) => Doubt::TwoScripts,
            Some(..DROPPED) if is_alike => Doubt::Namesake { elsewhere },
            Some(DROPPED) if is_alike => Doubt::Shortened { elsewhere },
            // A slip is in one record.
            Some(level @ ONE_CHARACTER..=SURNAME) if has_one_birthday && one.times(name) == 1 && known.times(name) > 1 => {
                Doubt::Twin {
                    level,
                    at_the_end: one.each(name).any(|one| known.each(name).all(|other| end_differently(one, other))),
                    own_phone: self.share_a_phone_alone(one, known, persons),
                }
            }
            _ => return None,
        };
        Some((doubt, (score.bits - score.by_field[name]).round()))
    }

    /// Whether a record of one of two persons can be in doubt beside the other. Of those who live together most have another name and
    /// another birthday, of namesakes another birthday and another home.
    pub(super) fn may_be_in_doubt(&self, score: &Score) -> bool {
        let is_within = |worst: Level| self.judge.is_within(score, Kind::Date, worst);
        if score.other_veto { is_within(0) } else { is_within(NEAR) || self.is_at_home(score) }
    }

    fn is_at_home(&self, score: &Score) -> bool {
        self.judge.is_within(score, Kind::Phone, 0) || self.judge.is_within(score, Kind::Address, PLACE)
    }

    /// Whether several records give each of two birthdays, and no home speaks for it. A slip is in one record, and only single ones
    /// were tried.
    fn are_born_on_two_days(&self, score: &Score, one: &impl Holds, known: &impl Holds) -> bool {
        let are_known = self.judge.rules.of_kind(Kind::Date).is_some_and(|date| one.times(date).min(known.times(date)) > 1);
        are_known && !self.judge.agree_in_birthday(score) && !self.is_at_home(score)
    }

    /// Whether birthday or home speak for it. A day that is only near needs a home too, or a person whom several `records` know;
    /// against another birthday only the very house or telephone counts.
    fn has_more_than_a_name(&self, score: &Score, records: u32) -> bool {
        let is = |kind: Kind, worst: Level| self.judge.is_within(score, kind, worst);
        match self.judge.level(score, Kind::Date) {
            Some(0) => true,
            Some(..=NEAR) => records > 1 || self.is_at_home(score),
            Some(_) => is(Kind::Name, 0) && (is(Kind::Address, DOOR) || is(Kind::Phone, 0)),
            None => self.is_at_home(score),
        }
    }
}

/// Whether one has a name in letters and the other a whole one in characters. A surname alone or a mask says nothing of a name either,
/// but fits a twin as well.
fn are_in_two_scripts(name: usize, one: &impl Holds, other: &impl Holds) -> bool {
    let in_letters = |value: &Value| matches!(value, Value::Name(it) if it.is_in_letters());
    let in_characters = |value: &Value| !in_letters(value) && !is_part(value);
    (one.each(name).any(in_letters) && other.each(name).any(in_characters))
        || (one.each(name).any(in_characters) && other.each(name).any(in_letters))
}

fn end_differently(one: &Value, other: &Value) -> bool {
    let (Value::Name(one), Value::Name(other)) = (one, other) else { return false };
    one.sounds.last() != other.sounds.last()
}
