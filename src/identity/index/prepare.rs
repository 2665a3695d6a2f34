//! Loads the in-memory index when a router starts, and keeps it current.

use std::sync::atomic::Ordering;

use tokio::sync::MutexGuard;

use super::{
    StoreIndex,
    catch_up::{REVISIONS_PER_STEP, catch_up},
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::Class,
    snapshot,
    standard::NormalisedQuery,
};
use crate::repository::{self, Reader};
use db::{Error, Store, Tx};

impl StoreIndex {
    /// Loads the in-memory index from its snapshot, or else builds it from the tables. Call it before first use, or the first
    /// batch waits for it. During a build, `progress` receives the number of records done and the total.
    ///
    /// # Errors
    /// The cryptographic keys do not match, or the database failed.
    pub async fn prepare(&self, progress: &(dyn Fn(u64, u64) + Send + Sync)) -> Result<(), Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        self.is_preparing.store(true, Ordering::Relaxed);
        self.bring_up_to_date(&mut *self.memory.lock().await, progress).await?;
        self.is_preparing.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Applies other processes' identity decisions (links, merges and splits) to the in-memory person index, without taking the
    /// decision lock. Otherwise a standby router would have days of changes to read at its first decision. Does nothing while
    /// the index is in use.
    ///
    /// # Errors
    /// The database failed.
    pub async fn refresh(&self) -> Result<(), Error> {
        let Ok(mut index) = self.memory.try_lock() else { return Ok(()) };
        self.bring_up_to_date(&mut index, &|_, _| {}).await
    }

    /// Locks the in-memory person index, first loading it if necessary.
    pub(super) async fn lock_memory_index(&self) -> Result<MutexGuard<'_, MemoryIndex>, Error> {
        let mut index = self.memory.lock().await;
        if index.revision.is_none() {
            self.bring_up_to_date(&mut index, &|_, _| {}).await?;
        }
        Ok(index)
    }

    /// Loads the in-memory index if necessary and catches it up, outside any transaction. A long catch-up is repeated while the
    /// backlog shrinks, so that little remains to do under the decision lock.
    pub(super) async fn bring_up_to_date(
        &self,
        index: &mut MemoryIndex,
        progress: &(dyn Fn(u64, u64) + Send + Sync),
    ) -> Result<(), Error> {
        let (store, context) = (&self.store, &*self.context);
        let mut previous_backlog = i64::MAX;
        loop {
            let Some(applied) = index.revision else {
                Box::pin(load(store, context, index, progress)).await?;
                continue;
            };
            let head = repository::head(store, applied).await?;
            if forget_if_diverged(context, index, &head) {
                continue;
            }
            catch_up(Reader::Store(store), context, index, head.revision).await?;
            self.bytes.store(index.bytes(), Ordering::Relaxed);
            let backlog = head.revision - applied;
            if backlog <= REVISIONS_PER_STEP || backlog >= previous_backlog {
                return Ok(());
            }
            previous_backlog = backlog;
        }
    }

    /// Returns whether the initial load of the in-memory person index has started and not yet succeeded.
    pub fn is_preparing(&self) -> bool {
        self.is_preparing.load(Ordering::Relaxed)
    }

    /// Estimates the size of the in-memory index in bytes, without the cache of person states. Does not wait for a running
    /// decision.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Estimates the size of the in-memory index in bytes per person.
    pub async fn bytes_per_person(&self) -> usize {
        let index = self.memory.lock().await;
        index.bytes() / usize::try_from(index.last).unwrap_or_default().max(1)
    }
}

/// Replaces `index` with the snapshot, or with an index built from the tables if there is no usable snapshot.
async fn load(
    store: &Store,
    context: &MatchContext,
    index: &mut MemoryIndex,
    progress: &(dyn Fn(u64, u64) + Send + Sync),
) -> Result<(), Error> {
    *index = match snapshot::load(store, context).await? {
        Some(snapshot) => *snapshot,
        None => build(store, context, progress).await?,
    };
    Ok(())
}

/// Builds the in-memory person index from the database without a lock. Concurrent changes are applied later, because the index
/// remembers its starting revision. `progress` receives the number of source records done and the total.
async fn build(store: &Store, context: &MatchContext, progress: &(dyn Fn(u64, u64) + Send + Sync)) -> Result<MemoryIndex, Error> {
    let mut index = MemoryIndex::new(&context.rules);
    let all = repository::count_records(store).await?.unsigned_abs();
    let position = repository::index_position(store).await?;
    let (revision, last) = position.map_or((0, 0), |position| (position.revision, position.last_seq));
    index.last = last;
    let mut done = 0;
    repository::scan_statements(store, |page| {
        for statement in page {
            if let Some(sealed) = &statement.sealed {
                index.put(&context.open_index_entry(sealed)?, seq_index(statement.seq));
            }
            done += statement.records.unsigned_abs();
        }
        progress(done, all.max(done));
        Ok(())
    })
    .await?;
    // Moved statements are also indexed under their previous persons.
    repository::scan_moved_statements(store, |moved| {
        index.put(&context.open_index_entry(&moved.sealed)?, seq_index(moved.seq));
        Ok(())
    })
    .await?;
    repository::scan_numbers(store, |number| {
        index.set_holder(&number.holder.hash, seq_index(number.holder.seq), number.class == Class::Strong.as_str());
    })
    .await?;
    repository::scan_redirects(store, |redirect| index.redirect(seq_index(redirect.old), seq_index(redirect.new))).await?;
    repository::scan_name_counts(store, |name| index.set_name_count(&name)).await?;
    index.revision = Some(revision);
    Ok(index)
}

/// Builds a minimal in-memory person index that contains only the holders of the resident ID numbers in `queries`.
pub(super) async fn of_holders(tx: &mut Tx, context: &MatchContext, queries: &[&NormalisedQuery]) -> Result<MemoryIndex, Error> {
    let mut index = MemoryIndex::new(&context.rules);
    let numbers = queries.iter().filter_map(|query| Some(&query.evidence()?.hash)).collect();
    for holder in repository::holder_seqs(tx, numbers).await? {
        index.set_holder(&holder.hash, seq_index(holder.seq), false);
    }
    Ok(index)
}

/// Clears the in-memory person index if it has decisions that the database has lost. Returns whether it did.
///
/// Otherwise the index would return persons who do not exist, and map ID numbers to index positions that other persons get
/// next.
pub(super) fn forget_if_diverged(context: &MatchContext, index: &mut MemoryIndex, head: &repository::Head) -> bool {
    let has_diverged = index.has_diverged(head);
    if has_diverged {
        tracing::error!("the database has lost identity decisions, rebuilding the in-memory person index");
        *index = MemoryIndex::new(&context.rules);
    }
    has_diverged
}
