//! Acknowledges messages, either on their own or in the transaction that stores their outcome.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::repository;
use bus::{Tag, metered::SettledCounts};
use db::{Error, Tx};

/// A row that a consumer has read and not fully acknowledged. Its messages have consecutive tags.
#[derive(Clone, Copy)]
pub(crate) struct HeldRow {
    pub id: i64,
    pub messages: usize,
    /// One bit for each acknowledged message.
    pub done: u128,
}

impl HeldRow {
    fn is_finished(&self) -> bool {
        self.done.count_ones() as usize >= self.messages
    }
}

/// Acknowledges the messages of one consumer. Clones share their state.
#[derive(Clone)]
pub struct Acknowledger {
    queue: Arc<str>,
    /// The held rows, by the tag of their first message.
    rows: Arc<Mutex<BTreeMap<Tag, HeldRow>>>,
    settled: Arc<SettledCounts>,
}

impl Acknowledger {
    pub(crate) fn new(queue: &str, settled: Arc<SettledCounts>) -> Self {
        Self { queue: queue.into(), rows: Arc::default(), settled }
    }

    pub(crate) fn hold(&self, first: Tag, row: HeldRow) {
        self.lock().insert(first, row);
    }

    pub(crate) fn held_ids(&self) -> Vec<i64> {
        self.lock().values().map(|row| row.id).collect()
    }

    /// Returns the highest id among the held rows with the messages up to `tag`.
    pub(crate) fn highest_id_up_to(&self, tag: Tag) -> Option<i64> {
        self.lock().range(..=tag).map(|(_, row)| row.id).max()
    }

    /// Prepares the acknowledgement of these messages. Those that are already acknowledged are skipped.
    pub fn prepare(&self, tags: impl Iterator<Item = Tag>) -> PendingAcks {
        let (held, mut changed, mut count) = (self.lock(), BTreeMap::<Tag, HeldRow>::new(), 0);
        for tag in tags {
            let Some((first, row)) = held.range(..=tag).next_back() else { continue };
            let index = tag.0 - first.0;
            if index < row.messages as u64 && changed.get(first).unwrap_or(row).done & (1 << index) == 0 {
                changed.entry(*first).or_insert(*row).done |= 1 << index;
                count += 1;
            }
        }
        PendingAcks { acknowledger: self.clone(), changed, count }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Tag, HeldRow>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Acknowledgements that are not committed yet. Dropping this abandons them.
pub struct PendingAcks {
    acknowledger: Acknowledger,
    changed: BTreeMap<Tag, HeldRow>,
    count: u64,
}

impl PendingAcks {
    pub(crate) fn is_empty(&self) -> bool {
        self.changed.is_empty()
    }

    /// Writes the acknowledgements in `tx` and commits it. Repeating them after a commit with an unknown outcome is harmless.
    ///
    /// # Errors
    /// The database failed.
    pub async fn commit_with(self, mut tx: Tx) -> Result<(), Error> {
        let queue = &self.acknowledger.queue;
        let (finished, begun): (Vec<HeldRow>, Vec<HeldRow>) = self.changed.values().copied().partition(HeldRow::is_finished);
        if !finished.is_empty() {
            repository::delete(&mut tx, queue, &finished.iter().map(|row| row.id).collect::<Vec<_>>()).await?;
        }
        for row in begun {
            repository::set_done(&mut tx, queue, row.id, row.done).await?;
        }
        tx.commit().await?;
        let mut held = self.acknowledger.lock();
        for (first, row) in self.changed {
            if row.is_finished() {
                held.remove(&first);
            } else {
                held.insert(first, row);
            }
        }
        self.acknowledger.settled.add(queue, self.count);
        Ok(())
    }
}
