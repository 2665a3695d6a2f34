//! Rolls up disaster reports into the totals of a division at a point in time.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use rust_decimal::Decimal;
use serde::Serialize;
use serde_json::Value;

use super::{
    DIRECT_REPORT_THRESHOLD, Report, canonical_prefix, county_of,
    deadlines::{self, Level},
    is_within, level, pad_division_code, plausibility,
    selection::{EffectiveFigures, newest, without_proxies},
    stem,
    sums::{emergency, indicator_to_json, sum},
};
use model::{china::division, clock};

pub use super::reporting_status::{CasualtyShortfall, ExcludedReport, LateReport, OpenQuestions, ReportingStatus};

/// The totals and reporting status of one disaster for a division at a point in time.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct View {
    pub event_no: String,
    pub division: String,
    pub name: String,
    pub as_of: String,
    /// The hazard code that most areas report.
    pub hazard: String,
    /// Totals by indicator, over the areas that report it. An indicator that no area reports is absent.
    pub totals: BTreeMap<String, Value>,
    /// For each indicator, the number of included areas that omit it while others report it.
    pub not_stated: BTreeMap<String, usize>,
    pub places: ReportingStatus,
    /// Counties that must report directly to the province and the ministry.
    pub direct: Vec<DirectReportCounty>,
    /// National emergency response level, based on deaths, relocated people and destroyed rooms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub emergency_level: Option<&'static str>,
    pub below: Vec<SubdivisionTotals>,
}

/// A county whose dead plus missing reach the threshold for direct reporting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DirectReportCounty {
    pub county: String,
    pub dead_and_missing: i64,
}

/// The totals of one direct subdivision.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct SubdivisionTotals {
    pub division: String,
    pub name: String,
    pub counted: usize,
    pub totals: BTreeMap<String, Value>,
}

/// Codes of all townships.
static TOWNSHIPS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let townships = division::all().into_iter().filter(|division| division.level == 4);
    townships.map(|division| format!("{:012}", division.code)).collect()
});

/// Adds up the reports of a disaster into the totals and reporting status of the division code `of`, as of `at` (Unix
/// milliseconds).
pub fn roll_up(event_no: &str, reports: &[Report], of: &str, at: i64) -> View {
    let mut places = ReportingStatus::default();
    let below: Vec<&Report> = reports.iter().filter(|report| report.division.starts_with(stem(of))).collect();
    let all = newest(&below, at, &mut places);
    let entered = all.iter().filter(|(area, _)| level(area) < 4).map(|(area, one)| (area.clone(), one.dead_and_missing()));
    let entered: Vec<(String, Decimal)> = entered.collect();
    let counted = without_proxies(all);
    places.higher = entered.into_iter().filter_map(|(area, entered)| casualty_shortfall(area, entered, &counted)).collect();
    places.twice = possible_duplicates(&counted);
    let townships: Vec<&String> = TOWNSHIPS.iter().filter(|code| code.starts_with(stem(of))).collect();
    note_silent(&below, &counted, &townships, at, &mut places);
    note_late(&counted, at, &mut places);
    let questions = plausibility::questions(below.iter().copied().filter(|report| report.as_of <= at));
    let open = counted.values().map(|counted| counted.stated).filter(|report| report.is_unchecked());
    let open_questions = open.filter_map(|report| {
        let questions = questions.get(report.key.as_str())?.clone();
        Some(OpenQuestions { report: report.key.clone(), questions })
    });
    places.asked = open_questions.collect();
    let (totals, not_stated) = sum(&counted);
    View {
        event_no: event_no.to_owned(),
        division: of.to_owned(),
        name: division::full_name(of).unwrap_or_default(),
        as_of: clock::rfc3339_of(at),
        hazard: main_hazard(&counted),
        emergency_level: emergency(&totals),
        totals: totals.iter().map(|(code, value)| (code.clone(), indicator_to_json(code, *value))).collect(),
        not_stated,
        places,
        direct: direct(&counted),
        below: subdivision_totals(&counted, of),
    }
}

