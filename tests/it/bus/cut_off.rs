//! A broker node that is cut off from its cluster but keeps running, as on RabbitMQ 4.2. A proxy before the real broker imitates
//! it by withholding the replies that need a majority of nodes.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use bus::{
    Bus, Confirm, Consumer, Error,
    rabbit::{RabbitBus, RabbitOptions},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinHandle,
};

use super::{deliveries, ids, lake_queue, options, publish_all, receive, remove_queues, topology};
use crate::support::{broker::Broker, eventually};

const LIMIT: Duration = Duration::from_secs(90);
/// The class and method IDs of `basic.ack` and `queue.bind-ok`, which need a majority.
const NEEDS_MAJORITY: [[u8; 4]; 2] = [[0, 60, 0, 80], [0, 50, 0, 21]];
const METHOD_FRAME: u8 = 1;

/// An AMQP proxy on the loopback interface that stands for one node of a cluster.
struct Node {
    address: String,
    state: Arc<NodeState>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct NodeState {
    is_cut_off: AtomicBool,
    withheld_replies: AtomicUsize,
}

impl Node {
    async fn start(broker_url: &str) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (broker, state) = (host_and_port(broker_url), Arc::<NodeState>::default());
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, broker.clone(), Arc::clone(&shared)));
            }
        });
        Self { address, state, task }
    }

    fn set_cut_off(&self, is_cut_off: bool) {
        self.state.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    fn withheld_replies(&self) -> usize {
        self.state.withheld_replies.load(Ordering::Relaxed)
    }

    /// Returns a URL that names this node first, and the broker itself as a healthy second node.
    fn first_of_two(&self, broker_url: &str) -> String {
        let broker = host_and_port(broker_url);
        broker_url.replace(&broker, &format!("{},{broker}", self.address))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn host_and_port(url: &str) -> String {
    let url = url::Url::parse(url).unwrap();
    format!("{}:{}", url.host_str().unwrap(), url.port().unwrap())
}

async fn relay(mut client: TcpStream, broker: String, state: Arc<NodeState>) -> std::io::Result<()> {
    let mut broker = TcpStream::connect(broker).await?;
    let ((mut from_client, mut to_client), (mut from_broker, mut to_broker)) = (client.split(), broker.split());
    let replies = async {
        loop {
            // A frame has a type, a channel, a payload size, the payload and an end marker.
            let mut frame = vec![0; 7];
            from_broker.read_exact(&mut frame).await?;
            let size = u32::from_be_bytes(frame[3..].try_into().unwrap()) as usize;
            frame.resize(7 + size + 1, 0);
            from_broker.read_exact(&mut frame[7..]).await?;
            let needs_majority = frame[0] == METHOD_FRAME && NEEDS_MAJORITY.iter().any(|method| frame[7..].starts_with(method));
            if needs_majority && state.is_cut_off.load(Ordering::Relaxed) {
                state.withheld_replies.fetch_add(1, Ordering::Relaxed);
            } else {
                to_client.write_all(&frame).await?;
            }
        }
    };
    tokio::select! {
        copied = tokio::io::copy(&mut from_client, &mut to_broker) => copied.map(drop),
        failed = replies => failed,
    }
}

/// Connects to `url` and declares the queues. Returns the bus and its queue prefix.
async fn connect(options: RabbitOptions) -> (Arc<RabbitBus>, String) {
    let prefix = options.prefix.clone();
    let bus = RabbitBus::connect(options).await.unwrap();
    bus.declare(&topology()).await.unwrap();
    (bus, prefix)
}

async fn wait_until_closed(consumer: &mut dyn Consumer) {
    eventually(LIMIT, "the consumer leaves the node", async || consumer.next(1, Duration::ZERO).await.is_err()).await;
}

async fn wait_until_stored(bus: &RabbitBus) {
    eventually(LIMIT, "a message is confirmed", async || bus.publish(deliveries(0..1)).await == [Confirm::Stored]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_batch_moves_publishers_and_consumers_to_the_next_node() {
    let url = Broker::shared().await;
    let node = Node::start(&url).await;
    let (bus, prefix) = connect(options(&node.first_of_two(&url))).await;
    // The consumer reads another queue than the test publishes to, because a cut-off node delivers nothing.
    let mut consumer = bus.consume(&bus::Queue::Records(0), 10).await.unwrap();
    node.set_cut_off(true);
    assert_eq!(bus.publish(deliveries(0..1)).await, [Confirm::TimedOut]);
    wait_until_closed(&mut *consumer).await;
    wait_until_stored(&bus).await;
    bus.declare(&topology()).await.unwrap();
    let mut consumer = bus.consume(&lake_queue(), 10).await.unwrap();
    assert_eq!(ids(&receive(&mut *consumer, 1).await), ["0"]);
    drop(consumer);
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

/// A process that only consumes has no batch that could time out. It notices the cut when it declares its queues again.
#[tokio::test(flavor = "multi_thread")]
async fn stalled_declaration_moves_consumers_to_the_next_node() {
    let url = Broker::shared().await;
    let node = Node::start(&url).await;
    let (bus, prefix) = connect(options(&node.first_of_two(&url))).await;
    let mut consumer = bus.consume(&lake_queue(), 10).await.unwrap();
    node.set_cut_off(true);
    std::assert_matches!(bus.declare(&topology()).await, Err(Error::Unreachable(_)));
    wait_until_closed(&mut *consumer).await;
    eventually(LIMIT, "the queues are declared on the next node", async || bus.declare(&topology()).await.is_ok()).await;
    drop(consumer);
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn startup_skips_a_node_that_cannot_declare() {
    let url = Broker::shared().await;
    let node = Node::start(&url).await;
    node.set_cut_off(true);
    let (bus, prefix) = connect(options(&node.first_of_two(&url))).await;
    assert!(node.withheld_replies() > 0, "the cut-off node was tried first");
    publish_all(&*bus, deliveries(0..1)).await;
    bus.close().await;
    remove_queues(&url, &prefix).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unconfirmed_batches_fail_readiness_and_back_off() {
    let url = Broker::shared().await;
    let node = Node::start(&url).await;
    let confirm_timeout = Duration::from_secs(2);
    let (bus, prefix) =
        connect(RabbitOptions { confirm_timeout, ..options(&url.replace(&host_and_port(&url), &node.address)) }).await;
    node.set_cut_off(true);
    let backs_off = eventually(LIMIT, "a batch waits twice as long as the first", async || {
        let began = Instant::now();
        bus.publish(deliveries(0..1)).await == [Confirm::TimedOut] && began.elapsed() >= 2 * confirm_timeout
    });
    let is_reported = async || matches!(bus.takes_messages().await, Err(Error::Unconfirmed));
    tokio::join!(backs_off, eventually(LIMIT, "the readiness check reports the unconfirmed batch", is_reported));
    node.set_cut_off(false);
    wait_until_stored(&bus).await;
    eventually(LIMIT, "the bus is ready again", async || bus.takes_messages().await.is_ok()).await;
    bus.close().await;
    remove_queues(&url, &prefix).await;
}
