//! Operator decisions about dead letters: replay, discard, undo a discard, and stop a replay.
//!
//! An agreement that expires during a bulk load can leave hundreds of thousands of dead letters. They are therefore processed
//! in chunks, each in one transaction with its ledger entries. This avoids statement timeouts and lets the hub write in
//! between. An interrupted operation keeps its progress.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use serde_json::json;

use super::{CHAIN, add_parked, entry, per_occurrence, release_all_followers, revert_replay};
use crate::{
    Filter, State,
    repository::{self, Selection, Unmark},
};
use db::{Error, Store, Tx};
use ledger::{Entry, Kind, actor::Actor, arrival, chain};
use telemetry::log::redact_numbers;

/// Number of dead letters per transaction.
const CHUNK_SIZE: usize = 2_048;

/// Returns the ids of the dead letters that match `filter` and can be replayed, oldest first. Once the operator confirms, the
/// replay applies to exactly these ids, not to dead letters that arrive later.
pub async fn replayable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    repository::matching_ids(store, filter, Selection::Replayable).await
}

/// Returns the ids of the matching dead letters that can be discarded, oldest first.
pub async fn discardable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    repository::matching_ids(store, filter, Selection::Open).await
}

/// Returns the ids of the matching discarded dead letters that can still be replayed, oldest first.
pub async fn recallable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    repository::matching_ids(store, filter, Selection::Recallable).await
}

/// Undoes a discard: marks the dead letters with these `ids` (from [`recallable`]) for replay, and writes `reason` to the audit
/// ledger, signed with `key`. Returns how many were still discarded and so were marked. It is separate from [`request`], which
/// must not undo discards made after the ids were selected.
pub async fn undo_discard(store: &Store, key: Arc<SigningKey>, ids: &[String], reason: &str) -> Result<u64, Error> {
    let reason = &redact_numbers(reason);
    let mut count = 0;
    for chunk in ids.chunks(CHUNK_SIZE) {
        let mut tx = store.begin().await?;
        let rows = repository::decide(&mut tx, chunk, Selection::Recallable, State::Replaying, reason).await?;
        let entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Replayed, reason)).collect();
        chain::append_shared(&key, &mut tx, CHAIN, &entries).await?;
        tx.commit().await?;
        count += rows.len() as u64;
    }
    Ok(count)
}

/// Marks the dead letters with these `ids` (from [`replayable`]) for replay by a running hub, and writes `reason` to the audit
/// ledger, signed with `key`. Returns how many were marked. Those already replayed or discarded are skipped.
pub async fn request(store: &Store, key: Arc<SigningKey>, mut ids: &[String], reason: &str) -> Result<u64, Error> {
    let mut count = 0;
    while !ids.is_empty() {
        let mut tx = store.begin().await?;
        let (marked, rest) = request_first(&mut tx, &key, ids, reason).await?;
        tx.commit().await?;
        (count, ids) = (count + marked, rest);
    }
    Ok(count)
}

/// Marks the open dead letters among the first 2,048 `ids` for replay and writes `reason` to the audit ledger, inside the
/// caller's transaction. Returns the number marked and the remaining ids, for a later [`request`].
pub async fn request_first<'a>(
    tx: &mut Tx,
    key: &Arc<SigningKey>,
    ids: &'a [String],
    reason: &str,
) -> Result<(u64, &'a [String]), Error> {
    let reason = &redact_numbers(reason);
    let (chunk, rest) = ids.split_at(ids.len().min(CHUNK_SIZE));
    let rows = repository::decide(tx, chunk, Selection::Open, State::Replaying, reason).await?;
    add_parked(tx, rows.iter(), -1).await?;
    let entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Replayed, reason)).collect();
    chain::append_shared(key, tx, CHAIN, &entries).await?;
    Ok((rows.len() as u64, rest))
}

/// Discards the dead letters with these `ids` (from [`discardable`]), writes `reason` to the audit ledger, and returns the
/// number discarded. Reconciliation counts their records as rejected, and dead letters waiting behind them are replayed.
///
/// The newest are discarded first. Otherwise, discarding an older one would release a newer one that should also be discarded.
pub async fn discard(store: &Store, key: Arc<SigningKey>, ids: &[String], reason: &str) -> Result<u64, Error> {
    let reason = &redact_numbers(reason);
    let mut count = 0;
    for chunk in ids.rchunks(CHUNK_SIZE) {
        let mut tx = store.begin().await?;
        super::orphans::lock_dead_letters(&mut tx).await?;
        let rows = repository::decide(&mut tx, chunk, Selection::Open, State::Discarded, reason).await?;
        arrival::reject_discarded(&mut tx, &per_occurrence(rows.iter())).await?;
        let mut entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Discarded, reason)).collect();
        entries.extend(release_all_followers(&mut tx, rows.iter()).await?);
        chain::append_shared(&key, &mut tx, CHAIN, &entries).await?;
        tx.commit().await?;
        count += rows.len() as u64;
    }
    Ok(count)
}

/// Stops all replays: returns the marked dead letters that are not yet published to their previous state, records `by` in the
/// audit ledger, and returns their number. It starts with the newest, because the hub is publishing the oldest meanwhile.
pub async fn stop(store: &Store, by: Actor<'_>) -> Result<u64, Error> {
    let mut count = 0;
    for chunk in repository::replaying_ids(store).await?.rchunks(CHUNK_SIZE) {
        let mut tx = store.begin().await?;
        let records = revert_replay(&mut tx, by.keys, Unmark::Ids(chunk)).await?;
        if records > 0 {
            by.record_decision(&mut tx, "", json!({ "decision": "replay-stop", "records": records })).await?;
        }
        tx.commit().await?;
        count += records as u64;
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use errors::Fault;
    use model::event::{Event, NOT_AN_EVENT};
    use settings::keys::Keys;

    use super::*;

    /// A replay would leave its dead letter `underway` forever and create a second one.
    #[tokio::test]
    async fn non_event_can_be_discarded_but_not_replayed() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let event = Event::new("funeral", "e1".into(), "person", serde_json::json!({}));
        let bytes = event.to_bytes();
        let bodies = [bytes.as_slice(), b"{}".as_slice()].map(|body| (body, Fault::new(NOT_AN_EVENT, "refused")));
        crate::unsent::reject(&store, &Keys::dry_run(), bodies.into()).await.unwrap();
        assert_eq!(replayable(&store, &Filter::default()).await.unwrap(), [crate::dead_letter_id(&event, "route", "")]);
        assert_eq!(discardable(&store, &Filter::default()).await.unwrap().len(), 2);
    }
}
