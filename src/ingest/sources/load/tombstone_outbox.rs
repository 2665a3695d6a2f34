//! An outbox for the deletions of full loads, from publishing until a router has counted them.
//!
//! No source can supply them again, and their keys are already removed, so the database keeps the events. After a restore or a
//! purge they are republished under the same occurrences, which a router that already has them deduplicates.

use serde_json::{Map, Value};

use crate::repository::loads::{self, KeySet, OutboxEntry};
use db::{Error, Store, Tx};
use mapping::{Row, data::empty_metadata};
use model::event::Event;
use settings::keys::Keys;

/// Deletions per statement.
const BATCH: i64 = 512;

/// Builds the empty source row that represents the deletion of the record key `id`, which the full load `load` lacked.
pub fn row(object: &str, load: &str, file: &str, id: &str) -> Row {
    Row {
        object: object.to_owned(),
        origin: format!("{load}#gone/{id}"),
        file: file.to_owned(),
        number: 0,
        data: Value::Object(Map::new()).into(),
        meta: empty_metadata(),
    }
}

/// Encrypts deletion events, each paired with the id of its record key, and adds them to the outbox. Call it in the transaction
/// that removes those keys.
pub async fn insert_tombstones(tx: &mut Tx, secrets: &Keys, keys: KeySet<'_>, deletions: &[(&str, &Event)]) -> Result<(), Error> {
    let entries = deletions.iter().map(|(key_id, event)| OutboxEntry {
        occurrence: &event.occurrence,
        key_id,
        sequence: event.sequence,
        event: secrets.seal(&event.to_bytes()),
    });
    let entries: Vec<OutboxEntry<'_>> = entries.collect();
    loads::insert_outbox_entries(tx, keys, &entries).await
}

/// Removes a system's deletion events from the outbox if they no longer need resending. That is so once a router has counted
/// the event, or once its record has reappeared in the source and must not be deleted again.
///
/// Rereading an older file does not make a record reappear. For a replayed deletion, its dead letter is the proof that it was
/// counted.
pub async fn sweep(store: &Store, system: &str) -> Result<(), Error> {
    let mut after = String::new();
    loop {
        let occurrences = loads::obsolete_outbox_entries(store, system, &after, BATCH).await?;
        let Some(last) = occurrences.last() else { return Ok(()) };
        after.clone_from(last);
        loads::delete_outbox_entries(store, &occurrences).await?;
    }
}

/// Returns the next page of a system's deletion events in the outbox, each with its occurrence id, in id order after `after`.
/// An event that cannot be decrypted is `None` and stays in the outbox.
pub async fn pending_tombstones(
    store: &Store,
    secrets: &Keys,
    system: &str,
    after: &str,
) -> Result<Vec<(String, Option<Event>)>, Error> {
    let stored = loads::outbox_entries(store, system, after, BATCH).await?;
    let open = |sealed: &str| secrets.open(sealed).and_then(|plain| serde_json::from_slice::<Event>(&plain).ok());
    Ok(stored.into_iter().map(|deletion| (deletion.occurrence, open(&deletion.event))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the next reread would send it again, even if it was discarded since.
    #[tokio::test]
    async fn sweep_removes_a_replayed_deletion() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        for sql in [
            "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) \
             VALUES ('lost', 'toy', '', 'a', 1, ''), ('parked', 'toy', '', 'b', 1, '')",
            "INSERT INTO dead (id, state, stage, subscription, partition_key, event_id, occurrence, system, bookdate, dataset, code, \
             faults, body, at, note, place) VALUES ('d', 'replayed', 'route', '', '', '', 'parked', '', '', '', '', '', '', 1, '', 1)",
        ] {
            store.write(sql, &[]).await.unwrap();
        }
        sweep(&store, "toy").await.unwrap();
        let left = pending_tombstones(&store, &Keys::dry_run(), "toy", "").await.unwrap();
        assert_eq!(left.iter().map(|one| one.0.as_str()).collect::<Vec<_>>(), ["lost"]);
    }
}
