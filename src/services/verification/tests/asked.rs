//! Who is asked, how often and until when, and the five fields that leave.

use control::PauseTarget;
use model::{agreements::partner::AnswerDeadline, clock};
use serde_json::{Value, json};

use super::{
    super::{
        Reply, authorisation, outstanding, report,
        request::{self, RequestOutcome, begin},
        worker::pass,
    },
    Behaviour, Street, ask, away, desk, paper,
};

#[tokio::test]
async fn partner_files_say_who_answers_what() {
    let desk = desk().await;
    let asked = |kind: &str| {
        desk.books.roll.providers_for(&[kind.to_owned()], &[]).iter().map(|source| source.code().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!((asked("DEPOSIT").len(), asked("WEALTH").len()), (17, 17));
    for (kind, provider) in [
        ("VEHICLE", "public-security"),
        ("TAX", "tax"),
        ("FUND", "provident-fund"),
        ("SECURITY", "securities"),
        ("HOUSE", "housing"),
        ("WAGE", "hrss"),
        ("BUSINESS", "industry-commerce"),
    ] {
        assert_eq!(asked(kind), [provider], "{kind}");
    }
    assert_eq!(desk.books.roll.find("ICBC").unwrap().partner, "bank-icbc");
}

fn car(query: &Value) -> Reply {
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
        "answers": [{ "name": "小型轿车", "number": "吉A12345", "since": "2015-03-01" }] }))
}

/// One request, one report over all who were asked; it names who has not answered.
#[tokio::test]
async fn vehicles_are_asked_beside_seventeen_banks() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({ "scope": ["DEPOSIT", "WEALTH", "VEHICLE", "TAX"] })))
        .await
        .unwrap()
        .unwrap();
    let begun = begin(&desk.books, &ask(json!({ "kinds": ["DEPOSIT", "VEHICLE", "TAX"] })), "operator").await.unwrap();
    assert_eq!(begun, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 19 });
    let street = Street::new(&[("public-security", car), ("ICBC", away)]);
    for days in [0, 20] {
        let now = clock::millis() + days * clock::DAY_MS;
        pass(&desk.books, &desk.agreements, &street.providers(), now).await.unwrap();
    }
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    let missing: Vec<&Value> = report["coverage"]["missing"].as_array().unwrap().iter().map(|one| &one["provider"]).collect();
    assert_eq!((missing, &report["result"]), (vec![&json!("ICBC"), &json!("tax")], &json!("PARTIAL")));
    assert_eq!(report["by_kind"], json!([{ "kind": "VEHICLE", "found": null, "count": 1, "declared": null }]));
    assert_eq!(report["discrepancies"], json!([{ "kind": "UNDECLARED_ASSET", "asset": "VEHICLE" }]));
}

/// What a provider owes, with its deadline; a query that it has lost comes again.
#[tokio::test]
async fn a_provider_sees_what_it_owes_and_may_have_it_again() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let street = Street::new(&[("CMB", |_| Reply::Acknowledged)]);
    let next = async || pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap().sent;
    assert_eq!((next().await, next().await), (1, 0));
    let event = street.banks["CMB"].asked.lock().unwrap()[0].clone();
    let owed = outstanding::list(&desk.books, "CMB", (0, ""), 10).await.unwrap();
    let delivery = event.deliveryid.as_ref().unwrap().as_str();
    assert_eq!((&owed[0].shown["delivery_id"], &owed[0].shown["due_at"]), (&json!(delivery), &json!(event.dueat)));
    assert!(outstanding::list(&desk.books, "ICBC", (0, ""), 10).await.unwrap().is_empty());
    for id in [owed[0].number.as_str(), delivery] {
        let again =
            outstanding::resend(&desk.books, &desk.agreements, "CMB", id, outstanding::QueryTransport::Called).await.unwrap();
        std::assert_matches!(again, outstanding::ResendOutcome::Sent);
        assert_eq!((next().await, next().await), (1, 0));
    }
    let boxed =
        outstanding::resend(&desk.books, &desk.agreements, "CMB", delivery, outstanding::QueryTransport::Mailbox).await.unwrap();
    std::assert_matches!(boxed, outstanding::ResendOutcome::Event(again) if again.deliveryid == event.deliveryid);
    std::assert_matches!(
        outstanding::resend(&desk.books, &desk.agreements, "ICBC", delivery, outstanding::QueryTransport::Mailbox).await.unwrap(),
        outstanding::ResendOutcome::None
    );
    // A partner that was paused could have every open query laid into its mailbox.
    control::pause(&desk.books.store, &desk.books.keys.ledger, PauseTarget::Partner, "bank-cmb", ("li", "")).await.unwrap();
    let boxed =
        outstanding::resend(&desk.books, &desk.agreements, "CMB", delivery, outstanding::QueryTransport::Mailbox).await.unwrap();
    std::assert_matches!(boxed, outstanding::ResendOutcome::Paused);
}

