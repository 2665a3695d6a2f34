//! Tolerates a birth year that was calculated from an age and is off by one.

use super::{
    profile::HasFields,
    score::{Score, Scorer},
    value::{Kind, Value},
    veto::{DIFFERS, FAR, SAME_HOUSE},
};

impl Scorer {
    /// Returns the index of the birth date field if its mismatch should be ignored, otherwise `None`. It is ignored when a
    /// year-only date is off by one, as when calculated from an age, and the two sides have the same name and house.
    ///
    /// It is not ignored for relatives, such as a mother's children, or if the ID numbers or phones differ. A village group
    /// counts as one address, so different phones suggest namesakes.
    pub(super) fn tolerated_birth_date(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> Option<usize> {
        let date = self.rules.of_kind(Kind::Date).filter(|date| score.levels[*date] == Some(FAR))?;
        let may_be = self.level(score, Kind::Name) == Some(0)
            && self.is_within(score, Kind::Address, SAME_HOUSE)
            && self.level(score, Kind::Phone).is_none_or(|level| level == 0)
            && self.level(score, Kind::Number).is_none_or(|level| level < DIFFERS)
            && !self.are_relatives(one, other);
        (may_be && (self.is_a_year_off(date, one, other) || self.is_a_year_off(date, other, one))).then_some(date)
    }

    fn is_a_year_off(&self, date: usize, one: &impl HasFields, known: &impl HasFields) -> bool {
        one.each(date).all(|value| {
            let Value::Date(day) = value else { return false };
            let is_next = |other: &Value| matches!(other, Value::Date(other) if other.year.abs_diff(day.year) == 1);
            day.is_year() && !self.number_confirms_date(value, one, known) && known.each(date).any(is_next)
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    const NUMBER: &str = "220171198203150243";

    #[test]
    fn names_that_sound_similar_may_be_twins() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, "14005802577"];
        for number in ["", NUMBER] {
            check(&[of("王玲", number), of("王琳", "")], &["0", "1"]);
        }
        check(&[of("王玲", NUMBER), of("王琳", ""), of("王玲", NUMBER), of("王琳", "")], &["0", "1", "0", "1"]);
    }

    #[test]
    fn twins_with_similar_names_keep_their_own_records() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, "14005802577"];
        let twins = [of("李淑玲", NUMBER), of("李淑琳", "22017119820315026X"), of("李淑玲", ""), of("李淑琳", "")];
        check(&twins, &["0", "1", "0", "1"]);
    }

    #[test]
    fn village_namesakes_born_a_year_apart_stay_separate() {
        let (village, group) = ("长春市双阳区鹿乡镇信家村", "长春市双阳区鹿乡镇信家村3组");
        let (phone, second) = ("14005802577", "14105813399");
        for (home, one, other) in [(village, "", ""), (village, phone, phone), ("", phone, phone), (group, phone, second)] {
            check(&[["王桂兰", "", "1950-01-01", "女", home, one], ["王桂兰", "", "1951-03-02", "女", home, other]], &["0", "1"]);
        }
    }

    #[test]
    fn a_birth_year_from_an_age_may_be_off_by_one() {
        let pair_with = |name, born| [["李淑玲", NUMBER, "", "", HOME, ""], [name, "", born, "女", HOME, ""]];
        for born in ["1981", "1983-01-01"] {
            check(&pair_with("李淑玲", born), &["0", "0"]);
        }
        for (name, born) in [("李淑玲", "1984"), ("李淑*", "1983"), ("李淑苓", "1983")] {
            check(&pair_with(name, born), &["0", "1"]);
        }
    }
}
