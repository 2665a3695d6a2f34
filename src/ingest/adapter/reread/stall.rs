//! [`Stall`] detects a reread that keeps failing while the system's normal polling works.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

/// Failures that last this long are not transient.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The times of the first and last consecutive failed steps. Clones share the state.
#[derive(Debug, Clone, Default)]
pub struct Stall(Arc<Mutex<Option<(Instant, Instant)>>>);

impl Stall {
    /// Notes the result of a reread step: the time at which it failed, or `None` for a success, which ends the current streak
    /// of failures.
    pub fn record(&self, failed: Option<Instant>) {
        let mut span = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = span.map(|(first, _)| first);
        *span = failed.map(|last| (first.unwrap_or(last), last));
    }

    /// Whether the reread's steps have failed without a break for `STALL_TIMEOUT`, so that callers should stop waiting for it.
    /// It is still retried.
    pub fn is_stalled(&self) -> bool {
        let span = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        span.is_some_and(|(first, last)| last.duration_since(first) >= STALL_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_failures_count_as_a_stall() {
        let (stall, now) = (Stall::default(), Instant::now());
        for (failed, expected) in [(Some(0), false), (Some(119), false), (Some(120), true), (None, false), (Some(500), false)] {
            stall.record(failed.map(|seconds| now + Duration::from_secs(seconds)));
            assert_eq!(stall.is_stalled(), expected, "{failed:?}");
        }
    }
}
