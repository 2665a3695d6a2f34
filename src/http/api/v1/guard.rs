//! Middleware of the partner API. A signed request is checked in this order: body size, signature and nonce (`signer`), rate
//! limit, idempotency. Every response then goes through `postprocess`.

mod host;
pub(super) mod nonces;
mod postprocess;
mod signer;

use std::num::NonZeroU32;

use axum::{
    body::{Body, Bytes},
    extract::{ConnectInfo, MatchedPath, Request, State},
    http::{HeaderMap, Method, StatusCode, Uri, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter, clock::Clock};
use sources::http_push::{
    self,
    body::{BodyError, read_limited},
};

use super::{
    Api, Caller, aid,
    idempotency::{self, StoredResponse},
    lookups, operations,
    problem::{
        BODY, BROKEN, CERTIFICATE, ENDED, METHOD, NO_IDEMPOTENCY_KEY, NOT_ALLOWED, NOT_FOUND, PARAMETER, Problem, ProblemMarker,
        RATE, TOO_LARGE, UNFINISHED,
    },
};
use model::clock;
pub(super) use postprocess::MAX_BUFFERED_RESPONSE;
use postprocess::{finish, trace_id};
use server::tls::Peer;
use signer::authenticate;

/// Maximum request body size, in bytes.
const MAX_BODY_BYTES: usize = 1 << 20;
/// Maximum size of a batch file upload, in bytes.
const MAX_FILE_BYTES: usize = 8 << 20;
/// The gzip magic bytes. The hub does not accept compressed request bodies.
pub(crate) const GZIP: &[u8] = b"\x1f\x8b";
/// Rate limit per institution, in requests per second. A provincial hospital settles about one bill a minute.
const INSTITUTION_RATE: NonZeroU32 = NonZeroU32::MIN.saturating_add(49);

/// Middleware for public routes: requires no signature, but adds the trace ID, ETag and compression to the response as for
/// signed routes.
pub async fn open(request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let trace = trace_id(&parts.headers);
    let (method, headers) = (parts.method.clone(), parts.headers.clone());
    let response = call(next, Request::from_parts(parts, body)).await;
    finish(response, &trace, &method, &headers).await
}

/// Middleware for authenticated routes: admits only signed requests, and enforces rate limits and idempotency.
pub async fn signed(State(api): State<Api>, request: Request, next: Next) -> Response {
    let (mut parts, body) = request.into_parts();
    let trace = trace_id(&parts.headers);
    let (method, headers) = (parts.method.clone(), parts.headers.clone());
    let response = match admit(&api, &mut parts, body).await {
        Err(problem) => problem.into_response(),
        Ok((caller, bytes)) => {
            parts.extensions.insert(caller.clone());
            run(&api, &caller, &trace, parts, bytes, next).await
        }
    };
    finish(response, &trace, &method, &headers).await
}

/// Responds 405 to a request whose path does not support its HTTP method. The framework adds the `Allow` header.
pub async fn no_method(method: Method, headers: HeaderMap) -> Response {
    finish(Problem::from(METHOD).into_response(), &trace_id(&headers), &method, &headers).await
}

/// Fallback for an unknown path. Paths under `/in` get the error format of HTTP push sources, and all others get an API
/// problem response.
pub async fn no_path(method: Method, uri: Uri, headers: HeaderMap) -> Response {
    let problem = match uri.path() {
        path if path.split('/').nth(1) == Some("in") => return http_push::not_found_response(),
        path if has_prefix(path) => {
            Problem::from(NOT_FOUND).detail("there is no such path: the hub cannot be served under a path prefix")
        }
        path if path.ends_with('/') => Problem::from(NOT_FOUND).detail("there is no such path: remove the trailing `/`"),
        _ => Problem::from(NOT_FOUND).detail("there is no such path"),
    };
    finish(problem.into_response(), &trace_id(&headers), &method, &headers).await
}

/// Returns whether a hub path appears behind a prefix, as when a proxy forwards `/civilhub/v1/events` unchanged.
fn has_prefix(path: &str) -> bool {
    path.split('/').position(|part| matches!(part, "v1" | "console" | "soap" | "in")).is_some_and(|at| at > 1)
}

/// Responds 404, with a hint to call another process, to any request other than a health probe in a process that serves only
/// health probes.
pub async fn no_role(method: Method, headers: HeaderMap) -> Response {
    let problem =
        Problem::from(NOT_FOUND).detail("this process serves only health probes: call one with the role `api` or `adapters`");
    finish(problem.into_response(), &trace_id(&headers), &method, &headers).await
}

/// Runs the handler. The framework rejects a non-UTF-8 path in plain text, so that response is converted into a problem
/// response.
async fn call(next: Next, request: Request) -> Response {
    let response = next.run(request).await;
    if response.status() == StatusCode::BAD_REQUEST && response.extensions().get::<ProblemMarker>().is_none() {
        return Problem::from(PARAMETER).at("/path").detail("the path cannot be decoded").into_response();
    }
    response
}

async fn run(api: &Api, caller: &Caller, trace: &str, mut parts: Parts, bytes: Bytes, next: Next) -> Response {
    let request = |parts, bytes: Bytes| Request::from_parts(parts, Body::from(bytes));
    if parts.method != Method::POST {
        return call(next, request(parts, bytes)).await;
    }
    let key_header = parts.headers.get("idempotency-key").and_then(|value| value.to_str().ok()).map(str::trim);
    let Some(key) = key_header.filter(|key| (1..=128).contains(&key.len())).map(str::to_owned) else {
        return Problem::from(NO_IDEMPOTENCY_KEY).into_response();
    };
    let target = parts.uri.path_and_query().map_or_else(String::new, ToString::to_string);
    let idempotent = idempotency::IdempotentRequest::new(&caller.partner, &key, &target, &bytes);
    parts.extensions.insert(idempotent.clone());
    // A client disconnect must not cancel the work halfway. The client retries and gets the stored response.
    let (api, caller, trace, path) = (api.clone(), caller.clone(), trace.to_owned(), parts.uri.path().to_owned());
    let request = request(parts, bytes.clone());
    let work = async move {
        match idempotency::begin(&api, &idempotent).await {
            Err(problem) => problem.into_response(),
            Ok(Some(stored)) => match check_replay(&stored, &api, &caller, &path, &bytes).await {
                Ok(()) => stored.into_response(),
                Err(problem) => problem.into_response(),
            },
            Ok(None) => idempotency::end(&api, &idempotent, call(next, request).await, &trace).await,
        }
    };
    server::cancel_safe::run_to_completion(work).await.unwrap_or_else(|| Problem::from(BROKEN).into_response())
}

/// Checks that the response stored for a repeated `Idempotency-Key` may still be replayed. Fails if since then an authorisation
/// was revoked, an agreement ended or narrowed, a record withdrawn, a settlement reversed or a visit cancelled. The handler is
/// never run again, because it would count and audit the request twice.
async fn check_replay(stored: &StoredResponse, api: &Api, caller: &Caller, path: &str, bytes: &[u8]) -> Result<(), Problem> {
    if !stored.status.is_success() {
        return Ok(());
    }
    if path.starts_with("/v1/queries/") {
        return lookups::may_repeat(api, caller, bytes, &stored.body).await;
    }
    if path.starts_with("/v1/aid/") {
        aid::may_repeat(api, caller, bytes)?;
    }
    if path.starts_with("/v1/aid/visits") {
        return aid::check_visit_unchanged(api, caller, bytes, &stored.body).await;
    }
    if path == "/v1/aid/settlements" { aid::check_not_reversed(api, &stored.body).await } else { Ok(()) }
}

/// Reads the size-limited request body and verifies the request signature. Then checks the caller's TLS client certificate,
/// rate limit, access to the path, and that its agreement is in force. Returns the caller and the body.
async fn admit(api: &Api, parts: &mut Parts, body: Body) -> Result<(Caller, Bytes), Problem> {
    let path = parts.extensions.get::<MatchedPath>().map_or_else(String::new, |path| path.as_str().to_owned());
    if !operations::supports_method(&path, parts.method.as_str()) {
        return Err(METHOD.into());
    }
    let limit = if path.ends_with("/file") { MAX_FILE_BYTES } else { MAX_BODY_BYTES };
    let bytes = read_limited(body, limit)
        .await
        .map_err(|error| Problem::from(if error == BodyError::TooLarge { TOO_LARGE } else { UNFINISHED }))?;
    let caller = authenticate(api, parts, &bytes).await?;
    check_certificate(api, parts, &caller)?;
    check_rate_limit(api, &caller)?;
    if caller.institution_code().is_some() && !["/v1/aid", "/v1/keys", "/v1/meta"].iter().any(|prefix| path.starts_with(prefix)) {
        return Err(Problem::from(NOT_ALLOWED).detail("an institution's key is valid only for /v1/aid, /v1/keys and /v1/meta"));
    }
    let partner = api.hub.agreements.partner(caller.slug());
    let today = clock::today();
    // A partner may query its own keys and agreements even after its agreement has expired.
    let always = path.starts_with("/v1/meta") || path.starts_with("/v1/keys");
    if !always && !partner.is_some_and(|partner| partner.is_in_force(today)) {
        return Err(ENDED.into());
    }
    if bytes.starts_with(GZIP) {
        return Err(Problem::from(BODY).detail("the body is compressed: send it without gzip"));
    }
    Ok((caller, bytes))
}

/// Rejects the request if the caller's partner configuration pins TLS client certificates and the connection presented none of
/// them.
fn check_certificate(api: &Api, parts: &Parts, caller: &Caller) -> Result<(), Problem> {
    let partner = api.hub.agreements.partner(caller.slug());
    let shown = parts.extensions.get::<ConnectInfo<Peer>>().and_then(|peer| peer.0.certificate.as_deref());
    if partner.is_none_or(|partner| partner.accepts_certificate(shown)) { Ok(()) } else { Err(CERTIFICATE.into()) }
}

fn check_rate_limit(api: &Api, caller: &Caller) -> Result<(), Problem> {
    let checked = match (caller.institution_code(), api.rates.get(&caller.partner)) {
        (Some(_), _) => api.institution_rates.check_key(&caller.partner),
        (None, Some(limiter)) => limiter.check(),
        (None, None) => return Ok(()),
    };
    checked.map_err(|not_until| {
        let wait = not_until.wait_time_from(governor::clock::DefaultClock::default().now());
        Problem::from(RATE).retry_after(wait.as_secs() + 1)
    })
}

/// Creates a rate limiter for `per_second` requests per second, with a burst of two seconds' worth.
pub fn limiter(per_second: NonZeroU32) -> super::Limiter {
    RateLimiter::direct(Quota::per_second(per_second).allow_burst(per_second.saturating_mul(NonZeroU32::MIN.saturating_add(1))))
}

/// Creates the per-institution rate limiter ([`INSTITUTION_RATE`], with a burst of two seconds' worth), for institutions that share
/// a partner's agreements.
pub fn institution_limiter() -> DefaultKeyedRateLimiter<String> {
    RateLimiter::keyed(
        Quota::per_second(INSTITUTION_RATE).allow_burst(INSTITUTION_RATE.saturating_mul(NonZeroU32::MIN.saturating_add(1))),
    )
}

#[cfg(test)]
mod tests {
    use super::has_prefix;

    #[test]
    fn detects_a_hub_path_behind_a_proxy_prefix() {
        let paths = ["/civilhub/v1/events", "/a/b/console/", "/v1/schemas/person/v1", "/favicon.ico"];
        assert_eq!(paths.map(has_prefix), [true, true, false, false]);
    }
}
