//! Opens workbooks of Excel 2003 and earlier (`.xls`), which are a stream of BIFF records in a compound file.
//!
//! `calamine` can loop on the sector chains of a compound file, and takes the first stream of the right name in any directory. It
//! is therefore given a new file with only the [scanned](super::xls_scan) records.

use std::{
    borrow::Cow,
    io::{self, Cursor, Read, Write},
};

use calamine::{Cell, Data, DataRef, Range, Xls, XlsOptions};
use cfb::{CompoundFile, Version};

use super::{
    BROKEN, Limits,
    format::{CellFormats, apply_format},
    marks::Position,
    xls_bare, xls_charset,
    xls_scan::scan,
};
use crate::charset::Charset;
use errors::Fault;

const MAGIC: &[u8] = b"\xd0\xcf\x11\xe0";
/// The minimum size of a regular stream. Shorter ones go into the compound file's mini stream.
const SHORT_STREAM: usize = 4096;

/// An `.xls` workbook that `calamine` has loaded completely.
pub type XlsBook = Xls<Cursor<Vec<u8>>>;

/// Returns whether the bytes look like an `.xls` workbook: an OLE compound file, or bare Excel (BIFF) records without one.
pub fn is_xls(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC) || xls_bare::is_bare(bytes)
}

/// Returns whether a workbook stream predates Excel 97, and so stores strings as bytes in a code page instead of Unicode. Like
/// `calamine`, it decides by the version and type in the first record.
pub fn has_byte_strings(stream: &[u8]) -> bool {
    matches!(
        (u16_at(stream, 4), u16_at(stream, 6)),
        (Some(0x0002 | 0x0007 | 0x0200 | 0x0300 | 0x0400 | 0x0500), _) | (Some(0), Some(0x1000))
    )
}

/// Builds the error for a damaged or incomplete workbook.
pub fn damaged_workbook_error() -> Fault {
    Fault::new(BROKEN, "the workbook is damaged or incomplete")
        .expected("an .xlsx or .xls file")
        .hint("open it in Excel and save it again")
}

/// Extracts the BIFF record stream of a workbook.
///
/// # Errors
/// The workbook is damaged or password-protected.
pub fn stream(bytes: &[u8], limits: &Limits) -> Result<Vec<u8>, Fault> {
    if xls_bare::is_bare(bytes) {
        return xls_bare::stream(bytes);
    }
    let mut file = match CompoundFile::open(Cursor::new(Cow::Borrowed(bytes))) {
        Ok(file) => file,
        Err(_) => CompoundFile::open(Cursor::new(Cow::Owned(repair_directory_order(bytes).ok_or_else(damaged_workbook_error)?)))
            .map_err(|_| damaged_workbook_error())?,
    };
    if file.is_stream("/EncryptedPackage") {
        return Err(password_error());
    }
    let name = ["/Workbook", "/Book"].into_iter().find(|name| file.is_stream(name)).ok_or_else(damaged_workbook_error)?;
    let mut stream = Vec::new();
    let read = file.open_stream(name).and_then(|part| part.take(limits.file).read_to_end(&mut stream));
    read.map_err(|_| damaged_workbook_error()).map(|_| stream)
}

/// Returns a copy of a compound file in which the `Workbook` directory entry has no left sibling. `JExcelApi` puts the document
/// properties there, violating the sort order. Returns `None` if that entry does not directly follow the root.
fn repair_directory_order(bytes: &[u8]) -> Option<Vec<u8>> {
    let directory = u32::from_le_bytes(bytes.get(48..52)?.try_into().ok()?);
    // The header takes one sector, and the first directory entry is the root.
    let entry = usize::try_from((u64::from(directory) + 1) * 512 + 128).ok()?;
    let mut copy = bytes.get(entry..)?.starts_with(b"W\0o\0r\0k\0b\0o\0o\0k\0").then(|| bytes.to_vec())?;
    copy.get_mut(entry + 68..entry + 72)?.fill(0xff);
    Some(copy)
}

/// Checks an `.xls` record stream against `limits` and loads it with `calamine`. `charset` is the adapter's `encoding` option,
/// for workbooks from before Excel 97.
///
/// # Errors
/// The workbook is damaged, password-protected, or exceeds its limits.
pub fn open(stream: &[u8], limits: &Limits, charset: Option<Charset>) -> Result<XlsBook, Fault> {
    let file = pack_compound_file(scan(stream, limits)?).map_err(|_| damaged_workbook_error())?;
    let mut options = XlsOptions::default();
    options.force_codepage = Some(xls_charset::code_page(stream, charset));
    Xls::new_with_options(file, options).map_err(|_| damaged_workbook_error())
}

