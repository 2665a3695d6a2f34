//! The SQL of disaster reporting: reports, their action journal and person lists, merged events, other agencies' figures and
//! village populations.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};

use super::report::{EarlierVersions, Report, indicators, millis};
use db::{Error, Row, Store, Tx};
use model::{clock, event::Event, schema::integer};

/// The columns of a [`Report`].
const COLUMNS: &str = "report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, submitted_at, revision + again, \
     status, indicators, county_at, pref_at, reason, explained, sent, county_figures, province_figures, first_submitted_at";

/// Inserts or updates reports. Changed figures count as a new revision even with the same sequence, because an officer
/// decides on the revision that they saw. The `revision` column holds the sequence, to which the next event is compared, and
/// `again` counts the changes that kept it.
const UPSERT: &str = "INSERT INTO disaster_report (report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, \
     submitted_at, revision, status, indicators, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
     SELECT value ->> 0, value ->> 1, value ->> 2, CAST(value ->> 3 AS BIGINT), value ->> 4, value ->> 5, \
     CAST(value ->> 6 AS BIGINT), CAST(value ->> 7 AS BIGINT), CAST(value ->> 8 AS BIGINT), CAST(value ->> 9 AS BIGINT), \
     value ->> 10, value ->> 11, value ->> 12, CAST(value ->> 13 AS BIGINT), CAST(value ->> 14 AS BIGINT), 0, 0, 0, '' FROM {rows} WHERE true \
     ON CONFLICT (report_key) DO UPDATE SET event_no = excluded.event_no, division = excluded.division, seq = excluded.seq, \
     sent = CASE disaster_report.status WHEN 'REPORTED' THEN disaster_report.indicators ELSE disaster_report.sent END, \
    county_figures = CASE WHEN disaster_report.status IN ('COUNTY_CHECKED', 'PREF_CHECKED', 'PROV_CHECKED', 'REPORTED') \
    THEN disaster_report.indicators ELSE disaster_report.county_figures END, \
    province_figures = CASE WHEN disaster_report.status IN ('PROV_CHECKED', 'REPORTED') \
    THEN disaster_report.indicators ELSE disaster_report.province_figures END, \
    first_submitted_at = CASE disaster_report.first_submitted_at WHEN 0 THEN disaster_report.submitted_at \
    ELSE disaster_report.first_submitted_at END, \
     report_type = excluded.report_type, hazard = excluded.hazard, \
     occurred_at = excluded.occurred_at, as_of = excluded.as_of, submitted_at = excluded.submitted_at, \
     again = disaster_report.again + CASE WHEN excluded.revision = disaster_report.revision THEN 1 ELSE 0 END, \
     revision = excluded.revision, status = excluded.status, indicators = excluded.indicators, event_id = excluded.event_id, \
     stored_at = excluded.stored_at, explained = excluded.explained, county_at = 0, pref_at = 0, prov_at = 0, reason = '' \
     WHERE excluded.revision >= disaster_report.revision AND excluded.event_id <> disaster_report.event_id";

/// Groups by division first, in index order, so that each prefix is compared once per division and not once per report.
const EVENTS: &str = "WITH stems AS MATERIALIZED (SELECT value ->> 0 AS stem FROM {rows}), \
     places AS (SELECT event_no, division, MIN(hazard) AS hazard, COUNT(*) AS reports, MAX(as_of) AS as_of \
     FROM disaster_report GROUP BY event_no, division) \
     SELECT p.event_no, MIN(p.hazard), CAST(SUM(p.reports) AS BIGINT), COUNT(*), MAX(p.as_of), \
     COALESCE((SELECT m.into_event FROM disaster_merge m WHERE m.event_no = p.event_no), '') FROM places p \
     WHERE EXISTS (SELECT 1 FROM stems WHERE substr(p.division, 1, length(stem)) = stem) GROUP BY p.event_no ORDER BY 5 DESC, 1";

/// Copies a merge that is ending into the action journal, under the event number. It explains the totals reported while the
/// merge was active.
const FORMER_MERGE: &str = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) \
     SELECT event_no, 0, 'merge', '', into_event || ' ' || reason, at, 0 FROM disaster_merge WHERE event_no = $1";

