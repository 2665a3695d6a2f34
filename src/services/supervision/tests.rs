use serde_json::{Value, json};
use tempfile::TempDir;

use super::{actions, batch_result::BatchResult, engine::RuleEngine, rule};
use db::Store;
use model::{china::keyed_hash::KeyedHash, event::cloud_event::placeholder_event, schema::SchemaRegistry};
use settings::keys::Keys;
use versions::facts::{
    self, Fact,
    alert::{self, Filter},
};

mod accounts;
mod built_in;
mod false_positives;
mod large_units;
mod leads;
mod links;
mod scheduling;
mod shards;
mod updates;

/// Loads the repository's schemas.
pub(super) fn schemas() -> SchemaRegistry {
    SchemaRegistry::load("../../../schemas".as_ref(), std::sync::Arc::new(model::china::codes::has)).unwrap()
}

/// A database with facts about fictional persons.
struct Fixture {
    store: Store,
    _dir: TempDir,
}

impl Fixture {
    async fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        Self { store, _dir: dir }
    }

    /// Stores one record of a system as a fact about these persons.
    async fn ingest(&self, system: &str, dataset: &str, subject: &str, persons: &[&str], record: Value) {
        let mut event = placeholder_event(b"");
        event.data.quality = serde_json::from_value(record["quality"].clone()).unwrap_or_default();
        event.source = format!("/systems/{system}");
        event.kind = format!("{dataset}.{}", record["op"].as_str().unwrap_or("upsert"));
        event.subject = subject.to_owned();
        record["time"].as_str().unwrap_or("2017-07-01T00:00:00+08:00").clone_into(&mut event.time);
        record["division"].as_str().unwrap_or("220105004001").clone_into(&mut event.division);
        event.data.record = record;
        let persons: Vec<String> = persons.iter().map(|person| (*person).to_owned()).collect();
        let keys = Keys::dry_run();
        let object = format!("{system}/{dataset}/{subject}");
        let fact = Fact::of(&event, &object, &persons, &KeyedHash::new(&keys.hmac)).unwrap();
        let mut tx = self.store.begin().await.unwrap();
        facts::store(&mut tx, &keys, &[fact]).await.unwrap();
        tx.commit().await.unwrap();
    }

    async fn texts(&self, sql: &str) -> Vec<String> {
        self.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect()
    }

    fn engine(&self, only: Option<&str>) -> RuleEngine {
        RuleEngine::new(self.store.clone(), Keys::dry_run(), built_in::rules(only))
    }

    /// Evaluates the due facts of `shards` without saving the result.
    async fn evaluate(&self, shards: &[u16]) -> BatchResult {
        let engine = self.engine(None);
        let page = engine.due_page(shards, "").await.unwrap();
        engine.evaluate_due(page.facts.into_iter().collect()).await.unwrap()
    }

    /// Runs the rules and returns the open alerts as `rule subject`.
    async fn open(&self) -> Vec<String> {
        self.engine(None).drain().await.unwrap();
        let filter = Filter { state: Some("open".to_owned()), limit: 100, ..Filter::default() };
        let alerts = alert::list(&self.store, &filter).await.unwrap();
        let mut lines: Vec<String> = alerts.iter().map(|alert| format!("{} {}", alert.rule, alert.subject)).collect();
        lines.sort();
        lines
    }
}

fn payment(period: &str, status: &str, account: &str, name: &str) -> Value {
    json!({ "purpose": "UD", "period": period, "amount": "480.00", "status": status, "account_no": account, "payee_name": name })
}

fn case(category: &str, status: &str) -> Value {
    json!({ "category": category, "status": status, "apply_date": "2016-01-05", "self_care": "2", "amount_month": "500.00",
        "history": [{ "step": "SUBMITTED", "at": "2016-01-05T09:00:00+08:00" }, { "step": status, "at": "2017-01-10T09:00:00+08:00" }] })
}

