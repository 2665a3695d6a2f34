//! Full loads (`full_load`), their keys (`load_key`), their damaged keys (`load_unmatched`) and the outbox of their deletions
//! (`load_gone`).
//!
//! A deletion scan has the sequence `i64::MAX`, and a load without a time has `i64::MIN`. The column `behind` is 0 except for a
//! late file, where it holds the sequence of the later file.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Value, json};

use db::{Arg, Error, Row, Rows, Slices, Store, Tx};
use model::{clock, event::Occurrence};

/// A sequence that nothing is older than. `i64::MIN` itself means a load without a time.
const NEVER: i64 = i64::MIN + 1;

/// Selects the other loads of the same time or day that have no record older than this load. Deletion scans, which all have the
/// maximum sequence, are excluded. The arguments are the system and the load's keys, id and sequence.
const OTHER_PARTS: &str = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND id <> $3 AND oldest >= $4 \
     AND sequence < 9223372036854775807 \
     AND (sequence = $4 OR day <> '' AND day IN (SELECT day FROM full_load WHERE system = $1 AND id = $3))";

/// The condition for a released load that has not deleted anything yet.
const RELEASED_LOAD: &str = "system = $1 AND object = $2 AND id = $3 AND state = 'deleting' AND deleted = 0";

/// The states to which callers move a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadState {
    /// Rows are still to come.
    Reading,
    /// Read to its end, but not yet compared with the known keys.
    Ended,
    /// Its deletions wait for an operator.
    Held,
    /// Its deletions are approved.
    Deleting,
    Done,
    /// An operator has rejected its deletions.
    Dropped,
}

impl LoadState {
    /// Returns the name of this state as stored in the database.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Reading => "reading",
            Self::Ended => "ended",
            Self::Held => "held",
            Self::Deleting => "deleting",
            Self::Done => "done",
            Self::Dropped => "dropped",
        }
    }
}

/// Identifies a set of known record keys, which several tables or file patterns of a source system may share.
#[derive(Debug, Clone, Copy)]
pub struct KeySet<'a> {
    pub system: &'a str,
    pub name: &'a str,
}

/// The primary key of a load.
#[derive(Debug, Clone, Copy)]
pub struct LoadId<'a> {
    pub system: &'a str,
    pub object: &'a str,
    pub id: &'a str,
}

impl LoadId<'_> {
    /// Returns SQL parameters: the load's system, source object and id, followed by `rest`.
    fn args_with<const N: usize>(self, rest: [Arg; N]) -> Vec<Arg> {
        [self.system, self.object, self.id].into_iter().map(Arg::from).chain(rest).collect()
    }
}

/// A load that is compared with the known keys.
#[derive(Debug, Clone, Copy)]
pub struct ComparedLoad<'a> {
    pub keys: KeySet<'a>,
    pub id: &'a str,
    /// Only older keys can vanish.
    pub sequence: i64,
    /// For a late file, only keys that it introduced, and that no full file has contained since, can vanish.
    pub is_late: bool,
}

impl ComparedLoad<'_> {
    /// Returns SQL parameters: the load's system, key set name, id and sequence, followed by `rest`.
    fn args_with<const N: usize>(self, rest: [Arg; N]) -> Vec<Arg> {
        let first: [Arg; 4] = [self.keys.system.into(), self.keys.name.into(), self.id.into(), self.sequence.into()];
        first.into_iter().chain(rest).collect()
    }

    /// Returns the SQL parameter that restricts which record keys this load may delete. A late file (one that arrived after a
    /// full file of a later day) may delete only the keys that it introduced, and gives its own load id. Other loads give an
    /// empty string, meaning no restriction.
    fn introduced_by(self) -> Arg {
        Arg::from(if self.is_late { self.id } else { "" })
    }
}

// Listing and operator decisions.

/// One full load.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    pub system: String,
    pub object: String,
    /// The file's digest, or the reread's id. Other objects, even of other systems, may have the same id.
    pub id: String,
    /// The file name. `held::list` redacts personal numbers in it.
    pub file: String,
    pub state: String,
    /// The number of keys before the load, and how many of them it lacked.
    pub known: i64,
    pub vanished: i64,
    /// Deletions made so far.
    pub deleted: i64,
    /// Unreadable rows, and rejected rows without a key.
    pub unread: i64,
    /// The configured `max_drop`, in millionths.
    pub max_drop: i64,
    pub at: i64,
    pub note: String,
}

/// Lists up to `limit` full loads, newest first, optionally only those in `state`.
pub(crate) async fn list(store: &Store, state: Option<&str>, limit: i64) -> Result<Vec<Summary>, Error> {
    let sql = "SELECT system, object, id, file, state, known, vanished, deleted, unread, max_drop, at, note FROM full_load \
               WHERE state = COALESCE($1, state) ORDER BY at DESC, id LIMIT $2";
    let rows = store.read(sql, &[state.map(str::to_owned).into(), limit.into()]).await?;
    Ok(rows.iter().map(summary).collect())
}

