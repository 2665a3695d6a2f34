//! [`Row`]: the raw input that a source passes to a mapping script.

use crate::data::{RowData, RowMetadata};

/// One raw row read from a source system, before mapping.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// The source object (table, kind of file or endpoint). It selects the mapping script.
    pub object: String,
    /// A stable identifier of the row's location in the source: `<file digest>#<row>` or `<watermark>/<key>`.
    pub origin: String,
    /// The file name, table or endpoint, used in error locations.
    pub file: String,
    /// The 1-based row or line number, or 0 if there is none.
    pub number: u64,
    /// The values by column name. Strings stay strings, and no types are inferred.
    pub data: RowData,
    /// Metadata such as the file's header fields or the receive time. The mapping script sees it as `%`.
    pub meta: RowMetadata,
}

/// The column that is `"true"` in a row that change data capture reports as deleted. The name is Debezium's.
pub const DELETED_COLUMN: &str = "__deleted";

impl Row {
    pub fn is_deleted(&self) -> bool {
        self.data.cells().is_none() && self.data.text(DELETED_COLUMN) == Some("true")
    }
}
