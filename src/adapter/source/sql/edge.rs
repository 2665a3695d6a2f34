//! Where a page ends. The next one begins behind its last row, so no row may be left that the database takes for equal to that one,
//! and the texts of that row must lead back to its place.

use serde_json::Value;

use super::{
    STUCK, SqlSource,
    children::loosely,
    connection::Connection,
    dialect::Dialect,
    place::Place,
    query,
    table::{NOT_UTF8, Table},
    text,
};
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
    Error::Refused(
        fault.hint("the key must be unique, and key and watermark exact as texts: no floats, no characters that arrive as `?`"),
    )
}

impl Table {
    /// Shortens a full page that is sorted by `columns` until the next can begin behind it. Where no row is sure to serve, the
    /// database must find the last one by its texts.
    pub(super) async fn end_page(&self, connection: &Connection, columns: &[String], rows: &mut Vec<Data>) -> Result<(), Error> {
        let Some(last) = rows.last().map(|row| cursor_key(row, columns)) else { return Ok(()) };
        if !columns.iter().zip(&last).any(|(column, text)| self.may_garble(column, text) || self.may_round(column, text)) {
            return Ok(());
        }
        let texts: Vec<Vec<String>> = rows.iter().map(|row| cursor_key(row, columns)).collect();
        if let Some(edge) = texts.windows(2).rposition(|pair| self.is_edge(columns, &texts[0], &pair[0], &pair[1])) {
            rows.truncate(edge + 1);
            return Ok(());
        }
        let found = connection.fetch(query::with_values(self, columns, &last), self.columns.len()).await?;
        if found.rows.is_empty() { Err(stuck(&self.name)) } else { Ok(()) }
    }

    /// Whether the page behind `row` has `next`, and gets further than the one that began with `first`. A rounded value keeps its
    /// order and equals nothing; a garbled one may stand anywhere among the rows that share the first column.
    fn is_edge(&self, columns: &[String], first: &[String], row: &[String], next: &[String]) -> bool {
        let shared = row.iter().zip(next).take_while(|(ours, its)| loosely(ours) == loosely(its)).count();
        let is_placed = match columns.iter().zip(row).position(|(column, text)| self.may_garble(column, text)) {
            Some(at) => at > 0 && shared == 0 && row.first() != first.first(),
            None => shared < row.len(),
        };
        is_placed && !columns.iter().zip(row).take(shared).any(|(column, text)| self.may_round(column, text))
    }

    /// A character that could not be converted, or bytes, which SQL Server compares with their text.
    fn may_garble(&self, column: &str, text: &str) -> bool {
        text.contains(['?', char::REPLACEMENT_CHARACTER, NOT_UTF8])
            || (self.dialect == Dialect::Mssql && self.kind(column).ends_with("binary"))
    }

    /// Only MySQL and PostgreSQL are known to write all digits of a fraction.
    fn may_round(&self, column: &str, text: &str) -> bool {
        let is_exact = matches!(self.dialect, Dialect::MySql | Dialect::OldMySql | Dialect::Postgres | Dialect::Kingbase);
        !is_exact && text.contains('.') && text.parse::<f64>().is_ok() && !self.is_declared_text(column)
    }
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
