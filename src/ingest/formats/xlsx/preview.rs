//! Previews the first rows of a workbook whose columns are not known yet, and finds sheets that no object reads.

use std::{collections::BTreeSet, io::Cursor, panic::catch_unwind};

use calamine::{Cell, DataRef, Reader, Sheet, SheetType, SheetVisible, Xlsx};

use super::{
    ColumnKind, Limits, Options, SheetSelector, WorkbookOptions, cell, header, read, scan::scan, text_formats, xls, xls_formats,
};
pub use super::{text_formats::has_markup_tables, xls::is_xls};
use errors::Fault;
use model::china::text::nfkc;

/// Maximum number of worksheets previewed.
const MAX_SHEETS: usize = 20;
/// Number of rows examined to decide whether a sheet has a table.
const PROBE_ROWS: u32 = 40;
/// Maximum columns kept per row. [`CHARACTERS`] limits each cell. Both bound memory, because a cell may be at any position
/// and all cells may share one long string.
const COLUMNS: usize = 256;
const CHARACTERS: usize = 300;

/// The cell values of the first rows of each worksheet, indexed by sheet, row and column.
pub type Sheets = Vec<Vec<Vec<String>>>;

/// Returns the first `rows` rows of each worksheet.
///
/// # Errors
/// The workbook is damaged or exceeds the limits.
pub fn first_rows(bytes: &[u8], rows: u32) -> Result<Sheets, Fault> {
    let limits = Limits::of(&Options::default());
    // `calamine` may panic on unexpected input.
    if xls::is_xls(bytes) {
        return catch_unwind(|| old_sheets(&xls::stream(bytes, &limits)?, &limits, rows))
            .map_err(|_| xls::damaged_workbook_error())?;
    }
    if let Some((_, tables)) = text_formats::tables(bytes, &limits, None)? {
        return Ok(tables.iter().take(MAX_SHEETS).map(|table| web_rows(table, rows)).collect());
    }
    let bytes = scan(bytes, &limits)?.bytes;
    catch_unwind(|| sheets(&bytes, rows)).ok().flatten().ok_or_else(xls::damaged_workbook_error)
}

/// Returns the 1-based numbers of the worksheets that contain a table but that none of the adapter's source objects reads.
/// `objects` holds the options of each source object. Files that are not real workbooks give an empty list.
///
/// # Errors
/// The same as [`first_rows`].
pub fn unread_sheets(bytes: &[u8], objects: &[toml::Table]) -> Result<Vec<usize>, Fault> {
    // Skip HTML, in which most tables are only layout.
    if !xls::is_xls(bytes) && !bytes.starts_with(b"PK") {
        return Ok(Vec::new());
    }
    let tables = first_rows(bytes, PROBE_ROWS)?;
    let names = names(&metadata(bytes).ok_or_else(xls::damaged_workbook_error)?);
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let mut read = BTreeSet::new();
    for plan in objects.iter().filter_map(plan_of) {
        // Of the sheets that match a pattern, those without the header are not read.
        let is_alone = !matches!(plan.sheet, SheetSelector::Like(_));
        let is_read = |index: &usize| is_alone || tables.get(*index).is_some_and(|rows| has_header(&plan, rows));
        read.extend(read::selected_indexes(&names, &plan.sheet).into_iter().filter(is_read));
    }
    let is_table = |rows: &Vec<Vec<String>>| rows.iter().filter(|row| is_row(row)).count() > 1;
    Ok((0..).zip(&tables).filter(|(index, rows)| !read.contains(index) && is_table(rows)).map(|(index, _)| index + 1).collect())
}

/// Returns the number of visible worksheets, which come first in the result of [`first_rows`]. Returns `None` for HTML, text or
/// a damaged workbook.
pub fn count_visible_sheets(bytes: &[u8]) -> Option<usize> {
    let is_visible = |sheet: &&Sheet| sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible;
    Some(metadata(bytes)?.iter().filter(is_visible).count())
}

fn metadata(bytes: &[u8]) -> Option<Vec<Sheet>> {
    let sheets = catch_unwind(|| match xls::is_xls(bytes) {
        true => old_book(bytes).ok().map(|book| book.sheets_metadata().to_vec()),
        false => {
            let scanned = scan(bytes, &Limits::of(&Options::default())).ok()?;
            Xlsx::new(Cursor::new(scanned.bytes)).ok().map(|book| book.sheets_metadata().to_vec())
        }
    });
    sheets.ok().flatten()
}

/// Builds workbook options from only the `sheet` and `columns` of a source object, because its other options may not be
/// workbook options. Returns `None` if those two are invalid.
fn plan_of(options: &toml::Table) -> Option<WorkbookOptions> {
    let option = |name: &str| Some((name.to_owned(), options.get(name)?.clone()));
    let subset: toml::Table = ["sheet", "columns"].into_iter().filter_map(option).collect();
    WorkbookOptions::new(&subset).ok()
}

