//! Tests of how later records change an alert.

use serde_json::json;

use super::{Fixture, case};
use crate::{
    actions::{self, ActionRequest, AlertAction},
    gather::{FactGraph, Scope},
};
use settings::keys::Keys;

/// Creates the case of a household of five, two of whom have died.
async fn bereaved() -> Fixture {
    let world = Fixture::new().await;
    let mut urban = case("UD", "IN_BENEFIT");
    urban["household_ref"] = json!("family:7");
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], urban).await;
    world.ingest("urban-dibao", "household", "h", &["p1", "p2", "p3", "p4", "p5"], json!({ "household_ref": "family:7" })).await;
    dies(&world, "p2").await;
    dies(&world, "p3").await;
    assert_eq!(world.open().await, ["review-death ud"]);
    world
}

async fn dies(world: &Fixture, person: &str) {
    world.ingest("funeral", "funeral-record", person, &[person], json!({ "died_on": "2017-06-02" })).await;
}

/// Applies an officer's action to the only alert.
async fn decide(world: &Fixture, action: AlertAction) {
    let task = actions::task(&world.store, &world.texts("SELECT id FROM alert").await[0]).await.unwrap();
    let request = ActionRequest { action, officer: "li.wei", to: "", note: "已复核" };
    actions::apply_action(&world.store, &Keys::dry_run(), &task, &request).await.unwrap();
}

/// The case may end months after the stay.
#[tokio::test]
async fn r5_alert_stays_when_the_case_ends_after_the_stay() {
    let world = Fixture::new().await;
    let stay = json!({ "category": "LI", "status": "SETTLED", "admit_date": "2016-07-03" });
    world.ingest("s", "medical-settlement", "below", &["p1"], stay).await;
    for status in ["IN_BENEFIT", "TERMINATED"] {
        let mut dibao = case("UD", status);
        dibao["begin_month"] = json!("201602");
        world.ingest("s", "assistance-case", "ud", &["p1"], dibao).await;
        assert_eq!(world.open().await, ["R5 below"], "{status}");
    }
    // If no step gives the end date, the settlement API does not grant the category either.
    let mut dibao = case("UD", "IN_BENEFIT");
    (dibao["begin_month"], dibao["status"]) = (json!("201602"), json!("TERMINATED"));
    world.ingest("s", "assistance-case", "ud", &["p1"], dibao).await;
    assert!(world.open().await.is_empty());
}

/// Closing the review of one death must not hide later deaths in the household.
#[tokio::test]
async fn only_a_new_cause_reopens_a_closed_review() {
    let world = bereaved().await;
    let stays_closed = async |persons: &[&str]| {
        for person in persons {
            dies(&world, person).await;
            assert!(world.open().await.is_empty(), "another record of the death of {person}");
        }
    };
    decide(&world, AlertAction::Close).await;
    stays_closed(&["p2", "p3"]).await;
    world.store.write("UPDATE alert SET due_on = '2017-01-01'", &[]).await.unwrap();
    dies(&world, "p4").await;
    assert_eq!(world.open().await, ["review-death ud"]);
    assert_ne!(world.texts("SELECT due_on FROM alert").await, ["2017-01-01"]);
    decide(&world, AlertAction::Close).await;
    stays_closed(&["p2", "p3", "p4"]).await;
    decide(&world, AlertAction::Reopen).await;
    decide(&world, AlertAction::Suppress).await;
    dies(&world, "p5").await;
    assert!(world.open().await.is_empty(), "a suppressed alert stays suppressed");
}

/// The limit of ten evidence facts must not hide a new cause.
#[tokio::test]
async fn an_eleventh_cause_reopens_a_closed_review() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], case("UD", "IN_BENEFIT")).await;
    let wage = || json!({ "kinds": ["WAGE"], "outcome": "FOUND", "answered_at": "2017-06-01T09:00:00+08:00" });
    for answer in 0..10 {
        world.ingest("econ-verify", "asset-query", &format!("a{answer}"), &["p1"], wage()).await;
    }
    assert_eq!(world.open().await, ["review-wage ud"]);
    decide(&world, AlertAction::Close).await;
    world.ingest("econ-verify", "asset-query", "b", &["p1"], wage()).await;
    assert_eq!(world.open().await, ["review-wage ud"]);
    // An alert closed by an earlier release, which listed fewer causes, stays closed.
    decide(&world, AlertAction::Close).await;
    world.store.write("UPDATE alert SET evidence = '[]'", &[]).await.unwrap();
    world.store.write("UPDATE fact SET due = 1", &[]).await.unwrap();
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn the_history_records_a_reopening_by_a_new_cause() {
    let world = bereaved().await;
    decide(&world, AlertAction::Close).await;
    for person in ["p4", "p5"] {
        dies(&world, person).await;
        assert_eq!(world.open().await, ["review-death ud"]);
    }
    decide(&world, AlertAction::Close).await;
    let acts = actions::history(&world.store, &Keys::dry_run(), &world.texts("SELECT id FROM alert").await[0]).await.unwrap();
    let acts: Vec<_> = acts.iter().map(|act| (act.act.as_str(), act.officer.as_str())).collect();
    assert_eq!(acts, [("closed", "li.wei"), ("new-cause", ""), ("closed", "li.wei")]);
}

