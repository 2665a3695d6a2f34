//! Number parsing for strict JSON. Accepts only numbers that round-trip exactly.

use serde_json::{Number, Value};

/// Returns the length in bytes of the JSON number (RFC 8259) at the start of `bytes`, or 0 if they do not start with a valid
/// number.
pub(super) fn length(bytes: &[u8]) -> usize {
    let digits = |from: usize| bytes[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
    let mut offset = usize::from(bytes.first() == Some(&b'-'));
    let whole = digits(offset);
    if whole == 0 || (whole > 1 && bytes[offset] == b'0') {
        return 0;
    }
    offset += whole;
    if bytes.get(offset) == Some(&b'.') {
        let fraction = digits(offset + 1);
        if fraction == 0 {
            return 0;
        }
        offset += 1 + fraction;
    }
    if let Some(b'e' | b'E') = bytes.get(offset) {
        let sign = usize::from(matches!(bytes.get(offset + 1), Some(b'+' | b'-')));
        let exponent = if offset + 1 + sign <= bytes.len() { digits(offset + 1 + sign) } else { 0 };
        if exponent == 0 {
            return 0;
        }
        offset += 1 + sign + exponent;
    }
    offset
}

/// Parses a JSON number as `i64` or `f64`, or returns `None` if that would lose digits. An integer must fit 64 bits. For a
/// float, its shortest decimal form must equal the input.
pub(super) fn exact(text: &str) -> Option<Value> {
    if !text.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E')) {
        return text.parse::<i64>().ok().map(Value::from);
    }
    let float = text.parse::<f64>().ok().filter(|float| float.is_finite())?;
    let number = Number::from_f64(float)?;
    // Near a power of two, one `f64` can have two shortest decimals, and libraries differ. For 2^-44, the standard library
    // and serde_json disagree between 5.684341886080802e-14 and …801e-14.
    let input = normal(text)?;
    let same = normal(&format!("{float:e}"))? == input || normal(&number.to_string())? == input;
    same.then_some(Value::Number(number))
}

/// Splits a JSON number into its significant digits, without sign or leading and trailing zeros, and the power of ten of the
/// last digit. Returns `None` if the exponent overflows.
fn normal(text: &str) -> Option<(String, i64)> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let mut digits: String = format!("{}{fraction}", whole.trim_start_matches('-'));
    // The exponent is untrusted input and may overflow.
    let power = exponent.parse::<i64>().ok()?.checked_sub(i64::try_from(fraction.len()).ok()?)?;
    let significant = digits.trim_end_matches('0').len();
    let power = power.checked_add(i64::try_from(digits.len() - significant).ok()?)?;
    digits.truncate(significant);
    let digits = digits.trim_start_matches('0').to_owned();
    if digits.is_empty() { Some((digits, 0)) } else { Some((digits, power)) }
}
