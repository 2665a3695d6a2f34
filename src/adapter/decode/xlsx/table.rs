//! The rows of one sheet: cells under the names of the header, with the values of merged regions.

use std::sync::Arc;

use calamine::{Cell, DataRef, Dimensions};
use serde_json::{Map, Value, json};

use super::{
    Kind, Plan, cell,
    head::{self, Names, Search},
    thread::{Out, Stop},
    totals::Totals,
};
use crate::decode::{Decoded, ROW_TOO_LONG};
use base::error::Fault;
use map::data::Facts;

/// Added to the numbers of rows for each sheet before this one, where several are read as one: no number comes twice.
const SHEET_ROWS: u64 = 10_000_000;

/// A column of the header: its place, its name, and what it holds.
struct Column {
    at: u32,
    name: String,
    kind: Kind,
}

pub struct Table<'a> {
    plan: &'a Plan,
    /// Sheets before this one that are read as one with it.
    place: u64,
    /// What stands beside every row: the name of the sheet.
    facts: Facts,
    is_1904: bool,
    search: Search,
    /// Empty until it is found.
    header: Vec<Column>,
    totals: Totals,
    /// Regions of more than one row; the next one is the last.
    merged: Vec<Dimensions>,
    /// By column of the header: the last row of a merged region, and its value.
    fill: Vec<Option<(u32, Value)>>,
}

impl<'a> Table<'a> {
    pub fn new(plan: &'a Plan, place: u64, name: &str, mut merged: Vec<Dimensions>, is_1904: bool) -> Self {
        merged.retain(|region| region.end.0 > region.start.0);
        merged.sort_by_key(|region| std::cmp::Reverse(region.start));
        Self {
            plan,
            place,
            facts: json!({ "sheet": name }).into(),
            is_1904,
            search: Search::default(),
            header: Vec::new(),
            totals: Totals::default(),
            merged,
            fill: Vec::new(),
        }
    }

    /// Takes the cells of the next row.
    pub fn row(&mut self, number: u32, cells: &[Cell<DataRef<'_>>], out: &mut Out<'_>) -> Result<(), Stop> {
        self.line(number, cells, None, out)
    }

    /// The same for a line of a text, which may have a fault as a whole.
    pub fn line(
        &mut self,
        number: u32,
        cells: &[Cell<DataRef<'_>>],
        fault: Option<Fault>,
        out: &mut Out<'_>,
    ) -> Result<(), Stop> {
        if self.header.is_empty() {
            return match self.search.look(self.plan, number, cells)? {
                Some(names) => self.begin(names, out),
                None => Ok(()),
            };
        }
        // A list that was pasted below the first may have its columns in another order.
        if let Some(names) = head::again(self.plan, cells).filter(|names| self.is_header(names) && self.has_moved(names)) {
            out.passed_over += 1;
            return self.begin(head::once(self.plan, number, names)?, out);
        }
        match self.record(number, cells, fault) {
            Some((row, faults)) => self.totals.take(row, faults, out),
            None => Ok(()),
        }
    }

    /// Rows from here on have these columns.
    fn begin(&mut self, names: Names, out: &mut Out<'_>) -> Result<(), Stop> {
        self.header = names.into_iter().map(|(at, name)| Column { at, kind: self.plan.kind(&name), name }).collect();
        self.fill = vec![None; self.header.len()];
        let totals = Totals::new(self.header.iter().map(|column| column.name.clone()).collect(), &self.plan.key);
        std::mem::replace(&mut self.totals, totals).finish(out)?;
        out.ready()
    }

    /// One or two names may be values: 姓名 in a column that says what was corrected.
    fn is_header(&self, names: &[(u32, String)]) -> bool {
        let known = names.iter().filter(|(_, name)| self.header.iter().any(|column| column.name == *name));
        self.plan.columns.len() > 2 || known.count() * 2 > names.len()
    }

    /// Whether a name stands elsewhere than in the header, or in the place of another.
    fn has_moved(&self, names: &[(u32, String)]) -> bool {
        names.iter().any(|(at, name)| self.header.iter().any(|column| (column.at == *at) != (column.name == *name)))
    }

    /// Ends the sheet; the faults for its missing columns if it had no header.
    pub fn finish(self, out: &mut Out<'_>) -> Result<Option<Vec<Fault>>, Stop> {
        if self.header.is_empty() {
            return Ok(Some(self.search.missing(self.plan)));
        }
        self.totals.finish(out).map(|()| None)
    }

    /// What can be read of a row, and why the rest cannot.
    fn record(&mut self, number: u32, cells: &[Cell<DataRef<'_>>], fault: Option<Fault>) -> Option<(Decoded, Vec<Fault>)> {
        let shown = u64::from(number) + 1;
        let (mut data, mut faults, mut bytes) = (Map::new(), Vec::from_iter(fault), 0);
        let mut blank = faults.is_empty();
        for column in &self.header {
            let cell =
                cells.iter().rev().find(|cell| cell.get_position().1 == column.at).map_or(&DataRef::Empty, Cell::get_value);
            bytes += length(cell);
            if bytes > self.plan.limits.row {
                let fault = Fault::new(ROW_TOO_LONG, "the texts of the row are too long");
                faults.push(fault.expected(format!("at most {} bytes", self.plan.limits.row)));
                blank = false;
                break;
            }
            match cell::text(cell, column.kind, self.is_1904) {
                Ok(text) => {
                    blank &= text.is_none();
                    data.insert(column.name.clone(), text.map_or(Value::Null, Value::from));
                }
                Err(_) if self.plan.unread.contains(&column.name) => drop(data.insert(column.name.clone(), Value::Null)),
                Err(fault) => {
                    blank = false;
                    faults.push(fault.at_column(column.name.clone()));
                }
            }
        }
        self.start_regions(number, &data);
        if blank {
            return None;
        }
        let place = self.place * SHEET_ROWS + shown;
        if faults.is_empty() {
            self.fill_in(number, &mut data);
        }
        let row = Decoded { number: place, data: Value::Object(data).into(), meta: Arc::clone(&self.facts) };
        Some((row, faults.into_iter().map(|fault| fault.at_row(shown)).collect()))
    }

    /// Notes the values of merged regions that begin in this row.
    fn start_regions(&mut self, number: u32, data: &Map<String, Value>) {
        while let Some(region) = self.merged.pop_if(|region| region.start.0 <= number) {
            if region.start.0 < number {
                continue;
            }
            let value = self.header.iter().find(|column| column.at == region.start.1).and_then(|column| data.get(&column.name));
            let Some(value) = value.filter(|value| !value.is_null()) else { continue };
            for (column, fill) in self.header.iter().zip(&mut self.fill) {
                if (region.start.1..=region.end.1).contains(&column.at) {
                    *fill = Some((region.end.0, value.clone()));
                }
            }
        }
    }

    fn fill_in(&self, number: u32, data: &mut Map<String, Value>) {
        for (column, fill) in self.header.iter().zip(&self.fill) {
            if let Some((last, value)) = fill
                && *last >= number
                && data.get(&column.name).is_none_or(Value::is_null)
            {
                data.insert(column.name.clone(), value.clone());
            }
        }
    }
}

fn length(cell: &DataRef<'_>) -> usize {
    match cell {
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => text.len(),
        DataRef::SharedString(text) => text.len(),
        _ => 0,
    }
}
