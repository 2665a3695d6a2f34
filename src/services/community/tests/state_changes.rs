//! Tests that a matter's outcome does not depend on when updates are processed or on who reports first.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::json;

use super::{apply_statuses, at, dispatched, hrss, keys, step_input, test_services};
use crate::{
    CommunityServices, actions::act, link, list, matter::Matter, outbox, projection, repository::requests, state_sync,
    unit_of_work::UnitOfWork, worker,
};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    clock,
    event::Event,
};

/// Stores statuses of one request, each on a day of July, then processes the changes.
pub(super) async fn report(services: &CommunityServices, statuses: &[(&str, u8)]) -> Matter {
    report_for(services, ("SQ1", "02001"), statuses).await
}

/// Like `report`, for any request of the citizen `p1`, given by number and item.
pub(super) async fn report_for(services: &CommunityServices, (number, item): (&str, &str), statuses: &[(&str, u8)]) -> Matter {
    for &status in statuses {
        store_one(services, &version("community-platform", (number, item), "p1", status)).await;
    }
    worker::process_requests(services).await.unwrap();
    list::find_matter(&services.store, number).await.unwrap()
}

/// Builds a version of a request with a status (or `deleted`) on a day of July. The score varies by day.
pub(super) fn version(system: &str, (number, item): (&str, &str), person: &str, (status, day): (&str, u8)) -> Event {
    let time = clock::rfc3339_of(at(day, 9));
    let record = json!({ "request_no": number, "item_code": item, "division_code": "220171001001", "status": status,
        "applicant_key": person, "accepted_at": (status == "ACCEPTED").then_some(&time),
        "completed_at": matches!(status, "COMPLETED" | "EVALUATED").then_some(&time),
        "score": (status == "EVALUATED").then_some(1 + day % 3) });
    let event = Event::new(system, format!("{number}/{day}").into(), "service-request", record);
    let kind = if status == "deleted" { "service-request.delete" } else { "service-request.upsert" }.to_owned();
    Event { kind, subject: number.to_owned(), time, sequence: day.into(), ..event }
}

async fn store_one(services: &CommunityServices, event: &Event) {
    store_all(services, std::slice::from_ref(event)).await;
}

pub(super) async fn store_all(services: &CommunityServices, events: &[Event]) {
    let mut tx = services.store.begin().await.unwrap();
    projection::store_events(&mut tx, &services.keys, events.iter()).await.unwrap();
    tx.commit().await.unwrap();
}

const AID: (&str, &str) = ("SQ1", "01008");

/// Stores statuses of temporary assistance cases and processes them in batches of `batch`. Each entry has the application day,
/// the status (or `deleted` or `another's`) and the day of the update.
async fn follow_cases(services: &CommunityServices, updates: &[(u8, &str, u8)], batch: usize) {
    for updates in updates.chunks(batch) {
        let mut events = Vec::new();
        for &(applied, status, day) in updates {
            let record = json!({ "case_no": format!("C{applied}"), "apply_date": format!("2017-07-{applied:02}"),
                "status": status, "applicant_key": if status == "another's" { "p2" } else { "p1" } });
            let event = Event::new("temp-aid", format!("C{applied}/{day}").into(), "assistance-case", record);
            let kind = if status == "deleted" { "assistance-case.delete" } else { "assistance-case.upsert" }.to_owned();
            let (subject, time) = (format!("C{applied}"), clock::rfc3339_of(at(day, 9)));
            events.push(Event { kind, subject, time, sequence: day.into(), ..event });
        }
        store_all(services, &events).await;
        worker::process_cases(services).await.unwrap();
    }
}

