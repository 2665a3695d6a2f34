//! What becomes of a matter does not depend on when the hub looks, or on who tells it first.

use serde_json::json;

use super::{at, desk};
use crate::service::{Desk, link, list, matter::Matter, news, request, work::Work};
use base::{clock, envelope::Event};

/// The platform says states of one request, each on a day of July; then the hub looks at what is news.
async fn look(desk: &Desk, words: &[(&str, u8)]) -> Matter {
    for &(status, day) in words {
        let time = clock::rfc3339_of(at(day, 9));
        let record = json!({ "request_no": "SQ1", "item_code": "02001", "division_code": "220171001001", "status": status,
            "accepted_at": (status == "ACCEPTED").then_some(&time), "score": (status == "EVALUATED").then_some(1) });
        let event = Event::new("community-platform", format!("e{day}").into(), "service-request", record);
        let event = Event { subject: "SQ1".to_owned(), time, sequence: day.into(), ..event };
        let mut tx = desk.store.begin().await.unwrap();
        news::note(&mut tx, &desk.keys, [&event].into_iter()).await.unwrap();
        tx.commit().await.unwrap();
    }
    let ids = request::fresh(&desk.store).await.unwrap();
    let mut work = Work::about(desk, request::still_fresh(&desk.store, &ids).await.unwrap()).await.unwrap();
    for id in &ids {
        link::place(&mut work, id);
    }
    work.save().await.unwrap();
    list::one(&desk.store, "SQ1").await.unwrap()
}

/// The department never got it and could not read it, and was overdue with it all the same.
#[tokio::test]
async fn a_matter_whose_acceptance_went_by_unseen_reaches_its_department() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    let matter = look(&desk, &[("SUSPENDED", 5)]).await;
    assert_eq!((matter.state.as_str(), matter.partner.as_str()), ("SUSPENDED", "dept-hrss"));
    let told = desk.store.read("SELECT id FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
    assert_eq!(told.len(), 1);
}
