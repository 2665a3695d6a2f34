//! Detects repeated headers in concatenated CSV files. A repeated header may list the columns in another order.

use encoding_rs::GB18030;

use super::{
    COLUMNS,
    header::normalize_name,
    record::{self, Record, Records},
    report,
};
use crate::{bom, charset::Charset};
use errors::Fault;
use model::china::text::nfkc;

/// The classification of a CSV record.
#[derive(Debug, PartialEq)]
pub enum RecordKind {
    Row,
    /// A repeat of the header, or a non-data line of a database report.
    Header,
    /// A header with different column positions, so the rows below it would be misread.
    ConflictingHeader,
}

/// Recognizes repeats of a file's header among its rows.
pub struct RepeatedHeaderDetector {
    /// The file's column names. All names in this struct are normalized with [`normalize_name`].
    header: Vec<String>,
    /// The names that make a line a header.
    wanted: Vec<String>,
    /// Fragments of the first wanted name, in half-width and full-width form. They let most rows be ruled out without
    /// splitting them into fields.
    fragments: Vec<[Vec<u8>; 2]>,
    charset: Charset,
    delimiter: u8,
    report: bool,
}

impl RepeatedHeaderDetector {
    /// Creates the detector for header lines that repeat later in a CSV file. A line counts as a header if it has all of the
    /// adapter's `columns` or, if none are listed, all names in `header`. `header` is empty for a file without one.
    pub fn new(header: &[String], columns: &[String], records: &Records) -> Self {
        let names = if columns.is_empty() || header.is_empty() { header } else { columns };
        let names = || names.iter().map(String::as_str).filter(|name| !name.is_empty());
        let wanted: Vec<String> = names().map(normalize_name).collect();
        let bytes = |name: &str| match records.charset {
            Charset::Utf8 => name.as_bytes().to_vec(),
            _ => GB18030.encode(name).0.into_owned(),
        };
        let first = nfkc(names().next().unwrap_or_default());
        let fragments = pieces(&first).map(|piece| [bytes(piece), bytes(&to_full_width(piece))]).collect();
        let report = records.dialect.as_ref().is_some_and(|dialect| dialect.report);
        let header = header.iter().map(|name| normalize_name(name)).collect();
        Self { header, wanted, fragments, charset: records.charset, delimiter: records.delimiter, report }
    }

    pub fn classify(&self, record: &Record) -> RecordKind {
        if self.report && self.is_frame(record) {
            return RecordKind::Header;
        }
        let has = |widths: &[Vec<u8>; 2]| widths.iter().any(|fragment| contains_fragment(&record.bytes, fragment));
        if record.too_long || self.wanted.is_empty() || !self.fragments.iter().all(has) {
            return RecordKind::Row;
        }
        let bytes = record.bytes.strip_prefix(bom::UTF8).unwrap_or(&record.bytes);
        let Ok(text) = self.charset.decode(bytes) else { return RecordKind::Row };
        let fields = record::fields(text.into_owned(), self.delimiter, self.header.len());
        let names: Vec<(usize, String)> = fields
            .iter()
            .map(|name| normalize_name(name.unwrap_or_default()))
            .enumerate()
            .filter(|(_, name)| !name.is_empty())
            .collect();
        let has_all = self.wanted.iter().all(|wanted| names.iter().any(|(_, name)| name == wanted));
        let known = names.iter().filter(|(_, name)| self.header.contains(name));
        // One or two column names may occur as values, such as 姓名 in a column that names a corrected field.
        if !has_all || self.wanted.len() <= 2 && known.count() * 2 <= names.len() {
            return RecordKind::Row;
        }
        let has_moved = |(at, name): &(usize, String)| {
            let mut header = self.header.iter().enumerate();
            self.header.get(*at) != Some(name)
                && header.any(|(index, known)| !known.is_empty() && (index == *at) != (known == name))
        };
        if names.iter().any(has_moved) { RecordKind::ConflictingHeader } else { RecordKind::Header }
    }

    fn is_frame(&self, record: &Record) -> bool {
        !record.too_long && self.charset.decode(&record.bytes).is_ok_and(|line| report::is_decoration(&line, self.delimiter))
    }
}

/// Splits a column name into the fragments that all its case and width variants share: its ASCII words and each ideograph.
fn pieces(name: &str) -> impl Iterator<Item = &str> {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.chain(name.matches(|c: char| !c.is_ascii() && c.is_alphabetic()))
}

fn to_full_width(piece: &str) -> String {
    piece.chars().filter(char::is_ascii).filter_map(|c| char::from_u32(u32::from(c) + 0xfee0)).collect()
}

fn contains_fragment(bytes: &[u8], fragment: &[u8]) -> bool {
    let Some(first) = fragment.first() else { return false };
    let is_at = |at: usize| bytes.get(at..at + fragment.len()).is_some_and(|part| part.eq_ignore_ascii_case(fragment));
    memchr::memchr2_iter(first.to_ascii_lowercase(), first.to_ascii_uppercase(), bytes).any(is_at)
}

/// Builds the error that rejects a CSV file because a second header at `row` has other columns, or another column order, than
/// the first.
pub fn conflicting_header_error(row: u64) -> Fault {
    let fault =
        Fault::new(COLUMNS, "a second header has different columns or a different column order than the first").at_row(row);
    fault.expected("one header").hint("the file looks like several files concatenated, send each one separately")
}
