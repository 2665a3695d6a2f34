//! Ordering and reconciliation hold during a receiver outage, with junk on the bus, and with all stages running at once.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::Ordering,
};

use bus::{Bus, Message, Route};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{
    TIMEOUT, TestPipeline,
    mocks::{ToyRow, toy_row},
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    order_is_kept_across_a_receiver_outage
    junk_on_the_bus_blocks_nothing
    concurrent_stages_keep_order_and_counts
}

async fn order_is_kept_across_a_receiver_outage(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    pipeline.receiver("bank").outage_calls.store(5, Ordering::SeqCst);
    let all: Vec<ToyRow> =
        (1..=40).map(|sequence| toy_row(if sequence % 2 == 0 { "P000001" } else { "P000002" }, sequence, "1.00")).collect();
    let all: Vec<ToyRow> = all
        .iter()
        .enumerate()
        .map(|(n, line)| ToyRow { amount: if n % 4 < 2 { "1.00" } else { "2.00" }, ..line.clone() })
        .collect();
    pipeline.run(&all).await;
    for name in ["bank", "hall"] {
        in_order(&pipeline.receiver(name).log(), 20);
    }
    assert_eq!(pipeline.books().await, "40 received, 40 delivered");
}

/// Asserts that each payment was delivered `count` times, in sequence order.
fn in_order(log: &str, count: usize) {
    let mut last: BTreeMap<&str, Vec<i64>> = BTreeMap::new();
    for name in log.split(' ') {
        let (key, sequence) = name.split_once('/').unwrap();
        last.entry(key).or_default().push(sequence.parse().unwrap());
    }
    for (key, sequences) in last {
        assert!(sequences.is_sorted() && sequences.len() == count, "{key}: {sequences:?}");
    }
}

async fn junk_on_the_bus_blocks_nothing(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank"]).await;
    let junk: [&[u8]; 6] =
        [b"", b"not json", b"\xff\xfe\x00", b"{\"specversion\":\"1.0\"}", b"{\"id\":\"a\\u0000b\"}", b"[[[[[[[["];
    let (mut messages, mut deliveries) = (Vec::new(), Vec::new());
    for body in junk.iter().chain(&junk) {
        let body = bytes::Bytes::copy_from_slice(body);
        let key = "k".into();
        messages.push(Message {
            route: Route::Records { topic: "x.y.z".to_owned(), key },
            id: "junk\0".to_owned(),
            body: body.clone(),
        });
        deliveries.push(Message { route: Route::Deliver("bank".into()), id: "junk\0".to_owned(), body });
    }
    pipeline.bus.publish(messages).await;
    pipeline.outbox().publish(&deliveries).await.unwrap();
    pipeline.run(&[toy_row("P000001", 1, "1.00")]).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1");
    assert_eq!(pipeline.codes("parked").await.split(' ').collect::<BTreeSet<_>>(), BTreeSet::from(["CH-6501"]));
    assert_eq!((pipeline.dead_letters("rejected").await.len(), pipeline.dead_letters("parked").await.len()), (6, 6), "each once");
}

async fn concurrent_stages_keep_order_and_counts(db: Db) {
    let pipeline = TestPipeline::new(db, &["bank", "hall"]).await;
    let keys = ["P000001", "P000002", "P000003", "P000004", "P000005"];
    let amounts = ["1.00", "2.00", "3.00"];
    let all: Vec<ToyRow> = (0..300).map(|n| toy_row(keys[n % 5], (n / 5) as i64, amounts[(n / 5) % 3])).collect();
    // Everything runs while the source is read.
    let (mut tasks, cancel) = (JoinSet::new(), CancellationToken::new());
    pipeline.spawn_router(&mut tasks, &cancel);
    pipeline.spawn_lanes(&mut tasks, &cancel);
    pipeline.read(&all).await;
    let all_queues = [TestPipeline::records(), pipeline.deliveries()].concat();
    eventually(TIMEOUT, "everything is delivered", async || pipeline.waiting(&all_queues).await == 0).await;
    cancel.cancel();
    tasks.join_all().await;
    for name in ["bank", "hall"] {
        in_order(&pipeline.receiver(name).log(), 60);
    }
    assert_eq!(pipeline.books().await, "300 received, 300 delivered");
}
