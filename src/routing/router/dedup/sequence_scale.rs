//! Detects a mapping script that switched its `sequence` from a timestamp to a counter. Every change to a known object would
//! otherwise be stale forever.

use std::ops::Range;

use crate::RouteOutcome;
use errors::{Code, Fault};
use model::{clock, event::Event};

/// The record's `sequence` is a counter, while that of its latest stored version is a timestamp.
const SCALE_MISMATCH: Code = Code::new(5312);

/// Sequences that are timestamps: Unix milliseconds from 2001 on, and 14-digit date-times.
const TIMES: Range<i64> = 1_000_000_000_000..100_000_000_000_000;
/// Sequences that are far below those. This includes Unix seconds.
const COUNTERS: Range<i64> = 0..100_000_000_000;

/// Returns the outcome for a changed record that has lost against its latest version, whose source time is `last`.
/// Normally this is `Superseded` (stale). It is `Rejected` if the record's number is a counter while `last` is a timestamp,
/// because the two cannot be compared.
pub(super) fn stale_outcome(last: i64, event: &Event) -> RouteOutcome {
    let is_counter = || COUNTERS.contains(&event.sequence) && event.day() != clock::day_of(event.sequence);
    if !TIMES.contains(&last) || !is_counter() {
        return RouteOutcome::Superseded;
    }
    let fault = Fault::new(SCALE_MISMATCH, "the record's `sequence` is a counter, but that of the latest version is a timestamp")
        .expected("a sequence above that of the latest version")
        .hint(
            "restore the former `sequence` in the mapping script, or add 100_000_000_000_000 to the counter, then run \
             `civilhub adapter reread`",
        );
    RouteOutcome::Rejected(vec![fault])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dedup::{BatchState, deduplicate, tests::item};

    /// They must not be silently counted as superseded.
    #[test]
    fn counter_sequence_after_a_timestamp_is_rejected() {
        let (time, today) = (1_499_043_600_000, "2017-07-03T09:00:00+08:00");
        for (last, (sequence, content, at), expected) in [
            (time, (7, 2, today), "rejected"),
            (time, (time / 1_000, 2, today), "rejected"),
            (time, (7, 1, today), "duplicate"),
            (time, (time - 1, 2, today), "superseded"),
            (time, (86_400_000, 2, "1970-01-02T08:00:00+08:00"), "superseded"),
            (time, (86_399_000, 2, "1970-01-01T23:59:59Z"), "superseded"),
            (8, (7, 2, today), "superseded"),
            (TIMES.end + 8, (7, 2, today), "superseded"),
        ] {
            let mut items = vec![item(0, (0, last, 1, false)), item(1, (0, sequence, content, false))];
            items[1].event.time = at.to_owned();
            deduplicate(&mut items, &mut BatchState::default());
            let outcome = match &items[1].outcome {
                RouteOutcome::Rejected(faults) if faults[0].code == SCALE_MISMATCH => "rejected",
                RouteOutcome::Duplicate { .. } => "duplicate",
                RouteOutcome::Superseded => "superseded",
                _ => "other",
            };
            assert_eq!(outcome, expected, "{last} {sequence}");
        }
    }
}
