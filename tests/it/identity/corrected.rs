//! A daughter's first record carries her father's ID number. Corrections, other systems and reviewers can give it back to him.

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

/// Submits a record that opens one review task, and decides that task.
async fn settle(service: &StewardshipService, record: PersonQuery, answer: Answer) {
    one(&service.index, record).await;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.len(), 1);
    service.answer(&reviews[0].id, answer, "seen the cards").await.unwrap();
}

async fn the_number_is_his(service: &StewardshipService) {
    let (known, new) = (one(&service.index, father("2")).await, one(&service.index, father("3")).await);
    assert_eq!((&new.key, &new.evidence, rules(&new), rules(&known)), (&known.key, &Evidence::Number, vec![], vec![]));
    assert_eq!(with_two_strong_numbers(&service.store).await, 0);
    invariants(&service.store).await;
}

pub(super) async fn a_number_goes_back_with_the_correction(database: &Database) {
    let service = database.desk().await;
    one(&service.index, daughter(NUMBERS[0])).await;
    settle(&service, father("2"), Answer::Reject).await;
    assert_eq!(rules(&one(&service.index, father("2")).await), ["number-held-by-other-name"], "her record still gives it");
    settle(&service, daughter(NUMBERS[1]), Answer::Accept).await;
    the_number_is_his(&service).await;
}

pub(super) async fn a_number_goes_back_when_its_owner_comes_later(database: &Database) {
    let service = database.desk().await;
    one(&service.index, daughter(NUMBERS[0])).await;
    settle(&service, daughter(NUMBERS[1]), Answer::Accept).await;
    the_number_is_his(&service).await;
}

/// An open review would keep one person's death alert on the other's case.
#[tokio::test]
async fn returning_a_number_closes_its_review() {
    let database = Database::sqlite();
    let service = database.desk().await;
    for record in [daughter(NUMBERS[0]), father("2"), daughter(NUMBERS[1])] {
        one(&service.index, record).await;
    }
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.len(), 2);
    let renumbering = reviews.iter().find(|item| item.person_key == item.other_key).unwrap();
    Box::pin(service.answer(&renumbering.id, Answer::Correct, "seen the cards")).await.unwrap();
    assert_eq!(count(&service.store, "review_item WHERE state = 'open'").await, 0);
    assert_eq!(count(&service.store, "review_item WHERE decision = 'parted'").await, 1);
    the_number_is_his(&service).await;
}

/// A stranger's death record claimed the number first. If no source will correct it, a reviewer must be able to.
#[tokio::test]
async fn reviewer_can_reassign_a_number_and_undo_it() {
    for answers in [&[Answer::Correct][..], &[Answer::Reject, Answer::Correct, Answer::Reject, Answer::Correct]] {
        let database = Database::sqlite();
        let service = database.desk().await;
        let stranger = said("funeral", "1", ["秦守礼", NUMBERS[0], "", "", "", ""]);
        let (first, his) = (one(&service.index, stranger.clone()).await.key, one(&service.index, father("2")).await.key);
        let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
        for answer in answers.iter().copied() {
            service.answer(&id, answer, "seen the card").await.unwrap();
            assert_eq!(service.answer(&id, answer, "once more").await.unwrap_err().code, DECIDED);
            let holder = if answer == Answer::Correct { &his } else { &first };
            assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap().as_ref(), Some(holder));
        }
        let again = one(&service.index, stranger).await;
        assert_eq!((&again.key, rules(&again)), (&first, vec!["number-held-by-other-name"]));
        the_number_is_his(&service).await;
    }
}

/// More systems with the same mistake must not override a reviewer's decision.
#[tokio::test]
async fn records_do_not_override_a_manually_assigned_number() {
    let database = Database::sqlite();
    let service = database.desk().await;
    let hers = one(&service.index, daughter(NUMBERS[0])).await.key;
    settle(&service, father("2"), Answer::Correct).await;
    let id = service.index.reviews(Some("closed"), None, 10).await.unwrap().remove(0).id;
    one(&service.index, of("b", daughter(NUMBERS[0]))).await;
    one(&database.index().await, of("c", daughter(NUMBERS[0]))).await;
    the_number_is_his(&service).await;
    // Deciding another review re-evaluates the number.
    settle(&service, said("d", "1", ["李秀英", NUMBERS[0], "", "2", "", ""]), Answer::Reject).await;
    the_number_is_his(&service).await;
    service.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
}

