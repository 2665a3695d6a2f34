//! A look at the records of an `.xls` before the library opens it.
//!
//! The library opens all sheets at once, makes one piece of memory for everything between the first and the last cell of
//! each, and gives every cell a copy of its text. Where it gets no memory, the process ends. So the records are counted
//! in the order in which it will take them, and what we do not need is kept from it.

use super::{
    Limits,
    old::{broken, password, record, two},
    old_strings,
};
use crate::decode::inflate::too_much;
use base::error::Fault;

/// Cells between the first and the last one, of all sheets.
const AREA: u64 = 3_000_000;
/// Bytes that the text of any cell may have: the limit of cells bounds them.
const SHORT_TEXT: u64 = 128;
const SHEETS: usize = 10_000;
/// Records of the shared texts: 160 MB as Excel fills them. The library's time grows with their square.
const PARTS: usize = 20_000;

/// Records that begin and end a part of the stream, and that say it is encrypted.
const BEGIN: u16 = 0x0809;
const END: u16 = 0x000a;
const PASSWORD: u16 = 0x002f;
/// Where a sheet begins, a name for some cells, the shared texts, and more of the record before.
const SHEET: u16 = 0x0085;
const NAME: u16 = 0x0018;
const STRINGS: u16 = 0x00fc;
const CONTINUE: u16 = 0x003c;
/// The kind of a sheet with cells.
const WORKSHEET: u8 = 0;
/// The size that a sheet declares.
const DIMENSIONS: u16 = 0x0200;
/// A formula, and the text that is the result of the one before.
const FORMULA: u16 = 0x0006;
const RESULT: u16 = 0x0207;
/// Cells with a text of their own, with a shared one, and a row of cells.
const LABEL: u16 = 0x0204;
const RICH: u16 = 0x00d6;
const SHARED: u16 = 0x00fd;
const SHORTS: u16 = 0x00bd;
/// Records of cells that hold something.
const CELLS: [u16; 8] = [FORMULA, LABEL, RICH, SHARED, SHORTS, 0x0203, 0x0205, 0x027e];
/// Tokens of one byte: an argument that is left out.
const NO_TOKENS: [u8; 3] = [1, 0, 0x16];

/// The stream as the library may see it: without declared sizes, names, and the tokens of formulas.
///
/// # Errors
/// One fault, for the first thing found that is damaged or beyond the limits.
pub fn scan(stream: &[u8], limits: &Limits) -> Result<Vec<u8>, Fault> {
    let mut scan = Scan { stream, limits, at: 0, copy: stream.to_vec(), strings: Vec::new(), cells: 0, area: 0, text: 0 };
    // Charts, macros and modules are not read, wherever they are said to begin: the library finds an end at once.
    let nothing = u32::try_from(stream.len()).map_err(|_| broken())?.to_le_bytes();
    scan.copy.extend_from_slice(&u32::from(END).to_le_bytes());
    let mut sheets = Vec::new();
    for (at, entry) in scan.head()? {
        if *entry.get(5).ok_or_else(broken)? == WORKSHEET {
            sheets.push(four(entry, 0).ok_or_else(broken)?);
        } else {
            scan.copy[at + 4..at + 8].copy_from_slice(&nothing);
        }
    }
    sheets.sort_unstable();
    for begin in sheets {
        // Each has records of its own.
        if begin < scan.at {
            return Err(broken());
        }
        scan.at = begin;
        scan.sheet()?;
    }
    Ok(scan.copy)
}

struct Scan<'a> {
    stream: &'a [u8],
    limits: &'a Limits,
    /// Where the next record begins.
    at: usize,
    copy: Vec<u8>,
    /// Bytes of each shared text.
    strings: Vec<u64>,
    cells: u64,
    area: u64,
    /// Bytes of the texts of all cells, beyond [`SHORT_TEXT`] of each.
    text: u64,
}

