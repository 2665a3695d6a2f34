//! Facts and supervision alerts: the tables `fact`, `fact_link`, `fact_account`, `alert` and `alert_act`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};

use db::{Arg, Backend, Error, Row, Rows, Store, Tx};
use model::clock;
use settings::keys::Keys;

/// A supervision fact before it is stored: the fields of one record that the fraud rules read, and its links to persons,
/// households, cases and accounts.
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
    /// The record's day, for a delete or a dataset with a [past](crate::facts::past). Otherwise empty.
    pub day: String,
    /// The fields that are kept, as JSON.
    pub body: Vec<u8>,
    /// The links to other facts, as kind and value.
    pub links: Vec<(&'static str, String)>,
    /// For an account number with hyphens: its hashes with and without them.
    pub spelling: Option<(String, String)>,
    /// Whether the record had no earlier version when it was looked up, and so no row or links. If it has one by now, the
    /// transaction fails with [`Error::Conflict`].
    pub is_first: bool,
}

const ADD: &str = "INSERT INTO fact (object_id, dataset, system, subject, division, event_id, sequence, body, at, due, deleted, \
     shard_key) SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, CAST(value ->> 6 AS BIGINT), \
     value ->> 7, CAST($2 AS BIGINT), CAST($2 AS BIGINT), 0, value ->> 8 FROM {rows} WHERE true";
const OR_UPDATE: &str = "ON CONFLICT (object_id) DO UPDATE SET event_id = excluded.event_id, sequence = excluded.sequence, \
     body = excluded.body, division = excluded.division, at = excluded.at, due = excluded.due, deleted = 0, \
     shard_key = excluded.shard_key";
const ADD_LINKS: &str = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, value ->> 1, value ->> 2, 0 \
     FROM {rows} WHERE value ->> 1 <> ''";
const OR_UPDATE_LINKS: &str = "ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = 0 WHERE fact_link.gone = 1";
/// Marks the links that a record no longer has as gone. They are kept, because a person it once named is still affected.
const MARK_LINKS_GONE: &str = "UPDATE fact_link SET gone = 1 WHERE gone = 0 AND object_id IN (SELECT value ->> 0 FROM {rows}) \
     AND object_id || '/' || kind || '/' || value NOT IN \
     (SELECT (value ->> 0) || '/' || (value ->> 1) || '/' || (value ->> 2) FROM {rows})";

/// Selects the facts linked to the given persons, under any of their keys.
const LINKED_TO_PERSONS: &str = "SELECT l.object_id FROM (SELECT value ->> 0 AS k FROM {rows} \
     UNION SELECT r.old_key FROM {rows} CROSS JOIN person_redirect r WHERE r.new_key = value ->> 0) n \
     CROSS JOIN fact_link l WHERE l.kind = 'person' AND l.value = n.k";

/// On PostgreSQL, all transactions lock facts in the byte order of their ids, to avoid deadlocks.
const LOCK_IN_ORDER: &str = r#"ORDER BY object_id COLLATE "C" FOR NO KEY UPDATE"#;

/// Locks, in id order, the supervision facts (record values that the fraud rules read) whose record ids are in the first column
/// of `objects`. Call it before statements that would lock them in another order. Does nothing on SQLite.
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

/// Locks all supervision facts (record values that the fraud rules read) that mention these persons. A caller that changes the
/// facts in several steps must lock all of them first, or the overall lock order is lost. Does nothing on SQLite.
///
/// # Errors
/// The database failed.
pub async fn lock_for_persons(tx: &mut Tx, persons: Rows) -> Result<(), Error> {
    if persons.is_empty() || tx.backend() != Backend::Postgres {
        return Ok(());
    }
    tx.put(format!("SELECT 1 FROM fact WHERE object_id IN ({LINKED_TO_PERSONS}) {LOCK_IN_ORDER}"), [persons.into()]).await
}

/// The content of a fact that is not deleted.
pub struct CurrentBody {
    pub encrypted_body: String,
    pub sequence: i64,
    pub at: i64,
}

/// Loads the encrypted values that the supervision rules read for one record. Returns `None` if the record is unknown or
/// deleted.
pub async fn current_body(store: &Store, object_id: &str) -> Result<Option<CurrentBody>, Error> {
    let sql = "SELECT body, sequence, at FROM fact WHERE object_id = $1 AND deleted = 0";
    let rows = store.read(sql, &[object_id.into()]).await?;
    Ok(rows.first().map(|row| CurrentBody { encrypted_body: row.text(0), sequence: row.int(1), at: row.int(2) }))
}

