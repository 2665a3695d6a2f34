//! Properties of all responses: idempotency, limits, and conformance to the OpenAPI description.

use api::v1::openapi::OPERATIONS;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::support::http;

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_replays_the_first_response() {
    let side = side(Algorithm::EcdsaP256, PARTNER).await;
    let manifest = json!({ "dataset": "assistance-payment", "rows": 1, "sha256": "ab".repeat(32) });
    let first = side.post("/v1/batches", manifest.clone(), "b1").await;
    assert_eq!(first.0, 201, "{}", first.1);
    assert_eq!(side.post("/v1/batches", manifest.clone(), "b1").await, first);
    let (status, value) =
        side.post("/v1/batches", json!({ "dataset": "assistance-payment", "rows": 2, "sha256": "ab".repeat(32) }), "b1").await;
    assert_eq!((status, &value["code"]), (422, &json!("CH-6631")));
    let (status, value, _) = side.signed("POST", "/v1/batches", &manifest.to_string(), &[]).send().await;
    assert_eq!((status, &value["code"]), (400, &json!("CH-6630")));
    // The stored hash is keyed, so the body cannot be guessed from it. The plain hash of format 1 is still accepted.
    let plain = [crypto::sha::framed(&[], ["/v1/batches"]), manifest.to_string().into_bytes()].concat();
    let (sql, plain) = ("UPDATE api_answer SET request = $1 WHERE request <> $1", hex::encode(crypto::sha::sha256(&plain)));
    assert_eq!(side.running.hub.store.write(sql, &[plain.into()]).await.unwrap(), 1);
    assert_eq!(side.post("/v1/batches", manifest.clone(), "b1").await, first);
    // A request that is still in progress.
    let sql = "UPDATE api_answer SET state = 'open', at = $1";
    side.running.hub.store.write(sql, &[clock::millis().into()]).await.unwrap();
    let (status, value, headers) =
        side.signed("POST", "/v1/batches", &manifest.to_string(), &[("idempotency-key", "b1")]).send().await;
    assert_eq!((status, &value["code"], &value["retryable"]), (409, &json!("CH-6632"), &json!(true)));
    assert!(headers.contains_key("retry-after"));
    // A request abandoned by a crashed process is run again, with the same ID.
    side.running.hub.store.write("UPDATE api_answer SET at = $1", &[(clock::millis() - 120_000).into()]).await.unwrap();
    assert_eq!(side.post("/v1/batches", manifest.clone(), "b1").await, first);
    // A key that contains an ID number does not stay in the database, even if it was stored in format 1.
    let (store, personal) = (&side.running.hub.store, "220171197001010053-1");
    store.write("UPDATE api_answer SET idempotency_key = $1", &[personal.into()]).await.unwrap();
    assert_eq!(side.post("/v1/batches", manifest, personal).await, first);
    let keys = store.read("SELECT idempotency_key FROM api_answer", &[]).await.unwrap();
    assert!(keys.len() == 1 && keys[0].text(0) != personal);
    // A rotation whose response could not be stored must not run twice, which would end the key in use.
    let sql = "INSERT INTO partner_endpoint (id, partner, url, state, secret, next_secret, at) \
               VALUES ('ep_1', 'finance', 'http://127.0.0.1/', 'active', $1, '', 0)";
    let secret = side.running.hub.keys.seal(format!("whsk_{}=", "A".repeat(43)).as_bytes());
    store.write(sql, &[secret.into()]).await.unwrap();
    store.write("CREATE TRIGGER held BEFORE UPDATE ON api_answer BEGIN SELECT RAISE(ABORT, 'held'); END", &[]).await.unwrap();
    assert_eq!(side.post("/v1/endpoints/ep_1/rotate", json!({}), "rot").await.0, 503);
    store.write("DROP TRIGGER held", &[]).await.unwrap();
    for (key, signing) in [("rot", 2), ("rot", 2), ("end", 1)] {
        let (_, endpoint) = side.post("/v1/endpoints/ep_1/rotate", json!({}), key).await;
        assert_eq!(endpoint["public_keys"].as_array().map(Vec::len), Some(signing), "{key}");
    }
    side.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_etags_and_compression() {
    let text = PARTNER.replace("requests_per_second = 1000", "requests_per_second = 1");
    let side = side(Algorithm::Ed25519, &text).await;
    let (status, _, headers) = side.signed("GET", "/v1/meta/services", "", &[("accept-encoding", "gzip")]).send().await;
    assert_eq!((status, headers["content-encoding"].to_str().unwrap()), (200, "gzip"));
    let etag = headers["etag"].to_str().unwrap().to_owned();
    let (status, _, _) = side.signed("GET", "/v1/meta/services", "", &[("if-none-match", &etag)]).send().await;
    assert_eq!(status, 304);
    let mut refused = 0;
    for _ in 0..6 {
        let (status, value, headers) = side.signed("GET", "/v1/keys", "", &[]).send().await;
        if status == 429 {
            assert!(value["retryable"] == true && headers["retry-after"].to_str().unwrap().parse::<u64>().unwrap() >= 1);
            refused += 1;
        }
    }
    assert!(refused >= 3, "{refused}");
    tokio::time::sleep(Duration::from_millis(2100)).await;
    let long = "x".repeat((1 << 20) + 1);
    let (status, value, _) = side.signed("POST", "/v1/disputes", &long, &[("idempotency-key", "l")]).send().await;
    assert_eq!((status, &value["code"]), (413, &json!("CH-6621")));
    // A truncated body is reported as truncated, not as too long.
    for (path, expected) in [("/v1/disputes", "CH-6624"), ("/soap/medaid", "is incomplete")] {
        let mut stream = tokio::net::TcpStream::connect(side.running.listen.unwrap()).await.unwrap();
        let half = format!("POST {path} HTTP/1.1\r\nhost: hub\r\ncontent-length: 9\r\n\r\nhalf");
        stream.write_all(half.as_bytes()).await.unwrap();
        stream.shutdown().await.unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.unwrap();
        assert!(String::from_utf8_lossy(&response).contains(expected), "{path}");
    }
    side.running.stop().await;
}

/// Calls every operation with junk. None may return a server error or an undocumented status.
#[tokio::test(flavor = "multi_thread")]
async fn every_response_status_is_in_the_openapi_document() {
    let side = side(Algorithm::Ed25519, PARTNER).await;
    let document: Value = http::get(side.base.join("/v1/openapi.json").unwrap()).await.unwrap().json().await.unwrap();
    let mut number = 0;
    for operation in OPERATIONS {
        let path = operation
            .path
            .replace("{id}", "none")
            .replace("{serial}", "1")
            .replace("{no}", "none")
            .replace("{date}", "2017-02-30")
            .replace("{token}", "a.b.c.d");
        for (query, body) in [
            ("", ""),
            ("", "{}"),
            ("?x=1", "[1]"),
            ("?after=-1&limit=0", "{\"a\":"),
            ("", "\u{0}"),
            ("", "{\"url\":1,\"cursor\":\"x\"}"),
        ] {
            number += 1;
            let body = if operation.method == "GET" || operation.method == "DELETE" { "" } else { body };
            let more = [("idempotency-key", format!("n{number}"))];
            let more: Vec<(&'static str, &str)> = more.iter().map(|(name, value)| (*name, value.as_str())).collect();
            let (status, value, headers) = side.signed(operation.method, &format!("{path}{query}"), body, &more).send().await;
            let documented = &document["paths"][operation.path][operation.method.to_ascii_lowercase()]["responses"];
            assert!(
                status < 500 && documented.get(status.to_string()).is_some(),
                "{} {path}{query} {body}: {status} {value}",
                operation.method
            );
            if status >= 400 {
                assert_eq!(headers["content-type"], "application/problem+json", "{path}");
            }
        }
    }
    let (status, value, headers) = side.signed("PATCH", "/v1/keys", "", &[]).send().await;
    assert_eq!((status, &value["code"]), (405, &json!("CH-6642")), "{headers:?}");
    assert!(headers.contains_key("allow"));
    for (path, expected) in [("/v1/deliveries/%FF", (400, "CH-6623")), ("/v1/nothing", (404, "CH-6641"))] {
        let (status, value, _) = side.signed("GET", path, "", &[]).send().await;
        assert_eq!((status, value["code"].as_str().unwrap_or_default()), expected, "{path}");
    }
    // Errors outside the API have a body too.
    for (path, status, expected) in [
        ("/in/bell/CALL/", 404, "CH-2090"),
        ("/in/bell", 404, "CH-2090"),
        ("/in/bell/CALL", 405, "CH-6642"),
        ("/v1/mailbox/finance/ack", 405, "CH-6642"),
        ("/console/logout", 405, "CH-6642"),
        ("/soap/medaid/", 404, "trailing `/`"),
        ("/inbox", 404, "CH-6641"),
    ] {
        let response = http::get(side.base.join(path).unwrap()).await.unwrap();
        assert_eq!((response.status().as_u16(), response.headers().contains_key("allow")), (status, status == 405), "{path}");
        assert!(response.text().await.unwrap().contains(expected), "{path}");
    }
    unknown_pages_lead_to_the_login(&side.base).await;
    side.running.stop().await;
}

/// Officers get the login page for unknown console paths, not JSON.
async fn unknown_pages_lead_to_the_login(base: &reqwest::Url) {
    for path in ["/console/", "/console/nothing", "/console/login/nothing", "/console/records/1/nothing"] {
        let response = http::get(base.join(path).unwrap()).await.unwrap();
        assert_eq!(response.url().path(), "/console/login", "{path}");
    }
}
