//! Disaster reporting across four administrative levels: township reports, rolled up for any division at any point in time.
//!
//! Reports are stored in the router's batch transaction ([`store_reports`]), so they are visible as soon as they are routed. The
//! roll-up is a pure function of an event's reports ([`view`]). No totals are stored, so late, duplicate and out-of-order
//! reports are handled correctly.
//!
//! - [`plausibility`] flags implausible figures.
//! - [`report_actions`] and [`ministry_report`] let offices approve, return and submit reports.
//! - [`trend`] computes daily totals.
//! - [`deadlines`] has the deadlines of the statistics rules.
//! - [`agency_figures`] stores other agencies' figures for comparison.
//! - [`person_lists`] stores the encrypted person lists of verified reports.

pub mod agency_figures;
pub mod deadlines;
mod intake;
mod loading;
pub mod ministry_report;
pub mod person_lists;
pub mod plausibility;
mod population;
mod reason;
mod report;
pub mod report_actions;
mod reporting_status;
mod repository;
mod selection;
mod steps;
mod sums;
pub mod trend;
pub mod view;

pub use intake::store_reports;
pub use loading::{events, events_below, load, merge_target};
pub use model::china::division::stem;
pub use report::{EarlierVersions, Report};
pub use repository::{
    ReportLocation, UncheckedReports, event_id_of_report, report_locations, reported_event_ids, unchecked_report_counts,
};

use errors::Code;

/// No disaster report has this key.
pub const NO_REPORT: Code = Code::new(7510);
/// The report's state does not allow this step.
pub const ILLEGAL_ACT: Code = Code::new(7511);
/// Only the office at the next level up may take this step.
pub const NOT_ABOVE: Code = Code::new(7512);
/// A return or a merge needs a reason.
pub const NO_REASON: Code = Code::new(7513);
/// A county may report directly to the ministry only with at least ten dead and missing.
pub const BELOW_THRESHOLD: Code = Code::new(7514);
/// A file of published figures cannot be read.
pub const BAD_FIGURES: Code = Code::new(7515);
/// The disaster has no reports, or its event number is invalid.
pub const NO_EVENT: Code = Code::new(7516);

/// A county approved a report with open plausibility questions without giving an explanation.
pub const OPEN_QUESTIONS: Code = Code::new(7550);

/// Number of dead plus missing at which a county must report directly to the province and the ministry.
pub const DIRECT_REPORT_THRESHOLD: i64 = 10;

/// Returns the administrative level of a division code: 1 province, 2 prefecture, 3 county, 4 township, 5 village.
pub fn level(division: &str) -> u8 {
    let at = |from: usize, to: usize| division.get(from..to).is_some_and(|part| part.bytes().any(|digit| digit != b'0'));
    match (at(2, 4), at(4, 6), at(6, 9), at(9, 12)) {
        (.., true) => 5,
        (_, _, true, _) => 4,
        (_, true, ..) => 3,
        (true, ..) => 2,
        _ => 1,
    }
}

/// Returns a prefix of an administrative division code that is the same for the area's old and new code, if it was renumbered.
fn canonical_prefix(code: &str) -> &str {
    model::china::division::stem_in(code, i32::MAX)
}

/// Returns the code prefix of the county that contains `division`. It is the same for the county's old and new code (see
/// [`canonical_prefix`]).
fn county_of(division: &str) -> &str {
    canonical_prefix(division.get(..6).unwrap_or(division))
}

/// Returns whether `code` is inside `division`. A county matches under both its old and its new code.
fn is_within(code: &str, division: &str) -> bool {
    code.starts_with(stem(division)) || (level(division) == 3 && county_of(code) == canonical_prefix(division))
}

/// Pads a division code with zeros to twelve digits.
pub fn pad_division_code(code: &str) -> String {
    format!("{code:0<12}")
}

#[cfg(test)]
mod tests;
