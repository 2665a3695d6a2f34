//! The transactional outbox, on both databases.

mod upgrade;

use std::{
    io::{BufRead, BufReader},
    process::Stdio,
    time::Duration,
};

use bus::{Consumer, Message, Queue, Received, Route, Settle};
use db::{Backend, Store};
use outbox::Outbox;
use serde_json::Value;
use settings::keys::Keys;
use tokio_util::sync::CancellationToken;

use crate::{
    store::{Db, on_both},
    support::{
        eventually, program,
        queues::{receive, settle},
    },
};

on_both! {
    only_committed_messages_arrive_in_order_and_encrypted
    acknowledged_messages_stay_gone_after_a_restart
    only_messages_that_may_have_been_attempted_are_flagged
    acknowledgements_roll_back_with_their_transaction
    each_shard_goes_to_its_consumer_in_order
    unreadable_row_is_not_overtaken
    abandoned_tap_leaves_no_copies
}

const TIMEOUT: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(50);

fn bank() -> Queue {
    Queue::Deliver("bank".into())
}

/// Returns deliveries for the bank whose ids are these numbers.
fn messages(numbers: std::ops::Range<u32>) -> Vec<Message> {
    let message = |number: u32| Message {
        route: Route::Deliver("bank".into()),
        id: number.to_string(),
        body: format!(r#"{{"name":"王建国","number":{number}}}"#).into(),
    };
    numbers.map(message).collect()
}

fn numbers(received: &[Received]) -> Vec<u32> {
    received.iter().map(|one| one.id.parse().unwrap()).collect()
}

async fn open(db: &Db) -> (Store, Outbox) {
    let store = db.open().await;
    (store.clone(), Outbox::new(store, Keys::dry_run(), 2))
}

async fn only_committed_messages_arrive_in_order_and_encrypted(db: Db) {
    let (store, outbox) = open(&db).await;
    let mut consumer = outbox.consume(&bank(), 64);
    let mut abandoned = store.begin().await.unwrap();
    outbox.push(&mut abandoned, &messages(5_000..5_010)).await.unwrap();
    drop(abandoned);
    assert!(consumer.next(10, SHORT).await.unwrap().is_empty());
    for part in [0..1, 1..700, 700..1_000] {
        outbox.publish(&messages(part)).await.unwrap();
    }
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 1_000);
    for row in store.read("SELECT body FROM outbox", &[]).await.unwrap() {
        assert!(Keys::dry_run().open(row.str(0)).is_some());
    }
    let received = receive(&mut consumer, 1_000).await;
    assert_eq!(numbers(&received), Vec::from_iter(0..1_000));
    assert_eq!(received[999].body, messages(999..1_000)[0].body);
    settle(&mut consumer, &received[990..], Settle::Requeue).await;
    settle(&mut consumer, &received[..990], Settle::Ack).await;
    outbox::maintain(&store).await.unwrap();
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 10);
    outbox.publish(&messages(1_000..1_001)).await.unwrap();
    let again = receive(&mut consumer, 11).await;
    assert_eq!(numbers(&again), Vec::from_iter(990..1_001), "requeued messages come before new ones");
    settle(&mut consumer, &again, Settle::Ack).await;
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 0);
}

async fn acknowledged_messages_stay_gone_after_a_restart(db: Db) {
    let (_, outbox) = open(&db).await;
    outbox.publish(&messages(0..130)).await.unwrap();
    let mut first = outbox.consume(&bank(), 200);
    let mut received = receive(&mut first, 130).await;
    received.retain(|one| !["3", "126", "129"].contains(&one.id.as_str()));
    settle(&mut first, &received, Settle::Ack).await;
    drop(first);
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 3);
    assert_eq!(numbers(&outbox.consume(&bank(), 200).next(200, TIMEOUT).await.unwrap()), [3, 126, 129]);
}

