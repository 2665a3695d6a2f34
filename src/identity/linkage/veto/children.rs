//! Vetoes for unnamed children, whom each hospital ward describes differently, such as 王丽之女 and 王丽之婴.

use super::{
    DROPPED, SAME_STREET,
    names::{has_other_sex, names},
    numbers::are_years_apart,
};
use crate::linkage::{
    profile::HasFields,
    score::{Score, Scorer},
    value::{Kind, Name, Value},
};

impl Scorer {
    /// Returns whether two records or persons are named only as a child of the same mother, such as 王丽之女 and 王丽之婴, and may be
    /// two different children. That is so if their birth dates do not agree, or if one's sex contradicts the other's
    /// description.
    pub(super) fn may_be_two_children(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| score.levels[*name] == Some(DROPPED)) else { return false };
        let has_other_sex = |sex: usize| contradicts_sex(name, sex, one, other) || contradicts_sex(name, sex, other, one);
        names(name, one).any(|left| names(name, other).any(|right| left.may_describe_the_child_of(right)))
            && (!self.agree_in_birthday(score) || self.rules.of_kind(Kind::Category).is_some_and(has_other_sex))
    }

    /// Returns whether two children who are named only by a parent, as in 王丽之子, may be different children. They may be siblings
    /// if born in different years, or children of two namesakes if their homes differ. An equal birth date is weak evidence,
    /// because newborns share few dates. False if their ID numbers are equal.
    pub(super) fn may_be_of_two_births(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let are_children = |name: usize| names(name, one).chain(names(name, other)).all(|it| it.kin.is_child());
        if !self.are_relatives(one, other) || !self.rules.of_kind(Kind::Name).is_some_and(are_children) {
            return false;
        }
        let are_two_years =
            |date: usize| score.levels[date].is_some() && !self.agree_in_birthday(score) && are_years_apart(date, one, other, 1);
        let are_two_homes = |home: usize| score.levels[home] > Some(SAME_STREET) && has_home(home, one) && has_home(home, other);
        let is_alone = !score.same_home && !self.number_supports_link(score);
        self.level(score, Kind::Number) != Some(0)
            && (self.rules.of_kind(Kind::Date).is_some_and(are_two_years)
                || is_alone && self.rules.of_kind(Kind::Address).is_some_and(are_two_homes))
    }
}

/// Returns whether `one` and `other` are named as the son and the daughter of the same mother, such as 王丽之子 and 王丽之女. Without
/// this check, a name that fits either sex would merge the twins.
///
/// 金顺子 and 金顺女 count as real names, unless one of the persons also has a name that clearly describes a relative. `name` is the
/// name field's index.
pub(super) fn are_son_and_daughter(name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    names(name, one).chain(names(name, other)).any(|it| !it.kin.is_own())
        && children(name, one)
            .any(|(mother, [first_sex, _])| children(name, other).any(|(same, [sex, _])| mother == same && first_sex != sex))
}

fn has_home(field: usize, one: &impl HasFields) -> bool {
    one.each(field).any(|value| matches!(value, Value::Address(it) if it.site.place != 0))
}

/// Returns whether `one` is described as a son or daughter, as in 王丽之子, while the records of `other` have only the opposite
/// sex. `name` and `sex` are field indexes.
fn contradicts_sex(name: usize, sex: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
    children(name, one).any(|(_, sexes)| has_other_sex(sex, sexes, other))
}

/// Finds the names of a record or person that may describe a son or daughter, such as 王丽之子. For each, returns (syllable IDs of
/// the mother's name, [implied sex code, opposite sex code]). `field` is the index of the name field.
fn children(field: usize, one: &impl HasFields) -> impl Iterator<Item = (&[u16], [&'static str; 2])> {
    names(field, one).filter_map(Name::as_described).filter_map(|(mother, kin)| Some((mother, kin.sexes()?)))
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    const MOTHERS: &str = "220171198203150243";

    #[test]
    fn sons_from_different_villages_or_years_are_not_linked() {
        let (son, elsewhere) = (|number, born, home| ["邝雨之子", number, born, "男", home, ""], "双阳区山河街道永安村5组");
        check(&[son("", "2025-03-04", HOME), son("", "2025-03-04", elsewhere)], &["0", "1"]);
        check(&[son(MOTHERS, "2023-03-04", HOME), son(MOTHERS, "2025-03-04", HOME)], &["0", "1"]);
        check(&[son(MOTHERS, "2025-03-04", HOME), son(MOTHERS, "2025-03-04", elsewhere)], &["0", "0"]);
        check(&[son("", "2025-03-04", HOME), son("", "2025-03-04", "长春市双阳区")], &["0", "0"]);
    }

    #[test]
    fn birth_month_confirms_the_same_child() {
        let of = |name, born| [name, MOTHERS, born, "男", HOME, "14005802577"];
        check(&[of("邝雨之子", "2025-03-04"), of("邝雨之婴", "2025-03")], &["0", "0"]);
        check(&[of("邝雨之子", "2025-03-04"), of("邝雨之婴", "2023-03")], &["0", "1"]);
    }
}
