//! Tracks the batches that wait for publisher confirms, and decides when to stop waiting.
//!
//! Resending a batch to a slow broker adds to its load while the first copies are still under way. A batch therefore times out
//! only when its confirms stop arriving, and each timeout doubles the next one.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

/// The timeout backs off to this multiple of the configured confirm timeout.
const MAX_BACKOFF: u32 = 4;
/// A batch that has made no progress for this long makes the process unready.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);

/// The unconfirmed batches of one bus.
pub(super) struct PendingBatches {
    confirm_timeout: Duration,
    state: Mutex<State>,
}

struct State {
    next_number: u64,
    /// The time at which each batch last made progress, by batch number.
    progress: BTreeMap<u64, Instant>,
    /// The timeout of the next batch.
    timeout: Duration,
    /// When a batch last timed out, unless a message was confirmed since.
    timed_out_at: Option<Instant>,
}

impl PendingBatches {
    pub(super) fn new(confirm_timeout: Duration) -> Self {
        let state = State { next_number: 0, progress: BTreeMap::new(), timeout: confirm_timeout, timed_out_at: None };
        Self { confirm_timeout, state: Mutex::new(state) }
    }

    /// Registers a batch that is about to be sent. It counts as pending until the result is dropped.
    pub(super) fn begin(&self) -> PendingBatch<'_> {
        let (mut state, began) = (self.lock(), Instant::now());
        let number = state.next_number;
        state.next_number += 1;
        state.progress.insert(number, began);
        PendingBatch { all: self, number, began, timeout: state.timeout }
    }

    /// Returns whether a pending batch is making no progress, or a batch timed out recently. A timeout stops counting after a
    /// while, because an unready process may get no requests that would prove the broker healthy again.
    pub(super) fn is_overdue(&self) -> bool {
        let state = self.lock();
        state.timed_out_at.is_some_and(|at| at.elapsed() < self.confirm_timeout)
            || state.progress.values().any(|at| at.elapsed() >= OVERDUE_AFTER)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One batch that waits for its confirms.
pub(super) struct PendingBatch<'a> {
    all: &'a PendingBatches,
    number: u64,
    began: Instant,
    timeout: Duration,
}

impl PendingBatch<'_> {
    /// Records that the broker stored a message. That is progress for later batches too, because they queue behind this one.
    pub(super) fn record_confirm(&self) {
        let (mut state, now) = (self.all.lock(), Instant::now());
        state.progress.range_mut(self.number..).for_each(|(_, at)| *at = now);
        state.timed_out_at = None;
    }

    /// Completes when this batch has made no progress for the length of its timeout.
    pub(super) async fn stalled(&self) {
        while let Some(deadline) = self.deadline().filter(|deadline| *deadline > Instant::now()) {
            sleep_until(deadline).await;
        }
    }

    /// Records that this batch timed out, and doubles the timeout of the following batches.
    pub(super) fn record_timeout(&self) {
        let mut state = self.all.lock();
        state.timeout = self.timeout.saturating_mul(2).min(self.all.confirm_timeout.saturating_mul(MAX_BACKOFF));
        state.timed_out_at = Some(Instant::now());
    }

    /// Records that the whole batch is stored. The backoff ends if the configured timeout would have been enough.
    pub(super) fn record_success(&self) {
        if self.began.elapsed() < self.all.confirm_timeout {
            self.all.lock().timeout = self.all.confirm_timeout;
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.all.lock().progress.get(&self.number).map(|at| *at + self.timeout)
    }
}

impl Drop for PendingBatch<'_> {
    fn drop(&mut self) {
        self.all.lock().progress.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    #[test]
    fn timeout_doubles_up_to_a_limit_and_resets_after_a_prompt_batch() {
        let batches = PendingBatches::new(HOUR);
        for factor in [1, 2, 4, 4] {
            let batch = batches.begin();
            assert_eq!(batch.timeout, HOUR * factor);
            batch.record_timeout();
        }
        assert!(batches.is_overdue());
        let batch = batches.begin();
        batch.record_confirm();
        batch.record_success();
        drop(batch);
        assert!(!batches.is_overdue());
        assert_eq!(batches.begin().timeout, HOUR);
    }

    /// Otherwise traffic to other queues would keep a batch for a queue without a leader waiting forever.
    #[test]
    fn confirm_extends_the_deadline_of_later_batches_only() {
        let batches = PendingBatches::new(HOUR);
        let [earlier, confirmed, later] = [(); 3].map(|()| batches.begin());
        let before = [earlier.deadline(), confirmed.deadline(), later.deadline()];
        std::thread::sleep(Duration::from_millis(2));
        confirmed.record_confirm();
        assert_eq!(earlier.deadline(), before[0]);
        assert!(confirmed.deadline() > before[1] && later.deadline() > before[2]);
    }
}
