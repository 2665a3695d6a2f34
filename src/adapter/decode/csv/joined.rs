//! Files that were joined into one: the header of the second stands among the rows, and may have another order.

use encoding_rs::GB18030;

use super::{
    COLUMNS,
    header::plain,
    record::{self, Record, Records},
    report,
};
use crate::decode::{charset::Charset, mark};
use base::{domain::text::nfkc, error::Fault};

/// What a record is.
#[derive(Debug, PartialEq)]
pub enum Line {
    Row,
    /// The header once more, or what else a report has around its rows.
    Header,
    /// A header by which the rows below it have their fields elsewhere.
    Other,
}

/// Knows the header of a file when it comes again.
pub struct Joined {
    /// All names here are [`plain`].
    header: Vec<String>,
    /// The names that make a line a header.
    wanted: Vec<String>,
    /// The pieces of the first of them, each in both widths: every row is asked, and most need not be split for that.
    signs: Vec<[Vec<u8>; 2]>,
    charset: Charset,
    delimiter: u8,
    report: bool,
}

impl Joined {
    /// `header` is empty for a file without one; where the adapter lists no `columns`, all of the header count.
    pub fn new(header: &[String], columns: &[String], records: &Records) -> Self {
        let names = if columns.is_empty() || header.is_empty() { header } else { columns };
        let names = || names.iter().map(String::as_str).filter(|name| !name.is_empty());
        let wanted: Vec<String> = names().map(plain).collect();
        let bytes = |name: &str| match records.charset {
            Charset::Utf8 => name.as_bytes().to_vec(),
            _ => GB18030.encode(name).0.into_owned(),
        };
        let first = nfkc(names().next().unwrap_or_default());
        let signs = pieces(&first).map(|piece| [bytes(piece), bytes(&wide(piece))]).collect();
        let report = records.dialect.as_ref().is_some_and(|dialect| dialect.report);
        let header = header.iter().map(|name| plain(name)).collect();
        Self { header, wanted, signs, charset: records.charset, delimiter: records.delimiter, report }
    }

    pub fn line(&self, record: &Record) -> Line {
        if self.report && self.is_frame(record) {
            return Line::Header;
        }
        let has = |widths: &[Vec<u8>; 2]| widths.iter().any(|sign| has_sign(&record.bytes, sign));
        if record.too_long || self.wanted.is_empty() || !self.signs.iter().all(has) {
            return Line::Row;
        }
        let bytes = record.bytes.strip_prefix(mark::UTF8).unwrap_or(&record.bytes);
        let Ok(text) = self.charset.decode(bytes) else { return Line::Row };
        let fields = record::fields(text.into_owned(), self.delimiter, self.header.len());
        let names: Vec<(usize, String)> =
            fields.iter().map(|name| plain(name.unwrap_or_default())).enumerate().filter(|(_, name)| !name.is_empty()).collect();
        let has_all = self.wanted.iter().all(|wanted| names.iter().any(|(_, name)| name == wanted));
        let known = names.iter().filter(|(_, name)| self.header.contains(name));
        // One or two names may be values: 姓名 in a column that says what was corrected.
        if !has_all || self.wanted.len() <= 2 && known.count() * 2 <= names.len() {
            return Line::Row;
        }
        let has_moved = |(at, name): &(usize, String)| {
            let mut header = self.header.iter().enumerate();
            self.header.get(*at) != Some(name)
                && header.any(|(place, known)| !known.is_empty() && (place == *at) != (known == name))
        };
        if names.iter().any(has_moved) { Line::Other } else { Line::Header }
    }

    fn is_frame(&self, record: &Record) -> bool {
        !record.too_long && self.charset.decode(&record.bytes).is_ok_and(|line| report::is_frame(&line, self.delimiter))
    }
}

/// What stays together in every spelling of a name: its words of ASCII, and each ideograph.
fn pieces(name: &str) -> impl Iterator<Item = &str> {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.chain(name.matches(|c: char| !c.is_ascii() && c.is_alphabetic()))
}

fn wide(piece: &str) -> String {
    piece.chars().filter(char::is_ascii).filter_map(|c| char::from_u32(u32::from(c) + 0xfee0)).collect()
}

fn has_sign(bytes: &[u8], sign: &[u8]) -> bool {
    let Some(first) = sign.first() else { return false };
    let is_at = |at: usize| bytes.get(at..at + sign.len()).is_some_and(|part| part.eq_ignore_ascii_case(sign));
    memchr::memchr2_iter(first.to_ascii_lowercase(), first.to_ascii_uppercase(), bytes).any(is_at)
}

/// Why a file with a [`Line::Other`] in this row is refused.
pub fn refusal(row: u64) -> Fault {
    let fault = Fault::new(COLUMNS, "a second header has other columns than the first, or another order").at_row(row);
    fault.expected("one header").hint("files were joined into one; send each by itself")
}
