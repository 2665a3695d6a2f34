//! Tests of report contents, and of how long answers are retained.

use model::clock;
use serde_json::{Value, json};

use super::{
    super::{
        BAD_ANSWER, Reply, UNREADABLE,
        answer::{self, AnswerOutcome},
        appeal, authorisation, report,
        request::{RequestOutcome, begin, query_no},
        worker::pass,
    },
    FakeProviders, WIFE, fixture, found, none, rows, sample_authorisation, sample_request,
};

#[tokio::test]
async fn queries_every_bank_once_and_issues_a_report() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    // The same person at two addresses is one person.
    let twice = json!({ "members": [{ "name": "王建国", "id_number": WIFE }, { "name": "王建国", "id_number": WIFE }] });
    let outcome = begin(&fixture.verifications, &sample_request(twice.clone()), "operator").await.unwrap();
    assert_eq!(outcome, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 17 });
    assert_eq!(
        begin(&fixture.verifications, &sample_request(twice), "operator").await.unwrap(),
        RequestOutcome::Duplicate { request_no: "HD1".to_owned() }
    );
    let fakes = FakeProviders::new(&[("JLBANK", found)]);
    let done = pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert_eq!((done.sent, done.answered, done.reports), (17, 17, 1));
    let second_pass = pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert_eq!(second_pass, Default::default(), "nothing is left to do");
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!(
        (&report["result"], &report["total"], &report["coverage"]["answered"]),
        (&json!("INCONSISTENT"), &json!("1200.50"), &json!(17))
    );
    assert_eq!((&report["foreign_currencies"], &report["limit_per_capita"]), (&json!(["USD"]), &json!("11520.00")));
    assert_eq!(
        (
            rows(&fixture.verifications, "asked").await,
            rows(&fixture.verifications, "answered").await,
            rows(&fixture.verifications, "reported").await
        ),
        (1, 17, 1)
    );
}

#[tokio::test]
async fn erases_details_after_retention_and_keeps_the_report() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("JLBANK", found)]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    let day = 86_400_000;
    assert_eq!(report::purge_expired_details(&fixture.verifications, clock::millis() + 89 * day, 90).await.unwrap(), 0);
    assert_eq!(report::purge_expired_details(&fixture.verifications, clock::millis() + 91 * day, 90).await.unwrap(), 1);
    assert_eq!(report::purge_expired_details(&fixture.verifications, clock::millis() + 91 * day, 90).await.unwrap(), 0);
    let left = "SELECT q.request_no FROM verification_query q JOIN verification v ON v.request_no = q.request_no WHERE q.answer <> '' OR v.members <> ''";
    assert!(fixture.verifications.store.read(left, &[]).await.unwrap().is_empty());
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["total"], rows(&fixture.verifications, "destroyed").await), (&json!("1200.50"), 1));
    let query = fakes.banks["ICBC"].queries.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(repeated) = none(&query) else { panic!() };
    assert!(
        matches!(answer::accept_answer(&fixture.verifications, "ICBC", &repeated).await.unwrap(), AnswerOutcome::Refused(fault) if fault.code == BAD_ANSWER)
    );
    assert_eq!(
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap(),
        Default::default()
    );
}

/// The reason may describe the household's finances.
#[tokio::test]
async fn erases_appeal_reasons_with_the_request_details() {
    let fixture = fixture().await;
    let verifications = &fixture.verifications;
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    let numbers = ["HD1", "HD2", "HD3"];
    for number in numbers {
        begin(verifications, &sample_request(json!({ "request_no": number, "providers": ["JLBANK"] })), "operator")
            .await
            .unwrap();
    }
    pass(verifications, &fixture.agreements, &FakeProviders::new(&[]).providers(), clock::millis()).await.unwrap();
    for number in numbers {
        appeal::file_appeal(verifications, number, "JLBANK", appeal::AppealInput { by: "li", reason: "closed" }).await.unwrap();
    }
    // The first has expired, the second was closed while its appeal was filed, and the third is recent.
    for sql in [
        "UPDATE verification SET at = 1 WHERE request_no = 'HD1'",
        "UPDATE verification_report SET at = 1 WHERE request_no = 'HD1'",
        "UPDATE verification SET state = 'CLOSED' WHERE request_no = 'HD2'",
    ] {
        verifications.store.write(sql, &[]).await.unwrap();
    }
    assert_eq!(report::purge_expired_details(verifications, clock::millis(), 90).await.unwrap(), 1);
    let left = verifications.store.read("SELECT request_no FROM verification_appeal WHERE reason <> ''", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["HD3"]);
    assert_eq!(appeal::reasons(verifications, "HD3").await.unwrap().into_values().collect::<Vec<_>>(), ["closed"]);
    assert_eq!(appeal::list(verifications, None).await.unwrap().len(), 3);
}

fn rich(query: &Value) -> Reply {
    Reply::Answer(json!({
        "query_no": query["query_no"], "subject": { "name": "王 建国", "id_type": "99", "id_number": "ab1x" }, "outcome": "FOUND",
        "answers": [{ "balance": "1,000", "wealth_value": "900000", "currency": "RMB", "large_outflows": [{ "amount": "5", "to": "6228" }] }],
    }))
}

