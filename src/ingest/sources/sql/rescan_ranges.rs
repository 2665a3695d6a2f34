//! [`RescanRanges`]: watermark ranges that the overlap could not cover, because they hold more rows than the deduplication window.
//!
//! The next poll misses a row that is committed late during a mass update. The range is therefore recorded, and reread once
//! no more rows can be committed in it.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The watermark ranges that are waiting to be reread. Ranges are in watermark units, and times in Unix milliseconds.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RescanRanges {
    waiting: Option<PendingRange>,
    /// The end of the latest uncovered range.
    end: Option<i64>,
}

/// A range in which rows may still be committed, and the time since which it has waited.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PendingRange {
    places: Range<i64>,
    since: i64,
}

impl RescanRanges {
    pub fn is_empty(&self) -> bool {
        self.end.is_none()
    }

    /// Schedules the watermark range `places` for a reread, because a poll's overlap could not cover it and may miss late
    /// commits in it. The part that was added before is ignored, since every poll reports the same range until newer rows
    /// arrive. `now` is in Unix milliseconds.
    pub fn add_range(&mut self, places: Range<i64>, now: i64) {
        let places = places.start.max(self.end.unwrap_or(i64::MIN))..places.end;
        if !places.is_empty() {
            self.end = Some(places.end);
            self.waiting.get_or_insert(PendingRange { places, since: now });
        }
    }

    /// Removes the waiting watermark range once it has waited `wait` milliseconds, and returns its start for a reread.
    /// Otherwise returns `None`. Ranges added meanwhile start waiting at `now`.
    pub fn take_due(&mut self, wait: i64, now: i64) -> Option<i64> {
        let PendingRange { places, .. } = self.waiting.take_if(|waiting| now - waiting.since >= wait)?;
        self.waiting = self.end.filter(|end| *end > places.end).map(|end| PendingRange { places: places.end..end, since: now });
        Some(places.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_reread_once_after_its_wait() {
        let mut ranges = RescanRanges::default();
        let mut poll = |now| {
            ranges.add_range(5..9, now);
            ranges.take_due(100, now)
        };
        assert_eq!([0, 99, 100, 101, 500].map(&mut poll), [None, None, Some(5), None, None]);
    }

    #[test]
    fn range_added_meanwhile_waits_the_full_time() {
        let mut ranges = RescanRanges::default();
        ranges.add_range(5..9, 0);
        ranges.add_range(20..30, 90);
        assert_eq!([100, 189, 200, 900].map(|now| ranges.take_due(100, now)), [Some(5), None, Some(9), None]);
    }
}
