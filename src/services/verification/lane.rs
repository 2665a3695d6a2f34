//! The retry backoff and the counters that a provider's calls and files share.

/// Initial retry delay in milliseconds. It doubles with each attempt, up to five minutes.
const INITIAL_BACKOFF_MS: i64 = 1000;
const MAX_BACKOFF_MS: i64 = 300_000;

/// Counts of the work done for one provider in one pass.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct LaneCounts {
    pub sent: usize,
    pub answered: usize,
    pub refused: usize,
}

/// Returns the exponential backoff in milliseconds after this many attempts.
pub fn retry_delay_ms(attempts: i64) -> i64 {
    INITIAL_BACKOFF_MS.saturating_mul(1 << attempts.clamp(0, 16)).min(MAX_BACKOFF_MS)
}