#[tokio::test]
async fn keeps_only_the_requested_kinds_in_any_spelling() {
    let fixture = fixture().await;
    let members = json!({ "members": [{ "name": "王建国", "id_type": "99", "id_number": "AB1X", "signed": true }] });
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(members)).await.unwrap().unwrap();
    let person = |number: &str| json!({ "name": "王建国", "id_type": "99", "id_number": number });
    let change = json!({ "kinds": ["DEPOSIT"], "providers": ["CMB"], "declared": { "DEPOSIT": "1,000.00" },
        "members": [person("AB1X"), person("ab1x")] });
    let outcome = begin(&fixture.verifications, &sample_request(change), "operator").await.unwrap();
    assert_eq!(outcome, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 1 });
    let fakes = FakeProviders::new(&[("CMB", rich)]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&json!("WITHIN"), &json!("1000.00")), "{report}");
    for amount in ["79228162514264337593543950335", "-1", "much"] {
        let fault =
            begin(&fixture.verifications, &sample_request(json!({ "standard_month": amount })), "operator").await.unwrap_err();
        assert_eq!(fault.code, UNREADABLE, "{amount}");
    }
}

#[tokio::test]
async fn without_a_monthly_standard_a_report_has_totals_but_no_verdict() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    let change =
        json!({ "standard_month": null, "providers": ["JLBANK"], "declared": { "DEPOSIT": "9999999", "WEALTH": "9999999" } });
    begin(&fixture.verifications, &sample_request(change), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("JLBANK", found)]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&Value::Null, &json!("1200.50")), "{report}");
}

/// After a restore, a reapproved appeal must not reuse the lost query's number, whose answer is about another date.
#[tokio::test]
async fn an_appeal_query_number_includes_its_date() {
    let (fixture, request) = (fixture().await, sample_request(json!({ "providers": ["JLBANK"] })));
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &request, "operator").await.unwrap();
    pass(&fixture.verifications, &fixture.agreements, &FakeProviders::new(&[]).providers(), clock::millis()).await.unwrap();
    let id = appeal::file_appeal(&fixture.verifications, "HD1", "JLBANK", appeal::AppealInput { by: "li", reason: "closed" })
        .await
        .unwrap();
    appeal::decide(&fixture.verifications, &id, "wang", true).await.unwrap();
    let second =
        fixture.verifications.store.read("SELECT query_no, as_of FROM verification_query WHERE turn = 1", &[]).await.unwrap();
    assert_eq!(
        second[0].text(0),
        query_no(&fixture.verifications.keys, "HD1", &request.members[0], &format!("JLBANK/1/{}", second[0].text(1)))
    );
}

/// A report issued between two reads must not appear next to `OPEN` and `report_version` 0.
#[tokio::test]
async fn a_status_shows_no_report_that_was_issued_after_it() {
    let fixture = fixture().await;
    let verifications = &fixture.verifications;
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(verifications, &sample_request(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    let before = report::status(verifications, "HD1").await.unwrap().unwrap();
    pass(verifications, &fixture.agreements, &FakeProviders::new(&[]).providers(), clock::millis()).await.unwrap();
    let after = report::status(verifications, "HD1").await.unwrap().unwrap();
    for named in [None, Some(1)] {
        assert!(report::report_for_status(verifications, &before, named).await.unwrap().is_none());
        assert_eq!(report::report_for_status(verifications, &after, named).await.unwrap().unwrap()["report_no"], "HD1-R1");
    }
    // The state that the first query of the status saw.
    verifications.store.write("UPDATE verification SET state = 'OPEN', version = 0", &[]).await.unwrap();
    assert_eq!(report::status(verifications, "HD1").await.unwrap().unwrap()["reports"], json!([]));
}

/// A partner may hold a report that the restore has lost.
#[tokio::test]
async fn a_restore_does_not_reuse_the_number_of_a_lost_report() {
    let (fixture, fakes) = (fixture().await, FakeProviders::new(&[]));
    let verifications = &fixture.verifications;
    let newest = async || {
        pass(verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
        report::newest(verifications, "HD1").await.unwrap().unwrap()
    };
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(verifications, &sample_request(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    assert_eq!(newest().await["version"], 1);
    // A restore on the day before the household signed, and one on the signing day.
    for (restored, version) in [(1_498_536_000_000_i64, 2_i64), (1_498_622_400_000, 1_498_622_401), (0, 1_498_622_402)] {
        verifications.store.write("INSERT INTO restored (at, day, seq) VALUES ($1, '', 0)", &[restored.into()]).await.unwrap();
        let before = newest().await;
        verifications.store.write("UPDATE verification SET state = 'OPEN', appealed = 1", &[]).await.unwrap();
        let next = newest().await;
        assert_eq!((&next["version"], &next["supersedes"]), (&json!(version), &before["report_no"]));
        let before = report::version(verifications, "HD1", before["version"].as_i64()).await.unwrap().unwrap();
        assert_eq!(before["replaced_by"], format!("HD1-R{version}"));
    }
}
