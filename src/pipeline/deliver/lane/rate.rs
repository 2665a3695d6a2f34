//! [`Rate`]: how much of a partner's rate one lane may use.

use std::{num::NonZeroU32, sync::Arc};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};

/// A rate, or a part of one.
pub(super) struct Rate {
    quota: Quota,
    /// Its own, then that of the rate of which it is a part.
    limiters: Vec<Arc<DefaultDirectRateLimiter>>,
}

impl Rate {
    pub(super) fn new(quota: Quota) -> Self {
        Self { quota, limiters: vec![Arc::new(RateLimiter::direct(quota))] }
    }

    /// Counts towards this rate, and leaves it half: of its burst too, so that a few deliveries need not wait. A limiter has no
    /// queue: of two that may use all of it, one can take nearly all.
    pub(super) fn half(&self) -> Self {
        let burst = NonZeroU32::new(self.quota.burst_size().get() / 2).unwrap_or(NonZeroU32::MIN);
        let slower = Quota::with_period(self.quota.replenish_interval() * 2).unwrap_or(self.quota);
        let mut half = Self::new(slower.allow_burst(burst));
        half.limiters.extend(self.limiters.iter().cloned());
        half
    }

    /// The most deliveries at once: those of a second.
    pub(super) fn burst(&self) -> usize {
        self.quota.burst_size().get() as usize
    }

    /// Waits until `count` deliveries may go; false if they are more than a burst.
    pub(super) async fn take(&self, count: NonZeroU32) -> bool {
        for limiter in &self.limiters {
            if limiter.until_n_ready(count).await.is_err() {
                return false;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_a_small_rate_is_not_rounded_away() {
        for (rate, burst, pause_ms) in [(1, 1, 2_000), (3, 1, 666), (50, 25, 40)] {
            let half = Rate::new(Quota::per_second(NonZeroU32::new(rate).unwrap())).half();
            assert_eq!((half.burst(), half.quota.replenish_interval().as_millis()), (burst, pause_ms));
        }
    }
}
