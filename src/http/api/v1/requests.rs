//! `/v1/requests`: household asset verifications requested by permitted partners. `/v1/answers`: a provider's answer to a
//! query that it fetched.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
    http::StatusCode,
};

use super::{
    Api, Caller, Reply, RequestBody, format_time, page,
    problem::{CONFLICT, INVALID, NOT_ALLOWED, NOT_FOUND, Problem, UNAVAILABLE},
    queries::NOT_A_PROVIDER,
    strict, to_wire, wire,
};
use crate::repository::NewestFirst;
use errors::Fault;
use verification::{
    OTHER_REQUEST, Subject, UNREADABLE,
    answer::{self, AnswerOutcome},
    appeal::{self, AppealInput, NO_APPEAL},
    report,
    repository::requests::{PartnerRequest, PartnerRequestPage, list_of_partner},
    request::{self, Request, RequestOutcome},
};

/// Checks that the caller's partner file grants the `verification` permission.
pub(super) fn may_verify(api: &Api, caller: &Caller) -> Result<(), Problem> {
    let may = api.hub.agreements.partner(&caller.partner).is_some_and(|partner| partner.may("verification"));
    if may { Ok(()) } else { Err(Problem::from(NOT_ALLOWED).detail("your partner file does not allow verification requests")) }
}

/// Handles `POST /v1/requests`: starts the verification of a household's assets, which queries banks and other data providers.
/// Repeating a request returns the state `KNOWN`.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::VerificationRequest>,
) -> Result<Reply<wire::RequestTaken>, Problem> {
    may_verify(&api, &caller)?;
    let request = to_request(body.parse()?);
    let accepted = |request_no, state: &str, queries| {
        Reply::new(StatusCode::ACCEPTED, wire::RequestTaken { request_no, state: state.to_owned(), queries })
    };
    match request::begin(&api.hub.books(), &request, &caller.partner).await {
        Ok(RequestOutcome::Open { request_no, queries }) => Ok(accepted(request_no, "OPEN", Some(wire::count(queries)))),
        Ok(RequestOutcome::Duplicate { request_no }) => Ok(accepted(request_no, "KNOWN", None)),
        Ok(RequestOutcome::Refused { fault, .. }) if fault.code == OTHER_REQUEST => {
            Err(Problem::from(CONFLICT).at("/request_no").detail(fault.message))
        }
        Ok(RequestOutcome::Refused { fault, .. }) => {
            Err(Problem::from(NOT_ALLOWED).detail(format!("{}: {}", fault.code, fault.message)))
        }
        Err(fault) => Err(to_problem(fault)),
    }
}

fn to_request(request: wire::VerificationRequest) -> Request {
    let subject = |wire::Person { name, id_type, id_number }| Subject { name, id_type, id_number };
    Request {
        request_no: request.request_no,
        authorisation: request.authorisation,
        purpose: request.purpose,
        division: request.division,
        operator: request.operator,
        as_of: request.as_of,
        kinds: request.kinds,
        household: request.household,
        members: request.members.into_iter().map(subject).collect(),
        declared: request.declared,
        standard_month: request.standard_month,
        providers: request.providers,
    }
}

fn to_problem(fault: Fault) -> Problem {
    if fault.code == UNREADABLE {
        let pointer = fault.place.pointer.unwrap_or_default();
        Problem::from(INVALID).at(pointer).detail(fault.expected.unwrap_or(fault.message))
    } else {
        Problem::from(UNAVAILABLE)
    }
}

