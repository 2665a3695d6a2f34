//! What every signed request passes: size, signature, nonce, rate, idempotency; and what every answer gets: trace id, ETag,
//! compression.

use std::{collections::BTreeSet, io::Write, num::NonZeroU32};

use adapter::source::http_push::body::{Unread, within};
use axum::{
    body::{Body, Bytes, HttpBody, to_bytes},
    extract::{ConnectInfo, MatchedPath, Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use flate2::{Compression, write::GzEncoder};
use governor::{DefaultKeyedRateLimiter, Quota, RateLimiter, clock::Clock};
use rand::RngCore;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    Api, Caller, idempotency, keys, openapi,
    problem::{
        CERTIFICATE, CLOCK, ENDED, KEY, METHOD, MISMATCH, NO_IDEMPOTENCY_KEY, NOT_ALLOWED, NOT_COVERED, NOT_FOUND, PARAMETER,
        Problem, RATE, REPLAY, TOO_LARGE, Told, UNFINISHED,
    },
    slug,
};
use base::{
    clock,
    signature::{
        self,
        base::Message,
        verify::{Candidate, MOST, WINDOW, candidates},
    },
    telemetry::trace,
};
use hub::tls::Peer;

/// Longest body.
const LONGEST: usize = 1 << 20;
/// Longest file of a batch.
const LONGEST_FILE: usize = 8 << 20;
/// Longest answer that gets an ETag and may be compressed.
const LONGEST_ANSWER: usize = 16 << 20;
/// Shorter answers gain nothing from compression.
const COMPRESSED_FROM: usize = 1024;
/// Requests a second of one institution; a provincial hospital settles one in a minute.
const SEAT_RATE: NonZeroU32 = NonZeroU32::MIN.saturating_add(49);
/// Milliseconds that a nonce is kept: twice the window on both sides, so that no signature is good when its nonce is gone.
const NONCE_KEPT: i64 = 4 * WINDOW * 1000;

/// Admits requests without a signature, but gives their answers what all get.
pub async fn open(request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let trace = trace_id(&parts.headers);
    let (asked, etag) = (parts.method.clone(), parts.headers.clone());
    let response = call(next, Request::from_parts(parts, body)).await;
    finish(response, &trace, &asked, &etag).await
}

/// Admits signed requests.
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

/// A path that does not know the method; the framework adds the header Allow.
pub async fn no_method(method: Method, headers: HeaderMap) -> Response {
    finish(Problem::from(METHOD).into_response(), &trace_id(&headers), &method, &headers).await
}

/// A path that is none of the hub's. Who looked for one of the API gets an error of the API.
pub async fn no_path(method: Method, uri: Uri, headers: HeaderMap) -> Response {
    if !uri.path().starts_with("/v1/") {
        return StatusCode::NOT_FOUND.into_response();
    }
    finish(Problem::from(NOT_FOUND).into_response(), &trace_id(&headers), &method, &headers).await
}

/// Calls the handler. A path that is no UTF-8 never reaches it, and the framework would refuse it in plain text.
async fn call(next: Next, request: Request) -> Response {
    let response = next.run(request).await;
    if response.status() == StatusCode::BAD_REQUEST && response.extensions().get::<Told>().is_none() {
        return Problem::from(PARAMETER).at("/path").detail("the path cannot be read").into_response();
    }
    response
}

async fn run(api: &Api, caller: &Caller, trace: &str, mut parts: Parts, bytes: Bytes, next: Next) -> Response {
    let request = |parts, bytes: Bytes| Request::from_parts(parts, Body::from(bytes));
    if parts.method != Method::POST {
        return call(next, request(parts, bytes)).await;
    }
    let named = parts.headers.get("idempotency-key").and_then(|value| value.to_str().ok()).map(str::trim);
    let Some(key) = named.filter(|key| (1..=128).contains(&key.len())).map(str::to_owned) else {
        return Problem::from(NO_IDEMPOTENCY_KEY).into_response();
    };
    let target = parts.uri.path_and_query().map_or_else(String::new, ToString::to_string);
    let asked = idempotency::Asked::new(&caller.partner, &key, &target, &bytes);
    parts.extensions.insert(asked.clone());
    // A caller that gives up waiting does not stop the work halfway: it asks again, and the answer is there.
    let (api, caller, trace, path) = (api.clone(), caller.clone(), trace.to_owned(), parts.uri.path().to_owned());
    let request = request(parts, bytes.clone());
    let work = async move {
        match idempotency::begin(&api, &asked).await {
            Err(problem) => problem.into_response(),
            Ok(Some(kept)) => match kept.check(&api, &caller, &path, &bytes).await {
                Ok(()) => kept.into_response(),
                Err(problem) => problem.into_response(),
            },
            Ok(None) => idempotency::end(&api, &asked, call(next, request).await, &trace).await,
        }
    };
    crate::whole::done(work).await
}

/// Who calls, and the whole body; or why not.
async fn admit(api: &Api, parts: &mut Parts, body: Body) -> Result<(Caller, Bytes), Problem> {
    let path = parts.extensions.get::<MatchedPath>().map_or_else(String::new, |path| path.as_str().to_owned());
    if !openapi::knows(&path, parts.method.as_str()) {
        return Err(METHOD.into());
    }
    let limit = if path.ends_with("/file") { LONGEST_FILE } else { LONGEST };
    let bytes =
        within(body, limit).await.map_err(|why| Problem::from(if why == Unread::TooLarge { TOO_LARGE } else { UNFINISHED }))?;
    let caller = authenticate(api, parts, &bytes).await?;
    bound(api, parts, &caller)?;
    rate(api, &caller)?;
    if caller.seat().is_some() && !["/v1/aid", "/v1/keys", "/v1/meta"].iter().any(|own| path.starts_with(own)) {
        return Err(Problem::from(NOT_ALLOWED).detail("the key of one institution is for /v1/aid, /v1/keys and /v1/meta"));
    }
    let partner = api.hub.agreements.partner(caller.slug());
    let today = clock::today();
    // Of its own keys and agreements a partner may always ask.
    let always = path.starts_with("/v1/meta") || path.starts_with("/v1/keys");
    if !always && !partner.is_some_and(|partner| partner.is_in_force(today)) {
        return Err(ENDED.into());
    }
    Ok((caller, bytes))
}

async fn authenticate(api: &Api, parts: &Parts, body: &[u8]) -> Result<Caller, Problem> {
    let host = parts.headers.get(header::HOST).and_then(|value| value.to_str().ok());
    let authority = parts.uri.authority().map(|authority| authority.as_str()).or(host).unwrap_or_default();
    at_home(api, authority)?;
    let message = Message {
        method: parts.method.as_str(),
        scheme: likely_scheme(authority),
        authority,
        path: parts.uri.path(),
        query: parts.uri.query(),
        headers: &parts.headers,
        status: None,
    };
    let now = clock::machine().unix_timestamp();
    let mut problem: Option<Problem> = None;
    let found = candidates(&parts.headers)?;
    for candidate in found.iter().take(MOST) {
        match check(api, candidate, &message, body, now).await {
            Ok(caller) => {
                spend(api, &caller.partner, &found, now).await?;
                return Ok(caller);
            }
            // Of two signatures the one by a key that is still known tells more.
            Err(fault) if problem.as_ref().is_none_or(|before| before.kind.code == KEY.code) => problem = Some(fault),
            Err(_) => {}
        }
    }
    Err(problem.unwrap_or_else(|| NOT_COVERED.into()))
}

/// A partner whose file names certificates is heard over connections that show one of them.
fn bound(api: &Api, parts: &Parts, caller: &Caller) -> Result<(), Problem> {
    let partner = api.hub.agreements.partner(caller.slug());
    let shown = parts.extensions.get::<ConnectInfo<Peer>>().and_then(|peer| peer.0.certificate.as_deref());
    if partner.is_none_or(|partner| partner.is_heard_with(shown)) { Ok(()) } else { Err(CERTIFICATE.into()) }
}

/// A request that was signed for another host, a sandbox perhaps, is none for this one.
fn at_home(api: &Api, authority: &str) -> Result<(), Problem> {
    let hosts = &api.hub.config.http.hosts;
    let named = |host: &String| {
        let rest = authority.get(..host.len()).filter(|start| start.eq_ignore_ascii_case(host)).map(|_| &authority[host.len()..]);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
    };
    if hosts.is_empty() || hosts.iter().any(named) {
        return Ok(());
    }
    Err(Problem::from(MISMATCH).detail("the request was signed for another host"))
}

/// On this machine without TLS, from elsewhere with it: the guess that saves a second look.
fn likely_scheme(authority: &str) -> &'static str {
    let near = ["127.", "localhost", "[::1]"].iter().any(|host| authority.starts_with(host));
    if near { "http" } else { "https" }
}

