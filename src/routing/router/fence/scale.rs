//! A program that has begun to count where it dated: each change of a known object would be old news, for ever.

use std::ops::Range;

use crate::RouteOutcome;
use errors::{Code, Fault};
use model::{clock, event::Event};

/// The sequence of a record is a counter, and that of its object's last word a time.
const OTHER_SCALE: Code = Code::new(5312);

/// Milliseconds from 2001 on, and times in fourteen digits.
const TIMES: Range<i64> = 1_000_000_000_000..100_000_000_000_000;
/// Far below them; seconds since 1970 are among these.
const COUNTERS: Range<i64> = 0..100_000_000_000;

/// The fate of a record that says something else than the last word, under a lower sequence.
pub(super) fn below(last: i64, event: &Event) -> RouteOutcome {
    let is_counted = || COUNTERS.contains(&event.sequence) && event.day() != clock::day_of(event.sequence);
    if !TIMES.contains(&last) || !is_counted() {
        return RouteOutcome::Superseded;
    }
    let fault = Fault::new(OTHER_SCALE, "its `sequence` is a counter, and that of the latest version a time")
        .expected("a sequence above that of the latest version")
        .hint(
            "give the program its former `sequence`, or add 100_000_000_000_000 to the counter; then `civilhub adapter reread`",
        );
    RouteOutcome::Rejected(vec![fault])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fence::{Known, fence, tests::item};

    /// They were counted as superseded, and nothing told of it.
    #[test]
    fn changes_under_a_counter_are_no_old_news_beside_a_time() {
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
            fence(&mut items, &mut Known::default());
            let fate = match &items[1].fate {
                RouteOutcome::Rejected(faults) if faults[0].code == OTHER_SCALE => "rejected",
                RouteOutcome::Duplicate { .. } => "duplicate",
                RouteOutcome::Superseded => "superseded",
                _ => "other",
            };
            assert_eq!(fate, expected, "{last} {sequence}");
        }
    }
}
