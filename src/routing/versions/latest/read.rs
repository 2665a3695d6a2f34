//! Reads latest versions, by object or pack by pack.

use std::{collections::BTreeMap, time::Duration};

use super::{STEP, micros, open_pack, skip_damaged};
use crate::repository::objects::{self, StoredPack};
use db::{Error, Store, process};
use model::event::Event;
use settings::keys::Keys;

/// Records of a pack, each with its slot.
pub type Slots = Vec<(i64, Event)>;

/// Loads the latest versions of the records with these ids, in storage order. Deleted records are omitted.
///
/// # Errors
/// The database failed.
pub async fn of(store: &Store, keys: &Keys, objects: &[String]) -> Result<Vec<Event>, Error> {
    find(store, keys, objects, true).await
}

/// Loads the latest versions of the records with these ids like [`of`], but skips records whose stored block is damaged or lost
/// instead of failing. For callers that report each missing record themselves.
///
/// # Errors
/// The database failed.
pub async fn readable(store: &Store, keys: &Keys, objects: &[String]) -> Result<Vec<Event>, Error> {
    find(store, keys, objects, false).await
}

async fn find(store: &Store, keys: &Keys, objects: &[String], needs_all: bool) -> Result<Vec<Event>, Error> {
    // Retry, because compaction may move a record between the two queries.
    for is_last in [false, false, true] {
        let found = objects::locations(store, objects).await?;
        let mut locations: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
        for location in found {
            locations.entry(location.pack).or_default().push(usize::try_from(location.slot).unwrap_or_default());
        }
        let (events, is_complete) = read(store, keys, &locations, needs_all).await?;
        if is_complete || is_last && !needs_all {
            return Ok(events);
        }
    }
    Err(Error::Failed("the latest version of a record is not at the location that the `fence` table gives".to_owned()))
}

/// Reads the records at `locations`, which maps the number of each pack (compressed block) to slots in it. Also returns whether
/// every pack existed. A damaged pack is an error if `needs_all`, and is skipped otherwise.
async fn read(
    store: &Store,
    keys: &Keys,
    locations: &BTreeMap<i64, Vec<usize>>,
    needs_all: bool,
) -> Result<(Vec<Event>, bool), Error> {
    let (mut events, mut is_complete, packs) = (Vec::new(), true, locations.keys().copied().collect::<Vec<_>>());
    for part in packs.chunks(STEP) {
        let found = objects::packs(store, part).await?;
        is_complete &= found.len() == part.len();
        for pack in &found {
            let records = match open_pack(keys, &pack.body) {
                Err(error) if !needs_all => {
                    skip_damaged(&process::list(store).await?, keys, pack.number, error)?;
                    continue;
                }
                records => records?,
            };
            let slots = locations.get(&pack.number).into_iter().flatten();
            events.extend(slots.filter_map(|slot| serde_json::from_slice::<Event>(records.get(*slot)?).ok()));
        }
    }
    Ok((events, is_complete))
}

/// Reads the first pack (block of stored records) numbered in `(after, last]`. Returns its number and those of its records that
/// are still the latest version, or `None` if there is no such pack. The inner `None` means that the pack is damaged.
///
/// # Errors
/// The database failed.
pub async fn next(store: &Store, keys: &Keys, after: i64, last: i64) -> Result<Option<(i64, Option<Slots>)>, Error> {
    let Some(StoredPack { number: pack, body }) = objects::next_pack(store, after, last).await? else { return Ok(None) };
    let records = match open_pack(keys, &body) {
        Ok(records) => records,
        Err(error) => {
            skip_damaged(&process::list(store).await?, keys, pack, error)?;
            return Ok(Some((pack, None)));
        }
    };
    let events: Slots =
        records.iter().zip(0..).filter_map(|(record, slot)| Some((slot, serde_json::from_slice(record).ok()?))).collect();
    let current = objects::current_slots(store, pack, &events).await?;
    Ok(Some((pack, Some(events.into_iter().filter(|(slot, _)| current.contains(slot)).collect()))))
}

/// Returns the time since any process last wrote a pack (a block of latest record versions). Pack numbers contain their
/// creation time.
///
/// # Errors
/// The database failed.
pub async fn quiet_for(store: &Store) -> Result<Duration, Error> {
    let elapsed = micros() - (objects::last_pack(store).await? >> 8);
    Ok(Duration::from_micros(u64::try_from(elapsed).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::objects::count_hash_only;
    use db::Slices;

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
