//! The store is from a copy, and the bus has nothing of what waited for a router then.

use std::{fs, time::Duration};

use adapter::again::order::{self, Asked};
use ledger::{actor::Actor, books::books, writeoff};
use model::clock;

use super::{FILES, MENDED, Place, ROWS, Said, csv};
use crate::{
    store::{Db, on_both},
    support::{eventually, process::runs_with},
};

on_both! {
    deletions_that_no_router_got_go_again
    a_restore_orders_one_reading
    files_since_the_copy_come_before_those_that_wait
    what_waits_for_a_router_is_not_taken_for_lost
    a_lost_file_that_changed_nothing_keeps_a_late_one_old
}

/// Their keys were forgotten when the bus had them: who had left a benefit stayed in it.
async fn deletions_that_no_router_got_go_again(db: Db) {
    let place = Place::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    let store = &place.road.store;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join("a.csv"), csv(&ROWS[..4])).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000001 P000002 P000003 P000004");
    fs::write(place.inbox().join("b.csv"), csv(&ROWS[2..5])).unwrap();
    place.lose().await;
    // One of the two is back.
    fs::write(place.inbox().join("c.csv"), csv(&ROWS[1..5])).unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000005");
    let gap = async || books(store, None, 0).await.unwrap().iter().map(|line| line.gap).sum::<i64>();
    assert_eq!(gap().await, 5);
    // One that cannot be opened held up every reading of its system.
    let damaged =
        "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) VALUES ('0', 'toy', '', '', 0, 'damaged')";
    store.write(damaged, &[]).await.unwrap();
    for expected in ["-P000001", ""] {
        place.ask(Asked::default()).await.unwrap();
        place.run().await;
        assert_eq!((place.delivered().as_str(), gap().await), (expected, 4));
    }
    let counts: Vec<_> = order::list(store, None, 9).await.unwrap().iter().map(|order| (order.sent, order.refused)).collect();
    assert_eq!(counts, [(0, 1), (1, 1)]);
    assert_eq!(store.read("SELECT 1 FROM load_gone", &[]).await.unwrap().len(), 1, "the damaged one");
}

/// Somebody had to think of it, and was told that it was under way where the copy had a reading that was half done.
async fn a_restore_orders_one_reading(db: Db) {
    let place = Place::new(db, FILES).await;
    let store = &place.road.store;
    let readings = async || {
        order::after_restore(store, &place.road.keys, &[place.spec()]).await.unwrap();
        order::list(store, None, 9).await.unwrap().len()
    };
    place.ask(Asked::default()).await.unwrap();
    assert_eq!(readings().await, 1);
    db::restored::record_restore(store).await.unwrap();
    assert_eq!(readings().await, 2);
    order::stop(store, "toy", Actor::unrecorded("")).await.unwrap();
    assert_eq!(readings().await, 2, "not at each start");
    store.write("UPDATE restored SET at = at + 1", &[]).await.unwrap();
    assert_eq!(readings().await, 3, "for another restore");
}

/// The one that waited said what the copy knew and was a duplicate; the one between was old news then, and receivers kept its amount.
async fn files_since_the_copy_come_before_those_that_wait(db: Db) {
    let place = Place::new(db, FILES).await;
    let store = &place.road.store;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    let put = |name: &str, time, amount| fs::write(place.inbox().join(name), csv(&[Said("P000001", time, amount, "")])).unwrap();
    put("a.csv", "2017-08-01 09:00:00", "1.00");
    place.run().await;
    assert_eq!(place.delivered(), "P000001");
    put(".done/b.csv", "2017-09-01 09:00:00", "9.00");
    // As a file that was moved there; one that was written there counts as grown.
    let moved = fs::File::options().write(true).open(place.inbox().join(".done/b.csv")).unwrap();
    moved.set_modified(std::time::UNIX_EPOCH).unwrap();
    drop(moved);
    put("c.csv", "2017-10-01 09:00:00", "1.00");
    db::restored::record_restore(store).await.unwrap();
    order::after_restore(store, &place.road.keys, &[place.spec()]).await.unwrap();
    place.run().await;
    assert!(place.delivered().contains("P000001"));
    assert_eq!(place.amounts(), "1.00");
    assert_eq!(order::list(store, None, 9).await.unwrap()[0].state, "done");
}

/// The reading for a restore came upon files that had just gone back, and both corrections were delivered twice.
async fn what_waits_for_a_router_is_not_taken_for_lost(db: Db) {
    let place = Place::new(db, FILES).await;
    let store = &place.road.store;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    for (name, amount) in [("a.csv", "2.00"), ("b.csv", "3.00")] {
        fs::write(place.inbox().join(name), csv(&[Said("P000001", "2017-08-01 09:00:00", amount, "")])).unwrap();
    }
    let noted = "INSERT INTO queue_depth (queue, messages, at, oldest_at) VALUES ('records.0', 2, $1, $1)";
    store.write(noted, &[clock::millis().into()]).await.unwrap();
    place.ask(Asked::default()).await.unwrap();
    let routers = async {
        let is_read = async || store.read("SELECT 1 FROM file_seen", &[]).await.unwrap().len() == 2;
        eventually(Duration::from_secs(30), "both files are read", is_read).await;
        // They are late by more than the reading needs.
        tokio::time::sleep(Duration::from_secs(1)).await;
        place.road.settle().await;
        store.write("DELETE FROM queue_depth", &[]).await.unwrap();
    };
    tokio::join!(place.read(place.road.bus.clone()), routers);
    place.road.settle().await;
    assert_eq!((place.delivered().as_str(), place.amounts().as_str()), ("P000001 P000001", "3.00"));
    assert_eq!(place.road.books().await, "2 received, 2 delivered");
}

/// It was read again and went nowhere, so the receiver got the amount of the late file, and kept it.
async fn a_lost_file_that_changed_nothing_keeps_a_late_one_old(db: Db) {
    let place = Place::new(db, FILES).await;
    place.program(MENDED);
    fs::create_dir_all(place.inbox()).unwrap();
    let put = |name: &str, time, amount| fs::write(place.inbox().join(name), csv(&[Said("P000001", time, amount, "")])).unwrap();
    put("a.csv", "2017-08-01 09:00:00", "1.00");
    place.run().await;
    put("b.csv", "2017-10-01 09:00:00", "1.00");
    place.lose().await;
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    put("c.csv", "2017-09-01 09:00:00", "9.00");
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.amounts().as_str()), ("P000001", "1.00"));
    the_gap_is_written_off(&place).await;
}

/// The one record that no router got was a gap for good.
async fn the_gap_is_written_off(place: &Place) {
    let store = &place.road.store;
    let day = books(store, None, 0).await.unwrap().into_iter().find(|line| line.gap == 1).unwrap().date;
    let write_off = async || {
        let done = writeoff::write_off(store, &place.road.keys.ledger, ("toy", day.as_str()), ("li", "restore")).await;
        done.map_err(|error| error.to_string())
    };
    assert!(write_off().await.unwrap_err().contains("no hub runs"));
    runs_with(store, &place.road.keys).await;
    place.ask(Asked::default()).await.unwrap();
    assert!(write_off().await.unwrap_err().contains("being read again"));
    order::stop(store, "toy", Actor::unrecorded("")).await.unwrap();
    assert_eq!(write_off().await, Ok(1));
    let line = books(store, Some(day.as_str()), 0).await.unwrap().remove(0);
    assert_eq!((line.lost, line.gap), (1, 0));
    assert_eq!(store.read("SELECT 1 FROM ledger WHERE kind = 'written-off'", &[]).await.unwrap().len(), 1);
}
