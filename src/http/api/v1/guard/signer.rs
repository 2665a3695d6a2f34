//! Authenticates a signed request by checking the signed host, the key, the signature and the single-use nonce.

use axum::http::{header, request::Parts};

use super::super::{
    Api, Caller, keys,
    problem::{CLOCK, KEY, NOT_COVERED, Problem},
    slug,
};
use crypto::signature::{
    self,
    base::Message,
    verify::{Candidate, MAX_CLOCK_SKEW, MAX_SIGNATURES, candidates},
};
use model::clock;

/// How long a nonce is stored, in milliseconds. It is twice the full signature window, so a signature always expires before
/// its nonce does.
const NONCE_TTL_MS: i64 = 4 * MAX_CLOCK_SKEW * 1000;

pub(super) async fn authenticate(api: &Api, parts: &Parts, body: &[u8]) -> Result<Caller, Problem> {
    let host = parts.headers.get(header::HOST).and_then(|value| value.to_str().ok());
    let authority = parts.uri.authority().map(|authority| authority.as_str()).or(host).unwrap_or_default();
    super::host::check(&api.hub.config.http, authority, &parts.extensions)?;
    let message = Message {
        method: parts.method.as_str(),
        scheme: likely_scheme(authority),
        authority,
        path: parts.uri.path(),
        query: parts.uri.query(),
        headers: &parts.headers,
        status: None,
    };
    let now = clock::system_now().unix_timestamp();
    let mut problem: Option<Problem> = None;
    let found = candidates(&parts.headers)?;
    for candidate in found.iter().take(MAX_SIGNATURES) {
        match check(api, candidate, &message, body, now).await {
            Ok(caller) => {
                consume_nonces(api, &caller.partner, &found, now).await?;
                return Ok(caller);
            }
            // If several signatures fail, prefer the error of one made with a known key.
            Err(fault) if problem.as_ref().is_none_or(|previous| previous.kind.code == KEY.code) => problem = Some(fault),
            Err(_) => {}
        }
    }
    Err(problem.unwrap_or_else(|| NOT_COVERED.into()))
}

/// Guesses the URL scheme that the client's request signature covers, from the request's host `authority`: `http` for loopback
/// hosts, otherwise `https`. A right guess saves verifying the signature again with the other scheme.
fn likely_scheme(authority: &str) -> &'static str {
    let is_loopback = ["127.", "localhost", "[::1]"].iter().any(|host| authority.starts_with(host));
    if is_loopback { "http" } else { "https" }
}

async fn check(api: &Api, candidate: &Candidate, message: &Message<'_>, body: &[u8], now: i64) -> Result<Caller, Problem> {
    let Some((key, public)) = keys::find(&api.hub.store, &candidate.keyid).await? else { return Err(KEY.into()) };
    if let Err(error) = candidate.check(message, body, public.as_ref(), now) {
        let base = (error == signature::Error::Mismatch).then(|| candidate.base(message)).flatten();
        return Err(Problem::from(error).with_signature_base(base));
    }
    if api.hub.agreements.partner(slug(&key.partner)).is_none() {
        return Err(KEY.into());
    }
    Ok(Caller { partner: key.partner, serial: key.serial })
}

/// Stores the nonces of all signatures on the request in the database, before the handler runs, so that they survive a restart.
/// Fails if a nonce was used before or a signature is future-dated.
///
/// If only the accepted signature's nonce were stored, a request with two signatures could be replayed with the first removed.
async fn consume_nonces(api: &Api, partner: &str, found: &[Candidate], now: i64) -> Result<(), Problem> {
    // A future-dated signature could still be valid after its nonce has expired.
    if found.iter().any(|candidate| candidate.created > now + MAX_CLOCK_SKEW) {
        return Err(CLOCK.into());
    }
    let nonces: Vec<&str> = found.iter().map(|candidate| candidate.nonce.as_str()).collect();
    api.nonces.consume(partner, nonces, now * 1000 + NONCE_TTL_MS).await
}
