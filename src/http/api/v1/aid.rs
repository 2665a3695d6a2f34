//! `/v1/aid`: one-stop settlement of medical assistance, for hospitals and pharmacies. The business logic is in
//! [`settlement::institution_api`]. This module resolves the calling institution and chooses the HTTP status.

use std::collections::BTreeMap;

use axum::{
    Extension, Router,
    extract::{Path, RawQuery, State},
    http::StatusCode,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};

use super::{
    Api, Caller, Reply, RequestBody, page,
    problem::{AID_ASKED_OFTEN, BODY, CONFLICT, INVALID, KINDS, NOT_ALLOWED, Problem, UNAVAILABLE},
    strict, wire,
};
use server::methods::{get, post};
use settlement::{
    institution_api::{self, InstitutionCall},
    processing::Error,
};

/// Returns the settlement routes. They must be mounted behind the authentication middleware.
pub fn routes() -> Router<Api> {
    Router::new()
        .route("/v1/aid/eligibility", post(check_eligibility))
        .route("/v1/aid/visits", post(register_visit))
        .route("/v1/aid/visits/{id}/cancel", post(cancel_visit))
        .route("/v1/aid/presettlements", post(presettle))
        .route("/v1/aid/settlements", post(settle))
        .route("/v1/aid/settlements/{id}", get(show_settlement))
        .route("/v1/aid/settlements/{id}/reverse", post(reverse_settlement))
        .route("/v1/aid/settlements/{id}/lines", post(upload_lines))
        .route("/v1/aid/days/{date}", get(show_day).merge(post(check_day)))
        .route("/v1/aid/disputes", post(dispute_difference))
        .route("/v1/aid/statements", get(list_statements))
        .route("/v1/aid/statements/{id}/confirm", post(confirm_statement))
        .route("/v1/aid/till", get(show_till_list).merge(post(take_till_sales)))
}

type PathParams = Option<Path<BTreeMap<String, String>>>;

/// Defines handlers for calls that take a body. The settlement crate validates the fields, because REST and SOAP share its
/// rules and error codes.
macro_rules! post_handlers {
    ($($name:ident: $call:ident($request:ident) -> $response:ident;)*) => {$(
        pub(super) async fn $name(
            State(api): State<Api>,
            Extension(caller): Extension<Caller>,
            names: PathParams,
            body: RequestBody<wire::$request>,
        ) -> Result<Reply<wire::$response>, Problem> {
            handle(&api, &caller, InstitutionCall::$call, names, parse_body(body.bytes())).await
        }
    )*};
}

/// Defines handlers for calls that take query parameters.
macro_rules! get_handlers {
    ($($name:ident: $call:ident -> $response:ident;)*) => {$(
        pub(super) async fn $name(
            State(api): State<Api>,
            Extension(caller): Extension<Caller>,
            names: PathParams,
            RawQuery(query): RawQuery,
        ) -> Result<Reply<wire::$response>, Problem> {
            let call = InstitutionCall::$call;
            handle(&api, &caller, call, names, parameters(call, query.as_deref())).await
        }
    )*};
}

post_handlers! {
    check_eligibility: CheckEligibility(EligibilityQuestion) -> Eligibility;
    register_visit: Register(Admission) -> Visit;
    cancel_visit: Cancel(OwnInstitution) -> CancelledVisit;
    presettle: PreSettle(VisitBill) -> Quote;
    settle: Settle(VisitBill) -> Settlement;
    reverse_settlement: Reverse(Reversal) -> Settlement;
    upload_lines: UploadLines(ExpenseLines) -> LinesTaken;
    check_day: CheckDay(OwnDay) -> DayReport;
    dispute_difference: Dispute(DifferenceClaim) -> Difference;
    confirm_statement: Confirm(OwnInstitution) -> Statement;
    take_till_sales: TillSales(TillSales) -> TillAnswer;
}

get_handlers! {
    show_settlement: Query -> Settlement;
    show_day: DayFile -> Day;
    list_statements: Statements -> StatementList;
    show_till_list: TillList -> TillList;
}

