use std::collections::BTreeMap;

use serde_json::json;

use super::{
    ILLEGAL_ACT, Report, agency_figures, level, ministry_report, plausibility,
    report::{indicators, millis},
    report_actions::{self, Officer, ReportAction, Step},
    trend,
    view::{View, roll_up},
};
use db::Store;
use ledger::actor::Actor;
use model::event::{Event, EventId};
use settings::keys::Keys;

mod interactions;
mod stored;

use stored::Stored;

const EVENT: &str = "0102002017071322022101";
const TOWN: &str = "220221100000";
const OTHER: &str = "220221101000";
const COUNTY: &str = "220221000000";

fn report(area: &str, seq: i64, kind: &str, as_of: &str, stated: serde_json::Value) -> Report {
    let as_of = millis(&format!("2017-07-{as_of}+08:00"));
    Report {
        key: format!("{EVENT}-{area}-{seq}"),
        event_no: EVENT.to_owned(),
        division: area.to_owned(),
        seq,
        report_type: kind.to_owned(),
        hazard: "010200".to_owned(),
        occurred_at: millis("2017-07-13T18:00:00+08:00"),
        as_of,
        submitted_at: as_of + 60_000,
        revision: 1,
        status: "ENTERED".to_owned(),
        indicators: indicators(&stated.to_string()),
        sent: None,
        earlier: crate::EarlierVersions::default(),
        explained: false,
        population: 0,
        county_at: 0,
        pref_at: 0,
        reason: String::new(),
    }
}

fn at(reports: &[Report], of: &str, time: &str) -> View {
    roll_up(EVENT, reports, of, millis(&format!("2017-07-{time}+08:00")))
}

#[test]
fn derives_the_level_from_the_division_code() {
    let codes = ["220000000000", "220200000000", COUNTY, TOWN, "220221100201"];
    assert_eq!(codes.map(level), [1, 2, 3, 4, 5]);
}

#[test]
fn a_missing_indicator_is_not_counted_as_zero() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A06": 20, "C01": "1.5", "D01": "10.20" })),
        report(OTHER, 1, "INITIAL", "13T19:30:00", json!({ "A02": 7, "C01": "0.5" })),
    ];
    let view = at(&reports, "220000000000", "13T20:00:00");
    assert_eq!(json!(view.totals), json!({ "A01": 2, "A02": 107, "A06": 20, "C01": "2.0", "D01": "10.20" }));
    assert_eq!(view.not_stated, BTreeMap::from([("A06".to_owned(), 1), ("D01".to_owned(), 1)]));
    assert_eq!(view.below.iter().map(|line| (line.division.as_str(), line.counted)).collect::<Vec<_>>(), [("220200000000", 2)]);
    assert!(view.places.silent.len() > 5 && view.places.silent.iter().all(|town| town.starts_with("220221")));
}

#[test]
fn uses_the_newest_report_and_ignores_zero_reports() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 150, "A03": 1 })),
        report(TOWN, 3, "ZERO", "15T00:00:00", json!({ "A02": 0, "A03": 0 })),
    ];
    for (time, people) in [("13T19:30:00", 100), ("14T08:00:00", 150), ("15T08:00:00", 150)] {
        assert_eq!(at(&reports, COUNTY, time).totals["A02"], people, "{time}");
    }
    assert!(!at(&reports, COUNTY, "13T18:00:00").totals.contains_key("A02"));
    assert!(at(&reports, COUNTY, "15T23:00:00").places.stale.is_empty());
    assert_eq!(at(&reports, COUNTY, "16T09:00:00").places.stale, [TOWN]);
}