#[tokio::test]
async fn a_bank_sees_five_fields_and_nothing_else() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let street = Street::new(&[]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    let mut numbers = std::collections::BTreeSet::new();
    for (_, bank) in street.banks.iter().filter(|(code, _)| *code != "public-security") {
        let asked = bank.asked.lock().unwrap();
        let [query] = asked.as_slice() else { panic!("one query") };
        let record = query.data.record.as_object().unwrap();
        assert_eq!(record.keys().collect::<Vec<_>>(), ["as_of", "query_no", "subject"]);
        assert_eq!(record["subject"].as_object().unwrap().keys().collect::<Vec<_>>(), ["id_number", "id_type", "name"]);
        let whole = serde_json::to_string(query).unwrap();
        for secret in ["UD-NEW", "HD1", "SQ1", "H1", "220102", "clerk", "480.00", "1000.00"] {
            assert!(!whole.contains(secret), "{secret} in {whole}");
        }
        assert!(numbers.insert(record["query_no"].to_string()), "no two banks share a number");
    }
}

#[tokio::test]
async fn an_unreachable_bank_gets_the_same_number_again() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let street = Street::new(&[("CMB", away)]);
    let now = clock::millis();
    for step in 0..4 {
        pass(&desk.books, &desk.agreements, &street.providers(), now + step * 60_000).await.unwrap();
    }
    let asked = street.banks["CMB"].asked.lock().unwrap();
    assert_eq!(asked.len(), 4);
    assert!(asked.iter().all(|query| query.data.record["query_no"] == asked[0].data.record["query_no"]));
}

#[test]
fn batch_answers_are_due_after_five_workdays() {
    use time::macros::date;
    let due = request::due(AnswerDeadline::Workdays(5), date!(2017 - 09 - 28), 0);
    // Friday 29 and Saturday 30 September (worked), then the week of the National Day; 9, 10 and 11 October.
    assert_eq!(clock::rfc3339_of(due), "2017-10-11T17:00:00+08:00");
    assert_eq!(request::due(AnswerDeadline::Time(std::time::Duration::from_secs(7200)), date!(2017 - 09 - 28), 0), 7_200_000);
}

/// The console said that it was sent again, and nothing left for a bank that had acknowledged its query.
#[tokio::test]
async fn a_reminder_reaches_who_has_acknowledged_and_is_sent_once() {
    fn later(_: &Value) -> Reply {
        Reply::Acknowledged
    }
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let (street, now) = (Street::new(&[("ICBC", later)]), clock::millis());
    for (minutes, open, packets) in [(0, 17, 17), (30, 1, 18), (31, 1, 18)] {
        let at = now + minutes * 60_000;
        let mut tx = desk.books.store.begin().await.unwrap();
        assert_eq!(outstanding::remind(&mut tx, "HD1", at).await.unwrap(), open);
        tx.commit().await.unwrap();
        pass(&desk.books, &desk.agreements, &street.providers(), at).await.unwrap();
        assert_eq!(street.packets(), packets, "{minutes}");
    }
    // A reminder after the last day cancelled what the bank had taken, and the report said INVALID.
    desk.books.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
    let at = now + 3_600_000;
    let mut tx = desk.books.store.begin().await.unwrap();
    assert_eq!(outstanding::remind(&mut tx, "HD1", at).await.unwrap(), 0);
    tx.commit().await.unwrap();
    assert_eq!(pass(&desk.books, &desk.agreements, &street.providers(), at).await.unwrap().cancelled, 0);
}

#[tokio::test]
async fn a_conflict_refuses_the_first_try_only() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let lost: Behaviour = |_| Reply::Unavailable(errors::Fault::new(super::super::UNAVAILABLE, "no answer"));
    let conflict: Behaviour = |_| Reply::Conflict;
    for (minutes, icbc) in [(0, lost), (10, conflict)] {
        let street = Street::new(&[("ICBC", icbc), ("ABC", conflict)]);
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis() + minutes * 60_000).await.unwrap();
    }
    let sql = "SELECT state FROM verification_query WHERE provider IN ('ABC', 'ICBC') ORDER BY provider";
    let states: Vec<String> = desk.books.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert_eq!(states, ["REFUSED", "ACKED"]);
}

/// An office that names its clerks by their identity numbers had these in the ledger for ever, also of a request that was refused.
#[tokio::test]
async fn the_number_of_whoever_asks_is_not_kept() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    for (number, signed) in [("HD1", "SQ1"), ("HD2", "SQ2")] {
        let request = ask(json!({ "request_no": number, "authorisation": signed, "operator": "li 220171199008210137" }));
        begin(&desk.books, &request, "operator").await.unwrap();
    }
    let sql = "SELECT operator FROM verification UNION ALL SELECT body FROM ledger WHERE kind IN ('asked', 'refused')";
    let kept: Vec<String> = desk.books.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert!(kept.len() == 4 && kept.iter().all(|text| text.contains("li ***")), "{kept:?}");
}