async fn handle<T: Serialize + DeserializeOwned>(
    api: &Api,
    caller: &Caller,
    call: InstitutionCall,
    names: PathParams,
    fields: Result<Map<String, Value>, Problem>,
) -> Result<Reply<T>, Problem> {
    may_settle(api, caller.slug())?;
    let mut fields = fields?;
    for (name, value) in names.map(|Path(names)| names).unwrap_or_default() {
        fields.insert(field(call, &name).to_owned(), Value::String(value));
    }
    let site = resolve_institution(api, caller, &mut fields)?;
    let answer = api.settlement.call(&site, call, &fields).await.map_err(|error| match error {
        // The cursor is the only input that this listing can reject.
        Error::Refused(_) if call == InstitutionCall::Statements => page::invalid_parameter("after"),
        error => to_problem(error),
    })?;
    // Return 201 only if this request created something, not for a repeat or a read.
    let created = matches!(call, InstitutionCall::Register | InstitutionCall::Settle | InstitutionCall::Reverse)
        && answer["repeated"] == false;
    Ok(Reply::from_service(if created { StatusCode::CREATED } else { StatusCode::OK }, answer))
}

/// Checks that the caller may still settle for the institution named in the request body `bytes`. Called before the response
/// stored for a repeated `Idempotency-Key` is replayed.
pub(super) fn may_repeat(api: &Api, caller: &Caller, bytes: &[u8]) -> Result<(), Problem> {
    may_settle(api, caller.slug())?;
    match resolve_institution(api, caller, &mut parse_body(bytes)?) {
        Err(problem) if problem.kind.code == NOT_ALLOWED.code => Err(problem),
        // This includes requests that would now have to name the institution: a booked settlement must not appear rejected as
        // malformed.
        _ => Ok(()),
    }
}

/// Checks that the settlement in the `stored` response has not been reversed. A client that derives its `Idempotency-Key` from
/// the visit sends the same key after a reversal. Replaying the old response would make it book money that it will not receive.
pub(super) async fn check_not_reversed(api: &Api, stored: &[u8]) -> Result<(), Problem> {
    let stored: Value = serde_json::from_slice(stored).unwrap_or_default();
    let Some(key) = stored["idem_key"].as_str() else { return Ok(()) };
    Box::pin(api.settlement.settlements.ensure_not_reversed(key)).await.map_err(to_problem)
}

/// Fails with a conflict if the hospital visit in the request body `bytes` is no longer in the state that the `stored`
/// idempotent response reports. A visit can be cancelled and registered again with the same request body.
pub(super) async fn check_visit_unchanged(api: &Api, caller: &Caller, bytes: &[u8], stored: &[u8]) -> Result<(), Problem> {
    let stored: Value = serde_json::from_slice(stored).unwrap_or_default();
    let mut fields = parse_body(bytes)?;
    let Ok(site) = resolve_institution(api, caller, &mut fields) else { return Ok(()) };
    if Box::pin(api.settlement.is_response_current(&site, &fields, &stored)).await.map_err(to_problem)? {
        return Ok(());
    }
    Err(Problem::from(CONFLICT).detail("the visit has since been cancelled or registered: retry with a new Idempotency-Key"))
}

/// Returns the settlement API field that the URL path parameter `name` fills. `id` becomes `visit_no` for `Cancel`,
/// `clearing_no` for `Confirm`, and `settle_no` for other calls. Other names are unchanged.
fn field(call: InstitutionCall, name: &str) -> &str {
    match (name, call) {
        ("id", InstitutionCall::Cancel) => "visit_no",
        ("id", InstitutionCall::Confirm) => "clearing_no",
        ("id", _) => "settle_no",
        _ => name,
    }
}

/// Checks that the partner has the `settlement` permission.
pub(crate) fn may_settle(api: &Api, slug: &str) -> Result<(), Problem> {
    let may = api.hub.agreements.partner(slug).is_some_and(|partner| partner.may("settlement"));
    if may { Ok(()) } else { Err(Problem::from(NOT_ALLOWED).detail("your partner file does not allow settlement")) }
}

/// Determines which hospital or pharmacy a request acts for, and removes the `institution` field from `fields`. A request
/// signed with an institution's key acts only for that institution. One signed with a partner's key may act for any institution
/// under `codes` in the partner file, and must set `institution` if there are several.
fn resolve_institution(api: &Api, caller: &Caller, fields: &mut Map<String, Value>) -> Result<institution_api::Caller, Problem> {
    let codes = api.hub.agreements.partner(caller.slug()).map_or(&[][..], |partner| &partner.codes);
    let allowed: Vec<&str> = match caller.institution_code() {
        Some(code) => vec![code],
        // Dataset codes have a `system:` prefix, which is removed here.
        None => codes.iter().map(|code| code.rsplit(':').next().unwrap_or(code)).collect(),
    };
    let requested = fields.remove("institution");
    let found = match (requested.as_ref().map(|requested| requested.as_str().unwrap_or_default()), allowed.as_slice()) {
        (Some(requested), allowed) => allowed.iter().find(|code| **code == requested).copied(),
        (None, [one]) => Some(*one),
        (None, []) => None,
        (None, _) => {
            return Err(Problem::from(INVALID)
                .at("/institution")
                .detail("specify which of your institutions the request is for"));
        }
    };
    let institution =
        found.ok_or_else(|| Problem::from(NOT_ALLOWED).at("/institution").detail("the institution does not belong to you"))?;
    Ok(settlement_caller(api, institution.to_owned(), caller.slug().to_owned()))
}

