//! Tables, and what can be done with them.

use std::borrow::Borrow;

use super::cell::Cell;

/// A table; its caption is its name for those who do not see it.
#[derive(Debug, Default)]
pub(in super::super) struct Table {
    pub caption: String,
    pub heads: Vec<String>,
    pub rows: Vec<Vec<Cell>>,
    /// What stands there when there are no rows: good news, or what to do.
    pub none: String,
    pub tools: Option<Box<Tools>>,
    /// Rows of the whole table, where only those of the wanted page were made.
    pub of: Option<usize>,
    /// It was counted only so far.
    pub has_more: bool,
    /// The rows are those that were searched for.
    pub found: bool,
    /// Columns by which nobody can sort.
    pub still: &'static [usize],
    /// What can be searched, where that is not every column.
    pub finds: &'static str,
}

/// What can be done with a table, as addresses.
#[derive(Debug, Default)]
pub(in super::super) struct Tools {
    /// Of each column.
    pub sorts: Vec<String>,
    /// The column it is sorted by, and whether from the end.
    pub sorted: Option<(usize, bool)>,
    /// The pages beside this one; empty for none.
    pub before: String,
    pub after: String,
    pub count: String,
    pub csv: String,
    pub xlsx: String,
    /// Whether there is something to search.
    pub search: bool,
    pub table: usize,
    pub find: String,
}

impl Tools {
    pub fn sort(&self, column: impl Borrow<usize>) -> &str {
        self.sorts.get(*column.borrow()).map_or("", String::as_str)
    }

    /// As `aria-sort` says it.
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
    /// The head over a cell: on a phone it stands beside it.
    pub fn head(&self, column: impl Borrow<usize>) -> &str {
        self.heads.get(*column.borrow()).map_or("", String::as_str)
    }

    /// Whether a column has numbers: its head stands over them.
    pub fn has_numbers(&self, column: impl Borrow<usize>) -> bool {
        self.rows.first().and_then(|row| row.get(*column.borrow())).is_some_and(|cell| cell.look.starts_with("number"))
    }
}
