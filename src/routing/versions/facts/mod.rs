//! Facts: the current state of records as far as supervision rules need it, and the resulting alerts.
//!
//! For every routed record, the fields in [`FIELDS`] are stored encrypted, one row per source object. Links connect the rows
//! of one person, household, case, account or certificate. A changed row is `due` until the rules have evaluated it.
//!
//! The router writes facts in its batch's transaction, with a few extra statements regardless of batch size, and none if the
//! batch has no such records.

pub mod alert;
mod field;
pub mod past;

use std::{
    borrow::Borrow,
    collections::{BTreeMap, BTreeSet},
};

use serde_json::Value;

pub use crate::repository::facts::{Fact, lock_for_persons, lock_objects, mark_due};
pub use field::{FIELDS, fields_of};

use crate::repository::facts as repository;
use db::{Error, Tx};
use model::{china::keyed_hash::KeyedHash, clock, event::Event};
use settings::keys::Keys;

impl Fact {
    /// Extracts the supervision fact (the values that the fraud rules read) from an event. `persons` are the keys of the
    /// persons that the record is about. Returns `None` for datasets that no rule uses.
    pub fn of<'a>(
        event: &Event,
        object_id: &str,
        persons: impl IntoIterator<Item = &'a String>,
        hash: &KeyedHash,
    ) -> Option<Self> {
        let fields = fields_of(event.dataset_name())?;
        let record = &event.data.record;
        let present = fields.iter().filter_map(|field| Some((*field, field::reduce_field(field, record.get(*field)?))));
        let body: BTreeMap<&str, _> = present.chain(field::derived_field(event)).chain(field::disability_grade(record)).collect();
        // A payment requires an account, so sources write zeros or dashes when there is none.
        let account = record["account_no"].as_str().filter(|account| account.contains(|c: char| !matches!(c, '0' | '-')));
        let hyphenated = account.filter(|account| account.contains('-'));
        let is_deletion = event.is_deletion();
        // A record that is irrelevant to the rules may be the correction of a relevant one.
        let deleted = is_deletion || !field::is_kept(event.dataset_name(), record);
        let day = match event.dataset_name() {
            _ if is_deletion => event.day(),
            dataset if past::is_kept(dataset) => field::effective_day(event),
            _ => String::new(),
        };
        Some(Self {
            object_id: object_id.to_owned(),
            dataset: event.dataset_name().to_owned(),
            system: event.system_name().to_owned(),
            subject: event.subject.clone(),
            division: event.division.clone(),
            event_id: event.id.as_str().to_owned(),
            sequence: event.sequence,
            deleted,
            day,
            body: serde_json::to_vec(&body).unwrap_or_default(),
            links: links(event, persons, account, hash),
            spelling: hyphenated.map(|written| (hash.hex(written), hash.hex(&written.replace('-', "")))),
            is_first: false,
        })
    }
}

