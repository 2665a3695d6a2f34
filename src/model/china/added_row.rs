//! One row of a CSV file of added divisions or banks, and the error for an invalid row.

use errors::{Code, Fault};

/// A file of added divisions or banks is invalid.
pub const BAD_ADDITION: Code = Code::new(1048);

/// A row of an additions file. Extra columns are ignored.
pub(super) struct AddedRow {
    pub(super) code: String,
    pub(super) name: String,
    /// The division's previous code (`since` is the first year of the new code). Empty if the row has none.
    pub(super) old_code: String,
    pub(super) since: String,
    pub(super) row: u64,
}

impl AddedRow {
    pub(super) fn row_error(&self, message: &str, expected: &str) -> Fault {
        fault(message).at_row(self.row).expected(expected)
    }
}

pub(super) fn fault(message: impl Into<String>) -> Fault {
    Fault::new(BAD_ADDITION, message)
        .hint("write the header `code,name_zh` and then one line per entry. In a spreadsheet, format the codes as text")
}
