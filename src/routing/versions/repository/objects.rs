//! The versions of each object: the tables `fence`, `object_past`, `latest` and `latest_past`.
//!
//! `fence` has one row for each object, with the sequence, content key and location of its latest version. `object_past` has
//! the event ids of earlier versions. `latest` has the packs, and `latest_past` counts their superseded records.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::decide::StoredVersion;
use db::{Arg, Error, Row, Rows, Slices, Store, Tx};
use model::event::version::{Cause, Provenance, Rank, Version};
use model::event::{Event, EventId};

/// The SQL condition for a `fence` row whose latest version is known only by its hash or is in a damaged pack.
pub const WITHOUT_BODY: &str = "(pack = 0 OR pack IN (SELECT pack FROM latest WHERE records = 0))";

/// The location of a record's latest version: a pack (a compressed, encrypted block of records) and a slot in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PackLocation {
    /// The pack number, or 0 if the version is not stored.
    pub pack: i64,
    pub slot: i64,
}

fn pack_location(row: &Row) -> PackLocation {
    PackLocation { pack: row.int(0), slot: row.int(1) }
}

fn pack_numbers(rows: &[Row]) -> Vec<i64> {
    rows.iter().map(|row| row.int(0)).collect()
}

fn pack_rows<'a>(packs: impl IntoIterator<Item = &'a i64>) -> Arg {
    (&packs.into_iter().map(|pack| json!([pack])).collect::<Value>()).into()
}

fn object_rows<'a>(objects: impl IntoIterator<Item = &'a String>) -> Arg {
    (&objects.into_iter().map(|object| json!([object])).collect::<Value>()).into()
}

/// The `fence` columns from which [`stored_version`] builds a version. Despite its name, `county` holds the full division code.
pub const VERSION_COLUMNS: &str =
    "said, sequence, county, turn, COALESCE(source_time, sequence), position, file_rank, cause, replaces_until";
/// Placeholders for [`VERSION_COLUMNS`] in the other branches of a `UNION`.
pub const NO_VERSION: &str = "'', CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(0 AS BIGINT), \
                              CAST(0 AS BIGINT), CAST(0 AS BIGINT), CAST(0 AS BIGINT)";

/// Reads the [`VERSION_COLUMNS`] that begin at column `first`.
pub fn stored_version(row: &Row, first: usize) -> StoredVersion {
    let provenance = Provenance {
        position: row.int(first + 5),
        rank: Rank(row.int(first + 6)),
        cause: Cause::from_number(row.int(first + 7)),
        replaces_until: row.checked::<Option<i64>>(first + 8).flatten(),
        redeliver: false,
    };
    StoredVersion {
        content_key: row.text(first),
        sequence: row.int(first + 1),
        area: row.int(first + 2),
        ordinal: row.int(first + 3),
        version: Version { source_time: row.int(first + 4), provenance },
    }
}

/// Returns the cells for `source_time`, `position`, `file_rank`, `cause` and `replaces_until`. Two of them are nearly always NULL.
fn version_cells(Version { source_time, provenance }: &Version, sequence: i64) -> (Option<i64>, i64, i64, i64, Option<i64>) {
    let source_time = Some(*source_time).filter(|time| *time != sequence);
    (source_time, provenance.position, provenance.rank.0, provenance.cause as i64, provenance.replaces_until)
}

const ADD: &str = "INSERT INTO fence (object_id, sequence, said, event_id, state, pack, slot, county, turn, \
                   source_time, position, file_rank, cause, replaces_until) \
                   SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), value ->> 2, value ->> 3, COALESCE(value ->> 4, ''), \
                   CAST(value ->> 5 AS BIGINT), CAST(value ->> 6 AS BIGINT), CAST(value ->> 7 AS BIGINT), CAST(value ->> 8 AS BIGINT), \
                   CAST(value ->> 9 AS BIGINT), CAST(value ->> 10 AS BIGINT), CAST(value ->> 11 AS BIGINT), \
                   CAST(value ->> 12 AS BIGINT), CAST(value ->> 13 AS BIGINT) FROM {rows} WHERE true";

