//! A source changes the ID number in a record, and a reviewer decides which number is right.

use std::collections::BTreeMap;

use identity::index::{
    IdentityKeys,
    manual::{MARKED_DIFFERENT, NO_CORRECTION},
    review::{Answer, CHANGED_BACK, ObsoleteReason, ReviewTask},
};
use ledger::archive::close::close;
use model::clock;
use rand::{
    RngExt,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use serde_json::json;
use settings::keys::Keys;
use time::macros::date;
use tokio_util::sync::CancellationToken;

use super::{
    HOMES, NUMBERS, PHONES, Town, eligibility, grant, namesakes, payment, person, randomized::with_seeds, settlement_service,
    with_fields,
};
use crate::store::{Db, on_both};

on_both! {
    correction_moves_eligibility_away_from_the_namesake
    correction_frees_the_wrong_number_for_its_owner
    correction_needs_an_override_for_persons_marked_different
    rejected_number_does_not_link_the_record_to_the_namesake
    rejection_with_a_review_id_of_the_released_version_holds
    stored_placeholder_number_is_not_eligible
    number_can_be_corrected_back_after_other_updates
    record_without_a_number_follows_the_person_it_matches
    one_decision_accepts_a_second_number_for_all_records
    former_number_follows_its_person_when_a_merge_is_reversed
    mistyped_number_does_not_follow_an_undo
    former_number_stays_with_its_person_after_two_merges_and_a_split
    record_that_changed_back_keeps_its_number
    review_of_a_deleted_record_is_flagged_but_can_be_decided
}

async fn renumbering_reviews(town: &Town) -> Vec<ReviewTask> {
    town.stewardship.index.reviews(Some("open"), None, 99).await.unwrap().into_iter().filter(ReviewTask::is_renumbering).collect()
}

/// The record `b/m:1` gets the second number, and the reviewer agrees.
async fn correct(town: &Town) -> ReviewTask {
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    town.stewardship.answer(&renumbering_reviews(town).await[0].id, Answer::Correct, "saw the card").await.unwrap()
}

async fn correction_moves_eligibility_away_from_the_namesake(db: Db) {
    let town = Town::new(db).await;
    let records = [("a", 0, 0), ("b", 0, 1), ("c", 1, 1)];
    town.route(records.map(|(system, number, home)| person(system, "m:1", [NUMBERS[number], HOMES[home], ""])).to_vec()).await;
    let alike = town.stewardship.index.reviews(Some("open"), None, 1).await.unwrap().remove(0);
    assert_eq!(town.stewardship.answer(&alike.id, Answer::Correct, "by mistake").await.unwrap_err().code, NO_CORRECTION);
    let events = grant(&town, true).await;
    let done = correct(&town).await;
    assert_eq!(eligibility(&town).await, [false, true]);
    town.assert_assigned(&[(&events[2], "c/m:1")]).await;
    for change in [done.change, done.parted.unwrap().change] {
        let reason = town.stewardship.reason_of(&town.stewardship.index.change(&change).await.unwrap()).await.unwrap();
        assert_eq!(reason.as_deref(), Some("saw the card"));
        town.stewardship.undo(&change, "it was another card").await.unwrap();
    }
    assert_eq!((eligibility(&town).await, renumbering_reviews(&town).await.len()), ([true, false], 1));
    town.assert_assigned(&[(&events[2], "a/m:1")]).await;
}

async fn correction_frees_the_wrong_number_for_its_owner(db: Db) {
    let town = Town::new(db).await;
    town.route(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])]).await;
    grant(&town, true).await;
    correct(&town).await;
    assert_eq!(eligibility(&town).await, [false, true]);
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    assert_ne!(town.owner("a/m:1").await, town.owner("b/m:1").await);
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

async fn correction_needs_an_override_for_persons_marked_different(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])]).await;
    let (id, one, other) = (renumbering_reviews(&town).await.remove(0).id, town.owner("a/m:1").await, town.owner("b/m:1").await);
    let mut tx = town.stewardship.store.begin().await.unwrap();
    town.stewardship.index.mark_different(&mut tx, &one, &other, "review").await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(town.stewardship.answer(&id, Answer::Correct, "saw the card").await.unwrap_err().code, MARKED_DIFFERENT);
    Box::pin(town.stewardship.answer_despite(&id, Answer::Correct, "saw both cards", true)).await.unwrap();
    assert_eq!(town.owner("a/m:1").await, town.owner("b/m:1").await);
}

