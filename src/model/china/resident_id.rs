//! Resident ID numbers (GB 11643-1999): six digits of division, eight of birth date, three of sequence, and a check
//! character.
//!
//! Fifteen-digit numbers (issued until 1999) are upgraded by inserting `19` and appending the check character. An upgraded
//! number is weaker evidence of identity, because a wrong digit goes undetected.

use std::fmt;

use time::{Date, Month};

use super::{InvalidValue, division, text};
use errors::Code;

/// A resident identity number breaks GB 11643.
pub const RESIDENT_ID: Code = Code::new(3101);

const EXPECTED: &str = "a resident identity number of 18 characters, or 15 digits (GB 11643)";
/// Weights of the first 17 digits, 2^(18-i) mod 11.
const WEIGHTS: [u32; 17] = [7, 9, 10, 5, 8, 4, 2, 1, 6, 3, 7, 9, 10, 5, 8, 4, 2];
const CHECK: &[u8; 11] = b"10X98765432";
/// The largest tolerated difference, in days, between a stated birth date and the date in the ID number. It allows for a typo
/// in the day or year, and for lunar dates.
const BIRTH_DATE_TOLERANCE_DAYS: i64 = 730;

/// How reliable an ID number is as evidence of identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum IdNumberClass {
    /// Eighteen characters with a valid division, date and check character.
    Strong,
    /// Upgraded from fifteen digits, so its check character proves nothing.
    Old,
    /// Well-formed, but its birth date is far from the stated birth date.
    Odd,
    /// Invalid under GB 11643.
    Bad,
}

/// A valid number of 18 characters, upper case.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ResidentId {
    chars: [u8; 18],
    upgraded: bool,
}

/// The error message for a number with a valid check character and birth date but an unknown division.
pub const NO_SUCH_DIVISION: &str = "the division of the identity number never existed";

impl ResidentId {
    /// Validates an 18-character number or upgrades a 15-digit number. First normalises full-width characters, spaces, a
    /// lower-case `x` and a spreadsheet's leading apostrophe.
    pub fn parse(text: &str) -> Result<Self, InvalidValue> {
        let (chars, length) = compact(text::without_apostrophe(text))?;
        match length {
            18 => Self::of_18(chars),
            15 => Self::of_15(&chars),
            _ => Err(invalid("the identity number has a wrong length")),
        }
    }

    fn of_18(chars: [u8; 18]) -> Result<Self, InvalidValue> {
        if !chars[..17].iter().all(u8::is_ascii_digit) {
            return Err(invalid("the identity number has a character that is not a digit"));
        }
        let id = Self { chars, upgraded: false };
        if check_character(&chars) != chars[17] {
            // Spreadsheets keep fifteen significant digits: the last three turn into zeros and cannot be recovered.
            let lost = chars.ends_with(b"000");
            return Err(invalid(if lost {
                "the identity number lost its last three digits in a spreadsheet"
            } else {
                "the check character of the identity number is wrong"
            }));
        }
        id.check_parts()
    }

    fn of_15(digits: &[u8; 18]) -> Result<Self, InvalidValue> {
        if !digits[..15].iter().all(u8::is_ascii_digit) {
            return Err(invalid("the identity number has a character that is not a digit"));
        }
        let mut chars = [0; 18];
        chars[..6].copy_from_slice(&digits[..6]);
        chars[6..8].copy_from_slice(b"19");
        chars[8..17].copy_from_slice(&digits[6..15]);
        chars[17] = check_character(&chars);
        Self { chars, upgraded: true }.check_parts()
    }

    fn check_parts(self) -> Result<Self, InvalidValue> {
        if self.date().is_none() {
            return Err(invalid("the birth date of the identity number does not exist"));
        }
        if !division::is_issuing_place(&self.as_str()[..6]) {
            return Err(invalid(NO_SUCH_DIVISION));
        }
        Ok(self)
    }

