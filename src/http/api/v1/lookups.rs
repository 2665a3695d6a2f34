//! `/v1/queries/{dataset}`: on-demand lookup of one person or case. The response contains only the data that the caller's
//! agreement covers.

use axum::{
    Extension,
    extract::{Path, State},
    http::header,
};
use serde_json::Value;

use super::{
    Api, Caller, Reply, RequestBody, body,
    idempotency::IdempotentRequest,
    problem::{ASKED_OFTEN, CONFLICT, NOT_ALLOWED, NOT_ASKABLE, Problem, QUESTION, UNAVAILABLE},
    wire,
};
use errors::Fault;
use lookup::{INVALID_REQUEST, LookupError, LookupRequest, LookupResponse, MAX_RECORDS, NO_AGREEMENT, PersonIdentity, TOO_MANY};
use model::clock;

/// Handles `POST /v1/queries/{dataset}`: looks up the records of one person or case in `dataset`, and returns the data that the
/// calling partner's agreement covers.
pub async fn ask(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(dataset): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
    body: RequestBody<wire::Question>,
) -> Result<Reply<wire::QuestionAnswer>, Problem> {
    let lookup = to_lookup(body.parse()?);
    let persons = api.persons.as_ref().ok_or_else(|| Problem::from(UNAVAILABLE))?;
    let id = request.keyed_id(&api, "qu");
    let answer =
        lookup::LookupService::new(&api.hub).answer(persons, caller.slug(), &dataset, &id, &lookup).await.map_err(to_problem)?;
    let records = records(&api, &caller, &answer).await?.into_iter().map(wire::Prebuilt::from).collect();
    let LookupResponse { agreement, purpose, next, .. } = answer;
    let response =
        wire::QuestionAnswer { question: id, dataset, agreement, purpose, as_of: clock::rfc3339(clock::now()), records, next };
    Ok(Reply::ok(response).header(header::CACHE_CONTROL, "no-store"))
}

fn to_lookup(request: wire::Question) -> LookupRequest {
    let wire::Question { operator, reason, person, number, agreement, authorisation, limit, after } = request;
    let person = person.map(|wire::PersonIdentity { name, id_number }| PersonIdentity { name, id_number });
    LookupRequest { operator, reason, person, number, agreement, authorisation, limit, after }
}

/// Runs the lookup in the request body `bytes` again, and fails unless the caller may still see every record in the `stored`
/// idempotent response. Records added since then do not matter.
pub(super) async fn may_repeat(api: &Api, caller: &Caller, bytes: &[u8], stored: &[u8]) -> Result<(), Problem> {
    let (lookup, stored): (LookupRequest, Value) = (to_lookup(body(bytes)?), body(stored)?);
    // Use the maximum limit, because new records may have pushed earlier ones to the next page.
    let lookup = LookupRequest { limit: Some(MAX_RECORDS), ..lookup };
    let persons = api.persons.as_ref().ok_or_else(|| Problem::from(UNAVAILABLE))?;
    let (dataset, id) = (stored["dataset"].as_str().unwrap_or_default(), stored["question"].as_str().unwrap_or_default());
    let answer = Box::pin(lookup::LookupService::new(&api.hub).preview_answer(persons, caller.slug(), dataset, id, &lookup))
        .await
        .map_err(to_problem)?;
    let visible = records(api, caller, &answer).await?;
    if stored["records"].as_array().is_some_and(|stored_records| stored_records.iter().all(|record| visible.contains(record))) {
        return Ok(());
    }
    Err(Problem::from(CONFLICT).detail("the stored response to this lookup is no longer valid: retry with a new Idempotency-Key"))
}

async fn records(api: &Api, caller: &Caller, answer: &LookupResponse) -> Result<Vec<Value>, Problem> {
    if answer.records.is_empty() {
        return Ok(Vec::new());
    }
    let attributes = api.hub.attributes(caller.slug()).await?;
    Ok(answer.records.iter().map(|event| attributes.value(event)).collect())
}

fn to_problem(lookup_error: LookupError) -> Problem {
    let fault = match lookup_error {
        LookupError::Rejected(fault) => fault,
        LookupError::Store(error) => return error.into(),
    };
    let at = |problem: Problem, fault: &Fault| match &fault.place.pointer {
        Some(pointer) => problem.at(pointer.as_str()),
        None => problem,
    };
    match fault.code {
        INVALID_REQUEST => at(QUESTION.into(), &fault).detail(fault.expected.unwrap_or(fault.message)),
        NO_AGREEMENT => NOT_ASKABLE.into(),
        TOO_MANY => Problem::from(ASKED_OFTEN).retry_tomorrow(),
        _ => at(NOT_ALLOWED.into(), &fault).detail(format!("{}: {}", fault.code, fault.message)),
    }
}
