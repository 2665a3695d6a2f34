//! Tests of when and how often the engine evaluates facts.

use std::time::Duration;

use serde_json::json;

use super::{Fixture, case, payment};
use crate::{engine::RuleEngine, rule, shards};
use settings::keys::Keys;

#[tokio::test]
async fn runs_a_condition_once_for_equivalent_records() {
    let world = Fixture::new().await;
    for number in 0..120 {
        let record = payment(&format!("2016{:02}", number % 12 + 1), "PAID", "622", "王丽");
        world.ingest("fund-payment", "assistance-payment", &format!("payment {number}"), &["p1"], record).await;
    }
    // R1 reads the month, which has twelve values. R8 reads the payee, which never varies.
    for (rule, runs) in [("R1", 12), ("R8", 1)] {
        let found = world.engine(Some(rule)).backtest().await.unwrap();
        assert_eq!((found.evaluated, found.condition_runs), (120, runs), "{rule}");
    }
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2016-10-20" })).await;
    let found = world.engine(Some("R1")).backtest().await.unwrap();
    assert_eq!((found.alerts.len(), found.condition_runs), (20, 12), "every payment of November and December has its alert");
}

/// Comparing each case with all others is quadratic and would block other persons.
#[tokio::test]
async fn sampling_many_cases_gives_the_same_alerts() {
    let world = Fixture::new().await;
    for number in 0..300 {
        let mut record = case(["UD", "RD"][number % 2], ["IN_BENEFIT", "ADJUSTED", "TERMINATED"][number % 3]);
        record["apply_date"] = json!(format!("{}-{:02}-05", 1990 + number / 12, number % 12 + 1));
        world.ingest("urban-dibao", "assistance-case", &format!("case {number:03}"), &["p1"], record).await;
    }
    let sampled = world.engine(Some("R2")).backtest().await.unwrap();
    let text = std::fs::read_to_string("../../../config/rules/R2.toml").unwrap().replace("pairwise = true", "");
    let whole = vec![rule::Rule::parse(&text, "R2.toml").unwrap()];
    let whole = RuleEngine::new(world.store.clone(), Keys::dry_run(), whole).backtest().await.unwrap();
    assert_eq!(sampled.alerts.len(), 199, "all active cases except the newest urban dibao case");
    assert!(sampled.alerts.keys().eq(whole.alerts.keys()));
    let from_samples = sampled.alerts.iter().filter(|(id, alert)| alert.evidence != whole.alerts[*id].evidence);
    assert!(from_samples.count() > 150, "most alerts take their evidence from a sample");
}

/// Without `sharing`, each of an official's filings would be compared with all cases.
#[tokio::test]
async fn sharing_restricts_the_facts_and_gives_the_same_alerts() {
    let world = Fixture::new().await;
    for number in 0..40 {
        let mut granted = case("UD", ["APPROVED", "TERMINATED"][number % 2]);
        (granted["household_ref"], granted["near_relative"]) = (json!(format!("family:F{number}")), json!(true));
        world.ingest("s", "assistance-case", &format!("case {number}"), &[&format!("p{number}")], granted).await;
        let filing =
            json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": format!("certificate:F{}", number + 10) });
        world.ingest("s", "oversight-filing", &format!("filing {number}"), &["official"], filing).await;
    }
    let found = async |text: &str| {
        let rules = vec![rule::Rule::parse(text, "own.toml").unwrap()];
        let alerts = RuleEngine::new(world.store.clone(), Keys::dry_run(), rules).backtest().await.unwrap().alerts;
        alerts.into_values().map(|alert| (alert.subject, alert.evidence)).collect::<Vec<_>>()
    };
    for (id, hits) in [("R7", 15), ("R7-unfiled", 5)] {
        let text = std::fs::read_to_string(format!("../../../config/rules/{id}.toml")).unwrap();
        let shared = found(&text).await;
        assert_eq!((shared.len(), &shared), (hits, &found(&text.replace("sharing = ", "# ")).await), "{id}");
    }
    let counting = "id = 'own'\nname = ''\nseverity = 'low'\nowner = 'county'\nof = 'oversight-filing'\nsharing = 'certificates'\n\
        when = 'length(array(.facts.\"assistance-case\") ?? []) == 1'";
    assert_eq!(found(counting).await.len(), 30);
}

/// Creates 6,001 payments to `p1`, all due for evaluation.
async fn with_a_crowd() -> Fixture {
    let world = Fixture::new().await;
    world.ingest("fund-payment", "assistance-payment", "first", &["p1"], payment("201707", "PAID", "622", "王丽")).await;
    let numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 6000)";
    for copies in [
        "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
         SELECT object_id || i, dataset, system, subject, division, event_id, sequence, body, at, due, deleted FROM fact, n",
        "INSERT INTO fact_link (object_id, kind, value, gone) SELECT object_id || i, kind, value, gone FROM fact_link, n",
    ] {
        world.store.write(&format!("{numbers} {copies}"), &[]).await.unwrap();
    }
    world
}

