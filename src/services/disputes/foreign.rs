//! Statements on other crates' tables.
use db::{Arg, Error, Store, Tx};
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(crate) async fn discarded_subscriptions(store: &Store, event_id: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT subscription FROM dead WHERE event_id = $1 AND COALESCE(stage = 'deliver' AND state = 'discarded', FALSE)";
    Ok(store.read(sql, &[event_id.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the event ID of an object's latest version, which may be a repeat of the same content.
pub async fn latest_event_id(store: &Store, object_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT event_id FROM fence WHERE object_id = $1";
    Ok(store.read(sql, &[object_id.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns whichever of the two forms of an object ID is stored.
pub async fn known_object(store: &Store, hashed: &str, placed: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT object_id FROM fence WHERE object_id IN ($1, $2)";
    Ok(store.read(sql, &[hashed.into(), placed.into()]).await?.first().map(|row| row.text(0)))
}

/// The latest or an earlier version of an object.
pub struct ObjectVersion {
    pub event_id: String,
    pub sequence: i64,
    /// The operation and content hash. Empty for an earlier version.
    pub content_key: String,
    pub is_latest: bool,
}

/// Returns all recorded versions of an object.
pub async fn versions_of(store: &Store, object_id: &str) -> Result<Vec<ObjectVersion>, Error> {
    let sql = "SELECT event_id, sequence, said, CAST(1 AS BIGINT) FROM fence WHERE object_id = $1 \
               UNION ALL SELECT event_id, sequence, '', CAST(0 AS BIGINT) FROM object_past WHERE object_id = $1";
    let rows = store.read(sql, &[object_id.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| ObjectVersion {
            event_id: row.text(0),
            sequence: row.int(1),
            content_key: row.text(2),
            is_latest: row.int(3) == 1,
        })
        .collect())
}

/// Returns the partner that a delivery's receipt belongs to.
pub async fn receipt_subscription(store: &Store, delivery_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT subscription FROM receipt WHERE delivery_id = $1";
    Ok(store.read(sql, &[delivery_id.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns the time and the receipt of each of these deliveries that has one.
pub async fn receipts(store: &Store, deliveries: &[String]) -> Result<BTreeMap<String, (i64, String)>, Error> {
    let rows: Value = deliveries.iter().map(|id| json!({ "d": id })).collect();
    let sql = "SELECT r.delivery_id, r.at, r.receipt FROM {rows} JOIN receipt r ON r.delivery_id = value ->> 'd'";
    Ok(store.read(sql, &[(&rows).into()]).await?.iter().map(|row| (row.text(0), (row.int(1), row.text(2)))).collect())
}

/// Returns whether a delivery of this occurrence was recorded before the router's own commit, which is still outstanding.
pub async fn is_early(store: &Store, occurrence: &str) -> Result<bool, Error> {
    let sql = "SELECT open FROM arrival WHERE occurrence = $1 AND state = 'early'";
    Ok(!store.read(sql, &[occurrence.into()]).await?.is_empty())
}

/// Returns whether an occurrence has been counted.
pub async fn is_counted(tx: &mut Tx, occurrence: &str) -> Result<bool, Error> {
    let sql = "SELECT occurrence FROM arrival WHERE occurrence = $1 AND state <> 'early'";
    Ok(!tx.read(sql, &[occurrence.into()]).await?.is_empty())
}

/// Links an event to these persons through the same source records as the event `like`.
pub async fn copy_source_records(tx: &mut Tx, persons: &[impl db::Cells], event_id: &str, like: &str) -> Result<(), Error> {
    let sql = "UPDATE person_event SET records = COALESCE((SELECT w.records FROM person_event w \
               WHERE w.person_key = person_event.person_key AND w.event_id = $3), records) \
               WHERE event_id = $2 AND person_key IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(persons), event_id.into(), like.into()]).await.map(drop)
}
