//! Stores the keys of loads, in the same transaction as the position.
//!
//! A file that arrives after a full file of a later day is *late*. It marks no keys and supersedes no load. The keys that it
//! introduces were missing from the later file, so it gets a load of its own that deletes them as that file would have.

pub use super::batch_keys::{BatchKeys, Tombstone};
use super::{Load, LoadRole, damaged_keys::count_damaged};
use crate::{
    ReadOrder,
    repository::loads::{self, KeySet, LoadId, LoadKind, LoadProgress, PresentKey},
};
use db::{Error, Tx};
use model::{
    clock,
    event::{
        Event, System,
        version::{self, Cause},
    },
};
use settings::keys::Keys;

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
    ///
    /// If a full load lists a key with an older time than before, its record is stored until the end of the load, because a newer
    /// row may follow. `event_of` builds that record from its row and output index.
    pub async fn record_batch(
        &self,
        tx: &mut Tx,
        batch_keys: &BatchKeys,
        unread: usize,
        event_of: impl FnMut((usize, usize)) -> Option<Event>,
    ) -> Result<(), Error> {
        let is_late = self.is_late(tx, batch_keys).await?;
        let is_generation = !is_late && matches!(self.load.role, LoadRole::Full | LoadRole::Scan);
        let mut unread = unread + batch_keys.keyless;
        if is_generation {
            unread += count_damaged(tx, self.key_set(), &batch_keys.suspects, &batch_keys.shapes, &self.load.id).await?;
        }
        let marked_by = if is_generation { self.load.id.as_str() } else { "" };
        let introduced_by = if is_generation || is_late { self.load.id.as_str() } else { "" };
        let reverted = loads::upsert_keys(tx, self.key_set(), &self.present(batch_keys), marked_by, introduced_by).await?;
        self.save_reverted(tx, batch_keys, &reverted, event_of).await?;
        let deleted = batch_keys.states.iter().filter(|(_, state)| state.tombstone.is_none());
        loads::delete_keys(tx, self.key_set(), deleted.map(|(id, state)| (id.as_str(), state.version)).collect()).await?;
        if is_generation {
            loads::mark_rows(tx, self.key_set(), &batch_keys.unmapped, &self.load.id).await?;
            // The number of rows in a gap is unknown. One is enough to hold the deletions.
            self.save_progress(tx, batch_keys, unread.max(usize::from(self.load.ended && self.load.has_gaps))).await?;
        } else if !is_late && self.load.role == LoadRole::Delta && !batch_keys.unmapped.is_empty() {
            // A later row proves that its key exists, even if it was not mapped. Pending deletions leave that key to the next
            // full file.
            if let Some(id) = loads::latest_pending(tx, self.key_set()).await? {
                loads::mark_rows(tx, self.key_set(), &batch_keys.unmapped, &id).await?;
            }
        }
        Ok(())
    }

    /// Returns whether the file is late, and if so advances its load. A late file stays late to its end.
    async fn is_late(&self, tx: &mut Tx, batch_keys: &BatchKeys) -> Result<bool, Error> {
        if !matches!(self.load.role, LoadRole::Full | LoadRole::Delta) || self.load.order.rank.date().is_none() {
            return Ok(false);
        }
        if self.order(batch_keys).rank.date().is_some() {
            loads::begin_late_load(tx, self.load_id(), &self.load.keys, &self.load.file, &self.load.day(), self.load.order)
                .await?;
        }
        loads::advance_late_load(tx, self.load_id(), self.load.state()).await
    }

    /// Returns the read order of the load, without the date in its name if a record contradicts that.
    fn order(&self, batch_keys: &BatchKeys) -> ReadOrder {
        let mut order = self.load.order;
        order.rank = batch_keys
            .states
            .values()
            .map(|state| state.version.provenance.rank)
            .find(|rank| rank.date().is_none())
            .unwrap_or(order.rank);
        order
    }

    fn present<'k>(&self, batch_keys: &'k BatchKeys) -> Vec<PresentKey<'k>> {
        let encrypt = |tombstone: &Tombstone| self.keys.seal(&serde_json::to_vec(tombstone).unwrap_or_default());
        let present = batch_keys.states.iter().filter_map(|(id, state)| {
            Some(PresentKey { id, row_id: &state.row, version: state.version, tombstone: encrypt(state.tombstone.as_ref()?) })
        });
        present.collect()
    }

    async fn save_reverted(
        &self,
        tx: &mut Tx,
        batch_keys: &BatchKeys,
        ids: &[String],
        mut event_of: impl FnMut((usize, usize)) -> Option<Event>,
    ) -> Result<(), Error> {
        let encrypted = ids.iter().filter_map(|id| {
            // The router already prefers the later read of a record that is dated by the hub's clock.
            let state = batch_keys.states.get(id).filter(|state| state.version.provenance.cause != Cause::Clock)?;
            let event = event_of(state.output)?;
            Some((id.as_str(), event.sequence, self.keys.seal(&event.to_bytes())))
        });
        let encrypted = encrypted.collect();
        loads::save_reverted(tx, self.key_set(), encrypted).await
    }

    async fn save_progress(&self, tx: &mut Tx, batch_keys: &BatchKeys, unread: usize) -> Result<(), Error> {
        let (kind, order, newest) = if self.load.role == LoadRole::Scan {
            let (order, now) = (ReadOrder { position: version::last_position(), ..ReadOrder::default() }, clock::now());
            (LoadKind::Scan, order, Some((clock::millis_of(now), clock::rfc3339(now))))
        } else {
            (LoadKind::File, self.order(batch_keys), batch_keys.newest.clone())
        };
        let progress = LoadProgress {
            load: self.load_id(),
            kind,
            keys: &self.load.keys,
            file: &self.load.file,
            day: &self.load.day(),
            order,
            state: self.load.state(),
            newest,
            oldest: batch_keys.oldest.unwrap_or(i64::MAX),
            unread: i64::try_from(unread).unwrap_or(i64::MAX),
            rejected: batch_keys.rejected_count,
            max_drop: self.load.max_drop,
        };
        loads::save_progress(tx, progress).await?;
        // The keys now carry this load's mark, so an older load can no longer tell which of them it lacked.
        loads::supersede_pending(tx, self.key_set(), &self.load.id).await
    }

    fn load_id(&self) -> LoadId<'_> {
        LoadId { system: self.system.as_str(), object: self.object, id: &self.load.id }
    }

    fn key_set(&self) -> KeySet<'_> {
        KeySet { system: self.system.as_str(), name: &self.load.keys }
    }
}
