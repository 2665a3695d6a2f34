//! Loads disaster reports and events from the database.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::{Map, Value};
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    deadlines::{self, Level},
    level,
    plausibility::Figures,
    population,
};
use db::{Error, Row, Store, Tx};
use model::clock;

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
    /// True if the report has a narrative that explains its figures.
    pub explained: bool,
    /// Population of the reporting area, or 0 if unknown.
    pub population: i64,
    pub county_at: i64,
    pub pref_at: i64,
    pub reason: String,
}

impl Report {
    /// Returns the level whose deadline applies. Townships use the county's deadline.
    pub(super) fn deadline_level(&self) -> Level {
        if level(&self.division) == 2 { Level::Prefecture } else { Level::County }
    }

    /// Returns the seconds by which the report missed its deadline. `report.vrl` of the adapter `disaster-report` has the
    /// same rule.
    pub fn seconds_late(&self) -> i64 {
        let due_at = |level: Level, since: i64| deadlines::due(&self.report_type, level, self.as_of, since);
        let county = due_at(Level::County, if self.report_type == "FINAL" { self.as_of } else { self.occurred_at });
        let due = match self.deadline_level() {
            // We do not know when the prefecture got its counties' reports, so assume that they used all their time.
            Level::Prefecture => county.and_then(|since| due_at(Level::Prefecture, since)),
            _ => county,
        };
        deadlines::seconds_late(due, self.submitted_at)
    }

    /// Returns whether no higher office has approved the report yet, so that its questions are still open. A report that a
    /// county or prefecture enters itself arrives as checked by that office.
    pub fn is_unchecked(&self) -> bool {
        matches!((self.status.as_str(), level(&self.division)), ("ENTERED", _) | ("COUNTY_CHECKED", 3) | ("PREF_CHECKED", 2))
    }

    /// Returns whether the report brings figures of its own. A "no change" (`ZERO`) report does so only if it has non-zero
    /// values that differ from `previous`.
    pub(super) fn has_new_figures(&self, previous: &Figures) -> bool {
        self.report_type != "ZERO"
            || self.indicators.iter().any(|(code, value)| !value.is_zero() && previous.get(code) != Some(value))
    }

    /// Returns the division's figures after applying this report to `previous`.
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

const COLUMNS: &str = "report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, submitted_at, revision + again, \
     status, indicators, county_at, pref_at, reason, explained, sent";

/// Loads the reports of an event, and of the events merged into it, from divisions whose code starts with `prefix`.
///
/// # Errors
/// The database failed.
pub async fn load(store: &Store, event_no: &str, prefix: &str) -> Result<Vec<Report>, Error> {
    // Use one `IN` list, because with `OR` PostgreSQL scans the reports of all disasters. Use a range, because each of
    // hundreds of reports submitted together queries for its own division.
    let sql = format!(
        "SELECT {COLUMNS} FROM disaster_report WHERE division BETWEEN $2 AND $2 || '999999999999' AND event_no IN \
         (SELECT CAST($1 AS TEXT) UNION SELECT event_no FROM disaster_merge WHERE into_event = $1) ORDER BY division, event_no, seq"
    );
    let mut reports: Vec<Report> = store.read(&sql, &[event_no.into(), prefix.into()]).await?.iter().map(read).collect();
    let places = reports.iter().map(|report| &report.division).collect();
    let people = population::township_populations(store, &places).await?;
    for report in &mut reports {
        report.population = people.get(&report.division).copied().unwrap_or(0);
    }
    Ok(reports)
}

/// Returns the event that this event was merged into, or its own number if it is not merged.
///
/// # Errors
/// The database failed.
pub async fn merge_target(store: &Store, event_no: &str) -> Result<String, Error> {
    let into = store.read("SELECT into_event FROM disaster_merge WHERE event_no = $1", &[event_no.into()]).await?;
    Ok(into.first().map_or(event_no, |row| row.str(0)).to_owned())
}

/// Loads a report by key.
pub(super) async fn find(tx: &mut Tx, key: &str) -> Result<Option<Report>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM disaster_report WHERE report_key = $1");
    Ok(tx.read(&sql, &[key.into()]).await?.first().map(read))
}

fn read(row: &Row) -> Report {
    Report {
        key: row.text(0),
        event_no: row.text(1),
        division: row.text(2),
        seq: row.int(3),
        report_type: row.text(4),
        hazard: row.text(5),
        occurred_at: row.int(6),
        as_of: row.int(7),
        submitted_at: row.int(8),
        revision: row.int(9),
        status: row.text(10),
        indicators: indicators(&row.text(11)),
        sent: Some(row.str(16)).filter(|sent| !sent.is_empty()).map(indicators),
        county_at: row.int(12),
        pref_at: row.int(13),
        reason: row.text(14),
        explained: row.int(15) != 0,
        population: 0,
    }
}

/// Parses stored indicators into exact decimals. Counts are JSON numbers, while areas and losses are strings.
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

/// An event with the number of its reports and places, and the time of its newest figures.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct EventSummary {
    pub event_no: String,
    pub hazard: String,
    pub reports: i64,
    pub places: i64,
    pub newest_as_of: String,
    /// The event that this event was merged into, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub merged_into: String,
}

/// Lists all disaster events, most recently updated first.
///
/// # Errors
/// The database failed.
pub async fn events(store: &Store) -> Result<Vec<EventSummary>, Error> {
    events_below(store, &[""]).await
}

/// Groups by division first, in index order, so that each prefix is compared once per division and not once per report.
const EVENTS: &str = "WITH stems AS MATERIALIZED (SELECT value ->> 0 AS stem FROM {rows}), \
     places AS (SELECT event_no, division, MIN(hazard) AS hazard, COUNT(*) AS reports, MAX(as_of) AS as_of \
     FROM disaster_report GROUP BY event_no, division) \
     SELECT p.event_no, MIN(p.hazard), CAST(SUM(p.reports) AS BIGINT), COUNT(*), MAX(p.as_of), \
     COALESCE((SELECT m.into_event FROM disaster_merge m WHERE m.event_no = p.event_no), '') FROM places p \
     WHERE EXISTS (SELECT 1 FROM stems WHERE substr(p.division, 1, length(stem)) = stem) GROUP BY p.event_no ORDER BY 5 DESC, 1";

/// Lists the events reported by divisions whose code starts with one of `prefixes`, most recently updated first.
///
/// # Errors
/// The database failed.
pub async fn events_below(store: &Store, prefixes: &[&str]) -> Result<Vec<EventSummary>, Error> {
    let rows = store.read(EVENTS, &[db::Arg::rows(prefixes)]).await?;
    Ok(rows
        .iter()
        .map(|row| EventSummary {
            event_no: row.text(0),
            hazard: row.text(1),
            reports: row.int(2),
            places: row.int(3),
            newest_as_of: clock::rfc3339_of(row.int(4)),
            merged_into: row.text(5),
        })
        .collect())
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

    #[tokio::test]
    async fn listing_events_uses_a_covering_index() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {EVENTS}"), &[]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("COVERING INDEX disaster_report_event")));
    }
}
