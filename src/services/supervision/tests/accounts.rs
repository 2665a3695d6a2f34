//! Tests of bank accounts that have several spellings or change over time.

use serde_json::json;

use super::{Fixture, grant, payment};
use model::china::keyed_hash::KeyedHash;
use settings::keys::Keys;

async fn granted(world: &Fixture, person: &str, account: &str, name: &str) {
    world.ingest("urban-dibao", "assistance-payment", person, &[person], grant("UD", "201704", account, name)).await;
}

async fn line(world: &Fixture, subject: &str, account: &str, name: &str) {
    let payee = format!("account:{account}");
    world
        .ingest("fund-payment", "assistance-payment", subject, &[payee.as_str()], payment("201706", "PAID", account, name))
        .await;
}

/// R1 and R8 must match bank lines with either spelling.
#[tokio::test]
async fn hyphens_do_not_change_an_account() {
    let world = Fixture::new().await;
    granted(&world, "p1", "622-001", "王丽").await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-30" })).await;
    line(&world, "dead", "622001", "王丽").await;
    let account = format!("account:{}", KeyedHash::new(&Keys::dry_run().hmac).hex("622002"));
    let allowance = json!({ "kind": "SENIOR", "status": "active", "person_name": "李刚", "account_ref": account });
    world.ingest("senior-allowance", "welfare-entitlement", "card", &["p2"], allowance).await;
    let mut stranger = payment("201706", "PAID", "62-20-02", "赵强");
    stranger["purpose"] = json!("SA");
    world.ingest("fund-payment", "assistance-payment", "stranger", &["a2"], stranger).await;
    assert_eq!(world.open().await, ["R1 dead", "R8 stranger"]);
}

#[tokio::test]
async fn links_from_earlier_releases_switch_once_the_spelling_recurs() {
    let world = Fixture::new().await;
    granted(&world, "p1", "622-001", "王丽").await;
    line(&world, "alike", "622-001", "赵强").await;
    line(&world, "bare", "622001", "赵强").await;
    world.store.write("DELETE FROM fact_account", &[]).await.unwrap();
    assert_eq!(world.open().await, ["R8 alike"]);
    // The bank line is updated. The grant is not resent, and must still count for its payee on a shared account.
    line(&world, "alike", "622-001", "赵强").await;
    granted(&world, "p2", "622001", "李刚").await;
    line(&world, "hers", "622001", "王丽").await;
    assert_eq!(world.open().await, ["R8 alike", "R8 bare"]);
    assert_eq!(world.texts("SELECT id FROM alert").await.len(), 2);
}

async fn allowance(world: &Fixture, person: &str, account: Option<&str>, name: &str) {
    let account = account.map(|account| format!("account:{}", KeyedHash::new(&Keys::dry_run().hmac).hex(account)));
    let card = json!({ "kind": "SENIOR", "status": "active", "person_name": name, "account_ref": account });
    world.ingest("senior-allowance", "welfare-entitlement", person, &[person], card).await;
}

async fn allowance_paid(world: &Fixture, subject: &str, account: &str, name: &str) {
    let mut line = payment("201706", "PAID", account, name);
    line["purpose"] = json!("SA");
    world.ingest("fund-payment", "assistance-payment", subject, &[subject], line).await;
}

/// Removing the account of a dead beneficiary recovers no money, so the alerts must stay.
#[tokio::test]
async fn alerts_stay_after_the_allowance_changes_its_account() {
    let world = Fixture::new().await;
    allowance(&world, "p1", Some("622001"), "李刚").await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-30" })).await;
    allowance_paid(&world, "his", "622001", "李刚").await;
    for account in [None, Some("622002")] {
        allowance(&world, "p1", account, "李刚").await;
        assert_eq!(world.open().await, ["R1 his"], "{account:?}");
    }
}

/// Her earlier payments to the joint account must not count as paid to her dead husband.
#[tokio::test]
async fn a_widow_who_changes_account_is_not_flagged_for_earlier_months() {
    let world = Fixture::new().await;
    allowance(&world, "he", Some("622001"), "李刚").await;
    allowance(&world, "she", Some("622001"), "王丽").await;
    world.ingest("funeral", "funeral-record", "d", &["he"], json!({ "died_on": "2017-04-30" })).await;
    allowance_paid(&world, "hers", "622001", "王丽").await;
    allowance(&world, "she", Some("622002"), "王丽").await;
    assert_eq!(world.open().await, [""; 0]);
    let mut later = payment("201708", "PAID", "622001", "王丽");
    later["purpose"] = json!("SA");
    world.ingest("fund-payment", "assistance-payment", "later", &["a"], later).await;
    assert_eq!(world.open().await, ["R1 later", "R8 later"], "later payments to that account count as his");
}

#[tokio::test]
async fn a_village_account_links_nobody_in_any_spelling() {
    let world = Fixture::new().await;
    for person in 0..41 {
        granted(&world, &format!("p{person}"), "622-001", "王丽").await;
    }
    granted(&world, "other", "622001", "李刚").await;
    line(&world, "line", "622001", "王丽").await;
    assert!(world.open().await.is_empty());
}
