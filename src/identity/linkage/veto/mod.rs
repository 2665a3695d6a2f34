//! Rules that forbid a link whatever its score: twins, namesakes, relatives and different persons under one ID number.

use super::{
    compare::Level,
    profile::HasFields,
    score::{Score, Scorer, two_numbers},
    value::Kind,
};
use table::Pair;

mod children;
mod family;
mod home;
mod names;
mod numbers;
mod table;

/// Level of two different ID numbers of which at least one is malformed or untrusted.
pub(super) const DIFFERS: Level = 3;
/// From this level on, two ID numbers belong to different persons.
pub(super) const CONFLICT: Level = 4;
/// Level of two valid ID numbers with the same birthplace and birth date.
pub(super) const SIBLING: Level = 5;
/// Level of names that sound the same. The next level is for names that look alike.
pub(super) const HOMOPHONE: Level = 1;
pub(super) const LOOK_ALIKE: Level = 2;
/// Level of names with the same syllables in a different order.
pub(super) const SWAPPED: Level = 3;
/// Level of a name that is only partly known.
pub(super) const WILD: Level = 4;
/// Up to this level, the whole name sounds or looks the same.
pub(super) const LETTERS: Level = 5;
/// Level of a name that lacks a part of the other name.
pub(super) const DROPPED: Level = 6;
/// Level of names that differ in one character.
pub(super) const ONE_CHARACTER: Level = 7;
/// Level of names that share only the surname.
pub(super) const SURNAME: Level = 9;
/// Level of completely different names.
pub(super) const ANOTHER: Level = 10;
/// Level of the same day in the lunar and Gregorian calendars.
const LUNAR: Level = 1;
/// Level of dates of which one has no day.
pub(super) const VAGUE: Level = 4;
/// The worst level at which two dates may differ only by a typo.
pub(super) const NEAR: Level = 5;
/// Level of dates that share only the year.
pub(super) const YEAR: Level = 6;
/// Level of dates that have nothing in common.
pub(super) const FAR: Level = 7;
/// Level of addresses with the same house number.
pub(super) const SAME_HOUSE: Level = 1;
/// Level of addresses in the same street or village.
pub(super) const SAME_STREET: Level = 2;
/// Level of addresses that are, or may be, in the same county.
pub(super) const DISTRICT: Level = 3;
/// Level of addresses in different counties.
pub(super) const ELSEWHERE: Level = 4;

impl Scorer {
    /// Sets the flags in `score` that forbid linking `one` and `other` however high they score, because they may be twins,
    /// namesakes or relatives, or have conflicting ID numbers.
    pub(super) fn apply_vetoes(&self, score: &mut Score, one: &impl HasFields, other: &impl HasFields) {
        if let Some(index) = self.number {
            score.two_numbers = two_numbers(index, one, other);
        }
        self.weigh_home(score);
        score.housed_together = self.share_only_a_collective_address(score, one, other);
        score.weak_evidence = score.weak_evidence && !self.has_moved(score, one, other);
        let vetoes = |name: usize| score.levels[name].is_some_and(|level| self.rules.fields[name].veto.contains(&level));
        score.other_veto = self.rules.of_kind(Kind::Name).is_some_and(vetoes) || self.have_different_full_names(one, other);
        let pair = Pair { scorer: self, score, one, other };
        let (conflict, veto) = (pair.have_conflicting_numbers(), pair.vetoes().next());
        (score.conflict, score.veto) = (conflict, veto);
        score.skip_review = self.needs_no_review(score, one, other) || self.are_clearly_household_members(score, one, other);
        self.check_required_fields(score, one, other);
    }

    /// Returns whether a second candidate (score `other`) matches a record nearly as well as the best candidate (score `best`),
    /// which makes the match ambiguous.
    ///
    /// A twin does not count if the record's full name is readable and is not the twin's. A relative whose ID number the record
    /// gives does not count if name and home match the best candidate.
    pub(super) fn is_rival(&self, best: &Score, other: &Score) -> bool {
        let is_named = self.level(best, Kind::Name).is_some_and(|level| level <= 1);
        let is_other = !self.number_supports_link(other) || (best.same_home && self.level(other, Kind::Name) >= Some(SURNAME));
        best.bits - other.bits < self.rules.decide.rival && !(is_named && other.other_veto && is_other)
    }

