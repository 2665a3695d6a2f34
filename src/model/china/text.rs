//! Unicode normalisation and masking of names and other text.

use std::borrow::Cow;

use unicode_normalization::{IsNormalized, UnicodeNormalization, is_nfkc_quick};

use super::private_use::{is_private, standard};

/// The middle dot of names, U+00B7.
const MIDDLE_DOT: char = '\u{b7}';

/// Normalises a name or short label: applies NFKC, removes all whitespace, unifies middle dots to U+00B7, and maps radicals and private
/// use characters to standard ones. Not for sentences, whose words it would join.
pub fn nfkc(text: &str) -> Cow<'_, str> {
    let plain =
        !text.chars().any(|c| c.is_whitespace() || is_dot(c) || is_invisible(c) || is_private(c) || is_radical(c) || c == '.');
    if plain && is_nfkc_quick(text.chars()) == IsNormalized::Yes {
        return Cow::Borrowed(text);
    }
    let normalised: String = text
        .chars()
        .map(|c| if is_dot(c) { MIDDLE_DOT } else { standard(without_radical(c)) })
        .nfkc()
        .filter(|c| !c.is_whitespace() && !is_invisible(*c))
        // Recompose, because removing a space may put an accent next to a letter.
        .nfc()
        .collect();
    Cow::Owned(dots_between_names(&normalised))
}

/// Replaces a full stop between two ideographs with the middle dot (`阿不都.热合曼`).
fn dots_between_names(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut previous = ' ';
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        let between = c == '.' && is_ideograph(previous) && chars.peek().copied().is_some_and(is_ideograph);
        out.push(if between { MIDDLE_DOT } else { c });
        previous = c;
    }
    out
}

/// Returns whether the text is empty or contains only whitespace, NUL and zero-width characters.
pub fn is_blank(text: &str) -> bool {
    text.chars().all(|c| c.is_whitespace() || c == '\0' || is_invisible(c))
}

/// Returns whether a character is invisible and has no width: direction marks (which phones put around numbers), soft
/// hyphens, joiners, variation selectors and NUL.
///
/// [`nfkc`] and [`is_blank`] handle only a subset. That subset must not grow, because mapping scripts build keys with both.
pub fn is_non_printing(c: char) -> bool {
    is_invisible(c)
        || matches!(
            c,
            '\0' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{202a}'..='\u{202e}' | '\u{2061}'..='\u{206f}' | '\u{fe00}'..='\u{fe0f}'
        )
        || matches!(c, '\u{e0100}'..='\u{e01ef}')
}

/// CJK radicals that PDF files substitute for the matching characters in the second string. Unlike Kangxi radicals, NFKC does
/// not convert them.
const RADICALS: [&str; 2] =
    ["⺠⻄⻅⻆⻉⻋⻓⻔⻘⻙⻚⻛⻜⻝⻢⻣⻤⻥⻦⻨⻩⻬⻮⻰", "民西见角贝车长门青韦页风飞食马骨鬼鱼鸟麦黄齐齿龙"];

/// Removes invisible characters ([`is_non_printing`]) from pasted text and replaces look-alike radicals. For searching and
/// comparing, never for building keys.
pub fn visible_text(text: &str) -> String {
    text.chars().filter(|c| !is_non_printing(*c)).map(without_radical).collect()
}

fn is_radical(c: char) -> bool {
    matches!(c, '\u{2e80}'..='\u{2eff}')
}

fn without_radical(c: char) -> char {
    let mut pairs = RADICALS[0].chars().zip(RADICALS[1].chars()).take_while(|_| is_radical(c));
    pairs.find(|(radical, _)| *radical == c).map_or(c, |(_, character)| character)
}

/// Normalises a name for comparison: removes whitespace and invisible characters, applies NFKC, and unifies middle dots and
/// look-alike radicals.
pub fn comparison_form(name: &str) -> String {
    nfkc(&visible_text(name)).into_owned()
}

/// Returns whether a spreadsheet would evaluate this text as a formula.
pub fn is_formula(text: &str) -> bool {
    text.starts_with(['=', '+', '-', '@', '\t', '\r'])
}

