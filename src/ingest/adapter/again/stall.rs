//! [`Stall`]: a reading that does not get on, although the normal reading of its system does.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

/// What fails for so long is no passing fault.
const PATIENCE: Duration = Duration::from_secs(120);

/// The first and the last of the steps that have failed in a row; clones see the same.
#[derive(Debug, Clone, Default)]
pub struct Stall(Arc<Mutex<Option<(Instant, Instant)>>>);

impl Stall {
    /// Notes when a step has failed; none if it has not.
    pub fn note(&self, failed: Option<Instant>) {
        let mut span = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = span.map(|(first, _)| first);
        *span = failed.map(|last| (first.unwrap_or(last), last));
    }

    /// Whether nobody should wait for the reading any more. It is still tried.
    pub fn is_lasting(&self) -> bool {
        let span = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        span.is_some_and(|(first, last)| last.duration_since(first) >= PATIENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_in_a_row_last() {
        let (stall, now) = (Stall::default(), Instant::now());
        for (failed, lasts) in [(Some(0), false), (Some(119), false), (Some(120), true), (None, false), (Some(500), false)] {
            stall.note(failed.map(|seconds| now + Duration::from_secs(seconds)));
            assert_eq!(stall.is_lasting(), lasts, "{failed:?}");
        }
    }
}