#[test]
fn the_shipped_rules_are_built_in() {
    let [rules, built_in] = ["../../../config/rules", "no such folder"].map(|folder| rule::load(folder.as_ref()).unwrap());
    let ids = |rules: &[rule::Rule]| rules.iter().map(|rule| rule.definition.id.clone()).collect::<Vec<_>>();
    let shipped = ["R1", "R2", "R3", "R4", "R5", "R6", "R7", "R8", "R9", "R10"];
    assert_eq!(ids(&rules)[..10], shipped);
    assert_eq!(ids(&rules), ids(&built_in));
    assert_eq!(rules[0].owner_of("220105004001"), "220105000000");
}

#[tokio::test]
async fn r1_finds_payments_after_death_including_by_account() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-payment", "before", &["p1"], payment("201705", "PAID", "622", "王丽")).await;
    world.ingest("urban-dibao", "assistance-payment", "after", &["p1"], payment("201706", "PAID", "622", "王丽")).await;
    world.ingest("urban-dibao", "assistance-payment", "returned", &["p1"], payment("201706", "RETURNED", "622", "王丽")).await;
    world
        .ingest("fund-payment", "assistance-payment", "bank", &["account-of-p1"], payment("201707", "SENT", "622", "王丽"))
        .await;
    world.ingest("urban-dibao", "assistance-payment", "other", &["p2"], payment("201706", "PAID", "623", "李刚")).await;
    assert!(world.open().await.is_empty());
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-05-20" })).await;
    assert_eq!(world.open().await, ["R1 after", "R1 bank"]);
    let found = world.engine(Some("R1")).backtest().await.unwrap();
    assert_eq!((found.alerts.len(), found.alerts.values().map(|alert| alert.amount).sum::<i64>()), (2, 96_000));
    assert!(found.failed.is_empty() && found.alerts.values().all(|alert| alert.evidence[0]["dataset"] == "funeral-record"));
    // The date of death is corrected.
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-08-20" })).await;
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn r2_finds_double_coverage_including_by_household() {
    let world = Fixture::new().await;
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case("TK", "IN_BENEFIT")).await;
    let with_house = |mut case: Value| {
        case["household_ref"] = json!("family:7");
        case
    };
    world.ingest("rural-dibao", "assistance-case", "rd", &["p2"], with_house(case("RD", "IN_BENEFIT"))).await;
    assert!(world.open().await.is_empty());
    world.ingest("rural-dibao", "household", "h", &["p2", "p1"], json!({ "household_ref": "family:7" })).await;
    assert_eq!(world.open().await, ["R2 rd"]);
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case("TK", "TERMINATED")).await;
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn r3_r4_r5_and_r7_compare_the_records_of_one_person() {
    let world = Fixture::new().await;
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case("TK", "IN_BENEFIT")).await;
    let subsidy = |kind: &str| json!({ "kind": kind, "status": "active", "amount_month": "100.00" });
    world.ingest("disability-subsidy", "welfare-entitlement", "care", &["p1"], subsidy("DIS_CARE")).await;
    world.ingest("disability-subsidy", "welfare-entitlement", "fine", &["p9"], subsidy("DIS_CARE")).await;
    world.ingest("senior-allowance", "welfare-entitlement", "free", &["p1"], subsidy("SENIOR")).await;
    let settled =
        |category: &str| json!({ "category": category, "status": "SETTLED", "admit_date": "2017-03-01", "aid_pay": "12.34" });
    world.ingest("med-aid", "medical-settlement", "wrong", &["p1"], settled("DB")).await;
    world.ingest("med-aid", "medical-settlement", "right", &["p1"], settled("TK")).await;
    let mut urban = case("UD", "IN_BENEFIT");
    urban["household_ref"] = json!("family:8");
    world.ingest("urban-dibao", "assistance-case", "ud", &["p3"], urban).await;
    world.ingest("urban-dibao", "household", "h8", &["p3", "p4"], json!({ "household_ref": "family:8" })).await;
    let act = |day: &str| json!({ "business": "IB", "registered_at": day, "cancelled": false });
    world.ingest("marriage", "marriage-registration", "old", &["p4", "p5"], act("2016-12-31")).await;
    assert_eq!(world.open().await, ["R3 care", "R5 wrong"]);
    world.ingest("marriage", "marriage-registration", "new", &["p4", "p5"], act("2017-02-01")).await;
    let filing = json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": "certificate:8" });
    world.ingest("assist-oversight", "oversight-filing", "f", &["p6"], filing).await;
    assert_eq!(world.open().await, ["R3 care", "R4 ud", "R5 wrong", "R7 f"]);
}

