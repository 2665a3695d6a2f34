//! Detects the byte order mark (BOM) of a file and transcodes UTF-16 to UTF-8. A BOM overrides the declared charset.
//!
//! Excel saves "Unicode text" as UTF-16 and "CSV UTF-8" with a BOM. Windows editors add one to any file.

use std::{
    borrow::Cow,
    io::{self, Read, Seek, SeekFrom},
};

use encoding_rs::{Decoder, Encoding, UTF_16BE, UTF_16LE};

use super::{
    Input,
    charset::{Charset, decode_piece},
};

pub const UTF8: &[u8] = b"\xef\xbb\xbf";
/// The replacement for malformed UTF-16. It is invalid in UTF-8, so the row that contains it is rejected.
const INVALID_BYTE: &[u8] = b"\xff";
const CHUNK: usize = 32 * 1024;

/// Strips all leading UTF-8 BOMs. .NET's `StreamWriter` writes one, and PHP emits one for each script that was saved with it.
pub fn strip_utf8_bom(mut bytes: &[u8]) -> &[u8] {
    while let Some(rest) = bytes.strip_prefix(UTF8) {
        bytes = rest;
    }
    bytes
}

/// Detects UTF-16 by its BOM, or by the leading `<` of a document without one.
pub fn detect_utf16(bytes: &[u8]) -> Option<&'static Encoding> {
    match bytes {
        [0xff, 0xfe, ..] | [b'<', 0, ..] => Some(UTF_16LE),
        [0xfe, 0xff, ..] | [0, b'<', ..] => Some(UTF_16BE),
        _ => None,
    }
}

/// Rewinds a file and returns a reader for it, which transcodes UTF-16 to UTF-8. With `declared_wide`, a file without a BOM is
/// read as UTF-16. A UTF-8 BOM is not removed.
///
/// The second result overrides the declared charset. It is `Some(Charset::Utf8)` if the file is UTF-16 or has a BOM, and `None`
/// otherwise.
///
/// # Errors
/// The file cannot be read.
pub fn open<'a>(mut input: impl Input + 'a, declared_wide: bool) -> io::Result<(Box<dyn Input + 'a>, Option<Charset>)> {
    input.seek(SeekFrom::Start(0))?;
    let mut start = Vec::with_capacity(3);
    input.by_ref().take(3).read_to_end(&mut start)?;
    input.seek(SeekFrom::Start(0))?;
    let wide = detect_utf16(&start).or_else(|| (declared_wide && start != UTF8).then_some(UTF_16LE));
    Ok(match wide {
        Some(encoding) => (Box::new(Utf16Reader::new(input, encoding)), Some(Charset::Utf8)),
        None => (Box::new(input), (start == UTF8).then_some(Charset::Utf8)),
    })
}

/// Transcodes in-memory UTF-16 to UTF-8. Other bytes are returned unchanged.
pub fn utf16_to_utf8(bytes: &[u8]) -> Cow<'_, [u8]> {
    let Some(encoding) = detect_utf16(bytes) else { return Cow::Borrowed(bytes) };
    let mut out = Vec::with_capacity(bytes.len());
    decode_piece(&mut encoding.new_decoder_with_bom_removal(), bytes, true, INVALID_BYTE, &mut out);
    Cow::Owned(out)
}

/// A reader that transcodes UTF-16 to UTF-8 and drops the BOM.
struct Utf16Reader<I> {
    input: I,
    encoding: &'static Encoding,
    decoder: Decoder,
    raw: Vec<u8>,
    out: Vec<u8>,
    at: usize,
    ended: bool,
}

impl<I: Input> Utf16Reader<I> {
    fn new(input: I, encoding: &'static Encoding) -> Self {
        let decoder = encoding.new_decoder_with_bom_removal();
        Self { input, encoding, decoder, raw: vec![0; CHUNK], out: Vec::new(), at: 0, ended: false }
    }
}

impl<I: Input> Read for Utf16Reader<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.at == self.out.len() && !self.ended {
            let count = self.input.read(&mut self.raw)?;
            self.ended = count == 0;
            self.at = 0;
            self.out.clear();
            decode_piece(&mut self.decoder, &self.raw[..count], self.ended, INVALID_BYTE, &mut self.out);
        }
        let count = self.out.len().saturating_sub(self.at).min(buffer.len());
        buffer[..count].copy_from_slice(&self.out[self.at..self.at + count]);
        self.at += count;
        Ok(count)
    }
}

impl<I: Input> Seek for Utf16Reader<I> {
    /// Supports only seeking to the start, because offsets in the output do not correspond to offsets in the file.
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        if to != SeekFrom::Start(0) {
            return Err(io::Error::from(io::ErrorKind::Unsupported));
        }
        self.decoder = self.encoding.new_decoder_with_bom_removal();
        (self.at, self.ended) = (0, false);
        self.out.clear();
        self.input.seek(to)
    }
}

impl<I: Input> Input for Utf16Reader<I> {}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    fn read(bytes: &[u8], declared_wide: bool) -> (Vec<u8>, Option<Charset>) {
        let (mut input, charset) = open(Cursor::new(bytes.to_vec()), declared_wide).unwrap();
        let mut twice = [Vec::new(), Vec::new()];
        for read in &mut twice {
            input.seek(SeekFrom::Start(0)).unwrap();
            input.read_to_end(read).unwrap();
        }
        assert_eq!(twice[0], twice[1]);
        (twice[0].clone(), charset)
    }

    #[test]
    fn bom_overrides_the_declared_charset() {
        let text = "姓名\t编号\r\n𠀀三\t1\r\n".repeat(4000);
        let wide =
            |bom: &[u8], bytes: fn(u16) -> [u8; 2]| [bom, &text.encode_utf16().flat_map(bytes).collect::<Vec<_>>()].concat();
        let expected = (text.clone().into_bytes(), Some(Charset::Utf8));
        assert!(read(&wide(b"\xff\xfe", u16::to_le_bytes), false) == expected);
        assert!(read(&wide(b"\xfe\xff", u16::to_be_bytes), false) == expected);
        assert!(read(&wide(b"", u16::to_le_bytes), true) == expected);
        assert_eq!(read(b"\xef\xbb\xbfa", true), (b"\xef\xbb\xbfa".to_vec(), Some(Charset::Utf8)));
        assert_eq!(read(b"a", false), (b"a".to_vec(), None));
    }

    #[test]
    fn malformed_utf16_becomes_an_invalid_byte() {
        assert_eq!(read(b"\xff\xfe\x00\xd8a\x00", false).0, b"\xffa");
        assert_eq!(read(b"\xff\xfea\x00b", false).0, b"a\xff");
    }
}
