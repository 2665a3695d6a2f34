//! Reports keys whose record is dated far in the future. Every later version of them is stale, and no file is new enough to
//! delete them.
//!
//! Receivers order by sequence, so a deletion would need a sequence beyond that date, and the key could then never return. Only
//! the mapping script can give later versions a higher sequence. Every full file reports the keys until it does.

use crate::ingest::Ingestor;
use db::Error;
use errors::{Code, Fault};
use sources::{
    BadRow, Batch,
    load::{horizon, key_store::Tombstone},
    repository::loads::{self, EndedLoad, KeysBeyond},
};

/// Keys are dated more than a year in the future.
const FUTURE_DATED_KEYS: Code = Code::new(3511);

/// Creates a dead letter that reports how many of a full load's known records are dated more than a year in the future, if any.
/// Returns `false` if cancelled first.
pub(super) async fn report(ingestor: &mut Ingestor, object: &str, load: &EndedLoad) -> Result<bool, Error> {
    let horizon = horizon();
    // A deletion scan deletes whatever it lacks, and a counter may have any value.
    if load.is_late || load.sequence > horizon {
        return Ok(true);
    }
    let beyond = loads::keys_beyond(&ingestor.shared.store, load.compared(ingestor.spec.slug.as_str()).keys, horizon).await?;
    let Some(KeysBeyond { count: keys, sample }) = beyond else { return Ok(true) };
    // A file without rows is dated by time even if its keys use a counter.
    let sample = ingestor.shared.keys.open(&sample).and_then(|plain| serde_json::from_slice::<Tombstone>(&plain).ok());
    if sample.is_some_and(|tombstone| tombstone.is_counted) {
        return Ok(true);
    }
    tracing::warn!(system = %ingestor.spec.slug, object, code = %FUTURE_DATED_KEYS, rows = keys, "keys are dated more than a year in the future");
    let fault = Fault::new(
        FUTURE_DATED_KEYS,
        format!("{keys} keys are dated more than a year in the future: their changes and deletions are not delivered"),
    )
    .in_file(load.file.as_str())
    .expected("records that are dated at most a year in the future")
    .hint(
        "ask the sender to correct the dates, and change the mapping script as described in \
         docs/full-loads.md#records-dated-far-ahead",
    );
    let row = BadRow { object: object.to_owned(), origin: format!("{}#ahead", load.id), faults: vec![fault], raw: String::new() };
    let alert_batch = Batch { bad: vec![row], ..Batch::default() };
    ingestor.ingest_batch(&alert_batch, None).await
}
