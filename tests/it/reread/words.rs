//! Which word holds when a source says it again: the last one, once, after a restore and after a death as well.

use std::{fs, io::Write, time::SystemTime};

use adapter::again::{order::Asked, run::Again};
use bus::Queue;
use control::ControlView;
use ledger::{
    archive::{close::close, purge::forget},
    arrival,
};
use model::{
    clock,
    event::{DeliveryId, Event},
};
use tokio_util::sync::CancellationToken;

use super::{FAULTY, FILES, MENDED, Place, ROWS, Said, csv};
use crate::store::{Db, on_both};

on_both! {
    an_older_word_stays_behind_a_later_one_of_the_same_moment
    an_older_word_whose_arrival_is_forgotten_is_no_news
    a_later_file_that_is_not_read_behind_it_holds
    a_later_file_that_was_removed_holds
    what_an_older_store_does_not_know
    unchanged_records_are_delivered_when_asked_for
    unchanged_records_that_were_lost_on_their_way_can_be_asked_for_again
    what_a_lane_has_counted_and_no_router_is_completed
    the_same_beside_a_word_of_its_moment_that_was_heard_late
    a_reading_that_is_killed_goes_on
    a_look_counts_a_dead_letter_once
    a_rejected_word_behind_a_later_one_of_its_moment_is_replaced
}

/// It goes on with an earlier time than its letter has.
async fn a_rejected_word_behind_a_later_one_of_its_moment_is_replaced(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    for (name, amount, kind) in [("a.csv", "1.00", "amount"), ("b.csv", "2.00", "")] {
        fs::write(place.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        place.run().await;
    }
    assert_eq!(place.letters().await, 1);
    place.program(MENDED);
    place.ask(Asked { file: Some("a.csv".to_owned()), ..Asked::default() }).await.unwrap();
    place.run().await;
    assert_eq!((place.letters().await, place.amounts().as_str()), (0, "2.00"));
    assert!(place.road.books().await.starts_with("2 received"), "{}", place.road.books().await);
}

/// Each later version of the object counted the letter again.
async fn a_look_counts_a_dead_letter_once(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    let rows = [Said("P000001", "2017-07-03 09:00:00", "1.00", "amount"), Said("P000001", "2017-07-03 09:00:01", "2.00", "")];
    fs::write(place.inbox().join("a.csv"), csv(&rows)).unwrap();
    place.run().await;
    place.program(MENDED);
    assert_eq!((place.letters().await, place.look().await.mended), (1, 1));
}

/// Two files say something of one object at the same moment, and the later one holds.
async fn an_older_word_stays_behind_a_later_one_of_the_same_moment(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    let said = |amount, kind| [Said("P000001", "2017-07-03 09:00:00", amount, kind)];
    for (name, rows) in [("a.csv", said("1.00", "name")), ("b.csv", said("2.00", ""))] {
        fs::write(place.inbox().join(name), csv(&rows)).unwrap();
        place.run().await;
    }
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("2.00", "P000001 P000001"));
    // Nothing is mended: nothing happens, although the first file says something else than was heard last.
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("2.00", ""));
    // Only the first file changes by the new program; what the second says is the last word all the same.
    // The outdated amount was delivered at every reading, and taken back at its end.
    place.program(MENDED);
    assert_eq!(place.look().await.changed, 0);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("2.00", ""));
    // A program that is taken back says again what was said before.
    place.program("record = { \"payment_no\": .NO, \"amount\": \"9.00\", \"payee_name\": \"张伟\" }\n");
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("9.00", "P000001"));
    place.program(MENDED);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!(place.amounts(), "2.00");
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

/// After `retention.receipts` every word of one moment was delivered again, the outdated ones too.
async fn an_older_word_whose_arrival_is_forgotten_is_no_news(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    let rows = ["1.00", "2.00"].map(|amount| Said("P000001", "2017-07-03 09:00:00", amount, ""));
    fs::write(place.inbox().join("a.csv"), csv(&rows)).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000001");
    let (store, cancel) = (&place.road.store, CancellationToken::new());
    let far_ahead = clock::millis() + 400 * 86_400_000;
    close(store, &place.road.keys, far_ahead, &cancel).await.unwrap();
    assert_eq!(forget(store, far_ahead, &cancel).await.unwrap(), 2);
    assert_eq!(place.look().await.changed, 0);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("2.00", ""));
    // A corrected program does without the archive: it was unpacked for each batch, and nothing was read while it was away.
    fs::rename(place.road.dir.path().join("archive"), place.road.dir.path().join("away")).unwrap();
    place.program(&format!("{MENDED}record.amount = \"9.00\"\n"));
    assert_ne!(place.look().await.changed, 0);
}

