//! The single writer thread, with group commit: requests that arrive while it waits for the disk share the next commit and
//! sync.
//!
//! Publishes and dead-lettering are synced to disk before they are confirmed. Acks are only written to the operating system,
//! so after a power failure some messages are delivered again with the redelivered flag. The journal preserves order, so a
//! commit never survives without the earlier ones.

use std::{
    collections::HashMap,
    ops::Range,
    sync::{Arc, mpsc},
};

use fjall::{OwnedWriteBatch as WriteBatch, PersistMode};

use super::{
    file_guard::JournalGuard,
    layout::{self, PARTITIONS_KEY, QueueRecord},
    queue::Queue,
    registry::Registry,
    request::{Reply, Request},
    run::{self, Run, StoredMessage},
    storage::{self, Storage},
};
use crate::Error;

/// A commit accepts no further requests once it has this many bytes of runs.
const COMMIT_BYTES: usize = 8 << 20;
/// Name of the dead-letter queue.
pub(super) const DEAD: &str = "dead";

/// The state of the writer thread.
pub(super) struct Writer {
    storage: Storage,
    guard: JournalGuard,
    registry: Arc<Registry>,
    records: HashMap<u32, QueueRecord>,
    /// The queues whose records must be written with the next commit.
    touched: HashMap<u32, Arc<Queue>>,
}

impl Writer {
    pub(super) fn new(
        storage: Storage,
        guard: JournalGuard,
        registry: Arc<Registry>,
        records: HashMap<u32, QueueRecord>,
    ) -> Self {
        Self { storage, guard, registry, records, touched: HashMap::new() }
    }

    /// Runs the embedded bus's writer thread, which groups waiting requests into shared commits. Returns when a close request
    /// arrives or all senders are dropped.
    pub(super) fn run(mut self, requests: &mpsc::Receiver<Request>) {
        while let Ok(first) = requests.recv() {
            let mut group = vec![first];
            let mut bytes = group[0].bytes();
            while bytes < COMMIT_BYTES
                && let Ok(next) = requests.try_recv()
            {
                bytes += next.bytes();
                group.push(next);
            }
            if let Some(closed) = self.serve(group) {
                self.reset_delivery_marks();
                self.registry.fail("it is closed");
                // Release the folder before replying, so that the caller can reopen it.
                drop(self);
                let _ = closed.send(Ok(()));
                return;
            }
        }
        self.reset_delivery_marks();
    }

    /// Applies a group of requests in one commit. Returns the reply channel of a close request, if the group has one.
    fn serve(&mut self, group: Vec<Request>) -> Option<Reply> {
        let mut batch = self.storage.database.batch();
        let mut durable = false;
        let mut replies = Vec::with_capacity(group.len());
        let mut permits = Vec::new();
        let mut closing = None;
        for request in group {
            let staged = match request {
                Request::Declare { names, partitions, reply } => {
                    durable = true;
                    replies.push(reply);
                    self.declare(&mut batch, names, partitions)
                }
                Request::Publish { runs, permit, reply } => {
                    durable = true;
                    permits.push(permit);
                    replies.push(reply);
                    runs.into_iter().for_each(|(queue, run)| self.append(&mut batch, &queue, run));
                    Ok(())
                }
                Request::Settle { queue, consumer, acks, dead, reply } => {
                    durable |= !dead.is_empty();
                    replies.push(reply);
                    self.settle(&mut batch, &queue, consumer, acks, dead)
                }
                Request::AdvanceMark { queue, upto, reply } => {
                    durable = true;
                    replies.push(reply);
                    self.record(&queue).delivery_mark = upto;
                    Ok(())
                }
                Request::Touch { reply } => {
                    durable = true;
                    replies.push(reply);
                    let partitions = self.registry.partitions().to_be_bytes();
                    batch.insert(&self.storage.messages, PARTITIONS_KEY, partitions.as_slice());
                    Ok(())
                }
                Request::Close { reply } => {
                    closing = Some(reply);
                    Ok(())
                }
            };
            if let Err(reason) = staged {
                return self.fail_all(replies, closing, &reason);
            }
        }
        match self.commit(batch, durable) {
            Ok(()) => replies.into_iter().for_each(|reply| drop(reply.send(Ok(())))),
            Err(reason) => return self.fail_all(replies, closing, &reason),
        }
        closing
    }

