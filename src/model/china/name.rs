//! Validates personal names and converts them to pinyin, to match homophones that a clerk misheard.

use pinyin::ToPinyin;

use super::{private_use::is_private, text::is_dot};

/// Characters missing from the pinyin table, each with a common homophone.
const HOMOPHONES: [(char, char); 3] = [('𠮷', '吉'), ('〇', '零'), ('䶮', '龑')];

/// The maximum length of a name in characters, including a bracketed remark.
const MAX_LENGTH: usize = 80;

/// Returns whether a string is safe to export as a person's name: letters (including private use characters) and name
/// punctuation. In an exported file, a line break would start a new row and a leading `=` a formula.
pub fn is_plausible(name: &str) -> bool {
    let ch = |ch: char| ch.is_alphabetic() || is_private(ch) || matches!(ch, '?' | '？');
    let joins = |ch: char| ch.is_numeric() || is_dot(ch) || " .-－'’`,，、()（）\u{3000}".contains(ch);
    let name = name.trim_matches([' ', '\u{3000}']);
    name.chars().count() <= MAX_LENGTH && name.starts_with(ch) && name.chars().all(|c| ch(c) || joins(c))
}

/// Returns the toneless pinyin of a name, ignoring a bracketed remark: 王丽, 王莉 and `王丽(由监护人代领)` all give `wang li`. A
/// character without a known reading becomes `?`, as in legacy systems.
pub fn sound(name: &str) -> String {
    let bare = name.split(['(', '（']).next().unwrap_or_default();
    let letters = bare.chars().filter(|letter| letter.is_alphanumeric() || is_private(*letter) || matches!(letter, '?' | '？'));
    letters.map(syllable).collect::<Vec<_>>().join(" ")
}

fn syllable(c: char) -> String {
    let c = HOMOPHONES.iter().find(|(rare, _)| *rare == c).map_or(c, |(_, common)| *common);
    match c.to_pinyin() {
        Some(reading) => reading.plain().to_owned(),
        None if c.is_ascii() => c.to_ascii_lowercase().to_string(),
        None => "?".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_names_that_are_unsafe_to_export() {
        for name in ["王丽", "阿不都·热合曼", "Mary O'Brien-Li", "王莉(由监护人王强代为领取)", "张\u{e815}", "李?", " 金哲洙 "]
        {
            assert!(is_plausible(name), "{name}");
        }
        for text in
            ["", " ", "=HYPERLINK(\"http://x\")", "+86", "-王丽", "@王丽", "王丽\n李强", "王\t丽", "王丽\u{0}", "王<b>", "\"王丽"]
        {
            assert!(!is_plausible(text), "{text:?}");
        }
    }

    /// Otherwise these people's households could not be verified at any bank.
    #[test]
    fn accepts_rare_characters_and_middle_dots() {
        for name in ["张\u{f0001}", "李？", "阿不都\u{2027}热合曼", "阿不都\u{ff65}热合曼", "阿不都．热合曼"]
        {
            assert!(is_plausible(name), "{name}");
        }
    }

    #[test]
    fn homophones_have_the_same_pinyin() {
        assert_eq!(sound("王丽"), "wang li");
        assert_eq!(sound("王莉(由监护人王强代为领取"), sound("王丽"));
        assert_eq!(sound("阿不都·热合曼"), sound("阿不都热合曼"));
        assert_eq!(sound("张𠮷"), sound("张吉"));
        assert_ne!(sound("王建国"), sound("王建军"));
        for name in ["李?", "李？", "李\u{f0001}"] {
            assert_eq!(sound(name), "li ?");
        }
    }
}
