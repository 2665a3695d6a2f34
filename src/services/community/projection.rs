//! Stores platform requests, and the cases that result from them, in the router's batch transaction.

use std::collections::BTreeMap;

use serde_json::Value;
use time::{Date, OffsetDateTime, format_description::well_known::Rfc3339};

use super::{
    applicant::Applicants,
    placeholder_applicants,
    repository::requests::{self, CaseVersion, LatestCase, RequestVersion},
    request::status_log_entry,
};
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

/// Stores the `service-request` records among routed events for later processing, and links assistance cases and entitlements
/// to the service requests that they answer. Runs in the router's transaction.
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
                deletions.push((object.as_str(), event.sequence));
            } else {
                upserts.push(row(keys, object, event, &applicants.apply_version(object, event)));
            }
        }
        if !upserts.is_empty() {
            requests::upsert(tx, &upserts, now).await?;
        }
        if !deletions.is_empty() {
            requests::mark_deleted(tx, &deletions).await?;
        }
    }
    Ok(())
}

/// Links assistance cases and entitlements to the service requests that they resulted from, and detaches those that no longer
/// match. Consecutive versions of a case are written as one row while they name the same citizen. A version that names another
/// citizen is written after them, by a separate statement.
async fn store_cases(tx: &mut Tx, events: &[&Event]) -> Result<(), Error> {
    let (mut rows, mut versions) = (BTreeMap::<String, Vec<CaseVersion>>::new(), BTreeMap::<String, LatestCase>::new());
    for event in events {
        let (object, is_deleted) = (event.object_id(), event.is_deletion());
        versions.insert(object.clone(), LatestCase { sequence: event.sequence, is_deleted, at: time_of(event) });
        if is_deleted || is_undated_and_over(event) {
            continue;
        }
        let Some(mut row) = case_row(object, event) else { continue };
        let earlier = rows.entry(row.object_id.clone()).or_default();
        if let Some(before) = earlier.pop_if(|before| before.person == row.person) {
            row.status_log.insert_str(0, &before.status_log);
        }
        earlier.push(row);
    }
    let mut linked = 0;
    for round in rounds(rows.into_values()) {
        linked += requests::link_cases(tx, &round, placeholder_applicants::MAX_CONCURRENT_MATTERS).await?;
    }
    requests::prune_case_links(tx, &versions, linked > 0).await
}

/// Returns whether [`store_events`] uses the records of this dataset.
pub fn follows(dataset: &str) -> bool {
    dataset == "service-request" || DATASETS.contains(&dataset)
}

/// Builds the database row for one version of a platform request. `accumulated` is the applicant data merged from all its
/// versions, which is stored encrypted for the department.
fn row<'a>(keys: &Keys, object_id: &'a str, event: &'a Event, accumulated: &Value) -> RequestVersion<'a> {
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let reported_at = time_of(event);
    RequestVersion {
        object_id,
        system: event.system_name(),
        request_no: text("request_no"),
        origin_no: text("origin_no"),
        person: text("applicant_key"),
        item: text("item_code"),
        division: text("division_code"),
        status: text("status"),
        score: integer(&record["score"]).unwrap_or(0),
        reported_at,
        accepted_at: millis(&record["accepted_at"]),
        completed_at: millis(&record["completed_at"]),
        sequence: event.sequence,
        event_id: event.id.as_str(),
        named: i64::from(accumulated["applicant_name"].is_string()),
        status_log: status_log_entry(text("status"), reported_at),
        encrypted_record: keys.seal(accumulated.to_string().as_bytes()),
    }
}

/// Returns the space-separated codes of the service items that a citizen applies for to get this kind of assistance case or
/// entitlement, such as `01008 01009` for the category `TA`. An empty string means every item of its source system.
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

/// Returns whether a case is ended or suspended and has no real start date. Its start date was then derived from, say, its last
/// change or a birthday month. Such a case may be years old, so it must not match a new application.
fn is_undated_and_over(event: &Event) -> bool {
    matches!(event.data.record["status"].as_str(), Some("SUSPENDED" | "TERMINATED" | "suspended" | "ended"))
        && event.data.quality.iter().any(|one| matches!(one.rule.as_str(), "apply-date-not-recorded" | "from-month-derived"))
}

/// Builds the row that links an assistance case or entitlement to the service requests that it answers. Returns `None` if the
/// record has no valid start date.
fn case_row(object_id: String, event: &Event) -> Option<CaseVersion<'_>> {
    let dataset = event.dataset_name();
    let record = &event.data.record;
    let text = |field: &str| record[field].as_str().unwrap_or_default();
    let (person, number, day) = if dataset == "assistance-case" {
        (text("applicant_key"), text("case_no"), date::cn_date(text("apply_date")).ok()?)
    } else {
        (text("person_key"), text("entitlement_no"), last_day(text("from_month"))?)
    };
    let until = clock::midnight(day.next_day()?);
    let at = time_of(event);
    Some(CaseVersion {
        object_id,
        system: event.system_name(),
        dataset,
        case_no: number,
        person,
        status: text("status"),
        reported_at: at,
        sequence: event.sequence,
        until,
        items: answered_by(record),
        status_log: status_log_entry(text("status"), at),
    })
}

/// Returns the last day of a month given as `yyyymm`.
fn last_day(month: &str) -> Option<Date> {
    let first = date::cn_date(&format!("{}-{}-01", month.get(..4)?, month.get(4..6)?)).ok()?;
    first.replace_day(first.month().length(first.year())).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Event, Keys, case_row, clock, last_day, row};

    /// A score that is not parsed would be replaced by the default of 5.
    #[test]
    fn parses_a_score_written_as_a_float() {
        for score in ["1", "1.0", "1e0", "10e-1"] {
            let score: serde_json::Value = serde_json::from_str(score).unwrap();
            let event = Event::new("toy", "e1".into(), "service-request", json!({ "status": "EVALUATED", "score": score }));
            assert_eq!(row(&Keys::dry_run(), "o", &event, &event.data.record).score, 1, "{score}");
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
            assert_eq!(row(&Keys::dry_run(), "o", &event, &event.data.record).reported_at, expected, "{time}");
            assert_eq!(case_row("o".to_owned(), &event).unwrap().reported_at, expected, "{time}");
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
