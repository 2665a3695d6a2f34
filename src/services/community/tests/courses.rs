//! What becomes of a matter does not depend on when the hub looks, or on who tells it first.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::json;

use super::{at, desk, dispatched, hear, hrss, keys, said};
use crate::{
    CommunityServices, actions::act, link, list, matter::Matter, outbox, projection, request, state_sync,
    unit_of_work::UnitOfWork, worker,
};
use model::{
    agreements::{Agreements, keys::AgreementKeys},
    clock,
    event::Event,
};

/// The platform says states of one request, each on a day of July; then the hub looks at what is news.
pub(super) async fn look(desk: &CommunityServices, words: &[(&str, u8)]) -> Matter {
    look_at(desk, ("SQ1", "02001"), words).await
}

/// The same of any request of the citizen `p1`, by its number and item.
pub(super) async fn look_at(desk: &CommunityServices, (number, item): (&str, &str), words: &[(&str, u8)]) -> Matter {
    for &word in words {
        note(desk, &version("community-platform", (number, item), "p1", word)).await;
    }
    worker::process_requests(desk).await.unwrap();
    list::find_matter(&desk.store, number).await.unwrap()
}

/// A system says a state of a citizen's request on a day of July, or that it is `deleted`. Scores differ by the day.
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

async fn note(desk: &CommunityServices, event: &Event) {
    note_all(desk, std::slice::from_ref(event)).await;
}

pub(super) async fn note_all(desk: &CommunityServices, events: &[Event]) {
    let mut tx = desk.store.begin().await.unwrap();
    projection::store_events(&mut tx, &desk.keys, events.iter()).await.unwrap();
    tx.commit().await.unwrap();
}

const AID: (&str, &str) = ("SQ1", "01008");

/// Cases of temporary assistance, each known by the day of its application, say a state on a day, or that they are `deleted` or
/// `another's`; the hub looks after so many words.
async fn follow_cases(desk: &CommunityServices, words: &[(u8, &str, u8)], batch: usize) {
    for words in words.chunks(batch) {
        let mut events = Vec::new();
        for &(applied, status, day) in words {
            let record = json!({ "case_no": format!("C{applied}"), "apply_date": format!("2017-07-{applied:02}"),
                "status": status, "applicant_key": if status == "another's" { "p2" } else { "p1" } });
            let event = Event::new("temp-aid", format!("C{applied}/{day}").into(), "assistance-case", record);
            let kind = if status == "deleted" { "assistance-case.delete" } else { "assistance-case.upsert" }.to_owned();
            let (subject, time) = (format!("C{applied}"), clock::rfc3339_of(at(day, 9)));
            events.push(Event { kind, subject, time, sequence: day.into(), ..event });
        }
        note_all(desk, &events).await;
        worker::process_cases(desk).await.unwrap();
    }
}

