//! Everyday behaviour of hospital systems.

use std::time::Duration;

use db::Backend;
use model::clock;
use serde_json::json;

use super::{
    harness::{FIRST, Harness, PHARMACY, SECOND, number, publish, tag},
    offline_sales::sale,
};
use crate::{
    store::{Db, on_both},
    support::{eventually, lock_order::overlap},
};

on_both! {
    accepts_insurance_diagnosis_codes
    expense_lines_can_be_resent_in_different_chunks
    soap_reconciles_a_day_without_patients
    soap_rejects_every_field_that_json_rejects
    presettling_a_settled_bill_gives_its_original_amounts
    stored_response_is_not_replayed_after_a_state_change
    person_who_moved_is_not_on_the_old_countys_list
    late_bills_are_accepted_only_until_the_deadline
    same_prescription_on_another_day_is_not_a_repeat
    second_stay_with_the_same_visit_number_is_rejected
    statements_are_paginated
    eligibility_checks_are_limited_but_assistance_is_not
    alerts_the_office_when_an_id_number_is_not_used
}

async fn accepts_insurance_diagnosis_codes(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let admission = json!({ "visit_no": "Z1", "id_number": number(0), "service": "inpatient", "admit_date": "2017-07-03", "icd10": "I10.x00x002" });
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", admission, "v").await.0, 201);
    let bill = json!({ "visit_no": "Z1", "total": "900.00", "in_scope": "900.00", "icd10": "E11.201+N08.3*" });
    let other_number = json!(220_171_197_001_010_053_i64);
    for (field, value) in [
        ("service", json!("outpatient_chronic")),
        ("admit_date", json!("2018-01-02")),
        ("admit_date", json!(20_180_102)),
        ("id_number", other_number),
    ] {
        let mut other = bill.clone();
        let key = format!("{field}-{}", value.is_string());
        other[field] = value;
        let (status, response) = harness.post(FIRST, "/v1/aid/settlements", other, &key).await;
        assert!(status == 422 && response.to_string().contains(&format!("/{field}")), "{status} {response}");
    }
    let mut numbers = bill.clone();
    numbers["admit_date"] = json!(20_170_703);
    numbers["discharge_date"] = json!(20_170_710);
    let accepted =
        harness.call_unchecked(Duration::from_secs(60), (FIRST, "POST", "/v1/aid/presettlements"), &numbers, "p").await;
    assert_eq!(accepted.unwrap().0, 200);
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill, "s").await.0, 201);
    let sql = "SELECT object_id FROM fact WHERE dataset = 'medical-settlement'";
    let is_record = async || harness.running.hub.store.read(sql, &[]).await.unwrap().len() == 1;
    eventually(Duration::from_secs(30), "the settlement passes schema validation", is_record).await;
    harness.running.stop().await;
}

