//! Answers that are late, corrected, not understood, or about somebody else.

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
    Street, WIFE, ask, away, desk, found, none, paper, rows,
};

#[tokio::test]
async fn who_does_not_answer_is_named_and_a_late_answer_makes_the_next_report() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let street = Street::new(&[("ICBC", away)]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert!(report::newest(&desk.books, "HD1").await.unwrap().is_none(), "one bank may still answer");
    let later = clock::millis() + 3 * 3_600_000;
    let done = pass(&desk.books, &desk.agreements, &street.providers(), later).await.unwrap();
    assert_eq!((done.expired, done.reports), (1, 1));
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["coverage"]["missing"][0]["provider"]), (&json!("PARTIAL"), &json!("ICBC")));
    let query = street.banks["ICBC"].asked.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(late) = none(&query) else { panic!() };
    let taken = answer::accept_answer(&desk.books, "ICBC", &late).await.unwrap();
    assert_eq!(taken, AnswerOutcome::New { request_no: "HD1".to_owned() });
    assert_eq!(answer::accept_answer(&desk.books, "ICBC", &late).await.unwrap(), AnswerOutcome::Known);
    pass(&desk.books, &desk.agreements, &street.providers(), later).await.unwrap();
    pass(&desk.books, &desk.agreements, &street.providers(), later).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["version"], &report["result"], &report["supersedes"]), (&json!(2), &json!("WITHIN"), &json!("HD1-R1")));
    assert_eq!(pass(&desk.books, &desk.agreements, &street.providers(), later).await.unwrap().reports, 0);
}

/// What a bank corrects makes the next report; the one before is kept and says what took its place.
#[tokio::test]
async fn a_corrected_answer_makes_the_next_report() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    let street = Street::new(&[("JLBANK", found)]);
    let next = async || pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap().reports;
    assert_eq!(next().await, 1);
    let query = street.banks["JLBANK"].asked.lock().unwrap()[0].data.record.clone();
    let said = |balance: &str, at: &str| {
        json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND", "answered_at": at,
            "answers": [{ "account_no": "4567", "balance": balance }] })
    };
    let taken = answer::accept_answer(&desk.books, "JLBANK", &said("99000.00", "2017-07-04T09:00:00+08:00")).await.unwrap();
    assert_eq!(taken, AnswerOutcome::Corrected { request_no: "HD1".to_owned() });
    assert_eq!((next().await, next().await), (1, 0));
    let newest = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!(
        (&newest["total"], &newest["result"], &newest["supersedes"]),
        (&json!("99000.00"), &json!("EXCEED"), &json!("HD1-R1"))
    );
    assert_eq!(newest["corrections"], json!([{ "provider": "JLBANK", "member": 0 }]));
    let first = report::version(&desk.books, "HD1", Some(1)).await.unwrap().unwrap();
    assert_eq!((&first["total"], &first["replaced_by"]), (&json!("1200.50"), &json!("HD1-R2")));
    let kept = desk.books.store.read("SELECT answer FROM verification_earlier", &[]).await.unwrap();
    let before: answer::Answer = desk.books.open(&kept[0].text(0)).unwrap();
    assert_eq!((kept.len(), before.answers[0].balance.as_deref()), (1, Some("1200.50")));
    // What was on its way for long does not take the place of what is newer.
    let old = answer::accept_answer(&desk.books, "JLBANK", &said("1.00", "2017-07-03T09:00:00+08:00")).await.unwrap();
    std::assert_matches!(old, AnswerOutcome::Refused(fault) if fault.code == SECOND_ANSWER);
    assert_eq!(next().await, 0);
    // Nor after a correction without a time, which made the hub forget the time that it had.
    assert_eq!(answer::accept_answer(&desk.books, "JLBANK", &said("98000.00", "")).await.unwrap(), taken);
    let retried = answer::accept_answer(&desk.books, "JLBANK", &said("1.00", "2017-07-03T09:00:00+08:00")).await.unwrap();
    std::assert_matches!(retried, AnswerOutcome::Refused(fault) if fault.code == SECOND_ANSWER);
    // Who read only the report did not learn that a correction was refused.
    for (balance, refused) in [("9万", json!([{ "provider": "JLBANK", "member": 0 }])), ("98000.00", Value::Null)] {
        answer::accept_answer(&desk.books, "JLBANK", &said(balance, "")).await.unwrap();
        assert_eq!(report::newest(&desk.books, "HD1").await.unwrap().unwrap()["refused_corrections"], refused);
    }
}

