//! `/v1/queries/open`: lists the verification queries that a provider has not answered yet. This module also resends such a
//! query.

use axum::{
    Extension,
    extract::{RawQuery, State},
};

use super::{
    Api, Caller, Reply, page,
    problem::{NOT_ALLOWED, PARAMETER, Problem, UNAVAILABLE},
    to_wire, wire,
};
use model::event::{Delivery, DeliveryId};
use verification::{
    outstanding::{self, QueryTransport, ResendOutcome},
    providers::ProviderConfig,
};

/// Maximum number of queries in a mailbox. It equals the limit for their first delivery.
const CAPACITY: u32 = 1_000_000;

/// Handles `GET /v1/queries/open`: lists the asset verification queries that the calling data provider, such as a bank, has not
/// answered yet, earliest deadline first.
pub async fn open(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::OpenQueryList>, Problem> {
    let page = page::page(query.as_deref())?;
    if page.from.or(page.to).is_some() {
        return Err(Problem::from(PARAMETER).at("/query").detail("unknown parameter; known: after and limit"));
    }
    let books = api.hub.books();
    let source = books.providers.of_partner(&caller.partner).ok_or_else(|| Problem::from(NOT_ALLOWED).detail(NOT_A_PROVIDER))?;
    let (at, number) = page.after.unwrap_or((0, String::new()));
    let found = outstanding::list(&books, source.code(), (at, &number), i64::from(page.limit) + 1).await?;
    let (shown, next) = page::split_page(&found, page.limit, |last| page::cursor(last.due_at, &last.number));
    let queries = shown.iter().map(|query| to_wire(&query.json)).collect::<Result<_, _>>()?;
    Ok(Reply::ok(wire::OpenQueryList { queries, next }))
}

pub(super) const NOT_A_PROVIDER: &str = "only data providers can answer queries";

/// Resends the unanswered asset verification query `id` to the calling data provider, such as a bank. Returns false if the
/// caller has no such query. `resend` is the ID of the resend request, which gives a mailbox copy its new delivery ID.
pub(super) async fn resend_query(api: &Api, caller: &Caller, id: &str, resend: &str) -> Result<bool, Problem> {
    let books = api.hub.books();
    let Some(source) = books.providers.of_partner(&caller.partner) else { return Ok(false) };
    let outcome = outstanding::resend(&books, &api.hub.agreements, source.code(), id, query_transport(api, source)).await?;
    let event = match outcome {
        ResendOutcome::None => return Ok(false),
        ResendOutcome::Sent => return Ok(true),
        ResendOutcome::Paused => return Err(Problem::from(UNAVAILABLE).detail("queries to you are paused")),
        ResendOutcome::Event(event) => *event,
    };
    // A mailbox stores each delivery ID only once, so the copy needs a new one. The event is unchanged.
    let name = event.deliveryid.as_ref().map_or_else(|| id.to_owned(), ToString::to_string);
    let delivery = Delivery::new(DeliveryId::new(format!("{name}~{resend}")), event);
    let placed = api.hub.mailboxes().append(&caller.partner, &[delivery], CAPACITY).await?;
    if placed.is_some() {
        Ok(true)
    } else {
        Err(Problem::from(UNAVAILABLE).detail("your mailbox is full: fetch some events first"))
    }
}

fn query_transport(api: &Api, source: &ProviderConfig) -> QueryTransport {
    let endpoint = api.hub.agreements.partner(&source.partner).and_then(|partner| partner.query.as_ref());
    match endpoint {
        None => QueryTransport::Mailbox,
        Some(endpoint) if endpoint.url.starts_with("file:") || endpoint.url.starts_with("sftp:") => QueryTransport::Files,
        Some(_) => QueryTransport::Called,
    }
}