    /// Returns whether two similar records or persons are almost certainly different persons, such as numbered siblings, so
    /// that no review is needed.
    fn needs_no_review(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        if score.other_veto && self.have_conflicting_ordinals(one, other) {
            return true;
        }
        // If both are described as relatives, the number is the mother's.
        if self.number_supports_link(score) && !(score.other_veto && self.are_relatives(one, other)) {
            // One different character may be a typo, in a record that has its entry date as the birth date.
            let has_other_name = score.other_veto && !self.is_within(score, Kind::Name, ONE_CHARACTER);
            return has_other_name && self.are_a_generation_apart(score, one, other);
        }
        // A typo appears in only one record.
        let are_repeated = self.rules.of_kind(Kind::Name).is_some_and(|name| one.times(name).min(other.times(name)) > 1);
        let is_other = |kind: Kind| self.level(score, kind).is_some_and(|level| level > 0);
        let has_other_name =
            score.other_veto && (are_repeated || is_other(Kind::Category) || self.is_another_resident(score, one, other));
        has_other_name || (score.weak_evidence && (score.other_veto || is_other(Kind::Category) || is_other(Kind::Date)))
    }

    /// Sets `score.lacks_required` if none of the fields that the rules require supports a match. It is also set if both names
    /// only describe a relative (王丽之子), and neither birth date nor ID number confirms the match. Sets `score.nameless` too if
    /// no required field has a value on both sides.
    fn check_required_fields(&self, score: &mut Score, one: &impl HasFields, other: &impl HasFields) {
        let needed = &self.rules.decide.needed;
        score.lacks_required = !needed.is_empty() && needed.iter().all(|index| score.by_field[*index] <= 0.0);
        // A mother may have several sons, who differ by birth date. If a birth date is missing, her number is enough.
        let birth_dates_differ = || match self.level(score, Kind::Date) {
            Some(_) => !self.birth_date_supports_link(score),
            None => self.level(score, Kind::Number) != Some(1),
        };
        score.lacks_required |=
            self.level(score, Kind::Number) != Some(0) && self.are_relatives(one, other) && birth_dates_differ();
        let is_present = |index: &usize| one.each(*index).next().is_some() && other.each(*index).next().is_some();
        score.nameless = score.lacks_required && needed.iter().all(|index| score.levels[*index].is_none() && !is_present(index));
    }

    pub(super) fn level(&self, score: &Score, kind: Kind) -> Option<Level> {
        self.rules.of_kind(kind).and_then(|index| score.levels[index])
    }

    /// Returns whether the field of this kind was compared and is at level `worst` or better.
    pub(super) fn is_within(&self, score: &Score, kind: Kind, worst: Level) -> bool {
        self.level(score, kind).is_some_and(|level| level <= worst)
    }

    /// Returns whether the birth dates agree without a typo, as far as both are known, in either calendar.
    pub(super) fn agree_in_birthday(&self, score: &Score) -> bool {
        matches!(self.level(score, Kind::Date), Some(0 | LUNAR | VAGUE))
    }

    pub(in crate::linkage) fn number_supports_link(&self, score: &Score) -> bool {
        self.number.is_some_and(|index| score.by_field[index] > 0.0)
    }

    /// Returns whether two records or persons have an identical name, birth date and either phone or address, which leaves no
    /// doubt.
    pub(super) fn is_exact_match(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is_same = |kind: Kind| {
            self.rules.of_kind(kind).is_some_and(|index| one.each(index).any(|left| other.each(index).any(|right| left == right)))
        };
        is_same(Kind::Name) && is_same(Kind::Date) && (is_same(Kind::Phone) || is_same(Kind::Address))
    }
}
