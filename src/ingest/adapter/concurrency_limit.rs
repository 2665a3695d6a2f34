//! Limits how many polled systems process a batch at the same time.
//!
//! Thirty systems on their first load would each hold a batch. With more batches than CPU cores, the extra ones only wait and
//! use memory.

use std::{pin::pin, sync::Arc, time::Duration};

use tokio::sync::{Semaphore, SemaphorePermit};

use super::backpressure::Backpressure;
use settings::resources;

/// Maximum number of cores counted for the limit. This many map more rows than a few routers can consume.
const MAX_CORES: usize = 4;

/// How long a source may hold a permit while it waits for a read to return.
const MAX_READ_HOLD: Duration = Duration::from_millis(250);

/// The concurrency limit for reading, mapping and publishing batches, with the batch size and the backpressure state.
#[derive(Clone)]
pub struct BatchLimiter {
    permits: Arc<Semaphore>,
    /// Maximum rows per read.
    pub(super) rows: usize,
    pub(super) backpressure: Backpressure,
}

/// A permit to process one batch, released on drop. The semaphore is never closed, so acquiring always yields `Some`.
pub(super) type BatchPermit<'a> = Option<SemaphorePermit<'a>>;

impl Default for BatchLimiter {
    fn default() -> Self {
        Self::with_batch_size(2_048)
    }
}

impl BatchLimiter {
    /// Creates the limiter for how many sources process a batch at once, which depends on the number of CPU cores. `batch`, the
    /// router's batch size, sets the rows per source read. It is clamped to between 256 and 8,192, the range that sources read
    /// efficiently.
    pub fn with_batch_size(batch: usize) -> Self {
        let permits = Semaphore::new(1 + resources::cores(MAX_CORES));
        Self { permits: Arc::new(permits), rows: batch.clamp(256, 8_192), backpressure: Backpressure::default() }
    }

    pub(super) async fn acquire(&self) -> BatchPermit<'_> {
        self.permits.acquire().await.ok()
    }

    /// Acquires a concurrency permit and then runs a source read, so that no batch waits in memory. Returns the read's result
    /// and the permit. A read slower than [`MAX_READ_HOLD`] releases the permit and returns `None` in its place.
    pub(super) async fn read_with_permit<T>(&self, reading: impl Future<Output = T>) -> (T, BatchPermit<'_>) {
        let (mut reading, permit) = (pin!(reading), self.acquire().await);
        if let Ok(read) = tokio::time::timeout(MAX_READ_HOLD, &mut reading).await {
            return (read, permit);
        }
        drop(permit);
        (reading.await, None)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    fn single_permit_limiter() -> BatchLimiter {
        BatchLimiter { permits: Arc::new(Semaphore::new(1)), ..BatchLimiter::default() }
    }

    #[tokio::test]
    async fn read_starts_only_after_a_permit_is_acquired() {
        let (limiter, began) = (single_permit_limiter(), AtomicBool::new(false));
        let other = limiter.acquire().await;
        let mut read = pin!(limiter.read_with_permit(async { began.store(true, Ordering::Relaxed) }));
        assert!((&mut read).now_or_never().is_none() && !began.load(Ordering::Relaxed));
        drop(other);
        let ((), permit) = read.await;
        assert!(permit.is_some() && began.load(Ordering::Relaxed));
    }

    #[tokio::test]
    async fn slow_read_releases_its_permit() {
        let (limiter, (sender, receiver)) = (single_permit_limiter(), oneshot::channel());
        // The read completes only after the other task has acquired the permit.
        let other = async { sender.send(limiter.acquire().await.is_some()) };
        let both = async { tokio::join!(biased; limiter.read_with_permit(receiver), other) };
        let ((read, permit), _) = tokio::time::timeout(Duration::from_secs(30), both).await.unwrap();
        assert!(read.unwrap() && permit.is_none());
    }
}
