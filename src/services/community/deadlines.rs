//! Deadlines of matters: the promised working days from acceptance, extended by suspensions.

use serde::Serialize;
use time::Date;

use model::{
    china::{date, workday},
    clock,
};

/// Days in which a citizen may evaluate the service. After that the score defaults to 5 and is excluded from averages.
pub const EVALUATION_DAYS: i64 = 15;

/// A traffic light for a service request's deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum DeadlineStatus {
    Green,
    /// At least 70 % of the promised working days are used.
    Yellow,
    /// The deadline has passed.
    Red,
}

/// Converts Unix milliseconds to a date in China time.
pub fn day(millis: i64) -> Date {
    clock::second_of(millis).date()
}

/// Parses a stored date. Returns 1970-01-01 if it is empty or invalid.
pub fn day_of(text: &str) -> Date {
    date::cn_date(text).unwrap_or(time::macros::date!(1970 - 01 - 01))
}

/// Returns a service request's warning date and due date: 70 % and 100 % of the `promised` working days after it was accepted.
pub fn warning_and_due_dates(accepted: Date, promised: u32) -> (Date, Date) {
    (workday::add_workdays(accepted, (promised * 7).div_ceil(10)), workday::add_workdays(accepted, promised))
}

/// Counts the working days of a suspension, after `from` and up to and including `to`.
pub fn suspended_workdays(from: Date, to: Date) -> u32 {
    suspended_workdays_excluding(from, to, &[])
}

/// Counts the working days after `from` and up to and including `to`, skipping days within the already `counted` suspensions of
/// the service request, each given as `[from, to]`.
pub(super) fn suspended_workdays_excluding(from: Date, to: Date, counted: &[[Date; 2]]) -> u32 {
    let (mut at, mut count) = (from, 0);
    while let Some(next) = at.next_day().filter(|next| *next <= to) {
        at = next;
        count += u32::from(workday::is_workday(at) && !counted.iter().any(|[from, to]| *from < at && at <= *to));
    }
    count
}

/// Postpones the date `on` by `suspended` working days for a suspension that began on `from`. A date that had already passed is
/// unchanged.
pub fn extend_deadline(on: &str, from: Date, suspended: u32) -> String {
    match date::cn_date(on) {
        Ok(on) if on >= from => clock::iso_date(workday::add_workdays(on, suspended)),
        _ => on.to_owned(),
    }
}

/// Returns a service request's deadline status as of `today`: yellow from the ISO date `yellow_on`, red after `due_on`, and
/// green before the warning date or without a deadline.
pub fn light(yellow_on: &str, due_on: &str, today: Date) -> DeadlineStatus {
    let today = clock::iso_date(today);
    if due_on.is_empty() || today.as_str() < yellow_on {
        DeadlineStatus::Green
    } else if today.as_str() <= due_on {
        DeadlineStatus::Yellow
    } else {
        DeadlineStatus::Red
    }
}

/// Returns the last second of a day as an RFC 3339 time in China.
pub fn end_of(day: &str) -> String {
    format!("{day}T23:59:59+08:00")
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn the_national_day_week_of_2017_does_not_count() {
        // 1 to 8 October were holidays, and Saturday 30 September was a make-up working day.
        let (yellow, due) = warning_and_due_dates(date!(2017 - 09 - 28), 5);
        assert_eq!((yellow, due), (date!(2017 - 10 - 10), date!(2017 - 10 - 11)));
        assert_eq!(warning_and_due_dates(date!(2017 - 07 - 03), 1), (date!(2017 - 07 - 04), date!(2017 - 07 - 04)));
        // Accepted on a Sunday: Monday is the first day.
        assert_eq!(warning_and_due_dates(date!(2017 - 07 - 02), 10), (date!(2017 - 07 - 11), date!(2017 - 07 - 14)));
    }

    #[test]
    fn a_suspension_extends_the_deadline_by_its_workdays() {
        let suspended = suspended_workdays(date!(2017 - 07 - 05), date!(2017 - 07 - 12));
        assert_eq!(suspended, 5);
        assert_eq!(extend_deadline("2017-07-14", date!(2017 - 07 - 05), suspended), "2017-07-21");
        assert_eq!(
            extend_deadline("2017-07-04", date!(2017 - 07 - 05), suspended),
            "2017-07-04",
            "the deadline had already passed"
        );
        assert_eq!(suspended_workdays(date!(2017 - 07 - 05), date!(2017 - 07 - 05)), 0);
        assert_eq!(suspended_workdays(date!(2017 - 09 - 29), date!(2017 - 10 - 09)), 2);
    }

    /// 9999-12-31T23:59:59Z must not panic the worker that handles all requests.
    #[test]
    fn handles_the_maximum_timestamp() {
        assert_eq!(warning_and_due_dates(day(253_402_300_799_000), 5), (Date::MAX, Date::MAX));
    }

    #[test]
    fn status_turns_yellow_and_then_red() {
        let at = |day| light("2017-07-11", "2017-07-14", day);
        assert_eq!(at(date!(2017 - 07 - 10)), DeadlineStatus::Green);
        assert_eq!((at(date!(2017 - 07 - 11)), at(date!(2017 - 07 - 14))), (DeadlineStatus::Yellow, DeadlineStatus::Yellow));
        assert_eq!(at(date!(2017 - 07 - 15)), DeadlineStatus::Red);
        assert_eq!(light("", "", date!(2017 - 07 - 15)), DeadlineStatus::Green);
    }
}
