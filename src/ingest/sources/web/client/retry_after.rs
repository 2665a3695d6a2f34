//! Honours `Retry-After`. Between the attempts of one request the pause is waited out, because a failed run of pages must
//! start over. A pause requested at the last attempt blocks the path for that long.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use crate::login_backoff;

/// The total `Retry-After` time that one request honours. It is limited because the system's other objects wait too.
pub const WAIT_BUDGET: Duration = Duration::from_secs(300);
/// The pause used instead of a longer `Retry-After`, which may come from a wrong clock or be sent for any error.
const FALLBACK_PAUSE: Duration = Duration::from_secs(60);
/// Maximum time for which a path is blocked.
const MAX_BLOCK: Duration = Duration::from_secs(3600);

/// The start and duration of the pause for each blocked path. It is process-wide, because a source is recreated for each
/// reread attempt.
static BLOCKED_PATHS: Mutex<BTreeMap<String, (Instant, Duration)>> = Mutex::new(BTreeMap::new());

/// Returns how long to wait after a `Retry-After` of `requested`, and deducts that from `budget`, the request's remaining
/// waiting time. The full delay is granted if it fits the budget. Otherwise it is capped at one minute.
pub fn take_pause(requested: Duration, budget: &mut Duration) -> Duration {
    let pause = if requested <= *budget { requested } else { requested.min(FALLBACK_PAUSE) };
    *budget = budget.saturating_sub(pause);
    pause
}

pub fn block_path(path: String, requested: Duration) {
    BLOCKED_PATHS.lock().unwrap_or_else(PoisonError::into_inner).insert(path, (Instant::now(), requested.min(MAX_BLOCK)));
}

/// Returns how long an API path remains blocked by a `Retry-After`, or `None` if it is not blocked. An operator's request to
/// poll the source system unblocks it.
pub fn remaining_block(path: &str) -> Option<Duration> {
    let mut blocked = BLOCKED_PATHS.lock().unwrap_or_else(PoisonError::into_inner);
    let (since, pause) = *blocked.get(path)?;
    if login_backoff::is_poll_requested_after(since) {
        blocked.remove(path);
        return None;
    }
    pause.checked_sub(since.elapsed()).filter(|left| !left.is_zero())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_honoured_within_the_budget_else_for_a_minute() {
        let mut budget = WAIT_BUDGET;
        let pauses = [8 * 3600, 200, 200, 7].map(|requested| take_pause(Duration::from_secs(requested), &mut budget).as_secs());
        assert_eq!(pauses, [60, 200, 60, 7]);
    }

    #[tokio::test]
    async fn poll_requested_after_the_block_unblocks_the_path() {
        let before = Instant::now();
        block_path("asked for".to_owned(), MAX_BLOCK);
        assert!(login_backoff::in_poll_scope(Some(before), async { remaining_block("asked for") }).await.is_some());
        assert!(login_backoff::in_poll_scope(Some(before + MAX_BLOCK), async { remaining_block("asked for") }).await.is_none());
        assert!(remaining_block("asked for").is_none(), "the path stays unblocked");
    }
}
