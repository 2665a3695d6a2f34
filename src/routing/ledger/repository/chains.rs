//! The hash chains: the tables `ledger`, `ledger_head`, `ledger_checkpoint`, `ledger_root` and `ledger_near`.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use serde::{Deserialize, Serialize};

use super::checked::{self, CheckedRow, MAX_NUMBER};
use crate::row::{GENESIS, LedgerRow};
use db::{Arg, Error, Row, Rows, Store, Tx};

const COLUMNS: &str = "chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash";
/// The types of [`COLUMNS`], for [`checked::read`].
const KINDS: &str = "tnnttttttt";

fn ledger_row(row: &CheckedRow) -> LedgerRow {
    LedgerRow {
        chain: row.text(0),
        seq: row.int(1),
        at: row.int(2),
        kind: row.text(3),
        event_id: row.text(4),
        system: row.text(5),
        bookdate: row.text(6),
        dataset: row.text(7),
        body: row.text(8),
        hash: row.text(9),
    }
}

/// Returns the audit ledger rows that a query finds. `sql` must select [`COLUMNS`]. Fails if a row is damaged.
async fn intact_rows(store: &Store, sql: &str, args: &[Arg]) -> Result<Vec<LedgerRow>, Error> {
    let rows = checked::read(store, KINDS, sql, args).await?;
    Ok(checked::require_intact("ledger", rows)?.iter().map(ledger_row).collect())
}

/// The new rows of one append.
#[derive(Default)]
pub(crate) struct NewRows(Rows);

impl NewRows {
    /// Adds an audit ledger row with its sequence number and chain hash to the rows to insert. `columns` are its kind, event
    /// id, source system, day, dataset and body.
    pub fn push(&mut self, seq: i64, columns: [&str; 6], hash: &str) {
        self.0.push((seq, <(_, _, _, _, _, _)>::from(columns), hash));
    }
}

/// Inserts rows into a hash chain of the audit ledger, all with the write time `at` (Unix milliseconds). The chain's head is
/// not updated.
pub(crate) async fn insert_rows(tx: &mut Tx, chain: &str, at: i64, rows: NewRows) -> Result<(), Error> {
    tx.put("INSERT INTO ledger (chain, seq, at, kind, event_id, system, bookdate, dataset, body, hash) \
             SELECT $2, CAST(value ->> 0 AS BIGINT), $3, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7 \
             FROM {rows}", [rows.0.into(), chain.into(), at.into()]).await
}

/// Deletes the database rows of an audit ledger chain up to and including the sequence number `seq`.
pub(crate) async fn delete_rows_through(tx: &mut Tx, chain: &str, seq: i64) -> Result<(), Error> {
    tx.put("DELETE FROM ledger WHERE chain = $1 AND seq <= $2", [chain.into(), seq.into()]).await
}

/// Locks the head row of an audit ledger chain now, so that other writers of that chain wait until this transaction ends. Locks
/// nothing if the chain has no head yet.
pub async fn lock_chain(tx: &mut Tx, chain: &str) -> Result<(), Error> {
    tx.execute("UPDATE ledger_head SET seq = seq WHERE chain = $1", &[chain.into()]).await.map(drop)
}

/// Returns the audit ledger entries with these event ids that have a table row of their own. Entries that are compressed
/// together in a pack, or archived, are not found.
pub(crate) async fn rows_of_events(store: &Store, events: &BTreeSet<String>) -> Result<Vec<LedgerRow>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM ledger WHERE event_id IN (SELECT value ->> 0 FROM {{rows}})");
    // Packs and rows without an event have an empty event id.
    let ids = Arg::rows(events.iter().filter(|event| !event.is_empty()));
    intact_rows(store, &sql, &[ids]).await
}

