//! Vetoes based on ID numbers, and on the birth dates inside and beside them.

use super::{CONFLICT, DIFFERS, FAR, HOMOPHONE, LOOK_ALIKE, SAME_HOUSE, SAME_STREET, YEAR};
use crate::linkage::{
    compare::{GROUP, TWO_EDITS},
    profile::HasFields,
    score::{Score, Scorer, proven},
    value::{Kind, Value, age::GENERATION, number::HIDDEN},
};

impl Scorer {
    /// Returns whether two records or persons both have valid ID numbers, and every pair of those numbers conflicts. Malformed
    /// numbers are ignored, because they are compared more leniently and would hide the conflict.
    pub(super) fn good_numbers_contradict(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let is_good = |value: &&Value| value.is_good_number();
        let levels = |left| other.each(field).filter(is_good).filter_map(move |right| self.compare(Kind::Number, left, right));
        one.each(field).filter(is_good).flat_map(levels).min() >= Some(CONFLICT)
    }

    /// Returns whether the differing ID numbers of two records or persons suggest two people with the same name. That is so if
    /// the numbers encode the same birth date, but their county codes or the addresses differ.
    ///
    /// A malformed or untrusted number is usually weak evidence. But a typo would change less, a relative would have another
    /// birth date, and a twin would have the same county and home.
    pub(super) fn has_a_namesakes_number(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let has_other_home = self.level(score, Kind::Address).is_some_and(|level| level > SAME_STREET);
        let mut pairs = one.each(field).flat_map(|left| other.each(field).map(move |right| (left, right)));
        pairs.any(|pair| match pair {
            (Value::Number(left), Value::Number(right))
                if left.shown_birth().is_some() && left.shown_birth() == right.shown_birth() =>
            {
                has_other_home || left.chars().get(..6) != right.chars().get(..6)
            }
            _ => false,
        })
    }

    /// Returns whether two records or persons may be twins such as 王雨欣 and 王雨馨. Their names must sound or look alike, and their
    /// ID numbers must differ but encode the same birthplace and birth date. It applies only if one number is malformed or
    /// untrusted, because that number may still be the twin's own.
    pub(super) fn may_be_twins_with_similar_names(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number.filter(|field| score.levels[*field] == Some(DIFFERS)) else { return false };
        let are_of_twins = |left: &Value, right: &Value| match (left, right) {
            (Value::Number(left), Value::Number(right)) => {
                left.birth.is_some() && left.chars().get(..GROUP) == right.chars().get(..GROUP)
            }
            _ => false,
        };
        matches!(self.level(score, Kind::Name), Some(HOMOPHONE | LOOK_ALIKE))
            && one.each(field).any(|left| other.each(field).any(|right| are_of_twins(left, right)))
    }

    /// Returns whether `one` has an ID number whose encoded birth date is far from their stated one, but equals the date in a
    /// valid number of `other`. If the two were one person, that person would have two valid numbers. A shared home does not
    /// outweigh that conflict.
    pub(super) fn is_misdated(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let (Some(field), Some(date)) = (self.number, self.rules.of_kind(Kind::Date)) else { return false };
        one.each(field).any(|value| {
            let Value::Number(odd) = value else { return false };
            let is_far = |day: &Value| matches!(day, Value::Date(day) if odd.is_far_from(*day));
            let is_second = |good: &Value| matches!(good, Value::Number(it) if it.class.is_evidence() && it.birth == odd.birth);
            one.stated(date).any(is_far) && other.each(field).any(is_second)
        })
    }

