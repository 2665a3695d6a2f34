//! A settlement's state is published once, even if several processes try.

use std::time::Duration;

use ledger::books;
use serde_json::json;
use settings::keys::Keys;
use settlement::processing::publish::publish_batch;

use super::harness::{FIRST, Harness, number};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    state_published_by_several_processes_is_routed_and_counted_once
}

async fn has_routed(harness: &Harness, records: i64) -> bool {
    count(harness, "SELECT COUNT(*) FROM handed_over WHERE system = 'settlement'").await == 1
        && count(harness, "SELECT COUNT(*) FROM arrival WHERE system = 'settlement' AND state = 'dispatched'").await == records
}

async fn count(harness: &Harness, sql: &str) -> i64 {
    harness.running.hub.store.read(sql, &[]).await.unwrap()[0].int(0)
}

/// Creates a settlement whose first state is routed. Its second state is encrypted with the returned keys, so the hub's own
/// service cannot publish it.
async fn with_a_second_state(harness: &Harness) -> Keys {
    let (hub, store) = (&harness.running.hub, &harness.running.hub.store);
    let bill = json!({ "visit_no": "M1", "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "333.33", "in_scope": "333.33" });
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill, "m1").await.0, 201);
    eventually(Duration::from_secs(60), "the first state is routed", async || has_routed(harness, 1).await).await;
    let other = Keys { encryption: crypto::cipher::CipherKey::Aes([9; 32]), ..hub.keys.clone() };
    let body = hub.keys.open(store.read("SELECT body FROM settlement", &[]).await.unwrap()[0].str(0)).unwrap();
    store.write("UPDATE settlement SET status = 'RECONCILED', body = $1", &[other.seal(&body).into()]).await.unwrap();
    Keys { previous: other.next().unwrap().previous, ..hub.keys.clone() }
}

async fn state_published_by_several_processes_is_routed_and_counted_once(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let (store, keys, outbox) = (&harness.running.hub.store, with_a_second_state(&harness).await, harness.running.hub.outbox());
    let publishing = [(); 3].map(|()| publish_batch(&outbox, store, &keys));
    futures_util::future::try_join_all(publishing).await.unwrap();
    eventually(Duration::from_secs(60), "the second state is routed", async || has_routed(&harness, 2).await).await;
    let lines = books::confirmed_books(store, None).await.unwrap();
    let line = lines.iter().find(|line| line.system == "settlement").unwrap();
    assert_eq!((line.received, line.gap), (2, 0), "{line:?}");
    harness.running.stop().await;
}
