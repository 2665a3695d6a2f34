//! A list that comes in several files. Nothing tells a part from a whole, but records that have the time of their file are too new
//! to vanish from the next part. A row that gave no record has no such time: the load that had it must speak for it.

use super::Ended;
use crate::ingest::Ingestor;
use db::{Arg, Error, Slices};
use sources::{file::may_be_parts, load::Load};

/// The other loads of the same time or day, none of whose records is older than this one; no lists, which all have the greatest
/// sequence. Its arguments are the system, and keys, id and sequence of the load.
pub(super) const OTHERS: &str = "SELECT id FROM full_load WHERE system = $1 AND keys = $2 AND id <> $3 AND oldest >= $4 \
     AND sequence < 9223372036854775807 \
     AND (sequence = $4 OR day <> '' AND day IN (SELECT day FROM full_load WHERE system = $1 AND id = $3))";

/// Whether the file that is read next may have the keys that this one lacks. Part or correction, it supersedes this one and decides.
pub(super) fn goes_on(load: &Ended, next: &Load) -> bool {
    load.state == "ended" && !load.is_late && next.full.is_some() && may_be_parts(&load.file, &next.file)
}

/// Rows of the other parts that may be any of those that vanished; for a late file the refused ones too, whose keys were not known
/// yet. A file of which no key is left was no part: its correction has taken its place.
pub(super) async fn unread(hand_over: &Ingestor, load: &Ended) -> Result<i64, Error> {
    let sql = format!(
        "SELECT p.id, p.unread + p.refused * $5 FROM full_load p \
         WHERE p.system = $1 AND p.keys = $2 AND p.id IN ({OTHERS}) AND p.unread + p.refused * $5 > 0"
    );
    let args: [Arg; 5] = [
        hand_over.spec.slug.as_str().into(),
        load.keys.as_str().into(),
        load.id.as_str().into(),
        load.sequence.into(),
        i64::from(load.is_late).into(),
    ];
    let mut unread = 0;
    for part in hand_over.shared.store.read(&sql, &args).await? {
        if has_keys(hand_over, load, &part.text(0)).await? {
            unread += part.int(1);
        }
    }
    Ok(unread)
}

async fn has_keys(hand_over: &Ingestor, load: &Ended, part: &str) -> Result<bool, Error> {
    let sql = "SELECT MAX(id), COUNT(CASE WHEN load_id = $3 THEN 1 END) \
               FROM (SELECT id, load_id FROM load_key WHERE system = $1 AND keys = $2 AND id > $4 ORDER BY id LIMIT $5) AS slice";
    let args: [Arg; 3] = [hand_over.spec.slug.as_str().into(), load.keys.as_str().into(), part.into()];
    let mut slices = Slices::new(&hand_over.shared.store, sql, &args);
    while let Some(row) = slices.read().await? {
        if row.int(1) > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}
