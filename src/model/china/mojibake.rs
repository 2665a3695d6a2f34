//! Repairs text that was decoded with the wrong character set.
//!
//! Two mistakes are common in legacy systems: GBK bytes read as latin-1 (`¼ªÁÖÊ¡` for 吉林省), often by MySQL, and UTF-8 bytes
//! read as GBK (`鍚夋灄` for 吉林) or as latin-1. The repair encodes the text back and decodes it correctly. It is accepted only
//! if the result is Chinese and the input is unlikely to be intended.

use std::borrow::Cow;

use encoding_rs::{GB18030, GBK, WINDOWS_1252};

use super::{InvalidValue, private_use::is_private, text::is_ideograph};
use errors::Code;

/// Text was decoded with the wrong character set and cannot be recovered.
pub const MOJIBAKE: Code = Code::new(3107);

/// Surnames whose GBK bytes are also the start of a Chinese character in UTF-8.
const SURNAMES: [char; 6] = ['濮', '宓', '璩', '琚', '骞', '蹇'];

/// Repairs Chinese text that was decoded with the wrong character set, or returns it unchanged if it shows no sign of damage.
/// Fails if it has already lost characters (U+FFFD).
pub fn repair(text: &str) -> Result<Cow<'_, str>, InvalidValue> {
    if text.contains('\u{fffd}') {
        return Err(InvalidValue::new(
            MOJIBAKE,
            "the text lost characters in an earlier conversion",
            "text decoded with the correct character set",
        ));
    }
    let repaired = if looks_like_latin(text) { from_latin(text) } else { from_gbk(text) };
    Ok(repaired.map_or(Cow::Borrowed(text), Cow::Owned))
}

/// Returns whether the text looks like Chinese misread as Latin-1: it has no ideographs, and at least half of its characters
/// are non-ASCII. No European language is written that way.
fn looks_like_latin(text: &str) -> bool {
    let (mut high, mut all) = (0, 0);
    for c in text.chars().filter(|c| !c.is_whitespace()) {
        all += 1;
        if !c.is_ascii() {
            high += 1;
        }
        if is_ideograph(c) {
            return false;
        }
    }
    high >= 2 && high * 2 >= all
}

fn from_latin(text: &str) -> Option<String> {
    let bytes = latin_bytes(text)?;
    match std::str::from_utf8(&bytes) {
        Ok(utf8) if !may_be_gbk(utf8) => {
            // Legacy systems keep rare characters of given names in the private use area.
            let is_plausible = !utf8.starts_with(is_private) && is_chinese(&utf8.replace(is_private, ""));
            return is_plausible.then(|| utf8.to_owned());
        }
        Err(error) if error.error_len().is_none() && is_truncated_utf8(&bytes[..error.valid_up_to()]) => return None,
        _ => {}
    }
    let decoded = GB18030.decode_without_bom_handling_and_without_replacement(&bytes)?;
    is_chinese(&decoded).then(|| decoded.into_owned())
}

/// Returns whether the bytes of `utf8` could really be Chinese text in GBK that happens to be valid UTF-8. For example, the GBK
/// bytes of 郑伟 read as alphabetic letters, and those of 甬江 as one rare ideograph.
///
/// The GBK reading must consist of GB 2312 characters, and not only of rare ones. Otherwise Иван or Arabic text would be
/// converted to Chinese.
fn may_be_gbk(utf8: &str) -> bool {
    let fits = |c: char| {
        matches!(
            c.encode_utf8(&mut [0; 4]).as_bytes(),
            [0xc2..=0xdf, 0xa1..=0xbf] | [_, 0xa1..=0xbf, 0xb0..=0xbf, 0xa1..=0xbf] | [b' ']
        )
    };
    let is_arabic = |c: char| matches!(c, '\u{600}'..='\u{7ff}' | ' ');
    utf8.len() >= 4 && utf8.chars().all(fits) && !utf8.chars().all(is_arabic)
}

/// Returns whether `whole`, the bytes before a cut-off UTF-8 sequence, are valid Chinese text in UTF-8. If so, the value is
/// truncated UTF-8 and must not be read as GBK. Requires two ideographs, because one may be chance.
fn is_truncated_utf8(whole: &[u8]) -> bool {
    std::str::from_utf8(whole).is_ok_and(|utf8| is_chinese(utf8) && utf8.chars().filter(|c| is_ideograph(*c)).count() > 1)
}

/// Encodes text as latin-1 or its superset windows-1252, which MySQL calls latin1. U+0080 to U+00FF map to their own byte
/// value. Returns `None` if a character is in neither.
fn latin_bytes(text: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        if let Ok(byte) = u8::try_from(u32::from(c)) {
            bytes.push(byte);
            continue;
        }
        let mut buffer = [0; 4];
        let (encoded, _, lost) = WINDOWS_1252.encode(c.encode_utf8(&mut buffer));
        if lost || encoded.len() != 1 {
            return None;
        }
        bytes.push(encoded[0]);
    }
    Some(bytes)
}

