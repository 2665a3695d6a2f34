//! A file has its ID number column shifted by a row, and is then resent correctly.

use identity::{
    index::{
        PersonIndex, PersonQuery,
        review::{Answer, ReviewTask},
        shared,
    },
    stewardship::StewardshipService,
};

use super::{Database, count, linking::invariants, number, query, resolve_one, rules};

const NAMES: [&str; 4] = ["郑守田", "冯玉兰", "陈广才", "韩春生"];

fn number_of(person: usize) -> String {
    number([0, 913, 1826, 2739][person])
}

fn row(reference: &str, person: usize, gives: usize) -> PersonQuery {
    query("a", &format!("{reference}:{person}"), NAMES[person], &number_of(gives))
}

async fn open(service: &StewardshipService) -> Vec<ReviewTask> {
    service.index.reviews(Some("open"), None, 99).await.unwrap()
}

async fn correct_all(service: &StewardshipService) {
    while let Some(item) = open(service).await.into_iter().find(ReviewTask::is_renumbering) {
        Box::pin(service.answer(&item.id, Answer::Correct, "the second file")).await.unwrap();
    }
}

/// `correct` must work even while the true number is still in another row.
#[tokio::test]
async fn corrections_fix_a_shifted_column_in_any_order() {
    let cases = [
        // The cases vary whose number the last row has, the records per person, the order of corrections and their batch size.
        (3, &["m"][..], [0, 1, 2], 3),
        (3, &["m"][..], [2, 1, 0], 1),
        (0, &["m"][..], [0, 2, 1], 1),
        (0, &["m", "h"][..], [2, 1, 0], 2),
    ];
    for case in cases {
        let (last, references, order, size) = case;
        let database = Database::sqlite();
        let (service, router) = (database.stewardship().await, database.index().await);
        let file = |persons: &[usize], gives: [usize; 3]| -> Vec<PersonQuery> {
            let rows = |person: usize| references.iter().map(move |reference| row(reference, person, gives[person]));
            persons.iter().copied().flat_map(rows).collect()
        };
        router.resolve(&file(&[0, 1, 2], [1, 2, last])).await.unwrap();
        for part in order.chunks(size) {
            router.resolve(&file(part, [0, 1, 2])).await.unwrap();
            correct_all(&service).await;
        }
        for person in 0..3 {
            let holder = router.by_number(&number_of(person)).await.unwrap();
            for found in router.resolve(&file(&[person], [0, 1, 2])).await.unwrap() {
                assert_eq!((Some(&found.key), rules(&found)), (holder.as_ref(), vec![]), "{case:?}");
            }
        }
        assert_eq!(
            (open(&service).await.len(), count(&service.store, "person WHERE state = 'active'").await),
            (0, 3),
            "{case:?}"
        );
        let stranger = resolve_one(&router, query("b", "1", NAMES[3], &number_of(3))).await;
        assert!(stranger.created && stranger.remarks.is_empty(), "{case:?}");
        invariants(&service.store).await;
    }
}

/// An open review would keep one person's death alert on the other's case.
#[tokio::test]
async fn changing_a_claimed_number_closes_the_review_with_its_holder() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let living = resolve_one(&service.index, query("b", "1", NAMES[3], &number_of(3))).await.key;
    service.index.resolve(&[row("m", 0, 1), row("m", 1, 3)]).await.unwrap();
    assert_eq!(open(&service).await[0].other_key, living);
    // A review that closed this way reopens when the number returns.
    for gives in [1, 3, 1] {
        resolve_one(&service.index, row("m", 1, gives)).await;
        let reviews = open(&service).await;
        assert_eq!(reviews.iter().map(|item| item.other_key == living).collect::<Vec<_>>(), [gives == 3]);
    }
    // A correction does not take a number from a person to whom another source assigns it.
    resolve_one(&service.index, row("m", 0, 3)).await;
    correct_all(&service).await;
    let reviews = open(&service).await;
    assert!(reviews.len() == 1 && reviews[0].is_claim() && reviews[0].other_key == living);
    assert_eq!(service.index.by_number(&number_of(3)).await.unwrap(), Some(living));
}

