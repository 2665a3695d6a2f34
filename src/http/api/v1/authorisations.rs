//! `/v1/authorisations`: consent forms signed by households, submitted by partners that may request asset verifications.

use axum::{
    Extension, Json,
    body::Bytes,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::json;

use super::{
    Api, Caller, body,
    problem::{INVALID, NOT_FOUND, Problem},
    requests::may_verify,
};
use verification::authorisation::{self, Authorisation};

/// Handles `POST /v1/authorisations`: stores a signed authorisation. The request is idempotent.
pub async fn create(State(api): State<Api>, Extension(caller): Extension<Caller>, bytes: Bytes) -> Result<Response, Problem> {
    may_verify(&api, &caller)?;
    let submitted: Authorisation = body(&bytes)?;
    if let Err(fault) = authorisation::submit(&api.hub.books(), &submitted, &caller.partner).await? {
        let pointer = fault.place.pointer.unwrap_or_default();
        return Err(Problem::from(INVALID).at(pointer).detail(fault.expected.unwrap_or(fault.message)));
    }
    Ok((StatusCode::CREATED, Json(json!({ "no": submitted.no, "valid_to": submitted.valid_to, "state": "STORED" })))
        .into_response())
}

/// Handles `DELETE /v1/authorisations/{no}`: revokes a household's authorisation. Queries that have not been sent yet will
/// not be sent.
pub async fn revoke(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(no): Path<String>,
) -> Result<Response, Problem> {
    may_verify(&api, &caller)?;
    let reason = format!("by {}", caller.partner);
    if authorisation::revoke(&api.hub.books(), &no, &caller.partner, &reason).await? {
        Ok(StatusCode::NO_CONTENT.into_response())
    } else {
        Err(NOT_FOUND.into())
    }
}
