//! Tests specific to the embedded bus. `tests/it/bus.rs` tests the shared behaviour on both backends.

use std::time::{Duration, Instant};

use bytes::Bytes;

use super::*;
use crate::{Route, Settle, Tag};
use model::event::SubscriptionId;

const WAIT: Duration = Duration::from_secs(5);
const NOW: Duration = Duration::ZERO;

fn lake() -> SubscriptionId {
    SubscriptionId::from("lake")
}

fn queue() -> Queue {
    Queue::Deliver(lake())
}

async fn open(dir: &Path) -> Arc<EmbeddedBus> {
    let bus = EmbeddedBus::open(dir).unwrap();
    bus.declare(&Topology { partitions: 4, subscriptions: vec![lake()] }).await.unwrap();
    bus
}

fn messages(from: u64, count: u64, size: usize) -> Vec<Message> {
    let body = Bytes::from(vec![b'x'; size]);
    (from..from + count).map(|n| Message { route: Route::Deliver(lake()), id: n.to_string(), body: body.clone() }).collect()
}

fn acks(received: &[crate::Received]) -> Vec<(Tag, Settle)> {
    received.iter().map(|message| (message.tag, Settle::Ack)).collect()
}

#[tokio::test]
async fn second_open_fails_with_a_reason() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    let error = EmbeddedBus::open(dir.path()).err().unwrap();
    assert!(matches!(&error, Error::Storage(reason) if reason.contains("another process has it open")), "{error}");
    bus.close().await;
    open(dir.path()).await;
}

#[tokio::test]
async fn clean_shutdown_flags_only_delivered_messages() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 10, 10)).await;
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let received = consumer.next(4, WAIT).await.unwrap();
    consumer.settle(&acks(&received[..1])).await.unwrap();
    bus.close().await;
    assert!(matches!(consumer.next(1, NOW).await, Err(Error::Storage(_))), "a closed bus returns an error");

    let bus = open(dir.path()).await;
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let actual: Vec<_> = consumer.next(100, WAIT).await.unwrap().into_iter().map(|m| (m.id, m.redelivered)).collect();
    let expected: Vec<_> = (1..10).map(|n| (n.to_string(), n < 4)).collect();
    assert_eq!(actual, expected);
}

async fn ids_in(bus: &EmbeddedBus) -> Vec<u64> {
    bus.peek(&queue(), 1_000).await.unwrap().iter().map(|message| message.id.parse().unwrap()).collect()
}

fn entries_in(dir: &Path) -> usize {
    Storage::open(dir).unwrap().messages.prefix(b"m").count()
}

#[tokio::test]
async fn run_is_kept_until_fully_acked_and_acked_messages_stay_gone() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    for batch in 0..3 {
        bus.publish(messages(batch * 4, 4, 10)).await;
    }
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let mut received = consumer.next(10, WAIT).await.unwrap();
    received.retain(|message| !["1", "8"].contains(&message.id.as_str()));
    consumer.settle(&acks(&received)).await.unwrap();
    bus.close().await;
    assert_eq!(entries_in(dir.path()), 2, "the fully acknowledged middle run is deleted");

    let bus = open(dir.path()).await;
    assert_eq!(bus.depth(&queue()).await.unwrap(), Depth { ready: 4, unsettled: 0 });
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let received = consumer.next(100, WAIT).await.unwrap();
    let actual: Vec<_> = received.iter().map(|message| (message.id.as_str(), message.redelivered)).collect();
    assert_eq!(actual, [("1", true), ("8", true), ("10", false), ("11", false)]);
    consumer.settle(&acks(&received)).await.unwrap();
    bus.close().await;
    assert_eq!(entries_in(dir.path()), 0);
}

/// Format 1 has deleted four of seven messages, and its record does not say which.
#[tokio::test]
async fn reads_a_format_1_queue_with_gaps() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(dir.path()).unwrap();
    let record = [1_u32.to_be_bytes().to_vec(), [7_u64, 1, 7, 3].map(u64::to_be_bytes).concat()].concat();
    storage.messages.insert(layout::queue_key("deliver.lake"), record).unwrap();
    for sequence in [1, 2, 5] {
        storage.messages.insert(layout::run_key(1, sequence).as_slice(), format!("\0\x01{sequence}\0\0body")).unwrap();
    }
    drop(storage);
    for (more, expected) in [(7, [1, 2, 5, 7, 8].as_slice()), (9, &[1, 2, 5, 7, 8, 9, 10])] {
        let bus = open(dir.path()).await;
        bus.publish(messages(more, 2, 10)).await;
        assert_eq!(ids_in(&bus).await, expected);
        assert_eq!(bus.depth(&queue()).await.unwrap().ready, expected.len() as u64);
        bus.close().await;
    }
}

