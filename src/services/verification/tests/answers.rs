//! Tests of answers that are late, corrected, invalid or about another person.

use model::clock;
use serde_json::{Value, json};

use super::{
    super::{
        BAD_ANSWER, Reply, SECOND_ANSWER, Subject,
        answer::{self, AnswerOutcome},
        authorisation, outstanding, report,
        request::{self, begin},
        worker::pass,
    },
    FakeProviders, WIFE, away, fixture, found, none, rows, sample_authorisation, sample_request,
};

#[tokio::test]
async fn reports_a_missing_provider_and_reissues_after_a_late_answer() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("ICBC", away)]);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert!(report::newest(&fixture.verifications, "HD1").await.unwrap().is_none(), "one bank may still answer");
    let later = clock::millis() + 3 * 3_600_000;
    let done = pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), later).await.unwrap();
    assert_eq!((done.expired, done.reports), (1, 1));
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["coverage"]["missing"][0]["provider"]), (&json!("PARTIAL"), &json!("ICBC")));
    let query = fakes.banks["ICBC"].queries.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(late) = none(&query) else { panic!() };
    let outcome = answer::accept_answer(&fixture.verifications, "ICBC", &late).await.unwrap();
    assert_eq!(outcome, AnswerOutcome::New { request_no: "HD1".to_owned() });
    assert_eq!(answer::accept_answer(&fixture.verifications, "ICBC", &late).await.unwrap(), AnswerOutcome::Duplicate);
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), later).await.unwrap();
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), later).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["version"], &report["result"], &report["supersedes"]), (&json!(2), &json!("WITHIN"), &json!("HD1-R1")));
    assert_eq!(pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), later).await.unwrap().reports, 0);
}

/// The previous report is kept and names its replacement.
#[tokio::test]
async fn a_corrected_answer_triggers_a_new_report() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("JLBANK", found)]);
    let next =
        async || pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap().reports;
    assert_eq!(next().await, 1);
    let query = fakes.banks["JLBANK"].queries.lock().unwrap()[0].data.record.clone();
    let reply = |balance: &str, at: &str| {
        json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND", "answered_at": at,
            "answers": [{ "account_no": "4567", "balance": balance }] })
    };
    let outcome =
        answer::accept_answer(&fixture.verifications, "JLBANK", &reply("99000.00", "2017-07-04T09:00:00+08:00")).await.unwrap();
    assert_eq!(outcome, AnswerOutcome::Corrected { request_no: "HD1".to_owned() });
    assert_eq!((next().await, next().await), (1, 0));
    let newest = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!(
        (&newest["total"], &newest["result"], &newest["supersedes"]),
        (&json!("99000.00"), &json!("EXCEED"), &json!("HD1-R1"))
    );
    assert_eq!(newest["corrections"], json!([{ "provider": "JLBANK", "member": 0 }]));
    let first = report::version(&fixture.verifications, "HD1", Some(1)).await.unwrap().unwrap();
    assert_eq!((&first["total"], &first["replaced_by"]), (&json!("1200.50"), &json!("HD1-R2")));
    let kept = fixture.verifications.store.read("SELECT answer FROM verification_earlier", &[]).await.unwrap();
    let before: answer::Answer = fixture.verifications.open(&kept[0].text(0)).unwrap();
    assert_eq!((kept.len(), before.answers[0].balance.as_deref()), (1, Some("1200.50")));
    // A delayed older answer does not replace a newer one.
    let old = answer::accept_answer(&fixture.verifications, "JLBANK", &reply("1.00", "2017-07-03T09:00:00+08:00")).await.unwrap();
    std::assert_matches!(old, AnswerOutcome::Refused(fault) if fault.code == SECOND_ANSWER);
    assert_eq!(next().await, 0);
    // That also holds after a correction without a time.
    assert_eq!(answer::accept_answer(&fixture.verifications, "JLBANK", &reply("98000.00", "")).await.unwrap(), outcome);
    let retried =
        answer::accept_answer(&fixture.verifications, "JLBANK", &reply("1.00", "2017-07-03T09:00:00+08:00")).await.unwrap();
    std::assert_matches!(retried, AnswerOutcome::Refused(fault) if fault.code == SECOND_ANSWER);
    // The report shows that a correction was rejected.
    for (balance, refused) in [("9万", json!([{ "provider": "JLBANK", "member": 0 }])), ("98000.00", Value::Null)] {
        answer::accept_answer(&fixture.verifications, "JLBANK", &reply(balance, "")).await.unwrap();
        assert_eq!(report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap()["refused_corrections"], refused);
    }
}

