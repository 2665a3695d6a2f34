//! The production bus: RabbitMQ through `lapin`.
//!
//! It uses one connection for publishing and one for consuming and declaring. A broker low on memory stops reading from
//! publishing connections. Acks on the same connection would be stuck too, and the memory would never be freed. Large batches
//! use a third connection (`batch.rs`).

use std::{
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures_util::FutureExt;
use lapin::{
    options::{QueueDeclareOptions, QueueDeleteOptions},
    types::FieldTable,
};
use secrecy::{ExposeSecret, SecretString};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Topology};

mod batch;
mod connect_settings;
mod consumer;
mod consumer_channel;
mod hash_ring;
pub mod health;
mod link;
mod live;
mod marker;
mod nodes;
mod owner;
mod pending;
mod publish;
pub mod tap;
mod topology;

pub use self::connect_settings::{connect_to, vhost};
use self::{
    connect_settings::ConnectSettings,
    consumer::RabbitConsumer,
    consumer_channel::ConsumerChannel,
    link::{Link, SavedTopology},
    live::{LiveConnection, with_timeout},
    pending::PendingBatches,
    topology::Names,
};

/// Timeout for the confirmation of a health probe message.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Connection settings for the broker.
#[derive(Debug, Clone)]
pub struct RabbitOptions {
    /// `amqp://user:password@host:port/vhost` or `amqps://…`; the vhost `/` is written `%2f`. The nodes of a cluster are
    /// written `host1:port,host2:port`: the first that answers and can declare the queues is used.
    pub url: SecretString,
    /// Prefix of all exchange and queue names, which separates tenants and tests on one broker.
    pub prefix: String,
    /// How long a batch waits for its next confirm. After a timeout, the wait doubles up to four times this value.
    pub confirm_timeout: Duration,
    /// Timeout for connecting.
    pub connect_timeout: Duration,
    /// Timeout for any other request.
    pub call_timeout: Duration,
    /// AMQP heartbeat interval, in whole seconds. A connection that is silent for twice as long counts as lost. The broker
    /// takes up to three intervals to give the queues of a frozen process to another.
    pub heartbeat: Duration,
}

impl RabbitOptions {
    /// Returns the default options for a broker at this URL.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: SecretString::from(url.into()),
            prefix: String::new(),
            confirm_timeout: Duration::from_secs(15),
            connect_timeout: Duration::from_secs(10),
            call_timeout: Duration::from_secs(10),
            heartbeat: Duration::from_secs(8),
        }
    }
}

/// A bus on a RabbitMQ broker. It reconnects automatically.
pub struct RabbitBus {
    options: RabbitOptions,
    names: Names,
    publishing: Link,
    consuming: Link,
    /// The connection for large batches. It connects once `bulk_needed` is cancelled.
    bulk: Link,
    bulk_needed: CancellationToken,
    restore: SavedTopology,
    next_slot: AtomicUsize,
    pending: PendingBatches,
    /// The unacknowledged message counts of this process's consumers, by queue.
    unsettled: Mutex<Vec<(String, Weak<AtomicU64>)>>,
    stop: CancellationToken,
    supervisors: TaskTracker,
    /// The tasks that close the channels of dropped consumers.
    closing: TaskTracker,
    /// Set while the topology is being redeclared, so that only one repair runs at a time.
    repairing: Arc<AtomicBool>,
    /// Names of the queues that last nacked messages.
    nacking_queues: Mutex<String>,
}