#[tokio::test]
async fn a_deleted_death_is_removed_from_the_evidence() {
    let world = bereaved().await;
    world.ingest("funeral", "funeral-record", "p2", &["p2"], json!({ "op": "delete" })).await;
    assert_eq!(world.open().await, ["review-death ud"]);
    let evidence = &world.texts("SELECT evidence FROM alert").await[0];
    assert!(evidence.contains("\"p3\"") && !evidence.contains("\"p2\""), "{evidence}");
}

/// A death that was retracted while the alert was closed must not be listed when it reopens.
#[tokio::test]
async fn a_reopened_review_lists_only_current_causes() {
    for (person, record) in [("p2", json!({ "op": "delete" })), ("namesake", json!({ "died_on": "2017-06-02" }))] {
        let world = bereaved().await;
        decide(&world, AlertAction::Close).await;
        world.ingest("funeral", "funeral-record", "p2", &[person], record).await;
        assert!(world.open().await.is_empty());
        dies(&world, "p4").await;
        assert_eq!(world.open().await, ["review-death ud"]);
        let evidence = &world.texts("SELECT evidence FROM alert").await[0];
        assert_eq!(["\"p2\"", "\"p3\"", "\"p4\""].map(|cause| evidence.contains(cause)), [false, true, true], "{evidence}");
    }
}

/// After a split, the evidence keeps only the household's own deaths.
#[tokio::test]
async fn a_namesakes_death_is_removed_from_the_evidence() {
    let world = bereaved().await;
    world.ingest("funeral", "funeral-record", "p2", &["namesake"], json!({ "died_on": "2017-06-02" })).await;
    world.store.write("UPDATE fact SET due = 1", &[]).await.unwrap();
    assert_eq!(world.open().await, ["review-death ud"]);
    let evidence = &world.texts("SELECT evidence FROM alert").await[0];
    assert!(evidence.contains("\"p3\"") && !evidence.contains("\"p2\""), "{evidence}");
}

/// A split and its undoing must not give an overdue alert a new due date.
#[tokio::test]
async fn undoing_a_split_restores_the_alerts_due_date() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], case("UD", "IN_BENEFIT")).await;
    dies(&world, "p1").await;
    assert_eq!(world.open().await, ["review-death ud"]);
    let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published, undone) \
               VALUES ('s', 'person.split', 'a', 'b', '', 10, 0, 'u'), ('u', 'person.merged', 'a', 'b', '', 20, 0, '')";
    world.store.write(sql, &[]).await.unwrap();
    for (ended, is_kept) in [
        ("person_key = 'a', changed_at = 15", true),
        ("person_key = 'b', changed_at = 15", true),
        ("person_key = 'c', changed_at = 15", false),
        ("person_key = 'a', changed_at = 5", false),
        ("person_key = 'a', changed_at = 25", false),
        ("person_key = 'a', changed_at = 15, evidence = '[]'", false),
    ] {
        let sql = format!("UPDATE alert SET state = 'gone', due_on = '2017-01-01', {ended}");
        world.store.write(&sql, &[]).await.unwrap();
        world.store.write("UPDATE fact SET due = 1", &[]).await.unwrap();
        assert_eq!(world.open().await, ["review-death ud"]);
        assert_eq!(world.texts("SELECT due_on FROM alert").await == ["2017-01-01"], is_kept, "{ended}");
    }
}

#[tokio::test]
async fn a_closed_review_with_incomplete_evidence_stays_closed() {
    let world = bereaved().await;
    decide(&world, AlertAction::Close).await;
    world.store.write("UPDATE alert SET evidence = '[]'", &[]).await.unwrap();
    world.store.write("UPDATE fact SET at = 1", &[]).await.unwrap();
    world.engine(None).reevaluate_all().await.unwrap();
    assert_eq!(world.texts("SELECT state FROM alert").await, ["closed"]);
}

