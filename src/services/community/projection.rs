//! Stores platform requests, and the cases that result from them, in the router's batch transaction.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use time::{Date, OffsetDateTime, format_description::well_known::Rfc3339};

use super::{applicant::Applicants, placeholder_applicants, request::status_log_entry};
use db::{Error, Tx, rounds};
use model::{china::date, clock, event::Event, schema::integer};
use settings::keys::Keys;

/// The datasets that contain cases. `config/service_cases.csv` has a row for each of their statuses.
const DATASETS: [&str; 2] = ["assistance-case", "welfare-entitlement"];

/// Parses an RFC 3339 time into Unix milliseconds. Returns 0 for invalid input, which schema validation has already rejected.
fn millis(value: &Value) -> i64 {
    let moment = value.as_str().and_then(|text| OffsetDateTime::parse(text, &Rfc3339).ok());
    moment.map_or(0, |moment| moment.unix_timestamp() * 1000)
}

/// Returns the event's time in Unix milliseconds, truncated to seconds like the times in its record. No schema validates this
/// time.
fn time_of(event: &Event) -> i64 {
    event.moment().unix_timestamp() * 1000
}

/// Stores the requests and cases among routed events by object ID, in the router's transaction.
///
/// # Errors
/// The database failed.
pub async fn store_events<'a>(tx: &mut Tx, keys: &Keys, events: impl Iterator<Item = &'a Event> + Clone) -> Result<(), Error> {
    let mut requests: BTreeMap<String, Vec<&Event>> = BTreeMap::new();
    for event in events.clone().filter(|event| event.dataset_name() == "service-request") {
        requests.entry(event.object_id()).or_default().push(event);
    }
    store_requests(tx, keys, &requests).await?;
    let cases: Vec<&Event> = events.filter(|event| DATASETS.contains(&event.dataset_name())).collect();
    if cases.is_empty() { Ok(()) } else { store_cases(tx, &cases).await }
}

async fn store_requests(tx: &mut Tx, keys: &Keys, requests: &BTreeMap<String, Vec<&Event>>) -> Result<(), Error> {
    if requests.is_empty() {
        return Ok(());
    }
    let (now, mut applicants) = (clock::millis(), Applicants::read(tx, keys, requests.keys()).await?);
    for round in rounds(requests.iter().map(|(object, versions)| versions.iter().map(|event| (object, *event)).collect())) {
        let (mut upserts, mut deletions) = (Vec::new(), Vec::new());
        for (object, event) in round {
            if event.is_deletion() {
                deletions.push(json!([object, event.sequence]));
            } else {
                upserts.push(row(keys, object, event, &applicants.apply_version(object, event)));
            }
        }
        if !upserts.is_empty() {
            tx.execute(
                &UPSERT.replace("{kept}", APPEND_PREVIOUS_VERSION),
                &[Value::Array(upserts).to_string().into(), now.into()],
            )
            .await?;
        }
        if !deletions.is_empty() {
            tx.execute(&DELETED.replace("{kept}", APPEND_PREVIOUS_VERSION), &[Value::Array(deletions).to_string().into()])
                .await?;
        }
    }
    Ok(())
}

/// Links cases to matters. Consecutive versions of a case for the same citizen collapse into one row. Versions for a
/// different citizen are written in the next round.
async fn store_cases(tx: &mut Tx, events: &[&Event]) -> Result<(), Error> {
    let (mut rows, mut versions) = (BTreeMap::<String, Vec<Value>>::new(), BTreeMap::<String, Value>::new());
    for event in events {
        let (object, is_deleted) = (event.object_id(), event.is_deletion());
        versions.insert(object.clone(), json!([object, event.sequence, i64::from(is_deleted), time_of(event)]));
        if is_deleted || is_undated_and_over(event) {
            continue;
        }
        let Some((object, mut row)) = case_row(object, event) else { continue };
        let earlier = rows.entry(object).or_default();
        if let Some(before) = earlier.pop_if(|before| before["p"] == row["p"]) {
            row["w"] = concat_status_logs(&before, &row);
        }
        earlier.push(row);
    }
    let mut linked = 0;
    for round in rounds(rows.into_values()) {
        linked += tx
            .execute(CASES, &[Value::Array(round).to_string().into(), placeholder_applicants::MAX_CONCURRENT_MATTERS.into()])
            .await?;
    }
    let versions = Value::Array(versions.into_values().collect()).to_string();
    tx.execute(GONE, &[versions.as_str().into()]).await?;
    if linked > 0 {
        tx.execute(UNLINK_SURPLUS_CASES, &[versions.into()]).await?;
    }
    Ok(())
}

/// Returns whether [`store_events`] uses the records of this dataset.
pub fn follows(dataset: &str) -> bool {
    dataset == "service-request" || DATASETS.contains(&dataset)
}