const MERGE_TARGET: &str = "SELECT into_event FROM disaster_merge WHERE event_no = $1";

fn report_row(event: &Event) -> Value {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let indicators = record.get("indicators").cloned().unwrap_or_else(|| Value::Object(Map::new()));
    json!([
        text("report_key"),
        text("event_no"),
        text("division_code"),
        integer(&record["seq"]).unwrap_or(0),
        text("report_type"),
        text("hazard"),
        millis(text("occurred_at")),
        millis(text("as_of")),
        millis(text("submitted_at")),
        event.sequence,
        text("status"),
        indicators.to_string(),
        event.id.as_str(),
        clock::millis(),
        i64::from(!text("narrative").trim().is_empty())
    ])
}

fn report(row: &Row) -> Report {
    let figures = |column| Some(row.str(column)).filter(|text| !text.is_empty()).map(indicators);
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
        sent: figures(16),
        earlier: EarlierVersions {
            verified_by_county: figures(17),
            verified_by_province: figures(18),
            first_submitted_at: Some(row.int(19)).filter(|at| *at > 0),
        },
        county_at: row.int(12),
        pref_at: row.int(13),
        reason: row.text(14),
        explained: row.int(15) != 0,
        population: 0,
    }
}

/// Inserts or updates the disaster reports in these events, ignoring stale versions. An update resets the report's approvals.
/// Each report key may occur only once in `events`.
pub(super) async fn upsert_reports(tx: &mut Tx, events: &[&Event]) -> Result<(), Error> {
    let rows: Vec<Value> = events.iter().copied().map(report_row).collect();
    tx.execute(UPSERT, &[Value::Array(rows).to_string().into()]).await?;
    Ok(())
}

/// Deletes reports by key.
pub(super) async fn delete_reports(tx: &mut Tx, keys: &[&str]) -> Result<(), Error> {
    let rows: Vec<Value> = keys.iter().map(|key| json!([key])).collect();
    let sql = "DELETE FROM disaster_report WHERE report_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Value::Array(rows).to_string().into()]).await?;
    Ok(())
}

/// Loads the reports of the disaster `event_no`, and of the disasters merged into it, from divisions whose code starts with
/// `prefix`. The `population` field is left at 0.
pub(super) async fn reports(store: &Store, event_no: &str, prefix: &str) -> Result<Vec<Report>, Error> {
    // Use one `IN` list, because with `OR` PostgreSQL scans the reports of all disasters. Use a range, because each of
    // hundreds of reports submitted together queries for its own division.
    let sql = format!(
        "SELECT {COLUMNS} FROM disaster_report WHERE division BETWEEN $2 AND $2 || '999999999999' AND event_no IN \
         (SELECT CAST($1 AS TEXT) UNION SELECT event_no FROM disaster_merge WHERE into_event = $1) ORDER BY division, event_no, seq"
    );
    Ok(store.read(&sql, &[event_no.into(), prefix.into()]).await?.iter().map(report).collect())
}

/// Loads a report by key.
pub(super) async fn find_report(tx: &mut Tx, key: &str) -> Result<Option<Report>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM disaster_report WHERE report_key = $1");
    Ok(tx.read(&sql, &[key.into()]).await?.first().map(report))
}

/// Sets a disaster report's status to `to` with the office's `reason`, and stores `at` as the approval time if `to` is an
/// approval. Returns `false` if its revision or status has changed since it was loaded.
pub(super) async fn set_status(tx: &mut Tx, report: &Report, to: &str, reason: &str, at: i64) -> Result<bool, Error> {
    let sql = "UPDATE disaster_report SET status = $2, reason = $3, \
               county_at = CASE WHEN $2 = 'COUNTY_CHECKED' THEN $4 ELSE county_at END, \
               pref_at = CASE WHEN $2 = 'PREF_CHECKED' THEN $4 ELSE pref_at END, \
               prov_at = CASE WHEN $2 = 'PROV_CHECKED' THEN $4 ELSE prov_at END WHERE report_key = $1 AND revision + again = $5 AND status = $6";
    let args =
        [report.key.as_str().into(), to.into(), reason.into(), at.into(), report.revision.into(), report.status.as_str().into()];
    Ok(tx.execute(sql, &args).await? > 0)
}

