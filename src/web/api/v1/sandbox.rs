//! `/v1/sandbox/trigger`: makes something happen in a sandbox. Any other hub refuses it.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Api, Caller, body,
    idempotency::Asked,
    problem::{INVALID, NOT_ALLOWED, Problem},
};
use base::{clock, error::Fault};
use hub::sandbox;

/// The clock moves by no more than this in one step.
const LONGEST: std::time::Duration = std::time::Duration::from_secs(400 * 86_400);

/// One of these is given; a bank with its manner.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Trigger {
    event: Option<String>,
    outcome: Option<String>,
    forward: Option<String>,
    bank: Option<String>,
    manner: Option<String>,
}

fn wrong(pointer: &'static str) -> impl Fn(Fault) -> Problem {
    move |fault| {
        let expected = fault.expected.map(|expected| format!(": {expected}")).unwrap_or_default();
        Problem::from(INVALID).at(pointer).detail(format!("{}: {}{expected}", fault.code, fault.message))
    }
}

/// `POST /v1/sandbox/trigger`
pub async fn trigger(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Extension(request): Extension<Asked>,
    bytes: Bytes,
) -> Result<Response, Problem> {
    let Some(sandbox) = api.hub.sandbox.get() else {
        return Err(Problem::from(NOT_ALLOWED).detail("this hub is no sandbox"));
    };
    let trigger: Trigger = body(&bytes)?;
    // The same request again makes the same thing, which is then known already.
    let name = request.id("tr");
    let done: Value = match trigger {
        Trigger { event: Some(dataset), outcome: None, forward: None, bank: None, manner: None } => {
            sandbox::happen(&api.hub, &caller.partner, &dataset, &name).await.map_err(wrong("/event"))?
        }
        Trigger { event: None, outcome: Some(outcome), forward: None, bank: None, manner: None } => {
            let queries = sandbox::verify(&api.hub, &outcome, &name, &caller.partner).await.map_err(wrong("/outcome"))?;
            json!({ "request_no": name, "queries": queries })
        }
        Trigger { event: None, outcome: None, forward: Some(by), bank: None, manner: None } => {
            let by = clock::duration(&by).filter(|by| *by <= LONGEST);
            let expected = "a time like 3d or 2h, at most 400 days";
            clock::advance(by.ok_or_else(|| Problem::from(INVALID).at("/forward").detail(expected))?);
            json!({ "now": clock::rfc3339(clock::now()) })
        }
        Trigger { event: None, outcome: None, forward: None, bank: Some(bank), manner: Some(manner) } => {
            sandbox.behave(&bank, &manner).map_err(wrong("/bank"))?;
            json!({ "bank": bank, "manner": manner })
        }
        _ => return Err(Problem::from(INVALID).detail("give one of `event`, `outcome`, `forward`, or `bank` with `manner`")),
    };
    Ok((StatusCode::ACCEPTED, Json(done)).into_response())
}
