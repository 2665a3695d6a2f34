//! Races with a batch in progress: another partition stores a version of the same object after its partition key changed, or an
//! operator discards a dead letter or stops its replay.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use db::{RecordProjection, Tx};
use dead_letters::{Filter, replay};
use futures_util::future::BoxFuture;
use ledger::{actor::Actor, verify::verify};
use model::event::Event;
use settings::keys::Keys;

use super::{
    TestPipeline,
    mocks::{ToyRow, toy_row},
};
use crate::store::{Db, on_both};

on_both! {
    version_overtaken_by_another_partition_is_kept_in_the_history
    record_is_released_if_its_blocker_is_discarded_during_routing
    delivery_is_released_if_its_blocker_is_discarded_during_its_batch
    replay_stopped_after_it_was_sent_does_not_hold_its_key
}

/// A projection that runs a task when a router first dispatches a record: after the batch's lookups, and before its transaction.
struct BeforeCommit(Mutex<Option<BoxFuture<'static, ()>>>);

#[async_trait]
impl RecordProjection for BeforeCommit {
    fn follows(&self, _: &str) -> bool {
        let task = self.0.lock().unwrap().take();
        if let Some(task) = task {
            tokio::task::block_in_place(|| tokio::runtime::Handle::current().block_on(task));
        }
        false
    }

    async fn note(&self, _: &mut Tx, _: &Keys, _: &[&Event]) -> Result<(), db::Error> {
        Ok(())
    }
}

fn before_commit(task: BoxFuture<'static, ()>) -> Box<dyn RecordProjection> {
    Box::new(BeforeCommit(Mutex::new(Some(task))))
}

/// A projection that records the sequence of each event.
struct SequenceLog;

#[async_trait]
impl RecordProjection for SequenceLog {
    fn follows(&self, _: &str) -> bool {
        true
    }

    async fn note(&self, tx: &mut Tx, _: &Keys, events: &[&Event]) -> Result<(), db::Error> {
        for event in events {
            tx.put("INSERT INTO noted (sequence) VALUES ($1)", [event.sequence.into()]).await?;
        }
        Ok(())
    }
}

async fn version_overtaken_by_another_partition_is_kept_in_the_history(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.store.write("CREATE TABLE noted (sequence BIGINT)", &[]).await.unwrap();
    pipeline.read(&[toy_row("P000001", 2, "2.00")]).await;
    let mut objects = Vec::new();
    for queue in TestPipeline::records() {
        let waiting = pipeline.bus.peek(&queue, 1).await.unwrap();
        objects.extend(waiting.iter().map(|one| serde_json::from_slice::<Event>(&one.body).unwrap().object_id()));
    }
    let store = pipeline.store.clone();
    let store_later_version = Box::pin(async move {
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id) VALUES ($1, 5, 'upsert:other', 'other')";
        store.write(sql, &[objects[0].as_str().into()]).await.unwrap();
    });
    pipeline.registers = Arc::new([before_commit(store_later_version), Box::new(SequenceLog)]);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "1 received, 1 delivered", "it was not stale when it was checked");
    let sequences = async |table: &str| {
        let rows = pipeline.store.read(&format!("SELECT sequence FROM {table} ORDER BY sequence"), &[]).await.unwrap();
        rows.iter().map(|row| row.int(0)).collect::<Vec<_>>()
    };
    assert_eq!((sequences("fence").await, sequences("object_past").await), (vec![5], vec![2, 5]));
    let report = verify(&pipeline.store, &pipeline.keys.ledger.verifying_key()).await.unwrap();
    assert_eq!((report.rows, report.faults), (2, Vec::new()));
    pipeline.run(&[toy_row("P000001", 2, "2.00"), toy_row("P000001", 6, "6.00")]).await;
    assert_eq!(sequences("noted").await, [6], "projections never see an overtaken version");
}

/// Returns a function that discards the dead letters that exist now.
async fn discarder(pipeline: &TestPipeline) -> impl Fn() -> BoxFuture<'static, ()> + Send + Sync + 'static + use<> {
    let dead_letters = replay::discardable(&pipeline.store, &Filter::default()).await.unwrap();
    let all = (pipeline.store.clone(), Arc::clone(&pipeline.keys.ledger), dead_letters);
    move || {
        let (store, key, dead_letters) = all.clone();
        Box::pin(async move {
            replay::discard(&store, key, &dead_letters, "given up").await.unwrap();
        })
    }
}

/// It must not be parked behind a dead letter that is gone, which would hold its key forever.
async fn record_is_released_if_its_blocker_is_discarded_during_routing(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    pipeline.agree_on(&["bank"], "220105").await;
    let mut all = vec![ToyRow { division: "220202000000", ..toy_row("P000001", 1, "1.00") }];
    pipeline.run(&all).await;
    all.extend(["P000001", "P000002", "P000003", "P000004", "P000005"].map(|payment| toy_row(payment, 2, "2.00")));
    pipeline.read(&all).await;
    let discard = discarder(&pipeline).await;
    pipeline.registers = Arc::new([before_commit(discard())]);
    pipeline.settle().await;
    assert_eq!(pipeline.books().await, "6 received, 5 delivered, 1 rejected");
}

async fn delivery_is_released_if_its_blocker_is_discarded_during_its_batch(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let bank = pipeline.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00"), toy_row("P000002", 1, "1.00")];
    pipeline.run(&all[..1]).await;
    pipeline.read(&all).await;
    pipeline.route().await;
    let discard = discarder(&pipeline).await;
    *bank.meanwhile.lock().unwrap() = Some(discard());
    pipeline.settle().await;
    assert_eq!(
        (bank.log().as_str(), pipeline.books().await.as_str()),
        ("P000002/1 P000001/2", "3 received, 2 delivered, 1 rejected")
    );
}

/// A dead letter that was delivered must not stay parked and hold its key.
async fn replay_stopped_after_it_was_sent_does_not_hold_its_key(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let bank = pipeline.receiver("bank");
    bank.refuse(&["P000001/1"]);
    let all = [toy_row("P000001", 1, "1.00"), toy_row("P000001", 2, "2.00")];
    pipeline.run(&all[..1]).await;
    bank.refuse(&[]);
    assert_eq!(pipeline.replay(Filter::default()).await, 1);
    let (store, keys) = (pipeline.store.clone(), pipeline.keys.clone());
    *bank.meanwhile.lock().unwrap() = Some(Box::pin(async move {
        // Version 0.2 marked a replay as sent only after the bus had confirmed it.
        while store.write("UPDATE dead SET state = 'replaying' WHERE state = 'underway'", &[]).await.unwrap() == 0 {
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        replay::stop(&store, Actor::new("li", &keys)).await.unwrap();
    }));
    pipeline.settle().await;
    pipeline.run(&all).await;
    assert_eq!((bank.log().as_str(), pipeline.books().await.as_str()), ("P000001/1 P000001/2", "2 received, 2 delivered"));
}
