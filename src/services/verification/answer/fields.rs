//! Strict access to the fields of a JSON object in a provider's answer. Unknown fields and ambiguous values are rejected with
//! a JSON pointer.

use serde_json::{Map, Value};

use crate::BAD_ANSWER;
use errors::Fault;
use model::china::{codes::CodeLists, money, text};

/// Maximum length of a field name shown in an error pointer. Anything unlike a field name is masked, because it may be
/// personal data.
const MAX_NAME_LEN: usize = 40;
/// Maximum number of characters of an amount that are examined.
const MAX_AMOUNT_CHARS: usize = 40;

/// A JSON object from a provider's answer, with its location for error messages.
pub(super) struct AnswerFields<'a> {
    /// JSON pointer of the object.
    at: String,
    members: &'a Map<String, Value>,
}

/// Builds the `BAD_ANSWER` error for an invalid value at the JSON pointer `pointer` of a provider's answer.
pub(super) fn invalid_answer(pointer: String, expected: impl Into<String>) -> Fault {
    Fault::new(BAD_ANSWER, "the answer is invalid").at_pointer(pointer).expected(expected)
}

impl<'a> AnswerFields<'a> {
    /// Wraps the JSON object `value`, which is at the JSON pointer `at` of a provider's answer. Rejects fields that are not in
    /// `known`, unless they are empty.
    pub fn of(value: &'a Value, at: String, known: &[&str]) -> Result<Self, Fault> {
        let Some(members) = value.as_object() else { return Err(invalid_answer(at, "one object")) };
        let unknown = members.iter().find(|(name, value)| !known.contains(&name.as_str()) && !is_empty_value(value));
        match unknown {
            Some((name, _)) => Err(invalid_answer(format!("{at}/{}", shown(name)), format!("only {}", known.join(", ")))),
            None => Ok(Self { at, members }),
        }
    }

    pub fn invalid(&self, name: &str, expected: impl Into<String>) -> Fault {
        invalid_answer(format!("{}/{name}", self.at), expected)
    }

    pub fn get(&self, name: &str) -> &'a Value {
        self.members.get(name).unwrap_or(&Value::Null)
    }

    /// Returns a string field without surrounding whitespace and invisible characters. An empty string becomes `None`.
    pub fn text(&self, name: &str) -> Result<Option<&'a str>, Fault> {
        match self.get(name) {
            Value::Null => Ok(None),
            Value::String(text) => {
                let bare = text.trim_matches(|c: char| c.is_whitespace() || text::is_non_printing(c));
                Ok(Some(bare).filter(|bare| !bare.is_empty()))
            }
            _ => Err(self.invalid(name, "one string")),
        }
    }

    pub fn required_text(&self, name: &str, expected: &str) -> Result<String, Fault> {
        self.text(name)?.map(str::to_owned).ok_or_else(|| self.invalid(name, expected))
    }

    pub fn list(&self, name: &str) -> Result<&'a [Value], Fault> {
        match self.get(name) {
            Value::Null => Ok(&[]),
            Value::Array(list) => Ok(list),
            _ => Err(self.invalid(name, "a list")),
        }
    }

    /// Returns the code that the field `name` has in the code list `list`, or `None` if the field is empty. Accepts the code,
    /// name or an alias, and treats `01` as `1`. Other values are errors.
    pub fn code(&self, name: &str, list: &str) -> Result<Option<String>, Fault> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let list = CodeLists::embedded().get(list);
        let found = list.and_then(|list| list.find(text).or_else(|| list.find(text.strip_prefix('0')?)));
        let expected = || list.map(|list| list.not_found_error().expected.into_owned()).unwrap_or_default();
        found.map(|entry| Some(entry.code.clone())).ok_or_else(|| self.invalid(name, expected()))
    }

    /// Parses the field `name` as an amount in yuan with two decimals. Returns `None` if it is empty, and an error if it is
    /// invalid or ambiguous.
    pub fn amount(&self, name: &str) -> Result<Option<String>, Fault> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let read = if is_ambiguous_amount(text) { None } else { money::yuan(text).ok() };
        read.map(Some).ok_or_else(|| self.invalid(name, "an amount like 1200.50"))
    }

    /// Parses a boolean field in the spellings used by JSON, XML and bank files, such as `1`, `Y` and 是. A missing or empty
    /// field is false.
    pub fn flag(&self, name: &str) -> Result<bool, Fault> {
        if let Value::Bool(flag) = self.get(name) {
            return Ok(*flag);
        }
        match text::compact_upper(self.text(name)?.unwrap_or_default(), 8).as_str() {
            "1" | "TRUE" | "Y" | "是" => Ok(true),
            "" | "0" | "FALSE" | "N" | "否" => Ok(false),
            _ => Err(self.invalid(name, "true or false")),
        }
    }
}

pub(super) fn is_empty_value(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.trim().is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

fn shown(name: &str) -> &str {
    let plain = name.len() <= MAX_NAME_LEN
        && name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    if plain { name } else { "*" }
}

/// Returns whether an amount is ambiguous. `1.200` may mean 1200 or 1.20 yuan, while `1200.500` and `0.500` are unambiguous.
/// Mainframes write zero-padded fen without a point, so `000120050` is probably not yuan.
fn is_ambiguous_amount(amount: &str) -> bool {
    let digits = text::compact_upper(amount, MAX_AMOUNT_CHARS);
    let digits = digits.trim_matches(|c: char| matches!(c, '-' | '+' | '¥' | '￥' | '元'));
    let Some((whole, rest)) = digits.split_once('.') else {
        return digits.starts_with('0') && digits.parse::<u128>().is_ok_and(|number| number > 0);
    };
    rest.len() == 3 && !rest.contains('E') && (1..=3).contains(&whole.len()) && !whole.starts_with('0')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The `0E7` after the point is not three decimals.
    #[test]
    fn a_java_double_is_not_ambiguous() {
        assert!(is_ambiguous_amount("1.200") && !is_ambiguous_amount("1.0E7"));
    }

    /// 1,200.50 yuan written in fen must not be read as 120,050 yuan.
    #[test]
    fn a_zero_padded_amount_needs_a_decimal_point() {
        assert!(["000000000000120050", "+0120050", "-0500"].into_iter().all(is_ambiguous_amount));
        assert!(!["000000000001200.50", "000000000000000000", "0", "0E-8", "1200"].into_iter().any(is_ambiguous_amount));
    }
}
