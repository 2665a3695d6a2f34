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

pub use field::{FIELDS, fields_of};

use db::{Arg, Backend, Error, Rows, Tx};
use model::{china::keyed_hash::KeyedHash, clock, event::Event};
use settings::keys::Keys;

/// The rule-relevant fields and links of one source object, before they are stored.
#[derive(Debug, Clone, PartialEq)]
pub struct Fact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    pub sequence: i64,
    pub deleted: bool,
    /// The record's day, for a delete or a dataset with a [past]. Otherwise empty.
    pub day: String,
    /// The fields that are kept, as JSON.
    pub body: Vec<u8>,
    /// The links to other facts, as kind and value.
    pub links: Vec<(&'static str, String)>,
    /// For an account number with hyphens: its hashes with and without them.
    pub spelling: Option<(String, String)>,
    /// Whether the object had no earlier version when it was looked up, and so no row or links. If it has one by now, the
    /// transaction fails with [`Error::Conflict`].
    pub is_first: bool,
}

impl Fact {
    /// Extracts the fact from an event. Returns `None` for datasets that no rule uses.
    pub fn of<'a>(
        event: &Event,
        object_id: &str,
        persons: impl IntoIterator<Item = &'a String>,
        hash: &KeyedHash,
    ) -> Option<Self> {
        let fields = fields_of(event.dataset_name())?;
        let record = &event.data.record;
        let present = fields.iter().filter_map(|field| Some((*field, field::reduce_field(field, record.get(*field)?))));
        let body: BTreeMap<&str, _> = present.chain(field::derived_field(event)).collect();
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

/// Builds the links of a record to its persons, household, certificate, cases and accounts.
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

const ADD_SPELLINGS: &str =
    "INSERT INTO fact_account (written, bare) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
const ADD: &str = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted) \
     SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, CAST(value ->> 6 AS BIGINT), \
     value ->> 7, CAST($2 AS BIGINT), CAST($2 AS BIGINT), 0 FROM {rows} WHERE true";
const OR_UPDATE: &str = "ON CONFLICT (object_id) DO UPDATE SET event_id = excluded.event_id, sequence = excluded.sequence, \
     body = excluded.body, division = excluded.division, at = excluded.at, due = excluded.due, deleted = 0";
const ADD_LINKS: &str = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, value ->> 1, value ->> 2, 0 \
     FROM {rows} WHERE value ->> 1 <> ''";
const OR_UPDATE_LINKS: &str = "ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = 0 WHERE fact_link.gone = 1";
/// Inserts, as gone, the links of a version that was superseded within its batch. An account that an allowance had for some
/// months did receive payments.
const ADD_SUPERSEDED_LINKS: &str = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, value ->> 1, value ->> 2, 1 \
     FROM {rows} WHERE value ->> 1 <> '' ON CONFLICT DO NOTHING";
/// Marks links that an object no longer has as gone. They are kept, because a person it once named is still affected.
const MARK_LINKS_GONE: &str = "UPDATE fact_link SET gone = 1 WHERE gone = 0 AND object_id IN (SELECT value ->> 0 FROM {rows}) \
     AND object_id || '/' || kind || '/' || value NOT IN \
     (SELECT (value ->> 0) || '/' || (value ->> 1) || '/' || (value ->> 2) FROM {rows})";

/// Selects the facts linked to the given persons, under any of their keys.
const LINKED_TO_PERSONS: &str = "SELECT l.object_id FROM (SELECT value ->> 0 AS k FROM {rows} \
     UNION SELECT r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) n \
     CROSS JOIN fact_link l WHERE l.kind = 'person' AND l.value = n.k";

/// On PostgreSQL, all transactions lock facts in the byte order of their ids, to avoid deadlocks.
const LOCK_IN_ORDER: &str = r#"ORDER BY object_id COLLATE "C" FOR NO KEY UPDATE"#;

/// Locks the facts whose ids are in the first column, before statements that would lock them in another order. Does nothing
/// on SQLite.
///
/// # Errors
/// The database failed.
pub async fn lock_objects(tx: &mut Tx, objects: Rows) -> Result<(), Error> {
    if objects.is_empty() || tx.backend() != Backend::Postgres {
        return Ok(());
    }
    tx.put(format!("SELECT 1 FROM fact WHERE object_id IN (SELECT value ->> 0 FROM {{rows}}) {LOCK_IN_ORDER}"), [objects.into()])
        .await
}

