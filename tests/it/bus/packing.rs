//! Many records travel in one message, and one consumer gathers several partitions.

use std::{collections::BTreeSet, sync::Arc};

use bus::{
    Bus, Confirm, Consumer, Message, Queue, Received, Settle, Topology,
    embedded::EmbeddedBus,
    gather::Gather,
    packing::PackingBus,
    rabbit::RabbitBus,
    send::{self, Ordered},
};
use tokio_util::sync::CancellationToken;

use super::{PARTITIONS, SHORT, WAIT, options, publish_all, records, remove_queues, topology};
use crate::support::{
    broker::Broker,
    eventually,
    intercept::intercepted,
    queues::{receive, settle},
};

fn ids(received: &[Received]) -> Vec<&str> {
    received.iter().map(|one| one.id.as_str()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_returns_until_all_its_records_are_acknowledged() {
    let url = Broker::shared().await;
    let options = options(&url);
    let (prefix, queue) = (options.prefix.clone(), Queue::Records(0));
    let bus = PackingBus::new(RabbitBus::connect(options).await.unwrap());
    bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
    let sent = records("key", 0..200);
    publish_all(&bus, sent.clone()).await;
    eventually(WAIT, "the broker has four messages", async || bus.depth(&queue).await.unwrap().ready == 4).await;

    let mut consumer = bus.consume(&queue, 1_024).await.unwrap();
    let received = receive(consumer.as_mut(), 200).await;
    assert!(received.iter().zip(&sent).all(|(got, sent)| got.id == sent.id && got.body == sent.body && !got.redelivered));
    assert_eq!(bus.held(&queue), 200);
    settle(consumer.as_mut(), &received[..100], Settle::Ack).await;
    settle(consumer.as_mut(), &received[100..], Settle::Requeue).await;
    assert_eq!(ids(&receive(consumer.as_mut(), 100).await), ids(&received[100..]));
    drop(consumer);

    let redelivered = receive(bus.consume(&queue, 1_024).await.unwrap().as_mut(), 136).await;
    assert_eq!(ids(&redelivered), ids(&received[64..]));
    assert!(redelivered.iter().all(|one| one.redelivered));
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_within_a_low_size_limit_are_sent_in_smaller_messages() {
    const LIMIT: usize = 120;
    let dir = tempfile::tempdir().unwrap();
    let limited = intercepted(EmbeddedBus::open(dir.path()).unwrap(), |bus, batch| async move {
        if batch.iter().all(|message| message.body.len() <= LIMIT) {
            return bus.publish(batch).await;
        }
        let confirm =
            |message: &Message| if message.body.len() > LIMIT { Confirm::TooLarge { limit: LIMIT } } else { Confirm::Closed };
        batch.iter().map(confirm).collect()
    });
    let bus = PackingBus::new(limited);
    bus.declare(&Topology { partitions: 1, subscriptions: Vec::new() }).await.unwrap();
    let sent: Vec<Message> =
        records("key", 0..100).into_iter().map(|one| Message { body: one.id.clone().into(), ..one }).collect();
    let ordered = sent.iter().map(|message| Ordered { message: message.clone(), order: 0, round: 0 }).collect();
    assert!(send::publish_all(&bus, ordered, &CancellationToken::new()).await);
    let received = receive(bus.consume(&Queue::Records(0), 8_192).await.unwrap().as_mut(), 100).await;
    assert_eq!(ids(&received), sent.iter().map(|one| one.id.as_str()).collect::<Vec<_>>());
    bus.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_batch_gathers_all_partitions_and_a_removed_one_keeps_its_messages() {
    let dir = tempfile::tempdir().unwrap();
    let bus: Arc<dyn Bus> = EmbeddedBus::open(dir.path()).unwrap();
    bus.declare(&topology()).await.unwrap();
    publish_all(bus.as_ref(), (0..40).flat_map(|key| records(&format!("key{key}"), 0..2)).collect()).await;
    let mut gather = Gather::default();
    for partition in 0..PARTITIONS {
        gather.add(partition, bus.consume(&Queue::Records(partition), 100).await.unwrap());
    }
    let batch = gather.next(100, WAIT).await.unwrap();
    let partitions: BTreeSet<u16> = batch.iter().map(|one| gather.partition_of(one.tag)).collect();
    assert_eq!((batch.len(), partitions.len()), (80, usize::from(PARTITIONS)));

    let (first, others): (Vec<_>, Vec<_>) = batch.into_iter().partition(|one| gather.partition_of(one.tag) == 0);
    settle(&mut gather, &others, Settle::Ack).await;
    settle(&mut gather, &first, Settle::Requeue).await;
    gather.remove(0).await;
    assert!(gather.next(100, SHORT).await.unwrap().is_empty());
    gather.add(0, bus.consume(&Queue::Records(0), 100).await.unwrap());
    assert_eq!(ids(&receive(&mut gather, first.len()).await), ids(&first));
    bus.close().await;
}
