//! Checks a whole `.xlsx` against the limits before `calamine` opens it.
//!
//! `calamine` trusts its input: it keeps every shared string and style, and compares attributes pairwise. Everything that
//! could make it slow or large is therefore counted first, with the same XML parser, on the bytes actually inflated. Declared
//! dimensions are ignored, because neither the hub nor the cell reader uses them.
//!
//! The scan streams each part in bounded memory. It also collects the [`Marks`] of each sheet, and removes strings that
//! exceed the row limit before the library can load them.

use std::{borrow::Cow, collections::HashMap, io::Cursor};

use quick_xml::events::{BytesStart, Event};

use super::{
    BROKEN, Limits, SCRIPT,
    marker::{self, MarkCollector, WorkbookTables},
    marks::{Marks, Position},
    parts::{self, SheetParts},
    repack::{self, Cuts},
    tokens::{Token, Tokens},
    xls,
};
use crate::inflate::{self, InflateBudget, limit_error};
use errors::Fault;

/// Maximum bytes of a tag or comment, unless the row limit is higher.
const MARKUP_BYTES: usize = 1 << 20;
/// Maximum number of elements other than cells, such as styles, relationships and names. `calamine` allocates for many of
/// them.
const OTHER_ELEMENTS: u64 = 200_000;
/// The number of merged regions that is always allowed. A higher cell limit allows one per [`CELLS_PER_REGION`] cells.
const MERGED: u64 = 20_000;
const CELLS_PER_REGION: u64 = 5;
/// The declared shared string count that is always allowed. `calamine` reserves 24 bytes for each, but touches only those it
/// fills.
const DECLARED: u64 = 10_000_000;
/// Maximum element depth. A workbook has about ten levels.
const DEPTH: usize = 64;

/// A workbook that the library can open safely.
pub struct Scanned<'a> {
    /// The workbook itself, or a copy without its oversized texts.
    pub bytes: Cow<'a, [u8]>,
    /// The marks of each sheet, in the order of the workbook.
    pub marks: Vec<Marks>,
}

/// Scans an `.xlsx` before `calamine` opens it, and rejects it if it exceeds the limits or contains something that no genuine
/// workbook does. Returns the workbook without oversized texts, and each sheet's marked cells and hidden rows.
///
/// # Errors
/// The first violation found.
pub fn scan<'a>(bytes: &'a [u8], limits: &Limits) -> Result<Scanned<'a>, Fault> {
    let mut archive = inflate::open(Cursor::new(bytes), &limits.container)?;
    let paths = archive.file_names_raw().map(|path| String::from_utf8_lossy(path).to_ascii_lowercase());
    let mut paths: Vec<(usize, String)> = paths.enumerate().collect();
    paths.sort_by_key(|(_, path)| ![marker::STYLES, marker::SHARED_STRINGS].contains(&parts::file_name(path).as_str()));
    let (mut budget, mut counts, mut shared) =
        (InflateBudget::new(limits.container), Counts::default(), WorkbookTables::default());
    let (mut marks, mut cuts) = (HashMap::<String, Marks>::new(), Cuts::new());
    for (index, path) in paths {
        let mut entry = archive.by_index(index).map_err(|_| inflate::broken("an entry cannot be opened"))?;
        // Relations may name any entry as a sheet, so all are scanned, but only XML parts must be valid. The custom parts of
        // add-ins are never read, and Power Query writes them in UTF-16.
        let is_xml = [".xml", ".rels", ".vml"].iter().any(|end| path.ends_with(end)) && !path.starts_with("customxml/");
        let mut tokens = Tokens::new(budget.stream(&mut entry)?, MARKUP_BYTES.max(limits.cell_text().saturating_add(1024)));
        let file_name = parts::file_name(&path);
        let marker = MarkCollector::new(&mut shared, &file_name, limits.cell_text(), marks.entry(file_name.clone()).or_default());
        let mut part =
            Part { counts: &mut counts, limits, marker, is_xml, cursor: CellCursor::default(), depth: 0, is_workbook: false };
        let result = part.read(&mut tokens);
        // A damaged archive also yields invalid XML. Its own error names the cause.
        tokens.finish()?;
        result?;
        cuts.extend(Some((index, part.marker.finish())).filter(|(_, ranges)| !ranges.is_empty()));
    }
    counts.parts.check()?;
    let marks = counts.parts.file_names().map(|name| name.and_then(|name| marks.remove(name)).unwrap_or_default()).collect();
    let bytes = if cuts.is_empty() {
        bytes.into()
    } else {
        repack::copy_without_ranges(bytes, &cuts).map_err(|_| xls::damaged_workbook_error())?.into()
    };
    Ok(Scanned { bytes, marks })
}

