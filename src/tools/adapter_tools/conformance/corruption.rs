//! Ways to corrupt a field value. Each applies only to a valid value of the matching type.

use serde_json::Value;

use model::china::{date, division, resident_id::ResidentId};

/// A way to make a value invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Corruption {
    CheckDigit,
    Date,
    Division,
    Code,
    Key,
    Number,
}

impl Corruption {
    /// Describes this kind of corruption for a conformance message, such as "a date that does not exist".
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::CheckDigit => "an identity number with a wrong check digit",
            Self::Date => "a date that does not exist",
            Self::Division => "a division that does not exist",
            Self::Code => "a code that is not in any list",
            Self::Key => "a missing key",
            Self::Number => "text instead of a number",
        }
    }

    /// Returns a corrupted version of the valid field value `good`, such as an ID number with a wrong check digit. Returns
    /// `None` if `good` is blank, is neither a string nor a number, or has the wrong format for this corruption.
    pub(super) fn apply(self, good: &Value) -> Option<Value> {
        let text = match good {
            Value::String(text) => text.trim().to_owned(),
            Value::Number(number) => number.to_string(),
            _ => return None,
        };
        if text.is_empty() {
            return None;
        }
        let corrupted = match self {
            Self::CheckDigit => check_digit(&text)?,
            Self::Date => impossible_date(&text)?,
            Self::Division => nonexistent_division(&text)?,
            Self::Code => "#?#".to_owned(),
            Self::Key => return Some(Value::Null),
            Self::Number => number(&text).then(|| "abc".to_owned())?,
        };
        Some(Value::String(corrupted))
    }
}

fn check_digit(text: &str) -> Option<String> {
    let number = ResidentId::parse(text).ok()?;
    if number.upgraded() {
        // A 15-digit ID number has no check digit, so set its birth month to 13 instead.
        let digits = model::china::text::compact_upper(text, 15);
        return Some(format!("{}13{}", digits.get(..8)?, digits.get(10..)?));
    }
    let number = number.as_str();
    let last = match number.chars().last()? {
        'X' => '0',
        digit => char::from_digit((digit.to_digit(10)? + 1) % 10, 10)?,
    };
    Some(format!("{}{last}", &number[..17]))
}

/// Returns the nonexistent date 30 February 2017 in a format like that of `text`, or `None` if `text` is not a valid date or
/// time.
fn impossible_date(text: &str) -> Option<String> {
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    if !(6..=17).contains(&digits) || date::cn_time(text).is_err() && date::cn_date(text).is_err() {
        return None;
    }
    let compact = text.bytes().all(|byte| byte.is_ascii_digit());
    Some(match (compact, digits) {
        (true, 14) => "20170230090000".to_owned(),
        // Any number is a valid Unix timestamp, so use a formatted time instead.
        (true, 10 | 13) | (false, 9..) => "2017-02-30 09:00:00".to_owned(),
        (true, _) => "20170230".to_owned(),
        (false, _) => "2017-02-30".to_owned(),
    })
}

fn nonexistent_division(text: &str) -> Option<String> {
    division::normalise(text).ok()?;
    let six = ["229998", "999999"].into_iter().find(|six| division::normalise(six).is_err())?;
    Some(format!("{six}{}", "0".repeat(text.len().saturating_sub(6))))
}

fn number(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit()) && text.bytes().all(|byte| byte.is_ascii_digit() || b".,-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_corrupted_in_their_own_format() {
        let cases = [
            (Corruption::CheckDigit, json!("220171197001010053"), json!("220171197001010054")),
            (Corruption::CheckDigit, json!("２２０１７１７００１０１００５"), json!("220171701301005")),
            (Corruption::CheckDigit, json!("220171 700101 005"), json!("220171701301005")),
            (Corruption::Date, json!("20170703"), json!("20170230")),
            (Corruption::Date, json!("2017-07-03 09:00:00"), json!("2017-02-30 09:00:00")),
            (Corruption::Division, json!("220105"), json!("229998")),
            (Corruption::Number, json!("12.50"), json!("abc")),
            (Corruption::Number, json!(3), json!("abc")),
            (Corruption::Key, json!("K1"), Value::Null),
        ];
        for (corruption, good, expected) in cases {
            assert_eq!(corruption.apply(&good), Some(expected), "{corruption:?}");
        }
        for (corruption, other) in
            [(Corruption::CheckDigit, "张三"), (Corruption::Date, "220105"), (Corruption::Division, "x"), (Corruption::Key, " ")]
        {
            assert_eq!(corruption.apply(&json!(other)), None, "{corruption:?}");
        }
    }
}
