//! Two things at once: who entered a report, what became of it, and who looks at it.

use serde_json::json;

use super::{
    Actor, COUNTY, EVENT, Keys, OTHER, Report, ReportAction, Store, Stored, TOWN, asked, at, millis, ministry_report, report,
    report_actions,
};

/// It comes as checked by the county, so nobody was ever asked.
#[test]
fn what_a_county_or_prefecture_typed_is_asked_back_by_the_office_above() {
    for (place, entered, passed) in [(COUNTY, "COUNTY_CHECKED", "PREF_CHECKED"), ("220200000000", "PREF_CHECKED", "PROV_CHECKED")]
    {
        for (status, open) in [(entered, 1), (passed, 0)] {
            let mut typed = report(place, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100, "A03": 500 }));
            typed.status = status.to_owned();
            assert_eq!(at(&[typed], "220000000000", "13T20:00:00").places.asked.len(), open, "{place} {status}");
        }
    }
}

/// The province saw one township without damage, and nothing of fifty thousand people.
#[test]
fn a_township_that_has_only_said_nothing_new_leaves_the_figures_of_its_county() {
    let typed = || report(COUNTY, 1, "INITIAL", "13T19:00:00", json!({ "A02": 50_000 }));
    for (kind, figures, expected) in
        [("ZERO", json!({}), 50_000), ("ZERO", json!({ "A02": 7 }), 7), ("INITIAL", json!({ "A02": 0 }), 0)]
    {
        let view = at(&[typed(), report(TOWN, 1, kind, "13T19:30:00", figures)], "220000000000", "13T20:00:00");
        assert_eq!(view.totals["A02"], expected, "{kind}");
    }
}

/// The county returned the only report, and was told that every township had reported in time.
#[test]
fn townships_are_silent_also_where_no_report_counts() {
    for (seq, status) in [(1, "RETURNED"), (2, "ENTERED")] {
        let mut only = [report(TOWN, seq, "INITIAL", "13T19:00:00", json!({ "A03": 12 }))];
        only[0].status = status.to_owned();
        let places = at(&only, COUNTY, "13T22:00:00").places;
        assert_eq!((places.counted, places.silent.len()), (0, places.townships), "{status}");
        assert_eq!(places.due[OTHER], millis("2017-07-13T20:00:00+08:00"));
        assert!(at(&only, COUNTY, "13T18:30:00").places.silent.is_empty());
    }
    let mut twice = ["220381100000", "220184100000"].map(|place| report(place, 1, "INITIAL", "13T19:00:00", json!({ "A03": 1 })));
    twice[0].status = "RETURNED".to_owned();
    assert!(at(&twice, "220000000000", "13T22:00:00").places.silent.is_empty(), "it reports under its new code");
}

/// Twelve dead behind a missing number were checked by all, and neither sent nor named as left out.
#[test]
fn a_checked_report_that_does_not_count_is_named_as_left_out() {
    let checked = |seq: i64, time: &str, dead: i64| Report {
        status: "PROV_CHECKED".to_owned(),
        ..report(TOWN, seq, "CONTINUING", time, json!({ "A03": dead }))
    };
    let (first, waits) = (checked(1, "13T19:00:00", 1), report(TOWN, 2, "CONTINUING", "15T00:00:00", json!({ "A03": 20 })));
    for (reports, dead) in [
        (vec![first.clone(), checked(3, "15T00:00:00", 12)], Some(1)),
        (vec![first.clone(), checked(2, "16T00:00:00", 12)], Some(1)),
        (vec![first, waits, checked(3, "14T00:00:00", 12)], Some(1)),
        (vec![checked(2, "14T00:00:00", 12)], None),
    ] {
        let told = ministry_report::ministry_overview(EVENT, &reports, "220000000000", millis("2017-07-15T08:00:00+08:00"));
        let last = reports.last().unwrap();
        let named: Vec<_> = told.left_out.iter().filter(|(place, _)| place == TOWN).map(|(_, report)| *report).collect();
        assert_eq!(named, [Some(last)]);
        assert!(told.uncounted.contains(last.key.as_str()) && !told.ready.contains(&last));
        assert_eq!(told.verified.totals.get("A03").and_then(serde_json::Value::as_i64), dead);
    }
}

/// Twelve dead left the sums with the first report under the other number, and nobody was asked.
#[test]
fn figures_are_held_against_those_of_an_event_that_was_merged() {
    let other = |time: &str, stated: serde_json::Value| Report {
        key: "other".to_owned(),
        event_no: "0".to_owned(),
        ..report(TOWN, 1, "INITIAL", time, stated)
    };
    let first = report(TOWN, 1, "INITIAL", "13T19:00:00", json!({ "A03": 12 }));
    assert_eq!(asked(&[first.clone(), other("13T21:00:00", json!({ "A02": 50 }))]), ["CH-7563 A03"]);
    assert!(asked(&[first.clone(), other("13T18:30:00", json!({ "A03": 3 }))]).is_empty(), "these were the earlier ones");
    // What was checked under the other number does not hide a fall under its own.
    let between = Report { status: "COUNTY_CHECKED".to_owned(), ..other("13T21:00:00", json!({ "A03": 0 })) };
    assert_eq!(asked(&[first, between, report(TOWN, 2, "CONTINUING", "14T00:00:00", json!({ "A03": 3 }))]), ["CH-7558 A03"]);
}

