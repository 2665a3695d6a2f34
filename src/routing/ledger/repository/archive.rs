//! The catalogue and index of the archive: the tables `ledger_part`, `ledger_shelf` and `ledger_mark`.

use std::collections::BTreeSet;

use serde::Serialize;

use super::checked::{self, CheckedRow};
use crate::row::GENESIS;
use db::{Arg, Error, Store};
use errors::Fault;

/// An archived range of one chain's rows, stored as one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Part {
    pub chain: String,
    pub first: i64,
    pub last: i64,
    /// The hash that precedes the first row.
    #[serde(skip)]
    pub before: String,
    /// The hash of the last row.
    pub hash: String,
    /// The earliest and the latest time of its rows, in milliseconds since 1970.
    pub since: i64,
    pub until: i64,
    pub file: String,
    pub bytes: i64,
    /// The SHA-256 of the file, or empty if it was not recorded.
    #[serde(skip)]
    pub digest: String,
    /// The number of mark rows in the archive index, or 0 if none were written.
    #[serde(skip)]
    pub mark_rows: i64,
}

const COLUMNS: &str = "p.chain, p.first, p.last, p.before, p.hash, p.since, p.until, p.file, p.bytes, p.digest, p.mark_rows";

impl Part {
    fn of(row: &CheckedRow) -> Self {
        Self {
            chain: row.text(0),
            first: row.int(1),
            last: row.int(2),
            before: row.text(3),
            hash: row.text(4),
            since: row.int(5),
            until: row.int(6),
            file: row.text(7),
            bytes: row.int(8),
            digest: row.text(9),
            mark_rows: row.int(10),
        }
    }
}

/// Runs a query for ledger archive file records, which must select [`COLUMNS`]. Damaged rows are flagged instead of causing an
/// error. Returns no rows if the table `ledger_part` does not exist.
async fn read_part_rows(store: &Store, sql: &str, args: &[Arg]) -> Result<Vec<CheckedRow>, Error> {
    checked::read_if_exists(store, "ledger_part", "tnnttnntntn", sql, args).await
}

/// Returns the ledger archive files that a query on `ledger_part` finds. `sql` must select [`COLUMNS`]. Fails if a row is
/// damaged.
async fn query_parts(store: &Store, sql: &str, args: &[Arg]) -> Result<Vec<Part>, Error> {
    Ok(checked::require_intact("ledger_part", read_part_rows(store, sql, args).await?)?.iter().map(Part::of).collect())
}

/// Lists the ledger archive's parts (files that each hold a range of one chain), ordered by chain and first row. Parts whose
/// database row is damaged are returned as errors instead.
///
/// # Errors
/// The database failed.
pub async fn parts_with_errors(store: &Store) -> Result<(Vec<Part>, Vec<Fault>), Error> {
    let sql = format!("SELECT {COLUMNS} FROM ledger_part p ORDER BY p.chain, p.first");
    let (intact, damaged): (Vec<_>, Vec<_>) = read_part_rows(store, &sql, &[]).await?.into_iter().partition(|row| row.is_intact);
    Ok((intact.iter().map(Part::of).collect(), damaged.iter().map(|row| row.fault("ledger_part")).collect()))
}

/// Returns the first archive file of a ledger chain that has entries after the sequence number `seq`, or `None`. Skips files
/// with damaged metadata, which [`parts_with_errors`] reports.
pub(crate) async fn part_after(store: &Store, chain: &str, seq: i64) -> Result<Option<Part>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM ledger_part p WHERE p.chain = $1 AND p.last > $2 ORDER BY p.first");
    let args = [chain.into(), seq.into()];
    // This runs once per part of a chain, so read further rows only after a damaged one.
    let mut rows = read_part_rows(store, &format!("{sql} LIMIT 1"), &args).await?;
    if rows.iter().any(|row| !row.is_intact) {
        rows = read_part_rows(store, &sql, &args).await?;
    }
    Ok(rows.iter().find(|row| row.is_intact).map(Part::of))
}

