//! What later records do to an alert.

use serde_json::json;

use super::{World, case};

/// `known_from` moved to the day of the change, and the alerts were gone.
#[tokio::test]
async fn a_case_without_a_beginning_keeps_its_alerts_when_it_changes() {
    let world = World::new().await;
    let mut case = case("TK", "IN_BENEFIT");
    case["quality"] = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
    world.tell("tekun", "assistance-case", "tk", &["p1"], case.clone()).await;
    let stay = json!({ "category": "LI", "status": "SETTLED", "admit_date": "2017-07-03", "aid_pay": "12.34" });
    world.tell("med-aid", "medical-settlement", "stay", &["p1"], stay).await;
    let care = json!({ "kind": "DIS_CARE", "status": "active", "to_month": "201707", "amount_month": "100.00" });
    world.tell("disability-subsidy", "welfare-entitlement", "care", &["p1"], care).await;
    assert_eq!(world.open().await, ["R3 care", "R5 stay"]);
    (case["amount_month"], case["time"]) = (json!("550.00"), json!("2017-09-01T00:00:00+08:00"));
    world.tell("tekun", "assistance-case", "tk", &["p1"], case).await;
    assert_eq!(world.open().await, ["R3 care", "R5 stay"]);
}