#[tokio::test]
async fn a_report_under_a_number_that_was_merged_away_is_not_passed_without_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    for (event, as_of, stated) in [("b", 1_i64, r#"{"A03": 12}"#), ("a", 2, r#"{"A03": 3}"#)] {
        Stored::first(event, as_of, stated).put(&store).await;
    }
    report_actions::merge(&store, "a", "b", "one flood", Actor::unrecorded("")).await.unwrap();
    let step = report_actions::Step { act: ReportAction::Check, office: COUNTY, reason: "", at: 3, officer: None };
    assert_eq!(report_actions::apply_step(&store, "a", &step).await.unwrap_err().code, crate::OPEN_QUESTIONS);
}

/// The dead of one disaster took the place of those of another for good, and a merge in the wrong direction stayed.
#[tokio::test]
async fn a_wrong_merge_is_taken_back() {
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

/// Nobody was named, and a second merge left nothing of the first.
#[tokio::test]
async fn who_merges_or_separates_events_or_adds_figures_stands_in_the_ledger() {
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
    let said: Vec<serde_json::Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let row = |decision: &str, of: &[&str]| json!({ "decision": decision, "of": of.join(" "), "who": "li" });
    let expected = [
        row("disaster-merge", &[EVENT, "***"]),
        row("disaster-merge", &[EVENT, INTO]),
        row("disaster-separate", &[EVENT, INTO]),
        row("disaster-figures", &[EVENT]),
    ];
    assert_eq!(said, expected);
    let journal = store.read("SELECT reason FROM disaster_act ORDER BY reason", &[]).await.unwrap();
    let second = format!("{INTO} second");
    assert_eq!(journal.iter().map(|row| row.str(0)).collect::<Vec<_>>(), [second.as_str(), "mistyped first", "third"]);
}

/// The dead of another flood, entered under a wrong number, stood beside this one's for good.
#[tokio::test]
async fn published_figures_are_taken_back_by_the_file_that_brought_them() {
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
    let said: Vec<serde_json::Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    assert_eq!(said, [json!({ "decision": "disaster-figures-remove", "of": EVENT, "who": "li" })]);
}

/// Its daily report of 9:30 was late, and its figures were stale from 9:00 on.
#[test]
fn what_a_prefecture_typed_goes_by_its_own_clock() {
    let prefecture = "220200000000";
    for (kind, of_county, of_prefecture) in [
        ("INITIAL", "13T20:00:00", "13T22:00:00"),
        ("CONTINUING", "14T09:00:00", "14T10:00:00"),
        ("ZERO", "14T09:00:00", "14T10:00:00"),
        ("FINAL", "18T19:00:00", "21T19:00:00"),
    ] {
        for (place, due) in [(TOWN, of_county), (COUNTY, of_county), (prefecture, of_prefecture)] {
            let mut typed = report(place, 1, kind, "13T19:00:00", json!({ "A02": 100 }));
            typed.submitted_at = millis(&format!("2017-07-{due}+08:00")) + 1_000;
            assert_eq!(typed.seconds_late(), 1, "{kind} {place}");
        }
    }
    let typed = [report(prefecture, 1, "INITIAL", "13T19:00:00", json!({ "A02": 100 }))];
    assert!(at(&typed, "220000000000", "14T09:59:59").places.stale.is_empty());
    assert_eq!(at(&typed, "220000000000", "14T10:00:00").places.stale, [prefecture]);
}

/// The console said that twelve dead must be reported at once, and the report was refused for too few of them.
#[tokio::test]
async fn a_mistyped_year_does_not_stop_a_direct_report() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let mistyped = millis("2107-07-13T19:00:00+08:00");
    for (key, seq, as_of, stated) in [("a", 1_i64, mistyped, r#"{"A03": 1}"#), ("b", 2, 1, r#"{"A03": 12}"#)] {
        Stored { stated, ..Stored::continuing(key, seq, as_of, "COUNTY_CHECKED") }.put(&store).await;
    }
    let step = report_actions::Step { act: ReportAction::Report, office: COUNTY, reason: "", at: 3, officer: None };
    assert_eq!(report_actions::apply_step(&store, "b", &step).await.unwrap().status, "REPORTED");
}

/// Its dead were in no sum, and once the missing report had come it was not among those to be sent.
#[tokio::test]
async fn a_report_that_does_not_count_is_not_marked_as_reported() {
    let folder = tempfile::tempdir().unwrap();
    let store = Store::scratch(folder.path()).await.unwrap();
    let step = report_actions::Step { act: ReportAction::Report, office: "220000", reason: "", at: 9, officer: None };
    let ahead = millis("2107-07-13T19:00:00+08:00");
    for (key, seq, as_of, counts) in
        [("gap", 2_i64, 5_i64, false), ("first", 1, 4, true), ("older", 3, 3, false), ("ahead", 4, ahead, false)]
    {
        Stored::continuing(key, seq, as_of, "PROV_CHECKED").put(&store).await;
        let refusal = report_actions::apply_step(&store, key, &step).await.err().map(|fault| fault.code);
        assert_eq!(refusal, (!counts).then_some(crate::ILLEGAL_ACT), "{key}");
    }
    assert_eq!(report_actions::apply_step(&store, "gap", &step).await.unwrap().status, "REPORTED");
}

/// A report with a slip in its day was refused, yet the view of that day and the curve had its figures.
#[test]
fn a_report_with_older_figures_counts_for_no_earlier_time_either() {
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
    assert_eq!(at(&reports, COUNTY, "16T09:00:00").totals["A03"], 12, "one that is dated far ahead stops nothing");
    reports[2].submitted_at = millis("2107-07-16T08:00:00+08:00");
    assert_eq!(at(&reports, COUNTY, "16T09:00:00").totals["A03"], 12, "nor where the sender's clock has that year");
}
