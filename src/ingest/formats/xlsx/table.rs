//! Converts the cells of one sheet into rows with the header's column names, filling in merged regions.

use std::{borrow::Cow, sync::Arc};

use calamine::{Cell, DataRef, Dimensions};
use serde_json::json;

use super::{
    ColumnKind, HEADER, WorkbookOptions, cell,
    header::{self, HeaderColumns, HeaderSearch},
    marks::{self, Mark, Marks},
    thread::{RowSender, StopReason},
    totals::RowClassifier,
};
use crate::{DecodedRow, ROW_TOO_LONG};
use errors::Fault;
use mapping::data::{self, Cells, PackedStrings, RowData, RowMetadata};

/// The row number offset per sheet when several are read as one object, so that row numbers stay unique.
const SHEET_ROWS: u64 = 10_000_000;

/// The value of a merged region, or why it cannot be read.
type Merged = Result<String, Fault>;

/// A column of the header: its index, name and content type.
struct Column {
    at: u32,
    name: String,
    kind: ColumnKind,
}

pub struct SheetReader<'a> {
    plan: &'a WorkbookOptions,
    /// The number of earlier sheets that are read as the same object.
    sheet_ordinal: u64,
    /// The metadata of every row: the name of the sheet.
    metadata: RowMetadata,
    is_1904: bool,
    marks: &'a Marks,
    search: HeaderSearch,
    /// The header's columns. Empty until the header is found.
    header: Vec<Column>,
    /// The header's names, shared by all rows.
    names: data::ColumnNames,
    totals: RowClassifier,
    /// The pending merged regions that span several rows, in reverse order.
    merged: Vec<Dimensions>,
    /// For each header column, the last row and the value of its current merged region.
    fill: Vec<Option<(u32, Merged)>>,
}

impl<'a> SheetReader<'a> {
    pub fn new(
        plan: &'a WorkbookOptions,
        sheet_ordinal: u64,
        name: &str,
        mut merged: Vec<Dimensions>,
        marks: &'a Marks,
        is_1904: bool,
    ) -> Self {
        merged.retain(|region| region.end.0 > region.start.0);
        merged.sort_by_key(|region| std::cmp::Reverse(region.start));
        Self {
            plan,
            sheet_ordinal,
            metadata: json!({ "sheet": name }).into(),
            is_1904,
            marks,
            search: HeaderSearch::default(),
            header: Vec::new(),
            names: std::iter::empty::<String>().collect(),
            totals: RowClassifier::default(),
            merged,
            fill: Vec::new(),
        }
    }