#[tokio::test]
async fn evaluates_all_due_facts_of_one_person_in_one_batch() {
    let world = with_a_crowd().await;
    let due = async || world.texts("SELECT object_id FROM fact WHERE due > 0").await.len();
    // The facts are new at first, and are then marked as a merge marks them.
    for mark in ["UPDATE fact SET due = at", "UPDATE fact SET due = at + 1"] {
        world.store.write(mark, &[]).await.unwrap();
        assert_eq!(due().await, 6_001);
        world.engine(Some("R1")).run_batch(&shards::all()).await.unwrap();
        assert_eq!(due().await, 0, "{mark}");
    }
}

/// A steady stream of payments to one account must not make the engine reread all earlier payments without pause.
#[tokio::test]
async fn throttles_after_an_expensive_batch_unless_other_facts_wait() {
    let world = with_a_crowd().await;
    world.store.write("UPDATE fact SET due = 0", &[]).await.unwrap();
    let mut engine = world.engine(Some("R1"));
    engine.page_size = 2;
    let pay = async |subject: &str, person: &str| {
        world.ingest("fund-payment", "assistance-payment", subject, &[person], payment("201708", "PAID", subject, "王丽")).await;
    };
    pay("ordinary", "a").await;
    assert_eq!(engine.run_batch(&shards::all()).await.unwrap(), Duration::from_secs(1));
    pay("next", "p1").await;
    assert!(engine.run_batch(&shards::all()).await.unwrap() > Duration::from_secs(1));
    pay("last", "p1").await;
    pay("other", "q").await;
    assert!(engine.run_batch(&shards::all()).await.unwrap().is_zero());
}

#[tokio::test]
async fn only_a_yielding_engine_throttles_during_a_bulk_load() {
    let world = Fixture::new().await;
    let (mut dedicated, mut yielding) = (world.engine(Some("R1")), world.engine(Some("R1")).yielding_to_routers());
    (dedicated.page_size, yielding.page_size) = (1, 1);
    for (queue, messages, is_load) in [("records.0", 10_000, false), ("deliver.a-bank", 500_000, false), ("records.1", 1, true)] {
        let sql = "INSERT INTO queue_depth (queue, messages, at) VALUES ($1, $2, 0)";
        world.store.write(sql, &[queue.into(), messages.into()]).await.unwrap();
        for (engine, throttles) in [(&dedicated, false), (&yielding, is_load)] {
            world.ingest("fund-payment", "assistance-payment", queue, &["p1"], payment("2017-07", "PAID", "6228", "王丽")).await;
            assert_eq!(!engine.run_batch(&shards::all()).await.unwrap().is_zero(), throttles, "{queue}");
            let due = world.store.read("SELECT object_id FROM fact WHERE due > 0", &[]).await.unwrap();
            assert!(due.is_empty(), "the batch is still processed");
        }
    }
}

#[tokio::test]
async fn reevaluation_applies_new_rules_and_ends_alerts_of_changed_rules() {
    let world = Fixture::new().await;
    for person in ["p1", "p2"] {
        world.ingest("urban-dibao", "assistance-payment", person, &[person], payment("201706", "PAID", person, "王丽")).await;
        world.ingest("funeral", "funeral-record", person, &[person], json!({ "died_on": "2017-05-20" })).await;
    }
    let notice = json!({ "kind": "REVIEW", "from_date": "2017-06-01", "to_date": "2017-06-02" });
    world.ingest("disclosure", "disclosure-notice", "short", &[], notice).await;
    world.engine(Some("R2")).drain().await.unwrap();
    assert!(world.open().await.is_empty());
    world.engine(None).reevaluate_all().await.unwrap();
    assert_eq!(world.open().await, ["R1 p1", "R1 p2", "R6 short"]);

    let milder = |id, from, to| {
        rule::Rule::parse(&std::fs::read_to_string(format!("../../../config/rules/{id}.toml")).unwrap().replace(from, to), id)
            .unwrap()
    };
    let rules = vec![milder("R1", "PAID", "SENT"), milder("R6", "6 * 86400", "86400")];
    world.store.write("UPDATE fact SET body = 'damaged' WHERE subject = 'p1'", &[]).await.unwrap();
    assert!(RuleEngine::new(world.store.clone(), Keys::dry_run(), rules).reevaluate_all().await.is_err());
    assert_eq!(world.texts("SELECT subject FROM alert WHERE state = 'open'").await, ["p1"]);
}

/// Several engines may evaluate one person. The slower engine must not raise an alert that a correction ended, or end one that applies again.
#[tokio::test]
async fn a_stale_batch_result_does_not_undo_a_newer_one() {
    let world = Fixture::new().await;
    let dies = |day: &str| world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": day }));
    world.ingest("urban-dibao", "assistance-payment", "june", &["p1"], payment("201706", "PAID", "622", "王丽")).await;
    for (first, then, expected) in [("2017-05-20", "2017-08-20", vec![]), ("2017-09-20", "2017-05-20", vec!["R1 june"])] {
        dies("2017-05-19").await;
        if !expected.is_empty() {
            assert_eq!(world.open().await, expected);
        }
        dies(first).await;
        let slow = world.evaluate(&shards::all()).await;
        dies(then).await;
        assert_eq!(world.open().await, expected);
        slow.save(&world.store).await.unwrap();
        assert_eq!(world.open().await, expected);
    }
}
