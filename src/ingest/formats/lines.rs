//! A line reader with a length limit, so that a file without newlines cannot exhaust memory.

use std::io::{BufRead, BufReader};

use super::{Input, bom};

/// One physical line without its terminator. The UTF-8 byte order mark is removed from the first line.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    /// The 1-based line number.
    pub number: u64,
    pub bytes: Vec<u8>,
    /// Byte offset in the file where it begins.
    pub offset: u64,
    /// The length of the line terminator in bytes: 0 at the end of the file, 1 for LF, or 2 for CR LF.
    pub ending: usize,
    /// The length of the previous line's terminator.
    pub ending_before: usize,
    /// Whether the line exceeded the limit. `bytes` then holds its beginning, and the rest is skipped.
    pub too_long: bool,
}

/// Reads lines of at most `limit` bytes.
pub struct Lines<'a> {
    input: BufReader<Box<dyn Input + 'a>>,
    limit: usize,
    number: u64,
    offset: u64,
    ending: usize,
    /// The byte that terminates lines: LF, or CR in classic Mac files.
    end: u8,
    /// A recycled buffer for the next line.
    spare: Vec<u8>,
}

impl<'a> Lines<'a> {
    pub fn new(input: impl Input + 'a, limit: usize) -> Self {
        let input: Box<dyn Input + 'a> = Box::new(input);
        let input = BufReader::with_capacity(64 * 1024, input);
        // Allow one extra byte for the CR, which is removed later.
        Self { input, limit: limit + 1, number: 0, offset: 0, ending: 0, end: b'\n', spare: Vec::new() }
    }

    /// The number of the last line read.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Takes back the buffer of a line that the caller has finished with, so that the next line needs no allocation.
    pub fn reuse(&mut self, bytes: Vec<u8>) {
        self.spare = bytes;
    }

    /// Returns the next non-empty line, or `None` at the end of the file. It is fastest for a line that is fully buffered,
    /// within the length limit and terminated by LF.
    #[inline]
    pub fn read_nonempty(&mut self) -> std::io::Result<Option<Line>> {
        // The buffer is empty before the first line, so a byte order mark always takes the slow path.
        let buffer = self.input.buffer();
        let Some(end) = memchr::memchr(self.end, buffer).filter(|end| self.end == b'\n' && (2..self.limit).contains(end)) else {
            return self.read_after_empty_lines();
        };
        let (offset, ending_before, mut bytes) = (self.offset, self.ending, std::mem::take(&mut self.spare));
        self.ending = 1 + usize::from(buffer[end - 1] == b'\r');
        bytes.clear();
        bytes.extend_from_slice(&buffer[..end + 1 - self.ending]);
        self.input.consume(end + 1);
        (self.offset, self.number) = (offset + end as u64 + 1, self.number + 1);
        Ok(Some(Line { number: self.number, bytes, offset, ending: self.ending, ending_before, too_long: false }))
    }

    /// Skips empty lines in bulk and returns the next non-empty one. Building a `Line` for each would be slow in a file of
    /// only line breaks.
    fn read_after_empty_lines(&mut self) -> std::io::Result<Option<Line>> {
        loop {
            let buffer = self.input.fill_buf()?;
            let (mut at, mut lines) = (0, 0);
            while let [b'\n', ..] | [b'\r', b'\n', ..] = &buffer[at..] {
                self.ending = 1 + usize::from(buffer[at] == b'\r');
                (at, lines) = (at + self.ending, lines + 1);
            }
            self.input.consume(at);
            (self.offset, self.number) = (self.offset + at as u64, self.number + lines);
            if at > 0 {
                continue;
            }
            // A line terminator may span the end of the buffer.
            match self.read()? {
                Some(line) if line.bytes.is_empty() && !line.too_long => {}
                line => return Ok(line),
            }
        }
    }

    /// The next line; `None` at the end of the file.
    pub fn read(&mut self) -> std::io::Result<Option<Line>> {
        let mut line = Line {
            number: self.number + 1,
            offset: self.offset,
            bytes: Vec::new(),
            ending: 0,
            ending_before: self.ending,
            too_long: false,
        };
        if self.offset == 0 {
            self.end = if ends_with_cr(self.input.fill_buf()?) { b'\r' } else { b'\n' };
        }
        loop {
            let buffer = self.input.fill_buf()?;
            // Ctrl-Z alone at the end of the file is the end mark of DOS programs.
            if buffer.is_empty() || (line.bytes.is_empty() && buffer == b"\x1a") {
                if line.bytes.is_empty() && !line.too_long {
                    return Ok(None);
                }
                break;
            }
            let newline = memchr::memchr(self.end, buffer);
            let end = newline.unwrap_or(buffer.len());
            let keep = self.limit.saturating_sub(line.bytes.len()).min(end);
            line.bytes.extend_from_slice(&buffer[..keep]);
            line.too_long |= keep < end;
            let used = newline.map_or(end, |newline| newline + 1);
            self.input.consume(used);
            self.offset += used as u64;
            if newline.is_some() {
                line.ending = 1;
                break;
            }
        }
        if line.ending == 1 && !line.too_long && line.bytes.last() == Some(&b'\r') {
            line.bytes.pop();
            line.ending = 2;
        }
        if self.end == b'\r' {
            self.skip_stray_lf(&mut line)?;
        }
        if self.number == 0 && line.bytes.starts_with(bom::UTF8) {
            line.bytes.drain(..bom::UTF8.len());
        }
        line.too_long |= line.bytes.len() >= self.limit;
        self.number += 1;
        self.ending = line.ending;
        Ok(Some(line))
    }

