//! Names that differ or are known in part: a slip, a new name, or a relative's.

use super::{
    ANOTHER, DROPPED, HOMOPHONE, LETTERS, LOOK_ALIKE, LUNAR, ONE_CHARACTER, PLACE, SURNAME, SWAPPED, WILD,
    children::are_son_and_daughter,
};
use crate::linkage::{
    compare::{Level, TWO_EDITS},
    profile::HasFields,
    score::{Score, Scorer, is_partial_name},
    value::{Kind, Name, Value, kin::OrdinalMark},
};

impl Scorer {
    /// Whether another name beside the same number is a slip or a new name of the same person, as birthday, sex and home say. What was
    /// taken from the number says nothing: a son under his father's has no other. A new name asks for more than one record of the old
    /// or of the new one.
    pub(super) fn is_vouched(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let is_same_sex = self.level(score, Kind::Category).is_none_or(|level| level == 0);
        let has_number = is(Kind::Number, 1) || (is(Kind::Number, TWO_EDITS) && self.show_one_sequence(one, other));
        let is_same = has_number && is_same_sex && (is(Kind::Phone, 0) || is(Kind::Address, PLACE));
        let (Some(name), Some(date)) = (self.rules.of_kind(Kind::Name), self.rules.of_kind(Kind::Date)) else { return false };
        let is_known = is(Kind::Name, ONE_CHARACTER) || (is(Kind::Name, SURNAME) && named(name, one).max(named(name, other)) > 1);
        let is_one_day = |left, right| left == right || self.compare(Kind::Date, left, right) == Some(LUNAR);
        is_same
            && (is_known || (score.levels[name] == Some(ANOTHER) && self.is_a_baby_named_since(name, one, other)))
            && one.stated(date).any(|left| other.stated(date).any(|right| is_one_day(left, right)))
    }

    /// Whether both give one birth certificate, and one of them a name that a ward may have made of the mother's: 王丽婴, 王丽子. Own
    /// names end so too, and so the surnames must differ: the mother has that one, and a twin of 金顺子 has hers.
    fn is_a_baby_named_since(&self, name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(number) = self.number else { return false };
        let is_wards = |it: &Name| matches!(it.chars.as_slice(), [_, _, .., '婴' | '子' | '女' | 'B']);
        let is_whole = |it: &Name| it.kin.is_own() && !it.is_in_letters() && !it.is_partial() && !it.is_surname();
        let are_so = |left: &Value, right: &Value| match (left, right) {
            (Value::Name(left), Value::Name(right)) => {
                is_whole(left)
                    && is_whole(right)
                    && is_wards(left) != is_wards(right)
                    && left.sounds.first() != right.sounds.first()
            }
            _ => false,
        };
        certificates(number, one).any(|left| other.each(number).any(|right| left.term() == right.term()))
            && one.each(name).all(|left| other.each(name).all(|right| are_so(left, right)))
    }

    /// Whether names that are only alike may be those of relatives in one home: of the other sex, as a twin's is; or with no birthday
    /// to tell by, and with their parts swapped as a father's and a son's are, or masked where sisters differ.
    pub(super) fn may_be_kin(&self, score: &Score) -> bool {
        let Some(name @ (HOMOPHONE | LOOK_ALIKE | SWAPPED | WILD | LETTERS | DROPPED)) = self.level(score, Kind::Name) else {
            return false;
        };
        let is_other_sex = self.level(score, Kind::Category) == Some(1) && self.level(score, Kind::Number) != Some(0);
        let has_no_birthday = self.level(score, Kind::Date).is_none() && !self.has_number_for_it(score);
        is_other_sex || (has_no_birthday && matches!(name, SWAPPED | WILD))
    }

