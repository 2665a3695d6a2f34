//! Lists, releases and drops full loads for the CLI.

use serde::Serialize;
use serde_json::json;

use db::{Error, Row, Store};
use ledger::actor::Actor;
use model::clock;
use telemetry::log::redact_numbers;

/// One full load.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    pub system: String,
    pub object: String,
    /// The file's digest, or the reread's id. Other objects, even of other systems, may have the same id.
    pub id: String,
    /// The file name, with personal numbers redacted.
    pub file: String,
    pub state: String,
    /// The number of keys before the load, and how many of them it lacked.
    pub known: i64,
    pub vanished: i64,
    /// Deletions made so far.
    pub deleted: i64,
    /// Unreadable rows, and rejected rows without a key.
    pub unread: i64,
    /// The configured `max_drop`, in millionths.
    pub max_drop: i64,
    pub at: i64,
    pub note: String,
}

/// Lists all loads or those in one state, newest first.
pub async fn list(store: &Store, state: Option<&str>, limit: i64) -> Result<Vec<Summary>, Error> {
    let sql = "SELECT system, object, id, file, state, known, vanished, deleted, unread, max_drop, at, note FROM full_load \
               WHERE state = COALESCE($1, state) ORDER BY at DESC, id LIMIT $2";
    let rows = store.read(sql, &[state.map(str::to_owned).into(), limit.into()]).await?;
    Ok(rows.iter().map(summary).collect())
}

fn summary(row: &Row) -> Summary {
    Summary {
        system: row.text(0),
        object: row.text(1),
        id: row.text(2),
        file: redact_numbers(row.str(3)),
        state: row.text(4),
        known: row.int(5),
        vanished: row.int(6),
        deleted: row.int(7),
        unread: row.int(8),
        max_drop: row.int(9),
        at: row.int(10),
        note: row.text(11),
    }
}

/// Allows a held load's deletions, which a running hub makes at its next poll. Returns `false` if the load is no longer held.
pub async fn release(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
    decide(store, load, reason, ("deleting", "load-release"), by).await
}

/// Drops a held load's deletions. The vanished keys stay until a later full load decides. Returns `false` if the load is no
/// longer held.
pub async fn drop_load(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
    decide(store, load, reason, ("dropped", "load-drop"), by).await
}

async fn decide(
    store: &Store,
    load: &Summary,
    reason: &str,
    (state, decision): (&str, &str),
    by: Actor<'_>,
) -> Result<bool, Error> {
    let sql = "UPDATE full_load SET state = $4, note = $5, at = $6 WHERE system = $1 AND object = $2 AND id = $3 AND state = 'held' \
               RETURNING vanished";
    let (system, object, id) = (load.system.as_str(), load.object.as_str(), load.id.as_str());
    let (mut tx, reason) = (store.begin().await?, redact_numbers(reason));
    let args = [system.into(), object.into(), id.into(), state.into(), reason.as_str().into(), clock::millis().into()];
    let rows = tx.read(sql, &args).await?;
    if let Some(row) = rows.first() {
        let body = json!({ "decision": decision, "load": id, "object": object, "vanished": row.int(0), "reason": reason });
        by.record_decision(&mut tx, system, body).await?;
    }
    tx.commit().await?;
    Ok(!rows.is_empty())
}

/// Counts the held loads of a system.
pub async fn count(store: &Store, system: &str) -> Result<u64, Error> {
    let sql = "SELECT CAST(COUNT(*) AS BIGINT) FROM full_load WHERE system = $1 AND state = 'held'";
    let rows = store.read(sql, &[system.into()]).await?;
    Ok(rows.first().and_then(|row| u64::try_from(row.int(0)).ok()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Releasing one sheet of a workbook must not release the others.
    #[tokio::test]
    async fn release_affects_only_one_of_the_loads_that_share_an_id() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::scratch(folder.path()).await.unwrap();
        let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
                   deleted, at, note) VALUES ($1, $2, 'same', $2, '', 'held', 0, '', 0, 0, 9, 9, 0, $3, '')";
        for (system, object, at) in [("toy", "A", 3_i64), ("toy", "B", 2), ("other", "A", 1)] {
            store.write(sql, &[system.into(), object.into(), at.into()]).await.unwrap();
        }
        let (loads, by) = (list(&store, Some("held"), 9).await.unwrap(), Actor::unrecorded("test"));
        assert!(release(&store, &loads[0], "they have left", by).await.unwrap());
        assert_eq!((count(&store, "toy").await.unwrap(), count(&store, "other").await.unwrap()), (1, 1));
        assert!(!drop_load(&store, &loads[0], "too late", by).await.unwrap());
    }
}
