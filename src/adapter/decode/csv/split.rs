//! The fields of the records below a header: as many as it has, or the reason why not.

use std::{borrow::Cow, io};

use super::{
    FIELD_COUNT, QUOTE,
    habit::Habit,
    record::{self, Record, Records},
};
use crate::decode::{ROW_TOO_LONG, unreadable};
use base::error::Fault;
use map::data::Texts;

/// Reads on where the header has ended.
pub struct Splitter<'a> {
    pub records: Records<'a>,
    /// A record that was looked at before its turn.
    ahead: Option<Record>,
    habit: Habit,
}

impl<'a> Splitter<'a> {
    /// `records` know their width.
    pub fn new(records: Records<'a>, habit: Habit) -> Self {
        Self { records, ahead: None, habit }
    }

    /// The next record, or the one that was looked at already.
    pub fn next(&mut self) -> io::Result<Option<Record>> {
        match self.ahead.take() {
            Some(record) => Ok(Some(record)),
            None => self.records.next(),
        }
    }

    /// The fields of the record that came last.
    ///
    /// # Errors
    /// It is too long, has an open quote or another charset, or its fields may have moved.
    pub fn fields(&mut self, record: &Record) -> Result<Texts, Fault> {
        if record.too_long {
            return Err(Fault::new(ROW_TOO_LONG, "the row is longer than `row_limit`"));
        }
        if record.open_quote {
            return Err(
                Fault::new(QUOTE, "a quoted field does not end").expected("a closing `\"`, or `\"\"` for a quote in the text")
            );
        }
        if let Some(dialect) = &self.records.dialect {
            return dialect.fields(&self.records.charset.text(&record.bytes)?, self.records.delimiter, self.records.width);
        }
        let (text, width) = (self.records.charset.decode(&record.bytes)?, self.records.width);
        let mut fields = record::fields(without_cr(text), self.records.delimiter, width);
        if fields.len() == width {
            self.habit.see(&fields);
        } else if self.is_whole(&fields, record.open_line)? {
            fields.fit(width);
        } else {
            return Err(miscounted(fields.len(), width));
        }
        Ok(fields)
    }

    /// Whether nothing but empty fields at its end is missing, or is too much: spreadsheets leave them out or add one.
    fn is_whole(&mut self, fields: &Texts, open_line: bool) -> Result<bool, Fault> {
        let width = self.records.width;
        if self.habit.has_moved(fields, width) {
            return Ok(false);
        }
        if fields.len() > width {
            return Ok(self.habit.has_empty_end(fields, width));
        }
        // A transfer that broke off: its last field may be the beginning of an amount.
        if open_line && self.habit.is_full(width) {
            return Ok(false);
        }
        // A field that stands alone is a remark below the table.
        if (fields.len() == 1 && width > 2) || !self.habit.begins_a_row(fields) {
            return Ok(false);
        }
        self.ahead = self.next().map_err(|error| unreadable(&error))?;
        let Some(next) = self.ahead.as_ref().filter(|next| !next.too_long && !next.open_quote) else { return Ok(true) };
        let Ok(text) = self.records.charset.decode(&next.bytes) else { return Ok(true) };
        let next = record::fields(text.into_owned(), self.records.delimiter, width);
        // A line end in the midst of a field cuts a row in two.
        Ok(fields.len() + next.len() != width + 1 || self.habit.begins_a_row(&next))
    }
}

/// Python on Windows ends lines with CR CR LF, unless it is told not to.
fn without_cr(text: Cow<'_, str>) -> String {
    let mut text = text.into_owned();
    if text.ends_with('\r') {
        text.pop();
    }
    text
}

/// The fault of a row with another number of fields.
pub(super) fn miscounted(count: usize, width: usize) -> Fault {
    Fault::new(FIELD_COUNT, format!("the row has {count} fields")).expected(format!("{width} fields as in the header"))
}