/// The element counts so far, over all parts.
#[derive(Default)]
struct Counts {
    cells: u64,
    strings: u64,
    merged: u64,
    others: u64,
    styles: u64,
    /// The size in bytes of the longest number format or font name. Each style gets its own copy.
    longest: u64,
    parts: SheetParts,
}

/// The position of the next cell, for cells without an explicit reference.
#[derive(Default)]
struct CellCursor {
    row: u64,
    column: u64,
}

impl CellCursor {
    /// Returns the position of the cell that started last.
    fn last_cell(&self) -> Position {
        let narrow = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
        (narrow(self.row), narrow(self.column.saturating_sub(1)))
    }
}

/// The scan of one zip entry.
struct Part<'a> {
    counts: &'a mut Counts,
    limits: &'a Limits,
    marker: MarkCollector<'a>,
    /// Whether invalid XML is an error. In other entries it only ends the scan.
    is_xml: bool,
    cursor: CellCursor,
    depth: usize,
    /// Whether the root element is `workbook`.
    is_workbook: bool,
}

impl Part<'_> {
    fn read(&mut self, tokens: &mut Tokens<'_>) -> Result<(), Fault> {
        let mut buffer = Vec::new();
        loop {
            let start = tokens.offset();
            let token = tokens.next(&mut buffer)?;
            let end = tokens.offset();
            match token {
                Token::Event(Event::Start(element)) => self.start(&element, end)?,
                Token::Event(Event::Empty(element)) => {
                    self.start(&element, end)?;
                    self.end(element.local_name().as_ref(), end);
                }
                Token::Event(Event::End(element)) => self.end(element.local_name().as_ref(), start),
                Token::Event(Event::Text(text)) => self.marker.text(&text),
                Token::Event(Event::CData(text)) => self.marker.text(&text),
                Token::Event(Event::GeneralRef(reference)) => {
                    // A named entity stands for one visible ASCII character.
                    let character = reference.resolve_char_ref().ok().flatten().unwrap_or('&');
                    self.marker.text(character.encode_utf8(&mut [0; 4]));
                }
                Token::Event(Event::DocType(_)) => {
                    let fault = Fault::new(SCRIPT, "a part of the workbook declares a document type");
                    return Err(fault.hint("Excel never writes one, so the file is not from Excel and may be malicious"));
                }
                Token::Event(Event::Eof) => return Ok(()),
                Token::Event(_) => {}
                Token::LongText => self.marker.skipped(start..end),
                Token::LongMarkup if self.is_xml => {
                    return Err(limit_error("an XML tag is too long", MARKUP_BYTES as u64, "bytes"));
                }
                Token::LongMarkup => {
                    self.marker.skipped(start..u64::MAX);
                    return Ok(());
                }
                Token::Invalid(_) if !self.is_xml => return Ok(()),
                Token::Invalid(quick_xml::Error::Encoding(_)) => {
                    return Err(Fault::new(BROKEN, "a part of the workbook is not UTF-8"));
                }
                Token::Invalid(_) => {
                    return Err(Fault::new(BROKEN, "a part of the workbook is not XML").hint("the file is damaged"));
                }
            }
        }
    }

    fn start(&mut self, start: &BytesStart<'_>, offset: u64) -> Result<(), Fault> {
        self.is_workbook |= self.depth == 0 && start.local_name().as_ref() == "workbook";
        self.depth += 1;
        if self.depth > DEPTH && self.is_xml {
            return Err(limit_error("elements are nested too deeply", DEPTH as u64, "levels"));
        }
        count_element(start, self.counts, &mut self.cursor, self.limits)?;
        if matches!(start.local_name().as_ref(), "sheet" | "Relationship") {
            self.counts.parts.record_element(start, self.is_workbook);
        }
        self.marker.start(start, offset);
        Ok(())
    }

    fn end(&mut self, name: &str, offset: u64) {
        self.depth = self.depth.saturating_sub(1);
        self.marker.end(name, offset, self.cursor.last_cell());
        if name == "row" {
            self.cursor = CellCursor { row: self.cursor.row.saturating_add(1), column: 0 };
        }
    }
}

