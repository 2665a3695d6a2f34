//! One-stop settlement as hospitals and pharmacies use it: over HTTP, in JSON and SOAP, on both databases.

mod console_actions;
pub(crate) mod harness;
mod hospital_clients;
mod id_number_reviews;
pub(crate) mod offline_sales;
mod quota;
mod redelivery;
mod reused_keys;
mod search;

use std::time::Duration;

use model::clock;
use serde_json::{Value, json};

use crate::{
    store::{Db, on_both},
    support::{eventually, http},
};
use harness::{FIRST, Harness, PHARMACY, SECOND, number, publish, tag};

on_both! {
    inpatient_stay_from_admission_to_statement
    json_and_soap_callers_race_for_one_cap
    timed_out_settlement_can_be_queried_and_retried
    soap_returns_a_code_for_every_invalid_request
    soap_rejects_an_expired_agreement
    soap_requires_the_pinned_certificate
    case_under_newer_keys_is_an_error_not_a_denial
}

/// During a key rotation, a process that has not been restarted must not treat an undecryptable case as absent.
async fn case_under_newer_keys_is_an_error_not_a_denial(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let hub = &harness.running.hub;
    let newer = hub.keys.next().unwrap();
    let original = hub.store.read("SELECT body FROM fact WHERE dataset = 'assistance-case'", &[]).await.unwrap()[0].text(0);
    for (body, expected) in [(newer.reseal(&original, &[]).unwrap(), (503, Value::Null)), (original, (200, json!("DB")))] {
        hub.store.write("UPDATE fact SET body = $1 WHERE dataset = 'assistance-case'", &[body.into()]).await.unwrap();
        let request = json!({ "id_number": number(0), "date": "2017-07-04" });
        let (status, response) = harness.post(FIRST, "/v1/aid/eligibility", request, "e1").await;
        assert_eq!((status, response["category"].clone()), expected, "{response}");
    }
    // A repeat on the next day is not recorded as another disclosure.
    assert_eq!(hub.store.write("DELETE FROM person_event WHERE event_id LIKE 'told-%'", &[]).await.unwrap(), 1);
    let request = json!({ "id_number": number(0), "date": "2017-07-04" });
    assert_eq!(harness.post(FIRST, "/v1/aid/eligibility", request, "e1").await.0, 200);
    assert!(hub.store.read("SELECT event_id FROM person_event WHERE event_id LIKE 'told-%'", &[]).await.unwrap().is_empty());
    // A secret under newer keys is a server error, not a wrong signature.
    hub.store.write("UPDATE aid_site SET secret = $1", &[newer.seal(b"secret").into()]).await.unwrap();
    let response = harness.soap(FIRST, "checkIdentity", "<request></request>").await;
    assert_eq!(tag(&response, "returnCode"), "90001", "{response}");
}

