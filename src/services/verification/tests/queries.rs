//! Tests of which providers are queried, with which retries and deadlines, and which fields they get.

use control::PauseTarget;
use model::{agreements::partner::AnswerDeadline, clock};
use serde_json::{Value, json};

use super::{
    super::{
        Reply, authorisation, outstanding, report,
        request::{self, RequestOutcome, begin},
        worker::pass,
    },
    Behaviour, FakeProviders, away, fixture, sample_authorisation, sample_request,
};

#[tokio::test]
async fn partner_files_define_which_provider_answers_each_kind() {
    let fixture = fixture().await;
    let providers_for = |kind: &str| {
        fixture
            .verifications
            .providers
            .providers_for(&[kind.to_owned()], &[])
            .iter()
            .map(|source| source.code().to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!((providers_for("DEPOSIT").len(), providers_for("WEALTH").len()), (17, 17));
    for (kind, provider) in [
        ("VEHICLE", "public-security"),
        ("TAX", "tax"),
        ("FUND", "provident-fund"),
        ("SECURITY", "securities"),
        ("HOUSE", "housing"),
        ("WAGE", "hrss"),
        ("BUSINESS", "industry-commerce"),
    ] {
        assert_eq!(providers_for(kind), [provider], "{kind}");
    }
    assert_eq!(fixture.verifications.providers.find("ICBC").unwrap().partner, "bank-icbc");
}

fn car(query: &Value) -> Reply {
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
        "answers": [{ "name": "小型轿车", "number": "吉A12345", "since": "2015-03-01" }] }))
}

/// One report covers all providers, and names those that did not answer.
#[tokio::test]
async fn queries_departments_together_with_seventeen_banks() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(
        &fixture.verifications,
        &sample_authorisation(json!({ "scope": ["DEPOSIT", "WEALTH", "VEHICLE", "TAX"] })),
    )
    .await
    .unwrap()
    .unwrap();
    let outcome = begin(&fixture.verifications, &sample_request(json!({ "kinds": ["DEPOSIT", "VEHICLE", "TAX"] })), "operator")
        .await
        .unwrap();
    assert_eq!(outcome, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 19 });
    let fakes = FakeProviders::new(&[("public-security", car), ("ICBC", away)]);
    for days in [0, 20] {
        let now = clock::millis() + days * clock::DAY_MS;
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), now).await.unwrap();
    }
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    let missing: Vec<&Value> = report["coverage"]["missing"].as_array().unwrap().iter().map(|one| &one["provider"]).collect();
    assert_eq!((missing, &report["result"]), (vec![&json!("ICBC"), &json!("tax")], &json!("PARTIAL")));
    assert_eq!(report["by_kind"], json!([{ "kind": "VEHICLE", "found": null, "count": 1, "declared": null }]));
    assert_eq!(report["discrepancies"], json!([{ "kind": "UNDECLARED_ASSET", "asset": "VEHICLE" }]));
}

#[tokio::test]
async fn a_provider_can_list_open_queries_and_have_them_resent() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("CMB", |_| Reply::Acknowledged)]);
    let next =
        async || pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap().sent;
    assert_eq!((next().await, next().await), (1, 0));
    let event = fakes.banks["CMB"].queries.lock().unwrap()[0].clone();
    let open = outstanding::list(&fixture.verifications, "CMB", (0, ""), 10).await.unwrap();
    let delivery = event.deliveryid.as_ref().unwrap().as_str();
    assert_eq!((&open[0].json["delivery_id"], &open[0].json["due_at"]), (&json!(delivery), &json!(event.dueat)));
    assert!(outstanding::list(&fixture.verifications, "ICBC", (0, ""), 10).await.unwrap().is_empty());
    for id in [open[0].number.as_str(), delivery] {
        let resent =
            outstanding::resend(&fixture.verifications, &fixture.agreements, "CMB", id, outstanding::QueryTransport::Called)
                .await
                .unwrap();
        std::assert_matches!(resent, outstanding::ResendOutcome::Sent);
        assert_eq!((next().await, next().await), (1, 0));
    }
    let to_mailbox =
        outstanding::resend(&fixture.verifications, &fixture.agreements, "CMB", delivery, outstanding::QueryTransport::Mailbox)
            .await
            .unwrap();
    std::assert_matches!(to_mailbox, outstanding::ResendOutcome::Event(again) if again.deliveryid == event.deliveryid);
    std::assert_matches!(
        outstanding::resend(&fixture.verifications, &fixture.agreements, "ICBC", delivery, outstanding::QueryTransport::Mailbox)
            .await
            .unwrap(),
        outstanding::ResendOutcome::None
    );
    // A paused partner cannot have queries put into its mailbox.
    control::pause(
        &fixture.verifications.store,
        &fixture.verifications.keys.ledger,
        PauseTarget::Partner,
        "bank-cmb",
        ("li", ""),
    )
    .await
    .unwrap();
    let to_mailbox =
        outstanding::resend(&fixture.verifications, &fixture.agreements, "CMB", delivery, outstanding::QueryTransport::Mailbox)
            .await
            .unwrap();
    std::assert_matches!(to_mailbox, outstanding::ResendOutcome::Paused);
}

