//! Name normalisation: one form for each symbol, and one syllable for each character.

use smallvec::SmallVec;
use unicode_normalization::UnicodeNormalization;

use super::{LONGEST, UNREAD, WILD, is_pinyin};
use crate::linkage::value::{characters, kin::is_relation, title::without_title};
use model::china::{
    placeholder_name::nameless,
    private_use,
    text::{is_dot, is_ideograph},
};

/// Pinyin tone digits, typed instead of accents. 5 is the neutral tone.
pub(super) const TONES: [char; 5] = ['1', '2', '3', '4', '5'];

/// Characters that form a Japanese surname when followed by 口.
const BEFORE_KOU: &str = "山川野谷井出原坂滝樋関浜堀溝沢森矢";

/// Returns whether a name is pinyin with a tone digit after every syllable, as in `wang2 fang1`. The digit in `WANG FANG2`
/// numbers namesakes instead.
pub(super) fn is_toned(text: &str) -> bool {
    text.is_ascii()
        && text.matches(TONES).count() > 1
        && text.trim().split_inclusive(TONES).all(|part| part.strip_suffix(TONES).is_some_and(is_syllable))
}

fn is_syllable(part: &str) -> bool {
    let sounds = characters::syllables(part.trim_start_matches([' ', ',']));
    matches!(sounds.as_slice(), [sound] if is_pinyin(*sound))
}

/// Removes the brackets around a pinyin syllable that replaces a missing character, as in `杨(JUN)`, `孙(MIN)慧` and `李慧(MIN)`.
///
/// In `单(SHAN)` and `梁琦(QI)` the brackets stay, because they only give a character's pronunciation.
pub(super) fn unbracketed(mut folded: Vec<char>) -> Vec<char> {
    let is_new = |letters: &[char], before: &[char]| {
        before.iter().all(|c| is_ideograph(*c))
            && syllable(letters).is_some_and(|sound| !before.iter().any(|c| may_be_read(*c, sound)))
    };
    let is_character = match folded.as_slice() {
        [surname, '(', letters @ .., ')'] => {
            is_ideograph(*surname) && syllable(letters).is_some_and(|sound| sound != characters::sound(*surname, true))
        }
        [surname, '(', letters @ .., ')', last] => is_ideograph(*last) && is_new(letters, &[*surname]),
        // After a rare character, the syllable is the clerk's reading of it, correct or not.
        [surname, given, '(', letters @ .., ')'] => {
            is_new(letters, &[*surname, *given]) && !characters::is_rare(*given) && is_name(&[*surname, *given])
        }
        _ => false,
    };
    if is_character {
        folded.retain(|c| !matches!(c, '(' | ')'));
    }
    folded
}

/// Returns whether the characters can be the start of a real name. False for a kinship term (儿子), a placeholder (无名) or a name
/// with a title (王氏). Bracketed text after those is a remark, and not the pinyin of a missing character.
fn is_name(chars: &[char]) -> bool {
    let text: String = chars.iter().collect();
    !is_relation(&text) && nameless(&text).is_none() && without_title(chars).len() == chars.len()
}

/// Returns the syllable ID if two or more Latin letters spell exactly one pinyin syllable, otherwise `None`. A single letter
/// numbers twins or namesakes instead.
fn syllable(letters: &[char]) -> Option<u16> {
    if letters.len() < 2 || !letters.iter().all(|c| c.is_ascii_alphabetic() || *c == ' ') {
        return None;
    }
    match characters::syllables(&letters.iter().collect::<String>()).as_slice() {
        [sound] if is_pinyin(*sound) => Some(*sound),
        _ => None,
    }
}

fn may_be_read(c: char, sound: u16) -> bool {
    characters::sound(c, true) == sound || characters::sound(c, false) == sound || characters::has_other_sound(c, sound)
}

