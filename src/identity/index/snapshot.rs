//! Snapshots of the in-memory index, stored in the database, from which a router starts without reading every statement.
//!
//! Any router may write the next snapshot. It holds the in-memory index only while it encodes one section, and never takes the
//! decision lock.

use super::{StoreIndex, encoding::Chunks, match_context::MatchContext, memory_index::MemoryIndex};
use crate::repository::{self, SnapshotHeader};
use db::{Error, Store};
use model::clock;

/// The number of changes that are worth a snapshot. Fewer are read from the tables in a second or two.
const MIN_CHANGES: i64 = 20_000;
/// The age at which a snapshot is replaced after any change, in milliseconds.
const MAX_AGE_MS: i64 = 86_400_000;
/// How long the snapshot of another build is kept, so that two builds do not keep replacing each other's during an upgrade.
const OTHER_BUILD_AGE_MS: i64 = 600_000;
/// The time after which an unfinished snapshot counts as abandoned, in milliseconds.
const ABANDONED_AFTER_MS: i64 = 3_600_000;
/// Number of chunks that one transaction writes.
const CHUNKS_PER_WRITE: usize = 32;

impl StoreIndex {
    /// Saves a snapshot if the index has grown by a quarter since the last one, or has changed and that one is a day old.
    /// Returns whether it saved one.
    ///
    /// # Errors
    /// The database failed. The previous snapshot stays in use.
    pub async fn save_snapshot_if_due(&self) -> Result<bool, Error> {
        let changes = self.memory.lock().await.changes();
        if changes < MIN_CHANGES {
            return Ok(false);
        }
        let last = repository::complete_snapshot(&self.store).await?;
        if last.is_some_and(|last| !is_outdated(&last, self.context.fingerprint(), changes, clock::millis())) {
            return Ok(false);
        }
        self.save_snapshot().await
    }

    /// Saves a snapshot of the in-memory index, and deletes the older snapshot and the deltas that the new one includes.
    /// Returns false if another router is writing a snapshot.
    ///
    /// # Errors
    /// The database failed. The previous snapshot stays in use until the new one is complete.
    pub async fn save_snapshot(&self) -> Result<bool, Error> {
        let (store, now) = (&self.store, clock::millis());
        let id = repository::complete_snapshot(store).await?.map_or(now, |last| now.max(last.id + 1));
        let mut index = self.memory.lock().await;
        self.bring_up_to_date(&mut index, &|_, _| {}).await?;
        let (fingerprint, revision) = (self.context.fingerprint().to_owned(), index.revision.unwrap_or_default());
        let header = SnapshotHeader { id, fingerprint, revision, changes: index.changes() };
        // A failover that loses the revision also loses this later row, and the snapshot then cannot be finished.
        if !repository::begin_snapshot(store, &header, now - ABANDONED_AFTER_MS).await? {
            return Ok(false);
        }
        let mut chunks = Chunks::new(&self.context, id, revision);
        let first = index.encode_section(0);
        drop(index);
        write_section(store, id, &mut chunks, first).await?;
        for section in 1..MemoryIndex::SECTIONS {
            let bytes = self.lock_memory_index().await?.encode_section(section);
            write_section(store, id, &mut chunks, bytes).await?;
        }
        repository::finish_snapshot(store, id).await?;
        repository::delete_snapshots_before(store, id).await?;
        // The delta of the snapshot's own revision stays, because its ID shows that the snapshot belongs to this database.
        repository::delete_deltas_before(store, revision).await?;
        Ok(true)
    }
}

/// Returns whether the snapshot `last` should be replaced by one of an index with this fingerprint and number of changes.
fn is_outdated(last: &SnapshotHeader, fingerprint: &str, changes: i64, now: i64) -> bool {
    let (age, added) = (now - last.id, changes - last.changes);
    if last.fingerprint == fingerprint {
        added >= MIN_CHANGES.max(last.changes / 4) || (added > 0 && age >= MAX_AGE_MS)
    } else {
        age >= OTHER_BUILD_AGE_MS
    }
}

async fn write_section(store: &Store, id: i64, chunks: &mut Chunks<'_>, section: Vec<u8>) -> Result<(), Error> {
    let first_part = chunks.part;
    let sealed = chunks.seal(&section)?;
    drop(section);
    for (page, part) in sealed.chunks(CHUNKS_PER_WRITE).zip((first_part..).step_by(CHUNKS_PER_WRITE)) {
        repository::insert_snapshot_chunks(store, id, part, page).await?;
    }
    Ok(())
}

/// Loads the in-memory index from the snapshot. Returns `None` if there is no snapshot that this process can use. A damaged
/// snapshot is discarded, so that a router writes a new one.
pub(super) async fn load(store: &Store, context: &MatchContext) -> Result<Option<Box<MemoryIndex>>, Error> {
    let header = repository::complete_snapshot(store).await?;
    let Some(header) = header.filter(|header| header.fingerprint == context.fingerprint()) else { return Ok(None) };
    if let Some(index) = read(store, context, &header).await?
        && !index.has_diverged(&repository::head(store, header.revision).await?)
    {
        tracing::info!("loaded the person index from its snapshot");
        return Ok(Some(index));
    }
    tracing::warn!("the snapshot of the person index is damaged or was just replaced, reading the tables instead");
    repository::discard_snapshot(store, header.id).await?;
    Ok(None)
}

async fn read(store: &Store, context: &MatchContext, header: &SnapshotHeader) -> Result<Option<Box<MemoryIndex>>, Error> {
    let mut index = Box::new(MemoryIndex::new(&context.rules));
    let (mut chunks, mut section) = (Chunks::new(context, header.id, header.revision), 0);
    while section < MemoryIndex::SECTIONS {
        let page = repository::snapshot_chunks(store, header.id, chunks.part).await?;
        let Some(sections) = chunks.open(page.iter()).filter(|_| !page.is_empty()) else { return Ok(None) };
        for bytes in sections {
            if index.decode_section(section, &bytes).is_none() {
                return Ok(None);
            }
            section += 1;
        }
    }
    index.revision = Some(header.revision);
    Ok(Some(index))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_is_replaced_after_growth_a_day_or_an_upgrade() {
        let last = SnapshotHeader { id: 0, fingerprint: "this".to_owned(), revision: 1, changes: 1_000_000 };
        for (fingerprint, changes, age, expected) in [
            ("this", 1_249_999, MAX_AGE_MS - 1, false),
            ("this", 1_250_000, 0, true),
            ("this", 1_000_001, MAX_AGE_MS, true),
            ("this", 1_000_000, 9 * MAX_AGE_MS, false),
            ("other", 2_000_000, OTHER_BUILD_AGE_MS - 1, false),
            ("other", 1_000_000, OTHER_BUILD_AGE_MS, true),
        ] {
            assert_eq!(is_outdated(&last, fingerprint, changes, age), expected, "{fingerprint} {changes} {age}");
        }
    }
}
