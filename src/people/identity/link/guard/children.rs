//! Children who have no name yet, and whom each ward describes in its own words: 王丽之女 here, 王丽之婴 there.

use super::{DROPPED, names::has_other_sex};
use crate::identity::link::{
    profile::Holds,
    score::{Judge, Score},
    value::{Kind, Name, Value},
};

impl Judge {
    /// Whether two such words are all that the names have in common, and birthday or sex do not bear out one child: a mother has several.
    pub(in super::super) fn may_be_two_children(&self, score: &Score, one: &impl Holds, other: &impl Holds) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| score.levels[*name] == Some(DROPPED)) else { return false };
        let has_other_sex = |sex: usize| belies(name, sex, one, other) || belies(name, sex, other, one);
        names(name, one).any(|left| names(name, other).any(|right| left.may_describe_the_child_of(right)))
            && (!self.is_within(score, Kind::Date, 0) || self.rules.of_kind(Kind::Category).is_some_and(has_other_sex))
    }
}

/// Whether one is known as a son and the other as a daughter: a word for either would make the twins one.
pub(super) fn are_son_and_daughter(name: usize, one: &impl Holds, other: &impl Holds) -> bool {
    names(name, one).filter_map(|it| it.kin.sexes()).any(|[own, _]| {
        let mut theirs = names(name, other).filter_map(|it| it.kin.sexes()).peekable();
        theirs.peek().is_some() && theirs.all(|[sex, _]| sex != own)
    })
}

/// Whether the records of the `other` give another sex than the word for `one` says.
fn belies(name: usize, sex: usize, one: &impl Holds, other: &impl Holds) -> bool {
    names(name, one).filter_map(|it| it.kin.sexes()).any(|sexes| has_other_sex(sex, sexes, other))
}

fn names(place: usize, one: &impl Holds) -> impl Iterator<Item = &Name> {
    one.each(place).filter_map(|value| if let Value::Name(name) = value { Some(&**name) } else { None })
}