/// Returns the ids of a dataset's records that currently refer to an assistance case. `case` is the keyed hash of the case
/// number.
pub async fn objects_in_case(store: &Store, case: &str, dataset: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT f.object_id FROM fact_link k JOIN fact f ON f.object_id = k.object_id WHERE k.kind = 'case' AND k.value = $1 \
               AND k.gone = 0 AND f.dataset = $2";
    Ok(store.read(sql, &[case.into(), dataset.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Marks all records that mention these persons, under their current or former person keys, for re-evaluation by the
/// supervision rules.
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

/// Returns the start of the key of a fact's first person, which determines its supervision shard.
fn shard_key(fact: &Fact) -> Option<&str> {
    let (_, person) = fact.links.iter().find(|(kind, _)| *kind == "person")?;
    Some(person.get(..4).unwrap_or(person))
}

fn fact_rows(keys: &Keys, facts: &[&Fact]) -> Arg {
    Arg::rows(facts.iter().map(|fact| {
        let about = (&fact.object_id, &fact.dataset, &fact.system, &fact.subject, &fact.division, &fact.event_id);
        (about, fact.sequence, keys.seal(&fact.body), shard_key(fact))
    }))
}

/// Builds a `(record id, kind, value)` row for each link from a record to a person, household, case, certificate or account. A
/// record without links gets a row with empty kind and value, so that its old links are marked as gone.
fn link_rows(facts: &[&Fact]) -> Arg {
    let links = facts.iter().flat_map(|fact| fact.links.iter().map(|(kind, value)| (&fact.object_id, *kind, value.as_str())));
    Arg::rows(links.chain(facts.iter().filter(|fact| fact.links.is_empty()).map(|fact| (&fact.object_id, "", ""))))
}

/// Stores pairs of bank account hashes, of the number with and without its hyphens, so that both forms match. Existing pairs
/// are skipped.
pub(crate) async fn add_spellings(tx: &mut Tx, spellings: BTreeSet<&(String, String)>) -> Result<(), Error> {
    let sql =
        "INSERT INTO fact_account (written, bare) SELECT value ->> 0, value ->> 1 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(spellings)]).await
}

/// Inserts the first supervision facts (values that the fraud rules read) of records, with their links to persons, cases and
/// accounts, and marks them for evaluation as of `at`.
pub(crate) async fn insert_facts(tx: &mut Tx, keys: &Keys, facts: &[&Fact], at: i64) -> Result<(), Error> {
    tx.put(ADD, [fact_rows(keys, facts), at.into()]).await?;
    tx.put(ADD_LINKS, [link_rows(facts)]).await
}

/// Inserts or replaces supervision facts (record values that the fraud rules read) and marks them for evaluation as of `at`.
/// Links to persons, cases or accounts that a record no longer has are kept as gone.
pub(crate) async fn upsert_facts(tx: &mut Tx, keys: &Keys, facts: &[&Fact], at: i64) -> Result<(), Error> {
    tx.put(format!("{ADD} {OR_UPDATE}"), [fact_rows(keys, facts), at.into()]).await?;
    tx.put(MARK_LINKS_GONE, [link_rows(facts)]).await?;
    tx.put(format!("{ADD_LINKS} {OR_UPDATE_LINKS}"), [link_rows(facts)]).await
}

/// Stores, as former links, the persons, cases and bank accounts named by record versions that a later version in the same
/// batch replaced. These links still matter: an account that an allowance used for some months did receive payments.
pub(crate) async fn add_superseded_links(tx: &mut Tx, facts: &[&Fact]) -> Result<(), Error> {
    let sql = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, value ->> 1, value ->> 2, 1 \
     FROM {rows} WHERE value ->> 1 <> '' ON CONFLICT DO NOTHING";
    tx.put(sql, [link_rows(facts)]).await
}

/// Marks the supervision facts of records as deleted, and for re-evaluation by the rules as of `at`. `days` maps each record id
/// to the date of its deletion. An earlier deletion keeps its date.
pub(crate) async fn mark_deleted(tx: &mut Tx, days: &BTreeMap<&str, &str>, at: i64) -> Result<(), Error> {
    let sql = "UPDATE fact SET deleted = 1, due = $2, deleted_on = CASE WHEN deleted = 0 THEN value ->> 1 ELSE deleted_on END \
                   FROM {rows} WHERE fact.object_id = value ->> 0";
    tx.put(sql, [Arg::rows(days), at.into()]).await
}

/// The stored version of a fact.
pub(crate) struct StoredVersion {
    pub object_id: String,
    /// The encrypted fields.
    pub body: String,
    pub division: String,
    pub at: i64,
    pub is_deleted: bool,
}

/// Returns the stored supervision facts (values that the fraud rules read) of the records with these ids, including deleted
/// ones.
pub(crate) async fn stored_versions(tx: &mut Tx, objects: &BTreeSet<&String>) -> Result<Vec<StoredVersion>, Error> {
    let sql = "SELECT object_id, body, division, at, deleted FROM fact WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let version = |row: &Row| StoredVersion {
        object_id: row.text(0),
        body: row.text(1),
        division: row.text(2),
        at: row.int(3),
        is_deleted: row.int(4) != 0,
    };
    Ok(tx.read(sql, &[Arg::rows(objects)]).await?.iter().map(version).collect())
}

/// A link from a record to a person, household, case, certificate or account.
pub(crate) struct StoredLink {
    pub object_id: String,
    pub kind: String,
    pub value: String,
}

/// Returns the persons, households, cases, certificates and accounts that the records with these ids currently refer to. The
/// key of a merged person is replaced with the current key.
pub(crate) async fn current_links(tx: &mut Tx, objects: &BTreeSet<&String>) -> Result<Vec<StoredLink>, Error> {
    let sql = "SELECT l.object_id, l.kind, COALESCE(r.new_key, l.value) FROM (SELECT value ->> 0 AS id FROM {rows}) g \
     CROSS JOIN fact_link l LEFT JOIN person_redirect r ON r.old_key = l.value WHERE l.object_id = g.id AND l.gone = 0";
    let rows = tx.read(sql, &[Arg::rows(objects)]).await?;
    Ok(rows.iter().map(|row| StoredLink { object_id: row.text(0), kind: row.text(1), value: row.text(2) }).collect())
}

/// Returns the ids of the assistance case and welfare entitlement records of a county, given as a six-digit code. Ended records
/// are included, because their status is encrypted.
///
/// # Errors
/// The database failed.
pub async fn assistance_records_of_county(store: &Store, county: &str) -> Result<Vec<String>, Error> {
    // The condition matches the partial index `fact_aid`.
    let sql = "SELECT object_id FROM fact WHERE substr(division, 1, 6) = $1 \
               AND COALESCE(dataset IN ('assistance-case', 'welfare-entitlement'), FALSE) AND deleted = 0";
    Ok(store.read(sql, &[county.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// The stored fact about an institution.
pub struct InstitutionFact {
    pub code: String,
    pub encrypted_body: String,
}

/// Lists the encrypted supervision data, such as contract periods, of all institution records that are not deleted, ordered by
/// institution code and then by version number.
///
/// # Errors
/// The database failed.
pub async fn institution_facts(store: &Store) -> Result<Vec<InstitutionFact>, Error> {
    let sql = "SELECT subject, body FROM fact WHERE dataset = 'institution' AND deleted = 0 ORDER BY subject, sequence";
    Ok(store.read(sql, &[]).await?.iter().map(|row| InstitutionFact { code: row.text(0), encrypted_body: row.text(1) }).collect())
}

/// Returns the encrypted supervision data of an institution's records whose storage time and version number (`sequence`) are
/// both after `at` (Unix milliseconds), newest first.
///
/// # Errors
/// The database failed.
pub async fn institution_bodies_after(store: &Store, institution: &str, at: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT body FROM fact WHERE dataset = 'institution' AND subject = $1 AND deleted = 0 AND at > $2 AND sequence > $2 \
               ORDER BY sequence DESC";
    Ok(store.read(sql, &[institution.into(), at.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Marks the records with these ids for re-evaluation by the supervision rules. The caller must have locked their `fact` rows.
///
/// # Errors
/// The database failed.
pub async fn make_objects_due(tx: &mut Tx, objects: &[String]) -> Result<(), Error> {
    let sql = "UPDATE fact SET due = $2 FROM {rows} WHERE fact.object_id = value ->> 0";
    tx.execute(sql, &[Arg::rows(objects), clock::millis().into()]).await?;
    Ok(())
}

/// A fact that the supervision rules have evaluated.
pub struct EvaluatedFact {
    pub object_id: String,
    /// When the record was marked for evaluation, as read before the rules ran.
    pub was_due: i64,
    /// The new time at which it counts as marked for evaluation, or 0 if no further evaluation is needed.
    pub due: i64,
}

/// Marks records as evaluated by the supervision rules, and returns how many were marked. A record that changed in the meantime
/// still awaits evaluation.
///
/// On PostgreSQL, also skips records that a router is changing. Waiting would deadlock, because the router locks `fact` rows in
/// a different order and then locks alerts.
///
/// # Errors
/// The database failed.
pub async fn mark_evaluated(tx: &mut Tx, facts: &[EvaluatedFact]) -> Result<u64, Error> {
    const SKIP_LOCKED: &str = " AND EXISTS (SELECT 1 FROM fact f WHERE f.object_id = value ->> 0 FOR NO KEY UPDATE SKIP LOCKED)";
    let sql = "UPDATE fact SET due = CAST(value ->> 2 AS BIGINT) FROM {rows} \
               WHERE fact.object_id = value ->> 0 AND fact.due = CAST(value ->> 1 AS BIGINT)";
    let skip_locked = if tx.backend() == Backend::Postgres { SKIP_LOCKED } else { "" };
    let rows = Arg::rows(facts.iter().map(|fact| (&fact.object_id, fact.was_due, fact.due)));
    tx.execute(&format!("{sql}{skip_locked}"), &[rows]).await
}

/// Returns, in order, up to `limit` record ids after `after` whose supervision fact (the values that the fraud rules read)
/// currently mentions no person.
///
/// # Errors
/// The database failed.
pub async fn objects_without_persons_after(store: &Store, after: &str, limit: i64) -> Result<Vec<String>, Error> {
    // The subquery repeats the cursor, or PostgreSQL would scan the links from the start for every page.
    let sql = "SELECT f.object_id, f.object_id FROM fact f WHERE f.object_id > $1 AND NOT EXISTS (SELECT 1 FROM fact_link l \
               WHERE l.object_id = f.object_id AND l.object_id > $1 AND l.kind = 'person' AND l.gone = 0) ORDER BY f.object_id LIMIT $2";
    Ok(store.read(sql, &[after.into(), limit.into()]).await?.iter().map(|row| row.text(1)).collect())
}

/// A record's stored values and evaluation state, as the supervision rules need them.
pub struct SupervisedFact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub subject: String,
    pub division: String,
    pub event_id: String,
    /// `None` if the body cannot be decrypted.
    pub body: Option<Value>,
    pub deleted: bool,
    /// When the fact was stored.
    pub at: i64,
    pub due: i64,
    /// The deletion date, or empty. A restored fact may still have it.
    pub deleted_on: String,
}

/// Loads and decrypts the supervision facts (values that the fraud rules read) of the records with these ids.
///
/// # Errors
/// The database failed.
pub async fn facts_to_supervise(store: &Store, keys: &Keys, objects: &BTreeSet<String>) -> Result<Vec<SupervisedFact>, Error> {
    let sql = "SELECT object_id, dataset, system, subject, division, event_id, body, deleted, at, due, deleted_on FROM fact \
               WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let fact = |row: &Row| SupervisedFact {
        object_id: row.text(0),
        dataset: row.text(1),
        system: row.text(2),
        subject: row.text(3),
        division: row.text(4),
        event_id: row.text(5),
        body: db::sealed::json(keys, row.str(6)).ok(),
        deleted: row.int(7) != 0,
        at: row.int(8),
        due: row.int(9),
        deleted_on: row.text(10),
    };
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(fact).collect())
}

/// Whether a link still connects its record to others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LinkState {
    /// The record states the link.
    Current,
    /// A former account of an allowance. It still connects, because past payments went there.
    FormerAccount,
    Ended,
}

/// A record's link to a person, household, case, account or certificate. Links sort by their fields, in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectLink {
    pub object_id: String,
    pub kind: String,
    pub value: String,
    pub state: LinkState,
}

/// Loads all current and former links of the records `objects`. A person is identified by the current key, and an account by
/// the hash of its number without hyphens.
///
/// # Errors
/// The database failed.
pub async fn links_of_objects(store: &Store, objects: &BTreeSet<String>) -> Result<Vec<ObjectLink>, Error> {
    let sql = "SELECT l.object_id, l.kind, COALESCE(CASE l.kind \
               WHEN 'person' THEN (SELECT r.new_key FROM person_redirect r WHERE r.old_key = l.value) \
               WHEN 'account' THEN (SELECT a.bare FROM fact_account a WHERE a.written = l.value) END, l.value), l.gone, \
               CASE WHEN l.gone = 1 AND l.kind = 'account' THEN (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) ELSE '' END \
               FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN fact_link l WHERE l.object_id = g.id";
    let link = |row: &Row| ObjectLink { object_id: row.text(0), kind: row.text(1), value: row.text(2), state: link_state(row) };
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(link).collect())
}

/// Reads a link's state from columns 3 and 4: `gone`, and for a former account the dataset of its record.
fn link_state(row: &Row) -> LinkState {
    match (row.int(3), row.optional_str(4)) {
        (0, _) => LinkState::Current,
        (_, Some("welfare-entitlement")) => LinkState::FormerAccount,
        _ => LinkState::Ended,
    }
}

/// A record that refers or once referred to a requested household, case, account or certificate.
pub struct LinkedObject {
    pub object_id: String,
    /// False if the link has ended.
    pub is_linked: bool,
}

/// Finds the records that refer or once referred to any of these households, cases, accounts or certificates, each given as
/// `(kind, value)`. Returns each record with its link. Returns nothing for a link that has more than `max_objects` records.
///
/// # Errors
/// The database failed.
pub async fn objects_with_links(
    store: &Store,
    links: &BTreeSet<&(String, String)>,
    max_objects: Option<i64>,
) -> Result<Vec<((String, String), LinkedObject)>, Error> {
    let sql = "WITH n AS MATERIALIZED (SELECT kind, link FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) g \
               WHERE $2 < 1 OR (SELECT 1 FROM fact_link c WHERE c.kind = g.kind AND c.value = g.link LIMIT 1 OFFSET $2) IS NULL) \
               SELECT l.kind, l.value, l.object_id, l.gone, \
               CASE WHEN l.gone = 1 AND l.kind = 'account' THEN (SELECT dataset FROM fact f WHERE f.object_id = l.object_id) ELSE '' END \
               FROM n CROSS JOIN fact_link l WHERE l.kind = n.kind AND l.value = n.link";
    let rows = store.read(sql, &[Arg::rows(links), max_objects.unwrap_or(0).into()]).await?;
    let member = |row: &Row| LinkedObject { object_id: row.text(2), is_linked: link_state(row) != LinkState::Ended };
    Ok(rows.iter().map(|row| ((row.text(0), row.text(1)), member(row))).collect())
}

/// The hashes of a hyphenated account number and of its bare form.
pub struct AccountSpelling {
    pub written: String,
    pub bare: String,
}

/// Takes hashes of bank account numbers without hyphens, and loads the hashes of the hyphenated forms that were seen for them.
///
/// # Errors
/// The database failed.
pub async fn account_spellings(store: &Store, accounts: &[&String]) -> Result<Vec<AccountSpelling>, Error> {
    let sql = "SELECT written, bare FROM fact_account WHERE bare IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[Arg::rows(accounts)]).await?;
    Ok(rows.iter().map(|row| AccountSpelling { written: row.text(0), bare: row.text(1) }).collect())
}

// Alerts

/// A finding of a supervision rule. Contains keys and codes but no personal data.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Alert {
    pub id: String,
    pub rule: String,
    pub severity: String,
    /// The responsible division, or the office that the rule names.
    pub owner: String,
    pub state: String,
    pub person_key: String,
    pub dataset: String,
    pub system: String,
    /// The source's own key, as the event has it.
    pub subject: String,
    pub division: String,
    #[serde(skip)]
    pub object_id: String,
    pub event_id: String,
    /// The related events, states and counts that support the finding.
    pub evidence: Value,
    /// Money concerned, in fen.
    pub amount: i64,
    pub at: i64,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Upserts supervision alerts with distinct ids, raised at `at` (Unix milliseconds). Each is paired with the handling deadline
/// that applies if it is new, reopened or of another severity.
pub(crate) async fn upsert_alerts(tx: &mut Tx, alerts: &[(&Alert, String)], at: i64) -> Result<(), Error> {
    let rows: Vec<Value> = alerts
        .iter()
        .map(|(alert, due_on)| {
            json!([
                alert.id,
                alert.rule,
                alert.severity,
                alert.owner,
                alert.person_key,
                alert.dataset,
                alert.system,
                alert.subject,
                alert.division,
                alert.object_id,
                alert.event_id,
                alert.evidence.to_string(),
                alert.amount,
                at,
                due_on
            ])
        })
        .collect();
    tx.put(
        "INSERT INTO alert (id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, \
         evidence, amount, at, changed_at, reason, due_on) \
         SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, 'open', value ->> 4, value ->> 5, value ->> 6, value ->> 7, \
         value ->> 8, value ->> 9, value ->> 10, value ->> 11, CAST(value ->> 12 AS BIGINT), CAST(value ->> 13 AS BIGINT), \
         CAST(value ->> 13 AS BIGINT), '', value ->> 14 FROM {rows} WHERE true \
         ON CONFLICT (id) DO UPDATE SET event_id = excluded.event_id, evidence = excluded.evidence, amount = excluded.amount, \
         object_id = excluded.object_id, dataset = excluded.dataset, system = excluded.system, subject = excluded.subject, \
         due_on = CASE WHEN alert.severity <> excluded.severity THEN excluded.due_on WHEN alert.state <> 'gone' THEN alert.due_on \
         WHEN alert.event_id = excluded.event_id AND alert.evidence = excluded.evidence AND EXISTS (SELECT 1 FROM identity_event s \
           CROSS JOIN identity_event u WHERE (s.person_key = alert.person_key OR s.other_key = alert.person_key) \
           AND s.kind = 'person.split' AND u.id = s.undone AND alert.changed_at BETWEEN s.at AND u.at) \
         THEN alert.due_on ELSE excluded.due_on END, \
         handed = CASE WHEN substr(alert.division, 1, 6) = substr(excluded.division, 1, 6) THEN alert.handed ELSE '' END, \
         officer = CASE WHEN substr(alert.division, 1, 6) = substr(excluded.division, 1, 6) THEN alert.officer ELSE '' END, \
         severity = excluded.severity, owner = excluded.owner, division = excluded.division, person_key = excluded.person_key, \
         state = CASE alert.state WHEN 'gone' THEN 'open' ELSE alert.state END",
        [Value::Array(rows).to_string().into()],
    )
    .await
}

/// Marks open alerts as `gone`, because their cause has disappeared.
///
/// # Errors
/// The database failed.
pub async fn mark_alerts_gone(tx: &mut Tx, ids: &[String]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    let rows: Vec<Value> = ids.iter().map(|id| json!([id])).collect();
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 WHERE id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state = 'open', FALSE)";
    tx.execute(sql, &[Value::Array(rows).to_string().into(), clock::millis().into()]).await?;
    Ok(())
}

/// The rule id of the router's alert for a record whose ID number does not lead to its person.
pub const NUMBER_NOT_USED: &str = "number-not-used";

/// The severity of a lead: an alert about a person who may be entitled to a benefit and does not get it. Leads are no
/// violations, so they are listed and counted separately.
pub const LEAD: &str = "lead";

/// Marks the open `number-not-used` alerts of the records `objects` as `gone` (cause has disappeared) where they no longer
/// apply. Such an alert says that a resident ID number does not identify its person. It ends if the record was deleted, its
/// latest version did not raise the alert, or the person now has a valid ID number.
///
/// # Errors
/// The database failed.
pub async fn resolve_unmatched_id_alerts(tx: &mut Tx, objects: Rows) -> Result<(), Error> {
    if objects.is_empty() {
        return Ok(());
    }
    let sql = "SELECT DISTINCT a.id, a.event_id FROM {rows} CROSS JOIN alert a CROSS JOIN fact f \
               WHERE a.object_id = value ->> 0 AND COALESCE(a.rule = $2 AND a.state = 'open', FALSE) AND f.object_id = a.object_id \
               AND (f.deleted = 1 OR f.event_id <> a.event_id OR EXISTS (SELECT 1 FROM person_identifier i \
               WHERE i.person_key = COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = a.person_key), a.person_key) \
               AND i.active = 1 AND i.class IN ('strong', 'old')))";
    let ended = tx.read(sql, &[objects.into(), NUMBER_NOT_USED.into()]).await?;
    if ended.is_empty() {
        return Ok(());
    }
    // Match the event too, so that an alert which a router raises concurrently stays open.
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 FROM {rows} \
               WHERE alert.id = value ->> 0 AND alert.event_id = value ->> 1 AND alert.state || '' = 'open'";
    let ended: Rows = ended.iter().map(|row| (row.str(0), row.str(1))).collect();
    tx.execute(sql, &[ended.into(), clock::millis().into()]).await?;
    Ok(())
}

/// The automatic entry in an alert's history when a new cause reopens it.
pub const NEW_CAUSE: &str = "new-cause";

/// An alert's state with its evidence.
pub struct AlertEvidence {
    pub id: String,
    pub state: String,
    /// The evidence as JSON.
    pub evidence: String,
    pub changed_at: i64,
}

/// Loads the state and evidence of the alerts with these IDs.
///
/// # Errors
/// The database failed.
pub async fn evidence_of_alerts(store: &Store, ids: Rows) -> Result<Vec<AlertEvidence>, Error> {
    let sql = "SELECT id, state, evidence, changed_at FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let alert = |row: &Row| AlertEvidence { id: row.text(0), state: row.text(1), evidence: row.text(2), changed_at: row.int(3) };
    Ok(store.read(sql, &[ids.into()]).await?.iter().map(alert).collect())
}

/// The record that an alert is about, and the alert's evidence as JSON.
pub struct StoredEvidence {
    pub object_id: String,
    pub evidence: String,
}

/// Returns an alert's record and evidence, or `None` if the alert does not exist.
///
/// # Errors
/// The database failed.
pub async fn evidence_of_alert(tx: &mut Tx, id: &str) -> Result<Option<StoredEvidence>, Error> {
    let rows = tx.read("SELECT object_id, evidence FROM alert WHERE id = $1", &[id.into()]).await?;
    Ok(rows.first().map(|row| StoredEvidence { object_id: row.text(0), evidence: row.text(1) }))
}

/// An open or closed alert on a record.
pub struct ObjectAlert {
    pub id: String,
    pub rule: String,
    pub object_id: String,
    pub is_open: bool,
}

/// Loads the supervision alerts in state `open` or `closed` on the records with these ids.
///
/// # Errors
/// The database failed.
pub async fn open_or_closed_alerts(store: &Store, objects: Rows) -> Result<Vec<ObjectAlert>, Error> {
    let sql = "SELECT id, rule, object_id, state FROM alert WHERE object_id IN (SELECT value ->> 0 FROM {rows}) \
               AND COALESCE(state IN ('open', 'closed'), FALSE)";
    let alert =
        |row: &Row| ObjectAlert { id: row.text(0), rule: row.text(1), object_id: row.text(2), is_open: row.str(3) == "open" };
    Ok(store.read(sql, &[objects.into()]).await?.iter().map(alert).collect())
}

/// Counts the open alerts of each rule, ordered by rule.
///
/// # Errors
/// The database failed.
pub async fn rules_with_open_alerts(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT rule, COUNT(*) FROM alert WHERE state = 'open' GROUP BY rule ORDER BY rule";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Marks up to 1,000 open alerts of a rule as `gone` (cause has disappeared), and returns their IDs. The limit keeps routers
/// from waiting long for the locks.
///
/// # Errors
/// The database failed.
pub async fn end_alerts_of_rule(tx: &mut Tx, rule: &str) -> Result<Vec<String>, Error> {
    let sql = "UPDATE alert SET state = 'gone', changed_at = $2 WHERE COALESCE(state = 'open', FALSE) \
               AND id IN (SELECT a.id FROM alert a WHERE a.state = 'open' AND a.rule = $1 LIMIT 1000) RETURNING id";
    Ok(tx.read(sql, &[rule.into(), clock::millis().into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Sets an open supervision alert to the state `suppressed` and stores the `reason`. Returns `false` if the alert is unknown or
/// not open.
///
/// # Errors
/// The database failed.
pub async fn suppress_alert(store: &Store, id: &str, reason: &str) -> Result<bool, Error> {
    let sql =
        "UPDATE alert SET state = 'suppressed', reason = $2, changed_at = $3 WHERE id = $1 AND COALESCE(state = 'open', FALSE)";
    Ok(store.write(sql, &[id.into(), reason.into(), clock::millis().into()]).await? > 0)
}

/// A change of an alert's state that an officer can make.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertTransition {
    /// An open alert stays open.
    Reassign,
    Close,
    Suppress,
    /// A closed or suppressed alert becomes open.
    Reopen,
}

/// The officer who has claimed an alert, and the township to which it was delegated. Either may be empty.
#[derive(Clone, Copy)]
pub struct Assignee<'a> {
    pub officer: &'a str,
    pub delegated_to: &'a str,
}

/// An officer's change of an alert.
pub struct AlertChange<'a> {
    pub id: &'a str,
    pub transition: AlertTransition,
    /// The assignee that the officer saw.
    pub expected: Assignee<'a>,
    pub assignee: Assignee<'a>,
    pub reason: &'a str,
    pub at: i64,
}

/// Reassigns, closes, suppresses or reopens a supervision alert for an officer. Returns `false` if the alert's state does not
/// allow that, or if its current assignee differs from `change.expected`.
///
/// # Errors
/// The database failed.
pub async fn change_alert(tx: &mut Tx, change: &AlertChange<'_>) -> Result<bool, Error> {
    let (from, to) = match change.transition {
        AlertTransition::Reassign => ("('open')", "open"),
        AlertTransition::Close => ("('open')", "closed"),
        AlertTransition::Suppress => ("('open')", "suppressed"),
        AlertTransition::Reopen => ("('closed', 'suppressed')", "open"),
    };
    let sql = format!(
        "UPDATE alert SET state = $2, officer = $3, handed = $4, changed_at = $5, reason = $6 \
         WHERE id = $1 AND state IN {from} AND officer = $7 AND handed = $8"
    );
    let args = [
        change.id.into(),
        to.into(),
        change.assignee.officer.into(),
        change.assignee.delegated_to.into(),
        change.at.into(),
        change.reason.into(),
        change.expected.officer.into(),
        change.expected.delegated_to.into(),
    ];
    Ok(tx.execute(&sql, &args).await? > 0)
}

/// An action in an alert's history.
pub struct AlertAct {
    pub at: i64,
    pub officer: String,
    pub act: String,
    /// The code prefix of the township to which the action delegated the alert, or empty.
    pub township: String,
    pub encrypted_note: String,
}

/// Lists the actions that were taken on a supervision alert, each with its officer and encrypted note, oldest first.
///
/// # Errors
/// The database failed.
pub async fn alert_acts(store: &Store, id: &str) -> Result<Vec<AlertAct>, Error> {
    let sql = "SELECT at, officer, act, note, township FROM alert_act WHERE alert_id = $1 ORDER BY seq";
    let act = |row: &Row| AlertAct {
        at: row.int(0),
        officer: row.text(1),
        act: row.text(2),
        encrypted_note: row.text(3),
        township: row.text(4),
    };
    Ok(store.read(sql, &[id.into()]).await?.iter().map(act).collect())
}

/// Appends an action to an alert's history.
///
/// # Errors
/// The database failed.
pub async fn append_alert_act(tx: &mut Tx, id: &str, act: AlertAct) -> Result<(), Error> {
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note, township) \
               SELECT $1, COALESCE(MAX(seq), 0) + 1, CAST($2 AS BIGINT), $3, $4, $5, $6 FROM alert_act WHERE alert_id = $1";
    tx.execute(
        sql,
        &[id.into(), act.at.into(), act.officer.into(), act.act.into(), act.encrypted_note.into(), act.township.into()],
    )
    .await?;
    Ok(())
}

/// Appends the same action to the history of several alerts, at the time of each alert's last change.
///
/// # Errors
/// The database failed.
pub async fn append_act_to_alerts(
    tx: &mut Tx,
    ids: &[String],
    officer: &str,
    act: &str,
    encrypted_note: String,
) -> Result<(), Error> {
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note) \
               SELECT id, (SELECT COALESCE(MAX(seq), 0) + 1 FROM alert_act WHERE alert_id = alert.id), changed_at, $2, $3, $4 \
               FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(ids), officer.into(), act.into(), encrypted_note.into()]).await?;
    Ok(())
}

/// An alert from database format 1, which has no due date.
pub struct UndatedAlert {
    pub id: String,
    pub severity: String,
    /// When the alert was raised.
    pub at: i64,
}

/// Lists up to `limit` alerts that have no due date.
///
/// # Errors
/// The database failed.
pub async fn undated_alerts(store: &Store, limit: i64) -> Result<Vec<UndatedAlert>, Error> {
    let sql =
        "SELECT id, severity, at FROM alert WHERE state IN ('open', 'closed', 'suppressed', 'gone') AND due_on = '' LIMIT $1";
    Ok(store
        .read(sql, &[limit.into()])
        .await?
        .iter()
        .map(|row| UndatedAlert { id: row.text(0), severity: row.text(1), at: row.int(2) })
        .collect())
}

/// Sets the due dates of alerts that have none. Each element of `dates` is an alert ID and its date.
///
/// # Errors
/// The database failed.
pub async fn set_due_dates(store: &Store, dates: &[(&str, String)]) -> Result<(), Error> {
    let sql = "UPDATE alert SET due_on = value ->> 1 FROM {rows} WHERE alert.id = value ->> 0 AND alert.due_on = ''";
    store.write(sql, &[json!(dates).to_string().into()]).await?;
    Ok(())
}

/// Marks those of the alerts `ids` that are closed as `gone`, so that [`file`](crate::facts::alert::file) reopens them with a
/// new due date. Adds a `new-cause` entry to the history of each.
///
/// # Errors
/// The database failed.
pub async fn prepare_reopening(tx: &mut Tx, ids: Rows) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    // Update the alert first, so that only one of two concurrent callers writes the history entry.
    let sql = "UPDATE alert SET state = 'gone', reason = '', changed_at = $2 \
               WHERE COALESCE(state = 'closed', FALSE) AND id IN (SELECT value ->> 0 FROM {rows}) RETURNING id";
    let changed = tx.read(sql, &[ids.into(), clock::millis().into()]).await?;
    if changed.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO alert_act (alert_id, seq, at, officer, act, note) \
               SELECT id, (SELECT COALESCE(MAX(seq), 0) + 1 FROM alert_act WHERE alert_id = alert.id), changed_at, '', $2, '' \
               FROM alert WHERE id IN (SELECT value ->> 0 FROM {rows})";
    let ids: Rows = changed.iter().map(|row| row.str(0)).collect();
    tx.put(sql, [ids.into(), NEW_CAUSE.into()]).await
}

/// Which alerts are listed.
#[derive(Debug, Clone, Default)]
pub struct AlertFilter {
    pub rule: Option<String>,
    pub state: Option<String>,
    /// A prefix of the division code.
    pub division: Option<String>,
    /// Selects leads instead of violations.
    pub leads: bool,
    pub limit: i64,
}

/// Lists the matching alerts, newest first.
///
/// # Errors
/// The database failed.
pub async fn list_alerts(store: &Store, filter: &AlertFilter) -> Result<Vec<Alert>, Error> {
    let sql = "SELECT id, rule, severity, owner, state, person_key, dataset, system, subject, division, object_id, event_id, evidence, \
               amount, at, reason FROM alert WHERE ($1 = '' OR rule = $1) AND ($2 = '' OR state = $2) \
               AND ($3 = '' OR substr(division, 1, length($3)) = $3) AND (severity = 'lead') = (CAST($5 AS BIGINT) = 1) \
               ORDER BY at DESC, id LIMIT $4";
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let args = [
        text(&filter.rule).into(),
        text(&filter.state).into(),
        text(&filter.division).into(),
        filter.limit.into(),
        i64::from(filter.leads).into(),
    ];
    Ok(store.read(sql, &args).await?.iter().map(read_alert).collect())
}

fn read_alert(row: &Row) -> Alert {
    Alert {
        id: row.text(0),
        rule: row.text(1),
        severity: row.text(2),
        owner: row.text(3),
        state: row.text(4),
        person_key: row.text(5),
        dataset: row.text(6),
        system: row.text(7),
        subject: row.text(8),
        division: row.text(9),
        object_id: row.text(10),
        event_id: row.text(11),
        evidence: serde_json::from_str(&row.text(12)).unwrap_or_default(),
        amount: row.int(13),
        at: row.int(14),
        reason: row.text(15),
    }
}

/// The alerts of one rule in one state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertCount {
    pub rule: String,
    pub state: String,
    pub alerts: i64,
    /// The total amount, in fen.
    pub amount: i64,
}

