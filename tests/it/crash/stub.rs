//! The stub partner. It accepts every webhook, counts requests and effects, and remembers the body of each ID.

use std::{
    collections::{BTreeSet, HashMap},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
};

use axum::{Router, body::Bytes, extract::State, http::HeaderMap, http::StatusCode, routing::post};
use serde_json::Value;
use sha2::{Digest, Sha256};

#[derive(Default)]
struct StubState {
    requests: usize,
    /// By `webhook-id`: digest of the body.
    effects: HashMap<String, [u8; 32]>,
    events: BTreeSet<String>,
    subjects: BTreeSet<String>,
    /// By source object: the greatest sequence so far.
    newest: HashMap<String, i64>,
    /// Ids that came with two bodies.
    differing: Vec<String>,
    /// First effects that came after a newer one of the same object.
    disordered: Vec<String>,
}

/// A stub's request and effect counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StubCounts {
    pub requests: usize,
    pub effects: usize,
}

/// Ends with the test's runtime.
#[derive(Clone)]
pub struct Stub {
    pub url: String,
    state: Arc<Mutex<StubState>>,
    unavailable: Arc<AtomicBool>,
    rejects_next: Arc<AtomicBool>,
}

impl Stub {
    pub async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/events", listener.local_addr().unwrap());
        let stub = Self { url, state: Arc::default(), unavailable: Arc::default(), rejects_next: Arc::default() };
        let app = Router::new().route("/events", post(receive)).with_state(stub.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        stub
    }

    /// While set, the stub answers every request with 503.
    pub fn set_unavailable(&self, unavailable: bool) {
        self.unavailable.store(unavailable, Ordering::Relaxed);
    }

    /// Makes the stub answer one request with 422, so that the hub dead-letters that delivery.
    pub fn reject_next(&self) {
        self.rejects_next.store(true, Ordering::Relaxed);
    }

    pub fn seen(&self) -> StubCounts {
        let state = self.state.lock().unwrap();
        StubCounts { requests: state.requests, effects: state.effects.len() }
    }

    /// Ids of the events that had an effect.
    pub fn events(&self) -> BTreeSet<String> {
        self.state.lock().unwrap().events.clone()
    }

    /// Whether any applied event has a subject that starts with `prefix`.
    pub fn has_subject(&self, prefix: &str) -> bool {
        let state = self.state.lock().unwrap();
        state.subjects.range(prefix.to_owned()..).next().is_some_and(|subject| subject.starts_with(prefix))
    }

    /// Subjects that had an effect.
    pub fn subjects(&self) -> BTreeSet<String> {
        self.state.lock().unwrap().subjects.clone()
    }

    /// Asserts that each ID always had the same body, and that each object's effects came in order.
    pub fn check(&self) {
        let state = self.state.lock().unwrap();
        assert!(state.differing.is_empty(), "{} ids came with two bodies, e.g. {}", state.differing.len(), state.differing[0]);
        assert!(state.disordered.is_empty(), "{} effects came late, e.g. {}", state.disordered.len(), state.disordered[0]);
    }
}

async fn receive(State(stub): State<Stub>, headers: HeaderMap, body: Bytes) -> StatusCode {
    if stub.unavailable.load(Ordering::Relaxed) {
        return StatusCode::SERVICE_UNAVAILABLE;
    }
    if stub.rejects_next.swap(false, Ordering::Relaxed) {
        return StatusCode::UNPROCESSABLE_ENTITY;
    }
    let Some(id) = headers.get("webhook-id").and_then(|id| id.to_str().ok()) else { return StatusCode::BAD_REQUEST };
    let Ok(event) = serde_json::from_slice::<Value>(&body) else { return StatusCode::BAD_REQUEST };
    let text = |name: &str| event[name].as_str().unwrap_or_default().to_owned();
    let digest: [u8; 32] = Sha256::digest(&body).into();
    let mut state = stub.state.lock().unwrap();
    state.requests += 1;
    match state.effects.get(id) {
        Some(previous) if *previous != digest => state.differing.push(id.to_owned()),
        Some(_) => {}
        None => {
            state.effects.insert(id.to_owned(), digest);
            // Merge notifications depend on arrival order, so they are not comparable between runs.
            if text("source") != "/systems/person-index" {
                state.events.insert(text("id"));
            }
            // The subject of a payment is a pseudonym, so tests find a payment by its number.
            state.subjects.insert(event["data"]["record"]["payment_no"].as_str().map_or_else(|| text("subject"), str::to_owned));
            let object = format!("{} {} {}", text("source"), text("dataschema"), text("subject"));
            let sequence = event["sequence"].as_i64().or_else(|| event["sequence"].as_str()?.parse().ok()).unwrap_or_default();
            let newest = state.newest.get(&object).copied().unwrap_or(i64::MIN);
            if sequence < newest {
                state.disordered.push(id.to_owned());
            }
            state.newest.insert(object, sequence.max(newest));
        }
    }
    StatusCode::NO_CONTENT
}
