//! The reporting status in a roll-up: missing, late, excluded and questioned reports.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde::Serialize;

use errors::Fault;

/// Which areas of a division have reported, and the problems with their reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct ReportingStatus {
    /// Number of townships in the division.
    pub townships: usize,
    /// Number of areas whose figures are included in the totals.
    pub counted: usize,
    /// Townships in affected counties that have no report that counts.
    pub silent: Vec<String>,
    /// Areas whose daily report is overdue. Their last figures are carried forward.
    pub stale: Vec<String>,
    /// Included reports that missed their deadline.
    pub late: Vec<LateReport>,
    /// Returned reports that await resubmission.
    pub returned: Vec<String>,
    /// Reports excluded from the totals, with the reason.
    pub refused: Vec<ExcludedReport>,
    /// Included reports that have open plausibility questions.
    pub asked: Vec<OpenQuestions>,
    /// Counties and prefectures whose own, superseded report has more dead and missing than the areas below them. Shown to
    /// officers only.
    #[serde(skip)]
    pub higher: Vec<CasualtyShortfall>,
    /// Pairs of included townships with the same township digits under a county's old and new code, which may be duplicates.
    /// Shown to officers only.
    #[serde(skip)]
    pub twice: Vec<[String; 2]>,
    /// The deadline of the missing report, for each silent or stale area.
    #[serde(skip)]
    pub due: BTreeMap<String, i64>,
}

/// The dead plus missing that a county or prefecture entered (`typed`), and the lower total of the areas below it (`counted`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CasualtyShortfall {
    pub division: String,
    pub typed: Decimal,
    pub counted: Decimal,
}

/// The plausibility questions about a report that the next office up has not answered yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct OpenQuestions {
    pub report: String,
    pub questions: Vec<Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LateReport {
    pub report: String,
    pub minutes: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ExcludedReport {
    pub report: String,
    pub why: &'static str,
}
