//! The ordered table of vetoes. The first rule that applies to a pair forbids an automatic link and names the reason.

use super::{CONFLICT, DIFFERS, SIBLING};
use crate::linkage::{
    compare::Level,
    profile::HasFields,
    score::{NumberTrust, Score, Scorer},
    value::Kind,
};

/// Two records or persons with their score.
pub(super) struct Pair<'a, A, B> {
    pub scorer: &'a Scorer,
    pub score: &'a Score,
    pub one: &'a A,
    pub other: &'a B,
}

/// A rule's name and its condition.
type Veto<'a, A, B> = (&'static str, fn(&Pair<'a, A, B>) -> bool);

impl<'a, A: HasFields, B: HasFields> Pair<'a, A, B> {
    /// Frequent rules come first. Each rule has a case in the tests that would be linked without it.
    pub const VETOES: [Veto<'a, A, B>; 18] = [
        ("different-names", Self::have_different_names),
        ("different-numbers", Self::have_different_numbers),
        ("hidden-number-conflict", Self::have_hidden_number_conflict),
        ("misdated-number", Self::has_misdated_number),
        ("number-of-a-namesake", |it| {
            it.number() == Some(DIFFERS) && !it.score.same_home && it.scorer.has_a_namesakes_number(it.score, it.one, it.other)
        }),
        // A record with a number is never moved again, and documents of different types cannot be compared.
        ("different-documents", |it| {
            it.number().is_none() && !it.score.same_home && it.scorer.have_different_document_types(it.one, it.other)
        }),
        ("unreadable-name", |it| {
            it.number() == Some(0) && it.scorer.are_proven(it.one, it.other) && it.scorer.is_name_unreadable(it.one, it.other)
        }),
        ("different-birth-dates", |it| {
            it.number() != Some(0) && it.scorer.have_different_birth_dates(it.score, it.one, it.other)
        }),
        ("namesakes", |it| it.number() != Some(0) && it.scorer.may_be_namesakes(it.score, it.one, it.other)),
        ("spouses", |it| it.number() != Some(0) && it.scorer.may_be_spouses(it.score)),
        ("relatives-with-similar-names", |it| it.scorer.may_be_kin(it.score)),
        ("twins-with-similar-names", |it| it.scorer.may_be_twins_with_similar_names(it.score, it.one, it.other)),
        ("reversed-given-name", |it| it.scorer.have_reversed_names(it.score, it.one, it.other)),
        ("extra-name-character", |it| it.scorer.has_extra_character(it.score, it.one, it.other)),
        ("unnamed-brother-and-sister", |it| it.scorer.may_be_brother_and_sister(it.score, it.one, it.other)),
        ("differently-described-children", |it| it.scorer.may_be_two_children(it.score, it.one, it.other)),
        ("unnamed-children-of-two-births", |it| it.scorer.may_be_of_two_births(it.score, it.one, it.other)),
        ("household-members", |it| it.scorer.may_be_household_members(it.score, it.one, it.other)),
    ];

    /// Returns the names of the rules that apply, in order.
    pub fn vetoes(&self) -> impl Iterator<Item = &'static str> {
        Self::VETOES.into_iter().filter(|(_, applies)| applies(self)).map(|(name, _)| name)
    }

    /// Returns whether the ID numbers contradict each other, whether they are valid or not.
    pub fn have_conflicting_numbers(&self) -> bool {
        self.number() >= Some(CONFLICT) || self.have_hidden_number_conflict() || self.has_misdated_number()
    }

    fn number(&self) -> Option<Level> {
        self.scorer.level(self.score, Kind::Number)
    }

    fn have_same_name(&self) -> bool {
        self.scorer.rules.of_kind(Kind::Name).is_none_or(|name| self.score.levels[name] == Some(0))
    }

    /// The names differ, or another field clashes, and birth date, sex and home do not confirm a typo or a name change.
    fn have_different_names(&self) -> bool {
        let Self { scorer, score, one, other } = *self;
        let mut levels = scorer.rules.fields.iter().zip(score.levels);
        let clashes = levels.any(|(field, level)| level.is_some_and(|level| field.clash.contains(&level)));
        // An old or malformed number gets the name check that valid numbers get before scoring.
        let is_anothers_number =
            || !self.have_same_name() && !scorer.are_proven(one, other) && scorer.number_trust(one, other) == NumberTrust::Clash;
        let has_other_name = if self.number() == Some(0) { is_anothers_number() } else { score.other_veto };
        (clashes || has_other_name) && !scorer.is_confirmed_by_other_fields(score, one, other)
    }

    /// The ID numbers differ. A malformed number is excused as a typo if the name and the home are equal. An old 15-digit number
    /// is not, because it would link its owner's new number to this person.
    fn have_different_numbers(&self) -> bool {
        let Self { scorer, score, one, other } = *self;
        let differ =
            scorer.number.zip(self.number()).is_some_and(|(field, level)| scorer.rules.fields[field].veto.contains(&level));
        let is_typo = || self.have_same_name() && self.number() == Some(SIBLING) && score.same_home && !score.two_numbers;
        differ && (!is_typo() || scorer.good_numbers_contradict(one, other))
    }

    /// The valid ID numbers conflict, although a malformed one resembles both.
    fn have_hidden_number_conflict(&self) -> bool {
        matches!(self.number(), Some(1..CONFLICT)) && self.scorer.good_numbers_contradict(self.one, self.other)
    }

    fn has_misdated_number(&self) -> bool {
        self.number() == Some(DIFFERS)
            && (self.scorer.is_misdated(self.one, self.other) || self.scorer.is_misdated(self.other, self.one))
    }
}

#[cfg(test)]
mod tests;