async fn check(api: &Api, candidate: &Candidate, message: &Message<'_>, body: &[u8], now: i64) -> Result<Caller, Problem> {
    let Some((key, public)) = keys::find(&api.hub.store, &candidate.keyid).await? else { return Err(KEY.into()) };
    if let Err(error) = candidate.check(message, body, public.as_ref(), now) {
        let base = (error == signature::Error::Mismatch).then(|| candidate.base(message)).flatten();
        return Err(Problem::from(error).checked(base));
    }
    if api.hub.agreements.partner(slug(&key.partner)).is_none() {
        return Err(KEY.into());
    }
    Ok(Caller { partner: key.partner, serial: key.serial })
}

/// Notes the nonces of all signatures of the message, not only of the one that was accepted: a message that carries two could
/// else be sent again with the first taken off. They are in the store before anything happens, so that a restart does not
/// forget them.
async fn spend(api: &Api, partner: &str, found: &[Candidate], now: i64) -> Result<(), Problem> {
    // One that becomes good later would outlive its nonce.
    if found.iter().any(|candidate| candidate.created > now + WINDOW) {
        return Err(CLOCK.into());
    }
    let nonces: BTreeSet<&str> = found.iter().map(|candidate| candidate.nonce.as_str()).collect();
    let rows = Value::Array(nonces.iter().map(|nonce| json!([nonce])).collect()).to_string();
    let sql = "INSERT INTO api_nonce (partner, nonce, expires_at) SELECT $2, value ->> 0, CAST($3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT DO NOTHING";
    let fresh = api.hub.store.write(sql, &[rows.into(), partner.into(), (now * 1000 + NONCE_KEPT).into()]).await?;
    if fresh == nonces.len() as u64 { Ok(()) } else { Err(REPLAY.into()) }
}

