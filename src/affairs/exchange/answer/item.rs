//! What is no account: vehicles, houses, shares, incomes, as departments answer.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fields::{Fields, says_nothing};
use base::{
    clock,
    domain::text::{as_seen, nfkc},
    error::Fault,
    sha::sha256,
};

const FIELDS: [&str; 5] = ["kind", "name", "number", "value", "since"];

/// Kinds that are a sum of money; of the others there may be one.
pub const MONEY: [&str; 8] = ["DEPOSIT", "WEALTH", "SECURITY", "INSURANCE", "FUND", "PENSION", "TAX", "WAGE"];
/// The kind that says of somebody that he is dead.
pub const DEATH: &str = "DEATH";

/// One thing of an answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// A code of `query_kind`.
    pub kind: String,
    /// What it is: 小型轿车.
    pub name: String,
    /// The last four characters of a plate, deed or registration.
    pub number_tail4: String,
    /// A byte of the hash of the number, where that came whole: the numbers of flats often end alike.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number_mark: Option<u8>,
    /// In yuan; of an income what comes in a month.
    pub value: Option<String>,
    /// Since when it is the person's.
    pub since: Option<String>,
}

/// Whether an element of an answer is one, and no account.
pub(super) fn is_one(value: &Value, own: &[String]) -> bool {
    let says = |name: &str| value.get(name).is_some_and(|said| !says_nothing(said));
    // One class for both writes an empty `kind` into accounts too.
    let is_named = says("kind") || (value.get("kind").is_some() && says("value"));
    is_named || !own.iter().any(|kind| kind == "DEPOSIT" || kind == "WEALTH")
}

/// `own` are the kinds that the provider answers.
pub(super) fn item(value: &Value, at: usize, own: &[String]) -> Result<Item, Fault> {
    let fields = Fields::of(value, format!("/answers/{at}"), &FIELDS)?;
    let kind = match (fields.code("kind", "query_kind")?, own) {
        (Some(kind), own) if own.contains(&kind) => kind,
        (None, [only]) => only.clone(),
        _ => return Err(fields.wrong("kind", format!("one of {}", own.join(", ")))),
    };
    let (name, value, since) = (fields.text("name")?, fields.amount("value")?, fields.text("since")?);
    if MONEY.contains(&kind.as_str()) && value.is_none() {
        return Err(fields.wrong("value", "an amount in yuan, 0.00 if there is nothing"));
    }
    if !MONEY.contains(&kind.as_str()) && kind != DEATH && name.is_none() {
        return Err(fields.wrong("name", "what it is"));
    }
    if since.is_some_and(|day| clock::parse_day(day).is_none()) {
        return Err(fields.wrong("since", "a day like 2017-07-03"));
    }
    let number = as_seen(fields.text("number")?.unwrap_or_default());
    let tail: Vec<char> = number.chars().rev().take(4).collect();
    Ok(Item {
        kind,
        name: name.unwrap_or_default().to_owned(),
        number_tail4: tail.into_iter().rev().collect(),
        number_mark: mark(&number),
        value,
        since: since.map(str::to_owned),
    })
}

/// Of a number that is neither cut nor masked, by its letters and digits alone: 吉A·12345 is 吉A12345.
fn mark(number: &str) -> Option<u8> {
    let whole: String = nfkc(number).chars().filter(char::is_ascii_alphanumeric).collect();
    let is_masked = number.contains(['*', '＊', '…']) || whole.contains("XX");
    (whole.len() > 5 && !is_masked).then(|| sha256(whole.to_ascii_uppercase().as_bytes())[0])
}

#[cfg(test)]
mod tests {
    use super::mark;

    #[test]
    fn a_whole_number_has_one_mark_however_it_is_spelt() {
        assert_eq!([mark("吉A·18888"), mark("吉ａ 18888")], [mark("吉A18888"); 2]);
        assert_ne!(mark("吉A18888"), mark("吉B68888"));
        assert_eq!([mark("8888"), mark("吉A**8888"), mark("")], [None; 3]);
    }
}
