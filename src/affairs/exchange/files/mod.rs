//! Queries and answers in files, for banks that accept no calls: a folder, often on an SFTP server, with `out` for what the
//! hub writes and `in` for what the bank writes.
//!
//! | file | from | says |
//! |---|---|---|
//! | `JLHD_<bank>_<yyyymmdd>_<seq>.REQ` | hub | queries |
//! | `….ACK` | bank | the request file is here and whole |
//! | `….RSP` | bank | answers |
//! | `….ERR` | whoever got a file that cannot be used, or answers that are refused | why; the other side sends it again, or right answers, under the same name |
//!
//! A file has a header (count, digest of the details), details, and a trailer (count, signature over everything before it).
//! Half a file has no trailer, or another count; nothing of it is taken. A file that comes twice has one effect.
//!
//! [`line`] writes and reads lines, [`pack`](pack) whole files, [`told`] makes answers of lines, [`send`] makes and puts request
//! files, [`take`] looks at what the bank has put. The folder itself is outside, behind [`DropBox`].

use async_trait::async_trait;
use serde_json::Value;

use base::error::{Code, Fault};

pub mod line;
pub mod pack;
pub(super) mod seen;
pub mod send;
pub mod take;
#[cfg(test)]
mod tests;
pub mod told;

use line::Form;

/// Half a file: it has no trailer, or something stands behind it.
pub const FILE_INCOMPLETE: Code = Code::new(6801);
/// Header, trailer and details do not agree about their number.
pub const FILE_COUNT: Code = Code::new(6802);
/// The details are not those whose digest stands in the header.
pub const FILE_DIGEST: Code = Code::new(6803);
/// A line of the file, or its header, is not of the agreed form.
pub const FILE_FORM: Code = Code::new(6804);
/// The signature of the file does not fit.
pub const FILE_SIGNATURE: Code = Code::new(6805);
/// The bank has refused the file.
pub const FILE_REFUSED: Code = Code::new(6806);
/// The folder of the bank cannot be read or written.
pub const NO_BOX: Code = Code::new(6807);
/// A file lies in `in` and is not taken.
pub const FILE_LEFT: Code = Code::new(6811);

/// What the names of files begin with: those of queries,
pub const QUERIES: &str = "JLHD";
/// and those of deliveries.
pub const DELIVERIES: &str = "JLSJ";

/// Largest file that is read.
pub const MOST_BYTES: u64 = 32 << 20;

/// The folder of a bank.
#[async_trait]
pub trait DropBox: Send + Sync {
    /// How the lines of its files look.
    fn form(&self) -> Form;
    /// Writes a file into `out`, whole or not at all, in place of one of the same name.
    async fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Fault>;
    /// Names of the finished files in `in`, in the order in which they were written; those of one second by their names.
    async fn list(&self) -> Result<Vec<String>, Fault>;
    /// The last listing was in vain: the next one is not put off.
    fn look_again(&self) {}
    /// A file was read in vain: it need not be listed for a while, unless it changes.
    fn pass_over(&self, _name: &str) {}
    /// Whether nobody was writing a file at the last listing, as far as can be told.
    fn is_at_rest(&self, name: &str) -> bool;
    /// One file of `in`; none if it is gone or longer than [`MOST_BYTES`].
    async fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Fault>;
    /// Takes a file out of `in` if it still has the bytes that were `taken`: the bank may have put the next one in its place.
    /// None there is as good.
    async fn remove(&self, name: &str, taken: &[u8]) -> Result<(), Fault>;
    /// The hub's signature, with a key of this bank alone.
    fn sign(&self, content: &[u8]) -> String;
    /// Whether a signature is the bank's; true where no key of it is agreed.
    fn is_signed(&self, content: &[u8], signature: &str) -> bool;
}

/// Bank, day and number of a file, which its name and its header tell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    pub bank: String,
    /// `yyyymmdd`
    pub day: String,
    pub seq: i64,
}

impl Name {
    /// Of a file of queries, without the ending.
    pub fn stem(&self) -> String {
        self.stem_in(QUERIES)
    }

    /// The same in a series: [`QUERIES`] or [`DELIVERIES`].
    pub fn stem_in(&self, series: &str) -> String {
        format!("{series}_{}_{}_{:04}", self.bank, self.day, self.seq)
    }

    /// The name and ending of a file of a series, of whichever bank.
    pub fn parse<'a>(series: &str, file: &'a str) -> Option<(Self, &'a str)> {
        let (stem, ending) = file.rsplit_once('.')?;
        let mut parts = stem.strip_prefix(series)?.strip_prefix('_')?.rsplitn(3, '_');
        let (seq, day, bank) = (parts.next()?, parts.next()?, parts.next()?);
        let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        // A busy day has more than 9,999 files.
        if day.len() != 8 || seq.len() < 4 || !digits(day) || !digits(seq) || bank.contains(['/', '\\']) {
            return None;
        }
        Some((Self { bank: bank.to_owned(), day: day.to_owned(), seq: seq.parse().ok()? }, ending))
    }

    /// Name and ending of a file of this series and bank, in whichever case its system has written the name; the ending in capitals.
    pub fn of(series: &str, bank: &str, file: &str) -> Option<(Self, String)> {
        let file = file.to_ascii_uppercase();
        let (name, ending) = Self::parse(series, &file).filter(|(name, _)| name.bank.eq_ignore_ascii_case(bank))?;
        Some((Self { bank: bank.to_owned(), ..name }, ending.to_owned()))
    }
}

/// `2017-06-30` as files write it, and back.
pub fn compact(day: &str) -> String {
    day.replace('-', "")
}

/// The fields of one query, as [`line::QUERY`] has them.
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
