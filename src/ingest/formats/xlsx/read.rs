//! Reads the cells of a workbook's selected sheets, from `.xlsx`, `.xls`, HTML or delimited text.

use std::{
    collections::BTreeMap,
    io::{Cursor, Read, Seek},
    sync::Arc,
};

use calamine::{Cell, CellErrorType, Data, DataRef, Reader, SheetType, SheetVisible, Style, Xlsx, XlsxError};

use super::{
    BROKEN, SHEET, SheetSelector, WorkbookOptions,
    format::{CellFormats, SpecialFormat, apply_format},
    formula_trust::FormulaTrust,
    marks::Mark,
    parts,
    scan::{Scanned, scan},
    table::SheetReader,
    text_formats,
    thread::{RowSender, StopReason},
    xls, xls_charset, xls_formats,
    xls_marks::StruckOutStyles,
};
use crate::glob::matches;
use errors::Fault;
use model::china::text::nfkc;

/// Converts a `calamine` error. Its message is dropped, because it may quote cells.
fn convert_library_error(error: &XlsxError) -> Fault {
    match error {
        XlsxError::Password => xls::password_error(),
        _ => xls::damaged_workbook_error(),
    }
}

/// Decodes a workbook (`.xlsx`, `.xls`, HTML or delimited text) and sends the rows of the sheets that `plan` selects to `out`.
///
/// # Errors
/// The workbook is rejected, or the receiver has gone.
pub fn read(bytes: Vec<u8>, plan: &WorkbookOptions, out: &mut RowSender<'_>) -> Result<(), StopReason> {
    if xls::is_xls(&bytes) {
        return read_xls(&bytes, plan, out);
    }
    if let Some((kind, tables)) = text_formats::tables(&bytes, &plan.limits, Some(plan))? {
        let named =
            |fault: Fault| Fault { message: format!("the file is {kind} with a workbook extension: {}", fault.message), ..fault };
        return read_text_tables(&tables, plan, out).map_err(|stop| match stop {
            StopReason::Faults(faults) => StopReason::Faults(faults.into_iter().map(named).collect()),
            StopReason::ReceiverGone => StopReason::ReceiverGone,
        });
    }
    let Scanned { bytes, marks } = scan(&bytes, &plan.limits)?;
    let mut results = FormulaTrust::of(&bytes, &plan.limits);
    let mut book = Xlsx::new(Cursor::new(bytes)).map_err(|error| convert_library_error(&error))?;
    let is_1904 = book.has_1904_epoch();
    let mut found = SheetMatches::default();
    for (ordinal, name) in choose(book.sheets_metadata(), &plan.sheet)? {
        let merged = if plan.fill_merged { book.merge_cells_by_sheet_name(&name) } else { Ok(Vec::new()) };
        let merged = merged.map_err(|error| convert_library_error(&error))?;
        let formats = formats(&mut book, &name).map_err(|error| convert_library_error(&error))?;
        let marks = marks.get(index_of(book.sheets_metadata(), &name)).ok_or_else(xls::damaged_workbook_error)?;
        let mut table = SheetReader::new(plan, ordinal, &name, merged, marks, is_1904);
        let mut cells = book.worksheet_cells_reader(&name).map_err(|error| convert_library_error(&error))?;
        let (mut row, mut at) = (Vec::new(), None);
        while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(|error| convert_library_error(&error))? {
            match at {
                Some(last) if cell.pos.0 < last => {
                    return Err(Fault::new(BROKEN, "the rows of the sheet are not in order").into());
                }
                Some(last) if cell.pos.0 > last => table.row(last, &std::mem::take(&mut row), out)?,
                _ => {}
            }
            at = Some(cell.pos.0);
            let is_unknown = cell.formula.is_some()
                && (cell.value == DataRef::Empty
                    || number(&cell.value).is_some_and(|number| !results.is_real_result(cell.pos.1, number)));
            row.push(Cell::new(cell.pos, value(cell.value, is_unknown, formats.get(&cell.pos))));
        }
        if let Some(last) = at {
            table.row(last, &row, out)?;
        }
        found.record_sheet(table.finish(out)?, plan)?;
    }
    found.end()
}

/// Returns the index of the sheet `name` among all sheets of the workbook, or 0 if there is no such sheet.
pub fn index_of(sheets: &[calamine::Sheet], name: &str) -> usize {
    sheets.iter().position(|sheet| sheet.name == name).unwrap_or_default()
}