/// Otherwise the deadline would stay paused forever, and the citizen could not withdraw.
#[tokio::test]
async fn a_removed_case_no_longer_controls_its_matter() {
    for (updates, expected) in [
        (vec![(3, "SURVEYING", 4), (3, "deleted", 6)], ("PROCESSING", "2017-07-19", "WITHDRAWN")),
        (vec![(3, "SUBMITTED", 4), (3, "another's", 6)], ("PROCESSING", "2017-07-17", "WITHDRAWN")),
        (vec![(3, "SUBMITTED", 4), (4, "SUBMITTED", 5), (3, "deleted", 6)], ("PROCESSING", "2017-07-17", "PROCESSING")),
        (vec![(3, "APPROVED", 4), (3, "deleted", 6)], ("COMPLETED", "2017-07-17", "COMPLETED")),
    ] {
        for batch in [1, 3] {
            let dir = tempfile::tempdir().unwrap();
            let services = test_services(dir.path()).await;
            report_for(&services, AID, &[("ACCEPTED", 3)]).await;
            follow_cases(&services, &updates, batch).await;
            let (matter, withdrawn) =
                (report_for(&services, AID, &[]).await, report_for(&services, AID, &[("WITHDRAWN", 7)]).await);
            assert_eq!(
                (matter.state.as_str(), matter.due_on.as_str(), withdrawn.state.as_str()),
                expected,
                "{updates:?} {batch}"
            );
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report_for(&services, AID, &[("ACCEPTED", 3)]).await;
    follow_cases(&services, &[(3, "SUBMITTED", 4)], 1).await;
    report_for(&services, AID, &[("WITHDRAWN", 5)]).await;
    follow_cases(&services, &[(3, "deleted", 6)], 1).await;
    assert_eq!(report_for(&services, AID, &[]).await.state, "WITHDRAWN", "the citizen withdrew first");
}

/// The matter is completed on the day of the approval, not of the later change.
#[tokio::test]
async fn an_approval_counts_even_if_the_case_changes_before_processing() {
    for later in ["another's", "COUNTY_REVIEW", "APPROVED"] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        report_for(&services, AID, &[("ACCEPTED", 3)]).await;
        follow_cases(&services, &[(3, "APPROVED", 4), (3, later, 28)], 2).await;
        let matter = report_for(&services, AID, &[]).await;
        assert_eq!((matter.state.as_str(), matter.ended_at), ("COMPLETED", at(4, 9)), "{later}");
    }
}

fn aid_case(status: &str, day: u8) -> state_sync::Case {
    state_sync::Case {
        system: "temp-aid".to_owned(),
        dataset: "assistance-case".to_owned(),
        case_no: "C3".to_owned(),
        status: status.to_owned(),
        reported_at: at(day, 9),
        status_log: String::new(),
    }
}

/// Otherwise the platform could end a matter whose case is still open.
#[test]
fn a_case_takes_over_even_if_the_platform_reported_first() {
    let mut matter = dispatched("01008");
    matter.worker = "platform".to_owned();
    matter.enter("follow", "PROCESSING", "platform-community", at(4, 9), String::new());
    state_sync::apply_case(&keys(), &mut matter, &aid_case("TOWN_REVIEW", 5));
    assert_eq!((matter.state.as_str(), matter.is_begun()), ("PROCESSING", true));
}

/// The case is missing from one export. The days from the 4th to the 6th must not extend the deadline twice.
#[test]
fn the_suspension_of_a_reappearing_case_counts_once() {
    let (keys, mut matter) = (keys(), dispatched("01008"));
    for (status, day) in [("SURVEYING", 4), ("GONE", 6), ("SURVEYING", 4), ("TOWN_REVIEW", 7)] {
        let case = aid_case(status, day);
        state_sync::apply_case(&keys, &mut matter, &case);
        if status == "GONE" {
            state_sync::detach_last_case(&mut matter, &case);
        }
    }
    assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("PROCESSING", "2017-07-20"));
}

/// Otherwise the department would become overdue on a matter that it never received.
#[tokio::test]
async fn dispatches_a_matter_whose_acceptance_was_superseded() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    let matter = report(&services, &[("SUSPENDED", 5)]).await;
    assert_eq!((matter.state.as_str(), matter.partner.as_str()), ("SUSPENDED", "dept-hrss"));
    let notifications = services.store.read("SELECT id FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
    assert_eq!(notifications.len(), 1);
}

/// Otherwise it would stay with an office whose agreement does not cover it and that cannot return it.
#[tokio::test]
async fn a_corrected_division_moves_a_matter_begun_only_on_the_platform() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    for (division, partner) in [("230102001001", ""), ("220202001001", "dept-hrss")] {
        services.store.write("UPDATE service_request SET division = $1, news = 1", &[division.into()]).await.unwrap();
        assert_eq!(report(&services, &[]).await.partner, partner);
    }
}