/// A disaster with the number of its reports and reporting divisions, and the time of its newest figures.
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

/// Summarizes the disasters reported by divisions whose code starts with one of `prefixes`, most recently updated first.
pub(super) async fn events(store: &Store, prefixes: &[&str]) -> Result<Vec<EventSummary>, Error> {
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

/// An office's step, as recorded in the action journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedStep {
    /// `check`, `return` or `report`.
    pub act: String,
    pub office: String,
    /// Empty if the step came from a command that wrote no ledger entry.
    pub officer: String,
    pub reason: String,
    pub at: i64,
    /// Seconds past the office's deadline.
    pub late: i64,
}

/// Appends an office's action (approve, return or submit) to the action history of a disaster report.
pub(super) async fn insert_step(tx: &mut Tx, report: &Report, step: RecordedStep) -> Result<(), Error> {
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late, officer) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8)";
    let args = [
        report.key.as_str().into(),
        report.revision.into(),
        step.act.into(),
        step.office.into(),
        step.reason.into(),
        step.at.into(),
        step.late.into(),
        step.officer.into(),
    ];
    tx.execute(sql, &args).await?;
    Ok(())
}

/// Lists the approvals, returns and submissions of the disaster report with this key, newest first.
///
/// # Errors
/// The database failed.
pub async fn taken(store: &Store, key: &str) -> Result<Vec<RecordedStep>, Error> {
    // Backdated steps may share a timestamp. To break ties: a higher office has a lower code, and each office approves before
    // it submits or returns.
    let sql = "SELECT act, office, reason, at, late, officer FROM disaster_act WHERE report_key = $1 AND act <> 'read-ledger' \
               ORDER BY at DESC, revision DESC, office, act DESC";
    let rows = store.read(sql, &[key.into()]).await?;
    let taken = |row: &Row| {
        let [act, office, reason, officer] = [0, 1, 2, 5].map(|column| row.text(column));
        RecordedStep { act, office, officer, reason, at: row.int(3), late: row.int(4) }
    };
    Ok(rows.iter().map(taken).collect())
}

/// One submission of reports to the ministry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MinistrySubmission {
    pub at: i64,
    pub office: String,
    /// Empty if the submission came from a command that wrote no ledger entry.
    pub officer: String,
    pub reason: String,
    pub reports: i64,
    /// Number of these reports that have been revised since and must be submitted again.
    pub corrected: i64,
    /// The largest delay past the office's deadline, in seconds.
    pub late: i64,
}

/// Lists the submissions to the ministry for a disaster and the disasters merged into it, newest first. Counts only reports
/// from divisions whose code starts with `prefix`.
///
/// # Errors
/// The database failed.
pub async fn sent(store: &Store, event_no: &str, prefix: &str) -> Result<Vec<MinistrySubmission>, Error> {
    let sql = "SELECT a.at, a.office, a.officer, a.reason, COUNT(*), \
               CAST(SUM(CASE WHEN r.revision + r.again <> a.revision THEN 1 ELSE 0 END) AS BIGINT), MAX(a.late) \
               FROM disaster_report r JOIN disaster_act a ON a.report_key = r.report_key \
               WHERE a.act = 'report' AND substr(r.division, 1, length($2)) = $2 AND r.event_no IN \
               (SELECT CAST($1 AS TEXT) UNION SELECT event_no FROM disaster_merge WHERE into_event = $1) \
               GROUP BY a.at, a.office, a.officer, a.reason ORDER BY a.at DESC, a.office, a.officer, a.reason";
    let sent = |row: &Row| {
        let [office, officer, reason] = [1, 2, 3].map(|column| row.text(column));
        MinistrySubmission {
            at: row.int(0),
            office,
            officer,
            reason,
            reports: row.int(4),
            corrected: row.int(5),
            late: row.int(6),
        }
    };
    Ok(store.read(sql, &[event_no.into(), prefix.into()]).await?.iter().map(sent).collect())
}

