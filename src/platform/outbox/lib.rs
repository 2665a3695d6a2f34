//! The transactional outbox: message queues in the database.
//!
//! A producer writes its messages in the transaction that decides to send them, so a message exists if and only if that
//! transaction commits. The outbox holds every delivery to a partner (`deliver.<partner>`), and the records that the hub itself
//! creates (`records.<n>`).
//!
//! One row holds up to 128 messages of one queue, compressed and encrypted. A consumer reads all rows that it does not hold yet,
//! so a transaction that commits late is not skipped. A row is deleted once all its messages are acknowledged.
//!
//! A queue may have shards, each with the deliveries of some datasets. Different processes can consume different shards.

mod acks;
mod consumer;
mod fetch;
mod repository;
pub mod tap;

use std::{collections::BTreeMap, sync::Arc};

pub use acks::{Acknowledger, PendingAcks};
use bus::{Message, Queue, Route, SHARDS, metered::SettledCounts, pack};
pub use consumer::OutboxConsumer;
use db::{Error, Store, Tx, pack::pack_chunks};
use model::{clock, event::SubscriptionId};
pub use repository::depths;
use repository::{NewRow, Selection};
use settings::keys::Keys;

/// The most messages in a row. A `u128` has one bit for each.
const MAX_MESSAGES: usize = 128;

/// A handle to the outbox.
#[derive(Clone)]
pub struct Outbox {
    store: Store,
    keys: Keys,
    partitions: u16,
    settled: Arc<SettledCounts>,
    /// The receivers whose queues have shards.
    sharded: Arc<[SubscriptionId]>,
    /// The shards of those queues that this handle's consumers read.
    shards: Arc<[u16]>,
}

impl Outbox {
    /// Returns a handle that spreads records over this many partitions, as the bus does.
    pub fn new(store: Store, keys: Keys, partitions: u16) -> Self {
        Self { store, keys, partitions, settled: Arc::default(), sharded: Arc::default(), shards: (0..SHARDS).collect() }
    }

    /// Returns this handle with shards in the queues of these receivers. Their deliveries keep their order only within a dataset.
    #[must_use]
    pub fn sharding(self, receivers: impl Iterator<Item = SubscriptionId>) -> Self {
        Self { sharded: receivers.collect(), ..self }
    }

    /// Returns this handle with consumers that read only these shards of a queue that has shards.
    #[must_use]
    pub fn reading_shards(self, shards: &[u16]) -> Self {
        Self { shards: shards.into(), ..self }
    }

    /// Returns whether this handle leaves some shards to other consumers.
    pub fn is_partial(&self) -> bool {
        self.shards.len() < SHARDS.into()
    }

    fn selection(&self, queue: &Queue) -> Selection {
        let has_shards = matches!(queue, Queue::Deliver(receiver) if self.sharded.contains(receiver));
        Selection { queue: queue.name(), shards: has_shards.then(|| Arc::clone(&self.shards)) }
    }

    /// Returns this handle with consumers that count their acknowledged messages in `settled`.
    #[must_use]
    pub fn counting(self, settled: Arc<SettledCounts>) -> Self {
        Self { settled, ..self }
    }

    /// Returns a handle whose consumers use another handle to the same database, such as one that is fenced by a lease.
    #[must_use]
    pub fn with_store(&self, store: Store) -> Self {
        Self { store, ..self.clone() }
    }

    /// Appends messages to their queues when `tx` commits. Call it before the transaction begins where possible, because it
    /// compresses and encrypts them.
    ///
    /// # Errors
    /// The database failed.
    pub async fn push(&self, tx: &mut Tx, messages: &[Message]) -> Result<(), Error> {
        let mut by_queue: BTreeMap<(Queue, u16), Vec<&Message>> = BTreeMap::new();
        for message in messages {
            let queue = message.route.queue(self.partitions).ok_or_else(|| Error::Failed("there is no partition".to_owned()))?;
            let shard = match &message.route {
                Route::Shard(receiver, shard) if self.sharded.contains(receiver) => *shard,
                _ => 0,
            };
            by_queue.entry((queue, shard)).or_default().push(message);
        }
        let mut rows = Vec::new();
        for ((queue, shard), messages) in by_queue {
            for chunk in pack_chunks(&messages, MAX_MESSAGES, |message| pack::size(message)) {
                let compressed = pack::encode(chunk).map_err(|error| Error::Failed(error.to_string()))?;
                let bytes = chunk.iter().map(|message| pack::size(message)).sum();
                rows.push(NewRow { queue: queue.name(), shard, messages: chunk.len(), bytes, body: self.keys.seal(&compressed) });
            }
            tx.signal(queue.name());
        }
        if rows.is_empty() { Ok(()) } else { repository::insert(tx, &rows, clock::millis()).await }
    }

    /// Like [`Self::push`], in a transaction of its own.
    ///
    /// # Errors
    /// The database failed.
    pub async fn publish(&self, messages: &[Message]) -> Result<(), Error> {
        let mut tx = self.store.draft();
        self.push(&mut tx, messages).await?;
        tx.commit().await
    }

    /// Makes the next consumer of a queue flag its first messages as redelivered, as it does after a crash.
    ///
    /// # Errors
    /// The database failed.
    pub async fn mark_interrupted(&self, queue: &Queue) -> Result<(), Error> {
        repository::open_consumer(&self.store, &self.selection(queue)).await.map(drop)
    }

    /// Starts a consumer. The caller must ensure that a queue or shard has only one at a time, by holding a lease.
    ///
    /// `max_unsettled` is the most messages that a consumer of this queue works on at once. After a crash, that many are flagged
    /// as redelivered.
    pub fn consume(&self, queue: &Queue, max_unsettled: u16) -> OutboxConsumer {
        let acknowledger = Acknowledger::new(&queue.name(), Arc::clone(&self.settled));
        OutboxConsumer::new(self.store.clone(), self.keys.clone(), self.selection(queue), acknowledger, max_unsettled.into())
    }

    /// Returns the number of messages in a queue that are not acknowledged yet.
    ///
    /// # Errors
    /// The database failed.
    pub async fn depth(&self, queue: &Queue) -> Result<u64, Error> {
        Ok(depths(&self.store).await?.remove(&queue.name()).unwrap_or_default())
    }
}

/// Sums up the stored changes of the queue depths, and removes abandoned taps. Call it about once a minute.
///
/// # Errors
/// The database failed.
pub async fn maintain(store: &Store) -> Result<(), Error> {
    repository::merge_depths(store).await?;
    repository::delete_taps_before(store, clock::millis() - tap::ABANDONED_AFTER_MS).await
}
