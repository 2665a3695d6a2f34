//! Undoing and splitting merges of format 1, which has no log of what they moved.

use identity::index::review::{Answer, ReviewTask};
use serde_json::json;

use super::{HOMES, NUMBERS, Town, dibao, family, merge, payment, person, with_fields};
use crate::store::{Db, on_both};

on_both! {
    undo_restores_numbers_and_reviews
    split_restores_numbers_and_reviews
    undo_revives_a_key_that_a_split_created
    case_and_payment_go_with_their_household
    entitlement_follows_the_person_of_its_row
}

/// Rewrites the stored changes as format 1 has them, and runs the upgrade step.
async fn upgrade_from_format_1(town: &Town) {
    for sql in ["DELETE FROM identity_moved", "UPDATE identity_event SET turn = 0", "UPDATE person_event SET records = '?'"] {
        town.stewardship.store.write(sql, &[]).await.unwrap();
    }
    identity::index::upgrade::log_old_merges(&town.stewardship.index).await.unwrap();
}

/// Returns the review about two namesakes. The second one has a former and a current number.
async fn alike(town: &Town) -> ReviewTask {
    for (system, at) in [("a", 0), ("b", 1)] {
        town.route(vec![person(system, "m:1", [NUMBERS[at], HOMES[1], ""])]).await;
    }
    let alike = town.stewardship.index.reviews(Some("open"), None, 1).await.unwrap().remove(0);
    town.route(vec![person("b", "m:1", ["220171201001010140", HOMES[1], ""])]).await;
    let renumbering = town
        .stewardship
        .index
        .reviews(Some("open"), None, 9)
        .await
        .unwrap()
        .into_iter()
        .find(ReviewTask::is_renumbering)
        .unwrap();
    town.stewardship.answer(&renumbering.id, Answer::Accept, "she has had both").await.unwrap();
    alike
}

async fn is_as_before(town: &Town, alike: &ReviewTask) {
    assert_eq!(town.stewardship.index.by_number(NUMBERS[1]).await.unwrap(), Some(town.owner("b/m:1").await));
    let again = town.stewardship.index.review(&alike.id).await.unwrap().item;
    assert_eq!((again.state.as_str(), &again.person_key, &again.other_key), ("open", &alike.person_key, &alike.other_key));
}

async fn undo_restores_numbers_and_reviews(db: Db) {
    let town = Town::new(db).await;
    let alike = alike(&town).await;
    let merged = town.stewardship.answer(&alike.id, Answer::Accept, "by mistake").await.unwrap().change;
    upgrade_from_format_1(&town).await;
    town.stewardship
        .store
        .write("UPDATE review_item SET closed_at = 1 WHERE id = $1", &[alike.id.as_str().into()])
        .await
        .unwrap();
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    is_as_before(&town, &alike).await;
}

async fn split_restores_numbers_and_reviews(db: Db) {
    let town = Town::new(db).await;
    let alike = alike(&town).await;
    merge(&town).await;
    upgrade_from_format_1(&town).await;
    town.stewardship.split(&town.owner("a/m:1").await, &["b/m:1".to_owned()], "namesakes").await.unwrap();
    is_as_before(&town, &alike).await;
}

/// No record has that key as its first key, but the undo must still revive it.
async fn undo_revives_a_key_that_a_split_created(db: Db) {
    let town = Town::new(db).await;
    town.route([("a", 0), ("b", 1)].map(|(system, at)| person(system, "m:1", [NUMBERS[0], HOMES[at], ""])).to_vec()).await;
    let parted = town.stewardship.split(&town.owner("a/m:1").await, &["b/m:1".to_owned()], "cousins").await.unwrap();
    let merged = town.stewardship.merge(&parted.person_key, &parted.split_key, "by mistake", true).await.unwrap();
    upgrade_from_format_1(&town).await;
    town.stewardship.undo(&merged.change, "cousins").await.unwrap();
    assert_eq!([town.owner("a/m:1").await, town.owner("b/m:1").await], [parted.person_key, parted.split_key]);
}

/// One system knows both persons. The other person's earlier payment under the same case stays with her.
async fn case_and_payment_go_with_their_household(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![with_fields(family("b", &[("李秀英", "m:3", true)]), &json!({"household_ref": "family:2"}))]).await;
    town.route(vec![family("b", &[("王芳", "m:1", true)])]).await;
    let case = with_fields(dibao(), &json!({"applicant_ref": "m:1", "applicant_name": "王芳"}));
    let paid = with_fields(payment("b", "m:1"), &json!({"case_no": case.2["case_no"]}));
    let before = town.route(vec![with_fields(paid.clone(), &json!({"payee_ref": "m:3", "payee_name": "李秀英"}))]).await;
    let merged =
        town.stewardship.merge(&town.owner("b/m:3").await, &town.owner("b/m:1").await, "by mistake", false).await.unwrap();
    let events = town.route(vec![case, paid]).await;
    upgrade_from_format_1(&town).await;
    town.stewardship.undo(&merged.change, "not the same").await.unwrap();
    town.assert_assigned(&[(&events[0], "b/m:1"), (&events[1], "b/m:1"), (&before[0], "b/m:3")]).await;
}

/// Only the person record carried new information, but the allowance must follow it in the hub and in the lake.
async fn entitlement_follows_the_person_of_its_row(db: Db) {
    let town = Town::new(db).await;
    for (at, card) in ["m:0", "m:1"].into_iter().enumerate() {
        town.route(vec![with_fields(person("b", card, [NUMBERS[at], HOMES[at], ""]), &json!({"_of": card}))]).await;
    }
    let merged =
        town.stewardship.merge(&town.owner("b/m:0").await, &town.owner("b/m:1").await, "by mistake", false).await.unwrap();
    let allowances = ["m:0", "m:1"].map(|card| {
        let record = json!({"_of": card, "entitlement_no": "LN220171000001", "kind": "SENIOR", "person_ref": card,
            "person_name": "王芳", "division_code": "220171001001", "basis": {"age": 82}, "amount_month": "100.00",
            "from_month": "201707", "status": "active"});
        ("b", "welfare-entitlement", record)
    });
    let events = town.route(allowances.to_vec()).await;
    upgrade_from_format_1(&town).await;
    town.stewardship.undo(&merged.change, "namesakes").await.unwrap();
    town.assert_assigned(&[(&events[0], "b/m:0"), (&events[1], "b/m:1")]).await;
}
