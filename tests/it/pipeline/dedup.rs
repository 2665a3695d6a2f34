//! Anything that is published, read or delivered twice counts once, also after a crash.

use bus::{Message, Route};
use dead_letters::Filter;

use super::{
    TestPipeline,
    mocks::{ToyRow, toy_row},
};
use crate::store::{Db, on_both};

on_both! {
    classifies_duplicates_stale_versions_and_deletions
    duplicate_raises_the_sequence_and_stores_no_second_copy
    corrected_county_is_a_change
    old_county_cannot_delete_a_record_that_moved
    corrected_township_is_a_change
    a_source_that_is_read_again_counts_once
    delivery_may_be_recorded_before_the_router_commits
    a_delivery_that_was_parked_before_a_crash_counts_once
}

async fn corrected_county_is_a_change(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [(1, "220000000000"), (2, "220202000000"), (3, "220202000000"), (3, "220000000000"), (3, "220105000000")];
    let all = all.map(|(sequence, division)| ToyRow { division, ..toy_row("P000001", sequence, "1.00") });
    pipeline.run(&all[..1]).await;
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/2 P000001/3");
    assert_eq!(pipeline.books().await, "5 received, 3 delivered, 2 duplicate");
}

async fn old_county_cannot_delete_a_record_that_moved(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [("upsert", "220104000000"), ("delete", "220105000000"), ("delete", "220104000000")];
    let all = all.map(|(op, division)| ToyRow { op, division, ..toy_row("P000001", 1, "1.00") });
    pipeline.run(&all[..2]).await;
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 superseded");
    pipeline.run(&all).await;
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 superseded");
}

async fn corrected_township_is_a_change(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = ["220105001000", "220105000000", "220105001000", "220105002000", "220100000000"];
    let all: Vec<ToyRow> =
        (1..).zip(all).map(|(sequence, division)| ToyRow { division, ..toy_row("P000001", sequence, "1.00") }).collect();
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/4");
}

async fn classifies_duplicates_stale_versions_and_deletions(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let delete = |sequence, amount| ToyRow { op: "delete", ..toy_row("P000001", sequence, amount) };
    let all = [
        toy_row("P000001", 1, "1.00"),
        toy_row("P000001", 1, "1.00"), // says the same again
        toy_row("P000001", 3, "3.00"),
        toy_row("P000001", 2, "2.00"), // is older
        toy_row("P000001", 3, "3.50"), // a second change within the clock tick
        toy_row("P000001", 3, "3.00"), // and back, within the tick
        delete(4, "3.00"),             // a deletion of the very record
        toy_row("P000001", 5, "3.00"), // which comes back
        toy_row("P000001", 9, "3.00"), // says the same again, later
        toy_row("P000001", 7, "7.00"), // is older than that
        toy_row("P000002", 1, "1.00"),
    ];
    pipeline.run(&all).await;
    let log = pipeline.receiver("bank").log();
    let of_one: Vec<&str> = log.split(' ').filter(|name| name.contains("P000001")).collect();
    assert_eq!(of_one.join(" "), "P000001/1 P000001/3 P000001/3 P000001/3 -P000001/4 P000001/5");
    assert_eq!(pipeline.books().await, "11 received, 7 delivered, 2 superseded, 2 duplicate");
}

async fn duplicate_raises_the_sequence_and_stores_no_second_copy(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 9, "1.00"), toy_row("P000001", 7, "7.00")];
    for count in 1..=all.len() {
        pipeline.run(&all[..count]).await;
    }
    assert_eq!(pipeline.books().await, "3 received, 1 delivered, 1 superseded, 1 duplicate");
    assert_eq!(pipeline.store.read("SELECT pack FROM latest", &[]).await.unwrap().len(), 1);
}

/// Simulates a crash between the bus's confirm and the source's commit.
async fn reset_source_position(pipeline: &TestPipeline) {
    for table in ["position", "handed_over"] {
        pipeline.store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
}

async fn a_source_that_is_read_again_counts_once(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00"), toy_row("P000001", 1, "1.00")];
    pipeline.read(&all).await;
    reset_source_position(&pipeline).await;
    pipeline.read(&all).await;
    pipeline.route().await;
    reset_source_position(&pipeline).await;
    assert_eq!(pipeline.books().await, "3 received, 1 duplicate, 2 in flight", "what arrived has been received");
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log.lock().unwrap().len(), 2);
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 duplicate");
}

async fn delivery_may_be_recorded_before_the_router_commits(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    pipeline.receiver("hall").refuse(&["P000002/1"]);
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000002", 1, "1.00")];
    pipeline.read(&all).await;
    pipeline.route().await;
    // The router died after publishing the deliveries but before its commit, so its records arrive again.
    for sql in [
        "DELETE FROM arrival",
        "DELETE FROM fence",
        "DELETE FROM ledger",
        "DELETE FROM ledger_head",
        "DELETE FROM ledger_checkpoint",
    ] {
        pipeline.store.write(sql, &[]).await.unwrap();
    }
    reset_source_position(&pipeline).await;
    pipeline.deliver().await;
    let early = pipeline.store.read("SELECT COUNT(*) FROM arrival WHERE state = 'early'", &[]).await.unwrap()[0].int(0);
    assert_eq!(early, 2);
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log.lock().unwrap().len(), 2, "the second try of a delivery has no effect");
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 parked");
    pipeline.receiver("hall").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "2 received, 2 delivered");
}

async fn a_delivery_that_was_parked_before_a_crash_counts_once(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.receiver("bank").refuse(&["P000001/1"]);
    pipeline.run(&[toy_row("P000001", 1, "1.00")]).await;
    let dead_letter = &pipeline.store.read("SELECT body FROM dead", &[]).await.unwrap()[0];
    let body = pipeline.keys.open(&dead_letter.text(0)).unwrap();
    // An upgrade that is interrupted moves a batch to the outbox twice.
    let again = || Message { route: Route::Deliver("bank".into()), id: "again".to_owned(), body: body.clone().into() };
    pipeline.outbox().publish(&[again(), again()]).await.unwrap();
    pipeline.settle().await;
    assert_eq!(pipeline.codes("parked").await, "CH-9902", "with its own reason");
    assert_eq!(pipeline.books().await, "1 received, 1 parked");
    pipeline.receiver("bank").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    pipeline.outbox().publish(&[again()]).await.unwrap();
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1");
    assert_eq!(pipeline.books().await, "1 received, 1 delivered");
}
