//! `/v1/service-requests`: lets an online platform submit citizens' service requests, read their progress and forward their
//! ratings.

use axum::{
    Extension,
    extract::{Path, State},
    http::StatusCode,
};
use serde_json::{Map, Value, json};

use super::{
    Api, Caller, Reply, RequestBody,
    matters::{MAX_CLOCK_AHEAD_MS, to_problem},
    page,
    problem::{INVALID, NOT_ALLOWED, NOT_FOUND, Problem},
    wire,
};
use adapter::event::EventMaker;
use community::{
    actions::{MatterActor, StepInput, act},
    intake, items, partner_view, partners,
};
use mapping::{Row, output::Mapped};
use model::{
    china::resident_id::ResidentId,
    clock,
    event::{Event, Op},
};

/// The service request states that an external online service platform may submit. Processing states are reported by
/// departments.
const STATES: [&str; 5] = ["SUBMITTED", "SUPPLEMENT", "ACCEPTED", "NOT_ACCEPTED", "WITHDRAWN"];

/// Handles `POST /v1/service-requests`: validates a citizen's service request submitted by an external online service platform,
/// and publishes it as an event.
pub async fn create(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    body: RequestBody<wire::ServiceRequest>,
) -> Result<Reply<wire::ServiceRequestTaken>, Problem> {
    // The dataset's schema validates the request, so it is read as a plain object.
    let mut request: Map<String, Value> = super::body(body.bytes())?;
    normalize_request(&mut request);
    let event = event(&api, &caller, request)?;
    intake::submit_request(&api.hub.outbox(), &api.hub.store, &event).await?;
    let request_no = event.data.record["request_no"].clone().into();
    let response = wire::ServiceRequestTaken { request_no, state: "TAKEN".to_owned(), event: event.id.to_string() };
    Ok(Reply::new(StatusCode::ACCEPTED, response))
}

/// Normalizes a submitted service request for the `service-request` dataset: removes nulls, and converts each material's
/// `received_at` to China time. Client libraries write null for unset fields and use UTC. The content of `form` belongs to the
/// submitter and is not changed.
fn normalize_request(request: &mut Map<String, Value>) {
    let drop_nulls = |fields: &mut Map<String, Value>| fields.retain(|_, value| !value.is_null());
    drop_nulls(request);
    if let Some(Value::Object(agent)) = request.get_mut("agent") {
        drop_nulls(agent);
    }
    let Some(Value::Array(materials)) = request.get_mut("materials") else { return };
    for material in materials.iter_mut().filter_map(Value::as_object_mut) {
        drop_nulls(material);
        // A time that is already in China time is kept as written, because the event ID is derived from it.
        let other_zone = material.get("received_at").and_then(Value::as_str).filter(|time| !time.ends_with("+08:00"));
        if let Some(at) = other_zone.and_then(page::parse_time) {
            material.insert("received_at".to_owned(), json!(clock::rfc3339_of(at)));
        }
    }
}

/// Validates a citizen's service request and converts it into a `service-request` event from the calling partner's source
/// system. The same request always gives the same event.
fn event(api: &Api, caller: &Caller, mut record: Map<String, Value>) -> Result<Event, Problem> {
    let invalid = |pointer: &str, expected: &str| Problem::from(INVALID).at(pointer).detail(expected.to_owned());
    let text = |record: &Map<String, Value>, name: &str| record.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let declared_at = record.remove("at").and_then(|at| page::parse_time(at.as_str()?));
    // A future timestamp would make all later versions of the request look stale.
    let declared_at = declared_at.filter(|at| *at <= clock::millis() + MAX_CLOCK_AHEAD_MS);
    let at = declared_at.ok_or_else(|| invalid("/at", "a time in the past, with its zone: 2017-07-03T09:00:00+08:00"))?;
    let number = text(&record, "request_no");
    let system = system(api, caller, &number)?;
    let item = items::item(&text(&record, "item_code")).ok_or_else(|| invalid("/item_code", "one of the 145 items"))?;
    let status = record.entry("status").or_insert_with(|| json!("SUBMITTED")).clone();
    if !STATES.iter().any(|state| status == *state) {
        return Err(invalid("/status", &STATES.join(", ")));
    }
    let moment = clock::rfc3339_of(at);
    record.entry("channel").or_insert_with(|| json!("web"));
    record.insert("dept".to_owned(), json!(item.dept));
    record.insert("steps".to_owned(), json!([{ "step": status, "at": moment, "dept": item.dept }]));
    record.insert("applicant_ref".to_owned(), json!(format!("request:{number}")));
    if status == "ACCEPTED" {
        record.insert("accepted_at".to_owned(), json!(moment));
    }
    let division = text(&record, "division_code");
    let record = Value::Object(record);
    check(api, &record)?;
    let mapped = Mapped {
        dataset: "service-request".into(),
        version: 1,
        op: Op::Upsert,
        key: key(number),
        division,
        occurred_at: moment,
        sequence: at,
        partition: None,
        purpose: None,
        authorization: None,
        record,
        quality: Vec::new(),
        index: 0,
    };
    let (object, origin) = ("service-requests".to_owned(), "api".to_owned());
    let row = Row { object, origin, file: String::new(), number: 0, data: Value::Null.into(), meta: Value::Null.into() };
    let maker = EventMaker::from_keys(system.as_str().into(), &api.hub.keys);
    Ok(maker.make(mapped, &row, &clock::iso_date(clock::today())))
}