fn from_gbk(text: &str) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let (bytes, _, lost) = GBK.encode(text);
    // The name 濮洪波 would become 姺鲨. Corrupted text seldom consists only of common characters.
    let is_common = |pair: &[u8]| matches!(pair, [0xb0..=0xf7, 0xa1..=0xfe]);
    let is_name = text.starts_with(SURNAMES) && bytes.len() == 6 && bytes.chunks(2).all(is_common);
    if lost || is_name {
        return None;
    }
    // Correct GBK text is almost never valid UTF-8. When it is, it decodes to non-Chinese characters (联通 gives Greek) or only
    // to the rarest ideographs, which nobody writes alone (甬江, 黏胶).
    let has_usual = |utf8: &str| utf8.chars().any(|c| is_ideograph(c) && c.len_utf8() < 4);
    std::str::from_utf8(&bytes).ok().filter(|utf8| is_chinese(utf8) && has_usual(utf8)).map(str::to_owned)
}

/// Returns whether the text contains ideographs, and otherwise only printable ASCII and Chinese punctuation.
fn is_chinese(text: &str) -> bool {
    let allowed = |c: char| {
        (c.is_ascii() && !c.is_ascii_control())
            || is_ideograph(c)
            || matches!(c, '\u{3000}'..='\u{303f}' | '\u{ff00}'..='\u{ffef}' | '\u{b7}' | '\u{30fb}' | '\u{2014}'..='\u{2026}')
    };
    text.chars().any(is_ideograph) && text.chars().all(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::china::vectors;

    #[test]
    fn repairs_the_double_encoded_test_vector() {
        let all = vectors::all();
        let stored = hex::decode(all["encoding"]["double_encoded"]["stored_utf8_bytes"].as_str().unwrap()).unwrap();
        let stored = String::from_utf8(stored).unwrap();
        assert_eq!(repair(&stored).unwrap(), all["encoding"]["double_encoded"]["text"].as_str().unwrap());
    }

    #[test]
    fn repairs_each_kind_of_wrong_decoding() {
        for text in ["吉林省", "金哲洙", "长春市二道区东站街道", "王喆", "郑伟", "卢芸", "窦开远", "甬江", "救灾棉被200床"]
        {
            let gbk = GBK.encode(text).0.into_owned();
            let latin: String = gbk.iter().map(|byte| char::from(*byte)).collect();
            let cp1252 = WINDOWS_1252.decode_without_bom_handling(&gbk).0.into_owned();
            let utf8_as_latin: String = text.bytes().map(char::from).collect();
            for broken in [latin, cp1252, utf8_as_latin] {
                assert_eq!(repair(&broken).unwrap(), text, "{broken}");
            }
        }
        // UTF-8 read as GBK survives only where the bytes pair up.
        for text in ["吉林", "长春市民", "姜波"] {
            let broken = GBK.decode_without_bom_handling_and_without_replacement(text.as_bytes()).unwrap().into_owned();
            assert_eq!(repair(&broken).unwrap(), text);
        }
    }

    #[test]
    fn leaves_correct_text_unchanged() {
        for text in
            ["", "abc", "吉林省", "联通", "甬江", "黏胶20kg", "José", "Müller", "阿不都·热合曼", "5°", "𠮷田", "10m²", "½"]
        {
            assert_eq!(repair(text).unwrap(), text);
        }
    }

    #[test]
    fn keeps_a_name_whose_gbk_bytes_are_valid_utf8() {
        for name in ["濮洪波", "琚洪波", "宓翠华", "骞存福"] {
            assert_eq!(repair(name).unwrap(), name);
        }
    }

    #[test]
    fn other_scripts_do_not_become_chinese() {
        for text in ["Иван", "بشار", "××"] {
            let broken: String = text.bytes().map(char::from).collect();
            assert_eq!(repair(&broken).unwrap(), broken);
        }
    }

    #[test]
    fn repairs_a_name_with_a_private_use_character() {
        let broken: String = "李\u{e863}华".bytes().map(char::from).collect();
        assert_eq!(repair(&broken).unwrap(), "李\u{e863}华");
    }

    /// As GBK it would decode to 甯呭搷缇 and look repaired.
    #[test]
    fn truncated_utf8_is_not_read_as_gbk() {
        let broken: String = "帅响美".bytes().take(8).map(char::from).collect();
        assert_eq!(repair(&broken).unwrap(), broken);
    }

    #[test]
    fn lost_characters_are_an_error() {
        assert_eq!(repair("吉\u{fffd}省").unwrap_err().code, MOJIBAKE);
    }
}
