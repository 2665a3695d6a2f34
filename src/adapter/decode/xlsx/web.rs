//! Files that are called workbooks and are none: web systems write an HTML table, or a text with tabs, and name it `.xls`.
//! Excel opens them all the same, and so does the hub. Excel's own XML of 2003 has the same shape: tables, rows, cells.

use calamine::{CellErrorType, DataRef};
use encoding_rs::{GB18030, UTF_8};

pub use super::page::Table;
use super::{BROKEN, Limits, Plan, markup::find, page};
use crate::decode::{csv::record, mark};
use base::error::Fault;

/// What a file really is, and its tables.
pub type Found = (&'static str, Vec<Table>);

/// The tables of a text; none for what is no text.
///
/// # Errors
/// It is a text without a table, or has more cells than a workbook may have.
pub fn tables(bytes: &[u8], limits: &Limits, plan: Option<&Plan>) -> Result<Option<Found>, Fault> {
    let raw = mark::narrow(bytes);
    if raw.is_empty() || raw.starts_with(b"PK") || raw.contains(&0) {
        return Ok(None);
    }
    let raw = raw.strip_prefix(mark::UTF8).unwrap_or(&raw);
    let text = UTF_8.decode_without_bom_handling_and_without_replacement(raw);
    let Some(text) = text.or_else(|| GB18030.decode_without_bom_handling_and_without_replacement(raw)) else { return Ok(None) };
    if text.trim_start().starts_with("MIME-Version") {
        let fault = Fault::new(BROKEN, "this is a web archive under the name of a workbook");
        return Err(fault.hint("open it in Excel and save it as .xlsx"));
    }
    let (kind, tables) = if is_page(&text) {
        ("a web page", page::tables(&text, limits)?)
    } else {
        ("a text", super::text::tables(&text, limits, plan)?)
    };
    if tables.is_empty() {
        let fault = Fault::new(BROKEN, "this is a text without a table under the name of a workbook");
        return Err(fault.expected("an .xlsx or .xls file").hint("open it in Excel and save it anew"));
    }
    Ok(Some((kind, tables)))
}

/// What Excel makes of the text of a cell, where the text itself would be a wrong value. Other numbers keep all their digits.
pub fn value(text: &str) -> DataRef<'_> {
    if text == page::UNCOMPUTED {
        return DataRef::Error(CellErrorType::GettingData);
    }
    if text.starts_with('#')
        && let Ok(error) = text.parse::<CellErrorType>()
    {
        return DataRef::Error(error);
    }
    // A float as it is stored, 480.10000000000002, or what is left of a long number, 6.21799E+18.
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

/// Whether a text has tables in tags.
pub fn is_page(text: &str) -> bool {
    text.trim_start().starts_with('<') && (find(text, "<table").is_some() || find(text, ":table").is_some())
}
