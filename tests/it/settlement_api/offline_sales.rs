//! Pharmacies that sell while offline.

use super::*;

on_both! {
    pharmacy_sells_offline
    granted_aid_is_always_paid_or_borne_by_the_county
    partly_fund_paid_sale_uses_the_cap
}

/// Builds a sale as a till reports it.
pub(crate) fn sale(seq: i64, person: usize, aid: &str, hours_ago: i64) -> Value {
    let (now, ago) = (clock::now(), time::Duration::hours(hours_ago));
    // Caps are per year. On January 1, keep all of today's sales within the year, scaled alike so that they keep their order.
    let is_new_year = hours_ago < 24 && now.ordinal() == 1;
    let sold_at = clock::rfc3339(now - if is_new_year { time::Duration::seconds(hours_ago) } else { ago });
    json!({ "seq": seq, "sold_at": sold_at, "id_number": number(person), "total": aid, "in_scope": aid, "aid_pay": aid })
}

/// Neither the eligibility check nor the rejection may reveal that the buyer gets another kind of assistance.
#[tokio::test(flavor = "multi_thread")]
async fn category_without_pharmacy_aid_looks_like_an_unknown_person() {
    let without_rule = |config: &mut settings::Config| {
        let mut policy: Value = serde_json::from_str(include_str!("../../../config/policies/medical-aid.json")).unwrap();
        for list in ["rules", "division_overrides"] {
            policy[list].as_array_mut().unwrap().retain(|rule| rule["service"] != "pharmacy" || rule["category"] != "DB");
        }
        config.paths.policies = config.paths.partners.with_file_name("policies");
        std::fs::create_dir(&config.paths.policies).unwrap();
        std::fs::write(config.paths.policies.join("medical-aid.json"), policy.to_string()).unwrap();
    };
    let db = Db::new(db::Backend::Sqlite).await;
    let harness = Harness::configured(&db, 1, |text| text, without_rule).await;
    let mut answers = Vec::new();
    for (seq, person) in [(1, 0), (2, 9)] {
        let (_, response) =
            harness.post(PHARMACY, "/v1/aid/eligibility", json!({ "id_number": number(person) }), &format!("e{seq}")).await;
        let bill =
            json!({ "visit_no": "G1", "id_number": number(person), "service": "pharmacy", "total": "9.00", "in_scope": "9.00" });
        let (_, refused) = harness.post(PHARMACY, "/v1/aid/presettlements", bill, &format!("p{seq}")).await;
        let (_, sold) =
            harness.post(PHARMACY, "/v1/aid/till", json!({ "sales": [sale(seq, person, "9.00", 1)] }), &format!("t{seq}")).await;
        answers.push(json!([response["eligible"], response["snapshot"], refused["code"], sold["results"][0]["reason"]]));
    }
    let expected = json!([false, "none", "CH-7221", "the person was not entitled on this day"]);
    assert_eq!(answers, [expected.clone(), expected]);
    let (_, response) = harness.post(FIRST, "/v1/aid/eligibility", json!({ "id_number": number(0) }), "h").await;
    assert_eq!(response["eligible"], true, "{response}");
}

/// Checks that sequence gaps close from either side. The first till has sent 1 to 3 and 6 to 8.
async fn assert_gaps_close_from_either_side(harness: &Harness) {
    for (seq, missing) in [(5, json!([[4, 4]])), (4, json!([]))] {
        let sales = json!({ "sales": [sale(seq, 1, "100.01", 2)] });
        let (_, response) = harness.post(PHARMACY, "/v1/aid/till", sales, &format!("g{seq}")).await;
        assert_eq!(response["missing"], missing, "{response}");
    }
    let sql = "SELECT seq FROM aid_sale WHERE till = '1' AND after_gap = 1 ORDER BY seq";
    let marked = harness.running.hub.store.read(sql, &[]).await.unwrap();
    assert_eq!(
        marked.iter().map(|row| row.int(0)).collect::<Vec<_>>(),
        [1, 5, 6],
        "only these sales are marked as following a gap"
    );
}

