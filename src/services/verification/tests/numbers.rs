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
    FakeProviders, Fixture, WIFE, fixture, sample_authorisation, sample_request,
};

fn unnumbered() -> Request {
    sample_request(json!({ "request_no": null, "providers": ["CMB"] }))
}

/// Creates a fixture with this hash key and submits [`unnumbered`]. Also returns the request number.
async fn opened(key: u8) -> (Fixture, String) {
    let mut fixture = fixture().await;
    fixture.verifications.keys.hmac = [key; 32];
    authorisation::submit_synthetic(&fixture.verifications, &sample_authorisation(json!({}))).await.unwrap().unwrap();
    let outcome = Box::pin(begin(&fixture.verifications, &unnumbered(), "operator")).await.unwrap();
    let RequestOutcome::Open { request_no, .. } = outcome else { panic!("not open") };
    (fixture, request_no)
}

/// Runs a pass and returns the one query that it sends.
async fn sent(fixture: &Fixture) -> Event {
    let fakes = FakeProviders::new(&[]);
    Box::pin(pass(&fixture.verifications, &fixture.agreements, &fakes.providers(), clock::millis())).await.unwrap();
    assert_eq!(fakes.queries_sent(), 1);
    fakes.banks["CMB"].queries.lock().unwrap()[0].clone()
}

async fn appealed(fixture: &Fixture, request_no: &str) -> Event {
    let id = appeal::file_appeal(
        &fixture.verifications,
        request_no,
        "CMB",
        appeal::AppealInput { by: "li 13804310000", reason: "closed" },
    )
    .await
    .unwrap();
    assert_eq!(appeal::decide(&fixture.verifications, &id, "wang 13804310000", true).await.unwrap(), 1);
    let leaked = fixture.verifications.store.read("SELECT seq FROM ledger WHERE body LIKE '%13804310000%'", &[]).await.unwrap();
    assert!(leaked.is_empty(), "the ledger is permanent, so phone numbers must be redacted");
    assert!(appeal::decide(&fixture.verifications, &id, "wang", true).await.is_err());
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
        let repeated = begin(&fixture.verifications, &unnumbered(), "operator").await.unwrap();
        assert_eq!(repeated, RequestOutcome::Duplicate { request_no: request_no.clone() });
        for query in [sent(&fixture).await, appealed(&fixture, &request_no).await] {
            assert_eq!((request_no.len(), query.subject.len()), (27, 26));
            assert_ne!(query.id, plain_id(&query));
        }
        begin(&fixture.verifications, &sample_request(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
        let sql = "SELECT q.query_no, v.kinds FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
                   WHERE v.request_no = 'HD1'";
        let rows = fixture.verifications.store.read(sql, &[]).await.unwrap();
        hubs.push([request_no, rows[0].text(0), rows[0].text(1)]);
    }
    assert!(hubs[0].iter().zip(&hubs[1]).all(|(one, other)| one != other), "{hubs:?}");
}

#[tokio::test]
async fn a_request_with_format_1_numbers_keeps_them_and_is_sent_once() {
    let ((fixture, _), request) = (opened(1).await, unnumbered());
    // Store the numbers as data format 1 did.
    let content = public_id(&[&json!(request).to_string()]);
    let (request_no, kinds) = (format!("HD-{content}"), json!({ "kinds": request.kinds, "content": content }).to_string());
    let query_no = format!("Q-{}", public_id(&[&request_no, "01", WIFE, "CMB"]));
    for (sql, other) in [
        ("UPDATE verification SET request_no = $1, kinds = $2", kinds.as_str()),
        ("UPDATE verification_query SET request_no = $1, query_no = $2", query_no.as_str()),
    ] {
        fixture.verifications.store.write(sql, &[request_no.as_str().into(), other.into()]).await.unwrap();
    }
    assert_eq!(
        begin(&fixture.verifications, &request, "operator").await.unwrap(),
        RequestOutcome::Duplicate { request_no: request_no.clone() }
    );
    let first = sent(&fixture).await;
    assert_eq!((&first.subject, &first.id), (&query_no, &plain_id(&first)));
    let second = appealed(&fixture, &request_no).await;
    assert_ne!(second.id, plain_id(&second));
}
