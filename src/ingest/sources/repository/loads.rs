//! Full loads (`full_load`), their keys (`load_key`), their damaged keys (`load_unmatched`) and the outbox of their deletions
//! (`load_gone`).

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::ReadOrder;
use db::{Arg, Error, Row, Rows, Slices, Store, Tx};
use model::{
    clock,
    event::{
        Occurrence,
        version::{Cause, Provenance, Rank, Version},
    },
};

/// Selects the other files of the same time or day that have no record older than this load, except earlier uploads under its
/// name. The arguments are the system and the load's keys, id and sequence.
const OTHER_PARTS: &str = "SELECT part.id FROM full_load part JOIN full_load this ON this.system = $1 AND this.keys = $2 AND this.id = $3 \
                           WHERE part.system = $1 AND part.keys = $2 AND part.id <> $3 AND part.kind = 'file' AND this.kind <> 'scan' \
                           AND part.file <> this.file AND part.oldest >= $4 AND (part.sequence = $4 OR part.day <> '' AND part.day = this.day)";

/// The bits of a file rank that hold its number within a day.
const NUMBER_MASK: i64 = (1 << 18) - 1;
/// The condition for a released load that has not deleted anything yet.
const RELEASED_LOAD: &str = "system = $1 AND object = $2 AND id = $3 AND state = 'deleting' AND deleted = 0";

/// What a row of `full_load` stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoadKind {
    /// A full file.
    File,
    /// A read of a whole table or endpoint.
    Scan,
    /// A file that arrived after a full file of a later day. It has that file's time, order and limit.
    Late,
}

impl LoadKind {
    fn as_str(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::Scan => "scan",
            Self::Late => "late",
        }
    }
}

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
    /// The sequence of its newest record.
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

/// A key that exists at its source.
pub(crate) struct PresentKey<'a> {
    pub id: &'a str,
    pub row_id: &'a str,
    pub version: Version,
    /// The encrypted content of its future deletion.
    pub tombstone: String,
}

