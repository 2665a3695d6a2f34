//! [`Shared`]: one look at the store for all who ask. The status page needs no login and renews itself, and it counts dead letters
//! that are kept for years.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::sync::Mutex;

/// A look holds so many times as long as it took: the store spends a fifth of its time on looks, and a quick one is soon made anew.
const HOLDS: u32 = 4;
const LONGEST: Duration = Duration::from_secs(10);

/// What the last look has shown.
pub struct Shared<T>(Mutex<Option<Look<T>>>);

struct Look<T> {
    seen: Option<Arc<T>>,
    /// It is for all who asked before.
    until: Instant,
}

impl<T> Default for Shared<T> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<T> Shared<T> {
    /// What the last look has shown while that holds, else what this one shows. A failure is only for those who waited for it.
    pub async fn get(&self, look: impl Future<Output = Option<T>>) -> Option<Arc<T>> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        if let Some(last) = last.as_ref().filter(|last| asked < last.until) {
            return last.seen.clone();
        }
        let began = Instant::now();
        let seen = look.await.map(Arc::new);
        let holds = if seen.is_some() { (began.elapsed() * HOLDS).min(LONGEST) } else { Duration::ZERO };
        *last = Some(Look { seen: seen.clone(), until: Instant::now() + holds });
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
        let shared = Shared::<u8>::default();
        for seen in [None, Some(1)] {
            let (first, second) = tokio::join!(shared.get(look(seen)), shared.get(look(Some(2))));
            assert_eq!((first, second), (seen.map(Arc::new), seen.map(Arc::new)));
        }
    }
}
