//! Handles a full load that arrives in several files. A part cannot be distinguished from a whole file, but records that carry
//! their file's time are too new to vanish from the next part. A row that produced no record has no such time, so the load that
//! contained it has to protect its key.

use crate::ingest::Ingestor;
use db::Error;
use sources::{
    file::may_be_parts,
    load::Load,
    repository::loads::{self, EndedLoad, LoadState},
};

/// Whether the next file may contain the keys that this one lacks. Whether it is a part or a correction, it supersedes this load.
pub(super) fn continues_in(load: &EndedLoad, next: &Load) -> bool {
    load.state == LoadState::Ended && !load.is_late && next.full.is_some() && may_be_parts(&load.file, &next.file)
}

/// Counts the unread rows of the other parts, any of which may be a vanished key. For a late file, rejected rows count too,
/// because their keys were not known yet. A file with no remaining key was replaced by a correction and is not a part.
pub(super) async fn unread(ingestor: &Ingestor, load: &EndedLoad) -> Result<i64, Error> {
    let (store, load) = (&ingestor.shared.store, load.compared(ingestor.spec.slug.as_str()));
    let mut unread = 0;
    for (part, rows) in loads::parts_with_unread_rows(store, load).await? {
        if loads::has_key_in(store, load.keys, &part).await? {
            unread += rows;
        }
    }
    Ok(unread)
}