    /// Returns whether two records or persons have the same valid ID number, and each also has the birth date and sex encoded
    /// in it. A child listed under its mother's number has another birth date, or none.
    pub(super) fn both_confirm_same_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let mut confirmed = one.each(field).filter(|left| self.confirms_number(one, left));
        confirmed.any(|left| other.each(field).any(|right| left.term() == right.term() && self.confirms_number(other, right)))
    }

    /// Returns whether one side's masked ID number matches the other's valid number and shows its last four digits, in which
    /// twins differ.
    pub(super) fn show_same_sequence(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let shows = |masked: &Value, good: &Value| match (masked, good) {
            (Value::Number(masked), Value::Number(good)) => {
                let is_good = good.form == 0 && good.class.is_evidence() && !good.may_be_made_up();
                is_good && masked.chars().contains(&HIDDEN) && masked.chars().get(GROUP..) == good.chars().get(GROUP..)
            }
            _ => false,
        };
        let agree = |left: &Value, right: &Value| self.compare(Kind::Number, left, right).is_some_and(|level| level <= TWO_EDITS);
        one.each(field)
            .any(|left| other.each(field).any(|right| (shows(left, right) || shows(right, left)) && agree(left, right)))
    }

    /// Returns whether `one` and `other` have the same woman's ID number, trusted or not, and `one` does not state the birth
    /// date encoded in it, as with a baby listed under its mother's number.
    pub(super) fn borrows_a_womans_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.number else { return false };
        let is_womans = |value: &Value| matches!(value, Value::Number(it) if it.sex() == Some("2"));
        let is_shared = |left: &Value| other.each(field).any(|right| left.term() == right.term());
        one.each(field).any(|number| is_womans(number) && is_shared(number) && !self.gives_its_birthday(one, number))
    }

    fn gives_its_birthday(&self, one: &impl HasFields, number: &Value) -> bool {
        let (Value::Number(number), Some(date)) = (number, self.rules.of_kind(Kind::Date)) else { return false };
        one.stated(date).any(|day| matches!(day, Value::Date(day) if number.birth.is_some() && number.birth == day.date()))
    }

    fn confirms_number(&self, one: &impl HasFields, value: &Value) -> bool {
        let Value::Number(number) = value else { return false };
        let sex = number.sex().and_then(|sex| Value::read(Kind::Category, sex)).zip(self.rules.of_kind(Kind::Category));
        number.class.is_evidence()
            && !number.may_be_made_up()
            && self.gives_its_birthday(one, value)
            && sex.is_none_or(|(sex, field)| one.each(field).any(|given| *given == sex))
    }

    pub(super) fn have_different_document_types(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let are_comparable =
            |field| one.each(field).any(|left| other.each(field).any(|right| self.compare(Kind::Number, left, right).is_some()));
        self.number.is_some_and(|field| shows_a_document(field, one) && shows_a_document(field, other) && !are_comparable(field))
    }

    pub(super) fn are_proven(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        self.number.is_some_and(|field| proven(field, one).next().is_some() && proven(field, other).next().is_some())
    }

    /// Returns whether two similarly named records may be different persons, because their birth dates differ and no ID number
    /// supports a match. Namesakes do occur in a care home, or in a village with one phone.
    ///
    /// The dates must be at least two years apart, or in the same year with different houses. In the same house, a difference
    /// within one year may be a typo.
    pub(super) fn may_be_namesakes(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.rules.of_kind(Kind::Date).filter(|_| self.level(score, Kind::Name).is_some()) else {
            return false;
        };
        match score.levels[field] {
            _ if self.number_supports_link(score) => false,
            Some(YEAR) => !self.is_within(score, Kind::Address, SAME_HOUSE),
            Some(FAR) => are_years_apart(field, one, other, 2),
            _ => false,
        }
    }

    /// Returns whether the birth dates of two records or persons are far apart and a typo is unlikely. A typo is unlikely if
    /// each side has a birth date in several records.
    ///
    /// It is also unlikely if the dates are a generation apart and both sides give the same ID number, valid or malformed. That
    /// is how newborns are listed under their mothers' names and numbers.
    pub(super) fn have_different_birth_dates(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.rules.of_kind(Kind::Date).filter(|field| score.levels[*field] == Some(FAR)) else { return false };
        (one.times(field) > 1 && other.times(field) > 1)
            || ((self.have_one_number(one, other) || self.number_supports_link(score))
                && are_years_apart(field, one, other, GENERATION))
    }

    pub(crate) fn are_a_generation_apart(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let field = self.rules.of_kind(Kind::Date).filter(|field| score.levels[*field] == Some(FAR));
        field.is_some_and(|field| are_years_apart(field, one, other, GENERATION))
    }

    /// Returns whether two records have a matching ID number but differ in both birth date and sex. A wife listed under her
    /// husband's name and number is more likely than two typos in one record.
    pub(super) fn may_be_spouses(&self, score: &Score) -> bool {
        self.number_supports_link(score)
            && self.level(score, Kind::Date) >= Some(YEAR)
            && self.level(score, Kind::Category) > Some(0)
    }

    /// Returns the index of the birth date field if its mismatch should be ignored as a typo, otherwise `None`. The two sides
    /// must have the same name and the same valid ID number. They must not be a generation apart (maybe the holder's child) or
    /// also differ in sex (maybe a spouse).
    pub(in super::super) fn mistyped_birthday(
        &self,
        score: &Score,
        one: &impl HasFields,
        other: &impl HasFields,
    ) -> Option<usize> {
        let number = self.number.filter(|_| self.number_supports_link(score) && self.level(score, Kind::Name) == Some(0))?;
        let date = self.rules.of_kind(Kind::Date).filter(|date| score.levels[*date] >= Some(YEAR))?;
        let is_given = |held: &Value| {
            one.each(number).any(|left| left.term() == held.term()) && other.each(number).any(|right| right.term() == held.term())
        };
        let is_held = proven(number, one).chain(proven(number, other)).any(is_given);
        (is_held && !self.may_be_spouses(score) && !are_years_apart(date, one, other, GENERATION)).then_some(date)
    }

    pub(in super::super) fn birth_date_supports_link(&self, score: &Score) -> bool {
        self.rules.of_kind(Kind::Date).is_some_and(|field| score.by_field[field] > 0.0)
    }
}

