//! A record leaves the scope of an agreement. Withdrawals and deletions reach exactly the partners that have the record.

use std::sync::Arc;

use bus::{Consumer, Queue};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    event::Event,
};
use serde_json::json;

use super::{
    TIMEOUT, TestPipeline,
    mocks::{ToyRow, toy_row},
};
use crate::store::{Db, on_both};

on_both! {
    only_holders_of_a_record_get_its_deletion_and_only_once
    withdrawal_reveals_nothing_new_and_is_idempotent_after_a_crash
    deletion_with_a_null_field_reaches_only_holders_of_the_record
    a_record_whose_last_version_is_damaged_is_withdrawn_too
}

const HERE: &str = "220105000000";
const THERE: &str = "220202000000";
const ANYWHERE: &str = "220000000000";

/// Adds these lines to a partner's agreement.
fn amend(pipeline: &mut TestPipeline, name: &str, lines: &str) {
    let partners = pipeline.dir.path().join("partners");
    let file = partners.join(format!("{name}.toml"));
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, text.replace("key = ", &format!("{lines}\nkey = "))).unwrap();
    pipeline.agreements = Arc::new(Agreements::load(&partners, &AgreementKeys::new([1; 32])).unwrap());
}

/// The versions of one record, each as operation, division and amount.
fn history(key: &'static str, versions: &[(&'static str, &'static str, &'static str)]) -> Vec<ToyRow> {
    (1..)
        .zip(versions)
        .map(|(sequence, &(op, division, amount))| ToyRow { op, division, ..toy_row(key, sequence, amount) })
        .collect()
}

async fn only_holders_of_a_record_get_its_deletion_and_only_once(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["all", "bank"]).await;
    pipeline.agree_on(&["county", "as-before"], "220105").await;
    amend(&mut pipeline, "as-before", "withdraw = false");
    amend(&mut pipeline, "all", "withdraw = false");
    // No record has the field: only deletions fit.
    amend(&mut pipeline, "bank", "where = { payee_id_number = \"none\" }");
    let steps = [
        ("upsert", HERE, "1.00"),
        ("upsert", THERE, "2.00"),
        ("upsert", THERE, "3.00"),
        ("upsert", HERE, "4.00"),
        ("delete", ANYWHERE, "4.00"),
        ("delete", HERE, "6.00"),
    ];
    let all = [history("P000001", &steps), history("P000002", &steps), history("P000003", &steps[5..])].concat();
    // The first record's versions arrive one or two at a time, and the second's all at once.
    for end in [1, 3, 4, 5, 6, all.len()] {
        pipeline.read(&all[..end]).await;
        pipeline.settle().await;
    }
    let received = |name: &str, key: &str| {
        let log = pipeline.receiver(name).log();
        log.split(' ').filter(|one| one.contains(key)).collect::<Vec<_>>().join(" ").replace(key, "")
    };
    for key in ["P000001/", "P000002/"] {
        assert_eq!([received("county", key), received("as-before", key)], ["1 -2 4 -5", "1 4 -6"], "{key}");
    }
    assert_eq!([received("county", "P000003/"), pipeline.receiver("bank").log()], ["", ""]);
    assert_eq!(pipeline.books().await, "17 received, 17 delivered");
    // A citizen's disclosure report starts from the versions that name the person, and must find their withdrawals.
    let versions = pipeline.store.read("SELECT event_id FROM object_past WHERE sequence IN (1, 4)", &[]).await.unwrap();
    let events: Vec<String> = versions.iter().map(|row| row.text(0)).collect();
    let lines = ledger::line::received(&pipeline.store, events).await.unwrap();
    for (lines, count) in [(&lines[..], 4), (&lines[..1], 1)] {
        let receipts = ledger::holders::withdrawals(&pipeline.store, lines).await.unwrap();
        assert_eq!(
            receipts.iter().map(|line| line.body_json()["subscription"].clone()).collect::<Vec<_>>(),
            vec!["county"; count]
        );
    }
}

async fn withdrawal_reveals_nothing_new_and_is_idempotent_after_a_crash(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["bank"]).await;
    let all = history("P000001", &[("upsert", HERE, "1.00"), ("upsert", THERE, "2.00")]);
    // The first version is routed before the agreement gets its filter. No agreement covers the second.
    pipeline.read(&all[..1]).await;
    pipeline.route().await;
    amend(&mut pipeline, "bank", "where = { amount = \"1.00\" }");
    pipeline.read(&all).await;
    pipeline.route().await;
    let mut consumer = pipeline.outbox().consume(&Queue::Deliver("bank".into()), 8);
    let mut waiting = Vec::new();
    for _ in 0..2 {
        let received = consumer.next(1, TIMEOUT).await.unwrap();
        waiting.push(serde_json::from_slice::<Event>(&received[0].body).unwrap());
    }
    drop(consumer);
    assert_eq!((waiting[1].division.as_str(), &waiting[1].data.record), (HERE, &json!({ "payment_no": "P000001" })));
    assert_eq!(waiting[1].time, waiting[0].time);
    // A router of version 0.2 died after publishing the deliveries but before its commit. Both versions arrive again, in one batch.
    for table in "arrival fence object_past ledger ledger_head ledger_checkpoint position handed_over".split(' ') {
        pipeline.store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
    pipeline.deliver().await;
    pipeline.run(&all).await;
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 -P000001/2");
    assert_eq!(pipeline.books().await, "3 received, 3 delivered");
}

/// Without `withdraw`, a null field must not match every `where` on that field.
async fn deletion_with_a_null_field_reaches_only_holders_of_the_record(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["all", "bank"]).await;
    amend(&mut pipeline, "bank", "withdraw = false\nwhere = { amount = \"1.00\" }");
    let deleted = |key, amount| history(key, &[("upsert", HERE, amount), ("delete", HERE, "null")]);
    let all = [deleted("P000001", "1.00"), deleted("P000002", "2.00")].concat();
    for end in [1, all.len()] {
        pipeline.read(&all[..end]).await;
        pipeline.settle().await;
    }
    assert_eq!(pipeline.receiver("bank").log(), "P000001/1 -P000001/2");
    assert_eq!(pipeline.books().await, "4 received, 4 delivered");
}

/// Its next version must not be parked as a poison message.
async fn a_record_whose_last_version_is_damaged_is_withdrawn_too(db: Db) {
    let mut pipeline = TestPipeline::new(db, &["all"]).await;
    pipeline.agree_on(&["county"], "220105").await;
    let all = [
        toy_row("P000001", 1, "1.00"),
        toy_row("P000002", 1, "1.00"),
        ToyRow { division: THERE, ..toy_row("P000003", 1, "1.00") },
        ToyRow { division: THERE, ..toy_row("P000001", 2, "2.00") },
        ToyRow { op: "delete", ..toy_row("P000002", 2, "1.00") },
        ToyRow { division: THERE, ..toy_row("P000003", 2, "2.00") },
    ];
    pipeline.run(&all[..3]).await;
    pipeline.store.write("INSERT INTO latest (pack, records, body) VALUES (5, 3, 'damaged')", &[]).await.unwrap();
    pipeline.store.write("UPDATE fence SET pack = 5", &[]).await.unwrap();
    crate::support::process::runs_with(&pipeline.store, &pipeline.keys).await;
    pipeline.run(&all).await;
    let log = pipeline.receiver("county").log();
    let mut received: Vec<&str> = log.split(' ').collect();
    received.sort_unstable();
    assert_eq!(received, ["-P000001/2", "-P000002/2", "P000001/1", "P000002/1"]);
    assert_eq!(pipeline.books().await, "7 received, 7 delivered");
}