/// A flagged delivery that is parked is reported as possibly received, and counts towards the search for poison messages.
async fn only_messages_that_may_have_been_attempted_are_flagged(db: Db) {
    let (_, outbox) = open(&db).await;
    let flagged = |received: &[Received]| received.iter().filter(|one| one.redelivered).count();
    for part in [0..2, 2..10] {
        outbox.publish(&messages(part)).await.unwrap();
    }
    let mut closed = outbox.consume(&bank(), 4);
    assert_eq!(flagged(&receive(&mut closed, 2).await), 0);
    closed.close().await;
    let mut crashed = outbox.consume(&bank(), 4);
    assert_eq!(flagged(&receive(&mut crashed, 4).await), 2, "those that the closed consumer had taken");
    drop(crashed);
    assert_eq!(flagged(&receive(&mut outbox.consume(&bank(), 4), 10).await), 4, "as many as the crashed consumer could take");
}

async fn acknowledgements_roll_back_with_their_transaction(db: Db) {
    let (store, outbox) = open(&db).await;
    outbox.publish(&messages(0..3)).await.unwrap();
    let mut consumer = outbox.consume(&bank(), 64);
    let received = receive(&mut consumer, 3).await;
    let acks = || consumer.acknowledger().prepare(received.iter().map(|one| one.tag));
    let mut failing = store.draft();
    failing.put("DELETE FROM nowhere", []).await.unwrap();
    assert!(acks().commit_with(failing).await.is_err());
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 3);
    // The second is a retry after a commit whose outcome was unknown.
    for acks in [acks(), acks()] {
        acks.commit_with(store.draft()).await.unwrap();
    }
    outbox.publish(&messages(3..4)).await.unwrap();
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 1);
}

async fn each_shard_goes_to_its_consumer_in_order(db: Db) {
    let outbox = open(&db).await.1.sharding(["bank".into()].into_iter());
    for part in [0..6, 6..12] {
        let sharded = |(message, shard)| Message { route: Route::Shard("bank".into(), shard), ..message };
        outbox.publish(&messages(part).into_iter().zip([0, 1, 2, 0, 1, 2]).map(sharded).collect::<Vec<_>>()).await.unwrap();
    }
    let consume = |shards: &[u16]| outbox.clone().reading_shards(shards).consume(&bank(), 64);
    let (mut crashing, mut other) = (consume(&[1]), consume(&[0, 2]));
    assert_eq!(numbers(&receive(&mut crashing, 4).await), [1, 4, 7, 10]);
    let received = receive(&mut other, 8).await;
    assert_eq!(numbers(&received), [0, 3, 2, 5, 6, 9, 8, 11]);
    assert!(received.iter().all(|one| !one.redelivered), "a running consumer of another shard is not a crash");
    settle(&mut other, &received, Settle::Ack).await;
    other.close().await;
    drop(crashing);
    assert_eq!(outbox.depth(&bank()).await.unwrap(), 4);
    let taken_over = receive(&mut outbox.consume(&bank(), 64), 4).await;
    assert_eq!(numbers(&taken_over), [1, 4, 7, 10]);
    assert!(taken_over.iter().all(|one| one.redelivered));
}

/// During a key rotation, a process may lack the keys of a newer one.
async fn unreadable_row_is_not_overtaken(db: Db) {
    let (store, outbox) = open(&db).await;
    let newer = Outbox::new(store, Keys::dry_run().next().unwrap(), 2);
    for (producer, part) in [(&outbox, 0..1), (&newer, 1..2), (&outbox, 2..3)] {
        producer.publish(&messages(part)).await.unwrap();
    }
    let mut old = outbox.consume(&bank(), 64);
    assert_eq!(numbers(&old.next(10, TIMEOUT).await.unwrap()), [0]);
    assert!(old.next(10, SHORT).await.unwrap().is_empty());
    assert_eq!(numbers(&receive(&mut newer.consume(&bank(), 64), 3).await), [0, 1, 2]);
}