/// Returns the sorted `(kind, value)` pairs by which supervision rules find related records: the record's persons, household,
/// certificate, cases and bank accounts. All values except person keys are keyed hashes.
fn links<'a>(
    event: &Event,
    persons: impl IntoIterator<Item = &'a String>,
    account_no: Option<&str>,
    hash: &KeyedHash,
) -> Vec<(&'static str, String)> {
    let (record, system) = (&event.data.record, event.system_name());
    let text = |field: &str| record[field].as_str().filter(|text| !text.is_empty());
    let short = |text: &str| hash.hex(text)[..32].to_owned();
    let mut links: Vec<(&'static str, String)> = persons.into_iter().map(|key| ("person", key.clone())).collect();
    if let Some(household) = text("household_ref") {
        links.push(("household", short(&format!("{system}/{household}"))));
        // Filings identify a household by its certificate, which some systems also use as the household number.
        let number = household.strip_prefix("family:").or_else(|| household.strip_prefix("certificate:"));
        links.extend(number.map(|number| ("certificate", short(number))));
    }
    links.extend(text("certificate_no").map(|number| ("certificate", short(number))));
    links.extend(text("case_no").map(|case| ("case", short(case))));
    links.extend(record["case_nos"].as_array().into_iter().flatten().filter_map(Value::as_str).map(|case| ("case", short(case))));
    links.extend(account_no.map(|account| ("account", hash.hex(account))));
    links.extend(
        text("account_ref").and_then(|account| account.strip_prefix("account:")).map(|hash| ("account", hash.to_owned())),
    );
    links.sort();
    links.dedup();
    links
}

/// Stores a batch's supervision facts (the record values that the fraud rules read) and marks them for evaluation. The last
/// version of each record wins. A deleted record is marked as deleted but keeps its data. If it is deleted several times in a
/// row, the first deletion's date is stored.
///
/// # Errors
/// The database failed.
pub async fn store(tx: &mut Tx, keys: &Keys, facts: &[impl Borrow<Fact> + Sync]) -> Result<(), Error> {
    let facts: Vec<&Fact> = facts.iter().map(Borrow::<Fact>::borrow).collect();
    let carried = past::carried(tx, keys, &facts).await?;
    let (mut last, mut upserts, mut deletes) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    let (mut latest_upserts, mut superseded) = (BTreeMap::new(), Vec::new());
    for fact in facts {
        if !fact.deleted
            && let Some(previous) = latest_upserts.insert(fact.object_id.as_str(), fact)
        {
            superseded.push(previous);
        }
        let fact = carried.get(&fact.object_id).filter(|_| !fact.deleted).unwrap_or(fact);
        last.insert(fact.object_id.as_str(), fact);
        if fact.deleted {
            deletes.entry(fact.object_id.as_str()).or_insert(fact.day.as_str());
        } else {
            deletes.remove(fact.object_id.as_str());
            upserts.insert(fact.object_id.as_str(), fact);
        }
    }
    if last.is_empty() {
        return Ok(());
    }
    // Insert in sorted order before locking any fact, because another router may insert the same values.
    let spellings: BTreeSet<&(String, String)> = upserts.values().copied().filter_map(|fact| fact.spelling.as_ref()).collect();
    if !spellings.is_empty() {
        repository::add_spellings(tx, spellings).await?;
    }
    let at = clock::millis();
    if !deletes.is_empty() {
        // Lock first, because two separately ordered statements have no common lock order.
        lock_objects(tx, last.values().filter(|fact| fact.deleted || !fact.is_first).map(|fact| &fact.object_id).collect())
            .await?;
    }
    let (first, later): (Vec<&Fact>, Vec<&Fact>) = upserts.into_values().partition(|fact| fact.is_first);
    if !first.is_empty() {
        repository::insert_facts(tx, keys, &first, at).await?;
    }
    if !later.is_empty() {
        repository::upsert_facts(tx, keys, &later, at).await?;
    }
    if !superseded.is_empty() {
        repository::add_superseded_links(tx, &superseded).await?;
    }
    if !deletes.is_empty() {
        // A deleted fact keeps its links: an account that received payments still belongs to the deceased.
        repository::mark_deleted(tx, &deletes, at).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use db::Store;

    #[tokio::test]
    async fn second_first_version_conflicts_and_an_update_ends_old_links() {
        let dir = tempfile::tempdir().unwrap();
        let db = Store::scratch(dir.path()).await.unwrap();
        let (keys, event) = (Keys::dry_run(), Event::new("toy", "e".into(), "funeral-record", serde_json::json!({})));
        let save = async |person: &str, is_first| {
            let fact = Fact::of(&event, "o", &[person.to_owned()], &KeyedHash::new(b"key")).unwrap();
            let mut tx = db.draft();
            store(&mut tx, &keys, &[Fact { is_first, ..fact }]).await?;
            tx.commit().await
        };
        save("a", true).await.unwrap();
        std::assert_matches!(save("b", true).await, Err(Error::Conflict(_)));
        save("b", false).await.unwrap();
        let links = db.read("SELECT value, gone FROM fact_link ORDER BY value", &[]).await.unwrap();
        assert_eq!(links.iter().map(|row| (row.str(0), row.int(1))).collect::<Vec<_>>(), [("a", 1), ("b", 0)]);
    }

    /// A delete early on the first of a month belongs to that month, even if it is published in UTC.
    #[test]
    fn days_are_in_china_time_whatever_the_event_zone() {
        let mut event = Event::new("tekun", "e".into(), "assistance-case", serde_json::json!({}));
        let remarks = serde_json::json!([{ "rule": "apply-date-unknown", "level": "warn", "field": "apply_date" }]);
        (event.kind, event.data.quality) = ("assistance-case.delete".to_owned(), serde_json::from_value(remarks).unwrap());
        for time in [
            "2017-07-01T00:00:00+08:00",
            "2017-06-30T16:00:00.000Z",
            "2017-07-02t00:30:00+09:00",
            "2017-07-01 23:00:00",
            "2017/7/1 9:00",
        ] {
            event.time = time.to_owned();
            let fact = Fact::of(&event, "o", &["a".to_owned()], &KeyedHash::new(b"key")).unwrap();
            let body: Value = serde_json::from_slice(&fact.body).unwrap();
            assert_eq!([Some(fact.day.as_str()), body[field::KNOWN_FROM].as_str()], [Some("2017-07-01"); 2], "{time}");
        }
    }

    /// A row that stays deleted in every export, and changes there, must not move the end of its benefit.
    #[tokio::test]
    async fn first_of_consecutive_deletes_sets_the_day() {
        let dir = tempfile::tempdir().unwrap();
        let db = Store::scratch(dir.path()).await.unwrap();
        let (keys, event) = (Keys::dry_run(), Event::new("toy", "e".into(), "funeral-record", serde_json::json!({})));
        let upsert = Fact::of(&event, "o", &["a".to_owned()], &KeyedHash::new(b"key")).unwrap();
        let delete = |month: u8| Fact { deleted: true, day: format!("2017-{month:02}-01"), ..upsert.clone() };
        for (batch, day) in [
            (vec![upsert.clone(), delete(1), delete(2)], "2017-01-01"),
            (vec![delete(3)], "2017-01-01"),
            (vec![delete(4), upsert.clone(), delete(5)], "2017-05-01"),
        ] {
            let mut tx = db.draft();
            store(&mut tx, &keys, &batch).await.unwrap();
            tx.commit().await.unwrap();
            let rows = db.read("SELECT deleted_on FROM fact", &[]).await.unwrap();
            assert_eq!(rows[0].str(0), day);
        }
    }

    /// The stored links of a deleted record must not depend on batch boundaries.
    #[tokio::test]
    async fn fact_deleted_in_its_first_batch_keeps_its_links() {
        let dir = tempfile::tempdir().unwrap();
        let db = Store::scratch(dir.path()).await.unwrap();
        let (keys, event) = (Keys::dry_run(), Event::new("toy", "e".into(), "funeral-record", serde_json::json!({})));
        let fact = Fact::of(&event, "o", &["a".to_owned()], &KeyedHash::new(b"key")).unwrap();
        let batch = [Fact { is_first: true, ..fact.clone() }, Fact { deleted: true, links: Vec::new(), ..fact }];
        let mut tx = db.draft();
        store(&mut tx, &keys, &batch).await.unwrap();
        tx.commit().await.unwrap();
        let sql = "SELECT l.value, l.gone, f.deleted FROM fact f JOIN fact_link l ON l.object_id = f.object_id";
        let links = db.read(sql, &[]).await.unwrap();
        assert_eq!(links.iter().map(|row| (row.str(0), row.int(1), row.int(2))).collect::<Vec<_>>(), [("a", 0, 1)]);
    }

    /// The rules must still find a payment to an intermediate account after a death.
    #[tokio::test]
    async fn version_superseded_in_its_batch_leaves_its_links_as_gone() {
        let dir = tempfile::tempdir().unwrap();
        let (db, keys) = (Store::scratch(dir.path()).await.unwrap(), Keys::dry_run());
        let version = |account: &str| {
            let record = serde_json::json!({ "account_ref": format!("account:{account}") });
            Fact::of(
                &Event::new("toy", "e".into(), "welfare-entitlement", record),
                "o",
                &["p".to_owned()],
                &KeyedHash::new(b"key"),
            )
            .unwrap()
        };
        let mut tx = db.draft();
        store(&mut tx, &keys, &["a", "b", "c"].map(version)).await.unwrap();
        tx.commit().await.unwrap();
        let links = db.read("SELECT value || gone FROM fact_link ORDER BY 1", &[]).await.unwrap();
        assert_eq!(links.iter().map(|row| row.str(0)).collect::<Vec<_>>(), ["a1", "b1", "c0", "p0"]);
    }
}
