//! What a department or a platform is to be told of a matter. It is written with the change that it tells of.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Desk, SYSTEM,
    matter::{JOINED, Matter},
    partners,
    request::Request,
    work::Work,
};
use base::{
    clock,
    config::keys::Keys,
    domain::keyed_hash::KeyedHash,
    envelope::{ContentHash, Event, EventId, PartitionKey, Quality, event::QualityLevel},
    govern::Outgoing,
};
use store::{Error, Tx};

/// One thing that one partner is to be told.
pub(super) struct Telling {
    id: String,
    matter: String,
    partner: String,
    said: Said,
}

/// What is sealed of it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Said {
    op: String,
    pub matter: String,
    division: String,
    pub person: String,
    version: i64,
    at: i64,
    overdue: bool,
    record: Value,
}

/// What follows from a change of a matter. Its sequence counts on from `restored`, the time of the last restore in milliseconds
/// or 0: partners know versions that the store has lost, and would skip another step under the same sequence and delivery id.
pub(super) fn of(work: &Work<'_>, before: Option<&Matter>, matter: &Matter, restored: i64) -> Result<Vec<Telling>, Error> {
    let had = before.map_or("", |before| before.partner.as_str());
    let mut tellings = Vec::new();
    let telling = |partner: &str, name: &str, said: Said| Telling {
        id: format!("{}/{}/{name}", matter.id, matter.version),
        matter: matter.id.clone(),
        partner: partner.to_owned(),
        said: Said { version: restored + said.version, ..said },
    };
    let by = matter.course.last().map_or("", |step| step.by.as_str());
    // Also an end that is taken back.
    let ended = before.is_some_and(|was| was.ended_at != matter.ended_at) && by != matter.partner;
    // It has ended and its request is back at once, in a new matter: nothing is left to make a whole record of.
    let is_empty = ended && work.requests_of(&matter.id).is_empty();
    if let Some(before) = before.filter(|_| !had.is_empty() && (had != matter.partner || is_empty)) {
        let gone = said(matter, "delete", json!({ "request_no": matter.number, "dept": before.dept }));
        tellings.push(telling(had, "gone", Said { division: before.division.clone(), ..gone }));
    }
    let is_renamed = |was: &Matter| !was.applicant.is_empty() && was.applicant != matter.applicant;
    let is_corrected = |was: &Matter| is_renamed(was) || (&was.person, &was.division) != (&matter.person, &matter.division);
    let corrected = matter.is_open() && before.is_some_and(is_corrected);
    // It was sent back and accepted anew between two looks: state and department are the same, the last day is not.
    let has_new_clock = before.is_some_and(|was| was.accepted_at != matter.accepted_at);
    if !matter.partner.is_empty() && !is_empty && (had != matter.partner || ended || corrected || has_new_clock) {
        tellings.push(telling(&matter.partner, "work", said(matter, "upsert", whole(work, matter)?)));
    }
    // Not by its length: a long course grows no more.
    let has_step = before.is_none_or(|before| before.course != matter.course);
    let Some(step) = matter.course.last().filter(|_| matter.state != JOINED && has_step) else {
        return Ok(tellings);
    };
    // Platforms know by themselves that nobody has judged the work.
    if step.act == "evaluate" && step.by == SYSTEM {
        return Ok(tellings);
    }
    let always = matches!(step.act.as_str(), "progress" | "escalate");
    let moved = has_new_clock || before.is_none_or(|before| before.state != matter.state);
    let is_news = |one: &&Request| always || one.status != matter.state && (moved || work.brought.contains(&one.object_id));
    for request in work.requests_of(&matter.id).into_iter().filter(is_news) {
        let partner = partners::platform(&work.desk.agreements, &request.system, &request.request_no);
        let Some(partner) = partner else { continue };
        let record = answer(&work.desk.keys, matter, request)?;
        tellings.push(telling(&partner.slug, &request.object_id, said(matter, "upsert", record)));
    }
    Ok(tellings)
}

