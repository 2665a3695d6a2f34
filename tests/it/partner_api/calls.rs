//! The main partner operations: deliveries, endpoints, asset verification and disasters.

use super::*;
use crate::support::http;

#[tokio::test(flavor = "multi_thread")]
async fn a_delivery_is_fetched_acknowledged_disputed_billed_and_sent_again() {
    let side = side(Algorithm::Sm2, PARTNER).await;
    side.publish("220171UD2017070100000001").await;
    eventually(Duration::from_secs(20), "the delivery is in the mailbox", async || {
        assert_eq!(side.dead().await, "");
        !side.get("/v1/events").await["events"].as_array().unwrap().is_empty()
    })
    .await;
    let page = side.get("/v1/events?after=0&limit=10").await;
    let record = &page["events"][0]["event"]["data"]["record"];
    // The number contains the kind of aid and the month, which this agreement withholds.
    let pseudonym = record["payment_no"].as_str().filter(|number| number.starts_with("op_")).unwrap();
    assert_eq!(record, &json!({ "payment_no": pseudonym, "amount": "480.00" }));
    assert_eq!(side.post("/v1/events/ack", json!({ "cursor": 1 }), "ack").await.0, 200);
    assert_eq!(side.post("/v1/events/ack", json!({ "cursor": 7 }), "ack7").await.0, 409);
    // The receipt is written after the mailbox, in a transaction of its own.
    let listed = async || side.get("/v1/deliveries").await["deliveries"][0].clone();
    eventually(Duration::from_secs(20), "it has a receipt", async || !listed().await.is_null()).await;
    let delivery = listed().await;
    assert_eq!((&delivery["dataset"], &delivery["resendable"]), (&json!("assistance-payment"), &json!(true)), "{delivery}");
    let id = delivery["id"].as_str().unwrap();
    let (status, resend) = side.post(&format!("/v1/deliveries/{id}/resend"), json!({}), "r1").await;
    assert_eq!(status, 202, "{resend}");
    eventually(Duration::from_secs(10), "it comes again", async || {
        side.get("/v1/events?after=1").await["events"].as_array().unwrap().len() == 1
    })
    .await;
    let again = side.get("/v1/events?after=1").await;
    // A cursor beyond the end, such as one from the sandbox, is rejected. It would otherwise skip events.
    assert_eq!(side.get("/v1/events?after=2").await["events"], json!([]));
    assert_eq!(side.signed("GET", "/v1/events?after=3", "", &[]).send().await.0, 409);
    assert_eq!(again["events"][0]["event"]["deliveryid"], json!(id), "the same delivery");
    let (status, replay) = side
        .post(
            "/v1/endpoints/default/replay",
            json!({ "from": "2017-01-01T00:00:00+08:00", "to": "2099-01-01T00:00:00+08:00" }),
            "rp",
        )
        .await;
    assert_eq!((status, &replay["deliveries"]), (202, &json!(1)), "{replay}");
    let (status, dispute) =
        side.post("/v1/disputes", json!({ "delivery_id": id, "pointer": "/amount", "problem": "should be 500.00" }), "c1").await;
    assert_eq!(status, 201, "{dispute}");
    let path = format!("/v1/disputes/{}", dispute["id"].as_str().unwrap());
    eventually(Duration::from_secs(10), "the dispute is sent to the owner", async || side.get(&path).await["state"] == "sent")
        .await;
    let (status, value) =
        side.post("/v1/disputes", json!({ "delivery_id": "none", "pointer": "/amount", "problem": "x" }), "c2").await;
    assert_eq!((status, &value["pointer"]), (422, &json!("/delivery_id")));
    let bill = side.get(&format!("/v1/bills/{}", clock::iso_date(clock::today()))).await;
    assert_eq!(bill["deliveries"], 1, "{bill}");
    // Another delivery arrives between requesting the bill and downloading its file.
    side.publish("220171UD2017070100000002").await;
    eventually(Duration::from_secs(20), "another one has a receipt", async || {
        side.get("/v1/deliveries").await["deliveries"].as_array().unwrap().len() == 2
    })
    .await;
    let file = http::get(side.base.join(bill["link"].as_str().unwrap()).unwrap()).await.unwrap().bytes().await.unwrap();
    assert_eq!(
        (digest::sha256_hex(&file), digest::sm3_hex(&file)),
        (bill["sha256"].as_str().unwrap().to_owned(), bill["sm3"].as_str().unwrap().to_owned())
    );
    // The file of a busy day is streamed.
    let fill = "WITH RECURSIVE n(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM n WHERE n < 17) \
                INSERT INTO receipt (delivery_id, subscription, at, receipt) SELECT 'd' || n, 'finance', n, $1 FROM n";
    side.running.hub.store.write(fill, &["x".repeat(1_000_000).into()]).await.unwrap();
    let bill = side.get("/v1/bills/1970-01-01").await;
    // The link is valid for five minutes after the file has been computed.
    let link_part = |index: usize| bill["link"].as_str().unwrap().split('.').nth(index).unwrap().parse::<i64>().unwrap();
    let (made_at, expires) = (link_part(3), link_part(4));
    assert!(expires - made_at > 300_000 && bill["expires_at"] == clock::rfc3339_of(expires), "{bill}");
    let response = http::get(side.base.join(bill["link"].as_str().unwrap()).unwrap()).await.unwrap();
    assert_eq!((response.content_length(), &bill["deliveries"]), (bill["bytes"].as_u64(), &json!(17)));
    assert_eq!(digest::sha256_hex(&response.bytes().await.unwrap()), bill["sha256"]);
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoint_must_be_in_the_agreed_networks_and_gets_deliveries() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    for (number, url) in [
        "http://169.254.169.254/",
        "http://[::ffff:169.254.169.254]/",
        "http://2130706433/",
        "http://u@127.0.0.1/",
        "https://10.0.0.1/",
        "x",
    ]
    .into_iter()
    .enumerate()
    {
        let (status, value) = side.post("/v1/endpoints", json!({ "url": url }), &format!("bad{number}")).await;
        assert_eq!((status, &value["pointer"]), (422, &json!("/url")), "{url}");
    }
    let seen = Arc::new(std::sync::Mutex::new(Vec::<HeaderMap>::new()));
    let recorded = Arc::clone(&seen);
    let app = axum::Router::new()
        .route("/", axum::routing::post(move |headers: HeaderMap| async move { recorded.lock().unwrap().push(headers) }));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, app).await });
    let (status, endpoint) = side.post("/v1/endpoints", json!({ "url": url }), "good").await;
    assert_eq!((status, endpoint["public_keys"].as_array().unwrap().len()), (201, 1), "{endpoint}");
    let id = endpoint["id"].as_str().unwrap().to_owned();
    let (_, rotated) = side.post(&format!("/v1/endpoints/{id}/rotate"), json!({}), "rot").await;
    assert_eq!(rotated["public_keys"].as_array().unwrap().len(), 2, "both keys sign");
    side.publish("220171UD2017070100000002").await;
    eventually(Duration::from_secs(20), "the endpoint is called", async || !seen.lock().unwrap().is_empty()).await;
    assert_eq!(seen.lock().unwrap()[0]["webhook-signature"].to_str().unwrap().matches("v1a,").count(), 2);
    assert_eq!(seen.lock().unwrap()[0]["content-type"], "application/cloudevents+json; charset=utf-8");
    side.running.wait_until_drained().await;
    let (delivery, calls) = (side.get("/v1/deliveries").await["deliveries"][0]["id"].clone(), seen.lock().unwrap().len());
    side.post(&format!("/v1/deliveries/{}/resend", delivery.as_str().unwrap()), json!({}), "again").await;
    eventually(Duration::from_secs(20), "it comes again", async || seen.lock().unwrap().len() > calls).await;
    assert_eq!(seen.lock().unwrap()[calls]["webhook-id"], delivery.as_str().unwrap());
    // If the next secret cannot be decrypted, the list fails instead of omitting its key.
    let hub = &side.running.hub;
    let newer = hub.keys.next().unwrap().seal(b"secret");
    hub.store.write("UPDATE partner_endpoint SET next_secret = $1", &[newer.into()]).await.unwrap();
    assert_eq!(side.signed("GET", "/v1/endpoints", "", &[]).send().await.0, 503);
    assert_eq!(side.signed("DELETE", &format!("/v1/endpoints/{id}"), "", &[]).send().await.0, 204);
    let noted = hub.store.read("SELECT body FROM ledger WHERE chain = 'operator' ORDER BY seq", &[]).await.unwrap();
    let noted: Vec<Value> = noted.iter().map(|row| serde_json::from_str(row.str(0)).unwrap()).collect();
    let decisions: Vec<Value> = noted.iter().map(|body| json!([body["decision"], body["who"], body["origin"]])).collect();
    let origin = url.trim_end_matches('/');
    assert_eq!(decisions, [json!(["endpoint-add", "finance/1", origin]), json!(["endpoint-remove", "finance/1", null])]);
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn partner_submits_uses_and_revokes_an_authorisation() {
    let with_bank = |config: &mut Config| {
        std::fs::create_dir_all(&config.paths.partners).unwrap();
        crate::support::partners::put("bank-icbc.toml", &config.paths.partners);
    };
    let side = side_with(Algorithm::Ed25519, PARTNER, with_bank).await;
    let member = json!({ "name": "王建国", "id_number": "220171197001010053", "signed": true });
    let mut consent = json!({ "no": "SQ-1", "division": "220102003001", "signed_at": "2017-06-28", "valid_to": "2099-12-31", "scope": ["DEPOSIT", "WEALTH"],
        "image_sha256": "ab".repeat(32), "members": [member] });
    let ask = |number: &str| {
        json!({ "request_no": number, "authorisation": "SQ-1", "purpose": "UD-NEW", "division": "220102000000", "operator": "clerk 1",
            "as_of": "2017-06-30", "members": [{ "name": "王建国", "id_number": "220171197001010053" }] })
    };
    assert_eq!(side.post("/v1/requests", ask("HD-0"), "r0").await.0, 403, "nothing is signed yet");
    assert_eq!(side.post("/v1/authorisations", consent.clone(), "a1").await.0, 201);
    assert_eq!(side.post("/v1/authorisations", consent.clone(), "a2").await.0, 201, "the same again");
    consent["scope"] = json!(["DEPOSIT"]);
    let (status, value) = side.post("/v1/authorisations", consent, "a3").await;
    assert_eq!((status, &value["pointer"]), (422, &json!("/no")), "{value}");
    let (status, value) = side.post("/v1/requests", ask("HD-1"), "r1").await;
    assert_eq!((status, &value["state"]), (202, &json!("OPEN")), "{value}");
    let (status, value) =
        side.post("/v1/requests/HD-1/appeals", json!({ "provider": "ICBC", "reason": "x", "operator": "y" }), "p1").await;
    assert_eq!((status, &value["code"]), (409, &json!("CH-6643")), "there is no report yet: {value}");
    assert_eq!(side.signed("DELETE", "/v1/authorisations/SQ-1", "", &[]).send().await.0, 204);
    assert_eq!(side.signed("DELETE", "/v1/authorisations/SQ-1", "", &[]).send().await.0, 404);
    assert_eq!(side.post("/v1/requests", ask("HD-2"), "r2").await.0, 403, "the authorisation is revoked");
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partner_sees_its_divisions_and_indicators_of_a_disaster() {
    const EVENT: &str = "0102002017071322022101";
    let agreed = PARTNER
        .replace("dataset = \"assistance-payment\"", "dataset = \"disaster-report\"")
        .replace("divisions = [\"22\"]\nkey = [\"payment_no\"]", "divisions = [\"2202\"]\nkey = [\"report_key\"]")
        .replace("payment_no = \"plain\"\namount = \"plain\"", "report_key = \"plain\"\n\"indicators.A02\" = \"plain\"");
    let one_more = |id: &str, covers: &str| {
        agreed[agreed.find("[[agreement]]").unwrap()..].replace("\"pay\"", id).replace("[\"2202\"]", covers).replace("A02", "A03")
    };
    let (siping, droughts) = (one_more("\"b\"", "[\"2203\"]"), one_more("\"c\"", "[\"22\"]\nwhere = { hazard = \"010100\" }"));
    let agreed = agreed.replacen("[[agreement]]", &format!("{droughts}[[agreement]]"), 1) + &siping;
    let side = side(Algorithm::Ed25519, &agreed).await;
    let sql = "INSERT INTO disaster_report (report_key, event_no, division, seq, report_type, hazard, occurred_at, as_of, submitted_at, \
               revision, status, indicators, event_id, stored_at, explained, county_at, pref_at, prov_at, reason) \
               SELECT value ->> 0, $2, value ->> 1, 1, 'INITIAL', '010200', 1499940000000, 1499943600000, 1499943600000, 1, 'ENTERED', \
               value ->> 2, '', 0, 0, 0, 0, 0, '' FROM {rows}";
    let stated = r#"{"A02":100,"A03":1}"#;
    let rows = json!([["a", "220221100000", stated], ["b", "220102001000", stated], ["c", "220302001000", stated]]);
    side.running.hub.store.write(sql, &[(&rows).into(), EVENT.into()]).await.unwrap();
    let listed = side.get("/v1/disasters").await;
    assert_eq!((&listed["disasters"][0]["event_no"], &listed["disasters"][0]["reports"]), (&json!(EVENT), &json!(2)));
    let path = format!("/v1/disasters/{EVENT}");
    let view = side.get(&path).await;
    assert_eq!((&view["division"], &view["totals"]), (&json!("220200000000"), &json!({ "A02": 100 })));
    assert_eq!(side.signed("GET", &format!("{path}?division=2203"), "", &[]).send().await.1["totals"], json!({ "A03": 1 }));
    let early = side.signed("GET", &format!("{path}?as_of=2017-07-13T18:30:00%2B08:00"), "", &[]).send().await;
    assert_eq!((early.0, &early.1["totals"]), (200, &json!({})));
    for (path, status) in
        [(format!("{path}?division=220100"), 403), (format!("{path}?division=x"), 400), ("/v1/disasters/none".to_owned(), 404)]
    {
        assert_eq!(side.signed("GET", &path, "", &[]).send().await.0, status, "{path}");
    }
    side.running.stop().await;
}