    /// Whether one has the given name of the other backwards, and no number says that it is a slip: parents name twins so, while offices
    /// move the surname.
    pub(in super::super) fn have_reversed_names(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name) else { return false };
        let is_it = |left: &Value, right: &Value| match (left, right) {
            (Value::Name(left), Value::Name(right)) => left.is_reversed(right),
            _ => false,
        };
        matches!(score.levels[name], Some(SWAPPED | LETTERS))
            && !self.is_within(score, Kind::Number, 1)
            && one.each(name).any(|left| other.each(name).any(|right| is_it(left, right)))
    }

    /// Whether two go by a word that does not tell the sex, and theirs differs: twins have one mother, birthday and home. Only a number
    /// of their own says that the sex is a slip.
    pub(super) fn may_be_brother_and_sister(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name) else { return false };
        let is_open = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_of_either_sex());
        self.level(score, Kind::Category) == Some(1)
            && self.level(score, Kind::Number) != Some(0)
            && one.each(name).any(is_open)
            && other.each(name).any(is_open)
    }

    /// Whether a name has a character more than several records give, and neither birthday nor number vouches for it: clerks drop
    /// characters and add none, so 王雨婷 may be the sister of 王雨. A former name has any length.
    pub(in super::super) fn has_a_character_more(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| matches!(score.levels[*name], Some(HOMOPHONE | DROPPED)))
        else {
            return false;
        };
        let has_changed = |value: &Value| matches!(value, Value::Name(it) if it.former != 0);
        !self.agree_in_birthday(score)
            && !self.has_number_for_it(score)
            && (is_longer(name, one, other) || is_longer(name, other, one))
            && !one.each(name).chain(other.each(name)).any(has_changed)
    }

    /// Whether both are known as a relative of somebody.
    pub(in super::super) fn are_relatives(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let is_relative = |value: &Value| matches!(value, Value::Name(name) if !name.kin.is_own());
        one.each(place).any(is_relative) && other.each(place).any(is_relative)
    }

    pub(super) fn are_counted_otherwise(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let names = self.rules.of_kind(Kind::Name).and_then(|place| one.each(place).next().zip(other.each(place).next()));
        matches!(names, Some((Value::Name(one), Value::Name(other))) if one.kin.has_conflicting_ordinal(other.kin))
    }

    /// Whether each has a mark that the other has not, and the two contradict. All names of a person count, or 王丽 would join 王丽(大)
    /// and 王丽(小); and who has both is found by either. Beside a number that is plainly the own one of both, numerals are each source's.
    pub(in super::super) fn are_marked_apart(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let parts = |left: OrdinalMark, right: OrdinalMark| {
            left.contradicts(right)
                && !marks(place, one).any(|it| it.agrees(right))
                && !marks(place, other).any(|it| it.agrees(left))
                && !((left.is_counter || right.is_counter) && self.bear_out_one_number(one, other))
                && !(left.is_unread() && self.are_proven(one, other))
        };
        marks(place, one)
            .any(|left| marks(place, other).any(|right| parts(left, right)) || self.may_be_her_baby(place, left, one, other))
            || marks(place, other).any(|right| self.may_be_her_baby(place, right, other, one))
            || marks(place, one).any(|left| self.may_be_a_child(place, left, one, other))
            || marks(place, other).any(|right| self.may_be_a_child(place, right, other, one))
            || self.may_be_father_and_son(place, one, other)
            || are_son_and_daughter(place, one, other)
    }

    /// Whether JR is all that parts two names. One man is written with and without it, so a birthday that both give says that it is he.
    fn may_be_father_and_son(&self, place: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is_born_alike = |date: usize| one.stated(date).any(|left| other.stated(date).any(|right| left == right));
        let any_two = |are_juniors_alike: bool| {
            one.each(place).filter_map(generation).any(|left| {
                other
                    .each(place)
                    .filter_map(generation)
                    .any(|right| left.0 == right.0 && (left.1 == right.1) == are_juniors_alike)
            })
        };
        any_two(false) && !any_two(true) && !self.rules.of_kind(Kind::Date).is_some_and(is_born_alike)
    }

    /// Whether 王丽A, who is known by no other name, gives the number of 王丽 and not the birthday in it.
    fn may_be_her_baby(&self, place: usize, mark: OrdinalMark, baby: &impl HasFields, mother: &impl HasFields) -> bool {
        let is_hers = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_own() && mark.may_count_twins_of(&it.chars));
        let is_marked = |value: &Value| matches!(value, Value::Name(it) if it.marks.contains(&mark));
        mother.each(place).any(is_hers)
            && baby.each(place).all(is_marked)
            && !marks(place, mother).any(|it| it.agrees(mark))
            && self.borrows_a_womans_number(baby, mother)
    }

    /// Whether the bracket of 王丽(女), who is known by no other name, may mean a child of 王丽 and not her sex: it does not give her
    /// birthday, and the sex of one of the two is another, or a birth certificate stands beside it that she has not.
    fn may_be_a_child(&self, place: usize, mark: OrdinalMark, child: &impl HasFields, parent: &impl HasFields) -> bool {
        let Some(sexes) = mark.sexes() else { return false };
        let is_marked = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_own() && it.marks.contains(&mark));
        if !child.each(place).all(is_marked) || marks(place, parent).any(|it| it == mark) {
            return false;
        }
        let is_other_sex = |sex: usize| {
            has_other_sex(sex, sexes, child) || (has_other_sex(sex, sexes, parent) && !self.are_proven(child, parent))
        };
        let has_certificate =
            |number: usize| certificates(number, child).any(|left| parent.each(number).all(|right| left.term() != right.term()));
        let is_born_alike = |date: usize| child.stated(date).any(|left| parent.each(date).any(|right| left == right));
        !self.rules.of_kind(Kind::Date).is_some_and(is_born_alike)
            && (self.rules.of_kind(Kind::Category).is_some_and(is_other_sex) || self.number.is_some_and(has_certificate))
    }

    /// Whether the two have whole names, of one length or both with a dot, that are two persons', even if a shortened one is the same: that of
    /// brothers may be.
    pub(super) fn are_two_names(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(place) = self.rules.of_kind(Kind::Name) else { return false };
        let field = &self.rules.fields[place];
        let differ = |is_whole: &dyn Fn(&&Value) -> bool| {
            let mut pairs = one
                .each(place)
                .filter(is_whole)
                .flat_map(|left| other.each(place).filter(is_whole).map(move |right| (left, right)))
                .peekable();
            pairs.peek().is_some()
                && pairs
                    .all(|(left, right)| self.compare(field.kind, left, right).is_some_and(|level| field.veto.contains(&level)))
        };
        let longest = one.each(place).chain(other.each(place)).map(length).max().unwrap_or(0);
        (longest > 1 && differ(&|name| length(name) == longest))
            || differ(&|name| matches!(name, Value::Name(name) if name.has_parts()))
    }

    /// Whether the names are known in part only, and nothing vouches for the number beside them.
    pub(in super::super) fn is_unread(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let vouching = &self.rules.decide.vouching;
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|_| !vouching.is_empty()) else { return false };
        // Of several names one that is read in full is enough.
        let least = |place: usize| {
            let kind = self.rules.fields[place].kind;
            let pairs =
                one.each(place).flat_map(|left| other.each(place).filter_map(move |right| self.compare(kind, left, right)));
            pairs.min()
        };
        // Sources with one gap in their characters write one person's name in one way.
        let is_same = || one.each(name).any(|left| other.each(name).any(|right| left == right));
        least(name) == Some(WILD) && !is_same() && vouching.iter().all(|place| least(*place) != Some(0))
    }
}

