//! A daughter's first record has her father's number. It stayed hers, whatever he, other systems or a correction said.

use identity::{
    index::{
        Evidence, PersonIndex, PersonQuery,
        manual::NO_CORRECTION,
        review::{Answer, DECIDED},
    },
    stewardship::StewardshipService,
};

use super::{
    Database, count,
    linking::{HOME, NUMBERS, invariants, said, with_two_strong_numbers},
    one, rules,
};

fn daughter(number: &str) -> PersonQuery {
    said("a", "1", ["王芳", number, "", "", HOME, "14005802577"])
}

fn father(reference: &str) -> PersonQuery {
    said("a", reference, ["王大山", NUMBERS[0], "", "", HOME, ""])
}

/// A record raises one question, and a human answers it.
async fn settle(desk: &StewardshipService, record: PersonQuery, answer: Answer) {
    one(&desk.index, record).await;
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(asked.len(), 1);
    desk.answer(&asked[0].id, answer, "seen the cards").await.unwrap();
}

async fn the_number_is_his(desk: &StewardshipService) {
    let (known, new) = (one(&desk.index, father("2")).await, one(&desk.index, father("3")).await);
    assert_eq!((&new.key, &new.evidence, rules(&new), rules(&known)), (&known.key, &Evidence::Number, vec![], vec![]));
    assert_eq!(with_two_strong_numbers(&desk.store).await, 0);
    invariants(&desk.store).await;
}

pub(super) async fn a_number_goes_back_with_the_correction(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, daughter(NUMBERS[0])).await;
    settle(&desk, father("2"), Answer::Reject).await;
    assert_eq!(rules(&one(&desk.index, father("2")).await), ["number-held-by-other-name"], "her record still gives it");
    settle(&desk, daughter(NUMBERS[1]), Answer::Accept).await;
    the_number_is_his(&desk).await;
}

pub(super) async fn a_number_goes_back_when_its_owner_comes_later(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, daughter(NUMBERS[0])).await;
    settle(&desk, daughter(NUMBERS[1]), Answer::Accept).await;
    the_number_is_his(&desk).await;
}

/// The question about the two stayed open, and with it the alert of the one's death on the other's case.
#[tokio::test]
async fn a_number_that_goes_back_ends_the_question_about_it() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    for record in [daughter(NUMBERS[0]), father("2"), daughter(NUMBERS[1])] {
        one(&desk.index, record).await;
    }
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(asked.len(), 2);
    let renumbering = asked.iter().find(|item| item.person_key == item.other_key).unwrap();
    Box::pin(desk.answer(&renumbering.id, Answer::Correct, "seen the cards")).await.unwrap();
    assert_eq!(count(&desk.store, "review_item WHERE state = 'open'").await, 0);
    assert_eq!(count(&desk.store, "review_item WHERE decision = 'parted'").await, 1);
    the_number_is_his(&desk).await;
}

/// A stranger's death came first and was deleted: no source had anything to correct, and the number stayed the stranger's.
#[tokio::test]
async fn a_human_gives_a_number_to_its_claimant_and_back() {
    for answers in [&[Answer::Correct][..], &[Answer::Reject, Answer::Correct, Answer::Reject, Answer::Correct]] {
        let database = Database::sqlite();
        let desk = database.desk().await;
        let stranger = said("funeral", "1", ["秦守礼", NUMBERS[0], "", "", "", ""]);
        let (first, his) = (one(&desk.index, stranger.clone()).await.key, one(&desk.index, father("2")).await.key);
        let id = desk.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
        for answer in answers.iter().copied() {
            desk.answer(&id, answer, "seen the card").await.unwrap();
            assert_eq!(desk.answer(&id, answer, "once more").await.unwrap_err().code, DECIDED);
            let holder = if answer == Answer::Correct { &his } else { &first };
            assert_eq!(desk.index.by_number(NUMBERS[0]).await.unwrap().as_ref(), Some(holder));
        }
        let again = one(&desk.index, stranger).await;
        assert_eq!((&again.key, rules(&again)), (&first, vec!["number-held-by-other-name"]));
        the_number_is_his(&desk).await;
    }
}

/// One more system that had the mistake took the number back, and nobody was asked.
#[tokio::test]
async fn no_record_takes_a_number_that_a_human_has_given() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let hers = one(&desk.index, daughter(NUMBERS[0])).await.key;
    settle(&desk, father("2"), Answer::Correct).await;
    let id = desk.index.reviews(Some("closed"), None, 10).await.unwrap().remove(0).id;
    one(&desk.index, of("b", daughter(NUMBERS[0]))).await;
    one(&database.index().await, of("c", daughter(NUMBERS[0]))).await;
    the_number_is_his(&desk).await;
    // The answer to another question weighs it again.
    settle(&desk, said("d", "1", ["李秀英", NUMBERS[0], "", "2", "", ""]), Answer::Reject).await;
    the_number_is_his(&desk).await;
    desk.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
}

