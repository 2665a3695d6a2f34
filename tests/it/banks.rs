//! Asset verification against the 17 simulated banks, each with its configured transport: JSON, XML, or CSV and fixed-width
//! files.

mod appeals;
mod fixture;
mod invalid_answers;
mod kills;
mod races;
mod reminders;
mod truth;

use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

use model::clock;
use serde_json::{Value, json};
use simulate::serve::mock_banks::{self, BankProtocol, banks};
use verification::{
    appeal::{self, AppealInput},
    authorisation,
    request::{self, RequestOutcome},
    worker,
};

use fixture::{BankFixture, Banks, household};

use crate::support::{eventually, sshd::Sshd};

fn requests(usual: usize) -> usize {
    std::env::var("CIVILHUB_VERIFICATIONS").ok().and_then(|text| text.parse().ok()).unwrap_or(usual)
}

/// Three banks are slow and one is down for an hour. One answers twice, one answers about the wrong persons, and one sends half a
/// file. The hour passes on a simulated clock.
#[tokio::test(flavor = "multi_thread")]
async fn every_household_gets_the_right_report_despite_bank_faults() {
    let street = BankFixture::open().await;
    for slow in ["ICBC", "CCB", "CEB"] {
        street.behaviours[slow].delay.store(20, Ordering::Relaxed);
    }
    street.behaviours[truth::DOWN].down.store(true, Ordering::Relaxed);
    street.behaviours[truth::MISTAKEN].mistaken.store(true, Ordering::Relaxed);
    street.behaviours[truth::TWICE].twice.store(true, Ordering::Relaxed);
    street.behaviours[truth::HALF].half.store(true, Ordering::Relaxed);
    let books = street.hub.books();
    let count = requests(150);
    for number in 0..count {
        let (consent, ask) = household(number);
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        let begun = request::begin(&books, &ask, "operator").await.unwrap();
        std::assert_matches!(begun, RequestOutcome::Open { .. });
    }
    let start = clock::millis();
    street.run_until_idle(start).await;
    let answered = "SELECT COUNT(*) FROM verification_query WHERE provider = $1 AND state = 'ANSWERED'";
    assert_eq!(street.number(answered, &[truth::DOWN.into()]).await, 0, "it is away");
    assert_eq!(street.number("SELECT COUNT(*) FROM verification_report", &[]).await, 0, "nothing is final yet");
    for minute in 1..=60 {
        street.pass(start + minute * 60_000).await;
    }
    let attempts = "SELECT MAX(attempts) FROM verification_query WHERE provider = $1";
    let tries = street.number(attempts, &[truth::DOWN.into()]).await;
    assert!((2..=70).contains(&tries), "retries must back off during the outage: {tries}");
    street.behaviours[truth::DOWN].down.store(false, Ordering::Relaxed);
    // The backoff is at most five minutes, and each pass sends one batch per bank.
    street.run_until_idle(start + 66 * 60_000).await;
    // Online banks have two hours to answer, and file-based banks five workdays.
    street.run_until_idle(start + 121 * 60_000).await;
    street.run_until_idle(start + 20 * 86_400_000).await;
    truth::compare(&street, count).await;
    let packets = street.packets();
    street.run_until_idle(start + 21 * 86_400_000).await;
    assert_eq!(street.packets(), packets, "no queries are sent after the deadline");
    isolation(&street, count);
}