/// Returns the disaster totals by indicator code for the division code `of` as of `at` (Unix milliseconds), without the
/// reporting status.
pub(super) fn sums_at(reports: &[Report], of: &str, at: i64) -> BTreeMap<String, Decimal> {
    let below: Vec<&Report> = reports.iter().filter(|report| report.division.starts_with(stem(of))).collect();
    sum(&without_proxies(newest(&below, at, &mut ReportingStatus::default()))).0
}

/// Compares `typed`, the dead and missing that a division entered for itself, with the sum reported by the areas below it.
/// Returns both numbers if the sum is lower, and otherwise `None`. The first township report supersedes the whole county's
/// figures, and that drop must be visible.
fn casualty_shortfall(
    division: String,
    typed: Decimal,
    all: &BTreeMap<String, EffectiveFigures<'_>>,
) -> Option<CasualtyShortfall> {
    let below = all.iter().filter(|(area, _)| is_within(area, &division));
    let counted: Decimal = below.map(|(_, one)| one.dead_and_missing()).sum();
    (typed > counted).then_some(CasualtyShortfall { division, typed, counted })
}

/// Returns pairs of township codes that may be one township reporting under its county's old and new code. Only the operator
/// knows whether a township kept its digits, and dropping one automatically could lose another township's casualties.
fn possible_duplicates(counted: &BTreeMap<String, EffectiveFigures<'_>>) -> Vec<[String; 2]> {
    let mut seen = BTreeMap::new();
    let mut pairs = Vec::new();
    for area in counted.keys() {
        if let Some(other) = seen.insert((county_of(area), area.get(6..)), area) {
            pairs.push([other.clone(), area.clone()]);
        }
    }
    pairs
}

/// Adds to `places` the townships of affected counties that have no figures in `counted`, each with the deadline for its
/// initial report. Also sets the numbers of townships and of counted areas. A county is affected once any of its townships has
/// reported, even if that report was returned or excluded.
fn note_silent(
    reports: &[&Report],
    counted: &BTreeMap<String, EffectiveFigures<'_>>,
    townships: &[&String],
    at: i64,
    places: &mut ReportingStatus,
) {
    let unlisted = counted.keys().filter(|area| level(area) == 4 && division::is_unlisted(area));
    places.townships = dedup_divisions(townships.iter().copied().chain(unlisted)).len();
    places.counted = counted.len();
    let reported: BTreeSet<&str> = counted.keys().map(String::as_str).map(canonical_prefix).collect();
    // The deadline for an initial report runs from the disaster's onset in the county. Take the onset from counted reports if
    // there are any under either county code, because returning a report is the fix for a township that reported under both.
    let counting: BTreeSet<&str> = counted.keys().map(String::as_str).map(county_of).collect();
    let uncounted =
        reports.iter().copied().filter(|report| report.as_of <= at && !counting.contains(county_of(&report.division)));
    let mut onset = onset_by_county(uncounted);
    onset.extend(onset_by_county(counted.values().map(|one| one.report)));
    for area in dedup_divisions(
        townships.iter().copied().filter(|code| onset.contains_key(&code[..6]) && !reported.contains(canonical_prefix(code))),
    ) {
        let Some(&onset) = onset.get(&area[..6]) else { continue };
        places.silent.push(area.clone());
        places.due.extend(deadlines::due("INITIAL", Level::County, onset, onset).map(|due| (area.clone(), due)));
    }
}

/// Returns one division code for each area. If `codes` has both the old and the new code of a renumbered area, the new one is
/// kept.
fn dedup_divisions<'a>(codes: impl Iterator<Item = &'a String>) -> Vec<&'a String> {
    let mut places: BTreeMap<&str, &String> = BTreeMap::new();
    for code in codes {
        let area = canonical_prefix(code);
        if stem(code) == area || !places.contains_key(area) {
            places.insert(area, code);
        }
    }
    places.into_values().collect()
}

