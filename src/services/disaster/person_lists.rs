//! The person lists attached to verified disaster reports: the dead and missing, owners of collapsed houses, and winter aid
//! recipients.
//!
//! They are the most sensitive part of a report. They are stored encrypted and never used in roll-ups. Reading unmasked names
//! requires a reason, which is recorded in the report's action journal.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use super::{
    NO_REASON, NO_REPORT,
    repository::{self, NewPersonList, StoredPersonList},
};
use db::{Error, Store, Tx};
use errors::Fault;
use model::{china::text::mask, event::Event};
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

/// Replaces the encrypted person lists, such as the dead and missing, of these disaster reports. A report without lists removes
/// its earlier lists.
///
/// Lists are keyed by the event's subject, because a deletion may carry nothing else and must always remove them.
pub(super) async fn store_lists(tx: &mut Tx, keys: &Keys, reports: &[&Event]) -> Result<(), Error> {
    let subjects: Vec<&str> = reports.iter().map(|event| event.subject.as_str()).collect();
    repository::delete_person_lists(tx, &subjects).await?;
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
        rows.push(NewPersonList { report, kind, entries: persons.len(), body: sealed });
    }
    if !rows.is_empty() {
        repository::insert_person_lists(tx, &rows).await?;
    }
    Ok(())
}

/// Loads and decrypts the person lists, such as the dead and missing, of a disaster report. Names and resident ID numbers are
/// masked unless `unmasked` is set, which requires a `reason` that is logged in the report's action history.
///
/// # Errors
/// The report has no lists, or the database failed.
pub async fn read(store: &Store, keys: &Keys, report: &str, unmasked: bool, reason: &str) -> Result<Vec<PersonList>, Fault> {
    if unmasked && reason.trim().is_empty() {
        return Err(
            Fault::new(NO_REASON, "a reason is required to show names and ID numbers").hint("give the purpose with --reason")
        );
    }
    let rows = repository::person_lists(store, report).await.map_err(|error| error.fault())?;
    if rows.is_empty() {
        let fault = Fault::new(NO_REPORT, "the report with this key has no person lists");
        return Err(fault.hint("person lists come with verified reports. `civilhub disaster reports EVENT` shows the reports"));
    }
    if unmasked {
        let reason = super::reason::redact_reason(reason);
        repository::record_unmasked_read(store, report, &reason).await.map_err(|error| error.fault())?;
    }
    let list = |stored: StoredPersonList| {
        let persons: Vec<Value> = db::sealed::json(keys, &stored.body).map_err(|error| error.fault())?;
        let persons = persons.into_iter().map(|person| if unmasked { person } else { masked(person) }).collect();
        Ok(PersonList { report: report.to_owned(), kind: stored.kind, entries: stored.entries, persons })
    };
    rows.into_iter().map(list).collect()
}

/// Masks the name and resident ID number in one entry of a disaster report's person list. Drops the note, because it may state
/// a cause of death.
fn masked(person: Value) -> Value {
    let text = |field: &str| person[field].as_str().map(mask);
    json!({ "name": text("name"), "id_number": text("id_number"), "division_code": person["division_code"] })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn combines_lists_of_the_same_kind() {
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

    /// A source may use its own row keys as subjects.
    #[tokio::test]
    async fn a_deletion_removes_the_lists_and_the_report_that_it_names() {
        let whole = json!({ "report_key": "r", "ledgers": [{ "kind": "deaths", "persons": [{ "name": "孙立" }] }] });
        for (deletion, reports) in [(json!({ "report_key": "r" }), 0), (json!({}), 1)] {
            let dir = tempfile::tempdir().unwrap();
            let (store, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
            let mut batch = Vec::new();
            for (op, record, expected) in [("upsert", whole.clone(), (1, 1)), ("delete", deletion, (reports, 0))] {
                let event = Event::new("new-reports", op.into(), "disaster-report", record);
                // The report is sent again in the same batch as its deletion.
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
    async fn an_undecryptable_list_is_an_error_and_not_empty() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        let newer = Keys::dry_run().next().unwrap();
        let sql = "INSERT INTO disaster_ledger (report_key, kind, entries, body) VALUES ('r', 'deaths', 1, $1)";
        store.write(sql, &[newer.seal(b"[{}]").into()]).await.unwrap();
        let error_code = read(&store, &Keys::dry_run(), "r", false, "").await.err().map(|fault| fault.code);
        assert_eq!(error_code, Some(db::sealed::UNDECRYPTABLE));
        assert_eq!(read(&store, &newer, "r", false, "").await.unwrap()[0].persons.len(), 1);
    }
}
