//! Namesakes are paid, change their words, and are merged and split by chance. `make stress NAME=chance` for many more.

use std::{ops::Range, panic::AssertUnwindSafe};

use db::Backend;
use futures_util::FutureExt;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{Db, HOMES, PHONES, Town, payment, person};

/// A human merges the persons of two records, or splits one of them off; receivers are told, or not yet.
pub(super) async fn decide(town: &Town, random: &mut StdRng) {
    let records = town.texts("SELECT system || '/' || reference FROM source_record ORDER BY 1", &[]).await;
    for _ in 0..random.random_range(0..3) {
        let [one, other] = [(); 2].map(|()| records.choose(random).unwrap().clone());
        let owners = [town.owner(&one).await, town.owner(&other).await];
        if owners[0] != owners[1] {
            town.desk.merge(&owners[0], &owners[1], "by chance", true).await.unwrap();
        } else if one != other {
            town.desk.split(&owners[0], &[one], "by chance").await.unwrap();
        }
        if random.random_bool(0.3) {
            town.tell().await;
        }
    }
}

/// Lives through a town for each seed, one in four on PostgreSQL, and names all seeds that fail.
pub(super) async fn with_seeds(few: Range<u64>, live: impl AsyncFn(Town, StdRng)) {
    let mut failed = Vec::new();
    for seed in if std::env::var_os("CIVILHUB_LONG").is_some() { 0..200 } else { few } {
        let backend = if seed.is_multiple_of(4) { Backend::Postgres } else { Backend::Sqlite };
        let life = live(Town::new(Db::new(backend).await).await, StdRng::seed_from_u64(seed));
        failed.extend(AssertUnwindSafe(Box::pin(life)).catch_unwind().await.err().map(|_| seed));
    }
    assert!(failed.is_empty(), "with the seeds {failed:?}");
}

async fn live(town: Town, mut random: StdRng) {
    let mut said = Vec::new();
    for _ in 0..6 {
        let references: Vec<String> = (0..4).map(|_| format!("m:{}", random.random_range(0..8))).collect();
        let word = |reference: &String| {
            let [home, phone] = [HOMES, PHONES].map(|all| all.get(random.random_range(0..5)).copied().unwrap_or_default());
            if random.random_bool(0.4) { payment("a", reference) } else { person("a", reference, ["", home, phone]) }
        };
        let events = town.overtaken(references.iter().map(word).collect(), decide(&town, &mut random)).await;
        said.extend(events.into_iter().zip(references.iter().map(|reference| format!("a/{reference}"))));
        decide(&town, &mut random).await;
    }
    town.agrees(&said.iter().map(|(event, record)| (event, record.as_str())).collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_and_receiver_have_each_event_under_the_person_of_its_record() {
    // With 53 a split lacked an event whose key had gone on to a third person before anybody was told.
    with_seeds(48..56, live).await;
}
