//! All SQL of this crate. It owns the table `attempt`, which counts the attempts of each message at each stage.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use db::{Error, Store};

/// Returns the ids of all messages that have a stored attempt count at this pipeline stage.
pub(crate) async fn message_ids(store: &Store, stage: &str) -> Result<FxHashSet<String>, Error> {
    let rows = store.read("SELECT message_id FROM attempt WHERE stage = $1", &[stage.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Increments the attempt count of each message, starting at `first` for a new one. Returns the new counts.
pub(crate) async fn count_attempts(
    store: &Store,
    stage: &str,
    ids: &[&str],
    first: i64,
) -> Result<FxHashMap<String, i64>, Error> {
    let mut tx = store.begin().await?;
    let sql = "INSERT INTO attempt (message_id, stage, attempts) SELECT DISTINCT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} WHERE true \
               ON CONFLICT (message_id, stage) DO UPDATE SET attempts = attempt.attempts + 1 RETURNING message_id, attempts";
    let ids: Value = ids.iter().map(|id| json!([id])).collect();
    let rows = tx.read(sql, &[(&ids).into(), stage.into(), first.into()]).await?;
    tx.commit().await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns the stored attempt count of a message, or 0 if it has none.
pub(crate) async fn attempts(store: &Store, stage: &str, id: &str) -> Result<i64, Error> {
    let sql = "SELECT attempts FROM attempt WHERE message_id = $1 AND stage = $2";
    Ok(store.read(sql, &[id.into(), stage.into()]).await?.first().map_or(0, |row| row.int(0)))
}

/// Deletes the attempt counts of these messages under both stage names in `stages`.
pub(crate) async fn delete_attempts(store: &Store, ids: &[&str], stages: [&str; 2]) -> Result<(), Error> {
    if ids.is_empty() {
        return Ok(());
    }
    let sql = "DELETE FROM attempt WHERE stage IN ($2, $3) AND message_id IN (SELECT value ->> 0 FROM {rows})";
    let ids: Value = ids.iter().map(|id| json!([id])).collect();
    store.write(sql, &[(&ids).into(), stages[0].into(), stages[1].into()]).await?;
    Ok(())
}
