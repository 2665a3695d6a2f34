//! Transcodes a streamed XML document to UTF-8, and enforces size limits before the parser sees the bytes.

use std::io::{BufRead, Error, ErrorKind, Read, Result};

use encoding_rs::{Decoder, GB18030, UTF_8};

use super::{Charset, TOKEN_BYTES};
use crate::charset::decode_piece;

/// The marker for bytes that are invalid in the charset. XML forbids this character, so it cannot be mistaken for content.
pub const INVALID_CHAR: char = '\u{ffff}';
pub const INVALID_CHAR_UTF8: &[u8] = "\u{ffff}".as_bytes();

const CHUNK: usize = 64 * 1024;
/// Maximum bytes from the beginning of a row that are kept for its dead letter.
pub const RAW_ROW_BYTES: usize = 4096;

/// The reason why the reader stopped supplying bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopCause {
    /// The document is larger than its limit.
    Document,
    /// One token is larger than any row.
    Token,
    /// The input failed.
    Input(ErrorKind),
}

/// A buffered reader that supplies the parser with UTF-8 and enforces the size limits.
pub struct LimitedUtf8Reader<R> {
    input: R,
    charset: Charset,
    decoder: Decoder,
    raw: Vec<u8>,
    out: Vec<u8>,
    at: usize,
    ended: bool,
    /// The number of raw bytes read. `max_bytes` is their limit.
    bytes: u64,
    max_bytes: u64,
    /// The number of bytes passed to the parser. `token_end` is the offset by which the current token must end.
    consumed: u64,
    token_end: u64,
    /// The number of line breaks before the text in `out`.
    lines: u64,
    raw_row: Vec<u8>,
    detector: Utf8Detector,
    pub stop: Option<StopCause>,
}

impl<R: Read> LimitedUtf8Reader<R> {
    pub fn new(input: R, charset: Charset, max_bytes: u64) -> Self {
        let encoding = if charset == Charset::Utf8 { UTF_8 } else { GB18030 };
        Self {
            input,
            charset,
            decoder: encoding.new_decoder_without_bom_handling(),
            raw: vec![0; CHUNK],
            out: Vec::new(),
            at: 0,
            ended: false,
            bytes: 0,
            max_bytes,
            consumed: 0,
            token_end: TOKEN_BYTES,
            lines: 0,
            raw_row: Vec::new(),
            detector: Utf8Detector::default(),
            stop: None,
        }
    }

    /// Prepares for reading the next XML token, which may take up to `TOKEN_BYTES`. Unless `keep` is set, also clears the raw
    /// bytes of the current row, which are saved in case it is dead-lettered.
    pub fn token(&mut self, keep: bool) {
        self.token_end = self.consumed + TOKEN_BYTES;
        if !keep {
            self.raw_row.clear();
        }
    }

    pub fn given(&self) -> u64 {
        self.consumed
    }

    /// Returns the current 1-based line number.
    pub fn line(&self) -> u64 {
        1 + self.lines + line_ends(&self.out[..self.at])
    }

    /// Returns up to `RAW_ROW_BYTES` from the beginning of the current row as UTF-8, for its dead letter.
    pub fn tape(&self) -> &[u8] {
        &self.raw_row
    }

    /// Returns whether the whole document was UTF-8 with Chinese text, although GB 18030 is configured.
    pub fn is_utf8_after_all(&self) -> bool {
        self.charset == Charset::Gb18030 && self.detector.verdict()
    }

    fn fail(&mut self, stop: StopCause) -> Error {
        self.stop = Some(stop);
        Error::from(ErrorKind::Other)
    }

    fn refill(&mut self) -> Result<()> {
        let count = loop {
            match self.input.read(&mut self.raw) {
                Ok(count) => break count,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(self.fail(StopCause::Input(error.kind()))),
            }
        };
        self.bytes += count as u64;
        if self.bytes > self.max_bytes {
            return Err(self.fail(StopCause::Document));
        }
        self.ended = count == 0;
        if self.charset == Charset::Gb18030 {
            self.detector.observe(&self.raw[..count]);
        }
        self.decode(count);
        Ok(())
    }

    fn decode(&mut self, count: usize) {
        self.lines += line_ends(&self.out);
        self.at = 0;
        self.out.clear();
        decode_piece(&mut self.decoder, &self.raw[..count], self.ended, INVALID_CHAR_UTF8, &mut self.out);
    }
}

impl<R: Read> Read for LimitedUtf8Reader<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: Read> BufRead for LimitedUtf8Reader<R> {
    fn fill_buf(&mut self) -> Result<&[u8]> {
        while self.at == self.out.len() && !self.ended {
            self.refill()?;
        }
        let left = usize::try_from(self.token_end - self.consumed).unwrap_or(usize::MAX);
        if left == 0 && self.at < self.out.len() {
            return Err(self.fail(StopCause::Token));
        }
        let end = self.out.len().min(self.at.saturating_add(left));
        Ok(&self.out[self.at..end])
    }

    fn consume(&mut self, count: usize) {
        if self.raw_row.len() < RAW_ROW_BYTES {
            let room = (RAW_ROW_BYTES - self.raw_row.len()).min(count);
            self.raw_row.extend_from_slice(&self.out[self.at..self.at + room]);
        }
        self.at += count;
        self.consumed += count as u64;
    }
}

pub fn line_ends(text: &[u8]) -> u64 {
    text.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Detects that a document configured as GB 18030 is entirely UTF-8, which would decode as nonsense without an error.
#[derive(Default)]
struct Utf8Detector {
    carry: Vec<u8>,
    broken: bool,
    ideographs: bool,
}

impl Utf8Detector {
    fn observe(&mut self, chunk: &[u8]) {
        if self.broken {
            return;
        }
        let mut bytes = std::mem::take(&mut self.carry);
        bytes.extend_from_slice(chunk);
        let valid = match std::str::from_utf8(&bytes) {
            Ok(text) => text.len(),
            Err(error) if error.error_len().is_none() => error.valid_up_to(),
            Err(_) => {
                self.broken = true;
                return;
            }
        };
        let text = std::str::from_utf8(&bytes[..valid]).unwrap_or_default();
        self.ideographs = self.ideographs || text.chars().any(|c| ('\u{4e00}'..='\u{9fff}').contains(&c));
        self.carry = bytes.split_off(valid);
    }

    fn verdict(&self) -> bool {
        !self.broken && self.ideographs && self.carry.is_empty()
    }
}
