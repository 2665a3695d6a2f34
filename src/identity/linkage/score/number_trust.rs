//! Decides whether an equal ID number or reference can be trusted, given the other fields.

use super::Scorer;
use crate::{
    linkage::value::class::Class,
    linkage::{
        compare::Level,
        profile::HasFields,
        rules::FieldScope,
        value::{Kind, Value},
        veto::{DROPPED, ELSEWHERE, YEAR},
    },
};

/// The example ID numbers from GB 11643, which clerks enter for persons who have none.
const EXAMPLE_NUMBERS: [&str; 2] = ["11010519491231002X", "440524188001010014"];

/// How far an equal ID number can be trusted as a match.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NumberTrust {
    /// No other field contradicts it.
    Sure,
    /// The name differs slightly: either a typo, or the number is a sibling's.
    Typo,
    /// The name is only partly readable and no other field confirms the number, so it may be a twin's.
    Unreadable,
    /// The number belongs to someone else.
    Clash,
}

impl Scorer {
    /// Returns whether two records with the same key in a source system are about different persons, because their names
    /// differ. An equal ID number outweighs any name difference, and an equal birth date outweighs a small one.
    pub fn is_other_person(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(index) = self.rules.of_kind(Kind::Name) else { return false };
        let (field, score) = (&self.rules.fields[index], self.score(one, other, true));
        let is = |levels: &[Level]| score.levels[index].is_some_and(|level| levels.contains(&level));
        let has_number = self.number.is_some_and(|number| score.levels[number] == Some(0));
        !has_number && (is(&field.clash) || (is(&field.veto) && !self.birth_date_supports_link(&score)))
    }

    /// Rates a shared ID number as proof that two records or persons are the same, by comparing their names and other fields.
    /// The result ranges from `Sure` (nothing contradicts the number) to `Clash` (it belongs to someone else).
    pub fn number_trust(&self, one: &impl HasFields, other: &impl HasFields) -> NumberTrust {
        let mut trust = NumberTrust::Sure;
        let (mut against, mut is_uninformative) = (false, false);
        for (index, field) in self.rules.fields.iter().enumerate().filter(|(index, _)| Some(*index) != self.number) {
            if field.scope == FieldScope::Household && field.kind != Kind::Name && field.clash.is_empty() {
                continue;
            }
            if field.kind == Kind::Name && self.are_of_two_kinds(index, one, other) {
                is_uninformative = true;
                against |= self.share_a_document_alone(index, one, other);
                continue;
            }
            match self.field(index, field, one, other) {
                Some((level, _)) if field.clash.contains(&level) && self.are_spellings(index, one, other) => {
                    trust = NumberTrust::Typo
                }
                Some((level, _)) if field.clash.contains(&level) => return NumberTrust::Clash,
                Some((level, _)) if field.kind == Kind::Name && field.veto.contains(&level) => trust = NumberTrust::Typo,
                Some((level, _)) if field.kind == Kind::Name => is_uninformative |= level == DROPPED,
                Some((_, bits)) => against |= bits < 0.0 && field.scope != FieldScope::Household,
                None => is_uninformative |= field.kind == Kind::Name,
            }
        }
        // If the birth date or sex differs too, and the name is different or uninformative, the number is wrong.
        match trust {
            NumberTrust::Typo if against || self.state_two_birthdays(one, other) || self.share_a_made_up_number(one, other) => {
                NumberTrust::Clash
            }
            NumberTrust::Sure if is_uninformative && against => NumberTrust::Clash,
            NumberTrust::Sure if self.is_name_unreadable(one, other) => NumberTrust::Unreadable,
            trust => trust,
        }
    }

    /// Returns whether two records or persons both state a birth date, and the dates clearly differ. Dates derived from their
    /// shared ID number are ignored, because those always agree.
    fn state_two_birthdays(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let Some(date) = self.rules.of_kind(Kind::Date) else { return false };
        let levels = |left| other.stated(date).filter_map(move |right| self.compare(Kind::Date, left, right));
        one.stated(date).flat_map(levels).min() >= Some(YEAR)
    }

    /// Returns whether two records or persons who share a document number have nothing else in common: their names in two
    /// scripts do not sound alike, they live in different counties, and they share no birth date or phone. `name` is the name
    /// field's index.
    fn share_a_document_alone(&self, name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let level = |kind: Kind| {
            let index = self.rules.of_kind(kind)?;
            Some(self.field(index, &self.rules.fields[index], one, other)?.0)
        };
        one.each(name).chain(other.each(name)).all(|value| matches!(value, Value::Name(it) if it.kin.is_own()))
            && level(Kind::Name).is_none_or(|level| level > DROPPED)
            && level(Kind::Address) == Some(ELSEWHERE)
            && level(Kind::Date).is_none()
            && level(Kind::Phone) != Some(0)
    }

