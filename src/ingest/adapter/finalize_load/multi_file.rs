//! Handles a full load that arrives in several files. A part cannot be distinguished from a whole file, but records that carry
//! their file's time are too new to vanish from the next part. A row that produced no record has no such time, so the load that
//! contained it has to protect its key.

use crate::ingest::Ingestor;
use db::Error;
use sources::{
    file::may_be_parts,
    load::Load,
    repository::loads::{self, EndedLoad, LoadKind, LoadState},
};

/// Returns whether the `next` file may be a further part or a correction of the full load (snapshot) `load`, judging by the
/// file names. It may then contain the records that `load` lacks, and supersedes it. False if `load` arrived late or was
/// already compared with the known keys.
pub(super) fn continues_in(load: &EndedLoad, next: &Load) -> bool {
    load.state == LoadState::Ended && load.kind == LoadKind::File && next.is_snapshot() && may_be_parts(&load.file, &next.file)
}

/// Counts the unreadable rows in the other files of a multi-file full load (snapshot). Any of them may be a record that seems
/// to have been deleted.
///
/// For a file that arrived late, rejected rows count too, because their keys were not known yet. A file is skipped if no stored
/// key refers to it any more, because a correction has replaced it.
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
