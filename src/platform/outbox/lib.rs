//! The transactional outbox: message queues in the database.
//!
//! A producer writes its messages in the transaction that decides to send them, so a message exists if and only if that
//! transaction commits. The outbox holds every delivery to a partner (`deliver.<partner>`), and the records that the hub itself
//! creates (`records.<n>`).
//!
//! One row holds up to 128 messages of one queue, compressed and encrypted. A consumer reads all rows that it does not hold yet,
//! so a transaction that commits late is not skipped. A row is deleted once all its messages are acknowledged.

mod acks;
mod consumer;
mod fetch;
mod repository;
pub mod tap;

use std::{collections::BTreeMap, sync::Arc};

pub use acks::{Acknowledger, PendingAcks};
use bus::{Message, Queue, metered::SettledCounts, pack};
pub use consumer::OutboxConsumer;
use db::{Error, Store, Tx, pack::pack_chunks};
use model::clock;
use repository::NewRow;
pub use repository::depths;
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
}

impl Outbox {
    /// Returns a handle that spreads records over this many partitions, as the bus does.
    pub fn new(store: Store, keys: Keys, partitions: u16) -> Self {
        Self { store, keys, partitions, settled: Arc::default() }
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
        let mut by_queue: BTreeMap<Queue, Vec<&Message>> = BTreeMap::new();
        for message in messages {
            let queue = message.route.queue(self.partitions).ok_or_else(|| Error::Failed("there is no partition".to_owned()))?;
            by_queue.entry(queue).or_default().push(message);
        }
        let mut rows = Vec::new();
        for (queue, messages) in by_queue {
            for chunk in pack_chunks(&messages, MAX_MESSAGES, |message| pack::size(message)) {
                let compressed = pack::encode(chunk).map_err(|error| Error::Failed(error.to_string()))?;
                let bytes = chunk.iter().map(|message| pack::size(message)).sum();
                rows.push(NewRow { queue: queue.name(), messages: chunk.len(), bytes, body: self.keys.seal(&compressed) });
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
        repository::open_consumer(&self.store, &queue.name()).await.map(drop)
    }

    /// Starts a consumer. The caller must ensure that a queue has only one at a time, by holding a lease.
    ///
    /// `max_unsettled` is the most messages that a consumer of this queue works on at once. After a crash, that many are flagged
    /// as redelivered.
    pub fn consume(&self, queue: &Queue, max_unsettled: u16) -> OutboxConsumer {
        let (store, keys, name) = (self.store.clone(), self.keys.clone(), queue.name());
        let acknowledger = Acknowledger::new(&name, Arc::clone(&self.settled));
        OutboxConsumer::new(store, keys, name, acknowledger, max_unsettled.into())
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
