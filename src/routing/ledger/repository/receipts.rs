//! Deliveries to receivers: the table `receipt`, and the dead letters that a trace shows.

use std::{collections::BTreeMap, ops::Range};

use serde_json::{Value, json};

use super::checked;
use db::{Arg, Error, Slices, Store, Tx};
use errors::Fault;
use model::event::DeliveryId;

/// The receipt of one delivery.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Receipt {
    /// Milliseconds since 1970.
    pub at: i64,
    pub delivery: String,
    /// The receiver's acknowledgement, such as an HTTP status.
    pub ack: String,
}

/// Returns the delivery receipts of the partner `subscription` in the range `time` (Unix milliseconds), unsorted, from the
/// database only.
pub(crate) async fn during(store: &Store, subscription: &str, time: &Range<i64>) -> Result<Vec<Receipt>, Error> {
    let sql = "SELECT at, delivery_id, receipt FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3";
    let rows = store.read(sql, &[subscription.into(), time.start.into(), time.end.into()]).await?;
    Ok(rows.into_iter().map(|row| Receipt { at: row.int(0), delivery: row.text(1), ack: row.text(2) }).collect())
}

/// Returns whether the database has a delivery receipt of the partner `subscription` in `[from, to)` (Unix milliseconds).
pub(crate) async fn any_during(store: &Store, subscription: &str, from: i64, to: i64) -> Result<bool, Error> {
    let sql = "SELECT at FROM receipt WHERE subscription = $1 AND at >= $2 AND at < $3 ORDER BY at LIMIT 1";
    Ok(!store.read(sql, &[subscription.into(), from.into(), to.into()]).await?.is_empty())
}

/// Inserts delivery receipts of the partner `subscription`, dated `at` (Unix milliseconds). Each is a delivery ID with the
/// partner's acknowledgement, such as an HTTP status, if any.
pub async fn insert<'a>(
    tx: &mut Tx,
    subscription: &str,
    at: i64,
    receipts: impl Iterator<Item = (&'a DeliveryId, Option<&'a str>)>,
) -> Result<(), Error> {
    let sql = "INSERT INTO receipt (delivery_id, subscription, at, receipt) SELECT value ->> 0, $2, $3, value ->> 1 FROM {rows}";
    tx.put(sql, [Arg::rows(receipts), subscription.into(), at.into()]).await
}

/// Returns the partner that accepted the delivery with this ID, or `None` if the database has no receipt for it.
pub async fn receipt_subscription(store: &Store, delivery_id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT subscription FROM receipt WHERE delivery_id = $1";
    Ok(store.read(sql, &[delivery_id.into()]).await?.first().map(|row| row.text(0)))
}

/// Maps each delivery ID in `deliveries` that has a receipt to the receipt's time (Unix milliseconds) and the partner's
/// acknowledgement.
pub async fn of_deliveries(store: &Store, deliveries: &[String]) -> Result<BTreeMap<String, (i64, String)>, Error> {
    let rows: Value = deliveries.iter().map(|id| json!({ "d": id })).collect();
    let sql = "SELECT r.delivery_id, r.at, r.receipt FROM {rows} JOIN receipt r ON r.delivery_id = value ->> 'd'";
    Ok(store.read(sql, &[(&rows).into()]).await?.iter().map(|row| (row.text(0), (row.int(1), row.text(2)))).collect())
}

/// Returns the time (Unix milliseconds) of the last of a partner's first 5,000 delivery receipts in `[from, to)`, or `None` if
/// it has none in that range.
pub(crate) async fn last_time_of_slice(store: &Store, subscription: &str, from: i64, to: i64) -> Result<Option<i64>, Error> {
    let sql = "SELECT CAST(MAX(at) AS TEXT) FROM (SELECT at FROM receipt WHERE subscription = $1 AND at < $2 \
                   AND at > CAST($3 AS BIGINT) ORDER BY at LIMIT $4) AS slice";
    let args: [Arg; 2] = [subscription.into(), to.into()];
    let mut slices = Slices::new(store, sql, &args).starting_after(&from.saturating_sub(1).to_string());
    Ok(slices.read().await?.and_then(|row| row.str(0).parse::<i64>().ok()))
}

/// Returns (delivery id, receipt time in Unix milliseconds) for each of these deliveries that has a receipt.
pub async fn times(store: &Store, deliveries: &[&str]) -> Result<Vec<(String, i64)>, Error> {
    let sql = "SELECT delivery_id, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    Ok(store.read(sql, &[Arg::rows(deliveries)]).await?.iter().map(|row| (row.text(0), row.int(1))).collect())
}

