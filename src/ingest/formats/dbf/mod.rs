//! Decodes DBF, the table file of dBase and Visual FoxPro.
//!
//! Existing libraries turn N fields into binary floats and skip deleted rows. This reader keeps numbers as strings and
//! reports a deleted row as a change.
//!
//! The layout is a 32-byte header, 32 bytes per field, 0x0D, and then fixed-length records. The first byte of a record is a
//! space, or `*` (0x2A) if it is deleted.

use std::io::{BufReader, Read, SeekFrom};

use serde::Deserialize;

use super::{
    Format, Input, RowReader,
    charset::{Charset, CharsetDetector},
    options, read_failed_error,
    required::RequiredColumns,
};
use errors::{Code, Fault};

mod header;
pub mod memo;
mod rows;
#[cfg(test)]
mod tests;

use header::{Field, Header};
use memo::MemoFile;
use rows::Rows;

/// The file is not a DBF, or its header contradicts itself.
pub const HEADER: Code = Code::new(2040);
/// The header declares more or fewer records than the file holds.
pub const COUNT: Code = Code::new(2041);
/// The code page of the file is not the declared charset.
pub const CODE_PAGE: Code = Code::new(2042);
/// A record is damaged: its deletion mark is neither a space nor `*`.
pub const RECORD: Code = Code::new(2043);

/// Maximum bytes of end markers and zeros skipped after the last declared record when checking for an extra record.
const MAX_TRAILING_PADDING: u64 = 4096;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    encoding: Option<String>,
    deleted: Option<String>,
    code_page: Option<String>,
    columns: Option<Vec<String>>,
    #[serde(default)]
    required_columns: RequiredColumns,
    memo: Option<String>,
    memo_limit: Option<u64>,
}

/// The decoder for the format `dbf`. Blank N, D, L and T fields are null, as are fields that Visual FoxPro marks as null.
///
/// Options:
///
/// - `encoding`: by default GBK.
/// - `deleted`: `"emit"` or `"skip"`. Emitted rows have `_deleted: true`.
/// - `code_page`: `"check"` or `"ignore"`.
/// - `columns`: names that must be in the file.
/// - `memo`: `"fpt"` reads memo fields from the .FPT sidecar file, and `"none"` leaves them null.
/// - `memo_limit`: in bytes, by default 64 KiB.
pub struct Dbf {
    charset: Charset,
    skip_deleted: bool,
    check_code_page: bool,
    columns: Vec<String>,
    required: RequiredColumns,
    with_memos: bool,
    memo_limit: u64,
}

impl Dbf {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        let given: Options = options::read(table)?;
        let mut faults = Vec::new();
        let charset = Charset::from_name(given.encoding.as_deref()).unwrap_or_else(|fault| {
            faults.push(fault);
            Charset::Gb18030
        });
        if !matches!(given.deleted.as_deref(), None | Some("emit" | "skip")) {
            faults.push(options::invalid_option("deleted", "unknown value").expected("`emit` or `skip`"));
        }
        if !matches!(given.code_page.as_deref(), None | Some("check" | "ignore")) {
            faults.push(options::invalid_option("code_page", "unknown value").expected("`check` or `ignore`"));
        }
        if !matches!(given.memo.as_deref(), None | Some("fpt" | "none")) {
            faults.push(options::invalid_option("memo", "unknown value").expected("`fpt` or `none`"));
        }
        let (with_memos, memo_limit) = (given.memo.as_deref() == Some("fpt"), given.memo_limit.unwrap_or(64 * 1024));
        let skip_deleted = given.deleted.as_deref() == Some("skip");
        let check_code_page = given.code_page.as_deref() != Some("ignore");
        let columns = given.columns.unwrap_or_default();
        if faults.is_empty() {
            Ok(Self { charset, skip_deleted, check_code_page, columns, required: given.required_columns, with_memos, memo_limit })
        } else {
            Err(faults)
        }
    }

    /// Opens the `.FPT` file that holds the DBF table's memo (long text) fields. Returns `None` if memos are disabled, the
    /// table has no memo fields or the file does not exist.
    fn memos(&self, header: &Header, input: &dyn Input) -> Result<Option<MemoFile>, Fault> {
        if !self.with_memos || !header.fields.iter().any(Field::is_memo) {
            return Ok(None);
        }
        let file = input.beside(memo::EXTENSION).map_err(|error| read_failed_error(&error))?;
        file.map(|file| MemoFile::open(file, self.memo_limit)).transpose()
    }

    /// Changes the letter case of DBF field names to match the adapter's `columns`, because programs other than FoxPro keep
    /// lowercase names. Unlisted fields are uppercased if all of `columns` are uppercase. Does nothing if every column already
    /// matches exactly.
    fn rename(&self, fields: &mut [Field]) {
        if self.columns.iter().all(|needed| fields.iter().any(|field| field.name == *needed)) {
            return;
        }
        let capitals = self.columns.iter().all(|needed| !needed.contains(|c: char| c.is_ascii_lowercase()));
        for field in fields {
            match self.columns.iter().find(|needed| field.name.eq_ignore_ascii_case(needed)) {
                Some(needed) => field.name.clone_from(needed),
                None if capitals => field.name.make_ascii_uppercase(),
                None => {}
            }
        }
    }

    fn header(&self, input: &mut dyn Input) -> Result<Header, Vec<Fault>> {
        input.seek(SeekFrom::Start(0)).map_err(|error| vec![read_failed_error(&error)])?;
        let mut header = Header::read(input, self.charset).map_err(|fault| vec![fault])?;
        let mut faults = Vec::new();
        self.rename(&mut header.fields);
        // 0x4D and 0x7A are Windows and FoxPro code page 936. 0x00 means unspecified.
        if self.check_code_page && !matches!(header.code_page, 0x00 | 0x4d | 0x7a) {
            let fault =
                Fault::new(CODE_PAGE, format!("the code page byte is 0x{:02X}", header.code_page)).expected("0x4D, 0x7A or 0x00");
            faults.push(fault.hint("if the text is GBK anyway, set `code_page = \"ignore\"`"));
        }
        let known: Vec<&str> = header.fields.iter().map(|field| field.name.as_str()).collect();
        for needed in self.columns.iter().filter(|needed| !known.contains(&needed.as_str())) {
            faults.push(options::unknown_name(super::csv::COLUMNS, "column", needed, &known).at_column(needed.clone()));
        }
        for twice in self.columns.iter().filter(|needed| known.iter().filter(|name| *name == needed).count() > 1) {
            let fault = Fault::new(HEADER, "two fields have this name").at_column(twice.clone());
            faults.push(fault.hint("field names are truncated to ten bytes: rename one of them"));
        }
        if faults.is_empty() { Ok(header) } else { Err(faults) }
    }
}

