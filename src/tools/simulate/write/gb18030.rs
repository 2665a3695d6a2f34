//! Writes delimited text in GB18030 with the Delphi exporter's trailer: `EOF,<rows>,<md5 of all bytes before it>`.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use encoding_rs::GB18030;
use md5::{Digest, Md5};

use crate::{error::Error, random::Random};

/// A writer for a delimited file that ends with a count and digest trailer.
pub struct TrailerFile {
    path: PathBuf,
    out: BufWriter<File>,
    digest: Md5,
    delimiter: char,
    rows: u64,
}

/// Whether a file's trailer is written correctly or with a planted defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trailer {
    /// The count and digest are correct.
    Valid,
    /// The digest is wrong, as if a transfer had changed a byte.
    WrongDigest,
    /// The count is too high, as if a transfer had lost a line.
    WrongCount,
}

impl TrailerFile {
    /// Creates a GB 18030 text file at `path` whose fields are separated by `delimiter`, and writes `header` as its first line.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn create(path: &Path, delimiter: char, header: &[&str]) -> Result<Self, Error> {
        let file = File::create(path).map_err(Error::file(path))?;
        let out = BufWriter::new(file);
        let mut this = Self { path: path.to_owned(), out, digest: Md5::new(), delimiter, rows: 0 };
        this.write(header)?;
        Ok(this)
    }

    /// Returns the file name.
    pub fn name(&self) -> String {
        self.path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Adds a row and returns its line number. The header is line 1.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn push<T: AsRef<str>>(&mut self, fields: &[T]) -> Result<u64, Error> {
        self.write(fields)?;
        self.rows += 1;
        Ok(self.rows + 1)
    }

    /// Writes the last line, `EOF,<row count>,<MD5 digest>`, and flushes the file. `trailer` can make the count or the digest
    /// deliberately wrong.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(mut self, trailer: Trailer) -> Result<(), Error> {
        let mut digest = hex::encode(self.digest.finalize());
        if trailer == Trailer::WrongDigest {
            digest = digest.chars().rev().collect();
        }
        let rows = self.rows + u64::from(trailer == Trailer::WrongCount);
        let line = format!("EOF,{rows},{digest}\r\n");
        self.out.write_all(line.as_bytes()).and_then(|()| self.out.flush()).map_err(Error::file(&self.path))
    }

    fn write<T: AsRef<str>>(&mut self, fields: &[T]) -> Result<(), Error> {
        let mut line = String::new();
        for (index, field) in fields.iter().enumerate() {
            if index > 0 {
                line.push(self.delimiter);
            }
            line.push_str(field.as_ref());
        }
        line.push_str("\r\n");
        let (bytes, _, _) = GB18030.encode(&line);
        self.digest.update(&bytes);
        self.out.write_all(&bytes).map_err(Error::file(&self.path))
    }
}

/// Escapes digits so that Excel keeps them as text: usually as `="…"`, sometimes with an apostrophe, and sometimes not at
/// all.
pub fn escape_for_excel(digits: &str, random: &mut Random) -> String {
    match random.below(10) {
        _ if digits.is_empty() => String::new(),
        0..6 => format!("=\"{digits}\""),
        6..8 => format!("'{digits}"),
        _ => digits.to_owned(),
    }
}