/// Returns whether a spreadsheet would misread a CSV value as a formula or a date, or drop its leading or trailing digits.
pub fn is_misread(text: &str) -> bool {
    // A spreadsheet shows longer numbers in scientific notation.
    const MAX_EXACT_DIGITS: usize = 11;
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let numeric = digits > 0 && text.bytes().all(|byte| byte.is_ascii_digit() || b" ./eE".contains(&byte));
    let padded = text.len() > 1 && text.starts_with('0') && !text.starts_with("0.");
    // A spreadsheet would turn 24:00 into the next day.
    is_formula(text)
        || text.ends_with(" 24:00")
        || numeric && (padded || digits > MAX_EXACT_DIGITS || text.contains(['/', 'e', 'E']))
}

/// Masks a value for display: `220105********0042`, `138****5678`, `张*`.
pub fn mask(text: &str) -> String {
    let (head, tail) = match text.chars().count() {
        0 | 1 => (0, 0),
        2..=6 => (1, 0),
        7..=10 => (2, 2),
        11..=14 => (3, 4),
        _ => (6, 4),
    };
    starred(text, head, tail)
}

fn starred(text: &str, head: usize, tail: usize) -> String {
    let count = text.chars().count();
    text.chars().enumerate().map(|(index, c)| if index < head || index + tail >= count { c } else { '*' }).collect()
}

/// Masks `text`, the value of the person field named `field`, for console pages and CLI output. A birth date is masked
/// entirely, because it is the only part that a masked ID number hides.
pub fn mask_field(field: &str, text: &str) -> String {
    match field {
        "birth_date" => starred(text, 0, 0),
        // A 15-digit number has no check digit, so its last four digits overlap the birth date.
        "id_number" if text.len() == 15 => starred(text, 6, 3),
        _ => mask(text),
    }
}

/// Returns the half-width form of a full-width character. Other characters are unchanged.
pub fn half_width(c: char) -> char {
    match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c),
        '\u{3000}' => ' ',
        c => c,
    }
}

/// Normalises a code or number to half-width upper case without spaces. Stops after `limit + 1` characters, so huge input is
/// cheap and still detectably too long.
pub fn compact_upper(text: &str, limit: usize) -> String {
    if text.len() <= limit && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        return text.to_ascii_uppercase();
    }
    text.chars().map(half_width).filter(|c| !c.is_whitespace()).map(|c| c.to_ascii_uppercase()).take(limit + 1).collect()
}

/// Strips the leading apostrophe that marks a number as text in a spreadsheet. It stays in the cell when pasted or typed with
/// a Chinese input method.
pub fn without_apostrophe(number: &str) -> &str {
    number.trim_start().trim_start_matches(['\'', '‘', '’', '＇'])
}

/// The most common Chinese surnames, which cover nearly everybody.
pub const SURNAMES: &str = "王李张刘陈杨赵黄周吴徐孙胡朱高林何郭马罗梁宋郑谢韩唐冯于董萧程曹袁邓许傅沈曾彭吕苏卢蒋蔡贾丁魏薛叶阎余潘杜戴夏钟汪田任姜范方石姚谭廖邹熊金陆郝孔白崔康毛邱秦江史顾侯邵孟龙万段雷钱汤尹黎易常武乔贺赖龚文朴";

/// Returns whether `c` is a Chinese character, of the basic set or an extension.
pub fn is_ideograph(c: char) -> bool {
    matches!(c, '\u{3400}'..='\u{4dbf}' | '\u{4e00}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'..='\u{3ffff}' | '〇')
}

/// Returns whether a character is a variant of the middle dot used in names.
pub fn is_dot(c: char) -> bool {
    matches!(
        c,
        '\u{b7}'
            | '\u{387}'
            | '\u{1427}'
            | '\u{16eb}'
            | '\u{2022}'
            | '\u{2024}'
            | '\u{2027}'
            | '\u{2218}'
            | '\u{2219}'
            | '\u{22c5}'
            | '\u{2e31}'
            | '\u{2e33}'
            | '\u{30fb}'
            | '\u{a78f}'
            | '\u{ff0e}'
            | '\u{ff65}'
    )
}