/// Returns the earliest time (Unix milliseconds) at which a township of each county reports that the disaster began, by
/// six-digit county code.
fn onset_by_county<'a>(reports: impl Iterator<Item = &'a Report>) -> BTreeMap<&'a str, i64> {
    let mut onsets = BTreeMap::new();
    for report in reports.filter(|report| level(&report.division) == 4) {
        let first = onsets.entry(&report.division[..6]).or_insert(report.occurred_at);
        *first = report.occurred_at.min(*first);
    }
    onsets
}

fn note_late(counted: &BTreeMap<String, EffectiveFigures<'_>>, at: i64, places: &mut ReportingStatus) {
    for (area, EffectiveFigures { report, is_verified, .. }) in counted {
        let next = deadlines::next_due(&report.report_type, report.deadline_level(), &report.hazard, report.as_of);
        if let Some(due) = next.filter(|due| !*is_verified && at >= *due) {
            places.stale.push(area.clone());
            places.due.insert(area.clone(), due);
        }
        let late = report.seconds_late();
        if late > 0 {
            places.late.push(LateReport { report: report.key.clone(), minutes: late.div_euclid(60) + i64::from(late % 60 > 0) });
        }
    }
}

fn main_hazard(counted: &BTreeMap<String, EffectiveFigures<'_>>) -> String {
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for EffectiveFigures { report, .. } in counted.values() {
        *places.entry(&report.hazard).or_default() += 1;
    }
    places.into_iter().max_by_key(|(_, count)| *count).map(|(hazard, _)| hazard.to_owned()).unwrap_or_default()
}

fn direct(counted: &BTreeMap<String, EffectiveFigures<'_>>) -> Vec<DirectReportCounty> {
    let mut counties: BTreeMap<&str, (String, Decimal)> = BTreeMap::new();
    for (area, one) in counted.iter().filter(|(area, _)| level(area) >= 3) {
        counties.entry(county_of(area)).or_insert_with(|| (pad_division_code(&area[..6]), Decimal::ZERO)).1 +=
            one.dead_and_missing();
    }
    counties
        .into_values()
        .map(|(county, lost)| DirectReportCounty { county, dead_and_missing: i64::try_from(lost.trunc()).unwrap_or(i64::MAX) })
        .filter(|county| county.dead_and_missing >= DIRECT_REPORT_THRESHOLD)
        .collect()
}

/// Adds up the `counted` disaster figures for each division directly below the division code `of`.
fn subdivision_totals(counted: &BTreeMap<String, EffectiveFigures<'_>>, of: &str) -> Vec<SubdivisionTotals> {
    let length = match level(of) {
        1 => 4,
        2 => 6,
        _ => 9,
    };
    let mut below: BTreeMap<&str, Vec<(&String, &EffectiveFigures<'_>)>> = BTreeMap::new();
    for (area, figures) in counted.iter().filter(|(area, _)| area.len() >= length && stem(area) != stem(of)) {
        below.entry(&area[..length]).or_default().push((area, figures));
    }
    below
        .into_iter()
        .map(|(code, counted)| {
            let (sums, _) = sum(counted.iter().copied());
            let division = pad_division_code(code);
            SubdivisionTotals {
                name: division::find(&division).map_or(code, |division| division.name).to_owned(),
                division,
                counted: counted.len(),
                totals: sums.iter().map(|(code, value)| (code.clone(), indicator_to_json(code, *value))).collect(),
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise it would count twice and be listed as silent twice. The test uses counties, because only those are built in.
    #[test]
    fn deduplicates_an_area_with_two_codes() {
        let codes = ["220113", "220181", "220184", "220381", "220724"].map(pad_division_code);
        assert_eq!(dedup_divisions(codes.iter()), [&codes[0], &codes[2], &codes[4]]);
        assert_eq!(dedup_divisions(codes.iter().rev()), [&codes[0], &codes[2], &codes[4]]);
    }
}
