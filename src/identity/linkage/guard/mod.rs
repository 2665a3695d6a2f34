//! What bits alone do not tell: who is a twin, a namesake, a relative or somebody else under one number.

use super::{
    compare::Level,
    profile::HasFields,
    score::{NumberTrust, Score, Scorer, two_numbers},
    value::Kind,
};

mod children;
mod family;
mod home;
mod names;
mod numbers;

/// The level of two identity numbers of which one at least is damaged or not believed.
pub(super) const DIFFERS: Level = 3;
/// The level from which two identity numbers are two persons'.
pub(super) const CONFLICT: Level = 4;
/// The level of two good numbers of one birthplace and birthday.
pub(super) const SIBLING: Level = 5;
/// The levels of a name that sounds the same, and of one that looks so.
pub(super) const HOMOPHONE: Level = 1;
pub(super) const LOOK_ALIKE: Level = 2;
/// The level of a name of the same syllables in another order.
const SWAPPED: Level = 3;
/// The level of a name that is known in part only.
pub(super) const WILD: Level = 4;
/// Up to this level all of a name sounds or looks the same.
pub(super) const LETTERS: Level = 5;
/// The level of a name that lacks a part of the other.
pub(super) const DROPPED: Level = 6;
/// The level of a name with one other character.
pub(super) const ONE_CHARACTER: Level = 7;
/// The level of a name of which the surname only is the same.
pub(super) const SURNAME: Level = 9;
/// The level of names that are two persons'.
pub(super) const ANOTHER: Level = 10;
/// The level of one day in two calendars.
const LUNAR: Level = 1;
/// The level of dates of which one has no day.
pub(super) const VAGUE: Level = 4;
/// The worst level at which two dates may be one day that was written down wrongly.
pub(super) const NEAR: Level = 5;
/// The level of dates that have the year in common.
pub(super) const YEAR: Level = 6;
/// The level of dates that have nothing in common.
pub(super) const FAR: Level = 7;
/// The level of addresses with one house number.
pub(super) const DOOR: Level = 1;
/// The level of addresses in one street or village.
pub(super) const PLACE: Level = 2;
/// The level of addresses that are, or may be, in one county.
pub(super) const DISTRICT: Level = 3;
/// The level of addresses in two counties.
pub(super) const ELSEWHERE: Level = 4;

impl Scorer {
    /// Fills in what speaks against two being one, however much evidence there is.
    pub(super) fn guard(&self, score: &mut Score, one: &impl HasFields, other: &impl HasFields) {
        let number = self.number.and_then(|place| score.levels[place]);
        let is_hidden = matches!(number, Some(1..CONFLICT)) && self.good_numbers_contradict(one, other);
        let is_second = number == Some(DIFFERS) && (self.is_misdated(one, other) || self.is_misdated(other, one));
        score.conflict = is_hidden || is_second || number.is_some_and(|level| level >= CONFLICT);
        if let Some(place) = self.number {
            score.two_numbers = two_numbers(place, one, other);
        }
        self.weigh_home(score);
        score.housed_together = self.are_only_housed_together(score, one, other);
        score.alone = score.alone && !self.has_moved(score, one, other);
        let vetoes = |place: usize| score.levels[place].is_some_and(|level| self.rules.fields[place].veto.contains(&level));
        let clashes = |place: usize| score.levels[place].is_some_and(|level| self.rules.fields[place].clash.contains(&level));
        let name = self.rules.of_kind(Kind::Name);
        score.other_veto = name.is_some_and(vetoes) || self.are_two_names(one, other);
        let same_name = name.is_none_or(|name| score.levels[name] == Some(0));
        let unread = number == Some(0) && self.are_proven(one, other) && self.is_unread(one, other);
        // A damaged number that contradicts an equal name at one address or telephone is a slip. An old one is not: it would lead its
        // owner's new number here.
        let is_slip = || same_name && number == Some(SIBLING) && score.at_home && !score.two_numbers;
        let by_number = self.number.is_some_and(vetoes) && (!is_slip() || self.good_numbers_contradict(one, other));
        let clash = (0..self.rules.fields.len()).any(clashes);
        // An old or damaged number is believed no more than a strong one, which is asked before any weighing.
        let is_anothers = || !same_name && !self.are_proven(one, other) && self.number_trust(one, other) == NumberTrust::Clash;
        let has_other_name = if number == Some(0) { is_anothers() } else { score.other_veto };
        let by_name = (clash || has_other_name) && !self.is_vouched(score, one, other);
        let by_birthday =
            number != Some(0) && (self.are_two_birthdays(score, one, other) || self.may_be_namesakes(score, one, other));
        // A record with a number never leaves its person again, and one document says nothing of another kind.
        let by_documents = number.is_none() && !score.at_home && self.have_two_documents(one, other);
        let by_namesake = number == Some(DIFFERS) && !score.at_home && self.has_a_namesakes_number(score, one, other);
        let by_kin = self.may_be_kin(score)
            || self.may_be_brother_and_sister(score, one, other)
            || self.may_be_twins_of_one_sound(score, one, other)
            || self.may_be_two_children(score, one, other)
            || self.may_be_of_two_births(score, one, other)
            || (number != Some(0) && self.may_be_spouses(score))
            || self.have_reversed_names(score, one, other)
            || self.has_a_character_more(score, one, other);
        let by_numbers = by_number || by_namesake || by_documents || is_hidden || is_second;
        score.vetoed = by_numbers || unread || by_name || by_birthday || by_kin;
        score.idle = self.is_idle(score, one, other);
        self.guard_family(score, one, other);
        self.check_needs(score, one, other);
    }

