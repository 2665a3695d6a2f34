//! Replay and discard of dead letters. An operator marks them in the database, and a running hub republishes them at a
//! limited rate until done or stopped.
//!
//! The CLI needs no access to the bus, so it works alongside a hub with the embedded bus, or without a running hub.
//!
//! A dead letter is `replaying` until it is published, `underway` until the router or lane has processed it, and then
//! `replayed`. Until then it blocks its key (see [`crate::hold`]). Afterwards, the dead letters waiting behind it are
//! replayed automatically.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::{
    hold::{self, FOLLOWERS},
    json_ids,
    replayed::{self, CloseReason},
};
use bus::{Bus, Confirm, Message, Route};
use db::{Arg, Error, Row, Store, Tx};
use files::json::{Limits, strict};
use ledger::{Entry, Kind, chain, outstanding};
use model::event::{Event, EventId, Occurrence, SubscriptionId};
use settings::keys::Keys;
use telemetry::{record, stage::Stage};

mod decide;
pub mod orphans;

pub use decide::{REPLAYABLE, discard, discardable, recallable, replayable, request, request_first, stop, undo_discard};

/// The replay rate, in dead letters per second.
const PER_SECOND: i64 = 500;

/// The ledger chain that records decisions about dead letters.
const CHAIN: &str = "operator";

/// The SQL clause that returns the dead letter columns needed to record a decision.
const RETURNING: &str = "RETURNING event_id, system, bookdate, dataset, occurrence, stage, subscription, partition_key";

/// SQL expression for a dead letter's state before it was marked for replay. The `arrival` table still shows whether its
/// record was rejected.
const PREVIOUS_STATE: &str = "CASE WHEN stage = 'route' AND EXISTS \
                    (SELECT 1 FROM arrival WHERE arrival.occurrence = dead.occurrence AND arrival.state = 'rejected') \
                    THEN 'rejected' ELSE 'parked' END";

fn entry(row: &Row, kind: Kind, reason: &str) -> Entry {
    let body = json!({ "occurrence": row.text(4), "stage": row.text(5), "reason": reason });
    Entry { kind, event_id: row.text(0), system: row.text(1), bookdate: row.text(2), dataset: row.text(3), body }
}

/// Adds `sign` to the parked count of each dead letter's record. The counts are summed first, because two receivers may have
/// parked the same record and a statement updates each row only once.
async fn add_parked(tx: &mut Tx, rows: impl Iterator<Item = &Row>, sign: i64) -> Result<(), Error> {
    let sql = "UPDATE arrival SET parked = parked + $2 * CAST(value ->> 1 AS BIGINT) FROM {rows} WHERE occurrence = value ->> 0";
    tx.execute(sql, &[per_occurrence(rows), sign.into()]).await?;
    Ok(())
}

/// Builds an `[occurrence, number of dead letters]` row for each occurrence.
fn per_occurrence<'a>(rows: impl Iterator<Item = &'a Row>) -> Arg {
    let mut counts: BTreeMap<String, i64> = BTreeMap::new();
    for row in rows {
        *counts.entry(row.text(4)).or_default() += 1;
    }
    Arg::rows(counts)
}

/// Closes dead letters whose replay succeeded.
pub async fn close_replayed(tx: &mut Tx, ids: impl Iterator<Item = &str>) -> Result<(), Error> {
    let ids: Vec<&str> = ids.collect();
    if replayed::close(tx, &ids, CloseReason::Replayed).await?.len() == ids.len() {
        return Ok(());
    }
    // The replay of the rest was stopped while their batch was already being processed. The close above waited for any stop
    // that was still in progress.
    let sql = format!(
        "UPDATE dead SET state = 'underway' WHERE id IN (SELECT value ->> 0 FROM {{rows}}) \
         AND COALESCE(state IN ('parked', 'rejected'), FALSE) {RETURNING}"
    );
    let stopped = tx.read(&sql, &[json_ids(ids.iter().copied()).into()]).await?;
    add_parked(tx, stopped.iter().filter(|row| row.str(5) == "deliver"), -1).await?;
    replayed::close(tx, &ids, CloseReason::Replayed).await.map(drop)
}