impl RabbitBus {
    /// Connects to the broker. Fails if no node is reachable and able to declare queues, or if the broker rejects the user or
    /// the vhost.
    pub async fn connect(options: RabbitOptions) -> Result<Arc<Self>, Error> {
        let mut settings =
            ConnectSettings::new(options.url.expose_secret(), String::new(), options.connect_timeout, options.call_timeout)?;
        for node in &mut settings.nodes {
            node.query.heartbeat = Some(u16::try_from(options.heartbeat.as_secs()).unwrap_or(u16::MAX).max(1));
        }
        let names = Names::new(&options.prefix);
        let restore = SavedTopology { names: names.clone(), topology: Arc::default() };
        let (stop, supervisors) = (CancellationToken::new(), TaskTracker::new());
        let start = |name: &str, restore: Option<SavedTopology>| {
            let settings = ConnectSettings { name: format!("civilhub {name}"), ..settings.clone() };
            let (link, supervisor) = Link::start(settings, restore, stop.clone());
            supervisors.spawn(supervisor);
            link
        };
        let (publishing, consuming) = (start("publish", None), start("consume", Some(restore.clone())));
        let bulk_needed = CancellationToken::new();
        let bulk_settings = ConnectSettings { name: "civilhub load".to_owned(), ..settings.clone() };
        let bulk = Link::start_spare(bulk_settings, bulk_needed.clone(), [&publishing, &consuming], &stop, &supervisors);
        let bus = Self {
            publishing,
            consuming,
            bulk,
            bulk_needed,
            pending: PendingBatches::new(options.confirm_timeout),
            options,
            names,
            restore,
            next_slot: AtomicUsize::new(0),
            unsettled: Mutex::default(),
            stop,
            supervisors,
            closing: TaskTracker::new(),
            repairing: Arc::default(),
            nacking_queues: Mutex::default(),
        };
        // The consuming link goes first, because its declaration finds a working node, and the publishing link follows it there.
        bus.consuming.first_live(bus.deadline_after(bus.options.connect_timeout)).await?;
        bus.publishing.first_live(bus.deadline_after(bus.options.connect_timeout)).await?;
        Ok(Arc::new(bus))
    }

    /// Returns the highest number of partitions that this bus has declared.
    fn partitions(&self) -> u16 {
        self.restore.topology.lock().unwrap_or_else(PoisonError::into_inner).partitions
    }

    fn deadline_after(&self, limit: Duration) -> Instant {
        Instant::now() + limit
    }

    /// Returns the broker connection used for consuming and declaring, which is never used for publishing. Waits up to the
    /// connect timeout if it is down.
    async fn link(&self) -> Result<Arc<LiveConnection>, Error> {
        self.consuming.live(self.deadline_after(self.options.connect_timeout)).await
    }

    /// Returns a queue's message and consumer counts through a passive declare, or `None` if it does not exist.
    async fn inspect_queue(&self, queue: &Queue) -> Result<Option<lapin::Queue>, Error> {
        let (channel, name) = (self.link().await?.channel().await?, self.names.queue(queue));
        let passive = QueueDeclareOptions { passive: true, ..QueueDeclareOptions::default() };
        match with_timeout(self.options.call_timeout, channel.queue_declare(name.into(), passive, FieldTable::default())).await {
            Err(Error::Refused(reason)) if reason.starts_with("NOT_FOUND") => Ok(None),
            declared => declared.map(Some),
        }
    }

    fn count_for(&self, queue: &str) -> Arc<AtomicU64> {
        let count = Arc::new(AtomicU64::new(0));
        let mut counts = self.unsettled.lock().unwrap_or_else(PoisonError::into_inner);
        counts.retain(|(_, count)| count.strong_count() > 0);
        counts.push((queue.to_owned(), Arc::downgrade(&count)));
        count
    }
}

