//! The latest version of every record, as it came from its source: for those who ask for it or come late.
//!
//! Records lie together in packs, compressed and sealed. A batch writes few long rows at the end of one table, and none at a random
//! place; the fence, whose rows change anyway, says where the latest version of an object lies. Versions that are past stay in their
//! packs until these are written anew without them ([`tidy`]), a month at the longest.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::{Value, json};

use crate::{
    Arg, Error, Store, Tx,
    pack::{Pack, cut},
};
use base::{
    clock,
    config::keys::Keys,
    envelope::{Event, Op, event::attributes_of},
};

/// Records of a pack: one is opened for the sake of a single record.
const ROOM: usize = 256;
/// Packs that are opened or written anew at once.
const STEP: usize = 32;
/// Packs with fewer records are joined when there are so many of them.
const SMALL: i64 = 32;
/// Microseconds after which no past version stays.
const MONTH: i64 = 30 * 86_400 * 1_000_000;
/// The lane of packs that are written anew; those below are partitions.
const TIDY: u16 = 254;

/// What banks and others say of somebody's money is destroyed when its time is over, and so it is kept in one place only.
const ELSEWHERE: [&str; 2] = ["asset-query", "asset-report"];

/// Whether the latest version of such a record is kept.
pub fn keeps(event: &Event) -> bool {
    event.op() != Some(Op::Delete) && !ELSEWHERE.contains(&event.dataset_name())
}

/// Where the latest version of a record lies.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// 0 where there is none.
    pub pack: i64,
    pub slot: i64,
}

/// Of what is deleted, or kept elsewhere.
pub const NOWHERE: Place = Place { pack: 0, slot: -1 };

/// Makes packs. Each writer has its own, so that no two give one number.
#[derive(Debug)]
pub struct Packer {
    lane: u8,
    last: i64,
}

impl Packer {
    pub fn new(lane: u16) -> Self {
        Self { lane: lane.to_le_bytes()[0], last: 0 }
    }

    /// Grows with time, so that packs are written one after the other.
    fn number(&mut self) -> i64 {
        self.last = micros().max(self.last + 1);
        (self.last << 8) | i64::from(self.lane)
    }

    /// Keeps records as they came; where each lies.
    ///
    /// # Errors
    /// The store failed.
    pub async fn keep(&mut self, tx: &mut Tx, keys: &Keys, records: &[&[u8]]) -> Result<Vec<Place>, Error> {
        let mut places = Vec::with_capacity(records.len());
        for now in cut(records, ROOM, |record| record.len()) {
            let pack = self.number();
            let args = [pack.into(), number(now.len()).into(), sealed(keys, now)?.into()];
            tx.put("INSERT INTO latest (pack, records, body) VALUES ($1, $2, $3)", args).await?;
            places.extend((0..now.len()).map(|slot| Place { pack, slot: number(slot) }));
        }
        Ok(places)
    }
}

fn micros() -> i64 {
    i64::try_from(clock::machine().unix_timestamp_nanos() / 1_000).unwrap_or_default()
}

