//! Loads a stored answer and normalizes it to the current format.
//!
//! Format 1 stored codes and amounts as the bank wrote them, including data that was not requested. Without
//! normalization, a repeated answer would look like a correction, and a joint account would count twice.

use serde_json::{Value, json};

use super::{Account, Answer, parse};
use crate::storage::VerificationStore;
use db::Error;

/// Decrypts a provider's stored answer and converts it to the current storage format. `kinds` are the data kinds that its
/// verification request asked for.
pub(crate) fn open(verifications: &VerificationStore, sealed: &str, kinds: &Value) -> Result<Answer, Error> {
    verifications.open(sealed).map(|answer| normalize_format_1(answer, kinds))
}

/// Converts an answer stored in format 1 to the current format: normalizes codes and amounts, and drops data outside the
/// requested `kinds`. Accounts that the current parser rejects are not normalized.
fn normalize_format_1(mut answer: Answer, kinds: &Value) -> Answer {
    let has_wealth = parse::is_asked(kinds, "WEALTH");
    for stored in &mut answer.answers {
        let Ok(current) = parse::account(&json!(stored.without_fingerprints()), 0) else { continue };
        // If a product's value was not stored, we cannot tell whether its balance is that value.
        let (balance, wealth_value) =
            if has_wealth { (current.balance, current.wealth_value) } else { (stored.balance.take(), None) };
        let (account_tail4, number_mark) = (std::mem::take(&mut stored.account_tail4), stored.number_mark);
        *stored = Account { account_tail4, number_mark, balance, wealth_value, ..current };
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

    fn raw_answer(outcome: &str, account: &Value) -> Value {
        let subject = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
        json!({ "query_no": "Q-1", "subject": subject, "outcome": outcome, "answers": [account] })
    }

    fn accepted(raw: &Value, kinds: &Value) -> Answer {
        let mut answer = parse::read(raw, &["DEPOSIT".to_owned(), "WEALTH".to_owned()]).unwrap();
        parse::drop_unrequested(&mut answer, kinds);
        answer
    }

    /// A joint account must count once, even if its owners' answers arrived before and after the upgrade.
    #[test]
    fn a_format_1_answer_normalizes_to_the_current_format() {
        let kinds = json!(["DEPOSIT", "WEALTH"]);
        for (outcome, account) in [
            ("FOUND", json!({ "account_no": "4567", "account_type": "01", "balance": "5.00", "joint": true })),
            ("FOUND", json!({ "account_type": "活期", "account_status": "正常", "currency": "156", "balance": "5.00" })),
            ("FOUND", json!({ "account_type": "4", "balance": "5.00", "wealth_value": "5.00" })),
            ("FOUND", json!({ "balance": "5.00", "large_outflows": [{ "date": "2017-03-01", "amount": "50000" }] })),
            ("NONE", json!({ "account_no": "0000", "balance": "0.00" })),
        ] {
            let raw = raw_answer(outcome, &account);
            assert_eq!(
                normalize_format_1(serde_json::from_value(raw.clone()).unwrap(), &kinds),
                accepted(&raw, &kinds),
                "{account}"
            );
        }
    }

    #[test]
    fn normalization_keeps_current_and_unparsable_accounts() {
        let product = json!({ "account_no": "6228 567", "account_type": "4", "balance": "5.00", "wealth_value": "7.00" });
        for kinds in [json!(["DEPOSIT"]), json!(["WEALTH"]), json!(["DEPOSIT", "WEALTH"])] {
            let current = accepted(&raw_answer("FOUND", &product), &kinds);
            assert_eq!(normalize_format_1(current.clone(), &kinds), current, "{kinds}");
        }
        let odd: Answer = serde_json::from_value(raw_answer("NONE", &json!({ "account_type": "A", "balance": "5.00" }))).unwrap();
        assert_eq!(normalize_format_1(odd.clone(), &json!(["DEPOSIT"])), odd);
    }
}
