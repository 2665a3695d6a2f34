//! Checks the records of an `.xls` against the limits before `calamine` opens it.
//!
//! `calamine` loads all sheets at once, allocates the whole rectangle between each sheet's first and last cell, and copies
//! the string of every cell. A failed allocation aborts the process. So the records are counted in the order in which it
//! reads them, and unneeded ones are hidden from it.

use super::{
    Limits,
    xls::{damaged_workbook_error, password_error, record, u16_at},
    xls_strings,
};
use crate::inflate::limit_error;
use errors::Fault;

/// Maximum total number of cells in the bounding rectangles of all sheets.
const MAX_TOTAL_AREA: u64 = 3_000_000;
/// Bytes of text per cell that do not count towards the text limit. The cell limit already bounds them.
const SHORT_TEXT: u64 = 128;
const MAX_SHEETS: usize = 10_000;
/// Maximum number of shared string records, which is 160 MB as Excel fills them. `calamine` takes quadratic time in their
/// number.
const MAX_STRING_RECORDS: usize = 20_000;

/// The record types that begin and end a substream, and that mark encryption.
const BEGIN: u16 = 0x0809;
const END: u16 = 0x000a;
const PASSWORD: u16 = 0x002f;
/// The record types of a sheet entry, a named range, the shared strings, and a continuation.
const SHEET: u16 = 0x0085;
const NAME: u16 = 0x0018;
const STRINGS: u16 = 0x00fc;
const CONTINUE: u16 = 0x003c;
/// The sheet type of a worksheet.
const WORKSHEET: u8 = 0;
/// The record type for the declared size of a sheet.
const DIMENSIONS: u16 = 0x0200;
/// The record types of a formula and of the string result that follows it.
const FORMULA: u16 = 0x0006;
const RESULT: u16 = 0x0207;
/// The record types of cells with an inline string, a rich string, a shared string, and a run of numbers.
const LABEL: u16 = 0x0204;
const RICH: u16 = 0x00d6;
const SHARED: u16 = 0x00fd;
const SHORTS: u16 = 0x00bd;
/// The record types of non-empty cells.
const CELLS: [u16; 8] = [FORMULA, LABEL, RICH, SHARED, SHORTS, 0x0203, 0x0205, 0x027e];
/// A minimal formula of one token, a missing argument. It replaces the real formula.
const NO_TOKENS: [u8; 3] = [1, 0, 0x16];

/// Checks an `.xls` record stream against `limits`, and returns a copy that is safe for `calamine`: without declared sheet
/// sizes, named ranges and formula tokens.
///
/// # Errors
/// The first damaged record or exceeded limit.
pub fn scan(stream: &[u8], limits: &Limits) -> Result<Vec<u8>, Fault> {
    let mut scan = Scan { stream, limits, at: 0, copy: stream.to_vec(), strings: Vec::new(), cells: 0, area: 0, text: 0 };
    // Point charts, macros and modules at an appended EOF record, so that they are not read.
    let eof_offset = u32::try_from(stream.len()).map_err(|_| damaged_workbook_error())?.to_le_bytes();
    scan.copy.extend_from_slice(&u32::from(END).to_le_bytes());
    let mut sheets = Vec::new();
    for (at, entry) in scan.scan_globals()? {
        if *entry.get(5).ok_or_else(damaged_workbook_error)? == WORKSHEET {
            sheets.push(u32_at(entry, 0).ok_or_else(damaged_workbook_error)?);
        } else {
            scan.copy[at + 4..at + 8].copy_from_slice(&eof_offset);
        }
    }
    sheets.sort_unstable();
    for begin in sheets {
        // Sheets must not overlap.
        if begin < scan.at {
            return Err(damaged_workbook_error());
        }
        scan.at = begin;
        scan.sheet()?;
    }
    Ok(scan.copy)
}

struct Scan<'a> {
    stream: &'a [u8],
    limits: &'a Limits,
    /// The offset of the next record.
    at: usize,
    copy: Vec<u8>,
    /// The size in bytes of each shared string.
    strings: Vec<u64>,
    cells: u64,
    area: u64,
    /// The total bytes of cell text, counting only the excess over [`SHORT_TEXT`] per cell.
    text: u64,
}

impl<'a> Scan<'a> {
    /// Reads the next record and returns its offset, type and content.
    fn next_record(&mut self) -> Result<(usize, u16, &'a [u8]), Fault> {
        let (stream, at) = (self.stream, self.at);
        let (kind, content, _) = stream.get(at..).and_then(record).ok_or_else(damaged_workbook_error)?;
        self.at += 4 + content.len();
        Ok((at, kind, content))
    }

