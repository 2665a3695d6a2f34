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
    linking::{HOME, NUMBERS, invariants, person_query, with_two_strong_numbers},
    resolve_one, rules,
};

fn daughter(number: &str) -> PersonQuery {
    person_query("a", "1", ["王芳", number, "", "", HOME, "14005802577"])
}

fn father(reference: &str) -> PersonQuery {
    person_query("a", reference, ["王大山", NUMBERS[0], "", "", HOME, ""])
}

/// Submits a record that opens one review task, and decides that task.
async fn settle(service: &StewardshipService, record: PersonQuery, answer: Answer) {
    resolve_one(&service.index, record).await;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.len(), 1);
    service.answer(&reviews[0].id, answer, "seen the cards").await.unwrap();
}

async fn assert_father_owns_number(service: &StewardshipService) {
    let (known, new) = (resolve_one(&service.index, father("2")).await, resolve_one(&service.index, father("3")).await);
    assert_eq!((&new.key, &new.evidence, rules(&new), rules(&known)), (&known.key, &Evidence::Number, vec![], vec![]));
    assert_eq!(with_two_strong_numbers(&service.store).await, 0);
    invariants(&service.store).await;
}

pub(super) async fn correction_returns_the_number_to_its_owner(database: &Database) {
    let service = database.stewardship().await;
    resolve_one(&service.index, daughter(NUMBERS[0])).await;
    settle(&service, father("2"), Answer::Reject).await;
    assert_eq!(
        rules(&resolve_one(&service.index, father("2")).await),
        ["number-held-by-other-name"],
        "her record still gives it"
    );
    settle(&service, daughter(NUMBERS[1]), Answer::Accept).await;
    assert_father_owns_number(&service).await;
}

pub(super) async fn corrected_number_goes_to_an_owner_who_arrives_later(database: &Database) {
    let service = database.stewardship().await;
    resolve_one(&service.index, daughter(NUMBERS[0])).await;
    settle(&service, daughter(NUMBERS[1]), Answer::Accept).await;
    assert_father_owns_number(&service).await;
}

/// An open review would keep one person's death alert on the other's case.
#[tokio::test]
async fn returning_a_number_closes_its_review() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    for record in [daughter(NUMBERS[0]), father("2"), daughter(NUMBERS[1])] {
        resolve_one(&service.index, record).await;
    }
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.len(), 2);
    let renumbering = reviews.iter().find(|item| item.person_key == item.other_key).unwrap();
    Box::pin(service.answer(&renumbering.id, Answer::Correct, "seen the cards")).await.unwrap();
    assert_eq!(count(&service.store, "review_item WHERE state = 'open'").await, 0);
    assert_eq!(count(&service.store, "review_item WHERE decision = 'parted'").await, 1);
    assert_father_owns_number(&service).await;
}

/// A stranger's death record claimed the number first. If no source will correct it, a reviewer must be able to.
#[tokio::test]
async fn reviewer_can_reassign_a_number_and_undo_it() {
    for answers in [&[Answer::Correct][..], &[Answer::Reject, Answer::Correct, Answer::Reject, Answer::Correct]] {
        let database = Database::sqlite();
        let service = database.stewardship().await;
        let stranger = person_query("funeral", "1", ["秦守礼", NUMBERS[0], "", "", "", ""]);
        let (first, his) =
            (resolve_one(&service.index, stranger.clone()).await.key, resolve_one(&service.index, father("2")).await.key);
        let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
        for answer in answers.iter().copied() {
            service.answer(&id, answer, "seen the card").await.unwrap();
            assert_eq!(service.answer(&id, answer, "once more").await.unwrap_err().code, DECIDED);
            let holder = if answer == Answer::Correct { &his } else { &first };
            assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap().as_ref(), Some(holder));
        }
        let again = resolve_one(&service.index, stranger).await;
        assert_eq!((&again.key, rules(&again)), (&first, vec!["number-held-by-other-name"]));
        assert_father_owns_number(&service).await;
    }
}

/// More systems with the same mistake must not override a reviewer's decision.
#[tokio::test]
async fn records_do_not_override_a_manually_assigned_number() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let hers = resolve_one(&service.index, daughter(NUMBERS[0])).await.key;
    settle(&service, father("2"), Answer::Correct).await;
    let id = service.index.reviews(Some("closed"), None, 10).await.unwrap().remove(0).id;
    resolve_one(&service.index, of("b", daughter(NUMBERS[0]))).await;
    resolve_one(&database.index().await, of("c", daughter(NUMBERS[0]))).await;
    assert_father_owns_number(&service).await;
    // Deciding another review re-evaluates the number.
    settle(&service, person_query("d", "1", ["李秀英", NUMBERS[0], "", "2", "", ""]), Answer::Reject).await;
    assert_father_owns_number(&service).await;
    service.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
}

