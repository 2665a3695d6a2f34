//! Data of one citizen, item or platform does not leak to another.

use std::time::Duration;

use model::clock;
use serde_json::json;

use super::{World, backends};
use crate::support::eventually;

#[tokio::test(flavor = "multi_thread")]
async fn platform_lookup_returns_only_its_own_requests() {
    let world = World::new(None).await;
    world.submit_request("assist-hall", "SL1", "01008", (0, "ACCEPTED"), json!({})).await;
    let person = json!({ "name": "王建国", "id_number": "220171197001010053" });
    let lookup = json!({ "operator": "窗口", "reason": "查询", "person": person });
    for (platform, records) in [("platform-hall", 1), ("platform-dongzhan", 0)] {
        let (status, answer) = world.call(platform, "POST", "/v1/queries/service-request", &lookup, "q1").await;
        assert_eq!((status, answer["records"].as_array().map(Vec::len)), (200, Some(records)), "{platform}: {answer}");
    }
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn mistyped_origin_number_does_not_link_two_citizens() {
    let world = World::new(None).await;
    world.submit_request("assist-hall", "SL1", "01008", (0, "ACCEPTED"), json!({})).await;
    let other = json!({ "applicant_name": "王芳", "applicant_id_number": "220171197001010280", "origin_no": "SL1" });
    world.submit_request("community-platform", "SQ1", "02001", (1, "ACCEPTED"), other).await;
    world.settle().await;
    assert_eq!(world.mail("dept-hrss", 1).await[0]["data"]["record"]["applicant_name"], "王芳");
    world.end().await;
}

/// Approving the living subsidy must not complete the request for the care subsidy.
#[tokio::test(flavor = "multi_thread")]
async fn entitlement_completes_only_the_item_of_its_kind() {
    for backend in backends().await {
        let world = World::new(backend).await;
        world.submit_request("community-platform", "SQ1", "01025", (0, "ACCEPTED"), json!({})).await;
        world.submit_request("community-platform", "SQ2", "01026", (0, "ACCEPTED"), json!({})).await;
        world.settle().await;
        let example = include_str!("../../../schemas/welfare-entitlement/examples/valid/disability-by-number-alone.json");
        let mut record: serde_json::Value = serde_json::from_str(example).unwrap();
        let month = clock::iso_date(clock::today())[..7].replace('-', "");
        let overrides = json!({ "kind": "DIS_LIVING", "person_name": "王建国", "person_id_number": "220171197001010053", "from_month": month });
        record.as_object_mut().unwrap().extend(overrides.as_object().unwrap().clone());
        world.publish("disability-subsidy", "welfare-entitlement", ("E1", 1), &clock::rfc3339(clock::now()), record).await;
        eventually(Duration::from_secs(20), "the case is noted", async || {
            !world.hub.store.read("SELECT 1 FROM service_case", &[]).await.unwrap().is_empty()
        })
        .await;
        world.settle().await;
        let mut states: Vec<String> = world.matters().await.iter().map(|one| format!("{} {}", one.item, one.state)).collect();
        states.sort();
        assert_eq!(states, ["01025 COMPLETED", "01026 DISPATCHED"]);
        world.end().await;
    }
}
