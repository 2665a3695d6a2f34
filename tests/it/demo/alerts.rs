//! Supervision of a simulated province, against what the simulator planted.

use std::path::Path;

use crate::support::program::{expect, json};

/// Finds a seed that plants a case for each of the ten rules. Payments depend on the month, and a small province sometimes has
/// none to a third party's account.
pub fn seed_with_every_rule(persons: &str) -> String {
    let has_all = |seed: &String| {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("province");
        expect(0, &["simulate", "--persons", persons, "--seed", seed, "--out", out.to_str().unwrap()]);
        let alerts = std::fs::read_to_string(out.join("truth/alerts.csv")).unwrap();
        (1..=10).all(|rule| alerts.contains(&format!("\nR{rule},")))
    };
    (1..=20).map(|seed: u8| seed.to_string()).find(has_all).expect("every rule is planted now and then")
}

pub fn each_rule_finds_what_was_planted_and_nothing_else(data: &Path) {
    expect(0, &["supervise", "run", "--data", data.to_str().unwrap()]);
    let alerts = json(data, &["supervise", "alerts", "--state", "open", "-o", "json"]);
    let scores = json(data, &["supervise", "score", "--truth", data.join("province").to_str().unwrap(), "-o", "json"]);
    let (alerts, scores) = (alerts.as_array().unwrap(), scores.as_array().unwrap());
    let (leads, scores): (Vec<_>, Vec<_>) = scores.iter().partition(|score| score["rule"].as_str().unwrap().starts_with("lead-"));
    let sum = |field: &str| leads.iter().map(|score| score[field].as_f64().unwrap()).sum::<f64>();
    // Rejected source rows hide some planted persons, and some benefits of others.
    assert!(sum("planted") > 0.0 && sum("right") >= 0.8 * sum("planted") && sum("right") >= 0.7 * sum("found"), "{leads:?}");
    let listed = json(data, &["supervise", "leads", "--state", "open", "-o", "json"]);
    assert_eq!(listed.as_array().unwrap().len() as u64, sum("found") as u64);
    assert!(alerts.iter().all(|alert| alert["severity"] != "lead"));
    let rules: Vec<&str> = scores.iter().map(|score| score["rule"].as_str().unwrap()).collect();
    assert_eq!(rules, ["R1", "R2", "R3", "R4", "R5", "R6", "R7", "R8", "R9", "R10"]);
    for score in scores {
        assert!(score["planted"].as_u64().unwrap() > 0, "{score}");
        assert!(score["precision"].as_f64().unwrap() >= 0.99 && score["recall"].as_f64().unwrap() >= 0.99, "{score}");
    }
    // A backtest over stored data finds the same cases as live evaluation.
    let tested = json(data, &["supervise", "backtest", "--rule", "config/rules/R1.toml", "-o", "json"]);
    assert_eq!(tested["hits"].as_u64().unwrap() as usize, alerts.iter().filter(|alert| alert["rule"] == "R1").count());
}
