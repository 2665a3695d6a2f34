//! Properties of the cells and rows of a sheet that `calamine` does not report. Each workbook format collects them itself.

use rustc_hash::{FxHashMap, FxHashSet};

use super::STRUCK_OUT;
use crate::ENCODING;
use errors::Fault;

/// A row and a column, counted from 0.
pub type Position = (u32, u32);

/// Why the value of a cell must not be used. If several apply, the last one listed wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// The bytes of the text are not valid in the encoding of the workbook.
    Undecodable,
    /// Some or all of the value is struck out. The rest is not used either: it may be a correction, but it may also be a note
    /// such as "deceased" beside a cancelled name.
    StruckOut,
    /// The text exceeds the row limit and was discarded while the workbook was scanned.
    TooLong,
}

impl Mark {
    /// Returns the error for a cell whose text is undecodable or struck out. Returns `None` for a cell that is too long, which
    /// is reported for its whole row instead.
    pub fn fault(self) -> Option<Fault> {
        match self {
            Self::Undecodable => Some(
                Fault::new(ENCODING, "the text of the cell is not valid in the encoding of the workbook")
                    .hint("check `encoding`, or open the workbook in Excel and save it as .xlsx"),
            ),
            Self::StruckOut => Some(
                Fault::new(STRUCK_OUT, "the cell has struck-out text")
                    .hint("keep only the valid value, clear the strikethrough format, and send the workbook again"),
            ),
            Self::TooLong => None,
        }
    }
}

/// Replaces a row's errors about struck-out cells with a single error at the front of `faults`. If the row has several values
/// and all are struck out, that error is about the whole row. Otherwise it is the first cell's error. `values` is the number of
/// non-empty cells.
pub fn merge_struck_out(faults: &mut Vec<Fault>, values: usize) {
    let mut struck = faults.extract_if(.., |fault| fault.code == STRUCK_OUT).collect::<Vec<_>>().into_iter();
    if struck.len() > 1 && struck.len() == values {
        let hint =
            "if the row is cancelled, discard this dead letter. Otherwise clear the strikethrough format and send it again";
        faults.insert(0, Fault::new(STRUCK_OUT, "the row is struck out").hint(hint));
    } else if let Some(first) = struck.next() {
        faults.insert(0, first);
    }
}

/// The marked cells and the hidden rows of one sheet.
#[derive(Debug, Default)]
pub struct Marks {
    cells: FxHashMap<Position, Mark>,
    hidden_rows: FxHashSet<u32>,
}

impl Marks {
    pub fn set(&mut self, position: Position, mark: Mark) {
        let known = self.cells.entry(position).or_insert(mark);
        *known = mark.max(*known);
    }

    pub fn get(&self, position: Position) -> Option<Mark> {
        self.cells.get(&position).copied()
    }

    /// Returns the highest-priority mark on any cell (too long, then struck out, then undecodable), or `None` if no cell is
    /// marked.
    pub fn strongest(&self) -> Option<Mark> {
        self.cells.values().copied().max()
    }

    pub fn hide_row(&mut self, row: u32) {
        self.hidden_rows.insert(row);
    }

    pub fn is_hidden(&self, row: u32) -> bool {
        self.hidden_rows.contains(&row)
    }

    /// Adds the marked cells and hidden rows of `other`, moved down by `rows` rows, when two tables are joined.
    pub fn append(&mut self, other: Self, rows: u32) {
        self.cells.extend(other.cells.into_iter().map(|((row, column), mark)| ((row.saturating_add(rows), column), mark)));
        self.hidden_rows.extend(other.hidden_rows.into_iter().map(|row| row.saturating_add(rows)));
    }
}