/// A department may report its steps at night, after the citizen has already given a score.
#[tokio::test]
async fn keeps_a_score_reported_before_the_completion() {
    for (ended, expected) in [(at(5, 9), ("EVALUATED", 1)), (at(7, 9), ("COMPLETED", 0)), (0, ("EVALUATED", 1))] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        let id = report(&services, &[("ACCEPTED", 3)]).await.id;
        act(&services, &id, &hrss(), &step_input("take", at(4, 9))).await.unwrap();
        assert_eq!(report(&services, &[("EVALUATED", 6)]).await.state, "PROCESSING");
        act(&services, &id, &hrss(), &step_input("complete", ended)).await.unwrap();
        let matter = report(&services, &[]).await;
        assert_eq!((matter.state.as_str(), matter.score), expected, "{ended}");
        assert!(requests::changed_ids(&services.store).await.unwrap().is_empty(), "the request is reprocessed only once");
    }
}

/// Returns the latest notification about a matter for a partner.
pub(super) async fn last_notification(services: &CommunityServices, partner: &str, matter: &str) -> Event {
    let sql = "SELECT id, body FROM service_telling WHERE partner = $1 AND matter = $2 ORDER BY id DESC";
    let rows = services.store.read(sql, &[partner.into(), matter.into()]).await.unwrap();
    let body = db::sealed::open(&services.keys, rows[0].str(1)).unwrap();
    outbox::event(rows[0].str(0), &serde_json::from_slice(&body).unwrap())
}

/// The schema does not allow an empty `dept`.
#[tokio::test]
async fn an_unassigned_matter_is_published_with_its_last_department() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let id = report(&services, &[("ACCEPTED", 3), ("DISPATCHED", 4)]).await.id;
    assert_eq!(act(&services, &id, &hrss(), &step_input("wrong_dept", 0)).await.unwrap().matter.dept, "");
    let record = last_notification(&services, "platform-community", &id).await.data.record;
    assert_eq!((&record["status"], &record["dept"]), (&json!("ACCEPTED"), &json!("02")));
}

/// It must not inherit the withdrawn matter's deadline, and partners must be notified when a deadline restarts.
#[tokio::test]
async fn a_resubmitted_request_gets_a_new_matter_and_deadline() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let old = report(&services, &[("ACCEPTED", 3)]).await.id;
    assert_eq!(report(&services, &[("WITHDRAWN", 4), ("SUBMITTED", 17), ("DISPATCHED", 18)]).await.due_on, "2017-07-25");
    assert_eq!(list::find_matter(&services.store, &old).await.unwrap().state, "WITHDRAWN");
    assert_eq!(last_notification(&services, "dept-hrss", &old).await.kind, "service-request.delete");
    let matter = report(&services, &[("SUPPLEMENT", 19), ("ACCEPTED", 24)]).await;
    assert_eq!(matter.due_on, "2017-07-31");
    for partner in ["dept-hrss", "platform-community"] {
        assert_eq!(
            last_notification(&services, partner, &matter.id).await.data.record["due_at"],
            matter.status()["due_at"],
            "{partner}"
        );
    }
}

/// A third version keeps the request flagged as changed, but the slower process must not replay the first two.
#[tokio::test]
async fn versions_handled_by_another_process_are_not_replayed() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let event = |status: (&str, u8)| version("community-platform", ("SQ1", "02001"), "p1", status);
    report(&services, &[("ACCEPTED", 3)]).await;
    store_all(&services, &[("COMPLETED", 4), ("ACCEPTED", 5)].map(event)).await;
    let ids = requests::changed_ids(&services.store).await.unwrap();
    let read = requests::load_changed(&services.store, &ids).await.unwrap();
    report(&services, &[]).await;
    store_one(&services, &event(("PROCESSING", 6))).await;
    let mut work = UnitOfWork::load_for_requests(&services, read).await.unwrap();
    link::link_versions(&mut work, &ids);
    std::assert_matches!(work.save().await, Err(db::Error::Conflict(_)));
    assert_eq!(report(&services, &[]).await.state, "PROCESSING");
}

