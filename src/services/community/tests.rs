mod late_reports;
mod merges;
mod missing_partners;
mod officers;
mod placeholders;
mod state_changes;

use std::path::Path;

use super::{
    CommunityServices, ILLEGAL_STEP, INVALID_TEXT, MATTER_ENDED, NO_DEPARTMENT, NO_MATTER, STALE_STEP,
    actions::{MatterActor, StepInput, allowed_steps, apply},
    deadlines, items, link,
    matter::{MAX_HISTORY_STEPS, Matter},
    partners, projection,
    repository::requests,
    request::{self, PlatformRequest},
    state_sync,
    unit_of_work::UnitOfWork,
};
use errors::Code;
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    cases, clock,
    event::{Event, Quality, cloud_event::QualityLevel},
};
use settings::keys::Keys;

/// Returns Unix milliseconds for a day and hour of July 2017, in China time.
fn at(day: u8, hour: u8) -> i64 {
    let day = time::Date::from_calendar_date(2017, time::Month::July, day).unwrap();
    clock::millis_of(day.with_hms(hour, 0, 0).unwrap().assume_offset(clock::CHINA))
}

fn keys() -> Keys {
    Keys::load_or_create(&tempfile::tempdir().unwrap().path().join("keys.toml"), settings::Suite::Aes).unwrap()
}

fn dispatched(item: &str) -> Matter {
    let mut matter = Matter::new("sm_1".to_owned(), "SQ1", item, "220105004001", "p1", at(3, 9));
    matter.enter("follow", "ACCEPTED", "platform-community", at(3, 9), String::new());
    matter.partner = "dept-hrss".to_owned();
    matter.enter("dispatch", "DISPATCHED", "hub", at(3, 9), String::new());
    matter
}

fn hrss() -> MatterActor {
    MatterActor::Department("dept-hrss".to_owned())
}

fn step_input(step: &str, at: i64) -> StepInput {
    StepInput {
        step: step.to_owned(),
        at,
        reason: "理由".to_owned(),
        decision: "同意".to_owned(),
        score: 4,
        ..StepInput::default()
    }
}

#[test]
fn all_145_items_map_to_a_department_partner() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/partners");
    let agreements = Agreements::load(&folder, &AgreementKeys::new([7; 32])).unwrap();
    assert_eq!((items::items().len(), items::departments().len()), (145, 11));
    let today = time::macros::date!(2018 - 01 - 02);
    for item in items::items() {
        let department = items::department(&item.dept).unwrap();
        let partner = partners::department(&agreements, &item.dept, "220105004001", today).unwrap();
        assert_eq!(partner.slug, format!("dept-{}", department.slug), "{}", item.code);
        assert_eq!(partner.codes, [item.dept.as_str()], "{}", item.code);
    }
    let of = |system: &str, number: &str| partners::platform(&agreements, system, number).map(|one| one.slug.clone());
    assert_eq!(of("smart-community", "DZ-1").as_deref(), Some("platform-dongzhan"));
    assert_eq!(of("smart-community", "CY-1").as_deref(), Some("platform-chuanying"));
    assert_eq!(of("internet-plus", "x").as_deref(), Some("internet-plus"));
    assert_eq!(of("smart-community", "XX-1"), None);
}

#[test]
fn every_case_status_maps_to_a_matter_state() {
    let machines = cases::machines();
    for state in machines["dibao"].states().into_iter().filter(|state| *state != "DRAFT") {
        let (to, _) = state_sync::map_case_status("assistance-case", state).unwrap_or_else(|| panic!("{state} has no row"));
        assert!(machines["service"].has(to), "{state}");
    }
    assert!(
        ["active", "suspended", "ended"].iter().all(|state| state_sync::map_case_status("welfare-entitlement", state).is_some())
    );
}