fn summary(row: &Row) -> Summary {
    Summary {
        system: row.text(0),
        object: row.text(1),
        id: row.text(2),
        file: row.text(3),
        state: row.text(4),
        known: row.int(5),
        vanished: row.int(6),
        deleted: row.int(7),
        unread: row.int(8),
        max_drop: row.int(9),
        at: row.int(10),
        note: row.text(11),
    }
}

/// Counts a source system's full loads whose deletions wait for an operator's approval.
pub async fn count_held(store: &Store, system: &str) -> Result<u64, Error> {
    let sql = "SELECT CAST(COUNT(*) AS BIGINT) FROM full_load WHERE system = $1 AND state = 'held'";
    let rows = store.read(sql, &[system.into()]).await?;
    Ok(rows.first().and_then(|row| u64::try_from(row.int(0)).ok()).unwrap_or_default())
}

/// Stores an operator's decision on a full load whose deletions await approval, by setting its `state` and `note`. Returns the
/// number of stored record keys that are missing from the load, or `None` if the load was not awaiting approval.
pub(crate) async fn resolve_held(tx: &mut Tx, load: LoadId<'_>, state: LoadState, note: &str) -> Result<Option<i64>, Error> {
    let sql = "UPDATE full_load SET state = $4, note = $5, at = $6 WHERE system = $1 AND object = $2 AND id = $3 AND state = 'held' \
               RETURNING vanished";
    let args = load.args_with([state.as_str().into(), note.into(), clock::millis().into()]);
    Ok(tx.read(sql, &args).await?.first().map(|row| row.int(0)))
}

// Reading a load.

/// Returns the stored sequence (record version number) of each record key in `ids`, except for keys that the load `load_id`
/// introduced.
pub(crate) async fn key_sequences(
    store: &Store,
    keys: KeySet<'_>,
    ids: &[String],
    load_id: &str,
) -> Result<BTreeMap<String, i64>, Error> {
    let sql = "SELECT k.id, k.sequence FROM {rows} CROSS JOIN load_key k \
               WHERE k.system = $2 AND k.keys = $3 AND k.id = value ->> 0 AND k.first_load <> $4";
    let found = store.read(sql, &[Arg::rows(ids), keys.system.into(), keys.name.into(), load_id.into()]).await?;
    Ok(found.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// A key that exists at its source.
pub(crate) struct PresentKey<'a> {
    pub id: &'a str,
    pub row_id: &'a str,
    pub sequence: i64,
    /// The encrypted content of its future deletion.
    pub tombstone: String,
}

/// Inserts or updates record keys, and marks them as present in the full load `load_id`. An empty `load_id` keeps the existing
/// mark. A key's stored sequence (version number) and tombstone (prepared deletion event) are not replaced by older ones. New
/// keys are recorded as introduced by the load `first_load`.
pub(crate) async fn upsert_keys(
    tx: &mut Tx,
    keys: KeySet<'_>,
    present: &[PresentKey<'_>],
    load_id: &str,
    first_load: &str,
) -> Result<(), Error> {
    let sql = "INSERT INTO load_key (system, keys, id, row_id, load_id, first_load, sequence, sealed) \
             SELECT $2, $3, value ->> 0, value ->> 1, $4, $5, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
             ON CONFLICT (system, keys, id) DO UPDATE SET \
             load_id = CASE WHEN excluded.load_id = '' THEN load_key.load_id ELSE excluded.load_id END, row_id = excluded.row_id, \
             sealed = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sealed ELSE load_key.sealed END, \
             sequence = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sequence ELSE load_key.sequence END";
    let rows = Arg::rows(present.iter().map(|key| (key.id, key.row_id, key.sequence, &key.tombstone)));
    tx.execute(sql, &[rows, keys.system.into(), keys.name.into(), load_id.into(), first_load.into()]).await.map(drop)
}

/// Removes the record keys that the source has deleted. `deleted` pairs each key id with the sequence (version number) of its
/// deletion. A key with a newer stored version stays.
pub(crate) async fn delete_keys(tx: &mut Tx, keys: KeySet<'_>, deleted: &[(&str, i64)]) -> Result<(), Error> {
    let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND id IN (SELECT k.id FROM {rows} CROSS JOIN load_key k \
             WHERE k.system = $2 AND k.keys = $3 AND k.id = value ->> 0 AND CAST(value ->> 1 AS BIGINT) >= k.sequence)";
    tx.execute(sql, &[Arg::rows(deleted), keys.system.into(), keys.name.into()]).await.map(drop)
}

/// Marks the stored record keys with these row ids as contained in the full load `load_id`, so that it does not delete their
/// records.
pub(crate) async fn mark_rows(tx: &mut Tx, keys: KeySet<'_>, row_ids: &[String], load_id: &str) -> Result<(), Error> {
    let sql = "UPDATE load_key SET load_id = $4 WHERE system = $2 AND keys = $3 AND row_id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(row_ids), keys.system.into(), keys.name.into(), load_id.into()]).await.map(drop)
}

/// Returns the id of the key set's latest full load that has been read but has not finished its deletions. Files that arrived
/// after a full file of a later day do not count.
pub(crate) async fn latest_pending(tx: &mut Tx, keys: KeySet<'_>) -> Result<Option<String>, Error> {
    let sql = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND state IN ('ended', 'held', 'deleting') AND behind = 0 \
                       ORDER BY at DESC LIMIT 1";
    Ok(tx.read(sql, &[keys.system.into(), keys.name.into()]).await?.first().map(|row| row.text(0)))
}

/// Returns the id of the key set's most recently updated load that may still delete records, or `None`. Only two kinds are
/// considered: unfinished deletion scans (reads of all the source's keys), and the full load `load_id` if it is read but has
/// not finished deleting.
pub(crate) async fn pending_scan_or(tx: &mut Tx, keys: KeySet<'_>, load_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 \
             AND (state = 'reading' AND sequence = $3 OR state IN ('ended', 'held', 'deleting') AND behind = 0 AND (sequence = $3 OR id = $4)) \
             ORDER BY at DESC LIMIT 1";
    let rows = tx.read(sql, &[keys.system.into(), keys.name.into(), i64::MAX.into(), load_id.into()]).await?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// What one batch adds to its load.
pub(crate) struct LoadProgress<'a> {
    pub load: LoadId<'a>,
    pub keys: &'a str,
    pub file: &'a str,
    /// The day in the file name, or empty.
    pub day: &'a str,
    pub state: LoadState,
    /// The sequence and the time of the newest record.
    pub sequence: i64,
    pub occurred_at: String,
    /// The sequence of the oldest record.
    pub oldest: i64,
    pub unread: i64,
    /// Rejected rows that have a key.
    pub rejected: i64,
    pub max_drop: i64,
}

/// Creates a full load, or adds one batch's counts and times to it. Does nothing once the load has left the `reading` state.
pub(crate) async fn save_progress(tx: &mut Tx, progress: LoadProgress<'_>) -> Result<(), Error> {
    let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, deleted, at, note, day, refused, oldest) \
             VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, 0, 0, $11, '', $12, $13, $14) \
             ON CONFLICT (system, object, id) DO UPDATE SET state = excluded.state, unread = full_load.unread + excluded.unread, at = excluded.at, \
             refused = full_load.refused + excluded.refused, \
             oldest = CASE WHEN excluded.oldest < full_load.oldest THEN excluded.oldest ELSE full_load.oldest END, \
             occurred_at = CASE WHEN excluded.sequence > full_load.sequence THEN excluded.occurred_at ELSE full_load.occurred_at END, \
             sequence = CASE WHEN excluded.sequence > full_load.sequence THEN excluded.sequence ELSE full_load.sequence END \
             WHERE full_load.state = 'reading'";
    let args = progress.load.args_with([
        progress.keys.into(),
        progress.file.into(),
        progress.state.as_str().into(),
        progress.sequence.into(),
        progress.occurred_at.into(),
        progress.unread.into(),
        progress.max_drop.into(),
        clock::millis().into(),
        progress.day.into(),
        progress.rejected.into(),
        progress.oldest.into(),
    ]);
    tx.execute(sql, &args).await.map(drop)
}