/// Marks for replay the dead letters that were waiting behind now replayed or discarded ones with these keys. Returns the
/// ledger entries for them.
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
    let keys = Arg::rows(keys);
    let keys = hold::with_followers(tx, stage, subscription, keys).await?;
    if keys.is_empty() {
        return Ok(Vec::new());
    }
    let codes = FOLLOWERS.map(|code| format!("'{code}'")).join(", ");
    let sql = format!(
        "UPDATE dead SET state = 'replaying', note = $4 WHERE state = 'parked' AND code IN ({codes}) AND id IN (SELECT id FROM \
         (SELECT id, place, MIN(CASE WHEN code NOT IN ({codes}) THEN place END) OVER (PARTITION BY partition_key) AS held_from FROM dead \
          WHERE partition_key IN (SELECT value ->> 0 FROM {{rows}}) AND stage = $2 AND subscription = $3 \
          AND state IN ('parked', 'replaying', 'underway')) AS waiting WHERE held_from IS NULL OR place <= held_from) {RETURNING}"
    );
    let rows = tx.read(&sql, &[Arg::rows(&keys), stage.into(), subscription.into(), NOTE.into()]).await?;
    add_parked(tx, rows.iter().filter(|row| row.text(5) == "deliver"), -1).await?;
    Ok(rows.iter().map(|row| entry(row, Kind::Replayed, NOTE)).collect())
}

/// Calls [`release_followers`] for dead letters from any mix of stages and receivers.
async fn release_all_followers(tx: &mut Tx, dead_letters: impl Iterator<Item = &Row>) -> Result<Vec<Entry>, Error> {
    let mut queues: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for row in dead_letters {
        queues.entry((row.str(5), row.str(6))).or_default().push(row.str(7));
    }
    let mut entries = Vec::new();
    for ((stage, subscription), keys) in queues {
        entries.extend(release_followers(tx, stage, subscription, keys.into_iter()).await?);
    }
    Ok(entries)
}

/// Reverts dead letters marked for replay to their previous state, and returns their number. Call it at the start of a
/// transaction. A rejected dead letter blocked its key only while it was marked, so those parked behind it meanwhile are
/// replayed.
async fn revert_replay(tx: &mut Tx, keys: Option<&Keys>, condition: &str, dead_letters: Arg) -> Result<usize, Error> {
    orphans::lock_dead_letters(tx).await?;
    let rows =
        tx.read(&format!("UPDATE dead SET state = {PREVIOUS_STATE} {condition} {RETURNING}, state"), &[dead_letters]).await?;
    add_parked(tx, rows.iter().filter(|row| row.str(5) == "deliver"), 1).await?;
    let entries = release_all_followers(tx, rows.iter().filter(|row| row.str(8) == "rejected")).await?;
    if let Some(keys) = keys.filter(|_| !entries.is_empty()) {
        chain::append_shared(&keys.ledger, tx, CHAIN, &entries).await?;
    }
    Ok(rows.len())
}

/// Derives a new occurrence id for replaying a router dead letter. With its old id, the router would drop it as a duplicate.
pub fn replay_occurrence(event: &EventId, occurrence: &str) -> Occurrence {
    Occurrence::derive(event, &format!("replay/{occurrence}"))
}

/// Publishes the dead letters that are marked for replay, until cancelled.
pub async fn run(bus: Arc<dyn Bus>, store: Store, keys: Keys, cancel: CancellationToken) {
    while !cancel.is_cancelled() {
        if let Err(error) = send_some(bus.as_ref(), &store, &keys).await {
            tracing::warn!(%error, "dead letter replay failed, will retry");
        }
        model::clock::pause(Duration::from_secs(1), &cancel).await;
    }
}