#[tokio::test]
async fn r6_r8_r9_and_r10_check_one_record_or_one_account() {
    let world = Fixture::new().await;
    let notice = |kind: &str, to: &str| json!({ "kind": kind, "from_date": "2017-07-01", "to_date": to });
    world.ingest("disclosure", "disclosure-notice", "short", &[], notice("REVIEW", "2017-07-06")).await;
    world.ingest("disclosure", "disclosure-notice", "week", &[], notice("APPROVAL", "2017-07-07")).await;
    world.ingest("disclosure", "disclosure-notice", "list", &[], notice("LIST", "2017-07-02")).await;
    let org = |kind: &str| json!({ "uscc": "52220105MJ0000000X", "type": kind, "division_code": "220105000000" });
    world.ingest("social-org", "social-organization", "good", &[], org("2")).await;
    world.ingest("social-org", "social-organization", "bad", &[], org("1")).await;
    let complaint =
        |unit: &str| json!({ "status": "ASSIGNED", "assigned_to": unit, "target": { "division_code": "220105004000" } });
    world.ingest("hotline", "complaint", "own", &[], complaint("220105004000")).await;
    world.ingest("hotline", "complaint", "above", &[], complaint("220105000000")).await;
    let mut due = payment("201706", "PAID", "622", "王丽");
    due["case_no"] = json!("220105UD20160105000007");
    world.ingest("urban-dibao", "assistance-payment", "due", &["p1"], due).await;
    for (subject, name) in [("heard", "王莉"), ("guardian", "陈强(由监护人代领)"), ("stranger", "赵强")] {
        world.ingest("fund-payment", "assistance-payment", subject, &["a1"], payment("201706", "PAID", "622", name)).await;
    }
    assert_eq!(world.open().await, ["R10 own", "R6 short", "R8 stranger", "R9 bad"]);
}

/// Builds a benefit payment that names its case and payee.
fn grant(purpose: &str, period: &str, account: &str, name: &str) -> Value {
    let mut payment = payment(period, "PAID", account, name);
    (payment["purpose"], payment["case_no"]) = (json!(purpose), json!(format!("220105{purpose}20160105000007")));
    payment
}

#[tokio::test]
async fn r1_counts_months_and_not_days() {
    let world = Fixture::new().await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-05-31" })).await;
    for (subject, system, period, status) in [
        ("may", "urban-dibao", "201705", "PAID"),
        ("june", "urban-dibao", "201706", "PAID"),
        ("returned", "urban-dibao", "201706", "RETURNED"),
        ("reissued", "urban-dibao", "201706", "REISSUED"),
        ("again", "urban-dibao", "201706", "SENT"),
        // The second quarter was due while the person was alive. The third was not, and neither was June in a county that pays
        // monthly.
        ("second-quarter", "rural-dibao", "201706", "PAID"),
        ("third-quarter", "rural-dibao", "201709", "PAID"),
        ("rural-june", "rural-dibao", "201706", "PAID"),
    ] {
        let mut paid = payment(period, status, "622", "王丽");
        if subject.ends_with("quarter") {
            paid["quality"] = json!([{ "rule": "period-is-a-quarter", "level": "fix", "field": "period" }]);
        }
        world.ingest(system, "assistance-payment", subject, &["p1"], paid).await;
    }
    assert_eq!(world.open().await, ["R1 again", "R1 june", "R1 rural-june", "R1 third-quarter"]);
    // Earlier releases did not store whether a period is a quarter.
    let body = Keys::dry_run().seal(payment("201706", "PAID", "622", "王丽").to_string().as_bytes());
    world.store.write("UPDATE fact SET body = $1, due = 1 WHERE subject = 'second-quarter'", &[body.into()]).await.unwrap();
    assert_eq!(world.open().await.len(), 4);
}

