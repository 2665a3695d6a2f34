//! Vetoes for names that differ or are only partly known: a typo, a changed name, or a relative's name.

use super::{
    ANOTHER, DROPPED, HOMOPHONE, LETTERS, LOOK_ALIKE, LUNAR, ONE_CHARACTER, SAME_STREET, SURNAME, SWAPPED, WILD,
    children::are_son_and_daughter,
};
use crate::linkage::{
    compare::{Level, TWO_EDITS},
    profile::HasFields,
    score::{Score, Scorer, is_partial_name},
    value::{Kind, Name, Value, kin::OrdinalMark},
};

impl Scorer {
    /// Returns whether two records or persons with a matching ID number but different names are confirmed as one person by
    /// birth date, sex and home. The name difference is then a typo or a name change. A name change needs more than one record
    /// with the old or the new name.
    ///
    /// Values derived from the number do not count, because a son listed under his father's number has the same ones.
    pub(super) fn is_confirmed_by_other_fields(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is = |kind: Kind, worst: Level| self.is_within(score, kind, worst);
        let is_same_sex = self.level(score, Kind::Category).is_none_or(|level| level == 0);
        let has_number = is(Kind::Number, 1) || (is(Kind::Number, TWO_EDITS) && self.show_same_sequence(one, other));
        let is_same = has_number && is_same_sex && (is(Kind::Phone, 0) || is(Kind::Address, SAME_STREET));
        let (Some(name), Some(date)) = (self.rules.of_kind(Kind::Name), self.rules.of_kind(Kind::Date)) else { return false };
        let is_plausible =
            is(Kind::Name, ONE_CHARACTER) || (is(Kind::Name, SURNAME) && name_count(name, one).max(name_count(name, other)) > 1);
        let is_same_day = |left, right| left == right || self.compare(Kind::Date, left, right) == Some(LUNAR);
        is_same
            && (is_plausible || (score.levels[name] == Some(ANOTHER) && self.is_baby_named_later(name, one, other)))
            && one.stated(date).any(|left| other.stated(date).any(|right| is_same_day(left, right)))
    }

    /// Returns whether two records are one baby before and after being named. They must have the same birth certificate number,
    /// and exactly one must have a name that a hospital may have derived from the mother's, such as 王丽婴 or 王丽子.
    ///
    /// The surnames must also differ, because real names such as 金顺子 end this way too. With an equal surname, the other record
    /// could be the mother or a twin.
    fn is_baby_named_later(&self, name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(number) = self.number else { return false };
        let is_ward_name = |it: &Name| matches!(it.chars.as_slice(), [_, _, .., '婴' | '子' | '女' | 'B']);
        let is_whole = |it: &Name| it.kin.is_own() && !it.is_latin() && !it.is_partial() && !it.is_surname();
        let fits = |left: &Value, right: &Value| match (left, right) {
            (Value::Name(left), Value::Name(right)) => {
                is_whole(left)
                    && is_whole(right)
                    && is_ward_name(left) != is_ward_name(right)
                    && left.sounds.first() != right.sounds.first()
            }
            _ => false,
        };
        certificates(number, one).any(|left| other.each(number).any(|right| left.term() == right.term()))
            && one.each(name).all(|left| other.each(name).all(|right| fits(left, right)))
    }

    /// Returns whether the two similar, but not equal, names compared in `score` may belong to two relatives. That is so if the
    /// sex differs and the ID numbers are not equal, as with twins.
    ///
    /// It is also so if the name parts are swapped (father and son) or masked (sisters), no birth dates can be compared, and no
    /// ID number supports the match.
    pub(super) fn may_be_kin(&self, score: &Score) -> bool {
        let Some(name @ (HOMOPHONE | LOOK_ALIKE | SWAPPED | WILD | LETTERS | DROPPED)) = self.level(score, Kind::Name) else {
            return false;
        };
        let is_other_sex = self.level(score, Kind::Category) == Some(1) && self.level(score, Kind::Number) != Some(0);
        let has_no_birthday = self.level(score, Kind::Date).is_none() && !self.number_supports_link(score);
        is_other_sex || (has_no_birthday && matches!(name, SWAPPED | WILD))
    }

