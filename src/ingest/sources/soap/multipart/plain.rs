//! Charset handling for SOAP envelopes that are not multipart, which old services write in GBK.

use std::borrow::Cow;

use super::parameter;
use errors::Fault;
use formats::{bom, charset::Charset, xml};

/// Converts an envelope to UTF-8 and drops its XML declaration, if the header or the declaration says GBK. Other envelopes
/// are returned unchanged.
///
/// # Errors
/// The same as [`xml::as_text`].
pub(super) fn to_utf8<'a>(content_type: &str, bytes: &'a [u8]) -> Result<Cow<'a, [u8]>, Fault> {
    let (declared, rest) = declaration(bytes).unwrap_or((None, bytes));
    let is_gbk = |name: Option<&str>| name.is_some() && Charset::from_name(name) == Ok(Charset::Gb18030);
    let has_bom = bom::detect_utf16(bytes).is_some() || bytes.starts_with(bom::UTF8);
    if has_bom || !(is_gbk(declared) || is_gbk(parameter(content_type, "charset"))) {
        return Ok(Cow::Borrowed(bytes));
    }
    // GBK that happens to be valid UTF-8 decodes to Greek, Hebrew and the like, and rarely to only `·`, `é` or Korean.
    let declares_utf8 = Charset::from_name(declared) == Ok(Charset::Utf8);
    let is_likely = |text: &str| declares_utf8 || !text.contains(|c: char| ('\u{100}'..'\u{800}').contains(&c));
    if has_chinese_in_utf8(rest) || (!is_gbk(declared) && std::str::from_utf8(rest).is_ok_and(is_likely)) {
        return Ok(Cow::Borrowed(rest));
    }
    Ok(Cow::Owned(xml::as_text(rest, Charset::Gb18030)?.into_owned().into_bytes()))
}

/// Returns the charset named in the XML declaration, if any, and the bytes after the declaration. Returns `None` if there is no
/// declaration.
fn declaration(bytes: &[u8]) -> Option<(Option<&str>, &[u8])> {
    let rest = bytes.trim_ascii_start().strip_prefix(b"<?xml")?;
    let end = memchr::memmem::find(rest, b"?>")?;
    let inner = std::str::from_utf8(&rest[..end]).ok()?;
    Some((inner.split_once("encoding").and_then(|(_, value)| value.split(['"', '\'']).nth(1)), &rest[end + 2..]))
}

/// Returns whether the bytes have more UTF-8 ideographs than invalid sequences, so that one damaged character does not
/// decide.
///
/// This check is needed because servers send one header for everything, and UTF-8 decodes as GBK nonsense without an error.
fn has_chinese_in_utf8(bytes: &[u8]) -> bool {
    let (mut ideographs, mut invalid) = (0, 0);
    for chunk in bytes.utf8_chunks() {
        ideographs += chunk.valid().chars().filter(|c| ('\u{4e00}'..='\u{9fff}').contains(c)).count();
        invalid += usize::from(!chunk.invalid().is_empty());
    }
    ideographs > invalid
}

#[cfg(test)]
mod tests {
    use encoding_rs::GBK;

    use super::*;

    fn read(charset: &str, bytes: &[u8]) -> Vec<u8> {
        to_utf8(&format!("text/xml; {charset}"), bytes).unwrap().into_owned()
    }

    /// The GBK bytes of the second name are also valid UTF-8.
    #[test]
    fn gbk_is_detected_from_the_header_or_the_declaration() {
        for text in ["<r>王建国</r>", "<r>郑伟</r>"] {
            let declared = format!("<?xml version=\"1.0\" encoding = 'gb2312'?>{text}");
            for (charset, response) in [("charset=\"GBK\"", text), ("", declared.as_str()), ("charset=utf-8", declared.as_str())]
            {
                assert_eq!(read(charset, &GBK.encode(response).0), text.as_bytes(), "{charset} {response}");
            }
        }
        let mislabelled = GBK.encode("<?xml version='1.0' encoding='UTF-8'?><r>王建国</r>").0;
        assert_eq!(read("charset=GBK", &mislabelled), "<r>王建国</r>".as_bytes());
    }

    #[test]
    fn declaration_is_found_after_blanks() {
        let response = GBK.encode("\r\n\r\n<?xml version='1.0' encoding='GBK'?><r>王建国</r>").0;
        assert_eq!(read("", &response), "<r>王建国</r>".as_bytes());
    }

    #[test]
    fn utf_8_is_unchanged_despite_a_gbk_header() {
        let damaged = ["<r>王建国".as_bytes(), &b"\xe5\xbc</r>"[..]].concat();
        for bytes in ["<r>王建国</r>".as_bytes(), "\u{feff}<r/>".as_bytes(), damaged.as_slice()] {
            assert_eq!(read("charset=GBK", bytes), bytes);
        }
        for text in ["<r>A·B é</r>", "<r>김철수</r>", "<r>１２</r>"] {
            assert_eq!(read("charset=GBK", text.as_bytes()), text.as_bytes());
        }
        assert_eq!(read("charset=GBK", "<?xml version='1.0' encoding='UTF-8'?><r>é</r>".as_bytes()), "<r>é</r>".as_bytes());
    }
}