/// Returns the record key for a service request number: the number itself, prefixed with `request:` if it starts with a
/// resident ID number.
///
/// The caller chooses the number and later sees the key's keyed hash as the event subject. Without the prefix, it could submit
/// a citizen's ID number and learn its hash. That hash identifies the citizen's records from other systems, even where
/// agreements withhold the ID number.
fn key(number: String) -> String {
    if number.get(..18).is_some_and(|start| ResidentId::parse(start).is_ok()) { format!("request:{number}") } else { number }
}

/// Returns the source system under which the calling partner may submit the service request `number`, chosen from `codes` in
/// its partner file. A code is `<system>` or `<system>/<number prefix>`. If several partners match, the longest code wins.
/// Fails unless the number belongs to the caller.
fn system(api: &Api, caller: &Caller, number: &str) -> Result<String, Problem> {
    let partner = api.hub.agreements.partner(&caller.partner);
    let is_callers = |code: &&String| {
        let system = code.split('/').next().unwrap_or(code);
        partners::platform(&api.hub.agreements, system, number).is_some_and(|found| found.slug == caller.partner)
    };
    let code = partner.and_then(|partner| partner.codes.iter().find(is_callers));
    let not_allowed =
        || Problem::from(NOT_ALLOWED).at("/request_no").detail("your partner file names no platform with such numbers");
    code.map(|code| code.split('/').next().unwrap_or(code).to_owned()).ok_or_else(not_allowed)
}

/// Validates a record against the `service-request` schema. The problem lists all errors and points to the first.
fn check(api: &Api, record: &Value) -> Result<(), Problem> {
    let Some(schema) = api.hub.registry.version(&"service-request".into(), 1) else { return Err(NOT_FOUND.into()) };
    let faults = schema.validate(record);
    let Some(first) = faults.first() else { return Ok(()) };
    let all: Vec<String> =
        faults.iter().map(|one| format!("{} {}", one.code, one.place.pointer.as_deref().unwrap_or("/"))).collect();
    let problem = Problem::from(INVALID).detail(format!("{} errors: {}", faults.len(), all.join(", ")));
    Err(problem.at(first.place.pointer.clone().unwrap_or_default()))
}

/// Handles `GET /v1/service-requests/{id}`: returns the progress and result of a citizen's service request, found by its number
/// on the calling partner's online service platform.
pub async fn show(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(number): Path<String>,
) -> Result<Reply<wire::ServiceRequestState>, Problem> {
    let service = api.hub.services();
    let (status, matter) = partner_view::find_platform_request(&service, &caller.partner, &number).await.map_err(to_problem)?;
    // Until processing starts, the status is the one that the platform submitted.
    let mut response = match &matter {
        Some(matter) => partner_view::shown_to(&service, &caller.partner, matter).ok_or(NOT_FOUND)?,
        None => json!({ "status": status }),
    };
    response["request_no"] = json!(number);
    response["result"] = Value::Null;
    if let Some((result, delivery)) =
        matter.map(|matter| partner_view::agreed_result(&service, &caller.partner, &matter)).transpose()?.flatten()
    {
        response["result"] = result;
        response["deliveryid"] = json!(delivery.as_str());
    }
    Ok(Reply::from_service(StatusCode::OK, response))
}

/// Handles `POST /v1/service-requests/{id}/evaluation`: stores the citizen's score and comment on the handling of a service
/// request.
pub async fn evaluate(
    State(api): State<Api>,
    Extension(caller): Extension<Caller>,
    Path(number): Path<String>,
    body: RequestBody<wire::Evaluation>,
) -> Result<Reply<wire::Evaluated>, Problem> {
    let wire::Evaluation { score, comment } = body.parse()?;
    let service = api.hub.services();
    let (_, matter) = partner_view::find_platform_request(&service, &caller.partner, &number).await.map_err(to_problem)?;
    let id = matter.ok_or_else(|| Problem::from(NOT_FOUND))?.id;
    let input = StepInput { step: "evaluate".to_owned(), score, reason: comment, ..StepInput::default() };
    let done = act(&service, &id, &MatterActor::Citizen(caller.partner), &input).await.map_err(to_problem)?;
    let status = wire::MatterStatus(done.matter.state);
    Ok(Reply::ok(wire::Evaluated { request_no: number, status, score: done.matter.score, repeated: done.repeated }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Generated clients send nulls and UTC times.
    #[test]
    fn drops_nulls_and_converts_times_to_china_time() {
        let unchanged = json!({ "name": "b", "received_at": "2017-07-03T09:00:00.5+08:00" });
        let mut sent = json!({ "status": null, "agent": { "name": "李明", "mobile": null }, "form": { "note": null },
            "materials": [{ "name": "a", "sha256": null, "received_at": "2017-07-03T01:00:00.123456789Z" }, unchanged] });
        normalize_request(sent.as_object_mut().unwrap());
        let wanted = json!({ "agent": { "name": "李明" }, "form": { "note": null },
            "materials": [{ "name": "a", "received_at": "2017-07-03T09:00:00+08:00" }, unchanged] });
        assert_eq!(sent, wanted);
    }

    #[test]
    fn request_number_that_looks_like_an_id_number_gets_a_prefix() {
        for number in ["220171197001010053", "220171197001010053/3"] {
            let key = key(number.to_owned());
            assert!(key != number && model::china::resident_id::has_identity_number(&key), "{key}");
        }
        // All other numbers keep their key.
        for number in ["220171197001010054", "SQ220171-2017070300000001", "1"] {
            assert_eq!(key(number.to_owned()), number);
        }
    }
}
