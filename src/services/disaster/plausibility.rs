//! Plausibility checks for disaster reports: figures that conflict with each other, with the population, or with the previous
//! report.
//!
//! A failed check never rejects a report, because in an emergency a doubtful figure is better than none. The report counts,
//! and the roll-up shows the finding as a question. The county then returns the report, or approves it with an explanation.

use std::collections::BTreeMap;

use rust_decimal::Decimal;

use super::Report;
pub use super::report::Figures;
use errors::{Code, Fault};

/// D2: more people dead, missing, injured, relocated or in need than affected.
pub const PEOPLE: Code = Code::new(7552);
/// D3: the number relocated differs from the number in shelters plus the number housed elsewhere.
pub const RELOCATED: Code = Code::new(7553);
/// D4: more households than rooms, or a rural figure exceeds its total.
pub const ROOMS: Code = Code::new(7554);
/// D5: more crops damaged than affected, or lost than damaged.
pub const CROPS: Code = Code::new(7555);
/// D6: the loss is not the sum of its parts.
pub const LOSS: Code = Code::new(7556);
/// D7: more people are affected than live in the area.
pub const POPULATION: Code = Code::new(7557);
/// D8: a cumulative figure has decreased.
pub const FALLEN: Code = Code::new(7558);
/// D10: a figure seems to use a different unit than in the previous report.
pub const UNIT: Code = Code::new(7560);
/// D12: a cumulative figure from an earlier report is missing.
pub const LEFT_OUT: Code = Code::new(7563);

/// A rule that a sum of parts must not exceed a whole: error code, part indicators, whole indicator and explanation.
type PartOfWholeRule = (Code, &'static [&'static str], &'static str, &'static str);

const PARTS: [PartOfWholeRule; 23] = [
    (PEOPLE, &["A03", "A04", "A05"], "A02", "dead, missing and injured people also count as affected"),
    (PEOPLE, &["A06"], "A02", "relocated people also count as affected"),
    (PEOPLE, &["A09"], "A02", "people in need of emergency aid also count as affected"),
    (PEOPLE, &["A10"], "A02", "people in need of transitional aid also count as affected"),
    (PEOPLE, &["A11"], "A02", "people in need because of drought also count as affected"),
    (PEOPLE, &["A12"], "A11", "people short of drinking water also count as in need because of drought"),
    (RELOCATED, &["A07"], "A06", "people in shelters also count as relocated"),
    (RELOCATED, &["A08"], "A06", "people housed elsewhere also count as relocated"),
    (ROOMS, &["B01"], "B02", "a collapsed house has at least one room"),
    (ROOMS, &["B05"], "B06", "a severely damaged house has at least one room"),
    (ROOMS, &["B09"], "B10", "a damaged house has at least one room"),
    (ROOMS, &["B03"], "B04", "a collapsed rural house has at least one room"),
    (ROOMS, &["B07"], "B08", "a severely damaged rural house has at least one room"),
    (ROOMS, &["B11"], "B12", "a damaged rural house has at least one room"),
    (ROOMS, &["B03"], "B01", "rural households are included in the total"),
    (ROOMS, &["B04"], "B02", "rural rooms are included in the total"),
    (ROOMS, &["B07"], "B05", "rural households are included in the total"),
    (ROOMS, &["B08"], "B06", "rural rooms are included in the total"),
    (ROOMS, &["B11"], "B09", "rural households are included in the total"),
    (ROOMS, &["B12"], "B10", "rural rooms are included in the total"),
    (CROPS, &["C02"], "C01", "damaged crops also count as affected"),
    (CROPS, &["C03"], "C02", "lost crops also count as damaged"),
    (CROPS, &["C03"], "C01", "lost crops also count as affected"),
];

