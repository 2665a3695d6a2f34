//! `/v1/disputes`: lets a partner dispute a field of a record that it received.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
    http::StatusCode,
};

use super::{
    Api, Caller, Reply, RequestBody, format_time, page,
    problem::{INVALID, NO_COPY, NO_FIELD, NO_WORDS, NOT_FOUND, NOT_RECEIVED, Problem, UNAVAILABLE},
    wire,
};
use disputes::{
    Claim, Disputant, DisputeTarget, NO_DISPUTE, RECEIPT_PENDING,
    list::{self, Dispute},
    open::{self, Opened},
};
use errors::Fault;
use model::{agreements::pseudonym::Scope, china::workday, clock, event::standard::schema_name};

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

/// Handles `POST /v1/disputes`: opens a dispute, a partner's claim that a field of a record it received is wrong. The request
/// identifies the record by either a delivery ID or an event.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::NewDispute>,
) -> Result<Reply<wire::Dispute>, Problem> {
    let request = body.parse()?;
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
    let response = detail(&api, &caller, &list::find(&hub.store, &id).await?).await?;
    let status = if fresh { StatusCode::CREATED } else { StatusCode::OK };
    Ok(Reply::new(status, response))
}

/// Builds the detailed view of a dispute for the partner that opened it, with the reason and the delivery state of the
/// correction. Other partners that received the disputed record are only counted, not named.
async fn detail(api: &Api, caller: &Caller, dispute: &Dispute) -> Result<wire::Dispute, Problem> {
    let receivers = list::receivers(&api.hub.store, &dispute.id).await?;
    let done = receivers.iter().filter(|one| matches!(one.state.as_str(), "received" | "waived")).count();
    let own = receivers.iter().find(|one| one.subscription == caller.partner);
    let yours = own.map(|own| wire::OwnCorrection {
        kind: own.kind.clone(),
        state: own.state.clone(),
        delivery_id: non_empty(&own.delivery_id),
    });
    Ok(wire::Dispute {
        reason: Some(non_empty(&list::reason(&api.hub.disputes(), dispute)?)),
        receivers: Some(wire::Receivers { all: wire::count(receivers.len()), done: wire::count(done) }),
        yours: Some(yours),
        ..summary(api, dispute)
    })
}

/// Builds the API summary of a dispute for the partner that opened it. The disputed record is identified by the event ID and
/// key as they were delivered to that partner.
fn summary(api: &Api, dispute: &Dispute) -> wire::Dispute {
    let (source, dataset) = (format!("/systems/{}", dispute.system), dispute.dataset.as_str());
    let scope = Scope::Subject { source: &source, dataset };
    let subject = api.hub.agreements.delivered_key(&dispute.opened_by, dataset, scope, &dispute.subject);
    wire::Dispute {
        id: dispute.id.clone(),
        dataset: dispute.dataset.clone(),
        event: wire::DisputeEvent { id: dispute.delivered_id().into(), subject },
        pointer: dispute.pointer.clone(),
        state: dispute.state.clone(),
        outcome: non_empty(&dispute.outcome),
        opened_at: format_time(dispute.opened_at),
        due_on: dispute.due_on.clone(),
        due_provisional: workday::is_provisional(clock::today(), &dispute.due_on),
        overdue: dispute.is_overdue(),
        answered_at: moment_of(dispute.answered_at),
        closed_at: moment_of(dispute.closed_at),
        reason: None,
        receivers: None,
        yours: None,
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn moment_of(millis: i64) -> Option<String> {
    if millis == 0 { None } else { format_time(millis) }
}

/// Handles `GET /v1/disputes`: returns one page of the disputes that the calling partner opened about records it received.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::DisputeList>, Problem> {
    let page = page::page(query.as_deref())?;
    let (at, id) = page.after.unwrap_or((i64::MIN, String::new()));
    let range = page.from.unwrap_or(i64::MIN)..page.to.unwrap_or(i64::MAX);
    let limit = i64::from(page.limit) + 1;
    let found = list::of_partner(&api.hub.store, &caller.partner, (at, &id), range, limit).await?;
    let (disputes, next) = page::split_page(&found, page.limit, |last| page::cursor(last.opened_at, &last.id));
    Ok(Reply::ok(wire::DisputeList { disputes: disputes.iter().map(|dispute| summary(&api, dispute)).collect(), next }))
}

/// Handles `GET /v1/disputes/{id}`: returns a dispute that the caller opened.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<wire::Dispute>, Problem> {
    let dispute = list::find(&api.hub.store, &id).await?;
    if dispute.opened_by != caller.partner {
        return Err(NOT_FOUND.into());
    }
    Ok(Reply::ok(detail(&api, &caller, &dispute).await?))
}
