//! Reads that join stored facts (owned by `versions`) with persons (owned by `identity`). Supervision owns no table.

use std::collections::BTreeSet;

use super::unit::Link;
use db::{Arg, Error, Store};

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

/// Returns the current keys of the persons that the records with the IDs in `objects` name or used to name.
pub(super) async fn persons_named_by(store: &Store, objects: BTreeSet<&String>) -> Result<Vec<String>, Error> {
    // `CROSS JOIN` forces SQLite to start with the few requested objects instead of all person links.
    let sql = "SELECT DISTINCT COALESCE(r.new_key, l.value) FROM (SELECT value ->> 0 AS id FROM {rows}) g CROSS JOIN fact_link l \
               LEFT JOIN person_redirect r ON r.old_key = l.value WHERE l.object_id = g.id AND l.kind = 'person'";
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| row.text(0)).collect())
}

/// A record that names a person.
pub(super) struct NamingObject {
    pub person: String,
    /// The person key under which the record names the person.
    pub key: String,
    pub object_id: String,
}

/// Loads the IDs of the records that name each person, ordered by record ID. `keys` has `(person, key)` pairs. Records that
/// name `key`, or an old key that was merged into it, are returned under `person`.
pub(super) async fn objects_naming(store: &Store, keys: &[(&String, &String)]) -> Result<Vec<NamingObject>, Error> {
    let sql = "WITH asked AS (SELECT value ->> 0 AS id, value ->> 1 AS k FROM {rows}), \
               same AS (SELECT id, k FROM asked UNION SELECT a.id, r.old_key FROM asked a CROSS JOIN person_redirect r WHERE r.new_key = a.k) \
               SELECT s.id, s.k, l.object_id FROM same s CROSS JOIN fact_link l \
               WHERE l.kind = 'person' AND l.value = s.k AND l.gone = 0 ORDER BY l.object_id";
    let rows = store.read(sql, &[Arg::rows(keys)]).await?;
    Ok(rows.iter().map(|row| NamingObject { person: row.text(0), key: row.text(1), object_id: row.text(2) }).collect())
}

/// Returns those `links` (a kind, such as household or account, and a value) whose records name at most `max_persons` persons.
/// Persons with and without a resident ID number are counted separately.
pub(super) async fn small_links(store: &Store, links: &BTreeSet<&Link>, max_persons: i64) -> Result<BTreeSet<Link>, Error> {
    let rows = store.read(SMALL_LINKS, &[Arg::rows(links), max_persons.into(), (2 * max_persons + 1).into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.text(1))).collect())
}
