//! The transactional outbox for notifying departments and platforms about matters. Entries are written in the same
//! transaction as the change.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    CommunityServices, SYSTEM,
    matter::{JOINED, Matter},
    partners,
    request::PlatformRequest,
    unit_of_work::UnitOfWork,
};
use db::{Error, Tx};
use model::{
    agreements::Outgoing,
    china::keyed_hash::KeyedHash,
    clock,
    event::{ContentHash, Event, EventId, PartitionKey, Quality, event::QualityLevel},
};
use settings::keys::Keys;

/// A notification for one partner.
pub(super) struct OutboxEntry {
    id: String,
    matter: String,
    partner: String,
    payload: NotificationPayload,
}

/// The content of a notification, which is stored encrypted.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NotificationPayload {
    op: String,
    pub matter: String,
    division: String,
    pub person: String,
    version: i64,
    at: i64,
    overdue: bool,
    record: Value,
}

/// Builds the notifications for a change to a matter.
///
/// Sequences are offset by `restored`, the time of the last database restore in milliseconds (or 0). Partners know versions
/// that the restore has lost, and would ignore a new step with the same sequence and delivery ID.
pub(super) fn entries_for_change(
    work: &UnitOfWork<'_>,
    before: Option<&Matter>,
    matter: &Matter,
    restored: i64,
) -> Result<Vec<OutboxEntry>, Error> {
    let previous_partner = before.map_or("", |before| before.partner.as_str());
    let mut entries = Vec::new();
    let entry = |partner: &str, name: &str, payload: NotificationPayload| OutboxEntry {
        id: format!("{}/{}/{name}", matter.id, matter.version),
        matter: matter.id.clone(),
        partner: partner.to_owned(),
        payload: NotificationPayload { version: restored + payload.version, ..payload },
    };
    let by = matter.course.last().map_or("", |step| step.by.as_str());
    // This also covers an ending that was undone.
    let ended = before.is_some_and(|previous| previous.ended_at != matter.ended_at) && by != matter.partner;
    // The matter ended and its request moved straight to a new matter, so there is no data left for a full record.
    let is_empty = ended && work.requests_of(&matter.id).is_empty();
    if let Some(before) = before.filter(|_| !previous_partner.is_empty() && (previous_partner != matter.partner || is_empty)) {
        let deletion = build_payload(matter, "delete", json!({ "request_no": matter.number, "dept": before.dept }));
        entries.push(entry(previous_partner, "gone", NotificationPayload { division: before.division.clone(), ..deletion }));
    }
    let is_renamed = |previous: &Matter| !previous.applicant.is_empty() && previous.applicant != matter.applicant;
    let is_corrected =
        |previous: &Matter| is_renamed(previous) || (&previous.person, &previous.division) != (&matter.person, &matter.division);
    let corrected = matter.is_open() && before.is_some_and(is_corrected);
    // If the matter was sent back and accepted again between two passes, only its deadline differs.
    let has_new_clock = before.is_some_and(|previous| previous.accepted_at != matter.accepted_at);
    if !matter.partner.is_empty() && !is_empty && (previous_partner != matter.partner || ended || corrected || has_new_clock) {
        entries.push(entry(&matter.partner, "work", build_payload(matter, "upsert", department_record(work, matter)?)));
    }
    // Compare contents, because a history at its maximum length no longer grows.
    let has_step = before.is_none_or(|before| before.course != matter.course);
    let Some(step) = matter.course.last().filter(|_| matter.state != JOINED && has_step) else {
        return Ok(entries);
    };
    // Platforms already know that the citizen gave no evaluation.
    if step.act == "evaluate" && step.by == SYSTEM {
        return Ok(entries);
    }
    let always = matches!(step.act.as_str(), "progress" | "escalate");
    let moved = has_new_clock || before.is_none_or(|before| before.state != matter.state);
    let needs_update =
        |one: &&PlatformRequest| always || one.status != matter.state && (moved || work.moved_in.contains(&one.object_id));
    for request in work.requests_of(&matter.id).into_iter().filter(needs_update) {
        let partner = partners::platform(&work.services.agreements, &request.system, &request.request_no);
        let Some(partner) = partner else { continue };
        let record = platform_record(&work.services.keys, matter, request)?;
        entries.push(entry(&partner.slug, &request.object_id, build_payload(matter, "upsert", record)));
    }
    Ok(entries)
}

fn build_payload(matter: &Matter, op: &str, record: Value) -> NotificationPayload {
    NotificationPayload {
        op: op.to_owned(),
        matter: matter.id.clone(),
        division: matter.division.clone(),
        person: matter.person.clone(),
        version: matter.version,
        at: clock::millis(),
        overdue: matter.is_open() && matter.escalated_at > 0,
        record,
    }
}

