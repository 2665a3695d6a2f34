//! The person lists attached to verified disaster reports: the dead and missing, owners of collapsed houses, and winter aid
//! recipients.
//!
//! They are the most sensitive part of a report. They are stored encrypted and never used in roll-ups. Reading unmasked names
//! requires a reason, which is recorded in the report's action journal.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::{NO_REASON, NO_REPORT};
use db::{Error, Store, Tx};
use errors::Fault;
use model::{china::text::mask, clock, event::Event};
use settings::keys::Keys;

/// One person list of a disaster report.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PersonList {
    pub report: String,
    /// `deaths`, `collapsed` or `winter-spring-aid`.
    pub kind: String,
    pub entries: i64,
    /// Each person's name, ID number, division and note. Masked unless the reader gave a reason.
    pub persons: Vec<Value>,
}

/// Replaces the stored person lists of routed reports. A report without lists removes its earlier lists.
///
/// Lists are keyed by the event's subject, because a deletion may carry nothing else and must always remove them.
pub(super) async fn store_lists(tx: &mut Tx, keys: &Keys, reports: &[&Event]) -> Result<(), Error> {
    let ids: Vec<Value> = reports.iter().map(|event| json!([event.subject])).collect();
    let sql = "DELETE FROM disaster_ledger WHERE report_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Value::Array(ids).to_string().into()]).await?;
    // A report may have several lists of one kind, such as one per village. They are stored as a single list.
    let mut lists: BTreeMap<(&str, &str), Vec<&Value>> = BTreeMap::new();
    for event in reports.iter().filter(|event| !event.is_deletion()) {
        for list in event.data.record["ledgers"].as_array().into_iter().flatten() {
            let kind = list["kind"].as_str().unwrap_or_default();
            lists.entry((event.subject.as_str(), kind)).or_default().extend(list["persons"].as_array().into_iter().flatten());
        }
    }
    let mut rows = Vec::new();
    for ((report, kind), persons) in lists {
        let sealed = keys.seal(json!(persons).to_string().as_bytes());
        rows.push(json!([report, kind, persons.len(), sealed]));
    }
    if !rows.is_empty() {
        let sql = "INSERT INTO disaster_ledger (report_key, kind, entries, body) \
                   SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows}";
        tx.execute(sql, &[Value::Array(rows).to_string().into()]).await?;
    }
    Ok(())
}

/// Loads a report's person lists. With `whole`, names and ID numbers are unmasked and the required reason is recorded.
///
/// # Errors
/// The report has no lists, or the database failed.
pub async fn read(store: &Store, keys: &Keys, report: &str, whole: bool, reason: &str) -> Result<Vec<PersonList>, Fault> {
    if whole && reason.trim().is_empty() {
        return Err(Fault::new(NO_REASON, "names and numbers are shown with a reason only").hint("say with --reason what for"));
    }
    let sql = "SELECT kind, entries, body FROM disaster_ledger WHERE report_key = $1 ORDER BY kind";
    let rows = store.read(sql, &[report.into()]).await.map_err(|error| error.fault())?;
    if rows.is_empty() {
        let fault = Fault::new(NO_REPORT, "there are no lists beside a report of this key");
        return Err(fault.hint("they come with verified reports; `civilhub disaster reports EVENT` shows them"));
    }
    if whole {
        let sql = "INSERT INTO disaster_act (report_key, revision, act, office, reason, at, late) VALUES ($1, 0, 'read-ledger', '', $2, $3, 0)";
        let reason = super::reason::redact_reason(reason);
        store.write(sql, &[report.into(), reason.into(), clock::millis().into()]).await.map_err(|error| error.fault())?;
    }
    let ledger = |row: &db::Row| {
        let persons: Vec<Value> = db::sealed::json(keys, row.str(2)).map_err(|error| error.fault())?;
        let persons = persons.into_iter().map(|person| if whole { person } else { masked(person) }).collect();
        Ok(PersonList { report: report.to_owned(), kind: row.text(0), entries: row.int(1), persons })
    };
    rows.iter().map(ledger).collect()
}

/// Masks a person for anyone who may see the report. Drops the note, because it may state a cause of death.
fn masked(person: Value) -> Value {
    let text = |field: &str| person[field].as_str().map(mask);
    json!({ "name": text("name"), "id_number": text("id_number"), "division_code": person["division_code"] })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The last one took the place of the others.
    #[tokio::test]
    async fn lists_of_one_kind_keep_all_their_persons() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let record = json!({ "ledgers": [
            { "kind": "deaths", "persons": [{ "name": "孙立" }, { "name": "王芳" }] },
            { "kind": "collapsed", "persons": [{ "name": "李明" }] },
            { "kind": "deaths", "persons": [{ "name": "周玉兰" }] },
        ] });
        let event = Event { subject: "r".to_owned(), ..Event::new("disaster-report", "e1".into(), "disaster-report", record) };
        let mut tx = store.begin().await.unwrap();
        store_lists(&mut tx, &keys, &[&event]).await.unwrap();
        tx.commit().await.unwrap();
        let lists = read(&store, &keys, "r", false, "").await.unwrap();
        let sizes: Vec<_> = lists.iter().map(|list| (list.kind.as_str(), list.entries, list.persons.len())).collect();
        assert_eq!(sizes, [("collapsed", 1, 1), ("deaths", 3, 3)]);
    }

    /// The deletion of a system with keys of its own left the report standing, though it named it.
    #[tokio::test]
    async fn every_deletion_takes_the_lists_and_one_that_names_the_report_takes_that() {
        let whole = json!({ "report_key": "r", "ledgers": [{ "kind": "deaths", "persons": [{ "name": "孙立" }] }] });
        for (deletion, reports) in [(json!({ "report_key": "r" }), 0), (json!({}), 1)] {
            let dir = tempfile::tempdir().unwrap();
            let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
            let mut batch = Vec::new();
            for (op, record, expected) in [("upsert", whole.clone(), (1, 1)), ("delete", deletion, (reports, 0))] {
                let event = Event::new("new-reports", op.into(), "disaster-report", record);
                // The report comes once more with its deletion: in one batch the lists stayed.
                batch.push(Event { subject: "17".to_owned(), kind: format!("disaster-report.{op}"), ..event });
                let mut tx = store.begin().await.unwrap();
                crate::store_reports(&mut tx, &keys, batch.iter()).await.unwrap();
                tx.commit().await.unwrap();
                let sql = "SELECT (SELECT COUNT(*) FROM disaster_report), (SELECT COUNT(*) FROM disaster_ledger)";
                let rows = store.read(sql, &[]).await.unwrap();
                assert_eq!((rows[0].int(0), rows[0].int(1)), expected, "{op}");
            }
        }
    }

    #[tokio::test]
    async fn a_list_under_newer_keys_is_not_one_without_persons() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let newer = Keys::dry_run().next().unwrap();
        let sql = "INSERT INTO disaster_ledger (report_key, kind, entries, body) VALUES ('r', 'deaths', 1, $1)";
        store.write(sql, &[newer.seal(b"[{}]").into()]).await.unwrap();
        let shut = read(&store, &Keys::dry_run(), "r", false, "").await.err().map(|fault| fault.code);
        assert_eq!(shut, Some(db::sealed::UNDECRYPTABLE));
        assert_eq!(read(&store, &newer, "r", false, "").await.unwrap()[0].persons.len(), 1);
    }
}