/// The clock stood still for good, and the citizen could not withdraw.
#[tokio::test]
async fn a_case_that_is_gone_holds_its_matter_no_longer() {
    for (words, expected) in [
        (vec![(3, "SURVEYING", 4), (3, "deleted", 6)], ("PROCESSING", "2017-07-19", "WITHDRAWN")),
        (vec![(3, "SUBMITTED", 4), (3, "another's", 6)], ("PROCESSING", "2017-07-17", "WITHDRAWN")),
        (vec![(3, "SUBMITTED", 4), (4, "SUBMITTED", 5), (3, "deleted", 6)], ("PROCESSING", "2017-07-17", "PROCESSING")),
        (vec![(3, "APPROVED", 4), (3, "deleted", 6)], ("COMPLETED", "2017-07-17", "COMPLETED")),
    ] {
        for batch in [1, 3] {
            let dir = tempfile::tempdir().unwrap();
            let desk = desk(dir.path()).await;
            look_at(&desk, AID, &[("ACCEPTED", 3)]).await;
            follow_cases(&desk, &words, batch).await;
            let (matter, withdrawn) = (look_at(&desk, AID, &[]).await, look_at(&desk, AID, &[("WITHDRAWN", 7)]).await);
            assert_eq!((matter.state.as_str(), matter.due_on.as_str(), withdrawn.state.as_str()), expected, "{words:?} {batch}");
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look_at(&desk, AID, &[("ACCEPTED", 3)]).await;
    follow_cases(&desk, &[(3, "SUBMITTED", 4)], 1).await;
    look_at(&desk, AID, &[("WITHDRAWN", 5)]).await;
    follow_cases(&desk, &[(3, "deleted", 6)], 1).await;
    assert_eq!(look_at(&desk, AID, &[]).await.state, "WITHDRAWN", "the citizen was first");
}

/// It stayed open and became overdue, or was completed on the day of a later change.
#[tokio::test]
async fn an_approval_counts_though_its_case_changes_before_anybody_looks() {
    for later in ["another's", "COUNTY_REVIEW", "APPROVED"] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        look_at(&desk, AID, &[("ACCEPTED", 3)]).await;
        follow_cases(&desk, &[(3, "APPROVED", 4), (3, later, 28)], 2).await;
        let matter = look_at(&desk, AID, &[]).await;
        assert_eq!((matter.state.as_str(), matter.ended_at), ("COMPLETED", at(4, 9)), "{later}");
    }
}

fn aid_case(status: &str, day: u8) -> state_sync::Case {
    state_sync::Case {
        system: "temp-aid".to_owned(),
        dataset: "assistance-case".to_owned(),
        case_no: "C3".to_owned(),
        status: status.to_owned(),
        said_at: at(day, 9),
        words: String::new(),
    }
}

/// The platform went on being believed, and could end a matter whose case was open.
#[test]
fn a_case_has_begun_though_its_platform_said_so_first() {
    let mut matter = dispatched("01008");
    matter.worker = "platform".to_owned();
    matter.enter("follow", "PROCESSING", "platform-community", at(4, 9), String::new());
    state_sync::apply_case(&keys(), &mut matter, &aid_case("TOWN_REVIEW", 5));
    assert_eq!((matter.state.as_str(), matter.is_begun()), ("PROCESSING", true));
}

/// A list lacked the case once: the days from the 4th to the 6th were added to the last day twice.
#[test]
fn the_pause_of_a_case_that_is_back_counts_once() {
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

/// The department never got it and could not read it, and was overdue with it all the same.
#[tokio::test]
async fn a_matter_whose_acceptance_went_by_unseen_reaches_its_department() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    let matter = look(&desk, &[("SUSPENDED", 5)]).await;
    assert_eq!((matter.state.as_str(), matter.partner.as_str()), ("SUSPENDED", "dept-hrss"));
    let told = desk.store.read("SELECT id FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
    assert_eq!(told.len(), 1);
}

/// Once its platform had said `PROCESSING` it stayed with an office whose agreement did not cover it, and that could not give it back.
#[tokio::test]
async fn a_corrected_division_moves_a_matter_that_only_its_platform_calls_begun() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3), ("PROCESSING", 4)]).await;
    for (division, partner) in [("230102001001", ""), ("220202001001", "dept-hrss")] {
        desk.store.write("UPDATE service_request SET division = $1, news = 1", &[division.into()]).await.unwrap();
        assert_eq!(look(&desk, &[]).await.partner, partner);
    }
}

/// The department told its steps at night: the citizen's 1 of that day was dropped, and counted as 5.
#[tokio::test]
async fn a_score_that_is_told_before_the_end_it_judges_holds() {
    for (ended, expected) in [(at(5, 9), ("EVALUATED", 1)), (at(7, 9), ("COMPLETED", 0)), (0, ("EVALUATED", 1))] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        let id = look(&desk, &[("ACCEPTED", 3)]).await.id;
        act(&desk, &id, &hrss(), &said("take", at(4, 9))).await.unwrap();
        assert_eq!(look(&desk, &[("EVALUATED", 6)]).await.state, "PROCESSING");
        act(&desk, &id, &hrss(), &said("complete", ended)).await.unwrap();
        let matter = look(&desk, &[]).await;
        assert_eq!((matter.state.as_str(), matter.score), expected, "{ended}");
        assert!(request::changed_ids(&desk.store).await.unwrap().is_empty(), "it is heard again once");
    }
}

/// The last that a partner is to be told of a matter.
pub(super) async fn last_told(desk: &CommunityServices, partner: &str, matter: &str) -> Event {
    let sql = "SELECT id, body FROM service_telling WHERE partner = $1 AND matter = $2 ORDER BY id DESC";
    let rows = desk.store.read(sql, &[partner.into(), matter.into()]).await.unwrap();
    let body = db::sealed::open(&desk.keys, rows[0].str(1)).unwrap();
    outbox::event(rows[0].str(0), &serde_json::from_slice(&body).unwrap())
}

