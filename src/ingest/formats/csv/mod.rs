//! Decodes CSV as county systems write it: GB18030 or UTF-8, Excel's `="2201…"` and leading apostrophes, and a trailer line.
//!
//! Records are split as bytes before decoding, so an encoding error affects only one record. A stray quote must not swallow
//! the following rows. If a multi-line record has the wrong field count, only its first line is rejected and the other lines
//! are parsed again.

use serde::Deserialize;

use super::{
    Format, Input, RowReader, bom,
    charset::{Charset, CharsetDetector},
    options, read_failed_error,
    required::RequiredColumns,
};
use errors::{Code, Fault};

pub mod dialect;
mod duplicate_ordinal;
pub(crate) mod header;
pub(crate) mod record;
mod repeated_header;
pub mod report;
pub(crate) mod row_profile;
mod rows;
pub(crate) mod split;
#[cfg(test)]
mod tests;
mod trailer;

use dialect::Dialect;
use duplicate_ordinal::DuplicateCounter;
use record::Records;
use repeated_header::{RecordKind, RepeatedHeaderDetector};
use report::RowCountCheck;
use row_profile::RowProfile;
use rows::Rows;
use split::Splitter;

/// A column the adapter needs is not in the header line, or the header names a column twice.
pub const COLUMNS: Code = Code::new(2020);
/// A row has more or fewer fields than the header.
pub const FIELD_COUNT: Code = Code::new(2021);
/// A quoted field does not end.
pub const QUOTE: Code = Code::new(2022);
/// The trailer line is missing, or its row count or digest does not match the file.
pub const TRAILER: Code = Code::new(2023);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    encoding: Option<String>,
    delimiter: Option<String>,
    trailer: Option<String>,
    columns: Option<Vec<String>>,
    #[serde(default)]
    required_columns: RequiredColumns,
    header: Option<bool>,
    row_limit: Option<usize>,
    twins: Option<Vec<String>>,
    backslash: Option<bool>,
    quotes: Option<bool>,
    null: Option<String>,
    report: Option<bool>,
}

/// The decoder for the format `csv`. Its options are:
///
/// - `encoding`, which may also be `UTF-16`.
/// - `delimiter`: one character, by default `,`.
/// - `trailer`: the kind of control line at the end.
/// - `columns`: names that the header must contain. Titles may precede the header. Without a header, they name the fields in
///   order.
/// - `header`: by default `true`.
/// - `row_limit`: in bytes, by default 65536.
/// - `twins`: the columns by which otherwise indistinguishable rows are numbered.
/// - The options of a [`Dialect`].
pub struct Csv {
    charset: Charset,
    /// Whether the declared encoding is UTF-16.
    is_utf16: bool,
    delimiter: u8,
    trailer: bool,
    /// Whether the row count printed by a database client serves as the trailer.
    counted: bool,
    columns: Vec<String>,
    required: RequiredColumns,
    header: bool,
    limit: usize,
    twins: Vec<String>,
    dialect: Option<Dialect>,
}

/// Parses the option `delimiter`, which defaults to a comma.
fn parse_delimiter(given: Option<&str>) -> Result<u8, Fault> {
    match given.unwrap_or(",").as_bytes() {
        [byte] if byte.is_ascii() && !matches!(byte, b'"' | b'\n' | b'\r') => Ok(*byte),
        _ => Err(options::invalid_option("delimiter", "must be one ASCII character").expected("for example `,`, `;` or a tab")),
    }
}

