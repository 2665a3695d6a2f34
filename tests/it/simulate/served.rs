//! Simulated HTTP systems: the hall, which is polled by page, and the pushed disaster reports.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use serde_json::Value;
use simulate::serve::{
    pull::{ASSIST_HALL, TOKEN, serve},
    push::{DISASTER_REPORT, push, sign},
};

use super::{PERSONS, export};

#[tokio::test]
async fn hall_api_overlaps_pages_and_throttles_but_loses_nothing() {
    let (dir, summary) = export(71, PERSONS).await;
    let mock = serve(dir.path(), ASSIST_HALL, "127.0.0.1:0".parse().unwrap()).await.unwrap();
    let client = crate::support::http::builder().timeout(std::time::Duration::from_secs(5)).build().unwrap();
    let url = |page: usize| format!("http://{}/api/accept?updatedAfter=&page={page}&size=50", mock.address);
    assert_eq!(client.get(url(1)).send().await.unwrap().status(), 401);
    let (mut rows, mut seen, mut paused, mut page) = (0, BTreeSet::new(), 0, 1);
    loop {
        let response = client.get(url(page)).bearer_auth(TOKEN).send().await.unwrap();
        if response.status() == 429 {
            assert_eq!(response.headers()["retry-after"], "1");
            paused += 1;
            continue;
        }
        let body: Value = response.json().await.unwrap();
        let data = body["data"].as_array().unwrap();
        if data.is_empty() {
            break;
        }
        rows += data.len();
        seen.extend(data.iter().map(|row| row["acceptNo"].as_str().unwrap().to_owned()));
        page += 1;
    }
    let system = &summary.systems["assist-hall"];
    assert_eq!(seen.len() as u64, system.rows - system.duplicates, "every record once");
    assert!(rows > seen.len() && paused > 0, "pages overlap and some requests are throttled");
    let late = format!("http://{}/api/accept?updatedAfter=2017-07-19%2012:00:00", mock.address);
    let body: Value = client.get(late).bearer_auth(TOKEN).send().await.unwrap().json().await.unwrap();
    let total = body["total"].as_u64().unwrap();
    assert!(total < system.rows && total > 0);
    assert!(body["data"].as_array().unwrap().iter().all(|row| row["updateTime"].as_str().unwrap() > "2017-07-19 12:00:00"));
    mock.stop().await;
}

#[derive(Default)]
struct Inbox {
    /// Bodies in the order of acceptance, with their delivery ids.
    taken: Vec<(String, String)>,
    requests: u64,
    bad_signatures: u64,
}

/// A hub that drops every fifth request with 503 and refuses negative counts.
async fn hub(secret: &'static str) -> (String, Arc<Mutex<Inbox>>) {
    let inbox = Arc::new(Mutex::new(Inbox::default()));
    let shared = inbox.clone();
    let handler = move |headers: HeaderMap, body: Bytes| {
        let shared = shared.clone();
        async move {
            let body = String::from_utf8(body.to_vec()).unwrap();
            let header = |name: &str| headers[name].to_str().unwrap().to_owned();
            let mut inbox = shared.lock().unwrap();
            inbox.requests += 1;
            if header("x-signature") != sign(secret, &header("x-timestamp"), &body) {
                inbox.bad_signatures += 1;
                return StatusCode::UNAUTHORIZED;
            }
            if inbox.requests % 5 == 0 {
                return StatusCode::SERVICE_UNAVAILABLE;
            }
            if body.contains("\"A03\":-1") {
                return StatusCode::UNPROCESSABLE_ENTITY;
            }
            inbox.taken.push((header("x-delivery-id"), body));
            StatusCode::ACCEPTED
        }
    };
    let router = axum::Router::new().route("/in/disaster-report/report", axum::routing::post(handler));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    (url, inbox)
}

#[tokio::test]
async fn pushed_reports_are_signed_retried_and_kept_in_order() {
    let (dir, summary) = export(81, 5_000).await;
    let (url, inbox) = hub("geheim").await;
    let pushed = push(dir.path(), DISASTER_REPORT, &url, "geheim", &|_| {}).await.unwrap();
    let rows = summary.systems["disaster-report"].rows;
    assert_eq!(pushed.accepted + pushed.refused, rows);
    assert!(pushed.retries > 0);
    let inbox = inbox.lock().unwrap();
    assert_eq!((inbox.bad_signatures, inbox.taken.len() as u64), (0, pushed.accepted));
    let order = |text: &mut dyn Iterator<Item = String>| {
        let mut lanes: BTreeMap<(String, String), Vec<String>> = BTreeMap::new();
        for line in text {
            let body: Value = serde_json::from_str(&line).unwrap();
            let lane = (body["eventNo"].to_string(), body["divisionCode"].to_string());
            lanes.entry(lane).or_default().push(line);
        }
        lanes
    };
    let sent = std::fs::read_to_string(dir.path().join("disaster-report/reports.ndjson")).unwrap();
    let sent = order(&mut sent.lines().filter(|line| !line.contains("\"A03\":-1")).map(str::to_owned));
    assert_eq!(order(&mut inbox.taken.iter().map(|(_, body)| body.clone())), sent);
    let ids: BTreeSet<&String> = inbox.taken.iter().map(|(id, _)| id).collect();
    let bodies: BTreeSet<&String> = inbox.taken.iter().map(|(_, body)| body).collect();
    assert_eq!(ids.len(), bodies.len(), "a repeat has the id of its first delivery");
}

#[tokio::test]
async fn a_wrong_secret_ends_the_push() {
    let (dir, _) = export(82, 200).await;
    let (url, _) = hub("geheim").await;
    let error = push(dir.path(), DISASTER_REPORT, &url, "other", &|_| {}).await.unwrap_err();
    assert_eq!(error.faults()[0].code.to_string(), "CH-1907");
}
