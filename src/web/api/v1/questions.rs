//! `/v1/queries/{dataset}`: the caller asks about one person or one case, and hears what its agreement covers.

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
    idempotency::Asked,
    problem::{ASKED_OFTEN, NOT_ALLOWED, NOT_ASKABLE, Problem, QUESTION, UNAVAILABLE},
};
use base::{clock, error::Fault};
use hub::question::{Answer, NO_AGREEMENT, Question, Refusal, TOO_MANY, UNUSABLE};

/// `POST /v1/queries/{dataset}`
pub async fn ask(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(dataset): Path<String>,
    Extension(request): Extension<Asked>,
    bytes: Bytes,
) -> Result<Response, Problem> {
    let asked: Question = body(&bytes)?;
    let persons = api.persons.as_ref().ok_or_else(|| Problem::from(UNAVAILABLE))?;
    let id = request.id("qu");
    let answer = api.hub.answer(persons, caller.slug(), &dataset, &id, &asked).await.map_err(refused)?;
    let records = records(&api, &caller, &answer);
    let body = json!({ "question": id, "dataset": dataset, "agreement": answer.agreement, "purpose": answer.purpose,
        "as_of": clock::rfc3339(clock::now()), "records": records, "next": answer.next });
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// Whether the caller would be shown the records of an earlier answer now, under the same agreement.
pub(super) async fn still_holds(api: &Api, caller: &Caller, dataset: &str, request: &Asked, bytes: &[u8], kept: &[u8]) -> bool {
    let (Ok(asked), Ok(kept), Some(persons)) = (body::<Question>(bytes), body::<Value>(kept), &api.persons) else { return false };
    let id = request.id("qu");
    let Ok(now) = api.hub.would_answer(persons, caller.slug(), dataset, &id, &asked).await else { return false };
    kept["agreement"] == now.agreement.as_str() && kept["records"] == records(api, caller, &now)
}

fn records(api: &Api, caller: &Caller, answer: &Answer) -> Value {
    let attributes = api.hub.agreements.attributes(caller.slug());
    answer.records.iter().map(|event| attributes.value(event)).collect()
}

fn refused(refusal: Refusal) -> Problem {
    let fault = match refusal {
        Refusal::Asked(fault) => fault,
        Refusal::Store(error) => return error.into(),
    };
    let at = |problem: Problem, fault: &Fault| match &fault.place.pointer {
        Some(pointer) => problem.at(pointer.as_str()),
        None => problem,
    };
    match fault.code {
        UNUSABLE => at(QUESTION.into(), &fault).detail(fault.expected.unwrap_or(fault.message)),
        NO_AGREEMENT => NOT_ASKABLE.into(),
        TOO_MANY => Problem::from(ASKED_OFTEN).retry_after(until_tomorrow()),
        _ => at(NOT_ALLOWED.into(), &fault).detail(format!("{}: {}", fault.code, fault.message)),
    }
}

/// Seconds of this day that are left.
fn until_tomorrow() -> u64 {
    let now = clock::now();
    let gone = u64::from(now.hour()) * 3600 + u64::from(now.minute()) * 60 + u64::from(now.second());
    86_400 - gone
}