/// After an outage, many versions of a request are processed together.
#[tokio::test]
async fn batched_versions_give_the_same_result_as_single_versions() {
    const MAX_VERSIONS: usize = 6;
    let mut states = model::cases::machines()["service"].states();
    states.push("deleted");
    let mut random = StdRng::seed_from_u64(2017);
    let mut histories: Vec<Vec<(&str, u8)>> = Vec::new();
    // The versions stored before each pass. `A` gets one version per pass. `B` gets some before the first pass and the rest
    // before the last.
    let mut passes: Vec<Vec<Event>> = vec![Vec::new(); MAX_VERSIONS];
    for no in 0..100 {
        let (mut history, mut day, early) = (Vec::new(), 2_u8, random.random_range(0..3_usize));
        for index in 0..random.random_range(3..=MAX_VERSIONS) {
            day += random.random_range(1..=3_u8);
            // The first version cannot be a deletion.
            let status = (states[random.random_range(0..states.len() - usize::from(index == 0))], day);
            for (name, pass) in [("A", index), ("B", if index < early { 0 } else { MAX_VERSIONS - 1 })] {
                passes[pass].push(version("community-platform", (&format!("{name}{no}"), "02001"), "", status));
            }
            history.push(status);
        }
        histories.push(history);
    }
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    for events in &passes {
        store_all(&services, events).await;
        while worker::process_requests(&services).await.unwrap() > 0 {}
    }
    let outcome = async |number: String| {
        let one = list::find_matter(&services.store, &number).await.unwrap();
        // A matter that has already ended is not dispatched to a department.
        let partner = one.is_open().then_some(one.partner);
        (one.state, partner, one.due_on, [one.accepted_at, one.suspended_at, one.escalated_at, one.ended_at, one.score])
    };
    for (no, history) in histories.iter().enumerate() {
        assert_eq!(outcome(format!("A{no}")).await, outcome(format!("B{no}")).await, "{history:?}");
    }
}

/// One platform's acceptance must not cut the other platform's suspension short.
#[tokio::test]
async fn interleaves_the_versions_of_two_platforms_by_time() {
    for (status, last) in [("ACCEPTED", "PROCESSING"), ("SUSPENDED", "WITHDRAWN")] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        let hall = |update: (&str, u8)| version("assist-hall", ("H1", "02001"), "p1", update);
        store_all(&services, &[("ACCEPTED", 2), ("SUSPENDED", 4)].map(hall)).await;
        let id = report(&services, &[("ACCEPTED", 3)]).await.id;
        store_all(&services, &[("PROCESSING", 11), (last, 12)].map(hall)).await;
        let matter = report(&services, &[(status, 5), ("PROCESSING", 11), (last, 13)]).await;
        assert_eq!((matter.id, matter.state.as_str(), matter.due_on.as_str()), (id, last, "2017-07-14"), "{status}");
    }
}

/// Otherwise a citizen would be notified of the other case's decision and number.
#[tokio::test]
async fn a_second_case_does_not_decide_the_first_matter() {
    for (applies_twice, updates, batch, expected) in [
        (true, [(3, "SUBMITTED", 4), (5, "REJECTED", 6), (3, "APPROVED", 7)], 1, "COMPLETED"),
        (true, [(3, "SUBMITTED", 4), (5, "APPROVED", 6), (3, "REJECTED", 7)], 1, "REJECTED"),
        // The citizen is rejected and applies again at the counter. One poll returns both cases.
        (false, [(3, "REJECTED", 4), (5, "SUBMITTED", 5), (5, "APPROVED", 7)], 2, "REJECTED"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        report_for(&services, AID, &[("ACCEPTED", 3)]).await;
        if applies_twice {
            report_for(&services, ("SQ2", "01008"), &[("ACCEPTED", 5)]).await;
        }
        follow_cases(&services, &updates, batch).await;
        let matter = report_for(&services, AID, &[]).await;
        let result = outbox::result(&services.keys, &matter).unwrap().unwrap();
        assert_eq!((matter.state.as_str(), result["document_no"].as_str()), (expected, Some("C3")), "{updates:?}");
    }
}

/// The accepted application must reach the department, and the withdrawn application must end.
#[tokio::test]
async fn moving_a_request_updates_the_state_of_both_matters() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let hand_over =
        async |number: &str, into: &str| Box::pin(link::move_request(&services, number, into, "li", "the same")).await.unwrap();
    report(&services, &[("ACCEPTED", 3)]).await;
    let second = report_for(&services, ("SQ2", "02001"), &[("SUBMITTED", 4)]).await;
    let second = hand_over("SQ1", &second.id).await;
    assert_eq!(
        (second.state.as_str(), second.partner.as_str(), second.due_on.as_str()),
        ("DISPATCHED", "dept-hrss", "2017-07-10")
    );
    assert_eq!(report_for(&services, ("SQ2", "02001"), &[("WITHDRAWN", 5)]).await.state, "DISPATCHED");
    let third = report_for(&services, ("SQ3", "02001"), &[("ACCEPTED", 6)]).await;
    hand_over("SQ1", &third.id).await;
    assert_eq!(list::find_matter(&services.store, "SQ2").await.unwrap().state, "WITHDRAWN");
}

