//! References whose content keeps changing, within and across batches. No person may end up with another's number.

use identity::index::{PersonIndex, PersonQuery};

use super::{
    Database,
    linking::{HOME, NUMBERS, OTHER_HOME, invariants, person_query, with_two_strong_numbers},
};

const PHONE: &str = "14005802577";
const OTHER_PHONE: &str = "14009299299";
/// The first number with a wrong check digit, and in its 15-digit form from before 1999.
const TYPO: &str = "220171197001010052";
const SHORT: &str = "220171700101005";

async fn assert_one_number_each(batches: &[Vec<PersonQuery>]) {
    let database = Database::sqlite();
    let (index, store) = (database.index().await, database.open().await);
    for (batch_index, batch) in batches.iter().enumerate() {
        index.resolve(batch).await.unwrap();
        invariants(&store).await;
        assert_eq!(with_two_strong_numbers(&store).await, 0, "after batch {batch_index}");
    }
}

/// The version that moves to another person is not the record's latest.
#[tokio::test]
async fn version_moves_after_it_was_replaced() {
    let [good, child, _] = NUMBERS;
    let version =
        |reference, name, number, birth, sex, phone| person_query("a", reference, [name, number, birth, sex, HOME, phone]);
    let again = || version("0", "张国强", good, "1970-01-01", "1", PHONE);
    let first = vec![
        version("0", "张强", TYPO, "1970-01-01", "1", PHONE),
        version("0", "张国强", child, "1970-01-01", "", OTHER_PHONE),
        version("1", "张国强", good, "1970-01-01", "1", PHONE),
        again(),
        version("2", "张国强", good, "2010-01-01", "1", PHONE),
        again(),
        again(),
    ];
    assert_one_number_each(&[first, vec![person_query("a", "1", ["", good, "1970-01-01", "2", "", OTHER_PHONE])]]).await;
}

/// A stored record moves to another person and then changes.
#[tokio::test]
async fn version_is_replaced_after_it_moved() {
    let [good, _, child] = NUMBERS;
    let first = vec![
        person_query("a", "1", ["刘梓敏", good, "2010-01-01", "1", HOME, PHONE]),
        person_query("a", "2", ["张国强", TYPO, "1970-01-01", "", OTHER_HOME, OTHER_PHONE]),
        person_query("a", "3", ["张国强", child, "", "1", OTHER_HOME, ""]),
        person_query("a", "1", ["张强", child, "1970-01-01", "", OTHER_HOME, OTHER_PHONE]),
    ];
    let third = vec![
        person_query("a", "1", ["张国樯", SHORT, "2010-01-01", "2", HOME, OTHER_PHONE]),
        person_query("a", "2", ["张强", child, "1970-01-01", "", "", PHONE]),
        person_query("a", "7", ["Zhang Qiang", good, "1969-11-24", "1", "", ""]),
    ];
    let second = vec![person_query("a", "5", ["张强", good, "1969-11-24", "", OTHER_HOME, OTHER_PHONE])];
    let last = vec![person_query("a", "0", ["Zhang Qiang", "", "1970-01-01", "", OTHER_HOME, OTHER_PHONE])];
    assert_one_number_each(&[first, second, third, last]).await;
}

/// A record matches one person by the 15-digit number, and then another by the 18-digit number.
#[tokio::test]
async fn full_number_after_a_short_one_counts_as_a_change() {
    let [good, child, _] = NUMBERS;
    let version =
        |reference, name, number, birth, address| person_query("a", reference, [name, number, birth, "1", address, PHONE]);
    let all = vec![
        version("0", "张国强", good, "1969-11-24", HOME),
        version("0", "Zhang Qiang", SHORT, "2010-01-01", OTHER_HOME),
        version("5", "张国强", good, "1970-01-01", HOME),
        version("4", "张国强", child, "1970-01-01", HOME),
        version("4", "", good, "2010-01-01", HOME),
        version("10", "", SHORT, "1970-01-01", OTHER_HOME),
        version("10", "", good, "1970-01-01", HOME),
    ];
    assert_one_number_each(&[all]).await;
}

/// One version is cached and the other is new. Both must be looked up before any decision.
#[tokio::test]
async fn shared_reference_has_a_known_and_a_new_version_in_one_batch() {
    let [_, child, other] = NUMBERS;
    let first = || person_query("a", "9", ["刘梓敏", other, "2010-01-01", "2", "", OTHER_PHONE]);
    let second = || person_query("a", "9", ["张国樯", child, "2010-01-01", "1", HOME, PHONE]);
    let third = person_query("a", "9", ["", SHORT, "1970-01-01", "", OTHER_HOME, PHONE]);
    assert_one_number_each(&[vec![first()], vec![second()], vec![second(), third]]).await;
}
