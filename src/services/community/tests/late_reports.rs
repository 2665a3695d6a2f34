//! Tests in which one platform's history arrives after newer updates from another platform.

use super::{
    at, dispatched,
    state_changes::{last_notification, report, store_all, version},
    test_services,
};
use crate::{list, matter::Matter};

/// Processes a community platform's request, then a service hall's older statuses in batches of `batch`. Returns the matters of
/// both.
async fn read_late(first: &[(&str, u8)], late: &[(&str, u8)], batch: usize) -> (Matter, Matter) {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let mut matter = report(&services, first).await;
    for statuses in late.chunks(batch) {
        let events: Vec<_> = statuses.iter().map(|&status| version("assist-hall", ("H1", "02001"), "p1", status)).collect();
        store_all(&services, &events).await;
        matter = report(&services, &[]).await;
    }
    let other = list::find_matter(&services.store, "H1").await.unwrap();
    (matter, other)
}

/// A service hall's old rejection must not end the citizen's newer application.
#[tokio::test]
async fn an_old_decision_read_late_does_not_end_a_new_request() {
    let steps = [("ACCEPTED", 3), ("REJECTED", 5), ("EVALUATED", 22), ("EVALUATED", 23)];
    for (first, late, batch, expected) in [
        (vec![("ACCEPTED", 20)], &steps[1..2], 1, ("DISPATCHED", "REJECTED")),
        (vec![("ACCEPTED", 20)], &steps[..], 1, ("DISPATCHED", "EVALUATED")),
        // The old acceptance does not start its deadline either.
        (vec![("SUBMITTED", 20)], &steps[..], 4, ("SUBMITTED", "EVALUATED")),
        (vec![("ACCEPTED", 20), ("COMPLETED", 21)], &steps[1..2], 1, ("COMPLETED", "REJECTED")),
    ] {
        let (new, old) = read_late(&first, late, batch).await;
        assert_eq!((new.state.as_str(), old.state.as_str()), expected, "{first:?} {late:?}");
    }
}

/// A request's first reported status may be later than the day on which it was made.
#[tokio::test]
async fn requests_closed_on_different_days_form_one_matter() {
    let (one, other) = read_late(&[("COMPLETED", 6)], &[("COMPLETED", 5)], 1).await;
    assert_eq!(one.id, other.id);
}

/// An officer can give `SYSTEM/NUMBER` if two platforms use the same number.
#[tokio::test]
async fn finds_an_ambiguous_number_by_its_system() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3)]).await;
    let of_hall = |number: &str, person: &str| version("assist-hall", (number, "02001"), person, ("ACCEPTED", 4));
    let of_community = version("community-platform", ("SQ2", "02001"), "p3", ("ACCEPTED", 3));
    store_all(&services, &[of_hall("SQ1", "p2"), of_hall("SQ2", "p3"), of_community]).await;
    crate::worker::process_requests(&services).await.unwrap();
    assert_eq!(
        list::find_matter_for_officer(&services.store, "SQ1").await.unwrap_err().expected.unwrap_or_default(),
        "SYSTEM/NUMBER"
    );
    for (name, person) in [("community-platform/SQ1", "p1"), ("assist-hall/SQ1", "p2"), ("SQ2", "p3")] {
        assert_eq!(list::find_matter_for_officer(&services.store, name).await.unwrap().person, person, "{name}");
        assert!(list::find_matter(&services.store, name).await.is_err(), "a partner must not find a matter by {name}");
    }
}

/// After a split or merge, the notification must not carry the old person key.
#[tokio::test]
async fn a_department_gets_the_applicants_current_person_key() {
    let merge = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('p1', 'p2', '', '', 0)";
    for change in ["UPDATE service_request SET person = 'p2'", merge] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        report(&services, &[("ACCEPTED", 3)]).await;
        for sql in [change, "UPDATE service_request SET news = 1"] {
            services.store.write(sql, &[]).await.unwrap();
        }
        let matter = report(&services, &[]).await;
        assert_eq!(last_notification(&services, "dept-hrss", &matter.id).await.data.record["applicant_key"], "p2", "{change}");
    }
}

/// The department is notified even if the person key is unchanged.
#[tokio::test]
async fn notifies_the_department_of_a_late_or_corrected_name() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3)]).await;
    for (day, name, count) in [(4, "王建围", 2), (5, "王建围", 2), (6, "王建国", 3)] {
        let mut named = version("community-platform", ("SQ1", "02001"), "p1", ("DISPATCHED", day));
        named.data.record["applicant_name"] = name.into();
        store_all(&services, &[named]).await;
        let matter = report(&services, &[]).await;
        assert_eq!(last_notification(&services, "dept-hrss", &matter.id).await.data.record["applicant_name"], name);
        let notifications =
            services.store.read("SELECT COUNT(*) FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(notifications[0].int(0), count, "{day}");
    }
}

/// The platform and the department may report the same suspension, or a suspension before the acceptance.
#[test]
fn suspended_days_count_once_and_only_after_acceptance() {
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
    let mut late = Matter::new("sm_1".to_owned(), "SQ1", "02004", "220105004001", "p1", at(3, 9));
    late.enter("follow", "ACCEPTED", "platform-community", at(20, 9), String::new());
    let due_on = late.due_on.clone();
    late.enter("suspend", "SUSPENDED", "dept-hrss", at(4, 9), String::new());
    late.enter("resume", "PROCESSING", "dept-hrss", at(14, 9), String::new());
    assert_eq!(late.due_on, due_on);
}

/// The applicant data is erased with the old matter, so it must be restored for the new matter's department.
#[tokio::test]
async fn separating_from_an_evaluated_matter_restores_the_applicant() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3)]).await;
    store_all(&services, &[version("assist-hall", ("H1", "02001"), "p1", ("ACCEPTED", 4))]).await;
    report(&services, &[]).await;
    assert_eq!(report(&services, &[("COMPLETED", 5), ("EVALUATED", 6)]).await.state, "EVALUATED");
    let mut resubmitted = version("assist-hall", ("H1", "02001"), "p1", ("ACCEPTED", 20));
    resubmitted.data.record["applicant_name"] = "王建国".into();
    store_all(&services, std::slice::from_ref(&resubmitted)).await;
    report(&services, &[]).await;
    let named = "SELECT request_no FROM service_request WHERE named = 1 AND record <> ''";
    assert!(services.store.read(named, &[]).await.unwrap().is_empty());
    // Store the latest version as the router does.
    let (mut tx, body) = (services.store.begin().await.unwrap(), resubmitted.to_bytes());
    let locations = versions::latest::Packer::new(0).write_packs(&mut tx, &services.keys, &[body.as_slice()]).await.unwrap();
    tx.commit().await.unwrap();
    let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) VALUES ($1, 20, '', '', $2, $3)";
    services
        .store
        .write(sql, &[resubmitted.object_id().into(), locations[0].pack.into(), locations[0].slot.into()])
        .await
        .unwrap();
    let own = crate::link::separate(&services, "H1", "office", "asked anew").await.unwrap();
    assert_eq!(last_notification(&services, "dept-hrss", &own.id).await.data.record["applicant_name"], "王建国");
    assert_eq!(services.store.read(named, &[]).await.unwrap().len(), 1, "the next department needs it too");
}
