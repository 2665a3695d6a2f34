//! Strictly parses a provider's answer against known fields and code lists. Anything unrecognized is rejected with its
//! location, because skipping it would suggest that there is no money.

use serde_json::{Value, json};
use time::{OffsetDateTime, Time, format_description::well_known::Rfc3339};

use super::{
    Account, Answer, consistency,
    fields::{AnswerFields, invalid_answer},
    item, status,
};
use crate::{Subject, providers::is_same_kind, resident};
use crypto::sha::sha256;
use errors::Fault;
use model::{
    china::{date, text::visible_text},
    clock,
};

/// The allowed fields of an answer. The fields after `answers` are attributes of the dataset `asset-query` that a provider
/// may echo.
const ANSWER: [&str; 10] =
    ["query_no", "subject", "outcome", "answers", "totals", "answered_at", "as_of", "provider", "status", "kinds"];
const SUBJECT: [&str; 3] = ["name", "id_type", "id_number"];
const ACCOUNT: [&str; 10] = [
    "account_no",
    "account_tail4",
    "account_type",
    "account_status",
    "currency",
    "balance",
    "wealth_value",
    "joint",
    "large_outflows",
    "open_branch_cnaps",
];

/// Maximum number of accounts in one answer.
const MAX_ACCOUNTS: usize = 200;
/// Minimum number of digits in a full account number.
const MIN_ACCOUNT_DIGITS: usize = 10;

/// Codes of `account_type` and `account_status`.
const WEALTH_PRODUCT: &str = "4";
const CLOSED: &str = "3";

/// Parses a provider's answer to an asset query, and checks that its outcome, balances and totals are complete and consistent.
/// Account numbers are truncated to their last digits immediately. `provider_kinds` lists the data kinds that the provider
/// answers.
pub(super) fn read(value: &Value, provider_kinds: &[String]) -> Result<Answer, Fault> {
    let fields = AnswerFields::of(value, String::new(), &ANSWER)?;
    let outcome = fields.text("outcome")?.unwrap_or_default();
    let list = fields.list("answers")?;
    if list.len() > MAX_ACCOUNTS {
        return Err(fields.invalid("answers", format!("at most {MAX_ACCOUNTS} accounts")));
    }
    let (mut answers, mut items) = (Vec::new(), Vec::new());
    for (at, one) in list.iter().enumerate() {
        if item::is_item(one, provider_kinds) {
            items.push(item::parse_item(one, at, provider_kinds)?);
        } else {
            answers.push((at, account(one, at)?));
        }
    }
    match outcome {
        "FOUND" if answers.is_empty() && items.is_empty() => return Err(fields.invalid("answers", "at least one entry")),
        "FOUND" | "PARTIAL" => require_balances(&answers)?,
        // Files and forms fill unused slots with zeros.
        "NONE" | "MISMATCH" if items.is_empty() && answers.iter().all(|(_, account)| is_blank(account)) => answers.clear(),
        "NONE" | "MISMATCH" => return Err(fields.invalid("answers", format!("no entries with {outcome}"))),
        _ => return Err(fields.invalid("outcome", "FOUND, NONE, MISMATCH or PARTIAL")),
    }
    status::check_status(fields.get("status"), outcome)?;
    consistency::reject_duplicate_accounts(list, &answers)?;
    let answers: Vec<Account> = answers.into_iter().map(|(_, account)| account).collect();
    consistency::totals(fields.get("totals"), &answers, &items)?;
    Ok(Answer {
        query_no: fields.required_text("query_no", "the number of the query")?,
        subject: subject(fields.get("subject"))?,
        outcome: outcome.to_owned(),
        answers,
        items,
        answered_at: fields.text("answered_at")?.and_then(parse_answer_time),
    })
}

