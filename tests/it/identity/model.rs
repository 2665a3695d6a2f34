//! A hub with a custom matching model.

use std::fs;

use identity::{index::PersonIndex, linkage::Model};
use serde_json::json;
use settings::{Config, keys::Keys};

use super::{
    Database,
    linking::{HOME, person_query},
};
use crate::support::program;

const NAMES: [&str; 2] = ["宋浩勇", "宋洁勇"];

#[tokio::test]
async fn custom_model_applies_in_the_hub_and_in_identity_match() {
    let dir = tempfile::tempdir().unwrap();
    let [settings, model, input] =
        ["hub.toml", "identity-model.toml", "people"].map(|name| dir.path().join(name).display().to_string());
    fs::write(&settings, format!("[paths]\npolicies = {0:?}\nadapters = {0:?}\n", dir.path())).unwrap();
    let config = Config::load(Some(settings.as_ref()), None).unwrap();
    let line =
        |name| format!("{}\n", json!({"record_id": name, "name": name, "birth_date": "2004-03-05", "sex": "1", "address": HOME}));
    fs::write(&input, NAMES.map(line).concat()).unwrap();
    for (look_alikes, persons) in [(vec![], 2), (vec!["浩洁".to_owned()], 1)] {
        fs::write(&model, Model { look_alikes, ..Model::built_in().unwrap() }.text()).unwrap();
        let database = Database::sqlite();
        let index = runtime::person_index(&config, &database.open().await, &Keys::dry_run()).unwrap();
        let answers =
            index.resolve(&NAMES.map(|name| person_query("a", name, [name, "", "2004-03-05", "1", HOME, ""]))).await.unwrap();
        assert_eq!(answers.iter().filter(|answer| answer.created).count(), persons);
        let done = program::run(&["identity", "match", "--input", &input, "--output", "-", "--one-by-one", "--model", &model]);
        assert!(done.stderr.contains(&format!("{persons} persons")), "{}", done.stderr);
    }
    fs::write(&model, Model::built_in().unwrap().text().replace("fields.phone", "fields.fax")).unwrap();
    let done = program::run(&["--config", &settings, "check", "-o", "json"]);
    assert!(done.stdout.contains("CH-5401") && done.stdout.contains("identity-model.toml"), "{}", done.stdout);
}
