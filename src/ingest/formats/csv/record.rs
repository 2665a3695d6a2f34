//! Groups the lines of a CSV file into records and splits those into fields, following RFC 4180 and Excel's variations.

use std::{collections::VecDeque, io, ops::Range};

use super::dialect::{self, Dialect, NULL};
use crate::{
    Input,
    charset::Charset,
    lines::{Line, Lines},
};
use mapping::data::PackedStrings;

/// Maximum number of row-like lines that a quoted field may span. It bounds the lookahead after a stray quote.
const MAX_LINES_PER_RECORD: usize = 64;

/// The bytes of one record.
#[derive(Debug)]
pub struct Record {
    /// Line number where it begins.
    pub number: u64,
    /// Byte offset in the file where it begins.
    pub offset: u64,
    pub bytes: Vec<u8>,
    pub too_long: bool,
    /// Whether the record ends inside a quoted field.
    pub open_quote: bool,
    /// Whether the file ends in this record without a line terminator.
    pub open_line: bool,
}

/// A reader of CSV records. It skips blank lines and stores the trailer line in `trailer`.
pub struct Records<'a> {
    lines: Lines<'a>,
    /// Lines that were read ahead and pushed back.
    pushed_back: VecDeque<Line>,
    limit: usize,
    /// The configured delimiter, or the delimiter detected in the header.
    pub delimiter: u8,
    pub charset: Charset,
    /// The dialect of a database export, or `None` for spreadsheet CSV.
    pub dialect: Option<Dialect>,
    expect_trailer: bool,
    /// The expected field count, or 0 until the header is read.
    pub width: usize,
    pub trailer: Option<Record>,
}

impl<'a> Records<'a> {
    pub fn new(input: impl Input + 'a, limit: usize, delimiter: u8, charset: Charset, expect_trailer: bool) -> Self {
        let lines = Lines::new(input, limit);
        Self {
            lines,
            pushed_back: VecDeque::new(),
            limit,
            delimiter,
            charset,
            dialect: None,
            expect_trailer,
            width: 0,
            trailer: None,
        }
    }

    /// The number of the last line read.
    pub fn line(&self) -> u64 {
        self.lines.number()
    }

    /// Recycles the buffer of a CSV record that the caller has finished with, so that the next record needs no allocation.
    pub fn reuse(&mut self, record: Record) {
        self.lines.reuse(record.bytes);
    }

    #[inline]
    pub fn next(&mut self) -> io::Result<Option<Record>> {
        let first = loop {
            let Some(line) = self.next_line()? else { return Ok(None) };
            if self.width < 2 || line.too_long || !self.is_empty_row(&line.bytes) {
                break line;
            }
        };
        if self.expect_trailer && first.bytes.starts_with(b"EOF") && self.at_end()? {
            self.trailer = Some(single_line_record(first));
            return Ok(None);
        }
        if first.too_long || !self.ends_open(&first.bytes) {
            return Ok(Some(single_line_record(first)));
        }
        self.join_quoted_lines(first).map(Some)
    }

    /// Returns whether a CSV line has only empty fields, such as the `,,,` that spreadsheets write. A quoted empty field (`""`)
    /// counts as empty only in plain CSV without a trailer line. With a trailer, the sender has included such rows in its row
    /// count.
    fn is_empty_row(&self, line: &[u8]) -> bool {
        let is_blank = |byte: &u8| *byte == self.delimiter || *byte == b' ';
        if !line.iter().all(|byte| is_blank(byte) || *byte == b'"') {
            return false;
        }
        let may_be_quoted = !self.expect_trailer && self.dialect.is_none();
        let is_empty = |field: &[u8]| field.trim_ascii().is_empty() || may_be_quoted && field.trim_ascii() == b"\"\"";
        line.split(|byte| *byte == self.delimiter).all(is_empty)
    }

    /// Joins a line that ends inside quotes with the following lines up to the closing quote. If that gives no valid record,
    /// returns the first line alone with `open_quote` set.
    fn join_quoted_lines(&mut self, first: Line) -> io::Result<Record> {
        let mut bytes = first.bytes.clone();
        let (mut taken, mut row_like_lines) = (Vec::new(), 0);
        while row_like_lines < MAX_LINES_PER_RECORD {
            let Some(line) = self.raw_line()? else { break };
            // A line without a delimiter cannot be a row of a wider table, so only the byte limit applies to such lines.
            row_like_lines += usize::from(self.width <= 2 || line.bytes.contains(&self.delimiter));
            bytes.extend_from_slice(if line.ending_before == 2 { b"\r\n" } else { b"\n" });
            bytes.extend_from_slice(&line.bytes);
            let too_long = line.too_long || bytes.len() > self.limit;
            // This line continues a quoted field. Prefixing a quote avoids scanning the earlier lines again.
            let open = self.ends_open(&[&b"\""[..], &line.bytes[..]].concat());
            let is_separate_record = self.is_record_with_quote(&line.bytes);
            taken.push(line);
            if too_long || is_separate_record {
                break;
            }
            if !open {
                if self.width == 0 || self.width_of(&bytes) == self.width {
                    return Ok(Record { bytes, ..single_line_record(first) });
                }
                break;
            }
        }
        for line in taken.into_iter().rev() {
            self.pushed_back.push_front(line);
        }
        Ok(Record { open_quote: true, ..single_line_record(first) })
    }

