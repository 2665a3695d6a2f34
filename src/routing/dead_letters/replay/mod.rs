//! Replay and discard of dead letters. An operator marks them in the database, and a running hub republishes them at a
//! limited rate until done or stopped.
//!
//! The CLI needs no access to the bus, so it works alongside a hub with the embedded bus, or without a running hub.
//!
//! A dead letter is `replaying` until it is in the outbox, `underway` until the router or lane has processed it, and then
//! `replayed`. Until then it blocks its key (see [`crate::hold`]). Afterwards, the dead letters waiting behind it are
//! replayed automatically.
//!
//! A replay is idempotent, because it keeps the message's ids. The lanes skip a delivery that already has a receipt.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::{
    State,
    repository::{self, ChangedDeadLetter, CloseReason, MarkedDeadLetter, Unmark},
};
use bus::{Message, Route};
use db::{Error, Store, Tx};
use files::json::{Limits, strict};
use ledger::{Entry, Kind, arrival, chain};
use model::event::{Event, EventId, Occurrence, SubscriptionId};
use outbox::Outbox;
use settings::keys::Keys;
use telemetry::{record, stage::Stage};

mod decide;
pub mod orphans;

pub use crate::repository::any_replaying as pending;
pub use decide::{discard, discardable, recallable, replayable, request, request_first, stop, undo_discard};

/// The replay rate, in dead letters per second.
const PER_SECOND: i64 = 500;

/// The ledger chain that records decisions about dead letters.
const CHAIN: &str = "operator";

fn entry(dead_letter: &ChangedDeadLetter, kind: Kind, reason: &str) -> Entry {
    let ChangedDeadLetter { event_id, system, bookdate, dataset, occurrence, stage, .. } = dead_letter;
    let body = json!({ "occurrence": occurrence, "stage": stage, "reason": reason });
    Entry { kind, event_id: event_id.clone(), system: system.clone(), bookdate: bookdate.clone(), dataset: dataset.clone(), body }
}

/// Adjusts reconciliation's count of parked deliveries by `sign` (1 or -1) for each delivery dead letter in `rows`. The counts
/// are summed per record first, because two receivers may have parked the same record and a statement updates each row only
/// once.
async fn add_parked(tx: &mut Tx, rows: impl Iterator<Item = &ChangedDeadLetter>, sign: i64) -> Result<(), Error> {
    let counts = per_occurrence(rows.filter(|row| row.is_delivery()));
    arrival::add_parked(tx, &counts, sign).await
}

/// Counts the dead letters in `rows` by occurrence ID, which identifies one appearance of a record at its source.
fn per_occurrence<'a>(rows: impl Iterator<Item = &'a ChangedDeadLetter>) -> BTreeMap<&'a str, i64> {
    let mut counts = BTreeMap::new();
    for row in rows {
        *counts.entry(row.occurrence.as_str()).or_default() += 1;
    }
    counts
}

/// Sets the dead letters with these `ids` to `replayed`, after their messages were processed successfully. This includes any
/// whose replay an operator stopped during processing.
pub async fn close_replayed(tx: &mut Tx, ids: impl Iterator<Item = &str>) -> Result<(), Error> {
    let ids: Vec<&str> = ids.collect();
    if repository::close(tx, &ids, CloseReason::Replayed).await?.len() == ids.len() {
        return Ok(());
    }
    // The replay of the rest was stopped while their batch was already being processed. The close above waited for any stop
    // that was still in progress.
    let stopped = repository::resume_stopped(tx, &ids).await?;
    add_parked(tx, stopped.iter(), -1).await?;
    repository::close(tx, &ids, CloseReason::Replayed).await.map(drop)
}

/// After dead letters with the partition `keys` were replayed or discarded, marks the dead letters parked behind them for
/// replay. Returns audit ledger entries for the caller to append.
///
/// It marks only dead letters that were parked solely for ordering, and none beyond an older dead letter with an error of its
/// own.
pub async fn release_followers(
    tx: &mut Tx,
    stage: &str,
    subscription: &str,
    keys: impl Iterator<Item = &str>,
) -> Result<Vec<Entry>, Error> {
    const NOTE: &str = "follows an earlier record of its key";
    let keys: Vec<&str> = keys.collect();
    let keys = repository::with_followers(tx, stage, subscription, &keys).await?;
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let rows = repository::mark_followers(tx, stage, subscription, &keys, NOTE).await?;
    add_parked(tx, rows.iter(), -1).await?;
    Ok(rows.iter().map(|row| entry(row, Kind::Replayed, NOTE)).collect())
}

/// Marks for replay the dead letters that were parked only to keep their order behind `dead_letters`, which may come from any
/// mix of stages and receivers. Returns audit ledger entries for the caller to append.
async fn release_all_followers(tx: &mut Tx, dead_letters: impl Iterator<Item = &ChangedDeadLetter>) -> Result<Vec<Entry>, Error> {
    let mut queues: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for row in dead_letters {
        queues.entry((&row.stage, &row.subscription)).or_default().push(&row.partition_key);
    }
    let mut entries = Vec::new();
    for ((stage, subscription), keys) in queues {
        entries.extend(release_followers(tx, stage, subscription, keys.into_iter()).await?);
    }
    Ok(entries)
}

