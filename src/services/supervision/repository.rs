//! The table `supervision_result`, and reads that join stored facts (owned by `versions`) with persons (owned by `identity`).

use std::collections::BTreeSet;

use super::{shards::KeyRange, unit::Link};
use db::{Arg, Error, Store, Tx};

/// The shard key of a fact. It must match the expression of the index `fact_due`.
const SHARD_KEY: &str = "COALESCE(shard_key, substr(object_id, length(object_id) - 3))";

/// Selects one row with a `due` of 0 if a merge or split has not been followed yet.
const IDENTITY_CHANGES: &str = "SELECT '' AS object_id, CAST(0 AS BIGINT) AS due, '' AS k \
     WHERE EXISTS (SELECT 1 FROM person_redirect WHERE looked = 0) \
     OR EXISTS (SELECT 1 FROM identity_event WHERE looked = 0 AND kind = 'person.split')";

/// Selects a page of persons. Each row has the key in the link and the person's current key.
const PERSONS: &str = "SELECT k, COALESCE(r.new_key, k) FROM (SELECT DISTINCT value AS k FROM fact_link \
     WHERE kind = 'person' AND gone = 0 AND value > $1 ORDER BY value LIMIT $2) named \
     LEFT JOIN person_redirect r ON r.old_key = k ORDER BY k";

/// Selects the links that join few enough persons. Persons with and without an ID number are counted separately, because a
/// bank line knows its payee only by name and account, which creates a second person next to the beneficiary.
const SMALL_LINKS: &str = "SELECT n.kind, n.link FROM (SELECT value ->> 0 AS kind, value ->> 1 AS link FROM {rows}) n \
     WHERE (SELECT COALESCE(SUM(numbered), 0) <= $2 AND COALESCE(SUM(1 - numbered), 0) <= $2 FROM \
       (SELECT CASE WHEN EXISTS (SELECT 1 FROM person_identifier i WHERE i.person_key = keyed.person) THEN 1 ELSE 0 END AS numbered FROM \
         (SELECT DISTINCT COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = p.value), p.value) AS person \
          FROM fact_link a CROSS JOIN fact_link p \
          WHERE a.kind = n.kind AND a.value = n.link AND p.object_id = a.object_id AND p.kind = 'person' LIMIT $3) keyed) persons)";

/// A page of the persons that facts name.
pub(super) struct PersonPage {
    /// Current person keys.
    pub persons: Vec<String>,
    /// The cursor for the next page. Empty if this page is empty.
    pub last: String,
}

/// Returns a page of up to `limit` keys of persons that supervised records name, starting after the person key `after`. Merged
/// persons are returned under their current key.
pub(super) async fn persons_after(store: &Store, after: &str, limit: i64) -> Result<PersonPage, Error> {
    let rows = store.read(PERSONS, &[after.into(), limit.into()]).await?;
    Ok(PersonPage {
        last: rows.last().map(|row| row.text(0)).unwrap_or_default(),
        persons: rows.iter().map(|row| row.text(1)).collect(),
    })
}

/// The work that waits for an engine.
#[derive(Default)]
pub(super) struct DuePage {
    /// The IDs of due records, each with the time at which it was marked.
    pub facts: Vec<(String, i64)>,
    /// The shard key of the last record.
    pub last_key: Option<String>,
    /// True if more records may be due.
    pub is_full: bool,
    /// True if a merge or split has not been followed yet.
    pub has_identity_changes: bool,
}

/// Returns the first `limit` due facts in `ranges`, in the order of the ranges and of the shard keys. With `with_identity`, it
/// also checks for new merges and splits. This is the only statement that an idle engine sends.
pub(super) async fn due_page(store: &Store, ranges: &[KeyRange], with_identity: bool, limit: usize) -> Result<DuePage, Error> {
    let mut parts: Vec<String> = with_identity.then(|| IDENTITY_CHANGES.to_owned()).into_iter().collect();
    let mut args: Vec<Arg> = Vec::new();
    for range in ranges {
        let mut bound = |operator: &str, key: &str| {
            args.push(key.into());
            format!(" AND {SHARD_KEY} {operator} ${}", args.len())
        };
        let (from, to) = (bound(">=", &range.from), range.to.as_deref().map(|to| bound("<", to)).unwrap_or_default());
        // The subquery hides the limit. PostgreSQL underestimates the range, and could otherwise read and sort all of it.
        parts.push(format!(
            "SELECT * FROM (SELECT object_id, due, {SHARD_KEY} AS k FROM fact WHERE due > 0{from}{to} \
             ORDER BY {SHARD_KEY}, due LIMIT (SELECT {limit})) AS part"
        ));
    }
    if parts.is_empty() {
        return Ok(DuePage::default());
    }
    let rows = store.read(&format!("{} LIMIT {limit}", parts.join(" UNION ALL ")), &args).await?;
    let due = || rows.iter().filter(|row| row.int(1) > 0);
    Ok(DuePage {
        facts: due().map(|row| (row.text(0), row.int(1))).collect(),
        last_key: due().next_back().map(|row| row.text(2)),
        is_full: rows.len() == limit,
        has_identity_changes: rows.iter().any(|row| row.int(1) == 0),
    })
}

