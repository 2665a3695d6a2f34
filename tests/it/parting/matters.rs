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
    Town, Word, but,
    chance::{decide, with_seeds},
    merge, namesakes,
};
use crate::{
    store::{Db, on_both},
    support::eventually,
};

on_both! {
    matters_follow_a_merge_and_its_undoing
    a_merge_of_weeks_ago_is_followed_after_a_start_without_the_store
    a_namesakes_request_gets_a_matter_of_its_own
    a_case_that_a_merge_overtakes_reaches_its_matter
    who_withdraws_may_ask_again_at_once
    citizen_and_item_are_corrected_in_one_word
    a_damaged_request_stops_only_itself
    so_do_more_of_them_than_a_page_holds
    a_request_that_comes_back_has_a_matter_again
}

fn request(system: &'static str) -> Word {
    let record = json!({"request_no": format!("JZ000{system}"), "item_code": "01008", "dept": "01", "channel": "window",
        "division_code": "220171001001", "applicant_ref": "m:1", "applicant_name": "王芳", "status": "ACCEPTED",
        "steps": [{"step": "ACCEPTED", "at": "2017-07-03T09:00:00+08:00"}]});
    (system, "service-request", record)
}

/// A version of the service request with this number.
fn numbered(system: &'static str, number: u32, [reference, item, status]: [&str; 3]) -> Word {
    let number = format!("JZ{number:04}{system}");
    but(
        request(system),
        &json!({"_of": number, "request_no": number, "applicant_ref": reference, "item_code": item, "status": status,
            "steps": [{"step": status, "at": "2017-07-03T09:00:00+08:00"}]}),
    )
}

fn desk(town: &Town) -> community::CommunityServices {
    community::CommunityServices {
        store: town.desk.store.clone(),
        keys: Keys::dry_run(),
        agreements: town.agreements.clone(),
        officer: None,
    }
}

/// Processes all pending requests and returns the number of open matters.
async fn work(town: &Town) -> usize {
    while worker::step(town.bus.as_ref(), &desk(town)).await.unwrap() > 0 {}
    town.texts("SELECT id FROM service_matter WHERE ended_at = 0", &[]).await.len()
}

/// Runs the worker until there are `matters` open matters and each request belongs to a matter of its own applicant.
async fn come_to(town: &Town, matters: usize) {
    let cancel = CancellationToken::new();
    let task = tokio::spawn(worker::run(town.bus.clone(), desk(town), cancel.clone()));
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
    town.say(vec![request("a"), request("b")]).await;
    come_to(&town, 2).await;
    let merged = merge(&town).await;
    come_to(&town, 1).await;
    town.desk.undo(&merged, "namesakes").await.unwrap();
    come_to(&town, 2).await;
}

/// If the worker cannot read when it last ran, it must retry instead of looking back only a week.
async fn a_merge_of_weeks_ago_is_followed_after_a_start_without_the_store(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![request("a"), request("b")]).await;
    assert_eq!(work(&town).await, 2);
    merge(&town).await;
    let (store, then) = (&town.desk.store, clock::millis() - 21 * clock::DAY_MS);
    let sent = "INSERT INTO service_telling (id, matter, partner, body, state, at) VALUES ('t', 'm', 'p', '', 'sent', $1)";
    for sql in ["UPDATE identity_event SET at = $1", sent] {
        assert!(store.write(sql, &[then.into()]).await.unwrap() > 0, "{sql}");
    }
    store.write("ALTER TABLE service_telling RENAME TO away", &[]).await.unwrap();
    let comes_back = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        store.write("ALTER TABLE away RENAME TO service_telling", &[]).await.unwrap();
    };
    tokio::join!(Box::pin(come_to(&town, 1)), comes_back);
}

/// Here the existing matter goes with the split-off person, and the other request needs a new one.
async fn a_namesakes_request_gets_a_matter_of_its_own(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    town.say(vec![request("b")]).await;
    town.say(vec![request("a")]).await;
    come_to(&town, 1).await;
    town.desk.undo(&merged, "namesakes").await.unwrap();
    come_to(&town, 2).await;
}