/// Inserts or updates record keys, and marks them as listed by the full load `load_id` unless that is empty. A key keeps its
/// highest sequence and its latest read order. New keys are recorded as introduced by the load `first_load`.
///
/// Returns the ids of the keys that the full load has so far listed only with a lower sequence than before.
pub(crate) async fn upsert_keys(
    tx: &mut Tx,
    keys: KeySet<'_>,
    present: &[PresentKey<'_>],
    load_id: &str,
    first_load: &str,
) -> Result<Vec<String>, Error> {
    if present.is_empty() {
        return Ok(Vec::new());
    }
    let has_newer_row = "load_key.load_id = excluded.load_id AND load_key.listed > excluded.sequence";
    let returning = if load_id.is_empty() { "" } else { "RETURNING CASE WHEN listed < sequence THEN id END" };
    let sql = format!(
        "INSERT INTO load_key (system, keys, id, row_id, load_id, first_load, sequence, listed, sealed, position, file_rank, cause) \
         SELECT $2, $3, value ->> 0, value ->> 1, $4, $5, CAST(value ->> 2 AS BIGINT), CAST(value ->> 2 AS BIGINT), value ->> 3, \
         CAST(value ->> 4 AS BIGINT), CAST(value ->> 5 AS BIGINT), CAST(value ->> 6 AS BIGINT) FROM {{rows}} WHERE true \
         ON CONFLICT (system, keys, id) DO UPDATE SET row_id = excluded.row_id, cause = excluded.cause, \
         load_id = CASE WHEN excluded.load_id = '' THEN load_key.load_id ELSE excluded.load_id END, \
         sealed = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sealed ELSE load_key.sealed END, \
         sequence = CASE WHEN excluded.sequence >= load_key.sequence THEN excluded.sequence ELSE load_key.sequence END, \
         listed = CASE WHEN excluded.load_id = '' OR {has_newer_row} THEN load_key.listed ELSE excluded.sequence END, \
         reverted = CASE WHEN {has_newer_row} THEN load_key.reverted ELSE '' END, \
         position = CASE WHEN excluded.position > load_key.position THEN excluded.position ELSE load_key.position END, \
         file_rank = CASE WHEN excluded.file_rank < {first_dated} OR excluded.file_rank > load_key.file_rank \
         THEN excluded.file_rank ELSE load_key.file_rank END {returning}",
        first_dated = Rank::FIRST_DATED.0
    );
    let rows = Arg::rows(present.iter().map(|PresentKey { id, row_id, version, tombstone }| {
        let Provenance { position, rank, cause, .. } = version.provenance;
        (id, row_id, version.source_time, tombstone, (position, rank.0, cause as i64))
    }));
    let rows = tx.read(&sql, &[rows, keys.system.into(), keys.name.into(), load_id.into(), first_load.into()]).await?;
    Ok(rows.iter().filter_map(|row| row.optional_text(0)).collect())
}

/// Stores `(key id, sequence, encrypted event)` for each key whose newest row in the current full load has that sequence.
pub(crate) async fn save_reverted(tx: &mut Tx, keys: KeySet<'_>, reverted: Rows) -> Result<(), Error> {
    let sql = "UPDATE load_key SET reverted = value ->> 2 FROM {rows} \
               WHERE system = $2 AND keys = $3 AND load_key.id = value ->> 0 AND listed = CAST(value ->> 1 AS BIGINT)";
    if reverted.is_empty() {
        Ok(())
    } else {
        tx.execute(sql, &[reverted.into(), keys.system.into(), keys.name.into()]).await.map(drop)
    }
}

/// Removes the record keys that the source has deleted. `deleted` pairs each key id with the version of its deletion. A key
/// stays if it has a higher sequence, or is in a file with a later name.
pub(crate) async fn delete_keys(tx: &mut Tx, keys: KeySet<'_>, deleted: Vec<(&str, Version)>) -> Result<(), Error> {
    if deleted.is_empty() {
        return Ok(());
    }
    let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND id IN (SELECT k.id FROM {rows} CROSS JOIN load_key k \
               WHERE k.system = $2 AND k.keys = $3 AND k.id = value ->> 0 AND CAST(value ->> 1 AS BIGINT) >= k.sequence \
               AND (value ->> 2 IS NULL OR CAST(value ->> 2 AS BIGINT) >= k.file_rank))";
    let rows = deleted
        .iter()
        .map(|(id, Version { source_time, provenance })| (id, source_time, provenance.rank.date().map(|_| provenance.rank.0)));
    tx.execute(sql, &[Arg::rows(rows), keys.system.into(), keys.name.into()]).await.map(drop)
}

/// Marks the stored record keys with these row ids as listed by the full load `load_id`, so that it leaves their records
/// unchanged.
pub(crate) async fn mark_rows(tx: &mut Tx, keys: KeySet<'_>, row_ids: &[String], load_id: &str) -> Result<(), Error> {
    if row_ids.is_empty() {
        return Ok(());
    }
    let sql = "UPDATE load_key SET load_id = $4, listed = sequence, reverted = '' \
               WHERE system = $2 AND keys = $3 AND row_id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(row_ids), keys.system.into(), keys.name.into(), load_id.into()]).await.map(drop)
}

/// Returns the id of the key set's latest full load that has been read but has not finished its deletions. Files that arrived
/// after a full file of a later day do not count.
pub(crate) async fn latest_pending(tx: &mut Tx, keys: KeySet<'_>) -> Result<Option<String>, Error> {
    let sql = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND state IN ('ended', 'held', 'deleting') \
               AND kind <> 'late' ORDER BY at DESC LIMIT 1";
    Ok(tx.read(sql, &[keys.system.into(), keys.name.into()]).await?.first().map(|row| row.text(0)))
}

/// What one batch adds to its load.
pub(crate) struct LoadProgress<'a> {
    pub load: LoadId<'a>,
    pub kind: LoadKind,
    pub keys: &'a str,
    pub file: &'a str,
    pub order: ReadOrder,
    /// The day in the file name, or empty.
    pub day: &'a str,
    pub state: LoadState,
    /// The sequence and the time of the newest record, or the time of a scan.
    pub newest: Option<(i64, String)>,
    /// The sequence of the oldest record.
    pub oldest: i64,
    pub unread: i64,
    /// Rejected rows that have a key.
    pub rejected: i64,
    pub max_drop: i64,
}