fn said(matter: &Matter, op: &str, record: Value) -> Said {
    Said {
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

/// For the department: what any platform says of the applicant, form and materials, and the state of the matter.
fn whole(work: &Work<'_>, matter: &Matter) -> Result<Value, Error> {
    let mut record = Map::new();
    for request in work.requests_of(&matter.id) {
        let said = serde_json::from_slice::<Map<String, Value>>(&store::sealed::open(&work.desk.keys, &request.record)?);
        let mut said = said.unwrap_or_default();
        // The record has the key of its day: since a merge that is retired, since a split it may be a namesake's.
        if !said.is_empty() && !request.person.is_empty() {
            said.insert("applicant_key".to_owned(), json!(request.person));
        }
        for (name, value) in said {
            record.entry(name).or_insert(value);
        }
    }
    record.insert("request_no".to_owned(), json!(matter.number));
    Ok(over(record, matter))
}

/// See [`Matter::applicant`].
pub(super) fn applicant(work: &Work<'_>, matter: &Matter) -> Result<String, Error> {
    let record = whole(work, matter)?;
    let named = json!([matter.id, record["applicant_name"], record["applicant_id_number"]]);
    Ok(KeyedHash::new(&work.desk.keys.hmac).hex(&named.to_string())[..16].to_owned())
}

/// For a platform: its own number, and how far it is.
fn answer(keys: &Keys, matter: &Matter, request: &Request) -> Result<Value, Error> {
    let mut record = Map::from_iter([("request_no".to_owned(), json!(request.request_no))]);
    record.extend(result(keys, matter)?.map(|result| ("result".to_owned(), result)));
    let mut record = over(record, matter);
    // A record needs a department: until an officer names the next, it is the one that gave the matter back.
    if matter.dept.is_empty()
        && let Some(last) = matter.returned.iter().rfind(|dept| !dept.is_empty())
    {
        record["dept"] = json!(last);
    }
    Ok(record)
}

fn over(mut record: Map<String, Value>, matter: &Matter) -> Value {
    record.extend(matter.status().as_object().cloned().unwrap_or_default());
    Value::Object(record)
}

/// What the agreement of a partner shows of the state of a matter today; nothing if none covers it.
pub(super) fn agreed(desk: &Desk, partner: &str, matter: &Matter, result: Option<Value>) -> Option<Outgoing> {
    // Where nothing is to be shown it is judged as a deletion is: a `where` on what only the request says does not speak against it.
    let op = if result.is_some() { "upsert" } else { "delete" };
    let record = over(result.map(|result| ("result".to_owned(), result)).into_iter().collect(), matter);
    let event = event(&matter.id, &said(matter, op, record));
    desk.agreements.on_request(partner, &event, clock::today())
}

/// Decision and document of a matter, in plain.
pub(super) fn result(keys: &Keys, matter: &Matter) -> Result<Option<Value>, Error> {
    store::sealed::json(keys, &matter.result)
}

/// Writes what is to be told, as part of the change that it tells of.
pub(super) async fn note(tx: &mut Tx, keys: &Keys, tellings: &[Telling]) -> Result<(), Error> {
    if tellings.is_empty() {
        return Ok(());
    }
    let row = |one: &Telling| json!([one.id, one.matter, one.partner, keys.seal(json!(one.said).to_string().as_bytes())]);
    let rows: Value = tellings.iter().map(row).collect();
    let sql = "INSERT INTO service_telling (id, matter, partner, body, state, at) \
               SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 'due', $2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(sql, &[(&rows).into(), clock::millis().into()]).await.map(|_| ())
}

/// Everything in it is from the telling, so that the same telling is the same bytes.
pub(super) fn event(id: &str, said: &Said) -> Event {
    let at = clock::second_of(said.at);
    let event = EventId::derive(&SYSTEM.into(), "service-request", id, &ContentHash::of(&Value::Null), said.version);
    let overdue = Quality { rule: "overdue".to_owned(), level: QualityLevel::Warn, field: "due_at".to_owned() };
    let mut told = Event {
        kind: format!("service-request.{}", said.op),
        subject: said.matter.clone(),
        time: clock::rfc3339(at),
        division: said.division.clone(),
        sequence: said.version,
        partitionkey: PartitionKey::new(said.matter.as_str()),
        bookdate: clock::iso_date(at.date()),
        ..Event::new(SYSTEM, event, "service-request", said.record.clone())
    };
    told.data.quality.extend(said.overdue.then_some(overdue));
    told
}