#[test]
fn excludes_reports_after_a_gap_until_it_is_filled() {
    let mut reports = vec![
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })),
        report(TOWN, 3, "CONTINUING", "15T00:00:00", json!({ "A02": 300 })),
    ];
    let view = at(&reports, COUNTY, "15T08:00:00");
    assert_eq!((view.totals["A02"].clone(), view.places.refused.len()), (json!(100), 1));
    reports.push(report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 200 })));
    let view = at(&reports, COUNTY, "15T08:00:00");
    assert_eq!((view.totals["A02"].clone(), view.places.refused.len()), (json!(300), 0));
    reports.push(report(TOWN, 4, "CONTINUING", "14T12:00:00", json!({ "A02": 400 })));
    assert_eq!(at(&reports, COUNTY, "15T08:00:00").totals["A02"], 300, "a report with older figures is excluded");
    reports.push(report(TOWN, 5, "CONTINUING", "16T00:00:00", json!({ "A02": 500 })));
    let view = at(&reports, COUNTY, "16T08:00:00");
    assert_eq!((view.totals["A02"].clone(), view.places.refused.len()), (json!(500), 1));
}

#[test]
fn a_returned_report_counts_after_resubmission() {
    let mut reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 1500 })),
    ];
    reports[1].status = "RETURNED".to_owned();
    let view = at(&reports, COUNTY, "14T08:00:00");
    assert_eq!((view.totals["A02"].clone(), view.places.returned.len()), (json!(100), 1));
    reports[1].status = "ENTERED".to_owned();
    assert_eq!(at(&reports, COUNTY, "14T08:00:00").totals["A02"], 1500);
}

#[test]
fn township_reports_supersede_county_figures() {
    let entered = report(COUNTY, 1, "INITIAL", "13T19:00:00", json!({ "A01": 5, "A02": 900 }));
    let view = at(std::slice::from_ref(&entered), "220200000000", "13T20:00:00");
    assert_eq!(json!(view.totals), json!({ "A01": 5, "A02": 900 }));
    let reports = [entered, report(TOWN, 1, "INITIAL", "13T19:10:00", json!({ "A02": 40 }))];
    assert_eq!(json!(at(&reports, "220200000000", "13T20:00:00").totals), json!({ "A01": 1, "A02": 40 }));
}

/// Gongzhuling has two codes. Its deaths must be counted once, and compared with the threshold as one total.
#[test]
fn counts_a_county_once_under_its_old_and_new_codes() {
    let dead = |area: &str, time: &str, dead: i64| report(area, 1, "INITIAL", time, json!({ "A03": dead }));
    let reports = [
        dead("220184000000", "13T19:00:00", 7),
        dead("220381000000", "13T20:00:00", 8),
        dead("220184101000", "13T21:00:00", 6),
        dead("220381100000", "13T22:00:00", 5),
        dead("220184100000", "13T23:00:00", 1),
    ];
    let summary = |time: &str| {
        let view = at(&reports, "220000000000", time);
        json!([view.totals["A03"], view.places.higher.len(), view.direct.len(), view.places.twice])
    };
    assert_eq!(summary("13T20:00:00"), json!([8, 0, 0, []]));
    assert_eq!(summary("13T21:00:00"), json!([6, 1, 0, []]));
    assert_eq!(summary("13T22:00:00"), json!([11, 0, 1, []]));
    assert_eq!(summary("13T23:00:00"), json!([12, 0, 1, [["220184100000", "220381100000"]]]));
    // Changchun's own figures are superseded, and stay so when the county reports under its other code.
    let reports = [dead("220100000000", "13T18:30:00", 7), reports[0].clone(), reports[1].clone()];
    assert_eq!(at(&reports, "220000000000", "13T20:00:00").totals["A03"], 8);
}

/// The first township report lowers the deaths from 12 to 2, and officers must see that.
#[test]
fn shows_when_township_casualties_are_below_the_county_figure() {
    let dead = |area: &str, time: &str, dead: i64| report(area, 1, "INITIAL", time, json!({ "A03": dead }));
    let reports = [dead(COUNTY, "13T19:00:00", 12), dead(TOWN, "13T20:00:00", 2), dead(OTHER, "13T21:00:00", 10)];
    let higher = |time: &str| {
        let all = at(&reports, "220200000000", time).places.higher;
        all.iter().map(|one| format!("{} {} {}", one.division, one.typed, one.counted)).collect::<String>()
    };
    assert_eq!(["13T19:30:00", "13T20:30:00", "13T21:30:00"].map(higher), ["", "220221000000 12 2", ""]);
}