/// It was given while he was merged into a stranger. Afterwards more systems took it back, and the undo asked the question again.
#[tokio::test]
async fn a_number_that_was_given_during_a_merge_stays_given() {
    for is_undone in [true, false] {
        let database = Database::sqlite();
        let desk = database.desk().await;
        let stranger = one(&desk.index, said("a", "9", ["李秀英", "", "", "", "", ""])).await.key;
        one(&desk.index, daughter(NUMBERS[0])).await;
        let his = one(&desk.index, father("2")).await.key;
        let merged = Box::pin(desk.merge(&stranger, &his, "by mistake", false)).await.unwrap();
        let id = desk.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
        Box::pin(desk.answer(&id, Answer::Correct, "seen the cards")).await.unwrap();
        if is_undone {
            Box::pin(desk.undo(&merged.change, "strangers")).await.unwrap();
        } else {
            Box::pin(desk.split(&stranger, &["a/2".to_owned()], "strangers")).await.unwrap();
        }
        assert_eq!(count(&desk.store, "review_item WHERE decision = 'corrected'").await, 1, "{is_undone}");
        for system in ["b", "c"] {
            one(&desk.index, of(system, daughter(NUMBERS[0]))).await;
        }
        assert_eq!(desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(his), "{is_undone}");
    }
}

#[tokio::test]
async fn a_number_that_has_gone_over_is_not_given_again() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    desk.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap();
    let id = desk.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    desk.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(desk.answer(&id, Answer::Correct, "seen the cards").await.unwrap_err().code, NO_CORRECTION);
    the_number_is_his(&desk).await;
}

/// His system masks it now: that is no word against it.
pub(super) async fn a_number_that_is_only_masked_stays(database: &Database) {
    let desk = database.desk().await;
    let masked = PersonQuery { number: Some("220171********0053".to_owned()), ..father("2") };
    desk.index.resolve(&[father("2"), masked]).await.unwrap();
    settle(&desk, daughter(NUMBERS[0]), Answer::Reject).await;
    the_number_is_his(&desk).await;
}

fn of(system: &str, record: PersonQuery) -> PersonQuery {
    PersonQuery { system: system.into(), ..record }
}

/// In one batch, and record by record through routers that take turns.
#[tokio::test]
async fn her_own_record_gives_the_number_back_in_any_order() {
    let records = [daughter(NUMBERS[0]), of("b", daughter(NUMBERS[1])), father("2"), of("b", father("2"))];
    for order in [[0, 1, 2, 3], [1, 0, 2, 3], [0, 2, 1, 3], [1, 2, 0, 3]] {
        for size in [1, 2, 4] {
            let database = Database::sqlite();
            let (desk, other) = (database.desk().await, database.index().await);
            for (batch, router) in
                order.map(|place| records[place].clone()).chunks(size).zip([&desk.index, &other].iter().cycle())
            {
                router.resolve(batch).await.unwrap();
            }
            let hers = desk.index.resolve(&records[..2]).await.unwrap();
            assert_eq!(hers[0].key, hers[1].key, "{order:?} by {size}");
            assert!(rules(&hers[0]).contains(&"number-held-by-other-name"), "{order:?} by {size}");
            assert_eq!(desk.index.reviews(Some("open"), None, 10).await.unwrap().len(), 0, "{order:?} by {size}");
            the_number_is_his(&desk).await;
        }
    }
}

/// Under one surname it may be a changed name: the claims of the old one stay until a human has looked.
pub(super) async fn more_systems_win_a_number_once_a_human_has_parted_the_two(database: &Database) {
    let desk = database.desk().await;
    let hers = desk.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap().remove(0).key;
    assert_eq!(desk.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
    settle(&desk, father("2"), Answer::Reject).await;
    the_number_is_his(&desk).await;
}

pub(super) async fn more_systems_win_a_number_from_a_stranger(database: &Database) {
    let desk = database.desk().await;
    let stranger = said("a", "1", ["李秀英", NUMBERS[0], "", "", "", ""]);
    let hers = desk.index.resolve(&[stranger, father("2"), father("4")]).await.unwrap().remove(0).key;
    assert_eq!(desk.index.by_number(NUMBERS[0]).await.unwrap().unwrap(), hers, "a system repeats its mistakes");
    one(&desk.index, of("b", father("2"))).await;
    the_number_is_his(&desk).await;
    let asked = desk.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(asked.iter().map(|item| &item.person_key).collect::<Vec<_>>(), [&hers]);
}

pub(super) async fn no_majority_gives_a_number_to_whom_it_does_not_fit(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, father("2")).await;
    desk.index
        .resolve(&["b", "c", "d"].map(|system| said(system, "1", ["李秀英", NUMBERS[0], "", "2", HOME, ""])))
        .await
        .unwrap();
    settle(&desk, father("2"), Answer::Reject).await;
    the_number_is_his(&desk).await;
}