    /// Marks the bus as failed, sends `reason` to all `replies`, and returns `closing`, the reply channel of any close request,
    /// unanswered. After a failed write the state on disk is unknown, so everything is rejected until the folder is reopened.
    fn fail_all(&self, replies: Vec<Reply>, closing: Option<Reply>, reason: &str) -> Option<Reply> {
        tracing::error!(reason, "the embedded bus stopped because a write failed");
        self.registry.fail(reason);
        replies.into_iter().for_each(|reply| drop(reply.send(Err(reason.to_owned()))));
        closing
    }

    fn declare(&mut self, batch: &mut WriteBatch, names: Vec<String>, partitions: u16) -> Result<(), String> {
        for name in names {
            if self.registry.queue(&name).is_some() {
                continue;
            }
            let id = self.records.keys().max().map_or(1, |last| last + 1);
            let record = QueueRecord { id, ..QueueRecord::default() };
            let queue = Arc::new(Queue::new(name.clone(), &record));
            self.records.insert(id, record);
            self.touched.insert(id, Arc::clone(&queue));
            self.registry.add(name, queue);
        }
        if partitions > self.registry.partitions() {
            batch.insert(&self.storage.messages, PARTITIONS_KEY, partitions.to_be_bytes().as_slice());
            self.registry.set_partitions(partitions);
        }
        Ok(())
    }

    fn append(&mut self, batch: &mut WriteBatch, queue: &Arc<Queue>, run: Run) {
        let record = self.record(queue);
        record.unacked.push(record.next..record.next + run.messages);
        record.next += run.messages;
        let key = layout::run_key(record.id, record.next - 1);
        batch.insert(&self.storage.messages, key.as_slice(), run.bytes);
    }

    fn settle(
        &mut self,
        batch: &mut WriteBatch,
        queue: &Arc<Queue>,
        consumer: u64,
        acks: Vec<u64>,
        dead: Vec<u64>,
    ) -> Result<(), String> {
        // A consumer that was dropped meanwhile has lost its leases. Its late verdicts are ignored, and the messages are
        // redelivered.
        let mut state = queue.state();
        let mut end = |sequence: u64| Some((sequence, state.end_lease(sequence, consumer)?));
        let mut ended: Vec<(u64, Range<u64>)> = dead.into_iter().filter_map(&mut end).collect();
        let mut dead_sequences: Vec<u64> = ended.iter().map(|(sequence, _)| *sequence).collect();
        ended.extend(acks.into_iter().filter_map(end));
        drop(state);
        dead_sequences.sort_unstable();
        self.dead_letter(batch, queue, &dead_sequences)?;
        let messages = self.storage.messages.clone();
        let unacked = &mut self.record(queue).unacked;
        for (sequence, run) in ended {
            unacked.remove(sequence);
            if unacked.within(run.clone()).next().is_none() {
                batch.remove(&messages, layout::run_key(queue.id, run.end - 1).as_slice());
            }
        }
        Ok(())
    }

    /// Adds the messages of `queue` with these sequence numbers to the dead-letter queue, in the same `batch` (commit) that
    /// removes them from `queue`.
    fn dead_letter(&mut self, batch: &mut WriteBatch, queue: &Queue, sequences: &[u64]) -> Result<(), String> {
        let Some(dead) = self.registry.queue(DEAD).filter(|_| !sequences.is_empty()) else { return Ok(()) };
        let found = self.storage.read(queue.id, sequences, usize::MAX).map_err(|error| error.to_string())?;
        let dead_letters: Vec<StoredMessage> =
            found.into_iter().map(|found| StoredMessage { origin: queue.name.clone(), ..found.message }).collect();
        for run in run::pack(&dead_letters).map_err(|error| error.to_string())? {
            self.append(batch, &dead, run);
        }
        Ok(())
    }

