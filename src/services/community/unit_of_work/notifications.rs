//! Decides which departments and platforms are notified of a change to a matter, and with which record.

use serde_json::{Map, Value, json};

use super::UnitOfWork;
use crate::{
    SYSTEM,
    matter::{JOINED, Matter},
    outbox::{NotificationPayload, OutboxEntry, build_payload, platform_record, with_status},
    partners,
    request::PlatformRequest,
};
use db::Error;
use model::china::keyed_hash::KeyedHash;

/// Builds the outbox notifications that tell the department and the citizen-facing platforms about a change to a service
/// request. `before` is `None` for a new one.
///
/// `restored`, the time of the last database restore in milliseconds (or 0), is added to each version number. Otherwise a new
/// step could reuse the version number and delivery ID of one that the restore lost, and partners would ignore it.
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

/// Builds the `service-request` record for the responsible department: the applicant, form and materials from all linked
/// platform requests, plus the current status.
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

/// Returns a keyed hash of the service request's id and its applicant's name and resident ID number, which is stored to detect
/// later corrections.
pub(super) fn applicant_hash(work: &UnitOfWork<'_>, matter: &Matter) -> Result<String, Error> {
    let record = department_record(work, matter)?;
    let named = json!([matter.id, record["applicant_name"], record["applicant_id_number"]]);
    Ok(KeyedHash::new(&work.services.keys.hmac).hex(&named.to_string())[..16].to_owned())
}