fn count_element(element: &BytesStart<'_>, counts: &mut Counts, cursor: &mut CellCursor, limits: &Limits) -> Result<(), Fault> {
    let max_attributes = limits.attributes;
    // Check the length first. Each attribute takes at least a byte, and cell tags are short.
    if element.attributes_raw().len() > max_attributes
        && element.attributes().with_checks(false).take(max_attributes + 1).count() > max_attributes
    {
        return Err(limit_error("an element has too many attributes", max_attributes as u64, "attributes"));
    }
    let count_one = |count: &mut u64, limit: u64, message: &str, unit: &str| {
        *count += 1;
        if *count > limit { Err(limit_error(message, limit, unit)) } else { Ok(()) }
    };
    check_preallocation(element, counts, limits)?;
    match element.local_name().as_ref() {
        "row" => {
            cursor.row =
                attribute(element, "r").and_then(|text| text.parse().ok()).map_or(cursor.row, |row: u64| row.saturating_sub(1));
            // Rows without cells cost nothing.
            Ok(())
        }
        "c" => {
            if let Some((row, column)) = attribute(element, "r").and_then(|text| position(&text)) {
                *cursor = CellCursor { row, column };
            }
            cursor.column += 1;
            count_one(&mut counts.cells, limits.cells, "there are too many cells", "cells")
        }
        // Check the position only for cells with a value, because whole columns are formatted down to the last row.
        "v" | "is" => check_cell_position(cursor, limits),
        "si" => count_one(&mut counts.strings, limits.strings, "there are too many shared strings", "strings"),
        "mergeCell" => count_one(
            &mut counts.merged,
            MERGED.max(limits.cells / CELLS_PER_REGION),
            "there are too many merged regions",
            "regions",
        ),
        "t" | "f" | "r" => Ok(()),
        // Do not count fonts and phonetic guides inside strings. They grow with the cells, and `calamine` keeps nothing for
        // them.
        "rPr" | "rFont" | "sz" | "color" | "charset" | "family" | "scheme" | "b" | "i" | "u" | "strike" | "phoneticPr" => Ok(()),
        // The same goes for the cached copy of each cell in a pivot table.
        "x" | "n" | "s" | "d" | "m" | "e" => Ok(()),
        _ => count_one(&mut counts.others, OTHER_ELEMENTS, "there are too many non-cell elements", "elements"),
    }
}

/// Rejects a workbook whose declared shared string count or styles would make `calamine` allocate far more memory than the
/// file's content needs. Called for each XML element. A failed allocation would abort the process.
fn check_preallocation(element: &BytesStart<'_>, counts: &mut Counts, limits: &Limits) -> Result<(), Fault> {
    match element.local_name().as_ref() {
        "sst" => {
            // Reject malformed attributes, because `calamine` reads past them.
            let declared = element.try_get_attribute("uniqueCount").map_err(|_| xls::damaged_workbook_error())?;
            // Some writers count a string once per cell that uses it, or just declare a large number.
            let limit = limits.strings.max(limits.cells).max(DECLARED);
            if declared.and_then(|count| count.value.parse::<u64>().ok()).is_some_and(|count| count > limit) {
                return Err(limit_error("too many shared strings are declared", limit, "strings"));
            }
        }
        "xf" => counts.styles += 1,
        "numFmt" | "name" => counts.longest = counts.longest.max(element.attributes_raw().len() as u64),
        _ => return Ok(()),
    }
    let limit = limits.container.total;
    if counts.styles * counts.longest > limit { Err(limit_error("the styles are too large", limit, "bytes")) } else { Ok(()) }
}

fn check_cell_position(cursor: &CellCursor, limits: &Limits) -> Result<(), Fault> {
    if cursor.row >= limits.last_row {
        return Err(limit_error("a cell is beyond the row limit", limits.last_row, "rows"));
    }
    if cursor.column > limits.last_column {
        return Err(limit_error("a cell is beyond the column limit", limits.last_column, "columns"));
    }
    Ok(())
}

pub fn attribute<'e>(element: &'e BytesStart<'_>, name: &str) -> Option<Cow<'e, str>> {
    element.try_get_attribute(name).ok().flatten().map(|attribute| attribute.value)
}

/// Parses a cell reference into zero-based indexes: `B7` is row 6 and column 1.
fn position(text: &str) -> Option<(u64, u64)> {
    let digits = text.find(|c: char| c.is_ascii_digit())?;
    let (letters, row) = text.split_at_checked(digits)?;
    let column = letters.bytes().take(8).try_fold(0_u64, |column, letter| {
        letter.is_ascii_alphabetic().then(|| column * 26 + u64::from(letter.to_ascii_uppercase() - b'A') + 1)
    })?;
    Some((row.parse::<u64>().ok()?.checked_sub(1)?, column.checked_sub(1)?))
}
