//! The HTTP handler for pushed deliveries: reads the body, verifies the signature, and responds once the rows are durable.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse, Response},
    routing::post,
};
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{
    BODY_INTERRUPTED, Intake, IntakeError, NO_ID, NOT_ACCEPTED, Problem, PushSource, REUSED_ID, UNKNOWN,
    body::{BodyError, read_limited},
    endpoint::PushEndpoint,
    rejection_log::SenderAuth,
    signature,
};
use crate::repository::history::{self, SourceObject};
use errors::{Fault, Faults};
use files::json::{self, Limits};

/// The timeout for receiving a body. [`INTAKE_TIMEOUT`] is the timeout for making its rows durable.
const BODY_TIMEOUT: Duration = Duration::from_secs(15);
const INTAKE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of bodies read concurrently. [`MAX_KIB_IN_MEMORY`] limits the KiB of bodies whose rows are in memory. Further
/// requests wait.
const MAX_CONCURRENT_BODIES: usize = 64;
const MAX_KIB_IN_MEMORY: usize = 4 * 1024;
static BODY_PERMITS: Semaphore = Semaphore::const_new(MAX_CONCURRENT_BODIES);
static MEMORY_PERMITS: Semaphore = Semaphore::const_new(MAX_KIB_IN_MEMORY);
/// Striped locks by delivery id. They serialize requests with the same id, so that the second is recognized as a duplicate.
static DELIVERY_LOCKS: [Semaphore; 4096] = [const { Semaphore::const_new(1) }; 4096];

/// The shared state of the push handler.
struct PushState {
    sources: BTreeMap<String, PushSource>,
    intake: Arc<dyn Intake>,
}

/// Builds the route `POST /in/{system}/{object}` for all push systems.
pub fn routes(sources: Vec<PushSource>, intake: Arc<dyn Intake>) -> Router {
    let sources = sources.into_iter().map(|source| (source.system.as_str().to_owned(), source)).collect();
    Router::new().route("/in/{system}/{object}", post(receive)).with_state(Arc::new(PushState { sources, intake }))
}

/// Returns the 404 response for any URL below `/in` that no adapter serves.
pub fn not_found_response() -> Response {
    let fault = Fault::new(UNKNOWN, "no push endpoint at this URL").expected("`/in/<system>/<object>`, without a trailing `/`");
    Problem::one(StatusCode::NOT_FOUND, fault.hint("check the URL")).into_response()
}

async fn receive(
    State(state): State<Arc<PushState>>,
    Path((system, object)): Path<(String, String)>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    let found = state.sources.get(&system).and_then(|source| Some((source, source.objects.get(&object)?)));
    let Some((source, endpoint)) = found else { return not_found_response() };
    match source.receive(&*state.intake, endpoint, &headers, body).await {
        Ok(repeat) => (StatusCode::ACCEPTED, axum::Json(json!({ "accepted": true, "repeat": repeat }))).into_response(),
        Err(problem) => problem.into_response(),
    }
}

impl PushSource {
    /// Verifies the signature of one pushed request and ingests its rows durably. Returns `true`, without ingesting, if it
    /// repeats an already accepted delivery. The error is the HTTP response for the sender.
    async fn receive(
        &self,
        intake: &dyn Intake,
        endpoint: &PushEndpoint,
        headers: &HeaderMap,
        body: Body,
    ) -> Result<bool, Problem> {
        let log_rejection = |sender: SenderAuth, problem: &Problem| {
            endpoint.rejections.log_rejection(&self.system, &endpoint.object, sender, problem, Instant::now());
        };
        let _reading = acquire_permits(&BODY_PERMITS, 1).await?;
        let body = read_signed_body(endpoint, headers, body)
            .await
            .inspect_err(|problem| log_rejection(SenderAuth::Anonymous, problem))?;
        self.ingest_once(intake, endpoint, headers, body)
            .await
            .inspect_err(|problem| log_rejection(SenderAuth::Authenticated, problem))
    }

