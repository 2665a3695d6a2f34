//! Settlement messages that are lost between the settlement service and the router, or are published by two processes.

use std::{path::Path, sync::Arc, time::Duration};

use bus::{Bus, embedded::EmbeddedBus};
use db::Backend;
use ledger::books;
use serde_json::json;
use settings::keys::Keys;
use settlement::processing::publish::publish_batch;

use super::harness::{FIRST, Harness, number};
use crate::{
    store::Db,
    support::{eventually, intercept::intercepted},
};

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
    let other = Keys { aes: [9; 32], ..hub.keys.clone() };
    let body = hub.keys.open(store.read("SELECT body FROM settlement", &[]).await.unwrap()[0].str(0)).unwrap();
    store.write("UPDATE settlement SET status = 'RECONCILED', body = $1", &[other.seal(&body).into()]).await.unwrap();
    Keys { previous: other.next().unwrap().previous, ..hub.keys.clone() }
}

/// Opens a bus without consumers.
async fn bus_without_consumers(harness: &Harness, dir: &Path) -> Arc<EmbeddedBus> {
    let bus = EmbeddedBus::open(dir).unwrap();
    bus.declare(&harness.running.hub.topology()).await.unwrap();
    bus
}

/// A lost message must not remain a reconciliation gap. Unit tests cover SQLite.
#[tokio::test(flavor = "multi_thread")]
async fn state_that_no_router_received_is_republished() {
    let (db, dir) = (Db::new(Backend::Postgres).await, tempfile::tempdir().unwrap());
    let harness = Harness::start(&db, 1).await;
    let (store, keys) = (&harness.running.hub.store, with_a_second_state(&harness).await);
    assert_eq!(publish_batch(bus_without_consumers(&harness, dir.path()).await.as_ref(), store, &keys).await.unwrap(), 1);

    // The message must be older than a whole sampling window of forty seconds. Backdate it, so that the window that began with
    // the hub counts.
    store.write("UPDATE unrouted SET at = 1", &[]).await.unwrap();
    eventually(Duration::from_secs(180), "the second state is routed", async || has_routed(&harness, 2).await).await;
    assert!(count(&harness, "SELECT COUNT(*) FROM unrouted").await < 2, "the first is removed from the outbox");
    let lines = books::confirmed_books(store, None).await.unwrap();
    let line = lines.iter().find(|line| line.system == "settlement").unwrap();
    assert_eq!((line.received, line.gap), (2, 0), "{line:?}");
    harness.running.stop().await;
}

/// The slower of two processes must not reset the row to its own state, which would count both states again.
#[tokio::test(flavor = "multi_thread")]
async fn state_published_by_another_process_is_counted_once() {
    let (db, dir) = (Db::new(Backend::Sqlite).await, tempfile::tempdir().unwrap());
    let harness = Harness::start(&db, 1).await;
    let (store, keys) = (&harness.running.hub.store, with_a_second_state(&harness).await);
    let other = (store.clone(), keys.clone());
    let slow = intercepted(bus_without_consumers(&harness, dir.path()).await, move |bus, batch| {
        let (store, keys) = other.clone();
        async move {
            publish_batch(bus.as_ref(), &store, &keys).await.unwrap();
            store.write("UPDATE settlement SET status = 'CLEARED'", &[]).await.unwrap();
            publish_batch(bus.as_ref(), &store, &keys).await.unwrap();
            bus.publish(batch).await
        }
    });
    assert_eq!(publish_batch(slow.as_ref(), store, &keys).await.unwrap(), 1);
    assert_eq!(count(&harness, "SELECT records FROM handed_over WHERE system = 'settlement'").await, 3);
    harness.running.stop().await;
}
