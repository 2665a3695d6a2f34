//! Decodes fixed-width files as banks and COBOL programs write them: byte offsets in GBK, a record type prefix, and control
//! totals.
//!
//! The adapter defines one layout per record type. The count and sum in the header or trailer are compared with the details
//! before any row is emitted, and a mismatch rejects the whole file. If a field's width splits a character, the partial
//! character is dropped and the field is listed under `_cut` in the row's metadata.

use super::{
    EMPTY, Format, Input, RowReader,
    charset::CharsetDetector,
    lines::{Line, Lines},
    read_failed_error,
};
use errors::{Code, Fault};

mod layout;
mod rows;
#[cfg(test)]
mod tests;
mod totals;

use layout::{Layout, Role};
use rows::Rows;
use totals::Totals;

/// A record is too short or too long by more than trailing blanks.
pub const RECORD_LENGTH: Code = Code::new(2030);
/// A record has an unknown type, or a type that is not allowed at this position in the file.
pub const RECORD_TYPE: Code = Code::new(2031);
/// The count or sum in the header or trailer does not match the details.
pub const CONTROL_TOTAL: Code = Code::new(2032);
/// The file does not begin with its header record.
pub const HEADER_MISSING: Code = Code::new(2033);

/// The decoder for the format `fixed`.
///
/// Its options are `encoding` (default GBK), `record_length` in bytes with or without the line terminator, and one
/// `[[object.record]]` per record type.
///
/// Each record has `type`, `role` (`"header"`, `"detail"` or `"trailer"`) and `fields = [{ name, offset, length }]` with 1-based
/// offsets. A header or trailer may add `count_field`, `sum_field` and `sum_of`, the detail field that is summed.
pub struct Fixed {
    layout: Layout,
}

impl Fixed {
    /// Creates the decoder from the adapter's options.
    ///
    /// # Errors
    /// Returns an error for each unknown or invalid option of the format and its records.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        Ok(Self { layout: Layout::new(table)? })
    }
}

impl Format for Fixed {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let details = self.layout.records.iter().filter(|record| record.role == Role::Detail);
        self.layout.required.check(super::csv::COLUMNS, details.flat_map(|record| record.names.iter().map(String::as_str)))?;
        let mut lines = Lines::new(input, self.layout.max_line_length());
        let mut totals = Totals::default();
        let (mut detector, mut by_characters, mut is_wider) = (CharsetDetector::default(), true, false);
        while let Some(line) = next_nonblank_line(&mut lines).map_err(|error| vec![read_failed_error(&error)])? {
            let fills = |text: std::borrow::Cow<'_, str>| text.chars().count() == self.layout.content_length();
            by_characters = by_characters && self.layout.charset.decode(&line.bytes).is_ok_and(fills);
            is_wider |= line.bytes.len() > self.layout.content_length() + 2;
            detector.observe_row(self.layout.charset, line.number, &line.bytes);
            totals.add(&self.layout, &line).map_err(|fault| vec![fault.at_row(line.number)])?;
            lines.reuse(line.bytes);
        }
        if lines.number() == 0 {
            return Err(vec![Fault::new(EMPTY, "the file is empty").expected("fixed-width records")]);
        }
        // All fields after a Chinese name would be read at the wrong offset, with their ends mistaken for padding.
        if by_characters && is_wider {
            let fault = Fault::new(RECORD_LENGTH, "the fields are padded to a width in characters").expected("widths in bytes");
            return Err(vec![fault.hint("ask the sender to pad each field to its length in bytes")]);
        }
        let mut faults = totals.compare(&self.layout);
        faults.extend(detector.mismatch_error(self.layout.charset));
        if faults.is_empty() { Ok(totals.details) } else { Err(faults) }
    }

    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        Ok(Box::new(Rows::new(input, self.layout.clone())))
    }

    fn may_be_cut(&self) -> bool {
        !self.layout.has(Role::Trailer)
    }
}

/// Returns the next line that contains more than blanks and the DOS end-of-file mark.
fn next_nonblank_line(lines: &mut Lines<'_>) -> std::io::Result<Option<Line>> {
    loop {
        match lines.read_nonempty()? {
            Some(line) if !line.too_long && line.bytes.iter().all(|byte| matches!(byte, b' ' | b'\t' | 0 | 0x1a)) => {}
            line => return Ok(line),
        }
    }
}
