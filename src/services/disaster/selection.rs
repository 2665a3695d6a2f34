//! Selects the disaster reports that count in a roll-up.
//!
//! Each division contributes its newest report that was not returned. Reports are numbered, and a report after a gap is
//! excluded until the missing reports arrive. A report whose figures predate those of its predecessor is also excluded.
//! Figures entered by a county or prefecture count only until a division below it reports.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::{
    Report, canonical_prefix, is_within, level,
    reporting_status::{ExcludedReport, ReportingStatus},
};
use model::clock;

/// The figures that one division contributes to a roll-up.
#[derive(Debug, Clone)]
pub(super) struct EffectiveFigures<'a> {
    pub(super) report: &'a Report,
    /// The latest report with figures: `report` itself, or the last report before a run of "no change" (`ZERO`) reports.
    pub(super) stated: &'a Report,
    pub(super) figures: BTreeMap<String, Decimal>,
    /// True once the final verified report has arrived, even if it was corrected later. Daily reports are then no longer due.
    pub(super) is_verified: bool,
    /// The division codes under which this area has reported. They may belong to two prefectures.
    codes: BTreeSet<&'a str>,
}

impl EffectiveFigures<'_> {
    /// Returns the number of dead plus missing.
    pub(super) fn dead_and_missing(&self) -> Decimal {
        ["A03", "A04"].iter().filter_map(|code| self.figures.get(*code)).sum()
    }

    /// Combines two sets of figures for one area, which reported under two merged disasters or two division codes. The result
    /// has the newer report, and the figures that were stated most recently. A newer "no change" report in one set therefore
    /// does not discard the figures of the other.
    fn or_newer(self, other: Self) -> Self {
        let time = |report: &Report| (report.as_of, report.submitted_at);
        let stated = |one: &Self| (one.stated.has_new_figures(&BTreeMap::new()), time(one.stated));
        let newer = if time(self.report) < time(other.report) { &other } else { &self };
        let (report, is_verified) = (newer.report, newer.is_verified);
        let codes = &self.codes | &other.codes;
        Self { report, is_verified, codes, ..if stated(&self) < stated(&other) { other } else { self } }
    }
}

/// Returns each division's effective disaster figures as of `at` (Unix milliseconds), keyed by division code. Reports that were
/// returned for correction, follow a gap in the numbering or are out of order are ignored and listed in `places`. An area that
/// reported under two codes or merged disasters appears once.
pub(super) fn newest<'a>(
    reports: &[&'a Report],
    at: i64,
    places: &mut ReportingStatus,
) -> BTreeMap<String, EffectiveFigures<'a>> {
    let mut chains: BTreeMap<(&str, &str), Vec<&'a Report>> = BTreeMap::new();
    for report in reports.iter().copied() {
        chains.entry((report.division.as_str(), report.event_no.as_str())).or_default().push(report);
    }
    let mut newest: BTreeMap<&str, EffectiveFigures<'a>> = BTreeMap::new();
    for ((area, _), mut chain) in chains {
        chain.sort_by_key(|report| report.seq);
        let Some(counted) = last_of(&chain, at, places) else { continue };
        // Count an area once, even if it appears in two merged events or under two codes.
        let counted = match newest.remove(canonical_prefix(area)) {
            Some(known) => known.or_newer(counted),
            None => counted,
        };
        newest.insert(canonical_prefix(area), counted);
    }
    newest.into_values().map(|counted| (counted.report.division.clone(), counted)).collect()
}

/// Applies one division's reports on one disaster in order, and returns the resulting figures as of `at`, or `None` if no
/// report applies. `chain` must be sorted by serial number. Reports that were returned for correction, follow a gap in the
/// numbering or are out of order are skipped and listed in `places`.
fn last_of<'a>(chain: &[&'a Report], at: i64, places: &mut ReportingStatus) -> Option<EffectiveFigures<'a>> {
    let (mut expected, mut newest_as_of, mut counted) = (1, i64::MIN, None::<EffectiveFigures<'a>>);
    // The earliest `as_of` seen so far that is later than `at`.
    let mut ahead = i64::MAX;
    for report in chain.iter().copied() {
        let excluded = |reason| ExcludedReport { report: report.key.clone(), why: reason };
        if report.seq != expected {
            places.refused.push(excluded("an earlier report is missing"));
            continue;
        }
        // Even an invalid report fills its sequence number, so that later reports can count.
        expected += 1;
        if report.as_of > at {
            if report.status != "RETURNED" {
                ahead = ahead.min(report.as_of);
            }
            continue;
        }
        if report.status == "RETURNED" {
            places.returned.push(report.key.clone());
            continue;
        }
        // An out-of-order report is also excluded from roll-ups for earlier times. An earlier report that was still
        // future-dated when this one was sent (a wrong year, say) excludes nothing. The submission time comes from the sender
        // and may have the wrong year too.
        if report.as_of < newest_as_of || ahead <= report.submitted_at && ahead <= clock::millis() {
            places.refused.push(excluded("its figures are older than those of the previous report"));
            continue;
        }
        newest_as_of = report.as_of;
        let (before, stated, was_verified) = counted
            .map_or_else(|| (BTreeMap::new(), report, false), |before| (before.figures, before.stated, before.is_verified));
        counted = Some(EffectiveFigures {
            report,
            stated: if report.has_new_figures(&before) { report } else { stated },
            figures: report.apply_to_figures(&before),
            is_verified: match report.report_type.as_str() {
                "CORRECTION" | "ZERO" => was_verified,
                kind => kind == "FINAL",
            },
            codes: BTreeSet::from([report.division.as_str()]),
        });
    }
    counted
}

/// Removes the figures that a county or prefecture entered if a division below it has reported its own.
pub(super) fn without_proxies(mut counted: BTreeMap<String, EffectiveFigures<'_>>) -> BTreeMap<String, EffectiveFigures<'_>> {
    // A division that has only reported "no change" has no figures to replace them with.
    let stating = counted.values().filter(|one| one.stated.has_new_figures(&BTreeMap::new()));
    let codes: Vec<&str> = stating.flat_map(|one| one.codes.iter().copied()).collect();
    let covered = |area: &str| level(area) < 4 && codes.iter().any(|code| is_within(code, area) && level(code) > level(area));
    counted.retain(|area, _| !covered(area));
    counted
}
