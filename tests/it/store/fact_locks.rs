//! Row locks of supervision and a concurrent router on PostgreSQL.

use std::time::Duration;

use db::Backend;
use model::{china::keyed_hash::KeyedHash, event::cloud_event::placeholder_event};
use settings::keys::Keys;
use supervision::engine::RuleEngine;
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
