//! Checks that an answer's totals and dates are consistent with its accounts. An answer is rejected only if the inconsistency
//! could lead to a wrong verdict.

use rust_decimal::Decimal;
use serde_json::Value;
use time::Date;

use super::{
    Account, Answer,
    fields::{AnswerFields, invalid_answer, is_empty_value},
    item::{AssetItem, DEATH, MONEY},
    parse::{is_asked, whole_number},
};
use errors::Fault;
use model::{
    china::{date, workday::is_workday},
    clock,
};

/// Field names of the totals. `KINDS` has the matching query kinds.
const TOTALS: [&str; 2] = ["deposit_total", "wealth_total"];
const KINDS: [&str; 2] = ["DEPOSIT", "WEALTH"];
/// The other kinds that a verdict adds up.
const SUMMED: [&str; 2] = ["SECURITY", "INSURANCE"];

/// Rejects an answer that lists a current account twice with the same full number, currency and positive balance, because it
/// would be counted twice. Identical time deposits or products under one card are common, as are equal last digits, so they
/// pass. `accounts` carry their indexes in the raw array `list`.
pub(super) fn reject_duplicate_accounts(list: &[Value], accounts: &[(usize, Account)]) -> Result<(), Fault> {
    let mut seen = Vec::new();
    for (at, account) in accounts {
        let number = list[*at]["account_no"].as_str().and_then(whole_number);
        let has_money = account.balance.as_ref().is_some_and(|balance| balance != "0.00" && !balance.starts_with('-'));
        if number.is_some() && has_money && matches!(account.account_type.as_str(), "" | "1") {
            let this = (number, &account.currency, &account.balance);
            if seen.contains(&this) {
                return Err(invalid_answer(format!("/answers/{at}/account_no"), "each current account once"));
            }
            seen.push(this);
        }
    }
    Ok(())
}

fn stated(totals: &Value) -> Result<[Option<Decimal>; 2], Fault> {
    if totals.is_null() {
        return Ok([None, None]);
    }
    let fields = AnswerFields::of(totals, "/totals".to_owned(), &TOTALS)?;
    Ok([fields.amount(TOTALS[0])?, fields.amount(TOTALS[1])?].map(|text| text?.parse().ok()))
}

/// Splits the accounts' non-zero amounts by currency. Returns the list of yuan amounts, and an upper bound in yuan for the sum
/// of the foreign amounts (`None` if there are none). The whole result is `None` if a foreign amount has no upper bound.
fn amounts(accounts: &[Account]) -> Option<(Vec<Decimal>, Option<Decimal>)> {
    let (mut yuan, mut foreign) = (Vec::new(), None);
    for account in accounts {
        let amounts = account.amounts().filter(|amount| !amount.is_zero());
        if account.currency == super::yuan() {
            yuan.extend(amounts);
            continue;
        }
        for amount in amounts {
            *foreign.get_or_insert_default() += super::max_value_in_yuan(&account.currency, amount.max(Decimal::ZERO))?;
        }
    }
    Some((yuan, foreign))
}

fn worth(item: &AssetItem) -> Option<Decimal> {
    item.value.as_ref()?.parse().ok()
}

/// Checks that an answer's deposit total plus its wealth total equals the sum of its accounts. That sum may include or omit
/// overdrafts, and the products in `items`. With foreign currency the exact sum is unknown, so only an upper bound is checked.
/// Passes if either total is missing.
pub(super) fn totals(totals: &Value, accounts: &[Account], items: &[AssetItem]) -> Result<(), Fault> {
    let ([Some(deposit), Some(wealth)], Some((amounts, foreign))) = (stated(totals)?, amounts(accounts)) else { return Ok(()) };
    let found: Decimal = amounts.iter().copied().sum();
    let held: Decimal = amounts.into_iter().filter(Decimal::is_sign_positive).sum();
    let named: Decimal = items.iter().filter(|item| KINDS.contains(&item.kind.as_str())).filter_map(worth).sum();
    let is_possible = foreign.is_some_and(|foreign| deposit + wealth <= held + named + foreign);
    if is_possible || [found, found + named, held, held + named].contains(&(deposit + wealth)) {
        return Ok(());
    }
    Err(invalid_answer("/totals/deposit_total".to_owned(), "both totals together as the accounts have it"))
}

/// If an answer gives only one of the deposit and wealth totals, checks that this total does not exceed the sum of the listed
/// amounts. A larger total would mean that money is missing from the list.
///
/// Partial answers are exempt, and so is a bank's total for a kind outside the requested `kinds`. A provider counts as a bank
/// if `provider_kinds`, the kinds that it answers, includes deposits or wealth products.
pub(super) fn check_single_total(totals: &Value, answer: &Answer, kinds: &Value, provider_kinds: &[String]) -> Result<(), Fault> {
    let (at, total) = match stated(totals)? {
        [Some(total), None] => (0, total),
        [None, Some(total)] => (1, total),
        _ => return Ok(()),
    };
    let Some((amounts, foreign)) = amounts(&answer.answers) else { return Ok(()) };
    let found: Decimal = amounts.into_iter().chain(answer.items.iter().filter_map(worth)).filter(Decimal::is_sign_positive).sum();
    let is_bank = provider_kinds.iter().any(|kind| KINDS.contains(&kind.as_str()));
    if total <= found + foreign.unwrap_or_default() || answer.outcome == "PARTIAL" || (is_bank && !is_asked(kinds, KINDS[at])) {
        return Ok(());
    }
    Err(invalid_answer(format!("/totals/{}", TOTALS[at]), "no more than the accounts have"))
}

