//! Validates the structured numbers of disability certificates and marriage certificates.

use super::{InvalidValue, division, resident_id::ResidentId, text};
use errors::Code;

/// The number of a disability or marriage certificate has a wrong form.
pub const CERTIFICATE: Code = Code::new(3104);

/// A parsed disability certificate number.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disability {
    /// The whole number, 20 or 22 characters.
    pub number: String,
    pub holder: ResidentId,
    /// Category 1 to 7 (GB/T 26341): visual, hearing, speech, physical, intellectual, mental, multiple.
    pub category: char,
    /// Grade 1 (most severe) to 4.
    pub grade: char,
    /// The reissue count: the digit after `B`.
    pub reissue: Option<char>,
}

/// Parses a disability certificate number: ID number, category and grade, then `B` and a digit if it was reissued.
pub fn disability(value: &str) -> Result<Disability, InvalidValue> {
    let invalid = |message| {
        InvalidValue::new(CERTIFICATE, message, "an identity number, category 1-7, grade 1-4, and `B` with a digit if reissued")
    };
    let number = text::compact_upper(text::without_apostrophe(value), 22);
    if !number.is_ascii() || !matches!(number.len(), 20 | 22) {
        return Err(invalid("the number of the disability certificate has a wrong length"));
    }
    let holder = ResidentId::parse(&number[..18])
        .map_err(|_| invalid("the disability certificate begins with an invalid identity number"))?;
    let bytes = number.as_bytes();
    let (category, grade) = (char::from(bytes[18]), char::from(bytes[19]));
    let reissue = bytes.get(21).copied().map(char::from);
    let is_valid_reissue = number.len() == 20 || (bytes[20] == b'B' && bytes[21].is_ascii_digit());
    if !('1'..='7').contains(&category) || !('1'..='4').contains(&grade) || !is_valid_reissue {
        return Err(invalid("the disability certificate has an invalid category, grade or reissue mark"));
    }
    Ok(Disability { number, holder, category, grade, reissue })
}

/// Validates and normalises a certificate number such as `J220105-2017-000123`: `J` for marriage or `L` for divorce (preceded
/// by `B` if reissued), division, year and serial number.
pub fn marriage(value: &str) -> Result<String, InvalidValue> {
    let invalid = |message| {
        InvalidValue::new(CERTIFICATE, message, "`J`, `L`, `BJ` or `BL`, six digits division, `-`, year, `-`, six digits")
    };
    let number = text::compact_upper(text::without_apostrophe(value), 21);
    let rest = ["BJ", "BL", "J", "L"].iter().find_map(|prefix| number.strip_prefix(prefix)).unwrap_or_default();
    let parts: Vec<&str> = rest.split('-').collect();
    let &[division_code, year, serial] = parts.as_slice() else {
        return Err(invalid("the certificate number has an invalid format"));
    };
    let digits = |part: &str, length| part.len() == length && part.bytes().all(|c| c.is_ascii_digit());
    if !digits(division_code, 6) || !digits(year, 4) || !digits(serial, 6) {
        return Err(invalid("the certificate number has an invalid format"));
    }
    if !division::is_issuing_place(division_code) {
        return Err(invalid("the division of the certificate number never existed"));
    }
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::china::vectors;

    #[test]
    fn matches_the_test_vectors() {
        for number in vectors::texts("/disability_certificate/valid", "") {
            assert_eq!(disability(&number).unwrap().number, number);
        }
        for number in vectors::texts("/marriage_certificate/valid", "") {
            assert_eq!(marriage(&number).unwrap(), number);
        }
    }

    #[test]
    fn parses_the_parts_of_a_disability_certificate() {
        let certificate = disability("22010519800315004243b1").unwrap();
        assert_eq!((certificate.category, certificate.grade, certificate.reissue), ('4', '3', Some('1')));
        for bad in [
            "22010519800315004283",
            "22010519800315004245",
            "22010519800315004143",
            "22010519800315004243C1",
            "2201051980031500424",
        ] {
            assert!(disability(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn rejects_malformed_marriage_certificate_numbers() {
        for bad in ["", "J220105", "K220105-2017-000123", "J990105-2017-000123", "J220105-17-000123", "J220105-2017-00012吉"] {
            assert!(marriage(bad).is_err(), "{bad}");
        }
    }
}
