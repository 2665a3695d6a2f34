//! Smooths queue depths that no single process sees completely. The broker reports ready messages, and each process reports
//! its unacknowledged ones once a second. In between, a message is counted by neither.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

/// How long an unexplained drop in depth must persist before it is believed.
const DROP_GRACE: Duration = Duration::from_secs(3);

/// For each queue, the time since which its depth has been implausibly low.
#[derive(Default)]
pub(super) struct DepthFilter(BTreeMap<String, Instant>);

impl DepthFilter {
    /// Returns the depth to report for a queue, hiding brief unexplained drops. The expected depth is `previous` minus the
    /// messages that this process has `settled` since. If `observed` is lower, the expected depth is returned until the drop
    /// has lasted [`DROP_GRACE`]. Otherwise `observed` is returned.
    pub(super) fn plausible_depth(&mut self, queue: &str, observed: u64, previous: u64, settled: u64, now: Instant) -> u64 {
        let expected = previous.saturating_sub(settled);
        if observed >= expected {
            self.0.remove(queue);
            return observed;
        }
        let since = *self.0.entry(queue.to_owned()).or_insert(now);
        if now.saturating_duration_since(since) < DROP_GRACE { expected } else { observed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_brief_unexplained_drop_in_depth_is_ignored() {
        let (mut filter, start) = (DepthFilter::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(filter.plausible_depth("q", 540, 0, 0, at(0)), 540);
        assert_eq!(filter.plausible_depth("q", 0, 540, 0, at(1)), 540, "a router has taken them and not reported that yet");
        assert_eq!(filter.plausible_depth("q", 540, 540, 0, at(2)), 540);
        assert_eq!(filter.plausible_depth("q", 40, 540, 500, at(3)), 40, "this process has settled the others");
        // After a manual purge, the drop is accepted once the grace period has passed.
        assert_eq!(filter.plausible_depth("q", 0, 40, 0, at(4)), 40);
        assert_eq!(filter.plausible_depth("q", 0, 40, 0, at(6)), 40);
        assert_eq!(filter.plausible_depth("q", 0, 40, 0, at(7)), 0);
    }
}
