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
    last_success: Option<Instant>,
    last_rejection: Option<Instant>,
}

/// The health inferred from recent calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthStatus {
    Healthy,
    /// A recent call was rejected, because of a lack of space or by the server.
    Rejecting,
    /// There was no recent call, or the last one got no response. The caller should probe.
    Unknown,
}

impl PassiveHealth {
    pub fn worked(&self) {
        self.change(|times| times.last_success = Some(Instant::now()));
    }

    /// Notes that a call to the dependency got no response or could not connect. Earlier successes then no longer count as
    /// proof of health.
    pub fn failed(&self) {
        self.change(|times| times.last_success = None);
    }

    /// Notes that the dependency rejected a call in a way that is expected to recur, such as a full disk. Its status is then
    /// `Rejecting` for ten seconds, despite later successes.
    pub fn refused(&self) {
        self.change(|times| *times = CallTimes { last_success: None, last_rejection: Some(Instant::now()) });
    }

    /// Returns `Rejecting` if the dependency rejected a call in the last ten seconds, else `Healthy` if a call succeeded within
    /// `max_age` and none failed since, and else `Unknown`.
    pub fn status(&self, max_age: Duration) -> HealthStatus {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).status(Instant::now(), max_age)
    }

    fn change(&self, change: impl FnOnce(&mut CallTimes)) {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

impl CallTimes {
    fn status(&self, now: Instant, max_age: Duration) -> HealthStatus {
        let within = |at: Option<Instant>, limit| at.is_some_and(|at| now.saturating_duration_since(at) < limit);
        if within(self.last_rejection, REJECTION_WINDOW) {
            HealthStatus::Rejecting
        } else if within(self.last_success, max_age) {
            HealthStatus::Healthy
        } else {
            HealthStatus::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_rejection_outweighs_later_successes() {
        let (start, max_age) = (Instant::now(), Duration::from_secs(3));
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(CallTimes::default().status(start, max_age), HealthStatus::Unknown);
        let times = CallTimes { last_success: Some(at(9)), last_rejection: Some(at(0)) };
        assert_eq!(times.status(at(9), max_age), HealthStatus::Rejecting);
        assert_eq!(times.status(at(11), max_age), HealthStatus::Healthy);
        assert_eq!(times.status(at(13), max_age), HealthStatus::Unknown);
    }

    #[test]
    fn call_without_a_response_makes_the_health_unknown() {
        let (health, max_age) = (PassiveHealth::default(), Duration::from_secs(3600));
        health.worked();
        assert_eq!(health.status(max_age), HealthStatus::Healthy);
        health.failed();
        assert_eq!(health.status(max_age), HealthStatus::Unknown);
        health.refused();
        health.worked();
        assert_eq!(health.status(max_age), HealthStatus::Rejecting);
    }
}
