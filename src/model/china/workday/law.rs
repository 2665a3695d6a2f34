//! The thirteen statutory holidays of the Regulation on Public Holidays for National Annual Festivals and Memorial Days (2024
//! revision). A holiday on a weekend is made up on a workday, by custom the first one after the holiday.

use std::{collections::BTreeSet, sync::LazyLock};

use rustc_hash::FxHashMap;
use time::{Date, Month};

use super::is_weekend;
use crate::china::date::cn_date;

/// The dates of the festivals that follow the lunar or solar calendar, per year.
const FESTIVALS: &str = include_str!("../../../../config/workdays/festivals.csv");

/// The statutory days off, by year.
static DAYS: LazyLock<FxHashMap<i32, BTreeSet<Date>>> = LazyLock::new(|| FESTIVALS.lines().skip(1).filter_map(year).collect());

static NONE: BTreeSet<Date> = BTreeSet::new();

/// Returns the statutory days off of a year. Empty if that year's festival dates are unknown.
pub(super) fn days_off(year: i32) -> &'static BTreeSet<Date> {
    DAYS.get(&year).unwrap_or(&NONE)
}

fn year(line: &str) -> Option<(i32, BTreeSet<Date>)> {
    let (year, festivals) = line.split_once(',')?;
    let year: i32 = year.parse().ok()?;
    let festivals: Vec<Date> = festivals.split(',').filter_map(|day| cn_date(day).ok()).collect();
    let &[spring, tomb, dragon, autumn] = festivals.as_slice() else { return None };
    let day = |month, day| Date::from_calendar_date(year, month, day).ok();
    let run = |first: Date, days: i64| (0..days).map(move |after| first + time::Duration::days(after)).collect::<Vec<_>>();
    let holidays = [
        run(day(Month::January, 1)?, 1),
        // Includes New Year's Eve.
        run(spring.previous_day()?, 4),
        run(tomb, 1),
        run(day(Month::May, 1)?, 2),
        run(dragon, 1),
        run(autumn, 1),
        run(day(Month::October, 1)?, 3),
    ];
    Some((year, with_substitute_days(&holidays)))
}

/// Returns all days of `holidays`, plus one substitute day off for each that falls on a weekend or on another holiday. The
/// substitute is the first free weekday after that holiday ends.
fn with_substitute_days(holidays: &[Vec<Date>]) -> BTreeSet<Date> {
    let mut off: BTreeSet<Date> = holidays.iter().flatten().copied().collect();
    let mut counted = BTreeSet::new();
    for holiday in holidays {
        for day in holiday {
            // Two festivals on one day are two days off.
            let is_first = counted.insert(*day);
            if is_first && !is_weekend(*day) {
                continue;
            }
            let mut after = std::iter::successors(holiday.last().copied(), |day| day.next_day()).skip(1);
            let free = after.find(|day| !is_weekend(*day) && !off.contains(day));
            off.extend(free);
        }
    }
    off
}

#[cfg(test)]
mod tests {
    use time::macros::date;

    use super::*;

    #[test]
    fn thirteen_weekdays_are_off_each_year() {
        for year in 2028..=2060 {
            let days = days_off(year).iter().filter(|day| !is_weekend(**day)).count();
            assert_eq!(days, 13, "{year}");
        }
        assert!(days_off(2100).is_empty());
    }

    #[test]
    fn holiday_on_a_weekend_gets_a_substitute_day() {
        // 1 October 2028 is a Sunday, and the Mid-autumn Festival falls on the 3rd.
        let october: Vec<Date> = days_off(2028).iter().filter(|day| day.month() == Month::October).copied().collect();
        let (first, last) = (date!(2028 - 10 - 01), date!(2028 - 10 - 05));
        assert_eq!((october.first(), october.last(), october.len()), (Some(&first), Some(&last), 5));
    }
}