#[test]
fn counts_an_area_once_across_merged_events() {
    let mut other = report(TOWN, 1, "INITIAL", "13T21:00:00", json!({ "A02": 120 }));
    other.event_no = "0104002017071322022101".to_owned();
    let reports = [report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })), other];
    assert_eq!(at(&reports, COUNTY, "13T22:00:00").totals["A02"], 120);
    let nothing_new = report(TOWN, 2, "ZERO", "14T00:00:00", json!({}));
    assert_eq!(at(&[&reports[..], &[nothing_new]].concat(), COUNTY, "14T08:00:00").totals["A02"], 120);
    let nothing = report(TOWN, 1, "ZERO", "14T00:00:00", json!({}));
    assert_eq!(at(&[nothing, reports[1].clone()], COUNTY, "14T08:00:00").totals["A02"], 120);
}

#[test]
fn detects_direct_reports_and_emergency_level_iv() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A03": 7, "A04": 1, "A06": 106_000 })),
        report(OTHER, 1, "INITIAL", "13T19:00:00", json!({ "A03": 1, "A04": 1 })),
    ];
    let view = at(&reports, "220000000000", "13T20:00:00");
    assert_eq!((view.direct.len(), view.direct[0].dead_and_missing), (1, 10));
    assert_eq!(view.emergency_level, Some("IV"));
    assert!(at(&reports[1..], COUNTY, "13T20:00:00").direct.is_empty());
}

#[test]
fn compares_the_agency_figures_of_the_2017_flood() {
    let text = include_str!("../../../tests/fixtures/scenario_flood_2017.json");
    let (event, published) = agency_figures::read(text, None).unwrap();
    assert_eq!((event.as_str(), published.len()), (EVENT, 2));
    assert_eq!((&published[0].figures["A03"], &published[1].figures["A03"]), (&json!(7), &json!(19)));
    let conflicts = agency_figures::conflicts(&BTreeMap::new(), &published);
    assert!(["A02", "A03", "A04", "A06", "D01"].iter().all(|code| conflicts.contains(&(*code).to_owned())), "{conflicts:?}");
    // An agency's updated count must not conflict with its own earlier count.
    let mut updates: Vec<_> =
        published.into_iter().map(|one| agency_figures::AgencyFigures { source: "one".to_owned(), ..one }).collect();
    // An empty cell does not remove the earlier value.
    updates[1].figures.insert("B01".to_owned(), json!(null));
    let own = BTreeMap::from([("A03".to_owned(), json!(19)), ("B01".to_owned(), json!(740))]);
    assert_eq!(agency_figures::conflicts(&own, &updates), ["B01"]);
    assert!(agency_figures::read("{}", None).is_err());
    assert_eq!(agency_figures::read("{\n“reports”: []}", None).unwrap_err().place.row, Some(2));
    assert!(agency_figures::read(r#"{"reports":[{"source":"a"}]}"#, Some(EVENT)).is_err());
}

/// Returns the plausibility findings for the last report, as `code indicator`.
fn findings(reports: &[Report]) -> Vec<String> {
    let questions = plausibility::questions(reports);
    let last = questions.get(reports.last().unwrap().key.as_str()).into_iter().flatten();
    let line = |fault: &errors::Fault| {
        assert!(fault.expected.is_some() && fault.hint.is_some(), "{fault}");
        format!("{} {}", fault.code, fault.place.pointer.as_deref().unwrap().trim_start_matches("/indicators/"))
    };
    last.map(line).collect()
}

#[test]
fn flags_figures_that_contradict_each_other() {
    let check = |stated: serde_json::Value| findings(&[report(TOWN, 1, "INITIAL", "13T19:00:00", stated)]);
    let good = json!({ "A02": 100, "A03": 1, "A04": 1, "A05": 98, "A06": 100, "A07": 40, "A08": 60, "B01": 3, "B02": 3,
        "C01": "3.0", "C02": "3.0", "C03": "0.0", "D01": "5.00", "D02": "2.00", "D06": "3.00" });
    assert!(check(good).is_empty());
    assert_eq!(check(json!({ "A02": 100, "A03": 1, "A04": 1, "A05": 99 })), ["CH-7552 A03"]);
    assert_eq!(check(json!({ "A02": 100, "A06": 101 })), ["CH-7552 A06"]);
    assert_eq!(check(json!({ "A06": 100, "A07": 40, "A08": 59 })), ["CH-7553 A06"]);
    assert!(check(json!({ "A06": 100, "A07": 40 })).is_empty());
    assert_eq!(check(json!({ "B01": 4, "B02": 3 })), ["CH-7554 B01"]);
    assert_eq!(check(json!({ "B01": 4, "B02": 9, "B03": 5, "B04": 8 })), ["CH-7554 B03"]);
    assert_eq!(check(json!({ "C01": "3.0", "C03": "3.1" })), ["CH-7555 C03"]);
    let losses = |all: &str| json!({ "D01": all, "D02": "1.00", "D03": "1.00", "D04": "1.00", "D05": "1.00", "D06": "1.00" });
    assert!(check(losses("5.01")).is_empty());
    assert_eq!(check(losses("5.02")), ["CH-7556 D01"]);
    assert!(check(json!({ "D01": "5.02", "D02": "1.00" })).is_empty());
    assert_eq!(check(json!({ "D01": "0.50", "D02": "1.00" })), ["CH-7556 D01"]);
    let mut many = report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 1_201 }));
    many.population = 1_000;
    assert_eq!(findings(std::slice::from_ref(&many)), ["CH-7557 A02"]);
    many.population = 1_001;
    assert!(findings(&[many]).is_empty());
}

