//! A file has each identity number in the wrong row, and is sent again as it should be.

use identity::{
    index::{
        PersonIndex, PersonQuery,
        review::{Answer, ReviewTask},
        shared,
    },
    stewardship::StewardshipService,
};

use super::{Database, count, linking::invariants, number, one, query, rules};

const NAMES: [&str; 4] = ["郑守田", "冯玉兰", "陈广才", "韩春生"];

fn number_of(person: usize) -> String {
    number([0, 913, 1826, 2739][person])
}

fn row(reference: &str, person: usize, gives: usize) -> PersonQuery {
    query("a", &format!("{reference}:{person}"), NAMES[person], &number_of(gives))
}

async fn open(desk: &StewardshipService) -> Vec<ReviewTask> {
    desk.index.reviews(Some("open"), None, 99).await.unwrap()
}

async fn correct_all(desk: &StewardshipService) {
    while let Some(item) = open(desk).await.into_iter().find(ReviewTask::is_renumbering) {
        Box::pin(desk.answer(&item.id, Answer::Correct, "the second file")).await.unwrap();
    }
}

/// `correct` was refused wherever the true number stood in another row, and the wrong ones stayed.
#[tokio::test]
async fn corrections_untie_a_shifted_column_in_any_order() {
    let cases = [
        // The last row has a stranger's number, or that of the first; a person has one record or two; answers come in between.
        (3, &["m"][..], [0, 1, 2], 3),
        (3, &["m"][..], [2, 1, 0], 1),
        (0, &["m"][..], [0, 2, 1], 1),
        (0, &["m", "h"][..], [2, 1, 0], 2),
    ];
    for case in cases {
        let (last, references, order, size) = case;
        let database = Database::sqlite();
        let (desk, router) = (database.desk().await, database.index().await);
        let file = |persons: &[usize], gives: [usize; 3]| -> Vec<PersonQuery> {
            let rows = |person: usize| references.iter().map(move |reference| row(reference, person, gives[person]));
            persons.iter().copied().flat_map(rows).collect()
        };
        router.resolve(&file(&[0, 1, 2], [1, 2, last])).await.unwrap();
        for part in order.chunks(size) {
            router.resolve(&file(part, [0, 1, 2])).await.unwrap();
            correct_all(&desk).await;
        }
        for person in 0..3 {
            let holder = router.by_number(&number_of(person)).await.unwrap();
            for found in router.resolve(&file(&[person], [0, 1, 2])).await.unwrap() {
                assert_eq!((Some(&found.key), rules(&found)), (holder.as_ref(), vec![]), "{case:?}");
            }
        }
        assert_eq!((open(&desk).await.len(), count(&desk.store, "person WHERE state = 'active'").await), (0, 3), "{case:?}");
        let stranger = one(&router, query("b", "1", NAMES[3], &number_of(3))).await;
        assert!(stranger.created && stranger.remarks.is_empty(), "{case:?}");
        invariants(&desk.store).await;
    }
}

/// The question about the two stayed open, and with it the alert of the one's death on the other's case.
#[tokio::test]
async fn who_gives_another_number_is_parted_from_the_holder_of_the_first() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let living = one(&desk.index, query("b", "1", NAMES[3], &number_of(3))).await.key;
    desk.index.resolve(&[row("m", 0, 1), row("m", 1, 3)]).await.unwrap();
    assert_eq!(open(&desk).await[0].other_key, living);
    // A question that has ended so comes again with its number.
    for gives in [1, 3, 1] {
        one(&desk.index, row("m", 1, gives)).await;
        let asked = open(&desk).await;
        assert_eq!(asked.iter().map(|item| item.other_key == living).collect::<Vec<_>>(), [gives == 3]);
    }
    // Nor does a correction take a number from whom another source gives it.
    one(&desk.index, row("m", 0, 3)).await;
    correct_all(&desk).await;
    let asked = open(&desk).await;
    assert!(asked.len() == 1 && asked[0].is_claim() && asked[0].other_key == living);
    assert_eq!(desk.index.by_number(&number_of(3)).await.unwrap(), Some(living));
}