/// Marks as superseded the key set's full loads that are read but have not finished their deletions, except `load_id`. They
/// then delete nothing more. A late file (one that arrived after a full file of a later day) is spared until it has been
/// compared with the stored keys.
pub(crate) async fn supersede_pending(tx: &mut Tx, keys: KeySet<'_>, load_id: &str) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = 'superseded' \
                     WHERE system = $1 AND keys = $2 AND id <> $3 AND (state IN ('held', 'deleting') OR state = 'ended' AND behind = 0)";
    tx.execute(sql, &[keys.system.into(), keys.name.into(), load_id.into()]).await.map(drop)
}

/// Returns the subset of `row_ids` that belong to record keys stored in the key set.
pub(crate) async fn known_rows(tx: &mut Tx, keys: KeySet<'_>, row_ids: &[&str]) -> Result<BTreeSet<String>, Error> {
    let sql = "SELECT row_id FROM load_key WHERE system = $2 AND keys = $3 AND row_id IN (SELECT value ->> 0 FROM {rows})";
    Ok(tx.read(sql, &[Arg::rows(row_ids), keys.system.into(), keys.name.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// How often a damaged key occurs.
pub(crate) struct UnmatchedCount {
    /// In the current load.
    pub found: i64,
    /// In the last load that made its deletions.
    pub accepted: i64,
}

/// Counts the possibly damaged record keys of the full load `load_id`, by adding `counts` (occurrences by row id) to the stored
/// numbers. Returns two totals per key: its occurrences in this load (`found`), and in the last completed load that had it
/// (`accepted`).
pub(crate) async fn add_unmatched(
    tx: &mut Tx,
    keys: KeySet<'_>,
    counts: BTreeMap<&str, i64>,
    load_id: &str,
) -> Result<Vec<UnmatchedCount>, Error> {
    let sql = "INSERT INTO load_unmatched (system, keys, row_id, load_id, found, accepted) \
             SELECT $2, $3, value ->> 0, $4, CAST(value ->> 1 AS BIGINT), 0 FROM {rows} WHERE true \
             ON CONFLICT (system, keys, row_id) DO UPDATE SET load_id = excluded.load_id, \
             found = excluded.found + CASE WHEN load_unmatched.load_id = excluded.load_id THEN load_unmatched.found ELSE 0 END, \
             accepted = CASE WHEN load_unmatched.load_id IN (SELECT id FROM full_load WHERE system = $2 AND keys = $3 AND state = 'done') \
             THEN load_unmatched.found ELSE load_unmatched.accepted END \
             RETURNING found, accepted";
    let args = [Arg::rows(counts), keys.system.into(), keys.name.into(), load_id.into()];
    Ok(tx.read(sql, &args).await?.iter().map(|row| UnmatchedCount { found: row.int(0), accepted: row.int(1) }).collect())
}

/// A file that may have arrived after a full file of a later day.
pub(crate) struct DatedFile<'a> {
    pub load: LoadId<'a>,
    pub keys: &'a str,
    pub file: &'a str,
    /// The day or month in its name.
    pub day: &'a str,
    /// Only a load with a higher sequence counts as later.
    pub sequence: i64,
}

/// Registers `file` as a late load if a full load of a later day has already been compared with the stored keys: its deletions
/// await approval, are running or are done. Otherwise does nothing.
///
/// The late load copies that load's time and `max_drop` deletion limit, and counts that load's unreadable and rejected rows as
/// its own unreadable rows.
pub(crate) async fn begin_late_load(tx: &mut Tx, file: &DatedFile<'_>) -> Result<(), Error> {
    // A held load deletes these keys itself when it is released, and a load with rejected rows may have contained them.
    // `sequence` stays `NEVER`, so that no statement takes this load for a later file or for a part of one.
    let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, deleted, at, note, behind) \
             SELECT $1, $2, $3, b.keys, $5, 'reading', $6, b.occurred_at, b.unread + b.refused, b.max_drop, 0, 0, 0, $7, '', \
             CASE WHEN b.state = 'done' AND b.sequence <> 0 AND b.oldest = b.sequence THEN b.sequence ELSE $6 END FROM full_load b \
             WHERE b.system = $1 AND b.keys = $4 AND b.day > $8 AND b.sequence > $9 AND b.state IN ('held', 'deleting', 'done') \
             ORDER BY b.day DESC, b.at DESC LIMIT 1 ON CONFLICT (system, object, id) DO NOTHING";
    // Append 99, so that no day of a month sorts after that month.
    let day = format!("{}99", file.day);
    let args = file.load.args_with([
        file.keys.into(),
        file.file.into(),
        NEVER.into(),
        clock::millis().into(),
        day.into(),
        file.sequence.into(),
    ]);
    tx.execute(sql, &args).await.map(drop)
}

/// Returns whether a load exists and either arrived after a full file of a later day or was superseded by another load.
pub(crate) async fn is_late(tx: &mut Tx, load: LoadId<'_>) -> Result<bool, Error> {
    let sql = "SELECT id FROM full_load WHERE system = $1 AND object = $2 AND id = $3 AND (behind <> 0 OR state = 'superseded')";
    Ok(!tx.read(sql, &load.args_with([])).await?.is_empty())
}

/// Sets the `state` of a late load (a file that arrived after a full file of a later day) while it is being read. Also cancels
/// all its deletions, unless the later file's sequence (version number) is above `newest`, the sequence of this batch's newest
/// record.
pub(crate) async fn save_late_progress(tx: &mut Tx, load: LoadId<'_>, state: LoadState, newest: i64) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = $4, behind = CASE WHEN behind > $5 THEN behind ELSE $6 END \
                       WHERE system = $1 AND object = $2 AND id = $3 AND state = 'reading'";
    tx.execute(sql, &load.args_with([state.as_str().into(), newest.into(), NEVER.into()])).await.map(drop)
}

/// Another full load of the same key set.
pub(crate) struct OtherLoad {
    pub sequence: i64,
    /// The day in its file name, or empty.
    pub day: String,
    pub deleted: i64,
    pub file: String,
}

/// Returns the key set's full loads, except `load_id`, that have deleted records or whose file name is dated `day` or later. An
/// empty `day` selects only the loads that have deleted records.
pub(crate) async fn deleting_or_later(
    store: &Store,
    keys: KeySet<'_>,
    load_id: &str,
    day: &str,
) -> Result<Vec<OtherLoad>, Error> {
    let sql = "SELECT sequence, day, deleted, file FROM full_load \
               WHERE system = $1 AND keys = $2 AND id <> $3 AND (deleted > 0 OR $4 <> '' AND day >= $4)";
    let rows = store.read(sql, &[keys.system.into(), keys.name.into(), load_id.into(), day.into()]).await?;
    Ok(rows
        .iter()
        .map(|row| OtherLoad { sequence: row.int(0), day: row.text(1), deleted: row.int(2), file: row.text(3) })
        .collect())
}

/// Returns whether the key set has any record key that is not marked as contained in the full load `load_id`.
pub(crate) async fn has_key_outside(store: &Store, keys: KeySet<'_>, load_id: &str) -> Result<bool, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN load_id <> $3 THEN 1 END) \
                   FROM (SELECT id, load_id FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    any_slice_counts(store, sql, keys, load_id).await
}

/// Returns whether the key set has any record key that is marked as contained in the full load `load_id`.
pub async fn has_key_in(store: &Store, keys: KeySet<'_>, load_id: &str) -> Result<bool, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN load_id = $3 THEN 1 END) \
               FROM (SELECT id, load_id FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    any_slice_counts(store, sql, keys, load_id).await
}

async fn any_slice_counts(store: &Store, sql: &str, keys: KeySet<'_>, load_id: &str) -> Result<bool, Error> {
    let args: [Arg; 3] = [keys.system.into(), keys.name.into(), load_id.into()];
    let mut slices = Slices::new(store, sql, &args);
    while let Some(row) = slices.read().await? {
        if row.int(1) > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

// Deciding on a load.

/// A load that has been read to its end.
#[derive(Debug, Clone)]
pub struct EndedLoad {
    pub id: String,
    pub keys: String,
    pub file: String,
    /// [`LoadState::Ended`] or [`LoadState::Deleting`].
    pub state: LoadState,
    pub sequence: i64,
    pub occurred_at: String,
    /// The day in its file name, if any.
    pub day: String,
    pub unread: i64,
    pub max_drop: i64,
    /// Whether it has a record, or a rejected row with a key.
    pub has_rows: bool,
    /// Whether its file arrived after a full file of a later day. The time, limit and unread rows are then those of that later
    /// file.
    pub is_late: bool,
}

impl EndedLoad {
    /// Returns the parameters for comparing this load of `system` with the known keys.
    pub fn compared<'a>(&'a self, system: &'a str) -> ComparedLoad<'a> {
        ComparedLoad { keys: KeySet { system, name: &self.keys }, id: &self.id, sequence: self.sequence, is_late: self.is_late }
    }
}

/// Returns the full loads of a source object (table or file pattern) that were read to their end and await comparison with the
/// known keys, or have approved deletions to make. Oldest first.
pub async fn ended(store: &Store, system: &str, object: &str) -> Result<Vec<EndedLoad>, Error> {
    let sql = "SELECT id, keys, file, state, sequence, occurred_at, unread, max_drop, behind, day, refused, oldest \
               FROM full_load WHERE system = $1 AND object = $2 AND state IN ('ended', 'deleting') ORDER BY sequence, id";
    let rows = store.read(sql, &[system.into(), object.into()]).await?;
    let load = |row: &Row| EndedLoad {
        id: row.text(0),
        keys: row.text(1),
        file: row.text(2),
        state: if row.str(3) == LoadState::Ended.as_str() { LoadState::Ended } else { LoadState::Deleting },
        sequence: if row.int(8) == 0 { row.int(4) } else { row.int(8) },
        occurred_at: row.text(5),
        day: row.text(9),
        unread: row.int(6),
        max_drop: row.int(7),
        // In a load of format 1, `oldest` is 0.
        has_rows: row.int(10) > 0 || !matches!(row.int(11), 0 | i64::MAX),
        is_late: row.int(8) != 0,
    };
    Ok(rows.iter().map(load).collect())
}

/// The numbers of a load that decide whether it is held.
pub struct LoadLimits {
    pub unread: i64,
    pub max_drop: i64,
}

/// Returns the two numbers that decide whether a full load's deletions need approval: its count of unreadable or keyless rows,
/// and its `max_drop` deletion limit. Returns `None` if the load is not in the key set `keys`, is still being read or is
/// superseded.
pub async fn limits(store: &Store, load: LoadId<'_>, keys: &str) -> Result<Option<LoadLimits>, Error> {
    let sql = "SELECT unread, max_drop FROM full_load WHERE system = $1 AND object = $2 AND id = $3 AND keys = $4 \
               AND state NOT IN ('reading', 'superseded')";
    let rows = store.read(sql, &load.args_with([keys.into()])).await?;
    Ok(rows.first().map(|row| LoadLimits { unread: row.int(0), max_drop: row.int(1) }))
}

/// Returns the other parts of a multi-file export (full loads with the same time or day as `load`) that had unreadable or
/// keyless rows. Each pair is a load id and the number of such rows. If `load` arrived after a full file of a later day, all
/// rejected rows count.
pub async fn parts_with_unread_rows(store: &Store, load: ComparedLoad<'_>) -> Result<Vec<(String, i64)>, Error> {
    let sql = format!(
        "SELECT p.id, p.unread + p.refused * $5 FROM full_load p \
         WHERE p.system = $1 AND p.keys = $2 AND p.id IN ({OTHER_PARTS}) AND p.unread + p.refused * $5 > 0"
    );
    let rows = store.read(&sql, &load.args_with([i64::from(load.is_late).into()])).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// Returns the highest sequence (record version number) in the key set, or 0 if the set is empty.
pub async fn newest_sequence(store: &Store, keys: KeySet<'_>) -> Result<i64, Error> {
    let sql = "SELECT MAX(id), MAX(sequence) \
               FROM (SELECT id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let args: [Arg; 2] = [keys.system.into(), keys.name.into()];
    let (mut slices, mut newest) = (Slices::new(store, sql, &args), None);
    while let Some(row) = slices.read().await? {
        newest = newest.max(Some(row.int(1)));
    }
    Ok(newest.unwrap_or_default())
}

/// The keys whose sequence is beyond a limit.
pub struct KeysBeyond {
    pub count: i64,
    /// The encrypted tombstone of one of them.
    pub sample: String,
}

/// Counts the record keys whose sequence (version number) is above `horizon`, and samples one encrypted tombstone. Returns
/// `None` if there are none.
pub async fn keys_beyond(store: &Store, keys: KeySet<'_>, horizon: i64) -> Result<Option<KeysBeyond>, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN sequence > $3 THEN 1 END), MIN(CASE WHEN sequence > $3 THEN sealed END) \
               FROM (SELECT id, sequence, sealed FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    let args: [Arg; 3] = [keys.system.into(), keys.name.into(), horizon.into()];
    let (mut slices, mut count, mut sample) = (Slices::new(store, sql, &args), 0_i64, None);
    while let Some(row) = slices.read().await? {
        count += row.int(1);
        sample = sample.or_else(|| row.optional_text(2));
    }
    Ok(sample.map(|sample| KeysBeyond { count, sample }))
}

/// The result of comparing a load with the known keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyCounts {
    /// The keys known before the load.
    pub known: i64,
    /// The keys that are older than the load and in none of its parts.
    pub vanished: i64,
}

/// Counts the record keys that were stored before a full load, and how many of them are missing from it. The `i64` counts those
/// missing keys that only ever appeared in a late file (one that arrived after a full file of a later day).
pub async fn count_keys(store: &Store, load: ComparedLoad<'_>) -> Result<(KeyCounts, i64), Error> {
    let vanished = format!(
        "(first_load <> $3 OR first_load = $5) AND load_id <> $3 AND sequence < $4 AND load_id NOT IN ({OTHER_PARTS}) \
         AND ($5 = '' OR (first_load = $5 AND load_id = ''))"
    );
    let sql = format!(
        "SELECT MAX(id), COUNT(CASE WHEN first_load <> $3 OR first_load = $5 THEN 1 END), COUNT(CASE WHEN {vanished} THEN 1 END), \
         COUNT(CASE WHEN load_id = '' AND first_load <> '' AND {vanished} THEN 1 END) \
         FROM (SELECT id, first_load, load_id, sequence FROM load_key WHERE system = $1 AND keys = $2 AND id > $6 \
         ORDER BY id LIMIT $7) AS slice"
    );
    let args = load.args_with([load.introduced_by()]);
    let (mut slices, mut counts, mut from_late_files) = (Slices::new(store, &sql, &args), KeyCounts::default(), 0);
    while let Some(row) = slices.read().await? {
        counts.known += row.int(1);
        counts.vanished += row.int(2);
        from_late_files += row.int(3);
    }
    Ok((counts, from_late_files))
}

/// Stores the result of comparing a fully read load with the stored keys: its new `state`, the `counts`, and the sequence
/// (version number) and time in `ended`. A file that arrived after a full file of a later day keeps its old sequence. Does
/// nothing unless the load is in the `Ended` state.
pub async fn save_decision(
    tx: &mut Tx,
    load: LoadId<'_>,
    ended: &EndedLoad,
    state: LoadState,
    counts: KeyCounts,
) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = $4, known = $5, vanished = $6, occurred_at = $8, at = $9, \
               sequence = CASE WHEN behind = 0 THEN $7 ELSE sequence END \
               WHERE system = $1 AND object = $2 AND id = $3 AND state = 'ended'";
    let args = load.args_with([
        state.as_str().into(),
        counts.known.into(),
        counts.vanished.into(),
        ended.sequence.into(),
        ended.occurred_at.as_str().into(),
        clock::millis().into(),
    ]);
    tx.execute(sql, &args).await.map(drop)
}

/// Marks the key set's other full loads as superseded if their deletions await an operator's approval or they were never read
/// to their end. They then delete nothing. The load `load_id` is not changed.
pub async fn supersede_held_or_unfinished(tx: &mut Tx, keys: KeySet<'_>, load_id: &str) -> Result<(), Error> {
    let sql =
        "UPDATE full_load SET state = 'superseded' WHERE system = $1 AND keys = $2 AND id <> $3 AND state IN ('held', 'reading')";
    tx.execute(sql, &[keys.system.into(), keys.name.into(), load_id.into()]).await.map(drop)
}

/// Marks as superseded the loads of the deletion scan `load_id` that are read but not yet compared with the stored keys. A
/// deletion scan reads all keys of a source, and has one load for each table or endpoint of the key set.
pub async fn supersede_rest_of_scan(tx: &mut Tx, keys: KeySet<'_>, load_id: &str) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = 'superseded' WHERE system = $1 AND keys = $2 AND id = $3 AND state = 'ended'";
    tx.execute(sql, &[keys.system.into(), keys.name.into(), load_id.into()]).await.map(drop)
}

/// Returns the stored key counts of a full load whose deletions are approved, or `None` if it is in another state or has begun
/// to delete.
pub async fn released_counts(store: &Store, load: LoadId<'_>) -> Result<Option<KeyCounts>, Error> {
    let rows = store.read(&format!("SELECT known, vanished FROM full_load WHERE {RELEASED_LOAD}"), &load.args_with([])).await?;
    Ok(rows.first().map(|row| KeyCounts { known: row.int(0), vanished: row.int(1) }))
}

/// Puts a full load whose deletions were approved back on hold for an operator, with new key counts. Does nothing if it has
/// begun to delete.
pub async fn hold_again(store: &Store, load: LoadId<'_>, counts: KeyCounts) -> Result<(), Error> {
    let sql = format!("UPDATE full_load SET state = 'held', known = $4, vanished = $5 WHERE {RELEASED_LOAD}");
    store.write(&sql, &load.args_with([counts.known.into(), counts.vanished.into()])).await.map(drop)
}

// Deleting vanished keys.

/// A key to delete.
pub struct VanishedKey {
    pub id: String,
    /// The encrypted content of its deletion.
    pub tombstone: String,
    /// The sequence of its latest version.
    pub sequence: i64,
}

/// Returns up to `limit` known record keys that the full load lacks, in id order after `after`, or an empty list at the end. It
/// scans in slices, because millions of remaining keys may precede them.
pub async fn vanished_keys(store: &Store, load: ComparedLoad<'_>, after: &str, limit: i64) -> Result<Vec<VanishedKey>, Error> {
    let slice_end =
        "SELECT MAX(id) FROM (SELECT id FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let sql = format!(
        "SELECT id, sealed, sequence FROM load_key WHERE system = $1 AND keys = $2 AND load_id <> $3 AND sequence < $4 \
         AND load_id NOT IN ({OTHER_PARTS}) AND ($7 = '' OR (first_load = $7 AND load_id = '')) AND id > $6 AND id <= $8 \
         ORDER BY id LIMIT $5"
    );
    let key_set: [Arg; 2] = [load.keys.system.into(), load.keys.name.into()];
    let (mut slices, mut after) = (Slices::new(store, slice_end, &key_set).starting_after(after), after.to_owned());
    while let Some(last) = slices.read().await?.map(|row| row.text(0)) {
        let args = load.args_with([limit.into(), after.as_str().into(), load.introduced_by(), last.as_str().into()]);
        let rows = store.read(&sql, &args).await?;
        if !rows.is_empty() {
            return Ok(rows
                .iter()
                .map(|row| VanishedKey { id: row.text(0), tombstone: row.text(1), sequence: row.int(2) })
                .collect());
        }
        after = last;
    }
    Ok(Vec::new())
}

/// Removes the record keys in `ids` that the full load still lacks, and returns how many it removed.
pub async fn delete_vanished_keys(tx: &mut Tx, load: ComparedLoad<'_>, ids: &[&str]) -> Result<u64, Error> {
    let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND load_id <> $4 AND sequence < $5 \
               AND id IN (SELECT value ->> 0 FROM {rows})";
    let rows: Value = ids.iter().map(|id| json!([id])).collect();
    tx.execute(sql, &[(&rows).into(), load.keys.system.into(), load.keys.name.into(), load.id.into(), load.sequence.into()]).await
}

/// Adds `count` to the number of records that a full load has deleted.
pub async fn add_deleted(tx: &mut Tx, load: LoadId<'_>, count: u64) -> Result<(), Error> {
    let sql = "UPDATE full_load SET deleted = deleted + $4 WHERE system = $1 AND object = $2 AND id = $3";
    tx.execute(sql, &load.args_with([i64::try_from(count).unwrap_or(i64::MAX).into()])).await.map(drop)
}

/// Marks a load whose deletions are all made as done.
pub async fn mark_done(store: &Store, load: LoadId<'_>) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = 'done', at = $4 WHERE system = $1 AND object = $2 AND id = $3 AND state = 'deleting'";
    store.write(sql, &load.args_with([clock::millis().into()])).await.map(drop)
}

/// A deletion scan that lacked some keys.
pub struct DeletionScan {
    pub id: String,
    pub occurred_at: String,
}

/// Returns a source system's deletion scans (reads of all its keys, to detect deleted records) that found known keys missing.
pub async fn deletion_scans(store: &Store, system: &str) -> Result<Vec<DeletionScan>, Error> {
    let sql = "SELECT id, occurred_at FROM full_load WHERE system = $1 AND sequence = $2 AND vanished > 0";
    let rows = store.read(sql, &[system.into(), i64::MAX.into()]).await?;
    Ok(rows.iter().map(|row| DeletionScan { id: row.text(0), occurred_at: row.text(1) }).collect())
}

// The outbox of deletions.

/// A published deletion.
pub(crate) struct OutboxEntry<'a> {
    pub occurrence: &'a Occurrence,
    pub key_id: &'a str,
    pub sequence: i64,
    /// The encrypted event.
    pub event: String,
}

/// Adds deletions to the outbox. Idempotent.
pub(crate) async fn insert_outbox_entries(tx: &mut Tx, keys: KeySet<'_>, entries: &[OutboxEntry<'_>]) -> Result<(), Error> {
    let sql = "INSERT INTO load_gone (occurrence, system, keys, id, sequence, sealed) \
               SELECT value ->> 0, $2, $3, value ->> 1, CAST(value ->> 2 AS BIGINT), value ->> 3 FROM {rows} WHERE true \
               ON CONFLICT DO NOTHING";
    let rows: Rows = entries.iter().map(|entry| (entry.occurrence, entry.key_id, entry.sequence, &entry.event)).collect();
    tx.execute(sql, &[rows.into(), keys.system.into(), keys.name.into()]).await.map(drop)
}

