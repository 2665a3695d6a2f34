//! Old arrivals and receipts are pruned. Reconciliation, bills and traces stay the same, and nothing is delivered twice.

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

use super::{TestPipeline, mocks::toy_row};
use crate::store::{Db, on_both};

on_both! {
    pruned_records_are_still_counted_billed_and_traced
    pruned_record_that_arrives_again_is_a_duplicate
    a_late_delivery_keeps_its_record_until_it_is_old_too
    deliveries_and_occurrences_are_traced_without_an_index
}

const DAY: u32 = 86_400;

/// Advances the clock and prunes with a retention of 400 days. Returns the number of pruned records.
async fn after(pipeline: &TestPipeline, days: u32) -> i64 {
    clock::advance(Duration::from_secs((days * DAY).into()));
    let (store, before, cancel) =
        (pipeline.store.clone(), clock::millis() - i64::from(400 * DAY) * 1000, CancellationToken::new());
    close(&store, &pipeline.keys, before, &cancel).await.unwrap();
    forget(&store, before, &cancel).await.unwrap()
}

/// Rows of `arrival`, `receipt` and `push_counted`.
async fn rows(pipeline: &TestPipeline) -> [i64; 3] {
    let sql = "SELECT (SELECT COUNT(*) FROM arrival), (SELECT COUNT(*) FROM receipt), (SELECT COUNT(*) FROM push_counted)";
    let row = &pipeline.store.read(sql, &[]).await.unwrap()[0];
    [0, 1, 2].map(|column| row.int(column))
}

async fn billed_before(store: &Store, to: i64) -> Vec<Receipt> {
    let (mut receipts, mut all) = (Receipts::between(store, "bank", 0, to).await.unwrap(), Vec::new());
    while let Some(slice) = receipts.read().await.unwrap() {
        all.extend(slice);
    }
    all
}

async fn pruned_records_are_still_counted_billed_and_traced(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    pipeline.receiver("hall").refuse(&["P000002/1"]);
    let (one, older) = (|| toy_row("P000001", 2, "1.00"), toy_row("P000001", 1, "2.00"));
    pipeline.run(&[one(), toy_row("P000002", 1, "1.00"), toy_row("P000003", 1, "1.00"), one(), older]).await;
    pipeline.store.write("INSERT INTO push_counted (occurrence, at) SELECT occurrence, 1 FROM arrival", &[]).await.unwrap();
    let store = pipeline.store.clone();
    let bill = async || billed_before(&store, i64::MAX).await;
    let (books, billed) = (pipeline.books().await, bill().await);
    assert_eq!((billed.len(), rows(&pipeline).await), (3, [5, 5, 5]));
    assert_eq!(after(&pipeline, 399).await, 0);
    assert_eq!((after(&pipeline, 51).await, after(&pipeline, 1).await), (4, 0));
    assert_eq!(rows(&pipeline).await, [1, 1, 1], "a record that is parked for one receiver stays");
    assert_eq!((pipeline.books().await, bill().await), (books, billed.clone()));
    assert_eq!(billed_before(&store, billed[0].at).await, []);
    for receipt in billed {
        let steps = trace::trace(&store, &receipt.delivery).await.unwrap();
        assert!(steps.iter().any(|step| step.detail["delivery"] == receipt.delivery.as_str()), "{steps:?}");
    }
    pipeline.receiver("hall").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "5 received, 3 delivered, 1 superseded, 1 duplicate");
}

async fn pruned_record_that_arrives_again_is_a_duplicate(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00"), toy_row("P000002", 1, "1.00")];
    pipeline.run(&all).await;
    assert_eq!(after(&pipeline, 450).await, 3);
    pipeline.store.write("DELETE FROM position", &[]).await.unwrap();
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log.lock().unwrap().len(), 3);
    let books = "6 received, 3 delivered, 1 superseded, 2 duplicate";
    assert_eq!(pipeline.books().await, books);
    // After a crash before the parts were marked, they are processed again. Newer arrivals are not pruned.
    pipeline.store.write("UPDATE ledger_part SET awaited = 0", &[]).await.unwrap();
    assert_eq!((after(&pipeline, 1).await, rows(&pipeline).await), (0, [3, 0, 0]));
    assert_eq!((after(&pipeline, 450).await, pipeline.books().await), (3, books.to_owned()));
}

async fn a_late_delivery_keeps_its_record_until_it_is_old_too(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    pipeline.receiver("hall").refuse(&["P000001/1"]);
    pipeline.run(&[toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00")]).await;
    assert_eq!(after(&pipeline, 100).await, 0);
    pipeline.receiver("hall").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    assert_eq!((after(&pipeline, 350).await, rows(&pipeline).await), (1, [1, 2, 0]));
    assert_eq!((after(&pipeline, 100).await, rows(&pipeline).await), (1, [0, 0, 0]));
    assert_eq!(pipeline.books().await, "2 received, 2 delivered");
}

async fn deliveries_and_occurrences_are_traced_without_an_index(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.receiver("bank").refuse(&["P000002/1"]);
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00"), toy_row("P000003", 1, "1.00")];
    for count in 1..=all.len() {
        pipeline.run(&all[..count]).await;
    }
    let lines = pipeline.store.read("SELECT event_id, body FROM ledger WHERE chain = 'deliver.bank'", &[]).await.unwrap();
    assert_eq!(lines.len(), 3, "two are delivered and one is parked");
    let trace_of = async |id: &str| serde_json::to_value(trace::trace(&pipeline.store, id).await.unwrap()).unwrap();
    for line in lines {
        let (steps, body) = (trace_of(&line.text(0)).await, serde_json::from_str::<serde_json::Value>(&line.text(1)).unwrap());
        assert_eq!(steps[0]["what"], "received");
        for name in ["delivery", "occurrence"] {
            assert_eq!(trace_of(body[name].as_str().unwrap()).await, steps, "{name}");
        }
    }
    assert_eq!(trace_of(&"ab".repeat(16)).await, serde_json::json!([]));
}
