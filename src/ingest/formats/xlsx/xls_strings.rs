//! Reads the sizes and font runs of the shared strings of an `.xls` ([MS-XLS] 2.4.265, 2.5.293). A string may continue across
//! records.

use std::{collections::HashSet, slice::Iter};

use super::xls::{damaged_workbook_error, u16_at};
use crate::inflate::limit_error;
use errors::Fault;

/// The flags of a string: two bytes per character, a phonetic guide, and formatting runs.
const WIDE: usize = 1;
const PHONETIC: usize = 4;
const RUNS: usize = 8;

/// A string with several fonts.
#[derive(Default)]
pub struct RichText {
    /// Its UTF-16 code units.
    pub units: Vec<u16>,
    /// The index of the first unit and the font of each run.
    pub runs: Vec<(u16, u16)>,
}

/// Returns an upper bound on the UTF-8 size, in bytes, of each shared string of an `.xls`. `parts` are the contents of the
/// shared string records.
///
/// # Errors
/// The strings are damaged, or there are more than `limit`.
pub fn sizes(parts: &[&[u8]], limit: u64) -> Result<Vec<u64>, Fault> {
    let mut sizes = Vec::new();
    for_each_string(parts, |size, _| {
        if sizes.len() as u64 >= limit {
            return Err(limit_error("there are too many shared strings", limit, "strings"));
        }
        sizes.push(size);
        Ok(())
    })?;
    Ok(sizes)
}

/// Returns the indexes of the `.xls` shared strings that satisfy `predicate`. `parts` are the contents of the shared string
/// records. For a string without font changes, `predicate` receives an empty `RichText`.
///
/// # Errors
/// The strings are damaged.
pub fn matching(parts: &[&[u8]], predicate: impl Fn(&RichText) -> bool) -> Result<HashSet<usize>, Fault> {
    let (mut found, mut index) = (HashSet::new(), 0);
    for_each_string(parts, |_, text| {
        found.extend(predicate(text).then_some(index));
        index += 1;
        Ok(())
    })?;
    Ok(found)
}

/// Calls `visit` with the maximum UTF-8 size and the font runs of each shared string in the records `parts`. Stops at the first
/// error from `visit` or damaged string.
fn for_each_string(parts: &[&[u8]], mut visit: impl FnMut(u64, &RichText) -> Result<(), Fault>) -> Result<(), Fault> {
    let Some((first, more)) = parts.split_first() else { return Ok(()) };
    // Skip the declared counts, which `calamine` ignores too.
    let mut parts = Parts { rest: first.get(8..).ok_or_else(damaged_workbook_error)?, more: more.iter() };
    while !parts.rest.is_empty() || parts.next_record().is_some() {
        let (size, text) =
            if parts.rest.is_empty() { Default::default() } else { parts.text().ok_or_else(damaged_workbook_error)? };
        visit(size, &text)?;
    }
    Ok(())
}

struct Parts<'a> {
    rest: &'a [u8],
    more: Iter<'a, &'a [u8]>,
}

impl Parts<'_> {
    /// Moves on to the next continuation record of the shared strings. Returns `None` if there are no more.
    fn next_record(&mut self) -> Option<()> {
        self.rest = self.more.next().copied()?;
        Some(())
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        let (field, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(field.iter().rev().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)))
    }

    /// Reads a 16-bit number that may be split between two records.
    fn split_number(&mut self) -> Option<u16> {
        let mut bytes = [0; 2];
        for byte in &mut bytes {
            while self.rest.is_empty() {
                self.next_record()?;
            }
            (*byte, self.rest) = (self.rest[0], &self.rest[1..]);
        }
        Some(u16::from_le_bytes(bytes))
    }

    fn text(&mut self) -> Option<(u64, RichText)> {
        let (mut left, mut flags) = (self.number(2)?, self.number(1)?);
        let runs = if flags & RUNS == 0 { 0 } else { self.number(2)? };
        let phonetic = if flags & PHONETIC == 0 { 0 } else { self.number(4)? };
        let (mut size, mut rich) = (0, RichText::default());
        loop {
            let width = if flags & WIDE == 0 { 1 } else { 2 };
            let characters = left.min(self.rest.len() / width);
            let (bytes, rest) = self.rest.split_at(characters * width);
            if runs > 0 {
                rich.units.extend(bytes.chunks(width).map(|unit| u16_at(unit, 0).unwrap_or_else(|| unit[0].into())));
            }
            self.rest = rest;
            size += characters * (width + 1);
            left -= characters;
            if left == 0 {
                rich.runs = (0..runs).map(|_| Some((self.split_number()?, self.split_number()?))).collect::<Option<_>>()?;
                return self.skip(phonetic).map(|()| (size as u64, rich));
            }
            // Each continuation record declares its character width again.
            self.next_record()?;
            flags = self.number(1)?;
        }
    }

    fn skip(&mut self, mut bytes: usize) -> Option<()> {
        while bytes > self.rest.len() {
            bytes -= self.rest.len();
            self.next_record()?;
        }
        self.rest = &self.rest[bytes..];
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_continues_in_the_next_record() {
        // Two narrow characters and a wide one, a run split across records, a one-byte phonetic guide, and then a one-character
        // string.
        let parts: [&[u8]; 3] = [b"--------\x03\0\x0c\x01\0\x01\0\0\0ab", b"\x01c\0rr", b"rrg\x01\0\0d"];
        assert_eq!(sizes(&parts, 2).unwrap(), [7, 2]);
        assert!(sizes(&parts, 1).is_err() && sizes(&parts[..2], 2).is_err());
    }
}
