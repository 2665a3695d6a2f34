//! [`Linger`]: how long a receiver's batch waits for more deliveries.

use std::{num::NonZeroU32, time::Duration};

use governor::{DefaultDirectRateLimiter, Quota, RateLimiter, clock::Clock};
use tokio_util::sync::CancellationToken;

use bus::{Consumer, Error, Received, batcher::Batcher};

/// Timeout for the first delivery of a batch. It also bounds how long a partner's pause goes unnoticed.
const WAIT: Duration = Duration::from_millis(500);
/// Maximum time for collecting a batch.
const MAX_LINGER: Duration = Duration::from_secs(1200);
/// The batch size that is always worth a call. This many deliveries within one wait indicate a bulk load.
const WORTHWHILE_BATCH: usize = 256;

/// The policy for how long a batch waits for more deliveries before it is sent.
pub struct Linger {
    first: Duration,
    /// The rate limiter for small batches.
    small_batches: Option<DefaultDirectRateLimiter>,
}

impl Linger {
    /// Creates a policy in which every batch waits up to `time`, capped at `MAX_LINGER`, for more deliveries before it is sent.
    pub fn fixed(time: Duration) -> Self {
        Self { first: time.min(MAX_LINGER), small_batches: None }
    }

    /// Creates a batching policy that limits how often small batches are sent, for a receiver that stores something for every
    /// call. Up to `quick` small batches are sent after waiting `time` for more deliveries, and further ones only once per
    /// `every`. That allowance refills in quiet periods. During a bulk load, a batch waits until it is full.
    pub fn rate_limited(time: Duration, quick: u32, every: Duration) -> Self {
        let quick = NonZeroU32::new(quick).unwrap_or(NonZeroU32::MIN);
        let small = Quota::with_period(every).map(|quota| RateLimiter::direct(quota.allow_burst(quick)));
        Self { small_batches: small, ..Self::fixed(time) }
    }

    /// Collects the next batch of at most `size` messages from `consumer`, waiting for more as long as this policy allows. The
    /// batch is empty if no message arrives within `WAIT`.
    pub(super) async fn batch(
        &self,
        size: usize,
        consumer: &mut dyn Consumer,
        cancel: &CancellationToken,
    ) -> Result<Vec<Received>, Error> {
        let batcher = Batcher { max: size, enough: size, wait: WAIT, linger: self.first };
        let (mut batch, mut before) = (batcher.next(consumer, cancel).await?, 0);
        let Some(limiter) = &self.small_batches else { return Ok(batch) };
        while batch.len() - before >= WORTHWHILE_BATCH {
            before = batch.len();
            batch = batcher.fill(batch, consumer, cancel).await?;
        }
        let enough = WORTHWHILE_BATCH.min(size);
        let Some(Err(next)) = (1..enough).contains(&batch.len()).then(|| limiter.check()) else { return Ok(batch) };
        let linger = next.wait_time_from(limiter.clock().now());
        let batch = Batcher { enough, linger, ..batcher }.fill(batch, consumer, cancel).await?;
        if batch.len() < enough {
            cancel.run_until_cancelled(limiter.until_ready()).await;
        }
        Ok(batch)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use bus::{Settle, Tag};

    /// A consumer that returns the first count of messages for a new batch, and the second for each further wait.
    struct Steady(usize, usize);

    #[async_trait::async_trait]
    impl Consumer for Steady {
        async fn next(&mut self, max: usize, wait: Duration) -> Result<Vec<Received>, Error> {
            if max < SIZE {
                tokio::time::sleep(wait).await;
            }
            let message = Received { tag: Tag(0), id: String::new(), body: Vec::new().into(), redelivered: false, user: None };
            Ok(vec![message; if max < SIZE { self.1.min(max) } else { self.0 }])
        }

        async fn settle(&mut self, _: &[(Tag, Settle)]) -> Result<(), Error> {
            Ok(())
        }
    }

    const SIZE: usize = 4_096;

    fn two_quick(every: Duration) -> Linger {
        Linger::rate_limited(Duration::ZERO, 2, every)
    }

    #[tokio::test]
    async fn only_small_batches_beyond_the_allowance_wait() {
        let (linger, cancel) = (two_quick(Duration::from_secs(3_600)), CancellationToken::new());
        let is_sent = async |messages| {
            let mut consumer = Steady(messages, 0);
            tokio::time::timeout(Duration::from_millis(200), linger.batch(SIZE, &mut consumer, &cancel)).await.is_ok()
        };
        assert_eq!([is_sent(300).await, is_sent(0).await, is_sent(1).await, is_sent(1).await], [true; 4]);
        assert_eq!([is_sent(1).await, is_sent(300).await], [false, true]);
        cancel.cancel();
        assert!(is_sent(1).await, "must not wait during shutdown");
    }

    #[tokio::test]
    async fn bulk_load_fills_its_batches() {
        let (time, cancel) = (Duration::from_millis(20), CancellationToken::new());
        let limited = Linger::rate_limited(time, 1, time);
        let size = async |linger: &Linger, flow| linger.batch(SIZE, &mut Steady(300, flow), &cancel).await.unwrap().len();
        assert_eq!(size(&limited, 1_000).await, SIZE);
        assert!(size(&limited, 10).await <= 320 && size(&Linger::fixed(time), 1_000).await <= 1_300);
    }

    #[tokio::test]
    async fn waiting_batches_are_sent_at_the_configured_rate() {
        let began = Instant::now();
        let (linger, cancel) = (two_quick(Duration::from_millis(100)), CancellationToken::new());
        for _ in 0..6 {
            assert_eq!(linger.batch(SIZE, &mut Steady(1, 0), &cancel).await.unwrap().len(), 1);
        }
        assert!(began.elapsed() > Duration::from_millis(390), "{:?}", began.elapsed());
    }
}
