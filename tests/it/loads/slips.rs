//! Rows with a slip of the hand: it costs nobody a record, and does not go untold.

use std::{fs, sync::Arc};

use adapter::spec::AdapterSpec;
use async_trait::async_trait;
use ledger::actor::Actor;
use model::clock;
use sources::{Batch, Position, Source, load::held};
use tokio_util::sync::CancellationToken;

use super::{ADAPTER, Cards, PROGRAM, cards, names};
use crate::store::{Db, on_both};

on_both! {
    a_row_without_a_key_holds_the_deletions_and_a_new_one_does_not
    a_file_of_refused_rows_is_held_whatever_its_keys
    a_later_part_deletes_no_row_of_an_earlier_one
    of_parts_that_wait_together_the_last_decides
    a_release_does_not_wait_for_the_source
    a_release_deletes_no_more_than_was_shown
    nor_as_many_others
    a_key_far_ahead_is_told_until_the_program_overtakes_it
}

/// The card whose number was emptied was deleted.
async fn a_row_without_a_key_holds_the_deletions_and_a_new_one_does_not(db: Db) {
    let cards_of = Cards::new(db).await;
    let read = async |name: &str, first: u32, row: &str| {
        cards_of.put(name, [cards(first..20), vec![row.to_owned()]].concat());
        cards_of.read().await;
        cards_of.deleted().await
    };
    read("full20170601.csv", 1, "C00000,100,").await;
    assert_eq!(read("full20170701.csv", 1, "C00400,much,").await, names(["C00000"]));
    assert_eq!(read("full20170801.csv", 2, ",much,").await, names(["C00000"]));
    let held = cards_of.loads("held").await;
    assert_eq!((held.len(), held[0].unread, held[0].vanished), (1, 1, 2));
}

/// The second file of a list deleted the card whose row the first had refused, or could not read.
async fn a_later_part_deletes_no_row_of_an_earlier_one(db: Db) {
    let cards_of = Cards::new(db).await;
    let read = async |name: &str, rows: Vec<String>| {
        cards_of.put(name, rows);
        cards_of.read().await;
        cards_of.deleted().await
    };
    let with = |rows: Vec<String>, row: &str| [rows, vec![row.to_owned()]].concat();
    read("full20170601.csv", cards(0..30)).await;
    read("full20170701_1.csv", with(cards(3..12), "C00000,much,")).await;
    read("full20170701_2.csv", with(Vec::new(), "C00001,much,")).await;
    assert_eq!(read("full20170701_3.csv", cards(12..30)).await, names(["C00002"]));
    assert_eq!(read("full20170801.csv", cards([0].into_iter().chain(3..30))).await, names(["C00001", "C00002"]));
    read("full20170901_1.csv", with(cards(3..13), "C00000,100,A,B")).await;
    assert_eq!(read("full20170901_2.csv", cards(13..30)).await.len(), 2);
    let held = cards_of.loads("held").await;
    assert_eq!((held.len(), held[0].file.as_str(), held[0].vanished), (1, "full20170901_2.csv", 2));
    // A corrected file has all keys of the one before it.
    assert!(read("full20170901_3.csv", cards(3..29)).await.contains("C00000"));
}

/// It outlived every full file, and nothing said so.
async fn a_key_far_ahead_is_told_until_the_program_overtakes_it(db: Db) {
    let mut cards_of = Cards::new(db).await;
    let adapter = cards_of.dir.path().join("card");
    let year = clock::today().year() + 3;
    let slip = PROGRAM.replace("amount = ", &format!("if .OP == \"S\" {{ day = cn_time!(\"{year}0601\") }}\namount = "));
    let higher =
        r#""sequence": to_unix_timestamp(parse_timestamp!(day, "%+"), unit: "milliseconds") + 1_000_000_000_000_000, "op""#;
    for (month, program, rows, told, deleted) in [
        (6, slip.clone(), [cards(1..20), vec!["C00000,100,S".to_owned()]].concat(), 1, 0),
        (7, slip, cards(1..20), 2, 0),
        (8, PROGRAM.replace("\"op\"", higher), cards(1..21), 2, 1),
    ] {
        fs::write(adapter.join("card.vrl"), program).unwrap();
        cards_of.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
        cards_of.put(&format!("full20170{month}01.csv"), rows);
        cards_of.read().await;
        let letters = cards_of.store.read("SELECT faults FROM dead WHERE code = 'CH-3511'", &[]).await.unwrap();
        assert_eq!((letters.len(), cards_of.deleted().await.len()), (told, deleted), "{month}");
        assert!(letters[0].str(0).contains("2 keys are dated"), "{}", letters[0].str(0));
    }
}

