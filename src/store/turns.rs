//! SQLite has one writer: transactions queue for it here, not in busy loops.
//!
//! Those that somebody waits for go first, but not for ever: a system that pushes without a pause would keep its own records, and
//! all others, from being routed. They still wait for the transaction that runs, so routers take smaller batches while they come.

use std::{
    sync::{
        Arc, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// When hurried ones have gone first for so long, one of the others has its turn.
const PATIENCE: Duration = Duration::from_millis(50);
/// So long after a hurried one the next is expected.
const EXPECTED: Duration = Duration::from_secs(10);
/// Most records of a load in one transaction while hurried ones are expected.
const BRIEF: usize = 512;

/// Since when the others let hurried ones pass.
type Passed = Option<Instant>;

/// The right to write, until it is dropped.
pub(super) type Turn = OwnedMutexGuard<Passed>;

#[derive(Default)]
pub(super) struct Turns {
    writer: Arc<Mutex<Passed>>,
    /// Hurried ones that wait.
    hurried: AtomicUsize,
    /// When the last of them came.
    last_hurried: std::sync::Mutex<Option<Instant>>,
}

impl Turns {
    /// A hurried one waits for the transaction that runs; others let it pass and queue again.
    pub(super) async fn take(&self, hurried: bool) -> Turn {
        if hurried {
            *self.last_hurried.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
            let _waiting = Waiting::on(&self.hurried);
            return Arc::clone(&self.writer).lock_owned().await;
        }
        loop {
            let mut turn = Arc::clone(&self.writer).lock_owned().await;
            if self.hurried.load(Ordering::Acquire) == 0 || turn.get_or_insert_with(Instant::now).elapsed() >= PATIENCE {
                *turn = None;
                return turn;
            }
            drop(turn);
            tokio::task::yield_now().await;
        }
    }

    /// How many records a load may bring to a turn, if it would like `most`.
    pub(super) fn batch(&self, most: usize, now: Instant) -> usize {
        let last = *self.last_hurried.lock().unwrap_or_else(PoisonError::into_inner);
        if last.is_some_and(|last| now.saturating_duration_since(last) < EXPECTED) { most.min(BRIEF) } else { most }
    }
}

/// Counted while it lives: a caller that gives up waiting is not waited for.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn on(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::AcqRel);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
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
    async fn a_hurried_one_passes_those_that_came_before_it() {
        let turns = Turns::default();
        let running = turns.take(false).await;
        let (mut other, mut hurried) = (pin!(turns.take(false)), pin!(turns.take(true)));
        assert!((&mut other).now_or_never().is_none() && (&mut hurried).now_or_never().is_none());
        drop(running);
        assert!((&mut other).now_or_never().is_none());
        assert!(hurried.now_or_never().is_some());
    }

    #[tokio::test]
    async fn loads_are_brief_only_while_hurried_ones_come() {
        let turns = Turns::default();
        drop(turns.take(false).await);
        assert_eq!(turns.batch(2_048, Instant::now()), 2_048);
        let before = Instant::now();
        drop(turns.take(true).await);
        assert_eq!([turns.batch(2_048, before), turns.batch(64, before)], [BRIEF, 64]);
        assert_eq!(turns.batch(2_048, Instant::now() + EXPECTED), 2_048);
    }

    /// One of them always waited, and nothing was routed until the last had been answered.
    #[tokio::test]
    async fn senders_that_never_pause_leave_turns_to_others() {
        let turns = Turns::default();
        let sender = async || loop {
            let _turn = turns.take(true).await;
            tokio::time::sleep(Duration::from_millis(1)).await;
        };
        tokio::select! {
            biased;
            _ = async { tokio::join!(sender(), sender(), sender()) } => {}
            _ = turns.take(false) => {}
            () = tokio::time::sleep(Duration::from_secs(10)) => panic!("it never had a turn"),
        }
    }
}
