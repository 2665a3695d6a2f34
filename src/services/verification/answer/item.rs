//! Answer entries other than bank accounts, as government departments report them: vehicles, houses, shares and incomes.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fields::{AnswerFields, is_empty_value};
use crypto::sha::sha256;
use errors::Fault;
use model::{
    china::text::{nfkc, visible_text},
    clock,
};

const FIELDS: [&str; 5] = ["kind", "name", "number", "value", "since"];

/// Kinds that must have an amount. For other kinds the amount is optional.
pub const MONEY: [&str; 8] = ["DEPOSIT", "WEALTH", "SECURITY", "INSURANCE", "FUND", "PENSION", "TAX", "WAGE"];
/// The kind that reports a person's death.
pub const DEATH: &str = "DEATH";

/// An entry of an answer that is not a bank account, such as a vehicle or an income.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssetItem {
    /// A code of `query_kind`.
    pub kind: String,
    /// A description, such as 小型轿车 (passenger car).
    pub name: String,
    /// The last four characters of a plate, deed or registration.
    pub number_tail4: String,
    /// One byte of the hash of the full number, if it was sent. It distinguishes numbers that end alike, as those of flats
    /// often do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number_mark: Option<u8>,
    /// Value in yuan. For an income, the monthly amount.
    pub value: Option<String>,
    /// The date since which the person has owned it.
    pub since: Option<String>,
}

/// Returns whether an element of a provider's answer is an [`AssetItem`], such as a vehicle, and not a bank account. It is an
/// item if it names a `kind`, has an empty `kind` with a `value`, or if `provider_kinds` includes neither deposits nor wealth
/// products.
pub(super) fn is_item(value: &Value, provider_kinds: &[String]) -> bool {
    let has_value = |name: &str| value.get(name).is_some_and(|field| !is_empty_value(field));
    // Providers that use one class for both also write an empty `kind` into accounts.
    let is_named = has_value("kind") || (value.get("kind").is_some() && has_value("value"));
    is_named || !provider_kinds.iter().any(|kind| kind == "DEPOSIT" || kind == "WEALTH")
}

/// Parses and validates an asset other than a bank account, such as a vehicle, at index `at` of a provider's answer. Its `kind`
/// must be in `provider_kinds`, and may be omitted if that list has only one kind. Only the last four characters and a
/// fingerprint of its number are kept.
pub(super) fn parse_item(value: &Value, at: usize, provider_kinds: &[String]) -> Result<AssetItem, Fault> {
    let fields = AnswerFields::of(value, format!("/answers/{at}"), &FIELDS)?;
    let kind = match (fields.code("kind", "query_kind")?, provider_kinds) {
        (Some(kind), provider_kinds) if provider_kinds.contains(&kind) => kind,
        (None, [only]) => only.clone(),
        _ => return Err(fields.invalid("kind", format!("one of {}", provider_kinds.join(", ")))),
    };
    let (name, value, since) = (fields.text("name")?, fields.amount("value")?, fields.text("since")?);
    if MONEY.contains(&kind.as_str()) && value.is_none() {
        return Err(fields.invalid("value", "an amount in yuan, 0.00 if there is nothing"));
    }
    if !MONEY.contains(&kind.as_str()) && kind != DEATH && name.is_none() {
        return Err(fields.invalid("name", "a description"));
    }
    if since.is_some_and(|day| clock::parse_day(day).is_none()) {
        return Err(fields.invalid("since", "a day like 2017-07-03"));
    }
    let number = visible_text(fields.text("number")?.unwrap_or_default());
    let tail: Vec<char> = number.chars().rev().take(4).collect();
    Ok(AssetItem {
        kind,
        name: name.unwrap_or_default().to_owned(),
        number_tail4: tail.into_iter().rev().collect(),
        number_mark: number_fingerprint(&number),
        value,
        since: since.map(str::to_owned),
    })
}

/// Returns one byte of the hash of an asset's number, such as a licence plate, or `None` if the number is truncated or masked.
/// Only letters and digits count, so 吉A·12345 equals 吉A12345.
fn number_fingerprint(number: &str) -> Option<u8> {
    let whole: String = nfkc(number).chars().filter(char::is_ascii_alphanumeric).collect();
    let is_masked = number.contains(['*', '＊', '…']) || whole.contains("XX");
    (whole.len() > 5 && !is_masked).then(|| sha256(whole.to_ascii_uppercase().as_bytes())[0])
}

#[cfg(test)]
mod tests {
    use super::number_fingerprint;

    #[test]
    fn a_number_has_one_fingerprint_in_any_spelling() {
        assert_eq!([number_fingerprint("吉A·18888"), number_fingerprint("吉ａ 18888")], [number_fingerprint("吉A18888"); 2]);
        assert_ne!(number_fingerprint("吉A18888"), number_fingerprint("吉B68888"));
        assert_eq!([number_fingerprint("8888"), number_fingerprint("吉A**8888"), number_fingerprint("")], [None; 3]);
    }
}