/// Splits a normalised name into (characters, their syllable IDs, bit mask of the positions followed by a middle dot). A
/// character typed in pinyin becomes a placeholder with a known syllable.
pub(super) fn characters_and_sounds(folded: &[char]) -> (SmallVec<char, 4>, SmallVec<u16, 8>, u32) {
    let (mut chars, mut sounds, mut ends) = (SmallVec::new(), SmallVec::new(), 0);
    let mut at = 0;
    while at < folded.len() && chars.len() < LONGEST {
        let run = folded[at..].iter().take_while(|c| c.is_ascii_alphabetic()).count();
        // In some hospitals 王丽B means her baby, so the B is not a syllable.
        if run > 0 && (chars.len() < 2 || folded[at..] != ['B']) {
            let text: String = folded[at..at + run].iter().collect();
            let syllables = characters::syllables(&text);
            if chars.len() > 1 && repeats_name(&sounds, &folded[at..]) {
                break;
            }
            let known = |sound: u16| if is_pinyin(sound) { sound } else { UNREAD };
            for sound in syllables {
                chars.push(WILD);
                sounds.push(known(sound));
            }
            at += run;
            // Skip the tone digit in 李MIN2慧. If it is an ordinal, the marks have it.
            let is_mixed = chars.first().is_some_and(|c| *c != WILD);
            let is_pinyin_run = run > 1 && sounds.last().is_some_and(|sound| *sound != UNREAD);
            at += usize::from(is_mixed && is_pinyin_run && folded.get(at).is_some_and(|c| TONES.contains(c)));
            continue;
        }
        // In 王某英, 某 masks a character.
        match if folded[at] == '某' { WILD } else { folded[at] } {
            ' ' => {}
            '·' if chars.is_empty() => {}
            '·' => ends |= 1 << (chars.len() - 1),
            // A lost character leaves one placeholder per byte. Collapse them.
            WILD if chars.last() == Some(&WILD) && sounds.last() == Some(&UNREAD) => {}
            WILD => {
                chars.push(WILD);
                sounds.push(UNREAD);
            }
            c => {
                sounds.push(characters::sound(c, chars.is_empty()));
                chars.push(c);
            }
        }
        at += 1;
    }
    chars.truncate(LONGEST);
    sounds.truncate(LONGEST);
    // Ignore a trailing dot.
    let inner = 1_u32.checked_shl(u32::try_from(chars.len().saturating_sub(1)).unwrap_or(0)).map_or(u32::MAX, |end| end - 1);
    (chars, sounds, ends & inner)
}

/// Returns whether `rest`, the Latin letters after a Chinese name with the syllable IDs `sounds`, only repeats that name, as in
/// 张伟 ZHANG WEI or 金民俊 KIM MINJUN.
fn repeats_name(sounds: &[u16], rest: &[char]) -> bool {
    if !rest.iter().all(|c| c.is_ascii_alphabetic() || matches!(c, ' ' | '·')) {
        return false;
    }
    let text: String = rest.iter().collect();
    let spelt: Vec<u16> = text.split([' ', '·']).flat_map(characters::syllables).collect();
    let is_foreign = spelt.first().is_some_and(|sound| !is_pinyin(*sound)) && text.len() > 3;
    is_foreign || (spelt.len() > 1 && sounds.first() == spelt.first())
}

/// Puts a sex that follows a name in brackets, rewriting `王丽华 女` and `王丽华/女` as `王丽华(女)`. Returns `None` if there is none, or
/// if all characters are spaced, as in `王 亚 男`.
pub(super) fn with_sex_in_brackets(text: &str) -> Option<String> {
    let spaced = text.strip_suffix(['男', '女'])?;
    let name = spaced.trim_end_matches(|c: char| c.is_whitespace() || "/／,，、".contains(c));
    let is_whole = name.len() < spaced.len() && name.chars().nth(1).is_some() && !name.contains(char::is_whitespace);
    (is_whole && !name.ends_with('之')).then(|| format!("{name}({})", &text[spaced.len()..]))
}

/// Replaces 口 with a placeholder, because clerks type it for the box that a screen shows for a rare character. It is kept in
/// a surname such as 山口.
pub(super) fn replace_box_characters(mut folded: Vec<char>) -> Vec<char> {
    for at in 1..folded.len().min(3) {
        let is_surname = || at == 1 && (folded.len() > 3 || BEFORE_KOU.contains(folded[0]));
        if matches!(folded[at], '口' | '囗') && !is_surname() {
            folded[at] = WILD;
        }
    }
    folded
}

