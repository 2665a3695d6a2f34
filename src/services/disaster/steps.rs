//! The approval workflow for disaster reports: allowed steps, their preconditions and their lateness.

use super::{
    BELOW_THRESHOLD, DIRECT_REPORT_THRESHOLD, ILLEGAL_ACT, NOT_ABOVE, OPEN_QUESTIONS, Report,
    deadlines::{self, Level},
    level, loading, plausibility,
    reporting_status::ReportingStatus,
    selection, stem,
    view::roll_up,
};
use db::Store;
use errors::Fault;
use model::{cases, clock};

/// Tolerated clock skew between senders and offices, in milliseconds.
const SKEW: i64 = 300_000;

/// An action that an office can take on a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReportAction {
    /// Approve the report and forward it one level up.
    Check,
    /// Return the report to the division that entered it.
    Return,
    /// Submit the report to the ministry. A county may do so only at or above the casualty threshold.
    Report,
}

impl ReportAction {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Return => "return",
            Self::Report => "report",
        }
    }
}

/// Returns whether the office with the division code `office` may approve, return or submit (`act`) the disaster report in its
/// current state.
pub fn may_act(report: &Report, act: ReportAction, office: &str) -> bool {
    next_status(report, act, office).is_ok()
}

/// Returns the disaster report's state after the action. Fails if the office with the division code `office` is not responsible
/// now, or the state machine does not allow the transition.
pub(super) fn next_status(report: &Report, act: ReportAction, office: &str) -> Result<&'static str, Fault> {
    let above = report.division.starts_with(stem(office)) && level(office) < 4;
    let to = match (act, level(office)) {
        (ReportAction::Check, 3) => "COUNTY_CHECKED",
        (ReportAction::Check, 2) => "PREF_CHECKED",
        (ReportAction::Check, 1) => "PROV_CHECKED",
        (ReportAction::Return, _) => "RETURNED",
        _ => "REPORTED",
    };
    // A report is held by the level above the level that last approved it.
    let holder = match report.status.as_str() {
        "ENTERED" => 3,
        "COUNTY_CHECKED" => 2,
        _ => 1,
    };
    // The province submits to the ministry, and a county may do so directly. A prefecture only forwards.
    let is_holder = match (act, level(office)) {
        (ReportAction::Report, 2) => false,
        (ReportAction::Report, 3) if report.status == "COUNTY_CHECKED" => true,
        (_, office_level) => office_level == holder,
    };
    if !above || !is_holder {
        let fault = Fault::new(NOT_ABOVE, "this office is not responsible for the report now");
        return Err(fault.expected("the office of the report's area that is one level above the last approval"));
    }
    let verdict = cases::machines().get("disaster").map(|machine| machine.classify(&report.status, to));
    if matches!(verdict, Some(cases::TransitionVerdict::Legal(_))) {
        return Ok(to);
    }
    Err(Fault::new(ILLEGAL_ACT, format!("a report in state {} cannot change to {to}", report.status))
        .hint("docs/disaster.md describes the allowed steps"))
}

/// Checks that `at`, the time of an office's action on a disaster report, is between the time of the report's figures and
/// `now`. It determines this office's lateness and the next office's deadline.
///
/// Earlier actions are not a lower bound, because they may have been done on paper and recorded with the time of data entry.
pub(super) fn validate_step_time(report: &Report, at: i64, now: i64) -> Result<(), Fault> {
    let first = report.as_of.min(report.submitted_at).min(now);
    if (first - SKEW..=now + SKEW).contains(&at) {
        return Ok(());
    }
    let fault = Fault::new(ILLEGAL_ACT, "the time of the step is out of range");
    Err(fault.expected(format!("a time between {} (the time of the report's figures) and now", clock::rfc3339_of(first))))
}

/// Fails if the plausibility checks flag any figure of this disaster report. The county must then return it or approve it with
/// a reason.
pub(super) async fn ensure_no_questions(store: &Store, report: &Report) -> Result<(), Fault> {
    let event = loading::merge_target(store, &report.event_no).await.map_err(|error| error.fault())?;
    let reports = loading::load(store, &event, stem(&report.division)).await.map_err(|error| error.fault())?;
    let questions = plausibility::questions(&reports);
    let Some(first) = questions.get(report.key.as_str()).and_then(|questions| questions.first()) else { return Ok(()) };
    let fault = Fault::new(
        OPEN_QUESTIONS,
        format!("the report has open plausibility questions, starting with {}: {}", first.code, first.message),
    );
    let expected = first.expected.clone().unwrap_or_default();
    Err(fault.expected(expected).hint("return the report, or use --reason to explain why its figures are right"))
}

/// Fails if the report is excluded from the totals. Such a report does not reach the ministry, and marking it as submitted
/// would prevent sending it once it counts.
pub(super) async fn ensure_counted(store: &Store, report: &Report) -> Result<(), Fault> {
    let reports = loading::load(store, &report.event_no, stem(&report.division)).await.map_err(|error| error.fault())?;
    let (now, mut places) = (clock::millis(), ReportingStatus::default());
    selection::newest(&reports.iter().collect::<Vec<_>>(), now, &mut places);
    let refused = places.refused.iter().find(|refused| refused.report == report.key).map(|refused| refused.why);
    let Some(reason) = refused.or_else(|| (report.as_of > now).then_some("its figures are dated in the future")) else {
        return Ok(());
    };
    Err(Fault::new(ILLEGAL_ACT, format!("the report is excluded from the totals: {reason}"))
        .hint("submit it once it is included in the totals"))
}

pub(super) async fn above_threshold(store: &Store, report: &Report, office: &str) -> Result<(), Fault> {
    let event = loading::merge_target(store, &report.event_no).await.map_err(|error| error.fault())?;
    let reports = loading::load(store, &event, stem(office)).await.map_err(|error| error.fault())?;
    // Check the newest figures of all townships, since each has its own time. Also check the current roll-up, so that a
    // mistyped year in one report cannot hide the casualties of others.
    let newest = reports.iter().map(|report| report.as_of).max().unwrap_or(report.as_of);
    let is_above = |at: i64| roll_up(&event, &reports, office, at).direct.iter().any(|county| county.county == office);
    if is_above(clock::millis()) || is_above(newest) {
        return Ok(());
    }
    let fault = Fault::new(BELOW_THRESHOLD, "the county's dead and missing are below the threshold for a direct report");
    Err(fault.expected(format!("{DIRECT_REPORT_THRESHOLD} or more")).hint("the prefecture must approve the report instead"))
}

pub(super) fn lateness(report: &Report, act: ReportAction, office: &str, at: i64) -> i64 {
    // A report entered by a county or prefecture has no approval from below, so the next level received it on submission.
    let received = |checked: i64| if checked > 0 { checked } else { report.submitted_at };
    let (level, since) = match (act, level(office)) {
        (ReportAction::Return, _) => return 0,
        (_, 3) if report.report_type == "FINAL" => (Level::County, report.as_of),
        (_, 3) => (Level::County, report.occurred_at),
        (_, 2) => (Level::Prefecture, received(report.county_at)),
        _ => (Level::Province, received(report.pref_at)),
    };
    deadlines::seconds_late(deadlines::due(&report.report_type, level, report.as_of, since), at)
}
