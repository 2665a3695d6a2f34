//! Sealed copies of what left, for partners that may ask for it again. The lake keeps its own.

use super::worker::Worker;
use base::{clock, envelope::Delivery, govern::partner::Transport};
use store::{Error, Rows, Tx};

/// Copies of deliveries with their bodies, each beginning with the id.
pub(super) fn of<'a>(worker: &Worker, delivered: impl Iterator<Item = (&'a Delivery, &'a [u8])>) -> Rows {
    let partner = worker.agreements.partner(worker.subscription.as_str());
    if !partner.is_some_and(|partner| !matches!(partner.transport, Transport::Lake)) {
        return Rows::default();
    }
    delivered.map(|(delivery, body)| (&delivery.id, delivery.event.dataset_name(), worker.keys.seal(body))).collect()
}

/// Part of the transaction with their receipts.
pub(super) async fn keep(worker: &Worker, tx: &mut Tx, copies: Rows) -> Result<(), Error> {
    if copies.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO partner_sent (delivery_id, partner, dataset, at, body) SELECT value ->> 0, $2, value ->> 1, CAST($3 AS BIGINT), value ->> 2 \
               FROM {rows} WHERE true ON CONFLICT DO NOTHING";
    tx.put(sql, [copies.into(), worker.subscription.as_str().into(), clock::millis().into()]).await
}
