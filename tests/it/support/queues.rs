//! The hub's queues, which are on the bus and in the outbox.

use std::time::Duration;

use bus::{Bus, Consumer, Queue, Received, Settle};
use db::Store;
use outbox::Outbox;

/// Returns the number of unacknowledged messages in these queues.
pub async fn waiting(bus: &dyn Bus, outbox: &Outbox, queues: &[Queue]) -> u64 {
    let mut waiting = 0;
    for queue in queues {
        let depth = bus.depth(queue).await.unwrap();
        waiting += depth.ready + depth.unsettled + outbox.depth(queue).await.unwrap();
    }
    waiting
}

/// Receives exactly `count` messages.
pub async fn receive(consumer: &mut dyn Consumer, count: usize) -> Vec<Received> {
    let mut received = Vec::new();
    while received.len() < count {
        let more = consumer.next(count - received.len(), Duration::from_secs(60)).await.unwrap();
        assert!(!more.is_empty(), "only {} of {count} messages arrived", received.len());
        received.extend(more);
    }
    received
}

pub async fn settle(consumer: &mut dyn Consumer, messages: &[Received], verdict: Settle) {
    consumer.settle(&messages.iter().map(|received| (received.tag, verdict)).collect::<Vec<_>>()).await.unwrap();
}

/// Runs `work` while every transaction that adds to the outbox fails.
pub async fn with_a_failing_outbox<T>(store: &Store, work: impl Future<Output = T>) -> T {
    store.write("ALTER TABLE outbox_tap RENAME TO away", &[]).await.unwrap();
    let result = Box::pin(work).await;
    store.write("ALTER TABLE away RENAME TO outbox_tap", &[]).await.unwrap();
    result
}
