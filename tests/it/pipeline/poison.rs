//! The router dies after it has published a record's copies and before it has committed them.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use bus::{Bus, Confirm, Message, embedded::EmbeddedBus};
use dead_letters::replay;
use model::event::Event;
use tokio::{sync::Notify, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::{TIMEOUT, TestPipeline, mocks::toy_row, outcome::code};
use crate::{
    store::{Db, on_both},
    support::intercept::intercepted,
};

on_both! {
    external_kills_never_make_a_record_poison
    replay_of_a_poison_record_does_not_deliver_its_copies_again
    replay_published_by_an_earlier_release_is_counted_once
}

/// Aborting the router's tasks skips all their error handling, as SIGKILL does.
async fn external_kills_never_make_a_record_poison(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.read(&[toy_row("P000001", 1, "1.00")]).await;
    // A record that really fails is parked at its 22nd attempt.
    for kill in 0..25 {
        let published = Arc::new(Notify::new());
        let notify = Arc::clone(&published);
        let bus = intercepted(Arc::<EmbeddedBus>::clone(&pipeline.bus), move |bus, messages| {
            let notify = Arc::clone(&notify);
            async move {
                bus.publish(messages).await;
                notify.notify_one();
                std::future::pending::<Vec<Confirm>>().await
            }
        });
        let mut tasks = JoinSet::new();
        pipeline.spawn_router(&mut tasks, &CancellationToken::new(), bus);
        let routed = tokio::time::timeout(TIMEOUT, published.notified()).await;
        assert!(routed.is_ok(), "the record is not routed after {kill} kills: {}", pipeline.books().await);
        tasks.shutdown().await;
    }
    pipeline.settle().await;
    assert_eq!(
        (pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()),
        ("P000001/1", "1 received, 1 delivered")
    );
}

/// Returns a bus that panics after each publish except the first. The router publishes the second version of a key only after
/// the first is confirmed, so both get out.
fn panicking_after_publish(bus: Arc<dyn Bus>) -> Arc<dyn Bus> {
    let calls = AtomicUsize::new(0);
    intercepted(bus, move |bus, messages| {
        let is_first = calls.fetch_add(1, Ordering::Relaxed) == 0;
        async move {
            let confirms = bus.publish(messages).await;
            // Unlike `panic!`, this prints no backtrace.
            if is_first { confirms } else { std::panic::resume_unwind(Box::new("a simulated bug")) }
        }
    })
}

/// One receiver has accepted its copies before the replay, and the other has rejected its first copy.
async fn replay_of_a_poison_record_does_not_deliver_its_copies_again(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    let (bank, hall) = (pipeline.receiver("bank"), pipeline.receiver("hall"));
    pipeline.read(&[toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00")]).await;
    pipeline.route_on(panicking_after_publish(Arc::<EmbeddedBus>::clone(&pipeline.bus))).await;
    assert_eq!(pipeline.codes("parked").await, "CH-5302 CH-5304");
    hall.refuse(&["P000001/1"]);
    pipeline.deliver().await;
    assert_eq!(bank.log(), "P000001/1 P000001/2");

    assert_eq!(pipeline.replay(code("CH-5302")).await, 1);
    pipeline.settle().await;
    assert_eq!((bank.log().as_str(), pipeline.books().await.as_str()), ("P000001/1 P000001/2", "2 received, 2 parked"));

    hall.refuse(&[]);
    assert_eq!(pipeline.replay(code("CH-9902")).await, 1);
    pipeline.settle().await;
    assert_eq!((hall.log().as_str(), pipeline.books().await.as_str()), ("P000001/1 P000001/2", "2 received, 2 delivered"));
}

async fn replay_published_by_an_earlier_release_is_counted_once(db: Db) {
    let mut pipeline = TestPipeline::new(db, &[]).await;
    pipeline.run(&[toy_row("P000001", 1, "1.00")]).await;
    pipeline.agree(&["bank"]).await;
    pipeline.store.write("UPDATE dead SET state = 'underway'", &[]).await.unwrap();
    let row = pipeline.store.read("SELECT body FROM dead", &[]).await.unwrap().remove(0);
    let mut event: Event = serde_json::from_slice(&db::sealed::open(&pipeline.keys, row.str(0)).unwrap()).unwrap();
    event.occurrence = replay::legacy_replay_occurrence(&event.id, event.occurrence.as_str());
    assert_eq!(pipeline.bus.publish(vec![Message::record(&event)]).await, [Confirm::Stored]);
    pipeline.settle().await;
    assert_eq!(
        (pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()),
        ("P000001/1", "1 received, 1 delivered")
    );
}