    /// Processes the sheet row with the zero-based index `number`. Searches for the header until it is found, then decodes each
    /// row and passes it on to `out`, skipping totals and remarks.
    pub fn row(&mut self, number: u32, cells: &[Cell<DataRef<'_>>], out: &mut RowSender<'_>) -> Result<(), StopReason> {
        self.line(number, cells, None, out)
    }

    /// Processes one row like [`Self::row`]. `fault` is the error, if any, from splitting a line of delimited text into cells,
    /// and rejects that row.
    pub fn line(
        &mut self,
        number: u32,
        cells: &[Cell<DataRef<'_>>],
        fault: Option<Fault>,
        out: &mut RowSender<'_>,
    ) -> Result<(), StopReason> {
        if self.header.is_empty() {
            return match self.search.try_row(self.plan, number, cells)? {
                Some(names) => self.set_header(names, out),
                None => Ok(()),
            };
        }
        // A list that was pasted below the first may have its columns in another order.
        if let Some(names) =
            header::repeated_header(self.plan, cells).filter(|names| self.is_header(names) && self.has_moved(names))
        {
            out.counts.skipped_rows += 1;
            return self.set_header(header::require_unique(self.plan, number, names)?, out);
        }
        let Some((row, faults)) = self.decode_row(number, cells, fault) else { return Ok(()) };
        out.counts.hidden += u64::from(self.marks.is_hidden(number));
        self.totals.process_row(row, faults, out)
    }

    /// Makes `names` the header for the following rows, after sending the rows still buffered under the previous header. Fails
    /// if a column that the mapping script reads is missing.
    fn set_header(&mut self, names: HeaderColumns, out: &mut RowSender<'_>) -> Result<(), StopReason> {
        self.plan.required.check(HEADER, names.iter().map(|(_, name)| name.as_str())).map_err(StopReason::Faults)?;
        self.header = names.into_iter().map(|(at, name)| Column { at, kind: self.plan.kind(&name), name }).collect();
        self.fill = vec![None; self.header.len()];
        self.names = self.header.iter().map(|column| column.name.clone()).collect();
        let totals = RowClassifier::new(self.names.to_vec(), &self.plan.key);
        std::mem::replace(&mut self.totals, totals).finish(out)?;
        out.ready()
    }

    /// Returns whether a later row that contains all of the adapter's column names is a repeated header and not data. If the
    /// adapter lists only one or two columns, their names may be values, such as 姓名 in a list of corrected fields. Most of
    /// `names` must then be in the current header.
    fn is_header(&self, names: &[(u32, String)]) -> bool {
        let known = names.iter().filter(|(_, name)| self.header.iter().any(|column| column.name == *name));
        self.plan.columns.len() > 2 || known.count() * 2 > names.len()
    }

    /// Returns whether the columns of a repeated header, given as indexes and names, are in other positions than in the current
    /// header.
    fn has_moved(&self, names: &[(u32, String)]) -> bool {
        names.iter().any(|(at, name)| self.header.iter().any(|column| (column.at == *at) != (column.name == *name)))
    }

    /// Sends the sheet's remaining buffered rows to `out` and returns `None`. If the sheet had no header, returns the
    /// missing-column errors instead.
    pub fn finish(self, out: &mut RowSender<'_>) -> Result<Option<Vec<Fault>>, StopReason> {
        if self.header.is_empty() {
            return Ok(Some(self.search.missing_column_errors(self.plan)));
        }
        self.totals.finish(out).map(|()| None)
    }

    /// Decodes a row into its readable values and the errors of the other cells. Returns `None` for an empty row.
    fn decode_row(&mut self, number: u32, cells: &[Cell<DataRef<'_>>], fault: Option<Fault>) -> Option<(DecodedRow, Vec<Fault>)> {
        let row_number = u64::from(number) + 1;
        let mut values: Vec<Option<Cow<'_, str>>> = vec![None; self.header.len()];
        let (mut faults, mut unreadable, mut bytes) = (Vec::from_iter(fault), Vec::new(), 0);
        for (index, column) in self.header.iter().enumerate() {
            let cell =
                cells.iter().rev().find(|cell| cell.get_position().1 == column.at).map_or(&DataRef::Empty, Cell::get_value);
            bytes += length(cell);
            let mark = self.marks.get((number, column.at));
            if bytes > self.plan.limits.row || mark == Some(Mark::TooLong) {
                let fault = Fault::new(ROW_TOO_LONG, "the text in the row is too long");
                faults.push(fault.expected(format!("at most {} bytes", self.plan.limits.row)));
                unreadable.extend(index..self.header.len());
                break;
            }
            match cell::text(cell, column.kind, self.is_1904) {
                Ok(Some(text)) => match mark.and_then(Mark::fault) {
                    None => values[index] = Some(text),
                    Some(_) if self.plan.ignored.contains(&column.name) => {}
                    // The value stays in the rejected row, so that the dead letter shows it.
                    Some(fault) => {
                        values[index] = Some(text);
                        faults.push(fault.at_column(column.name.clone()));
                    }
                },
                Ok(None) => {}
                Err(_) if self.plan.ignored.contains(&column.name) => {}
                Err(fault) => {
                    faults.push(fault.at_column(column.name.clone()));
                    unreadable.push(index);
                }
            }
        }
        self.start_regions(number, &values, &faults);
        if faults.is_empty() {
            if values.iter().all(Option::is_none) {
                return None;
            }
            (unreadable, faults) = self.fill_merged_cells(number, &mut values);
        } else {
            marks::merge_struck_out(&mut faults, values.iter().flatten().count());
        }
        let data = self.data(&values, &unreadable);
        let row = DecodedRow { number: self.sheet_ordinal * SHEET_ROWS + row_number, data, meta: Arc::clone(&self.metadata) };
        Some((row, faults.into_iter().map(|fault| fault.at_row(row_number)).collect()))
    }

    /// Builds a row from `values`, which has one value per header column. The columns at the indexes in `unreadable` are
    /// omitted, so that they are not mistaken for empty ones.
    fn data(&self, values: &[Option<Cow<'_, str>>], unreadable: &[usize]) -> RowData {
        let mut texts = PackedStrings::with_capacity(values.len(), values.iter().flatten().map(|text| text.len()).sum());
        values.iter().for_each(|text| texts.push(text.as_deref()));
        let mut data = RowData::from(Cells::new(&self.names, texts));
        for index in unreadable {
            if let Some(fields) = data.as_object_mut() {
                fields.remove(&self.header[*index].name);
            }
        }
        data
    }

    /// Remembers the values, or errors, of the merged regions that begin in row `number`, so that the rows below can be filled
    /// from them.
    fn start_regions(&mut self, number: u32, values: &[Option<Cow<'_, str>>], faults: &[Fault]) {
        while let Some(region) = self.merged.pop_if(|region| region.start.0 <= number) {
            if region.start.0 < number {
                continue;
            }
            let Some(index) = self.header.iter().position(|column| column.at == region.start.1) else { continue };
            let fault = faults.iter().find(|fault| fault.place.column.as_ref() == Some(&self.header[index].name));
            let value: Merged = match (values[index].as_deref(), fault) {
                (_, Some(fault)) => Err(fault.clone()),
                (Some(text), None) => Ok(text.to_owned()),
                (None, None) => continue,
            };
            for (column, fill) in self.header.iter().zip(&mut self.fill) {
                if (region.start.1..=region.end.1).contains(&column.at) {
                    *fill = Some((region.end.0, value.clone()));
                }
            }
        }
    }

    /// Fills the empty cells of row `number` from the merged regions that cover them. Returns the column indexes and errors of
    /// unreadable regions, which must not count as empty in any of their rows.
    fn fill_merged_cells(&self, number: u32, values: &mut [Option<Cow<'_, str>>]) -> (Vec<usize>, Vec<Fault>) {
        let (mut unreadable, mut faults) = (Vec::new(), Vec::new());
        for (index, (value, fill)) in values.iter_mut().zip(&self.fill).enumerate() {
            if let Some((last, merged)) = fill
                && *last >= number
                && value.is_none()
            {
                match merged {
                    Ok(text) => *value = Some(Cow::Owned(text.clone())),
                    Err(fault) => {
                        unreadable.push(index);
                        faults.push(fault.clone());
                    }
                }
            }
        }
        (unreadable, faults)
    }
}

fn length(cell: &DataRef<'_>) -> usize {
    match cell {
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => text.len(),
        DataRef::SharedString(text) => text.len(),
        _ => 0,
    }
}
