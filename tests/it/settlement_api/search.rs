//! Finding a settlement with the console's search.

use std::time::Duration;

use serde_json::json;

use super::harness::{FIRST, Harness, number};
use crate::{
    store::{Db, on_both},
    support::{console, eventually},
};

on_both! {
    the_console_finds_a_settlement_and_its_patient
}

async fn the_console_finds_a_settlement_and_its_patient(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let (store, listen) = (&harness.running.hub.store, harness.running.listen.unwrap());
    let search = async |role: &str, division: &str, term: &str| console::search(store, listen, (role, division), term).await;
    let bill = json!({ "visit_no": "M1", "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "333.33", "in_scope": "333.33" });
    let (_, settled) = harness.post(FIRST, "/v1/aid/settlements", bill, "m1").await;
    let settle_no = settled["settle_no"].as_str().unwrap();
    let is_found = async || search("viewer", "220171", settle_no).await.iter().any(|link| link.starts_with("/console/records/"));
    eventually(Duration::from_secs(60), "the settlement is found", is_found).await;
    assert!(search("administrator", "220102", settle_no).await.is_empty());

    let key = store.read("SELECT person_key FROM person", &[]).await.unwrap()[0].text(0);
    let file = format!("/console/citizens?key={key}");
    for (role, division) in [("auditor", ""), ("reviewer", "220171")] {
        assert_eq!(search(role, division, &key).await, [file.as_str()], "{role}");
    }
    for (role, division) in [("reviewer", "220102"), ("operator", "220171")] {
        assert!(search(role, division, &key).await.is_empty(), "{role}");
    }
    for term in [number(0).as_str(), "王建国", "王建国0011", "no-such-key"] {
        assert!(search("auditor", "", term).await.is_empty(), "{term} must find nothing");
    }
    harness.running.stop().await;
}