#[test]
fn flags_figures_that_contradict_the_previous_report() {
    let next = |kind: &str, before: serde_json::Value, after: serde_json::Value| {
        [report(TOWN, 1, "INITIAL", "13T19:00:00", before), report(TOWN, 2, kind, "14T00:00:00", after)]
    };
    for (before, after) in [("12.0", "120.0"), ("12.0", "180.0"), ("12.0", "12000.0"), ("12000.0", "12.5"), ("1.0", "11000.0")] {
        assert_eq!(
            findings(&next("CONTINUING", json!({ "C01": before }), json!({ "C01": after }))),
            ["CH-7560 C01"],
            "{before} {after}"
        );
    }
    assert!(findings(&next("CONTINUING", json!({ "C01": "12.0", "A02": 5 }), json!({ "C01": "60.0", "A02": 500 }))).is_empty());
    assert_eq!(findings(&next("CONTINUING", json!({ "A02": 100, "A04": 3 }), json!({ "A02": 90, "A04": 0 }))), ["CH-7558 A02"]);
    let mut verified = next("FINAL", json!({ "A02": 100 }), json!({ "A02": 90 }));
    assert_eq!(findings(&verified), ["CH-7558 A02"]);
    verified[1].explained = true;
    assert!(findings(&verified).is_empty());
    // A returned report is not used for comparison.
    let mut mistyped = next("CONTINUING", json!({ "A02": 100 }), json!({ "A02": 1_000 })).to_vec();
    mistyped[1].status = "RETURNED".to_owned();
    mistyped.push(report(TOWN, 3, "CONTINUING", "15T00:00:00", json!({ "A02": 110 })));
    assert!(findings(&mistyped).is_empty());
}

/// A fifteenfold increase in people must not suggest "亩 instead of 公顷".
#[test]
fn suggests_area_units_only_for_areas() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "C01": "2.0", "D01": "2.00" })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 1_500, "C01": "30.0", "D01": "2000.00" })),
    ];
    let questions = plausibility::questions(&reports);
    let of_area: Vec<bool> = questions.values().flatten().map(|one| one.expected.as_deref().unwrap().contains("公顷")).collect();
    assert_eq!(of_area, [false, true, false]);
}

/// An omitted figure drops out of the totals, so the county must be asked about it.
#[test]
fn flags_an_omitted_figure_until_the_county_approves() {
    let mut reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A03": 12, "A05": 0, "A09": 5 })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 150 })),
        report(TOWN, 3, "CONTINUING", "15T00:00:00", json!({ "A02": 160 })),
    ];
    assert_eq!(findings(&reports[..2]), ["CH-7563 A03"]);
    assert_eq!(findings(&reports), ["CH-7563 A03"]);
    reports[2].indicators = indicators("{\"A02\": 160, \"A03\": 3}");
    assert_eq!(findings(&reports), ["CH-7558 A03"]);
    reports[1].status = "COUNTY_CHECKED".to_owned();
    assert!(findings(&reports).is_empty());
}

