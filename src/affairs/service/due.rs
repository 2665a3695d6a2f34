//! The clock of a matter: promised workdays from acceptance, stopped while it is suspended.

use serde::Serialize;
use time::Date;

use base::{
    clock,
    domain::{date, workday},
};

/// Days in which a citizen may judge the work; then it counts as 5, outside the averages.
pub const EVALUATION_DAYS: i64 = 15;

/// How a matter stands in time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Light {
    Green,
    /// 70 % of the promised workdays are reached.
    Yellow,
    /// The last day is over.
    Red,
}

/// The day, in China, of a time in milliseconds.
pub fn day(millis: i64) -> Date {
    clock::second_of(millis).date()
}

/// A day as the store has it; 1970 for what is none.
pub fn day_of(text: &str) -> Date {
    date::cn_date(text).unwrap_or(time::macros::date!(1970 - 01 - 01))
}

/// The day that turns the light yellow, and the last day.
pub fn days(accepted: Date, promised: u32) -> (Date, Date) {
    (workday::add_workdays(accepted, (promised * 7).div_ceil(10)), workday::add_workdays(accepted, promised))
}

/// Workdays after `from`, `to` included: those on which the clock stood still.
pub fn stood_still(from: Date, to: Date) -> u32 {
    stood_still_beside(from, to, &[])
}

/// The same without the days of pauses that are counted already, each given by its `from` and `to`.
pub(super) fn stood_still_beside(from: Date, to: Date, counted: &[[Date; 2]]) -> u32 {
    let (mut at, mut count) = (from, 0);
    while let Some(next) = at.next_day().filter(|next| *next <= to) {
        at = next;
        count += u32::from(workday::is_workday(at) && !counted.iter().any(|[from, to]| *from < at && at <= *to));
    }
    count
}

/// A day of the clock after a pause: one that was over when the pause began stays.
pub fn later(on: &str, from: Date, still: u32) -> String {
    match date::cn_date(on) {
        Ok(on) if on >= from => clock::iso_date(workday::add_workdays(on, still)),
        _ => on.to_owned(),
    }
}

/// The light on a day.
pub fn light(yellow_on: &str, due_on: &str, today: Date) -> Light {
    let today = clock::iso_date(today);
    if due_on.is_empty() || today.as_str() < yellow_on {
        Light::Green
    } else if today.as_str() <= due_on {
        Light::Yellow
    } else {
        Light::Red
    }
}

/// The end of a day, as records have times.
pub fn end_of(day: &str) -> String {
    format!("{day}T23:59:59+08:00")
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn the_national_day_week_of_2017_does_not_count() {
        // 1 to 8 October off, Saturday 30 September worked for it.
        let (yellow, due) = days(date!(2017 - 09 - 28), 5);
        assert_eq!((yellow, due), (date!(2017 - 10 - 10), date!(2017 - 10 - 11)));
        assert_eq!(days(date!(2017 - 07 - 03), 1), (date!(2017 - 07 - 04), date!(2017 - 07 - 04)));
        // Accepted on a Sunday: Monday is the first day.
        assert_eq!(days(date!(2017 - 07 - 02), 10), (date!(2017 - 07 - 11), date!(2017 - 07 - 14)));
    }

    #[test]
    fn a_pause_moves_the_last_day_by_its_workdays() {
        let still = stood_still(date!(2017 - 07 - 05), date!(2017 - 07 - 12));
        assert_eq!(still, 5);
        assert_eq!(later("2017-07-14", date!(2017 - 07 - 05), still), "2017-07-21");
        assert_eq!(later("2017-07-04", date!(2017 - 07 - 05), still), "2017-07-04", "it was over before");
        assert_eq!(stood_still(date!(2017 - 07 - 05), date!(2017 - 07 - 05)), 0);
        assert_eq!(stood_still(date!(2017 - 09 - 29), date!(2017 - 10 - 09)), 2);
    }

    /// 9999-12-31T23:59:59Z made the loop of all requests panic.
    #[test]
    fn the_last_second_of_all_has_a_day() {
        assert_eq!(days(day(253_402_300_799_000), 5), (Date::MAX, Date::MAX));
    }

    #[test]
    fn lights() {
        let at = |day| light("2017-07-11", "2017-07-14", day);
        assert_eq!(at(date!(2017 - 07 - 10)), Light::Green);
        assert_eq!((at(date!(2017 - 07 - 11)), at(date!(2017 - 07 - 14))), (Light::Yellow, Light::Yellow));
        assert_eq!(at(date!(2017 - 07 - 15)), Light::Red);
        assert_eq!(light("", "", date!(2017 - 07 - 15)), Light::Green);
    }
}
