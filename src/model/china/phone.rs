//! Mobile numbers of mainland China.

use super::{InvalidValue, text};
use errors::Code;

/// A mobile number has a wrong form.
pub const MOBILE: Code = Code::new(3105);

/// Validates and normalises a mobile number: eleven digits that start with 13 to 19. Removes the country code `+86` and
/// separators.
pub fn mobile(value: &str) -> Result<String, InvalidValue> {
    let mut digits = text::compact_upper(text::without_apostrophe(value), 24);
    digits.retain(|c| !matches!(c, '-' | '(' | ')'));
    let number = digits.strip_prefix("+86").or_else(|| digits.strip_prefix("0086")).unwrap_or(&digits);
    let is_valid = number.len() == 11
        && number.bytes().all(|c| c.is_ascii_digit())
        && number.starts_with('1')
        && number.as_bytes()[1] >= b'3';
    if is_valid {
        Ok(number.to_owned())
    } else {
        Err(InvalidValue::new(MOBILE, "the mobile number has an invalid format", "11 digits beginning with 13 to 19"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalises_mobile_numbers() {
        for text in ["13844012345", "+86 138-4401-2345", "１３８４４０１２３４５", "008613844012345"] {
            assert_eq!(mobile(text).unwrap(), "13844012345");
        }
        for text in ["", "0431-88881234", "1384401234", "12044012345", "138440123456", "1384401234x"] {
            assert!(mobile(text).is_err(), "{text}");
        }
    }
}