/// It must not go to the first claimant, here a boy registered under his mother's number.
#[tokio::test]
async fn freed_number_goes_only_to_the_claimant_it_fits() {
    for sex in [None, Some("1")] {
        let database = Database::sqlite();
        let service = database.stewardship().await;
        service.index.resolve(&[row("m", 0, 1), row("m", 3, 3)]).await.unwrap();
        resolve_one(&service.index, PersonQuery { sex: sex.map(str::to_owned), ..query("b", "1", "李子轩", &number_of(1)) })
            .await;
        let mother = resolve_one(&service.index, query("c", "1", NAMES[1], &number_of(1))).await.key;
        resolve_one(&service.index, row("m", 0, 3)).await;
        correct_all(&service).await;
        assert_eq!(service.index.by_number(&number_of(1)).await.unwrap(), sex.and(Some(mother)), "{sex:?}");
        // No review may remain with the person who gave the number up.
        let former = resolve_one(&service.index, row("m", 0, 3)).await.key;
        assert!(open(&service).await.iter().all(|item| item.other_key != former), "{sex:?}");
        if sex.is_none() {
            // The two claimants get a review instead, in which each can be offered the number.
            let is_theirs = |item: &ReviewTask| item.is_claim() && item.person_key != former;
            for answer in [Answer::Reject, Answer::Correct] {
                let review = open(&service).await.into_iter().find(is_theirs).unwrap();
                Box::pin(service.answer(&review.id, answer, "seen the cards")).await.unwrap();
                let holder = (answer == Answer::Correct).then_some(review.person_key);
                assert_eq!(service.index.by_number(&number_of(1)).await.unwrap(), holder);
            }
            assert!(!open(&service).await.iter().any(is_theirs));
        }
    }
}

/// Accepting such a review would give the boy his mother's number irreversibly.
#[tokio::test]
async fn freed_number_is_not_offered_to_a_sole_claimant_it_does_not_fit() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    resolve_one(&service.index, row("m", 0, 1)).await;
    resolve_one(&service.index, PersonQuery { sex: Some("1".to_owned()), ..query("b", "1", "李子轩", &number_of(1)) }).await;
    resolve_one(&service.index, row("m", 0, 0)).await;
    correct_all(&service).await;
    assert_eq!((service.index.by_number(&number_of(1)).await.unwrap(), open(&service).await.len()), (None, 0));
}

/// The only open review about a number that two persons claim.
async fn claim(service: &StewardshipService) -> ReviewTask {
    let mut claims: Vec<ReviewTask> = open(service).await.into_iter().filter(ReviewTask::is_claim).collect();
    assert_eq!(claims.len(), 1);
    claims.remove(0)
}

#[tokio::test]
async fn accepting_a_number_that_another_holds_opens_a_review() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let known = service.index.resolve(&[row("m", 0, 0), row("m", 1, 1)]).await.unwrap();
    resolve_one(&service.index, row("m", 0, 1)).await;
    Box::pin(service.answer(&open(&service).await[0].id, Answer::Accept, "he has had both")).await.unwrap();
    resolve_one(&service.index, row("h", 0, 0)).await;
    let review = claim(&service).await;
    assert_eq!([&review.person_key, &review.other_key], [&known[0].key, &known[1].key]);
    Box::pin(service.answer(&review.id, Answer::Reject, "two persons")).await.unwrap();
    assert!(open(&service).await.is_empty());
}

/// The part that lost the number needs a review through which it can be given the number.
#[tokio::test]
async fn split_opens_a_review_about_the_shared_number() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let key = service.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let records = ["a/h:0".to_owned()];
    let parted = Box::pin(service.split(&key, &records, "a namesake")).await.unwrap();
    assert_eq!(claim(&service).await.person_key, parted.split_key);
    assert!(
        shared::pairs(&service.store, &[key.as_str().to_owned()]).await.unwrap().is_empty(),
        "one's death is not the other's"
    );
    Box::pin(service.undo(&parted.change, "by mistake")).await.unwrap();
    assert!(open(&service).await.is_empty());
    let parted = Box::pin(service.split(&key, &records, "a namesake after all")).await.unwrap();
    Box::pin(service.answer(&claim(&service).await.id, Answer::Correct, "seen the card")).await.unwrap();
    assert_eq!(service.index.by_number(&number_of(0)).await.unwrap(), Some(parted.split_key));
    assert!(open(&service).await.is_empty());
}

/// A death that was split off must not count as hers again after an undo or a later merge.
#[tokio::test]
async fn review_opened_by_a_split_shares_no_facts() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let elder = resolve_one(&service.index, row("m", 1, 1)).await.key;
    let key = service.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let records = ["a/h:0".to_owned()];
    let parted = Box::pin(service.split(&key, &records, "a namesake")).await.unwrap();
    let joined = Box::pin(service.undo(&parted.change, "by mistake")).await.unwrap();
    Box::pin(service.undo(&joined.change, "a namesake after all")).await.unwrap();
    Box::pin(service.merge(&elder, &parted.split_key, "the record is his", false)).await.unwrap();
    assert_eq!(claim(&service).await.person_key, elder);
    assert!(shared::pairs(&service.store, &[key.as_str().to_owned()]).await.unwrap().is_empty());
}

