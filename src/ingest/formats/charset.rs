//! Decodes legacy files in GB18030 (a superset of GBK and GB2312) or UTF-8, and detects a wrongly declared charset.

use std::borrow::Cow;

use encoding_rs::{Decoder, DecoderResult, GB18030, UTF_8};

use super::{ENCODING, NUL, options};
use errors::Fault;

/// The character encoding of a source file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Charset {
    /// GB 18030; GBK files are read by it too, as the WHATWG encoding standard does.
    Gb18030,
    Utf8,
}

impl Charset {
    /// Parses the `encoding` option. The default is `gb18030`, which nearly all files of the legacy systems use.
    pub fn from_name(name: Option<&str>) -> Result<Self, Fault> {
        match name.map(str::to_ascii_lowercase).as_deref() {
            None | Some("gb18030" | "gbk" | "gb2312" | "cp936") => Ok(Self::Gb18030),
            Some("utf-8" | "utf8") => Ok(Self::Utf8),
            Some(other) => {
                Err(options::invalid_option("encoding", format!("unknown charset `{other}`"))
                    .expected("`GB18030`, `GBK` or `UTF-8`"))
            }
        }
    }

    /// Decodes `bytes`. Returns a row error if they are not valid in this charset or contain U+0000.
    pub fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>, Fault> {
        let text = self.text(bytes)?;
        if memchr::memchr(0, bytes).is_some() { Err(nul_error()) } else { Ok(text) }
    }

    /// Like [`Self::decode`], but allows U+0000.
    #[inline]
    pub fn text(self, bytes: &[u8]) -> Result<Cow<'_, str>, Fault> {
        let encoding = if self == Self::Utf8 { UTF_8 } else { GB18030 };
        // Most fields are ASCII, which needs no table.
        let plain = if bytes.is_ascii() { std::str::from_utf8(bytes).ok().map(Cow::Borrowed) } else { None };
        let Some(text) = plain.or_else(|| encoding.decode_without_bom_handling_and_without_replacement(bytes)) else {
            return Err(self.invalid_bytes_error(bytes));
        };
        Ok(text)
    }

    fn invalid_bytes_error(self, bytes: &[u8]) -> Fault {
        let other = if self == Self::Utf8 { Self::Gb18030 } else { Self::Utf8 };
        let fault = Fault::new(ENCODING, format!("the bytes are not valid {}", self.name())).expected(self.name());
        if other.can_decode(bytes) {
            return fault.hint(format!("they are valid {}: check `encoding`", other.name()));
        }
        fault.hint("the row is damaged, ask the sender to resend it")
    }

    fn can_decode(self, bytes: &[u8]) -> bool {
        let encoding = if self == Self::Utf8 { UTF_8 } else { GB18030 };
        encoding.decode_without_bom_handling_and_without_replacement(bytes).is_some()
    }

    pub fn name(self) -> &'static str {
        if self == Self::Utf8 { "UTF-8" } else { "GB18030" }
    }

    /// Drops a partial character at the end of a fixed-width field. The flag is true if bytes were dropped.
    pub fn trim_partial_char(self, bytes: &[u8]) -> (&[u8], bool) {
        if bytes.is_ascii() {
            return (bytes, false);
        }
        let whole = match self {
            Self::Utf8 => match std::str::from_utf8(bytes) {
                Err(error) if error.error_len().is_none() => error.valid_up_to(),
                _ => bytes.len(),
            },
            Self::Gb18030 => complete_gb18030_len(bytes),
        };
        (&bytes[..whole], whole < bytes.len())
    }
}

/// Builds the error for a row that contains U+0000.
pub(super) fn nul_error() -> Fault {
    Fault::new(NUL, "the row contains the character U+0000")
        .hint("the file may be damaged, binary, or UTF-16 without a byte order mark")
}

/// Decodes a chunk of a stream and appends it to `out` as UTF-8. Each malformed sequence is replaced with `replacement`. `last`
/// marks the final chunk.
pub fn decode_piece(decoder: &mut Decoder, bytes: &[u8], last: bool, replacement: &[u8], out: &mut Vec<u8>) {
    let mut from = 0;
    loop {
        let rest = &bytes[from..];
        let capacity = decoder.max_utf8_buffer_length_without_replacement(rest.len()).unwrap_or(3 * rest.len()) + 8;
        let start = out.len();
        out.resize(start + capacity, 0);
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(rest, &mut out[start..], last);
        out.truncate(start + written);
        from += read;
        match result {
            DecoderResult::InputEmpty => return,
            DecoderResult::OutputFull => {}
            DecoderResult::Malformed(..) => out.extend_from_slice(replacement),
        }
    }
}

/// Returns the length of the longest prefix that does not end inside a two- or four-byte GB18030 character.
fn complete_gb18030_len(bytes: &[u8]) -> usize {
    let mut at = 0;
    while at < bytes.len() {
        let width = match (bytes[at], bytes.get(at + 1)) {
            (0x81..=0xfe, Some(0x30..=0x39)) => 4,
            (0x81..=0xfe, _) => 2,
            _ => 1,
        };
        if at + width > bytes.len() {
            return at;
        }
        at += width;
    }
    at
}

/// Detects that a whole file is in a different charset than the declared one.
///
/// GB18030 read as UTF-8 fails at once, but UTF-8 read as GB18030 often decodes to nonsense. A row counts as UTF-8 if its
/// non-ASCII bytes are valid UTF-8 and contain only ideographs and full-width punctuation. GB18030 text with such bytes would
/// consist of rare characters only.
///
/// A file is rejected if every non-ASCII row is in the other charset. Individual rows are left to the mapping script
/// (`mojibake_repair`).
#[derive(Debug, Default)]
pub struct CharsetDetector {
    non_ascii_rows: u64,
    mismatched_rows: u64,
    first_mismatch: u64,
}

