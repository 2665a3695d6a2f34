//! What identity numbers, and the birthdays in and beside them, say against a link.

use super::{CONFLICT, DIFFERS, DOOR, FAR, HOMOPHONE, LOOK_ALIKE, PLACE, YEAR};
use crate::linkage::{
    compare::{GROUP, TWO_EDITS},
    profile::HasFields,
    score::{Score, Scorer, proven},
    value::{Kind, Value, age::GENERATION, number::HIDDEN},
};

impl Scorer {
    /// A damaged number beside them is compared more kindly, and would hide it.
    pub(super) fn good_numbers_contradict(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number else { return false };
        let is_good = |value: &&Value| value.is_good_number();
        let levels = |left| other.each(place).filter(is_good).filter_map(move |right| self.compare(Kind::Number, left, right));
        one.each(place).filter(is_good).flat_map(levels).min() >= Some(CONFLICT)
    }

    /// Whether two numbers have one birthday in them, and another county or home goes with it. A damaged number, or one that somebody
    /// else holds, says little as a rule; but a slip changes less, a relative has another birthday, and a twin the same county and home.
    pub(super) fn has_a_namesakes_number(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number else { return false };
        let has_other_home = self.level(score, Kind::Address).is_some_and(|level| level > PLACE);
        let mut pairs = one.each(place).flat_map(|left| other.each(place).map(move |right| (left, right)));
        pairs.any(|pair| match pair {
            (Value::Number(left), Value::Number(right))
                if left.shown_birth().is_some() && left.shown_birth() == right.shown_birth() =>
            {
                has_other_home || left.chars().get(..6) != right.chars().get(..6)
            }
            _ => false,
        })
    }

    /// Whether names are only alike, beside the numbers of twins of which one is disputed: 王雨欣, whose sister is 王雨馨, may well have
    /// given her own.
    pub(super) fn may_be_twins_of_one_sound(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number.filter(|place| score.levels[*place] == Some(DIFFERS)) else { return false };
        let are_of_twins = |left: &Value, right: &Value| match (left, right) {
            (Value::Number(left), Value::Number(right)) => {
                left.birth.is_some() && left.chars().get(..GROUP) == right.chars().get(..GROUP)
            }
            _ => false,
        };
        matches!(self.level(score, Kind::Name), Some(HOMOPHONE | LOOK_ALIKE))
            && one.each(place).any(|left| other.each(place).any(|right| are_of_twins(left, right)))
    }

    /// Whether a number is odd by the birthday beside it, and has that of the other's good number in it. If the two are one person, the
    /// number has the right day and is a second valid one: no home outweighs that.
    pub(super) fn is_misdated(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let (Some(place), Some(date)) = (self.number, self.rules.of_kind(Kind::Date)) else { return false };
        one.each(place).any(|value| {
            let Value::Number(odd) = value else { return false };
            let is_far = |day: &Value| matches!(day, Value::Date(day) if odd.is_far_from(*day));
            let is_second = |good: &Value| matches!(good, Value::Number(it) if it.class.is_evidence() && it.birth == odd.birth);
            one.stated(date).any(is_far) && other.each(place).any(is_second)
        })
    }

