//! Records that are their object's latest version although their timestamp is older than the previous one.

use std::fs;

use adapter::reread::job::RereadRequest;
use ledger::actor::Actor;
use sources::load::held_loads;

use super::{FAULTY, FILES, FIXED, Fixture, SourceRow, csv};
use crate::store::{Db, on_both};

on_both! {
    late_file_loses_against_one_with_a_later_name
    short_full_file_is_completed_under_the_same_name
    record_read_while_the_clock_was_ahead_can_be_corrected
    deleted_row_that_returns_in_a_later_full_file_is_delivered
    reread_file_keeps_its_original_read_time
    releasing_a_held_load_keeps_keys_recovered_by_a_reread
}

/// Submits a file and returns the resulting deliveries.
async fn arrives(fixture: &Fixture, name: &str, rows: &[SourceRow]) -> String {
    fs::create_dir_all(fixture.inbox()).unwrap();
    fs::write(fixture.inbox().join(name), csv(rows)).unwrap();
    fixture.run().await;
    fixture.delivered()
}

async fn late_file_loses_against_one_with_a_later_name(db: Db) {
    let fixture = Fixture::new(db, FILES).await;
    fixture.program(&format!("if .T == \"now\" {{ .T = %read_at }}\n{FIXED}"));
    for (time, newer, older) in [("now", "C20261202.csv", "C20261201.csv"), ("2026-12-03", "C20261203_2.csv", "C20261203_1.csv")]
    {
        let number = if time == "now" { "P000001" } else { "P000002" };
        assert_eq!(arrives(&fixture, newer, &[SourceRow(number, time, "2.00", "")]).await, number);
        assert_eq!(arrives(&fixture, older, &[SourceRow(number, time, "1.00", "")]).await, "");
    }
}

/// The rows keep their own times, and the newest row is among the missing ones.
async fn short_full_file_is_completed_under_the_same_name(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'")).await;
    fixture.program(FIXED);
    let rows = |kind| super::ROWS.map(|SourceRow(number, time, amount, _)| SourceRow(number, time, amount, kind));
    arrives(&fixture, "full.csv", &rows("a")).await;
    assert_eq!(arrives(&fixture, "full.csv", &rows("b")[1..5]).await, "-P000001 -P000006");
    assert_eq!(arrives(&fixture, "full.csv", &rows("b")).await, "P000001 P000006");
}

/// Corrections and deletions must not be dropped as stale until that future date arrives.
async fn record_read_while_the_clock_was_ahead_can_be_corrected(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    let program = |clock: &str| fixture.program(&format!("if .T == \"now\" {{ .T = {clock} }}\n{FIXED}"));
    let row = |no, amount| SourceRow(no, "now", amount, "");
    program("\"2099-01-01 09:00:00\"");
    assert_eq!(arrives(&fixture, "a.csv", &[row("P000001", "1.00"), row("P000002", "2.00")]).await, "P000001 P000002");
    program("%today");
    assert_eq!(arrives(&fixture, "b.csv", &[row("P000001", "3.00"), row("P000002", "2.00")]).await, "P000001");
    assert_eq!(fixture.amounts(), "3.00 2.00");
    program("%read_at");
    assert_eq!(arrives(&fixture, "c.csv", &[row("P000001", "4.00")]).await, "-P000002 P000001");
    let dated = SourceRow("P000001", "2017-07-03 09:00:00", "5.00", "");
    assert_eq!(arrives(&fixture, "d.csv", &[dated]).await, "P000001", "the newest list holds");
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}

/// Otherwise the reread rows of an old file would be newer than their deletion.
async fn reread_file_keeps_its_original_read_time(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    fixture.program(&format!(".T = %read_at\n{FAULTY}"));
    let row = |no, amount, kind| SourceRow(no, "now", amount, kind);
    assert_eq!(arrives(&fixture, "a.csv", &[row("P000001", "1.00", ""), row("P000002", "2.00", "")]).await, "P000001 P000002");
    assert_eq!(arrives(&fixture, "b.csv", &[row("P000001", "3.00", "name")]).await, "-P000002 P000001");
    assert_eq!(fixture.dry_run().await.changed, 0);
    fixture.program(&format!(".T = %read_at\n{FIXED}"));
    for expected in ["P000001", ""] {
        fixture.request_reread(RereadRequest::default()).await.unwrap();
        fixture.run().await;
        assert_eq!(fixture.delivered(), expected);
    }
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}

async fn deleted_row_that_returns_in_a_later_full_file_is_delivered(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    fixture.program(FIXED);
    // No two files have the same bytes.
    let old = |file| SourceRow("P000001", "2017-01-02 09:00:00", "1.00", file);
    let new = |file| SourceRow("P000002", "2017-06-01 09:00:00", "2.00", file);
    assert_eq!(arrives(&fixture, "20170701.csv", &[old("a"), new("a")]).await, "P000001 P000002");
    assert_eq!(arrives(&fixture, "20170703.csv", &[new("b")]).await, "-P000001");
    assert_eq!(arrives(&fixture, "20170702.csv", &[old("c"), new("c")]).await, "", "a late file brings nothing back");
    fixture.program_with_deletions();
    assert_eq!(arrives(&fixture, "20170704.csv", &[old("e"), old("gone"), new("e")]).await, "-P000001 P000001");
    assert_eq!(fixture.amounts(), "- 2.00", "its last row is a deletion");
    let older = SourceRow("P000001", "2017-01-01 09:00:00", "9.00", "");
    assert_eq!(arrives(&fixture, "20170705.csv", &[old("d"), older, new("d")]).await, "P000001");
    assert_eq!(fixture.amounts(), "1.00 2.00");
    assert!(!fixture.pipeline.books().await.contains("gap"), "{}", fixture.pipeline.books().await);
}

const JUNE: &str = "2017-06-01 09:00:00";
const JULY: &str = "2017-07-01 09:00:00";

/// The rows of a file of one time, by number and kind.
fn list<const N: usize>(time: &'static str, rows: [(&'static str, &'static str); N]) -> [SourceRow; N] {
    rows.map(|(no, kind)| SourceRow(no, time, "1.00", kind))
}

/// One key's row was unchanged in the held file, and the other has an older time. Releasing the load must delete neither.
async fn releasing_a_held_load_keeps_keys_recovered_by_a_reread(db: Db) {
    let fixture = Fixture::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 0.0")).await;
    let june = list(JUNE, [("P000001", ""), ("P000002", ""), ("P000003", "refused")]);
    assert_eq!(arrives(&fixture, "a.csv", &june).await, "P000001 P000002");
    let [unchanged, refused] = list(JULY, [("P000001", ""), ("P000003", "refused")]);
    assert_eq!(arrives(&fixture, "b.csv", &[unchanged, refused, SourceRow("P000004", JUNE, "1.00", "refused")]).await, "");
    fixture.program(FIXED);
    fixture.request_reread(RereadRequest::default()).await.unwrap();
    fixture.run().await;
    assert_eq!(fixture.delivered(), "P000003 P000004");
    let load = held_loads::list(&fixture.pipeline.store, Some("held"), 10).await.unwrap().remove(0);
    assert!(held_loads::release(&fixture.pipeline.store, &load, "it has left", Actor::unrecorded("test")).await.unwrap());
    fixture.run().await;
    assert_eq!(fixture.delivered(), "-P000002");
}