    /// Returns whether one given name is the other reversed, as in 王欣雨 and 王雨欣, and no matching ID number shows that it is a
    /// typo. Parents name twins this way, while clerks only misplace the surname.
    pub(in super::super) fn have_reversed_names(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name) else { return false };
        let is_reversed = |left: &Value, right: &Value| match (left, right) {
            (Value::Name(left), Value::Name(right)) => left.is_reversed(right),
            _ => false,
        };
        matches!(score.levels[name], Some(SWAPPED | LETTERS))
            && !self.is_within(score, Kind::Number, 1)
            && one.each(name).any(|left| other.each(name).any(|right| is_reversed(left, right)))
    }

    /// Returns whether two records are both named by a description that fits either sex, such as 王丽之婴, and their sexes differ.
    /// Twins share mother, birth date and home, so only an ID number of their own shows that the sex is a typo.
    pub(super) fn may_be_brother_and_sister(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name) else { return false };
        let is_unisex = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_of_either_sex());
        self.level(score, Kind::Category) == Some(1)
            && self.level(score, Kind::Number) != Some(0)
            && one.each(name).any(is_unisex)
            && other.each(name).any(is_unisex)
    }

    /// Returns whether one side's name is longer than every name of the other side, which has several records. Clerks drop
    /// characters but do not add them, so 王雨婷 may be the sister of 王雨.
    ///
    /// False if the birth date or ID number supports a match, or if either side gives a former name, which may have any length.
    pub(in super::super) fn has_extra_character(&self, score: &Score, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|name| matches!(score.levels[*name], Some(HOMOPHONE | DROPPED)))
        else {
            return false;
        };
        let has_changed = |value: &Value| matches!(value, Value::Name(it) if it.former != 0);
        !self.agree_in_birthday(score)
            && !self.number_supports_link(score)
            && (is_longer(name, one, other) || is_longer(name, other, one))
            && !one.each(name).chain(other.each(name)).any(has_changed)
    }

    /// Returns whether `one` and `other` are each named as somebody's relative, as in 王丽之子, instead of by their own name.
    pub(in super::super) fn are_relatives(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.rules.of_kind(Kind::Name) else { return false };
        let is_relative = |value: &Value| matches!(value, Value::Name(name) if !name.kin.is_own());
        one.each(field).any(is_relative) && other.each(field).any(is_relative)
    }

    pub(super) fn have_conflicting_ordinals(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let names = self.rules.of_kind(Kind::Name).and_then(|field| one.each(field).next().zip(other.each(field).next()));
        matches!(names, Some((Value::Name(one), Value::Name(other))) if one.kin.has_conflicting_ordinal(other.kin))
    }

    /// Returns whether marks in the names of two records or persons show that they are different people, such as 王丽(大) and
    /// 王丽(小), or a parent and a child.
    ///
    /// All names of each person are checked, so that a plain 王丽 cannot join 王丽(大) and 王丽(小). A person with both marks matches
    /// either. Numerals are ignored if the ID number clearly belongs to both, because each source assigns its own.
    pub(in super::super) fn have_conflicting_marks(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(field) = self.rules.of_kind(Kind::Name) else { return false };
        let separates = |left: OrdinalMark, right: OrdinalMark| {
            left.contradicts(right)
                && !marks(field, one).any(|it| it.agrees(right))
                && !marks(field, other).any(|it| it.agrees(left))
                && !((left.is_counter || right.is_counter) && self.both_confirm_same_number(one, other))
                && !(left.is_unread() && self.are_proven(one, other))
        };
        marks(field, one)
            .any(|left| marks(field, other).any(|right| separates(left, right)) || self.may_be_her_baby(field, left, one, other))
            || marks(field, other).any(|right| self.may_be_her_baby(field, right, other, one))
            || marks(field, one).any(|left| self.may_be_a_child(field, left, one, other))
            || marks(field, other).any(|right| self.may_be_a_child(field, right, other, one))
            || self.may_be_father_and_son(field, one, other)
            || are_son_and_daughter(field, one, other)
    }

    /// Returns whether two records or persons may be father and son, because their Latin names are equal except that only one
    /// has the suffix JR. False if they state the same birth date, because one man may be written with and without it.
    fn may_be_father_and_son(&self, field: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let same_birth_date = |date: usize| one.stated(date).any(|left| other.stated(date).any(|right| left == right));
        let any_two = |are_juniors_alike: bool| {
            one.each(field).filter_map(generation).any(|left| {
                other
                    .each(field)
                    .filter_map(generation)
                    .any(|right| left.0 == right.0 && (left.1 == right.1) == are_juniors_alike)
            })
        };
        any_two(false) && !any_two(true) && !self.rules.of_kind(Kind::Date).is_some_and(same_birth_date)
    }

    /// Returns whether `baby`, known only by a name with `mark` such as 王丽A, may be the newborn of `mother` (王丽): it has her ID
    /// number but not the birth date encoded in it.
    fn may_be_her_baby(&self, field: usize, mark: OrdinalMark, baby: &impl HasFields, mother: &impl HasFields) -> bool {
        let is_hers = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_own() && mark.may_count_twins_of(&it.chars));
        let is_marked = |value: &Value| matches!(value, Value::Name(it) if it.marks.contains(&mark));
        mother.each(field).any(is_hers)
            && baby.each(field).all(is_marked)
            && !marks(field, mother).any(|it| it.agrees(mark))
            && self.borrows_a_womans_number(baby, mother)
    }

    /// Returns whether `child`, known only by a name such as 王丽(女), may be a child of `parent` (王丽). The bracketed `mark` can
    /// mean either a sex or a son or daughter.
    ///
    /// `child` must not state the parent's birth date. In addition, either person's sex must contradict the mark, or `child`
    /// must have a birth certificate number that `parent` lacks.
    fn may_be_a_child(&self, field: usize, mark: OrdinalMark, child: &impl HasFields, parent: &impl HasFields) -> bool {
        let Some(sexes) = mark.sexes() else { return false };
        let is_marked = |value: &Value| matches!(value, Value::Name(it) if it.kin.is_own() && it.marks.contains(&mark));
        if !child.each(field).all(is_marked) || marks(field, parent).any(|it| it == mark) {
            return false;
        }
        let is_other_sex = |sex: usize| {
            has_other_sex(sex, sexes, child) || (has_other_sex(sex, sexes, parent) && !self.are_proven(child, parent))
        };
        let has_certificate =
            |number: usize| certificates(number, child).any(|left| parent.each(number).all(|right| left.term() != right.term()));
        let same_birth_date = |date: usize| child.stated(date).any(|left| parent.each(date).any(|right| left == right));
        !self.rules.of_kind(Kind::Date).is_some_and(same_birth_date)
            && (self.rules.of_kind(Kind::Category).is_some_and(is_other_sex) || self.number.is_some_and(has_certificate))
    }

    /// Returns whether the full names of two records or persons differ enough to veto a match. It compares only the longest
    /// names, if both sides have that length, or the names with a middle dot (·). Shortened names are ignored, because brothers
    /// may share one.
    pub(super) fn have_different_full_names(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(index) = self.rules.of_kind(Kind::Name) else { return false };
        let field = &self.rules.fields[index];
        let differ = |is_whole: &dyn Fn(&&Value) -> bool| {
            let mut pairs = one
                .each(index)
                .filter(is_whole)
                .flat_map(|left| other.each(index).filter(is_whole).map(move |right| (left, right)))
                .peekable();
            pairs.peek().is_some()
                && pairs
                    .all(|(left, right)| self.compare(field.kind, left, right).is_some_and(|level| field.veto.contains(&level)))
        };
        let longest = one.each(index).chain(other.each(index)).map(length).max().unwrap_or(0);
        (longest > 1 && differ(&|name| length(name) == longest))
            || differ(&|name| matches!(name, Value::Name(name) if name.has_parts()))
    }

    /// Returns whether two names can only be partly compared, because of masked or lost characters, and no other field confirms
    /// that a shared ID number means the same person.
    pub(in super::super) fn is_name_unreadable(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let vouching = &self.rules.decide.vouching;
        let Some(name) = self.rules.of_kind(Kind::Name).filter(|_| !vouching.is_empty()) else { return false };
        // One fully readable name is enough.
        let best_level = |index: usize| {
            let kind = self.rules.fields[index].kind;
            let pairs =
                one.each(index).flat_map(|left| other.each(index).filter_map(move |right| self.compare(kind, left, right)));
            pairs.min()
        };
        // Sources that lack the same rare character write the name identically.
        let is_same = || one.each(name).any(|left| other.each(name).any(|right| left == right));
        best_level(name) == Some(WILD) && !is_same() && vouching.iter().all(|index| best_level(*index) != Some(0))
    }
}

