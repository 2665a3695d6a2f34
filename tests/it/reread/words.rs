//! Which version wins when a source is reread: the latest one, once, also after a restore or a crash.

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

/// The reread publishes it with an earlier sequence than its dead letter has.
async fn a_rejected_word_behind_a_later_one_of_its_moment_is_replaced(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    for (name, amount, kind) in [("a.csv", "1.00", "amount"), ("b.csv", "2.00", "")] {
        fs::write(fixture.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        fixture.run().await;
    }
    assert_eq!(fixture.letters().await, 1);
    fixture.program(MENDED);
    fixture.ask(Asked { file: Some("a.csv".to_owned()), ..Asked::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.letters().await, fixture.amounts().as_str()), (0, "2.00"));
    assert!(fixture.road.books().await.starts_with("2 received"), "{}", fixture.road.books().await);
}

/// Later versions of the object must not count it again.
async fn a_look_counts_a_dead_letter_once(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows = [Said("P000001", "2017-07-03 09:00:00", "1.00", "amount"), Said("P000001", "2017-07-03 09:00:01", "2.00", "")];
    fs::write(fixture.inbox().join("a.csv"), csv(&rows)).unwrap();
    fixture.run().await;
    fixture.program(MENDED);
    assert_eq!((fixture.letters().await, fixture.look().await.mended), (1, 1));
}

/// Two files have versions of one object with the same time, and the later file wins.
async fn an_older_word_stays_behind_a_later_one_of_the_same_moment(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows_with = |amount, kind| [Said("P000001", "2017-07-03 09:00:00", amount, kind)];
    for (name, rows) in [("a.csv", rows_with("1.00", "name")), ("b.csv", rows_with("2.00", ""))] {
        fs::write(fixture.inbox().join(name), csv(&rows)).unwrap();
        fixture.run().await;
    }
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", "P000001 P000001"));
    // With the same script nothing is sent, although the first file differs from the latest version.
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Only the first file changes under the new script. The second still wins, and the outdated amount is never delivered.
    fixture.program(MENDED);
    assert_eq!(fixture.look().await.changed, 0);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Reverting the script restores the earlier content.
    fixture.program("record = { \"payment_no\": .NO, \"amount\": \"9.00\", \"payee_name\": \"张伟\" }\n");
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("9.00", "P000001"));
    fixture.program(MENDED);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.amounts(), "2.00");
    assert!(!fixture.road.books().await.contains("gap"), "{}", fixture.road.books().await);
}

/// After `retention.receipts` has passed, tied versions must not be delivered again.
async fn an_older_word_whose_arrival_is_forgotten_is_no_news(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows = ["1.00", "2.00"].map(|amount| Said("P000001", "2017-07-03 09:00:00", amount, ""));
    fs::write(fixture.inbox().join("a.csv"), csv(&rows)).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000001");
    let (store, cancel) = (&fixture.road.store, CancellationToken::new());
    let far_ahead = clock::millis() + 400 * 86_400_000;
    close(store, &fixture.road.keys, far_ahead, &cancel).await.unwrap();
    assert_eq!(forget(store, far_ahead, &cancel).await.unwrap(), 2);
    assert_eq!(fixture.look().await.changed, 0);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Rereading with a changed script does not need the ledger archive.
    fs::rename(fixture.road.dir.path().join("archive"), fixture.road.dir.path().join("away")).unwrap();
    fixture.program(&format!("{MENDED}record.amount = \"9.00\"\n"));
    assert_ne!(fixture.look().await.changed, 0);
}

