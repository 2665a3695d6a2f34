//! Decodes XML files. A small file is parsed in memory, and a large one is streamed.

use std::{
    collections::VecDeque,
    io::{self, Cursor, Read, SeekFrom},
    sync::Arc,
};

use super::{
    XmlRules,
    events::{Events, InMemoryDocument, StreamEvents},
    walk::{Walker, parse_failure},
};
use crate::{BadRow, DecodedRow, Format, Input, RowReader, bom, read_failed_error};
use errors::Fault;

/// The largest file in bytes that is parsed in memory. [`CHUNK_ROWS`] rows are decoded from it at a time.
const IN_MEMORY: u64 = 8 << 20;
const CHUNK_ROWS: usize = 256;

/// The decoder for the format `xml`. See [`XmlRules::new`] for its options.
pub struct Xml {
    rules: Arc<XmlRules>,
}

impl Xml {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        Ok(Self { rules: Arc::new(XmlRules::new(table)?) })
    }

    /// Opens a file at its start, and returns the input with the rules to decode it by. A byte order mark overrides the
    /// configured charset, and UTF-16 is transcoded to UTF-8.
    fn open<'a>(&self, input: impl Input + 'a) -> io::Result<(Box<dyn Input + 'a>, Arc<XmlRules>)> {
        let (input, marked) = bom::open(input, false)?;
        let rules =
            if marked.is_some() { Arc::new(XmlRules::clone(&self.rules).already_decoded()) } else { Arc::clone(&self.rules) };
        Ok((input, rules))
    }

    fn validate_and_count<'a>(rules: &Arc<XmlRules>, events: &mut impl Events<'a>) -> Result<(Walker, u64), Fault> {
        let mut walker = Walker::new(Arc::clone(rules)).validate_only();
        let mut count = 0;
        while let Some(_row) = walker.step(events)? {
            count += 1;
        }
        Ok((walker, count))
    }

    fn count(&self, input: &mut dyn Input) -> Result<u64, Fault> {
        let (mut input, rules) = self.open(input).map_err(|error| read_failed_error(&error))?;
        let start = read_prefix(&mut *input).map_err(|error| read_failed_error(&error))?;
        let (walker, count, is_utf8) = if start.len() as u64 > IN_MEMORY {
            let mut stream = StreamEvents::new(Cursor::new(start).chain(input), &rules);
            let (walker, count) = Self::validate_and_count(&rules, &mut stream)?;
            (walker, count, stream.is_utf8_after_all())
        } else {
            let document =
                InMemoryDocument::new(&start, &rules).map_err(|stop| parse_failure(Some(stop), None, &rules).at_row(1))?;
            let (walker, count) = Self::validate_and_count(&rules, &mut document.events(0))?;
            (walker, count, document.is_utf8_after_all)
        };
        walker.charset_mismatch_error(is_utf8).map_or(Ok(count), Err)
    }
}

/// Reads up to [`IN_MEMORY`] bytes plus one, which shows whether the file must be streamed.
fn read_prefix(input: &mut dyn Input) -> io::Result<Vec<u8>> {
    input.seek(SeekFrom::Start(0))?;
    let mut start = Vec::new();
    input.take(IN_MEMORY + 1).read_to_end(&mut start)?;
    Ok(start)
}

impl Format for Xml {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        self.count(input).map_err(|fault| vec![fault])
    }

    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let (mut input, rules) = self.open(input).map_err(|error| vec![read_failed_error(&error)])?;
        let start = read_prefix(&mut *input).map_err(|error| vec![read_failed_error(&error)])?;
        let walker = Walker::new(Arc::clone(&rules));
        if start.len() as u64 > IN_MEMORY {
            let stream = StreamEvents::new(Cursor::new(start).chain(input), &rules);
            return Ok(Box::new(Rows { walker, stream, ended: false }));
        }
        let whole =
            InMemoryDocument::new(&start, &rules).map_err(|stop| vec![parse_failure(Some(stop), None, &rules).at_row(1)])?;
        let whole = InMemoryDocument { text: whole.text.into_owned().into(), is_utf8_after_all: whole.is_utf8_after_all };
        Ok(Box::new(ChunkedRows { walker, document: whole, at: 0, rows: VecDeque::new(), ended: false }))
    }
}

/// The row reader for a streamed document.
struct Rows<R: Read> {
    walker: Walker,
    stream: StreamEvents<R>,
    ended: bool,
}

impl<R: Read + Send> RowReader for Rows<R> {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        if self.ended {
            return None;
        }
        self.walker.step(&mut self.stream).unwrap_or_else(|fault| {
            self.ended = true;
            Some(Err(BadRow::new(self.walker.number() + 1, vec![fault], &[])))
        })
    }

    fn seems_renamed(&self) -> bool {
        self.walker.seems_renamed()
    }
}

/// The row reader for an in-memory document. It decodes rows in chunks, because the parser borrows the text.
struct ChunkedRows {
    walker: Walker,
    document: InMemoryDocument<'static>,
    at: usize,
    rows: VecDeque<Result<DecodedRow, BadRow>>,
    ended: bool,
}

impl ChunkedRows {
    fn read(&mut self) {
        let mut events = self.document.events(self.at);
        while self.rows.len() < CHUNK_ROWS {
            match self.walker.step(&mut events) {
                Ok(Some(row)) => self.rows.push_back(row),
                Ok(None) => {
                    self.ended = true;
                    return;
                }
                Err(fault) => {
                    self.ended = true;
                    self.rows.push_back(Err(BadRow::new(self.walker.number() + 1, vec![fault], &[])));
                    return;
                }
            }
        }
        self.at = events.at();
    }
}

impl RowReader for ChunkedRows {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        if self.rows.is_empty() && !self.ended {
            self.read();
        }
        self.rows.pop_front()
    }

    fn seems_renamed(&self) -> bool {
        self.walker.seems_renamed()
    }
}