/// Such persons cannot get assistance, so the office must be alerted.
async fn alerts_the_office_when_an_id_number_is_not_used(db: Db) {
    let harness = Harness::start(&db, 0).await;
    let hub = &harness.running.hub;
    let cases = [("李杨宝宝", "IN_BENEFIT"), ("哑巴", "IN_BENEFIT"), ("王建国", "IN_BENEFIT"), ("王丽之子", "TERMINATED")];
    let publish_case = async |person: usize, name: &str, status: &str| {
        let case = format!("220171UD20170105{person:06}");
        let record = json!({ "case_no": case, "category": "UD", "applicant_name": name, "applicant_id_number": number(person),
            "household_ref": format!("family:{case}"), "division_code": "220171001001", "apply_date": "2017-01-05", "status": status,
            "covered_count": 1, "near_relative": false, "history": [{ "step": status, "at": "2017-02-01T09:00:00+08:00" }] });
        publish(hub, "assistance-case", &case, record).await;
    };
    for (person, (name, status)) in cases.into_iter().enumerate() {
        publish_case(person, name, status).await;
    }
    harness.running.wait_until_drained().await;
    let sql = "SELECT subject FROM alert WHERE rule = 'number-not-used' AND state = 'open' ORDER BY subject";
    let subjects: Vec<String> = hub.store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect();
    assert_eq!(subjects, ["220171UD20170105000000", "220171UD20170105000001"]);
    let members = json!([{ "name": "王大山", "id_number": number(10), "relation": "02", "covered": true },
        { "name": "铃木三子", "id_number": number(11), "relation": "20", "covered": true },
        { "name": "赵敏宝宝", "id_number": number(13), "relation": "20", "covered": true }]);
    let household = json!({ "household_ref": "family:F1", "head_ref": "family:F1", "head_name": "王大山", "head_id_number": number(10),
        "division_code": "220171001001", "hukou_type": "1", "member_count": 3, "members": members });
    publish(hub, "household", "F1", household).await;
    // An adapter passes this name on with its number.
    let death = json!({ "cremation_no": "H001", "name": "周敏宝宝", "id_number": number(14), "died_on": "2017-05-20",
        "cremated_at": "2017-05-23T10:00:00+08:00", "home_code": "220171" });
    publish(hub, "funeral-record", "H001", death).await;
    publish_case(0, "李杨", "IN_BENEFIT").await;
    harness.running.wait_until_drained().await;
    let sql = "SELECT DISTINCT a.person_key, a.subject FROM alert a WHERE a.rule = 'number-not-used' AND a.state = 'open' \
        AND NOT EXISTS (SELECT 1 FROM person_identifier i WHERE i.person_key = a.person_key) ORDER BY a.subject";
    let has_expected_alerts = async || {
        let open = hub.store.read(sql, &[]).await.unwrap();
        open.iter().map(|row| row.str(1)).eq(["220171UD20170105000001", "F1", "F1", "H001"])
    };
    eventually(Duration::from_secs(30), "each member has an alert, and the corrected name's alert is gone", has_expected_alerts)
        .await;
    harness.running.stop().await;
}

#[test]
fn reads_amounts_both_nested_and_at_the_top_level() {
    let bill = json!({ "basic_pay": "500.00", "input": { "total": "1000.00", "in_scope": "1000.00" } });
    let amounts = settlement::case::BillAmounts::of_bill(bill.as_object().unwrap(), &[]).unwrap();
    assert_eq!([amounts.basic_pay, amounts.total], [500.into(), 1000.into()]);
    // Two conflicting amounts are rejected. A zero or blank next to an amount is ignored.
    for (field, value, is_accepted) in [
        ("hifp_pay", json!("400.00"), false),
        ("input", json!({ "basic_pay": 400 }), false),
        ("input", json!([{ "basic_pay": 500 }]), false),
        ("hifp_pay", json!("0.00"), true),
        ("hifp_pay", json!(""), true),
        ("input", json!({ "basic_pay": 0 }), true),
        ("input", json!([]), true),
    ] {
        let mut bill = json!({ "total": "1000.00", "in_scope": "1000.00", "basic_pay": "500.00" });
        bill[field] = value;
        let read = settlement::case::BillAmounts::of_bill(bill.as_object().unwrap(), &["input"]);
        assert_eq!(read.ok().map(|amounts| amounts.basic_pay), is_accepted.then_some(amounts.basic_pay), "{bill}");
    }
}

async fn expense_lines_can_be_resent_in_different_chunks(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let bill = json!({ "visit_no": "M1", "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
        "total": "60.00", "in_scope": "60.00" });
    let (_, settled) = harness.post(FIRST, "/v1/aid/settlements", bill, "s").await;
    let path = format!("/v1/aid/settlements/{}/lines", settled["settle_no"].as_str().unwrap());
    let line = json!({ "code": "F01", "name": "药品", "qty": 1, "price": "10", "amount": "10.00", "in_scope": "10.00" });
    // The first attempt is interrupted. The third leaves gaps.
    let tries = [
        [(1, 2, true, 200), (3, 2, true, 200)],
        [(1, 3, true, 200), (4, 3, false, 200)],
        [(2, 2, true, 200), (6, 1, false, 422)],
    ];
    for (first, count, more, expected) in tries.concat() {
        let piece = json!({ "first": first, "more": more, "lines": vec![&line; count] });
        let (status, response) = harness.post(FIRST, &path, piece, &format!("{first}-{count}")).await;
        assert_eq!(status, expected, "{first}: {response}");
    }
    // Of two concurrent chunks with overlapping lines, only one is kept.
    let store = db.open().await;
    if store.backend() == Backend::Postgres {
        let piece = |first: i64| json!({ "first": first, "more": true, "lines": vec![&line; 3] });
        let (one, other) =
            (Box::pin(harness.post(FIRST, &path, piece(6), "one")), Box::pin(harness.post(FIRST, &path, piece(5), "other")));
        let (one, other) = overlap(&store, "SELECT 1 FROM aid_lines", one, other).await;
        assert_eq!((one.0, other.0), (200, 200));
        let pieces = store.read("SELECT first FROM aid_lines ORDER BY first", &[]).await.unwrap();
        assert_eq!(pieces.iter().map(|row| row.int(0)).collect::<Vec<_>>(), [2, 5]);
    }
    harness.running.stop().await;
}

