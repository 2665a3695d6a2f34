//! Decodes characters that a system wrote as numeric escapes because its code page lacks them: `&#19886;`, `&#x4DAE;`,
//! `\u4dae`, `U+4DAE`.

use std::borrow::Cow;

/// Escape syntaxes, each as prefix, radix and maximum number of digits.
const FORMS: [(&str, u32, usize); 5] = [("&#x", 16, 5), ("&#X", 16, 5), ("&#", 10, 6), ("\\u", 16, 4), ("U+", 16, 5)];
/// Two UTF-8 replacement characters misread as GBK.
const LOST: &str = "锟斤拷";

/// Decodes numeric escapes, and replaces lost characters with `?`.
pub(super) fn unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains(['#', '\\', '+', '锟']) {
        return Cow::Borrowed(text);
    }
    let text = text.replace("&amp;#", "&#").replace(LOST, "?");
    let (mut units, mut rest) = (Vec::with_capacity(text.len()), text.as_str());
    while let Some(first) = rest.chars().next() {
        let (code, after) = escape(rest).unwrap_or_else(|| (first.into(), &rest[first.len_utf8()..]));
        // A character outside the Basic Multilingual Plane may be written as a surrogate pair.
        match char::from_u32(code) {
            Some(c) => units.extend_from_slice(c.encode_utf16(&mut [0; 2])),
            None => units.push(u16::try_from(code).unwrap_or(0xfffd)),
        }
        rest = after;
    }
    Cow::Owned(String::from_utf16_lossy(&units))
}

/// Replaces underscores between ASCII words with spaces, as in `WANG_FANG`. Next to a Chinese character, a space or another
/// underscore, or at either end, an underscore stands for a hidden character and stays.
pub(super) fn spaced(text: &str) -> Cow<'_, str> {
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|c| c.is_ascii_alphanumeric());
    let is_parted = text.is_ascii() && text.contains('_') && text.trim().split('_').all(is_word);
    if is_parted { Cow::Owned(text.replace('_', " ")) } else { Cow::Borrowed(text) }
}

/// Parses a numeric character escape such as `&#x4DAE;` at the start of `text`. Returns its code point and the rest of the
/// string, or `None` if there is no escape.
fn escape(text: &str) -> Option<(u32, &str)> {
    let (rest, base, max_digits) =
        FORMS.iter().find_map(|(start, base, max_digits)| Some((text.strip_prefix(start)?, *base, *max_digits)))?;
    let (digits, rest) = rest.split_at(rest.chars().take(max_digits).take_while(|c| c.is_digit(base)).count());
    Some((u32::from_str_radix(digits, base).ok()?, rest.strip_prefix(';').unwrap_or(rest)))
}

#[cfg(test)]
mod tests {
    use super::unescaped;

    #[test]
    fn decodes_numeric_escapes() {
        for text in ["李&#19886;", "李&#x4dae;", "李&amp;#19886;", "李&#19886", "李\\u4DAE", "李U+4DAE"] {
            assert_eq!(unescaped(text), "李䶮", "{text}");
        }
        for text in ["张&#134071;生", "张\\ud842\\udfb7生", "张&#55362;&#57271;生"] {
            assert_eq!(unescaped(text), "张𠮷生", "{text}");
        }
        assert_eq!(unescaped("李锟斤拷"), "李?");
        assert_eq!(unescaped("李\\ud842"), "李\u{fffd}");
        assert_eq!(unescaped("王锟 &# C+ \\"), "王锟 &# C+ \\");
    }
}
