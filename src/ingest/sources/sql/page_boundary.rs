//! Chooses a safe page boundary for keyset pagination.
//!
//! The next page starts after the last row of this one. No unread row may compare equal to that row in the database, and the
//! row's string values must identify its position exactly.

use serde_json::Value;

use super::{
    STUCK, SqlSource, children::normalize_for_join, connection::Connection, cursor::PollState, dialect::Dialect,
    driver::NOT_UTF8, query, table::Table, text,
};
use crate::{BadRow, Batch, Error, window::fingerprint};
use errors::Fault;
use mapping::data::RowData;

/// Returns the row's values in the `key` columns as strings for a paging cursor. NULL becomes the marker `query::NULL`.
pub(super) fn cursor_key(row: &RowData, key: &[String]) -> Vec<String> {
    key.iter().map(|column| row.text(column).unwrap_or(query::NULL).to_owned()).collect()
}

/// Builds the error for a full page that does not advance the cursor.
pub(super) fn stuck_page_error(table: &str) -> Error {
    let fault = Fault::new(STUCK, "a page of rows does not advance past its watermark").in_file(table.to_owned());
    Error::Refused(fault.hint(
        "the key must be unique, and the key and watermark must convert to text exactly: no floats, and no characters \
             that arrive as `?`",
    ))
}

/// Counts the leading columns in which the database may consider two rows equal, ignoring case, padding and leading zeros.
fn common_prefix_len(row: &[String], other: &[String]) -> usize {
    row.iter().zip(other).take_while(|(left, right)| normalize_for_join(left) == normalize_for_join(right)).count()
}

impl Table {
    /// Shortens a full page, sorted by `columns`, so that a cursor made from its last row skips no rows. This matters only if
    /// the driver may have rounded or garbled that row's values. `next` is the row after the page, if known.
    ///
    /// If no row is certain to be safe, candidates are tested with queries.
    pub(super) async fn end_page(
        &self,
        connection: &Connection,
        columns: &[String],
        rows: &mut Vec<RowData>,
        next: Option<RowData>,
    ) -> Result<(), Error> {
        if rows.last().is_none_or(|row| self.reliable_columns(columns, &cursor_key(row, columns)).is_none()) {
            return Ok(());
        }
        let texts: Vec<Vec<String>> = rows.iter().chain(&next).map(|row| cursor_key(row, columns)).collect();
        if let Some(boundary) = self.last_safe_row(columns, &texts, true) {
            rows.truncate(boundary + 1);
            return Ok(());
        }
        // A page of a single row cannot be shortened.
        if texts.len() == 1 {
            return Ok(());
        }
        let last = rows.len() - 1;
        let found = connection.fetch(query::with_values(self, columns, &texts[last]), self.columns.len()).await?;
        if !found.rows.is_empty() {
            return Ok(());
        }
        for boundary in std::iter::once(last).chain(self.last_safe_row(columns, &texts, false)) {
            let next_row = self.first_row_after(connection, columns, &texts[boundary]).await?;
            // Repeated rows are deduplicated, so the next page only has to start later than this one.
            if next_row.is_some_and(|row| row != texts[0] && texts.contains(&row)) {
                rows.truncate(boundary + 1);
                return Ok(());
            }
        }
        Err(stuck_page_error(&self.name))
    }

    /// Returns the index of the last row that can serve as the next page's cursor without skipping a row, or `None` if there is
    /// none. `texts` holds each row's values of the sort `columns`. With `must_advance`, a row with rounded or garbled values
    /// must also clearly sort after the page's first row.
    fn last_safe_row(&self, columns: &[String], texts: &[Vec<String>], must_advance: bool) -> Option<usize> {
        texts.windows(2).rposition(|pair| match self.reliable_columns(columns, &pair[0]) {
            Some(reliable) => {
                common_prefix_len(&pair[0], &pair[1]) < reliable
                    && (!must_advance || common_prefix_len(&pair[0], &texts[0]) < reliable)
            }
            None => common_prefix_len(&pair[0], &pair[1]) < columns.len(),
        })
    }

