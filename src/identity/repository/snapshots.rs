//! Snapshots and deltas of the in-memory person index. Both are caches: a router that lacks them reads the other tables.

use super::access::{Reader, all, execute_rows, first};
use db::{Arg, Error, Store, Tx};

/// Number of chunks that one statement reads or deletes.
const PAGE: i64 = 256;

result_rows! {
    /// An encrypted chunk of the delta of one revision.
    pub(crate) struct DeltaChunk {
        revision: i64,
        id: i64,
        sealed: String,
    }

    /// The description of a snapshot.
    pub(crate) struct SnapshotHeader {
        /// The time when the writing began, in Unix milliseconds.
        id: i64,
        fingerprint: String,
        revision: i64,
        changes: i64,
    }
}

/// Stores the encrypted chunks of the delta that leads to `revision`.
pub(crate) async fn insert_delta(tx: &mut Tx, revision: i64, id: i64, chunks: &[String]) -> Result<(), Error> {
    let sql = "INSERT INTO identity_delta (revision, part, id, sealed) \
         SELECT $2, CAST(value ->> 1 AS BIGINT), $3, value ->> 0 FROM {rows}";
    execute_rows(tx, sql, chunks.iter().zip(0_i64..).collect(), &[revision.into(), id.into()]).await
}

/// Returns a page of the delta chunks of the revisions after `after`, up to and including `until`, in order. The page may end
/// inside a delta.
pub(crate) async fn delta_chunks(reader: Reader<'_>, after: i64, until: i64) -> Result<Vec<DeltaChunk>, Error> {
    let sql = "SELECT revision, id, sealed FROM identity_delta WHERE revision > $1 AND revision <= $2 \
         ORDER BY revision, part LIMIT $3";
    reader.read(sql, &[after.into(), until.into(), PAGE.into()]).await.map(all)
}

/// Deletes the deltas before `revision`, in short transactions.
pub(crate) async fn delete_deltas_before(store: &Store, revision: i64) -> Result<(), Error> {
    let sql = "DELETE FROM identity_delta WHERE revision < $1 \
         AND revision < (SELECT MIN(revision) FROM identity_delta) + $2";
    while store.write(sql, &[revision.into(), PAGE.into()]).await? > 0 {}
    Ok(())
}

/// Returns the header of the complete snapshot, if there is one.
pub(crate) async fn complete_snapshot(store: &Store) -> Result<Option<SnapshotHeader>, Error> {
    let sql = "SELECT id, fingerprint, revision, changes FROM identity_snapshot WHERE slot = 'complete'";
    store.read(sql, &[]).await.map(first)
}

/// Registers a snapshot as being written. Returns false if another one is being written that began at or after
/// `abandoned_before`, in Unix milliseconds.
pub(crate) async fn begin_snapshot(store: &Store, header: &SnapshotHeader, abandoned_before: i64) -> Result<bool, Error> {
    let sql = "INSERT INTO identity_snapshot (slot, id, fingerprint, revision, changes) VALUES ('writing', $1, $2, $3, $4) \
         ON CONFLICT (slot) DO UPDATE SET id = excluded.id, fingerprint = excluded.fingerprint, \
         revision = excluded.revision, changes = excluded.changes WHERE identity_snapshot.id < $5";
    let args: [Arg; 5] = [
        header.id.into(),
        header.fingerprint.as_str().into(),
        header.revision.into(),
        header.changes.into(),
        abandoned_before.into(),
    ];
    Ok(store.write(sql, &args).await? > 0)
}

/// Stores encrypted chunks of a snapshot, numbered from `first_part`.
pub(crate) async fn insert_snapshot_chunks(store: &Store, id: i64, first_part: i64, chunks: &[String]) -> Result<(), Error> {
    let sql = "INSERT INTO identity_snapshot_part (snapshot, part, sealed) \
         SELECT $2, CAST(value ->> 1 AS BIGINT), value ->> 0 FROM {rows}";
    let args = [Arg::rows(chunks.iter().zip(first_part..)), id.into()];
    store.write(sql, &args).await.map(drop)
}

/// Replaces the complete snapshot with the snapshot `id`. Fails with a conflict if that is no longer registered as being
/// written.
pub(crate) async fn finish_snapshot(store: &Store, id: i64) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    tx.execute("DELETE FROM identity_snapshot WHERE slot = 'complete'", &[]).await?;
    let sql = "UPDATE identity_snapshot SET slot = 'complete' WHERE slot = 'writing' AND id = $1";
    tx.put_one(sql, [Arg::from(id)], "another router took over the snapshot of the person index".to_owned()).await?;
    tx.commit().await
}

/// Deletes the header of the complete snapshot if it is `id`. Its chunks are deleted after the next snapshot.
pub(crate) async fn discard_snapshot(store: &Store, id: i64) -> Result<(), Error> {
    store.write("DELETE FROM identity_snapshot WHERE slot = 'complete' AND id = $1", &[id.into()]).await.map(drop)
}

/// Returns a page of the encrypted chunks of a snapshot, beginning with `first_part`.
pub(crate) async fn snapshot_chunks(store: &Store, id: i64, first_part: i64) -> Result<Vec<String>, Error> {
    let sql = "SELECT sealed FROM identity_snapshot_part WHERE snapshot = $1 AND part >= $2 ORDER BY part LIMIT $3";
    store.read(sql, &[id.into(), first_part.into(), PAGE.into()]).await.map(all)
}

/// Deletes the chunks of all snapshots that are older than `id`, in short transactions.
pub(crate) async fn delete_snapshots_before(store: &Store, id: i64) -> Result<(), Error> {
    let sql = "DELETE FROM identity_snapshot_part WHERE (snapshot, part) IN \
         (SELECT snapshot, part FROM identity_snapshot_part WHERE snapshot < $1 ORDER BY snapshot, part LIMIT $2)";
    while store.write(sql, &[id.into(), PAGE.into()]).await? > 0 {}
    Ok(())
}
