//! The row reader for fixed-width files. A split, truncated or shifted record does not affect the others.

use std::{collections::BTreeSet, sync::Arc};

use serde_json::json;

use super::{
    RECORD_LENGTH, RECORD_TYPE,
    layout::{Layout, RecordLayout, Role},
    next_nonblank_line,
};
use crate::{
    BadRow, DecodedRow, Input, RowReader,
    charset::Charset,
    lines::{Line, Lines},
    read_failed_error,
};
use errors::Fault;
use mapping::data::{Cells, PackedStrings, RowData, RowMetadata, empty_metadata};

/// Number of leading lines used to learn which fields are usually full.
const FIRST_LINES: u64 = 1_000;

/// Statistics on the line lengths seen so far. If lengths vary, an unusual one is no evidence of damage.
#[derive(Default)]
struct LineLengthStats {
    /// Whether a line had exactly the layout's length.
    exact: bool,
    /// Whether a detail line lacked trailing blanks. `long` means that one had extra blanks.
    short: bool,
    long: bool,
    /// Whether all detail lines had the layout's length and ended in CR LF. `None` before the first.
    uniform: Option<bool>,
    /// The end offsets of the fields that had padding in the first detail lines. `touching` lists those that ran up to the
    /// next value.
    padded: BTreeSet<usize>,
    touching: BTreeSet<usize>,
}

impl LineLengthStats {
    fn is_unusual(&self, layout: &Layout, line: &[u8]) -> bool {
        // Such lines show that `record_length` includes the line terminator and no filler, so two more bytes are too many.
        if self.uniform == Some(true) {
            return line.len() != layout.content_length();
        }
        self.exact && ((!self.short && layout.is_short(line)) || (!self.long && layout.is_long(line)))
    }

    /// Returns whether a fixed-width line is too long because a value overflows its field. The line's surplus bytes must all
    /// continue a field that ended in padding in earlier lines.
    ///
    /// A surplus of one byte is no evidence, because any value that fills its field touches the next.
    fn overflows_field(&self, layout: &Layout, record: &RecordLayout, line: &[u8]) -> bool {
        let surplus = line.len().saturating_sub(layout.content_length());
        surplus > 1
            && record.full_field_ends(line, surplus).any(|end| self.padded.contains(&end) && !self.touching.contains(&end))
    }

    fn observe_line(&mut self, layout: &Layout, record: &RecordLayout, line: &Line) {
        let is_exact = line.bytes.len() == layout.content_length();
        self.exact |= is_exact;
        if record.role == Role::Detail {
            if line.number <= FIRST_LINES {
                self.padded.extend(record.padded_field_ends(&line.bytes));
                self.touching.extend(record.full_field_ends(&line.bytes, 1));
            }
            self.short |= layout.is_short(&line.bytes);
            self.long |= layout.is_long(&line.bytes);
            self.uniform = Some(self.uniform != Some(false) && is_exact && line.ending == 2);
        }
    }
}

pub(super) struct Rows {
    lines: Lines<'static>,
    /// The next line, if it was read ahead.
    peeked: Option<Line>,
    layout: Layout,
    /// The metadata of every row: the fields of the header record.
    metadata: RowMetadata,
    /// Whether earlier lines lacked their trailing blanks.
    shortened: bool,
    lengths: LineLengthStats,
    /// The number of the second line of the last record that contained a line break.
    split_line: u64,
    ended: bool,
}

impl Rows {
    pub(super) fn new(input: Box<dyn Input>, layout: Layout) -> Self {
        let lines = Lines::new(input, layout.max_line_length());
        Self {
            lines,
            peeked: None,
            layout,
            metadata: empty_metadata(),
            shortened: false,
            lengths: LineLengthStats::default(),
            split_line: 0,
            ended: false,
        }
    }

    /// Reads the next non-blank line, or `None` at the end of the file. If the line is unusually short and forms a whole record
    /// with the following line, marks both lines for rejection as one record split by a line break.
    fn line(&mut self) -> std::io::Result<Option<Line>> {
        let line = if self.peeked.is_some() { self.peeked.take() } else { next_nonblank_line(&mut self.lines)? };
        if let Some(line) = &line
            && self.lengths.is_unusual(&self.layout, &line.bytes)
        {
            self.peeked = next_nonblank_line(&mut self.lines)?;
            if let Some(next) = &self.peeked
                && next.offset + next.bytes.len() as u64 == line.offset + self.layout.content_length() as u64
            {
                self.split_line = next.number;
            }
        }
        Ok(line)
    }

