//! Limits the number of hung file system calls ([`HungCallLimiter`]) on a directory, which is often a network share.
//!
//! A timeout ends the wait but not the call. While a share hangs, every retry would leak a blocking thread, until none is
//! left for the embedded bus and DNS lookups. Further calls fail instead of queueing, because the library also waits on such
//! threads.

use std::{
    sync::{Arc, Mutex, PoisonError, Weak},
    time::{Duration, Instant},
};

use object_store::{Error, Result};

/// The maximum number of timed-out calls per table. It is above one, so that a single hung file does not block the others.
const MAX_HUNG_CALLS: usize = 4;

#[derive(Debug, Clone)]
pub(super) struct HungCallLimiter {
    limit: Duration,
    /// The start time of each call. A call keeps its entry alive until it returns.
    started: Arc<Mutex<Vec<Weak<Instant>>>>,
}

impl HungCallLimiter {
    pub(super) fn within(limit: Duration) -> Self {
        Self { limit, started: Arc::default() }
    }

    /// Runs a file system call in its own task, so that it completes even if the caller stops waiting. Fails at once if
    /// `MAX_HUNG_CALLS` earlier calls have exceeded the timeout and are still running.
    pub(super) async fn run<T: Send + 'static>(&self, call: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
        let started = self.begin()?;
        let done = tokio::spawn(async move {
            let _begun = started;
            call.await
        });
        done.await.map_err(|source| Error::JoinError { source })?
    }

    fn begin(&self) -> Result<Arc<Instant>> {
        let mut all = self.started.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|call| call.strong_count() > 0);
        if all.iter().filter_map(Weak::upgrade).filter(|started| started.elapsed() >= self.limit).count() >= MAX_HUNG_CALLS {
            return Err(Error::Generic {
                store: "folder",
                source: "earlier calls have not returned: the network share is hanging".into(),
            });
        }
        let now = Arc::new(Instant::now());
        all.push(Arc::downgrade(&now));
        Ok(now)
    }
}
