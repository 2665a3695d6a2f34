//! Tests of records that look like violations but are not.

use serde_json::json;

use super::{Fixture, case, payment};
use model::china::keyed_hash::KeyedHash;
use settings::keys::Keys;

#[tokio::test]
async fn an_annulment_cancels_one_marriage() {
    let world = Fixture::new().await;
    for (person, acts) in [
        ("annulled", &[("IA", 2), ("ID", 3)][..]),
        ("both", &[("IA", 2), ("IA", 3), ("ID", 4), ("ID", 5)]),
        ("married-before", &[("IA", 2), ("IA", 3), ("ID", 4)]),
        ("married-that-day", &[("IA", 2), ("ID", 3), ("IA", 3)]),
    ] {
        world.ingest("urban-dibao", "assistance-case", person, &[person], super::case("UD", "IN_BENEFIT")).await;
        for (business, month) in acts {
            let act = json!({ "business": business, "registered_at": format!("2017-0{month}-01") });
            world.ingest("marriage", "marriage-registration", &format!("{person}-{business}{month}"), &[person], act).await;
        }
    }
    assert_eq!(world.open().await, ["R4 married-before", "R4 married-that-day"]);
}

#[tokio::test]
async fn ignores_funeral_benefits_truncated_names_and_new_county_codes() {
    let world = Fixture::new().await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2016-02-29" })).await;
    for purpose in ["FU", "UD"] {
        let mut line = payment("201603", "PAID", "622", "王丽");
        line["purpose"] = json!(purpose);
        world.ingest("fund-payment", "assistance-payment", purpose, &["p1"], line).await;
    }
    let mut due = payment("201603", "PAID", "623", "阿卜杜热合曼·阿卜杜克热木·买买提");
    due["case_no"] = json!("220105UD20160105000007");
    world.ingest("urban-dibao", "assistance-payment", "due", &["p2"], due).await;
    let truncated = payment("201603", "PAID", "623", "阿卜杜热合曼·阿卜杜克热木·买");
    world.ingest("fund-payment", "assistance-payment", "cut", &["a2"], truncated).await;
    // Jiutai and Gongzhuling have new codes. Tonghua county is not Tonghua prefecture.
    for (old, now) in [("220181", "220113"), ("220381", "220184"), ("220102", "220105"), ("220521", "220500")] {
        let org = json!({ "uscc": format!("51{now}MJ0000000X"), "type": "1", "old_reg_no": format!("吉{old}社证字第000001号") });
        world.ingest("social-org", "social-organization", old, &[], org).await;
    }
    for category in ["02", "04", "05", "08", "09"] {
        let complaint =
            json!({ "category": category, "assigned_to": "220105004000", "target": { "division_code": "220105004000" } });
        world.ingest("hotline", "complaint", category, &[], complaint).await;
    }
    // Truncation cannot make a name longer, and a fraud complaint may concern an office.
    let mut short = payment("201603", "PAID", "624", "阿卜杜热合曼");
    short["case_no"] = json!("220105UD20160105000008");
    world.ingest("urban-dibao", "assistance-payment", "short", &["p3"], short).await;
    let longer = payment("201603", "PAID", "624", "阿卜杜热合曼江·阿卜杜克热木");
    world.ingest("fund-payment", "assistance-payment", "longer", &["a3"], longer).await;
    let target = json!({ "division_code": "220105004000", "name": "某街道民政办" });
    let complaint = json!({ "category": "04", "assigned_to": "220105004000", "target": target });
    world.ingest("hotline", "complaint", "office", &[], complaint).await;
    assert_eq!(world.open().await, ["R1 UD", "R10 05", "R10 office", "R8 longer", "R9 220102", "R9 220521"]);
}

