//! Splits CSV data records into as many fields as the header has, and rejects records that do not fit.

use std::{borrow::Cow, io};

use super::{
    FIELD_COUNT, QUOTE,
    record::{self, Record, Records},
    row_profile::RowProfile,
};
use crate::{ROW_TOO_LONG, read_failed_error};
use errors::Fault;
use mapping::data::PackedStrings;

/// Reads the records after the header and splits them into fields.
pub struct Splitter<'a> {
    pub records: Records<'a>,
    /// A record that was read ahead and has not been returned yet.
    peeked: Option<Record>,
    profile: RowProfile,
}

impl<'a> Splitter<'a> {
    /// Creates a splitter for the CSV records after the header. `records.width`, the expected field count, must already be set.
    pub fn new(records: Records<'a>, profile: RowProfile) -> Self {
        Self { records, peeked: None, profile }
    }

    /// Returns the next record, starting with any record that was read ahead.
    pub fn next(&mut self) -> io::Result<Option<Record>> {
        match self.peeked.take() {
            Some(record) => Ok(Some(record)),
            None => self.records.next(),
        }
    }

    /// Splits a CSV record into as many fields as the header has. `record` must be the one that `next` returned last, because
    /// the following record may be read ahead.
    ///
    /// # Errors
    /// The record is too long, has an unclosed quote, is in another charset, or its fields may have shifted.
    pub fn fields(&mut self, record: &Record) -> Result<PackedStrings, Fault> {
        if record.too_long {
            return Err(Fault::new(ROW_TOO_LONG, "the row is longer than `row_limit`"));
        }
        if record.open_quote {
            return Err(
                Fault::new(QUOTE, "a quoted field is not closed").expected("a closing `\"`, or `\"\"` for a quote in the text")
            );
        }
        if let Some(dialect) = &self.records.dialect {
            return dialect.fields(&self.records.charset.text(&record.bytes)?, self.records.delimiter, self.records.width);
        }
        let (text, width) = (self.records.charset.decode(&record.bytes)?, self.records.width);
        let mut fields = record::fields(without_cr(text), self.records.delimiter, width);
        if fields.len() == width {
            self.profile.observe_row(&fields);
        } else if self.is_intact(&fields, record.open_line)? {
            fields.resize(width);
        } else {
            return Err(field_count_error(fields.len(), width));
        }
        Ok(fields)
    }

    /// Returns whether a CSV row with too many or too few fields can still be accepted, because spreadsheets omit or add empty
    /// trailing fields. Shifted, truncated and split rows are not accepted, and the check may read one record ahead.
    ///
    /// `open_line` means that the file ends in this row without a line terminator.
    fn is_intact(&mut self, fields: &PackedStrings, open_line: bool) -> Result<bool, Fault> {
        let width = self.records.width;
        if self.profile.has_shifted_fields(fields, width) {
            return Ok(false);
        }
        if fields.len() > width {
            return Ok(self.profile.has_empty_end(fields, width));
        }
        // The transfer was probably interrupted, so the last field may be a truncated amount.
        if open_line && self.profile.is_full(width) {
            return Ok(false);
        }
        // A single field is a remark below the table.
        if (fields.len() == 1 && width > 2) || !self.profile.begins_a_row(fields) {
            return Ok(false);
        }
        self.peeked = self.next().map_err(|error| read_failed_error(&error))?;
        let Some(next) = self.peeked.as_ref().filter(|next| !next.too_long && !next.open_quote) else { return Ok(true) };
        let Ok(text) = self.records.charset.decode(&next.bytes) else { return Ok(true) };
        let next = record::fields(text.into_owned(), self.records.delimiter, width);
        // A line break inside a field splits one row in two.
        Ok(fields.len() + next.len() != width + 1 || self.profile.begins_a_row(&next))
    }
}

/// Removes a trailing CR. By default, Python on Windows ends CSV lines with CR CR LF.
fn without_cr(text: Cow<'_, str>) -> String {
    let mut text = text.into_owned();
    if text.ends_with('\r') {
        text.pop();
    }
    text
}

/// Builds the error for a row whose field count differs from the header's.
pub(super) fn field_count_error(count: usize, width: usize) -> Fault {
    Fault::new(FIELD_COUNT, format!("the row has {count} fields")).expected(format!("{width} fields as in the header"))
}
