//! Reads that join the tables of several other crates.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use db::{Arg, Error, Store};

/// SQL that selects which of the given deliveries are still unfetched, with the time each was stored.
const UNFETCHED_SQL: &str = "SELECT delivery_id, at FROM mailbox \
     WHERE COALESCE(size > 0, FALSE) AND delivery_id IN (SELECT value ->> 0 FROM {rows}) \
     UNION ALL SELECT i.delivery_id, f.at FROM partner_file_item i JOIN partner_file f ON f.name = i.name \
     WHERE COALESCE(f.state <> 'ACKED', FALSE) AND i.delivery_id IN (SELECT value ->> 0 FROM {rows})";

/// Returns the deliveries among `ids` that a partner has not yet fetched from its mailbox or folder, as a map from delivery ID
/// to the time it was stored, in Unix milliseconds.
pub async fn unfetched<'a>(store: &Store, ids: impl Iterator<Item = &'a str>) -> Result<BTreeMap<String, i64>, Error> {
    let ids: Vec<Value> = ids.map(|id| json!([id])).collect();
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    let rows = store.read(UNFETCHED_SQL, &[Value::Array(ids).to_string().into()]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns those of the dead letters `ids` that were filed after `at`, in Unix milliseconds.
pub async fn dead_letters_after(store: &Store, ids: &[String], at: i64) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT id FROM dead WHERE id IN (SELECT value ->> 0 FROM {rows}) AND at > $2";
    Ok(store.read(sql, &[Arg::rows(ids), at.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// An access entry in the audit log.
pub struct Access {
    pub at: i64,
    pub body: String,
    pub chain: String,
    pub seq: i64,
}

/// Returns the newest `limit` audit log entries about users viewing these persons or their records. `person_keys` holds person
/// index keys, as a JSON array of one-element arrays.
pub async fn accesses_to_persons(store: &Store, person_keys: &str, limit: i64) -> Result<Vec<Access>, Error> {
    let sql = "SELECT at, body, chain, seq FROM ledger WHERE kind = 'seen' AND event_id IN \
               (SELECT value ->> 0 FROM {rows} UNION SELECT event_id FROM person_event \
               WHERE records <> '' AND person_key IN (SELECT value ->> 0 FROM {rows})) ORDER BY at DESC LIMIT $2";
    let rows = store.read(sql, &[person_keys.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| Access { at: row.int(0), body: row.text(1), chain: row.text(2), seq: row.int(3) }).collect())
}

/// A dispute about a field of a person's record.
pub struct PersonDispute {
    pub id: String,
    pub system: String,
    pub dataset: String,
    pub pointer: String,
    pub state: String,
    pub due_on: String,
}

/// Returns the newest `limit` disputes (correction requests) about these persons' records. `person_keys` holds person index
/// keys, as a JSON array of one-element arrays.
pub async fn disputes_of_persons(store: &Store, person_keys: &str, limit: i64) -> Result<Vec<PersonDispute>, Error> {
    let sql = "SELECT id, system, dataset, pointer, state, due_on FROM dispute WHERE event_id IN \
               (SELECT event_id FROM person_event WHERE records <> '' AND person_key IN (SELECT value ->> 0 FROM {rows})) ORDER BY opened_at DESC LIMIT $2";
    let rows = store.read(sql, &[person_keys.into(), limit.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| PersonDispute {
            id: row.text(0),
            system: row.text(1),
            dataset: row.text(2),
            pointer: row.text(3),
            state: row.text(4),
            due_on: row.text(5),
        })
        .collect())
}
