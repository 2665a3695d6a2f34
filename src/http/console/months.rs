//! Calendar months in China time, written as `yyyy-mm`, for filters.

use std::ops::Range;

use model::clock;

/// The number of months that a filter offers.
const OFFERED: usize = 24;

fn first_day(month: &str) -> Option<time::Date> {
    clock::parse_day(&format!("{month}-01")).filter(|day| of(*day) == month)
}

fn of(day: time::Date) -> String {
    format!("{:04}-{:02}", day.year(), u8::from(day.month()))
}

pub(super) fn current() -> String {
    of(clock::today())
}

/// Returns a month's span in Unix milliseconds, or `None` if the text is not a month.
pub(super) fn range(month: &str) -> Option<Range<i64>> {
    let first = first_day(month)?;
    let start = clock::midnight(first);
    Some(start..start + i64::from(first.month().length(first.year())) * clock::DAY_MS)
}

/// Returns the options of a month filter, newest first. They include `chosen` even if it is older than the others.
pub(super) fn choices(chosen: &str) -> Vec<(String, String)> {
    let days = std::iter::successors(Some(clock::today()), |day| day.replace_day(1).ok()?.previous_day());
    let mut months: Vec<String> = days.take(OFFERED).map(of).collect();
    if first_day(chosen).is_some() && months.iter().all(|month| month != chosen) {
        months.push(chosen.to_owned());
    }
    months.into_iter().map(|month| (month.clone(), month)).collect()
}
