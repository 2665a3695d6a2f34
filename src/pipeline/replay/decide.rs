//! What an operator decides about dead letters.
//!
//! An agreement that runs out during a load leaves hundreds of thousands. They are decided about in steps, each a transaction with its
//! rows of the ledger: no statement meets the time limit, and the hub writes in between. What is done when it breaks off stays done.

use std::sync::Arc;

use ed25519_dalek::SigningKey;
use serde_json::json;

use super::{CHAIN, RETURNING, add_parked, entry, follow_each, per_occurrence, set_back};
use base::{clock, telemetry::log::blank_numbers};
use store::{
    Arg, Error, Row, Store, Tx,
    control::Actor,
    dead::Filter,
    ledger::{Entry, Kind, chain},
};

/// Letters of one transaction.
const STEP: usize = 2_048;
/// Letters that wait for a decision.
const OPEN: &str = "state IN ('parked', 'rejected')";
/// Only what the router or a lane set aside can be replayed; a row that a source could not decode or map is read again
/// from the source. A message that is no event has the names of its [stand-in](base::envelope::event::stand_in): the router would
/// not know it again.
pub const REPLAYABLE: &str =
    "state IN ('parked', 'rejected') AND stage IN ('route', 'deliver') AND (system <> 'unknown' OR dataset <> 'unknown')";
/// What the router set aside and somebody gave up, as long as its body is kept. The books count it as they count a rejected record, and
/// the fence judges it by what its object has said since. Nothing would keep a delivery from undoing a later one.
/// The released version noted neither `settled_at` nor turns: what it gave up would undo a correction with the same sequence.
const GIVEN_UP: &str = "state = 'discarded' AND stage = 'route' AND body <> '' AND settled_at > 0 \
                        AND (system <> 'unknown' OR dataset <> 'unknown')";
/// The letters of a step.
const THESE: &str = "id IN (SELECT value ->> 0 FROM {rows})";

/// The letters that fit and can be replayed, the oldest first. Whoever confirms their number decides about these and no later ones.
pub async fn replayable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    oldest_first(store, &format!("{} AND {REPLAYABLE}", filter.condition()), &filter.args()).await
}

/// The same for letters that can be given up.
pub async fn discardable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    oldest_first(store, &format!("{} AND {OPEN}", filter.condition()), &filter.args()).await
}

/// The same for letters that were given up and can be replayed after all.
pub async fn recallable(store: &Store, filter: &Filter) -> Result<Vec<String>, Error> {
    oldest_first(store, &format!("{} AND {GIVEN_UP}", filter.condition()), &filter.args()).await
}

/// Takes a discard back: marks [`recallable`] letters for replay, with the reason in the ledger. Returns how many were still given up.
/// It is no [`request`], which must not undo what somebody else has given up since the letters were counted.
pub async fn recall(store: &Store, key: Arc<SigningKey>, letters: &[String], reason: &str) -> Result<u64, Error> {
    let reason = &blank_numbers(reason);
    let mut count = 0;
    for step in letters.chunks(STEP) {
        let mut tx = store.begin().await?;
        let rows = mark(&mut tx, step, GIVEN_UP, "replaying", reason).await?;
        let entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Replayed, reason)).collect();
        chain::note(&key, &mut tx, CHAIN, &entries).await?;
        tx.commit().await?;
        count += rows.len() as u64;
    }
    Ok(count)
}

/// Marks [`replayable`] letters for replay and writes the reason into the ledger. Returns how many still waited for a decision.
pub async fn request(store: &Store, key: Arc<SigningKey>, mut letters: &[String], reason: &str) -> Result<u64, Error> {
    let mut count = 0;
    while !letters.is_empty() {
        let mut tx = store.begin().await?;
        let (marked, rest) = request_first(&mut tx, &key, letters, reason).await?;
        tx.commit().await?;
        (count, letters) = (count + marked, rest);
    }
    Ok(count)
}

/// The first step of a [`request`], in the transaction of whoever allows it. Returns how many were marked, and the letters of later steps.
pub async fn request_first<'a>(
    tx: &mut Tx,
    key: &Arc<SigningKey>,
    letters: &'a [String],
    reason: &str,
) -> Result<(u64, &'a [String]), Error> {
    let reason = &blank_numbers(reason);
    let (step, rest) = letters.split_at(letters.len().min(STEP));
    let rows = mark(tx, step, OPEN, "replaying", reason).await?;
    add_parked(tx, rows.iter().filter(|row| row.str(5) == "deliver"), -1).await?;
    let entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Replayed, reason)).collect();
    chain::note(key, tx, CHAIN, &entries).await?;
    Ok((rows.len() as u64, rest))
}

