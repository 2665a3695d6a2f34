//! Writes Excel workbooks as county offices make them, with a merged title, a header and cells of every type.

use std::path::Path;

use rust_xlsxwriter::{DocProperties, ExcelDateTime, Format, Workbook, Worksheet, XlsxError};
use time::Date;

use crate::error::Error;

/// The content of a worksheet cell.
#[derive(Debug, Clone)]
pub enum Cell {
    Blank,
    Text(String),
    Number(f64),
    /// A date serial number, formatted as a date.
    Date(Date),
    /// A date serial number in a cell without a date format.
    Serial(Date),
    /// A formula with its cached result.
    Formula(String, String),
}

impl Cell {
    pub fn text(text: impl Into<String>) -> Self {
        Self::Text(text.into())
    }
}

/// A worksheet: title rows, a header, data rows and vertically merged regions.
#[derive(Debug, Clone, Default)]
pub struct Sheet {
    pub name: String,
    pub titles: Vec<String>,
    pub columns: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
    /// The merged regions, as first row, last row and column. Rows count from 0 below the header.
    pub merged: Vec<(u32, u32, u16)>,
}

impl Sheet {
    pub fn new(name: &str, titles: &[&str], columns: &[&str]) -> Self {
        let texts = |list: &[&str]| list.iter().map(|text| (*text).to_owned()).collect();
        Self { name: name.to_owned(), titles: texts(titles), columns: texts(columns), ..Self::default() }
    }

    /// Adds a data row to the sheet, and returns its 1-based Excel row number, counting the title and header rows above it.
    pub fn push(&mut self, row: Vec<Cell>) -> u64 {
        self.rows.push(row);
        (self.titles.len() + 1 + self.rows.len()) as u64
    }
}

/// Writes a workbook to a file.
///
/// # Errors
/// A sheet name is invalid in Excel, or the file cannot be written.
pub fn write(path: &Path, sheets: &[Sheet]) -> Result<(), Error> {
    let bytes = bytes(sheets).map_err(|error| Error::file(path)(std::io::Error::other(error.to_string())))?;
    std::fs::write(path, bytes).map_err(Error::file(path))
}

/// Builds a workbook in memory.
///
/// # Errors
/// A sheet name is invalid in Excel.
pub fn bytes(sheets: &[Sheet]) -> Result<Vec<u8>, XlsxError> {
    let mut book = Workbook::new();
    // Fix the creation date, so that the same sheets produce the same bytes.
    book.set_properties(&DocProperties::new().set_creation_datetime(&ExcelDateTime::from_ymd(2017, 7, 3)?));
    for sheet in sheets {
        fill(book.add_worksheet(), sheet)?;
    }
    book.save_to_buffer()
}

fn fill(worksheet: &mut Worksheet, sheet: &Sheet) -> Result<(), XlsxError> {
    let bold = Format::new().set_bold();
    worksheet.set_name(&sheet.name)?;
    let width = u16::try_from(sheet.columns.len()).unwrap_or(1).max(1);
    let mut row = 0;
    for title in &sheet.titles {
        if width > 1 {
            worksheet.merge_range(row, 0, row, width - 1, title, &bold)?;
        } else {
            worksheet.write_string(row, 0, title)?;
        }
        row += 1;
    }
    for (column, name) in (0..).zip(&sheet.columns) {
        worksheet.write_string_with_format(row, column, name, &bold)?;
    }
    let first = row + 1;
    // Merge before writing cells, because merging blanks the region.
    for (from, last, column) in &sheet.merged {
        worksheet.merge_range(first + from, *column, first + last, *column, "", &Format::new())?;
    }
    for (row, cells) in (first..).zip(&sheet.rows) {
        for (column, cell) in (0..).zip(cells) {
            put(worksheet, row, column, cell)?;
        }
    }
    Ok(())
}

fn put(worksheet: &mut Worksheet, row: u32, column: u16, cell: &Cell) -> Result<(), XlsxError> {
    match cell {
        Cell::Blank => Ok(worksheet),
        Cell::Text(text) => worksheet.write_string(row, column, text),
        Cell::Number(number) => worksheet.write_number(row, column, *number),
        Cell::Date(date) => {
            worksheet.write_number_with_format(row, column, serial(*date), &Format::new().set_num_format("yyyy-mm-dd"))
        }
        Cell::Serial(date) => worksheet.write_number(row, column, serial(*date)),
        Cell::Formula(formula, result) => {
            worksheet.write_formula(row, column, rust_xlsxwriter::Formula::new(formula).set_result(result))
        }
    }
    .map(drop)
}

/// Returns the Excel serial number of a date: days since 1899-12-30, which is correct from March 1900.
fn serial(date: Date) -> f64 {
    f64::from(date.to_julian_day() - 2_415_019)
}
