//! Lists, releases and drops full loads for the CLI.

use serde_json::json;

use crate::repository::loads::{self, LoadId, LoadState};
pub use crate::repository::loads::{Summary, count_held as count};
use db::{Error, Store};
use ledger::actor::Actor;
use telemetry::log::redact_numbers;

/// Lists up to `limit` full loads, newest first, optionally only those in `state`. Personal numbers in file names are redacted.
pub async fn list(store: &Store, state: Option<&str>, limit: i64) -> Result<Vec<Summary>, Error> {
    let loads = loads::list(store, state, limit).await?;
    Ok(loads.into_iter().map(|load| Summary { file: redact_numbers(&load.file), ..load }).collect())
}

/// Approves the deletions of a full load that is held for an operator's decision, and logs that decision. At its next poll, a
/// running hub deletes the records that are missing from the load. Returns `false` if the load is no longer held.
pub async fn release(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
    decide(store, load, reason, LoadState::Deleting, "load-release", by).await
}

/// Cancels the deletions of a full load that is held for an operator's decision, and logs that decision. The records missing
/// from the load stay, unless a later full load deletes them. Returns `false` if the load is no longer held.
pub async fn drop_load(store: &Store, load: &Summary, reason: &str, by: Actor<'_>) -> Result<bool, Error> {
    decide(store, load, reason, LoadState::Dropped, "load-drop", by).await
}

async fn decide(
    store: &Store,
    load: &Summary,
    reason: &str,
    state: LoadState,
    decision: &str,
    by: Actor<'_>,
) -> Result<bool, Error> {
    let (system, object, id) = (load.system.as_str(), load.object.as_str(), load.id.as_str());
    let (mut tx, reason) = (store.begin().await?, redact_numbers(reason));
    let vanished = loads::resolve_held(&mut tx, LoadId { system, object, id }, state, &reason).await?;
    if let Some(vanished) = vanished {
        let body = json!({ "decision": decision, "load": id, "object": object, "vanished": vanished, "reason": reason });
        by.record_decision(&mut tx, system, body).await?;
    }
    tx.commit().await?;
    Ok(vanished.is_some())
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