    /// Returns whether two records or persons share a made-up, example or widely used ID number. Among the many persons who use
    /// such a number, some names differ by only one character.
    fn share_a_made_up_number(&self, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is_made_up = |value: &&Value| match value {
            Value::Number(it) => it.may_be_made_up() || EXAMPLE_NUMBERS.contains(&it.text()) || self.common.contains(&it.term()),
            _ => false,
        };
        self.number.is_some_and(|place| {
            one.each(place).filter(is_made_up).any(|left| other.each(place).any(|right| left.term() == right.term()))
        })
    }

    /// Returns whether two records or persons have Latin names that may be spellings of one name, such as LEE MINJUN and YI
    /// MIN-JOON. The names themselves are not compared. The evidence is an equal passport or other document number, plus an
    /// equal stated birth date, which such a number does not encode.
    fn are_spellings(&self, name: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let (Some(number), Some(date)) = (self.number, self.rules.of_kind(Kind::Date)) else { return false };
        let is_in_letters = |value: &Value| matches!(value, Value::Name(name) if name.is_latin() && name.kin.is_own());
        let is_document = |value: &&Value| matches!(value, Value::Number(number) if number.class == Class::Document);
        one.each(name).any(is_in_letters)
            && other.each(name).any(is_in_letters)
            && one.each(number).filter(is_document).any(|left| other.each(number).any(|right| left == right))
            && one.stated(date).any(|left| other.stated(date).any(|right| left == right))
    }

    /// Returns whether the names of two records or persons cannot be compared, and so cannot contradict an equal ID number.
    /// Either exactly one name describes a relative (王丽之子), or both are foreigners and only one name is in Latin letters.
    ///
    /// False for 王丽 and 王丽之子 with a birth certificate number, which is always the child's and never the parent's.
    fn are_of_two_kinds(&self, field: usize, one: &impl HasFields, other: &impl HasFields) -> bool {
        let is_foreign = || {
            let fits = |value: &Value| matches!(value, Value::Number(number) if number.is_foreign());
            self.number.is_some_and(|number| one.each(number).any(fits) && other.each(number).any(fits))
        };
        let has_certificate = || {
            let fits = |value: &Value| matches!(value, Value::Number(number) if number.is_birth_certificate());
            self.number.is_some_and(|number| one.each(number).any(fits) || other.each(number).any(fits))
        };
        let mut pairs = one.each(field).flat_map(|left| other.each(field).map(move |right| (left, right))).peekable();
        pairs.peek().is_some()
            && pairs.all(|pair| match pair {
                (Value::Name(left), Value::Name(right)) => {
                    let is_described = left.kin.is_own() != right.kin.is_own();
                    let is_parent = is_described && left.sounds == right.sounds && has_certificate();
                    !is_parent && (is_described || (left.is_latin() != right.is_latin() && is_foreign()))
                }
                _ => false,
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::linkage::{
        Record,
        tests::{HOME, check, ids_of},
    };

    /// The mother's name must not be taken for the name that her baby was given later.
    #[test]
    fn birth_certificate_does_not_link_a_baby_to_its_mother() {
        let of = |name| [name, "Q220123456", "", "", HOME, ""];
        for mother in ["邝雨", "邝宇", "KUANG YU"] {
            check(&[of(mother), of("邝雨之女")], &["0", "1"]);
        }
        check(&[["邝雨", "220171198203150243", "1982-03-15", "女", HOME, ""], of("邝雨"), of("邝雨之女")], &["0", "0", "2"]);
        check(&[of("陆小禾"), of("邝雨之女")], &["0", "0"]);
    }

    #[test]
    fn record_without_birth_date_does_not_merge_brothers_under_one_number() {
        let of = |name, born| [name, "220182197807116550", born, "男", HOME, "14005802577"];
        for (his, brothers) in [("王建华", "王建军"), ("王建军", "王建华"), ("邝士波", "邝士国"), ("邝士国", "邝士波")]
        {
            let ids = ids_of(&[of(his, "1978-07-11"), of(brothers, "1981-04-12"), of(brothers, "")]);
            assert_ne!(ids[0], ids[1], "{his}");
        }
    }

    /// Otherwise the first holder would attract every similar name, and then every name similar to those.
    #[test]
    fn different_character_beside_a_placeholder_number_is_not_a_typo() {
        let of = |name, number| [name, number, "", "", "", ""];
        for number in EXAMPLE_NUMBERS {
            assert!(!check(&[of("王桂兰", number), of("王桂芝", number)], &["0", "1"]).engine.questions.is_empty());
        }
        let mut scorer = check(&[], &[]).engine.scorer;
        let texts = |name| of(name, "220171198203150243").map(|text| (!text.is_empty()).then(|| text.to_owned()));
        let [one, other] = ["王桂兰", "王桂芝"].map(|name| Record::of(&scorer.rules, &texts(name)));
        assert_eq!(scorer.number_trust(&one, &other), NumberTrust::Typo);
        scorer.common.extend(one.strong(scorer.number));
        assert_eq!((scorer.number_trust(&one, &other), scorer.number_trust(&one, &one)), (NumberTrust::Clash, NumberTrust::Sure));
    }
}