/// Returns the table rows that hold about `lines` entries of a ledger chain after the sequence number `seq`, oldest first. The
/// count starts at the next existing row, so a hole does not give an empty page. Packs (rows of many compressed entries) are
/// not expanded, and a damaged row becomes a placeholder.
pub(crate) async fn rows_after(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger WHERE chain = $1 AND seq > $2 \
         AND seq < (SELECT MIN(seq) FROM ledger WHERE chain = $1 AND seq > $2) + $3 ORDER BY seq"
    );
    let rows = checked::read(store, KINDS, &sql, &[chain.into(), seq.into(), lines.into()]).await?;
    let line = |row: &CheckedRow| {
        if row.is_intact { ledger_row(row) } else { LedgerRow::unreadable(chain, row.int(1), &row.text(9)) }
    };
    Ok(rows.iter().map(line).collect())
}

/// Returns the table rows that hold about `lines` entries of a ledger chain before the sequence number `seq`, oldest first.
/// Packs (rows of many compressed entries) are not expanded.
pub(crate) async fn rows_before(store: &Store, chain: &str, seq: i64, lines: i64) -> Result<Vec<LedgerRow>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM ledger WHERE chain = $1 AND seq < $2 \
         AND seq > (SELECT MAX(seq) FROM ledger WHERE chain = $1 AND seq < $2) - $3 ORDER BY seq"
    );
    intact_rows(store, &sql, &[chain.into(), seq.into(), lines.into()]).await
}

/// The location of a table row.
pub(crate) struct RowLocation {
    pub chain: String,
    pub seq: i64,
}

fn row_location(row: &CheckedRow) -> RowLocation {
    RowLocation { chain: row.text(0), seq: row.int(1) }
}

/// Returns the `ledger` table rows with these chain names and sequence numbers. Fails if one is damaged.
pub(crate) async fn rows_at(store: &Store, locations: &[RowLocation]) -> Result<Vec<LedgerRow>, Error> {
    let sql = format!(
        "SELECT {COLUMNS} FROM {{rows}} CROSS JOIN ledger WHERE chain = value ->> 0 AND seq = CAST(value ->> 1 AS BIGINT)"
    );
    intact_rows(store, &sql, &[Arg::rows(locations.iter().map(|location| (&location.chain, location.seq)))]).await
}

/// Lists the names of the audit ledger's hash chains that have rows in the database, with or without a signed head.
///
/// # Errors
/// The database failed.
pub async fn chains_with_rows(store: &Store) -> Result<Vec<String>, Error> {
    let rows = checked::read(store, "t", &checked::distinct_values_sql("ledger", "chain", "one"), &[]).await?;
    Ok(rows.iter().filter(|row| row.is_intact).map(|row| row.text(0)).collect())
}

/// Finds damaged ledger rows whose `chain` column is not valid text, and returns the location of the first row for each such
/// value. Only SQLite can store such values.
pub(crate) async fn rows_with_damaged_chain(store: &Store) -> Result<Vec<RowLocation>, Error> {
    let sql = checked::distinct_values_sql(
        "ledger",
        "chain",
        "one, CAST((SELECT MIN(seq) FROM ledger WHERE chain = one AND seq BETWEEN 0 AND $1) AS INTEGER)",
    );
    let rows = checked::read(store, "tn", &sql, &[MAX_NUMBER.into()]).await?;
    Ok(rows.iter().filter(|row| !row.is_intact).map(row_location).collect())
}

/// The highest sequence number of a chain in the database, which is 0 without rows.
pub(crate) struct LastSeq {
    pub seq: i64,
    pub is_intact: bool,
}

/// Returns the highest sequence number among a ledger chain's rows in the database, or 0 if it has none, and whether that value
/// is undamaged.
pub(crate) async fn last_seq(store: &Store, chain: &str) -> Result<Option<LastSeq>, Error> {
    let rows = checked::read(store, "n", "SELECT MAX(seq) FROM ledger WHERE chain = $1", &[chain.into()]).await?;
    Ok(rows.last().map(|row| LastSeq { seq: row.int(0), is_intact: row.is_intact }))
}

