//! One person with very many different records, as a clerk is who enters her own name and number for all who come.

use std::time::Instant;

use identity::index::{PersonIndex, PersonQuery};

use super::{
    Database, count,
    linking::{NUMBERS, invariants, said},
    one,
};

fn at(street: &str, n: usize) -> PersonQuery {
    said("a", &n.to_string(), ["王大山", NUMBERS[0], "", "", &format!("长春市南关区{street}{n}号"), ""])
}

/// For each that changed all the others were summed up again: 8,000 took thirty seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_of_a_crowd_change_as_quickly_as_they_came() {
    let database = Database::sqlite();
    let (index, mut took, mut keys) = (database.index().await, Vec::new(), Vec::new());
    for street in ["民康路", "平泉路"] {
        let (records, began) = ((1..=3_000).map(|n| at(street, n)).collect::<Vec<_>>(), Instant::now());
        for batch in records.chunks(1_000) {
            keys.extend(index.resolve(batch).await.unwrap().into_iter().map(|found| found.key));
        }
        took.push(began.elapsed());
    }
    keys.push(one(&database.index().await, at("岳阳街", 0)).await.key);
    keys.dedup();
    let store = database.open().await;
    assert_eq!((keys.len(), count(&store, "person").await, count(&store, "review_item").await), (1, 1, 0));
    invariants(&store).await;
    println!("{took:?}");
    assert!(took[1] < took[0] * 8, "{took:?}");
}