/// The reading waited for it in vain, and delivered what it had corrected.
async fn a_later_file_that_was_removed_holds(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    for (name, amount) in [("a.csv", "1.00"), ("b.csv", "2.00")] {
        fs::write(place.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:00", amount, "")])).unwrap();
        place.run().await;
    }
    assert_eq!(place.delivered(), "P000001 P000001");
    fs::remove_file(place.inbox().join(".done/b.csv")).unwrap();
    assert_eq!(place.look().await.changed, 0);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.amounts().as_str(), place.delivered().as_str()), ("2.00", ""));
}

/// The list of a day said "alive", the changes of that day "dead", and the list was read again.
async fn a_later_file_that_is_not_read_behind_it_holds(db: Db) {
    let object = |name: &str| {
        format!("[[object]]\nname = '{name}'\nprogram = 'pay.vrl'\nfiles = '{name}*.csv'\nformat = 'csv'\nencoding = 'UTF-8'")
    };
    let source =
        format!("kind = 'file'\nsettle = '10ms'\n{}\nkey = ['NO']\ndatasets = ['allowance']\n{}", object("A"), object("B"));
    let place = Place::new(db, &source).await;
    fs::create_dir_all(place.inbox()).unwrap();
    // By object, in the order of their coming: who says 2.00 is the last. The first word of the third is refused.
    let files = [("B1", "P000001", "1.00", ""), ("A1", "P000001", "2.00", ""), ("A2", "P000002", "1.00", "")];
    let more = [("A3", "P000003", "1.00", "refused"), ("A4", "P000002", "2.00", ""), ("B2", "P000003", "2.00", "")];
    for (name, number, amount, kind) in files.into_iter().chain(more) {
        fs::write(place.inbox().join(format!("{name}.csv")), csv(&[Said(number, "2017-07-03 09:00:00", amount, kind)])).unwrap();
        place.run().await;
    }
    let of = |object: &str| Asked { object: Some(object.to_owned()), ..Asked::default() };
    let file = Asked { file: Some("A2.csv".to_owned()), ..Asked::default() };
    let with = |cents: &str| format!("{MENDED}record.amount = replace(string!(.JE), \".00\", \".{cents}\")\n");
    for (program, asked, expected) in [
        (FAULTY.to_owned(), file.clone(), "2.00 2.00 2.00"),
        (FAULTY.to_owned(), Asked::default(), "2.00 2.00 2.00"),
        (with("10"), file.clone(), "2.00 2.00 2.00"),
        (with("10"), of("A"), "2.10 2.10 2.00"),
        (with("20"), Asked::default(), "2.20 2.20 2.20"),
        (with("30"), of("B"), "2.20 2.20 2.30"),
        (with("30"), file, "2.20 2.20 2.30"),
    ] {
        place.program(&program);
        place.ask(asked.clone()).await.unwrap();
        place.run().await;
        assert_eq!(place.amounts(), expected, "{asked:?} {program}");
    }
    // A correction is refused, and a reading sends the word before it anew: that is heard later, and read behind it.
    let refusing = |program: &str| format!("{program}if .KIND == \"late\" {{ abort }}\n");
    place.program(&refusing(FAULTY));
    for (name, amount, kind) in [("B3.csv", "1.00", "name"), ("A5.csv", "2.00", "late")] {
        fs::write(place.inbox().join(name), csv(&[Said("P000004", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        place.run().await;
    }
    for (program, expected) in [(refusing(MENDED), "2.00 2.00 2.00 1.00"), (MENDED.to_owned(), "2.00 2.00 2.00 2.00")] {
        place.program(&program);
        place.ask(Asked::default()).await.unwrap();
        place.run().await;
        assert_eq!(place.amounts(), expected);
    }
    assert!(place.letters().await == 0 && !place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

/// The store comes from a copy of the day before: files that have been put away since, and one that a faulty adapter refused.
async fn what_an_older_store_does_not_know(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    place.run().await;
    // Its content is older than its place there: else it would be one that went on growing.
    let mut there = fs::File::create(place.inbox().join(".done/b.csv")).unwrap();
    there.write_all(csv(&ROWS[3..4]).as_ref()).unwrap();
    there.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    drop(there);
    place.program(MENDED);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.amounts().as_str()), ("P000001 P000002 P000004", "1.00 2.00 4.00"));
    assert!(place.inbox().join(".done/b.csv").exists(), "the normal reading has put it away again");
    // Refused whole for a column that is not there.
    let good = place.source.clone();
    let faulty = Place { source: format!("{good}\ncolumns = [\"XX\"]"), road: place.road };
    faulty.program(MENDED);
    fs::write(faulty.inbox().join("c.csv"), csv(&ROWS[4..5])).unwrap();
    faulty.run().await;
    assert_eq!((faulty.road.books().await.as_str(), faulty.letters().await), ("4 received, 3 delivered, 1 rejected", 1));
    let place = Place { source: good, road: faulty.road };
    place.program(MENDED);
    place.ask(Asked { file: Some("c.csv".to_owned()), ..Asked::default() }).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000005");
    assert_eq!((place.road.books().await.as_str(), place.letters().await), ("4 received, 4 delivered", 0));
    assert!(place.inbox().join(".done/c.csv").exists() && !place.inbox().join(".quarantine/c.csv.fault.json").exists());
}

async fn unchanged_records_are_delivered_when_asked_for(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002");
    for _ in 0..2 {
        place.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
        place.run().await;
        assert_eq!(place.delivered(), "P000001 P000002");
    }
    assert_eq!(place.road.books().await, "6 received, 6 delivered");
}

/// The hub had forgotten what they said, and no later reading sent them.
async fn unchanged_records_that_were_lost_on_their_way_can_be_asked_for_again(db: Db) {
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002");
    place.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
    place.lose().await;
    for (deliver, expected) in [(false, ""), (true, "P000001 P000002")] {
        place.ask(Asked { deliver, ..Asked::default() }).await.unwrap();
        place.run().await;
        assert_eq!(place.delivered(), expected);
    }
}

/// What lies in the drop folder is read; the bank gets it, and no router commits it.
async fn only_the_lane_gets_it(place: &Place) {
    let lost = place.lose().await;
    for message in lost.peek(&Queue::Records(0), 2).await.unwrap() {
        let event: Event = serde_json::from_slice(&message.body).unwrap();
        let delivery = DeliveryId::derive(&event.occurrence, &"bank".into());
        let mut tx = place.road.store.begin().await.unwrap();
        arrival::add(&mut tx, &[(&event, (-1, 0))]).await.unwrap();
        let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, 'bank', 1, '')";
        tx.execute(sql, &[delivery.as_str().into()]).await.unwrap();
        tx.commit().await.unwrap();
    }
}

/// It was held in doubt, went under another occurrence or not at all, and its own stayed in flight.
async fn the_same_beside_a_word_of_its_moment_that_was_heard_late(db: Db) {
    let place = Place::new(db, FILES).await;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    let put =
        |name: &str, amount| fs::write(place.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:07", amount, "")]));
    put("a.csv", "1.00").unwrap();
    place.read(place.road.bus.clone()).await;
    put("b.csv", "2.00").unwrap();
    only_the_lane_gets_it(&place).await;
    place.road.settle().await;
    assert_eq!(place.delivered(), "P000001");
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "", "the bank has it");
    assert_eq!(place.road.books().await, "2 received, 2 delivered");
}

/// So a copy may have it. It passed for arrived: the hub never kept it, and it was in flight for ever.
async fn what_a_lane_has_counted_and_no_router_is_completed(db: Db) {
    let place = Place::new(db, FILES).await;
    let store = &place.road.store;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002");
    fs::write(place.inbox().join("b.csv"), csv(&[Said("P000007", "2017-07-03 09:00:07", "7.00", "")])).unwrap();
    only_the_lane_gets_it(&place).await;
    assert_eq!(place.look().await.missing, 1);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "", "the bank has it");
    assert_eq!(place.road.books().await, "3 received, 3 delivered");
    assert_eq!(store.read("SELECT object_id FROM fence", &[]).await.unwrap().len(), 3);
}

/// It dies after the bus has what is news and before that is counted; the router is done by the time it begins again.
async fn a_reading_that_is_killed_goes_on(db: Db) {
    const ARRIVAL: &str = "occurrence, system, bookdate, state, open, parked";
    let place = Place::new(db, FILES).await;
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS)).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000004");
    place.program(MENDED);
    place.ask(Asked::default()).await.unwrap();
    let sql = async |sql: &str| {
        place.road.store.write(sql, &[]).await.unwrap();
    };
    // Of the records only what is written: SQLite makes a column of it by itself.
    let tables =
        [("reread", "*"), ("dead", "*"), ("handed_over", "*"), ("push_counted", "*"), ("reread_word", "*"), ("arrival", ARRIVAL)];
    for (table, columns) in tables {
        sql(&format!("CREATE TABLE kept_{table} AS SELECT {columns} FROM {table}")).await;
    }
    let cancel = CancellationToken::new();
    let shared = place.shared(&cancel, ControlView::default());
    Again::new(place.context()).step(&place.folder(), &shared).await.unwrap();
    for (table, columns) in tables {
        let into = if columns == "*" { String::new() } else { format!("({columns})") };
        sql(&format!("DELETE FROM {table}")).await;
        sql(&format!("INSERT INTO {table} {into} SELECT * FROM kept_{table}")).await;
    }
    // The chain of the ledger that is written with them.
    sql("DELETE FROM ledger WHERE chain = 'adapter.toy.again'").await;
    sql("DELETE FROM ledger_head WHERE chain = 'adapter.toy.again'").await;
    place.road.settle().await;
    assert_eq!(place.delivered(), "P000003 P000004 P000005 P000006");
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.letters().await), ("", 0));
    assert_eq!(place.road.books().await, "7 received, 7 delivered");
}
