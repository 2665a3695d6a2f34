//! Reads files that are named like workbooks but are HTML, delimited text or Excel 2003 XML.
//!
//! Web systems export such files as `.xls`. Excel opens them, and so does the hub.

use calamine::{CellErrorType, DataRef};
use encoding_rs::{GB18030, UTF_8};

pub use super::html_table::Table;
use super::{BROKEN, Limits, WorkbookOptions, html_table, markup::find_ignore_case};
use crate::{bom, csv::record};
use errors::Fault;

/// A description of the file's real format, and its tables.
pub type DetectedTables = (&'static str, Vec<Table>);

/// Parses an HTML, XML or delimited text file that is named like a workbook. Returns a description of its real format and its
/// tables, or `None` if the bytes are not text.
///
/// # Errors
/// The text has no table, or has more cells than the workbook limits allow.
pub fn tables(bytes: &[u8], limits: &Limits, plan: Option<&WorkbookOptions>) -> Result<Option<DetectedTables>, Fault> {
    let raw = bom::utf16_to_utf8(bytes);
    if raw.is_empty() || raw.starts_with(b"PK") || raw.contains(&0) {
        return Ok(None);
    }
    let raw = raw.strip_prefix(bom::UTF8).unwrap_or(&raw);
    let text = UTF_8.decode_without_bom_handling_and_without_replacement(raw);
    let Some(text) = text.or_else(|| GB18030.decode_without_bom_handling_and_without_replacement(raw)) else { return Ok(None) };
    if text.trim_start().starts_with("MIME-Version") {
        let fault = Fault::new(BROKEN, "the file is a web archive (MHTML) with a workbook extension");
        return Err(fault.hint("open it in Excel and save it as .xlsx"));
    }
    let (kind, tables) = if has_markup_tables(&text) {
        ("HTML or XML", html_table::tables(&text, limits)?)
    } else {
        ("plain text", super::delimited_text::tables(&text, limits, plan)?)
    };
    if tables.is_empty() {
        let fault = Fault::new(BROKEN, "the file is text with a workbook extension, and contains no table");
        return Err(fault.expected("an .xlsx or .xls file").hint("open it in Excel and save it again"));
    }
    Ok(Some((kind, tables)))
}

/// Converts the text of an HTML or CSV cell to a cell value. `#N/A` and the like become formula errors, and
/// `480.10000000000002` or `6.21799E+18` become floats, because as text they would be wrong values. Other numbers stay text and
/// keep all their digits.
pub fn value(text: &str) -> DataRef<'_> {
    if text == html_table::UNCOMPUTED {
        return DataRef::Error(CellErrorType::GettingData);
    }
    if text.starts_with('#')
        && let Ok(error) = text.parse::<CellErrorType>()
    {
        return DataRef::Error(error);
    }
    // Detect a stored float such as 480.10000000000002, or a rounded long number such as 6.21799E+18.
    let digits = text.split(['E', 'e']).next().unwrap_or_default();
    let is_float = |number: f64| if number.abs() < 1e15 { digits.len() > 16 } else { digits.len() < text.len() };
    if digits.contains('.')
        && let Ok(number) = text.parse::<f64>()
        && is_float(number)
    {
        return DataRef::Float(number);
    }
    DataRef::SharedString(&text[record::unwrap_excel(text, 0..text.len())])
}

/// Returns whether a text is HTML or XML with a table element.
pub fn has_markup_tables(text: &str) -> bool {
    text.trim_start().starts_with('<')
        && (find_ignore_case(text, "<table").is_some() || find_ignore_case(text, ":table").is_some())
}
