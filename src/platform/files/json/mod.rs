//! A strict JSON parser. It accepts only input that the hub can store and forward unchanged.
//!
//! RFC 8259 leaves duplicate names, deep nesting, number precision and lone surrogates to the parser, so two parsers can
//! disagree about one message. Each is rejected here with an error code and a location. Parsing is single-pass and
//! non-recursive, so deep input cannot overflow the stack.

use serde_json::{Map, Value};

use crate::text_file;
use errors::{Code, Fault};

mod number;
pub mod status;
mod structure;
mod text;

#[cfg(test)]
mod tests;

/// The text is not JSON (RFC 8259).
pub const SYNTAX: Code = Code::new(2050);
/// Arrays and objects nest deeper than the limit.
pub const DEPTH: Code = Code::new(2051);
/// An object names the same member twice.
pub const DUPLICATE_KEY: Code = Code::new(2052);
/// A string contains U+0000, which PostgreSQL and many receivers cannot store.
pub const NUL: Code = Code::new(2053);
/// A `\u` escape is half of a surrogate pair.
pub const SURROGATE: Code = Code::new(2054);
/// The bytes are not UTF-8.
pub const UTF8: Code = Code::new(2055);
/// A number cannot be represented without losing digits.
pub const NUMBER: Code = Code::new(2056);
/// The input, or its parsed form in memory, exceeds the limit.
pub const TOO_LARGE: Code = Code::new(2057);
/// Something follows the end of the JSON value.
pub const TRAILING: Code = Code::new(2058);

/// The limits for parsing one JSON document.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum size in bytes. The default is 1 MiB, above which bodies are passed by claim check.
    pub bytes: usize,
    /// Deepest nesting of arrays and objects.
    pub depth: usize,
    /// The maximum number of errors collected before parsing stops.
    pub faults: usize,
    /// The maximum memory for parsed values, in bytes. The eight characters `{"a":0},` take about 700 bytes.
    pub memory: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { bytes: 1 << 20, depth: 64, faults: 20, memory: 16 << 20 }
    }
}

/// Parses a JSON document within `limits`. Besides syntax errors, it rejects duplicate member names, lone surrogates, U+0000
/// and numbers that cannot be stored exactly. Each error has a line, a byte column and a JSON pointer.
///
/// # Errors
/// Codes [`SYNTAX`] to [`TRAILING`]. A syntax error stops parsing. Other errors are collected up to `limits.faults`.
pub fn strict(bytes: &[u8], limits: &Limits) -> Result<Value, Vec<Fault>> {
    match salvage(bytes, limits)? {
        (value, faults) if faults.is_empty() => Ok(value),
        (_, faults) => Err(faults),
    }
}

/// Returns an error for the first duplicate member name in the JSON `text`, or `None` if it finds none. For callers whose own
/// parser silently keeps the last value.
pub fn find_duplicate_key(text: &str) -> Option<Fault> {
    strict(text.as_bytes(), &Limits::default()).err()?.into_iter().find(|fault| fault.code == DUPLICATE_KEY)
}

/// Like [`strict`], but returns recoverable errors (duplicate name, lone surrogate, U+0000, inexact number) together with the
/// value. In a document with many records, only the record at the error's pointer is then lost. The value at that pointer is
/// not what was sent.
///
/// # Errors
/// An error that stops parsing, or too many errors (`limits.faults`).
pub fn salvage(bytes: &[u8], limits: &Limits) -> Result<(Value, Vec<Fault>), Vec<Fault>> {
    salvage_rows(bytes, limits, "")
}

/// Parses JSON like [`salvage`], for a document whose records are under the configured JSON pointer `items`. Member names in
/// `items` are never redacted in error pointers, even Chinese ones. The caller can then tell errors inside records from errors
/// outside them.
///
/// # Errors
/// As for [`salvage`].
pub fn salvage_rows(bytes: &[u8], limits: &Limits, items: &str) -> Result<(Value, Vec<Fault>), Vec<Fault>> {
    if bytes.len() > limits.bytes {
        let message = format!("the JSON text has {} bytes", bytes.len());
        return Err(vec![Fault::new(TOO_LARGE, message).expected(format!("at most {} bytes", limits.bytes))]);
    }
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let fault = Fault::new(UTF8, "the bytes are not UTF-8").hint("send UTF-8 without a byte order mark");
        vec![locate(fault, bytes, error.valid_up_to())]
    })?;
    let mut parser = Parser { text, bytes, offset: 0, limits, items, stack: Vec::new(), faults: Vec::new(), memory: 0 };
    match parser.document() {
        Ok(value) => Ok((value, parser.faults)),
        Err(Stop::Fault(fault)) => {
            parser.faults.push(*fault);
            Err(parser.faults)
        }
        Err(Stop::Full) => Err(parser.faults),
    }
}

