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
use errors::Fault;
use model::clock;
use verification::{
    OTHER_REQUEST, Subject, UNREADABLE,
    answer::{self, AnswerOutcome},
    appeal::{self, AppealInput, NO_APPEAL},
    report,
    request::{self, Request, RequestOutcome},
};

/// Checks that the caller's partner file grants the `verification` permission.
pub(super) fn may_verify(api: &Api, caller: &Caller) -> Result<(), Problem> {
    let may = api.hub.agreements.partner(&caller.partner).is_some_and(|partner| partner.may("verification"));
    if may { Ok(()) } else { Err(Problem::from(NOT_ALLOWED).detail("your partner file does not allow verification requests")) }
}

/// Handles `POST /v1/requests`: starts the verification of a household.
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

/// The time span, in milliseconds, within which there are fewer reports than unclosed requests.
const RECENT_REPORTS_MS: i64 = 14 * clock::DAY_MS;

/// Chooses the SQL that lists requests with a report at or after `since`. One variant starts from recent reports and the
/// other from unclosed requests. Both return the same rows, and neither scans all closed requests.
fn reported_since_sql(since: i64, now: i64) -> &'static str {
    if since >= now - RECENT_REPORTS_MS {
        // With only a lower bound, PostgreSQL estimates that a third of all reports match.
        "SELECT v.request_no, v.state, v.version, v.at FROM verification_report r CROSS JOIN verification v \
         WHERE r.at BETWEEN $6 AND 9223372036854775807 AND v.request_no = r.request_no AND v.version = r.version \
         AND (v.state || '') IN ('OPEN', 'REPORTED') \
         AND (v.asked_by || '') = $1 AND v.at <= $2 AND (v.at < $2 OR v.request_no > $3) AND v.at >= $4 \
         ORDER BY v.at DESC, v.request_no LIMIT $5"
    } else {
        "SELECT v.request_no, v.state, v.version, v.at FROM verification v WHERE v.state IN ('OPEN', 'REPORTED') \
         AND (v.asked_by || '') = $1 AND v.at <= $2 AND (v.at < $2 OR v.request_no > $3) AND v.at >= $4 \
         AND (SELECT r.at FROM verification_report r WHERE r.request_no = v.request_no AND r.version = v.version) >= $6 \
         ORDER BY v.at DESC, v.request_no LIMIT $5"
    }
}

/// Handles `GET /v1/requests`: lists the caller's requests. Reports are not pushed, so the caller polls with `reported_from`
/// to find new reports, however old the request is.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::RequestList>, Problem> {
    let (page, reported_from) = page::page_and(query.as_deref(), "reported_from")?;
    let bounds = page.newest_first();
    let mut args: Vec<db::Arg> = vec![
        caller.partner.as_str().into(),
        bounds.after_at.into(),
        bounds.after_id.into(),
        bounds.from.into(),
        bounds.limit.into(),
    ];
    let sql = if let Some(text) = reported_from {
        let since = page::parse_query_time(&text).ok_or_else(|| page::invalid_parameter("reported_from"))?;
        args.push(since.into());
        reported_since_sql(since, clock::millis())
    } else {
        "SELECT request_no, state, version, at FROM verification WHERE asked_by = $1 \
         AND at <= $2 AND (at < $2 OR request_no > $3) AND at >= $4 ORDER BY at DESC, request_no LIMIT $5"
    };
    let rows = api.hub.store.read(sql, &args).await?;
    let (rows, next) = page::split_page(&rows, page.limit, |last| page::cursor(last.int(3), &last.text(0)));
    let line = |row: &db::Row| wire::RequestLine {
        request_no: row.text(0),
        state: wire::RequestState(row.text(1)),
        report_version: row.int(2),
        asked_at: format_time(row.int(3)),
    };
    Ok(Reply::ok(wire::RequestList { requests: rows.iter().map(line).collect(), next }))
}

/// Handles `GET /v1/requests/{id}`: returns the status and the report of a request.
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

/// Handles `POST /v1/requests/{id}/appeals`: asks for a second query to one provider. The department decides on the appeal.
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

/// Handles `POST /v1/answers`: accepts a provider's answer to a query.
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

#[cfg(test)]
mod tests {
    use db::{Arg, Store};

    use super::*;

    /// Polling for new reports must not read all requests of ninety days with their reports.
    #[tokio::test]
    async fn recent_reports_are_found_through_the_time_index() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let requests = "INSERT INTO verification (request_no, asked_by, state, version, at, authorisation, purpose, division, operator, \
             as_of, kinds, members, declared) SELECT *, '', '', '', '', '', '', '', '' FROM (VALUES ('again', 'p', 'REPORTED', 2, 1), \
             ('appealed', 'p', 'OPEN', 1, 2), ('early', 'p', 'REPORTED', 1, 3), ('closed', 'p', 'CLOSED', 1, 4), \
             ('other', 'q', 'REPORTED', 1, 5), ('waits', 'p', 'OPEN', 0, 6))";
        let reports = "INSERT INTO verification_report (request_no, version, at, report_no, result, answered, body) \
             SELECT *, '', '', 0, '' FROM (VALUES ('again', 1, 10), ('again', 2, 11), ('appealed', 1, 10), ('early', 1, 9), \
             ('closed', 1, 10), ('other', 1, 10))";
        for sql in [requests, reports] {
            store.write(sql, &[]).await.unwrap();
        }
        let args: [Arg; 6] = ["p".into(), Arg::Int(i64::MAX), "".into(), Arg::Int(0), Arg::Int(9), Arg::Int(10)];
        for (now, by_time) in [(10 + RECENT_REPORTS_MS, true), (11 + RECENT_REPORTS_MS, false)] {
            let sql = reported_since_sql(10, now);
            let found: Vec<String> = store.read(sql, &args).await.unwrap().iter().map(|row| row.text(0)).collect();
            assert_eq!(found, ["appealed", "again"]);
            let plan = store.read(&format!("EXPLAIN QUERY PLAN {sql}"), &[]).await.unwrap();
            assert_eq!(plan.iter().any(|step| step.str(3).contains("verification_report_at")), by_time);
        }
    }
}