#[test]
fn accepts_allowed_steps_and_lists_them_on_rejection() {
    let (keys, mut matter) = (keys(), dispatched("02001"));
    let rejected = |matter: &mut Matter, actor: &MatterActor, input: &StepInput| {
        let before = matter.clone();
        let fault = apply(&keys, matter, actor, input).unwrap_err();
        assert_eq!(*matter, before, "a rejected step changes nothing");
        (fault.code, fault.expected.unwrap_or_default())
    };
    let (code, expected) = rejected(&mut matter, &hrss(), &step_input("complete", 0));
    assert_eq!((code, expected.as_str()), (ILLEGAL_STEP, "take, wrong_dept"));
    assert_eq!(rejected(&mut matter, &MatterActor::Department("dept-health".to_owned()), &step_input("take", 0)).0, NO_MATTER);
    for (step, hour, state) in [
        ("take", 10, "PROCESSING"),
        ("progress", 11, "PROCESSING"),
        ("suspend", 12, "SUSPENDED"),
        ("resume", 13, "PROCESSING"),
        ("complete", 14, "COMPLETED"),
    ] {
        assert!(apply(&keys, &mut matter, &hrss(), &step_input(step, at(4, hour))).unwrap(), "{step}");
        assert_eq!(matter.state, state);
        // Repeating a step changes nothing, even after later steps.
        let before = matter.clone();
        assert!(!apply(&keys, &mut matter, &hrss(), &step_input(step, at(4, hour))).unwrap(), "{step} twice");
        assert!(!apply(&keys, &mut matter, &hrss(), &step_input("take", at(4, 10))).unwrap(), "an earlier step is repeated");
        assert_eq!(matter, before);
    }
    assert_eq!(rejected(&mut matter, &hrss(), &step_input("reject", 0)).0, MATTER_ENDED);
    let citizen = MatterActor::Citizen("platform-community".to_owned());
    assert_eq!(allowed_steps(&matter, &citizen), ["evaluate"]);
    assert!(apply(&keys, &mut matter, &citizen, &step_input("evaluate", 0)).unwrap());
    assert_eq!((matter.state.as_str(), matter.score, matter.auto), ("EVALUATED", 4, 0));
    assert!(!apply(&keys, &mut matter, &hrss(), &step_input("complete", 0)).unwrap(), "the final step is repeated late");
}

#[test]
fn rejects_steps_with_invalid_text_or_time() {
    let (keys, mut matter) = (keys(), dispatched("02001"));
    apply(&keys, &mut matter, &hrss(), &step_input("take", at(4, 10))).unwrap();
    let mut code = |input: StepInput| -> Code { apply(&keys, &mut matter, &hrss(), &input).unwrap_err().code };
    assert_eq!(code(StepInput { reason: " ".to_owned(), ..step_input("suspend", 0) }), INVALID_TEXT);
    assert_eq!(code(StepInput { decision: "字".repeat(201), ..step_input("complete", 0) }), INVALID_TEXT);
    assert_eq!(code(StepInput { decision: "字".repeat(201), ..step_input("reject", 0) }), INVALID_TEXT);
    assert_eq!(code(StepInput { document_no: "字".repeat(61), ..step_input("complete", 0) }), INVALID_TEXT);
    assert_eq!(code(step_input("suspend", at(4, 9))), STALE_STEP);
    let mut matter = dispatched("02001");
    assert_eq!(
        apply(&keys, &mut matter, &hrss(), &step_input("take", at(1, 9))).unwrap_err().code,
        STALE_STEP,
        "the step predates the request"
    );
    let mut give_back =
        |dept: &str| apply(&keys, &mut matter, &hrss(), &StepInput { dept: dept.to_owned(), ..step_input("wrong_dept", 0) });
    assert_eq!(give_back("12").unwrap_err().code, NO_DEPARTMENT);
    assert!(give_back("health").unwrap());
    assert!(!give_back("health").unwrap(), "given back twice");
    assert_eq!(
        (matter.state.as_str(), matter.dept.as_str(), matter.returned.as_slice()),
        ("ACCEPTED", "03", &["02".to_owned()][..])
    );
    let redispatch = StepInput { dept: "02".to_owned(), ..step_input("dispatch", 0) };
    assert!(apply(&keys, &mut matter, &MatterActor::Office("office".to_owned()), &redispatch).unwrap());
    assert_eq!(matter.dept, "02");
}