#[tokio::test]
async fn missing_run_is_damage_and_loses_only_its_own_messages() {
    let data = tempfile::tempdir().unwrap();
    let dir = data.path().join("bus");
    let bus = open(&dir).await;
    for batch in 0..3 {
        bus.publish(messages(batch * 2, 2, 10)).await;
    }
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let first = consumer.next(1, WAIT).await.unwrap();
    consumer.settle(&acks(&first)).await.unwrap();
    let id = bus.core.registry.queue("deliver.lake").unwrap().id;
    let lose = move |storage: &Storage| Ok(storage.messages.remove(layout::run_key(id, 3).as_slice()).is_ok());
    assert!(bus.core.read(lose).await.unwrap());
    assert_eq!(consumer.next(100, WAIT).await.unwrap().len(), 1);
    assert!(matches!(consumer.next(100, WAIT).await, Err(Error::Damaged(_))));
    bus.close().await;
    salvage::repair(&dir, "a test").unwrap();
    assert_eq!(ids_in(&*open(&dir).await).await, [1, 4, 5]);
}

/// Otherwise the folder would be moved while the first process keeps confirming messages that no restart would find.
#[tokio::test]
async fn does_not_repair_a_folder_that_is_in_use_or_under_repair() {
    let data = tempfile::tempdir().unwrap();
    let dir = data.path().join("bus");
    let is_rejected = || matches!(salvage::open(&dir), Err(Error::Storage(reason)) if reason.contains("another process"));
    let bus = open(&dir).await;
    std::fs::remove_file(dir.join("version")).unwrap();
    assert!(is_rejected());
    bus.close().await;
    let _lock = storage::locked(&dir).unwrap();
    assert!(is_rejected());
}

/// Otherwise the repair would move files that a `tap` or a second hub has open.
#[test]
fn does_not_open_a_folder_that_is_under_repair() {
    let dir = tempfile::tempdir().unwrap();
    let _lock = storage::locked(dir.path()).unwrap();
    assert!(matches!(EmbeddedBus::open(dir.path()), Err(Error::Storage(reason)) if reason.contains("another process")));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

/// Runs of the old and the new keyspace must not be mixed into one queue.
#[tokio::test]
async fn repair_does_not_revive_messages_of_a_dropped_keyspace() {
    let data = tempfile::tempdir().unwrap();
    let dir = data.path().join("bus");
    let bus = open(&dir).await;
    bus.publish(messages(0, 2, 10)).await;
    bus.close().await;
    // Open the folder as version 0.1 did.
    std::fs::remove_dir_all(dir.join("keyspaces/0")).unwrap();
    drop(fjall::Database::builder(&dir).open().unwrap().keyspace("bus", fjall::KeyspaceCreateOptions::default).unwrap());
    let bus = open(&dir).await;
    bus.publish(messages(10, 3, 10)).await;
    bus.close().await;
    salvage::repair(&dir, "a test").unwrap();
    assert_eq!(ids_in(&*open(&dir).await).await, [10, 11, 12]);
}

#[tokio::test]
async fn missing_keyspace_is_recovered_from_the_journal() {
    for part in ["keyspaces", "keyspaces/0", "keyspaces/1"] {
        let data = tempfile::tempdir().unwrap();
        let dir = data.path().join("bus");
        let bus = open(&dir).await;
        bus.publish(messages(0, 3, 10)).await;
        let mut consumer = bus.consume(&queue(), 100).await.unwrap();
        let first = consumer.next(1, WAIT).await.unwrap();
        consumer.settle(&acks(&first)).await.unwrap();
        bus.close().await;
        std::fs::remove_dir_all(dir.join(part)).unwrap();
        assert_eq!(ids_in(&salvage::open(&dir).unwrap()).await, [1, 2], "{part}");
    }
}

#[tokio::test]
async fn open_removes_leftovers_of_an_interrupted_repair() {
    let data = tempfile::tempdir().unwrap();
    for folder in ["bus", "bus.mending", "bus.remains"] {
        std::fs::create_dir(data.path().join(folder)).unwrap();
    }
    salvage::open(&data.path().join("bus")).unwrap().close().await;
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn counts_truncated_journal_bytes_but_not_preallocated_space() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 2, 10)).await;
    bus.close().await;
    let path = dir.path().join("0.jnl");
    let cases: [(&[u8], u64, bool); 3] = [(b"", 0, true), (b"\xff\xff", 2, false), (b"\xffFJL\x03", 5, true)];
    for (tail, truncated, is_committed) in cases {
        let original = std::fs::read(&path).unwrap();
        std::fs::write(&path, [original.as_slice(), tail].concat()).unwrap();
        let journals = journal::Journal::all(dir.path()).unwrap();
        drop(Storage::open(dir.path()).unwrap());
        assert_eq!((journals[0].truncated_bytes(), journals[0].is_committed), (truncated, is_committed));
    }
}