impl Csv {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        let mut faults = Vec::new();
        let wide = given.encoding.as_ref().is_some_and(|name| name.eq_ignore_ascii_case("utf-16"));
        let charset = Charset::from_name(given.encoding.as_deref().filter(|_| !wide)).unwrap_or_else(|fault| {
            faults.push(fault);
            Charset::Utf8
        });
        let delimiter = parse_delimiter(given.delimiter.as_deref()).unwrap_or_else(|fault| {
            faults.push(fault);
            b','
        });
        if !matches!(given.trailer.as_deref(), None | Some("count-md5" | "count" | "none")) {
            faults.push(options::invalid_option("trailer", "unknown trailer type").expected("`count-md5`, `count` or `none`"));
        }
        let header = given.header.unwrap_or(true);
        let columns = given.columns.unwrap_or_default();
        if !header && columns.is_empty() {
            faults.push(options::invalid_option("columns", "required for a file without a header line"));
        }
        let twins = given.twins.unwrap_or_default();
        if !twins.iter().all(|name| columns.contains(name)) {
            faults.push(options::invalid_option("twins", "names a column that is not in `columns`"));
        }
        let trailer = given.trailer.as_deref() == Some("count-md5");
        let limit = given.row_limit.unwrap_or(64 * 1024);
        let (backslash, quotes) = (given.backslash.unwrap_or(false), given.quotes.unwrap_or(true));
        if backslash && delimiter == b'\\' {
            faults.push(options::invalid_option(
                "backslash",
                "a backslash cannot be both the escape character and the `delimiter`",
            ));
        }
        let dialect = Dialect { backslash, quotes, null: given.null, report: given.report.unwrap_or(false) };
        let counted = given.trailer.as_deref() == Some("count");
        if counted && !dialect.report {
            faults.push(
                options::invalid_option("trailer", "`count` only applies to the output of a database client")
                    .expected("`report = true`"),
            );
        }
        let dialect = (dialect != Dialect::PLAIN).then_some(dialect);
        if faults.is_empty() {
            Ok(Self {
                charset,
                is_utf16: wide,
                delimiter,
                trailer,
                counted,
                columns,
                required: given.required_columns,
                header,
                limit,
                twins,
                dialect,
            })
        } else {
            Err(faults)
        }
    }

    /// Opens a reader of raw CSV records at the start of the file. A byte order mark overrides the declared charset.
    fn records<'a>(&self, input: impl Input + 'a) -> Result<Records<'a>, Vec<Fault>> {
        let (input, marked) = bom::open(input, self.is_utf16).map_err(|error| vec![read_failed_error(&error)])?;
        let mut records = Records::new(input, self.limit, self.delimiter, marked.unwrap_or(self.charset), self.trailer);
        records.dialect.clone_from(&self.dialect);
        Ok(records)
    }

    /// Creates the detector for repeats of the header that `records` has just read.
    fn header_detector(&self, header: &[String], records: &Records) -> RepeatedHeaderDetector {
        RepeatedHeaderDetector::new(if self.header { header } else { &[] }, &self.columns, records)
    }
}

impl Format for Csv {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let read_error = |error: std::io::Error| vec![read_failed_error(&error)];
        let mut records = self.records(&mut *input)?;
        let header = self.read_header(&mut records)?;
        self.required.check(COLUMNS, header.iter().map(String::as_str))?;
        let (charset, header_detector) = (records.charset, self.header_detector(&header, &records));
        let (mut count, mut headers, mut charset_detector, mut row_count) =
            (0, 0, CharsetDetector::default(), RowCountCheck::default());
        while let Some(record) = records.next().map_err(read_error)? {
            count += 1;
            match header_detector.classify(&record) {
                RecordKind::Row => {
                    charset_detector.observe_row(charset, record.number, &record.bytes);
                    row_count.row();
                }
                RecordKind::Header => {
                    headers += 1;
                    row_count.observe_decoration(&record, charset);
                }
                RecordKind::ConflictingHeader => return Err(vec![repeated_header::conflicting_header_error(record.number)]),
            }
            records.reuse(record);
        }
        let trailer = records.trailer.take();
        drop(records);
        if self.trailer {
            self.check_trailer(trailer.as_ref(), count, input)?;
        }
        let fault = charset_detector.mismatch_error(charset).or_else(|| row_count.truncation_error().filter(|_| self.counted));
        fault.map_or(Ok(count - headers), |fault| Err(vec![fault]))
    }

    fn rows(&self, mut input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let mut beginning = self.records(&mut *input)?;
        self.read_header(&mut beginning)?;
        let delimiter = beginning.delimiter;
        let profile = RowProfile::from_sample(&mut beginning, delimiter).map_err(|error| vec![read_failed_error(&error)])?;
        drop(beginning);
        let mut records = self.records(input)?;
        let header = self.read_header(&mut records)?;
        let header_detector = self.header_detector(&header, &records);
        let (splitter, duplicates) = (Splitter::new(records, profile), DuplicateCounter::new(self.twins.clone()));
        Ok(Box::new(Rows::new(splitter, header.into_iter().collect(), header_detector, duplicates)))
    }

    fn may_be_cut(&self) -> bool {
        !self.trailer && !self.counted
    }
}