async fn inpatient_stay_from_admission_to_statement(db: Db) {
    let harness = Harness::start(&db, 2).await;
    let (status, response) =
        harness.post(FIRST, "/v1/aid/eligibility", json!({ "id_number": number(0), "date": "2017-07-03" }), "e1").await;
    assert_eq!((status, &response["category"], &response["name"]), (200, &json!("DB"), &json!("王**")), "{response}");
    assert_eq!(response["cap_left"]["inpatient"], "30000.00", "of the patient's own county");
    let (_, before) =
        harness.post(FIRST, "/v1/aid/eligibility", json!({ "id_number": number(0), "date": "2017-01-04" }), "e2").await;
    assert_eq!((&before["eligible"], before["reason"].is_string()), (&json!(false), true), "{before}");
    // `admit_date` selects the day, instead of today.
    let admitted = json!({ "id_number": number(0), "admit_date": "2017-01-04" });
    let (_, before) = harness.post(FIRST, "/v1/aid/eligibility", admitted, "e-admitted").await;
    assert_eq!((&before["eligible"], &before["date"]), (&json!(false), &json!("2017-01-04")), "{before}");

    let bill =
        json!({ "visit_no": "Z1", "total": "12345.67", "in_scope": "10000.00", "basic_pay": "6000.00", "critical_pay": 1000 });
    let (status, early) = harness.post(FIRST, "/v1/aid/presettlements", bill.clone(), "p0").await;
    assert_eq!((status, &early["code"]), (409, &json!("CH-7223")), "{early}");
    let admission =
        json!({ "visit_no": "Z1", "id_number": number(0), "service": "inpatient", "admit_date": "2017-07-03", "icd10": "I63.9" });
    let (status, visit) = harness.post(FIRST, "/v1/aid/visits", admission.clone(), "v1").await;
    assert_eq!((status, &visit["category"], &visit["repeated"]), (201, &json!("DB"), &json!(false)), "{visit}");
    let (status, again) = harness.post(FIRST, "/v1/aid/visits", admission.clone(), "v1-again").await;
    assert_eq!((status, &again["repeated"], &again["snapshot"]), (200, &json!(true), &visit["snapshot"]));
    let mut twice = admission.clone();
    twice["visit_no"] = "Z2".into();
    assert_eq!(
        harness.post(FIRST, "/v1/aid/visits", twice.clone(), "v2").await.1["code"],
        "CH-7222",
        "one open stay at a hospital"
    );
    assert_eq!(harness.post(SECOND, "/v1/aid/visits", twice, "v2").await.0, 201, "but two hospitals may have one each");

    // Ignoring an unknown amount would raise the assistance.
    for unknown in ["insurancePay", "medicare", "basic_payment"] {
        let mut renamed = bill.clone();
        renamed[unknown] = renamed["basic_pay"].take();
        renamed.as_object_mut().unwrap().remove("basic_pay");
        let (status, problem) = harness.post(FIRST, "/v1/aid/presettlements", renamed, unknown).await;
        assert_eq!(
            (status, &problem["code"], &problem["pointer"]),
            (422, &json!("CH-7202"), &json!(format!("/{unknown}"))),
            "{problem}"
        );
    }
    let (status, response) = harness.post(FIRST, "/v1/aid/presettlements", bill.clone(), "p1").await;
    assert_eq!(
        (status, &response["aid_pay"], &response["personal_pay"]),
        (200, &json!("2100.00"), &json!("3245.67")),
        "{response}"
    );
    let mut other = bill.clone();
    other["total"] = "12345.68".into();
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", other, "s0").await.1["code"], "CH-7211");
    let (status, settled) = harness.post(FIRST, "/v1/aid/settlements", bill, "s1").await;
    assert_eq!(
        (status, &settled["aid_pay"], &settled["idem_key"]),
        (201, &json!("2100.00"), &json!("220171H00001-Z1-1")),
        "{settled}"
    );
    let number_of = settled["settle_no"].as_str().unwrap();

    // Another hospital cannot see the settlement, and an institution's key gives access to nothing else.
    for path in [format!("/v1/aid/settlements/{number_of}"), "/v1/aid/settlements/220171H00001-Z1-1".to_owned()] {
        assert_eq!(harness.get(FIRST, &path).await.0, 200);
        assert_eq!(harness.get(SECOND, &path).await.1["code"], "CH-7213");
    }
    let reverse = format!("/v1/aid/settlements/{number_of}/reverse");
    assert_eq!(harness.post(SECOND, &reverse, json!({ "reason": "not ours" }), "r0").await.0, 404);
    let part = json!({ "reason": "one item", "amount": "100.00" });
    assert_eq!(harness.post(FIRST, &reverse, part, "r-part").await.1["pointer"], "/amount");
    assert_eq!(harness.get(SECOND, "/v1/events").await.1["code"], "CH-6640");
    let foreign = json!({ "institution": FIRST, "id_number": number(0) });
    assert_eq!(harness.post(SECOND, "/v1/aid/eligibility", foreign, "e3").await.1["code"], "CH-6640");

    let line = |amount: &str, scope: &str| json!({ "code": "XN02BA", "name": "药品", "qty": 3, "price": "33.3333", "amount": amount, "in_scope": scope });
    let lines = format!("/v1/aid/settlements/{number_of}/lines");
    let rest =
        json!({ "code": "F01", "name": "床位费", "qty": "1", "price": "12245.67", "amount": "12245.67", "in_scope": "9900.00" });
    let (status, bad) = harness.post(FIRST, &lines, json!({ "lines": [line("100.02", "1")] }), "l0").await;
    assert_eq!((status, &bad["code"], &bad["pointer"]), (422, &json!("CH-7224"), &json!("/lines/0/amount")));
    assert_eq!(
        harness.post(FIRST, &lines, json!({ "lines": [line("100.00", "1")] }), "l1").await.1["code"],
        "CH-7224",
        "not the total"
    );
    assert_eq!(harness.post(FIRST, &lines, json!({ "more": true, "lines": [line("100.00", "100")] }), "l2").await.0, 200);
    let (status, whole) = harness.post(FIRST, &lines, json!({ "first": 2, "lines": [rest] }), "l3").await;
    assert_eq!(
        (status, &whole["complete"], &whole["lines"], &whole["sum"]),
        (200, &json!(true), &json!(2), &json!("12345.67")),
        "{whole}"
    );

    let today = clock::iso_date(clock::today());
    let (_, day) = harness.get(FIRST, &format!("/v1/aid/days/{today}")).await;
    assert_eq!((&day["count"], &day["aid_sum"]), (&json!(1), &json!("2100.00")), "{day}");
    let own_lines: Vec<Value> = day["lines"].as_array().unwrap().clone();
    let (_, report) = harness.post(FIRST, &format!("/v1/aid/days/{today}"), json!({ "lines": own_lines }), "d1").await;
    assert_eq!(report["results"], json!({ "MATCH": 1 }), "{report}");
    assert_eq!(harness.post(FIRST, &reverse, json!({ "reason": "late" }), "r1").await.1["code"], "CH-7214");
    assert_eq!(harness.get(FIRST, "/v1/aid/statements").await.1["statements"], json!([]));

    // The settlement reaches the rest of the hub as a record, without dead letters.
    let store = &harness.running.hub.store;
    let count = async |sql: &str| store.read(sql, &[]).await.unwrap()[0].int(0);
    eventually(Duration::from_secs(30), "the settlement is a record", async || {
        count("SELECT COUNT(*) FROM fact WHERE dataset = 'medical-settlement' AND system = 'settlement'").await == 1
    })
    .await;
    assert_eq!(count("SELECT COUNT(*) FROM dead").await, 0);

    // The ledger has one disclosure of this citizen's data per institution.
    let sql = "SELECT COUNT(*) FROM ledger l JOIN person_event e ON e.event_id = l.event_id WHERE l.chain = 'settlement' AND l.kind = 'delivered'";
    assert_eq!(count(sql).await, 2);
    let key = harness.running.hub.keys.ledger.verifying_key();
    assert!(ledger::verify::verify(store, &key).await.unwrap().faults.is_empty());
    harness.running.stop().await;
}

