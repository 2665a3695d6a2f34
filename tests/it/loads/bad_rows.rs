//! Data entry mistakes in full loads delete no records and are reported.

use std::{fs, sync::Arc};

use adapter::spec::AdapterSpec;
use async_trait::async_trait;
use ledger::actor::Actor;
use model::clock;
use sources::{Batch, Position, Source, load::held_loads};
use tokio_util::sync::CancellationToken;

use super::{ADAPTER, Cards, PROGRAM, cards, names};
use crate::store::{Db, on_both};

on_both! {
    row_without_a_key_holds_deletions_but_a_new_key_does_not
    file_with_only_rejected_rows_is_held
    a_later_part_deletes_no_row_of_an_earlier_one
    only_the_last_of_several_waiting_parts_deletes
    release_does_not_wait_for_a_hanging_source
    a_release_deletes_no_more_than_was_shown
    release_does_not_delete_other_keys_than_were_shown
    future_dated_key_is_deleted_like_any_other
}

async fn row_without_a_key_holds_deletions_but_a_new_key_does_not(db: Db) {
    let system = Cards::new(db).await;
    let read = async |name: &str, first: u32, row: &str| {
        system.put(name, [cards(first..20), vec![row.to_owned()]].concat());
        system.read().await;
        system.deleted().await
    };
    read("full20170601.csv", 1, "C00000,100,").await;
    assert_eq!(read("full20170701.csv", 1, "C00400,much,").await, names(["C00000"]));
    assert_eq!(read("full20170801.csv", 2, ",much,").await, names(["C00000"]));
    let held = system.loads("held").await;
    assert_eq!((held.len(), held[0].unread, held[0].vanished), (1, 1, 2));
}

/// A later part of a list must not delete a card whose row was rejected or unreadable in an earlier part.
async fn a_later_part_deletes_no_row_of_an_earlier_one(db: Db) {
    let system = Cards::new(db).await;
    let read = async |name: &str, rows: Vec<String>| {
        system.put(name, rows);
        system.read().await;
        system.deleted().await
    };
    let with = |rows: Vec<String>, row: &str| [rows, vec![row.to_owned()]].concat();
    read("full20170601.csv", cards(0..30)).await;
    read("full20170701_1.csv", with(cards(3..12), "C00000,much,")).await;
    read("full20170701_2.csv", with(Vec::new(), "C00001,much,")).await;
    assert_eq!(read("full20170701_3.csv", cards(12..30)).await, names(["C00002"]));
    assert_eq!(read("full20170801.csv", cards([0].into_iter().chain(3..30))).await, names(["C00001", "C00002"]));
    read("full20170901_1.csv", with(cards(3..13), "C00000,100,A,B")).await;
    assert_eq!(read("full20170901_2.csv", cards(13..30)).await.len(), 2);
    let held = system.loads("held").await;
    assert_eq!((held.len(), held[0].file.as_str(), held[0].vanished), (1, "full20170901_2.csv", 2));
    // A corrected file has all keys of the one before it.
    assert!(read("full20170901_3.csv", cards(3..29)).await.contains("C00000"));
}

/// A mistyped year must not protect a key from every full file.
async fn future_dated_key_is_deleted_like_any_other(db: Db) {
    let mut system = Cards::new(db).await;
    let adapter = system.dir.path().join("card");
    let year = clock::today().year() + 3;
    let program = PROGRAM.replace("amount = ", &format!("if .OP == \"S\" {{ day = cn_time!(\"{year}0601\") }}\namount = "));
    fs::write(adapter.join("card.vrl"), program).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    system.put("full20170601.csv", [cards(1..20), vec!["C00000,100,S".to_owned()]].concat());
    system.put("full20170701.csv", cards(1..20));
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00000"]));
}

/// A first part that lacks only a few keys must not delete those of the following parts.
async fn only_the_last_of_several_waiting_parts_deletes(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..30));
    system.put("full20170701_1.csv", cards(1..26));
    system.put("full20170701_2.csv", cards(26..28));
    system.put("full20170701_3.csv", cards(28..30));
    // A list with another date is not a part. This one has the card that July deletes.
    system.put("full20170801.csv", cards(0..31));
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00000"]));
    assert_eq!(system.loads("superseded").await.len(), 2);
    // A copy is not a part either, and is not read.
    system.put("full20170901.csv", cards((0..29).chain([30])));
    system.put("full20170901 (1).csv", cards((0..29).chain([30])));
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00000", "C00029"]));
    // A file without rows is not a part either, and is held.
    system.put("full20171001_1.csv", cards(0..29));
    system.put("full20171001_2.csv", []);
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00000", "C00029", "C00030"]));
    assert_eq!(system.loads("held").await.len(), 1);
}

