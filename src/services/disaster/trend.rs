//! Daily time series of a division's disaster figures.

use std::collections::BTreeMap;

use rust_decimal::{Decimal, prelude::ToPrimitive};
use serde_json::Value;

use super::{Report, deadlines::end_of_day, sums::indicator_to_json, view};

/// Maximum number of days in a series. For a longer disaster, the most recent days are shown.
const MAX_DAYS: i64 = 31;

/// The totals at the end of a day. For the last day, the totals so far.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DailyTotals {
    /// The midnight that ends the day, in Unix milliseconds.
    pub end: i64,
    sums: BTreeMap<String, Decimal>,
}

/// The value of one indicator on one day.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Point {
    pub end: i64,
    pub value: Value,
    /// The value in thousandths of the indicator's highest daily value.
    pub share: i64,
}

/// Returns the disaster totals at the end of each day for the division code `of`, from the first report to the newest report up
/// to `at` (Unix milliseconds). Covers at most the last `MAX_DAYS` days.
pub fn days(reports: &[Report], of: &str, at: i64) -> Vec<DailyTotals> {
    let times = || reports.iter().map(|report| report.as_of).filter(|as_of| *as_of <= at);
    let (Some(first), Some(last)) = (times().min(), times().max()) else { return Vec::new() };
    let last = end_of_day(last);
    let first = end_of_day(first).max(last - (MAX_DAYS - 1) * model::clock::DAY_MS);
    let ends = (0..MAX_DAYS).map(|day| first + day * model::clock::DAY_MS).take_while(|end| *end <= last);
    ends.map(|end| DailyTotals { end, sums: view::sums_at(reports, of, end.min(at)) }).collect()
}

/// Returns the daily values of the disaster indicator `code`, each with its share of the highest value. Skips days on which it
/// was not reported.
pub fn curve(days: &[DailyTotals], code: &str) -> Vec<Point> {
    let stated = || days.iter().filter_map(|day| Some((day.end, *day.sums.get(code)?)));
    let highest = stated().map(|(_, value)| value).max().unwrap_or_default().max(Decimal::new(1, 2));
    let share = |value: Decimal| (value * Decimal::ONE_THOUSAND / highest).to_i64().unwrap_or_default();
    stated().map(|(end, value)| Point { end, value: indicator_to_json(code, value), share: share(value) }).collect()
}

/// Returns a report's indicators as JSON values for display.
pub fn stated(report: &Report) -> BTreeMap<String, Value> {
    report.indicators.iter().map(|(code, value)| (code.clone(), indicator_to_json(code, *value))).collect()
}
