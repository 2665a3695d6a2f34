//! Stores routed disaster reports as part of the router's batch transaction.

use std::collections::BTreeMap;

use super::{person_lists, population, repository};
use db::{Error, Tx, rounds};
use model::event::Event;
use settings::keys::Keys;

/// Stores the disaster reports and population figures among the routed events, in the router's transaction.
///
/// # Errors
/// The database failed.
pub async fn store_reports<'a>(tx: &mut Tx, keys: &Keys, events: impl Iterator<Item = &'a Event>) -> Result<(), Error> {
    let (reports, others): (Vec<&Event>, Vec<&Event>) = events.partition(|event| event.dataset_name() == "disaster-report");
    population::store_populations(tx, &others).await?;
    if reports.is_empty() {
        return Ok(());
    }
    // Person lists and figures may be stored under different keys.
    person_lists::store_lists(tx, keys, &latest_by_subject(&reports)).await?;
    for round in rounds(versions_by_report(&reports)) {
        store(tx, round).await?;
    }
    Ok(())
}

/// Groups disaster report events by report key, dropping a version whose number is lower than an earlier one's. All other
/// versions are kept, because resubmitting a report resets its approvals.
fn versions_by_report<'a>(reports: &[&'a Event]) -> Vec<Vec<&'a Event>> {
    let mut versions = BTreeMap::<&str, Vec<&Event>>::new();
    for &event in reports {
        let versions = versions.entry(key_of(event)).or_default();
        versions.extend(versions.last().is_none_or(|previous| previous.sequence <= event.sequence).then_some(event));
    }
    versions.into_values().collect()
}

async fn store(tx: &mut Tx, versions: Vec<&Event>) -> Result<(), Error> {
    let (deletions, upserts): (Vec<&Event>, Vec<&Event>) = versions.into_iter().partition(|event| event.is_deletion());
    if !upserts.is_empty() {
        repository::upsert_reports(tx, &upserts).await?;
    }
    if !deletions.is_empty() {
        let keys: Vec<&str> = deletions.into_iter().map(key_of).collect();
        repository::delete_reports(tx, &keys).await?;
    }
    Ok(())
}

/// Returns the event with the highest version number for each subject (the source's key of a disaster report). On a tie, the
/// later event wins.
fn latest_by_subject<'a>(reports: &[&'a Event]) -> Vec<&'a Event> {
    let mut last: BTreeMap<&str, &Event> = BTreeMap::new();
    for &event in reports {
        if last.get(event.subject.as_str()).is_none_or(|known| known.sequence <= event.sequence) {
            last.insert(&event.subject, event);
        }
    }
    last.into_values().collect()
}

/// Returns the `report_key` of a disaster report event, falling back to the event's subject. A source may use its own row keys,
/// and a deletion may carry only the subject.
fn key_of(event: &Event) -> &str {
    event.data.record["report_key"].as_str().unwrap_or(&event.subject)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ministry_report;
    use db::Store;
    use model::clock;
    use serde_json::json;

    /// The workbook for the ministry must still show the figures that were submitted.
    #[tokio::test]
    async fn a_resubmitted_report_updates_its_division_and_keeps_the_sent_figures() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        for (sequence, (status, dead)) in (1..).zip([("REPORTED", 12), ("ENTERED", 13), ("PROV_CHECKED", 14)]) {
            let record = json!({ "report_key": "r", "event_no": "e", "division_code": format!("22022110{sequence}000"), "seq": 1,
                "report_type": "INITIAL", "status": status, "indicators": { "A03": dead } });
            let event = Event { sequence, ..Event::new("toy", format!("e{sequence}").into(), "disaster-report", record) };
            let mut tx = store.begin().await.unwrap();
            store_reports(&mut tx, &keys, [event].iter()).await.unwrap();
            tx.commit().await.unwrap();
        }
        let reports = crate::load(&store, "e", "220221103").await.unwrap();
        let overview = ministry_report::ministry_overview("e", &reports, "220000000000", clock::millis());
        assert_eq!((&overview.verified.totals["A03"], &overview.reported.totals["A03"]), (&json!(14), &json!(12)));
    }

    /// Otherwise report `1.0` would become report 0, which never counts.
    #[tokio::test]
    async fn parses_integers_written_as_floats() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let events = [
            ("disaster-report", json!({ "report_key": "r", "seq": 1.0 })),
            ("grassroots-unit", json!({ "unit_code": "220171001001", "population": 700.0, "households": 100 })),
            ("grassroots-unit", json!({ "unit_code": "220171001002", "households": 10.0 })),
        ]
        .map(|(dataset, record)| Event::new("toy", "e1".into(), dataset, record));
        let mut tx = store.begin().await.unwrap();
        store_reports(&mut tx, &keys, events.iter()).await.unwrap();
        tx.commit().await.unwrap();
        let sql = "SELECT (SELECT seq FROM disaster_report), (SELECT CAST(SUM(population) AS BIGINT) FROM unit_population)";
        let rows = store.read(sql, &[]).await.unwrap();
        assert_eq!((rows[0].int(0), rows[0].int(1)), (1, 730));
    }

    /// Otherwise it would stay returned, and its deaths would be missing from the totals.
    #[tokio::test]
    async fn a_report_changed_and_reverted_in_one_batch_is_resubmitted() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let version = |dead: u8| {
            let record = json!({ "report_key": "r", "status": "ENTERED", "indicators": { "A03": dead } });
            Event::new("toy", format!("e{dead}").into(), "disaster-report", record)
        };
        for batch in [vec![version(3)], vec![version(4), version(3)]] {
            store.write("UPDATE disaster_report SET status = 'RETURNED'", &[]).await.unwrap();
            let mut tx = store.begin().await.unwrap();
            store_reports(&mut tx, &keys, batch.iter()).await.unwrap();
            tx.commit().await.unwrap();
        }
        let row = store.read("SELECT status, event_id FROM disaster_report", &[]).await.unwrap().remove(0);
        assert_eq!((row.str(0), row.str(1)), ("ENTERED", "e3"));
    }
}