/// `known_from` must not move to the date of the change.
#[tokio::test]
async fn an_undated_case_keeps_its_alerts_when_it_changes() {
    let world = Fixture::new().await;
    let mut case = case("TK", "IN_BENEFIT");
    case["quality"] = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case.clone()).await;
    let stay = json!({ "category": "LI", "status": "SETTLED", "admit_date": "2017-07-03", "aid_pay": "12.34" });
    world.ingest("med-aid", "medical-settlement", "stay", &["p1"], stay).await;
    let care = json!({ "kind": "DIS_CARE", "status": "active", "to_month": "201707", "amount_month": "100.00" });
    world.ingest("disability-subsidy", "welfare-entitlement", "care", &["p1"], care).await;
    assert_eq!(world.open().await, ["R3 care", "R5 stay"]);
    (case["amount_month"], case["time"]) = (json!("550.00"), json!("2017-09-01T00:00:00+08:00"));
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case).await;
    assert_eq!(world.open().await, ["R3 care", "R5 stay"]);
}

/// The date of entering a care home is not the start of the support.
#[tokio::test]
async fn support_may_predate_the_admission_to_a_care_home() {
    let world = Fixture::new().await;
    let tekun = |day: &str, rule: &str, time: &str| {
        json!({ "category": "TK", "status": "IN_BENEFIT", "apply_date": day, "time": format!("{time}T00:00:00+08:00"),
            "history": [{ "step": "IN_BENEFIT", "at": format!("{day}T00:00:00+08:00") }],
            "quality": [{ "rule": rule, "level": "warn", "field": "apply_date" }] })
    };
    world.ingest("tekun", "assistance-case", "p1", &["p1"], tekun("2006-01-01", "apply-date-unknown", "2017-07-01")).await;
    for person in ["p1", "p2"] {
        let entered = tekun("2018-01-10", "apply-date-from-admission", "2018-02-01");
        world.ingest("tekun", "assistance-case", person, &[person], entered).await;
        for (category, day) in [("TK", "2017-09-03"), ("LI", "2017-09-03"), ("DB", "2018-01-10")] {
            let stay = json!({ "category": category, "status": "SETTLED", "admit_date": day });
            world.ingest("med-aid", "medical-settlement", &format!("{category}-{person}"), &[person], stay).await;
        }
    }
    assert_eq!(world.open().await, ["R5 DB-p1", "R5 DB-p2", "R5 LI-p1"]);
}

#[tokio::test]
async fn an_orphan_allowance_justifies_stays_only_in_its_months() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-case", "tk", &["p1"], case("TK", "TERMINATED")).await;
    let orphan = json!({ "kind": "ORPHAN", "status": "ended", "from_month": "201703", "to_month": "201706" });
    world.ingest("s", "welfare-entitlement", "orphan", &["p1"], orphan).await;
    for (subject, day) in [("before", "2017-02-28"), ("first", "2017-03-01"), ("within", "2017-06-30"), ("after", "2017-07-01")] {
        let stay = json!({ "category": "TK", "status": "SETTLED", "admit_date": day });
        world.ingest("s", "medical-settlement", subject, &["p1"], stay).await;
    }
    assert_eq!(world.open().await, ["R5 after", "R5 before"]);
    world.ingest("s", "welfare-entitlement", "orphan", &["p1"], json!({ "op": "delete" })).await;
    assert_eq!(world.open().await, ["R5 after", "R5 before", "R5 first", "R5 within"]);
}

#[tokio::test]
async fn an_alert_follows_the_current_person_of_its_record() {
    let world = Fixture::new().await;
    for person in ["p1", "p2"] {
        let granted = json!({ "category": "UD", "status": "APPROVED", "near_relative": true });
        world.ingest("s", "assistance-case", "c", &[person], granted).await;
        assert_eq!(world.open().await, ["R7-unfiled c"]);
        assert_eq!(world.texts("SELECT person_key FROM alert").await, [person]);
    }
}

