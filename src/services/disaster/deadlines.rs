//! The deadlines by which each administrative level must forward a disaster report.

use time::{Time, macros::time};

use model::clock::{CHINA, DAY_MS};

const MINUTE: i64 = 60_000;
const HOUR: i64 = 60 * MINUTE;
/// Time that each level has to forward an initial report.
const INITIAL: i64 = 2 * HOUR;
/// Hazard code prefix of droughts, which are reported every ten days.
const DROUGHT: &str = "0101";

/// The administrative level that forwards a report to the next level up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    County,
    Prefecture,
    Province,
}

impl Level {
    /// Returns the time of day by which this administrative level must forward a daily disaster report, such as 09:00 for a
    /// county.
    fn daily(self) -> Time {
        match self {
            Self::County => time!(9:00),
            Self::Prefecture => time!(10:00),
            Self::Province => time!(12:00),
        }
    }

    /// Returns the number of days within which this administrative level must forward a disaster's verified figures, such as 5
    /// for a county.
    fn verified(self) -> i64 {
        match self {
            Self::County => 5,
            Self::Prefecture => 3,
            Self::Province => 10,
        }
    }
}

/// Returns the deadline (Unix milliseconds) for an administrative level to forward a disaster report with figures as of
/// `as_of`, or `None` if the report type has no deadline.
///
/// `since` is when the level received the report. For a county, it is the start of the disaster (initial report) or the time of
/// the figures (verified report).
pub fn due(report_type: &str, level: Level, as_of: i64, since: i64) -> Option<i64> {
    match report_type {
        "INITIAL" => Some(since + INITIAL),
        // Every level uses the county's day. Otherwise, for figures as of 9:30, the prefecture's deadline would precede the
        // county's.
        "CONTINUING" | "ZERO" => Some(next(next(as_of, Level::County.daily()) - 1, level.daily())),
        "FINAL" => Some(since + level.verified() * DAY_MS),
        _ => None,
    }
}

/// Returns the seconds by which `done` is after the deadline `due`, both in Unix milliseconds. Returns 0 if it is on time or
/// there is no deadline.
pub fn seconds_late(due: Option<i64>, done: i64) -> i64 {
    due.map_or(0, |due| ((done - due) / 1000).max(0))
}

/// Returns the deadline (Unix milliseconds) for an administrative level's next disaster report after one with figures as of
/// `as_of`. Reports are daily, or every ten days for a drought. Returns `None` after a final report.
pub fn next_due(report_type: &str, level: Level, hazard: &str, as_of: i64) -> Option<i64> {
    let days = if hazard.starts_with(DROUGHT) { 9 } else { 0 };
    // 24:00 is the last moment of the day. Some senders write it as 23:59.
    let end = next(as_of + MINUTE, Time::MIDNIGHT);
    (report_type != "FINAL").then(|| next(end, level.daily()) + days * DAY_MS)
}

/// Returns the end of the day, in China time, that contains `at`. Midnight belongs to the preceding day.
pub(super) fn end_of_day(at: i64) -> i64 {
    next(at - 1, Time::MIDNIGHT)
}

/// Returns the first instant after `after` at which the time of day in China is `clock`, in Unix milliseconds. Uses plain
/// arithmetic, because the calendar ends at 9999-12-31.
fn next(after: i64, clock: Time) -> i64 {
    let first = ((clock - Time::MIDNIGHT).whole_seconds() - i64::from(CHINA.whole_seconds())) * 1000;
    after + DAY_MS - (after - first).rem_euclid(DAY_MS)
}

#[cfg(test)]
mod tests {
    use time::{OffsetDateTime, macros::datetime};

    use super::*;

    fn at(moment: OffsetDateTime) -> i64 {
        moment.unix_timestamp() * 1000
    }

    #[test]
    fn computes_the_deadline_of_each_level_and_report_type() {
        let began = at(datetime!(2017-07-13 18:00 +8));
        assert_eq!(due("INITIAL", Level::County, began + HOUR, began), Some(began + 2 * HOUR));
        let midnight = at(datetime!(2017-07-15 0:00 +8));
        for (level, hour) in [(Level::County, 9), (Level::Prefecture, 10), (Level::Province, 12)] {
            assert_eq!(due("ZERO", level, midnight, 0), Some(midnight + hour * HOUR));
            assert_eq!(seconds_late(due("CONTINUING", level, midnight, 0), midnight + hour * HOUR + 61_000), 61);
        }
        for (level, hour) in [(Level::County, 33), (Level::Prefecture, 34), (Level::Province, 36)] {
            assert_eq!(due("CONTINUING", level, midnight + 9 * HOUR + 30 * MINUTE, 0), Some(midnight + hour * HOUR));
        }
        assert_eq!(due("FINAL", Level::Prefecture, 0, midnight), Some(midnight + 3 * DAY_MS));
        assert_eq!(seconds_late(due("CORRECTION", Level::County, 0, 0), midnight), 0);
    }

    /// The schema allows this date, so it must not break the views or the workflow.
    #[test]
    fn computes_a_deadline_on_the_maximum_date() {
        let last = at(datetime!(9999-12-31 23:00 +8));
        assert_eq!(due("CONTINUING", Level::County, last, 0), Some(last + 10 * HOUR));
    }

    /// Returns whether the next report is overdue.
    fn is_stale(report_type: &str, hazard: &str, as_of: i64, at: i64) -> bool {
        next_due(report_type, Level::County, hazard, as_of).is_some_and(|due| at >= due)
    }

    #[test]
    fn figures_go_stale_when_the_next_daily_report_is_missing() {
        let midnight = at(datetime!(2017-07-15 0:00 +8));
        assert!(!is_stale("CONTINUING", "010200", midnight, midnight + 33 * HOUR - 1));
        assert!(is_stale("CONTINUING", "010200", midnight, midnight + 33 * HOUR));
        assert!(!is_stale("FINAL", "010200", midnight, midnight + 99 * DAY_MS));
        assert!(!is_stale("CONTINUING", "010100", midnight, midnight + 9 * DAY_MS));
        // After an initial report in the evening, the figures up to 24:00 are due by 9:00.
        for evening in [midnight - 5 * HOUR, midnight - 2 * MINUTE] {
            assert!(!is_stale("INITIAL", "010200", evening, midnight + 9 * HOUR - 1));
            assert!(is_stale("INITIAL", "010200", evening, midnight + 9 * HOUR));
        }
        assert!(!is_stale("CONTINUING", "010200", midnight - 1_000, midnight + 33 * HOUR - 1));
    }
}