/// The encoded sets of records that a saved result concerns.
pub(super) struct SavedResult {
    pub evaluated: String,
    pub written: String,
}

/// Returns the results that were saved after `revision`, or `None` if one of them has been deleted. The transaction must have
/// incremented the revision, and must not have appended its own result yet.
pub(super) async fn results_since(tx: &mut Tx, revision: i64) -> Result<Option<Vec<SavedResult>>, Error> {
    let sql = "SELECT t.turn, r.evaluated, r.written FROM identity_turn t \
               LEFT JOIN supervision_result r ON r.revision > $1 AND r.revision < t.turn WHERE t.name = 'rules'";
    let rows = tx.read(sql, &[revision.into()]).await?;
    let expected = rows.first().and_then(|row| usize::try_from(row.int(0) - 1 - revision).ok());
    let found = rows.iter().filter(|row| row.optional_str(1).is_some());
    let results: Vec<SavedResult> = found.map(|row| SavedResult { evaluated: row.text(1), written: row.text(2) }).collect();
    Ok((expected == Some(results.len())).then_some(results))
}

/// Stores a result under the current revision.
pub(super) async fn append_result(tx: &mut Tx, result: SavedResult, at: i64) -> Result<(), Error> {
    let sql = "INSERT INTO supervision_result (revision, at, evaluated, written) \
               SELECT turn, CAST($1 AS BIGINT), $2, $3 FROM identity_turn WHERE name = 'rules'";
    tx.put(sql, [at.into(), result.evaluated.into(), result.written.into()]).await
}

/// Deletes the results that were saved before `at`.
pub(super) async fn delete_results_before(tx: &mut Tx, at: i64) -> Result<(), Error> {
    tx.put("DELETE FROM supervision_result WHERE at < $1", [at.into()]).await
}

/// A record that names a person.
pub(super) struct NamingObject {
    pub person: String,
    /// The person key under which the record names the person.
    pub key: String,
    pub object_id: String,
}

/// Loads the IDs of the records that name each person. `keys` has `(person, key)` pairs. Records that
/// name `key`, or an old key that was merged into it, are returned under `person`.
pub(super) async fn objects_naming(store: &Store, keys: &[(&String, &String)]) -> Result<Vec<NamingObject>, Error> {
    let sql = "WITH asked AS (SELECT value ->> 0 AS id, value ->> 1 AS k FROM {rows}), \
               same AS (SELECT id, k FROM asked UNION SELECT a.id, r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.k) \
               SELECT s.id, s.k, l.object_id FROM same s CROSS JOIN fact_link l \
               WHERE l.kind = 'person' AND l.value = s.k AND l.gone = 0";
    let rows = store.read(sql, &[Arg::rows(keys)]).await?;
    Ok(rows.iter().map(|row| NamingObject { person: row.text(0), key: row.text(1), object_id: row.text(2) }).collect())
}

/// Returns those `links` (a kind, such as household or account, and a value) whose records name at most `max_persons` persons.
/// Persons with and without a resident ID number are counted separately.
pub(super) async fn small_links(store: &Store, links: &BTreeSet<&Link>, max_persons: i64) -> Result<BTreeSet<Link>, Error> {
    let rows = store.read(SMALL_LINKS, &[Arg::rows(links), max_persons.into(), (2 * max_persons + 1).into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Two members of one household record.
pub(super) struct Relative {
    pub person: String,
    /// The person's relation to the head of the household.
    pub relation: String,
    /// The current key of the other member.
    pub relative: String,
    pub relatives_relation: String,
}

/// Returns the members of every household record that lists one of `persons`, under a current or former key.
pub(super) async fn relatives(store: &Store, persons: &BTreeSet<&String>) -> Result<Vec<Relative>, Error> {
    if persons.is_empty() {
        return Ok(Vec::new());
    }
    let sql = "WITH asked AS (SELECT value ->> 0 AS id FROM {rows}), \
               same AS (SELECT id, id AS k FROM asked UNION SELECT a.id, r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.id) \
               SELECT s.id, own.relation, COALESCE((SELECT r.new_key FROM person_redirect r WHERE r.old_key = m.person_key), m.person_key), \
               m.relation FROM same s CROSS JOIN household_member own CROSS JOIN household_member m \
               WHERE own.person_key = s.k AND m.source_id = own.source_id";
    let rows = store.read(sql, &[Arg::rows(persons)]).await?;
    let relative = |row: &db::Row| {
        let [person, relation, relative, relatives_relation] = [0, 1, 2, 3].map(|column| row.text(column));
        Relative { person, relation, relative, relatives_relation }
    };
    Ok(rows.iter().map(relative).collect())
}