/// Persons with a placeholder account do not share an account, so R8 must not compare their names.
#[tokio::test]
async fn a_placeholder_is_not_an_account() {
    let world = Fixture::new().await;
    for account in ["000000", "------", "620000"] {
        let grant = super::grant("UD", "201706", account, "王丽");
        world.ingest("s", "assistance-payment", &format!("grant-{account}"), &[format!("p{account}").as_str()], grant).await;
        let line = payment("201706", "PAID", account, "李刚");
        world.ingest("bank", "assistance-payment", account, &[format!("a{account}").as_str()], line).await;
    }
    assert_eq!(world.open().await, ["R8 620000"]);
}

/// R5 must not flag aid that the settlement API granted.
#[tokio::test]
async fn r5_counts_a_case_from_its_first_month_not_its_first_payment() {
    let world = Fixture::new().await;
    let step = |step: &str, day: &str| json!({ "step": step, "at": format!("{day}T09:00:00+08:00") });
    let mut lagging = case("UD", "IN_BENEFIT");
    lagging["history"] = json!([step("SUBMITTED", "2017-01-05"), step("APPROVED", "2017-01-25")]);
    let mut paid_back = lagging.clone();
    paid_back["history"].as_array_mut().unwrap().push(step("IN_BENEFIT", "2017-03-10"));
    paid_back["begin_month"] = json!("201702");
    for (person, record, early) in [("p1", lagging, "2017-01-24"), ("p2", paid_back, "2017-01-31")] {
        world.ingest("s", "assistance-case", person, &[person], record).await;
        for (subject, day) in [("early", early), ("due", "2017-02-01")] {
            let stay = json!({ "category": "DB", "status": "SETTLED", "admit_date": day });
            world.ingest("s", "medical-settlement", &format!("{subject}-{person}"), &[person], stay).await;
        }
    }
    assert_eq!(world.open().await, ["R5 early-p1", "R5 early-p2"]);
}

#[tokio::test]
async fn tekun_covers_neither_relatives_nor_months_after_its_end() {
    let world = Fixture::new().await;
    let mut tekun = case("TK", "IN_BENEFIT");
    (tekun["household_ref"], tekun["end_month"]) = (json!("family:7"), json!("201706"));
    world.ingest("s", "assistance-case", "tk", &["p1"], tekun).await;
    world.ingest("s", "household", "h", &["p1", "p2"], json!({ "household_ref": "family:7" })).await;
    world.ingest("s", "assistance-case", "relative", &["p2"], case("RD", "IN_BENEFIT")).await;
    for month in ["201706", "201707"] {
        let care = json!({ "kind": "DIS_CARE", "status": "active", "from_month": month });
        world.ingest("s", "welfare-entitlement", month, &["p1"], care).await;
    }
    assert_eq!(world.open().await, ["R3 201706"]);
}

#[tokio::test]
async fn temporary_aid_needs_no_spot_check() {
    let world = Fixture::new().await;
    for category in ["TA", "RD"] {
        let mut granted = case(category, "APPROVED");
        granted["household_ref"] = json!(format!("family:{category}"));
        world.ingest("s", "assistance-case", category, &[category], granted).await;
        let filing = json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": format!("certificate:{category}") });
        world.ingest("s", "oversight-filing", category, &["official"], filing).await;
    }
    assert_eq!(world.open().await, ["R7 RD"]);
}

#[tokio::test]
async fn only_dibao_needs_a_filing() {
    let world = Fixture::new().await;
    for category in ["TA", "TK", "RD"] {
        let granted = json!({ "category": category, "status": "APPROVED", "near_relative": true });
        world.ingest("s", "assistance-case", category, &[category], granted).await;
    }
    assert_eq!(world.open().await, ["R7-unfiled RD"]);
}

