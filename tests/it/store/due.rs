//! Supervision beside a router, on PostgreSQL.

use std::time::Duration;

use db::Backend;
use model::{china::keyed_hash::KeyedHash, event::event::placeholder_event};
use settings::keys::Keys;
use supervision::engine::RuleEngine;
use versions::facts::{self, Fact};

use super::Db;
use crate::support::{eventually, order::waiting};

/// It waited for the row while it held others, which the router needed next.
#[tokio::test(flavor = "multi_thread")]
async fn supervision_passes_over_a_fact_that_a_router_holds() {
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
    let goes_on = async {
        eventually(Duration::from_secs(20), "the free fact is done", async || due().await == 1).await;
        facts::store(&mut router, &keys, &[fact("a")]).await.unwrap();
        router.commit().await.unwrap();
    };
    let (drained, ()) = tokio::join!(engine.drain(), goes_on);
    drained.unwrap();
    assert_eq!(due().await, 0);
}

/// Both took the rows as they came to them, and PostgreSQL ended one of two transactions.
#[tokio::test(flavor = "multi_thread")]
async fn who_waits_for_a_fact_holds_none_behind_it() {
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
        let goes_on = async {
            waiting(&store, 1).await;
            facts::store(&mut router, &keys, &[fact("b")]).await?;
            router.commit().await
        };
        let (other, routed) = tokio::join!(Box::pin(other), Box::pin(goes_on));
        other.unwrap();
        routed.unwrap();
    }
}
