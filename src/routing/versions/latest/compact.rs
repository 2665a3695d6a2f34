//! Compacts packs: rewrites them without superseded versions, and merges small ones.

use std::collections::{BTreeMap, BTreeSet};

use super::{PackLocation, Packer, RECORDS_PER_PACK, STEP, micros, number, open_pack, skip_damaged};
use crate::repository::objects::{self, Relocation};
use db::{Error, Store, Tx, process};
use model::event::cloud_event::attributes_of;
use settings::keys::Keys;

/// Packs with fewer records than this are small. They are merged once there are this many of them.
const SMALL: i64 = 32;
/// The longest time that a superseded version is kept, in microseconds.
const MONTH: i64 = 30 * 86_400 * 1_000_000;
/// The writer id of compacted packs. Lower ids are partitions.
const COMPACTION_LANE: u16 = 254;

/// One round of compaction. The packs to rewrite are found once, because a month of changed payments affects thousands of
/// packs and each step would rescan them all.
#[derive(Debug)]
pub struct CompactionRound {
    /// The packs left to rewrite, oldest last.
    pending: Vec<i64>,
}

impl CompactionRound {
    /// Starts a compaction round by finding the packs (blocks of stored record versions) in which half of the versions are
    /// superseded, or any are and the pack is over a month old.
    ///
    /// # Errors
    /// The database failed.
    pub async fn begin(store: &Store) -> Result<Self, Error> {
        objects::merge_superseded_counts(store).await?;
        let old = (micros() - MONTH) << 8;
        Ok(Self { pending: objects::packs_to_compact(store, old).await? })
    }

    /// Rewrites the next few packs (blocks of stored record versions) without their superseded versions, and merges small
    /// packs. Returns how many packs it processed, and more may remain. Returns 0 without changes while a backfill is open.
    ///
    /// # Errors
    /// The database failed. Nothing was changed.
    pub async fn step(&mut self, store: &Store, keys: &Keys) -> Result<usize, Error> {
        let mut tx = store.begin().await?;
        objects::lock_packs(&mut tx).await?;
        if objects::has_open_backfill(&mut tx).await? {
            return Ok(0);
        }
        let small = objects::small_packs(&mut tx, SMALL, number(RECORDS_PER_PACK)).await?;
        let small = small.iter().copied().filter(|_| number(small.len()) >= SMALL);
        let remaining = self.pending.len().saturating_sub(STEP);
        let chosen: BTreeSet<i64> = self.pending[remaining..].iter().copied().chain(small).collect();
        if !chosen.is_empty() {
            rewrite(&mut tx, keys, &chosen).await?;
        }
        tx.commit().await?;
        self.pending.truncate(remaining);
        Ok(chosen.len())
    }
}

/// Copies the still-current record versions from the `chosen` packs (compressed blocks) into new packs, and deletes the old
/// packs. A damaged pack is kept and marked as damaged.
async fn rewrite(tx: &mut Tx, keys: &Keys, chosen: &BTreeSet<i64>) -> Result<(), Error> {
    // Delete these first, so that rows which a router adds from now on survive, even for a damaged pack that is put back.
    objects::delete_superseded_counts(tx, chosen).await?;
    // Sort by object, because all writers lock `fence` rows in this order.
    let mut records: BTreeMap<(String, PackLocation), Vec<u8>> = BTreeMap::new();
    for pack in objects::take_packs(tx, chosen).await? {
        let pack_records = match open_pack(keys, &pack.body) {
            Ok(pack_records) => pack_records,
            Err(error) => {
                skip_damaged(&process::list_in(tx).await?, keys, pack.number, error)?;
                // `fence` may still refer to the pack.
                objects::insert_damaged_pack(tx, pack).await?;
                continue;
            }
        };
        for (record, slot) in pack_records.into_iter().zip(0..) {
            if let Some(event) = attributes_of(&record) {
                records.insert((event.object_id(), PackLocation { pack: pack.number, slot }), record);
            }
        }
    }
    let current = objects::current_locations(tx, &records.keys().collect::<Vec<_>>()).await?;
    records.retain(|(_, location), _| current.contains(location));
    let bodies: Vec<&[u8]> = records.values().map(Vec::as_slice).collect();
    let locations = Packer::new(COMPACTION_LANE).write_packs(tx, keys, &bodies).await?;
    let moved: Vec<Relocation<'_>> =
        records.keys().zip(&locations).map(|((object, old), new)| Relocation { object, old: *old, new: *new }).collect();
    if objects::relocate(tx, &moved).await? == locations.len() as u64 {
        return Ok(());
    }
    // A router stored a newer version meanwhile and counted it against the old pack. Count it against the new pack, which
    // would otherwise keep it forever.
    objects::count_unused_copies(tx, &moved).await
}