#[tokio::test]
async fn only_the_lease_holder_can_settle() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 2, 10)).await;
    let mut first = bus.consume(&queue(), 10).await.unwrap();
    let mut second = bus.consume(&queue(), 10).await.unwrap();
    let held = first.next(2, WAIT).await.unwrap();
    second.settle(&acks(&held)).await.unwrap();
    first.settle(&acks(&held[..1])).await.unwrap();
    first.settle(&acks(&held[..1])).await.unwrap();
    assert_eq!(bus.depth(&queue()).await.unwrap(), Depth { ready: 0, unsettled: 1 });
}

#[tokio::test]
async fn dead_letters_record_their_origin_queue() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 1, 10)).await;
    let mut consumer = bus.consume(&queue(), 10).await.unwrap();
    let received = consumer.next(1, WAIT).await.unwrap();
    // A tag settled twice in one call still gives one dead letter.
    consumer.settle(&[(received[0].tag, Settle::Dead), (received[0].tag, Settle::Dead)]).await.unwrap();
    let dead = bus.peek(&Queue::Dead, 10).await.unwrap();
    assert_eq!(dead.len(), 1);
    assert_eq!((dead[0].id.as_str(), dead[0].origin.as_deref()), ("0", Some("deliver.lake")));
    assert_eq!(bus.depth(&queue()).await.unwrap(), Depth::default());
    assert_eq!(bus.depth(&Queue::Dead).await.unwrap(), Depth { ready: 1, unsettled: 0 });
}

#[tokio::test]
async fn fetch_is_bounded_in_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 12, 1 << 20)).await;
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    assert_eq!(consumer.next(100, WAIT).await.unwrap().len(), 4);
    assert_eq!(consumer.next(100, WAIT).await.unwrap().len(), 4);
}

#[tokio::test]
async fn a_waiting_consumer_is_woken() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    let mut consumer = bus.consume(&queue(), 10).await.unwrap();
    let waiting = tokio::spawn(async move { consumer.next(10, WAIT).await.unwrap().len() });
    tokio::time::sleep(Duration::from_millis(50)).await;
    let started = Instant::now();
    bus.publish(messages(0, 1, 10)).await;
    assert_eq!(waiting.await.unwrap(), 1);
    assert!(started.elapsed() < Duration::from_secs(2));
}

/// Guards against a design that is an order of magnitude slower, such as polling, a sync per message, or scanning deleted
/// entries.
#[tokio::test(flavor = "multi_thread")]
async fn batch_throughput_is_reasonable() {
    const COUNT: u64 = 20_480;
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    let started = Instant::now();
    for batch in 0..COUNT / 512 {
        assert!(bus.publish(messages(batch * 512, 512, 1_024)).await.iter().all(|confirm| *confirm == Confirm::Stored));
    }
    let published = started.elapsed();
    let mut consumer = bus.consume(&queue(), 1_024).await.unwrap();
    let started = Instant::now();
    let mut seen = 0;
    while seen < COUNT {
        let received = consumer.next(512, WAIT).await.unwrap();
        seen += received.len() as u64;
        consumer.settle(&acks(&received)).await.unwrap();
    }
    let consumed = started.elapsed();
    println!("published {COUNT} in {published:?}, consumed in {consumed:?}");
    assert!(published < Duration::from_secs(10) && consumed < Duration::from_secs(10), "{published:?} {consumed:?}");
}
