//! Tracks the age of the rows in `queue_depth`. Each process writes them with its own clock, and clocks may differ by minutes. A
//! row's age is therefore the local time since its timestamp last changed.

use std::{collections::BTreeMap, time::Instant};

/// The latest timestamp of each queue's row, and when this process first saw it.
#[derive(Debug, Default)]
pub(super) struct DepthAges(BTreeMap<String, (i64, Instant)>);

impl DepthAges {
    /// Returns how many milliseconds old a queue's depth sample is, by this process's own clock. `at` is the sample's timestamp
    /// in the `queue_depth` table, and is used only to recognise a new sample. The age counts from the first call with that
    /// `at`, which returns 0.
    pub(super) fn age(&mut self, queue: &str, at: i64, now: Instant) -> i64 {
        let seen = self.0.entry(queue.to_owned()).or_insert((at, now));
        if seen.0 != at {
            *seen = (at, now);
        }
        i64::try_from(now.duration_since(seen.1).as_millis()).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Rows written by a process with a slow clock must not look stale, or lost deliveries would never be resent.
    #[test]
    fn age_is_the_time_since_the_timestamp_last_changed() {
        let (mut tracker, began) = (DepthAges::default(), Instant::now());
        let samples = [(0, 900_000), (2, 602_000), (4, 904_000), (6, 904_000), (16, 904_000)];
        let ages = samples.map(|(second, at)| tracker.age("deliver.bank", at, began + Duration::from_secs(second)));
        assert_eq!(ages, [0, 0, 0, 2_000, 12_000]);
    }
}
