//! Reporting to the ministry: an office's verified figures, compared with the figures already submitted. Normally the
//! province reports. A county reports directly once it has ten dead and missing.

use std::collections::BTreeSet;

use super::{
    Report, level,
    report::Figures,
    report_actions::{self, ReportAction},
    stem,
    view::{View, roll_up},
};

pub use super::repository::{MinistrySubmission, sent};

/// The report states that count as verified by a county (and, in `BY_PROVINCE`, by the province).
const BY_COUNTY: [&str; 4] = ["COUNTY_CHECKED", "PREF_CHECKED", "PROV_CHECKED", "REPORTED"];
const BY_PROVINCE: [&str; 2] = ["PROV_CHECKED", "REPORTED"];

/// An office's overview of what it has submitted and can submit to the ministry for one disaster.
pub struct MinistryOverview<'a> {
    /// The verified figures, which the ministry will have after the next submission. A report that was entered again counts with
    /// its last verified figures until the new ones are verified.
    pub verified: View,
    /// The figures that the ministry has now.
    pub reported: View,
    /// Reports that can be sent now.
    pub ready: Vec<&'a Report>,
    /// Areas that the verified figures do not fully cover, each with its newest report if it has one.
    pub left_out: Vec<(String, Option<&'a Report>)>,
    /// Keys of reports that would not count even if approved, because they are excluded or future-dated.
    pub uncounted: BTreeSet<&'a str>,
    /// Whether this office reports to the ministry at all.
    pub may_report: bool,
}

/// Compares the verified figures of a disaster with those already submitted to the ministry, as of `at` (Unix milliseconds),
/// and lists the reports that the office with the division code `office` can submit.
pub fn ministry_overview<'a>(event_no: &str, reports: &'a [Report], office: &str, at: i64) -> MinistryOverview<'a> {
    let province = level(office) == 1;
    let states = if province { &BY_PROVINCE[..] } else { &BY_COUNTY[..] };
    let all = roll_up(event_no, reports, office, at);
    // Decide exclusion over all reports. A report is out of order whether or not its predecessor is verified.
    let excluded: BTreeSet<&str> = all.places.refused.iter().map(|excluded| excluded.report.as_str()).collect();
    let counts = |report: &Report| report.as_of <= at && !excluded.contains(report.key.as_str());
    let is_verified = |report: &Report| states.contains(&report.status.as_str()) && counts(report);
    let last_verified = |report: &Report| {
        let figures = if province { &report.earlier.verified_by_province } else { &report.earlier.verified_by_county };
        figures.clone().filter(|_| counts(report))
    };
    let may_report = province || all.direct.iter().any(|county| county.county == office);
    let sendable = |report: &&Report| counts(report) && report_actions::may_act(report, ReportAction::Report, office);
    let is_unverified = |report: &&Report| report.division.starts_with(stem(office)) && !is_verified(report);
    let mut left_out: Vec<(String, Option<&Report>)> = newest(reports, is_verified)
        .into_iter()
        .filter(is_unverified)
        .map(|report| (report.division.clone(), Some(report)))
        .collect();
    left_out.extend(all.places.silent.iter().map(|area| (area.clone(), None)));
    // A township whose only report does not count is also silent. List it once, with that report.
    let mut named = BTreeSet::new();
    left_out.retain(|(area, _)| named.insert(area.clone()));
    // List first the areas that have a report that the office can act on.
    left_out.sort_by(|one, other| (one.1.is_none(), &one.0).cmp(&(other.1.is_none(), &other.0)));
    MinistryOverview {
        ready: if may_report { reports.iter().filter(sendable).collect() } else { Vec::new() },
        reported: roll_up(
            event_no,
            &with_figures(reports, |report| report.status == "REPORTED", |report| report.sent.clone()),
            office,
            at,
        ),
        verified: roll_up(event_no, &with_figures(reports, is_verified, last_verified), office, at),
        uncounted: reports.iter().filter(|report| !counts(report)).map(|report| report.key.as_str()).collect(),
        left_out,
        may_report,
    }
}

/// Returns a copy of the reports in which those that are not `is_current` have their `earlier` figures. A report without any gets
/// the status `RETURNED`, so that it adds nothing to the totals but leaves no gap in its division's numbering.
fn with_figures(
    reports: &[Report],
    is_current: impl Fn(&Report) -> bool,
    earlier: impl Fn(&Report) -> Option<Figures>,
) -> Vec<Report> {
    let one = |report: &Report| match earlier(report) {
        _ if is_current(report) => report.clone(),
        Some(indicators) => Report { status: "REPORTED".to_owned(), indicators, ..report.clone() },
        None => Report { status: "RETURNED".to_owned(), ..report.clone() },
    };
    reports.iter().map(one).collect()
}

/// Returns the last disaster report of each division, from reports sorted by division and report number. If a "no change"
/// (`ZERO`) report follows a report with figures that fails `is_verified`, that earlier report is returned instead.
fn newest(reports: &[Report], is_verified: impl Fn(&Report) -> bool) -> Vec<&Report> {
    let mut last: Vec<&Report> = Vec::new();
    for report in reports {
        match last.last_mut() {
            Some(previous) if previous.division == report.division => {
                let is_unverified = previous.report_type != "ZERO" && !is_verified(previous);
                let is_later = previous.event_no == report.event_no || previous.as_of <= report.as_of;
                if is_later && !(is_unverified && report.report_type == "ZERO") {
                    *previous = report;
                }
            }
            _ => last.push(report),
        }
    }
    last
}
