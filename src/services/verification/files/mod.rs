//! File-based exchange of queries and answers, for banks without an API. It uses a folder, often on an SFTP server: the hub
//! writes to `out` and the bank writes to `in`.
//!
//! | file | written by | content |
//! |---|---|---|
//! | `JLHD_<bank>_<yyyymmdd>_<seq>.REQ` | hub | queries |
//! | `….ACK` | bank | confirms that the request file arrived intact |
//! | `….RSP` | bank | answers |
//! | `….ERR` | either side | why a file or answer was rejected. The other side resends under the same name |
//!
//! A file has a header (line count and digest of the detail lines), detail lines, and a trailer (line count and a signature
//! over everything before it). A truncated file is rejected entirely. Processing is idempotent.
//!
//! [`line`] encodes lines and [`pack`](pack) whole files. [`answer_lines`] turns lines into answers, [`send`] creates and uploads
//! request files, and [`receive`] processes the bank's files. [`DropBox`] abstracts the folder.

use async_trait::async_trait;
use serde_json::Value;

use errors::{Code, Fault};

pub mod answer_lines;
pub mod line;
pub mod pack;
pub mod receive;
pub(super) mod received_file;
pub mod send;
#[cfg(test)]
mod tests;

use line::LineFormat;

/// The file is incomplete: it has no trailer, or data follows the trailer.
pub const FILE_INCOMPLETE: Code = Code::new(6801);
/// The line counts in the header and trailer do not match the detail lines.
pub const FILE_COUNT: Code = Code::new(6802);
/// The detail lines do not match the digest in the header.
pub const FILE_DIGEST: Code = Code::new(6803);
/// A line or the header is not in the agreed format.
pub const FILE_FORM: Code = Code::new(6804);
/// The file's signature is invalid.
pub const FILE_SIGNATURE: Code = Code::new(6805);
/// The bank rejected the file.
pub const FILE_REFUSED: Code = Code::new(6806);
/// The folder of the bank cannot be read or written.
pub const FOLDER_UNAVAILABLE: Code = Code::new(6807);
/// A file in `in` remains unprocessed.
pub const FILE_LEFT: Code = Code::new(6811);

/// File name prefix for query files.
pub const QUERIES: &str = "JLHD";
/// File name prefix for delivery files.
pub const DELIVERIES: &str = "JLSJ";

/// Maximum size of a file that is read.
pub const MAX_FILE_BYTES: u64 = 32 << 20;

/// The folder through which the hub exchanges files with one bank.
#[async_trait]
pub trait DropBox: Send + Sync {
    /// Returns the line format of this bank's files.
    fn form(&self) -> LineFormat;
    /// Atomically writes a file to the folder `out`, which the bank reads, replacing any file of the same name.
    async fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Fault>;
    /// Lists the names of the finished files in the folder `in`, which the bank writes, oldest first. Files from the same
    /// second are sorted by name.
    async fn list(&self) -> Result<Vec<String>, Fault>;
    /// Makes the next `list` call scan the folder without delay, because the last listing was not useful. The default does
    /// nothing.
    fn rescan_now(&self) {}
    /// Allows `list` to omit this unusable file for a while, unless the file changes. The default does nothing.
    fn skip_for_now(&self, _name: &str) {}
    /// Returns whether the bank appeared to have finished writing this file at the last listing.
    fn is_stable(&self, name: &str) -> bool;
    /// Reads a file that the bank wrote to the folder `in`. Returns `None` if it is gone or larger than [`MAX_FILE_BYTES`].
    async fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault>;
    /// Deletes a file from the folder `in` if it still has the content `taken` that the hub read, because the bank may have
    /// replaced it. A missing file counts as success.
    async fn remove(&self, name: &str, taken: &[u8]) -> Result<(), Fault>;
    /// Signs content with the hub's key for this bank.
    fn sign(&self, content: &[u8]) -> String;
    /// Returns whether `signature` is the bank's valid signature of `content`. Also returns true if no key is configured for
    /// the bank.
    fn is_signed(&self, content: &[u8], signature: &str) -> bool;
}

/// The bank, date and sequence number that identify a file, in both its name and its header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BatchFileName {
    pub bank: String,
    /// The date as `yyyymmdd`.
    pub day: String,
    pub seq: i64,
}

impl BatchFileName {
    /// Returns the name of the hub's request file without its extension: `JLHD_<bank>_<yyyymmdd>_<seq>`.
    pub fn stem(&self) -> String {
        self.stem_in(QUERIES)
    }

    /// Returns the file name `<series>_<bank>_<yyyymmdd>_<seq>`, without an extension. `series` is the prefix [`QUERIES`] or
    /// [`DELIVERIES`].
    pub fn stem_in(&self, series: &str) -> String {
        format!("{series}_{}_{}_{:04}", self.bank, self.day, self.seq)
    }

    /// Parses a file name of the form `<series>_<bank>_<yyyymmdd>_<seq>.<extension>`, for any bank, and returns the extension
    /// separately. Returns `None` for other names.
    pub fn parse<'a>(series: &str, file: &'a str) -> Option<(Self, &'a str)> {
        let (stem, extension) = file.rsplit_once('.')?;
        let mut parts = stem.strip_prefix(series)?.strip_prefix('_')?.rsplitn(3, '_');
        let (seq, day, bank) = (parts.next()?, parts.next()?, parts.next()?);
        let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        // A busy day can have more than 9,999 files.
        if day.len() != 8 || seq.len() < 4 || !digits(day) || !digits(seq) || bank.contains(['/', '\\']) {
            return None;
        }
        Some((Self { bank: bank.to_owned(), day: day.to_owned(), seq: seq.parse().ok()? }, extension))
    }

    /// Parses the name `file`, ignoring case, and returns its extension separately in upper case. Returns `None` unless it is a
    /// valid name with the prefix `series` for this `bank`.
    pub fn of(series: &str, bank: &str, file: &str) -> Option<(Self, String)> {
        let file = file.to_ascii_uppercase();
        let (name, extension) = Self::parse(series, &file).filter(|(name, _)| name.bank.eq_ignore_ascii_case(bank))?;
        Some((Self { bank: bank.to_owned(), ..name }, extension.to_owned()))
    }
}

/// Converts a date such as `2017-06-30` to the file form `20170630`.
pub fn compact(day: &str) -> String {
    day.replace('-', "")
}

/// Converts an `asset-query` record to the fields of its line in a bank's request file, in the order of [`line::QUERY`].
pub fn query_fields(record: &Value) -> [String; 6] {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let subject = &record["subject"];
    [
        "D".to_owned(),
        text(&record["query_no"]),
        text(&subject["name"]),
        text(&subject["id_type"]),
        text(&subject["id_number"]),
        compact(&text(&record["as_of"])),
    ]
}