/// Returns the write time (Unix milliseconds) of a ledger chain's entry `seq`, or of the next one in the database. Returns
/// `None` if there is no such entry.
pub(crate) async fn write_time(store: &Store, chain: &str, seq: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM ledger WHERE chain = $1 AND seq >= $2 ORDER BY seq LIMIT 1";
    Ok(checked::read(store, "n", sql, &[chain.into(), seq.into()]).await?.first().map(|row| row.int(0)))
}

/// Returns the write time (Unix milliseconds) of a ledger chain's first row after the sequence number `seq`, or `None` if there
/// is none.
pub(crate) async fn write_time_after(store: &Store, chain: &str, seq: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT at FROM ledger WHERE chain = $1 AND seq > $2 ORDER BY seq LIMIT 1";
    Ok(checked::read(store, "n", sql, &[chain.into(), seq.into()]).await?.first().map(|row| row.int(0)))
}

/// Returns the highest sequence number in `(after, through]` among a ledger chain's rows written before `moment` (Unix
/// milliseconds), or `Some(0)` if there is none.
pub(crate) async fn last_seq_before(
    store: &Store,
    chain: &str,
    after: i64,
    through: i64,
    moment: i64,
) -> Result<Option<i64>, Error> {
    let sql = "SELECT MAX(seq) FROM ledger WHERE chain = $1 AND seq > $2 AND seq <= $3 AND at < $4";
    Ok(store.read(sql, &[chain.into(), after.into(), through.into(), moment.into()]).await?.first().map(|row| row.int(0)))
}

/// Returns whether a ledger chain has a row with a sequence number in `(after, through]` that was written before `moment` (Unix
/// milliseconds).
pub(crate) async fn has_row_before(store: &Store, chain: &str, after: i64, through: i64, moment: i64) -> Result<bool, Error> {
    let sql = "SELECT seq FROM ledger WHERE chain = $1 AND seq > $2 AND seq <= $3 AND at < $4 LIMIT 1";
    Ok(!store.read(sql, &[chain.into(), after.into(), through.into(), moment.into()]).await?.is_empty())
}

/// Returns the time (Unix milliseconds) before which all delivery entries of the audit ledger are archived, or `i64::MAX` if
/// none is left in the database. Receipt reports for earlier days are built from the archive.
pub(crate) async fn archived_until(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT (SELECT at FROM ledger l WHERE l.chain = h.chain ORDER BY l.chain, l.seq LIMIT 1) \
               FROM ledger_head h WHERE h.chain LIKE 'deliver.%'";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.int(0)).filter(|at| *at > 0).min().unwrap_or(i64::MAX))
}

/// Scans a ledger chain for a `delivered` or `parked` row whose body contains the delivery or occurrence `id`. Returns that
/// row's event id, or `None`.
pub(crate) async fn event_of_delivery(store: &Store, chain: &str, id: &str) -> Result<Option<String>, Error> {
    let sql =
        "SELECT event_id FROM ledger WHERE chain = $1 AND kind IN ('delivered', 'parked') AND body LIKE '%' || $2 || '%' LIMIT 1";
    Ok(checked::read(store, "t", sql, &[chain.into(), id.into()]).await?.first().map(|row| row.text(0)))
}

/// The head of a chain: its last sequence number and hash.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainHead {
    pub chain: String,
    pub seq: i64,
    pub hash: String,
}

/// A signed head or checkpoint. The values of a damaged one only help to locate it.
pub(crate) struct StoredHead {
    pub head: ChainHead,
    pub signature: String,
    pub is_intact: bool,
}

async fn stored_heads(store: &Store, sql: &str, args: &[Arg]) -> Result<Vec<StoredHead>, Error> {
    let stored = |row: &CheckedRow| StoredHead {
        head: ChainHead { chain: row.text(0), seq: row.int(1), hash: row.text(2) },
        signature: row.text(3),
        is_intact: row.is_intact,
    };
    Ok(checked::read(store, "tntt", sql, args).await?.iter().map(stored).collect())
}

/// Returns the number of entries in each chain, including archived ones.
///
/// # Errors
/// The database failed.
pub async fn lengths(store: &Store) -> Result<BTreeMap<String, i64>, Error> {
    Ok(heads(store).await?.into_iter().map(|stored| (stored.head.chain, stored.head.seq)).collect())
}

