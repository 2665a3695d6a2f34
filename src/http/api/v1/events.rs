//! `/v1/events`: cursor-based access to the caller's mailbox. `/v1/mailbox` serves the same mailbox with bearer token
//! authentication.

use axum::{
    Extension,
    extract::{RawQuery, State},
    http::header,
};

use super::{
    Api, Caller, Reply, RequestBody, page,
    problem::{CONFLICT, ENDED, INVALID, Problem},
    wire,
};
use dispatcher::mailbox::{Acknowledged, DAMAGED, MailboxEntry};
use errors::Code;
use model::{
    clock,
    event::{Attributes, Event, SubscriptionId},
};
use verification::REVOKED;

/// Handles `GET /v1/events`: returns one page of the events in the calling partner's mailbox (its pull queue) after the cursor
/// `after`. Reading does not acknowledge them.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::EventPage>, Problem> {
    let (after, limit) = page::mailbox_page(query.as_deref())?;
    let found = api.hub.mailboxes().read(&caller.partner, after, limit).await?;
    if let Some(last) = found.beyond {
        return Err(unknown_cursor("/query/after", last));
    }
    let next = found.entries.last().map_or(after, |entry| entry.cursor);
    // An empty page must not fix the partner's `dataschema` prefix.
    let attributes = if found.entries.is_empty() { Attributes::default() } else { api.hub.attributes(&caller.partner).await? };
    let events = found.entries.iter().map(|entry| to_body(&api, &caller, &attributes, entry)).collect();
    Ok(Reply::ok(wire::EventPage { events, next, more: found.more }).header(header::CACHE_CONTROL, "no-store"))
}

/// Converts a mailbox entry into its API form, reduced to what the partner's agreement permits today. An error code replaces
/// the event if it is damaged, the household's authorisation has ended, or the agreement no longer covers it.
fn to_body(api: &Api, caller: &Caller, attributes: &Attributes, entry: &MailboxEntry) -> wire::MailboxEntry {
    let withheld = |code: Code, en: &str, zh: &str| wire::MailboxEntry {
        cursor: entry.cursor,
        event: None,
        withheld: Some(wire::Withheld { code: code.to_string(), en: en.to_owned(), zh: zh.to_owned() }),
    };
    if entry.body.is_empty() {
        return withheld(DAMAGED, "the delivery is damaged", "推送内容已损坏");
    }
    if entry.unauthorised {
        let en = "the authorisation was revoked or has expired, or the request is closed";
        return withheld(REVOKED, en, "授权已撤销或到期，或请求已关闭");
    }
    let subscription = SubscriptionId::from(caller.partner.as_str());
    let event = serde_json::from_str::<Event>(&entry.body).ok();
    let permitted = event.as_ref().map_or(Ok(None), |event| api.hub.agreements.permit(&subscription, event, clock::today()));
    let Some(reduced) = permitted.ok().filter(|_| !entry.is_outside_agreements(&api.hub.agreements, &caller.partner)) else {
        let en = "the agreement has expired or no longer covers this event";
        return withheld(ENDED.code, en, "协议已到期或不再覆盖该数据");
    };
    let event = reduced.or(event).map(|event| attributes.value(&event).into());
    wire::MailboxEntry { cursor: entry.cursor, event, withheld: None }
}

/// Handles `POST /v1/events/ack`: acknowledges all entries of the calling partner's mailbox up to a cursor. Responds with a
/// conflict if that cursor was never issued.
pub async fn acknowledge(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::Acknowledgement>,
) -> Result<Reply<wire::Acknowledged>, Problem> {
    let ack = body.parse()?;
    if ack.cursor < 0 {
        return Err(Problem::from(INVALID).at("/cursor"));
    }
    match api.hub.mailboxes().acknowledge(&caller.partner, ack.cursor).await? {
        Acknowledged::UpTo(cursor) => Ok(Reply::ok(wire::Acknowledged { acknowledged: cursor })),
        Acknowledged::Beyond(last) => Err(unknown_cursor("/cursor", last)),
    }
}

fn unknown_cursor(pointer: &str, last: i64) -> Problem {
    Problem::from(CONFLICT).at(pointer).detail(format!("this cursor was never issued, and the last one is {last}"))
}