    fn date(&self) -> Option<Date> {
        let year = i32::try_from(number(&self.chars[6..10])).ok().filter(|year| (1850..2100).contains(year))?;
        let month = Month::try_from(u8::try_from(number(&self.chars[10..12])).ok()?).ok()?;
        Date::from_calendar_date(year, month, u8::try_from(number(&self.chars[12..14])).ok()?).ok()
    }

    /// Returns the 18 characters of the resident ID number.
    pub fn as_str(&self) -> &str {
        // Only ASCII digits and `X` are ever stored.
        std::str::from_utf8(&self.chars).unwrap_or_default()
    }

    /// Returns the birth date in digits 7 to 14.
    pub fn birth_date(&self) -> Date {
        self.date().unwrap_or(Date::MIN)
    }

    /// Returns the holder's sex code (GB/T 2261.1): `1` for male if digit 17 is odd, or else `2` for female.
    pub fn sex(&self) -> &'static str {
        if self.chars[16] % 2 == 1 { "1" } else { "2" }
    }

    /// Returns whether the number was upgraded from 15 digits.
    pub fn upgraded(&self) -> bool {
        self.upgraded
    }
}

impl fmt::Debug for ResidentId {
    /// Writes the resident ID number masked, so that it cannot reach a log by accident.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&super::text::mask(self.as_str()))
    }
}

/// Rates a resident ID number as evidence of identity. It is `Bad` if invalid, and `Odd` if its birth date is more than 730
/// days from `stated_birth`, the date given elsewhere in the row. Otherwise it is `Old` if upgraded from 15 digits, or else
/// `Strong`.
pub fn classify(text: &str, stated_birth: Option<Date>) -> IdNumberClass {
    let Ok(id) = ResidentId::parse(text) else { return IdNumberClass::Bad };
    let far = stated_birth.is_some_and(|stated| (stated - id.birth_date()).whole_days().abs() > BIRTH_DATE_TOLERANCE_DAYS);
    match (far, id.upgraded) {
        (true, _) => IdNumberClass::Odd,
        (false, true) => IdNumberClass::Old,
        (false, false) => IdNumberClass::Strong,
    }
}

fn invalid(message: &'static str) -> InvalidValue {
    InvalidValue::new(RESIDENT_ID, message, EXPECTED)
}

/// Computes the check character of a resident ID number from its first 17 digits.
fn check_character(chars: &[u8; 18]) -> u8 {
    let sum: u32 = chars.iter().zip(WEIGHTS).map(|(digit, weight)| u32::from(digit.wrapping_sub(b'0')) * weight).sum();
    CHECK[sum as usize % 11]
}

fn number(digits: &[u8]) -> u32 {
    digits.iter().fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0'))
}

/// Converts a resident ID number to half-width upper case without spaces, and returns its characters and their count. Rejects
/// more than 18 characters, and any but digits and `X`.
fn compact(text: &str) -> Result<([u8; 18], usize), InvalidValue> {
    let mut chars = [0; 18];
    let mut length = 0;
    for c in text.chars().filter(|c| !c.is_whitespace()) {
        let slot = chars.get_mut(length).ok_or_else(|| invalid("the identity number has a wrong length"))?;
        *slot = match super::text::half_width(c).to_ascii_uppercase() {
            c @ ('0'..='9' | 'X') => c as u8,
            // Chinese input methods offer these for the check character.
            '×' | 'Ⅹ' | 'ⅹ' => b'X',
            _ => return Err(invalid("the identity number has a character that is not a digit")),
        };
        length += 1;
    }
    Ok((chars, length))
}

/// Returns whether a record key may contain a resident ID number: a run of 15 or 18 digits, 17 digits and an X, or a valid
/// number inside a longer run.
pub fn has_identity_number(key: &str) -> bool {
    let key = text::compact_upper(key, key.len());
    let mut rest = key.as_str();
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let run = &rest[start..];
        let digits = run.find(|c: char| !c.is_ascii_digit()).unwrap_or(run.len());
        let checked = run[digits..].starts_with('X');
        match digits {
            15 | 18 => return true,
            17.. if checked || holds_valid_number(&run[..digits]) => return true,
            _ => {}
        }
        rest = &run[digits..];
    }
    false
}