#[async_trait]
impl Bus for RabbitBus {
    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        {
            let mut saved = self.restore.topology.lock().unwrap_or_else(PoisonError::into_inner);
            saved.partitions = saved.partitions.max(topology.partitions);
            for subscription in &topology.subscriptions {
                if !saved.subscriptions.contains(subscription) {
                    saved.subscriptions.push(subscription.clone());
                }
            }
        }
        let live = self.link().await?;
        let channel = live.channel().await?;
        let declaring = self.names.declare(&channel, topology, self.options.call_timeout).boxed();
        let Some(declared) = live.lost.run_until_cancelled(declaring).await else {
            return Err(Error::Unreachable("the connection was lost".to_owned()));
        };
        // A binding needs a majority of nodes. This is how a process that only consumes notices that its node is cut off.
        if matches!(declared, Err(Error::Unreachable(_))) && !live.is_receiving() {
            live.leave_node();
        }
        declared
    }

    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        if batch.is_empty() {
            return Vec::new();
        }
        let confirms = self.publish_once(&batch, self.deadline_after(self.options.confirm_timeout)).await;
        if confirms.contains(&Confirm::Returned) {
            self.repair();
        }
        if confirms.contains(&Confirm::Nacked) {
            self.record_nacked_queues(&batch, &confirms);
        }
        confirms
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        let name = self.names.queue(queue);
        let live = self.link().await?;
        let consumer_channel = ConsumerChannel::new(live.channel().await?, self.options.call_timeout, self.closing.clone());
        Ok(Box::new(RabbitConsumer::start(&live, consumer_channel, &name, prefetch, self.count_for(&name)).await?))
    }

    /// Returns the depth of a queue, or zero if it does not exist. `unsettled` counts only the unacknowledged messages of this
    /// process's consumers, because AMQP does not report those of others.
    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        let Some(found) = self.inspect_queue(queue).await? else { return Ok(Depth::default()) };
        Ok(Depth { ready: u64::from(found.message_count()), unsettled: self.held(queue) })
    }

    fn held(&self, queue: &Queue) -> u64 {
        let (queue, counts) = (self.names.queue(queue), self.unsettled.lock().unwrap_or_else(PoisonError::into_inner));
        let of_queue = counts.iter().filter(|(name, _)| *name == queue);
        of_queue.filter_map(|(_, count)| count.upgrade()).map(|count| count.load(Ordering::Relaxed)).sum()
    }

    async fn remove_if_unused(&self, queue: &Queue) -> Result<bool, Error> {
        let Some(found) = self.inspect_queue(queue).await? else { return Ok(true) };
        if found.message_count() > 0 || found.consumer_count() > 0 {
            return Ok(false);
        }
        // Quorum queues do not support the options `if-empty` and `if-unused`.
        let (channel, name) = (self.link().await?.channel().await?, self.names.queue(queue));
        with_timeout(self.options.call_timeout, channel.queue_delete(name.into(), QueueDeleteOptions::default())).await?;
        Ok(true)
    }

    /// Checks that the broker accepts messages by publishing an unroutable probe, which is confirmed but not stored. The broker
    /// reports a resource alarm only to publishers. A node without a majority confirms the probe too, so overdue batches are
    /// checked first.
    async fn takes_messages(&self) -> Result<(), Error> {
        let deadline = self.deadline_after(PROBE_TIMEOUT);
        let live = self.publishing.live(deadline).await?;
        let blocked = || Error::Blocked("the broker is low on memory or disk space".to_owned());
        if live.is_blocked() || self.bulk.try_live().is_some_and(|bulk| bulk.is_blocked()) {
            return Err(blocked());
        }
        if self.pending.is_overdue() {
            return Err(Error::Unconfirmed);
        }
        let slot = self.next_slot.fetch_add(1, Ordering::Relaxed);
        let publishing = timeout_at(deadline, live.publishing(slot)).await.map_err(|_| blocked())??;
        let Some(channel) = publishing.channel() else { return Err(Error::Unreachable("the channel is closed".to_owned())) };
        let result = publish::publish_probe(channel, &self.names, deadline).boxed().await;
        if result.is_err() {
            publishing.forget();
        }
        if live.is_blocked() { Err(blocked()) } else { result }
    }

    async fn read_marker(&self) -> Result<Option<Vec<u8>>, Error> {
        marker::read(&*self.link().await?, &self.names.marker(), self.options.call_timeout).boxed().await
    }

    async fn write_marker(&self, value: &[u8]) -> Result<(), Error> {
        let live = self.publishing.live(self.deadline_after(self.options.connect_timeout)).await?;
        marker::write(&live, &self.names.marker(), value, self.options.call_timeout).boxed().await
    }

    fn refusal(&self) -> Error {
        Error::Queue(self.nacking_queues.lock().unwrap_or_else(PoisonError::into_inner).clone())
    }

    async fn close(&self) {
        self.closing.close();
        let _ = timeout(self.options.call_timeout, self.closing.wait()).await;
        self.stop.cancel();
        self.supervisors.close();
        if timeout(self.options.call_timeout * 2, self.supervisors.wait()).await.is_err() {
            tracing::warn!("the broker connections did not close in time");
        }
    }
}

impl Drop for RabbitBus {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}
