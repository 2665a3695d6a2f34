//! A settlement whose message is lost between the desk and the router, or is sent by two.

use std::{path::Path, sync::Arc, time::Duration};

use bus::{Bus, embedded::EmbeddedBus};
use db::Backend;
use ledger::books;
use serde_json::json;
use settings::keys::Keys;
use settlement::processing::publish::publish_batch;

use super::side::{FIRST, Side, number};
use crate::{
    store::Db,
    support::{eventually, meddled::meddled},
};

async fn has_routed(side: &Side, records: i64) -> bool {
    count(side, "SELECT COUNT(*) FROM handed_over WHERE system = 'settlement'").await == 1
        && count(side, "SELECT COUNT(*) FROM arrival WHERE system = 'settlement' AND state = 'dispatched'").await == records
}

async fn count(side: &Side, sql: &str) -> i64 {
    side.running.hub.store.read(sql, &[]).await.unwrap()[0].int(0)
}

/// A settlement whose first state is routed. Its next one is for who has the keys that are returned: the hub's own desk cannot open the row.
async fn with_a_second_state(side: &Side) -> Keys {
    let (hub, store) = (&side.running.hub, &side.running.hub.store);
    let bill = json!({ "visit_no": "M1", "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "333.33", "in_scope": "333.33" });
    assert_eq!(side.post(FIRST, "/v1/aid/settlements", bill, "m1").await.0, 201);
    eventually(Duration::from_secs(60), "the first state is routed", async || has_routed(side, 1).await).await;
    let other = Keys { aes: [9; 32], ..hub.keys.clone() };
    let body = hub.keys.open(store.read("SELECT body FROM settlement", &[]).await.unwrap()[0].str(0)).unwrap();
    store.write("UPDATE settlement SET status = 'RECONCILED', body = $1", &[other.seal(&body).into()]).await.unwrap();
    Keys { before: other.next().unwrap().before, ..hub.keys.clone() }
}

/// A bus that nobody reads.
async fn unread(side: &Side, dir: &Path) -> Arc<EmbeddedBus> {
    let bus = EmbeddedBus::open(dir).unwrap();
    bus.declare(&side.running.hub.topology()).await.unwrap();
    bus
}

/// It stayed a gap in the books, and no receiver heard of it. The unit tests have SQLite.
#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_no_router_got_is_sent_again() {
    let (db, dir) = (Db::new(Backend::Postgres).await, tempfile::tempdir().unwrap());
    let side = Side::start(&db, 1).await;
    let (store, keys) = (&side.running.hub.store, with_a_second_state(&side).await);
    assert_eq!(publish_batch(unread(&side, dir.path()).await.as_ref(), store, &keys).await.unwrap(), 1);

    // A whole window of looks, forty seconds, has to lie behind it: so the one that began with the hub will do.
    store.write("UPDATE unrouted SET at = 1", &[]).await.unwrap();
    eventually(Duration::from_secs(180), "the second state is routed", async || has_routed(&side, 2).await).await;
    assert!(count(&side, "SELECT COUNT(*) FROM unrouted").await < 2, "the first is forgotten");
    let lines = books::confirmed_books(store, None).await.unwrap();
    let line = lines.iter().find(|line| line.system == "settlement").unwrap();
    assert_eq!((line.received, line.gap), (2, 0), "{line:?}");
    side.running.stop().await;
}

/// The slower of two processes set the row back to its own state, and both states were counted once more.
#[tokio::test(flavor = "multi_thread")]
async fn a_state_that_another_process_has_told_counts_once() {
    let (db, dir) = (Db::new(Backend::Sqlite).await, tempfile::tempdir().unwrap());
    let side = Side::start(&db, 1).await;
    let (store, keys) = (&side.running.hub.store, with_a_second_state(&side).await);
    let other = (store.clone(), keys.clone());
    let slow = meddled(unread(&side, dir.path()).await, move |bus, batch| {
        let (store, keys) = other.clone();
        async move {
            publish_batch(bus.as_ref(), &store, &keys).await.unwrap();
            store.write("UPDATE settlement SET status = 'CLEARED'", &[]).await.unwrap();
            publish_batch(bus.as_ref(), &store, &keys).await.unwrap();
            bus.publish(batch).await
        }
    });
    assert_eq!(publish_batch(slow.as_ref(), store, &keys).await.unwrap(), 1);
    assert_eq!(count(&side, "SELECT records FROM handed_over WHERE system = 'settlement'").await, 3);
    side.running.stop().await;
}