#[test]
fn the_view_shows_open_questions_until_the_county_approves() {
    let mut reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A06": 200 })),
        report(TOWN, 2, "ZERO", "14T00:00:00", json!({})),
    ];
    let view = at(&reports, COUNTY, "14T08:00:00");
    assert_eq!((view.totals["A06"].clone(), view.places.asked.len()), (json!(200), 1));
    assert_eq!(view.places.asked[0].report, reports[0].key);
    reports[0].status = "COUNTY_CHECKED".to_owned();
    assert!(at(&reports, COUNTY, "14T08:00:00").places.asked.is_empty());
}

/// Such figures count in the totals, so they need the same checks.
#[test]
fn checks_the_figures_of_a_zero_report() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A03": 1 })),
        report(TOWN, 2, "ZERO", "14T00:00:00", json!({ "A02": 0, "A03": 500 })),
        report(TOWN, 3, "ZERO", "15T00:00:00", json!({ "A03": 500 })),
    ];
    let view = at(&reports, COUNTY, "15T08:00:00");
    assert_eq!(json!(view.totals), json!({ "A01": 1, "A02": 100, "A03": 500 }));
    assert_eq!(view.places.asked.iter().map(|asked| &asked.report).collect::<Vec<_>>(), [&reports[1].key]);
}

#[test]
fn no_daily_report_is_due_after_verified_figures_were_corrected() {
    for (before, stale) in [("FINAL", 0), ("CONTINUING", 1)] {
        let reports = [
            report(TOWN, 1, before, "14T00:00:00", json!({ "A02": 100 })),
            report(TOWN, 2, "CORRECTION", "15T00:00:00", json!({ "A02": 90 })),
        ];
        assert_eq!(at(&reports, COUNTY, "25T00:00:00").places.stale.len(), stale, "{before}");
    }
}

#[test]
fn a_missing_report_is_late_from_its_deadline() {
    let reports = [report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 }))];
    let places = at(&reports, COUNTY, "15T09:30:00").places;
    assert_eq!(places.due[OTHER], millis("2017-07-13T20:00:00+08:00"), "two hours after the disaster");
    assert_eq!((places.stale.as_slice(), places.due[TOWN]), ([TOWN.to_owned()].as_slice(), millis("2017-07-14T09:00:00+08:00")));
    let places = at(&reports, COUNTY, "14T08:59:00").places;
    assert!(places.stale.is_empty() && !places.due.contains_key(TOWN) && places.due.contains_key(OTHER));
}

#[test]
fn computes_the_daily_trend() {
    let reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "C01": "1.5" })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 150, "C01": "3.0" })),
        report(TOWN, 3, "CONTINUING", "16T00:00:00", json!({ "A02": 300, "C01": "3.0" })),
    ];
    let now = millis("2017-07-16T10:00:00+08:00");
    let days = trend::days(&reports, COUNTY, now);
    let ends: Vec<i64> = (14..=16).map(|day| millis(&format!("2017-07-{day}T00:00:00+08:00"))).collect();
    assert_eq!(days.iter().map(|day| day.end).collect::<Vec<_>>(), ends);
    let curve = |code| trend::curve(&days, code).into_iter().map(|point| (point.value, point.share)).collect::<Vec<_>>();
    assert_eq!(curve("A02"), [(json!(150), 500), (json!(150), 500), (json!(300), 1000)]);
    assert_eq!(curve("C01")[0], (json!("3.0"), 1000));
    assert!(curve("A03").is_empty(), "an unreported indicator is not zero");
    assert!(trend::days(&[], COUNTY, now).is_empty());
}