/// Normalises dot variants to `·` before NFKC turns them into other characters.
pub(super) fn dotted(c: char) -> char {
    if is_dot(c) { '·' } else { c }
}

/// Normalises the characters of a name: upper case, simplified characters, and all brackets as `(` and `)`. Spaces are kept
/// only after Latin letters, and dots only between characters.
pub(super) fn fold(chars: impl Iterator<Item = char>) -> Vec<char> {
    let mut out: Vec<char> = Vec::with_capacity(8);
    for c in chars {
        match c {
            // In a name this is qián, not the traditional form of 干.
            '乾' => out.push(c),
            '\u{3400}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}' | '〇' => out.push(characters::simplify(c)),
            '?'
            | '*'
            | '×'
            | '_'
            | '〓'
            | '\u{fffd}'
            | '\u{25a0}'..='\u{25a3}'
            | '\u{25ab}'
            | '\u{25af}'
            | '\u{25cb}'
            | '\u{25cf}'
            | '\u{2b1c}' => {
                out.push(WILD);
            }
            '(' | '[' | '{' | '<' | '【' | '〔' | '〈' | '《' | '「' | '『' | '〖' => out.push('('),
            ')' | ']' | '}' | '>' | '】' | '〕' | '〉' | '》' | '」' | '』' | '〗' => out.push(')'),
            // Keep a separator, or 母:王丽 would be a person with the surname 母.
            ':' if matches!(out.as_slice(), ['母' | '父' | '婴'] | ['妈', '妈'] | ['爸', '爸'] | ['宝', '宝']) => {
                out.push('·')
            }
            c if c.is_ascii_alphabetic() => out.push(c.to_ascii_uppercase()),
            '\u{c0}'..='\u{24f}' | '\u{1e00}'..='\u{1eff}' => out.extend(without_marks(c)),
            c if is_dot(c)
                || matches!(c, '.' | '。' | '-' | '—' | '/' | '、') && !out.last().is_some_and(char::is_ascii_alphabetic) =>
            {
                out.push('·');
            }
            c if c.is_whitespace() || matches!(c, '.' | ',' | '-' | '/' | '\'') => {
                out.extend(out.last().is_some_and(char::is_ascii_alphabetic).then_some(' '));
            }
            c if private_use::is_private(c) => match private_use::standard(c) {
                known if known != c => out.push(characters::simplify(known)),
                _ => out.push(WILD),
            },
            c if c.is_alphanumeric() => out.extend(c.to_uppercase()),
            _ => {}
        }
    }
    out
}

/// Strips diacritics and tone marks from a letter, as in a passport's machine-readable zone.
fn without_marks(c: char) -> impl Iterator<Item = char> {
    let plain = |c: char| match c {
        'Đ' | 'Ð' => 'D',
        'Ł' => 'L',
        'Ø' => 'O',
        c => c,
    };
    c.to_uppercase().nfd().map(plain).filter(char::is_ascii_alphabetic)
}

#[cfg(test)]
mod tests {
    use super::super::Name;

    #[test]
    fn separate_sex_is_read_like_a_bracketed_one() {
        for text in ["王丽华 女", "王丽华/女", "王丽华，女", "王丽华\u{3000}女"] {
            assert_eq!(Name::read(text), Name::read("王丽华(女)"), "{text}");
        }
        assert_eq!(Name::read("王丽华之 女"), Name::read("王丽华之女"));
        assert_eq!([Name::read("王 亚 男"), Name::read("王\u{3000}男")], [Name::read("王亚男"), Name::read("王男")]);
    }

    #[test]
    fn kou_is_read_as_a_missing_character() {
        for (typed, shown) in [("赵玉口", "赵玉□"), ("赵口强", "赵□强"), ("赵囗", "赵□")] {
            assert_eq!(Name::read(typed), Name::read(shown), "{typed}");
        }
        assert!(["山口智", "田口百惠"].iter().all(|name| !Name::read(name).unwrap().is_partial()));
    }
}
