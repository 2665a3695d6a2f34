//! The broker dies, freezes, runs out of memory or loses a binding under constant traffic. No confirmed message is lost, and
//! traffic resumes automatically.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use bus::{Bus, Confirm, Queue, Settle, rabbit::RabbitBus};
use lapin::types::FieldTable;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::{deliveries, lake_queue, options, publish_all, records, settle_as, topology};
use crate::support::{broker::Broker, eventually, once::without_retry};

/// Traffic must resume within this time after the broker recovers.
const RECOVERY: Duration = Duration::from_secs(30);

/// A publisher and a consumer that never give up.
pub(super) struct Traffic {
    bus: Arc<RabbitBus>,
    confirmed: Arc<Mutex<BTreeSet<u32>>>,
    seen: Arc<Mutex<BTreeSet<u32>>>,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

impl Traffic {
    pub(super) async fn start(bus: Arc<RabbitBus>) -> Self {
        bus.declare(&topology()).await.unwrap();
        let (confirmed, seen, stop) = (Arc::default(), Arc::default(), CancellationToken::new());
        let publisher = tokio::spawn(publish(Arc::clone(&bus), Arc::clone(&confirmed), stop.clone()));
        let consumer = tokio::spawn(consume(Arc::clone(&bus), Arc::clone(&seen), stop.clone()));
        let traffic = Self { bus, confirmed, seen, stop, tasks: vec![publisher, consumer] };
        traffic.flows().await;
        traffic
    }

    fn counts(&self) -> (usize, usize) {
        (self.confirmed.lock().unwrap().len(), self.seen.lock().unwrap().len())
    }

    /// Waits until something new is both confirmed and consumed.
    pub(super) async fn flows(&self) {
        let (confirmed, seen) = self.counts();
        let started = Instant::now();
        eventually(RECOVERY, "traffic flows", async || {
            let now = self.counts();
            now.0 > confirmed + 50 && now.1 > seen + 50
        })
        .await;
        println!("flows after {:?}", started.elapsed());
    }

