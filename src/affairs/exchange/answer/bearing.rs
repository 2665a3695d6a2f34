//! What an answer says beside its accounts must bear them out. It is refused only where a verdict from the accounts could be wrong.

use rust_decimal::Decimal;
use serde_json::Value;

use super::{
    Account, Answer,
    fields::{Fields, wrong},
    item::{DEATH, Item, MONEY},
    read::is_asked,
};
use base::{
    clock,
    domain::{codes::CodeLists, date, text::compact_upper, workday::is_workday},
    error::Fault,
};

/// The totals, and their kinds.
const TOTALS: [&str; 2] = ["deposit_total", "wealth_total"];
const KINDS: [&str; 2] = ["DEPOSIT", "WEALTH"];
/// What else a verdict sums.
const SUMMED: [&str; 2] = ["SECURITY", "INSURANCE"];

/// States of a query that say that nobody has looked.
const UNDONE: [&str; 4] = ["REFUSED", "FAILED", "EXPIRED", "CANCELLED"];
/// The same in the words of banks' own systems.
const BROKEN: [&str; 10] = ["ERROR", "FAIL", "FAILED", "FAILURE", "TIMEOUT", "REJECTED", "错误", "异常", "超时", "失败"];
/// What may stand before such a word. Not just anything: 无异常 and `NO_ERROR` say the opposite.
const WHAT: [&str; 10] = ["", "SYSTEM", "QUERY", "REQUEST", "系统", "查询", "请求", "处理", "交易", "连接"];
/// Fewest digits of a whole account number.
const WHOLE: usize = 10;

/// What a search that failed has found is not all that there is.
pub(super) fn status(status: &Value, outcome: &str) -> Result<(), Fault> {
    if matches!(outcome, "NONE" | "FOUND") && is_undone(status) {
        return Err(wrong("/status".to_owned(), "ANSWERED, or the outcome PARTIAL"));
    }
    Ok(())
}

/// A status may have a form of the bank's own: every text in it counts.
fn is_undone(status: &Value) -> bool {
    match status {
        Value::String(said) => {
            let known = CodeLists::embedded().get("query_status").and_then(|list| list.find(said.trim()));
            let plain = compact_upper(said, 32).replace(['_', '-'], "");
            WHAT.iter().filter_map(|what| plain.strip_prefix(*what)).any(|word| BROKEN.contains(&word))
                || known.is_some_and(|state| UNDONE.contains(&state.code.as_str()))
        }
        Value::Array(list) => list.iter().any(is_undone),
        Value::Object(members) => members.values().any(is_undone),
        _ => false,
    }
}