/// Packs a stream into a version 3 compound file. `calamine` rejects version 4 files without a mini stream.
///
/// # Errors
/// None are expected, because it writes to memory.
pub fn pack_compound_file(mut stream: Vec<u8>) -> io::Result<Cursor<Vec<u8>>> {
    stream.resize(stream.len().max(SHORT_STREAM), 0);
    let mut file = CompoundFile::create_with_version(Version::V3, Cursor::new(Vec::new()))?;
    let mut part = file.create_stream("/Workbook")?;
    part.write_all(&stream)?;
    part.flush()?;
    drop(part);
    Ok(file.into_inner())
}

/// Returns whether an `.xls` file has document properties (a `SummaryInformation` stream). They indicate a spreadsheet program,
/// whose formula results can be trusted. Files from `JExcelApi`, which does not compute formulas, give `false`, because it
/// stores the properties out of order.
pub fn has_summary(bytes: &[u8]) -> bool {
    CompoundFile::open(Cursor::new(bytes)).is_ok_and(|file| file.is_stream("/\u{5}SummaryInformation"))
}

/// Builds the error for an encrypted workbook.
pub fn password_error() -> Fault {
    Fault::new(BROKEN, "the workbook is protected by a password").hint("save it without a password. If Excel opens it without asking for one, turn off Review > Protect Workbook (审阅 > 保护工作簿)")
}

/// Splits the first BIFF record off an `.xls` stream. Returns its type, its content and the rest of the stream, or `None` if no
/// complete record remains.
pub fn record(stream: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let [kind_low, kind_high, low, high, more @ ..] = stream else { return None };
    let (kind, length) = (u16::from_le_bytes([*kind_low, *kind_high]), u16::from_le_bytes([*low, *high]));
    more.split_at_checked(usize::from(length)).map(|(record, rest)| (kind, record, rest))
}

/// Reads a little-endian `u16` at offset `at`.
pub fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    bytes.get(at..at + 2).map(|two| u16::from_le_bytes([two[0], two[1]]))
}

/// Calls `each` with the zero-based index and the non-empty cells of every non-empty row of an `.xls` sheet, after applying the
/// special number `formats`.
///
/// # Errors
/// The first error from `each`.
pub fn rows<E>(
    range: &Range<Data>,
    formats: &CellFormats,
    mut each: impl FnMut(u32, &[Cell<DataRef<'_>>]) -> Result<(), E>,
) -> Result<(), E> {
    let (top, left) = range.start().unwrap_or_default();
    for (row, values) in (top..).zip(range.rows()) {
        let filled = (left..).zip(values).filter(|(_, value)| !matches!(value, Data::Empty));
        let cells: Vec<Cell<DataRef<'_>>> = filled
            .map(|(column, value)| Cell::new((row, column), apply_format(to_data_ref(value), formats.get(&(row, column)))))
            .collect();
        if !cells.is_empty() {
            each(row, &cells)?;
        }
    }
    Ok(())
}

/// Iterates over the positions of cells in which `calamine` replaced bytes that are invalid in the code page.
pub fn undecodable(range: &Range<Data>) -> impl Iterator<Item = Position> {
    let (top, left) = range.start().unwrap_or_default();
    let cells = (top..)
        .zip(range.rows())
        .flat_map(move |(row, values)| (left..).zip(values).map(move |(column, value)| ((row, column), value)));
    cells
        .filter(|(_, value)| matches!(value, Data::String(text) if text.contains(char::REPLACEMENT_CHARACTER)))
        .map(|(position, _)| position)
}

fn to_data_ref(value: &Data) -> DataRef<'_> {
    match value {
        Data::Int(value) => DataRef::Int(*value),
        Data::Float(value) => DataRef::Float(*value),
        Data::String(text) => DataRef::SharedString(text),
        Data::Bool(value) => DataRef::Bool(*value),
        Data::DateTime(value) => DataRef::DateTime(*value),
        Data::DateTimeIso(text) | Data::DurationIso(text) => DataRef::SharedString(text),
        Data::Error(error) => DataRef::Error(error.clone()),
        Data::Empty => DataRef::Empty,
    }
}