pub(super) fn names(field: usize, one: &impl HasFields) -> impl Iterator<Item = &Name> {
    one.each(field).filter_map(|value| if let Value::Name(name) = value { Some(&**name) } else { None })
}

fn marks(field: usize, one: &impl HasFields) -> impl Iterator<Item = OrdinalMark> {
    names(field, one).flat_map(|name| name.marks.iter().copied())
}

/// Returns the birth certificate numbers of a record or person. `field` is the index of the ID number field.
fn certificates(field: usize, one: &impl HasFields) -> impl Iterator<Item = &Value> {
    one.each(field).filter(|value| matches!(value, Value::Number(it) if it.is_birth_certificate()))
}

/// Returns whether some record of `one` has the sex code `sexes[1]` and none has `sexes[0]`. `field` is the index of the sex
/// field.
pub(super) fn has_other_sex(field: usize, sexes: [&str; 2], one: &impl HasFields) -> bool {
    let has = |code: &str| Value::read(Kind::Category, code).is_some_and(|sex| one.each(field).any(|given| *given == sex));
    has(sexes[1]) && !has(sexes[0])
}

/// Returns a Latin name without its JR or SR suffix, and whether it is the junior.
fn generation(value: &Value) -> Option<(&[char], bool)> {
    let Value::Name(name) = value else { return None };
    name.is_latin().then(|| match name.chars.as_slice() {
        [rest @ .., 'J', 'R'] | [rest @ .., 'J', 'U', 'N', 'I', 'O', 'R'] => (rest, true),
        [rest @ .., 'S', 'R'] | [rest @ .., 'S', 'E', 'N', 'I', 'O', 'R'] => (rest, false),
        whole => (whole, false),
    })
}

