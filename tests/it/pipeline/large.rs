//! A message above the broker's size limit must not be retried forever and block its source or partition.

use std::sync::Arc;

use bus::{Bus, Confirm, Message, embedded::EmbeddedBus};

use super::{TestPipeline, mocks::toy_row, outcome::code};
use crate::{
    store::{Db, on_both},
    support::intercept::intercepted,
};

on_both! {
    record_too_large_for_the_router_is_rejected_under_its_system
    record_too_large_for_the_bus_is_rejected_alone
}

const LARGE: &str = "1234567.00";

/// A bus whose size limit is one byte below the largest message with the amount [`LARGE`]. Like a broker, it stores nothing after
/// a rejected message.
async fn size_limited(bus: Arc<dyn Bus>, messages: Vec<Message>) -> Vec<Confirm> {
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
async fn record_too_large_for_the_router_is_rejected_under_its_system(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let long: &'static str = "1".repeat(1 << 20).leak();
    pipeline.read(&[toy_row("P000001", 1, long), toy_row("P000001", 2, "2.00")]).await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("rejected").await, "CH-2057");
    assert_eq!(pipeline.dead_letters("rejected").await[0].system, "toy");
    assert_eq!(pipeline.books().await, "2 received, 1 delivered, 1 rejected");
}

async fn record_too_large_for_the_bus_is_rejected_alone(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = [
        toy_row("P000001", 1, "1.00"),
        toy_row("P000001", 2, LARGE),
        toy_row("P000001", 3, "3.00"),
        toy_row("P000002", 1, LARGE),
    ];
    pipeline.read_on(intercepted(Arc::<EmbeddedBus>::clone(&pipeline.bus), size_limited), &all).await;
    pipeline.settle().await;
    assert_eq!(pipeline.codes("rejected").await, "CH-7006 CH-7006");
    assert_eq!(pipeline.books().await, "4 received, 2 delivered, 2 rejected");
    assert_eq!(pipeline.replay(code("CH-7006")).await, 2);
    pipeline.settle().await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 P000001/3 P000002/1", "the stale version is not delivered");
    assert_eq!(pipeline.books().await, "4 received, 3 delivered, 1 superseded");
}
