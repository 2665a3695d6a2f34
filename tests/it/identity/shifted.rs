//! A file has each identity number in the wrong row, and is sent again as it should be.

use people::{
    desk::Desk,
    identity::{
        PersonIndex, PersonQuery,
        review::{Answer, Item},
    },
};

use super::{Database, count, linking::invariants, number, one, query, rules};

const NAMES: [&str; 4] = ["郑守田", "冯玉兰", "陈广才", "韩春生"];

fn number_of(person: usize) -> String {
    number([0, 913, 1826, 2739][person])
}

fn row(reference: &str, person: usize, gives: usize) -> PersonQuery {
    query("a", &format!("{reference}:{person}"), NAMES[person], &number_of(gives))
}

async fn open(desk: &Desk) -> Vec<Item> {
    desk.index.reviews(Some("open"), None, 99).await.unwrap()
}

async fn correct_all(desk: &Desk) {
    while let Some(item) = open(desk).await.into_iter().find(Item::is_renumbering) {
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
    }
}
