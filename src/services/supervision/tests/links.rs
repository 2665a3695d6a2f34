//! Tests of links between the facts of different persons or years.

use serde_json::{Value, json};

use super::{Fixture, case, grant, payment};

fn with(mut record: Value, more: Value) -> Value {
    record.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    record
}

/// A resident must not count a second time towards the link limit as the payee of a bank line.
#[tokio::test]
async fn a_care_home_account_links_up_to_forty_residents() {
    for (residents, expected) in [(40, &["R1 grant-0", "R1 line-0"][..]), (41, &["R1 grant-0"])] {
        let world = Fixture::new().await;
        for resident in 0..residents {
            let (key, name) = (format!("p{resident}"), if resident == 0 { "王丽" } else { "李刚" });
            let sql = "INSERT INTO person_identifier (number_hash, person_key, number, class, active, event_id, since) \
                       VALUES ($1, $1, '', 'strong', 1, '', 0)";
            world.store.write(sql, &[key.as_str().into()]).await.unwrap();
            let (granted, line) = (grant("UD", "201706", "622", name), payment("201706", "SENT", "622", name));
            world.ingest("urban-dibao", "assistance-payment", &format!("grant-{resident}"), &[&key], granted).await;
            world
                .ingest("fund-payment", "assistance-payment", &format!("line-{resident}"), &[&format!("payee-{key}")], line)
                .await;
        }
        world.ingest("funeral", "funeral-record", "d", &["p0"], json!({ "died_on": "2017-05-20" })).await;
        assert_eq!(world.open().await, expected, "{residents}");
    }
}

/// Certificate numbers repeat across counties.
#[tokio::test]
async fn a_filing_prefers_the_certificate_of_its_own_county() {
    let world = Fixture::new().await;
    let of = |status, county: &str| with(case("RD", status), json!({ "certificate_no": "第15号", "division": county }));
    let filing = json!({ "kind": "NEAR_RELATIVE", "status": "valid", "household_ref": "certificate:第15号" });
    world.ingest("assist-oversight", "oversight-filing", "f", &["p6"], filing).await;
    world.ingest("rural-dibao", "assistance-case", "far", &["p2"], of("IN_BENEFIT", "220202001001")).await;
    assert_eq!(world.open().await, ["R7 f"], "an official may have relatives elsewhere");
    world.ingest("rural-dibao", "assistance-case", "near", &["p1"], of("TERMINATED", "220105001001")).await;
    assert!(world.open().await.is_empty());
}

/// An urban and a rural family may have the same number. One family's case must not hide that the other's has ended.
#[tokio::test]
async fn another_familys_case_does_not_justify_a_subsidy() {
    let world = Fixture::new().await;
    let of = |category, status| with(case(category, status), json!({ "household_ref": "family:104503" }));
    world.ingest("rural-dibao", "assistance-case", "own", &["p1"], of("RD", "TERMINATED")).await;
    world.ingest("urban-dibao", "assistance-case", "other", &["p2"], of("UD", "IN_BENEFIT")).await;
    let living = json!({ "kind": "DIS_LIVING", "status": "active", "amount_month": "100.00" });
    world.ingest("disability-subsidy", "welfare-entitlement", "living", &["p1"], living).await;
    assert_eq!(world.open().await, ["R3-living living"]);
}

/// A current care need must not flag a subsidy that ended before the need began.
#[tokio::test]
async fn a_care_fee_counts_from_when_the_need_began() {
    let world = Fixture::new().await;
    for (person, to) in [("p1", "201703"), ("p2", "201704")] {
        let subsidy = json!({ "kind": "DIS_CARE", "status": "active", "to_month": to, "amount_month": "100.00" });
        world.ingest("disability-subsidy", "welfare-entitlement", person, &[person], subsidy).await;
        for (need, month) in [("1", 2), ("2", 4), ("3", 6)] {
            let update = json!({ "self_care": need, "time": format!("2017-0{month}-01T00:00:00+08:00") });
            world.ingest("tekun", "assistance-case", person, &[person], with(case("TK", "IN_BENEFIT"), update)).await;
        }
    }
    assert_eq!(world.open().await, ["R3 p2"]);
}

/// The alert must stay when the application is closed.
#[tokio::test]
async fn a_closed_application_granted_nothing() {
    let world = Fixture::new().await;
    let settled = json!({ "category": "DB", "status": "SETTLED", "admit_date": "2016-02-10", "aid_pay": "12.34" });
    world.ingest("med-aid", "medical-settlement", "stay", &["p1"], settled).await;
    for (status, time) in [("SURVEYING", "2016-02-01T09:00:00+08:00"), ("TERMINATED", "2016-03-01T09:00:00+08:00")] {
        let mut update = with(case("UD", status), json!({ "time": time }));
        update["history"][1]["at"] = json!(time);
        world.ingest("urban-dibao", "assistance-case", "c", &["p1"], update).await;
        assert_eq!(world.open().await, ["R5 stay"], "{status}");
    }
}

/// A tekun case has only a substitute date, which must not make answers of earlier years look new.
#[tokio::test]
async fn wages_from_before_a_case_is_known_trigger_no_review() {
    let world = Fixture::new().await;
    let remarks = json!({ "quality": [{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }] });
    for (person, day) in [("p1", "2017-06-30"), ("p2", "2017-07-02")] {
        world.ingest("tekun", "assistance-case", person, &[person], with(case("TK", "IN_BENEFIT"), remarks.clone())).await;
        let answer = json!({ "kinds": ["WAGE", "VEHICLE"], "outcome": "FOUND", "as_of": day });
        world.ingest("econ-verify", "asset-query", person, &[person], answer).await;
    }
    assert_eq!(world.open().await, ["review-vehicle p2", "review-wage p2"]);
}

#[tokio::test]
async fn a_town_head_is_an_official_and_a_retired_cadre_is_not() {
    let world = Fixture::new().await;
    for name in ["李镇长", "退休干部王某"] {
        let complaint = json!({ "category": "04", "assigned_to": "220105004000", "target": { "name": name, "division_code": "220105004000" } });
        world.ingest("hotline", "complaint", name, &[], complaint).await;
    }
    assert_eq!(world.open().await, ["R10 李镇长"]);
}
