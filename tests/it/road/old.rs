//! Arrivals and receipts that are old leave the store: books, bills and traces say what they said, and nothing is delivered twice.

use std::time::Duration;

use db::Store;
use dead_letters::Filter;
use ledger::{
    archive::{close::close, purge::forget},
    receipt::{Receipt, Receipts},
    trace,
};
use model::clock;
use tokio_util::sync::CancellationToken;

use super::{Road, ends::said};
use crate::store::{Db, on_both};

on_both! {
    what_is_forgotten_is_still_counted_billed_and_traced
    a_forgotten_record_that_comes_again_is_a_duplicate
    a_late_delivery_keeps_its_record_until_it_is_old_too
    deliveries_and_occurrences_are_traced_without_an_index
}

const DAY: u32 = 86_400;

/// Lets days pass and keeps 400 of them; how many records were forgotten.
async fn after(road: &Road, days: u32) -> i64 {
    clock::advance(Duration::from_secs((days * DAY).into()));
    let (store, before, cancel) = (road.store.clone(), clock::millis() - i64::from(400 * DAY) * 1000, CancellationToken::new());
    close(&store, &road.keys, before, &cancel).await.unwrap();
    forget(&store, before, &cancel).await.unwrap()
}

/// Rows of `arrival`, `receipt` and `push_counted`.
async fn rows(road: &Road) -> [i64; 3] {
    let sql = "SELECT (SELECT COUNT(*) FROM arrival), (SELECT COUNT(*) FROM receipt), (SELECT COUNT(*) FROM push_counted)";
    let row = &road.store.read(sql, &[]).await.unwrap()[0];
    [0, 1, 2].map(|column| row.int(column))
}

async fn billed_before(store: &Store, to: i64) -> Vec<Receipt> {
    let (mut receipts, mut all) = (Receipts::between(store, "bank", 0, to).await.unwrap(), Vec::new());
    while let Some(slice) = receipts.read().await.unwrap() {
        all.extend(slice);
    }
    all
}

async fn what_is_forgotten_is_still_counted_billed_and_traced(db: Db) {
    let road = Road::new(db, &["bank", "hall"]).await;
    road.receiver("hall").refuse(&["P000002/1"]);
    let (one, older) = (|| said("P000001", 2, "1.00"), said("P000001", 1, "2.00"));
    road.run(&[one(), said("P000002", 1, "1.00"), said("P000003", 1, "1.00"), one(), older]).await;
    road.store.write("INSERT INTO push_counted (occurrence, at) SELECT occurrence, 1 FROM arrival", &[]).await.unwrap();
    let store = road.store.clone();
    let bill = async || billed_before(&store, i64::MAX).await;
    let (books, billed) = (road.books().await, bill().await);
    assert_eq!((billed.len(), rows(&road).await), (3, [5, 5, 5]));
    assert_eq!(after(&road, 399).await, 0);
    assert_eq!((after(&road, 51).await, after(&road, 1).await), (4, 0));
    assert_eq!(rows(&road).await, [1, 1, 1], "what is set aside for one receiver stays");
    assert_eq!((road.books().await, bill().await), (books, billed.clone()));
    assert_eq!(billed_before(&store, billed[0].at).await, []);
    for receipt in billed {
        let steps = trace::trace(&store, &receipt.delivery).await.unwrap();
        assert!(steps.iter().any(|step| step.detail["delivery"] == receipt.delivery.as_str()), "{steps:?}");
    }
    road.receiver("hall").refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    road.settle().await;
    assert_eq!(road.books().await, "5 received, 3 delivered, 1 superseded, 1 duplicate");
}

async fn a_forgotten_record_that_comes_again_is_a_duplicate(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, "2.00"), said("P000002", 1, "1.00")];
    road.run(&all).await;
    assert_eq!(after(&road, 450).await, 3);
    road.store.write("DELETE FROM position", &[]).await.unwrap();
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log.lock().unwrap().len(), 3);
    let books = "6 received, 3 delivered, 1 superseded, 2 duplicate";
    assert_eq!(road.books().await, books);
    // Killed before the parts were marked: they are gone through again, and what has come since is young.
    road.store.write("UPDATE ledger_part SET awaited = 0", &[]).await.unwrap();
    assert_eq!((after(&road, 1).await, rows(&road).await), (0, [3, 0, 0]));
    assert_eq!((after(&road, 450).await, road.books().await), (3, books.to_owned()));
}

async fn a_late_delivery_keeps_its_record_until_it_is_old_too(db: Db) {
    let road = Road::new(db, &["bank", "hall"]).await;
    road.receiver("hall").refuse(&["P000001/1"]);
    road.run(&[said("P000001", 1, "1.00"), said("P000002", 1, "1.00")]).await;
    assert_eq!(after(&road, 100).await, 0);
    road.receiver("hall").refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    road.settle().await;
    assert_eq!((after(&road, 350).await, rows(&road).await), (1, [1, 2, 0]));
    assert_eq!((after(&road, 100).await, rows(&road).await), (1, [0, 0, 0]));
    assert_eq!(road.books().await, "2 received, 2 delivered");
}

async fn deliveries_and_occurrences_are_traced_without_an_index(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.receiver("bank").refuse(&["P000002/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00"), said("P000003", 1, "1.00")];
    for known in 1..=all.len() {
        road.run(&all[..known]).await;
    }
    let lines = road.store.read("SELECT event_id, body FROM ledger WHERE chain = 'deliver.bank'", &[]).await.unwrap();
    assert_eq!(lines.len(), 3, "two are delivered, one is set aside");
    let told = async |id: &str| serde_json::to_value(trace::trace(&road.store, id).await.unwrap()).unwrap();
    for line in lines {
        let (life, body) = (told(&line.text(0)).await, serde_json::from_str::<serde_json::Value>(&line.text(1)).unwrap());
        assert_eq!(life[0]["what"], "received");
        for name in ["delivery", "occurrence"] {
            assert_eq!(told(body[name].as_str().unwrap()).await, life, "{name}");
        }
    }
    assert_eq!(told(&"ab".repeat(16)).await, serde_json::json!([]));
}