fn rate(api: &Api, caller: &Caller) -> Result<(), Problem> {
    let checked = match (caller.seat(), api.rates.get(&caller.partner)) {
        (Some(_), _) => api.seats.check_key(&caller.partner),
        (None, Some(limiter)) => limiter.check(),
        (None, None) => return Ok(()),
    };
    checked.map_err(|not_until| {
        let wait = not_until.wait_time_from(governor::clock::DefaultClock::default().now());
        Problem::from(RATE).retry_after(wait.as_secs() + 1)
    })
}

/// A limiter for so many requests a second, with a burst of two seconds.
pub fn limiter(per_second: NonZeroU32) -> super::Limiter {
    RateLimiter::direct(Quota::per_second(per_second).allow_burst(per_second.saturating_mul(NonZeroU32::MIN.saturating_add(1))))
}

/// The same for each institution that shares a partner's agreements.
pub fn seats() -> DefaultKeyedRateLimiter<String> {
    RateLimiter::keyed(Quota::per_second(SEAT_RATE).allow_burst(SEAT_RATE.saturating_mul(NonZeroU32::MIN.saturating_add(1))))
}

/// Of the caller's `traceparent`, or a new one.
fn trace_id(headers: &HeaderMap) -> String {
    let given = headers.get(trace::HEADER).and_then(|value| value.to_str().ok()).and_then(trace::Context::parse);
    given.map_or_else(
        || {
            let mut bytes = [0_u8; 16];
            rand::rng().fill_bytes(&mut bytes);
            hex::encode(bytes)
        },
        |context| context.trace_id().to_owned(),
    )
}

