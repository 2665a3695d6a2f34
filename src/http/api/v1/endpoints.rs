//! `/v1/endpoints`: manages the caller's delivery endpoints. A partner may register its own webhook URL within the networks
//! that its partner file allows. The webhook egress check applies to it as to any other URL.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
    http::StatusCode,
    response::NoContent,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use rand::{TryRng, rngs::SysRng};
use secrecy::SecretString;
use serde_json::json;

use super::{
    Api, Caller, Reply, RequestBody,
    idempotency::{self, IdempotentRequest},
    keys::signed_by,
    page,
    problem::{CONFLICT, INVALID, NOT_ALLOWED, NOT_FOUND, Problem, UNAVAILABLE},
    wire,
};
use db::Store;
use dispatcher::repository::deliveries::COPY_RETENTION_MS;
use dispatcher::{
    egress::address::check_url,
    repository::deliveries::{count_copies_between, nth_copy_time},
    signing::Signer,
};
use ledger::{actor::Actor, receipt};
use model::{
    agreements::partner::{Endpoint, Partner, Signing, Transport},
    clock,
};
use redelivery::repository::{ReplayRange, has_replay_before, request_replay};
use targets::repository::{self, RegisteredEndpoint};

/// ID of the endpoint that every partner has: its mailbox, or the transport in its partner file.
const DEFAULT_ENDPOINT: &str = "default";

/// Maximum number of deliveries in one replay. The replay is extended to the end of the last delivery's second, because a
/// partner can resume only from a timestamp.
const MAX_REPLAYED: i64 = 10_000;

fn partner<'a>(api: &'a Api, caller: &Caller) -> Result<&'a Partner, Problem> {
    api.hub.agreements.partner(&caller.partner).ok_or_else(|| NOT_FOUND.into())
}

fn default_endpoint(partner: &Partner) -> wire::Endpoint {
    let (url, keys) = match &partner.transport {
        Transport::Webhook(webhook) => {
            let signer = Signer::new(webhook.signing, &webhook.secrets);
            (Some(webhook.url.clone()), signer.map(|signer| signer.public_keys()).unwrap_or_default())
        }
        _ => (None, Vec::new()),
    };
    let kind = match partner.endpoint() {
        Endpoint::None => "mailbox",
        endpoint => endpoint.as_str(),
    };
    wire::Endpoint { id: DEFAULT_ENDPOINT.to_owned(), kind: kind.to_owned(), url, state: "active".to_owned(), public_keys: keys }
}

/// Returns the state to show for a webhook that the partner registered: its stored state, or `suspended` if the hub will not
/// call it. That happens if the partner's configuration no longer allows the URL, or no longer uses a mailbox, the only
/// transport that a registered webhook can replace.
fn state<'r>(partner: &Partner, endpoint: &'r RegisteredEndpoint) -> &'r str {
    let Partner { endpoint_networks: networks, transport, .. } = partner;
    let is_called =
        matches!(transport, Transport::Mailbox(_)) && !networks.is_empty() && check_url(&endpoint.url, networks).is_ok();
    if is_called { &endpoint.state } else { "suspended" }
}

fn registered_endpoint(api: &Api, caller: &Caller, endpoint: &RegisteredEndpoint) -> Result<wire::Endpoint, Problem> {
    let secrets = [&endpoint.secret, &endpoint.next_secret].into_iter().filter(|sealed| !sealed.is_empty());
    let secrets: Vec<_> = secrets.map(|sealed| db::sealed::open(&api.hub.keys, sealed)).collect::<Result<_, _>>()?;
    let keys: Vec<_> = secrets.into_iter().filter_map(public_key).collect();
    let state = state(partner(api, caller)?, endpoint).to_owned();
    Ok(wire::Endpoint {
        id: endpoint.id.clone(),
        kind: "webhook".to_owned(),
        url: Some(endpoint.url.clone()),
        state,
        public_keys: keys,
    })
}

/// Derives from an Ed25519 signing secret the public key with which the partner verifies webhook signatures. Returns `None` if
/// the secret is malformed.
fn public_key(secret: Vec<u8>) -> Option<String> {
    let secret = String::from_utf8(secret).ok()?;
    Signer::new(Signing::Ed25519, &[SecretString::from(secret)]).ok()?.public_keys().pop()
}

/// Handles `GET /v1/endpoints`: lists the calling partner's delivery endpoints, which are the default endpoint from its
/// configuration and any webhook that it registered.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::EndpointList>, Problem> {
    page::no_parameters(query.as_deref())?;
    let rows = repository::list_endpoints(&api.hub.store, &caller.partner).await?;
    let mut endpoints = vec![default_endpoint(partner(&api, &caller)?)];
    for row in &rows {
        endpoints.push(registered_endpoint(&api, &caller, row)?);
    }
    Ok(Reply::ok(wire::EndpointList { endpoints }))
}

