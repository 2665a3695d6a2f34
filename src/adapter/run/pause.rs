//! How long a system that fails is left alone.

use std::time::Duration;

/// First and longest pause after a source failed quickly.
pub(super) const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// Where it takes long to fail, pauses grow to so many times as long as the turn.
const SPARING: u32 = 10;

/// The pause after one more turn that failed, and `took` so long. A query that runs into its time limit must not keep a system at work
/// all day that is to be read once an hour.
pub(super) fn longer(pause: Duration, took: Duration, every: Duration) -> Duration {
    (pause * 2).min((took * SPARING).min(every).max(PAUSE.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query that was given up after a minute came again after 15 seconds, for ever.
    #[test]
    fn a_system_that_takes_long_to_fail_is_spared() {
        let after = |failures: usize, took: u64, every: u64| {
            let [took, every] = [took, every].map(Duration::from_secs);
            (0..failures).fold(PAUSE.0, |pause, _| longer(pause, took, every)).as_secs()
        };
        assert_eq!([after(20, 60, 3600), after(20, 60, 300)], [600, 300], "but no longer than its schedule");
        assert_eq!([after(20, 0, 3600), after(20, 60, 1)], [15, 15]);
        assert_eq!(after(1, 7200, 3600), 2, "a long load that broke off goes on at once");
    }
}
