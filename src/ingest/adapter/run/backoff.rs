//! Retry backoff for a failing source system.

use std::time::Duration;

/// The initial and the maximum backoff for a source that fails quickly.
pub(super) const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// If a poll takes long to fail, the backoff may grow to this multiple of its duration.
const SLOW_FAILURE_FACTOR: u32 = 10;

/// Doubles the backoff after a failed poll that lasted `took`, up to a cap. The cap grows with `took`, up to the poll
/// interval `every`, so that a query that times out does not keep an hourly source busy all day.
pub(super) fn next_backoff(pause: Duration, took: Duration, every: Duration) -> Duration {
    (pause * 2).min((took * SLOW_FAILURE_FACTOR).min(every).max(BACKOFF_RANGE.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query that times out after a minute must not be retried every 15 seconds forever.
    #[test]
    fn slow_failures_get_a_longer_backoff() {
        let after = |failures: usize, took: u64, every: u64| {
            let [took, every] = [took, every].map(Duration::from_secs);
            (0..failures).fold(BACKOFF_RANGE.0, |pause, _| next_backoff(pause, took, every)).as_secs()
        };
        assert_eq!([after(20, 60, 3600), after(20, 60, 300)], [600, 300], "the backoff is capped at the poll interval");
        assert_eq!([after(20, 0, 3600), after(20, 60, 1)], [15, 15]);
        assert_eq!(after(1, 7200, 3600), 2, "a long load that was interrupted resumes quickly");
    }
}