/// A current account that is listed twice would count twice. Equal time deposits and products under one card are common, and so are
/// equal ends of numbers. `accounts` have their places in `list`.
pub(super) fn once(list: &[Value], accounts: &[(usize, Account)]) -> Result<(), Fault> {
    let mut seen = Vec::new();
    for (at, account) in accounts {
        let number = list[*at]["account_no"].as_str().unwrap_or_default().replace([' ', '-'], "");
        let is_whole = number.len() >= WHOLE && number.bytes().all(|byte| byte.is_ascii_digit());
        let has_money = account.balance.as_ref().is_some_and(|balance| balance != "0.00" && !balance.starts_with('-'));
        if is_whole && has_money && matches!(account.account_type.as_str(), "" | "1") {
            let this = (number, &account.currency, &account.balance);
            if seen.contains(&this) {
                return Err(wrong(format!("/answers/{at}/account_no"), "each current account once"));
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
    let fields = Fields::of(totals, "/totals".to_owned(), &TOTALS)?;
    Ok([fields.amount(TOTALS[0])?, fields.amount(TOTALS[1])?].map(|text| text?.parse().ok()))
}

/// The amounts of accounts. With foreign money among them nobody can tell their sum.
fn amounts(accounts: &[Account]) -> Option<Vec<Decimal>> {
    let all = accounts
        .iter()
        .flat_map(|one| one.balance.iter().chain(&one.wealth_value))
        .filter_map(|text| text.parse::<Decimal>().ok());
    accounts.iter().all(|account| account.currency == super::yuan()).then(|| all.collect())
}

fn worth(item: &Item) -> Option<Decimal> {
    item.value.as_ref()?.parse().ok()
}

/// Both totals together are the sum of the accounts, with or without the products that are told by name, and what is overdrawn.
pub(super) fn totals(totals: &Value, accounts: &[Account], items: &[Item]) -> Result<(), Fault> {
    let ([Some(deposit), Some(wealth)], Some(amounts)) = (stated(totals)?, amounts(accounts)) else { return Ok(()) };
    let found: Decimal = amounts.iter().copied().sum();
    let held: Decimal = amounts.into_iter().filter(Decimal::is_sign_positive).sum();
    let named: Decimal = items.iter().filter(|item| KINDS.contains(&item.kind.as_str())).filter_map(worth).sum();
    if [found, found + named, held, held + named].contains(&(deposit + wealth)) {
        return Ok(());
    }
    Err(wrong("/totals/deposit_total".to_owned(), "both totals together as the accounts have it"))
}

/// One total alone tells at least that no money is left out, if it was asked for and the answer is said to be whole. `own` are the
/// kinds that the provider answers: the total of one that is no bank can only be of those.
pub(super) fn total_alone(totals: &Value, answer: &Answer, kinds: &Value, own: &[String]) -> Result<(), Fault> {
    let (at, total) = match stated(totals)? {
        [Some(total), None] => (0, total),
        [None, Some(total)] => (1, total),
        _ => return Ok(()),
    };
    let Some(amounts) = amounts(&answer.answers) else { return Ok(()) };
    let found: Decimal = amounts.into_iter().chain(answer.items.iter().filter_map(worth)).filter(Decimal::is_sign_positive).sum();
    let is_bank = own.iter().any(|kind| KINDS.contains(&kind.as_str()));
    if total <= found || answer.outcome == "PARTIAL" || (is_bank && !is_asked(kinds, KINDS[at])) {
        return Ok(());
    }
    Err(wrong(format!("/totals/{}", TOTALS[at]), "no more than the accounts have"))
}

/// Balances are those of the day that was asked about; if banks were closed then, those of their last day before it will do.
pub(super) fn day(said: &Value, answer: &Answer, asked: &str) -> Result<(), Fault> {
    let is_summed = |item: &Item| KINDS.contains(&item.kind.as_str()) || SUMMED.contains(&item.kind.as_str());
    let has_balances = !answer.answers.is_empty() || answer.items.iter().any(is_summed);
    let read = |day: &str| date::cn_date(day).ok();
    let Some((said, asked)) = said.as_str().and_then(read).zip(read(asked)).filter(|_| has_balances) else { return Ok(()) };
    let mut between = std::iter::successors(said.next_day(), |day| day.next_day()).take_while(|day| *day <= asked);
    if said > asked || between.any(is_workday) {
        return Err(wrong("/as_of".to_owned(), "the day of the query"));
    }
    Ok(())
}

/// What became the person's after the day that was asked about would count as if it had been there then. `list` has the places of
/// the items. A death matters whenever it was, and an empty account never.
pub(super) fn owned(list: &Value, answer: &Answer, asked: &str) -> Result<(), Fault> {
    let Ok(asked) = date::cn_date(asked) else { return Ok(()) };
    let is_empty = |item: &Item| MONEY.contains(&item.kind.as_str()) && worth(item) == Some(Decimal::ZERO);
    let mut days =
        answer.items.iter().filter(|item| item.kind != DEATH && !is_empty(item)).filter_map(|item| item.since.as_deref());
    let Some(late) = days.find(|since| clock::parse_day(since).is_some_and(|since| since > asked)) else { return Ok(()) };
    let at = list.as_array().into_iter().flatten().position(|one| one["since"].as_str().map(str::trim) == Some(late));
    Err(wrong(format!("/answers/{}/since", at.unwrap_or_default()), "only what was owned on the day of the query"))
}