/// A source whose reads block until the token is cancelled, and then return nothing.
struct HangingSource(CancellationToken);

#[async_trait]
impl Source for HangingSource {
    async fn read(&mut self, position: &Position, _: usize) -> Result<Batch, sources::Error> {
        self.0.cancelled().await;
        Ok(Batch { next: position.clone(), ..Batch::default() })
    }
}

async fn release_does_not_wait_for_a_hanging_source(db: Db) {
    let system = Cards::new(db).await;
    system.put("full20170601.csv", cards(0..6));
    system.put("full20170701.csv", cards(0..2));
    system.read().await;
    let loads = system.loads("held").await;
    assert!(held_loads::release(&system.store, &loads[0], "they have left", Actor::unrecorded("test")).await.unwrap());
    let unblock = CancellationToken::new();
    let hanging: Box<dyn Source> = Box::new(HangingSource(unblock.clone()));
    let is_over = async |_: bool| {
        if system.deleted().await.len() == 4 {
            unblock.cancel();
        }
        unblock.is_cancelled()
    };
    system.poll(vec![("FULL".to_owned(), hanging)], is_over).await;
}

/// It must not pass for an empty list, which would delete everything with `max_drop = 1.0`.
async fn file_with_only_rejected_rows_is_held(db: Db) {
    let mut system = Cards::new(db).await;
    let adapter = system.dir.path().join("card");
    fs::write(adapter.join("adapter.toml"), ADAPTER.replace("max_drop = 0.25", "max_drop = 1.0")).unwrap();
    system.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    system.put("full20170601.csv", cards(0..2));
    system.read().await;
    system.put("full20170602.csv", ["X1,much,".to_owned()]);
    system.read().await;
    assert!(system.deleted().await.is_empty());
    assert_eq!(system.loads("held").await[0].vanished, 4);
    system.put("full20170603.csv", cards([]));
    system.read().await;
    assert_eq!(system.deleted().await, names(["C00000", "C00001"]), "a truly empty list does delete");
}

/// The ten keys that were shown have returned, and ten others are missing instead. The load is held again, with a new dead
/// letter.
async fn release_does_not_delete_other_keys_than_were_shown(db: Db) {
    let system = Cards::new(db).await;
    let files = [("full20170601", 0..20), ("full20170701", 10..20), ("delta20170710", 0..10), ("delta20170615", 100..110)];
    for (name, rows) in files {
        system.put(&format!("{name}.csv"), cards(rows));
        system.read().await;
    }
    for deleted in [0, 10] {
        let held = system.loads("held").await.into_iter().find(|load| load.file.contains("full20170701")).unwrap();
        assert!(held_loads::release(&system.store, &held, "the county left", Actor::unrecorded("test")).await.unwrap());
        system.read().await;
        assert_eq!(system.deleted().await.len(), deleted);
    }
    assert_eq!(system.store.read("SELECT id FROM dead WHERE code = 'CH-3510'", &[]).await.unwrap().len(), 2);
}

/// Cards that a late file added since the list was shown need a second release.
async fn a_release_deletes_no_more_than_was_shown(db: Db) {
    let system = Cards::new(db).await;
    for (name, rows) in [("full20170601.csv", 0..20), ("full20170701.csv", 10..20), ("delta20170615.csv", 100..130)] {
        system.put(name, cards(rows));
        system.read().await;
    }
    for (shown, deleted) in [(20, 0), (80, 40)] {
        let held = system.loads("held").await.into_iter().find(|load| load.file.contains("full20170701")).unwrap();
        assert_eq!(held.vanished, shown);
        assert!(held_loads::release(&system.store, &held, "the county left", Actor::unrecorded("test")).await.unwrap());
        system.read().await;
        assert_eq!(system.deleted().await.len(), deleted);
    }
}