/// Builds the input row for `UPSERT`. `accumulated` is the accumulated record to send to the department.
fn row(keys: &Keys, object: &str, event: &Event, accumulated: &Value) -> Value {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let reported_at = time_of(event);
    json!({ "id": object, "sys": event.system_name(), "no": text("request_no"), "from": text("origin_no"),
        "p": text("applicant_key"), "i": text("item_code"), "div": text("division_code"), "st": text("status"),
        "sc": integer(&record["score"]).unwrap_or(0), "at": reported_at, "acc": millis(&record["accepted_at"]),
        "comp": millis(&record["completed_at"]), "seq": event.sequence, "ev": event.id.as_str(),
        "named": i64::from(accumulated["applicant_name"].is_string()), "w": status_log_entry(text("status"), reported_at),
        "rec": keys.seal(accumulated.to_string().as_bytes()) })
}

/// Concatenates the status logs of two case rows.
fn concat_status_logs(previous: &Value, current: &Value) -> Value {
    json!([previous, current].map(|row| row["w"].as_str().unwrap_or_default()).concat())
}

/// SQL expression that appends the version being overwritten to a request's status log (the column `words`), in the format that
/// `PlatformRequest::earlier` parses. The log is reset when it gets too long, so that it cannot grow forever if nobody processes
/// it.
const APPEND_PREVIOUS_VERSION: &str = "CASE WHEN length(service_request.words) < 16000 THEN service_request.words || service_request.status \
     || ' ' || service_request.said_at || ' ' || service_request.accepted_at || ' ' || service_request.completed_at \
     || ' ' || service_request.score || ', ' ELSE '' END";

/// Marks a request that its platform deleted as withdrawn.
const DELETED: &str = "UPDATE service_request SET status = 'WITHDRAWN', news = 1, sequence = CAST(value ->> 1 AS BIGINT), \
     words = CASE WHEN status = 'WITHDRAWN' THEN words ELSE {kept} END \
     FROM {rows} WHERE object_id = value ->> 0 AND sequence <= CAST(value ->> 1 AS BIGINT)";

/// Upserts requests. Stale versions are ignored. A redelivered event is not flagged as changed, or its platform would be
/// notified twice. Resubmitting a withdrawn or declined request clears its acceptance time.
const UPSERT: &str = "INSERT INTO service_request (object_id, system, request_no, origin_no, person, item, division, status, score, \
     first_at, said_at, accepted_at, completed_at, sequence, event_id, named, record, matter, link, news, noted_at, words) \
     SELECT value ->> 'id', value ->> 'sys', value ->> 'no', value ->> 'from', value ->> 'p', value ->> 'i', value ->> 'div', value ->> 'st', \
     CAST(value ->> 'sc' AS BIGINT), CAST(value ->> 'at' AS BIGINT), CAST(value ->> 'at' AS BIGINT), CAST(value ->> 'acc' AS BIGINT), \
     CAST(value ->> 'comp' AS BIGINT), CAST(value ->> 'seq' AS BIGINT), value ->> 'ev', CAST(value ->> 'named' AS BIGINT), value ->> 'rec', \
     '', '', 1, $2, value ->> 'w' FROM {rows} WHERE true \
     ON CONFLICT (object_id) DO UPDATE SET person = excluded.person, item = excluded.item, division = excluded.division, \
     status = excluded.status, said_at = excluded.said_at, sequence = excluded.sequence, event_id = excluded.event_id, \
     score = CASE WHEN excluded.score > 0 THEN excluded.score ELSE service_request.score END, \
     accepted_at = CASE WHEN excluded.accepted_at > 0 THEN excluded.accepted_at \
     WHEN service_request.status IN ('NOT_ACCEPTED', 'WITHDRAWN') AND excluded.status = 'SUBMITTED' THEN 0 \
     ELSE service_request.accepted_at END, \
     completed_at = CASE WHEN excluded.completed_at > 0 AND (excluded.status <> 'EVALUATED' OR service_request.completed_at = 0) \
     THEN excluded.completed_at ELSE service_request.completed_at END, \
     origin_no = CASE WHEN excluded.origin_no <> '' THEN excluded.origin_no ELSE service_request.origin_no END, \
     record = CASE WHEN excluded.named >= service_request.named THEN excluded.record ELSE service_request.record END, \
     named = CASE WHEN excluded.named >= service_request.named THEN excluded.named ELSE service_request.named END, \
     news = CASE WHEN excluded.event_id = service_request.event_id THEN service_request.news ELSE 1 END, \
     words = CASE WHEN excluded.event_id = service_request.event_id THEN service_request.words ELSE {kept} || excluded.words END, \
     noted_at = excluded.noted_at WHERE excluded.sequence >= service_request.sequence";