/// The number is assigned while its owner is wrongly merged. The assignment survives an undo or a split, and later records.
#[tokio::test]
async fn number_assigned_during_a_merge_survives_its_reversal() {
    for is_undone in [true, false] {
        let database = Database::sqlite();
        let service = database.desk().await;
        let stranger = one(&service.index, said("a", "9", ["李秀英", "", "", "", "", ""])).await.key;
        one(&service.index, daughter(NUMBERS[0])).await;
        let his = one(&service.index, father("2")).await.key;
        let merged = Box::pin(service.merge(&stranger, &his, "by mistake", false)).await.unwrap();
        let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
        Box::pin(service.answer(&id, Answer::Correct, "seen the cards")).await.unwrap();
        if is_undone {
            Box::pin(service.undo(&merged.change, "strangers")).await.unwrap();
        } else {
            Box::pin(service.split(&stranger, &["a/2".to_owned()], "strangers")).await.unwrap();
        }
        assert_eq!(count(&service.store, "review_item WHERE decision = 'corrected'").await, 1, "{is_undone}");
        for system in ["b", "c"] {
            one(&service.index, of(system, daughter(NUMBERS[0]))).await;
        }
        assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(his), "{is_undone}");
    }
}

#[tokio::test]
async fn number_that_already_moved_cannot_be_assigned_again() {
    let database = Database::sqlite();
    let service = database.desk().await;
    service.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap();
    let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    service.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(service.answer(&id, Answer::Correct, "seen the cards").await.unwrap_err().code, NO_CORRECTION);
    the_number_is_his(&service).await;
}

/// A source that starts masking the number does not withdraw it.
pub(super) async fn a_number_that_is_only_masked_stays(database: &Database) {
    let service = database.desk().await;
    let masked = PersonQuery { number: Some("220171********0053".to_owned()), ..father("2") };
    service.index.resolve(&[father("2"), masked]).await.unwrap();
    settle(&service, daughter(NUMBERS[0]), Answer::Reject).await;
    the_number_is_his(&service).await;
}

fn of(system: &str, record: PersonQuery) -> PersonQuery {
    PersonQuery { system: system.into(), ..record }
}

/// Covers one batch, and smaller batches through alternating routers.
#[tokio::test]
async fn record_with_her_own_number_frees_his_in_any_order() {
    let records = [daughter(NUMBERS[0]), of("b", daughter(NUMBERS[1])), father("2"), of("b", father("2"))];
    for order in [[0, 1, 2, 3], [1, 0, 2, 3], [0, 2, 1, 3], [1, 2, 0, 3]] {
        for size in [1, 2, 4] {
            let database = Database::sqlite();
            let (service, other) = (database.desk().await, database.index().await);
            for (batch, router) in
                order.map(|index| records[index].clone()).chunks(size).zip([&service.index, &other].iter().cycle())
            {
                router.resolve(batch).await.unwrap();
            }
            let hers = service.index.resolve(&records[..2]).await.unwrap();
            assert_eq!(hers[0].key, hers[1].key, "{order:?} by {size}");
            assert!(rules(&hers[0]).contains(&"number-held-by-other-name"), "{order:?} by {size}");
            assert_eq!(service.index.reviews(Some("open"), None, 10).await.unwrap().len(), 0, "{order:?} by {size}");
            the_number_is_his(&service).await;
        }
    }
}

/// With the same surname it may be a name change, so the first claim holds until a reviewer decides.
pub(super) async fn more_systems_win_a_number_once_a_human_has_parted_the_two(database: &Database) {
    let service = database.desk().await;
    let hers = service.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap().remove(0).key;
    assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
    settle(&service, father("2"), Answer::Reject).await;
    the_number_is_his(&service).await;
}