impl<'a> Scan<'a> {
    /// The place, the kind and the content of the next record.
    fn take(&mut self) -> Result<(usize, u16, &'a [u8]), Fault> {
        let (stream, at) = (self.stream, self.at);
        let (kind, content, _) = stream.get(at..).and_then(record).ok_or_else(broken)?;
        self.at += 4 + content.len();
        Ok((at, kind, content))
    }

    /// Gives a record a kind that the library does not know: the places of the others stay.
    fn hide(&mut self, at: usize) {
        self.copy[at..at + 2].fill(0xff);
    }

    /// What stands before the sheets; returns the places and the contents of their entries.
    fn head(&mut self) -> Result<Vec<(usize, &'a [u8])>, Fault> {
        let (mut sheets, mut parts, mut last) = (Vec::new(), Vec::new(), BEGIN);
        loop {
            let (at, kind, content) = self.take()?;
            last = if kind == CONTINUE { last } else { kind };
            match kind {
                END => break,
                PASSWORD => return Err(password()),
                NAME => self.hide(at),
                SHEET => sheets.push((at, content)),
                STRINGS if !parts.is_empty() => return Err(broken()),
                STRINGS | CONTINUE if last == STRINGS => parts.push(content),
                _ => {}
            }
            if sheets.len() > SHEETS || parts.len() > PARTS {
                return Err(broken());
            }
        }
        // Every cell may have a text of its own.
        self.strings = old_strings::sizes(&parts, self.limits.strings.max(self.limits.cells))?;
        Ok(sheets)
    }

    fn sheet(&mut self) -> Result<(), Fault> {
        if self.take()?.1 != BEGIN {
            return Err(broken());
        }
        let (mut area, mut depth, mut has_formula) = (Area::default(), 1_usize, false);
        while depth > 0 {
            let (at, kind, content) = self.take()?;
            match kind {
                BEGIN => depth += 1,
                END => depth -= 1,
                // A chart in the sheet, which the library passes over.
                _ if depth > 1 => {}
                DIMENSIONS => self.hide(at),
                // It would be put into another cell.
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
        if self.area > AREA { Err(too_much("the sheets span more cells", AREA, "cells")) } else { Ok(()) }
    }

    fn cell(&mut self, at: usize, kind: u16, content: &[u8]) -> Result<(), Fault> {
        // The library would write the formula out, which can take hours.
        if kind == FORMULA && content.len() >= 23 {
            self.copy[at + 24..at + 27].copy_from_slice(&NO_TOKENS);
        }
        self.cells += 1;
        if self.cells > self.limits.cells {
            return Err(too_much("there are more cells", self.limits.cells, "cells"));
        }
        self.count_text(kind, content)
    }

    /// Memory is taken for the declared characters, whether they are there or not; each has three bytes at most.
    fn count_text(&mut self, kind: u16, content: &[u8]) -> Result<(), Fault> {
        let declared = |at: usize| two(content, at).map(|characters| 3 * u64::from(characters));
        let bytes = match kind {
            RESULT => declared(0),
            LABEL | RICH => declared(6),
            SHARED => four(content, 6).and_then(|index| self.strings.get(index).copied()),
            _ => None,
        };
        self.text += bytes.unwrap_or_default().saturating_sub(SHORT_TEXT);
        let most = self.limits.container.total;
        if self.text > most { Err(too_much("the texts of the cells are longer", most, "bytes")) } else { Ok(()) }
    }
}

fn four(bytes: &[u8], at: usize) -> Option<usize> {
    Some(usize::from(two(bytes, at)?) | (usize::from(two(bytes, at + 2)?) << 16))
}

/// What the cells of a sheet span.
#[derive(Default)]
struct Area {
    rows: Option<(u64, u64)>,
    columns: Option<(u64, u64)>,
}

impl Area {
    fn add(&mut self, record: &[u8], many: bool, limits: &Limits) -> Result<(), Fault> {
        let number = |at: usize| two(record, at).map(u64::from);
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
