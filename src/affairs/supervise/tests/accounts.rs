//! One account in several spellings.

use serde_json::json;

use super::{World, grant, payment};
use base::{config::keys::Keys, domain::keyed_hash::KeyedHash};

async fn granted(world: &World, person: &str, account: &str, name: &str) {
    world.tell("urban-dibao", "assistance-payment", person, &[person], grant("UD", "201704", account, name)).await;
}

async fn line(world: &World, subject: &str, account: &str, name: &str) {
    let payee = format!("account:{account}");
    world.tell("fund-payment", "assistance-payment", subject, &[payee.as_str()], payment("201706", "PAID", account, name)).await;
}

/// R1 and R8 missed the bank's lines.
#[tokio::test]
async fn hyphens_make_no_other_account() {
    let world = World::new().await;
    granted(&world, "p1", "622-001", "王丽").await;
    world.tell("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-30" })).await;
    line(&world, "dead", "622001", "王丽").await;
    let account = format!("account:{}", KeyedHash::new(&Keys::dry_run().hmac).hex("622002"));
    let allowance = json!({ "kind": "SENIOR", "status": "active", "person_name": "李刚", "account_ref": account });
    world.tell("senior-allowance", "welfare-entitlement", "card", &["p2"], allowance).await;
    let mut stranger = payment("201706", "PAID", "62-20-02", "赵强");
    stranger["purpose"] = json!("SA");
    world.tell("fund-payment", "assistance-payment", "stranger", &["a2"], stranger).await;
    assert_eq!(world.open().await, ["R1 dead", "R8 stranger"]);
}

#[tokio::test]
async fn what_an_earlier_version_stored_keeps_its_alerts_and_follows_the_next_record_of_its_spelling() {
    let world = World::new().await;
    granted(&world, "p1", "622-001", "王丽").await;
    line(&world, "alike", "622-001", "赵强").await;
    line(&world, "bare", "622001", "赵强").await;
    world.store.write("DELETE FROM fact_account", &[]).await.unwrap();
    assert_eq!(world.open().await, ["R8 alike"]);
    // The bank answers its line. The grant is not told again, and still speaks for its payee beside another one.
    line(&world, "alike", "622-001", "赵强").await;
    granted(&world, "p2", "622001", "李刚").await;
    line(&world, "hers", "622001", "王丽").await;
    assert_eq!(world.open().await, ["R8 alike", "R8 bare"]);
    assert_eq!(world.texts("SELECT id FROM alert").await.len(), 2);
}

#[tokio::test]
async fn the_account_of_a_village_holds_nobody_together_in_any_spelling() {
    let world = World::new().await;
    for person in 0..41 {
        granted(&world, &format!("p{person}"), "622-001", "王丽").await;
    }
    granted(&world, "other", "622001", "李刚").await;
    line(&world, "line", "622001", "王丽").await;
    assert!(world.open().await.is_empty());
}