#[test]
fn the_ministry_overview_uses_verified_reports() {
    let mut reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A02": 150 })),
        report(OTHER, 1, "INITIAL", "13T19:00:00", json!({ "A02": 7 })),
    ];
    let (province, now) = ("220000000000", millis("2017-07-14T08:00:00+08:00"));
    for (report, status) in reports.iter_mut().zip(["REPORTED", "PROV_CHECKED", "PREF_CHECKED"]) {
        report.status = status.to_owned();
    }
    let overview = ministry_report::ministry_overview(EVENT, &reports, province, now);
    assert_eq!((&overview.verified.totals["A02"], &overview.reported.totals["A02"]), (&json!(150), &json!(100)));
    assert_eq!(overview.ready.iter().map(|report| report.key.as_str()).collect::<Vec<_>>(), [reports[1].key.as_str()]);
    assert_eq!(overview.left_out[0], (OTHER.to_owned(), Some(&reports[2])), "it is waiting for the province");
    assert!(overview.left_out.len() > 5 && overview.left_out[1..].iter().all(|(_, report)| report.is_none()));
    // A county reports directly once it has ten dead and missing. A prefecture never does.
    reports[2].status = "COUNTY_CHECKED".to_owned();
    assert!(ministry_report::ministry_overview(EVENT, &reports, COUNTY, now).ready.is_empty());
    reports[2].indicators = indicators("{\"A03\": 10}");
    let overview = ministry_report::ministry_overview(EVENT, &reports, COUNTY, now);
    assert!(overview.may_report && overview.ready.len() == 1 && overview.ready[0].division == OTHER);
    assert!(
        !report_actions::may_act(&reports[2], ReportAction::Report, "220200000000")
            && report_actions::may_act(&reports[2], ReportAction::Check, "220200000000")
    );
}

#[test]
fn a_zero_report_does_not_hide_unverified_figures() {
    let verified = |report: Report| Report { status: "PROV_CHECKED".to_owned(), ..report };
    let reports = [
        verified(report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A03": 0 }))),
        report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A03": 12 })),
        verified(report(TOWN, 3, "ZERO", "15T00:00:00", json!({}))),
    ];
    let overview = ministry_report::ministry_overview(EVENT, &reports, "220000000000", millis("2017-07-15T08:00:00+08:00"));
    assert_eq!(overview.left_out[0], (TOWN.to_owned(), Some(&reports[1])));
}

#[tokio::test]
async fn deaths_of_merged_events_count_towards_a_direct_report() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let one = report(TOWN, 1, "INITIAL", "13T19:00:00", json!({}));
    for (event, area) in [("a", TOWN), ("b", OTHER)] {
        let first = Stored::first(event, one.as_of, r#"{"A03": 6}"#);
        Stored { place: area, occurred_at: one.occurred_at, status: "COUNTY_CHECKED", ..first }.put(&store).await;
    }
    let step = Step { act: ReportAction::Report, office: COUNTY, reason: "", at: one.as_of + 1, officer: None };
    assert_eq!(report_actions::apply_step(&store, "a", &step).await.unwrap_err().code, super::BELOW_THRESHOLD);
    store.write("INSERT INTO disaster_merge (event_no, into_event, reason, at) VALUES ('a', 'b', '', 0)", &[]).await.unwrap();
    assert_eq!(report_actions::apply_step(&store, "a", &step).await.unwrap().status, "REPORTED");
    let (_, published) = agency_figures::read(include_str!("../../../tests/fixtures/scenario_flood_2017.json"), None).unwrap();
    agency_figures::save_figures(&store, "a", &published, Actor::unrecorded("")).await.unwrap();
    assert_eq!(agency_figures::load_figures(&store, "b", i64::MAX).await.unwrap().len(), 2, "agency figures follow the merge");
    assert!(
        !report_actions::merge(&store, "a", "mistyped", "one", Actor::unrecorded("")).await.unwrap(),
        "a target without reports is flagged"
    );
    assert!(
        report_actions::merge(&store, "a", "b", "one", Actor::unrecorded("")).await.unwrap(),
        "a wrong target can be corrected"
    );
    store.write("DELETE FROM disaster_merge", &[]).await.unwrap();
    let (forward, backward) = tokio::join!(
        Box::pin(report_actions::merge(&store, "a", "b", "one", Actor::unrecorded(""))),
        Box::pin(report_actions::merge(&store, "b", "a", "one", Actor::unrecorded("")))
    );
    assert_ne!(forward.is_ok(), backward.is_ok(), "concurrent merges must not form a cycle");
}

#[tokio::test]
async fn a_step_needs_the_current_revision_and_is_audited() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let (keys, one) = (Keys::dry_run(), report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 })));
    let first = Stored::first(EVENT, one.as_of, r#"{"A02": 100}"#);
    Stored { key: &one.key, occurred_at: one.occurred_at, revision: 7, ..first }.put(&store).await;
    let step = |act, revision| Step {
        act,
        office: COUNTY,
        reason: "数字有误",
        at: one.as_of + 1,
        officer: Some(Officer { name: "li.wei", keys: &keys, revision: Some(revision) }),
    };
    // A backdated approval would never be late.
    for at in [one.as_of - 3_600_000, model::clock::millis() + 3_600_000] {
        let fault = report_actions::apply_step(&store, &one.key, &Step { at, ..step(ReportAction::Check, 7) }).await.unwrap_err();
        assert_eq!(fault.code, ILLEGAL_ACT);
    }
    let entered_later = Report { submitted_at: one.as_of + 7_200_000, county_at: one.as_of + 7_200_000, ..one.clone() };
    super::steps::validate_step_time(&entered_later, one.as_of + 1, model::clock::millis()).unwrap();
    let fault = report_actions::apply_step(&store, &one.key, &step(ReportAction::Return, 6)).await.unwrap_err();
    assert_eq!(fault.code, ILLEGAL_ACT, "the township has resubmitted it since");
    assert_eq!(report_actions::apply_step(&store, &one.key, &step(ReportAction::Return, 7)).await.unwrap().status, "RETURNED");
    let taken = report_actions::taken(&store, &one.key).await.unwrap();
    assert_eq!((taken.len(), taken[0].act.as_str(), taken[0].reason.as_str()), (1, "return", "数字有误"));
    assert_eq!(taken[0].officer, "li.wei");
    let rows = store.read("SELECT chain, body FROM ledger", &[]).await.unwrap();
    assert!(rows.len() == 1 && rows[0].text(0) == "console" && rows[0].text(1).contains("li.wei"));
}