async fn a_later_file_that_was_removed_holds(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    for (name, amount) in [("a.csv", "1.00"), ("b.csv", "2.00")] {
        fs::write(fixture.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:00", amount, "")])).unwrap();
        fixture.run().await;
    }
    assert_eq!(fixture.delivered(), "P000001 P000001");
    fs::remove_file(fixture.inbox().join(".done/b.csv")).unwrap();
    assert_eq!(fixture.look().await.changed, 0);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
}

/// For example, a day's full list says "alive", its delta says "dead", and only the list is reread.
async fn a_later_file_that_is_not_read_behind_it_holds(db: Db) {
    let object = |name: &str| {
        format!("[[object]]\nname = '{name}'\nprogram = 'pay.vrl'\nfiles = '{name}*.csv'\nformat = 'csv'\nencoding = 'UTF-8'")
    };
    let source =
        format!("kind = 'file'\nsettle = '10ms'\n{}\nkey = ['NO']\ndatasets = ['allowance']\n{}", object("A"), object("B"));
    let fixture = Place::new(db, &source).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    // In arrival order. The row with 2.00 is each object's latest, and the third object's first row is rejected.
    let files = [("B1", "P000001", "1.00", ""), ("A1", "P000001", "2.00", ""), ("A2", "P000002", "1.00", "")];
    let more = [("A3", "P000003", "1.00", "refused"), ("A4", "P000002", "2.00", ""), ("B2", "P000003", "2.00", "")];
    for (name, number, amount, kind) in files.into_iter().chain(more) {
        fs::write(fixture.inbox().join(format!("{name}.csv")), csv(&[Said(number, "2017-07-03 09:00:00", amount, kind)]))
            .unwrap();
        fixture.run().await;
    }
    let of = |object: &str| Asked { object: Some(object.to_owned()), ..Asked::default() };
    let file = Asked { file: Some("A2.csv".to_owned()), ..Asked::default() };
    let with = |cents: &str| format!("{MENDED}record.amount = replace(string!(.JE), \".00\", \".{cents}\")\n");
    for (program, request, expected) in [
        (FAULTY.to_owned(), file.clone(), "2.00 2.00 2.00"),
        (FAULTY.to_owned(), Asked::default(), "2.00 2.00 2.00"),
        (with("10"), file.clone(), "2.00 2.00 2.00"),
        (with("10"), of("A"), "2.10 2.10 2.00"),
        (with("20"), Asked::default(), "2.20 2.20 2.20"),
        (with("30"), of("B"), "2.20 2.20 2.30"),
        (with("30"), file, "2.20 2.20 2.30"),
    ] {
        fixture.program(&program);
        fixture.ask(request.clone()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.amounts(), expected, "{request:?} {program}");
    }
    // A correction is rejected, and a reread resends the version before it. That version arrives later but must still lose to
    // the correction.
    let refusing = |program: &str| format!("{program}if .KIND == \"late\" {{ abort }}\n");
    fixture.program(&refusing(FAULTY));
    for (name, amount, kind) in [("B3.csv", "1.00", "name"), ("A5.csv", "2.00", "late")] {
        fs::write(fixture.inbox().join(name), csv(&[Said("P000004", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        fixture.run().await;
    }
    for (program, expected) in [(refusing(MENDED), "2.00 2.00 2.00 1.00"), (MENDED.to_owned(), "2.00 2.00 2.00 2.00")] {
        fixture.program(&program);
        fixture.ask(Asked::default()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.amounts(), expected);
    }
    assert!(fixture.letters().await == 0 && !fixture.road.books().await.contains("gap"), "{}", fixture.road.books().await);
}

/// The database is a day-old backup. Covers a file archived since then, and one that a faulty adapter rejected.
async fn what_an_older_store_does_not_know(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    // Backdate the file, or it would count as one that grew after archiving.
    let mut archived = fs::File::create(fixture.inbox().join(".done/b.csv")).unwrap();
    archived.write_all(csv(&ROWS[3..4]).as_ref()).unwrap();
    archived.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    drop(archived);
    fixture.program(MENDED);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.amounts().as_str()), ("P000001 P000002 P000004", "1.00 2.00 4.00"));
    assert!(fixture.inbox().join(".done/b.csv").exists(), "the normal reading has put it away again");
    // Refused whole for a column that is not there.
    let good = fixture.source.clone();
    let faulty = Place { source: format!("{good}\ncolumns = [\"XX\"]"), road: fixture.road };
    faulty.program(MENDED);
    fs::write(faulty.inbox().join("c.csv"), csv(&ROWS[4..5])).unwrap();
    faulty.run().await;
    assert_eq!((faulty.road.books().await.as_str(), faulty.letters().await), ("4 received, 3 delivered, 1 rejected", 1));
    let fixture = Place { source: good, road: faulty.road };
    fixture.program(MENDED);
    fixture.ask(Asked { file: Some("c.csv".to_owned()), ..Asked::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000005");
    assert_eq!((fixture.road.books().await.as_str(), fixture.letters().await), ("4 received, 4 delivered", 0));
    assert!(fixture.inbox().join(".done/c.csv").exists() && !fixture.inbox().join(".quarantine/c.csv.fault.json").exists());
}

async fn unchanged_records_are_delivered_when_asked_for(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    for _ in 0..2 {
        fixture.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.delivered(), "P000001 P000002");
    }
    assert_eq!(fixture.road.books().await, "6 received, 6 delivered");
}

async fn unchanged_records_that_were_lost_on_their_way_can_be_asked_for_again(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    fixture.ask(Asked { deliver: true, ..Asked::default() }).await.unwrap();
    fixture.lose().await;
    for (deliver, expected) in [(false, ""), (true, "P000001 P000002")] {
        fixture.ask(Asked { deliver, ..Asked::default() }).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.delivered(), expected);
    }
}

/// Reads the drop folder, and simulates that the bank got the records but no router committed them.
async fn only_the_lane_gets_it(fixture: &Place) {
    let lost = fixture.lose().await;
    for message in lost.peek(&Queue::Records(0), 2).await.unwrap() {
        let event: Event = serde_json::from_slice(&message.body).unwrap();
        let delivery = DeliveryId::derive(&event.occurrence, &"bank".into());
        let mut tx = fixture.road.store.begin().await.unwrap();
        arrival::add(&mut tx, &[(&event, (-1, 0))]).await.unwrap();
        let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, 'bank', 1, '')";
        tx.execute(sql, &[delivery.as_str().into()]).await.unwrap();
        tx.commit().await.unwrap();
    }
}

/// The record must be completed under its own occurrence, even though it ties with another version.
async fn the_same_beside_a_word_of_its_moment_that_was_heard_late(db: Db) {
    let fixture = Place::new(db, FILES).await;
    fixture.program(MENDED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    let put =
        |name: &str, amount| fs::write(fixture.inbox().join(name), csv(&[Said("P000001", "2017-07-03 09:00:07", amount, "")]));
    put("a.csv", "1.00").unwrap();
    fixture.read(fixture.road.bus.clone()).await;
    put("b.csv", "2.00").unwrap();
    only_the_lane_gets_it(&fixture).await;
    fixture.road.settle().await;
    assert_eq!(fixture.delivered(), "P000001");
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "", "the bank has it");
    assert_eq!(fixture.road.books().await, "2 received, 2 delivered");
}

/// A backup can contain this state. The record must not count as arrived and stay in flight forever.
async fn what_a_lane_has_counted_and_no_router_is_completed(db: Db) {
    let fixture = Place::new(db, FILES).await;
    let store = &fixture.road.store;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    fs::write(fixture.inbox().join("b.csv"), csv(&[Said("P000007", "2017-07-03 09:00:07", "7.00", "")])).unwrap();
    only_the_lane_gets_it(&fixture).await;
    assert_eq!(fixture.look().await.missing, 1);
    fixture.ask(Asked::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "", "the bank has it");
    assert_eq!(fixture.road.books().await, "3 received, 3 delivered");
    assert_eq!(store.read("SELECT object_id FROM fence", &[]).await.unwrap().len(), 3);
}

/// The reread dies after publishing its changes but before counting them. The router finishes before the reread resumes.
async fn a_reading_that_is_killed_goes_on(db: Db) {
    const ARRIVAL: &str = "occurrence, system, bookdate, state, open, parked";
    let fixture = Place::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS)).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000004");
    fixture.program(MENDED);
    fixture.ask(Asked::default()).await.unwrap();
    let sql = async |sql: &str| {
        fixture.road.store.write(sql, &[]).await.unwrap();
    };
    // Leave out the column of `arrival` that SQLite generates.
    let tables =
        [("reread", "*"), ("dead", "*"), ("handed_over", "*"), ("push_counted", "*"), ("reread_word", "*"), ("arrival", ARRIVAL)];
    for (table, columns) in tables {
        sql(&format!("CREATE TABLE kept_{table} AS SELECT {columns} FROM {table}")).await;
    }
    let cancel = CancellationToken::new();
    let shared = fixture.shared(&cancel, ControlView::default());
    Again::new(fixture.context()).step(&fixture.folder(), &shared).await.unwrap();
    for (table, columns) in tables {
        let into = if columns == "*" { String::new() } else { format!("({columns})") };
        sql(&format!("DELETE FROM {table}")).await;
        sql(&format!("INSERT INTO {table} {into} SELECT * FROM kept_{table}")).await;
    }
    // Also roll back the ledger chain that is written in the same transaction.
    sql("DELETE FROM ledger WHERE chain = 'adapter.toy.again'").await;
    sql("DELETE FROM ledger_head WHERE chain = 'adapter.toy.again'").await;
    fixture.road.settle().await;
    assert_eq!(fixture.delivered(), "P000003 P000004 P000005 P000006");
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.letters().await), ("", 0));
    assert_eq!(fixture.road.books().await, "7 received, 7 delivered");
}