#[tokio::test]
async fn a_child_and_its_guardian_may_share_an_account() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-payment", "child-grant", &["child"], grant("UD", "201706", "622", "陈小强")).await;
    world.ingest("tekun", "assistance-payment", "own-grant", &["guardian"], grant("TKB", "201706", "622", "赵兰")).await;
    for (subject, purpose, name) in [
        ("child", "UD", "陈小强(由监护人赵兰代领)"),
        ("own", "TKB", "赵兰"),
        // Paid in the guardian's name, without a mention of guardianship.
        ("unmarked", "UD", "赵兰"),
    ] {
        let mut line = payment("201706", "SENT", "622", name);
        line["purpose"] = json!(purpose);
        world.ingest("fund-payment", "assistance-payment", subject, &["account-622"], line).await;
    }
    assert_eq!(world.open().await, ["R8 unmarked"]);
    // The child's death stops the child's money, not the guardian's.
    world.ingest("funeral", "funeral-record", "d", &["child"], json!({ "died_on": "2017-04-30" })).await;
    assert_eq!(world.open().await, ["R1 child", "R1 child-grant", "R8 unmarked"]);
}

#[tokio::test]
async fn r2_ignores_members_who_left_or_are_not_covered() {
    let world = Fixture::new().await;
    let household = |covered: bool| {
        let members = json!([{ "person_key": "p1", "covered": true }, { "person_key": "p2", "covered": covered }]);
        json!({ "household_ref": "family:7", "members": members })
    };
    let mut urban = case("UD", "IN_BENEFIT");
    urban["household_ref"] = json!("family:7");
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], urban).await;
    world.ingest("urban-dibao", "household", "h", &["p1", "p2"], household(true)).await;
    world.ingest("rural-dibao", "assistance-case", "rd", &["p2"], case("RD", "IN_BENEFIT")).await;
    assert_eq!(world.open().await, ["R2 rd"]);
    world.ingest("urban-dibao", "household", "h", &["p1", "p2"], household(false)).await;
    assert!(world.open().await.is_empty());
    world.ingest("urban-dibao", "household", "h", &["p1", "p2"], household(true)).await;
    assert_eq!(world.open().await, ["R2 rd"]);
    world.ingest("urban-dibao", "household", "h", &["p1"], json!({ "household_ref": "family:7" })).await;
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn an_official_is_not_a_member_of_the_household_in_a_filing() {
    let world = Fixture::new().await;
    let mut rural = case("RD", "IN_BENEFIT");
    rural["certificate_no"] = json!("ND7");
    rural["history"] = json!([{ "step": "SPOT_CHECK", "at": "2016-12-01T09:00:00+08:00" }, { "step": "IN_BENEFIT", "at": "2017-01-10T09:00:00+08:00" }]);
    world.ingest("rural-dibao", "assistance-case", "relative", &["p1"], rural).await;
    // The official also gets benefits and married recently. Neither fact concerns the relative.
    world.ingest("urban-dibao", "assistance-case", "official", &["p2"], case("UD", "IN_BENEFIT")).await;
    let filing = json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": "certificate:ND7" });
    world.ingest("assist-oversight", "oversight-filing", "f", &["p2"], filing).await;
    let act = |business: &str, day: &str| json!({ "business": business, "registered_at": day, "cancelled": false });
    world.ingest("marriage", "marriage-registration", "m", &["p2", "p3"], act("IA", "2017-03-01")).await;
    assert_eq!(world.open().await, ["R4 official"]);
    world.ingest("marriage", "marriage-registration", "a", &["p2", "p3"], act("ID", "2017-04-01")).await;
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn a_death_wages_or_a_vehicle_trigger_a_review() {
    let world = Fixture::new().await;
    let mut urban = case("UD", "IN_BENEFIT");
    urban["household_ref"] = json!("family:7");
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], urban.clone()).await;
    world.ingest("urban-dibao", "household", "h", &["p1", "p2"], json!({ "household_ref": "family:7" })).await;
    let answer = |kind: &str, outcome: &str, day: &str| json!({ "kinds": [kind], "outcome": outcome, "answered_at": format!("{day}T09:00:00+08:00") });
    world.ingest("econ-verify", "asset-query", "old", &["p2"], answer("WAGE", "FOUND", "2017-01-09")).await;
    world.ingest("econ-verify", "asset-query", "none", &["p2"], answer("VEHICLE", "NONE", "2017-06-01")).await;
    assert!(world.open().await.is_empty());
    world.ingest("econ-verify", "asset-query", "wage", &["p2"], answer("WAGE", "FOUND", "2017-06-01")).await;
    world.ingest("econ-verify", "asset-query", "car", &["p2"], answer("VEHICLE", "FOUND", "2017-06-01")).await;
    world.ingest("funeral", "funeral-record", "d", &["p2"], json!({ "died_on": "2017-06-02" })).await;
    assert_eq!(world.open().await, ["review-death ud", "review-vehicle ud", "review-wage ud"]);
    // The answer is corrected to a deposit. Such answers are not stored, but the vehicle alert must still end.
    world.ingest("econ-verify", "asset-query", "car", &["p2"], answer("DEPOSIT", "FOUND", "2017-06-01")).await;
    assert_eq!(world.open().await, ["review-death ud", "review-wage ud"]);
    // The township has reviewed the case.
    urban["history"] = json!([{ "step": "IN_BENEFIT", "at": "2017-07-01T09:00:00+08:00" }]);
    world.ingest("urban-dibao", "assistance-case", "ud", &["p1"], urban).await;
    assert!(world.open().await.is_empty());
}

