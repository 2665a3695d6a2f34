//! Strips unbracketed labels and remarks from a name, as in `12床王丽`, `王丽-自费` and `MR KIM MINJUN`, and extracts former names.

use super::{kin, spelling::DIGITS, words::WORDS};

/// Titles before a name in Latin letters. MRS is excluded, because MRS JOHN SMITH is his wife.
const TITLES: [&str; 3] = ["MR ", "MS ", "MISS "];
/// Remarks after a name that describe the named person, longest first. 户主 and 家属 are excluded, because they may mean someone
/// else.
const REMARKS: &str =
    "本人 自费 医保 低保户 低保 五保户 五保 特困户 特困 贫困户 残疾人 残疾 重残 高龄 老人 一家 已故 已死亡 死亡 已注销 注销";
/// Phrases that end like a remark but mean someone else. 王丽非本人 is not 王丽非 herself.
const OF_ANOTHER: [&str; 5] = ["非本人", "家老人", "的老人", "之老人", "家残疾人"];
/// Labels that precede a former name in brackets.
const FORMER: [&str; 2] = ["曾用名", "原名"];

/// Strips any label, bed or serial number, title and remark from a normalised name. At least two characters remain.
pub(super) fn without_remarks(chars: &[char]) -> &[char] {
    let is_name = |rest: &&[char]| rest.len() >= 2;
    let is_denied = OF_ANOTHER.iter().any(|words| strip_word_suffix(chars, words).filter(is_name).is_some());
    let bare = REMARKS
        .split(' ')
        .find_map(|remark| strip_word_suffix(chars, remark))
        .filter(|_| !is_denied)
        .or_else(|| strip_and_others(chars));
    let chars = bare.map(trimmed).filter(is_name).unwrap_or(chars);
    let digits = chars.iter().take_while(|c| c.is_ascii_digit()).count();
    let bed = || ["床", "·"].iter().find_map(|sign| strip_word_prefix(&chars[digits..], sign)).filter(|_| digits > 0);
    let label = || {
        let rest =
            WORDS.labels.subject.iter().chain(&WORDS.labels.before_name).find_map(|label| strip_word_prefix(chars, label))?;
        Some(strip_word_prefix(rest, "姓名").unwrap_or(rest))
    };
    // Before a single word, a title may be part of the name.
    let title = || TITLES.iter().find_map(|title| strip_word_prefix(chars, title)).filter(|rest| trimmed(rest).contains(&' '));
    // 患者妈妈 is the relative of an unnamed person, so the label stays.
    let is_named = |rest: &&[char]| kin::read(chars.to_vec()).0.len() > chars.len() - rest.len();
    bed().or_else(label).or_else(title).filter(is_named).map(trimmed).filter(is_name).unwrap_or(chars)
}

/// Strips "and N others" from a name, turning 王丽等3人 into 王丽. Returns `None` without such a suffix.
fn strip_and_others(chars: &[char]) -> Option<&[char]> {
    let counted = strip_word_suffix(chars, "人")?;
    let digits = counted.iter().rev().take_while(|c| c.is_ascii_digit() || DIGITS.contains(c)).count();
    strip_word_suffix(&counted[..counted.len() - digits], "等").filter(|_| digits > 0)
}

/// Adds the missing brackets around a former name, giving 李婷(曾用名李淑兰).
pub(super) fn with_former_in_brackets(mut chars: Vec<char>) -> Vec<char> {
    let is_former =
        |at: &usize| FORMER.iter().any(|word| strip_word_prefix(&chars[*at..], word).is_some_and(|name| name.len() >= 2));
    if let Some(at) = (2..chars.len()).find(is_former).filter(|_| !chars.contains(&'(')) {
        chars.insert(at, '(');
        chars.push(')');
    }
    chars
}

/// Extracts the former name from a name such as 李婷(曾用名李淑兰).
pub(super) fn former(chars: &[char]) -> Option<&[char]> {
    let mut remarks = chars.split(|c| *c == '(').skip(1).filter_map(|rest| rest.split(|c| *c == ')').next());
    remarks
        .find_map(|remark| FORMER.iter().find_map(|word| strip_word_prefix(remark, word)))
        .map(trimmed)
        .filter(|name| name.len() >= 2)
}

pub(super) fn strip_word_prefix<'a>(chars: &'a [char], word: &str) -> Option<&'a [char]> {
    word.chars().try_fold(chars, |rest, c| rest.strip_prefix(&[c]))
}

pub(super) fn strip_word_suffix<'a>(chars: &'a [char], word: &str) -> Option<&'a [char]> {
    word.chars().rev().try_fold(chars, |rest, c| rest.strip_suffix(&[c]))
}

fn trimmed(mut chars: &[char]) -> &[char] {
    while let [' ' | '·', rest @ ..] | [rest @ .., ' ' | '·'] = chars {
        chars = rest;
    }
    chars
}

#[cfg(test)]
mod tests {
    use crate::linkage::{
        tests::{HOME, check},
        value::Name,
    };

    #[test]
    fn record_marked_as_not_the_holder_is_not_linked_by_number() {
        let number = "220171198203150243";
        let beside = |name| [["邝雨", number, "1982-03-15", "女", HOME, ""], [name, number, "", "", "", ""]];
        for name in ["邝雨(非本人)", "邝雨非本人", "邝雨-非本人"] {
            check(&beside(name), &["0", "1"]);
        }
        for name in ["邝雨(本人)", "邝雨本人", "邝雨(非本人办理)"] {
            check(&beside(name), &["0", "0"]);
        }
        assert_eq!(Name::read("邝非本人"), Name::read("邝非"));
    }

    #[test]
    fn strips_labels_and_remarks_from_a_name() {
        for text in [
            "12床王丽",
            "患者：王丽",
            "姓名:王丽",
            "王丽 低保",
            "王丽-自费",
            "王丽/本人",
            "患者王丽已死亡",
            "王丽五保",
            "王丽残疾人",
            "死者王丽",
            "逝者姓名：王丽",
            "王丽老人",
            "王丽一家",
        ] {
            assert_eq!(Name::read(text), Name::read("王丽"), "{text}");
        }
        for text in ["12、王丽", "3.王丽", "户主:王丽", "王丽等3人", "王丽等三人"] {
            assert_eq!(Name::read(text), Name::read("王丽"), "{text}");
        }
        assert_eq!(Name::read("王丽 曾用名:王丽华"), Name::read("王丽(曾用名王丽华)"));
        assert_eq!(Name::read("3床王丽之子-自费"), Name::read("王丽之子"));
        for text in ["MR KIM MINJUN", "Mr. Kim Minjun", "KIM<<MINJUN<<<<"] {
            assert_eq!(Name::read(text), Name::read("KIM MINJUN"), "{text}");
        }
    }

    #[test]
    fn keeps_text_that_only_resembles_a_remark() {
        assert_ne!(Name::read("MRS JOHN SMITH"), Name::read("JOHN SMITH"));
        assert_ne!(Name::read("王丽户主"), Name::read("王丽"));
        assert_ne!(Name::read("王丽家老人"), Name::read("王丽家"));
        assert_eq!(Name::read("王医保").unwrap().chars.len(), 3);
        assert!(Name::read("姓名:不详").is_none());
        for text in ["患者家属", "患者之子", "12床之女", "户主之子", "户主王丽之子"] {
            assert!(!Name::read(text).unwrap().kin.is_own(), "{text}");
        }
    }
}
