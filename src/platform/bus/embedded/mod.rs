//! The embedded bus: durable in-process queues on `fjall`, with the semantics of the production bus (RabbitMQ).
//!
//! One thread writes and uses group commit ([`writer`]). Consumers read [`run`]s of messages from disk ([`consumer`]), and
//! only in-flight messages are tracked in memory ([`queue`]).
//!
//! Delivery is at-least-once. A crash loses no confirmed message, and unacknowledged messages are delivered again with the
//! redelivered flag.

use std::{
    collections::{BTreeMap, HashMap},
    path::Path,
    sync::{Arc, mpsc},
};

use async_trait::async_trait;
use bytes::Bytes;

use super::{Bus, Confirm, Consumer, Depth, Error, Message, Queue, Topology};

mod commits;
mod consumer;
pub mod copy;
mod core;
mod file_guard;
pub mod health;
mod journal;
mod layout;
mod prepare;
mod queue;
mod recovery_reader;
mod registry;
pub mod reopening;
mod request;
mod run;
mod salvage;
mod storage;
mod swap_in_place;
mod unacked;
mod writer;

use self::{
    consumer::EmbeddedConsumer,
    core::{Core, DISK_TIMEOUT},
    file_guard::JournalGuard,
    journal::Journal,
    registry::Registry,
    request::Request,
    run::StoredMessage,
    storage::{ReadMessage, Storage},
    writer::{DEAD, Writer},
};

/// An in-process message bus stored in a folder. Only one process can use the folder at a time.
pub struct EmbeddedBus {
    core: Arc<Core>,
}

/// A message that was read without being delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peeked {
    pub id: String,
    /// For a dead letter, the queue that it came from.
    pub origin: Option<String>,
    pub body: Bytes,
}

impl EmbeddedBus {
    /// Opens or creates the embedded bus in the folder `dir` and starts its writer thread.
    ///
    /// Blocks until recovery is done, so call it at startup and not from a busy task. Fails with [`Error::Storage`] if the
    /// folder is unusable or another process has it open.
    pub fn open(dir: &Path) -> Result<Arc<Self>, Error> {
        // Lock the folder itself, because a repair does not hold fjall's lock throughout and moves that file.
        let _lock = storage::locked(dir)?;
        swap_in_place::finish(dir)?;
        prepare::folder(dir)?;
        let journals = Journal::all(dir).unwrap_or_default();
        let storage = Storage::open(dir);
        for journal in &journals {
            journal.log_truncation(dir);
        }
        let storage = storage?;
        prepare::finish(dir, &storage)?;
        let registry = Arc::new(Registry::default());
        registry.set_partitions(storage.partitions()?);
        let mut records = HashMap::new();
        for (name, record) in storage.queues()? {
            registry.add(name.clone(), Arc::new(queue::Queue::new(name, &record)));
            records.insert(record.id, record);
        }
        let (requests, inbox) = mpsc::channel();
        let guard = JournalGuard::of(dir).map_err(|error| storage::io_error_at(dir, &error))?;
        let writer = Writer::new(storage.clone(), guard, Arc::clone(&registry), records);
        std::thread::Builder::new()
            .name("bus-writer".into())
            .spawn(move || writer.run(&inbox))
            .map_err(|error| Error::Storage(error.to_string()))?;
        Ok(Arc::new(Self { core: Arc::new(Core::new(registry, requests, storage)) }))
    }

    /// Returns whether the queue was ever declared.
    pub fn has(&self, queue: &Queue) -> bool {
        self.core.registry.queue(&queue.name()).is_some()
    }

    /// Returns the oldest messages of a queue, including in-flight ones, without changing anything. For inspection tools.
    pub async fn peek(&self, queue: &Queue, limit: usize) -> Result<Vec<Peeked>, Error> {
        let Some(queue) = self.core.registry.queue(&queue.name()) else { return Ok(Vec::new()) };
        let wanted: Vec<u64> = queue.state().unacked.within(0..u64::MAX).take(limit).collect();
        let messages = self.core.read(move |storage| storage.read(queue.id, &wanted, PEEK_BYTES)).await?;
        Ok(messages
            .into_iter()
            .map(|ReadMessage { message, .. }| Peeked {
                id: message.id,
                origin: Some(message.origin).filter(|origin| !origin.is_empty()),
                body: message.body,
            })
            .collect())
    }
}

