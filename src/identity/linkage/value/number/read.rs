//! Parses ID numbers, including those damaged by clerks, spreadsheets and old systems.

use super::{HIDDEN, LONGEST, Number, date};
use crate::{
    linkage::value::class::Class,
    linkage::value::{document, half_width},
};

/// Checksum weights of GB 11643-1999: 2^(18-i) mod 11.
const WEIGHTS: [u32; 17] = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2];
/// Minimum length of a damaged resident ID number. Shorter numbers may belong to other documents.
const SHORTEST: usize = 12;
/// A run of this many equal or consecutive digits marks a placeholder.
const PLACEHOLDER_RUN: usize = 9;

impl Number {
    /// Parses an ID number of digits, `X` and masked digits. A 15-digit number is upgraded to 18. A string that is no
    /// resident ID is tried as another document's number.
    pub fn read(text: &str) -> Option<Self> {
        match Self::of_resident(text) {
            Some(number) if number.class != Class::Bad => Some(number),
            damaged => Self::extract_from_text(text)
                .or_else(|| document::parse_korean(text).map(|document| Self::of_document(&document)))
                .or(damaged)
                .or_else(|| Self::from_scientific(text))
                .or_else(|| document::read(text).map(|document| Self::of_document(&document))),
        }
    }

    /// Extracts the valid resident ID number from a string with labels and remarks. Returns `None` if there is none, or several
    /// different ones. A disability card number is the ID number followed by type and degree.
    fn extract_from_text(text: &str) -> Option<Self> {
        let text: String = text.chars().map(plain).collect();
        let runs = text.split(|c| !matches!(c, '0'..='9' | 'X')).filter_map(|run| match run.as_bytes().get(18..)? {
            [] | [b'1'..=b'7', b'1'..=b'4'] => Self::of_resident(&run[..18]),
            _ => None,
        });
        let mut good = runs.filter(|number| number.class == Class::Strong || number.zeros_may_be_genuine);
        good.next().filter(|first| good.all(|other| other == *first))
    }

    /// Parses a resident ID number that a spreadsheet turned into scientific notation, such as 2.20171197003150E+17. Only the
    /// county and birth date are kept, because the last digit shown may be rounded.
    fn from_scientific(text: &str) -> Option<Self> {
        let digits = ["E+17", "e+17", "E17"].iter().find_map(|power| text.strip_suffix(power))?.replacen('.', "", 1);
        let known = digits.get(..14).filter(|_| digits.len() > 14 && digits.bytes().all(|c| c.is_ascii_digit()))?;
        let number = Self::of_resident(&format!("{known}****"))?;
        Some(Self { birth: Some(date(&number.chars)?), ..number })
    }

    fn of_document(document: &document::Document) -> Self {
        let mut chars = [0; LONGEST];
        chars[..document.plain.len()].copy_from_slice(document.plain.as_bytes());
        let length = u8::try_from(document.plain.len()).unwrap_or_default();
        Self {
            chars,
            length,
            class: Class::Document,
            birth: None,
            form: document.form,
            zeros_may_be_genuine: false,
            is_padded: false,
        }
    }

    fn of_resident(text: &str) -> Option<Self> {
        let mut chars = [0; LONGEST];
        // Fast path: most numbers are only digits.
        let mut length = text.bytes().take(LONGEST).take_while(u8::is_ascii_digit).count();
        chars[..length].copy_from_slice(&text.as_bytes()[..length]);
        let mut starts_with_letter = false;
        // Spreadsheets put an apostrophe before digits that are stored as text.
        for c in text[length..].chars().map(plain).filter(|c| !c.is_whitespace() && !"-'’‘`\".".contains(*c)) {
            // A passport number may start with one of the letters that are otherwise read as digits.
            let is_letter = length == 0 && !c.is_ascii_digit() && !"*?".contains(c);
            *chars.get_mut(length)? = match c {
                c @ ('0'..='9' | 'X') => c as u8,
                'O' => b'0',
                'I' | 'L' => b'1',
                '*' | '?' => HIDDEN,
                _ => return None,
            };
            starts_with_letter |= is_letter;
            length += 1;
        }
        // A single X is the check digit ten. Several are a mask.
        if chars.windows(2).any(|pair| pair == b"XX") {
            chars.iter_mut().filter(|c| **c == b'X').for_each(|c| *c = HIDDEN);
        }
        let placeholder = chars[1..length.max(1)].iter().all(|digit| *digit == chars[0]);
        // Eleven digits or fewer are a permit or passport number, or a phone number in the wrong column.
        if length < SHORTEST || placeholder || (starts_with_letter && length < 15) {
            return None;
        }
        let number = if length == 15 { Self::of_15(chars) } else { Self::of_any(chars, length) };
        // Clerks type such runs after the county code when a form requires a number. A whole family may share the result.
        let has_step = |run: &[u8], step: u8| run.windows(2).all(|pair| pair[0] != HIDDEN && pair[0] + step == pair[1]);
        let has_run = || chars[..length].windows(PLACEHOLDER_RUN).any(|run| has_step(run, 0) || has_step(run, 1));
        // Another placeholder is a birth date between zeros.
        let is_placeholder = || has_run() || (length == 18 && chars.starts_with(b"000000"));
        match number.class {
            Class::Bad if is_placeholder() => None,
            Class::Bad => Self::from_truncated(number.chars()).or(Some(number)),
            _ => Some(number),
        }
    }

