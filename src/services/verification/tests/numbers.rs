//! Tests that request and query numbers reveal no persons, and that numbers from data format 1 stay unchanged.

use model::{
    clock,
    event::{ContentHash, Event, EventId},
};
use serde_json::json;

use super::{
    super::{
        Subject, appeal, authorisation,
        request::{Request, RequestOutcome, begin, public_id},
        worker::pass,
    },
    Desk, Street, WIFE, ask, desk, paper,
};

fn unnumbered() -> Request {
    ask(json!({ "request_no": null, "providers": ["CMB"] }))
}

/// Creates a fixture with this hash key and submits [`unnumbered`]. Also returns the request number.
async fn opened(key: u8) -> (Desk, String) {
    let mut fixture = desk().await;
    fixture.books.keys.hmac = [key; 32];
    authorisation::submit_synthetic(&fixture.books, &paper(json!({}))).await.unwrap().unwrap();
    let outcome = Box::pin(begin(&fixture.books, &unnumbered(), "operator")).await.unwrap();
    let RequestOutcome::Open { request_no, .. } = outcome else { panic!("not open") };
    (fixture, request_no)
}

/// Runs a pass and returns the one query that it sends.
async fn sent(fixture: &Desk) -> Event {
    let fakes = Street::new(&[]);
    Box::pin(pass(&fixture.books, &fixture.agreements, &fakes.providers(), clock::millis())).await.unwrap();
    assert_eq!(fakes.packets(), 1);
    fakes.banks["CMB"].asked.lock().unwrap()[0].clone()
}

async fn appealed(fixture: &Desk, request_no: &str) -> Event {
    let id =
        appeal::file_appeal(&fixture.books, request_no, "CMB", appeal::AppealInput { by: "li 13804310000", reason: "closed" })
            .await
            .unwrap();
    assert_eq!(appeal::decide(&fixture.books, &id, "wang 13804310000", true).await.unwrap(), 1);
    let leaked = fixture.books.store.read("SELECT seq FROM ledger WHERE body LIKE '%13804310000%'", &[]).await.unwrap();
    assert!(leaked.is_empty(), "the ledger is permanent, so phone numbers must be redacted");
    assert!(appeal::decide(&fixture.books, &id, "wang", true).await.is_err());
    sent(fixture).await
}

/// Computes the unkeyed event ID, which anyone who guesses the person could compute.
fn plain_id(query: &Event) -> EventId {
    let record = json!({ "query_no": query.subject, "provider": "CMB", "subject": Subject::resident("王建国", WIFE),
        "as_of": query.data.record["as_of"] });
    EventId::derive(&"exchange".into(), "query", &query.subject, &ContentHash::of(&record), 1)
}

/// Otherwise the ID number could be brute-forced after the details are erased.
#[tokio::test]
async fn numbers_cannot_be_derived_without_the_key() {
    let mut hubs = Vec::new();
    for key in [1, 2] {
        let (fixture, request_no) = opened(key).await;
        let repeated = begin(&fixture.books, &unnumbered(), "operator").await.unwrap();
        assert_eq!(repeated, RequestOutcome::Known { request_no: request_no.clone() });
        for query in [sent(&fixture).await, appealed(&fixture, &request_no).await] {
            assert_eq!((request_no.len(), query.subject.len()), (27, 26));
            assert_ne!(query.id, plain_id(&query));
        }
        begin(&fixture.books, &ask(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
        let sql = "SELECT q.query_no, v.kinds FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
                   WHERE v.request_no = 'HD1'";
        let rows = fixture.books.store.read(sql, &[]).await.unwrap();
        hubs.push([request_no, rows[0].text(0), rows[0].text(1)]);
    }
    assert!(hubs[0].iter().zip(&hubs[1]).all(|(one, other)| one != other), "{hubs:?}");
}

#[tokio::test]
async fn a_request_with_legacy_numbers_keeps_them_and_is_sent_once() {
    let ((fixture, _), request) = (opened(1).await, unnumbered());
    // Store the numbers as data format 1 did.
    let content = public_id(&[&json!(request).to_string()]);
    let (request_no, kinds) = (format!("HD-{content}"), json!({ "kinds": request.kinds, "content": content }).to_string());
    let query_no = format!("Q-{}", public_id(&[&request_no, "01", WIFE, "CMB"]));
    for (sql, other) in [
        ("UPDATE verification SET request_no = $1, kinds = $2", kinds.as_str()),
        ("UPDATE verification_query SET request_no = $1, query_no = $2", query_no.as_str()),
    ] {
        fixture.books.store.write(sql, &[request_no.as_str().into(), other.into()]).await.unwrap();
    }
    assert_eq!(
        begin(&fixture.books, &request, "operator").await.unwrap(),
        RequestOutcome::Known { request_no: request_no.clone() }
    );
    let first = sent(&fixture).await;
    assert_eq!((&first.subject, &first.id), (&query_no, &plain_id(&first)));
    let second = appealed(&fixture, &request_no).await;
    assert_ne!(second.id, plain_id(&second));
}
