//! Loads a stored answer and normalizes it to the current format.
//!
//! The released version stored codes and amounts as the bank wrote them, including data that was not requested. Without
//! normalization, a repeated answer would look like a correction, and a joint account would count twice.

use serde_json::{Value, json};

use super::{Account, Answer, parse};
use crate::storage::VerificationStore;
use db::Error;

/// Decrypts and normalizes a stored answer. `kinds` are the data kinds of its request.
pub(crate) fn open(books: &VerificationStore, sealed: &str, kinds: &Value) -> Result<Answer, Error> {
    books.open(sealed).map(|answer| normalize_legacy(answer, kinds))
}

/// Normalizes an answer. Accounts that the current parser rejects stay as they were stored.
fn normalize_legacy(mut answer: Answer, kinds: &Value) -> Answer {
    let has_wealth = parse::is_asked(kinds, "WEALTH");
    for kept in &mut answer.answers {
        let Ok(today) = parse::account(&json!(kept.without_fingerprints()), 0) else { continue };
        // If a product's value was not stored, we cannot tell whether its balance is that value.
        let (balance, wealth_value) = if has_wealth { (today.balance, today.wealth_value) } else { (kept.balance.take(), None) };
        let (account_tail4, number_mark) = (std::mem::take(&mut kept.account_tail4), kept.number_mark);
        *kept = Account { account_tail4, number_mark, balance, wealth_value, ..today };
    }
    if matches!(answer.outcome.as_str(), "NONE" | "MISMATCH") {
        answer.answers.retain(|account| !parse::is_blank(account));
    }
    parse::drop_unrequested(&mut answer, kinds);
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(outcome: &str, account: &Value) -> Value {
        let subject = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
        json!({ "query_no": "Q-1", "subject": subject, "outcome": outcome, "answers": [account] })
    }

    fn taken(told: &Value, kinds: &Value) -> Answer {
        let mut answer = parse::read(told, &["DEPOSIT".to_owned(), "WEALTH".to_owned()]).unwrap();
        parse::drop_unrequested(&mut answer, kinds);
        answer
    }

    /// A joint account of the type `01` counted twice when the answers about its owners came before and after the upgrade.
    #[test]
    fn what_the_released_version_kept_is_what_the_bank_says_again() {
        let kinds = json!(["DEPOSIT", "WEALTH"]);
        for (outcome, account) in [
            ("FOUND", json!({ "account_no": "4567", "account_type": "01", "balance": "5.00", "joint": true })),
            ("FOUND", json!({ "account_type": "活期", "account_status": "正常", "currency": "156", "balance": "5.00" })),
            ("FOUND", json!({ "account_type": "4", "balance": "5.00", "wealth_value": "5.00" })),
            ("FOUND", json!({ "balance": "5.00", "large_outflows": [{ "date": "2017-03-01", "amount": "50000" }] })),
            ("NONE", json!({ "account_no": "0000", "balance": "0.00" })),
        ] {
            let told = told(outcome, &account);
            assert_eq!(
                normalize_legacy(serde_json::from_value(told.clone()).unwrap(), &kinds),
                taken(&told, &kinds),
                "{account}"
            );
        }
    }

    #[test]
    fn no_money_is_lost_of_what_is_kept_today_or_not_understood() {
        let product = json!({ "account_no": "6228 567", "account_type": "4", "balance": "5.00", "wealth_value": "7.00" });
        for kinds in [json!(["DEPOSIT"]), json!(["WEALTH"]), json!(["DEPOSIT", "WEALTH"])] {
            let today = taken(&told("FOUND", &product), &kinds);
            assert_eq!(normalize_legacy(today.clone(), &kinds), today, "{kinds}");
        }
        let odd: Answer = serde_json::from_value(told("NONE", &json!({ "account_type": "A", "balance": "5.00" }))).unwrap();
        assert_eq!(normalize_legacy(odd.clone(), &json!(["DEPOSIT"])), odd);
    }
}