async fn json_and_soap_callers_race_for_one_cap(db: Db) {
    let harness = std::sync::Arc::new(Harness::start(&db, 1).await);
    let mut racers = tokio::task::JoinSet::new();
    for index in 0..24 {
        let harness = std::sync::Arc::clone(&harness);
        racers.spawn(async move {
            if index % 2 == 0 {
                let bill = json!({ "visit_no": format!("M{index}"), "id_number": number(0), "service": "outpatient_chronic", "admit_date": "2017-07-03",
                    "total": "333.33", "in_scope": "333.33" });
                let (status, settled) = harness.post(FIRST, "/v1/aid/settlements", bill, &format!("m{index}")).await;
                assert_eq!(status, 201, "{settled}");
                return settled["aid_pay"].as_str().unwrap().to_owned();
            }
            let bill = format!(
                "<request><visitNo>M{index}</visitNo><idCard>{}</idCard><serviceType>3</serviceType><inDate>20170703</inDate>\
                 <totalExpense>333.33</totalExpense><insuranceExpense>333.33</insuranceExpense><lines/></request>",
                number(0)
            );
            let settled = harness.soap(SECOND, "settle", &bill).await;
            assert_eq!(tag(&settled, "returnCode"), "00000", "{settled}");
            tag(&settled, "assistPay")
        });
    }
    let mut fen = 0;
    while let Some(aid) = racers.join_next().await {
        fen += aid.unwrap().replace('.', "").parse::<i64>().unwrap();
    }
    assert_eq!(fen, 200_000, "24 times 200.00 would be more; the cap is used to the fen");
    std::sync::Arc::into_inner(harness).unwrap().running.stop().await;
}

