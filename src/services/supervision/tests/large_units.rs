//! Tests of persons with very many facts, as when a clerk enters one ID number for everyone.

use serde_json::json;

use super::{Fixture, case, grant, payment};

/// The rule must stay within its step budget.
#[tokio::test]
async fn evaluates_hundreds_of_marriages_of_one_person() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-case", "case", &["p1"], case("UD", "IN_BENEFIT")).await;
    for year in 2018..2218 {
        for (business, month) in [("IA", 2), ("ID", 3)].into_iter().take(if year == 2020 { 1 } else { 2 }) {
            let act = json!({ "business": business, "registered_at": format!("{year}-0{month}-01") });
            world.ingest("marriage", "marriage-registration", &format!("{business}{year}"), &["p1"], act).await;
        }
    }
    let found = world.engine(Some("R4")).backtest().await.unwrap();
    let named = found.alerts.values().flat_map(|alert| alert.evidence.as_array().unwrap()).map(|cause| &cause["subject"]);
    assert!(found.failed.is_empty());
    assert_eq!(named.collect::<Vec<_>>(), ["IA2020"]);
}

/// Otherwise each would be compared with the holder's facts and flagged for a second case.
#[tokio::test]
async fn many_persons_who_give_one_number_are_not_treated_as_its_holder() {
    let review_sql = "INSERT INTO review_item (id, reason, state, person_key, other_key, system, event_id, evidence, decision, opened_at, \
                 closed_at) VALUES ($1, 'number-held-by-other-name', 'open', $1, 'holder', '', '', '', '', 0, 0)";
    for (strangers, is_flagged) in [(40, true), (41, false)] {
        let world = Fixture::new().await;
        world.ingest("urban-dibao", "assistance-case", "own", &["holder"], case("UD", "IN_BENEFIT")).await;
        for stranger in (0..strangers).map(|number| format!("p{number}")) {
            world.ingest("rural-dibao", "assistance-case", &stranger, &[&stranger], case("RD", "IN_BENEFIT")).await;
            world.store.write(review_sql, &[stranger.into()]).await.unwrap();
        }
        let found = world.engine(Some("R2")).backtest().await.unwrap();
        assert_eq!(!found.alerts.is_empty(), is_flagged, "{strangers}");
    }
}

/// The clerk's payments must not be reloaded for every page of bank lines.
#[tokio::test]
async fn evaluates_a_thousand_accounts_of_one_person_in_one_batch() {
    let world = Fixture::new().await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-30" })).await;
    let accounts = || (1..=1_100).map(|number| format!("622{number:04}"));
    for account in accounts() {
        world.ingest("urban-dibao", "assistance-payment", &account, &["p1"], grant("UD", "201704", &account, "王丽")).await;
    }
    world.store.write("UPDATE fact SET due = 0", &[]).await.unwrap();
    for account in accounts() {
        let line = payment("201706", "PAID", &account, if account.ends_with('0') { "赵强" } else { "王丽" });
        world.ingest("fund-payment", "assistance-payment", &account, &[&format!("account:{account}")], line).await;
    }
    world.engine(None).run_batch(&crate::shards::all()).await.unwrap();
    assert!(world.texts("SELECT object_id FROM fact WHERE due > 0").await.is_empty());
    let found = world.texts("SELECT rule || ' ' || COUNT(*) FROM alert GROUP BY rule ORDER BY rule").await;
    assert_eq!(found, ["R1 1100", "R8 110"]);
}

/// Without a budget, thousands of cases and deaths of one person would block everyone else for an hour.
#[tokio::test]
async fn the_step_budget_stops_a_rule_and_skipped_records_keep_their_alerts() {
    let world = Fixture::new().await;
    let reviewed = |day: usize| {
        let mut case = case("UD", "IN_BENEFIT");
        case["history"][1]["at"] = json!(format!("2017-01-{day:02}T09:00:00+08:00"));
        case
    };
    for (person, count) in [("crowd", 28), ("other", 1)] {
        for day in 1..=count {
            let name = format!("{person}{day}");
            world.ingest("urban-dibao", "assistance-case", &name, &[person], reviewed(day)).await;
            world.ingest("funeral", "funeral-record", &name, &[person], json!({ "died_on": "2017-04-30" })).await;
        }
    }
    world.engine(Some("review-death")).drain().await.unwrap();
    let mut limited = world.engine(Some("review-death"));
    limited.steps = 1;
    let found = limited.backtest().await.unwrap();
    assert_eq!((found.condition_runs, found.evaluated, found.alerts.len(), found.skipped.len()), (2, 2, 2, 27));
    assert_eq!(found.failed.values().map(|fault| fault.code).collect::<Vec<_>>(), [crate::TOO_MANY_FACTS]);
    // New records are evaluated first, whatever their key order.
    world.ingest("urban-dibao", "assistance-case", "late", &["crowd"], reviewed(29)).await;
    limited.drain().await.unwrap();
    assert_eq!(world.texts("SELECT state || COUNT(*) FROM alert GROUP BY state").await, ["open30"]);
}
