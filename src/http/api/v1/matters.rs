//! `/v1/matters`: the community service requests assigned to a department, and the processing steps that it reports.

use axum::{
    Extension,
    extract::{Path, RawQuery, State},
};

use super::{
    Api, Caller, Reply, RequestBody, page,
    problem::{INVALID, KINDS, NOT_FOUND, Problem, UNAVAILABLE},
    to_wire, wire,
};
use community::{
    NO_MATTER, NO_REQUEST,
    actions::{self, MatterActor, StepInput, act},
    list,
    matter::Matter,
    partner_view,
};
use errors::Fault;
use model::clock;

/// Maximum time, in milliseconds, by which the clock of a department or platform may be ahead.
pub(super) const MAX_CLOCK_AHEAD_MS: i64 = 300_000;

/// Converts an error from handling a citizen's service request into an HTTP problem response. An unknown request gives 404, and
/// an error code that the API does not list is reported as unavailable. The error's `expected` text is safe to include: it
/// names allowed steps and locations, never data values.
pub(super) fn to_problem(fault: Fault) -> Problem {
    if [NO_MATTER, NO_REQUEST].contains(&fault.code) {
        return NOT_FOUND.into();
    }
    let Some(kind) = KINDS.iter().find(|kind| kind.code == fault.code) else {
        tracing::warn!(code = %fault.code, "cannot process a service request");
        return Problem::from(UNAVAILABLE).retry_after(5);
    };
    let detail = match &fault.expected {
        Some(expected) => format!("{}; expected: {expected}", fault.message),
        None => fault.message.to_string(),
    };
    let problem = Problem::from(*kind).detail(detail);
    fault.place.pointer.into_iter().fold(problem, Problem::at)
}

/// Builds the API view of a citizen's service request for the calling department, with the result and the processing steps
/// allowed next. Fails with 404 if the department may not see it.
fn department_view(api: &Api, caller: &Caller, matter: &Matter) -> Result<wire::Matter, Problem> {
    let service = api.hub.services();
    let view = partner_view::shown_to(&service, &caller.partner, matter).ok_or(NOT_FOUND)?;
    Ok(wire::Matter {
        result: Some(partner_view::result_for(&service, &caller.partner, matter)?.map(wire::Prebuilt::from)),
        legal_steps: Some(actions::allowed_steps(matter, &MatterActor::Department(caller.partner.clone()))),
        ..to_wire(&view)?
    })
}

/// Handles `GET /v1/matters`: returns one page of the citizens' service requests that are assigned to the calling department.
pub async fn list(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    RawQuery(query): RawQuery,
) -> Result<Reply<wire::MatterList>, Problem> {
    let page = page::page(query.as_deref())?;
    let (at, id) = page.after.unwrap_or((i64::MIN, String::new()));
    let range = page.from.unwrap_or(i64::MIN)..page.to.unwrap_or(i64::MAX);
    let found = list::of_partner(&api.hub.store, &caller.partner, (at, &id), range, i64::from(page.limit) + 1).await?;
    let (matters, next) = page::split_page(&found, page.limit, |last| page::cursor(last.opened_at, &last.id));
    let service = api.hub.services();
    let views = matters.iter().filter_map(|one| partner_view::shown_to(&service, &caller.partner, one));
    Ok(Reply::ok(wire::MatterList { matters: views.map(|view| to_wire(&view)).collect::<Result<_, _>>()?, next }))
}

/// Handles `GET /v1/matters/{id}`: returns a citizen's service request that is assigned to the calling department, with its
/// result and the steps allowed next.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
) -> Result<Reply<wire::Matter>, Problem> {
    let matter = list::find_matter(&api.hub.store, &id).await.map_err(to_problem)?;
    if matter.partner != caller.partner {
        return Err(NOT_FOUND.into());
    }
    Ok(Reply::ok(department_view(&api, &caller, &matter)?))
}

/// Handles `POST /v1/matters/{id}/steps`: applies a processing step that a department reports, such as accept, complete or
/// return, to a citizen's service request, and returns the new state.
pub async fn step(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(id): Path<String>,
    body: RequestBody<wire::Step>,
) -> Result<Reply<wire::StepDone>, Problem> {
    let request = body.parse()?;
    // A future-dated step would make every later step look stale.
    let latest = clock::millis() + MAX_CLOCK_AHEAD_MS;
    let wrong = || Problem::from(INVALID).at("/at").detail("a time in the past, with its zone: 2017-07-03T09:00:00+08:00");
    let at = request
        .at
        .map(|text| page::parse_time(&text).filter(|at| *at <= latest).ok_or_else(wrong))
        .transpose()?
        .unwrap_or_default();
    let wire::MatterResult { decision, document_no } = request.result;
    let input = StepInput { step: request.step, at, reason: request.reason, dept: request.dept, decision, document_no, score: 0 };
    let who = MatterActor::Department(caller.partner.clone());
    let matter = list::find_matter(&api.hub.store, &id).await.map_err(to_problem)?;
    if matter.partner == caller.partner && !partner_view::is_covered_by_agreement(&api.hub.services(), &caller.partner, &matter) {
        return Err(NOT_FOUND.into());
    }
    let done = act(&api.hub.services(), &id, &who, &input).await.map_err(to_problem)?;
    // A department may no longer see a service request that it has returned.
    Ok(Reply::ok(if done.matter.partner == caller.partner {
        let view = department_view(&api, &caller, &done.matter)?;
        wire::StepDone::Matter(Box::new(wire::Matter { repeated: Some(done.repeated), ..view }))
    } else {
        wire::StepDone::GivenBack(wire::GivenBack { id: done.matter.id, status: "RETURNED".to_owned(), repeated: done.repeated })
    }))
}
