//! Which version wins when a source is reread: the latest one, once, also after a restore or a crash.

use std::{fs, io::Write, time::SystemTime};

use adapter::reread::{job::RereadRequest, run::Rereader};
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

use super::{FAULTY, FILES, FIXED, Fixture, ROWS, SourceRow, csv};
use crate::store::{Db, on_both};

on_both! {
    older_version_still_loses_a_tie_after_a_reread
    older_version_with_a_pruned_arrival_is_not_redelivered
    later_file_wins_even_if_the_reread_skips_it
    later_file_still_wins_after_it_was_removed
    reread_picks_up_files_that_a_restored_database_does_not_know
    unchanged_records_are_redelivered_on_request
    lost_redelivery_of_unchanged_records_can_be_requested_again
    delivered_but_unrouted_record_is_completed_by_a_reread
    delivered_but_unrouted_record_is_completed_despite_a_tie
    killed_reread_resumes_without_duplicates
    dry_run_counts_a_dead_letter_once
    rejected_version_that_lost_a_tie_has_its_dead_letter_resolved
}

/// The reread publishes it with an earlier sequence than its dead letter has.
async fn rejected_version_that_lost_a_tie_has_its_dead_letter_resolved(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    for (name, amount, kind) in [("a.csv", "1.00", "amount"), ("b.csv", "2.00", "")] {
        fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        fixture.run().await;
    }
    assert_eq!(fixture.open_dead_letters().await, 1);
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest { file: Some("a.csv".to_owned()), ..RereadRequest::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.open_dead_letters().await, fixture.amounts().as_str()), (0, "2.00"));
    assert!(fixture.pipeline.books().await.starts_with("2 received"), "{}", fixture.pipeline.books().await);
}

/// Later versions of the object must not count it again.
async fn dry_run_counts_a_dead_letter_once(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows =
        [SourceRow("P000001", "2017-07-03 09:00:00", "1.00", "amount"), SourceRow("P000001", "2017-07-03 09:00:01", "2.00", "")];
    fs::write(fixture.inbox().join("a.csv"), csv(&rows)).unwrap();
    fixture.run().await;
    fixture.program(FIXED);
    assert_eq!((fixture.open_dead_letters().await, fixture.dry_run().await.mended), (1, 1));
}

/// Two files have versions of one object with the same time, and the later file wins.
async fn older_version_still_loses_a_tie_after_a_reread(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows_with = |amount, kind| [SourceRow("P000001", "2017-07-03 09:00:00", amount, kind)];
    for (name, rows) in [("a.csv", rows_with("1.00", "name")), ("b.csv", rows_with("2.00", ""))] {
        fs::write(fixture.inbox().join(name), csv(&rows)).unwrap();
        fixture.run().await;
    }
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", "P000001 P000001"));
    // With the same script nothing is sent, although the first file differs from the latest version.
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Only the first file changes under the new script. The second still wins, and the outdated amount is never delivered.
    fixture.program(FIXED);
    assert_eq!(fixture.dry_run().await.changed, 0);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Reverting the script restores the earlier content.
    fixture.program("record = { \"payment_no\": .NO, \"amount\": \"9.00\", \"payee_name\": \"张伟\" }\n");
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("9.00", "P000001"));
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.amounts(), "2.00");
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}

/// After `retention.receipts` has passed, tied versions must not be delivered again.
async fn older_version_with_a_pruned_arrival_is_not_redelivered(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    let rows = ["1.00", "2.00"].map(|amount| SourceRow("P000001", "2017-07-03 09:00:00", amount, ""));
    fs::write(fixture.inbox().join("a.csv"), csv(&rows)).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000001");
    let (store, cancel) = (&fixture.pipeline.store, CancellationToken::new());
    let far_ahead = clock::millis() + 400 * 86_400_000;
    close(store, &fixture.pipeline.keys, far_ahead, &cancel).await.unwrap();
    assert_eq!(forget(store, far_ahead, &cancel).await.unwrap(), 2);
    assert_eq!(fixture.dry_run().await.changed, 0);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
    // Rereading with a changed script does not need the ledger archive.
    fs::rename(fixture.pipeline.dir.path().join("archive"), fixture.pipeline.dir.path().join("away")).unwrap();
    fixture.program(&format!("{FIXED}record.amount = \"9.00\"\n"));
    assert_ne!(fixture.dry_run().await.changed, 0);
}

async fn later_file_still_wins_after_it_was_removed(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    for (name, amount) in [("a.csv", "1.00"), ("b.csv", "2.00")] {
        fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", "2017-07-03 09:00:00", amount, "")])).unwrap();
        fixture.run().await;
    }
    assert_eq!(fixture.delivered(), "P000001 P000001");
    fs::remove_file(fixture.inbox().join(".done/b.csv")).unwrap();
    assert_eq!(fixture.dry_run().await.changed, 0);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.amounts().as_str(), fixture.delivered().as_str()), ("2.00", ""));
}

