//! Sealed copies of what left, for partners that may ask for it again. The lake keeps its own.

use super::{item::Item, worker::Worker};
use base::{clock, govern::partner::Transport};
use store::{Arg, Error, Tx, copies};

/// Part of the transaction with their receipts.
pub(super) async fn keep(worker: &Worker, tx: &mut Tx, delivered: &[&Item]) -> Result<(), Error> {
    let partner = worker.agreements.partner(worker.subscription.as_str());
    if partner.is_none_or(|partner| matches!(partner.transport, Transport::Lake)) {
        return Ok(());
    }
    let bodies: Vec<_> = delivered.iter().map(|item| (item.delivery.id.as_str(), item.received.body.as_ref())).collect();
    let about = delivered.iter().map(|item| (&item.delivery.id, item.delivery.event.dataset_name()));
    let rows = Arg::rows(about.zip(copies::sealed(&worker.keys, &bodies)?).zip(0_i64..));
    // A copy that has outlived its receipt gives way: the new row may hold a pack.
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body, turn) SELECT value ->> 0, $2, value ->> 1, CAST($3 AS BIGINT), value ->> 2, CAST(value ->> 3 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT (delivery_id) DO UPDATE SET at = excluded.at, body = excluded.body, turn = excluded.turn";
    tx.put(sql, [rows, worker.subscription.as_str().into(), clock::millis().into()]).await
}
