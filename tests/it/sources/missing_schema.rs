//! An adapter whose dataset has no schema.

use std::fs;

use crate::support::file_hub::{FULL_CSV, FileHub, PERSONS};

#[tokio::test(flavor = "multi_thread")]
async fn check_reports_a_dataset_without_a_schema_and_suggests_one() {
    let hub = FileHub::new().await;
    hub.add("cards", "", FULL_CSV, ". = []");
    hub.add("other", "", FULL_CSV, PERSONS);
    assert!(hub.hub.run(&["check"]).await.status.success());
    let file = hub.dir.path().join("adapters/cards/adapter.toml");
    let valid = fs::read_to_string(&file).unwrap();
    for (dataset, hint) in
        [("persno", "did you mean `person`?"), ("housheold/v2", "did you mean `household`?"), ("zoo", "household")]
    {
        fs::write(&file, valid.replace("['person']", &format!("['person', '{dataset}']"))).unwrap();
        let output = hub.hub.run(&["check", "-o", "json"]).await;
        assert_eq!(output.status.code(), Some(1), "{dataset}");
        let fault = &serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()["faults"][0];
        assert_eq!(fault["code"], "CH-4100");
        assert!(
            fault["message"].as_str().unwrap().contains(dataset) && fault["hint"].as_str().unwrap().contains(hint),
            "{fault}"
        );
    }
}