async fn abandoned_tap_leaves_no_copies(db: Db) {
    let ((store, outbox), keys) = (open(&db).await, Keys::dry_run());
    let _killed = outbox::tap::Tap::start(&store, &keys, &bank()).await.unwrap();
    store.write("UPDATE outbox_tap SET renewed_at = 1", &[]).await.unwrap();
    for part in [0..1, 1..2, 2..3] {
        outbox.publish(&messages(part)).await.unwrap();
        outbox::maintain(&store).await.unwrap();
    }
    let queues = store.read("SELECT queue FROM outbox UNION SELECT name FROM outbox_tap", &[]).await.unwrap();
    assert_eq!(queues.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["deliver.bank"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_that_commits_late_is_not_skipped() {
    let db = Db::new(Backend::Postgres).await;
    let (store, outbox) = open(&db).await;
    let (mut late, mut consumer) = (store.begin().await.unwrap(), outbox.consume(&bank(), 64));
    outbox.push(&mut late, &messages(0..1)).await.unwrap();
    outbox.publish(&messages(1..2)).await.unwrap();
    assert_eq!(numbers(&receive(&mut consumer, 1).await), [1]);
    late.commit().await.unwrap();
    assert_eq!(numbers(&receive(&mut consumer, 1).await), [0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_process_finds_messages_by_polling_and_is_woken_by_signals() {
    let db = Db::new(Backend::Postgres).await;
    let ((producer_store, producer), (store, outbox)) = (open(&db).await, open(&db).await);
    let (mut consumer, signal) = (outbox.consume(&bank(), 64), store.subscribe(&bank().name()));
    assert!(consumer.next(1, SHORT).await.unwrap().is_empty());
    producer.publish(&messages(0..1)).await.unwrap();
    assert_eq!((numbers(&receive(&mut consumer, 1).await), signal.has_changed().unwrap()), (vec![0], false));

    let cancel = CancellationToken::new();
    let tasks = [producer_store.send_signals(cancel.clone()), store.receive_signals(cancel.clone())].map(tokio::spawn);
    eventually(TIMEOUT, "a signal arrives", async || {
        producer.publish(&messages(1..2)).await.unwrap();
        signal.has_changed().unwrap()
    })
    .await;
    cancel.cancel();
    futures_util::future::try_join_all(tasks).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_keep_their_order_in_a_move_to_postgres() {
    let (from, to) = (Db::new(Backend::Sqlite).await, Db::new(Backend::Postgres).await);
    let ((old_store, old), (new_store, new)) = (open(&from).await, open(&to).await);
    for part in [0..1, 1..2, 2..3] {
        old.publish(&messages(part)).await.unwrap();
    }
    control::transfer::to_postgres(&old_store, &new_store).await.unwrap();
    new.publish(&messages(3..4)).await.unwrap();
    assert_eq!(new.depth(&bank()).await.unwrap(), 4);
    assert_eq!(numbers(&receive(&mut new.consume(&bank(), 64), 4).await), [0, 1, 2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tap_shows_waiting_deliveries_or_arriving_ones_without_consuming_them() {
    let dir = tempfile::tempdir().unwrap();
    let (data, keys) =
        (dir.path().to_str().unwrap(), Keys::load_or_create(&dir.path().join("keys.toml"), settings::Suite::Aes).unwrap());
    let outbox = Outbox::new(Store::scratch(dir.path()).await.unwrap(), keys, 2);
    let ids = |stdout: &str| -> Vec<String> {
        stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["id"].as_str().unwrap().to_owned()).collect()
    };
    outbox.publish(&messages(0..3)).await.unwrap();
    let waiting = program::expect(0, &["tap", "deliver.bank", "--count", "2", "--data", data]).stdout;
    assert!(ids(&waiting) == ["0", "1"] && waiting.contains("王建国"), "{waiting}");
    program::expect(1, &["tap", "deliver.bnak", "--data", data]);

    // With RabbitMQ it shows arriving deliveries, even if they are acknowledged at once. It does not connect to the broker.
    let mut tap = program::command(&["tap", "deliver.bank", "--masked", "--count", "2", "--for", "60s", "--data", data]);
    tap.env("CIVILHUB__BUS__KIND", "rabbitmq").env("CIVILHUB__BUS__URL", "amqp://127.0.0.1:9");
    let mut tap = tap.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = BufReader::new(tap.stderr.take().unwrap()).lines();
    assert!(stderr.any(|line| line.unwrap().contains("from now on")));
    outbox.publish(&messages(3..5)).await.unwrap();
    let mut consumer = outbox.consume(&bank(), 64);
    let received = receive(&mut consumer, 5).await;
    settle(&mut consumer, &received, Settle::Ack).await;
    let arriving = String::from_utf8(tap.wait_with_output().unwrap().stdout).unwrap();
    assert!(ids(&arriving) == ["3", "4"] && !arriving.contains("王建国"), "{arriving}");
    assert_eq!(numbers(&received), [0, 1, 2, 3, 4]);
}