async fn soap_reconciles_a_day_without_patients(db: Db) {
    let harness = Harness::start(&db, 1).await;
    for (lines, is_valid) in [("<lines/>", true), ("<lines>\n</lines>", true), ("", false), ("<lines><x>1</x></lines>", false)] {
        let response = harness.soap(FIRST, "checkDay", &format!("<request><date>20170703</date>{lines}</request>")).await;
        assert_eq!(tag(&response, "returnCode") == "00000", is_valid, "{response}");
    }
    harness.running.stop().await;
}

/// Ignoring these fields would turn a partial refund into a full one, use today's date, or pay one hospital for another's bill.
async fn soap_rejects_every_field_that_json_rejects(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let ask = async |operation: &str, fields: &str| harness.soap(FIRST, operation, &format!("<request>{fields}</request>")).await;
    let refusal = |response: String| [tag(&response, "returnCode"), tag(&response, "returnField")];
    let patient = format!("<idCard>{}</idCard>", number(0));
    let bill = |institution: &str| {
        format!(
            "<hospitalId>{institution}</hospitalId><visitNo>M1</visitNo>{patient}<serviceType>3</serviceType><inDate>20170703</inDate>\
             <totalExpense>100</totalExpense><insuranceExpense>100</insuranceExpense>"
        )
    };
    assert_eq!(refusal(ask("settle", &bill(SECOND)).await), ["06640", "/institution"]);
    let reversal = format!("<settleNo>{}</settleNo><reason>退费</reason>", tag(&ask("settle", &bill(FIRST)).await, "settleNo"));
    let part = format!("{reversal}<refund><amount>10.00</amount></refund>");
    assert_eq!(refusal(ask("reverse", &part).await), ["07202", "/refund"]);
    let part = harness.soap(FIRST, "reverse", &format!("<request amount='10.00'>{reversal}</request>")).await;
    assert_eq!(refusal(part), ["07202", "/@amount"]);
    let then = format!("{patient}<query><date>20160101</date></query>");
    assert_eq!(refusal(ask("checkIdentity", &then).await), ["07202", "/query"]);
    let whole = format!("<request version='2'>{reversal}<refund><amount>0</amount><kind>all</kind></refund></request>");
    assert_eq!(tag(&harness.soap(FIRST, "reverse", &whole).await, "returnCode"), "00000");
    harness.running.stop().await;
}

/// A visit's own settlement must not count against the cap, or the patient would be asked for what the county has paid.
async fn presettling_a_settled_bill_gives_its_original_amounts(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let bill = |visit: &str, total: u32| {
        json!({ "visit_no": visit, "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
            "total": total, "in_scope": total })
    };
    let aid = async |path: &str, bill, key| harness.post(FIRST, &format!("/v1/aid/{path}"), bill, key).await.1["aid_pay"].clone();
    assert_eq!(aid("settlements", bill("M1", 3000), "1").await, "1800.00");
    assert_eq!(aid("presettlements", bill("M1", 2000), "2").await, "1200.00", "as after its reversal");
    assert_eq!(aid("settlements", bill("M2", 3000), "3").await, "200.00");
    assert_eq!(
        [aid("presettlements", bill("M1", 3000), "4").await, aid("presettlements", bill("M2", 3000), "5").await],
        ["1800.00", "200.00"]
    );
    assert_eq!(aid("presettlements", bill("M3", 3000), "6").await, "0.00");
    harness.running.stop().await;
}