/// Locks all facts linked to these persons. A caller that changes them in several steps must lock all of them first, or the
/// overall lock order is lost.
///
/// # Errors
/// The database failed.
pub async fn lock_for_persons(tx: &mut Tx, persons: Rows) -> Result<(), Error> {
    if persons.is_empty() || tx.backend() != Backend::Postgres {
        return Ok(());
    }
    tx.put(format!("SELECT 1 FROM fact WHERE object_id IN ({LINKED_TO_PERSONS}) {LOCK_IN_ORDER}"), [persons.into()]).await
}

/// Stores the facts of a batch. The last version of each object wins. A delete keeps the preceding version's data, and the
/// first of consecutive deletes sets the day.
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
        tx.put(ADD_SPELLINGS, [Arg::rows(spellings)]).await?;
    }
    let at = clock::millis();
    let deletes: Rows = deletes.into_iter().collect();
    if !deletes.is_empty() {
        // Lock first, because two separately ordered statements have no common lock order.
        lock_objects(tx, last.values().filter(|fact| fact.deleted || !fact.is_first).map(|fact| &fact.object_id).collect())
            .await?;
    }
    let (first, later): (Vec<&Fact>, Vec<&Fact>) = upserts.into_values().partition(|fact| fact.is_first);
    if !first.is_empty() {
        tx.put(ADD, [fact_rows(keys, &first), at.into()]).await?;
        tx.put(ADD_LINKS, [link_rows(&first)]).await?;
    }
    if !later.is_empty() {
        tx.put(format!("{ADD} {OR_UPDATE}"), [fact_rows(keys, &later), at.into()]).await?;
        tx.put(MARK_LINKS_GONE, [link_rows(&later)]).await?;
        tx.put(format!("{ADD_LINKS} {OR_UPDATE_LINKS}"), [link_rows(&later)]).await?;
    }
    if !superseded.is_empty() {
        tx.put(ADD_SUPERSEDED_LINKS, [link_rows(&superseded)]).await?;
    }
    if !deletes.is_empty() {
        // A deleted fact keeps its links: an account that received payments still belongs to the deceased.
        let sql = "UPDATE fact SET deleted = 1, due = $2, deleted_on = CASE WHEN deleted = 0 THEN value ->> 1 ELSE deleted_on END \
                   FROM {rows} WHERE fact.object_id = value ->> 0";
        tx.put(sql, [deletes.into(), at.into()]).await?;
    }
    Ok(())
}

/// Marks all facts linked to these persons, under any of their keys, for re-evaluation by the rules.
///
/// # Errors
/// The database failed.
pub async fn mark_due(tx: &mut Tx, persons: Rows) -> Result<(), Error> {
    let objects = match tx.backend() {
        Backend::Sqlite => LINKED_TO_PERSONS.to_owned(),
        Backend::Postgres => format!("SELECT object_id FROM fact WHERE object_id IN ({LINKED_TO_PERSONS}) {LOCK_IN_ORDER}"),
    };
    let sql = format!("UPDATE fact SET due = $2 WHERE object_id IN ({objects})");
    if persons.is_empty() { Ok(()) } else { tx.put(sql, [persons.into(), clock::millis().into()]).await }
}

fn fact_rows(keys: &Keys, facts: &[&Fact]) -> Arg {
    Arg::rows(facts.iter().map(|fact| {
        let about = (&fact.object_id, &fact.dataset, &fact.system, &fact.subject, &fact.division, &fact.event_id);
        (about, fact.sequence, keys.seal(&fact.body))
    }))
}

/// Builds `(object, kind, value)` rows. An object without links gets an empty row, so that its old links are marked as gone.
fn link_rows(facts: &[&Fact]) -> Arg {
    let links = facts.iter().flat_map(|fact| fact.links.iter().map(|(kind, value)| (&fact.object_id, *kind, value.as_str())));
    Arg::rows(links.chain(facts.iter().filter(|fact| fact.links.is_empty()).map(|fact| (&fact.object_id, "", ""))))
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
