//! Texts with brackets that name nobody. The list of such texts looks at nothing behind a bracket, and what says nothing is the record
//! of whoever has the number: for (新生儿)王丽 and (王丽)之子 the mother.

use super::{escaped::spaced, kin};
use base::domain::unnamed::{Unnamed, nameless};

const OPENING: [char; 3] = ['(', '（', '['];
const CLOSING: [char; 3] = [')', '）', ']'];
/// So begin words for who stands under the number of a parent, or of the head of the household.
const DEPENDANTS: [&str; 6] = ["患儿", "学生", "成员", "家庭成员", "新增", "未落户"];

/// Whether a text names nobody, and why.
pub fn names_nobody(text: &str) -> Option<Unnamed> {
    let text = spaced(text.trim());
    let text = &*text;
    let why = match text.strip_prefix(OPENING).and_then(|rest| rest.split_once(CLOSING)) {
        // Who is named stands within.
        Some((name, rest)) if rest.starts_with(['之', '的']) => nameless(name).and(Some(Unnamed::Somebody)),
        Some((remark, rest)) if is_named(remark, rest) => nameless(rest),
        _ => nameless(text),
    }?;
    // 不详(王丽之子), (王丽)妻.
    Some(if parts(text).any(kin::speaks_of_a_relative) { Unnamed::Somebody } else { why })
}

/// Whether the number beside a text that names nobody is another's. A foundling's own has the birthday that the institution gives.
/// Of a relative (新生儿, 儿子(王丽)) that proves nothing: programs fill the birthday in from the number.
pub fn lends_number(text: &str, is_born_as_numbered: bool) -> bool {
    // 无名男婴 is nobody's.
    let is_relative = |part: &str| kin::is_relation(part) || (nameless(part).is_none() && kin::names_a_relative(part));
    let is_dependant = || DEPENDANTS.iter().any(|word| text.trim().starts_with(word));
    names_nobody(text) == Some(Unnamed::Somebody)
        && (!is_born_as_numbered || is_dependant() || parts(text.trim()).any(is_relative))
}

/// What stands between brackets and around them, but for 女, which may be the sex of who has the number.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| OPENING.contains(&c) || CLOSING.contains(&c)).filter(|part| *part != "女")
}

/// Whether a name follows a remark: (无名氏)12 is counted, and (无名氏)火车站 was found there.
fn is_named(remark: &str, rest: &str) -> bool {
    rest.chars().filter(|c| c.is_alphabetic()).count() > 1
        && (nameless(remark).is_none() || kin::names_a_relative(&format!("({remark}){rest}")))
}

#[cfg(test)]
mod tests {
    use crate::identity::{
        link::{
            tests::{HOME, check},
            value::{Kind, Value},
        },
        number::is_anothers,
    };

    #[test]
    fn a_relative_is_not_who_has_the_number_wherever_the_brackets_stand() {
        let number = "220171198203150243";
        let of = |name| [name, number, "", "", HOME, "14005802577"];
        for name in
            "(邝雨)之子 【邝雨】的儿子 (邝雨)女儿 (邝雨)妻 (邝雨之子) 待确认(邝雨之子) (新生儿) (不详)之子 (女)弃婴".split(' ')
        {
            assert!(is_anothers(number, None, name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "1"]);
        }
        assert!(["不详(女)", "不详(本人)", "(已故)邝雨"].iter().all(|name| !is_anothers(number, None, name)));
        assert_eq!(Value::read(Kind::Name, "（邝雨）之子").unwrap(), Value::read(Kind::Name, "邝雨之子").unwrap());
    }

    /// Adapters take the birthday from the number, so the newborn passed for a foundling with its own, and became its mother.
    #[test]
    fn the_birthday_in_a_number_does_not_make_it_a_relatives_own() {
        let (number, born) = ("220171198203150243", "1982-03-15");
        let of = |name| [name, number, born, "女", "", ""];
        for name in
            "新生儿 患儿 家庭成员2 女婴 死婴 配偶 儿子(邝雨) 新生儿(母邝雨) 无名(母亲:邝雨) 待确认(邝雨之子) (邝雨)妻".split(' ')
        {
            assert!(is_anothers(number, Some(born), name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "1"]);
        }
        for name in "弃婴 弃婴(女) 低保户 无名女婴 无名氏 哑巴".split(' ') {
            assert!(!is_anothers(number, Some(born), name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "0"]);
        }
    }
}
