//! A row whose key is damaged does not delete the record that it stands for.

use std::fs;

use ledger::actor::Actor;
use sources::load::held_loads;

use super::{Cards, cards, names};
use crate::{
    store::{Db, on_both},
    support::file_hub::{FULL_CSV, FileHub, PERSONS, csv},
};

on_both! {
    a_key_of_another_shape_holds_the_load_whatever_else_is_wrong
    a_row_that_is_rejected_every_month_needs_one_release
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_is_rejected_for_its_key_holds_the_deletions() {
    let hub = FileHub::new().await;
    let damaged = ["PO09", "P09", "2.20171E+17", "P0锟9"];
    for (number, key) in damaged.iter().enumerate() {
        let inbox = hub.add(&format!("cards{number}"), "settle = '20ms'", FULL_CSV, PERSONS);
        fs::write(inbox.join("full20170601.csv"), csv(0..10, "2017-06-01")).unwrap();
        fs::write(inbox.join("full20170701.csv"), format!("{}{key},2017-07-01\n", csv(0..9, "2017-07-01"))).unwrap();
    }
    hub.run_once().await;
    assert_eq!(hub.persons_and_deletions().1, 0);
    assert_eq!(hub.dead_letters().await, [["CH-3003"; 4], ["CH-3510"; 4]].concat());
}

async fn read(system: &Cards, month: u32, first: u32, rows: &[&str]) -> Vec<held_loads::Summary> {
    system
        .put(&format!("full2017{month:02}01.csv"), cards(first..20).into_iter().chain(rows.iter().map(|row| (*row).to_owned())));
    system.read().await;
    system.loads("held").await
}

/// The mapping script of these cards accepts any key.
async fn a_key_of_another_shape_holds_the_load_whatever_else_is_wrong(db: Db) {
    let system = Cards::new(db).await;
    read(&system, 1, 0, &[]).await;
    for (month, row) in (2..).zip(["C0000,much,", "CO0000,much,", "C00??0,100,", "1.1E+5,100,"]) {
        assert_eq!(read(&system, month, 1, &[row]).await.len(), 1, "{row}");
        assert_eq!(system.deleted().await, names([]), "{row}");
    }
}

async fn a_row_that_is_rejected_every_month_needs_one_release(db: Db) {
    let system = Cards::new(db).await;
    read(&system, 1, 0, &[]).await;
    assert_eq!(read(&system, 2, 1, &["none,much,"]).await.len(), 1);
    let loads = read(&system, 3, 1, &["none,much,", "C00020,100,"]).await;
    assert!(held_loads::release(&system.store, &loads[0], "the row is new", Actor::unrecorded("test")).await.unwrap());
    assert!(read(&system, 4, 2, &["none,much,", "C00020,100,"]).await.is_empty());
    assert_eq!(system.deleted().await, names(["C00000", "C00001"]));
    // A second row with that text may be another card.
    assert_eq!(read(&system, 5, 3, &["none,much,", "none,more,", "C00020,100,"]).await.len(), 1);
}
