//! `/v1/queries/open`: what the caller owes an answer to; and a query that it wants again.

use axum::{
    Extension, Json,
    extract::{RawQuery, State},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{
    Api, Caller, page,
    problem::{NOT_ALLOWED, PARAMETER, Problem, UNAVAILABLE},
};
use affairs::exchange::{
    owed::{self, Again, Way},
    roll::Source,
};
use base::envelope::{Delivery, DeliveryId};

/// Queries that may wait in a mailbox, as where they are laid into it first.
const CAPACITY: u32 = 1_000_000;

/// `GET /v1/queries/open`
pub async fn open(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let page = page::page(query.as_deref())?;
    if page.from.or(page.to).is_some() {
        return Err(Problem::from(PARAMETER).at("/query").detail("unknown parameter; known: after and limit"));
    }
    let books = api.hub.books();
    let source = books.roll.of_partner(&caller.partner).ok_or_else(|| Problem::from(NOT_ALLOWED).detail(NO_PROVIDER))?;
    let (at, number) = page.after.unwrap_or((0, String::new()));
    let found = owed::list(&books, source.code(), (at, &number), i64::from(page.limit) + 1).await?;
    let (shown, next) = page::cut(&found, page.limit, |last| page::cursor(last.due_at, &last.number));
    let queries: Vec<&Value> = shown.iter().map(|one| &one.shown).collect();
    Ok(Json(json!({ "queries": queries, "next": next })).into_response())
}

pub(super) const NO_PROVIDER: &str = "only providers of queries answer them";

/// Asks the caller again; false if it owes no answer of this id. `resend` names the second copy.
pub(super) async fn again(api: &Api, caller: &Caller, id: &str, resend: &str) -> Result<bool, Problem> {
    let books = api.hub.books();
    let Some(source) = books.roll.of_partner(&caller.partner) else { return Ok(false) };
    let again = owed::again(&books, &api.hub.agreements, source.code(), id, way(api, source)).await?;
    let event = match again {
        Again::None => return Ok(false),
        Again::Sent => return Ok(true),
        Again::Paused => return Err(Problem::from(UNAVAILABLE).detail("queries to you are paused")),
        Again::Event(event) => *event,
    };
    // A mailbox gives a delivery one place only; the event inside is the same.
    let name = event.deliveryid.as_ref().map_or_else(|| id.to_owned(), ToString::to_string);
    let delivery = Delivery::new(DeliveryId::new(format!("{name}~{resend}")), event);
    let placed = api.hub.mailboxes().append(&caller.partner, &[delivery], CAPACITY).await?;
    if placed.is_some() { Ok(true) } else { Err(Problem::from(UNAVAILABLE).detail("your mailbox is full: fetch some first")) }
}

fn way(api: &Api, source: &Source) -> Way {
    let endpoint = api.hub.agreements.partner(&source.partner).and_then(|partner| partner.query.as_ref());
    match endpoint {
        None => Way::Mailbox,
        Some(endpoint) if endpoint.url.starts_with("file:") || endpoint.url.starts_with("sftp:") => Way::Files,
        Some(_) => Way::Called,
    }
}