    /// Whether both give one good number, and themselves the birthday in it: a child under its mother's number has another, or none.
    pub(super) fn bear_out_one_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number else { return false };
        let mut own = one.each(place).filter(|left| self.bears_out(one, left));
        own.any(|left| other.each(place).any(|right| left.term() == right.term() && self.bears_out(other, right)))
    }

    /// Whether a masked number agrees with a good one, and shows its last four digits: by them twins differ.
    pub(super) fn show_one_sequence(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number else { return false };
        let shows = |masked: &Value, good: &Value| match (masked, good) {
            (Value::Number(masked), Value::Number(good)) => {
                let is_good = good.form == 0 && good.class.is_evidence() && !good.may_be_made_up();
                is_good && masked.chars().contains(&HIDDEN) && masked.chars().get(GROUP..) == good.chars().get(GROUP..)
            }
            _ => false,
        };
        let agree = |left: &Value, right: &Value| self.compare(Kind::Number, left, right).is_some_and(|level| level <= TWO_EDITS);
        one.each(place)
            .any(|left| other.each(place).any(|right| (shows(left, right) || shows(right, left)) && agree(left, right)))
    }

    /// Whether both give one number of a woman, believed or not, and the first not the birthday in it.
    pub(super) fn borrows_a_womans_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.number else { return false };
        let is_womans = |value: &Value| matches!(value, Value::Number(it) if it.sex() == Some("2"));
        let is_shared = |left: &Value| other.each(place).any(|right| left.term() == right.term());
        one.each(place).any(|number| is_womans(number) && is_shared(number) && !self.gives_its_birthday(one, number))
    }

    fn gives_its_birthday(&self, one: &impl HasFields, number: &Value) -> bool {
        let (Value::Number(number), Some(date)) = (number, self.rules.of_kind(Kind::Date)) else { return false };
        one.stated(date).any(|day| matches!(day, Value::Date(day) if number.birth.is_some() && number.birth == day.date()))
    }

    fn bears_out(&self, one: &impl HasFields, value: &Value) -> bool {
        let Value::Number(number) = value else { return false };
        let sex = number.sex().and_then(|sex| Value::read(Kind::Category, sex)).zip(self.rules.of_kind(Kind::Category));
        number.class.is_evidence()
            && !number.may_be_made_up()
            && self.gives_its_birthday(one, value)
            && sex.is_none_or(|(sex, place)| one.each(place).any(|given| *given == sex))
    }

    pub(super) fn have_two_documents(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let are_of_one_kind =
            |place| one.each(place).any(|left| other.each(place).any(|right| self.compare(Kind::Number, left, right).is_some()));
        self.number.is_some_and(|place| shows_a_document(place, one) && shows_a_document(place, other) && !are_of_one_kind(place))
    }

    pub(super) fn are_proven(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        self.number.is_some_and(|place| proven(place, one).next().is_some() && proven(place, other).next().is_some())
    }

    /// Whether the birthdays are two, and no number speaks for it: in a care home, or a village with one telephone, two do bear one name.
    /// Within a year one may be a slip, for who lives in the very house.
    pub(super) fn may_be_namesakes(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Date).filter(|_| self.level(score, Kind::Name).is_some()) else {
            return false;
        };
        match score.levels[place] {
            _ if self.has_number_for_it(score) => false,
            Some(YEAR) => !self.is_within(score, Kind::Address, DOOR),
            Some(FAR) => are_years_apart(place, one, other, 2),
            _ => false,
        }
    }

    /// Whether each has a birthday that several records give, and the other's is far from it. A single one may be a slip, unless a
    /// generation lies between them and both give one number, whole or damaged: so newborns stand under their mothers' names and numbers.
    pub(super) fn are_two_birthdays(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Date).filter(|place| score.levels[*place] == Some(FAR)) else { return false };
        (one.times(place) > 1 && other.times(place) > 1)
            || ((self.have_one_number(one, other) || self.has_number_for_it(score))
                && are_years_apart(place, one, other, GENERATION))
    }

    pub(crate) fn are_a_generation_apart(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let place = self.rules.of_kind(Kind::Date).filter(|place| score.levels[*place] == Some(FAR));
        place.is_some_and(|place| are_years_apart(place, one, other, GENERATION))
    }

    /// Whether birthday and sex both contradict a number that speaks for it: a wife stands under her husband's name and number. Two slips
    /// in one record are rarer.
    pub(super) fn may_be_spouses(&self, score: &Score) -> bool {
        self.has_number_for_it(score)
            && self.level(score, Kind::Date) >= Some(YEAR)
            && self.level(score, Kind::Category) > Some(0)
    }

    /// The field of birthdays, if one is wrong beside the very name and number, and says nothing then. The holder's child would be a
    /// generation younger.
    pub(in super::super) fn mistyped_birthday(
        &self,
        score: &Score,
        one: &impl HasFields,
        other: &impl HasFields,
    ) -> Option<usize> {
        let number = self.number.filter(|_| self.has_number_for_it(score) && self.level(score, Kind::Name) == Some(0))?;
        let date = self.rules.of_kind(Kind::Date).filter(|date| score.levels[*date] >= Some(YEAR))?;
        let is_given = |held: &Value| {
            one.each(number).any(|left| left.term() == held.term()) && other.each(number).any(|right| right.term() == held.term())
        };
        let is_held = proven(number, one).chain(proven(number, other)).any(is_given);
        (is_held && !self.may_be_spouses(score) && !are_years_apart(date, one, other, GENERATION)).then_some(date)
    }

    pub(in super::super) fn have_one_birthday(&self, score: &Score) -> bool {
        self.rules.of_kind(Kind::Date).is_some_and(|place| score.by_field[place] > 0.0)
    }
}

/// Whether so many years lie between any birthday of the one and any of the other.
pub(super) fn are_years_apart(place: usize, one: &impl HasFields, other: &impl HasFields, years: u16) -> bool {
    let are_far = |left: &Value, right: &Value| match (left, right) {
        (Value::Date(left), Value::Date(right)) => left.year.abs_diff(right.year) >= years,
        _ => false,
    };
    one.each(place).all(|left| other.each(place).all(|right| are_far(left, right)))
}