#[tokio::test]
async fn r5_uses_the_status_on_the_admission_date() {
    let world = Fixture::new().await;
    let begun = |day: &str| {
        let mut case = case("RD", "IN_BENEFIT");
        case["apply_date"] = json!(day);
        case["history"] = json!([{ "step": "SUBMITTED", "at": format!("{day}T09:00:00+08:00") }, { "step": "IN_BENEFIT", "at": "2017-07-10T09:00:00+08:00" }]);
        case
    };
    let stay =
        |category: &str| json!({ "category": category, "status": "SETTLED", "admit_date": "2017-07-03", "aid_pay": "12.34" });
    world.ingest("rural-dibao", "assistance-case", "before", &["p1"], begun("2017-01-05")).await;
    world.ingest("rural-dibao", "assistance-case", "after", &["p2"], begun("2017-07-05")).await;
    // This source has no application date, only the time of the latest change.
    let mut undated = begun("2017-07-10");
    undated["history"][0]["at"] = undated["history"][1]["at"].clone();
    world.ingest("rural-dibao", "assistance-case", "undated", &["p4"], undated).await;
    for (subject, person, category) in [
        ("right", "p1", "DB"),
        ("below", "p1", "EP"),
        ("at-discharge", "p2", "DB"),
        ("none-yet", "p2", "EP"),
        ("unknown", "p3", "DB"),
        ("since-when", "p4", "DB"),
    ] {
        world.ingest("med-aid", "medical-settlement", subject, &[person], stay(category)).await;
    }
    assert_eq!(world.open().await, ["R5 at-discharge", "R5 below"]);
}