#[tokio::test]
async fn orders_simultaneous_steps_by_workflow_order() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) VALUES \
               ('r', 2, 'report', '220221000000', '3', 5, 0), ('r', 1, 'return', '220200000000', '1', 5, 0), \
               ('r', 2, 'check', '220221000000', '2', 5, 0), ('r', 1, 'check', '220221000000', '0', 5, 0)";
    store.write(sql, &[]).await.unwrap();
    let order: Vec<String> = report_actions::taken(&store, "r").await.unwrap().into_iter().map(|step| step.reason).collect();
    assert_eq!(order, ["3", "2", "1", "0"]);
}

/// An area may correct its figures without changing the submission time. An approval of the old figures must not apply to the new
/// ones.
#[tokio::test]
async fn changed_figures_with_the_same_sequence_are_a_new_revision() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    // A duplicate, two corrections, the next sequence, and a stale version.
    for (sequence, dead, revision, expected_dead) in
        [(7, 1, 7, 1), (7, 1, 7, 1), (7, 2, 8, 2), (7, 3, 9, 3), (8, 4, 10, 4), (7, 5, 10, 4)]
    {
        let record = json!({ "report_key": "r", "event_no": EVENT, "division_code": TOWN, "indicators": { "A03": dead } });
        let id = EventId::new(format!("e{dead}"));
        let event = Event { sequence, ..Event::new("disaster-report", id, "disaster-report", record) };
        let mut tx = store.begin().await.unwrap();
        super::store_reports(&mut tx, &Keys::dry_run(), std::iter::once(&event)).await.unwrap();
        tx.commit().await.unwrap();
        let found = super::load(&store, EVENT, "22").await.unwrap().remove(0);
        assert_eq!((found.revision, found.indicators["A03"].to_string()), (revision, expected_dead.to_string()));
    }
    let stored = store.read("SELECT revision FROM disaster_report", &[]).await.unwrap()[0].int(0);
    assert_eq!(stored, 8, "an older release would otherwise drop the next correction");
}
