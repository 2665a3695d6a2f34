//! What can delay a matter: an unavailable or wrong department, a crash between two steps, a missed deadline, or no evaluation.

use std::time::Duration;

use bus::Queue;
use community::worker;
use identity::index::{PersonIndex, manual::DecisionContext};
use model::clock;
use serde_json::{Value, json};

use super::{World, backends};
use crate::support::{eventually, queues::with_a_failing_outbox};

/// The case that an application becomes.
const NUMBER: &str = "220171UD20170601000001";

/// Processes the submitted requests, and lets the transaction that publishes their notifications fail.
async fn fail_to_publish(world: &World) {
    let (outbox, services) = (world.hub.outbox(), world.hub.services());
    let step = async || with_a_failing_outbox(&world.hub.store, worker::step(&outbox, &services)).await;
    // A step reports the failure only if it has made no other progress.
    assert!(step().await.unwrap() > 0 && step().await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn unavailable_department_and_a_crash_delay_no_other_matter() {
    for backend in backends().await {
        // The health bureau has a webhook that does not respond.
        let world = World::with(backend, |slug, text| {
            if slug != "dept-health" {
                return text;
            }
            let unreachable = "kind = \"webhook\"\nurl = \"http://127.0.0.1:9/\"\nallow = [\"127.0.0.0/8\"]\nsigning = \"ed25519\"\nsecret = \"${HEALTH_SECRET}\"";
            text.replace("kind = \"mailbox\"", unreachable)
        })
        .await;
        world.submit_request("community-platform", "SQ1", "03001", (0, "ACCEPTED"), json!({})).await;
        world.submit_request("community-platform", "SQ2", "04001", (0, "ACCEPTED"), json!({})).await;
        fail_to_publish(&world).await;
        world.settle().await;
        let work = world.mail("dept-housing", 1).await.remove(0);
        // The department passes the matter on to another, which returns it without naming a successor.
        let id = work["subject"].as_str().unwrap();
        let wrong = json!({ "step": "wrong_dept", "dept": "justice" });
        let (status, back) = world.step("dept-housing", id, wrong.clone(), "b1").await;
        assert_eq!((status, &back["status"]), (200, &json!("RETURNED")), "{back}");
        assert_eq!(world.step("dept-housing", id, wrong, "b2").await.1["repeated"], json!(true));
        assert_eq!(world.mail("dept-housing", 2).await[1]["type"], "service-request.delete");
        assert_eq!(world.mail("dept-justice", 1).await[0]["subject"], id);
        assert_eq!(world.step("dept-justice", id, json!({ "step": "wrong_dept" }), "b3").await.0, 200);
        let (_, stranded) = world.program(&["service", "list", "--stranded"]).await;
        assert_eq!((&stranded[0]["id"], stranded.as_array().unwrap().len()), (&json!(id), 1), "{stranded}");
        let act = ["service", "act", id, "dispatch", "--department", "education", "--by", "220105"];
        assert_eq!(world.program(&act).await.0, Some(0));
        world.settle().await;
        assert_eq!(world.mail("dept-education", 1).await[0]["data"]["record"]["dept"], "07");
        let one = world.matters().await.into_iter().find(|one| one.id == id).unwrap();
        assert_eq!(one.returned, ["04", "06"]);
        assert_eq!(world.hub.outbox().depth(&Queue::Deliver("dept-health".into())).await.unwrap(), 1);
        world.called.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deadlines_follow_cases_and_unrated_matters_have_no_score() {
    for backend in backends().await {
        let world = World::new(backend).await;
        let (services, day) = (world.hub.services(), 86_400_000_i64);
        let elder = world.hub.index.resolve(&[crate::identity::query("tekun", "t:1", "王老大", "")]).await.unwrap().remove(0).key;
        world.submit_request("community-platform", "SQ1", "01001", (0, "ACCEPTED"), json!({})).await;
        world.submit_request("community-platform", "SQ2", "06001", (0, "ACCEPTED"), json!({})).await;
        world.settle().await;
        assert_eq!(worker::apply_deadlines(&services, clock::millis()).await.unwrap(), 0);
        // After its last workday, a matter is escalated to the subdistrict once.
        assert_eq!(worker::apply_deadlines(&services, clock::millis() + 90 * day).await.unwrap(), 2);
        assert_eq!(worker::apply_deadlines(&services, clock::millis() + 90 * day).await.unwrap(), 0);
        let alerts = "SELECT owner, state FROM alert WHERE rule = 'service-overdue' ORDER BY state";
        let rows = world.hub.store.read(alerts, &[]).await.unwrap();
        let shown = |row: &db::Row| format!("{} {}", row.text(0), row.text(1));
        assert_eq!(rows.iter().map(shown).collect::<Vec<_>>(), ["220171001000 open"; 2]);
        world.settle().await;
        let notification = world.mail("platform-community", 4).await.pop().unwrap();
        assert_eq!(notification["data"]["quality"][0]["rule"], "overdue", "{notification}");
        // The application becomes a dibao case. Its publicity period suspends the deadline, and its approval completes the
        // matter.
        let today = clock::iso_date(clock::today());
        for (sequence, status) in [(1, "REVIEW_PUBLICITY"), (2, "APPROVED")] {
            let record = json!({ "case_no": NUMBER, "category": "UD", "applicant_ref": "person:c1", "household_ref": "family:c1", "applicant_name": "王建国",
                "applicant_id_number": "220171197001010053", "division_code": "220171001001", "apply_date": today, "status": status,
                "near_relative": false, "history": [{ "step": status, "at": clock::rfc3339(clock::now()) }] });
            world.publish("urban-dibao", "assistance-case", (NUMBER, sequence), &clock::rfc3339(clock::now()), record).await;
            eventually(Duration::from_secs(20), "the case is noted", async || {
                let sql = "SELECT status FROM service_case WHERE status = $1";
                let faults = world.hub.store.read("SELECT faults FROM dead", &[]).await.unwrap();
                assert!(faults.is_empty(), "{}", faults[0].text(0));
                !world.hub.store.read(sql, &[status.into()]).await.unwrap().is_empty()
            })
            .await;
            world.settle().await;
            // Meanwhile the applicant is merged into an older key. The matter must still follow its case.
            if sequence == 1 {
                let rows = world.hub.store.read(alerts, &[]).await.unwrap();
                assert_eq!(shown(&rows[0]), "220171001000 gone", "the clock stopped before its last day");
                let mut tx = world.hub.store.begin().await.unwrap();
                let key = tx.read("SELECT person FROM service_matter", &[]).await.unwrap()[0].str(0).into();
                world.hub.index.merge(&mut tx, &elder, &key, &DecisionContext::default()).await.unwrap();
                tx.execute("UPDATE identity_event SET published = 1", &[]).await.unwrap();
                tx.commit().await.unwrap();
            }
        }
        let last = world.mail("platform-community", 6).await;
        let states: Vec<&Value> = last[4..].iter().map(|one| &one["data"]["record"]["status"]).collect();
        assert_eq!(states, ["SUSPENDED", "COMPLETED"]);
        assert_eq!(last[5]["data"]["record"]["result"]["document_no"], NUMBER);
        let rows = world.hub.store.read(alerts, &[]).await.unwrap();
        assert_eq!(rows.iter().map(|row| row.text(1)).collect::<Vec<_>>(), ["gone", "open"]);
        // A matter that nobody rates does not count towards the average.
        assert_eq!(worker::apply_deadlines(&services, clock::millis() + 14 * day).await.unwrap(), 0);
        assert_eq!(worker::apply_deadlines(&services, clock::millis() + 16 * day).await.unwrap(), 1);
        let (_, view) = world.program(&["service", "view"]).await;
        assert_eq!((&view[0]["ended"], &view[0]["evaluated"], &view[0]["average_score"]), (&json!(1), &json!(0), &Value::Null));
        world.end().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn platform_is_notified_even_if_the_matters_history_is_full() {
    let world = World::new(None).await;
    world.submit_request("community-platform", "SQ1", "02001", (0, "ACCEPTED"), json!({})).await;
    world.settle().await;
    let mut matter = world.matters().await.remove(0);
    matter.course.resize(community::matter::MAX_HISTORY_STEPS, matter.course[0].clone());
    world.hub.store.write("UPDATE service_matter SET body = $1", &[json!(matter).to_string().into()]).await.unwrap();
    assert_eq!(world.step("dept-hrss", &matter.id, json!({ "step": "take" }), "t1").await.0, 200);
    assert_eq!(world.statuses("platform-community", 2).await, ["DISPATCHED", "PROCESSING"]);
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_corrected_item_reaches_its_department() {
    let world = World::new(None).await;
    for (hour, item) in [(0, "04001"), (1, "06001")] {
        world.submit_request("community-platform", "SQ1", item, (hour, "ACCEPTED"), json!({})).await;
        world.settle().await;
    }
    assert_eq!(world.statuses("dept-housing", 2).await, ["DISPATCHED", "gone"]);
    let work = world.mail("dept-justice", 1).await.remove(0);
    assert_eq!([&work["data"]["record"]["item_code"], &work["data"]["record"]["applicant_name"]], ["06001", "王建国"]);
    // A matter that a department has started is not reassigned.
    assert_eq!(world.step("dept-justice", work["subject"].as_str().unwrap(), json!({ "step": "take" }), "t1").await.0, 200);
    world.submit_request("community-platform", "SQ1", "04001", (2, "ACCEPTED"), json!({})).await;
    world.settle().await;
    let open: Vec<String> = world.matters().await.into_iter().filter(|one| one.ended_at == 0).map(|one| one.item).collect();
    assert_eq!(open, ["06001"]);
    world.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_rows_block_no_other_notification_or_deadline() {
    let world = World::new(None).await;
    let (services, store) = (world.hub.services(), &world.hub.store);
    for number in ["SQ1", "SQ2"] {
        world.submit_request("community-platform", number, "04001", (0, "ACCEPTED"), json!({})).await;
    }
    fail_to_publish(&world).await;
    let damaged = world.matters().await.remove(0).id;
    store.write("UPDATE service_telling SET body = 'damaged' WHERE matter = $1", &[damaged.as_str().into()]).await.unwrap();
    // Put more than a page of damaged rows of each kind before all others.
    for sql in [
        "INSERT INTO service_telling (id, matter, partner, body, state, at) SELECT value ->> 0, '', 'dept-housing', 'damaged', 'due', 0 FROM {rows}",
        "INSERT INTO service_matter (id, version, item, dept, division, person, system, state, partner, claim, opened_at, ended_at, yellow_on, \
         due_on, escalated_at, score, auto, body) SELECT value ->> 0, 1, '', '', '', '', '', 'PROCESSING', '', '', 0, 0, '', '2000-01-01', 0, 0, 0, \
         'damaged' FROM {rows}",
    ] {
        store.write(sql, &[db::Arg::rows((0..210).map(|number| format!("old {number}")))]).await.unwrap();
    }
    let later = clock::millis() + 90 * 86_400_000;
    assert_eq!(
        world.call("dept-housing", "POST", &format!("/v1/matters/{damaged}/steps"), &json!({ "step": "take" }), "t1").await.0,
        200
    );
    assert_eq!(
        worker::step(&world.hub.outbox(), &services).await.unwrap(),
        2,
        "the damaged matter's later notification does not overtake"
    );
    assert_eq!(worker::step(&world.hub.outbox(), &services).await.unwrap_err().fault().code, db::sealed::UNDECRYPTABLE);
    // One damaged matter is waiting for its department's partner file, which now exists.
    let unreached = "UPDATE service_matter SET state = 'DISPATCHED', \
                     (dept, division) = (SELECT dept, division FROM service_matter WHERE id = $1) WHERE id = 'old 0'";
    store.write(unreached, &[damaged.as_str().into()]).await.unwrap();
    store.write("UPDATE service_matter SET version = 9 WHERE id = $1", &[damaged.into()]).await.unwrap();
    assert_eq!(worker::apply_deadlines(&services, later).await.unwrap(), 1);
    assert!(worker::apply_deadlines(&services, later).await.is_err());
    world.called.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manual_link_does_not_lose_a_pending_request_update() {
    let world = World::new(None).await;
    for number in ["SQ1", "SQ2"] {
        world.submit_request("community-platform", number, "04001", (0, "SUBMITTED"), json!({})).await;
    }
    world.settle().await;
    let first = world.matters().await.into_iter().find(|one| one.number == "SQ1").unwrap().id;
    world.submit_request("community-platform", "SQ2", "04001", (1, "ACCEPTED"), json!({})).await;
    community::link::move_request(&world.hub.services(), "SQ2", &first, "220171", "asked twice").await.unwrap();
    world.settle().await;
    assert_eq!(world.statuses("dept-housing", 1).await, ["DISPATCHED"]);
    world.end().await;
}

/// The hall withdraws a request that it has handed over, and the withdrawal arrives first.
#[tokio::test(flavor = "multi_thread")]
async fn handed_over_request_survives_the_withdrawal_of_its_origin() {
    let world = World::new(None).await;
    for (system, number, state, more) in [
        ("assist-hall", "H1", (0, "ACCEPTED"), json!({})),
        ("assist-hall", "H1", (2, "WITHDRAWN"), json!({})),
        ("community-platform", "SQ1", (1, "ACCEPTED"), json!({ "origin_no": "H1" })),
    ] {
        world.submit_request(system, number, "04001", state, more).await;
        world.settle().await;
    }
    let open: Vec<String> = world.matters().await.into_iter().filter(|one| one.ended_at == 0).map(|one| one.number).collect();
    assert_eq!(open, ["SQ1"]);
    world.end().await;
}

/// Her evaluation of the first matter must not pull the second request into it.
#[tokio::test(flavor = "multi_thread")]
async fn rejected_applicant_can_apply_again_on_another_platform() {
    let world = World::new(None).await;
    let (first, second) = (("community-platform", "SQ1"), ("assist-hall", "H1"));
    for (hour, ((system, number), status)) in
        (0..).zip([(first, "ACCEPTED"), (first, "REJECTED"), (second, "ACCEPTED"), (first, "EVALUATED")])
    {
        world
            .submit_request(
                system,
                number,
                "04001",
                (hour, status),
                json!({ "completed_at": (status == "EVALUATED").then(|| clock::rfc3339(clock::now())) }),
            )
            .await;
        world.settle().await;
    }
    let open: Vec<String> = world.matters().await.into_iter().filter(|one| one.ended_at == 0).map(|one| one.number).collect();
    assert_eq!(open, ["H1"]);
    world.end().await;
}
