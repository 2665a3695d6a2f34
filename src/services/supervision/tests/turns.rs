//! When the engine looks at facts, and how often.

use serde_json::json;

use super::{World, case, payment};
use crate::{engine::RuleEngine, rule};
use settings::keys::Keys;

#[tokio::test]
async fn a_condition_is_asked_once_for_records_that_are_alike_to_it() {
    let world = World::new().await;
    for number in 0..120 {
        let record = payment(&format!("2016{:02}", number % 12 + 1), "PAID", "622", "王丽");
        world.tell("fund-payment", "assistance-payment", &format!("payment {number}"), &["p1"], record).await;
    }
    // It reads the month, of which there are twelve; who is paid is the same each time.
    for (rule, most) in [("R1", 12), ("R8", 1)] {
        let found = world.engine(Some(rule)).backtest().await.unwrap();
        assert_eq!((found.looked, found.asked), (120, most), "{rule}");
    }
    world.tell("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2016-10-20" })).await;
    let found = world.engine(Some("R1")).backtest().await.unwrap();
    assert_eq!((found.alerts.len(), found.asked), (20, 12), "every payment of November and December has its alert");
}

/// Each was held against all others: a thousand took 15 seconds, and nobody else was looked at meanwhile.
#[tokio::test]
async fn many_cases_of_one_person_are_held_against_samples_and_give_the_same_alerts() {
    let world = World::new().await;
    for number in 0..300 {
        let mut record = case(["UD", "RD"][number % 2], ["IN_BENEFIT", "ADJUSTED", "TERMINATED"][number % 3]);
        record["apply_date"] = json!(format!("{}-{:02}-05", 1990 + number / 12, number % 12 + 1));
        world.tell("urban-dibao", "assistance-case", &format!("case {number:03}"), &["p1"], record).await;
    }
    let sampled = world.engine(Some("R2")).backtest().await.unwrap();
    let text = std::fs::read_to_string("../../../config/rules/R2.toml").unwrap().replace("pairwise = true", "");
    let whole = vec![rule::Rule::parse(&text, "R2.toml").unwrap()];
    let whole = RuleEngine::new(world.store.clone(), Keys::dry_run(), whole).backtest().await.unwrap();
    assert_eq!(sampled.alerts.len(), 199, "all that run but the youngest of urban dibao");
    assert!(sampled.alerts.keys().eq(whole.alerts.keys()));
    let beside_few = sampled.alerts.iter().filter(|(id, alert)| alert.evidence != whole.alerts[*id].evidence);
    assert!(beside_few.count() > 150, "most name what a sample has shown");
}