/// The order decides which ten facts are shown as evidence, so it must not depend on storage order.
#[tokio::test]
async fn linked_facts_have_a_stable_order() {
    for order in [["a", "b", "c"], ["c", "a", "b"]] {
        let world = Fixture::new().await;
        world.ingest("urban-dibao", "household", "h", &["p1"], json!({ "household_ref": "family:7" })).await;
        for subject in order {
            world.ingest("urban-dibao", "assistance-case", subject, &["p2"], json!({ "household_ref": "family:7" })).await;
        }
        let scope = Scope { persons: ["p1".to_owned()].into(), ..Scope::default() };
        let mut graph = FactGraph::new(&world.store, &Keys::dry_run());
        graph.load(&scope).await.unwrap();
        let batch = graph.batch(&scope);
        let subjects: Vec<&str> = batch.units[0].facts.iter().map(|(index, _)| batch.facts[*index].subject.as_str()).collect();
        assert_eq!(subjects, ["h", "a", "b", "c"], "{order:?}");
    }
}

/// Benefits due during a deleted tekun case must not be flagged, and benefits after it must be.
#[tokio::test]
async fn tekun_ended_by_deletion_lasts_until_that_month() {
    let world = Fixture::new().await;
    let deletion = || json!({ "op": "delete", "time": "2018-03-01T00:00:00+08:00" });
    for (person, category, to) in [("p1", "TK", "201803"), ("p2", "TK", "201804"), ("p3", "UD", "201803"), ("p4", "TK", "201804")]
    {
        if person != "p4" {
            world.ingest("old", "assistance-case", person, &[person], case("RD", "TERMINATED")).await;
        }
        world.ingest("new", "assistance-case", person, &[person], case(category, "IN_BENEFIT")).await;
        let living = json!({ "kind": "DIS_LIVING", "status": "active", "to_month": to });
        world.ingest("s", "welfare-entitlement", person, &[person], living).await;
    }
    world.ingest("old", "assistance-case", "p5", &["p5"], case("LI", "IN_BENEFIT")).await;
    world.ingest("new", "assistance-case", "p5", &["p5"], case("TK", "IN_BENEFIT")).await;
    for (subject, person, day) in [("within", "p5", "2018-03-31"), ("after", "p4", "2018-04-01")] {
        let stay = json!({ "category": "TK", "status": "SETTLED", "admit_date": day });
        world.ingest("s", "medical-settlement", subject, &[person], stay).await;
    }
    assert!(world.open().await.is_empty());
    for person in ["p1", "p2", "p3", "p4", "p5"] {
        world.ingest("new", "assistance-case", person, &[person], deletion()).await;
    }
    assert_eq!(world.open().await, ["R3-living p2", "R3-living p3", "R3-living p4", "R5 after"]);
    // The case was deleted by mistake and is restored.
    world.ingest("new", "assistance-case", "p4", &["p4"], case("TK", "IN_BENEFIT")).await;
    assert_eq!(world.open().await, ["R3-living p2", "R3-living p3"]);
}

/// The support applied on the day of the stay, so the alert must survive the deletion of the case.
#[tokio::test]
async fn r5_counts_deleted_tekun_where_the_settlement_api_does() {
    let world = Fixture::new().await;
    world.ingest("old", "assistance-case", "p1", &["p1"], case("LI", "IN_BENEFIT")).await;
    world.ingest("new", "assistance-case", "p1", &["p1"], case("TK", "IN_BENEFIT")).await;
    for (subject, category, day) in
        [("right", "TK", "2018-02-28"), ("below", "LI", "2018-02-28"), ("low", "LI", "2018-03-01"), ("high", "TK", "2018-03-01")]
    {
        let stay = json!({ "category": category, "status": "SETTLED", "admit_date": day });
        world.ingest("s", "medical-settlement", subject, &["p1"], stay).await;
    }
    assert_eq!(world.open().await, ["R5 below", "R5 low"]);
    world.ingest("new", "assistance-case", "p1", &["p1"], json!({ "op": "delete", "time": "2018-03-01T00:00:00+08:00" })).await;
    assert_eq!(world.open().await, ["R5 below"]);
}

/// Otherwise the closed alert would list a death that nobody reviewed, and never reopen for it.
#[tokio::test]
async fn closing_an_alert_does_not_cover_causes_added_since() {
    let world = bereaved().await;
    let shown = actions::task(&world.store, &world.texts("SELECT id FROM alert").await[0]).await.unwrap();
    dies(&world, "p4").await;
    assert_eq!(world.open().await, ["review-death ud"]);
    for action in [AlertAction::Close, AlertAction::Suppress] {
        let request = ActionRequest { action, officer: "li.wei", to: "", note: "已复核" };
        assert_eq!(
            actions::apply_action(&world.store, &Keys::dry_run(), &shown, &request).await.unwrap_err().code,
            actions::ALERT_CONFLICT
        );
    }
    // A running batch is about to add the next cause.
    dies(&world, "p5").await;
    let slow = world.evaluate(&crate::shards::all()).await;
    decide(&world, AlertAction::Close).await;
    slow.save(&world.store).await.unwrap();
    assert_eq!(world.open().await, ["review-death ud"]);
}

