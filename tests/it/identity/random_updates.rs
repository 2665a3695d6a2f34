//! Records of a few namesakes change at random, and reviews are decided at random. `make stress NAME=chance` runs many more seeds.

use std::collections::BTreeSet;

use identity::index::{PersonIndex, PersonQuery, review::Answer};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::{
    Database, count,
    linking::{HOME, NUMBERS, OTHER_HOME, invariants, partition, person_query, with_two_strong_numbers},
};

const VALUES: [&[&str]; 6] = [
    &["刘梓敏", "刘梓敏", "刘梓敏", "刘梓敏", "刘子敏", "刘欣敏", "刘*敏"],
    &["", "", "", "", "", "", NUMBERS[1], NUMBERS[2]],
    &["2010-01-01", "2010-01-01", "2010-01-01", "1984-06-21", ""],
    &["2", ""],
    &[HOME, OTHER_HOME, "四平市铁西区英雄大路9号", "", ""],
    &["14005802577", "14009299299", "14007316408", "", ""],
];

fn mention(random: &mut StdRng) -> PersonQuery {
    person_query("a", &random.random_range(0..14).to_string(), VALUES.map(|words| *words.choose(random).unwrap()))
}

async fn run_random_updates(seed: u64) {
    let (database, mut random) = (Database::sqlite(), StdRng::seed_from_u64(seed));
    let (service, router) = (database.stewardship().await, database.index().await);
    // The records on both sides of the review, and its decision.
    let mut decided: Option<([Vec<String>; 2], Answer)> = None;
    for round in 0..8 {
        let batch: Vec<_> = (0..random.random_range(1..10)).map(|_| mention(&mut random)).collect();
        router.resolve(&batch).await.unwrap();
        invariants(&service.store).await;
        let nobody =
            "person p WHERE state = 'active' AND NOT EXISTS (SELECT 1 FROM source_record s WHERE s.person_key = p.person_key)";
        assert_eq!(count(&service.store, nobody).await, 0, "a person without a record");
        let persons = partition(&service.store).await;
        if let Some((sides, answer)) = &decided {
            let [one, other] = sides.each_ref().map(|side| side.iter().map(|record| &persons[record]).collect::<BTreeSet<_>>());
            assert_eq!((one.len(), other.len(), one == other), (1, 1, *answer == Answer::Accept));
            continue;
        }
        assert_eq!(with_two_strong_numbers(&service.store).await, 0);
        let open = service.index.reviews(Some("open"), None, 100).await.unwrap();
        if let Some(item) = open.iter().find(|item| round > 1 && !item.is_about_one()) {
            let of = |key: &str| persons.iter().filter(|(_, person)| *person == key).map(|(record, _)| record.clone()).collect();
            let answer = *[Answer::Accept, Answer::Reject].choose(&mut random).unwrap();
            service.answer(&item.id, answer, "by chance").await.unwrap();
            decided = Some(([item.person_key.as_str(), item.other_key.as_str()].map(of), answer));
        }
    }
}

#[tokio::test]
async fn review_decision_survives_random_updates() {
    with_seeds(run_random_updates).await;
}

async fn with_seeds<F: Future<Output = ()> + Send + 'static>(test: fn(u64) -> F) {
    let seeds = if std::env::var_os("CIVILHUB_LONG").is_some() { 400 } else { 30 };
    let mut failed = Vec::new();
    for seed in 0..seeds {
        failed.extend(tokio::spawn(test(seed)).await.err().map(|_| seed));
    }
    assert!(failed.is_empty(), "with the seeds {failed:?}");
}

/// Three systems mix up three persons of one household and three numbers. A number is trusted only in its holder's records.
async fn run_conflicting_claims(seed: u64) {
    let (database, mut random) = (Database::sqlite(), StdRng::seed_from_u64(seed));
    let (service, router) = (database.stewardship().await, database.index().await);
    let values: [&[&str]; 6] = [&["王大山", "王芳", "李秀英"], &NUMBERS, &[""], &["", "", "", "1", "2"], &[HOME, ""], &[""]];
    let mut all = Vec::new();
    for round in 0..8 {
        let known = all.len();
        for reference in known..known + random.random_range(1..6) {
            let system = ["a", "b", "c"].choose(&mut random).unwrap();
            all.push(person_query(system, &reference.to_string(), values.map(|values| *values.choose(&mut random).unwrap())));
        }
        // Some records get their number only in their second version.
        let early = all[known..].iter().filter(|_| random.random_ratio(1, 4));
        let early: Vec<_> = early.map(|record| PersonQuery { number: None, address: None, ..record.clone() }).collect();
        router.resolve(&early).await.unwrap();
        [&service.index, &router][round / 2 % 2].resolve(&all[known..]).await.unwrap();
        if let Some(item) = service.index.reviews(Some("open"), None, 1).await.unwrap().first().filter(|_| round % 3 == 2) {
            service.answer(&item.id, Answer::Reject, "by chance").await.unwrap();
        }
        invariants(&service.store).await;
        assert_eq!(with_two_strong_numbers(&service.store).await, 0);
        for (record, found) in all.iter().zip(router.resolve(&all).await.unwrap()) {
            let holder = router.by_number(record.number.as_ref().unwrap()).await.unwrap().unwrap();
            assert_eq!(holder != found.key, super::rules(&found).contains(&"number-held-by-other-name"), "round {round}");
        }
    }
}

#[tokio::test]
async fn contested_number_always_has_one_holder() {
    with_seeds(run_conflicting_claims).await;
}