/// It went to who had come first: to a boy who stood under his mother's number.
#[tokio::test]
async fn a_freed_number_goes_only_to_the_one_whom_it_fits() {
    for sex in [None, Some("1")] {
        let database = Database::sqlite();
        let desk = database.desk().await;
        desk.index.resolve(&[row("m", 0, 1), row("m", 3, 3)]).await.unwrap();
        one(&desk.index, PersonQuery { sex: sex.map(str::to_owned), ..query("b", "1", "李子轩", &number_of(1)) }).await;
        let mother = one(&desk.index, query("c", "1", NAMES[1], &number_of(1))).await.key;
        one(&desk.index, row("m", 0, 3)).await;
        correct_all(&desk).await;
        assert_eq!(desk.index.by_number(&number_of(1)).await.unwrap(), sex.and(Some(mother)), "{sex:?}");
        // Where neither got it, both stayed in question with who had given it up.
        let former = one(&desk.index, row("m", 0, 3)).await.key;
        assert!(open(&desk).await.iter().all(|item| item.other_key != former), "{sex:?}");
        if sex.is_none() {
            // And then nobody was asked. Each has a turn at being the first of the question.
            let is_theirs = |item: &ReviewTask| item.is_claim() && item.person_key != former;
            for answer in [Answer::Reject, Answer::Correct] {
                let asked = open(&desk).await.into_iter().find(is_theirs).unwrap();
                Box::pin(desk.answer(&asked.id, answer, "seen the cards")).await.unwrap();
                let holder = (answer == Answer::Correct).then_some(asked.person_key);
                assert_eq!(desk.index.by_number(&number_of(1)).await.unwrap(), holder);
            }
            assert!(!open(&desk).await.iter().any(is_theirs));
        }
    }
}

/// He was set beside his own record, and a yes gave him his mother's number with no way back.
#[tokio::test]
async fn the_only_giver_of_a_freed_number_that_does_not_fit_is_not_offered_it() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    one(&desk.index, row("m", 0, 1)).await;
    one(&desk.index, PersonQuery { sex: Some("1".to_owned()), ..query("b", "1", "李子轩", &number_of(1)) }).await;
    one(&desk.index, row("m", 0, 0)).await;
    correct_all(&desk).await;
    assert_eq!((desk.index.by_number(&number_of(1)).await.unwrap(), open(&desk).await.len()), (None, 0));
}

/// The one open question about a number that two give.
async fn claim(desk: &StewardshipService) -> ReviewTask {
    let mut claims: Vec<ReviewTask> = open(desk).await.into_iter().filter(ReviewTask::is_claim).collect();
    assert_eq!(claims.len(), 1);
    claims.remove(0)
}

/// The new number found another name, and nobody was asked.
#[tokio::test]
async fn an_accepted_number_that_another_holds_is_asked_about() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let known = desk.index.resolve(&[row("m", 0, 0), row("m", 1, 1)]).await.unwrap();
    one(&desk.index, row("m", 0, 1)).await;
    Box::pin(desk.answer(&open(&desk).await[0].id, Answer::Accept, "he has had both")).await.unwrap();
    one(&desk.index, row("h", 0, 0)).await;
    let asked = claim(&desk).await;
    assert_eq!([&asked.person_key, &asked.other_key], [&known[0].key, &known[1].key]);
    Box::pin(desk.answer(&asked.id, Answer::Reject, "two persons")).await.unwrap();
    assert!(open(&desk).await.is_empty());
}

/// The part that lost the number was not found by it, and there was no question by which to give it.
#[tokio::test]
async fn a_split_asks_whose_the_number_is() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let key = desk.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let records = ["a/h:0".to_owned()];
    let parted = Box::pin(desk.split(&key, &records, "a namesake")).await.unwrap();
    assert_eq!(claim(&desk).await.person_key, parted.split_key);
    assert!(shared::pairs(&desk.store, &[key.as_str().to_owned()]).await.unwrap().is_empty(), "one's death is not the other's");
    Box::pin(desk.undo(&parted.change, "by mistake")).await.unwrap();
    assert!(open(&desk).await.is_empty());
    let parted = Box::pin(desk.split(&key, &records, "a namesake after all")).await.unwrap();
    Box::pin(desk.answer(&claim(&desk).await.id, Answer::Correct, "seen the card")).await.unwrap();
    assert_eq!(desk.index.by_number(&number_of(0)).await.unwrap(), Some(parted.split_key));
    assert!(open(&desk).await.is_empty());
}

/// The death that was parted from her counted as hers again: after an `undo`, and once its record had joined its own person.
#[tokio::test]
async fn a_question_that_a_parting_raises_joins_no_facts() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let elder = one(&desk.index, row("m", 1, 1)).await.key;
    let key = desk.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let records = ["a/h:0".to_owned()];
    let parted = Box::pin(desk.split(&key, &records, "a namesake")).await.unwrap();
    let joined = Box::pin(desk.undo(&parted.change, "by mistake")).await.unwrap();
    Box::pin(desk.undo(&joined.change, "a namesake after all")).await.unwrap();
    Box::pin(desk.merge(&elder, &parted.split_key, "the record is his", false)).await.unwrap();
    assert_eq!(claim(&desk).await.person_key, elder);
    assert!(shared::pairs(&desk.store, &[key.as_str().to_owned()]).await.unwrap().is_empty());
}

