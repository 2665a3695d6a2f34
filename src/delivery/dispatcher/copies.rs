//! Encrypted copies of delivered messages, kept so that partners can request a resend. The lake needs none, because it keeps
//! its own data.

use super::{item::Item, worker::Worker};
use db::{Arg, Error, Tx};
use model::{agreements::partner::Transport, clock};
use versions::copies;

/// Stores the copies in the same transaction as their receipts.
pub(super) async fn store_copies(worker: &Worker, tx: &mut Tx, delivered: &[&Item]) -> Result<(), Error> {
    let partner = worker.agreements.partner(worker.subscription.as_str());
    if partner.is_none_or(|partner| matches!(partner.transport, Transport::Lake)) {
        return Ok(());
    }
    let bodies: Vec<_> = delivered.iter().map(|item| (item.delivery.id.as_str(), item.received.body.as_ref())).collect();
    let about = delivered.iter().map(|item| (&item.delivery.id, item.delivery.event.dataset_name()));
    let rows = Arg::rows(about.zip(copies::encrypt_bodies(&worker.keys, &bodies)?).zip(0_i64..));
    // Overwrite a copy that has outlived its receipt, because the new row may contain a pack that other copies refer to.
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body, turn) SELECT value ->> 0, $2, value ->> 1, CAST($3 AS BIGINT), value ->> 2, CAST(value ->> 3 AS BIGINT) \
               FROM {rows} WHERE true ON CONFLICT (delivery_id) DO UPDATE SET at = excluded.at, body = excluded.body, turn = excluded.turn";
    tx.put(sql, [rows, worker.subscription.as_str().into(), clock::millis().into()]).await
}