    /// Returns whether a CSV line is a separate record, and not the continuation of a multi-line quoted field. It must have the
    /// expected number of fields and contain a quote. Its first quote must be followed by ordinary text, so that it cannot be a
    /// closing quote.
    fn is_record_with_quote(&self, line: &[u8]) -> bool {
        let next_byte = memchr::memchr(b'"', line).and_then(|at| line.get(at + 1));
        next_byte.is_some_and(|byte| ![b'"', b' ', self.delimiter].contains(byte)) && self.width_of(line) == self.width
    }

    #[inline]
    fn next_line(&mut self) -> io::Result<Option<Line>> {
        while let Some(line) = self.pushed_back.pop_front() {
            if !line.bytes.is_empty() || line.too_long {
                return Ok(Some(line));
            }
        }
        if self.has_escapes() {
            let first = self.lines.read_nonempty()?;
            return dialect::join_escaped_lines(first, &mut self.lines, self.charset, self.limit);
        }
        self.lines.read_nonempty()
    }

    fn raw_line(&mut self) -> io::Result<Option<Line>> {
        match self.pushed_back.pop_front() {
            Some(line) => Ok(Some(line)),
            None if self.has_escapes() => {
                let first = self.lines.read()?;
                dialect::join_escaped_lines(first, &mut self.lines, self.charset, self.limit)
            }
            None => self.lines.read(),
        }
    }

    #[inline]
    fn has_escapes(&self) -> bool {
        self.dialect.as_ref().is_some_and(|dialect| dialect.backslash)
    }

    /// Returns whether only blank lines remain.
    fn at_end(&mut self) -> io::Result<bool> {
        let line = self.next_line()?;
        let end = line.is_none();
        // Push to the front, because later lines may already have been pushed back.
        line.into_iter().for_each(|line| self.pushed_back.push_front(line));
        Ok(end)
    }

    fn ends_open(&self, bytes: &[u8]) -> bool {
        // Only a quote at the start of a field opens one. No second byte of a character is a quote.
        let starts = |at: usize| at == 0 || bytes[at - 1] == self.delimiter;
        let mut quotes = memchr::memchr_iter(b'"', bytes);
        if self.delimiter >= 0x40 || self.dialect.is_some() {
            // A second byte may look like this delimiter or like a backslash, so a full scan is needed.
            return self.dialect.as_ref().is_none_or(|dialect| dialect.quotes) && quotes.any(starts) && self.scan(bytes).1;
        }
        let mut after_close = 0;
        while let Some(at) = quotes.next() {
            // A quote right after a closing quote is an escaped quote, so the quoted field continues.
            if starts(at) || at == after_close {
                let Some(close) = quotes.next() else { return true };
                after_close = close + 1;
            }
        }
        false
    }

    fn width_of(&self, bytes: &[u8]) -> usize {
        self.scan(bytes).0
    }

    /// Returns the field count of a record and whether it ends inside quotes.
    fn scan(&self, bytes: &[u8]) -> (usize, bool) {
        let (double_byte, escapes) = (self.charset == Charset::Gb18030, self.has_escapes());
        let (mut fields, mut quoted, mut began, mut start, mut at) = (1, false, false, true, 0);
        while at < bytes.len() {
            let byte = bytes[at];
            at += 1;
            match byte {
                // The second byte of a GBK character may look like `|` or another delimiter.
                0x81..=0xfe if double_byte => at += usize::from(at < bytes.len()),
                b'\\' if escapes => at += usize::from(bytes.get(at).is_some_and(u8::is_ascii)),
                b'"' if quoted => quoted = false,
                // At the start of a field, or right after a closing quote, which makes it a quote in the text.
                b'"' if start || (began && at >= 2 && bytes[at - 2] == b'"') => (quoted, began) = (true, true),
                _ if byte == self.delimiter && !quoted => {
                    fields += 1;
                    (start, began) = (true, false);
                    continue;
                }
                _ => {}
            }
            start = false;
        }
        (fields, quoted)
    }
}

