//! `/v1/disputes`: lets a partner dispute a field of a record that it received.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, RawQuery, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Api, Caller, body, format_time, page,
    problem::{INVALID, NO_COPY, NO_FIELD, NO_WORDS, NOT_FOUND, NOT_RECEIVED, Problem, UNAVAILABLE},
};
use disputes::{
    Claim, Disputant, DisputeTarget, NO_DISPUTE, RECEIPT_PENDING,
    list::{self, Dispute},
    open::{self, Opened},
};
use errors::Fault;
use model::{agreements::pseudonym::Scope, china::workday, clock, event::standard::schema_name};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewDispute {
    #[serde(default)]
    delivery_id: Option<String>,
    #[serde(default)]
    event: Option<EventRef>,
    pointer: String,
    problem: String,
    #[serde(default)]
    proposed: Option<Value>,
}

/// The CloudEvents attributes that identify the disputed event, as the partner received them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct EventRef {
    id: String,
    source: String,
    dataschema: String,
    subject: String,
}

impl From<Fault> for Problem {
    fn from(fault: Fault) -> Self {
        let kind = [NOT_RECEIVED, NO_COPY, NO_FIELD, NO_WORDS].into_iter().find(|kind| kind.code == fault.code);
        match kind {
            Some(kind) => {
                let problem = Self::from(kind);
                fault.place.pointer.into_iter().fold(problem, Self::at)
            }
            None if fault.code == NO_DISPUTE => NOT_FOUND.into(),
            None if fault.code == RECEIPT_PENDING => Self::from(UNAVAILABLE).detail(&fault.message).retry_after(2),
            None => {
                tracing::warn!(code = %fault.code, "cannot process a dispute");
                Self::from(UNAVAILABLE).retry_after(5)
            }
        }
    }
}

/// Handles `POST /v1/disputes`: opens a dispute about a delivery or an event.
pub async fn create(State(api): State<Api>, Extension(caller): Extension<Caller>, bytes: Bytes) -> Result<Response, Problem> {
    let request: NewDispute = body(&bytes)?;
    let target = match (request.delivery_id, request.event) {
        (Some(delivery), None) => DisputeTarget::Delivery(delivery),
        (None, Some(mut event)) => {
            let dataset = schema_name(&event.dataschema).split('/').next().unwrap_or_default();
            let scope = Scope::Subject { source: &event.source, dataset };
            event.subject = api.hub.agreements.source_key(&caller.partner, scope, &event.subject);
            DisputeTarget::Record {
                source: event.source,
                dataschema: schema_name(&event.dataschema).to_owned(),
                subject: event.subject,
                event: Some(event.id),
            }
        }
        _ => return Err(Problem::from(INVALID).at("/delivery_id").detail("either delivery_id or event")),
    };
    let claim = Claim { pointer: request.pointer, problem: request.problem, proposed: request.proposed };
    let hub = &api.hub;
    let (who, days) = (Disputant::Partner(caller.partner.clone()), hub.config.exchange.dispute_workdays);
    let Opened { id, created: fresh } = open::open(&hub.disputes(), &hub.agreements, &who, &target, &claim, days).await?;
    let response = detail_json(&api, &caller, &list::find(&hub.store, &id).await?).await?;
    let status = if fresh { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(response)).into_response())
}

/// Builds the detailed JSON of a dispute for its partner. Other receivers are only counted, not named.
async fn detail_json(api: &Api, caller: &Caller, dispute: &Dispute) -> Result<Value, Problem> {
    let receivers = list::receivers(&api.hub.store, &dispute.id).await?;
    let done = receivers.iter().filter(|one| matches!(one.state.as_str(), "received" | "waived")).count();
    let own = receivers.iter().find(|one| one.subscription == caller.partner);
    let mut response = summary_json(api, dispute);
    response["reason"] = json!(non_empty(&list::reason(&api.hub.disputes(), dispute)?));
    response["receivers"] = json!({ "all": receivers.len(), "done": done });
    response["yours"] = own
        .map(|own| json!({ "kind": own.kind, "state": own.state, "delivery_id": non_empty(&own.delivery_id) }))
        .unwrap_or_default();
    Ok(response)
}

/// Builds the summary JSON of a dispute for the partner that opened it.
fn summary_json(api: &Api, dispute: &Dispute) -> Value {
    let (source, dataset) = (format!("/systems/{}", dispute.system), dispute.dataset.as_str());
    let scope = Scope::Subject { source: &source, dataset };
    let subject = api.hub.agreements.delivered_key(&dispute.opened_by, dataset, scope, &dispute.subject);
    json!({
        "id": dispute.id,
        "dataset": dispute.dataset,
        "event": { "id": dispute.delivered_id(), "subject": subject },
        "pointer": dispute.pointer,
        "state": dispute.state,
        "outcome": non_empty(&dispute.outcome),
        "opened_at": format_time(dispute.opened_at),
        "due_on": dispute.due_on,
        "due_provisional": workday::is_provisional(clock::today(), &dispute.due_on),
        "overdue": dispute.is_overdue(),
        "answered_at": moment_of(dispute.answered_at),
        "closed_at": moment_of(dispute.closed_at),
    })
}

fn non_empty(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn moment_of(millis: i64) -> Option<String> {
    if millis == 0 { None } else { format_time(millis) }
}

/// Handles `GET /v1/disputes`: lists the caller's disputes.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    let page = page::page(query.as_deref())?;
    let (at, id) = page.after.unwrap_or((i64::MIN, String::new()));
    let range = (page.from.unwrap_or(i64::MIN), page.to.unwrap_or(i64::MAX));
    let limit = i64::from(page.limit) + 1;
    let found = list::of_partner(&api.hub.store, &caller.partner, (at, &id), range, limit).await?;
    let (disputes, next) = page::split_page(&found, page.limit, |last| page::cursor(last.opened_at, &last.id));
    let lines: Vec<Value> = disputes.iter().map(|dispute| summary_json(&api, dispute)).collect();
    Ok(Json(json!({ "disputes": lines, "next": next })).into_response())
}

/// Handles `GET /v1/disputes/{id}`: returns a dispute that the caller opened.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let dispute = list::find(&api.hub.store, &id).await?;
    if dispute.opened_by != caller.partner {
        return Err(NOT_FOUND.into());
    }
    Ok(Json(detail_json(&api, &caller, &dispute).await?).into_response())
}
