//! File format decoders, which turn bytes into rows under explicit resource limits.
//!
//! A [`Format`] reads a file twice. [`Format::verify`] checks the whole file (column names, trailer, control totals, declared
//! length, charset), and a file that fails yields no rows. [`Format::rows`] then streams it. An undecodable row becomes a
//! [`BadRow`], and reading continues.
//!
//! Streaming formats hold one record in memory, and the others declare their need in [`Format::memory`]. Values stay strings.
//! The mapping script parses numbers and dates.
//!
//! Decoders block, so run them in `tokio::task::spawn_blocking`.

use std::{
    fs::File,
    io::{self, BufReader, Cursor, Read, Seek},
};

use errors::{Code, Fault};
use mapping::data::{RowData, RowMetadata};

pub mod bom;
pub mod charset;
pub mod csv;
pub mod dbf;
pub mod fixed;
pub mod glob;
pub mod inflate;
pub mod jsonfile;
pub mod lines;
pub mod options;
pub mod required;
#[cfg(test)]
mod resave_tests;
pub mod resource_exhaustion;
pub mod sidecar;
pub mod xlsx;
pub mod xml;

/// The format name is not known.
pub const UNKNOWN_FORMAT: Code = Code::new(2006);
/// The bytes are not valid in the declared charset.
pub const ENCODING: Code = Code::new(2010);
/// A field holds the character U+0000.
pub const NUL: Code = Code::new(2011);
/// A record is longer than the limit of the format.
pub const ROW_TOO_LONG: Code = Code::new(2012);
/// The file could not be read to its end.
pub const UNREADABLE: Code = Code::new(2013);
/// The file is empty where a header or a trailer must be.
pub const EMPTY: Code = Code::new(2014);

/// Maximum bytes of a rejected record that are kept in its dead letter.
const RAW_LIMIT: usize = 4096;

/// The format names that [`open`] accepts, for error messages.
pub const FORMATS: [&str; 7] = ["csv", "fixed", "dbf", "json", "ndjson", "xlsx", "xml"];

/// The seekable input of a decoder: a file, or bytes in memory.
pub trait Input: Read + Seek + Send {
    /// Opens the sidecar file with the same name and the given extension, such as the memo file of a DBF. Returns `None` if
    /// there is no such file.
    ///
    /// # Errors
    /// It exists but cannot be opened.
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        let _ = extension;
        Ok(None)
    }
}

impl Input for File {}
impl<T: AsRef<[u8]> + Send> Input for Cursor<T> {}

impl<T: Input> Input for BufReader<T> {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        self.get_ref().beside(extension)
    }
}

impl<T: Input + ?Sized> Input for &mut T {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        (**self).beside(extension)
    }
}

impl<T: Input + ?Sized> Input for Box<T> {
    fn beside(&self, extension: &str) -> io::Result<Option<Box<dyn Input>>> {
        (**self).beside(extension)
    }
}

/// One decoded row.
#[derive(Debug, Clone, PartialEq)]
pub struct DecodedRow {
    /// Line or record number in the file, counted from 1.
    pub number: u64,
    /// The row's values by column name.
    pub data: RowData,
    /// The row's metadata: the fields of the file's header record under `header`, and the names of truncated fields under
    /// `_cut`.
    pub meta: RowMetadata,
}

/// A row that could not be decoded.
#[derive(Debug, Clone, PartialEq)]
pub struct BadRow {
    /// Line or record number in the file, counted from 1.
    pub number: u64,
    pub faults: Vec<Fault>,
    /// The bytes of the row, at most 4 KiB.
    pub raw: Vec<u8>,
}

impl BadRow {
    pub fn new(number: u64, faults: Vec<Fault>, raw: &[u8]) -> Self {
        let faults =
            faults.into_iter().map(|fault| if fault.place.row.is_none() { fault.at_row(number) } else { fault }).collect();
        Self { number, faults, raw: raw[..raw.len().min(RAW_LIMIT)].to_vec() }
    }
}

/// A stream of decoded rows. It yields nothing more after `None`.
pub trait RowReader: Send {
    /// Returns the next row, or a [`BadRow`] if it could not be decoded.
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>>;

    /// Returns the 1-based number and the name of the file inside a ZIP archive that the last row came from. Returns `None` if
    /// the input is not an archive.
    fn member(&self) -> Option<(u32, &str)> {
        None
    }

    /// Returns the number of skipped non-data rows, such as totals and remarks. Valid once the stream has ended.
    fn skipped_rows(&self) -> u64 {
        0
    }

    /// Returns the number of rows that were read although they are hidden in their workbook. Valid once the stream has ended.
    fn hidden(&self) -> u64 {
        0
    }

    /// Returns whether an XML file had no rows but [a row-like element](xml::Document::seems_renamed) under another name, which
    /// suggests that the sender renamed the row element. Valid once the stream has ended.
    fn seems_renamed(&self) -> bool {
        false
    }
}

/// A decoder for one file format, configured with an object's options.
pub trait Format: Send + Sync {
    /// Checks the file as a whole and counts its data rows.
    ///
    /// # Errors
    /// All errors for which the whole file is rejected.
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>>;

    /// Opens the file for reading row by row, from its start.
    ///
    /// # Errors
    /// The header is invalid. This cannot happen once [`Format::verify`] has passed.
    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>>;

    /// Returns the maximum memory in bytes needed to decode a file of `size` bytes, or zero for a streaming format.
    fn memory(&self, size: u64) -> u64 {
        let _ = size;
        0
    }

    /// Returns whether a truncated file would go undetected, because the format is line-based and has no trailer.
    fn may_be_cut(&self) -> bool {
        false
    }

    /// Returns the extension of the format's sidecar file, if it has one. See [`Input::beside`].
    fn companion(&self) -> Option<&'static str> {
        None
    }
}

/// Creates the decoder for the format `name`. `table` must contain only that format's options.
///
/// # Errors
/// [`UNKNOWN_FORMAT`], or an error for each unknown or invalid option.
pub fn open(name: &str, table: &toml::Table) -> Result<Box<dyn Format>, Vec<Fault>> {
    Ok(match name {
        "csv" => Box::new(csv::Csv::new(table)?),
        "fixed" => Box::new(fixed::Fixed::new(table)?),
        "dbf" => Box::new(dbf::Dbf::new(table)?),
        "json" => Box::new(jsonfile::Json::new(table)?),
        "xml" => Box::new(xml::Xml::new(table)?),
        "ndjson" => Box::new(jsonfile::NdJson::new(table)?),
        "xlsx" => Box::new(xlsx::Xlsx::new(table)?),
        _ => return Err(vec![options::unknown_name(UNKNOWN_FORMAT, "format", name, &FORMATS)]),
    })
}

/// Converts an I/O error from reading a source file into a coded error: resource exhaustion, or otherwise `UNREADABLE`. The
/// caller adds the file name.
pub fn read_failed_error(error: &std::io::Error) -> Fault {
    resource_exhaustion::as_exhaustion_error(error).unwrap_or_else(|| {
        Fault::new(UNREADABLE, format!("reading the file failed: {}", error.kind()))
            .hint("check the disk and the file's permissions")
    })
}
