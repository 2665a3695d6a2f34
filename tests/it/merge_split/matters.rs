//! Community service matters whose applicants are merged or split.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use community::{persons, worker};
use model::clock;
use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;
use settings::keys::Keys;
use tokio_util::sync::CancellationToken;

use super::{
    SourceRecord, Town, merge, namesakes,
    randomized::{decide, with_seeds},
    with_fields,
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    matters_follow_a_merge_and_its_undoing
    old_merge_is_applied_after_a_start_during_a_database_outage
    split_gives_the_namesakes_request_its_own_matter
    case_in_flight_during_a_merge_reaches_its_matter
    applicant_can_reapply_right_after_withdrawing
    applicant_and_item_can_be_corrected_in_one_version
    damaged_request_does_not_block_the_others
    more_than_a_page_of_damaged_requests_blocks_no_others
    deleted_request_that_returns_gets_a_matter_again
}

fn request(system: &'static str) -> SourceRecord {
    let record = json!({"request_no": format!("JZ000{system}"), "item_code": "01008", "dept": "01", "channel": "window",
        "division_code": "220171001001", "applicant_ref": "m:1", "applicant_name": "王芳", "status": "ACCEPTED",
        "steps": [{"step": "ACCEPTED", "at": "2017-07-03T09:00:00+08:00"}]});
    (system, "service-request", record)
}

/// A version of the service request with this number.
fn numbered(system: &'static str, number: u32, [reference, item, status]: [&str; 3]) -> SourceRecord {
    let number = format!("JZ{number:04}{system}");
    with_fields(
        request(system),
        &json!({"_of": number, "request_no": number, "applicant_ref": reference, "item_code": item, "status": status,
            "steps": [{"step": status, "at": "2017-07-03T09:00:00+08:00"}]}),
    )
}

fn community_services(town: &Town) -> community::CommunityServices {
    community::CommunityServices {
        store: town.stewardship.store.clone(),
        keys: Keys::dry_run(),
        agreements: town.agreements.clone(),
        officer: None,
    }
}

/// Processes all pending requests and returns the number of open matters.
async fn work(town: &Town) -> usize {
    while worker::step(&town.router.outbox, &community_services(town)).await.unwrap() > 0 {}
    town.texts("SELECT id FROM service_matter WHERE ended_at = 0", &[]).await.len()
}

/// Runs the worker until there are `matters` open matters and each request belongs to a matter of its own applicant.
async fn run_until_matters(town: &Town, matters: usize) {
    let cancel = CancellationToken::new();
    let task = tokio::spawn(worker::run(town.router.outbox.clone(), community_services(town), cancel.clone()));
    let owners = [town.owner("a/m:1").await.to_string(), town.owner("b/m:1").await.to_string()];
    let persons =
        "SELECT m.person FROM service_request r JOIN service_matter m ON m.id = r.matter WHERE r.news = 0 ORDER BY r.system";
    eventually(Duration::from_secs(20), "each matter belongs to its applicant", async || {
        town.texts(persons, &[]).await == owners
            && town.texts("SELECT id FROM service_matter WHERE ended_at = 0", &[]).await.len() == matters
    })
    .await;
    cancel.cancel();
    task.await.unwrap();
}

async fn matters_follow_a_merge_and_its_undoing(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![request("a"), request("b")]).await;
    run_until_matters(&town, 2).await;
    let merged = merge(&town).await;
    run_until_matters(&town, 1).await;
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    run_until_matters(&town, 2).await;
}

/// If the worker cannot read when it last ran, it must retry instead of looking back only a week.
async fn old_merge_is_applied_after_a_start_during_a_database_outage(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![request("a"), request("b")]).await;
    assert_eq!(work(&town).await, 2);
    merge(&town).await;
    let (store, then) = (&town.stewardship.store, clock::millis() - 21 * clock::DAY_MS);
    let sent = "INSERT INTO service_telling (id, matter, partner, body, state, at) VALUES ('t', 'm', 'p', '', 'sent', $1)";
    for sql in ["UPDATE identity_event SET at = $1", sent] {
        assert!(store.write(sql, &[then.into()]).await.unwrap() > 0, "{sql}");
    }
    store.write("ALTER TABLE service_telling RENAME TO away", &[]).await.unwrap();
    let comes_back = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        store.write("ALTER TABLE away RENAME TO service_telling", &[]).await.unwrap();
    };
    tokio::join!(Box::pin(run_until_matters(&town, 1)), comes_back);
}

/// Here the existing matter goes with the split-off person, and the other request needs a new one.
async fn split_gives_the_namesakes_request_its_own_matter(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    town.route(vec![request("b")]).await;
    town.route(vec![request("a")]).await;
    run_until_matters(&town, 1).await;
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    run_until_matters(&town, 2).await;
}

/// The case carries the retired key, while the matter has the surviving one.
async fn case_in_flight_during_a_merge_reaches_its_matter(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![request("a")]).await;
    work(&town).await;
    let hers = json!({"category": "TA", "applicant_ref": "m:1", "applicant_name": "王芳", "status": "APPROVED",
        "apply_date": clock::iso_date(clock::today())});
    town.route_interleaved(vec![with_fields(super::dibao(), &hers)], async { drop(merge(&town).await) }).await;
    assert_eq!(town.texts("SELECT status FROM service_case", &[]).await, ["APPROVED"]);
}