/// Returns the signed head (last sequence number and hash) of every ledger chain that has entries, ordered by chain name.
pub(crate) async fn heads(store: &Store) -> Result<Vec<StoredHead>, Error> {
    stored_heads(store, "SELECT chain, seq, hash, signature FROM ledger_head WHERE seq > 0 ORDER BY chain", &[]).await
}

/// Returns the signed head (last sequence number and hash) of every ledger chain, and all checkpoints, which are earlier signed
/// heads.
pub(crate) async fn heads_and_checkpoints(store: &Store) -> Result<Vec<StoredHead>, Error> {
    let sql =
        "SELECT chain, seq, hash, signature FROM ledger_head UNION ALL SELECT chain, seq, hash, signature FROM ledger_checkpoint";
    stored_heads(store, sql, &[]).await
}

/// Returns the signed positions needed to verify a ledger chain from the sequence number `from` to `last`. These are its head,
/// and its checkpoints (earlier signed heads) up to the first at or after `last`. Positions before `from` are left out. One
/// statement reads both tables, because a writer updates both.
pub(crate) async fn heads_around(store: &Store, chain: &str, from: i64, last: i64) -> Result<Vec<StoredHead>, Error> {
    let sql = "SELECT chain, seq, hash, signature FROM ledger_head WHERE chain = $1 AND seq >= $2 \
     UNION ALL SELECT chain, seq, hash, signature FROM ledger_checkpoint WHERE chain = $1 AND seq >= $2 \
     AND seq <= COALESCE((SELECT MIN(seq) FROM ledger_checkpoint WHERE chain = $1 AND seq >= $3), $3)";
    stored_heads(store, sql, &[chain.into(), from.into(), last.into()]).await
}