/// Who had been told from the first holder was never set beside the second.
#[tokio::test]
async fn a_third_giver_is_asked_about_with_the_new_holder() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    one(&desk.index, row("m", 0, 0)).await;
    let mut givers = Vec::new();
    for (person, answer) in [(2, Answer::Reject), (3, Answer::Correct)] {
        givers.push(one(&desk.index, row("m", person, 0)).await.key);
        Box::pin(desk.answer(&claim(&desk).await.id, answer, "seen the cards")).await.unwrap();
    }
    let asked = claim(&desk).await;
    assert_eq!(givers, [asked.person_key, asked.other_key]);
}

/// The console offered to give the number to who has one of their own, and the answer was refused.
#[tokio::test]
async fn a_number_is_offered_only_to_who_can_get_it() {
    for has_own in [true, false] {
        let database = Database::sqlite();
        let desk = database.desk().await;
        one(&desk.index, row("m", 1, 1)).await;
        if has_own {
            one(&desk.index, row("m", 0, 0)).await;
        }
        one(&desk.index, row("m", 0, 1)).await;
        if has_own {
            Box::pin(desk.answer(&open(&desk).await[0].id, Answer::Accept, "he has had both")).await.unwrap();
        }
        let id = claim(&desk).await.id;
        // Over, and back.
        for answer in [Answer::Correct, Answer::Reject] {
            assert_eq!(desk.index.review(&id).await.unwrap().number_may_go, !has_own);
            let is_done = Box::pin(desk.answer(&id, answer, "seen the cards")).await.is_ok();
            assert_eq!(is_done, !has_own || answer == Answer::Reject);
        }
        assert_eq!(desk.index.review(&id).await.unwrap().number_may_go, !has_own);
    }
}

/// The death that was split off counted as hers again, and the question could be accepted without `--despite`.
#[tokio::test]
async fn a_split_holds_again_when_the_merge_that_overruled_it_is_taken_back() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    let key = desk.index.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    let parted = Box::pin(desk.split(&key, &["a/h:0".to_owned()], "a namesake")).await.unwrap();
    let merged = Box::pin(desk.merge(&key, &parted.split_key, "by mistake", true)).await.unwrap();
    Box::pin(desk.undo(&merged.change, "a namesake after all")).await.unwrap();
    assert!(shared::pairs(&desk.store, &[key.as_str().to_owned()]).await.unwrap().is_empty());
    let fault = Box::pin(desk.answer(&claim(&desk).await.id, Answer::Accept, "one number")).await.unwrap_err();
    assert_eq!(fault.code.to_string(), "CH-5005");
}

/// Where nobody had the new number it made no merge. Its question stayed closed, and both numbers found the person.
#[tokio::test]
async fn a_correction_that_is_only_a_split_is_taken_back_whole() {
    let database = Database::sqlite();
    let (desk, router) = (database.desk().await, database.index().await);
    let key = router.resolve(&[row("m", 0, 0), row("h", 0, 0)]).await.unwrap().remove(0).key;
    one(&router, row("h", 0, 1)).await;
    let id = open(&desk).await.remove(0).id;
    let done = Box::pin(desk.answer(&id, Answer::Correct, "by mistake")).await.unwrap();
    Box::pin(desk.undo(&done.parted.unwrap().change, "it was another card")).await.unwrap();
    assert_eq!(desk.index.by_number(&number_of(1)).await.unwrap(), None);
    let asked = open(&desk).await;
    assert_eq!((asked.len(), &asked[0].id, &asked[0].person_key), (1, &id, &key));
    Box::pin(desk.answer(&id, Answer::Accept, "he has had both")).await.unwrap();
    assert_eq!(desk.index.by_number(&number_of(1)).await.unwrap(), Some(key));
    invariants(&desk.store).await;
}

/// The question about the two names stayed open, though the record's new number counted no more.
#[tokio::test]
async fn a_correction_that_is_taken_back_claims_nobodys_number() {
    let database = Database::sqlite();
    let desk = database.desk().await;
    desk.index.resolve(&[row("m", 0, 0), row("h", 0, 0), row("m", 1, 1)]).await.unwrap();
    one(&desk.index, row("h", 0, 1)).await;
    let id = open(&desk).await.remove(0).id;
    for _ in 0..2 {
        let done = Box::pin(desk.answer(&id, Answer::Correct, "by mistake")).await.unwrap();
        claim(&desk).await;
        Box::pin(desk.undo(&done.parted.unwrap().change, "it was another card")).await.unwrap();
        assert_eq!(open(&desk).await.iter().map(|item| item.id.as_str()).collect::<Vec<_>>(), [id.as_str()]);
    }
}
