//! A record leaves the scope of an agreement. Its partner kept the last version for ever, and heard of deletions of records that it
//! never had, but not of those that did not name its county.

use std::sync::Arc;

use bus::{Bus, Queue};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    event::Event,
};
use serde_json::json;

use super::{
    PATIENCE, Road,
    ends::{Said, said},
};
use crate::store::{Db, on_both};

on_both! {
    who_has_a_record_hears_once_that_it_is_gone_and_nobody_else
    a_withdrawal_tells_nothing_new_and_is_the_same_after_a_death
    a_deletion_with_null_reaches_only_who_has_the_record
    a_record_whose_last_version_is_damaged_is_withdrawn_too
}

const HERE: &str = "220105000000";
const THERE: &str = "220202000000";
const ANYWHERE: &str = "220000000000";

/// From now on the agreement of a partner has these lines too.
fn amend(road: &mut Road, name: &str, lines: &str) {
    let partners = road.dir.path().join("partners");
    let file = partners.join(format!("{name}.toml"));
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(file, text.replace("key = ", &format!("{lines}\nkey = "))).unwrap();
    road.agreements = Arc::new(Agreements::load(&partners, &AgreementKeys::new([1; 32])).unwrap());
}

/// The words of one record: operation, division and amount.
fn life(key: &'static str, words: &[(&'static str, &'static str, &'static str)]) -> Vec<Said> {
    (1..).zip(words).map(|(sequence, &(op, division, amount))| Said { op, division, ..said(key, sequence, amount) }).collect()
}