/// For example, a day's full list says "alive", its delta says "dead", and only the list is reread.
async fn later_file_wins_even_if_the_reread_skips_it(db: Db) {
    let object = |name: &str| {
        format!("[[object]]\nname = '{name}'\nprogram = 'pay.vrl'\nfiles = '{name}*.csv'\nformat = 'csv'\nencoding = 'UTF-8'")
    };
    let source =
        format!("kind = 'file'\nsettle = '10ms'\n{}\nkey = ['NO']\ndatasets = ['allowance']\n{}", object("A"), object("B"));
    let fixture = Fixture::new(db, &source).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    // In arrival order. The row with 2.00 is each object's latest, and the third object's first row is rejected.
    let files = [("B1", "P000001", "1.00", ""), ("A1", "P000001", "2.00", ""), ("A2", "P000002", "1.00", "")];
    let more = [("A3", "P000003", "1.00", "refused"), ("A4", "P000002", "2.00", ""), ("B2", "P000003", "2.00", "")];
    for (name, number, amount, kind) in files.into_iter().chain(more) {
        fs::write(fixture.inbox().join(format!("{name}.csv")), csv(&[SourceRow(number, "2017-07-03 09:00:00", amount, kind)]))
            .unwrap();
        fixture.run().await;
    }
    let of = |object: &str| RereadRequest { object: Some(object.to_owned()), ..RereadRequest::default() };
    let file = RereadRequest { file: Some("A2.csv".to_owned()), ..RereadRequest::default() };
    let with = |cents: &str| format!("{FIXED}record.amount = replace(string!(.JE), \".00\", \".{cents}\")\n");
    for (program, request, expected) in [
        (FAULTY.to_owned(), file.clone(), "2.00 2.00 2.00"),
        (FAULTY.to_owned(), RereadRequest::default(), "2.00 2.00 2.00"),
        (with("10"), file.clone(), "2.00 2.00 2.00"),
        (with("10"), of("A"), "2.10 2.10 2.00"),
        (with("20"), RereadRequest::default(), "2.20 2.20 2.20"),
        (with("30"), of("B"), "2.20 2.20 2.30"),
        (with("30"), file, "2.20 2.20 2.30"),
    ] {
        fixture.program(&program);
        fixture.request_reread(request.clone()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.amounts(), expected, "{request:?} {program}");
    }
    // A correction is rejected, and a reread resends the version before it. That version arrives later but must still lose to
    // the correction.
    let refusing = |program: &str| format!("{program}if .KIND == \"late\" {{ abort }}\n");
    fixture.program(&refusing(FAULTY));
    for (name, amount, kind) in [("B3.csv", "1.00", "name"), ("A5.csv", "2.00", "late")] {
        fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000004", "2017-07-03 09:00:00", amount, kind)])).unwrap();
        fixture.run().await;
    }
    for (program, expected) in [(refusing(FIXED), "2.00 2.00 2.00 1.00"), (FIXED.to_owned(), "2.00 2.00 2.00 2.00")] {
        fixture.program(&program);
        fixture.request_reread(RereadRequest::default()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.amounts(), expected);
    }
    assert!(
        fixture.open_dead_letters().await == 0 && !fixture.pipeline.books().await.contains("gap"),
        "{}",
        fixture.pipeline.books().await
    );
}

/// The database is a day-old backup. Covers a file archived since then, and one that a faulty adapter rejected.
async fn reread_picks_up_files_that_a_restored_database_does_not_know(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    // Backdate the file, or it would count as one that grew after archiving.
    let mut archived = fs::File::create(fixture.inbox().join(".done/b.csv")).unwrap();
    archived.write_all(csv(&ROWS[3..4]).as_ref()).unwrap();
    archived.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    drop(archived);
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.amounts().as_str()), ("P000001 P000002 P000004", "1.00 2.00 4.00"));
    assert!(fixture.inbox().join(".done/b.csv").exists(), "the normal reading has put it away again");
    // Refused whole for a column that is not there.
    let good = fixture.source.clone();
    let faulty = Fixture { source: format!("{good}\ncolumns = [\"XX\"]"), pipeline: fixture.pipeline };
    faulty.program(FIXED);
    fs::write(faulty.inbox().join("c.csv"), csv(&ROWS[4..5])).unwrap();
    faulty.run().await;
    assert_eq!(
        (faulty.pipeline.books().await.as_str(), faulty.open_dead_letters().await),
        ("4 received, 3 delivered, 1 rejected", 1)
    );
    let fixture = Fixture { source: good, pipeline: faulty.pipeline };
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest { file: Some("c.csv".to_owned()), ..RereadRequest::default() }).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000005");
    assert_eq!((fixture.pipeline.books().await.as_str(), fixture.open_dead_letters().await), ("4 received, 4 delivered", 0));
    assert!(fixture.inbox().join(".done/c.csv").exists() && !fixture.inbox().join(".quarantine/c.csv.fault.json").exists());
}

