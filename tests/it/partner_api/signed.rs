//! A request is accepted once, and only if it is fresh, unmodified and signed with a valid key.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn accepts_only_fresh_unmodified_requests_signed_with_a_valid_key() {
    for name in Algorithm::ALL {
        let side = side(name, PARTNER).await;
        let body = r#"{"cursor":0}"#;
        let good = |key: &str| side.signed("POST", "/v1/events/ack", body, &[("idempotency-key", key)]);
        let (status, value, headers) = good("a").send().await;
        assert_eq!((status, headers["trace-id"].len()), (200, 32), "{value}");
        let now = clock::now().unix_timestamp();
        let late = side.signed_at("POST", "/v1/events/ack", body, now - 301, &[("idempotency-key", "b")]);
        let mut changed = good("c");
        changed.body[2] ^= 1;
        let mut bare = good("d");
        bare.headers.remove("signature");
        let mut less = good("e");
        let input = less.headers["signature-input"].to_str().unwrap().replace(" \"content-digest\"", "");
        less.headers.insert("signature-input", HeaderValue::from_str(&input).unwrap());
        let mut digest_of_another = good("f");
        digest_of_another.headers.insert("content-digest", HeaderValue::from_str(&digest::of(b"{}", false)).unwrap());
        let mut stranger = good("g");
        let input = stranger.headers["signature-input"].to_str().unwrap().replace(&side.keyid, "finance/9");
        stranger.headers.insert("signature-input", HeaderValue::from_str(&input).unwrap());
        for (call, code) in [
            (late, "CH-6613"),
            (changed, "CH-6616"),
            (bare, "CH-6610"),
            (less, "CH-6612"),
            (digest_of_another, "CH-6615"),
            (stranger, "CH-6614"),
        ] {
            let (status, value, headers) = call.send().await;
            assert_eq!((status, &value["code"]), (401, &json!(code)), "{value}");
            assert_eq!(headers["content-type"], "application/problem+json");
            assert!(
                value["message"]["zh"].is_string()
                    && value["hint"].is_string()
                    && value["trace_id"] == headers["trace-id"].to_str().unwrap()
            );
        }
        side.running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_is_refused_after_a_restart_too() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let call = side.signed("GET", "/v1/keys", "", &[]);
    assert_eq!(call.clone().send().await.0, 200);
    let (status, value, _) = call.clone().send().await;
    assert_eq!((status, &value["code"]), (401, &json!("CH-6617")));
    side.running.stop().await;
    // The same address again, as a proxy in front of the hub would give it.
    let (_, running) = start_with(side.dir.path(), &[], |config| config.http.hosts = vec!["127.0.0.1".to_owned()]).await;
    let mut again = call;
    let host = format!("{}:{}", again.url.host_str().unwrap(), again.url.port().unwrap());
    again.headers.insert("host", HeaderValue::from_str(&host).unwrap());
    again.url.set_port(Some(running.listen.unwrap().port())).unwrap();
    let (status, value, _) = again.send().await;
    assert_eq!((status, &value["code"]), (401, &json!("CH-6617")), "{value}");
    running.stop().await;
}

