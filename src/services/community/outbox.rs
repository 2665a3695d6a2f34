//! The transactional outbox for notifying departments and platforms about matters. Entries are written in the same
//! transaction as the change.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    CommunityServices, SYSTEM,
    matter::Matter,
    repository::matters::{self, Notification},
    request::PlatformRequest,
};
use db::{Error, Tx};
use model::{
    agreements::Outgoing,
    clock,
    event::{ContentHash, Event, EventId, PartitionKey, Quality, cloud_event::QualityLevel},
};
use settings::keys::Keys;

/// A notification for one partner.
pub(super) struct OutboxEntry {
    pub id: String,
    pub matter: String,
    pub partner: String,
    pub payload: NotificationPayload,
}

/// The content of a notification, which is stored encrypted.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NotificationPayload {
    pub op: String,
    pub matter: String,
    pub division: String,
    pub person: String,
    pub version: i64,
    pub at: i64,
    pub overdue: bool,
    pub record: Value,
}

pub(super) fn build_payload(matter: &Matter, op: &str, record: Value) -> NotificationPayload {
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

/// Builds the `service-request` record that notifies the citizen-facing platform which sent `request`: its own request number,
/// the status and any decrypted result.
pub(super) fn platform_record(keys: &Keys, matter: &Matter, request: &PlatformRequest) -> Result<Value, Error> {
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

pub(super) fn with_status(mut record: Map<String, Value>, matter: &Matter) -> Value {
    record.extend(matter.status().as_object().cloned().unwrap_or_default());
    Value::Object(record)
}

/// Returns the service request's status and optional `result` as a message filtered by the partner's current data-sharing
/// agreement, or `None` if no agreement covers it.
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

/// Decrypts the decision and document number of a service request. Returns `None` if it has no result yet.
pub(super) fn result(keys: &Keys, matter: &Matter) -> Result<Option<Value>, Error> {
    db::sealed::json(keys, &matter.result)
}

/// Inserts notifications into the outbox, in the transaction of the change.
pub(super) async fn enqueue(tx: &mut Tx, keys: &Keys, entries: &[OutboxEntry]) -> Result<(), Error> {
    if entries.is_empty() {
        return Ok(());
    }
    let encrypt = |entry: &OutboxEntry| Notification {
        id: entry.id.clone(),
        matter: entry.matter.clone(),
        partner: entry.partner.clone(),
        encrypted_body: keys.seal(json!(entry.payload).to_string().as_bytes()),
    };
    matters::enqueue(tx, &entries.iter().map(encrypt).collect::<Vec<_>>()).await
}

/// Builds the `service-request` event for the outbox notification `id`. It uses only stored values, so a resent notification is
/// byte-identical.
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