/// Trace id, error body, ETag and compression.
async fn finish(response: Response, trace: &str, method: &Method, asked: &HeaderMap) -> Response {
    let response = match response.extensions().get::<Told>() {
        Some(Told(problem)) => problem.respond(trace),
        None => response,
    };
    let (mut parts, body) = response.into_parts();
    if let Ok(value) = HeaderValue::from_str(trace) {
        parts.headers.insert("trace-id", value);
    }
    parts.headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // The bill of a busy day is longer: it goes out as it is.
    if body.size_hint().lower() > LONGEST_ANSWER as u64 {
        return Response::from_parts(parts, body);
    }
    parts.headers.insert(header::VARY, HeaderValue::from_static("accept-encoding"));
    let Ok(bytes) = to_bytes(body, LONGEST_ANSWER).await else { return StatusCode::INTERNAL_SERVER_ERROR.into_response() };
    if parts.status == StatusCode::OK && *method == Method::GET {
        let content = hex::encode(&Sha256::digest(&bytes)[..16]);
        // Two encodings of one answer are two texts, each with a tag of its own; which of them the caller has is the same.
        let coding = if bytes.len() >= COMPRESSED_FROM && wants_gzip(asked) { "-gzip" } else { "" };
        if let Ok(value) = HeaderValue::from_str(&format!("\"{content}{coding}\"")) {
            parts.headers.insert(header::ETAG, value);
        }
        parts.headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("private, no-cache"));
        let known = asked.get(header::IF_NONE_MATCH).and_then(|value| value.to_str().ok());
        if known.is_some_and(|tags| tags.trim() == "*" || tags.contains(&content)) {
            parts.status = StatusCode::NOT_MODIFIED;
            parts.headers.remove(header::CONTENT_TYPE);
            parts.headers.remove(header::CONTENT_LENGTH);
            return Response::from_parts(parts, Body::empty());
        }
    }
    compress(parts, bytes, asked)
}

/// Whether `Accept-Encoding` takes gzip: by name, else by `*`, with a weight above 0 (RFC 9110, section 12.5.3).
fn wants_gzip(asked: &HeaderMap) -> bool {
    let (mut named, mut other) = (None, None);
    for value in asked.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok()) {
        for part in value.split(',') {
            let mut words = part.split(';').map(str::trim);
            let coding = words.next().unwrap_or_default().to_ascii_lowercase();
            let weight = words.find_map(|word| word.strip_prefix("q=").or_else(|| word.strip_prefix("Q=")));
            let taken = weight.is_none_or(|weight| weight.trim().parse::<f32>().is_ok_and(|weight| weight > 0.0));
            match coding.as_str() {
                "gzip" | "x-gzip" => named = Some(taken),
                "*" => other = Some(taken),
                _ => {}
            }
        }
    }
    named.or(other).unwrap_or(false)
}

fn compress(mut parts: axum::http::response::Parts, bytes: Bytes, asked: &HeaderMap) -> Response {
    if bytes.len() >= COMPRESSED_FROM && wants_gzip(asked) {
        let mut encoder = GzEncoder::new(Vec::with_capacity(bytes.len() / 4), Compression::fast());
        if encoder.write_all(&bytes).is_ok()
            && let Ok(packed) = encoder.finish()
        {
            parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            parts.headers.remove(header::CONTENT_LENGTH);
            return Response::from_parts(parts, Body::from(packed));
        }
    }
    Response::from_parts(parts, Body::from(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gzip_is_taken_by_its_weight() {
        for (text, wanted) in [
            ("gzip", true),
            ("gzip;q=0.8", true),
            ("br, gzip; q=0.001", true),
            ("*", true),
            ("gzip;q=0", false),
            ("gzip;q=0.000, *", false),
            ("br", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(text))]);
            assert_eq!(wants_gzip(&headers), wanted, "{text}");
        }
    }
}