/// The caller times out before, during or after the commit. It then queries by key and resends if nothing was done. Each visit
/// ends up with one settlement.
async fn timed_out_settlement_can_be_queried_and_retried(db: Db) {
    let harness = Harness::start(&db, 13).await;
    let bill_of = |visit: usize| {
        json!({ "visit_no": format!("T{visit}"), "id_number": number(visit), "service": "outpatient_chronic", "admit_date": "2017-07-03",
            "total": "100.00", "in_scope": "100.00" })
    };
    // Measure how long one call takes on this machine.
    let began = std::time::Instant::now();
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill_of(12), "whole").await.0, 201);
    let first_duration = began.elapsed();
    let (mut found, mut usual, mut is_timed) = (0, first_duration, false);
    for visit in 0..12 {
        let bill = bill_of(visit);
        let (key, call) = (format!("t{visit}"), (FIRST, "POST", "/v1/aid/settlements"));
        // Two cases are deterministic: the first bill is never sent, and for the last one only the response is discarded.
        let timeout = if visit == 11 { Duration::from_secs(60) } else { usual * u32::try_from(visit).unwrap() / 10 };
        let is_answered = visit > 0 && harness.call_within(timeout, call, &bill, &key).await.is_some();
        if !is_answered {
            tokio::time::sleep(first_duration * 2).await;
        } else if !is_timed {
            // The first call was by far the slowest, because it also compiled the API description and the machine may have been
            // busier.
            usual /= 3;
        }
        let (status, queried) = harness.get(FIRST, &format!("/v1/aid/settlements/220171H00001-T{visit}-1")).await;
        match status {
            200 => found += 1,
            _ => assert!(!is_answered && queried["code"] == "CH-7213", "{queried}"),
        }
        is_timed |= status == 200 && !is_answered;
        // The first request may still be in flight. Retry then, as Retry-After says.
        let (status, again) = loop {
            let (status, again) = harness.post(FIRST, "/v1/aid/settlements", bill.clone(), &key).await;
            if again["code"] != "CH-6632" {
                break (status, again);
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        };
        assert!(matches!(status, 200 | 201) && again["aid_pay"] == "60.00", "{status} {again}");
    }
    assert!((1..12).contains(&found), "{found} settlements were there");
    let sql = "SELECT COUNT(*), COUNT(DISTINCT visit_no) FROM settlement";
    let row = &harness.running.hub.store.read(sql, &[]).await.unwrap()[0];
    assert_eq!((row.int(0), row.int(1)), (13, 13));

    // A late repeat after reversal and cancellation is rejected, and does not register the visit again.
    let (_, first) = harness.get(FIRST, "/v1/aid/settlements/220171H00001-T12-1").await;
    let reverse = format!("/v1/aid/settlements/{}/reverse", first["settle_no"].as_str().unwrap());
    harness.post(FIRST, &reverse, json!({ "reason": "wrong patient" }), "back").await;
    assert_eq!(harness.post(FIRST, "/v1/aid/visits/T12/cancel", json!({}), "gone").await.1["state"], "CANCELLED");
    let mut bill = bill_of(12);
    assert_eq!(harness.post(FIRST, "/v1/aid/settlements", bill.clone(), "late").await.1["code"], "CH-7210");
    let visit = harness.running.hub.store.read("SELECT state FROM aid_visit WHERE visit_no = 'T12'", &[]).await.unwrap();
    assert_eq!(visit[0].str(0), "CANCELLED");
    bill["seq"] = 2.into();
    assert_error_names_the_next_seq(&harness, bill).await;
    harness.running.stop().await;
}

