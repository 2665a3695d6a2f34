//! The binary encoding of snapshots and deltas of the in-memory index, and their storage as compressed, encrypted chunks.
//!
//! A message is a delta or a section of a snapshot. Only the build that wrote a message reads it, so the encoding may change
//! freely.

use super::match_context::MatchContext;
use db::{Error, pack::Pack};

/// Encryption purpose of chunks.
pub(super) const PURPOSE: &str = "index";
/// Maximum size of a chunk before compression. A key rotation holds hundreds of rows in memory at once.
const CHUNK_BYTES: usize = 64 << 10;

/// Builds a message.
#[derive(Default)]
pub(super) struct Encoder(pub(super) Vec<u8>);

impl Encoder {
    /// Appends a number as a LEB128 varint.
    pub(super) fn number(&mut self, number: impl Into<u64>) -> &mut Self {
        let mut rest = number.into();
        while rest >= 0x80 {
            self.0.push(rest.to_le_bytes()[0] | 0x80);
            rest >>= 7;
        }
        self.0.push(rest.to_le_bytes()[0]);
        self
    }

    /// Appends the length of the list that follows.
    pub(super) fn count(&mut self, count: usize) -> &mut Self {
        self.number(count as u64)
    }

    pub(super) fn bytes<const N: usize>(&mut self, bytes: [u8; N]) -> &mut Self {
        self.0.extend_from_slice(&bytes);
        self
    }
}

/// Reads a message. Each method returns `None` if the message ends early or the value is out of range.
pub(super) struct Decoder<'a>(pub(super) &'a [u8]);

impl Decoder<'_> {
    pub(super) fn number<T: TryFrom<u64>>(&mut self) -> Option<T> {
        let mut number = 0_u64;
        for shift in (0..64).step_by(7) {
            let [byte] = self.bytes::<1>()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return T::try_from(number).ok();
            }
        }
        None
    }

    pub(super) fn count(&mut self) -> Option<usize> {
        self.number()
    }

    pub(super) fn flag(&mut self) -> Option<bool> {
        Some(self.number::<u8>()? != 0)
    }

    pub(super) fn bytes<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }
}

/// The sequence of chunks of one delta or snapshot, for writing or for reading.
///
/// Each chunk is encrypted together with a label: the fingerprint of the build, the ID and revision of the delta or snapshot,
/// and the chunk's number. A chunk of another build, or one that is out of place, is therefore rejected.
pub(super) struct Chunks<'a> {
    context: &'a MatchContext,
    id: i64,
    revision: i64,
    /// The number of the next chunk.
    pub(super) part: i64,
    /// The start of the message that is being read.
    unfinished: Vec<u8>,
}

impl<'a> Chunks<'a> {
    pub(super) fn new(context: &'a MatchContext, id: i64, revision: i64) -> Self {
        Self { context, id, revision, part: 0, unfinished: Vec::new() }
    }

    fn next_label(&mut self) -> String {
        self.part += 1;
        format!("{} {} {} {}", self.context.fingerprint(), self.id, self.revision, self.part)
    }

    /// Splits a message that is not empty into compressed, encrypted chunks.
    pub(super) fn seal(&mut self, message: &[u8]) -> Result<Vec<String>, Error> {
        let count = message.len().div_ceil(CHUNK_BYTES);
        let mut chunks = Vec::with_capacity(count);
        for bytes in message.chunks(CHUNK_BYTES) {
            let (label, is_last) = (self.next_label(), [u8::from(chunks.len() + 1 == count)]);
            let pack = Pack::of([label.as_bytes(), is_last.as_slice(), bytes].into_iter())?;
            chunks.push(self.context.keys.seal_bytes(PURPOSE, &pack.compressed()?)?);
        }
        Ok(chunks)
    }

    /// Reads the next chunks, and returns the messages that they complete. Returns `None` if a chunk is damaged, out of place,
    /// or was written by another build or with other keys.
    pub(super) fn open<'s>(&mut self, chunks: impl Iterator<Item = &'s String>) -> Option<Vec<Vec<u8>>> {
        let mut messages = Vec::new();
        for sealed in chunks {
            let pack = Pack::open(&self.context.keys.open_bytes(PURPOSE, sealed)?)?;
            let [label, is_last, bytes] = <[&[u8]; 3]>::try_from(pack.texts()?).ok()?;
            if label != self.next_label().as_bytes() {
                return None;
            }
            self.unfinished.extend_from_slice(bytes);
            if is_last.first() == Some(&1) {
                messages.push(std::mem::take(&mut self.unfinished));
            }
        }
        Some(messages)
    }
}