/// Handles `GET /v1/requests`: lists the calling partner's household asset verification requests, newest first. Reports are not
/// pushed, so the partner polls with `reported_from` to find new reports, however old the request is.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::RequestList>, Problem> {
    let (page, reported_from) = page::page_and(query.as_deref(), "reported_from")?;
    let parse = |text: String| page::parse_query_time(&text).ok_or_else(|| page::invalid_parameter("reported_from"));
    let reported_since = reported_from.map(parse).transpose()?;
    let NewestFirst { after_at, after_id: after_number, from, limit } = page.newest_first();
    let query = PartnerRequestPage { partner: &caller.partner, after_at, after_number, from, limit, reported_since };
    let rows = list_of_partner(&api.hub.store, &query).await?;
    let (rows, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.at, &last.request_no));
    let line = |request: &PartnerRequest| wire::RequestLine {
        request_no: request.request_no.clone(),
        state: wire::RequestState(request.state.clone()),
        report_version: request.report_version,
        asked_at: format_time(request.at),
    };
    Ok(Reply::ok(wire::RequestList { requests: rows.iter().map(line).collect(), next }))
}

/// Handles `GET /v1/requests/{id}`: returns the status of one of the calling partner's household asset verification requests,
/// with its newest report or the report `version` asked for.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::RequestStatus>, Problem> {
    let version = page::version(query.as_deref())?;
    let books = api.hub.books();
    let mut status = report::status(&books, &id).await?.ok_or_else(|| Problem::from(NOT_FOUND))?;
    if status["asked_by"] != caller.partner.as_str() {
        return Err(NOT_FOUND.into());
    }
    // Reading a report needs the same permission as requesting it, except in a sandbox, where any partner can trigger
    // verifications.
    if api.hub.sandbox.get().is_none() {
        may_verify(&api, &caller)?;
    }
    let report = report::report_for_status(&books, &status, version).await?;
    status["report"] = report.unwrap_or_default();
    Ok(Reply::ok(to_wire(&status)?))
}

/// Handles `POST /v1/requests/{id}/appeals`: files an appeal that asks for one data provider to be queried again in a household
/// asset verification. The civil affairs department decides on the appeal.
pub async fn appeal(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: RequestBody<wire::Appeal>,
) -> Result<Reply<wire::AppealTaken>, Problem> {
    may_verify(&api, &caller)?;
    let input = body.parse()?;
    let books = api.hub.books();
    let is_own = report::status(&books, &id).await?.is_some_and(|status| status["asked_by"] == caller.partner.as_str());
    if !is_own {
        return Err(NOT_FOUND.into());
    }
    match appeal::file_appeal(&books, &id, &input.provider, AppealInput { by: &input.operator, reason: &input.reason }).await {
        Ok(appeal) => Ok(Reply::new(StatusCode::ACCEPTED, wire::AppealTaken { appeal, state: "OPEN".to_owned() })),
        Err(fault) if fault.code == NO_APPEAL => {
            Err(Problem::from(CONFLICT).detail(format!("{}: {}", fault.code, fault.message)))
        }
        Err(_) => Err(UNAVAILABLE.into()),
    }
}

/// Handles `POST /v1/answers`: accepts the answer of a data provider, such as a bank, to an asset verification query. The
/// response says whether the answer is new, a correction or a duplicate.
pub async fn answer(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::Answer>,
) -> Result<Reply<wire::AnswerTaken>, Problem> {
    let books = api.hub.books();
    let source = books.providers.of_partner(&caller.partner).ok_or_else(|| Problem::from(NOT_ALLOWED).detail(NOT_A_PROVIDER))?;
    let value = strict(body.bytes())?;
    let state = match answer::accept_answer(&books, source.code(), &value).await? {
        AnswerOutcome::New { .. } => "ANSWERED",
        AnswerOutcome::Corrected { .. } => "CORRECTED",
        AnswerOutcome::Duplicate => "KNOWN",
        AnswerOutcome::Refused(fault) => {
            let expected = fault.expected.map(|expected| format!("; expected {expected}")).unwrap_or_default();
            let detail = format!("{}: {}{expected}", fault.code, fault.message);
            return Err(Problem::from(INVALID).at(fault.place.pointer.unwrap_or_default()).detail(detail));
        }
    };
    Ok(Reply::ok(wire::AnswerTaken { query_no: value["query_no"].clone().into(), state: state.to_owned() }))
}
