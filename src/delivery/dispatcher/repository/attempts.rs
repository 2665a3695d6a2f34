//! The table `delivery_attempt`: how often a delivery has failed, and with which error.

use std::collections::BTreeMap;

use super::deliveries::COPY_RETENTION_MS;
use db::{Arg, Error, Row, Store};
use errors::Fault;
use model::{clock, event::DeliveryId};

/// The failed attempts of one delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempts {
    pub count: i64,
    /// The time of the last failed attempt, in Unix milliseconds.
    pub at: i64,
    pub code: String,
    pub message: String,
}

fn keyed(row: &Row) -> (String, Attempts) {
    (row.text(0), Attempts { count: row.int(1), at: row.int(2), code: row.text(3), message: row.text(4) })
}

/// Counts one failed attempt for each of a partner's deliveries. It also deletes the partner's rows that are as old as an expired
/// copy.
pub(crate) async fn record(store: &Store, partner: &str, deliveries: &[DeliveryId], fault: &Fault) -> Result<(), Error> {
    let (now, mut tx) = (clock::millis(), store.draft());
    let sql = "INSERT INTO delivery_attempt (delivery_id, partner, attempts, at, code, message) \
               SELECT DISTINCT value ->> 0, $2, 1, CAST($3 AS BIGINT), $4, $5 FROM {rows} WHERE true ON CONFLICT (delivery_id) \
               DO UPDATE SET attempts = delivery_attempt.attempts + 1, at = excluded.at, code = excluded.code, message = excluded.message";
    let (code, message) = (fault.code.to_string(), fault.message.as_str());
    tx.put(sql, [Arg::rows(deliveries), partner.into(), now.into(), code.into(), message.into()]).await?;
    let sql = "DELETE FROM delivery_attempt WHERE partner = $1 AND at < $2";
    tx.put(sql, [partner.into(), (now - COPY_RETENTION_MS).into()]).await?;
    tx.commit().await
}

/// Returns the failed attempts of these deliveries, by delivery ID. A delivery that has never failed is omitted.
///
/// # Errors
/// The database failed.
pub async fn of_deliveries(store: &Store, delivery_ids: &[&str]) -> Result<BTreeMap<String, Attempts>, Error> {
    let sql = "SELECT delivery_id, attempts, at, code, message FROM delivery_attempt \
               WHERE delivery_id IN (SELECT value ->> 0 FROM {rows})";
    Ok(store.read(sql, &[Arg::rows(delivery_ids)]).await?.iter().map(keyed).collect())
}

/// Returns the last failure of each of these partners that has accepted nothing since, by slug.
///
/// # Errors
/// The database failed.
pub async fn current_failures(store: &Store, partners: &[&str]) -> Result<BTreeMap<String, Attempts>, Error> {
    let sql = "SELECT a.partner, a.attempts, a.at, a.code, a.message FROM delivery_attempt a WHERE a.delivery_id IN \
               (SELECT (SELECT n.delivery_id FROM delivery_attempt n WHERE n.partner = value ->> 0 ORDER BY n.at DESC LIMIT 1) \
               FROM {rows}) AND a.at >= COALESCE((SELECT MAX(r.at) FROM receipt r WHERE r.subscription = a.partner), 0)";
    Ok(store.read(sql, &[Arg::rows(partners)]).await?.iter().map(keyed).collect())
}

/// Returns up to `limit` of a partner's deliveries that have failed and have no receipt, with the latest failure first.
///
/// # Errors
/// The database failed.
pub async fn without_receipt(store: &Store, partner: &str, limit: i64) -> Result<Vec<(String, Attempts)>, Error> {
    let sql = "SELECT a.delivery_id, a.attempts, a.at, a.code, a.message FROM delivery_attempt a WHERE a.partner = $1 \
               AND NOT EXISTS (SELECT 1 FROM receipt r WHERE r.delivery_id = a.delivery_id) ORDER BY a.at DESC LIMIT $2";
    Ok(store.read(sql, &[partner.into(), limit.into()]).await?.iter().map(keyed).collect())
}