/// Builds the record for the department: the applicant, form and materials from all platforms, plus the matter's status.
fn department_record(work: &UnitOfWork<'_>, matter: &Matter) -> Result<Value, Error> {
    let mut record = Map::new();
    for request in work.requests_of(&matter.id) {
        let fields = serde_json::from_slice::<Map<String, Value>>(&db::sealed::open(&work.services.keys, &request.record)?);
        let mut fields = fields.unwrap_or_default();
        // Use the current person key. The record's key may have been retired by a merge, or belong to a namesake after a
        // split.
        if !fields.is_empty() && !request.person.is_empty() {
            fields.insert("applicant_key".to_owned(), json!(request.person));
        }
        for (name, value) in fields {
            record.entry(name).or_insert(value);
        }
    }
    record.insert("request_no".to_owned(), json!(matter.number));
    Ok(with_status(record, matter))
}

/// Computes the hash for [`Matter::applicant_hash`].
pub(super) fn applicant_hash(work: &UnitOfWork<'_>, matter: &Matter) -> Result<String, Error> {
    let record = department_record(work, matter)?;
    let named = json!([matter.id, record["applicant_name"], record["applicant_id_number"]]);
    Ok(KeyedHash::new(&work.services.keys.hmac).hex(&named.to_string())[..16].to_owned())
}

/// Builds the record for a platform: its own request number, the status and any result.
fn platform_record(keys: &Keys, matter: &Matter, request: &PlatformRequest) -> Result<Value, Error> {
    let mut record = Map::from_iter([("request_no".to_owned(), json!(request.request_no))]);
    record.extend(result(keys, matter)?.map(|result| ("result".to_owned(), result)));
    let mut record = with_status(record, matter);
    // The record requires a department. Until an officer assigns the next, use the department that handed the matter back.
    if matter.dept.is_empty()
        && let Some(last) = matter.returned.iter().rfind(|dept| !dept.is_empty())
    {
        record["dept"] = json!(last);
    }
    Ok(record)
}

fn with_status(mut record: Map<String, Value>, matter: &Matter) -> Value {
    record.extend(matter.status().as_object().cloned().unwrap_or_default());
    Value::Object(record)
}

/// Returns the matter's status filtered by the partner's current agreement, or `None` if no agreement covers it.
pub(super) fn filtered_status(
    services: &CommunityServices,
    partner: &str,
    matter: &Matter,
    result: Option<Value>,
) -> Option<Outgoing> {
    // Without a result, evaluate it like a deletion, so that a `where` on fields that only the request has does not exclude
    // it.
    let op = if result.is_some() { "upsert" } else { "delete" };
    let record = with_status(result.map(|result| ("result".to_owned(), result)).into_iter().collect(), matter);
    let event = event(&matter.id, &build_payload(matter, op, record));
    services.agreements.on_request(partner, &event, clock::today())
}

/// Decrypts the matter's decision and document number.
pub(super) fn result(keys: &Keys, matter: &Matter) -> Result<Option<Value>, Error> {
    db::sealed::json(keys, &matter.result)
}

/// Inserts notifications into the outbox, in the transaction of the change.
pub(super) async fn enqueue(tx: &mut Tx, keys: &Keys, entries: &[OutboxEntry]) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let row = |entry: &OutboxEntry| {
        json!([entry.id, entry.matter, entry.partner, keys.seal(json!(entry.payload).to_string().as_bytes())])
    };
    let rows: Value = entries.iter().map(row).collect();
    let sql = "INSERT INTO service_telling (id, matter, partner, body, state, at) \
               SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 'due', $2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(sql, &[(&rows).into(), clock::millis().into()]).await.map(|_| ())
}

/// Builds the event for a notification. It uses only stored values, so a resent notification is byte-identical.
pub(super) fn event(id: &str, payload: &NotificationPayload) -> Event {
    let at = clock::second_of(payload.at);
    let event = EventId::derive(&SYSTEM.into(), "service-request", id, &ContentHash::of(&Value::Null), payload.version);
    let overdue = Quality { rule: "overdue".to_owned(), level: QualityLevel::Warn, field: "due_at".to_owned() };
    let mut notification = Event {
        kind: format!("service-request.{}", payload.op),
        subject: payload.matter.clone(),
        time: clock::rfc3339(at),
        division: payload.division.clone(),
        sequence: payload.version,
        partitionkey: PartitionKey::new(payload.matter.as_str()),
        bookdate: clock::iso_date(at.date()),
        ..Event::new(SYSTEM, event, "service-request", payload.record.clone())
    };
    notification.data.quality.extend(payload.overdue.then_some(overdue));
    notification
}