/// Handles `POST /v1/endpoints`: registers a webhook URL for the calling partner with a new signing key, replacing any earlier
/// URL. The partner must use a mailbox, and the URL must be in its allowed networks.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Extension(request): Extension<IdempotentRequest>,
    body: RequestBody<wire::NewEndpoint>,
) -> Result<Reply<wire::Endpoint>, Problem> {
    let new = body.parse()?;
    let Partner { endpoint_networks: networks, transport, .. } = partner(&api, &caller)?;
    if networks.is_empty() {
        return Err(Problem::from(NOT_ALLOWED).detail("your partner file allows no networks for endpoints"));
    }
    // A registered URL only replaces a mailbox. With any other transport it would never be called.
    if !matches!(transport, Transport::Mailbox(_)) {
        return Err(Problem::from(CONFLICT).detail("your endpoint is set in the partner file: ask the department to change it"));
    }
    if let Err(fault) = check_url(&new.url, networks) {
        return Err(Problem::from(INVALID).at("/url").detail(fault.message));
    }
    let id = request.id("ep");
    let sealed = api.hub.keys.seal(new_secret()?.as_bytes());
    // A partner has one registered URL at a time. The new one replaces the previous one.
    let mut tx = api.hub.store.begin().await?;
    if repository::replace_endpoint(&mut tx, &caller.partner, &id, &new.url, &sealed).await? {
        // Log only the origin, because the path and query may contain a partner's secret.
        let origin = url::Url::parse(&new.url).map(|url| url.origin().ascii_serialization()).unwrap_or_default();
        let decision = json!({ "decision": "endpoint-add", "partner": caller.partner, "endpoint": id, "origin": origin });
        Actor::new(&signed_by(&caller), &api.hub.keys).record_decision(&mut tx, "", decision).await?;
    }
    tx.commit().await?;
    Ok(Reply::new(StatusCode::CREATED, registered_endpoint(&api, &caller, &find(&api, &caller, &id).await?)?))
}

async fn find(api: &Api, caller: &Caller, id: &str) -> Result<RegisteredEndpoint, Problem> {
    repository::find_endpoint(&api.hub.store, &caller.partner, id).await?.ok_or_else(|| NOT_FOUND.into())
}

fn new_secret() -> Result<String, Problem> {
    let mut seed = [0_u8; 32];
    SysRng.try_fill_bytes(&mut seed).map_err(|_| Problem::from(UNAVAILABLE))?;
    Ok(format!("whsk_{}", STANDARD.encode(seed)))
}

/// Handles `POST /v1/endpoints/{id}/rotate`: rotates the key that signs a registered webhook's requests. The first call creates
/// a new key, and the old and new keys then both sign. The second call retires the old key.
pub async fn rotate(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
) -> Result<Reply<wire::Endpoint>, Problem> {
    if id == DEFAULT_ENDPOINT {
        return Err(Problem::from(CONFLICT)
            .detail("the keys of this endpoint are set in the partner file: ask the department to change them"));
    }
    let RegisteredEndpoint { secret, next_secret: next, .. } = find(&api, &caller, &id).await?;
    let (secret, next) =
        if next.is_empty() { (secret, api.hub.keys.seal(new_secret()?.as_bytes())) } else { (next, String::new()) };
    let mut tx = api.hub.store.begin().await?;
    let updated = repository::set_endpoint_secrets(&mut tx, &caller.partner, &id, &secret, &next).await?;
    let response = registered_endpoint(&api, &caller, &updated.ok_or_else(|| Problem::from(NOT_FOUND))?)?;
    // Commit together with the response. A re-executed retry would act as the second call and retire a key that the partner
    // still uses.
    idempotency::commit(&api, &request, tx, &json!(response).to_string()).await?;
    Ok(Reply::ok(response))
}