    async fn ingest_once(
        &self,
        intake: &dyn Intake,
        endpoint: &PushEndpoint,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<bool, Problem> {
        let object = endpoint.object.as_str();
        let limits = Limits::default();
        let digest = hex::encode(Sha256::digest(&body));
        let id = signature::header(headers, &endpoint.id_header).filter(|id| id.len() <= 200);
        if id.is_none() && endpoint.should_warn_missing_id() {
            tracing::warn!(code = %NO_ID, system = %self.system, object, "a delivery has no usable `id_header`, so duplicates are detected by body (a proxy may be dropping the header)");
        }
        let delivery = id.unwrap_or(&digest);
        // A sender's id may contain personal data, so only its hash goes into the database and the row origins.
        let hash = Sha256::digest(delivery);
        let _delivery_lock =
            acquire_permits(&DELIVERY_LOCKS[usize::from(u16::from_be_bytes([hash[0], hash[1]])) % DELIVERY_LOCKS.len()], 1)
                .await?;
        let delivery = hex::encode(&hash[..16]);
        if let Some(stored_digest) =
            history::push_digest(&self.store, SourceObject { system: self.system.as_str(), object }, &delivery)
                .await
                .map_err(unavailable)?
        {
            if stored_digest == digest {
                return Ok(true);
            }
            let fault = Fault::new(REUSED_ID, "this delivery id was already used for a different body")
                .hint("use a unique id for each delivery");
            return Err(Problem::one(StatusCode::CONFLICT, fault));
        }
        let _memory = acquire_permits(&MEMORY_PERMITS, body.len() / 1024 + 1).await?;
        let batch = endpoint.parse_batch(&delivery, &body, &limits)?;
        let (rows, is_read) = (batch.rows.len(), batch.bad.is_empty());
        match tokio::time::timeout(INTAKE_TIMEOUT, intake.accept(&self.system, batch)).await {
            Ok(Ok(_)) => {}
            Ok(Err(IntakeError::Rejected(Faults(faults)))) => return Err(Problem(StatusCode::UNPROCESSABLE_ENTITY, faults)),
            Ok(Err(IntakeError::Unavailable(fault))) => return Err(Problem::one(StatusCode::SERVICE_UNAVAILABLE, fault)),
            Err(_) => {
                return Err(Problem::one(
                    StatusCode::SERVICE_UNAVAILABLE,
                    Fault::new(NOT_ACCEPTED, "the hub timed out while storing the delivery"),
                ));
            }
        }
        // The rows are durable. If this write fails, the sender retries and the rows are deduplicated by origin. A body that
        // was only dead-lettered is not recorded, so that it can be sent again after an adapter fix.
        if is_read {
            history::insert_push(&self.store, SourceObject { system: self.system.as_str(), object }, &delivery, &digest)
                .await
                .map_err(unavailable)?;
        }
        tracing::debug!(system = %self.system, object, rows, "accepted a delivery");
        Ok(false)
    }
}

/// Reads the body and returns it if its signature is valid.
async fn read_signed_body(endpoint: &PushEndpoint, headers: &HeaderMap, body: Body) -> Result<Bytes, Problem> {
    let limits = Limits::default();
    let body = match tokio::time::timeout(BODY_TIMEOUT, read_limited(body, limits.bytes)).await {
        Ok(Ok(body)) => body,
        Ok(Err(error)) => return Err(body_problem(error, &limits)),
        Err(_) => {
            return Err(Problem::one(
                StatusCode::REQUEST_TIMEOUT,
                Fault::new(BODY_INTERRUPTED, "the body did not arrive in time"),
            ));
        }
    };
    endpoint.signature.check(headers, &body).map_err(|fault| Problem::one(StatusCode::UNAUTHORIZED, fault))?;
    Ok(body)
}

/// Acquires `needed` permits, or fails with 503 after a timeout. This keeps memory from growing with the number of senders.
async fn acquire_permits(permits: &'static Semaphore, needed: usize) -> Result<SemaphorePermit<'static>, Problem> {
    let busy = || Problem::one(StatusCode::SERVICE_UNAVAILABLE, Fault::new(NOT_ACCEPTED, "too many concurrent deliveries"));
    let permits = permits.acquire_many(u32::try_from(needed).unwrap_or(u32::MAX));
    tokio::time::timeout(INTAKE_TIMEOUT, permits).await.ok().and_then(Result::ok).ok_or_else(busy)
}

fn body_problem(error: BodyError, limits: &Limits) -> Problem {
    if error == BodyError::TooLarge {
        let fault = Fault::new(json::TOO_LARGE, "the body is too large").expected(format!("at most {} bytes", limits.bytes));
        return Problem::one(StatusCode::PAYLOAD_TOO_LARGE, fault.hint("send fewer rows in one delivery"));
    }
    Problem::one(StatusCode::BAD_REQUEST, Fault::new(BODY_INTERRUPTED, "the body was interrupted"))
}

fn unavailable(error: db::Error) -> Problem {
    tracing::warn!(error = %error.fault(), "cannot look up a delivery");
    Problem::one(StatusCode::SERVICE_UNAVAILABLE, Fault::new(NOT_ACCEPTED, "the hub cannot accept deliveries right now"))
}
