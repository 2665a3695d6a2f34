//! Stores the keys of loads, with one statement per batch, in the same transaction as the position.

use std::collections::BTreeMap;

pub use super::batch_keys::{BatchKeys, Tombstone, key_id, tombstone_of};
use super::{Load, damaged_keys::count_damaged, late_files};
use crate::repository::loads::{self, KeySet, LoadId, LoadProgress, PresentKey};
use db::{Error, Store, Tx};
use model::{clock, event::System};
use settings::keys::Keys;

/// Returns the highest sequence (record version number) that the source has given each record key in `ids`. Unknown keys, and
/// keys that this load introduced, are omitted.
pub async fn sequences(store: &Store, system: &System, load: &Load, ids: &[String]) -> Result<BTreeMap<String, i64>, Error> {
    if ids.is_empty() {
        return Ok(BTreeMap::new());
    }
    // Exclude keys that this scan introduced, because their later rows may still follow.
    let load_id = load.full.as_deref().unwrap_or_default();
    loads::key_sequences(store, KeySet { system: system.as_str(), name: &load.keys }, ids, load_id).await
}

/// Stores the record keys found in one load of a source object (one table or file pattern of an adapter).
pub struct KeyStore<'a> {
    pub system: &'a System,
    pub object: &'a str,
    pub load: &'a Load,
    pub keys: &'a Keys,
}

impl KeyStore<'_> {
    /// Stores the record keys of one batch of rows. For a full load, also stores its number of unreadable rows (`unread`) and
    /// whether it has ended.
    pub async fn record_batch(&self, tx: &mut Tx, batch_keys: &BatchKeys, unread: usize) -> Result<(), Error> {
        let late = late_files::late_load_id(tx, self.system.as_str(), self.object, self.load, batch_keys.newest.as_ref()).await?;
        let full = self.load.full.as_deref().filter(|_| late.is_none());
        let damaged = match full {
            Some(full) => count_damaged(tx, self.key_set(), &batch_keys.suspects, &batch_keys.shapes, full).await?,
            None => 0,
        };
        self.upserts(tx, batch_keys, full, late).await?;
        self.deletes(tx, batch_keys).await?;
        if let Some(full) = full {
            self.unmapped(tx, batch_keys, full).await?;
            // The number of rows in a gap is unknown. One is enough to hold the deletions.
            let unread = (unread + batch_keys.keyless + damaged).max(usize::from(self.load.ended && self.load.has_gaps));
            self.progress(tx, batch_keys, full, unread).await?;
        } else if late.is_none() && self.load.original_id.is_none() && !batch_keys.unmapped.is_empty() {
            // A later row proves that its key exists, even if it was not mapped. Pending deletions leave that key to the next
            // full file.
            if let Some(id) = loads::latest_pending(tx, self.key_set()).await? {
                self.unmapped(tx, batch_keys, &id).await?;
            }
        }
        Ok(())
    }

    async fn upserts(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: Option<&str>, late: Option<&str>) -> Result<(), Error> {
        let sealed = |tombstone: &Tombstone| self.keys.seal(&serde_json::to_vec(tombstone).unwrap_or_default());
        let present = batch_keys.states.iter().filter_map(|(id, state)| {
            Some(PresentKey { id, row_id: &state.row, sequence: state.sequence, tombstone: sealed(state.tombstone.as_ref()?) })
        });
        let present: Vec<PresentKey<'_>> = present.collect();
        if present.is_empty() {
            return Ok(());
        }
        let first = full.or(late).unwrap_or_default();
        let full = match full {
            Some(full) => full.to_owned(),
            None => self.pending_load_id(tx).await?,
        };
        loads::upsert_keys(tx, self.key_set(), &present, &full, first).await
    }

    /// Returns the id of another full load that must not delete the keys being stored, or an empty string if there is none.
    ///
    /// That is either an unfinished deletion scan (a read of all the source's keys), which would delete even the newest keys,
    /// or the pending original load of a file being reread, which had rejected these rows.
    async fn pending_load_id(&self, tx: &mut Tx) -> Result<String, Error> {
        let original_id = self.load.original_id.as_deref().unwrap_or_default();
        Ok(loads::pending_scan_or(tx, self.key_set(), original_id).await?.unwrap_or_default())
    }

    async fn deletes(&self, tx: &mut Tx, batch_keys: &BatchKeys) -> Result<(), Error> {
        let deleted = batch_keys.states.iter().filter(|(_, state)| state.tombstone.is_none());
        let deleted: Vec<(&str, i64)> = deleted.map(|(id, state)| (id.as_str(), state.sequence)).collect();
        if deleted.is_empty() {
            return Ok(());
        }
        loads::delete_keys(tx, self.key_set(), &deleted).await
    }

    async fn unmapped(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: &str) -> Result<(), Error> {
        if batch_keys.unmapped.is_empty() {
            return Ok(());
        }
        loads::mark_rows(tx, self.key_set(), &batch_keys.unmapped, full).await
    }

    async fn progress(&self, tx: &mut Tx, batch_keys: &BatchKeys, full: &str, unread: usize) -> Result<(), Error> {
        let (sequence, occurred_at) = match self.load.is_scan {
            true => (i64::MAX, clock::rfc3339(clock::in_china(clock::now()))),
            false => batch_keys.newest.clone().unwrap_or((i64::MIN, String::new())),
        };
        let progress = LoadProgress {
            load: LoadId { system: self.system.as_str(), object: self.object, id: full },
            keys: &self.load.keys,
            file: &self.load.file,
            day: late_files::day(self.load),
            state: self.load.state(),
            sequence,
            occurred_at,
            oldest: batch_keys.oldest.unwrap_or(i64::MAX),
            unread: i64::try_from(unread).unwrap_or(i64::MAX),
            rejected: batch_keys.rejected_count,
            max_drop: self.load.max_drop,
        };
        loads::save_progress(tx, progress).await?;
        // The keys now carry this load's mark, so an older load can no longer tell which of them it lacked.
        loads::supersede_pending(tx, self.key_set(), full).await
    }

    fn key_set(&self) -> KeySet<'_> {
        KeySet { system: self.system.as_str(), name: &self.load.keys }
    }
}