/// Checks that the amount the till granted is not a reconciliation difference. A ruling for the pharmacy would reverse the whole
/// sale.
async fn assert_granted_amount_is_no_difference(harness: &Harness) {
    let sql = "SELECT idem_key, settled_on FROM settlement WHERE visit_no = 'OFFLINE-B-2'";
    let sold = harness.running.hub.store.read(sql, &[]).await.unwrap();
    let (key, day) = (sold[0].text(0), format!("/v1/aid/days/{}", sold[0].text(1)));
    for (aid, result) in [("80.00", "STATUS_DIFF"), ("40.00", "STATUS_DIFF"), ("60.00", "AMOUNT_DIFF")] {
        // Amounts are compared first. With another status the line is not reconciled, and may still be reversed.
        let file = json!({ "lines": [{ "idem_key": key, "aid_pay": aid, "status": "REVERSED" }] });
        let (_, response) = harness.post(PHARMACY, &day, file, &format!("day-{aid}")).await;
        assert_eq!(response["results"][result], 1, "{aid}: {response}");
    }
}

/// Checks that the reversal of that sale does not differ by the county's loss.
async fn assert_reversal_is_no_difference(harness: &Harness) {
    let sql = "SELECT idem_key, settled_on FROM settlement WHERE visit_no = 'OFFLINE-B-2' AND reverses <> ''";
    let reversal = harness.running.hub.store.read(sql, &[]).await.unwrap();
    let file = json!({ "lines": [{ "idem_key": reversal[0].text(0), "aid_pay": "-80.00", "status": "SETTLED" }] });
    let (_, response) = harness.post(PHARMACY, &format!("/v1/aid/days/{}", reversal[0].text(1)), file, "day-twin").await;
    assert_eq!(response["results"]["MATCH"], 1, "{response}");
}

/// Checks that a reversed sale no longer counts against the limit when it is sent again.
async fn assert_reversed_sale_can_be_resent(harness: &Harness) {
    let send = async |sales: Value, key: &str| {
        harness.post(PHARMACY, "/v1/aid/till", json!({ "till": "C", "sales": sales }), key).await.1["results"][0].clone()
    };
    let first = send(json!([sale(1, 2, "90.00", 2), sale(2, 2, "90.00", 2)]), "c1").await;
    let reverse_path = format!("/v1/aid/settlements/{}/reverse", first["settle_no"].as_str().unwrap());
    let (status, response) = harness.post(PHARMACY, &reverse_path, json!({ "reason": "金额有误" }), "c2").await;
    assert!(status < 300, "{response}");
    for (seq, state) in [(3, "settled"), (4, "refused")] {
        let again = send(json!([sale(seq, 2, "80.00", 2)]), &format!("c{seq}")).await;
        assert_eq!(again["state"], state, "{again}");
    }
}

/// Checks that rejected admissions and sale results are in the ledger, because they reveal who is eligible.
async fn assert_disclosures_are_in_the_ledger(harness: &Harness, sent: &Value) {
    let store = &harness.running.hub.store;
    let sql =
        "SELECT l.chain FROM ledger l JOIN person_event e ON e.event_id = l.event_id WHERE l.event_id LIKE 'told-%' ORDER BY 1";
    let chains = async || store.read(sql, &[]).await.unwrap().iter().map(|row| row.text(0)).collect::<Vec<_>>();
    assert_eq!(chains().await, ["settlement", "tills"], "the person who was looked up, and the other buyer whom the hub knows");
    let early = json!({ "visit_no": "Z1", "id_number": number(2), "service": "inpatient", "admit_date": "2017-01-04" });
    assert_eq!(harness.post(FIRST, "/v1/aid/visits", early, "early").await.1["code"], "CH-7221");
    assert_eq!(chains().await, ["settlement", "settlement", "tills"]);
    // As on the next day: known sales disclose nothing new.
    store.write("DELETE FROM person_event WHERE event_id LIKE 'told-%'", &[]).await.unwrap();
    assert_eq!(harness.post(PHARMACY, "/v1/aid/till", sent.clone(), "next-day").await.0, 200);
    assert!(chains().await.is_empty());
    // The snapshot must not let a pharmacy tell such a person from an unknown one.
    let request = json!({ "id_number": number(2), "date": "2017-01-04" });
    let (_, response) = harness.post(PHARMACY, "/v1/aid/eligibility", request, "not-yet").await;
    assert_eq!((&response["eligible"], &response["snapshot"]), (&json!(false), &json!("none")), "{response}");
}

