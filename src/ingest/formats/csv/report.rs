//! Recognizes the prompts, separator lines and row counts that `sqlcmd`, SQL*Plus and `psql` print around query results.

use super::{TRAILER, record::Record};
use crate::charset::Charset;
use errors::Fault;

/// The prefixes and suffixes of row count lines, with spaces removed.
const COUNTS: [(&str, &str); 9] = [
    ("(", "rowsaffected)"),
    ("(", "rowaffected)"),
    ("(", "行受影响)"),
    ("(", "rows)"),
    ("(", "row)"),
    ("(", "行记录)"),
    ("", "rowsselected."),
    ("", "rowselected."),
    ("已选择", "行。"),
];

/// Returns whether a line printed by a database client is a separator, a prompt or a row count instead of data.
pub fn is_decoration(line: &str, delimiter: u8) -> bool {
    is_rule(line, delimiter) || is_remark(line)
}

/// Returns whether a line is the row of dashes below a header.
pub fn is_rule(line: &str, delimiter: u8) -> bool {
    line.contains('-') && line.bytes().all(|byte| matches!(byte, b'-' | b'+' | b' ') || byte == delimiter)
}

/// Returns whether a line printed by a database client is an `SQL>` prompt or a row count, such as `(3 rows affected)`.
pub fn is_remark(line: &str) -> bool {
    is_prompt(line) || count(line).is_some()
}

fn is_prompt(line: &str) -> bool {
    line.trim_start().starts_with("SQL>")
}

/// Returns whether a database client's output ends with a row count line, such as `(3 rows affected)`, ignoring prompts and
/// blank lines.
pub fn is_counted(text: &str) -> bool {
    text.lines().rfind(|line| !line.trim().is_empty() && !is_prompt(line)).and_then(count).is_some()
}

fn count(line: &str) -> Option<u64> {
    let line = line.trim();
    if matches!(line, "no rows selected" | "未选定行") {
        return Some(0);
    }
    if !line.ends_with([')', '.', '。']) {
        return None;
    }
    let line = line.replace(' ', "");
    COUNTS.iter().find_map(|&(prefix, suffix)| line.strip_prefix(prefix)?.strip_suffix(suffix)?.parse().ok())
}

/// Compares the number of rows read with the row counts that the database client printed. Surplus rows do not fail the file,
/// because a line break in a value splits one row in two.
#[derive(Default)]
pub(super) struct RowCountCheck {
    /// Rows read since the last count line.
    rows: u64,
    has_count: bool,
    /// The number of the first count line that declares more rows than were read.
    short: Option<u64>,
}

impl RowCountCheck {
    pub(super) fn row(&mut self) {
        self.rows += 1;
    }

    /// If a non-data line declares a row count, checks that at least as many rows were read since the previous count, and
    /// starts counting again. Other lines are ignored.
    pub(super) fn observe_decoration(&mut self, record: &Record, charset: Charset) {
        let Some(declared) = charset.decode(&record.bytes).ok().and_then(|line| count(&line)) else { return };
        if self.rows < declared {
            self.short.get_or_insert(record.number);
        }
        (self.rows, self.has_count) = (0, true);
    }

    /// Returns an error if rows are missing or the file does not end with a row count.
    pub(super) fn truncation_error(&self) -> Option<Fault> {
        let fault = match self.short {
            Some(row) => Fault::new(TRAILER, "the file has fewer rows than its row count line declares").at_row(row),
            None if self.has_count && self.rows == 0 => return None,
            None => Fault::new(TRAILER, "the row count line at the end of the file is missing"),
        };
        let fault = fault.expected("all rows, followed by a line such as `(3 rows affected)`");
        Some(fault.hint("the file may be truncated, ask the sender to resend it"))
    }
}
