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
    value: Option<Arc<T>>,
    /// Expiry time. Requests that arrived before it get the cached result.
    until: Instant,
}

impl<T> Default for QueryCache<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> QueryCache<T> {
    /// Returns the cached result if it has not expired, and otherwise runs `query` and caches its result. If `query` fails by
    /// returning `None`, the callers that were already waiting also get `None`, but the next caller runs its query again.
    pub async fn get(&self, query: impl Future<Output = Option<T>>) -> Option<Arc<T>> {
        let requested_at = Instant::now();
        let mut last = self.0.lock().await;
        if let Some(last) = last.as_ref().filter(|last| requested_at < last.until) {
            return last.value.clone();
        }
        let began = Instant::now();
        let value = query.await.map(Arc::new);
        let ttl = if value.is_some() { (began.elapsed() * TTL_FACTOR).min(MAX_TTL) } else { Duration::ZERO };
        *last = Some(CacheEntry { value: value.clone(), until: Instant::now() + ttl });
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn look(value: Option<u8>) -> Option<u8> {
        tokio::task::yield_now().await;
        tokio::time::sleep(Duration::from_millis(1)).await;
        value
    }

    #[tokio::test]
    async fn waiters_share_one_query_and_failures_are_not_cached() {
        let shared = QueryCache::<u8>::default();
        for value in [None, Some(1)] {
            let (first, second) = tokio::join!(shared.get(look(value)), shared.get(look(Some(2))));
            assert_eq!((first, second), (value.map(Arc::new), value.map(Arc::new)));
        }
    }
}