async fn unchanged_records_are_redelivered_on_request(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    for _ in 0..2 {
        fixture.request_reread(RereadRequest { deliver: true, ..RereadRequest::default() }).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.delivered(), "P000001 P000002");
    }
    assert_eq!(fixture.pipeline.books().await, "6 received, 6 delivered");
}

async fn lost_redelivery_of_unchanged_records_can_be_requested_again(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    fixture.request_reread(RereadRequest { deliver: true, ..RereadRequest::default() }).await.unwrap();
    fixture.lose().await;
    for (deliver, expected) in [(false, ""), (true, "P000001 P000002")] {
        fixture.request_reread(RereadRequest { deliver, ..RereadRequest::default() }).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.delivered(), expected);
    }
}

/// Reads the drop folder, and simulates that the bank got the records but no router committed them.
async fn deliver_without_routing(fixture: &Fixture) {
    let lost = fixture.lose().await;
    for message in lost.peek(&Queue::Records(0), 2).await.unwrap() {
        let event: Event = serde_json::from_slice(&message.body).unwrap();
        let delivery = DeliveryId::derive(&event.occurrence, &"bank".into());
        let mut tx = fixture.pipeline.store.begin().await.unwrap();
        arrival::add(&mut tx, &[(&event, (-1, 0))]).await.unwrap();
        let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ($1, 'bank', 1, '')";
        tx.execute(sql, &[delivery.as_str().into()]).await.unwrap();
        tx.commit().await.unwrap();
    }
}

/// The record must be completed under its own occurrence, even though it ties with another version.
async fn delivered_but_unrouted_record_is_completed_despite_a_tie(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fixture.program(FIXED);
    fs::create_dir_all(fixture.inbox()).unwrap();
    let put = |name: &str, amount| {
        fs::write(fixture.inbox().join(name), csv(&[SourceRow("P000001", "2017-07-03 09:00:07", amount, "")]))
    };
    put("a.csv", "1.00").unwrap();
    fixture.read(fixture.pipeline.bus.clone()).await;
    put("b.csv", "2.00").unwrap();
    deliver_without_routing(&fixture).await;
    fixture.pipeline.settle().await;
    assert_eq!(fixture.delivered(), "P000001");
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "", "the bank has it");
    assert_eq!(fixture.pipeline.books().await, "2 received, 2 delivered");
}

/// A backup can contain this state. The record must not count as arrived and stay in flight forever.
async fn delivered_but_unrouted_record_is_completed_by_a_reread(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    let store = &fixture.pipeline.store;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS[..2])).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002");
    fs::write(fixture.inbox().join("b.csv"), csv(&[SourceRow("P000007", "2017-07-03 09:00:07", "7.00", "")])).unwrap();
    deliver_without_routing(&fixture).await;
    assert_eq!(fixture.dry_run().await.missing, 1);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "", "the bank has it");
    assert_eq!(fixture.pipeline.books().await, "3 received, 3 delivered");
    assert_eq!(store.read("SELECT object_id FROM fence", &[]).await.unwrap().len(), 3);
}

/// The reread dies after publishing its changes but before counting them. The router finishes before the reread resumes.
async fn killed_reread_resumes_without_duplicates(db: Db) {
    const ARRIVAL: &str = "occurrence, system, bookdate, state, open, parked";
    let fixture = Fixture::new(db, FILES).await;
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join("a.csv"), csv(&ROWS)).unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000001 P000002 P000004");
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    let sql = async |sql: &str| {
        fixture.pipeline.store.write(sql, &[]).await.unwrap();
    };
    // Leave out the column of `arrival` that SQLite generates.
    let tables = [("reread", "*"), ("dead", "*"), ("handed_over", "*"), ("push_counted", "*"), ("arrival", ARRIVAL)];
    for (table, columns) in tables {
        sql(&format!("CREATE TABLE kept_{table} AS SELECT {columns} FROM {table}")).await;
    }
    let cancel = CancellationToken::new();
    let shared = fixture.shared(&cancel, ControlView::default());
    Rereader::new(fixture.context()).step(&fixture.folder(), &shared).await.unwrap();
    for (table, columns) in tables {
        let into = if columns == "*" { String::new() } else { format!("({columns})") };
        sql(&format!("DELETE FROM {table}")).await;
        sql(&format!("INSERT INTO {table} {into} SELECT * FROM kept_{table}")).await;
    }
    // Also roll back the ledger chain that is written in the same transaction.
    sql("DELETE FROM ledger WHERE chain = 'adapter.toy.again'").await;
    sql("DELETE FROM ledger_head WHERE chain = 'adapter.toy.again'").await;
    fixture.pipeline.settle().await;
    assert_eq!(fixture.delivered(), "P000003 P000004 P000005 P000006");
    fixture.run().await;
    assert_eq!((fixture.delivered().as_str(), fixture.open_dead_letters().await), ("", 0));
    assert_eq!(fixture.pipeline.books().await, "7 received, 7 delivered");
}