#[test]
fn a_suspension_pauses_the_deadline() {
    let (keys, mut matter) = (keys(), dispatched("02001"));
    let promised = items::item("02001").unwrap().promised_workdays;
    let (yellow, last) = deadlines::warning_and_due_dates(time::macros::date!(2017 - 07 - 03), promised);
    assert_eq!((matter.yellow_on.clone(), matter.due_on.clone()), (clock::iso_date(yellow), clock::iso_date(last)));
    apply(&keys, &mut matter, &hrss(), &step_input("take", at(3, 10))).unwrap();
    apply(&keys, &mut matter, &hrss(), &step_input("suspend", at(3, 11))).unwrap();
    assert_eq!(matter.light(), deadlines::DeadlineStatus::Green, "a suspended matter is not overdue");
    apply(&keys, &mut matter, &hrss(), &step_input("resume", at(10, 9))).unwrap();
    assert_eq!(matter.due_on, clock::iso_date(model::china::workday::add_workdays(last, 5)));
    assert_eq!(matter.light(), deadlines::DeadlineStatus::Red);
}

fn request(status: &str, hour: u8) -> PlatformRequest {
    PlatformRequest {
        object_id: "a".to_owned(),
        status: status.to_owned(),
        reported_at: at(5, hour),
        score: 3,
        ..PlatformRequest::default()
    }
}

#[test]
fn platform_statuses_apply_until_the_department_reports() {
    let follow = |matter: &mut Matter, status: &str| {
        let one = request(status, 9);
        state_sync::apply_request_version(matter, &one, &[&one], "platform-community");
        matter.state.clone()
    };
    let mut matter = dispatched("02001");
    // An echo of an earlier state does not move the matter back.
    for (status, state) in
        [("ACCEPTED", "DISPATCHED"), ("PROCESSING", "PROCESSING"), ("DISPATCHED", "PROCESSING"), ("EVALUATED", "EVALUATED")]
    {
        assert_eq!(follow(&mut matter, status), state, "{status}");
    }
    assert_eq!(matter.score, 3);
    let mut matter = dispatched("02001");
    apply(&keys(), &mut matter, &hrss(), &step_input("take", at(4, 10))).unwrap();
    for status in ["SUSPENDED", "COMPLETED", "EVALUATED", "WITHDRAWN"] {
        assert_eq!(follow(&mut matter, status), "PROCESSING", "{status}");
    }
    // One platform declines and the other has accepted.
    let mut matter = Matter::new("sm_2".to_owned(), "SQ2", "02001", "220105004001", "p1", at(3, 9));
    let (refused, accepted) = (request("NOT_ACCEPTED", 9), request("ACCEPTED", 10));
    state_sync::apply_request_version(&mut matter, &refused, &[&refused, &accepted], "platform-hall");
    assert_eq!(matter.state, "SUBMITTED");
    state_sync::apply_request_version(&mut matter, &refused, &[&refused], "platform-hall");
    assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("NOT_ACCEPTED", ""));
}

/// Applies each platform status twice, dated on the given day of July.
fn apply_statuses(matter: &mut Matter, words: &[(&str, u8)]) {
    for &(status, day) in words {
        let words = request::status_log_entry(status, at(day, 9));
        let one = PlatformRequest { reported_at: at(day, 9), accepted_at: at(3, 9), status_log: words, ..request(status, 9) };
        for _ in 0..2 {
            state_sync::apply_request_version(matter, &one, &[&one], "platform-hall");
        }
    }
}