/// Counts the alerts of each rule and state.
///
/// # Errors
/// The database failed.
pub async fn alert_counts(store: &Store) -> Result<Vec<AlertCount>, Error> {
    let sql = "SELECT rule, state, COUNT(*), CAST(SUM(amount) AS BIGINT) FROM alert GROUP BY rule, state ORDER BY rule, state";
    let rows = store.read_if_exists("alert", sql, &[]).await?;
    Ok(rows
        .iter()
        .map(|row| AlertCount { rule: row.text(0), state: row.text(1), alerts: row.int(2), amount: row.int(3) })
        .collect())
}

/// Counts the open supervision alerts per rule, including 0 for rules that have only finished alerts. Uses a skip scan, so
/// finished alerts are not read.
///
/// # Errors
/// The database failed.
pub async fn open_alerts_by_rule(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "WITH RECURSIVE had (state, rule) AS (SELECT column1, (SELECT MIN(rule) FROM alert WHERE state = column1) \
               FROM (VALUES ('open'), ('closed'), ('suppressed'), ('gone')) AS states UNION ALL \
               SELECT had.state, (SELECT MIN(a.rule) FROM alert a WHERE a.state = had.state AND a.rule > had.rule) \
               FROM had WHERE had.rule IS NOT NULL) \
               SELECT r.rule, (SELECT COUNT(*) FROM alert a WHERE a.state = 'open' AND a.rule = r.rule) \
               FROM (SELECT DISTINCT rule FROM had WHERE rule IS NOT NULL) r ORDER BY r.rule";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns those of `rules` that have raised leads.
///
/// # Errors
/// The database failed.
pub async fn lead_rules(store: &Store, rules: Rows) -> Result<Vec<String>, Error> {
    let sql = "SELECT value ->> 0 FROM {rows} WHERE EXISTS (SELECT 1 FROM alert \
               WHERE state IN ('open', 'closed', 'suppressed', 'gone') AND rule = value ->> 0 AND severity = 'lead')";
    Ok(store.read(sql, &[rules.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the ids of the records on which `rule` has an open alert.
///
/// # Errors
/// The database failed.
pub async fn objects_with_open_alerts(store: &Store, rule: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT object_id FROM alert WHERE state = 'open' AND rule = $1";
    Ok(store.read(sql, &[rule.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Counts the open alerts per division, without leads.
///
/// # Errors
/// The database failed.
pub async fn open_alerts_by_division(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT division, COUNT(*) FROM alert WHERE state = 'open' AND severity <> 'lead' GROUP BY division";
    Ok(store.read(sql, &[]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Counts the assistance case and welfare entitlement records of each source system, excluding deleted ones. The condition must
/// match the index `fact_aid`, all of which is scanned.
pub async fn assistance_counts_by_system(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT system, COUNT(*) FROM fact \
               WHERE COALESCE(dataset IN ('assistance-case', 'welfare-entitlement'), FALSE) AND deleted = 0 GROUP BY system ORDER BY system";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// One version of a record.
pub struct ObjectVersion {
    pub object_id: String,
    pub event_id: String,
    pub system: String,
}

impl ObjectVersion {
    fn of(row: &Row) -> Self {
        Self { object_id: row.text(0), event_id: row.text(1), system: row.text(2) }
    }
}

/// One version of a record that the supervision rules read, with its dataset and source key.
pub struct FactVersion {
    pub version: ObjectVersion,
    pub dataset: String,
    pub subject: String,
}

/// A record's id and source system, and the id of another record that belongs to it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct RelatedObject<'a> {
    pub object_id: &'a str,
    pub system: &'a str,
    pub related_id: String,
}

/// A household or case that a fact belongs to.
pub struct FactTie {
    pub object_id: String,
    /// The household or case, as `system/kind/value`.
    pub group: String,
    /// When the fact was stored.
    pub at: i64,
}

/// A fact that is linked to a person key.
pub struct LinkedFact {
    pub person_key: String,
    pub event_id: String,
    pub object_id: String,
    /// The encrypted body of a household fact. Empty for other datasets.
    pub household_body: String,
    /// When the fact was stored.
    pub at: i64,
}

/// A new encrypted body for one version of a fact.
pub struct NewBody<'a> {
    pub object_id: &'a str,
    pub event_id: &'a str,
    pub sealed: String,
}

/// A link from a fact to a person key.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct PersonLink<'a> {
    pub object_id: &'a str,
    pub person: &'a str,
}

/// Moves the alerts on a fact from one person key to another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct AlertMove<'a> {
    pub object_id: &'a str,
    pub from: &'a str,
    pub to: &'a str,
}

/// Returns the current and earlier versions of every supervised record (one that the fraud rules read) that mentions or once
/// mentioned one of these person keys.
///
/// # Errors
/// The database failed.
pub async fn fact_versions_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<FactVersion>, Error> {
    let sql = "WITH named AS (SELECT f.object_id, f.event_id, f.system, f.dataset, f.subject \
            FROM (SELECT value ->> 0 AS k FROM {rows}) g \
            CROSS JOIN fact_link l CROSS JOIN fact f WHERE l.kind = 'person' AND l.value = g.k AND f.object_id = l.object_id) \
         SELECT object_id, event_id, system, dataset, subject FROM named \
         UNION SELECT n.object_id, p.event_id, n.system, n.dataset, n.subject FROM named n CROSS JOIN object_past p \
         WHERE p.object_id = n.object_id";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| FactVersion { version: ObjectVersion::of(row), dataset: row.text(3), subject: row.text(4) })
        .collect())
}

/// Loads the current and earlier event ids of the record `related_id` of each entry in `related`. Each event id is returned
/// with that entry's `object_id` and `system`, which identify the parent record, instead of with `related_id`.
///
/// # Errors
/// The database failed.
pub async fn related_versions(tx: &mut Tx, related: &[RelatedObject<'_>]) -> Result<Vec<ObjectVersion>, Error> {
    let sql = "SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 2 \
         UNION ALL SELECT value ->> 0, event_id, value ->> 1 FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 2";
    let related = Arg::rows(related.iter().map(|one| (one.object_id, one.system, &one.related_id)));
    Ok(tx.read(sql, &[related]).await?.iter().map(ObjectVersion::of).collect())
}

/// Returns the current households and cases of every supervised record (one that the fraud rules read) that mentions or once
/// mentioned one of these person keys.
///
/// # Errors
/// The database failed.
pub async fn fact_ties_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<FactTie>, Error> {
    let sql = "SELECT f.object_id, f.system || '/' || t.kind || '/' || t.value, f.at FROM (SELECT value ->> 0 AS k FROM {rows}) g \
         CROSS JOIN fact_link l CROSS JOIN fact f CROSS JOIN fact_link t WHERE l.kind = 'person' AND l.value = g.k \
         AND f.object_id = l.object_id AND t.object_id = l.object_id AND COALESCE(t.kind IN ('household', 'case') AND t.gone = 0, FALSE)";
    let rows = tx.read(sql, &[keys.into()]).await?;
    Ok(rows.iter().map(|row| FactTie { object_id: row.text(0), group: row.text(1), at: row.int(2) }).collect())
}

/// Returns the supervised records (those that the fraud rules read) that currently mention one of these person keys, with the
/// encrypted body for households.
///
/// # Errors
/// The database failed.
pub async fn facts_of_persons(tx: &mut Tx, keys: Rows) -> Result<Vec<LinkedFact>, Error> {
    let sql = "SELECT l.value, f.event_id, f.object_id, CASE WHEN f.dataset = 'household' THEN f.body ELSE '' END, f.at \
         FROM (SELECT value ->> 0 AS k FROM {rows}) g CROSS JOIN fact_link l CROSS JOIN fact f \
         WHERE l.kind = 'person' AND l.value = g.k AND l.gone = 0 AND f.object_id = l.object_id";
    let fact = |row: &Row| LinkedFact {
        person_key: row.text(0),
        event_id: row.text(1),
        object_id: row.text(2),
        household_body: row.text(3),
        at: row.int(4),
    };
    Ok(tx.read(sql, &[keys.into()]).await?.iter().map(fact).collect())
}

/// Replaces the encrypted values that the supervision rules read for these records. Skips a record whose stored version is no
/// longer `event_id`.
///
/// # Errors
/// The database failed.
pub async fn replace_fact_bodies(tx: &mut Tx, bodies: &[NewBody<'_>]) -> Result<(), Error> {
    if bodies.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE fact SET body = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND event_id = value ->> 1";
    let rows = Arg::rows(bodies.iter().map(|body| (body.object_id, body.event_id, &body.sealed)));
    tx.execute(sql, &[rows]).await.map(drop)
}

/// Stores that these records mention these persons, for the supervision rules. With `is_gone`, stores instead that they no
/// longer do.
///
/// # Errors
/// The database failed.
pub async fn set_person_links(tx: &mut Tx, links: &[PersonLink<'_>], is_gone: bool) -> Result<(), Error> {
    if links.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO fact_link (object_id, kind, value, gone) SELECT value ->> 0, 'person', value ->> 1, $2 FROM {rows} \
         WHERE true ON CONFLICT (object_id, kind, value) DO UPDATE SET gone = excluded.gone";
    let rows = Arg::rows(links.iter().map(|link| (link.object_id, link.person)));
    tx.execute(sql, &[rows, i64::from(is_gone).into()]).await.map(drop)
}

/// Changes the person key of each record's supervision alerts from `from` to `to`.
///
/// # Errors
/// The database failed.
pub async fn move_alerts(tx: &mut Tx, moves: &[AlertMove<'_>]) -> Result<(), Error> {
    if moves.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE alert SET person_key = value ->> 2 FROM {rows} WHERE object_id = value ->> 0 AND person_key = value ->> 1";
    let rows = Arg::rows(moves.iter().map(|alert| (alert.object_id, alert.from, alert.to)));
    tx.execute(sql, &[rows]).await.map(drop)
}

/// The number of open alerts of one division that are delegated to one township.
#[derive(Debug, Clone)]
pub struct DelegatedAlerts {
    pub division: String,
    pub delegated_to: String,
    pub count: i64,
}

/// Counts the open supervision alerts that are delegated to a township, by division and township.
///
/// # Errors
/// The database failed.
pub async fn open_delegated_alerts(store: &Store) -> Result<Vec<DelegatedAlerts>, Error> {
    let sql = "SELECT division, handed, COUNT(*) FROM alert WHERE state = 'open' AND handed <> '' AND severity <> 'lead' \
               GROUP BY division, handed";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| DelegatedAlerts { division: row.text(0), delegated_to: row.text(1), count: row.int(2) }).collect())
}

/// The record that raised an alert.
pub struct AlertOrigin {
    pub object_id: String,
    /// JSON references to the other records that the alert rests on.
    pub evidence: String,
    pub dataset: String,
    pub system: String,
    pub event_id: String,
    pub at: i64,
}

/// Loads the ids, dataset and source system of the record that raised an alert, with the alert's evidence. Returns `None` if
/// the alert is unknown.
///
/// # Errors
/// The database failed.
pub async fn alert_origin(store: &Store, id: &str) -> Result<Option<AlertOrigin>, Error> {
    let sql = "SELECT object_id, evidence, dataset, system, event_id, at FROM alert WHERE id = $1";
    let rows = store.read(sql, &[id.into()]).await?;
    Ok(rows.first().map(|row| AlertOrigin {
        object_id: row.text(0),
        evidence: row.text(1),
        dataset: row.text(2),
        system: row.text(3),
        event_id: row.text(4),
        at: row.int(5),
    }))
}

/// The divisions that may see an alert.
pub struct AlertDivisions {
    pub id: String,
    pub division: String,
    pub delegated_to: String,
}

/// Loads the administrative divisions that may see an alert: its own, and the township to which it was delegated. Returns
/// `None` if the alert is unknown.
///
/// # Errors
/// The database failed.
pub async fn alert_divisions(store: &Store, id: &str) -> Result<Option<AlertDivisions>, Error> {
    let sql = "SELECT id, division, handed FROM alert WHERE id = $1";
    let rows = store.read(sql, &[id.into()]).await?;
    Ok(rows.first().map(|row| AlertDivisions { id: row.text(0), division: row.text(1), delegated_to: row.text(2) }))
}

/// Counts the alerts raised since `since` (Unix milliseconds) under a division code prefix, keyed by days since 1970 in China
/// time. An empty `division` means all.
///
/// # Errors
/// The database failed.
pub async fn new_alerts_by_day(store: &Store, since: i64, division: &str) -> Result<BTreeMap<i64, i64>, Error> {
    let sql = "SELECT (at + 28800000) / 86400000 AS day, COUNT(*) FROM alert WHERE at >= $1 AND severity <> 'lead' \
               AND ($2 = '' OR substr(division, 1, length($2)) = $2) GROUP BY (at + 28800000) / 86400000";
    let rows = store.read(sql, &[since.into(), division.into()]).await?;
    Ok(rows.iter().map(|row| (row.int(0), row.int(1))).collect())
}

/// A fact that an alert rests on.
pub struct EvidenceFact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub event_id: String,
    /// The encrypted content.
    pub body: String,
    pub at: i64,
    pub is_deleted: bool,
    pub deleted_on: String,
}

/// Loads the supervision facts (values that the fraud rules read) of the records with these ids, including deleted ones, as
/// evidence for an alert.
///
/// # Errors
/// The database failed.
pub async fn evidence_facts(store: &Store, object_ids: &[String]) -> Result<Vec<EvidenceFact>, Error> {
    let ids: serde_json::Value = object_ids.iter().map(|id| serde_json::json!([id])).collect();
    let sql = "SELECT object_id, dataset, system, event_id, body, at, deleted, deleted_on FROM fact \
               WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[(&ids).into()]).await?;
    Ok(rows
        .iter()
        .map(|row| EvidenceFact {
            object_id: row.text(0),
            dataset: row.text(1),
            system: row.text(2),
            event_id: row.text(3),
            body: row.text(4),
            at: row.int(5),
            is_deleted: row.int(6) != 0,
            deleted_on: row.text(7),
        })
        .collect())
}

/// A record that is linked to a case.
pub struct CaseFact {
    pub event_id: String,
    pub object_id: String,
    pub system: String,
    pub dataset: String,
    pub subject: String,
}

/// Returns the oldest `limit` supervised records that refer or once referred to an assistance case. `case` is the keyed hash of
/// the case number.
///
/// # Errors
/// The database failed.
pub async fn facts_of_case(store: &Store, case: &str, limit: i64) -> Result<Vec<CaseFact>, Error> {
    let sql = "SELECT f.event_id, f.object_id, f.system, f.dataset, f.subject FROM fact_link l JOIN fact f ON f.object_id = l.object_id \
                   WHERE l.kind = 'case' AND l.value = $1 ORDER BY f.at, f.object_id LIMIT $2";
    let rows = store.read(sql, &[case.into(), limit.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| CaseFact {
            event_id: row.text(0),
            object_id: row.text(1),
            system: row.text(2),
            dataset: row.text(3),
            subject: row.text(4),
        })
        .collect())
}

/// A fact in a citizen's file.
pub struct CitizenFact {
    pub object_id: String,
    pub dataset: String,
    pub system: String,
    pub event_id: String,
    /// The encrypted content.
    pub body: String,
    pub at: i64,
    pub division: String,
}

/// Loads up to `limit` supervision facts (record values that the fraud rules read) that currently mention these persons, taking
/// the newest of each dataset in rotation. `person_keys` is a JSON array of one-element arrays.
///
/// # Errors
/// The database failed.
pub async fn newest_facts_of_persons(store: &Store, person_keys: &str, limit: i64) -> Result<Vec<CitizenFact>, Error> {
    let sql = "SELECT object_id, dataset, system, event_id, body, at, division FROM (SELECT own.*, \
               ROW_NUMBER() OVER (PARTITION BY dataset ORDER BY at DESC, object_id) AS nth FROM \
               (SELECT DISTINCT f.object_id, f.dataset, f.system, f.event_id, f.body, f.at, f.division FROM fact_link l \
               JOIN fact f ON f.object_id = l.object_id WHERE l.kind = 'person' AND l.gone = 0 AND f.deleted = 0 \
               AND f.dataset <> 'person' AND l.value IN (SELECT value ->> 0 FROM {rows})) AS own) AS ranked ORDER BY nth, at DESC, object_id LIMIT $2";
    let rows = store.read(sql, &[person_keys.into(), limit.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| CitizenFact {
            object_id: row.text(0),
            dataset: row.text(1),
            system: row.text(2),
            event_id: row.text(3),
            body: row.text(4),
            at: row.int(5),
            division: row.text(6),
        })
        .collect())
}

/// Returns the encrypted values that the supervision rules read for a record, or `None` unless their stored version comes from
/// the event `event_id`.
///
/// # Errors
/// The database failed.
pub async fn fact_body_of_event(store: &Store, object_id: &str, event_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT body FROM fact WHERE object_id = $1 AND event_id = $2";
    let rows = store.read(sql, &[object_id.into(), event_id.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// Returns the object IDs of the records that describe the hospitals or pharmacies with these codes.
///
/// # Errors
/// The database failed.
pub async fn institution_objects(store: &Store, institutions: &[&str]) -> Result<Vec<String>, Error> {
    let sql = "SELECT object_id FROM fact WHERE dataset = 'institution' AND subject IN (SELECT value ->> 0 FROM {rows})";
    Ok(store.read(sql, &[Arg::rows(institutions)]).await?.iter().map(|row| row.text(0)).collect())
}
