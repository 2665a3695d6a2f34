//! The history of one platform is read after what another one has said since.

use super::{
    at,
    courses::{last_told, look, note_all, version},
    desk, dispatched,
};
use crate::{list, matter::Matter};

/// The matters of a request of the community platform and of one of a hall, whose states are read later, so many for each look.
async fn read_late(first: &[(&str, u8)], late: &[(&str, u8)], batch: usize) -> (Matter, Matter) {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let mut matter = look(&desk, first).await;
    for words in late.chunks(batch) {
        let events: Vec<_> = words.iter().map(|&word| version("assist-hall", ("H1", "02001"), "p1", word)).collect();
        note_all(&desk, &events).await;
        matter = look(&desk, &[]).await;
    }
    let other = list::find_matter(&desk.store, "H1").await.unwrap();
    (matter, other)
}

/// The rejection of a hall ended what the citizen had asked for anew since.
#[tokio::test]
async fn an_earlier_answer_that_is_read_later_ends_no_new_request() {
    let steps = [("ACCEPTED", 3), ("REJECTED", 5), ("EVALUATED", 22), ("EVALUATED", 23)];
    for (first, late, batch, expected) in [
        (vec![("ACCEPTED", 20)], &steps[1..2], 1, ("DISPATCHED", "REJECTED")),
        (vec![("ACCEPTED", 20)], &steps[..], 1, ("DISPATCHED", "EVALUATED")),
        // Nor does the old acceptance start its clock.
        (vec![("SUBMITTED", 20)], &steps[..], 4, ("SUBMITTED", "EVALUATED")),
        (vec![("ACCEPTED", 20), ("COMPLETED", 21)], &steps[1..2], 1, ("COMPLETED", "REJECTED")),
    ] {
        let (new, old) = read_late(&first, late, batch).await;
        assert_eq!((new.state.as_str(), old.state.as_str()), expected, "{first:?} {late:?}");
    }
}

/// The first that is heard of a request need not be the day on which it was asked.
#[tokio::test]
async fn what_two_platforms_close_on_different_days_is_one_matter() {
    let (one, other) = read_late(&[("COMPLETED", 6)], &[("COMPLETED", 5)], 1).await;
    assert_eq!(one.id, other.id);
}

/// Of a number that two platforms had given, the officer was told that there is no such matter, and could not name the system.
#[tokio::test]
async fn a_number_of_two_systems_is_told_apart_by_the_system() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3)]).await;
    let of_hall = |number: &str, person: &str| version("assist-hall", (number, "02001"), person, ("ACCEPTED", 4));
    let of_community = version("community-platform", ("SQ2", "02001"), "p3", ("ACCEPTED", 3));
    note_all(&desk, &[of_hall("SQ1", "p2"), of_hall("SQ2", "p3"), of_community]).await;
    crate::worker::process_requests(&desk).await.unwrap();
    assert_eq!(
        list::find_matter_for_officer(&desk.store, "SQ1").await.unwrap_err().expected.unwrap_or_default(),
        "SYSTEM/NUMBER"
    );
    for (name, person) in [("community-platform/SQ1", "p1"), ("assist-hall/SQ1", "p2"), ("SQ2", "p3")] {
        assert_eq!(list::find_matter_for_officer(&desk.store, name).await.unwrap().person, person, "{name}");
        assert!(list::find_matter(&desk.store, name).await.is_err(), "a partner finds nothing by {name}");
    }
}

/// The matter was sent again because its applicant had changed, with the key of the namesake.
#[tokio::test]
async fn a_department_gets_the_key_that_the_applicant_has_today() {
    let merge = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('p1', 'p2', '', '', 0)";
    for change in ["UPDATE service_request SET person = 'p2'", merge] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        look(&desk, &[("ACCEPTED", 3)]).await;
        for sql in [change, "UPDATE service_request SET news = 1"] {
            desk.store.write(sql, &[]).await.unwrap();
        }
        let matter = look(&desk, &[]).await;
        assert_eq!(last_told(&desk, "dept-hrss", &matter.id).await.data.record["applicant_key"], "p2", "{change}");
    }
}