impl CharsetDetector {
    pub fn observe_row(&mut self, charset: Charset, number: u64, bytes: &[u8]) {
        // One row in the declared charset settles it.
        if self.mismatched_rows < self.non_ascii_rows || bytes.is_ascii() {
            return;
        }
        let is_mismatch = match charset {
            Charset::Utf8 => !Charset::Utf8.can_decode(bytes) && Charset::Gb18030.can_decode(bytes),
            Charset::Gb18030 => is_chinese_utf8(bytes),
        };
        self.non_ascii_rows += u64::from(is_mismatch || charset == Charset::Utf8 || !is_ambiguous_utf8(bytes));
        if is_mismatch {
            self.mismatched_rows += 1;
            if self.first_mismatch == 0 {
                self.first_mismatch = number;
            }
        }
    }

    /// Returns an error for the whole file if every non-ASCII row looks like UTF-8 although `charset` declares GB18030, or the
    /// reverse. Otherwise returns `None`.
    pub fn mismatch_error(&self, charset: Charset) -> Option<Fault> {
        if self.mismatched_rows == 0 || self.mismatched_rows < self.non_ascii_rows {
            return None;
        }
        let real = if charset == Charset::Utf8 { "GB18030" } else { "UTF-8" };
        let fault = Fault::new(ENCODING, format!("the file is declared {} but all its Chinese text is {real}", charset.name()));
        Some(
            fault
                .at_row(self.first_mismatch)
                .expected(charset.name())
                .hint(format!("set `encoding = \"{real}\"` for this object")),
        )
    }
}

/// Returns whether the bytes are valid UTF-8 with at least one ideograph, and otherwise only ASCII and CJK punctuation.
/// U+00B7 alone is no evidence, because its bytes are 路 in GBK.
fn is_chinese_utf8(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let ideograph = |c: char| matches!(c, '\u{4e00}'..='\u{9fff}');
    let mark = |c: char| matches!(c, '\u{3000}'..='\u{303f}' | '\u{ff00}'..='\u{ff5e}' | '\u{b7}' | '\u{feff}');
    text.chars().any(ideograph) && text.chars().all(|c| c.is_ascii() || ideograph(c) || mark(c))
}

/// Returns whether the bytes look like UTF-8 with quotation marks, dashes, rare characters or a truncated end. Such a row is
/// no evidence for either charset.
fn is_ambiguous_utf8(bytes: &[u8]) -> bool {
    let (whole, is_cut) = Charset::Utf8.trim_partial_char(bytes.trim_ascii_end());
    std::str::from_utf8(whole).is_ok_and(|text| is_cut || text.chars().any(|c| c.len_utf8() > 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn four_byte_characters_are_read() {
        // U+3400 and U+20000 need four bytes in GB 18030.
        let (bytes, ..) = GB18030.encode("㐀𠀀张");
        assert_eq!(bytes.len(), 10);
        assert_eq!(Charset::Gb18030.decode(&bytes).unwrap(), "㐀𠀀张");
    }

    #[test]
    fn wrong_declared_charset_is_detected() {
        let (gb, ..) = GB18030.encode("张三丰");
        let fault = Charset::Utf8.decode(&gb).unwrap_err();
        assert_eq!(fault.code, ENCODING);
        assert!(fault.hint.unwrap().contains("GB18030"));
        let mut detector = CharsetDetector::default();
        detector.observe_row(Charset::Gb18030, 1, b"a,b");
        detector.observe_row(Charset::Gb18030, 2, "李四,吉林".as_bytes());
        for row in ["“五保”户".as_bytes(), "刘䶮".as_bytes(), "—".as_bytes(), &"长春市".as_bytes()[..8], &"男".as_bytes()[..2]]
        {
            detector.observe_row(Charset::Gb18030, 3, row);
        }
        assert_eq!(detector.mismatch_error(Charset::Gb18030).unwrap().place.row, Some(2));
        detector.observe_row(Charset::Gb18030, 3, &gb);
        detector.observe_row(Charset::Gb18030, 4, "李四,吉林".as_bytes());
        assert_eq!(detector.mismatch_error(Charset::Gb18030), None);
    }

    #[test]
    fn common_gb18030_text_is_not_detected_as_utf8() {
        for text in ["路", "张", "吉林省长春市", "联通", "一"] {
            let mut detector = CharsetDetector::default();
            detector.observe_row(Charset::Gb18030, 1, &GB18030.encode(text).0);
            assert_eq!(detector.mismatch_error(Charset::Gb18030), None, "{text}");
        }
    }

    #[test]
    fn nul_is_rejected() {
        assert_eq!(Charset::Gb18030.decode(b"a\0b").unwrap_err().code, NUL);
    }

    #[test]
    fn partial_character_is_trimmed() {
        for (text, keep) in [("张三", 3), ("张三", 1), ("a㐀", 2), ("a㐀", 3), ("a㐀", 4)] {
            let (bytes, ..) = GB18030.encode(text);
            let (whole, cut) = Charset::Gb18030.trim_partial_char(&bytes[..keep]);
            assert!(cut && text.starts_with(&*Charset::Gb18030.decode(whole).unwrap()), "{text} {keep}");
        }
        assert_eq!(Charset::Utf8.trim_partial_char(&"张三".as_bytes()[..5]), ("张".as_bytes(), true));
        assert_eq!(Charset::Gb18030.trim_partial_char(b"ab "), (&b"ab "[..], false));
    }
}
