//! What merges and splits do to eligibility, households and the data that receivers hold.

mod backfill;
mod eligibility;
mod emptied;
mod matters;
mod randomized;
mod renumbered;
mod replayed;
mod town;
mod v1_merges;

use std::sync::Arc;

use identity::index::{household, manual::DecisionContext};
use serde_json::{Value, json};
use settings::keys::Keys;
use settlement::{
    institution_api::{Caller, InstitutionApi, InstitutionCall},
    policy::Policy,
    processing::{SettlementRequest, SettlementService, opening::Balances},
};
use time::macros::date;

use crate::{
    settlement_api::{
        harness::{Harness, PHARMACY},
        offline_sales::sale,
    },
    store::{Db, on_both},
    support::eventually,
};
use town::{SourceRecord, Town};

on_both! {
    eligibility_follows_its_household_after_an_undo
    eligibility_stored_by_an_earlier_version_follows_an_undo
    uncovered_member_is_not_eligible_under_any_key
    undo_separates_two_single_person_households
    payment_in_flight_during_a_split_follows_its_record
    merge_is_resent_to_a_receiver_that_gets_the_retired_key_later
    record_moved_within_its_batch_is_delivered_with_the_final_key
    two_concurrent_decisions_both_succeed
    two_numbers_of_one_person_share_one_cap
    an_opening_balance_follows_a_merge_and_its_undoing
    cap_is_shared_when_one_number_ends_in_zeros
    cap_is_shared_for_offline_pharmacy_sales
    damaged_settlement_does_not_block_publishing_the_others
    failed_reassignment_does_not_block_notifications
    damaged_fact_does_not_block_reassigning_the_others
}

const NUMBERS: [&str; 2] = ["220171201001010108", "220171201001010124"];
const HOMES: [&str; 3] = ["长春市双阳区鹿乡镇信家村3组250号", "白城市洮北区和平路123号", "四平市铁西区英雄大路9号"];
const PHONES: [&str; 3] = ["13805802577", "13809299299", "13807316408"];

/// A person record of 王芳 with this ID number, address and phone.
fn person(system: &'static str, reference: &str, [number, home, phone]: [&str; 3]) -> SourceRecord {
    let mut record = json!({"person_ref": reference, "id_type": if number.is_empty() { "99" } else { "01" }, "id_number": number,
        "name": "王芳", "sex": "2", "birth_date": "2010-01-01", "address": home, "mobile": phone});
    record.as_object_mut().unwrap().retain(|_, value| value != "");
    (system, "person", record)
}

/// A payment that adds no new information about her.
fn payment(system: &'static str, reference: &str) -> SourceRecord {
    let record = json!({"payment_no": "P000001", "batch_no": "220171UD20170700", "purpose": "UD", "period": "201707",
        "payee_ref": reference, "payee_name": "王芳", "account_no": "6228480220171234564", "amount": "1.00", "status": "PLANNED"});
    (system, "assistance-payment", record)
}

fn family(system: &'static str, members: &[(&str, &str, bool)]) -> SourceRecord {
    let member = |((name, reference, covered), relation)| json!({"name": name, "person_ref": reference, "covered": covered, "relation": relation});
    let record = json!({"household_ref": "family:1", "head_name": members[0].0, "head_ref": members[0].1, "division_code": "220171001000",
        "hukou_type": "1", "member_count": members.len(), "members": members.iter().copied().zip(["02", "30"]).map(member).collect::<Vec<_>>()});
    (system, "household", record)
}

/// The same record with these fields overridden.
fn with_fields((system, dataset, mut record): SourceRecord, fields: &Value) -> SourceRecord {
    record.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    (system, dataset, record)
}

fn dibao() -> SourceRecord {
    let case = json!({"case_no": "220171UD20170601000123", "category": "UD", "household_ref": "family:1", "applicant_ref": "m:2",
        "applicant_name": "王建国", "division_code": "220171001000", "apply_date": "2017-06-01", "status": "IN_BENEFIT", "covered_count": 2,
        "near_relative": false, "history": [{"step": "SUBMITTED", "at": "2017-06-01T09:30:00+08:00"}]});
    ("b", "assistance-case", case)
}

fn settlement_service(town: &Town) -> SettlementService {
    SettlementService::new(town.stewardship.store.clone(), Keys::dry_run(), Arc::new(Policy::built_in().unwrap()))
}

async fn eligibility(town: &Town) -> [bool; 2] {
    let has = async |number| settlement_service(town).eligibility(number, date!(2017 - 07 - 03)).await.unwrap().eligible;
    [has(NUMBERS[0]).await, has(NUMBERS[1]).await]
}

