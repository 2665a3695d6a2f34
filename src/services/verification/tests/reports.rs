//! What a report says of the answers, and how long these are kept.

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
    Street, WIFE, ask, desk, found, none, paper, rows,
};

#[tokio::test]
async fn a_household_is_asked_at_every_bank_once_and_reported() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    // The same person at two addresses is one person.
    let twice = json!({ "members": [{ "name": "王建国", "id_number": WIFE }, { "name": "王建国", "id_number": WIFE }] });
    let begun = begin(&desk.books, &ask(twice.clone()), "operator").await.unwrap();
    assert_eq!(begun, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 17 });
    assert_eq!(
        begin(&desk.books, &ask(twice), "operator").await.unwrap(),
        RequestOutcome::Known { request_no: "HD1".to_owned() }
    );
    let street = Street::new(&[("JLBANK", found)]);
    let done = pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert_eq!((done.sent, done.answered, done.reports), (17, 17, 1));
    let again = pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    assert_eq!(again, Default::default(), "nothing is left to do");
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!(
        (&report["result"], &report["total"], &report["coverage"]["answered"]),
        (&json!("INCONSISTENT"), &json!("1200.50"), &json!(17))
    );
    assert_eq!((&report["foreign_currencies"], &report["limit_per_capita"]), (&json!(["USD"]), &json!("11520.00")));
    assert_eq!(
        (rows(&desk.books, "asked").await, rows(&desk.books, "answered").await, rows(&desk.books, "reported").await),
        (1, 17, 1)
    );
}

#[tokio::test]
async fn details_are_destroyed_when_their_time_is_over_and_the_report_stays() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &ask(json!({})), "operator").await.unwrap();
    let street = Street::new(&[("JLBANK", found)]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    let day = 86_400_000;
    assert_eq!(report::purge_expired_details(&desk.books, clock::millis() + 89 * day, 90).await.unwrap(), 0);
    assert_eq!(report::purge_expired_details(&desk.books, clock::millis() + 91 * day, 90).await.unwrap(), 1);
    assert_eq!(report::purge_expired_details(&desk.books, clock::millis() + 91 * day, 90).await.unwrap(), 0);
    let left = "SELECT q.request_no FROM verification_query q JOIN verification v ON v.request_no = q.request_no WHERE q.answer <> '' OR v.members <> ''";
    assert!(desk.books.store.read(left, &[]).await.unwrap().is_empty());
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["total"], rows(&desk.books, "destroyed").await), (&json!("1200.50"), 1));
    let query = street.banks["ICBC"].asked.lock().unwrap()[0].data.record.clone();
    let Reply::Answer(again) = none(&query) else { panic!() };
    assert!(
        matches!(answer::accept_answer(&desk.books, "ICBC", &again).await.unwrap(), AnswerOutcome::Refused(fault) if fault.code == BAD_ANSWER)
    );
    assert_eq!(pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap(), Default::default());
}

/// What a household had written about its money stayed for ever.
#[tokio::test]
async fn the_reason_of_an_appeal_goes_with_the_details_of_its_request() {
    let desk = desk().await;
    let books = &desk.books;
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    let numbers = ["HD1", "HD2", "HD3"];
    for number in numbers {
        begin(books, &ask(json!({ "request_no": number, "providers": ["JLBANK"] })), "operator").await.unwrap();
    }
    pass(books, &desk.agreements, &Street::new(&[]).providers(), clock::millis()).await.unwrap();
    for number in numbers {
        appeal::file_appeal(books, number, "JLBANK", appeal::AppealInput { by: "li", reason: "closed" }).await.unwrap();
    }
    // The first is due, the second was closed by the released version, and the third is young.
    for sql in [
        "UPDATE verification SET at = 1 WHERE request_no = 'HD1'",
        "UPDATE verification_report SET at = 1 WHERE request_no = 'HD1'",
        "UPDATE verification SET state = 'CLOSED' WHERE request_no = 'HD2'",
    ] {
        books.store.write(sql, &[]).await.unwrap();
    }
    assert_eq!(report::purge_expired_details(books, clock::millis(), 90).await.unwrap(), 1);
    let left = books.store.read("SELECT request_no FROM verification_appeal WHERE reason <> ''", &[]).await.unwrap();
    assert_eq!(left.iter().map(|row| row.text(0)).collect::<Vec<_>>(), ["HD3"]);
    assert_eq!(appeal::reasons(books, "HD3").await.unwrap().into_values().collect::<Vec<_>>(), ["closed"]);
    assert_eq!(appeal::list(books, None).await.unwrap().len(), 3);
}

fn rich(query: &Value) -> Reply {
    Reply::Answer(json!({
        "query_no": query["query_no"], "subject": { "name": "王 建国", "id_type": "99", "id_number": "ab1x" }, "outcome": "FOUND",
        "answers": [{ "balance": "1,000", "wealth_value": "900000", "currency": "RMB", "large_outflows": [{ "amount": "5", "to": "6228" }] }],
    }))
}

