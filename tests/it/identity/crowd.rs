//! One person with thousands of different records, as when a clerk enters her own name and number for every applicant.

use std::time::Instant;

use identity::index::{PersonIndex, PersonQuery};

use super::{
    Database, count,
    linking::{NUMBERS, invariants, person_query},
    resolve_one,
};

fn at(street: &str, n: usize) -> PersonQuery {
    person_query("a", &n.to_string(), ["王大山", NUMBERS[0], "", "", &format!("长春市南关区{street}{n}号"), ""])
}

/// Updating a record must not take time proportional to the person's number of records.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn updating_many_records_of_one_person_is_not_quadratic() {
    let database = Database::sqlite();
    let (index, mut took, mut keys) = (database.index().await, Vec::new(), Vec::new());
    for street in ["民康路", "平泉路"] {
        let (records, began) = ((1..=3_000).map(|n| at(street, n)).collect::<Vec<_>>(), Instant::now());
        for batch in records.chunks(1_000) {
            keys.extend(index.resolve(batch).await.unwrap().into_iter().map(|found| found.key));
        }
        took.push(began.elapsed());
    }
    keys.push(resolve_one(&database.index().await, at("岳阳街", 0)).await.key);
    keys.dedup();
    let store = database.open().await;
    assert_eq!((keys.len(), count(&store, "person").await, count(&store, "review_item").await), (1, 1, 0));
    invariants(&store).await;
    println!("{took:?}");
    assert!(took[1] < took[0] * 8, "{took:?}");
}
