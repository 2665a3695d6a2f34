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

use super::{HOMES, NUMBERS, PHONES, Town, but, chance::with_seeds, claims, grant, namesakes, payment, person, window};
use crate::store::{Db, on_both};

on_both! {
    a_claim_leaves_the_namesake_whose_number_was_entered
    a_wrong_number_is_free_for_its_owner
    a_correction_overrules_no_human_unasked
    a_rejected_number_gives_the_namesake_nothing
    a_rejection_under_an_id_of_the_released_version_holds
    a_stored_number_of_the_unknown_day_has_no_claim
    a_number_is_corrected_back_after_other_news
    a_record_without_a_number_goes_with_whom_it_fits
    one_answer_takes_a_second_number_for_all_records
    an_earlier_number_goes_back_with_its_person
    a_number_that_was_a_slip_does_not_go_back
    an_earlier_number_stays_with_the_third_of_two_merges
    a_record_that_changed_back_keeps_its_number
    a_question_tells_of_its_deleted_record_and_takes_an_answer
}

async fn asked(town: &Town) -> Vec<ReviewTask> {
    town.desk.index.reviews(Some("open"), None, 99).await.unwrap().into_iter().filter(ReviewTask::is_renumbering).collect()
}

/// The record `b/m:1` gets the second number, and the reviewer agrees.
async fn correct(town: &Town) -> ReviewTask {
    town.say(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    town.desk.answer(&asked(town).await[0].id, Answer::Correct, "saw the card").await.unwrap()
}

async fn a_claim_leaves_the_namesake_whose_number_was_entered(db: Db) {
    let town = Town::new(db).await;
    let records = [("a", 0, 0), ("b", 0, 1), ("c", 1, 1)];
    town.say(records.map(|(system, number, home)| person(system, "m:1", [NUMBERS[number], HOMES[home], ""])).to_vec()).await;
    let alike = town.desk.index.reviews(Some("open"), None, 1).await.unwrap().remove(0);
    assert_eq!(town.desk.answer(&alike.id, Answer::Correct, "by mistake").await.unwrap_err().code, NO_CORRECTION);
    let events = grant(&town, true).await;
    let done = correct(&town).await;
    assert_eq!(claims(&town).await, [false, true]);
    town.agrees(&[(&events[2], "c/m:1")]).await;
    for change in [done.change, done.parted.unwrap().change] {
        let reason = town.desk.reason_of(&town.desk.index.change(&change).await.unwrap()).await.unwrap();
        assert_eq!(reason.as_deref(), Some("saw the card"));
        town.desk.undo(&change, "it was another card").await.unwrap();
    }
    assert_eq!((claims(&town).await, asked(&town).await.len()), ([true, false], 1));
    town.agrees(&[(&events[2], "a/m:1")]).await;
}

async fn a_wrong_number_is_free_for_its_owner(db: Db) {
    let town = Town::new(db).await;
    town.say(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])]).await;
    grant(&town, true).await;
    correct(&town).await;
    assert_eq!(claims(&town).await, [false, true]);
    town.say(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    assert_ne!(town.owner("a/m:1").await, town.owner("b/m:1").await);
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(town.owner("a/m:1").await));
}

async fn a_correction_overrules_no_human_unasked(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])]).await;
    let (id, one, other) = (asked(&town).await.remove(0).id, town.owner("a/m:1").await, town.owner("b/m:1").await);
    let mut tx = town.desk.store.begin().await.unwrap();
    town.desk.index.mark_different(&mut tx, &one, &other, "review").await.unwrap();
    tx.commit().await.unwrap();
    assert_eq!(town.desk.answer(&id, Answer::Correct, "saw the card").await.unwrap_err().code, MARKED_DIFFERENT);
    Box::pin(town.desk.answer_despite(&id, Answer::Correct, "saw both cards", true)).await.unwrap();
    assert_eq!(town.owner("a/m:1").await, town.owner("b/m:1").await);
}

/// Later versions stay with the original person, even if the namesake arrives only after the decision.
async fn a_rejected_number_gives_the_namesake_nothing(db: Db) {
    let town = Town::new(db).await;
    let version = |system, number, phone| vec![person(system, "m:1", [number, HOMES[1], phone])];
    town.say(version("b", NUMBERS[1], "")).await;
    for (namesake, number, is_known) in [("a", NUMBERS[0], true), ("c", "220171201001010140", false)] {
        let hers = || vec![person(namesake, "m:1", [number, HOMES[0], ""])];
        if is_known {
            town.say(hers()).await;
        }
        town.say(version("b", number, "")).await;
        Box::pin(town.desk.answer(&asked(&town).await[0].id, Answer::Reject, "a slip")).await.unwrap();
        town.say(hers()).await;
        let later = town.say(version("b", number, PHONES[1])).await;
        town.agrees(&[(&later[0], "b/m:1")]).await;
        assert_ne!(town.desk.index.by_number(number).await.unwrap(), Some(town.owner("b/m:1").await));
        assert!(asked(&town).await.is_empty());
    }
}

