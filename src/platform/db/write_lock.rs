//! A priority lock for SQLite's single writer, so that transactions queue here instead of busy-waiting.
//!
//! High-priority transactions go first, but only for a limited time, or a system that pushes nonstop would starve the
//! routers. They still wait for the running transaction, so routers use smaller batches while they are arriving.

use std::{
    sync::{
        Arc, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// How long high-priority transactions may go first before a normal one gets the lock.
const MAX_YIELD_TIME: Duration = Duration::from_millis(50);
/// How long after a high-priority transaction another one is expected.
const HIGH_PRIORITY_WINDOW: Duration = Duration::from_secs(10);
/// The maximum batch size while high-priority transactions are expected.
const SMALL_BATCH: usize = 512;

/// Since when normal transactions have been yielding to high-priority ones.
type YieldingSince = Option<Instant>;

/// The guard of the write lock.
pub(super) type WriteGuard = OwnedMutexGuard<YieldingSince>;

#[derive(Default)]
pub(super) struct WriteLock {
    writer: Arc<Mutex<YieldingSince>>,
    /// The number of waiting high-priority transactions.
    high_priority_waiters: AtomicUsize,
    /// When the last high-priority transaction arrived.
    last_high_priority: std::sync::Mutex<Option<Instant>>,
}

impl WriteLock {
    /// Acquires the lock for SQLite's single writer. A `high_priority` caller waits only for the running transaction, because
    /// normal callers yield to it and queue again, for up to 50 ms.
    pub(super) async fn acquire(&self, high_priority: bool) -> WriteGuard {
        if high_priority {
            *self.last_high_priority.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
            let _waiting = WaiterGuard::on(&self.high_priority_waiters);
            return Arc::clone(&self.writer).lock_owned().await;
        }
        loop {
            let mut guard = Arc::clone(&self.writer).lock_owned().await;
            if self.high_priority_waiters.load(Ordering::Acquire) == 0
                || guard.get_or_insert_with(Instant::now).elapsed() >= MAX_YIELD_TIME
            {
                *guard = None;
                return guard;
            }
            drop(guard);
            tokio::task::yield_now().await;
        }
    }

    /// Returns how many records one transaction may write: `limit`, or at most 512 if a high-priority transaction arrived in
    /// the ten seconds before `now`.
    pub(super) fn batch(&self, limit: usize, now: Instant) -> usize {
        let last = *self.last_high_priority.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_some_and(|last| now.saturating_duration_since(last) < HIGH_PRIORITY_WINDOW) {
            limit.min(SMALL_BATCH)
        } else {
            limit
        }
    }
}

/// Counts a waiter until it is dropped, so that a cancelled caller is not waited for.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn on(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::AcqRel);
        Self(count)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn high_priority_waiter_goes_before_earlier_waiters() {
        let lock = WriteLock::default();
        let running = lock.acquire(false).await;
        let (mut other, mut high_priority) = (pin!(lock.acquire(false)), pin!(lock.acquire(true)));
        assert!((&mut other).now_or_never().is_none() && (&mut high_priority).now_or_never().is_none());
        drop(running);
        assert!((&mut other).now_or_never().is_none());
        assert!(high_priority.now_or_never().is_some());
    }

    #[tokio::test]
    async fn batches_are_small_only_while_high_priority_work_arrives() {
        let lock = WriteLock::default();
        drop(lock.acquire(false).await);
        assert_eq!(lock.batch(2_048, Instant::now()), 2_048);
        let before = Instant::now();
        drop(lock.acquire(true).await);
        assert_eq!([lock.batch(2_048, before), lock.batch(64, before)], [SMALL_BATCH, 64]);
        assert_eq!(lock.batch(2_048, Instant::now() + HIGH_PRIORITY_WINDOW), 2_048);
    }

    /// With several senders, a high-priority transaction is always waiting. Routing must still make progress.
    #[tokio::test]
    async fn constant_high_priority_work_does_not_starve_others() {
        let lock = WriteLock::default();
        let sender = async || loop {
            let _guard = lock.acquire(true).await;
            tokio::time::sleep(Duration::from_millis(1)).await;
        };
        tokio::select! {
            biased;
            _ = async { tokio::join!(sender(), sender(), sender()) } => {}
            _ = lock.acquire(false) => {}
            () = tokio::time::sleep(Duration::from_secs(10)) => panic!("the normal writer never got the lock"),
        }
    }
}
