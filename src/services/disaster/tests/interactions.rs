//! Tests of combined conditions: the reporting level, the report's status and the viewing office.

use serde_json::json;

use super::{
    Actor, COUNTY, EVENT, Keys, OTHER, Report, ReportAction, Store, Stored, TOWN, at, findings, millis, ministry_report, report,
    report_actions,
};

/// A county's own report arrives as approved by the county, so the next level must answer its questions.
#[test]
fn county_and_prefecture_reports_stay_open_for_the_next_level() {
    for (area, entered, passed) in [(COUNTY, "COUNTY_CHECKED", "PREF_CHECKED"), ("220200000000", "PREF_CHECKED", "PROV_CHECKED")]
    {
        for (status, open) in [(entered, 1), (passed, 0)] {
            let mut report_entered = report(area, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A03": 500 }));
            report_entered.status = status.to_owned();
            assert_eq!(at(&[report_entered], "220000000000", "13T20:00:00").places.asked.len(), open, "{area} {status}");
        }
    }
}

/// A "no change" report has no figures that could replace the county's.
#[test]
fn a_township_zero_report_does_not_supersede_county_figures() {
    let county_report = || report(COUNTY, 1, "INITIAL", "13T19:00:00", json!({ "A02": 50_000 }));
    for (kind, figures, expected) in
        [("ZERO", json!({}), 50_000), ("ZERO", json!({ "A02": 7 }), 7), ("INITIAL", json!({ "A02": 0 }), 0)]
    {
        let view = at(&[county_report(), report(TOWN, 1, kind, "13T19:30:00", figures)], "220000000000", "13T20:00:00");
        assert_eq!(view.totals["A02"], expected, "{kind}");
    }
}

/// If the only report is returned, the townships must not appear to have reported.
#[test]
fn lists_silent_townships_even_if_no_report_counts() {
    for (seq, status) in [(1, "RETURNED"), (2, "ENTERED")] {
        let mut only = [report(TOWN, seq, "INITIAL", "13T19:00:00", json!({ "A03": 12 }))];
        only[0].status = status.to_owned();
        let places = at(&only, COUNTY, "13T22:00:00").places;
        assert_eq!((places.counted, places.silent.len()), (0, places.townships), "{status}");
        assert_eq!(places.due[OTHER], millis("2017-07-13T20:00:00+08:00"));
        assert!(at(&only, COUNTY, "13T18:30:00").places.silent.is_empty());
    }
    let mut twice = ["220381100000", "220184100000"].map(|area| report(area, 1, "INITIAL", "13T19:00:00", json!({ "A03": 1 })));
    twice[0].status = "RETURNED".to_owned();
    assert!(at(&twice, "220000000000", "13T22:00:00").places.silent.is_empty(), "it reports under its new code");
}

/// An approved report after a gap is not submitted, so it must be listed as left out.
#[test]
fn lists_an_approved_but_excluded_report_as_left_out() {
    let checked = |seq: i64, time: &str, dead: i64| Report {
        status: "PROV_CHECKED".to_owned(),
        ..report(TOWN, seq, "CONTINUING", time, json!({ "A03": dead }))
    };
    let (first, unverified) = (checked(1, "13T19:00:00", 1), report(TOWN, 2, "CONTINUING", "15T00:00:00", json!({ "A03": 20 })));
    for (reports, dead) in [
        (vec![first.clone(), checked(3, "15T00:00:00", 12)], Some(1)),
        (vec![first.clone(), checked(2, "16T00:00:00", 12)], Some(1)),
        (vec![first, unverified, checked(3, "14T00:00:00", 12)], Some(1)),
        (vec![checked(2, "14T00:00:00", 12)], None),
    ] {
        let overview = ministry_report::ministry_overview(EVENT, &reports, "220000000000", millis("2017-07-15T08:00:00+08:00"));
        let last = reports.last().unwrap();
        let named: Vec<_> = overview.left_out.iter().filter(|(area, _)| area == TOWN).map(|(_, report)| *report).collect();
        assert_eq!(named, [Some(last)]);
        assert!(overview.uncounted.contains(last.key.as_str()) && !overview.ready.contains(&last));
        assert_eq!(overview.verified.totals.get("A03").and_then(serde_json::Value::as_i64), dead);
    }
}

/// The first report under the other number replaces the earlier figures, so an omission must be flagged.
#[test]
fn compares_figures_across_merged_events() {
    let other = |time: &str, stated: serde_json::Value| Report {
        key: "other".to_owned(),
        event_no: "0".to_owned(),
        ..report(TOWN, 1, "INITIAL", time, stated)
    };
    let first = report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A03": 12 }));
    assert_eq!(findings(&[first.clone(), other("13T21:00:00", json!({ "A02": 50 }))]), ["CH-7563 A03"]);
    assert!(
        findings(&[first.clone(), other("13T18:30:00", json!({ "A03": 3 }))]).is_empty(),
        "the other event's figures are the earlier ones"
    );
    // An approval under the other number does not hide a decrease under the same number.
    let between = Report { status: "COUNTY_CHECKED".to_owned(), ..other("13T21:00:00", json!({ "A03": 0 })) };
    assert_eq!(findings(&[first, between, report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A03": 3 }))]), ["CH-7558 A03"]);
}

#[tokio::test]
async fn approving_a_questioned_report_of_a_merged_event_needs_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for (event, as_of, stated) in [("b", 1_i64, r#"{"A03": 12}"#), ("a", 2, r#"{"A03": 3}"#)] {
        Stored::first(event, as_of, stated).put(&store).await;
    }
    report_actions::merge(&store, "a", "b", "one flood", Actor::unrecorded("")).await.unwrap();
    let step = report_actions::Step { act: ReportAction::Check, office: COUNTY, reason: "", at: 3, officer: None };
    assert_eq!(report_actions::apply_step(&store, "a", &step).await.unwrap_err().code, crate::OPEN_QUESTIONS);
}

/// Undoing a merge restores the figures, and allows a merge in the other direction.
#[tokio::test]
async fn a_merge_can_be_undone() {
    use crate::{NO_EVENT, NO_REASON, load, merge_target, view::roll_up};
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for (event, as_of, stated) in [("b", 1_i64, r#"{"A03": 12}"#), ("a", 2, r#"{"A03": 3}"#)] {
        Stored::first(event, as_of, stated).put(&store).await;
    }
    let dead = |reports: &[Report]| roll_up("b", reports, "220000000000", 3).totals["A03"].as_i64();
    report_actions::merge(&store, "a", "b", "one flood", Actor::unrecorded("")).await.unwrap();
    assert_eq!(dead(&load(&store, "b", "").await.unwrap()), Some(3));
    assert_eq!(report_actions::separate(&store, "a", " ", Actor::unrecorded("")).await.unwrap_err().code, NO_REASON);
    assert_eq!(report_actions::separate(&store, "b", "two", Actor::unrecorded("")).await.unwrap_err().code, NO_EVENT);
    assert_eq!(report_actions::separate(&store, "a", "two", Actor::unrecorded("")).await.unwrap(), "b");
    assert_eq!(dead(&load(&store, "b", "").await.unwrap()), Some(12));
    assert_eq!(merge_target(&store, "a").await.unwrap(), "a");
    let journal = store.read("SELECT act || ': ' || reason FROM disaster_act ORDER BY act", &[]).await.unwrap();
    assert_eq!(journal.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["merge: b one flood", "separate: two"]);
    assert!(report_actions::merge(&store, "b", "a", "the other way", Actor::unrecorded("")).await.unwrap());
}

/// The journal must also keep a merge that a second merge replaces.
#[tokio::test]
async fn audits_merges_separations_and_agency_figures() {
    const INTO: &str = "0102002017071322022102";
    let folder = tempfile::tempdir().unwrap();
    let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
    Stored::first(EVENT, 0, "{}").put(&store).await;
    let by = Actor::new("li", &keys);
    Box::pin(report_actions::merge(&store, EVENT, "mistyped", "first", by)).await.unwrap();
    Box::pin(report_actions::merge(&store, EVENT, INTO, "second", by)).await.unwrap();
    Box::pin(report_actions::separate(&store, EVENT, "third", by)).await.unwrap();
    Box::pin(crate::agency_figures::save_figures(&store, EVENT, &[], by)).await.unwrap();
    let rows = store.read("SELECT body FROM ledger ORDER BY seq", &[]).await.unwrap();
    let entries: Vec<serde_json::Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let row = |decision: &str, of: &[&str]| json!({ "decision": decision, "of": of.join(" "), "who": "li" });
    let expected = [
        row("disaster-merge", &[EVENT, "***"]),
        row("disaster-merge", &[EVENT, INTO]),
        row("disaster-separate", &[EVENT, INTO]),
        row("disaster-figures", &[EVENT]),
    ];
    assert_eq!(entries, expected);
    let journal = store.read("SELECT reason FROM disaster_act ORDER BY reason", &[]).await.unwrap();
    let second = format!("{INTO} second");
    assert_eq!(journal.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [second.as_str(), "mistyped first", "third"]);
}

/// Figures may have been imported under the wrong event number.
#[tokio::test]
async fn removes_agency_figures_by_their_file() {
    use super::agency_figures;
    let folder = tempfile::tempdir().unwrap();
    let (store, keys) = (Store::scratch(folder.path()).await.unwrap(), Keys::dry_run());
    let file = |day: u8| {
        let text = json!({ "reports": [{ "source": "news", "as_of": format!("2017-07-{day}T10:00:00+08:00"), "deaths": day }] });
        agency_figures::read(&text.to_string(), Some(EVENT)).unwrap().1
    };
    let (right, wrong) = (file(14), file(21));
    for (event, published) in [(EVENT, &right), (EVENT, &wrong), ("other", &wrong)] {
        Box::pin(agency_figures::save_figures(&store, event, published, Actor::unrecorded(""))).await.unwrap();
    }
    let by = Actor::new("li", &keys);
    assert_eq!(Box::pin(agency_figures::remove(&store, EVENT, &wrong, by)).await.unwrap(), 1);
    assert!(Box::pin(agency_figures::remove(&store, EVENT, &wrong, by)).await.is_err());
    assert_eq!(agency_figures::load_figures(&store, EVENT, i64::MAX).await.unwrap(), right);
    assert_eq!(agency_figures::load_figures(&store, "other", i64::MAX).await.unwrap(), wrong);
    let rows = store.read("SELECT body FROM ledger ORDER BY seq", &[]).await.unwrap();
    let entries: Vec<serde_json::Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    assert_eq!(entries, [json!({ "decision": "disaster-figures-remove", "of": EVENT, "who": "li" })]);
}

/// A prefecture's daily report is due at 10:00, not at the county's 9:00.
#[test]
fn a_prefecture_report_uses_the_prefecture_deadline() {
    let prefecture = "220200000000";
    for (kind, of_county, of_prefecture) in [
        ("INITIAL", "13T20:00:00", "13T22:00:00"),
        ("CONTINUING", "14T09:00:00", "14T10:00:00"),
        ("ZERO", "14T09:00:00", "14T10:00:00"),
        ("FINAL", "18T19:00:00", "21T19:00:00"),
    ] {
        for (area, due) in [(TOWN, of_county), (COUNTY, of_county), (prefecture, of_prefecture)] {
            let mut entered = report(area, 1, kind, "13T19:00:00", json!({ "A02": 100 }));
            entered.submitted_at = millis(&format!("2017-07-{due}+08:00")) + 1_000;
            assert_eq!(entered.seconds_late(), 1, "{kind} {area}");
        }
    }
    let entered = [report(prefecture, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 }))];
    assert!(at(&entered, "220000000000", "14T09:59:59").places.stale.is_empty());
    assert_eq!(at(&entered, "220000000000", "14T10:00:00").places.stale, [prefecture]);
}

/// A future-dated report must not hide the deaths in another report.
#[tokio::test]
async fn a_mistyped_year_does_not_block_a_direct_report() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let mistyped = millis("2107-07-13T19:00:00+08:00");
    for (key, seq, as_of, stated) in [("a", 1_i64, mistyped, r#"{"A03": 1}"#), ("b", 2, 1, r#"{"A03": 12}"#)] {
        Stored { stated, ..Stored::continuing(key, seq, as_of, "COUNTY_CHECKED") }.put(&store).await;
    }
    let step = report_actions::Step { act: ReportAction::Report, office: COUNTY, reason: "", at: 3, officer: None };
    assert_eq!(report_actions::apply_step(&store, "b", &step).await.unwrap().status, "REPORTED");
}

/// Otherwise it could not be submitted once the missing report arrives.
#[tokio::test]
async fn an_excluded_report_cannot_be_submitted() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let step = report_actions::Step { act: ReportAction::Report, office: "220000", reason: "", at: 9, officer: None };
    let ahead = millis("2107-07-13T19:00:00+08:00");
    for (key, seq, as_of, counts) in
        [("gap", 2_i64, 5_i64, false), ("first", 1, 4, true), ("older", 3, 3, false), ("ahead", 4, ahead, false)]
    {
        Stored::continuing(key, seq, as_of, "PROV_CHECKED").put(&store).await;
        let error_code = report_actions::apply_step(&store, key, &step).await.err().map(|fault| fault.code);
        assert_eq!(error_code, (!counts).then_some(crate::ILLEGAL_ACT), "{key}");
    }
    assert_eq!(report_actions::apply_step(&store, "gap", &step).await.unwrap().status, "REPORTED");
}

/// A report with a mistyped day must not appear in that day's view or in the trend.
#[test]
fn an_out_of_order_report_is_also_excluded_from_earlier_views() {
    let mut reports = [
        report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A03": 1 })),
        report(TOWN, 2, "CONTINUING", "15T00:00:00", json!({ "A03": 2 })),
        report(TOWN, 3, "CONTINUING", "14T00:00:00", json!({ "A03": 12 })),
    ];
    reports[2].submitted_at = millis("2017-07-16T08:00:00+08:00");
    let view = at(&reports, COUNTY, "14T08:00:00");
    assert_eq!((view.totals["A03"].clone(), view.places.refused.len()), (json!(1), 1));

    reports[1].status = "RETURNED".to_owned();
    assert_eq!(at(&reports, COUNTY, "14T08:00:00").totals["A03"], 12);

    reports[1].status = "ENTERED".to_owned();
    reports[1].as_of = millis("2107-07-15T00:00:00+08:00");
    assert_eq!(at(&reports, COUNTY, "16T09:00:00").totals["A03"], 12, "a far-future report excludes nothing");
    reports[2].submitted_at = millis("2107-07-16T08:00:00+08:00");
    assert_eq!(at(&reports, COUNTY, "16T09:00:00").totals["A03"], 12, "even if the sender's clock has the wrong year");
}