fn has_header(plan: &WorkbookOptions, rows: &[Vec<String>]) -> bool {
    let mut search = header::HeaderSearch::default();
    for (number, row) in (0u32..).zip(rows).filter(|(_, row)| !row.is_empty()) {
        let cells: Vec<Cell<DataRef<'_>>> =
            (0u32..).zip(row).map(|(column, text)| Cell::new((number, column), DataRef::SharedString(text.as_str()))).collect();
        if matches!(search.try_row(plan, number, &cells), Ok(Some(_))) {
            return true;
        }
    }
    false
}

/// Returns the combined column names if the last of `rows` is the bottom line of a two- or three-line header.
pub fn multi_line_header(rows: &[Vec<String>]) -> Option<Vec<String>> {
    let line = |back: usize| -> header::HeaderColumns {
        let cells = rows.iter().rev().nth(back).into_iter().flatten();
        (0..).zip(cells.map(|cell| nfkc(cell).into_owned())).filter(|(_, name)| !name.is_empty()).collect()
    };
    let mut cells = Vec::new();
    for (at, name) in header::combine_lines(&line(2), &line(1), &line(0))? {
        cells.resize(at as usize, String::new());
        cells.push(name);
    }
    Some(cells)
}

/// Returns whether a row has more than one value, unlike a note or a title.
fn is_row(cells: &[String]) -> bool {
    cells.iter().filter(|cell| !cell.is_empty()).count() > 1
}

fn names(sheets: &[Sheet]) -> Vec<String> {
    read::names(sheets).into_iter().take(MAX_SHEETS).map(str::to_owned).collect()
}

fn sheets(bytes: &[u8], max_rows: u32) -> Option<Sheets> {
    let mut book = Xlsx::new(Cursor::new(bytes)).ok()?;
    let is_1904 = book.has_1904_epoch();
    let mut found = Vec::new();
    for name in names(book.sheets_metadata()) {
        let mut rows = Vec::new();
        let formats = read::formats(&mut book, &name).ok()?;
        let mut cells = book.worksheet_cells_reader(&name).ok()?;
        while let Some(cell) = cells.next_cell().ok()?.filter(|cell| cell.get_position().0 < max_rows) {
            let at = cell.get_position();
            store_cell(&mut rows, &Cell::new(at, read::value(cell.get_value().clone(), false, formats.get(&at))), is_1904);
        }
        found.push(rows);
    }
    Some(found)
}

fn web_rows(table: &text_formats::Table, max_rows: u32) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for (row, cells) in table.rows.iter().take_while(|(row, _)| *row < max_rows) {
        cells
            .iter()
            .for_each(|(column, text)| store_cell(&mut rows, &Cell::new((*row, *column), text_formats::value(text)), false));
    }
    rows
}

fn old_book(bytes: &[u8]) -> Result<xls::XlsBook, Fault> {
    let limits = Limits::of(&Options::default());
    xls::open(&xls::stream(bytes, &limits)?, &limits, None)
}

fn old_sheets(stream: &[u8], limits: &Limits, max_rows: u32) -> Result<Sheets, Fault> {
    let mut book = xls::open(stream, limits, None)?;
    let is_1904 = book.has_1904_epoch();
    let mut found = Vec::new();
    for name in names(book.sheets_metadata()) {
        let mut rows = Vec::new();
        let range = book.worksheet_range(&name).map_err(|_| xls::damaged_workbook_error())?;
        let index = read::index_of(book.sheets_metadata(), &name);
        // Returning an error stops the iteration.
        let _ = xls::rows(&range, &xls_formats::sheet_formats(stream, index), |row, cells| {
            cells.iter().for_each(|cell| store_cell(&mut rows, cell, is_1904));
            if row < max_rows { Ok(()) } else { Err(()) }
        });
        found.push(rows);
    }
    Ok(found)
}

fn store_cell(rows: &mut Vec<Vec<String>>, cell: &Cell<DataRef<'_>>, is_1904: bool) {
    let (row, column) = cell.get_position();
    let (row, column) = (row as usize, column as usize);
    if column >= COLUMNS {
        return;
    }
    if rows.len() <= row {
        rows.resize(row + 1, Vec::new());
    }
    let cells = &mut rows[row];
    if cells.len() <= column {
        cells.resize(column + 1, String::new());
    }
    cells[column] = cell::text(cell.get_value(), ColumnKind::Any, is_1904)
        .ok()
        .flatten()
        .unwrap_or_default()
        .chars()
        .take(CHARACTERS)
        .collect();
}
