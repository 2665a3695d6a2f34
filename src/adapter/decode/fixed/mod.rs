//! Fixed width, as banks and COBOL programs write it: offsets in bytes of GBK, a record type in front, control totals.
//!
//! The layout comes from the adapter: one record per type, with its role. The header's count and sum are compared with
//! the details before any row goes on; a file whose books do not balance is refused whole. A name cut in the middle of
//! a character by the width of its field loses the torso and is listed under `_cut` in the row's facts.

use std::sync::Arc;

use rust_decimal::Decimal;
use serde_json::json;

use super::{
    BadRow, Decoded, EMPTY, Format, Input, RowReader,
    charset::{Charset, Watch},
    lines::{Line, Lines},
    unreadable,
};
use base::error::{Code, Fault};
use map::data::{Cells, Data, Facts, Texts, no_facts};

mod layout;
#[cfg(test)]
mod tests;

use layout::{Layout, Record, Role};

/// A record lacks more than blanks at its end, or has something behind it.
pub const RECORD_LENGTH: Code = Code::new(2030);
/// A record begins with a type the layout does not name, or its type stands at the wrong place of the file.
pub const RECORD_TYPE: Code = Code::new(2031);
/// The count or sum of the header is not that of the details.
pub const CONTROL_TOTAL: Code = Code::new(2032);
/// The file does not begin with its header record.
pub const HEADER_MISSING: Code = Code::new(2033);

/// The format `fixed`. Options: `encoding` (GBK), `record_length` in bytes with or without the line end, and
/// `[[object.record]]` with `type`, `role = "header" | "detail" | "trailer"`, `fields = [{ name, offset, length }]`
/// (offset from 1), on the header `count_field`, `sum_field` and `sum_of` (the summed field of the details).
pub struct Fixed {
    layout: Layout,
}

impl Fixed {
    /// # Errors
    /// Every unknown or wrong option of the format and its records.
    pub fn new(table: &toml::Table) -> Result<Self, Vec<Fault>> {
        Ok(Self { layout: Layout::new(table)? })
    }
}

impl Format for Fixed {
    fn verify(&self, input: &mut dyn Input) -> Result<u64, Vec<Fault>> {
        let mut lines = Lines::new(input, self.layout.longest());
        let mut totals = Totals::default();
        let (mut watch, mut by_characters, mut is_wider) = (Watch::default(), true, false);
        while let Some(line) = written(&mut lines).map_err(|error| vec![unreadable(&error)])? {
            let fills = |text: std::borrow::Cow<'_, str>| text.chars().count() == self.layout.content();
            by_characters = by_characters && self.layout.charset.decode(&line.bytes).is_ok_and(fills);
            is_wider |= line.bytes.len() > self.layout.content() + 2;
            watch.row(self.layout.charset, line.number, &line.bytes);
            totals.add(&self.layout, &line).map_err(|fault| vec![fault.at_row(line.number)])?;
        }
        if lines.number() == 0 {
            return Err(vec![Fault::new(EMPTY, "the file is empty").expected("fixed-width records")]);
        }
        // Behind a name all fields would be read too early, and their ends be taken for blanks.
        if by_characters && is_wider {
            let fault = Fault::new(RECORD_LENGTH, "the fields are padded by characters").expected("widths in bytes");
            return Err(vec![fault.hint("have the file written with each field filled to its length in bytes")]);
        }
        let mut faults = totals.compare(&self.layout);
        faults.extend(watch.verdict(self.layout.charset));
        if faults.is_empty() { Ok(totals.details) } else { Err(faults) }
    }

    fn rows(&self, input: Box<dyn Input>) -> Result<Box<dyn RowReader>, Vec<Fault>> {
        let lines = Lines::new(input, self.layout.longest());
        Ok(Box::new(Rows {
            lines,
            ahead: None,
            layout: self.layout.clone(),
            facts: no_facts(),
            shortened: false,
            lengths: Lengths::default(),
            broken: 0,
            ended: false,
        }))
    }
}

/// The control totals of a file, as its header says and as its details add up.
#[derive(Default)]
struct Totals {
    details: u64,
    /// Of the amounts without a point, and of those with one.
    sums: [Decimal; 2],
    said_count: Option<String>,
    said_sum: Option<String>,
    headers: u64,
}