    /// Stops publishing, consumes the rest, and checks that what was confirmed has arrived.
    pub(super) async fn finish(self) {
        let all_seen = async || self.confirmed.lock().unwrap().is_subset(&self.seen.lock().unwrap());
        self.tasks[0].abort();
        without_retry(eventually(RECOVERY, "all that was confirmed has arrived", all_seen)).await;
        self.stop.cancel();
        for task in self.tasks {
            // The publisher was aborted. A panic in either task fails the test.
            if let Err(ended) = task.await {
                assert!(ended.is_cancelled(), "{ended}");
            }
        }
        println!("{} confirmed, {} seen", self.confirmed.lock().unwrap().len(), self.seen.lock().unwrap().len());
        self.bus.close().await;
    }
}

async fn publish(bus: Arc<RabbitBus>, confirmed: Arc<Mutex<BTreeSet<u32>>>, stop: CancellationToken) {
    // A call waits once for a connection, and up to four times as long for its confirms.
    let limit = 5 * options("amqp://").confirm_timeout + Duration::from_secs(3);
    for batch in 0.. {
        let numbers = batch * 20..batch * 20 + 20;
        loop {
            let started = Instant::now();
            let confirms = bus.publish(deliveries(numbers.clone())).await;
            assert!(started.elapsed() < limit, "publish took {:?}", started.elapsed());
            let stored = numbers.clone().zip(&confirms).filter(|(_, confirm)| **confirm == Confirm::Stored);
            confirmed.lock().unwrap().extend(stored.map(|(number, _)| number));
            if confirms.iter().all(|confirm| *confirm == Confirm::Stored) {
                break;
            }
            tracing::debug!(first = ?confirms[0], "not confirmed");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        if stop.is_cancelled() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn consume(bus: Arc<RabbitBus>, seen: Arc<Mutex<BTreeSet<u32>>>, stop: CancellationToken) {
    while !stop.is_cancelled() {
        let Ok(mut consumer) = bus.consume(&lake_queue(), 100).await else {
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        while let Ok(received) = consumer.next(100, Duration::from_millis(200)).await {
            seen.lock().unwrap().extend(received.iter().map(|message| message.id.parse::<u32>().unwrap()));
            if consumer.settle(&settle_as(&received, Settle::Ack)).await.is_err() || stop.is_cancelled() {
                break;
            }
        }
    }
}

async fn connect(broker: &Broker) -> Arc<RabbitBus> {
    RabbitBus::connect(options(broker.url())).await.unwrap()
}

/// The scenarios share one broker because it is slow to start. The alarm runs first because it counts connections.
#[tokio::test(flavor = "multi_thread")]
async fn traffic_outlasts_an_alarm_a_kill_and_a_freeze() {
    let broker = Broker::private().await;
    Box::pin(memory_alarm_blocks_only_publishers(&broker)).await;
    Box::pin(killed_broker_loses_no_confirmed_message(&broker)).await;
    Box::pin(frozen_broker_does_not_block_clients_forever(&broker)).await;
    // This runs last because it leaves a short consumer timeout on the broker.
    Box::pin(consumer_timeout_is_reported_with_its_reason(&broker)).await;
}

async fn killed_broker_loses_no_confirmed_message(broker: &Broker) {
    let traffic = Traffic::start(connect(broker).await).await;
    // Records wait in a queue that nobody consumes.
    publish_all(&*traffic.bus, records("case:1", 0..100)).await;
    broker.sync().await;
    broker.kill().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    broker.start().await;
    traffic.flows().await;
    let mut waiting = 0;
    for partition in 0..super::PARTITIONS {
        waiting += traffic.bus.depth(&Queue::Records(partition)).await.unwrap().ready;
    }
    without_retry(async { assert_eq!(waiting, 100) }).await;
    traffic.finish().await;
}

async fn frozen_broker_does_not_block_clients_forever(broker: &Broker) {
    let traffic = Traffic::start(connect(broker).await).await;
    broker.freeze().await;
    let long = std::env::var_os("CIVILHUB_LONG").is_some();
    tokio::time::sleep(Duration::from_secs(if long { 60 } else { 15 })).await;
    broker.thaw().await;
    traffic.flows().await;
    traffic.finish().await;
}

async fn memory_alarm_blocks_only_publishers(broker: &Broker) {
    let traffic = Traffic::start(connect(broker).await).await;
    let connections = async || {
        let mut list: Vec<String> = broker.ctl(&["list_connections", "pid"]).await.lines().map(str::to_owned).collect();
        list.sort();
        list
    };
    // A broker accepts connections before it accepts `rabbitmqctl` commands.
    broker.ctl(&["await_startup"]).await;
    let before = connections().await;
    assert!(before.len() >= 2, "{before:?}");

    broker.alarm(true).await;
    eventually(RECOVERY, "publishing times out", async || traffic.bus.publish(deliveries(0..1)).await == [Confirm::TimedOut])
        .await;
    // Consuming and declaring go on.
    traffic.bus.declare(&topology()).await.unwrap();
    eventually(RECOVERY, "the queue runs empty", async || traffic.bus.depth(&lake_queue()).await.unwrap().ready == 0).await;
    assert_eq!(connections().await, before, "no connection was torn down");

    broker.alarm(false).await;
    traffic.flows().await;
    assert_eq!(connections().await, before, "no connection was torn down");
    traffic.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_binding_is_reported_and_restored() {
    let url = Broker::shared().await;
    let options = options(&url);
    let prefix = options.prefix.clone();
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    let connection = lapin::Connection::connect(&url, lapin::ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();

    let (queue, exchange) = (format!("{prefix}deliver.lake"), format!("{prefix}deliver"));
    channel.queue_unbind(queue.into(), exchange.into(), "lake".into(), FieldTable::default()).await.unwrap();
    assert_eq!(bus.publish(deliveries(0..2)).await, [Confirm::Returned, Confirm::Returned]);
    eventually(RECOVERY, "the binding is back", async || bus.publish(deliveries(0..1)).await == [Confirm::Stored]).await;

    for name in (0..super::PARTITIONS).map(|partition| Queue::Records(partition).name()) {
        let (queue, exchange) = (format!("{prefix}{name}"), format!("{prefix}deliver"));
        channel.queue_unbind(queue.into(), exchange.into(), name.into(), FieldTable::default()).await.unwrap();
    }
    assert_eq!(bus.publish(records("case:1", 0..1)).await, [Confirm::Returned]);
    eventually(RECOVERY, "the binding is back", async || bus.publish(records("case:1", 0..1)).await == [Confirm::Stored]).await;
    bus.close().await;
}

/// A test hub that shares the production broker must not consume production records.
#[tokio::test(flavor = "multi_thread")]
async fn queues_of_another_hub_can_be_claimed_only_when_unused() {
    let bus = RabbitBus::connect(options(&Broker::shared().await)).await.unwrap();
    let refused = async |owner: &str| bus.claim(owner, &topology()).await.err().map(|fault| fault.code);
    assert_eq!(refused("given-up").await, None);
    bus.declare(&topology()).await.unwrap();
    assert_eq!(refused("real").await, None);
    assert_eq!(bus.publish(deliveries(0..1)).await, [Confirm::Stored]);
    eventually(RECOVERY, "it is counted", async || bus.depth(&lake_queue()).await.unwrap().ready == 1).await;
    assert_eq!([refused("trial").await, refused("real").await], [Some(bus::FOREIGN), None]);
    let mut consumer = bus.consume(&lake_queue(), 10).await.unwrap();
    let taken = consumer.next(1, RECOVERY).await.unwrap();
    consumer.settle(&[(taken[0].tag, Settle::Ack)]).await.unwrap();
    assert_eq!(refused("trial").await, Some(bus::FOREIGN), "the queue is empty but has a consumer");
    bus.close().await;
}

/// Half of each batch is unroutable, and several batches are in flight at once.
#[tokio::test(flavor = "multi_thread")]
async fn returned_messages_are_never_reported_as_stored() {
    let url = Broker::shared().await;
    let options = options(&url);
    let prefix = options.prefix.clone();
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    let connection = lapin::Connection::connect(&url, lapin::ConnectionProperties::default()).await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    let (mut stored, mut returned) = (BTreeSet::new(), 0);
    for round in 0..10_u32 {
        let (queue, exchange) = (format!("{prefix}deliver.lake"), format!("{prefix}deliver"));
        channel.queue_unbind(queue.into(), exchange.into(), "lake".into(), FieldTable::default()).await.unwrap();
        let publish = async |index: u32| {
            let first = (round * 4 + index) * 50;
            let pairs = records(&format!("case:{index}"), first..first + 50).into_iter().zip(deliveries(first..first + 50));
            let batch: Vec<_> = pairs.flat_map(|(record, delivery)| [record, delivery]).collect();
            let ids: Vec<String> = batch.iter().map(|message| message.id.clone()).collect();
            (ids, bus.publish(batch).await)
        };
        let (a, b, c, d) = tokio::join!(publish(0), publish(1), publish(2), publish(3));
        for (ids, confirms) in [a, b, c, d] {
            returned += confirms.iter().filter(|confirm| **confirm == Confirm::Returned).count();
            let confirmed = ids.into_iter().zip(confirms).filter(|(_, confirm)| *confirm == Confirm::Stored);
            stored.extend(confirmed.map(|(id, _)| id).filter(|id| !id.contains(':')));
        }
        let bound = async || bus.publish(deliveries(1_000_000..1_000_001)).await == [Confirm::Stored];
        eventually(RECOVERY, "the binding is back", bound).await;
    }
    assert!(returned > 100, "nothing was returned");
    let mut queued = BTreeSet::new();
    let mut consumer = bus.consume(&lake_queue(), 1_000).await.unwrap();
    loop {
        let received = consumer.next(1_000, Duration::from_secs(1)).await.unwrap();
        if received.is_empty() {
            break;
        }
        queued.extend(received.iter().map(|message| message.id.clone()));
        consumer.settle(&settle_as(&received, Settle::Ack)).await.unwrap();
    }
    let lost: Vec<_> = stored.difference(&queued).collect();
    assert!(lost.is_empty(), "{} of {} confirmed messages are in no queue", lost.len(), stored.len());
    bus.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_credentials_are_refused_without_showing_them() {
    let url = Broker::shared().await.replace("guest:guest", "guest:s3cr3t");
    let error = RabbitBus::connect(options(&url)).await.err().unwrap();
    assert_eq!(error.fault().code, bus::REFUSED, "{error}");
    assert!(!error.fault().to_string().contains("s3cr3t"));
    let error = RabbitBus::connect(options("amqp//guest:s3cr3t")).await.err().unwrap();
    assert!(matches!(&error, bus::Error::Refused(_)) && !error.to_string().contains("s3cr3t"), "{error}");
}

/// The error must give the broker's reason, not only say that the bus is unreachable.
async fn consumer_timeout_is_reported_with_its_reason(broker: &Broker) {
    let short = "application:set_env(rabbit, consumer_timeout, 2000), application:set_env(rabbit, channel_tick_interval, 500).";
    broker.ctl(&["eval", short]).await;
    let bus = connect(broker).await;
    bus.declare(&topology()).await.unwrap();
    publish_all(bus.as_ref(), deliveries(0..1)).await;
    let mut consumer = bus.consume(&lake_queue(), 10).await.unwrap();
    let (began, mut message) = (Instant::now(), String::new());
    while !message.contains("timed out") {
        assert!(began.elapsed() < RECOVERY, "the error lacks the broker's reason: {message}");
        tokio::time::sleep(Duration::from_millis(100)).await;
        message = consumer.next(10, Duration::ZERO).await.err().map(|error| error.to_string()).unwrap_or_default();
    }
    bus.close().await;
}
