//! Passive health tracking ([`PassiveHealth`]): infers a dependency's health from recent real calls, so frequent probes cost
//! nothing.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// How long an out-of-space rejection counts despite later successes. A disk that is too full for a batch still accepts small
/// writes.
const REJECTION_WINDOW: Duration = Duration::from_secs(10);

/// Tracks a dependency's health by the times of its last successful call and its last rejection.
#[derive(Debug, Default)]
pub struct PassiveHealth(Mutex<CallTimes>);

#[derive(Debug, Clone, Copy, Default)]
struct CallTimes {
    worked: Option<Instant>,
    refused: Option<Instant>,
}

/// The health inferred from recent calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthStatus {
    Works,
    /// A recent call was rejected, because of a lack of space or by the server.
    Refuses,
    /// There was no recent call, or the last one got no response. The caller should probe.
    Unknown,
}

impl PassiveHealth {
    pub fn worked(&self) {
        self.change(|times| times.worked = Some(Instant::now()));
    }

    /// Records a call that got no response or could not connect.
    pub fn failed(&self) {
        self.change(|times| times.worked = None);
    }

    /// Records a rejection that is expected to recur for similar calls.
    pub fn refused(&self) {
        self.change(|times| *times = CallTimes { worked: None, refused: Some(Instant::now()) });
    }

    /// Returns the current health. A success older than `fresh` is ignored.
    pub fn status(&self, fresh: Duration) -> HealthStatus {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).status(Instant::now(), fresh)
    }

    fn change(&self, change: impl FnOnce(&mut CallTimes)) {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

impl CallTimes {
    fn status(&self, now: Instant, fresh: Duration) -> HealthStatus {
        let within = |at: Option<Instant>, limit| at.is_some_and(|at| now.saturating_duration_since(at) < limit);
        if within(self.refused, REJECTION_WINDOW) {
            HealthStatus::Refuses
        } else if within(self.worked, fresh) {
            HealthStatus::Works
        } else {
            HealthStatus::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_outweighs_small_successes_for_a_while() {
        let (start, fresh) = (Instant::now(), Duration::from_secs(3));
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(CallTimes::default().status(start, fresh), HealthStatus::Unknown);
        let times = CallTimes { worked: Some(at(9)), refused: Some(at(0)) };
        assert_eq!(times.status(at(9), fresh), HealthStatus::Refuses);
        assert_eq!(times.status(at(11), fresh), HealthStatus::Works);
        assert_eq!(times.status(at(13), fresh), HealthStatus::Unknown);
    }

    #[test]
    fn a_try_without_an_answer_is_tried_again() {
        let (lately, fresh) = (PassiveHealth::default(), Duration::from_secs(3600));
        lately.worked();
        assert_eq!(lately.status(fresh), HealthStatus::Works);
        lately.failed();
        assert_eq!(lately.status(fresh), HealthStatus::Unknown);
        lately.refused();
        lately.worked();
        assert_eq!(lately.status(fresh), HealthStatus::Refuses);
    }
}
