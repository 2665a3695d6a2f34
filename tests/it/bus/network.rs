//! Network faults between the hub and the broker: resets, black holes and latency.

use std::{
    future::poll_fn,
    task::Poll,
    time::{Duration, Instant},
};

use bus::{
    Bus, Settle,
    rabbit::{RabbitBus, RabbitOptions},
};

use super::{deliveries, faults::Traffic, lake_queue, options, publish_all, receive, remove_queues, topology};
use crate::support::{
    broker::Broker,
    eventually,
    proxy::{Fault, Proxy},
};

/// The broker of the suite behind a proxy.
async fn behind_proxy() -> (Proxy, String) {
    let url = url::Url::parse(&Broker::shared().await).unwrap();
    let proxy = Proxy::start(&format!("{}:{}", url.host_str().unwrap(), url.port().unwrap_or(5672))).await;
    let mut through = url;
    through.set_host(Some("127.0.0.1")).unwrap();
    through.set_port(Some(proxy.address().port())).unwrap();
    (proxy, through.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn resets_and_half_closes_are_survived() {
    let (proxy, url) = behind_proxy().await;
    let traffic = Traffic::start(RabbitBus::connect(options(&url)).await.unwrap()).await;
    proxy.reset();
    traffic.flows().await;
    proxy.half_close();
    traffic.flows().await;
    traffic.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_silent_network_is_noticed() {
    let (proxy, url) = behind_proxy().await;
    let traffic = Traffic::start(RabbitBus::connect(options(&url)).await.unwrap()).await;
    proxy.set(Fault::Blackhole);
    tokio::time::sleep(Duration::from_secs(12)).await;
    proxy.set(Fault::None);
    traffic.flows().await;
    traffic.finish().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn traffic_continues_on_a_slow_network() {
    let (proxy, url) = behind_proxy().await;
    let traffic = Traffic::start(RabbitBus::connect(options(&url)).await.unwrap()).await;
    proxy.set(Fault::Latency(Duration::from_millis(50)));
    traffic.flows().await;
    proxy.set(Fault::Trickle(200_000));
    traffic.flows().await;
    proxy.set(Fault::None);
    traffic.finish().await;
}

/// A timeout would make the caller send the batch again while its first copy is still under way.
#[tokio::test(flavor = "multi_thread")]
async fn slow_batch_does_not_time_out_while_confirms_arrive() {
    let (proxy, url) = behind_proxy().await;
    let options = options(&url);
    let (prefix, confirm_timeout) = (options.prefix.clone(), options.confirm_timeout);
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    proxy.set(Fault::Trickle(50_000));
    let began = Instant::now();
    publish_all(&*bus, deliveries(0..300)).await;
    assert!(began.elapsed() > confirm_timeout, "the batch took longer than the timeout");
    proxy.set(Fault::None);
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

/// An urgent message, such as a flood report, must not wait behind the batches of a bulk load.
#[tokio::test(flavor = "multi_thread")]
async fn small_batch_overtakes_a_bulk_load() {
    let (proxy, url) = behind_proxy().await;
    let options = RabbitOptions { confirm_timeout: Duration::from_secs(60), ..options(&url) };
    let prefix = options.prefix.clone();
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    // Open two channels first. Otherwise the small batch could win just by getting its channel sooner.
    tokio::join!(publish_all(&*bus, deliveries(0..1)), publish_all(&*bus, deliveries(1..2)));
    proxy.set(Fault::Trickle(200_000));
    let takes = async |numbers| {
        let began = Instant::now();
        publish_all(&*bus, deliveries(numbers)).await;
        began.elapsed()
    };
    // The first load has no connection of its own yet.
    eventually(Duration::from_secs(60), "it passes", async || {
        let (load, small) = tokio::join!(biased; takes(0..300), takes(300..301));
        small < load / 2
    })
    .await;
    proxy.set(Fault::None);
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn fails_over_from_a_down_or_unresponsive_node() {
    let ((first, url), (second, _)) = (behind_proxy().await, behind_proxy().await);
    let reserved = crate::support::reserved_port();
    let down = reserved.local_addr().unwrap();
    let first_address = first.address().to_string();
    let nodes = url.replace(&first_address, &format!("{down},{first_address},{}", second.address()));
    let traffic = Traffic::start(RabbitBus::connect(options(&nodes)).await.unwrap()).await;
    // The first node still accepts and keeps connections, so only a switch to the second node helps.
    first.set(Fault::Blackhole);
    traffic.flows().await;
    traffic.finish().await;
}

/// A queue has a single active consumer. A consumer whose creation was cancelled must not keep that role.
#[tokio::test(flavor = "multi_thread")]
async fn cancelled_consume_call_does_not_block_the_queue() {
    let (proxy, url) = behind_proxy().await;
    let options = options(&url);
    let prefix = options.prefix.clone();
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    // The latency makes each broker response a separate await point.
    proxy.set(Fault::Latency(Duration::from_millis(20)));
    let (queue, mut wakeups) = (lake_queue(), 0);
    while gives_up_after(wakeups, bus.consume(&queue, 10)).await {
        let mut next = bus.consume(&queue, 10).await.unwrap();
        publish_all(&*bus, deliveries(wakeups..wakeups + 1)).await;
        let received = receive(&mut *next, 1).await;
        assert_eq!(received.len(), 1, "the consumer that was cancelled after {wakeups} responses still holds the queue");
        next.settle(&[(received[0].tag, Settle::Ack)]).await.unwrap();
        wakeups += 1;
    }
    assert!(wakeups >= 3, "opening the channel, setting prefetch and consuming take three responses, not {wakeups}");
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

/// Drops `work` after it has been woken `times` times. Returns false if it finished first.
async fn gives_up_after(mut times: u32, work: impl Future) -> bool {
    let mut work = std::pin::pin!(work);
    poll_fn(|context| match (work.as_mut().poll(context), times) {
        (Poll::Ready(_), _) => Poll::Ready(false),
        (Poll::Pending, 0) => Poll::Ready(true),
        (Poll::Pending, _) => {
            times -= 1;
            Poll::Pending
        }
    })
    .await
}
