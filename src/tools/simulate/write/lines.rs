//! Writes one document per line: JSON, or XML without line breaks.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use encoding_rs::GBK;

use crate::error::Error;

/// A writer for a file with one document per line.
pub struct LineWriter {
    path: PathBuf,
    out: BufWriter<File>,
    gbk: bool,
    count: u64,
}

impl LineWriter {
    /// Creates the UTF-8 file `name` in a folder.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn create(folder: &Path, name: &'static str) -> Result<Self, Error> {
        let path = folder.join(name);
        let out = BufWriter::new(File::create(&path).map_err(Error::file(&path))?);
        Ok(Self { path, out, gbk: false, count: 0 })
    }

    /// Like [`Self::create`], but encodes in GBK. Lines stay separable, because a GBK second byte is never a line ending.
    ///
    /// # Errors
    /// The file cannot be created.
    pub fn create_gbk(folder: &Path, name: &'static str) -> Result<Self, Error> {
        Ok(Self { gbk: true, ..Self::create(folder, name)? })
    }

    /// Writes `body` as one line of the file, and returns its 1-based line number.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn push(&mut self, body: &impl std::fmt::Display) -> Result<u64, Error> {
        let text = format!("{body}\n");
        let written = if self.gbk { self.out.write_all(&GBK.encode(&text).0) } else { self.out.write_all(text.as_bytes()) };
        written.map_err(Error::file(&self.path))?;
        self.count += 1;
        Ok(self.count)
    }

    /// Flushes the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn finish(mut self) -> Result<(), Error> {
        self.out.flush().map_err(Error::file(&self.path))
    }
}