/// Platforms would skip a step that has the sequence and delivery ID of a step lost in the restore.
#[tokio::test]
async fn notifications_after_a_restore_get_new_ids_and_sequences() {
    let mut notifications: Vec<Event> = Vec::new();
    for is_restored in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        if is_restored {
            db::restored::begin_restore(&services.store).await.unwrap().0.commit().await.unwrap();
        }
        let id = report(&services, &[("ACCEPTED", 3)]).await.id;
        notifications.push(last_notification(&services, "platform-community", &id).await);
    }
    assert!(notifications[1].sequence > notifications[0].sequence + 1_000_000);
    assert_ne!(notifications[1].occurrence, notifications[0].occurrence);
}

/// Stores and processes a case of the citizen `p1` that was applied for on a day of July.
pub(super) async fn report_case(services: &CommunityServices, (system, category, applied, status): (&str, &str, u8, &str)) {
    let number = format!("C{applied}");
    let record = json!({ "case_no": number, "category": category, "apply_date": format!("2017-07-{applied:02}"),
        "status": status, "applicant_key": "p1" });
    let event = Event::new(system, format!("{system}/{number}").into(), "assistance-case", record);
    store_one(services, &Event { subject: number, time: clock::rfc3339_of(at(6, 9)), ..event }).await;
    worker::process_cases(services).await.unwrap();
}

/// A successor system's approval must match, and temporary aid must not approve a dibao application.
#[tokio::test]
async fn a_case_matches_the_item_of_its_kind_from_any_system() {
    for (item, system, category, expected) in [
        ("01001", "new-aid", "UD", "COMPLETED"),
        ("01009", "new-aid", "TA", "COMPLETED"),
        ("01001", "urban-dibao", "TA", "DISPATCHED"),
        ("01002", "new-aid", "UD", "DISPATCHED"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        report_for(&services, ("SQ1", item), &[("ACCEPTED", 3)]).await;
        report_case(&services, (system, category, 3, "APPROVED")).await;
        assert_eq!(report_for(&services, ("SQ1", item), &[]).await.state, expected, "{item} {system} {category}");
    }
}

#[tokio::test]
async fn a_second_case_from_two_systems_does_not_decide_the_first_matter() {
    let dir = tempfile::tempdir().unwrap();
    let (services, second) = (test_services(dir.path()).await, ("SQ2", "01008"));
    report_for(&services, AID, &[("ACCEPTED", 3)]).await;
    report_for(&services, second, &[("ACCEPTED", 5)]).await;
    for case in [("temp-aid", "TA", 3, "SUBMITTED"), ("temp-aid", "TA", 5, "SUBMITTED"), ("new-aid", "TA", 5, "REJECTED")] {
        report_case(&services, case).await;
    }
    assert_eq!(report_for(&services, AID, &[]).await.state, "PROCESSING");
    assert_eq!(report_for(&services, second, &[]).await.state, "REJECTED");
}

/// Dispatch must not wait for the platform's next update.
#[tokio::test]
async fn dispatches_a_matter_in_progress_once_the_partner_file_exists() {
    for status in ["PROCESSING", "SUSPENDED"] {
        let dir = tempfile::tempdir().unwrap();
        let (services, folder) = (test_services(dir.path()).await, dir.path().join("partners"));
        std::fs::remove_file(folder.join("dept-hrss.toml")).unwrap();
        let without = CommunityServices {
            agreements: Agreements::load(&folder, &AgreementKeys::new([7; 32])).unwrap().into(),
            ..services.clone()
        };
        assert_eq!(report(&without, &[("ACCEPTED", 3), (status, 4)]).await.partner, "");
        assert_eq!(
            worker::apply_deadlines(&services, at(5, 9)).await.unwrap(),
            0,
            "the deadline check must not load every matter in progress"
        );
        let case = "INSERT INTO service_case (object_id, matter, system, dataset, case_no, status, said_at, sequence, news) \
                    SELECT 'c', id, '', '', '', 'TOWN_REVIEW', 0, 0, 0 FROM service_matter";
        services.store.write(case, &[]).await.unwrap();
        assert_eq!(
            worker::dispatch_in_progress(&services, &mut None).await.unwrap(),
            0,
            "the department already has a case for it"
        );
        services.store.write("UPDATE service_case SET status = 'GONE'", &[]).await.unwrap();
        let mut last_run = None;
        for services in [&without, &services] {
            assert_eq!(worker::dispatch_in_progress(services, &mut last_run).await.unwrap(), 0, "once a day");
        }
        last_run = last_run.and_then(time::Date::previous_day);
        for changed in [1, 0] {
            assert_eq!(worker::dispatch_in_progress(&services, &mut last_run).await.unwrap(), changed, "{status}");
        }
        let matter = list::find_matter(&services.store, "SQ1").await.unwrap();
        assert_eq!((matter.state.as_str(), matter.partner.as_str()), (status, "dept-hrss"));
    }
}

/// Otherwise the matters of the correct and the mistyped number would merge, and one citizen's application would be lost.
#[tokio::test]
async fn a_corrected_origin_number_leaves_the_wrong_matter() {
    for first in [[("H1", ""), ("H2", ""), ("SQ1", "H2")], [("SQ1", "H2"), ("H2", ""), ("H1", "")]] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        for (day, (number, origin)) in (3..7_u8).zip(first.into_iter().chain([("SQ1", "H1")])) {
            let record = json!({ "request_no": number, "item_code": "02001", "division_code": "220171001001", "status": "ACCEPTED",
                "applicant_key": number, "origin_no": origin });
            let event = Event::new("community-platform", format!("{number}/{day}").into(), "service-request", record);
            let time = clock::rfc3339_of(at(day, 9));
            store_one(&services, &Event { subject: number.to_owned(), time, sequence: day.into(), ..event }).await;
            report_for(&services, (number, "02001"), &[]).await;
        }
        let of = async |number: &str| list::find_matter(&services.store, number).await.unwrap();
        let (own, right, wrong) = (of("SQ1").await, of("H1").await, of("H2").await);
        assert_eq!(own.id, right.id, "{first:?}");
        assert_ne!(own.id, wrong.id, "{first:?}");
        assert_eq!([own.partner, wrong.partner], ["dept-hrss"; 2], "{first:?}");
    }
}