/// The county must see that the provider tried to correct the answer.
#[tokio::test]
async fn a_rejected_correction_shows_until_the_provider_answers_again() {
    let fixture = fixture().await;
    let verifications = &fixture.verifications;
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(verifications, &sample_request(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let subject = Subject::resident("王建国", WIFE);
    let reply = |balance: &str, hour: u8| {
        json!({ "query_no": request::query_no(&verifications.keys, "HD1", &subject, "CMB"), "subject": subject, "outcome": "FOUND",
            "answered_at": format!("2017-07-03T{hour:02}:00:00"), "answers": [{ "balance": balance }] })
    };
    let shown = async || report::status(verifications, "HD1").await.unwrap().unwrap()["providers"].clone();
    let with = |code: Option<&str>| json!([{ "provider": "CMB", "state": "ANSWERED", "code": code, "queries": 1 }]);
    let flagged = Some("CH-6711");
    for (balance, hour, code) in [
        ("5", 9, None),
        ("7", 8, None),
        ("9万", 10, flagged),
        ("5", 9, None),
        ("8万", 10, flagged),
        ("80000", 11, None),
        ("7万", 12, flagged),
    ] {
        answer::accept_answer(verifications, "CMB", &reply(balance, hour)).await.unwrap();
        assert_eq!(shown().await, with(code), "{balance} at {hour}");
    }
    assert_eq!(
        answer::accept_old_answers(verifications, "CMB", &[reply("80000", 11)]).await.unwrap(),
        [AnswerOutcome::Duplicate]
    );
    assert_eq!(shown().await, with(flagged), "a duplicate file does not clear the flag");
}

fn misspelt(query: &Value) -> Reply {
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
        "answers": [{ "account_no": "4567", "balance_amount": "99000.00" }] }))
}

/// It counts as no answer, not as no money.
#[tokio::test]
async fn an_invalid_answer_leaves_its_query_open() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("CMB", misspelt), ("ABC", misspelt)]);
    for _ in 0..3 {
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    }
    assert_eq!(
        (fakes.queries_sent(), rows(&fixture.verifications, "refused").await),
        (17, 2),
        "each bank is queried once, and each rejection is logged once"
    );
    assert!(report::newest(&fixture.verifications, "HD1").await.unwrap().is_none(), "both may still answer");
    let rejections = fakes.banks["CMB"].rejections.lock().unwrap().clone();
    assert_eq!(
        (rejections.len(), rejections[0].code.as_str(), rejections[0].pointer.as_str()),
        (1, "CH-6711", "/answers/0/balance_amount")
    );
    let query = fakes.banks["CMB"].queries.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(right) = found(&query) else { panic!() };
    assert_eq!(
        answer::accept_answer(&fixture.verifications, "CMB", &right).await.unwrap(),
        AnswerOutcome::New { request_no: "HD1".to_owned() }
    );
    let later = clock::millis() + 3 * 3_600_000;
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), later).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&json!("PARTIAL"), &json!("1200.50")));
    let missing = json!([{ "provider": "ABC", "queries": [{ "member": 0, "state": "FAILED", "code": "CH-6711" }] }]);
    assert_eq!(report["coverage"]["missing"], missing);
}

/// A reminder must not clear the error code, or the report would call the bank silent.
#[tokio::test]
async fn a_rejected_answer_is_still_reported_after_a_reminder() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({ "providers": ["ABC"] })), "operator").await.unwrap();
    let (first, now) = (FakeProviders::new(&[("ABC", misspelt)]), clock::millis());
    pass(&fixture.verifications, &fixture.agreements, &first.providers(), now).await.unwrap();
    let mut tx = fixture.verifications.store.begin().await.unwrap();
    outstanding::remind(&fixture.verifications, &mut tx, "HD1", &["ABC"], now + 1_800_000).await.unwrap();
    tx.commit().await.unwrap();
    let reminded = FakeProviders::new(&[("ABC", |_| Reply::Acknowledged)]);
    for later in [1_800_000, 3 * 3_600_000] {
        pass(&fixture.verifications, &fixture.agreements, &reminded.providers(), now + later).await.unwrap();
    }
    assert_eq!(reminded.queries_sent(), 1);
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!(report["coverage"]["missing"][0]["queries"], json!([{ "member": 0, "state": "FAILED", "code": "CH-6711" }]));
}

fn somebody_else(query: &Value) -> Reply {
    let subject = json!({ "name": "李明", "id_type": "01", "id_number": query["subject"]["id_number"] });
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": subject, "outcome": "NONE" }))
}

#[tokio::test]
async fn rejects_an_answer_about_another_person_or_from_another_bank() {
    let fixture = fixture().await;
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    begin(&fixture.verifications, &sample_request(json!({})), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("ABC", somebody_else)]);
    let done = pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    assert_eq!((done.answered, done.refused, rows(&fixture.verifications, "refused").await), (16, 1, 1));
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis() + 3 * 3_600_000).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!(
        report["coverage"]["missing"][0],
        json!({ "provider": "ABC", "queries": [{ "member": 0, "state": "FAILED", "code": "CH-6710" }] })
    );
    let query = fakes.banks["ICBC"].queries.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(stolen) = none(&query) else { panic!() };
    assert!(
        matches!(answer::accept_answer(&fixture.verifications, "ABC", &stolen).await.unwrap(), AnswerOutcome::Refused(fault) if fault.code == BAD_ANSWER)
    );
}