/// Returns whether every birth date of `one` is at least `years` away from every birth date of `other`.
pub(super) fn are_years_apart(field: usize, one: &impl HasFields, other: &impl HasFields, years: u16) -> bool {
    let are_far = |left: &Value, right: &Value| match (left, right) {
        (Value::Date(left), Value::Date(right)) => left.year.abs_diff(right.year) >= years,
        _ => false,
    };
    one.each(field).all(|left| other.each(field).all(|right| are_far(left, right)))
}

/// Returns whether a record or person has a number that shows which type of identity document they hold. A masked or truncated
/// resident ID identifies nobody, but still shows the type.
fn shows_a_document(field: usize, one: &impl HasFields) -> bool {
    proven(field, one).next().is_some() || one.each(field).any(|value| matches!(value, Value::Number(it) if it.is_masked()))
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check, ids_of};

    /// A mistyped record under her number must not take the number from her, whichever record comes first.
    #[test]
    fn typo_under_a_twins_number_does_not_merge_similar_sounding_twins() {
        let of = |name, number, home| [name, number, "1982-03-19", "女", home, ""];
        let (sister, hers) = (of("王雨馨", "220171198203190261", HOME), "220171198203190245");
        for typo in ["王雨兰", "王雨芳", "王雨红", "王雨梅", "王雨霞"] {
            let ids = ids_of(&[sister, sister, of("王雨欣", hers, HOME), of(typo, hers, "")]);
            assert_eq!(ids[..3], ["0", "0", "2"], "{typo}");
        }
    }

    #[test]
    fn child_with_another_name_is_not_reviewed_against_its_mother() {
        let of = |name, born| [name, "220171198203150243", born, "女", HOME, "14005802577"];
        assert!(check(&[of("邝雨", "1982-03-15"), of("邝雨女", "2023-03-14")], &["0", "1"]).engine.questions.is_empty());
        assert!(!check(&[of("邝雨婷", "1982-03-15"), of("邝雨兰", "2023-03-14")], &["0", "1"]).engine.questions.is_empty());
    }

    /// The mask shows only the usual first four digits, not all six of the county.
    #[test]
    fn masked_number_with_visible_sequence_separates_a_typo_from_a_twin() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, ""];
        let she = of("邝雨婷", "220171198203150243");
        check(&[she, of("邝雨兰", "2201**********0243")], &["0", "0"]);
        for number in ["2201**********026X", "22017119820315****", "2202**********0243"] {
            check(&[she, of("邝雨兰", number)], &["0", "1"]);
        }
    }

    /// Her truncated number also fits her twin's, while the masked numbers show two persons.
    #[test]
    fn truncated_number_does_not_hide_a_different_ending() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, ""];
        let (she, twin) = (of("邝秀英", "2201821982****0242"), of("邝秀瑛", "2201821982****0680"));
        for cut in ["22018219820315****", "220182198203150000", "220182198203150"] {
            check(&[she, of("邝秀英", cut), twin], &["0", "0", "2"]);
        }
    }

    /// Without a birth date column, only the number separates a son of the same name, or a twin sister.
    #[test]
    fn birth_date_and_sex_are_read_from_a_masked_number() {
        let of = |name, number, born, sex| [name, number, born, sex, HOME, "14005802577"];
        for number in ["220182200304125000", "22018220030412****"] {
            check(&[of("王建华", "220182197807116550", "1978-07-11", "男"), of("王建华", number, "", "")], &["0", "1"]);
        }
        check(&[of("王建华", "", "1978-07-11", "男"), of("王建桦", "220182********6569", "1978-07-11", "")], &["0", "1"]);
    }

    /// The truncated numbers are equal or one digit apart, which must not excuse the different name.
    #[test]
    fn twins_with_truncated_numbers_are_not_linked() {
        let twins =
            [("1978-07-11", "22010219780711655", "22010219780711657"), ("2007-07-20", "22240520070720651", "22240520070720653")];
        for ((born, his, others), width) in twins.into_iter().flat_map(|twins| (14..=17).map(move |width| (twins, width))) {
            let of = |name, number: &'static str| [name, &number[..width], born, "男", HOME, "14005802577"];
            check(&[of("徐福长", his), of("徐福海", others), of("徐福长", his)], &["0", "1", "0"]);
        }
    }

    #[test]
    fn old_or_malformed_number_does_not_link_wife_and_husband() {
        let of = |name, number, born, sex| [name, number, born, sex, HOME, "14005802577"];
        let he = of("王强", "220102197807116559", "1978-07-11", "男");
        for name in ["王丽", "王强华"] {
            check(&[he, of(name, "220102780711655", "", "女")], &["0", "1"]);
        }
        check(&[he, of("王丽", "220102780711655", "", "男")], &["0", "0"]);
        let damaged = "220102197807116550";
        check(&[of("王强", damaged, "1978-07-11", "男"), of("王丽", damaged, "1982-06-24", "女")], &["0", "1"]);
    }

    #[test]
    fn masked_or_truncated_number_from_another_county_is_a_namesake() {
        let she = ["邝雨", "220171198203150243", "1982-03-15", "女", HOME, ""];
        let of = |number| ["邝雨", number, "1982-03-15", "女", "", ""];
        for number in ["22017219820315****", "220172198203151000"] {
            check(&[she, of(number)], &["0", "1"]);
        }
        for number in ["22017119820315****", "220172198203150000"] {
            check(&[she, of(number)], &["0", "0"]);
        }
    }

    #[test]
    fn birth_date_and_sex_cannot_both_be_typos() {
        let of = |born, sex| ["邝文", "220171198203150251", born, sex, HOME, "14005802577"];
        let his = of("1982-03-15", "男");
        assert_eq!(check(&[his, of("1984-11-02", "女")], &["0", "1"]).engine.questions.len(), 1);
        check(&[his, of("1984-11-02", "男")], &["0", "0"]);
        check(&[his, of("1982-03-15", "女")], &["0", "0"]);
    }

    #[test]
    fn made_up_ending_is_not_a_twins_number() {
        let of = |number| ["邝雨", number, "1982-03-15", "女", "", ""];
        for number in ["220171198203159999", "220171198203151111", "220171198203158888", "220171198203151234"] {
            check(&[of("220171198203150243"), of(number)], &["0", "0"]);
            let twin = |name| [name, number, "1982-03-15", "女", HOME, ""];
            check(&[twin("邝雨欣"), twin("邝雨婷")], &["0", "1"]);
        }
        let filled = |home| ["邝桂兰", "220171190001019999", "", "女", home, ""];
        check(&[filled("榆树市五棵树镇太平村3组"), filled("榆树市弓棚镇永安村5组")], &["0", "1"]);
    }
}
