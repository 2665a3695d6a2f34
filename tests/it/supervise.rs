//! Supervision of a simulated province, against what the simulator planted.

use std::{path::Path, process::Command};

use serde_json::Value;

/// The least in whom every rule has something to find.
const PERSONS: &str = "1500";

fn civilhub(arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_civilhub"));
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB")) {
        command.env_remove(name);
    }
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (output.status.code(), text(output.stdout), text(output.stderr))
}

/// A folder below this one with the truth of the simulation.
fn province(data: &Path) -> std::path::PathBuf {
    let entries = std::fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path());
    entries.into_iter().find(|path| path.join("truth/alerts.csv").is_file()).expect("the demo keeps its province")
}

/// A seed with which a case of each of the ten rules is planted. Payments are drawn by the month, and in some months so small a
/// province has none to another's account.
fn seed_with_every_rule() -> String {
    let has_all = |seed: &String| {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("province");
        let (code, _, err) = civilhub(&["simulate", "--persons", PERSONS, "--seed", seed, "--out", out.to_str().unwrap()]);
        assert_eq!(code, Some(0), "{err}");
        let alerts = std::fs::read_to_string(out.join("truth/alerts.csv")).unwrap();
        (1..=10).all(|rule| alerts.contains(&format!("\nR{rule},")))
    };
    (1..=20).map(|seed: u8| seed.to_string()).find(has_all).expect("every rule is planted now and then")
}

#[test]
fn each_rule_finds_what_was_planted_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("hub");
    let data_text = data.to_str().unwrap();
    let seed = seed_with_every_rule();
    let (code, out, err) = civilhub(&["demo", "--persons", PERSONS, "--seed", &seed, "--once", "--data", data_text]);
    assert_eq!(code, Some(0), "{out}\n{err}");
    let (code, _, err) = civilhub(&["supervise", "run", "--data", data_text]);
    assert_eq!(code, Some(0), "{err}");
    let (code, out, err) = civilhub(&["supervise", "alerts", "--state", "open", "-o", "json", "--data", data_text]);
    assert_eq!(code, Some(0), "{err}");
    let alerts: Vec<Value> = serde_json::from_str(&out).unwrap();
    let province = province(&data);
    let truth = province.to_str().unwrap();
    let (code, out, err) = civilhub(&["supervise", "score", "--truth", truth, "-o", "json", "--data", data_text]);
    assert_eq!(code, Some(0), "{out}\n{err}");
    let scores: Vec<Value> = serde_json::from_str(&out).unwrap();
    let rules: Vec<&str> = scores.iter().map(|score| score["rule"].as_str().unwrap()).collect();
    assert_eq!(rules, ["R1", "R2", "R3", "R4", "R5", "R6", "R7", "R8", "R9", "R10"]);
    for score in &scores {
        assert!(score["planted"].as_u64().unwrap() > 0, "{score}");
        assert!(score["precision"].as_f64().unwrap() >= 0.99 && score["recall"].as_f64().unwrap() >= 0.99, "{score}");
    }
    // A rule over what is stored finds what the rules found while records arrived.
    let (code, out, err) =
        civilhub(&["supervise", "backtest", "--rule", "config/rules/R1.toml", "-o", "json", "--data", data_text]);
    assert_eq!(code, Some(0), "{err}");
    let tested: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(tested["hits"].as_u64().unwrap() as usize, alerts.iter().filter(|alert| alert["rule"] == "R1").count());
}