pub(super) async fn a_question_goes_with_the_record_that_raised_it(database: &Database) {
    let desk = database.desk().await;
    let key = desk.index.resolve(&[father("2"), of("b", daughter("")), daughter(NUMBERS[0])]).await.unwrap().remove(2).key;
    let parted = desk.split(&key, &["a/1".to_owned()], "a cousin").await.unwrap();
    assert_eq!(desk.index.reviews(Some("open"), None, 10).await.unwrap()[0].person_key, parted.split_key);
}

pub(super) async fn a_number_that_is_filled_in_later_is_claimed_too(database: &Database) {
    let desk = database.desk().await;
    let known = [daughter(NUMBERS[0]), of("b", daughter(NUMBERS[1])), PersonQuery { number: None, ..father("2") }];
    desk.index.resolve(&known).await.unwrap();
    the_number_is_his(&desk).await;
}

pub(super) async fn a_child_without_a_birthday_takes_no_parents_number(database: &Database) {
    let desk = database.desk().await;
    one(&desk.index, PersonQuery { birth_date: Some("1970-01-01".to_owned()), ..father("2") }).await;
    desk.index
        .resolve(&["hospital", "funeral"].map(|system| said(system, "1", ["李子轩", NUMBERS[0], "", "", "", ""])))
        .await
        .unwrap();
    settle(&desk, father("2"), Answer::Reject).await;
    the_number_is_his(&desk).await;
}

/// Of two hundred strangers under one number sixty became others of a like name.
#[tokio::test]
async fn a_number_that_five_surnames_give_joins_no_strangers() {
    let names = ["赵国强", "李军", "张伟", "刘芳", "陈静", "杨明", "王丽", "王莉"];
    for (born, size) in [("", 1), ("1970-01-01", 1), ("1970-01-01", 8)] {
        let database = Database::sqlite();
        let routers = [database.index().await, database.index().await];
        let records = names.map(|name| said("a", name, [name, NUMBERS[0], born, "", "", ""]));
        for (batch, router) in records.chunks(size).zip(routers.iter().cycle()) {
            router.resolve(batch).await.unwrap();
        }
        let store = database.open().await;
        assert_eq!(count(&store, "person WHERE state = 'active'").await, 8, "{born} by {size}");
        assert_eq!(count(&store, "number_giver").await, 5);
        let at_home = ["1", "2"].map(|reference| said("b", reference, ["周桂兰", NUMBERS[0], born, "", HOME, ""]));
        let found = routers[0].resolve(&at_home).await.unwrap();
        assert_eq!(found[0].key, found[1].key, "what else they say still counts");
    }
}

/// All foundlings of a home, and whoever else was paid into its account, were one person.
pub(super) async fn payees_without_a_name_are_several(database: &Database) {
    let index = database.index().await;
    let paid = |account, name| said("fund-payment", account, [name, "", "", "", "", ""]);
    for (account, names) in [("account:1", ["无名氏1", "无名氏2", "党小花"]), ("account:2", ["吴大勇", "弃婴1", "弃婴2"])]
    {
        let keys = async || index.resolve(&names.map(|name| paid(account, name))).await.unwrap().into_iter().map(|one| one.key);
        let first: Vec<_> = keys().await.collect();
        assert!(first[0] != first[1] && first[1] != first[2] && first[0] != first[2], "{names:?}");
        assert!(keys().await.eq(first));
    }
    assert_eq!(index.reviews(Some("open"), None, 10).await.unwrap().len(), 2, "one for each account");
    let unknown = one(&index, paid("rescue:1", "无名氏")).await;
    assert_eq!(one(&index, paid("rescue:1", "党小草")).await.key, unknown.key, "she has been identified");
}

/// The mother got its birthday unasked, and by that its records of other systems.
pub(super) async fn a_record_that_turns_into_the_baby_is_not_believed(database: &Database) {
    let index = database.index().await;
    let born = |system, reference, day| said(system, reference, ["王丽", "220171193506200081", day, "2", HOME, ""]);
    let parent = one(&index, born("a", "1", "1935-06-20")).await;
    assert_eq!(rules(&one(&index, born("a", "1", "2026-03-04")).await), ["reference-held-by-other-name", "number-odd"]);
    assert_ne!(one(&index, born("b", "2", "2026-03-04")).await.key, parent.key);
    let asked = index.reviews(Some("open"), Some("reference-held-by-other-name"), 9).await.unwrap().remove(0);
    let waiting = index.related_open_reviews(&asked.id).await.unwrap().remove(0);
    let lapses = |day: &str| waiting.obsolete_reason(&serde_json::json!({ "name": "王丽", "birth_date": day })).is_some();
    assert_eq!(["2026-03-04", "1935-06-20"].map(lapses), [false, true], "the source has corrected it");
    let slip = one(&index, born("a", "1", "1936-03-04")).await;
    assert_eq!(slip.key, parent.key);
    assert!(!rules(&slip).contains(&"reference-held-by-other-name"));
}
