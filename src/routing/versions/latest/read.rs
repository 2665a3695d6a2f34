//! Reads latest versions, by object or pack by pack.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};

use super::{STEP, micros, open_pack, skip_damaged};
use db::{Error, Slices, Store, process};
use model::event::Event;
use settings::keys::Keys;

/// Records of a pack, each with its slot.
pub type Slots = Vec<(i64, Event)>;

/// Returns the objects that have a stored latest version, sorted by id.
///
/// # Errors
/// The database failed.
pub async fn kept(store: &Store, objects: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    let rows: Value = objects.iter().map(|object| json!([object])).collect();
    let sql = "SELECT object_id FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows})";
    let mut kept: Vec<String> = store.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.text(0)).collect();
    kept.sort_unstable();
    Ok(kept)
}

/// Loads the latest versions of these objects, in storage order. Deleted objects have none.
///
/// # Errors
/// The database failed.
pub async fn of(store: &Store, keys: &Keys, objects: &[String]) -> Result<Vec<Event>, Error> {
    find(store, keys, objects, true).await
}

/// Like [`of`], but skips records in damaged or lost packs. For callers that report each missing record themselves.
///
/// # Errors
/// The database failed.
pub async fn readable(store: &Store, keys: &Keys, objects: &[String]) -> Result<Vec<Event>, Error> {
    find(store, keys, objects, false).await
}

async fn find(store: &Store, keys: &Keys, objects: &[String], needs_all: bool) -> Result<Vec<Event>, Error> {
    let rows: Value = objects.iter().map(|object| json!([object])).collect();
    // Retry, because compaction may move a record between the two queries.
    for is_last in [false, false, true] {
        let sql =
            "SELECT pack, slot FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY pack, slot";
        let found = store.read(sql, &[(&rows).into()]).await?;
        let mut locations: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
        for row in &found {
            locations.entry(row.int(0)).or_default().push(usize::try_from(row.int(1)).unwrap_or_default());
        }
        let (events, is_complete) = read(store, keys, &locations, needs_all).await?;
        if is_complete || is_last && !needs_all {
            return Ok(events);
        }
    }
    Err(Error::Failed("the latest version of a record is not at the location that the `fence` table gives".to_owned()))
}

/// Reads the records at these locations. Also returns whether every pack existed.
async fn read(
    store: &Store,
    keys: &Keys,
    locations: &BTreeMap<i64, Vec<usize>>,
    needs_all: bool,
) -> Result<(Vec<Event>, bool), Error> {
    let (mut events, mut is_complete, packs) = (Vec::new(), true, locations.keys().copied().collect::<Vec<_>>());
    for part in packs.chunks(STEP) {
        let rows: Value = part.iter().map(|pack| json!([pack])).collect();
        let sql = "SELECT pack, body FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY pack";
        let found = store.read(sql, &[(&rows).into()]).await?;
        is_complete &= found.len() == part.len();
        for row in &found {
            let records = match open_pack(keys, &row.text(1)) {
                Err(error) if !needs_all => {
                    skip_damaged(&process::list(store).await?, keys, row.int(0), error)?;
                    continue;
                }
                records => records?,
            };
            let slots = locations.get(&row.int(0)).into_iter().flatten();
            events.extend(slots.filter_map(|slot| serde_json::from_slice::<Event>(records.get(*slot)?).ok()));
        }
    }
    Ok((events, is_complete))
}

/// Returns the number and the still-current records of the first pack in `(after, last]`, or `None` if there is no such pack.
/// A damaged pack has no record list.
///
/// # Errors
/// The database failed.
pub async fn next(store: &Store, keys: &Keys, after: i64, last: i64) -> Result<Option<(i64, Option<Slots>)>, Error> {
    let sql = "SELECT pack, body FROM latest WHERE pack > $1 AND pack <= $2 ORDER BY pack LIMIT 1";
    let found = store.read(sql, &[after.into(), last.into()]).await?;
    let Some(row) = found.first() else { return Ok(None) };
    let pack = row.int(0);
    let records = match open_pack(keys, &row.text(1)) {
        Ok(records) => records,
        Err(error) => {
            skip_damaged(&process::list(store).await?, keys, pack, error)?;
            return Ok(Some((pack, None)));
        }
    };
    let events: Slots =
        records.iter().zip(0..).filter_map(|(record, slot)| Some((slot, serde_json::from_slice(record).ok()?))).collect();
    let candidates: Value = events.iter().map(|(slot, event)| json!([event.object_id(), slot])).collect();
    let sql =
        "SELECT slot FROM {rows} JOIN fence ON object_id = value ->> 0 AND slot = CAST(value ->> 1 AS BIGINT) WHERE pack = $2";
    let current: BTreeSet<i64> =
        store.read(sql, &[(&candidates).into(), pack.into()]).await?.iter().map(|row| row.int(0)).collect();
    Ok(Some((pack, Some(events.into_iter().filter(|(slot, _)| current.contains(slot)).collect()))))
}

/// Returns the newest pack number, or 0 if there is none.
///
/// # Errors
/// The database failed.
pub async fn last(store: &Store) -> Result<i64, Error> {
    Ok(store.read("SELECT COALESCE(MAX(pack), 0) FROM latest", &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the time since any process last wrote a pack. Pack numbers contain their creation time.
///
/// # Errors
/// The database failed.
pub async fn quiet_for(store: &Store) -> Result<Duration, Error> {
    let elapsed = micros() - (last(store).await? >> 8);
    Ok(Duration::from_micros(u64::try_from(elapsed).unwrap_or_default()))
}

/// Counts the objects known only by their hash, because they predate the storage of versions.
///
/// # Errors
/// The database failed.
pub async fn count_hash_only(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT MAX(object_id), COUNT(CASE WHEN pack = 0 AND slot = 0 AND said NOT LIKE 'delete:%' THEN 1 END) \
               FROM (SELECT object_id, pack, slot, said FROM fence WHERE object_id > $1 ORDER BY object_id LIMIT $2) AS slice";
    Slices::new(store, sql, &[]).sum().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn slices_have_every_row_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::scratch(dir.path()).await.unwrap();
        assert_eq!(count_hash_only(&store).await.unwrap(), 0);
        // Only the last slice has one that is counted, then all have.
        let fill = "WITH RECURSIVE n(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM n WHERE n < $1) \
                    INSERT INTO fence (object_id, sequence, said, event_id, pack) SELECT printf('%09d', n), 0, '', '', n < $1 FROM n";
        store.write(fill, &[Slices::SIZE.into()]).await.unwrap();
        assert_eq!(count_hash_only(&store).await.unwrap(), 1);
        store.write("UPDATE fence SET pack = 0", &[]).await.unwrap();
        assert_eq!(count_hash_only(&store).await.unwrap(), Slices::SIZE + 1);
    }
}