/// Parses the time at which a provider answered into Unix milliseconds, assuming China time if there is no zone.
///
/// Returns `None` for invalid text and for a bare date, which cannot order the answers of one day. Also returns `None` for a
/// time more than a day in the future, because it would block all corrections.
fn parse_answer_time(text: &str) -> Option<i64> {
    let local = || date::cn_time(text).ok().filter(|moment| moment.time() != Time::MIDNIGHT);
    OffsetDateTime::parse(text, &Rfc3339)
        .ok()
        .or_else(local)
        .map(clock::millis_of)
        .filter(|at| *at <= clock::millis() + clock::DAY_MS)
}

/// Parses the `subject` object of a provider's answer: the name, document type and ID number of the person that it is about.
/// The document type defaults to the resident ID card.
pub(super) fn subject(value: &Value) -> Result<Subject, Fault> {
    let fields = AnswerFields::of(value, "/subject".to_owned(), &SUBJECT)?;
    Ok(Subject {
        name: fields.required_text("name", "the name in the query")?,
        id_type: fields.text("id_type")?.map_or_else(resident, str::to_owned),
        id_number: fields.required_text("id_number", "the number of the query")?,
    })
}

pub(super) fn account(value: &Value, at: usize) -> Result<Account, Fault> {
    let fields = AnswerFields::of(value, format!("/answers/{at}"), &ACCOUNT)?;
    let number = fields.text("account_no")?.or(fields.text("account_tail4")?).unwrap_or_default();
    let tail: Vec<char> = ungrouped(number).chars().rev().take(4).collect();
    let account_type = fields.code("account_type", "account_type")?.unwrap_or_default();
    let (mut balance, mut wealth_value) = (fields.amount("balance")?, fields.amount("wealth_value")?);
    // A wealth product's balance is its value. If both fields have it, count it once.
    let is_one = is_nothing(wealth_value.as_ref()) || wealth_value == balance;
    if account_type == WEALTH_PRODUCT && is_one && !is_nothing(balance.as_ref()) {
        wealth_value = balance.take();
    }
    if wealth_value.as_ref().is_some_and(|amount| amount.starts_with('-')) {
        return Err(fields.invalid("wealth_value", "an amount of 0.00 or more"));
    }
    Ok(Account {
        account_tail4: tail.into_iter().rev().collect(),
        number_mark: whole_number(number).map(|whole| sha256(whole.as_bytes())[0]),
        account_type,
        account_status: fields.code("account_status", "account_status")?.unwrap_or_default(),
        currency: fields.code("currency", "currency")?.unwrap_or_else(super::yuan),
        balance,
        wealth_value,
        joint: fields.flag("joint")?,
        large_outflows: outflows(&fields, at)?,
    })
}

fn ungrouped(number: &str) -> String {
    visible_text(number).replace([' ', '-'], "")
}