/// A hospital that numbers patients instead of visits must not be told that the second prescription was paid.
async fn same_prescription_on_another_day_is_not_a_repeat(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let send = async |path: &str, visit: &str, day: &str, key| {
        let bill = json!({ "visit_no": visit, "id_number": number(0), "service": "outpatient_chronic", "admit_date": day,
            "total": "60.00", "in_scope": "60.00" });
        harness.post(FIRST, &format!("/v1/aid/{path}"), bill, key).await.1
    };
    assert_eq!(send("settlements", "M1", "2017-07-03", "1").await["status"], "SETTLED");
    assert_eq!(send("settlements", "M1", "2017-08-03", "2").await["code"], "CH-7210");
    // Midnight passes between the two steps.
    send("presettlements", "M2", "2017-08-03", "3").await;
    assert_eq!(send("settlements", "M2", "2017-08-04", "4").await["status"], "SETTLED");
    assert_eq!(send("settlements", "M2", "2017-08-04", "5").await["repeated"], true);
    // An abandoned pre-settlement from August must not determine the date of a November bill.
    send("presettlements", "M3", "2017-08-03", "6").await;
    assert_eq!(send("settlements", "M3", "2017-11-20", "7").await["code"], "CH-7215");
    assert_eq!(harness.post(FIRST, "/v1/aid/visits/M3/cancel", json!({}), "8").await.0, 200);
    assert_eq!(send("settlements", "M3", "2017-11-20", "9").await["status"], "SETTLED");
    harness.running.stop().await;
}

/// The second stay must not be pre-settled with the date and category of the first.
async fn second_stay_with_the_same_visit_number_is_rejected(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let stay = |day: &str| json!({ "visit_no": "Z1", "id_number": number(0), "service": "inpatient", "admit_date": day });
    let bill = |day: &str| json!({ "visit_no": "Z1", "admit_date": day, "total": "4000.00", "in_scope": "4000.00" });
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", stay("2017-03-03"), "1").await.0, 201);
    harness.post(FIRST, "/v1/aid/presettlements", bill("2017-03-03"), "2").await;
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill("2017-03-03"), "3").await.1["status"], "SETTLED");
    assert_eq!(harness.post(FIRST, "/v1/aid/presettlements", bill("2017-03-03"), "4").await.0, 200);
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", stay("2017-09-03"), "5").await.1["code"], "CH-7222");
    assert_eq!(harness.post(FIRST, "/v1/aid/presettlements", bill("2017-09-03"), "6").await.1["code"], "CH-7222");
    harness.running.stop().await;
}

/// A client that derives its key from the visit must not get `REGISTERED` for a cancelled visit, or `CANCELLED` for an open one.
async fn stored_response_is_not_replayed_after_a_state_change(db: Db) {
    let harness = Harness::start(&db, 2).await;
    let stay = json!({ "visit_no": "Z3", "id_number": number(0), "service": "inpatient", "admit_date": "2017-07-03" });
    let register = async |key| harness.post(FIRST, "/v1/aid/visits", stay.clone(), key).await.0;
    let cancel = async |key| harness.post(FIRST, "/v1/aid/visits/Z3/cancel", json!({}), key).await.0;
    assert_eq!([register("r").await, register("r").await, cancel("c").await, cancel("c").await], [201, 201, 200, 200]);
    assert_eq!([register("r").await, register("anew").await, cancel("c").await], [409, 201, 409]);
    let mut other_patient = stay.clone();
    other_patient["id_number"] = json!(number(1));
    assert_eq!(cancel("c2").await, 200);
    assert_eq!([harness.post(FIRST, "/v1/aid/visits", other_patient, "hers").await.0, register("r").await], [201, 409]);
    harness.running.stop().await;
}

