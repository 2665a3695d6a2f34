//! Parses a single amount as callers send it: a number or a string, under its name or an alias, exact to the fen.

use rust_decimal::Decimal;
use serde_json::{Map, Value};

use super::BAD_AMOUNT;
use errors::Fault;
use model::china::money;

/// Returns whether the value is an empty or whitespace-only string, which exports write for "no value".
pub(super) fn is_blank(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.trim().is_empty())
}

/// Returns whether the value contains a non-zero digit and so may be an amount. Systems write 0 or nothing in unused fields.
pub(super) fn has_figure(value: &Value) -> bool {
    value.to_string().contains(|c: char| c.is_numeric() && c != '0')
}

/// Reads an amount in yuan that may appear in several `inputs` and under either of two `names`, or returns `None` if it is
/// absent. All non-zero values must be equal, and zeros and blanks next to them are ignored. With `negated`, expects a negative
/// amount and returns its absolute value.
pub(super) fn consistent_amount(
    inputs: &[&Map<String, Value>],
    names: [&str; 2],
    pointer: &str,
    negated: bool,
) -> Result<Option<Decimal>, Fault> {
    // The empty name means "no alias". It must not match a column that an export left without a heading.
    let is_name = |name: &&str| !name.is_empty();
    let all = inputs.iter().flat_map(|input| names.into_iter().filter(is_name).filter_map(move |name| input.get(name)));
    let mut all: Vec<&Value> = all.filter(|value| !value.is_null()).collect();
    if !all.iter().copied().all(is_blank) {
        all.retain(|value| !is_blank(value));
    }
    let mut found = None;
    for value in all {
        let this = amount(value, pointer, negated)?;
        match found.filter(|other: &Decimal| !other.is_zero()) {
            None => found = Some(this),
            Some(other) if this.is_zero() || this == other => {}
            Some(_) => {
                let fault = Fault::new(BAD_AMOUNT, "the amount is given twice with different values").at_pointer(pointer);
                return Err(fault.expected("each amount once"));
            }
        }
    }
    Ok(found)
}

/// Parses an amount in yuan from a JSON number or string, exact to the fen (0.01 yuan). With `negated`, requires a negative or
/// zero amount and returns its absolute value. `pointer` names the field in errors.
pub(super) fn amount(value: &Value, pointer: &str, negated: bool) -> Result<Decimal, Fault> {
    let bad = |message: String| Fault::new(BAD_AMOUNT, message).at_pointer(pointer.to_owned());
    let text = match value {
        Value::Number(number) => to_decimal_string(number),
        // XML has only strings, and its writers print floats as JSON writers do: `1234.5600000000002`, `1.0E7`.
        Value::String(text) if money::yuan(text).is_err() => {
            text.trim().parse::<serde_json::Number>().map_or_else(|_| text.clone(), |number| to_decimal_string(&number))
        }
        Value::String(text) => text.clone(),
        _ => {
            return Err(
                bad("the amount is neither a number nor a string".to_owned()).expected("an amount in yuan, such as 3000.20")
            );
        }
    };
    let yuan = money::yuan(&text).map_err(|rejection| bad(rejection.message.into_owned()).expected(rejection.expected))?;
    let amount: Decimal = yuan.parse().map_err(|_| bad("the amount is not a decimal number".to_owned()))?;
    if !negated {
        return Ok(amount);
    }
    if amount.is_sign_positive() && !amount.is_zero() {
        return Err(bad("a reversal must have the negated amounts of the original".to_owned()).expected("0 or less"));
    }
    Ok(amount.abs())
}

/// Formats a number without an exponent, and removes floating-point noise such as 0.30000000000000004 for 0.30.
pub(super) fn to_decimal_string(number: &serde_json::Number) -> String {
    let text = number.to_string();
    let Ok(exact) = text.parse::<Decimal>().or_else(|_| Decimal::from_scientific(&text)) else { return text };
    let fen = exact.round_dp(2);
    if (exact - fen).abs() < Decimal::new(1, 6) { fen.to_string() } else { exact.to_string() }
}
