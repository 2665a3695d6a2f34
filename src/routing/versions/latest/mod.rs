//! Stores the latest version of every record as it came from its source, for lookups and backfills.
//!
//! Records are stored in compressed, encrypted packs, so a batch appends a few long rows instead of writing at random
//! positions. The deduplication table `fence`, which is updated anyway, points to each object's latest version. Superseded
//! versions stay until their pack is compacted ([`CompactionRound`]), for a month at most.

use crate::repository::objects::{self, StoredPack};
use db::{
    Error, Tx,
    pack::{Pack, pack_chunks},
    process::{self, Process},
};
use model::{clock, event::Event};
use settings::keys::Keys;

mod compact;
mod damaged;
mod read;

pub use crate::repository::objects::{
    PackLocation, WITHOUT_BODY, count_hash_only, kept, last_pack as last, lock_packs, mark_damaged,
};
pub use compact::CompactionRound;
pub use damaged::DamagedPackSweep;
pub use read::{Slots, next, of, quiet_for, readable};

/// The maximum number of records per pack (a compressed, encrypted block). Reading one record decrypts its whole pack.
const RECORDS_PER_PACK: usize = 256;
/// The number of packs read or rewritten at once.
const STEP: usize = 32;

/// The datasets that are not stored here. Financial data must be destroyed when its retention ends, so it is kept in only one
/// place.
const EXCLUDED_DATASETS: [&str; 2] = ["asset-query", "asset-report"];

/// Returns whether the hub stores this event in full as its record's latest version. Deletions and financial asset datasets are
/// not stored.
pub fn keeps(event: &Event) -> bool {
    !event.is_deletion() && keeps_dataset(event.dataset_name())
}

/// Returns whether the hub stores the latest version of this dataset's records in full. It does so for all datasets except
/// `asset-query` and `asset-report`, which hold financial data.
pub fn keeps_dataset(dataset: &str) -> bool {
    !EXCLUDED_DATASETS.contains(&dataset)
}

/// The location of a deleted record, or of one whose dataset is not stored here.
pub const NOWHERE: PackLocation = PackLocation { pack: 0, slot: -1 };

/// Writes packs (compressed, encrypted blocks of records). Each writer has its own `lane` id, so that pack numbers are unique.
#[derive(Debug)]
pub struct Packer {
    lane: u8,
    last: i64,
}

impl Packer {
    pub fn new(lane: u16) -> Self {
        Self { lane: lane.to_le_bytes()[0], last: 0 }
    }

    /// Returns a unique number for the next pack (block of stored records), made of the time in microseconds and this writer's
    /// id. It increases with time, so packs are appended in order.
    fn number(&mut self) -> i64 {
        self.last = micros().max(self.last + 1);
        (self.last << 8) | i64::from(self.lane)
    }

    /// Stores serialised records in new packs (compressed, encrypted blocks), and returns the pack number and slot of each
    /// record, in order.
    ///
    /// # Errors
    /// The database failed.
    pub async fn write_packs(&mut self, tx: &mut Tx, keys: &Keys, records: &[&[u8]]) -> Result<Vec<PackLocation>, Error> {
        let mut locations = Vec::with_capacity(records.len());
        for chunk in pack_chunks(records, RECORDS_PER_PACK, |record| record.len()) {
            let pack = self.number();
            let stored = StoredPack { number: pack, body: encrypt_pack(keys, chunk)? };
            objects::insert_pack(tx, stored, number(chunk.len())).await?;
            locations.extend((0..chunk.len()).map(|slot| PackLocation { pack, slot: number(slot) }));
        }
        Ok(locations)
    }
}

fn micros() -> i64 {
    i64::try_from(clock::system_now().unix_timestamp_nanos() / 1_000).unwrap_or_default()
}

fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

fn encrypt_pack(keys: &Keys, records: &[&[u8]]) -> Result<String, Error> {
    Ok(keys.seal(&Pack::of(records.iter().copied())?.compressed()?))
}

/// Decrypts and decompresses a stored block of records, and returns the serialised records in order.
fn open_pack(keys: &Keys, body: &str) -> Result<Vec<Vec<u8>>, Error> {
    let records = |pack: Vec<u8>| Some(Pack::open(&pack)?.texts()?.into_iter().map(Vec::from).collect());
    keys.open(body).and_then(records).ok_or_else(db::sealed::decryption_error)
}