#[tokio::test]
async fn a_bank_sees_five_fields_and_nothing_else() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    let mut numbers = std::collections::BTreeSet::new();
    for (_, bank) in fakes.banks.iter().filter(|(code, _)| *code != "public-security") {
        let queries = bank.queries.lock().unwrap();
        let [query] = queries.as_slice() else { panic!("one query") };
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
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("CMB", away)]);
    let now = clock::millis();
    for step in 0..4 {
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), now + step * 60_000).await.unwrap();
    }
    let queries = fakes.banks["CMB"].queries.lock().unwrap();
    assert_eq!(queries.len(), 4);
    assert!(queries.iter().all(|query| query.data.record["query_no"] == queries[0].data.record["query_no"]));
}

#[test]
fn batch_answers_are_due_after_five_workdays() {
    use time::macros::date;
    let due = request::due(AnswerDeadline::Workdays(5), date!(2017 - 09 - 28), 0);
    // Friday 29 and Saturday 30 September were working days. After the National Day week come 9, 10 and 11 October.
    assert_eq!(clock::rfc3339_of(due), "2017-10-11T17:00:00+08:00");
    assert_eq!(request::due(AnswerDeadline::Time(std::time::Duration::from_secs(7200)), date!(2017 - 09 - 28), 0), 7_200_000);
}

/// A reminder must also reach a bank that has acknowledged its query.
#[tokio::test]
async fn a_reminder_resends_acknowledged_queries_once() {
    fn later(_: &Value) -> Reply {
        Reply::Acknowledged
    }
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let (fakes, now) = (FakeProviders::new(&[("ICBC", later)]), clock::millis());
    for (minutes, asked, sent) in [(0, 1, 17), (30, 1, 18), (31, 0, 18), (180, 1, 19)] {
        let at = now + minutes * 60_000;
        let mut tx = fixture.verifications.store.begin().await.unwrap();
        assert_eq!(outstanding::remind(&fixture.verifications, &mut tx, "HD1", &["ICBC"], at).await.unwrap().len(), asked);
        tx.commit().await.unwrap();
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), at).await.unwrap();
        assert_eq!(fakes.queries_sent(), sent, "{minutes}");
    }
    // A reminder after the authorisation has expired must not cancel acknowledged queries.
    fixture.verifications.store.write("UPDATE authorisation SET valid_to = '2017-06-30'", &[]).await.unwrap();
    let at = now + 4 * 3_600_000;
    let mut tx = fixture.verifications.store.begin().await.unwrap();
    assert!(outstanding::remind(&fixture.verifications, &mut tx, "HD1", &["ICBC"], at).await.unwrap().is_empty());
    tx.commit().await.unwrap();
    assert_eq!(pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), at).await.unwrap().cancelled, 0);
}

#[tokio::test]
async fn a_conflict_is_a_rejection_only_on_the_first_attempt() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let lost: Behaviour = |_| Reply::Unavailable(errors::Fault::new(super::super::UNAVAILABLE, "no answer"));
    let conflict: Behaviour = |_| Reply::Conflict;
    for (minutes, icbc) in [(0, lost), (10, conflict)] {
        let fakes = FakeProviders::new(&[("ICBC", icbc), ("ABC", conflict)]);
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis() + minutes * 60_000).await.unwrap();
    }
    let sql = "SELECT state FROM verification_query WHERE provider IN ('ABC', 'ICBC') ORDER BY provider";
    let states: Vec<String> = fixture.verifications.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert_eq!(states, ["REFUSED", "ACKED"]);
}

/// Some offices identify clerks by ID number, and the ledger is permanent, even for rejected requests.
#[tokio::test]
async fn redacts_the_operators_id_number() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    for (number, signed) in [("HD1", "SQ1"), ("HD2", "SQ2")] {
        let request =
            sample_request(json!({ "request_no": number, "authorisation": signed, "operator": "li 220171199008210137" }));
        begin(&fixture.verifications, &request, "operator").await.unwrap();
    }
    let sql = "SELECT operator FROM verification UNION ALL SELECT body FROM ledger WHERE kind IN ('asked', 'refused')";
    let stored: Vec<String> = fixture.verifications.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert!(stored.len() == 4 && stored.iter().all(|text| text.contains("li ***")), "{stored:?}");
}

/// Otherwise a report would wait after an upgrade for a withheld query that the bank cannot see.
#[tokio::test]
async fn the_upgrade_fills_in_the_delivery_id_of_a_format_1_query() {
    let fixture = fixture().await;
    let crate::storage::VerificationStore { store, keys, providers } = &fixture.verifications;
    let partner = providers.find("ICBC").unwrap().partner.as_str();
    store.write("INSERT INTO mailbox_head (partner, cursor, acknowledged) VALUES ($1, 1, 0)", &[partner.into()]).await.unwrap();
    let sql = "INSERT INTO verification_query (query_no, request_no, member, provider, state, outcome, answer, fault, due_at, \
               next_at, attempts, sent_at, answered_at) VALUES ('Q', 'HD1', 0, 'ICBC', 'ACKED', '', '', '', 0, 0, 1, 0, 0)";
    store.write(sql, &[]).await.unwrap();
    let body = keys.seal(json!({ "type": "asset-query.event", "subject": "Q" }).to_string().as_bytes());
    let sql = "INSERT INTO mailbox (partner, cursor, delivery_id, size, body, at) VALUES ($1, 1, 'D', 9, $2, 0)";
    store.write(sql, &[partner.into(), body.into()]).await.unwrap();
    for _ in 0..2 {
        crate::upgrade::fill_query_delivery_ids(store, keys).await.unwrap();
        assert_eq!(store.read("SELECT delivery_id FROM verification_query", &[]).await.unwrap()[0].text(0), "D");
    }
}
