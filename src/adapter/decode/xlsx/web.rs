//! Files that are called workbooks and are none: web systems write an HTML table, or a text with tabs, and name it `.xls`.
//! Excel opens them all the same, and so does the hub. Excel's own XML of 2003 has the same shape: tables, rows, cells.

use std::io::Cursor;

use calamine::{CellErrorType, DataRef};
use encoding_rs::{GB18030, UTF_8};

pub use super::page::Table;
use super::{BROKEN, Limits, markup::find, page};
use crate::decode::{
    charset::Charset,
    csv::record::{self, Records},
    inflate::too_much,
    mark, unreadable,
};
use base::error::Fault;

/// Longest row of a text.
const ROW_BYTES: usize = 1 << 20;

/// What a file really is, and its tables.
pub type Found = (&'static str, Vec<Table>);

/// The tables of a text; none for what is no text.
///
/// # Errors
/// It is a text without a table, or has more cells than a workbook may have.
pub fn tables(bytes: &[u8], limits: &Limits) -> Result<Option<Found>, Fault> {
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
    let (kind, tables) =
        if is_page(&text) { ("a web page", page::tables(&text, limits)?) } else { ("a text", of_text(&text, limits)?) };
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

/// A text with tabs between its cells, or else with commas.
fn of_text(text: &str, limits: &Limits) -> Result<Vec<Table>, Fault> {
    let mut left = limits.cells;
    let delimiter = if text.contains('\t') { b'\t' } else { b',' };
    let mut records = Records::new(Cursor::new(text), ROW_BYTES, delimiter, Charset::Utf8, false);
    let mut table = Table::default();
    while let Some(record) = records.next().map_err(|error| unreadable(&error))? {
        let fields = record::fields(String::from_utf8_lossy(&record.bytes).into_owned(), delimiter, 16);
        left = left.checked_sub(fields.len() as u64).ok_or_else(|| too_much("there are more cells", limits.cells, "cells"))?;
        let cells = (0..).zip(fields.iter()).map(|(column, text)| (column, text.unwrap_or_default().trim().to_owned()));
        table.rows.push((u32::try_from(record.number).unwrap_or(u32::MAX) - 1, cells.collect()));
    }
    // One column is a letter, no table.
    Ok(if table.rows.iter().any(|(_, cells)| cells.len() > 1) { vec![table] } else { Vec::new() })
}
