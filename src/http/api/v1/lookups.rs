//! `/v1/queries/{dataset}`: on-demand lookup of one person or case. The response contains only the data that the caller's
//! agreement covers.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    http::header,
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{
    Api, Caller, body,
    idempotency::IdempotentRequest,
    problem::{ASKED_OFTEN, CONFLICT, NOT_ALLOWED, NOT_ASKABLE, Problem, QUESTION, UNAVAILABLE},
};
use errors::Fault;
use lookup::{INVALID_REQUEST, LookupError, LookupRequest, LookupResponse, MAX_RECORDS, NO_AGREEMENT, TOO_MANY};
use model::clock;

/// Handles `POST /v1/queries/{dataset}`: runs a lookup.
pub async fn ask(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(dataset): Path<String>,
    Extension(request): Extension<IdempotentRequest>,
    bytes: Bytes,
) -> Result<Response, Problem> {
    let lookup: LookupRequest = body(&bytes)?;
    let persons = api.persons.as_ref().ok_or_else(|| Problem::from(UNAVAILABLE))?;
    let id = request.keyed_id(&api, "qu");
    let answer =
        lookup::LookupService::new(&api.hub).answer(persons, caller.slug(), &dataset, &id, &lookup).await.map_err(to_problem)?;
    let records = records(&api, &caller, &answer).await?;
    let body = json!({ "question": id, "dataset": dataset, "agreement": answer.agreement, "purpose": answer.purpose,
        "as_of": clock::rfc3339(clock::now()), "records": records, "next": answer.next });
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// Checks that the caller may still see every record in the `stored` response. Records added since then do not matter.
pub(super) async fn may_repeat(api: &Api, caller: &Caller, bytes: &[u8], stored: &[u8]) -> Result<(), Problem> {
    let (lookup, stored): (LookupRequest, Value) = (body(bytes)?, body(stored)?);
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
        TOO_MANY => Problem::from(ASKED_OFTEN).retry_after(until_tomorrow()),
        _ => at(NOT_ALLOWED.into(), &fault).detail(format!("{}: {}", fault.code, fault.message)),
    }
}

/// Returns the number of seconds until midnight.
pub(super) fn until_tomorrow() -> u64 {
    let now = clock::now();
    let elapsed = u64::from(now.hour()) * 3600 + u64::from(now.minute()) * 60 + u64::from(now.second());
    86_400 - elapsed
}