    /// Returns how many leading sort `columns` can be trusted in a cursor made from `row`, or `None` if all its values are
    /// exact.
    ///
    /// The count stops before a value that charset conversion may have garbled, or after one that may be rounded, since
    /// rounding keeps the order. The cursor may land anywhere among the rows that share the trusted columns.
    fn reliable_columns(&self, columns: &[String], row: &[String]) -> Option<usize> {
        columns.iter().zip(row).enumerate().find_map(|(at, (column, text))| {
            if self.may_garble(text) { Some(at) } else { self.may_round(column, text).then_some(at + 1) }
        })
    }

    /// Queries the first row that sorts after the cursor values `row`, and returns its values of `columns` (watermark, then
    /// key). Returns `None` if there is no such row or the watermark is NULL.
    async fn first_row_after(
        &self,
        connection: &Connection,
        columns: &[String],
        row: &[String],
    ) -> Result<Option<Vec<String>>, Error> {
        let ([column, key @ ..], [mark, after @ ..]) = (columns, row) else { return Ok(None) };
        if mark == query::NULL {
            return Ok(None);
        }
        let cursor = query::Cursor::After(mark.clone(), after.to_vec());
        let page = query::page(self, query::WatermarkColumn::plain(column), key, &cursor, None, 1);
        let result = connection.fetch(page, self.columns.len()).await?;
        Ok(self.rows(result.rows).first().map(|first| cursor_key(first, columns)))
    }

    /// Returns whether a value may contain a character that failed charset conversion. SQLite and PostgreSQL never substitute
    /// characters.
    fn may_garble(&self, text: &str) -> bool {
        let replaces = !matches!(self.dialect, Dialect::Sqlite | Dialect::Postgres | Dialect::Kingbase);
        text.contains(NOT_UTF8) || (replaces && text.contains(['?', char::REPLACEMENT_CHARACTER]))
    }

    /// Returns whether a decimal value may have been rounded. Only MySQL and PostgreSQL are known to return all digits.
    fn may_round(&self, column: &str, text: &str) -> bool {
        let is_exact = matches!(self.dialect, Dialect::MySql | Dialect::OldMySql | Dialect::Postgres | Dialect::Kingbase);
        !is_exact && text.contains('.') && text.parse::<f64>().is_ok() && !self.is_declared_text(column)
    }
}

impl SqlSource {
    /// Removes the last row of a full page, and the rows before it with the same watermark and key, leaving them to the next
    /// page. Returns the first removed row.
    ///
    /// If all rows have the same watermark and key, returns `None` and reports in `batch` that further such rows are skipped.
    pub(super) fn trim_trailing_ties(
        &self,
        rows: &mut Vec<RowData>,
        state: &mut PollState,
        batch: &mut Batch,
    ) -> Option<RowData> {
        let [_, .., last] = rows.as_slice() else { return None };
        let order = |row: &RowData| -> Vec<String> {
            std::iter::once(&self.watermark).chain(&self.key).map(|column| normalize_for_join(&text(row, column))).collect()
        };
        let (last_values, mark) = (order(last), text(last, &self.watermark));
        if let Some(other) = rows.iter().rposition(|row| order(row) != last_values) {
            return rows.drain(other + 1..).next();
        }
        rows.pop();
        let hash = fingerprint(&last_values.join("\u{1f}"), &Value::Null);
        if state.insert_if_new(self.kind, &mark, hash) {
            let fault = Fault::new(STUCK, "more rows share one watermark and key than fit in a page, so the rest are skipped");
            let fault = fault.in_file(self.name.clone()).hint("correct `key`, then run `civilhub adapter reread`");
            let origin = format!("alike/{mark}/{hash:016x}");
            batch.bad.push(BadRow { object: self.object.clone(), origin, faults: vec![fault], raw: String::new() });
        }
        None
    }
}