/// The released version derived review IDs differently. Its decisions must still be found.
async fn a_rejection_under_an_id_of_the_released_version_holds(db: Db) {
    let (town, former) = (Town::new(db).await, "ab".repeat(16));
    let version = |number, phone| vec![person("b", "m:1", [number, HOMES[1], phone])];
    town.say(version(NUMBERS[1], "")).await;
    town.say(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    town.say(version(NUMBERS[0], "")).await;
    let id = asked(&town).await.remove(0).id;
    town.desk.store.write("UPDATE review_item SET id = $2 WHERE id = $1", &[id.into(), former.as_str().into()]).await.unwrap();
    Box::pin(town.desk.answer(&former, Answer::Reject, "a slip")).await.unwrap();
    let later = town.say(version(NUMBERS[0], PHONES[1])).await;
    town.agrees(&[(&later[0], "b/m:1")]).await;
    assert_eq!(asked(&town).await.len(), 1, "once more: the released version had no answer `correct`");
}

/// An earlier version assigned this placeholder number to the first person who gave it. It must not give others her eligibility.
async fn a_stored_number_of_the_unknown_day_has_no_claim(db: Db) {
    let (town, dummy) = (Town::new(db).await, "220171190001010027");
    town.say(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    grant(&town, true).await;
    assert_eq!(claims(&town).await, [false, true]);
    let hash = IdentityKeys::of(&Keys::dry_run()).number_hash(dummy);
    town.desk.store.write("UPDATE person_identifier SET number_hash = $1", &[hash.into()]).await.unwrap();
    assert!(!window(&town).eligibility(dummy, date!(2017 - 07 - 03)).await.unwrap().eligible);
}

async fn a_number_is_corrected_back_after_other_news(db: Db) {
    let town = Town::new(db).await;
    let first = || vec![person("b", "m:1", [NUMBERS[0], HOMES[1], ""])];
    town.say(first()).await;
    grant(&town, true).await;
    correct(&town).await;
    town.say(first()).await;
    town.say(vec![person("b", "m:1", ["", HOMES[1], PHONES[1]])]).await;
    town.desk.answer(&asked(&town).await[0].id, Answer::Correct, "the first was right").await.unwrap();
    assert_eq!(claims(&town).await, [true, false]);
}

async fn a_record_without_a_number_goes_with_whom_it_fits(db: Db) {
    let town = Town::new(db).await;
    for (reference, number) in [("m:1", NUMBERS[0]), ("m:3", "")] {
        town.say([("a", 0), ("b", 1)].map(|(system, at)| person(system, reference, [number, HOMES[at], PHONES[at]])).to_vec())
            .await;
    }
    correct(&town).await;
    for (record, number) in [("a/m:3", NUMBERS[0]), ("b/m:3", NUMBERS[1])] {
        assert_eq!(town.desk.index.by_number(number).await.unwrap(), Some(town.owner(record).await));
    }
    assert_ne!(town.owner("a/m:3").await, town.owner("b/m:3").await);
}

async fn one_answer_takes_a_second_number_for_all_records(db: Db) {
    let town = Town::new(db).await;
    for number in NUMBERS {
        town.say(["a", "b"].map(|system| person(system, "m:1", [number, HOMES[0], ""])).to_vec()).await;
    }
    grant(&town, true).await;
    town.desk.answer(&asked(&town).await[1].id, Answer::Accept, "a number was given out twice").await.unwrap();
    assert_eq!((claims(&town).await, asked(&town).await.len()), ([true, true], 0));
    assert_eq!(town.texts("SELECT DISTINCT event_id FROM ledger WHERE kind = 'decided'", &[]).await.len(), 2);
}

/// No current record has the earlier number, but it must not stay with the namesake.
async fn an_earlier_number_goes_back_with_its_person(db: Db) {
    let town = Town::new(db).await;
    // Publish separately, so that hers is the newer key, which a merge retires.
    for (system, at) in [("a", 0), ("b", 1)] {
        town.say(vec![person(system, "m:1", [NUMBERS[at], HOMES[1], ""])]).await;
    }
    let alike = town.desk.index.reviews(Some("open"), None, 1).await.unwrap().remove(0);
    town.say(vec![person("b", "m:1", ["220171201001010140", HOMES[1], ""])]).await;
    town.desk.answer(&asked(&town).await[0].id, Answer::Accept, "she has had both").await.unwrap();
    let (one, other) = (town.owner("a/m:1").await, town.owner("b/m:1").await);
    for is_undone in [true, false] {
        let merged = town.desk.merge(&one, &other, "by mistake", true).await.unwrap();
        if is_undone {
            town.desk.undo(&merged.change, "namesakes").await.unwrap();
        } else {
            town.desk.split(&one, &["b/m:1".to_owned()], "namesakes").await.unwrap();
        }
        assert_eq!(town.desk.index.by_number(NUMBERS[1]).await.unwrap().as_ref(), Some(&other), "{is_undone}");
        let again = town.desk.index.review(&alike.id).await.unwrap().item;
        assert_eq!((&again.person_key, &again.other_key), (&alike.person_key, &alike.other_key), "{is_undone}");
    }
}

/// The number stays with its real owner, who is now the only one to give it.
async fn a_number_that_was_a_slip_does_not_go_back(db: Db) {
    let town = Town::new(db).await;
    let owner = |number| but(person("a", "m:1", [number, HOMES[0], ""]), &json!({"name": "欧阳兰"}));
    for record in [owner(""), person("b", "m:1", [NUMBERS[0], HOMES[1], ""]), owner(NUMBERS[0])] {
        town.say(vec![record]).await;
    }
    let (one, other) = (town.owner("a/m:1").await, town.owner("b/m:1").await);
    // While both give the number, it returns to its earlier holder, even after an intermediate split.
    let holder = town.desk.index.by_number(NUMBERS[0]).await.unwrap();
    let merged = town.desk.merge(&one, &other, "by mistake", true).await.unwrap();
    let parted = town.desk.split(&one, &["b/m:1".to_owned()], "two persons").await.unwrap();
    for change in [parted.change, merged.change] {
        town.desk.undo(&change, "as it was").await.unwrap();
    }
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), holder);
    let merged = town.desk.merge(&one, &other, "by mistake", true).await.unwrap();
    town.say(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    town.desk.answer(&asked(&town).await[0].id, Answer::Accept, "saw the card").await.unwrap();
    town.desk.undo(&merged.change, "two persons").await.unwrap();
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(one));
}