/// Always replies about the first person, with that person's query number.
fn always_the_first(_: &Value) -> Reply {
    let subject = Subject { name: "王建国".to_owned(), id_type: "01".to_owned(), id_number: WIFE.to_owned() };
    let number = request::query_no(&settings::keys::Keys::dry_run(), "HD1", &subject, "CMB");
    Reply::Answer(json!({ "query_no": number, "subject": subject, "outcome": "NONE" }))
}

#[tokio::test]
async fn an_answer_to_another_query_does_not_cause_a_resend() {
    let fixture = fixture().await;
    let other = json!({ "name": "李明", "id_type": "99", "id_number": "X2" });
    let mut signed = other.clone();
    signed["signed"] = json!(true);
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE, "signed": true }, signed] });
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(members)).await.unwrap().unwrap();
    let two = json!({ "providers": ["CMB"], "members": [{ "name": "王建国", "id_number": WIFE }, other] });
    begin(&fixture.verifications, &sample_request(two), "operator").await.unwrap();
    let fakes = FakeProviders::new(&[("CMB", always_the_first)]);
    for _ in 0..3 {
        pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis()).await.unwrap();
    }
    assert_eq!(fakes.queries_sent(), 2, "each query is sent once");
    pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis() + 3 * 3_600_000).await.unwrap();
    let report = report::newest(&fixture.verifications, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["coverage"]["answered"]), (&json!("PARTIAL"), &json!(1)));
}

/// It must not block the other answers, later files or outgoing queries.
#[tokio::test]
async fn only_the_answer_to_a_damaged_request_waits_in_its_file() {
    let fixture = fixture().await;
    let (verifications, store) = (&fixture.verifications, &fixture.verifications.store);
    authorisation::submit_synthetic(verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    for (number, household) in [("HD1", "H1"), ("HD2", "H2")] {
        begin(
            verifications,
            &sample_request(json!({ "request_no": number, "household": household, "providers": ["JLBANK"] })),
            "operator",
        )
        .await
        .unwrap();
    }
    let queries = store.read("SELECT query_no FROM verification_query ORDER BY request_no", &[]).await.unwrap();
    let line = |query: &db::Row| -> Vec<String> {
        format!("D,{},王建国,01,{WIFE},NONE,,,,,,,,", query.str(0)).split(',').map(str::to_owned).collect()
    };
    let lines: Vec<Vec<String>> = queries.iter().map(line).collect();
    let members = store.read("SELECT members FROM verification WHERE request_no = 'HD1'", &[]).await.unwrap()[0].text(0);
    let put = "UPDATE verification SET members = $1 WHERE request_no = 'HD1'";
    store.write(put, &["damaged".into()]).await.unwrap();
    let file = "JLHD_JLBANK_20170703_0001.RSP";
    let (name, _) = super::super::files::BatchFileName::parse(super::super::files::QUERIES, file).unwrap();
    let received = super::super::files::received_file::ReceivedFile {
        verifications,
        bank: "JLBANK",
        name: &name,
        file,
        digest: "1".to_owned(),
    };
    let mut stray = lines[1].clone();
    stray[1].push('x');
    let mixed = received.apply(&[lines[0].clone(), stray]).await.unwrap();
    let codes: Vec<&str> = mixed.refused.iter().map(|(code, _)| code.as_str()).collect();
    assert_eq!(codes, [BAD_ANSWER.to_string().as_str(), "CH-8007"], "the corrected file must include the waiting answer again");
    let first = received.apply(&lines).await.unwrap();
    assert_eq!((first.accepted, first.refused.len(), &first.waiting), (1, 0, &vec![queries[0].text(0)]));
    assert!(received.mark_processed(&first.waiting).await.unwrap());
    assert!(!received.mark_processed(&first.waiting).await.unwrap(), "it is logged once, not on every pass");
    assert_eq!(received.previous_result().await.unwrap(), None);
    // A correction that arrives in the meantime is not undone.
    let subject = json!({ "name": "王建国", "id_type": "01", "id_number": WIFE });
    let Reply::Answer(newer) = found(&json!({ "query_no": queries[1].str(0), "subject": subject })) else { panic!() };
    assert_eq!(
        answer::accept_answer(verifications, "JLBANK", &newer).await.unwrap(),
        AnswerOutcome::Corrected { request_no: "HD2".to_owned() }
    );
    store.write(put, &[members.into()]).await.unwrap();
    let second = received.apply(&lines).await.unwrap();
    assert_eq!((second.accepted, second.waiting.len()), (1, 0));
    received.mark_processed(&second.waiting).await.unwrap();
    assert_eq!(received.previous_result().await.unwrap().as_deref(), Some(""));
}
