//! `/v1/sandbox/trigger`: simulates events in a sandbox. A hub that is not a sandbox rejects it.

use axum::{Extension, extract::State, http::StatusCode};

use super::{
    Api, Caller, Reply, RequestBody,
    idempotency::IdempotentRequest,
    problem::{INVALID, NOT_ALLOWED, Problem},
    to_wire, wire,
};
use errors::Fault;
use model::clock;
use runtime::sandbox;

/// Maximum time by which one request may advance the clock.
const MAX_CLOCK_STEP: std::time::Duration = std::time::Duration::from_secs(400 * 86_400);

fn invalid_at(pointer: &'static str) -> impl Fn(Fault) -> Problem {
    move |fault| {
        let expected = fault.expected.map(|expected| format!(": {expected}")).unwrap_or_default();
        Problem::from(INVALID).at(pointer).detail(format!("{}: {}{expected}", fault.code, fault.message))
    }
}

/// Handles `POST /v1/sandbox/trigger`: creates a test event or household asset verification, advances the clock, or changes a
/// simulated bank's behaviour. A hub that is not a sandbox rejects the request.
pub async fn trigger(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Extension(request): Extension<IdempotentRequest>,
    body: RequestBody<wire::Trigger>,
) -> Result<Reply<wire::Triggered>, Problem> {
    let Some(sandbox) = api.hub.sandbox.get() else {
        return Err(Problem::from(NOT_ALLOWED).detail("this hub is not a sandbox"));
    };
    let trigger = body.parse()?;
    // The ID is derived from the request, so a retry creates no duplicate.
    let name = request.id("tr");
    let response = match trigger {
        wire::Trigger { event: Some(dataset), outcome: None, forward: None, bank: None, manner: None } => {
            to_wire(&sandbox::trigger_event(&api.hub, &caller.partner, &dataset, &name).await.map_err(invalid_at("/event"))?)?
        }
        wire::Trigger { event: None, outcome: Some(outcome), forward: None, bank: None, manner: None } => {
            let queries = sandbox::verify(&api.hub, &outcome, &name, &caller.partner).await.map_err(invalid_at("/outcome"))?;
            wire::Triggered { request_no: Some(name), queries: Some(wire::count(queries)), ..wire::Triggered::default() }
        }
        wire::Trigger { event: None, outcome: None, forward: Some(by), bank: None, manner: None } => {
            let by = clock::duration(&by).filter(|by| *by <= MAX_CLOCK_STEP);
            let expected = "a duration like 3d or 2h, at most 400 days";
            clock::advance(by.ok_or_else(|| Problem::from(INVALID).at("/forward").detail(expected))?);
            wire::Triggered { now: Some(clock::rfc3339(clock::now())), ..wire::Triggered::default() }
        }
        wire::Trigger { event: None, outcome: None, forward: None, bank: Some(bank), manner: Some(manner) } => {
            sandbox.behave(&bank, &manner).map_err(invalid_at("/bank"))?;
            wire::Triggered { bank: Some(bank), manner: Some(manner), ..wire::Triggered::default() }
        }
        _ => return Err(Problem::from(INVALID).detail("give one of `event`, `outcome`, `forward`, or `bank` with `manner`")),
    };
    Ok(Reply::new(StatusCode::ACCEPTED, response))
}