/// Lists the names of the audit ledger's hash chains that have a row in `ledger_head`.
pub(crate) async fn chains_with_head(store: &Store) -> Result<Vec<String>, Error> {
    Ok(checked::read(store, "t", "SELECT chain FROM ledger_head", &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// Lists the names of the audit ledger chains that may be archived: the routing and delivery chains, which hold nearly all
/// rows. Chains of user decisions and views are never archived.
pub(crate) async fn archivable_chains(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT chain FROM ledger_head WHERE chain LIKE 'router.%' OR chain LIKE 'deliver.%' ORDER BY chain";
    Ok(store.read(sql, &[]).await?.iter().map(|row| row.text(0)).collect())
}

/// The sequence numbers of a chain's last row and of its head. Each is 0 if it is missing.
pub(crate) struct ChainEnd {
    pub last_row: i64,
    pub head: i64,
}

/// Returns the sequence numbers of a ledger chain's last table row and of its signed head, each 0 if missing. One statement
/// reads both, so that they are consistent.
pub(crate) async fn chain_end(store: &Store, chain: &str) -> Result<Option<ChainEnd>, Error> {
    let sql = "SELECT (SELECT MAX(seq) FROM ledger WHERE chain = $1), (SELECT MAX(seq) FROM ledger_head WHERE chain = $1)";
    let rows = checked::read(store, "nn", sql, &[chain.into()]).await?;
    Ok(rows.first().map(|row| ChainEnd { last_row: row.int(0), head: row.int(1) }))
}

/// The head from which a writer continues, or which it writes.
pub(crate) struct WriterHead {
    pub seq: i64,
    pub hash: String,
    pub signature: String,
}

fn writer_head(row: &Row) -> WriterHead {
    WriterHead { seq: row.int(0), hash: row.text(1), signature: row.text(2) }
}

/// Returns the last sequence number, hash and signature of an audit ledger chain, or `None` for a chain that was never written.
pub(crate) async fn head(store: &Store, chain: &str) -> Result<Option<WriterHead>, Error> {
    let sql = "SELECT seq, hash, signature FROM ledger_head WHERE chain = $1";
    Ok(store.read(sql, &[chain.into()]).await?.first().map(writer_head))
}

/// Locks and returns the head (last sequence number, hash and signature) of an audit ledger chain. For a new chain it creates
/// an unsigned placeholder, which the transaction must replace.
pub(crate) async fn lock_or_create_head(tx: &mut Tx, chain: &str) -> Result<Option<WriterHead>, Error> {
    let sql = "INSERT INTO ledger_head (chain, seq, hash, signature) VALUES ($1, 0, $2, '') \
               ON CONFLICT (chain) DO UPDATE SET seq = ledger_head.seq RETURNING seq, hash, signature";
    Ok(tx.read(sql, &[chain.into(), GENESIS.into()]).await?.first().map(writer_head))
}

/// Stores `head` as the new signed end of an audit ledger chain. The transaction fails with a conflict if the stored head is
/// not at `old_seq`, because another writer has appended.
pub(crate) async fn move_head(tx: &mut Tx, chain: &str, old_seq: i64, head: &WriterHead) -> Result<(), Error> {
    let args = [chain.into(), head.seq.into(), head.hash.as_str().into(), head.signature.as_str().into(), old_seq.into()];
    let sql = "INSERT INTO ledger_head (chain, seq, hash, signature) VALUES ($1, $2, $3, $4) \
                   ON CONFLICT (chain) DO UPDATE SET seq = excluded.seq, hash = excluded.hash, signature = excluded.signature \
                   WHERE ledger_head.seq = $5";
    tx.put_one(sql, args, format!("ledger chain `{chain}` has another writer")).await
}

/// Keeps a ledger chain's signed `head` as a checkpoint, against which verification checks the chain later. `at` is the write
/// time in Unix milliseconds.
pub(crate) async fn insert_checkpoint(tx: &mut Tx, chain: &str, head: WriterHead, at: i64) -> Result<(), Error> {
    let args = [chain.into(), head.seq.into(), head.hash.into(), at.into(), head.signature.into()];
    tx.put("INSERT INTO ledger_checkpoint (chain, seq, hash, at, signature) VALUES ($1, $2, $3, $4, $5)", args).await
}

/// Copies a ledger chain's stored head, with its existing signature, to a checkpoint dated `at` (Unix milliseconds). Does
/// nothing unless the head is still at the sequence number `seq`.
pub(crate) async fn copy_head_to_checkpoint(tx: &mut Tx, chain: &str, seq: i64, at: i64) -> Result<(), Error> {
    // Lock the head, so that a key rotation has either re-signed it already or waits and then finds the checkpoint.
    tx.put("UPDATE ledger_head SET seq = seq WHERE chain = $1", [chain.into()]).await?;
    let sql = "INSERT INTO ledger_checkpoint (chain, seq, hash, at, signature) \
               SELECT chain, seq, hash, CAST($3 AS BIGINT), signature FROM ledger_head WHERE chain = $1 AND seq = $2 ON CONFLICT DO NOTHING";
    tx.put(sql, [chain.into(), seq.into(), at.into()]).await
}

/// A row of `ledger_root`.
pub(crate) struct StoredRoot {
    pub seq: i64,
    pub json: String,
    pub is_intact: bool,
}

fn stored_root(row: &CheckedRow) -> StoredRoot {
    StoredRoot { seq: row.int(0), json: row.text(1), is_intact: row.is_intact }
}

/// Returns all stored ledger roots (signed snapshots of the heads of all chains), oldest first.
pub(crate) async fn roots(store: &Store) -> Result<Vec<StoredRoot>, Error> {
    let sql = "SELECT seq, root FROM ledger_root ORDER BY seq";
    Ok(checked::read_if_exists(store, "ledger_root", "nt", sql, &[]).await?.iter().map(stored_root).collect())
}

/// Returns the last stored ledger root (a signed snapshot of the heads of all chains), if any. Ignores rows whose number is
/// implausibly large, after which no further root could be stored.
pub(crate) async fn newest_root(store: &Store) -> Result<Option<StoredRoot>, Error> {
    let sql = "SELECT seq, root FROM ledger_root WHERE seq < $1 ORDER BY seq DESC LIMIT 1";
    Ok(checked::read(store, "nt", sql, &[MAX_NUMBER.into()]).await?.first().map(stored_root))
}

/// Stores the JSON of a ledger root (a signed snapshot of the heads of all chains) under the number `seq`, unless that number
/// is taken.
pub(crate) async fn insert_root(store: &Store, seq: i64, json: String) -> Result<(), Error> {
    let sql = "INSERT INTO ledger_root (seq, root) VALUES ($1, $2) ON CONFLICT DO NOTHING";
    store.write(sql, &[seq.into(), json.into()]).await.map(drop)
}

/// Replaces the JSON of the ledger root (a signed snapshot of the heads of all chains) numbered `seq`. Returns 1, or 0 if there
/// is no such root.
pub(crate) async fn replace_root(store: &Store, seq: i64, json: String) -> Result<u64, Error> {
    store.write("UPDATE ledger_root SET root = $2 WHERE seq = $1", &[seq.into(), json.into()]).await
}

/// Rows of the pack index of one chain: `(id prefix, pack)` to the concatenated id suffixes.
pub(crate) type PackIndexRows = BTreeMap<(String, i64), String>;

fn pack_index_args(chain: &str, rows: &PackIndexRows) -> Option<[Arg; 2]> {
    (!rows.is_empty()).then(|| [Arg::rows(rows), chain.into()])
}

/// Inserts `rows` into the index that maps event ids to the packs (rows of many compressed entries) of a ledger chain.
pub(crate) async fn insert_pack_index(tx: &mut Tx, chain: &str, rows: &PackIndexRows) -> Result<(), Error> {
    let Some(args) = pack_index_args(chain, rows) else { return Ok(()) };
    let sql = "INSERT INTO ledger_near (near, seq, chain, tails) SELECT value ->> 0, CAST(value ->> 1 AS BIGINT), $2, value ->> 2 FROM {rows}";
    tx.put(sql, args).await
}

/// Deletes `rows` from the index that maps event ids to the packs (rows of many compressed entries) of a ledger chain.
pub(crate) async fn delete_pack_index(tx: &mut Tx, chain: &str, rows: &PackIndexRows) -> Result<(), Error> {
    let Some(args) = pack_index_args(chain, rows) else { return Ok(()) };
    let sql = "DELETE FROM ledger_near WHERE (near, seq, chain) IN \
                   (SELECT CAST(value ->> 0 AS TEXT), CAST(value ->> 1 AS BIGINT), CAST($2 AS TEXT) FROM {rows})";
    tx.put(sql, args).await
}

/// Returns the sequence numbers of a ledger chain's packs (rows of many compressed entries) that still exist, but for which one
/// of the expected index `rows` is missing or different.
pub(crate) async fn unindexed_packs(store: &Store, chain: &str, rows: &PackIndexRows) -> Result<Vec<i64>, Error> {
    let Some(args) = pack_index_args(chain, rows) else { return Ok(Vec::new()) };
    let sql = "SELECT seq FROM ledger WHERE chain = $2 AND seq IN (SELECT CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE NOT EXISTS \
                   (SELECT 1 FROM ledger_near n WHERE n.near = value ->> 0 AND n.seq = CAST(value ->> 1 AS BIGINT) AND n.chain = $2 \
                   AND n.tails = value ->> 2)) ORDER BY seq";
    Ok(store.read(sql, &args).await?.iter().map(|row| row.int(0)).collect())
}

/// Returns the locations of the packs (ledger rows of many compressed entries) that may contain an event, given `(prefix,
/// suffix)` pairs of event ids.
pub(crate) async fn find_packs(store: &Store, keys: &[(&str, &str)]) -> Result<Vec<RowLocation>, Error> {
    // `replace` is the only literal substring search that both databases have.
    let sql = "SELECT DISTINCT n.chain, n.seq FROM {rows} CROSS JOIN ledger_near n \
               WHERE n.near = value ->> 0 AND replace(n.tails, value ->> 1, '') <> n.tails";
    let packs = checked::read_if_exists(store, "ledger_near", "tn", sql, &[Arg::rows(keys)]).await?;
    Ok(checked::require_intact("ledger_near", packs)?.iter().map(row_location).collect())
}

const AGREEMENT_ENTRIES: &str = "SELECT body, at FROM ledger WHERE chain = $1 AND kind = 'agreed' ORDER BY seq";

/// A ledger entry that records a change of an agreement.
pub struct AgreementEntry {
    /// JSON.
    pub body: String,
    pub at: i64,
}

/// Returns the audit ledger entries in `chain` that record an added, changed or removed sharing agreement, oldest first.
pub async fn agreement_entries(store: &Store, chain: &str) -> Result<Vec<AgreementEntry>, Error> {
    let rows = store.read(AGREEMENT_ENTRIES, &[chain.into()]).await?;
    Ok(rows.iter().map(|row| AgreementEntry { body: row.text(0), at: row.int(1) }).collect())
}

/// Returns the audit ledger entries in `chain` that record an added, changed or removed sharing agreement, oldest first, inside
/// a transaction.
pub async fn agreement_entries_in(tx: &mut Tx, chain: &str) -> Result<Vec<AgreementEntry>, Error> {
    let rows = tx.read(AGREEMENT_ENTRIES, &[chain.into()]).await?;
    Ok(rows.iter().map(|row| AgreementEntry { body: row.text(0), at: row.int(1) }).collect())
}

/// Returns the total number of entries in all chains of the audit ledger, including archived entries.
pub async fn total_entries(store: &Store) -> Result<i64, Error> {
    let sql = "SELECT CAST(COALESCE(SUM(seq), 0) AS BIGINT) FROM ledger_head";
    Ok(store.read(sql, &[]).await?.first().map_or(0, |row| row.int(0)))
}

/// Returns the JSON bodies of the audit ledger's `decided` entries (decisions made by users) with this event ID, newest first.
///
/// # Errors
/// The database failed.
pub async fn decision_bodies(store: &Store, event_id: &str) -> Result<Vec<String>, Error> {
    let sql = "SELECT body FROM ledger WHERE event_id = $1 AND kind = 'decided' ORDER BY at DESC, seq DESC";
    Ok(store.read(sql, &[event_id.into()]).await?.iter().map(|row| row.text(0)).collect())
}

/// Returns the JSON bodies of the audit ledger's `seen` entries (a user viewed personal data) for `event_id` that were written
/// after `since` (Unix milliseconds).
///
/// # Errors
/// The database failed.
pub async fn access_bodies_since(store: &Store, event_id: &str, since: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT body FROM ledger WHERE event_id = $1 AND kind = 'seen' AND at > $2";
    let rows = store.read(sql, &[event_id.into(), since.into()]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// Counts the audit ledger entries with this `event_id` that have a table row of their own. Entries that are compressed
/// together in a pack, or archived, are not counted.
///
/// # Errors
/// The database failed.
pub async fn count_entries_of_event(store: &Store, event_id: &str) -> Result<i64, Error> {
    let sql = "SELECT COUNT(*) FROM ledger WHERE event_id = $1";
    let rows = store.read(sql, &[event_id.into()]).await?;
    Ok(rows.first().map_or(0, |row| row.int(0)))
}

/// Returns the names of the audit ledger chains that routers write (`router.*`).
///
/// # Errors
/// The database failed.
pub async fn router_chain_names(store: &Store) -> Result<Vec<String>, Error> {
    let sql = "SELECT chain FROM ledger_head WHERE chain LIKE 'router.%'";
    let rows = store.read(sql, &[]).await?;
    Ok(rows.iter().map(|row| row.text(0)).collect())
}

/// SQL condition that matches one of [`AuditQuery::officer_patterns`].
/// It uses `lower` because `LIKE` is case-sensitive on PostgreSQL but not on SQLite.
pub const OFFICER_CONDITION: &str = "($1 = '' OR lower(body) LIKE lower($1) ESCAPE '!' OR lower(body) LIKE lower($2) ESCAPE '!' \
     OR lower(body) LIKE lower($3) ESCAPE '!')";

/// The part of one chain that an [`AuditQuery`] reads.
pub struct AuditWindow {
    pub chain: &'static str,
    /// The range of sequence numbers. The start is exclusive and the end inclusive.
    pub after: i64,
    pub up_to: i64,
    /// Whether to read only the access entries.
    pub only_accesses: bool,
}

/// Selects entries for one table of the audit log page.
pub struct AuditQuery<'a> {
    pub windows: Vec<AuditWindow>,
    /// The chains whose access entries belong in the table of accesses.
    pub access_chains: [&'static str; 2],
    /// Whether to select those access entries, or all other entries.
    pub wants_accesses: bool,
    /// `LIKE` patterns that match one officer's entries, or empty strings for all officers.
    pub officer_patterns: &'a [String; 3],
    /// Maximum number of entries read from each window, newest first.
    pub limit: usize,
}

/// A ledger entry as the audit log page shows it.
pub struct AuditRow {
    pub at: i64,
    pub event_id: String,
    pub kind: String,
    pub system: String,
    pub body: String,
    /// The entry's reference, as `chain#seq`.
    pub proof: String,
}

impl AuditQuery<'_> {
    fn source(&self) -> String {
        // `Continued` entries describe the chain itself, and are checked by the verification.
        let all = format!("kind <> '{}'", crate::Kind::Continued.as_str());
        let is_seen = format!("kind = '{}'", crate::Kind::Seen.as_str());
        let limit = self.limit;
        let newest = |&AuditWindow { chain, after: from, up_to: to, only_accesses }: &AuditWindow| {
            let kinds = if only_accesses { &is_seen } else { &all };
            format!(
                "SELECT * FROM (SELECT at, kind, event_id, body, chain, seq, system FROM ledger WHERE chain = '{chain}' \
             AND seq > {from} AND seq <= {to} AND {kinds} AND {OFFICER_CONDITION} ORDER BY seq DESC LIMIT {limit}) AS of_{chain}"
            )
        };
        let [first, second] = self.access_chains;
        let is_access = format!("chain IN ('{first}', '{second}') AND {is_seen}");
        let wanted = if self.wants_accesses { is_access } else { format!("NOT ({is_access})") };
        let parts = self.windows.iter().map(newest).collect::<Vec<_>>().join(" UNION ALL ");
        format!("FROM ({parts}) AS log WHERE {wanted}")
    }

    fn args(&self) -> [Arg; 3] {
        self.officer_patterns.each_ref().map(|text| text.as_str().into())
    }

    /// Counts the audit ledger entries that this query selects for the audit log page, up to `limit` per chain.
    ///
    /// # Errors
    /// The database failed.
    pub async fn count(&self, store: &Store) -> Result<usize, Error> {
        let log = self.source();
        let count = store.read(&format!("SELECT COUNT(*) {log}"), &self.args()).await?.first().map_or(0, |row| row.int(0));
        Ok(usize::try_from(count).unwrap_or_default())
    }

    /// Loads the audit ledger entries that this query selects, newest first. `range` gives the zero-based positions of the
    /// page.
    ///
    /// # Errors
    /// The database failed.
    pub async fn page(&self, store: &Store, range: Range<usize>) -> Result<Vec<AuditRow>, Error> {
        let log = self.source();
        let sql = format!(
            "SELECT at, kind, event_id, body, chain, seq, system {log} ORDER BY at DESC, seq DESC LIMIT {} OFFSET {}",
            range.len(),
            range.start
        );
        let written = |row: &Row| {
            let [kind, event_id, body, chain, system] = [1, 2, 3, 4, 6].map(|column| row.text(column));
            AuditRow { at: row.int(0), kind, system, event_id, body, proof: format!("{chain}#{}", row.int(5)) }
        };
        Ok(store.read(&sql, &self.args()).await?.iter().map(written).collect())
    }
}