/// The state machine has no such transitions. Ignoring them would make the office overdue or leave the citizen rejected.
#[test]
fn applies_statuses_that_a_platform_reverses() {
    for (statuses, expected) in [
        (vec![("WITHDRAWN", 4)], ("WITHDRAWN", "2017-07-10", at(4, 9))),
        (vec![("PROCESSING", 4), ("NOT_ACCEPTED", 5)], ("NOT_ACCEPTED", "2017-07-10", at(5, 9))),
        (vec![("SUPPLEMENT", 4)], ("SUPPLEMENT", "", 0)),
        (vec![("SUPPLEMENT", 4), ("SUBMITTED", 14)], ("SUBMITTED", "", 0)),
        (vec![("SUPPLEMENT", 4), ("PROCESSING", 17)], ("PROCESSING", "2017-07-24", 0)),
        (vec![("SUPPLEMENT", 11)], ("DISPATCHED", "2017-07-10", 0)),
        (vec![("REJECTED", 4), ("COMPLETED", 6)], ("COMPLETED", "2017-07-10", at(6, 9))),
        (vec![("REJECTED", 4), ("COMPLETED", 6), ("EVALUATED", 7)], ("EVALUATED", "2017-07-10", at(6, 9))),
    ] {
        let mut matter = dispatched("02001");
        apply_statuses(&mut matter, &statuses);
        assert_eq!((matter.state.as_str(), matter.due_on.as_str(), matter.ended_at), expected, "{statuses:?}");
    }
    let mut matter = dispatched("02001");
    apply_statuses(&mut matter, &[("SUSPENDED", 4), ("DISPATCHED", 11)]);
    assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("PROCESSING", "2017-07-17"));
    // A platform that has no rejected status reports its request as completed when it is notified of a rejection.
    let (mut matter, closed) = (dispatched("02001"), request("COMPLETED", 9));
    apply_statuses(&mut matter, &[("REJECTED", 4)]);
    state_sync::apply_request_version(&mut matter, &closed, &[&closed], "platform-dongzhan");
    assert_eq!(matter.state, "REJECTED");
    // Once a department has taken the matter, only the citizen's withdrawal applies.
    for (status, state) in [("NOT_ACCEPTED", "PROCESSING"), ("SUPPLEMENT", "PROCESSING"), ("WITHDRAWN", "WITHDRAWN")] {
        let mut matter = dispatched("02001");
        apply(&keys(), &mut matter, &hrss(), &step_input("take", at(4, 10))).unwrap();
        apply_statuses(&mut matter, &[(status, 5)]);
        assert_eq!(matter.state, state, "{status}");
    }
}

#[test]
fn a_case_approved_after_rejection_completes_its_matter() {
    let (mut matter, keys) = (dispatched("01001"), keys());
    for (status, day, state) in [("SUPPLEMENT", 4, "SUSPENDED"), ("REJECTED", 5, "REJECTED"), ("APPROVED", 25, "COMPLETED")] {
        let [system, dataset, case_no, status] = ["urban-dibao", "assistance-case", "C1", status].map(str::to_owned);
        state_sync::apply_case(
            &keys,
            &mut matter,
            &state_sync::Case { system, dataset, case_no, status, reported_at: at(day, 9), status_log: String::new() },
        );
        assert_eq!(matter.state, state);
    }
    assert_eq!(matter.ended_at, at(25, 9));
}

/// A nightly export may arrive after the default score of 5 was applied.
#[test]
fn a_timely_score_applies_even_if_reported_late() {
    for (day, expected) in [(20, (3, 0)), (21, (5, 1))] {
        let mut matter = dispatched("02001");
        matter.enter("follow", "COMPLETED", "platform-community", at(5, 9), String::new());
        (matter.score, matter.auto) = (5, 1);
        matter.enter("evaluate", "EVALUATED", "hub", at(20, 10), String::new());
        let evaluated = PlatformRequest { reported_at: at(day, 9), ..request("EVALUATED", 9) };
        state_sync::apply_request_version(&mut matter, &evaluated, &[&evaluated], "platform-community");
        assert_eq!((matter.score, matter.auto), expected, "{day}");
    }
}