/// A resident's number that is masked or cut proves nobody, but still tells the kind of its document.
fn shows_a_document(place: usize, one: &impl HasFields) -> bool {
    proven(place, one).next().is_some() || one.each(place).any(|value| matches!(value, Value::Number(it) if it.is_masked()))
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check, ids_of};

    /// The slip took her number, whichever of the two had come first, and then she passed for her sister.
    #[test]
    fn a_slip_under_a_twin_s_number_does_not_give_her_to_the_sister_who_sounds_the_same() {
        let of = |name, number, home| [name, number, "1982-03-19", "女", home, ""];
        let (sister, own) = (of("王雨馨", "220171198203190261", HOME), "220171198203190245");
        for slip in ["王雨兰", "王雨芳", "王雨红", "王雨梅", "王雨霞"] {
            let ids = ids_of(&[sister, sister, of("王雨欣", own, HOME), of(slip, own, "")]);
            assert_eq!(ids[..3], ["0", "0", "2"], "{slip}");
        }
    }

    #[test]
    fn nobody_is_asked_whether_a_child_of_another_name_is_its_mother() {
        let of = |name, born| [name, "220171198203150243", born, "女", HOME, "14005802577"];
        assert!(check(&[of("邝雨", "1982-03-15"), of("邝雨女", "2023-03-14")], &["0", "1"]).engine.questions.is_empty());
        assert!(!check(&[of("邝雨婷", "1982-03-15"), of("邝雨兰", "2023-03-14")], &["0", "1"]).engine.questions.is_empty());
    }

    /// With the county's six digits it did, with the usual four it did not.
    #[test]
    fn a_mask_that_shows_the_sequence_tells_a_slip_from_a_twin() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, ""];
        let she = of("邝雨婷", "220171198203150243");
        check(&[she, of("邝雨兰", "2201**********0243")], &["0", "0"]);
        for number in ["2201**********026X", "22017119820315****", "2202**********0243"] {
            check(&[she, of("邝雨兰", number)], &["0", "1"]);
        }
    }

    /// Her cut number fitted her twin's too, and hid that the masks show two.
    #[test]
    fn a_cut_number_hides_no_other_ending() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, ""];
        let (she, twin) = (of("邝秀英", "2201821982****0242"), of("邝秀瑛", "2201821982****0680"));
        for cut in ["22018219820315****", "220182198203150000", "220182198203150"] {
            check(&[she, of("邝秀英", cut), twin], &["0", "0", "2"]);
        }
    }

    /// Without a column of birthdays nothing spoke against a son of one name, or a twin sister.
    #[test]
    fn birthday_and_sex_count_where_a_mask_shows_them() {
        let of = |name, number, born, sex| [name, number, born, sex, HOME, "14005802577"];
        for number in ["220182200304125000", "22018220030412****"] {
            check(&[of("王建华", "220182197807116550", "1978-07-11", "男"), of("王建华", number, "", "")], &["0", "1"]);
        }
        check(&[of("王建华", "", "1978-07-11", "男"), of("王建桦", "220182********6569", "1978-07-11", "")], &["0", "1"]);
    }

    /// The stumps were equal, or a slip apart, and that excused the other name.
    #[test]
    fn twins_stay_two_in_a_narrow_column() {
        let twins =
            [("1978-07-11", "22010219780711655", "22010219780711657"), ("2007-07-20", "22240520070720651", "22240520070720653")];
        for ((born, his, others), width) in twins.into_iter().flat_map(|twins| (14..=17).map(move |width| (twins, width))) {
            let of = |name, number: &'static str| [name, &number[..width], born, "男", HOME, "14005802577"];
            check(&[of("徐福长", his), of("徐福海", others), of("徐福长", his)], &["0", "1", "0"]);
        }
    }

    /// With eighteen good digits on both sides they were two.
    #[test]
    fn an_old_or_damaged_number_does_not_make_a_wife_her_husband() {
        let of = |name, number, born, sex| [name, number, born, sex, HOME, "14005802577"];
        let he = of("王强", "220102197807116559", "1978-07-11", "男");
        for name in ["王丽", "王强华"] {
            check(&[he, of(name, "220102780711655", "", "女")], &["0", "1"]);
        }
        check(&[he, of("王丽", "220102780711655", "", "男")], &["0", "0"]);
        let damaged = "220102197807116550";
        check(&[of("王强", damaged, "1978-07-11", "男"), of("王丽", damaged, "1982-06-24", "女")], &["0", "1"]);
    }

    /// Only a whole number showed its birthday, so the other county did not count.
    #[test]
    fn a_masked_or_cut_number_of_another_county_is_a_namesakes() {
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
    fn birthday_and_sex_are_not_both_a_slip() {
        let of = |born, sex| ["邝文", "220171198203150251", born, sex, HOME, "14005802577"];
        let his = of("1982-03-15", "男");
        assert_eq!(check(&[his, of("1984-11-02", "女")], &["0", "1"]).engine.questions.len(), 1);
        check(&[his, of("1984-11-02", "男")], &["0", "0"]);
        check(&[his, of("1982-03-15", "女")], &["0", "0"]);
    }

    #[test]
    fn a_made_up_ending_is_no_twins_number() {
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
