//! Reading a number from what clerks, spreadsheets and old systems have made of it.

use super::{HIDDEN, LONGEST, Number, date};
use crate::identity::{
    link::value::{document, half_width},
    number::Class,
};

/// Weights of GB 11643-1999, 2^(18-i) mod 11.
const WEIGHTS: [u32; 17] = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2];
/// Shorter ones are those of other documents, if any.
const SHORTEST: usize = 12;
/// So many equal or counting digits are no number's.
const FILLING: usize = 9;

impl Number {
    /// Reads digits, `X` and hidden digits; fifteen digits are upgraded. What no resident has may be another document's.
    pub fn read(text: &str) -> Option<Self> {
        match Self::of_resident(text) {
            Some(number) if number.class != Class::Bad => Some(number),
            damaged => Self::within(text)
                .or_else(|| document::of_korea(text).map(|document| Self::of_document(&document)))
                .or(damaged)
                .or_else(|| Self::of_power(text))
                .or_else(|| document::read(text).map(|document| Self::of_document(&document))),
        }
    }

    /// The one good number among labels, remarks and signs. That of a card for the disabled is the resident's, with kind and degree behind it.
    fn within(text: &str) -> Option<Self> {
        let text: String = text.chars().map(plain).collect();
        let runs = text.split(|c| !matches!(c, '0'..='9' | 'X')).filter_map(|run| match run.as_bytes().get(18..)? {
            [] | [b'1'..=b'7', b'1'..=b'4'] => Self::of_resident(&run[..18]),
            _ => None,
        });
        let mut good = runs.filter(|number| number.class == Class::Strong || number.may_be_uncut);
        good.next().filter(|first| good.all(|other| other == *first))
    }

    /// 2.20171197003150E+17 has county and birthday still. The last digit that is shown may be rounded.
    fn of_power(text: &str) -> Option<Self> {
        let digits = ["E+17", "e+17", "E17"].iter().find_map(|power| text.strip_suffix(power))?.replacen('.', "", 1);
        let known = digits.get(..14).filter(|_| digits.len() > 14 && digits.bytes().all(|c| c.is_ascii_digit()))?;
        let number = Self::of_resident(&format!("{known}****"))?;
        Some(Self { birth: Some(date(&number.chars)?), ..number })
    }

    fn of_document(document: &document::Document) -> Self {
        let mut chars = [0; LONGEST];
        chars[..document.plain.len()].copy_from_slice(document.plain.as_bytes());
        let length = u8::try_from(document.plain.len()).unwrap_or_default();
        Self { chars, length, class: Class::Document, birth: None, form: document.form, may_be_uncut: false, is_filled: false }
    }

    fn of_resident(text: &str) -> Option<Self> {
        let mut chars = [0; LONGEST];
        // Most are digits and no more.
        let mut length = text.bytes().take(LONGEST).take_while(u8::is_ascii_digit).count();
        chars[..length].copy_from_slice(&text.as_bytes()[..length]);
        let mut starts_with_letter = false;
        // Spreadsheets put an apostrophe before digits that are no quantity.
        for c in text[length..].chars().map(plain).filter(|c| !c.is_whitespace() && !"-'’‘`\".".contains(*c)) {
            // A passport may begin with any of the letters that stand for digits.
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
        // One is the ten at the end, several are a mask.
        if chars.windows(2).any(|pair| pair == b"XX") {
            chars.iter_mut().filter(|c| **c == b'X').for_each(|c| *c = HIDDEN);
        }
        let placeholder = chars[1..length.max(1)].iter().all(|digit| *digit == chars[0]);
        // Eleven digits and less are a permit's or passport's, or a telephone number in the wrong column.
        if length < SHORTEST || placeholder || (starts_with_letter && length < 15) {
            return None;
        }
        let number = if length == 15 { Self::of_15(chars) } else { Self::of_any(chars, length) };
        // What clerks write behind the county where a form wants a number: a whole family has it.
        let goes_by = |run: &[u8], step: u8| run.windows(2).all(|pair| pair[0] != HIDDEN && pair[0] + step == pair[1]);
        let has_run = || chars[..length].windows(FILLING).any(|run| goes_by(run, 0) || goes_by(run, 1));
        // Or a birthday between zeros.
        let is_filled = || has_run() || (length == 18 && chars.starts_with(b"000000"));
        match number.class {
            Class::Bad if is_filled() => None,
            Class::Bad => Self::of_stump(number.chars()).or(Some(number)),
            _ => Some(number),
        }
    }

    /// What a narrow column leaves of a number: county and birthday, and too little of the sequence to tell twins apart.
    pub(super) fn of_stump(digits: &[u8]) -> Option<Self> {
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
        // A spreadsheet that took the number for a quantity has kept fifteen digits of it. One good number in a thousand looks so.
        if length == 18 && chars.ends_with(b"000\0\0") {
            // Four zeros behind a birthday are what clerks write who know no more.
            let is_filled = chars[14] == b'0' && chars[..14].iter().all(u8::is_ascii_digit) && date(&chars).is_some();
            let known = if is_filled { 14 } else { 15 };
            chars[known..18].fill(HIDDEN);
            return Self { chars, length: 18, class: Class::Bad, birth: None, form: 0, may_be_uncut: is_valid, is_filled };
        }
        if !is_valid && birth.is_some() && is_made_up(&chars[6..18]) {
            chars[14..18].fill(HIDDEN);
            return Self::of_any(chars, 18);
        }
        let class = if is_valid { Class::Strong } else { Class::Bad };
        Self { chars, length: u8::try_from(length).unwrap_or(0), class, birth, form: 0, may_be_uncut: false, is_filled: false }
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
                may_be_uncut: false,
                is_filled: false,
            };
        }
        chars[17] = check(&chars);
        // Sequences 996 to 999 marked people born in the 19th century (GB 11643-1989): the century cannot be told.
        let class = if matches!(&chars[14..17], b"996" | b"997" | b"998" | b"999") { Class::Odd } else { Class::Old };
        Self { chars, length: 18, class, birth, form: 0, may_be_uncut: false, is_filled: false }
    }
}

/// What clerks write behind county and birthday who know no more. Taken for digits, it would be a twin's beside the true number.
/// Behind 1900-01-01 nothing is known at all.
fn is_made_up(behind_county: &[u8]) -> bool {
    let (born, ending) = behind_county.split_at(8);
    (ending == b"1234" || ending.iter().all(|digit| *digit == ending[0])) && born != b"19000101"
}

/// Half width and upper case. Keyboards for Chinese have more than one sign for the ten at the end.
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