/// The upsert clause for existing records. It is omitted for first versions, because PostgreSQL would look up each one again.
const ON_CONFLICT_UPDATE: &str = "ON CONFLICT (object_id) DO UPDATE SET sequence = excluded.sequence, said = excluded.said, \
     event_id = excluded.event_id, pack = excluded.pack, slot = excluded.slot, county = excluded.county, turn = excluded.turn, \
     source_time = excluded.source_time, position = excluded.position, file_rank = excluded.file_rank, cause = excluded.cause, \
     replaces_until = excluded.replaces_until, \
     state = CASE WHEN excluded.state = '' AND excluded.said NOT LIKE 'delete:%' THEN fence.state ELSE excluded.state END \
     WHERE excluded.sequence >= fence.sequence";

/// A version that becomes the latest of its record.
pub struct NewVersion<'a> {
    pub object: &'a str,
    pub event: &'a Event,
    pub version: Version,
    /// The state of the record's case.
    pub state: Option<&'a str>,
    pub location: PackLocation,
    /// The ordinal among the dead letters of its key, or 0.
    pub ordinal: i64,
    /// Whether the record already has a version. If this is wrongly false, the transaction fails with a conflict.
    pub is_update: bool,
}

/// The new latest versions of a batch. Add at most one for each record, in the order of the record ids.
#[derive(Default)]
pub struct NewVersions {
    first: Rows,
    later: Rows,
}

impl NewVersions {
    pub fn push(&mut self, version: &NewVersion<'_>) {
        let NewVersion { object, event, version, state, location, ordinal, is_update } = version;
        let rows = if *is_update { &mut self.later } else { &mut self.first };
        rows.push((
            object,
            event.sequence,
            event.content_key(),
            &event.id,
            state,
            ((location.pack, location.slot, event.area(), ordinal), version_cells(version, event.sequence)),
        ));
    }

    /// Writes these versions to the deduplication table as the latest of their records. An update is ignored if the stored
    /// version has a higher version number (`sequence`).
    pub async fn store(self, tx: &mut Tx) -> Result<(), Error> {
        for (rows, or_else) in
            [(self.first, ""), (self.later, ON_CONFLICT_UPDATE)].into_iter().filter(|(rows, _)| !rows.is_empty())
        {
            tx.put(format!("{ADD} {or_else}"), [rows.into()]).await?;
        }
        Ok(())
    }
}

/// A duplicate of a record's latest version that takes its position in the order of versions.
pub struct LaterDuplicate<'a> {
    pub object: &'a str,
    pub event: &'a Event,
    pub version: Version,
    /// The ordinal among the dead letters of its key, or 0.
    pub ordinal: i64,
}

