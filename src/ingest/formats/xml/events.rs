//! Sources of XML parser events: an in-memory document, or a stream.
//!
//! The parser is twice as fast on an in-memory string, but a file of gigabytes must be streamed.

use std::{borrow::Cow, io::Read};

use encoding_rs::{GB18030, UTF_8};
use quick_xml::{Error, Reader, events::Event, reader::Config};

use super::{
    Charset, XmlRules,
    text::{INVALID_CHAR_UTF8, LimitedUtf8Reader, RAW_ROW_BYTES, StopCause, line_ends},
};
use crate::charset::decode_piece;

/// A source of XML events. `'a` outlives the events.
pub trait Events<'a> {
    /// Returns the next event. With `in_row`, its bytes are kept as the raw row for a dead letter.
    fn next<'b>(&mut self, buffer: &'b mut Vec<u8>, in_row: bool) -> Result<Event<'b>, Error>
    where
        'a: 'b;

    /// Returns the number of UTF-8 bytes read so far.
    fn given(&self) -> u64;

    /// Returns the current 1-based line number.
    fn line(&self) -> u64;

    /// Returns the beginning of the current row as UTF-8, for its dead letter.
    fn tape(&self) -> &[u8];

    /// Returns why reading stopped if a size limit was exceeded or the input failed. Returns `None` otherwise, including after
    /// a parse error.
    fn stop(&self) -> Option<StopCause> {
        None
    }
}

/// The events of a document that is streamed.
pub struct StreamEvents<R: Read>(Reader<LimitedUtf8Reader<R>>);

impl<R: Read> StreamEvents<R> {
    pub fn new(input: R, rules: &XmlRules) -> Self {
        let mut reader = Reader::from_reader(LimitedUtf8Reader::new(input, rules.charset, rules.bytes));
        configure_parser(reader.config_mut());
        Self(reader)
    }

    /// Returns whether the whole document was UTF-8 with Chinese text, although another charset is configured.
    pub fn is_utf8_after_all(&self) -> bool {
        self.0.get_ref().is_utf8_after_all()
    }
}

impl<R: Read> Events<'static> for StreamEvents<R> {
    fn next<'b>(&mut self, buffer: &'b mut Vec<u8>, in_row: bool) -> Result<Event<'b>, Error>
    where
        'static: 'b,
    {
        buffer.clear();
        self.0.get_mut().token(in_row);
        self.0.read_event_into(buffer)
    }

    fn given(&self) -> u64 {
        self.0.get_ref().given()
    }

    fn line(&self) -> u64 {
        self.0.get_ref().line()
    }

    fn tape(&self) -> &[u8] {
        self.0.get_ref().tape()
    }

    fn stop(&self) -> Option<StopCause> {
        self.0.get_ref().stop
    }
}

/// Configures the parser. A bare `&` is passed on as text and rejects only its row, whereas a parse error would reject the
/// document.
fn configure_parser(config: &mut Config) {
    (config.expand_empty_elements, config.allow_dangling_amp) = (true, true);
}

/// A decoded document held in memory.
pub struct InMemoryDocument<'a> {
    pub text: Cow<'a, str>,
    /// Whether the whole document was UTF-8 with Chinese text, although another charset is configured.
    pub is_utf8_after_all: bool,
}

impl<'a> InMemoryDocument<'a> {
    /// Decodes the bytes of an XML document to text, in the charset of `rules`. Fails if the document exceeds the size limit of
    /// `rules`.
    ///
    /// # Errors
    /// The document exceeds the size limit.
    pub fn new(bytes: &'a [u8], rules: &XmlRules) -> Result<Self, StopCause> {
        if bytes.len() as u64 > rules.bytes {
            return Err(StopCause::Document);
        }
        Ok(Self::of(bytes, rules.charset))
    }

    /// Decodes an XML document from `charset` to text, without the size limit of [`Self::new`]. Invalid bytes become a marker
    /// that later rejects their row.
    pub fn of(bytes: &'a [u8], charset: Charset) -> Self {
        let encoding = if charset == Charset::Utf8 { UTF_8 } else { GB18030 };
        let text = encoding.decode_without_bom_handling_and_without_replacement(bytes).unwrap_or_else(|| {
            let mut text = Vec::new();
            decode_piece(&mut encoding.new_decoder_without_bom_handling(), bytes, true, INVALID_CHAR_UTF8, &mut text);
            String::from_utf8(text).unwrap_or_default().into()
        });
        let ideograph = |c: char| ('\u{4e00}'..='\u{9fff}').contains(&c);
        let is_utf8 = charset == Charset::Gb18030 && std::str::from_utf8(bytes).is_ok_and(|text| text.contains(ideograph));
        Self { text, is_utf8_after_all: is_utf8 }
    }

    /// Returns an XML parser that reads the decoded document from byte offset `from`. The offset must not be inside a row
    /// element.
    pub fn events(&self, from: usize) -> SliceEvents<'_> {
        let mut reader = Reader::from_str(self.text.get(from..).unwrap_or_default());
        let config = reader.config_mut();
        configure_parser(config);
        // Allow the end tags of elements that were opened before `from`.
        config.allow_unmatched_ends = from > 0;
        SliceEvents { reader, text: &self.text, from, row: from }
    }
}

/// The events of an in-memory document.
pub struct SliceEvents<'a> {
    reader: Reader<&'a [u8]>,
    text: &'a str,
    from: usize,
    row: usize,
}

impl SliceEvents<'_> {
    /// Returns the byte offset up to which the text has been read.
    pub fn at(&self) -> usize {
        self.from + usize::try_from(self.reader.buffer_position()).unwrap_or(usize::MAX - self.from)
    }
}

impl<'a> Events<'a> for SliceEvents<'a> {
    fn next<'b>(&mut self, _: &'b mut Vec<u8>, in_row: bool) -> Result<Event<'b>, Error>
    where
        'a: 'b,
    {
        if !in_row {
            self.row = self.at();
        }
        self.reader.read_event()
    }

    fn given(&self) -> u64 {
        self.at() as u64
    }

    fn line(&self) -> u64 {
        1 + line_ends(&self.text.as_bytes()[..self.at().min(self.text.len())])
    }

    fn tape(&self) -> &[u8] {
        let end = self.at().min(self.text.len());
        &self.text.as_bytes()[self.row.min(end)..end.min(self.row + RAW_ROW_BYTES)]
    }
}
