//! A partner's circuit breaker: closed, open with exponential backoff, or half-open for one probe.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// The state of a circuit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// Deliveries flow.
    Closed,
    /// Nothing is sent until the backoff has elapsed.
    Open {
        /// Time until a probe may be sent.
        remaining: Duration,
    },
    /// One probe delivery is in flight to test whether the partner has recovered.
    HalfOpen,
}

/// The backoff settings of a circuit breaker.
#[derive(Debug, Clone, Copy)]
pub struct CircuitBackoff {
    /// The delay after the first failure. It doubles with each further failure.
    pub first: Duration,
    /// The maximum delay, unless the partner's `Retry-After` is longer.
    pub max: Duration,
}

impl Default for CircuitBackoff {
    fn default() -> Self {
        Self { first: Duration::from_secs(1), max: Duration::from_secs(300) }
    }
}

/// The circuit breaker's decision on whether a request may be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    Pass,
    /// Send a single delivery as a probe.
    Probe,
    Wait(Duration),
}

/// A circuit breaker that opens on the first failure. A batch stops at its first failure anyway, and the first backoff is
/// short.
#[derive(Debug)]
pub(super) struct Circuit {
    backoff: CircuitBackoff,
    inner: Mutex<Inner>,
    /// The end of the partner's `Retry-After` period, shared by all lanes to that partner.
    retry_after: Arc<Mutex<Option<Instant>>>,
}

#[derive(Debug, Default)]
struct Inner {
    /// The number of consecutive failures.
    failures: u32,
    /// The earliest time for the next request, or `None` while the circuit is closed.
    until: Option<Instant>,
    probing: bool,
}

impl Circuit {
    pub fn new(backoff: CircuitBackoff) -> Self {
        Self { backoff, inner: Mutex::default(), retry_after: Arc::default() }
    }

    /// Creates the circuit breaker for a second lane to the same partner. Only the `Retry-After` deadline is shared.
    pub fn for_second_lane(&self) -> Self {
        Self { retry_after: Arc::clone(&self.retry_after), ..Self::new(self.backoff) }
    }

    fn lock_retry_after(&self) -> MutexGuard<'_, Option<Instant>> {
        self.retry_after.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Holds back requests on all lanes to this partner until `until`, the end of its `Retry-After` period. An existing later
    /// deadline is kept.
    pub fn set_retry_after(&self, until: Instant) {
        let mut retry_after = self.lock_retry_after();
        *retry_after = retry_after.max(Some(until));
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn state(&self, now: Instant) -> State {
        let inner = self.inner();
        match inner.until {
            None => State::Closed,
            Some(_) if inner.probing => State::HalfOpen,
            Some(until) => State::Open { remaining: until.saturating_duration_since(now) },
        }
    }

    /// Decides whether a request may be sent to the partner now. When the backoff has elapsed, only one caller may send a probe
    /// request. If that caller never reports its result, another may probe after the maximum backoff.
    pub fn admit(&self, now: Instant) -> Admission {
        let (mut inner, retry_after) = (self.inner(), self.lock_retry_after().filter(|until| now < *until));
        let Some(until) = inner.until.max(retry_after) else { return Admission::Pass };
        if now < until {
            return Admission::Wait(until - now);
        }
        inner.probing = true;
        inner.until = Some(now + self.backoff.max);
        Admission::Probe
    }

    pub fn succeeded(&self) {
        *self.inner() = Inner::default();
    }

    /// Opens the circuit after a failed request, and returns the delay until the next probe. The delay doubles with each
    /// consecutive failure, and is at least the partner's `retry_after`. `jitter`, from 0 to 1, keeps many lanes from retrying
    /// at once.
    pub fn failed(&self, now: Instant, retry_after: Option<Duration>, jitter: f64) -> Duration {
        let mut inner = self.inner();
        let doubled = self.backoff.first.saturating_mul(1 << inner.failures.min(16)).min(self.backoff.max);
        // Between half and the whole of the pause ("equal jitter").
        let pause = doubled.mul_f64(0.5 + 0.5 * jitter.clamp(0.0, 1.0)).max(retry_after.unwrap_or_default());
        *inner = Inner { failures: inner.failures.saturating_add(1), until: Some(now + pause), probing: false };
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn backoff_doubles_up_to_the_limit_and_resets_on_success() {
        let circuit = Circuit::new(CircuitBackoff::default());
        let mut now = Instant::now();
        assert_eq!(circuit.admit(now), Admission::Pass);
        let mut pauses = Vec::new();
        for _ in 0..12 {
            let pause = circuit.failed(now, None, 1.0);
            assert_eq!(circuit.admit(now), Admission::Wait(pause));
            assert_eq!(circuit.state(now), State::Open { remaining: pause });
            pauses.push(pause.as_secs());
            now += pause;
            assert_eq!(circuit.admit(now), Admission::Probe);
            assert_eq!(circuit.state(now), State::HalfOpen);
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300]);
        circuit.succeeded();
        assert_eq!((circuit.state(now), circuit.admit(now)), (State::Closed, Admission::Pass));
        assert_eq!(circuit.failed(now, None, 0.0), SECOND / 2);
    }

    #[test]
    fn retry_after_can_only_lengthen_the_backoff() {
        let circuit = Circuit::new(CircuitBackoff::default());
        let now = Instant::now();
        assert_eq!(circuit.failed(now, Some(SECOND * 900), 0.5), SECOND * 900);
        assert_eq!(circuit.failed(now, Some(SECOND / 10), 1.0), SECOND * 2);
    }

    #[test]
    fn allows_one_probe_at_a_time_and_replaces_a_lost_one() {
        let circuit = Circuit::new(CircuitBackoff::default());
        let now = Instant::now() + circuit.failed(Instant::now(), None, 1.0) + SECOND;
        assert_eq!(circuit.admit(now), Admission::Probe);
        std::assert_matches!(circuit.admit(now), Admission::Wait(_), "a probe is already in flight");
        assert_eq!(circuit.admit(now + SECOND * 300), Admission::Probe, "the first probe never reported back");
    }
}
