//! The events of a document: of a short one that lies in memory, or of one that is read bit by bit.
//!
//! The parser is twice as quick on a text that is there; a file of gigabytes cannot be.

use std::{borrow::Cow, io::Read};

use encoding_rs::{GB18030, UTF_8};
use quick_xml::{Error, Reader, events::Event, reader::Config};

use super::{
    Charset, Rules,
    text::{MISFIT_UTF8, Stop, TAPE, Text, line_ends},
};
use crate::decode::charset::decode_piece;

/// Where events come from; `'a` outlives them.
pub trait Events<'a> {
    /// The next one; with `in_row` its bytes are kept for [`Self::tape`].
    fn next<'b>(&mut self, buffer: &'b mut Vec<u8>, in_row: bool) -> Result<Event<'b>, Error>
    where
        'a: 'b;

    /// Bytes read, as UTF-8.
    fn given(&self) -> u64;

    /// The line being read, counted from 1.
    fn line(&self) -> u64;

    /// The beginning of the row being read, as UTF-8.
    fn tape(&self) -> &[u8];

    /// Why there are no more events, if that is no fault of the parser's.
    fn stop(&self) -> Option<Stop> {
        None
    }
}

/// Of a document that is read bit by bit.
pub struct Stream<R: Read>(Reader<Text<R>>);

impl<R: Read> Stream<R> {
    pub fn new(input: R, rules: &Rules) -> Self {
        let mut reader = Reader::from_reader(Text::new(input, rules.charset, rules.bytes));
        settle(reader.config_mut());
        Self(reader)
    }

    /// All of it was UTF-8 with Chinese text, though something else is declared.
    pub fn is_utf8_after_all(&self) -> bool {
        self.0.get_ref().is_utf8_after_all()
    }
}

impl<R: Read> Events<'static> for Stream<R> {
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

    fn stop(&self) -> Option<Stop> {
        self.0.get_ref().stop
    }
}

/// A bare `&` comes as text, for which its row is refused; as an error of the parser it would cost the document.
fn settle(config: &mut Config) {
    (config.expand_empty_elements, config.allow_dangling_amp) = (true, true);
}

/// A document that lies in memory.
pub struct Whole<'a> {
    pub text: Cow<'a, str>,
    /// All of it was UTF-8 with Chinese text, though something else is declared.
    pub is_utf8_after_all: bool,
}

impl<'a> Whole<'a> {
    /// # Errors
    /// It is too large.
    pub fn new(bytes: &'a [u8], rules: &Rules) -> Result<Self, Stop> {
        if bytes.len() as u64 > rules.bytes {
            return Err(Stop::Document);
        }
        Ok(Self::of(bytes, rules.charset))
    }

    /// The same of any size.
    pub fn of(bytes: &'a [u8], charset: Charset) -> Self {
        let encoding = if charset == Charset::Utf8 { UTF_8 } else { GB18030 };
        let text = encoding.decode_without_bom_handling_and_without_replacement(bytes).unwrap_or_else(|| {
            let mut text = Vec::new();
            decode_piece(&mut encoding.new_decoder_without_bom_handling(), bytes, true, MISFIT_UTF8, &mut text);
            String::from_utf8(text).unwrap_or_default().into()
        });
        let ideograph = |c: char| ('\u{4e00}'..='\u{9fff}').contains(&c);
        let foreign = charset == Charset::Gb18030 && std::str::from_utf8(bytes).is_ok_and(|text| text.contains(ideograph));
        Self { text, is_utf8_after_all: foreign }
    }

    /// Its events from a place on, where no element inside a row is open.
    pub fn events(&self, from: usize) -> Slice<'_> {
        let mut reader = Reader::from_str(self.text.get(from..).unwrap_or_default());
        let config = reader.config_mut();
        settle(config);
        // The ends of elements that were opened before.
        config.allow_unmatched_ends = from > 0;
        Slice { reader, text: &self.text, from, row: from }
    }
}

/// Events of a text.
pub struct Slice<'a> {
    reader: Reader<&'a [u8]>,
    text: &'a str,
    from: usize,
    row: usize,
}

impl Slice<'_> {
    /// The place in the text up to which it was read.
    pub fn at(&self) -> usize {
        self.from + usize::try_from(self.reader.buffer_position()).unwrap_or(usize::MAX - self.from)
    }
}

impl<'a> Events<'a> for Slice<'a> {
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
        &self.text.as_bytes()[self.row.min(end)..end.min(self.row + TAPE)]
    }
}