#[test]
fn a_suspension_on_the_due_date_is_not_overdue() {
    for (day, escalated_at, is_overdue) in [(10, at(11, 0), false), (11, at(11, 0), true), (10, 0, false), (11, 0, true)] {
        let mut matter = dispatched("02001");
        assert_eq!(matter.due_on, "2017-07-10");
        matter.escalated_at = escalated_at;
        matter.enter("follow", "SUSPENDED", "platform-community", at(day, 16), String::new());
        assert_eq!(matter.escalated_at > 0, is_overdue, "{day}");
        assert_eq!(matter.light() == deadlines::DeadlineStatus::Red, is_overdue, "{day}");
    }
}

/// A duplicate must not add a history step or notify platforms.
#[test]
fn an_undated_identical_progress_note_is_a_duplicate() {
    let (keys, mut matter) = (keys(), dispatched("02001"));
    for (step, reason, when, is_new) in [
        ("take", "", at(4, 9), true),
        ("progress", "已入户", at(4, 10), true),
        ("progress", "已入户", 0, false),
        ("progress", "已入户", at(5, 10), true),
        // A different note with the same time is a new step.
        ("progress", "已公示", at(5, 10), true),
        ("progress", "已入户", at(5, 10), false),
        ("progress", "已公示", at(5, 10), false),
        ("progress", "已评议", 0, true),
        ("progress", "已评议", 0, false),
        ("progress", "已入户", 0, true),
        // A known time is a duplicate and not an error: without text, after a later step, or after the end.
        ("progress", "", at(5, 10), false),
        ("progress", "已走访", at(4, 10), false),
        ("reject", "不符合条件", 0, true),
        ("progress", "已走访", at(5, 10), false),
    ] {
        let (steps, input) = (matter.course.len(), StepInput { reason: reason.to_owned(), ..step_input(step, when) });
        assert_eq!(apply(&keys, &mut matter, &hrss(), &input).unwrap(), is_new, "{reason} {when}");
        assert_eq!(matter.course.len(), steps + usize::from(is_new));
    }
}

#[test]
fn the_history_length_is_capped() {
    let mut matter = dispatched("02001");
    for _ in 0..MAX_HISTORY_STEPS * 2 {
        matter.record_step("progress", "dept-hrss", at(4, 9), String::new());
    }
    assert_eq!((matter.course.len(), matter.course[0].state.as_str()), (MAX_HISTORY_STEPS, "ACCEPTED"));
}

async fn test_services(dir: &Path) -> CommunityServices {
    let store = db::Store::scratch(dir).await.unwrap();
    let folder = dir.join("partners");
    model::agreements::example::copy_all(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/partners"), &folder)
        .unwrap();
    CommunityServices {
        store,
        keys: keys(),
        agreements: Agreements::load(&folder, &AgreementKeys::new([7; 32])).unwrap().into(),
        officer: None,
    }
}

/// Two processes load the same change. The second must fail with a conflict instead of notifying the platform again.
#[tokio::test]
async fn a_change_handled_by_another_process_is_not_applied_twice() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let submit = async |system: &str, number: &str| {
        let record = serde_json::json!({ "request_no": number, "item_code": "01008", "division_code": "220171001001",
            "applicant_key": "p1", "status": "ACCEPTED" });
        let event = Event { subject: number.to_owned(), ..Event::new(system, number.into(), "service-request", record) };
        let mut tx = services.store.begin().await.unwrap();
        projection::store_events(&mut tx, &services.keys, [&event].into_iter()).await.unwrap();
        tx.commit().await.unwrap();
        requests::load_changed(&services.store, &[event.object_id()]).await.unwrap()
    };
    let process = async |read: &[PlatformRequest]| {
        let mut work = UnitOfWork::load_for_requests(&services, read.to_vec()).await.unwrap();
        link::link_versions(&mut work, std::slice::from_ref(&read[0].object_id));
        work.save().await
    };
    process(&submit("assist-hall", "SL1").await).await.unwrap();
    let read_by_both = submit("smart-community", "DZ-7").await;
    process(&read_by_both).await.unwrap();
    let second = process(&read_by_both).await;
    let notifications =
        services.store.read("SELECT id FROM service_telling WHERE partner = 'platform-dongzhan'", &[]).await.unwrap();
    assert_eq!(notifications.len(), 1);
    std::assert_matches!(second, Err(db::Error::Conflict(_)));
    // Two officers concurrently move one request each. The emptied matter must not stay open.
    let mut ids = Vec::new();
    for number in ["SL1", "SL2", "SL3"] {
        if number != "SL1" {
            process(&submit("assist-hall", number).await).await.unwrap();
        }
        ids.push(requests::numbered(&services.store, "", number).await.unwrap().remove(0).matter);
    }
    let (one, other) = tokio::join!(
        Box::pin(link::move_request(&services, "SL1", &ids[1], "li", "asked twice")),
        Box::pin(link::move_request(&services, "DZ-7", &ids[2], "wang", "asked twice")),
    );
    assert_eq!((one.unwrap().id, other.unwrap().id), (ids[1].clone(), ids[2].clone()));
    assert_eq!(super::list::find_matter(&services.store, &ids[0]).await.unwrap().state, super::matter::JOINED);
}

