//! What the ledger says of that which is done by hand.

use serde_json::{Value, json};

use super::{
    courses::{look, look_at},
    desk,
};
use crate::{
    CommunityServices,
    actions::{MatterActor, StepInput, act},
    link,
};

/// Only the course of the matter told of it, under whatever `--by` said.
#[tokio::test]
async fn the_ledger_names_the_user_of_a_command_once() {
    let dir = tempfile::tempdir().unwrap();
    let desk = CommunityServices { officer: Some("li".to_owned()), ..desk(dir.path()).await };
    let first = Box::pin(look(&desk, &[("ACCEPTED", 3)])).await.id;
    Box::pin(look_at(&desk, ("SQ2", "02001"), &[("SUBMITTED", 4)])).await;
    Box::pin(link::move_request(&desk, "SQ2", &first, "office", "the same")).await.unwrap();
    let own = Box::pin(link::separate(&desk, "SQ2", "office", "two after all")).await.unwrap().id;
    let (who, said) = (MatterActor::Office("office".to_owned()), StepInput { step: "take".to_owned(), ..StepInput::default() });
    for repeated in [false, true] {
        assert_eq!(Box::pin(act(&desk, &first, &who, &said)).await.unwrap().repeated, repeated);
    }
    let rows = desk.store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
    let noted: Vec<Value> = rows.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let row = |decision: &str, of: &str| json!({ "decision": decision, "of": of, "who": "li" });
    assert_eq!(noted, [row("service-hand-over", &first), row("service-separate", &own), row("service-act", &first)]);
}