/// Publishes one batch of marked dead letters, oldest first. Unconfirmed ones stay marked and are retried. A newer dead
/// letter with the same key that gets ahead waits at the consumer.
async fn send_some(bus: &dyn Bus, store: &Store, keys: &Keys) -> Result<(), Error> {
    let sql =
        "SELECT id, stage, subscription, occurrence, body, at FROM dead WHERE state = 'replaying' ORDER BY place, id LIMIT $1";
    let rows = store.read(sql, &[PER_SECOND.into()]).await?;
    if rows.is_empty() {
        return Ok(());
    }
    let (mut sendable, mut messages, mut reverted) = (Vec::new(), Vec::new(), Vec::new());
    for row in &rows {
        match message(row, keys) {
            Some(message) => {
                sendable.push(row);
                messages.push(message);
            }
            // The body is encrypted with other keys, or is not an event.
            None => reverted.push(row),
        }
    }
    let (mut sent, mut refused) = (Vec::new(), 0);
    for (row, confirm) in sendable.into_iter().zip(bus.publish(messages).await) {
        match confirm {
            Confirm::Stored => sent.push(row),
            // The receiver's queue no longer exists, or the broker's size limit is still too low.
            Confirm::Returned | Confirm::TooLarge { .. } => reverted.push(row),
            Confirm::Nacked | Confirm::TimedOut | Confirm::Closed => refused += 1,
        }
    }
    if refused + reverted.len() > 0 {
        tracing::warn!(
            records = refused,
            batch = reverted.len(),
            "some replayed dead letters could not be sent or were dead-lettered again"
        );
    }
    mark_sent(store, keys, &sent, &reverted).await
}

/// Marks `sent` as underway and restores the previous state of `reverted`. It updates only dead letters unchanged since they were
/// read, because one may have been processed and marked again meanwhile.
async fn mark_sent(store: &Store, keys: &Keys, sent: &[&Row], reverted: &[&Row]) -> Result<(), Error> {
    let ids = |rows: &[&Row]| Value::Array(rows.iter().map(|row| json!([row.text(0), row.int(5)])).collect()).to_string();
    let of = "FROM {rows} WHERE dead.id = value ->> 0 AND dead.at = CAST(value ->> 1 AS BIGINT) \
              AND COALESCE(state = 'replaying', FALSE)";
    if !reverted.is_empty() {
        let mut tx = store.begin().await?;
        revert_replay(&mut tx, Some(keys), of, ids(reverted).into()).await?;
        tx.commit().await?;
    }
    let mut tx = store.begin().await?;
    let published = format!("UPDATE dead SET state = 'underway' {of} RETURNING dead.stage, dead.subscription");
    let published = tx.read(&published, &[ids(sent).into()]).await?;
    let published = published.iter().filter(|row| row.text(0) == "deliver").map(|row| (row.text(1), 1));
    outstanding::add(&mut tx, &published.collect::<Vec<_>>()).await?;
    tx.commit().await?;
    for stage in [Stage::Route, Stage::Deliver] {
        record::replayed(stage, sent.iter().filter(|row| row.text(1) == stage.as_str()).count());
    }
    Ok(())
}

fn message(row: &Row, keys: &Keys) -> Option<Message> {
    let body = keys.open(&row.text(4))?;
    if row.text(1) == "deliver" {
        let event: Event = serde_json::from_slice(&body).ok()?;
        let id = event.deliveryid.as_ref()?.as_str().to_owned();
        return Some(Message { route: Route::Deliver(SubscriptionId::new(row.text(2))), id, body: body.into() });
    }
    replay_record_message(&body, row.str(3))
}

/// Builds the replay message for a router dead letter. It parses as strictly as the router, because reserialising would let a
/// record with a duplicate field pass with one of its values.
fn replay_record_message(body: &[u8], occurrence: &str) -> Option<Message> {
    let mut event: Event = serde_json::from_value(strict(body, &Limits::default()).ok()?).ok()?;
    event.occurrence = replay_occurrence(&event.id, occurrence);
    Some(Message::record(&event))
}

/// Returns whether any dead letters are marked for replay but not yet published.
pub async fn pending(store: &Store) -> Result<bool, Error> {
    Ok(!store.read("SELECT id FROM dead WHERE state = 'replaying' LIMIT 1", &[]).await?.is_empty())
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
        assert!(replay_record_message(once.as_bytes(), "o1").is_some());
        assert!(replay_record_message(twice.as_bytes(), "o1").is_none());
    }
}
