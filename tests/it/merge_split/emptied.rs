//! A source clears the ID number in a record, and a reviewer decides whether the number was wrong.

use identity::index::{
    manual::NO_CORRECTION,
    review::{Answer, CHANGED_BACK, ObsoleteReason, ReviewTask},
};
use serde_json::json;

use super::{HOMES, NUMBERS, PHONES, SourceRecord, Town, dibao, eligibility, family, grant, namesakes, person, with_fields};
use crate::store::{Db, on_both};

on_both! {
    correction_restores_a_person_wrongly_marked_dead
    eligibility_does_not_pass_to_the_owner_of_a_cleared_number
    birthday_may_change_together_with_the_cleared_number
    confirmed_number_stays_and_is_reviewed_only_once
    number_that_is_entered_again_cannot_be_removed
    record_that_lost_no_number_opens_no_review
    missing_previous_version_does_not_block_the_record
}

async fn emptied_reviews(town: &Town) -> Vec<ReviewTask> {
    town.stewardship.index.reviews(Some("open"), Some("number-emptied"), 99).await.unwrap()
}

fn cremation(number: Option<&str>) -> SourceRecord {
    let mut record = json!({"_of": "220171000001", "cremation_no": "220171000001", "home_code": "220171", "name": "王芳",
        "died_on": "2017-06-20", "cremated_at": "2017-06-22T09:00:00+08:00"});
    record.as_object_mut().unwrap().extend(number.map(|number| ("id_number".to_owned(), number.into())));
    ("funeral", "funeral-record", record)
}

fn registered(fields: [&str; 3]) -> SourceRecord {
    with_fields(person("b", "m:1", fields), &json!({"_of": "m:1"}))
}

/// The second namesake is eligible, and a cremation record carried her number before it was cleared.
async fn wrongly_marked_dead(db: Db) -> (Town, ReviewTask) {
    let town = namesakes(db).await;
    grant(&town, true).await;
    town.route(vec![cremation(Some(NUMBERS[1]))]).await;
    town.route(vec![cremation(None)]).await;
    assert_eq!(eligibility(&town).await, [false, false]);
    let [review] = emptied_reviews(&town).await.try_into().unwrap();
    (town, review)
}

async fn correction_restores_a_person_wrongly_marked_dead(db: Db) {
    let (town, review) = wrongly_marked_dead(db).await;
    let done = town.stewardship.answer(&review.id, Answer::Correct, "she has come to the office").await.unwrap();
    assert_eq!((eligibility(&town).await, emptied_reviews(&town).await.len()), ([false, true], 0));
    assert!(!town.notify_all().await[&review.event_id].contains(town.owner("b/m:1").await.as_str()));
    town.stewardship.undo(&done.parted.unwrap().change, "that was her sister").await.unwrap();
    assert_eq!((eligibility(&town).await, emptied_reviews(&town).await.len()), ([false, false], 1));
    town.stewardship.answer(&review.id, Answer::Correct, "it was herself").await.unwrap();
    let found = town.route(vec![cremation(Some(NUMBERS[0]))]).await;
    town.assert_assigned(&[(&found[0], "a/m:1")]).await;
    assert_eq!(eligibility(&town).await, [false, true]);
}

/// Both versions arrive in one batch. The number's real owner arrives after the decision.
async fn eligibility_does_not_pass_to_the_owner_of_a_cleared_number(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![registered([NUMBERS[0], HOMES[1], ""]), registered(["", HOMES[1], PHONES[1]])]).await;
    grant(&town, true).await;
    assert_eq!(eligibility(&town).await, [true, false]);
    town.stewardship.answer(&emptied_reviews(&town).await[0].id, Answer::Correct, "she has no card").await.unwrap();
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], PHONES[0]])]).await;
    assert_eq!(eligibility(&town).await, [false, false]);
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

/// The review is opened even though the old number does not fit the new birthday.
async fn birthday_may_change_together_with_the_cleared_number(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], PHONES[0]]), registered([NUMBERS[0], HOMES[1], ""])]).await;
    town.route(vec![with_fields(registered(["", HOMES[1], ""]), &json!({"birth_date": "2005-03-04"}))]).await;
    let [review] = emptied_reviews(&town).await.try_into().unwrap();
    town.stewardship.answer(&review.id, Answer::Correct, "she has no card").await.unwrap();
    assert_ne!(town.owner("b/m:1").await, town.owner("a/m:1").await);
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

async fn confirmed_number_stays_and_is_reviewed_only_once(db: Db) {
    let (town, review) = wrongly_marked_dead(db).await;
    town.stewardship.answer(&review.id, Answer::Accept, "the family says so").await.unwrap();
    town.route(vec![cremation(Some(NUMBERS[1])), cremation(None)]).await;
    assert_eq!((eligibility(&town).await, emptied_reviews(&town).await.len()), ([false, false], 0));
}

async fn number_that_is_entered_again_cannot_be_removed(db: Db) {
    let (town, review) = wrongly_marked_dead(db).await;
    let refusal = async || town.stewardship.answer(&review.id, Answer::Correct, "a namesake's").await.unwrap_err().code;
    town.route(vec![cremation(Some(NUMBERS[1]))]).await;
    assert_eq!(refusal().await, CHANGED_BACK);
    town.route(vec![cremation(Some(NUMBERS[0]))]).await;
    let other =
        town.stewardship.index.reviews(Some("open"), None, 99).await.unwrap().into_iter().find(ReviewTask::is_renumbering);
    town.stewardship.answer(&other.unwrap().id, Answer::Correct, "saw the certificate").await.unwrap();
    assert_eq!(
        (refusal().await, town.stewardship.obsolete_reason(&review.id).await),
        (NO_CORRECTION, Some(ObsoleteReason::Withdrawn))
    );
    assert_eq!(eligibility(&town).await, [false, true]);
}

async fn missing_previous_version_does_not_block_the_record(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![cremation(Some(NUMBERS[1]))]).await;
    town.stewardship.store.write("DELETE FROM latest", &[]).await.unwrap();
    let emptied = town.route(vec![cremation(None)]).await;
    town.assert_assigned(&[(&emptied[0], "b/m:1")]).await;
}

/// Covers a case that never had a number, and a member who stays while one with a number leaves.
async fn record_that_lost_no_number_opens_no_review(db: Db) {
    let town = namesakes(db).await;
    let case = |count| {
        with_fields(dibao(), &json!({"_of": "c", "applicant_ref": "m:1", "applicant_name": "王芳", "covered_count": count}))
    };
    let home = |members| with_fields(family("b", members), &json!({"_of": "h"}));
    let members = [("王芳", "m:1", true), ("王建国", "m:2", true)];
    let mut both = home(&members[..]);
    both.2["members"][1]["id_number"] = "220171197001010053".into();
    town.route(vec![case(2), both]).await;
    town.route(vec![case(1), home(&members[..1])]).await;
    assert!(emptied_reviews(&town).await.is_empty());
}
