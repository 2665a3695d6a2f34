//! Children who have no name yet, and whom each ward describes in its own words: 王丽之女 here, 王丽之婴 there.

use super::{
    DROPPED, PLACE,
    names::{has_other_sex, names},
    numbers::are_years_apart,
};
use crate::linkage::{
    profile::HasFields,
    score::{Score, Scorer},
    value::{Kind, Name, Value},
};

impl Scorer {
    /// Whether two such words are all that the names have in common, and birthday or sex do not bear out one child: a mother has several.
    pub(super) fn may_be_two_children(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| score.levels[*name] == Some(DROPPED)) else { return false };
        let has_other_sex = |sex: usize| belies(name, sex, one, other) || belies(name, sex, other, one);
        names(name, one).any(|left| names(name, other).any(|right| left.may_describe_the_child_of(right)))
            && (!self.agree_in_birthday(score) || self.rules.of_kind(Kind::Category).is_some_and(has_other_sex))
    }

    /// Whether two children may be a brother's birth apart, or two namesakes' in two villages. All newborns have one of few birthdays, so
    /// theirs tells less than that of who has a name.
    pub(super) fn may_be_of_two_births(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let are_children = |name: usize| names(name, one).chain(names(name, other)).all(|it| it.kin.is_child());
        if !self.are_relatives(one, other) || !self.rules.of_kind(Kind::Name).is_some_and(are_children) {
            return false;
        }
        let are_two_years =
            |date: usize| score.levels[date].is_some() && !self.agree_in_birthday(score) && are_years_apart(date, one, other, 1);
        let are_two_homes = |home: usize| score.levels[home] > Some(PLACE) && has_home(home, one) && has_home(home, other);
        let is_alone = !score.at_home && !self.has_number_for_it(score);
        self.level(score, Kind::Number) != Some(0)
            && (self.rules.of_kind(Kind::Date).is_some_and(are_two_years)
                || is_alone && self.rules.of_kind(Kind::Address).is_some_and(are_two_homes))
    }
}

/// Whether one is known as a son and the other as a daughter of one mother: a word for either would make the twins one. 金顺子 and
/// 金顺女 are own names, unless a description stands beside one of them.
pub(super) fn are_son_and_daughter(name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    names(name, one).chain(names(name, other)).any(|it| !it.kin.is_own())
        && children(name, one)
            .any(|(mother, [own, _])| children(name, other).any(|(same, [sex, _])| mother == same && own != sex))
}

fn has_home(place: usize, one: &impl HasFields) -> bool {
    one.each(place).any(|value| matches!(value, Value::Address(it) if it.site.place != 0))
}

/// Whether the records of the `other` give another sex than the word for `one` says.
fn belies(name: usize, sex: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    children(name, one).any(|(_, sexes)| has_other_sex(sex, sexes, other))
}

/// Of names that may be words for a son or daughter: the sounds of the mother's, that sex and the other.
fn children(place: usize, one: &impl HasFields) -> impl Iterator<Item = (&[u16], [&'static str; 2])> {
    names(place, one).filter_map(Name::as_described).filter_map(|(mother, kin)| Some((mother, kin.sexes()?)))
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    const MOTHERS: &str = "220171198203150243";

    #[test]
    fn sons_of_two_villages_or_two_years_are_two() {
        let (son, there) = (|number, born, home| ["邝雨之子", number, born, "男", home, ""], "双阳区山河街道永安村5组");
        check(&[son("", "2025-03-04", HOME), son("", "2025-03-04", there)], &["0", "1"]);
        check(&[son(MOTHERS, "2023-03-04", HOME), son(MOTHERS, "2025-03-04", HOME)], &["0", "1"]);
        check(&[son(MOTHERS, "2025-03-04", HOME), son(MOTHERS, "2025-03-04", there)], &["0", "0"]);
        check(&[son("", "2025-03-04", HOME), son("", "2025-03-04", "长春市双阳区")], &["0", "0"]);
    }

    #[test]
    fn the_month_of_a_birth_bears_out_one_child() {
        let of = |name, born| [name, MOTHERS, born, "男", HOME, "14005802577"];
        check(&[of("邝雨之子", "2025-03-04"), of("邝雨之婴", "2025-03")], &["0", "0"]);
        check(&[of("邝雨之子", "2025-03-04"), of("邝雨之婴", "2023-03")], &["0", "1"]);
    }
}