/// Links cases to the matters that they answer:
/// - A case matches matters that were open when it was applied for. An older case matches none.
/// - Retired person keys match too. A request often lacks the ID number that its case supplies, and a merge may overtake the
///   case's batch.
/// - The case's kind determines the service items, whichever system sent it. The system decides only if the kind maps to no item.
/// - An ended matter is updated only when its rejected case is approved after all.
/// - The case of a placeholder applicant keeps its matters and gets no new matters.
/// - Stale versions are ignored, and new statuses are appended to unprocessed statuses.
const CASES: &str = "WITH today AS (SELECT value, \
        COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = value ->> 'p'), value ->> 'p') AS k FROM {rows}), \
     named AS (SELECT value, k FROM today UNION ALL SELECT value, r.old_key FROM today CROSS JOIN person_redirect r WHERE r.new_key = today.k), \
     counted AS (SELECT value, k, \
        (SELECT 1 FROM service_matter o WHERE o.person = named.k AND o.ended_at + 0 = 0 LIMIT 1 OFFSET $2) AS crowd FROM named), \
     near AS (SELECT value, k, o.id FROM counted CROSS JOIN service_matter o WHERE crowd IS NULL AND o.person = counted.k \
        UNION ALL SELECT value, k, c.matter FROM counted CROSS JOIN service_case c WHERE crowd = 1 AND c.object_id = value ->> 'id') \
     INSERT INTO service_case (object_id, matter, system, dataset, case_no, status, said_at, sequence, news, words) \
     SELECT value ->> 'id', m.id, value ->> 'sys', value ->> 'set', value ->> 'no', value ->> 'st', CAST(value ->> 'at' AS BIGINT), \
     CAST(value ->> 'seq' AS BIGINT), 1, value ->> 'w' FROM near n CROSS JOIN service_matter m \
     WHERE m.id = n.id AND m.person || '' = n.k AND m.system <> '' \
     AND (m.ended_at = 0 OR value ->> 'st' IN ('APPROVED', 'IN_BENEFIT') AND EXISTS (SELECT 1 FROM service_case c \
        WHERE c.object_id = value ->> 'id' AND c.matter = m.id AND c.status IN ('REJECTED', 'NOT_ACCEPTED', 'GONE'))) \
     AND m.opened_at < CAST(value ->> 'until' AS BIGINT) \
     AND (value ->> 'items' = '' AND m.system = value ->> 'sys' OR value ->> 'items' LIKE '%' || m.item || '%') \
     ON CONFLICT (object_id, matter) DO UPDATE SET status = excluded.status, said_at = excluded.said_at, sequence = excluded.sequence, \
     news = 1, words = CASE WHEN service_case.news = 1 AND length(service_case.words) < 4000 \
     THEN service_case.words || excluded.words ELSE excluded.words END WHERE excluded.sequence >= service_case.sequence";

/// Marks a case as `GONE` for its open matters when it is deleted, or when [`CASES`] skipped the matter because the case now
/// belongs to another citizen. Each input row has the case, its sequence, 1 for a deletion, and the time.
const GONE: &str = "UPDATE service_case SET status = 'GONE', sequence = CAST(value ->> 1 AS BIGINT), \
     said_at = CAST(value ->> 3 AS BIGINT), words = CASE WHEN news = 1 THEN words ELSE '' END, news = 1 FROM {rows} \
     WHERE object_id = value ->> 0 AND status <> 'GONE' AND sequence - CAST(value ->> 2 AS BIGINT) < CAST(value ->> 1 AS BIGINT) \
     AND EXISTS (SELECT 1 FROM service_matter m WHERE m.id = service_case.matter AND m.ended_at + 0 = 0)";

/// Unlinks a case from a matter that has another case, if it is the only case of a different matter. A citizen who applies
/// twice has two cases, and the later case matches both matters.
///
/// A system and its successor may both report a case, so for the later matter only the cases of one system are counted.
const UNLINK_SURPLUS_CASES: &str = "DELETE FROM service_case AS c WHERE c.object_id IN (SELECT value ->> 0 FROM {rows}) AND c.status <> 'GONE' \
     AND EXISTS (SELECT 1 FROM service_case o WHERE o.matter = c.matter AND o.object_id <> c.object_id AND o.status <> 'GONE') \
     AND EXISTS (SELECT 1 FROM service_case s CROSS JOIN service_matter m WHERE s.object_id = c.object_id AND s.status <> 'GONE' \
        AND m.id = s.matter AND m.state NOT IN ('JOINED', 'WITHDRAWN', 'NOT_ACCEPTED') AND NOT EXISTS \
        (SELECT 1 FROM service_case o WHERE o.matter = s.matter AND o.object_id <> s.object_id AND o.status <> 'GONE' \
        AND (o.system = s.system OR m.opened_at <= (SELECT w.opened_at FROM service_matter w WHERE w.id = c.matter))))";