/// Asserts that each bank saw only the five allowed fields and its own query number per person, and no household or benefit data.
fn isolation(street: &BankFixture, count: usize) {
    let mut numbers = BTreeSet::new();
    let persons: BTreeSet<String> =
        (0..count).flat_map(|number| household(number).1.members).map(|member| member.id_number).collect();
    for bank in banks() {
        let mut bank_numbers = BTreeSet::new();
        let mut subjects = BTreeSet::new();
        for query in street.seen(&bank.code) {
            let keys: Vec<&String> = query.as_object().unwrap().keys().collect();
            assert_eq!(keys, ["as_of", "query_no", "subject"], "{}", bank.code);
            let keys: Vec<&String> = query["subject"].as_object().unwrap().keys().collect();
            assert_eq!(keys, ["id_number", "id_type", "name"]);
            subjects.insert(query["subject"]["id_number"].as_str().unwrap().to_owned());
            bank_numbers.insert(query["query_no"].as_str().unwrap().to_owned());
        }
        assert_eq!((bank_numbers.len(), &subjects), (persons.len(), &persons), "{}: one number for each person", bank.code);
        for number in bank_numbers {
            assert!(numbers.insert(number), "two banks share a number");
        }
        for (file, bytes) in street.files(&bank.code) {
            let text = encoding_rs::GB18030.decode(&bytes).0.into_owned();
            for secret in ["UD-NEW", "HD-", "SQ-", "HH-", "clerk", "220102003001", "220102000000", "480.00"] {
                assert!(!text.contains(secret), "{file} holds {secret}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_authorisation_sends_nothing_and_writes_one_ledger_row() {
    let street = BankFixture::open().await;
    let books = street.hub.books();
    let cases = [
        ("revoked", json!({}), json!({}), "CH-6703"),
        ("expired", json!({ "signed_at": "2016-01-01", "valid_to": "2017-01-01" }), json!({}), "CH-6704"),
        (
            "incomplete",
            json!({ "members": [{ "name": "甲", "id_number": "220171197001010053", "signed": false }] }),
            json!({}),
            "CH-6705",
        ),
        ("out of scope", json!({ "scope": ["DEPOSIT"] }), json!({}), "CH-6706"),
        ("none", json!({ "no": "SQ-other" }), json!({}), "CH-6702"),
        ("other division", json!({}), json!({ "division": "220200000000" }), "CH-6707"),
    ];
    for (number, (what, consent_change, ask_change, code)) in cases.into_iter().enumerate() {
        let (mut consent, mut ask) = (json!(household(number).0), json!(household(number).1));
        consent.as_object_mut().unwrap().extend(consent_change.as_object().unwrap().clone());
        ask.as_object_mut().unwrap().extend(ask_change.as_object().unwrap().clone());
        let consent: authorisation::Authorisation = serde_json::from_value(consent).unwrap();
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        if what == "revoked" {
            assert!(authorisation::revoke(&books, &consent.no, "li", "by letter").await.unwrap());
        }
        let ask: request::Request = serde_json::from_value(ask).unwrap();
        let RequestOutcome::Refused { fault, .. } = request::begin(&books, &ask, "operator").await.unwrap() else {
            panic!("{what}")
        };
        assert_eq!(fault.code.to_string(), code, "{what}");
    }
    street.run_until_idle(clock::millis()).await;
    assert_eq!(street.packets(), 0);
    let rows = street.number("SELECT COUNT(*) FROM ledger WHERE chain = 'exchange' AND kind = 'refused'", &[]).await;
    assert_eq!(rows, 6, "one row each");
}

/// The file is built while its folder is unwritable. The household revokes its authorisation before the file is sent.
#[tokio::test(flavor = "multi_thread")]
async fn revocation_removes_queries_from_an_unsent_file() {
    let street = BankFixture::open().await;
    let books = street.hub.books();
    for number in 0..2 {
        let (consent, mut ask) = household(number);
        ask.providers = vec!["CITIC".to_owned(), "PSBC".to_owned()];
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        request::begin(&books, &ask, "operator").await.unwrap();
    }
    let folders = ["CITIC", "PSBC"].map(|code| street.banks().join(code).join("out"));
    for folder in &folders {
        std::fs::rename(folder, folder.with_extension("away")).unwrap();
        std::fs::write(folder, "no folder").unwrap();
    }
    let start = clock::millis();
    let done = worker::pass(&books, &street.hub.agreements, &street.providers, start).await.unwrap();
    assert_eq!(done.sent, 0, "the folders are unavailable");
    assert_eq!(street.number("SELECT COUNT(*) FROM verification_file WHERE state = 'MADE'", &[]).await, 2);
    assert!(authorisation::revoke(&books, &household(0).0.no, "li", "by letter").await.unwrap());
    for folder in &folders {
        std::fs::remove_file(folder).unwrap();
        std::fs::rename(folder.with_extension("away"), folder).unwrap();
    }
    street.run_until_idle(start + 600_000).await;
    for code in ["CITIC", "PSBC"] {
        let queried: BTreeSet<String> =
            street.seen(code).iter().map(|query| query["subject"]["id_number"].as_str().unwrap().to_owned()).collect();
        assert_eq!(queried, household(1).1.members.into_iter().map(|member| member.id_number).collect(), "{code}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_file_is_resent_and_a_rejected_file_is_reported() {
    let street = BankFixture::open().await;
    let books = street.hub.books();
    for (number, code) in ["CITIC", "JLRCU"].into_iter().enumerate() {
        let (consent, mut ask) = household(number);
        ask.providers = vec![code.to_owned()];
        authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
        request::begin(&books, &ask, "operator").await.unwrap();
        street.behaviours[code].down.store(true, Ordering::Relaxed);
    }
    let start = clock::millis();
    street.pass(start).await;
    let name = |code: &str| street.out(code).into_iter().find(|name| name.ends_with(".REQ")).unwrap();
    // One bank gets a truncated file. The other gets a file with a corrupt header.
    let half = street.banks().join("CITIC/out").join(name("CITIC"));
    let whole = std::fs::read(&half).unwrap();
    std::fs::write(&half, &whole[..whole.len() / 2]).unwrap();
    let foreign = street.banks().join("JLRCU/out").join(name("JLRCU"));
    let other = foreign.with_file_name(name("JLRCU").replace(".REQ", ".TMP"));
    std::fs::rename(&foreign, &other).unwrap();
    let text = std::fs::read(&other).unwrap();
    let spoiled: Vec<u8> = text.iter().enumerate().map(|(at, byte)| if at == 0 { b'X' } else { *byte }).collect();
    std::fs::write(&foreign, spoiled).unwrap();
    std::fs::remove_file(other).unwrap();
    for code in ["CITIC", "JLRCU"] {
        street.behaviours[code].down.store(false, Ordering::Relaxed);
    }
    street.run_until_idle(start + 1000).await;
    street.run_until_idle(start + 20 * 86_400_000).await;
    let queries: Vec<Value> = street.seen("CITIC");
    let numbers: BTreeSet<String> = queries.iter().map(|query| query["query_no"].to_string()).collect();
    assert_eq!((numbers.len(), queries.len()), (household(0).1.members.len(), household(0).1.members.len()));
    let state = "SELECT COUNT(*) FROM verification_query WHERE provider = $1 AND state = $2";
    assert!(street.number(state, &["CITIC".into(), "REFUSED".into()]).await == 0);
    assert_eq!(street.number(state, &["JLRCU".into(), "REFUSED".into()]).await, household(1).1.members.len() as i64);
    let report = verification::report::newest(&books, "HD-1").await.unwrap().unwrap();
    assert_eq!(report["coverage"]["missing"][0]["queries"][0]["code"], "CH-6806", "{report}");
}

/// The query stays open after the first answer, is sent again after three workdays, and expires after five.
#[tokio::test(flavor = "multi_thread")]
async fn a_bank_that_leaves_a_query_open_is_reminded_once() {
    let street = BankFixture::open().await;
    let books = street.hub.books();
    let silent = |place: &usize| household(*place).1.members.iter().any(|member| &member.id_number[14..17] == "908");
    let (consent, mut ask) = household((0..200).find(silent).unwrap());
    ask.providers = vec!["JTRCB".to_owned()];
    let all = ask.members.len();
    authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
    request::begin(&books, &ask, "operator").await.unwrap();
    street.run_until_idle(clock::millis()).await;
    assert_eq!(street.seen("JTRCB").len(), all);
    let reminder = street.number("SELECT remind_at FROM verification_file", &[]).await;
    street.run_until_idle(reminder - 1).await;
    assert_eq!(street.seen("JTRCB").len(), all, "not yet");
    street.run_until_idle(reminder).await;
    street.run_until_idle(reminder + 60_000).await;
    let seen = street.seen("JTRCB");
    assert!(seen.len() > all, "reminded");
    let numbers: BTreeSet<String> = seen.iter().map(|query| query["query_no"].to_string()).collect();
    assert_eq!(numbers.len(), all, "under the same numbers");
    let due = street.number("SELECT MAX(due_at) FROM verification_query", &[]).await;
    assert!(due > reminder);
    street.run_until_idle(due).await;
    let report = verification::report::newest(&books, ask.request_no.as_deref().unwrap()).await.unwrap().unwrap();
    assert_eq!((&report["result"], street.seen("JTRCB").len()), (&json!("PARTIAL"), seen.len()));
}

/// A household disputes one bank's answer. After a second person approves, only that bank is queried again.
#[tokio::test(flavor = "multi_thread")]
async fn approved_appeal_queries_only_the_disputed_bank_again() {
    let street = BankFixture::open().await;
    let books = street.hub.books();
    let healthy = |place: &usize| household(*place).1.members.iter().all(|member| member.id_number.as_bytes()[14] != b'9');
    let (consent, mut ask) = household((0..50).find(healthy).unwrap());
    ask.providers = ["ICBC", "ABC", "CITIC"].map(str::to_owned).to_vec();
    let (number, persons) = (ask.request_no.clone().unwrap(), ask.members.len());
    authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
    request::begin(&books, &ask, "operator").await.unwrap();
    let input = |by| AppealInput { by, reason: "the account was closed" };
    let early = appeal::file_appeal(&books, &number, "ICBC", input("clerk 1")).await.unwrap_err();
    assert_eq!(early.code, appeal::NO_APPEAL, "there is no report yet");
    street.run_until_idle(clock::millis()).await;
    let first = verification::report::newest(&books, &number).await.unwrap().unwrap();
    assert_eq!((&first["version"], &first["appeals"]), (&json!(1), &json!([])), "{first}");
    assert_eq!(
        appeal::file_appeal(&books, &number, "CEB", input("clerk 1")).await.unwrap_err().code,
        appeal::NO_APPEAL,
        "not asked"
    );
    let id = appeal::file_appeal(&books, &number, "ICBC", input("clerk 1")).await.unwrap();
    assert_eq!(
        appeal::file_appeal(&books, &number, "ICBC", input("clerk 2")).await.unwrap_err().code,
        appeal::NO_APPEAL,
        "one at a time"
    );
    assert_eq!(
        appeal::file_appeal(&books, &number, "ICBC", input("clerk 1")).await.unwrap(),
        id,
        "a retry returns the same appeal"
    );
    assert_eq!(appeal::decide(&books, &id, " Clerk 1", true).await.unwrap_err().code, appeal::FOUR_EYES);
    street.run_until_idle(clock::millis()).await;
    assert_eq!(street.seen("ICBC").len(), persons, "nothing is sent before a second person approves");
    assert_eq!(appeal::decide(&books, &id, "head of office", true).await.unwrap(), persons);
    assert_eq!(appeal::decide(&books, &id, "head of office", true).await.unwrap_err().code, appeal::NO_APPEAL, "once");
    street.run_until_idle(clock::millis()).await;
    let seen = ["ICBC", "ABC", "CITIC"].map(|code| street.seen(code).len());
    assert_eq!(seen, [2 * persons, persons, persons], "this bank alone");
    let second = verification::report::newest(&books, &number).await.unwrap().unwrap();
    assert_eq!((&second["version"], &second["appeals"][0]["result"]), (&json!(2), &json!("CONFIRMED")), "{second}");
    assert_eq!((&second["total"], &second["coverage"]), (&first["total"], &first["coverage"]), "nothing counts twice");
    assert!(second["appeals"][0]["as_of"].as_str() > second["as_of"].as_str(), "the second answer is about a later day");
    // If the bank does not answer the second query, its first answer remains valid.
    let id = appeal::file_appeal(&books, &number, "CITIC", input("clerk 1")).await.unwrap();
    street.behaviours["CITIC"].down.store(true, Ordering::Relaxed);
    appeal::decide(&books, &id, "head of office", true).await.unwrap();
    street.pass(clock::millis()).await;
    street.pass(clock::millis() + 30 * 86_400_000).await;
    let third = verification::report::newest(&books, &number).await.unwrap().unwrap();
    let results: Vec<&Value> = third["appeals"].as_array().unwrap().iter().map(|one| &one["result"]).collect();
    assert!(results.contains(&&json!("NO_ANSWER")) && third["version"] == 3, "{third}");
    assert_eq!(third["total"], first["total"]);
    // A second query also needs a valid authorisation.
    let id = appeal::file_appeal(&books, &number, "ABC", input("clerk 1")).await.unwrap();
    authorisation::revoke(&books, &consent.no, "li", "by letter").await.unwrap();
    assert_eq!(appeal::decide(&books, &id, "head of office", true).await.unwrap_err().code.to_string(), "CH-6703");
    assert_eq!(appeal::decide(&books, &id, "head of office", false).await.unwrap(), 0);
}

/// The same files over an SFTP server: one bank with commas, one with fixed width.
#[tokio::test(flavor = "multi_thread")]
async fn exchanges_files_over_sftp() {
    let sshd = Sshd::start().await;
    let server: toml::Table = sshd.source().parse().unwrap();
    let text = |name: &str| server[name].as_str().unwrap().to_owned();
    let sims = Banks::open().await;
    let mut config = sims.config();
    let partners = sims.dir.path().join("partners");
    std::fs::create_dir(&partners).unwrap();
    let names = [("CITIC", BankProtocol::Csv), ("PSBC", BankProtocol::Fixed)];
    for (code, protocol) in names {
        mock_banks::start(&sshd.files(), code, protocol, sims.behaviours[code].clone()).await.unwrap();
        let file = format!("bank-{}.toml", code.to_lowercase());
        let old = std::fs::read_to_string(config.paths.partners.join(&file)).unwrap();
        let lines = format!(
            "[query]\nkey_file = '{}'\nhost_key = '{}'\nevery = '50ms'\nurl = '{}/{code}'",
            text("sftp_key"),
            text("sftp_host_key"),
            text("sftp")
        );
        let url = format!("[query]\nurl = \"${{BANK_{code}_QUERY_URL}}\"");
        assert!(old.contains(&url));
        std::fs::write(partners.join(file), old.replace(&url, &lines)).unwrap();
    }
    config.paths.partners = partners;
    let street = BankFixture::over(sims, config).await;
    let books = street.hub.books();
    let (consent, mut ask) = household(0);
    ask.providers = names.iter().map(|(code, _)| (*code).to_owned()).collect();
    authorisation::submit_synthetic(&books, &consent).await.unwrap().unwrap();
    request::begin(&books, &ask, "operator").await.unwrap();
    let answered = "SELECT COUNT(*) FROM verification_query WHERE state = 'ANSWERED'";
    let start = clock::millis();
    eventually(Duration::from_secs(60), "both banks answer", async || {
        street.pass(start).await;
        street.number(answered, &[]).await == 4
    })
    .await;
    let left = std::fs::read_dir(sshd.files().join("CITIC/in")).unwrap().count();
    assert_eq!((left, street.number("SELECT COUNT(*) FROM verification_report", &[]).await), (0, 1));
}
