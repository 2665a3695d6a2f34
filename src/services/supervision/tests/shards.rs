//! Tests of engines that own different shards.

use serde_json::json;

use super::{Fixture, grant, payment};

/// Person keys in shards 0, 6 and 11.
const FIRST: &str = "0000-a";
const MIDDLE: &str = "8000-b";
const LAST: &str = "ffff-c";

async fn due(world: &Fixture) -> Vec<String> {
    world.texts("SELECT subject FROM fact WHERE due > 0 ORDER BY subject").await
}

async fn open(world: &Fixture) -> Vec<String> {
    world.texts("SELECT subject FROM alert WHERE state = 'open' ORDER BY subject").await
}

async fn pay_after_death(world: &Fixture, person: &str) {
    world.ingest("s", "assistance-payment", person, &[person], payment("201706", "PAID", person, "王丽")).await;
    world.ingest("s", "funeral-record", &format!("death {person}"), &[person], json!({ "died_on": "2017-04-30" })).await;
}

#[tokio::test]
async fn an_engine_evaluates_only_the_persons_of_its_shards() {
    let world = Fixture::new().await;
    for person in [FIRST, MIDDLE, LAST] {
        pay_after_death(&world, person).await;
    }
    let engine = world.engine(Some("R1"));
    engine.run_batch(&[]).await.unwrap();
    assert_eq!(due(&world).await.len(), 6);
    engine.run_batch(&[11, 3, 0]).await.unwrap();
    assert_eq!(open(&world).await, [FIRST, LAST]);
    assert_eq!(due(&world).await, [MIDDLE, "death 8000-b"]);
}

/// The bank line names a second person, who is in another shard.
#[tokio::test]
async fn an_account_that_spans_shards_is_evaluated_in_one_batch() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-payment", "grant", &[FIRST], grant("UD", "201704", "622", "王丽")).await;
    world.ingest("s", "funeral-record", "death", &[FIRST], json!({ "died_on": "2017-04-30" })).await;
    world.ingest("bank", "assistance-payment", "line", &[LAST], payment("201706", "PAID", "622", "王丽")).await;
    world.engine(Some("R1")).run_batch(&[11]).await.unwrap();
    assert_eq!(open(&world).await, ["line"]);
    assert_eq!(due(&world).await, [""; 0]);
}

#[tokio::test]
async fn concurrent_results_for_different_persons_are_both_saved() {
    let world = Fixture::new().await;
    for person in [FIRST, LAST] {
        pay_after_death(&world, person).await;
    }
    let (one, other) = (world.evaluate(&[0]).await, world.evaluate(&[11]).await);
    assert!(one.save(&world.store).await.unwrap() && other.save(&world.store).await.unwrap());
    assert_eq!(open(&world).await, [FIRST, LAST]);
    assert_eq!(due(&world).await, [""; 0]);
}

/// One engine raises an alert from an outdated day of death. The other has the correction and finds no alert to end.
#[tokio::test]
async fn a_conflict_in_either_order_leaves_no_stale_alert_and_saves_other_persons() {
    for stale_saves_first in [true, false] {
        let world = Fixture::new().await;
        for person in [FIRST, MIDDLE] {
            pay_after_death(&world, person).await;
        }
        let stale = world.evaluate(&[0, 6]).await;
        world.ingest("s", "funeral-record", "death 0000-a", &[FIRST], json!({ "died_on": "2017-08-30" })).await;
        let fresh = world.evaluate(&[0]).await;
        for result in if stale_saves_first { [stale, fresh] } else { [fresh, stale] } {
            result.save(&world.store).await.unwrap();
        }
        let expected: &[&str] = if stale_saves_first { &["death 0000-a"] } else { &[] };
        assert_eq!(due(&world).await, expected);
        assert_eq!(world.open().await, ["R1 8000-b"]);
    }
}

#[tokio::test]
async fn a_result_is_discarded_if_a_concurrent_one_has_expired() {
    let world = Fixture::new().await;
    for person in [FIRST, LAST] {
        pay_after_death(&world, person).await;
    }
    let slow = world.evaluate(&[0]).await;
    world.engine(None).run_batch(&[11]).await.unwrap();
    world.store.write("DELETE FROM supervision_result", &[]).await.unwrap();
    assert!(!slow.save(&world.store).await.unwrap());
    assert_eq!(due(&world).await, [FIRST, "death 0000-a"]);
}

#[tokio::test]
async fn only_the_owner_of_shard_0_follows_merges() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-payment", "paid", &[MIDDLE], payment("201706", "PAID", "622", "王丽")).await;
    world.ingest("s", "funeral-record", "death", &[LAST], json!({ "died_on": "2017-04-30" })).await;
    assert_eq!(world.open().await, [""; 0]);
    let sql = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ($1, $2, '', '', 0)";
    world.store.write(sql, &[LAST.into(), MIDDLE.into()]).await.unwrap();
    let engine = world.engine(Some("R1"));
    engine.run_batch(&[6, 11]).await.unwrap();
    assert!(due(&world).await.is_empty() && open(&world).await.is_empty());
    engine.run_batch(&[0]).await.unwrap();
    assert_eq!(due(&world).await, ["death", "paid"]);
    engine.run_batch(&[6]).await.unwrap();
    assert_eq!(open(&world).await, ["paid"]);
}