#[tokio::test]
async fn a_quarterly_bank_line_is_due_with_its_quarter() {
    let world = Fixture::new().await;
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-20" })).await;
    for period in ["201706", "201709"] {
        let mut grant = super::grant("UD", period, "622", "王丽");
        grant["quality"] = json!([{ "rule": "period-is-a-quarter", "level": "fix", "field": "period" }]);
        world.ingest("s", "assistance-payment", &format!("grant-{period}"), &["p1"], grant).await;
        world.ingest("bank", "assistance-payment", period, &["a1"], payment(period, "PAID", "622", "王丽")).await;
    }
    assert_eq!(world.open().await, ["R1 201709", "R1 grant-201709"]);
    // Nothing is due for a quarter if the person died the day before it began.
    world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-03-31" })).await;
    assert_eq!(world.open().await, ["R1 201706", "R1 201709", "R1 grant-201706", "R1 grant-201709"]);
}

/// The application date decides, not the ID. A case that ended before the other began is not flagged.
#[tokio::test]
async fn after_a_move_the_older_case_is_flagged() {
    let world = Fixture::new().await;
    for (subject, person, applied, end) in [
        ("a-old", "p1", "2015-01-05", None),
        ("b-new", "p1", "2016-01-05", None),
        ("c-new", "p2", "2016-01-05", None),
        ("d-old", "p2", "2015-01-05", None),
        ("e-over", "p3", "2015-01-05", Some("201512")),
        ("f-new", "p3", "2016-01-05", None),
        ("g-one-month", "p4", "2015-01-05", Some("201601")),
        ("h-new", "p4", "2016-01-05", None),
    ] {
        let mut dibao = case("RD", "IN_BENEFIT");
        (dibao["apply_date"], dibao["end_month"]) = (json!(applied), json!(end));
        world.ingest("s", "assistance-case", subject, &[person], dibao).await;
    }
    assert_eq!(world.open().await, ["R2 a-old", "R2 d-old", "R2 g-one-month"]);
}

/// A dibao system and its successor may report the same cases in parallel.
#[tokio::test]
async fn one_application_in_two_systems_is_one_case() {
    let world = Fixture::new().await;
    for (person, system, category, applied) in [
        ("p1", "new", "UD", "2016-01-05"),
        ("p2", "new", "UD", "2016-02-05"),
        ("p3", "new", "TK", "2016-01-05"),
        ("p4", "old", "UD", "2016-01-05"),
    ] {
        world.ingest("old", "assistance-case", person, &[person], case("UD", "IN_BENEFIT")).await;
        let mut second = case(category, "IN_BENEFIT");
        second["apply_date"] = json!(applied);
        world.ingest(system, "assistance-case", &format!("a-{person}"), &[person], second).await;
    }
    assert_eq!(world.open().await, ["R2 p2", "R2 p3", "R2 p4"]);
}

#[tokio::test]
async fn a_living_subsidy_may_last_as_long_as_the_last_case() {
    let world = Fixture::new().await;
    let mut again = case("UD", "TERMINATED");
    again["end_month"] = json!("201803");
    for (person, to) in [("p1", "201803"), ("p2", "201804")] {
        world.ingest("s", "assistance-case", &format!("first-{person}"), &[person], case("UD", "TERMINATED")).await;
        world.ingest("s", "assistance-case", &format!("again-{person}"), &[person], again.clone()).await;
        let living = json!({ "kind": "DIS_LIVING", "status": "active", "to_month": to });
        world.ingest("s", "welfare-entitlement", person, &[person], living).await;
    }
    assert_eq!(world.open().await, ["R3-living p2"]);
}

#[tokio::test]
async fn ignores_rare_characters_that_a_bank_cannot_write() {
    let world = Fixture::new().await;
    for (index, holder) in ["王??国", "王？国", "王??", "李??国"].into_iter().enumerate() {
        let (account, key) = (format!("62{index}"), format!("line{index}"));
        let mut due = payment("201603", "PAID", &account, "王建国");
        due["case_no"] = json!(format!("220105UD2016010500000{index}"));
        world.ingest("urban-dibao", "assistance-payment", &format!("due{index}"), &[account.as_str()], due).await;
        world
            .ingest("fund-payment", "assistance-payment", &key, &[key.as_str()], payment("201603", "PAID", &account, holder))
            .await;
    }
    assert_eq!(world.open().await, ["R8 line3"]);
}

