//! Applies the decisions of other processes to the in-memory index: from their deltas if possible, and else from the tables.
//!
//! A revision has no usable delta if it is a manual decision, if another build wrote it, or if a snapshot has replaced it.

use super::{
    encoding::Chunks,
    load,
    match_context::MatchContext,
    memory_index::{Changed, MemoryIndex, seq_index},
};
use crate::repository::{self, Reader};
use db::Error;

/// Number of revisions whose changes are read from the tables in one step.
pub(super) const REVISIONS_PER_STEP: i64 = 32;

/// Brings the in-memory index to `revision`, and returns what has changed.
pub(super) async fn catch_up(
    mut db: Reader<'_>,
    context: &MatchContext,
    index: &mut MemoryIndex,
    revision: i64,
) -> Result<Changed, Error> {
    let mut changed = Changed::default();
    while let Some(applied) = index.revision.filter(|applied| *applied < revision) {
        let page = repository::delta_chunks(db.by_ref(), applied, revision).await?;
        apply_deltas(&page, context, index, &mut changed);
        if index.revision == Some(applied) {
            read_tables(db.by_ref(), context, index, applied, revision).await?;
            changed.is_everything = true;
        }
    }
    Ok(changed)
}

/// Applies the deltas in `page` up to the first revision that is missing, incomplete or unreadable.
fn apply_deltas(page: &[repository::DeltaChunk], context: &MatchContext, index: &mut MemoryIndex, changed: &mut Changed) {
    for chunks in page.chunk_by(|one, next| one.revision == next.revision) {
        let (revision, id) = (chunks[0].revision, chunks[0].id);
        if index.revision != Some(revision - 1) {
            return;
        }
        let messages = Chunks::new(context, id, revision).open(chunks.iter().map(|chunk| &chunk.sealed));
        if let Some([delta]) = messages.as_deref() {
            index.apply_delta(delta, revision, id, changed);
        }
    }
}

/// Reads all changes after the revision `applied` from the tables, and sets the index to `revision`.
///
/// A row has only the revision of its latest change. The last step therefore has no upper bound. Otherwise it would miss a
/// person who has just changed again, and the delta of that later change does not repeat the earlier one.
async fn read_tables(
    mut db: Reader<'_>,
    context: &MatchContext,
    index: &mut MemoryIndex,
    mut applied: i64,
    revision: i64,
) -> Result<(), Error> {
    while applied < revision {
        let until = if revision - applied > REVISIONS_PER_STEP { applied + REVISIONS_PER_STEP } else { i64::MAX };
        apply_changes(db.by_ref(), context, index, applied, until).await?;
        applied = until;
    }
    (index.revision, index.delta_id) = (Some(revision), 0);
    Ok(())
}

async fn apply_changes(
    mut db: Reader<'_>,
    context: &MatchContext,
    index: &mut MemoryIndex,
    after: i64,
    until: i64,
) -> Result<(), Error> {
    let mut active = Vec::new();
    for row in repository::persons_changed_between(db.by_ref(), after, until).await? {
        match row.merged_into {
            0 => active.push(seq_index(row.seq)),
            new => index.redirect(seq_index(row.seq), seq_index(new)),
        }
    }
    for page in active.chunks(load::PAGE) {
        load::read_from(db.by_ref(), context, page).await?.iter().for_each(|state| index.update_person(state));
    }
    repository::numbers_released_between(db.by_ref(), after, until).await?.iter().for_each(|hash| index.release(hash));
    for moved in repository::statements_moved_between(db.by_ref(), after, until).await? {
        index.put(&context.open_index_entry(&moved.sealed)?, seq_index(moved.seq));
    }
    for name in repository::name_counts_changed_between(db, after, until).await? {
        index.set_name_count(&name);
    }
    Ok(())
}