/// Checks that a reversed bill does not look settled under its old `Idempotency-Key`, and that the error names the next unused
/// `seq`, also after two reversals.
async fn assert_error_names_the_next_seq(harness: &Harness, second: Value) {
    let (status, settled) = harness.post(FIRST, "/v1/aid/settlements", second.clone(), "next").await;
    assert_eq!(status, 201, "{settled}");
    let reverse = format!("/v1/aid/settlements/{}/reverse", settled["settle_no"].as_str().unwrap());
    harness.post(FIRST, &reverse, json!({ "reason": "wrong total" }), "back-again").await;
    let mut corrected = second.clone();
    (corrected["seq"], corrected["total"]) = (1.into(), "7777.00".into());
    for (bill, key) in [(second, "next"), (corrected, "corrected")] {
        let (status, response) = harness.post(FIRST, "/v1/aid/settlements", bill, key).await;
        assert!(status == 409 && response["detail"].as_str().unwrap().contains("expected 3;"), "{key}: {response}");
        assert!(response["zh"]["detail"].as_str().unwrap().contains("seq 3"), "{response}");
    }
}

async fn soap_rejection(harness: &Harness, payload: &str) -> String {
    let (_, _, bytes) =
        harness.raw("text/xml; charset=utf-8", harness.envelope(FIRST, "checkIdentity", payload).into_bytes()).await;
    String::from_utf8(bytes).unwrap()
}

/// SOAP must stop disclosing eligibility and paying when the agreement expires, as JSON does.
async fn soap_rejects_an_expired_agreement(db: Db) {
    let harness = Harness::with(&db, 1, |text| text.replace("valid_to = ", "valid_to = \"2018-12-31\" # ")).await;
    let payload = format!("<request><idCard>{}</idCard><date>2017-07-03</date></request>", number(0));
    let response = soap_rejection(&harness, &payload).await;
    assert!(response.contains("has expired") && !response.contains("category"), "{response}");
    harness.running.stop().await;
}

async fn soap_requires_the_pinned_certificate(db: Db) {
    let harness = Harness::with(&db, 0, |text| format!("client_certificates = [\"{}\"]\n{text}", "3a".repeat(32))).await;
    let response = soap_rejection(&harness, "<request/>").await;
    assert!(response.contains("none of the agreed client certificates"), "{response}");
    harness.running.stop().await;
}