/// Each filing of an official was held against the cases of all: a thousand took a minute.
#[tokio::test]
async fn a_rule_sees_only_the_facts_that_share_what_it_names_and_gives_the_same_alerts() {
    let world = World::new().await;
    for number in 0..40 {
        let mut granted = case("UD", ["APPROVED", "TERMINATED"][number % 2]);
        (granted["household_ref"], granted["near_relative"]) = (json!(format!("family:F{number}")), json!(true));
        world.tell("s", "assistance-case", &format!("case {number}"), &[&format!("p{number}")], granted).await;
        let filing =
            json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": format!("certificate:F{}", number + 10) });
        world.tell("s", "oversight-filing", &format!("filing {number}"), &["official"], filing).await;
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

/// `p1` has 6,001 payments, all of them due.
async fn with_a_crowd() -> World {
    let world = World::new().await;
    world.tell("fund-payment", "assistance-payment", "first", &["p1"], payment("201707", "PAID", "622", "王丽")).await;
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

/// All of them were judged five times, once for each part that was taken up.
#[tokio::test]
async fn all_that_is_due_of_one_person_is_done_in_one_batch() {
    let world = with_a_crowd().await;
    let due = async || world.texts("SELECT object_id FROM fact WHERE due > 0").await.len();
    assert_eq!(due().await, 6_001);
    world.engine(Some("R1")).run_batch().await.unwrap();
    assert_eq!(due().await, 0);
}

/// While payments to one account came at 500 a second, all earlier ones were read again without a pause.
#[tokio::test]
async fn supervision_rests_after_a_crowd_was_read_for_little_unless_others_wait() {
    let world = with_a_crowd().await;
    let engine = world.engine(Some("R1"));
    let pay = async |subject: &str, person: &str| {
        world.tell("fund-payment", "assistance-payment", subject, &[person], payment("201708", "PAID", subject, "王丽")).await;
    };
    assert!(engine.run_batch().await.unwrap().is_zero(), "all were new");
    pay("next", "p1").await;
    assert!(!engine.run_batch().await.unwrap().is_zero());
    pay("last", "p1").await;
    for other in 0..300 {
        pay(&format!("other{other}"), &format!("q{other}")).await;
    }
    assert!(engine.run_batch().await.unwrap().is_zero());
}

#[tokio::test]
async fn supervision_rests_beside_a_load_and_not_beside_less() {
    let world = World::new().await;
    let engine = world.engine(None);
    world.tell("funeral", "funeral-record", "d", &["p2"], json!({ "died_on": "2017-05-20" })).await;
    let (one, other) = tokio::join!(Box::pin(engine.run_batch()), Box::pin(engine.run_batch()));
    assert_ne!(one.unwrap().is_zero(), other.unwrap().is_zero(), "of two tasks one does the batch");
    for (queue, messages, rests) in [("records.0", 10_000, false), ("deliver.a-bank", 500_000, false), ("records.1", 1, true)] {
        let sql = "INSERT INTO queue_depth (queue, messages, at) VALUES ($1, $2, 0)";
        world.store.write(sql, &[queue.into(), messages.into()]).await.unwrap();
        world.tell("fund-payment", "assistance-payment", queue, &["p1"], payment("2017-07", "PAID", "6228", "王丽")).await;
        assert_eq!(!engine.run_batch().await.unwrap().is_zero(), rests, "{queue}");
        let due = world.store.read("SELECT object_id FROM fact WHERE due > 0", &[]).await.unwrap();
        assert!(due.is_empty(), "it goes on all the same");
    }
}

#[tokio::test]
async fn a_new_rule_is_held_against_old_facts_and_a_changed_one_ends_its_alerts() {
    let world = World::new().await;
    for person in ["p1", "p2"] {
        world.tell("urban-dibao", "assistance-payment", person, &[person], payment("201706", "PAID", person, "王丽")).await;
        world.tell("funeral", "funeral-record", person, &[person], json!({ "died_on": "2017-05-20" })).await;
    }
    let notice = json!({ "kind": "REVIEW", "from_date": "2017-06-01", "to_date": "2017-06-02" });
    world.tell("disclosure", "disclosure-notice", "short", &[], notice).await;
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

/// Each router has an engine. The slower one filed an alert that a correction had ended, or ended one that held again, for good.
#[tokio::test]
async fn a_verdict_on_earlier_facts_does_not_undo_a_later_one() {
    let world = World::new().await;
    let dies = |day: &str| world.tell("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": day }));
    world.tell("urban-dibao", "assistance-payment", "june", &["p1"], payment("201706", "PAID", "622", "王丽")).await;
    for (first, then, expected) in [("2017-05-20", "2017-08-20", vec![]), ("2017-09-20", "2017-05-20", vec!["R1 june"])] {
        dies("2017-05-19").await;
        if !expected.is_empty() {
            assert_eq!(world.open().await, expected);
        }
        dies(first).await;
        let slow = world.engine(None).evaluate_due().await.unwrap().unwrap();
        dies(then).await;
        assert_eq!(world.open().await, expected);
        slow.file(&world.store).await.unwrap();
        assert_eq!(world.open().await, expected);
    }
}