/// The verdict stood, and nothing told the county that its provider had wanted to correct it.
#[tokio::test]
async fn a_refused_correction_shows_until_the_provider_answers_again() {
    let desk = desk().await;
    let books = &desk.books;
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    begin(books, &ask(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
    let subject = Subject::resident("王建国", WIFE);
    let said = |balance: &str, hour: u8| {
        json!({ "query_no": request::query_no(&books.keys, "HD1", &subject, "CMB"), "subject": subject, "outcome": "FOUND",
            "answered_at": format!("2017-07-03T{hour:02}:00:00"), "answers": [{ "balance": balance }] })
    };
    let shown = async || report::status(books, "HD1").await.unwrap().unwrap()["providers"].clone();
    let with = |code: Option<&str>| json!([{ "provider": "CMB", "state": "ANSWERED", "code": code, "queries": 1 }]);
    let doubted = Some("CH-6711");
    for (balance, hour, code) in [
        ("5", 9, None),
        ("7", 8, None),
        ("9万", 10, doubted),
        ("5", 9, None),
        ("8万", 10, doubted),
        ("80000", 11, None),
        ("7万", 12, doubted),
    ] {
        answer::accept_answer(books, "CMB", &said(balance, hour)).await.unwrap();
        assert_eq!(shown().await, with(code), "{balance} at {hour}");
    }
    assert_eq!(answer::accept_old_answers(books, "CMB", &[said("80000", 11)]).await.unwrap(), [AnswerOutcome::Known]);
    assert_eq!(shown().await, with(doubted), "a file that comes twice says nothing new");
}

fn misspelt(query: &Value) -> Reply {
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": query["subject"], "outcome": "FOUND",
        "answers": [{ "account_no": "4567", "balance_amount": "99000.00" }] }))
}

/// It counts as no answer and not as no money; the query stays open for a right one.
#[tokio::test]
async fn an_answer_that_is_not_understood_leaves_its_query_open() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let street = Street::new(&[("CMB", misspelt), ("ABC", misspelt)]);
    for _ in 0..3 {
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    }
    assert_eq!((street.packets(), rows(&desk.books, "refused").await), (17, 2), "each is asked once, each refusal noted once");
    assert!(report::newest(&desk.books, "HD1").await.unwrap().is_none(), "both may still answer");
    let told = street.banks["CMB"].told.lock().unwrap().clone();
    assert_eq!((told.len(), told[0].code.as_str(), told[0].pointer.as_str()), (1, "CH-6711", "/answers/0/balance_amount"));
    let query = street.banks["CMB"].asked.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(right) = found(&query) else { panic!() };
    assert_eq!(
        answer::accept_answer(&desk.books, "CMB", &right).await.unwrap(),
        AnswerOutcome::New { request_no: "HD1".to_owned() }
    );
    let later = clock::millis() + 3 * 3_600_000;
    pass(&desk.books, &desk.agreements, &street.providers(), later).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&json!("PARTIAL"), &json!("1200.50")));
    let missing = json!([{ "provider": "ABC", "queries": [{ "member": 0, "state": "FAILED", "code": "CH-6711" }] }]);
    assert_eq!(report["coverage"]["missing"], missing);
}

/// The reminder took the code away, and the report told of a bank that had been silent.
#[tokio::test]
async fn a_refused_answer_is_still_named_after_a_reminder() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({ "providers": ["ABC"] })), "operator").await.unwrap();
    let (first, now) = (Street::new(&[("ABC", misspelt)]), clock::millis());
    pass(&desk.books, &desk.agreements, &first.providers(), now).await.unwrap();
    let mut tx = desk.books.store.begin().await.unwrap();
    outstanding::remind(&mut tx, "HD1", now + 1_800_000).await.unwrap();
    tx.commit().await.unwrap();
    let reminded = Street::new(&[("ABC", |_| Reply::Acknowledged)]);
    for later in [1_800_000, 3 * 3_600_000] {
        pass(&desk.books, &desk.agreements, &reminded.providers(), now + later).await.unwrap();
    }
    assert_eq!(reminded.packets(), 1);
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!(report["coverage"]["missing"][0]["queries"], json!([{ "member": 0, "state": "FAILED", "code": "CH-6711" }]));
}

fn somebody_else(query: &Value) -> Reply {
    let subject = json!({ "name": "李明", "id_type": "01", "id_number": query["subject"]["id_number"] });
    Reply::Answer(json!({ "query_no": query["query_no"], "subject": subject, "outcome": "NONE" }))
}

