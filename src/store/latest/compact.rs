//! Compaction: packs are written anew without the versions that are past, and small ones are joined.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{Packer, Place, ROOM, STEP, leave_out, micros, number, opened};
use crate::{Error, Store, Tx, process};
use base::{config::keys::Keys, envelope::event::attributes_of};

/// Packs with fewer records are joined when there are so many of them.
const SMALL: i64 = 32;
/// Microseconds after which no past version stays.
const MONTH: i64 = 30 * 86_400 * 1_000_000;
/// The lane of packs that are written anew; those below are partitions.
const TIDY: u16 = 254;

/// Writes packs anew of which half is past, or anything after a month, and joins small ones. Returns how many it took: there may be
/// more. While somebody is sent what they hold they stay where they are.
///
/// # Errors
/// The store failed; nothing was changed.
pub async fn tidy(store: &Store, keys: &Keys) -> Result<usize, Error> {
    let mut tx = store.begin().await?;
    hold(&mut tx).await?;
    if !tx.read("SELECT id FROM backfill WHERE state = 'open' LIMIT 1", &[]).await?.is_empty() {
        return Ok(0);
    }
    let worn = worn(&mut tx).await?;
    let small = "SELECT pack FROM latest WHERE records > 0 AND records < $1 ORDER BY pack LIMIT $2";
    let small = tx.read(small, &[SMALL.into(), number(ROOM).into()]).await?;
    let small = small.iter().map(|row| row.int(0)).filter(|_| number(small.len()) >= SMALL);
    let chosen: BTreeSet<i64> = worn.into_iter().take(STEP).chain(small).collect();
    if !chosen.is_empty() {
        rewrite(&mut tx, keys, &chosen).await?;
    }
    tx.commit().await?;
    Ok(chosen.len())
}

/// Who is about to read all packs in their order, and who writes some anew, wait for one another.
///
/// # Errors
/// The store failed.
pub async fn hold(tx: &mut Tx) -> Result<(), Error> {
    tx.execute("UPDATE backfill SET at = at + 1 WHERE id = ''", &[]).await.map(drop)
}

/// Packs with too much that is past. What is noted of the others is summed up.
async fn worn(tx: &mut Tx) -> Result<Vec<i64>, Error> {
    let mut past: BTreeMap<i64, i64> = BTreeMap::new();
    for row in tx.read("DELETE FROM latest_past RETURNING pack, records", &[]).await? {
        *past.entry(row.int(0)).or_default() += row.int(1);
    }
    let asked: Value = past.keys().map(|pack| json!([pack])).collect();
    let sql = "SELECT pack, records FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY pack";
    let heads = tx.read(sql, &[(&asked).into()]).await?;
    let old = (micros() - MONTH) << 8;
    let is_worn = |pack: i64, records: i64| past.get(&pack).is_some_and(|gone| gone * 2 >= records) || pack < old;
    let (worn, good): (Vec<_>, Vec<_>) =
        heads.iter().map(|row| (row.int(0), row.int(1))).partition(|&(pack, records)| is_worn(pack, records));
    // Those that are not taken now are noted again, too.
    let rest = good.iter().chain(worn.iter().skip(STEP)).map(|(pack, _)| json!([pack, past.get(pack)]));
    let sql =
        "INSERT INTO latest_past (pack, records) SELECT CAST(value ->> 0 AS BIGINT), CAST(value ->> 1 AS BIGINT) FROM {rows}";
    tx.execute(sql, &[Value::Array(rest.collect()).to_string().into()]).await?;
    Ok(worn.into_iter().map(|(pack, _)| pack).collect())
}

/// Puts what is still the latest version into new packs.
async fn rewrite(tx: &mut Tx, keys: &Keys, chosen: &BTreeSet<i64>) -> Result<(), Error> {
    let rows: Value = chosen.iter().map(|pack| json!([pack])).collect();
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
