//! A load that somebody has released. Late files may have brought keys since it was counted: if these are too many by themselves, it is
//! held again with today's numbers, for nobody has seen those.

use super::{Ended, alert, count};
use crate::ingest::Ingestor;
use db::{Arg, Error};
use sources::{BadRow, Batch, load::LOAD_HELD};

const THIS: &str = "system = $1 AND object = $2 AND id = $3 AND state = 'deleting' AND deleted = 0";

/// Gives a load back whose deletions are to be made.
pub(super) async fn released(hand_over: &mut Ingestor, object: &str, load: Ended) -> Result<Option<Ended>, Error> {
    let (store, system) = (hand_over.shared.store.clone(), hand_over.spec.slug.clone());
    let mut args: Vec<Arg> = vec![system.as_str().into(), object.into(), load.id.as_str().into()];
    let rows = store.read(&format!("SELECT known, vanished FROM full_load WHERE {THIS}"), &args).await?;
    let Some(shown) = rows.first() else { return Ok(Some(load)) };
    let [known, vanished, late] = count(hand_over, &load).await?;
    // Keys that are back may hide as many of a late file among the vanished, but not among the known.
    let unseen = (vanished - shown.int(1)).max(late.min(known - shown.int(0)));
    if !load.is_too_many(unseen, known) {
        return Ok(Some(load));
    }
    let first = alert(object, &load, (known, vanished), false);
    // The first one may be discarded by now.
    let again = BadRow { origin: format!("{}-{known}-{vanished}", first.origin), ..first };
    if hand_over.ingest_batch(&Batch { bad: vec![again], ..Batch::default() }, None).await? {
        args.extend([known.into(), vanished.into()]);
        store.write(&format!("UPDATE full_load SET state = 'held', known = $4, vanished = $5 WHERE {THIS}"), &args).await?;
        tracing::warn!(%system, object, code = %LOAD_HELD, rows = vanished, "a full load is held again: keys have vanished that were not released");
    }
    Ok(None)
}
