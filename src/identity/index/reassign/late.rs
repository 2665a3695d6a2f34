//! Handles late records: those that got their person keys before a merge or split, but were committed after it.
//!
//! A router writes a note for each such change with its batch. A noted merge is published again, and the events filed under the
//! key are reassigned again. A split is published again if the merge before it may have been published after the batch.

use super::{events, reassign_and_announce};
use crate::index::IdentityKeys;
use crate::repository;
use db::{Error, Rows, Store, Tx};
use model::clock;

/// Maximum number of notes processed in one pass.
const MAX_NOTES_PER_PASS: i64 = 100;

/// The point at which a router looked up the persons of a batch.
#[derive(Debug, Clone, Copy)]
pub struct LookupPoint {
    /// The decision counter. It orders changes, which the clocks of two machines cannot.
    revision: i64,
    /// The decision counter up to which all changes were published.
    published: i64,
}

impl LookupPoint {
    /// Reads how far identity decisions have been made and published. Call it before matching a batch of records to persons, so
    /// that merges and splits made in the meantime can be detected.
    ///
    /// # Errors
    /// The database failed.
    pub async fn now(store: &Store) -> Result<Self, Error> {
        let revision = repository::current_revision(store).await?;
        // A change of format 1 has no revision.
        let unpublished = repository::first_unpublished_revision(store).await?.filter(|unpublished| *unpublished > 0);
        Ok(Self { revision, published: unpublished.map_or(revision, |unpublished| revision.min(unpublished - 1)) })
    }
}

/// Queues for reapplication the merges and splits of `persons` (person keys) that happened since `lookup`, the point when a
/// batch of records was matched. Those changes missed the batch's records, which were not stored yet. Call it last in the
/// transaction that stores the records.
///
/// # Errors
/// The database failed.
pub async fn note(tx: &mut Tx, persons: Rows, lookup: LookupPoint) -> Result<(), Error> {
    if persons.is_empty() {
        return Ok(());
    }
    let batch = format!(":{}:{}", lookup.revision, clock::now().unix_timestamp_nanos());
    repository::note_revivals(tx, persons.clone(), lookup.published, &batch).await?;
    repository::note_changes(tx, persons, lookup.revision, &batch).await
}

/// Applies merges and splits to events that missed them because the events were stored later. Processes up to
/// `MAX_NOTES_PER_PASS` queued cases (notes), oldest first.
///
/// A note whose supervision data cannot be decrypted moves to the end of the queue, so that it blocks no others, and its error
/// is returned at the end.
pub(crate) async fn process_notes(store: &Store, keys: &IdentityKeys) -> Result<(), Error> {
    let mut result = Ok(());
    for id in repository::due_note_ids(store, MAX_NOTES_PER_PASS).await? {
        match process_note(store, keys, &id).await {
            unreadable @ Err(Error::Incompatible(_)) => {
                repository::postpone_note(store, &id, clock::millis()).await?;
                result = unreadable;
            }
            other => other?,
        }
    }
    result
}

async fn process_note(store: &Store, keys: &IdentityKeys, id: &str) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    repository::lock_decisions(&mut tx).await?;
    // The note is gone if another router has already processed it.
    if let Some(note) = repository::late_note(&mut tx, id).await? {
        let owners = events::other_owners(&mut tx, note.person_key.as_str()).await?;
        if !owners.is_empty() {
            repository::lock_and_increment(&mut tx).await?;
        }
        if owners.len() > 1 {
            let persons: Rows = owners.iter().map(String::as_str).chain([note.person_key.as_str()]).collect();
            versions::facts::lock_for_persons(&mut tx, persons).await?;
        }
        for owner in owners {
            reassign_and_announce(&mut tx, keys, &note.person_key, &owner, note.event_id.as_str()).await?;
        }
    }
    repository::delete_note(&mut tx, id).await?;
    tx.commit().await
}
