//! Tests of what only the embedded bus has; the shared behaviour is tested in `tests/it/bus.rs` on both backends.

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
async fn a_second_opening_is_refused_with_a_reason() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    let error = EmbeddedBus::open(dir.path()).err().unwrap();
    assert!(matches!(&error, Error::Storage(reason) if reason.contains("another process has it open")), "{error}");
    bus.close().await;
    open(dir.path()).await;
}

#[tokio::test]
async fn a_clean_end_flags_only_what_was_out() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 10, 10)).await;
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let received = consumer.next(4, WAIT).await.unwrap();
    consumer.settle(&acks(&received[..1])).await.unwrap();
    bus.close().await;
    assert!(matches!(consumer.next(1, NOW).await, Err(Error::Storage(_))), "a closed bus says so");

    let bus = open(dir.path()).await;
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let again: Vec<_> = consumer.next(100, WAIT).await.unwrap().into_iter().map(|m| (m.id, m.redelivered)).collect();
    let expected: Vec<_> = (1..10).map(|n| (n.to_string(), n < 4)).collect();
    assert_eq!(again, expected);
}

async fn ids_in(bus: &EmbeddedBus) -> Vec<u64> {
    bus.peek(&queue(), 1_000).await.unwrap().iter().map(|message| message.id.parse().unwrap()).collect()
}

fn entries_in(dir: &Path) -> usize {
    Storage::open(dir).unwrap().messages.prefix(b"m").count()
}

#[tokio::test]
async fn a_run_stays_until_its_last_message_is_settled_and_none_comes_twice() {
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
    assert_eq!(entries_in(dir.path()), 2, "the run in the middle is gone");

    let bus = open(dir.path()).await;
    assert_eq!(bus.depth(&queue()).await.unwrap(), Depth { ready: 4, unsettled: 0 });
    let mut consumer = bus.consume(&queue(), 100).await.unwrap();
    let received = consumer.next(100, WAIT).await.unwrap();
    let again: Vec<_> = received.iter().map(|message| (message.id.as_str(), message.redelivered)).collect();
    assert_eq!(again, [("1", true), ("8", true), ("10", false), ("11", false)]);
    consumer.settle(&acks(&received)).await.unwrap();
    bus.close().await;
    assert_eq!(entries_in(dir.path()), 0);
}

/// Of seven messages format 1 has removed four, and its record does not say which.
#[tokio::test]
async fn a_queue_of_format_1_with_gaps_goes_on() {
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
async fn a_run_that_is_missing_is_damage_and_costs_only_itself() {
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
    salvage::mend(&dir, "a test").unwrap();
    assert_eq!(ids_in(&*open(&dir).await).await, [1, 4, 5]);
}

/// The folder was put aside under the first, which went on confirming messages that no start would find.
#[tokio::test]
async fn a_folder_that_another_uses_or_mends_is_not_mended() {
    let data = tempfile::tempdir().unwrap();
    let dir = data.path().join("bus");
    let is_refused = || matches!(salvage::open(&dir), Err(Error::Storage(reason)) if reason.contains("another process"));
    let bus = open(&dir).await;
    std::fs::remove_file(dir.join("version")).unwrap();
    assert!(is_refused());
    bus.close().await;
    let _mending = storage::locked(&dir).unwrap();
    assert!(is_refused());
}

/// A `tap` or a second hub opened it, and its files were moved away under them.
#[test]
fn a_folder_that_another_mends_is_not_opened() {
    let dir = tempfile::tempdir().unwrap();
    let _mending = storage::locked(dir.path()).unwrap();
    assert!(matches!(EmbeddedBus::open(dir.path()), Err(Error::Storage(reason)) if reason.contains("another process")));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

/// Runs of both were taken for one queue, whose record could not be read any more.
#[tokio::test]
async fn messages_of_a_keyspace_that_fjall_has_dropped_do_not_come_back() {
    let data = tempfile::tempdir().unwrap();
    let dir = data.path().join("bus");
    let bus = open(&dir).await;
    bus.publish(messages(0, 2, 10)).await;
    bus.close().await;
    // As the released version opened it.
    std::fs::remove_dir_all(dir.join("keyspaces/0")).unwrap();
    drop(fjall::Database::builder(&dir).open().unwrap().keyspace("bus", fjall::KeyspaceCreateOptions::default).unwrap());
    let bus = open(&dir).await;
    bus.publish(messages(10, 3, 10)).await;
    bus.close().await;
    salvage::mend(&dir, "a test").unwrap();
    assert_eq!(ids_in(&*open(&dir).await).await, [10, 11, 12]);
}

/// The bus began empty, without a word.
#[tokio::test]
async fn a_keyspace_that_is_gone_comes_back_from_the_journal() {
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
async fn a_folder_that_opens_keeps_nothing_of_a_mending_that_died() {
    let data = tempfile::tempdir().unwrap();
    for folder in ["bus", "bus.mending", "bus.remains"] {
        std::fs::create_dir(data.path().join(folder)).unwrap();
    }
    salvage::open(&data.path().join("bus")).unwrap().close().await;
    assert_eq!(std::fs::read_dir(data.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn what_is_cut_off_a_journal_is_known_and_its_empty_room_is_no_loss() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 2, 10)).await;
    bus.close().await;
    let path = dir.path().join("0.jnl");
    let cases: [(&[u8], u64, bool); 3] = [(b"", 0, true), (b"\xff\xff", 2, false), (b"\xffFJL\x03", 5, true)];
    for (tail, cut, is_committed) in cases {
        let whole = std::fs::read(&path).unwrap();
        std::fs::write(&path, [whole.as_slice(), tail].concat()).unwrap();
        let journals = journal::Journal::all(dir.path()).unwrap();
        drop(Storage::open(dir.path()).unwrap());
        assert_eq!((journals[0].truncated_bytes(), journals[0].is_committed), (cut, is_committed));
    }
}

#[tokio::test]
async fn the_ends_of_a_lease_need_its_holder() {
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
async fn dead_letters_tell_where_they_come_from() {
    let dir = tempfile::tempdir().unwrap();
    let bus = open(dir.path()).await;
    bus.publish(messages(0, 1, 10)).await;
    let mut consumer = bus.consume(&queue(), 10).await.unwrap();
    let received = consumer.next(1, WAIT).await.unwrap();
    // Named twice in one call: still one dead letter.
    consumer.settle(&[(received[0].tag, Settle::Dead), (received[0].tag, Settle::Dead)]).await.unwrap();
    let dead = bus.peek(&Queue::Dead, 10).await.unwrap();
    assert_eq!(dead.len(), 1);
    assert_eq!((dead[0].id.as_str(), dead[0].origin.as_deref()), ("0", Some("deliver.lake")));
    assert_eq!(bus.depth(&queue()).await.unwrap(), Depth::default());
    assert_eq!(bus.depth(&Queue::Dead).await.unwrap(), Depth { ready: 1, unsettled: 0 });
}

#[tokio::test]
async fn an_answer_is_bounded_in_bytes() {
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

/// Not a benchmark: it guards against a design that is slower by an order of magnitude (polling, a sync per message, a
/// scan over what was deleted).
#[tokio::test(flavor = "multi_thread")]
async fn batches_move_fast() {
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