#[tokio::test]
async fn r5_flags_a_stay_after_orphan_veteran_or_low_income_status_ends() {
    let allowance = |kind| json!({ "kind": kind, "status": "ended", "from_month": "201703", "to_month": "201706" });
    let mut low = case("LI", "IN_BENEFIT");
    low["end_month"] = "201706".into();
    for (category, dataset, mut entitlement) in [
        ("TK", "welfare-entitlement", allowance("ORPHAN")),
        ("YF", "welfare-entitlement", allowance("VETERAN")),
        ("LI", "assistance-case", low),
    ] {
        let world = Fixture::new().await;
        world.ingest("s", dataset, "ended", &["p1"], entitlement.clone()).await;
        for (subject, day) in [("before", "2010-01-01"), ("within", "2017-06-30"), ("after", "2017-07-01")] {
            let stay = json!({ "category": category, "status": "SETTLED", "admit_date": day });
            world.ingest("s", "medical-settlement", subject, &["p1"], stay).await;
        }
        assert_eq!(world.open().await, ["R5 after"], "{category}");
        entitlement.as_object_mut().unwrap().retain(|field, _| field != "to_month" && field != "end_month");
        world.ingest("s", dataset, "renewed", &["p1"], entitlement).await;
        assert!(world.open().await.is_empty(), "{category}");
    }
}

/// The veterans' system states no last month.
#[tokio::test]
async fn r5_flags_a_stay_after_the_month_in_which_an_allowance_ended() {
    let world = Fixture::new().await;
    for status in ["active", "ended"] {
        world.ingest("s", "welfare-entitlement", "yf", &["p1"], json!({ "kind": "VETERAN", "status": status })).await;
    }
    for day in ["2017-07-31", "2017-08-01"] {
        world
            .ingest("s", "medical-settlement", day, &["p1"], json!({ "category": "YF", "status": "SETTLED", "admit_date": day }))
            .await;
    }
    assert_eq!(world.open().await, ["R5 2017-08-01"]);
}

/// The settlement may have been paid before the death was known.
#[tokio::test]
async fn r5_flags_a_settlement_after_the_death() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-case", "ud", &["p1"], case("UD", "IN_BENEFIT")).await;
    for day in ["2017-06-20", "2017-06-21"] {
        let sale = json!({ "category": "DB", "status": "SETTLED", "admit_date": day, "aid_pay": "100.00" });
        world.ingest("med-aid", "medical-settlement", day, &["p1"], sale).await;
    }
    assert!(world.open().await.is_empty());
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-06-20" })).await;
    assert_eq!(world.open().await, ["R5 2017-06-21", "review-death ud"]);
}

/// A household may apply again under its old row. Its earlier settlements must not be flagged.
#[tokio::test]
async fn an_earlier_case_under_the_same_key_justifies_its_settlements() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-case", "rd", &["p1"], case("RD", "TERMINATED")).await;
    for day in ["2016-06-20", "2017-02-20"] {
        let bill = json!({ "category": "DB", "status": "SETTLED", "admit_date": day, "aid_pay": "100.00" });
        world.ingest("med-aid", "medical-settlement", day, &["p1"], bill).await;
    }
    let reapplication = json!({ "category": "RD", "status": "IN_BENEFIT", "apply_date": "2017-06-01" });
    world.ingest("s", "assistance-case", "rd", &["p1"], reapplication).await;
    assert_eq!(world.open().await, ["R5 2017-02-20"]);
}

/// The substitute application date must not make tekun overlap with all earlier dibao.
#[tokio::test]
async fn an_undated_case_is_not_double_coverage_before_it_is_known() {
    let world = Fixture::new().await;
    let mut tekun = case("TK", "IN_BENEFIT");
    tekun["quality"] = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
    for (person, last) in [("p1", "201706"), ("p2", "201707")] {
        let mut dibao = case("UD", "IN_BENEFIT");
        dibao["end_month"] = json!(last);
        world.ingest("tekun", "assistance-case", &format!("tk-{person}"), &[person], tekun.clone()).await;
        world.ingest("s", "assistance-case", last, &[person], dibao).await;
    }
    assert_eq!(world.open().await, ["R2 201707"]);
}
