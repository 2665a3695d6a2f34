//! Namesakes are paid, updated, merged and split at random. `make stress NAME=chance` runs many more seeds.

use std::{ops::Range, panic::AssertUnwindSafe};

use db::Backend;
use futures_util::FutureExt;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{Db, HOMES, PHONES, Town, payment, person};

/// Makes up to two random merges or splits, and sometimes publishes the notifications.
pub(super) async fn decide(town: &Town, random: &mut StdRng) {
    let records = town.texts("SELECT system || '/' || reference FROM source_record ORDER BY 1", &[]).await;
    for _ in 0..random.random_range(0..3) {
        let [one, other] = [(); 2].map(|()| records.choose(random).unwrap().clone());
        let owners = [town.owner(&one).await, town.owner(&other).await];
        if owners[0] != owners[1] {
            town.stewardship.merge(&owners[0], &owners[1], "by chance", true).await.unwrap();
        } else if one != other {
            town.stewardship.split(&owners[0], &[one], "by chance").await.unwrap();
        }
        if random.random_bool(0.3) {
            town.notify_all().await;
        }
    }
}

/// Runs the scenario for each seed, one in four on PostgreSQL, and reports all seeds that fail.
pub(super) async fn with_seeds(default_seeds: Range<u64>, scenario: impl AsyncFn(Town, StdRng)) {
    let mut failed = Vec::new();
    for seed in if std::env::var_os("CIVILHUB_LONG").is_some() { 0..200 } else { default_seeds } {
        let backend = if seed.is_multiple_of(4) { Backend::Postgres } else { Backend::Sqlite };
        let run = scenario(Town::new(Db::new(backend).await).await, StdRng::seed_from_u64(seed));
        failed.extend(AssertUnwindSafe(Box::pin(run)).catch_unwind().await.err().map(|_| seed));
    }
    assert!(failed.is_empty(), "with the seeds {failed:?}");
}

async fn random_scenario(town: Town, mut random: StdRng) {
    let mut published = Vec::new();
    for _ in 0..6 {
        let references: Vec<String> = (0..4).map(|_| format!("m:{}", random.random_range(0..8))).collect();
        let make_record = |reference: &String| {
            let [home, phone] = [HOMES, PHONES].map(|all| all.get(random.random_range(0..5)).copied().unwrap_or_default());
            if random.random_bool(0.4) { payment("a", reference) } else { person("a", reference, ["", home, phone]) }
        };
        let events = town.route_interleaved(references.iter().map(make_record).collect(), decide(&town, &mut random)).await;
        published.extend(events.into_iter().zip(references.iter().map(|reference| format!("a/{reference}"))));
        decide(&town, &mut random).await;
    }
    town.assert_assigned(&published.iter().map(|(event, record)| (event, record.as_str())).collect::<Vec<_>>()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn hub_and_receiver_have_each_event_under_the_person_of_its_record() {
    // Seed 53 covers an event whose key moves on to a third person before any notification is sent.
    with_seeds(48..56, random_scenario).await;
}