/// Otherwise its tills could learn that the person gets assistance elsewhere, and grant the limit a second time.
async fn person_who_moved_is_not_on_the_old_countys_list(db: Db) {
    let harness = Harness::start(&db, 2).await;
    let case = json!({ "case_no": "220105UD20180105000001", "category": "UD", "applicant_name": "王建国", "applicant_id_number": number(1),
        "household_ref": "family:moved", "division_code": "220105001001", "apply_date": "2018-01-05", "status": "IN_BENEFIT",
        "covered_count": 1, "near_relative": false, "history": [{ "step": "IN_BENEFIT", "at": "2018-02-01T09:00:00+08:00" }] });
    publish(&harness.running.hub, "assistance-case", "moved", case).await;
    harness.running.wait_until_drained().await;
    let list = harness.get(PHARMACY, "/v1/aid/till").await.1;
    let list: serde_json::Value = serde_json::from_str(list["list"].as_str().unwrap()).unwrap();
    assert_eq!(list["persons"].as_object().unwrap().len(), 1, "{list}");
    harness.running.stop().await;
}

/// Without a deadline, a buyer whose cap is used up could be paid from an earlier year's cap.
async fn late_bills_are_accepted_only_until_the_deadline(db: Db) {
    let harness = Harness::configured(&db, 1, |text| text, |config| config.settlement.bill_days = 45).await;
    let ago = |days: i64| clock::iso_date(clock::today() - time::Duration::days(days));
    for (days, expected) in [(40, 201), (50, 422), (400, 422)] {
        let bill = json!({ "visit_no": format!("P{days}"), "id_number": number(0), "service": "pharmacy", "admit_date": ago(days),
            "total": "10.00", "in_scope": "10.00" });
        let (status, response) = harness.post(PHARMACY, "/v1/aid/settlements", bill, &format!("p{days}")).await;
        assert!(status == expected && (status == 201 || response["code"] == "CH-7208"), "{days}: {status} {response}");
    }
    let sales = json!({ "sales": [sale(1, 0, "10.00", 50 * 24), sale(2, 0, "10.00", 40 * 24)] });
    let (_, response) = harness.post(PHARMACY, "/v1/aid/till", sales, "t").await;
    let state =
        |seq: i64| response["results"].as_array().unwrap().iter().find(|line| line["seq"] == seq).unwrap()["state"].clone();
    assert_eq!([state(1), state(2)], ["refused", "settled"], "{response}");

    let register = async |visit: &str, service: &str, day: &str, key: &str| {
        let admission = json!({ "visit_no": visit, "id_number": number(0), "service": service, "admit_date": day });
        harness.post(FIRST, "/v1/aid/visits", admission, key).await
    };
    assert_eq!(register("Z1", "inpatient", "2017-07-03", "v1").await.1["code"], "CH-7208");
    assert_eq!(register("M1", "outpatient_chronic", "2017-07-03", "v2").await.0, 422);
    // A visit that was registered in time, long ago.
    assert_eq!(register("M1", "outpatient_chronic", &ago(1), "v3").await.0, 201);
    let sql = "UPDATE aid_visit SET admit_date = '2017-07-03' WHERE visit_no = 'M1'";
    harness.running.hub.store.write(sql, &[]).await.unwrap();
    assert_eq!(register("M1", "outpatient_chronic", "2017-07-03", "v4").await.1["repeated"], true);
    let bill = json!({ "visit_no": "M1", "total": "60.00", "in_scope": "60.00" });
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill, "s").await.0, 201);

    // After reversal and cancellation to correct its category, the visit can be registered again despite its age.
    let reverse = format!("/v1/aid/settlements/{FIRST}-M1-1/reverse");
    assert_eq!(harness.post(FIRST, &reverse, json!({ "reason": "wrong category" }), "r").await.0, 201);
    assert_eq!(harness.post(FIRST, "/v1/aid/visits/M1/cancel", json!({}), "c").await.0, 200);
    let other = json!({ "visit_no": "M1", "id_number": number(1), "service": "outpatient_chronic", "admit_date": "2017-07-03" });
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", other, "v5").await.1["code"], "CH-7208");
    assert_eq!(register("M1", "outpatient_chronic", "2017-07-04", "v6").await.1["code"], "CH-7208");
    assert_eq!(register("M1", "outpatient_chronic", "2017-07-03", "v7").await.0, 201);
    let bill = json!({ "visit_no": "M1", "seq": 2, "total": "60.00", "in_scope": "60.00" });
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill, "s2").await.0, 201);
    harness.running.stop().await;
}