#[tokio::test]
async fn an_answer_about_somebody_else_is_refused_and_no_bank_answers_for_another() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let street = Street::new(&[("ABC", somebody_else)]);
    let done = pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert_eq!((done.answered, done.refused, rows(&desk.books, "refused").await), (16, 1, 1));
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis() + 3 * 3_600_000).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!(
        report["coverage"]["missing"][0],
        json!({ "provider": "ABC", "queries": [{ "member": 0, "state": "FAILED", "code": "CH-6710" }] })
    );
    let query = street.banks["ICBC"].asked.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(stolen) = none(&query) else { panic!() };
    assert!(
        matches!(answer::accept_answer(&desk.books, "ABC", &stolen).await.unwrap(), AnswerOutcome::Refused(fault) if fault.code == BAD_ANSWER)
    );
}

/// Whoever is asked for, the answer is that of the first person, under that one's number.
fn always_the_first(_: &Value) -> Reply {
    let subject = Subject { name: "王建国".to_owned(), id_type: "01".to_owned(), id_number: WIFE.to_owned() };
    let number = request::query_no(&settings::keys::Keys::dry_run(), "HD1", &subject, "CMB");
    Reply::Answer(json!({ "query_no": number, "subject": subject, "outcome": "NONE" }))
}

#[tokio::test]
async fn an_answer_to_another_query_ends_the_one_that_was_asked() {
    let desk = desk().await;
    let other = json!({ "name": "李明", "id_type": "99", "id_number": "X2" });
    let mut signed = other.clone();
    signed["signed"] = json!(true);
    let members = json!({ "members": [{ "name": "王建国", "id_number": WIFE, "signed": true }, signed] });
    authorisation::submit_synthetic(&desk.books, &paper(members)).await.unwrap().unwrap();
    let two = json!({ "providers": ["CMB"], "members": [{ "name": "王建国", "id_number": WIFE }, other] });
    begin(&desk.books, &ask(two), "operator").await.unwrap();
    let street = Street::new(&[("CMB", always_the_first)]);
    for _ in 0..3 {
        pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    }
    assert_eq!(street.packets(), 2, "each is asked once");
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis() + 3 * 3_600_000).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["coverage"]["answered"]), (&json!("PARTIAL"), &json!(1)));
}

/// It failed its file with every pass, before any later file was read or any query sent.
#[tokio::test]
async fn an_answer_to_a_damaged_request_waits_alone_in_its_file() {
    let desk = desk().await;
    let (books, store) = (&desk.books, &desk.books.store);
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    for (number, household) in [("HD1", "H1"), ("HD2", "H2")] {
        begin(books, &ask(json!({ "request_no": number, "household": household, "providers": ["JLBANK"] })), "operator")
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
    let seen =
        super::super::files::received_file::ReceivedFile { books, bank: "JLBANK", name: &name, file, digest: "1".to_owned() };
    let mut stray = lines[1].clone();
    stray[1].push('x');
    let mixed = seen.take(&[lines[0].clone(), stray]).await.unwrap();
    let codes: Vec<&str> = mixed.refused.iter().map(|(code, _)| code.as_str()).collect();
    assert_eq!(codes, [BAD_ANSWER.to_string().as_str(), "CH-8007"], "the file that mends a refusal is to bring it again");
    let first = seen.take(&lines).await.unwrap();
    assert_eq!((first.taken, first.refused.len(), &first.waiting), (1, 0, &vec![queries[0].text(0)]));
    assert!(seen.mark_processed(&first.waiting).await.unwrap());
    assert!(!seen.mark_processed(&first.waiting).await.unwrap(), "the log has it once, not with every pass");
    assert_eq!(seen.previous_result().await.unwrap(), None);
    // What the bank corrects meanwhile stays corrected.
    let subject = json!({ "name": "王建国", "id_type": "01", "id_number": WIFE });
    let Reply::Answer(newer) = found(&json!({ "query_no": queries[1].str(0), "subject": subject })) else { panic!() };
    assert_eq!(
        answer::accept_answer(books, "JLBANK", &newer).await.unwrap(),
        AnswerOutcome::Corrected { request_no: "HD2".to_owned() }
    );
    store.write(put, &[members.into()]).await.unwrap();
    let second = seen.take(&lines).await.unwrap();
    assert_eq!((second.taken, second.waiting.len()), (1, 0));
    seen.mark_processed(&second.waiting).await.unwrap();
    assert_eq!(seen.previous_result().await.unwrap().as_deref(), Some(""));
}