/// Its platform was told an empty `dept`, which the schema does not take.
#[tokio::test]
async fn a_matter_that_nobody_has_is_told_with_its_last_department() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let id = look(&desk, &[("ACCEPTED", 3), ("DISPATCHED", 4)]).await.id;
    assert_eq!(act(&desk, &id, &hrss(), &said("wrong_dept", 0)).await.unwrap().matter.dept, "");
    let told = last_told(&desk, "platform-community", &id).await.data.record;
    assert_eq!((&told["status"], &told["dept"]), (&json!("ACCEPTED"), &json!("02")));
}

/// It had the clock of the one that was withdrawn, and was overdue on its first day. Nobody was told of a clock that began anew.
#[tokio::test]
async fn what_is_submitted_anew_has_a_matter_and_a_clock_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let old = look(&desk, &[("ACCEPTED", 3)]).await.id;
    assert_eq!(look(&desk, &[("WITHDRAWN", 4), ("SUBMITTED", 17), ("DISPATCHED", 18)]).await.due_on, "2017-07-25");
    assert_eq!(list::find_matter(&desk.store, &old).await.unwrap().state, "WITHDRAWN");
    assert_eq!(last_told(&desk, "dept-hrss", &old).await.kind, "service-request.delete");
    let matter = look(&desk, &[("SUPPLEMENT", 19), ("ACCEPTED", 24)]).await;
    assert_eq!(matter.due_on, "2017-07-31");
    for partner in ["dept-hrss", "platform-community"] {
        assert_eq!(last_told(&desk, partner, &matter.id).await.data.record["due_at"], matter.status()["due_at"], "{partner}");
    }
}

/// A third version kept the request news, so the slower process could go through the two others once more.
#[tokio::test]
async fn versions_that_another_process_has_heard_are_not_heard_again() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let say = |word: (&str, u8)| version("community-platform", ("SQ1", "02001"), "p1", word);
    look(&desk, &[("ACCEPTED", 3)]).await;
    note_all(&desk, &[("COMPLETED", 4), ("ACCEPTED", 5)].map(say)).await;
    let ids = request::changed_ids(&desk.store).await.unwrap();
    let read = request::load_changed(&desk.store, &ids).await.unwrap();
    look(&desk, &[]).await;
    note(&desk, &say(("PROCESSING", 6))).await;
    let mut work = UnitOfWork::load_for_requests(&desk, read).await.unwrap();
    link::link_versions(&mut work, &ids);
    std::assert_matches!(work.save().await, Err(db::Error::Taken(_)));
    assert_eq!(look(&desk, &[]).await.state, "PROCESSING");
}

/// After an outage the clock began with a second acceptance, a pause was not added, a withdrawal went unseen, and a score was lost.
#[tokio::test]
async fn versions_that_come_together_give_what_they_give_one_by_one() {
    const LONGEST: usize = 6;
    let mut states = model::cases::machines()["service"].states();
    states.push("deleted");
    let mut random = StdRng::seed_from_u64(2017);
    let mut courses: Vec<Vec<(&str, u8)>> = Vec::new();
    // What is said before each look. `A` has a look for each version; `B` has some before the first, and the rest before the last.
    let mut looks: Vec<Vec<Event>> = vec![Vec::new(); LONGEST];
    for no in 0..100 {
        let (mut course, mut day, early) = (Vec::new(), 2_u8, random.random_range(0..3_usize));
        for turn in 0..random.random_range(3..=LONGEST) {
            day += random.random_range(1..=3_u8);
            // What was never said cannot be deleted.
            let word = (states[random.random_range(0..states.len() - usize::from(turn == 0))], day);
            for (name, before) in [("A", turn), ("B", if turn < early { 0 } else { LONGEST - 1 })] {
                looks[before].push(version("community-platform", (&format!("{name}{no}"), "02001"), "", word));
            }
            course.push(word);
        }
        courses.push(course);
    }
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    for events in &looks {
        note_all(&desk, events).await;
        while worker::process_requests(&desk).await.unwrap() > 0 {}
    }
    let outcome = async |number: String| {
        let one = list::find_matter(&desk.store, &number).await.unwrap();
        // A department is not sent what is over when the hub looks.
        let partner = one.is_open().then_some(one.partner);
        (one.state, partner, one.due_on, [one.accepted_at, one.suspended_at, one.escalated_at, one.ended_at, one.score])
    };
    for (no, course) in courses.iter().enumerate() {
        assert_eq!(outcome(format!("A{no}")).await, outcome(format!("B{no}")).await, "{course:?}");
    }
}

