//! A source clears the ID number in a record, and a reviewer decides whether the number was wrong.

use identity::index::{
    manual::NO_CORRECTION,
    review::{Answer, CHANGED_BACK, ObsoleteReason, ReviewTask},
};
use serde_json::json;

use super::{HOMES, NUMBERS, PHONES, Town, Word, but, claims, dibao, family, grant, namesakes, person};
use crate::store::{Db, on_both};

on_both! {
    who_was_taken_for_dead_lives_again
    a_claim_leaves_the_namesake_whose_number_was_emptied
    the_birthday_may_be_corrected_with_it
    a_number_that_was_right_stays_and_is_asked_about_once
    a_number_that_is_entered_again_is_not_taken_away
    what_has_lost_no_number_raises_nothing
    a_version_before_that_is_lost_holds_no_record_up
}

async fn asked(town: &Town) -> Vec<ReviewTask> {
    town.desk.index.reviews(Some("open"), Some("number-emptied"), 99).await.unwrap()
}

fn cremation(number: Option<&str>) -> Word {
    let mut record = json!({"_of": "220171000001", "cremation_no": "220171000001", "home_code": "220171", "name": "王芳",
        "died_on": "2017-06-20", "cremated_at": "2017-06-22T09:00:00+08:00"});
    record.as_object_mut().unwrap().extend(number.map(|number| ("id_number".to_owned(), number.into())));
    ("funeral", "funeral-record", record)
}

fn registered(fields: [&str; 3]) -> Word {
    but(person("b", "m:1", fields), &json!({"_of": "m:1"}))
}

/// The second namesake is eligible, and a cremation record carried her number before it was cleared.
async fn taken_for_dead(db: Db) -> (Town, ReviewTask) {
    let town = namesakes(db).await;
    grant(&town, true).await;
    town.say(vec![cremation(Some(NUMBERS[1]))]).await;
    town.say(vec![cremation(None)]).await;
    assert_eq!(claims(&town).await, [false, false]);
    let [review] = asked(&town).await.try_into().unwrap();
    (town, review)
}

async fn who_was_taken_for_dead_lives_again(db: Db) {
    let (town, review) = taken_for_dead(db).await;
    let done = town.desk.answer(&review.id, Answer::Correct, "she has come to the office").await.unwrap();
    assert_eq!((claims(&town).await, asked(&town).await.len()), ([false, true], 0));
    assert!(!town.tell().await[&review.event_id].contains(town.owner("b/m:1").await.as_str()));
    town.desk.undo(&done.parted.unwrap().change, "that was her sister").await.unwrap();
    assert_eq!((claims(&town).await, asked(&town).await.len()), ([false, false], 1));
    town.desk.answer(&review.id, Answer::Correct, "it was herself").await.unwrap();
    let found = town.say(vec![cremation(Some(NUMBERS[0]))]).await;
    town.agrees(&[(&found[0], "a/m:1")]).await;
    assert_eq!(claims(&town).await, [false, true]);
}

/// Both versions arrive in one batch. The number's real owner arrives after the decision.
async fn a_claim_leaves_the_namesake_whose_number_was_emptied(db: Db) {
    let town = Town::new(db).await;
    town.say(vec![registered([NUMBERS[0], HOMES[1], ""]), registered(["", HOMES[1], PHONES[1]])]).await;
    grant(&town, true).await;
    assert_eq!(claims(&town).await, [true, false]);
    town.desk.answer(&asked(&town).await[0].id, Answer::Correct, "she has no card").await.unwrap();
    town.say(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], PHONES[0]])]).await;
    assert_eq!(claims(&town).await, [false, false]);
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

/// The review is opened even though the old number does not fit the new birthday.
async fn the_birthday_may_be_corrected_with_it(db: Db) {
    let town = Town::new(db).await;
    town.say(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], PHONES[0]]), registered([NUMBERS[0], HOMES[1], ""])]).await;
    town.say(vec![but(registered(["", HOMES[1], ""]), &json!({"birth_date": "2005-03-04"}))]).await;
    let [review] = asked(&town).await.try_into().unwrap();
    town.desk.answer(&review.id, Answer::Correct, "she has no card").await.unwrap();
    assert_ne!(town.owner("b/m:1").await, town.owner("a/m:1").await);
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

async fn a_number_that_was_right_stays_and_is_asked_about_once(db: Db) {
    let (town, review) = taken_for_dead(db).await;
    town.desk.answer(&review.id, Answer::Accept, "the family says so").await.unwrap();
    town.say(vec![cremation(Some(NUMBERS[1])), cremation(None)]).await;
    assert_eq!((claims(&town).await, asked(&town).await.len()), ([false, false], 0));
}

async fn a_number_that_is_entered_again_is_not_taken_away(db: Db) {
    let (town, review) = taken_for_dead(db).await;
    let refusal = async || town.desk.answer(&review.id, Answer::Correct, "a namesake's").await.unwrap_err().code;
    town.say(vec![cremation(Some(NUMBERS[1]))]).await;
    assert_eq!(refusal().await, CHANGED_BACK);
    town.say(vec![cremation(Some(NUMBERS[0]))]).await;
    let other = town.desk.index.reviews(Some("open"), None, 99).await.unwrap().into_iter().find(ReviewTask::is_renumbering);
    town.desk.answer(&other.unwrap().id, Answer::Correct, "saw the certificate").await.unwrap();
    assert_eq!((refusal().await, town.desk.obsolete_reason(&review.id).await), (NO_CORRECTION, Some(ObsoleteReason::Withdrawn)));
    assert_eq!(claims(&town).await, [false, true]);
}

async fn a_version_before_that_is_lost_holds_no_record_up(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![cremation(Some(NUMBERS[1]))]).await;
    town.desk.store.write("DELETE FROM latest", &[]).await.unwrap();
    let emptied = town.say(vec![cremation(None)]).await;
    town.agrees(&[(&emptied[0], "b/m:1")]).await;
}

/// Covers a case that never had a number, and a member who stays while one with a number leaves.
async fn what_has_lost_no_number_raises_nothing(db: Db) {
    let town = namesakes(db).await;
    let case =
        |count| but(dibao(), &json!({"_of": "c", "applicant_ref": "m:1", "applicant_name": "王芳", "covered_count": count}));
    let home = |members| but(family("b", members), &json!({"_of": "h"}));
    let members = [("王芳", "m:1", true), ("王建国", "m:2", true)];
    let mut both = home(&members[..]);
    both.2["members"][1]["id_number"] = "220171197001010053".into();
    town.say(vec![case(2), both]).await;
    town.say(vec![case(1), home(&members[..1])]).await;
    assert!(asked(&town).await.is_empty());
}