/// Builds the caller identity that the settlement API needs for a hospital or pharmacy, including the partner's limit on
/// persons looked up per day.
pub(crate) fn settlement_caller(api: &Api, institution: String, partner: String) -> institution_api::Caller {
    let persons_per_day = api.hub.agreements.partner(&partner).map(model::agreements::partner::Partner::daily_person_limit);
    institution_api::Caller { institution, partner, persons_per_day }
}

/// Parses a request body as a JSON object, rejecting duplicate keys and numbers that would lose digits. An empty or `null` body
/// gives an empty object. The fields `institution` and `till` are dropped if they are null.
fn parse_body(bytes: &[u8]) -> Result<Map<String, Value>, Problem> {
    if bytes.is_empty() {
        return Ok(Map::new());
    }
    match strict(bytes)? {
        Value::Object(mut fields) => {
            // Clients serialize every field they know, so treat null here as absent.
            fields.retain(|name, value| !matches!(name.as_str(), "institution" | "till") || !value.is_null());
            Ok(fields)
        }
        // Generated Java clients send `null` for an omitted body.
        Value::Null => Ok(Map::new()),
        _ => Err(Problem::from(BODY).detail("the body is not a JSON object")),
    }
}

/// Parses the query string into the fields of a settlement API call. Every call accepts `institution`, and the listing of
/// clearing statements also accepts `after` and `limit`. Other parameters are rejected.
fn parameters(call: InstitutionCall, query: Option<&str>) -> Result<Map<String, Value>, Problem> {
    let mut fields = Map::new();
    for (name, value) in url::form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        let value = match (&*name, call) {
            ("institution", _) | ("after", InstitutionCall::Statements) => Value::String(value.into_owned()),
            ("limit", InstitutionCall::Statements) => Value::from(page::limit(&value)?),
            (_, InstitutionCall::Statements) => return Err(page::unknown_parameter("institution, after and limit")),
            _ => return Err(page::unknown_parameter("institution")),
        };
        fields.insert(name.into_owned(), value);
    }
    Ok(fields)
}

/// Converts a settlement error into an RFC 9457 problem response. If it is unknown whether the call took effect, reports the
/// service as unavailable: the client should query the outcome or retry with the same idempotency key.
fn to_problem(error: Error) -> Problem {
    let fault = match error {
        Error::Refused(fault) => fault,
        Error::Unknown(error) => {
            tracing::warn!(%error, "the outcome of a settlement call is unknown");
            return Problem::from(UNAVAILABLE).retry_after(3);
        }
    };
    if fault.code == AID_ASKED_OFTEN.code {
        return Problem::from(AID_ASKED_OFTEN).retry_tomorrow();
    }
    let Some(kind) = KINDS.iter().find(|kind| kind.code == fault.code) else {
        return Problem::from(INVALID).detail(format!("{}: {}", fault.code, fault.message));
    };
    let more = [fault.expected.map(|text| format!("expected {text}")), fault.hint].into_iter().flatten();
    let detail = more.fold(fault.message, |detail, more| format!("{detail}; {more}"));
    fault.place.pointer.into_iter().fold(Problem::from(*kind).detail(detail), Problem::at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_institution_counts_as_absent() {
        let names = |sent: &str| parse_body(sent.as_bytes()).ok().map(|fields| fields.contains_key("institution"));
        assert_eq!([names(r#"{"institution":null}"#), names(r#"{"institution":5}"#)], [Some(false), Some(true)]);
    }

    #[test]
    fn null_till_counts_as_absent() {
        assert_eq!(parse_body(br#"{"till":null}"#).ok(), Some(Map::new()));
    }

    /// Generated clients send `null` for an omitted body.
    #[test]
    fn null_body_counts_as_empty() {
        assert_eq!([parse_body(b"null").ok(), parse_body(b"[]").ok()], [Some(Map::new()), None]);
    }
}
