//! Property tests: similar mentions in random order, and random manual merges and splits.

use identity::{
    index::{PersonIndex, PersonQuery},
    stewardship::StewardshipService,
};
use model::event::PersonKey;
use proptest::{
    prelude::*,
    test_runner::{Config, TestRunner},
};

use super::{
    Database, count,
    linking::{HOME, NUMBERS, OTHER_HOME, invariants, partition, person_query, strangers, with_two_strong_numbers},
};

/// Merges the pairs, then splits them in reverse order. Each split must restore the earlier persons and keys.
async fn merge_then_split(service: &StewardshipService, pairs: &[(usize, usize)]) {
    let keys = strangers(service).await;
    let mut before = vec![partition(&service.store).await];
    let mut undo: Vec<(PersonKey, Vec<String>)> = Vec::new();
    for (one, other) in pairs {
        let (one, other) = (&keys[one % keys.len()], &keys[other % keys.len()]);
        let (one, other) = (service.index.current(one).await.unwrap(), service.index.current(other).await.unwrap());
        if one == other {
            continue;
        }
        let merged = service.merge(&one, &other, "trial", true).await.unwrap();
        let records = before.last().unwrap().iter().filter(|(_, key)| *key == merged.retired_key.as_str());
        undo.push((merged.person_key, records.map(|(record, _)| record.clone()).collect()));
        before.push(partition(&service.store).await);
        invariants(&service.store).await;
    }
    before.pop();
    while let Some((key, records)) = undo.pop() {
        service.split(&key, &records, "trial is over").await.unwrap();
        assert_eq!(partition(&service.store).await, before.pop().unwrap());
        invariants(&service.store).await;
    }
    assert_eq!(with_two_strong_numbers(&service.store).await, 0);
    assert_eq!(count(&service.store, "person_redirect").await, 0);
}

#[test]
fn merge_then_split_gives_the_same_components() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let pairs = prop::collection::vec((0_usize..12, 0_usize..12), 1..7);
    let run = |cases: u32, server: Option<String>| {
        let mut runner = TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() });
        let ran = runner.run(&pairs, |pairs| {
            runtime.block_on(async {
                let database = match &server {
                    Some(server) => Database::postgres(server).await,
                    None => Database::sqlite(),
                };
                merge_then_split(&database.stewardship().await, &pairs).await;
            });
            Ok(())
        });
        ran.unwrap();
    };
    run(16, None);
    if let Ok(server) = std::env::var("CIVILHUB_TEST_PG") {
        run(4, Some(server));
    }
}

type Mention = (&'static str, &'static str, &'static str, &'static str, &'static str, &'static str, usize);

/// Random mentions drawn from small pools, so that many fields agree by chance.
fn mentions(max_count: usize) -> impl Strategy<Value = Vec<Mention>> {
    let pick = |texts: &'static [&'static str]| prop::sample::select(texts.to_vec());
    let fields = (
        pick(&["张国强", "张国樯", "张强", "刘梓敏", "刘欣敏", "王芳", "", "Zhang Qiang", "王?"]),
        pick(&[NUMBERS[0], NUMBERS[1], NUMBERS[2], "220171700101005", "220171197001010052", ""]),
        pick(&["1970-01-01", "2010-01-01", "1969-11-24", ""]),
        pick(&["1", "2", ""]),
        pick(&[HOME, OTHER_HOME, ""]),
        pick(&["14005802577", "14009299299", ""]),
        0_usize..12,
    );
    prop::collection::vec(fields, 1..max_count)
}

fn query_of((name, number, birth, sex, address, phone, reference): &Mention) -> PersonQuery {
    person_query("a", &reference.to_string(), [name, number, birth, sex, address, phone])
}

#[test]
fn random_mentions_keep_numbers_and_links_unique() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let mut runner = TestRunner::new(Config { cases: 24, failure_persistence: None, ..Config::default() });
    let ran = runner.run(&mentions(40), |queries| {
        let queries: Vec<PersonQuery> = queries.iter().map(query_of).collect();
        runtime.block_on(async {
            let database = Database::sqlite();
            let (index, store) = (database.index().await, database.open().await);
            for batch in queries.chunks(7) {
                let answers = index.resolve(batch).await.unwrap();
                assert_eq!(answers.len(), batch.len());
                for answer in answers {
                    let key = index.current(&answer.key).await.unwrap();
                    assert_eq!(count(&store, &format!("person WHERE person_key = '{key}' AND state = 'active'")).await, 1);
                }
            }
            invariants(&store).await;
            assert_eq!(with_two_strong_numbers(&store).await, 0);
        });
        Ok(())
    });
    ran.unwrap();
}

/// One router decides the same as three that alternate, one of which restarts for each batch.
///
/// Each record has only one version. A router keeps the blocking keys of earlier versions until it restarts. That changes its
/// comparison order, and greedy merging depends on order.
#[test]
fn alternating_routers_decide_like_a_single_one() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let run = |cases: u32, server: Option<String>| {
        let mut runner = TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() });
        let ran = runner.run(&mentions(60), |mentions| {
            let once = mentions.iter().enumerate().map(|(index, &(a, b, c, d, e, f, _))| query_of(&(a, b, c, d, e, f, index)));
            let queries: Vec<PersonQuery> = once.collect();
            runtime.block_on(async {
                let database = async || match &server {
                    Some(server) => Database::postgres(server).await,
                    None => Database::sqlite(),
                };
                let (alone, together) = (database().await, database().await);
                let (one, routers) = (alone.index().await, [together.index().await, together.index().await]);
                for (batch_index, batch) in queries.chunks(5).enumerate() {
                    one.resolve(batch).await.unwrap();
                    match routers.get(batch_index % 3) {
                        Some(router) => router.resolve(batch).await.unwrap(),
                        None => together.index().await.resolve(batch).await.unwrap(),
                    };
                }
                assert_eq!(partition(&alone.open().await).await, partition(&together.open().await).await);
            });
            Ok(())
        });
        ran.unwrap();
    };
    run(16, None);
    if let Ok(server) = std::env::var("CIVILHUB_TEST_PG") {
        run(4, Some(server));
    }
}