pub(super) async fn more_systems_win_a_number_from_a_stranger(database: &Database) {
    let service = database.desk().await;
    let stranger = said("a", "1", ["李秀英", NUMBERS[0], "", "", "", ""]);
    let hers = service.index.resolve(&[stranger, father("2"), father("4")]).await.unwrap().remove(0).key;
    assert_eq!(
        service.index.by_number(NUMBERS[0]).await.unwrap().unwrap(),
        hers,
        "repeats from one system do not count as a majority"
    );
    one(&service.index, of("b", father("2"))).await;
    the_number_is_his(&service).await;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.iter().map(|item| &item.person_key).collect::<Vec<_>>(), [&hers]);
}

pub(super) async fn no_majority_gives_a_number_to_whom_it_does_not_fit(database: &Database) {
    let service = database.desk().await;
    one(&service.index, father("2")).await;
    service
        .index
        .resolve(&["b", "c", "d"].map(|system| said(system, "1", ["李秀英", NUMBERS[0], "", "2", HOME, ""])))
        .await
        .unwrap();
    settle(&service, father("2"), Answer::Reject).await;
    the_number_is_his(&service).await;
}

pub(super) async fn a_question_goes_with_the_record_that_raised_it(database: &Database) {
    let service = database.desk().await;
    let key = service.index.resolve(&[father("2"), of("b", daughter("")), daughter(NUMBERS[0])]).await.unwrap().remove(2).key;
    let parted = service.split(&key, &["a/1".to_owned()], "a cousin").await.unwrap();
    assert_eq!(service.index.reviews(Some("open"), None, 10).await.unwrap()[0].person_key, parted.split_key);
}

pub(super) async fn a_number_that_is_filled_in_later_is_claimed_too(database: &Database) {
    let service = database.desk().await;
    let known = [daughter(NUMBERS[0]), of("b", daughter(NUMBERS[1])), PersonQuery { number: None, ..father("2") }];
    service.index.resolve(&known).await.unwrap();
    the_number_is_his(&service).await;
}

pub(super) async fn a_child_without_a_birthday_takes_no_parents_number(database: &Database) {
    let service = database.desk().await;
    one(&service.index, PersonQuery { birth_date: Some("1970-01-01".to_owned()), ..father("2") }).await;
    service
        .index
        .resolve(&["hospital", "funeral"].map(|system| said(system, "1", ["李子轩", NUMBERS[0], "", "", "", ""])))
        .await
        .unwrap();
    settle(&service, father("2"), Answer::Reject).await;
    the_number_is_his(&service).await;
}

/// A placeholder number shared by many people must not link strangers with similar names.
#[tokio::test]
async fn number_shared_by_five_surnames_links_no_strangers() {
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
        assert_eq!(found[0].key, found[1].key, "their other fields still count");
    }
}

/// Unnamed foundlings and others who are paid into one home's account are different persons.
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

/// If the mother took on her baby's birthday, she would also attract the baby's records from other systems.
pub(super) async fn a_record_that_turns_into_the_baby_is_not_believed(database: &Database) {
    let index = database.index().await;
    let born = |system, reference, day| said(system, reference, ["王丽", "220171193506200081", day, "2", HOME, ""]);
    let parent = one(&index, born("a", "1", "1935-06-20")).await;
    assert_eq!(rules(&one(&index, born("a", "1", "2026-03-04")).await), ["reference-held-by-other-name", "number-odd"]);
    assert_ne!(one(&index, born("b", "2", "2026-03-04")).await.key, parent.key);
    let review = index.reviews(Some("open"), Some("reference-held-by-other-name"), 9).await.unwrap().remove(0);
    let waiting = index.related_open_reviews(&review.id).await.unwrap().remove(0);
    let lapses = |day: &str| waiting.obsolete_reason(&serde_json::json!({ "name": "王丽", "birth_date": day })).is_some();
    assert_eq!(["2026-03-04", "1935-06-20"].map(lapses), [false, true], "the source has corrected it");
    let typo = one(&index, born("a", "1", "1936-03-04")).await;
    assert_eq!(typo.key, parent.key);
    assert!(!rules(&typo).contains(&"reference-held-by-other-name"));
}
