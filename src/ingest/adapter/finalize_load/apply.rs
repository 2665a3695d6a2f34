//! Publishes the differences of a full load in batches, and only then updates their keys.

use super::differences::{Difference, Differences};
use crate::ingest::{Ingestor, count_new_occurrences, has_overlapping_object};
use db::Error;
use mapping::Mapped;
use model::{
    clock,
    event::{Event, Occurrence, Op, version::Provenance},
};
use sources::{
    load::{key_store::Tombstone, tombstone_outbox},
    repository::loads::{self, EndedLoad, LoadId},
};

/// Publishes a deletion for each known record that a full load lacks, and each record that it lists with an older time. Then
/// marks the load as done. Returns `false` if cancelled first.
pub(super) async fn apply(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<bool, Error> {
    let mut cursor = Differences::new(ingestor, load);
    while let Some(differences) = cursor.next(ingestor).await? {
        let bookdate = clock::iso_date(clock::today());
        let events = differences.iter().map(|difference| match &difference.key.reverted {
            Some(event) => reversion(ingestor, load, difference, event, &bookdate),
            None => deletion(ingestor, object, load, difference, &bookdate),
        });
        let events = events.collect::<Result<Vec<Event>, Error>>()?;
        if events.is_empty() {
            continue;
        }
        if !ingestor.publish(events.clone()).await? {
            return Ok(false);
        }
        commit(ingestor, object, load, &differences, &events, &bookdate).await?;
    }
    loads::mark_done(&ingestor.shared.store, LoadId { system: ingestor.spec.slug.as_str(), object, id: &load.id }).await?;
    Ok(true)
}

/// Builds the event that sets a record back to the older state that the load lists. The router has already dropped that row
/// as stale, so the event needs its own occurrence.
fn reversion(
    ingestor: &Ingestor,
    load: &EndedLoad,
    Difference { key, .. }: &Difference,
    event: &str,
    bookdate: &str,
) -> Result<Event, Error> {
    let event = db::sealed::open(&ingestor.shared.keys, event)?;
    let event: Event = serde_json::from_slice(&event).map_err(|_| db::sealed::decryption_error())?;
    Ok(Event {
        occurrence: Occurrence::derive(&event.id, &format!("{}#reverted", load.id)),
        bookdate: bookdate.to_owned(),
        provenance: Some(Provenance { replaces_until: Some(key.version.source_time), ..event.provenance.unwrap_or_default() }),
        ..event
    })
}

fn deletion(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    Difference { key, version }: &Difference,
    bookdate: &str,
) -> Result<Event, Error> {
    let tombstone = db::sealed::open(&ingestor.shared.keys, &key.tombstone)?;
    let tombstone: Tombstone = serde_json::from_slice(&tombstone).map_err(|_| db::sealed::decryption_error())?;
    let dataset = tombstone.dataset.as_str().into();
    // A scan and an empty file have only a time, which a source's counter could never exceed again.
    let has_own_scale = tombstone.is_counted && (load.kind == loads::LoadKind::Scan || load.newest.is_none());
    let mapped = Mapped {
        version: ingestor.spec.object(object).map_or(1, |object| object.version(&dataset)),
        dataset,
        op: Op::Delete,
        key: tombstone.key,
        division: tombstone.division,
        occurred_at: load.newest.as_ref().map_or_else(|| clock::rfc3339_of(version.source_time), |(_, time)| time.clone()),
        sequence: if has_own_scale {
            key.version.source_time.saturating_add(1)
        } else {
            version.source_time.max(key.version.source_time)
        },
        partition: tombstone.partition,
        purpose: tombstone.purpose,
        authorization: tombstone.authorization,
        record: tombstone.record,
        quality: Vec::new(),
        index: 0,
    };
    let row = tombstone_outbox::row(object, &load.id, &load.file, &key.id);
    Ok(ingestor.mapper.event((mapped, version.provenance), &row, bookdate))
}

/// Commits a published batch. In one transaction, it updates the keys, saves the deletions in the outbox, and adds the events to
/// the reconciliation counts of `bookdate`. A deletion that another process already committed is not counted again.
async fn commit(
    ingestor: &Ingestor,
    object: &str,
    load: &EndedLoad,
    differences: &[Difference],
    events: &[Event],
    bookdate: &str,
) -> Result<(), Error> {
    let system = ingestor.spec.slug.as_str();
    let compared = load.compared(system);
    let sent = differences.iter().zip(events).map(|(difference, event)| (difference.key.id.as_str(), event));
    let (deletions, reversions): (Vec<(&str, &Event)>, Vec<_>) = sent.partition(|(_, event)| event.is_deletion());
    let [deleted, reverted] = [&deletions, &reversions].map(|sent| sent.iter().map(|(id, _)| *id).collect::<Vec<_>>());
    let mut tx = ingestor.shared.store.begin().await?;
    let deleted = loads::delete_vanished_keys(&mut tx, compared, &deleted).await?;
    loads::accept_reverted_keys(&mut tx, compared.keys, &reverted).await?;
    tombstone_outbox::insert_tombstones(&mut tx, &ingestor.shared.keys, compared.keys, &deletions).await?;
    let records = if has_overlapping_object(&ingestor.spec, object) {
        count_new_occurrences(&mut tx, events).await?
    } else {
        usize::try_from(deleted).unwrap_or_default() + reverted.len()
    };
    ingestor.count(&mut tx, bookdate, records, 0).await?;
    loads::add_deleted(&mut tx, LoadId { system, object, id: &load.id }, deleted).await?;
    tx.commit().await
}
