//! Rechecks a load that an operator has released. Late files may have added keys since it was counted. If those alone exceed the
//! limit, the load is held again with the current numbers, because the operator has not seen them.

use super::{Differences, held_alert, is_too_many};
use crate::ingest::Ingestor;
use db::Error;
use sources::{
    BadRow, Batch,
    load::LOAD_HELD,
    repository::loads::{self, EndedLoad, KeyCounts, LoadId},
};

/// Recounts the missing records of a full load that an operator has released, and returns the load if they may be deleted. If
/// too many more are missing than the operator saw, holds it again and returns `None`.
pub(super) async fn recheck_released(ingestor: &mut Ingestor, object: &str, load: EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let (store, system) = (ingestor.shared.store.clone(), ingestor.spec.slug.clone());
    let id = LoadId { system: system.as_str(), object, id: &load.id };
    let Some(shown) = loads::released_counts(&store, id).await? else { return Ok(Some(load)) };
    let totals = Differences::new(ingestor, &load).count(ingestor).await?;
    let (counts, late) = (totals.keys, totals.from_late_files);
    let KeyCounts { known, vanished } = counts;
    // Keys that have returned can mask as many late-file keys in the vanished count, but not in the known count.
    let unseen = (vanished - shown.vanished).max(late.min(known - shown.known));
    if !is_too_many(&load, unseen, known) {
        return Ok(Some(load));
    }
    let first = held_alert(object, &load, counts);
    // Use a new origin, because the first dead letter may have been discarded.
    let new_alert = BadRow { origin: format!("{}-{known}-{vanished}", first.origin), ..first };
    if ingestor.ingest_batch(&Batch { bad: vec![new_alert], ..Batch::default() }, None).await? {
        loads::hold_again(&store, id, counts).await?;
        tracing::warn!(%system, object, code = %LOAD_HELD, rows = vanished, "a full load is held again: more keys have vanished than were released");
    }
    Ok(None)
}