#[tokio::test]
async fn only_the_kinds_that_were_asked_for_are_kept_however_people_write() {
    let desk = desk().await;
    let members = json!({ "members": [{ "name": "王建国", "id_type": "99", "id_number": "AB1X", "signed": true }] });
    authorisation::submit_synthetic(&desk.books, &paper(members)).await.unwrap().unwrap();
    let person = |number: &str| json!({ "name": "王建国", "id_type": "99", "id_number": number });
    let change = json!({ "kinds": ["DEPOSIT"], "providers": ["CMB"], "declared": { "DEPOSIT": "1,000.00" },
        "members": [person("AB1X"), person("ab1x")] });
    let begun = begin(&desk.books, &ask(change), "operator").await.unwrap();
    assert_eq!(begun, RequestOutcome::Open { request_no: "HD1".to_owned(), queries: 1 });
    let street = Street::new(&[("CMB", rich)]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&json!("WITHIN"), &json!("1000.00")), "{report}");
    for amount in ["79228162514264337593543950335", "-1", "much"] {
        let fault = begin(&desk.books, &ask(json!({ "standard_month": amount })), "operator").await.unwrap_err();
        assert_eq!(fault.code, UNREADABLE, "{amount}");
    }
}

#[tokio::test]
async fn without_a_standard_there_are_sums_and_no_verdict() {
    let desk = desk().await;
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    let asked =
        json!({ "standard_month": null, "providers": ["JLBANK"], "declared": { "DEPOSIT": "9999999", "WEALTH": "9999999" } });
    begin(&desk.books, &ask(asked), "operator").await.unwrap();
    let street = Street::new(&[("JLBANK", found)]);
    pass(&desk.books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
    let report = report::newest(&desk.books, "HD1").await.unwrap().unwrap();
    assert_eq!((&report["result"], &report["total"]), (&Value::Null, &json!("1200.50")), "{report}");
}

/// An appeal that was approved again after a restore had the number of the lost query: its answer counted as one about today.
#[tokio::test]
async fn the_number_of_a_second_query_is_of_its_day() {
    let (desk, asked) = (desk().await, ask(json!({ "providers": ["JLBANK"] })));
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    begin(&desk.books, &asked, "operator").await.unwrap();
    pass(&desk.books, &desk.agreements, &Street::new(&[]).providers(), clock::millis()).await.unwrap();
    let id = appeal::file_appeal(&desk.books, "HD1", "JLBANK", appeal::AppealInput { by: "li", reason: "closed" }).await.unwrap();
    appeal::decide(&desk.books, &id, "wang", true).await.unwrap();
    let second = desk.books.store.read("SELECT query_no, as_of FROM verification_query WHERE turn = 1", &[]).await.unwrap();
    assert_eq!(
        second[0].text(0),
        query_no(&desk.books.keys, "HD1", &asked.members[0], &format!("JLBANK/1/{}", second[0].text(1)))
    );
}

/// A report that was issued between two reads stood beside `OPEN` and `report_version` 0.
#[tokio::test]
async fn a_status_shows_no_report_that_was_issued_after_it() {
    let desk = desk().await;
    let books = &desk.books;
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    begin(books, &ask(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    let before = report::status(books, "HD1").await.unwrap().unwrap();
    pass(books, &desk.agreements, &Street::new(&[]).providers(), clock::millis()).await.unwrap();
    let after = report::status(books, "HD1").await.unwrap().unwrap();
    for named in [None, Some(1)] {
        assert!(report::report_for_status(books, &before, named).await.unwrap().is_none());
        assert_eq!(report::report_for_status(books, &after, named).await.unwrap().unwrap()["report_no"], "HD1-R1");
    }
    // As the first statement of a status saw it.
    books.store.write("UPDATE verification SET state = 'OPEN', version = 0", &[]).await.unwrap();
    assert_eq!(report::status(books, "HD1").await.unwrap().unwrap()["reports"], json!([]));
}

/// Another verdict came under the number and version of a report that the store had lost and the partner had.
#[tokio::test]
async fn after_a_restore_no_report_has_the_number_of_a_lost_one() {
    let (desk, street) = (desk().await, Street::new(&[]));
    let books = &desk.books;
    let newest = async || {
        pass(books, &desk.agreements, &street.providers(), clock::millis()).await.unwrap();
        report::newest(books, "HD1").await.unwrap().unwrap()
    };
    authorisation::submit_synthetic(books, &paper(json!({}))).await.unwrap().unwrap();
    begin(books, &ask(json!({ "providers": ["JLBANK"] })), "operator").await.unwrap();
    assert_eq!(newest().await["version"], 1);
    // The day before the household signed, and the day on which it did.
    for (restored, version) in [(1_498_536_000_000_i64, 2_i64), (1_498_622_400_000, 1_498_622_401), (0, 1_498_622_402)] {
        books.store.write("INSERT INTO restored (at, day, seq) VALUES ($1, '', 0)", &[restored.into()]).await.unwrap();
        let before = newest().await;
        books.store.write("UPDATE verification SET state = 'OPEN', appealed = 1", &[]).await.unwrap();
        let next = newest().await;
        assert_eq!((&next["version"], &next["supersedes"]), (&json!(version), &before["report_no"]));
        let before = report::version(books, "HD1", before["version"].as_i64()).await.unwrap().unwrap();
        assert_eq!(before["replaced_by"], format!("HD1-R{version}"));
    }
}