/// Returns the archive files of a ledger chain whose time span overlaps `[from, to)` (Unix milliseconds), in chain order.
pub(crate) async fn parts_during(store: &Store, chain: &str, from: i64, to: i64) -> Result<Vec<Part>, Error> {
    let sql =
        format!("SELECT {COLUMNS} FROM ledger_part p WHERE p.chain = $1 AND p.until >= $2 AND p.since < $3 ORDER BY p.first");
    query_parts(store, &sql, &[chain.into(), from.into(), to.into()]).await
}

/// Returns the `router.*` ledger archive files that retention should read to purge delivery receipts, oldest first. A file
/// qualifies if its last entry and its `awaited` time (before which it has nothing to purge) are both earlier than `before`
/// (Unix milliseconds).
pub(crate) async fn parts_to_purge(store: &Store, before: i64) -> Result<Vec<Part>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_part p WHERE p.chain LIKE 'router.%' AND p.until < $1 AND p.awaited < $1 ORDER BY p.until"
    );
    query_parts(store, &sql, &[before.into()]).await
}

/// Makes the purge of delivery receipts skip the ledger archive file `part` until the retention cutoff has passed `awaited`
/// (Unix milliseconds). `i64::MAX` means that the file's records have nothing left to purge.
pub(crate) async fn set_awaited(store: &Store, part: &Part, awaited: i64) -> Result<(), Error> {
    let sql = "UPDATE ledger_part SET awaited = $3 WHERE chain = $1 AND first = $2";
    store.write(sql, &[part.chain.as_str().into(), part.first.into(), awaited.into()]).await.map(|_| ())
}

/// The sequence number and hash of the last archived row of a chain.
pub(crate) struct ArchiveEnd {
    pub last: i64,
    pub hash: String,
}

/// Returns the sequence number and hash of a ledger chain's last archived entry, or 0 and the genesis hash if nothing is
/// archived.
pub(crate) async fn archive_end(store: &Store, chain: &str) -> Result<ArchiveEnd, Error> {
    let sql = "SELECT last, hash FROM ledger_part WHERE chain = $1 ORDER BY first DESC LIMIT 1";
    let rows = store.read(sql, &[chain.into()]).await?;
    Ok(rows.first().map_or_else(
        || ArchiveEnd { last: 0, hash: GENESIS.to_owned() },
        |row| ArchiveEnd { last: row.int(0), hash: row.text(1) },
    ))
}

/// Registers a ledger archive file in the database. Returns false, and changes nothing, if the chain already has a file that
/// starts at the same entry.
pub(crate) async fn insert_part(store: &Store, part: &Part) -> Result<bool, Error> {
    let sql = "INSERT INTO ledger_part (chain, first, last, before, hash, since, until, file, bytes, digest, mark_rows) \
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11) ON CONFLICT DO NOTHING";
    let args = [
        part.chain.as_str().into(),
        part.first.into(),
        part.last.into(),
        part.before.as_str().into(),
        part.hash.as_str().into(),
        part.since.into(),
        part.until.into(),
        part.file.as_str().into(),
        part.bytes.into(),
        part.digest.as_str().into(),
        part.mark_rows.into(),
    ];
    Ok(store.write(sql, &args).await? == 1)
}

/// Indexes the ledger archive file `part` under `shelves`, the search keys (id prefixes and days) that occur in it. Idempotent.
pub(crate) async fn insert_shelves(store: &Store, part: &Part, shelves: &[&String]) -> Result<(), Error> {
    let sql = "INSERT INTO ledger_shelf (shelf, chain, first) SELECT value ->> 0, $2, CAST($3 AS BIGINT) FROM {rows} \
                   WHERE true ON CONFLICT DO NOTHING";
    store.write(sql, &[Arg::rows(shelves), part.chain.as_str().into(), part.first.into()]).await.map(drop)
}

