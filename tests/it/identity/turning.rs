//! References that say now this and now that, in one batch and over several: nobody gets another's number by it.

use identity::index::{PersonIndex, PersonQuery};

use super::{
    Database,
    linking::{AWAY, HOME, NUMBERS, invariants, said, with_two_strong_numbers},
};

const PHONE: &str = "14005802577";
const OTHER_PHONE: &str = "14009299299";
/// The first number with a wrong check digit, and as it was written before 1999.
const SLIP: &str = "220171197001010052";
const SHORT: &str = "220171700101005";

async fn leave_one_number_each(batches: &[Vec<PersonQuery>]) {
    let database = Database::sqlite();
    let (index, store) = (database.index().await, database.open().await);
    for (place, batch) in batches.iter().enumerate() {
        index.resolve(batch).await.unwrap();
        invariants(&store).await;
        assert_eq!(with_two_strong_numbers(&store).await, 0, "after batch {place}");
    }
}

/// The word that moved was not the record's last one.
#[tokio::test]
async fn a_word_moves_after_it_was_replaced() {
    let [good, child, _] = NUMBERS;
    let says = |reference, name, number, birth, sex, phone| said("a", reference, [name, number, birth, sex, HOME, phone]);
    let again = || says("0", "张国强", good, "1970-01-01", "1", PHONE);
    let first = vec![
        says("0", "张强", SLIP, "1970-01-01", "1", PHONE),
        says("0", "张国强", child, "1970-01-01", "", OTHER_PHONE),
        says("1", "张国强", good, "1970-01-01", "1", PHONE),
        again(),
        says("2", "张国强", good, "2010-01-01", "1", PHONE),
        again(),
        again(),
    ];
    leave_one_number_each(&[first, vec![said("a", "1", ["", good, "1970-01-01", "2", "", OTHER_PHONE])]]).await;
}

/// A record on file moves, and then says something new of its new person.
#[tokio::test]
async fn a_word_is_replaced_after_it_moved() {
    let [good, _, child] = NUMBERS;
    let first = vec![
        said("a", "1", ["刘梓敏", good, "2010-01-01", "1", HOME, PHONE]),
        said("a", "2", ["张国强", SLIP, "1970-01-01", "", AWAY, OTHER_PHONE]),
        said("a", "3", ["张国强", child, "", "1", AWAY, ""]),
        said("a", "1", ["张强", child, "1970-01-01", "", AWAY, OTHER_PHONE]),
    ];
    let third = vec![
        said("a", "1", ["张国樯", SHORT, "2010-01-01", "2", HOME, OTHER_PHONE]),
        said("a", "2", ["张强", child, "1970-01-01", "", "", PHONE]),
        said("a", "7", ["Zhang Qiang", good, "1969-11-24", "1", "", ""]),
    ];
    let second = vec![said("a", "5", ["张强", good, "1969-11-24", "", AWAY, OTHER_PHONE])];
    let last = vec![said("a", "0", ["Zhang Qiang", "", "1970-01-01", "", AWAY, OTHER_PHONE])];
    leave_one_number_each(&[first, second, third, last]).await;
}

/// Known by fifteen digits as one of two, and then by eighteen as the other.
#[tokio::test]
async fn a_number_in_full_is_news() {
    let [good, child, _] = NUMBERS;
    let says = |reference, name, number, birth, address| said("a", reference, [name, number, birth, "1", address, PHONE]);
    let all = vec![
        says("0", "张国强", good, "1969-11-24", HOME),
        says("0", "Zhang Qiang", SHORT, "2010-01-01", AWAY),
        says("5", "张国强", good, "1970-01-01", HOME),
        says("4", "张国强", child, "1970-01-01", HOME),
        says("4", "", good, "2010-01-01", HOME),
        says("10", "", SHORT, "1970-01-01", AWAY),
        says("10", "", good, "1970-01-01", HOME),
    ];
    leave_one_number_each(&[all]).await;
}

/// One of the words is remembered, and the other is news: both are looked up before anything is decided.
#[tokio::test]
async fn a_shared_reference_says_something_old_and_something_new() {
    let [_, child, other] = NUMBERS;
    let first = || said("a", "9", ["刘梓敏", other, "2010-01-01", "2", "", OTHER_PHONE]);
    let second = || said("a", "9", ["张国樯", child, "2010-01-01", "1", HOME, PHONE]);
    let third = said("a", "9", ["", SHORT, "1970-01-01", "", AWAY, PHONE]);
    leave_one_number_each(&[vec![first()], vec![second()], vec![second(), third]]).await;
}