    fn commit(&mut self, mut batch: WriteBatch, durable: bool) -> Result<(), String> {
        for id in self.touched.keys() {
            let (Some(record), Some(queue)) = (self.records.get(id), self.touched.get(id)) else { continue };
            batch.insert(&self.storage.messages, layout::queue_key(&queue.name), record.encode());
        }
        let mode = if durable { PersistMode::SyncData } else { PersistMode::Buffer };
        let written = batch.durability(Some(mode)).commit();
        // Check after the write, to confirm that it went to the right file. Check after a failed write too, because this may
        // be the cause.
        self.check_journal_location()?;
        written.map_err(|error| storage::explain(&error))?;
        for (id, queue) in self.touched.drain() {
            let Some(record) = self.records.get(&id) else { continue };
            let mut state = queue.state();
            state.unacked.clone_from(&record.unacked);
            state.delivery_mark = record.delivery_mark;
            drop(state);
            queue.changed.notify_waiters();
        }
        Ok(())
    }

    /// Fails the bus permanently if its journal was moved, removed or replaced.
    fn check_journal_location(&mut self) -> Result<(), String> {
        if !self.guard.is_in_place().map_err(|error| error.to_string())? {
            self.registry.mark_gone(&self.guard.dir);
        }
        match self.registry.check() {
            Err(gone @ Error::Gone(_)) => Err(gone.to_string()),
            _ => Ok(()),
        }
    }

    /// Prevents undelivered messages from being flagged as redelivered after a clean restart. It lowers each queue's stored
    /// delivery mark (the position below which messages may have been delivered) to what was really delivered. A failed write
    /// is only logged.
    fn reset_delivery_marks(&mut self) {
        for queue in self.registry.all() {
            let state = queue.state();
            let delivery_mark = state.cursor.max(state.suspect_below);
            drop(state);
            let record = self.record(&queue);
            record.delivery_mark = delivery_mark.min(record.next);
        }
        let batch = self.storage.database.batch();
        if let Err(reason) = self.commit(batch, true) {
            tracing::warn!(
                reason,
                "cannot write the final delivery marks of the embedded bus, so some messages will be flagged as redelivered"
            );
        }
    }

    /// Returns a queue's stored metadata for modification, and schedules it to be written with the next commit.
    fn record(&mut self, queue: &Arc<Queue>) -> &mut QueueRecord {
        self.touched.entry(queue.id).or_insert_with(|| Arc::clone(queue));
        self.records.entry(queue.id).or_insert_with(|| QueueRecord { id: queue.id, ..QueueRecord::default() })
    }
}

impl Drop for Writer {
    /// Marks the bus as failed when its writer thread exits, even by a panic, because only a failed bus is reopened.
    fn drop(&mut self) {
        self.registry.fail("the writer thread has exited");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only a failed bus is reopened. Otherwise it would reject every message until the process restarts.
    #[test]
    fn dropping_the_writer_marks_the_bus_as_failed() {
        let (dir, registry) = (tempfile::tempdir().unwrap(), Arc::new(Registry::default()));
        drop(crate::embedded::EmbeddedBus::open(dir.path()).unwrap().core.begin_close().blocking_recv());
        let (storage, guard) = (Storage::open(dir.path()).unwrap(), JournalGuard::of(dir.path()).unwrap());
        let writer = Writer::new(storage, guard, Arc::clone(&registry), HashMap::new());
        assert!(registry.check().is_ok());
        drop(writer);
        assert!(registry.check().is_err());
    }
}
