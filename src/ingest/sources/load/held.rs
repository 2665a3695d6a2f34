//! Loads as the command line shows and decides them.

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
    /// Digest of the file, or id of the reading: other objects, also of other systems, may have the same.
    pub id: String,
    /// Its name, without numbers of persons.
    pub file: String,
    pub state: String,
    /// Keys before it, and how many of them it did not have.
    pub known: i64,
    pub vanished: i64,
    /// Deletions made so far.
    pub deleted: i64,
    /// Rows nobody could read, and refused ones without a key.
    pub unread: i64,
    /// The set share, in millionths.
    pub max_drop: i64,
    pub at: i64,
    pub note: String,
}

/// Loads by their time, the newest first; all or those in one state.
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

/// Lets a held load make its deletions: a running hub makes them at its next look. False if it is held no more.
pub async fn release(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
    decide(store, load, reason, ("deleting", "load-release"), by).await
}

/// Gives a held load's deletions up: what vanished stays until a later full load decides. False if it is held no more.
pub async fn give_up(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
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
        let said = json!({ "decision": decision, "load": id, "object": object, "vanished": row.int(0), "reason": reason });
        by.record_decision(&mut tx, system, said).await?;
    }
    tx.commit().await?;
    Ok(!rows.is_empty())
}

/// How many loads of a system are held.
pub async fn count(store: &Store, system: &str) -> Result<u64, Error> {
    let sql = "SELECT CAST(COUNT(*) AS BIGINT) FROM full_load WHERE system = $1 AND state = 'held'";
    let rows = store.read(sql, &[system.into()]).await?;
    Ok(rows.first().and_then(|row| u64::try_from(row.int(0)).ok()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The release of one sheet of a workbook freed the deletions of the others.
    #[tokio::test]
    async fn a_decision_is_about_one_load_of_those_that_share_an_id() {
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
        assert!(!give_up(&store, &loads[0], "too late", by).await.unwrap());
    }
}