fn holds_valid_number(digits: &str) -> bool {
    (0..digits.len().saturating_sub(17)).any(|start| ResidentId::parse(&digits[start..start + 18]).is_ok())
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;
    use crate::china::vectors;

    #[test]
    fn accepts_the_valid_test_vectors() {
        for id in vectors::texts("/resident_id/valid", "id") {
            assert_eq!(ResidentId::parse(&id).unwrap().as_str(), id);
            assert_eq!(classify(&id, None), IdNumberClass::Strong);
        }
        for id in vectors::texts("/resident_id/accept_only_in_test_mode", "id") {
            assert!(ResidentId::parse(&id).is_ok());
        }
    }

    #[test]
    fn upgrade_and_normalise_vectors() {
        for pointer in ["/resident_id/upgrade_15_to_18", "/resident_id/normalise"] {
            let (from, to) = (vectors::texts(pointer, "in"), vectors::texts(pointer, "out"));
            for (from, to) in from.iter().zip(to) {
                assert_eq!(ResidentId::parse(from).unwrap().as_str(), to);
            }
        }
        assert_eq!(classify("110105491231002", None), IdNumberClass::Old);
    }

    #[test]
    fn invalid_vectors_name_the_reason() {
        let keywords = [
            ("check_digit", "check"),
            ("date", "date"),
            ("division", "division"),
            ("excel", "spreadsheet"),
            ("length", "length"),
        ];
        for entry in vectors::all()["resident_id"]["invalid"].as_array().unwrap() {
            let (id, reason) = (entry["id"].as_str().unwrap(), entry["reason"].as_str().unwrap());
            // The date and division vectors have arbitrary check digits. Correct them, so that the intended error is reported.
            let mut id = id.to_owned();
            if reason == "date" || reason == "division" {
                let mut chars: [u8; 18] = id.as_bytes().try_into().unwrap();
                chars[17] = check_character(&chars);
                id = String::from_utf8(chars.to_vec()).unwrap();
            }
            let error = ResidentId::parse(&id).unwrap_err();
            let keyword = keywords.iter().find(|(start, _)| reason.starts_with(start)).unwrap().1;
            assert!(error.message.contains(keyword), "{reason}: {error}");
            assert!(!error.to_string().contains(&id[..8]));
            assert_eq!(classify(&id, None), IdNumberClass::Bad);
        }
    }

    #[test]
    fn extracts_birth_date_and_sex_and_flags_a_distant_birth_date() {
        let id = ResidentId::parse("220105198003150042").unwrap();
        assert_eq!((id.birth_date(), id.sex()), (date!(1980 - 03 - 15), "2"));
        assert_eq!(classify("220105198003150042", Some(date!(1981 - 03 - 15))), IdNumberClass::Strong);
        assert_eq!(classify("220105198003150042", Some(date!(1990 - 03 - 15))), IdNumberClass::Odd);
    }

    #[test]
    fn rejects_hostile_text_and_masks_debug_output() {
        for text in ["", "x", "22010519800315004\u{0}", &"2".repeat(100_000), "𝟚𝟚0105198003150042", "-20105198003150042"] {
            assert!(ResidentId::parse(text).is_err());
        }
        assert_eq!(format!("{:?}", ResidentId::parse("220105198003150042").unwrap()), "220105********0042");
    }
    #[test]
    fn detects_identity_numbers_within_keys() {
        for key in ["220105198003150042", "tk-11010519491231002X-1", "110105491231002", "1220105198003150042"] {
            assert!(has_identity_number(key), "{key}");
        }
        for key in ["R1", "220105UD20170703000123", "20170703000001", "0102002017071322028101", ""] {
            assert!(!has_identity_number(key), "{key}");
        }
    }
}
