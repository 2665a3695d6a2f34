//! Publishes the deletions of a full load in batches, and only then removes their keys.

use crate::ingest::{Ingestor, count_new_occurrences, has_overlapping_object};
use db::Error;
use mapping::Mapped;
use model::{
    clock,
    event::{Event, Op},
};
use sources::{
    load::{key_store::Tombstone, tombstone_outbox},
    parse_time_millis,
    repository::loads::{self, EndedLoad, LoadId},
};

/// Deletions per transaction.
const BATCH: i64 = 512;

/// Publishes a deletion event for each known record that a full load lacks, batch by batch, and then marks the load as done.
/// Returns `false` if cancelled first.
pub(super) async fn delete(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<bool, Error> {
    // Keep a cursor, so that the remaining keys are scanned once and not once per batch.
    let mut after = String::new();
    loop {
        let keys = vanished(ingestor, load, &after).await?;
        let Some(last) = keys.last() else {
            loads::mark_done(&ingestor.shared.store, LoadId { system: ingestor.spec.slug.as_str(), object, id: &load.id })
                .await?;
            return Ok(true);
        };
        after.clone_from(&last.id);
        let bookdate = clock::iso_date(clock::today());
        let events = keys.iter().map(|key| {
            let version = ingestor.spec.object(object).map_or(1, |object| object.version(&key.tombstone.dataset.as_str().into()));
            ingestor.maker.make(
                to_deletion(load, key, version),
                &tombstone_outbox::row(object, &load.id, &load.file, &key.id),
                &bookdate,
            )
        });
        let events: Vec<Event> = events.collect();
        if !ingestor.publish(events.clone()).await? {
            return Ok(false);
        }
        commit_deletions(ingestor, object, load, &keys, &events, &bookdate).await?;
    }
}

/// A key to delete.
struct VanishedKey {
    id: String,
    tombstone: Tombstone,
    /// The sequence of its latest version.
    sequence: i64,
}

/// Returns the next batch of known record keys after the cursor `after` that a full load lacks, each with the decrypted data
/// for its deletion event.
async fn vanished(ingestor: &Ingestor, load: &EndedLoad, after: &str) -> Result<Vec<VanishedKey>, Error> {
    let keys = loads::vanished_keys(&ingestor.shared.store, load.compared(ingestor.spec.slug.as_str()), after, BATCH).await?;
    let open = |key: loads::VanishedKey| {
        let plain = ingestor.shared.keys.open(&key.tombstone);
        let tombstone = plain.and_then(|plain| serde_json::from_slice(&plain).ok());
        Ok(VanishedKey { id: key.id, tombstone: tombstone.ok_or_else(db::sealed::decryption_error)?, sequence: key.sequence })
    };
    keys.into_iter().map(open).collect()
}

fn to_deletion(load: &EndedLoad, VanishedKey { tombstone, sequence, .. }: &VanishedKey, version: u32) -> Mapped {
    // A key that a deletion scan lacks is deleted, however new its latest version is. A later scan recognises this deletion by
    // its sequence.
    let sequence = match load.sequence {
        i64::MAX if tombstone.is_counted => sequence.saturating_add(1),
        i64::MAX => parse_time_millis(&load.occurred_at).unwrap_or_default().max(sequence.saturating_add(1)),
        newest => newest,
    };
    Mapped {
        dataset: tombstone.dataset.as_str().into(),
        version,
        op: Op::Delete,
        key: tombstone.key.clone(),
        division: tombstone.division.clone(),
        occurred_at: load.occurred_at.clone(),
        sequence,
        partition: tombstone.partition.clone(),
        purpose: tombstone.purpose.clone(),
        authorization: tombstone.authorization.clone(),
        record: tombstone.record.clone(),
        quality: Vec::new(),
        index: 0,
    }
}

/// Commits a batch of a full load's deletions after their `events` were published. In one transaction, it removes the `deleted`
/// keys from the known record keys, saves the events in the outbox, and adds them to the reconciliation counts of `bookdate`. A
/// deletion that another process already committed is not counted again.
async fn commit_deletions(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    deleted: &[VanishedKey],
    events: &[Event],
    bookdate: &str,
) -> Result<(), Error> {
    let system = ingestor.spec.slug.as_str();
    let compared = load.compared(system);
    let ids: Vec<&str> = deleted.iter().map(|key| key.id.as_str()).collect();
    let mut tx = ingestor.shared.store.begin().await?;
    let count = loads::delete_vanished_keys(&mut tx, compared, &ids).await?;
    let sent: Vec<(&str, &Event)> = ids.into_iter().zip(events).collect();
    tombstone_outbox::insert_tombstones(&mut tx, &ingestor.shared.keys, compared.keys, &sent).await?;
    let records = if has_overlapping_object(&ingestor.spec, object) {
        count_new_occurrences(&mut tx, events).await?
    } else {
        usize::try_from(count).unwrap_or(usize::MAX)
    };
    ingestor.count(&mut tx, bookdate, records, 0).await?;
    loads::add_deleted(&mut tx, LoadId { system, object, id: &load.id }, count).await?;
    tx.commit().await
}