/// The receiver and time of a completed delivery.
pub(crate) struct CompletedDelivery {
    pub id: String,
    pub subscription: String,
    pub at: i64,
}

/// Returns the id, partner and receipt time of any one of these delivery ids that has a receipt, or `None` if none has.
pub(crate) async fn any_completed(store: &Store, deliveries: &[String]) -> Result<Option<CompletedDelivery>, Error> {
    let sql = "SELECT delivery_id, subscription, at FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows}) LIMIT 1";
    let rows = checked::require_intact("receipt", checked::read(store, "ttn", sql, &[Arg::rows(deliveries)]).await?)?;
    Ok(rows.first().map(|row| CompletedDelivery { id: row.text(0), subscription: row.text(1), at: row.int(2) }))
}

/// Returns the names of the partners that have delivery receipts, and an error for each name that is damaged in the database.
/// An unmigrated database lacks the index for this, so only a million receipts are read there.
pub(crate) async fn receivers(store: &Store) -> Result<(Vec<String>, Vec<Fault>), Error> {
    let rows = if store.read_if_exists("ledger_root", "SELECT COUNT(*) FROM ledger_root", &[]).await?.is_empty() {
        let sql = "SELECT DISTINCT subscription FROM (SELECT subscription FROM receipt LIMIT 1000000) AS sample";
        checked::read(store, "t", sql, &[]).await?
    } else {
        checked::read(store, "t", &checked::distinct_values_sql("receipt", "subscription", "one"), &[]).await?
    };
    let (intact, damaged): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.is_intact);
    Ok((intact.iter().map(|row| row.text(0)).collect(), damaged.iter().map(|row| row.fault("receipt")).collect()))
}

/// Deletes the receipts of these deliveries.
pub(crate) async fn delete(tx: &mut Tx, deliveries: Vec<&DeliveryId>) -> Result<(), Error> {
    tx.put("DELETE FROM receipt WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})", [Arg::rows(deliveries)]).await
}

/// A dead letter as a step in the history of its record.
pub(crate) struct TracedDeadLetter {
    pub id: String,
    pub state: String,
    pub at: i64,
    pub stage: String,
    pub subscription: String,
    pub system: String,
    pub dataset: String,
    pub faults: Value,
}

/// Returns the dead letters of an event, oldest first.
pub(crate) async fn dead_letters_of_event(store: &Store, event: &str) -> Result<Vec<TracedDeadLetter>, Error> {
    let sql = "SELECT id, state, at, stage, subscription, system, dataset, faults FROM dead WHERE event_id = $1 ORDER BY at, id";
    let rows = checked::require_intact("dead", checked::read(store, "ttnttttt", sql, &[event.into()]).await?)?;
    let dead_letter = |row: &checked::CheckedRow| TracedDeadLetter {
        id: row.text(0),
        state: row.text(1),
        at: row.int(2),
        stage: row.text(3),
        subscription: row.text(4),
        system: row.text(5),
        dataset: row.text(6),
        faults: serde_json::from_str(&row.text(7)).unwrap_or(Value::Null),
    };
    Ok(rows.iter().map(dead_letter).collect())
}

/// Returns the event id of a dead letter whose own id or occurrence ID is `id`, or `None` if there is none.
pub(crate) async fn event_of_dead_letter(store: &Store, id: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT event_id FROM dead WHERE id = $1 UNION SELECT event_id FROM dead WHERE occurrence = $1 LIMIT 1";
    let rows = checked::require_intact("dead", checked::read(store, "t", sql, &[id.into()]).await?)?;
    Ok(rows.first().map(|row| row.text(0)))
}

/// A delivery that has a dead letter.
pub(crate) struct DeadDelivery {
    pub event_id: String,
    pub occurrence: String,
    pub subscription: String,
}

/// Lists all deliveries that have a dead letter.
pub(crate) async fn dead_deliveries(store: &Store) -> Result<Vec<DeadDelivery>, Error> {
    let rows =
        checked::read(store, "ttt", "SELECT event_id, occurrence, subscription FROM dead WHERE stage = 'deliver'", &[]).await?;
    Ok(rows
        .iter()
        .map(|row| DeadDelivery { event_id: row.text(0), occurrence: row.text(1), subscription: row.text(2) })
        .collect())
}