/// Returns the number in a float cell, or the serial number behind a date or time cell. Returns `None` for any other cell.
fn number(value: &DataRef<'_>) -> Option<f64> {
    match value {
        DataRef::Float(number) => Some(*number),
        DataRef::DateTime(datetime) => Some(datetime.as_f64()),
        _ => None,
    }
}

/// Returns a cell's value, corrected by its number `format`, such as `000123` for 123. If `is_unknown` says that the cell's
/// formula was never computed, returns Excel's `GettingData` error instead. Libraries that write workbooks leave the computing
/// to Excel.
pub fn value<'a>(value: DataRef<'a>, is_unknown: bool, format: Option<&Arc<SpecialFormat>>) -> DataRef<'a> {
    if is_unknown { DataRef::Error(CellErrorType::GettingData) } else { apply_format(value, format) }
}

/// Returns, by cell position, the number formats in the sheet `name` that need special handling: zero-padded codes and numbers
/// mistaken for dates. Few workbooks have any.
pub fn formats<R: Read + Seek>(book: &mut Xlsx<R>, name: &str) -> Result<CellFormats, XlsxError> {
    let mut cells = book.worksheet_cells_reader(name)?;
    let format = |style: &Style| SpecialFormat::of(&style.number_format.as_ref()?.format_code).map(Arc::new);
    let formats: Vec<Option<Arc<SpecialFormat>>> = cells.styles().iter().map(format).collect();
    let mut found = CellFormats::new();
    while formats.iter().any(Option::is_some)
        && let Some((row, column, style)) = cells.next_style_id()?
    {
        if let Some(Some(format)) = formats.get(style) {
            found.insert((row, column), Arc::clone(format));
        }
    }
    Ok(found)
}

/// Sends the rows of the selected sheets of an `.xls` workbook to `out`. Unlike for `.xlsx`, `calamine` loads the workbook
/// completely.
fn read_xls(bytes: &[u8], plan: &WorkbookOptions, out: &mut RowSender<'_>) -> Result<(), StopReason> {
    let stream = xls::stream(bytes, &plan.limits)?;
    let is_computed = xls::has_summary(bytes);
    let mut book = xls::open(&stream, &plan.limits, plan.charset)?;
    xls_charset::check(&stream, plan.charset)?;
    let struck = StruckOutStyles::of(&stream)?;
    let mut found = SheetMatches::default();
    for (ordinal, name) in choose(book.sheets_metadata(), &plan.sheet)? {
        let merged = if plan.fill_merged { book.merge_cells_by_sheet_name(&name).unwrap_or_default() } else { Vec::new() };
        let index = index_of(book.sheets_metadata(), &name);
        let formats = xls_formats::sheet_formats(&stream, index);
        let mut range = book.worksheet_range(&name).map_err(|_| xls::damaged_workbook_error())?;
        let unknown = if is_computed { Vec::new() } else { xls_formats::uncomputed_formulas(&stream, index) };
        for at in unknown {
            // `calamine` would panic outside the range.
            if range.get_value(at).is_some() {
                range.set_value(at, Data::Error(CellErrorType::GettingData));
            }
        }
        let mut marks = struck.marks(&stream, index);
        if xls::has_byte_strings(&stream) {
            xls::undecodable(&range).for_each(|position| marks.set(position, Mark::Undecodable));
        }
        let mut table = SheetReader::new(plan, ordinal, &name, merged, &marks, book.has_1904_epoch());
        xls::rows(&range, &formats, |row, cells| table.row(row, cells, out))?;
        found.record_sheet(table.finish(out)?, plan)?;
    }
    found.end()
}

/// Sends to `out` the rows of an HTML, XML or text file that has a workbook extension.
///
/// If the `tables` are unnamed, as in HTML, every table with the adapter's columns is read. If they are named sheets, those
/// that `plan` selects are read. If that finds no header, the first sheet with the adapter's columns is read.
fn read_text_tables(tables: &[text_formats::Table], plan: &WorkbookOptions, out: &mut RowSender<'_>) -> Result<(), StopReason> {
    let names: Vec<&str> = tables.iter().map_while(|table| table.name.as_deref()).collect();
    let selected = if names.is_empty() { (0..tables.len()).collect() } else { selected_indexes(&names, &plan.sheet) };
    let (mut found, mut ordinal) = (SheetMatches::default(), 0);
    for (attempt, rows) in selected.iter().map(|at| &tables[*at]).chain(&tables[..names.len()]).enumerate() {
        if attempt >= selected.len() && found.any {
            break;
        }
        let merged = if plan.fill_merged { rows.merged.clone() } else { Vec::new() };
        let mut table = SheetReader::new(plan, ordinal, rows.name.as_deref().unwrap_or_default(), merged, &rows.marks, false);
        for (number, cells) in &rows.rows {
            let cells: Vec<Cell<DataRef<'_>>> =
                cells.iter().map(|(column, text)| Cell::new((*number, *column), text_formats::value(text))).collect();
            table.line(*number, &cells, rows.faults.get(number).cloned(), out)?;
        }
        match table.finish(out)? {
            None => (found.any, ordinal) = (true, ordinal + 1),
            // Treat a selected sheet as in any workbook. Otherwise its rows would be dropped, or another list would be read
            // instead.
            missing if attempt < selected.len() && !names.is_empty() => found.record_sheet(missing, plan)?,
            missing => found.missing = found.missing.or(missing),
        }
    }
    found.end()
}