/// The suspension is taken from the status log, because the latest status no longer shows it.
#[test]
fn a_case_suspension_that_ended_before_processing_counts_once() {
    let (mut matter, keys) = (dispatched("02001"), keys());
    let [system, dataset, case_no, status] = ["urban-dibao", "assistance-case", "C1", "TOWN_REVIEW"].map(str::to_owned);
    let status_log = format!("SURVEYING@{} TOWN_REVIEW@{} ", at(4, 9), at(11, 9));
    let case = state_sync::Case { system, dataset, case_no, status, reported_at: at(11, 9), status_log };
    for _ in 0..2 {
        state_sync::apply_case(&keys, &mut matter, &case);
        assert_eq!((matter.state.as_str(), matter.due_on.as_str()), ("PROCESSING", "2017-07-17"));
    }
}

/// A terminated benefit, a change to an old case and a card without payment must not approve a new application.
#[tokio::test]
async fn a_case_that_grants_nothing_new_matches_no_matter() {
    let dir = tempfile::tempdir().unwrap();
    let services = test_services(dir.path()).await;
    let cases = [
        ("01005", "rural-dibao", "2017-07-05", "apply-date-not-recorded", "IN_BENEFIT", true),
        ("01005", "rural-dibao", "2017-07-05", "apply-date-not-recorded", "TERMINATED", false),
        ("01005", "rural-dibao", "2017-07-05", "amount-of-a-quarter", "TERMINATED", true),
        ("01007", "tekun", "2006-01-01", "apply-date-unknown", "IN_BENEFIT", false),
        ("01017", "senior-allowance", "201707", "from-month-derived", "active", true),
        ("01017", "senior-allowance", "201707", "from-month-derived", "ended", false),
        ("01016", "senior-allowance", "201703", "from-month-derived", "active", false),
    ];
    let cards = [("01016", true), ("01017", false)]
        .map(|(item, matches)| ((item, "senior-allowance", "201707", "from-month-derived", "active", matches), "0.00"));
    let cases = cases.into_iter().map(|case| (case, "50.00")).chain(cards);
    for (index, ((item, system, begun, rule, status, matches), amount)) in cases.enumerate() {
        let person = format!("p{index}");
        let mut work = UnitOfWork::of(&services, &[]).await.unwrap();
        work.matters.insert(person.clone(), Matter::new(person.clone(), "SQ1", item, "220171001001", &person, at(3, 9)));
        work.save().await.unwrap();
        let (dataset, kind) = if begun.contains('-') { ("assistance-case", "") } else { ("welfare-entitlement", "SENIOR") };
        let record = serde_json::json!({ "applicant_key": person, "apply_date": begun, "status": status,
            "person_key": person, "kind": kind, "from_month": begun, "amount_month": amount });
        let event = Event::new(system, person.as_str().into(), dataset, record);
        let mut event = Event { subject: person.clone(), time: clock::rfc3339_of(at(5, 0)), ..event };
        event.data.quality.push(Quality { rule: rule.to_owned(), level: QualityLevel::Warn, field: String::new() });
        let mut tx = services.store.begin().await.unwrap();
        projection::store_events(&mut tx, &services.keys, [&event].into_iter()).await.unwrap();
        tx.commit().await.unwrap();
        let found = services.store.read("SELECT status FROM service_case WHERE matter = $1", &[person.into()]).await.unwrap();
        assert_eq!(!found.is_empty(), matches, "{item} {rule} {status} {amount}");
    }
}