    /// Whether another person fits nearly as well as the best. A twin does not, where the name is read in full and is not the twin's; nor does
    /// the relative whose number was given, where name and home are another's.
    pub(super) fn is_rival(&self, best: &Score, other: &Score) -> bool {
        let is_named = self.level(best, Kind::Name).is_some_and(|level| level <= 1);
        let is_other = !self.has_number_for_it(other) || (best.at_home && self.level(other, Kind::Name) >= Some(SURNAME));
        best.bits - other.bits < self.rules.decide.rival && !(is_named && other.other_veto && is_other)
    }

    /// Whether those who look like this are two as good as always, so that nobody needs to be asked.
    fn is_idle(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        if score.other_veto && self.are_counted_otherwise(one, other) {
            return true;
        }
        // Of two relatives it is the mother's number.
        if self.has_number_for_it(score) && !(score.other_veto && self.are_relatives(one, other)) {
            // One other character may be a slip, in a record that has the day of its entry for a birthday.
            let has_other_name = score.other_veto && !self.is_within(score, Kind::Name, ONE_CHARACTER);
            return has_other_name && self.are_a_generation_apart(score, one, other);
        }
        // A slip is in one record.
        let are_known = self.rules.of_kind(Kind::Name).is_some_and(|name| one.times(name).min(other.times(name)) > 1);
        let is_other = |kind: Kind| self.level(score, kind).is_some_and(|level| level > 0);
        let has_other_name =
            score.other_veto && (are_known || is_other(Kind::Category) || self.is_another_resident(score, one, other));
        has_other_name || (score.alone && (score.other_veto || is_other(Kind::Category) || is_other(Kind::Date)))
    }

    /// Whether anything that must speak for it does, and whether it could.
    fn check_needs(&self, score: &mut Score, one: &impl HasFields, other: &impl HasFields) {
        let needed = &self.rules.decide.needed;
        score.lacks_need = !needed.is_empty() && needed.iter().all(|place| score.by_field[*place] <= 0.0);
        // One mother may have several sons; by their birthdays they are told apart. Where one has none, her number is enough.
        let is_born_otherwise = || match self.level(score, Kind::Date) {
            Some(_) => !self.have_one_birthday(score),
            None => self.level(score, Kind::Number) != Some(1),
        };
        score.lacks_need |= self.level(score, Kind::Number) != Some(0) && self.are_relatives(one, other) && is_born_otherwise();
        let is_known = |place: &usize| one.each(*place).next().is_some() && other.each(*place).next().is_some();
        score.nameless = score.lacks_need && needed.iter().all(|place| score.levels[*place].is_none() && !is_known(place));
    }

    pub(super) fn level(&self, score: &Score, kind: Kind) -> Option<Level> {
        self.rules.of_kind(kind).and_then(|place| score.levels[place])
    }

    /// Whether the field of that kind was compared, and is at that level or a better one.
    pub(super) fn is_within(&self, score: &Score, kind: Kind, worst: Level) -> bool {
        self.level(score, kind).is_some_and(|level| level <= worst)
    }

    /// Whether the birthdays are the same without a slip: as far as both give them, in either calendar.
    pub(super) fn agree_in_birthday(&self, score: &Score) -> bool {
        matches!(self.level(score, Kind::Date), Some(0 | LUNAR | VAGUE))
    }

    pub(in crate::linkage) fn has_number_for_it(&self, score: &Score) -> bool {
        self.number.is_some_and(|place| score.by_field[place] > 0.0)
    }

    /// Whether name, birthday and a telephone or house are the very same: no doubt is worth weighing.
    pub(super) fn is_plainly(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is_same = |kind: Kind| {
            self.rules.of_kind(kind).is_some_and(|place| one.each(place).any(|left| other.each(place).any(|right| left == right)))
        };
        is_same(Kind::Name) && is_same(Kind::Date) && (is_same(Kind::Phone) || is_same(Kind::Address))
    }
}
