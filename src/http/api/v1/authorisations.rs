//! `/v1/authorisations`: consent forms signed by households, submitted by partners that may request asset verifications.

use axum::{
    Extension,
    extract::{Path, State},
    http::StatusCode,
    response::NoContent,
};

use super::{
    Api, Caller, Reply, RequestBody,
    problem::{INVALID, NOT_FOUND, Problem},
    requests::may_verify,
    wire,
};
use verification::authorisation::{self, Authorisation, Member};

/// Handles `POST /v1/authorisations`: stores a household's signed consent to the verification of its assets. The request is
/// idempotent.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::Authorisation>,
) -> Result<Reply<wire::AuthorisationTaken>, Problem> {
    may_verify(&api, &caller)?;
    let submitted = to_authorisation(body.parse()?);
    if let Err(fault) = authorisation::submit(&api.hub.books(), &submitted, &caller.partner).await? {
        let pointer = fault.place.pointer.unwrap_or_default();
        return Err(Problem::from(INVALID).at(pointer).detail(fault.expected.unwrap_or(fault.message)));
    }
    let response = wire::AuthorisationTaken { no: submitted.no, valid_to: submitted.valid_to, state: "STORED".to_owned() };
    Ok(Reply::new(StatusCode::CREATED, response))
}

fn to_authorisation(request: wire::Authorisation) -> Authorisation {
    let wire::Authorisation { no, division, signed_at, valid_to, scope, image_sha256, members } = request;
    let member = |signer| {
        let wire::Signer { name, id_type, id_number, birth_date, signed, guardian } = signer;
        Member { name, id_type, id_number, birth_date, signed, guardian }
    };
    Authorisation { no, division, signed_at, valid_to, scope, image_sha256, members: members.into_iter().map(member).collect() }
}

/// Handles `DELETE /v1/authorisations/{no}`: revokes a household's consent to asset verification. Queries to banks and other
/// data providers that have not been sent yet will not be sent.
pub async fn revoke(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(no): Path<String>,
) -> Result<NoContent, Problem> {
    may_verify(&api, &caller)?;
    let reason = format!("by {}", caller.partner);
    if authorisation::revoke(&api.hub.books(), &no, &caller.partner, &reason).await? {
        Ok(NoContent)
    } else {
        Err(NOT_FOUND.into())
    }
}