/// Returns how many of a person's records have a name. Partial names are not counted, because they may belong to the other
/// person being compared.
fn name_count(field: usize, one: &impl HasFields) -> u32 {
    one.each(field).filter(|name| is_partial_name(name)).fold(one.times(field), |times, _| times.saturating_sub(1))
}

/// Returns whether `one` has a name longer than all names of `existing`, who must have several records.
fn is_longer(name: usize, one: &impl HasFields, existing: &impl HasFields) -> bool {
    let longest = existing.each(name).map(length).max().unwrap_or_default();
    let exceeds = |value: &Value| length(value) > longest && !matches!(value, Value::Name(it) if it.has_parts());
    longest > 0 && existing.times(name) > 1 && one.each(name).any(exceeds)
}

/// Returns the number of characters in a name, or 0 if it is partial or in Latin letters.
fn length(value: &Value) -> usize {
    match value {
        Value::Name(name) if !name.is_partial() && !name.is_latin() => name.chars.len(),
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use crate::linkage::tests::{HOME, check};

    #[test]
    fn lunar_birth_date_confirms_a_name_change() {
        let of = |name, born| [name, "220102198206241324", born, "女", HOME, "14005802577"];
        let she = of("王欣燕", "1982-06-24");
        check(&[she, she, of("王立华", "1982-05-04")], &["0"; 3]);
        check(&[she, she, of("王立华", "1982-05-14")], &["0", "0", "2"]);
    }

    #[test]
    fn name_after_brackets_is_parsed() {
        let of = |name| [name, "220171198203150243", "", "", HOME, "14005802577"];
        check(&[of("邝雨"), of("（新生儿）邝雨")], &["0", "1"]);
        check(&[of("邝雨"), of("(户主)邝雨"), of("(女)")], &["0"; 3]);
        check(&[["(无名氏)火车站", "", "1982-03-15", "女", HOME, "14005802577"]; 2], &["0", "1"]);
    }

    #[test]
    fn birth_certificate_links_a_ward_name_to_the_later_name() {
        let of = |name, born, home| [name, "Q220123456", born, "女", home, ""];
        let born = "2023-03-14";
        for ward_name in ["邝雨婴", "邝雨女", "邝雨B"] {
            let baby = of(ward_name, born, HOME);
            check(&[baby, of("陆小禾", born, HOME)], &["0", "0"]);
            // Her mother, her father, and the baby in the next bed.
            for other in [of("邝雨", born, HOME), of("陆大江", "", HOME), of("陆小禾", born, ""), of("陆芳婴", born, HOME)]
            {
                check(&[baby, other], &["0", "1"]);
            }
        }
        check(&[of("金顺子", born, HOME), of("金美兰", born, HOME)], &["0", "1"]);
    }

    /// Name, home and phone are the mother's, and must not outweigh the differences.
    #[test]
    fn bracket_that_contradicts_the_sex_may_mean_a_child() {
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
        // A child cannot have her birth date, so the sex is a typo.
        check(&[mother, of("邝雨(女)", hers, "1982-03-15", "男")], &["0", "0"]);
    }

    #[test]
    fn description_instead_of_a_name_never_links() {
        let of = |name| [name, "", "1982-03-15", "女", HOME, "14005802577"];
        for name in ["流浪者", "走失老人", "未留名", "#N/A"] {
            check(&[of(name); 2], &["0", "1"]);
        }
        check(&[of("吴名氏"); 2], &["0", "0"]);
        // With a missing name, the number is still its holder's. With a description, the number is the reporter's.
        let under = |name| [name, "220171198203150243", "", "", "", ""];
        check(&[under("邝雨"), under("#N/A"), under("走失老人")], &["0", "0", "2"]);
    }

    #[test]
    fn junior_under_his_fathers_passport_needs_the_birth_date() {
        let of = |name, born| [name, "M52817364", born, "男", HOME, "14005802577"];
        for junior in ["HARRIS WILLIAM JR", "Harris, William Jr.", "HARRISWILLIAMJR", "HARRIS WILLIAM JUNIOR"] {
            check(&[of("HARRIS WILLIAM", "1982-03-15"), of(junior, "")], &["0", "1"]);
            check(&[of("HARRIS WILLIAM SR", "1982-03-15"), of(junior, "")], &["0", "1"]);
            check(&[of("HARRIS WILLIAM", "1982-03-15"), of(junior, "1982-03-15")], &["0", "0"]);
            check(&[of(junior, "1982-03-15"), of(junior, "")], &["0", "0"]);
        }
    }

    /// Twins share all other fields, which must not outweigh the sex.
    #[test]
    fn boy_and_girl_with_the_same_description_are_not_linked() {
        let of = |name, number, sex| [name, number, "2023-03-14", sex, HOME, "14005802577"];
        for name in ["邝雨之婴", "邝雨宝宝", "邝雨家属"] {
            for mothers in ["220171198203150243", ""] {
                check(&[of(name, mothers, "男"), of(name, mothers, "女")], &["0", "1"]);
                check(&[of(name, mothers, "男"); 2], &["0", "0"]);
            }
        }
        check(&[of("邝雨之婴", "Q220123456", "男"), of("邝雨之婴", "Q220123456", "女")], &["0", "0"]);
        // The description says that he is a boy. The sex was copied from his mother's record.
        check(&[of("邝雨之子", "", "男"), of("邝雨之子", "", "女")], &["0", "0"]);
    }

    #[test]
    fn reversed_given_name_may_be_a_twin() {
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

    /// A birth date that is ten days off must not merge two sisters.
    #[test]
    fn extra_name_character_needs_an_exact_birth_date() {
        let number = "220171198203150243";
        let of = |name, number, born| [name, number, born, "女", HOME, "14005802577"];
        let beside = |existing, record| [of(existing, number, "1982-03-15"), of(existing, number, "1982-03-15"), record];
        for longer in ["邝雨婷", "邝秀雨"] {
            let clusters = check(&beside("邝雨", of(longer, "", "1982-03-25")), &["0", "0", "2"]);
            // A model fitted to a file can score a dropped character high enough to link.
            let [one, other] = [0, 2].map(|index| &*clusters.engine.person(clusters.persons[index]).profile);
            assert!(clusters.engine.scorer.score(one, other, true).veto.is_some(), "{longer}");
            for (number, born) in [("", "1982-03-15"), ("", "1982-03"), (number, "1982-03-25")] {
                check(&beside("邝雨", of(longer, number, born)), &["0"; 3]);
            }
        }
        check(&beside("邝雨婷", of("邝雨", "", "1982-03-25")), &["0"; 3]);
    }
}
