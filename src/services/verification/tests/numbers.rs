//! What outlives the persons of a request does not give them away, and what data format 1 has numbered keeps its numbers.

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

/// A desk with this key of hashes, which has opened [`unnumbered`], and the number of that.
async fn opened(key: u8) -> (Desk, String) {
    let mut desk = desk().await;
    desk.books.keys.hmac = [key; 32];
    authorisation::submit_synthetic(&desk.books, &paper(json!({}))).await.unwrap().unwrap();
    let begun = Box::pin(begin(&desk.books, &unnumbered(), "operator")).await.unwrap();
    let RequestOutcome::Open { request_no, .. } = begun else { panic!("not open") };
    (desk, request_no)
}

/// The one query that leaves in a pass.
async fn sent(desk: &Desk) -> Event {
    let street = Street::new(&[]);
    Box::pin(pass(&desk.books, &desk.agreements, &street.providers(), clock::millis())).await.unwrap();
    assert_eq!(street.packets(), 1);
    street.banks["CMB"].asked.lock().unwrap()[0].clone()
}

async fn appealed(desk: &Desk, request_no: &str) -> Event {
    let id = appeal::file_appeal(&desk.books, request_no, "CMB", appeal::AppealInput { by: "li 13804310000", reason: "closed" })
        .await
        .unwrap();
    assert_eq!(appeal::decide(&desk.books, &id, "wang 13804310000", true).await.unwrap(), 1);
    let telling = desk.books.store.read("SELECT seq FROM ledger WHERE body LIKE '%13804310000%'", &[]).await.unwrap();
    assert!(telling.is_empty(), "the ledger is for ever");
    assert!(appeal::decide(&desk.books, &id, "wang", true).await.is_err());
    sent(desk).await
}

/// The id of its event, as anybody can work it out who guesses the person.
fn plain_id(query: &Event) -> EventId {
    let record = json!({ "query_no": query.subject, "provider": "CMB", "subject": Subject::resident("王建国", WIFE),
        "as_of": query.data.record["as_of"] });
    EventId::derive(&"exchange".into(), "query", &query.subject, &ContentHash::of(&record), 1)
}

/// The identity number could be found by trying, after the details were destroyed.
#[tokio::test]
async fn no_number_follows_from_a_person_without_the_key() {
    let mut hubs = Vec::new();
    for key in [1, 2] {
        let (desk, request_no) = opened(key).await;
        let again = begin(&desk.books, &unnumbered(), "operator").await.unwrap();
        assert_eq!(again, RequestOutcome::Known { request_no: request_no.clone() });
        for query in [sent(&desk).await, appealed(&desk, &request_no).await] {
            assert_eq!((request_no.len(), query.subject.len()), (27, 26));
            assert_ne!(query.id, plain_id(&query));
        }
        begin(&desk.books, &ask(json!({ "providers": ["CMB"] })), "operator").await.unwrap();
        let sql = "SELECT q.query_no, v.kinds FROM verification_query q JOIN verification v ON v.request_no = q.request_no \
                   WHERE v.request_no = 'HD1'";
        let rows = desk.books.store.read(sql, &[]).await.unwrap();
        hubs.push([request_no, rows[0].text(0), rows[0].text(1)]);
    }
    assert!(hubs[0].iter().zip(&hubs[1]).all(|(one, other)| one != other), "{hubs:?}");
}

#[tokio::test]
async fn a_request_with_former_numbers_keeps_them_and_is_asked_once() {
    let ((desk, _), request) = (opened(1).await, unnumbered());
    // As data format 1 has it.
    let content = public_id(&[&json!(request).to_string()]);
    let (request_no, kinds) = (format!("HD-{content}"), json!({ "kinds": request.kinds, "content": content }).to_string());
    let query_no = format!("Q-{}", public_id(&[&request_no, "01", WIFE, "CMB"]));
    for (sql, other) in [
        ("UPDATE verification SET request_no = $1, kinds = $2", kinds.as_str()),
        ("UPDATE verification_query SET request_no = $1, query_no = $2", query_no.as_str()),
    ] {
        desk.books.store.write(sql, &[request_no.as_str().into(), other.into()]).await.unwrap();
    }
    assert_eq!(begin(&desk.books, &request, "operator").await.unwrap(), RequestOutcome::Known { request_no: request_no.clone() });
    let first = sent(&desk).await;
    assert_eq!((&first.subject, &first.id), (&query_no, &plain_id(&first)));
    let second = appealed(&desk, &request_no).await;
    assert_ne!(second.id, plain_id(&second));
}
