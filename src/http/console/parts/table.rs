//! Tables, with their sorting, paging, search and export controls.

use std::borrow::Borrow;

use super::cell::Cell;

/// A table. Its caption is also its name for screen readers.
#[derive(Debug, Default)]
pub(in super::super) struct Table {
    pub caption: String,
    pub heads: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
    /// The row of totals, which stays last whatever the order. It is empty if there is none.
    pub total: Vec<Cell>,
    /// The text shown if there are no rows.
    pub none: String,
    pub tools: Option<Box<TableControls>>,
    /// The total row count, if `rows` holds only the requested page.
    pub of: Option<usize>,
    /// Whether counting stopped early, so that the total is a lower bound.
    pub has_more: bool,
    /// Whether the search filter was already applied to the rows.
    pub is_filtered: bool,
    /// Indexes of the columns that cannot be sorted.
    pub unsortable: &'static [usize],
    /// A description of what can be searched, if not all columns can.
    pub finds: &'static str,
}

/// The URLs and state of a table's sorting, paging, search and export controls.
#[derive(Debug, Default)]
pub(in super::super) struct TableControls {
    /// The sort URL of each column.
    pub sorts: Vec<String>,
    /// The current sort column, and whether the order is descending.
    pub sorted: Option<(usize, bool)>,
    /// URLs of the previous and next page, or empty if there is none.
    pub before: String,
    pub after: String,
    pub count: String,
    pub csv: String,
    pub xlsx: String,
    /// Whether the search box is shown.
    pub search: bool,
    pub table: usize,
    pub find: String,
}

impl TableControls {
    /// Returns a column's `aria-sort` value.
    pub fn order(&self, column: impl Borrow<usize>) -> &'static str {
        match self.sorted {
            Some((sorted, down)) if sorted == *column.borrow() => {
                if down {
                    "descending"
                } else {
                    "ascending"
                }
            }
            _ => "none",
        }
    }
}

impl Table {
    pub fn rows_with_total(&self) -> impl Iterator<Item = &Vec<Cell>> {
        self.rows.iter().chain(Some(&self.total).filter(|total| !total.is_empty()))
    }

    /// Returns a column's heading. The phone layout shows it next to each cell.
    pub fn head(&self, column: impl Borrow<usize>) -> &str {
        self.heads.get(*column.borrow()).map_or("", String::as_str)
    }

    /// Returns the URL that sorts by a column, or an empty string if it cannot be sorted.
    pub fn sort_url(&self, column: impl Borrow<usize>) -> &str {
        self.tools.as_ref().and_then(|tools| tools.sorts.get(*column.borrow())).map_or("", String::as_str)
    }

    /// Returns whether a column is numeric, so that its heading is aligned with the numbers.
    pub fn has_numbers(&self, column: impl Borrow<usize>) -> bool {
        self.rows.first().and_then(|row| row.get(*column.borrow())).is_some_and(|cell| cell.look.starts_with("number"))
    }
}