/// Both had gone on when the hub looked: the acceptance of one cut the other's pause short, and the office was overdue.
#[tokio::test]
async fn the_versions_of_two_platforms_take_turns() {
    for (status, last) in [("ACCEPTED", "PROCESSING"), ("SUSPENDED", "WITHDRAWN")] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        let hall = |word: (&str, u8)| version("assist-hall", ("H1", "02001"), "p1", word);
        note_all(&desk, &[("ACCEPTED", 2), ("SUSPENDED", 4)].map(hall)).await;
        let id = look(&desk, &[("ACCEPTED", 3)]).await.id;
        note_all(&desk, &[("PROCESSING", 11), (last, 12)].map(hall)).await;
        let matter = look(&desk, &[(status, 5), ("PROCESSING", 11), (last, 13)]).await;
        assert_eq!((matter.id, matter.state.as_str(), matter.due_on.as_str()), (id, last, "2017-07-14"), "{status}");
    }
}

/// A citizen who got the aid was told that it was refused, and one who did not that it was approved: under the other case's number.
#[tokio::test]
async fn a_second_case_does_not_answer_for_the_first() {
    for (asks_twice, words, batch, expected) in [
        (true, [(3, "SUBMITTED", 4), (5, "REJECTED", 6), (3, "APPROVED", 7)], 1, "COMPLETED"),
        (true, [(3, "SUBMITTED", 4), (5, "APPROVED", 6), (3, "REJECTED", 7)], 1, "REJECTED"),
        // Refused, and applied for anew at the counter: one poll brings both.
        (false, [(3, "REJECTED", 4), (5, "SUBMITTED", 5), (5, "APPROVED", 7)], 2, "REJECTED"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        look_at(&desk, AID, &[("ACCEPTED", 3)]).await;
        if asks_twice {
            look_at(&desk, ("SQ2", "01008"), &[("ACCEPTED", 5)]).await;
        }
        follow_cases(&desk, &words, batch).await;
        let matter = look_at(&desk, AID, &[]).await;
        let result = outbox::result(&desk.keys, &matter).unwrap().unwrap();
        assert_eq!((matter.state.as_str(), result["document_no"].as_str()), (expected, Some("C3")), "{words:?}");
    }
}

/// The department lost an application that was accepted, and kept one that was withdrawn.
#[tokio::test]
async fn both_matters_of_a_hand_over_follow_the_requests_that_they_have_then() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    let hand_over =
        async |number: &str, into: &str| Box::pin(link::move_request(&desk, number, into, "li", "the same")).await.unwrap();
    look(&desk, &[("ACCEPTED", 3)]).await;
    let second = look_at(&desk, ("SQ2", "02001"), &[("SUBMITTED", 4)]).await;
    let second = hand_over("SQ1", &second.id).await;
    assert_eq!(
        (second.state.as_str(), second.partner.as_str(), second.due_on.as_str()),
        ("DISPATCHED", "dept-hrss", "2017-07-10")
    );
    assert_eq!(look_at(&desk, ("SQ2", "02001"), &[("WITHDRAWN", 5)]).await.state, "DISPATCHED");
    let third = look_at(&desk, ("SQ3", "02001"), &[("ACCEPTED", 6)]).await;
    hand_over("SQ1", &third.id).await;
    assert_eq!(list::find_matter(&desk.store, "SQ2").await.unwrap().state, "WITHDRAWN");
}

/// A completion came under the sequence and delivery id of a step that the store had lost, and the platform skipped it.
#[tokio::test]
async fn after_a_restore_no_step_is_told_under_the_id_or_sequence_of_a_lost_one() {
    let mut told: Vec<Event> = Vec::new();
    for is_restored in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        if is_restored {
            db::restored::record_restore(&desk.store).await.unwrap();
        }
        let id = look(&desk, &[("ACCEPTED", 3)]).await.id;
        told.push(last_told(&desk, "platform-community", &id).await);
    }
    assert!(told[1].sequence > told[0].sequence + 1_000_000);
    assert_ne!(told[1].occurrence, told[0].occurrence);
}

