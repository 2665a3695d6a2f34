//! Workbooks of Excel 97 to 2003 (`.xls`): records of a stream in a compound file.
//!
//! The library opens all sheets at once, and makes one piece of memory for everything between the first and the last cell
//! of each. So the cells are counted before it sees them.

use std::{
    borrow::Cow,
    io::{Cursor, Read},
    sync::Arc,
};

use calamine::{Cell, Data, DataRef, Range, Xls, XlsOptions};
use cfb::CompoundFile;

use super::{
    BROKEN, Limits,
    zeros::{Codes, Zeros},
};
use crate::decode::inflate::too_much;
use base::error::Fault;

const MAGIC: &[u8] = b"\xd0\xcf\x11\xe0";
/// Cells between the first and the last one, of all sheets.
const AREA: u64 = 3_000_000;
/// The record in which a sheet declares its size, and twice the cells that a sheet can have.
const DIMENSIONS: u16 = 0x0200;
const DECLARED: u64 = 2 * 65_536 * 256;
/// Records that begin a part of the stream, and that say it is encrypted.
const BEGIN: u16 = 0x0809;
const PASSWORD: u16 = 0x002f;
/// The version in the first record, and the code page of Unicode.
const EXCEL_97: [u8; 2] = [0, 6];
const UTF_16: u16 = 1200;
/// Records of cells that hold something; in the last one it is a row of cells.
const CELLS: [u16; 8] = [0x0006, 0x00d6, 0x00fd, 0x0203, 0x0204, 0x0205, 0x027e, 0x00bd];

