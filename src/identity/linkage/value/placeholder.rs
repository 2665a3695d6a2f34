//! Detects placeholder names that contain brackets.
//!
//! The placeholder list ignores everything after a bracket, and a record without a name is linked to the holder of its ID
//! number. For (新生儿)王丽 and (王丽)之子, that would wrongly be the mother.

use super::{escaped::spaced, kin};
use model::china::placeholder_name::{Unnamed, nameless, unnamed};

const OPENING: [char; 3] = ['(', '（', '['];
const CLOSING: [char; 3] = [')', '）', ']'];
/// Prefixes of terms for persons who are registered under the ID number of a parent, household head or companion.
const DEPENDANTS: &str = "患儿 患兒 学生 學生 成员 成員 家庭成 新增 未落户 黑户 外国人 外籍 120 110";
/// Suffixes of status terms that may be followed by a name in brackets, as in 低保户(李小明).
const STATUS: [&str; 3] = ["户", "对象", "人员"];
/// Last characters of the places where an unidentified person was found.
const PLACES: [char; 13] = ['站', '路', '街', '村', '口', '院', '场', '区', '桥', '园', '市', '镇', '所'];

/// Extracts the name from a label such as 死者(王丽). Returns any other string unchanged, including 患者(车祸), where the brackets
/// give a cause.
pub(super) fn unlabelled(text: &str) -> &str {
    let after_label = super::words::WORDS.labels.subject.iter().find_map(|label| text.trim().strip_prefix(label.as_str()));
    let inside = after_label.and_then(|rest| rest.trim_start().strip_prefix(OPENING)?.strip_suffix(CLOSING));
    let is_name = |name: &&str| {
        let chars: Vec<char> = name.chars().collect();
        kin::is_plain_name(&chars) && !name.ends_with(PLACES) && !kin::mentions_relative(name)
    };
    inside.filter(is_name).unwrap_or(text)
}

/// Classifies a name field that holds a placeholder: either the name is just unknown, or the text describes somebody, such as a
/// newborn. Returns `None` for a real name.
pub fn placeholder_kind(text: &str) -> Option<Unnamed> {
    let text = spaced(unlabelled(text).trim());
    let text = &*text;
    let kind = match text.strip_prefix(OPENING).and_then(|rest| rest.split_once(CLOSING)) {
        // The named person is inside the brackets.
        Some((name, rest)) if rest.starts_with(['之', '的']) => nameless(name).and(Some(Unnamed::Somebody)),
        Some((remark, rest)) if is_named(remark, rest) => nameless(rest),
        _ => nameless(text),
    }?;
    // Such as 不详(王丽之子) or (王丽)妻.
    Some(if parts(text).any(kin::mentions_relative) { Unnamed::Somebody } else { kind })
}

/// Returns whether the placeholder name `text`, such as 新生儿, implies that the record's ID number belongs to someone else.
/// `is_born_as_numbered` means that the record's birth date equals the date in that number.
///
/// For a foundling, equal dates show that the number is their own. For a relative (新生儿, 儿子(王丽)) they prove nothing, because
/// software fills in the birth date from the number.
pub fn implies_borrowed_number(text: &str, is_born_as_numbered: bool) -> bool {
    // 无名男婴 is not anyone's relative.
    let is_relative = |part: &str| kin::is_relation(part) || (nameless(part).is_none() && kin::names_a_relative(part));
    placeholder_kind(text) == Some(Unnamed::Somebody)
        && (!is_born_as_numbered || may_be_a_dependant(text) || parts(text.trim()).any(is_relative))
}

fn may_be_a_dependant(text: &str) -> bool {
    let text: String = text.split_whitespace().collect();
    let mut parts = parts(&text);
    let first = parts.next().unwrap_or_default();
    DEPENDANTS.split(' ').any(|word| first.starts_with(word))
        || STATUS.iter().any(|end| first.ends_with(end)) && parts.any(|part| has_letters(part) && nameless(part).is_none())
}

fn has_letters(text: &str) -> bool {
    text.chars().filter(|c| c.is_alphabetic()).count() > 1
}

