//! Which reports count in a roll-up.
//!
//! Of every place the newest report counts that was not returned. Reports of a place are numbered; one whose number does
//! not follow the last is refused until the missing ones are there, and so is one whose figures are older than those
//! before it. What a county or prefecture typed counts only as long as no place below it has reported.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;

use super::{
    Report, identity, level, lies_in,
    places::{Places, Refused},
};
use base::clock;

/// The figures of one place that count.
#[derive(Debug, Clone)]
pub(super) struct Counted<'a> {
    pub(super) report: &'a Report,
    /// The last one that stated figures: the report itself, or the one before reports of nothing new.
    pub(super) stated: &'a Report,
    pub(super) figures: BTreeMap<String, Decimal>,
    /// The verified report is in, and has at most been corrected since: no daily one is due.
    pub(super) is_verified: bool,
    /// Those under which the place has reported: they may lie in two prefectures.
    codes: BTreeSet<&'a str>,
}

impl Counted<'_> {
    /// Dead and missing.
    pub(super) fn lost(&self) -> Decimal {
        ["A03", "A04"].iter().filter_map(|code| self.figures.get(*code)).sum()
    }

    /// The newer report, with the newer figures: that nothing is new in one event takes nothing from the other.
    fn or_newer(self, other: Self) -> Self {
        let time = |report: &Report| (report.as_of, report.submitted_at);
        let stated = |one: &Self| (one.stated.has_news(&BTreeMap::new()), time(one.stated));
        let newer = if time(self.report) < time(other.report) { &other } else { &self };
        let (report, is_verified) = (newer.report, newer.is_verified);
        let codes = &self.codes | &other.codes;
        Self { report, is_verified, codes, ..if stated(&self) < stated(&other) { other } else { self } }
    }
}

/// The newest figures of every place, the numbers of its reports in order.
pub(super) fn newest<'a>(reports: &[&'a Report], at: i64, places: &mut Places) -> BTreeMap<String, Counted<'a>> {
    let mut chains: BTreeMap<(&str, &str), Vec<&'a Report>> = BTreeMap::new();
    for report in reports.iter().copied() {
        chains.entry((report.division.as_str(), report.event_no.as_str())).or_default().push(report);
    }
    let mut newest: BTreeMap<&str, Counted<'a>> = BTreeMap::new();
    for ((place, _), mut chain) in chains {
        chain.sort_by_key(|report| report.seq);
        let Some(counted) = last_of(&chain, at, places) else { continue };
        // One place in two events that are one, or under two codes, counts once.
        let counted = match newest.remove(identity(place)) {
            Some(known) => known.or_newer(counted),
            None => counted,
        };
        newest.insert(identity(place), counted);
    }
    newest.into_values().map(|counted| (counted.report.division.clone(), counted)).collect()
}

/// What counts of one place's reports in one event.
fn last_of<'a>(chain: &[&'a Report], at: i64, places: &mut Places) -> Option<Counted<'a>> {
    let (mut expected, mut newest_as_of, mut counted) = (1, i64::MIN, None::<Counted<'a>>);
    // The earliest figures so far that are of a time after `at`.
    let mut ahead = i64::MAX;
    for report in chain.iter().copied() {
        let refused = |why| Refused { report: report.key.clone(), why };
        if report.seq != expected {
            places.refused.push(refused("a report before it is missing"));
            continue;
        }
        // It is there, whatever is wrong with it: those after it count.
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
        // Refused for earlier times too. Figures that were still ahead when it was sent, as by a wrong year, stop nothing.
        // The time of sending is the sender's word, and may have the wrong year too.
        if report.as_of < newest_as_of || ahead <= report.submitted_at && ahead <= clock::millis() {
            places.refused.push(refused("its figures are older than those of the report before it"));
            continue;
        }
        newest_as_of = report.as_of;
        let (before, stated, was_verified) = counted
            .map_or_else(|| (BTreeMap::new(), report, false), |before| (before.figures, before.stated, before.is_verified));
        counted = Some(Counted {
            report,
            stated: if report.has_news(&before) { report } else { stated },
            figures: report.after(&before),
            is_verified: match report.report_type.as_str() {
                "CORRECTION" | "ZERO" => was_verified,
                kind => kind == "FINAL",
            },
            codes: BTreeSet::from([report.division.as_str()]),
        });
    }
    counted
}

/// Without what counties and prefectures typed for places that have reported themselves.
pub(super) fn without_proxies(mut counted: BTreeMap<String, Counted<'_>>) -> BTreeMap<String, Counted<'_>> {
    // A place that has only said "nothing new" has no figures to put in the place of theirs.
    let stating = counted.values().filter(|one| one.stated.has_news(&BTreeMap::new()));
    let codes: Vec<&str> = stating.flat_map(|one| one.codes.iter().copied()).collect();
    let covered = |place: &str| level(place) < 4 && codes.iter().any(|code| lies_in(code, place) && level(code) > level(place));
    counted.retain(|place, _| !covered(place));
    counted
}
