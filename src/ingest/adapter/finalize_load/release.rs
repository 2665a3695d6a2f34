//! Rechecks a load that an operator has released. Late files may have added keys since it was counted. If those alone exceed the
//! limit, the load is held again with the current numbers, because the operator has not seen them.

use super::{EndedLoad, count, held_alert};
use crate::ingest::Ingestor;
use db::{Arg, Error};
use sources::{BadRow, Batch, load::LOAD_HELD};

const RELEASED_LOAD: &str = "system = $1 AND object = $2 AND id = $3 AND state = 'deleting' AND deleted = 0";

/// Returns the load if its deletions may be made.
pub(super) async fn recheck_released(ingestor: &mut Ingestor, object: &str, load: EndedLoad) -> Result<Option<EndedLoad>, Error> {
    let (store, system) = (ingestor.shared.store.clone(), ingestor.spec.slug.clone());
    let mut args: Vec<Arg> = vec![system.as_str().into(), object.into(), load.id.as_str().into()];
    let rows = store.read(&format!("SELECT known, vanished FROM full_load WHERE {RELEASED_LOAD}"), &args).await?;
    let Some(shown) = rows.first() else { return Ok(Some(load)) };
    let [known, vanished, late] = count(ingestor, &load).await?;
    // Keys that have returned can mask as many late-file keys in the vanished count, but not in the known count.
    let unseen = (vanished - shown.int(1)).max(late.min(known - shown.int(0)));
    if !load.is_too_many(unseen, known) {
        return Ok(Some(load));
    }
    let first = held_alert(object, &load, (known, vanished), false);
    // Use a new origin, because the first dead letter may have been discarded.
    let new_alert = BadRow { origin: format!("{}-{known}-{vanished}", first.origin), ..first };
    if ingestor.ingest_batch(&Batch { bad: vec![new_alert], ..Batch::default() }, None).await? {
        args.extend([known.into(), vanished.into()]);
        store
            .write(&format!("UPDATE full_load SET state = 'held', known = $4, vanished = $5 WHERE {RELEASED_LOAD}"), &args)
            .await?;
        tracing::warn!(%system, object, code = %LOAD_HELD, rows = vanished, "a full load is held again: more keys have vanished than were released");
    }
    Ok(None)
}