/// Creates a full load, or adds one batch's counts and times to it. Does nothing once the load has left the `reading` state.
pub(crate) async fn save_progress(tx: &mut Tx, progress: LoadProgress<'_>) -> Result<(), Error> {
    let is_newer = "excluded.occurred_at <> '' AND (full_load.occurred_at = '' OR excluded.sequence > full_load.sequence)";
    let sql = format!(
        "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
         deleted, at, note, day, refused, oldest, kind, position, file_rank) \
         VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, 0, 0, 0, $11, '', $12, $13, $14, $15, $16, $17) \
         ON CONFLICT (system, object, id) DO UPDATE SET state = excluded.state, unread = full_load.unread + excluded.unread, \
         at = excluded.at, refused = full_load.refused + excluded.refused, \
         oldest = CASE WHEN excluded.oldest < full_load.oldest THEN excluded.oldest ELSE full_load.oldest END, \
         occurred_at = CASE WHEN {is_newer} THEN excluded.occurred_at ELSE full_load.occurred_at END, \
         sequence = CASE WHEN {is_newer} THEN excluded.sequence ELSE full_load.sequence END \
         WHERE full_load.state = 'reading'"
    );
    let (sequence, occurred_at) = progress.newest.unwrap_or_default();
    let args = progress.load.args_with([
        progress.keys.into(),
        progress.file.into(),
        progress.state.as_str().into(),
        sequence.into(),
        occurred_at.into(),
        progress.unread.into(),
        progress.max_drop.into(),
        clock::millis().into(),
        progress.day.into(),
        progress.rejected.into(),
        progress.oldest.into(),
        progress.kind.as_str().into(),
        progress.order.position.into(),
        progress.order.rank.0.into(),
    ]);
    tx.execute(&sql, &args).await.map(drop)
}

