//! Compacts packs: rewrites them without superseded versions, and merges small ones.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{PackLocation, Packer, RECORDS_PER_PACK, STEP, micros, number, open_pack, skip_damaged};
use db::{Arg, Error, Store, Tx, process};
use model::event::event::attributes_of;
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
    /// Finds the packs in which half of the versions are superseded, or any are and the pack is over a month old.
    ///
    /// # Errors
    /// The database failed.
    pub async fn begin(store: &Store) -> Result<Self, Error> {
        merge_superseded_counts(store).await?;
        // A deleted pack may still have a `latest_past` row, which is cleaned up in the same way.
        let sql = "SELECT p.pack FROM (SELECT pack, SUM(records) AS gone FROM latest_past GROUP BY pack) p \
                   LEFT JOIN latest l ON l.pack = p.pack WHERE p.gone * 2 >= COALESCE(l.records, 0) OR p.pack < $1 ORDER BY p.pack DESC";
        let old = (micros() - MONTH) << 8;
        Ok(Self { pending: store.read(sql, &[old.into()]).await?.iter().map(|row| row.int(0)).collect() })
    }

    /// Rewrites some of the packs and merges small ones. Returns how many it processed, and more may remain. Does nothing
    /// while a backfill is open.
    ///
    /// # Errors
    /// The database failed. Nothing was changed.
    pub async fn step(&mut self, store: &Store, keys: &Keys) -> Result<usize, Error> {
        let mut tx = store.begin().await?;
        lock_packs(&mut tx).await?;
        if !tx.read("SELECT id FROM backfill WHERE state = 'open' LIMIT 1", &[]).await?.is_empty() {
            return Ok(0);
        }
        let small = "SELECT pack FROM latest WHERE records > 0 AND records < $1 ORDER BY pack LIMIT $2";
        let small = tx.read(small, &[SMALL.into(), number(RECORDS_PER_PACK).into()]).await?;
        let small = small.iter().map(|row| row.int(0)).filter(|_| number(small.len()) >= SMALL);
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

/// Takes the lock that serializes compaction with the start of a scan over all packs.
///
/// # Errors
/// The database failed.
pub async fn lock_packs(tx: &mut Tx) -> Result<(), Error> {
    tx.execute("UPDATE backfill SET at = at + 1 WHERE id = ''", &[]).await.map(drop)
}

/// Merges each pack's `latest_past` rows into one, which keeps that table small.
async fn merge_superseded_counts(store: &Store) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    lock_packs(&mut tx).await?;
    let sql = "DELETE FROM latest_past WHERE pack IN (SELECT pack FROM latest_past GROUP BY pack HAVING COUNT(*) > 1) \
               RETURNING pack, records";
    let mut past: BTreeMap<i64, i64> = BTreeMap::new();
    for row in tx.read(sql, &[]).await? {
        *past.entry(row.int(0)).or_default() += row.int(1);
    }
    let sql =
        "INSERT INTO latest_past (pack, records) SELECT CAST(value ->> 0 AS BIGINT), CAST(value ->> 1 AS BIGINT) FROM {rows}";
    tx.execute(sql, &[Arg::rows(past)]).await?;
    tx.commit().await
}

/// Copies the still-current versions of these packs into new packs, and deletes the old ones.
async fn rewrite(tx: &mut Tx, keys: &Keys, chosen: &BTreeSet<i64>) -> Result<(), Error> {
    let rows: Value = chosen.iter().map(|pack| json!([pack])).collect();
    // Delete these first, so that rows which a router adds from now on survive, even for a damaged pack that is put back.
    let sql = "DELETE FROM latest_past WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})";
    tx.execute(sql, &[(&rows).into()]).await?;
    let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) RETURNING pack, body";
    // Sort by object, because all writers lock `fence` rows in this order.
    let mut records: BTreeMap<(String, PackLocation), Vec<u8>> = BTreeMap::new();
    for row in tx.read(sql, &[(&rows).into()]).await? {
        let pack_records = match open_pack(keys, &row.text(1)) {
            Ok(pack_records) => pack_records,
            Err(error) => {
                skip_damaged(&process::list_in(tx).await?, keys, row.int(0), error)?;
                // `fence` may still refer to the pack. A record count of 0 marks it as damaged.
                let args = [row.int(0).into(), row.text(1).into()];
                tx.put("INSERT INTO latest (pack, records, body) VALUES ($1, 0, $2)", args).await?;
                continue;
            }
        };
        for (record, slot) in pack_records.into_iter().zip(0..) {
            if let Some(event) = attributes_of(&record) {
                records.insert((event.object_id(), PackLocation { pack: row.int(0), slot }), record);
            }
        }
    }
    let candidates: Value = records.keys().map(|(object, location)| json!([object, location.pack, location.slot])).collect();
    let same = "object_id = value ->> 0 AND pack = CAST(value ->> 1 AS BIGINT) AND slot = CAST(value ->> 2 AS BIGINT)";
    let current = tx.read(&format!("SELECT pack, slot FROM {{rows}} JOIN fence ON {same}"), &[(&candidates).into()]).await?;
    let current: BTreeSet<PackLocation> = current.iter().map(|row| PackLocation { pack: row.int(0), slot: row.int(1) }).collect();
    records.retain(|(_, location), _| current.contains(location));
    let bodies: Vec<&[u8]> = records.values().map(Vec::as_slice).collect();
    let locations = Packer::new(COMPACTION_LANE).write_packs(tx, keys, &bodies).await?;
    let moved: Value = records
        .keys()
        .zip(&locations)
        .map(|((object, old), new)| json!([object, old.pack, old.slot, new.pack, new.slot]))
        .collect();
    let sql = format!(
        "UPDATE fence SET pack = CAST(value ->> 3 AS BIGINT), slot = CAST(value ->> 4 AS BIGINT) FROM {{rows}} WHERE {same}"
    );
    if tx.execute(&sql, &[(&moved).into()]).await? == locations.len() as u64 {
        return Ok(());
    }
    // A router stored a newer version meanwhile and counted it against the old pack. Count it against the new pack, which
    // would otherwise keep it forever.
    let sql = "INSERT INTO latest_past (pack, records) SELECT CAST(value ->> 3 AS BIGINT), COUNT(*) FROM {rows} WHERE NOT EXISTS \
               (SELECT 1 FROM fence WHERE object_id = value ->> 0 AND pack = CAST(value ->> 3 AS BIGINT)) GROUP BY 1";
    tx.execute(sql, &[(&moved).into()]).await.map(drop)
}