/// A widow's own subsidy on the same account must not count as her dead husband's.
#[tokio::test]
async fn an_entitlement_account_matches_by_purpose_or_name() {
    for (kind, own) in [("VETERAN", "VB"), ("SENIOR", "SA")] {
        let world = Fixture::new().await;
        let account = KeyedHash::new(&Keys::dry_run().hmac).hex("622");
        let granted =
            json!({ "kind": kind, "status": "ended", "person_name": "王建国", "account_ref": format!("account:{account}") });
        world.ingest("s", "welfare-entitlement", "granted", &["p1"], granted).await;
        world.ingest("funeral", "funeral-record", "d", &["p1"], json!({ "died_on": "2017-04-20" })).await;
        for (subject, purpose, holder) in [("own", own, "李桂芝"), ("hers", "DL", "李桂芝"), ("his", "DL", "王建国")] {
            let mut line = payment("201706", "PAID", "622", holder);
            line["purpose"] = json!(purpose);
            world.ingest("bank", "assistance-payment", subject, &["a1"], line).await;
        }
        assert_eq!(world.open().await, ["R1 his", "R1 own", "R8 own"], "{kind}");
    }
}

/// The hospital has reversed the settlement, so its alert must end.
#[tokio::test]
async fn r5_ignores_a_reversed_settlement() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-case", "ud", &["p1"], case("UD", "IN_BENEFIT")).await;
    let mut stay = json!({ "category": "LI", "admit_date": "2017-06-20", "status": "SETTLED", "aid_pay": "28.00",
        "settled_at": "2017-06-25T10:00:00+08:00" });
    for subject in ["kept", "reversed"] {
        world.ingest("med-aid", "medical-settlement", subject, &["p1"], stay.clone()).await;
    }
    assert_eq!(world.open().await, ["R5 kept", "R5 reversed"]);
    // Identical settlements share one run of the condition.
    assert_eq!(world.engine(Some("R5")).backtest().await.unwrap().condition_runs, 1);
    stay["reverses"] = json!("reversed");
    // Money paid after the reversal, or beyond its amount, still counts as paid.
    for (day, aid, open) in [(24, "-28.00", 2), (26, "-8.00", 2), (25, "-28.00", 1)] {
        stay["settled_at"] = json!(format!("2017-06-{day}T10:00:00+08:00"));
        stay["aid_pay"] = json!(aid);
        world.ingest("med-aid", "medical-settlement", "reversed-R", &["p1"], stay.clone()).await;
        assert_eq!(world.open().await, &["R5 kept", "R5 reversed"][..open], "{day} {aid}");
    }
}

/// After a deletion, the guardian's own allowance must not be compared with the child's name, and a stranger's line must stay
/// flagged.
#[tokio::test]
async fn a_deleted_allowance_still_identifies_its_bank_lines() {
    let world = Fixture::new().await;
    world.ingest("s", "assistance-payment", "child", &["child"], super::grant("UD", "201706", "622", "陈小强")).await;
    for (person, account, holder) in [("guardian", "622", "赵兰"), ("robbed", "623", "李刚")] {
        let hash = KeyedHash::new(&Keys::dry_run().hmac).hex(account);
        let card =
            json!({ "kind": "SENIOR", "status": "active", "person_name": "赵兰", "account_ref": format!("account:{hash}") });
        world.ingest("s", "welfare-entitlement", person, &[person], card).await;
        let mut line = payment("201706", "PAID", account, holder);
        line["purpose"] = json!("SA");
        world.ingest("bank", "assistance-payment", person, &[account], line).await;
        world.ingest("s", "welfare-entitlement", person, &[person], json!({ "op": "delete" })).await;
    }
    assert_eq!(world.open().await, ["R8 robbed"]);
}
