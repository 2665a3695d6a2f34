//! Records that are the newest word of their object, although their time is older than the last one.

use std::fs;

use adapter::again::order::Asked;
use ledger::actor::Actor;
use sources::load::held;

use super::{FAULTY, FILES, MENDED, Place, Said, csv};
use crate::store::{Db, on_both};

on_both! {
    what_was_read_while_the_clock_was_ahead_is_corrected
    a_row_that_is_back_in_a_later_full_file_arrives
    a_file_keeps_the_clock_of_its_first_reading
    a_held_load_keeps_what_its_refused_rows_give
}

/// What is delivered of a file.
async fn arrives(place: &Place, name: &str, rows: &[Said]) -> String {
    fs::create_dir_all(place.inbox()).unwrap();
    fs::write(place.inbox().join(name), csv(rows)).unwrap();
    place.run().await;
    place.delivered()
}

/// Corrections and deletions were old news until the day had come that the clock once showed.
async fn what_was_read_while_the_clock_was_ahead_is_corrected(db: Db) {
    let place = Place::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    let program = |clock: &str| place.program(&format!("if .T == \"now\" {{ .T = {clock} }}\n{MENDED}"));
    let said = |no, amount| Said(no, "now", amount, "");
    program("\"2099-01-01 09:00:00\"");
    assert_eq!(arrives(&place, "a.csv", &[said("P000001", "1.00"), said("P000002", "2.00")]).await, "P000001 P000002");
    // As an earlier version has dropped it.
    program("\"2017-07-03 09:00:00\"");
    assert_eq!(arrives(&place, "b.csv", &[said("P000001", "3.00"), said("P000002", "2.00")]).await, "");
    program("%today");
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!((place.delivered().as_str(), place.amounts().as_str()), ("P000001", "3.00 2.00"));
    program("%read_at");
    assert_eq!(arrives(&place, "c.csv", &[said("P000001", "4.00")]).await, "-P000002 P000001");
    let own = Said("P000001", "2017-07-03 09:00:00", "5.00", "");
    assert_eq!(arrives(&place, "d.csv", &[own]).await, "", "a time of the source is what it is");
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

/// Read again, the rows of an old file were newer than their deletion.
async fn a_file_keeps_the_clock_of_its_first_reading(db: Db) {
    let place = Place::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    place.program(&format!(".T = %read_at\n{FAULTY}"));
    let said = |no, amount, kind| Said(no, "now", amount, kind);
    assert_eq!(arrives(&place, "a.csv", &[said("P000001", "1.00", ""), said("P000002", "2.00", "")]).await, "P000001 P000002");
    assert_eq!(arrives(&place, "b.csv", &[said("P000001", "3.00", "name")]).await, "-P000002 P000001");
    assert_eq!(place.look().await.changed, 0);
    place.program(&format!(".T = %read_at\n{MENDED}"));
    for expected in ["P000001", ""] {
        place.ask(Asked::default()).await.unwrap();
        place.run().await;
        assert_eq!(place.delivered(), expected);
    }
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

/// It stayed deleted for good.
async fn a_row_that_is_back_in_a_later_full_file_arrives(db: Db) {
    let place = Place::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 1.0")).await;
    place.program(MENDED);
    // No two files have the same bytes.
    let old = |file| Said("P000001", "2017-01-02 09:00:00", "1.00", file);
    let new = |file| Said("P000002", "2017-06-01 09:00:00", "2.00", file);
    assert_eq!(arrives(&place, "20170701.csv", &[old("a"), new("a")]).await, "P000001 P000002");
    assert_eq!(arrives(&place, "20170703.csv", &[new("b")]).await, "-P000001");
    assert_eq!(arrives(&place, "20170702.csv", &[old("c"), new("c")]).await, "", "a late file brings nothing back");
    place.program_with_deletions();
    assert_eq!(arrives(&place, "20170704.csv", &[old("e"), old("gone"), new("e")]).await, "", "its last word is a deletion");
    let older = Said("P000001", "2017-01-01 09:00:00", "9.00", "");
    assert_eq!(arrives(&place, "20170705.csv", &[old("d"), older, new("d")]).await, "P000001");
    assert_eq!(place.amounts(), "1.00 2.00");
    assert!(!place.road.books().await.contains("gap"), "{}", place.road.books().await);
}

const JUNE: &str = "2017-06-01 09:00:00";
const JULY: &str = "2017-07-01 09:00:00";

/// The rows of a file of one time, by number and kind.
fn list<const N: usize>(time: &'static str, rows: [(&'static str, &'static str); N]) -> [Said; N] {
    rows.map(|(no, kind)| Said(no, time, "1.00", kind))
}

/// One row was no news in the held file, the other has a time of its own: both keys were older than that file, and the release
/// deleted them.
async fn a_held_load_keeps_what_its_refused_rows_give(db: Db) {
    let place = Place::new(db, &format!("{FILES}\nload = 'full'\nmax_drop = 0.0")).await;
    let june = list(JUNE, [("P000001", ""), ("P000002", ""), ("P000003", "refused")]);
    assert_eq!(arrives(&place, "a.csv", &june).await, "P000001 P000002");
    let [kept, refused] = list(JULY, [("P000001", ""), ("P000003", "refused")]);
    assert_eq!(arrives(&place, "b.csv", &[kept, refused, Said("P000004", JUNE, "1.00", "refused")]).await, "");
    place.program(MENDED);
    place.ask(Asked::default()).await.unwrap();
    place.run().await;
    assert_eq!(place.delivered(), "P000003 P000004");
    let load = held::list(&place.road.store, Some("held"), 10).await.unwrap().remove(0);
    assert!(held::release(&place.road.store, &load, "it has left", Actor::unrecorded("test")).await.unwrap());
    place.run().await;
    assert_eq!(place.delivered(), "-P000002");
}