/// Replaces the version and the event id of each record with those of its later duplicate. Skips a record whose stored content
/// has changed or whose `sequence` is already higher.
pub async fn advance_to_duplicates(tx: &mut Tx, duplicates: &[LaterDuplicate<'_>]) -> Result<(), Error> {
    let sql = "UPDATE fence SET sequence = CAST(value ->> 1 AS BIGINT), event_id = value ->> 3, turn = CAST(value ->> 4 AS BIGINT), \
               source_time = CAST(value ->> 5 AS BIGINT), position = CAST(value ->> 6 AS BIGINT), \
               file_rank = CAST(value ->> 7 AS BIGINT), cause = CAST(value ->> 8 AS BIGINT), \
               replaces_until = CAST(value ->> 9 AS BIGINT) FROM {rows} \
               WHERE fence.object_id = value ->> 0 AND fence.said = value ->> 2 AND fence.sequence <= CAST(value ->> 1 AS BIGINT)";
    let rows: Rows = duplicates
        .iter()
        .map(|LaterDuplicate { object, event, version, ordinal }| {
            (object, event.sequence, event.content_key(), &event.id, ordinal, version_cells(version, event.sequence))
        })
        .collect();
    if rows.is_empty() { Ok(()) } else { tx.put(sql, [rows.into()]).await }
}

/// Takes a version number for each record id, and returns the ids of the records whose latest stored version has a higher
/// number.
pub async fn with_higher_sequence(tx: &mut Tx, sequences: &BTreeMap<&str, i64>) -> Result<BTreeSet<String>, Error> {
    let sql =
        "SELECT object_id FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0 AND sequence > CAST(value ->> 1 AS BIGINT)";
    Ok(tx.read(sql, &[Arg::rows(sequences)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the event id of a record's latest version, which may be a duplicate of the same content, or `None` if the record is
/// unknown.
pub async fn latest_event_id(store: &Store, object_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT event_id FROM fence WHERE object_id = $1";
    Ok(store.read(sql, &[object_id.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns whichever of two candidate ids a record is stored under, or `None` if the record is unknown. `hashed` is its id in
/// the plain hash format, and `placed` its id in the prefixed format.
pub async fn known_object(store: &Store, hashed: &str, placed: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT object_id FROM fence WHERE object_id IN ($1, $2)";
    Ok(store.read(sql, &[hashed.into(), placed.into()]).await?.first().map(|row| row.text(0)))
}

/// The latest or an earlier version of a record.
pub struct ObjectVersion {
    pub event_id: String,
    pub sequence: i64,
    /// The operation and content hash. Empty for an earlier version.
    pub content_key: String,
    pub is_latest: bool,
}

/// Returns the event id and version number of a record's latest version and of all earlier versions in its history.
pub async fn versions_of(store: &Store, object_id: &str) -> Result<Vec<ObjectVersion>, Error> {
    let sql = "SELECT event_id, sequence, said, CAST(1 AS BIGINT) FROM fence WHERE object_id = $1 \
               UNION ALL SELECT event_id, sequence, '', CAST(0 AS BIGINT) FROM object_past WHERE object_id = $1";
    let rows = store.read(sql, &[object_id.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| ObjectVersion {
            event_id: row.text(0),
            sequence: row.int(1),
            content_key: row.text(2),
            is_latest: row.int(3) == 1,
        })
        .collect())
}

/// Copies the event id and version number of these records' latest versions to the version history.
pub async fn copy_current_to_history(tx: &mut Tx, objects: &BTreeSet<&str>) -> Result<(), Error> {
    let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT fence.object_id, fence.event_id, fence.sequence \
               FROM {rows} JOIN fence ON fence.object_id = value ->> 0 WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(objects)]).await
}

/// Adds versions to the records' version history, skipping known ones. The map gives the version number of each `(record id,
/// event id)`.
pub async fn add_to_history(tx: &mut Tx, versions: &BTreeMap<(&str, &str), i64>) -> Result<(), Error> {
    let sql = "INSERT INTO object_past (object_id, event_id, sequence) SELECT value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [Arg::rows(versions)]).await
}

/// Takes `(record id, version number)` pairs, and returns for each record the highest lower version number in its history.
/// Records without one are omitted.
pub async fn previous_sequences(store: &Store, sequences: &[(&String, i64)]) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT object_id, MAX(sequence) FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 0 \
                       AND sequence < CAST(value ->> 1 AS BIGINT) GROUP BY object_id";
    Ok(store.read(sql, &[Arg::rows(sequences)]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Takes `(record id, event id)` pairs, and returns the event ids that are in the version history of their record.
pub async fn events_in_history(store: &Store, versions: &[(&String, &EventId)]) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT event_id FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 0 AND event_id = value ->> 1";
    Ok(store.read(sql, &[Arg::rows(versions)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Maps the event id of every current and earlier version of these records to its record id.
pub async fn objects_by_event(store: &Store, objects: &[String]) -> Result<BTreeMap<String, String>, Error> {
    if objects.is_empty() {
        return Ok(BTreeMap::new());
    }
    let sql = "SELECT event_id, object_id FROM {rows} CROSS JOIN fence WHERE object_id = value ->> 0 \
     UNION ALL SELECT event_id, object_id FROM {rows} CROSS JOIN object_past WHERE object_id = value ->> 0";
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| (row.text(0), row.text(1))).collect())
}

/// Returns, sorted, those of the record ids `objects` whose latest version was stored in full rather than only as a hash.
///
/// # Errors
/// The database failed.
pub async fn kept(store: &Store, objects: &BTreeSet<String>) -> Result<Vec<String>, Error> {
    let sql = "SELECT object_id FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows})";
    let mut kept: Vec<String> = store.read(sql, &[object_rows(objects)]).await?.iter().map(|row| row.text(0)).collect();
    kept.sort_unstable();
    Ok(kept)
}

/// Counts the records known only by their content hash, because they arrived before the hub stored versions in full.
///
/// # Errors
/// The database failed.
pub async fn count_hash_only(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT MAX(object_id), COUNT(CASE WHEN pack = 0 AND slot = 0 AND said NOT LIKE 'delete:%' THEN 1 END) \
               FROM (SELECT object_id, pack, slot, said FROM fence WHERE object_id > $1 ORDER BY object_id LIMIT $2) AS slice";
    Slices::new(store, sql, &[]).sum().await
}

/// Returns the pack (block of stored records) and slot of the latest version of each record id, in storage order. Records that
/// are not stored in full are omitted.
pub(crate) async fn locations(store: &Store, objects: &[String]) -> Result<Vec<PackLocation>, Error> {
    let sql = "SELECT pack, slot FROM fence WHERE pack > 0 AND object_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY pack, slot";
    Ok(store.read(sql, &[object_rows(objects)]).await?.iter().map(pack_location).collect())
}

/// Takes the `(slot, event)` pairs of one pack (block of stored records), and returns the slots that still hold the latest
/// version of their record.
pub(crate) async fn current_slots(store: &Store, pack: i64, records: &[(i64, Event)]) -> Result<BTreeSet<i64>, Error> {
    let candidates: Value = records.iter().map(|(slot, event)| json!([event.object_id(), slot])).collect();
    let sql =
        "SELECT slot FROM {rows} JOIN fence ON object_id = value ->> 0 AND slot = CAST(value ->> 1 AS BIGINT) WHERE pack = $2";
    Ok(store.read(sql, &[(&candidates).into(), pack.into()]).await?.iter().map(|row| row.int(0)).collect())
}

/// Returns up to `limit` record ids after `after`, in order, each with the number of the pack (compressed block) that holds its
/// latest version, or 0 if none does.
pub(crate) async fn packs_of_objects_after(store: &Store, after: &str, limit: i64) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT object_id, pack FROM fence WHERE object_id > $1 ORDER BY object_id LIMIT $2";
    Ok(store.read(sql, &[after.into(), limit.into()]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Matches the `fence` rows that point to the locations in `{rows}`.
const AT_LOCATION: &str = "object_id = value ->> 0 AND pack = CAST(value ->> 1 AS BIGINT) AND slot = CAST(value ->> 2 AS BIGINT)";

/// Takes `(record id, storage location)` pairs, and returns the locations that still hold the latest version of their record.
pub(crate) async fn current_locations(tx: &mut Tx, records: &[&(String, PackLocation)]) -> Result<BTreeSet<PackLocation>, Error> {
    let candidates: Value = records.iter().map(|(object, location)| json!([object, location.pack, location.slot])).collect();
    let sql = format!("SELECT pack, slot FROM {{rows}} JOIN fence ON {AT_LOCATION}");
    Ok(tx.read(&sql, &[(&candidates).into()]).await?.iter().map(pack_location).collect())
}

/// A latest version that compaction copied to another pack.
pub(crate) struct Relocation<'a> {
    pub object: &'a str,
    pub old: PackLocation,
    pub new: PackLocation,
}

fn relocation_rows(moved: &[Relocation<'_>]) -> Arg {
    (&moved
        .iter()
        .map(|Relocation { object, old, new }| json!([object, old.pack, old.slot, new.pack, new.slot]))
        .collect::<Value>())
        .into()
}

/// Points records to the new storage location to which compaction copied their latest version, unless they no longer have the
/// old location. Returns the number of records updated.
pub(crate) async fn relocate(tx: &mut Tx, moved: &[Relocation<'_>]) -> Result<u64, Error> {
    let sql = format!(
        "UPDATE fence SET pack = CAST(value ->> 3 AS BIGINT), slot = CAST(value ->> 4 AS BIGINT) FROM {{rows}} WHERE {AT_LOCATION}"
    );
    tx.execute(&sql, &[relocation_rows(moved)]).await
}

/// Counts as superseded the copies that compaction wrote to a new pack (block of stored records) but that are not their
/// record's latest version. A later compaction then removes them.
pub(crate) async fn count_unused_copies(tx: &mut Tx, moved: &[Relocation<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO latest_past (pack, records) SELECT CAST(value ->> 3 AS BIGINT), COUNT(*) FROM {rows} WHERE NOT EXISTS \
               (SELECT 1 FROM fence WHERE object_id = value ->> 0 AND pack = CAST(value ->> 3 AS BIGINT)) GROUP BY 1";
    tx.execute(sql, &[relocation_rows(moved)]).await.map(drop)
}

/// A pack as it is stored.
pub(crate) struct StoredPack {
    pub number: i64,
    /// The compressed and encrypted records.
    pub body: String,
}

fn stored_packs(rows: Vec<Row>) -> Vec<StoredPack> {
    rows.into_iter().map(|row| StoredPack { number: row.int(0), body: row.text(1) }).collect()
}

/// Inserts a pack (a compressed, encrypted block of record versions) that contains `records` records.
pub(crate) async fn insert_pack(tx: &mut Tx, pack: StoredPack, records: i64) -> Result<(), Error> {
    tx.put("INSERT INTO latest (pack, records, body) VALUES ($1, $2, $3)", [pack.number.into(), records.into(), pack.body.into()])
        .await
}

/// Inserts a pack (block of stored records) that cannot be decrypted, with a record count of 0, which marks it as damaged.
pub(crate) async fn insert_damaged_pack(tx: &mut Tx, pack: StoredPack) -> Result<(), Error> {
    tx.put("INSERT INTO latest (pack, records, body) VALUES ($1, 0, $2)", [pack.number.into(), pack.body.into()]).await
}

/// Loads the packs (compressed, encrypted blocks of records) with these numbers, in ascending order. Missing packs are omitted.
pub(crate) async fn packs(store: &Store, numbers: &[i64]) -> Result<Vec<StoredPack>, Error> {
    let sql = "SELECT pack, body FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) ORDER BY pack";
    Ok(stored_packs(store.read(sql, &[pack_rows(numbers)]).await?))
}

/// Loads the lowest-numbered pack (block of stored records) in `(after, last]`, or `None` if there is none.
pub(crate) async fn next_pack(store: &Store, after: i64, last: i64) -> Result<Option<StoredPack>, Error> {
    let sql = "SELECT pack, body FROM latest WHERE pack > $1 AND pack <= $2 ORDER BY pack LIMIT 1";
    Ok(stored_packs(store.read(sql, &[after.into(), last.into()]).await?).pop())
}

/// Returns the number of the newest pack (block of stored records), or 0 if there is none.
///
/// # Errors
/// The database failed.
pub async fn last_pack(store: &Store) -> Result<i64, Error> {
    Ok(store.read("SELECT COALESCE(MAX(pack), 0) FROM latest", &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the numbers of the oldest `limit` packs (blocks of stored records) that have fewer than `records` records and are
/// not damaged.
pub(crate) async fn small_packs(tx: &mut Tx, records: i64, limit: i64) -> Result<Vec<i64>, Error> {
    let sql = "SELECT pack FROM latest WHERE records > 0 AND records < $1 ORDER BY pack LIMIT $2";
    Ok(pack_numbers(&tx.read(sql, &[records.into(), limit.into()]).await?))
}

/// Deletes the packs (blocks of stored records) with these numbers, and returns their encrypted content.
pub(crate) async fn take_packs(tx: &mut Tx, numbers: &BTreeSet<i64>) -> Result<Vec<StoredPack>, Error> {
    let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) RETURNING pack, body";
    Ok(stored_packs(tx.read(sql, &[pack_rows(numbers)]).await?))
}

/// Marks a pack (block of stored records) as damaged by setting its record count to 0. Its encrypted content is kept.
///
/// # Errors
/// The database failed.
pub async fn mark_damaged(store: &Store, pack: i64) -> Result<(), Error> {
    store.write("UPDATE latest SET records = 0 WHERE pack = $1", &[pack.into()]).await.map(drop)
}

/// Returns the numbers of the packs (blocks of stored records) that are marked as damaged.
pub(crate) async fn damaged_packs(store: &Store) -> Result<BTreeSet<i64>, Error> {
    Ok(store.read("SELECT pack FROM latest WHERE records = 0", &[]).await?.iter().map(|row| row.int(0)).collect())
}

/// Deletes the packs (blocks of stored records) with these numbers, unless an open backfill has begun to read packs.
pub(crate) async fn delete_packs_unless_backfilling(tx: &mut Tx, numbers: &BTreeSet<i64>) -> Result<(), Error> {
    let sql = "DELETE FROM latest WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows}) \
                       AND NOT EXISTS (SELECT 1 FROM backfill WHERE state = 'open' AND last > 0)";
    tx.execute(sql, &[pack_rows(numbers)]).await.map(drop)
}

/// Adds the current versions of these records to the superseded count of the packs (compressed blocks) that hold them, so that
/// compaction can find those packs. Call it before storing the new versions.
///
/// # Errors
/// The database failed.
pub async fn mark_superseded(tx: &mut Tx, objects: &BTreeSet<&str>) -> Result<(), Error> {
    let sql = "INSERT INTO latest_past (pack, records) SELECT fence.pack, COUNT(*) FROM {rows} JOIN fence ON fence.object_id = value ->> 0 \
               WHERE fence.pack > 0 GROUP BY fence.pack";
    tx.put(sql, [Arg::rows(objects)]).await
}

/// Returns the numbers of the packs (blocks of stored records) in which at least half of the versions are superseded, or any
/// are and the pack number is below `old`, newest first.
pub(crate) async fn packs_to_compact(store: &Store, old: i64) -> Result<Vec<i64>, Error> {
    // A deleted pack may still have a `latest_past` row, which is cleaned up in the same way.
    let sql = "SELECT p.pack FROM (SELECT pack, SUM(records) AS gone FROM latest_past GROUP BY pack) p \
                   LEFT JOIN latest l ON l.pack = p.pack WHERE p.gone * 2 >= COALESCE(l.records, 0) OR p.pack < $1 ORDER BY p.pack DESC";
    Ok(pack_numbers(&store.read(sql, &[old.into()]).await?))
}

/// Sums the counts of superseded versions in `latest_past` into one row per pack (block of stored records), which keeps that
/// table small.
pub(crate) async fn merge_superseded_counts(store: &Store) -> Result<(), Error> {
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

/// Returns those of the record ids `objects` that are payments still awaiting the bank's response: their state is `SENT` and
/// they have no earlier version.
pub async fn payments_awaiting_answer(store: &Store, objects: &[&str]) -> Result<Vec<String>, Error> {
    let sql = "SELECT f.object_id FROM {rows} CROSS JOIN fence f WHERE f.object_id = value ->> 0 AND f.state LIKE 'SENT %' \
           AND NOT EXISTS (SELECT 1 FROM object_past p WHERE p.object_id = f.object_id AND p.sequence < f.sequence)";
    Ok(store.read(sql, &[Arg::rows(objects)]).await?.iter().map(|row| row.text(0)).collect())
}

/// Marks the deletions that full loads made before versions had a cause. `loads` pairs the sequence of each load's deletions
/// with its ingest position.
pub async fn mark_load_deletions(store: &Store, loads: &[(i64, i64)]) -> Result<(), Error> {
    let slice =
        "SELECT MAX(object_id) FROM (SELECT object_id FROM fence WHERE object_id > $1 ORDER BY object_id LIMIT $2) AS slice";
    let sql = "UPDATE fence SET cause = $2, position = CAST(value ->> 1 AS BIGINT) FROM {rows} \
               WHERE object_id > $3 AND object_id <= $4 AND said LIKE 'delete:%' AND fence.position = 0 \
               AND sequence = CAST(value ->> 0 AS BIGINT)";
    let (mut slices, mut after) = (Slices::new(store, slice, &[]), String::new());
    while let Some(last) = slices.read().await?.map(|row| row.text(0)) {
        store.write(sql, &[Arg::rows(loads), (Cause::Absent as i64).into(), after.into(), last.as_str().into()]).await?;
        after = last;
    }
    Ok(())
}

/// Deletes the counts of superseded versions for the packs (blocks of stored records) with these numbers.
pub(crate) async fn delete_superseded_counts(tx: &mut Tx, numbers: &BTreeSet<i64>) -> Result<(), Error> {
    let sql = "DELETE FROM latest_past WHERE pack IN (SELECT CAST(value ->> 0 AS BIGINT) FROM {rows})";
    tx.execute(sql, &[pack_rows(numbers)]).await.map(drop)
}

/// Takes a lock, held until the transaction ends, that keeps compaction of the stored record versions from running while a
/// backfill starts its scan of them.
///
/// # Errors
/// The database failed.
pub async fn lock_packs(tx: &mut Tx) -> Result<(), Error> {
    tx.execute("UPDATE backfill SET at = at + 1 WHERE id = ''", &[]).await.map(drop)
}

/// Returns whether any backfill (a resend of stored records to a partner) is unfinished.
pub(crate) async fn has_open_backfill(tx: &mut Tx) -> Result<bool, Error> {
    Ok(!tx.read("SELECT id FROM backfill WHERE state = 'open' LIMIT 1", &[]).await?.is_empty())
}

/// The latest version of a record.
pub struct LastVersion {
    pub is_delete: bool,
    pub event_id: String,
}

/// Returns the event id of a record's latest version and whether it is a deletion, or `None` if the record is unknown.
///
/// # Errors
/// The database failed.
pub async fn last_version(store: &Store, object_id: &str) -> Result<Option<LastVersion>, Error> {
    let rows = store.read("SELECT said, event_id FROM fence WHERE object_id = $1", &[object_id.into()]).await?;
    Ok(rows.first().map(|row| LastVersion { is_delete: row.str(0).starts_with("delete:"), event_id: row.text(1) }))
}

/// A record and the event of its latest version.
pub struct ObjectEvent {
    pub object_id: String,
    pub event_id: String,
}

/// Returns the event id of the latest version of each of these record ids. Unknown records are omitted.
///
/// # Errors
/// The database failed.
pub async fn latest_events_of_objects(store: &Store, object_ids: &[&str]) -> Result<Vec<ObjectEvent>, Error> {
    let ids: serde_json::Value = object_ids.iter().map(|id| serde_json::json!([id])).collect();
    let sql = "SELECT object_id, event_id FROM fence WHERE object_id IN (SELECT value ->> 0 FROM {rows})";
    let rows = store.read(sql, &[(&ids).into()]).await?;
    Ok(rows.iter().map(|row| ObjectEvent { object_id: row.text(0), event_id: row.text(1) }).collect())
}

/// Returns whether `event_id` is the latest version of the record `object_id`.
///
/// # Errors
/// The database failed.
pub async fn is_latest_event_of_object(store: &Store, object_id: &str, event_id: &str) -> Result<bool, Error> {
    let sql = "SELECT event_id FROM fence WHERE object_id = $1 AND event_id = $2";
    Ok(!store.read(sql, &[object_id.into(), event_id.into()]).await?.is_empty())
}