/// A system tells a case of the citizen `p1` that was applied for on a day of July, and the hub looks.
pub(super) async fn tell_case(desk: &CommunityServices, (system, category, applied, status): (&str, &str, u8, &str)) {
    let number = format!("C{applied}");
    let record = json!({ "case_no": number, "category": category, "apply_date": format!("2017-07-{applied:02}"),
        "status": status, "applicant_key": "p1" });
    let event = Event::new(system, format!("{system}/{number}").into(), "assistance-case", record);
    note(desk, &Event { subject: number, time: clock::rfc3339_of(at(6, 9)), ..event }).await;
    worker::process_cases(desk).await.unwrap();
}

/// A successor's approval answered nothing, and where one system had several kinds, temporary aid was told as the approval of dibao.
#[tokio::test]
async fn a_case_answers_the_item_of_its_kind_whichever_system_tells_it() {
    for (item, system, category, expected) in [
        ("01001", "new-aid", "UD", "COMPLETED"),
        ("01009", "new-aid", "TA", "COMPLETED"),
        ("01001", "urban-dibao", "TA", "DISPATCHED"),
        ("01002", "new-aid", "UD", "DISPATCHED"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        look_at(&desk, ("SQ1", item), &[("ACCEPTED", 3)]).await;
        tell_case(&desk, (system, category, 3, "APPROVED")).await;
        assert_eq!(look_at(&desk, ("SQ1", item), &[]).await.state, expected, "{item} {system} {category}");
    }
}

#[tokio::test]
async fn a_second_case_that_two_systems_tell_does_not_answer_for_the_first() {
    let dir = tempfile::tempdir().unwrap();
    let (desk, second) = (desk(dir.path()).await, ("SQ2", "01008"));
    look_at(&desk, AID, &[("ACCEPTED", 3)]).await;
    look_at(&desk, second, &[("ACCEPTED", 5)]).await;
    for case in [("temp-aid", "TA", 3, "SUBMITTED"), ("temp-aid", "TA", 5, "SUBMITTED"), ("new-aid", "TA", 5, "REJECTED")] {
        tell_case(&desk, case).await;
    }
    assert_eq!(look_at(&desk, AID, &[]).await.state, "PROCESSING");
    assert_eq!(look_at(&desk, second, &[]).await.state, "REJECTED");
}

/// It stayed without a department until its platform said something else.
#[tokio::test]
async fn a_matter_under_way_reaches_a_department_whose_file_comes_later() {
    for status in ["PROCESSING", "SUSPENDED"] {
        let dir = tempfile::tempdir().unwrap();
        let (desk, folder) = (desk(dir.path()).await, dir.path().join("partners"));
        std::fs::remove_file(folder.join("dept-hrss.toml")).unwrap();
        let without = CommunityServices {
            agreements: Agreements::load(&folder, &AgreementKeys::new([7; 32])).unwrap().into(),
            ..desk.clone()
        };
        assert_eq!(look(&without, &[("ACCEPTED", 3), (status, 4)]).await.partner, "");
        assert_eq!(
            worker::apply_deadlines(&desk, at(5, 9)).await.unwrap(),
            0,
            "each look at the clocks read all that are under way"
        );
        let case = "INSERT INTO service_case (object_id, matter, system, dataset, case_no, status, said_at, sequence, news) \
                    SELECT 'c', id, '', '', '', 'TOWN_REVIEW', 0, 0, 0 FROM service_matter";
        desk.store.write(case, &[]).await.unwrap();
        assert_eq!(worker::dispatch_in_progress(&desk, &mut None).await.unwrap(), 0, "the department has entered it long ago");
        desk.store.write("UPDATE service_case SET status = 'GONE'", &[]).await.unwrap();
        let mut reached_on = None;
        for desk in [&without, &desk] {
            assert_eq!(worker::dispatch_in_progress(desk, &mut reached_on).await.unwrap(), 0, "once a day");
        }
        reached_on = reached_on.and_then(time::Date::previous_day);
        for changed in [1, 0] {
            assert_eq!(worker::dispatch_in_progress(&desk, &mut reached_on).await.unwrap(), changed, "{status}");
        }
        let matter = list::find_matter(&desk.store, "SQ1").await.unwrap();
        assert_eq!((matter.state.as_str(), matter.partner.as_str()), (status, "dept-hrss"));
    }
}

/// The right number joined its matter with that of the mistyped one, and the department lost the application of one citizen.
#[tokio::test]
async fn a_corrected_number_of_origin_leaves_the_matter_that_it_named() {
    for first in [[("H1", ""), ("H2", ""), ("SQ1", "H2")], [("SQ1", "H2"), ("H2", ""), ("H1", "")]] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        for (day, (number, origin)) in (3..7_u8).zip(first.into_iter().chain([("SQ1", "H1")])) {
            let record = json!({ "request_no": number, "item_code": "02001", "division_code": "220171001001", "status": "ACCEPTED",
                "applicant_key": number, "origin_no": origin });
            let event = Event::new("community-platform", format!("{number}/{day}").into(), "service-request", record);
            let time = clock::rfc3339_of(at(day, 9));
            note(&desk, &Event { subject: number.to_owned(), time, sequence: day.into(), ..event }).await;
            look_at(&desk, (number, "02001"), &[]).await;
        }
        let of = async |number: &str| list::find_matter(&desk.store, number).await.unwrap();
        let (own, right, wrong) = (of("SQ1").await, of("H1").await, of("H2").await);
        assert_eq!(own.id, right.id, "{first:?}");
        assert_ne!(own.id, wrong.id, "{first:?}");
        assert_eq!([own.partner, wrong.partner], ["dept-hrss"; 2], "{first:?}");
    }
}