impl Totals {
    fn add(&mut self, layout: &Layout, line: &Line) -> Result<(), Fault> {
        let Some(record) = layout.record_of(&line.bytes) else { return Ok(()) };
        let text = |name: &Option<String>| name.as_ref().and_then(|name| record.ascii(name, &line.bytes));
        match record.role {
            Role::Header => {
                self.headers += 1;
                if self.headers > 1 || self.details > 0 {
                    return Err(Fault::new(RECORD_TYPE, "a second header record").expected("one header, in the first line"));
                }
                self.said_count = text(&record.count_field);
                self.said_sum = text(&record.sum_field);
            }
            Role::Detail => {
                self.details += 1;
                // An amount that cannot be read makes the sum differ, which is what it should do.
                let amount = layout.sum_of.as_ref().and_then(|name| record.ascii(name, &line.bytes));
                let sum = &mut self.sums[usize::from(has_point(amount.as_deref()))];
                *sum = sum.saturating_add(amount.and_then(|amount| amount.parse().ok()).unwrap_or_default());
            }
            Role::Trailer => {
                self.said_count = text(&record.count_field).or_else(|| self.said_count.take());
                self.said_sum = text(&record.sum_field).or_else(|| self.said_sum.take());
            }
        }
        Ok(())
    }

    fn compare(&self, layout: &Layout) -> Vec<Fault> {
        let mut faults = Vec::new();
        if layout.has(Role::Header) && self.headers == 0 {
            return vec![
                Fault::new(HEADER_MISSING, "the header record is missing").at_row(1).expected("a header in the first line"),
            ];
        }
        let mut check = |name: &Option<String>, said: &Option<String>, real: Decimal| {
            let Some(name) = name else { return };
            if said.as_ref().and_then(|said| said.parse::<Decimal>().ok()) != Some(real) {
                let fault = Fault::new(CONTROL_TOTAL, format!("control field `{name}` is not the total of the details, {real}"));
                faults.push(
                    fault
                        .at_row(1)
                        .at_column(name.clone())
                        .hint("the file is incomplete or changed; ask the sender for it again"),
                );
            }
        };
        // Among whole fen an amount with a point is none.
        let [whole, others] = self.sums;
        let sum = if has_point(self.said_sum.as_deref()) { whole.saturating_add(others) } else { whole };
        for record in &layout.records {
            check(&record.count_field, &self.said_count, self.details.into());
            check(&record.sum_field, &self.said_sum, sum);
        }
        faults
    }
}

fn has_point(amount: Option<&str>) -> bool {
    amount.is_some_and(|amount| amount.contains('.'))
}

/// What the lines that were read say of the lengths in a file. Where they vary, a length proves nothing.
#[derive(Default)]
struct Lengths {
    /// A line had the length of the layout.
    exact: bool,
    /// A detail had fewer blanks at its end, or more.
    short: bool,
    long: bool,
}

impl Lengths {
    fn is_unusual(&self, layout: &Layout, line: &[u8]) -> bool {
        self.exact && ((!self.short && layout.is_short(line)) || (!self.long && layout.is_long(line)))
    }

    fn note(&mut self, layout: &Layout, role: Role, line: &[u8]) {
        self.exact |= line.len() == layout.content();
        self.short |= role == Role::Detail && layout.is_short(line);
        self.long |= role == Role::Detail && layout.is_long(line);
    }
}

struct Rows {
    lines: Lines<'static>,
    /// The next line, where it had to be looked at.
    ahead: Option<Line>,
    layout: Layout,
    /// What stands beside every row: the fields of the header record.
    facts: Facts,
    /// Lines before lacked their last blanks.
    shortened: bool,
    lengths: Lengths,
    /// The number of the second line of the last record that had a line break in it.
    broken: u64,
    ended: bool,
}

impl Rows {
    /// The next line. One that is unusually short, and fills a record together with the line behind it, was broken in a field.
    fn line(&mut self) -> std::io::Result<Option<Line>> {
        let line = if self.ahead.is_some() { self.ahead.take() } else { written(&mut self.lines)? };
        if let Some(line) = &line
            && self.lengths.is_unusual(&self.layout, &line.bytes)
        {
            self.ahead = written(&mut self.lines)?;
            if let Some(next) = &self.ahead
                && next.offset + next.bytes.len() as u64 == line.offset + self.layout.content() as u64
            {
                self.broken = next.number;
            }
        }
        Ok(line)
    }