/// Handles `DELETE /v1/endpoints/{id}`: removes a registered webhook.
pub async fn remove(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<NoContent, Problem> {
    if id == DEFAULT_ENDPOINT {
        return Err(Problem::from(CONFLICT).detail("the default endpoint cannot be removed"));
    }
    find(&api, &caller, &id).await?;
    let mut tx = api.hub.store.begin().await?;
    if repository::remove_endpoint(&mut tx, &caller.partner, &id).await? {
        let decision = json!({ "decision": "endpoint-remove", "partner": caller.partner, "endpoint": id });
        Actor::new(&signed_by(&caller), &api.hub.keys).record_decision(&mut tx, "", decision).await?;
    }
    tx.commit().await?;
    Ok(NoContent)
}

/// Returns where to split a replay of the partner's deliveries in `from..to`: at the next whole second after the first
/// [`MAX_REPLAYED`] deliveries. This replay stops there, and the next one starts there. Returns `None` if no deliveries remain
/// after that. Times are Unix milliseconds.
async fn next_replay_start(store: &Store, partner: &str, from: i64, to: i64) -> Result<Option<i64>, db::Error> {
    let Some(last) = nth_copy_time(store, partner, from, to, MAX_REPLAYED - 1).await? else { return Ok(None) };
    let rest = (last.div_euclid(1000) + 1) * 1000;
    Ok(nth_copy_time(store, partner, rest, to, 0).await?.map(|_| rest))
}

/// Returns whether `partner` has deliveries in `from..to` (Unix milliseconds) that are too old to resend, because their stored
/// copies have expired.
async fn has_expired(store: &Store, partner: &str, from: i64, to: i64) -> Result<bool, db::Error> {
    receipt::any(store, partner, from, to.min(clock::millis() - COPY_RETENTION_MS)).await
}

/// Handles `POST /v1/endpoints/{id}/replay`: schedules the calling partner's deliveries in a time range to be sent again,
/// oldest first. If there are too many for one replay, `next_from` in the response says where to continue.
pub async fn replay(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
    body: RequestBody<wire::Range>,
) -> Result<Reply<wire::Replay>, Problem> {
    if id != DEFAULT_ENDPOINT {
        find(&api, &caller, &id).await?;
    }
    let range = body.parse()?;
    let from = page::parse_time(&range.from).ok_or_else(|| Problem::from(INVALID).at("/from"))?;
    let to = page::parse_time(&range.to).ok_or_else(|| Problem::from(INVALID).at("/to"))?;
    if to < from {
        return Err(Problem::from(INVALID).at("/to").detail("`to` is before `from`"));
    }
    let rest = next_replay_start(&api.hub.store, &caller.partner, from, to).await?;
    let (store, range) = (&api.hub.store, ReplayRange { partner: &caller.partner, from, to: rest.unwrap_or(to) });
    let replay = request.resend_id("rp", |id, before| async move { has_replay_before(store, &id, before, range).await }).await?;
    let expired = has_expired(store, &caller.partner, from, to).await?;
    request_replay(store, &replay, range).await?;
    // Count the range and not the inserted rows: an earlier attempt whose response was lost may have inserted them.
    let count = count_copies_between(store, range.partner, range.from, range.to).await?;
    let next_from = Some(rest.map(clock::rfc3339_of));
    let response = wire::Replay { id: replay, deliveries: count, expired: Some(expired), more: rest.is_some(), next_from };
    Ok(Reply::new(StatusCode::ACCEPTED, response))
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Arg;

    /// A client that had to guess the next `from` could miss deliveries.
    #[tokio::test]
    async fn long_replay_returns_the_start_of_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) SELECT value ->> 0, 'bank', '', $2, '' FROM {rows}";
        for (at, count) in [(5_200, MAX_REPLAYED), (5_900, 1), (6_000, 1)] {
            store.write(sql, &[Arg::rows((0..count).map(|one| format!("{at}-{one}"))), Arg::Int(at)]).await.unwrap();
        }
        for (from, to, rest) in [(0, 9_000, Some(6_000)), (6_000, 9_000, None), (0, 6_000, None), (0, 5_500, None)] {
            assert_eq!(next_replay_start(&store, "bank", from, to).await.unwrap(), rest, "{from} to {to}");
        }
    }

    /// An empty replay must not suggest that the partner missed nothing.
    #[tokio::test]
    async fn replay_reports_expired_deliveries() {
        let dir = tempfile::tempdir().unwrap();
        let (store, now) = (Store::scratch(dir.path()).await.unwrap(), clock::millis());
        let receipts =
            "INSERT INTO receipt (delivery_id, subscription, at, receipt) VALUES ('a', 'bank', 50, ''), ('b', 'bank', $1, '')";
        store.write(receipts, &[now.into()]).await.unwrap();
        let part = "INSERT INTO ledger_part (chain, first, last, before, hash, since, until, file, bytes) \
                    VALUES ('deliver.bank', 1, 9, '', '', 10, 20, '', 0)";
        store.write(part, &[]).await.unwrap();
        for (from, to, expired) in [(0, 15, true), (21, 50, false), (21, i64::MAX, true), (51, i64::MAX, false)] {
            assert_eq!(has_expired(&store, "bank", from, to).await.unwrap(), expired, "{from} to {to}");
        }
        assert!(!has_expired(&store, "hall", 0, i64::MAX).await.unwrap());
    }
}
