//! `/v1/meta`: lists the available datasets and operations, the caller's permissions, and all error codes.

use axum::{
    Extension, Json,
    extract::{RawQuery, State},
    response::{IntoResponse, Response},
};
use serde_json::{Value, json};

use super::{
    Api, Caller, openapi, page,
    problem::{KINDS, Problem},
};
use model::{agreements::agreement::Agreement, clock};

/// Handles `GET /v1/meta/services`: lists all datasets and operations. Each dataset says whether the caller may use it, and
/// if not, why.
pub async fn services(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    page::no_parameters(query.as_deref())?;
    let today = clock::today();
    let agreements = api.hub.agreements.partner(caller.slug()).map_or(&[][..], |partner| &partner.agreements);
    let datasets: Vec<Value> = api
        .hub
        .registry
        .iter()
        .map(|schema| {
            let matching: Vec<&Agreement> = agreements.iter().filter(|one| one.dataset == schema.dataset.as_str()).collect();
            let reason = denial_reason(&matching, today);
            json!({
                "dataset": schema.dataset,
                "schema": schema.id(),
                "name": schema.title,
                "allowed": reason.is_none(),
                "reason": reason,
                "agreements": matching.iter().map(|agreement| agreement.id.clone()).collect::<Vec<_>>(),
            })
        })
        .collect();
    Ok(Json(json!({ "partner": caller.partner, "datasets": datasets, "operations": openapi::operations() })).into_response())
}

fn denial_reason(agreements: &[&Agreement], today: time::Date) -> Option<Value> {
    let reason = if agreements.is_empty() {
        ("no agreement covers this dataset", "没有覆盖该数据集的协议")
    } else if agreements.iter().any(|agreement| agreement.is_valid(today)) {
        return None;
    } else if agreements.iter().all(|agreement| agreement.days_left(today) < 0) {
        ("the agreement has expired", "协议已到期")
    } else {
        ("the agreement is not in force yet", "协议尚未生效")
    };
    Some(json!({ "en": reason.0, "zh": reason.1 }))
}

/// Handles `GET /v1/meta/allowed`: lists the caller's agreements, with each field and how it is masked.
pub async fn allowed(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Response, Problem> {
    page::no_parameters(query.as_deref())?;
    let today = clock::today();
    let partner = api.hub.agreements.partner(caller.slug());
    let (agreements, schemas) = partner.map_or((&[][..], ""), |one| (one.agreements.as_slice(), one.schemas_url.as_str()));
    let agreements: Vec<Value> = agreements.iter().map(|agreement| agreement.status_json(today)).collect();
    Ok(Json(json!({ "partner": caller.partner, "schemas": schemas, "agreements": agreements })).into_response())
}

/// Handles `GET /v1/meta/errors`: lists all API errors. It needs no signature, so that it helps clients that cannot sign yet.
pub async fn errors(RawQuery(query): RawQuery) -> Result<Response, Problem> {
    page::no_parameters(query.as_deref())?;
    let errors: Vec<Value> = KINDS
        .iter()
        .map(|kind| {
            json!({
                "code": kind.code,
                "status": kind.status.as_u16(),
                "message": { "en": kind.en, "zh": kind.zh },
                "hint": kind.hint,
                "hint_zh": kind.hint_zh,
                "retryable": kind.retryable,
            })
        })
        .collect();
    Ok(Json(json!({ "errors": errors })).into_response())
}