    /// The row of a detail line; `None` for a header or trailer.
    fn decode(&mut self, line: &Line) -> Result<Option<Decoded>, Vec<Fault>> {
        if line.number <= self.broken {
            let fault = Fault::new(RECORD_LENGTH, "a field of the record has a line break").expected("one line for each record");
            return Err(vec![fault.hint("have the line break taken out at the source")]);
        }
        let layout = &self.layout;
        let Some(record) = layout.record_of(&line.bytes) else {
            let fault = Fault::new(RECORD_TYPE, "the record begins with an unknown type");
            return Err(vec![fault.expected(format!("one of {}", layout.types()))]);
        };
        let short = layout.is_short(&line.bytes);
        // A last line without its end was cut, unless the whole file lost its blanks.
        let cut_off = short && line.ending == 0 && !self.shortened;
        let Some(bytes) = layout.within(record, &line.bytes).filter(|_| !line.too_long && !cut_off) else {
            let message = format!("the record has {} bytes", line.bytes.len());
            let expected = format!("{} bytes before the line end, or fewer where blanks are missing", layout.content());
            return Err(vec![Fault::new(RECORD_LENGTH, message).expected(expected)]);
        };
        if record.role == Role::Detail && self.lengths.is_unusual(layout, &line.bytes) && layout.is_shifted(record, &line.bytes) {
            let fault =
                Fault::new(RECORD_LENGTH, "a text of the record has moved the fields behind it").expected("widths in bytes");
            return Err(vec![fault.hint("have each field filled or cut to its length in bytes")]);
        }
        self.shortened |= short;
        self.lengths.note(layout, record.role, &line.bytes);
        let (texts, cut) = fields(record, layout.charset, bytes)?;
        let data = Data::from(Cells::new(&record.names, texts));
        if record.role != Role::Detail {
            if record.role == Role::Header {
                self.facts = json!({ "header": data }).into();
            }
            return Ok(None);
        }
        let mut meta = Arc::clone(&self.facts);
        if !cut.is_empty() {
            Arc::make_mut(&mut meta)["_cut"] = cut.into();
        }
        Ok(Some(Decoded { number: line.number, data, meta }))
    }
}

/// The fields of one record without their padding, and the names of those that were cut inside a character.
fn fields(record: &Record, charset: Charset, bytes: &[u8]) -> Result<(Texts, Vec<String>), Vec<Fault>> {
    let (mut texts, mut cut, mut faults) = (Texts::with_capacity(record.fields.len(), bytes.len()), Vec::new(), Vec::new());
    for field in &record.fields {
        // No character has a space as its second byte.
        let (whole, torso) = charset.trim_cut(trim_spaces(field.of(bytes)));
        if torso {
            cut.push(field.name.clone());
        }
        match charset.decode(whole) {
            Ok(text) => texts.push(Some(&text)),
            Err(fault) => faults.push(fault.at_column(field.name.clone())),
        }
    }
    if faults.is_empty() { Ok((texts, cut)) } else { Err(faults) }
}

/// The next line with anything but blanks and the end mark of DOS.
fn written(lines: &mut Lines<'_>) -> std::io::Result<Option<Line>> {
    loop {
        match lines.read_filled()? {
            Some(line) if !line.too_long && line.bytes.iter().all(|byte| matches!(byte, b' ' | b'\t' | 0 | 0x1a)) => {}
            line => return Ok(line),
        }
    }
}

fn trim_spaces(bytes: &[u8]) -> &[u8] {
    let start = bytes.iter().position(|byte| *byte != b' ').unwrap_or(bytes.len());
    let end = bytes.iter().rposition(|byte| *byte != b' ').map_or(start, |last| last + 1);
    &bytes[start..end]
}

impl RowReader for Rows {
    fn next(&mut self) -> Option<Result<Decoded, BadRow>> {
        while !self.ended {
            let line = match self.line() {
                Ok(Some(line)) => line,
                Ok(None) => return None,
                Err(error) => {
                    self.ended = true;
                    return Some(Err(BadRow::new(self.lines.number(), vec![unreadable(&error)], &[])));
                }
            };
            match self.decode(&line) {
                Ok(Some(row)) => return Some(Ok(row)),
                Ok(None) => {}
                Err(faults) => return Some(Err(BadRow::new(line.number, faults, &line.bytes))),
            }
        }
        None
    }
}