/// The case carries the retired key, while the matter has the surviving one.
async fn a_case_that_a_merge_overtakes_reaches_its_matter(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![request("a")]).await;
    work(&town).await;
    let hers = json!({"category": "TA", "applicant_ref": "m:1", "applicant_name": "王芳", "status": "APPROVED",
        "apply_date": clock::iso_date(clock::today())});
    town.overtaken(vec![but(super::dibao(), &hers)], async { drop(merge(&town).await) }).await;
    assert_eq!(town.texts("SELECT status FROM service_case", &[]).await, ["APPROVED"]);
}

/// The new matter must not conflict with the claim of the withdrawn one.
async fn who_withdraws_may_ask_again_at_once(db: Db) {
    let town = namesakes(db).await;
    // Repeat, because a conflict would depend on the order of two IDs.
    for number in 0..6 {
        town.say(vec![numbered("a", number, ["m:1", "01008", "SUBMITTED"])]).await;
        assert_eq!(work(&town).await, 1);
        town.say(vec![numbered("a", number, ["m:1", "01008", "WITHDRAWN"])]).await;
    }
}

async fn citizen_and_item_are_corrected_in_one_word(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![numbered("a", 1, ["m:1", "01008", "SUBMITTED"]), numbered("a", 2, ["m:2", "01008", "SUBMITTED"])]).await;
    assert_eq!(work(&town).await, 2);
    town.say(vec![numbered("a", 2, ["m:1", "01001", "SUBMITTED"])]).await;
    assert_eq!(work(&town).await, 2);
}

async fn a_damaged_request_stops_only_itself(db: Db) {
    let town = namesakes(db).await;
    town.say(vec![numbered("a", 1, ["m:1", "01008", "SUBMITTED"])]).await;
    work(&town).await;
    // Make the row and its body disagree, so that the matter cannot be written.
    town.desk.store.write("UPDATE service_matter SET version = 9", &[]).await.unwrap();
    town.say(vec![numbered("a", 1, ["m:1", "01008", "WITHDRAWN"]), request("b")]).await;
    assert_eq!(worker::step(town.bus.as_ref(), &desk(&town)).await.unwrap(), 1);
    assert_eq!(town.texts("SELECT system FROM service_request WHERE news = 1", &[]).await, ["a"]);
    assert!(worker::step(town.bus.as_ref(), &desk(&town)).await.is_err(), "the damaged request is still reported");
}

async fn so_do_more_of_them_than_a_page_holds(db: Db) {
    let town = namesakes(db).await;
    let requests = |status| (0..201).map(|number| numbered("a", number, [&format!("n:{number}"), "01008", status])).collect();
    town.say(requests("SUBMITTED")).await;
    work(&town).await;
    town.desk.store.write("UPDATE service_matter SET version = 9", &[]).await.unwrap();
    town.say(requests("WITHDRAWN")).await;
    town.say(vec![request("b")]).await;
    assert!(worker::step(town.bus.as_ref(), &desk(&town)).await.is_err());
    assert_eq!(worker::step(town.bus.as_ref(), &desk(&town)).await.unwrap(), 1);
}

/// This happens when a request is missing from one full load.
async fn a_request_that_comes_back_has_a_matter_again(db: Db) {
    let town = namesakes(db).await;
    let submitted = || numbered("a", 1, ["m:1", "01008", "SUBMITTED"]);
    for _ in 0..2 {
        town.say(vec![submitted()]).await;
        assert_eq!(work(&town).await, 1);
        town.say(vec![but(submitted(), &json!({"_gone": true}))]).await;
        assert_eq!(work(&town).await, 0);
    }
}

/// Namesakes apply, withdraw and correct on three platforms while they are merged and split.
async fn live(town: Town, mut random: StdRng) {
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
            records.push(but(numbered(system, number, [&reference, item, status]), &steps));
            applicants.insert(format!("JZ{number:04}{system}"), format!("{system}/{reference}"));
        }
        town.overtaken(records, decide(&town, &mut random)).await;
        if random.random_bool(0.7) {
            work(&town).await;
        }
        decide(&town, &mut random).await;
        if random.random_bool(0.5) {
            persons::apply_person_changes(&town.desk.store, &Keys::dry_run(), 0).await.unwrap();
        }
    }
    town.tell().await;
    work(&town).await;
    persons::apply_person_changes(&town.desk.store, &Keys::dry_run(), 0).await.unwrap();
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
    with_seeds(9..17, live).await;
}
