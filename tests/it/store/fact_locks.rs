//! Row locks of supervision and a concurrent router on PostgreSQL.

use std::{sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use db::Backend;
use model::{china::keyed_hash::KeyedHash, event::cloud_event::placeholder_event};
use settings::keys::Keys;
use supervision::{SHARDS, engine::RuleEngine, rule};
use versions::facts::{self, Fact};

use super::Db;
use crate::support::{eventually, lock_order::waiting};

/// Waiting for the row while holding others that the router needs would deadlock.
#[tokio::test(flavor = "multi_thread")]
async fn supervision_skips_a_fact_that_a_router_has_locked() {
    let db = Db::new(Backend::Postgres).await;
    let (store, keys, mut event) = (db.open().await, Keys::dry_run(), placeholder_event(b""));
    "funeral-record.upsert".clone_into(&mut event.kind);
    let fact = |object: &str| Fact::of(&event, object, &[object.to_owned()], &KeyedHash::new(b"key")).unwrap();
    let mut tx = store.begin().await.unwrap();
    facts::store(&mut tx, &keys, &[fact("a"), fact("b")]).await.unwrap();
    tx.commit().await.unwrap();
    let mut router = store.begin().await.unwrap();
    facts::store(&mut router, &keys, &[fact("b")]).await.unwrap();
    let engine = RuleEngine::new(store.clone(), Keys::dry_run(), Vec::new());
    let due = async || store.read("SELECT object_id FROM fact WHERE due > 0", &[]).await.unwrap().len();
    let router_continues = async {
        eventually(Duration::from_secs(20), "the unlocked fact is processed", async || due().await == 1).await;
        facts::store(&mut router, &keys, &[fact("a")]).await.unwrap();
        router.commit().await.unwrap();
    };
    let (drained, ()) = tokio::join!(engine.drain(), router_continues);
    drained.unwrap();
    assert_eq!(due().await, 0);
}

/// Locking the rows in arbitrary order would deadlock.
#[tokio::test(flavor = "multi_thread")]
async fn facts_are_locked_in_a_consistent_order() {
    let db = Db::new(Backend::Postgres).await;
    let (store, keys, mut event) = (db.open().await, Keys::dry_run(), placeholder_event(b""));
    "funeral-record.upsert".clone_into(&mut event.kind);
    let fact = |object: &str| Fact::of(&event, object, &["p".to_owned()], &KeyedHash::new(b"key")).unwrap();
    for object in ["b", "a"] {
        let mut tx = store.begin().await.unwrap();
        facts::store(&mut tx, &keys, &[fact(object)]).await.unwrap();
        tx.commit().await.unwrap();
    }
    for deletes in [false, true] {
        let mut router = store.begin().await.unwrap();
        facts::store(&mut router, &keys, &[fact("a")]).await.unwrap();
        let other = async {
            let mut tx = store.begin().await?;
            if deletes {
                facts::store(&mut tx, &keys, &[fact("a"), Fact { deleted: true, ..fact("b") }]).await?;
            } else {
                facts::mark_due(&mut tx, ["p"].into_iter().collect()).await?;
            }
            tx.commit().await
        };
        let router_continues = async {
            waiting(&store, 1).await;
            facts::store(&mut router, &keys, &[fact("b")]).await?;
            router.commit().await
        };
        let (other, routed) = tokio::join!(Box::pin(other), Box::pin(router_continues));
        other.unwrap();
        routed.unwrap();
    }
}

/// Each bank line names a person in another shard than the beneficiary, so the engines' batches overlap.
#[tokio::test(flavor = "multi_thread")]
async fn engines_of_different_shards_raise_and_end_every_alert() {
    const PERSONS: usize = 48;
    let db = Db::new(Backend::Postgres).await;
    let (store, keys, cancel) = (db.open().await, Keys::dry_run(), CancellationToken::new());
    let fact = |dataset: &str, object: String, prefix: usize, record: Value| {
        let mut event = placeholder_event(b"");
        (event.kind, event.data.record) = (format!("{dataset}.upsert"), record);
        Fact::of(&event, &object, &[format!("{:04x}", prefix % 0x1_0000)], &KeyedHash::new(b"key")).unwrap()
    };
    let mut rules = rule::load("config/rules".as_ref()).unwrap();
    rules.retain(|rule| rule.definition.id == "R1");
    let rules: Arc<[rule::Rule]> = rules.into();
    let engines = [0, 1, 2].map(|engine| {
        let (_, owned) = watch::channel((0..SHARDS).filter(|shard| shard % 3 == engine).collect());
        tokio::spawn(Arc::new(RuleEngine::new(store.clone(), keys.clone(), Arc::clone(&rules))).run(owned, cancel.clone()))
    });
    let count = async |sql: &str| store.read(sql, &[]).await.unwrap().len();
    for (died_on, alerts) in [("2017-04-30", 2 * PERSONS), ("2017-08-30", 0)] {
        let of_person = |n: usize| {
            let paid = json!({ "period": "201706", "status": "PAID", "account_no": format!("622{n}"), "payee_name": "王丽" });
            [
                fact("assistance-payment", format!("grant {n}"), n * 1_361, paid.clone()),
                fact("assistance-payment", format!("line {n}"), n * 1_361 + 6_000, paid),
                fact("funeral-record", format!("death {n}"), n * 1_361, json!({ "died_on": died_on })),
            ]
        };
        let mut tx = store.begin().await.unwrap();
        facts::store(&mut tx, &keys, &(0..PERSONS).flat_map(of_person).collect::<Vec<_>>()).await.unwrap();
        tx.commit().await.unwrap();
        let is_done = async || count("SELECT object_id FROM fact WHERE due > 0").await == 0;
        eventually(Duration::from_secs(120), "all facts are evaluated", is_done).await;
        assert_eq!(count("SELECT id FROM alert WHERE state = 'open'").await, alerts);
    }
    cancel.cancel();
    for engine in engines {
        engine.await.unwrap();
    }
}