/// A message with several valid signatures uses up all their nonces, so it cannot be replayed with one removed.
#[tokio::test(flavor = "multi_thread")]
async fn a_replay_with_one_of_two_signatures_is_a_replay() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let url = side.base.join("/v1/keys").unwrap();
    let now = clock::now().unix_timestamp();
    let by = |created: i64| {
        let mut headers = HeaderMap::new();
        Signer { key: side.key.as_ref(), keyid: &side.keyid }.sign(&url, "GET", b"", created, &mut headers).unwrap();
        headers
    };
    let both = |signed: &[HeaderMap]| {
        let mut headers = HeaderMap::new();
        for name in ["signature-input", "signature"] {
            let one = |(at, one): (usize, &HeaderMap)| one[name].to_str().unwrap().replacen("sig1", &format!("sig{at}"), 1);
            let joined: Vec<String> = signed.iter().enumerate().map(one).collect();
            headers.insert(name, HeaderValue::from_str(&joined.join(", ")).unwrap());
        }
        Call { method: "GET", url: url.clone(), headers, body: vec![] }
    };
    // Only four of the six signatures are verified, but all six nonces are used up.
    let signed: Vec<HeaderMap> = (0..6).map(|_| by(now)).collect();
    assert_eq!(both(&signed).send().await.0, 200);
    for one in signed {
        let (status, value, _) = both(&[one]).send().await;
        assert_eq!((status, &value["code"]), (401, &json!("CH-6617")));
    }
    let (status, value, _) = both(&[by(now), by(now + 900)]).send().await;
    assert_eq!((status, &value["code"]), (401, &json!("CH-6613")), "one that becomes good later");
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_a_request_signed_for_another_host() {
    let side = side_with(Algorithm::Ed25519, PARTNER, |config| config.http.hosts = vec!["127.0.0.1".to_owned()]).await;
    assert_eq!(side.signed("GET", "/v1/keys", "", &[]).send().await.0, 200);
    // A request captured at a sandbox and replayed here with its original host.
    let mut headers = HeaderMap::new();
    let elsewhere = "http://sandbox.example/v1/keys".parse().unwrap();
    let signer = Signer { key: side.key.as_ref(), keyid: &side.keyid };
    signer.sign(&elsewhere, "GET", b"", clock::now().unix_timestamp(), &mut headers).unwrap();
    headers.insert("host", HeaderValue::from_static("sandbox.example"));
    let call = Call { method: "GET", url: side.base.join("/v1/keys").unwrap(), headers, body: vec![] };
    let (status, value, _) = call.send().await;
    assert_eq!((status, &value["code"]), (401, &json!("CH-6615")));
    for text in [&value["detail"], &value["hint"]] {
        assert!(text.as_str().unwrap().contains("a proxy"), "{value}");
    }
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_http_hosts_only_the_hubs_own_url_or_address_is_accepted() {
    for (url, accepted) in [("", "its own address"), ("https://hub.example", "hub.example")] {
        let side = side_with(Algorithm::Ed25519, PARTNER, |config| config.http.url = url.to_owned()).await;
        let listen_address = side.running.listen.unwrap().to_string();
        let accepted = if url.is_empty() { listen_address.as_str() } else { accepted };
        for host in [listen_address.as_str(), "hub.example", "hub.example:8090", "sandbox.example", "127.0.0.1:8090"] {
            let mut headers = HeaderMap::new();
            let signed_for = format!("http://{host}/v1/keys").parse().unwrap();
            let signer = Signer { key: side.key.as_ref(), keyid: &side.keyid };
            signer.sign(&signed_for, "GET", b"", clock::now().unix_timestamp(), &mut headers).unwrap();
            headers.insert("host", HeaderValue::from_str(host).unwrap());
            let call = Call { method: "GET", url: side.base.join("/v1/keys").unwrap(), headers, body: vec![] };
            assert_eq!(call.send().await.0, if host == accepted { 200 } else { 401 }, "{host} with `{url}`");
        }
        side.running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_overlap_and_one_valid_signature_of_two_is_enough() {
    let mut side = side(Algorithm::Ed25519, PARTNER).await;
    let (secret, public) = algorithm::generate(Algorithm::Sm2).unwrap();
    let (status, added) = side.post("/v1/keys", json!({ "public_key": public.write() }), "k1").await;
    assert_eq!((status, &added["keyid"]), (201, &json!("finance/2")), "{added}");
    let old = std::mem::replace(&mut side.key, algorithm::secret(&secret).unwrap());
    let old_id = std::mem::replace(&mut side.keyid, "finance/2".to_owned());
    let keys = side.get("/v1/keys").await;
    assert_eq!(keys["keys"].as_array().unwrap().iter().filter(|key| key["valid"] == true).count(), 2, "both are good: {keys}");
    let (status, _, _) = side.signed("DELETE", "/v1/keys/1", "", &[]).send().await;
    assert_eq!(status, 204);
    let url = side.base.join("/v1/keys").unwrap();
    let by = |key: &dyn Sign, keyid: &str| {
        let mut headers = HeaderMap::new();
        Signer { key, keyid }.sign(&url, "GET", b"", clock::now().unix_timestamp(), &mut headers).unwrap();
        headers
    };
    let (first, second) = (by(old.as_ref(), &old_id), by(side.key.as_ref(), &side.keyid));
    let alone = Call { method: "GET", url: url.clone(), headers: first.clone(), body: vec![] };
    assert_eq!(alone.send().await.0, 401);
    let mut both = HeaderMap::new();
    for name in ["signature-input", "signature"] {
        let text = |headers: &HeaderMap| headers[name].to_str().unwrap().to_owned();
        let joined = format!("{}, {}", text(&first), text(&second).replacen("sig1", "sig2", 1));
        both.insert(name, HeaderValue::from_str(&joined).unwrap());
    }
    let (status, value, _) = Call { method: "GET", url, headers: both, body: vec![] }.send().await;
    assert_eq!(status, 200, "{value}");
    side.running.stop().await;
}
