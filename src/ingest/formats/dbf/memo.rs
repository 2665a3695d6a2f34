//! Reads FoxPro memo files (.FPT), which hold strings of any length in blocks that DBF fields point to.
//!
//! The 512-byte header holds the next free block and the block size, both big-endian. A memo starts at a block boundary with
//! eight bytes for its type and length. Every number is checked against the real file size.

use std::io::SeekFrom;

use crate::{Input, ROW_TOO_LONG, charset::Charset, read_failed_error};
use errors::{Code, Fault};

/// Records have memos, but the memo file is missing.
pub const MISSING: Code = Code::new(3420);
/// The memo file is truncated or damaged, or a record points outside it.
pub const BROKEN: Code = Code::new(3421);

/// The extension of a memo file.
pub const EXTENSION: &str = "fpt";
const HEADER: u64 = 512;
/// The memo type for text. Pictures and objects have other types.
const TEXT: u32 = 1;

/// An open memo file.
pub struct MemoFile {
    input: Box<dyn Input>,
    size: u64,
    block: u64,
    limit: u64,
}

impl MemoFile {
    /// Opens a FoxPro memo file: reads its header and checks that the file is as long as declared. `limit` is the maximum
    /// length of one memo text in bytes.
    ///
    /// # Errors
    /// [`BROKEN`] if the file is truncated.
    pub fn open(mut input: Box<dyn Input>, limit: u64) -> Result<Self, Fault> {
        let size = input.seek(SeekFrom::End(0)).map_err(|error| read_failed_error(&error))?;
        if size < HEADER {
            return Err(broken("the memo file ends inside its header"));
        }
        let mut header = [0; 8];
        read(&mut *input, 0, &mut header)?;
        let free = u64::from(u32::from_be_bytes([header[0], header[1], header[2], header[3]]));
        // A size of 0 means blocks of one byte.
        let block = u64::from(u16::from_be_bytes([header[6], header[7]])).max(1);
        // The last memo ends in the block before the first free block, so at least one byte of that block must exist.
        if free.saturating_sub(1) * block >= size {
            return Err(broken("the memo file is shorter than its header declares")
                .hint("the file is truncated, ask the sender to resend it"));
        }
        Ok(Self { input, size, block, limit })
    }

    /// Reads the memo that begins at `block`. Returns `None` if it is empty or is not text.
    ///
    /// # Errors
    /// [`BROKEN`] for an offset or length outside the file, [`ROW_TOO_LONG`], or a charset error.
    pub fn text(&mut self, block: u64, charset: Charset) -> Result<Option<String>, Fault> {
        let start = block.saturating_mul(self.block);
        if start < HEADER || start.saturating_add(8) > self.size {
            return Err(broken("a record points outside the memo file"));
        }
        let mut head = [0; 8];
        read(&mut *self.input, start, &mut head)?;
        let kind = u32::from_be_bytes([head[0], head[1], head[2], head[3]]);
        let length = u64::from(u32::from_be_bytes([head[4], head[5], head[6], head[7]]));
        if length > self.size - start - 8 {
            return Err(broken("a memo extends past the end of the memo file")
                .hint("the file is truncated or damaged, ask the sender to resend it"));
        }
        if kind != TEXT {
            return Ok(None);
        }
        if length > self.limit {
            let fault = Fault::new(ROW_TOO_LONG, "a memo is too long").expected(format!("at most {} bytes", self.limit));
            return Err(fault.hint("raise `memo_limit` in adapter.toml"));
        }
        let mut bytes = vec![0; usize::try_from(length).unwrap_or_default()];
        read(&mut *self.input, start + 8, &mut bytes)?;
        let end = bytes.iter().rposition(|byte| !matches!(byte, b' ' | 0 | b'\r' | b'\n' | 0x1a)).map_or(0, |last| last + 1);
        Ok(Some(charset.decode(&bytes[..end])?.into()).filter(|text: &String| !text.is_empty()))
    }
}

fn read(input: &mut dyn Input, from: u64, buffer: &mut [u8]) -> Result<(), Fault> {
    input.seek(SeekFrom::Start(from)).and_then(|_| input.read_exact(buffer)).map_err(|error| read_failed_error(&error))
}

fn broken(message: &str) -> Fault {
    Fault::new(BROKEN, message).expected("the .FPT that was written together with the .DBF")
}