/// Later versions stay with the original person, even if the namesake arrives only after the decision.
async fn rejected_number_does_not_link_the_record_to_the_namesake(db: Db) {
    let town = Town::new(db).await;
    let version = |system, number, phone| vec![person(system, "m:1", [number, HOMES[1], phone])];
    town.route(version("b", NUMBERS[1], "")).await;
    for (namesake, number, is_known) in [("a", NUMBERS[0], true), ("c", "220171201001010140", false)] {
        let hers = || vec![person(namesake, "m:1", [number, HOMES[0], ""])];
        if is_known {
            town.route(hers()).await;
        }
        town.route(version("b", number, "")).await;
        Box::pin(town.stewardship.answer(&renumbering_reviews(&town).await[0].id, Answer::Reject, "a slip")).await.unwrap();
        town.route(hers()).await;
        let later = town.route(version("b", number, PHONES[1])).await;
        town.assert_assigned(&[(&later[0], "b/m:1")]).await;
        assert_ne!(town.stewardship.index.by_number(number).await.unwrap(), Some(town.owner("b/m:1").await));
        assert!(renumbering_reviews(&town).await.is_empty());
    }
}

/// The released version derived review IDs differently. Its decisions must still be found.
async fn rejection_with_a_review_id_of_the_released_version_holds(db: Db) {
    let (town, former) = (Town::new(db).await, "ab".repeat(16));
    let version = |number, phone| vec![person("b", "m:1", [number, HOMES[1], phone])];
    town.route(version(NUMBERS[1], "")).await;
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    town.route(version(NUMBERS[0], "")).await;
    let id = renumbering_reviews(&town).await.remove(0).id;
    town.stewardship
        .store
        .write("UPDATE review_item SET id = $2 WHERE id = $1", &[id.into(), former.as_str().into()])
        .await
        .unwrap();
    Box::pin(town.stewardship.answer(&former, Answer::Reject, "a slip")).await.unwrap();
    let later = town.route(version(NUMBERS[0], PHONES[1])).await;
    town.assert_assigned(&[(&later[0], "b/m:1")]).await;
    assert_eq!(renumbering_reviews(&town).await.len(), 1, "once more: the released version had no answer `correct`");
}

/// An earlier version assigned this placeholder number to the first person who gave it. It must not give others her eligibility.
async fn stored_placeholder_number_is_not_eligible(db: Db) {
    let (town, dummy) = (Town::new(db).await, "220171190001010027");
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    grant(&town, true).await;
    assert_eq!(eligibility(&town).await, [false, true]);
    let hash = IdentityKeys::of(&Keys::dry_run()).number_hash(dummy);
    town.stewardship.store.write("UPDATE person_identifier SET number_hash = $1", &[hash.into()]).await.unwrap();
    assert!(!settlement_service(&town).eligibility(dummy, date!(2017 - 07 - 03)).await.unwrap().eligible);
}

async fn number_can_be_corrected_back_after_other_updates(db: Db) {
    let town = Town::new(db).await;
    let first = || vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])];
    town.route(first()).await;
    grant(&town, true).await;
    correct(&town).await;
    town.route(first()).await;
    town.route(vec![person("b", "m:1", ["", HOMES[1], PHONES[1]])]).await;
    town.stewardship.answer(&renumbering_reviews(&town).await[0].id, Answer::Correct, "the first was right").await.unwrap();
    assert_eq!(eligibility(&town).await, [true, false]);
}

async fn record_without_a_number_follows_the_person_it_matches(db: Db) {
    let town = Town::new(db).await;
    for (reference, number) in [("m:1", NUMBERS[0]), ("m:3", "")] {
        town.route([("a", 0), ("b", 1)].map(|(system, at)| person(system, reference, [number, HOMES[at], PHONES[at]])).to_vec())
            .await;
    }
    correct(&town).await;
    for (record, number) in [("a/m:3", NUMBERS[0]), ("b/m:3", NUMBERS[1])] {
        assert_eq!(town.stewardship.index.by_number(number).await.unwrap(), Some(town.owner(record).await));
    }
    assert_ne!(town.owner("a/m:3").await, town.owner("b/m:3").await);
}

async fn one_decision_accepts_a_second_number_for_all_records(db: Db) {
    let town = Town::new(db).await;
    for number in NUMBERS {
        town.route(["a", "b"].map(|system| person(system, "m:1", [number, HOMES[0], ""])).to_vec()).await;
    }
    grant(&town, true).await;
    town.stewardship
        .answer(&renumbering_reviews(&town).await[1].id, Answer::Accept, "a number was given out twice")
        .await
        .unwrap();
    assert_eq!((eligibility(&town).await, renumbering_reviews(&town).await.len()), ([true, true], 0));
    assert_eq!(town.texts("SELECT DISTINCT event_id FROM ledger WHERE kind = 'decided'", &[]).await.len(), 2);
}