/// The indicators that add up to the total economic loss.
pub const LOSSES: [&str; 5] = ["D02", "D03", "D04", "D05", "D06"];
/// Indicators that may legitimately decrease, because missing people are found, shelters empty and needs end.
const FLUCTUATING: [&str; 8] = ["A01", "A04", "A07", "A08", "A09", "A10", "A11", "A12"];
/// Figures in hectares.
const AREAS: [&str; 4] = ["C01", "C02", "C03", "C04"];
/// Common unit mistakes: the resulting factor, a description, and whether the mistake only applies to areas.
const UNIT_ERRORS: [(i64, &str, bool); 4] = [
    (10, "a digit too many or too few", false),
    (15, "亩 instead of 公顷", true),
    (1_000, "公顷 instead of 千公顷", true),
    (10_000, "a plain count instead of 万, or 万元 instead of 亿元", false),
];

/// Checks disaster reports for implausible figures, and returns the findings by report key. Each report is compared with the
/// earlier reports of its division. Reports that were returned for correction are ignored.
pub fn questions<'a>(reports: impl IntoIterator<Item = &'a Report>) -> BTreeMap<&'a str, Vec<Fault>> {
    let mut places: BTreeMap<&str, Vec<&'a Report>> = BTreeMap::new();
    for report in reports.into_iter().filter(|report| report.status != "RETURNED") {
        places.entry(&report.division).or_default().push(report);
    }
    let mut all = BTreeMap::new();
    for reports in places.into_values() {
        let mut events: BTreeMap<&str, (Figures, Figures)> = BTreeMap::new();
        let mut counted = Figures::new();
        for report in in_order(reports) {
            let (previous, known) = events.entry(report.event_no.as_str()).or_default();
            if !report.has_new_figures(previous) {
                continue;
            }
            let current = report.apply_to_figures(previous);
            // After a merge, this report also replaces the figures reported under the other event number.
            for (code, value) in std::mem::replace(&mut counted, current.clone()) {
                let highest = known.entry(code).or_insert(value);
                *highest = value.max(*highest);
            }
            let questions = check_report(report, &current, known);
            if !questions.is_empty() {
                all.insert(report.key.as_str(), questions);
            }
            // Keep flagging an omitted figure until someone explains it. The next report must not clear the finding.
            if !report.is_unchecked() || is_explained(report) {
                known.clear();
            }
            known.extend(current.clone());
            *previous = current;
        }
    }
    all
}

/// Sorts a division's reports by their serial number (`seq`) within one disaster, and by time across merged disasters.
fn in_order(mut reports: Vec<&Report>) -> Vec<&Report> {
    reports.sort_by_key(|report| report.seq);
    let mut newest: BTreeMap<&str, (i64, i64)> = BTreeMap::new();
    let mut timed = Vec::new();
    for report in reports {
        let time = newest.entry(report.event_no.as_str()).or_default();
        *time = (report.as_of, report.submitted_at).max(*time);
        timed.push((*time, report));
    }
    timed.sort_by_key(|(time, _)| *time);
    timed.into_iter().map(|(_, report)| report).collect()
}

fn check_report(report: &Report, current: &Figures, previous: &Figures) -> Vec<Fault> {
    let mut findings: Vec<Fault> = PARTS.iter().filter_map(|part| within(part, current)).collect();
    findings.extend(relocated(current));
    findings.extend(loss(current));
    findings.extend(population(report));
    for (code, earlier) in previous {
        findings.extend(match current.get(code) {
            Some(value) => unit_error(code, *earlier, *value).or_else(|| fallen(report, code, *earlier, *value)),
            None => left_out(report, code, *earlier),
        });
    }
    findings
}

fn question(code: Code, indicator: &str, message: String) -> Fault {
    Fault::new(code, message)
        .at_pointer(format!("/indicators/{indicator}"))
        .hint("return the report for correction, or approve it (`check`) with a reason if the figure is right")
}

fn within((code, parts, whole, reason): &PartOfWholeRule, figures: &Figures) -> Option<Fault> {
    let limit = figures.get(*whole)?;
    let sum: Decimal = parts.iter().filter_map(|part| figures.get(*part)).sum();
    let stated = parts.join(" + ");
    let fault = || question(*code, parts[0], format!("{stated} is {sum}, {whole} is {limit}"));
    (sum > *limit).then(|| fault().expected(format!("{stated} no greater than {whole}: {reason}")))
}

