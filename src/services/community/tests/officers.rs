//! Tests of the ledger entries for manual actions.

use serde_json::{Value, json};

use super::{
    state_changes::{report, report_for},
    test_services,
};
use crate::{
    CommunityServices,
    actions::{MatterActor, StepInput, act},
    link,
};

/// The ledger records the CLI user, whatever `--by` says.
#[tokio::test]
async fn the_ledger_records_each_manual_action_once_with_its_user() {
    let dir = tempfile::tempdir().unwrap();
    let services = CommunityServices { officer: Some("li".to_owned()), ..test_services(dir.path()).await };
    let first = Box::pin(report(&services, &[("ACCEPTED", 3)])).await.id;
    Box::pin(report_for(&services, ("SQ2", "02001"), &[("SUBMITTED", 4)])).await;
    Box::pin(link::move_request(&services, "SQ2", &first, "office", "the same")).await.unwrap();
    let separated = Box::pin(link::separate(&services, "SQ2", "office", "two after all")).await.unwrap().id;
    let (actor, input) =
        (MatterActor::Office("office".to_owned()), StepInput { step: "take".to_owned(), ..StepInput::default() });
    for repeated in [false, true] {
        assert_eq!(Box::pin(act(&services, &first, &actor, &input)).await.unwrap().repeated, repeated);
    }
    let rows = services.store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
    let recorded: Vec<Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let row = |decision: &str, of: &str| json!({ "decision": decision, "of": of, "who": "li" });
    assert_eq!(recorded, [row("service-hand-over", &first), row("service-separate", &separated), row("service-act", &first)]);
}
