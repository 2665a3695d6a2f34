//! The HTTP API from which partners pull their deliveries.
//!
//! `GET /v1/mailbox/{partner}/events?after=<cursor>&limit=<n>` returns the deliveries after a cursor, and can be repeated.
//! `POST /v1/mailbox/{partner}/ack` with `{"cursor": n}` confirms that the partner has stored everything up to `n`. Both
//! require the partner's bearer token. Errors are `application/problem+json` (RFC 9457) with a code.

use std::{sync::Arc, time::Duration};

use axum::{
    Extension, Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Path, RawQuery, State, rejection::BytesRejection},
    http::{HeaderMap, StatusCode, header},
    middleware::map_response,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use serde::Deserialize;
use serde_json::{Value, json};
use tower_http::timeout::TimeoutLayer;

use super::{Acknowledged, CURSOR_NOT_ISSUED, Mailboxes, problem::Problem};
use errors::{Code, Fault};
use model::{
    agreements::{AGREEMENT_ENDED, Agreements},
    clock,
    event::{Attributes, Event, SubscriptionId},
};

pub use super::{problem::BAD_REQUEST, tokens::Tokens};

/// The bearer token is missing or wrong, or the partner has no mailbox. All three cases get the same response.
pub const UNAUTHORIZED: Code = Code::new(6041);

/// The default (`DEFAULT_PAGE_SIZE`) and maximum (`MAX_PAGE_SIZE`) page size.
const DEFAULT_PAGE_SIZE: u32 = 100;
const MAX_PAGE_SIZE: u32 = 500;

/// A request extension with the fingerprint of the caller's client certificate.
#[derive(Clone)]
pub struct Certificate(pub String);

struct Api {
    mailboxes: Mailboxes,
    agreements: Arc<Agreements>,
    tokens: Tokens,
}

/// Builds the mailbox routes, to be merged into the partner API.
pub fn routes(mailboxes: Mailboxes, tokens: Tokens, agreements: Arc<Agreements>) -> Router {
    Router::new()
        .route("/v1/mailbox/{partner}/events", get(events))
        .route("/v1/mailbox/{partner}/ack", post(acknowledge))
        .layer(DefaultBodyLimit::max(1024))
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, Duration::from_secs(60)))
        .route_layer(map_response(with_reason))
        .with_state(Arc::new(Api { mailboxes, agreements, tokens }))
}

/// Replaces the timeout layer's empty 503 response with a problem details response.
async fn with_reason(response: Response) -> Response {
    if response.status() == StatusCode::SERVICE_UNAVAILABLE && !response.headers().contains_key(header::CONTENT_TYPE) {
        return Problem::unavailable(Fault::new(db::UNREACHABLE, "the request timed out")).into_response();
    }
    response
}