/// A clerk may have selected the wrong state. The matter must not stay completed with no department working on it.
#[tokio::test]
async fn a_reverted_completion_is_dispatched_to_the_department() {
    for (statuses, state, notifications) in [
        (vec![("COMPLETED", 3), ("ACCEPTED", 4)], "DISPATCHED", 1),
        (vec![("ACCEPTED", 3), ("COMPLETED", 4), ("PROCESSING", 5)], "PROCESSING", 3),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let services = test_services(dir.path()).await;
        for status in statuses.chunks(1) {
            report(&services, status).await;
        }
        let matter = report(&services, &[]).await;
        assert_eq!((matter.state.as_str(), matter.due_on.as_str(), matter.ended_at, matter.score), (state, "2017-07-10", 0, 0));
        let rows = services.store.read("SELECT id FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(rows.len(), notifications, "{statuses:?}");
        // A completion by the department is final.
        act(&services, &matter.id, &hrss(), &step_input(if notifications == 1 { "take" } else { "progress" }, at(6, 9)))
            .await
            .unwrap();
        act(&services, &matter.id, &hrss(), &step_input("complete", at(6, 10))).await.unwrap();
        assert_eq!(report(&services, &[("PROCESSING", 7)]).await.state, "COMPLETED");
    }
}

/// Rework must not erase the citizen's score or make a timely office overdue. An echo of the dispatch must not undo the work.
#[test]
fn a_completion_is_final_once_scored_or_past_the_deadline() {
    for (statuses, expected) in [
        (vec![("COMPLETED", 4), ("EVALUATED", 5), ("PROCESSING", 6)], ("EVALUATED", 3, at(4, 9))),
        (vec![("COMPLETED", 4), ("PROCESSING", 11)], ("COMPLETED", 0, at(4, 9))),
        (vec![("COMPLETED", 4), ("DISPATCHED", 5)], ("COMPLETED", 0, at(4, 9))),
        (vec![("COMPLETED", 4), ("PROCESSING", 10)], ("PROCESSING", 0, 0)),
    ] {
        let mut matter = dispatched("02001");
        apply_statuses(&mut matter, &statuses);
        assert_eq!((matter.state.as_str(), matter.score, matter.ended_at), expected, "{statuses:?}");
    }
}

/// After a long outage, the worker must catch up on all person merges since then.
#[tokio::test]
async fn finds_the_last_run_time_at_startup() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    report(&services, &[("ACCEPTED", 3)]).await;
    services.store.write("UPDATE service_telling SET state = 'sent', at = $1", &[at(3, 9).into()]).await.unwrap();
    assert_eq!(worker::last_ran(&services.store).await.unwrap(), at(3, 9));
}