/// A first part that lacked few keys deleted those of the parts behind it.
async fn of_parts_that_wait_together_the_last_decides(db: Db) {
    let cards_of = Cards::new(db).await;
    cards_of.put("full20170601.csv", cards(0..30));
    cards_of.put("full20170701_1.csv", cards(1..26));
    cards_of.put("full20170701_2.csv", cards(26..28));
    cards_of.put("full20170701_3.csv", cards(28..30));
    // A list of another day is no part: it has the card again that July deletes.
    cards_of.put("full20170801.csv", cards(0..31));
    cards_of.read().await;
    assert_eq!(cards_of.deleted().await, names(["C00000"]));
    assert_eq!(cards_of.loads("superseded").await.len(), 2);
    // Nor is a copy, which is not read.
    cards_of.put("full20170901.csv", cards((0..29).chain([30])));
    cards_of.put("full20170901 (1).csv", cards((0..29).chain([30])));
    cards_of.read().await;
    assert_eq!(cards_of.deleted().await, names(["C00000", "C00029"]));
    // Nor a file without rows, which is held.
    cards_of.put("full20171001_1.csv", cards(0..29));
    cards_of.put("full20171001_2.csv", []);
    cards_of.read().await;
    assert_eq!(cards_of.deleted().await, names(["C00000", "C00029", "C00030"]));
    assert_eq!(cards_of.loads("held").await.len(), 1);
}

/// Has nothing, and says so only when it is told to.
struct Mute(CancellationToken);

#[async_trait]
impl Source for Mute {
    async fn read(&mut self, position: &Position, _: usize) -> Result<Batch, sources::Error> {
        self.0.cancelled().await;
        Ok(Batch { next: position.clone(), ..Batch::default() })
    }
}

/// The deletions stood still until a mute server had run into its time limit.
async fn a_release_does_not_wait_for_the_source(db: Db) {
    let cards_of = Cards::new(db).await;
    cards_of.put("full20170601.csv", cards(0..6));
    cards_of.put("full20170701.csv", cards(0..2));
    cards_of.read().await;
    let loads = cards_of.loads("held").await;
    assert!(held::release(&cards_of.store, &loads[0], "they have left", Actor::unrecorded("test")).await.unwrap());
    let answer = CancellationToken::new();
    let mute: Box<dyn Source> = Box::new(Mute(answer.clone()));
    let is_over = async |_: bool| {
        if cards_of.deleted().await.len() == 4 {
            answer.cancel();
        }
        answer.is_cancelled()
    };
    cards_of.poll(vec![("FULL".to_owned(), mute)], is_over).await;
}

/// With no known key among its rows it passed for an empty list, and where any share may vanish it deleted everything.
async fn a_file_of_refused_rows_is_held_whatever_its_keys(db: Db) {
    let mut cards_of = Cards::new(db).await;
    let adapter = cards_of.dir.path().join("card");
    fs::write(adapter.join("adapter.toml"), ADAPTER.replace("max_drop = 0.25", "max_drop = 1.0")).unwrap();
    cards_of.spec = Arc::new(AdapterSpec::load(&adapter).unwrap());
    cards_of.put("full20170601.csv", cards(0..2));
    cards_of.read().await;
    cards_of.put("full20170602.csv", ["X1,much,".to_owned()]);
    cards_of.read().await;
    assert!(cards_of.deleted().await.is_empty());
    assert_eq!(cards_of.loads("held").await[0].vanished, 4);
    cards_of.put("full20170603.csv", cards([]));
    cards_of.read().await;
    assert_eq!(cards_of.deleted().await, names(["C00000", "C00001"]), "a list that is empty says so");
}

/// The ten that were shown were back, and ten of a late file went in their place. Held again, a load had no dead letter.
async fn nor_as_many_others(db: Db) {
    let cards_of = Cards::new(db).await;
    let files = [("full20170601", 0..20), ("full20170701", 10..20), ("delta20170710", 0..10), ("delta20170615", 100..110)];
    for (name, rows) in files {
        cards_of.put(&format!("{name}.csv"), cards(rows));
        cards_of.read().await;
    }
    for deleted in [0, 10] {
        let held = cards_of.loads("held").await.into_iter().find(|load| load.file.contains("full20170701")).unwrap();
        assert!(held::release(&cards_of.store, &held, "the county left", Actor::unrecorded("test")).await.unwrap());
        cards_of.read().await;
        assert_eq!(cards_of.deleted().await.len(), deleted);
    }
    assert_eq!(cards_of.store.read("SELECT id FROM dead WHERE code = 'CH-3510'", &[]).await.unwrap().len(), 2);
}

/// The list said 20, and the thirty cards that a late file had brought went with them.
async fn a_release_deletes_no_more_than_was_shown(db: Db) {
    let cards_of = Cards::new(db).await;
    for (name, rows) in [("full20170601.csv", 0..20), ("full20170701.csv", 10..20), ("delta20170615.csv", 100..130)] {
        cards_of.put(name, cards(rows));
        cards_of.read().await;
    }
    for (shown, deleted) in [(20, 0), (80, 40)] {
        let held = cards_of.loads("held").await.into_iter().find(|load| load.file.contains("full20170701")).unwrap();
        assert_eq!(held.vanished, shown);
        assert!(held::release(&cards_of.store, &held, "the county left", Actor::unrecorded("test")).await.unwrap());
        cards_of.read().await;
        assert_eq!(cards_of.deleted().await.len(), deleted);
    }
}
