//! The in-memory state of one queue: leases, consumer order and requeued messages.
//!
//! Memory use depends only on the in-flight messages. Waiting messages stay on disk, and a cursor marks the next one to read.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
    sync::{Mutex, MutexGuard, PoisonError},
};

use tokio::sync::Notify;

use super::{layout::QueueRecord, unacked::UnackedRanges};
use crate::Depth;

/// One declared queue.
pub(super) struct Queue {
    pub(super) id: u32,
    pub(super) name: String,
    /// Single active consumer: only the oldest consumer reads, and the others stand by. Set for partition and receiver
    /// queues, where order matters.
    single_active: bool,
    /// Notified when a message may be available or the active consumer changed.
    pub(super) changed: Notify,
    /// Held while a consumer reads from disk, so that two never read the same message.
    pub(super) reading: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

impl Queue {
    pub(super) fn new(name: String, record: &QueueRecord) -> Self {
        let state = State {
            cursor: record.unacked.first().unwrap_or(record.next),
            unacked: record.unacked.clone(),
            delivery_mark: record.delivery_mark,
            suspect_below: record.delivery_mark,
            ..State::default()
        };
        Self {
            id: record.id,
            single_active: name != super::writer::DEAD,
            name,
            changed: Notify::new(),
            reading: tokio::sync::Mutex::new(()),
            state: Mutex::new(state),
        }
    }

    /// Locks the state. Never hold the guard across an await or a disk access.
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds `consumer` to the end of this queue's consumer list. On a queue with a single active consumer, only the first in
    /// the list receives messages, and the others are on standby.
    pub(super) fn join(&self, consumer: u64) {
        self.state().consumers.push_back(consumer);
    }

    /// Removes a consumer and requeues its unacknowledged messages. The next consumer takes over.
    pub(super) fn leave(&self, consumer: u64) {
        let mut state = self.state();
        state.consumers.retain(|other| *other != consumer);
        let held: Vec<u64> =
            state.leases.iter().filter(|(_, lease)| lease.holder == consumer).map(|(sequence, _)| *sequence).collect();
        for sequence in held {
            state.requeue(sequence, consumer);
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// Chooses the sequence numbers of up to `max` messages for `consumer` to read, requeued messages first. Its unacknowledged
    /// messages count against `prefetch`. The plan is empty for a standby consumer.
    pub(super) fn plan(&self, consumer: u64, max: usize, prefetch: usize) -> ReadPlan {
        let state = self.state();
        if self.single_active && state.consumers.front() != Some(&consumer) {
            return ReadPlan::default();
        }
        let held = state.leases.values().filter(|lease| lease.holder == consumer).count();
        let capacity = max.min(prefetch.saturating_sub(held));
        let wanted = state.requeued.iter().copied().chain(state.unacked.within(state.cursor..u64::MAX));
        ReadPlan { wanted: wanted.take(capacity).collect(), delivery_mark: state.delivery_mark }
    }

    pub(super) fn depth(&self) -> Depth {
        let state = self.state();
        let unsettled = state.leases.len() as u64;
        Depth { ready: state.unacked.count().saturating_sub(unsettled), unsettled }
    }
}

/// The messages that a consumer is about to read.
#[derive(Debug, Default)]
pub(super) struct ReadPlan {
    /// Sequences to read: requeued messages first, then those not yet delivered.
    pub(super) wanted: Vec<u64>,
    /// The persisted delivery mark. It must be advanced before delivering a message at or above it.
    pub(super) delivery_mark: u64,
}

/// A message that is delivered and not yet acknowledged.
struct Lease {
    holder: u64,
    /// The sequences of its run.
    run: Range<u64>,
}

/// Leases and positions of one queue.
#[derive(Default)]
pub(super) struct State {
    /// The next sequence that has not been read since the folder was opened.
    pub(super) cursor: u64,
    /// All stored messages as of the last commit, including in-flight ones.
    pub(super) unacked: UnackedRanges,
    /// The persisted delivery mark.
    pub(super) delivery_mark: u64,
    /// Messages below this sequence may have been delivered before this process started.
    pub(super) suspect_below: u64,
    /// The in-flight messages, by sequence.
    leases: BTreeMap<u64, Lease>,
    /// The requeued messages, in queue order.
    requeued: BTreeSet<u64>,
    /// The consumers, oldest first.
    consumers: VecDeque<u64>,
}

impl State {
    /// Marks the message `sequence` as delivered to the consumer `holder` and unacknowledged. `run` is the range of messages
    /// stored in the same disk entry. Returns whether the message may have been delivered before.
    pub(super) fn lease(&mut self, sequence: u64, run: Range<u64>, holder: u64) -> bool {
        let was_requeued = self.requeued.remove(&sequence);
        self.leases.insert(sequence, Lease { holder, run });
        self.cursor = self.cursor.max(sequence + 1);
        was_requeued || sequence < self.suspect_below
    }

    /// Releases the message `sequence` from the consumer that it was delivered to. Returns the range of messages stored in the
    /// same disk entry, or `None` if `consumer` does not hold the message.
    pub(super) fn end_lease(&mut self, sequence: u64, consumer: u64) -> Option<Range<u64>> {
        self.leases.get(&sequence).filter(|lease| lease.holder == consumer)?;
        self.leases.remove(&sequence).map(|lease| lease.run)
    }

    /// Puts the unacknowledged message `sequence` back at its original queue position. Does nothing unless `consumer` holds it.
    pub(super) fn requeue(&mut self, sequence: u64, consumer: u64) {
        if self.end_lease(sequence, consumer).is_some() {
            self.requeued.insert(sequence);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(name: &str) -> Queue {
        let mut record = QueueRecord { id: 1, next: 10, delivery_mark: 3, unacked: UnackedRanges::default() };
        record.unacked.push(0..10);
        let queue = Queue::new(name.into(), &record);
        queue.join(1);
        queue.join(2);
        queue
    }

    #[test]
    fn requeued_messages_go_first_and_are_flagged() {
        let queue = queue("dead");
        let flags: Vec<bool> = (0..6).map(|sequence| queue.state().lease(sequence, 0..10, 1)).collect();
        assert_eq!(flags, [true, true, true, false, false, false], "messages below the previous delivery mark are flagged");
        queue.state().requeue(4, 1);

        assert_eq!(queue.plan(2, 3, 100).wanted, [4, 6, 7]);
        assert!(queue.state().lease(4, 0..10, 2));
        assert_eq!(queue.depth(), Depth { ready: 4, unsettled: 6 });
    }

    #[test]
    fn prefetch_counts_leased_messages() {
        let queue = queue("deliver.lake");
        queue.state().lease(0, 0..10, 1);
        queue.state().lease(1, 0..10, 1);
        assert_eq!(queue.plan(1, 10, 3).wanted, [2]);
        assert!(queue.plan(1, 10, 2).wanted.is_empty());
    }

    #[test]
    fn a_partition_has_one_reader_and_the_next_takes_over() {
        let queue = queue("records.0");
        assert!(queue.plan(2, 10, 10).wanted.is_empty());
        queue.state().lease(0, 0..10, 1);
        queue.leave(1);
        assert_eq!(queue.plan(2, 10, 10).wanted, Vec::from_iter(0..10));
    }

    #[test]
    fn only_the_holder_settles_and_only_once() {
        let queue = queue("dead");
        queue.state().lease(0, 0..10, 1);
        assert_eq!(queue.state().end_lease(0, 2), None);
        assert_eq!(queue.state().end_lease(0, 1), Some(0..10));
        assert_eq!(queue.state().end_lease(0, 1), None, "a second ack does nothing");
    }
}
