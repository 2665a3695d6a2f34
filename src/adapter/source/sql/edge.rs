//! Where a page ends. The next one begins behind its last row, so no row may be left that the database takes for equal to that one.

use serde_json::Value;

use super::{STUCK, SqlSource, children::loosely, place::Place, query, text};
use crate::source::{BadRow, Batch, Error, window::fingerprint};
use base::error::Fault;
use map::data::Data;

/// The key of a row as a cursor has it.
pub(super) fn cursor_key(row: &Data, key: &[String]) -> Vec<String> {
    key.iter().map(|column| row.text(column).unwrap_or(query::NULL).to_owned()).collect()
}

/// A full page of this table ends where it began.
pub(super) fn stuck(table: &str) -> Error {
    let fault = Fault::new(STUCK, "a page of rows does not get past its watermark").in_file(table.to_owned());
    Error::Refused(fault.hint("the key must be unique and the watermark exact: no binary floats"))
}

impl SqlSource {
    /// Leaves the last of the rows to the next page, with those before it that have its watermark and key. Where all have them, a
    /// bad row tells of those that no page reaches.
    pub(super) fn cut(&self, rows: &mut Vec<Data>, place: &mut Place, batch: &mut Batch) {
        let [_, .., last] = rows.as_slice() else { return };
        let order = |row: &Data| -> Vec<String> {
            std::iter::once(&self.watermark).chain(&self.key).map(|column| loosely(&text(row, column))).collect()
        };
        let (edge, mark) = (order(last), text(last, &self.watermark));
        if let Some(other) = rows.iter().rposition(|row| order(row) != edge) {
            rows.truncate(other + 1);
            return;
        }
        rows.pop();
        let print = fingerprint(&edge.join("\u{1f}"), &Value::Null);
        if place.is_news(self.kind, &mark, print) {
            let fault = Fault::new(STUCK, "more rows than a page holds have one watermark and key; the others are not read");
            let fault = fault.in_file(self.name.clone()).hint("correct `key`, then `civilhub adapter reread`");
            let origin = format!("alike/{mark}/{print:016x}");
            batch.bad.push(BadRow { object: self.object.clone(), origin, faults: vec![fault], raw: String::new() });
        }
    }
}
