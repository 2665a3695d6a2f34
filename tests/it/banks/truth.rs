//! Computes the expected answers from the rules of the simulated banks, and compares them with the hub's reports.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::{Value, json};
use simulate::serve::mock_banks::{BankProtocol, balance, banks, is_mistaken};
use verification::report;

use super::fixture::{BankFixture, household};

/// JSON, down for an hour.
pub const DOWN: &str = "CMB";
/// XML, answers about the wrong persons.
pub const MISTAKEN: &str = "COMM";
/// CSV, answers twice.
pub const TWICE: &str = "CIB";
/// CSV, sends half a file first.
pub const HALF: &str = "HXB";

/// The expected result of a query. `code` is set only if there is no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ExpectedResult {
    state: &'static str,
    code: &'static str,
    outcome: &'static str,
    money: Option<(&'static str, Decimal)>,
}

fn expected_result(bank: &str, protocol: BankProtocol, number: &str) -> ExpectedResult {
    let files = matches!(protocol, BankProtocol::Csv | BankProtocol::Fixed);
    let none = |state, code| ExpectedResult { state, code, outcome: "", money: None };
    let answered = |outcome, money| ExpectedResult { state: "ANSWERED", code: "", outcome, money };
    let mistaken = bank == MISTAKEN && is_mistaken(number);
    match &number[14..17] {
        // No answer. An online bank was last seen as unreachable, while a file-based bank has no error code.
        "905" | "909" if !files => none("EXPIRED", "CH-6713"),
        "907" if !files => none("REFUSED", "CH-6713"),
        "905" | "907" | "908" => none("EXPIRED", ""),
        "909" => none("FAILED", "CH-6711"),
        _ if mistaken => none("FAILED", "CH-6710"),
        "903" => none("FAILED", "CH-6710"),
        "901" => answered("NONE", None),
        "902" => answered("MISMATCH", None),
        "904" => answered("FOUND", Some(("USD", Decimal::from(100)))),
        // The bank corrected its answer, so the second one counts.
        _ if bank == TWICE => answered("FOUND", Some(("CNY", Decimal::ONE))),
        _ => answered("FOUND", Some(("CNY", balance(bank, number).parse().unwrap()))),
    }
}

/// Checks every report and the number of queries per outcome.
pub async fn compare(street: &BankFixture, count: usize) {
    let books = street.hub.books();
    let (mut table, mut second) = (BTreeMap::<(String, String, String), i64>::new(), 0);
    for index in 0..count {
        let (_, ask) = household(index);
        let report =
            report::newest(&books, &format!("HD-{index}")).await.unwrap().unwrap_or_else(|| panic!("HD-{index} has no report"));
        let (mut missing, mut sums) = (BTreeMap::<String, Vec<Value>>::new(), BTreeMap::<String, Decimal>::new());
        let (mut foreign, mut mismatch, mut total) = (Decimal::ZERO, false, Decimal::ZERO);
        for bank in banks() {
            for (member, person) in ask.members.iter().enumerate() {
                let expected = expected_result(&bank.code, BankProtocol::of(&bank.transport), &person.id_number);
                *table.entry((bank.code.clone(), expected.state.to_owned(), expected.outcome.to_owned())).or_default() += 1;
                if expected.state != "ANSWERED" {
                    missing
                        .entry(bank.code.clone())
                        .or_default()
                        .push(json!({ "member": member, "state": expected.state, "code": expected.code }));
                }
                mismatch |= expected.outcome == "MISMATCH";
                let differs = balance(&bank.code, &person.id_number) != "1.00";
                second += i64::from(bank.code == TWICE && expected.money.is_some() && differs);
                match expected.money {
                    Some(("CNY", amount)) => {
                        *sums.entry(bank.code.clone()).or_default() += amount;
                        total += amount;
                    }
                    Some((_, amount)) => foreign += amount,
                    None => {}
                }
            }
        }
        let missing: Vec<Value> =
            missing.into_iter().map(|(provider, queries)| json!({ "provider": provider, "queries": queries })).collect();
        assert_eq!(report["coverage"]["missing"], json!(missing), "HD-{index}");
        let found: Vec<Value> = sums
            .iter()
            .map(|(bank, sum)| json!({ "provider": bank, "deposit_total": format!("{sum:.2}"), "wealth_total": "0.00" }))
            .collect();
        assert_eq!(report["by_bank"], json!(found), "HD-{index}");
        assert_eq!(
            (&report["total"], report["foreign_currencies"] == json!(["USD"])),
            (&json!(format!("{total:.2}")), !foreign.is_zero())
        );
        let is_over = |sum: Decimal| sum / Decimal::from(ask.members.len()) > Decimal::from(11_520);
        let so_far = if is_over(total) {
            "EXCEED"
        } else if mismatch {
            "INCONSISTENT"
        } else if is_over(total + foreign * Decimal::from(30)) {
            "PARTIAL"
        } else {
            "WITHIN"
        };
        let result = if missing.is_empty() { so_far } else { "PARTIAL" };
        let so_far = (report["coverage"]["answered"] != 0).then_some(so_far);
        assert_eq!((&report["result"], &report["result_of_answers"]), (&json!(result), &json!(so_far)), "HD-{index}");
    }
    let sql = "SELECT provider, state, outcome, COUNT(*) FROM verification_query GROUP BY provider, state, outcome";
    let rows = street.hub.store.read(sql, &[]).await.unwrap();
    let stored: BTreeMap<_, i64> = rows.iter().map(|row| ((row.text(0), row.text(1), row.text(2)), row.int(3))).collect();
    assert_eq!(stored, table, "the table of outcomes");
    let corrected =
        "SELECT COUNT(*) FROM ledger WHERE chain = 'exchange' AND kind = 'answered' AND body LIKE '%\"corrects\":true%'";
    assert_eq!(street.number(corrected, &[]).await, second, "each second answer that differs is one row");
    let rows = street.hub.store.read("SELECT body FROM ledger WHERE chain = 'exchange' AND kind = 'refused'", &[]).await.unwrap();
    let code = |code: &str| rows.iter().filter(|row| row.text(0).contains(code)).count() as i64;
    assert!(code("CH-6801") + code("CH-6802") >= 1, "half a file was noticed");
}
