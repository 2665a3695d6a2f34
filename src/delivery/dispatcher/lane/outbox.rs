//! [`Outbox`]: the members of webhook batches, stored before a batch is sent and deleted together with its receipts.

use rustc_hash::FxHashMap;

use crate::{
    repository::deliveries::{self, NewBatch},
    webhook::batch_id,
};
use db::{Error, Store, Tx};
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
    /// Finds the stored webhook batches that the deliveries `ids` belong to. Returns the complete batches as indexes into
    /// `ids`, and how many members the other batches lack. If an id occurs twice, its first index is used.
    pub(super) async fn look_up(&self, ids: &[&str]) -> Result<Stored, Error> {
        let indexes: FxHashMap<&str, usize> = ids.iter().enumerate().rev().map(|(index, id)| (*id, index)).collect();
        let members = deliveries::batch_members(&self.store, &self.lane, ids).await?;
        let mut stored = Stored { complete: Vec::new(), missing: 0 };
        for batch in members.chunk_by(|one, next| one.batch_id() == next.batch_id()) {
            match batch[0].batch_size().saturating_sub(batch.len()) {
                0 => stored.complete.push(batch.iter().filter_map(|member| indexes.get(member.delivery_id()).copied()).collect()),
                missing => stored.missing += missing,
            }
        }
        Ok(stored)
    }

    /// Stores the members of these webhook batches in one transaction, so that a retry can repeat the same request. A delivery
    /// is removed from any batch that it belonged to before.
    pub(super) async fn save(&self, batches: &[&[Delivery]]) -> Result<(), Error> {
        let batches: Vec<_> = batches.iter().map(|batch| NewBatch { id: batch_id(batch), deliveries: batch }).collect();
        deliveries::save_batches(&self.store, &self.lane, &batches).await
    }

    pub(super) async fn delete(&self, tx: &mut Tx, ids: &[&str]) -> Result<(), Error> {
        deliveries::delete_batch_members(tx, &self.lane, ids).await
    }
}