/// No current record has the earlier number, but it must not stay with the namesake.
async fn former_number_follows_its_person_when_a_merge_is_reversed(db: Db) {
    let town = Town::new(db).await;
    // Publish separately, so that hers is the newer key, which a merge retires.
    for (system, at) in [("a", 0), ("b", 1)] {
        town.route(vec![person(system, "m:1", [NUMBERS[at], HOMES[1], ""])]).await;
    }
    let alike = town.stewardship.index.reviews(Some("open"), None, 1).await.unwrap().remove(0);
    town.route(vec![person("b", "m:1", ["220171201001010140", HOMES[1], ""])]).await;
    town.stewardship.answer(&renumbering_reviews(&town).await[0].id, Answer::Accept, "she has had both").await.unwrap();
    let (one, other) = (town.owner("a/m:1").await, town.owner("b/m:1").await);
    for is_undone in [true, false] {
        let merged = town.stewardship.merge(&one, &other, "by mistake", true).await.unwrap();
        if is_undone {
            town.stewardship.undo(&merged.change, "namesakes").await.unwrap();
        } else {
            town.stewardship.split(&one, &["b/m:1".to_owned()], "namesakes").await.unwrap();
        }
        assert_eq!(town.stewardship.index.by_number(NUMBERS[1]).await.unwrap().as_ref(), Some(&other), "{is_undone}");
        let again = town.stewardship.index.review(&alike.id).await.unwrap().item;
        assert_eq!((&again.person_key, &again.other_key), (&alike.person_key, &alike.other_key), "{is_undone}");
    }
}

/// The number stays with its real owner, who is now the only one to give it.
async fn mistyped_number_does_not_follow_an_undo(db: Db) {
    let town = Town::new(db).await;
    let owner = |number| with_fields(person("a", "m:1", [number, HOMES[0], ""]), &json!({"name": "欧阳兰"}));
    for record in [owner(""), person("b", "m:1", [NUMBERS[0], HOMES[1], ""]), owner(NUMBERS[0])] {
        town.route(vec![record]).await;
    }
    let (one, other) = (town.owner("a/m:1").await, town.owner("b/m:1").await);
    // While both give the number, it returns to its earlier holder, even after an intermediate split.
    let holder = town.stewardship.index.by_number(NUMBERS[0]).await.unwrap();
    let merged = town.stewardship.merge(&one, &other, "by mistake", true).await.unwrap();
    let parted = town.stewardship.split(&one, &["b/m:1".to_owned()], "two persons").await.unwrap();
    for change in [parted.change, merged.change] {
        town.stewardship.undo(&change, "as it was").await.unwrap();
    }
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), holder);
    let merged = town.stewardship.merge(&one, &other, "by mistake", true).await.unwrap();
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    town.stewardship.answer(&renumbering_reviews(&town).await[0].id, Answer::Accept, "saw the card").await.unwrap();
    town.stewardship.undo(&merged.change, "two persons").await.unwrap();
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), Some(one));
}

/// Both merges brought the number in, but it must not leave with the second person's key.
async fn former_number_stays_with_its_person_after_two_merges_and_a_split(db: Db) {
    let town = Town::new(db).await;
    for (system, name, home) in [("a", "欧阳兰", HOMES[0]), ("b", "司马青", HOMES[1])] {
        town.route(vec![with_fields(person(system, "m:1", ["", home, ""]), &json!({"name": name}))]).await;
    }
    for number in NUMBERS {
        town.route(vec![person("c", "m:1", [number, HOMES[2], ""])]).await;
    }
    town.stewardship.answer(&renumbering_reviews(&town).await[0].id, Answer::Accept, "she has had both").await.unwrap();
    let (first, second, third) = (town.owner("a/m:1").await, town.owner("b/m:1").await, town.owner("c/m:1").await);
    for (one, other) in [(&second, &third), (&first, &second)] {
        town.stewardship.merge(one, other, "one person", true).await.unwrap();
    }
    town.stewardship.split(&first, &["b/m:1".to_owned()], "somebody else").await.unwrap();
    assert_eq!(town.stewardship.index.by_number(NUMBERS[0]).await.unwrap(), Some(first));
}