/// Whether it is a compound file.
pub fn is_old(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

/// The fault of what is no whole workbook.
pub fn broken() -> Fault {
    Fault::new(BROKEN, "this is not a whole workbook").expected("an .xlsx or .xls file").hint("open it in Excel and save it anew")
}

/// The records of a workbook.
///
/// # Errors
/// It is no whole workbook, or has a password.
pub fn stream(bytes: &[u8], limits: &Limits) -> Result<Vec<u8>, Fault> {
    beginning(bytes, limits.file)
}

fn beginning(bytes: &[u8], most: u64) -> Result<Vec<u8>, Fault> {
    let mut file = match CompoundFile::open(Cursor::new(Cow::Borrowed(bytes))) {
        Ok(file) => file,
        Err(_) => CompoundFile::open(Cursor::new(Cow::Owned(in_order(bytes).ok_or_else(broken)?))).map_err(|_| broken())?,
    };
    if file.is_stream("/EncryptedPackage") {
        return Err(password());
    }
    let name = ["/Workbook", "/Book"].into_iter().find(|name| file.is_stream(name)).ok_or_else(broken)?;
    let mut stream = Vec::new();
    let read = file.open_stream(name).and_then(|part| part.take(most).read_to_end(&mut stream));
    read.map_err(|_| broken()).map(|_| stream)
}

/// The file without what stands before the workbook in the tree of its names. `JExcelApi` puts the properties there, against their order.
fn in_order(bytes: &[u8]) -> Option<Vec<u8>> {
    let directory = u32::from_le_bytes(bytes.get(48..52)?.try_into().ok()?);
    // The header has the size of a sector. The first entry is the root.
    let entry = usize::try_from((u64::from(directory) + 1) * 512 + 128).ok()?;
    let mut copy = bytes.get(entry..)?.starts_with(b"W\0o\0r\0k\0b\0o\0o\0k\0").then(|| bytes.to_vec())?;
    copy.get_mut(entry + 68..entry + 72)?.fill(0xff);
    Some(copy)
}

/// Opens a workbook that was scanned. Since Excel 97 its texts are Unicode, whatever code page it names; the library would believe that.
///
/// # Errors
/// It is no whole workbook.
pub fn open(bytes: &[u8]) -> Result<Xls<Cursor<&[u8]>>, Fault> {
    let mut options = XlsOptions::default();
    options.force_codepage = beginning(bytes, 6)?.ends_with(&EXCEL_97).then_some(UTF_16);
    Xls::new_with_options(Cursor::new(bytes), options).map_err(|_| broken())
}

/// Whether it has the properties of a document: spreadsheets write them, and they compute their formulas. Those of `JExcelApi`, which
/// does not compute, are out of order and not found.
pub fn has_summary(bytes: &[u8]) -> bool {
    CompoundFile::open(Cursor::new(bytes)).is_ok_and(|file| file.is_stream("/\u{5}SummaryInformation"))
}

fn password() -> Fault {
    Fault::new(BROKEN, "the workbook is protected by a password").hint("send it without one")
}

/// The kind and the content of the first record, and what follows it.
pub fn record(stream: &[u8]) -> Option<(u16, &[u8], &[u8])> {
    let [kind_low, kind_high, low, high, more @ ..] = stream else { return None };
    let (kind, length) = (u16::from_le_bytes([*kind_low, *kind_high]), u16::from_le_bytes([*low, *high]));
    more.split_at_checked(usize::from(length)).map(|(record, rest)| (kind, record, rest))
}

/// Refuses a workbook that holds more than its limits.
///
/// # Errors
/// One fault, for the first thing found.
pub fn scan(stream: &[u8], limits: &Limits) -> Result<(), Fault> {
    let (mut area, mut cells, mut sheet) = (0, 0, Area::default());
    let mut rest = stream;
    while rest.len() >= 4 {
        let (kind, record, after) = record(rest).ok_or_else(broken)?;
        rest = after;
        match kind {
            PASSWORD => return Err(password()),
            DIMENSIONS if declared(record).is_some_and(|size| size > DECLARED) => return Err(broken()),
            BEGIN => area += std::mem::take(&mut sheet).size(),
            kind if CELLS.contains(&kind) => {
                cells += 1;
                sheet.add(record, kind == CELLS[7], limits)?;
            }
            _ => {}
        }
        if cells > limits.cells {
            return Err(too_much("there are more cells", limits.cells, "cells"));
        }
        if area + sheet.size() > AREA {
            return Err(too_much("the sheets span more cells", AREA, "cells"));
        }
    }
    Ok(())
}

/// The cells for which the library asks for memory at once; where it gets none, the process ends. Rows had two bytes before Excel 97.
fn declared(record: &[u8]) -> Option<u64> {
    let number = |at: usize, bytes: usize| {
        record.get(at..at + bytes).map(|field| field.iter().rev().fold(0_u32, |sum, byte| (sum << 8) | u32::from(*byte)))
    };
    let width = if record.len() == 10 { 2 } else { 4 };
    let (first, end, columns) = (number(0, width)?, number(width, width)?, number(2 * width + 2, 2)?);
    (end > 0).then(|| u64::from(end.wrapping_sub(first)) * u64::from(columns))
}

/// What the cells of a sheet span.
#[derive(Default)]
struct Area {
    rows: Option<(u64, u64)>,
    columns: Option<(u64, u64)>,
}

impl Area {
    fn add(&mut self, record: &[u8], many: bool, limits: &Limits) -> Result<(), Fault> {
        let number = |at: usize| record.get(at..at + 2).map(|two| u64::from(u16::from_le_bytes([two[0], two[1]])));
        let (row, column) = number(0).zip(number(2)).ok_or_else(broken)?;
        let last = record.len().checked_sub(2).filter(|_| many).and_then(number).unwrap_or(column).max(column);
        if row >= limits.last_row {
            return Err(too_much("a cell stands in a row beyond", limits.last_row, "rows"));
        }
        if last >= limits.last_column {
            return Err(too_much("a cell stands in a column beyond", limits.last_column, "columns"));
        }
        let widen = |span: Option<(u64, u64)>, from: u64, to: u64| span.map_or((from, to), |(a, b)| (a.min(from), b.max(to)));
        (self.rows, self.columns) = (Some(widen(self.rows, row, row)), Some(widen(self.columns, column, last)));
        Ok(())
    }

    fn size(&self) -> u64 {
        let span = |span: Option<(u64, u64)>| span.map_or(0, |(from, to)| to - from + 1);
        span(self.rows) * span(self.columns)
    }
}

/// Hands on the cells of each row that has some.
///
/// # Errors
/// Those of `each`.
pub fn rows<E>(
    range: &Range<Data>,
    zeros: &Codes,
    mut each: impl FnMut(u32, &[Cell<DataRef<'_>>]) -> Result<(), E>,
) -> Result<(), E> {
    let (top, left) = range.start().unwrap_or_default();
    for (row, values) in (top..).zip(range.rows()) {
        let filled = (left..).zip(values).filter(|(_, value)| !matches!(value, Data::Empty));
        let cells: Vec<Cell<DataRef<'_>>> =
            filled.map(|(column, value)| Cell::new((row, column), shown(value, zeros.get(&(row, column))))).collect();
        if !cells.is_empty() {
            each(row, &cells)?;
        }
    }
    Ok(())
}

fn shown<'a>(value: &'a Data, zeros: Option<&Arc<Zeros>>) -> DataRef<'a> {
    let value = of(value);
    zeros.and_then(|zeros| zeros.shown(&value)).map_or(value, DataRef::String)
}

fn of(value: &Data) -> DataRef<'_> {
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
