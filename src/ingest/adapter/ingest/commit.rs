//! The transaction that follows a published batch: stores its position, full-load keys, dead letters, counts and ledger
//! entries.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Ingestor, MappedBatch};
use crate::{
    repository::polling,
    row_dead_letters,
    spec::{AdapterSpec, ObjectSpec, SourceKind},
};
use db::{Error, Tx};
use dead_letters::DeadLetter;
use ledger::{Entry, Kind, source_counts};
use mapping::Row;
use model::{
    clock,
    event::{Event, System},
};
use sources::{Batch, Position, load::key_store};

impl Ingestor {
    pub(super) async fn commit(
        &mut self,
        mapped: &MappedBatch,
        batch: &Batch,
        from: Option<(&str, &Position)>,
    ) -> Result<(), Error> {
        let mut tx = self.shared.store.begin().await?;
        if let Some((object, previous)) = from {
            save_position(&mut tx, &self.spec.slug, object, previous, &batch.next).await?;
        }
        polling::save_ingest_position(&mut tx, self.spec.slug.as_str()).await?;
        if let Some((object, _)) = from {
            self.record_keys(&mut tx, object, batch, &mapped.batch_keys).await?;
        }
        // Rows can repeat in three cases: a push is retried after a lost response, a polled page has too many rows to
        // remember, or a parent is read again for a child change that it already included.
        let is_touched = |object| self.spec.object(object).is_some_and(|object| object.options.contains_key("touch"));
        let repeats = from.is_none_or(|(object, _)| is_touched(object))
            || matches!(self.spec.kind, SourceKind::HttpPull | SourceKind::Soap);
        let records = if repeats || from.is_some_and(|(object, _)| has_overlapping_object(&self.spec, object)) {
            count_new_occurrences(&mut tx, &mapped.events).await?
        } else {
            count_occurrences(&mapped.events) - mapped.repeats
        };
        // A rejected row that is read again from the same origin has the same dead letter, and counts once.
        let rejected_rows = dead_letters::file(&mut tx, &self.shared.keys, &mapped.dead_letters).await?.new;
        self.count(&mut tx, &mapped.bookdate, records, rejected_rows).await?;
        self.columns.persist(&mut tx, &self.spec.slug).await?;
        let mut entries: Vec<Entry> = mapped.dead_letters.iter().map(rejection_entry).collect();
        if let Some((_, previous)) = from
            && self.spec.kind == SourceKind::File
            && (previous.0["digest"] != batch.next.0["digest"] || previous.0["stage"] != "open")
        {
            entries.extend(self.close_file_dead_letters(&mut tx, batch).await?);
        }
        self.chain.append(&mut tx, &entries).await?;
        tx.commit().await
    }

    /// Stores the keys of the batch that was mapped last, if it belongs to a load.
    pub(crate) async fn record_keys(
        &mut self,
        tx: &mut Tx,
        object: &str,
        batch: &Batch,
        keys: &key_store::BatchKeys,
    ) -> Result<(), Error> {
        let Some(load) = &batch.load else { return Ok(()) };
        let key_store = key_store::KeyStore { system: &self.spec.slug, object, load, keys: &self.shared.keys };
        key_store.record_batch(tx, keys, batch.bad.len(), |output| self.mapper.event_at(batch, output)).await
    }

    /// Closes the dead letters that rejected a whole file, for the files that this batch has now read, and returns the audit
    /// log entries. Such a file may become readable after an adapter change.
    async fn close_file_dead_letters(&self, tx: &mut Tx, batch: &Batch) -> Result<Vec<Entry>, Error> {
        let mut firsts: Vec<&Row> = batch.rows.iter().collect();
        firsts.dedup_by(|one, other| row_dead_letters::file_origin(&one.origin) == row_dead_letters::file_origin(&other.origin));
        let ids_of = |row: &Row| {
            row_dead_letters::file_level_origins(&row.origin)
                .into_iter()
                .map(|origin| row_dead_letters::dead_letter_id(&self.spec.slug, &row.object, &origin))
                .collect::<Vec<_>>()
        };
        let ids: BTreeSet<String> = firsts.into_iter().flat_map(ids_of).collect();
        row_dead_letters::close(tx, &self.spec.slug, ids.iter().map(String::as_str), "the file is read now").await
    }

    pub(crate) async fn count(&self, tx: &mut Tx, bookdate: &str, records: usize, rejected: usize) -> Result<(), Error> {
        let number = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        source_counts::add(tx, self.spec.slug.as_str(), bookdate, number(records), number(rejected)).await
    }
}

/// Builds the ledger entry for a rejected row.
pub(crate) fn rejection_entry(dead_letter: &DeadLetter) -> Entry {
    let codes: Vec<String> = dead_letter.faults.iter().map(|fault| fault.code.to_string()).collect();
    Entry {
        kind: Kind::Rejected,
        event_id: dead_letter.event_id.clone(),
        system: dead_letter.system.clone(),
        bookdate: dead_letter.bookdate.clone(),
        dataset: dead_letter.dataset.clone(),
        body: json!({ "occurrence": dead_letter.occurrence, "stage": dead_letter.stage, "codes": codes }),
    }
}

/// Counts the distinct occurrence IDs (one per record and source row) among `events`, which is what reconciliation counts. One
/// source row may yield the same record twice.
fn count_occurrences(events: &[Event]) -> usize {
    events.iter().map(|event| &event.occurrence).collect::<std::collections::HashSet<_>>().len()
}

/// Returns whether another source object of this file adapter has the same `files` pattern as `object` and writes a common
/// dataset. Both may then produce the same occurrence ID, which reconciliation must count only once.
///
/// An occurrence ID depends on the file content and the row, not on the object or sheet. Objects with different `files`, such
/// as a full file and its deltas, avoid the cost of storing every occurrence ID.
pub(crate) fn has_overlapping_object(spec: &AdapterSpec, object: &str) -> bool {
    let Some(this) = spec.object(object).filter(|_| spec.kind == SourceKind::File) else { return false };
    let overlaps = |other: &ObjectSpec| {
        let shares = other.datasets.iter().any(|dataset| this.datasets.contains(dataset));
        other.name != this.name && shares && other.options.get("files") == this.options.get("files")
    };
    spec.objects.iter().any(overlaps)
}

/// Stores the events' occurrence IDs, and returns how many reconciliation has not counted before.
pub(crate) async fn count_new_occurrences(tx: &mut Tx, events: &[Event]) -> Result<usize, Error> {
    Ok(insert_new_occurrences(tx, &events.iter().collect::<Vec<_>>()).await?.len())
}

/// Stores each event's occurrence ID, and returns the IDs that reconciliation has not counted before.
///
/// The IDs are kept permanently, like the `arrival` table. An API page or a push may repeat at any time, and counting it twice
/// would show as a gap in reconciliation.
pub(crate) async fn insert_new_occurrences(tx: &mut Tx, events: &[&Event]) -> Result<Vec<String>, Error> {
    let now = clock::millis();
    let occurrences: Vec<_> = events.iter().map(|event| (&event.occurrence, now)).collect();
    ledger::repository::arrival::insert_counted(tx, &occurrences).await
}

/// Advances a source object's read position with a compare-and-swap against `previous`. This fails if another reader, such as a
/// previous process that is still running, has moved it. The records would otherwise be counted twice.
async fn save_position(tx: &mut Tx, system: &System, object: &str, previous: &Position, next: &Position) -> Result<(), Error> {
    if !polling::swap_position(tx, system.as_str(), object, previous, next).await? {
        return Err(Error::Conflict(format!("the position of `{object}` was moved by another reader")));
    }
    Ok(())
}
