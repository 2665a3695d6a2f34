//! A login with OpenID Connect that begins in one API process and ends in another.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
};

use axum::{
    Json, Router,
    extract::State,
    routing::{get, post},
};
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use civilhub::roles::{Role, RunningHub};
use model::clock;
use p256::ecdsa::{Signature, SigningKey, signature::Signer};
use reqwest::{Response, header::SET_COOKIE, redirect::Policy};
use runtime::Hub;
use serde_json::{Value, json};

use super::{config, serve};
use crate::support::{http, postgres::Postgres, tables};

struct Provider {
    issuer: OnceLock<String>,
    key: SigningKey,
}

async fn discovery(State(provider): State<Arc<Provider>>) -> Json<Value> {
    let issuer = provider.issuer.get().unwrap();
    Json(json!({ "issuer": issuer, "authorization_endpoint": format!("{issuer}/authorize"),
        "token_endpoint": format!("{issuer}/token"), "jwks_uri": format!("{issuer}/keys") }))
}

async fn keys(State(provider): State<Arc<Provider>>) -> Json<Value> {
    let point = provider.key.verifying_key().to_sec1_bytes();
    let [x, y] = [&point[1..33], &point[33..]].map(|half| BASE64_URL_SAFE_NO_PAD.encode(half));
    Json(json!({ "keys": [{ "kty": "EC", "crv": "P-256", "use": "sig", "kid": "1", "x": x, "y": y }] }))
}

/// Issues an ID token. The test passes the token's nonce as the authorisation code.
async fn token(State(provider): State<Arc<Provider>>, body: String) -> Json<Value> {
    let (form, now) = (parameters(&body), clock::now().unix_timestamp());
    let claims = json!({ "iss": provider.issuer.get(), "aud": "console", "iat": now, "exp": now + 300, "nonce": form["code"],
        "sub": "u-1", "preferred_username": "wang.fang", "groups": ["hub-desk"], "division": "220104" });
    let message =
        [json!({ "alg": "ES256", "kid": "1" }), claims].map(|part| BASE64_URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let signature: Signature = provider.key.sign(message.as_bytes());
    let id_token = format!("{message}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature.to_bytes()));
    Json(json!({ "access_token": "none", "token_type": "Bearer", "id_token": id_token }))
}

fn parameters(query: &str) -> HashMap<String, String> {
    url::form_urlencoded::parse(query.as_bytes()).into_owned().collect()
}

fn cookies(response: &Response) -> String {
    let pairs = response.headers().get_all(SET_COOKIE).iter().map(|cookie| cookie.to_str().unwrap().split(';').next().unwrap());
    pairs.collect::<Vec<_>>().join("; ")
}

#[tokio::test(flavor = "multi_thread")]
async fn any_process_completes_a_login_and_gives_it_the_providers_role_and_division() {
    let provider = Arc::new(Provider { issuer: OnceLock::new(), key: SigningKey::from_slice(&[7; 32]).unwrap() });
    let app = Router::new().route("/.well-known/openid-configuration", get(discovery)).route("/keys", get(keys));
    let issuer = serve(app.route("/token", post(token)).with_state(Arc::clone(&provider))).await;
    provider.issuer.set(issuer.clone()).unwrap();

    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.store.url = Postgres::for_store().await;
    config.oidc = settings::Oidc {
        issuer: issuer.clone(),
        client_id: "console".to_owned(),
        client_secret: "a secret".into(),
        console: "http://127.0.0.1".to_owned(),
        allow: vec!["127.0.0.0/8".to_owned()],
        role_claim: "groups".to_owned(),
        division_claim: "division".to_owned(),
        roles: vec!["hub-desk=reviewer".to_owned()],
        ..config.oidc
    };
    tables::for_hub(&config);
    let hub = Hub::open(config, None).await.unwrap();
    let (first, second) = (RunningHub::start(&hub, Role::Api).await.unwrap(), RunningHub::start(&hub, Role::Api).await.unwrap());
    let client = http::builder().redirect(Policy::none()).build().unwrap();
    let get = async |process: &RunningHub, path: &str, cookie: &str| {
        client.get(format!("http://{}{path}", process.listen.unwrap())).header("cookie", cookie).send().await.unwrap()
    };

    let begun = get(&first, "/console/login/oidc", "").await;
    let (endpoint, query) = begun.headers()["location"].to_str().unwrap().split_once('?').unwrap();
    let asked = parameters(query);
    assert_eq!((endpoint, asked["code_challenge_method"].as_str()), (format!("{issuer}/authorize").as_str(), "S256"));
    let back = |code: &str| format!("/console/login/oidc/back?code={code}&state={}", asked["state"]);
    assert_eq!(get(&second, &back("another-nonce"), &cookies(&begun)).await.status(), 401);
    let session = cookies(&get(&second, &back(&asked["nonce"]), &cookies(&begun)).await);

    let page = get(&first, "/console/reviews", &session).await.text().await.unwrap();
    assert!(page.contains("wang.fang · 审核员 · 长春市朝阳区"), "{page}");
    assert_eq!(get(&first, "/console/alerts?division=220102", &session).await.status(), 404);
    second.stop().await;
}
