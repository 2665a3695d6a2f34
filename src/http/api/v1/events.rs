//! `/v1/events`: cursor-based access to the caller's mailbox. `/v1/mailbox` serves the same mailbox with bearer token
//! authentication.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{RawQuery, State},
    http::header,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Api, Caller, body, page,
    problem::{CONFLICT, ENDED, INVALID, Problem},
};
use dispatcher::mailbox::{Acknowledged, DAMAGED, MailboxEntry};
use model::{
    clock,
    event::{Attributes, Event, SubscriptionId},
};
use verification::REVOKED;

/// Handles `GET /v1/events`: returns the mailbox entries after a cursor.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let (after, limit) = page::mailbox_page(query.as_deref())?;
    let found = api.hub.mailboxes().read(&caller.partner, after, limit).await?;
    if let Some(last) = found.beyond {
        return Err(unknown_cursor("/query/after", last));
    }
    let next = found.entries.last().map_or(after, |entry| entry.cursor);
    // An empty page must not fix the partner's `dataschema` prefix.
    let attributes = if found.entries.is_empty() { Attributes::default() } else { api.hub.attributes(&caller.partner).await? };
    let events: Vec<Value> = found.entries.iter().map(|entry| entry_json(&api, &caller, &attributes, entry)).collect();
    let response = json!({ "events": events, "next": next, "more": found.more });
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(response)).into_response())
}

/// Converts a mailbox entry to JSON. The event is withheld if it is damaged, its authorisation has ended, or the agreement no
/// longer covers it.
fn entry_json(api: &Api, caller: &Caller, attributes: &Attributes, entry: &MailboxEntry) -> Value {
    if entry.body.is_empty() {
        let reason = json!({ "code": DAMAGED, "en": "the delivery is damaged", "zh": "交付内容已损坏" });
        return json!({ "cursor": entry.cursor, "event": null, "withheld": reason });
    }
    if entry.unauthorised {
        let en = "the authorisation was revoked or has expired, or the request is closed";
        let reason = json!({ "code": REVOKED, "en": en, "zh": "授权已撤销或到期，或请求已关闭" });
        return json!({ "cursor": entry.cursor, "event": null, "withheld": reason });
    }
    let subscription = SubscriptionId::from(caller.partner.as_str());
    let event = serde_json::from_str::<Event>(&entry.body).ok();
    let permitted = event.as_ref().map_or(Ok(None), |event| api.hub.agreements.permit(&subscription, event, clock::today()));
    let Some(reduced) = permitted.ok().filter(|_| !entry.is_outside_agreements(&api.hub.agreements, &caller.partner)) else {
        let en = "the agreement has expired or no longer covers this event";
        let reason = json!({ "code": ENDED.code, "en": en, "zh": "协议已到期或不再覆盖该数据" });
        return json!({ "cursor": entry.cursor, "event": null, "withheld": reason });
    };
    json!({ "cursor": entry.cursor, "event": reduced.or(event).map(|event| attributes.value(&event)) })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Ack {
    cursor: i64,
}

/// Handles `POST /v1/events/ack`: acknowledges all entries up to a cursor.
pub async fn acknowledge(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    bytes: Bytes,
) -> Result<Response, Problem> {
    let ack: Ack = body(&bytes)?;
    if ack.cursor < 0 {
        return Err(Problem::from(INVALID).at("/cursor"));
    }
    match api.hub.mailboxes().acknowledge(&caller.partner, ack.cursor).await? {
        Acknowledged::UpTo(cursor) => Ok(Json(json!({ "acknowledged": cursor })).into_response()),
        Acknowledged::Beyond(last) => Err(unknown_cursor("/cursor", last)),
    }
}

fn unknown_cursor(pointer: &str, last: i64) -> Problem {
    Problem::from(CONFLICT).at(pointer).detail(format!("this cursor was never issued, and the last one is {last}"))
}
