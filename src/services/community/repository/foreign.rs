//! Statements on other crates' tables.
use db::{Error, Store, Tx};
use serde_json::json;

pub(crate) async fn count_push(tx: &mut Tx, occurrence: &str) -> Result<u64, Error> {
    let sql = "INSERT INTO push_counted (occurrence, at) SELECT value ->> 0, $2 FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.execute(sql, &[json!([[occurrence]]).to_string().into(), model::clock::millis().into()]).await
}

pub(crate) struct CurrentFact {
    pub body: String,
    pub sequence: i64,
    pub at: i64,
}

/// Loads the current version of a case, which may have advanced while it belonged to another citizen.
const CURRENT_CASE: &str = "SELECT body, sequence, at FROM fact WHERE object_id = $1 AND deleted = 0";

pub(crate) async fn current_fact(store: &Store, id: &str) -> Result<Option<CurrentFact>, Error> {
    Ok(store.read(CURRENT_CASE, &[id.into()]).await?.first().map(|row| CurrentFact {
        body: row.text(0),
        sequence: row.int(1),
        at: row.int(2),
    }))
}
