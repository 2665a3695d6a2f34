//! A disaster report, and the parsing of its times and figures.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::{Map, Value};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    deadlines::{self, Level},
    level,
};

/// Reported figures, by indicator code.
pub type Figures = BTreeMap<String, Decimal>;

/// What still counts of a report's earlier versions, after it was entered again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EarlierVersions {
    /// The last figures that the county had verified.
    pub verified_by_county: Option<Figures>,
    /// The last figures that the province had verified.
    pub verified_by_province: Option<Figures>,
    pub first_submitted_at: Option<i64>,
}

/// One disaster report from one division.
#[derive(Debug, Clone, PartialEq)]
pub struct Report {
    pub key: String,
    pub event_no: String,
    pub division: String,
    pub seq: i64,
    pub report_type: String,
    pub hazard: String,
    pub occurred_at: i64,
    pub as_of: i64,
    pub submitted_at: i64,
    pub revision: i64,
    pub status: String,
    /// Reported values by indicator code. A missing indicator is unknown, not zero.
    pub indicators: BTreeMap<String, Decimal>,
    /// The figures last submitted to the ministry, if the report has been resubmitted since.
    pub sent: Option<BTreeMap<String, Decimal>>,
    pub earlier: EarlierVersions,
    /// True if the report has a narrative that explains its figures.
    pub explained: bool,
    /// Population of the reporting area, or 0 if unknown.
    pub population: i64,
    pub county_at: i64,
    pub pref_at: i64,
    pub reason: String,
}

impl Report {
    /// Returns the administrative level whose deadline applies to this disaster report: the prefecture for a prefecture's own
    /// report, otherwise the county.
    pub(super) fn deadline_level(&self) -> Level {
        if level(&self.division) == 2 { Level::Prefecture } else { Level::County }
    }

    /// Returns the seconds by which the report was first submitted after its deadline, or 0 if it was on time. `report.vrl` of the
    /// adapter `disaster-report` has the same rule.
    pub fn seconds_late(&self) -> i64 {
        let due_at = |level: Level, since: i64| deadlines::due(&self.report_type, level, self.as_of, since);
        let county = due_at(Level::County, if self.report_type == "FINAL" { self.as_of } else { self.occurred_at });
        let due = match self.deadline_level() {
            // We do not know when the prefecture got its counties' reports, so assume that they used all their time.
            Level::Prefecture => county.and_then(|since| due_at(Level::Prefecture, since)),
            _ => county,
        };
        deadlines::seconds_late(
            due,
            self.earlier.first_submitted_at.map_or(self.submitted_at, |first| first.min(self.submitted_at)),
        )
    }

    /// Returns whether no office above the reporting division has approved this disaster report yet, so that its plausibility
    /// warnings are still open. A county's own report starts as `COUNTY_CHECKED` and a prefecture's as `PREF_CHECKED`, and
    /// neither counts as an approval.
    pub fn is_unchecked(&self) -> bool {
        matches!((self.status.as_str(), level(&self.division)), ("ENTERED", _) | ("COUNTY_CHECKED", 3) | ("PREF_CHECKED", 2))
    }

    /// Returns whether the report brings figures of its own. A "no change" (`ZERO`) report does so only if it has non-zero
    /// values that differ from `previous`.
    pub(super) fn has_new_figures(&self, previous: &Figures) -> bool {
        self.report_type != "ZERO"
            || self.indicators.iter().any(|(code, value)| !value.is_zero() && previous.get(code) != Some(value))
    }

    /// Returns the division's disaster figures after this report. They replace the `previous` figures, except that a "no
    /// change" (`ZERO`) report keeps those that it omits or gives as zero.
    pub(super) fn apply_to_figures(&self, previous: &Figures) -> Figures {
        let mut figures = self.indicators.clone();
        if self.report_type == "ZERO" {
            // Some senders write zeros for "no change". Those zeros do not replace earlier figures.
            let is_unchanged = |code: &String| self.indicators.get(code).is_none_or(Decimal::is_zero);
            figures.extend(previous.iter().filter(|(code, _)| is_unchanged(code)).map(|(code, value)| (code.clone(), *value)));
        }
        figures
    }
}

/// Parses an RFC 3339 time into Unix milliseconds. Returns 0 for invalid input, which schema validation has already rejected.
pub(super) fn millis(text: &str) -> i64 {
    OffsetDateTime::parse(text, &Rfc3339).map_or(0, |moment| moment.unix_timestamp() * 1000)
}

/// Parses a disaster report's stored JSON figures into exact decimals by indicator code. Counts are JSON numbers, while areas
/// and losses are strings.
///
/// The schema has no upper limit for counts. They are capped at `i64::MAX`, as in every view, so that sums and shares cannot
/// overflow. A capped count is still absurd, so the plausibility checks flag it.
pub(super) fn indicators(text: &str) -> BTreeMap<String, Decimal> {
    let stated: Map<String, Value> = serde_json::from_str(text).unwrap_or_default();
    let number = |value: &Value| match value {
        Value::String(text) => text.parse::<Decimal>().ok(),
        Value::Number(count) => Some(count.to_string().parse::<Decimal>().unwrap_or(Decimal::MAX)),
        _ => None,
    };
    stated.iter().filter_map(|(code, value)| Some((code.clone(), number(value)?.min(Decimal::from(i64::MAX))))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The schema accepts `7e28` as an integer, but sums and shares of it would overflow a decimal.
    #[test]
    fn caps_counts_so_that_sums_cannot_overflow() {
        let read = indicators(r#"{"A02": 7e28, "A03": 2, "A04": 1e40, "D01": "12.50"}"#);
        let max = Decimal::from(i64::MAX);
        assert_eq!(read.into_values().collect::<Vec<_>>(), [max, Decimal::TWO, max, Decimal::new(1_250, 2)]);
    }
}