/// Returns up to `limit` occurrence ids, in order after `after`, of deletion events in the outbox that need no resending: a
/// router has counted them, or their record has reappeared.
pub(crate) async fn obsolete_outbox_entries(store: &Store, system: &str, after: &str, limit: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT g.occurrence FROM load_gone g WHERE g.system = $1 AND g.occurrence > $2 \
                AND (EXISTS (SELECT 1 FROM arrival a WHERE a.occurrence = g.occurrence AND a.state <> 'early') \
                OR EXISTS (SELECT 1 FROM dead d WHERE d.occurrence = g.occurrence \
                AND COALESCE(d.stage = 'route' AND d.state = 'replayed', FALSE)) \
                OR EXISTS (SELECT 1 FROM load_key k WHERE k.system = g.system AND k.keys = g.keys AND k.id = g.id \
                AND (k.load_id <> '' OR k.sequence >= g.sequence))) ORDER BY g.occurrence LIMIT $3";
    Ok(store.read(sql, &[system.into(), after.into(), limit.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Removes deletions from the outbox.
pub(crate) async fn delete_outbox_entries(store: &Store, occurrences: &[String]) -> Result<(), Error> {
    store
        .write("DELETE FROM load_gone WHERE occurrence IN (SELECT value ->> 0 FROM {rows})", &[Arg::rows(occurrences)])
        .await
        .map(drop)
}

/// A deletion that waits in the outbox.
pub(crate) struct StoredDeletion {
    pub occurrence: String,
    /// The encrypted event.
    pub event: String,
}

/// Returns up to `limit` of a system's encrypted deletion events in the outbox, ordered by occurrence id and starting after
/// `after`.
pub(crate) async fn outbox_entries(store: &Store, system: &str, after: &str, limit: i64) -> Result<Vec<StoredDeletion>, Error> {
    let sql = "SELECT occurrence, sealed FROM load_gone WHERE system = $1 AND occurrence > $2 ORDER BY occurrence LIMIT $3";
    let rows = store.read(sql, &[system.into(), after.into(), limit.into()]).await?;
    Ok(rows.iter().map(|row| StoredDeletion { occurrence: row.text(0), event: row.text(1) }).collect())
}

/// Returns each source system that has full loads waiting for an operator's approval, with their number.
pub async fn held_by_system(store: &Store) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT system, COUNT(*) FROM full_load WHERE state = 'held' GROUP BY system";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The period in which full loads have used a key set.
pub struct KeySetUse {
    pub name: String,
    pub first_at: i64,
    pub last_at: i64,
}

/// Returns each set of record keys that a system's full loads have used, with the times of the first and last load, ordered by
/// name.
pub async fn key_set_uses(store: &Store, system: &str) -> Result<Vec<KeySetUse>, Error> {
    let sql = "SELECT keys, MIN(at), MAX(at) FROM full_load WHERE system = $1 GROUP BY keys ORDER BY keys";
    let rows = store.read(sql, &[system.into()]).await?;
    Ok(rows.iter().map(|row| KeySetUse { name: row.text(0), first_at: row.int(1), last_at: row.int(2) }).collect())
}

/// An object of a source system.
pub struct SourceObjectName {
    pub system: String,
    pub object: String,
}

/// Returns the source objects (tables or file patterns) that have a full load whose deletions are approved but not finished.
pub async fn objects_with_pending_deletions(store: &Store) -> Result<Vec<SourceObjectName>, Error> {
    let sql = "SELECT DISTINCT system, object FROM full_load WHERE state = 'deleting' ORDER BY system, object";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| SourceObjectName { system: row.text(0), object: row.text(1) }).collect())
}
