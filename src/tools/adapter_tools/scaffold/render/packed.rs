//! Writes samples in container formats: zip archives and workbooks.

use std::io::{Cursor, Write};

use rust_xlsxwriter::{DocProperties, ExcelDateTime, Workbook, XlsxError};
use serde_json::Value;
use zip::{DateTime, ZipWriter, result::ZipError, write::SimpleFileOptions};

use super::cell;
use crate::{flow::FieldPath, sniff::FileFormat};

/// Creates a zip archive that contains one file.
pub fn archive(name: &str, bytes: &[u8]) -> Result<Vec<u8>, ZipError> {
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    // Use a fixed timestamp so that the same rows give the same bytes.
    zip.start_file(name, SimpleFileOptions::default().last_modified_time(DateTime::default()))?;
    zip.write_all(bytes)?;
    Ok(zip.finish()?.into_inner())
}

/// Creates a workbook with the rows on the same sheet as in the sample.
pub fn workbook(form: &FileFormat, rows: &[Value], names: &[FieldPath]) -> Result<Vec<u8>, XlsxError> {
    let mut book = Workbook::new();
    book.set_properties(&DocProperties::new().set_creation_datetime(&ExcelDateTime::from_ymd(2017, 7, 3)?));
    for _ in 1..form.options.get("sheet").and_then(toml::Value::as_integer).unwrap_or(1) {
        book.add_worksheet();
    }
    let sheet = book.add_worksheet();
    for (column, path) in (0..).zip(names) {
        sheet.write_string(0, column, path.to_string())?;
        for (row, data) in (1..).zip(rows) {
            sheet.write_string(row, column, cell(data, path))?;
        }
    }
    book.save_to_buffer()
}