/// A window had clicked the wrong state: the matter stayed completed, and no department worked on it.
#[tokio::test]
async fn a_completion_that_its_platform_takes_back_goes_to_the_department() {
    for (words, state, told) in [
        (vec![("COMPLETED", 3), ("ACCEPTED", 4)], "DISPATCHED", 1),
        (vec![("ACCEPTED", 3), ("COMPLETED", 4), ("PROCESSING", 5)], "PROCESSING", 3),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let desk = desk(dir.path()).await;
        for word in words.chunks(1) {
            look(&desk, word).await;
        }
        let matter = look(&desk, &[]).await;
        assert_eq!((matter.state.as_str(), matter.due_on.as_str(), matter.ended_at, matter.score), (state, "2017-07-10", 0, 0));
        let rows = desk.store.read("SELECT id FROM service_telling WHERE partner = 'dept-hrss'", &[]).await.unwrap();
        assert_eq!(rows.len(), told, "{words:?}");
        // What the department has completed stays so.
        act(&desk, &matter.id, &hrss(), &said(if told == 1 { "take" } else { "progress" }, at(6, 9))).await.unwrap();
        act(&desk, &matter.id, &hrss(), &said("complete", at(6, 10))).await.unwrap();
        assert_eq!(look(&desk, &[("PROCESSING", 7)]).await.state, "COMPLETED");
    }
}

/// Rework wiped out the citizen's 1, or made an office overdue that had been in time; an echo of the dispatch undid the work.
#[test]
fn a_completion_that_is_judged_or_past_its_last_day_stays() {
    for (words, expected) in [
        (vec![("COMPLETED", 4), ("EVALUATED", 5), ("PROCESSING", 6)], ("EVALUATED", 3, at(4, 9))),
        (vec![("COMPLETED", 4), ("PROCESSING", 11)], ("COMPLETED", 0, at(4, 9))),
        (vec![("COMPLETED", 4), ("DISPATCHED", 5)], ("COMPLETED", 0, at(4, 9))),
        (vec![("COMPLETED", 4), ("PROCESSING", 10)], ("PROCESSING", 0, 0)),
    ] {
        let mut matter = dispatched("02001");
        hear(&mut matter, &words);
        assert_eq!((matter.state.as_str(), matter.score, matter.ended_at), expected, "{words:?}");
    }
}

/// After three weeks without a hub, a merge of the first days was never followed.
#[tokio::test]
async fn a_start_knows_when_the_task_last_ran() {
    let dir = tempfile::tempdir().unwrap();
    let desk = desk(dir.path()).await;
    look(&desk, &[("ACCEPTED", 3)]).await;
    desk.store.write("UPDATE service_telling SET state = 'sent', at = $1", &[at(3, 9).into()]).await.unwrap();
    assert_eq!(worker::last_ran(&desk.store).await.unwrap(), at(3, 9));
}