/// Stores or replaces the event index of the ledger archive file `part`. Each of `marks` is a bucket number and the
/// concatenated fingerprints of its event ids.
pub(crate) async fn upsert_marks(store: &Store, part: &Part, marks: &[(i64, String)]) -> Result<(), Error> {
    let sql = "INSERT INTO ledger_mark (chain, last, place, marks) SELECT $2, CAST($3 AS BIGINT), CAST(value ->> 0 AS BIGINT), \
                   value ->> 1 FROM {rows} WHERE true ON CONFLICT (chain, last, place) DO UPDATE SET marks = excluded.marks";
    store.write(sql, &[Arg::rows(marks), part.chain.as_str().into(), part.last.into()]).await.map(drop)
}

/// Returns the stored event index of the ledger archive file `part`, as pairs of bucket number and concatenated event id
/// fingerprints. Damaged rows are skipped.
pub(crate) async fn marks(store: &Store, part: &Part) -> Result<BTreeSet<(i64, String)>, Error> {
    let sql = "SELECT place, marks FROM ledger_mark WHERE chain = $1 AND last = $2";
    let stored = checked::read(store, "nt", sql, &[part.chain.as_str().into(), part.last.into()]).await?;
    Ok(stored.iter().filter(|row| row.is_intact).map(|row| (row.int(0), row.text(1))).collect())
}

/// Returns whether the ledger archive file `part` is indexed under all `shelves`, which are search keys: id prefixes and days.
pub(crate) async fn has_shelves(store: &Store, part: &Part, shelves: &BTreeSet<String>) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM {rows} WHERE NOT EXISTS (SELECT 1 FROM ledger_shelf s \
               WHERE s.shelf = value ->> 0 AND s.chain = $2 AND s.first = $3) LIMIT 1";
    Ok(store.read(sql, &[Arg::rows(shelves), part.chain.as_str().into(), part.first.into()]).await?.is_empty())
}

/// Returns the ledger archive files that are indexed under the search key `shelf` (an id prefix or a day), oldest first.
pub(crate) async fn parts_on_shelf(store: &Store, shelf: &str) -> Result<Vec<Part>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger_shelf s CROSS JOIN ledger_part p WHERE s.shelf = $1 AND p.chain = s.chain AND p.first = s.first \
         ORDER BY p.since, p.chain"
    );
    query_parts(store, &sql, &[shelf.into()]).await
}

/// The index key of an event id.
pub(crate) struct EventKey<'a> {
    pub shelf: &'a str,
    /// The number from which a part's bucket is derived.
    pub number: i64,
    pub mark: String,
}

/// Returns the ledger archive files whose index has both the id prefix and the fingerprint of any of these event `keys`, oldest
/// first. A file without fingerprints matches on the prefix alone.
pub(crate) async fn parts_with_marks(store: &Store, keys: &[EventKey<'_>]) -> Result<Vec<Part>, Error> {
    let sql = format!(
        "SELECT DISTINCT {COLUMNS} FROM {{rows}} CROSS JOIN ledger_shelf s CROSS JOIN ledger_part p \
         WHERE s.shelf = value ->> 0 AND p.chain = s.chain AND p.first = s.first AND (p.mark_rows = 0 OR EXISTS (SELECT 1 FROM ledger_mark m \
         WHERE m.chain = p.chain AND m.last = p.last AND m.place = CAST(value ->> 1 AS BIGINT) % NULLIF(p.mark_rows, 0) \
         AND m.marks LIKE '%' || (value ->> 2) || '%')) ORDER BY p.since, p.chain"
    );
    query_parts(store, &sql, &[Arg::rows(keys.iter().map(|key| (key.shelf, key.number, &key.mark)))]).await
}

/// Returns the total size of all ledger archive files in bytes.
pub async fn archived_bytes(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT COALESCE(CAST(SUM(bytes) AS BIGINT), 0) FROM ledger_part";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}
