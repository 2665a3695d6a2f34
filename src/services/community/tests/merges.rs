//! Tests that an accepted, undecided request always has a matter at its department, however matters are merged.

use super::{
    at,
    state_changes::{last_notification, report_case, store_all, version},
    step_input, test_services,
};
use crate::{
    CommunityServices,
    actions::{MatterActor, act},
    list,
    matter::Matter,
    worker,
};
use model::event::Event;

fn hall(status: (&str, u8)) -> Event {
    version("assist-hall", ("H1", "02001"), "p1", status)
}

fn community(status: (&str, u8)) -> Event {
    version("community-platform", ("SQ1", "02001"), "p1", status)
}

/// Processes the events in batches of `batch`, and returns the matter of the request `number`.
async fn read(services: &CommunityServices, events: &[Event], batch: usize, number: &str) -> Matter {
    for events in events.chunks(batch) {
        store_all(services, events).await;
        worker::process_requests(services).await.unwrap();
    }
    list::find_matter(&services.store, number).await.unwrap()
}

/// The accepted matter survives. If both are accepted, the older survives with its extended deadline.
#[tokio::test]
async fn a_person_merge_and_its_undo_keep_the_departments_matter() {
    for (first, expected) in [
        (vec![("SUBMITTED", 3)], ("SQ1", "DISPATCHED", "2017-07-11")),
        (vec![("SUBMITTED", 3), ("ACCEPTED", 5), ("SUSPENDED", 6), ("PROCESSING", 20)], ("H1", "PROCESSING", "2017-07-26")),
    ] {
        for (old, new) in [("p1", "p2"), ("p2", "p1")] {
            let dir = tempfile::tempdir().unwrap();
            let services = test_services(dir.path()).await;
            let namesake = version("community-platform", ("SQ1", "02001"), "p2", ("ACCEPTED", 4));
            let events: Vec<Event> = first.iter().copied().map(hall).chain([namesake]).collect();
            read(&services, &events, 1, "H1").await;
            let merge = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ($1, $2, '', '', 0)";
            services.store.write(merge, &[old.into(), new.into()]).await.unwrap();
            let flag_changed = "UPDATE service_request SET news = 1 WHERE person = $1";
            services.store.write(flag_changed, &[old.into()]).await.unwrap();
            worker::process_requests(&services).await.unwrap();
            let matter = list::find_matter(&services.store, "H1").await.unwrap();
            assert_eq!((matter.number.as_str(), matter.state.as_str(), matter.due_on.as_str()), expected, "{first:?} {old}");
            assert_eq!(list::find_matter(&services.store, "SQ1").await.unwrap().id, matter.id);
            assert_eq!(last_notification(&services, "dept-hrss", &matter.id).await.kind, "service-request.upsert");
            services.store.write("DELETE FROM person_redirect", &[]).await.unwrap();
            services.store.write(flag_changed, &[old.into()]).await.unwrap();
            worker::process_requests(&services).await.unwrap();
            for number in ["H1", "SQ1"] {
                let own = list::find_matter(&services.store, number).await.unwrap();
                assert_eq!(own.id == matter.id, number == matter.number, "{first:?} {old} {number}");
            }
        }
    }
}

/// The accepted request has no applicant, or an applicant without a case. Either request may name the other as its origin.
#[tokio::test]
async fn merged_matters_keep_the_acceptance_and_the_citizen_of_the_case() {
    for person in ["", "p2"] {
        let submitted = |status: (&str, u8)| version("assist-hall", ("H1", "01008"), "p1", status);
        let accepted = |status: (&str, u8)| version("community-platform", ("SQ1", "01008"), person, status);
        for (mut naming, origin) in [(accepted(("DISPATCHED", 5)), "H1"), (submitted(("SUBMITTED", 5)), "SQ1")] {
            naming.data.record["origin_no"] = origin.into();
            let events = [submitted(("SUBMITTED", 3)), accepted(("ACCEPTED", 4)), naming];
            for batch in [1, 3] {
                let dir = tempfile::tempdir().unwrap();
                let services = test_services(dir.path()).await;
                let matter = read(&services, &events, batch, "SQ1").await;
                assert_eq!((matter.partner.as_str(), matter.due_on.as_str()), ("dept-civil-affairs", "2017-07-18"));
                report_case(&services, ("temp-aid", "TA", 3, "APPROVED")).await;
                assert_eq!(
                    list::find_matter(&services.store, "SQ1").await.unwrap().state,
                    "COMPLETED",
                    "{person} {origin} {batch}"
                );
            }
        }
    }
}

/// The department must not get a deletion, and the accepting platform must not get `SUBMITTED`.
#[tokio::test]
async fn a_resubmission_does_not_remove_the_departments_matter() {
    for (resubmitted, batch) in [("SUBMITTED", 1), ("SUBMITTED", 3), ("SUBMITTED", 4), ("ACCEPTED", 1), ("ACCEPTED", 4)] {
        let events = [hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), community(("ACCEPTED", 20)), hall((resubmitted, 22))];
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        let matter = read(&services, &events, batch, "H1").await;
        assert_eq!((matter.number.as_str(), matter.due_on.as_str()), ("SQ1", "2017-07-27"), "{resubmitted} {batch}");
        for partner in ["dept-hrss", "platform-hall", "platform-community"] {
            assert_eq!(
                last_notification(&services, partner, &matter.id).await.data.record["status"],
                "DISPATCHED",
                "{partner} {batch}"
            );
        }
    }
}

