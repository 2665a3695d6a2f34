//! Ingest positions, which number the rows in the order in which the hub read them.
//!
//! A position is a time in Unix nanoseconds, except that it never decreases, even if the clock is set back.

use std::sync::atomic::{AtomicI64, Ordering};

use crate::clock;

static LAST: AtomicI64 = AtomicI64::new(0);

/// Reserves `count` consecutive positions and returns the first.
pub fn reserve_positions(count: usize) -> i64 {
    resume_after(i64::try_from(clock::now().unix_timestamp_nanos()).unwrap_or_default());
    LAST.fetch_add(i64::try_from(count).unwrap_or_default(), Ordering::Relaxed) + 1
}

/// Makes all further positions of this process greater than `position`.
pub fn resume_after(position: i64) {
    LAST.fetch_max(position, Ordering::Relaxed);
}

/// Returns the greatest position that this process has used.
pub fn last_position() -> i64 {
    LAST.load(Ordering::Relaxed)
}