fn is_invisible(c: char) -> bool {
    matches!(c, '\u{200b}'..='\u{200f}' | '\u{feff}' | '\u{2060}')
}

/// Parses yes or no as forms and exports write it (`1`, `Y`, `是`, …), ignoring case and character width. An empty string means
/// no, and unknown text gives `None`.
pub fn yes_or_no(said: &str) -> Option<bool> {
    match compact_upper(said, 8).as_str() {
        "1" | "1.0" | "TRUE" | "T" | "YES" | "Y" | "是" => Some(true),
        "" | "0" | "0.0" | "FALSE" | "F" | "NO" | "N" | "否" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nfkc_normalises_names() {
        let cases = [
            ("金哲洙", "金哲洙"),
            (" 金　哲 洙 ", "金哲洙"),
            ("阿不都•热合曼", "阿不都·热合曼"),
            ("阿不都．热合曼", "阿不都·热合曼"),
            ("阿不都・热合曼", "阿不都·热合曼"),
            ("阿不都.热合曼", "阿不都·热合曼"),
            ("Ａｂ１.5", "Ab1.5"),
            ("\u{feff}李\u{200b}明", "李明"),
            ("阿不都\u{2e31}热合曼", "阿不都·热合曼"),
            ("𠮷田", "𠮷田"),
            ("李\u{e863}", "李䶮"),
            ("c´", "ć"),
            ("", ""),
        ];
        for (from, to) in cases {
            assert_eq!(nfkc(from), to);
            assert_eq!(nfkc(to), to, "normalisation is idempotent");
        }
    }

    /// `19******01` next to `220171********0053` would reveal the century and the day.
    #[test]
    fn masked_fields_together_do_not_reveal_an_identity_number() {
        for (field, text, shown) in [
            ("id_number", "220171197001010053", "220171********0053"),
            ("birth_date", "1970-01-01", "**********"),
            ("id_number", "220171800315004", "220171******004"),
            ("name", "张三", "张*"),
        ] {
            assert_eq!(mask_field(field, text), shown, "{field}");
        }
    }

    #[test]
    fn masks_values_by_length() {
        let cases = [
            ("220105198003150042", "220105********0042"),
            ("13844012345", "138****2345"),
            ("张三", "张*"),
            ("王", "*"),
            ("", ""),
            ("12345678", "12****78"),
        ];
        for (from, to) in cases {
            assert_eq!(mask(from), to);
        }
    }

    #[test]
    fn detects_blank_text() {
        assert!(is_blank("") && is_blank(" \u{3000}\t") && is_blank("\0\0") && !is_blank(" 0"));
    }

    /// A leading full-width space only forces the slow path.
    #[test]
    fn ascii_fast_path_matches_the_slow_path() {
        for c in '\0'..='\u{7f}' {
            for limit in 0..5 {
                let text = format!("a{c}1");
                assert_eq!(compact_upper(&text, limit), compact_upper(&format!("\u{3000}{text}"), limit), "{c:?} {limit}");
            }
        }
    }

    #[test]
    fn compact_is_bounded() {
        assert_eq!(compact_upper("１１ x", 18), "11X");
        assert_eq!(compact_upper(&"9".repeat(1_000_000), 18).len(), 19);
    }

    #[test]
    fn comparison_form_cleans_pasted_names_but_nfkc_does_not() {
        for name in ["\u{202d}马玉龙\u{202c}", "马\u{ad}玉\u{fe00}龙\0", "马玉\u{e0100}龙"] {
            assert_eq!(comparison_form(name), "马玉龙");
            assert_ne!(nfkc(name), "马玉龙", "stored keys depend on `nfkc`");
        }
        assert_eq!(nfkc("\u{2ee2}\u{2f5f}\u{2ef0}"), "马玉龙");
        assert_eq!(RADICALS[0].chars().count(), RADICALS[1].chars().count());
    }
}