/// Splits a name field at opening and closing brackets. Omits a part that is just 女, because it may mean "female" for the ID
/// number's holder instead of "daughter".
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| OPENING.contains(&c) || CLOSING.contains(&c)).filter(|part| *part != "女")
}

/// Returns whether `rest`, the text after a leading bracketed `remark`, is a real name, as in (学生)李小明. In (无名氏)12 it is a
/// serial number, and in (无名氏)火车站 the place where the person was found.
fn is_named(remark: &str, rest: &str) -> bool {
    let describes = || unnamed(remark).is_none() && !rest.ends_with(PLACES) && !kin::mentions_relative(remark);
    has_letters(rest) && (nameless(remark).is_none() || describes() || kin::names_a_relative(&format!("({remark}){rest}")))
}

#[cfg(test)]
mod tests {
    use crate::{
        index::number::is_borrowed_number,
        linkage::{
            tests::{HOME, check},
            value::{Kind, Value},
        },
    };

    #[test]
    fn relative_is_not_the_number_holder_wherever_the_brackets_are() {
        let number = "220171198203150243";
        let of = |name| [name, number, "", "", HOME, "14005802577"];
        for name in
            "(邝雨)之子 【邝雨】的儿子 (邝雨)女儿 (邝雨)妻 (邝雨之子) 待确认(邝雨之子) (新生儿) (不详)之子 (女)弃婴".split(' ')
        {
            assert!(is_borrowed_number(number, None, name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "1"]);
        }
        assert!(["不详(女)", "不详(本人)", "(已故)邝雨"].iter().all(|name| !is_borrowed_number(number, None, name)));
        assert_eq!(Value::read(Kind::Name, "（邝雨）之子").unwrap(), Value::read(Kind::Name, "邝雨之子").unwrap());
    }

    /// Adapters derive the birth date from the number, so the newborn must not pass for a foundling with its own number.
    #[test]
    fn derived_birth_date_does_not_make_the_number_a_relatives_own() {
        let (number, born) = ("220171198203150243", "1982-03-15");
        let of = |name| [name, number, born, "女", "", ""];
        for name in
            "新生儿 患儿 家庭成员2 女婴 死婴 配偶 儿子(邝雨) 新生儿(母邝雨) 无名(母亲:邝雨) 待确认(邝雨之子) (邝雨)妻".split(' ')
        {
            assert!(is_borrowed_number(number, Some(born), name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "1"]);
        }
        for name in "弃婴 弃婴(女) 低保户 无名女婴 无名氏 哑巴".split(' ') {
            assert!(!is_borrowed_number(number, Some(born), name), "{name}");
            check(&[of("邝雨"), of(name)], &["0", "0"]);
        }
    }

    /// Otherwise her death would not be linked to her, and her benefits would continue.
    #[test]
    fn bracketed_name_after_a_label_is_the_name() {
        let of = |name| [name, "220171198203150243", "", "", "", ""];
        for name in ["死者(王丽)", "患者（王丽）", "申请人 (王丽)"] {
            assert_eq!(Value::read(Kind::Name, name), Value::read(Kind::Name, "王丽"), "{name}");
            check(&[of("王丽"), of(name)], &["0", "0"]);
        }
        for name in ["死者(李国强)", "死者(王丽之子)", "户主(王丽)"] {
            check(&[of("王丽"), of(name)], &["0", "1"]);
        }
        assert!(
            ["死者(不详)", "患者(车祸)", "死者(王家村)", "死者(孙女)"].iter().all(|text| super::placeholder_kind(text).is_some())
        );
    }

    /// If only the status were read, the record would be linked to the number's holder.
    #[test]
    fn name_beside_a_status_is_used() {
        let of = |name| [name, "220171198203150243", "1982-03-15", "女", "", ""];
        for name in "(学生)李小明 (低保户)李小明 (独居老人)李小明 低保户(李小明) 患\u{3000}儿 黑户 120送来".split(' ')
        {
            println!("{name}");
            check(&[of("邝雨"), of(name)], &["0", "1"]);
        }
        assert_eq!(Value::read(Kind::Name, "(低保户)邝雨"), Value::read(Kind::Name, "邝雨"));
        assert!(super::placeholder_kind("(流浪者)火车站").is_some());
    }
}