/// Returns the event number of the disaster that `event_no` is merged into, or `None` if it is not merged.
pub(super) async fn merge_target(store: &Store, event_no: &str) -> Result<Option<String>, Error> {
    Ok(store.read(MERGE_TARGET, &[event_no.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns the disaster that `event_no` is merged into, if any, like [`merge_target`] but inside a transaction.
pub(super) async fn merge_target_in(tx: &mut Tx, event_no: &str) -> Result<Option<String>, Error> {
    Ok(tx.read(MERGE_TARGET, &[event_no.into()]).await?.first().map(|row| row.text(0)))
}

/// The counts that decide whether one event can be merged into another.
#[derive(Default)]
pub(super) struct MergeCounts {
    pub reports: i64,
    /// Existing merges that would form a chain with the new merge.
    pub chained: i64,
    pub target_reports: i64,
}

/// Counts the reports of the disasters `from` and `into`. Also counts the existing merges that merging `from` into `into` would
/// turn into a chain: those of other disasters into `from`, and of `into` into another disaster.
pub(super) async fn merge_counts(tx: &mut Tx, from: &str, into: &str) -> Result<MergeCounts, Error> {
    let sql = "SELECT (SELECT COUNT(*) FROM disaster_report WHERE event_no = $1), \
               (SELECT COUNT(*) FROM disaster_merge WHERE event_no = $2 OR into_event = $1), \
               (SELECT COUNT(*) FROM disaster_report WHERE event_no = $2)";
    let rows = tx.read(sql, &[from.into(), into.into()]).await?;
    Ok(rows
        .first()
        .map(|row| MergeCounts { reports: row.int(0), chained: row.int(1), target_reports: row.int(2) })
        .unwrap_or_default())
}

/// Stores that the disaster with the event number `from` is merged into `into`. An earlier merge of `from` moves to the action
/// history.
pub(super) async fn save_merge(tx: &mut Tx, from: &str, into: &str, reason: &str) -> Result<(), Error> {
    tx.execute(FORMER_MERGE, &[from.into()]).await?;
    let sql = "INSERT INTO disaster_merge (event_no, into_event, reason, at) VALUES ($1, $2, $3, $4) \
               ON CONFLICT (event_no) DO UPDATE SET into_event = excluded.into_event, reason = excluded.reason, at = excluded.at";
    tx.execute(sql, &[from.into(), into.into(), reason.into(), clock::millis().into()]).await?;
    Ok(())
}

/// Undoes the merge of the disaster `event_no` into another, and writes both the merge and its end to the action history.
pub(super) async fn end_merge(tx: &mut Tx, event_no: &str, reason: &str) -> Result<(), Error> {
    tx.execute(FORMER_MERGE, &[event_no.into()]).await?;
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) VALUES ($1, 0, 'separate', '', $2, $3, 0)";
    tx.execute(sql, &[event_no.into(), reason.into(), clock::millis().into()]).await?;
    tx.execute("DELETE FROM disaster_merge WHERE event_no = $1", &[event_no.into()]).await?;
    Ok(())
}

/// A person list to store.
pub(super) struct NewPersonList<'a> {
    pub report: &'a str,
    pub kind: &'a str,
    pub entries: usize,
    /// The encrypted persons.
    pub body: String,
}

/// A stored person list of a report.
pub(super) struct StoredPersonList {
    pub kind: String,
    pub entries: i64,
    /// The encrypted persons.
    pub body: String,
}

/// Deletes all person lists, such as the dead and missing, of the disaster reports with these keys.
pub(super) async fn delete_person_lists(tx: &mut Tx, reports: &[&str]) -> Result<(), Error> {
    let ids: Vec<Value> = reports.iter().map(|report| json!([report])).collect();
    let sql = "DELETE FROM disaster_ledger WHERE report_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Value::Array(ids).to_string().into()]).await?;
    Ok(())
}

/// Inserts the encrypted person lists, such as the dead and missing, of disaster reports.
pub(super) async fn insert_person_lists(tx: &mut Tx, lists: &[NewPersonList<'_>]) -> Result<(), Error> {
    let rows: Vec<_> = lists.iter().map(|list| (list.report, list.kind, list.entries, &list.body)).collect();
    let sql = "INSERT INTO disaster_ledger (report_key, kind, entries, body) \
               SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows}";
    tx.execute(sql, &[json!(rows).to_string().into()]).await?;
    Ok(())
}

/// Loads the encrypted person lists, such as the dead and missing, of the disaster report with this key, ordered by kind.
pub(super) async fn person_lists(store: &Store, report: &str) -> Result<Vec<StoredPersonList>, Error> {
    let sql = "SELECT kind, entries, body FROM disaster_ledger WHERE report_key = $1 ORDER BY kind";
    let rows = store.read(sql, &[report.into()]).await?;
    Ok(rows.iter().map(|row| StoredPersonList { kind: row.text(0), entries: row.int(1), body: row.text(2) }).collect())
}

/// Logs in a disaster report's action history that its person lists were read with unmasked names and ID numbers, and why.
pub(super) async fn record_unmasked_read(store: &Store, report: &str, reason: &str) -> Result<(), Error> {
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) VALUES ($1, 0, 'read-ledger', '', $2, $3, 0)";
    store.write(sql, &[report.into(), reason.into(), clock::millis().into()]).await?;
    Ok(())
}

/// The figures that an agency published for one point in time.
pub(super) struct StoredFigures {
    pub source: String,
    pub as_of: i64,
    /// A JSON object of values by indicator code.
    pub figures: String,
}

/// Stores the figures that another agency published about a disaster, replacing any with the same agency and time.
pub(super) async fn save_figures(tx: &mut Tx, event_no: &str, one: StoredFigures) -> Result<(), Error> {
    let sql = "INSERT INTO disaster_figure (event_no, source, as_of, figures, at) VALUES ($1, $2, $3, $4, $5) \
               ON CONFLICT (event_no, source, as_of) DO UPDATE SET figures = excluded.figures, at = excluded.at";
    tx.execute(sql, &[event_no.into(), one.source.into(), one.as_of.into(), one.figures.into(), clock::millis().into()]).await?;
    Ok(())
}

/// Deletes the figures that the agency `source` published about a disaster for the time `as_of` (Unix milliseconds), and
/// returns the number of deleted entries.
pub(super) async fn delete_figures(tx: &mut Tx, event_no: &str, source: &str, as_of: i64) -> Result<u64, Error> {
    let sql = "DELETE FROM disaster_figure WHERE event_no = $1 AND source = $2 AND as_of = $3";
    tx.execute(sql, &[event_no.into(), source.into(), as_of.into()]).await
}

/// Loads the figures that other agencies published up to `at` (Unix milliseconds) for a disaster and the disasters merged into
/// it, ordered by time and agency.
pub(super) async fn figures(store: &Store, event_no: &str, at: i64) -> Result<Vec<StoredFigures>, Error> {
    let sql = "SELECT source, as_of, figures FROM disaster_figure WHERE as_of <= $2 AND event_no IN \
               (SELECT CAST($1 AS TEXT) UNION SELECT event_no FROM disaster_merge WHERE into_event = $1) ORDER BY as_of, source, event_no";
    let rows = store.read(sql, &[event_no.into(), at.into()]).await?;
    Ok(rows.iter().map(|row| StoredFigures { source: row.text(0), as_of: row.int(1), figures: row.text(2) }).collect())
}

/// The population of a community or village.
pub(super) struct UnitPopulation<'a> {
    pub unit: &'a str,
    pub township: String,
    pub people: i64,
}

/// The known communities and villages of a township, with their total population.
pub(super) struct TownshipPopulation {
    pub township: String,
    pub units: i64,
    pub people: i64,
}

/// Inserts or updates the populations of communities and villages. Each may occur only once in `units`.
pub(super) async fn save_populations(tx: &mut Tx, units: &[UnitPopulation<'_>]) -> Result<(), Error> {
    let rows: Vec<Value> = units.iter().map(|one| json!([one.unit, one.township, one.people])).collect();
    let sql = "INSERT INTO unit_population (unit, township, population) SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT (unit) DO UPDATE SET population = excluded.population";
    tx.execute(sql, &[Value::Array(rows).to_string().into()]).await?;
    Ok(())
}

/// Returns, for each of these townships, the number of its communities and villages with a stored population, and their total
/// population.
pub(super) async fn township_populations(store: &Store, townships: &BTreeSet<&String>) -> Result<Vec<TownshipPopulation>, Error> {
    let sql = "SELECT township, COUNT(*), CAST(SUM(population) AS BIGINT) FROM unit_population \
               WHERE unit <> township AND township IN (SELECT value ->> 0 FROM {rows}) GROUP BY township";
    let rows: Vec<Value> = townships.iter().map(|township| json!([township])).collect();
    let read = store.read(sql, &[Value::Array(rows).to_string().into()]).await?;
    Ok(read.iter().map(|row| TownshipPopulation { township: row.text(0), units: row.int(1), people: row.int(2) }).collect())
}

/// Returns the event IDs of the reports submitted to the ministry about a disaster and those merged into it, from divisions
/// whose code starts with `stem`.
///
/// # Errors
/// The database failed.
pub async fn reported_event_ids(store: &Store, event_no: &str, stem: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT r.event_id FROM disaster_report r \
               WHERE r.status = 'REPORTED' AND substr(r.division, 1, length($2)) = $2 AND r.event_no IN \
               (SELECT CAST($1 AS TEXT) UNION SELECT event_no FROM disaster_merge WHERE into_event = $1)";
    let rows = store.read(sql, &[event_no.into(), stem.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// The number of reports about one disaster that wait for a check.
pub struct UncheckedReports {
    pub event_no: String,
    pub hazard: String,
    pub reports: i64,
}

/// Counts, for each disaster, the reports that await approval in `status`, have figures as of `since` (Unix milliseconds) or
/// later, and come from divisions whose code starts with `stem`.
///
/// # Errors
/// The database failed.
pub async fn unchecked_report_counts(
    store: &Store,
    status: &str,
    since: i64,
    stem: &str,
) -> Result<Vec<UncheckedReports>, Error> {
    let sql = "SELECT event_no, MIN(hazard), COUNT(*) FROM disaster_report \
               WHERE COALESCE(status IN ('ENTERED', 'COUNTY_CHECKED', 'PREF_CHECKED'), FALSE) AND status = $1 AND as_of >= $2 \
               AND substr(division, 1, length($3)) = $3 GROUP BY event_no ORDER BY event_no";
    let rows = store.read(sql, &[status.into(), since.into(), stem.into()]).await?;
    Ok(rows.iter().map(|row| UncheckedReports { event_no: row.text(0), hazard: row.text(1), reports: row.int(2) }).collect())
}

/// The path and division of a report.
pub struct ReportLocation {
    /// The disaster number and the report key, joined by `/`.
    pub path: String,
    pub division: String,
}

/// Returns the path (`<event number>/<report key>`) and division of each disaster report with this key.
///
/// # Errors
/// The database failed.
pub async fn report_locations(store: &Store, report_key: &str) -> Result<Vec<ReportLocation>, Error> {
    let sql = "SELECT event_no || '/' || report_key, division FROM disaster_report WHERE report_key = $1";
    let rows = store.read(sql, &[report_key.into()]).await?;
    Ok(rows.iter().map(|row| ReportLocation { path: row.text(0), division: row.text(1) }).collect())
}

/// Returns the ID of the event with a report's current version.
///
/// # Errors
/// The database failed.
pub async fn event_id_of_report(store: &Store, report_key: &str) -> Result<Option<String>, Error> {
    let rows = store.read("SELECT event_id FROM disaster_report WHERE report_key = $1", &[report_key.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn listing_events_uses_a_covering_index() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let plan = store.read(&format!("EXPLAIN QUERY PLAN {EVENTS}"), &[]).await.unwrap();
        assert!(plan.iter().any(|step| step.str(3).ends_with("COVERING INDEX disaster_report_event")));
    }
}
