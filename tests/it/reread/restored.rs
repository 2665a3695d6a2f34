//! The database is restored from a backup, and the bus has lost the records that were queued then.

use std::fs;

use adapter::reread::job::{self, RereadRequest};
use ledger::{actor::Actor, books::books, writeoff};

use super::{FILES, FIXED, Fixture, ROWS, SourceRow, csv};
use crate::{
    store::{Db, on_both},
    support::process::runs_with,
};

on_both! {
    unrouted_deletions_are_resent
    restore_requests_one_reread
    files_since_the_backup_are_read_before_waiting_ones
    records_waiting_for_a_router_are_delivered_once
    reread_of_a_lost_unchanged_file_makes_a_late_one_stale
}

/// Otherwise a person who left a benefit would stay in it.
async fn unrouted_deletions_are_resent(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    let store = &fixture.pipeline.store;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..4])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000003 P000004");
    fs::write(fixture.inbox().join("b.csv"), csv(&ROWS[2..5])).unwrap();
    fixture.lose().await;
    // One of the two is back.
    fs::write(fixture.inbox().join("c.csv"), csv(&ROWS[1..5])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000005");
    let gap = async || books(store, None, 0).await.unwrap().iter().map(|line| line.gap).sum::<i64>();
    assert_eq!(gap().await, 5);
    // An undecryptable deletion must not block the system's rereads.
    let damaged =
        "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) VALUES ('0', 'toy', '', '', 0, 'damaged')";
    store.write(damaged, &[]).await.unwrap();
    for expected in ["-P000001", ""] {
        fixture.request_reread(RereadRequest::default()).await.unwrap();
        fixture.run().await;
        assert_eq!((fixture.delivered().as_str(), gap().await), (expected, 4));
    }
    let counts: Vec<_> = job::list(store, None, 9).await.unwrap().iter().map(|order| (order.sent, order.refused)).collect();
    assert_eq!(counts, [(0, 1), (1, 1)]);
    assert_eq!(store.read("SELECT 1 FROM load_gone", &[]).await.unwrap().len(), 1, "the damaged one");
}

/// The reread is requested automatically, even if the backup has one in progress.
async fn restore_requests_one_reread(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    let store = &fixture.pipeline.store;
    let job_count = async || {
        job::after_restore(store, &fixture.pipeline.keys, &[fixture.spec()]).await.unwrap();
        job::list(store, None, 9).await.unwrap().len()
    };
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    assert_eq!(job_count().await, 1);
    dispatcher::mailbox::restore::record_restore(store).await.unwrap();
    assert_eq!(job_count().await, 2);
    job::stop(store, "toy", Actor::unrecorded("")).await.unwrap();
    assert_eq!(job_count().await, 2, "not at each start");
    store.write("UPDATE restored SET at = at + 1", &[]).await.unwrap();
    assert_eq!(job_count().await, 3, "for another restore");
}

/// If the waiting file came first, it would be a duplicate of the backup's state, and receivers would keep the amount of the file
/// in between.
async fn files_since_the_backup_are_read_before_waiting_ones(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    let store = &fixture.pipeline.store;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    let put =
        |name: &str, time, amount| fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", time, amount, "")])).unwrap();
    put("a.csv", "2017-08-01 09:00:00", "1.00");
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001");
    put(".done/b.csv", "2017-09-01 09:00:00", "9.00");
    // Make it look moved there. A file written in the archive would count as having grown.
    let moved = fs::File::options().write(true).open(fixture.inbox().join(".done/b.csv")).unwrap();
    moved.set_modified(std::time::UNIX_EPOCH).unwrap();
    drop(moved);
    put("c.csv", "2017-10-01 09:00:00", "1.00");
    dispatcher::mailbox::restore::record_restore(store).await.unwrap();
    job::after_restore(store, &fixture.pipeline.keys, &[fixture.spec()]).await.unwrap();
    fixture.run().await;
    assert!(fixture.delivered().contains("P000001"));
    assert_eq!(fixture.amounts(), "1.00");
    assert_eq!(job::list(store, None, 9).await.unwrap()[0].state, "done");
}

async fn records_waiting_for_a_router_are_delivered_once(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    for (name, amount) in [("a.csv", "2.00"), ("b.csv", "3.00")] {
        fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", "2017-08-01 09:00:00", amount, "")])).unwrap();
    }
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    // The routers start only after the reread has ended.
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.amounts().as_str()), ("P000001 P000001", "3.00"));
    assert_eq!(fixture.pipeline.books().await, "4 received, 2 delivered, 1 superseded, 1 duplicate");
}

/// Rereading the unchanged file must still advance the record's sequence, so that the late file is stale.
async fn reread_of_a_lost_unchanged_file_makes_a_late_one_stale(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    let put =
        |name: &str, time, amount| fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", time, amount, "")])).unwrap();
    put("a.csv", "2017-08-01 09:00:00", "1.00");
    fixture.run().await;
    put("b.csv", "2017-10-01 09:00:00", "1.00");
    fixture.lose().await;
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    put("c.csv", "2017-09-01 09:00:00", "9.00");
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.amounts().as_str()), ("P000001", "1.00"));
    the_gap_is_written_off(&fixture).await;
}

/// The record that no router got leaves a gap, which can be written off.
async fn the_gap_is_written_off(fixture: &Fixture) {
    let store = &fixture.pipeline.store;
    let day = books(store, None, 0).await.unwrap().into_iter().find(|line| line.gap == 1).unwrap().date;
    let write_off = async || {
        let done = writeoff::write_off(store, &fixture.pipeline.keys.ledger, "toy", day.as_str(), "li", "restore").await;
        done.map_err(|error| error.to_string())
    };
    assert!(write_off().await.unwrap_err().contains("no hub is running"));
    runs_with(store, &fixture.pipeline.keys).await;
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    assert!(write_off().await.unwrap_err().contains("is still running"));
    job::stop(store, "toy", Actor::unrecorded("")).await.unwrap();
    assert_eq!(write_off().await, Ok(1));
    let line = books(store, Some(day.as_str()), 0).await.unwrap().remove(0);
    assert_eq!((line.lost, line.gap), (1, 0));
    assert_eq!(store.read("SELECT 1 FROM ledger WHERE kind = 'written-off'", &[]).await.unwrap().len(), 1);
}
