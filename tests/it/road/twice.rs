//! Anything that is published, read or delivered twice counts once, also after a crash.

use bus::{Bus, Message, Route};
use dead_letters::Filter;

use super::{
    Road,
    ends::{Said, said},
};
use crate::store::{Db, on_both};

on_both! {
    repeats_old_news_and_deletions
    a_repeat_raises_the_fence_and_keeps_no_second_copy
    a_corrected_county_is_news
    who_moves_is_not_deleted_by_the_old_county
    a_corrected_township_is_news
    a_source_that_is_read_again_counts_once
    a_lane_may_be_quicker_than_the_router
    a_delivery_that_was_parked_before_a_crash_counts_once
}

async fn a_corrected_county_is_news(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = [(1, "220000000000"), (2, "220202000000"), (3, "220202000000"), (3, "220000000000"), (3, "220105000000")];
    let all = all.map(|(sequence, division)| Said { division, ..said("P000001", sequence, "1.00") });
    pipeline.run(&all[..1]).await;
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/2 P000001/3");
    assert_eq!(pipeline.books().await, "5 received, 3 delivered, 2 duplicate");
}

async fn who_moves_is_not_deleted_by_the_old_county(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = [("upsert", "220104000000"), ("delete", "220105000000"), ("delete", "220104000000")];
    let all = all.map(|(op, division)| Said { op, division, ..said("P000001", 1, "1.00") });
    pipeline.run(&all[..2]).await;
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 superseded");
    pipeline.run(&all).await;
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 superseded");
}

async fn a_corrected_township_is_news(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = ["220105001000", "220105000000", "220105001000", "220105002000", "220100000000"];
    let all: Vec<Said> =
        (1..).zip(all).map(|(sequence, division)| Said { division, ..said("P000001", sequence, "1.00") }).collect();
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/4");
}

async fn repeats_old_news_and_deletions(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let delete = |sequence, amount| Said { op: "delete", ..said("P000001", sequence, amount) };
    let all = [
        said("P000001", 1, "1.00"),
        said("P000001", 1, "1.00"), // says the same again
        said("P000001", 3, "3.00"),
        said("P000001", 2, "2.00"), // is older
        said("P000001", 3, "3.50"), // a second change within the clock tick
        said("P000001", 3, "3.00"), // and back, within the tick
        delete(4, "3.00"),          // a deletion of the very record
        said("P000001", 5, "3.00"), // which comes back
        said("P000001", 9, "3.00"), // says the same again, later
        said("P000001", 7, "7.00"), // is older than that
        said("P000002", 1, "1.00"),
    ];
    pipeline.run(&all).await;
    let log = pipeline.receiver("bank").log();
    let of_one: Vec<&str> = log.split(' ').filter(|name| name.contains("P000001")).collect();
    assert_eq!(of_one.join(" "), "P000001/1 P000001/3 P000001/3 P000001/3 -P000001/4 P000001/5");
    assert_eq!(pipeline.books().await, "11 received, 7 delivered, 2 superseded, 2 duplicate");
}

async fn a_repeat_raises_the_fence_and_keeps_no_second_copy(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000001", 9, "1.00"), said("P000001", 7, "7.00")];
    for count in 1..=all.len() {
        pipeline.run(&all[..count]).await;
    }
    assert_eq!(pipeline.books().await, "3 received, 1 delivered, 1 superseded, 1 duplicate");
    assert_eq!(pipeline.store.read("SELECT pack FROM latest", &[]).await.unwrap().len(), 1);
}

/// Simulates a crash between the bus's confirm and the source's commit.
async fn forget_the_reading(pipeline: &Road) {
    for table in ["position", "handed_over"] {
        pipeline.store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
}

async fn a_source_that_is_read_again_counts_once(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00"), said("P000001", 1, "1.00")];
    pipeline.read(&all).await;
    forget_the_reading(&pipeline).await;
    pipeline.read(&all).await;
    pipeline.route().await;
    forget_the_reading(&pipeline).await;
    assert_eq!(pipeline.books().await, "3 received, 1 duplicate, 2 in flight", "what arrived has been received");
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log.lock().unwrap().len(), 2);
    assert_eq!(pipeline.books().await, "3 received, 2 delivered, 1 duplicate");
}

async fn a_lane_may_be_quicker_than_the_router(db: Db) {
    let pipeline = Road::new(db, &["bank", "hall"]).await;
    pipeline.receiver("hall").refuse(&["P000002/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00")];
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
    forget_the_reading(&pipeline).await;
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
    let pipeline = Road::new(db, &["bank"]).await;
    pipeline.receiver("bank").refuse(&["P000001/1"]);
    pipeline.run(&[said("P000001", 1, "1.00")]).await;
    let dead_letter = &pipeline.store.read("SELECT body FROM dead", &[]).await.unwrap()[0];
    let body = pipeline.keys.open(&dead_letter.text(0)).unwrap();
    // The lane died between its commit and the ack.
    let again = || Message { route: Route::Deliver("bank".into()), id: "again".to_owned(), body: body.clone().into() };
    pipeline.bus.publish(vec![again(), again()]).await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("parked").await, "CH-9902", "with its own reason");
    assert_eq!(pipeline.books().await, "1 received, 1 parked");
    pipeline.receiver("bank").refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    pipeline.settle().await;
    pipeline.bus.publish(vec![again()]).await;
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1");
    assert_eq!(pipeline.books().await, "1 received, 1 delivered");
}
