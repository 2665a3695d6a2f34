//! Parses the strings and numbers of strict JSON.

use super::{NUL, Parser, SURROGATE, Stop, Value};
use errors::Fault;

impl Parser<'_> {
    /// Reads a string. The cursor must be on its opening quote.
    pub(super) fn string(&mut self) -> Result<String, Stop> {
        self.offset += 1;
        let start = self.offset;
        self.plain();
        // Most strings have no escape: one copy.
        if self.peek() == Some(b'"') {
            let text = self.text[start..self.offset].to_owned();
            self.offset += 1;
            return Ok(text);
        }
        let mut text = self.text[start..self.offset].to_owned();
        loop {
            match self.peek() {
                Some(b'"') => break,
                Some(b'\\') => text.push(self.escape()?),
                Some(_) => return Err(self.syntax("control characters as `\\u` escapes")),
                None => return Err(self.syntax("a closing `\"`")),
            }
            let start = self.offset;
            self.plain();
            text.push_str(&self.text[start..self.offset]);
        }
        self.offset += 1;
        Ok(text)
    }

    /// Advances the cursor to the next quote, backslash or control character in a JSON string, or to the end of the input.
    fn plain(&mut self) {
        let rest = &self.bytes[self.offset..];
        let length = rest.iter().position(|byte| matches!(byte, b'"' | b'\\' | 0..0x20));
        self.offset += length.unwrap_or(rest.len());
    }

    fn escape(&mut self) -> Result<char, Stop> {
        let start = self.offset;
        self.offset += 2;
        Ok(match self.bytes.get(start + 1) {
            Some(b'"') => '"',
            Some(b'\\') => '\\',
            Some(b'/') => '/',
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(start),
            _ => {
                self.offset = start;
                return Err(self.syntax("an escape of RFC 8259"));
            }
        })
    }

    /// Decodes the `\uXXXX` escape that begins at byte `start`, or a surrogate pair of them. U+0000 and a lone surrogate are
    /// recorded as recoverable errors and become U+FFFD.
    fn unicode(&mut self, start: usize) -> Result<char, Stop> {
        let unit = self.hex4()?;
        if unit == 0 {
            let fault = Fault::new(NUL, "a string contains the character U+0000").hint("send the text without it");
            self.record_error(fault, start)?;
            return Ok('\u{fffd}');
        }
        if let Some(character) = char::from_u32(unit) {
            return Ok(character);
        }
        if (0xd800..0xdc00).contains(&unit) && self.bytes[self.offset..].starts_with(b"\\u") {
            let saved_offset = self.offset;
            self.offset += 2;
            let low = self.hex4()?;
            if (0xdc00..0xe000).contains(&low) {
                let point = 0x1_0000 + ((unit - 0xd800) << 10) + (low - 0xdc00);
                return Ok(char::from_u32(point).unwrap_or('\u{fffd}'));
            }
            self.offset = saved_offset;
        }
        let fault =
            Fault::new(SURROGATE, "a `\\u` escape is half of a surrogate pair").expected("both halves, or the character itself");
        self.record_error(fault, start)?;
        Ok('\u{fffd}')
    }

    fn hex4(&mut self) -> Result<u32, Stop> {
        let digits = self.bytes.get(self.offset..self.offset + 4).filter(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        let Some(digits) = digits else { return Err(self.syntax("four hexadecimal digits")) };
        let unit = digits.iter().fold(0, |unit, digit| unit * 16 + char::from(*digit).to_digit(16).unwrap_or(0));
        self.offset += 4;
        Ok(unit)
    }

    /// Reads the JSON number at the cursor. A number that cannot be stored exactly is recorded as a recoverable error and
    /// becomes `null`.
    pub(super) fn number(&mut self) -> Result<Value, Stop> {
        let start = self.offset;
        let end = start + super::number::length(&self.bytes[start..]);
        if end == start {
            return Err(self.syntax("a number of RFC 8259"));
        }
        self.offset = end;
        if let Some(value) = super::number::exact(&self.text[start..end]) {
            return Ok(value);
        }
        let fault = Fault::new(super::NUMBER, "a number has more digits than the hub can store exactly")
            .expected("an integer of 64 bits, or a decimal of at most 15 digits")
            .hint("send long numbers, money and identifiers as text");
        self.record_error(fault, start)?;
        Ok(Value::Null)
    }
}