/// The messages of a batch in publishing order, grouped by queue ID.
type ByQueue = BTreeMap<u32, (Arc<queue::Queue>, Vec<StoredMessage>)>;

/// Limit on the total body size of one peek, in bytes.
const PEEK_BYTES: usize = 16 << 20;

#[async_trait]
impl Bus for EmbeddedBus {
    async fn declare(&self, topology: &Topology) -> Result<(), Error> {
        let records = Queue::records(topology.partitions);
        let deliver = topology.subscriptions.iter().cloned().map(Queue::Deliver);
        let names = records.chain(deliver).map(|queue| queue.name()).chain([DEAD.to_owned()]).collect();
        let partitions = topology.partitions;
        self.core.send_to_writer(|reply| Request::Declare { names, partitions, reply }).await
    }

    async fn publish(&self, batch: Vec<Message>) -> Vec<Confirm> {
        let mut confirms = Vec::with_capacity(batch.len());
        let mut queues = ByQueue::new();
        for Message { route, id, body } in batch {
            let message = StoredMessage { id, origin: String::new(), body };
            confirms.push(match self.core.registry.route(&route) {
                None => Confirm::Returned,
                Some(_) if !message.fits() => Confirm::Nacked,
                Some(queue) => {
                    queues.entry(queue.id).or_insert_with(|| (queue, Vec::new())).1.push(message);
                    Confirm::Stored
                }
            });
        }
        if queues.is_empty() {
            return confirms;
        }
        let verdict = self.write(queues).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "a batch was not stored");
            Confirm::Nacked
        });
        for confirm in confirms.iter_mut().filter(|confirm| **confirm == Confirm::Stored) {
            *confirm = verdict.clone();
        }
        confirms
    }

    fn is_atomic(&self) -> bool {
        true
    }

    async fn consume(&self, queue: &Queue, prefetch: u16) -> Result<Box<dyn Consumer>, Error> {
        self.core.registry.check()?;
        let name = queue.name();
        let queue = self.core.registry.queue(&name).ok_or_else(|| Error::Refused(format!("queue `{name}` is not declared")))?;
        Ok(Box::new(EmbeddedConsumer::new(Arc::clone(&self.core), queue, prefetch)))
    }

    async fn depth(&self, queue: &Queue) -> Result<Depth, Error> {
        self.core.registry.check()?;
        Ok(self.core.registry.queue(&queue.name()).map(|queue| queue.depth()).unwrap_or_default())
    }

    async fn takes_messages(&self) -> Result<(), Error> {
        self.core.send_to_writer(|reply| Request::Touch { reply }).await
    }

    async fn close(&self) {
        if tokio::time::timeout(DISK_TIMEOUT, self.core.begin_close()).await.is_err() {
            tracing::warn!("the embedded bus did not close in time");
        }
    }
}

impl EmbeddedBus {
    /// Stores the messages of all `queues` on disk in one commit, and returns one confirmation for them all. It is `Stored`, or
    /// `TimedOut` if the writer thread's backlog stayed full for too long. After a timeout, nothing was written.
    async fn write(&self, queues: ByQueue) -> Result<Confirm, Error> {
        let mut runs = Vec::new();
        for (queue, messages) in queues.into_values() {
            let packed = run::pack(&messages).map_err(|error| Error::Storage(error.to_string()))?;
            runs.extend(packed.into_iter().map(|run| (Arc::clone(&queue), run)));
        }
        let bytes = runs.iter().map(|(_, run)| run.bytes.len()).sum();
        let Some(permit) = self.core.admit(bytes).await else { return Ok(Confirm::TimedOut) };
        self.core.send_to_writer(|reply| Request::Publish { runs, permit, reply }).await.map(|()| Confirm::Stored)
    }
}

impl Drop for EmbeddedBus {
    fn drop(&mut self) {
        // Stop the writer even if a leaked consumer is still alive. Unlike `close`, this does not wait.
        drop(self.core.begin_close());
    }
}

#[cfg(test)]
mod tests;