async fn pharmacy_sells_offline(db: Db) {
    let harness = Harness::start(&db, 3).await;
    let (status, response) = harness.post(PHARMACY, "/v1/aid/eligibility", json!({ "id_number": number(0) }), "e").await;
    assert_eq!((status, &response["cap_left"]), (200, &json!({ "pharmacy": "300.00" })), "{response}");
    assert!(
        response["category"].is_null() && response["name"].is_null(),
        "a pharmacy sees what is left, and nothing else: {response}"
    );
    assert_eq!(harness.get(FIRST, "/v1/aid/till").await.1["code"], "CH-7220");

    let (status, signed) = harness.get(PHARMACY, "/v1/aid/till").await;
    assert_eq!(status, 200, "{signed}");
    let text = signed["list"].as_str().unwrap();
    let list: Value = serde_json::from_str(text).unwrap();
    assert_eq!(list["persons"].as_object().unwrap().values().collect::<Vec<_>>(), [&json!("200.00"); 3], "{list}");
    assert!((0..3).all(|person| !text.contains(&number(person))) && list["expires_at"].is_string());
    let bytes = |name: &str| {
        use base64::{Engine, engine::general_purpose::STANDARD};
        STANDARD.decode(signed[name].as_str().unwrap().strip_prefix("ed25519:").unwrap()).unwrap()
    };
    let key = ed25519_dalek::VerifyingKey::from_bytes(&bytes("public_key").try_into().unwrap()).unwrap();
    let signature = ed25519_dalek::Signature::from_slice(&bytes("signature")).unwrap();
    assert!(key.verify_strict(text.as_bytes(), &signature).is_ok());

    let sales = json!({ "sales": [
        sale(1, 0, "90.00", 5), sale(2, 0, "90.00", 4), sale(3, 0, "90.00", 3), sale(6, 1, "100.01", 2), sale(7, 1, "30.00", 30), sale(8, 9, "40.00", 2),
        { "seq": 9, "sold_at": "yesterday" }, sale(7, 1, "31.00", 1)
    ] });
    let (status, first) = harness.post(PHARMACY, "/v1/aid/till", sales.clone(), "t1").await;
    assert_eq!(status, 200, "{first}");
    let of =
        |answer: &Value, seq: i64| answer["results"].as_array().unwrap().iter().rfind(|line| line["seq"] == seq).unwrap().clone();
    for (seq, state, aid, loss, late) in [
        (1, "settled", "90.00", "0.00", false),
        (2, "settled", "90.00", "0.00", false),
        (3, "refused", "0.00", "0.00", false),
        (6, "refused", "0.00", "0.00", false),
        (7, "settled", "30.00", "0.00", true),
        (8, "loss", "0.00", "40.00", false),
    ] {
        let line = of(&first, seq);
        assert_eq!(
            (&line["state"], &line["aid_pay"], &line["county_loss"], &line["late"]),
            (&json!(state), &json!(aid), &json!(loss), &json!(late)),
            "{line}"
        );
    }
    assert_eq!(
        (&of(&first, 9)["error"]["pointer"], &first["missing"]),
        (&json!("/sales/6/sold_at"), &json!([[4, 5]])),
        "{first}"
    );

    let is_second = |line: &Value| line["seq"] == 7 && line["error"].is_object();
    assert!(
        first["results"].as_array().unwrap().iter().any(is_second),
        "the second sale with the same number is reported: {first}"
    );
    assert_disclosures_are_in_the_ledger(&harness, &sales).await;

    // The same batch again gives the same results and has no second effect. Reusing a number for another sale is rejected.
    let (_, again) = harness.post(PHARMACY, "/v1/aid/till", sales, "t2").await;
    assert_eq!(of(&again, 1), of(&first, 1));
    let (_, reused) = harness.post(PHARMACY, "/v1/aid/till", json!({ "sales": [sale(1, 2, "5.00", 1)] }), "t3").await;
    assert_eq!(of(&reused, 1)["error"]["code"], "CH-7210");
    // After sales elsewhere, the cap allows less than the till granted, and the county bears the rest.
    let (_, left) = harness
        .post(PHARMACY, "/v1/aid/till", json!({ "till": "B", "sales": [sale(1, 0, "80.00", 0), sale(2, 0, "80.00", 0)] }), "t4")
        .await;
    assert_eq!(
        (of(&left, 1)["aid_pay"].clone(), of(&left, 2)["aid_pay"].clone(), of(&left, 2)["county_loss"].clone()),
        (json!("80.00"), json!("40.00"), json!("40.00")),
        "{left}"
    );
    let year =
        harness.running.hub.store.read("SELECT MAX(aid) FROM aid_year WHERE service = 'pharmacy'", &[]).await.unwrap()[0].int(0);
    assert_eq!(year, 30_000);
    let losses = harness.running.hub.store.read("SELECT COUNT(*) FROM aid_sale WHERE loss > 0", &[]).await.unwrap();
    assert_eq!(losses[0].int(0), 2, "both losses wait for the statement");
    assert_granted_amount_is_no_difference(&harness).await;
    let reverse_path = format!("/v1/aid/settlements/{}/reverse", of(&left, 2)["settle_no"].as_str().unwrap());
    let (status, response) = harness.post(PHARMACY, &reverse_path, json!({ "reason": "退药" }), "t5").await;
    assert!(status < 300, "{response}");
    let losses =
        harness.running.hub.store.read("SELECT seq FROM aid_sale WHERE loss > 0 AND clearing_no = ''", &[]).await.unwrap();
    assert!(matches!(&losses[..], [sale] if sale.int(0) == 8), "the loss of a reversed sale does not");
    assert_reversal_is_no_difference(&harness).await;
    assert_gaps_close_from_either_side(&harness).await;
    assert_reversed_sale_can_be_resent(&harness).await;

    // The evening's list must not be served after midnight. On New Year's Day it would have the old year's caps.
    clock::advance(std::time::Duration::from_secs(86_400));
    let (status, next) = harness.get(PHARMACY, "/v1/aid/till").await;
    assert!(status == 200 && next["list"] != signed["list"], "{next}");
    harness.running.stop().await;
}