/// Both merges brought the number in, but it must not leave with the second person's key.
async fn an_earlier_number_stays_with_the_third_of_two_merges(db: Db) {
    let town = Town::new(db).await;
    for (system, name, home) in [("a", "欧阳兰", HOMES[0]), ("b", "司马青", HOMES[1])] {
        town.say(vec![but(person(system, "m:1", ["", home, ""]), &json!({"name": name}))]).await;
    }
    for number in NUMBERS {
        town.say(vec![person("c", "m:1", [number, HOMES[2], ""])]).await;
    }
    town.desk.answer(&asked(&town).await[0].id, Answer::Accept, "she has had both").await.unwrap();
    let (first, second, third) = (town.owner("a/m:1").await, town.owner("b/m:1").await, town.owner("c/m:1").await);
    for (one, other) in [(&second, &third), (&first, &second)] {
        town.desk.merge(one, other, "one person", true).await.unwrap();
    }
    town.desk.split(&first, &["b/m:1".to_owned()], "somebody else").await.unwrap();
    assert_eq!(town.desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(first));
}

/// A decision must not apply a number that the source has since reverted.
async fn a_record_that_changed_back_keeps_its_number(db: Db) {
    let town = Town::new(db).await;
    let version = |system, number| but(person(system, "m:1", [number, HOMES[0], ""]), &json!({"_of": "her"}));
    for number in NUMBERS {
        town.say(vec![version("a", number), version("b", number)]).await;
    }
    town.say(vec![version("b", NUMBERS[0]), person("a", "m:1", [NUMBERS[0], HOMES[0], ""])]).await;
    let mut open = asked(&town).await;
    open.sort_by_key(|item| item.system.clone());
    town.desk.answer(&open[0].id, Answer::Accept, "only another object has the earlier one").await.unwrap();
    // A review may outlive the ledger's retention in the database. No lane runs here, so clear the open deliveries that block
    // archiving.
    town.desk.store.write("DELETE FROM tally WHERE what = 'open'", &[]).await.unwrap();
    let later = clock::millis() + 40 * 86_400_000;
    assert!(close(&town.desk.store, &town.desk.keys, later, &CancellationToken::new()).await.unwrap() > 0);
    for answer in [Answer::Accept, Answer::Correct] {
        assert_eq!(town.desk.answer(&open[1].id, answer, "too late").await.unwrap_err().code, CHANGED_BACK);
    }
    town.say(vec![version("b", NUMBERS[1])]).await;
    town.desk.answer(&open[1].id, Answer::Accept, "and forth again").await.unwrap();
}