/// Returns the digits of an account number, or `None` if it is truncated or masked.
pub(super) fn whole_number(number: &str) -> Option<String> {
    Some(ungrouped(number))
        .filter(|digits| digits.len() >= MIN_ACCOUNT_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Parses the date and amount of each large outflow from the bank account at index `at` of an answer. All other fields are
/// dropped, because the payee is not requested.
fn outflows(fields: &AnswerFields<'_>, at: usize) -> Result<Vec<Value>, Fault> {
    let mut outflows = Vec::new();
    for (number, value) in fields.list("large_outflows")?.iter().enumerate() {
        let pointer = format!("/answers/{at}/large_outflows/{number}");
        let Some(members) = value.as_object() else { return Err(invalid_answer(pointer, "date and amount")) };
        let plain = match &members.get("amount") {
            Some(Value::Number(number)) => json!({ "amount": number.to_string(), "date": members.get("date") }),
            amount => json!({ "amount": amount, "date": members.get("date") }),
        };
        let outflow = AnswerFields::of(&plain, pointer, &["date", "amount"])?;
        let amount = outflow.amount("amount")?.ok_or_else(|| outflow.invalid("amount", "an amount like 50000.00"))?;
        outflows.push(json!({ "date": outflow.text("date")?, "amount": amount }));
    }
    Ok(outflows)
}

fn is_nothing(amount: Option<&String>) -> bool {
    amount.is_none_or(|amount| amount == "0.00")
}

pub(super) fn is_blank(account: &Account) -> bool {
    account.account_tail4.trim_matches('0').is_empty()
        && is_nothing(account.balance.as_ref())
        && is_nothing(account.wealth_value.as_ref())
        && account.large_outflows.iter().all(|outflow| outflow["amount"] == "0.00")
}

/// Checks that every account states a balance. Closed accounts are exempt, and products other than deposits may state only a
/// value.
fn require_balances(accounts: &[(usize, Account)]) -> Result<(), Fault> {
    let lacks = |(_, account): &&(usize, Account)| {
        let has_value = match account.account_type.as_str() {
            "" => !is_nothing(account.wealth_value.as_ref()),
            "4" | "6" | "7" | "9" => account.wealth_value.is_some(),
            _ => false,
        };
        account.balance.is_none() && !has_value && account.account_status != CLOSED
    };
    match accounts.iter().find(lacks) {
        Some((at, _)) => Err(invalid_answer(format!("/answers/{at}/balance"), "the balance, 0.00 if there is none")),
        None => Ok(()),
    }
}

/// Removes from `answer` the accounts, amounts and items whose data kind is not in the requested `kinds`. The authorisation and
/// the request may use everyday names for the kinds.
pub(super) fn drop_unrequested(answer: &mut Answer, kinds: &Value) {
    let (deposit, wealth) = (is_asked(kinds, "DEPOSIT"), is_asked(kinds, "WEALTH"));
    answer.items.retain(|item| is_asked(kinds, &item.kind));
    answer.answers.retain(|account| {
        let is_product = account.account_type == WEALTH_PRODUCT;
        let has_wealth = is_product || !is_nothing(account.wealth_value.as_ref());
        let has_deposit = !is_product || !is_nothing(account.balance.as_ref());
        (wealth && has_wealth) || (deposit && has_deposit)
    });
    for account in &mut answer.answers {
        if !deposit {
            account.large_outflows.clear();
        }
        account.balance = account.balance.take().filter(|_| deposit);
        account.wealth_value = account.wealth_value.take().filter(|_| wealth);
    }
}

pub(super) fn is_asked(kinds: &Value, kind: &str) -> bool {
    kinds.as_array().is_some_and(|kinds| kinds.iter().filter_map(Value::as_str).any(|asked| is_same_kind(asked, kind)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(value: &Value) -> Result<Answer, Fault> {
        super::read(value, &["DEPOSIT".to_owned(), "WEALTH".to_owned()])
    }

    fn answer(change: Value) -> Value {
        let subject = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
        let account = json!({ "account_no": "6228650000001234567", "balance": "1200.50" });
        let mut answer = json!({ "query_no": "Q-1", "subject": subject, "outcome": "FOUND", "answers": [account] });
        answer.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        answer
    }

    /// Builds an answer with one account, with these fields added or replaced.
    fn with(change: Value) -> Value {
        let mut account = json!({ "account_no": "6228650000001234567", "account_type": "1", "balance": "1200.50" });
        account.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        answer(json!({ "answers": [account] }))
    }

    #[test]
    fn rejects_invalid_answers_with_a_pointer() {
        let cases = [
            (answer(json!({ "answers": [] })), "/answers"),
            (answer(json!({ "outcome": "NONE" })), "/answers"),
            (answer(json!({ "outcome": "MISMATCH" })), "/answers"),
            (answer(json!({ "outcome": "NONE", "answers": [{ "large_outflows": [{ "amount": "50000.00" }] }] })), "/answers"),
            (answer(json!({ "outcome": "found" })), "/outcome"),
            (answer(json!({ "accounts": [{}] })), "/accounts"),
            (answer(json!({ "王建国": "5" })), "/*"),
            (answer(json!({ "subject": "王建国" })), "/subject"),
            (answer(json!({ "subject": { "name": "王建国" } })), "/subject/id_number"),
            (answer(json!({ "answers": ["5"] })), "/answers/0"),
            (answer(json!({ "answers": [{ "balance_amount": "5.00" }] })), "/answers/0/balance_amount"),
            (with(json!({ "currency": "01" })), "/answers/0/currency"),
            (with(json!({ "currency": "YUAN" })), "/answers/0/currency"),
            (with(json!({ "balance": "" })), "/answers/0/balance"),
            (with(json!({ "balance": null, "wealth_value": "0.00" })), "/answers/0/balance"),
            (with(json!({ "balance": 1200.5 })), "/answers/0/balance"),
            (with(json!({ "balance": ["5.00", "6.00"] })), "/answers/0/balance"),
            (with(json!({ "balance": "1.200" })), "/answers/0/balance"),
            (with(json!({ "balance": "1.234.567,00" })), "/answers/0/balance"),
            (with(json!({ "balance": "1'200.00" })), "/answers/0/balance"),
            (with(json!({ "balance": "12万" })), "/answers/0/balance"),
            (with(json!({ "wealth_value": "-5.00" })), "/answers/0/wealth_value"),
            (with(json!({ "account_type": "A" })), "/answers/0/account_type"),
            (with(json!({ "joint": "perhaps" })), "/answers/0/joint"),
            (answer(json!({ "totals": { "deposit_total": "9.00", "wealth_total": "0.00" } })), "/totals/deposit_total"),
            (with(json!({ "large_outflows": ["2017-03-01"] })), "/answers/0/large_outflows/0"),
            (with(json!({ "large_outflows": [{ "date": "2017-03-01" }] })), "/answers/0/large_outflows/0/amount"),
        ];
        for (value, pointer) in cases {
            let fault = read(&value).unwrap_err();
            assert_eq!(fault.place.pointer.as_deref(), Some(pointer), "{value}");
            assert!(fault.expected.is_some_and(|expected| !expected.is_empty()), "{value}");
        }
    }

    #[test]
    fn accepts_unambiguous_variants() {
        let money = |account: &Account| (account.currency.clone(), account.balance.clone(), account.wealth_value.clone());
        let some = |text: &str| Some(text.to_owned());
        let cases = [
            (json!({ "currency": "156" }), ("CNY", some("1200.50"), None)),
            (json!({ "currency": "人民币" }), ("CNY", some("1200.50"), None)),
            (json!({ "currency": "rmb", "balance": "1,200.5" }), ("CNY", some("1200.50"), None)),
            (json!({ "currency": "840", "account_type": "01" }), ("USD", some("1200.50"), None)),
            (json!({ "balance": "1200.500" }), ("CNY", some("1200.50"), None)),
            (json!({ "balance": "0.000", "remark": "" }), ("CNY", some("0.00"), None)),
            (json!({ "kind": null, "name": null, "value": null }), ("CNY", some("1200.50"), None)),
            (json!({ "account_type": "4" }), ("CNY", None, some("1200.50"))),
            (json!({ "account_type": "4", "balance": null, "wealth_value": "0.00" }), ("CNY", None, some("0.00"))),
            (json!({ "account_status": "3", "balance": "" }), ("CNY", None, None)),
            (json!({ "open_branch_cnaps": "313241066661" }), ("CNY", some("1200.50"), None)),
        ];
        for (change, (currency, balance, wealth)) in cases {
            let read = read(&with(change.clone())).unwrap();
            assert_eq!(money(&read.answers[0]), (currency.to_owned(), balance, wealth), "{change}");
        }
        let filled = json!({ "account_no": "0000", "balance": "0.00", "currency": "CNY", "joint": "0" });
        let none = read(&answer(json!({ "outcome": "NONE", "answers": [filled], "as_of": "2017-06-30" }))).unwrap();
        assert!(none.answers.is_empty());
    }

    /// The first would count as no money, and the second as twice the money.
    #[test]
    fn rejects_a_failed_search_and_a_duplicate_account() {
        let rejected_at = |change: Value| read(&answer(change)).err().and_then(|fault| fault.place.pointer);
        let with_status =
            |outcome: &str, status: &str| rejected_at(json!({ "outcome": outcome, "status": status, "answers": [] }));
        assert_eq!(with_status("NONE", "TIMEOUT").as_deref(), Some("/status"));
        assert_eq!(
            [with_status("NONE", "ANSWERED"), with_status("NONE", "0000"), with_status("PARTIAL", "FAILED")],
            [None, None, None]
        );
        let twice = |number: &str, kind: &str| {
            let account = json!({ "account_no": number, "account_type": kind, "balance": "8000.00" });
            rejected_at(json!({ "answers": [account, account] }))
        };
        assert_eq!(twice("6228650000001234567", "1").as_deref(), Some("/answers/1/account_no"));
        assert_eq!([twice("6228650000001234567", "2"), twice("4567", "1")], [None, None]);
    }

    #[test]
    fn parses_assets_and_incomes_from_departments() {
        let parse_one =
            |kind: &str, item: Value| super::super::parse::read(&answer(json!({ "answers": [item] })), &[kind.to_owned()]);
        let car = json!({ "name": "小型轿车", "number": "吉A12345", "value": "60000", "since": "2015-03-01" });
        let item = parse_one("VEHICLE", car).unwrap().items.remove(0);
        assert_eq!(
            (item.kind.as_str(), item.number_tail4.as_str(), item.value.as_deref()),
            ("VEHICLE", "2345", Some("60000.00"))
        );
        for (kind, item, pointer) in [
            ("VEHICLE", json!({ "number": "吉A12345" }), "/answers/0/name"),
            ("VEHICLE", json!({ "kind": "HOUSE", "name": "x" }), "/answers/0/kind"),
            ("VEHICLE", json!({ "name": "x", "price": "60000" }), "/answers/0/price"),
            ("VEHICLE", json!({ "name": "x", "since": "2015" }), "/answers/0/since"),
            ("FUND", json!({ "name": "公积金" }), "/answers/0/value"),
            ("FUND", json!({ "value": "1.000" }), "/answers/0/value"),
        ] {
            assert_eq!(parse_one(kind, item).unwrap_err().place.pointer.as_deref(), Some(pointer));
        }
    }

    #[test]
    fn matches_kinds_by_code_or_name() {
        for (kinds, asked) in [(json!(["DEPOSIT"]), true), (json!(["理财", "存款"]), true), (json!(["WEALTH"]), false)] {
            assert_eq!(is_asked(&kinds, "DEPOSIT"), asked, "{kinds}");
        }
    }

    /// An invisible character in the last digits would make a joint account count twice.
    #[test]
    fn ignores_invisible_characters_in_an_answer() {
        for number in ["\u{202d}6228650000001234567\u{202c}", "62286500000012345\u{200b}67", "6228 6500 0000 1234 567"] {
            let parsed = read(&with(json!({ "account_no": number, "balance": "\u{202d}1200.50\u{202c}" }))).unwrap();
            assert_eq!(
                (parsed.answers[0].account_tail4.as_str(), parsed.answers[0].balance.as_deref()),
                ("4567", Some("1200.50"))
            );
        }
    }

    /// Providers would find nobody under a number with invisible characters.
    #[test]
    fn strips_invisible_characters_from_a_queried_number() {
        let passport = Subject { id_type: "03".to_owned(), ..Subject::resident("王建国", "\u{202d}E12345678\u{202c}") };
        assert_eq!(passport.normalized_for_query().id_number, "E12345678");
        assert!(passport.is("王\u{ad}建国", "03", "E12345678"));
        assert_eq!(
            Subject::resident("王建国", "\u{202d}220171700101005\u{202c}").normalized_for_query().id_number,
            "220171197001010053"
        );
    }
}