#[tokio::test]
async fn third_claimant_is_reviewed_against_the_new_holder() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    resolve_one(&service.index, row("m", 0, 0)).await;
    let mut claimants = Vec::new();
    for (person, answer) in [(2, Answer::Reject), (3, Answer::Correct)] {
        claimants.push(resolve_one(&service.index, row("m", person, 0)).await.key);
        Box::pin(service.answer(&claim(&service).await.id, answer, "seen the cards")).await.unwrap();
    }
    let review = claim(&service).await;
    assert_eq!(claimants, [review.person_key, review.other_key]);
}

/// The console must not offer a decision that would be rejected.
#[tokio::test]
async fn number_is_not_offered_to_a_person_who_has_one() {
    for has_own in [true, false] {
        let database = Database::sqlite();
        let service = database.stewardship().await;
        resolve_one(&service.index, row("m", 1, 1)).await;
        if has_own {
            resolve_one(&service.index, row("m", 0, 0)).await;
        }
        resolve_one(&service.index, row("m", 0, 1)).await;
        if has_own {
            Box::pin(service.answer(&open(&service).await[0].id, Answer::Accept, "he has had both")).await.unwrap();
        }
        let id = claim(&service).await.id;
        // Assign the number, then reverse that.
        for answer in [Answer::Correct, Answer::Reject] {
            assert_eq!(service.index.review(&id).await.unwrap().can_assign_number, !has_own);
            let is_done = Box::pin(service.answer(&id, answer, "seen the cards")).await.is_ok();
            assert_eq!(is_done, !has_own || answer == Answer::Reject);
        }
        assert_eq!(service.index.review(&id).await.unwrap().can_assign_number, !has_own);
    }
}

/// After the undo, the two share no facts, and merging them needs `--despite` again.
#[tokio::test]
async fn undoing_an_overriding_merge_restores_the_split() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    let key = service.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let parted = Box::pin(service.split(&key, &["a/h:0".to_owned()], "a namesake")).await.unwrap();
    let merged = Box::pin(service.merge(&key, &parted.split_key, "by mistake", true)).await.unwrap();
    Box::pin(service.undo(&merged.change, "a namesake after all")).await.unwrap();
    assert!(shared::pairs(&service.store, &[key.as_str().to_owned()]).await.unwrap().is_empty());
    let fault = Box::pin(service.answer(&claim(&service).await.id, Answer::Accept, "one number")).await.unwrap_err();
    assert_eq!(fault.code.to_string(), "CH-5005");
}

/// Nobody held the new number, so the correction merged nothing. Its undo must reopen the review and release the number.
#[tokio::test]
async fn undo_fully_reverts_a_correction_that_only_split() {
    let database = Database::sqlite();
    let (service, router) = (database.stewardship().await, database.index().await);
    let key = router.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    resolve_one(&router, row("h", 0, 1)).await;
    let id = open(&service).await.remove(0).id;
    let done = Box::pin(service.answer(&id, Answer::Correct, "by mistake")).await.unwrap();
    Box::pin(service.undo(&done.parted.unwrap().change, "it was another card")).await.unwrap();
    assert_eq!(service.index.by_number(&number_of(1)).await.unwrap(), None);
    let reviews = open(&service).await;
    assert_eq!((reviews.len(), &reviews[0].id, &reviews[0].person_key), (1, &id, &key));
    Box::pin(service.answer(&id, Answer::Accept, "he has had both")).await.unwrap();
    assert_eq!(service.index.by_number(&number_of(1)).await.unwrap(), Some(key));
    invariants(&service.store).await;
}

#[tokio::test]
async fn undoing_a_correction_closes_its_claim_review() {
    let database = Database::sqlite();
    let service = database.stewardship().await;
    service.index.resolve(&[row("m", 0, 0), row("h", 0, 0), row("m", 1, 1)]).await.unwrap();
    resolve_one(&service.index, row("h", 0, 1)).await;
    let id = open(&service).await.remove(0).id;
    for _ in 0..2 {
        let done = Box::pin(service.answer(&id, Answer::Correct, "by mistake")).await.unwrap();
        claim(&service).await;
        Box::pin(service.undo(&done.parted.unwrap().change, "it was another card")).await.unwrap();
        assert_eq!(open(&service).await.iter().map(|item| item.id.as_str()).collect::<Vec<_>>(), [id.as_str()]);
    }
}
