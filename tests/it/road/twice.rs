//! What is said, read or delivered twice counts once, after a crash too.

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
    let road = Road::new(db, &["bank"]).await;
    let all = [(1, "220000000000"), (2, "220202000000"), (3, "220202000000"), (3, "220000000000"), (3, "220105000000")];
    let all = all.map(|(sequence, division)| Said { division, ..said("P000001", sequence, "1.00") });
    road.run(&all[..1]).await;
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log(), "P000001/1 P000001/2 P000001/3");
    assert_eq!(road.books().await, "5 received, 3 delivered, 2 duplicate");
}

async fn who_moves_is_not_deleted_by_the_old_county(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = [("upsert", "220104000000"), ("delete", "220105000000"), ("delete", "220104000000")];
    let all = all.map(|(op, division)| Said { op, division, ..said("P000001", 1, "1.00") });
    road.run(&all[..2]).await;
    assert_eq!(road.books().await, "2 received, 1 delivered, 1 superseded");
    road.run(&all).await;
    assert_eq!(road.books().await, "3 received, 2 delivered, 1 superseded");
}

async fn a_corrected_township_is_news(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = ["220105001000", "220105000000", "220105001000", "220105002000", "220100000000"];
    let all: Vec<Said> =
        (1..).zip(all).map(|(sequence, division)| Said { division, ..said("P000001", sequence, "1.00") }).collect();
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log(), "P000001/1 P000001/4");
}

async fn repeats_old_news_and_deletions(db: Db) {
    let road = Road::new(db, &["bank"]).await;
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
    road.run(&all).await;
    let log = road.receiver("bank").log();
    let of_one: Vec<&str> = log.split(' ').filter(|name| name.contains("P000001")).collect();
    assert_eq!(of_one.join(" "), "P000001/1 P000001/3 P000001/3 P000001/3 -P000001/4 P000001/5");
    assert_eq!(road.books().await, "11 received, 7 delivered, 2 superseded, 2 duplicate");
}

async fn a_repeat_raises_the_fence_and_keeps_no_second_copy(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000001", 9, "1.00"), said("P000001", 7, "7.00")];
    for told in 1..=all.len() {
        road.run(&all[..told]).await;
    }
    assert_eq!(road.books().await, "3 received, 1 delivered, 1 superseded, 1 duplicate");
    assert_eq!(road.store.read("SELECT pack FROM latest", &[]).await.unwrap().len(), 1);
}

/// As after a crash between the bus's confirm and the source's commit.
async fn forget_the_reading(road: &Road) {
    for table in ["position", "handed_over"] {
        road.store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
}

async fn a_source_that_is_read_again_counts_once(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00"), said("P000001", 1, "1.00")];
    road.read(&all).await;
    forget_the_reading(&road).await;
    road.read(&all).await;
    road.route().await;
    forget_the_reading(&road).await;
    assert_eq!(road.books().await, "3 received, 1 duplicate, 2 in flight", "what arrived has been received");
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log.lock().unwrap().len(), 2);
    assert_eq!(road.books().await, "3 received, 2 delivered, 1 duplicate");
}

async fn a_lane_may_be_quicker_than_the_router(db: Db) {
    let road = Road::new(db, &["bank", "hall"]).await;
    road.receiver("hall").refuse(&["P000002/1"]);
    let all = [said("P000001", 1, "1.00"), said("P000002", 1, "1.00")];
    road.read(&all).await;
    road.route().await;
    // The router died after the bus had the deliveries and before it committed: its records come again.
    for sql in [
        "DELETE FROM arrival",
        "DELETE FROM fence",
        "DELETE FROM ledger",
        "DELETE FROM ledger_head",
        "DELETE FROM ledger_checkpoint",
    ] {
        road.store.write(sql, &[]).await.unwrap();
    }
    forget_the_reading(&road).await;
    road.deliver().await;
    let early = road.store.read("SELECT COUNT(*) FROM arrival WHERE state = 'early'", &[]).await.unwrap()[0].int(0);
    assert_eq!(early, 2);
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log.lock().unwrap().len(), 2, "the second try of a delivery has no effect");
    assert_eq!(road.books().await, "2 received, 1 delivered, 1 parked");
    road.receiver("hall").refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    road.settle().await;
    assert_eq!(road.books().await, "2 received, 2 delivered");
}

async fn a_delivery_that_was_parked_before_a_crash_counts_once(db: Db) {
    let road = Road::new(db, &["bank"]).await;
    road.receiver("bank").refuse(&["P000001/1"]);
    road.run(&[said("P000001", 1, "1.00")]).await;
    let letter = &road.store.read("SELECT body FROM dead", &[]).await.unwrap()[0];
    let body = road.keys.open(&letter.text(0)).unwrap();
    // The lane died between its commit and the ack.
    let again = || Message { route: Route::Deliver("bank".into()), id: "again".to_owned(), body: body.clone().into() };
    road.bus.publish(vec![again(), again()]).await;
    road.settle().await;
    assert_eq!(road.codes("parked").await, "CH-9902", "with its own reason");
    assert_eq!(road.books().await, "1 received, 1 parked");
    road.receiver("bank").refuse(&[]);
    assert_eq!(road.replay(Filter::default()).await, 1);
    road.settle().await;
    road.bus.publish(vec![again()]).await;
    road.settle().await;
    assert_eq!(road.receiver("bank").log(), "P000001/1");
    assert_eq!(road.books().await, "1 received, 1 delivered");
}
