//! What a partner sees of failed deliveries and unanswered queries.

use dispatcher::signing::{Signer as Webhooks, Verifier};
use model::agreements::partner::Signing;
use secrecy::SecretString;

use super::*;
use crate::deliver::receiver::{Mood, Receiver};
use crate::support::http;

const SEED: &str = "whsk_AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
const TOKEN: &str = "the-token-of-the-mailbox-of-finance";

/// Makes the partner a provider of vehicle data, by configuration alone.
const PROVIDER: &str = "\
[provider]\nanswers = [\"VEHICLE\"]\nwithin = \"2h\"\n\
[[agreement]]\nid = \"ask\"\ndataset = \"asset-query\"\npurpose = \"asset-verification\"\nlegal_basis = \"test\"\n\
valid_from = \"2017-07-01\"\nvalid_to = \"2099-12-31\"\ndivisions = [\"22\"]\nwhen = \"requested\"\nwhere = { provider = \"finance\" }\n\
[agreement.fields]\nquery_no = \"plain\"\n\"subject.name\" = \"plain\"\n\"subject.id_type\" = \"plain\"\n\"subject.id_number\" = \"plain\"\nas_of = \"plain\"\n";

async fn receiver(behaviour: Mood) -> Receiver {
    let keys = Webhooks::new(Signing::Ed25519, &[SecretString::from(SEED)]).unwrap().public_keys();
    Receiver::start(behaviour, Verifier::new(&keys.into_iter().map(SecretString::from).collect::<Vec<_>>()).unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_delivery_is_listed_billed_and_can_be_resent() {
    let receiver = receiver(Mood::Refuse(vec!["480.00".to_owned()])).await;
    let webhook = format!("kind = \"webhook\"\nurl = \"{}\"\nallow = [\"127.0.0.0/8\"]\nsecret = \"${{SEED}}\"\n", receiver.url);
    let text = PARTNER.replace("kind = \"mailbox\"\n", &webhook);
    let side = side_with(Algorithm::Ed25519, &text, |config| drop(config.env.insert("SEED".to_owned(), SEED.to_owned()))).await;
    side.publish("220171UD2017070100000001").await;
    let mut refused = Value::Null;
    eventually(Duration::from_secs(20), "the refusal is listed", async || {
        refused = side.get("/v1/deliveries?state=refused").await["deliveries"][0].clone();
        !refused.is_null()
    })
    .await;
    assert_eq!((&refused["code"], &refused["resendable"]), (&json!("CH-6009"), &json!(true)));
    assert_eq!(side.get("/v1/deliveries?state=parked").await["deliveries"], json!([]));
    assert_eq!(side.signed("GET", "/v1/deliveries?state=lost", "", &[]).send().await.0, 400);
    let id = refused["id"].as_str().unwrap();
    let alone = side.get(&format!("/v1/deliveries/{id}")).await;
    assert_eq!((&alone["state"], &alone["since"]), (&json!("refused"), &refused["since"]), "its own route was 404");
    let bill = side.get(&format!("/v1/bills/{}?open=true", clock::iso_date(clock::today()))).await;
    let link = side.base.join(bill["link"].as_str().unwrap()).unwrap();
    let text = http::get(link.clone()).await.unwrap().text().await.unwrap();
    assert!(text.contains(&format!("\n{id},")) && text.contains(",refused,CH-6009\n"), "{text}");
    assert_eq!(digest::sha256_hex(text.as_bytes()), bill["sha256"]);
    receiver.set(Mood::Ok);
    assert_eq!(side.post(&format!("/v1/deliveries/{id}/resend"), json!({}), "r1").await.0, 202);
    let decisions = side.running.hub.store.read("SELECT body FROM ledger WHERE chain = 'operator'", &[]).await.unwrap();
    assert!(decisions.iter().any(|row| row.str(0).contains(&format!("{}: asked for", side.keyid))), "the ledger says who asked");
    eventually(Duration::from_secs(20), "it comes again", async || !receiver.effects().is_empty()).await;
    assert_eq!(receiver.effects()[0].content_type, "application/cloudevents+json; charset=utf-8");
    eventually(Duration::from_secs(5), "and is refused no more", async || {
        side.get("/v1/deliveries?state=refused").await["deliveries"] == json!([])
    })
    .await;
    assert_eq!(http::get(link).await.unwrap().status(), 404, "the link must not serve a file that differs from its digest");
    assert_eq!(side.post("/v1/deliveries/nothing/resend", json!({}), "r2").await.0, 404);
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn vehicle_provider_lists_open_queries_and_can_have_them_resent() {
    let text = PARTNER.replace("[transport]", "[transport]\ntoken = \"${TOKEN}\"") + PROVIDER;
    let side = side_with(Algorithm::Ed25519, &text, |config| drop(config.env.insert("TOKEN".to_owned(), TOKEN.to_owned()))).await;
    let person = json!({ "name": "王建国", "id_type": "01", "id_number": "220171197001010053" });
    let mut signed = person.clone();
    signed["signed"] = json!(true);
    let consent = json!({ "no": "SQ-1", "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31",
        "scope": ["VEHICLE"], "image_sha256": "ab".repeat(32), "members": [signed] });
    assert_eq!(side.post("/v1/authorisations", consent, "a").await.0, 201);
    let ask = json!({ "request_no": "HD-1", "authorisation": "SQ-1", "purpose": "UD-NEW", "division": "220102000000", "operator": "clerk 1",
        "as_of": "2017-06-30", "kinds": ["VEHICLE"], "members": [person] });
    let (status, value) = side.post("/v1/requests", ask, "q").await;
    assert_eq!((status, &value["queries"]), (202, &json!(1)), "{value}");
    let events = async || side.get("/v1/events").await["events"].as_array().unwrap().clone();
    eventually(Duration::from_secs(10), "the query lies in the mailbox", async || events().await.len() == 1).await;
    let event = events().await[0].clone();
    let number = event["event"]["data"]["record"]["query_no"].as_str().unwrap().to_owned();
    assert_eq!(side.get("/v1/deliveries?state=waiting").await["deliveries"][0]["id"], event["event"]["deliveryid"]);
    is_shown_for_a_covered_division_only(&side).await;
    assert_eq!(side.post("/v1/events/ack", json!({ "cursor": event["cursor"] }), "e").await.0, 200);
    assert!(events().await.is_empty(), "acknowledged, and perhaps lost");
    let owed = side.get("/v1/queries/open").await["queries"][0].clone();
    assert_eq!((&owed["query_no"], &owed["due_at"]), (&json!(number), &event["event"]["dueat"]));
    for (id, key) in [(number.as_str(), "r1"), (owed["delivery_id"].as_str().unwrap(), "r2")] {
        assert_eq!(side.post(&format!("/v1/deliveries/{id}/resend"), json!({}), key).await.0, 202);
    }
    let again = events().await;
    assert_eq!((again.len(), &again[0]["event"]["deliveryid"]), (2, &event["event"]["deliveryid"]));
    let answer = |item: Value| json!({ "query_no": number, "subject": person_of(&event), "outcome": "FOUND", "answers": [item] });
    let (status, value) = side.post("/v1/answers", answer(json!({ "plate": "吉A12345" })), "w").await;
    assert_eq!((status, &value["pointer"]), (422, &json!("/answers/0/plate")), "{value}");
    assert_eq!(side.get("/v1/queries/open").await["queries"][0]["refused"]["pointer"], "/answers/0/plate");
    let (status, value) = side.post("/v1/answers", answer(json!({ "name": "小型轿车", "number": "吉A12345" })), "g").await;
    assert_eq!((status, &value["state"]), (200, &json!("ANSWERED")), "{value}");
    assert_eq!(side.get("/v1/queries/open").await["queries"], json!([]));
    eventually(Duration::from_secs(10), "the report has it", async || {
        side.get("/v1/requests/HD-1").await["report"]["by_kind"][0]["count"] == 1
    })
    .await;
    is_listed_by_the_time_of_its_report(&side).await;
    // A query in the mailbox is withheld once the household revokes its authorisation.
    assert_eq!(side.signed("DELETE", "/v1/authorisations/SQ-1", "", &[]).send().await.0, 204);
    let left = events().await;
    assert_eq!((&left[0]["event"], &left[0]["withheld"]["code"]), (&Value::Null, &json!("CH-6703")));
    side.running.stop().await;
    // A partner that loses the verification permission can no longer read its reports.
    let text = PARTNER.replace("may = [\"verification\"]\n", "") + PROVIDER;
    let (_, running) = start_with(side.dir.path(), &[("finance", &text)], |_| {}).await;
    let side = Side { base: format!("http://{}", running.listen.unwrap()).parse().unwrap(), running, ..side };
    assert_eq!(side.signed("GET", "/v1/requests/HD-1", "", &[]).send().await.1["code"], "CH-6640");
    side.running.stop().await;
}

/// The filter lets an office find replaced reports without listing all its requests.
async fn is_listed_by_the_time_of_its_report(side: &Side) {
    let store = &side.running.hub.store;
    let listed = async || side.get("/v1/requests?reported_from=2017-07-05T01:00:00Z").await["requests"].clone();
    let at = store.read("SELECT at FROM verification_report", &[]).await.unwrap()[0].int(0);
    for (issued, number) in [(1_499_216_399_999, Value::Null), (1_499_216_400_000, json!("HD-1")), (at, json!("HD-1"))] {
        store.write("UPDATE verification_report SET at = $1", &[issued.into()]).await.unwrap();
        assert_eq!(listed().await[0]["request_no"], number, "{issued}");
    }
    assert_eq!(side.signed("GET", "/v1/requests?reported_from=today", "", &[]).send().await.1["pointer"], "/query/reported_from");
    let refused = side.signed("GET", "/v1/requests?reported=today", "", &[]).send().await.1;
    assert_eq!(refused["detail"], "unknown parameter; known: after, limit, from, to and reported_from");
}

/// The event names only the province, so both routes must check the request's division. Moving the request out of the agreement
/// and back avoids a restart.
async fn is_shown_for_a_covered_division_only(side: &Side) {
    for (division, is_shown) in [("230102000000", false), ("220102000000", true)] {
        side.running.hub.store.write("UPDATE verification SET division = $1", &[division.into()]).await.unwrap();
        let signed = side.get("/v1/events").await;
        assert_eq!(signed["events"][0]["withheld"]["code"].as_str(), (!is_shown).then_some("CH-6646"), "{signed}");
        assert_eq!(signed.to_string().contains("or no longer covers this event"), !is_shown, "{signed}");
        let request = http::client().get(side.base.join("/v1/mailbox/finance/events").unwrap()).bearer_auth(TOKEN);
        let page: Value = request.send().await.unwrap().json().await.unwrap();
        assert_eq!((page["events"][0].is_object(), page["withheld"].is_array()), (is_shown, !is_shown), "{page}");
    }
}

fn person_of(event: &Value) -> Value {
    event["event"]["data"]["record"]["subject"].clone()
}

/// The signature base helps a client find what it signed differently.
#[tokio::test(flavor = "multi_thread")]
async fn invalid_signature_error_shows_the_signature_base() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let mut call = side.signed("GET", "/v1/keys", "", &[]);
    call.url.set_query(Some("page=2"));
    let (status, value, headers) = call.send().await;
    assert_eq!((status, &value["code"]), (401, &json!("CH-6615")));
    let base = value["signature_base"].as_str().unwrap();
    assert!(base.contains(&format!("\"@target-uri\": {}v1/keys?page=2\n", side.base)), "{base}");
    assert!(headers["accept-signature"].to_str().unwrap().contains(";nonce=\""));
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_resent_under_an_expired_agreement() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    side.publish("220171UD2017070100000001").await;
    side.running.wait_until_drained().await;
    let path = format!("/v1/deliveries/{}", side.get("/v1/deliveries").await["deliveries"][0]["id"].as_str().unwrap());
    side.running.stop().await;
    let other = PARTNER[PARTNER.find("[[agreement]]").unwrap()..].replace("\"pay\"", "\"other\"").replace("payroll", "audit");
    let (_, running) = start_with(side.dir.path(), &[("finance", &(PARTNER.replace("2099", "2017") + &other))], |_| {}).await;
    let side = Side { base: format!("http://{}", running.listen.unwrap()).parse().unwrap(), running, ..side };
    side.post(&format!("{path}/resend"), json!({}), "r").await;
    let state = async || side.get(&path).await["resends"][0]["state"].clone();
    eventually(Duration::from_secs(20), "it is dealt with", async || state().await != "open").await;
    assert_eq!(state().await, "refused");
    // A resend whose stored copy is gone ends as `lost`.
    let store = &side.running.hub.store;
    store.write("DELETE FROM partner_sent", &[]).await.unwrap();
    store.write("UPDATE partner_resend SET state = 'open'", &[]).await.unwrap();
    eventually(Duration::from_secs(20), "it is lost", async || state().await == "lost").await;
    side.running.stop().await;
}

/// Covers mailbox entries, queued deliveries and resends.
#[tokio::test(flavor = "multi_thread")]
async fn field_removed_from_an_agreement_is_no_longer_disclosed() {
    use control::{PauseTarget, pause, resume};
    let side = side(Algorithm::Ed25519, PARTNER).await;
    side.publish("220171UD2017070100000001").await;
    side.running.wait_until_drained().await;
    let records = async |side: &Side| -> Vec<Value> {
        let page = side.get("/v1/events").await;
        page["events"].as_array().unwrap().iter().map(|entry| entry["event"]["data"]["record"].clone()).collect()
    };
    assert_eq!(records(&side).await[0]["amount"], "480.00");
    let first = side.get("/v1/deliveries").await["deliveries"][0]["id"].as_str().unwrap().to_owned();
    let (store, key) = (side.running.hub.store.clone(), side.running.hub.keys.ledger.clone());
    pause(&store, &key, PauseTarget::Partner, "finance", ("li", "a mistake")).await.unwrap();
    let restart = async |side: Side, partner: &str| {
        side.running.stop().await;
        let (_, running) = start_with(side.dir.path(), &[("finance", partner)], |_| {}).await;
        Side { base: format!("http://{}", running.listen.unwrap()).parse().unwrap(), running, ..side }
    };
    let side = restart(side, PARTNER).await;
    side.publish("220171UD2017070100000002").await;
    let routed = async || side.running.hub.store.read("SELECT 1 FROM arrival", &[]).await.unwrap().len() == 2;
    eventually(Duration::from_secs(20), "its copy waits", routed).await;
    let side = restart(side, &PARTNER.replace("amount = \"plain\"", "")).await;
    resume(&side.running.hub.store, &key, PauseTarget::Partner, "finance", ("li", "mended")).await.unwrap();
    side.post(&format!("/v1/deliveries/{first}/resend"), json!({}), "r").await;
    eventually(Duration::from_secs(20), "all three are there", async || records(&side).await.len() == 3).await;
    let amounts = async |side: &Side| records(side).await.iter().map(|record| record.get("amount").is_some()).collect::<Vec<_>>();
    assert_eq!(amounts(&side).await, [false; 3]);
    // Entries written under the narrower agreement never had the field.
    let side = restart(side, PARTNER).await;
    assert_eq!(amounts(&side).await, [true, false, false]);
    side.running.stop().await;
}

/// Otherwise a partner that restored a backup would end up with old amounts.
#[tokio::test(flavor = "multi_thread")]
async fn replay_preserves_the_original_order() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    super::backfills::publish_events(
        &side.running.hub,
        (1..=30).map(|sequence| super::backfills::payment(1, sequence, Some(&format!("{sequence}.00")))),
    )
    .await;
    side.running.wait_until_drained().await;
    let all = json!({ "from": "2017-01-01T00:00:00+08:00", "to": "2099-01-01T00:00:00+08:00" });
    for _ in 0..2 {
        assert_eq!(side.post("/v1/endpoints/default/replay", all.clone(), "rp").await.1["deliveries"], 30);
        // Simulate a database failure before the response was stored.
        side.running.hub.store.write("DELETE FROM api_answer", &[]).await.unwrap();
    }
    let sequences = async || -> Vec<Value> {
        let page = side.get("/v1/events?after=30").await;
        page["events"].as_array().unwrap().iter().map(|entry| entry["event"]["sequence"].clone()).collect()
    };
    eventually(Duration::from_secs(20), "all come again", async || sequences().await.len() == 30).await;
    assert_eq!(sequences().await, Vec::from_iter((1..=30).map(|sequence| format!("{sequence:020}"))));
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn resend_honours_retry_after() {
    let receiver = receiver(Mood::Ok).await;
    let webhook = format!("kind = \"webhook\"\nurl = \"{}\"\nallow = [\"127.0.0.0/8\"]\nsecret = \"${{SEED}}\"\n", receiver.url);
    let text = PARTNER.replace("kind = \"mailbox\"\n", &webhook);
    let side = side_with(Algorithm::Ed25519, &text, |config| drop(config.env.insert("SEED".to_owned(), SEED.to_owned()))).await;
    side.publish("220171UD2017070100000001").await;
    side.running.wait_until_drained().await;
    receiver.set(Mood::First(2, Box::new(Mood::Busy(3))));
    let id = side.get("/v1/deliveries").await["deliveries"][0]["id"].as_str().unwrap().to_owned();
    let began = std::time::Instant::now();
    side.post(&format!("/v1/deliveries/{id}/resend"), json!({}), "r").await;
    eventually(Duration::from_secs(20), "it is taken at the second call", async || receiver.calls() == 3).await;
    assert!(began.elapsed() >= Duration::from_secs(3), "{:?}", began.elapsed());
    // A partner whose file has a webhook URL cannot register another endpoint.
    assert_eq!(side.post("/v1/endpoints", json!({ "url": receiver.url.as_str() }), "moved").await.0, 409);
    side.running.stop().await;
}