async fn soap_returns_a_code_for_every_invalid_request(db: Db) {
    let harness = Harness::start(&db, 1).await;
    let wsdl = http::get(harness.base.join("/soap/medaid?wsdl").unwrap()).await.unwrap().text().await.unwrap();
    assert!(
        wsdl.contains(&format!("location=\"{}soap/medaid\"", harness.base))
            && wsdl.contains("soapAction=\"urn:civilhub:medaid/settle\"")
    );

    // A stay, with the legacy element names.
    let admission =
        format!("<visitNo>S1</visitNo><idCard>{}</idCard><serviceType>1</serviceType><inDate>20170703</inDate>", number(0));
    let bill = "<visitNo>S1</visitNo><totalExpense>1000</totalExpense><insuranceExpense>800.00</insuranceExpense><insurancePay>300</insurancePay>";
    let ask = async |operation: &str, fields: &str| harness.soap(FIRST, operation, &format!("<request>{fields}</request>")).await;
    let code = |answer: &str| tag(answer, "returnCode");
    let response = ask("checkIdentity", &format!("<idCard>{}</idCard><date>2017-07-03</date>", number(0))).await;
    assert_eq!((code(&response).as_str(), tag(&response, "category").as_str()), ("00000", "DB"), "{response}");
    for (operation, fields, expected) in [
        ("settle", bill, "07223"),
        ("saveInRecord", admission.as_str(), "00000"),
        ("saveInRecord", &format!("{admission}<bedNo>12</bedNo>"), "00000"),
        ("settle", bill, "07211"),
        ("preSettle", &bill.replace("insurancePay", "insurencePay"), "07202"),
        ("preSettle", bill, "00000"),
        ("settle", bill, "00000"),
        ("settle", bill, "00000"),
        ("settle", &bill.replace("1000", "1001"), "07210"),
        ("settle", &format!("<seq>2</seq>{bill}"), "07212"),
        ("query", "<idemKey>220171H00001-S1-1</idemKey>", "00000"),
        ("query", "<idemKey>220171H00001-S9-1</idemKey>", "07213"),
        ("cancel", "<visitNo>S1</visitNo>", "07222"),
        ("cancel", "<visitNo>S9</visitNo>", "07223"),
        ("checkEligibility", "<idCard>220171197001010054</idCard>", "07215"),
        ("checkEligibility", "<idCard>220171197001010053</idCard><admDate>20170102</admDate>", "07202"),
        ("register", &admission.replace("S1", "S2").replace("20170703", "20160703"), "07220"),
        ("register", &admission.replace("S1", "S2").replace("20170703", "20170102"), "07221"),
        ("register", &admission.replace("S1", "S2").replace("<serviceType>1", "<serviceType>4"), "07215"),
        ("register", &admission.replace("S1", "S2").replace("<serviceType>1", "<serviceType>dentist"), "07205"),
        ("register", &admission.replace("S1", "S2").replace("20170703", "2017-02-30"), "07208"),
        ("preSettle", "<visitNo>S1</visitNo><insuranceExpense>1</insuranceExpense>", "07203"),
        ("preSettle", "<visitNo>S1</visitNo><totalExpense>1.001</totalExpense><insuranceExpense>1</insuranceExpense>", "07204"),
        ("confirm", "<statementNo>QS1</statementNo>", "07227"),
    ] {
        let answer = ask(operation, fields).await;
        assert_eq!(code(&answer), expected, "{operation} {fields}: {answer}");
        assert!(!tag(&answer, "returnMsg").is_empty() && !answer.contains(&number(0)), "{answer}");
    }
    let settle_no = tag(&ask("query", "<idemKey>220171H00001-S1-1</idemKey>").await, "settleNo");
    let line = |amount: &str| {
        format!(
            "<lines><line><code>F1</code><name>床位</name><qty>1</qty><price>{amount}</price><amount>{amount}</amount><inScope>1</inScope></line></lines>"
        )
    };
    assert_eq!(code(&ask("uploadLines", &format!("<settleNo>{settle_no}</settleNo>{}", line("999"))).await), "07224");
    assert_eq!(code(&ask("uploadLines", &format!("<settleNo>{settle_no}</settleNo>{}", line("1000"))).await), "00000");
    let day = ask("dayFile", &format!("<date>{}</date>", clock::iso_date(clock::today()))).await;
    assert_eq!((tag(&day, "count").as_str(), tag(&day, "aidSum").as_str()), ("1", "350.00"), "{day}");
    assert_eq!(code(&ask("checkDay", &format!("<date>{}</date><lines/>", tag(&day, "date"))).await), "00000");
    assert_eq!(tag(&ask("dispute", "<idemKey>220171H00001-S1-1</idemKey><problem>x</problem>").await, "state"), "disputed");
    let twin = ask("reverse", &format!("<settleNo>{settle_no}</settleNo><reason>医保更正</reason>")).await;
    assert_eq!((code(&twin).as_str(), tag(&twin, "assistPay").as_str()), ("00000", "-350.00"), "{twin}");
    let again = ask("settle", bill).await;
    assert_eq!((code(&again).as_str(), again.contains("350.00")), ("07210", false), "a reversed bill is not settled: {again}");
    assert_eq!(code(&ask("preSettle", &format!("<seq>2</seq>{bill}")).await), "00000", "settled again under the next number");

    assert_envelope_handling(&harness).await;
    harness.running.stop().await;
}