/// The tekun system dates every case from 2006, which must not make earlier benefits look wrong.
#[tokio::test]
async fn an_undated_case_counts_from_its_record_time() {
    let world = Fixture::new().await;
    let mut case = case("TK", "IN_BENEFIT");
    case["quality"] = json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
    world.ingest("tekun", "assistance-case", "tk", &["p1"], case).await;
    for (subject, day, month) in [("before", "2017-03-01", "201703"), ("since", "2017-07-03", "201707")] {
        let stay = json!({ "category": "LI", "status": "SETTLED", "admit_date": day, "aid_pay": "12.34" });
        world.ingest("med-aid", "medical-settlement", subject, &["p1"], stay).await;
        let care = json!({ "kind": "DIS_CARE", "status": "active", "to_month": month, "amount_month": "100.00" });
        world.ingest("disability-subsidy", "welfare-entitlement", subject, &["p1"], care).await;
    }
    assert_eq!(world.open().await, ["R3 since", "R5 since"]);
}

#[tokio::test]
async fn flags_a_living_subsidy_that_outlasts_the_benefit() {
    let world = Fixture::new().await;
    for (person, status, to) in [("p1", "TERMINATED", "201702"), ("p2", "TERMINATED", "201612"), ("p3", "REJECTED", "201702")] {
        world.ingest("urban-dibao", "assistance-case", person, &[person], case("UD", status)).await;
        let living = json!({ "kind": "DIS_LIVING", "status": "active", "to_month": to, "amount_month": "100.00" });
        world.ingest("disability-subsidy", "welfare-entitlement", person, &[person], living).await;
    }
    assert_eq!(world.open().await, ["R3-living p1"]);
    // A reopened alert gets a new due date.
    world.store.write("UPDATE alert SET state = 'gone', due_on = '2017-01-01'", &[]).await.unwrap();
    world.store.write("UPDATE fact SET due = 1", &[]).await.unwrap();
    assert_eq!(world.open().await, ["R3-living p1"]);
    assert_ne!(world.texts("SELECT due_on FROM alert").await, ["2017-01-01"]);
}

#[tokio::test]
async fn a_backtest_combines_all_keys_of_a_merged_person() {
    let world = Fixture::new().await;
    world.ingest("s", "welfare-entitlement", "living", &["p2"], json!({ "kind": "DIS_LIVING", "status": "active" })).await;
    world.ingest("s", "assistance-case", "old", &["p2"], case("RD", "TERMINATED")).await;
    world.ingest("s", "assistance-case", "new", &["p1"], case("UD", "IN_BENEFIT")).await;
    let hits = async || world.engine(Some("R3-living")).backtest().await.unwrap().alerts.len();
    assert_eq!(hits().await, 1);
    let sql = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('p2', 'p1', '', '', 0)";
    world.store.write(sql, &[]).await.unwrap();
    assert_eq!(hits().await, 0);
}

/// Otherwise it would stay at the front of the queue and block all rules.
#[tokio::test]
async fn a_damaged_fact_blocks_only_its_own_person() {
    let world = Fixture::new().await;
    let paid_after_death = async |person| {
        world.ingest("s", "assistance-payment", person, &[person], payment("201706", "PAID", person, "王丽")).await;
        world.ingest("s", "funeral-record", person, &[person], json!({ "died_on": "2017-04-30" })).await;
    };
    paid_after_death("p1").await;
    assert_eq!(world.open().await, ["R1 p1"]);
    world.store.write("UPDATE fact SET body = 'damaged', due = 1 WHERE dataset = 'funeral-record'", &[]).await.unwrap();
    paid_after_death("p2").await;
    assert_eq!(world.engine(None).drain().await.unwrap_err().fault().code, db::sealed::UNDECRYPTABLE);
    assert_eq!(world.texts("SELECT subject FROM alert WHERE state = 'open' ORDER BY 1").await, ["p1", "p2"]);
    assert_eq!(world.texts("SELECT subject FROM fact WHERE due > 1").await, ["p1"]);
}

