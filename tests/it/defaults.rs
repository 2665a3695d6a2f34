//! Every way of installing the hub gives it the same safe defaults.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::{Value, json};
use settings::keys::Keys;

use crate::support::program;

/// The effective settings with this configuration file.
fn settings(file: &Path) -> BTreeMap<String, Value> {
    let printed = program::expect(0, &["config", "print", "-o", "json", "--config", file.to_str().unwrap()]).stdout;
    let entries: Vec<Value> = serde_json::from_str(&printed).unwrap();
    entries.iter().map(|entry| (entry["key"].as_str().unwrap().to_owned(), entry["value"].clone())).collect()
}

#[test]
fn init_the_package_and_the_chart_have_the_same_safe_defaults() {
    let dir = tempfile::tempdir().unwrap();
    program::expect(0, &["init", dir.path().to_str().unwrap()]);
    let from_init = settings(&dir.path().join("civilhub.toml"));
    for (key, safe) in [
        ("console.separate_duties", json!(true)),
        ("tls.partners_only", json!(true)),
        ("retention.ledger", json!("400d")),
        ("retention.receipts", json!("400d")),
        ("retention.dead_letters", json!("400d")),
        ("retention.files", json!("400d")),
    ] {
        assert_eq!(from_init[key], safe, "{key}");
    }

    // A chart user's own configuration file replaces that of the chart, so an empty file must be safe too.
    let empty = dir.path().join("empty.toml");
    fs::write(&empty, "").unwrap();
    for (file, expected_differences) in [
        (Path::new("packaging/civilhub.toml"), &["hub.data"][..]),
        (Path::new("charts/civilhub/files/civilhub.toml"), &["log.format"]),
        (&empty, &[]),
    ] {
        let installed = settings(file);
        let differences: Vec<&String> = from_init.keys().filter(|key| installed.get(*key) != from_init.get(*key)).collect();
        assert_eq!(differences, expected_differences, "{}", file.display());
    }
}

#[test]
fn the_file_that_init_writes_works_with_rabbitmq() {
    let dir = tempfile::tempdir().unwrap();
    program::expect(0, &["init", dir.path().to_str().unwrap()]);
    let file = dir.path().join("civilhub.toml");
    let chosen = "kind = \"rabbitmq\"\nurl = \"amqp://127.0.0.1\"";
    let text = fs::read_to_string(&file).unwrap().replace("# kind = \"embedded\"", chosen);
    assert!(text.contains(chosen));
    fs::write(&file, text).unwrap();
    assert_eq!(settings(&file)["bus.partitions"].to_string().trim_matches('"'), "16");
    let checked: program::CommandOutput = program::command(&["check"]).current_dir(dir.path()).output().unwrap().into();
    assert_eq!(checked.code, Some(0), "{}", checked.stderr);
    assert!(!checked.stderr.contains("CH-1001"), "{}", checked.stderr);
}

#[test]
fn province_wide_access_must_be_asked_for() {
    let dir = tempfile::tempdir().unwrap();
    let (data, password) = (dir.path().join("data"), dir.path().join("password"));
    fs::write(&password, "a password of twelve or more").unwrap();
    let (folder, password) = (data.to_str().unwrap(), password.to_str().unwrap());
    program::expect(0, &["migrate", "--data", folder]);
    Keys::load_or_create(&data.join("keys.toml"), settings::Suite::Aes).unwrap();
    let add = |name: &str, division: &[&str]| {
        let arguments = ["console", "user", "add", name, "--role", "viewer", "--password-file", password, "--data", folder];
        program::run(&[&arguments, division].concat()).code
    };
    assert_eq!(add("forgotten", &[]), Some(2));
    assert_eq!(add("empty", &["--division", ""]), Some(2));
    assert_eq!(add("county", &["--division", "220104"]), Some(0));
    assert_eq!(add("province", &["--division", "220000"]), Some(0));
    let accounts = program::json(&data, &["console", "user", "list", "-o", "json"]);
    let divisions: Vec<_> = accounts.as_array().unwrap().iter().map(|one| json!([one["name"], one["division"]])).collect();
    assert_eq!(divisions, [json!(["county", "220104"]), json!(["province", ""])]);
}