fn number(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

fn sealed(keys: &Keys, records: &[&[u8]]) -> Result<String, Error> {
    Ok(keys.seal(&Pack::of(records.iter().copied())?.compressed()?))
}

/// The records of a pack, in their order.
fn opened(keys: &Keys, body: &str) -> Result<Vec<Vec<u8>>, Error> {
    let records = |pack: Vec<u8>| Some(Pack::open(&pack)?.texts()?.into_iter().map(Vec::from).collect());
    let damaged = || Error::Failed("a pack of records is damaged, or was sealed with other keys".to_owned());
    keys.open(body).and_then(records).ok_or_else(damaged)
}

/// Notes that the latest versions of these objects are about to be past; `rows` as JSON, each beginning with an object.
///
/// # Errors
/// The store failed.
pub async fn passes(tx: &mut Tx, objects: Arg) -> Result<(), Error> {
    let sql = "INSERT INTO latest_past (pack, records) SELECT fence.pack, COUNT(*) FROM {rows} JOIN fence ON fence.object_id = value ->> 0 \
               WHERE fence.pack > 0 GROUP BY fence.pack";
    tx.put(sql, [objects]).await
}

/// Which of these objects have a latest version, in the order of their ids.
///
/// # Errors
/// The store failed.
pub async fn kept(store: &Store, objects: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    let rows: Value = objects.iter().map(|object| json!([object])).collect();
    let sql = "SELECT object_id FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows})";
    let mut kept: Vec<String> = store.read(sql, &[(&rows).into()]).await?.iter().map(|row| row.text(0)).collect();
    kept.sort_unstable();
    Ok(kept)
}

/// The latest versions of these objects, in the order of where they lie. One that was deleted has none.
///
/// # Errors
/// The store failed.
pub async fn of(store: &Store, keys: &Keys, objects: &[String]) -> Result<Vec<Event>, Error> {
    let rows: Value = objects.iter().map(|object| json!([object])).collect();
    // A pack may be written anew between the two questions: then the fence names another.
    for _ in 0..3 {
        let sql =
            "SELECT pack, slot FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY pack, slot";
        let found = store.read(sql, &[(&rows).into()]).await?;
        let mut places: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
        for row in &found {
            places.entry(row.int(0)).or_default().push(usize::try_from(row.int(1)).unwrap_or_default());
        }
        if let Some(events) = read(store, keys, &places).await? {
            return Ok(events);
        }
    }
    Err(Error::Failed("the latest version of a record is not where the fence says".to_owned()))
}

/// None if one of the packs is gone.
async fn read(store: &Store, keys: &Keys, places: &BTreeMap<i64, Vec<usize>>) -> Result<Option<Vec<Event>>, Error> {
    let (mut events, packs) = (Vec::new(), places.keys().copied().collect::<Vec<_>>());
    for part in packs.chunks(STEP) {
        let rows: Value = part.iter().map(|pack| json!([pack])).collect();
        let sql = "SELECT pack, body FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY pack";
        let found = store.read(sql, &[(&rows).into()]).await?;
        if found.len() < part.len() {
            return Ok(None);
        }
        for row in &found {
            let records = opened(keys, &row.text(1))?;
            let slots = places.get(&row.int(0)).into_iter().flatten();
            events.extend(slots.filter_map(|slot| serde_json::from_slice::<Event>(records.get(*slot)?).ok()));
        }
    }
    Ok(Some(events))
}

/// What is still the latest version in the next pack after a place, up to a last pack; none if there is no such pack.
///
/// # Errors
/// The store failed.
pub async fn next(store: &Store, keys: &Keys, after: i64, last: i64) -> Result<Option<(i64, Vec<(i64, Event)>)>, Error> {
    let sql = "SELECT pack, body FROM latest WHERE pack > $1 AND pack <= $2 ORDER BY pack LIMIT 1";
    let found = store.read(sql, &[after.into(), last.into()]).await?;
    let Some(row) = found.first() else { return Ok(None) };
    let (pack, records) = (row.int(0), opened(keys, &row.text(1))?);
    let events: Vec<(i64, Event)> =
        records.iter().zip(0..).filter_map(|(record, slot)| Some((slot, serde_json::from_slice(record).ok()?))).collect();
    let asked: Value = events.iter().map(|(slot, event)| json!([event.object_id(), slot])).collect();
    let sql =
        "SELECT slot FROM {rows} JOIN fence ON object_id = value ->> 0 AND slot = CAST(value ->> 1 AS BIGINT) WHERE pack = $2";
    let still: BTreeSet<i64> = store.read(sql, &[(&asked).into(), pack.into()]).await?.iter().map(|row| row.int(0)).collect();
    Ok(Some((pack, events.into_iter().filter(|(slot, _)| still.contains(slot)).collect())))
}

/// The newest pack; 0 if there is none.
///
/// # Errors
/// The store failed.
pub async fn last(store: &Store) -> Result<i64, Error> {
    Ok(store.read("SELECT COALESCE(MAX(pack), 0) FROM latest", &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// How long ago anything new was kept, by whichever process: packs are numbered by their time.
///
/// # Errors
/// The store failed.
pub async fn quiet_for(store: &Store) -> Result<Duration, Error> {
    let passed = micros() - (last(store).await? >> 8);
    Ok(Duration::from_micros(u64::try_from(passed).unwrap_or_default()))
}

/// Objects of which the hub has nothing but a hash: they are from before it kept versions.
///
/// # Errors
/// The store failed.
pub async fn unkept(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM fence WHERE pack = 0 AND slot = 0 AND said NOT LIKE 'delete:%'";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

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
    let small = "SELECT pack FROM latest WHERE records < $1 ORDER BY pack LIMIT $2";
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
        for (record, slot) in opened(keys, &row.text(1))?.into_iter().zip(0..) {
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
        records.keys().zip(places).map(|((object, old), new)| json!([object, old.pack, old.slot, new.pack, new.slot])).collect();
    let sql = format!(
        "UPDATE fence SET pack = CAST(value ->> 3 AS BIGINT), slot = CAST(value ->> 4 AS BIGINT) FROM {{rows}} WHERE {same}"
    );
    tx.execute(&sql, &[(&moved).into()]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn store(dir: &std::path::Path) -> Store {
        Store::scratch(dir).await.unwrap()
    }

    fn event(object: usize, version: usize) -> Event {
        let record = json!({ "name": format!("{object} in version {version}"), "more": "x".repeat(object % 50) });
        let event = Event::new("tekun", format!("e{object}{version}").into(), "person", record);
        Event { subject: format!("k{object}"), ..event }
    }

    /// As the router does it: what was the latest version is past, then the fence names the new place.
    async fn say(store: &Store, keys: &Keys, packer: &mut Packer, events: &[Event]) {
        let mut tx = store.begin().await.unwrap();
        let bodies: Vec<Vec<u8>> = events.iter().map(Event::to_bytes).collect();
        let places = packer.keep(&mut tx, keys, &bodies.iter().map(Vec::as_slice).collect::<Vec<_>>()).await.unwrap();
        let rows: Value =
            events.iter().zip(places).map(|(event, place)| json!([event.object_id(), place.pack, place.slot])).collect();
        passes(&mut tx, (&rows).into()).await.unwrap();
        let sql = "INSERT INTO fence (object_id, sequence, said, event_id, pack, slot) SELECT value ->> 0, 1, 'upsert:x', 'e', \
                   CAST(value ->> 1 AS BIGINT), CAST(value ->> 2 AS BIGINT) FROM {rows} WHERE true \
                   ON CONFLICT (object_id) DO UPDATE SET pack = excluded.pack, slot = excluded.slot";
        tx.execute(sql, &[(&rows).into()]).await.unwrap();
        tx.commit().await.unwrap();
    }

    async fn all(store: &Store, keys: &Keys) -> Vec<String> {
        let (mut found, mut after) = (Vec::new(), 0);
        let last = last(store).await.unwrap();
        while let Some((pack, events)) = next(store, keys, after, last).await.unwrap() {
            found.extend(events.into_iter().map(|(_, event)| event.data.record["name"].as_str().unwrap().to_owned()));
            after = pack;
        }
        found.sort();
        found
    }

    #[tokio::test]
    async fn each_object_is_there_once_in_its_latest_version_before_and_after_tidying() {
        let dir = tempfile::tempdir().unwrap();
        let (store, keys, mut packer) = (store(dir.path()).await, Keys::dry_run(), Packer::new(0));
        let first: Vec<Event> = (0..600).map(|object| event(object, 1)).collect();
        say(&store, &keys, &mut packer, &first).await;
        // Single changes, as they come in the course of a day.
        for object in 0..200 {
            say(&store, &keys, &mut packer, &[event(object, 2)]).await;
        }
        let mut expected: Vec<String> =
            (0..600).map(|object| format!("{object} in version {}", if object < 200 { 2 } else { 1 })).collect();
        expected.sort();
        assert_eq!(all(&store, &keys).await, expected);
        let packs =
            async || store.read("SELECT COUNT(*), CAST(SUM(records) AS BIGINT) FROM latest", &[]).await.unwrap()[0].int(1);
        assert_eq!(packs().await, 800);
        store.write("INSERT INTO backfill VALUES ('b', 'p', '', '', 'open', 0, 0, 0, 0, 0, 0, 0)", &[]).await.unwrap();
        assert_eq!(tidy(&store, &keys).await.unwrap(), 0, "somebody reads them in their order");
        store.write("DELETE FROM backfill WHERE id = 'b'", &[]).await.unwrap();
        while tidy(&store, &keys).await.unwrap() > 0 {}
        assert_eq!((packs().await, all(&store, &keys).await), (600, expected), "what is past is gone");
        let asked = [event(3, 1).object_id(), event(300, 1).object_id(), "unknown".to_owned()];
        let mut found: Vec<Event> = of(&store, &keys, &asked).await.unwrap();
        found.sort_by_key(|event| event.subject.clone());
        assert_eq!(found, [event(3, 2), event(300, 1)].map(|event| Event { time: found_time(&found, &event), ..event }));
        let other = Keys { aes: [8; 32], ..keys };
        assert!(of(&store, &other, &asked).await.is_err(), "sealed");
    }

    /// Events are made anew for the comparison, a moment later.
    fn found_time(found: &[Event], event: &Event) -> String {
        found.iter().find(|one| one.subject == event.subject).map(|one| one.time.clone()).unwrap_or_default()
    }
}