    /// Parses the first 14 to 16 digits of a resident ID number that a narrow column truncated. It has county and birth date,
    /// but too little of the sequence to distinguish twins.
    pub(super) fn from_truncated(digits: &[u8]) -> Option<Self> {
        if !(14..=16).contains(&digits.len()) || !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let mut chars = [0; LONGEST];
        chars[..18].fill(HIDDEN);
        chars[..digits.len()].copy_from_slice(digits);
        date(&chars).map(|_| Self::of_any(chars, 18))
    }

    fn of_any(mut chars: [u8; LONGEST], length: usize) -> Self {
        let digits = length == 18 && chars[..17].iter().all(u8::is_ascii_digit);
        let birth = if digits { date(&chars) } else { None };
        let is_valid = birth.is_some() && check(&chars) == chars[17];
        // A spreadsheet that treats the number as numeric keeps 15 digits. One genuine number in a thousand looks the same.
        if length == 18 && chars.ends_with(b"000\0\0") {
            // Clerks write four zeros after the birth date when they do not know the rest.
            let is_filled = chars[14] == b'0' && chars[..14].iter().all(u8::is_ascii_digit) && date(&chars).is_some();
            let known_digits = if is_filled { 14 } else { 15 };
            chars[known_digits..18].fill(HIDDEN);
            return Self {
                chars,
                length: 18,
                class: Class::Bad,
                birth: None,
                form: 0,
                zeros_may_be_genuine: is_valid,
                is_padded: is_filled,
            };
        }
        if !is_valid && birth.is_some() && is_made_up(&chars[6..18]) {
            chars[14..18].fill(HIDDEN);
            return Self::of_any(chars, 18);
        }
        let class = if is_valid { Class::Strong } else { Class::Bad };
        Self {
            chars,
            length: u8::try_from(length).unwrap_or(0),
            class,
            birth,
            form: 0,
            zeros_may_be_genuine: false,
            is_padded: false,
        }
    }

    fn of_15(old: [u8; LONGEST]) -> Self {
        let mut chars = [0; LONGEST];
        chars[..6].copy_from_slice(&old[..6]);
        chars[6..8].copy_from_slice(b"19");
        chars[8..17].copy_from_slice(&old[6..15]);
        let birth = if chars[..17].iter().all(u8::is_ascii_digit) { date(&chars) } else { None };
        if birth.is_none() {
            return Self {
                chars: old,
                length: 15,
                class: Class::Bad,
                birth: None,
                form: 0,
                zeros_may_be_genuine: false,
                is_padded: false,
            };
        }
        chars[17] = check(&chars);
        // Sequences 996 to 999 marked persons born in the 19th century (GB 11643-1989), so the century is unknown.
        let class = if matches!(&chars[14..17], b"996" | b"997" | b"998" | b"999") { Class::Odd } else { Class::Old };
        Self { chars, length: 18, class, birth, form: 0, zeros_may_be_genuine: false, is_padded: false }
    }
}

/// Returns whether an ID number ends in 1234 or four equal digits. Such a placeholder would otherwise look like a twin's
/// number. `after_county` is the number without its county code. Returns `false` if the birth date is 1900-01-01, because then
/// the date is a placeholder too.
fn is_made_up(after_county: &[u8]) -> bool {
    let (born, ending) = after_county.split_at(8);
    (ending == b"1234" || ending.iter().all(|digit| *digit == ending[0])) && born != b"19000101"
}

/// Converts a character to half width and upper case, and maps the look-alikes of the check digit X on Chinese keyboards to
/// `X`.
fn plain(c: char) -> char {
    match half_width(c) {
        'Ⅹ' | 'ⅹ' | '×' | 'Х' | 'х' | 'Χ' | 'χ' => 'X',
        c => c.to_ascii_uppercase(),
    }
}

fn check(chars: &[u8; LONGEST]) -> u8 {
    let sum: u32 = chars.iter().zip(WEIGHTS).map(|(digit, weight)| u32::from(digit.wrapping_sub(b'0')) * weight).sum();
    b"10X98765432"[sum as usize % 11]
}