/// Handles the decryption `error` of a pack (block of stored records). Logs it and returns `Ok` if the pack is damaged, so that
/// the caller can skip it. Returns the error if another process may have encrypted the pack with newer keys.
fn skip_damaged(processes: &[Process], keys: &Keys, pack: i64, error: Error) -> Result<(), Error> {
    if !process::is_damaged(processes, &process::digest_of(keys), (pack >> 8) / 1_000) {
        return Err(error);
    }
    tracing::error!(code = %db::sealed::UNDECRYPTABLE, "skipping a damaged pack of records");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use db::Store;

    async fn store(dir: &std::path::Path) -> Store {
        Store::scratch(dir).await.unwrap()
    }

    fn event(object: usize, version: usize) -> Event {
        let record = json!({ "name": format!("{object} in version {version}"), "more": "x".repeat(object % 50) });
        let event = Event::new("tekun", format!("e{object}{version}").into(), "person", record);
        Event { subject: format!("k{object}"), ..event }
    }

    /// Stores versions as the router does: marks the previous ones as superseded, then points `fence` at the new locations.
    async fn store_versions(store: &Store, keys: &Keys, packer: &mut Packer, events: &[Event]) {
        let mut tx = store.begin().await.unwrap();
        let bodies: Vec<Vec<u8>> = events.iter().map(Event::to_bytes).collect();
        let locations = packer.write_packs(&mut tx, keys, &bodies.iter().map(Vec::as_slice).collect::<Vec<_>>()).await.unwrap();
        let rows: Value = events
            .iter()
            .zip(locations)
            .map(|(event, location)| json!([event.object_id(), location.pack, location.slot]))
            .collect();
        let ids: Vec<String> = events.iter().map(Event::object_id).collect();
        objects::mark_superseded(&mut tx, &ids.iter().map(String::as_str).collect()).await.unwrap();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) SELECT value ->> 0, 1, 'upsert:x', 'e', \
                   CAST(value ->> 1 AS BIGINT), CAST(value ->> 2 AS BIGINT) FROM {rows} WHERE true \
                   ON CONFLICT (object_id) DO UPDATE SET pack = excluded.pack, slot = excluded.slot";
        tx.execute(sql, &[(&rows).into()]).await.unwrap();
        tx.commit().await.unwrap();
    }

    async fn compact(store: &Store, keys: &Keys) -> Result<usize, Error> {
        CompactionRound::begin(store).await?.step(store, keys).await
    }

    async fn all(store: &Store, keys: &Keys) -> Vec<String> {
        let (mut found, mut after) = (Vec::new(), 0);
        let last = last(store).await.unwrap();
        while let Some((pack, events)) = next(store, keys, after, last).await.unwrap() {
            found.extend(events.into_iter().flatten().map(|(_, event)| event.data.record["name"].as_str().unwrap().to_owned()));
            after = pack;
        }
        found.sort();
        found
    }

    #[tokio::test]
    async fn keeps_one_latest_version_per_object_across_compaction() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys, mut packer) = (store(dir.path()).await, Keys::dry_run(), Packer::new(0));
        let first: Vec<Event> = (0..600).map(|object| event(object, 1)).collect();
        store_versions(&store, &keys, &mut packer, &first).await;
        // Single changes, as they arrive during a day.
        for object in 0..200 {
            store_versions(&store, &keys, &mut packer, &[event(object, 2)]).await;
        }
        let mut expected: Vec<String> =
            (0..600).map(|object| format!("{object} in version {}", if object < 200 { 2 } else { 1 })).collect();
        expected.sort();
        assert_eq!(all(&store, &keys).await, expected);
        let packs =
            async || store.read("SELECT COUNT(*), CAST(SUM(records) AS BIGINT) FROM latest", &[]).await.unwrap()[0].int(1);
        assert_eq!(packs().await, 800);
        store.write("INSERT INTO backfill VALUES ('b', 'p', '', '', 'open', 0, 0, 0, 0, 0, 0, 0)", &[]).await.unwrap();
        assert_eq!(compact(&store, &keys).await.unwrap(), 0, "compaction waits while a backfill is open");
        store.write("DELETE FROM backfill WHERE id = 'b'", &[]).await.unwrap();
        while compact(&store, &keys).await.unwrap() > 0 {}
        assert_eq!((packs().await, all(&store, &keys).await), (600, expected), "superseded versions are removed");
        let objects = [event(3, 1).object_id(), event(300, 1).object_id(), "unknown".to_owned()];
        let mut found: Vec<Event> = of(&store, &keys, &objects).await.unwrap();
        found.sort_by_key(|event| event.subject.clone());
        assert_eq!(found, [event(3, 2), event(300, 1)].map(|event| Event { time: found_time(&found, &event), ..event }));
        let other = Keys { previous: None, ..keys.next().unwrap() };
        // Wrong keys have their own code, so that the current record is not parked during a key rotation.
        assert_eq!(of(&store, &other, &objects).await.unwrap_err().fault().code, db::sealed::UNDECRYPTABLE);
    }

    /// A step must not rewrite the `latest_past` rows of all packs, or a large change would take quadratic time.
    #[tokio::test]
    async fn compaction_touches_only_the_counts_of_rewritten_packs() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys, mut packer) = (store(dir.path()).await, Keys::dry_run(), Packer::new(0));
        let (packs, each) = (3 * STEP, 40);
        let objects = |pack: usize, count: usize| (pack * each..).take(count);
        for pack in 0..packs {
            store_versions(&store, &keys, &mut packer, &objects(pack, each).map(|object| event(object, 1)).collect::<Vec<_>>())
                .await;
        }
        // Two thirds of the packs lose half of their records, in two batches. The others lose one record.
        let changed = |pack: usize| objects(pack, if pack < 2 * STEP { each / 2 } else { 1 });
        for half in 0..2 {
            let batch = (0..packs).flat_map(changed).filter(|object| object % 2 == half).map(|object| event(object, 2));
            store_versions(&store, &keys, &mut packer, &batch.collect::<Vec<_>>()).await;
        }
        let before = all(&store, &keys).await;
        store.write("INSERT INTO latest_past (pack, records) VALUES (9000000000000000000, 1)", &[]).await.unwrap();
        let mut round = CompactionRound::begin(&store).await.unwrap();
        let count = async |table: &str| store.read(&format!("SELECT COUNT(*) FROM {table}"), &[]).await.unwrap()[0].int(0);
        assert_eq!(count("latest_past").await, number(packs + 1), "one row per pack, and one for a deleted pack");
        store.write("CREATE TABLE touched (pack BIGINT)", &[]).await.unwrap();
        let trigger = "CREATE TRIGGER touch AFTER DELETE ON latest_past BEGIN INSERT INTO touched VALUES (old.pack); END";
        store.write(trigger, &[]).await.unwrap();
        for taken in [STEP, STEP, 1, 0] {
            assert_eq!(round.step(&store, &keys).await.unwrap(), taken);
        }
        assert_eq!(compact(&store, &keys).await.unwrap(), 0);
        assert_eq!([count("touched").await, count("latest_past").await], [2 * STEP + 1, STEP].map(number));
        assert_eq!(all(&store, &keys).await, before);
    }

    /// A damaged pack must not stop redelivery or compaction of other records.
    #[tokio::test]
    async fn damaged_pack_affects_only_its_own_records() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys) = (store(dir.path()).await, Keys::dry_run());
        store_versions(&store, &keys, &mut Packer::new(0), &[event(0, 1), event(1, 1)]).await;
        store.write("UPDATE latest SET pack = 5, body = 'damaged'", &[]).await.unwrap();
        store.write("UPDATE fence SET pack = 5", &[]).await.unwrap();
        store_versions(&store, &keys, &mut Packer::new(1), &[event(1, 2)]).await;
        let objects = [event(0, 1).object_id(), event(1, 1).object_id()];
        assert!(
            readable(&store, &keys, &objects).await.is_err() && compact(&store, &keys).await.is_err(),
            "other keys may decrypt it"
        );

        let plans = [(process::KEYS.to_owned(), process::digest_of(&keys))].into();
        let mut tx = store.begin().await.unwrap();
        process::write_heartbeat(&mut tx, &Process { plans, ..Process::default() }).await.unwrap();
        tx.commit().await.unwrap();
        assert_eq!([compact(&store, &keys).await.unwrap(), compact(&store, &keys).await.unwrap()], [1, 0]);
        assert_eq!(all(&store, &keys).await, ["1 in version 2"]);
        assert_eq!(readable(&store, &keys, &objects).await.unwrap().len(), 1);
        assert!(
            of(&store, &keys, &objects).await.is_err(),
            "a damaged record is an error, unlike a record that was never stored"
        );

        // The pack is removed once its records are stored again, so that backfills can complete.
        let is_kept = async || {
            assert!(DamagedPackSweep::default().remove(&store).await.unwrap());
            !store.read("SELECT pack FROM latest WHERE records = 0", &[]).await.unwrap().is_empty()
        };
        assert!(is_kept().await, "one of its records has not been stored again");
        store_versions(&store, &keys, &mut Packer::new(2), &[event(0, 1)]).await;
        store.write("INSERT INTO backfill VALUES ('b', 'p', '', '', 'open', 5, 0, 0, 0, 0, 0, 0)", &[]).await.unwrap();
        assert!(is_kept().await, "the open backfill ends before the new pack");
        store.write("UPDATE backfill SET last = 0", &[]).await.unwrap();
        assert!(!is_kept().await);
        assert_eq!(all(&store, &keys).await, ["0 in version 1", "1 in version 2"]);
    }

    /// Returns the stored event's time, because the expected events are created a moment later.
    fn found_time(found: &[Event], event: &Event) -> String {
        found.iter().find(|one| one.subject == event.subject).map(|one| one.time.clone()).unwrap_or_default()
    }
}
