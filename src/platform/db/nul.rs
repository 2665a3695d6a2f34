//! Replaces U+0000, which PostgreSQL cannot store, with U+FFFD.

use std::borrow::Cow;

pub(super) fn without_nul(text: &str) -> Cow<'_, str> {
    if memchr::memchr(0, text.as_bytes()).is_some() { Cow::Owned(text.replace('\0', "\u{fffd}")) } else { Cow::Borrowed(text) }
}

/// Replaces the escape `\u0000` in JSON text with U+FFFD.
pub(super) fn escaped_without_nul(json: &str) -> Cow<'_, str> {
    const ESCAPE: &str = "\\u0000";
    if !json.contains(ESCAPE) {
        return Cow::Borrowed(json);
    }
    let mut clean = String::with_capacity(json.len());
    let mut rest = json;
    while let Some(at) = rest.find(ESCAPE) {
        // After an odd number of backslashes, this one is escaped and `u0000` is literal text.
        let backslashes = rest[..at].bytes().rev().take_while(|byte| *byte == b'\\').count();
        clean.push_str(&rest[..at]);
        clean.push_str(if backslashes % 2 == 0 { "\u{fffd}" } else { ESCAPE });
        rest = &rest[at + ESCAPE.len()..];
    }
    clean.push_str(rest);
    Cow::Owned(clean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nul_becomes_the_replacement_character() {
        assert_eq!(without_nul("a\0b"), "a\u{fffd}b");
        for text in ["\0", "a\0", "\\u0000", "\\\0", "\\\\u0000\0", "plain", "\"\0\""] {
            let json = serde_json::json!([text]).to_string();
            let clean: Vec<String> = serde_json::from_str(&escaped_without_nul(&json)).unwrap();
            assert_eq!(clean, [text.replace('\0', "\u{fffd}")], "{json}");
        }
    }
}