/// A resubmitted request must not join a matter that was rejected before the resubmission.
#[tokio::test]
async fn a_decision_does_not_apply_to_a_later_resubmission() {
    for resubmitted in [vec![("SUBMITTED", 22), ("ACCEPTED", 24)], vec![("ACCEPTED", 24)]] {
        let mut events =
            vec![hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), community(("ACCEPTED", 6)), community(("REJECTED", 10))];
        events.extend(resubmitted.into_iter().map(hall));
        events.extend([community(("EVALUATED", 25)), hall(("DISPATCHED", 26))]);
        for batch in [1, 3, events.len()] {
            let dir = tempfile::tempdir().unwrap();
            let services = test_services(dir.path()).await;
            let matter = read(&services, &events, batch, "H1").await;
            assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("DISPATCHED", "2017-07-31"), "{batch}");
        }
    }
}

/// An export missed the request, or a clerk declined it by mistake. Its case still has the original application date.
#[tokio::test]
async fn a_returning_request_matches_the_case_of_its_original_date() {
    for (gone, applies_elsewhere) in [("deleted", false), ("NOT_ACCEPTED", false), ("deleted", true)] {
        let statuses = [("SUBMITTED", 3), (gone, 4), ("ACCEPTED", 6)];
        let mut events = Vec::from(statuses.map(|status| version("assist-hall", ("H1", "01008"), "p1", status)));
        if applies_elsewhere {
            events.insert(2, version("community-platform", ("SQ1", "01008"), "p1", ("ACCEPTED", 5)));
        }
        for batch in [1, events.len()] {
            let dir = tempfile::tempdir().unwrap();
            let services = test_services(dir.path()).await;
            read(&services, &events, batch, "H1").await;
            report_case(&services, ("temp-aid", "TA", 3, "APPROVED")).await;
            assert_eq!(
                list::find_matter(&services.store, "H1").await.unwrap().state,
                "COMPLETED",
                "{gone} {applies_elsewhere} {batch}"
            );
        }
    }
}

/// The third matter must have the opening date of the first.
#[tokio::test]
async fn a_request_that_returns_twice_keeps_its_original_date() {
    let statuses = [("SUBMITTED", 1), ("NOT_ACCEPTED", 2), ("SUBMITTED", 3), ("NOT_ACCEPTED", 4), ("ACCEPTED", 5)];
    let events = statuses.map(|status| version("assist-hall", ("H1", "01008"), "p1", status));
    for batch in [1, events.len()] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        assert_eq!(read(&services, &events, batch, "H1").await.opened_at, at(1, 9), "{batch}");
        report_case(&services, ("temp-aid", "TA", 1, "APPROVED")).await;
        assert_eq!(list::find_matter(&services.store, "H1").await.unwrap().state, "COMPLETED", "{batch}");
    }
}

#[tokio::test]
async fn a_withdrawal_does_not_merge_an_active_matter_into_its_origin() {
    let mut forwarded = community(("ACCEPTED", 6));
    forwarded.data.record["origin_no"] = "H1".into();
    let third = version("smart-community", ("DZ-7", "02001"), "p1", ("ACCEPTED", 7));
    let events = [hall(("ACCEPTED", 3)), hall(("WITHDRAWN", 5)), forwarded, third, community(("WITHDRAWN", 8))];
    for batch in [1, events.len()] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        let matter = read(&services, &events, batch, "DZ-7").await;
        assert_eq!((matter.state.as_str(), matter.partner.as_str()), ("DISPATCHED", "dept-hrss"), "{batch}");
    }
}

/// This requires that the platform reported the refusal too. Otherwise it may not have been notified yet, or an export may have
/// missed the request.
#[tokio::test]
async fn a_request_declined_by_officer_and_platform_can_be_resubmitted() {
    for (reported, expected) in [("NOT_ACCEPTED", "DISPATCHED"), ("SUBMITTED", "NOT_ACCEPTED"), ("deleted", "NOT_ACCEPTED")] {
        for batch in [1, 3] {
            let dir = tempfile::tempdir().unwrap();
            let services = test_services(dir.path()).await;
            let id = read(&services, &[hall(("SUBMITTED", 3))], 1, "H1").await.id;
            act(&services, &id, &MatterActor::Office("li".to_owned()), &step_input("refuse", at(4, 9))).await.unwrap();
            let events = [(reported, 5), ("SUBMITTED", 17), ("ACCEPTED", 18)].map(hall);
            assert_eq!(read(&services, &events, batch, "H1").await.state, expected, "{reported} {batch}");
        }
    }
}
