//! Reads tab- or comma-separated text that is named like a workbook. The rows below its header are parsed as CSV.

use std::io::{self, Cursor};

use calamine::Cell;

use super::{Limits, WorkbookOptions, header::HeaderSearch, html_table::Table, text_formats};
use crate::{
    charset::Charset,
    csv::{
        record::{self, Record, Records},
        row_profile::RowProfile,
        split::Splitter,
    },
    inflate::limit_error,
    read_failed_error,
};
use errors::Fault;

/// Maximum row length in bytes.
const ROW_BYTES: usize = 1 << 20;

/// Parses tab- or comma-separated text into a list of one table, or an empty list if the text has only one column. `plan` is
/// used to find the header row, against which the field counts of later rows are checked. If `plan` is `None`, they are not
/// checked.
///
/// # Errors
/// The text exceeds the workbook limits, or its header names a column twice.
pub fn tables(text: &str, limits: &Limits, plan: Option<&WorkbookOptions>) -> Result<Vec<Table>, Fault> {
    let read_error = |error: io::Error| read_failed_error(&error);
    let delimiter = if text.contains('\t') { b'\t' } else { b',' };
    let open = || Records::new(Cursor::new(text), ROW_BYTES, delimiter, Charset::Utf8, false);
    let mut sheet = Sheet { table: Table::default(), delimiter, cells_left: limits.cells, limits };
    let (mut records, mut search) = (open(), HeaderSearch::default());
    while records.width == 0
        && let Some(record) = records.next().map_err(read_error)?
    {
        sheet.push(&record, None)?;
        let (Some(plan), Some((row, texts))) = (plan, sheet.table.rows.last()) else { continue };
        let cells: Vec<_> = texts.iter().map(|(column, text)| Cell::new((*row, *column), text_formats::value(text))).collect();
        if let Some(names) = search.try_row(plan, *row, &cells)? {
            records.width = names.last().map_or(0, |(at, _)| *at as usize + 1).max(texts.len());
        }
    }
    if records.width > 0 {
        let mut beginning = open();
        for _ in &sheet.table.rows {
            beginning.next().map_err(read_error)?;
        }
        beginning.width = records.width;
        let mut splitter = Splitter::new(records, RowProfile::from_sample(&mut beginning, delimiter).map_err(read_error)?);
        while let Some(record) = splitter.next().map_err(read_error)? {
            sheet.push(&record, splitter.fields(&record).err())?;
        }
    }
    // A single column is a message, not a table.
    Ok(if sheet.table.rows.iter().any(|(_, cells)| cells.len() > 1) { vec![sheet.table] } else { Vec::new() })
}

/// The table being built from the text.
struct Sheet<'a> {
    table: Table,
    delimiter: u8,
    /// The number of cells that the limit still allows.
    cells_left: u64,
    limits: &'a Limits,
}

impl Sheet<'_> {
    /// Appends a CSV record to the table as a row, with its error `fault` if it has one. Such a row keeps its cells, because it
    /// may be a total or a remark. Fails if a workbook limit is exceeded.
    fn push(&mut self, record: &Record, fault: Option<Fault>) -> Result<(), Fault> {
        let fields = record::fields(String::from_utf8_lossy(&record.bytes).into_owned(), self.delimiter, 16);
        let left = self.cells_left.checked_sub(fields.len() as u64);
        self.cells_left = left.ok_or_else(|| limit_error("there are too many cells", self.limits.cells, "cells"))?;
        let row = u32::try_from(record.number).unwrap_or(u32::MAX) - 1;
        let cells = (0..).zip(fields.iter()).map(|(column, text)| (column, text.unwrap_or_default().trim().to_owned()));
        self.table.rows.push((row, cells.collect()));
        self.table.faults.extend(fault.map(|fault| (row, fault)));
        if self.table.faults.len() as u64 > self.limits.last_row {
            return Err(limit_error("there are too many unreadable rows", self.limits.last_row, "rows"));
        }
        Ok(())
    }
}
