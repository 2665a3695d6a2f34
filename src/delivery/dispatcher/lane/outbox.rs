//! [`Outbox`]: the members of webhook batches, stored before a batch is sent and deleted together with its receipts.

use rustc_hash::FxHashMap;

use crate::webhook::batch_id;
use db::{Arg, Error, Store, Tx};
use model::event::Delivery;

/// The unsettled batches of one lane.
pub(super) struct Outbox {
    pub(super) store: Store,
    pub(super) lane: String,
}

/// The stored batches that some deliveries belong to.
pub(super) struct Stored {
    /// Each batch whose members are all present, as indexes of the deliveries in the order of the request body.
    pub(super) complete: Vec<Vec<usize>>,
    /// How many members the other batches lack.
    pub(super) missing: usize,
}

impl Outbox {
    /// Finds the batches of these delivery ids. If an id occurs twice, its first occurrence is the member.
    pub(super) async fn look_up(&self, ids: &[&str]) -> Result<Stored, Error> {
        let indexes: FxHashMap<&str, usize> = ids.iter().enumerate().rev().map(|(index, id)| (*id, index)).collect();
        let sql = "SELECT batch_id, members, delivery_id FROM webhook_batch \
                   WHERE lane = $2 AND delivery_id IN (SELECT value ->> 0 FROM {rows}) ORDER BY batch_id, ordinal";
        let rows = self.store.read(sql, &[Arg::rows(ids), self.lane.as_str().into()]).await?;
        let mut stored = Stored { complete: Vec::new(), missing: 0 };
        for batch in rows.chunk_by(|one, next| one.str(0) == next.str(0)) {
            match usize::try_from(batch[0].int(1)).unwrap_or_default().saturating_sub(batch.len()) {
                0 => stored.complete.push(batch.iter().filter_map(|row| indexes.get(row.str(2)).copied()).collect()),
                missing => stored.missing += missing,
            }
        }
        Ok(stored)
    }

    /// Stores batches in one transaction. A delivery leaves the batch that it belonged to before.
    pub(super) async fn save(&self, batches: &[&[Delivery]]) -> Result<(), Error> {
        let mut rows = Vec::new();
        for batch in batches {
            let id = batch_id(batch);
            rows.extend(batch.iter().enumerate().map(|(ordinal, delivery)| (&delivery.id, id.clone(), ordinal, batch.len())));
        }
        let sql = "INSERT INTO webhook_batch (lane, delivery_id, batch_id, ordinal, members) \
                   SELECT $2, value ->> 0, value ->> 1, CAST(value ->> 2 AS BIGINT), CAST(value ->> 3 AS BIGINT) FROM {rows} WHERE true \
                   ON CONFLICT (lane, delivery_id) \
                   DO UPDATE SET batch_id = excluded.batch_id, ordinal = excluded.ordinal, members = excluded.members";
        self.store.write(sql, &[Arg::rows(rows), self.lane.as_str().into()]).await.map(drop)
    }

    pub(super) async fn delete(&self, tx: &mut Tx, ids: &[&str]) -> Result<(), Error> {
        let sql = "DELETE FROM webhook_batch WHERE lane = $2 AND delivery_id IN (SELECT value ->> 0 FROM {rows})";
        tx.put(sql, [Arg::rows(ids), self.lane.as_str().into()]).await
    }
}