async fn events(
    State(api): State<Arc<Api>>,
    Path(partner): Path<String>,
    RawQuery(query): RawQuery,
    certificate: Option<Extension<Certificate>>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    authorize(&api, &partner, &headers, certificate.as_deref())?;
    let (after, limit) = page(query.as_deref().unwrap_or_default())?;
    let page = api.mailboxes.read(&partner, after, limit).await.map_err(|error| Problem::unavailable(error.fault()))?;
    if let Some(last) = page.beyond {
        return Err(cursor_not_issued(last));
    }
    let next = page.entries.last().map_or(after, |entry| entry.cursor);
    // An empty page must not fix the partner's `dataschema` prefix.
    let attributes = if page.entries.is_empty() {
        Attributes::default()
    } else {
        let found = control::dataschema::attributes(&api.mailboxes.store, &api.agreements, &partner).await;
        found.map_err(|error| Problem::unavailable(error.fault()))?
    };
    let mut events = Vec::with_capacity(page.entries.len());
    let (mut withheld, mut damaged) = (Vec::new(), Vec::new());
    for entry in page.entries {
        if entry.body.is_empty() || entry.unauthorised || entry.is_outside_agreements(&api.agreements, &partner) {
            withheld.push(entry.cursor);
            damaged.extend(entry.body.is_empty().then_some(entry.cursor));
            continue;
        }
        let event = serde_json::from_str::<Event>(&entry.body).map_err(|_| Problem::damaged())?;
        // Withhold a delivery whose agreement expired while it was in the mailbox.
        let Ok(reduced) = api.agreements.permit(&SubscriptionId::from(partner.as_str()), &event, clock::today()) else {
            withheld.push(entry.cursor);
            continue;
        };
        let event = attributes.value(&reduced.unwrap_or(event));
        events.push(EntryBody { cursor: entry.cursor, event });
    }
    let body = Events { events, withheld, damaged, next, more: page.more };
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

#[derive(serde::Serialize)]
struct Events {
    events: Vec<EntryBody>,
    /// The cursors of withheld deliveries. Acknowledging them discards those deliveries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    withheld: Vec<i64>,
    /// The withheld deliveries that are damaged. The others are not covered by a valid agreement or authorisation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    damaged: Vec<i64>,
    /// The cursor to pass as `after` in the next request, and to acknowledge this page.
    next: i64,
    more: bool,
}

#[derive(serde::Serialize)]
struct EntryBody {
    cursor: i64,
    event: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Ack {
    cursor: i64,
}

async fn acknowledge(
    State(api): State<Arc<Api>>,
    Path(partner): Path<String>,
    certificate: Option<Extension<Certificate>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Problem> {
    authorize(&api, &partner, &headers, certificate.as_deref())?;
    let body = body.map_err(|rejection| Problem { status: rejection.status(), ..unreadable() })?;
    let without_bom = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body);
    let ack: Ack = serde_json::from_slice(without_bom).map_err(|_| unreadable())?;
    match api.mailboxes.acknowledge(&partner, ack.cursor).await {
        Ok(Acknowledged::UpTo(cursor)) => Ok(Json(json!({ "acknowledged": cursor })).into_response()),
        Ok(Acknowledged::Beyond(last)) => Err(cursor_not_issued(last)),
        Err(error) => Err(Problem::unavailable(error.fault())),
    }
}

fn cursor_not_issued(last: i64) -> Problem {
    let fault = Fault::new(CURSOR_NOT_ISSUED, "this cursor was never issued").expected(format!("at most {last}"));
    Problem { status: StatusCode::CONFLICT, fault }
}

fn unreadable() -> Problem {
    Problem::bad_request("cannot parse the request body", "a JSON object like {\"cursor\": 42}")
}

fn authorize(api: &Api, partner: &str, headers: &HeaderMap, certificate: Option<&Certificate>) -> Result<(), Problem> {
    let unauthorized = |message: &'static str, expected: &'static str| {
        Err(Problem { status: StatusCode::UNAUTHORIZED, fault: Fault::new(UNAUTHORIZED, message).expected(expected) })
    };
    if !api.tokens.admit(partner, headers) {
        return unauthorized("the bearer token is not valid for this mailbox", "`authorization: Bearer <token>` of this partner");
    }
    let Some(partner) = api.agreements.partner(partner) else { return Ok(()) };
    if !partner.accepts_certificate(certificate.map(|certificate| certificate.0.as_str())) {
        return unauthorized(
            "the connection presents none of the agreed client certificates",
            "TLS with an agreed client certificate",
        );
    }
    // Reject the request. Otherwise the partner would acknowledge an empty page and lose deliveries that a renewed agreement
    // would show.
    if !partner.is_in_force(clock::today()) {
        let fault = Fault::new(AGREEMENT_ENDED, "no agreement is in force")
            .hint("ask the department to renew it: the deliveries are kept until then");
        return Err(Problem { status: StatusCode::FORBIDDEN, fault });
    }
    Ok(())
}

/// Parses a URL query string into the `after` cursor (default 0) and the page size `limit`, which is capped at `MAX_PAGE_SIZE`.
/// Other parameters are rejected, so that typos are noticed.
fn page(query: &str) -> Result<(i64, u32), Problem> {
    let (mut after, mut limit) = (0, DEFAULT_PAGE_SIZE);
    for (name, value) in url::form_urlencoded::parse(query.as_bytes()) {
        let number = value.parse::<i64>().ok().filter(|number| *number >= 0);
        match (name.as_ref(), number) {
            ("after", Some(number)) => after = number,
            ("limit", Some(number @ 1..)) => limit = u32::try_from(number).unwrap_or(MAX_PAGE_SIZE).min(MAX_PAGE_SIZE),
            ("after", None) => return Err(Problem::bad_request("invalid `after`", "a cursor: a whole number from 0")),
            ("limit", _) => return Err(Problem::bad_request("invalid `limit`", "a whole number from 1 to 500")),
            _ => return Err(Problem::bad_request("unknown parameter", "`after` and `limit`")),
        }
    }
    Ok((after, limit))
}