fn relocated(figures: &Figures) -> Option<Fault> {
    let [all, sheltered, elsewhere] = ["A06", "A07", "A08"].map(|code| figures.get(code).copied());
    let (all, sum) = (all?, sheltered? + elsewhere?);
    let fault = || question(RELOCATED, "A06", format!("A06 is {all}, A07 + A08 is {sum}"));
    // A single part that exceeds the total is already reported by `PARTS`.
    (sum != all && sheltered <= Some(all) && elsewhere <= Some(all)).then(|| fault().expected("A06 = A07 + A08"))
}

fn loss(figures: &Figures) -> Option<Fault> {
    let all = *figures.get("D01")?;
    let parts: Vec<Decimal> = LOSSES.iter().filter_map(|code| figures.get(*code).copied()).collect();
    let sum: Decimal = parts.iter().sum();
    let cent = Decimal::new(1, 2);
    let has_all_parts = parts.len() == LOSSES.len();
    let fault = || question(LOSS, "D01", format!("D01 is {all}, but its parts add up to {sum}"));
    let expected =
        if has_all_parts { "D01 = D02 + D03 + D04 + D05 + D06" } else { "D01 no less than the sum of its reported parts" };
    (sum - all > cent || has_all_parts && all - sum > cent).then(|| fault().expected(expected))
}

fn population(report: &Report) -> Option<Fault> {
    let affected = *report.indicators.get("A02")?;
    let people = Decimal::from(report.population);
    let fault = || question(POPULATION, "A02", format!("A02 is {affected}, but the population is about {people}"));
    (report.population > 0 && affected > people * Decimal::new(12, 1))
        .then(|| fault().expected("at most 1.2 times the population"))
}

/// Returns a warning if the disaster indicator `code` rose or fell by about 10, 15, 1,000 or 10,000 times between two reports,
/// which suggests a wrong unit or a typo. A ratio of 0.9 to 1.3 times such a factor matches, to allow for real growth.
/// Otherwise returns `None`.
fn unit_error(code: &str, previous: Decimal, current: Decimal) -> Option<Fault> {
    if previous <= Decimal::ZERO || current <= Decimal::ZERO {
        return None;
    }
    let (ratio, direction) = if current > previous { (current / previous, "more") } else { (previous / current, "less") };
    let near = |times: i64| ratio >= Decimal::from(times * 9) / Decimal::TEN && ratio <= Decimal::from(times * 13) / Decimal::TEN;
    let (times, units, of_areas) = UNIT_ERRORS.iter().rev().find(|(times, ..)| near(*times))?;
    let units = if *of_areas && !AREAS.contains(&code) { "a typing error" } else { *units };
    let fault = question(UNIT, code, format!("{code} was {previous} and is {current}: about {times} times {direction}"));
    Some(fault.expected(format!("the same unit as in the previous report (possibly {units})")))
}

fn fallen(report: &Report, code: &str, previous: Decimal, current: Decimal) -> Option<Fault> {
    let verified = is_verified(report);
    if current >= previous || FLUCTUATING.contains(&code) || is_explained(report) {
        return None;
    }
    let expected = if verified {
        "a reason in the narrative"
    } else {
        "no decrease before the verified report, or a correction that explains it"
    };
    Some(question(FALLEN, code, format!("{code} was {previous} and is {current}")).expected(expected))
}

/// Returns a plausibility finding for a cumulative indicator `code` that had a positive `previous` value and that this report
/// omits without explanation. It would lower the totals as if it were zero.
fn left_out(report: &Report, code: &str, previous: Decimal) -> Option<Fault> {
    let fault = || question(LEFT_OUT, code, format!("{code} was {previous} and is now missing"));
    (previous > Decimal::ZERO && !FLUCTUATING.contains(&code) && !is_explained(report))
        .then(|| fault().expected("the figure, even if it has not changed"))
}

fn is_verified(report: &Report) -> bool {
    matches!(report.report_type.as_str(), "FINAL" | "CORRECTION")
}

/// Returns whether the report is a final report or correction with a narrative. Such a report may lower figures.
fn is_explained(report: &Report) -> bool {
    is_verified(report) && report.explained
}
