//! The router dies in the transaction that holds a record's copies.

use std::sync::Arc;

use async_trait::async_trait;
use bus::{Bus, Confirm, Message};
use db::{RecordProjection, Tx};
use dead_letters::replay;
use model::event::Event;
use settings::keys::Keys;
use tokio::{sync::Notify, task::JoinSet};
use tokio_util::sync::CancellationToken;

use super::{TIMEOUT, TestPipeline, mocks::toy_row, outcome::code};
use crate::store::{Db, on_both};

on_both! {
    external_kills_never_make_a_record_poison
    poison_record_is_delivered_only_by_its_replay
    replay_published_by_an_earlier_release_is_counted_once
}

/// A projection that keeps the router's transaction from committing.
enum Failure {
    /// Notifies the test, and never returns.
    Hang(Arc<Notify>),
    Panic,
}

#[async_trait]
impl RecordProjection for Failure {
    fn follows(&self, _: &str) -> bool {
        true
    }

    async fn note(&self, _: &mut Tx, _: &Keys, events: &[&Event]) -> Result<(), db::Error> {
        match self {
            _ if events.is_empty() => Ok(()),
            Self::Hang(reached) => {
                reached.notify_one();
                std::future::pending().await
            }
            // Unlike `panic!`, this prints no backtrace.
            Self::Panic => std::panic::resume_unwind(Box::new("a simulated bug")),
        }
    }
}

/// Aborting the router's tasks skips all their error handling, as SIGKILL does.
async fn external_kills_never_make_a_record_poison(db: Db) {
    let (mut pipeline, reached) = (TestPipeline::new(db, &["bank"]).await, Arc::new(Notify::new()));
    pipeline.read(&[toy_row("P000001", 1, "1.00")]).await;
    let working = std::mem::replace(&mut pipeline.registers, Arc::new([Box::new(Failure::Hang(Arc::clone(&reached)))]));
    // A record that really fails is parked at its 22nd attempt.
    for kill in 0..25 {
        let mut tasks = JoinSet::new();
        pipeline.spawn_router(&mut tasks, &CancellationToken::new());
        let routed = tokio::time::timeout(TIMEOUT, reached.notified()).await;
        assert!(routed.is_ok(), "the record is not routed after {kill} kills: {}", pipeline.books().await);
        tasks.shutdown().await;
    }
    assert_eq!(pipeline.waiting(&pipeline.deliveries()).await, 0, "no attempt has committed");
    pipeline.registers = working;
    pipeline.settle().await;
    assert_eq!(
        (pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()),
        ("P000001/1", "1 received, 1 delivered")
    );
}

async fn poison_record_is_delivered_only_by_its_replay(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.read(&[toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00")]).await;
    let working = std::mem::replace(&mut pipeline.registers, Arc::new([Box::new(Failure::Panic)]));
    pipeline.settle().await;
    assert_eq!((pipeline.receiver("bank").log().as_str(), pipeline.codes("parked").await.as_str()), ("", "CH-5302 CH-5304"));

    pipeline.registers = working;
    assert_eq!(pipeline.replay(code("CH-5302")).await, 1);
    pipeline.settle().await;
    assert_eq!(
        (pipeline.receiver("bank").log().as_str(), pipeline.books().await.as_str()),
        ("P000001/1 P000001/2", "2 received, 2 delivered")
    );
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