/// An array or object that is still open.
enum Frame {
    Array(Vec<Value>),
    /// The members so far, and the name whose value is being read.
    Object(Map<String, Value>, String),
}

/// Why reading ended early.
enum Stop {
    Fault(Box<Fault>),
    /// The error limit was reached.
    Full,
}

struct Parser<'a> {
    text: &'a str,
    bytes: &'a [u8],
    offset: usize,
    limits: &'a Limits,
    /// The configured pointer, whose names are safe to show in errors.
    items: &'a str,
    stack: Vec<Frame>,
    faults: Vec<Fault>,
    /// The estimated memory used by the parsed values so far, in bytes.
    memory: usize,
}

impl Parser<'_> {
    fn peek(&self) -> Option<u8> {
        self.bytes.get(self.offset).copied()
    }

    fn syntax(&self, expected: &str) -> Stop {
        let message = if self.offset >= self.bytes.len() { "the JSON text ends too early" } else { "this is not JSON" };
        let is_mistyped = self.text.get(self.offset..).is_some_and(|rest| rest.starts_with(text_file::is_full_width));
        let hint = wrong_format_hint(self.text).or_else(|| is_mistyped.then_some(text_file::FULL_WIDTH_HINT)).map(str::to_owned);
        self.stop(Fault { hint, ..Fault::new(SYNTAX, message).expected(expected) })
    }

    fn stop(&self, fault: Fault) -> Stop {
        Stop::Fault(Box::new(self.with_location(fault, self.offset)))
    }

    /// Adds a recoverable JSON error at byte `offset` to the collected errors. Returns `Err`, which stops parsing, only when
    /// the error limit is reached.
    fn record_error(&mut self, fault: Fault, offset: usize) -> Result<(), Stop> {
        let fault = self.with_location(fault, offset);
        self.faults.push(fault);
        if self.faults.len() >= self.limits.faults { Err(Stop::Full) } else { Ok(()) }
    }

    fn with_location(&self, fault: Fault, offset: usize) -> Fault {
        locate(fault, self.bytes, offset).at_pointer(self.pointer())
    }

    /// Returns the JSON pointer (RFC 6901) of the value being parsed, at most 16 levels deep. A member name may be personal
    /// data, so it becomes `*` unless it looks like an identifier or is part of the configured `items` pointer.
    fn pointer(&self) -> String {
        let mut pointer = String::new();
        for frame in self.stack.iter().take(16) {
            pointer.push('/');
            match frame {
                Frame::Array(items) => pointer.push_str(&items.len().to_string()),
                Frame::Object(_, name) if is_structural_name(name) => pointer.push_str(name),
                Frame::Object(_, name) => {
                    let configured = self.items.split('/').find(|part| part.replace("~1", "/").replace("~0", "~") == *name);
                    pointer.push_str(configured.unwrap_or("*"));
                }
            }
        }
        pointer
    }
}

/// Returns a hint if the input starts like another format: XML, a form or JSONP.
fn wrong_format_hint(text: &str) -> Option<&'static str> {
    let text = text.trim_start();
    let rest = text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '$'));
    match (rest.len() < text.len(), rest.as_bytes()) {
        (false, [b'<', ..]) => Some("it looks like XML or a web page, such as that of a login or an error"),
        (false, [b'-', b'-', ..]) => Some("it looks like a multipart form: send the JSON itself as the body"),
        (_, [b'=' | b'%', ..]) => Some("it looks like an encoded form: send the JSON itself as the body"),
        (true, [b'(', ..]) => Some("it looks like JSONP: send the request without a callback"),
        _ => None,
    }
}

/// Returns whether a member name looks like a programmer's identifier and is safe to show: short, made of ASCII letters,
/// digits and `_ - .`, with fewer digits than a phone number. A Chinese name could be a citizen's.
pub fn is_structural_name(name: &str) -> bool {
    let plain = name.bytes().all(|c| c.is_ascii_alphanumeric() || matches!(c, b'_' | b'-' | b'.'));
    let digits = name.bytes().filter(u8::is_ascii_digit).count();
    plain && name.len() <= 64 && digits < 8
}

fn locate(fault: Fault, bytes: &[u8], offset: usize) -> Fault {
    let before = &bytes[..offset.min(bytes.len())];
    let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
    let start = before.iter().rposition(|byte| *byte == b'\n').map_or(0, |newline| newline + 1);
    fault.at_row(line as u64).at_column(format!("byte {}", offset - start + 1))
}