/// The number is assigned while its owner is wrongly merged. The assignment survives an undo or a split, and later records.
#[tokio::test]
async fn number_assigned_during_a_merge_survives_its_reversal() {
    for is_undone in [true, false] {
        let database = Database::sqlite();
        let service = database.stewardship().await;
        let stranger = resolve_one(&service.index, person_query("a", "9", ["李秀英", "", "", "", "", ""])).await.key;
        resolve_one(&service.index, daughter(NUMBERS[0])).await;
        let his = resolve_one(&service.index, father("2")).await.key;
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
            resolve_one(&service.index, of(system, daughter(NUMBERS[0]))).await;
        }
        assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(his), "{is_undone}");
    }
}

#[tokio::test]
async fn number_that_already_moved_cannot_be_assigned_again() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    service.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap();
    let id = service.index.reviews(Some("open"), None, 10).await.unwrap().remove(0).id;
    service.answer(&id, Answer::Reject, "seen the cards").await.unwrap();
    assert_eq!(service.answer(&id, Answer::Correct, "seen the cards").await.unwrap_err().code, NO_CORRECTION);
    assert_father_owns_number(&service).await;
}

/// A source that starts masking the number does not withdraw it.
pub(super) async fn masked_number_stays_with_its_owner(database: &Database) {
    let service = database.stewardship().await;
    let masked = PersonQuery { number: Some("220171********0053".to_owned()), ..father("2") };
    service.index.resolve(&[father("2"), masked]).await.unwrap();
    settle(&service, daughter(NUMBERS[0]), Answer::Reject).await;
    assert_father_owns_number(&service).await;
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
            let (service, other) = (database.stewardship().await, database.index().await);
            for (batch, router) in
                order.map(|index| records[index].clone()).chunks(size).zip([&service.index, &other].iter().cycle())
            {
                router.resolve(batch).await.unwrap();
            }
            let hers = service.index.resolve(&records[..2]).await.unwrap();
            assert_eq!(hers[0].key, hers[1].key, "{order:?} by {size}");
            assert!(rules(&hers[0]).contains(&"number-held-by-other-name"), "{order:?} by {size}");
            assert_eq!(service.index.reviews(Some("open"), None, 10).await.unwrap().len(), 0, "{order:?} by {size}");
            assert_father_owns_number(&service).await;
        }
    }
}

/// With the same surname it may be a name change, so the first claim holds until a reviewer decides.
pub(super) async fn majority_wins_a_number_after_a_reviewer_separates_the_two(database: &Database) {
    let service = database.stewardship().await;
    let hers = service.index.resolve(&[daughter(NUMBERS[0]), father("2"), of("b", father("2"))]).await.unwrap().remove(0).key;
    assert_eq!(service.index.by_number(NUMBERS[0]).await.unwrap(), Some(hers));
    settle(&service, father("2"), Answer::Reject).await;
    assert_father_owns_number(&service).await;
}

pub(super) async fn majority_of_systems_wins_a_number_from_a_stranger(database: &Database) {
    let service = database.stewardship().await;
    let stranger = person_query("a", "1", ["李秀英", NUMBERS[0], "", "", "", ""]);
    let hers = service.index.resolve(&[stranger, father("2"), father("4")]).await.unwrap().remove(0).key;
    assert_eq!(
        service.index.by_number(NUMBERS[0]).await.unwrap().unwrap(),
        hers,
        "repeats from one system do not count as a majority"
    );
    resolve_one(&service.index, of("b", father("2"))).await;
    assert_father_owns_number(&service).await;
    let reviews = service.index.reviews(Some("open"), None, 10).await.unwrap();
    assert_eq!(reviews.iter().map(|item| &item.person_key).collect::<Vec<_>>(), [&hers]);
}

pub(super) async fn majority_cannot_win_a_number_that_contradicts_the_person(database: &Database) {
    let service = database.stewardship().await;
    resolve_one(&service.index, father("2")).await;
    service
        .index
        .resolve(&["b", "c", "d"].map(|system| person_query(system, "1", ["李秀英", NUMBERS[0], "", "2", HOME, ""])))
        .await
        .unwrap();
    settle(&service, father("2"), Answer::Reject).await;
    assert_father_owns_number(&service).await;
}

pub(super) async fn review_follows_its_record_in_a_split(database: &Database) {
    let service = database.stewardship().await;
    let key = service.index.resolve(&[father("2"), of("b", daughter("")), daughter(NUMBERS[0])]).await.unwrap().remove(2).key;
    let parted = service.split(&key, &["a/1".to_owned()], "a cousin").await.unwrap();
    assert_eq!(service.index.reviews(Some("open"), None, 10).await.unwrap()[0].person_key, parted.split_key);
}