/// A decision must not apply a number that the source has since reverted.
async fn record_that_changed_back_keeps_its_number(db: Db) {
    let town = Town::new(db).await;
    let version = |system, number| with_fields(person(system, "m:1", [number, HOMES[0], ""]), &json!({"_of": "her"}));
    for number in NUMBERS {
        town.route(vec![version("a", number), version("b", number)]).await;
    }
    town.route(vec![version("b", NUMBERS[0]), person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    let mut open = renumbering_reviews(&town).await;
    open.sort_by_key(|item| item.system.clone());
    town.stewardship.answer(&open[0].id, Answer::Accept, "only another object has the earlier one").await.unwrap();
    // A review may outlive the ledger's retention in the database. No lane runs here, so clear the open deliveries that block
    // archiving.
    town.stewardship.store.write("DELETE FROM tally WHERE what = 'open'", &[]).await.unwrap();
    let later = clock::millis() + 40 * 86_400_000;
    assert!(close(&town.stewardship.store, &town.stewardship.keys, later, &CancellationToken::new()).await.unwrap() > 0);
    for answer in [Answer::Accept, Answer::Correct] {
        assert_eq!(town.stewardship.answer(&open[1].id, answer, "too late").await.unwrap_err().code, CHANGED_BACK);
    }
    town.route(vec![version("b", NUMBERS[1])]).await;
    town.stewardship.answer(&open[1].id, Answer::Accept, "and forth again").await.unwrap();
}

/// The reviewer must see that the record was deleted. The review can still be decided, because benefits also end by deletion.
async fn review_of_a_deleted_record_is_flagged_but_can_be_decided(db: Db) {
    let town = Town::new(db).await;
    let version =
        |system, number, name: &str| with_fields(person(system, "m:1", [number, "", ""]), &json!({"_of": "her", "name": name}));
    let last = || vec![version("b", NUMBERS[1], "王芳"), version("c", NUMBERS[0], "马春花")];
    town.route(vec![version("a", NUMBERS[0], "王芳"), version("b", NUMBERS[0], "王芳")]).await;
    town.route(last()).await;
    let (open, renumbering) =
        (town.stewardship.index.reviews(Some("open"), None, 9).await.unwrap(), renumbering_reviews(&town).await.remove(0));
    assert!(open.iter().any(ReviewTask::is_claim));
    let record = town.stewardship.index.review(&renumbering.id).await.unwrap().renumbered.unwrap();
    assert_eq!((record.evidence.as_str(), record.linked_at), ("\"number\"", renumbering.opened_at), "they were null and 1970");
    for item in &open {
        assert_eq!(town.stewardship.obsolete_reason(&item.id).await, None);
    }
    town.route(last().into_iter().map(|record| with_fields(record, &json!({"_gone": true}))).collect()).await;
    for item in &open {
        assert_eq!(town.stewardship.obsolete_reason(&item.id).await, Some(ObsoleteReason::Withdrawn), "{}", item.reason);
    }
    // An unreadable archive must not block decisions on old reviews.
    let store = &town.stewardship.store;
    store.write("DELETE FROM tally WHERE what = 'open'", &[]).await.unwrap();
    assert!(
        close(store, &town.stewardship.keys, clock::millis() + 40 * 86_400_000, &CancellationToken::new()).await.unwrap() > 0
    );
    store.write("UPDATE ledger_part SET digest = 'of another file'", &[]).await.unwrap();
    let claim = open.iter().find(|item| item.is_claim()).unwrap();
    town.stewardship.answer(&claim.id, Answer::Accept, "she changed her name").await.unwrap();
    store.write("UPDATE ledger_part SET digest = ''", &[]).await.unwrap();
    town.stewardship.answer(&renumbering.id, Answer::Correct, "saw the card").await.unwrap();
    assert_eq!(town.stewardship.index.by_number(NUMBERS[1]).await.unwrap(), Some(town.owner("b/m:1").await));
}

/// Three namesakes are entered under one another's numbers, and corrected in any order.
async fn random_scenario(town: Town, mut random: StdRng) {
    let numbers = [NUMBERS[0], NUMBERS[1], "220171201001010140"];
    let (mut given, mut paid) = (BTreeMap::new(), Vec::new());
    for _ in 0..6 {
        let mut references: Vec<String> = (0..5).map(|record| format!("m:{record}")).collect();
        references.shuffle(&mut random);
        for reference in &references[..random.random_range(1..4)] {
            let number = *numbers.choose(&mut random).unwrap();
            given.insert(format!("a/{reference}"), number);
            let events = town.route(vec![person("a", reference, [number, "", ""]), payment("a", reference)]).await;
            paid.push((events[1].clone(), format!("a/{reference}")));
        }
        let mut open = renumbering_reviews(&town).await;
        open.sort_by_key(|item| item.event_id.clone());
        for item in open {
            town.stewardship.answer(&item.id, Answer::Correct, "by chance").await.unwrap();
        }
        for number in numbers {
            let holder = town.stewardship.index.by_number(number).await.unwrap();
            assert_eq!(holder.is_some(), given.values().any(|one| *one == number));
            for (record, its_number) in &given {
                assert_eq!(Some(town.owner(record).await) == holder, *its_number == number, "{record}");
            }
        }
    }
    town.assert_assigned(&paid.iter().map(|(event, record)| (event, record.as_str())).collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_number_has_one_person_after_random_corrections() {
    with_seeds(0..8, random_scenario).await;
}
