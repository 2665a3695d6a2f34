//! Partner lookups of one person or one case.

use std::collections::BTreeMap;

use super::{
    backfills::{payment, publish_events},
    *,
};

const ASKING: &str = "\
[[agreement]]\nid = \"ask\"\ndataset = \"assistance-payment\"\npurpose = \"audit\"\nlegal_basis = \"test\"\nwhen = \"requested\"\n\
valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\nquestions_per_day = 6\n\
[agreement.fields]\npayment_no = \"plain\"\npayee_name = \"masked\"\namount = \"plain\"\n";

#[tokio::test(flavor = "multi_thread")]
async fn lookups_by_person_or_case_are_answered_and_logged() {
    let side = side(Algorithm::Ed25519, &format!("{PARTNER}{ASKING}")).await;
    let hub = &side.running.hub;
    publish_events(hub, (0..25).map(|number| payment(number, 1, Some("1.00")))).await;
    publish_events(hub, std::iter::once(payment(7, 2, Some("2.00")))).await;
    publish_events(hub, std::iter::once(payment(8, 2, None))).await;
    // A payment that was briefly filed under another case must not show up in lookups of that case.
    let mut misfiled = payment(3, 2, Some("2.00"));
    misfiled.data.record["case_no"] = "C1".into();
    misfiled.contenthash = ContentHash::of(&misfiled.data.record);
    for event in [misfiled, payment(3, 3, Some("3.00"))] {
        publish_events(hub, std::iter::once(event)).await;
        side.running.wait_until_drained().await;
    }
    let path = "/v1/queries/assistance-payment";
    let ask = async |key: &str, about: Value| {
        let mut question = json!({ "operator": "li", "reason": "case 2026-12" });
        question.as_object_mut().unwrap().extend(about.as_object().unwrap().clone());
        side.post(path, question, key).await
    };
    let person = |name: &str, number: &str| json!({ "person": { "name": name, "id_number": number } });
    let numbers = |answer: &Value| -> BTreeMap<String, String> {
        let records = answer["records"].as_array().unwrap().iter().map(|event| &event["data"]["record"]);
        records
            .map(|record| (record["payment_no"].as_str().unwrap().to_owned(), record["amount"].as_str().unwrap().to_owned()))
            .collect()
    };
    let (status, answer) = ask("a", person("王建国", "220171197001010053")).await;
    let found = numbers(&answer);
    assert_eq!(
        (status, found.len(), &answer["agreement"], &answer["purpose"]),
        (200, 24, &json!("ask"), &json!("audit")),
        "{answer}"
    );
    assert_eq!(
        (found["220171UD00000007"].as_str(), found.get("220171UD00000008")),
        ("2.00", None),
        "the latest version, and nothing that is gone"
    );
    assert_eq!(answer["records"][0]["data"]["record"]["payee_name"], "王**", "{answer}");
    // Name and number must match, and the response does not reveal which one is wrong.
    for (key, name, number) in [("b", "王建军", "220171197001010053"), ("c", "王建国", "220171197001019015")] {
        let (status, answer) = ask(key, person(name, number)).await;
        assert_eq!((status, &answer["records"]), (200, &json!([])));
    }
    let (_, case) = ask("d", json!({ "number": "C1", "limit": 6 })).await;
    let (_, rest) = ask("e", json!({ "number": "C1", "limit": 6, "after": case["next"] })).await;
    assert_eq!((numbers(&case).len(), numbers(&rest).len(), &rest["next"]), (6, 4, &Value::Null), "{case} {rest}");
    let (_, one) = ask("f", json!({ "number": "220171UD00000003", "authorisation": "220171197001010053" })).await;
    assert_eq!(numbers(&one).len(), 1);
    let (status, answer) = ask("g", json!({ "number": "C1" })).await;
    assert_eq!((status, &answer["code"]), (429, &json!("CH-6652")), "the daily quota prevents copying a register by lookups");
    for (about, code) in [(json!({}), "CH-6650"), (json!({ "number": "C1", "operator": "" }), "CH-6650")] {
        assert_eq!(ask(&format!("{about}"), about).await.1["code"], code);
    }
    let other = side.post("/v1/queries/person", json!({ "operator": "li", "reason": "x", "number": "1" }), "h").await;
    assert_eq!((other.0, &other.1["code"]), (403, &json!("CH-6651")));
    // Lookups are in the ledger like other disclosures, so the person can see who asked.
    let rows = "SELECT body FROM ledger WHERE chain = 'questions' ORDER BY seq";
    let rows: Vec<Value> =
        hub.store.read(rows, &[]).await.unwrap().iter().map(|row| serde_json::from_str(&row.text(0)).unwrap()).collect();
    assert_eq!(rows.len(), 24 + 2 + 6 + 4 + 1);
    assert!(rows.iter().all(|row| row["authorisation"].is_null()), "none was checked");
    assert!(
        rows.iter().all(|row| row["operator"] == "li" && row["reason"] == "case 2026-12" && row["subscription"] == "finance")
    );
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_needs_an_authorisation_if_the_agreement_says_so() {
    let text = format!("{PARTNER}{ASKING}").replace("questions_per_day = 6", "authorisation = ['DEPOSIT']");
    let side = side(Algorithm::Ed25519, &text).await;
    publish_events(&side.running.hub, (0..3).map(|number| payment(number, 1, Some("1.00")))).await;
    side.running.wait_until_drained().await;
    let consent = json!({ "no": "SQ1", "division": "220171000000", "signed_at": "2017-06-28", "valid_to": "2099-12-31", "scope": ["DEPOSIT"],
        "image_sha256": "ab".repeat(32), "members": [{ "name": "王建国", "id_number": "220171197001010053", "signed": true }] });
    let mut other = consent.clone();
    (other["no"], other["scope"]) = (json!("SQ3"), json!(["VEHICLE"]));
    for (key, consent) in [("p", consent), ("q", other)] {
        assert_eq!(side.post("/v1/authorisations", consent, key).await.0, 201);
    }
    let question = |number: &str, consent: &str| json!({ "operator": "li", "reason": "x", "authorisation": consent, "person": { "name": "王建国", "id_number": number } });
    let ask = async |key: &str, question: Value| side.post("/v1/queries/assistance-payment", question, key).await;
    let (status, answer) = ask("a", question("220171197001010053", "SQ1")).await;
    assert_eq!((status, answer["records"].as_array().map(Vec::len)), (200, Some(3)), "{answer}");
    for (key, number, consent, code) in [
        ("b", "220171197001010053", "SQ2", "CH-6702"),
        ("c", "220171197001019015", "SQ1", "CH-6705"),
        ("d", "220171197001010053", "SQ3", "CH-6706"),
    ] {
        let (status, answer) = ask(key, question(number, consent)).await;
        assert!(status == 403 && answer["detail"].as_str().unwrap().starts_with(code), "{answer}");
    }
    // A repeat with the same idempotency key is checked again for withdrawn records and revoked authorisations.
    let again = async || ask("a", question("220171197001010053", "SQ1")).await;
    publish_events(&side.running.hub, std::iter::once(payment(3, 1, Some("1.00")))).await;
    side.running.wait_until_drained().await;
    assert_eq!(again().await, (200, answer), "one more record changes no answer that was given");
    publish_events(&side.running.hub, std::iter::once(payment(1, 2, None))).await;
    side.running.wait_until_drained().await;
    assert_eq!(again().await.1["code"], "CH-6643", "one is withdrawn");
    let proved = side.running.hub.store.read("SELECT body FROM ledger WHERE chain = 'questions'", &[]).await.unwrap();
    assert_eq!(proved.len(), 3, "no repeat is in the ledger");
    assert_eq!(side.signed("DELETE", "/v1/authorisations/SQ1", "", &[]).send().await.0, 204);
    let (status, answer) = again().await;
    assert!(status == 403 && answer["detail"].as_str().unwrap().starts_with("CH-6703"), "{answer}");
    side.running.stop().await;
}

async fn with_payments(agreements: &str) -> Side {
    let side = side(Algorithm::Ed25519, &format!("{PARTNER}{agreements}")).await;
    publish_events(&side.running.hub, (0..3).map(|number| payment(number, 1, Some("1.00")))).await;
    side.running.wait_until_drained().await;
    side
}

async fn ask(side: &Side, key: &str, mut question: Value) -> Value {
    (question["operator"], question["reason"], question["number"]) = (json!("li"), json!("x"), json!("C0"));
    side.post("/v1/queries/assistance-payment", question, key).await.1
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_under_one_agreement_discloses_nothing_of_another() {
    let named = |id: &str| ASKING.replace("\"ask\"", &format!("\"{id}\""));
    let elsewhere = ASKING.replace("[\"22\"]", "[\"2202\"]");
    let signed = named("signed").replace("questions_per_day = 6", "authorisation = true").replace("masked", "plain");
    let side = with_payments(&format!("{elsewhere}{signed}{}", named("third"))).await;
    let ambiguous = ask(&side, "a", json!({})).await;
    assert_eq!(ambiguous["pointer"], "/agreement", "{ambiguous}");
    assert_eq!(ask(&side, "b", json!({ "agreement": "ask" })).await["records"], json!([]));
    assert_eq!(ask(&side, "c", json!({ "agreement": "signed" })).await["pointer"], "/person");
    assert_eq!(ask(&side, "d", json!({ "agreement": "pay" })).await["code"], "CH-6651");
    let third = ask(&side, "e", json!({ "agreement": "third" })).await;
    assert_eq!([&third["agreement"], &third["records"][2]["data"]["record"]["payee_name"]], ["third", "王**"]);
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn paging_does_not_reveal_records_outside_the_agreement() {
    let side = with_payments(&ASKING.replace("questions_per_day = 6", "where = { payment_no = \"220171UD00000001\" }")).await;
    let answer = ask(&side, "a", json!({ "limit": 1 })).await;
    assert_eq!((answer["records"].as_array().unwrap().len(), &answer["next"]), (1, &Value::Null));
    side.running.stop().await;
}

/// The repeat must succeed, because no record of its first response has changed.
#[tokio::test(flavor = "multi_thread")]
async fn repeated_lookup_returns_the_same_page_after_an_insert_before_it() {
    let side = with_payments(ASKING).await;
    let page = async |key: &str| ask(&side, key, json!({ "limit": 1 })).await;
    let first: usize = page("a").await["records"][0]["data"]["record"]["payment_no"].as_str().unwrap()[8..].parse().unwrap();
    let mut answers = Vec::new();
    for event in [payment(first, 2, None), payment(first, 3, Some("1.00"))] {
        publish_events(&side.running.hub, std::iter::once(event)).await;
        side.running.wait_until_drained().await;
        answers.push(page("b").await);
    }
    assert!(answers[0]["records"].is_array() && answers[0] == answers[1], "{answers:?}");
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_repeated_on_another_day_counts_against_that_days_quota() {
    let side = with_payments(&ASKING.replace("day = 6", "day = 1")).await;
    assert!(ask(&side, "a", json!({})).await["records"].is_array());
    for days_pass in ["DELETE FROM api_answer", "UPDATE question SET day = '2017-07-03'"] {
        side.running.hub.store.write(days_pass, &[]).await.unwrap();
    }
    assert!(ask(&side, "b", json!({})).await["records"].is_array());
    assert_eq!(ask(&side, "a", json!({})).await["code"], "CH-6652");
    side.running.hub.store.write("UPDATE question SET day = '2017-07-04'", &[]).await.unwrap();
    assert!(ask(&side, "a", json!({})).await["records"].is_array(), "the refusal of yesterday is not kept");
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_lookups_respect_the_quota() {
    let url = crate::support::postgres::Postgres::for_store().await;
    let text = format!("{PARTNER}{ASKING}").replace("day = 6", "day = 1");
    let side = side_with(Algorithm::Ed25519, &text, |config| config.store.url = url).await;
    let keys: Vec<String> = (0..16).map(|number| format!("k{number}")).collect();
    let began = clock::today();
    let answers = futures_util::future::join_all(keys.iter().map(|key| ask(&side, key, json!({})))).await;
    let answered = answers.iter().filter(|answer| answer["records"].is_array()).count();
    // After midnight one more may be asked.
    assert!(answered == 1 || (answered == 2 && clock::today() != began), "{answers:?}");
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn number_pasted_with_invisible_characters_finds_its_record() {
    let side = with_payments(ASKING).await;
    let question = json!({ "operator": "li", "reason": "x", "number": "\u{3000}\u{202d}220171UD00000001\u{202c} \r\n" });
    let (_, answer) = side.post("/v1/queries/assistance-payment", question, "a").await;
    assert_eq!(answer["records"][0]["data"]["record"]["payment_no"], "220171UD00000001", "{answer}");
    side.running.stop().await;
}