fn single_line_record(line: Line) -> Record {
    let Line { number, offset, bytes, too_long, ending, .. } = line;
    Record { number, offset, bytes, too_long, open_quote: false, open_line: ending == 0 }
}

/// Splits a CSV record into fields. `count` is only a capacity hint. `="2201…"` and `'2201…`, which make Excel keep long
/// numbers as text, are unwrapped. An unquoted [`NULL`] is null.
pub fn fields(mut text: String, delimiter: u8, count: usize) -> PackedStrings {
    let (mut ranges, mut at, end) = (Vec::with_capacity(count), 0, text.len());
    loop {
        let (range, next) = field(&mut text, at..end, delimiter);
        // The value of a quoted field starts after its quote.
        let is_null = range.start == at && &text[range.clone()] == NULL;
        ranges.push((!is_null).then(|| unwrap_excel(&text, range)));
        match next {
            Some(next) => at = next,
            None => return PackedStrings::from_ranges(text, ranges),
        }
    }
}

/// Returns the byte range of the value of the first CSV field in `text[part]`, and the offset of the next field if there is
/// one. A value that needs unescaping is appended to `text`, and the range points there.
fn field(text: &mut String, part: Range<usize>, delimiter: u8) -> (Range<usize>, Option<usize>) {
    let bytes = &text.as_bytes()[..part.end];
    let find = |from: usize, wanted: u8| memchr::memchr(wanted, &bytes[from..]).map(|at| from + at);
    let until = |end: Option<usize>| (end.unwrap_or(part.end), end.map(|end| end + 1));
    if bytes.get(part.start) != Some(&b'"') {
        let (end, next) = until(find(part.start, delimiter));
        return (part.start..end, next);
    }
    let start = part.start + 1;
    let close = find(start, b'"').unwrap_or(part.end);
    if close + 1 >= part.end || bytes[close + 1] == delimiter {
        return (start..close, (close + 1 < part.end).then_some(close + 2));
    }
    // The field has an escaped quote or text after the closing quote. Append its unescaped value to the record's buffer.
    let (unescaped, next) = unescape_quoted(&text[start..part.end], char::from(delimiter));
    let next = next.map(|next| start + next);
    let begin = text.len();
    text.push_str(&unescaped);
    (begin..text.len(), next)
}

/// Unescapes a quoted field, given the text after its opening quote. Returns the value and the offset of the next field.
fn unescape_quoted(text: &str, delimiter: char) -> (String, Option<usize>) {
    let (mut field, mut rest) = (String::new(), text);
    while let Some((part, after)) = rest.split_once('"') {
        field.push_str(part);
        rest = after;
        match after.strip_prefix('"') {
            Some(after) => {
                field.push('"');
                rest = after;
            }
            None => break,
        }
    }
    // Text between the closing quote and the delimiter belongs to the field, as in Excel.
    match rest.split_once(delimiter) {
        Some((tail, after)) => (field + tail, Some(text.len() - after.len())),
        None => (field + rest, None),
    }
}

/// Returns the byte range of a field without Excel's `="…"` wrapper or leading apostrophe.
pub fn unwrap_excel(text: &str, range: Range<usize>) -> Range<usize> {
    let field = &text.as_bytes()[range.clone()];
    match field {
        [b'=', b'"', .., b'"'] => range.start + 2..range.end - 1,
        [b'\'', digit, ..] if digit.is_ascii_digit() => range.start + 1..range.end,
        _ => range,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_open_agrees_with_a_field_by_field_scan() {
        let records = Records::new(io::Cursor::new(""), 100, b',', Charset::Utf8, false);
        for length in 0..=7 {
            for number in 0..3_usize.pow(length) {
                let line: Vec<u8> = (0..length).map(|index| b"\",a"[number / 3_usize.pow(index) % 3]).collect();
                assert_eq!(records.ends_open(&line), is_open(&line), "{}", line.escape_ascii());
            }
        }
    }

    /// A reference implementation that scans field by field.
    fn is_open(line: &[u8]) -> bool {
        let offset_after = |bytes: &[u8], wanted: u8| bytes.iter().position(|byte| *byte == wanted).map(|at| at + 1);
        let next_field = |bytes: &[u8]| offset_after(bytes, b',').is_some_and(|at| is_open(&bytes[at..]));
        let Some(quoted) = line.strip_prefix(b"\"") else { return next_field(line) };
        let Some(rest) = offset_after(quoted, b'"').map(|at| &quoted[at..]) else { return true };
        if rest.starts_with(b"\"") { is_open(rest) } else { next_field(rest) }
    }
}