    /// Consumes a stray LF in a file with CR line endings. Another program may have ended some lines with CR LF, or the last
    /// with LF.
    fn skip_stray_lf(&mut self, line: &mut Line) -> std::io::Result<()> {
        if line.ending == 0 {
            line.ending = usize::from(line.bytes.pop_if(|byte| *byte == b'\n').is_some());
        } else if self.input.fill_buf()?.starts_with(b"\n") {
            self.input.consume(1);
            (self.offset, line.ending) = (self.offset + 1, 2);
        }
        Ok(())
    }
}

/// Detects from the start of a file whether its lines end with CR alone, as in Excel for Mac, which uses LF inside cells.
fn ends_with_cr(start: &[u8]) -> bool {
    // The last byte may be half of CR LF.
    let start = start.strip_suffix(b"\r").unwrap_or(start);
    if memchr::memchr(b'\n', start).is_none() {
        return memchr::memchr(b'\r', start).is_some();
    }
    let (mut is_quoted, mut alone, mut others) = (false, 0, 0);
    for at in memchr::memchr3_iter(b'"', b'\r', b'\n', start) {
        match &start[at..] {
            [b'"', ..] => is_quoted = !is_quoted,
            _ if is_quoted => {}
            [b'\n', ..] if alone == 0 => return false,
            [b'\n', ..] => others += 1,
            [b'\r', b'\n' | b'\r', ..] => {}
            _ => alone += 1,
        }
    }
    alone > 0 && alone >= others
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;

    use super::*;

    fn read(text: &[u8], limit: usize) -> Vec<(Vec<u8>, usize, bool)> {
        let mut lines = Lines::new(Cursor::new(text.to_vec()), limit);
        let mut all = Vec::new();
        while let Some(line) = lines.read().unwrap() {
            all.push((line.bytes, line.ending, line.too_long));
        }
        all
    }

    #[test]
    fn line_endings_are_distinguished() {
        let expected = [(b"a".to_vec(), 2, false), (b"".to_vec(), 1, false), (b"b".to_vec(), 0, false)];
        assert_eq!(read(b"a\r\n\nb", 10), expected);
        assert_eq!(read(b"a\r\n\x1a", 10), [(b"a".to_vec(), 2, false)]);
    }

    #[test]
    fn lines_may_end_with_cr_alone() {
        let expected = [(b"a".to_vec(), 1, false), (b"".to_vec(), 1, false), (b"b".to_vec(), 0, false)];
        assert_eq!(read(b"a\r\rb", 10), expected);
    }

    #[test]
    fn cr_line_endings_are_detected_despite_a_stray_lf() {
        let lines = |text: &str| {
            let lines = read(text.as_bytes(), 20).into_iter().map(|(bytes, ..)| String::from_utf8(bytes).unwrap());
            lines.collect::<Vec<_>>().join("|")
        };
        for (text, expected) in [
            ("A\r\"a\nb\nc\"\r", "A|\"a\nb\nc\""),
            ("A\ra\r\n", "A|a"),
            ("A\ra\r\nb\rc\n", "A|a|b|c"),
            ("a\rb\nc\nd\n", "a\rb|c|d"),
            ("\"a\rb\"\n", "\"a\rb\""),
            ("A\r\r\na\r\r\n", "A\r|a\r"),
        ] {
            assert_eq!(lines(text), expected, "{text:?}");
        }
    }

    #[test]
    fn blank_lines_are_counted_and_skipped() {
        let text = ["\u{feff}\n\r\n\na\r\n", &"\r\n".repeat(100_000), "b\n\r\n"].concat();
        let mut lines = Lines::new(Cursor::new(text.clone()), 10);
        let mut found = Vec::new();
        while let Some(line) = lines.read_nonempty().unwrap() {
            found.push((line.number, usize::try_from(line.offset).unwrap(), line.bytes));
        }
        assert_eq!(found, [(4, text.find('a').unwrap(), b"a".to_vec()), (100_005, text.find('b').unwrap(), b"b".to_vec())]);
    }

    #[test]
    fn fast_and_slow_paths_return_the_same_lines() {
        let pieces = ["\n", "\r\n", "\r", "a", "bcd", "\x1a", "\u{feff}"];
        for number in 0..pieces.len().pow(5) {
            let text: String = (0..5).map(|index| pieces[number / pieces.len().pow(index) % pieces.len()]).collect();
            let [mut fast, mut slow] = [&text; 2].map(|text| Lines::new(Cursor::new(text), 3));
            while let Some(line) = fast.read_nonempty().unwrap() {
                assert_eq!(Some(&line), slow.read_after_empty_lines().unwrap().as_ref(), "{text:?}");
                fast.reuse(line.bytes);
            }
            assert_eq!(slow.read_after_empty_lines().unwrap(), None, "{text:?}");
        }
    }

    #[test]
    fn overlong_line_is_truncated_and_reading_continues() {
        let mut text = vec![b'x'; 1 << 20];
        text.extend_from_slice(b"\nok\n");
        let lines = read(&text, 16);
        assert_eq!((lines[0].0.len(), lines[0].2), (17, true));
        assert_eq!(lines[1], (b"ok".to_vec(), 1, false));
    }
}
