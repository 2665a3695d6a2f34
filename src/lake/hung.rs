//! [`Calls`]: what is under way in a folder, which is often a share of another machine.
//!
//! A time limit ends the wait and not the call: while a share hangs, every try would leave a thread behind, until none is left for the
//! embedded bus and the look-up of names. Further calls fail and do not wait, since the library waits for them on such threads too.

use std::{
    sync::{Arc, Mutex, PoisonError, Weak},
    time::{Duration, Instant},
};

use object_store::{Error, Result};

/// Calls of one table that may be over their time. More than one: a single file that hangs stops no other.
const MOST: usize = 4;

#[derive(Debug, Clone)]
pub(super) struct Calls {
    limit: Duration,
    /// When each began; it holds that time until it comes back.
    begun: Arc<Mutex<Vec<Weak<Instant>>>>,
}

impl Calls {
    pub(super) fn within(limit: Duration) -> Self {
        Self { limit, begun: Arc::default() }
    }

    /// Takes a call to its end, also when nobody waits for it any more.
    pub(super) async fn make<T: Send + 'static>(&self, call: impl Future<Output = Result<T>> + Send + 'static) -> Result<T> {
        let begun = self.begin()?;
        let done = tokio::spawn(async move {
            let _begun = begun;
            call.await
        });
        done.await.map_err(|source| Error::JoinError { source })?
    }

    fn begin(&self) -> Result<Arc<Instant>> {
        let mut all = self.begun.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|call| call.strong_count() > 0);
        if all.iter().filter_map(Weak::upgrade).filter(|begun| begun.elapsed() >= self.limit).count() >= MOST {
            return Err(Error::Generic { store: "folder", source: "earlier calls have not come back: its share hangs".into() });
        }
        let now = Arc::new(Instant::now());
        all.push(Arc::downgrade(&now));
        Ok(now)
    }
}
