//! Compaction: packs are written anew without the versions that are past, and small ones are joined.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Packer, Place, ROOM, STEP, leave_out, micros, number, opened};
use crate::{Arg, Error, Store, Tx, process};
use base::{config::keys::Keys, envelope::event::attributes_of};

/// Packs with fewer records are joined when there are so many of them.
const SMALL: i64 = 32;
/// Microseconds after which no past version stays.
const MONTH: i64 = 30 * 86_400 * 1_000_000;
/// The lane of packs that are written anew; those below are partitions.
const TIDY: u16 = 254;

/// One round of compaction. What is worn is found once: a month's payments that all change wear thousands of packs, and each step
/// would go through the notes of all.
#[derive(Debug)]
pub struct Round {
    /// The oldest last.
    worn: Vec<i64>,
}

impl Round {
    /// Finds the packs of which half is past, or anything after a month.
    ///
    /// # Errors
    /// The store failed.
    pub async fn begin(store: &Store) -> Result<Self, Error> {
        sum_up(store).await?;
        // Of a pack that is gone only the note is left, which goes like the others.
        let sql = "SELECT p.pack FROM (SELECT pack, SUM(records) AS gone FROM latest_past GROUP BY pack) p \
                   LEFT JOIN latest l ON l.pack = p.pack WHERE p.gone * 2 >= COALESCE(l.records, 0) OR p.pack < $1 ORDER BY p.pack DESC";
        let old = (micros() - MONTH) << 8;
        Ok(Self { worn: store.read(sql, &[old.into()]).await?.iter().map(|row| row.int(0)).collect() })
    }

    /// Writes some worn packs anew, and joins small ones. Returns how many it took: there may be more. While somebody is sent what
    /// they hold they stay where they are.
    ///
    /// # Errors
    /// The store failed; nothing was changed.
    pub async fn step(&mut self, store: &Store, keys: &Keys) -> Result<usize, Error> {
        let mut tx = store.begin().await?;
        hold(&mut tx).await?;
        if !tx.read("SELECT id FROM backfill WHERE state = 'open' LIMIT 1", &[]).await?.is_empty() {
            return Ok(0);
        }
        let small = "SELECT pack FROM latest WHERE records > 0 AND records < $1 ORDER BY pack LIMIT $2";
        let small = tx.read(small, &[SMALL.into(), number(ROOM).into()]).await?;
        let small = small.iter().map(|row| row.int(0)).filter(|_| number(small.len()) >= SMALL);
        let left = self.worn.len().saturating_sub(STEP);
        let chosen: BTreeSet<i64> = self.worn[left..].iter().copied().chain(small).collect();
        if !chosen.is_empty() {
            rewrite(&mut tx, keys, &chosen).await?;
        }
        tx.commit().await?;
        self.worn.truncate(left);
        Ok(chosen.len())
    }
}

/// Who is about to read all packs in their order, and who writes some anew, wait for one another.
///
/// # Errors
/// The store failed.
pub async fn hold(tx: &mut Tx) -> Result<(), Error> {
    tx.execute("UPDATE backfill SET at = at + 1 WHERE id = ''", &[]).await.map(drop)
}

/// Makes one note of those of a pack, so that they are never many more than the packs.
async fn sum_up(store: &Store) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    hold(&mut tx).await?;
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

/// Puts what is still the latest version into new packs.
async fn rewrite(tx: &mut Tx, keys: &Keys, chosen: &BTreeSet<i64>) -> Result<(), Error> {
    let rows: Value = chosen.iter().map(|pack| json!([pack])).collect();
    // First: what a router notes from here on stays, also of a pack that is damaged and is put back.
    let sql = "DELETE FROM latest_past WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})";
    tx.execute(sql, &[(&rows).into()]).await?;
    let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) RETURNING pack, body";
    // By object: everybody takes the rows of the fence in this order.
    let mut records: BTreeMap<(String, Place), Vec<u8>> = BTreeMap::new();
    for row in tx.read(sql, &[(&rows).into()]).await? {
        let inside = match opened(keys, &row.text(1)) {
            Ok(inside) => inside,
            Err(error) => {
                leave_out(&process::list_in(tx).await?, keys, row.int(0), error)?;
                // The fence may still name it. Without records it is known as damaged.
                let back = [row.int(0).into(), row.text(1).into()];
                tx.put("INSERT INTO latest (pack, records, body) VALUES ($1, 0, $2)", back).await?;
                continue;
            }
        };
        for (record, slot) in inside.into_iter().zip(0..) {
            if let Some(event) = attributes_of(&record) {
                records.insert((event.object_id(), Place { pack: row.int(0), slot }), record);
            }
        }
    }
    let asked: Value = records.keys().map(|(object, place)| json!([object, place.pack, place.slot])).collect();
    let same = "object_id = value ->> 0 AND pack = CAST(value ->> 1 AS BIGINT) AND slot = CAST(value ->> 2 AS BIGINT)";
    let still = tx.read(&format!("SELECT pack, slot FROM {{rows}} JOIN fence ON {same}"), &[(&asked).into()]).await?;
    let still: BTreeSet<Place> = still.iter().map(|row| Place { pack: row.int(0), slot: row.int(1) }).collect();
    records.retain(|(_, place), _| still.contains(place));
    let bodies: Vec<&[u8]> = records.values().map(Vec::as_slice).collect();
    let places = Packer::new(TIDY).keep(tx, keys, &bodies).await?;
    let moved: Value =
        records.keys().zip(&places).map(|((object, old), new)| json!([object, old.pack, old.slot, new.pack, new.slot])).collect();
    let sql = format!(
        "UPDATE fence SET pack = CAST(value ->> 3 AS BIGINT), slot = CAST(value ->> 4 AS BIGINT) FROM {{rows}} WHERE {same}"
    );
    if tx.execute(&sql, &[(&moved).into()]).await? == places.len() as u64 {
        return Ok(());
    }
    // A router has brought a newer version meanwhile, and noted it of the old pack. Unnoted, the new one would keep it for ever.
    let sql = "INSERT INTO latest_past (pack, records) SELECT CAST(value ->> 3 AS BIGINT), COUNT(*) FROM {rows} WHERE NOT EXISTS \
               (SELECT 1 FROM fence WHERE object_id = value ->> 0 AND pack = CAST(value ->> 3 AS BIGINT)) GROUP BY 1";
    tx.execute(sql, &[(&moved).into()]).await.map(drop)
}
