//! CSV dialects of database exports: backslash escapes, a null marker, and quotes that are ordinary characters.
//!
//! The dialect cannot be detected from the file (`C:\new` may or may not contain a newline), so the adapter must declare it.

use std::{io, ops::Range};

use super::{FIELD_COUNT, QUOTE, record::unwrap_excel, report};
use crate::{
    NUL,
    charset::{self, Charset},
    lines::{Line, Lines},
};
use errors::Fault;
use mapping::data::PackedStrings;

#[cfg(test)]
mod tests;

/// The null marker of MySQL, PostgreSQL and Hive.
pub const NULL: &str = "\\N";

/// The escaping, quoting and null rules of a CSV file. Each field is the adapter option of the same name.
#[derive(Debug, Clone, PartialEq)]
pub struct Dialect {
    /// Whether a backslash escapes the next character and [`NULL`] means null.
    pub backslash: bool,
    /// Quotes may enclose a field.
    pub quotes: bool,
    /// The unquoted text that means null. The default is [`NULL`].
    pub null: Option<String>,
    /// Whether the file is output of a database client, with padded fields and extra lines around the rows. See [`report`].
    pub report: bool,
}

impl Dialect {
    /// The default dialect, as written by spreadsheets.
    pub const PLAIN: Self = Self { backslash: false, quotes: true, null: None, report: false };

    /// Splits a record into exactly `width` fields. Databases write every field, so a short row is a fragment and is
    /// rejected.
    pub(super) fn fields(&self, text: &str, delimiter: u8, width: usize) -> Result<PackedStrings, Fault> {
        let (mut all, mut ranges, mut rest) = (String::with_capacity(text.len()), Vec::with_capacity(width), Some(text));
        while let Some(text) = rest {
            let start = all.len();
            let end = self.field(text, char::from(delimiter), &mut all)?;
            if self.is_null(&text[..end]) {
                all.truncate(start);
                ranges.push(None);
            } else {
                ranges.push(Some(unwrap_excel(&all, self.unpadded(&all, start))));
            }
            rest = text.get(end + 1..);
        }
        if all.contains('\0') {
            return Err(charset::nul_error());
        }
        if ranges.len() != width {
            return Err(super::split::field_count_error(ranges.len(), width));
        }
        Ok(PackedStrings::from_ranges(all, ranges))
    }

    /// Appends the unescaped value of the first field to `out`, and returns the offset at which the field ends.
    fn field(&self, text: &str, delimiter: char, out: &mut String) -> Result<usize, Fault> {
        let mut chars = text.char_indices().peekable();
        let mut quoted = self.quotes && chars.next_if(|(_, c)| *c == '"').is_some();
        while let Some((at, c)) = chars.next() {
            match c {
                '\\' if self.backslash => {
                    let Some((_, next)) = chars.next() else {
                        let fault = Fault::new(QUOTE, "the file ends after a backslash").expected("the rest of the field");
                        return Err(fault.hint("the file may be truncated, ask the sender to resend it"));
                    };
                    match unescaped(next) {
                        Some(decoded) => out.push(decoded),
                        None => out.extend([c, next]),
                    }
                }
                '"' if quoted => {
                    quoted = chars.next_if(|(_, c)| *c == '"').is_some();
                    out.extend(quoted.then_some(c));
                }
                _ if c == delimiter && !quoted => return Ok(at),
                _ => out.push(c),
            }
        }
        Ok(text.len())
    }

    /// Returns whether the raw text of a field is the null marker.
    fn is_null(&self, raw: &str) -> bool {
        let raw = if self.report { raw.trim_ascii() } else { raw };
        (self.backslash && raw == NULL) || raw == self.null.as_deref().unwrap_or(NULL)
    }

    /// Returns the byte range of the value that runs from `start` to the end of `all`. Surrounding whitespace is excluded if
    /// the file is the padded output of a database client.
    fn unpadded(&self, all: &str, start: usize) -> Range<usize> {
        if !self.report {
            return start..all.len();
        }
        let value = all[start..].trim_ascii_start();
        let start = all.len() - value.len();
        start..start + value.trim_ascii_end().len()
    }

    /// Adds a hint to a record's error if a dialect option would probably fix it.
    pub(super) fn add_option_hint(&self, fault: Fault, text: &str, delimiter: u8) -> Fault {
        let fields = || text.split(char::from(delimiter));
        let is_split = fault.code == FIELD_COUNT || fault.code == QUOTE;
        let hint = if fault.code == NUL && self.null.is_none() && fields().any(|field| field == "\0") {
            r#"if `bcp` wrote the file, set `null = "\u0000"`"#
        } else if is_split && !self.report && report::is_decoration(text, delimiter) {
            "if a database client printed this line, set `report = true`"
        } else if is_split && !self.backslash && text.contains('\\') {
            "if a database wrote the file with backslash escapes, set `backslash = true`"
        } else if fault.code == QUOTE && self.quotes && fault.hint.is_none() {
            "if this file does not quote its fields, set `quotes = false`"
        } else {
            return fault;
        };
        fault.hint(hint)
    }
}

/// Returns the character that a backslash followed by `c` stands for. Returns `None` if no database writes that escape, in
/// which case the caller keeps both characters.
pub fn unescaped(c: char) -> Option<char> {
    match c {
        '0' => Some('\0'),
        'b' => Some('\x08'),
        'f' => Some('\x0c'),
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'v' => Some('\x0b'),
        _ => (c.is_ascii() && !c.is_ascii_alphanumeric()).then_some(c),
    }
}

/// Appends to `first` the lines that continue it after backslash-escaped line breaks, which would otherwise be read as separate
/// rows. A result over `limit` bytes is marked as too long. Returns `None` if `first` is `None`.
pub(super) fn join_escaped_lines(
    first: Option<Line>,
    lines: &mut Lines<'_>,
    charset: Charset,
    limit: usize,
) -> io::Result<Option<Line>> {
    let Some(mut line) = first else { return Ok(None) };
    let mut continues = ends_escaped(&line, charset);
    while continues && let Some(next) = lines.read()? {
        continues = ends_escaped(&next, charset);
        line.too_long |= next.too_long || line.bytes.len() + line.ending + next.bytes.len() > limit;
        if !line.too_long {
            line.bytes.extend_from_slice(if line.ending == 2 { b"\r\n" } else { b"\n" });
            line.bytes.extend_from_slice(&next.bytes);
        }
        line.ending = next.ending;
    }
    Ok(Some(line))
}

fn ends_escaped(line: &Line, charset: Charset) -> bool {
    let count = line.bytes.iter().rev().take_while(|byte| **byte == b'\\').count();
    if count == 0 || line.too_long {
        return false;
    }
    // The first backslash may be the second byte of a GB18030 character, as in 錦.
    let is_second = charset == Charset::Gb18030 && charset.trim_partial_char(&line.bytes[..line.bytes.len() - count]).1;
    (count - usize::from(is_second)) % 2 == 1
}