pub(super) fn names(place: usize, one: &impl HasFields) -> impl Iterator<Item = &Name> {
    one.each(place).filter_map(|value| if let Value::Name(name) = value { Some(&**name) } else { None })
}

fn marks(place: usize, one: &impl HasFields) -> impl Iterator<Item = OrdinalMark> {
    names(place, one).flat_map(|name| name.marks.iter().copied())
}

/// The numbers that are those of birth certificates.
fn certificates(place: usize, one: &impl HasFields) -> impl Iterator<Item = &Value> {
    one.each(place).filter(|value| matches!(value, Value::Number(it) if it.is_birth_certificate()))
}

/// Whether records give the second of two sexes, and none gives the first.
pub(super) fn has_other_sex(place: usize, sexes: [&str; 2], one: &impl HasFields) -> bool {
    let has = |code: &str| Value::read(Kind::Category, code).is_some_and(|sex| one.each(place).any(|given| *given == sex));
    has(sexes[1]) && !has(sexes[0])
}

/// A name in letters without the word for its generation, and whether that is the younger.
fn generation(value: &Value) -> Option<(&[char], bool)> {
    let Value::Name(name) = value else { return None };
    name.is_in_letters().then(|| match name.chars.as_slice() {
        [rest @ .., 'J', 'R'] | [rest @ .., 'J', 'U', 'N', 'I', 'O', 'R'] => (rest, true),
        [rest @ .., 'S', 'R'] | [rest @ .., 'S', 'E', 'N', 'I', 'O', 'R'] => (rest, false),
        whole => (whole, false),
    })
}