/// Checks charsets, SOAP versions and malformed messages.
async fn assert_envelope_handling(harness: &Harness) {
    let payload = format!(
        "<?xml version=\"1.0\" encoding=\"GBK\"?><request><idCard>{}</idCard><date>20170703</date><note>张</note></request>",
        number(0)
    );
    let envelope = harness.envelope(FIRST, "checkEligibility", &payload);
    let gbk = |text: &str| encoding_rs::GBK.encode(text).0.into_owned();
    let declared = format!("<?xml version=\"1.0\" encoding=\"GBK\"?>{envelope}");
    for (kind, body) in [("text/xml; charset=GBK", gbk(&envelope)), ("text/xml", gbk(&declared))] {
        let (status, kind, bytes) = harness.raw(kind, body).await;
        let text = encoding_rs::GBK.decode(&bytes).0.into_owned();
        assert_eq!((status, kind.as_str()), (200, "text/xml; charset=GBK"), "{text}");
        assert!(
            text.contains("encoding=\"GBK\"") && tag(&text, "returnMsg") == "成功" && tag(&text, "patientName") == "王**",
            "{text}"
        );
    }
    let newer = envelope.replace("http://schemas.xmlsoap.org/soap/envelope/", "http://www.w3.org/2003/05/soap-envelope");
    let (status, kind, _) = harness.raw("application/soap+xml; charset=utf-8", newer.clone().into_bytes()).await;
    assert_eq!((status, kind.as_str()), (200, "application/soap+xml; charset=utf-8"));
    let entity = format!("<!DOCTYPE x [<!ENTITY a \"b\">]>{envelope}");
    let deep = envelope.replace("<hospitalId>", &format!("{}{}<hospitalId>", "<a>".repeat(50), "</a>".repeat(50)));
    let many =
        envelope.replace("<hospitalId>", &format!("<hospitalId {}>", (0..99).map(|n| format!("a{n}=\"\" ")).collect::<String>()));
    let must_understand = envelope.replace(
        "<soapenv:Header/>",
        "<soapenv:Header><w:Security xmlns:w=\"w\" soapenv:mustUnderstand=\"1\"/></soapenv:Header>",
    );
    for (body, fault, code) in [
        (entity, "Client", "CH-3452"),
        (deep, "Client", "CH-3454"),
        (many, "Client", "CH-3455"),
        (must_understand, "MustUnderstand", "CH-7226"),
        (envelope.replace("schemas.xmlsoap.org", "x"), "VersionMismatch", "CH-7226"),
        (envelope.replace("checkEligibility", "dropTables"), "Client", "CH-7226"),
        (envelope.replace("<date>20170703", "<date>20170704"), "Client", "CH-7225"),
        (envelope.replace("220171H00001", "220171H00009"), "Client", "CH-7225"),
        (envelope.replace("<request>", "<x>").replace("</request>", "</x>"), "Client", "CH-7226"),
        ("x".repeat((1 << 20) + 1), "Client", "CH-7226"),
        (String::new(), "Client", "CH-3450"),
        ("{}".to_owned(), "Client", "CH-3450"),
    ] {
        let start: String = body.chars().take(300).collect();
        let (status, _, bytes) = harness.raw("text/xml; charset=utf-8", body.into_bytes()).await;
        let text = String::from_utf8(bytes).unwrap();
        assert_eq!(status, 500, "{start}: {text}");
        assert!(text.contains(&format!("<faultcode>s:{fault}</faultcode>")) && text.contains(code), "{start}: {text}");
    }
    let (status, _, bytes) = harness.raw("application/soap+xml", newer.replace("<date>", "<date> ").into_bytes()).await;
    assert_eq!((status, String::from_utf8(bytes).unwrap().contains("<s:Value>s:Sender</s:Value>")), (400, true));
}

