//! `Idempotency-Key` handling. A repeated request gets the stored response. A different request with the same key is
//! rejected, and a repeat of a request in flight must be retried later. A response with personal data is replayed only while the
//! caller is still permitted to see it.

use axum::{
    body::{Body, Bytes, to_bytes},
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use sha2::{Digest, Sha256};

use super::{
    Api,
    problem::{BROKEN, IN_FLIGHT, OTHER_REQUEST, Problem, ProblemMarker},
};
use crate::repository::{self, KeyClaim, NewResponse};
use db::Tx;
use model::{china::keyed_hash::KeyedHash, clock, event::id};
use telemetry::log::redact_numbers;

/// Milliseconds after which an unfinished request is assumed to belong to a dead process and may run again. This is safe
/// because every handler write either has an ID derived from the request or is committed with its response ([`commit`]).
const ABANDONED_AFTER_MS: i64 = 60_000;
/// The shorter timeout, in milliseconds, for settlements, where a patient is waiting. A settlement has its own idempotency
/// key, so it can safely run twice concurrently.
const SETTLEMENT_ABANDONED_AFTER_MS: i64 = 3_000;

/// Maximum size of a stored response, in bytes.
const MAX_STORED_BYTES: usize = 16 << 20;

/// The identity of an idempotent request: partner, `Idempotency-Key`, and a hash of the target and body.
#[derive(Clone)]
pub struct IdempotentRequest {
    partner: String,
    key: String,
    request: String,
    /// Milliseconds after which an unfinished attempt counts as abandoned.
    abandoned_after_ms: i64,
}

impl IdempotentRequest {
    pub fn new(partner: &str, key: &str, target: &str, body: &[u8]) -> Self {
        let mut hash = Sha256::new();
        hash.update((target.len() as u64).to_be_bytes());
        hash.update(target);
        hash.update(body);
        let abandoned_after_ms =
            if target.starts_with("/v1/aid/settlements") { SETTLEMENT_ABANDONED_AFTER_MS } else { ABANDONED_AFTER_MS };
        Self { partner: partner.to_owned(), key: key.to_owned(), request: hex::encode(hash.finalize()), abandoned_after_ms }
    }

    /// Derives a resource ID that starts with `prefix` from the partner, idempotency key and request hash, so that a retry
    /// creates the same resource. The request hash is included because the idempotency key expires long before the resource
    /// does.
    pub fn id(&self, prefix: &str) -> String {
        self.id_by(prefix, &self.request)
    }

    /// Derives the ID under which a request to resend deliveries is stored. A retry within a day gets the same ID. After that
    /// the stored idempotent response has expired, so the same request gets a new ID.
    ///
    /// `is_used_before(id, time)` returns whether a resend request with that ID was created before that time, in Unix
    /// milliseconds.
    pub async fn resend_id<F>(&self, prefix: &str, is_used_before: impl Fn(String, i64) -> F) -> Result<String, db::Error>
    where
        F: Future<Output = Result<bool, db::Error>>,
    {
        let (mut id, before) = (self.id(prefix), clock::millis() - clock::DAY_MS);
        while is_used_before(id.clone(), before).await? {
            id = self.id_by(prefix, &id);
        }
        Ok(id)
    }

    /// Derives a resource ID from the request like [`Self::id`], but with a keyed hash. Used for requests that name a person,
    /// so that the person cannot be found by brute force from the ID.
    pub fn keyed_id(&self, api: &Api, prefix: &str) -> String {
        self.id_by(prefix, &self.stored_request(api))
    }

    fn id_by(&self, prefix: &str, request: &str) -> String {
        format!("{prefix}_{}", id::unlike_numbers(&id::digest([prefix, &self.partner, &self.key, request])[..12]))
    }

    /// Returns the hash of the request's target and body in the form stored in the database. The hash is keyed, because a body
    /// may be little more than a resident ID number.
    fn stored_request(&self, api: &Api) -> String {
        KeyedHash::new(&api.hub.keys.derive("api-request")).hex(&self.request)
    }

    /// Returns the idempotency key in the form stored in the database: unchanged, or as a keyed hash if it contains a resident
    /// ID number.
    fn stored_key(&self, api: &Api) -> String {
        if redact_numbers(&self.key) == self.key { self.key.clone() } else { KeyedHash::new(&api.hub.keys.hmac).hex(&self.key) }
    }

    /// Builds the database row that stores a response under this request's idempotency key, with the body encrypted.
    fn new_response(&self, api: &Api, status: StatusCode, body: &[u8]) -> NewResponse<'_> {
        NewResponse {
            partner: &self.partner,
            key: self.stored_key(api),
            status: status.as_u16(),
            encrypted_body: api.hub.keys.seal(body),
        }
    }
}