pub(super) async fn a_number_that_is_filled_in_later_is_claimed_too(database: &Database) {
    let service = database.stewardship().await;
    let known = [daughter(NUMBERS[0]), of("b", daughter(NUMBERS[1])), PersonQuery { number: None, ..father("2") }];
    service.index.resolve(&known).await.unwrap();
    assert_father_owns_number(&service).await;
}

pub(super) async fn child_without_a_birthday_does_not_take_a_parents_number(database: &Database) {
    let service = database.stewardship().await;
    resolve_one(&service.index, PersonQuery { birth_date: Some("1970-01-01".to_owned()), ..father("2") }).await;
    service
        .index
        .resolve(&["hospital", "funeral"].map(|system| person_query(system, "1", ["李子轩", NUMBERS[0], "", "", "", ""])))
        .await
        .unwrap();
    settle(&service, father("2"), Answer::Reject).await;
    assert_father_owns_number(&service).await;
}

/// A placeholder number shared by many people must not link strangers with similar names.
#[tokio::test]
async fn number_shared_by_five_surnames_links_no_strangers() {
    let names = ["赵国强", "李军", "张伟", "刘芳", "陈静", "杨明", "王丽", "王莉"];
    for (born, size) in [("", 1), ("1970-01-01", 1), ("1970-01-01", 8)] {
        let database = Database::sqlite();
        let routers = [database.index().await, database.index().await];
        let records = names.map(|name| person_query("a", name, [name, NUMBERS[0], born, "", "", ""]));
        for (batch, router) in records.chunks(size).zip(routers.iter().cycle()) {
            router.resolve(batch).await.unwrap();
        }
        let store = database.open().await;
        assert_eq!(count(&store, "person WHERE state = 'active'").await, 8, "{born} by {size}");
        assert_eq!(count(&store, "number_giver").await, 5);
        let at_home = ["1", "2"].map(|reference| person_query("b", reference, ["周桂兰", NUMBERS[0], born, "", HOME, ""]));
        let found = routers[0].resolve(&at_home).await.unwrap();
        assert_eq!(found[0].key, found[1].key, "their other fields still count");
    }
}

/// Unnamed foundlings and others who are paid into one home's account are different persons.
pub(super) async fn unnamed_payees_of_one_account_stay_distinct(database: &Database) {
    let index = database.index().await;
    let paid = |account, name| person_query("fund-payment", account, [name, "", "", "", "", ""]);
    for (account, names) in [("account:1", ["无名氏1", "无名氏2", "党小花"]), ("account:2", ["吴大勇", "弃婴1", "弃婴2"])]
    {
        let keys = async || index.resolve(&names.map(|name| paid(account, name))).await.unwrap().into_iter().map(|one| one.key);
        let first: Vec<_> = keys().await.collect();
        assert!(first[0] != first[1] && first[1] != first[2] && first[0] != first[2], "{names:?}");
        assert!(keys().await.eq(first));
    }
    assert_eq!(index.reviews(Some("open"), None, 10).await.unwrap().len(), 2, "one for each account");
    let unknown = resolve_one(&index, paid("rescue:1", "无名氏")).await;
    assert_eq!(resolve_one(&index, paid("rescue:1", "党小草")).await.key, unknown.key, "she has been identified");
}

/// If the mother took on her baby's birthday, she would also attract the baby's records from other systems.
pub(super) async fn record_that_changes_to_a_babys_birthday_opens_a_review(database: &Database) {
    let index = database.index().await;
    let born = |system, reference, day| person_query(system, reference, ["王丽", "220171193506200081", day, "2", HOME, ""]);
    let parent = resolve_one(&index, born("a", "1", "1935-06-20")).await;
    assert_eq!(rules(&resolve_one(&index, born("a", "1", "2026-03-04")).await), ["reference-held-by-other-name", "number-odd"]);
    assert_ne!(resolve_one(&index, born("b", "2", "2026-03-04")).await.key, parent.key);
    let review = index.reviews(Some("open"), Some("reference-held-by-other-name"), 9).await.unwrap().remove(0);
    let waiting = index.related_open_reviews(&review.id).await.unwrap().remove(0);
    let lapses = |day: &str| waiting.obsolete_reason(&serde_json::json!({ "name": "王丽", "birth_date": day })).is_some();
    assert_eq!(["2026-03-04", "1935-06-20"].map(lapses), [false, true], "the source has corrected it");
    let typo = resolve_one(&index, born("a", "1", "1936-03-04")).await;
    assert_eq!(typo.key, parent.key);
    assert!(!rules(&typo).contains(&"reference-held-by-other-name"));
}
