//! Streams the XML tokens of a zip entry in bounded memory.
//!
//! `quick-xml` buffers each token whole, and a token can be as large as the entry. The parser therefore only sees a window of
//! the entry. Text that does not end within the window is skipped without being parsed.

use std::io::{self, BufRead, Read};

use memchr::{memchr2, memmem};
use quick_xml::{Reader, events::Event};

use crate::inflate::Inflater;
use errors::Fault;

pub enum Token<'b> {
    Event(Event<'b>),
    /// A text or CDATA section that is longer than the window. It has been skipped.
    LongText,
    /// A tag or comment that is longer than the window. No token follows.
    LongMarkup,
    /// Malformed XML. No token follows.
    Invalid(quick_xml::Error),
}

pub struct Tokens<'a> {
    reader: Reader<Window<'a>>,
}

impl<'a> Tokens<'a> {
    /// Creates an XML tokenizer over a ZIP entry. It parses tokens of up to `window` bytes, and buffers twice as much.
    pub fn new(entry: Inflater<'a>, window: usize) -> Self {
        let window = Window { entry, size: window, bytes: Vec::new(), start: 0, dropped: 0, has_more: true, is_overrun: false };
        let mut reader = Reader::from_reader(window);
        let config = reader.config_mut();
        (config.check_end_names, config.check_comments, config.allow_unmatched_ends) = (false, false, true);
        Self { reader }
    }

    /// Returns the offset in the entry at which the last token ended.
    pub fn offset(&self) -> u64 {
        let window = self.reader.get_ref();
        window.dropped + window.start as u64
    }

    /// Returns the next XML event of the ZIP entry, using `buffer` for its content. Text or markup that is too long to parse
    /// gives `LongText` or `LongMarkup`, and a syntax error gives `Invalid`.
    ///
    /// # Errors
    /// The entry is damaged or exceeds a limit of the archive.
    pub fn next<'b>(&mut self, buffer: &'b mut Vec<u8>) -> Result<Token<'b>, Fault> {
        let window = self.reader.get_mut();
        window.refill()?;
        if window.skip_long_text()? {
            return Ok(Token::LongText);
        }
        buffer.clear();
        Ok(match self.reader.read_event_into(buffer) {
            Ok(event) => Token::Event(event),
            Err(_) if self.reader.get_ref().is_overrun => Token::LongMarkup,
            Err(error) => Token::Invalid(error),
        })
    }

    /// Reads the rest of the entry, so that its size and checksum are verified.
    ///
    /// # Errors
    /// The entry is damaged or exceeds a limit of the archive.
    pub fn finish(self) -> Result<(), Fault> {
        let mut window = self.reader.into_inner();
        while window.has_more {
            window.start = window.bytes.len();
            window.refill()?;
        }
        Ok(())
    }
}

/// The part of an entry that the parser can read. It moves only between tokens.
struct Window<'a> {
    entry: Inflater<'a>,
    size: usize,
    bytes: Vec<u8>,
    /// The index in `bytes` of the first unread byte.
    start: usize,
    /// How many bytes of the entry precede `bytes`.
    dropped: u64,
    has_more: bool,
    /// Whether the parser tried to read past the window.
    is_overrun: bool,
}

impl Window<'_> {
    fn unread(&self) -> &[u8] {
        &self.bytes[self.start..]
    }

    /// Decompresses more of the ZIP entry if needed, so that the buffer holds at least `self.size` unread bytes or the rest of
    /// the entry.
    fn refill(&mut self) -> Result<(), Fault> {
        if self.has_more && self.unread().len() < self.size {
            self.bytes.drain(..self.start);
            self.dropped += self.start as u64;
            self.start = 0;
            self.has_more = self.entry.append_to(&mut self.bytes, self.size as u64).inspect_err(|_| self.has_more = false)?;
        }
        Ok(())
    }

    /// If the buffer starts with a text or CDATA section that does not end within it, skips to the next markup and returns
    /// `true`. Otherwise returns `false`.
    fn skip_long_text(&mut self) -> Result<bool, Fault> {
        if !self.has_more {
            return Ok(false);
        }
        if self.unread().starts_with(b"<![CDATA[") && memmem::find(self.unread(), b"]]>").is_none() {
            self.skip_to(b"]]>")?;
        } else if memchr2(b'<', b'&', self.unread()).is_some() {
            return Ok(false);
        }
        self.skip_to(b"<").map(|()| true)
    }

    fn skip_to(&mut self, needle: &[u8]) -> Result<(), Fault> {
        loop {
            let found = memmem::find(self.unread(), needle);
            if found.is_some() || !self.has_more {
                self.start += found.unwrap_or_else(|| self.unread().len());
                return Ok(());
            }
            // The needle may start at the end of the window.
            self.start += self.unread().len().saturating_sub(needle.len());
            self.refill()?;
        }
    }
}

impl Read for Window<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Window<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.is_overrun = self.has_more && self.unread().is_empty();
        if self.is_overrun { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(self.unread()) }
    }

    fn consume(&mut self, count: usize) {
        self.start += count;
    }
}
