//! `Idempotency-Key`: the same request again gets the answer it got, another one is refused, one under way waits.
//! An answer about persons is given again only while its caller may hear it.

use axum::{
    body::{Body, Bytes, to_bytes},
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use sha2::{Digest, Sha256};

use super::{
    Api, Caller, aid,
    problem::{BROKEN, IN_FLIGHT, OTHER_REQUEST, Problem, Told},
    questions,
};
use base::{clock, domain::keyed_hash::KeyedHash, envelope::id, telemetry::log::blank_numbers};
use store::{Arg, Store, Tx};

/// A request that was begun and not ended for so long belonged to a process that died: it is done anew. What it did is safe,
/// for everything that a handler writes has an id derived from the request, or is committed with its answer ([`commit`]).
const ABANDONED: i64 = 60_000;
/// The same for a settlement, for which a patient waits. It has a key of its own, and may run twice at once.
const ABANDONED_AT_THE_WINDOW: i64 = 3_000;

/// Longest answer that is kept.
const LONGEST: usize = 16 << 20;

/// The first answer that is kept stays.
const KEEP: &str = "UPDATE api_answer SET state = 'done', status = $3, body = $4 \
                    WHERE partner = $1 AND idempotency_key = $2 AND state = 'open'";

/// A request by its partner, key and content.
#[derive(Clone)]
pub struct Asked {
    partner: String,
    key: String,
    request: String,
    /// Milliseconds after which a repeat does not wait for it any more.
    patience: i64,
}

impl Asked {
    pub fn new(partner: &str, key: &str, target: &str, body: &[u8]) -> Self {
        let mut hash = Sha256::new();
        hash.update((target.len() as u64).to_be_bytes());
        hash.update(target);
        hash.update(body);
        let patience = if target.starts_with("/v1/aid/settlements") { ABANDONED_AT_THE_WINDOW } else { ABANDONED };
        Self { partner: partner.to_owned(), key: key.to_owned(), request: hex::encode(hash.finalize()), patience }
    }

    /// The same request again makes the same thing. The key alone would not do: it is free again long before the thing is gone.
    pub fn id(&self, prefix: &str) -> String {
        self.id_by(prefix, &self.request)
    }

    /// The same for an order to send again, which outlasts its answer: when that is forgotten, the same request is a new order.
    /// `earlier` finds the rows `r` of `partner_resend` that the id `$1` has made; its parameters are `more`, from `$3` on.
    pub async fn resend_id(&self, store: &Store, prefix: &str, earlier: &str, more: &[Arg]) -> Result<String, store::Error> {
        let (sql, before) = (format!("{earlier} AND r.at < $2 LIMIT 1"), clock::millis() - clock::DAY_MS);
        let mut id = self.id(prefix);
        while !store.read(&sql, &[&[id.as_str().into(), before.into()], more].concat()).await?.is_empty() {
            id = self.id_by(prefix, &id);
        }
        Ok(id)
    }

    /// The same for a request that names a person, who must not be found by trying against the id.
    pub fn keyed_id(&self, api: &Api, prefix: &str) -> String {
        self.id_by(prefix, &self.stored_request(api))
    }

    fn id_by(&self, prefix: &str, request: &str) -> String {
        format!("{prefix}_{}", id::unlike_numbers(&id::digest([prefix, &self.partner, &self.key, request])[..12]))
    }

    /// The content as the store has it. Keyed: a body may be little more than an identity number.
    fn stored_request(&self, api: &Api) -> String {
        KeyedHash::new(&api.hub.keys.derive("api-request")).hex(&self.request)
    }

    /// The key as the store has it: a partner may make its keys of identity numbers.
    fn stored_key(&self, api: &Api) -> String {
        if blank_numbers(&self.key) == self.key { self.key.clone() } else { KeyedHash::new(&api.hub.keys.hmac).hex(&self.key) }
    }

    /// The arguments of [`KEEP`].
    fn answered(&self, api: &Api, status: StatusCode, body: &[u8]) -> [Arg; 4] {
        let (status, body) = (i64::from(status.as_u16()), api.hub.keys.seal(body));
        [self.partner.as_str().into(), self.stored_key(api).into(), status.into(), body.into()]
    }
}

/// The answer that a request got.
pub struct Kept {
    status: StatusCode,
    body: Vec<u8>,
}

impl Kept {
    /// Since it was given an authorisation may have been revoked, an agreement ended or narrowed, a record withdrawn, a
    /// settlement reversed, a visit cancelled. Then the repeat is refused. It never reaches a handler, which would count and prove it twice.
    pub async fn check(&self, api: &Api, caller: &Caller, path: &str, bytes: &[u8]) -> Result<(), Problem> {
        if !self.status.is_success() {
            return Ok(());
        }
        if path.starts_with("/v1/queries/") {
            return questions::may_repeat(api, caller, bytes, &self.body).await;
        }
        if path.starts_with("/v1/aid/") {
            aid::may_repeat(api, caller, bytes)?;
        }
        if path.starts_with("/v1/aid/visits") {
            return aid::still_so(api, caller, bytes, &self.body).await;
        }
        if path == "/v1/aid/settlements" { aid::still_settled(api, &self.body).await } else { Ok(()) }
    }
}

impl IntoResponse for Kept {
    fn into_response(self) -> Response {
        let kind = if self.status.is_client_error() { "application/problem+json" } else { "application/json" };
        let mut stored =
            (self.status, [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-store")], self.body).into_response();
        stored.headers_mut().insert("idempotent-replay", HeaderValue::from_static("true"));
        stored
    }
}

/// The stored answer, if the request was answered; `None` if it is to be worked on now.
pub async fn begin(api: &Api, asked: &Asked) -> Result<Option<Kept>, Problem> {
    let now = clock::millis();
    let mut tx = api.hub.store.begin().await?;
    let key = asked.stored_key(api);
    if key != asked.key {
        // An earlier version kept it as it came, and its answer holds.
        let sql = "UPDATE api_answer SET idempotency_key = $2 WHERE partner = $1 AND idempotency_key = $3 \
                   AND NOT EXISTS (SELECT 1 FROM api_answer WHERE partner = $1 AND idempotency_key = $2)";
        tx.execute(sql, &[asked.partner.as_str().into(), key.as_str().into(), asked.key.as_str().into()]).await?;
    }
    // An earlier version kept the hash without a key.
    let (request, former) = (asked.stored_request(api), asked.request.as_str());
    let args = [
        asked.partner.as_str().into(),
        key.as_str().into(),
        request.as_str().into(),
        now.into(),
        (now - asked.patience).into(),
        former.into(),
    ];
    // Takes the key if it is free, or if the same request was left lying.
    let sql = "INSERT INTO api_answer (partner, idempotency_key, request, state, status, body, at) VALUES ($1, $2, $3, 'open', 0, '', $4) \
               ON CONFLICT (partner, idempotency_key) DO UPDATE SET at = excluded.at \
               WHERE api_answer.state = 'open' AND api_answer.at < $5 AND api_answer.request IN (excluded.request, $6)";
    let taken = tx.execute(sql, &args).await? == 1;
    let sql = "SELECT request, state, status, body FROM api_answer WHERE partner = $1 AND idempotency_key = $2";
    let rows = tx.read(sql, &args[..2]).await?;
    tx.commit().await?;
    if taken {
        return Ok(None);
    }
    let Some(row) = rows.first() else { return Err(IN_FLIGHT.into()) };
    if row.text(0) != request && row.text(0) != former {
        return Err(OTHER_REQUEST.into());
    }
    if row.text(1) == "open" {
        return Err(IN_FLIGHT.into());
    }
    let body = store::sealed::open(&api.hub.keys, row.str(3))?;
    let status = u16::try_from(row.int(2)).ok().and_then(|status| StatusCode::from_u16(status).ok()).unwrap_or(StatusCode::OK);
    Ok(Some(Kept { status, body }))
}

/// Commits work that must not be done twice together with its answer, a 200: either a repeat finds that, or nothing was done.
pub(super) async fn commit(api: &Api, asked: &Asked, mut tx: Tx, body: &str) -> Result<(), Problem> {
    if tx.execute(KEEP, &asked.answered(api, StatusCode::OK, body.as_bytes())).await? == 0 {
        return Err(IN_FLIGHT.into());
    }
    Ok(tx.commit().await?)
}

/// Keeps the answer. A failure that may pass is not kept: the next try may do better.
pub async fn end(api: &Api, asked: &Asked, response: Response, trace: &str) -> Response {
    let (parts, body) = response.into_parts();
    let Ok(bytes) = to_bytes(body, LONGEST).await else { return Problem::from(BROKEN).into_response() };
    // An error is kept with the trace id that the caller is given now.
    let bytes = parts.extensions.get::<Told>().map_or(bytes, |told| Bytes::from(told.0.body(trace).to_string()));
    // Also the limit of a day: who asks again when it was told to must not hear the refusal of yesterday.
    let passes = parts.headers.contains_key(header::RETRY_AFTER);
    let kept = if parts.status.is_server_error() || passes {
        let sql = "DELETE FROM api_answer WHERE partner = $1 AND idempotency_key = $2 AND state = 'open'";
        api.hub.store.write(sql, &[asked.partner.as_str().into(), asked.stored_key(api).into()]).await
    } else {
        api.hub.store.write(KEEP, &asked.answered(api, parts.status, &bytes)).await
    };
    match kept {
        Ok(_) => Response::from_parts(parts, Body::from(bytes)),
        // The work is done; that the answer is not kept makes a repeat do it again, with the same ids.
        Err(error) => {
            tracing::warn!(code = %error.fault().code, "an answer could not be kept for its Idempotency-Key");
            Response::from_parts(parts, Body::from(bytes))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first answer to a question about a person said so, and its repeat did not.
    #[test]
    fn nobody_is_to_store_an_answer_that_is_given_again() {
        let again = Kept { status: StatusCode::OK, body: Vec::new() }.into_response();
        assert_eq!(again.headers()[header::CACHE_CONTROL], "no-store");
    }
}