#[tokio::test]
async fn reevaluates_persons_after_a_merge_or_split() {
    let world = Fixture::new().await;
    world.ingest("urban-dibao", "assistance-payment", "paid", &["p1"], payment("201706", "PAID", "622", "王丽")).await;
    world.ingest("funeral", "funeral-record", "d", &["p2"], json!({ "died_on": "2017-04-30" })).await;
    assert!(world.open().await.is_empty());
    let sql = "INSERT INTO person_redirect (old_key, new_key, reason, event_id, at) VALUES ('p2', 'p1', '', '', 0)";
    world.store.write(sql, &[]).await.unwrap();
    assert_eq!(world.open().await, ["R1 paid"]);
    // The split is recorded by a machine whose clock is far behind.
    world.store.write("DELETE FROM person_redirect", &[]).await.unwrap();
    let sql = "INSERT INTO identity_event (id, kind, person_key, other_key, event_id, at, published) \
               VALUES ('s', 'person.split', 'p1', 'p2', '', 1, 0)";
    world.store.write(sql, &[]).await.unwrap();
    assert!(world.open().await.is_empty());
}

/// If a whole village is paid to one account, one person's grant says nothing about the others.
#[tokio::test]
async fn an_account_shared_by_many_links_nobody() {
    let world = Fixture::new().await;
    for person in 0..60 {
        let (subject, key) = (format!("grant-{person}"), format!("p{person}"));
        world.ingest("urban-dibao", "assistance-payment", &subject, &[&key], grant("UD", "201706", "622", "王丽")).await;
    }
    world.ingest("fund-payment", "assistance-payment", "line", &["account-622"], payment("201706", "SENT", "622", "赵强")).await;
    world.ingest("funeral", "funeral-record", "d", &["p7"], json!({ "died_on": "2017-04-30" })).await;
    assert_eq!(world.open().await, ["R1 grant-7"]);
}

#[tokio::test]
async fn a_suppressed_alert_keeps_its_reason_and_stays_suppressed() {
    let world = Fixture::new().await;
    let complaint = json!({ "status": "ASSIGNED", "assigned_to": "220105004000", "target": { "division_code": "220105004000" } });
    world.ingest("hotline", "complaint", "c", &[], complaint.clone()).await;
    assert_eq!(world.open().await, ["R10 c"]);
    let id = alert::list(&world.store, &Filter { limit: 1, ..Filter::default() }).await.unwrap()[0].id.clone();
    let suppress = async |id: &str, reason: &str| actions::suppress(&world.store, Some(&Keys::dry_run()), id, "li", reason).await;
    assert!(suppress(&id, "the county works on it").await.unwrap() && !suppress(&id, "again").await.unwrap());
    assert_eq!(world.texts("SELECT reason FROM alert").await, ["the county works on it"]);
    assert_eq!(world.texts("SELECT event_id FROM ledger").await, [id.as_str()]);
    world.store.write("UPDATE alert SET state = 'open'", &[]).await.unwrap();
    assert!(actions::suppress(&world.store, None, &id, "li", "on a machine without keys").await.unwrap());
    world.ingest("hotline", "complaint", "c", &[], complaint).await;
    assert!(world.open().await.is_empty());
    assert_eq!(suppress("none", "no such alert").await.unwrap_err().code, super::NO_ALERT);
    assert_eq!(
        alert::counts(&world.store).await.unwrap(),
        [alert::AlertCount { rule: "R10".to_owned(), state: "suppressed".to_owned(), alerts: 1, amount: 0 }]
    );
}

#[test]
fn rejects_invalid_rules() {
    let good = include_str!("../../../config/rules/R9.toml");
    let rule = |from: &str, to: &str| rule::Rule::parse(&good.replace(from, to), "R9.toml").map(|_| ()).unwrap_err()[0].code;
    assert_eq!(rule("severity = \"low\"", "severity = \"grave\""), super::BAD_RULE);
    assert_eq!(rule("of = \"social-organization\"", "of = \"weather\""), super::BAD_RULE);
    assert_eq!(rule("string!(.fact.uscc)", "string(.fact.uscc)"), super::BAD_CONDITION);
}