    /// Hides the BIFF record at offset `at` from `calamine` by giving it an unknown type in the copy. This keeps the offsets of
    /// the other records.
    fn hide(&mut self, at: usize) {
        self.copy[at..at + 2].fill(0xff);
    }

    /// Scans the workbook globals before the sheets. Returns the offset and content of each sheet entry.
    fn scan_globals(&mut self) -> Result<Vec<(usize, &'a [u8])>, Fault> {
        let (mut sheets, mut parts, mut last) = (Vec::new(), Vec::new(), BEGIN);
        loop {
            let (at, kind, content) = self.next_record()?;
            last = if kind == CONTINUE { last } else { kind };
            match kind {
                END => break,
                PASSWORD => return Err(password_error()),
                NAME => self.hide(at),
                SHEET => sheets.push((at, content)),
                STRINGS if !parts.is_empty() => return Err(damaged_workbook_error()),
                STRINGS | CONTINUE if last == STRINGS => parts.push(content),
                _ => {}
            }
            if sheets.len() > MAX_SHEETS || parts.len() > MAX_STRING_RECORDS {
                return Err(damaged_workbook_error());
            }
        }
        // Every cell may have its own string.
        self.strings = xls_strings::sizes(&parts, self.limits.strings.max(self.limits.cells))?;
        Ok(sheets)
    }

    fn sheet(&mut self) -> Result<(), Fault> {
        if self.next_record()?.1 != BEGIN {
            return Err(damaged_workbook_error());
        }
        let (mut area, mut depth, mut has_formula) = (Area::default(), 1_usize, false);
        while depth > 0 {
            let (at, kind, content) = self.next_record()?;
            match kind {
                BEGIN => depth += 1,
                END => depth -= 1,
                // An embedded chart, which `calamine` skips.
                _ if depth > 1 => {}
                DIMENSIONS => self.hide(at),
                // A result without a formula would be assigned to another cell.
                RESULT if !has_formula => self.hide(at),
                RESULT => {
                    has_formula = false;
                    self.count_text(kind, content)?;
                }
                _ if CELLS.contains(&kind) => {
                    has_formula |= kind == FORMULA;
                    area.add(content, kind == SHORTS, self.limits)?;
                    self.cell(at, kind, content)?;
                }
                _ => {}
            }
        }
        self.area += area.size();
        if self.area > MAX_TOTAL_AREA {
            Err(limit_error("the sheets span too many cells", MAX_TOTAL_AREA, "cells"))
        } else {
            Ok(())
        }
    }

    fn cell(&mut self, at: usize, kind: u16, content: &[u8]) -> Result<(), Fault> {
        // `calamine` would convert the formula to text, which can take hours.
        if kind == FORMULA && content.len() >= 23 {
            self.copy[at + 24..at + 27].copy_from_slice(&NO_TOKENS);
        }
        self.cells += 1;
        if self.cells > self.limits.cells {
            return Err(limit_error("there are too many cells", self.limits.cells, "cells"));
        }
        self.count_text(kind, content)
    }

    /// Adds a cell's string to the workbook's total text size, and fails if that exceeds the limit. It counts three bytes per
    /// declared character, because memory is allocated for declared characters whether or not they are present.
    fn count_text(&mut self, kind: u16, content: &[u8]) -> Result<(), Fault> {
        let declared = |at: usize| u16_at(content, at).map(|characters| 3 * u64::from(characters));
        let bytes = match kind {
            RESULT => declared(0),
            LABEL | RICH => declared(6),
            SHARED => u32_at(content, 6).and_then(|index| self.strings.get(index).copied()),
            _ => None,
        };
        self.text += bytes.unwrap_or_default().saturating_sub(SHORT_TEXT);
        let limit = self.limits.container.total;
        if self.text > limit { Err(limit_error("the total text in the cells is too long", limit, "bytes")) } else { Ok(()) }
    }
}

fn u32_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(usize::from(u16_at(bytes, at)?) | (usize::from(u16_at(bytes, at + 2)?) << 16))
}

/// The bounding rectangle of a sheet's cells.
#[derive(Default)]
struct Area {
    rows: Option<(u64, u64)>,
    columns: Option<(u64, u64)>,
}

impl Area {
    fn add(&mut self, record: &[u8], is_multi_cell: bool, limits: &Limits) -> Result<(), Fault> {
        let number = |at: usize| u16_at(record, at).map(u64::from);
        let (row, column) = number(0).zip(number(2)).ok_or_else(damaged_workbook_error)?;
        let last = record.len().checked_sub(2).filter(|_| is_multi_cell).and_then(number).unwrap_or(column).max(column);
        if row >= limits.last_row {
            return Err(limit_error("a cell is beyond the row limit", limits.last_row, "rows"));
        }
        if last >= limits.last_column {
            return Err(limit_error("a cell is beyond the column limit", limits.last_column, "columns"));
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