/// How many records give a name, but for those that give a part of one: they may be the other's.
fn named(place: usize, one: &impl HasFields) -> u32 {
    one.each(place).filter(|name| is_partial_name(name)).fold(one.times(place), |times, _| times.saturating_sub(1))
}

/// Whether a name has more characters than any that several records give of the `known` person.
fn is_longer(name: usize, one: &impl HasFields, known: &impl HasFields) -> bool {
    let longest = known.each(name).map(length).max().unwrap_or_default();
    let is_it = |value: &Value| length(value) > longest && !matches!(value, Value::Name(it) if it.has_parts());
    longest > 0 && known.times(name) > 1 && one.each(name).any(is_it)
}

/// Characters of a name, if they are all known.
fn length(value: &Value) -> usize {
    match value {
        Value::Name(name) if !name.is_partial() && !name.is_in_letters() => name.chars.len(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    #[test]
    fn a_lunar_birthday_vouches_for_a_new_name_as_the_day_itself_does() {
        let of = |name, born| [name, "220102198206241324", born, "女", HOME, "14005802577"];
        let she = of("王欣燕", "1982-06-24");
        check(&[she, she, of("王立华", "1982-05-04")], &["0"; 3]);
        check(&[she, she, of("王立华", "1982-05-14")], &["0", "0", "2"]);
    }

    #[test]
    fn a_name_behind_brackets_is_read() {
        let of = |name| [name, "220171198203150243", "", "", HOME, "14005802577"];
        check(&[of("邝雨"), of("（新生儿）邝雨")], &["0", "1"]);
        check(&[of("邝雨"), of("(户主)邝雨"), of("(女)")], &["0"; 3]);
        check(&[["(无名氏)火车站", "", "1982-03-15", "女", HOME, "14005802577"]; 2], &["0", "1"]);
    }

    #[test]
    fn a_birth_certificate_joins_a_wards_name_and_the_later_one() {
        let of = |name, born, home| [name, "Q220123456", born, "女", home, ""];
        let born = "2023-03-14";
        for wards in ["邝雨婴", "邝雨女", "邝雨B"] {
            let baby = of(wards, born, HOME);
            check(&[baby, of("陆小禾", born, HOME)], &["0", "0"]);
            // Her mother, her father, the baby of the next bed.
            for other in [of("邝雨", born, HOME), of("陆大江", "", HOME), of("陆小禾", born, ""), of("陆芳婴", born, HOME)]
            {
                check(&[baby, other], &["0", "1"]);
            }
        }
        check(&[of("金顺子", born, HOME), of("金美兰", born, HOME)], &["0", "1"]);
    }

    /// Name, home and telephone are the mother's, and outweighed what told the two apart.
    #[test]
    fn a_bracket_that_is_not_the_sex_may_mean_a_child() {
        let of = |name, number, born, sex| [name, number, born, sex, HOME, "14005802577"];
        let hers = "220171198203150243";
        let mother = of("邝雨", hers, "1982-03-15", "女");
        for (name, number, sex) in [
            ("邝雨(女)", hers, "男"),
            ("邝雨(女)", "", "男"),
            ("邝雨(女)", "Q220123456", "女"),
            ("邝雨(男)", "", ""),
            ("邝雨(男)", "", "男"),
            ("邝雨(男)", "", "女"),
        ] {
            println!("{name} {number} {sex}");
            check(&[mother, of(name, number, "", sex)], &["0", "1"]);
        }
        check(&[mother, of("邝雨(女)", hers, "", "女")], &["0", "0"]);
        // No child has her birthday: the sex is a slip.
        check(&[mother, of("邝雨(女)", hers, "1982-03-15", "男")], &["0", "0"]);
    }

    #[test]
    fn a_description_joins_nobody() {
        let of = |name| [name, "", "1982-03-15", "女", HOME, "14005802577"];
        for name in ["流浪者", "走失老人", "未留名", "#N/A"] {
            check(&[of(name); 2], &["0", "1"]);
        }
        check(&[of("吴名氏"); 2], &["0", "0"]);
        // A lost name leaves the number its holder's; beside a description it is that of who reports.
        let under = |name| [name, "220171198203150243", "", "", "", ""];
        check(&[under("邝雨"), under("#N/A"), under("走失老人")], &["0", "0", "2"]);
    }

    #[test]
    fn a_junior_under_his_fathers_passport_needs_the_birthday() {
        let of = |name, born| [name, "M52817364", born, "男", HOME, "14005802577"];
        for junior in ["HARRIS WILLIAM JR", "Harris, William Jr.", "HARRISWILLIAMJR", "HARRIS WILLIAM JUNIOR"] {
            check(&[of("HARRIS WILLIAM", "1982-03-15"), of(junior, "")], &["0", "1"]);
            check(&[of("HARRIS WILLIAM SR", "1982-03-15"), of(junior, "")], &["0", "1"]);
            check(&[of("HARRIS WILLIAM", "1982-03-15"), of(junior, "1982-03-15")], &["0", "0"]);
            check(&[of(junior, "1982-03-15"), of(junior, "")], &["0", "0"]);
        }
    }

    /// All else is the same for twins, and outweighed the sex.
    #[test]
    fn a_boy_and_a_girl_under_one_word_are_two() {
        let of = |name, number, sex| [name, number, "2023-03-14", sex, HOME, "14005802577"];
        for name in ["邝雨之婴", "邝雨宝宝", "邝雨家属"] {
            for mothers in ["220171198203150243", ""] {
                check(&[of(name, mothers, "男"), of(name, mothers, "女")], &["0", "1"]);
                check(&[of(name, mothers, "男"); 2], &["0", "0"]);
            }
        }
        check(&[of("邝雨之婴", "Q220123456", "男"), of("邝雨之婴", "Q220123456", "女")], &["0", "0"]);
        // The word says that he is a boy: the sex was copied from his mother's record.
        check(&[of("邝雨之子", "", "男"), of("邝雨之子", "", "女")], &["0", "0"]);
    }

    #[test]
    fn a_given_name_backwards_may_be_a_twins() {
        let of = |name, number| [name, number, "1982-03-15", "女", HOME, "14005802577"];
        let number = "220171198203150243";
        for (one, other) in
            [("王欣雨", "王雨欣"), ("欧阳欣雨", "欧阳雨欣"), ("王欣雨", "WANG YUXIN"), ("WANG LIMEI", "WANG MEILI")]
        {
            for hers in ["", number] {
                assert_eq!(check(&[of(one, hers), of(other, "")], &["0", "1"]).engine.questions.len(), 1, "{other}");
            }
            check(&[of(one, number), of(other, number)], &["0", "0"]);
        }
        check(&[of("王欣雨", ""), of("欣雨王", "")], &["0", "0"]);
    }

    /// A birthday ten days off counted as one that tells, and two sisters became one.
    #[test]
    fn a_character_more_needs_a_birthday_without_a_slip() {
        let number = "220171198203150243";
        let of = |name, number, born| [name, number, born, "女", HOME, "14005802577"];
        let beside = |known, record| [of(known, number, "1982-03-15"), of(known, number, "1982-03-15"), record];
        for longer in ["邝雨婷", "邝秀雨"] {
            let clusters = check(&beside("邝雨", of(longer, "", "1982-03-25")), &["0", "0", "2"]);
            // A model that was fitted to a file gives a dropped character bits enough.
            let [one, other] = [0, 2].map(|place| &*clusters.engine.person(clusters.persons[place]).profile);
            assert!(clusters.engine.judge.score(one, other, true).vetoed, "{longer}");
            for (number, born) in [("", "1982-03-15"), ("", "1982-03"), (number, "1982-03-25")] {
                check(&beside("邝雨", of(longer, number, born)), &["0"; 3]);
            }
        }
        check(&beside("邝雨婷", of("邝雨", "", "1982-03-25")), &["0"; 3]);
    }
}
