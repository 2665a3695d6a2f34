//! With default settings, no money is paid by the example policy, from an earlier year's cap, or by another county's rule.

use serde_json::{Value, json};

use super::production::{EXAMPLE_POLICY, PATIENT, Production, bill, days_ago, officer_request, offline_sale};
use crate::settlement_api::harness::{FIRST, PHARMACY, tag};

/// Otherwise a backdated bill would be paid from an earlier year's unused cap.
#[tokio::test(flavor = "multi_thread")]
async fn a_backdated_bill_is_paid_only_after_an_officer_registers_its_visit() {
    let mut hub = Production::with_patients().await;
    hub.supply_policy();
    hub.serve().await;
    let (old, recent) = (days_ago(400), days_ago(40));
    let stay = bill("Z1", "inpatient", &old);
    for (institution, path, body) in [
        (PHARMACY, "settlements", bill("P1", "pharmacy", &old)),
        (FIRST, "settlements", bill("M1", "outpatient_chronic", &old)),
        (FIRST, "presettlements", bill("M1", "outpatient_chronic", &days_ago(50))),
        (FIRST, "visits", stay.clone()),
    ] {
        let (status, response) = hub.call(institution, path, &body);
        assert_eq!((status, &response["code"]), (422, &json!("CH-7208")), "{body}: {response}");
    }
    assert_eq!(hub.call(PHARMACY, "till", &offline_sale(1, &old)).1["results"][0]["state"], "refused");

    hub.open_year_of(&recent);
    assert_eq!(hub.call(FIRST, "settlements", &bill("M2", "outpatient_chronic", &recent)).1["aid_pay"], "600.00");

    hub.open_year_of(&old);
    let late = json!({ "op": "register", "institution": FIRST, "visit_no": "Z1", "id_number": PATIENT, "service": "inpatient",
        "admit_date": old });
    assert_eq!(hub.run_request(&late)["answer"]["category"], "DB");
    assert_eq!(hub.call(FIRST, "presettlements", &stay).0, 200);
    assert_eq!(hub.call(FIRST, "settlements", &stay).1["aid_pay"], "700.00");
    let ledger = hub.run(&["ledger", "export", "--written", &days_ago(0)]).stdout;
    assert_eq!(ledger.matches("settle-register").count(), 1);
}