/// Without a limit, a hospital could check the ID numbers of a whole town.
async fn eligibility_checks_are_limited_but_assistance_is_not(db: Db) {
    let harness = Harness::with(&db, 2, |text| text.replace("persons_per_day = ", "persons_per_day = 2 # ")).await;
    let ask = async |institution: &str, person: usize, key: &str| {
        harness.post(institution, "/v1/aid/eligibility", json!({ "id_number": number(person) }), key).await.0
    };
    let admit = async |person: usize| {
        let visit = format!("Z{person}");
        let admission =
            json!({ "visit_no": visit, "id_number": number(person), "service": "inpatient", "admit_date": "2017-07-03" });
        harness.post(FIRST, "/v1/aid/visits", admission, &visit).await.0
    };
    assert_eq!([ask(FIRST, 0, "a").await, admit(7).await, ask(FIRST, 1, "b").await, admit(8).await], [200, 422, 429, 429]);
    let response = harness.soap(FIRST, "checkIdentity", &format!("<request><idCard>{}</idCard></request>", number(1))).await;
    assert_eq!(tag(&response, "returnCode"), "07230", "{response}");
    assert!(tag(&response, "returnMsg").contains("仍可"), "the clerk must not send the patient away: {response}");
    // Only an ineligible person is rejected in this way, so the ledger must record that the hospital has learnt it.
    let store = &harness.running.hub.store;
    let early = json!({ "visit_no": "E", "id_number": number(1), "service": "inpatient", "admit_date": "2017-01-02" });
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", early, "early").await.0, 429);
    assert_eq!(store.read("SELECT event_id FROM person_event WHERE event_id LIKE 'told-%'", &[]).await.unwrap().len(), 2);
    assert_eq!([ask(FIRST, 0, "c").await, ask(SECOND, 1, "d").await, admit(1).await], [200, 200, 201]);
    store.write("UPDATE question SET day = '2017-07-03'", &[]).await.unwrap();
    assert_eq!(ask(FIRST, 1, "b").await, 200, "on the next day");
    let lookups = store.read("SELECT id FROM question WHERE id NOT LIKE 'sum %'", &[]).await.unwrap();
    assert_eq!(lookups.len(), 2, "today's, and that of the other hospital");
    harness.running.stop().await;
}

/// A hospital with patients from every county has more than 500 statements within a year.
async fn statements_are_paginated(db: Db) {
    let harness = Harness::start(&db, 1).await;
    // 167 counties in each of three months.
    let sql = "WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 500) \
               INSERT INTO aid_statement (clearing_no, month, institution, county, state, lines, aid, adjusted, loss, issued_at, changed_at) \
               SELECT 'QS' || n, '2017-0' || (9 - n / 167), $1, CAST(220100 + n % 167 AS TEXT), 'ISSUED', 1, 0, 0, 0, 0, 0 FROM s";
    harness.running.hub.store.write(sql, &[FIRST.into()]).await.unwrap();
    for (query, first, count, next) in [
        ("", "QS0", 500, json!("QS499")),
        ("?after=QS499", "QS500", 1, json!(null)),
        ("?limit=2&after=QS165", "QS166", 2, json!("QS167")),
    ] {
        let (_, page) = harness.get(FIRST, &format!("/v1/aid/statements{query}")).await;
        let statements = page["statements"].as_array().unwrap();
        assert_eq!((&statements[0]["clearing_no"], statements.len(), &page["next"]), (&json!(first), count, &next), "{query}");
    }
    for (institution, query) in [(FIRST, "limit=0"), (FIRST, "after=QS501"), (SECOND, "after=QS0")] {
        assert_eq!(harness.get(institution, &format!("/v1/aid/statements?{query}")).await.0, 400, "{query}");
    }
    assert_eq!(tag(&harness.soap(FIRST, "statements", "<request></request>").await, "next"), "QS499");
    let last = harness.soap(FIRST, "statements", "<request><after>QS499</after></request>").await;
    assert_eq!([tag(&last, "statementNo"), tag(&last, "next")], ["QS500", ""], "{last}");
}
