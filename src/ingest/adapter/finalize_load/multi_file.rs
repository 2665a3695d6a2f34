//! Handles a full load that arrives in several files. A part cannot be distinguished from a whole file, but records that carry
//! their file's time are too new to vanish from the next part. A row that produced no record has no such time, so the load that
//! contained it has to protect its key.

use super::EndedLoad;
use crate::ingest::Ingestor;
use db::{Arg, Error, Slices};
use sources::{file::may_be_parts, load::Load};

/// Selects the other loads of the same time or day that have no record older than this load. Deletion scans, which all have the
/// maximum sequence, are excluded. The arguments are the system and the load's keys, id and sequence.
pub(super) const OTHER_PARTS: &str = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND id <> $3 AND oldest >= $4 \
     AND sequence < 9223372036854775807 \
     AND (sequence = $4 OR day <> '' AND day IN (SELECT day FROM full_load WHERE system = $1 AND id = $3))";

/// Whether the next file may contain the keys that this one lacks. Whether it is a part or a correction, it supersedes this load.
pub(super) fn continues_in(load: &EndedLoad, next: &Load) -> bool {
    load.state == "ended" && !load.is_late && next.full.is_some() && may_be_parts(&load.file, &next.file)
}

/// Counts the unread rows of the other parts, any of which may be a vanished key. For a late file, rejected rows count too,
/// because their keys were not known yet. A file with no remaining key was replaced by a correction and is not a part.
pub(super) async fn unread(ingestor: &Ingestor, load: &EndedLoad) -> Result<i64, Error> {
    let sql = format!(
        "SELECT p.id, p.unread + p.refused * $5 FROM full_load p \
         WHERE p.system = $1 AND p.keys = $2 AND p.id IN ({OTHER_PARTS}) AND p.unread + p.refused * $5 > 0"
    );
    let args: [Arg; 5] = [
        ingestor.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        i64::from(load.is_late).into(),
    ];
    let mut unread = 0;
    for part in ingestor.shared.store.read(&sql, &args).await? {
        if has_keys(ingestor, load, &part.text(0)).await? {
            unread += part.int(1);
        }
    }
    Ok(unread)
}

async fn has_keys(ingestor: &Ingestor, load: &EndedLoad, part: &str) -> Result<bool, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN load_id = $3 THEN 1 END) \
               FROM (SELECT id, load_id FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    let args: [Arg; 3] = [ingestor.spec.slug.as_str().into(), load.keys.as_str().into(), part.into()];
    let mut slices = Slices::new(&ingestor.shared.store, sql, &args);
    while let Some(row) = slices.read().await? {
        if row.int(1) > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