/// The new matter must not conflict with the claim of the withdrawn one.
async fn applicant_can_reapply_right_after_withdrawing(db: Db) {
    let town = namesakes(db).await;
    // Repeat, because a conflict would depend on the order of two IDs.
    for number in 0..6 {
        town.route(vec![numbered("a", number, ["m:1", "01008", "SUBMITTED"])]).await;
        assert_eq!(work(&town).await, 1);
        town.route(vec![numbered("a", number, ["m:1", "01008", "WITHDRAWN"])]).await;
    }
}

async fn applicant_and_item_can_be_corrected_in_one_version(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![numbered("a", 1, ["m:1", "01008", "SUBMITTED"]), numbered("a", 2, ["m:2", "01008", "SUBMITTED"])]).await;
    assert_eq!(work(&town).await, 2);
    town.route(vec![numbered("a", 2, ["m:1", "01001", "SUBMITTED"])]).await;
    assert_eq!(work(&town).await, 2);
}

async fn damaged_request_does_not_block_the_others(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![numbered("a", 1, ["m:1", "01008", "SUBMITTED"])]).await;
    work(&town).await;
    // Make the row and its body disagree, so that the matter cannot be written.
    town.stewardship.store.write("UPDATE service_matter SET version = 9", &[]).await.unwrap();
    town.route(vec![numbered("a", 1, ["m:1", "01008", "WITHDRAWN"]), request("b")]).await;
    assert_eq!(worker::step(&town.router.outbox, &community_services(&town)).await.unwrap(), 1);
    assert_eq!(town.texts("SELECT system FROM service_request WHERE news = 1", &[]).await, ["a"]);
    assert!(
        worker::step(&town.router.outbox, &community_services(&town)).await.is_err(),
        "the damaged request is still reported"
    );
}

async fn more_than_a_page_of_damaged_requests_blocks_no_others(db: Db) {
    let town = namesakes(db).await;
    let requests = |status| (0..201).map(|number| numbered("a", number, [&format!("n:{number}"), "01008", status])).collect();
    town.route(requests("SUBMITTED")).await;
    work(&town).await;
    town.stewardship.store.write("UPDATE service_matter SET version = 9", &[]).await.unwrap();
    town.route(requests("WITHDRAWN")).await;
    town.route(vec![request("b")]).await;
    assert!(worker::step(&town.router.outbox, &community_services(&town)).await.is_err());
    assert_eq!(worker::step(&town.router.outbox, &community_services(&town)).await.unwrap(), 1);
}

/// This happens when a request is missing from one full load.
async fn deleted_request_that_returns_gets_a_matter_again(db: Db) {
    let town = namesakes(db).await;
    let submitted = || numbered("a", 1, ["m:1", "01008", "SUBMITTED"]);
    for _ in 0..2 {
        town.route(vec![submitted()]).await;
        assert_eq!(work(&town).await, 1);
        town.route(vec![with_fields(submitted(), &json!({"_gone": true}))]).await;
        assert_eq!(work(&town).await, 0);
    }
}

/// Namesakes apply, withdraw and correct on three platforms while they are merged and split.
async fn random_scenario(town: Town, mut random: StdRng) {
    let (mut applicants, mut withdrawn) = (BTreeMap::new(), BTreeSet::new());
    for round in 0..8 {
        let mut records = Vec::new();
        for _ in 0..3 {
            let (system, number) = (*["a", "b", "c"].choose(&mut random).unwrap(), random.random_range(0..5));
            let reference = format!("m:{}", random.random_range(0..2));
            let item = if (round + number) % 4 == 0 { "02001" } else { "01008" };
            withdrawn.extend(random.random_bool(0.2).then_some((system, number)));
            let status = if withdrawn.contains(&(system, number)) { "WITHDRAWN" } else { "SUBMITTED" };
            let steps = json!({"steps": [{"step": status, "at": format!("2017-07-03T09:0{round}:00+08:00")}]});
            records.push(with_fields(numbered(system, number, [&reference, item, status]), &steps));
            applicants.insert(format!("JZ{number:04}{system}"), format!("{system}/{reference}"));
        }
        town.route_interleaved(records, decide(&town, &mut random)).await;
        if random.random_bool(0.7) {
            work(&town).await;
        }
        decide(&town, &mut random).await;
        if random.random_bool(0.5) {
            persons::apply_person_changes(&town.stewardship.store, &Keys::dry_run(), 0).await.unwrap();
        }
    }
    town.notify_all().await;
    work(&town).await;
    persons::apply_person_changes(&town.stewardship.store, &Keys::dry_run(), 0).await.unwrap();
    work(&town).await;
    let sql = "SELECT m.person FROM service_request r JOIN service_matter m ON m.id = r.matter WHERE r.request_no = $1 AND m.ended_at = 0";
    for (number, record) in applicants {
        for person in town.texts(sql, &[&number]).await {
            assert_eq!(person, town.owner(&record).await.as_str(), "{number}");
        }
    }
    let unwanted = "SELECT m.id FROM service_matter m WHERE m.ended_at = 0 \
        AND NOT EXISTS (SELECT 1 FROM service_request r WHERE r.matter = m.id AND r.status <> 'WITHDRAWN')";
    assert_eq!(town.texts(unwanted, &[]).await, [""; 0]);
    let unserved = "SELECT r.request_no FROM service_request r JOIN service_matter m ON m.id = r.matter \
        WHERE r.status <> 'WITHDRAWN' AND (m.ended_at > 0 OR m.item <> r.item)";
    assert_eq!(town.texts(unserved, &[]).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_matters_match_their_requests_after_random_changes() {
    // Seed 15 covers a request under a key that a split revives.
    with_seeds(9..17, random_scenario).await;
}
