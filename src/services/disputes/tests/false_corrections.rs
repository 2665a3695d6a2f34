//! Tests of newer versions that only look like corrections, and of versions that are sent to nobody.

use serde_json::Value;

use super::*;
use crate::{compare::hash_disputed_value, newer_version::mark_corrected};

/// Delivers two versions with these records, and returns the verdict of comparing the field in them.
async fn verdict(pointer: &str, versions: [&[(&str, Value)]; 2]) -> Verdict {
    let world = Fixture::new().await;
    for (sequence, copies) in (1..).zip(versions) {
        let event = format!("e{sequence}");
        world.route_version(&event, sequence, &copies.iter().map(|(slug, _)| *slug).collect::<Vec<_>>(), &[]).await;
        for (slug, record) in copies {
            world.deliver(&event, slug, &Event::new("tekun", event.as_str().into(), "person", record.clone())).await;
        }
    }
    let versions =
        versions::load_delivered(&world.disputes.store, &object_of("", "/systems/tekun", "person/v1", "k1"), None).await.unwrap();
    let field = Field { dispute: "d", pointer };
    let disputed = hash_disputed_value(&world.disputes, &world.agreements, &field, &versions[0]).await.unwrap();
    compare_version(&world.disputes, &world.agreements, &field, &disputed, &versions[1]).await.unwrap()
}

#[tokio::test]
async fn reordered_members_are_not_a_correction() {
    let got = |names: [&str; 3]| [("p", json!({ "name": names }))];
    let before = got(["张伟", "李娜", "张伟"]);
    assert_eq!(verdict("/name/0", [&before, &got(["李娜", "张伟", "张伟"])]).await, Verdict::Unknown);
    std::assert_matches!(verdict("/name/0", [&before, &got(["张玮", "李娜", "张伟"])]).await, Verdict::Changed(_));
}

/// The copy was made before its agreement had the field, so the missing value proves nothing.
#[tokio::test]
async fn a_copy_that_lacks_a_field_of_other_copies_is_not_a_correction() {
    let (plain, masked) = (("p", json!({ "name": "张伟" })), ("m", json!({ "name": "张*" })));
    assert_eq!(verdict("/name", [std::slice::from_ref(&plain), &[("p", json!({})), masked]]).await, Verdict::Unknown);
    std::assert_matches!(verdict("/name", [&[plain], &[("p", json!({}))]]).await, Verdict::Changed(_));
}

#[tokio::test]
async fn a_version_that_only_withdraws_answers_without_a_second_withdrawal() {
    for is_followed in [false, true] {
        let world = Fixture::new().await;
        world.route_version("e1", 1, &["p"], &[("p", "张伟")]).await;
        let id = world.open("p").await;
        world.route_version("e2", 2, &[], &[]).await;
        let body = json!({ "occurrence": "o-e2", "to": [], "withdrawn": { "p": "gone" } }).to_string();
        world.disputes.store.write("UPDATE ledger SET body = $1 WHERE event_id = 'e2'", &[body.into()]).await.unwrap();
        if is_followed {
            world.route_version("e3", 3, &["m"], &[]).await;
        }
        let dispute = list::find(&world.disputes.store, &id).await.unwrap();
        let NewerVersionCheck::Unknown(newer) = check_for_correction(&world.disputes, &world.agreements, &dispute).await.unwrap()
        else {
            panic!("{is_followed}")
        };
        assert!(mark_corrected(&world.disputes, &world.agreements, &dispute, &newer, "office", "").await.unwrap());
        let receiver = list::receivers(&world.disputes.store, &id).await.unwrap().remove(0);
        assert_eq!((receiver.state.as_str(), receiver.delivery_id.as_str()), ("sent", "gone"), "{is_followed}");
    }
}

/// If they were ordered by ID, an earlier version could close a dispute as corrected.
#[tokio::test]
async fn versions_with_equal_time_and_sequence_follow_ledger_order() {
    let world = Fixture::new().await;
    for (sequence, event) in (1..).zip(["z", "a", "last"]) {
        world.route_version(event, sequence, &["p"], &[]).await;
    }
    for sql in ["UPDATE ledger SET at = 1", "UPDATE object_past SET sequence = 1"] {
        world.disputes.store.write(sql, &[]).await.unwrap();
    }
    let versions =
        versions::load_delivered(&world.disputes.store, &object_of("", "/systems/tekun", "person/v1", "k1"), None).await.unwrap();
    assert_eq!(versions.iter().map(|word| word.event_id.as_str()).collect::<Vec<_>>(), ["z", "a", "last"]);
}