/// Neither a missing policy file nor an installer's copy of the example may be used to pay bills.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_settled_until_the_operator_supplies_a_policy() {
    let mut hub = Production::with_patients().await;
    let today = days_ago(0);
    let (outpatient, sale) = (bill("M1", "outpatient_chronic", &today), offline_sale(1, &today));
    let soap_bill = format!(
        "<request><visitNo>M2</visitNo><idCard>{PATIENT}</idCard><serviceType>3</serviceType>\
         <totalExpense>100</totalExpense><insuranceExpense>100</insuranceExpense></request>"
    );
    let by_officer = officer_request("settle", "M3", "outpatient_chronic", &today);
    for has_copy in [false, true] {
        if has_copy {
            hub.write("policies/medical-aid.json", EXAMPLE_POLICY.replace('\n', "\r\n"));
        }
        hub.serve().await;
        for (institution, path, body) in [
            (FIRST, "settlements", &outpatient),
            (FIRST, "presettlements", &outpatient),
            (FIRST, "eligibility", &json!({ "id_number": PATIENT })),
            (PHARMACY, "till", &sale),
            (PHARMACY, "till", &Value::Null),
        ] {
            let (status, response) = hub.call(institution, path, body);
            assert_eq!((status, &response["code"]), (503, &json!("CH-7232")), "{path}: {response}");
        }
        assert_eq!(tag(&hub.soap("settle", &soap_bill).await, "returnCode"), "07232");
        assert_eq!(hub.run_request(&by_officer)["error"]["code"], "CH-7232");
    }

    hub.supply_policy();
    hub.serve().await;
    for (institution, path, body) in
        [(FIRST, "settlements", &outpatient), (PHARMACY, "till", &sale), (PHARMACY, "till", &Value::Null)]
    {
        let (status, response) = hub.call(institution, path, body);
        assert_eq!((status, &response["code"]), (503, &json!("CH-7233")), "{path}: {response}");
    }
    let balances = hub.write("balances.csv", format!("id_number,service,aid_paid,deductible_used\n{PATIENT},pharmacy,270,0\n"));
    hub.json(&["settle", "opening", "--year", &today[..4], "--input", &balances]);

    // The refused requests succeed unchanged, under the same `Idempotency-Key`.
    assert_eq!(hub.call(FIRST, "settlements", &outpatient).1["aid_pay"], "600.00");
    let sold = hub.call(PHARMACY, "till", &sale).1["results"][0].take();
    assert_eq!([&sold["aid_pay"], &sold["county_loss"]], ["30.00", "20.00"], "30 yuan of the cap were left");
    assert_eq!(tag(&hub.soap("settle", &soap_bill).await, "assistPay"), "60.00");
    assert_eq!(hub.run_request(&by_officer)["answer"]["aid_pay"], "600.00");
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_settlements_are_repeated_reversed_and_reconciled_without_a_policy() {
    let mut hub = Production::with_patients().await;
    let today = days_ago(0);
    hub.supply_policy();
    hub.open_year_of(&today);
    let requests = ["M1", "M2", "M3"].map(|visit| officer_request("settle", visit, "outpatient_chronic", &today));
    let settled = requests.each_ref().map(|request| hub.run_request(request)["answer"].take());
    std::fs::remove_file(hub.path("policies/medical-aid.json")).unwrap();

    assert_eq!(hub.run_request(&requests[0])["answer"]["repeated"], true);
    let number = settled[1]["settle_no"].as_str().unwrap();
    assert_eq!(hub.json(&["settle", "reverse", number, "--reason", "wrong patient"])["aid_pay"], "-600.00");
    hub.serve().await;
    let reverse = format!("settlements/{}/reverse", settled[2]["settle_no"].as_str().unwrap());
    assert_eq!(hub.call(FIRST, &reverse, &json!({ "reason": "wrong amount" })).1["aid_pay"], "-600.00");
    let day = format!("days/{}", settled[0]["settled_on"].as_str().unwrap());
    let lines = hub.call(FIRST, &day, &Value::Null).1["lines"].take();
    assert_eq!(hub.call(FIRST, &day, &json!({ "lines": lines })).1["results"], json!({ "MATCH": 5 }));
    assert_eq!(hub.json(&["settle", "clearing", "--month", &today[..7], "-o", "json"])[0]["payable"], "600.00");
}

/// Gongzhuling changed from 220381 to 220184 in 2020. Its cap must not depend on which code the patient's record has.
#[test]
fn a_renamed_county_has_one_rule_without_any_option() {
    let hub = Production::new("");
    let quote = |overrides: &[(&str, i64)]| {
        let mut policy: Value = serde_json::from_str(EXAMPLE_POLICY).unwrap();
        policy.as_object_mut().unwrap().remove("division_successors");
        let entry = |(division, cap): &(&str, i64)| json!({ "division": division, "category": "DB", "service": "pharmacy", "annual_cap": cap });
        policy["division_overrides"] = overrides.iter().map(entry).collect();
        hub.write("policies/medical-aid.json", policy.to_string());
        let cases = ["220381", "220184"].map(|division| {
            json!({ "category": "DB", "service": "pharmacy", "division": division, "admit_date": "2021-03-01", "total": 900, "in_scope": 900 })
        });
        hub.run(&["settle", "quote", "--input", &hub.write("cases.json", json!(cases).to_string())])
    };
    for overrides in [&[("220381", 500)][..], &[("220184", 500)], &[("220381", 500), ("220184", 500)]] {
        let aid = |line: &str| serde_json::from_str::<Value>(line).unwrap()["aid_pay"].take();
        assert_eq!(quote(overrides).stdout.lines().map(aid).collect::<Vec<_>>(), ["500.00"; 2], "{overrides:?}");
    }
    let refused = quote(&[("220381", 500), ("220184", 800)]).stderr;
    assert!(refused.contains("CH-7201") && refused.contains("same county"), "{refused}");
}
