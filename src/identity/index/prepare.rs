//! Builds the in-memory index from the database when a router starts, and catches it up before each decision.

use std::sync::atomic::Ordering;

use tokio::sync::MutexGuard;

use super::{
    StoreIndex, load,
    match_context::MatchContext,
    memory_index::{MemoryIndex, seq_index},
    number::Class,
    standard::NormalisedQuery,
};
use crate::repository;
use db::{Error, Store, Tx};

/// Number of other processes' decisions that are applied in one step.
const REVISIONS_PER_STEP: i64 = 32;

impl StoreIndex {
    /// Builds the in-memory index from the database. Call it before first use, or the first batch waits for it. `progress`
    /// receives the number of records done and the total.
    ///
    /// # Errors
    /// The cryptographic keys do not match, or the database failed.
    pub async fn prepare(&self, progress: &(dyn Fn(u64, u64) + Send + Sync)) -> Result<(), Error> {
        self.keys_checked.get_or_try_init(|| self.check_keys()).await?;
        self.is_preparing.store(true, Ordering::Relaxed);
        drop(self.lock_memory_index(progress).await?);
        self.refresh().await?;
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
        let revision = repository::current_revision(&self.store).await?;
        if forget_if_ahead(&self.context, &mut index, revision) {
            drop(index);
            return self.lock_memory_index(&|_, _| {}).await.map(drop);
        }
        if index.revision.is_some_and(|applied| applied < revision) {
            catch_up(&mut self.store.begin().await?, &self.context, &mut index, revision).await?;
            self.bytes.store(index.bytes(), Ordering::Relaxed);
        }
        Ok(())
    }

    /// Locks the in-memory person index, first building it from the database if necessary. During a build, `progress` receives
    /// the number of source records done and the total.
    pub(super) async fn lock_memory_index(
        &self,
        progress: &(dyn Fn(u64, u64) + Send + Sync),
    ) -> Result<MutexGuard<'_, MemoryIndex>, Error> {
        let mut index = self.memory.lock().await;
        if index.revision.is_none() {
            *index = build(&self.store, &self.context, progress).await?;
            self.bytes.store(index.bytes(), Ordering::Relaxed);
        }
        Ok(index)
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
    repository::scan_name_counts(store, |name| set_name_count(&mut index, &name)).await?;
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

/// Clears the in-memory person index if it is ahead of the database's `revision`, as after a failover to a lagging standby.
/// Returns whether it did.
///
/// Otherwise the index would return persons who do not exist, and map ID numbers to index positions that other persons get
/// next.
pub(super) fn forget_if_ahead(context: &MatchContext, index: &mut MemoryIndex, revision: i64) -> bool {
    let is_ahead = index.revision.is_some_and(|applied| applied > revision);
    if is_ahead {
        tracing::error!("the database has lost identity decisions, rebuilding the in-memory person index");
        *index = MemoryIndex::new(&context.rules);
    }
    is_ahead
}

/// Updates the in-memory person index with the changes that other processes stored, up to `revision` (the database's count of
/// identity decisions). A person who changed again after that is updated by a later call.
pub(super) async fn catch_up(tx: &mut Tx, context: &MatchContext, index: &mut MemoryIndex, revision: i64) -> Result<(), Error> {
    let Some(mut applied) = index.revision.filter(|applied| *applied != revision) else { return Ok(()) };
    while applied < revision {
        let next = revision.min(applied + REVISIONS_PER_STEP);
        apply_changes(tx, context, index, applied, next).await?;
        applied = next;
    }
    index.revision = Some(revision);
    Ok(())
}

async fn apply_changes(
    tx: &mut Tx,
    context: &MatchContext,
    index: &mut MemoryIndex,
    after: i64,
    until: i64,
) -> Result<(), Error> {
    let mut active = Vec::new();
    for row in repository::persons_changed_between(tx, after, until).await? {
        match row.merged_into {
            0 => active.push(seq_index(row.seq)),
            new => index.redirect(seq_index(row.seq), seq_index(new)),
        }
    }
    for page in active.chunks(load::PAGE) {
        load::read(tx, context, page).await?.iter().for_each(|state| index.update_person(state));
    }
    repository::numbers_released_between(tx, after, until).await?.iter().for_each(|hash| index.release(hash));
    for moved in repository::statements_moved_between(tx, after, until).await? {
        index.put(&context.open_index_entry(&moved.sealed)?, seq_index(moved.seq));
    }
    for name in repository::name_counts_changed_between(tx, after, until).await? {
        set_name_count(index, &name);
    }
    Ok(())
}

fn set_name_count(index: &mut MemoryIndex, name: &repository::NameCount) {
    index.names.insert(name.hash, u32::try_from(name.records).unwrap_or(u32::MAX));
}