/// Runs the commands in docs/hospitals.md.
#[test]
fn settlement_guide_commands_work() {
    use std::{os::unix::fs::symlink, path::Path, process::Command};
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(root.join("docs/hospitals.md")).unwrap();
    let block = page.split("<!-- engineer -->\n```sh\n").nth(1).unwrap().split("```").next().unwrap();
    let reserved = crate::support::reserved_port();
    let port = reserved.local_addr().unwrap().port();
    let block = block.replace("127.0.0.1:8091", &format!("127.0.0.1:{port}"));
    let dir = tempfile::tempdir().unwrap();
    for name in ["schemas", "config"] {
        symlink(root.join(name), dir.path().join(name)).unwrap();
    }
    let program = Path::new(crate::support::program::PROGRAM).parent().unwrap();
    let script = format!("set -eu\ntrap 'kill %1' EXIT\n{block}");
    let mut command = Command::new("timeout");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("CIVILHUB")) {
        command.env_remove(name);
    }
    let path = format!("{}:{}", program.display(), std::env::var("PATH").unwrap());
    let output = command.args(["180", "bash", "-c", &script]).current_dir(dir.path()).env("PATH", path).output().unwrap();
    let transcript = format!("{}\n{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{transcript}");
    assert_eq!(transcript.matches("<returnCode>00000</returnCode>").count(), 4, "{transcript}");
    assert!(
        transcript.contains("\"aid_pay\": \"2100.00\"") && transcript.contains("<assistPay>350.00</assistPay>"),
        "{transcript}"
    );
}

/// A change of contract takes effect at once, and the rejection gives the reason.
#[tokio::test(flavor = "multi_thread")]
async fn institution_cannot_admit_after_its_contract_ends() {
    let db = Db::new(db::Backend::Sqlite).await;
    let harness = Harness::start(&db, 1).await;
    let record = json!({ "institution_code": "med-aid:220171H00002", "name": "示范机构", "type": "HOSPITAL", "division_code": "220171001000",
        "designated": true, "contract_from": "2017-01-01", "contract_to": "2017-06-30", "status": "open" });
    publish(&harness.running.hub, "institution", SECOND, record).await;
    harness.running.wait_until_drained().await;
    let admission = |day: &str| json!({ "visit_no": day, "id_number": number(0), "service": "inpatient", "admit_date": day });
    assert_eq!(harness.post(SECOND, "/v1/aid/visits", admission("2017-07-01"), "a").await.1["code"], "CH-7220");
    assert_eq!(harness.post(SECOND, "/v1/aid/visits", admission("2017-06-30"), "b").await.0, 201);
    harness.running.stop().await;
}

/// The county overwrites both dates in its single row. Stays within the old term must still be accepted.
#[tokio::test(flavor = "multi_thread")]
async fn renewed_contract_still_covers_the_old_term() {
    let db = Db::new(db::Backend::Sqlite).await;
    let harness = Harness::start(&db, 1).await;
    for (from, to) in [("2017-01-01", "2017-06-30"), ("2017-07-02", "2018-06-30")] {
        let record = json!({ "institution_code": "med-aid:220171H00002", "name": "示范机构", "type": "HOSPITAL", "status": "open",
            "division_code": "220171001000", "designated": true, "contract_from": from, "contract_to": to });
        publish(&harness.running.hub, "institution", SECOND, record).await;
        harness.running.wait_until_drained().await;
    }
    let admission = |day: &str| json!({ "visit_no": day, "id_number": number(0), "service": "inpatient", "admit_date": day });
    assert_eq!(harness.post(SECOND, "/v1/aid/visits", admission("2017-07-01"), "a").await.1["code"], "CH-7220");
    assert_eq!(harness.post(SECOND, "/v1/aid/visits", admission("2017-06-30"), "b").await.0, 201);
    harness.running.stop().await;
}