/// Tracks whether any of the selected sheets had the header.
#[derive(Default)]
struct SheetMatches {
    any: bool,
    /// The missing-column errors of the sheet that came closest to the header.
    missing: Option<Vec<Fault>>,
}

impl SheetMatches {
    /// Records the result of searching one sheet for the header. `missing` is `None` if the header was found, and otherwise has
    /// one error per missing column.
    ///
    /// A sheet without the header is skipped. But if it has more than half of the columns, its header was altered, and the call
    /// fails to reject the workbook.
    fn record_sheet(&mut self, missing: Option<Vec<Fault>>, plan: &WorkbookOptions) -> Result<(), StopReason> {
        match missing {
            None => self.any = true,
            Some(faults) if faults.len() * 2 < plan.columns.len() => return Err(StopReason::Faults(faults)),
            Some(faults) if self.missing.as_ref().is_none_or(|least| faults.len() < least.len()) => self.missing = Some(faults),
            Some(_) => {}
        }
        Ok(())
    }

    fn end(self) -> Result<(), StopReason> {
        match self.missing {
            Some(faults) if !self.any => Err(StopReason::Faults(faults)),
            _ => Ok(()),
        }
    }
}

/// Returns the names of the worksheets, with hidden ones last. Hidden sheets hold drop-down lists, and users do not count
/// them when numbering sheets.
pub fn names(sheets: &[calamine::Sheet]) -> Vec<&str> {
    let mut sheets: Vec<_> = sheets.iter().filter(|sheet| sheet.typ == SheetType::WorkSheet).collect();
    sheets.sort_by_key(|sheet| sheet.visible != SheetVisible::Visible);
    sheets.into_iter().map(|sheet| sheet.name.as_str()).collect()
}

/// Returns the indexes in `names` of the sheets that `selector` picks by number, name or pattern. Empty if none matches.
pub fn selected_indexes(names: &[&str], selector: &SheetSelector) -> Vec<usize> {
    let all = || names.iter().enumerate();
    match selector {
        SheetSelector::Number(number) => Some(number - 1).filter(|index| *index < names.len()).into_iter().collect(),
        SheetSelector::Named(wanted) => {
            all().find(|(_, name)| nfkc(name) == *wanted).map(|(index, _)| index).into_iter().collect()
        }
        SheetSelector::Like(glob) => all().filter(|(_, name)| matches(glob, &nfkc(name))).map(|(index, _)| index).collect(),
    }
}

/// Returns the sheets that `selector` picks, each as its zero-based position in the selection and its name. Fails if none
/// matches, or if a picked name appears twice in the workbook.
fn choose(sheets: &[calamine::Sheet], selector: &SheetSelector) -> Result<Vec<(u64, String)>, Fault> {
    let names = names(sheets);
    let found = selected_indexes(&names, selector);
    // `calamine` looks sheets up by name, so with duplicate names it would read the wrong one.
    let mut counts = BTreeMap::<&str, usize>::new();
    names.iter().for_each(|name| *counts.entry(*name).or_default() += 1);
    if found.iter().any(|index| counts[names[*index]] > 1) {
        return Err(parts::ambiguous_sheets_error("a name"));
    }
    if !found.is_empty() {
        return Ok((0..).zip(found.into_iter().map(|index| names[index].to_owned())).collect());
    }
    // Do not list the sheet names, which may be people's names.
    let wanted = match selector {
        SheetSelector::Number(number) => format!("a sheet {number}"),
        SheetSelector::Named(name) | SheetSelector::Like(name) => format!("a sheet `{name}`"),
    };
    Err(Fault::new(SHEET, format!("the workbook has {} sheets, but not the configured one", names.len())).expected(wanted))
}
