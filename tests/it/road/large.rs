//! A message above the broker's size limit must not be retried forever and block its source or partition.

use std::sync::Arc;

use bus::{Bus, Confirm, Message, embedded::EmbeddedBus};

use super::{Road, ends::said, outcome::code};
use crate::{
    store::{Db, on_both},
    support::meddled::meddled,
};

on_both! {
    a_record_that_no_router_reads_is_rejected_in_the_books_of_its_system
    a_record_that_the_bus_does_not_take_is_rejected_alone
    a_record_with_a_copy_that_the_bus_does_not_take_is_parked_whole
}

const LARGE: &str = "1234567.00";

/// A bus whose size limit is one byte below the largest message with the amount [`LARGE`]. Like a broker, it stores nothing after
/// a rejected message.
async fn narrow(bus: Arc<dyn Bus>, messages: Vec<Message>) -> Vec<Confirm> {
    let marked = messages.iter().filter(|message| String::from_utf8_lossy(&message.body).contains(LARGE));
    let limit = marked.map(|message| message.body.len() - 1).max().unwrap_or(usize::MAX);
    let taken = messages.iter().take_while(|message| message.body.len() <= limit).count();
    let mut confirms = bus.publish(messages[..taken].to_vec()).await;
    for message in &messages[taken..] {
        confirms.push(if message.body.len() > limit { Confirm::TooLarge { limit } } else { Confirm::Closed });
    }
    confirms
}

/// It must be counted for its own system, not for `unknown`.
async fn a_record_that_no_router_reads_is_rejected_in_the_books_of_its_system(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let long: &'static str = "1".repeat(1 << 20).leak();
    pipeline.read(&[said("P000001", 1, long), said("P000001", 2, "2.00")]).await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("rejected").await, "CH-2057");
    assert_eq!(pipeline.letters("rejected").await[0].system, "toy");
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 rejected");
}

async fn a_record_that_the_bus_does_not_take_is_rejected_alone(db: Db) {
    let pipeline = Road::new(db, &["bank"]).await;
    let all = [said("P000001", 1, "1.00"), said("P000001", 2, LARGE), said("P000001", 3, "3.00"), said("P000002", 1, LARGE)];
    pipeline.read_on(meddled(Arc::<EmbeddedBus>::clone(&pipeline.bus), narrow), &all).await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("rejected").await, "CH-7006 CH-7006");
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 2 rejected");
    assert_eq!(pipeline.replay(code("CH-7006")).await, 2);
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/3 P000002/1", "the stale version is not delivered");
    assert_eq!(pipeline.books().await, "4 received, 3 delivered, 1 superseded");
}

async fn a_record_with_a_copy_that_the_bus_does_not_take_is_parked_whole(db: Db) {
    // Only the copy for the second is too large.
    let receivers = ["bank", "bank-of-a-longer-name"];
    let pipeline = Road::new(db, &receivers).await;
    pipeline
        .read(&[said("P000001", 1, "1.00"), said("P000001", 2, LARGE), said("P000001", 3, "3.00"), said("P000002", 1, "1.00")])
        .await;
    pipeline.route_on(meddled(Arc::<EmbeddedBus>::clone(&pipeline.bus), narrow)).await;
    pipeline.deliver().await;
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 2 parked");
    assert_eq!(pipeline.replay(code("CH-7006")).await, 1);
    pipeline.settle().await;
    for receiver in receivers {
        let log = pipeline.receiver(receiver).log();
        let of_key: Vec<&str> = log.split(' ').filter(|entry| entry.starts_with("P000001")).collect();
        assert_eq!(of_key, ["P000001/1", "P000001/2", "P000001/3"], "{receiver}");
    }
    assert_eq!(pipeline.books().await, "4 received, 4 delivered");
}