impl Format for Dbf {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let header = self.header(input)?;
        self.required.check(super::csv::COLUMNS, header.fields.iter().map(|field| field.name.as_str()))?;
        let has_memos = self.memos(&header, input).map_err(|fault| vec![fault])?.is_some();
        let read_error = |error: std::io::Error| vec![read_failed_error(&error)];
        let size = input.seek(SeekFrom::End(0)).map_err(read_error)?;
        check_size(&header, size, input).map_err(|fault| vec![fault])?;
        input.seek(SeekFrom::Start(header.length)).map_err(read_error)?;
        let mut input = BufReader::with_capacity(64 * 1024, input);
        let (mut record, mut count, mut detector) = (vec![0; header.record_length], 0, CharsetDetector::default());
        for number in 1..=header.records {
            input.read_exact(&mut record).map_err(read_error)?;
            count += u64::from(!(self.skip_deleted && record[0] == b'*'));
            if self.with_memos
                && !has_memos
                && header.fields.iter().any(|field| field.block(&record).is_ok_and(|block| block.is_some()))
            {
                let fault = Fault::new(memo::MISSING, "records have memos, but the .FPT file is missing").at_row(number);
                return Err(vec![fault.hint("put the .FPT into the folder before the .DBF, or both into one archive")]);
            }
            for field in header.fields.iter().filter(|field| matches!(field.kind, b'C' | b'V')) {
                detector.observe_row(self.charset, number, field.raw_bytes(&record));
            }
        }
        detector.mismatch_error(self.charset).map_or(Ok(count), |fault| Err(vec![fault]))
    }

    fn rows(&self, mut input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let header = self.header(&mut *input)?;
        let memos = self.memos(&header, &*input).map_err(|fault| vec![fault])?;
        input.seek(SeekFrom::Start(header.length)).map_err(|error| vec![read_failed_error(&error)])?;
        let record = vec![0; header.record_length];
        let names = header.fields.iter().filter(|field| field.kind != b'0').map(|field| field.name.clone()).collect();
        let input = BufReader::with_capacity(64 * 1024, input);
        Ok(Box::new(Rows {
            input,
            header,
            names,
            memos,
            record,
            number: 0,
            charset: self.charset,
            skip_deleted: self.skip_deleted,
        }))
    }

    fn companion(&self) -> Option<&'static str> {
        self.with_memos.then_some(memo::EXTENSION)
    }
}

/// Checks that the file holds exactly the number of records that its header declares. Trailing end markers, zeros and
/// fragments shorter than a record are allowed.
fn check_size(header: &Header, size: u64, input: &mut dyn Input) -> Result<(), Fault> {
    let (body, length) = (size.saturating_sub(header.length), header.record_length as u64);
    let need = header.records * length;
    let fault = |actual: u64| {
        let fault = Fault::new(COUNT, format!("the header declares {} records, but the file has {actual}", header.records));
        fault.expected("the record count in the header")
    };
    if size < header.length || body < need {
        return Err(fault(body / length).hint("the file is truncated, ask the sender to resend it"));
    }
    let mut trailing = Vec::new();
    let end = input.seek(SeekFrom::Start(header.length + need)).map_err(|error| read_failed_error(&error))?;
    input.take(length + MAX_TRAILING_PADDING).read_to_end(&mut trailing).map_err(|error| read_failed_error(&error))?;
    let start = trailing.iter().position(|byte| !matches!(byte, 0 | 0x1a | b'\r' | b'\n')).unwrap_or(trailing.len());
    let next = trailing[start..].get(..header.record_length).and_then(<[u8]>::split_first);
    let blank = |byte: &u8| matches!(byte, b' ' | 0 | 0x1a);
    if next.is_none_or(|(mark, values)| !matches!(mark, b' ' | b'*') || values.iter().all(blank)) {
        return Ok(());
    }
    Err(fault(header.records + (size - end) / length).hint("open and close the table in FoxPro to repair its header"))
}