/// Two namesakes, one in each of two systems.
async fn namesakes(db: Db) -> Town {
    let town = Town::new(db).await;
    town.route(vec![person("a", "m:1", [NUMBERS[0], HOMES[0], ""]), person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    town
}

async fn merge(town: &Town) -> String {
    town.stewardship.merge(&town.owner("a/m:1").await, &town.owner("b/m:1").await, "by mistake", false).await.unwrap().change
}

/// Grants dibao to the second namesake's father. Returns the event IDs of the household, the case and a payment to her.
async fn grant(town: &Town, covered: bool) -> Vec<String> {
    let home = family("b", &[("王建国", "m:2", true), ("王芳", "m:1", covered)]);
    town.route(vec![home, dibao(), payment("b", "m:1")]).await
}

async fn undo_moves_eligibility_back(db: Db, is_old: bool) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let events = grant(&town, true).await;
    if is_old {
        town.stewardship.store.write("UPDATE person_event SET records = '?'", &[]).await.unwrap();
    }
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    assert_eq!(eligibility(&town).await, [false, true]);
    town.assert_assigned(&[(&events[1], "b/m:2"), (&events[2], "b/m:1")]).await;
    for (record, is_hers) in [("a/m:1", false), ("b/m:1", true)] {
        let citizen = town.stewardship.citizen(&town.owner(record).await, false).await.unwrap();
        assert_eq!(town.notify_all().await[&events[0]].contains(citizen.person_key.as_str()), is_hers);
        assert_eq!(citizen.households.len(), usize::from(is_hers));
        assert_eq!(citizen.agreements.iter().any(|under| under.datasets.contains("assistance-payment")), is_hers);
    }
}

async fn eligibility_follows_its_household_after_an_undo(db: Db) {
    undo_moves_eligibility_back(db, false).await;
}

async fn eligibility_stored_by_an_earlier_version_follows_an_undo(db: Db) {
    undo_moves_eligibility_back(db, true).await;
}

async fn uncovered_member_is_not_eligible_under_any_key(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    grant(&town, false).await;
    assert_eq!(eligibility(&town).await, [false, false]);
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    assert_eq!(eligibility(&town).await, [false, false]);
}

async fn undo_separates_two_single_person_households(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    town.route(["a", "b"].map(|system| family(system, &[("王芳", "m:1", true)])).to_vec()).await;
    assert_eq!(town.texts("SELECT household_key FROM household", &[]).await.len(), 1);
    let lived_in = "SELECT DISTINCT household_key FROM household_source";
    let before = town.texts(lived_in, &[]).await;
    let parted = town.stewardship.undo(&merged, "namesakes").await.unwrap();
    for system in ["a", "b"] {
        let key = town.owner(&format!("{system}/m:1")).await;
        let home = household::of_person(&town.stewardship.store, &key).await.unwrap().remove(0);
        assert_eq!((home.head.as_str(), home.members.len(), home.systems.concat().as_str()), (key.as_str(), 1, system));
    }
    // Undoing the undo leaves one household again.
    town.stewardship.undo(&parted.change, "a mistake").await.unwrap();
    assert_eq!(town.texts(lived_in, &[]).await, before);
}

/// Backdates merges and splits, as if they were made on a machine whose clock is behind.
async fn an_hour_behind(town: &Town) {
    town.stewardship.store.write("UPDATE identity_event SET at = at - 3600000", &[]).await.unwrap();
}

async fn payment_in_flight_during_a_split_follows_its_record(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let split = async {
        town.stewardship.undo(&merged, "namesakes").await.unwrap();
        town.notify_all().await;
        an_hour_behind(&town).await;
    };
    let events = town.route_interleaved(vec![payment("a", "m:1"), payment("b", "m:1")], split).await;
    town.assert_assigned(&[(&events[0], "a/m:1"), (&events[1], "b/m:1")]).await;
}

/// A split must lock facts before links, like the router. Otherwise the two can deadlock.
#[tokio::test(flavor = "multi_thread")]
async fn split_waiting_for_a_fact_holds_no_link_lock() {
    let town = namesakes(Db::new(db::Backend::Postgres).await).await;
    let merged = merge(&town).await;
    grant(&town, true).await;
    let mut router = town.stewardship.store.begin().await.unwrap();
    router.execute("UPDATE fact SET due = 1", &[]).await.unwrap();
    let router_commits = async {
        crate::support::lock_order::waiting(&town.stewardship.store, 1).await;
        router.execute("UPDATE fact_link SET gone = gone", &[]).await.unwrap();
        router.commit().await.unwrap();
    };
    let (undone, ()) = tokio::join!(Box::pin(town.stewardship.undo(&merged, "namesakes")), Box::pin(router_commits));
    undone.unwrap();
}

async fn damaged_fact_does_not_block_reassigning_the_others(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let events = grant(&town, true).await;
    town.stewardship.store.write("UPDATE fact SET body = 'damaged', at = 1 WHERE dataset = 'household'", &[]).await.unwrap();
    assert!(town.stewardship.undo(&merged, "namesakes").await.is_err(), "other keys may decrypt it");
    crate::support::process::runs_with(&town.stewardship.store, &Keys::dry_run()).await;
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    town.assert_assigned(&[(&events[2], "b/m:1")]).await;
}

async fn failed_reassignment_does_not_block_notifications(db: Db) {
    let town = namesakes(db).await;
    let merged = merge(&town).await;
    let split = async { drop(town.stewardship.undo(&merged, "namesakes").await.unwrap()) };
    town.route_interleaved(vec![family("b", &[("王芳", "m:1", true)])], split).await;
    town.stewardship.store.write("UPDATE fact SET body = 'damaged'", &[]).await.unwrap();
    let anothers =
        "INSERT INTO identity_late SELECT 'later', MAX(change), MAX(at) + 1, 'another', '', 'follow' FROM identity_late";
    town.stewardship.store.write(anothers, &[]).await.unwrap();
    assert!(town.notify_once().await.is_err());
    assert_eq!(town.texts("SELECT DISTINCT person_key FROM identity_late", &[]).await, [town.owner("a/m:1").await.as_str()]);
    assert_eq!(
        town.texts("SELECT kind FROM identity_event WHERE published = 1 ORDER BY at", &[]).await,
        ["person.merged", "person.split"]
    );
    // Even a full page of stuck entries must not block later ones.
    let store = &town.stewardship.store;
    let stuck = "INSERT INTO identity_late SELECT 'stuck', MAX(change), 0, MAX(person_key), '', 'follow' FROM identity_late";
    store.write(stuck, &[]).await.unwrap();
    for n in 0..7 {
        let twice = format!("SELECT id || '{n}', change, at, person_key, led_to, step FROM identity_late WHERE at = 0");
        store.write(&format!("INSERT INTO identity_late {twice}"), &[]).await.unwrap();
    }
    let behind = "INSERT INTO identity_late SELECT 'later', MAX(change), 1, 'another', '', 'follow' FROM identity_late";
    store.write(behind, &[]).await.unwrap();
    for _ in 0..2 {
        assert!(town.notify_once().await.is_err());
    }
    assert!(town.texts("SELECT id FROM identity_late WHERE id = 'later'", &[]).await.is_empty());
}

async fn merge_is_resent_to_a_receiver_that_gets_the_retired_key_later(db: Db) {
    let town = namesakes(db).await;
    let merged = async {
        merge(&town).await;
        town.notify_all().await;
        an_hour_behind(&town).await;
    };
    let events = town.route_interleaved(vec![payment("b", "m:1")], merged).await;
    town.assert_assigned(&[(&events[0], "a/m:1")]).await;
}

/// The record is routed before the merge but committed too late for the split's event list. The receiver must still end up with
/// the right person.
#[tokio::test(flavor = "multi_thread")]
async fn merge_undone_before_notification_misassigns_no_record() {
    let town = namesakes(Db::new(db::Backend::Postgres).await).await;
    town.route(vec![payment("b", "m:1")]).await;
    town.notify_all().await;
    town.stewardship.undo(&merge(&town).await, "namesakes").await.unwrap();
    let (holds, held) = tokio::sync::oneshot::channel();
    let hold_commits = async {
        let mut tx = town.stewardship.store.begin().await.unwrap();
        tx.execute("LOCK TABLE arrival IN SHARE MODE", &[]).await.unwrap();
        assert!(holds.send(tx).is_ok());
    };
    let blocked = "SELECT CAST(COUNT(*) AS TEXT) FROM pg_locks WHERE relation = to_regclass('arrival') AND NOT granted \
                   AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
    let has = async |commits: u8| {
        eventually(town::TIMEOUT, "the commits wait", async || town.texts(blocked, &[]).await == [commits.to_string()]).await;
    };
    let publishes = async {
        has(1).await;
        town.notify_once().await.unwrap();
    };
    let unlocks = async {
        let tx = held.await.unwrap();
        has(2).await;
        tx.commit().await.unwrap();
    };
    let routes = town.route_interleaved(vec![payment("b", "m:1")], hold_commits);
    let (events, (), ()) = tokio::join!(Box::pin(routes), Box::pin(publishes), Box::pin(unlocks));
    town.assert_assigned(&[(&events[0], "b/m:1")]).await;
}

/// The second record looks like the first person until the third arrives in the same batch.
async fn record_moved_within_its_batch_is_delivered_with_the_final_key(db: Db) {
    let town = Town::new(db).await;
    let said = [("m:1", [NUMBERS[0], HOMES[0], PHONES[0]]), ("m:2", ["", "", PHONES[1]]), ("m:3", ["", HOMES[1], PHONES[1]])];
    let events = town.route(said.map(|(reference, said)| person("a", reference, said)).to_vec()).await;
    assert_ne!(town.owner("a/m:1").await, town.owner("a/m:3").await);
    town.assert_assigned(&[(&events[0], "a/m:1"), (&events[1], "a/m:3")]).await;
}

/// Both read the same ledger head, and neither may fail for that.
async fn two_concurrent_decisions_both_succeed(db: Db) {
    let town = namesakes(db).await;
    town.route(vec![family("a", &[("李强", "m:2", true)]), family("b", &[("王建国", "m:2", true)])]).await;
    let mut keys = Vec::new();
    for record in ["a/m:1", "b/m:1", "a/m:2", "b/m:2"] {
        keys.push(town.owner(record).await);
    }
    let merges = keys.chunks(2).map(|two| town.stewardship.merge(&two[0], &two[1], "one person", false));
    futures_util::future::try_join_all(merges).await.unwrap();
}

fn bill(visit: usize) -> SettlementRequest {
    bill_of(visit, NUMBERS[visit % 2])
}

fn bill_of(visit: usize, number: &str) -> SettlementRequest {
    let bill = json!({"institution": "220105H00001", "visit_no": format!("v{visit}"), "id_number": number, "category": "DB",
            "service": "outpatient_chronic", "division": "220105", "admit_date": "2017-07-03", "total": "1000.00", "in_scope": "1000.00"});
    SettlementRequest::read(bill.as_object().unwrap()).unwrap()
}

async fn damaged_settlement_does_not_block_publishing_the_others(db: Db) {
    let (town, keys) = (namesakes(db).await, Keys::dry_run());
    grant(&town, true).await;
    for visit in [1, 3] {
        settlement_service(&town).settle(&bill(visit)).await.unwrap();
    }
    town.stewardship.store.write("UPDATE settlement SET body = 'damaged' WHERE visit_no = 'v1'", &[]).await.unwrap();
    // Add more than a page of damaged settlements with the same timestamp.
    let more = "INSERT INTO settlement (settle_no, idem_key, request_hash, institution, visit_no, person, year, category, service, division, \
                county, total, aid, personal, deductible, status, reverses, settled_on, settled_at, recon, clearing_no, body) \
                SELECT value ->> 0, value ->> 0, '', '', 'v1', '', 0, '', '', '', '', 0, 0, 0, 0, 'SETTLED', '', '', 0, '', '', 'damaged' FROM {rows}";
    town.stewardship.store.write(more, &[db::Arg::rows((0..600).map(|number| format!("S{number}")))]).await.unwrap();
    let publish = || settlement::processing::publish::publish_batch(&town.router.outbox, &town.stewardship.store, &keys);
    assert_eq!(publish().await.unwrap(), 1);
    assert_eq!(publish().await.unwrap_err().fault().code, db::sealed::UNDECRYPTABLE);
    assert_eq!(town.texts("SELECT DISTINCT visit_no FROM settlement WHERE told = ''", &[]).await, ["v1"]);
}

async fn two_numbers_of_one_person_share_one_cap(db: Db) {
    let town = namesakes(db).await;
    let (merged, window) = (merge(&town).await, settlement_service(&town));
    grant(&town, true).await;
    let settle = async |visit| window.settle(&bill(visit)).await.unwrap().aid_pay;
    assert_eq!([settle(0).await, settle(1).await], ["600.00"; 2]);
    let result = window.eligibility(NUMBERS[0], date!(2017 - 07 - 03)).await.unwrap();
    assert_eq!(result.cap_left["outpatient_chronic"], "800.00");
    let mut paid = futures_util::future::join_all((2..6).map(&settle)).await;
    paid.sort();
    assert_eq!(paid, ["0.00", "0.00", "200.00", "600.00"]);
    assert_eq!(window.quote(&bill(6)).await.unwrap().aid_pay, "0.00");
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    assert_eq!(window.quote(&bill(6)).await.unwrap().aid_pay, "600.00");
}

async fn an_opening_balance_follows_a_merge_and_its_undoing(db: Db) {
    let town = namesakes(db).await;
    let (service, mut balances) = (settlement_service(&town), Balances::new(2017));
    let file = format!("id_number,service,aid_paid,deductible_used\n{},outpatient_chronic,1900,0", NUMBERS[0]);
    assert_eq!(balances.add_file("balances.csv", &file), []);
    service.import_opening_balances(&balances).await.unwrap();
    let aid_under_other_number = async || service.quote(&bill_of(0, NUMBERS[1])).await.unwrap().aid_pay;
    assert_eq!(aid_under_other_number().await, "600.00");
    let merged = merge(&town).await;
    assert_eq!(aid_under_other_number().await, "100.00");
    town.stewardship.undo(&merged, "namesakes").await.unwrap();
    assert_eq!(aid_under_other_number().await, "600.00");
}

/// Pre-settles the same visit under this number and returns the aid. Registers the hospital on first use.
async fn presettled(town: &Town, number: &str) -> Value {
    let hospital = json!({"type": "HOSPITAL", "division_code": "220171001000", "designated": true, "status": "open", "contract_from": "2017-01-01"});
    let sql = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
               VALUES ('h', 'institution', 's', 'H1', '', 'e', 1, $1, 1, 0, 0) ON CONFLICT DO NOTHING";
    town.stewardship.store.write(sql, &[town.stewardship.keys.seal(hospital.to_string().as_bytes()).into()]).await.unwrap();
    let caller = Caller { institution: "H1".to_owned(), partner: "hospitals".to_owned(), persons_per_day: None };
    let bill = json!({"visit_no": "v1", "id_number": number, "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "1000.00", "in_scope": "1000.00"});
    let api = InstitutionApi::new(settlement_service(town), 0);
    let response = Box::pin(api.call(&caller, InstitutionCall::PreSettle, bill.as_object().unwrap())).await.unwrap();
    response["aid_pay"].clone()
}

/// Such a number has no holder in the index, but her cap must still carry over.
async fn cap_is_shared_when_one_number_ends_in_zeros(db: Db) {
    const ZEROS: &str = "220171201001017000";
    let town = Town::new(db).await;
    let window = settlement_service(&town);
    town.route(vec![person("a", "m:1", [ZEROS, HOMES[0], ""])]).await;
    for visit in 0..3 {
        assert_eq!(window.settle(&bill_of(visit, ZEROS)).await.unwrap().aid_pay, "600.00");
    }
    let (_, dataset, case) =
        with_fields(dibao(), &json!({"applicant_ref": "m:1", "applicant_name": "王芳", "applicant_id_number": ZEROS}));
    town.route(vec![("a", dataset, case)]).await;
    assert_eq!(presettled(&town, ZEROS).await, "200.00");
    town.route(vec![person("b", "m:1", [NUMBERS[1], HOMES[1], ""])]).await;
    if town.owner("a/m:1").await != town.owner("b/m:1").await {
        merge(&town).await;
    }
    assert_eq!(window.settle(&bill(3)).await.unwrap().aid_pay, "200.00");
    assert_eq!(presettled(&town, ZEROS).await, "0.00", "a visit from before the merge has no cap of its own");
    // The bills may be those of another who has that number.
    let mut other = person("c", "m:1", [ZEROS, HOMES[2], ""]);
    other.2["name"] = json!("李秀梅");
    town.route(vec![other]).await;
    assert_eq!(window.quote(&bill(5)).await.unwrap().aid_pay, "600.00");
    assert_eq!(presettled(&town, ZEROS).await, "200.00");
}

async fn cap_is_shared_for_offline_pharmacy_sales(db: Db) {
    let side = Harness::start(&db, 2).await;
    let (hub, sell) =
        (&side.running.hub, async |sales, key| side.post(PHARMACY, "/v1/aid/till", json!({"sales": sales}), key).await.1);
    let mut tx = hub.store.begin().await.unwrap();
    let keys = tx.read("SELECT person_key FROM person_identifier", &[]).await.unwrap();
    hub.index.merge(&mut tx, &keys[0].str(0).into(), &keys[1].str(0).into(), &DecisionContext::default()).await.unwrap();
    tx.commit().await.unwrap();
    sell([sale(1, 0, "90.00", 0), sale(2, 1, "90.00", 0)], "t1").await;
    let list = side.get(PHARMACY, "/v1/aid/till").await.1;
    assert_eq!(list["list"].as_str().unwrap().matches("120.00").count(), 2, "{list}");
    let sold = sell([sale(3, 0, "90.00", 0), sale(4, 1, "90.00", 0)], "t2").await;
    assert_eq!([0, 1].map(|line| sold["results"][line]["aid_pay"].clone()), ["90.00", "30.00"]);
    side.running.stop().await;
}
