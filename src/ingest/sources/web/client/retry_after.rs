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

/// Returns the pause before the next attempt, and deducts it from the budget `patience`.
pub fn take_pause(asked: Duration, patience: &mut Duration) -> Duration {
    let pause = if asked <= *patience { asked } else { asked.min(FALLBACK_PAUSE) };
    *patience = patience.saturating_sub(pause);
    pause
}

pub fn block_path(path: String, asked: Duration) {
    BLOCKED_PATHS.lock().unwrap_or_else(PoisonError::into_inner).insert(path, (Instant::now(), asked.min(MAX_BLOCK)));
}

/// Returns how long a path remains blocked. An operator's request to poll the system unblocks it.
pub fn remaining_block(path: &str) -> Option<Duration> {
    let mut closed = BLOCKED_PATHS.lock().unwrap_or_else(PoisonError::into_inner);
    let (since, pause) = *closed.get(path)?;
    if login_backoff::is_poll_requested_after(since) {
        closed.remove(path);
        return None;
    }
    pause.checked_sub(since.elapsed()).filter(|left| !left.is_zero())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_waited_out_while_patience_lasts_and_else_for_a_minute() {
        let mut patience = WAIT_BUDGET;
        let pauses = [8 * 3600, 200, 200, 7].map(|asked| take_pause(Duration::from_secs(asked), &mut patience).as_secs());
        assert_eq!(pauses, [60, 200, 60, 7]);
    }

    #[tokio::test]
    async fn a_turn_that_is_asked_for_afterwards_opens_a_path() {
        let before = Instant::now();
        block_path("asked for".to_owned(), MAX_BLOCK);
        assert!(login_backoff::in_poll_scope(Some(before), async { remaining_block("asked for") }).await.is_some());
        assert!(login_backoff::in_poll_scope(Some(before + MAX_BLOCK), async { remaining_block("asked for") }).await.is_none());
        assert!(remaining_block("asked for").is_none(), "it stays open");
    }
}