/// Gives [`discardable`] letters up, with a reason: the books count their records as rejected, and what waited behind them follows. The
/// youngest go first, or one that is to be given up would follow the one before it to its receiver.
pub async fn discard(store: &Store, key: Arc<SigningKey>, letters: &[String], reason: &str) -> Result<u64, Error> {
    let reason = &blank_numbers(reason);
    let arrivals = "UPDATE arrival SET state = 'rejected', \
                    open = CASE WHEN parked > 0 THEN open - CAST(value ->> 1 AS BIGINT) ELSE open END, \
                    parked = CASE WHEN parked > 0 THEN parked - CAST(value ->> 1 AS BIGINT) ELSE 0 END \
                    FROM {rows} WHERE occurrence = value ->> 0";
    let mut count = 0;
    for step in letters.rchunks(STEP) {
        let mut tx = store.begin().await?;
        super::orphans::take_turn(&mut tx).await?;
        let rows = mark(&mut tx, step, OPEN, "discarded", reason).await?;
        tx.execute(arrivals, &[per_occurrence(rows.iter())]).await?;
        let mut entries: Vec<Entry> = rows.iter().map(|row| entry(row, Kind::Discarded, reason)).collect();
        entries.extend(follow_each(&mut tx, rows.iter()).await?);
        chain::note(&key, &mut tx, CHAIN, &entries).await?;
        tx.commit().await?;
        count += rows.len() as u64;
    }
    Ok(count)
}

/// Takes back what the bus does not have yet, the youngest first: a hub sends the oldest meanwhile. Returns how many letters are set
/// aside again.
pub async fn stop(store: &Store, by: Actor<'_>) -> Result<u64, Error> {
    let which = format!("WHERE {THESE} AND state = 'replaying'");
    let mut count = 0;
    for step in oldest_first(store, "state = 'replaying'", &[]).await?.rchunks(STEP) {
        let mut tx = store.begin().await?;
        let records = set_back(&mut tx, by.keys, &which, Arg::rows(step)).await?;
        if records > 0 {
            by.decided(&mut tx, "", json!({ "decision": "replay-stop", "records": records })).await?;
        }
        tx.commit().await?;
        count += records as u64;
    }
    Ok(count)
}

/// Chosen once: a letter that is set aside again meanwhile is not decided about twice.
async fn oldest_first(store: &Store, condition: &str, args: &[Arg]) -> Result<Vec<String>, Error> {
    let rows = store.read(&format!("SELECT id FROM dead WHERE {condition} ORDER BY place, id"), args).await?;
    Ok(rows.into_iter().map(|row| row.text(0)).collect())
}

async fn mark(tx: &mut Tx, ids: &[String], from: &str, state: &str, reason: &str) -> Result<Vec<Row>, Error> {
    let sql = format!("UPDATE dead SET state = $2, note = $3, settled_at = $4 WHERE {THESE} AND {from} {RETURNING}");
    tx.read(&sql, &[Arg::rows(ids), state.into(), reason.into(), clock::millis().into()]).await
}

#[cfg(test)]
mod tests {
    use base::{
        config::keys::Keys,
        envelope::{Event, NOT_AN_EVENT},
        error::Fault,
    };

    use super::*;

    /// Its letter stayed `underway` for good, beside a second one.
    #[tokio::test]
    async fn what_is_no_event_can_only_be_given_up() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&format!("sqlite://{}", dir.path().join("hub.db").display())).await.unwrap();
        store.migrate().await.unwrap();
        let event = Event::new("funeral", "e1".into(), "person", serde_json::json!({}));
        let bytes = event.to_bytes();
        let bodies = [bytes.as_slice(), b"{}".as_slice()].map(|body| (body, Fault::new(NOT_AN_EVENT, "refused")));
        store::dead::unsent::reject(&store, &Keys::dry_run(), bodies.into()).await.unwrap();
        assert_eq!(replayable(&store, &Filter::default()).await.unwrap(), [store::dead::letter_id(&event, "route", "")]);
        assert_eq!(discardable(&store, &Filter::default()).await.unwrap().len(), 2);
    }
}