/// Marks as superseded the key set's full loads that are read but have not finished their deletions, except `load_id`. They
/// then delete nothing more. A late file (one that arrived after a full file of a later day) is spared until it has been
/// compared with the stored keys.
pub(crate) async fn supersede_pending(tx: &mut Tx, keys: KeySet<'_>, load_id: &str) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = 'superseded' \
                     WHERE system = $1 AND keys = $2 AND id <> $3 AND (state IN ('held', 'deleting') OR state = 'ended' AND kind <> 'late')";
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

/// Registers a file as a late load if a later full file has already been compared with the stored keys. That is one of a later
/// day, or one with a higher number whose rows have their own times, so that it is no part of the same export.
///
/// The late load copies that load's time, order and limit, and counts its rejected rows as unreadable, because they may have
/// held the keys.
pub(crate) async fn begin_late_load(
    tx: &mut Tx,
    id: LoadId<'_>,
    keys: &str,
    file: &str,
    day: &str,
    order: ReadOrder,
) -> Result<(), Error> {
    // A load that has not finished deletes these keys itself.
    let sql = "INSERT INTO full_load (system, object, id, keys, file, state, sequence, occurred_at, unread, max_drop, known, vanished, \
               deleted, at, note, kind, position, file_rank, oldest) \
               SELECT $1, $2, $3, b.keys, $5, CASE WHEN b.state = 'done' THEN 'reading' ELSE 'superseded' END, b.sequence, \
               b.occurred_at, b.unread + b.refused, b.max_drop, 0, 0, 0, $6, '', 'late', b.position, b.file_rank, b.oldest \
               FROM full_load b WHERE b.system = $1 AND b.keys = $4 AND b.kind = 'file' AND b.state IN ('held', 'deleting', 'done') \
               AND (b.day > $7 OR b.file_rank > $8 AND b.file_rank <= $9 AND b.oldest < b.sequence) \
               ORDER BY b.day DESC, b.at DESC LIMIT 1 ON CONFLICT (system, object, id) DO NOTHING";
    // Append 99, so that no day of a month sorts after that month.
    let (day, rank) = (format!("{day}99"), order.rank);
    let args = id.args_with([
        keys.into(),
        file.into(),
        clock::millis().into(),
        day.into(),
        rank.0.into(),
        (rank.0 | NUMBER_MASK).into(),
    ]);
    tx.execute(sql, &args).await.map(drop)
}

/// Returns whether the load is late or superseded. If it is late and still being read, also sets its `state`.
pub(crate) async fn advance_late_load(tx: &mut Tx, load: LoadId<'_>, state: LoadState) -> Result<bool, Error> {
    let sql = "UPDATE full_load SET state = CASE WHEN state = 'reading' THEN $4 ELSE state END \
               WHERE system = $1 AND object = $2 AND id = $3 AND (kind = 'late' OR state = 'superseded')";
    Ok(tx.execute(sql, &load.args_with([state.as_str().into()])).await? > 0)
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
    pub kind: LoadKind,
    pub keys: String,
    pub file: String,
    /// [`LoadState::Ended`] or [`LoadState::Deleting`].
    pub state: LoadState,
    pub order: ReadOrder,
    /// The sequence and the time of its newest record, or the time of a scan. `None` if no row gave it a time.
    pub newest: Option<(i64, String)>,
    /// Whether all its records have one time, which is then the time of the file.
    pub has_one_time: bool,

    pub unread: i64,
    pub max_drop: i64,
    /// Whether it has a record, or a rejected row with a key.
    pub has_rows: bool,
}

impl EndedLoad {
    /// Returns the parameters for comparing this load of `system` with the known keys.
    pub fn compared<'a>(&'a self, system: &'a str) -> ComparedLoad<'a> {
        let sequence = self.newest.as_ref().map_or(self.order.position / 1_000_000, |(sequence, _)| *sequence);
        ComparedLoad { keys: KeySet { system, name: &self.keys }, id: &self.id, sequence, is_late: self.kind == LoadKind::Late }
    }
}

/// Returns the full loads of a source object (table or file pattern) that were read to their end and await comparison with the
/// known keys, or have approved deletions to make. Oldest first.
pub async fn ended(store: &Store, system: &str, object: &str) -> Result<Vec<EndedLoad>, Error> {
    let sql = "SELECT id, keys, file, state, sequence, occurred_at, unread, max_drop, kind, file_rank, refused, oldest, position \
               FROM full_load WHERE system = $1 AND object = $2 AND state IN ('ended', 'deleting') ORDER BY position, id";
    let rows = store.read(sql, &[system.into(), object.into()]).await?;
    let load = |row: &Row| EndedLoad {
        id: row.text(0),
        kind: [LoadKind::Scan, LoadKind::Late].into_iter().find(|kind| kind.as_str() == row.str(8)).unwrap_or(LoadKind::File),
        keys: row.text(1),
        file: row.text(2),
        state: if row.str(3) == LoadState::Ended.as_str() { LoadState::Ended } else { LoadState::Deleting },
        order: ReadOrder { position: row.int(12), rank: Rank(row.int(9)) },
        newest: (!row.str(5).is_empty()).then(|| (row.int(4), row.text(5))),
        has_one_time: row.int(11) == row.int(4),

        unread: row.int(6),
        max_drop: row.int(7),
        // In a load of format 1, `oldest` is 0.
        has_rows: row.int(10) > 0 || !matches!(row.int(11), 0 | i64::MAX),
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

/// The result of comparing a load with the known keys.
#[derive(Debug, Clone, Copy, Default)]
pub struct KeyCounts {
    /// The keys known before the load.
    pub known: i64,
    /// The keys that the load deletes.
    pub vanished: i64,
}

/// Counts the record keys that were stored before a full load. For a late file, that includes its own.
pub async fn count_known(store: &Store, load: ComparedLoad<'_>) -> Result<i64, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN first_load <> $3 OR first_load = $4 THEN 1 END) \
               FROM (SELECT id, first_load FROM load_key WHERE system = $1 AND keys = $2 AND id > $5 ORDER BY id LIMIT $6) AS slice";
    Slices::new(store, sql, &[load.keys.system.into(), load.keys.name.into(), load.id.into(), load.introduced_by()]).sum().await
}

/// Stores the result of comparing a load in the `Ended` state with the stored keys.
pub async fn save_decision(tx: &mut Tx, load: LoadId<'_>, state: LoadState, counts: KeyCounts) -> Result<(), Error> {
    let sql = "UPDATE full_load SET state = $4, known = $5, vanished = $6, at = $7 \
               WHERE system = $1 AND object = $2 AND id = $3 AND state = 'ended'";
    let args = load.args_with([state.as_str().into(), counts.known.into(), counts.vanished.into(), clock::millis().into()]);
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

// Applying a load.

/// A known key that a full load lacks, or lists with an older time.
pub struct DifferingKey {
    pub id: String,
    /// Its highest sequence and its latest read order.
    pub version: Version,
    /// The encrypted content of its deletion.
    pub tombstone: String,
    /// The encrypted event that the load lists, or `None` if the load lacks the key.
    pub reverted: Option<String>,
    /// Whether it has only ever been in a late file.
    pub is_from_late_file: bool,
}

/// Returns up to `limit` keys in which a full load differs from what was known, in id order after `after`, or an empty list at
/// the end. It scans in slices, because millions of other keys may precede them.
pub async fn differing_keys(store: &Store, load: ComparedLoad<'_>, after: &str, limit: i64) -> Result<Vec<DifferingKey>, Error> {
    let slice_end =
        "SELECT MAX(id) FROM (SELECT id FROM load_key WHERE system = $1 AND keys = $2 AND id > $3 ORDER BY id LIMIT $4) AS slice";
    let sql = format!(
        "SELECT id, sealed, sequence, position, file_rank, cause, CASE WHEN load_id = $3 THEN reverted END, load_id, first_load \
         FROM load_key WHERE system = $1 AND keys = $2 AND (load_id <> $3 OR reverted <> '') AND load_id NOT IN ({OTHER_PARTS}) \
         AND ($7 = '' OR (first_load = $7 AND load_id = '')) AND id > $6 AND id <= $8 ORDER BY id LIMIT $5"
    );
    let key = |row: &Row| {
        let (position, rank, cause) = (row.int(3), Rank(row.int(4)), Cause::from_number(row.int(5)));
        DifferingKey {
            id: row.text(0),
            version: Version {
                source_time: row.int(2),
                provenance: Provenance { position, rank, cause, ..Provenance::default() },
            },
            tombstone: row.text(1),
            reverted: row.optional_text(6),
            is_from_late_file: row.str(7).is_empty() && !row.str(8).is_empty(),
        }
    };
    let key_set: [Arg; 2] = [load.keys.system.into(), load.keys.name.into()];
    let (mut slices, mut after) = (Slices::new(store, slice_end, &key_set).starting_after(after), after.to_owned());
    while let Some(last) = slices.read().await?.map(|row| row.text(0)) {
        let args = load.args_with([limit.into(), after.as_str().into(), load.introduced_by(), last.as_str().into()]);
        let rows = store.read(&sql, &args).await?;
        if !rows.is_empty() {
            return Ok(rows.iter().map(key).collect());
        }
        after = last;
    }
    Ok(Vec::new())
}

/// Removes the record keys in `ids` that the full load still lacks, and returns how many it removed.
pub async fn delete_vanished_keys(tx: &mut Tx, load: ComparedLoad<'_>, ids: &[&str]) -> Result<u64, Error> {
    let sql = "DELETE FROM load_key WHERE system = $2 AND keys = $3 AND load_id <> $4 AND id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(ids), load.keys.system.into(), load.keys.name.into(), load.id.into()]).await
}

/// Makes the older time with which the full load lists these keys their current one.
pub async fn accept_reverted_keys(tx: &mut Tx, keys: KeySet<'_>, ids: &[&str]) -> Result<(), Error> {
    let sql = "UPDATE load_key SET sequence = listed, reverted = '' \
               WHERE system = $2 AND keys = $3 AND id IN (SELECT value ->> 0 FROM {rows})";
    tx.execute(sql, &[Arg::rows(ids), keys.system.into(), keys.name.into()]).await.map(drop)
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

/// A full load that has deleted records.
pub struct DeletingLoad {
    /// The time of its deletions.
    pub occurred_at: String,
    pub position: i64,
}

/// Returns all full loads that have deleted records.
pub async fn with_deletions(store: &Store) -> Result<Vec<DeletingLoad>, Error> {
    let rows = store.read("SELECT occurred_at, position FROM full_load WHERE deleted > 0", &[]).await?;
    Ok(rows.iter().map(|row| DeletingLoad { occurred_at: row.text(0), position: row.int(1) }).collect())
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