/// Only another key of the person was told: the department kept a matter without a name, or with a wrong one.
#[tokio::test]
async fn a_department_hears_of_a_name_that_comes_late_or_is_corrected() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3)]).await;
    for (day, name, count) in [(4, "王建围", 2), (5, "王建围", 2), (6, "王建国", 3)] {
        let mut named = version("community-platform", ("SQ1", "02001"), "p1", ("DISPATCHED", day));
        named.data.record["applicant_name"] = name.into();
        note_all(&desk, &[named]).await;
        let matter = look(&desk, &[]).await;
        assert_eq!(last_told(&desk, "dept-hrss", &matter.id).await.data.record["applicant_name"], name);
        let told = desk.store.read("SELECT COUNT(*) FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(told[0].int(0), count, "{day}");
    }
}

/// A pause that platform and department both told counted twice, and one before the acceptance hid an overdue matter.
#[test]
fn no_day_is_added_twice_or_before_the_clock_runs() {
    let due_after = |pauses: &[(u8, u8)]| {
        let mut matter = dispatched("02004");
        for &(from, to) in pauses {
            matter.enter("suspend", "SUSPENDED", "dept-hrss", at(from, 9), String::new());
            matter.enter("resume", "PROCESSING", "dept-hrss", at(to, 9), String::new());
        }
        matter.due_on
    };
    assert_ne!(due_after(&[(5, 12)]), due_after(&[]));
    for same in [[(5, 12), (5, 12)], [(5, 10), (7, 12)], [(10, 12), (5, 10)]] {
        assert_eq!(due_after(&same), due_after(&[(5, 12)]), "{same:?}");
    }
    let mut late = Matter::new("sm_1".to_owned(), "SQ1", "02004", ("220105004001", "p1"), at(3, 9));
    late.enter("follow", "ACCEPTED", "platform-community", at(20, 9), String::new());
    let due_on = late.due_on.clone();
    late.enter("suspend", "SUSPENDED", "dept-hrss", at(4, 9), String::new());
    late.enter("resume", "PROCESSING", "dept-hrss", at(14, 9), String::new());
    assert_eq!(late.due_on, due_on);
}

/// The applicant was given up with the old matter: the department got the new one without a name or a number.
#[tokio::test]
async fn a_request_that_leaves_an_evaluated_matter_reaches_its_department_with_its_applicant() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3)]).await;
    note_all(&desk, &[version("assist-hall", ("H1", "02001"), "p1", ("ACCEPTED", 4))]).await;
    look(&desk, &[]).await;
    assert_eq!(look(&desk, &[("COMPLETED", 5), ("EVALUATED", 6)]).await.state, "EVALUATED");
    let mut anew = version("assist-hall", ("H1", "02001"), "p1", ("ACCEPTED", 20));
    anew.data.record["applicant_name"] = "王建国".into();
    note_all(&desk, std::slice::from_ref(&anew)).await;
    look(&desk, &[]).await;
    let named = "SELECT request_no FROM service_request WHERE named = 1 AND record <> ''";
    assert!(desk.store.read(named, &[]).await.unwrap().is_empty());
    // As the router keeps it.
    let (mut tx, body) = (desk.store.begin().await.unwrap(), anew.to_bytes());
    let places = versions::latest::Packer::new(0).keep(&mut tx, &desk.keys, &[body.as_slice()]).await.unwrap();
    tx.commit().await.unwrap();
    let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) VALUES ($1, 20, '', '', $2, $3)";
    desk.store.write(sql, &[anew.object_id().into(), places[0].pack.into(), places[0].slot.into()]).await.unwrap();
    let own = crate::link::separate(&desk, "H1", "office", "asked anew").await.unwrap();
    assert_eq!(last_told(&desk, "dept-hrss", &own.id).await.data.record["applicant_name"], "王建国");
    assert_eq!(desk.store.read(named, &[]).await.unwrap().len(), 1, "the next department needs it too");
}
