//! The sizes of the shared texts of an `.xls` ([MS-XLS] 2.4.265, 2.5.293). They go on from one record to the next.

use std::slice::Iter;

use super::old::broken;
use crate::decode::inflate::too_much;
use base::error::Fault;

/// Flags of a text: two bytes for each character, a phonetic guide, runs of formats.
const WIDE: usize = 1;
const PHONETIC: usize = 4;
const RUNS: usize = 8;

/// The bytes that each text may take as UTF-8; `parts` are the contents of their records.
///
/// # Errors
/// They are damaged, or more than `most`.
pub fn sizes(parts: &[&[u8]], most: u64) -> Result<Vec<u64>, Fault> {
    let Some((first, more)) = parts.split_first() else { return Ok(Vec::new()) };
    // The counts in front are not believed, by the library neither.
    let mut parts = Parts { rest: first.get(8..).ok_or_else(broken)?, more: more.iter() };
    let mut sizes = Vec::new();
    while !parts.rest.is_empty() || parts.turn().is_some() {
        if sizes.len() as u64 >= most {
            return Err(too_much("there are more shared strings", most, "strings"));
        }
        sizes.push(if parts.rest.is_empty() { 0 } else { parts.text().ok_or_else(broken)? });
    }
    Ok(sizes)
}

struct Parts<'a> {
    rest: &'a [u8],
    more: Iter<'a, &'a [u8]>,
}

impl Parts<'_> {
    /// Goes on to the next record.
    fn turn(&mut self) -> Option<()> {
        self.rest = self.more.next().copied()?;
        Some(())
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        let (field, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(field.iter().rev().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)))
    }

    fn text(&mut self) -> Option<u64> {
        let (mut left, mut flags) = (self.number(2)?, self.number(1)?);
        let runs = if flags & RUNS == 0 { 0 } else { self.number(2)? };
        let phonetic = if flags & PHONETIC == 0 { 0 } else { self.number(4)? };
        let mut size = 0;
        loop {
            let width = if flags & WIDE == 0 { 1 } else { 2 };
            let characters = left.min(self.rest.len() / width);
            self.rest = &self.rest[characters * width..];
            size += characters * (width + 1);
            left -= characters;
            if left == 0 {
                return self.skip(4 * runs + phonetic).map(|()| size as u64);
            }
            // Each record says anew how wide its characters are.
            self.turn()?;
            flags = self.number(1)?;
        }
    }

    fn skip(&mut self, mut bytes: usize) -> Option<()> {
        while bytes > self.rest.len() {
            bytes -= self.rest.len();
            self.turn()?;
        }
        self.rest = &self.rest[bytes..];
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_goes_on_in_the_next_record() {
        // Two narrow characters and a wide one, a run that is cut, a guide of one byte; then a text of one character.
        let parts: [&[u8]; 3] = [b"--------\x03\0\x0c\x01\0\x01\0\0\0ab", b"\x01c\0rr", b"rrg\x01\0\0d"];
        assert_eq!(sizes(&parts, 2).unwrap(), [7, 2]);
        assert!(sizes(&parts, 1).is_err() && sizes(&parts[..2], 2).is_err());
    }
}
