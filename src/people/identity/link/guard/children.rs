//! Children who have no name yet, and whom each ward describes in its own words: 王丽之女 here, 王丽之婴 there.

use super::{
    DROPPED,
    names::{has_other_sex, names},
};
use crate::identity::link::{
    profile::Holds,
    score::{Judge, Score},
    value::{Kind, Name},
};

impl Judge {
    /// Whether two such words are all that the names have in common, and birthday or sex do not bear out one child: a mother has several.
    pub(super) fn may_be_two_children(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| score.levels[*name] == Some(DROPPED)) else { return false };
        let has_other_sex = |sex: usize| belies(name, sex, one, other) || belies(name, sex, other, one);
        names(name, one).any(|left| names(name, other).any(|right| left.may_describe_the_child_of(right)))
            && (!self.is_within(score, Kind::Date, 0) || self.rules.of_kind(Kind::Category).is_some_and(has_other_sex))
    }
}

/// Whether one is known as a son and the other as a daughter of one mother: a word for either would make the twins one. 金顺子 and
/// 金顺女 are own names, unless a description stands beside one of them.
pub(super) fn are_son_and_daughter(name: usize, one: &impl Holds, other: &impl Holds) -> bool {
    names(name, one).chain(names(name, other)).any(|it| !it.kin.is_own())
        && children(name, one)
            .any(|(mother, [own, _])| children(name, other).any(|(same, [sex, _])| mother == same && own != sex))
}

/// Whether the records of the `other` give another sex than the word for `one` says.
fn belies(name: usize, sex: usize, one: &impl Holds, other: &impl Holds) -> bool {
    children(name, one).any(|(_, sexes)| has_other_sex(sex, sexes, other))
}

/// Of names that may be words for a son or daughter: the sounds of the mother's, that sex and the other.
fn children(place: usize, one: &impl Holds) -> impl Iterator<Item = (&[u16], [&'static str; 2])> {
    names(place, one).filter_map(Name::as_described).filter_map(|(mother, kin)| Some((mother, kin.sexes()?)))
}
