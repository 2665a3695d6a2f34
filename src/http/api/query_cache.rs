//! A short-lived cache that shares one database query between concurrent requests. The status page needs it because it
//! requires no login, refreshes itself, and counts dead letters that are kept for years.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::sync::Mutex;

/// Cache lifetime as a multiple of the query's duration. The database thus spends at most a fifth of its time on the query,
/// and a fast query is refreshed soon.
const TTL_FACTOR: u32 = 4;
const MAX_TTL: Duration = Duration::from_secs(10);

/// Caches the result of the latest query.
pub struct QueryCache<T>(Mutex<Option<CacheEntry<T>>>);

struct CacheEntry<T> {
    seen: Option<Arc<T>>,
    /// Expiry time. Requests that arrived before it get the cached result.
    until: Instant,
}

impl<T> Default for QueryCache<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> QueryCache<T> {
    /// Returns the cached result if it has not expired, and otherwise runs `look` and caches its result. A failure (`None`)
    /// is shared only with the requests that were already waiting.
    pub async fn get(&self, look: impl Future<Output = Option<T>>) -> Option<Arc<T>> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        if let Some(last) = last.as_ref().filter(|last| asked < last.until) {
            return last.seen.clone();
        }
        let began = Instant::now();
        let seen = look.await.map(Arc::new);
        let holds = if seen.is_some() { (began.elapsed() * TTL_FACTOR).min(MAX_TTL) } else { Duration::ZERO };
        *last = Some(CacheEntry { seen: seen.clone(), until: Instant::now() + holds });
        seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn look(seen: Option<u8>) -> Option<u8> {
        tokio::task::yield_now().await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        seen
    }

    /// Every open page had the store count all dead letters for it alone.
    #[tokio::test]
    async fn all_who_wait_get_one_look_and_a_failure_is_not_kept() {
        let shared = QueryCache::<u8>::default();
        for seen in [None, Some(1)] {
            let (first, second) = tokio::join!(shared.get(look(seen)), shared.get(look(Some(2))));
            assert_eq!((first, second), (seen.map(Arc::new), seen.map(Arc::new)));
        }
    }
}