/// The sale must be settled and not booked as a loss, so that it uses the cap and can be reversed.
async fn partly_fund_paid_sale_uses_the_cap(db: Db) {
    let (harness, mut sold) = (Harness::start(&db, 1).await, sale(1, 0, "40.00", 0));
    (sold["special_pay"], sold["aid_pay"]) = (json!("1.00"), json!("39.00"));
    let (_, response) = harness.post(PHARMACY, "/v1/aid/till", json!({ "sales": [sold] }), "t1").await;
    assert_eq!(
        (&response["results"][0]["state"], &response["results"][0]["aid_pay"]),
        (&json!("settled"), &json!("39.00")),
        "{response}"
    );
    let (_, response) = harness.post(PHARMACY, "/v1/aid/eligibility", json!({ "id_number": number(0) }), "e").await;
    assert_eq!(response["cap_left"]["pharmacy"], "261.00");
    harness.running.stop().await;
}

/// Random sales from three tills, each batch sent twice. The granted amount equals the policy's payment plus the county's loss.
async fn granted_aid_is_always_paid_or_borne_by_the_county(db: Db) {
    use rand::{RngExt, SeedableRng, rngs::StdRng};
    let harness = Harness::start(&db, 3).await;
    let seed = rand::random::<u64>();
    let mut random = StdRng::seed_from_u64(seed);
    let mut next = [1_i64; 3];
    for batch in 0..10 {
        let till = random.random_range(0..3);
        let mut sales = Vec::new();
        for _ in 0..random.random_range(1..20) {
            let fen = random.random_range(1..11_000);
            sales.push(sale(
                next[till],
                random.random_range(0..4),
                &format!("{}.{:02}", fen / 100, fen % 100),
                random.random_range(0..40),
            ));
            next[till] += random.random_range(1..3);
        }
        let body = json!({ "till": till.to_string(), "sales": sales });
        let keys = [format!("a{batch}"), format!("b{batch}")];
        let (one, two) = tokio::join!(
            harness.post(PHARMACY, "/v1/aid/till", body.clone(), &keys[0]),
            harness.post(PHARMACY, "/v1/aid/till", body.clone(), &keys[1])
        );
        assert_eq!(one, two, "seed {seed}");
        assert_eq!(one.1["results"].as_array().unwrap().len(), sales.len(), "seed {seed}: a sale has no answer");
        for (line, sale) in one.1["results"].as_array().unwrap().iter().zip(&sales) {
            let fen = |value: &Value| value.as_str().unwrap().replace('.', "").parse::<i64>().unwrap();
            let borne = fen(&line["aid_pay"]) + fen(&line["county_loss"]);
            let expected = if line["state"] == "refused" { 0 } else { fen(&sale["aid_pay"]) };
            assert_eq!(borne, expected, "seed {seed}: {line} {sale}");
        }
    }
    let sql = "SELECT COUNT(*) FROM aid_year y WHERE y.aid > 30000 OR y.aid <> (SELECT COALESCE(SUM(s.aid), 0) FROM settlement s \
               WHERE s.person = y.person AND s.year = y.year AND s.service = y.service)";
    assert_eq!(harness.running.hub.store.read(sql, &[]).await.unwrap()[0].int(0), 0, "seed {seed}: above a cap, or not the sum");
    harness.running.stop().await;
}