/// Checks that an answer's balance date `given`, if it has one, is the `requested` day of the query. If banks were closed that
/// day, dates back to the last working day are accepted.
pub(super) fn check_balance_date(given: &Value, answer: &Answer, requested: &str) -> Result<(), Fault> {
    let is_summed = |item: &AssetItem| KINDS.contains(&item.kind.as_str()) || SUMMED.contains(&item.kind.as_str());
    let has_balances = !answer.answers.is_empty() || answer.items.iter().any(is_summed);
    let Some(requested) = date::cn_date(requested).ok().filter(|_| has_balances && !is_empty_value(given)) else { return Ok(()) };
    let given =
        parse_json_date(given).ok_or_else(|| invalid_answer("/as_of".to_owned(), "the day of the query, like 2017-06-30"))?;
    let mut between = std::iter::successors(given.next_day(), |day| day.next_day()).take_while(|day| *day <= requested);
    if given > requested || between.any(is_workday) {
        return Err(invalid_answer("/as_of".to_owned(), "the day of the query"));
    }
    Ok(())
}

/// Parses a date from a string or from the forms that Java libraries write: milliseconds, or a year, month and day array.
fn parse_json_date(value: &Value) -> Option<Date> {
    let text = match value {
        Value::String(text) => text.clone(),
        Value::Array(parts) => parts.iter().take(3).map(Value::to_string).collect::<Vec<_>>().join("-"),
        other => other.to_string(),
    };
    date::cn_date(&text).or_else(|_| date::cn_time(&text).map(date::day_of)).ok()
}

/// Rejects an answer that lists an asset acquired after the `requested` day, which would otherwise count as owned on that day.
/// Deaths and zero balances are exempt. `list` is the answer's raw array, used to locate the error.
pub(super) fn check_ownership_dates(list: &Value, answer: &Answer, requested: &str) -> Result<(), Fault> {
    let Ok(requested) = date::cn_date(requested) else { return Ok(()) };
    let is_empty = |item: &AssetItem| MONEY.contains(&item.kind.as_str()) && worth(item) == Some(Decimal::ZERO);
    let mut days =
        answer.items.iter().filter(|item| item.kind != DEATH && !is_empty(item)).filter_map(|item| item.since.as_deref());
    let Some(late) = days.find(|since| clock::parse_day(since).is_some_and(|since| since > requested)) else { return Ok(()) };
    let at = list.as_array().into_iter().flatten().position(|one| one["since"].as_str().map(str::trim) == Some(late));
    Err(invalid_answer(format!("/answers/{}/since", at.unwrap_or_default()), "only what was owned on the day of the query"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::parse::read;

    fn found(accounts: &Value, totals: &Value) -> Result<Answer, Fault> {
        let subject = json!({ "name": "王建国", "id_number": "220171197001010053" });
        let raw = json!({ "query_no": "Q-1", "subject": subject, "outcome": "FOUND", "answers": accounts, "totals": totals });
        let provider_kinds = KINDS.map(str::to_owned);
        read(&raw, &provider_kinds)
            .and_then(|answer| check_single_total(totals, &answer, &json!(KINDS), &provider_kinds).map(|()| answer))
    }

    /// A tiny or empty foreign account must not let any total pass, or an omitted account would go unnoticed.
    #[test]
    fn foreign_currency_explains_a_total_only_up_to_its_maximum_value() {
        for (currency, balance, total, is_accepted) in [
            ("USD", "0.00", "1200.50", true),
            ("USD", "0.00", "91200.50", false),
            ("USD", "1.00", "1207.60", true),
            ("USD", "1.00", "91200.50", false),
            ("USD", "-9.00", "1136.60", true),
            ("XAU", "1.00", "91200.50", true),
        ] {
            let accounts = json!([{ "balance": "1200.50" }, { "currency": currency, "balance": balance }]);
            for totals in [json!({ "deposit_total": total }), json!({ "deposit_total": total, "wealth_total": "0.00" })] {
                assert_eq!(found(&accounts, &totals).is_ok(), is_accepted, "{accounts} {totals}");
            }
        }
    }

    /// Ignoring an unparsed date would let old balances decide the verdict.
    #[test]
    fn parses_or_rejects_the_balance_date() {
        let answer = found(&json!([{ "balance": "1200.50" }]), &Value::Null).unwrap();
        let spellings = [json!("2017-06-30"), json!(20_170_630), json!([2017, 6, 30]), json!(1_498_752_000_000_i64)];
        for value in spellings {
            assert!(check_balance_date(&value, &answer, "2017-06-30").is_ok(), "{value}");
            assert!(check_balance_date(&value, &answer, "2017-12-29").is_err(), "{value}");
        }
        assert!(check_balance_date(&json!("last summer"), &answer, "2017-06-30").is_err());
        assert!([Value::Null, json!(" ")].iter().all(|said| check_balance_date(said, &answer, "2017-06-30").is_ok()));
    }
}