/// The reviewer must see that the record was deleted. The review can still be decided, because benefits also end by deletion.
async fn a_question_tells_of_its_deleted_record_and_takes_an_answer(db: Db) {
    let town = Town::new(db).await;
    let version = |system, number, name: &str| but(person(system, "m:1", [number, "", ""]), &json!({"_of": "her", "name": name}));
    let last = || vec![version("b", NUMBERS[1], "王芳"), version("c", NUMBERS[0], "马春花")];
    town.say(vec![version("a", NUMBERS[0], "王芳"), version("b", NUMBERS[0], "王芳")]).await;
    town.say(last()).await;
    let (open, renumbering) = (town.desk.index.reviews(Some("open"), None, 9).await.unwrap(), asked(&town).await.remove(0));
    assert!(open.iter().any(ReviewTask::is_claim));
    let record = town.desk.index.review(&renumbering.id).await.unwrap().renumbered.unwrap();
    assert_eq!((record.evidence.as_str(), record.linked_at), ("\"number\"", renumbering.opened_at), "they were null and 1970");
    for item in &open {
        assert_eq!(town.desk.obsolete_reason(&item.id).await, None);
    }
    town.say(last().into_iter().map(|record| but(record, &json!({"_gone": true}))).collect()).await;
    for item in &open {
        assert_eq!(town.desk.obsolete_reason(&item.id).await, Some(ObsoleteReason::Withdrawn), "{}", item.reason);
    }
    // An unreadable archive must not block decisions on old reviews.
    let store = &town.desk.store;
    store.write("DELETE FROM tally WHERE what = 'open'", &[]).await.unwrap();
    assert!(close(store, &town.desk.keys, clock::millis() + 40 * 86_400_000, &CancellationToken::new()).await.unwrap() > 0);
    store.write("UPDATE ledger_part SET digest = 'of another file'", &[]).await.unwrap();
    let claim = open.iter().find(|item| item.is_claim()).unwrap();
    town.desk.answer(&claim.id, Answer::Accept, "she changed her name").await.unwrap();
    store.write("UPDATE ledger_part SET digest = ''", &[]).await.unwrap();
    town.desk.answer(&renumbering.id, Answer::Correct, "saw the card").await.unwrap();
    assert_eq!(town.desk.index.by_number(NUMBERS[1]).await.unwrap(), Some(town.owner("b/m:1").await));
}

/// Three namesakes are entered under one another's numbers, and corrected in any order.
async fn live(town: Town, mut random: StdRng) {
    let numbers = [NUMBERS[0], NUMBERS[1], "220171201001010140"];
    let (mut given, mut paid) = (BTreeMap::new(), Vec::new());
    for _ in 0..6 {
        let mut references: Vec<String> = (0..5).map(|record| format!("m:{record}")).collect();
        references.shuffle(&mut random);
        for reference in &references[..random.random_range(1..4)] {
            let number = *numbers.choose(&mut random).unwrap();
            given.insert(format!("a/{reference}"), number);
            let events = town.say(vec![person("a", reference, [number, "", ""]), payment("a", reference)]).await;
            paid.push((events[1].clone(), format!("a/{reference}")));
        }
        let mut open = asked(&town).await;
        open.sort_by_key(|item| item.event_id.clone());
        for item in open {
            town.desk.answer(&item.id, Answer::Correct, "by chance").await.unwrap();
        }
        for number in numbers {
            let holder = town.desk.index.by_number(number).await.unwrap();
            assert_eq!(holder.is_some(), given.values().any(|one| *one == number));
            for (record, its_number) in &given {
                assert_eq!(Some(town.owner(record).await) == holder, *its_number == number, "{record}");
            }
        }
    }
    town.agrees(&paid.iter().map(|(event, record)| (event, record.as_str())).collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_number_has_one_person_after_random_corrections() {
    with_seeds(0..8, live).await;
}