/// Cancels the replay of the dead letters that `which` selects, restores their previous state, and returns their number. Call
/// it at the start of a transaction.
///
/// A dead letter that returns to `rejected` stops holding back its partition key, so newer ones that were waiting behind it are
/// marked for replay. If `keys` is given, that is written to the audit ledger.
async fn revert_replay(tx: &mut Tx, keys: Option<&Keys>, which: Unmark<'_>) -> Result<usize, Error> {
    orphans::lock_dead_letters(tx).await?;
    let rows = repository::unmark(tx, which).await?;
    let reverted: Vec<_> = rows.iter().map(|(row, _)| row).collect();
    add_parked(tx, reverted.into_iter(), 1).await?;
    let rejected: Vec<_> = rows.iter().filter(|(_, state)| *state == State::Rejected).map(|(row, _)| row).collect();
    let entries = release_all_followers(tx, rejected.into_iter()).await?;
    if let Some(keys) = keys.filter(|_| !entries.is_empty()) {
        chain::append_shared(&keys.ledger, tx, CHAIN, &entries).await?;
    }
    Ok(rows.len())
}

/// Derives the occurrence ID under which earlier releases replayed a dead letter of the routing stage. Such a message may still
/// be on the bus after an upgrade.
pub fn legacy_replay_occurrence(event: &EventId, occurrence: &str) -> Occurrence {
    Occurrence::derive(event, &format!("replay/{occurrence}"))
}

/// Publishes the dead letters that are marked for replay, until cancelled.
pub fn run(outbox: Outbox, store: Store, keys: Keys, cancel: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        while !cancel.is_cancelled() {
            if let Err(error) = send_some(&outbox, &store, &keys).await {
                tracing::warn!(%error, "dead letter replay failed, will retry");
            }
            // This returns at most once a second, which limits the rate.
            store.wait_for_work(repository::ANY_MARKED, "", &cancel).await;
        }
    })
}

/// Moves up to 500 dead letters that are marked for replay to the outbox, oldest first. Undecryptable and invalid ones return to
/// their previous state. If a newer dead letter overtakes an older one with the same partition key, the consumer holds it back.
async fn send_some(outbox: &Outbox, store: &Store, keys: &Keys) -> Result<(), Error> {
    let rows = repository::oldest_marked(store, PER_SECOND).await?;
    let (mut sendable, mut reverted) = (Vec::new(), Vec::new());
    for row in &rows {
        match message(row, keys) {
            Some(message) => sendable.push((row, message)),
            // The body is encrypted with other keys, or is not an event.
            None => reverted.push(row),
        }
    }
    if !reverted.is_empty() {
        tracing::warn!(records = reverted.len(), "some dead letters cannot be replayed, because their body is unreadable");
        let mut tx = store.begin().await?;
        revert_replay(&mut tx, Some(keys), Unmark::Unchanged(&reverted)).await?;
        tx.commit().await?;
    }
    if sendable.is_empty() { Ok(()) } else { send(outbox, store, sendable).await }
}

/// Sets dead letters to `underway` and adds their messages to the outbox, in one transaction. Skips those that have changed since
/// they were read, for example because an operator stopped the replay.
async fn send(outbox: &Outbox, store: &Store, mut sendable: Vec<(&MarkedDeadLetter, Message)>) -> Result<(), Error> {
    let mut tx = store.begin().await?;
    let marked = repository::mark_underway(&mut tx, &sendable.iter().map(|(row, _)| *row).collect::<Vec<_>>()).await?;
    sendable.retain(|(row, _)| marked.contains(&row.id));
    let (sent, messages): (Vec<_>, Vec<_>) = sendable.into_iter().unzip();
    outbox.push(&mut tx, &messages).await?;
    tx.commit().await?;
    for stage in [Stage::Route, Stage::Deliver] {
        record::replayed(stage, sent.iter().filter(|row| row.stage == stage.as_str()).count());
    }
    Ok(())
}

fn message(row: &MarkedDeadLetter, keys: &Keys) -> Option<Message> {
    let body = keys.open(&row.encrypted_body)?;
    if row.stage == "deliver" {
        let event: Event = serde_json::from_slice(&body).ok()?;
        let id = event.deliveryid.as_ref()?.as_str().to_owned();
        let route = Route::of_delivery(&SubscriptionId::new(row.subscription.as_str()), &event);
        return Some(Message { route, id, body: body.into() });
    }
    replay_record_message(&body)
}

/// Builds the bus message that replays a dead letter of the routing stage. Returns `None` if `body` is not a valid event. It
/// parses as strictly as the router, because reserialising would let a record with a duplicate field pass with one of its
/// values.
fn replay_record_message(body: &[u8]) -> Option<Message> {
    let event: Event = serde_json::from_value(strict(body, &Limits::default()).ok()?).ok()?;
    Some(Message::record(&event))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The router rejects a record with two amounts, so a replay must not deliver the second one.
    #[test]
    fn replay_does_not_repair_a_duplicate_field() {
        let event = Event::new("funeral", "e1".into(), "donation", json!({ "amount": "9.00" }));
        let once = String::from_utf8(event.to_bytes()).unwrap();
        let twice = once.replace(r#""amount":"#, r#""amount":"500.00","amount":"#);
        assert!(replay_record_message(once.as_bytes()).is_some());
        assert!(replay_record_message(twice.as_bytes()).is_none());
    }
}