/// Returns the service item codes that a case or entitlement of this kind answers. Empty means every item of its system.
fn answered_by(record: &Value) -> &'static str {
    match record["category"].as_str().or_else(|| record["kind"].as_str()).unwrap_or_default() {
        "UD" => "01001",
        "RD" => "01005",
        "LI" => "01006",
        "TK" => "01007",
        "TA" => "01008 01009",
        "SENIOR" if record["amount_month"].as_str().is_some_and(|yuan| yuan.contains(|c| matches!(c, '1'..='9'))) => {
            "01016 01017"
        }
        // A senior card without a payment is not an allowance.
        "SENIOR" => "01016",
        "SENIOR_SERVICE" => "01021",
        "ORPHAN" => "01022",
        "CHILD_DIFFICULTY" => "01023",
        "DIS_LIVING" => "01025",
        "DIS_CARE" => "01026",
        // The family of a conscript.
        "VETERAN" if record["basis"]["veteran_type"] == "91" => "01030",
        "VETERAN" => "01029",
        "EX_SERVICE" => "01031",
        _ => "",
    }
}

/// Returns whether a case has ended or is suspended and its start date is only a substitute, such as its last change or a
/// birthday month. It may be years old, so it must not match a new application.
fn is_undated_and_over(event: &Event) -> bool {
    matches!(event.data.record["status"].as_str(), Some("SUSPENDED" | "TERMINATED" | "suspended" | "ended"))
        && event.data.quality.iter().any(|one| matches!(one.rule.as_str(), "apply-date-not-recorded" | "from-month-derived"))
}

/// Builds the input row for `CASES`. `until` is the end of the day or month in which the case started.
fn case_row(object: String, event: &Event) -> Option<(String, Value)> {
    let dataset = event.dataset();
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let (person, number, day) = if dataset.as_str() == "assistance-case" {
        (text("applicant_key"), text("case_no"), date::cn_date(text("apply_date")).ok()?)
    } else {
        (text("person_key"), text("entitlement_no"), last_day(text("from_month"))?)
    };
    let until = clock::midnight(day.next_day()?);
    let at = time_of(event);
    let row = json!({ "id": object, "sys": event.system_name(), "set": dataset.as_str(), "no": number, "p": person,
        "st": text("status"), "at": at, "seq": event.sequence, "until": until, "items": answered_by(record),
        "w": status_log_entry(text("status"), at) });
    Some((object, row))
}

/// Returns the last day of a month given as `yyyymm`.
fn last_day(month: &str) -> Option<Date> {
    let first = date::cn_date(&format!("{}-{}-01", month.get(..4)?, month.get(4..6)?)).ok()?;
    first.replace_day(first.month().length(first.year())).ok()
}

#[cfg(test)]
mod tests {
    use super::{Event, Keys, case_row, clock, json, last_day, row};

    /// A score that is not parsed would be replaced by the default of 5.
    #[test]
    fn parses_a_score_written_as_a_float() {
        for score in ["1", "1.0", "1e0", "10e-1"] {
            let score: serde_json::Value = serde_json::from_str(score).unwrap();
            let event = Event::new("toy", "e1".into(), "service-request", json!({ "status": "EVALUATED", "score": score }));
            assert_eq!(row(&Keys::dry_run(), "o", &event, &event.data.record)["sc"], 1, "{score}");
        }
    }

    /// A fallback to 1970 would make a matter overdue as soon as it opens.
    #[test]
    fn event_time_defaults_to_china_time_and_then_to_the_book_date() {
        let (nine, midnight) = (1_499_043_600_000_i64, 1_499_097_600_000_i64);
        let mut event = Event::new("temp-aid", "e".into(), "assistance-case", json!({ "apply_date": "2017-07-03" }));
        event.bookdate = "2017-07-04".to_owned();
        for (time, expected) in [
            ("2017-07-03T01:00:00.250Z", nine),
            ("2017-07-03T09:00:00", nine),
            ("2017-07-03 09:00:00", nine),
            ("0000-00-00 00:00:00", midnight),
            ("", midnight),
        ] {
            event.time = time.to_owned();
            assert_eq!(row(&Keys::dry_run(), "o", &event, &event.data.record)["at"], expected, "{time}");
            assert_eq!(case_row("o".to_owned(), &event).unwrap().1["at"], expected, "{time}");
        }
    }

    /// An allowance that started in February must not match an application of 3 March.
    #[test]
    fn last_day_stays_within_the_month() {
        for (month, last) in
            [("201702", "2017-02-28"), ("201602", "2016-02-29"), ("201706", "2017-06-30"), ("201712", "2017-12-31")]
        {
            assert_eq!(last_day(month).map(clock::iso_date).as_deref(), Some(last));
        }
    }
}