/// The stored response of an earlier request with the same `Idempotency-Key`.
pub struct StoredResponse {
    pub(super) status: StatusCode,
    pub(super) body: Vec<u8>,
}

impl IntoResponse for StoredResponse {
    fn into_response(self) -> Response {
        let kind = if self.status.is_client_error() { "application/problem+json" } else { "application/json" };
        let mut stored =
            (self.status, [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-store")], self.body).into_response();
        stored.headers_mut().insert("idempotent-replay", HeaderValue::from_static("true"));
        stored
    }
}

/// Claims the request's idempotency key. Returns the stored response if the request was already answered, or `None` if the
/// handler should run now. Fails if the key belongs to a different request, or an earlier attempt is still running.
pub async fn begin(api: &Api, idempotent: &IdempotentRequest) -> Result<Option<StoredResponse>, Problem> {
    let now = clock::millis();
    let mut tx = api.hub.store.begin().await?;
    let key = idempotent.stored_key(api);
    if key != idempotent.key {
        // Format 1 stores the key unhashed, and its rows live for two days after an upgrade. They cannot be converted in
        // advance, because a stored key may already be a hash that looks like an ID number.
        repository::hash_idempotency_key(&mut tx, &idempotent.partner, &idempotent.key, &key).await?;
    }
    // Format 1 stores the request hash unkeyed, so accept that form too.
    let (request, unkeyed_request) = (idempotent.stored_request(api), idempotent.request.as_str());
    let abandoned_before = now - idempotent.abandoned_after_ms;
    let claim = KeyClaim { partner: &idempotent.partner, key: &key, request: &request, unkeyed_request, now, abandoned_before };
    let claimed = repository::claim_idempotency_key(&mut tx, &claim).await?;
    let stored = repository::find_idempotency_key(&mut tx, &idempotent.partner, &key).await?;
    tx.commit().await?;
    if claimed {
        return Ok(None);
    }
    let Some(stored) = stored else { return Err(IN_FLIGHT.into()) };
    if stored.request != request && stored.request != unkeyed_request {
        return Err(OTHER_REQUEST.into());
    }
    if stored.is_open {
        return Err(IN_FLIGHT.into());
    }
    let body = db::sealed::open(&api.hub.keys, &stored.encrypted_body)?;
    let status = u16::try_from(stored.status).ok().and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or(StatusCode::OK);
    Ok(Some(StoredResponse { status, body }))
}

/// Stores `body` as the request's 200 response in `tx`, the transaction of a handler's non-idempotent work, and commits. A
/// retry then either finds the response, or nothing was done.
pub(super) async fn commit(api: &Api, request: &IdempotentRequest, mut tx: Tx, body: &str) -> Result<(), Problem> {
    if !repository::store_response_in(&mut tx, request.new_response(api, StatusCode::OK, body.as_bytes())).await? {
        return Err(IN_FLIGHT.into());
    }
    Ok(tx.commit().await?)
}

/// Stores the handler's response under the request's idempotency key for later retries, and returns it. After a server error or
/// a response with `Retry-After`, releases the key instead, so that a retry runs the handler again.
pub async fn end(api: &Api, request: &IdempotentRequest, response: Response, trace: &str) -> Response {
    let (parts, body) = response.into_parts();
    let Ok(bytes) = to_bytes(body, MAX_STORED_BYTES).await else { return Problem::from(BROKEN).into_response() };
    // An error is stored with the trace ID of this request.
    let bytes = parts.extensions.get::<ProblemMarker>().map_or(bytes, |marker| Bytes::from(marker.0.body(trace).to_string()));
    // This includes daily quotas: a client that retries after `Retry-After` must not get yesterday's rejection.
    let is_transient = parts.headers.contains_key(header::RETRY_AFTER);
    let written = if parts.status.is_server_error() || is_transient {
        repository::release_idempotency_key(&api.hub.store, &request.partner, &request.stored_key(api)).await
    } else {
        repository::store_response(&api.hub.store, request.new_response(api, parts.status, &bytes)).await
    };
    match written {
        Ok(()) => Response::from_parts(parts, Body::from(bytes)),
        // The work is done. Without a stored response, a retry repeats it with the same IDs.
        Err(error) => {
            tracing::warn!(code = %error.fault().code, "cannot store a response for its Idempotency-Key");
            Response::from_parts(parts, Body::from(bytes))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A replayed response may contain personal data, like the original.
    #[test]
    fn replayed_response_is_marked_no_store() {
        let replayed = StoredResponse { status: StatusCode::OK, body: Vec::new() }.into_response();
        assert_eq!(replayed.headers()[header::CACHE_CONTROL], "no-store");
    }
}