async fn who_has_a_record_hears_once_that_it_is_gone_and_nobody_else(db: Db) {
    let mut road = Road::new(db, &["all", "bank"]).await;
    road.agree_on(&["county", "as-before"], "220105").await;
    amend(&mut road, "as-before", "withdraw = false");
    amend(&mut road, "all", "withdraw = false");
    // No record has the field: only deletions fit.
    amend(&mut road, "bank", "where = { payee_id_number = \"none\" }");
    let words = [
        ("upsert", HERE, "1.00"),
        ("upsert", THERE, "2.00"),
        ("upsert", THERE, "3.00"),
        ("upsert", HERE, "4.00"),
        ("delete", ANYWHERE, "4.00"),
        ("delete", HERE, "6.00"),
    ];
    let all = [life("P000001", &words), life("P000002", &words), life("P000003", &words[5..])].concat();
    // The words of the first record come one or two at a time, those of the second all at once.
    for end in [1, 3, 4, 5, 6, all.len()] {
        road.read(&all[..end]).await;
        road.settle().await;
    }
    let heard = |name: &str, key: &str| {
        let log = road.receiver(name).log();
        log.split(' ').filter(|one| one.contains(key)).collect::<Vec<_>>().join(" ").replace(key, "")
    };
    for key in ["P000001/", "P000002/"] {
        assert_eq!([heard("county", key), heard("as-before", key)], ["1 -2 4 -5", "1 4 -6"], "{key}");
    }
    assert_eq!([heard("county", "P000003/"), road.receiver("bank").log()], ["", ""]);
    assert_eq!(road.books().await, "17 received, 17 delivered");
    let objects: Vec<String> =
        road.store.read("SELECT object_id FROM fence", &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    let gone = ledger::holders::gone(&road.store, &objects).await.unwrap();
    let gone: Vec<&str> = gone.iter().filter(|(_, is_gone)| **is_gone).map(|((_, to), _)| to.as_str()).collect();
    assert_eq!(gone, ["county", "county"]);
    // A citizen's view knows the versions that name the person, and must find what took them back.
    let versions = road.store.read("SELECT event_id FROM object_past WHERE sequence IN (1, 4)", &[]).await.unwrap();
    let events: Vec<String> = versions.iter().map(|row| row.text(0)).collect();
    let lines = ledger::line::received(&road.store, events).await.unwrap();
    for (lines, count) in [(&lines[..], 4), (&lines[..1], 1)] {
        let receipts = ledger::holders::withdrawals(&road.store, lines).await.unwrap();
        assert_eq!(
            receipts.iter().map(|line| line.body_json()["subscription"].clone()).collect::<Vec<_>>(),
            vec!["county"; count]
        );
    }
}

async fn a_withdrawal_tells_nothing_new_and_is_the_same_after_a_death(db: Db) {
    let mut road = Road::new(db, &["bank"]).await;
    let all = life("P000001", &[("upsert", HERE, "1.00"), ("upsert", THERE, "2.00")]);
    // It is sent before the agreement says so, and nobody is left to get its next version.
    road.read(&all[..1]).await;
    road.route().await;
    amend(&mut road, "bank", "where = { amount = \"1.00\" }");
    road.read(&all).await;
    road.route().await;
    let mut consumer = road.bus.consume(&Queue::Deliver("bank".into()), 8).await.unwrap();
    let mut waiting = Vec::new();
    for _ in 0..2 {
        let received = consumer.next(1, PATIENCE).await.unwrap();
        waiting.push(serde_json::from_slice::<Event>(&received[0].body).unwrap());
    }
    drop(consumer);
    assert_eq!((waiting[1].division.as_str(), &waiting[1].data.record), (HERE, &json!({ "payment_no": "P000001" })));
    assert_eq!(waiting[1].time, waiting[0].time);
    // The router died after the bus had the deliveries and before it committed: both words come again, and together.
    for table in "arrival fence object_past ledger ledger_head ledger_checkpoint position handed_over".split(' ') {
        road.store.write(&format!("DELETE FROM {table}"), &[]).await.unwrap();
    }
    road.deliver().await;
    road.run(&all).await;
    assert_eq!(road.receiver("bank").log(), "P000001/1 -P000001/2");
    assert_eq!(road.books().await, "3 received, 3 delivered");
}

/// Without `withdraw` it reached every partner with a `where` on that field.
async fn a_deletion_with_null_reaches_only_who_has_the_record(db: Db) {
    let mut road = Road::new(db, &["all", "bank"]).await;
    amend(&mut road, "bank", "withdraw = false\nwhere = { amount = \"1.00\" }");
    let deleted = |key, amount| life(key, &[("upsert", HERE, amount), ("delete", HERE, "null")]);
    let all = [deleted("P000001", "1.00"), deleted("P000002", "2.00")].concat();
    for end in [1, all.len()] {
        road.read(&all[..end]).await;
        road.settle().await;
    }
    assert_eq!(road.receiver("bank").log(), "P000001/1 -P000001/2");
    assert_eq!(road.books().await, "4 received, 4 delivered");
}

/// Its next version was parked as one that kills the process, at every replay, and the partner kept the record.
async fn a_record_whose_last_version_is_damaged_is_withdrawn_too(db: Db) {
    let mut road = Road::new(db, &["all"]).await;
    road.agree_on(&["county"], "220105").await;
    let all = [
        said("P000001", 1, "1.00"),
        said("P000002", 1, "1.00"),
        Said { division: THERE, ..said("P000003", 1, "1.00") },
        Said { division: THERE, ..said("P000001", 2, "2.00") },
        Said { op: "delete", ..said("P000002", 2, "1.00") },
        Said { division: THERE, ..said("P000003", 2, "2.00") },
    ];
    road.run(&all[..3]).await;
    road.store.write("INSERT INTO latest (pack, records, body) VALUES (5, 3, 'damaged')", &[]).await.unwrap();
    road.store.write("UPDATE fence SET pack = 5", &[]).await.unwrap();
    crate::support::process::runs_with(&road.store, &road.keys).await;
    road.run(&all).await;
    let log = road.receiver("county").log();
    let mut heard: Vec<&str> = log.split(' ').collect();
    heard.sort_unstable();
    assert_eq!(heard, ["-P000001/2", "-P000002/2", "P000001/1", "P000002/1"]);
    assert_eq!(road.books().await, "7 received, 7 delivered");
}
