//! Writes the banks' fixed-width batch files: 100-byte GBK records, with counts and totals in the header.
//!
//! Hundreds of batches are written at once, so each has a small buffer and no open file. The header is written last, over a
//! placeholder.

use std::fs::{File, OpenOptions};
use std::io::{Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use encoding_rs::GBK;

use crate::error::Error;

/// Length of a record in bytes, including CRLF.
pub const RECORD: usize = 100;
/// The buffer size in bytes at which a file is flushed to disk.
const FLUSH: usize = 32 * 1024;

/// A builder for one fixed-width record.
#[derive(Debug, Default)]
pub struct Record {
    bytes: Vec<u8>,
}

impl Record {
    /// Starts a fixed-width record whose first byte is its type `kind`: `H` for a header, `D` for a payment or `R` for a bank's
    /// result.
    pub fn new(kind: char) -> Self {
        Self::default().text(&kind.to_string(), 1)
    }

    /// Appends `value` in GBK as a left-aligned field of exactly `width` bytes, padded with spaces. Longer text is truncated,
    /// possibly in the middle of a character. See [`cuts_character`].
    pub fn text(mut self, value: &str, width: usize) -> Self {
        let (bytes, _, _) = GBK.encode(value);
        let end = self.bytes.len() + width;
        self.bytes.extend(bytes.iter().take(width));
        self.bytes.resize(end, b' ');
        self
    }

    /// Appends a number, right-aligned and zero-padded.
    pub fn number(self, value: u64, width: usize) -> Self {
        self.text(&format!("{value:0width$}"), width)
    }

    /// Returns the record's bytes, padded with spaces and ending in CRLF, `RECORD` bytes in all.
    pub fn end(self) -> Vec<u8> {
        self.line(RECORD - 2)
    }

    fn line(mut self, width: usize) -> Vec<u8> {
        self.bytes.resize(width, b' ');
        self.bytes.extend_from_slice(b"\r\n");
        self.bytes
    }
}

/// Returns whether truncating `value`, encoded in GBK, to `width` bytes would split a two-byte character.
pub fn cuts_character(value: &str, width: usize) -> bool {
    let mut length = 0;
    for character in value.chars() {
        let bytes = if character.is_ascii() { 1 } else { 2 };
        if length < width && length + bytes > width {
            return true;
        }
        length += bytes;
    }
    false
}

/// A writer for one batch file with a header.
#[derive(Debug)]
pub struct BatchFile {
    path: PathBuf,
    buffer: Vec<u8>,
    /// Number of detail records so far.
    pub details: u64,
    /// The total of the detail records, in fen.
    pub fen: u64,
}

impl BatchFile {
    /// Creates a writer for a payroll or bank return file at `path`, with a placeholder for its header. The file is created on
    /// the first flush.
    pub fn new(path: PathBuf) -> Self {
        Self { path, buffer: vec![b' '; RECORD], details: 0, fen: 0 }
    }

    /// Returns the file name.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Adds a detail record, adds its amount `fen` to the file's total, and returns its line number. The header is line 1.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn push(&mut self, record: Record, fen: u64) -> Result<u64, Error> {
        self.buffer.extend_from_slice(&record.end());
        self.details += 1;
        self.fen += fen;
        if self.buffer.len() >= FLUSH {
            self.flush()?;
        }
        Ok(self.details + 1)
    }

    /// Completes the payroll or bank return file: writes the buffered records, then overwrites the placeholder in the first
    /// line with `header`.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(mut self, header: Record) -> Result<(), Error> {
        self.flush()?;
        let mut file = OpenOptions::new().write(true).open(&self.path).map_err(Error::file(&self.path))?;
        overwrite(&mut file, &header.end()).map_err(Error::file(&self.path))
    }

    fn flush(&mut self) -> Result<(), Error> {
        append(&self.path, &mut self.buffer)
    }
}

fn overwrite(file: &mut File, header: &[u8]) -> std::io::Result<()> {
    file.seek(SeekFrom::Start(0))?;
    file.write_all(header)
}

/// A buffered writer for a fixed-width file without a header.
#[derive(Debug)]
pub struct PlainFile {
    path: PathBuf,
    width: usize,
    buffer: Vec<u8>,
    lines: u64,
}

impl PlainFile {
    /// Starts a file that will be written to `path`, with records of `width` bytes plus CRLF.
    pub fn new(path: PathBuf, width: usize) -> Self {
        Self { path, width, buffer: Vec::new(), lines: 0 }
    }

    /// Returns the file name.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Adds a record and returns its 1-based line number.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn push(&mut self, record: Record) -> Result<u64, Error> {
        self.buffer.extend_from_slice(&record.line(self.width));
        self.lines += 1;
        if self.buffer.len() >= FLUSH {
            append(&self.path, &mut self.buffer)?;
        }
        Ok(self.lines)
    }

    /// Completes the fixed-width file by appending the records that are still buffered.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(mut self) -> Result<(), Error> {
        append(&self.path, &mut self.buffer)
    }
}

fn append(path: &Path, buffer: &mut Vec<u8>) -> Result<(), Error> {
    let file = OpenOptions::new().create(true).append(true).open(path);
    file.and_then(|mut file| file.write_all(buffer)).map_err(Error::file(path))?;
    buffer.clear();
    Ok(())
}

/// Returns `<folder>/<prefix><batch>.txt`, the path of a payroll or bank return file. `batch` is the payroll's batch number.
pub fn batch_path(folder: &Path, prefix: &str, batch: &str) -> PathBuf {
    folder.join(format!("{prefix}{batch}.txt"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_padding_matches_the_test_vector() {
        let bytes = Record::default().text("金哲洙", 20).bytes;
        assert_eq!(hex::encode(bytes), "bdf0d5dce4a82020202020202020202020202020");
    }

    #[test]
    fn detects_truncation_inside_a_character() {
        assert!(cuts_character("李(明", 4));
        assert!(!cuts_character("李明", 4));
        assert!(!cuts_character("李明德", 4));
        assert_eq!(Record::new('D').number(7, 4).end().len(), RECORD);
    }
}
