//! [`Rate`]: a lane's share of a partner's rate limit.

use std::{num::NonZeroU32, sync::Arc};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter};

/// A rate limiter, possibly nested within a larger one.
pub(super) struct Rate {
    quota: Quota,
    /// This rate's own limiter, followed by those of the rate that it is part of.
    limiters: Vec<Arc<DefaultDirectRateLimiter>>,
}

impl Rate {
    pub(super) fn new(quota: Quota) -> Self {
        Self { quota, limiters: vec![Arc::new(RateLimiter::direct(quota))] }
    }

    /// Creates a rate limiter with half of this limiter's rate and burst. Its usage also counts against this limiter, whose
    /// other half of the burst lets a few deliveries pass without waiting. The cap is needed because limiters are not fair, so
    /// one of two senders could take nearly everything.
    pub(super) fn half(&self) -> Self {
        let burst = NonZeroU32::new(self.quota.burst_size().get() / 2).unwrap_or(NonZeroU32::MIN);
        let slower = Quota::with_period(self.quota.replenish_interval() * 2).unwrap_or(self.quota);
        let mut half = Self::new(slower.allow_burst(burst));
        half.limiters.extend(self.limiters.iter().cloned());
        half
    }

    /// Returns the burst size: the number of deliveries allowed in one second.
    pub(super) fn burst(&self) -> usize {
        self.quota.burst_size().get() as usize
    }

    /// Waits until `count` deliveries are allowed. Returns false if `count` exceeds the burst size.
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