/// The platform needs that ID to decrypt the encrypted fields.
#[tokio::test]
async fn a_result_includes_the_delivery_id_for_decryption() {
    let dir = tempfile::tempdir().unwrap();
    let (services, agreement_keys) = (test_services(dir.path()).await, AgreementKeys::new([7; 32]));
    let (folder, partner) = (dir.path().join("partners"), "platform-community");
    let file = folder.join("platform-community.toml");
    let text = std::fs::read_to_string(&file).unwrap().replace("document_no\" = \"plain", "document_no\" = \"encrypted");
    std::fs::write(file, text).unwrap();
    let services = CommunityServices { agreements: Agreements::load(&folder, &agreement_keys).unwrap().into(), ..services };
    let matter = Matter { result: services.keys.seal(br#"{"decision":"yes","document_no":"D-1"}"#), ..dispatched("02001") };
    let (result, id) = super::partner_view::agreed_result(&services, partner, &matter).unwrap().unwrap();
    let (context, sealed) = (format!("{id}/result.document_no"), result["document_no"].as_str().unwrap());
    assert_eq!(model::agreements::keys::decrypt(&agreement_keys.data_key(partner), &context, sealed).as_deref(), Some("D-1"));
}

/// The result and notes are encrypted inside the matter's JSON body, so key rotation must re-encrypt them there.
#[tokio::test]
async fn results_and_notes_survive_key_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let old = test_services(dir.path()).await;
    let mut work = UnitOfWork::of(&old, &[]).await.unwrap();
    for id in ["resting", "busy"] {
        let mut matter = Matter::new(id.to_owned(), id, "02001", "220171001001", id, at(3, 9));
        matter.result = old.keys.seal(br#"{"decision":"yes"}"#);
        matter.record_step("progress", "an \"office\"", at(4, 9), old.keys.seal(b"why"));
        work.matters.insert(id.to_owned(), matter);
    }
    work.save().await.unwrap();
    let both = CommunityServices { keys: old.keys.next().unwrap(), ..old.clone() };
    let reseal = async || Box::pin(control::reseal::reseal(&both.store, &both.keys, &[], &|_, _| {})).await.unwrap();
    // This matter is loaded before the re-encryption and saved after it.
    let mut work = UnitOfWork::of(&both, &["busy"]).await.unwrap();
    assert_eq!(reseal().await, 2);
    work.matters.get_mut("busy").unwrap().score = 4;
    work.save().await.unwrap();
    let new = CommunityServices { keys: Keys { previous: None, ..both.keys.clone() }, ..both.clone() };
    for id in ["resting", "busy"] {
        let matter = super::list::find_matter(&new.store, id).await.unwrap();
        assert_eq!(super::outbox::result(&new.keys, &matter).unwrap().unwrap()["decision"], "yes", "{id}");
        let step = &matter.course[0];
        assert_eq!((step.by.as_str(), new.keys.open(&step.note)), ("an \"office\"", Some(b"why".to_vec())), "{id}");
    }
    assert_eq!(reseal().await, 0);
}