    /// Decodes a detail line into a row. Returns `None` for a header or trailer.
    fn decode(&mut self, line: &Line) -> Result<Option<DecodedRow>, Vec<Fault>> {
        if line.number <= self.split_line {
            let fault =
                Fault::new(RECORD_LENGTH, "a field of the record contains a line break").expected("one line for each record");
            return Err(vec![fault.hint("ask the sender to remove the line break")]);
        }
        let layout = &self.layout;
        let Some(record) = layout.record_of(&line.bytes) else {
            let fault = Fault::new(RECORD_TYPE, "the record begins with an unknown type");
            return Err(vec![fault.expected(format!("one of {}", layout.types()))]);
        };
        let short = layout.is_short(&line.bytes);
        // A short last line without a terminator is truncated, unless other lines also lack their trailing blanks.
        let cut_off = short && line.ending == 0 && !self.shortened;
        let Some(bytes) = layout.record_bytes(record, &line.bytes).filter(|_| !line.too_long && !cut_off) else {
            let message = format!("the record has {} bytes", line.bytes.len());
            let expected =
                format!("{} bytes before the line end, or fewer if only trailing blanks are missing", layout.content_length());
            return Err(vec![Fault::new(RECORD_LENGTH, message).expected(expected)]);
        };
        let is_shifted = || layout.is_shifted(record, &line.bytes) || self.lengths.overflows_field(layout, record, &line.bytes);
        if record.role == Role::Detail && self.lengths.is_unusual(layout, &line.bytes) && is_shifted() {
            let fault = Fault::new(RECORD_LENGTH, "a value of the wrong length has shifted the following fields")
                .expected("widths in bytes");
            return Err(vec![fault.hint("ask the sender to pad or truncate each field to its length in bytes")]);
        }
        self.shortened |= short;
        self.lengths.observe_line(layout, record, line);
        let (texts, cut) = fields(record, layout.charset, bytes)?;
        let data = RowData::from(Cells::new(&record.names, texts));
        if record.role != Role::Detail {
            if record.role == Role::Header {
                self.metadata = json!({ "header": data }).into();
            }
            return Ok(None);
        }
        let mut meta = Arc::clone(&self.metadata);
        if !cut.is_empty() {
            Arc::make_mut(&mut meta)["_cut"] = cut.into();
        }
        Ok(Some(DecodedRow { number: line.number, data, meta }))
    }
}

/// Returns a record's field values without padding, and the names of the fields that ended inside a character.
fn fields(record: &RecordLayout, charset: Charset, bytes: &[u8]) -> Result<(PackedStrings, Vec<String>), Vec<Fault>> {
    let (mut texts, mut cut, mut faults) =
        (PackedStrings::with_capacity(record.fields.len(), bytes.len()), Vec::new(), Vec::new());
    for field in &record.fields {
        // Trimming bytes is safe, because no character has a space as its second byte.
        let (whole, is_truncated) = charset.trim_partial_char(trim_spaces(field.raw_bytes(bytes)));
        if is_truncated {
            cut.push(field.name.clone());
        }
        match charset.decode(whole) {
            Ok(text) => texts.push(Some(&text)),
            Err(fault) => faults.push(fault.at_column(field.name.clone())),
        }
    }
    if faults.is_empty() { Ok((texts, cut)) } else { Err(faults) }
}

fn trim_spaces(bytes: &[u8]) -> &[u8] {
    let start = bytes.iter().position(|byte| *byte != b' ').unwrap_or(bytes.len());
    let end = bytes.iter().rposition(|byte| *byte != b' ').map_or(start, |last| last + 1);
    &bytes[start..end]
}

impl RowReader for Rows {
    fn next(&mut self) -> Option<Result<DecodedRow, BadRow>> {
        while !self.ended {
            let line = match self.line() {
                Ok(Some(line)) => line,
                Ok(None) => return None,
                Err(error) => {
                    self.ended = true;
                    return Some(Err(BadRow::new(self.lines.number(), vec![read_failed_error(&error)], &[])));
                }
            };
            match self.decode(&line) {
                Ok(Some(row)) => {
                    self.lines.reuse(line.bytes);
                    return Some(Ok(row));
                }
                Ok(None) => {}
                Err(faults) => return Some(Err(BadRow::new(line.number, faults, &line.bytes))),
            }
        }
        None
    }
}
